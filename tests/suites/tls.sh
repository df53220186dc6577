#!/bin/sh
# Probes TLS servers of OpenSSL and nginx, and sends alerts to five that differ in their certificates
# Needs: openssl nginx-light python3 jq
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
port=22000 targets=
. tests/rig.sh
begin tls root unshare openssl nginx python3 jq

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
    start "$port" openssl s_server -quiet -www -accept "127.0.0.1:$port" "$@"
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
    certificate hook-system stranger 90 localhost rsa:2048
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
    server 'expired certificate' 'yes|yes|no|no' $(with expired)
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
start nginx nginx -c "$dir/nginx.conf" -e "$dir/nginx.err"
target nginx 'yes|yes|yes|yes'

echo "{\"defaults\":{\"interval\":\"1s\"},\"targets\":[$targets
]}" >"$dir/fleet.json"
start manager env SSL_CERT_FILE="$dir/root.crt" "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$data"

wait_for 30 "a result of each target" holds records "map(select(has(\"ok\")) | .target) | unique | length >= $(((port - 22000) * 3))"
sleep 2
records '.[]' >"$dir/records"
# has TARGET CONDITION: prints whether a record of the target meets jq's condition.
has() { query_lines "if any(.target == \"$1\" and ($2)) then \"yes\" else \"no\" end" "$dir/records"; }
echo 'certificate read|name checked|script inside|trusted'
while IFS='|' read -r port words expected; do
    read=$(has "plain-$port" 'any(.. | objects; has("until"))')
    check_equal "$words" "$read|$read|$(has "script-$port" .ok)|$(has "trusted-$port" .ok)" "$expected"
done <"$dir/expected"

# hook NAME MESSAGES TEXT [VARIABLE=VALUE]: sends a test alert to a server with this certificate. Checks how many messages
# it gets, and that the command prints the text.
hook() {
    start_webhook "$1" 127.0.0.1:0 "$dir/$1.crt" "$dir/$1.key"
    address=$(address_of "$1")
    echo "{\"targets\":[],\"alerts\":[{\"name\":\"$1\",\"webhook\":\"https://localhost:${address#*:}/x\"}]}" >"$dir/$1.json"
    # shellcheck disable=SC2016
    unshare --mount sh -c 'mount --bind "$0" /etc/ssl/certs && exec "$@"' "$dir/system" \
        env -u SSL_CERT_DIR SSL_CERT_FILE="$dir/root.crt" ${4:+"$4"} "$release/tcpmon-manager" alert test "$1" --config "$dir/$1.json" >"$dir/said" 2>&1 || :
    cat "$dir/said"
    check "$1: $3" grep -F "$3" "$dir/said"
    check_equal "$1: messages" "$(messages "$1" length)" "$2"
}
# The command's system has a directory with one authority, and no bundle.
mkdir "$dir/system"
cp "$dir/stranger.crt" "$dir/system/0.0"
hook hook-system 1 'delivered in'
hook hook-good 1 'delivered in'
hook hook-old 0 'its certificate has expired'
hook hook-self 0 'its certificate is self-signed'
hook hook-foreign 0 'does not know the CA; SSL_CERT_DIR replaces' SSL_CERT_DIR=
# KEEP=DIR keeps the files of this run there.
[ -z "${KEEP:-}" ] || cp -r "$dir" "$KEEP"
summary
