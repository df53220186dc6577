#!/bin/sh
# Checks that the library still exports every name of the previous release; the quick part of the suite semver
# Needs: git python3
# ARGS=VERSION selects an earlier release.
set -eu

cd "$(dirname "$0")/../.."
commit=$(sh tests/release.sh "$@")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
git archive "$commit" | tar -x -C "$dir"

# describe SOURCE NAME: rustdoc's JSON is unstable, so this enables it as cargo-semver-checks does.
describe() {
    (cd "$1" && RUSTC_BOOTSTRAP=1 cargo rustdoc --quiet --lib --target-dir "$dir/$2" -- \
        -Z unstable-options --output-format json --document-hidden-items --cap-lints allow)
}
describe "$dir" previous
describe . current
python3 -B tests/suites/exports.py "$dir/previous/doc/tcpmon.json" "$dir/current/doc/tcpmon.json"
