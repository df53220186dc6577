//! The Edwards form of Curve25519, y² - x² = 1 + d * x² * y² (RFC 8032, section 5.1).
//!
//! Its formulas hold for all points, so everything but decoding runs in constant time.

use super::super::limbs::{Mask, Number, bit, hex};
use super::field::Element;
use std::sync::LazyLock;

const D: Element = Element(hex("52036cee2b6ffe738cc740797779e89800700a4d4141d8ab75eb4dca135978a3"));
const SQRT_MINUS_ONE: Element =
    Element(hex("2b8324804fc1df0b2b4d00993dfbd7a72f431806ad2fe478c4ee1b274a0ea0b0"));

/// Multiples of the base point, which take 8 KiB. They are computed on first use, which keeps them
/// out of the programs and takes about as long as one key agreement.
///
/// A scalar is split into 16 pieces of 16 bits, and there is one table for the four pieces of each
/// limb. Entry `i` of table `t` is the sum of `2^(64 * t + 16 * b) * base` for the bits `b` of `i`.
static BASE_TABLES: LazyLock<Vec<Vec<Point>>> = LazyLock::new(|| {
    // The base point's y-coordinate is 4/5.
    let mut encoded = [0x66; 32];
    encoded[0] = 0x58;
    let mut power = Point::decode(&encoded).expect("the base point");
    let mut tables = vec![vec![Point::IDENTITY]; 4];
    for table in &mut tables {
        for _ in 0..4 {
            for index in 0..table.len() {
                table.push(table[index].add(&power));
            }
            power = (0..16).fold(power, |point, _| point.double());
        }
    }
    tables
});

/// A point in extended coordinates. Its affine coordinates are (x / z, y / z), and their product is
/// t / z.
#[derive(Clone, Copy)]
pub struct Point {
    x: Element,
    y: Element,
    z: Element,
    t: Element,
}

impl Point {
    pub const IDENTITY: Point =
        Point { x: Element::ZERO, y: Element::ONE, z: Element::ONE, t: Element::ZERO };

    /// Decodes a point from its y-coordinate and the lowest bit of x (section 5.1.3). Returns
    /// `None` if there is no such point, or if the encoding is not canonical.
    pub fn decode(bytes: &[u8; 32]) -> Option<Point> {
        let y = Element::from_bytes(bytes);
        let yy = y.square();
        let xx = (yy - Element::ONE) * (D * yy + Element::ONE).inverse();
        // This is a square root of either `xx` or `-xx`, if `xx` has any.
        let root = xx * xx.power_p58();
        for root in [root, root * SQRT_MINUS_ONE] {
            for x in [root, Element::ZERO - root] {
                if x.square().to_bytes() == xx.to_bytes() && encode_affine(x, y) == *bytes {
                    return Some(Point { x, y, z: Element::ONE, t: x * y });
                }
            }
        }
        None
    }

    pub fn encode(&self) -> [u8; 32] {
        let inverse = self.z.inverse();
        encode_affine(self.x * inverse, self.y * inverse)
    }

    /// Returns the u-coordinate of the matching point for X25519 (RFC 7748, section 4.1).
    pub fn montgomery_u(&self) -> Element {
        (self.z + self.y) * (self.z - self.y).inverse()
    }

    /// Returns whether the point's order is 1, 2, 4 or 8.
    pub fn has_small_order(&self) -> bool {
        self.double().double().x.to_bytes() == [0; 32]
    }

    pub fn negate(&self) -> Point {
        Point { x: Element::ZERO - self.x, t: Element::ZERO - self.t, ..*self }
    }

    /// Adds any two points. The variable names follow section 5.1.4.
    pub fn add(&self, other: &Point) -> Point {
        let a = (self.y - self.x) * (other.y - other.x);
        let b = (self.y + self.x) * (other.y + other.x);
        let c = (self.t + self.t) * other.t * D;
        let d = (self.z + self.z) * other.z;
        Point::from_fractions(&(b - a), &(d - c), &(d + c), &(b + a))
    }

    pub fn double(&self) -> Point {
        let a = self.x.square();
        let b = self.y.square();
        let zz = self.z.square();
        let h = a + b;
        let g = a - b;
        Point::from_fractions(&(h - (self.x + self.y).square()), &(zz + zz + g), &g, &h)
    }

    /// Returns the point (e / g, h / f).
    fn from_fractions(e: &Element, f: &Element, g: &Element, h: &Element) -> Point {
        Point { x: *e * *f, y: *g * *h, z: *f * *g, t: *e * *h }
    }

    /// Multiplies the base point by a secret scalar.
    ///
    /// This is the comb method: each round processes the same bit of all 16 pieces of the scalar,
    /// so they share their doublings.
    pub fn base_multiple(scalar: &Number<4>) -> Point {
        let mut sum = Point::IDENTITY;
        for round in (0..16).rev() {
            sum = sum.double();
            for (limb, table) in BASE_TABLES.iter().enumerate() {
                let mut digit = 0;
                for piece in 0..4 {
                    digit |= u8::from(bit(scalar, 64 * limb + 16 * piece + round)) << piece;
                }
                sum = sum.add(&look_up(table, digit));
            }
        }
        sum
    }
}

/// Returns `table[digit]`. It reads every entry, so that memory accesses do not reveal the digit.
fn look_up(table: &[Point], digit: u8) -> Point {
    let mut found = Point::IDENTITY;
    for (index, entry) in table.iter().enumerate() {
        let mask = Mask::new(index == usize::from(digit));
        found.x = Element::select(mask, &entry.x, &found.x);
        found.y = Element::select(mask, &entry.y, &found.y);
        found.z = Element::select(mask, &entry.z, &found.z);
        found.t = Element::select(mask, &entry.t, &found.t);
    }
    found
}

fn encode_affine(x: Element, y: Element) -> [u8; 32] {
    let mut bytes = y.to_bytes();
    bytes[31] |= x.to_bytes()[0] << 7;
    bytes
}

#[cfg(test)]
mod tests {
    use super::super::super::tests::array;
    use super::*;

    #[test]
    fn only_canonical_encodings_of_points_are_decoded() {
        let zeros = "00".repeat(30);
        let ones = "ff".repeat(30);
        for (case, encoded, is_valid) in [
            ("the identity", format!("01{zeros}00"), true),
            ("the identity with a negative zero", format!("01{zeros}80"), false),
            ("the identity plus the prime", format!("ee{ones}7f"), false),
            ("order 2", format!("ec{ones}7f"), true),
            ("order 4", format!("00{zeros}80"), true),
            ("order 4 plus the prime", format!("ed{ones}7f"), false),
            ("not on the curve", format!("02{zeros}00"), false),
        ] {
            let encoded = array(&encoded);
            let point = Point::decode(&encoded);
            assert_eq!(point.map(|point| point.encode()), is_valid.then_some(encoded), "{case}");
            assert!(point.is_none_or(|point| point.has_small_order()), "{case}");
        }
    }
}
