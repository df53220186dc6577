# Emulates two homes and the internet between them, with Podman on one host in each home. The caller must be alone in
# its mount, network and PID namespaces, and sets $dir to an empty directory and $images to the result of `stand_ins`.
#
#   home   192.168.1.5 ─┬─ home-router 192.168.1.1, 203.0.113.2 ─┐
#   phone  192.168.1.7 ─┘                                        ├─ provider ─ this namespace: 198.51.100.1
#   mum    192.168.2.5 ─── mum-router  192.168.2.1, 203.0.114.2 ─┘
#
# The home's router forwards port 65434, and is called home.example.org. This namespace has the name server, Debian's
# mirror, and a server for HTTPS that the images trust. That one stands in for ntfy.sh and the other names below
# example.org, and appends what is posted to $dir/posted.jsonl.
#
# Podman needs a mount namespace that outlasts each command, so `on` and `connect` replace those of tests/rig.sh.
internet=198.51.100.1

# stand_ins DIR: creates the file systems of the base images in DIR, unless they exist. This needs Debian's mirror.
stand_ins() {
    [ ! -d "$1/mirror" ] || return 0
    [ -d "$1/debian" ] || { debootstrap --variant=minbase trixie "$1/part" && mv "$1/part" "$1/debian"; }
    # Like Debian's slim image, it has no documentation, translations or package lists.
    (cd "$1/debian" && rm -rf usr/share/doc/* usr/share/man/* usr/share/locale/* var/cache/apt/archives/*.deb var/lib/apt/lists/*)
    rm -rf "$1/rust" "$1/packages"
    cp -a "$1/debian" "$1/rust"
    chroot "$1/rust" apt-get update
    chroot "$1/rust" apt-get install -y --no-install-recommends --download-only ca-certificates curl iputils-ping
    mkdir "$1/packages"
    mv "$1"/rust/var/cache/apt/archives/*.deb "$1/packages"
    (cd "$1/packages" && dpkg-scanpackages . >Packages)
    echo "deb [trusted=yes] http://mirror.example.org:8000/ ./" >"$1/debian/etc/apt/sources.list"

    chroot "$1/rust" apt-get install -y --no-install-recommends gcc libc6-dev
    chroot "$1/rust" apt-get clean
    toolchain=$(rustc --print sysroot)
    cp -a "$toolchain/bin/cargo" "$toolchain/bin/rustc" "$1/rust/usr/local/bin"
    cp -a "$toolchain/lib" "$1/rust/usr/local"
    mv "$1/packages" "$1/mirror"
}

# on HOST COMMAND...: runs a command on an emulated host, in the current directory.
on() {
    host_pid=$(cat "$dir/$1/pid")
    shift
    nsenter --target "$host_pid" --mount --net env -C "$PWD" "$@"
}

add_host() {
    mkdir -p "$dir/$1/storage" "$dir/$1/etc"
    mkfifo "$dir/$1/ready"
    unshare --mount --net sh -c 'echo $$ >"$0/pid" && echo >"$0/ready" && exec sleep infinity' "$dir/$1" &
    read -r _ <"$dir/$1/ready"
    on "$1" ip link set lo up
}

# connect HOST ADDRESS: adds a host, whose gateway is the first address in its network. The other end of its cable is
# the interface to-HOST of this namespace.
connect() {
    add_host "$1"
    ip link add "to-$1" type veth peer name eth0 netns "$(cat "$dir/$1/pid")"
    on "$1" sh -ec "ip addr add $2/24 dev eth0; ip link set eth0 up; ip route add default via ${2%.*}.1"
}

# add_router NAME LAN WAN: LAN and WAN are the first three numbers of their networks.
add_router() {
    connect "$1" "$3.2"
    ip link set "to-$1" netns "$(cat "$dir/provider/pid")"
    on provider sh -ec "ip addr add $3.1/24 dev to-$1; ip link set to-$1 up"
    on "$1" sh -ec "sysctl -qw net.ipv4.ip_forward=1; ip link add lan type bridge; ip addr add $2.1/24 dev lan
        ip link set lan up; iptables -t nat -A POSTROUTING -o eth0 -j MASQUERADE"
}

# add_device NAME ROUTER ADDRESS
add_device() {
    connect "$1" "$3"
    ip link set "to-$1" netns "$(cat "$dir/$2/pid")"
    on "$2" ip link set "to-$1" master lan up
}

# Gives a host its own Podman, with settings that work inside a sandbox.
add_podman() {
    cp /etc/containers/policy.json "$dir/$1/etc"
    cat >"$dir/$1/etc/containers.conf" <<END
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
http_proxy = false
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[network]
network_backend = "netavark"
END
    cat >"$dir/$1/etc/storage.conf" <<END
[storage]
driver = "${STORAGE:-vfs}"
runroot = "/run/containers/storage"
graphroot = "/var/lib/containers/storage"
END
    on "$1" sh -ec 'mount -t tmpfs tmpfs /run; mount -t tmpfs tmpfs /dev/shm; mount --bind "$0/etc" /etc/containers
        mount --bind "$0/storage" /var/lib/containers' "$dir/$1"
}

import_images() {
    tar -c -C "$images/debian" . -C "$dir/ca" ./usr/local/share/ca-certificates | on "$1" podman import -q - docker.io/library/debian:trixie-slim
    tar -C "$images/rust" -c . | on "$1" podman import -q - docker.io/library/rust:1.100-slim-trixie
}

start_web_server() {
    ca=$dir/ca/usr/local/share/ca-certificates/test.crt
    if [ ! -e "$ca" ]; then
        mkdir -p "${ca%/*}"
        set -- -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90
        openssl req "$@" -subj '/CN=Test CA' -keyout "$dir/ca.key" -out "$ca"
        openssl req "$@" -subj /CN=ntfy.sh -CA "$ca" -CAkey "$dir/ca.key" -keyout "$dir/web.key" -out "$dir/web.crt" \
            -addext basicConstraints=CA:FALSE -addext 'subjectAltName=DNS:ntfy.sh,DNS:*.example.org'
    fi 2>/dev/null
    start_webhook posted "$internet:443" "$dir/web.crt" "$dir/web.key"
}

build_network() {
    echo "nameserver $internet" >"$dir/resolv.conf"
    mount --bind "$dir/resolv.conf" /etc/resolv.conf
    mkdir -p /var/lib/containers "$dir/bin"
    ip link set lo up
    connect provider 198.51.100.2
    on provider sysctl -qw net.ipv4.ip_forward=1
    ip addr add "$internet/24" dev to-provider
    # The documented `up` command pings this host.
    for public_host in 1.1.1.1 8.8.8.8 9.9.9.9; do ip addr add "$public_host/32" dev lo; done
    ip link set to-provider up
    ip route add default via 198.51.100.2
    dnsmasq --keep-in-foreground --conf-file=/dev/null --pid-file= --no-resolv --no-hosts --address=/#/ \
        --address="/example.org/ntfy.sh/$internet" --address=/home.example.org/203.0.113.2 \
        --local=/example.org/ --local=/ntfy.sh/ --listen-address="$internet" --bind-interfaces &
    start_web_server
    python3 -m http.server --bind "$internet" --directory "$images/mirror" 8000 2>/dev/null >&2 &

    add_router home-router 192.168.1 203.0.113
    add_router mum-router 192.168.2 203.0.114
    add_device home home-router 192.168.1.5
    add_device phone home-router 192.168.1.7
    add_device mum mum-router 192.168.2.5
    on home-router iptables -t nat -A PREROUTING -i eth0 -p tcp --dport 65434 -j DNAT --to-destination 192.168.1.5
    add_podman home
    add_podman mum

    printf '#!/bin/sh\n[ "$1" = compose ] || exec podman "$@"\nshift\nexec podman-compose "$@"\n' >"$dir/bin/docker"
    chmod 755 "$dir/bin/docker"
    PATH=$dir/bin:$PATH
    unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
}
