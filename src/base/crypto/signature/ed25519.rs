//! Ed25519 signature verification (RFC 8032, section 5.1).

use super::super::field::{Number, PrimeField, hex, number, small};
use super::super::scalar_mul::{Point, digits, double_scalar_multiply};
use super::super::sha2::Hash;

const FIELD: PrimeField<4> = PrimeField::new([!18, !0, !0, !0 >> 1]);
/// Arithmetic modulo the order of the base point.
const ORDER: PrimeField<4> =
    PrimeField::new([0x5812_631a_5cf5_d3ed, 0x14de_f9de_a2f7_9cd6, 0, 1 << 60]);
/// The constant d in the curve equation y² - x² = 1 + d * x² * y².
const D: Number<4> =
    FIELD.to_montgomery(hex("52036cee2b6ffe738cc740797779e89800700a4d4141d8ab75eb4dca135978a3"));
/// A square root of -1.
const SQRT_MINUS_ONE: Number<4> =
    FIELD.to_montgomery(hex("2b8324804fc1df0b2b4d00993dfbd7a72f431806ad2fe478c4ee1b274a0ea0b0"));
const ZERO: Point<4> = [small(0), FIELD.one, FIELD.one];

/// Returns whether `signature` is a valid signature of `message` for the public key `key`.
/// Malformed input and keys of small order are rejected.
pub fn verify(key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let (r_bytes, s_bytes) = signature.split_at(signature.len().min(32));
    // The encoding of the base point, whose y-coordinate is 4/5.
    let base = [&[0x58], &[0x66; 31][..]].concat();
    let [Some(base), Some(public), Some([x, y, _])] = [&base, key, r_bytes].map(point) else {
        return false;
    };
    let digest = Hash::Sha512.digest(&[r_bytes, key, message].concat());
    // Reduce the 512-bit digest modulo the order as `low + high * 2^256`. Converting `high` to
    // Montgomery form multiplies it by 2^256.
    let low = number(&digest[..32]);
    let high = number(&digest[32..]);
    let scalars =
        [number(s_bytes), ORDER.sum(ORDER.product(low, ORDER.one), ORDER.to_montgomery(high))];
    // The signature is valid if `R = S * B - k * A` (section 5.1.7).
    let negated_key = [FIELD.difference(small(0), public[0]), public[1], public[2]];
    let expected_r = double_scalar_multiply([base, negated_key], &digits(scalars), 2, ZERO, add);
    // Reject keys of order 1, 2, 4 or 8, for which anyone can forge signatures.
    let is_weak = (0..2).fold(public, |point, _| add(point, point))[0] == small(0);
    let matches_r = [x, y].map(|a| FIELD.product(a, expected_r[2])) == expected_r[..2];
    s_bytes.len() == 32 && ORDER.is_reduced(scalars[0]) && !is_weak && matches_r
}

/// Decodes a point from its y-coordinate and the lowest bit of x. Returns `None` if it is invalid.
fn point(bytes: &[u8]) -> Option<Point<4>> {
    let mut bytes: [u8; 32] = bytes.try_into().ok()?;
    let sign = u64::from(bytes[31] >> 7);
    bytes[31] &= 127;
    let y = FIELD.to_montgomery(number(&bytes));
    let yy = FIELD.product(y, y);
    let inverse_denominator = FIELD.inverse(FIELD.sum(FIELD.product(D, yy), FIELD.one));
    let xx = FIELD.product(FIELD.difference(yy, FIELD.one), inverse_denominator);
    // `xx^((prime + 3) / 8)` is a square root of either `xx` or `-xx`.
    let root = FIELD.power(xx, &[!1, !0, !0, !0 >> 4]);
    let roots = [root, FIELD.product(root, SQRT_MINUS_ONE)];
    let x = roots
        .into_iter()
        .flat_map(|x| [x, FIELD.difference(small(0), x)])
        .find(|x| FIELD.product(*x, *x) == xx && FIELD.to_standard(*x)[0] & 1 == sign)?;
    FIELD.is_reduced(number(&bytes)).then_some([x, y, FIELD.one])
}

/// Adds any two points. In affine coordinates, the sum is:
///
/// ```text
/// x = (x1 * y2 + y1 * x2) / (1 + d * x1 * x2 * y1 * y2)
/// y = (x1 * x2 + y1 * y2) / (1 - d * x1 * x2 * y1 * y2)
/// ```
fn add([x1, y1, z1]: Point<4>, [x2, y2, z2]: Point<4>) -> Point<4> {
    let product = |a, b| FIELD.product(a, b);
    let xx = product(x1, x2);
    let yy = product(y1, y2);
    let zz = product(z1, z2);
    let square = product(zz, zz);
    let dxxyy = product(D, product(xx, yy));
    let low = FIELD.difference(square, dxxyy);
    let high = FIELD.sum(square, dxxyy);
    let both = FIELD.sum(xx, yy);
    let mixed = FIELD.difference(product(FIELD.sum(x1, y1), FIELD.sum(x2, y2)), both);
    [product(zz, product(low, mixed)), product(zz, product(high, both)), product(low, high)]
}
