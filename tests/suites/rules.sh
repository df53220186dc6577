#!/bin/sh
# Tests with promtool that each shipped Prometheus rule fires when it should, and only then
# Needs: python3 prometheus
# For: docs/integrations/alerts.yml src/manager/web/metrics.rs
set -eu

cd "$(dirname "$0")/../.."
exec python3 tests/suites/rules.py
