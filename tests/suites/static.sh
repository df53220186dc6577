#!/bin/sh
# Checks the static programs of the archives: size, contents, and how they look up names
# Needs: namespaces dnsmasq-base iproute2 binutils qemu-user-static gcc-arm-linux-gnueabihf libc6-dev-armhf-cross
# For: Cargo.toml docs/packaging src/net/resolve
# Programs for other machines run under qemu-user. A network namespace has its own hosts file and DNS server.
set -eu

cd "$(dirname "$0")/../.."
space=tcpmon-static-$$ port=19300
scenario=static tools="ip dnsmasq readelf qemu-aarch64-static"
. tests/netns-common.sh

# documented TARGET PROGRAM: the program's size in the table of docs/packaging/README.md, in KiB. The real size may
# be 6 % more, because compilers differ.
column() { case $1 in server) echo 4 ;; agent) echo 5 ;; *) echo 6 ;; esac; }
documented() { awk -F'|' -v target="$1" -v n="$(column "$2")" '$2 ~ "`" target "`" { gsub(/[ ,]/, "", $n); print $n }' docs/packaging/README.md; }
is_small_enough() { [ -n "$2" ] && [ "$1" -le $(($2 + $2 * 6 / 100)) ]; }

has_no_local_paths() { ! strings -a "$1" | grep -qF -e "$PWD" -e "$HOME/" -e "$(rustc --print sysroot)"; }
is_static() { ! readelf -lW "$1" | grep -q INTERP; }
# probed HOST: the result of a probe from the namespace.
probed() { ip netns exec "$space" $emulator "$bins/tcpmon-agent" check -H "$1" -p "$port" 2>&1 | sed 's/|.*//'; }
is_ok() { case $1 in "TCP OK"*) ;; *) return 1 ;; esac; }
is_unknown_name() { case $1 in "TCP CRITICAL - resolve nowhere.test: "*) ;; *) return 1 ;; esac; }

names() {
    ip netns add "$space" || die "cannot make a network namespace"
    spaces="$spaces $space"
    ip -n "$space" link set lo up
    mkdir -p "/etc/netns/$space"
    echo "nameserver 127.0.0.53" >"/etc/netns/$space/resolv.conf"
    printf '127.0.0.1 localhost\n127.0.0.5 of-hosts.test\n' >"/etc/netns/$space/hosts"
    start "$space" dnsmasq dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --listen-address=127.0.0.53 --bind-interfaces \
        --local=/of-dns.test/ --address=/of-dns.test/127.0.0.6 --address=/nowhere.test/ --user=root
}

# check_programs TARGET BINS EMULATOR
check_programs() {
    target=$1 bins=$2 emulator=$3
    for program in server agent manager; do
        file=$bins/tcpmon-$program
        kib=$((($(wc -c <"$file") + 1023) / 1024)) expected=$(documented "$target" $program)
        check "$target: tcpmon-$program" "$kib KiB" "${expected:-none} KiB" is_small_enough "$kib" "$expected"
        check "  it is static" "" "" is_static "$file"
        check "  it has no paths of this machine" "" "" has_no_local_paths "$file"
        check "  it starts" "$($emulator "$file" --version)" "" $emulator "$file" --help >/dev/null
    done
    began=$(now_ms)
    start "$space" "agent-$target" $emulator "$bins/tcpmon-agent" --listen 127.0.0.1:0 --data "$dir/$target"
    agent=${pids##* }
    until is_listening "agent-$target" || [ $(($(now_ms) - began)) -gt 20000 ]; do :; done
    took=$(($(now_ms) - began))
    note "  agent: time to start, memory${emulator:+, with emulator}" \
        "$took ms, $(awk '/^VmRSS/ { printf "%.1f MiB", $2 / 1024 }' "/proc/$agent/status")"
    kill "$agent"
    wait "$agent" 2>/dev/null || :
    start "$space" "server-$target" $emulator "$bins/tcpmon-server" --quiet --listen "0.0.0.0:$port"
    server=${pids##* }
    wait_for 20 "tcpmon-server for $target" is_listening "server-$target"
    for name in hosts dns; do
        said=$(probed "of-$name.test")
        check "  a name from $name" "${said%% -*}" "TCP OK" is_ok "$said"
    done
    said=$(probed nowhere.test)
    check "  an unknown name" "${said#*- }" "" is_unknown_name "$said"
    kill "$server"
    wait "$server" 2>/dev/null || :
}

trap 'ended=$?; rm -rf "/etc/netns/$space"; finish "$ended"' EXIT
names
# A build uses only one core, so run this one in parallel with the others.
sh docs/packaging/cross.sh armhf static >"$dir/armhf.out" 2>&1 &
meanwhile=$!
bins=$(sh docs/packaging/static.sh x86_64-unknown-linux-musl)
check_programs x86_64-unknown-linux-musl "$bins" ""
bins=$(sh docs/packaging/static.sh aarch64-unknown-linux-musl)
check_programs aarch64-unknown-linux-musl "$bins" qemu-aarch64-static
wait "$meanwhile" || :
bins=$(sh docs/packaging/cross.sh armhf static)
check_programs armv7-unknown-linux-gnueabihf "$bins" qemu-arm-static
summary
