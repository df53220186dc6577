//! Reads and parses HTTP requests, within size limits (RFC 9112, sections 2 to 6).

use std::io::BufRead;
use std::net::IpAddr;

use super::message::{Body, Framing, Headers, MessageError, read_line};
use super::reply::Reply;
use crate::base::keyword::words;
use crate::base::text::escape;
pub(crate) use crate::base::units::percent_encode;
use crate::base::units::{percent_decode, percent_decode_lossily};
use crate::model::heartbeat;

/// Maximum combined size of the request line and headers.
pub const HEAD_BYTES_MAX: usize = 16 * 1024;
pub const BODY_BYTES_MAX: usize = 4 * 1024;
/// How much of a check-in's body is kept. It may state the job's result.
const CHECK_IN_BODY_BYTES_MAX: usize = 64 * 1024;
/// Maximum number of bytes of an unneeded request body that are read and discarded before
/// responding.
const IGNORED_BODY_BYTES_MAX: usize = 64 * 1024 * 1024;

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
    /// The headers, with lowercase names, and with values that are safe to display.
    headers: Vec<(String, String)>,
    /// The body, or only its start for a check-in.
    pub body: Vec<u8>,
    /// The client's address, if the request came over the network.
    pub from: Option<IpAddr>,
    /// For a check-in with a chunked body, how much of that has arrived.
    pub upload: Option<Upload>,
}

/// The progress of a body that is streamed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Upload {
    Begun,
    Ended,
}

/// A request whose body has not been read yet.
pub(super) struct RequestHead {
    request: Request,
    framing: Framing,
    /// Whether the client waits for `100 Continue` before it sends the body.
    pub(super) expects_continue: bool,
}

/// Reads the request line and the headers.
///
/// # Errors
///
/// Returns the error response to send, or `None` if the client disconnected or timed out.
pub(super) fn read_head(source: &mut dyn BufRead) -> Result<RequestHead, Option<Reply>> {
    let mut budget = HEAD_BYTES_MAX;
    let mut line = Vec::new();
    // Empty lines before the request line are ignored (RFC 9112, section 2.2).
    while line.is_empty() {
        match read_line(source, &mut line, &mut budget) {
            Err(MessageError::TooLong) if check_in_query_start(&line).is_some() => {
                shorten_query(source, &mut line)?;
            }
            outcome => outcome.map_err(refuse_head)?,
        }
    }
    if check_in_query_start(&line).is_some() {
        budget = HEAD_BYTES_MAX;
    }
    let mut headers = Headers::default();
    headers.read_from(source, &mut budget).map_err(refuse_head)?;

    let request = parse_head(&line, &headers)?;
    let framing = body_framing(&headers)?;
    let is_too_long = matches!(framing, Framing::Length(length) if length > BODY_BYTES_MAX as u64);
    if is_too_long && !request.is_check_in() {
        return Err(refuse_body(MessageError::TooLong));
    }
    // An HTTP/1.0 client's `Expect` header must be ignored (RFC 9110, section 10.1.1).
    let expects_continue = !line.ends_with(b"HTTP/1.0")
        && framing != Framing::Length(0)
        && headers.list("expect").any(|item| item.eq_ignore_ascii_case(b"100-continue"));
    Ok(RequestHead { request, framing, expects_continue })
}

/// If the request line belongs to a heartbeat's check-in and has a query, returns the index of its
/// question mark.
fn check_in_query_start(request_line: &[u8]) -> Option<usize> {
    let start = request_line.iter().position(|byte| *byte == b'?')?;
    let (_, target) = std::str::from_utf8(&request_line[..start]).ok()?.split_once(' ')?;
    let path = split_absolute_url(target).map_or(target, |(_, path)| path);
    path.starts_with(heartbeat::PATH_PREFIX).then_some(start)
}

/// Reads the rest of a check-in's overlong request line, whose query may hold a whole log. Only the
/// end of the rest is appended to `line`, because it may have further parameters.
fn shorten_query(source: &mut dyn BufRead, line: &mut Vec<u8>) -> Result<(), Option<Reply>> {
    let mut tail = Vec::new();
    for _ in 0..IGNORED_BODY_BYTES_MAX / HEAD_BYTES_MAX {
        tail.drain(..tail.len().saturating_sub(HEAD_BYTES_MAX));
        let mut budget = HEAD_BYTES_MAX;
        match read_line(source, &mut tail, &mut budget) {
            Err(MessageError::TooLong) => {}
            outcome => {
                line.append(&mut tail);
                return outcome.map_err(refuse_head);
            }
        }
    }
    Err(refuse_head(MessageError::TooLong))
}

/// Splits the query off a check-in's request line, and returns the remaining line and the query's
/// parameters. Returns any other line unchanged.
///
/// Shell scripts put unencoded messages into the query, so it may contain spaces and any other
/// bytes. A parameter that can't be decoded is dropped, except for `msg`, which is only shown.
fn take_check_in_query(request_line: &[u8]) -> (Vec<u8>, Vec<(String, String)>) {
    let Some(start) = check_in_query_start(request_line) else {
        return (request_line.to_vec(), Vec::new());
    };
    let end = request_line.iter().rposition(|byte| *byte == b' ').filter(|end| *end > start);
    let end = end.unwrap_or(request_line.len());
    let query = String::from_utf8_lossy(&request_line[start + 1..end]);
    let mut pairs = Vec::new();
    for part in query.split('&') {
        match part.split_once('=') {
            Some((name, text)) if name.eq_ignore_ascii_case("msg") => {
                pairs.push((name.to_string(), percent_decode_lossily(&text.replace('+', " "))));
            }
            _ => pairs.extend(query_pairs(part).unwrap_or_default()),
        }
    }
    ([&request_line[..start], &request_line[end..]].concat(), pairs)
}

impl RequestHead {
    /// Reads the body and returns the complete request. Fails like [`read_head`]. The body
    /// of an [`Upload`] is left for [`skim_chunks`].
    pub(super) fn read_body(
        self,
        source: &mut dyn BufRead,
        from: IpAddr,
    ) -> Result<Request, Option<Reply>> {
        let mut body = Vec::new();
        let mut reader = Body::new(source, self.framing);
        let mut upload = None;
        if !self.request.is_check_in() {
            reader.read_to_end(&mut body, BODY_BYTES_MAX).map_err(refuse_body)?;
        } else if self.framing == Framing::Chunked {
            upload = Some(Upload::Begun);
        } else {
            body = skim(reader);
        }

        Ok(Request { body, from: Some(from.to_canonical()), upload, ..self.request })
    }
}

/// Reads a check-in's body, so that the client can finish sending and read the response, and returns
/// its start. The request remains valid if its body is incomplete or exceeds the limit.
fn skim(mut body: Body<&mut dyn BufRead>) -> Vec<u8> {
    let mut start = Vec::new();
    let mut total = 0;
    while total < IGNORED_BODY_BYTES_MAX {
        match body.next_piece() {
            Ok(piece) if !piece.is_empty() => {
                total += piece.len();
                extend_start(&mut start, piece);
            }
            _ => break,
        }
    }
    start
}

/// Reads a chunked body of any length, keeps its `start`, and returns whether it was complete.
pub(super) fn skim_chunks(source: &mut dyn BufRead, start: &mut Vec<u8>) -> bool {
    let mut body = Body::new(source, Framing::Chunked);
    while let Ok(piece) = body.next_piece() {
        if piece.is_empty() {
            return true;
        }
        extend_start(start, piece);
    }
    false
}

fn extend_start(start: &mut Vec<u8>, piece: &[u8]) {
    start.extend(piece.iter().take(CHECK_IN_BODY_BYTES_MAX - start.len()));
}

fn refuse_head(error: MessageError) -> Option<Reply> {
    matches!(error, MessageError::TooLong).then(|| Reply::text(431, "too many headers"))
}

fn refuse_body(error: MessageError) -> Option<Reply> {
    match error {
        MessageError::Io(_) | MessageError::Truncated => None,
        MessageError::Malformed(part) => Some(bad_request(&format!("expected a valid {part}"))),
        MessageError::TooLong => {
            let message = format!("the request body is larger than {BODY_BYTES_MAX} bytes");
            Some(Reply::text(413, &message))
        }
    }
}

/// Returns how a request's body is delimited (by length or by chunks), or the error response if the
/// body is unacceptable.
fn body_framing(headers: &Headers) -> Result<Framing, Option<Reply>> {
    if headers.list("transfer-encoding").any(|coding| !coding.eq_ignore_ascii_case(b"chunked")) {
        return Err(Some(Reply::text(501, "the only supported transfer coding is chunked")));
    }
    match headers.framing().map_err(refuse_body)? {
        Framing::Unmarked => Ok(Framing::Length(0)),
        framing => Ok(framing),
    }
}

/// Builds a request from its request line and headers, leaving the body and the client's address
/// empty. Returns the error response to send if they are malformed or the method is unsupported.
fn parse_head(request_line: &[u8], raw_headers: &Headers) -> Result<Request, Reply> {
    let (request_line, mut pairs) = take_check_in_query(request_line);
    let request_line = std::str::from_utf8(&request_line)
        .map_err(|_| bad_request("expected a request line in UTF-8"))?;
    let words: Vec<&str> = request_line.split(' ').collect();
    let [method, target, _] = words[..] else {
        return Err(bad_request("expected METHOD TARGET HTTP/1.1"));
    };
    // `curl -T` uses `PUT`, which for a check-in means the same as `POST`.
    let is_put = method == "PUT" && target.starts_with(heartbeat::PATH_PREFIX);
    let method = if is_put { Some(Method::Post) } else { Method::from_word(method) };
    let method = method.ok_or_else(method_not_allowed)?;

    let mut headers = Vec::new();
    let (target, query) = target.split_once('?').unwrap_or((target, ""));
    let path = match split_absolute_url(target) {
        Some((authority, path)) => {
            // The URL's host takes precedence over a `Host` header (RFC 9112, section 3.2.2).
            headers.push(("host".to_string(), escape(authority).into_owned()));
            path
        }
        None => target,
    };
    let path = percent_decode(path).filter(|path| path.starts_with('/'));
    let path = path.ok_or_else(|| bad_request("expected a path"))?;
    pairs.extend(query_pairs(query).ok_or_else(|| bad_request("expected a query"))?);

    for header in raw_headers.iter() {
        let Some(header) = header else {
            return Err(bad_request("expected headers of the form Name: value"));
        };
        let name = String::from_utf8_lossy(header.name).to_ascii_lowercase();
        // A value that isn't UTF-8 is Latin-1.
        let value = String::from_utf8(header.value.to_vec())
            .unwrap_or_else(|_| header.value.iter().copied().map(char::from).collect())
            .replace('\t', " ");
        headers.push((name, escape(&value).into_owned()));
    }
    Ok(Request { method, path, query: pairs, headers, body: Vec::new(), from: None, upload: None })
}

/// Splits an HTTP URL without a query into its authority and its path.
fn split_absolute_url(target: &str) -> Option<(&str, &str)> {
    let (scheme, rest) = target.split_once("://")?;
    let is_http = scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https");
    is_http.then(|| rest.find('/').map_or((rest, "/"), |slash| rest.split_at(slash)))
}

impl Request {
    /// Returns the value of a header. `name` must be lowercase.
    pub fn header(&self, name: &str) -> Option<&str> {
        find_value(&self.headers, name)
    }

    /// Returns whether this is a heartbeat's check-in. Its body may have any length, because jobs
    /// often post their whole log.
    pub fn is_check_in(&self) -> bool {
        self.path.starts_with(heartbeat::PATH_PREFIX)
    }

    /// Returns the secret in a check-in's path, and the part of the path after it.
    pub fn check_in_path(&self) -> (&str, &str) {
        let rest = self.path.strip_prefix(heartbeat::PATH_PREFIX).unwrap_or_default();
        rest.split_once('/').unwrap_or((rest, ""))
    }

    pub fn is_read_only(&self) -> bool {
        matches!(self.method, Method::Get | Method::Head)
    }

    /// Returns whether a web page may have caused a browser to send this request.
    ///
    /// Browsers report this in `Sec-Fetch-Site` (Fetch Metadata, section 2.3), but over plain HTTP
    /// they only send that header to localhost. If the header is missing, this returns `true` for
    /// any request from a browser.
    pub fn may_come_from_a_page(&self) -> bool {
        let is_browser = self.header("user-agent").is_some_and(|name| name.starts_with("Mozilla/"));
        let is_likely = is_browser || self.header("origin").is_some();
        self.header("sec-fetch-site").map_or(is_likely, |site| site != "none")
    }

    /// Returns whether the request was made by a page on another site, which could embed the
    /// response or measure its timing. Returns `false` if the user followed a link, because that
    /// opens a separate document.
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

fn find_value<'p>(pairs: &'p [(String, String)], name: &str) -> Option<&'p str> {
    let found = pairs.iter().find(|(known, _)| known == name);
    found.map(|(_, value)| value.as_str())
}

pub fn method_not_allowed() -> Reply {
    Reply::text(405, "only GET and HEAD are allowed here").with_header("Allow", "GET, HEAD")
}

/// Decodes a query string into names and values. Returns `None` if its encoding is invalid.
pub fn query_pairs(query: &str) -> Option<Vec<(String, String)>> {
    // Decode `+` as a space, as is the convention in query strings.
    let query = query.replace('+', " ");
    let parts = query.split('&').filter(|part| !part.is_empty());
    let pairs = parts.map(|part| part.split_once('=').unwrap_or((part, "")));
    pairs.map(|(name, value)| Some((percent_decode(name)?, percent_decode(value)?))).collect()
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Reads a whole request in the steps that the server takes.
    pub fn read(source: &mut impl BufRead, from: IpAddr) -> Result<Request, Option<Reply>> {
        let mut request = read_head(source)?.read_body(source, from)?;
        if request.upload.take().is_some() {
            request.body = skim(Body::new(source, Framing::Chunked));
        }
        Ok(request)
    }

    /// Parses the request line and the headers.
    pub fn parse(mut head: &[u8]) -> Result<Request, Option<Reply>> {
        read_head(&mut head).map(|head| head.request)
    }

    const FROM: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    /// Reads a request. Errors: the status of the reply, or 0 if there is none.
    fn read_all(text: &str) -> Result<Request, u16> {
        read(&mut text.as_bytes(), FROM).map_err(|reply| reply.map_or(0, |reply| reply.status))
    }

    #[test]
    fn a_request_is_parsed() {
        for (head, path, query) in [
            ("GET / HTTP/1.1\r\nHost: a\r\n\r\n", "/", ""),
            ("GET /x?y HTTP/1.1\nhost:a:80 \n\n", "/x", "y=;"),
            (
                "HEAD /a%2fb%20c?q=%C3%A9+x&&n=1=2&q=z HTTP/1.1\r\n\r\n",
                "/a/b c",
                "q=é x;n=1=2;q=z;",
            ),
        ] {
            let got = read_all(head).expect(head);
            let pairs: String = got.query.iter().map(|(n, v)| format!("{n}={v};")).collect();
            assert_eq!((&*got.path, &*pairs), (path, query), "{head:?}");
        }
        let got = read_all("POST / HTTP/1.1\r\nX-A:\t1 \r\nContent-Length: 3\r\n\r\nabcd").unwrap();
        assert_eq!((got.header("x-a"), got.header("x-b"), got.query("q")), (Some("1"), None, None));
        assert_eq!((&*got.body, got.from), (&b"abc"[..], Some(FROM)));
    }

    #[test]
    fn unusual_but_valid_requests_are_accepted() {
        let text = b"\r\nPOST HTTP://front:81?q=http://x/ HTTP/1.1\r\nHost: back\r\nCookie: a=\xe9;\tb=\x9b\r\n\
                     Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n2\r\nbc\r\n0\r\n\r\n";
        let got = read(&mut &text[..], FROM).unwrap();
        assert_eq!((&*got.path, got.query("q")), ("/", Some("http://x/")));
        assert_eq!(
            (got.header("host"), got.header("cookie")),
            (Some("front:81"), Some("a=é; b=\\x9b"))
        );
        assert_eq!(got.body, b"abc");
    }

    #[test]
    fn a_heartbeat_counts_whatever_its_body() {
        let log = "x".repeat(0x20000);
        for rest in [
            format!("Content-Length: {}\r\n\r\n{log}", log.len()),
            format!("Transfer-Encoding: chunked\r\n\r\n20000\r\n{log}\r\n0\r\n"),
            "Content-Length: 99999999999\r\n\r\nincomplete".to_string(),
        ] {
            let text = format!("POST /beat/secret/0 HTTP/1.1\r\n{rest}");
            let mut unread = text.as_bytes();
            let request = read(&mut unread, FROM).unwrap();
            assert!((1..=65_536).contains(&request.body.len()) && unread.is_empty());
            assert_eq!(read_all(&text.replace("/beat/", "/api/")).unwrap_err(), 413);
        }
    }

    #[test]
    fn a_heartbeat_counts_whatever_its_query() {
        let log = vec![b'x'; 5 * HEAD_BYTES_MAX];
        for message in
            [&b"93%"[..], b"%ff", b"\xe9", b"disk is  full", &log, &log[..HEAD_BYTES_MAX - 35]]
        {
            for (path, is_accepted) in [("/beat/a", true), ("http://h/beat/a", true), ("/a", false)]
            {
                let start = format!("GET {path}?first=1&msg=");
                let head =
                    [start.as_bytes(), message, b"&last=2 HTTP/1.1\r\nA: b\r\n\r\n"].concat();
                let request = parse(&head);
                assert_eq!(request.is_ok(), is_accepted, "{path} {:?}", &message[..1]);
                if let Ok(got) = request {
                    let values = [got.query("first"), got.query("last"), got.header("a")];
                    assert_eq!(values, [Some("1"), Some("2"), Some("b")]);
                }
            }
        }
    }

    #[test]
    fn each_invalid_request_gets_the_right_status() {
        let long = format!("GET /{} HTTP/1.1\r\n\r\n", "x".repeat(HEAD_BYTES_MAX));
        let large_chunk =
            format!("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nffff\r\n{long}");
        for (head, status) in [
            ("", 0),
            ("GET / HTTP/1.1\r\nHost: a\r\n", 0),
            ("POST / HTTP/1.1\r\nContent-Length: 3\r\n\r\nab", 0),
            ("GET /\r\n\r\n", 400),
            ("GET  / HTTP/1.1\r\n\r\n", 400),
            ("GET / HTTP/1.1\r\nHost : a\r\n\r\n", 400),
            ("GET / HTTP/1.1\r\nno header\r\n\r\n", 400),
            ("GET / HTTP/1.1\r\nHost: a\x00\r\n\r\n", 400),
            ("GET x HTTP/1.1\r\n\r\n", 400),
            ("GET /%zz HTTP/1.1\r\n\r\n", 400),
            ("GET /%ff HTTP/1.1\r\n\r\n", 400),
            ("BREW / HTTP/1.1\r\n\r\n", 405),
            ("POST / HTTP/1.1\r\nContent-Length: 4097\r\n\r\n", 413),
            ("POST / HTTP/1.1\r\nContent-Length: -3\r\n\r\n", 400),
            ("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nx\r\n", 400),
            ("POST / HTTP/1.1\r\nTransfer-Encoding: gzip, chunked\r\n\r\n", 501),
            ("GET ftp://h/ HTTP/1.1\r\n\r\n", 400),
            (&large_chunk, 413),
            (&long, 431),
        ] {
            assert_eq!(read_all(head).unwrap_err(), status, "{:?}", head.get(..60));
        }
        assert!(parse(b"GET /\xff HTTP/1.1\r\n\r\n").is_err());
    }

    #[test]
    fn an_encoded_text_in_a_query_is_decoded() {
        for text in ["", "a b&c=d", "é/%?#+", "plain-._~"] {
            let head = format!("GET /?q={} HTTP/1.1\r\n\r\n", percent_encode(text));
            assert_eq!(read_all(&head).unwrap().query("q"), Some(text));
        }
    }
}
