#!/bin/sh
# Tests with promtool that each shipped Prometheus rule fires when it should, and only then
# Needs: python3 prometheus
set -eu

cd "$(dirname "$0")/../.."
exec python3 tests/suites/rules.py
