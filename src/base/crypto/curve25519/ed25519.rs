//! Ed25519 signature verification (RFC 8032, section 5.1).

use super::super::limbs::{Number, bit, is_less, number};
use super::super::modulus::Modulus;
use super::super::sha2::Hash;
use super::edwards::Point;

/// The order of the base point.
const ORDER: Number<4> = [0x5812_631a_5cf5_d3ed, 0x14de_f9de_a2f7_9cd6, 0, 1 << 60];

/// Returns whether `signature` is a valid signature of `message` for the public key `key`.
/// Malformed input and keys of small order are rejected.
pub fn verify(key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let (Some(public), ([r, s], [])) =
        (key.as_array().and_then(Point::decode), signature.as_chunks::<32>())
    else {
        return false;
    };
    let s = number(s);
    // Anyone can forge signatures for a key of small order.
    if !is_less(&s, &ORDER) || public.has_small_order() {
        return false;
    }
    let digest = Hash::Sha512.digest(&[r, key, message].concat());
    let k = Modulus::new(&ORDER).reduce(&number::<8>(&digest));
    let mut multiple = Point::IDENTITY;
    for index in (0..256).rev() {
        multiple = multiple.double();
        if bit(&k, index) {
            multiple = multiple.add(&public);
        }
    }
    // The signature is valid if `R = S * B - k * A` (section 5.1.7).
    Point::base_multiple(&s).add(&multiple.negate()).encode() == *r
}
