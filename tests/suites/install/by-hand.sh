#!/bin/sh
# Runs `up` on an installation that was set up as the guide of 0.5.0 says, and then asks the questions of a new one.
. /opt/test/common.sh
set_up_home

as_user "sudo make install" >&2
check "the recipes of 0.5.0 work" follow <<'END'
sudo systemctl enable --now tcpmon-manager
sudo tcpmon-manager add router=192.168.1.1
sudo install -m 600 -o $(sudo stat -Lc %u /var/lib/tcpmon-manager) /proc/sys/kernel/random/uuid /var/lib/tcpmon-manager/page.token
echo "TCPMON_MANAGER_ARGS='--listen 0.0.0.0:65434 --http 0.0.0.0:65430 --http-token-file /var/lib/tcpmon-manager/page.token'" | sudo tee -a /etc/default/tcpmon-manager
echo "PHONE='http://ntfy.sh/s3cret-topic'" | sudo tee -a /etc/default/tcpmon-manager
sudo chmod 600 /etc/default/tcpmon-manager
sudo systemctl restart tcpmon-manager
sudo tcpmon-manager set alert:phone webhook='${PHONE}' body=ntfy
sudo tcpmon-manager set --fleet page.url=http://pi:65430
sudo tcpmon-manager invite bakery-pi --group bakery --public-address home.example.org:65434
sudo tcpmon-agent join --no-run --data /var/lib/tcpmon-agent 'tcpmon:…'
sudo systemctl enable --now tcpmon-agent
END
within is_connected >&2
check "up finds nothing to change" changes_nothing prints "alert phone: delivered" \
    tcpmon-manager up router=192.168.1.1 --share --alert http://ntfy.sh/s3cret-topic
check "nor does the agent's" changes_nothing prints "connected" tcpmon-agent up
check "a new target is added beside the others" sh -c 'tcpmon-manager up nas=192.168.1.7:445 && tcpmon-manager status ssh --check'

systemctl disable --now tcpmon-agent tcpmon-manager
rm -r /etc/tcpmon /etc/default/tcpmon-* /var/lib/tcpmon-*
as_user "sudo make install" >&2
printf '\n\n\n' >/tmp/answers
check "Enter skips each question" prints "URL for alerts" in_terminal "sudo tcpmon-manager up" </tmp/answers
check "the page is not shared then" not opens http://192.168.1.5:65430/healthz
check "it needs a login on this machine too" says 401 opens http://127.0.0.1:65430/
check "up shows that login" prints "token $(token)" in_terminal "sudo tcpmon-manager up nas=192.168.1.7:445" </dev/null
rm /var/lib/tcpmon-manager/page.token
check "up replaces a deleted token" tcpmon-manager up
first_token=$(token)
cp /opt/test/source/docs/packaging/fleet.json /etc/tcpmon/fleet.json
printf 'router=192.168.1.1 nas=192.168.1.7:445\ny\nhttp://ntfy.sh/s3cret-answer\n' >/tmp/answers
check "the answers set it up" prints "alert ntfy: delivered" in_terminal "sudo tcpmon-manager up" </tmp/answers
check "the page is shared then, with the same login" opens http://192.168.1.5:65430/ "$first_token"
check "no public host is pinged without a yes" not grep quad9 /etc/tcpmon/fleet.json
check "the example is gone" not tcpmon-manager status ssh --check

# An interrupted run has saved the options, but not restarted the service.
mv /etc/default/tcpmon-manager /tmp/options && systemctl restart tcpmon-manager && mv /tmp/options /etc/default/tcpmon-manager
tcpmon-manager up --share >&2
check "a repeated up finishes an interrupted one" opens http://192.168.1.5:65430/ "$(token)"
check "no other user can read a secret" keeps_secrets

cp /opt/test/source/docs/packaging/fleet.json /etc/tcpmon/fleet.json
printf 'yes\n\n\n' >/tmp/answers
check "up names the public hosts that it offers" prints quad9=9.9.9.9 in_terminal "sudo tcpmon-manager up" </tmp/answers
check "a yes adds them without alerts" prints "alerts = false" tcpmon-manager set quad9
