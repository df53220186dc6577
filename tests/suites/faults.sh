#!/bin/sh
# Runs the programs with full and read-only disks, few file descriptors and few threads
# Needs: root mounts util-linux mount
# For: src/agent src/sys/files src/sys/journal src/sys/threads.rs
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
scenario=faults
tools="mount setpriv prlimit"
. tests/netns-common.sh
mounted=

# Like `finish`, but also unmounts the disk.
unmount() {
    status=$?
    for pid in $pids; do kill -9 "$pid" 2>/dev/null || :; done
    for pid in $pids; do wait "$pid" 2>/dev/null || :; done
    pids=
    [ -z "$mounted" ] || umount "$mounted" || :
    trap - EXIT INT TERM HUP
    [ -z "$dir" ] || rm -rf "$dir"
    exit "$status"
}

trap unmount EXIT

# run NAME PROGRAM ARG...: starts a program in the background. $last is its process.
run() {
    name=$1
    shift
    : >"$dir/$name.out"
    "$@" >"$dir/$name.out" 2>"$dir/$name.log" &
    last=$!
    pids="$pids $last"
}

listening() { sed -n 's/^listening on //p' "$dir/$1.out"; }
is_listening() { [ -n "$(listening "$1")" ]; }
logged() { grep -q "$2" "$dir/$1.log"; }
probes() { "$release/tcpmon-agent" --status --json --data "$1" | sed 's/.*"probes":\([0-9]*\).*/\1/'; }
probes_above() { [ "$(probes "$1")" -gt "$2" ]; }
all_fetched() {
    "$release/tcpmon-manager" audit --json --data "$dir/manager" >"$dir/audit" || return 1
    grep -q '"ok":true' "$dir/audit" && ! grep -q '"to_fetch":[1-9]' "$dir/audit" && grep -q '"stored":[1-9]' "$dir/audit"
}

# fleet AGENT SERVER COUNT [KEYS]: KEYS are added to each target, and start with a comma.
fleet() {
    awk -v agent="$1" -v server="$2" -v count="$3" -v keys="${4:-}" 'BEGIN {
        printf "{\"agents\":[{\"name\":\"a\",\"address\":\"%s\"}],\"defaults\":{\"interval\":\"200ms\"},\"targets\":[", agent
        for (i = 0; i < count; i++) printf "%s{\"name\":\"t%d\",\"address\":\"%s\"%s}", i ? "," : "", i, server, keys
        print "]}"
    }' >"$dir/fleet.json"
}

run server "$release/tcpmon-server" --listen 127.0.0.1:0 --quiet
wait_for 10 "the server" is_listening server

say "a full disk, and then free space again"
mkdir "$dir/data"
mount -t tmpfs -o size=512k tcpmon-faults "$dir/data"
mounted=$dir/data
run agent "$release/tcpmon-agent" --listen 127.0.0.1:0 --name a --data "$dir/data"
agent=$last
wait_for 10 "the agent" is_listening agent
fleet "$(listening agent)" "$(listening server)" 100
run manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$dir/manager"
manager=$last
wait_for 20 "probes" probes_above "$dir/data" 100
kill -9 "$manager"
# Another process takes all free space, so compaction does not help.
cat /dev/zero >"$dir/data/filler" 2>/dev/null || :
wait_for 60 "the agent to report a full disk" logged agent "records are queued in memory"
full_at=$(probes "$dir/data")
wait_for 20 "probes on a full disk" probes_above "$dir/data" $((full_at + 1000))
mount -o remount,size=64m "$dir/data"
wait_for 20 "the agent to write again" logged agent "spool: writing again"

run manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$dir/manager"
manager=$last
wait_for 30 "everything to be fetched" all_fetched
grep -q '"dropped":0' "$dir/audit" && ! grep -q '"dropped":[1-9]' "$dir/audit" || die "records were dropped"
kill -9 "$agent" "$manager"

say "a read-only disk"
wait "$agent" "$manager" 2>/dev/null || :
mount -o remount,ro "$dir/data"
run readonly "$release/tcpmon-agent" --listen 127.0.0.1:0 --name a --data "$dir/data"
wait_for 20 "the agent to report a read-only disk" \
    logged readonly 'spool: .*: read-only file system; records are queued in memory'
mount -o remount,rw "$dir/data"
wait_for 20 "the agent to write again" logged readonly "spool: writing again"
kill -9 "$last"

say "a restart after a full or read-only disk"
TCPMON_BINS=$release sh tests/filters.sh run cargo test --profile quick --test it -- --ignored account::disks

say "no manager, on a host without installed services"
hide_services='if ls -d /var/lib/tcpmon-* >/dev/null 2>&1; then mount -t tmpfs tcpmon /var/lib; fi; exec "$@"'
TCPMON_BINS=$release unshare --mount sh -ec "$hide_services" faults \
    sh tests/filters.sh run cargo test --profile quick --test it -- --ignored agent

say "a data directory of another user"
mkdir "$dir/rooted"
chmod 700 "$dir/rooted"
chmod 711 "$dir"
cp "$release/tcpmon-agent" "$dir/tcpmon-agent"
if setpriv --reuid 65534 --regid 65534 --clear-groups "$dir/tcpmon-agent" --listen 127.0.0.1:0 \
    --data "$dir/rooted/a" >"$dir/other.out" 2>"$dir/other.log"; then
    die "the agent runs in a directory of another user"
fi
logged other "[Pp]ermission denied" || die "the agent does not log the reason"

say "few file descriptors"
run small prlimit --nofile=16 "$release/tcpmon-agent" --listen 127.0.0.1:0 --name a --data "$dir/small"
small=$last
wait_for 10 "the agent" is_listening small
rm -rf "$dir/manager"
fleet "$(listening small)" "$(listening server)" 300
run manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$dir/manager"
wait_for 20 "probes" probes_above "$dir/small" 3000
wait_for 20 "the agent to report too many open files" logged small "too many open files: not probed"
wait_for 30 "everything to be fetched" all_fetched
# A target that could not be probed is not down. The skipped probe is counted.
! logged manager " down from" || die "a target is reported as down"
cat "$dir"/manager/history/*/*.jsonl | grep -q '"event":"skip".*"why":"host"' || die "no skipped probe is recorded"

kill -9 "$last" "$small"

say "few threads, then more"
# The limit applies to all threads of a user, so the agent gets its own user, and three other processes of that user
# initially use up threads.
user="setpriv --reuid 65533 --regid 65533 --clear-groups"
others=
for n in 1 2 3; do
    $user sleep 120 &
    pids="$pids $!" others="$others $!"
done
mkdir "$dir/crowded"
chown 65533:65533 "$dir/crowded"
run crowded $user prlimit --nproc=13 "$dir/tcpmon-agent" --listen 127.0.0.1:0 --name a --data "$dir/crowded/a"
wait_for 10 "the agent" is_listening crowded
rm -rf "$dir/manager"
# Slow responses keep several threads busy. A single thread could keep up with a fast server, and the pool wouldn't grow.
run slow "$release/tcpmon-server" --listen 127.0.0.1:0 --quiet --mode banner --delay 20ms
wait_for 10 "the slow server" is_listening slow
fleet "$(listening crowded)" "$(listening slow)" 50 ',"script":[{"expect":"ready"}]'
run manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$dir/manager"
wait_for 20 "the agent to report that it cannot start a thread" \
    logged crowded 'start the thread probe: resource temporarily unavailable'
wait_for 20 "probes with few threads" probes_above "$dir/crowded/a" 200
workers_above() { [ "$("$release/tcpmon-agent" --status --json --data "$1" | sed 's/.*"workers":\([0-9]*\).*/\1/')" -gt "$2" ]; }
for pid in $others; do kill -9 "$pid"; done
wait_for 20 "the agent to start more threads" workers_above "$dir/crowded/a" 2
wait_for 30 "everything to be fetched" all_fetched

say "$scenario: ok"
