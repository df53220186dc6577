#!/bin/sh
# Cuts a site's hoster, line and LAN in turn, and checks that real pings tell them apart and measure the line
# Needs: root namespaces iproute2 nftables iputils-ping busybox jq
# ARGS=cuts ends after the three cuts.
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
servers="203.0.113.10 203.0.113.20 203.0.113.30"
headquarters=203.0.113.99:65434
. tests/rig.sh
begin path root ip nft ping busybox sysctl jq

# uplink NEAR FAR NETWORK: NEAR gets NETWORK.2, and a default route through FAR.
uplink() {
    connect "$1" up0 "$3.2" "$2" down0 "$3.1"
    on "$1" ip route add default via "$3.1"
}

# The packets travel from host to router to provider to far. The routers keep the kernel's default rate limit for ICMP errors.
network() {
    add_hosts host router provider far
    for machine in host router provider far; do on $machine sysctl -qw net.ipv4.ip_forward=1; done
    uplink host router 192.168.77
    uplink router provider 100.64.0
    uplink provider far 198.51.100
    on provider ip route add 192.168.77.0/24 via 100.64.0.2
    on far ip route add default via 198.51.100.2
    for address in $servers "${headquarters%:*}"; do on far ip address add "$address/32" dev lo; done
}

drop_servers() { drop far "ip daddr 203.0.113.0/27"; }

fleet() {
    printf '{ %s "defaults": { "interval": "2s", "timeout": "1s" }, "targets": [ ' "$1"
    for address in $servers; do printf '%s"web%s %s:80"' "${comma:-}" "${address##*.}" "$address"; comma=', '; done
    comma=
    printf ' ] }\n'
}

# serve HOST [ADDRESS]: starts the manager that has the directory $data.
serve() { start_on "$1" "${data##*/}" "$release/tcpmon-manager" serve --config "$data.json" --data "$data" --flush 1s ${2:+--listen "$2"}; }
all_are() { holds status "[.targets[].state] == [\"$1\", \"$1\", \"$1\"]"; }
causes() { report '[.sites[].outages[].cause | select(. == "line" or . == "lan")] | unique | join(" ")'; }
# Prints the distinct numbers of outages that the targets have, overall and for each agent.
outages() { report '[.targets[] | ., .agents[] | .outages | tostring] | unique | join(" ")'; }
has_outages() { [ "$(outages)" = "$1" ]; }
has_causes() { [ "$(causes)" = "$1" ]; }
# has_recorded CONDITION: whether a record, or an object inside one, meets jq's condition.
has_recorded() { holds records "any(.. | objects; $1)"; }
guessing_agents() { status '[.agents[] | select(any(.. | objects; .guessing))] | length'; }
is_guessing() { [ "$(guessing_agents)" = 1 ]; }

network
start_on far server "$release/tcpmon-server" --quiet --listen 0.0.0.0:80

say "a manager behind the router probes three servers at one hoster"
data=$dir/office
fleet "" >"$data.json"
serve host
office=$pid
wait_for 10 "the targets to be up" all_are up
wait_for 10 "the reference points" grep -qs outer_ttl "$data/local/line.json"
wait_for 10 "the provider's address" has_recorded '.provider == "100.64.0.1"'
wait_for 20 "the line's latency" has_recorded '.quality.latency.p50_us?'

drop_servers
wait_for 15 "the hoster's servers to be down" all_are down
wait_for 20 "a trace that ends at the provider" holds records 'any(.. | arrays; last == {hop: 2, address: "100.64.0.1"})'
mend far
wait_for 15 "the targets to be up again" all_are up
wait_for 5 "the outages to be reported" has_outages 1
check_equal "hoster: outages of the site" "$(causes)" ""

for part in line lan; do
    say "the $part is cut"
    if [ "$part" = line ]; then machine=provider expected=line; else machine=router expected="lan line"; fi
    drop $machine "iifname down0"
    wait_for 20 "the $part to be down" holds status 'any(.agents[]; .uplink_down)'
    wait_for 10 "the report to name the $part" has_causes "$expected"
    mend $machine
    wait_for 15 "the targets to be up again" all_are up
    check_equal "$part: outages of each target" "$(outages)" 1
done
if [ "${1-}" = cuts ]; then
    summary
    exit
fi

say "the line loses 30 % of the replies"
drop router "iifname up0 numgen random mod 10 < 3"
wait_for 90 "the line to be degraded" has_recorded 'has("degraded")'
mend router
check_equal "iputils: agents that are guessing" "$(guessing_agents)" 0
stop "$office"

say "an agent with BusyBox's ping reports to a manager on the internet"
data=$dir/headquarters
fleet '"local": false,' >"$data.json"
serve far "$headquarters"
remote=$pid
wait_for 10 "the manager" holds status 'has("targets")'
invitation=$(invite branch --public-address "$headquarters")
mkdir "$dir/bin"
ln -s "$(command -v busybox)" "$dir/bin/ping"
# This keeps the agent from finding the system's traceroute.
printf '#!/bin/sh\nexit 1\n' >"$dir/bin/traceroute"
chmod +x "$dir/bin/traceroute"
start_on host branch env PATH="$dir/bin" "$release/tcpmon-agent" join "$invitation" --data "$dir/branch"
wait_for 15 "the targets to be up" all_are up
wait_for 30 "the agent to be guessing" is_guessing
check_equal "BusyBox: status recommends two anchors" "$(manager status | grep -c 'two public anchors' || :)" 1

say "the hoster fails while the manager's host refuses connections"
stop "$remote"
# By now the agent waits for several seconds between its attempts to connect.
sleep 20
drop_servers
spooled() { query_lines "$1" "$dir"/branch/spool/*.jsonl; }
wait_for 30 "the agent to store the failures" holds spooled 'map(select(.ok == false)) | length >= 15'
wait_for 10 "the agent to say that it can't trace" grep -q "cannot trace paths" "$dir/branch.log"
check_equal "refused: failures that were excused" "$(spooled 'map(select(.network == false)) | length')" 0
summary
