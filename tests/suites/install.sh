#!/bin/sh
# Installs the package under systemd, and an archive under systemd and OpenRC, in containers
# Needs: root mounts debootstrap systemd-container
# For: Makefile docs/packaging
# The containers run Debian 12 and 13, which take a minute each to download. DEBIAN=DIR keeps them for the next time.
set -eu

cd "$(dirname "$0")/../.."
package=$(make -s deb)
target=$(uname -m)-unknown-linux-musl
sh docs/packaging/dist.sh "$target"
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

# In the containers, this directory is /opt/test.
test=$dir/test
mkdir "$test"
cp "$package" "$test/tcpmon.deb"
tar -xzf target/dist/tcpmon-*-"$target".tar.gz -C "$test"
mv "$test"/tcpmon-*/ "$test/archive"

# The two scripts below source this file. They write a line "ok" or "FAILED" for each check.
cat >"$test/common.sh" <<'END'
exec >>/opt/test/said 2>>/opt/test/log
set -x
check() {
    what=$1
    shift
    if "$@" >&2; then echo "ok: $what"; else echo "FAILED: $what"; fi
}
within() {
    tries=0
    until "$@"; do
        tries=$((tries + 1))
        [ "$tries" -lt 60 ] || return 1
        sleep 1
    done
}
# says WORDS COMMAND...: whether the command fails and prints these words.
says() {
    words=$1
    shift
    said=$("$@" 2>&1) && return 1
    echo "$said"
    case $said in *"$words"*) ;; *) return 1 ;; esac
}
stranger() { HOME=/home/stranger setpriv --reuid 61002 --clear-groups "$@"; }
is_pinged() { tcpmon-manager status | grep "^pinged.* up .* $1"; }
# The state of a silenced target is in parentheses.
is_up() { [ "$(tcpmon-manager status | grep -c "[ (]up[ )].* $1")" = "$2" ]; }
# Whether all data of the manager belongs to one user, who is not root.
is_services() {
    dir=$(readlink -f /var/lib/tcpmon-manager) owner=$(stat -c %u "$dir")
    [ "$owner" != 0 ] && [ -z "$(find "$dir" ! -uid "$owner")" ]
}
# Run the guide's commands as root, an unrelated user and the service user. Some must be refused.
types() {
    for words in "add typed=127.0.0.1:65433" "invite typed --public-address 127.0.0.1:1" "revoke typed" "silence typed --for 1h" \
        silence "unsilence typed" "report --since 30d" audit "alert test x" "remove typed" "validate /etc/tcpmon/fleet.json"; do
        for user in 0 61002 "$(stat -c %u "$(readlink -f /var/lib/tcpmon-manager)")"; do
            # shellcheck disable=SC2086
            (cd / && timeout 20 setpriv --reuid "$user" --clear-groups tcpmon-manager $words) || :
        done
    done
    echo 4 | timeout 20 tcpmon-manager || :
}
END

cat >"$test/package.sh" <<'END'
#!/bin/sh
. /opt/test/common.sh
main() { systemctl show "$1" -p MainPID --value; }
is_restarted() { [ "$(systemctl show "$1" -p NRestarts --value)" = 1 ] && systemctl is-active "$1"; }
is_dynamic_user() { ! getent -s files passwd "$(stat -c %u "/proc/$(main "$1")")"; }

check "the package installs" dpkg -i /opt/test/tcpmon.deb
cd /
check "before the service first starts, root adds targets to its file" tcpmon-manager add first=127.0.0.1:65433
check "they are there" grep -q first /etc/tcpmon/fleet.json
cd /etc/tcpmon
(umask 077 && cat /proc/sys/kernel/random/uuid >page.token)
tcpmon-manager keygen >&2 && tcpmon-manager keygen --agent vm >&2 && install -m 600 vm.key agent.key && rm vm.key
cat >fleet.json <<FLEET
{ "agents": [ { "name": "vm", "address": "127.0.0.1:65432" } ],
  "defaults": { "interval": "1s", "timeout": "500ms", "key_file": "/run/credentials/tcpmon-manager.service/master.key" },
  "targets": [ { "name": "web", "address": "127.0.0.1:65433" }, { "name": "named", "address": "localhost:65433" } ] }
FLEET
echo "TCPMON_AGENT_ARGS=--listen 0.0.0.0:65432 --key-file /run/credentials/tcpmon-agent.service/agent.key" >/etc/default/tcpmon-agent
credentials=/run/credentials/tcpmon-manager.service
echo "TCPMON_MANAGER_ARGS='--http 127.0.0.1:65430 --http-token-file $credentials/page.token'" >/etc/default/tcpmon-manager
for key in agent master; do
    unit=tcpmon-$([ $key = agent ] && echo agent || echo manager)
    mkdir -p "/etc/systemd/system/$unit.service.d"
    printf '[Service]\nLoadCredential=%s.key:/etc/tcpmon/%s.key\n' $key $key >"/etc/systemd/system/$unit.service.d/key.conf"
done
echo "LoadCredential=page.token:/etc/tcpmon/page.token" >>/etc/systemd/system/tcpmon-manager.service.d/key.conf
tcpmon-server --quiet --listen 127.0.0.1:65433 >&2 &
server=$!
systemctl daemon-reload
check "both units start" systemctl enable --now tcpmon-agent tcpmon-manager
check "targets are up, by address and by name" within is_up 1/1 2
tcpmon-manager add pinged=127.0.0.1 >&2
check "ping works under the agent's unit" within is_pinged 1/1
tcpmon-manager remove pinged >&2
check "root validates a file whose keys systemd has" tcpmon-manager validate fleet.json
check "who forgets sudo is told" says "sudo tcpmon-manager status" stranger tcpmon-manager status
check "also by add" says "sudo tcpmon-manager add a=h:1" stranger sh -c 'cd / && tcpmon-manager add a=h:1'
for unit in tcpmon-agent tcpmon-manager; do
    check "$unit runs as a dynamic user" is_dynamic_user $unit
    kill -9 "$(main $unit)"
    check "$unit restarts after it is killed" within is_restarted $unit
done
check "targets are up again" within is_up 1/1 2
check "the agent answers --status" tcpmon-agent --status
check "the manager accepts a silence" tcpmon-manager silence web --for 1h
types >&2
check "whoever uses the manager, its data stays the service's" is_services
systemctl stop tcpmon-manager
types >&2
check "so it does while the service is stopped" is_services
systemctl start tcpmon-manager
check "the manager responds as soon as systemctl returns" tcpmon-manager status --check
check "the service starts and reads its fleet again" within is_up 1/1 2
check "the package is upgraded while the programs run" dpkg --force-confold -i /opt/test/tcpmon.deb
check "targets are up after the upgrade" within is_up 1/1 2
check "no record is missing after the kills and the upgrade" tcpmon-manager audit
check "install.sh stops if the package is installed" sh -c '! /opt/test/archive/install.sh agent'
echo "exposure: $(systemd-analyze security tcpmon-agent.service | sed -n 's/.*level for //p')"
check "the package is purged" dpkg --purge tcpmon
check "its data is deleted" [ -z "$(ls /var/lib/private)" ]
kill "$server"
rm -r /etc/systemd/system/tcpmon-*.d /etc/default/tcpmon-*
END

cat >"$test/archive.sh" <<'END'
#!/bin/sh
. /opt/test/common.sh
cd /opt/test/archive
not() { ! "$@"; }
is_enabled() { if [ -d /run/systemd/system ]; then systemctl is-enabled "$1"; else rc-update show default | grep "$1"; fi; }
is_root() { [ "$(stat -c %u "/proc/$(grep -lx "$1" /proc/[0-9]*/comm | cut -d / -f 3)")" = 0 ]; }
invite() { tcpmon-manager invite "$1" --public-address 127.0.0.1:65434 | cut -d "'" -f 2; }

check "without arguments it prints its help" says "Run as root:" ./install.sh
check "without root it fails" says "needs root" setpriv --reuid 65534 ./install.sh agent
check "without an installation, remove fails" says "nothing to remove" ./install.sh remove
mv bin/tcpmon-agent bin/kept && printf '\177ELFwrong' >bin/tcpmon-agent && chmod 755 bin/tcpmon-agent
check "it rejects programs for another type of machine" says "take the archive for" ./install.sh agent
mv bin/kept bin/tcpmon-agent

bin/tcpmon-server --quiet --listen 127.0.0.1:65433 >&2 &
server=$!
check "the manager installs" ./install.sh manager
tcpmon-manager add web=127.0.0.1:65433 >&2
check "the manager's own agent probes the target" within is_up 1/1 1
types >&2
check "whoever uses the manager, its data stays the service's" is_services
check "it still reads its fleet" within is_up 1/1 1
# The guide's recipe for sharing the page.
token=/var/lib/tcpmon-manager/page.token
install -m 600 -o "$(stat -Lc %u /var/lib/tcpmon-manager)" /proc/sys/kernel/random/uuid $token
mkdir -p /etc/conf.d
echo "TCPMON_MANAGER_ARGS='--listen 0.0.0.0:65434 --http 0.0.0.0:65430 --http-token-file $token'" | tee /etc/default/tcpmon-manager >/etc/conf.d/tcpmon-manager
check "the manager starts with a token in its data directory" ./install.sh manager
check "the token opens the page" busybox wget -q -O /dev/null --header "Authorization: Bearer $(cat $token)" http://127.0.0.1:65430/
check "the agent installs" ./install.sh agent
invitation=$(invite attic)
check "it rejects an incomplete invitation" says "cut short" ./install.sh agent "${invitation%????}"
check "the agent joins" ./install.sh agent "$invitation"
check "the agent also probes the target" within is_up 2/2 1
tcpmon-manager add pinged=127.0.0.1 >&2
check "ping works in both services" within is_pinged 2/2
tcpmon-manager remove pinged >&2
# The services look in /usr/local/bin first.
ln -s "$(command -v busybox)" /usr/local/bin/ping
tcpmon-manager add pinged-by-busybox=127.0.0.2 >&2
check "so does BusyBox's ping" within is_pinged 2/2
tcpmon-manager remove pinged-by-busybox >&2
rm /usr/local/bin/ping
check "who forgets sudo is told" says "sudo tcpmon-agent --status" stranger tcpmon-agent --status
check "the agent does not join a second time" says "has already joined" ./install.sh agent "$invitation"
for name in tcpmon-agent tcpmon-manager; do
    check "$name starts at boot" is_enabled $name
    check "$name does not run as root" not is_root $name
done
check "both are upgraded" sh -c './install.sh agent && ./install.sh manager'
check "the agent is still joined" within is_up 2/2 1
check "no record is missing" tcpmon-manager audit
mkdir -p /etc/conf.d
echo 'TCPMON_MANAGER_ARGS="--bogus"' | tee -a /etc/default/tcpmon-manager >>/etc/conf.d/tcpmon-manager
check "if the manager does not start, the reason is shown" says "--bogus" ./install.sh manager
sed -i /bogus/d /etc/default/tcpmon-manager /etc/conf.d/tcpmon-manager
check "it starts again" ./install.sh manager
echo 'TCPMON_AGENT_ARGS="--bogus"' | tee /etc/default/tcpmon-agent >/etc/conf.d/tcpmon-agent
check "if the agent does not start, the reason is shown" says "--bogus" ./install.sh agent
# Set the options as in the guide. A shell would expand $HOME and run the text after the ampersand.
echo "TCPMON_AGENT_ARGS='--alert http://127.0.0.1:9/?a=\$HOME&b=1 --allow \"127.0.0.0/8\"'" | tee /etc/default/tcpmon-agent >/etc/conf.d/tcpmon-agent
check "options reach the agent as they stand" ./install.sh agent
check "all of them" sh -c 'cat /proc/[0-9]*/cmdline | tr "\0" " " | grep -F "?a=\$HOME&b=1 --allow 127.0.0.0/8"'
rm /etc/default/tcpmon-agent /etc/conf.d/tcpmon-agent
# Follows the steps of docs/guide/operation.md, but restores the copy on the same machine.
moves() {
    tar -chzf /tmp/manager.tar.gz -C / etc/tcpmon var/lib/tcpmon-manager
    ./install.sh remove
    rm -r /etc/tcpmon /var/lib/tcpmon-manager
    rm -rf /var/lib/private/tcpmon-manager
    tar -xzf /tmp/manager.tar.gz -C /
    ./install.sh manager && ./install.sh agent && within is_up 2/2 1
}
check "the manager moves with its configuration and data" moves
check "no record is missing after the move" tcpmon-manager audit
check "both are removed" ./install.sh remove
check "neither of them runs" sh -c '! cat /proc/[0-9]*/comm | grep -e tcpmon-agent -e tcpmon-manager'
check "data and configuration stay" [ -e /var/lib/tcpmon-agent/manager.key -a -e /etc/tcpmon/fleet.json ]
kill "$server"
END
cat >"$dir/check.service" <<'END'
[Unit]
After=dbus.service
[Service]
Type=oneshot
ExecStart=sh /opt/test/package.sh
ExecStart=sh /opt/test/archive.sh
ExecStopPost=systemctl poweroff
END

# contained ARG...: runs systemd-nspawn with these arguments. The container has only a loopback interface. It does
# not change the Debian in $root.
contained() {
    : >"$test/said"
    timeout 300 systemd-nspawn -q --register=no --keep-unit --private-network --volatile=overlay --bind "$test:/opt/test" -D "$root" "$@" </dev/null >"$dir/console" 2>&1 || tail -n 3 "$dir/console"
    cat "$test/said"
    if grep -q FAILED "$test/said" || ! grep -q "and configuration stay" "$test/said"; then
        tail -n 60 "$test/log"
        exit 1
    fi
}
for release in bookworm trixie; do
    root=${DEBIAN:-$dir}/$release
    [ -d "$root/opt" ] || debootstrap --variant=minbase --include=systemd,dbus,openrc,iputils-ping,busybox $release "$root" >"$dir/log" 2>&1 || { tail "$dir/log"; exit 1; }
    echo "127.0.0.1 localhost" >"$root/etc/hosts"
    cp "$dir/check.service" "$root/etc/systemd/system"
    mkdir -p "$root/etc/systemd/system/multi-user.target.wants"
    ln -sf ../check.service "$root/etc/systemd/system/multi-user.target.wants/check.service"
    echo "$release with systemd"
    contained --boot
    echo "$release with OpenRC"
    contained --as-pid2 sh -c 'openrc sysinit; openrc default; sh /opt/test/archive.sh'
done
