#!/bin/sh
# Builds everything for a release in target/dist: an archive of static programs for each type of machine, one for
# Windows, the Debian packages, and SHA256SUMS:
#   sh docs/packaging/dist.sh [TARGET]          with TARGET, builds only the archive for it
#   sh docs/packaging/dist.sh TARGET PROGRAM    builds an archive with only the agent or the manager, for remote.sh
# The build is reproducible in any directory (see tests/suites/dist.sh) and embeds no local paths. One archive requires
# only rustup (see static.sh), and the rest Debian with cross compilers, mingw and zip.
set -eu

cd "$(dirname "$0")/../.."
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH
case ${2-} in
# An incomplete archive must not replace that of a release.
agent | manager) program=$2 out=$PWD/target/remote ;;
*) program= out=$PWD/target/dist ;;
esac
if [ $# = 0 ]; then rm -rf "$out"; else rm -f "$out"/tcpmon-*-"$1".tar* "$out/SHA256SUMS"; fi
mkdir -p "$out"
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
umask 022

# archive TARGET BINS: packs the files of `make install`, the licence, install.sh and the Containerfile.
archive() {
    name=tcpmon-$version-$1
    "${MAKE:-make}" -s install BINS="$2" ${program:+"PROGRAMS=$program"} PREFIX=/usr/local SYSCONFDIR=/etc DESTDIR="$dir/installed"
    mv "$dir/installed/usr/local" "$dir/$name"
    rm -r "$dir/installed"
    cp docs/LICENSE "$dir/$name/share/doc/tcpmon/"
    cp docs/packaging/install.sh docs/packaging/Containerfile "$dir/$name/"
    # Only GNU tar has the options for a reproducible archive. COPYFILE_DISABLE keeps macOS from adding its metadata.
    set --
    if tar --version 2>/dev/null | grep -q 'GNU tar'; then
        set -- --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" --format=gnu
    fi
    COPYFILE_DISABLE=1 tar -C "$dir" -cf "$out/$name.tar" "$@" "$name"
    gzip -9n "$out/$name.tar"
}

for target in ${1:-x86_64-unknown-linux-musl aarch64-unknown-linux-musl riscv64gc-unknown-linux-musl arm-unknown-linux-musleabihf \
    armv7-unknown-linux-musleabihf}; do
    bins=$(sh docs/packaging/static.sh "$target" "$program")
    archive "$target" "$bins"
done
[ $# = 0 ] || { echo "built target/${out##*/}/$name.tar.gz"; exit; }
for arch in amd64 arm64 armhf; do
    bins=$(sh docs/packaging/dynamic.sh $arch)
    sh docs/packaging/deb.sh $arch "$bins" "$out" >&2
done

bins=$(sh docs/packaging/static.sh x86_64-pc-windows-gnu) name=tcpmon-$version-x86_64-pc-windows-gnu
mkdir "$dir/$name"
cp "$bins"/tcpmon-*.exe docs/LICENSE docs/packaging/fleet.json docs/CHANGELOG.md "$dir/$name"
find "$dir/$name" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
(cd "$dir" && find "$name" -type f | LC_ALL=C sort | TZ=UTC zip -q -X -9 -@ "$out/$name.zip")

(cd "$out" && sha256sum tcpmon* >SHA256SUMS)
cat "$out/SHA256SUMS"
