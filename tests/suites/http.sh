#!/bin/sh
# Compares the verdicts of HTTP checks with those of curl, against nginx and Apache
# Needs: root namespaces iproute2 nginx-light apache2-bin curl openssl python3
# For: src/probe/http src/net/http src/model/http src/model/config/http
# The optional argument is the directory of the programs.
set -eu

cd "$(dirname "$0")/../.."
release=${1:-$(make -s programs)}
# The namespaces have their own ports and hosts file, and all servers end with them.
exec unshare --net --mount --pid --fork --kill-child python3 tests/suites/http_checks.py "$release"
