//! Names in certificates, and matching them against name constraints (RFC 5280, section 4.2.1.10).

use super::der::{SEQUENCE, first_with_tag};
use super::x509::{DNS_NAME, IP_ADDRESS, X509, attributes};
use crate::base::crypto::sha256;
use crate::base::text::{Join, hex};

// The ASN.1 tags of the `GeneralName` variants, which identify the kind of a name in a certificate.
const MAIL_ADDRESS: u8 = 0x81;
const URI: u8 = 0x86;
const DIRECTORY_NAME: u8 = 0xa4;

const MAIL_ATTRIBUTE: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 1];

// The ASN.1 tags of string types. When distinguished names are compared, these strings are
// normalized for case and whitespace. Values with any other tag are compared byte for byte.
const TEXTS: [u8; 5] = [12, 19, 20, 22, 26];
const WIDE_TEXT: u8 = 30;

/// Returns whether curl would take a certificate to be for `host`. Unlike browsers, it still falls back
/// on the common name.
pub fn is_issued_for(certificate: &[u8], host: &str) -> bool {
    let host = host.trim_end_matches('.');
    X509::read(certificate).is_some_and(|it| it.is_for(host) || it.has_only_common_name(host))
}

/// Returns the Prometheus labels with which blackbox_exporter identifies a certificate.
pub fn labels(certificate: &[u8]) -> Option<[(&'static str, String); 4]> {
    let own = X509::read(certificate)?;
    let hosts = own.names().filter(|(kind, _)| *kind == DNS_NAME);
    let hosts = hosts.map(|(_, name)| String::from_utf8_lossy(name).into_owned());
    Some([
        ("fingerprint_sha256", hex::encode(&sha256(certificate))),
        ("issuer", format_name(own.issuer)),
        ("subject", format_name(own.subject)),
        ("subjectalternative", hosts.join(",")),
    ])
}

/// Formats a distinguished name such as `CN=www,O=Example\, Inc.` (RFC 4514), with the attributes
/// in the order that Go uses.
fn format_name(name: &[u8]) -> String {
    // Each number is the last component of an attribute's OID, which starts with 2.5.4.
    let keys =
        [(5, "SERIALNUMBER"), (3, "CN"), (11, "OU"), (10, "O"), (7, "L"), (8, "ST"), (6, "C")];
    let parts = keys.map(|(oid_arc, key)| {
        let values = attributes(name).filter(|(oid, _)| **oid == [0x55, 4, oid_arc]);
        let texts =
            values.map(|(_, (_, value))| String::from_utf8_lossy(value).replace(',', "\\,"));
        texts.map(|text| format!("{key}={text}")).join("+")
    });
    parts.into_iter().filter(|part| !part.is_empty()).join(",")
}

/// Returns every name in a certificate, with its GeneralName tag.
pub fn all<'a>(certificate: &X509<'a>) -> impl Iterator<Item = (u8, &'a [u8])> {
    let subject = Some((DIRECTORY_NAME, certificate.subject)).filter(|name| !name.1.is_empty());
    let addresses = attributes(certificate.subject).filter(|(kind, _)| *kind == MAIL_ATTRIBUTE);
    let addresses = addresses.map(|(_, (_, address))| (MAIL_ADDRESS, address));
    certificate.names().chain(subject).chain(addresses)
}

/// Returns whether `name` is within `tree`, the subtree given by an X.509 name constraint, or
/// `None` if the two cannot be compared.
pub fn is_below(kind: u8, name: &[u8], tree: &[u8]) -> Option<bool> {
    match kind {
        DNS_NAME if name.starts_with(b".") => None,
        DNS_NAME => Some(is_subdomain(name, tree) || name.eq_ignore_ascii_case(tree)),
        MAIL_ADDRESS => {
            let (local_part, host) = split_last(name, b'@')?;
            // Compare the part before the `@` exactly, because it is case-sensitive.
            let matches_local_part =
                |required: &[u8]| required.is_empty() || required == local_part;
            Some(match split_last(tree, b'@') {
                Some((required, domain)) => {
                    matches_local_part(required) && host.eq_ignore_ascii_case(domain)
                }
                None => is_host(host, tree),
            })
        }
        URI => {
            let scheme_end = name.windows(3).position(|bytes| bytes == b"://")?;
            let host = name[scheme_end + 3..].split(|byte| b":/".contains(byte)).next()?;
            if host.is_empty() { None } else { Some(is_host(host, tree)) }
        }
        IP_ADDRESS => {
            // The name is an IPv4 or IPv6 address, and the constraint is an address followed by a
            // mask.
            if ![4, 16].contains(&name.len()) || ![8, 32].contains(&tree.len()) {
                return None;
            }
            let (network, mask) = tree.split_at(tree.len() / 2);
            let mut bytes = name.iter().zip(network).zip(mask);
            Some(name.len() == mask.len() && bytes.all(|((a, b), mask)| (a ^ b) & mask == 0))
        }
        DIRECTORY_NAME => {
            let normalize = |name| attributes(name).map(|(kind, value)| (kind, normalize(value)));
            let mut name = normalize(name);
            Some(normalize(first_with_tag(tree, SEQUENCE)?).all(|part| name.next() == Some(part)))
        }
        _ => None,
    }
}

/// Returns whether `name` is a proper subdomain of the domain `end`. `end` may start with a dot.
fn is_subdomain(name: &[u8], end: &[u8]) -> bool {
    let Some(prefix_len) = name.len().checked_sub(end.len()) else {
        return false;
    };
    let (prefix, suffix) = name.split_at(prefix_len);
    let at_label_boundary = end.is_empty() || end.starts_with(b".") || prefix.ends_with(b".");
    at_label_boundary && !prefix.is_empty() && suffix.eq_ignore_ascii_case(end)
}

/// Returns whether `host` matches the name constraint `tree`. A constraint with a leading dot
/// matches subdomains, and any other constraint matches only that exact host.
fn is_host(host: &[u8], tree: &[u8]) -> bool {
    if tree.starts_with(b".") { is_subdomain(host, tree) } else { host.eq_ignore_ascii_case(tree) }
}

fn split_last(text: &[u8], by: u8) -> Option<(&[u8], &[u8])> {
    let at = text.iter().rposition(|byte| *byte == by)?;
    Some((&text[..at], &text[at + 1..]))
}

/// Normalizes an attribute value for comparison, ignoring string type, ASCII case and extra
/// whitespace.
fn normalize((kind, value): (u8, &[u8])) -> (u8, Vec<u8>) {
    let text = match kind {
        WIDE_TEXT => String::from_utf16be_lossy(value),
        _ if TEXTS.contains(&kind) => String::from_utf8_lossy(value).into_owned(),
        _ => return (kind, value.to_vec()),
    };
    let words = text.split_ascii_whitespace().map(str::to_ascii_lowercase);
    (TEXTS[0], words.join(" ").into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A part of a directory name, with one attribute.
    fn part(number: u8, value: &str) -> Vec<u8> {
        let within =
            |kind: u8, content: Vec<u8>| [vec![kind, content.len() as u8], content].concat();
        let id = within(6, vec![0x55, 4, number]);
        within(0x31, within(SEQUENCE, [id, within(TEXTS[0], value.into())].concat()))
    }

    #[test]
    fn names_are_written_as_blackbox_exporter_writes_them() {
        for (parts, expected) in [
            (&[][..], ""),
            (&[(6, "DE"), (10, "Example, Inc."), (3, "www")], "CN=www,O=Example\\, Inc.,C=DE"),
            (&[(11, "Ops"), (11, "Web"), (5, "7")], "SERIALNUMBER=7,OU=Ops+OU=Web"),
            (&[(8, "Land"), (7, "Ort"), (6, "DE")], "L=Ort,ST=Land,C=DE"),
        ] {
            let name: Vec<Vec<u8>> =
                parts.iter().map(|(number, value)| part(*number, value)).collect();
            assert_eq!(format_name(&name.concat()), expected);
        }
    }
}
