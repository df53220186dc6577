//! Packs numbers into text that JSON needn't escape. Small numbers take one character, and so do runs of zeros.
//!
//! | characters | meaning |
//! |---|---|
//! | `#` to `R` | the last and highest part of a number, from 0 to 47 |
//! | `S` to `[` | two to ten zeros |
//! | `]` to `\|` | five lower bits of a number that continues |

const LAST_PART: u8 = b'#';
const ZEROS: u8 = b'S';
const ZEROS_MAX: u8 = b'[';
const LOW_BITS: u8 = b']';
const BITS: u32 = 5;

#[derive(Default)]
pub(super) struct Packer {
    text: String,
}

impl Packer {
    pub fn push(&mut self, mut number: u64) {
        let longer_run = match self.text.bytes().last().filter(|_| number == 0) {
            Some(LAST_PART) => Some(ZEROS),
            Some(run @ ZEROS..ZEROS_MAX) => Some(run + 1),
            _ => None,
        };
        if let Some(run) = longer_run {
            self.text.pop();
            return self.text.push(run.into());
        }
        while number >= u64::from(ZEROS - LAST_PART) {
            self.text.push((LOW_BITS + (number % (1 << BITS)) as u8).into());
            number >>= BITS;
        }
        self.text.push((LAST_PART + number as u8).into());
    }

    /// Adds each of `numbers` as its difference from the one in `previous`, which it then replaces.
    pub fn push_changes(&mut self, previous: &mut [u64], numbers: &[u64]) {
        for (previous, number) in previous.iter_mut().zip(numbers) {
            let change = number.wrapping_sub(*previous) as i64;
            self.push(((change << 1) ^ (change >> 63)) as u64);
            *previous = *number;
        }
    }

    pub fn finish(self) -> String {
        self.text
    }
}

/// Iterates over packed numbers, up to the first that is malformed.
pub(super) struct Unpacker<'t> {
    bytes: std::str::Bytes<'t>,
    zeros: u8,
}

impl Unpacker<'_> {
    pub fn new(text: &str) -> Unpacker<'_> {
        Unpacker { bytes: text.bytes(), zeros: 0 }
    }

    /// Applies the differences from [`Packer::push_changes`] to `numbers`.
    pub fn apply_changes(&mut self, numbers: &mut [u64]) -> Option<()> {
        for number in numbers {
            let change = self.next()?;
            *number = number.wrapping_add((change >> 1) ^ (change & 1).wrapping_neg());
        }
        Some(())
    }
}

impl Iterator for Unpacker<'_> {
    type Item = u64;

    fn next(&mut self) -> Option<u64> {
        if self.zeros > 0 {
            self.zeros -= 1;
            return Some(0);
        }
        let mut number = 0;
        let mut shift = 0;
        loop {
            match self.bytes.next()? {
                byte @ LAST_PART..ZEROS => {
                    return Some(number | u64::from(byte - LAST_PART).checked_shl(shift)?);
                }
                byte @ ZEROS..=ZEROS_MAX => {
                    self.zeros = byte - ZEROS + 1;
                    return Some(0);
                }
                byte => number |= u64::from(byte.checked_sub(LOW_BITS)?).checked_shl(shift)?,
            }
            shift += BITS;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_a_fixed_text() {
        let cases: [(&[u64], &str); 5] = [
            (&[0, 1, 47], "#$R"),
            (&[48, 0, 2048, 0], "m$#]]%#"),
            (&[0, 0, 5], "S("),
            (&[0; 21], "[[#"),
            (&[u64::MAX], "||||||||||||2"),
        ];
        for (numbers, text) in cases {
            let mut packer = Packer::default();
            numbers.iter().for_each(|number| packer.push(*number));
            assert_eq!(packer.finish(), text);
            assert_eq!(Vec::from_iter(Unpacker::new(text)), numbers);
        }
        assert_eq!(Unpacker::new(&("|".repeat(99) + "$")).next(), None);
    }
}
