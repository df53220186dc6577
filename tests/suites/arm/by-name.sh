#!/bin/sh
# Runs the programs of an archive in another system, where they find each other and their targets by name:
#   sh tests/suites/arm/by-name.sh ROOT ARCHIVE EMULATOR
# The caller must give this script its own mount, network and PID namespaces.
set -eu

. tests/rig.sh
root=$1 archive=$2 emulator=$3
dir=$root/tmp
mount -t tmpfs tmpfs "$dir"
mount -t tmpfs tmpfs /run
mount -t proc proc "$root/proc"
mount --bind /dev "$root/dev"
tar -xzf "$archive" -C "$dir" --strip-components=1
cp "$(command -v "$emulator")" "$dir/emulator"

emulated() { TMPDIR=/tmp chroot "$root" /tmp/emulator "$@"; }
manager() { emulated /tmp/bin/tcpmon-manager "$@" --data /tmp/manager; }
# soon COMMAND...
soon() { eventually 120 "$@" >"$dir/last.log" 2>&1 || { show_logs; die "in $root: $*"; }; }

ip link add lan type veth peer name switch
ip address add 192.168.77.5/24 dev lan
ip link set lan up
ip link set switch up
echo "nameserver 127.0.0.53" >"$root/etc/resolv.conf"
# Like many home routers, this gives an error for the IPv6 addresses of its names: NXDOMAIN, and for nas.lan REFUSED.
dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --listen-address=127.0.0.53 --bind-interfaces \
    --local=/test/local/ --address=/home.test/nas.lan/192.168.77.5 2>"$dir/dnsmasq.log" &
printf '[server]\nhost-name=printer\nenable-dbus=no\n' >"$dir/avahi.conf"
avahi-daemon --no-chroot --no-drop-root --no-rlimits -f "$dir/avahi.conf" 2>"$dir/avahi.log" &
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /CN=shop.home.test \
    -addext subjectAltName=DNS:shop.home.test -keyout "$dir/web.key" -out "$dir/web.crt" 2>"$dir/openssl.log"
openssl s_server -quiet -www -accept 443 -key "$dir/web.key" -cert "$dir/web.crt" 2>"$dir/openssl.log" &
emulated /tmp/bin/tcpmon-server --quiet --listen 0.0.0.0:631 >"$dir/server.log" 2>&1 &

# Any program with this system's glibc loads the module, whichever name it looks up.
loads_module() { emulated -E LD_DEBUG=files /usr/bin/getent hosts nas.lan 2>&1 | grep 'calling init.*libnss_mdns4_minimal'; }
soon loads_module

cat >"$dir/fleet.json" <<'END'
{ "defaults": { "interval": "3s" },
  "targets": [ "nas nas.lan:631", "printer printer.local:631", "shop https://shop.home.test/" ] }
END
manager serve --listen 0.0.0.0:65434 --config /tmp/fleet.json >"$dir/manager.log" 2>&1 &
soon manager status --check
invitation=$(invite pi --public-address manager.home.test:65434)
emulated /tmp/bin/tcpmon-agent join "$invitation" --data /tmp/agent >"$dir/agent.log" 2>&1 &
manager set printer agents=local,pi >"$dir/set.log"

is_up_from_both() { holds status ".targets[] | select(.name == \"$1\") | [.state, .agents[].state] == [\"up\", \"up\", \"up\"]"; }
for target in nas shop printer; do soon is_up_from_both "$target"; done
soon manager audit
