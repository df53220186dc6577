#!/bin/sh
# Installs tcpmon as a systemd or OpenRC service. Run as root:
#   ./install.sh manager             installs the manager, which also probes from here
#   ./install.sh agent               installs the agent
#   ./install.sh agent 'tcpmon:…'    installs the agent, and joins the manager that printed this invitation
#   ./install.sh remove              removes both, and keeps data and configuration
# To upgrade, run it again from the new archive.
set -eu

bin=/usr/local/bin

fail() {
    echo "install: $*" >&2
    exit 1
}

cd "$(dirname "$0")"
case "$# ${1-}" in
"1 agent" | "2 agent" | "1 manager" | "1 remove") ;;
*) sed -n '2,/^set/s/^# //p' install.sh && exit 2 ;;
esac
[ "$(id -u)" = 0 ] || fail "this needs root: sudo ./install.sh $1"

if [ -d /run/systemd/system ]; then
    units=/usr/local/lib/systemd/system options=/etc/default
    add_service() {
        # A running service of release 0.12.0 or earlier has a dynamic user of the same name, which must not count.
        grep " $name " lib/sysusers.d/tcpmon.conf | SYSTEMD_NSS_DYNAMIC_BYPASS=1 systemd-sysusers -
        install -D -m 644 "lib/systemd/system/$name.service" "$units/$name.service"
        systemctl daemon-reload
    }
    remove_service() {
        systemctl -q disable --now "$name" || :
        rm -f "$units/$name.service"
        systemctl daemon-reload
    }
elif [ -d /run/openrc ]; then
    options=/etc/conf.d
    add_service() {
        install -d "$options"
        install -m 755 share/doc/tcpmon/examples/openrc "/etc/init.d/$name"
    }
    remove_service() {
        rc-service -q "$name" stop || :
        rc-update -q del "$name" default || :
        rm -f "/etc/init.d/$name"
    }
else
    fail "neither systemd nor OpenRC is running. For OpenWrt, see share/doc/tcpmon/examples." \
        "Elsewhere, have init run bin/tcpmon-agent or bin/tcpmon-manager"
fi

if [ "$1" = remove ]; then
    removed=
    for name in tcpmon-agent tcpmon-manager; do
        [ -e "$bin/$name" ] || continue
        remove_service
        rm "$bin/$name"
        echo "removed $name"
        removed=yes
    done
    [ -n "$removed" ] || fail "there is nothing to remove in $bin"
    for kept in /var/lib/tcpmon-* /etc/tcpmon "$options"/tcpmon-*; do
        [ ! -e "$kept" ] || echo "kept $kept"
    done
    echo "To delete the results and keys too, use rm -r on what was kept. This script's directory can go as well."
    exit
fi

name=tcpmon-$1
[ -e "bin/$name" ] || fail "this archive has no $name: run make $1 HOST=USER@ADDRESS on the computer that built it"
[ ! -e "/usr/bin/$name" ] || fail "the Debian package is installed. Upgrade it, or remove it first: apt remove tcpmon"
# Prints the name of the archive for this system, whose kernel may have more bits than its programs.
right_archive() {
    case $(uname -m)/$bits in
    aarch64/32 | armv[78]l/*) echo "the archive for armv7" ;;
    armv6l/*) echo "the archive for arm-unknown-linux-musleabihf" ;;
    x86_64/32) echo "make install, because there is no archive for 32-bit x86" ;;
    *) echo "the archive for $(uname -m)" ;;
    esac
}
bits=$(getconf LONG_BIT 2>/dev/null) || bits=
version=$("bin/$name" --version 2>/dev/null) || fail "these programs are for another architecture: take $(right_archive)"
# The units allow only the system's own kind of system calls. An ELF file's fifth byte is 1 for 32 bits, and 2 for 64.
case $options/$bits/$(od -An -j 4 -N 1 -t u1 "bin/$name" | tr -d ' ') in
/etc/default/32/2 | /etc/default/64/1) fail "systemd can't run these programs on a $bits-bit system: take $(right_archive)" ;;
esac

install -D "bin/$name" "$bin/$name"
if [ -e /etc/tcpmon/fleet.json ]; then
    # In any other zone, `up` would write that zone into a file that still equals the example.
    export TZ=UTC
elif [ "$1" = manager ]; then
    install -D -m 640 share/doc/tcpmon/examples/fleet.json /etc/tcpmon/fleet.json
fi
add_service
echo "installed $version"
command -v ping >/dev/null || echo "To monitor hosts without a TCP port, install ping (iputils-ping on Debian)"

# This makes the commands that `up` suggests begin with sudo.
[ -z "${SUDO_COMMAND-}" ] || SUDO_COMMAND="$bin/$name up"
[ -n "${2-}" ] || exec "$bin/$name" up </dev/null
# The service runs even if the invitation doesn't work. Its options may need the key, so a failure doesn't count yet.
"$bin/$name" up </dev/null >/dev/null 2>&1 || :
"$bin/$name" up "$2" </dev/null || exit 1
