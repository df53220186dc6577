//! Keeps the start of a response body in memory that the budget has granted.

use crate::base::memory;
use crate::probe::allowance::Allowance;
use crate::probe::schedule::Demand;

/// A body up to this size is covered by the cost of every HTTP probe, so it never waits for large
/// ones.
const SMALL_BYTES_MAX: usize = 32 * 1024;

pub(super) struct BodyBuffer<'a> {
    bytes: Vec<u8>,
    /// The number of bytes to keep. The rest of the body is ignored.
    len_max: usize,
    allowance: &'a Allowance,
}

impl<'a> BodyBuffer<'a> {
    pub fn new(len_max: usize, allowance: &'a Allowance) -> BodyBuffer<'a> {
        BodyBuffer { bytes: Vec::new(), len_max, allowance }
    }

    /// Makes room for a body whose length is known. Fails if the budget has none.
    pub fn set_length(&mut self, len: usize) -> Result<(), String> {
        self.len_max = self.len_max.min(len);
        self.grow_to(self.len_max)
    }

    /// Appends as much of `piece` as is to be kept. Fails if the budget has no room for it.
    pub fn append(&mut self, piece: &[u8]) -> Result<(), String> {
        let kept = &piece[..piece.len().min(self.len_max - self.bytes.len())];
        let len = self.bytes.len() + kept.len();
        if len > self.bytes.capacity() {
            self.grow_to(len.next_power_of_two().min(self.len_max))?;
        }
        self.bytes.extend_from_slice(kept);
        Ok(())
    }

    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    fn grow_to(&mut self, capacity: usize) -> Result<(), String> {
        if capacity > SMALL_BYTES_MAX {
            self.allowance.require(demand(capacity), demand(self.len_max))?;
        }
        self.bytes.reserve_exact(capacity - self.bytes.len());
        Ok(())
    }
}

impl Drop for BodyBuffer<'_> {
    fn drop(&mut self) {
        if self.bytes.capacity() > SMALL_BYTES_MAX {
            memory::release(std::mem::take(&mut self.bytes));
        }
    }
}

fn demand(bytes: usize) -> Demand {
    Demand {
        body_kib: u16::try_from(bytes.div_ceil(1024)).unwrap_or(u16::MAX),
        ..Demand::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_body_is_charged_and_by_its_size() {
        for (len, is_declared, body_kib) in [
            (0, true, 0),
            (32_768, true, 0),
            (32_768, false, 0),
            (40_000, true, 40),
            (40_000, false, 64),
            (200_000, false, 98),
        ] {
            let allowance = Allowance::of_test();
            let mut buffer = BodyBuffer::new(100_000, &allowance);
            if is_declared {
                buffer.set_length(len).unwrap();
            }
            vec![7; len].chunks(3000).try_for_each(|piece| buffer.append(piece)).unwrap();
            assert_eq!(buffer.bytes(), vec![7; len.min(100_000)]);
            assert_eq!(allowance.needed().body_kib, body_kib, "{len} {is_declared}");
        }
    }
}
