#!/bin/sh
# Runs the programs with full and read-only disks, few file descriptors and few threads
# Needs: root mounts util-linux mount jq
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
. tests/rig.sh
begin faults root mount setpriv prlimit jq
mounted=

clean_up() { [ -z "$mounted" ] || umount "$mounted"; }

logged() { grep -q "$2" "$dir/$1.log"; }
probes() { agent_status "$1" .probes; }
probes_above() { holds agent_status "$1" ".probes > $2"; }
all_fetched() { holds audit '.ok and all(.agents[]; .to_fetch == 0) and any(.agents[]; .stored > 0)'; }

# fleet AGENT SERVER COUNT [KEYS]: KEYS are added to each target, and start with a comma.
fleet() {
    awk -v agent="$1" -v server="$2" -v count="$3" -v keys="${4:-}" 'BEGIN {
        printf "{\"agents\":[{\"name\":\"a\",\"address\":\"%s\"}],\"defaults\":{\"interval\":\"200ms\"},\"targets\":[", agent
        for (i = 0; i < count; i++) printf "%s{\"name\":\"t%d\",\"address\":\"%s\"%s}", i ? "," : "", i, server, keys
        print "]}"
    }' >"$dir/fleet.json"
}

start server "$release/tcpmon-server" --listen 127.0.0.1:0 --quiet
wait_for 10 "the server" is_listening server

say "a full disk, and then free space again"
mkdir "$dir/data"
mount -t tmpfs -o size=512k tcpmon-faults "$dir/data"
mounted=$dir/data
start agent "$release/tcpmon-agent" --listen 127.0.0.1:0 --name a --data "$dir/data"
agent=$pid
wait_for 10 "the agent" is_listening agent
fleet "$(address_of agent)" "$(address_of server)" 100
start manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$data"
manager=$pid
wait_for 20 "probes" probes_above "$dir/data" 100
stop "$manager"
# Another process takes all free space, so compaction does not help.
cat /dev/zero >"$dir/data/filler" 2>/dev/null || :
wait_for 60 "the agent to report a full disk" logged agent "records are queued in memory"
full_at=$(probes "$dir/data")
wait_for 20 "probes on a full disk" probes_above "$dir/data" $((full_at + 1000))
mount -o remount,size=64m "$dir/data"
wait_for 20 "the agent to write again" logged agent "spool: writing again"

start manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$data"
manager=$pid
wait_for 30 "everything to be fetched" all_fetched
[ "$(audited dropped)" = 0 ] || die "records were dropped"
stop "$agent" "$manager"

say "a read-only disk"
mount -o remount,ro "$dir/data"
start readonly "$release/tcpmon-agent" --listen 127.0.0.1:0 --name a --data "$dir/data"
wait_for 20 "the agent to report a read-only disk" \
    logged readonly 'spool: .*: read-only file system; records are queued in memory'
mount -o remount,rw "$dir/data"
wait_for 20 "the agent to write again" logged readonly "spool: writing again"
stop "$pid"

say "a restart after a full or read-only disk"
TCPMON_BINS=$release sh tests/filters.sh run cargo test --profile quick --test it -- --ignored account::disks

say "no manager, on a host without installed services"
hide_services='if ls -d /var/lib/tcpmon-* >/dev/null 2>&1; then mount -t tmpfs tcpmon /var/lib; fi; exec "$@"'
TCPMON_BINS=$release unshare --mount sh -ec "$hide_services" faults \
    sh tests/filters.sh run cargo test --profile quick --test it -- --ignored agent::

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
start small prlimit --nofile=16 "$release/tcpmon-agent" --listen 127.0.0.1:0 --name a --data "$dir/small"
small=$pid
wait_for 10 "the agent" is_listening small
rm -rf "$data"
fleet "$(address_of small)" "$(address_of server)" 300
start manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$data"
wait_for 20 "probes" probes_above "$dir/small" 3000
wait_for 20 "the agent to report too many open files" logged small "too many open files: not probed"
wait_for 30 "everything to be fetched" all_fetched
# A target that could not be probed is not down. The skipped probe is counted.
holds report '.outages == []' || die "a target is reported as down"
holds records 'any(.event == "skip" and .why == "host")' || die "no skipped probe is recorded"

stop "$pid" "$small"

say "few threads, then more"
# The limit applies to all threads of a user, so the agent gets its own user, and three other processes of that user
# initially use up threads.
user="setpriv --reuid 65533 --regid 65533 --clear-groups"
others=
for n in 1 2 3; do
    start "other-$n" $user sleep 120
    others="$others $pid"
done
mkdir "$dir/crowded"
chown 65533:65533 "$dir/crowded"
start crowded $user prlimit --nproc=13 "$dir/tcpmon-agent" --listen 127.0.0.1:0 --name a --data "$dir/crowded/a"
wait_for 10 "the agent" is_listening crowded
rm -rf "$data"
# Slow responses keep several threads busy. A single thread could keep up with a fast server, and the pool wouldn't grow.
start slow "$release/tcpmon-server" --listen 127.0.0.1:0 --quiet --mode banner --delay 20ms
wait_for 10 "the slow server" is_listening slow
fleet "$(address_of crowded)" "$(address_of slow)" 50 ',"script":[{"expect":"ready"}]'
start manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$data"
wait_for 20 "the agent to report that it cannot start a thread" \
    logged crowded 'start the thread probe: resource temporarily unavailable'
wait_for 20 "probes with few threads" probes_above "$dir/crowded/a" 200
stop $others
wait_for 20 "the agent to start more threads" holds agent_status "$dir/crowded/a" '.workers > 2'
wait_for 30 "everything to be fetched" all_fetched
summary
