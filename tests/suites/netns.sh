#!/bin/sh
# Joins an agent behind NAT with an invitation, and disconnects its link twice
# Needs: root namespaces iproute2 nftables
# For: src/net src/manager/collect
# It takes a minute and a half. Without python3, it does not check that the traffic is encrypted.
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
targets=20
interval_ms=500
# Tolerance for the gap between a target's results, in addition to its interval.
slack_ms=1000
mgr=tcpmon-mgr-$$ pi=tcpmon-pi-$$
# These addresses exist only in the script's own namespaces, so they can't conflict with a real network.
mgr_ip=10.99.0.1 pi_ip=10.99.0.2
# The target pi-door is a server on this port of the pi, whose firewall blocks all incoming connections.
door=19100
tools="ip nft"
scenario=netns
. tests/netns-common.sh

# Makes two namespaces and a cable. The pi's firewall works like NAT: it accepts only packets of connections that
# the pi has made.
network() {
    two_spaces "$mgr" "$mgr_ip" "$pi" "$pi_ip"
    ip netns exec "$pi" nft -f - <<'RULES' || die "cannot set up the firewall (nft with ct)"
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
    start "$pi" capture python3 "$dir/capture.py" cable "$dir/wire"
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
    manager=$release/tcpmon-manager
    last=$((19000 + targets - 1))
    start "$mgr" mgr-server "$release/tcpmon-server" --quiet --listen "127.0.0.1:19000-$last"
    start "$pi" pi-server "$release/tcpmon-server" --quiet --listen "127.0.0.1:19000-$last" --listen "$pi_ip:$door"
    fleet >"$dir/fleet.json"
    start "$mgr" manager "$manager" serve --config "$dir/fleet.json" --data "$dir/manager" --listen "$mgr_ip:0"
    wait_for 10 "the manager" is_listening manager
    "$manager" invite pi --data "$dir/manager" >"$dir/invitation"
    # Run the invitation's command, as a person would.
    start "$pi" pi sh -c "PATH=$release:\$PATH; exec $(cat "$dir/invitation") --data '$dir/pi'"
}

# These print one JSON object a line.
status() { "$manager" status --json --data "$dir/manager" | tr '{' '\n'; }
audit() { "$manager" audit --json --data "$dir/manager" | tr '{' '\n'; }

connected() { status | grep -c "^\"name\":\"$1\",\"connected\":true" || :; }
# in_state STATE AGENT: how many targets have this state, as seen by the agent.
in_state() { status | grep -c "^\"name\":\"$2\",\"state\":\"$1\"" || :; }
# door_from AGENT: the state of the target pi-door as seen by the agent, and the reason if it is not up.
door_from() {
    status | awk -v row="^\"name\":\"$1\",\"state\"" '/"name":"pi-door"/ { here = 1 } here && $0 ~ row { print; exit }' |
        sed 's/.*"state":"\([a-z]*\)".*"why":"*\([a-z]*\).*/\1 \2/; s/ null$//'
}
all_up() {
    [ "$(connected pi) $(connected local)" = "1 1" ] &&
        [ "$(in_state up pi)" -eq $((targets + 1)) ] && [ "$(in_state up local)" -eq "$targets" ] &&
        [ "$(door_from local)" = "down timeout" ]
}

# sum KEY: adds up this figure of the audit, over all epochs of all agents.
sum() { audit | sed -n "s/.*\"$1\":\([0-9]*\).*/\1/p" | awk '{ n += $1 } END { print n + 0 }'; }
id_of() { status | sed -n "s/^\"name\":\"$1\",\"connected\".*\"id\":\"\([0-9a-f]*\)\".*/\1/p"; }
# results AGENT: "AT TARGET OK" of each result in its history, sorted by time.
results() {
    cat "$dir/manager/history/$(id_of "$1")"/*.jsonl |
        awk -F'"at":|,"target":"|","ok":' '/"ok":/ { print $2, $3, substr($4, 1, 4) }' | sort -n
}
# widest AGENT: the longest time between two results of one target, in ms.
widest() {
    results "$1" | awk '$2 in last && $1 - last[$2] > most { most = $1 - last[$2] }
        { last[$2] = $1 } END { print most + 0 }'
}
caught_up() {
    newest=$(results pi | tail -n 1)
    [ -n "$newest" ] && [ "${newest%% *}" -gt "$1" ] && [ "$(sum to_fetch)" = 0 ]
}

# logged FILE AFTER_MS PATTERN: when the first matching line after AFTER_MS was logged, in ms; 0 if there is none.
logged() {
    awk -v after="$2" -v pattern="$3" '$0 ~ pattern {
        split(substr($1, 12, 12), t, ":")
        at = after - after % 86400000 + t[1] * 3600000 + t[2] * 60000 + t[3] * 1000
        if (at < after - 43200000) at += 86400000
        if (at > after + 43200000) at -= 86400000
        if (at >= after) { found = at; exit }
    } END { printf "%.0f\n", found }' "$dir/$1.log"
}
# within MS FROM_MS TO_MS: whether this took at most MS.
within() { [ "$3" -gt 0 ] && [ $(($3 - $2)) -le "$1" ]; }
# span FROM_MS TO_MS: how long this took, in seconds. If TO_MS is 0, it did not happen.
span() { if [ "$2" -gt 0 ]; then seconds $(($2 - $1)); else echo "never"; fi; }

# cut_cable SECONDS: cuts the cable for this time, and adds the effects to the table.
cut_cable() {
    say "netns: the cable is cut for $1 s"
    # Taking one end down removes the carrier from the other, without causing a TCP error.
    ip -n "$mgr" link set cable down
    cut_at=$(now_ms)
    # Check the manager's view of the pi shortly before the link is restored.
    sleep $(($1 - 3))
    if [ "$1" -gt 35 ]; then
        away="$(connected pi) connected, $(in_state stale pi) stale"
        check "in the $1 s cut, the pi and its targets" "$away" "0 connected, $((targets + 1)) stale" \
            [ "$away" = "0 connected, $((targets + 1)) stale" ]
        check "in the $1 s cut, local's targets up" "$(in_state up local)" "$targets" [ "$(in_state up local)" -eq "$targets" ]
    fi
    sleep $((($1 * 1000 - $(now_ms) + cut_at) / 1000))
    while [ "$(now_ms)" -lt $((cut_at + $1 * 1000)) ]; do rest; done
    ip -n "$mgr" link set cable up
    up_at=$(now_ms)
    say "netns: the cable is back"
    wait_for 45 "the pi to connect again, and everything to be fetched" caught_up "$up_at"
    caught_at=$(now_ms)
    wait_for 10 "all targets to be up again" all_up
    sleep 2
    pi_gone=$(logged pi "$cut_at" 'manager .* at .*: ')
    manager_gone=$(logged manager "$cut_at" 'no contact with agent pi')
    pi_back=$(logged pi "$cut_at" 'manager .* connected at')
    manager_back=$(logged manager "$cut_at" 'agent pi (connected|is back)')
    if [ "$1" -gt 35 ]; then
        check "in the $1 s cut, the pi noticed after" "$(span "$cut_at" "$pi_gone")" "at most 33 s" \
            within 33000 "$cut_at" "$pi_gone"
        check "in the $1 s cut, the manager noticed after" "$(span "$cut_at" "$manager_gone")" "at most 33 s" \
            within 33000 "$cut_at" "$manager_gone"
        check "after the $1 s cut, the pi connected in" "$(span "$up_at" "$pi_back")" "at most 15 s" \
            within 15000 "$up_at" "$pi_back"
        check "after the $1 s cut, the manager noticed in" "$(span "$up_at" "$manager_back")" "at most 15 s" \
            within 15000 "$up_at" "$manager_back"
    else
        note "in the $1 s cut, the pi noticed after" "$(span "$cut_at" "$pi_gone")"
        note "in the $1 s cut, the manager noticed after" "$(span "$cut_at" "$manager_gone")"
        [ "$pi_back" = 0 ] || note "after the $1 s cut, the pi connected in" "$(span "$up_at" "$pi_back")"
    fi
    note "after the $1 s cut, all was fetched in" "$(span "$up_at" "$caught_at")"
    stored=$(results pi | awk -v from="$cut_at" -v to="$up_at" '$1 >= from && $1 < to { n++ } END { print n + 0 }')
    least=$(((up_at - cut_at) / interval_ms * (targets + 1) - targets - 1))
    check "in the $1 s cut, stored results of the pi" "$stored" "$least or more" [ "$stored" -ge "$least" ]
}

# Checks that only the `open` messages, which identify the peers, are readable in the captured traffic.
check_encryption() {
    sessions=$(grep -c 'manager .* connected at' "$dir/pi.log" || :)
    check "sessions" "$sessions" "2 or more" [ "$sessions" -ge 2 ]
    for kind in open; do
        # Don't use cat: a file may end in the middle of a line, and the next file's first line would be added to it.
        count=$(grep -h "^{\"msg\":\"$kind\"" "$dir"/wire/* | wc -l | tr -d ' ')
        check "traffic: readable lines, $kind" "$count" "$((sessions * 2)) or more" [ "$count" -ge $((sessions * 2)) ]
    done
    count=$(awk '!/^[{]"msg":"open"/ && /^[A-Za-z0-9+\/=]+$/ { n++ } END { print n + 0 }' "$dir"/wire/*)
    check "traffic: encrypted lines" "$count" "100 or more" [ "$count" -ge 100 ]
    count=$(awk '!/^[{]"msg":"open"/ && !/^[A-Za-z0-9+\/=]+$/ { n++ } END { print n + 0 }' "$dir"/wire/*)
    check "traffic: other lines" "$count" 0 [ "$count" = 0 ]
    for word in '"msg":"beat"' '"msg":"config"' '"seq":' target- pi-door 127.0.0.1; do
        count=$(cat "$dir"/wire/* | grep -cF -e "$word" || :)
        check "traffic: lines with $word" "$count" 0 [ "$count" = 0 ]
    done
    # The stored results do contain these words, which shows that the search is meaningful.
    count=$(cat "$dir"/manager/history/*/*.jsonl | grep -F -e '"seq":' | grep -cF -e target- || :)
    check "history: lines with \"seq\": and target-" "$count" "1000 or more" [ "$count" -ge 1000 ]
    note "traffic: bytes" "$(cat "$dir"/wire/* | wc -c | tr -d ' ')"
}

network
if command -v python3 >/dev/null 2>&1; then capture; fi

say "netns: waiting until both agents are connected and their targets are up"
began=$(now_ms)
programs
wait_for 15 "both agents to connect and see $targets targets up, and pi-door to time out" all_up
note "all up after" "$(seconds $(($(now_ms) - began)))"
check "pi-door, as seen by local" "$(door_from local)" "down timeout" [ "$(door_from local)" = "down timeout" ]
check "pi-door, as seen by the pi" "$(door_from pi)" "up" [ "$(door_from pi)" = "up" ]
dropped=$(ip netns exec "$pi" nft list ruleset | sed -n 's/.*counter packets \([0-9]*\).*/\1/p')
check "connection requests that the firewall dropped" "$dropped" "1 or more" [ "$dropped" -ge 1 ]
check "agents connected" "$(($(connected pi) + $(connected local)))" 2 [ "$(connected pi)$(connected local)" = 11 ]
check "targets up from the pi" "$(in_state up pi)" "$((targets + 1))" [ "$(in_state up pi)" -eq $((targets + 1)) ]
check "targets up from local (all but pi-door)" "$(in_state up local)" "$targets" [ "$(in_state up local)" -eq "$targets" ]
sleep 3

# A peer times out after 30 s of inactivity, plus up to 2 s of timer slack, so a connection may survive the first cut
# but not the second.
cut_cable 30
cut_cable 40

for agent in pi local; do
    step=$(widest "$agent")
    [ "$step" -gt 0 ] || step=999999 # no target has two results
    check "longest time between results of a target, $agent" "$step ms" "at most $((interval_ms + slack_ms)) ms" \
        [ "$step" -le $((interval_ms + slack_ms)) ]
done
wrong=$(results pi | awk '$3 != "true" { n++ } END { print n + 0 }')
check "failed probes of the pi" "$wrong" 0 [ "$wrong" = 0 ]
false=$(grep -c ' down from pi' "$dir/manager.log" || :)
check "false alarms about the pi's targets" "$false" 0 [ "$false" = 0 ]
for key in missing duplicate dropped to_fetch; do
    count=$(sum "$key")
    check "audit: $key" "$count" 0 [ "$count" = 0 ]
done
count=$(sum stored)
check "audit: stored, both agents" "$count" "1000 or more" [ "$count" -ge 1000 ]
verdict=0
"$manager" audit --data "$dir/manager" >/dev/null || verdict=$?
check "audit: exit code" "$verdict" 0 [ "$verdict" = 0 ]
if [ -d "$dir/wire" ]; then
    check_encryption
else
    say "netns: skipped: the check that the traffic is encrypted, because there is no python3"
fi

summary
