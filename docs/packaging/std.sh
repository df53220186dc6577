# shellcheck shell=sh
# Provides the standard library for another target. Source this file from the project root.
#   add_std TARGET       installs it with rustup, or else its source; prints the variables that cargo then needs
add_std() {
    rustup target add "$1" >/dev/null 2>&1 && return
    rustup component add rust-src >&2 && echo RUSTC_BOOTSTRAP=1 CARGO_UNSTABLE_BUILD_STD=std,panic_abort
}
