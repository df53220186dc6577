//! Tests an HTTP response body against the check's `body`, `body_absent` and JSON settings.
//!
//! Text is searched as the body arrives, and reading stops as soon as the outcome is certain. Only
//! JSON is kept in memory. If a body is compressed or too large, or its character set could hide
//! the text, the result is unknown rather than down.

mod buffer;
mod charset;
mod json_body;
mod search;

use std::io::BufRead;

use crate::base::json::brief_text;
use crate::base::units::{format_size, pluralize};
use crate::model::http::HttpCheck;
use crate::model::{Failure, FailureKind};
use crate::net::http::exchange::Response;
use crate::net::http::message::{Framing, Headers, MessageError};
use crate::probe::allowance::Allowance;
use buffer::BodyBuffer;
use charset::{Charset, DECLARATION_BYTES_MAX, Utf8Validator, encode_latin1};
use search::StreamSearch;

const SEARCHED_BYTES_MAX: usize = 16 << 20;
const JSON_BYTES_MAX: usize = 1 << 20;

#[derive(Debug)]
pub(super) enum ContentError {
    Read(MessageError),
    /// The body fails the check, or can't be evaluated.
    Unmet(Failure),
    /// The budget has no room for the body.
    NoRoom(String),
}

impl From<MessageError> for ContentError {
    fn from(error: MessageError) -> ContentError {
        ContentError::Read(error)
    }
}

fn down(text: String) -> ContentError {
    ContentError::Unmet(Failure { why: FailureKind::Mismatch, text })
}

fn unknown(problem: &str) -> ContentError {
    let text = format!("can't check the body: {problem}");
    ContentError::Unmet(Failure { why: FailureKind::Unsupported, text })
}

fn unreadable(check: &HttpCheck, charset: &Charset) -> ContentError {
    unknown(&format!("its character set is {}", check.redact(charset.name())))
}

fn too_large(limit: usize) -> ContentError {
    unknown(&format!("it is larger than {}", format_size(limit as u64)))
}

/// Searches a response body for a string, in every character encoding that the body might use.
struct TextSearch<'a> {
    text: &'a str,
    encodings: Vec<StreamSearch>,
}

impl<'a> TextSearch<'a> {
    fn new(text: &'a str, charset: Option<&Charset>) -> TextSearch<'a> {
        // Always search for the UTF-8 encoding too, because many servers declare Latin-1 regardless
        // of the real encoding.
        let mut encodings = vec![StreamSearch::new(text.into())];
        if !text.is_ascii() && matches!(charset, None | Some(Charset::Latin1)) {
            encodings.extend(encode_latin1(text).map(StreamSearch::new));
        }
        TextSearch { text, encodings }
    }

    fn feed(&mut self, piece: &[u8]) {
        for search in &mut self.encodings {
            search.feed(piece);
        }
    }

    fn is_found(&self) -> bool {
        self.encodings.iter().any(StreamSearch::is_found)
    }

    /// Returns the body's character set if the search could have missed the text in it.
    fn obstacle<'c>(&self, charset: Option<&'c Charset>) -> Option<&'c Charset> {
        charset.filter(|charset| !self.is_found() && !charset.can_search(self.text))
    }
}

/// Tests the response's body against `check`, reading only as much as is needed. The headers must
/// have been read.
pub(super) fn examine<S: BufRead>(
    check: &HttpCheck,
    response: &mut Response<S>,
    allowance: &Allowance,
) -> Result<(), ContentError> {
    let has_json = check.needs_json();
    let limit = if has_json { JSON_BYTES_MAX } else { SEARCHED_BYTES_MAX };
    require_uncompressed(check, &response.headers)?;
    let mut buffered =
        BodyBuffer::new(if has_json { JSON_BYTES_MAX } else { DECLARATION_BYTES_MAX }, allowance);
    if has_json {
        match response.headers.framing()? {
            Framing::Length(len) if len > limit as u64 => return Err(too_large(limit)),
            Framing::Length(len) => {
                buffered.set_length(len as usize).map_err(ContentError::NoRoom)?
            }
            Framing::Chunked | Framing::Unmarked => {}
        }
    }

    let declared = response.headers.get("content-type").and_then(Charset::from_parameter);
    let mut required = check.body.as_deref().map(|text| TextSearch::new(text, declared.as_ref()));
    let mut forbidden =
        check.body_absent.as_deref().map(|text| TextSearch::new(text, declared.as_ref()));
    let mut len = 0;
    // A body without a declared character set is searched as UTF-8 and Latin-1. If the forbidden text
    // has no Latin-1 form, its absence therefore proves something only in valid UTF-8.
    let needs_utf8 = check.body_absent.as_deref().is_some_and(|text| encode_latin1(text).is_none());
    let mut utf8 = needs_utf8.then(Utf8Validator::default);

    let mut body = response.body()?;
    loop {
        let piece = body.next_piece()?;
        if piece.is_empty() {
            break;
        }
        len += piece.len();
        buffered.append(piece).map_err(ContentError::NoRoom)?;
        for search in required.iter_mut().chain(&mut forbidden) {
            search.feed(piece);
        }
        if let Some(utf8) = &mut utf8 {
            utf8.feed(piece);
        }
        match &forbidden {
            Some(search) if search.is_found() => {
                return Err(down(format!("body: found {}", brief_text(search.text, "\""))));
            }
            None if !has_json && required.as_ref().is_some_and(TextSearch::is_found) => {
                return Ok(());
            }
            _ if len > limit => return Err(too_large(limit)),
            _ => {}
        }
    }

    let buffered = buffered.bytes();
    let start = &buffered[..buffered.len().min(DECLARATION_BYTES_MAX)];
    let charset = Charset::from_byte_order_mark(start)
        .or(declared)
        .or_else(|| Charset::from_document(start))
        .or_else(|| response.headers.list("content-encoding").find_map(Charset::from_coding));
    let charset = charset.as_ref();

    // A certain failure takes precedence over an undecided search.
    if let Some(search) = &required {
        if !search.is_found() && search.obstacle(charset).is_none() {
            let text = brief_text(search.text, "\"");
            return Err(down(format!("body: {text} not found in {}", pluralize(len, "byte"))));
        }
    }
    if has_json {
        json_body::examine(check, buffered, charset)?;
    }
    if charset.is_none() && utf8.is_some_and(|utf8| !utf8.is_valid()) {
        return Err(unknown("it isn't UTF-8, and declares no character set"));
    }
    let obstacle = required.iter().chain(&forbidden).find_map(|search| search.obstacle(charset));
    obstacle.map_or(Ok(()), |charset| Err(unreadable(check, charset)))
}

fn require_uncompressed(check: &HttpCheck, headers: &Headers) -> Result<(), ContentError> {
    // Some servers confuse `Content-Encoding` with the character set, or with the transfer encoding
    // of e-mail. Browsers ignore such values.
    const UNCOMPRESSED: [&str; 7] =
        ["identity", "chunked", "none", "binary", "7bit", "8bit", "text"];

    for coding in headers.list("content-encoding").chain(headers.list("transfer-encoding")) {
        let is_plain = UNCOMPRESSED.iter().any(|name| coding.eq_ignore_ascii_case(name.as_bytes()));
        if !is_plain && Charset::from_coding(coding).is_none() {
            let coding = brief_text(&check.redact(&String::from_utf8_lossy(coding)), "");
            return Err(unknown(&format!("it is compressed with {coding}")));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
