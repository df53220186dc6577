#!/bin/sh
# Checks that the simulations find deliberate bugs; ARGS= selects bugs by name
# Needs: python3
set -eu

exec python3 "$(dirname "$0")/bugs.py" "$@"
