#!/bin/sh
# Runs the long tests: simulated fleets, random input, kills, slow links
# For: src/agent src/sys/journal src/manager src/sim
# SEEDS= sets the number of simulations, MINUTES= their length and SEED= the first seed. CASES= sets the number of
# random inputs of each kind, and KILLS= the number of kills. ARGS= selects parts: fleets, library or programs.
set -eu

cd "$(dirname "$0")/../.."
export TCPMON_LONG=1 TCPMON_SEED="${SEED:-1}" TCPMON_SEEDS="${SEEDS:-10000}" TCPMON_MINUTES="${MINUTES:-60}" \
    TCPMON_CASES="${CASES:-5000000}" TCPMON_KILLS="${KILLS:-300}" TCPMON_SPOOL_MIB=64 \
    TCPMON_HOURS=504 TCPMON_STRIDE=1 TCPMON_LINKS=64 TCPMON_SLOW_TARGETS=20000 TCPMON_CROWD=50000 \
    TCPMON_CROWD_S=120 TCPMON_AGENTS=500 TCPMON_SESSIONS=100 TCPMON_ROUNDS=1000 TCPMON_THINNED=20000 \
    TCPMON_TOPOLOGIES=1000
[ $# -gt 0 ] || set -- fleets library programs
for part; do
    case $part in
    fleets) sh tests/filters.sh run cargo test --profile torture --lib -- --nocapture sim::whatever_fails ;;
    library)
        sh tests/filters.sh run cargo test --profile torture --lib -- --nocapture --skip sim::whatever_fails \
            sim:: tls::tests near_its_limit tests::live whatever_
        ;;
    programs)
        sh tests/filters.sh run cargo test --profile torture --test it -- --nocapture \
            account:: alerts:: torture::kills torture::links torture::load torture::segments trust::
        ;;
    *) echo "torture: $part: expected fleets, library or programs" >&2; exit 2 ;;
    esac
done
