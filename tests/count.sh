#!/bin/sh
# Passes on the output of several test runs, and ends it with a line that counts all their tests:
#   { COMMAND || echo 'this part failed: NAME'; ...; } | sh tests/count.sh
# It fails if a part has failed, even without a failed test, as when it doesn't compile.
set -eu

log=$(mktemp)
trap 'rm -f "$log"' EXIT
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
