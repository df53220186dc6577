//! CRC-32 as used by zlib, Ethernet and PNG (RFC 1952, section 8).
//!
//! The polynomial is 0x04C11DB7, reflected, with an initial value and final XOR of all ones. The
//! checksum detects accidental corruption, not tampering.
//!
//! The implementation uses the slicing-by-8 algorithm. Its tables are built on first use, because
//! as constants they would add 8 KiB to each binary.

use std::sync::LazyLock;

/// 0x04C11DB7 with its bits reversed.
const POLYNOMIAL: u32 = 0xedb8_8320;

/// `TABLES[k][b]` is the CRC contribution of byte `b` followed by `k` zero bytes.
static TABLES: LazyLock<Box<Tables>> = LazyLock::new(|| {
    let mut tables = [[0; 256]; 8];
    for (byte, entry) in (0..).zip(&mut tables[0]) {
        *entry = byte;
        for _ in 0..8 {
            *entry = (*entry >> 1) ^ (POLYNOMIAL * (*entry & 1));
        }
    }
    for slot in 256..8 * 256 {
        let previous = tables[slot / 256 - 1][slot % 256];
        tables[slot / 256][slot % 256] = (previous >> 8) ^ tables[0][(previous & 0xff) as usize];
    }
    Box::new(tables)
});

type Tables = [[u32; 256]; 8];

pub fn crc32(bytes: &[u8]) -> u32 {
    let tables: &Tables = &TABLES;
    let mut crc = !0;
    let mut chunks = bytes.chunks_exact(8);
    for chunk in &mut chunks {
        let (head, tail) = chunk.split_first_chunk().expect("chunks have eight bytes");
        let head = (u32::from_le_bytes(*head) ^ crc).to_le_bytes();
        // Look up the last bytes first: they do not depend on the previous CRC, so the CPU can
        // start on them early.
        crc = 0;
        for index in 0..4 {
            crc ^= tables[3 - index][usize::from(tail[index])];
        }
        for index in 0..4 {
            crc ^= tables[7 - index][usize::from(head[index])];
        }
    }
    for &byte in chunks.remainder() {
        crc = (crc >> 8) ^ tables[0][usize::from(crc as u8 ^ byte)];
    }
    !crc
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
