#!/bin/sh
# Compares the library's interface with that of the previous release, using cargo-semver-checks
# Needs: git
# ARGS=VERSION selects an earlier release. Unless the tool is on PATH, the first run builds it in target/tools.
set -eu

cd "$(dirname "$0")/../.."
commit=$(sh tests/release.sh "$@")
PATH=$PATH:$PWD/target/tools/bin
if ! command -v cargo-semver-checks >/dev/null; then
    # The tool runs only briefly, so optimising it would only take time. Even its dev profile optimises the dependencies.
    CARGO_PROFILE_DEV_DEBUG=0 cargo install --quiet --locked --debug --config 'profile.dev.package."*".opt-level=0' \
        --root target/tools cargo-semver-checks
fi

copies=$(mktemp -d)
trap 'rm -rf "$copies"' EXIT
mkdir "$copies/previous" "$copies/current"
git archive "$commit" | tar -x -C "$copies/previous"
cp -R Cargo.toml Cargo.lock src tests docs "$copies/current"
# The tool takes hidden items for private ones, but the aliases in src/compat.rs must keep working too.
find "$copies"/*/src -name '*.rs' -exec sed -i 's/#\[doc(hidden)\]//' {} +

# Before 1.0, a new minor version would otherwise allow any break.
cargo semver-checks --release-type minor --manifest-path "$copies/current/Cargo.toml" --baseline-root "$copies/previous"
