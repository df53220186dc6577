#!/bin/sh
# Starts the README's three programs in every order, each on a terminal, and gives the menu a target or a file
# Needs: root namespaces iproute2 python3
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
exec python3 -B tests/suites/menu.py "$release"
