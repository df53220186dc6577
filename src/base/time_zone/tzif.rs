//! The parser for TZif zone files (RFC 9636).
//!
//! A file lists the transitions of a zone. From version 2 on, it repeats the list with 64-bit times,
//! and ends with a POSIX rule for the time after the last transition.

use super::posix::Rule;
use super::{OFFSET_MAX_S, Offset, Rules};

const HEADER_LEN: usize = 44;
/// The byte offset of the six count fields in a TZif header.
const COUNTS_AT: usize = 20;
/// The length of a local time type record.
const TYPE_LEN: usize = 6;

/// The parts of a data block that describe transitions.
struct Block<'f> {
    /// The length of a transition time in bytes.
    time_len: usize,
    times: &'f [u8],
    /// For each transition, the index of its record in `types`.
    type_indices: &'f [u8],
    types: &'f [u8],
    /// The abbreviations, each terminated by a zero byte.
    abbreviations: &'f [u8],
}

/// Parses a zone file. Returns `None` if it is malformed or counts leap seconds.
pub(super) fn parse(file: &[u8]) -> Option<Rules> {
    let mut rest = file;
    // Every file starts with a block of 32-bit times. From version 2 on, a block of 64-bit times
    // follows and supersedes it.
    let mut block = read_block(&mut rest, 4)?;
    let mut footer = None;
    let is_version_1 = file[4] == 0;
    if !is_version_1 {
        block = read_block(&mut rest, 8)?;
        let text = rest.strip_circumfix(b"\n", b"\n")?;
        if !text.is_empty() {
            footer = Some(Rule::parse(std::str::from_utf8(text).ok()?)?);
        }
    }

    let mut transitions: Vec<(i64, Offset)> = Vec::new();
    for (time, index) in block.times.chunks(block.time_len).zip(block.type_indices) {
        let from_s = read_signed(time);
        if transitions.last().is_some_and(|(previous_s, _)| *previous_s >= from_s) {
            return None;
        }
        transitions.push((from_s, block.offset(*index)?));
    }
    Some(Rules { initial: block.offset(0)?, transitions, footer })
}

/// Reads a header and its data block, and advances `rest` past them. `time_len` is the size of a
/// transition time in bytes. Returns `None` if the block is malformed or lists leap seconds.
fn read_block<'f>(rest: &mut &'f [u8], time_len: usize) -> Option<Block<'f>> {
    let header = take(rest, 1, HEADER_LEN)?;
    if !header.starts_with(b"TZif") {
        return None;
    }
    let mut counts = [0; 6];
    for (count, bytes) in counts.iter_mut().zip(header[COUNTS_AT..].chunks(4)) {
        *count = usize::try_from(read_signed(bytes)).ok()?;
    }
    let [ut_flags, standard_flags, leap_seconds, transitions, types, abbreviation_bytes] = counts;
    // Reject files with leap seconds. They assume a system clock that counts leap seconds, which
    // Unix time does not.
    if leap_seconds > 0 {
        return None;
    }

    let block = Block {
        time_len,
        times: take(rest, transitions, time_len)?,
        type_indices: take(rest, transitions, 1)?,
        types: take(rest, types, TYPE_LEN)?,
        abbreviations: take(rest, abbreviation_bytes, 1)?,
    };
    take(rest, standard_flags, 1)?;
    take(rest, ut_flags, 1)?;
    Some(block)
}

impl Block<'_> {
    /// Returns the UTC offset of the local time type record at `index`.
    fn offset(&self, index: u8) -> Option<Offset> {
        let record = self.types.chunks(TYPE_LEN).nth(index.into())?;
        let seconds = read_signed(&record[..4]);
        if seconds.abs() >= OFFSET_MAX_S {
            return None;
        }
        let names = self.abbreviations.get(usize::from(record[5])..)?;
        let name = names.split(|byte| *byte == 0).next()?;
        Some(Offset::new(seconds, &String::from_utf8_lossy(name)))
    }
}

/// Splits `count` items of `item_len` bytes off the front of `rest`.
fn take<'f>(rest: &mut &'f [u8], count: usize, item_len: usize) -> Option<&'f [u8]> {
    let (taken, after) = rest.split_at_checked(count.checked_mul(item_len)?)?;
    *rest = after;
    Some(taken)
}

/// Reads a big-endian two's complement integer of one to eight bytes.
fn read_signed(bytes: &[u8]) -> i64 {
    let first = i64::from(bytes[0] as i8);
    bytes[1..].iter().fold(first, |value, byte| (value << 8) | i64::from(*byte))
}
