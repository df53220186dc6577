#!/bin/sh
# Runs the services through two hours of edits, outages and faults: SEED=, SOAK_S=, TEST_PROFILE=
set -eu

cd "$(dirname "$0")/../.."
TCPMON_SCALE=100 TCPMON_SOAK_S=${SOAK_S:-7200} TCPMON_SEED=${SEED:-1} \
    sh tests/filters.sh run cargo test --profile "${TEST_PROFILE:-torture}" --test it -- --nocapture --ignored torture::soak
