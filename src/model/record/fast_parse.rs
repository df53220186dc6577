//! A fast path for parsing successful results, which make up most of a history.
//!
//! The parser accepts only the exact key order and formatting that the agent writes. For any input,
//! it returns either the same record as the general JSON parser or `None`.

use super::digits::find_quote;
use super::{CHECKSUM_LEN, NameParser, Record, SEQ_MAX, US_MAX, leading_u64};
use crate::model::record::Body;
use crate::model::{Phases, Sample, Wall};

/// Parses a line with a verified checksum. Returns `None` if the line needs the general parser.
pub(super) fn read(line: &[u8], parse_name: &mut NameParser<'_>) -> Option<Record> {
    let rest = &mut line.strip_prefix(b"{")?;
    let seq = number(rest, br#""seq":"#, SEQ_MAX)?;
    let at = Wall(number(rest, br#""at":"#, Wall::LAST.0)?);
    let target = text(rest, br#""target":""#)?;
    *rest = rest.strip_prefix(br#""ok":true,"#)?;
    let us = number(rest, br#""us":"#, US_MAX)?;
    let phases = Phases {
        dns: number(rest, br#""dns_us":"#, US_MAX),
        connect: number(rest, br#""connect_us":"#, US_MAX),
        tls: number(rest, br#""tls_us":"#, US_MAX),
        first_byte: number(rest, br#""first_byte_us":"#, US_MAX),
        matched: number(rest, br#""match_us":"#, US_MAX),
        close: number(rest, br#""close_us":"#, US_MAX),
    };
    let addr = match text(rest, br#""addr":""#) {
        Some(addr) => Some(Box::new(std::str::from_utf8(addr).ok()?.parse().ok()?)),
        None => None,
    };
    // Skip the IP version, because the address implies it.
    number(rest, br#""family":"#, 6);
    // Give up if anything other than the checksum is left, because any other key needs the general
    // parser.
    if rest.len() != CHECKSUM_LEN {
        return None;
    }
    let sample = Sample { us, phases, addr, ..Sample::new(parse_name(target).ok()?, at) };
    Some(Record { seq, at, body: Body::Result(sample) })
}

/// Returns the sequence number and the target's name if `line` begins like a result. The line may
/// still be damaged.
pub fn peek_result(line: &[u8]) -> Option<(u64, &[u8])> {
    let rest = &mut line.strip_prefix(b"{")?;
    let seq = number(rest, br#""seq":"#, SEQ_MAX)?;
    number(rest, br#""at":"#, Wall::LAST.0)?;
    Some((seq, text(rest, br#""target":""#)?))
}

/// Consumes `key`, a string value and a comma, and returns the value. Escape sequences are not
/// decoded, so the caller must reject a value that contains any.
fn text<'l, const N: usize>(rest: &mut &'l [u8], key: &[u8; N]) -> Option<&'l [u8]> {
    let text = rest.strip_prefix(key)?;
    let (text, end) = text.split_at(find_quote(text)?);
    *rest = end.strip_prefix(b"\",")?;
    Some(text)
}

/// Consumes `key`, a number no greater than `max`, and a comma. The key's length is a const
/// parameter so that the comparison can be inlined.
#[inline(always)]
fn number<const N: usize>(rest: &mut &[u8], key: &[u8; N], max: u64) -> Option<u64> {
    let digits = rest.strip_prefix(key)?;
    let (number, end) = leading_u64(digits)?;
    let has_leading_zero = digits[0] == b'0' && digits.len() != end.len() + 1;
    if has_leading_zero || number > max {
        return None;
    }
    *rest = end.strip_prefix(b",")?;
    Some(number)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Name;
    use crate::model::record;
    use crate::sys::clock::simulated::SeededRng;

    const LINES: [&str; 4] = [
        r#"{"seq":7,"at":1763820000123,"target":"web","ok":true,"us":900,"connect_us":870,"close_us":90,"c":"873eb189"}"#,
        r#"{"seq":4294967296,"at":0,"target":"a.b-c_d","ok":true,"us":0,"c":"00000000"}"#,
        r#"{"seq":7,"at":1,"target":"w","ok":true,"us":9,"dns_us":1,"connect_us":2,"tls_us":3,"first_byte_us":4,"match_us":5,"close_us":6,"c":"873eb189"}"#,
        r#"{"seq":7,"at":1,"target":"w","ok":true,"us":9,"addr":"[::1]:80","family":6,"c":"873eb189"}"#,
    ];

    #[test]
    fn it_reads_the_same_as_the_way_through_json_or_nothing() {
        let names = &mut Name::from_bytes;
        for line in LINES {
            let record = read(line.as_bytes(), names).expect(line);
            assert_eq!(Ok(record), record::parse_json(line.as_bytes(), names), "{line}");
        }
        let mut dice = SeededRng::new(1);
        let mut count = 0;
        for _ in 0..100_000 {
            let mut line = dice.one_of(&LINES).as_bytes().to_vec();
            for _ in 0..=dice.below(2) {
                let before_checksum = (line.len() - CHECKSUM_LEN) as u64;
                let (at, other) = (dice.below(before_checksum), dice.below(before_checksum));
                match dice.below(4) {
                    0 => _ = line.remove(at as usize),
                    1 => line.insert(at as usize, line[other as usize]),
                    2 => line[at as usize] = *dice.one_of(b"0\"{},\\9a\xff"),
                    _ => line.swap(at as usize, other as usize),
                }
            }
            if let Some(record) = read(&line, names) {
                count += 1;
                let text = String::from_utf8_lossy(&line);
                assert_eq!(record::parse_json(&line, names), Ok(record), "{text}");
            }
        }
        assert!(count > 1_000, "{count}");
    }
}
