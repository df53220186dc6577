#!/bin/sh
# Type-checks the source for Windows, macOS and FreeBSD
# It needs rustup, and fails on any error or warning.
set -eu

cd "$(dirname "$0")/../.."
export CARGO_TARGET_DIR="$PWD/target/targets"
. docs/packaging/std.sh

for target in x86_64-pc-windows-gnu aarch64-apple-darwin x86_64-unknown-freebsd; do
    std=$(add_std $target)
    # shellcheck disable=SC2086
    output=$(env $std cargo check -q --lib --bins --message-format short --target $target 2>&1) || { echo "$output"; exit 1; }
    if echo "$output" | grep -E '^(src|tests).*warning'; then exit 1; fi
    echo "ok: $target"
done
