//! CRC-32 as used by zlib, Ethernet and PNG (RFC 1952, section 8).
//!
//! The polynomial is 0x04C11DB7, reflected, with an initial value and final XOR of all ones. The
//! checksum detects accidental corruption, not tampering.
//!
//! The implementation uses the slicing-by-16 algorithm. Its tables are built on first use, because
//! as constants they would add 16 KiB to each binary.

use std::sync::LazyLock;

/// 0x04C11DB7 with its bits reversed.
const POLYNOMIAL: u32 = 0xedb8_8320;
/// The number of bytes that are processed in one step.
const SLICES: usize = 16;

type Tables = [[u32; 256]; SLICES];

/// `TABLES[k][b]` is the CRC contribution of byte `b` followed by `k` zero bytes.
static TABLES: LazyLock<Box<Tables>> = LazyLock::new(|| {
    // Build the tables on the heap, so that the calling thread's stack stays small.
    let mut tables = vec![[0; 256]; SLICES];
    for (byte, entry) in (0..).zip(&mut tables[0]) {
        *entry = byte;
        for _ in 0..8 {
            *entry = (*entry >> 1) ^ (POLYNOMIAL * (*entry & 1));
        }
    }
    for slot in 256..SLICES * 256 {
        let previous = tables[slot / 256 - 1][slot % 256];
        tables[slot / 256][slot % 256] = (previous >> 8) ^ tables[0][(previous & 0xff) as usize];
    }
    tables.try_into().expect("there is one table per slice")
});

pub fn crc32(bytes: &[u8]) -> u32 {
    let tables: &Tables = &TABLES;
    let mut crc = !0;
    let mut rest = bytes;
    while let Some((chunk, tail)) = rest.split_first_chunk::<SLICES>() {
        crc = update(tables, crc, chunk);
        rest = tail;
    }
    while let Some((chunk, tail)) = rest.split_first_chunk::<4>() {
        crc = update(tables, crc, chunk);
        rest = tail;
    }
    for &byte in rest {
        crc = (crc >> 8) ^ tables[0][usize::from(crc as u8 ^ byte)];
    }
    !crc
}

/// Adds a chunk of 4 to 16 bytes to a running checksum.
#[inline(always)]
fn update<const N: usize>(tables: &Tables, crc: u32, chunk: &[u8; N]) -> u32 {
    let head = chunk.first_chunk().expect("a chunk has at least four bytes");
    let head = (u32::from_le_bytes(*head) ^ crc).to_le_bytes();
    // Look up the last bytes first. They do not depend on the previous checksum, so the CPU can
    // start on them early.
    let mut next = 0;
    for index in 4..N {
        next ^= tables[N - 1 - index][usize::from(chunk[index])];
    }
    for index in 0..4 {
        next ^= tables[N - 1 - index][usize::from(head[index])];
    }
    next
}

#[cfg(test)]
mod tests {
    use super::*;

    /// CRC-32 as it is defined, bit by bit.
    fn reference(bytes: &[u8]) -> u32 {
        let mut crc = !0;
        for &byte in bytes {
            crc ^= u32::from(byte);
            for _ in 0..8 {
                crc = if crc & 1 == 1 { (crc >> 1) ^ POLYNOMIAL } else { crc >> 1 };
            }
        }
        !crc
    }

    #[test]
    fn known_values_match() {
        for (text, expected) in [
            ("", 0),
            ("a", 0xe8b7_be43),
            ("123456789", 0xcbf4_3926),
            ("The quick brown fox jumps over the lazy dog", 0x414f_a339),
        ] {
            assert_eq!(crc32(text.as_bytes()), expected, "{text}");
        }
        assert_eq!(crc32(&[0; 32]), 0x190a_55ad);
        assert_eq!(crc32(&[0xff; 32]), 0xff6c_ab0b);
    }

    #[test]
    fn every_length_and_start_gives_the_reference_checksum() {
        let bytes: Vec<u8> = (0..100u32).map(|n| (n * n * 37 + 11) as u8).collect();
        for start in 0..9 {
            for end in start..bytes.len() {
                let part = &bytes[start..end];
                assert_eq!(crc32(part), reference(part), "{start}..{end}");
            }
        }
    }
}
