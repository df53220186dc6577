#!/bin/sh
# Cuts a site's hoster, line and LAN in turn, and checks that real pings tell them apart and measure the line
# Needs: root namespaces iproute2 nftables iputils-ping busybox
# For: src/probe/path src/probe/quality src/agent/prober src/agent/link/reconnect.rs src/net/ping
# ARGS=cuts ends after the three cuts.
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
# The packets travel from host to router to provider to far. All addresses exist only in these namespaces.
host=tcpmon-host-$$ router=tcpmon-router-$$ provider=tcpmon-provider-$$ far=tcpmon-far-$$
servers="203.0.113.10 203.0.113.20 203.0.113.30"
headquarters=203.0.113.99:65434
tools="ip nft ping busybox sysctl"
scenario=path
. tests/netns-common.sh

# cable NEAR FAR NETWORK: connects two namespaces. NEAR gets NETWORK.2, and a default route through FAR.
cable() {
    ip -n "$1" link add up0 type veth peer name down0 netns "$2"
    ip -n "$1" addr add "$3.2/24" dev up0
    ip -n "$2" addr add "$3.1/24" dev down0
    ip -n "$1" link set up0 up
    ip -n "$2" link set down0 up
    ip -n "$1" route add default via "$3.1"
}

# The routers keep the kernel's default rate limit for ICMP errors.
network() {
    for space in "$host" "$router" "$provider" "$far"; do
        ip netns add "$space" || die "cannot make a network namespace"
        spaces="$spaces $space"
        ip -n "$space" link set lo up
        ip netns exec "$space" sysctl -qw net.ipv4.ip_forward=1
    done
    cable "$host" "$router" 192.168.77
    cable "$router" "$provider" 100.64.0
    cable "$provider" "$far" 198.51.100
    ip -n "$provider" route add 192.168.77.0/24 via 100.64.0.2
    ip -n "$far" route add default via 198.51.100.2
    for address in $servers "${headquarters%:*}"; do ip -n "$far" addr add "$address/32" dev lo; done
}

# drop SPACE MATCH: drops the packets that arrive there and match, until `mend SPACE`.
drop() {
    echo "table ip cut { chain c { type filter hook prerouting priority -300; $2 drop; }; }" | ip netns exec "$1" nft -f -
}
mend() { ip netns exec "$1" nft delete table ip cut; }
drop_servers() { drop "$far" "ip daddr 203.0.113.0/27"; }

fleet() {
    printf '{ %s "defaults": { "interval": "2s", "timeout": "1s" }, "targets": [ ' "$1"
    for address in $servers; do printf '%s"web%s %s:80"' "${comma:-}" "${address##*.}" "$address"; comma=', '; done
    comma=
    printf ' ] }\n'
}

manager() { "$release/tcpmon-manager" "$@" --data "$dir/$site"; }
serve() { start "$1" "$site" "$release/tcpmon-manager" serve --config "$dir/$site.json" --data "$dir/$site" --flush 1s ${2:+--listen "$2"}; }
status_has() { manager status --json 2>/dev/null | grep -q "$1"; }
count() { manager status --json 2>/dev/null | grep -o "\"address\":\"[^\"]*\",\"state\":\"$1\"" | wc -l; }
all_are() { [ "$(count "$1")" -eq 3 ]; }
causes() { manager report --json | grep -o '"cause":"\(line\|lan\)"' | cut -d'"' -f4 | sort -u | xargs; }
outages() { manager report --json | grep -o '"outages":[0-9]\+' | cut -d: -f2 | sort -u | xargs; }
has_outages() { [ "$(outages)" = "$1" ]; }
has_causes() { [ "$(causes)" = "$1" ]; }
has_recorded() { cat "$dir/$site"/history/*/*.jsonl | grep -q "$1"; }
# expect WHAT MEASURED WANTED
expect() { check "$1" "${2:--}" "${3:--}" [ "$2" = "$3" ]; }

network
start "$far" server "$release/tcpmon-server" --quiet --listen 0.0.0.0:80

say "path: a manager behind the router probes three servers at one hoster"
site=office
fleet "" >"$dir/$site.json"
serve "$host"
office=${pids##* }
wait_for 10 "the targets to be up" all_are up
wait_for 10 "the reference points" grep -qs outer_ttl "$dir/$site/local/line.json"
wait_for 10 "the provider's address" has_recorded '"provider":"100.64.0.1"'
wait_for 20 "the line's latency" has_recorded '"quality":{[^}]*"p50_us"'

drop_servers
wait_for 15 "the hoster's servers to be down" all_are down
wait_for 20 "a trace that ends at the provider" has_recorded '"hop":2,"address":"100.64.0.1"}]'
mend "$far"
wait_for 15 "the targets to be up again" all_are up
wait_for 5 "the outages to be reported" has_outages 1
expect "hoster: outages of the site" "$(causes)" ""

for part in line lan; do
    say "path: the $part is cut"
    if [ "$part" = line ]; then space=$provider expected=line; else space=$router expected="lan line"; fi
    drop "$space" "iifname down0"
    wait_for 20 "the $part to be down" status_has '"uplink_down":[0-9]'
    wait_for 10 "the report to name the $part" has_causes "$expected"
    mend "$space"
    wait_for 15 "the targets to be up again" all_are up
    expect "$part: outages of each target" "$(outages)" 1
done
if [ "${1-}" = cuts ]; then
    summary
    exit
fi

say "path: the line loses 30 % of the replies"
echo "table ip cut { chain c { type filter hook prerouting priority -300; iifname up0 numgen random mod 10 < 3 drop; }; }" |
    ip netns exec "$router" nft -f -
wait_for 90 "the line to be degraded" has_recorded '"degraded":'
mend "$router"
expect "iputils: agents that are guessing" "$(manager status | grep -c guessing || :)" 0
kill "$office"

say "path: an agent with BusyBox's ping reports to a manager on the internet"
site=headquarters
fleet '"local": false,' >"$dir/$site.json"
serve "$far" "$headquarters"
remote=${pids##* }
wait_for 10 "the manager" status_has targets
invitation=$(manager invite branch --public-address "$headquarters" | grep -o "tcpmon:[^' ]*" | head -n 1)
mkdir "$dir/bin"
ln -s "$(command -v busybox)" "$dir/bin/ping"
# This keeps the agent from finding the system's traceroute.
printf '#!/bin/sh\nexit 1\n' >"$dir/bin/traceroute"
chmod +x "$dir/bin/traceroute"
start "$host" branch env PATH="$dir/bin" "$release/tcpmon-agent" join "$invitation" --data "$dir/branch"
wait_for 15 "the targets to be up" all_are up
wait_for 30 "the agent to be guessing" status_has '"guessing":true'
expect "BusyBox: status recommends two anchors" "$(manager status | grep -c 'two public anchors' || :)" 1

say "path: the hoster fails while the manager's host refuses connections"
kill "$remote"
# By now the agent waits for several seconds between its attempts to connect.
sleep 20
drop_servers
has_stored() { [ "$(cat "$dir"/branch/spool/*.jsonl | grep -c '"ok":false')" -ge 15 ]; }
wait_for 30 "the agent to store the failures" has_stored
wait_for 10 "the agent to say that it can't trace" grep -q "cannot trace paths" "$dir/branch.log"
expect "refused: failures that were excused" "$(cat "$dir"/branch/spool/*.jsonl | grep -c '"network":false' || :)" 0
summary
