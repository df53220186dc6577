//! The request of a connection (RFC 9112, sections 2 to 6), read within limits and taken apart.

use std::io::{BufRead, Read};
use std::net::IpAddr;

use super::reply::Reply;
use crate::base::keyword::words;
use crate::base::text::disturbs;

/// Most bytes of a request's line and headers.
pub const HEAD_BYTES_MAX: usize = 16 * 1024;
pub const BODY_BYTES_MAX: usize = 4 * 1024;

words! {
    pub enum Method {
        Get = "GET",
        Head = "HEAD",
        Post = "POST",
        Delete = "DELETE",
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    pub method: Method,
    /// Without the query, percent signs decoded.
    pub path: String,
    /// Names and values in their order, decoded.
    pub query: Vec<(String, String)>,
    /// Names in lower case.
    headers: Vec<(String, String)>,
    pub body: Vec<u8>,
    /// The address that it came from, if it came over a network.
    pub from: Option<IpAddr>,
}

/// Reads a request. Errors: what the client is told, or `None` if it is gone.
pub fn read(source: &mut impl BufRead, from: IpAddr) -> Result<Request, Option<Reply>> {
    let mut start = source.take(HEAD_BYTES_MAX as u64);
    let mut head = Vec::new();
    while !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n") {
        match start.read_until(b'\n', &mut head) {
            Ok(1..) => {}
            Ok(0) if start.limit() == 0 => return Err(Some(Reply::text(431, "too many headers"))),
            _ => return Err(None),
        }
    }
    let mut request = Request::parse(&head)?;
    source.read_exact(&mut request.body).map_err(|_| None)?;
    Ok(Request { from: Some(from.to_canonical()), ..request })
}

impl Request {
    /// Takes a line and its headers apart. The body has its length, and is zeros. Errors: what the
    /// client is told.
    pub fn parse(head: &[u8]) -> Result<Request, Reply> {
        let bad = |text| Reply::text(400, text);
        let text = std::str::from_utf8(head).map_err(|_| bad("expected a request in UTF-8"))?;
        let mut lines = text.lines();
        let first = lines.next().unwrap_or_default();
        let words: Vec<&str> = first.split(' ').collect();
        let [method, target, _] = words[..] else {
            return Err(bad("expected METHOD TARGET HTTP/1.1"));
        };
        let headers = lines.take_while(|line| !line.is_empty()).map(|line| {
            let (name, value) = line.split_once(':')?;
            let value = value.trim();
            let is_whole = !name.contains(' ') && !value.contains(disturbs);
            is_whole.then(|| (name.to_ascii_lowercase(), value.to_string()))
        });
        let headers: Option<Vec<(String, String)>> = headers.collect();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let mut request = Request {
            method: Method::from_word(method).ok_or_else(method_not_allowed)?,
            path: decoded(path)
                .filter(|path| path.starts_with('/'))
                .ok_or_else(|| bad("expected a path"))?,
            query: query_pairs(query).ok_or_else(|| bad("expected a query"))?,
            headers: headers.ok_or_else(|| bad("expected headers of the form Name: value"))?,
            body: Vec::new(),
            from: None,
        };
        let length = request.header("content-length").unwrap_or("0").parse().ok();
        let length = length.filter(|length| *length <= BODY_BYTES_MAX);
        let too_long = || Reply::text(413, &format!("a body has at most {BODY_BYTES_MAX} bytes"));
        request.body = vec![0; length.ok_or_else(too_long)?];
        Ok(request)
    }

    /// The value of a header, whose name is given in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        value(&self.headers, name)
    }

    pub fn only_reads(&self) -> bool {
        matches!(self.method, Method::Get | Method::Head)
    }

    /// Whether a web page may have made a browser send this. Browsers say so (Fetch Metadata,
    /// section 2.3), but without TLS only to this host itself. Elsewhere a browser is known by its
    /// name.
    pub fn may_come_from_a_page(&self) -> bool {
        let is_browser = self.header("user-agent").is_some_and(|name| name.starts_with("Mozilla/"));
        let is_likely = is_browser || self.header("origin").is_some();
        self.header("sec-fetch-site").map_or(is_likely, |site| site != "none")
    }

    /// Whether a page of another site embeds the answer, or only measures it. Links open a document,
    /// and that is no part of the other page.
    pub fn is_for_another_site(&self) -> bool {
        let site = self.header("sec-fetch-site");
        matches!(site, Some("cross-site" | "same-site"))
            && self.header("sec-fetch-dest") != Some("document")
    }

    pub fn query(&self, name: &str) -> Option<&str> {
        value(&self.query, name)
    }
}

fn value<'p>(pairs: &'p [(String, String)], name: &str) -> Option<&'p str> {
    let found = pairs.iter().find(|(known, _)| known == name);
    found.map(|(_, value)| value.as_str())
}

pub fn method_not_allowed() -> Reply {
    Reply::text(405, "only GET and HEAD are answered here").with("Allow", "GET, HEAD")
}

/// Names and values of a query, decoded; `None` if they are no text.
pub fn query_pairs(query: &str) -> Option<Vec<(String, String)>> {
    // Here a plus sign stands for a space.
    let query = query.replace('+', " ");
    let parts = query.split('&').filter(|part| !part.is_empty());
    let pairs = parts.map(|part| part.split_once('=').unwrap_or((part, "")));
    pairs.map(|(name, value)| Some((decoded(name)?, decoded(value)?))).collect()
}

/// Decodes percent signs; `None` if they stand for no text.
fn decoded(text: &str) -> Option<String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        let mut digit = || char::from(rest.next()?).to_digit(16);
        bytes.push(if byte == b'%' { (digit()? * 16 + digit()?) as u8 } else { byte });
    }
    String::from_utf8(bytes).ok()
}

/// A text as part of a query or a path.
pub fn encoded(text: &str) -> String {
    let encode = |byte: u8| match char::from(byte) {
        plain if plain.is_ascii_alphanumeric() || "-._~".contains(plain) => plain.to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(encode).collect()
}

#[cfg(test)]
mod tests;
