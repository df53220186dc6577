# Creates a rustc wrapper that strips local paths from the programs. Source this file from the project root. Passing the
# options through cargo's flags instead would make symbol names, and thus link order, depend on the paths.
#   remapped RUSTC DIR       writes DIR/rustc, a script that runs RUSTC with the options, and prints its path
remapped() {
    mkdir -p "$2"
    places= source=$("$1" --print sysroot)/lib/rustlib/src
    for place in "$PWD=tcpmon" "${CARGO_HOME:-$HOME/.cargo}=cargo" "$source=rust" "$source/rust/library=rust"; do
        places="$places --remap-path-prefix='$place'"
    done
    printf '#!/bin/sh\nexec %s "$@"%s\n' "'$1'" "$places" >"$2/rustc.new"
    chmod 755 "$2/rustc.new"
    # Replace the wrapper only if it changed, because a newer compiler makes cargo rebuild everything.
    cmp -s "$2/rustc.new" "$2/rustc" || mv "$2/rustc.new" "$2/rustc"
    echo "$2/rustc"
}
