#!/bin/sh
# Runs `make dist` twice, in two directories, and compares the bytes
# Needs: git zip unzip gcc-mingw-w64-x86-64 gcc-aarch64-linux-gnu gcc-arm-linux-gnueabihf libc6-dev-arm64-cross libc6-dev-armhf-cross
# It builds the last commit, and takes two to three hours on two cores.
set -eu

cd "$(dirname "$0")/../.."
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
for clone in one another-of-them; do
    git clone -q . "$dir/$clone"
    sh "$dir/$clone/docs/packaging/dist.sh" >"$dir/$clone.sums"
done
cat "$dir/one.sums"
cmp "$dir/one.sums" "$dir/another-of-them.sums"
echo "ok: both builds have the same bytes"
for file in "$dir"/one/target/dist/*; do
    mkdir "$dir/open"
    case $file in
    *.tar.gz) tar -xzf "$file" -C "$dir/open" ;;
    *.zip) unzip -q "$file" -d "$dir/open" ;;
    *.deb) dpkg-deb -x "$file" "$dir/open" ;;
    esac
    if grep -rlaF -e "$dir" -e "$HOME/" -e "$(rustc --print sysroot)" "$dir/open"; then
        echo "FAILED: $file has paths of this machine"
        exit 1
    fi
    rm -r "$dir/open"
done
echo "ok: no file has paths of this machine"
