#!/bin/sh
# Probes real servers and reports the side effects: error counters, bans and log messages
# Needs: root namespaces mounts openssh-server mariadb-server postgresql postfix dovecot-imapd dovecot-pop3d vsftpd redis-server nginx-light apache2 haproxy memcached mosquitto slapd samba smbclient cups-daemon cups-server-common fail2ban busybox curl openssl iproute2 debootstrap
# By default each target is probed 300 times, which takes 15 minutes; ARGS=PROBES sets a smaller count. The servers use
# Debian's default settings and log levels, in namespaces with disposable copies of /etc and /var. MySQL 9 and OpenSSH
# 10 come from Debian unstable and are cached next to the programs.
set -eu

cd "$(dirname "$0")/../.."
. tests/rig.sh

# outside PROBES: prepares what needs the network, and runs this script again in its own namespaces.
outside() {
    release=$(make -s programs | tail -n 1)
    sid=${release%/*}/sid
    if [ ! -e "$sid" ]; then
        say "guests: getting MySQL 9 and OpenSSH 10 from Debian unstable"
        rm -rf "$sid.part"
        if nice timeout 900 debootstrap --variant=minbase --include=mysql-server-core,openssh-server sid "$sid.part" >"$sid.log" 2>&1; then
            mv "$sid.part" "$sid"
        else
            say "guests: skipped: MySQL 9 and OpenSSH 10, because debootstrap failed: $(tail -n 1 "$sid.log")"
        fi
    fi
    dir=$(mktemp -d) room=
    trap 'kill -9 $room 2>/dev/null || :; wait; rmdir "$dir"' EXIT
    trap 'exit 1' INT TERM HUP
    # All processes inside exit together with `unshare`.
    unshare --mount --net --pid --fork --kill-child --mount-proc sh tests/suites/guests.sh inside "$dir" "$release" "$sid" "$1" &
    room=$!
    wait "$room"
}

# copy DIR AS: mounts a copy of a directory at another path, or over the original.
copy() {
    work=$(mktemp -d "$dir/copy.XXXXXX")
    chmod 755 "$work"
    mkdir "$work/new" "$work/work"
    mount -t overlay overlay -o "lowerdir=$1,upperdir=$work/new,workdir=$work/work" "$2"
}

# Makes the copies, a /dev with a log of its own, and the user "guest".
furnish() {
    mount -t tmpfs -o mode=755 tmpfs "$dir"
    mkdir -m 755 "$dir/dev" "$dir/dev/pts"
    for device in null zero full random urandom tty fd stdin stdout stderr; do cp -a "/dev/$device" "$dir/dev"; done
    ln -s pts/ptmx "$dir/dev/ptmx"
    mkdir -m 1777 "$dir/dev/shm"
    mount --bind "$dir/dev" /dev
    mount -t devpts -o newinstance,ptmxmode=666 devpts /dev/pts
    mount -t tmpfs -o mode=755 tmpfs /run
    mkdir -m 1777 /run/lock
    copy /etc /etc
    copy /var /var
    ip link set lo up
    echo "127.0.0.1 localhost $(hostname)" >/etc/hosts
    printf 'passwd: files\ngroup: files\nshadow: files\nhosts: files\n' >/etc/nsswitch.conf
    busybox syslogd -n -O - >/var/log/syslog &
    useradd --create-home --home-dir /var/guest --shell /bin/sh --password "$(openssl passwd -6 welcome)" guest
    ssh-keygen -q -t ed25519 -N "" -f "$dir/key"
    # Debian's servers use this certificate.
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=guests.test -addext subjectAltName=DNS:guests.test -days 30 \
        -keyout /etc/ssl/private/ssl-cert-snakeoil.key -out /etc/ssl/certs/ssl-cert-snakeoil.pem 2>"$dir/openssl.log"
}

# target SERVER WAY PORT KEYS [INTERVAL]: adds a target with a unique address. The agent connects from the same address,
# which identifies the target in logs. A 3 s interval preserves the default timeout, which matters because a busy
# machine may need a second to start a Dovecot process.
target() {
    count=$((count + 1))
    ip=10.97.0.$count
    ip addr add "$ip/32" dev lo
    echo "$ip $1-$2.test" >>/etc/hosts
    echo "$1 $2 $ip $3" >>"$dir/targets"
    fleet="$fleet${fleet:+,}
  {\"name\":\"$1-$2\",\"address\":\"$ip:$3\",\"interval\":\"${5:-3s}\"$4}"
}
# ways SERVER PORT PRESET [starttls [INTERVAL]]: adds a plain target, one with the preset, and one that upgrades to TLS.
ways() {
    target "$1" plain "$2" ''
    [ -z "${3:-}" ] || target "$1" preset "$2" ",\"script\":\"$3\"" "${5:-}"
    [ -z "${4:-}" ] || target "$1" starttls "$2" ",\"script\":\"$3\",\"tls\":\"starttls\",\"server_name\":\"guests.test\",\"cert\":\"$4\"" "${5:-}"
}

targets() {
    fleet= count=0
    ways openssh 22 ssh
    ways mariadb 3306 mysql trusted
    target mariadb user 3306 ',"script":{"preset":"mysql","user":"probe"}'
    target mariadb often 3306 ',"script":"mysql"' 100ms
    ways postgresql 5432 postgres trusted
    target postgresql user 5432 ',"script":{"preset":"postgres","user":"probe"}'
    ways postfix 587 smtp trusted
    # This server delays its greeting to unknown clients by six seconds.
    ways postscreen 25 smtp trusted 10s
    ways dovecot-imap 143 imap trusted
    ways dovecot-pop3 110 pop3 trusted
    ways vsftpd 21 ftp trusted
    ways redis 6379 redis
    ways redis-password 6380 redis
    target redis-password quit 6380 ',"script":[{"send":"QUIT\r\n"},{"expect":"+OK"}]'
    ways nginx 80 http
    target nginx 404 80 ',"script":{"preset":"http","path":"/missing","status":404}'
    ways apache 8080 http
    ways haproxy 8081 http
    ways cups 631 http
    ways memcached 11211
    ways mosquitto 1883
    ways slapd 389
    ways samba 445
    [ -e "$sid" ] || return 0
    ways openssh-10 2222 ssh
    ways mysql-9 3307 mysql warn
    target mysql-9 user 3307 ',"script":{"preset":"mysql","user":"probe"}'
}

# Starts the servers as Debian's units do, but for all addresses.
servers() {
    key=$(cat "$dir/key.pub")
    echo "$key" >/etc/ssh/guests
    echo 'AuthorizedKeysFile /etc/ssh/guests' >/etc/ssh/sshd_config.d/guests.conf
    mkdir /run/sshd
    ssh-keygen -A
    /usr/sbin/sshd

    cp /etc/ssl/certs/ssl-cert-snakeoil.pem /etc/ssl/private/ssl-cert-snakeoil.key /etc/mysql
    chown mysql /etc/mysql/ssl-cert-snakeoil.key
    install -d -o mysql /run/mysqld
    mariadb-install-db --datadir="$dir/mariadb" --user=mysql --skip-test-db
    mariadbd --datadir="$dir/mariadb" --user=mysql --bind-address=0.0.0.0 --performance-schema=ON \
        --ssl-cert=/etc/mysql/ssl-cert-snakeoil.pem --ssl-key=/etc/mysql/ssl-cert-snakeoil.key >/var/log/mariadb.log 2>&1 &

    version=$(ls /usr/lib/postgresql | tail -n 1)
    pg_createcluster "$version" guests -p 5432 -o "listen_addresses=*"
    echo 'host all all 10.97.0.0/24 scram-sha-256' >>"/etc/postgresql/$version/guests/pg_hba.conf"
    pg_ctlcluster "$version" guests start

    postconf -e inet_interfaces=all inet_protocols=ipv4 myhostname=guests.test
    postconf -M 'smtp/inet=smtp inet n - y - 1 postscreen' 'smtpd/pass=smtpd pass - - y - - smtpd' \
        'submission/inet=submission inet n - y - - smtpd' \
        'dnsblog/unix=dnsblog unix - - y - 0 dnsblog' 'tlsproxy/unix=tlsproxy unix - - y - 0 tlsproxy'
    [ ! -e /usr/lib/postfix/configure-instance.sh ] || sh /usr/lib/postfix/configure-instance.sh -
    postfix start

    dovecot

    sed -i -e 's/^listen=.*/listen=YES/' -e 's/^listen_ipv6=.*/listen_ipv6=NO/' -e 's/^ssl_enable=.*/ssl_enable=YES/' \
        /etc/vsftpd.conf
    mkdir -p /var/run/vsftpd/empty
    vsftpd &

    redis-server /etc/redis/redis.conf --bind '*' --pidfile "$dir/redis.pid"
    redis-server /etc/redis/redis.conf --bind '*' --port 6380 --requirepass welcome --pidfile "$dir/redis2.pid" \
        --logfile /var/log/redis/password.log

    echo "guest:$(openssl passwd -apr1 welcome)" >/etc/nginx/users
    mkdir -p /var/www/html/private
    echo 'all is well' >/var/www/html/private/index.html
    private='location /private { auth_basic guests; auth_basic_user_file /etc/nginx/users; }'
    sed -i -e '/listen \[::\]/d' -e "s|^\tserver_name _;|&\n\t$private|" /etc/nginx/sites-enabled/default
    nginx

    sed -i 's/^Listen 80$/Listen 8080/' /etc/apache2/ports.conf
    sed -i 's/\*:80>/*:8080>/' /etc/apache2/sites-enabled/000-default.conf
    cat >/etc/apache2/conf-enabled/guests.conf <<'CONF'
ServerName guests.test
<Location /private>
    AuthType Basic
    AuthName guests
    AuthUserFile /etc/nginx/users
    Require valid-user
</Location>
CONF
    apache2ctl start

    cat >>/etc/haproxy/haproxy.cfg <<'CONF'
frontend guests
    bind *:8081
    http-request use-service prometheus-exporter if { path /metrics }
    http-request return status 200 content-type text/plain string "all is well"
CONF
    mkdir -p /run/haproxy /var/lib/haproxy/dev
    : >/var/lib/haproxy/dev/log
    mount --bind /dev/log /var/lib/haproxy/dev/log
    haproxy -D -f /etc/haproxy/haproxy.cfg

    sed -i -e 's/^Listen localhost:631/Listen *:631/' -e 's/Order allow,deny/&\n  Allow all/' /etc/cups/cupsd.conf
    cupsd

    memcached -d -u memcache -l 0.0.0.0

    printf 'listener 1883\nallow_anonymous true\n' >/etc/mosquitto/conf.d/guests.conf
    install -d -o mosquitto /run/mosquitto
    mosquitto -d -c /etc/mosquitto/mosquitto.conf

    install -d -o openldap /run/slapd
    slapd -h ldap:/// -g openldap -u openldap -F /etc/ldap/slapd.d

    smbd -D
}

# Starts MySQL 9 and OpenSSH 10.
newer_servers() {
    mkdir "$dir/sid"
    copy "$sid" "$dir/sid"
    mount --rbind /dev "$dir/sid/dev"
    mount -t proc proc "$dir/sid/proc"
    touch "$dir/sid/etc/hosts"
    mount --bind /etc/hosts "$dir/sid/etc/hosts"
    echo "$key" >"$dir/sid/etc/ssh/guests"
    echo 'AuthorizedKeysFile /etc/ssh/guests' >"$dir/sid/etc/ssh/sshd_config.d/guests.conf"
    mkdir -p "$dir/sid/run/sshd"
    chroot "$dir/sid" useradd --create-home --password "$(openssl passwd -6 welcome)" guest
    chroot "$dir/sid" ssh-keygen -A
    chroot "$dir/sid" /usr/sbin/sshd -p 2222

    chroot "$dir/sid" useradd --system --create-home --home-dir /srv/mysql mysql
    chroot "$dir/sid" mysqld --no-defaults --initialize-insecure --user=mysql --datadir=/srv/mysql/data
    chroot "$dir/sid" mysqld --no-defaults --user=mysql --datadir=/srv/mysql/data --socket=/srv/mysql/socket \
        --mysqlx=OFF --port=3307 --secure-file-priv=NULL >/var/log/mysql-9.log 2>&1 &
}

# log_in SERVER ADDRESS USER PASSWORD DOMAIN: acts as an ordinary client. For Postfix, sends a mail to that domain.
log_in() {
    web="curl -fsSk --max-time 20 -u $3:$4"
    ssh="ssh -i $dir/key -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null"
    case $1 in
    openssh) $ssh "$3@$2" true ;;
    openssh-10) $ssh -p 2222 "$3@$2" true ;;
    mariadb) mariadb -h "$2" -u "$3" "-p$4" -e 'select 1' ;;
    mysql-9) mariadb -h "$2" -P 3307 -u "$3" "-p$4" -e 'select 1' ;;
    postgresql) PGPASSWORD=$4 psql -h "$2" -U "$3" -c 'select 1' postgres ;;
    postfix) $web "smtp://$2:587" --mail-from guest@guests.test --mail-rcpt "guest@$5" -T /etc/hosts ;;
    postscreen) $web "smtp://$2" --mail-from guest@guests.test --mail-rcpt "guest@$5" -T /etc/hosts ;;
    dovecot-imap) $web "imap://$2" ;;
    dovecot-pop3) $web "pop3://$2" ;;
    vsftpd) $web --ssl-reqd "ftp://$2" ;;
    # This server rejects all other hosts with an error message.
    redis) redis-cli -h "$2" ping | grep DENIED ;;
    redis-password) redis-cli -h "$2" -p 6380 -a "$4" ping | grep PONG ;;
    nginx) $web "http://$2/private/" ;;
    apache) $web "http://$2:8080/private/" ;;
    haproxy) $web "http://$2:8081/private/" ;;
    cups) $web "http://$2:631/" ;;
    memcached) echo quit | curl -sS "telnet://$2:11211" ;;
    mosquitto) curl -sS -d hello "mqtt://$2/guests" ;;
    slapd) curl -sS "ldap://$2/?namingContexts?base" ;;
    samba) smbclient -N -L "$2" ;;
    esac
}

# chapter NAME: saves what was logged since the last chapter, in the directory NAME.
chapter() {
    mkdir -p "$dir/$1" "$dir/read"
    # Other suites install packages meanwhile, which is in the logs of apt and dpkg.
    find /var/log -type f -newer "$dir/key" ! -path '/var/log/apt/*' ! -name 'dpkg.log*' ! -name 'alternatives.log*' | while read -r file; do
        name=$(echo "${file#/var/log/}" | tr / -)
        from=$(cat "$dir/read/$name" 2>/dev/null || echo 0)
        wc -c <"$file" >"$dir/read/$name"
        tail -c "+$((from + 1))" "$file" >"$dir/$1/$name"
    done
}

# matches CHAPTER LOG FILTER: how many lines fail2ban's filter finds in a log.
matches() {
    touch "$dir/$1/$2"
    # The filter expects neither facility nor level, and older ones not the newer name of sshd.
    sed -e 's/^\(.\{15\} [^ ]* \)[a-z0-9]*\.[a-z]* /\1/' -e 's/ sshd-session\[/ sshd[/' "$dir/$1/$2" >"$dir/log"
    fail2ban-regex "$dir/log" "$3" | sed -n 's/^Lines:.* \([0-9]*\) matched.*/\1/p'
}

wrong() {
    say "guests: $*"
    failed=1
}

accounts() {
    users="create user if not exists guest identified by 'welcome'; create user if not exists probe"
    mariadb -e "$users" || return 1
    [ ! -e "$sid" ] || mariadb -S "$dir/sid/srv/mysql/socket" -e "$users" || return 1
    setpriv --reuid=postgres --regid=postgres --clear-groups psql -qc "create user guest password 'welcome'"
}

# until_ok SECONDS COMMAND...: repeats a command until it succeeds, and keeps the output of its last attempt.
until_ok() {
    seconds=$1
    shift
    eventually "$seconds" attempt "$@"
}
attempt() { "$@" >"$dir/last" 2>&1; }

results() { grep -h '"ok":' "$dir"/manager/history/*/*.jsonl || :; }
# Whether each target has enough successful probes. Targets with a 10 s interval need a tenth as many.
is_enough() {
    results | grep '"ok":true' | grep -o '"target":"[^"]*"' | sort | uniq -c | awk -v probes="$probes" -v targets="$count" '
        $1 >= (/postscreen-[ps][rt]/ ? probes / 10 : probes) { n++ } END { print n + 0, "of", targets; exit n < targets }'
}

# Patterns for log lines that indicate errors, and for those documented in docs/reference/checks.md.
trouble='warn|err|fatal|crit|alert|emerg|panic:|exception|refus|denied|penalt|[0-9] # '
known="Access denied for user ''@|Plugin sha256_password reported: ''sha256_password' is deprecated"
# The lines that the probes have left, without Dovecot's session ids: these are random letters, which may read "err".
visits() { cat "$dir"/visits/* | sed 's/session=<[^>]*>/session=<>/'; }

# left NAME IP: reports the traces that a target's probes left on the server.
left() {
    visits | grep -E "(^|[^0-9.])$2([^0-9]|\$)|$1\.test" >"$dir/lines" || :
    if grep -qiE "$trouble" "$dir/lines"; then
        echo warning
    elif [ "$(errors "$1")" -gt 0 ]; then
        echo counted
    elif [ -s "$dir/lines" ]; then
        echo info
    elif [ -e "$dir/visits/samba-log.$2" ]; then
        echo file
    else
        echo nothing
    fi
}

# errors NAME: the errors that a server has counted, if only this target can have caused them.
errors() {
    case $1 in
    redis-password-preset) redis-cli -p 6380 -a welcome info stats 2>"$dir/last" | tr -d '\r' | sed -n 's/^total_error_replies://p' ;;
    haproxy-plain) curl -s http://127.0.0.1:8081/metrics | sed -n 's/^haproxy_frontend_request_errors_total{proxy="guests"} //p' ;;
    *) echo 0 ;;
    esac
}

# counted SERVER IP: the connection and handshake errors that MariaDB or MySQL counts against a host.
counted() {
    case $1 in
    mariadb) socket=/run/mysqld/mysqld.sock ;;
    mysql-9) socket=$dir/sid/srv/mysql/socket ;;
    *) echo 0 && return ;;
    esac
    mariadb -S "$socket" -N \
        -e "select SUM_CONNECT_ERRORS + COUNT_HANDSHAKE_ERRORS from performance_schema.host_cache where IP = '$2'"
}

if [ "${1:-}" != inside ]; then
    outside "${1:-300}"
    exit
fi
dir=$2 release=$3 sid=$4 probes=$5 failed=0
furnish
targets
trap 'tail -n 20 "$dir/last" >&2' EXIT
servers >"$dir/last" 2>&1
[ ! -e "$sid" ] || newer_servers >"$dir/last" 2>&1
trap - EXIT
until_ok 60 accounts
ip addr add 10.97.0.250/32 dev lo
for server in $(cut -d ' ' -f 1 "$dir/targets" | uniq); do
    until_ok 30 log_in "$server" 10.97.0.250 guest welcome guests.test || wrong "can't log in to $server: $(cat "$dir/last")"
done
chapter start

cat >"$dir/fleet.json" <<FLEET
{"defaults":{"retries":0},"targets":[$fleet
]}
FLEET
# The servers' certificate is self-signed.
SSL_CERT_FILE=/etc/ssl/certs/ssl-cert-snakeoil.pem "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$dir/manager" >"$dir/manager.log" 2>&1 &
until_ok $((probes * 3 + 60)) is_enough || wrong "answered often enough: $(cat "$dir/last") targets"
chapter visits
# KEEP=DIR keeps the logs there.
[ -z "${KEEP:-}" ] || cp -r "$dir/visits" "$dir/manager" "$dir/manager.log" "$KEEP"

echo "What stays behind. info: ordinary lines in logs; counted: an error in statistics; file: an empty log for this host"
# On a busy machine, the 100 ms of mariadb-often may be too short.
results | grep '"ok":false' | grep -v '"mariadb-often".*"why":"timeout"' >"$dir/failures" || :
last=
while read -r server way ip _; do
    [ "$server" = "$last" ] || printf '%s%-15s' "${last:+
}" "$server"
    last=$server
    printf ' %s: %-8s' "$way" "$(left "$server-$way" "$ip")"
    ! grep -m 1 "\"target\":\"$server-$way\"" "$dir/failures" >&2 || wrong "probes of $server-$way failed"
    [ "$(counted "$server" "$ip")" = 0 ] || wrong "$server counts errors of $server-$way"
    until_ok 0 log_in "$server" "$ip" guest welcome guests.test </dev/null || wrong "after the probes of $server-$way, its host can't log in: $(cat "$dir/last")"
done <"$dir/targets"
echo
[ ! -e "$sid" ] || echo "warnings of mysql-9 that name no host: $(grep -c 'Plugin sha256_password' "$dir/visits/mysql-9.log")"
! visits | grep -iE "$trouble" | grep -vE "$known" >&2 || wrong "unexpected lines in logs"

# Verify that the checks can fail: a misbehaving client is counted and matched by fail2ban's filters.
ip addr add 10.97.0.251/32 dev lo
echo '10.97.0.251 stranger.test' >>/etc/hosts
curl -s telnet://10.97.0.251:3306 </dev/null >"$dir/last" || :
[ "$(counted mariadb 10.97.0.251)" -gt 0 ] || wrong "mariadb does not count a client that leaves without a word"
while read -r filter log servers; do
    for server in $servers; do
        ! until_ok 0 log_in "$server" 10.97.0.251 stranger wrong elsewhere.test </dev/null || wrong "$server lets strangers in"
    done
    chapter "$filter"
    found="$(matches visits "$log" "$filter") $(matches "$filter" "$log" "$filter")"
    echo "fail2ban's filter $filter: ${found% *} of the probes' lines match, and ${found#* } of failed logins"
    [ "${found% *}" = 0 ] && [ "${found#* }" -ge "$(echo "$servers" | wc -w)" ] || wrong "$filter"
done <<FILTERS
sshd syslog openssh $([ ! -e "$sid" ] || echo openssh-10)
mysqld-auth mariadb.log mariadb
postfix syslog postfix postscreen
dovecot syslog dovecot-imap dovecot-pop3
vsftpd vsftpd.log vsftpd
nginx-http-auth nginx-error.log nginx
apache-auth apache2-error.log apache
FILTERS
exit "$failed"
