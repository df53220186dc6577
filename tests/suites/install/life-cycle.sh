#!/bin/sh
# Takes an installation from source through an upgrade, the loss of its manager, another customer, and removal.
. /opt/test/common.sh
set_up_home
processes() { grep -lx -e tcpmon-agent -e tcpmon-manager /proc/[0-9]*/comm | grep .; }
runs_old_program() { ls -l /proc/[0-9]*/exe | grep "$1 (deleted)"; }
invite() { tcpmon-manager invite pi --group site "$@" | cut -d "'" -f 2; }
has_results() { tcpmon-manager export | grep -q "\"target\":\"$1\",\"ok\":true"; }
# new_manager: sets the manager up from nothing.
new_manager() {
    service stop tcpmon-manager
    rm -rf /var/lib/tcpmon-manager
    cp /opt/test/source/docs/packaging/fleet.json /etc/tcpmon
    tcpmon-manager up router=192.168.1.1
} >&2

echo 'Defaults secure_path=/sbin:/bin:/usr/sbin:/usr/bin' >/etc/sudoers.d/rhel
first=$(as_user "sudo make install" | sed -n 's/^to set up a manager: //p')
check "make install prints a command that RHEL's sudo finds" as_user "$first router=192.168.1.1"
tcpmon-agent up "$(invite)" >&2
tcpmon-manager add radio=192.168.1.7:80 --group site >&2
check "the agent probes" within has_results radio

upgrade=$(as_user "sudo make install" | sed -n 's/.*still runs the old program: run //p')
check "an upgrade leaves the old programs running" runs_old_program tcpmon-agent
check "make install says how to change that" as_user "$upgrade"
check "both run the new programs then" not runs_old_program 'tcpmon-[a-z]*'
check "a second up changes nothing" changes_nothing as_user "$upgrade"
if [ -d /run/systemd/system ]; then
    sed -i 's/^TasksMax=.*/TasksMax=4321/' /usr/local/lib/systemd/system/tcpmon-agent.service
    check "up restarts a service whose unit has changed" not changes_nothing tcpmon-agent up
    check "it has the new unit" prints 4321 systemctl show -p TasksMax tcpmon-agent
fi

echo '{}' >/root/other.json
tcpmon-manager serve --name other --listen 127.0.0.1:65435 --config /root/other.json --data /root/other >&2 &
other=$!
within tcpmon-manager status --check --data /root/other >&2
check "a manager in contact keeps its agent" prints "keeps this agent" tcpmon-agent up "$(invite --data /root/other)"
kill "$other"

new_manager
check "a new manager replaces a lost one" prints "now works for the new manager" tcpmon-agent up "$(invite)"
empty=$(echo "$said" | grep 'sudo find')
tcpmon-manager add tv=192.168.1.7:80 --group site >&2
check "the agent probes its targets" within has_results tv
check "the stored results arrive" within has_results radio
check "no record is missing" tcpmon-manager audit

new_manager
check "the printed command empties the agent" as_user "$empty"
check "it joins another customer's manager" tcpmon-agent up "$(invite)"
tcpmon-manager add till=192.168.1.7:80 --group site >&2
check "that gets its own results" within has_results till
check "and no others" not has_results tv

as_user "sudo make install DESTDIR=/tmp/staged" >&2
check "DESTDIR leaves the services alone" changes_nothing as_user "sudo make uninstall DESTDIR=/tmp/staged"
mkdir -p /opt/other && cp -r /usr/local/bin /opt/other
check "so does another PREFIX" changes_nothing as_user "sudo make uninstall PREFIX=/opt/other"
check "and a user without sudo" changes_nothing says "sudo make uninstall" as_user "make uninstall"
check "they still start at boot" is_enabled tcpmon-manager
check "make uninstall says where the data remains" prints "remains in $(readlink -f /var/lib/tcpmon-manager)" as_user "sudo make uninstall"
check "nothing runs" not processes
check "nothing starts at boot" not is_enabled tcpmon-agent
check "it can be repeated" as_user "sudo make uninstall"
check "the data serves a new installation" as_user "sudo make install && $upgrade"
check "whose agent connects" within is_connected
