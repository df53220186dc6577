#!/bin/sh
# Builds the previous release from git, and tests its inputs, its data, mixed versions, an upgrade and a rollback
# Needs: root namespaces mounts iproute2 git python3
# ARGS=VERSION tests only the inputs, with that release.
set -eu

cd "$(dirname "$0")/../.."
current=$(make -s programs)
commit=$(sh tests/release.sh "$@")

source=$PWD/target/previous/$commit
if [ ! -x "$source/target/debug/tcpmon-manager" ]; then
    mkdir -p "$source"
    git archive "$commit" | tar -x -C "$source"
    # The programs do little work here, so optimising them would only take time.
    (cd "$source" && CARGO_PROFILE_DEV_DEBUG=0 cargo build --quiet --bins --target-dir target)
fi

compare() {
    sh tests/isolate.sh python3 -B "tests/suites/$1" "$source/target/debug" "$current"
}
compare compat_inputs.py
[ $# -gt 0 ] || compare compat.py
