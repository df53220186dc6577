#!/bin/sh
# Prepares this machine for a suite, according to the suite's "# Needs:" line:
#   sh tests/needs.sh SUITE
# Installs missing Debian packages without starting services or removing packages, then checks for the required
# privileges. A package that is listed as unpacked:NAME is only unpacked, by tests/unpack.sh.
# If a requirement can't be met, prints the reason and exits with status 1.
set -eu

cd "$(dirname "$0")/.."
needs=$(sed -n 's/^# Needs: //p' "tests/suites/$1.sh")
cannot() {
    echo "$suite: $*"
    exit 1
}
is_installed() { dpkg-query -W -f '${Status}' "$1" 2>/dev/null | grep -q ' installed$'; }
# A command of the same name will do, unless it comes from NAME-bin, which lacks the package's configuration.
is_available() { is_installed "$1" || { command -v "$1" >/dev/null && ! is_installed "$1-bin"; }; }
# The lists of packages may be missing or outdated.
unpack() {
    sh tests/unpack.sh "$1" >/dev/null 2>&1 && return
    timeout 300 apt-get -qq update >/dev/null 2>&1 || :
    said=$(sh tests/unpack.sh "$1" 2>&1) || cannot "cannot unpack $1: $(printf '%s\n' "$said" | tail -n 1)"
}
suite=$1 lacking=
for need in $needs; do
    case $need in
    root | namespaces | mounts | unpacked:*) ;;
    *) is_available "$need" || lacking="$lacking $need" ;;
    esac
done

if [ -n "$lacking" ]; then
    command -v apt-get >/dev/null || cannot "cannot install$lacking: there is no apt-get"
    [ "$(id -u)" = 0 ] || cannot "cannot install$lacking: not root"
    policy=/usr/sbin/policy-rc.d log=$(mktemp) ours=
    trap '[ -z "$ours" ] || rm -f "$policy"; rm -f "$log"' EXIT
    if [ ! -e "$policy" ]; then
        ours=yes
        printf '#!/bin/sh\nexit 101\n' >"$policy"
        chmod +x "$policy"
    fi
    export DEBIAN_FRONTEND=noninteractive
    # If one list fails to download, the packages may still be available.
    timeout 300 apt-get -qq update >"$log" 2>&1 || :
    # shellcheck disable=SC2086
    timeout 900 apt-get -qq install --no-install-recommends --no-remove -y $lacking >>"$log" 2>&1 ||
        cannot "cannot install$lacking: $(grep -m 1 '^E:' "$log" || tail -n 1 "$log")"
fi

for need in $needs; do
    case $need in
    root) [ "$(id -u)" = 0 ] || cannot "not root" ;;
    namespaces) ip netns add tcpmon-needs && ip netns del tcpmon-needs || cannot "cannot make a network namespace" ;;
    mounts) unshare --mount mount -t tmpfs tcpmon /mnt || cannot "cannot mount a file system" ;;
    unpacked:*) unpack "${need#*:}" ;;
    esac
done
