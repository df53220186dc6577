#!/bin/sh
# Compares the conversions of every time zone from 2020 to 2030 with zdump's
# Needs: zdump tzdata
set -eu

cd "$(dirname "$0")/../.."
listing=$(mktemp)
trap 'rm -f "$listing"' EXIT
# The database's source declares a zone with Z, and another name for one with L.
awk '$1 == "Z" { print $2 } $1 == "L" { print $3 }' /usr/share/zoneinfo/tzdata.zi | while read -r zone; do
    # Some distributions ship the old names in a separate package.
    [ ! -f "/usr/share/zoneinfo/$zone" ] || zdump -i -c 2020,2031 "$zone"
done >"$listing"
zones=$(grep -c '^TZ=' "$listing")
TCPMON_ZDUMP=$listing sh tests/filters.sh run cargo test --profile unit --quiet --lib -- conversions_agree_with_zdump
echo "zones: $zones agree with zdump"
