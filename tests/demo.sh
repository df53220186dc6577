#!/bin/sh
# Shows a few test targets on loopback in the live view:
#   sh tests/demo.sh PROGRAM_DIR
# In a terminal, it runs until you press Enter. Otherwise it prints the first records as JSON lines, and then the
# table of states on standard error. On exit, it stops all programs and deletes their files.
set -eu

programs=${1:?usage: sh tests/demo.sh PROGRAM_DIR}
dir=$(mktemp -d "${TMPDIR:-/tmp}/tcpmon-demo.XXXXXX")
pids=
finish() {
    trap - EXIT
    for pid in $pids; do kill "$pid" 2>/dev/null || :; done
    wait
    rm -rf "$dir"
}
trap finish EXIT
trap 'exit 130' INT TERM HUP

# server NAME OPTION...: starts a test server on a free port, and sets $address.
server() {
    name=$1
    shift
    : >"$dir/$name"
    # Keep the server's log out of the live view.
    "$programs/tcpmon-server" --quiet --listen 127.0.0.1:0 "$@" >"$dir/$name" 2>"$dir/log" &
    pids="$pids $!"
    until address=$(sed -n 's/^listening on //p' "$dir/$name") && [ -n "$address" ]; do
        kill -0 $! 2>/dev/null || { cat "$dir/log" >&2 && exit 1; }
        sleep 0.1 2>/dev/null || sleep 1
    done
}

# Succeeds once each target is up or down, or has a reason to be neither, as on a machine without ping or curl.
has_states() {
    states=$("$programs/tcpmon-manager" status --json --data "$dir/data") &&
        ! printf '%s\n' "$states" | grep -Eq '"state":"unknown","at":[^}]*"why":(null|"refused")'
}

server web; web=$address
server mail; mail=$address
server restarting --flap 20s,10s; restarting=$address
# Nothing listens on port 1, so the printer and the name server are down.
cat >"$dir/fleet.json" <<END
{ "defaults": { "interval": "2s" },
  "targets": [ "web $web", "mail $mail", "restarting $restarting", "printer 127.0.0.1:1",
               "router ping://127.0.0.1", "pihole dns://127.0.0.1:1/example.org", "backup heartbeat:1d" ] }
END
"$programs/tcpmon-manager" serve --config "$dir/fleet.json" --data "$dir/data" --http 127.0.0.1:0 >"$dir/log" 2>&1 &
pids="$pids $!"
until "$programs/tcpmon-manager" status --check --data "$dir/data" >/dev/null 2>&1; do
    kill -0 $! 2>/dev/null || { cat "$dir/log" >&2 && exit 1; }
    sleep 0.1 2>/dev/null || sleep 1
done
# Report a successful backup, as a job would. Without curl, the heartbeat keeps waiting for its first call.
if command -v curl >/dev/null; then
    url=$("$programs/tcpmon-manager" status backup --data "$dir/data" | sed -n 's#.* \(http://[^ ]*\)/[$]?.*#\1#p')
    curl -fs --noproxy '*' --retry 5 "$url" >/dev/null || :
fi
if [ -t 0 ] && [ -t 1 ]; then
    "$programs/tcpmon-manager" watch --data "$dir/data"
else
    "$programs/tcpmon-manager" watch --data "$dir/data" | head -n 24
    until has_states; do
        kill -0 $! 2>/dev/null || { cat "$dir/log" >&2 && exit 1; }
        sleep 1
    done
    "$programs/tcpmon-manager" status --data "$dir/data" >&2
fi
command -v tcpmon-manager >/dev/null || echo "To install tcpmon: make build && sudo make install" >&2
echo "To watch your own: tcpmon-manager watch NAME=HOST:PORT" >&2
