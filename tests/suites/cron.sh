#!/bin/sh
# Compares random cron schedules in several time zones with croniter's, and runs the guide's job for Nagios plugins
# Needs: python3-croniter tzdata curl monitoring-plugins-basic
set -eu

cd "$(dirname "$0")/../.."
listing=$(mktemp)
trap 'rm -f "$listing"' EXIT
# The first python3 on PATH may lack Debian's packages.
/usr/bin/python3 tests/suites/cron.py 300 >"$listing"
TCPMON_CRONITER=$listing sh tests/filters.sh run cargo test --profile unit --quiet --lib -- starts_agree_with_croniter
echo "cron: $(wc -l <"$listing") schedules agree with croniter"
sh tests/filters.sh run cargo test --profile quick --quiet --test it -- --ignored heartbeats
