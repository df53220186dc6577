#!/bin/sh
# Checks ping targets with iputils, BusyBox, inetutils and toybox, DNS targets with dnsmasq, and heartbeats with curl and wget
# Needs: root namespaces mounts curl wget tzdata iproute2 nftables iputils-ping dnsmasq-base python3 jq unpacked:busybox unpacked:inetutils-ping unpacked:toybox
# The optional argument is the directory of the programs.
set -eu

cd "$(dirname "$0")/../.."
release=${1:-$(make -s programs)}
. tests/rig.sh
begin kinds root ip nft ping dpkg dnsmasq setpriv sysctl python3 curl wget unshare jq

add_hosts near far
connect near cable 10.97.0.1 far cable 10.97.0.2
on near ip addr add fd97::1/64 dev cable nodad
on far ip addr add fd97::2/64 dev cable nodad
on far ip addr add 10.97.0.3/24 dev cable
for host in 4 5 6; do on far ip addr add 10.97.0.$host/24 dev cable; done
# The far host answers pings to the broadcast address from its own address.
on far sysctl -q net.ipv4.icmp_echo_ignore_broadcasts=0
on far ip addr add 10.96.0.1/24 dev cable
on near ip route add 10.96.0.0/24 via 10.97.0.2
on far nft -f - <<'RULES'
table inet kinds {
    chain in {
        type filter hook input priority 0; policy accept;
        ip daddr { 10.97.0.3, 10.97.0.5, 10.97.0.6 } drop
        ip daddr 10.97.0.4 icmp type echo-request numgen inc mod 4 == 0 drop
    }
}
RULES
# Requests to 10.97.0.5 and 10.97.0.6 get an ICMP redirect, and the former answers 20 ms later. This is a script, because Linux
# sends only a few redirects to a host that ignores them, whereas other routers keep sending them.
on near sysctl -q net.ipv4.conf.all.accept_redirects=0 net.ipv4.conf.cable.accept_redirects=0
start_on far detour python3 -c '
import socket, struct, threading
def send(source, destination, kind, rest):
    total = sum(struct.unpack(f"!{len(rest) // 2 + 1}H", kind + rest))
    with socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP) as icmp:
        icmp.bind((source, 0))
        icmp.sendto(kind + struct.pack("!H", 0xffff - total % 0xffff) + rest, (destination, 0))
cable = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(0x800))
while packet := cable.recv(2000):
    sender, host = socket.inet_ntoa(packet[12:16]), socket.inet_ntoa(packet[16:20])
    if host in ("10.97.0.5", "10.97.0.6") and packet[9] == socket.IPPROTO_ICMP and packet[20] == 8:
        send("10.97.0.2", sender, bytes([5, 1]), socket.inet_aton("10.97.0.4") + packet)
        if host == "10.97.0.5":
            threading.Timer(0.02, send, (host, sender, bytes(2), packet[24:])).start()
'

# serve NAME [COMMAND...]: starts a manager for $dir/fleet.json, optionally through a command such as env.
serve() {
    data=$dir/$1 label=$1
    shift
    start_on near "$label" "$@" "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$data"
    served=$pid
}
# value TARGET FILTER: applies jq's filter to the target's status.
value() { status ".targets[] | select(.name == \"$1\") | $2"; }
is() { [ "$(value "$1" .state)" = "$2" ] && manager status "$1" | grep -qF -e "${3-}"; }
# expect TARGET STATE [TEXT]: waits until the target has this state, and its status contains the text.
expect() { require "$label: $1 is $2${3:+: $3}" eventually 100 is "$@"; }
has_replies() { holds records "map(select(.target == \"$1\" and .ok)) | length >= $2"; }
zombies() { cat /proc/[0-9]*/stat 2>/dev/null | awk -v parent="$served" '$3 == "Z" && $4 == parent { print $1 }'; }

cat >"$dir/fleet.json" <<'END'
{ "defaults": { "interval": "2s", "timeout": "1800ms" },
  "targets": [ "four ping://10.97.0.2", "six ping://[fd97::2]", "named ping://localhost", "dead ping://10.97.0.3",
               "unrouted ping://10.98.0.1", "foreign ping://10.96.0.255",
               "detour ping://10.97.0.5", "dead-detour ping://10.97.0.6",
               { "name": "lossy", "address": "ping://10.97.0.4", "interval": "1s", "timeout": "900ms" } ] }
END
# The other implementations are only unpacked, because inetutils-ping would replace the system's ping.
# unpacked PACKAGE PROGRAM
unpacked() { find "$(sh tests/unpack.sh "$1")" -path "*/bin/$2"; }
mkdir "$dir/iputils.bin" "$dir/busybox.bin" "$dir/inetutils.bin" "$dir/toybox.bin"
# A copy has no file capabilities, so it also starts without CAP_NET_RAW.
cp "$(command -v ping)" "$dir/iputils.bin/ping"
ln -s "$(unpacked busybox busybox)" "$dir/busybox.bin/ping"
ln -s "$(unpacked inetutils-ping ping)" "$(unpacked inetutils-ping ping6)" "$dir/inetutils.bin"
ln -s "$(unpacked toybox toybox)" "$dir/toybox.bin/ping"
ping_groups() { on near sysctl -q net.ipv4.ping_group_range="$1"; }

for variant in iputils busybox inetutils toybox; do
    # toybox has no raw sockets.
    remedy=CAP_NET_RAW
    if [ $variant = toybox ]; then
        remedy=ping_group_range
        ping_groups "0 0"
    fi
    serve "$variant" env PATH="$dir/$variant.bin:$PATH"
    for target in four six named; do expect $target up; done
    expect dead down "no answer within"
    expect unrouted down "network is unreachable"
    expect foreign down "the reply came from another address, 10.97.0.2"
    wait_for 40 "20 replies from the lossy host" has_replies lossy 20
    loss=$(value lossy '.agents[0].loss')
    check "$variant: loss of every fourth echo: $loss, from 0.15 to 0.4" holds jq -n "$loss >= 0.15 and $loss <= 0.4"
    # A process is a zombie for a moment after it has exited, so only those that stay count.
    zombies >"$dir/zombies"
    sleep 3
    left=$(zombies | sort - "$dir/zombies" | uniq -d | wc -l)
    check_equal "$variant: zombies" "$left" 0
    stop "$served"

    # If no group may use ping sockets, ping needs the capability.
    ping_groups "1 0"
    serve "$variant-forbidden" env PATH="$dir/$variant.bin:$PATH" setpriv --bounding-set -net_raw
    for target in four dead; do expect $target unknown $remedy; done
    stop "$served"
done

# Without privileges iputils exits after a redirect, and with them inetutils does.
ping_groups "0 0"
for variant in iputils inetutils; do
    capability=-net_raw
    if [ $variant = inetutils ]; then capability=+net_raw; fi
    serve "$variant-redirects" env PATH="$dir/$variant.bin:$PATH" setpriv --bounding-set $capability
    expect detour up
    expect dead-detour down "no answer within"
    wait_for 20 "5 replies after redirects" has_replies detour 5
    check_equal "$variant: loss after redirects" "$(value detour '.agents[0].loss')" 0
    stop "$served"
done

# The long TXT record doesn't fit into a datagram, so it is only found over TCP.
part=$(printf '%0200d' 7)
start_on far dnsmasq dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts \
    --auth-server=ns.example.org,cable --auth-zone=example.org --auth-soa=7,admin.example.org \
    --host-record=web.example.org,192.0.2.7,2001:db8::7 --host-record=old.example.org,192.0.2.8 \
    --cname=www.example.org,web.example.org --cname=shop.example.org,edge.example.net --mx-host=example.org,mx.example.org,10 \
    --txt-record="example.org,v=spf1 -all" --txt-record="long.example.org,$part,$part,$part"
dnsmasq=$pid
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
    "outside $at/shop.example.org", "closed $at:54/example.org", "port $at:53" ] }
END
serve dns
for target in a aaaa alias cname mx ns txt long soa port; do expect $target up; done
expect other down "the answer is 192.0.2.8"
expect empty down "no AAAA record"
expect outside down "an alias for edge.example.net, with no A record; use ?type=CNAME"
expect absent down NXDOMAIN
expect foreign down REFUSED
expect closed down "nothing listens"

label=frozen
kill -STOP "$dnsmasq"
expect a down "no answer within"
kill -CONT "$dnsmasq"
expect a up
stop "$served"

# The agent has no time zone files. Two jobs start at the same minute in Nepal, while the manager is stopped.
start_on near agent unshare --mount sh -c 'mount -t tmpfs none /usr/share/zoneinfo && exec "$@"' - \
    "$release/tcpmon-agent" --name site --listen 127.0.0.1:7000 --http 127.0.0.1:8080 --data "$dir/agent"
starts_at=$((($(date +%s) + 100) / 60 * 60))
cron="\"cron\": \"$(TZ=Asia/Kathmandu date -d "@$starts_at" '+%M %H * * %a')\", \"zone\": \"Asia/Kathmandu\", \"grace\": \"10s\""
cat >"$dir/fleet.json" <<END
{ "agents": [ { "name": "site", "address": "127.0.0.1:7000" } ],
  "targets": [ { "name": "job", "heartbeat": "1d", "agents": ["site"] },
               { "name": "punctual", $cron, "agents": ["site"] }, { "name": "forgotten", $cron, "agents": ["site"] } ] }
END
serve heartbeats
expect job unknown "curl -fsS --retry 5 --retry-connrefused http://127.0.0.1:8080"
url_of() { manager status "$1" | grep -o 'http://[^ ]*/beat/[0-9a-f]*'; }
job=$(url_of job) punctual=$(url_of punctual)
call() { on near "$@" >/dev/null || die "refused: $*"; }
call curl -fsS "$job?status=up&msg=disk+93%&ping="
expect job up
call curl -fsS -X POST "$job?success=false&error=$(printf '%040000d' 0)"
expect job down "reported success"
call wget -qO- "$job?msg=all is well"
expect job up
call curl -fsS "$job/2"
call curl -fsS -A 'Slackbot-LinkExpanding 1.0 (+https://api.slack.com/robots)' "$job"
call curl -fsS -H 'Sec-Purpose: prefetch' "$job"
stop "$served"

sleep_until $(((starts_at + 1) * 1000))
call curl -fsS "$punctual"
# The grace is over by then.
sleep_until $(((starts_at + 13) * 1000))
serve heartbeats
expect forgotten down "within 10s of the job's start at $(TZ=Asia/Kathmandu date -d "@$starts_at" '+%F %H:%M')"
expect punctual up
expect job down "exit code 2"
summary
