#!/bin/sh
# Runs the long tests: simulated fleets, random input, kills, slow links
# For: src/agent src/sys/journal src/manager src/sim
# SEEDS= sets the number of simulations, MINUTES= their length and SEED= the first seed. CASES= sets the number of
# random inputs of each kind, and KILLS= the number of kills.
set -eu

cd "$(dirname "$0")/../.."
export TCPMON_LONG=1 TCPMON_SEED="${SEED:-1}" TCPMON_SEEDS="${SEEDS:-10000}" TCPMON_MINUTES="${MINUTES:-60}" \
    TCPMON_CASES="${CASES:-5000000}" TCPMON_KILLS="${KILLS:-300}" TCPMON_SPOOL_MIB=64 \
    TCPMON_HOURS=504 TCPMON_STRIDE=1 TCPMON_LINKS=64 TCPMON_SLOW_TARGETS=20000 TCPMON_CROWD=50000 \
    TCPMON_CROWD_S=120 TCPMON_AGENTS=500 TCPMON_SESSIONS=100 TCPMON_ROUNDS=1000 TCPMON_THINNED=20000 \
    TCPMON_TOPOLOGIES=1000
cargo test --profile torture --lib -- --nocapture sim:: tls::tests near_its_limit tests::live whatever_
cargo test --profile torture --test it -- --nocapture account:: alerts:: torture::kills torture::links torture::load torture::segments trust::
