//! X.509 certificate parsing (RFC 5280).

use std::net::IpAddr;

use super::bytes::Bytes;
use super::der::{BITS, BOOLEAN, SEQUENCE, UTC_TIME, elements, first_with_tag, next};
use crate::base::units::parse_utc;
use crate::model::Wall;

const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;

// The GeneralName tags that identify a server.
pub const DNS_NAME: u8 = 0x82;
pub const IP_ADDRESS: u8 = 0x87;

const COMMON_NAME: &[u8] = &[0x55, 4, 3];
const ORGANISATION: &[u8] = &[0x55, 4, 10];
const ALTERNATIVE_NAMES: &[u8] = &[0x55, 29, 17];

/// A parsed certificate, which borrows from its DER encoding.
#[derive(Debug, Clone, Copy)]
pub struct X509<'a> {
    pub whole: &'a [u8],
    /// The `tbsCertificate`, which is the part that the issuer signed.
    pub signed: &'a [u8],
    pub algorithm: &'a [u8],
    pub signature: &'a [u8],
    pub issuer: &'a [u8],
    pub subject: &'a [u8],
    pub from: Wall,
    pub until: Wall,
    /// The `subjectPublicKeyInfo`: the public key and its algorithm.
    pub key: &'a [u8],
    /// Whether this is a version 1 certificate, which cannot have extensions.
    pub is_first_version: bool,
    extensions: &'a [u8],
}

pub struct Extension<'a> {
    pub id: &'a [u8],
    /// Whether a client that does not recognise the extension must reject the certificate.
    pub is_critical: bool,
    pub value: &'a [u8],
}

impl<'a> X509<'a> {
    /// Parses a DER-encoded certificate without validating it. Returns `None` if it is malformed.
    pub fn read(whole: &'a [u8]) -> Option<X509<'a>> {
        let content = first_with_tag(whole, SEQUENCE)?;
        let mut rest = Bytes(content);
        let body = next(&mut rest)?.1;
        let signed = &content[..content.len() - rest.0.len()];
        let algorithm = next(&mut rest)?.1;
        // The first byte of a bit string counts its unused bits, and must be 0 here.
        let signature = first_with_tag(rest.0, BITS)?.strip_prefix(&[0])?;
        let mut parts = elements(body);
        // Skip the optional version and the serial number.
        let (kind, _) = parts.next()?;
        let inner_algorithm = parts.nth(usize::from(kind == VERSION))?.1;
        let issuer = parts.next()?.1;
        let mut validity = self::elements(parts.next()?.1).map_while(time);
        let from = validity.next()?;
        let until = validity.next()?;
        let subject = parts.next()?.1;
        let key = parts.next()?.1;
        let extensions = parts.find(|(kind, _)| *kind == EXTENSIONS);
        let extensions =
            extensions.and_then(|(_, list)| first_with_tag(list, SEQUENCE)).unwrap_or_default();
        // Discard the outer algorithm identifier unless it matches the inner one, because only the
        // inner one is signed.
        let algorithm = if inner_algorithm == algorithm { algorithm } else { &[] };
        Some(X509 {
            whole,
            signed,
            algorithm,
            signature,
            issuer,
            subject,
            from,
            until,
            key,
            is_first_version: kind != VERSION,
            extensions,
        })
    }

    pub fn extensions(&self) -> impl Iterator<Item = Extension<'a>> {
        elements(self.extensions).map_while(|(_, extension)| {
            let mut parts = elements(extension);
            let id = parts.next()?.1;
            let mut next = parts.next()?;
            let is_critical = next.0 == BOOLEAN && next.1 != [0];
            if next.0 == BOOLEAN {
                next = parts.next()?;
            }
            Some(Extension { id, is_critical, value: next.1 })
        })
    }

    pub fn extension(&self, id: &[u8]) -> Option<&'a [u8]> {
        self.extensions().find(|extension| extension.id == id).map(|extension| extension.value)
    }

    /// Returns the subject alternative names with their tags.
    pub fn names(&self) -> impl Iterator<Item = (u8, &'a [u8])> {
        let list =
            self.extension(ALTERNATIVE_NAMES).and_then(|value| first_with_tag(value, SEQUENCE));
        elements(list.unwrap_or_default())
    }

    /// Returns whether the certificate is valid for `host`, which is a DNS name or an IP address.
    pub fn is_for(&self, host: &str) -> bool {
        let address = host.parse::<IpAddr>().map(|ip| match ip {
            IpAddr::V4(ip) => ip.octets().to_vec(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        });
        self.names().any(|(kind, name)| match &address {
            Ok(address) => kind == IP_ADDRESS && name == address,
            Err(_) => kind == DNS_NAME && covers(name, host),
        })
    }

    /// Returns whether the certificate has no alternative names, but has `host` as its common name.
    pub fn has_only_common_name(&self, host: &str) -> bool {
        let mut subject = attributes(self.subject);
        self.names().next().is_none()
            && subject.any(|(id, (_, name))| id == COMMON_NAME && covers(name, host))
    }

    pub fn issuer_text(&self) -> String {
        let named = |kind: &[u8]| attributes(self.issuer).find(|attribute| attribute.0 == kind);
        let name = named(ORGANISATION).or_else(|| named(COMMON_NAME));
        name.map_or_default(|(_, (_, name))| String::from_utf8_lossy(name).into_owned())
    }
}

/// Parses an ASN.1 UTCTime or GeneralizedTime from its tag and contents. A two-digit year is
/// between 1950 and 2049 (RFC 5280, section 4.1.2.5.1).
fn time((kind, digits): (u8, &[u8])) -> Option<Wall> {
    let digits = std::str::from_utf8(digits).ok()?;
    let century = match kind {
        UTC_TIME if digits < "50" => "20",
        UTC_TIME => "19",
        _ => "",
    };
    let digits = format!("{century}{digits}");
    let part = |at: usize| digits.get(at..at + 2);
    let year = digits.get(..4)?;
    let month = part(4)?;
    let day = part(6)?;
    let hour = part(8)?;
    let minute = part(10)?;
    let second = part(12)?;
    parse_utc(&format!("{year}-{month}-{day}T{hour}:{minute}:{second}Z")).ok()
}

/// Iterates over the attributes of a distinguished name, as `(OID, (tag, value))`.
pub fn attributes(name: &[u8]) -> impl Iterator<Item = (&[u8], (u8, &[u8]))> {
    let attributes = elements(name).flat_map(|(_, set)| elements(set));
    attributes.filter_map(|(_, attribute)| {
        let mut parts = elements(attribute);
        Some((parts.next()?.1, parts.next()?))
    })
}

/// Returns whether a DNS name from a certificate matches `host` (RFC 9525, section 6.3). A wildcard
/// matches exactly one whole leftmost label.
pub fn covers(name: &[u8], host: &str) -> bool {
    let host = host.as_bytes();
    match name.strip_prefix(b"*.") {
        Some(domain) => {
            let dot = host.iter().position(|byte| *byte == b'.').filter(|dot| *dot > 0);
            dot.is_some_and(|dot| host[dot + 1..].eq_ignore_ascii_case(domain))
        }
        None => name.eq_ignore_ascii_case(host),
    }
}
