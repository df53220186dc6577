#!/bin/sh
# Runs the slow tests of the programs that make test leaves out, with unoptimised and with optimised programs
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
TMPDIR=$(make -s tmpdir)
export TMPDIR

run_tests() {
    sh tests/filters.sh run cargo test --profile quick --test it -- --test-threads 4 --ignored \
        account::runs edit:: first:: identity:: torture::managers torture::segments trust::huge
}

# Only the unoptimised programs have overflow checks.
unset TCPMON_BINS
run_tests
export TCPMON_BINS="$release"
run_tests
