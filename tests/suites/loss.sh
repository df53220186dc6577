#!/bin/sh
# Drops SYN packets: losing one in three must cause no failure, and losing all must cause an outage
# Needs: root namespaces iproute2 nftables jq
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
targets=20
office_ip=10.96.0.1 pi_ip=10.96.0.2
. tests/rig.sh
begin loss root ip nft jq

network() {
    add_hosts office pi
    connect office cable "$office_ip" pi cable "$pi_ip"
    on office nft -f - <<'RULES' || die "cannot set up the firewall"
table inet loss {
    set hit { type inet_service; flags dynamic; }
    chain in { type filter hook input priority 0; policy accept; }
}
RULES
}

# lose MATCH: drops the matching connection requests to the manager's side; with "", none.
lose() {
    on office nft flush chain inet loss in
    # shellcheck disable=SC2086
    [ -z "$1" ] || on office nft add rule inet loss in iif cable tcp flags '&' '(syn|ack)' == syn $1 counter drop
}

fleet() {
    awk -v n="$targets" -v agent="$1" -v at="$office_ip" 'BEGIN {
        print "{\"agents\":[{\"name\":\"pi\",\"address\":\"" agent "\",\"key_file\":\"master.key\"}],"
        print " \"defaults\":{\"interval\":\"4s\",\"timeout\":\"3500ms\",\"retries\":0,\"down_after\":2},"
        print " \"targets\":["
        for (i = 0; i < n; i++) printf "%s  {\"name\":\"target-%02d\",\"address\":\"%s:%d\"}", i ? ",\n" : "", i, at, 19000 + i
        print "]}" }'
}

# count CONDITION: how many records meet jq's condition, after the first $skip.
count() { records ".[$skip:] | map(select($1)) | length"; }
more_than() { [ "$(count "$1")" -gt "$2" ]; }
# The kernel retransmits a lost SYN after one second, so look for connections that took at least that long.
was_sent_again='.connect_us >= 1000000'
has_exact_audit() { holds audit '.ok and all(.agents[]; .missing + .duplicate + .to_fetch + .dropped == 0)'; }

network
"$release/tcpmon-manager" keygen --out "$dir/master.key" >/dev/null
"$release/tcpmon-manager" keygen --agent pi --master "$dir/master.key" --out "$dir/pi.key" >/dev/null
start_on office server "$release/tcpmon-server" --quiet --listen "$office_ip:19000-$((19000 + targets - 1))"
start_on pi pi "$release/tcpmon-agent" --listen "$pi_ip:0" --key-file "$dir/pi.key" --data "$dir/pi"
wait_for 10 "the agent" is_listening pi
fleet "$(address_of pi)" >"$dir/fleet.json"
start_on office manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$data"
skip=0
say "no request is lost"
wait_for 60 "six results of each target" more_than .ok $((targets * 6))
check_equal "failures without loss" "$(count '.ok == false')" 0
check_equal "requests sent again without loss" "$(count "$was_sent_again")" 0

say "one request in three is lost"
# Spare the retransmissions. On a busy machine, all of a probe's could otherwise be lost by chance.
lose "tcp sport != @hit numgen inc mod 3 == 0 add @hit { tcp sport }"
skip=$(records length)
wait_for 60 "results" more_than .ok $((targets * 4))
check_equal "failures while one in three is lost" "$(count '.ok == false')" 0
check_at_least "requests sent again" "$(count "$was_sent_again")" $((targets / 2))
check_equal "false outages" "$(report '.outages | length')" 0

say "all requests are lost"
lose "numgen inc mod 1 == 0"
wait_for 30 "all targets to go down" holds status 'all(.targets[]; .state == "down" and .why == "timeout")'
lose ""
wait_for 30 "all targets to come up" holds status 'all(.targets[]; .state == "up")'
wait_for 30 "everything to be fetched" has_exact_audit
check_equal "targets with one outage" "$(report '[.targets[] | select(.outages == 1)] | length')" "$targets"
check_equal "outages that have ended" "$(report '[.outages[] | select(.until)] | length')" "$targets"
check_equal "connections to the agent" "$(accepted_connections pi)" 1
check "audit: no missing, duplicate or dropped records" has_exact_audit
summary
