#!/bin/sh
# Installs the Debian package, configures both services by hand, and purges it.
. /opt/test/common.sh
main() { systemctl show "$1" -p MainPID --value; }
is_restarted() { [ "$(systemctl show "$1" -p NRestarts --value)" = 1 ] && systemctl is-active "$1"; }
has_own_user() { [ "$(stat -c %U "/proc/$(main "$1")")" = "$1" ]; }

check "the package installs" dpkg -i /opt/test/tcpmon.deb
check "it starts nothing" not systemctl is-active tcpmon-agent tcpmon-manager
check "zsh finds its completions" test -e /usr/share/zsh/vendor-completions/_tcpmon
cd /
check "before the service first starts, root adds targets to its file" tcpmon-manager add first=127.0.0.1:65433
check "they are there" grep -q first /etc/tcpmon/fleet.json
check "a password is accepted already" tcpmon-manager add wiki=http://me:s3cret-early@127.0.0.1:65433/
check "other users can't read it" not stranger cat /etc/tcpmon/fleet.json
tcpmon-manager set group:early token_file=early.token >&2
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
check "the service can read a token from before its first start" setpriv --reuid tcpmon-manager --regid tcpmon-manager --clear-groups test -r early.token
check "targets are up, by address and by name" within is_up 1/1 2
tcpmon-manager add pinged=127.0.0.1 >&2
check "ping works under the agent's unit" within is_pinged 1/1
tcpmon-manager remove pinged >&2
check "root validates a file whose keys systemd has" tcpmon-manager validate fleet.json
check "who forgets sudo is told" says "sudo tcpmon-manager status" stranger tcpmon-manager status
check "also by add" says "sudo tcpmon-manager add a=h:1" stranger sh -c 'cd / && tcpmon-manager add a=h:1'
for unit in tcpmon-agent tcpmon-manager; do
    check "$unit runs as its own user" has_own_user $unit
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
systemctl disable --now tcpmon-agent
check "the package is removed" dpkg -r tcpmon
check "the manager has stopped" not systemctl is-active tcpmon-manager
check "the package is installed again" dpkg -i /opt/test/tcpmon.deb
check "the manager is enabled and runs again" sh -c 'systemctl is-enabled tcpmon-manager && tcpmon-manager status --check'
check "the agent stays disabled" not is_enabled tcpmon-agent
check "the package is purged" dpkg --purge tcpmon
check "its data is deleted" [ ! -e /var/lib/tcpmon-agent -a ! -e /var/lib/tcpmon-manager ]
check "so are its options" not ls /etc/default/tcpmon-agent
dpkg -i /opt/test/tcpmon.deb >&2
check "after a purge, it starts nothing" not systemctl is-active tcpmon-agent tcpmon-manager
mkdir /var/lib/tcpmon-agent
check "it is purged if a join has created the data directory" sh -c 'dpkg --purge tcpmon && ! ls /var/lib/tcpmon-agent'
kill "$server"
rm -r /etc/systemd/system/tcpmon-*.d
