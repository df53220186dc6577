#!/bin/sh
# Cuts a site's hoster, line and LAN in turn, and checks that real pings and anchors tell them apart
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
branch=$pid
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
stop "$branch"

# Two other sites have anchors, and reach their manager beside their uplinks.
data=$dir/anchored
targets=8
interval_ms=2000 timeout_ms=1000 retry_ms=500 down_after=3
# All targets except the gateways have this address. The agents reach it through their uplinks.
shared=10.98.9.1

add_offices() {
    add_hosts office internet attic cellar
    on internet ip address add "$shared/32" dev lo
    n=0
    for site in attic cellar; do
        n=$((n + 1))
        connect internet "to-$site" "10.98.$n.1" $site uplink "10.98.$n.2"
        connect office "to-$site" "10.97.$n.1" $site control "10.97.$n.2"
        on $site ip route add "$shared/32" via "10.98.$n.1"
    done
}

anchored_fleet() {
    cat <<FLEET
{
  "agents":   [ { "name": "attic", "address": "$(address_of attic)", "anchors": ["gateway-attic"] },
                { "name": "cellar", "address": "$(address_of cellar)", "anchors": ["gateway-cellar"] } ],
  "defaults": { "key_file": "master.key", "interval": "${interval_ms}ms", "timeout": "${timeout_ms}ms", "retry_interval": "${retry_ms}ms",
                "down_after": $down_after, "down_when": "any" },
  "targets":  [ { "name": "gateway-attic", "address": "10.98.1.1:19100", "agents": ["attic"] },
                { "name": "gateway-cellar", "address": "10.98.2.1:19100", "agents": ["cellar"] }$(
        n=0
        while [ "$n" -lt "$targets" ]; do
            printf ',\n                { "name": "target-%d", "address": "%s:%d" }' "$n" "$shared" $((19000 + n))
            n=$((n + 1))
        done
    ) ],
  "alerts":   [ { "name": "ops", "run": ["./ops.sh"], "group_wait": "0s" } ]
}
FLEET
}

start_anchored() {
    "$release/tcpmon-manager" keygen --out "$dir/master.key" >/dev/null
    for name in attic cellar; do
        "$release/tcpmon-manager" keygen --agent "$name" --master "$dir/master.key" --out "$dir/$name.key" >/dev/null
    done
    start_on internet gateways "$release/tcpmon-server" --quiet --listen 10.98.1.1:19100 --listen 10.98.2.1:19100
    # Each target has its own port and server, so one can go down alone.
    for n in $(seq 0 $((targets - 1))); do
        start_on internet "server-$n" "$release/tcpmon-server" --quiet --listen "$shared:$((19000 + n))"
        [ "$n" != 3 ] || third_server=$pid
    done
    start_on attic attic "$release/tcpmon-agent" --listen 10.97.1.2:0 --key-file "$dir/attic.key" --data "$dir/data-attic"
    start_on cellar cellar "$release/tcpmon-agent" --listen 10.97.2.2:0 --key-file "$dir/cellar.key" --data "$dir/data-cellar"
    wait_for 10 "the agent attic" is_listening attic
    wait_for 10 "the agent cellar" is_listening cellar
    write_receiver ops
    anchored_fleet >"$dir/fleet.json"
    start_on office manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$data"
}

all_up() { [ "$(count_rows attic up)" = $((targets + 1)) ] && [ "$(count_rows cellar up)" = $((targets + 1)) ]; }

# The events that the suite expects, as conditions for jq.
attic_is_down='.agent == "attic" and .state == "uplink down"'
attic_is_back='.agent == "attic" and .was == "uplink down" and .state == "connected"'
target_is_down='.target == "target-3" and .state == "down"'
count_events() { events ops "map(select($1)) | length"; }
has_event() { holds events ops "any($1)"; }
# delay_of CONDITION MS: how many ms after this time the first such event arrived.
delay_of() { events ops "map(select($1) | .arrived - $2) | first"; }

add_offices
say "waiting until $targets targets and a gateway are up from each agent"
start_anchored
wait_for 20 "all targets to be up" all_up
sleep 3
check_equal "messages while all is up" "$(messages ops length)" 0

say "attic's uplink is cut for 40 s"
on internet ip link set to-attic down
cut_at=$(now_ms)
sleep 35
check_equal "cut: attic's targets whose state is unknown" "$(count_rows attic unknown)" $((targets + 1))
check_equal "cut: targets up from cellar" "$(count_rows cellar up)" $((targets + 1))
check "cut: attic is connected to its manager" is_connected attic
check_equal "cut: connections to attic so far" "$(accepted_connections attic)" 1
sleep_until $((cut_at + 40000))
on internet ip link set to-attic up
up_at=$(now_ms)
wait_for 20 "the message that attic is back" has_event "$attic_is_back"
wait_for 20 "all targets to be up again" all_up
sleep 5
check_equal "cut: events about targets" "$(count_events .target)" 0
check_equal "cut: events that attic's uplink is down" "$(count_events "$attic_is_down")" 1
check_equal "cut: events that attic is back" "$(count_events "$attic_is_back")" 1
check_equal "cut: all messages" "$(messages ops length)" 2
# Each probe of the anchor fails after its timeout. That leaves no time for a recheck before the next probe.
cut_max=$((interval_ms + (down_after - 1) * interval_ms + timeout_ms + 1000))
check_at_most "cut: ms until the message" "$(delay_of "$attic_is_down" "$cut_at")" "$cut_max"
note "after the cut: ms until the message" "$(delay_of "$attic_is_back" "$up_at")"

say "a target that both agents probe goes down"
stop "$third_server"
down_at=$(now_ms)
wait_for 20 "the message that target-3 is down" has_event "$target_is_down"
sleep 6
# Both agents probe it at the same times, at most an interval after it went down.
down_max=$((interval_ms + (down_after - 1) * retry_ms + 1000))
check_at_most "outage: ms until the message" "$(delay_of "$target_is_down" "$down_at")" "$down_max"
first=$(records "map(select(.target == \"target-3\" and .ok == false and .at >= $down_at - 1000) | .at) | min")
check_at_most "outage: ms from the first failed probe to the message" "$(delay_of "$target_is_down" "$first")" \
    $((down_after * retry_ms + 1000))
check_equal "outage: events about it" "$(count_events "$target_is_down")" 1
check_equal "outage: all messages so far" "$(messages ops length)" 3
# If the kernel assigns a probe the same local port as the closed port that it probes, the socket connects to itself.
# That must not count as a response. With only four ephemeral ports this happens quickly, once per port, after which the
# port is unavailable for a minute.
add_hosts lonely
up=$(on lonely sh -c "echo 40000 40003 >/proc/sys/net/ipv4/ip_local_port_range
    for n in \$(seq 1 100); do for port in 40000 40001 40002 40003; do
        $release/tcpmon-agent check -H 127.0.0.1 -p \$port
    done; done" | grep -c OK || :)
check_equal "probes of a closed port that said OK" "$up" 0
summary
