#!/bin/sh
# Probes TLS servers of OpenSSL and nginx, and sends alerts to four that differ in their certificates
# Needs: openssl nginx-light python3
# For: src/net/delivery src/probe src/net/tls
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
dir=$(mktemp -d) pids= port=22000 targets= failed=0

finish() {
    status=$?
    trap - EXIT INT TERM HUP
    for pid in $pids; do kill "$pid" 2>/dev/null || :; done
    for pid in $pids; do wait "$pid" 2>/dev/null || :; done
    rm -rf "$dir"
    exit "$status"
}
trap finish EXIT
trap 'exit 1' INT TERM HUP

# certificate NAME ISSUER DAYS HOST KEY...: makes a certificate that ISSUER signs. If ISSUER is NAME, it signs
# itself.
certificate() {
    name=$1 issuer=$2 days=$3 host=$4
    shift 4
    openssl req -new -newkey "$@" -nodes -subj "/O=$name/CN=$name" -keyout "$dir/$name.key" -out "$dir/$name.csr"
    printf 'basicConstraints=CA:%s\nsubjectAltName=DNS:%s\n' "$([ "$host" = ca ] && echo TRUE || echo FALSE)" "$host" >"$dir/ext"
    sign="-CA $dir/$issuer.crt -CAkey $dir/$issuer.key"
    [ "$name" != "$issuer" ] || sign="-signkey $dir/$name.key"
    # shellcheck disable=SC2086
    openssl x509 -req -in "$dir/$name.csr" $sign -set_serial 7 -days "$days" -extfile "$dir/ext" -out "$dir/$name.crt"
}

# server WORDS EXPECTED OPTION...: starts an OpenSSL server with these options, and adds its targets.
server() {
    words=$1 expected=$2
    shift 2
    openssl s_server -quiet -www -accept "127.0.0.1:$port" "$@" >"$dir/$port.log" 2>&1 &
    pids="$pids $!"
    target "$words" "$expected"
}

# target WORDS EXPECTED: adds three targets for the server on $port: with a script, without one, and with CA
# verification. WORDS is the first column of the table, and EXPECTED the rest.
target() {
    for kind in script plain trusted; do
        case $kind in
        script) what='"script":"https"' ;;
        plain) what='"tls":true' ;;
        trusted) what='"tls":true,"cert":"trusted"' ;;
        esac
        targets="$targets${targets:+,}
  {\"name\":\"$kind-$port\",\"address\":\"127.0.0.1:$port\",\"server_name\":\"www.example.org\",$what}"
    done
    echo "$port|$1|$2" >>"$dir/expected"
    port=$((port + 1))
}

{
    certificate root root 3650 ca rsa:2048
    certificate middle root 30 ca rsa:2048
    certificate rsa root 90 www.example.org rsa:2048
    certificate ecdsa root 90 '*.example.org' ec -pkeyopt ec_paramgen_curve:P-256
    certificate ed25519 root 90 www.example.org ed25519
    certificate chained middle 90 www.example.org rsa:2048
    certificate expired root -1 www.example.org rsa:2048
    certificate other root 90 shop.example.org rsa:2048
    certificate self self 90 www.example.org rsa:2048
    certificate stranger stranger 90 ca rsa:2048
    certificate foreign stranger 90 www.example.org rsa:2048
    certificate below rsa 90 www.example.org rsa:2048
    certificate rsa4096 root 90 www.example.org rsa:4096
    certificate p384 root 90 www.example.org ec -pkeyopt ec_paramgen_curve:P-384
    certificate hook-good root 90 localhost rsa:2048
    certificate hook-old root -1 localhost rsa:2048
    certificate hook-self hook-self 90 localhost rsa:2048
    certificate hook-foreign stranger 90 localhost rsa:2048
    mkdir "$dir/fake"
    (dir=$dir/fake && certificate root root 90 ca rsa:2048 && certificate forged root 90 www.example.org rsa:2048)
    mv "$dir/fake/forged.crt" "$dir/fake/forged.key" "$dir"
} >"$dir/certificates.log" 2>&1 || { cat "$dir/certificates.log" >&2; exit 1; }
cat "$dir/middle.crt" "$dir/root.crt" >"$dir/above.crt"
with() { echo "-key $dir/$1.key -cert $dir/$1.crt"; }

# shellcheck disable=SC2046
{
    server 'OpenSSL, as it comes' 'yes|yes|yes|yes' $(with rsa)
    server 'TLS 1.2 only' 'yes|yes|yes|yes' -tls1_2 $(with rsa)
    server 'TLS 1.2 and an ECDSA certificate' 'yes|yes|yes|yes' -tls1_2 $(with ecdsa)
    server 'TLS 1.2 with AES-256-GCM only' 'yes|yes|yes|yes' -tls1_2 -cipher ECDHE-RSA-AES256-GCM-SHA384 $(with rsa)
    server 'TLS 1.2 with AES-CBC only' 'yes|yes|no|no' -tls1_2 -cipher ECDHE-RSA-AES128-SHA $(with rsa)
    server 'TLS 1.2 that prefers AES-CBC' 'yes|yes|yes|yes' -tls1_2 -serverpref -cipher ECDHE-RSA-AES128-SHA:ECDHE-RSA-AES128-GCM-SHA256 $(with rsa)
    server 'TLS 1.2 with AES-CBC and SHA-384 only' 'yes|yes|no|no' -tls1_2 -cipher ECDHE-RSA-AES256-SHA384 $(with rsa)
    server 'TLS 1.2, client certificate required' 'yes|yes|no|no' -tls1_2 -Verify 1 -CAfile "$dir/root.crt" $(with rsa)
    server 'TLS 1.3 only' 'yes|yes|yes|yes' -tls1_3 $(with rsa)
    server 'AES-128-GCM only' 'yes|yes|yes|yes' -ciphersuites TLS_AES_128_GCM_SHA256 $(with rsa)
    server 'AES-256-GCM only' 'yes|yes|yes|yes' -tls1_3 -ciphersuites TLS_AES_256_GCM_SHA384 $(with rsa)
    server 'P-256 only' 'yes|yes|yes|yes' -groups P-256 $(with rsa)
    server 'P-384 only' 'yes|yes|yes|yes' -groups P-384 $(with rsa)
    server 'TLS 1.2 with P-384 only' 'yes|yes|yes|yes' -tls1_2 -groups P-384 $(with rsa)
    server 'ECDSA certificate for *.example.org' 'yes|yes|yes|yes' $(with ecdsa)
    server 'Ed25519 certificate' 'yes|yes|yes|yes' $(with ed25519)
    server 'chain of three, the second ends first' 'yes|yes|yes|yes' $(with chained) -cert_chain "$dir/above.crt"
    server 'expired certificate' 'yes|yes|yes|no' $(with expired)
    server 'certificate for another name' 'yes|yes|yes|no' $(with other)
    server 'chain without its second certificate' 'yes|yes|yes|no' $(with chained)
    server 'self-signed certificate' 'yes|yes|yes|no' $(with self)
    server 'certificate of an unknown authority' 'yes|yes|yes|no' $(with foreign) -cert_chain "$dir/stranger.crt"
    server 'certificate of another authority with the same name' 'yes|yes|yes|no' $(with forged)
    server 'certificate of a server that plays authority' 'yes|yes|yes|no' $(with below) -cert_chain "$dir/rsa.crt"
    server 'an expired certificate that is not needed' 'yes|yes|yes|yes' $(with rsa) -cert_chain "$dir/expired.crt"
    server 'RSA with 4096 bits' 'yes|yes|yes|yes' $(with rsa4096)
    server 'ECDSA on P-384' 'yes|yes|yes|yes' $(with p384)
    server 'ciphers in the order of IIS' 'yes|yes|yes|yes' -tls1_2 -serverpref -cipher ECDHE-RSA-AES256-GCM-SHA384:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-RSA-AES256-SHA384:ECDHE-RSA-AES128-SHA256:AES256-GCM-SHA384:AES128-GCM-SHA256 $(with rsa)
    server 'client certificate required' 'yes|yes|no|yes' -Verify 1 -CAfile "$dir/root.crt" $(with rsa)
    server 'HelloRetryRequest with a cookie' 'yes|yes|yes|yes' -stateless $(with rsa)
    server 'no session tickets' 'yes|yes|yes|yes' -num_tickets 0 $(with rsa)
}
cat >"$dir/nginx.conf" <<CONF
daemon off; pid $dir/nginx.pid; error_log $dir/nginx.err;
events {}
http { access_log off; client_body_temp_path $dir/b; proxy_temp_path $dir/p; fastcgi_temp_path $dir/f; uwsgi_temp_path $dir/u; scgi_temp_path $dir/s;
  server { listen 127.0.0.1:$port ssl; ssl_certificate $dir/rsa.crt; ssl_certificate_key $dir/rsa.key; ssl_protocols TLSv1.2 TLSv1.3; location / { return 200 "all is well\n"; } } }
CONF
nginx -c "$dir/nginx.conf" -e "$dir/nginx.err" &
pids="$pids $!"
target nginx 'yes|yes|yes|yes'

echo "{\"defaults\":{\"interval\":\"1s\"},\"targets\":[$targets
]}" >"$dir/fleet.json"
SSL_CERT_FILE=$dir/root.crt "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$dir/manager" >"$dir/manager.log" 2>&1 &
pids="$pids $!"

records() { cat "$dir"/manager/history/*/*.jsonl 2>/dev/null || :; }
waited=0
until [ "$(records | grep -o '"target":"[^"]*"' | sort -u | wc -l)" -ge $(((port - 22000) * 3)) ] || [ "$waited" -ge 300 ]; do
    sleep 1
    waited=$((waited + 1))
done
sleep 2
records >"$dir/records"
yes() { if grep -q "$1" "$dir/record"; then echo yes; else echo no; fi; }
echo '| server | certificate read | name checked | script inside | trusted |'
echo '|---|---|---|---|---|'
while IFS='|' read -r port words expected; do
    grep "\"target\":\"plain-$port\"" "$dir/records" >"$dir/record" || :
    read=$(yes until)
    grep "\"target\":\"script-$port\"" "$dir/records" >"$dir/record" || :
    script=$(yes '"ok":true')
    grep "\"target\":\"trusted-$port\"" "$dir/records" >"$dir/record" || :
    trusted=$(yes '"ok":true')
    found="$read|$read|$script|$trusted"
    echo "| $words | $read | $read | $script | $trusted |"
    if [ "$found" != "$expected" ]; then
        failed=1
        echo "tls: $words: expected $expected, found $found" >&2
        tail -n 2 "$dir/record" "$dir/$port.log" >&2 || :
    fi
done <"$dir/expected"

# Application data is written to NAME.got. Only the first server may receive any.
python3 - "$dir" <<'PYTHON' &
import socket, ssl, sys, threading

def serve(port, name):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{sys.argv[1]}/{name}.crt", f"{sys.argv[1]}/{name}.key")
    listener = socket.create_server(("127.0.0.1", port))
    while True:
        connection, _ = listener.accept()
        try:
            with context.wrap_socket(connection, server_side=True) as stream:
                if got := stream.recv(65536):
                    open(f"{sys.argv[1]}/{name}.got", "ab").write(got)
                stream.sendall(b"HTTP/1.1 204 No Content\r\n\r\n")
        except OSError:
            pass

for at, name in enumerate(["hook-good", "hook-old", "hook-self", "hook-foreign"]):
    threading.Thread(target=serve, args=(22900 + at, name)).start()
PYTHON
pids="$pids $!"
# hook NAME PORT EXPECTED: sends a test alert and checks the reported outcome.
hook() {
    echo "{\"targets\":[],\"alerts\":[{\"name\":\"$1\",\"webhook\":\"https://localhost:$2/x\"}]}" >"$dir/$1.json"
    waited=0
    while said=$(SSL_CERT_DIR= SSL_CERT_FILE=$dir/root.crt "$release/tcpmon-manager" alert test "$1" --config "$dir/$1.json" 2>&1) || :
        [ "$waited" -lt 30 ] && case $said in *refused*) true ;; *) false ;; esac; do
        sleep 1
        waited=$((waited + 1))
    done
    echo "$said"
    case $said in *"$3"*) ;; *) failed=1 && echo "tls: expected: $3" >&2 ;; esac
}
hook hook-good 22900 'delivered in'
hook hook-old 22901 'its certificate has expired'
hook hook-self 22902 'its certificate is self-signed'
hook hook-foreign 22903 'does not know the CA; SSL_CERT_FILE replaces'
[ "$(cd "$dir" && echo *.got)" = hook-good.got ] || { failed=1 && echo "tls: a message has left too early" >&2; }
# KEEP=DIR keeps the files of this run there.
[ -z "${KEEP:-}" ] || cp -r "$dir" "$KEEP"
exit "$failed"
