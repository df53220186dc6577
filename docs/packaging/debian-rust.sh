# Downloads Debian's Rust and unpacks it into target/cross without installing anything. Source this file from the
# project root. It sets $cache to target/cross; the compiler is $cache/rustc. The standard library is included as source
# and prebuilt for the host, arm64 and armhf.
cache=$PWD/target/cross
# Any revision will do, because the mirrors keep only the latest ones.
version=1.85
mkdir -p "$cache/debs" "$cache/lists/partial" "$cache/archives/partial"

# apt ARG...: runs apt-get for three architectures, using private package lists instead of the system's.
apt() {
    apt-get -qq -o Dir::State::lists="$cache/lists" -o Dir::Cache="$cache" -o Dir::Cache::archives="$cache/archives" \
        -o APT::Architecture=amd64 -o APT::Architectures::=amd64 -o APT::Architectures::=arm64 \
        -o APT::Architectures::=armhf -o APT::Sandbox::User=root "$@"
}

if [ ! -x "$cache/rustc" ] || [ ! -d "$cache/debian/usr/lib/rustlib/src/rust/library" ]; then
    echo "cross: fetching Debian's Rust $version" >&2
    # If one list fails to download, the packages may still be available.
    apt update >/dev/null 2>&1 || :
    (cd "$cache/debs" && apt download "rustc-web=$version.*" "libstd-rust-web-$version" "libstd-rust-web-dev=$version.*" \
        "libstd-rust-web-dev:arm64=$version.*" "libstd-rust-web-dev:armhf=$version.*" "rust-web-src=$version.*" \
        libllvm19 libz3-4 2>/dev/null) || { echo "cross: apt can't download that Rust, which only Debian 12 has" >&2; exit 1; }
    for package in "$cache"/debs/*.deb; do dpkg -x "$package" "$cache/debian"; done
    rm -rf "$cache/debs" "$cache/lists" "$cache/archives"
    mkdir -p "$cache/debian/usr/lib/rustlib/src"
    ln -sfn "../../../src/$(basename "$cache/debian/usr/src/rustc-$version".*)" "$cache/debian/usr/lib/rustlib/src/rust"
    # Unlike dash, bash passes on variables with a hyphen in their name, such as those for the programs under test.
    cat >"$cache/rustc.new" <<END
#!/bin/bash
LD_LIBRARY_PATH=$cache/debian/usr/lib/x86_64-linux-gnu exec $cache/debian/usr/bin/rustc "\$@"
END
    chmod 755 "$cache/rustc.new"
    "$cache/rustc.new" --version >&2
    mv "$cache/rustc.new" "$cache/rustc"
fi
