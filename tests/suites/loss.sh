#!/bin/sh
# Drops SYN packets: losing one in three must cause no failure, and losing all must cause an outage
# Needs: root namespaces iproute2 nftables
# For: src/net src/probe
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
targets=20
mgr=tcpmon-mgr-$$ pi=tcpmon-pi-$$
mgr_ip=10.96.0.1 pi_ip=10.96.0.2
tools="ip nft"
scenario=loss
. tests/netns-common.sh

network() {
    two_spaces "$mgr" "$mgr_ip" "$pi" "$pi_ip"
    ip netns exec "$mgr" nft -f - <<'RULES' || die "cannot set up the firewall"
table inet loss {
    set hit { type inet_service; flags dynamic; }
    chain in { type filter hook input priority 0; policy accept; }
}
RULES
}

# lose MATCH: drops the matching connection requests to the manager's side; with "", none.
lose() {
    ip netns exec "$mgr" nft flush chain inet loss in
    # shellcheck disable=SC2086
    [ -z "$1" ] || ip netns exec "$mgr" nft add rule inet loss in iif cable tcp flags '&' '(syn|ack)' == syn $1 counter drop
}

fleet() {
    awk -v n="$targets" -v agent="$1" -v at="$mgr_ip" 'BEGIN {
        print "{\"agents\":[{\"name\":\"pi\",\"address\":\"" agent "\",\"key_file\":\"master.key\"}],"
        print " \"defaults\":{\"interval\":\"4s\",\"timeout\":\"3500ms\",\"retries\":0,\"down_after\":2},"
        print " \"targets\":["
        for (i = 0; i < n; i++) printf "%s  {\"name\":\"target-%02d\",\"address\":\"%s:%d\"}", i ? ",\n" : "", i, at, 19000 + i
        print "]}" }'
}

records() { cat "$dir"/manager/history/*/*.jsonl 2>/dev/null; }
# count PATTERN: how many records match, after the first $skip.
count() { records | tail -n "+$((skip + 1))" | grep -cE -e "$1" || :; }
more_than() { [ "$(count "$1")" -gt "$2" ]; }
audit_ok() {
    "$release/tcpmon-manager" audit --json --data "$dir/manager" >"$dir/audit" &&
        ! grep -qE '"(missing|duplicate|to_fetch|dropped)":[1-9]' "$dir/audit"
}

network
manager=$release/tcpmon-manager
"$manager" keygen --out "$dir/master.key" >/dev/null
"$manager" keygen --agent pi --master "$dir/master.key" --out "$dir/pi.key" >/dev/null
start "$mgr" server "$release/tcpmon-server" --quiet --listen "$mgr_ip:19000-$((19000 + targets - 1))"
start "$pi" pi "$release/tcpmon-agent" --listen "$pi_ip:0" --key-file "$dir/pi.key" --data "$dir/pi"
wait_for 10 "the agent" is_listening pi
fleet "$(listening pi)" >"$dir/fleet.json"
start "$mgr" manager "$manager" serve --config "$dir/fleet.json" --data "$dir/manager"
# The kernel retransmits a lost SYN after one second, so look for connections that took at least that long.
again_re='"connect_us":[1-9][0-9]{6}'
skip=0
say "loss: no request is lost"
wait_for 60 "six results of each target" more_than '"ok":true' $((targets * 6))
check "failures without loss" "$(count '"ok":false')" 0 [ "$(count '"ok":false')" = 0 ]
check "requests sent again without loss" "$(count "$again_re")" 0 [ "$(count "$again_re")" = 0 ]

say "loss: one request in three is lost"
# Spare the retransmissions. On a busy machine, all of a probe's could otherwise be lost by chance.
lose "tcp sport != @hit numgen inc mod 3 == 0 add @hit { tcp sport }"
skip=$(records | wc -l | tr -d ' ')
wait_for 60 "results" more_than '"ok":true' $((targets * 4))
again=$(count "$again_re")
check "failures while one in three is lost" "$(count '"ok":false')" 0 [ "$(count '"ok":false')" = 0 ]
check "requests sent again" "$again" "at least $((targets / 2))" [ "$again" -ge $((targets / 2)) ]
check "false alarms" "$(grep -c ' down from' "$dir/manager.log" || :)" 0 \
    [ "$(grep -c ' down from' "$dir/manager.log")" = 0 ]

say "loss: all requests are lost"
lose ""
lose "numgen inc mod 1 == 0"
skip=$(records | wc -l | tr -d ' ')
wait_for 30 "all targets to go down" \
    sh -c '[ "$(grep -c " down from pi: connect to .*: timed out" "$1")" -ge "$2" ]' sh "$dir/manager.log" "$targets"
lose ""
wait_for 30 "all targets to come up" \
    sh -c '[ "$(grep -c " up from pi after" "$1")" -ge "$2" ]' sh "$dir/manager.log" "$targets"
check "targets reported as down" "$(grep -c ' down from pi' "$dir/manager.log")" "$targets" \
    [ "$(grep -c ' down from pi' "$dir/manager.log")" = "$targets" ]
check "targets reported as up" "$(grep -c ' up from pi' "$dir/manager.log")" "$targets" \
    [ "$(grep -c ' up from pi' "$dir/manager.log")" = "$targets" ]
check "connections to the agent" "$(grep -c ' connected' "$dir/manager.log")" 1 \
    [ "$(grep -c ' connected' "$dir/manager.log")" = 1 ]
wait_for 30 "everything to be fetched" audit_ok
check "audit: missing, duplicate or dropped records" "none" "none" audit_ok
summary
