#!/bin/sh
# Checks ping targets with iputils and BusyBox, and DNS targets with dnsmasq
# Needs: root namespaces iproute2 nftables iputils-ping busybox dnsmasq-base
# For: src/net/ping src/net/dns src/probe/ping.rs src/probe/dns.rs src/probe/datagram.rs
# The optional argument is the directory of the programs.
set -eu

cd "$(dirname "$0")/../.."
release=${1:-$(make -s programs)}
near=tcpmon-near-$$ far=tcpmon-far-$$
tools="ip nft ping busybox dnsmasq setpriv"
scenario=kinds
. tests/netns-common.sh

manager=$release/tcpmon-manager
two_spaces "$near" 10.97.0.1 "$far" 10.97.0.2
ip -n "$near" addr add fd97::1/64 dev cable nodad
ip -n "$far" addr add fd97::2/64 dev cable nodad
ip -n "$far" addr add 10.97.0.3/24 dev cable
ip -n "$far" addr add 10.97.0.4/24 dev cable
ip netns exec "$far" nft -f - <<'RULES'
table inet kinds {
    chain in {
        type filter hook input priority 0; policy accept;
        ip daddr 10.97.0.3 drop
        ip daddr 10.97.0.4 icmp type echo-request numgen inc mod 4 == 0 drop
    }
}
RULES

# serve NAME [COMMAND...]: starts a manager for $dir/fleet.json, optionally through a command such as env.
serve() {
    data=$dir/$1 label=$1
    shift
    start "$near" "$label" "$@" "$manager" serve --config "$dir/fleet.json" --data "$data"
    served=$!
}
stop() { kill -9 "$served" && wait "$served" 2>/dev/null || :; }
status() { ip netns exec "$near" "$manager" status --data "$data" "$@" 2>/dev/null; }
# value TARGET KEY: prints the first value of this key in the target's JSON status.
value() { status --json | sed "s/.*{\"name\":\"$1\",\"address\"//" | grep -o "\"$2\":[^,]*" | head -n 1 | cut -d : -f 2 | tr -d '"'; }
is() { [ "$(value "$1" state)" = "$2" ] && status "$1" | grep -qF -e "${3-}"; }
# expect TARGET STATE [TEXT]: waits until the target has this state, and its status contains the text.
expect() {
    wait_for 10 "$label: $1 to be $2 ${3-}" is "$@"
    check "$label: $1" "$2" "$2" true
}
has_replies() { [ "$(cat "$data"/history/*/*.jsonl | grep -c '"target":"lossy","ok":true')" -ge 20 ]; }
zombies() { cat /proc/[0-9]*/stat 2>/dev/null | awk -v parent="$served" '$3 == "Z" && $4 == parent { print $1 }'; }

cat >"$dir/fleet.json" <<'END'
{ "defaults": { "interval": "2s", "timeout": "1800ms" },
  "targets": [ "four ping://10.97.0.2", "six ping://[fd97::2]", "named ping://localhost", "dead ping://10.97.0.3",
               "unrouted ping://10.98.0.1", { "name": "lossy", "address": "ping://10.97.0.4", "interval": "1s", "timeout": "900ms" } ] }
END
mkdir "$dir/iputils.bin" "$dir/busybox.bin"
ln -s "$(command -v ping)" "$dir/iputils.bin/ping"
ln -s "$(command -v busybox)" "$dir/busybox.bin/ping"
for variant in iputils busybox; do
    serve "$variant" env PATH="$dir/$variant.bin:$PATH"
    for target in four six named; do expect $target up; done
    expect dead down "no reply within"
    expect unrouted down "network is unreachable"
    wait_for 40 "20 replies from the lossy host" has_replies
    loss=$(value lossy loss)
    check "$variant: loss of every fourth echo" "$loss" "0.15 to 0.4" awk "BEGIN { exit !($loss >= 0.15 && $loss <= 0.4) }"
    # A process is a zombie for a moment after it has exited, so only those that stay count.
    zombies >"$dir/zombies"
    sleep 3
    left=$(zombies | sort - "$dir/zombies" | uniq -d | wc -l)
    check "$variant: zombies" "$left" 0 [ "$left" = 0 ]
    stop

    # A new network namespace lets no group use ping sockets, so ping needs the capability.
    serve "$variant-forbidden" env PATH="$dir/$variant.bin:$PATH" setpriv --bounding-set -net_raw
    for target in four dead; do expect $target unknown CAP_NET_RAW; done
    stop
done

# The long TXT record doesn't fit into a datagram, so it is only found over TCP.
part=$(printf '%0200d' 7)
start "$far" dnsmasq dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts \
    --auth-server=ns.example.org,cable --auth-zone=example.org --auth-soa=7,admin.example.org \
    --host-record=web.example.org,192.0.2.7,2001:db8::7 --host-record=old.example.org,192.0.2.8 \
    --cname=www.example.org,web.example.org --mx-host=example.org,mx.example.org,10 \
    --txt-record="example.org,v=spf1 -all" --txt-record="long.example.org,$part,$part,$part"
dnsmasq=$!
at=dns://10.97.0.2
cat >"$dir/fleet.json" <<END
{ "defaults": { "interval": "1s", "timeout": "900ms" },
  "targets": [
    { "name": "a", "address": "$at/web.example.org", "answer": "192.0.2.7" },
    { "name": "aaaa", "address": "dns://[fd97::2]/web.example.org?type=AAAA", "answer": "2001:db8::7" },
    { "name": "alias", "address": "$at/www.example.org", "answer": "192.0.2.7" },
    { "name": "cname", "address": "$at/www.example.org?type=CNAME", "answer": "web.example.org." },
    { "name": "mx", "address": "$at/example.org?type=MX", "answer": "10 mx.example.org" },
    { "name": "ns", "address": "$at/example.org?type=NS", "answer": "ns.example.org" },
    { "name": "txt", "address": "$at/example.org?type=TXT", "answer": "v=spf1 -all" },
    { "name": "long", "address": "$at/long.example.org?type=TXT", "answer": "$part$part$part" },
    { "name": "soa", "address": "$at/example.org?type=SOA", "answer": "ns.example.org" },
    { "name": "other", "address": "$at/old.example.org", "answer": "192.0.2.7" },
    "empty $at/old.example.org?type=AAAA", "absent $at/absent.example.org", "foreign $at/example.net",
    "closed $at:54/example.org", "port $at:53" ] }
END
serve dns
for target in a aaaa alias cname mx ns txt long soa port; do expect $target up; done
expect other down "the answer is 192.0.2.8"
expect empty down "no AAAA record"
expect absent down NXDOMAIN
expect foreign down REFUSED
expect closed down "nothing listens"

label=frozen
kill -STOP "$dnsmasq"
expect a down "no reply within"
kill -CONT "$dnsmasq"
expect a up
summary
