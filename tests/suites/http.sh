#!/bin/sh
# Compares the verdicts of HTTP checks with those of curl, against nginx and Apache
# Needs: root namespaces mounts iproute2 nginx-light apache2-bin curl openssl python3
# The optional argument is the directory of the programs.
set -eu

cd "$(dirname "$0")/../.."
release=${1:-$(make -s programs)}
# The namespaces have their own ports and hosts file, and all servers end with them.
exec sh tests/isolate.sh python3 -B tests/suites/http_checks.py "$release"
