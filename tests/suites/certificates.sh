#!/bin/sh
# Compares tcpmon's verdicts with OpenSSL's on certificates that each have one anomaly
# Needs: openssl
set -eu

cd "$(dirname "$0")/../.."
dir=$(mktemp -d) wrong=0 count=0
trap 'rm -rf "$dir"' EXIT
TCPMON_CERTIFICATES=$dir sh tests/filters.sh run cargo test --profile unit --quiet --lib -- tls::path_rules
while IFS='|' read -r case host verdict what; do
    count=$((count + 1))
    case $host in *[a-z]*) name="-verify_hostname $host" ;; *) name="-verify_ip $host" ;; esac
    # Validate as of 1 January 2027. Certificates after the server's first are looked up by name.
    # shellcheck disable=SC2086
    if said=$(openssl verify -purpose sslserver -auth_level 2 -attime 1798761600 $name -no-CApath -no-CAstore \
        -CAfile "$dir/$case.trusted" -untrusted "$dir/$case.sent" "$dir/$case.sent" 2>&1); then found=trusted; else found=refused; fi
    # `!` marks a deliberate difference from OpenSSL: see src/net/tls/path_rules.rs.
    case $verdict in trusted | !invalid) expected=trusted ;; *) expected=refused ;; esac
    [ "$found" = "$expected" ] || {
        wrong=$((wrong + 1))
        echo "$what: $verdict, by OpenSSL $found: $said"
    }
done <"$dir/index"
echo "certificates: $count judged, $wrong differ"
[ "$wrong" = 0 ]
