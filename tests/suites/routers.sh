#!/bin/sh
# Checks that a dead server, a cut and packet loss are told apart with iputils, BusyBox and no ping, on the router and behind it
# Needs: root namespaces mounts iproute2 nftables iputils-ping busybox python3
# The optional argument is the directory of the programs.
set -eu

cd "$(dirname "$0")/../.."
release=${1:-$(make -s programs)}
exec sh tests/isolate.sh python3 -B tests/suites/routers.py "$release"
