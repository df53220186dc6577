#!/bin/sh
# Upgrades the running services of the latest release, which have options of their own, in the way that
# /opt/test/method names.
# shellcheck source=tests/suites/install/common.sh
. /opt/test/common.sh
set_up_home
method=$(cat /opt/test/method)
user_of() { stat -c %U "/proc/$(grep -lx "$1" /proc/[0-9]*/comm | cut -d / -f 3)"; }
is_static() { [ "$(user_of "$1")" = "$1" ] && grep "^$1:" /etc/passwd; }
has_results() { tcpmon-manager export | grep -q "\"target\":\"$1\",\"ok\":true"; }
checks_in() { opens "http://127.0.0.1:65430$job"; }
set_options() {
    echo "TCPMON_MANAGER_ARGS='$1'" >$options/tcpmon-manager
    service restart tcpmon-manager
    within tcpmon-manager status --check
} >&2
upgrade() {
    case $method in
    source) as_user "sudo make install && sudo tcpmon-manager up && sudo tcpmon-agent up" ;;
    archive) /opt/test/archive/install.sh manager && /opt/test/archive/install.sh agent ;;
    package) dpkg --force-confold -i /opt/test/tcpmon.deb ;;
    esac
}

if [ "$method" = package ]; then dpkg -i /opt/test/previous.deb; else make -C /opt/test/previous install; fi >&2
check "the release is set up, for an upgrade by $method" follow <<'END'
sudo tcpmon-manager up radio=192.168.1.7:80 --alert http://ntfy.sh/s3cret-topic
sudo tcpmon-manager invite pi --group site --public-address 127.0.0.1:65434
sudo tcpmon-agent up 'tcpmon:…'
sudo tcpmon-manager add tv=192.168.1.1:80 'media=http://192.168.1.1/?token=s3cret-query' --group site
sudo install -m 600 -o $(sudo stat -Lc %u /var/lib/tcpmon-manager) /proc/sys/kernel/random/uuid /var/lib/tcpmon-manager/site.token
sudo tcpmon-manager set group:site token_file=/var/lib/tcpmon-manager/site.token
sudo tcpmon-manager add job=heartbeat:1d
END
# With a package, no `up` follows the upgrade, so the manager has to create its token.
if [ "$method" = package ]; then
    set_options '--history-limit 4GiB --listen 0.0.0.0:65434 --http 127.0.0.1:65430'
    page=http://127.0.0.1:65430/
else
    tcpmon-manager up --share >&2
    old_token=$(token)
    set_options "--history-limit 4GiB $(cut -d "'" -f 2 $options/tcpmon-manager)"
    page=http://192.168.1.5:65430/
fi
job=$(tcpmon-manager status job | grep -o '/beat/[^/]*' | head -n 1)
check "its job checks in" within checks_in
check "its agent probes" within has_results tv
tcpmon-manager remove radio >&2

check "the services are upgraded" upgrade
for name in tcpmon-manager tcpmon-agent; do
    check "$name runs as a static user" within is_static $name
    check "all its data belongs to that user" [ -z "$(find /var/lib/$name/ ! -user $name)" ]
    check "it starts at boot" is_enabled $name
done
check "the agent is still joined" within is_connected
check "the history is there" has_results radio
check "the job still checks in" within checks_in
check "the page needs a login" says 401 opens http://127.0.0.1:65430/
check "the page keeps its address, and any login" opens $page "${old_token-$(token)}"
check "so does the group's" opens $page "$(cat /var/lib/tcpmon-manager/site.token)"
check "the receiver works" tcpmon-manager alert test ntfy
check "other users can't enter /etc/tcpmon" not stranger ls /etc/tcpmon/fleet.json
check "no other user can read a secret" keeps_secrets
check "a password can be in the fleet file" prints "monitored by" tcpmon-manager add wiki=http://me:s3cret-password@192.168.1.7/
check "there is no warning about the file" not prints "readable by" tcpmon-manager validate
check "set creates a group's token" prints "password" tcpmon-manager set group:site token_file=site.token
check "that opens its page" opens $page "$(cat /etc/tcpmon/site.token)"
check "no other user can read the new secrets" keeps_secrets
set_options '--history-limit 4GiB'
tcpmon-manager add later=192.168.1.7:80 --group site >&2
check "with options that give no port, the agent delivers" within has_results later
check "and the job checks in" checks_in
check "the agents' port is open to the network" busybox nc 192.168.1.5 65434 -e true
check "the page's is not" not opens http://192.168.1.5:65430/healthz
check "no record is missing" tcpmon-manager audit
check "a second upgrade works" upgrade
check "it keeps the directory closed" not stranger ls /etc/tcpmon/fleet.json
