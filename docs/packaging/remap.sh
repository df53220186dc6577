# Creates a rustc wrapper that strips local paths from the programs. Source this file from the project root. Passing the
# options through cargo's flags instead would make symbol names, and thus link order, depend on the paths.
#   remapped RUSTC DIR       writes DIR/rustc, a script that runs RUSTC with the options, and prints its path
remapped() {
    mkdir -p "$2"
    sysroot=$("$1" --print sysroot)
    places= source=$sysroot/lib/rustlib/src
    for place in "$PWD=tcpmon" "${CARGO_HOME:-$HOME/.cargo}=cargo" "$source=rust" "$source/rust/library=rust"; do
        places="$places --remap-path-prefix='$place'"
    done
    {
        echo '#!/bin/sh'
        # On macOS, rust-lld needs this variable to find LLVM. rustup sets it, but the system removes it when it starts a script.
        [ "$(uname)" != Darwin ] || echo "export DYLD_FALLBACK_LIBRARY_PATH='$sysroot/lib:/usr/local/lib:/usr/lib'"
        printf 'exec %s "$@"%s\n' "'$1'" "$places"
    } >"$2/rustc.new"
    chmod 755 "$2/rustc.new"
    # Replace the wrapper only if it changed, because a newer compiler makes cargo rebuild everything.
    cmp -s "$2/rustc.new" "$2/rustc" || mv "$2/rustc.new" "$2/rustc"
    echo "$2/rustc"
}
