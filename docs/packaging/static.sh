#!/bin/sh
# Builds small, statically linked programs for one target:
#   sh docs/packaging/static.sh TARGET [PROGRAM]          with PROGRAM, such as agent, builds only that one
# Rebuilds std without backtraces and unwinding, and links only the code that is used. rustup provides the std source,
# musl and lld, so no C compiler is needed; Windows targets need Debian's mingw. Where rustup lacks these, as for MIPS,
# the compiler and std source come from Debian (see debian-rust.sh), and musl and the linker from zig (PyPI). Prints the
# output directory when done.
#
# STD=rustup uses the prebuilt std, which needs only stable Rust but adds a few hundred KB to each program.
set -eu

target=${1:?usage: sh docs/packaging/static.sh TARGET [PROGRAM]} program=${2-}
if [ -n "$program" ]; then selection=--bin=tcpmon-$program; else selection=--bins; fi
cd "$(dirname "$0")/../.."
case $target in
x86_64-unknown-linux-musl) zig="x86_64-linux-musl" ;;
aarch64-unknown-linux-musl) zig="aarch64-linux-musl" ;;
riscv64gc-unknown-linux-musl) zig="riscv64-linux-musl" ;;
armv7-unknown-linux-musleabihf) zig="arm-linux-musleabihf -mcpu=generic+v7a+vfp3d16" ;;
arm-unknown-linux-musleabihf) zig="arm-linux-musleabihf -mcpu=arm1176jzf_s" ;;
x86_64-pc-windows-gnu) zig= ;;
mips-unknown-linux-musl) zig="mips-linux-musl -mcpu=mips32r2+soft_float" ;;
mipsel-unknown-linux-musl) zig="mipsel-linux-musl -mcpu=mips32r2+soft_float" ;;
# Earlier releases had this target. Even a static glibc loads its host's modules to look up names, and crashes if
# those belong to another version.
armv7-unknown-linux-gnueabihf) exec sh docs/packaging/static.sh armv7-unknown-linux-musleabihf "$program" ;;
*)
    echo "static: $target: unknown target. The supported targets are:" >&2
    sed -n 's/^\([a-z0-9_]*-[a-z0-9-]*\)) .*/  \1/p' docs/packaging/static.sh >&2
    exit 2
    ;;
esac

# Outline repeated instruction sequences, which saves 17 KiB on x86-64. LLVM does this by default on ARM.
compact="-C llvm-args=-enable-machine-outliner"
# Values that are hoisted out of loops mostly end up on the stack, which costs 10 KiB. Panics need no column number.
compact="$compact -C llvm-args=-disable-machine-licm -Z location-detail=file,line"
features=optimize_for_size
if [ "$(rustc -V | cut -d . -f 2)" -ge 95 ]; then
    # Merge functions that differ only in constants (12 KiB), and leave out std's demangler for backtraces (17 KiB).
    compact="$compact -C llvm-args=-enable-global-merge-func" features=$features,backtrace-trace-only
fi
# Addressing local variables through the frame pointer takes shorter instructions on x86-64, which saves 12 KiB more.
# That works only in small stack frames, so don't inline functions that have a large one. Calls that bypass the
# GOT are shorter too.
case $target in x86_64-*) compact="$compact -Z plt=yes -C force-frame-pointers=yes -C llvm-args=-inline-max-stacksize=96" ;; esac
small="-C force-unwind-tables=no -C link-arg=-Tdocs/packaging/static.ld"
unstable=RUSTC_BOOTSTRAP=1 std="-Z build-std=std,panic_abort -Z build-std-features=$features"
if [ "${STD:-}" = rustup ] && rustup target add "$target" >&2; then
    unstable= std= rustc=$(rustup which rustc) out=$PWD/target/remote linker=rust-lld flags=
elif said=$(rustup target add "$target" 2>&1 && rustup component add rust-src 2>&1); then
    rustc=$(rustup which rustc) out=$PWD/target/static
    case $target in
    *-windows-gnu) linker=x86_64-w64-mingw32-gcc flags="-C link-arg=-Wl,--no-insert-timestamp" ;;
    *) linker=rust-lld flags="$small $compact -C link-arg=--pack-dyn-relocs=relr -C link-arg=--icf=all" ;;
    esac
else
    said=$(echo "$said" | grep -m 1 -e '^error' -e 'not found' || echo "$said" | tail -n 1)
    command -v rustup >/dev/null || said="rustup is not installed: get it from https://rustup.rs"
    if [ -z "$zig" ] || [ "$(dpkg --print-architecture 2>/dev/null)" != amd64 ]; then
        echo "static: $target: $said" >&2
        exit 1
    fi
    echo "static: using Debian's Rust and zig, because rustup can't be used: $said" >&2
    . docs/packaging/debian-rust.sh
    std=${std%,backtrace-trace-only}
    rustc=$cache/rustc out=$cache/static linker=$cache/zig-$target flags="$small -C link-self-contained=no"
    [ -d "$cache/zig/ziglang" ] || python3 -m pip install -q --no-deps --target "$cache/zig" ziglang==0.13.0.post1 >&2
    printf '#!/bin/sh\nexport ZIG_GLOBAL_CACHE_DIR=%s ZIG_LOCAL_CACHE_DIR=%s\nexec %s cc -target %s "$@"\n' \
        "$cache/zig/cache" "$cache/zig/cache" "$cache/zig/ziglang/zig" "$zig" >"$linker"
    chmod 755 "$linker"
fi
. docs/packaging/remap.sh
variable=CARGO_TARGET_$(echo "$target" | tr 'a-z-' 'A-Z_')
# shellcheck disable=SC2086
env RUSTC="$(remapped "$rustc" "$out")" $unstable CARGO_TARGET_DIR="$out" "${variable}_LINKER=$linker" \
    RUSTFLAGS="-C target-feature=+crt-static $flags" \
    cargo build --profile small "$selection" --target "$target" $std >&2
echo "$out/$target/small"
