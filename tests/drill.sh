#!/bin/sh
# Stops a test target, an agent and the manager, and times each alert:
#   sh tests/drill.sh RELEASE_DIR [LATE_MS]
# It starts two test servers, two agents and a manager on free ports of loopback. The manager notifies a program,
# and also a webhook if there is python3. This takes about half a minute. At the end, the drill prints a table, stops
# all programs and deletes their files. If an alert is late, missing or duplicated, the exit code is 1.
# LATE_MS is extra delay to tolerate on a busy machine.
set -eu

release=$(cd "${1:?usage: sh tests/drill.sh RELEASE_DIR [LATE_MS]}" && pwd) late=${2:-0}
# Settings of the fleet file; times are in milliseconds.
interval=2000 retry=500 down_after=3 up_after=2 group_wait=500
# The first failed probe comes at most one interval after the fault, followed by the rechecks and `group_wait`. One
# second is allowed for everything else.
down_max=$((interval + (down_after - 1) * retry + group_wait + 1000))
up_max=$((interval + (up_after - 1) * retry + group_wait + 1000))
# The results of a killed agent remain valid for three more intervals.
alone_max=$((down_max + 3 * interval))
# The manager detects a killed agent when the connection breaks, and its return at the next reconnect attempt.
away_max=$((group_wait + 2000))
back_max=$((group_wait + 15000))
dir=$(mktemp -d "${TMPDIR:-/tmp}/tcpmon-drill.XXXXXX")
pids=

finish() {
    status=$?
    trap - EXIT INT TERM HUP
    for pid in $pids; do kill -9 "$pid" 2>/dev/null || :; done
    for pid in $pids; do wait "$pid" 2>/dev/null || :; done
    rm -rf "$dir"
    exit "$status"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
trap 'exit 129' HUP

say() { printf '%s\n' "$*"; }

die() {
    say "drill: $*"
    for log in "$dir"/*.log; do
        [ -s "$log" ] || continue
        say "--- ${log##*/}"
        tail -n 15 "$log"
    done
    exit 1
}

# If `date` lacks millisecond support, use whole seconds and extend the limits by one second.
if date +%3N | grep -q '^[0-9][0-9][0-9]$'; then
    now_ms() { date +%s%3N; }
    slack=0
else
    now_ms() { echo $(($(date +%s) * 1000)); }
    slack=1000
fi
rest() { sleep 0.05 2>/dev/null || sleep 1; }

# start NAME PROGRAM ARG...: starts a program in the background. It writes to NAME.out and NAME.log.
start() {
    name=$1
    shift
    # `address` may read this file before the program starts.
    : >"$dir/$name.out"
    "$@" >"$dir/$name.out" 2>"$dir/$name.log" &
    started=$!
    pids="$pids $started"
}

# stop PID: kills a program, as a power cut would.
stop() {
    kill -9 "$1"
    wait "$1" 2>/dev/null || :
    # Forget the PID, which may be reused before cleanup.
    left=
    for pid in $pids; do [ "$pid" = "$1" ] || left="$left $pid"; done
    pids=$left
}

# address NAME: waits until NAME listens, and sets $address.
address() {
    give_up=$(($(now_ms) + 20000 + 10 * late))
    address=
    while [ -z "$address" ]; do
        [ "$(now_ms)" -lt "$give_up" ] || die "$1 did not start"
        address=$(sed -n 's/^listening on //p' "$dir/$1.out")
        rest
    done
}

server() {
    start "$1" "$release/tcpmon-server" --quiet --listen "$2"
    server=$started
}

agent() {
    start "$1" "$release/tcpmon-agent" --listen "$2" --name "$1" --data "$dir/data-$1"
    agent=$started
}

# arrivals RECEIVER: prints one line per alert, with the arrival time in ms and the subject.
arrivals() { cat "$dir/$1.got" 2>/dev/null || :; }

bad=0
table=

# expect RECEIVER LIMIT_MS PATTERN: waits for the receiver's next matching alert. The delay is measured from $broke.
expect() {
    give_up=$((broke + $2 + slack + late + 10000))
    while :; do
        found=$(arrivals "$1" | grep "$3" | tail -n +"$(($(count "$1" "$3") + 1))" | head -n 1)
        [ -z "$found" ] || break
        if [ "$(now_ms)" -ge "$give_up" ]; then
            row "$1" "$3" "never" "$2" MISSING
            return
        fi
        rest
    done
    took=$((${found%% *} - broke))
    verdict=ok
    [ "$took" -le $(($2 + slack + late)) ] || verdict=LATE
    # An alert that arrived before the fault is a duplicate.
    [ "$took" -ge "-$slack" ] || verdict=EARLY
    say "    $(printf '%6s' "$took") ms  $1: ${found#* }"
    seen "$1" "$3"
    row "$1" "${found#* }" "$took ms" "$2" "$verdict"
}

row() {
    [ "$5" = ok ] || bad=$((bad + 1))
    table="$table$(printf '%-8s %-42.42s %9s %9s  %s' "$1" "$2" "$3" "$4 ms" "$5")
"
}

# count RECEIVER PATTERN: how many of the matching alerts `expect` has found so far. `seen` adds one.
count() { cat "$dir/$1.$(printf '%s' "$2" | tr ' ' _).seen" 2>/dev/null | wc -l; }
seen() { echo x >>"$dir/$1.$(printf '%s' "$2" | tr ' ' _).seen"; }

# The webhook's server writes the same lines as notify.sh.
cat >"$dir/hook.py" <<'PY'
import http.server, json, sys, time
class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with open(sys.argv[1], "a") as got:
            got.write("%d %s\n" % (time.time() * 1000, message["subject"]))
        self.send_response(204)
        self.end_headers()
    def log_message(self, *words):
        pass
server = http.server.HTTPServer(("127.0.0.1", 0), Hook)
print("listening on 127.0.0.1:%d" % server.server_port, flush=True)
server.serve_forever()
PY
cat >"$dir/notify.sh" <<NOTIFY
#!/bin/sh
$(command -v date >/dev/null && [ "$slack" = 0 ] && echo 'at=$(date +%s%3N)' || echo 'at=$(date +%s)000')
echo "\$at \$TCPMON_SUBJECT" >>"$dir/program.got"
NOTIFY
chmod +x "$dir/notify.sh"

receivers=program
hook=
if command -v python3 >/dev/null 2>&1; then
    start hook python3 "$dir/hook.py" "$dir/webhook.got"
    address hook
    receivers="program webhook"
    hook=", { \"name\": \"webhook\", \"webhook\": \"http://$address/\", \"group_wait\": \"${group_wait}ms\" }"
else
    say "skipped: the webhook, because there is no python3"
fi

server shop 127.0.0.1:0; shop=$server
address shop; shop_at=$address
server blog 127.0.0.1:0
address blog; blog_at=$address
agent attic 127.0.0.1:0; attic=$agent
address attic; attic_at=$address
agent cellar 127.0.0.1:0
address cellar; cellar_at=$address
cat >"$dir/fleet.json" <<FLEET
{
  "agents":   [ { "name": "attic", "address": "$attic_at" }, { "name": "cellar", "address": "$cellar_at" } ],
  "defaults": { "interval": "${interval}ms", "timeout": "1s", "retry_interval": "${retry}ms", "down_after": $down_after, "up_after": $up_after },
  "targets":  [ { "name": "shop", "address": "$shop_at" }, { "name": "blog", "address": "$blog_at" } ],
  "alerts":   [ { "name": "program", "run": ["./notify.sh"], "group_wait": "${group_wait}ms" }$hook ]
}
FLEET
start manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$dir/data-manager"
manager=$started
status() { "$release/tcpmon-manager" status --json --data "$dir/data-manager"; }
give_up=$(($(now_ms) + 20000 + 10 * late))
until [ "$(status 2>/dev/null | grep -o '"name":"[a-z]*","state":"up","at":[0-9]' | wc -l)" = 4 ]; do
    [ "$(now_ms)" -lt "$give_up" ] || die "not all targets came up"
    rest
done
say "Two agents probe the targets shop and blog every $interval ms. Both targets are up."

say "Stopping the target shop:"
broke=$(now_ms)
stop "$shop"
for to in $receivers; do expect "$to" "$down_max" "shop down"; done

say "Starting shop again:"
broke=$(now_ms)
server shop-again "$shop_at"; shop=$server
for to in $receivers; do expect "$to" "$up_max" "shop up"; done

say "Killing the agent attic:"
broke=$(now_ms)
stop "$attic"
for to in $receivers; do expect "$to" "$away_max" "attic: no contact"; done

say "Stopping shop, while only the agent cellar probes it:"
broke=$(now_ms)
stop "$shop"
for to in $receivers; do expect "$to" "$alone_max" "shop down"; done

# Wait until all deliveries are saved, or the manager would resend those alerts after being killed.
give_up=$(($(now_ms) + 20000 + 10 * late))
for to in $receivers; do
    until grep -q '"delivered":4,' "$dir/data-manager/alerts/$to.json"; do
        [ "$(now_ms)" -lt "$give_up" ] || die "the manager did not save that $to got four alerts"
        rest
    done
done

say "Killing the manager, starting shop, and then starting the manager again:"
stop "$manager"
server shop-at-last "$shop_at"
address shop-at-last
broke=$(now_ms)
start manager-again "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$dir/data-manager"
for to in $receivers; do expect "$to" $((up_max + 1000)) "shop up"; done

say "Starting the agent attic again:"
broke=$(now_ms)
agent attic "$attic_at"
for to in $receivers; do expect "$to" "$back_max" "attic is back"; done

# Duplicates would arrive a little later.
sleep 2
for to in $receivers; do
    came=$(arrivals "$to" | wc -l)
    [ "$came" -eq 6 ] || row "$to" "$came alerts in total, not 6" - - WRONG
done

say
printf '%-8s %-42s %9s %9s\n%s' RECEIVER ALERT AFTER "AT MOST" "$table"
if [ "$bad" -gt 0 ]; then
    die "failed checks: $bad"
fi
say "Every alert arrived once, and in time."
