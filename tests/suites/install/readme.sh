#!/bin/sh
# Follows the README and the guide's second house on an empty machine, which is both the manager's and the agent's, and
# repeats each `up`.
. /opt/test/common.sh
set_up_home
# This machine has the agent already, so only the last step of `make agent` is left.
readme() {
    commands README.md "Monitor your own network"
    commands docs/guide/sites.md "Prepare an agent at home" | sed 's/^make agent .*JOIN=/sudo tcpmon-agent up /'
}
up=$(readme | grep 'tcpmon-manager up')

check "without a service, up says how to install one" says "is not installed" /opt/test/archive/bin/tcpmon-manager up
check "make install asks for sudo" says "sudo make install" as_user "make install"
check "make install works" as_user "sudo make install"
check "without root, up says what to type" says "sudo tcpmon-manager up --share" as_user "tcpmon-manager up --share"
check "a mistyped target changes nothing" changes_nothing says "expected" tcpmon-manager up nas=192.168.1.7:4455555 --share
check "nor does a mistyped URL" changes_nothing says "expected a URL" tcpmon-manager up nas=192.168.1.7:445 --alert ntfy.sh/x
tcpmon-server --quiet --listen 127.0.0.1:65430 >&2 &
other=$!
within busybox nc 127.0.0.1 65430 -e true
check "nor does a port in use" changes_nothing says "port 65430 is in use" tcpmon-manager up nas=192.168.1.7:445 --share
kill "$other"

check "the README takes at most seven commands" [ "$(($(readme | wc -l) + $(readme | grep -c 'make install')))" -le 7 ]
follow_readme() { readme | follow; }
check "the README's commands work" follow_readme
check "the agent is connected when its up ends" is_connected
check "the targets replace the example" not tcpmon-manager status ssh --check
check "the fleet has the machine's time zone" grep Europe/Berlin /etc/tcpmon/fleet.json
check "the test message has arrived" grep "only a test" /root/alerts
check "the page needs a login" not opens http://192.168.1.5:65430/
check "the token opens it" opens http://192.168.1.5:65430/ "$(token)"
check "the data belongs to the service" is_services
check "a second up changes nothing" changes_nothing as_user "$up"
check "it asks for no more public hosts" not prints "public hosts" as_user "$up"
check "nor does the agent's" changes_nothing tcpmon-agent up "$(cat /root/invitation)"
check "a terminal gets the login" fits "token $(token)" "sudo tcpmon-manager up --share" </dev/null
check "a pipe does not" not prints "$(token)" tcpmon-manager up --share
check "a receiver whose test fails is not added" says "was not added" tcpmon-manager up --alert http://ntfy.sh/typo
check "it leaves nothing behind" sh -c '! grep -r typo /etc/tcpmon /var/lib/tcpmon-manager/*.url && ! grep ntfy-2 /etc/tcpmon/fleet.json'
check "a URL without a topic is refused" says "topic is missing" tcpmon-manager up --alert http://ntfy.sh/
check "a second receiver says how to remove the first" prints "remove alert:ntfy" tcpmon-manager up --alert http://ntfy.sh/s3cret-second
check "set replaces its URL" tcpmon-manager set alert:ntfy-2 webhook=http://ntfy.sh/s3cret-third
check "the new URL is used" sh -c 'tcpmon-manager alert test ntfy-2 && grep s3cret-third /root/alerts'
check "set keeps the URL private" keeps_secrets
check "it can become a mail receiver" tcpmon-manager set alert:ntfy-2 webhook= smtp=smtp://127.0.0.1:1 from=a@example.org to=b@example.org
tcpmon-manager remove alert:ntfy-2 >&2
check "in a terminal, add shows the first result" fits "home-assistant: failed" "sudo tcpmon-manager add home-assistant=192.168.1.7:8123" </dev/null
check "the report fits the terminal" fits home-assistant "sudo tcpmon-manager report" </dev/null
check "a token can be in the fleet file" tcpmon-manager set home-assistant 'address=http://192.168.1.7:8123/?token=s3cret-query'
check "other users can't read it" keeps_secrets
check "up has no warning about it" not prints secret as_user "$up"
tcpmon-manager remove home-assistant >&2
tcpmon-manager set --fleet page.url=http://192.168.1.4:65430 >&2
correction=$(as_user "sudo tcpmon-manager up --share" | sed -n 's/.*out of date: //p')
check "up says how to correct an old link" prints "page.url = http://192.168.1.5:65430" as_user "$correction"
rm /var/lib/tcpmon-agent/manager.address
check "the agent's up finishes an interrupted join" tcpmon-agent up "$(cat /root/invitation)"
check "the address is saved then" test -s /var/lib/tcpmon-agent/manager.address

offer=$(in_terminal "sudo tcpmon-manager invite mum-pi" </dev/null | grep tcpmon-agent | head -n 1 | tr -d '\r')
check "in a terminal, invite offers up first" as_user "$offer"
spent=$(tcpmon-manager invite other | cut -d "'" -f 2)
tcpmon-manager revoke other >&2
check "a spent invitation changes nothing" changes_nothing says "tcpmon-manager invite" tcpmon-agent up "$spent"

mv $options/tcpmon-manager /tmp/shared
echo "TCPMON_MANAGER_ARGS='--listen 192.0.2.1:65434'" | tee /tmp/options >$options/tcpmon-manager
check "if the manager does not start, the cause is shown" says "listen on 192.0.2.1:65434" tcpmon-manager up --share
check "its old options come back" cmp /tmp/options $options/tcpmon-manager
mv /tmp/shared $options/tcpmon-manager
check "it starts once they are corrected" tcpmon-manager up
within is_connected >&2

# Both programs want port 65430 here.
check "the agent's port is in use" changes_nothing says "port 65430 is in use" tcpmon-agent up --share
printf '# Mine.\nTCPMON_AGENT_ARGS="--http 127.0.0.1:65431"\n' >$options/tcpmon-agent
check "an address of the user's is not widened" changes_nothing says "won't widen" tcpmon-agent up --share
printf '# Mine.\nTCPMON_AGENT_ARGS="--http 192.0.2.1:65431"\n' | tee /tmp/options >$options/tcpmon-agent
check "if the service does not start, the cause is shown" says "listen on 192.0.2.1:65431" tcpmon-agent up --share
check "the old options come back" cmp /tmp/options $options/tcpmon-agent
sed -i s/192.0.2.1/0.0.0.0/ $options/tcpmon-agent
check "the agent is shared" tcpmon-agent up --share
check "its comment is kept" grep Mine $options/tcpmon-agent
tcpmon-manager add job=heartbeat:1d --group mum >&2
checks_in() { opens "$(tcpmon-manager status job | grep -o 'http://192.168.1.5:65431/beat/[^/]*')"; }
check "a job checks in at the agent" within checks_in
check "no other user can read a secret" keeps_secrets
