//! A minimal parser for DER (X.690), the encoding of certificates and signatures.

use super::bytes::Bytes;

// The tag of an ASN.1 BOOLEAN. This and the following constants are universal tags; optional fields
// have context-specific tags instead.
pub const BOOLEAN: u8 = 0x01;
pub const BITS: u8 = 0x03;
pub const SEQUENCE: u8 = 0x30;
pub const UTC_TIME: u8 = 0x17;

/// Reads the next element's tag and contents. Returns `None` at the end or if it is malformed.
pub fn next<'a>(rest: &mut Bytes<'a>) -> Option<(u8, &'a [u8])> {
    let kind = rest.number(1)? as u8;
    let len = match rest.number(1)? {
        len @ ..=0x7f => len,
        digits @ 0x81..=0x83 => rest.number(digits - 0x80)?,
        _ => return None,
    };
    Some((kind, rest.take(len)?))
}

/// Iterates over a sequence of elements, stopping at the first malformed one.
pub fn elements(text: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    let mut rest = Bytes(text);
    std::iter::from_fn(move || next(&mut rest))
}

/// Returns the contents of the first element if its tag is `kind`.
pub fn first_with_tag(text: &[u8], kind: u8) -> Option<&[u8]> {
    elements(text).next().filter(|part| part.0 == kind).map(|part| part.1)
}
