#!/bin/sh
# Builds dynamically linked programs for one of Debian's architectures:
#   sh docs/packaging/dynamic.sh amd64|arm64|armhf [CARGO WORDS...]
# Uses rustup, and Debian's cross compilers and glibc. The programs require the Debian release that built them, or a
# later one. CARGO WORDS replace the default build command. Prints the output directory when done.
set -eu

arch=${1:?usage: sh docs/packaging/dynamic.sh amd64|arm64|armhf [CARGO WORDS...]}
shift
cd "$(dirname "$0")/../.."
out=$PWD/target/dynamic

case $arch in
amd64) target=x86_64-unknown-linux-gnu linker=gcc emulator=env machine="3e 00" ;;
arm64) target=aarch64-unknown-linux-gnu linker=aarch64-linux-gnu-gcc emulator=qemu-aarch64-static machine="b7 00" ;;
armhf) target=armv7-unknown-linux-gnueabihf linker=arm-linux-gnueabihf-gcc emulator=qemu-arm-static machine="28 00" ;;
*) echo "dynamic: $arch: expected amd64, arm64 or armhf" >&2; exit 2 ;;
esac
variable=CARGO_TARGET_$(echo "$target" | tr 'a-z-' 'A-Z_')
. docs/packaging/remap.sh
. docs/packaging/std.sh
std=$(add_std "$target")

[ $# -gt 0 ] || set -- build --profile dist --bins
# shellcheck disable=SC2086
env $std RUSTC="$(remapped "$(rustup which rustc)" "$out")" CARGO_TARGET_DIR="$out" RUSTFLAGS= QEMU_LD_PREFIX="/usr/${linker%-gcc}" \
    "${variable}_LINKER=$linker" "${variable}_RUNNER=$emulator" CARGO_BUILD_TARGET="$target" cargo "$@" >&2
bins=$out/$target/dist
if [ "$1" = build ]; then
    for program in tcpmon-server tcpmon-agent tcpmon-manager; do
        found=$(od -A n -t x1 -j 18 -N 2 "$bins/$program")
        [ "$found" = " $machine" ] || { echo "dynamic: $bins/$program is for another architecture" >&2; exit 1; }
    done
fi
echo "$bins"
