#!/bin/sh
# Watches eight sites with the same private addresses: no customer may see or hear of another
# Needs: root namespaces iproute2 python3
# For: src/model/config/fleet src/model/maintenance/mod.rs src/manager/runtime src/manager/alerts src/manager/web
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
exec python3 tests/suites/sites.py "$release"
