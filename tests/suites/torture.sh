#!/bin/sh
# Runs the long tests: simulated fleets, random input, kills, slow links
# For: src/agent src/sys/journal src/manager src/sim
# ARGS= selects parts: fleets, library or programs. SEEDS= sets the number of simulated fleets, MINUTES= their length and
# SEED= the first seed. All seeds run, and the failed ones are listed. SCALE= sizes the library's tests, in percent.
set -eu

cd "$(dirname "$0")/../.."
export TCPMON_SCALE="${SCALE:-100}" TCPMON_SEED="${SEED:-1}" TCPMON_MINUTES="${MINUTES:-60}"
[ $# -gt 0 ] || set -- fleets library programs
for part; do
    case $part in
    fleets)
        TCPMON_SEEDS="${SEEDS:-10000}" sh tests/filters.sh run cargo test --profile torture --lib -- --nocapture sim::whatever_fails
        ;;
    library)
        sh tests/filters.sh run cargo test --profile torture --lib -- --nocapture --skip sim::whatever_fails \
            sim:: tls::tests near_its_limit tests::live whatever_
        ;;
    programs)
        sh tests/filters.sh run cargo test --profile torture --test it -- --nocapture --include-ignored --skip account::disks \
            account:: alerts:: torture::kills torture::links torture::load torture::segments trust::
        ;;
    *) echo "torture: $part: expected fleets, library or programs" >&2; exit 2 ;;
    esac
done
