#!/bin/sh
# Watches eight sites with the same private addresses: no customer may see or hear of another
# Needs: root namespaces iproute2 python3
# For: src/config/fleet src/muted.rs src/manager/core src/manager/alerts src/manager/web
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
exec python3 tests/suites/sites.py "$release"
