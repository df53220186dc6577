#!/bin/sh
# Checks Postfix, sends alerts through it and tinyproxy, and parses each e-mail with Python's email package
# Needs: root namespaces mounts iproute2 openssl python3 postfix sasl2-bin libsasl2-modules tinyproxy-bin
# Everything runs from a temporary directory, in a network namespace that has only a loopback interface.
set -eu

cd "$(dirname "$0")/../.."
release=${1:-$(make -s programs)}
exec sh tests/isolate.sh python3 -B tests/suites/mail.py "$release"
