#!/bin/sh
# Checks that a dead server, a cut and packet loss are told apart with iputils, BusyBox and no ping, on the router and behind it
# Needs: root namespaces mounts iproute2 nftables iputils-ping busybox python3
# For: src/net/ping src/net/position src/probe/path src/probe/quality src/agent/prober src/manager/evaluate/site src/manager/evaluate/behind_line.rs
# The optional argument is the directory of the programs.
set -eu

cd "$(dirname "$0")/../.."
release=${1:-$(make -s programs)}
# The suite's network namespaces are named in a mount namespace of its own, so they vanish with it.
exec unshare --net --mount python3 tests/suites/routers.py "$release"
