#!/bin/sh
# Installs, uses, upgrades and removes the Debian package on this machine
# Needs: root lintian man-db systemd jq
# Stops if tcpmon is already installed.
set -eu

cd "$(dirname "$0")/../.."
package=$(make -s deb)
if dpkg-query -W -f '${Status}' tcpmon 2>/dev/null | grep -q installed; then
    echo "deb: tcpmon is already installed"
    exit 1
fi
. tests/rig.sh
begin deb root jq
clean_up() { dpkg --purge tcpmon >/dev/null 2>&1; }

check "lintian finds no error" lintian --fail-on error "$package"
check "the package installs" dpkg -i "$package"
for program in server agent manager; do
    check "tcpmon-$program runs" "tcpmon-$program" --version
    check "tcpmon-$program has a manual" man -w "tcpmon-$program"
done
check "the fleet file has a manual" man -w tcpmon-fleet
check "the fleet file is valid" tcpmon-manager validate /etc/tcpmon/fleet.json
for unit in tcpmon-agent tcpmon-manager; do
    check "$unit.service is valid" sh -c "systemd-analyze verify /lib/systemd/system/$unit.service 2>&1 | grep '^$unit' | grep . && exit 1 || exit 0"
    score=$(systemd-analyze security --offline=true "/lib/systemd/system/$unit.service" | sed -n 's/.*exposure level.*: \([0-9.]*\) .*/\1/p')
    check "$unit.service has an exposure level of $score, at most 2.0" awk "BEGIN { exit !($score <= 2.0) }"
done

# Start the programs as the units do, but without systemd. They keep their data in STATE_DIRECTORY.
start agent env STATE_DIRECTORY="$dir/agent" tcpmon-agent --listen 127.0.0.1:0
require "the agent listens" eventually 10 is_listening agent
sed "s/127.0.0.1:65432/$(address_of agent)/" /etc/tcpmon/fleet.json >"$dir/fleet.json"
cp "$dir/fleet.json" /etc/tcpmon/fleet.json
start manager env STATE_DIRECTORY="$dir/manager" tcpmon-manager serve --config /etc/tcpmon/fleet.json
manager=$pid
stored() { STATE_DIRECTORY=$dir/manager tcpmon-manager export | jq -n '[inputs | select(.target == "ssh")] | length'; }
has_stored() { [ "$(stored)" -ge 2 ]; }
require "results are stored" eventually 30 has_stored
before=$(stored)
check "the package is upgraded" dpkg --force-confdef --force-confold -i "$package"
check "the upgrade keeps the configuration" cmp "$dir/fleet.json" /etc/tcpmon/fleet.json
check "the upgrade keeps the results" [ "$(stored)" -ge "$before" ]
stop "$manager"
check "the package is removed" dpkg -r tcpmon
check "its programs are deleted" sh -c '! command -v tcpmon-agent'
check "the configuration is kept" test -f /etc/tcpmon/fleet.json
check "the package is purged" dpkg --purge tcpmon
check "nothing is left in /etc" test ! -e /etc/tcpmon
summary
