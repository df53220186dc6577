#!/bin/sh
# Has OpenSSL judge certificates that are odd in one way each, and compares its verdicts with tcpmon's
# Needs: openssl
# For: src/net/tls
set -eu

cd "$(dirname "$0")/../.."
dir=$(mktemp -d) wrong=0 count=0
trap 'rm -rf "$dir"' EXIT
TCPMON_CERTIFICATES=$dir cargo test --quiet --lib -- tls::rules
while IFS='|' read -r case host verdict what; do
    count=$((count + 1))
    case $host in *[a-z]*) name="-verify_hostname $host" ;; *) name="-verify_ip $host" ;; esac
    # The moment is 1 January 2027. All but the first certificate that the server sends are found by their names.
    # shellcheck disable=SC2086
    if said=$(openssl verify -purpose sslserver -auth_level 2 -attime 1798761600 $name -no-CApath -no-CAstore \
        -CAfile "$dir/$case.trusted" -untrusted "$dir/$case.sent" "$dir/$case.sent" 2>&1); then found=trusted; else found=refused; fi
    # `!` marks what is judged otherwise on purpose: see src/net/tls/path_rules/mod.rs.
    case $verdict in trusted | !invalid) expected=trusted ;; *) expected=refused ;; esac
    [ "$found" = "$expected" ] || {
        wrong=$((wrong + 1))
        echo "$what: $verdict, by OpenSSL $found: $said"
    }
done <"$dir/index"
echo "certificates: $count judged, $wrong differ"
[ "$wrong" = 0 ]
