#!/bin/sh
# Builds the previous release from git, and tests its data, mixed versions, an upgrade and a rollback
# Needs: root namespaces iproute2 git python3
# For: src
# The release is the first one in the table of docs/CONTRIBUTING.md.
set -eu

cd "$(dirname "$0")/../.."
current=$(make -s programs)
commit=$(sed -n 's/^| [0-9.]* | `\([0-9a-f]*\)` |$/\1/p' docs/CONTRIBUTING.md | head -n 1)
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "compat: the commit '$commit' is missing; in a shallow clone, run git fetch --unshallow" >&2
    exit 1
fi

source=$PWD/target/previous/$commit
if [ ! -x "$source/target/debug/tcpmon-manager" ]; then
    mkdir -p "$source"
    git archive "$commit" | tar -x -C "$source"
    # The programs do little work here, so optimising them would only take time.
    (cd "$source" && CARGO_PROFILE_DEV_DEBUG=0 cargo build --quiet --bins --target-dir target)
fi

exec unshare --net sh -ec 'ip link set lo up && exec python3 tests/suites/compat.py "$@"' compat \
    "$source/target/debug" "$current"
