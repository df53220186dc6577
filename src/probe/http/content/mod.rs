//! Tests an HTTP response body against the check's `body`, `body_absent` and `json` settings.
//!
//! Text is searched as the body arrives, and reading stops as soon as the outcome is certain. Only
//! JSON is kept in memory. If a body is compressed, too large or in an unknown character set, the
//! result is unknown rather than down.

mod charset;
mod search;

use std::io::BufRead;

use crate::base::json::{self, Kind, Value, brief_text};
use crate::base::units::{format_size, pluralize};
use crate::model::http::{HttpCheck, compact_json};
use crate::model::{Failure, FailureKind};
use crate::net::http::exchange::Response;
use crate::net::http::message::{Framing, Headers, MessageError};
use charset::{Charset, DECLARATION_BYTES_MAX, decode_latin1, encode_latin1};
use search::StreamSearch;

const SEARCHED_BYTES_MAX: usize = 16 << 20;
const JSON_BYTES_MAX: usize = 1 << 20;
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

#[derive(Debug)]
pub(super) enum ContentError {
    Read(MessageError),
    /// The body fails the check, or can't be evaluated.
    Unmet(Failure),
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
}

/// Tests the response's body against `check`, reading only as much as is needed. The headers must
/// have been read.
pub(super) fn examine<S: BufRead>(
    check: &HttpCheck,
    response: &mut Response<S>,
) -> Result<(), ContentError> {
    let has_json = !check.json.is_empty();
    let limit = if has_json { JSON_BYTES_MAX } else { SEARCHED_BYTES_MAX };
    require_uncompressed(check, &response.headers)?;
    if has_json && matches!(response.headers.framing()?, Framing::Length(len) if len > limit as u64)
    {
        return Err(too_large(limit));
    }

    let declared = response.headers.get("content-type").and_then(Charset::from_parameter);
    let mut required = check.body.as_deref().map(|text| TextSearch::new(text, declared.as_ref()));
    let mut forbidden =
        check.body_absent.as_deref().map(|text| TextSearch::new(text, declared.as_ref()));
    let buffered_max = if has_json { JSON_BYTES_MAX } else { DECLARATION_BYTES_MAX };
    let mut buffered = Vec::new();
    let mut len = 0;

    let mut body = response.body()?;
    loop {
        let piece = body.next_piece()?;
        if piece.is_empty() {
            break;
        }
        len += piece.len();
        buffered.extend_from_slice(&piece[..piece.len().min(buffered_max - buffered.len())]);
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

    let start = &buffered[..buffered.len().min(DECLARATION_BYTES_MAX)];
    let charset = declared.or_else(|| Charset::from_document(start));
    let outcome = match required {
        Some(search) if !search.is_found() => {
            let text = brief_text(search.text, "\"");
            Err(down(format!("body: {text} not found in {}", pluralize(len, "byte"))))
        }
        _ if has_json => examine_json(check, &buffered, charset.as_ref()),
        _ => Ok(()),
    };
    match charset {
        // With an unsupported character set, the search may miss text that is present but encoded
        // differently. Report the result as unknown if a missed match could have changed it: either
        // the check failed, or it requires some text to be absent.
        Some(Charset::Other(name)) if outcome.is_err() || forbidden.is_some() => {
            Err(unknown(&format!("its character set is {}", check.redact(&name))))
        }
        _ => outcome,
    }
}

fn require_uncompressed(check: &HttpCheck, headers: &Headers) -> Result<(), ContentError> {
    for coding in headers.list("content-encoding").chain(headers.list("transfer-encoding")) {
        let coding = String::from_utf8_lossy(coding);
        // Some servers wrongly put a character set such as `utf-8` in `Content-Encoding`. Ignore
        // it, as browsers do.
        let harmless = ["identity", "chunked", "none", "utf-8"];
        if !harmless.iter().any(|name| coding.eq_ignore_ascii_case(name)) {
            let coding = brief_text(&check.redact(&coding), "");
            return Err(unknown(&format!("it is compressed with {coding}")));
        }
    }
    Ok(())
}

/// Parses `body` as JSON and tests it against the check's `json` settings. The error describes the
/// first field that doesn't match.
fn examine_json(
    check: &HttpCheck,
    body: &[u8],
    charset: Option<&Charset>,
) -> Result<(), ContentError> {
    let mut text = body.strip_prefix(BYTE_ORDER_MARK).unwrap_or(body);
    let decoded;
    if charset == Some(&Charset::Latin1) && std::str::from_utf8(text).is_err() {
        decoded = decode_latin1(text);
        text = decoded.as_bytes();
    }
    let document = match json::parse(text) {
        Ok(document) => document,
        Err(error) if error.is_too_deep() => return Err(unknown(&format!("its JSON is {error}"))),
        Err(_) => return Err(down("json: the body is not JSON".to_string())),
    };

    for field in &check.json {
        let actual = match field.find(document) {
            Some(value) if field.accepts(value) => continue,
            Some(value) => describe_value(check, value),
            None => "missing".to_string(),
        };
        return Err(down(format!("json: {} is {actual}, expected {}", field.path, field.expected)));
    }
    Ok(())
}

fn describe_value(check: &HttpCheck, value: Value<'_>) -> String {
    match value.kind() {
        Kind::String(text) => brief_text(&check.redact(&text), "\""),
        Kind::Array | Kind::Object => value.brief(),
        _ => brief_text(&check.redact(&compact_json(value)), ""),
    }
}

#[cfg(test)]
mod tests;
