#!/bin/sh
# Monitors eight sites with the same private addresses, and checks that no customer learns about another
# Needs: root namespaces iproute2 python3 curl
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
exec python3 -B tests/suites/sites.py "$release"
