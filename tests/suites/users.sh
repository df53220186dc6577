#!/bin/sh
# Uses one manager as root, the service user and an unrelated user, and checks that none gains another's rights
# Needs: root python3
# The service's user owns a data directory that only root can enter from outside, as with systemd's dynamic users.
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
service=61001 stranger=61002
. tests/rig.sh
begin users root python3 setpriv
chmod 755 "$dir"

# says TEXT COMMAND...: whether the command prints this text.
says() {
    text=$1
    shift
    said=$("$@" 2>&1) || :
    echo "$said"
    case $said in *"$text"*) ;; *) return 1 ;; esac
}
within() { eventually 10 "$@"; }
as() {
    user=$1
    shift
    setpriv --reuid="$user" --regid="$user" --clear-groups "$@"
}
# As root, in another directory.
manager() { (cd "$dir/here" && "$release/tcpmon-manager" "$@" --data "$dir/data"); }
agent() { (cd "$dir/here" && "$release/tcpmon-agent" "$@" --data "$dir/agent"); }
# Whether everything in a directory belongs to the service's user.
is_services() { [ -z "$(find "$1/" ! -uid $service)" ]; }
serve() {
    start serve env -C "$dir/here" "$release/tcpmon-manager" serve --config ../etc/fleet.json --data "$dir/data" "$@"
    serving=$pid
    within manager status --check
}

cat >"$dir/terminal.py" <<'PY'
"""Runs a command on a terminal of its own."""
import os, pty, signal, sys
pid, terminal = pty.fork()
if pid == 0:
    # nohup may have started this test.
    signal.signal(signal.SIGHUP, signal.SIG_DFL)
    os.execvp(sys.argv[1], sys.argv[1:])
try:
    while said := os.read(terminal, 9999):
        os.write(1, said)
except OSError:
    pass
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
PY
on_terminal() { cd "$dir/here" && exec python3 "$dir/terminal.py" "$release/tcpmon-manager" "$@" --data "$dir/data"; }

mkdir "$dir/etc" "$dir/here" "$dir/theirs"
(umask 077 && mkdir "$dir/private" && mkdir "$dir/private/data" "$dir/private/agent")
ln -s private/data "$dir/data"
ln -s private/agent "$dir/agent"
chown $service:$service "$dir/private/data" "$dir/private/agent"
chown $stranger:$stranger "$dir/theirs"
echo '{ "targets": [ "nas 127.0.0.1:9" ] }' >"$dir/etc/fleet.json"
chown root:$service "$dir/etc/fleet.json"
chmod 640 "$dir/etc/fleet.json"

check "root starts the manager by hand" serve --listen 127.0.0.1:0
check "it runs as the service's user" [ "$(stat -c %u "/proc/$serving")" = $service ]
check "it keeps its name" [ "$(cat "/proc/$serving/comm")" = tcpmon-manager ]
check "root adds a target" manager add web=127.0.0.1:22
check "the fleet file keeps owner, group and mode" [ "$(stat -c %u:%g:%a "$dir/etc/fleet.json")" = 0:$service:640 ]
check "the manager loads it" within says web manager status
mv "$dir/etc/fleet.json" "$dir/etc/moved.json"
check "root's edit is refused while the manager's fleet file is missing" says "fleet file is missing" manager add db=127.0.0.1:24 --config "$dir/etc/fleet.json"
check "no new file replaces the fleet" [ ! -e "$dir/etc/fleet.json" ]
mv "$dir/etc/moved.json" "$dir/etc/fleet.json"
check "the manager accepts the restored file" manager reload
for words in status report audit export "silence web --for 1h" silence "unsilence web"; do
    # shellcheck disable=SC2086
    check "root uses $words" manager $words
done
check "root invites an agent" says "tcpmon-agent join" manager invite attic --public-address 127.0.0.1:1
check "root revokes it" manager revoke attic
check "the menu of root shows the manager" says "A manager is already running" sh -c "echo 4 | '$release/tcpmon-manager' --data '$dir/data'"
check "all data is the service's" is_services "$dir/data"
stop "$serving"
check "without the manager, root's menu starts none" says "no manager is running" sh -c "echo 4 | '$release/tcpmon-manager' --data '$dir/data'"
check "without the manager, root adds a target" manager add more=127.0.0.1:23
chown root:root "$dir/etc/fleet.json"
chmod 644 "$dir/etc/fleet.json"
check "a secret that would lock the manager out is refused" says "chgrp $service" sh -c "! '$release/tcpmon-manager' add 'api=http://127.0.0.1:9/?token=a' --data '$dir/data' 2>&1"
mkdir "$dir/unused" && chown $service:$service "$dir/unused"
check "also before the manager's first start" not "$release/tcpmon-manager" add 'api=http://127.0.0.1:9/?token=a' --config "$dir/etc/fleet.json" --data "$dir/unused"
check "so is a possible secret" not manager add 'list=http://127.0.0.1:9/?page=2'
check "a webhook's URL is accepted" manager set alert:chat webhook=http://127.0.0.1:9/topic
check "it is in a private file" sh -c "! grep topic '$dir/etc/fleet.json' && grep topic '$dir/data/chat.url'"
check "the fleet file stays readable" [ "$(stat -c %a "$dir/etc/fleet.json")" = 644 ]
chgrp $service "$dir/etc/fleet.json"
check "an unrelated edit works" manager remove more
check "and leaves the file readable" [ "$(stat -c %a "$dir/etc/fleet.json")" = 644 ]
check "the manager's group lets a new secret make it private" manager add 'feed=http://127.0.0.1:9/?page=3'
check "the fleet file is private" [ "$(stat -c %a "$dir/etc/fleet.json")" = 640 ]
check "without the manager, root reads reports" manager report
echo '{"alerts":[{"name":"ops","run":["true"]}]}' >"$dir/trial.json"
chmod 600 "$dir/trial.json"
check "root rehearses with a file that only root can read" says RECEIVER manager rehearse "$dir/trial.json"
check "all data is still the service's" is_services "$dir/data"
check "the service's user starts it again" as $service sh -c "cd / && exec '$release/tcpmon-manager' validate '$dir/etc/fleet.json'"

# Files planted by the service user must not redirect root to other paths.
echo '{}' >"$dir/etc/other.json"
chmod 600 "$dir/etc/other.json"
ln -sf "$dir/etc/other.json" "$dir/private/data/fleet.json"
printf %s "$dir/private/data/fleet.json" >"$dir/private/data/fleet"
chown -h $service "$dir/private/data/fleet.json" "$dir/private/data/fleet"
check "a planted path leads root to no other file" sh -c "cd '$dir/here' && ! '$release/tcpmon-manager' add x=127.0.0.1:1 --data '$dir/data' || [ \"\$(cat '$dir/etc/other.json')\" = '{}' ]"
check "the other file is as it was" [ "$(cat "$dir/etc/other.json")" = '{}' ]
rm -f "$dir/private/data/fleet.json" "$dir/private/data/fleet" "$dir/here/fleet.json"
mkfifo "$dir/private/data/fleet"
check "a planted pipe does not hold root up" sh -c "cd '$dir/here'; timeout 10 '$release/tcpmon-manager' report --data '$dir/data'; [ \$? != 124 ]"
rm "$dir/private/data/fleet"
echo '{ "targets": [], "alerts": [ { "name": "x", "run": ["sh", "-c", "env >ran"] } ] }' >"$dir/private/data/own.json"
printf %s "$dir/data/own.json" >"$dir/private/data/fleet"
chown $service "$dir/private/data/own.json" "$dir/private/data/fleet"
SECRET=hidden manager alert test x >/dev/null 2>&1 || :
check "root runs no program of the service's user" [ "$(stat -c %u "$dir/private/data/ran")" = $service ]
check "that user sees nothing of root's environment" not grep -q hidden "$dir/private/data/ran"
echo '{ "alerts": [ { "name": "x", "run": ["sh", "-c", "(: </dev/tty) 2>/dev/null && echo got a terminal >&2; id -u >ran"] } ] }' >"$dir/private/data/own.json"
keeps_terminal() { rm -f "$dir/private/data/ran" && (on_terminal alert test x) >"$dir/shown" && [ "$(cat "$dir/private/data/ran")" = $service ] && ! grep "got a terminal" "$dir/shown" "$dir/serve.out" "$dir/serve.log"; }
check "nor does a program of that user get root's terminal" keeps_terminal
start serve on_terminal serve
serving=$pid
within manager status --check
check "nor if root starts the manager on one" keeps_terminal
stop "$serving"
check "that manager ends with its terminal" within not manager status --check
rm -f "$dir/private/data/own.json" "$dir/private/data/fleet" "$dir/private/data/ran"

# Root must neither follow nor block on anything that this user plants where commands look for files.
mkdir "$dir/etc/kept"
echo '{}' >"$dir/etc/kept/fleet.json"
chmod 600 "$dir/etc/kept/fleet.json"
kept() { find "$dir/etc" -printf '%p %i %m %U %T@ %s\n' | sort; }
touches_none() {
    before=$(kept)
    for words in status "add a=127.0.0.1:1" "remove nas" "invite a" "revoke a" "silence nas" report audit export "alert test x" validate; do
        # shellcheck disable=SC2086
        (cd "$dir/here" && timeout 10 "$release/tcpmon-manager" $words --data "$dir/data") </dev/null
        [ $? != 124 ] || { echo "$words waits" && return 1; }
        rm -f "$dir/here/fleet.json"
    done
    after=$(kept)
    [ "$before" = "$after" ]
}
for name in fleet control lock id keys alerts; do
    for what in "a link to a file" "a link to a directory" "a link to a device" "a pipe" "a directory" "a path" "a path through a link"; do
        place=$dir/private/data/$name
        rm -rf "$place"
        case $what in
        "a link to a file") ln -s "$dir/etc/kept/fleet.json" "$place" ;;
        "a link to a directory") ln -s "$dir/etc/kept" "$place" ;;
        "a link to a device") ln -s /dev/zero "$place" ;;
        "a pipe") mkfifo "$place" ;;
        "a directory") mkdir "$place" ;;
        "a path") printf %s "$dir/etc/kept/fleet.json" >"$place" ;;
        "a path through a link") ln -sfn "$dir/etc/kept" "$dir/private/data/way" && printf %s "$dir/data/way/new.json" >"$place" ;;
        esac
        chown -h $service:$service "$place"
        check "root is safe from $what as $name" touches_none
    done
    rm -rf "$place" "$dir/private/data/way"
done
mkdir "$dir/etc/roots"
echo mine >"$dir/etc/roots/lock"
ln -s "$dir/etc/roots" "$dir/theirs/link"
chown -h $stranger "$dir/theirs/link"
check "a planted directory leads root to none of root's" sh -c "cd '$dir/here'; ! timeout 5 '$release/tcpmon-manager' serve --config ../etc/fleet.json --data '$dir/theirs/link' && [ \"\$(ls '$dir/etc/roots')\" = lock ] && [ \"\$(cat '$dir/etc/roots/lock')\" = mine ]"
mkdir "$dir/tmp"
ln -s "$dir/etc/roots" "$dir/tmp/tcpmon-watch-x"
touch -h -d '1 hour ago' "$dir/tmp/tcpmon-watch-x"
touch -d '1 hour ago' "$dir/etc/roots"
(cd "$dir/here" && TMPDIR=$dir/tmp timeout 3 "$release/tcpmon-manager" watch 127.0.0.1:9 >/dev/null 2>&1) || :
check "nor does a planted temporary directory" [ "$(cat "$dir/etc/roots/lock")" = mine ]
cat >"$dir/control.py" <<'PY'
import os, socket, sys
os.chdir(sys.argv[1])
server = socket.socket(socket.AF_UNIX)
server.bind("control")
os.chown("control", int(sys.argv[2]), -1)
server.listen()
print("ready", flush=True)
while True:
    peer, _ = server.accept()
    peer.recv(9999)
    peer.sendall(b'"\\u001b]0;owned\\u0007 \\u001b[6n"\n')
    peer.close()
PY
rm -f "$dir/private/data/control"
start control python3 "$dir/control.py" "$dir/private/data" $service
hostile=$pid
within [ -s "$dir/control.out" ]
check "a planted socket can't write to root's terminal" sh -c "'$release/tcpmon-manager' status --data '$dir/data' >'$dir/shown'; grep -q owned '$dir/shown' && ! grep -q \"\$(printf '\\033')\" '$dir/shown'"
stop "$hostile"

# An agent joins as root.
check "the manager starts again" serve --listen 127.0.0.1:0
within is_listening serve
port=$(address_of serve | sed 's/.*://')
line=$(manager invite attic --public-address "127.0.0.1:$port" | cut -d "'" -f 2)
echo safe >"$dir/etc/victim"
ln -s "$dir/etc/victim" "$dir/private/agent/manager.key"
ln -s "$dir/etc/victim" "$dir/private/agent/manager.address"
chown -h $service "$dir/private/agent/manager.key" "$dir/private/agent/manager.address"
check "planted links do not lead root's join elsewhere" sh -c "cd '$dir/here'; '$release/tcpmon-agent' join '$line' --no-run --data '$dir/agent'; [ \"\$(cat '$dir/etc/victim')\" = safe ]"
rm "$dir/private/agent/manager.key" "$dir/private/agent/manager.address"
line=$(manager revoke attic >/dev/null && manager invite attic --public-address "127.0.0.1:$port" | cut -d "'" -f 2)
check "root's join works" agent join "$line" --no-run
check "what it leaves is the service's" is_services "$dir/agent"
stop "$serving"

# Directories owned by other users.
mkdir "$dir/theirs/etc"
chown $stranger "$dir/theirs/etc"
cp "$dir/etc/fleet.json" "$dir/theirs/etc"
chown root:$service "$dir/theirs/etc/fleet.json"
chmod 640 "$dir/theirs/etc/fleet.json"
check "root's fleet file in another's directory is changed only by that user" says "give it to that user" manager add b=127.0.0.1:2 --config "$dir/theirs/etc/fleet.json"
chown $stranger "$dir/theirs/etc/fleet.json"
check "who must not take it from its group" says "group $service would lose" manager add b=127.0.0.1:2 --config "$dir/theirs/etc/fleet.json"
chgrp $service "$dir/theirs/etc"
chmod g+s "$dir/theirs/etc"
check "and can edit it after the remedy" manager add b=127.0.0.1:2 --config "$dir/theirs/etc/fleet.json"
check "also that keeps owner, group and mode" [ "$(stat -c %u:%g:%a "$dir/theirs/etc/fleet.json")" = $stranger:$service:640 ]
(cd "$dir/here" && timeout 3 "$release/tcpmon-manager" serve --config ../etc/fleet.json --data "$dir/theirs/new/data" >/dev/null 2>&1) || :
check "a new data directory belongs to the owner of the one above it" [ "$(stat -c %u "$dir/theirs/new/data" "$dir/theirs/new" | sort -u)" = $stranger ]

# Edits by a user who can't give the new file its owner or group.
mkdir -m 777 "$dir/shared"
cp "$release/tcpmon-manager" "$dir/shared"
# edit_shared OWNER:GROUP MODE GROUPS: edits such a file as the stranger, who is in GROUPS.
edit_shared() {
    rm -f "$dir/shared/fleet.json"
    echo '{}' >"$dir/shared/fleet.json"
    chown "$1" "$dir/shared/fleet.json"
    chmod "$2" "$dir/shared/fleet.json"
    setpriv --reuid=$stranger --regid=$stranger --groups="$3" "$dir/shared/tcpmon-manager" add a=127.0.0.1:1 \
        --config "$dir/shared/fleet.json" --data "$dir/shared/data"
}
check "an edit doesn't lock out the file's owner" says "user $service would lose" edit_shared $service:61003 660 61003
check "or its group" says "group $service would lose" edit_shared $stranger:$service 640 $stranger
check "an owner in the group keeps access" edit_shared "$(id -u nobody):$(id -g nobody)" 660 "$(id -g nobody)"
check "so does root" edit_shared 0:61003 660 61003
check "and everybody, if the file is public" edit_shared $service:$service 644 $stranger
check "a group without access loses none" edit_shared $stranger:$service 600 $stranger

# Files owned by an unrelated user.
echo '{ "alerts": [ { "name": "x", "run": ["touch", "'"$dir/theirs/ran"'"] } ] }' >"$dir/theirs/fleet.json"
chown $stranger "$dir/theirs/fleet.json"
for command in "serve" "alert test x" "add a=127.0.0.1:1" "validate"; do
    check "a stranger's fleet file is not used by: $command" says "belongs to another user" \
        sh -c "cd '$dir/theirs' && timeout 5 '$release/tcpmon-manager' $command"
done
check "none of its programs ran" [ ! -e "$dir/theirs/ran" ]
check "who has called sudo owns it" sh -c "cd '$dir/theirs' && SUDO_UID=$stranger '$release/tcpmon-manager' add a=127.0.0.1:1"
check "it stays theirs" [ "$(stat -c %u "$dir/theirs/fleet.json")" = $stranger ]
check "a new one in their directory is theirs" sh -c "rm '$dir/theirs/fleet.json' && cd '$dir/theirs' && SUDO_UID=$stranger '$release/tcpmon-manager' add a=127.0.0.1:1 && [ \$(stat -c %u fleet.json) = $stranger ]"
summary
