#!/bin/sh
# Runs the library's tests optimised, with the long ones and the seeds that make test leaves out; ARGS= selects some
set -eu

cd "$(dirname "$0")/../.."
sh tests/filters.sh run cargo test --profile unit --lib -- --quiet --test-threads 8 "$@"
