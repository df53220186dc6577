//! Reads and parses HTTP requests, within size limits (RFC 9112, sections 2 to 6).

use std::io::{BufRead, Read};
use std::net::IpAddr;

use super::reply::Reply;
use crate::base::keyword::words;
use crate::base::text::needs_escaping;
use crate::base::units::percent_decode;
pub use crate::base::units::percent_encode;

/// Maximum combined size of the request line and headers.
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
    /// The percent-decoded path, without the query.
    pub path: String,
    /// The decoded query parameters, in order.
    pub query: Vec<(String, String)>,
    /// The headers, with lowercase names.
    headers: Vec<(String, String)>,
    pub body: Vec<u8>,
    /// The client's address, if the request came over the network.
    pub from: Option<IpAddr>,
}

/// Reads a request.
///
/// # Errors
///
/// Returns the error response to send, or `None` if the client disconnected or timed out.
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
    /// Parses the request line and headers.
    ///
    /// The body is zero-filled to its announced length, for the caller to read into.
    ///
    /// # Errors
    ///
    /// Returns the error response to send.
    pub fn parse(head: &[u8]) -> Result<Request, Reply> {
        let text =
            std::str::from_utf8(head).map_err(|_| bad_request("expected a request in UTF-8"))?;
        let mut lines = text.lines();
        let request_line = lines.next().unwrap_or_default();
        let words: Vec<&str> = request_line.split(' ').collect();
        let [method, target, _] = words[..] else {
            return Err(bad_request("expected METHOD TARGET HTTP/1.1"));
        };
        let method = Method::from_word(method).ok_or_else(method_not_allowed)?;

        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let path = match percent_decode(path) {
            Some(path) if path.starts_with('/') => path,
            _ => return Err(bad_request("expected a path")),
        };
        let query = query_pairs(query).ok_or_else(|| bad_request("expected a query"))?;

        let mut headers = Vec::new();
        for line in lines.take_while(|line| !line.is_empty()) {
            let Some(header) = parse_header(line) else {
                return Err(bad_request("expected headers of the form Name: value"));
            };
            headers.push(header);
        }

        let body = match find_value(&headers, "content-length").unwrap_or("0").parse::<usize>() {
            Ok(length) if length <= BODY_BYTES_MAX => vec![0; length],
            _ => {
                return Err(Reply::text(
                    413,
                    &format!("the request body is larger than {BODY_BYTES_MAX} bytes"),
                ));
            }
        };
        Ok(Request { method, path, query, headers, body, from: None })
    }

    /// Returns the value of a header. `name` must be lowercase.
    pub fn header(&self, name: &str) -> Option<&str> {
        find_value(&self.headers, name)
    }

    pub fn is_read_only(&self) -> bool {
        matches!(self.method, Method::Get | Method::Head)
    }

    /// Returns whether a web page may have caused a browser to send this request.
    ///
    /// Browsers report this in `Sec-Fetch-Site` (Fetch Metadata, section 2.3), but over plain HTTP
    /// they only send that header to localhost. Without it, any request from a browser is suspect.
    pub fn may_come_from_a_page(&self) -> bool {
        let is_browser = self.header("user-agent").is_some_and(|name| name.starts_with("Mozilla/"));
        let is_likely = is_browser || self.header("origin").is_some();
        self.header("sec-fetch-site").map_or(is_likely, |site| site != "none")
    }

    /// Returns whether another site's page is embedding or timing the response. Following a link
    /// doesn't count, because it opens a separate document.
    pub fn is_cross_site_embed(&self) -> bool {
        let site = self.header("sec-fetch-site");
        matches!(site, Some("cross-site" | "same-site"))
            && self.header("sec-fetch-dest") != Some("document")
    }

    pub fn query(&self, name: &str) -> Option<&str> {
        find_value(&self.query, name)
    }
}

fn bad_request(message: &str) -> Reply {
    Reply::text(400, message)
}

/// Splits a header line into its lowercase name and its value. Returns `None` if it is malformed.
fn parse_header(line: &str) -> Option<(String, String)> {
    let (name, value) = line.split_once(':')?;
    let value = value.trim();
    if name.contains(' ') || value.contains(needs_escaping) {
        return None;
    }
    Some((name.to_ascii_lowercase(), value.to_string()))
}

fn find_value<'p>(pairs: &'p [(String, String)], name: &str) -> Option<&'p str> {
    let found = pairs.iter().find(|(known, _)| known == name);
    found.map(|(_, value)| value.as_str())
}

pub fn method_not_allowed() -> Reply {
    Reply::text(405, "only GET and HEAD are allowed here").with_header("Allow", "GET, HEAD")
}

/// Decodes a query string into names and values. Returns `None` if its encoding is invalid.
pub fn query_pairs(query: &str) -> Option<Vec<(String, String)>> {
    // In a query, a plus sign encodes a space.
    let query = query.replace('+', " ");
    let parts = query.split('&').filter(|part| !part.is_empty());
    let pairs = parts.map(|part| part.split_once('=').unwrap_or((part, "")));
    pairs.map(|(name, value)| Some((percent_decode(name)?, percent_decode(value)?))).collect()
}

#[cfg(test)]
mod tests;
