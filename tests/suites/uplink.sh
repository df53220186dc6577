#!/bin/sh
# Cuts an agent's uplink: this must cause one alert, and none about targets
# Needs: root namespaces iproute2 nftables
# For: src/agent src/manager/board src/manager/evaluate src/probe/schedule
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
targets=8
interval_ms=2000 timeout_ms=1000 retry_ms=500 down_after=3
mgr=tcpmon-mgr-$$ net=tcpmon-net-$$ attic=tcpmon-attic-$$ cellar=tcpmon-cellar-$$
# All targets except the gateways have this address. The agents reach it through their uplinks. It exists only in
# the script's namespaces.
far=10.98.9.1
tools="ip nft"
scenario=uplink
. tests/netns-common.sh

# cable SPACE NETWORK AGENT_SPACE DEVICE AGENT_DEVICE: connects two namespaces. They get the addresses NETWORK.1 and
# NETWORK.2.
cable() {
    ip -n "$1" link add "$4" type veth peer name "$5" netns "$3"
    ip -n "$1" addr add "$2.1/24" dev "$4"
    ip -n "$3" addr add "$2.2/24" dev "$5"
    ip -n "$1" link set "$4" up
    ip -n "$3" link set "$5" up
}

network() {
    for space in "$mgr" "$net" "$attic" "$cellar"; do
        ip netns add "$space" || die "cannot make a network namespace"
        spaces="$spaces $space"
        ip -n "$space" link set lo up
    done
    ip -n "$net" addr add "$far/32" dev lo
    n=0
    for space in "$attic" "$cellar"; do
        n=$((n + 1))
        cable "$net" "10.98.$n" "$space" "to$n" uplink
        cable "$mgr" "10.97.$n" "$space" "to$n" control
        ip -n "$space" route add "$far/32" via "10.98.$n.1"
    done
}

manager() { "$release/tcpmon-manager" "$@" --data "$dir/manager"; }

# Each target has its own port and server, so one can go down alone.
server() { start "$net" "server-$1" "$release/tcpmon-server" --quiet --listen "$far:$((19000 + $1))"; }

fleet() {
    cat <<FLEET
{
  "agents":   [ { "name": "attic", "address": "$(listening attic)", "anchors": ["gateway-attic"] },
                { "name": "cellar", "address": "$(listening cellar)", "anchors": ["gateway-cellar"] } ],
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
    start "$net" gateways "$release/tcpmon-server" --quiet --listen 10.98.1.1:19100 --listen 10.98.2.1:19100
    n=0
    while [ "$n" -lt "$targets" ]; do
        server "$n"
        n=$((n + 1))
    done
    start "$attic" attic "$release/tcpmon-agent" --listen 10.97.1.2:0 --key-file "$dir/attic.key" --data "$dir/data-attic"
    start "$cellar" cellar "$release/tcpmon-agent" --listen 10.97.2.2:0 --key-file "$dir/cellar.key" --data "$dir/data-cellar"
    wait_for 10 "the agent attic" is_listening attic
    wait_for 10 "the agent cellar" is_listening cellar
    cat >"$dir/ops.sh" <<OPS
#!/bin/sh
echo "\$(date +%s%3N) \$TCPMON_SUBJECT" >>"$dir/messages"
OPS
    chmod +x "$dir/ops.sh"
    : >"$dir/messages"
    fleet >"$dir/fleet.json"
    start "$mgr" manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$dir/manager"
}

# in_state STATE AGENT: how many targets have this state, as seen by the agent.
in_state() { manager status --json | tr '{' '\n' | grep -c "^\"name\":\"$2\",\"state\":\"$1\"" || :; }
all_up() { [ "$(in_state up attic)" -eq $((targets + 1)) ] && [ "$(in_state up cellar)" -eq $((targets + 1)) ]; }

# messages PATTERN: how many messages match.
messages() { grep -c "$1" "$dir/messages" || :; }
has_message() { [ "$(messages "$1")" -gt 0 ]; }
# message_after MS PATTERN: how long after this time the first matching message came, in ms.
message_after() { awk -v from="$1" -v pattern="$2" '$0 ~ pattern { print $1 - from; exit }' "$dir/messages"; }

network
say "uplink: waiting until $targets targets and a gateway are up from each agent"
programs
wait_for 20 "all targets to be up" all_up
sleep 3
check "messages while all is up" "$(wc -l <"$dir/messages")" 0 [ "$(wc -l <"$dir/messages")" = 0 ]

say "uplink: attic's uplink is cut for 40 s"
ip -n "$net" link set to1 down
cut_at=$(now_ms)
sleep 35
gone=$(in_state unknown attic)
check "cut: attic's targets whose state is unknown" "$gone" "$((targets + 1))" [ "$gone" -eq $((targets + 1)) ]
check "cut: targets up from cellar" "$(in_state up cellar)" "$((targets + 1))" [ "$(in_state up cellar)" -eq $((targets + 1)) ]
check "cut: attic is connected to its manager" "$(grep -c 'no contact with agent attic' "$dir/manager.log" || :) times away" "0 times away" \
    [ "$(grep -c 'no contact with agent attic' "$dir/manager.log" || :)" = 0 ]
while [ "$(now_ms)" -lt $((cut_at + 40000)) ]; do rest; done
ip -n "$net" link set to1 up
up_at=$(now_ms)
wait_for 20 "the message that attic is back" has_message 'at attic was down'
wait_for 20 "all targets to be up again" all_up
sleep 5
check "cut: messages about targets" "$(messages 'target\|gateway')" 0 [ "$(messages 'target\|gateway')" = 0 ]
check "cut: messages that attic's uplink is down" "$(messages 'at attic is down')" 1 \
    [ "$(messages 'at attic is down')" = 1 ]
check "cut: messages that attic is back" "$(messages 'at attic was down')" 1 [ "$(messages 'at attic was down')" = 1 ]
check "cut: all messages" "$(wc -l <"$dir/messages")" 2 [ "$(wc -l <"$dir/messages")" = 2 ]
# Each probe of the anchor fails after its timeout. That leaves no time for a recheck before the next probe.
cut_max=$((interval_ms + (down_after - 1) * interval_ms + timeout_ms + 1000))
took=$(message_after "$cut_at" 'at attic is down')
check "cut: message after" "$(seconds "${took:-0}")" "at most $(seconds "$cut_max")" \
    [ "${took:-999999}" -le "$cut_max" ]
note "after the cut: message after" "$(seconds "$(message_after "$up_at" 'at attic was down')")"

say "uplink: a target that both agents probe goes down"
pid=$(ip netns pids "$net" | while read -r pid; do
    if tr '\0' ' ' <"/proc/$pid/cmdline" | grep -q -- "--listen $far:19003 "; then echo "$pid"; fi
done)
[ -n "$pid" ] || die "cannot find the server of target-3"
kill -9 "$pid"
down_at=$(now_ms)
wait_for 20 "the message that target-3 is down" has_message 'target-3 down'
sleep 6
# Both agents probe it at the same times, at most an interval after it went down.
down_max=$((interval_ms + (down_after - 1) * retry_ms + 1000))
took=$(message_after "$down_at" 'target-3 down')
check "outage: message after" "$(seconds "$took")" "at most $(seconds "$down_max")" [ "$took" -le "$down_max" ]
first=$(cat "$dir"/manager/history/*/*.jsonl | awk -F'"at":|,"target":"|","ok":' -v from="$down_at" '
    $3 == "target-3" && $4 ~ /^false/ && $2 >= from - 1000 { print $2 }' | sort -n | head -n 1)
took=$(message_after "$first" 'target-3 down')
rule=$((down_after * retry_ms + 1000))
check "outage: message after the first failed probe" "$(seconds "$took")" "at most $(seconds "$rule")" \
    [ "$took" -le "$rule" ]
check "outage: messages about it" "$(messages 'target-3 down')" 1 [ "$(messages 'target-3 down')" = 1 ]
check "outage: other messages" "$(($(wc -l <"$dir/messages") - 3))" 0 [ "$(wc -l <"$dir/messages")" = 3 ]
# If the kernel assigns a probe the same local port as the closed port that it probes, the socket connects to itself.
# That must not count as a response. With only four ephemeral ports this happens quickly, once per port, after which the
# port is unavailable for a minute.
own=tcpmon-own-$$
ip netns add "$own"
spaces="$spaces $own"
ip -n "$own" link set lo up
up=$(ip netns exec "$own" sh -c "echo 40000 40003 >/proc/sys/net/ipv4/ip_local_port_range
    for n in \$(seq 1 100); do for port in 40000 40001 40002 40003; do
        $release/tcpmon-agent check -H 127.0.0.1 -p \$port
    done; done" | grep -c OK || :)
check "probes of a closed port that said OK" "$up" 0 [ "$up" = 0 ]
summary
