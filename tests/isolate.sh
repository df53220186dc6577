#!/bin/sh
# Runs a command with its own network, mounts and processes, which needs root:
#   sh tests/isolate.sh COMMAND...
# The network has only a loopback interface, and the names of further network namespaces are private. Whatever the
# command has started ends with it, or with the caller.
set -eu

# `sh -c` stays as the first process of the namespace, which has to collect orphans.
# shellcheck disable=SC2016
exec setpriv --pdeathsig KILL unshare --net --mount --pid --fork --kill-child --mount-proc sh -ec '
    ip link set lo up
    mkdir -p /run/netns
    mount -t tmpfs tcpmon /run/netns
    "$@"
    exit' isolate "$@"
