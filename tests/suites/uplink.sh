#!/bin/sh
# Cuts an agent's uplink: this must cause one alert, and none about targets
# Needs: root namespaces iproute2 jq
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
targets=8
interval_ms=2000 timeout_ms=1000 retry_ms=500 down_after=3
# All targets except the gateways have this address. The agents reach it through their uplinks.
far=10.98.9.1
. tests/rig.sh
begin uplink root ip jq

network() {
    add_hosts office internet attic cellar
    on internet ip address add "$far/32" dev lo
    n=0
    for site in attic cellar; do
        n=$((n + 1))
        connect internet "to-$site" "10.98.$n.1" $site uplink "10.98.$n.2"
        connect office "to-$site" "10.97.$n.1" $site control "10.97.$n.2"
        on $site ip route add "$far/32" via "10.98.$n.1"
    done
}

fleet() {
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
            printf ',\n                { "name": "target-%d", "address": "%s:%d" }' "$n" "$far" $((19000 + n))
            n=$((n + 1))
        done
    ) ],
  "alerts":   [ { "name": "ops", "run": ["./ops.sh"], "group_wait": "0s" } ]
}
FLEET
}

programs() {
    "$release/tcpmon-manager" keygen --out "$dir/master.key" >/dev/null
    for name in attic cellar; do
        "$release/tcpmon-manager" keygen --agent "$name" --master "$dir/master.key" --out "$dir/$name.key" >/dev/null
    done
    start_on internet gateways "$release/tcpmon-server" --quiet --listen 10.98.1.1:19100 --listen 10.98.2.1:19100
    # Each target has its own port and server, so one can go down alone.
    for n in $(seq 0 $((targets - 1))); do
        start_on internet "server-$n" "$release/tcpmon-server" --quiet --listen "$far:$((19000 + n))"
        [ "$n" != 3 ] || third_server=$pid
    done
    start_on attic attic "$release/tcpmon-agent" --listen 10.97.1.2:0 --key-file "$dir/attic.key" --data "$dir/data-attic"
    start_on cellar cellar "$release/tcpmon-agent" --listen 10.97.2.2:0 --key-file "$dir/cellar.key" --data "$dir/data-cellar"
    wait_for 10 "the agent attic" is_listening attic
    wait_for 10 "the agent cellar" is_listening cellar
    write_receiver ops
    fleet >"$dir/fleet.json"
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

network
say "waiting until $targets targets and a gateway are up from each agent"
programs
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
