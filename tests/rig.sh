# shellcheck shell=sh
# The helpers of all shell suites: programs in the background, waiting, checks, networks, receivers, and tcpmon's states.
# tests/suites/rig.py is the same for Python.
#
# A suite sources this file in the root of the repository, calls `begin`, and ends with `summary`. It reads states from
# JSON, and matches the text of a message only if that text is the subject of the check.
#
# The shell has no local variables, so those of the helpers begin with rig_.

# The suite sets this to the directory of the programs, before or after it sources this file.
release=${release-}
rig_pids='' rig_hosts='' rig_failures=0

# Beginning and end

# begin NAME [REQUIREMENT...]: sets $dir to a new directory, and arranges for `finish`. A requirement is a command, or root.
begin() {
    rig_suite=$1 rig_lacking=''
    shift
    for rig_need; do
        if [ "$rig_need" = root ]; then
            [ "$(id -u)" = 0 ] || rig_lacking="$rig_lacking, root"
        else
            command -v "$rig_need" >/dev/null 2>&1 || rig_lacking="$rig_lacking, $rig_need"
        fi
    done
    if [ -n "$rig_lacking" ]; then
        say "not available: ${rig_lacking#, }"
        exit 1
    fi
    dir=$(mktemp -d "${TMPDIR:-/tmp}/tcpmon-$rig_suite.XXXXXX")
    # The helpers below ask the manager that has this data directory.
    data=$dir/manager
    trap finish EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM
    trap 'exit 129' HUP
}

# A suite redefines this to undo more than `finish` knows of. It runs after the programs have ended.
clean_up() { :; }

# Stops the programs, and deletes the hosts and $dir. After a failure, it first shows the end of each log.
finish() {
    rig_status=$?
    trap - EXIT INT TERM HUP
    stop_all
    [ "$rig_status" = 0 ] || show_logs
    clean_up || :
    for rig_host in $rig_hosts; do ip netns del "$(namespace_of "$rig_host")" || :; done
    rm -rf "$dir"
    exit "$rig_status"
}

show_logs() {
    for rig_log in "$dir"/*.log; do
        [ -s "$rig_log" ] || continue
        echo "--- ${rig_log##*/}"
        tail -n 15 "$rig_log"
    done >&2
}

say() { printf '%s\n' "${rig_suite:+$rig_suite: }$*" >&2; }

die() {
    say "FAILED: $*"
    exit 1
}

# Ends the suite if a check has failed.
summary() {
    [ "$rig_failures" = 0 ] || die "$rig_failures of its checks"
    say ok
}

# Programs

# start NAME COMMAND...: starts a program in the background, and sets $pid. It writes to NAME.out, and appends its
# errors to NAME.log.
start() {
    rig_name=$1
    shift
    # The suite may read this file before the program starts.
    : >"$dir/$rig_name.out"
    "$@" >>"$dir/$rig_name.out" 2>>"$dir/$rig_name.log" &
    pid=$!
    rig_pids="$rig_pids $pid"
}

# stop PID...: ends programs, and waits for them. tcpmon has no signal handlers, so this is as abrupt as a crash.
stop() {
    kill "$@" 2>/dev/null || :
    kill -CONT "$@" 2>/dev/null || :
    for rig_pid; do
        wait "$rig_pid" 2>/dev/null || :
        # Forget the PID, which may be reused.
        rig_pids=$(echo "$rig_pids " | sed "s/ $rig_pid / /")
    done
}

stop_all() {
    # shellcheck disable=SC2086
    stop $rig_pids
}

# address_of NAME: prints the address on which a program listens, or nothing if it doesn't yet.
address_of() { sed -n 's/^listening on //p' "$dir/$1.out" | tail -n 1; }
is_listening() { [ -n "$(address_of "$1")" ]; }

# Waiting

# Prints the time in milliseconds, which are whole seconds where `date` has nothing finer.
now_ms() {
    rig_now=$(date +%s%3N)
    case $rig_now in
    *[!0-9]*) echo "$(date +%s)000" ;;
    *) echo "$rig_now" ;;
    esac
}

# eventually SECONDS COMMAND...: repeats the command until it succeeds, and fails if it doesn't within this time.
eventually() {
    rig_deadline=$(($(now_ms) + $1 * 1000))
    shift
    until "$@"; do
        [ "$(now_ms)" -lt "$rig_deadline" ] || return 1
        sleep 0.2 2>/dev/null || sleep 1
    done
}

# wait_for SECONDS WHAT COMMAND...: waits until the command succeeds. SECONDS is the expected maximum on an idle
# machine; the suite is aborted after ten times that.
wait_for() {
    rig_patience=$(($1 * 10)) rig_awaited=$2
    shift 2
    eventually "$rig_patience" "$@" >"$dir/awaited" 2>&1 && return
    tail -n 5 "$dir/awaited" >&2
    die "timed out waiting for $rig_awaited"
}

# sleep_until MS: returns at this time, or at once if it has passed.
sleep_until() {
    sleep "$(awk -v ms=$(($1 - $(now_ms))) 'BEGIN { printf "%.3f", (ms > 0 ? ms / 1000 : 0) }')"
}

# Checks

# check WHAT COMMAND...: prints "ok" if the command succeeds, and otherwise "FAILED" and the end of its output.
check() {
    rig_checked=$1
    shift
    if "$@" >"$dir/checked" 2>&1; then
        echo "ok: $rig_checked"
    else
        echo "FAILED: $rig_checked"
        tail -n 20 "$dir/checked" | sed 's/^/    /'
        rig_failures=$((rig_failures + 1))
    fi
}

# require WHAT COMMAND...: like `check`, but a failure ends the suite.
require() {
    rig_earlier_failures=$rig_failures
    check "$@"
    [ "$rig_failures" = "$rig_earlier_failures" ] || exit 1
}

# These three take WHAT MEASURED WANTED. A limit is a whole number, and a measurement that isn't one fails.
check_equal() { check "$1: ${2:-none}" is_equal "$2" "$3"; }
check_at_least() { check "$1: $2, at least $3" [ "$2" -ge "$3" ]; }
check_at_most() { check "$1: $2, at most $3" [ "$2" -le "$3" ]; }

is_equal() {
    [ "$1" != "$2" ] || return 0
    echo "expected ${2:-none}"
    return 1
}

# note WHAT MEASURED: prints a figure without a verdict.
note() { echo "note: $1: $2"; }

not() { ! "$@"; }

# Networks

# A host is a network namespace. Its addresses can't conflict with those of a real network.
namespace_of() { echo "tcpmon-$$-$1"; }

add_hosts() {
    for rig_host; do
        ip netns add "$(namespace_of "$rig_host")" || die "cannot make a network namespace"
        rig_hosts="$rig_hosts $rig_host"
        on "$rig_host" ip link set lo up
    done
}

# on HOST COMMAND...
on() {
    rig_namespace=$(namespace_of "$1")
    shift
    ip netns exec "$rig_namespace" "$@"
}

# start_on HOST NAME COMMAND...: like `start`. The program takes its host for a machine, even inside a container.
start_on() {
    rig_namespace=$(namespace_of "$1") rig_name=$2
    shift 2
    start "$rig_name" ip netns exec "$rig_namespace" sh tests/host-kind.sh machine "$@"
}

# connect HOST DEVICE ADDRESS HOST DEVICE ADDRESS: lays a cable between two hosts. The addresses are in a /24.
connect() {
    on "$1" ip link add "$2" type veth peer name "$5" netns "$(namespace_of "$4")"
    on "$1" ip address add "$3/24" dev "$2"
    on "$4" ip address add "$6/24" dev "$5"
    on "$1" ip link set "$2" up
    on "$4" ip link set "$5" up
}

# drop HOST MATCH: drops the packets that arrive there and match an expression of nft, until `mend HOST`.
drop() {
    echo "table ip fault { chain in { type filter hook prerouting priority -300; $2 drop; }; }" | on "$1" nft -f -
}
mend() { on "$1" nft delete table ip fault; }

# accepted_connections HOST: prints how many TCP connections the host has accepted so far.
accepted_connections() {
    on "$1" cat /proc/net/snmp | awk '$1 == "Tcp:" { passive_opens = $7 } END { print passive_opens }'
}

# Receivers of alerts. Each appends one line of JSON for each message to NAME.jsonl. That has the time in `arrived`, and
# tcpmon's JSON in `message`.

# write_receiver NAME: creates NAME.sh, for a receiver's `run`.
write_receiver() {
    : >"$dir/$1.jsonl"
    cat >"$dir/$1.sh" <<END
#!/bin/sh
. '$PWD/tests/rig.sh'
printf '{"arrived":%s,"message":%s}\n' "\$(now_ms)" "\$(cat)" >>'$dir/$1.jsonl'
END
    chmod +x "$dir/$1.sh"
}

# start_webhook NAME ADDRESS [CERTIFICATE KEY]: starts a server for HTTP or HTTPS, whose lines also have the `path`, the
# `headers` and the `body` of the request. The port may be 0.
start_webhook() {
    rig_webhook=$1
    shift
    : >"$dir/$rig_webhook.jsonl"
    start "$rig_webhook" python3 -B tests/suites/rig.py "$dir/$rig_webhook.jsonl" "$@"
    wait_for 10 "the webhook $rig_webhook" is_listening "$rig_webhook"
}

# messages NAME FILTER: applies jq's filter to the list of a receiver's lines.
messages() { query_lines "$2" "$dir/$1.jsonl"; }

# events NAME FILTER: the same for the events of all its messages, each with the time in `arrived`.
events() { messages "$1" "map({arrived} + .message.events[]) | $2"; }

# States. Each of these prints what jq's FILTER makes of the JSON, with strings unquoted.

manager() { "$release/tcpmon-manager" "$@" --data "$data"; }
status() { manager status --json | jq -rc "$1"; }
report() { manager report --json | jq -rc "$1"; }
audit() { manager audit --json | jq -rc "$1"; }

# agent_status DATA FILTER
agent_status() { "$release/tcpmon-agent" --status --json --data "$1" | jq -rc "$2"; }

# records FILTER [AGENT]: the filter gets the list of the records in the manager's history, of all agents or one.
records() {
    if [ $# = 1 ]; then
        query_lines "$1" "$data"/history/*/*.jsonl
    else
        query_lines "$1" "$data/history/$(status ".agents[] | select(.name == \"$2\") | .id")"/*.jsonl
    fi
}

# query_lines FILTER FILE...: the filter gets the list of the files' lines. A line that is still being written is left out.
query_lines() {
    rig_filter=$1
    shift
    grep -hs '' "$@" | jq -rcRn "[inputs | fromjson?] | $rig_filter"
}

# holds QUERY...: whether one of the above prints `true`, as in `holds status '.targets == []'`.
holds() { [ "$("$@")" = true ]; }

# count_rows AGENT STATE: prints how many targets have this state, as the agent sees them.
count_rows() { status "[.targets[].agents[] | select(.name == \"$1\" and .state == \"$2\")] | length"; }

is_connected() { holds status "any(.agents[]; .name == \"$1\" and .connected)"; }

# audited KEY: prints the sum of a figure of the audit over all agents.
audited() { audit "[.agents[].$1] | add"; }

# invite AGENT [OPTION...]: prints an invitation.
invite() { manager invite "$@" --json | jq -r .invitation; }
