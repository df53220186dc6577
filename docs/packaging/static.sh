#!/bin/sh
# Builds small, statically linked programs for one target:
#   sh docs/packaging/static.sh TARGET [PROGRAM]          with PROGRAM, such as agent, builds only that one
# Rebuilds std without backtraces and unwinding, and links only the code that is used. rustup provides the std source,
# musl and lld, so no C compiler is needed; Windows targets need Debian's mingw. Where rustup lacks the target, as
# for MIPS, musl and the linker come from zig (PyPI). Prints the output directory when done.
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
mips-unknown-linux-musl) zig="mips-linux-musleabi -mcpu=mips32r2+soft_float" ;;
mipsel-unknown-linux-musl) zig="mipsel-linux-musleabi -mcpu=mips32r2+soft_float" ;;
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
# Merge functions that differ only in constants (12 KiB), and leave out std's demangler for backtraces (17 KiB).
compact="$compact -C llvm-args=-enable-global-merge-func" features=optimize_for_size,backtrace-trace-only
# Addressing local variables through the frame pointer takes shorter instructions on x86-64, which saves 12 KiB more.
# That works only in small stack frames, so don't inline functions that have a large one. Calls that bypass the
# GOT are shorter too.
case $target in x86_64-*) compact="$compact -Z plt=yes -C force-frame-pointers=yes -C llvm-args=-inline-max-stacksize=96" ;; esac
small="-C force-unwind-tables=no -C link-arg=-Tdocs/packaging/static.ld"
unstable=RUSTC_BOOTSTRAP=1 std="-Z build-std=std,panic_abort -Z build-std-features=$features"
command -v rustup >/dev/null || { echo "static: rustup is not installed: get it from https://rustup.rs" >&2; exit 1; }
out=$PWD/target/static
if [ "${STD:-}" = rustup ] && rustup target add "$target" >&2; then
    unstable= std= out=$PWD/target/remote linker=rust-lld flags=
elif ! rustup component add rust-src >&2; then
    exit 1
elif said=$(rustup target add "$target" 2>&1); then
    case $target in
    *-windows-gnu) linker=x86_64-w64-mingw32-gcc flags="-C link-arg=-Wl,--no-insert-timestamp" ;;
    *) linker=rust-lld flags="$small $compact -C link-arg=--pack-dyn-relocs=relr -C link-arg=--icf=all" ;;
    esac
else
    echo "static: $target: $(echo "$said" | grep -m 1 '^error')" >&2
    [ -n "$zig" ] || exit 1
    echo "static: using musl from zig instead" >&2
    tools=$PWD/target/zig
    linker=$tools/$target flags="$small -C link-self-contained=no"
    [ -d "$tools/ziglang" ] || python3 -m pip install -q --no-deps --target "$tools" ziglang==0.17.1 >&2
    printf '#!/bin/sh\nexport ZIG_GLOBAL_CACHE_DIR=%s ZIG_LOCAL_CACHE_DIR=%s\nexec %s cc -target %s "$@"\n' \
        "$tools/cache" "$tools/cache" "$tools/ziglang/zig" "$zig" >"$linker"
    chmod 755 "$linker"
fi
. docs/packaging/remap.sh
variable=CARGO_TARGET_$(echo "$target" | tr 'a-z-' 'A-Z_')
# shellcheck disable=SC2086
env RUSTC="$(remapped "$(rustup which rustc)" "$out")" $unstable CARGO_TARGET_DIR="$out" "${variable}_LINKER=$linker" \
    RUSTFLAGS="-C target-feature=+crt-static $flags" \
    cargo build --profile small "$selection" --target "$target" $std >&2
echo "$out/$target/small"
