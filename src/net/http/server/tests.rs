//! Tests the HTTP server against scripted clients.

use super::*;
use std::io::Read;

/// Sends a text to a server that answers with the request's path, and reads to the end. `/events`
/// is a stream of two events.
fn exchange(text: &str) -> String {
    let handler = |request: &Request| {
        if request.path == "/events" {
            return Answer::Events(Box::new(|events| {
                events.send("first", "a\nb")?;
                events.send("second", "")
            }));
        }
        Reply::text(200, &request.path).into()
    };
    let addr = start(&Arc::new(Access::of_test()), 0, handler).unwrap();
    let mut stream = TcpStream::connect(addr).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    stream.write_all(text.as_bytes()).unwrap();
    let mut got = String::new();
    stream.read_to_string(&mut got).unwrap();
    got
}

#[test]
fn only_the_first_request_of_a_connection_is_answered() {
    for (text, status, end) in [
        ("GET /a HTTP/1.1\r\n\r\nGET /b HTTP/1.1\r\n\r\n", 200, "\r\n\r\n/a\n"),
        ("HEAD /a HTTP/1.1\r\n\r\n", 200, "\r\n\r\n"),
        ("nonsense\r\n\r\n", 400, "\n"),
        ("\x16\x03\x01\x02\r\n\r\n", 400, "\n"),
    ] {
        let got = exchange(text);
        assert!(got.starts_with(&format!("HTTP/1.1 {status} ")) && got.ends_with(end), "{got}");
        assert_eq!(got.matches("Content-Length").count(), 1, "{got}");
    }
}

#[test]
fn a_client_that_expects_it_is_asked_for_its_body() {
    for (version, length, start) in [
        ("1.1", 2, "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 "),
        ("1.1", 5000, "HTTP/1.1 413 "),
        ("1.0", 2, "HTTP/1.1 200 "),
    ] {
        let got = exchange(&format!(
            "POST / HTTP/{version}\r\nExpect: 100-Continue\r\nContent-Length: {length}\r\n\r\nok"
        ));
        assert!(got.starts_with(start), "{got}");
    }
}

#[test]
fn events_are_sent_in_order() {
    let got = exchange("GET /events HTTP/1.1\r\nHost: x\r\n\r\n");
    let (head, events) = got.split_once("\r\n\r\n").unwrap();
    assert!(head.contains("Content-Type: text/event-stream"), "{head}");
    assert_eq!(events, "event: first\ndata: a\ndata: b\n\nevent: second\ndata: \n\n");
}
