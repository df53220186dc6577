//! Pings the hosts that a list names without a port.

use std::collections::HashSet;
use std::net::IpAddr;

use super::SkipReason::Unsupported;
use super::{Exchange, List, NO_HOST, NO_PORT, Service, TargetAddress};

/// Turns the services without a port into pings. They move to the end, so that the others get their
/// names first.
pub(super) fn add(mut list: List) -> List {
    // An inventory gives a host's address once, and only its name in further groups.
    let names: HashSet<String> = list.services.iter().filter_map(own_name).cloned().collect();
    let mut rows: Vec<_> = list.services.drain(..).zip(list.traits.schedules.drain(..)).collect();
    rows.retain(|(service, _)| {
        if lacks_port(service) && is_no_device(&service.text) {
            list.notes.add(
                "ignored, because they are local, multicast or blocked addresses",
                &service.text,
            );
            return false;
        }
        service.endpoint.is_ok() || own_name(service).is_some() || !names.contains(&service.text)
    });

    rows.sort_by_cached_key(|(service, _)| lacks_port(service));
    (list.services, list.traits.schedules) = rows.into_iter().unzip();
    for service in list.services.iter_mut().filter(|service| lacks_port(service)) {
        service.endpoint = match TargetAddress::ping(&service.text) {
            Ok(address) => Ok((address, Exchange::default())),
            Err(_) => Err(Unsupported(NO_HOST)),
        };
        list.traits.ping_count += 1;
    }
    list
}

fn lacks_port(service: &Service) -> bool {
    matches!(service.endpoint, Err(Unsupported(NO_PORT)))
}

/// Returns the service's name, unless that only repeats its host.
fn own_name(service: &Service) -> Option<&String> {
    service.names.iter().find(|name| **name != service.text)
}

/// Hosts files have `fe00::0` for the local network, and 0.0.0.0 for a blocked name.
fn is_no_device(host: &str) -> bool {
    host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified() || ip.is_multicast())
        || host == "localhost"
        || host.starts_with("fe00::")
        || host.starts_with("255.")
}
