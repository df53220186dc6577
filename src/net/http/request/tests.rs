//! Tests the parsing of valid and invalid requests.

use super::*;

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
        ("HEAD /a%2fb%20c?q=%C3%A9+x&&n=1=2&q=z HTTP/1.1\r\n\r\n", "/a/b c", "q=é x;n=1=2;q=z;"),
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
        assert!(request.body.is_empty() && unread.is_empty());
        assert_eq!(read_all(&text.replace("/beat/", "/api/")).unwrap_err(), 413);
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
    assert!(Request::parse(b"GET /\xff HTTP/1.1\r\n\r\n").is_err());
}

#[test]
fn an_encoded_text_in_a_query_is_decoded() {
    for text in ["", "a b&c=d", "é/%?#+", "plain-._~"] {
        let head = format!("GET /?q={} HTTP/1.1\r\n\r\n", percent_encode(text));
        assert_eq!(read_all(&head).unwrap().query("q"), Some(text));
    }
}
