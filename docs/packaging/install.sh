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
    service() { systemctl "$1" "$name"; }
    add_service() {
        install -D -m 644 "lib/systemd/system/$name.service" "$units/$name.service"
        systemctl daemon-reload
        systemctl -q enable "$name"
    }
    remove_service() {
        systemctl -q disable --now "$name" || :
        rm -f "$units/$name.service"
        systemctl daemon-reload
    }
    log() { journalctl -q -o cat -n 5 -t "$name"; }
elif [ -d /run/openrc ]; then
    options=/etc/conf.d
    service() { rc-service -q "$name" "$1"; }
    add_service() {
        id "$name" >/dev/null 2>&1 || useradd -r "$name" 2>/dev/null || adduser -S -D -H "$name"
        install -m 755 share/doc/tcpmon/examples/openrc "/etc/init.d/$name"
        rc-update -q add "$name" default
    }
    remove_service() {
        service stop || :
        rc-update -q del "$name" default || :
        rm -f "/etc/init.d/$name"
    }
    log() { tail -n 5 "/var/log/$name.log"; }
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
    exit
fi

name=tcpmon-$1
[ ! -e "/usr/bin/$name" ] || fail "the Debian package is installed. Upgrade it, or remove it first: apt remove tcpmon"
version=$("bin/$name" --version 2>/dev/null) ||
    fail "these programs are for another architecture: take the archive for $(uname -m)"

# Starts the service and waits until it responds.
start() {
    service restart || :
    for _ in 1 2 3 4 5 6 7 8 9 10; do
        case $1 in
        agent) "$bin/$name" --status ;;
        manager) "$bin/$name" status --check ;;
        esac >/dev/null 2>&1 && return
        sleep 1
    done
    log >&2
    fail "$name failed to start: see above. Its options are in $options/$name"
}

install -D "bin/$name" "$bin/$name"
if [ "$1" = manager ] && [ ! -e /etc/tcpmon/fleet.json ]; then
    install -D -m 644 share/doc/tcpmon/examples/fleet.json /etc/tcpmon/fleet.json
fi
add_service
start "$1"
if [ -n "${2-}" ]; then
    # The first start created the data directory. `join` needs exclusive access to it, so stop the service.
    service stop
    "$bin/$name" join "$2" --data "/var/lib/$name" --no-run && joined=yes || joined=
    start "$1"
    [ -n "$joined" ] || fail "this invitation did not work: see above." \
        "The agent runs as before."
fi

echo "$version is running and will start at boot"
command -v ping >/dev/null || echo "To monitor hosts without a TCP port, install ping (iputils-ping on Debian)"
if [ "$1" = manager ]; then
    cat <<'END'

Next, as root:
  tcpmon-manager add nas=10.0.0.7:445       monitor something
  tcpmon-manager watch                      see it live; or open http://127.0.0.1:65430/
  tcpmon-manager invite NAME                probe from another machine too
END
elif [ ! -e "/var/lib/$name/manager.address" ]; then
    cat <<'END'

To join a manager, run this on its machine: tcpmon-manager invite NAME
Then run this here, with the invitation that it printed: ./install.sh agent 'tcpmon:…'
END
fi
