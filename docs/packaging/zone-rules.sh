#!/bin/sh
# Prints the built-in time zone rules, from the database in a directory, by default this machine's. To update them:
#   pip install --upgrade --target target/zones tzdata
#   sh docs/packaging/zone-rules.sh target/zones/tzdata/zoneinfo >src/sys/files/zoneinfo/rules.txt
set -eu

cd "${1:-/usr/share/zoneinfo}"
echo "# From the IANA time zone database, $(sed -n 's/^# version //p' tzdata.zi), which is in the public domain."
echo "# Each line has a POSIX rule, followed by the zones that use it today."
# The last line of a zone file is its current rule.
awk '$1 == "Z" { print $2 } $1 == "L" { print $3 }' tzdata.zi | grep -vx Factory | while read -r zone; do
    [ ! -f "$zone" ] || echo "$(tail -n 1 "$zone") $zone"
done | LC_ALL=C sort | awk '$1 != rule { printf "%s%s", (NR > 1 ? "\n" : ""), $1; rule = $1 } { printf " %s", $2 } END { print "" }'
