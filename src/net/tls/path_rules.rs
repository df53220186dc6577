//! Validation of the certificates in a path (RFC 5280).
//!
//! The verdicts match those of OpenSSL at security level 2, with these exceptions:
//!
//! - A certificate in the trust store is trusted regardless of who signed it.
//! - The host must be a subject alternative name. As in browsers, the common name is ignored.
//! - A CA must be marked as one in its basic constraints, unless it is a version 1 certificate. The
//!   same applies to a leaf whose key usage allows signing certificates.

use super::der::{BITS, BOOLEAN, SEQUENCE, elements, first_with_tag};
use super::names;
use super::x509::X509;
use crate::model::Trust;

// The OID of a standard extension (RFC 5280, section 4.2.1) is the prefix 2.5.29 (`EXTENSION`),
// followed by one of the numbers below.
const EXTENSION: [u8; 2] = [0x55, 29];
const KEY_USAGE: u8 = 15;
const ALTERNATIVE_NAMES: u8 = 17;
const BASIC_CONSTRAINTS: u8 = 19;
const NAME_CONSTRAINTS: u8 = 30;
const EXTENDED_KEY_USAGE: u8 = 37;
const FOR_SERVERS: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];

// The `keyCertSign` bit of the key usage extension.
const SIGNS_CERTIFICATES: u8 = 4;
/// The `digitalSignature`, `keyEncipherment` and `keyAgreement` bits of the key usage extension.
const HANDSHAKE_USAGES: u8 = 0x80 | 0x20 | 8;

/// Returns the first certificate rule that `path` violates, if any. The path runs from the leaf to
/// a trusted certificate.
pub fn first_violation(path: &[X509<'_>]) -> Option<Trust> {
    // A path of one certificate means that the leaf itself is in the trust store.
    let is_pinned = path.len() == 1;
    for (index, certificate) in path.iter().enumerate() {
        let is_leaf = index == 0;
        // Self-issued intermediates, which a CA uses to renew its key, are exempt from path
        // length and name constraints.
        let intermediates = path[..index].iter().skip(1).filter(|ca| ca.issuer != ca.subject);
        let mut constrained = path[..index].iter().take(1).chain(intermediates.clone());

        if !certificate.has_long_key() || (!is_pinned && !is_well_formed(certificate, is_leaf)) {
            return Some(Trust::Invalid);
        }
        if !is_leaf && !may_sign(certificate, intermediates.count()) {
            return Some(Trust::NotAuthority);
        }
        if !is_for_servers(certificate, is_leaf) {
            return Some(Trust::OtherUse);
        }
        if !constrained.all(|below| permits(certificate, below)) {
            return Some(Trust::Constrained);
        }
    }
    None
}

fn extension<'a>(certificate: &X509<'a>, number: u8) -> Option<&'a [u8]> {
    certificate.extension(&[EXTENSION[0], EXTENSION[1], number])
}

/// Returns the first byte of the key usage bits, or `None` if the extension is absent.
fn usage(certificate: &X509<'_>) -> Option<u8> {
    let usage = extension(certificate, KEY_USAGE).map(|usage| first_with_tag(usage, BITS));
    usage.map(|usage| usage.and_then(|usage| usage.get(1)).copied().unwrap_or_default())
}

/// Returns the maximum number of intermediates below this CA, or `None` if the certificate is not
/// marked as a CA.
fn max_path_len(certificate: &X509<'_>) -> Option<usize> {
    let constraints = extension(certificate, BASIC_CONSTRAINTS);
    let mut constraints =
        elements(constraints.and_then(|c| first_with_tag(c, SEQUENCE)).unwrap_or_default());
    constraints.next().filter(|part| part.0 == BOOLEAN && part.1 != [0])?;
    Some(constraints.next().map_or(usize::MAX, |(_, digits)| {
        digits.iter().fold(0usize, |number, digit| number << 8 | usize::from(*digit))
    }))
}

/// Returns whether the certificate may act as a CA. `below` is the number of intermediate
/// certificates under it in the chain.
fn may_sign(certificate: &X509<'_>, below: usize) -> bool {
    if certificate.is_first_version {
        return certificate.issuer == certificate.subject;
    }
    let signs = usage(certificate).is_none_or(|usage| usage & SIGNS_CERTIFICATES != 0);
    signs && max_path_len(certificate).is_some_and(|limit| below <= limit)
}

/// Returns whether the certificate's key usages allow TLS server authentication.
fn is_for_servers(certificate: &X509<'_>, is_leaf: bool) -> bool {
    let uses =
        extension(certificate, EXTENDED_KEY_USAGE).map(|uses| first_with_tag(uses, SEQUENCE));
    let is_use =
        |uses: Option<&[u8]>| elements(uses.unwrap_or_default()).any(|(_, tag)| tag == FOR_SERVERS);
    let allows_handshake = usage(certificate).is_none_or(|usage| usage & HANDSHAKE_USAGES != 0);
    uses.is_none_or(is_use) && (!is_leaf || allows_handshake)
}

/// Returns whether the certificate is well-formed: it has no unknown critical extension and no
/// duplicate extension, and a leaf's key usage agrees with its basic constraints.
fn is_well_formed(certificate: &X509<'_>, is_leaf: bool) -> bool {
    let signs_certificates = usage(certificate).map(|usage| usage & SIGNS_CERTIFICATES != 0);
    let is_unambiguous = !is_leaf
        || signs_certificates.is_none_or(|signs| signs == max_path_len(certificate).is_some());
    let ids: Vec<&[u8]> = certificate.extensions().map(|extension| extension.id).collect();
    let has_duplicate = (1..ids.len()).any(|index| ids[..index].contains(&ids[index]));
    // Only a CA may have name constraints, and they must not be empty.
    let constraints = extension(certificate, NAME_CONSTRAINTS)
        .map(|constraints| first_with_tag(constraints, SEQUENCE));
    let has_valid_constraints = constraints.is_none_or(|constraints| {
        !is_leaf && elements(constraints.unwrap_or_default()).any(|(_, trees)| !trees.is_empty())
    });
    is_unambiguous
        && !certificate.issuer.is_empty()
        && has_valid_constraints
        && !has_duplicate
        && certificate.extensions().all(|e| !e.is_critical || is_known_extension(e.id))
}

fn is_known_extension(id: &[u8]) -> bool {
    match id.strip_prefix(&EXTENSION) {
        Some(
            [
                KEY_USAGE | ALTERNATIVE_NAMES | BASIC_CONSTRAINTS | NAME_CONSTRAINTS
                | EXTENDED_KEY_USAGE,
            ],
        ) => true,
        // Accept the extensions for CRL distribution points (31) and certificate policies (32, 33,
        // 36 and 54). They can be ignored, because neither revocation nor policies are checked.
        Some([31..=33 | 36 | 54]) => true,
        _ => false,
    }
}

/// Returns whether a CA's name constraints (RFC 5280, section 4.2.1.10) allow every name in
/// `certificate`.
fn permits(authority: &X509<'_>, certificate: &X509<'_>) -> bool {
    let constraints = extension(authority, NAME_CONSTRAINTS)
        .and_then(|constraints| first_with_tag(constraints, SEQUENCE));
    let subtrees = |list_tag: u8, kind: u8| {
        let lists =
            elements(constraints.unwrap_or_default()).filter(move |(tag, _)| *tag == list_tag);
        let subtrees = lists.flat_map(|(_, subtrees)| elements(subtrees));
        subtrees.filter_map(|(_, tree)| elements(tree).next()).filter(move |(tag, _)| *tag == kind)
    };
    names::all(certificate).all(|(kind, name)| {
        let is_below = |(_, tree): (u8, &[u8])| names::is_below(kind, name, tree);
        // The tags 0xa0 and 0xa1 mark `permittedSubtrees` and `excludedSubtrees`.
        let permitted: Vec<Option<bool>> = subtrees(0xa0, kind).map(is_below).collect();
        let excluded: Vec<Option<bool>> = subtrees(0xa1, kind).map(is_below).collect();
        let is_permitted = permitted.is_empty() || permitted.contains(&Some(true));
        // Reject the name if any constraint can't be evaluated for it (`None`).
        let is_unambiguous = !permitted.contains(&None) && !excluded.contains(&None);
        is_unambiguous && is_permitted && !excluded.contains(&Some(true))
    })
}

#[cfg(test)]
mod tests;
