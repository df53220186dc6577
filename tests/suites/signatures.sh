#!/bin/sh
# Verifies thousands of random valid and corrupted signatures, and compares each result with OpenSSL's
# Needs: python3-cryptography
set -eu

cd "$(dirname "$0")/../.."
cases=$(mktemp)
trap 'rm -f "$cases"' EXIT
# The first python3 on PATH may lack Debian's packages.
/usr/bin/python3 tests/suites/signatures.py 1500 >"$cases"
TCPMON_SIGNATURES=$cases make crypto ARGS=signature
