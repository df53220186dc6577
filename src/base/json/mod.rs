//! A strict JSON (RFC 8259) parser with lazily decoded values, and a compact writer.
//!
//! No input causes a panic, nesting is limited to [`DEPTH_MAX`], and every syntax error has a byte
//! offset. Where the RFC leaves a choice:
//!
//! - A number keeps its source text. Accessors return `None` if it is out of their range.
//! - A lone surrogate (`"\ud800"`) is accepted and becomes U+FFFD.
//! - Duplicate keys are kept in order, and [`Value::get`] returns the last one.
//! - A byte order mark and invalid UTF-8 are errors.

mod field;
mod reader;
mod table;
mod value;
mod writer;

#[cfg(test)]
pub mod tests;

use std::borrow::Cow;

use crate::base::text::display_as;

pub(crate) use field::text_fields;
pub use field::{Field, at_most, decode, document, read_from_str, read_member};
pub use reader::Kind;
pub use reader::Reader;
pub(crate) use table::{
    Members, column_key, has_key, has_value, object_fields, read_column, tagged_fields,
    write_column,
};
pub use value::parse_object;
pub use value::{Member, Value, brief_text, parse};
pub use writer::{Object, array, object, quote, string};
pub use writer::{expand_exponent, object_text};

/// Maximum nesting depth of arrays and objects.
pub const DEPTH_MAX: usize = 32;

/// A JSON syntax error and its position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyntaxError {
    /// The byte offset of the error. [`line_column`] converts it to a line and column.
    pub at: usize,
    /// The message, in lower case and without the position or a final period.
    pub text: Cow<'static, str>,
    /// Whether the document is nested deeper than [`DEPTH_MAX`], and so may still be valid JSON.
    pub is_too_deep: bool,
}

impl SyntaxError {
    fn new(at: usize, text: impl Into<Cow<'static, str>>) -> SyntaxError {
        SyntaxError { at, text: text.into(), is_too_deep: false }
    }
}

display_as!(SyntaxError: "{}", text);

impl std::error::Error for SyntaxError {}

/// Converts a byte offset to a 1-based line and column.
///
/// Columns count characters, or more precisely bytes other than UTF-8 continuation bytes, so the
/// text need not be valid UTF-8. An offset past the end is treated as the end.
pub fn line_column(text: &[u8], at: usize) -> (usize, usize) {
    let before = &text[..at.min(text.len())];
    let line_start = before.iter().rposition(|&b| b == b'\n').map_or(0, |i| i + 1);
    let line = 1 + before.iter().filter(|&&b| b == b'\n').count();
    let is_continuation = |b: u8| b & 0b1100_0000 == 0b1000_0000;
    let column = 1 + before[line_start..].iter().filter(|&&b| !is_continuation(b)).count();
    (line, column)
}
