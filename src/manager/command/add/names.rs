//! Chooses among the names that a new target could have.

use crate::fleet::Service;
use crate::fleet::naming::{name_after, sanitize};
use crate::model::{CheckKind, Name, TargetAddress};

/// Returns possible target names for an imported row, best first: `NAME`, `NAME-SERVICE` and
/// `NAME-PORT`. A row without a usable name is named after its address.
pub(super) fn candidates(row: &Service, address: &TargetAddress) -> Vec<String> {
    let name = own_name(row);
    if name.is_empty() {
        return vec![name_after(address)];
    }
    // Text with spaces or dots is probably a description rather than a service name.
    let service = row.names.get(1).filter(|service| !service.contains([' ', '.']));
    let with_service = service.map(|service| format!("{name}-{}", sanitize(service)));
    let with_port = match address.kind {
        CheckKind::Ping => format!("{name}-ping"),
        _ => format!("{name}-{}", address.endpoint.port),
    };
    [name].into_iter().chain(with_service).chain([with_port]).collect()
}

/// Returns the name that `row` gives its device, or an empty string if it has no usable one.
fn own_name(row: &Service) -> String {
    row.names.first().map_or_default(|name| sanitize(name))
}

/// Returns whether `name` is one that [`candidates`] could have chosen for `row`, with or without a
/// group in front or a suffix behind.
pub(super) fn fits(row: &Service, name: &Name) -> bool {
    let own = own_name(row);
    own.is_empty() || format!("-{name}-").contains(&format!("-{own}-"))
}
