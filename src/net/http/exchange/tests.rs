//! Tests the serialization of requests and the parsing of status lines.

use super::*;

#[test]
fn a_custom_header_replaces_the_default_of_the_same_name() {
    let headers = [("X-Key", "1"), ("host", "shop"), ("USER-AGENT", "me")];
    let request = ClientRequest {
        method: "PUT",
        target: "/a",
        host: "h",
        headers: &headers,
        cookies: b"",
        body: None,
    };
    let head = "PUT /a HTTP/1.1\r\nHost: shop\r\nUser-Agent: me\r\nConnection: close\r\n";
    assert_eq!(request.to_bytes(), format!("{head}X-Key: 1\r\n\r\n").as_bytes());
    let with_body = ClientRequest { body: Some(b"ok"), ..request }.to_bytes();
    assert_eq!(with_body, format!("{head}Content-Length: 2\r\nX-Key: 1\r\n\r\nok").as_bytes());
}

#[test]
fn the_final_status_is_read() {
    let endless = "HTTP/1.1 100 Continue\r\n\r\n".repeat(RESPONSE_HEAD_BYTES_MAX / 20);
    for (text, expected) in [
        ("HTTP/1.1 200 OK\r\n", "200"),
        ("HTTP/1.0 404\n", "404"),
        ("HTTP/1.1  204", "204"),
        ("HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 100\n\nHTTP/1.1 502 \r\n", "502"),
        ("HTTP/1.1 101 Switching Protocols\r\n", "101"),
        ("", "Receive(Truncated)"),
        ("HTTP/1.1 20", "Receive(Truncated)"),
        ("HTTP/1.1 100 Continue\r\n\r\n", "Receive(Truncated)"),
        (&endless, "Receive(TooLong)"),
        ("HTTP/1.1 2000 OK\r\n", "NotHttp"),
        ("HTTP/1.1 OK\r\n", "NotHttp"),
        ("\x15\x03\x01", "NotHttp"),
    ] {
        let outcome = match Response::read(text.as_bytes(), "GET") {
            Ok(response) => response.status.to_string(),
            Err(error) => format!("{error:?}"),
        };
        assert!(outcome.starts_with(expected), "{:?}: {outcome}", text.get(..40));
    }
}

#[test]
fn some_responses_have_no_body_whatever_their_length() {
    for (method, status, expected) in [("GET", 200, "ok"), ("HEAD", 200, ""), ("GET", 304, "")] {
        let text = format!("HTTP/1.1 {status}\r\nContent-Length: 2\r\n\r\nok");
        let mut response = Response::read(text.as_bytes(), method).unwrap();
        response.read_headers().unwrap();
        assert_eq!(response.body().unwrap().next_piece().unwrap(), expected.as_bytes());
    }
}
