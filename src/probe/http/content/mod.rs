//! Tests an HTTP response body against the check's `body`, `body_absent` and JSON settings.
//!
//! Text is searched as the body arrives, and reading stops as soon as the outcome is certain. Only
//! JSON is kept in memory. If a body is compressed or too large, or its character set could hide
//! the text, the result is unknown rather than down.

mod buffer;
mod charset;
mod html;
mod json_body;
mod search;

use std::io::BufRead;

use crate::base::json::brief_text;
use crate::base::units::{format_size, pluralize};
use crate::model::http::HttpCheck;
use crate::model::script::SEARCHED_BYTES_MAX;
use crate::model::{Failure, FailureKind};
use crate::net::http::message::{Body, Framing, Headers, MessageError};
use crate::probe::allowance::Allowance;
use buffer::BodyBuffer;
use charset::{Charset, DECLARATION_BYTES_MAX, Utf8Validator, encode_latin1};
use html::HtmlSearch;
use search::StreamSearch;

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

fn unreadable() -> ContentError {
    unknown("its character set is neither UTF-8 nor Latin-1")
}

fn too_large(limit: usize) -> ContentError {
    unknown(&format!("it is larger than {}", format_size(limit as u64)))
}

/// Searches a response body for a string, in every character encoding that the body might use.
struct TextSearch<'a> {
    text: &'a str,
    utf8: StreamSearch,
    /// The search for the Latin-1 form of the text, if that is another one and the body may use it.
    latin1: Option<StreamSearch>,
    /// The same searches for the text as a reader sees it, if the body may be HTML.
    html: Vec<HtmlSearch>,
    /// Validates a body without a declared character set, if the text has no Latin-1 form.
    validator: Option<Utf8Validator>,
}

impl<'a> TextSearch<'a> {
    fn new(text: &'a str, declared: Option<Charset>, is_html: bool) -> TextSearch<'a> {
        // Always search for the UTF-8 encoding too, because many servers declare Latin-1 regardless
        // of the real encoding.
        let utf8 = StreamSearch::new(text.into());
        let html = Vec::from_iter(is_html.then(|| HtmlSearch::new(text, false)));
        let mut search = TextSearch { text, utf8, latin1: None, html, validator: None };
        if !text.is_ascii() && matches!(declared, None | Some(Charset::Latin1)) {
            search.latin1 = encode_latin1(text).map(StreamSearch::new);
            search.html.extend(is_html.then(|| HtmlSearch::new(text, true)));
            search.validator = search.latin1.is_none().then(Utf8Validator::default);
        }
        search
    }

    fn feed(&mut self, piece: &[u8]) {
        self.utf8.feed(piece);
        if let Some(latin1) = &mut self.latin1 {
            latin1.feed(piece);
        }
        for html in &mut self.html {
            html.feed(piece);
        }
        if let Some(validator) = &mut self.validator {
            validator.feed(piece);
        }
    }

    fn is_found(&self) -> bool {
        self.utf8.is_found()
            || self.latin1.as_ref().is_some_and(StreamSearch::is_found)
            || self.html.iter().any(HtmlSearch::is_found)
    }

    /// Returns whether the text is certainly not in the body, which is in `charset` if that is known.
    fn is_absent(&self, charset: Option<Charset>) -> bool {
        let is_readable = match charset {
            Some(charset) => charset.can_search(self.text),
            None => self.validator.as_ref().is_none_or(Utf8Validator::is_valid),
        };
        is_readable && !self.is_found()
    }
}

/// Tests the body of a response against `check`, reading only as much as is needed.
pub(super) fn examine(
    check: &HttpCheck,
    headers: &Headers,
    body: &mut Body<impl BufRead>,
    allowance: &Allowance,
) -> Result<(), ContentError> {
    let has_json = check.needs_json();
    let limit = if has_json { JSON_BYTES_MAX } else { SEARCHED_BYTES_MAX };
    require_uncompressed(check, headers)?;
    let mut buffered =
        BodyBuffer::new(if has_json { JSON_BYTES_MAX } else { DECLARATION_BYTES_MAX }, allowance);
    if has_json {
        match headers.framing()? {
            Framing::Length(len) if len > limit as u64 => return Err(too_large(limit)),
            Framing::Length(len) => {
                buffered.set_length(len as usize).map_err(ContentError::NoRoom)?
            }
            Framing::Chunked | Framing::Unmarked => {}
        }
    }

    let content_type = headers.get("content-type").unwrap_or_default();
    let declared = Charset::named_after("charset=", content_type);
    let is_html = content_type.is_empty()
        || String::from_utf8_lossy(content_type).to_ascii_lowercase().contains("html");
    let mut required = check.body.as_deref().map(|text| TextSearch::new(text, declared, is_html));
    let mut forbidden =
        check.body_absent.as_deref().map(|text| TextSearch::new(text, declared, is_html));
    let mut len = 0;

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
    let charset = Charset::of_body(start, declared)
        .or_else(|| headers.list("content-encoding").find_map(coding_as_charset));

    // A certain failure takes precedence over an undecided search.
    if let Some(search) = required.as_ref().filter(|search| search.is_absent(charset)) {
        let text = brief_text(search.text, "\"");
        return Err(down(format!("body: {text} not found in {}", pluralize(len, "byte"))));
    }
    if has_json {
        json_body::examine(check, buffered, charset)?;
    }
    let is_decided = required.is_none_or(|search| search.is_found())
        && forbidden.is_none_or(|search| search.is_absent(charset));
    if is_decided { Ok(()) } else { Err(unreadable()) }
}

fn coding_as_charset(coding: &[u8]) -> Option<Charset> {
    Charset::named_after("", coding).filter(|charset| *charset != Charset::Unreadable)
}

fn require_uncompressed(check: &HttpCheck, headers: &Headers) -> Result<(), ContentError> {
    // Some servers confuse `Content-Encoding` with the character set, or with the transfer encoding
    // of e-mail. Browsers ignore such values.
    const UNCOMPRESSED: [&str; 7] =
        ["identity", "chunked", "none", "binary", "7bit", "8bit", "text"];

    for coding in headers.list("content-encoding").chain(headers.list("transfer-encoding")) {
        let is_plain = UNCOMPRESSED.iter().any(|name| coding.eq_ignore_ascii_case(name.as_bytes()));
        if !is_plain && coding_as_charset(coding).is_none() {
            let coding = brief_text(&check.redact(&String::from_utf8_lossy(coding)), "");
            return Err(unknown(&format!("it is compressed with {coding}")));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
