#!/bin/sh
# Runs `cargo check` for macOS, and tests a Windows build under Wine
# Needs: gcc-mingw-w64-x86-64 wine wine64
# For: src/sys/clock/mod.rs src/sys/files src/net src/sys/terminal
# It needs rustup. ARGS= selects tests, as for `cargo test`. Without ARGS, it runs those that differ most from Linux.
set -eu

cd "$(dirname "$0")/../.."
[ $# -gt 0 ] || set -- scenario:: silence:: agent::records_wait
out=$PWD/target/portable
has() { rustup target add "$1" >/dev/null 2>&1 || { echo "skipped: $1, rustup cannot install it"; return 1; }; }

target=aarch64-apple-darwin
if has $target; then
    CARGO_TARGET_DIR=$out RUSTFLAGS="-D warnings" cargo check -q --lib --bins --target $target
    echo "ok: library and programs pass cargo check for $target"
fi

target=x86_64-pc-windows-gnu
has $target || exit 0
# Make a debug build, as for the tests on Linux. A release build takes minutes.
CARGO_TARGET_DIR=$out cargo build --bins --target $target
bins=$out/wine
mkdir -p "$bins"
cp "$out/$target/debug"/tcpmon-*.exe "$bins/"
# Rust's std needs ProcessPrng for random numbers. Wine lacks it before version 9, so this library provides it.
cat >"$bins/random.c" <<'END'
#include <windows.h>
#include <ntsecapi.h>
__declspec(dllexport) BOOL WINAPI ProcessPrng(PBYTE to, SIZE_T bytes) { return RtlGenRandom(to, bytes); }
END
x86_64-w64-mingw32-gcc -shared -O2 -o "$bins/bcryptprimitives.dll" "$bins/random.c" -ladvapi32
export WINEPREFIX="$out/prefix" WINEDEBUG=-all
trap 'wineserver -k || :' EXIT
# By default, wineserver exits three seconds after the last program and resets any client connecting at that moment.
mkdir -p "$WINEPREFIX"
wineserver -p
for program in server agent manager; do
    printf '#!/bin/sh\nexec wine %s/tcpmon-%s.exe "$@"\n' "$bins" $program >"$bins/tcpmon-$program"
    chmod 755 "$bins/tcpmon-$program"
    echo "windows: $("$bins/tcpmon-$program" --version 2>/dev/null), $(($(wc -c <"$bins/tcpmon-$program.exe") / 1024)) KiB"
    "$bins/tcpmon-$program" --help 2>/dev/null | grep -q "^usage:"
done

# The skipped tests need file modes, which only Unix has, or change the clock of Linux programs.
TCPMON_BINS=$bins RUST_TEST_THREADS=1 cargo test --test it -- --skip silence::a_manager_is_asked --skip account::clocks "$@"
