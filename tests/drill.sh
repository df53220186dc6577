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
cd "$(dirname "$0")/.."
. tests/rig.sh
begin drill

# If `date` has only whole seconds, extend the limits by one.
if date +%3N | grep -q '^[0-9][0-9][0-9]$'; then slack=0; else slack=1000; fi
patience_s=$((20 + late / 100))

# address NAME: waits until NAME listens, and sets $address.
address() {
    eventually "$patience_s" is_listening "$1" || die "$1 did not start"
    address=$(address_of "$1")
}

server() {
    start "$1" "$release/tcpmon-server" --quiet --listen "$2"
    server=$pid
}

agent() {
    start "$1" "$release/tcpmon-agent" --listen "$2" --name "$1" --data "$dir/data-$1"
    agent=$pid
}

# arrivals RECEIVER NAME STATE: prints the messages that announce this state of a target or agent. This doesn't use jq,
# so that the drill needs nothing but the programs.
arrivals() { grep -E "\"(target|agent)\":\"$2\",[^{]*\"state\":\"$3\"" "$dir/$1.jsonl" || :; }

bad=0
table=

# find_next RECEIVER NAME STATE: sets $found to the first such message that `expect` hasn't seen yet, if there is one.
find_next() {
    touch "$dir/$1.$2.$3.seen"
    found=$(arrivals "$@" | sed -n "$(($(wc -l <"$dir/$1.$2.$3.seen") + 1))p")
    [ -n "$found" ]
}

# expect RECEIVER LIMIT_MS NAME STATE: waits for the receiver's next such alert. The delay is measured from $broke.
expect() {
    if ! eventually $(((broke + $2 + slack + late + 10000 - $(now_ms)) / 1000)) find_next "$1" "$3" "$4"; then
        row "$1" "$3 $4" "never" "$2" MISSING
        return
    fi
    echo >>"$dir/$1.$3.$4.seen"
    arrived=$(printf '%s\n' "$found" | sed 's/^{"arrived":\([0-9]*\).*/\1/')
    subject=$(printf '%s\n' "$found" | sed 's/.*"subject":"\([^"]*\)".*/\1/')
    took=$((arrived - broke))
    verdict=ok
    [ "$took" -le $(($2 + slack + late)) ] || verdict=LATE
    # An alert that arrived before the fault is a duplicate.
    [ "$took" -ge "-$slack" ] || verdict=EARLY
    echo "    $(printf '%6s' "$took") ms  $1: $subject"
    row "$1" "$subject" "$took ms" "$2" "$verdict"
}

row() {
    [ "$5" = ok ] || bad=$((bad + 1))
    table="$table$(printf '%-8s %-42.42s %9s %9s  %s' "$1" "$2" "$3" "$4 ms" "$5")
"
}

write_receiver program
receivers=program
hook=
if command -v python3 >/dev/null 2>&1; then
    start_webhook webhook 127.0.0.1:0
    receivers="program webhook"
    hook=", { \"name\": \"webhook\", \"webhook\": \"http://$(address_of webhook)/\", \"group_wait\": \"${group_wait}ms\" }"
else
    echo "skipped: the webhook, because there is no python3"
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
  "alerts":   [ { "name": "program", "run": ["./program.sh"], "group_wait": "${group_wait}ms" }$hook ]
}
FLEET
start manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$data"
manager=$pid
all_up() { [ "$(manager status --json 2>/dev/null | grep -o '"name":"[a-z]*","state":"up","at":[0-9]' | wc -l)" -eq 4 ]; }
eventually "$patience_s" all_up || die "not all targets came up"
echo "Two agents probe the targets shop and blog every $interval ms. Both targets are up."

echo "Stopping the target shop:"
broke=$(now_ms)
stop "$shop"
for to in $receivers; do expect "$to" "$down_max" shop down; done

echo "Starting shop again:"
broke=$(now_ms)
server shop-again "$shop_at"; shop=$server
for to in $receivers; do expect "$to" "$up_max" shop up; done

echo "Killing the agent attic:"
broke=$(now_ms)
stop "$attic"
for to in $receivers; do expect "$to" "$away_max" attic away; done

echo "Stopping shop, while only the agent cellar probes it:"
broke=$(now_ms)
stop "$shop"
for to in $receivers; do expect "$to" "$alone_max" shop down; done

# Wait until all deliveries are saved, or the manager would resend those alerts after being killed.
for to in $receivers; do
    eventually "$patience_s" grep -q '"delivered":4,' "$data/alerts/$to.json" || die "the manager did not save that $to got four alerts"
done

echo "Killing the manager, starting shop, and then starting the manager again:"
stop "$manager"
server shop-at-last "$shop_at"
address shop-at-last
broke=$(now_ms)
start manager-again "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$data"
for to in $receivers; do expect "$to" $((up_max + 1000)) shop up; done

echo "Starting the agent attic again:"
broke=$(now_ms)
agent attic "$attic_at"
for to in $receivers; do expect "$to" "$back_max" attic connected; done

# Duplicates would arrive a little later.
sleep 2
for to in $receivers; do
    came=$(wc -l <"$dir/$to.jsonl")
    [ "$came" -eq 6 ] || row "$to" "$came alerts in total, not 6" - - WRONG
done

echo
printf '%-8s %-42s %9s %9s\n%s' RECEIVER ALERT AFTER "AT MOST" "$table"
if [ "$bad" -gt 0 ]; then
    die "failed checks: $bad"
fi
echo "Every alert arrived once, and in time."
