#!/bin/sh
# Joins an agent behind NAT with an invitation, and disconnects its link twice
# Needs: root namespaces iproute2 nftables jq python3
# It takes a minute and a half.
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
targets=20
interval_ms=500
# Tolerance for the gap between a target's results, in addition to its interval.
slack_ms=1000
office_ip=10.99.0.1 pi_ip=10.99.0.2
# The target pi-door is a server on this port of the pi, whose firewall blocks all incoming connections.
door=19100
. tests/rig.sh
begin netns root ip nft jq python3

# Makes two hosts and a cable. The pi's firewall works like NAT: it accepts only packets of connections that
# the pi has made.
network() {
    add_hosts office pi
    connect office cable "$office_ip" pi cable "$pi_ip"
    on pi nft -f - <<'RULES' || die "cannot set up the firewall (nft with ct)"
table inet nat {
    chain in {
        type filter hook input priority 0; policy drop;
        iif "lo" accept
        ct state established,related accept
        tcp flags syn counter
    }
}
RULES
}

# Captures the traffic at the pi's end of the cable: the payload of each TCP connection, in one file for each
# direction.
capture() {
    cat >"$dir/capture.py" <<'PYTHON'
import socket, sys
dev, out = sys.argv[1:]
tap = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
tap.bind((dev, 0))
print("ready", flush=True)
while True:
    try:
        frame = tap.recv(1 << 17)
    except OSError:
        continue
    ip = frame[14:]
    if frame[12:14] != b"\x08\x00" or ip[9] != 6:
        continue
    tcp = ip[(ip[0] & 15) * 4:int.from_bytes(ip[2:4], "big")]
    text = tcp[(tcp[12] >> 4) * 4:]
    if text:
        ends = ".".join(map(str, ip[12:16])), int.from_bytes(tcp[:2], "big"), int.from_bytes(tcp[2:4], "big")
        with open("%s/%s-%d-%d" % (out, *ends), "ab") as flow:
            flow.write(text)
PYTHON
    mkdir "$dir/wire"
    start_on pi capture python3 "$dir/capture.py" cable "$dir/wire"
    wait_for 10 "the capture" grep -q ready "$dir/capture.out"
}

fleet() {
    awk -v n="$targets" -v ms="$interval_ms" -v door="$pi_ip:$door" 'BEGIN {
        print "{\"defaults\":{\"interval\":\"" ms "ms\"},"
        print " \"targets\":[\"pi-door " door "\""
        for (i = 0; i < n; i++) printf ",\n  \"target-%02d 127.0.0.1:%d\"", i, 19000 + i
        print "]}" }'
}

programs() {
    last=$((19000 + targets - 1))
    start_on office office-server "$release/tcpmon-server" --quiet --listen "127.0.0.1:19000-$last"
    start_on pi pi-server "$release/tcpmon-server" --quiet --listen "127.0.0.1:19000-$last" --listen "$pi_ip:$door"
    fleet >"$dir/fleet.json"
    start_on office manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$data" --listen "$office_ip:0"
    wait_for 10 "the manager" is_listening manager
    command=$(manager invite pi)
    # Without `agents`, a loopback target stays on the manager's host.
    manager set 'target-*' agents=local,pi >/dev/null
    # Run the invitation's command, as a person would.
    start_on pi pi sh -c "PATH=$release:\$PATH; exec $command --data '$dir/pi'"
}

# door_from AGENT: the state of the target pi-door as seen by the agent, and the reason if it is not up.
door_from() {
    status ".targets[] | select(.name == \"pi-door\") | .agents[] | select(.name == \"$1\") | [.state, .why // empty] | join(\" \")"
}
all_up() {
    is_connected pi && is_connected local &&
        [ "$(count_rows pi up)" = $((targets + 1)) ] && [ "$(count_rows local up)" = "$targets" ] &&
        [ "$(door_from local)" = "down timeout" ]
}
pi_sees_manager() { holds agent_status "$dir/pi" 'any(.managers[]; .connected)'; }

# results AGENT FILTER: applies jq's filter to the agent's results in the history.
results() { records "map(select(has(\"ok\"))) | $2" "$1"; }
# widest AGENT: the longest time between two results of one target in ms, or null if no target has two.
widest() { results "$1" '[group_by(.target)[] | map(.at) | sort | . as $at | range(1; length) | $at[.] - $at[. - 1]] | max'; }
caught_up() { holds results pi "any(.at > $1)" && [ "$(audited to_fetch)" = 0 ]; }

# time_until FROM_MS UNTIL_MS COMMAND...: prints how many ms after the first time the command succeeded, or "never" if
# it didn't before the second.
time_until() {
    from_ms=$1 left_s=$((($2 - $(now_ms)) / 1000))
    shift 2
    if eventually "$left_s" "$@"; then echo $(($(now_ms) - from_ms)); else echo never; fi
}

# cut_cable SECONDS: cuts the cable for this time, and checks the effects.
cut_cable() {
    say "the cable is cut for $1 s"
    # Taking one end down removes the carrier from the other, without causing a TCP error.
    on office ip link set cable down
    cut_at=$(now_ms)
    # Check the manager's view of the pi shortly before the link is restored.
    look_at=$((cut_at + $1 * 1000 - 3000))
    time_until "$cut_at" "$look_at" not pi_sees_manager >"$dir/pi-gone" &
    manager_gone=$(time_until "$cut_at" "$look_at" not is_connected pi)
    wait $!
    sleep_until "$look_at"
    if [ "$1" -gt 35 ]; then
        check "in the $1 s cut, the pi is disconnected" not is_connected pi
        check_equal "in the $1 s cut, the pi's stale targets" "$(count_rows pi stale)" $((targets + 1))
        check_equal "in the $1 s cut, local's targets up" "$(count_rows local up)" "$targets"
    fi
    sleep_until $((cut_at + $1 * 1000))
    on office ip link set cable up
    up_at=$(now_ms)
    say "the cable is back"
    if [ "$1" -gt 35 ]; then
        check_at_most "in the $1 s cut, ms until the pi noticed" "$(cat "$dir/pi-gone")" 33000
        check_at_most "in the $1 s cut, ms until the manager noticed" "$manager_gone" 33000
        check_at_most "after the $1 s cut, ms until the pi connected" "$(time_until "$up_at" $((up_at + 60000)) pi_sees_manager)" 15000
        check_at_most "after the $1 s cut, ms until the manager noticed" "$(time_until "$up_at" $((up_at + 60000)) is_connected pi)" 15000
    fi
    wait_for 45 "the pi to connect again, and everything to be fetched" caught_up "$up_at"
    note "after the $1 s cut, ms until all was fetched" $(($(now_ms) - up_at))
    wait_for 10 "all targets to be up again" all_up
    sleep 2
    stored=$(results pi "map(select(.at >= $cut_at and .at < $up_at)) | length")
    check_at_least "in the $1 s cut, stored results of the pi" "$stored" $(((up_at - cut_at) / interval_ms * (targets + 1) - targets - 1))
}

# Checks that only the `open` messages, which identify the peers, are readable in the captured traffic.
check_encryption() {
    # A session has one file for each direction.
    directions=$(find "$dir/wire" -type f | wc -l)
    check_at_least "sessions" $((directions / 2)) 2
    # Don't use cat: a file may end in the middle of a line, and the next file's first line would be added to it.
    check_at_least "traffic: readable lines, open" "$(grep -h '^{"msg":"open"' "$dir"/wire/* | wc -l)" "$directions"
    count=$(awk '!/^[{]"msg":"open"/ && /^[A-Za-z0-9+\/=]+$/ { n++ } END { print n + 0 }' "$dir"/wire/*)
    check_at_least "traffic: encrypted lines" "$count" 100
    count=$(awk '!/^[{]"msg":"open"/ && !/^[A-Za-z0-9+\/=]+$/ { n++ } END { print n + 0 }' "$dir"/wire/*)
    check_equal "traffic: other lines" "$count" 0
    for word in '"msg":"beat"' '"msg":"config"' '"seq":' target- pi-door 127.0.0.1; do
        check_equal "traffic: lines with $word" "$(cat "$dir"/wire/* | grep -cF -e "$word" || :)" 0
    done
    # The stored results do contain these words, which shows that the search is meaningful.
    count=$(cat "$data"/history/*/*.jsonl | grep -F -e '"seq":' | grep -cF -e target- || :)
    check_at_least "history: lines with \"seq\": and target-" "$count" 1000
    note "traffic: bytes" "$(cat "$dir"/wire/* | wc -c)"
}

network
capture

say "waiting until both agents are connected and their targets are up"
began=$(now_ms)
programs
wait_for 15 "both agents to connect and see $targets targets up, and pi-door to time out" all_up
note "ms until all was up" $(($(now_ms) - began))
check_equal "pi-door, as seen by local" "$(door_from local)" "down timeout"
check_equal "pi-door, as seen by the pi" "$(door_from pi)" up
dropped=$(on pi nft list ruleset | sed -n 's/.*counter packets \([0-9]*\).*/\1/p')
check_at_least "connection requests that the firewall dropped" "$dropped" 1
check_equal "agents connected" "$(status '[.agents[] | select(.connected)] | length')" 2
check_equal "targets up from the pi" "$(count_rows pi up)" $((targets + 1))
check_equal "targets up from local (all but pi-door)" "$(count_rows local up)" "$targets"
sleep 3

# A peer times out after 30 s of inactivity, plus up to 2 s of timer slack, so a connection may survive the first cut
# but not the second.
cut_cable 30
cut_cable 40

for agent in pi local; do
    check_at_most "most ms between two results of a target, $agent" "$(widest $agent)" $((interval_ms + slack_ms))
done
check_equal "failed probes of the pi" "$(results pi 'map(select(.ok | not)) | length')" 0
check_equal "outages of the pi's targets" "$(report '[.targets[].agents[] | select(.name == "pi") | .outages] | add')" 0
for key in missing duplicate dropped to_fetch; do
    check_equal "audit: $key" "$(audited $key)" 0
done
check_at_least "audit: stored, both agents" "$(audited stored)" 1000
check "audit: exit code" manager audit
check_encryption
summary
