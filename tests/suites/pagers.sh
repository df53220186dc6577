#!/bin/sh
# Checks that Prometheus' rules, Alertmanager and a webhook get the same problems, with the same urgency
# Needs: root namespaces mounts iproute2 python3 prometheus prometheus-alertmanager
# The optional argument is the directory of the programs.
set -eu

cd "$(dirname "$0")/../.."
release=${1:-$(make -s programs)}
exec sh tests/isolate.sh python3 -B tests/suites/pagers.py "$release"
