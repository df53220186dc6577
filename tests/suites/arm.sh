#!/bin/sh
# Runs the archives for ARM in Debian 12 and 13, programs for ARMv6 and MIPS, and on 32-bit ARM the tests and the year 2038
# Needs: root namespaces mounts debootstrap dnsmasq-base avahi-daemon iproute2 openssl qemu-user-static qemu-user gcc-arm-linux-gnueabihf libc6-dev-armhf-cross libfaketime
# For: src/sys/clock src/sys/files src/base/crypto src/sys/journal src/net/resolve docs/packaging/static.sh
# ARGS selects some of the parts armv7, arm64, armv6, mips, 2038 and library. DEBIAN=DIR keeps the systems for the next time.
set -eu

cd "$(dirname "$0")/../.."
end_ms=2147483648000
dir= pids= systems=$(mktemp -d)
finish() {
    status=$?
    trap - EXIT INT TERM HUP
    for pid in $pids; do kill "$pid" 2>/dev/null || :; done
    [ -z "$dir" ] || rm -rf "$dir"
    rm -rf "$systems"
    exit "$status"
}
trap finish EXIT
trap 'exit 1' INT TERM HUP

# start NAME COMMAND...: starts a program in the background, waits until it listens, and sets $address.
start() {
    name=$1 tries=0
    shift
    "$@" >"$dir/$name.out" 2>&1 &
    pids="$pids $!"
    until address=$(sed -n 's/^listening on //p' "$dir/$name.out") && [ -n "$address" ]; do
        tries=$((tries + 1))
        [ "$tries" -lt 200 ] || { echo "arm: $name does not listen"; cat "$dir/$name.out"; exit 1; }
        sleep 0.1
    done
}

stop_all() {
    for pid in $pids; do kill "$pid"; done
    rm -rf "$dir"
    dir= pids=
}

# results CONDITION: counts the stored successful probes of `web` whose time ($1) satisfies the condition.
results() { cat "$dir/manager/history"/*/*.jsonl 2>/dev/null | sed -n 's/.*"at":\([0-9]*\),"target":"web","ok":true.*/\1/p' | awk "$1 { n++ } END { print n + 0 }"; }

# joined DIR EMULATOR: an agent joins a manager, which gets the agent's results over an encrypted connection.
joined() {
    dir=$(mktemp -d)
    start server "$2" "$1/tcpmon-server" --quiet --listen 127.0.0.1:0
    echo "{ \"defaults\": { \"interval\": \"500ms\" }, \"targets\": [ { \"name\": \"web\", \"address\": \"$address\" } ] }" >"$dir/fleet.json"
    start manager "$2" "$1/tcpmon-manager" serve --listen 127.0.0.1:0 --config "$dir/fleet.json" --data "$dir/manager"
    invitation=$("$2" "$1/tcpmon-manager" invite attic --data "$dir/manager" | cut -d "'" -f 2)
    "$2" "$1/tcpmon-agent" join "$invitation" --data "$dir/agent" >"$dir/agent.out" 2>&1 &
    pids="$pids $!" tries=0
    until "$2" "$1/tcpmon-manager" audit --data "$dir/manager" >"$dir/audit" && awk '$1 == "attic" && $4 >= 20 { n++ } END { exit !n }' "$dir/audit"; do
        tries=$((tries + 1))
        [ "$tries" -lt 90 ] || { echo "arm: $2: too few results"; tail "$dir"/*.out "$dir/audit"; exit 1; }
        sleep 1
    done
    echo "arm: $2: $(results 1) results of an agent that has joined and the manager's own, none missing"
    stop_all
}

# past_2038 DIR: runs the agent and manager in DIR from half a minute before the end of 32-bit time. libfaketime
# changes their clock. It works only with a dynamic program, so they run under qemu-arm, not qemu-arm-static.
past_2038() {
    export QEMU_LD_PREFIX=/usr/arm-linux-gnueabihf
    dir=$(mktemp -d)
    faketime="env LD_PRELOAD=$(dpkg -L libfaketime | grep 'libfaketimeMT.so.1$') FAKETIME_DONT_FAKE_MONOTONIC=1"
    start server qemu-arm "$1/tcpmon-server" --quiet --listen 127.0.0.1:0
    web=$address
    start agent $faketime FAKETIME="@2038-01-19 03:13:38" qemu-arm \
        "$1/tcpmon-agent" --listen 127.0.0.1:0 --data "$dir/agent"
    cat >"$dir/fleet.json" <<END
{ "agents": [ { "name": "attic", "address": "$address" } ], "defaults": { "interval": "500ms" },
  "targets": [ { "name": "web", "address": "$web" } ] }
END
    $faketime FAKETIME="@2038-01-19 03:13:38" qemu-arm \
        "$1/tcpmon-manager" serve --config "$dir/fleet.json" --data "$dir/manager" >"$dir/manager.out" 2>&1 &
    pids="$pids $!"
    tries=0
    until [ "$(results "\$1 > $end_ms")" -ge 20 ]; do
        tries=$((tries + 1))
        [ "$tries" -lt 90 ] || { echo "arm: too few results after 2038-01-19T03:14:08Z"; tail "$dir"/*.out; exit 1; }
        sleep 1
    done
    before=$(results "\$1 < $end_ms") others=$(results "\$1 < $end_ms - 60000 || \$1 > $end_ms + 120000")
    [ "$before" -ge 5 ] && [ "$others" = 0 ] || { echo "arm: $before results before 2038-01-19T03:14:08Z, $others at wrong times"; exit 1; }
    qemu-arm "$1/tcpmon-manager" audit --data "$dir/manager" >"$dir/audit" || { cat "$dir/audit"; exit 1; }
    echo "arm: armhf: $before results before 2038-01-19T03:14:08Z and $(results "\$1 > $end_ms") after it, none missing"
    stop_all
}

# unpack_debian RELEASE ARCH DIR: creates a system with libnss-mdns. The packages are only unpacked, because their
# scripts would need an emulator in the kernel.
unpack_debian() {
    rm -rf "$3.part"
    debootstrap --foreign --variant=minbase --arch="$2" --no-resolve-deps --include=libnss-mdns,libc6,libc-bin "$1" "$3.part" \
        >"$systems/log" 2>&1 || { tail "$systems/log"; exit 1; }
    for package in libnss-mdns libc6 libc-bin; do
        dpkg-deb --fsys-tarfile "$3.part/var/cache/apt/archives/$package"_*.deb | tar -x --keep-directory-symlink -C "$3.part"
    done
    echo 'hosts: files mdns4_minimal [NOTFOUND=return] dns' >"$3.part/etc/nsswitch.conf"
    # In a container, debootstrap makes this a link to the host's.
    if [ -L "$3.part/proc" ]; then rm "$3.part/proc" && mkdir "$3.part/proc"; fi
    mv "$3.part" "$3"
}

# archive_in_debian TARGET ARCH EMULATOR
archive_in_debian() {
    sh docs/packaging/dist.sh "$1"
    for release in bookworm trixie; do
        root=${DEBIAN:-$systems}/$release-$2
        [ -d "$root" ] || unpack_debian "$release" "$2" "$root"
        unshare --mount --net --pid --fork --kill-child --mount-proc \
            sh tests/suites/arm/by-name.sh "$root" target/dist/tcpmon-*-"$1".tar.gz "$3"
        echo "arm: $1 in $release: joined by name, and probed names over TCP and HTTPS"
    done
}

# Only these modules depend on the word size. The others are skipped because emulation is slow.
test_library() {
    CARGO_PROFILE_TEST_OPT_LEVEL=z CARGO_PROFILE_TEST_CODEGEN_UNITS=16 CARGO_PROFILE_TEST_DEBUG=false \
        CARGO_PROFILE_TEST_DEBUG_ASSERTIONS=false \
        sh tests/filters.sh run sh docs/packaging/dynamic.sh armhf test --lib -- \
        crc32:: crypto:: files:: journal:: json:: model:: protocol:: record:: schedule:: spool:: stats:: tls:: units:: \
        --skip spool::tests::short_runs_cost --skip spool::tests::when_sums_are_not_enough --skip compact::tests::whatever_is_thinned \
        --skip tls::tests::missing_or_changed_bytes
}

for part in ${*:-armv7 arm64 armv6 mips 2038 library}; do
    case $part in
    armv7) archive_in_debian armv7-unknown-linux-musleabihf armhf qemu-arm-static ;;
    arm64) archive_in_debian aarch64-unknown-linux-musl arm64 qemu-aarch64-static ;;
    armv6)
        # This is the processor of the Raspberry Pi 1 and Zero.
        export QEMU_CPU=arm1176
        joined "$(sh docs/packaging/static.sh arm-unknown-linux-musleabihf)" qemu-arm
        unset QEMU_CPU
        ;;
    mips)
        joined "$(sh docs/packaging/static.sh mips-unknown-linux-musl)" qemu-mips
        joined "$(sh docs/packaging/static.sh mipsel-unknown-linux-musl)" qemu-mipsel
        ;;
    # Only the programs of the Debian package have 64-bit time.
    2038) past_2038 "$(sh docs/packaging/dynamic.sh armhf)" ;;
    library) test_library ;;
    *) echo "arm: unknown part $part" >&2; exit 2 ;;
    esac
done
