#!/bin/sh
# Installs the agent or the manager as a service on another machine, over ssh. That machine needs no Rust:
#   sh docs/packaging/remote.sh HOST manager
#   sh docs/packaging/remote.sh HOST agent ['tcpmon:…']
# HOST is an ssh destination, such as pi@10.0.0.8. Run the script again to upgrade. The unpacked archive stays in the
# remote home directory, so that `sudo ./install.sh remove` is available later.
set -eu

host=${1:?name the machine, such as HOST=pi@10.0.0.8} program=$2 invitation=${3-}
# The invitation is also interpreted by the remote shell.
case $invitation in
'' | tcpmon:*) letters=$invitation ;;
*) letters="'" ;;
esac
case $letters in *[!]A-Za-z0-9.:/+=_[-]*)
    echo "remote: expected the whole line that tcpmon-manager invite prints, 'tcpmon:…'" >&2
    exit 2 ;;
esac
cd "$(dirname "$0")/../.."
# The path of a socket is limited to 104 bytes, which macOS's TMPDIR would leave too little of.
dir=$(mktemp -d /tmp/tcpmon.XXXXXX)
# All steps share a connection, so ssh asks for a password only once.
there() { ssh -o ControlMaster=auto -o ControlPersist=yes -o "ControlPath=$dir/%C" "$@"; }
trap 'there -q -O exit "$host" 2>/dev/null || :; rm -rf "$dir"' EXIT

machine=$(there "$host" "uname -sm")
# Choose by the system, not by its kernel: the 32-bit Raspberry Pi OS has a 64-bit kernel on a Pi 4 or 5.
case $machine/$(there "$host" "getconf LONG_BIT 2>/dev/null || :") in
"Linux aarch64/32" | "Linux armv8l/"*) machine="Linux armv7l" ;;
esac
case $machine in
"Linux x86_64") target=x86_64-unknown-linux-musl ;;
"Linux aarch64") target=aarch64-unknown-linux-musl ;;
"Linux riscv64") target=riscv64gc-unknown-linux-musl ;;
"Linux armv7l") target=armv7-unknown-linux-musleabihf ;;
"Linux armv6l") target=arm-unknown-linux-musleabihf ;;
*) echo "remote: $host has the unsupported architecture $machine: see docs/packaging/README.md" >&2; exit 1 ;;
esac
STD=rustup sh docs/packaging/dist.sh "$target" "$program"
set -- target/remote/tcpmon-*-"$target".tar.gz
# Up to 0.6.0, the archive for ARMv7 could have the second name.
there "$host" "sh -c 'rm -rf tcpmon-*-$target tcpmon-*-armv7-unknown-linux-gnueabihf' && tar -xz" <"$1"
# sudo may ask for a password, which needs a terminal.
there -t "$host" "cd tcpmon-*-$target && \$(command -v sudo) ./install.sh $program ${invitation:+'$invitation'}"
