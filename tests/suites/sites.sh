#!/bin/sh
# Monitors eight sites with the same private addresses, and checks that no customer learns about another
# Needs: root namespaces iproute2 python3
# For: src/model/config/fleet src/model/maintenance.rs src/manager/runtime src/manager/alerts src/manager/web
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
exec python3 tests/suites/sites.py "$release"
