#!/bin/sh
# Prints the commit of a release from tests/data/releases.txt, by default that of the latest one:
#   sh tests/release.sh [VERSION]
set -eu

cd "$(dirname "$0")/.."
commit=$(sed -n "s/^${1:-[0-9.]*} //p" tests/data/releases.txt | head -n 1)
if [ -z "$commit" ]; then
    echo "tests/data/releases.txt lists no release ${1:-at all}" >&2
    exit 1
elif ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "the commit $commit is missing; in a shallow clone, run git fetch --unshallow" >&2
    exit 1
fi
echo "$commit"
