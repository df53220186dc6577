#!/bin/sh
# Checks that a container exits to get a name server only if it was started without one
# Needs: namespaces mounts iproute2
# Managers with the images' variables run side by side, each with its own resolv.conf. No name server answers.
# BINS=DIR tests those programs.
set -eu

cd "$(dirname "$0")/../.."
release=${BINS:-$(make -s programs)}
. tests/rig.sh
begin restarts root ip

without='nameserver 127.0.0.11\n# NO EXTERNAL NAMESERVERS DEFINED'
with='nameserver 127.0.0.11\n# ExtServers: [host(192.168.1.1)]'
add_hosts container

# serve NAME RESOLV_CONF HOST [VARIABLE=]: starts a manager that monitors HOST.
serve() {
    printf '%b\n' "$2" >"$dir/$1.conf"
    echo "{ \"targets\": [ \"web $3:80\" ] }" >"$dir/$1.json"
    # Only this run may count in `has_exited`.
    : >"$dir/$1.log"
    start_on container "$1" sh -c 'mount --bind "$0" /etc/resolv.conf && exec env "$@"' "$dir/$1.conf" ${4-} \
        "$release/tcpmon-manager" serve --config "$dir/$1.json" --data "$dir/$1"
    wait_for 3 "the manager $1" is_running "$1"
}
is_running() { "$release/tcpmon-manager" status --check --data "$dir/$1" >/dev/null 2>&1; }
has_exited() { grep -q 'had no name server' "$dir/$1.log" && ! is_running "$1"; }

serve failing "$with" shop.example.org TCPMON_HOST=
serve numbers "$without" 127.0.0.1 TCPMON_HOST=
serve outside "$without" shop.example.org
serve docker "$without" shop.example.org TCPMON_HOST=
wait_for 20 "the exit with Docker's resolver" has_exited docker

# The later manager shows when the first delay has passed again.
serve docker "$without" shop.example.org TCPMON_HOST=
serve empty "" shop.example.org TCPMON_HOST=
wait_for 20 "the exit with an empty resolv.conf" has_exited empty

check "a name server that fails causes no restart" is_running failing
check "nor does a missing one that isn't needed" is_running numbers
check "nor one outside a container" is_running outside
check "a restart that didn't help isn't repeated so soon" is_running docker
serve empty "$with" shop.example.org TCPMON_HOST=
check "one that helped is forgotten" [ ! -e "$dir/empty/dns.restarts" ]
summary
