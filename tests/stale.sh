#!/bin/sh
# Finds test filters that no longer match anything, in all suites and in .ci/run, without running them:
#   sh tests/stale.sh LIBRARY_TESTS PROGRAM_TESTS
# The arguments are files with the output of --list for `cargo test --lib` and `cargo test --test it`. To be found,
# filters must be written literally, after the `--` of a `tests/filters.sh run` command.
set -eu

library=$(cat "$1") programs=$(cat "$2")
crypto=$(printf '%s\n' "$library" | sed -n 's/^base::crypto:://p')
cd "$(dirname "$0")/.."

# check LIST WORD...: checks the filters among the words, except those that come from variables.
check() {
    list=$1 words=
    shift
    for word; do
        case $word in *'$'* | ';;') ;; *) words="$words $word" ;; esac
    done
    # shellcheck disable=SC2086
    printf '%s\n' "$list" | sh tests/filters.sh check $words 2>&1 || :
}

# Prints the problems of one script.
problems() (
    set -f
    # Without -r, `read` joins continued lines.
    # shellcheck disable=SC2086,SC2162
    grep -v '^ *#' "$1" | while read line; do
        case $line in
        *'filters.sh run '*' --lib -- '*) check "$library" ${line#* --lib -- } ;;
        *'filters.sh run '*' --test it -- '*) check "$programs" ${line#* --test it -- } ;;
        *'cargo test'*' --no-run '*) ;;
        *'make crypto ARGS='*) check "$crypto" ${line#*ARGS=} ;;
        *'filters.sh run '* | *'cargo test'* | *' test --'*) echo "can't check the filters of: $line" ;;
        esac
    done
)

found=$(
    for script in tests/suites/*.sh .ci/run; do
        problems "$script" | sed "s|^|$script: |"
    done
    # shellcheck disable=SC2046
    check "$library" $(sed -n 's/.*("\([a-z_]*\)", "TCPMON_.*/\1/p' tests/suites/bugs.py) | sed 's|^|tests/suites/bugs.py: |'
)
[ -z "$found" ] || { printf '%s\n' "$found" >&2; exit 1; }
echo "all filters of the suites match"
