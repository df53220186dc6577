#!/bin/sh
# Verifies thousands of random signatures, right and changed ones, and compares each result with OpenSSL's
# Needs: python3-cryptography
# For: src/base/crypto
set -eu

cd "$(dirname "$0")/../.."
cases=$(mktemp)
trap 'rm -f "$cases"' EXIT
# Another python3 may come first, without Debian's packages.
/usr/bin/python3 tests/suites/signatures.py 1500 >"$cases"
TCPMON_SIGNATURES=$cases make crypto ARGS=signature
