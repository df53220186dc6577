#!/bin/sh
# Looks after this machine's services for `make install` and `make uninstall`:
#   sh docs/packaging/services.sh installed BINDIR             adds the users, loads the units, and prints what to run next
#   sh docs/packaging/services.sh remove BINDIR SYSCONFDIR     stops them for good, and prints what remains
#   sh docs/packaging/services.sh reload                       makes systemd forget units that were removed
# A service that runs a program from another directory than BINDIR is left alone.
set -eu

action=$1 bin=${2-} names="tcpmon-manager tcpmon-agent"

if [ -d /run/systemd/system ]; then
    options=/etc/default
    programs_of() { systemctl cat "$1" 2>/dev/null | sed -n 's/^ExecStart=\([^ ]*\).*/\1/p'; }
    is_running() { systemctl is-active "$1" >/dev/null 2>&1; }
    remove_service() { systemctl -q disable --now "$1"; }
    # Other users can't have changed the system's units, and would be asked for a password.
    reload() { [ "$(id -u)" != 0 ] || systemctl daemon-reload; }
elif [ -d /run/openrc ]; then
    options=/etc/conf.d
    programs_of() { sed -n "s/^command=\(.*\)\$RC_SVCNAME/\1$1/p" "/etc/init.d/$1" 2>/dev/null; }
    is_running() { rc-service "$1" status >/dev/null 2>&1; }
    remove_service() {
        rc-service -q "$1" stop || return 1
        rc-update -q del "$1" default 2>/dev/null || :
        rm "/etc/init.d/$1"
    }
    reload() { :; }
else
    programs_of() { :; }
    reload() { :; }
fi

# A running service of release 0.12.0 or earlier has a dynamic user of the same name, which must not count.
add_users() {
    if [ "$(id -u)" = 0 ] && command -v systemd-sysusers >/dev/null; then
        SYSTEMD_NSS_DYNAMIC_BYPASS=1 systemd-sysusers - <"$(dirname "$0")/sysusers.conf"
    fi
}

# is_ours NAME: whether that service runs the program in $bin.
is_ours() {
    for program in $(programs_of "$1"); do
        if [ "$program" -ef "$bin/$1" ]; then return 0; fi
    done
    return 1
}

# The commands have the full path, because sudo doesn't search /usr/local/bin on some systems, such as RHEL.
print_next_steps() {
    is_upgrade=
    for name in $names; do
        if is_ours "$name" && is_running "$name"; then
            echo "$name still runs the old program: run sudo $bin/$name up"
            is_upgrade=yes
        fi
    done
    if [ -z "$is_upgrade" ]; then
        echo "to set up a manager: sudo $bin/tcpmon-manager up"
        echo "or to join one:      sudo $bin/tcpmon-agent up 'tcpmon:…'"
    fi
    if [ -n "${SUDO_USER-}" ] && ! command -v tcpmon-manager >/dev/null; then
        echo "sudo doesn't search $bin, so give the full path in other commands too"
    fi
}

# print_remains NAME
print_remains() {
    data=$(sed -n "s/^[^#]*--data[ =][\"']*\([^ \"']*\).*/\1/p" "$options/$1" 2>/dev/null | tail -n 1)
    data=${data:-/var/lib/$1}
    if [ -L "$data" ]; then
        echo "the data of $1 remains in $(readlink -f "$data"), and so does the link $data"
    elif [ -e "$data" ]; then
        echo "the data of $1 remains in $data"
    fi
    [ ! -e "$options/$1" ] || echo "the options of $1 remain in $options/$1"
}

case $action in
installed)
    add_users
    reload
    echo "installed tcpmon-manager, tcpmon-agent and tcpmon-server in $bin"
    # `up` can't set up a service for the programs in a user's own directory.
    [ "$(id -u)" != 0 ] || print_next_steps
    ;;
remove)
    for name in $names; do
        is_ours "$name" || continue
        [ "$(id -u)" = 0 ] || { echo "uninstall: this needs root: run sudo make uninstall" >&2; exit 1; }
        if is_running "$name"; then echo "stopping $name"; fi
        remove_service "$name"
        print_remains "$name"
    done
    [ ! -d "$3/tcpmon" ] || echo "the configuration remains in $3/tcpmon"
    ;;
reload) reload ;;
esac
