//! Reads the routes from `/proc`, and the properties of their interfaces from `/sys`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;

use super::{HostNetwork, Interface, Medium};
use crate::base::units::{AddressScope, Cidr, is_link_local};
use crate::sys::files;

/// Maximum size of a routing table, which is enough for over a thousand routes.
const TABLE_BYTES_MAX: usize = 256 * 1024;
/// How many bridges, bonds and VLANs may be stacked on a network card.
const STACK_DEPTH_MAX: u32 = 4;

/// The names that container engines and hypervisors give to their bridges. Docker also uses `br-`
/// and 12 hex digits.
const GUEST_PREFIXES: &str = "docker podman cni virbr lxcbr lxdbr incusbr vboxnet vmnet hassio";
/// Some tunnels look like Ethernet, and `/sys` may be missing, so names count too.
const TUNNEL_PREFIXES: &str = "wg tun tap vpn zt tailscale gre vxlan";
const MODEM_PREFIXES: &str = "ppp ww rmnet";

/// The kernel's files, which tests replace.
pub(super) trait Kernel {
    /// Returns the text of a file, or `None` if it can't be read.
    fn read(&self, path: &str) -> Option<String>;
    /// Returns the names in a directory, or none if it can't be read.
    fn list(&self, dir: &str) -> Vec<String>;
}

pub(super) struct ThisHost;

impl Kernel for ThisHost {
    fn read(&self, path: &str) -> Option<String> {
        let bytes = files::read_bounded(Path::new(path), TABLE_BYTES_MAX).ok()?;
        Some(String::from_utf8_lossy_owned(bytes))
    }

    fn list(&self, dir: &str) -> Vec<String> {
        files::list_dir(Path::new(dir)).unwrap_or_default()
    }
}

/// An entry of a routing table.
struct Route<'t> {
    interface: &'t str,
    destination: IpAddr,
    prefix_len: u8,
    gateway: IpAddr,
}

impl Route<'_> {
    fn has_gateway(&self) -> bool {
        !self.gateway.is_unspecified()
    }

    /// Returns whether this is a default route, or the route to its server that a VPN leaves in
    /// place of one.
    fn leads_out(&self) -> bool {
        self.prefix_len == 0 || self.is_to_server()
    }

    fn is_to_server(&self) -> bool {
        let is_public = AddressScope::is_public(self.destination);
        self.has_gateway() && self.destination.is_ipv4() && self.prefix_len == 32 && is_public
    }

    /// Returns the network that this route attaches, unless it is link-local or a single host.
    fn attached_network(&self) -> Option<Cidr> {
        let address_bits = if self.destination.is_ipv4() { 32 } else { 128 };
        let is_network = self.prefix_len < address_bits && !is_link_local(self.destination);
        let is_attached = !self.has_gateway() && !self.leads_out();
        (is_network && is_attached && !self.destination.is_multicast())
            .then(|| Cidr::new(self.destination, self.prefix_len))
    }
}

pub(super) fn read_from(kernel: &dyn Kernel) -> Option<HostNetwork> {
    let ipv4 = kernel.read("/proc/net/route")?;
    let ipv6 = kernel.read("/proc/net/ipv6_route").unwrap_or_default();
    let mut interfaces: Vec<Interface> = Vec::new();
    for route in ipv4.lines().chain(ipv6.lines()).filter_map(parse_route) {
        let network = route.attached_network();
        // The tables list routes that reject packets under these two names.
        let is_wide = route.destination.is_ipv4() && route.prefix_len <= 1;
        let is_relevant = network.is_some() || route.leads_out() || is_wide;
        if matches!(route.interface, "lo" | "*") || !is_relevant {
            continue;
        }
        let known = interfaces.iter().position(|known| known.name == route.interface);
        let index = known.unwrap_or_else(|| {
            interfaces.push(describe(kernel, route.interface));
            interfaces.len() - 1
        });
        let interface = &mut interfaces[index];
        interface.is_uplink |= route.leads_out();
        interface.networks.extend(network);
        interface.carries_everything |= is_wide;
        if route.prefix_len == 0 && route.has_gateway() && route.gateway.is_ipv4() {
            interface.gateway.get_or_insert(route.gateway);
        }
        if route.is_to_server() {
            interface.routed_host.get_or_insert(route.destination);
        }
    }
    let markers = ["/.dockerenv", "/run/.containerenv"];
    let is_container = markers.iter().any(|path| kernel.read(path).is_some());
    Some(HostNetwork { interfaces, is_container })
}

/// Parses a line of either table. IPv4 addresses are hex numbers in the host's byte order.
fn parse_route(line: &str) -> Option<Route<'_>> {
    let hex = |text| u128::from_str_radix(text, 16).ok();
    let fields: Vec<&str> = line.split_whitespace().collect();
    Some(match fields[..] {
        [interface, destination, gateway, _, _, _, _, mask, _, _, _] => Route {
            interface,
            destination: Ipv4Addr::from((hex(destination)? as u32).to_ne_bytes()).into(),
            prefix_len: hex(mask)?.count_ones() as u8,
            gateway: Ipv4Addr::from((hex(gateway)? as u32).to_ne_bytes()).into(),
        },
        [destination, prefix_len, _, _, gateway, _, _, _, _, interface] => Route {
            interface,
            destination: Ipv6Addr::from_bits(hex(destination)?).into(),
            prefix_len: hex(prefix_len)? as u8,
            gateway: Ipv6Addr::from_bits(hex(gateway)?).into(),
        },
        _ => return None,
    })
}

fn describe(kernel: &dyn Kernel, name: &str) -> Interface {
    let forwarding = kernel.read(&format!("/proc/sys/net/ipv4/conf/{name}/forwarding"));
    Interface {
        name: name.to_string(),
        medium: medium(kernel, name),
        is_uplink: false,
        is_forwarding: forwarding.is_some_and(|text| text.starts_with('1')),
        has_hardware: has_hardware(kernel, name, STACK_DEPTH_MAX),
        networks: Vec::new(),
        carries_everything: false,
        routed_host: None,
        gateway: None,
    }
}

fn medium(kernel: &dyn Kernel, name: &str) -> Medium {
    let is_named = |prefixes: &str| prefixes.split(' ').any(|prefix| name.starts_with(prefix));
    let is_docker_id = |id: &str| id.len() == 12 && id.bytes().all(|c| c.is_ascii_hexdigit());
    if is_named(GUEST_PREFIXES) || name.strip_prefix("br-").is_some_and(is_docker_id) {
        return Medium::Guests;
    }
    let property = |file: &str| kernel.read(&format!("/sys/class/net/{name}/{file}"));
    // The types are the `ARPHRD_` numbers for PPP, Ethernet and InfiniBand.
    match property("type").as_deref().map(str::trim) {
        _ if is_named(MODEM_PREFIXES) => Medium::Modem,
        _ if is_named(TUNNEL_PREFIXES) || property("tun_flags").is_some() => Medium::Tunnel,
        Some("512") => Medium::Modem,
        Some("1" | "32") | None => Medium::Ethernet,
        Some(_) => Medium::Tunnel,
    }
}

/// Returns whether an interface is a network card, or is stacked at most `depth` levels above one.
fn has_hardware(kernel: &dyn Kernel, name: &str, depth: u32) -> bool {
    let entries = kernel.list(&format!("/sys/class/net/{name}"));
    entries.iter().any(|entry| match entry.strip_prefix("lower_") {
        Some(lower) => depth > 0 && has_hardware(kernel, lower, depth - 1),
        None => entry == "device",
    })
}
