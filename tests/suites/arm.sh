#!/bin/sh
# Runs the archives for ARM in Debian 12 and 13, programs for ARMv6 and MIPS, and on 32-bit ARM the tests and the year 2038
# Needs: root namespaces mounts debootstrap dnsmasq-base avahi-daemon iproute2 openssl qemu-user-static qemu-user gcc-arm-linux-gnueabihf libc6-dev-armhf-cross libfaketime jq
# ARGS selects some of the parts armv7, arm64, armv6, mips, 2038 and library. DEBIAN=DIR keeps the systems for the next time.
set -eu

cd "$(dirname "$0")/../.."
end_ms=2147483648000
. tests/rig.sh
begin arm root jq
systems=$dir/systems
mkdir "$systems"

# listen NAME COMMAND...: starts a program in the background, waits until it listens, and sets $address.
listen() {
    start "$@"
    wait_for 2 "$1 to listen" is_listening "$1"
    address=$(address_of "$1")
}

end_part() {
    stop_all
    rm -rf "$data" "$dir/agent"
}

# results CONDITION: counts the stored successful probes of `web` that meet jq's condition.
results() { records "map(select(.target == \"web\" and .ok and ($1))) | length"; }
has_results() { [ "$(results "$1")" -ge "$2" ]; }

# has_fetched DIR EMULATOR: whether the manager has 20 records of the agent, and none is missing.
has_fetched() {
    "$2" "$1/tcpmon-manager" audit --json --data "$data" >"$dir/audit.log" &&
        holds jq 'any(.agents[]; .name == "attic" and .stored >= 20)' "$dir/audit.log"
}

# joined DIR EMULATOR: an agent joins a manager, which gets the agent's results over an encrypted connection.
joined() {
    listen server "$2" "$1/tcpmon-server" --quiet --listen 127.0.0.1:0
    echo "{ \"defaults\": { \"interval\": \"500ms\" }, \"targets\": [ { \"name\": \"web\", \"address\": \"$address\" } ] }" >"$dir/fleet.json"
    listen manager "$2" "$1/tcpmon-manager" serve --listen 127.0.0.1:0 --config "$dir/fleet.json" --data "$data"
    invitation=$("$2" "$1/tcpmon-manager" invite attic --json --data "$data" | jq -r .invitation)
    start agent "$2" "$1/tcpmon-agent" join "$invitation" --data "$dir/agent"
    wait_for 9 "the agent's results with $2" has_fetched "$1" "$2"
    echo "arm: $2: $(results true) results of an agent that has joined and the manager's own, none missing"
    end_part
}

# past_2038 DIR: runs the agent and manager in DIR from half a minute before the end of 32-bit time. libfaketime
# changes their clock. It works only with a dynamic program, so they run under qemu-arm, not qemu-arm-static.
past_2038() {
    export QEMU_LD_PREFIX=/usr/arm-linux-gnueabihf
    faketime="env LD_PRELOAD=$(dpkg -L libfaketime | grep 'libfaketimeMT.so.1$') FAKETIME_DONT_FAKE_MONOTONIC=1"
    listen server qemu-arm "$1/tcpmon-server" --quiet --listen 127.0.0.1:0
    web=$address
    listen agent $faketime FAKETIME="@2038-01-19 03:13:38" qemu-arm \
        "$1/tcpmon-agent" --listen 127.0.0.1:0 --data "$dir/agent"
    cat >"$dir/fleet.json" <<END
{ "agents": [ { "name": "attic", "address": "$address" } ], "defaults": { "interval": "500ms" },
  "targets": [ { "name": "web", "address": "$web" } ] }
END
    start manager $faketime FAKETIME="@2038-01-19 03:13:38" qemu-arm \
        "$1/tcpmon-manager" serve --config "$dir/fleet.json" --data "$data"
    wait_for 9 "results after 2038-01-19T03:14:08Z" has_results ".at > $end_ms" 20
    check_at_least "armhf: results before 2038-01-19T03:14:08Z" "$(results ".at < $end_ms")" 5
    check_equal "armhf: results at wrong times" "$(results ".at < $end_ms - 60000 or .at > $end_ms + 120000")" 0
    check "armhf: none is missing" qemu-arm "$1/tcpmon-manager" audit --data "$data"
    end_part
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
        sh tests/isolate.sh sh tests/suites/arm/by-name.sh "$root" target/dist/tcpmon-*-"$1".tar.gz "$3"
        echo "arm: $1 in $release: joined by name, and probed names over TCP and HTTPS"
    done
}

# Only these modules depend on the word size. The others are skipped because emulation is slow.
test_library() {
    CARGO_PROFILE_TEST_OPT_LEVEL=z CARGO_PROFILE_TEST_CODEGEN_UNITS=16 CARGO_PROFILE_TEST_DEBUG=false \
        CARGO_PROFILE_TEST_DEBUG_ASSERTIONS=false \
        sh tests/filters.sh run sh docs/packaging/dynamic.sh armhf test --lib -- \
        config:: crc32:: crypto:: files:: fleet::catalogue fleet::edit fleet::import journal:: json:: model:: protocol:: record:: schedule:: spool:: stats:: tls:: units:: \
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
summary
