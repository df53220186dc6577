#!/bin/sh
# Checks with Alertmanager that an acknowledged outage stays open, and that a recovery survives its restart
# Needs: curl faketime python3 prometheus-alertmanager
# For: src/model/alert src/net/delivery src/manager/alerts
# An alert expires an hour after it was sent. To spare that wait, the manager's clock is at first almost an hour behind.
# Alertmanager keeps alerts in memory and persists only its notification log, so the manager resends a resolved alert,
# first after five minutes. All programs run on loopback with private files.
set -eu

cd "$(dirname "$0")/../.."
release=${1:-$(make -s programs)}
dir=$(mktemp -d) pids=
# Ports that only this script uses.
agent=28532 target=28533 alertmanager=28093 hook=28094

finish() {
    status=$?
    trap - EXIT INT TERM HUP
    for pid in $pids; do kill "$pid" 2>/dev/null || :; done
    for pid in $pids; do wait "$pid" 2>/dev/null || :; done
    [ "$status" = 0 ] || tail -n 20 "$dir"/*.log
    rm -rf "$dir"
    exit "$status"
}
trap finish EXIT
trap 'exit 1' INT TERM HUP

# start NAME COMMAND...: starts a program in the background. $pid is its process, and NAME.log its output.
start() {
    name=$1
    shift
    "$@" >>"$dir/$name.log" 2>&1 &
    pid=$!
    pids="$pids $pid"
}

# within SECONDS WHAT COMMAND...: waits until the command succeeds.
within() {
    left=$1 what=$2
    shift 2
    until "$@" >/dev/null 2>&1; do
        left=$((left - 1))
        [ "$left" -gt 0 ] || { echo "FAILED: $what: timed out"; exit 1; }
        sleep 1
    done
    echo "ok: $what"
}

# Prints the states that Alertmanager sent to its receiver, one per line.
cat >"$dir/hook.py" <<'END'
import http.server, json, sys
class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        print(body["status"], body["commonLabels"], flush=True)
        self.send_response(200)
        self.end_headers()
    def log_message(self, *_): pass
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Hook).serve_forever()
END
start hook python3 "$dir/hook.py" $hook

# Alertmanager waits a minute before notifying of a change, which leaves time to stop it.
cat >"$dir/alertmanager.yml" <<END
route: { receiver: hook, group_wait: 1s, group_interval: 1m, repeat_interval: 1h }
receivers: [ { name: hook, webhook_configs: [ { url: 'http://127.0.0.1:$hook/' } ] } ]
END
alertmanager() {
    start alertmanager prometheus-alertmanager --config.file="$dir/alertmanager.yml" --storage.path="$dir/alertmanager" \
        --web.listen-address=127.0.0.1:$alertmanager --cluster.listen-address=
    within 30 "Alertmanager is ready" curl -fsS http://127.0.0.1:$alertmanager/-/ready
}
# The API lists only unresolved alerts.
alerts() { curl -fsS http://127.0.0.1:$alertmanager/api/v2/alerts; }
fires() { alerts | grep -q '"target":"shop"'; }
has_label() { alerts | grep -qF "$1"; }
expires_at() { date -d "$(alerts | sed 's/.*"endsAt":"\([^"]*\)".*/\1/')" +%s; }
is_renewed() { [ "$(expires_at)" -gt "$1" ]; }
is_after() { [ "$(date +%s)" -gt "$1" ]; }
is_over() { [ "$(alerts)" = "[]" ]; }
told() { grep -q "^$1" "$dir/hook.log"; }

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
# manager [VARIABLE=VALUE...]: starts the manager with these variables.
manager() { start manager env "$@" "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$dir/manager"; }
manager LD_PRELOAD="$(faketime -m -f +0 printenv LD_PRELOAD)" FAKETIME=-3540s FAKETIME_DONT_FAKE_MONOTONIC=1
behind=$pid
within 60 "Alertmanager has the alert" fires
within 1 "it has the group" has_label '"group":"town"'
within 1 "it has the tags" has_label '"tags":"prod,web"'
within 60 "its receiver is told that shop is down" told firing

# Somebody acknowledges the outage, and then renames and regroups the target.
"$release/tcpmon-manager" silence shop --until-up --data "$dir/manager"
sed -i 's/"name": "shop"/"name": "store"/; s/"town"/"city"/' "$dir/fleet.json"
"$release/tcpmon-manager" reload --data "$dir/manager"
expiry=$(expires_at)
kill "$behind"
wait "$behind" || :
manager
within 40 "the alert is renewed" is_renewed "$expiry"
# Alertmanager would announce the end within its group_interval.
within 180 "its first expiry has passed" is_after $((expiry + 65))
within 1 "it still fires under its first name" fires
within 1 "it is still in its first group" has_label '"group":"town"'
[ "$(wc -l <"$dir/hook.log")" = 1 ] || { echo "FAILED: told again during the outage"; exit 1; }

start server "$release/tcpmon-server" --quiet --listen 127.0.0.1:$target
within 60 "Alertmanager knows that it is over" is_over
kill "$running"
wait "$running" || :
! told resolved || { echo "FAILED: stopped too late"; exit 1; }
alertmanager
within 420 "after its restart, the receiver is told that shop is up" told resolved
[ "$(wc -l <"$dir/hook.log")" = 2 ] || { echo "FAILED: told more than twice"; cat "$dir/hook.log"; exit 1; }
