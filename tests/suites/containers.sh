#!/bin/sh
# Runs the documented compose commands with Podman on two emulated hosts, then a rebuild and the recipe for archives
# Needs: root namespaces mounts podman podman-compose runc netavark aardvark-dns debootstrap dpkg-dev dnsmasq-base iproute2 iptables openssl curl git python3
# The base images are stand-ins, made with debootstrap and this machine's Rust. IMAGES=DIR keeps them for the next time.
# BINS=DIR has static programs for the images, which then compile nothing.
# PREVIOUS=DIR names the programs of the previous release, which are otherwise built from git. STORAGE=overlay is much
# faster than the default, vfs, where it works.
set -eu

cd "$(dirname "$0")/../.."
. tests/rig.sh
. tests/containers-common.sh

if [ "${1:-}" != inside ]; then
    dir=$(mktemp -d "${TMPDIR:-/var/tmp}/tcpmon-containers.XXXXXX")
    trap 'rm -rf "$dir"' EXIT
    trap 'exit 1' INT TERM HUP
    images=${IMAGES:-$dir/images}
    mkdir -p "$images"
    (stand_ins "$images") >"$dir/log" 2>&1 &
    wait $! || { tail "$dir/log"; exit 1; }
    if [ -z "${PREVIOUS:-}" ]; then
        mkdir "$dir/previous"
        git archive "$(sh tests/release.sh)" | tar -x -C "$dir/previous"
        (cd "$dir/previous" && CARGO_PROFILE_DEV_DEBUG=0 cargo build --quiet --bins --target-dir target)
    fi
    unshare --mount --net --pid --fork --kill-child --mount-proc sh tests/suites/containers.sh inside "$dir" "$images" \
        "${PREVIOUS:-$dir/previous/target/debug}"
    exit
fi
dir=$2 images=$3 previous=$4
log=$dir/log

die() {
    tail -n 25 "$log"
    on home podman logs --tail 15 tcpmon || :
    on mum podman logs --tail 15 tcpmon-agent || :
    echo "containers: FAILED: $*"
    exit 1
}
# expect WHAT COMMAND...
expect() {
    what=$1
    shift
    "$@" >>"$log" 2>&1 || die "$what"
    echo "ok: $what"
}
soon() { eventually 120 "$@"; }
prints() {
    pattern=$1
    shift
    "$@" >"$dir/output" 2>&1 || :
    cat "$dir/output"
    grep -q -e "$pattern" "$dir/output"
}

# documented FILE PATTERN: prints the command in FILE that matches.
documented() { grep -E "^([A-Z_]+=[^ ]+ )?(docker|podman) " "$1" | grep -m 1 -e "$2" || die "$1 has no command with $2" >&2; }
# run_documented HOST FILE PATTERN: runs that command, with the real invitation.
run_documented() {
    command=$(documented "$2" "$3") || return 1
    on "$1" sh -c "$(printf %s "$command" | sed "s|tcpmon:…|${invitation:-}|")" </dev/null
}
manager() { on home podman exec tcpmon tcpmon-manager "$@"; }
has_state() { manager status "$1" --json | grep -q "\"name\":\"$1\",[^{}]*\"state\":\"$2\""; }
is_connected() { manager status agent:mum-pi --json | grep -q '"connected":true'; }
page() { on "$1" curl -fsS --max-time 5 -u "any:${token:-}" "$2"; }
start_nas() {
    on phone python3 -m http.server --directory "$dir/bin" 445 >/dev/null 2>&1 &
}
# add_programs FROM TO: lays out the files that the images take from an archive.
add_programs() {
    mkdir -p "$2/bin" "$2/share/doc/tcpmon"
    cp "$1/tcpmon-agent" "$1/tcpmon-manager" "$2/bin"
    cp docs/LICENSE "$2/share/doc/tcpmon"
}
packaging=docs/packaging/README.md

build_network
trap 'for host in home mum; do on $host podman rm --all --force >/dev/null 2>&1; done' EXIT
start_nas
mkdir "$dir/clone"
git ls-files -z | tar -c --null -T - | tar -x -C "$dir/clone"
if [ -n "${BINS:-}" ]; then
    rm "$dir/clone/Cargo.toml" "$dir/clone/.dockerignore"
    add_programs "$BINS" "$dir/clone"
fi
cd "$dir/clone"
import_images home >>"$log"

# Versions of podman-compose before 1.1 start the agent too, which then waits for an invitation.
expect "one command builds and starts a manager" run_documented home $packaging 'compose.yaml up -d$'
expect "the page opens on the host" soon on home curl -fsS http://127.0.0.1:65430/
for port in 65430 65431; do
    expect "port $port is closed to the LAN" not on phone curl -sS --max-time 5 "http://192.168.1.5:$port/"
done
expect "it runs without root" prints '^65532$' on home podman exec tcpmon id -u
expect "invite warns without the host's address" prints TCPMON_HOST manager invite early
expect "that leaves its output alone" [ "$(manager invite early 2>/dev/null | cut -c -26)" = "tcpmon-agent join 'tcpmon:" ]
manager revoke early >>"$log"

expect "up prints the page's address in the LAN" prints http://192.168.1.5:65431/ run_documented home $packaging 'manager up '
token=$(on home podman exec tcpmon cat manager/page.token)
expect "the test message arrives over HTTPS" grep my-topic "$dir/posted.jsonl"
expect "the page needs a login" prints '^401$' on phone curl -s -o /dev/null -w '%{http_code}' http://192.168.1.5:65431/
expect "the phone logs in" prints 192.168.1.7 page phone http://192.168.1.5:65431/target/nas
expect "the manager pings" soon has_state router up
expect "up can be repeated" prints "$token" run_documented home $packaging 'manager up '

expect "a check-in URL has the host's address" prints http://192.168.1.5:65431/beat/ manager add backup=heartbeat:1d
check_in=$(grep -o 'curl -fsS .*' "$dir/output")
expect "a job checks in from outside" on phone sh -c "$check_in"
expect "the heartbeat is up" soon has_state backup up

on phone iptables -A INPUT -p tcp --dport 445 -j REJECT
expect "an alert arrives, with a link to the page" soon grep 'http://192.168.1.5:65431/target/nas' "$dir/posted.jsonl"
on phone iptables -F INPUT

expect "invite prints the command for a container" prints 'TCPMON_INVITATION=' run_documented home $packaging 'manager invite '
invitation=$(grep -o "tcpmon:[^']*" "$dir/output" | head -n 1)
# The other host gets the build cache, instead of compiling the same source again.
printf '[storage.options]\nadditionalimagestores = ["%s"]\n' "$dir/home/storage/storage" >>"$dir/mum/etc/storage.conf"
expect "one command starts an agent" run_documented mum $packaging 'up -d agent'
expect "it starts no manager" not on mum podman container exists tcpmon
expect "the agent connects" soon is_connected
manager add mum-router=192.168.2.1 shop=https://shop.example.org --group mum >>"$log"
manager set shop cert=trusted >>"$log"
expect "the agent pings" soon has_state mum-router up
expect "the agent verifies a certificate" soon has_state shop up
public_view() { on home curl -fsS http://127.0.0.1:65430/; }
expect "the public view has the site" soon prints mum-router public_view
manager set group:mum token_file=mum.token >>"$log"
expect "it loses a group that has a token" soon not prints mum-router public_view
expect "it keeps the others" prints nas public_view
expect "the agent is on its image's PATH" on mum podman exec tcpmon-agent tcpmon-agent --status

on home podman stop tcpmon >>"$log"
on mum podman restart tcpmon-agent >>"$log" 2>&1
expect "the agent restarts with a spent invitation and no manager" soon on mum podman exec tcpmon-agent tcpmon-agent --status

old_image=$(on home podman inspect --format '{{.Image}}' tcpmon)
echo 'LABEL rebuilt=yes' >>docs/packaging/Containerfile
expect "the manager is rebuilt" run_documented home $packaging force-recreate
expect "it has a new image" [ "$(on home podman inspect --format '{{.Image}}' tcpmon)" != "$old_image" ]
expect "it keeps its login" soon prints 192.168.1.7 page phone http://192.168.1.5:65431/target/nas
expect "it keeps the host's address" prints "${check_in%/*}" manager status backup
expect "it keeps its history" prints '"outages":1' manager report nas --json
expect "it keeps its agent" soon is_connected
expect "no record is missing" manager audit
for host in home mum; do
    expect "the container on $host restarts at boot" prints tcpmon on $host podman ps --filter restart-policy=always
done
on home podman images --format '{{.Repository}} {{.Size}}' | grep -E 'manager|agent'

on home podman rm --all --force >>"$log"
on home podman volume rm tcpmon >>"$log"
add_programs "$previous" "$dir/archive"
cp docs/packaging/Containerfile "$dir/archive"
cd "$dir/archive"
expect "an archive of the previous release builds" run_documented home "$dir/clone/$packaging" 'build .*manager'
expect "its manager starts" run_documented home "$dir/clone/$packaging" 'run .*tcpmon-manager'
expect "it has curl" on home podman exec tcpmon curl --version
soon manager add old=192.168.1.1 >>"$log" 2>&1
expect "it pings" soon has_state old up
on home podman rm --force tcpmon >>"$log" 2>&1
cd "$dir/clone"
expect "compose takes over its volume" run_documented home $packaging 'compose.yaml up -d$'
expect "its target is still monitored" soon has_state old up
expect "its history is complete" manager audit
