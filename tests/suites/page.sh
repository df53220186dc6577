#!/bin/sh
# Tests the status page in a real browser, and its accessibility with axe
# Needs: chromium chromium-driver python3 npm nginx-light
# For: src/net/http src/manager/web
# With ARGS=DIR, it saves screenshots there.
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
exec python3 tests/suites/page.py "$release" "$@"
