#!/bin/sh
# Unpacks a Debian package without installing it, unless that is done already, and prints its directory:
#   sh tests/unpack.sh PACKAGE
set -eu

cd "$(dirname "$0")/.."
directory=$PWD/target/unpacked/$1
if [ ! -d "$directory" ]; then
    rm -rf "$directory.part"
    mkdir -p "$directory.part"
    (cd "$directory.part" && apt-get -qq download "$1" >&2)
    dpkg -x "$directory.part"/*.deb "$directory.part/files"
    chmod -R u-s "$directory.part/files"
    mv "$directory.part/files" "$directory"
    rm -r "$directory.part"
fi
echo "$directory"
