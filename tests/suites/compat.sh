#!/bin/sh
# Builds the previous release from git, and tests its inputs, its data, an upgrade in either order, and the refusal of 0.12.0
# Needs: root namespaces mounts iproute2 git python3
set -eu

cd "$(dirname "$0")/../.."
current=$(make -s programs)

# Prints the directory with the programs of a release, by default those of the latest one.
build() {
    commit=$(sh tests/release.sh "$@") || exit
    source=$PWD/target/previous/$commit
    if [ ! -x "$source/target/debug/tcpmon-manager" ]; then
        mkdir -p "$source"
        git archive "$commit" | tar -x -C "$source"
        # The programs do little work here, so optimising them would only take time.
        (cd "$source" && CARGO_PROFILE_DEV_DEBUG=0 cargo build --quiet --bins --target-dir target) || exit
    fi
    echo "$source/target/debug"
}
previous=$(build)
outdated=$(build 0.12.0)

sh tests/isolate.sh python3 -B tests/suites/compat_inputs.py "$previous" "$current"
sh tests/isolate.sh python3 -B tests/suites/compat.py "$previous" "$current" "$outdated"
