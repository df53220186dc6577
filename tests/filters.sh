#!/bin/sh
# Fails if a test filter matches no test, which Rust's test harness would accept silently:
#   sh tests/filters.sh run COMMAND... -- ARGS...    checks the filters in ARGS, then runs that `cargo test` command
#   sh tests/filters.sh check ARGS... <LIST          only checks them, against the output of the harness's --list
# Each filter must match on its own, including those of --skip.
set -euf

check() {
    names=$(sed -n 's/: test$//p') whole= status=0
    case " $* " in *' --exact '*) whole=-x ;; esac
    while [ $# -gt 0 ]; do
        case $1 in
        --skip=*) filter=${1#--skip=} ;;
        --skip) filter=${2?} && shift ;;
        --color | --format | --logfile | --test-threads | --shuffle-seed | -Z) shift 2 && continue ;;
        -*) shift && continue ;;
        *) filter=$1 ;;
        esac
        shift
        if ! printf '%s\n' "$names" | grep -F $whole -e "$filter" >/dev/null; then
            echo "no test matches the filter '$filter'" >&2
            status=1
        fi
    done
    return $status
}

run() {
    command=
    while [ "${1?the command needs -- before its filters}" != -- ]; do
        command="$command $1"
        shift
    done
    shift
    # The cross-compiling wrapper sends all output to stderr.
    list=$($command -- --list 2>&1) || { printf '%s\n' "$list" >&2; exit 1; }
    printf '%s\n' "$list" | check "$@"
    exec $command -- "$@"
}

case ${1-} in
run | check) "$@" ;;
*) sed -n '3,4s/^# *//p' "$0" >&2; exit 2 ;;
esac
