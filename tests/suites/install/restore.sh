#!/bin/sh
# Restores the backup of guide.sh on an empty machine.
. /opt/test/common.sh
set_up_home

if [ -d /run/systemd/system ]; then dpkg -i /opt/test/tcpmon.deb; else as_user "sudo make install"; fi >&2
restore() { commands docs/guide/operation.md "Restore or move a manager" | follow; }
check "the backup is restored" restore
check "the old token opens the page" opens http://192.168.1.5:65430/ "$(cat /opt/test/token)"
check "a receiver with a file works" tcpmon-manager alert test ntfy
check "a receiver with a variable works" tcpmon-manager alert test phone
check "the history is there" sh -c 'tcpmon-manager export | grep -q mum-pi'
check "the data belongs to the service" is_services
check "no other user can read a secret" keeps_secrets
rm /opt/test/source/manager.tar.gz
