//! Tests the position of typical hosts, from the files that their kernels would show.

use std::collections::BTreeMap;

use super::linux::{Kernel, read_from};
use super::*;

/// A host, described by words of these forms:
///
/// | word | meaning |
/// |---|---|
/// | `eth0=10.0.0.5/8` | an address on an interface |
/// | `eth0>0.0.0.0/0` | a route through a gateway |
/// | `eth0:type=512` | a file in the interface's directory of `/sys` |
/// | `forwards`, `container` | the host forwards packets, or is a container |
#[derive(Default)]
struct Host {
    files: BTreeMap<String, String>,
    addresses: Vec<(Cidr, IpAddr)>,
    is_forwarding: bool,
}

impl Host {
    fn new(description: &str) -> Host {
        let mut host = Host::default();
        host.append("/proc/net/route", "Iface Destination Gateway F R U M Mask MTU Window IRTT\n");
        for word in description.split_whitespace() {
            match word
                .find(['=', '>', ':'])
                .map(|at| (&word[..at], &word[at..=at], &word[at + 1..]))
            {
                Some((interface, "=", address)) => {
                    let ip = address.split('/').next().unwrap().parse().unwrap();
                    if !address.ends_with("/0") {
                        host.addresses.push((address.parse().unwrap(), ip));
                    }
                    host.add_route(interface, address, 0);
                }
                Some((interface, ">", network)) => host.add_route(interface, network, 1),
                Some((interface, _, file)) => {
                    let (name, text) = file.split_once('=').unwrap_or((file, ""));
                    host.append(&format!("/sys/class/net/{interface}/{name}"), text);
                }
                None if word == "container" => host.append("/.dockerenv", ""),
                None => host.is_forwarding = true,
            }
        }
        host
    }

    fn add_route(&mut self, interface: &str, network: &str, gateway: u8) {
        let len: u32 = network.split('/').nth(1).unwrap().parse().unwrap();
        match network.parse::<Cidr>().unwrap().address() {
            IpAddr::V4(ip) => {
                let ip = u32::from_ne_bytes(ip.octets());
                let mask = u32::MAX.checked_shl(32 - len).unwrap_or(0).to_be();
                let line = format!("{interface}\t{ip:08X}\t{gateway:08X}\t1\t0\t0\t0\t{mask:08X}");
                self.append("/proc/net/route", &(line + "\t0\t0\t0\n"));
            }
            IpAddr::V6(ip) => {
                let line = format!("{:032x} {len:02x} {:032x} 00 {gateway:032x}", ip.to_bits(), 0);
                self.append("/proc/net/ipv6_route", &format!("{line} 100 1 0 1 {interface}\n"));
            }
        }
    }

    fn append(&mut self, path: &str, text: &str) {
        self.files.entry(path.to_string()).or_default().push_str(text);
    }

    /// Returns the LANs, preceded by `router` if the host is one.
    fn position(&self) -> String {
        let source_for = |ip| self.addresses.iter().find(|(net, _)| net.contains(ip)).map(|a| a.1);
        let position = read_from(self).unwrap().position_with(&source_for);
        let role = position.is_router.then(|| "router".to_string());
        let lans = position.lans.iter().map(Cidr::to_string);
        role.into_iter().chain(lans).collect::<Vec<_>>().join(" ")
    }
}

impl Kernel for Host {
    fn read(&self, path: &str) -> Option<String> {
        if path.ends_with("/forwarding") {
            return Some(format!("{}\n", u8::from(self.is_forwarding)));
        }
        self.files.get(path).cloned()
    }

    fn list(&self, dir: &str) -> Vec<String> {
        let names = self.files.keys().filter_map(|path| path.strip_prefix(&format!("{dir}/")));
        names.map(str::to_string).collect()
    }
}

#[test]
fn a_router_forwards_between_its_uplink_and_a_lan() {
    const WAN: &str = "wan=198.51.100.2/30 wan>0.0.0.0/0";
    const LAN: &str = "br-lan=192.168.1.1/24";
    for (what, host, lans) in [
        ("a public address", format!("{WAN} {LAN}"), ""),
        ("a modem's network", format!("wan=192.168.100.2/24 wan>0.0.0.0/0 {LAN}"), ""),
        ("PPPoE", format!("dsl=0.0.0.0/0 dsl=198.51.100.1/32 dsl:type=512 {LAN}"), ""),
        ("a mobile modem", format!("wwan0=10.64.3.2/30 wwan0=0.0.0.0/0 {LAN}"), ""),
        ("a backup line", format!("{WAN} usb0=192.168.8.100/24 usb0>0.0.0.0/0 {LAN}"), ""),
        ("a VPN", format!("{WAN} {LAN} hq=10.8.0.2/24 hq:type=65534"), ""),
        ("a VPN for everything", format!("wan>192.0.2.9/32 tun0=0.0.0.0/0 {LAN}"), ""),
        ("no default route yet", LAN.to_string(), ""),
        ("an unusual address", format!("{WAN} br-lan=192.168.1.138/24"), ""),
        ("a guest network", format!("{WAN} {LAN} br-guest=10.1.0.1/16"), " 10.1.0.0/16"),
        ("Docker", format!("{WAN} {LAN} docker0=172.17.0.1/16"), " 172.17.0.0/16"),
        ("IPv6", format!("{WAN} {LAN} wan=2001:db8::2/64 br-lan=fd00::1/60"), " fd00::/60"),
        ("a VLAN", format!("{WAN} {LAN} wan:device br-lan:lower_v v:lower_e e:device"), ""),
    ] {
        let position = Host::new(&format!("forwards {host}")).position();
        assert_eq!(position, format!("router 192.168.1.0/24{lans}"), "{what}");
    }
}

#[test]
fn other_hosts_are_not_mistaken_for_routers() {
    for (what, rest, lans) in [
        ("a plain device", "", ""),
        ("forwarding with one interface", "forwards", ""),
        ("two interfaces", "eth1=10.1.0.1/24", " 10.1.0.0/24"),
        ("cable and Wi-Fi", "forwards wlan0=10.0.1.1/22", ""),
        ("Docker", "forwards docker0=172.17.0.1/16", " 172.17.0.0/16"),
        ("Compose", "forwards br-0a1b2c3d4e5f=172.18.0.1/16", " 172.18.0.0/16"),
        ("libvirt", "forwards virbr0=192.168.122.1/24", " 192.168.122.0/24"),
        ("any bridge for guests", "forwards eth0:device vmbr1=10.9.0.1/24", " 10.9.0.0/24"),
        ("a VPN server", "forwards hub=10.8.0.1/24 hub:type=65534", ""),
        ("a VPN with Ethernet frames", "forwards hub=10.8.0.1/24 hub:type=1 hub:tun_flags", ""),
        ("a VPN without /sys", "forwards wg0=10.8.0.1/24", ""),
        ("a VPN for everything", "forwards tun0=10.8.0.2/24 tun0>0.0.0.0/0 tun0=0.0.0.0/1", ""),
        ("two interfaces and a VPN", "forwards wg0=10.8.0.1/24 eth1=10.1.0.7/24", " 10.1.0.0/24"),
        ("a container in two networks", "forwards container eth1=10.1.0.2/24", " 10.1.0.0/24"),
        ("a routed network", "forwards eth0>10.7.0.0/16", ""),
        ("link-local networks", "forwards eth1=169.254.3.1/16 eth1=fe80::1/64 eth1=ff00::/8", ""),
        ("rejecting routes", "forwards *=10.0.0.0/8 lo=fd00::/48 lo=::/0", ""),
    ] {
        let position = Host::new(&format!("eth0=10.0.1.5/22 eth0>0.0.0.0/0 {rest}")).position();
        assert_eq!(position, format!("10.0.0.0/22{lans}"), "{what}");
    }
}

#[test]
fn guests_and_the_server_of_a_vpn_for_everything_are_recognised() {
    const SERVER: &str = "eth0>192.0.2.9/32";
    for (rest, guests, has_server) in [
        ("docker0=172.17.0.1/16 eth1=10.1.0.1/24".to_string(), "172.17.0.0/16", false),
        ("eth0:device vmbr1=10.9.0.1/24".to_string(), "10.9.0.0/24", false),
        ("eth0:device lxdbr0=10.9.0.1/24 lxdbr0:lower_e e:device".to_string(), "", false),
        (format!("{SERVER} tun0=10.8.0.2/24 tun0>0.0.0.0/1 tun0>128.0.0.0/1"), "", true),
        (format!("{SERVER} wg0=0.0.0.0/0"), "", true),
        (format!("{SERVER} tun0=10.8.0.2/24 tun0>10.0.0.0/8"), "", false),
    ] {
        let host = Host::new(&format!("eth0=10.0.1.5/22 eth0>0.0.0.0/0 {rest}"));
        let position = read_from(&host).unwrap().position_with(&|_| None);
        assert_eq!(position.guests.iter().map(Cidr::to_string).collect::<String>(), guests);
        assert_eq!(position.vpn_server, has_server.then_some([192, 0, 2, 9].into()), "{rest}");
    }
}

#[test]
fn the_default_route_may_be_replaced_or_missing() {
    for (what, host, expected) in [
        ("a VPN", "forwards eth0=10.0.0.1/24 eth0>192.0.2.9/32 tun0=0.0.0.0/0", "10.0.0.0/24"),
        ("no gateway", "forwards eth0=10.0.0.5/24", "10.0.0.0/24"),
        ("no gateway at the provider", "wan=198.51.100.2/24 eth0=10.0.0.5/24", "10.0.0.0/24"),
        ("a rented server", "forwards eth0=198.51.100.1/32 eth0>0.0.0.0/0", ""),
    ] {
        assert_eq!(Host::new(host).position(), expected, "{what}");
    }
}

#[test]
fn the_home_of_a_host_is_where_its_gateway_is() {
    let home = |host| read_from(&Host::new(host)).unwrap().home_networks();
    let lan = Some(vec!["10.0.0.0/24".parse().unwrap()]);
    assert_eq!(home("eth0=10.0.0.5/24 wg0=10.8.0.1/24"), None);
    assert_eq!(home("forwards wan=198.51.100.1/24 lan=10.0.0.1/24"), None);
    assert_eq!(home("eth0=10.0.0.5/24 eth0>0.0.0.0/0 docker0=172.17.0.1/16"), lan);
    assert_eq!(home("forwards wan=198.51.100.2/30 wan>0.0.0.0/0 lan=10.0.0.1/24"), lan);
}

#[test]
fn the_gateway_of_a_tunnel_or_a_containers_bridge_is_not_the_router() {
    for (host, has_router) in [
        ("eth0>0.0.0.0/0", true),
        ("container eth0>0.0.0.0/0 eth0:device", true),
        ("container eth0>0.0.0.0/0", false),
        ("tun0>0.0.0.0/0 eth0>10.0.0.0/8", false),
        ("eth0=0.0.0.0/0 eth0>::/0", false),
    ] {
        let expected = has_router.then(|| IpAddr::from(1_u32.to_ne_bytes()));
        assert_eq!(read_from(&Host::new(host)).unwrap().gateway(), expected, "{host}");
    }
}

#[test]
fn only_a_route_through_the_lans_router_is_independent_of_the_line() {
    for (description, gateway, expected) in [
        ("eth0=192.168.1.5/24", "192.168.1.1", true),
        ("eth0=192.168.1.5/24", "10.64.64.64", false),
        ("ppp0=10.64.64.5/24 ppp0:type=512", "10.64.64.64", false),
        ("eth0=100.64.0.5/24", "100.64.0.1", false),
        ("eth0=fd00::5/64", "fd00::1", false),
    ] {
        let network = read_from(&Host::new(description)).unwrap();
        assert_eq!(network.is_behind(gateway.parse().unwrap()), expected, "{description}");
    }
}

#[test]
fn nothing_behind_a_tunnel_or_router_is_nearby() {
    let host = Host::new("eth0=192.168.1.5/24 eth0>0.0.0.0/0 wg0=10.8.0.2/24");
    let lans = read_from(&host).unwrap().position_with(&|_| None).lans;
    for (local, peer, expected) in [
        ("192.168.1.5", "192.168.1.9", true),
        ("192.168.1.5", "192.168.2.9", false),
        ("10.8.0.2", "10.8.0.1", false),
        ("10.8.0.2", "192.168.1.9", false),
    ] {
        let found = share_a_lan(&lans, local.parse().unwrap(), peer.parse().unwrap());
        assert_eq!(found, expected, "{local} to {peer}");
    }
}
