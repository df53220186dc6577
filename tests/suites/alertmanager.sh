#!/bin/sh
# Restarts Alertmanager just after a recovery, and checks that its receivers are still notified
# Needs: curl python3 prometheus-alertmanager
# For: src/model/alert src/net/delivery src/manager/alerts
# Alertmanager keeps alerts in memory and persists only its notification log, so the manager resends a resolved alert,
# first after five minutes. All programs run on loopback with private files.
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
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
fires() { alerts | grep -q shop; }
is_over() { [ "$(alerts)" = "[]" ]; }
told() { grep -q "^$1" "$dir/hook.log"; }

alertmanager
running=$pid
start agent "$release/tcpmon-agent" --listen 127.0.0.1:$agent --name attic --data "$dir/agent"
cat >"$dir/fleet.json" <<END
{ "agents": [ { "name": "attic", "address": "127.0.0.1:$agent" } ],
  "defaults": { "interval": "1s" },
  "targets": [ { "name": "shop", "address": "127.0.0.1:$target" } ],
  "alerts": [ { "name": "ops", "webhook": "http://127.0.0.1:$alertmanager/api/v2/alerts", "body": "alertmanager",
                "group_wait": "0s" } ] }
END
start manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$dir/manager"
within 60 "Alertmanager has the alert" fires
within 60 "its receiver is told that shop is down" told firing

start server "$release/tcpmon-server" --quiet --listen 127.0.0.1:$target
within 60 "Alertmanager knows that it is over" is_over
kill "$running"
wait "$running" || :
! told resolved || { echo "FAILED: stopped too late"; exit 1; }
alertmanager
within 420 "after its restart, the receiver is told that shop is up" told resolved
[ "$(wc -l <"$dir/hook.log")" = 2 ] || { echo "FAILED: told more than twice"; cat "$dir/hook.log"; exit 1; }
