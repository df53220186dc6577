#!/bin/sh
# Tests a Windows build under Wine, without access to this machine's files
# Needs: gcc-mingw-w64-x86-64 wine wine64 openssl python3
# It uses rustup's Windows target. ARGS= selects tests, as for `cargo test`.
# Without ARGS, it runs those that differ most from Linux.
set -eu

cd "$(dirname "$0")/../.."
[ $# -gt 0 ] || set -- scenario:: silence:: agent::records_wait
out=$PWD/target/portable
target=x86_64-pc-windows-gnu

# Make a debug build, as for the tests on Linux. A release build takes minutes.
rustup target add $target
CARGO_TARGET_DIR=$out cargo build -q --bins --target $target

. tests/rig.sh
begin portable
export WINEPREFIX="$dir/wine" WINEDEBUG=-all
mkdir "$WINEPREFIX"
clean_up() {
    wineserver -k || :
    wineserver -w
}
# By default, wineserver exits three seconds after the last program and resets any client connecting at that moment.
wineserver -p
wine wineboot >/dev/null 2>&1
# Drive Z: would give the programs this machine's CA certificates, time zones and /proc, which Windows lacks.
rm "$WINEPREFIX/dosdevices/z:"
drive=$WINEPREFIX/drive_c
bins=$drive/tcpmon
# The tests pass Unix paths, so their directory must have the same path on drive C:.
export TMPDIR="$drive/work"
mkdir -p "$bins" "$TMPDIR" "$drive$drive"
ln -s "$TMPDIR" "$drive$TMPDIR"

cp "$out/$target/debug"/tcpmon-*.exe "$bins/"
# Rust's std needs ProcessPrng for random numbers. Wine lacks it before version 9, so this library provides it.
cat >"$bins/random.c" <<'END'
#include <windows.h>
#include <ntsecapi.h>
__declspec(dllexport) BOOL WINAPI ProcessPrng(PBYTE to, SIZE_T bytes) { return RtlGenRandom(to, bytes); }
END
x86_64-w64-mingw32-gcc -shared -O2 -o "$bins/bcryptprimitives.dll" "$bins/random.c" -ladvapi32
for program in server agent manager; do
    printf '#!/bin/sh\nexec env -u SSL_CERT_FILE -u SSL_CERT_DIR wine C:/tcpmon/tcpmon-%s.exe "$@"\n' $program >"$bins/tcpmon-$program"
    chmod 755 "$bins/tcpmon-$program"
    "$bins/tcpmon-$program" --help 2>/dev/null | grep -q "^usage:"
done

project=$PWD
cd "$TMPDIR"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=root -keyout ca.key -out ca.pem 2>/dev/null
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=hook -keyout hook.key -out hook.pem \
    -CA ca.pem -CAkey ca.key -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE 2>/dev/null
cd "$project"
start_webhook hook 127.0.0.1:0 "$TMPDIR/hook.pem" "$TMPDIR/hook.key"
cd "$TMPDIR"
cat >fleet.json <<END
{ "zone": "Europe/Berlin", "targets": [], "alerts": [{ "name": "hook", "webhook": "https://$(address_of hook)/" }] }
END
"$bins/tcpmon-manager" validate fleet.json
echo "ok: a time zone is known by its name"

delivers() { "$bins/tcpmon-manager" alert test hook --config fleet.json --data data >said 2>&1; }
mkdir -p "$drive/etc/ssl"
cp ca.pem "$drive/etc/ssl/cert.pem"
if delivers || ! grep -q certificate said; then cat said; exit 1; fi
echo "ok: a CA in a directory that any user can create is not trusted"

# A blob is the property ID of a certificate, a reserved word, the length and the certificate.
blob=$(openssl x509 -in ca.pem -outform der |
    python3 -c 'import struct, sys; der = sys.stdin.buffer.read(); print((struct.pack("<3I", 32, 1, len(der)) + der).hex())')
wine reg add 'HKLM\SOFTWARE\Microsoft\SystemCertificates\ROOT\Certificates\0' /v Blob /t REG_BINARY /d "$blob" /f >/dev/null
delivers || { cat said; exit 1; }
echo "ok: a CA in the machine's root store is trusted"

cd "$project"
# The skipped tests need file modes, which only Unix has, or change the clock of Linux programs.
TCPMON_BINS=$bins RUST_TEST_THREADS=1 \
    sh tests/filters.sh run cargo test --profile quick --test it -- --skip silence::a_manager_is_asked --skip account::clocks "$@"
