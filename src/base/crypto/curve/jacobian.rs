//! Fast point arithmetic for signature verification. It branches on its inputs, so they must be
//! public.

use super::Affine;
use super::field::Element;

/// A point in Jacobian coordinates. Its affine coordinates are (x / z², y / z³), and `z` is zero
/// for the point at infinity.
#[derive(Clone, Copy)]
pub struct Point<const N: usize> {
    x: Element<N>,
    y: Element<N>,
    z: Element<N>,
}

impl<const N: usize> Point<N> {
    pub const INFINITY: Self = Point { x: Element::ONE, y: Element::ONE, z: Element::ZERO };

    pub fn new(point: &Affine<N>) -> Self {
        Point { x: point.x, y: point.y, z: Element::ONE }
    }

    pub fn is_infinity(&self) -> bool {
        self.z == Element::ZERO
    }

    /// Returns whether the point's affine x-coordinate is `x`. The point at infinity has none.
    pub fn has_x(&self, x: Element<N>) -> bool {
        !self.is_infinity() && x * self.z.square() == self.x
    }

    /// Returns the same point with `z` equal to 1, which is cheaper to add. It must be finite.
    pub fn normalize(&self) -> Self {
        let [x, y] = self.scale(&self.z.inverse());
        Point { x, y, z: Element::ONE }
    }

    /// Returns the point's `x` and `y` for a `z` that is `factor` times its own.
    fn scale(&self, factor: &Element<N>) -> [Element<N>; 2] {
        if *factor == Element::ONE {
            return [self.x, self.y];
        }
        let square = factor.square();
        [self.x * square, self.y * square * *factor]
    }

    pub fn negate(&self) -> Self {
        Point { y: Element::ZERO - self.y, ..*self }
    }

    /// Doubles any point. The point at infinity keeps its zero `z`.
    pub fn double(&self) -> Self {
        let zz = self.z.square();
        let yy2 = self.y.square().double();
        let slope = ((self.x - zz) * (self.x + zz)).triple();
        let xyy4 = (self.x * yy2).double();
        let x = slope.square() - xyy4.double();
        let y = slope * (xyy4 - x) - yy2.square().double();
        Point { x, y, z: (self.y * self.z).double() }
    }

    /// Adds `other`, which must be finite.
    pub fn add(&self, other: &Self) -> Self {
        if self.is_infinity() {
            return *other;
        }
        let [x1, y1] = self.scale(&other.z);
        let [x2, y2] = other.scale(&self.z);
        let dx = x2 - x1;
        let dy = y2 - y1;
        // The formula fails for equal points. For opposite points, it correctly yields a zero `z`.
        if dx == Element::ZERO && dy == Element::ZERO {
            return self.double();
        }
        let dx_squared = dx.square();
        let dx_cubed = dx_squared * dx;
        let scaled_x1 = x1 * dx_squared;
        let x = dy.square() - dx_cubed - scaled_x1.double();
        let y = dy * (scaled_x1 - x) - y1 * dx_cubed;
        Point { x, y, z: self.z * other.z * dx }
    }
}
