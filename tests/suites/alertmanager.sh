#!/bin/sh
# Checks with Alertmanager that an acknowledged outage stays open, and that a recovery survives its restart
# Needs: curl faketime python3 prometheus-alertmanager jq
# An alert expires an hour after it was sent. To spare that wait, the manager's clock is at first almost an hour behind.
# Alertmanager keeps alerts in memory and persists only its notification log, so the manager resends a resolved alert,
# first after five minutes. All programs run on loopback with private files.
set -eu

cd "$(dirname "$0")/../.."
release=${1:-$(make -s programs)}
# Ports that only this script uses.
agent=28532 target=28533 alertmanager=28093
. tests/rig.sh
begin alertmanager curl faketime python3 prometheus-alertmanager jq

# This is Alertmanager's receiver.
start_webhook hook 127.0.0.1:0

# Alertmanager waits a minute before notifying of a change, which leaves time to stop it.
cat >"$dir/alertmanager.yml" <<END
route: { receiver: hook, group_wait: 1s, group_interval: 1m, repeat_interval: 1h }
receivers: [ { name: hook, webhook_configs: [ { url: 'http://$(address_of hook)/' } ] } ]
END
alertmanager() {
    start alertmanager prometheus-alertmanager --config.file="$dir/alertmanager.yml" --storage.path="$dir/alertmanager" \
        --web.listen-address=127.0.0.1:$alertmanager --cluster.listen-address=
    require "Alertmanager is ready" eventually 30 curl -fsS http://127.0.0.1:$alertmanager/-/ready
}
# alerts FILTER: applies jq's filter to the alerts. The API lists only unresolved ones.
alerts() { curl -fsS http://127.0.0.1:$alertmanager/api/v2/alerts | jq -rc "$1"; }
has_label() { holds alerts "any(.labels.$1 == \"$2\")"; }
fires() { has_label target shop; }
expires_at() { date -d "$(alerts 'last.endsAt')" +%s; }
is_renewed() { [ "$(expires_at)" -gt "$1" ]; }
is_over() { holds alerts '. == []'; }
told() { holds messages hook "any(.message.status == \"$1\")"; }

alertmanager
running=$pid
start agent "$release/tcpmon-agent" --listen 127.0.0.1:$agent --name attic --data "$dir/agent"
cat >"$dir/fleet.json" <<END
{ "agents": [ { "name": "attic", "address": "127.0.0.1:$agent" } ],
  "defaults": { "interval": "1s" },
  "targets": [ { "name": "shop", "address": "127.0.0.1:$target", "group": "town", "tags": [ "prod", "web" ] } ],
  "alerts": [ { "name": "ops", "webhook": "http://127.0.0.1:$alertmanager/api/v2/alerts", "body": "alertmanager",
                "group_wait": "0s" } ] }
END
# serve [VARIABLE=VALUE...]: starts the manager with these variables.
serve() { start manager env "$@" "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$data"; }
# The program faketime could name its library, but fails if an earlier run has left a semaphore for its process ID.
serve LD_PRELOAD="$(dpkg -L libfaketime | grep 'libfaketimeMT.so.1$')" FAKETIME=-3540s FAKETIME_DONT_FAKE_MONOTONIC=1
behind=$pid
require "Alertmanager has the alert" eventually 60 fires
require "it has the group" has_label group town
require "it has the tags" has_label tags prod,web
require "its receiver is told that shop is down" eventually 60 told firing

# Somebody acknowledges the outage, and then renames and regroups the target.
manager silence shop --until-up
sed -i 's/"name": "shop"/"name": "store"/; s/"town"/"city"/' "$dir/fleet.json"
manager reload
expiry=$(expires_at)
stop "$behind"
serve
require "the alert is renewed" eventually 40 is_renewed "$expiry"
# Alertmanager would announce the end within its group_interval.
require "its first expiry is near" [ $((expiry + 65)) -lt $(($(date +%s) + 180)) ]
sleep_until $(((expiry + 66) * 1000))
require "it still fires under its first name" fires
require "it is still in its first group" has_label group town
check_equal "messages during the outage" "$(messages hook length)" 1

start server "$release/tcpmon-server" --quiet --listen 127.0.0.1:$target
require "Alertmanager knows that it is over" eventually 60 is_over
stop "$running"
require "it was stopped before it told its receiver" not told resolved
alertmanager
require "after its restart, the receiver is told that shop is up" eventually 420 told resolved
check_equal "all messages" "$(messages hook length)" 2
summary
