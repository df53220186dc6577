# Sourced by the scripts that run in the containers. They write a line "ok" or "FAILED" for each check.
exec >>/opt/test/said 2>>/opt/test/log
. /opt/test/rig.sh
set -x
# Unlike that of the rig, this leaves the trace and the command's output in the log.
check() {
    what=$1
    shift
    if "$@" >&2; then echo "ok: $what"; else echo "FAILED: $what"; fi
}
within() { eventually 60 "$@"; }
# says WORDS COMMAND...: whether the command fails and prints these words.
says() {
    words=$1
    shift
    said=$("$@" 2>&1) && return 1
    echo "$said"
    case $said in *"$words"*) ;; *) return 1 ;; esac
}
stranger() { HOME=/home/stranger setpriv --reuid 61002 --regid 61002 --clear-groups "$@"; }
is_pinged() { tcpmon-manager status | grep "^pinged.* up .* $1"; }
# The state of a silenced target is in parentheses.
is_up() { [ "$(tcpmon-manager status | grep -c "[ (]up[ )].* $1")" = "$2" ]; }
# Whether all data of the manager belongs to one user, who is not root.
is_services() {
    dir=$(readlink -f /var/lib/tcpmon-manager) owner=$(stat -c %u "$dir")
    [ "$owner" != 0 ] && [ -z "$(find "$dir" ! -uid "$owner")" ]
}
# Run the guide's commands as root, an unrelated user and the service user. Some must be refused.
types() {
    for words in "add typed=127.0.0.1:65433" "invite typed --public-address 127.0.0.1:1" "revoke typed" "silence typed --for 1h" \
        silence "unsilence typed" "report --since 30d" audit "alert test x" "remove typed" "validate /etc/tcpmon/fleet.json"; do
        for user in 0 61002 "$(stat -c %u "$(readlink -f /var/lib/tcpmon-manager)")"; do
            # shellcheck disable=SC2086
            (cd / && timeout 20 setpriv --reuid "$user" --clear-groups tcpmon-manager $words) || :
        done
    done
    echo 4 | timeout 20 tcpmon-manager || :
}
# prints WORDS COMMAND...: whether the command succeeds and prints these words.
prints() {
    words=$1
    shift
    said=$("$@" 2>&1) || { echo "$said"; return 1; }
    echo "$said"
    case $said in *"$words"*) ;; *) return 1 ;; esac
}
if [ -d /run/systemd/system ]; then
    options=/etc/default
    is_enabled() { systemctl is-enabled "$1"; }
    service() { systemctl "$1" "$2"; }
else
    options=/etc/conf.d
    is_enabled() { rc-update show default | grep "$1"; }
    service() { rc-service "$2" "$1"; }
fi
is_connected() { tcpmon-agent status | grep ': connected'; }
token() { cat /var/lib/tcpmon-manager/page.token; }
# opens URL [TOKEN]
opens() { busybox wget -q -O - ${2:+--header "Authorization: Bearer $2"} "$1"; }
# Prints what a repeated `up` must leave alone: the processes, and the files that it may write.
fingerprint() {
    grep -lx -e tcpmon-agent -e tcpmon-manager /proc/[0-9]*/comm
    stat -c '%n %i %Y %s' /etc/tcpmon/* "$options"/tcpmon-* /var/lib/tcpmon-*/*.token /var/lib/tcpmon-*/*.url /var/lib/tcpmon-agent/manager.* || :
}
# changes_nothing COMMAND...
changes_nothing() {
    before=$(fingerprint)
    "$@" && [ "$(fingerprint)" = "$before" ]
}
# as_user LINE: runs a line of shell as an ordinary user who may use sudo.
as_user() { su - pi -c "cd /opt/test/source && $1"; }
# in_terminal LINE: likewise, in a terminal to which standard input is typed.
in_terminal() { timeout 100 script -qec "su - pi -P -c '$1'" /dev/null; }
# commands FILE [HEADING]: prints the shell commands of a document, or of one of its sections. Nothing is built, the
# live view is left out, and the alert services are local ones without TLS.
commands() {
    awk -v heading="${2-}" '/^```/ { is_code = !is_code; is_shell = /sh$/; next }
        !is_code && /^#/ { sub(/^#* /, ""); section = $0 }
        is_shell && (heading == "" || section == heading) && !/^(docker|podman|tcpmon-manager watch) /' "/opt/test/source/$1" |
        sed 's/^make build && //; s|https://ntfy.sh/my-|http://ntfy.sh/s3cret-|; s|https://hc-ping.com/my-|http://hc-ping.com/s3cret-|'
}
# follow: runs the commands on standard input as a reader would, and keeps the last invitation in /root/invitation.
follow() {
    count=0
    while read -r line; do
        line=$(echo "$line" | sed "s|tcpmon:…|$(cat /root/invitation 2>/dev/null)|")
        said=$(as_user "$line" </dev/null) || return 1
        echo "$said"
        case $line in *" invite "*) echo "$said" | cut -d "'" -f 2 >/root/invitation ;; esac
        count=$((count + 1))
    done
    [ "$count" -gt 0 ]
}
# Whether an unrelated user finds neither the page's token nor a receiver's URL in any file or command line.
keeps_secrets() {
    token >/tmp/secrets && echo s3cret- >>/tmp/secrets || return 1
    found=$(stranger grep -rlsF -D skip -f /tmp/secrets /tmp/secrets /etc /var /run /home /usr/local /proc/[0-9]*/cmdline)
    rm /tmp/secrets
    # Finding the list itself shows that the search works.
    [ "$found" = /tmp/secrets ]
}
# Makes this machine 192.168.1.5 in a home network, with a router, a public host and a service for alerts, which logs to /root/alerts.
set_up_home() {
    id pi || useradd -m pi
    echo 'pi ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/pi
    chown pi /opt/test/source
    printf '127.0.0.1 localhost %s\n192.168.1.5 ntfy.sh hc-ping.com home.example.org\n' "$(uname -n)" >/etc/hosts
    ln -sf /usr/share/zoneinfo/Europe/Berlin /etc/localtime
    for host in 5 1 7; do busybox ip address add "192.168.1.$host/32" dev lo; done
    for host in 1.1.1.1 8.8.8.8 9.9.9.9; do busybox ip address add "$host/32" dev lo; done
    busybox ip route add default dev lo src 192.168.1.5
    (umask 077 && : >>/root/alerts)
    busybox nc -ll -p 80 -e sh /opt/test/receiver.sh &
} >&2
# fits WORDS LINE: whether a line of shell prints these words in a terminal of 80 columns, and nothing wraps.
fits() {
    in_terminal "stty cols 80 rows 24; $2" | tr -d '\r' | tee /tmp/screen
    grep -qF "$1" /tmp/screen && ! LC_ALL=C.UTF-8 grep '.\{81\}' /tmp/screen
}
