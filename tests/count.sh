#!/bin/sh
# Passes on the output of several test runs, and ends it with a line that counts all their tests:
#   { COMMAND || echo 'this part failed: NAME'; ...; } | sh tests/count.sh
# It fails if a part has failed, even without a failed test, as when it doesn't compile.
set -eu

# Shows that the run is alive while it prints nothing, because one build can take minutes.
report_pauses() {
    seconds=0 length=0
    # A sleep that outlives this script must not keep its output open.
    while sleep 20 >/dev/null 2>&1; do
        seconds=$((seconds + 20)) previous=$length
        length=$(wc -c <"$log")
        [ "$length" -gt "$previous" ] || echo "still working after $seconds s" >&2
    done
}

log=$(mktemp)
report_pauses &
reporter=$!
trap 'kill "$reporter" 2>/dev/null || :; rm -f "$log"' EXIT
trap 'exit 130' INT TERM HUP
tee "$log"
awk '
    /^test result: / { passed += $4; failed += $6; ignored += $8 }
    # A crash can leave an unfinished line in front of this.
    /this part failed: [a-z]+$/ { parts = parts (parts ? ", " : "; these parts failed: ") $NF }
    END {
        printf "all tests: %d passed, %d failed, %d left to CI and the suites%s\n", passed, failed, ignored, parts
        exit (parts != "")
    }' "$log"
