#!/bin/sh
# Installs tcpmon in every way and follows the guide, under systemd and OpenRC, in containers
# Needs: root mounts debootstrap systemd-container
# The containers run Debian 12 and 13, which take a minute each to download. DEBIAN=DIR keeps them for the next time,
# and RELEASES=trixie selects one.
# BINS=DIR tests those programs instead of building the package's and the archive's.
# PREVIOUS=DIR is a checkout of the latest release with programs in target/release, from which the services are upgraded.
# ARGS=NAME... runs only these of the scenarios readme, life-cycle, by-hand, archive and upgrade.
set -eu

cd "$(dirname "$0")/../.."
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

# In the containers, this directory is /opt/test.
test=$dir/test
mkdir -p "$test/source/target"
cp tests/rig.sh tests/suites/install/*.sh "$test"
if [ -n "${BINS-}" ]; then
    package=$(DPKG_DEB_COMPRESSOR_LEVEL=0 sh docs/packaging/deb.sh "$(dpkg --print-architecture)" "$BINS" "$dir")
    make -s install DESTDIR="$dir/installed"
    mv "$dir/installed/usr/local" "$test/archive"
    cp docs/packaging/install.sh "$test/archive"
    unset BINS
else
    package=$(make -s deb)
    target=$(uname -m)-unknown-linux-musl
    sh docs/packaging/dist.sh "$target"
    tar -xzf target/dist/tcpmon-*-"$target".tar.gz -C "$test"
    mv "$test"/tcpmon-*/ "$test/archive"
fi
cp "$package" "$test/tcpmon.deb"
# This is the source tree as `make build` leaves it.
cp -r Makefile Cargo.toml README.md docs "$test/source"
cp -r "$test/archive/bin" "$test/source/target/release"

previous=${PREVIOUS-} previous_bins=${PREVIOUS-}/target/release
if [ -z "$previous" ]; then
    commit=$(sh tests/release.sh)
    previous=$PWD/target/previous/$commit previous_bins=$PWD/target/previous/$commit/target/debug
    mkdir -p "$previous"
    git archive "$commit" | tar -x -C "$previous"
    (cd "$previous" && CARGO_PROFILE_DEV_DEBUG=0 cargo build --quiet --bins --target-dir target)
fi
mkdir -p "$test/previous/target/release"
cp -r "$previous/Makefile" "$previous/Cargo.toml" "$previous/docs" "$test/previous"
cp "$previous_bins"/tcpmon-agent "$previous_bins"/tcpmon-manager "$previous_bins"/tcpmon-server "$test/previous/target/release"
cp "$(DPKG_DEB_COMPRESSOR_LEVEL=0 sh "$previous/docs/packaging/deb.sh" "$(dpkg --print-architecture)" "$previous_bins" "$dir/old")" "$test/previous.deb"

cat >"$dir/check.service" <<'END'
[Unit]
After=dbus.service
[Service]
Type=oneshot
ExecStart=sh /opt/test/run.sh
ExecStopPost=systemctl poweroff
END

# boot SCRIPT...: starts the machine with $init, runs these scripts on it, and shuts it down. It has only a loopback
# interface, and keeps its files until the next `empty_machine`.
boot() {
    echo "$release with $init: $*"
    : >"$test/said"
    : >"$test/log"
    printf 'sh /opt/test/%s.sh\n' "$@" >"$test/run.sh"
    echo 'echo finished >>/opt/test/said' >>"$test/run.sh"
    case $init in
    systemd) set -- --boot ;;
    OpenRC) set -- --as-pid2 sh -c 'openrc sysinit; openrc default; sh /opt/test/run.sh' ;;
    esac
    timeout 900 systemd-nspawn -q --register=no --keep-unit --private-network --timezone=off --bind "$test:/opt/test" -D "$dir/machine" "$@" \
        </dev/null >"$dir/console" 2>&1 || tail -n 3 "$dir/console"
    cat "$test/said"
    if grep -q FAILED "$test/said" || ! grep -q '^finished' "$test/said"; then
        grep -m 3 -B 30 '^+ echo FAILED' "$test/log" || tail -n 60 "$test/log"
        exit 1
    fi
}

empty_machine() {
    rm -rf "$dir/machine"
    cp -a "$root" "$dir/machine"
    echo "127.0.0.1 localhost" >"$dir/machine/etc/hosts"
    cp "$dir/check.service" "$dir/machine/etc/systemd/system"
    mkdir -p "$dir/machine/etc/systemd/system/multi-user.target.wants"
    ln -sf ../check.service "$dir/machine/etc/systemd/system/multi-user.target.wants/check.service"
}

# scenario NAME: runs it on an empty machine with $init.
scenario() {
    empty_machine
    case $1/$init in
    readme/*)
        boot readme
        boot guide
        empty_machine
        boot restore
        ;;
    by-hand/OpenRC) ;;
    archive/systemd) boot package archive ;;
    upgrade/*)
        for method in source archive package; do
            [ $method/$init != package/OpenRC ] || continue
            echo $method >"$test/method"
            empty_machine
            boot upgrade
        done
        ;;
    *) boot "$1" ;;
    esac
}

[ $# -gt 0 ] || set -- readme life-cycle by-hand archive upgrade
for release in ${RELEASES:-bookworm trixie}; do
    root=${DEBIAN:-$dir}/$release
    [ -e "$root/usr/share/doc/libnss-systemd" ] || {
        rm -rf "$root"
        debootstrap --variant=minbase --include=systemd,libnss-systemd,dbus,openrc,iputils-ping,busybox,make,sudo,tzdata $release "$root" >"$dir/log" 2>&1
    } || { tail "$dir/log"; exit 1; }
    for init in systemd OpenRC; do
        for name; do scenario "$name"; done
    done
done
