#!/bin/sh
# Installs, upgrades, moves and removes both services with the install.sh of an archive.
. /opt/test/common.sh
cd /opt/test/archive
is_root() { [ "$(stat -c %u "/proc/$(grep -lx "$1" /proc/[0-9]*/comm | cut -d / -f 3)")" = 0 ]; }
invite() { tcpmon-manager invite "$1" --public-address 127.0.0.1:65434 | cut -d "'" -f 2; }

check "without arguments it prints its help" says "Run as root:" ./install.sh
check "without root it fails" says "needs root" setpriv --reuid 65534 ./install.sh agent
check "without an installation, remove fails" says "nothing to remove" ./install.sh remove
mv bin/tcpmon-agent bin/kept && printf '\177ELFwrong' >bin/tcpmon-agent && chmod 755 bin/tcpmon-agent
check "it rejects programs for another type of machine" says "take the archive for" ./install.sh agent
mv bin/kept bin/tcpmon-agent
mkdir /tmp/small && printf '#!/bin/sh\necho 32\n' >/tmp/small/getconf && printf '#!/bin/sh\necho aarch64\n' >/tmp/small/uname
chmod 755 /tmp/small/*
if [ -d /run/systemd/system ]; then
    check "it rejects 64-bit programs on a 32-bit system" says "the archive for armv7" env PATH="/tmp/small:$PATH" ./install.sh agent
else
    check "it accepts 64-bit programs on a 32-bit system" sh -c 'PATH=/tmp/small:$PATH ./install.sh agent && ./install.sh remove'
fi

bin/tcpmon-server --quiet --listen 127.0.0.1:65433 >&2 &
server=$!
install -D -m 644 share/doc/tcpmon/examples/fleet.json /etc/tcpmon/fleet.json
check "the manager installs" env TZ=Europe/Berlin ./install.sh manager
check "an existing fleet file stays as it is" cmp share/doc/tcpmon/examples/fleet.json /etc/tcpmon/fleet.json
tcpmon-manager add web=127.0.0.1:65433 >&2
check "the manager's own agent probes the target" within is_up 1/1 1
types >&2
check "whoever uses the manager, its data stays the service's" is_services
check "it still reads its fleet" within is_up 1/1 1
service stop tcpmon-manager >&2
bin/tcpmon-server --quiet --listen 127.0.0.1:65430 >&2 &
other=$!
within busybox nc 127.0.0.1 65430 -e true
service start tcpmon-manager >&2
check "it monitors even if another program has its default port" within is_up 1/1 1
check "up says that the page is missing" prints "there is no page" tcpmon-manager up
kill "$other"
# Share the page by hand, with a token of one's own.
token=/var/lib/tcpmon-manager/own.token
install -m 600 -o tcpmon-manager /proc/sys/kernel/random/uuid $token
mkdir -p /etc/conf.d
echo "TCPMON_MANAGER_ARGS='--http 0.0.0.0:65430 --http-token-file $token'" | tee /etc/default/tcpmon-manager >/etc/conf.d/tcpmon-manager
check "the manager starts with a token in its data directory" ./install.sh manager
check "after sudo, the suggested commands have it too" prints "sudo tcpmon-manager status" sudo ./install.sh manager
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
check "the agent does not join a second time" prints "has already joined" ./install.sh agent "$invitation"
for name in tcpmon-agent tcpmon-manager; do
    check "$name starts at boot" is_enabled $name
    check "$name does not run as root" not is_root $name
done
old=$(grep -lx -e tcpmon-agent -e tcpmon-manager /proc/[0-9]*/comm)
check "both are upgraded" sh -c './install.sh agent && ./install.sh manager'
check "both were restarted" sh -c "! cat $(echo "$old" | xargs) 2>/dev/null | grep tcpmon"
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
# Unpacks a backup before the installation, on the same machine.
moves() {
    tar -chzf /tmp/manager.tar.gz -C / etc/tcpmon var/lib/tcpmon-manager
    ./install.sh remove
    rm -r /etc/tcpmon /var/lib/tcpmon-manager
    tar -xzf /tmp/manager.tar.gz -C /
    ./install.sh manager && ./install.sh agent && within is_up 2/2 1
}
check "the manager moves with its configuration and data" moves
check "no record is missing after the move" tcpmon-manager audit
check "both are removed" ./install.sh remove
check "neither of them runs" sh -c '! cat /proc/[0-9]*/comm | grep -e tcpmon-agent -e tcpmon-manager'
check "data and configuration stay" [ -e /var/lib/tcpmon-agent/manager.key -a -e /etc/tcpmon/fleet.json ]
kill "$server"
