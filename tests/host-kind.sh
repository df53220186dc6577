#!/bin/sh
# host-kind.sh machine|container COMMAND...: runs a program that takes its host for that, wherever the tests run. An agent
# recognises a container by two files, and then applies other rules to its routes. Needs a mount namespace of its own.
set -eu

for marker in /.dockerenv /run/.containerenv; do
    # A device on a nodev mount can't be opened.
    [ ! -e $marker ] || { mount --bind /dev/null $marker && mount -o remount,bind,nodev $marker; }
done
if [ "$1" = container ]; then
    mount -t tmpfs none /run
    : >/run/.containerenv
fi
shift
exec "$@"
