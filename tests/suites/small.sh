#!/bin/sh
# Runs agents and managers on small hosts: full or late-mounted disks, power cuts, low memory and a minimal root
# Needs: root mounts python3 mount busybox btrfs-progs e2fsprogs
set -eu

cd "$(dirname "$0")/../.."
release=$(make -s programs)
exec python3 -B tests/suites/small.py "$release"
