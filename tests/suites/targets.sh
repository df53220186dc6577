#!/bin/sh
# Type-checks the source for Windows, macOS and FreeBSD, and with its tests for the oldest supported Rust
# It uses rustup where that can install the target or toolchain, and otherwise Debian's Rust, which is the oldest
# supported version and includes the source of std. It fails if neither is available.
set -eu

cd "$(dirname "$0")/../.."
export CARGO_TARGET_DIR="$PWD/target/targets"
oldest=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
debian=$PWD/target/cross/rustc

has_debian_rust() {
    [ "$(dpkg --print-architecture 2>/dev/null)" = amd64 ] && sh -ec '. docs/packaging/debian-rust.sh'
}

# check WHAT COMMAND...: runs the cargo command, and fails on any error or warning.
check() {
    what=$1
    shift
    output=$("$@" -q --lib --bins --message-format short 2>&1) || { echo "$output"; exit 1; }
    if echo "$output" | grep -E '^(src|tests).*warning'; then exit 1; fi
    echo "ok: $what"
}

if timeout 600 rustup toolchain install --no-self-update --profile minimal "$oldest" >/dev/null 2>&1; then
    check "Rust $oldest" rustup run "$oldest" cargo check --tests
elif has_debian_rust; then
    check "$("$debian" --version)" env RUSTC="$debian" cargo check --tests
else
    echo "Rust $oldest can't be installed" && exit 1
fi

for target in x86_64-pc-windows-gnu aarch64-apple-darwin x86_64-unknown-freebsd; do
    if timeout 600 rustup target add $target >/dev/null 2>&1; then
        check $target cargo check --target $target
    elif has_debian_rust; then
        check $target env RUSTC="$debian" RUSTC_BOOTSTRAP=1 cargo check -Z build-std=std,panic_abort --target $target
    else
        echo "$target can't be installed" && exit 1
    fi
done
