#!/bin/sh
# Runs the long tests: simulated fleets, random input, kills, slow links
# ARGS= selects parts: fleets, library, topology or programs. SEEDS= sets the number of simulated fleets or topologies,
# SEED= the first seed, and MINUTES= the length of a fleet's run. All seeds run, and the failed ones are listed. SCALE= sizes
# the library's tests, in percent. TEST_PROFILE=unit saves a build, which pays for a short run.
set -eu

cd "$(dirname "$0")/../.."
export TCPMON_SCALE="${SCALE:-100}" TCPMON_SEED="${SEED:-1}" TCPMON_MINUTES="${MINUTES:-60}"
profile=${TEST_PROFILE:-torture}
[ $# -gt 0 ] || set -- fleets library topology programs
for part; do
    case $part in
    fleets)
        TCPMON_SEEDS="${SEEDS:-10000}" sh tests/filters.sh run cargo test --profile "$profile" --lib -- --nocapture sim::whatever_fails
        ;;
    library)
        sh tests/filters.sh run cargo test --profile "$profile" --lib -- --nocapture --skip sim::whatever_fails \
            --skip sim::topology::every_fault sim:: tls::tests near_its_limit tests::live whatever_
        ;;
    topology)
        TCPMON_SEEDS="${SEEDS:-1000}" sh tests/filters.sh run cargo test --profile "$profile" --lib -- --nocapture sim::topology::every_fault
        ;;
    programs)
        sh tests/filters.sh run cargo test --profile "$profile" --test it -- --nocapture --include-ignored --skip account::disks \
            account:: alerts:: torture::kills torture::links torture::load torture::segments trust::
        ;;
    *) echo "torture: $part: expected fleets, library, topology or programs" >&2; exit 2 ;;
    esac
done
