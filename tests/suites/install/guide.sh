#!/bin/sh
# Continues after readme.sh and a reboot: waits for a real alert, follows the guide, and makes a backup.
. /opt/test/common.sh
set_up_home
install /opt/test/nmap.sh /usr/local/bin/nmap

check "after a reboot, the manager runs" within tcpmon-manager status --check
check "the agent connects again" within is_connected
# Nothing listens on the port of nas.
link() { grep -o 'http://192.168.1.5:65430/[^" ]*nas[^" ]*' /root/alerts | head -n 1 | tr -d '\r' | grep .; }
within link >&2 || within link >&2
check "a real alert links to the target's page" prints "<title>nas" opens "$(link)" "$(token)"

follow_guide() { commands "$@" | follow; }
check "the guide's commands work" follow_guide docs/guide.md
# The other sections need servers that this machine doesn't have.
for section in "Get alerts" "Decide what wakes you" "Silence alerts during maintenance" "Know when the manager fails"; do
    check "so do those of '$section'" follow_guide docs/guide/alerts.md "$section"
done
check "its receiver is the README's" [ "$(grep -c webhook_file /etc/tcpmon/fleet.json)" = 2 ]
printf '2\nalert chat http://ntfy.sh/s3cret-chat\n\n\n4\n' | tcpmon-manager >&2
check "the menu's receiver gets its test" grep s3cret-chat /root/alerts
echo "export PHONE='http://ntfy.sh/s3cret-variable'" | if [ $options = /etc/default ]; then sed 's/^export //'; else cat; fi >>$options/tcpmon-manager
tcpmon-manager set alert:phone webhook='${PHONE}' body=ntfy >&2
# As the guide says, tar exits with 1 if the manager writes meanwhile. restore.sh shows whether the backup is complete.
back_up() { commands docs/guide/operation.md "Back up a manager" | sed '/ tar /s/$/ || [ $? = 1 ]/' | follow; }
check "the backup is made" back_up
check "no other user can read it" not stranger cat /opt/test/source/manager.tar.gz
check "no other user can read a secret" keeps_secrets
token >/opt/test/token
