#!/bin/sh
# Checks the static programs of the archives: size, contents, and how they look up names
# Needs: namespaces dnsmasq-base iproute2 binutils qemu-user-static avahi-daemon
# Programs for other machines run under qemu-user. A network namespace has its own hosts file and DNS server, and Avahi runs
# in a second one. BINS=DIR only tests how those programs look up names.
set -eu

cd "$(dirname "$0")/../.."
port=19300
. tests/rig.sh
begin static root ip dnsmasq avahi-daemon readelf qemu-aarch64-static
# `ip netns exec` shows the files in this directory to the programs of that host, in /etc.
etc=/etc/netns/$(namespace_of home)
clean_up() { rm -rf "$etc"; }

# documented TARGET PROGRAM: the program's size in the table of docs/packaging/README.md, in KiB. The real size may
# be 6 % more, because compilers differ.
column() { case $1 in server) echo 4 ;; agent) echo 5 ;; *) echo 6 ;; esac; }
documented() { awk -F'|' -v target="$1" -v n="$(column "$2")" '$2 ~ "`" target "`" { gsub(/[ ,]/, "", $n); print $n }' docs/packaging/README.md; }
is_small_enough() { [ -n "$2" ] && [ "$1" -le $(($2 + $2 * 6 / 100)) ]; }

has_no_local_paths() { ! strings -a "$1" | grep -qF -e "$PWD" -e "$HOME/" -e "$(rustc --print sysroot)"; }
is_static() { ! readelf -lW "$1" | grep -q INTERP; }
# A static glibc would still load the modules that the host's nsswitch.conf names.
loads_no_modules() { ! grep -qa libnss_ "$1"; }
# probed HOST: the result of a probe from the namespace.
probed() { on home $emulator "$bins/tcpmon-agent" check -H "$1" -p "$port" 2>&1 | sed 's/|.*//'; }
is_ok() { case $1 in "TCP OK"*) ;; *) return 1 ;; esac; }
is_unknown_name() { case $1 in "TCP CRITICAL - resolve nowhere."*"no such name"*) ;; *) return 1 ;; esac; }

names() {
    add_hosts printer home
    connect printer cable 192.168.77.9 home cable 192.168.77.5
    mkdir -p "$etc"
    echo "nameserver 127.0.0.53" >"$etc/resolv.conf"
    printf '127.0.0.1 localhost\n127.0.0.5 of-hosts.test\n' >"$etc/hosts"
    start_on home dnsmasq dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --listen-address=127.0.0.53 --bind-interfaces \
        --local=/of-dns.test/ --address=/of-dns.test/127.0.0.6 --address=/nowhere.test/ --user=root \
        --local=/local/ --host-record=of-office.local,127.0.0.7
    printf '[server]\nhost-name=of-avahi\nenable-dbus=no\n' >"$dir/avahi.conf"
    start_on printer avahi sh -c 'mount -t tmpfs tmpfs /run && exec avahi-daemon --no-chroot --no-drop-root --no-rlimits -f "$0"' "$dir/avahi.conf"
    wait_for 10 Avahi grep -qs 'startup complete' "$dir/avahi.log"
}

# check_programs TARGET BINS EMULATOR
check_programs() {
    target=$1 bins=$2 emulator=$3
    for program in server agent manager; do
        file=$bins/tcpmon-$program
        kib=$((($(wc -c <"$file") + 1023) / 1024)) expected=$(documented "$target" $program)
        check "$target: tcpmon-$program has $kib KiB; documented: ${expected:-none}" is_small_enough "$kib" "$expected"
        check "  it is static" is_static "$file"
        check "  it loads no modules of its host" loads_no_modules "$file"
        check "  it has no paths of this machine" has_no_local_paths "$file"
        check "  it starts: $($emulator "$file" --version)" $emulator "$file" --help
    done
    began=$(now_ms)
    start_on home "agent-$target" $emulator "$bins/tcpmon-agent" --listen 127.0.0.1:0 --data "$dir/$target"
    agent=$pid
    eventually 20 is_listening "agent-$target" || :
    took=$(($(now_ms) - began))
    note "  agent: time to start (to within 0.2 s), memory${emulator:+, with emulator}" \
        "$took ms, $(awk '/^VmRSS/ { printf "%.1f MiB", $2 / 1024 }' "/proc/$agent/status")"
    stop "$agent"
    check_names
}

check_names() {
    servers=
    for host in home printer; do
        start_on "$host" "server-$host" $emulator "$bins/tcpmon-server" --quiet --listen "0.0.0.0:$port"
        servers="$servers $pid"
        wait_for 20 "tcpmon-server in $bins" is_listening "server-$host"
    done
    for name in of-hosts.test of-dns.test of-office.local of-avahi.local OF-AVAHI.local.; do
        said=$(probed "$name")
        check "  the name $name: ${said%% -*}" is_ok "$said"
    done
    for name in nowhere.test nowhere.local; do
        said=$(probed "$name")
        check "  an unknown name: ${said#*- }" is_unknown_name "$said"
    done
    stop $servers
}

names
if [ -n "${BINS-}" ]; then
    bins=$BINS emulator=
    check_names
    summary
    exit
fi
bins=$(sh docs/packaging/static.sh x86_64-unknown-linux-musl)
check_programs x86_64-unknown-linux-musl "$bins" ""
bins=$(sh docs/packaging/static.sh aarch64-unknown-linux-musl)
check_programs aarch64-unknown-linux-musl "$bins" qemu-aarch64-static
bins=$(sh docs/packaging/static.sh armv7-unknown-linux-musleabihf)
check_programs armv7-unknown-linux-musleabihf "$bins" qemu-arm-static
summary
