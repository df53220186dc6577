#!/bin/sh
# Builds a Debian package:
#   sh docs/packaging/deb.sh ARCH [BINS OUT]
# Packages the programs in BINS and writes the result to OUT. Without BINS, builds the programs first, using dynamic.sh
# for a foreign architecture. The fleet file is a conffile, so dpkg asks before replacing a modified one.
set -eu

cd "$(dirname "$0")/../.."
arch=${1:?usage: sh docs/packaging/deb.sh ARCH [BINS OUT]} bins=${2:-} out=${3:-target/deb}
if [ -z "$bins" ] && [ "$arch" = "$(dpkg --print-architecture)" ]; then
    bins=$(make -s programs PROFILE=dist)
fi
[ -n "$bins" ] || bins=$(sh docs/packaging/dynamic.sh "$arch")
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
# Use the time of the last commit to make the package reproducible.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat -c %Y Cargo.toml)}
export SOURCE_DATE_EPOCH
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
chmod 755 "$dir"
umask 022
make -s install BINS="$bins" PREFIX=/usr SYSCONFDIR=/etc UNITDIR=/lib/systemd/system DESTDIR="$dir"
find "$dir/usr/share/man" -type f -exec gzip -9n {} +
mv "$dir/usr/share/zsh/site-functions" "$dir/usr/share/zsh/vendor-completions"
doc=$dir/usr/share/doc/tcpmon
gzip -9n "$doc/CHANGELOG.md" && mv "$doc/CHANGELOG.md.gz" "$doc/changelog.gz"
printf 'tcpmon (%s) stable; urgency=medium\n\n  * See changelog.gz.\n\n -- tcpmon maintainers <tcpmon@example.net>  %s\n' \
    "$version" "$(date -u -R -d "@$SOURCE_DATE_EPOCH")" | gzip -9n >"$doc/changelog.Debian.gz"
{
    printf 'Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/\nUpstream-Name: tcpmon\n\nFiles: *\n'
    # The copyright format requires indented text, with a dot for each blank line.
    sed -e '1,2d' -e 's/^Copyright (c)/Copyright:/; t' -e '4s/.*/License: Expat/; t' -e 's/^$/./; s/^/ /' docs/LICENSE
} >"$doc/copyright"
mkdir "$dir/DEBIAN"
cat >"$dir/DEBIAN/control" <<END
Package: tcpmon
Version: $version
Architecture: $arch
Maintainer: tcpmon maintainers <tcpmon@example.net>
Section: net
Priority: optional
Installed-Size: $(du -ks "$dir" | cut -f1)
Depends: libc6 (>= 2.36), libgcc-s1
Recommends: ca-certificates, iputils-ping, tzdata
Description: network monitor for one home or many sites
 Agents check TCP, ping and DNS from several places, and write every result to
 their own disk. A manager configures the agents, collects their results,
 sends alerts, and shows what is up, down or slow, since when and why.
 Results from a time without a connection arrive later.
END
echo /etc/tcpmon/fleet.json >"$dir/DEBIAN/conffiles"
cat >"$dir/DEBIAN/postinst" <<'END'
#!/bin/sh
set -e
if [ "$1" = configure ] && command -v systemd-sysusers >/dev/null; then
    # A running service of release 0.12.0 or earlier has a dynamic user of the same name, which must not count.
    SYSTEMD_NSS_DYNAMIC_BYPASS=1 systemd-sysusers tcpmon.conf
fi
if [ "$1" = configure ] && [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    # Restart running services, but don't start stopped ones.
    systemctl try-restart tcpmon-agent.service tcpmon-manager.service || true
    # These units were enabled when the package was removed.
    if [ -e /var/lib/misc/tcpmon.enabled ]; then
        xargs -r systemctl enable --now </var/lib/misc/tcpmon.enabled || true
        rm /var/lib/misc/tcpmon.enabled
    fi
fi
END
cat >"$dir/DEBIAN/prerm" <<'END'
#!/bin/sh
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then
    mkdir -p /var/lib/misc
    for unit in tcpmon-agent.service tcpmon-manager.service; do
        if systemctl -q is-enabled $unit; then echo $unit; fi
    done >>/var/lib/misc/tcpmon.enabled
    systemctl disable --now tcpmon-agent.service tcpmon-manager.service || true
fi
END
cat >"$dir/DEBIAN/postrm" <<'END'
#!/bin/sh
set -e
if [ "$1" = purge ]; then
    for name in tcpmon-agent tcpmon-manager; do
        # Release 0.12.0 and earlier kept the data in the first. A mount point is only emptied.
        rm -rf /var/lib/private/$name /var/lib/$name || true
        # The options may name a token among the data.
        rm -f /etc/default/$name
    done
    rm -f /var/lib/misc/tcpmon.enabled
fi
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
END
chmod 755 "$dir/DEBIAN/postinst" "$dir/DEBIAN/prerm" "$dir/DEBIAN/postrm"
(cd "$dir" && find . -path ./DEBIAN -prune -o -type f -printf '%P\0' | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
chmod 644 "$dir/DEBIAN/md5sums"
mkdir -p "$out"
dpkg-deb --root-owner-group -Zxz --build "$dir" "$out/tcpmon_${version}_$arch.deb" >/dev/null
echo "$out/tcpmon_${version}_$arch.deb"
