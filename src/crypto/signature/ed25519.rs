//! Signatures of Ed25519 (RFC 8032, section 5.1), for verification alone.

use super::super::field::{Number, PrimeField, number, small};
use super::super::multiple::{Point, digits, multiples};
use super::super::sha2::Hash;

const FIELD: PrimeField<4> = PrimeField::new([!18, !0, !0, !0 >> 1]);
/// So many points are multiples of the base.
const ORDER: PrimeField<4> =
    PrimeField::new([0x5812_631a_5cf5_d3ed, 0x14de_f9de_a2f7_9cd6, 0, 1 << 60]);
/// The curve is y² - x² = 1 + d * x² * y².
const D: Number<4> =
    FIELD.inward([0x75eb4dca135978a3, 0x00700a4d4141d8ab, 0x8cc740797779e898, 0x52036cee2b6ffe73]);
/// Its square is -1.
const ROOT: Number<4> =
    FIELD.inward([0xc4ee1b274a0ea0b0, 0x2f431806ad2fe478, 0x2b4d00993dfbd7a7, 0x2b8324804fc1df0b]);
const ZERO: Point<4> = [small(0), FIELD.one, FIELD.one];

pub fn has_signed(key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let (start, end) = signature.split_at(signature.len().min(32));
    let base = [&[0x58], &[0x66; 31][..]].concat();
    let [Some(base), Some(public), Some([x, y, _])] = [&base, key, start].map(point) else {
        return false;
    };
    let digest = Hash::Sha512.digest(&[start, key, message].concat());
    let (low, high) = (number(&digest[..32]), number(&digest[32..]));
    let times = [number(end), ORDER.sum(ORDER.product(low, ORDER.one), ORDER.inward(high))];
    let minus = [FIELD.difference(small(0), public[0]), public[1], public[2]];
    let found = multiples([base, minus], &digits(times), 2, ZERO, add);
    // Anybody can sign for a key of order 1, 2, 4 or 8.
    let is_weak = (0..2).fold(public, |point, _| add(point, point))[0] == small(0);
    let is_point = [x, y].map(|a| FIELD.product(a, found[2])) == found[..2];
    end.len() == 32 && ORDER.has(times[0]) && !is_weak && is_point
}

/// The point that 32 bytes stand for: y, and the lowest bit of x.
fn point(bytes: &[u8]) -> Option<Point<4>> {
    let mut bytes: [u8; 32] = bytes.try_into().ok()?;
    let sign = u64::from(bytes[31] >> 7);
    bytes[31] &= 127;
    let y = FIELD.inward(number(&bytes));
    let yy = FIELD.product(y, y);
    let below = FIELD.inverse(FIELD.sum(FIELD.product(D, yy), FIELD.one));
    let xx = FIELD.product(FIELD.difference(yy, FIELD.one), below);
    // To the power of (prime + 3) / 8, a square becomes a root of itself or of its negative.
    let root = FIELD.power(xx, &[!1, !0, !0, !0 >> 4]);
    let roots = [root, FIELD.product(root, ROOT)];
    let x = roots
        .into_iter()
        .flat_map(|x| [x, FIELD.difference(small(0), x)])
        .find(|x| FIELD.product(*x, *x) == xx && FIELD.outward(*x)[0] & 1 == sign)?;
    FIELD.has(number(&bytes)).then_some([x, y, FIELD.one])
}

/// The sum of any two points: its x is (x1 * y2 + y1 * x2) / (1 + d * x1 * x2 * y1 * y2), and its y is
/// (x1 * x2 + y1 * y2) / (1 - d * x1 * x2 * y1 * y2).
fn add([x1, y1, z1]: Point<4>, [x2, y2, z2]: Point<4>) -> Point<4> {
    let product = |a, b| FIELD.product(a, b);
    let (xx, yy, zz) = (product(x1, x2), product(y1, y2), product(z1, z2));
    let (square, more) = (product(zz, zz), product(D, product(xx, yy)));
    let (low, high) = (FIELD.difference(square, more), FIELD.sum(square, more));
    let both = FIELD.sum(xx, yy);
    let mixed = FIELD.difference(product(FIELD.sum(x1, y1), FIELD.sum(x2, y2)), both);
    [product(zz, product(low, mixed)), product(zz, product(high, both)), product(low, high)]
}
