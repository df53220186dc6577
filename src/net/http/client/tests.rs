//! Tests the HTTP client against scripted servers.

use super::*;
use crate::base::units::parse_utc;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread::JoinHandle;

const LONG: Duration = Duration::from_secs(20);
const SHORT: Duration = Duration::from_millis(100);

/// Serves one connection on a free port: reads the whole request, then calls `act`. The thread
/// returns the request.
fn serve(act: impl FnOnce(&mut TcpStream) + Send + 'static) -> (HttpUrl, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/hook?a=b", listener.local_addr().unwrap());
    let server = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let request = request(&mut stream);
        act(&mut stream);
        request
    });
    (url.parse().unwrap(), server)
}

/// Reads a request to the end of the body that it announces.
fn request(stream: &mut TcpStream) -> String {
    let mut got = Vec::new();
    let mut byte = [0];
    while !got.ends_with(b"\r\n\r\n") && stream.read(&mut byte).unwrap() == 1 {
        got.push(byte[0]);
    }
    let head = String::from_utf8(got).unwrap();
    let (_, length) = head.split_once("Content-Length: ").unwrap();
    let mut body = vec![0; length.lines().next().unwrap().parse().unwrap()];
    stream.read_exact(&mut body).unwrap();
    head + &String::from_utf8(body).unwrap()
}

fn posted(url: &HttpUrl, body: &[u8], timeout: Duration) -> std::result::Result<(), String> {
    let resolver = Resolver::with(|_| Ok(vec!["127.0.0.1".parse().unwrap()]));
    let headers = [("Content-Type", "application/json")];
    let accepted = post(&resolver, url, &headers, body, timeout, PermanentStatuses::default());
    accepted.map_err(|failed| {
        let start = format!("post to {}: ", url.origin());
        let error = failed.error.to_string();
        error.strip_prefix(&start).expect(&error).to_string()
    })
}

#[test]
fn a_request_has_all_headers_and_the_body() {
    let (url, server) = serve(|s| s.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap());
    assert_eq!(posted(&url, "{\"é\":1}".as_bytes(), LONG), Ok(()));
    let expected = format!(
        "POST /hook?a=b HTTP/1.1\r\nHost: {}\r\nUser-Agent: tcpmon/{}\r\nConnection: close\r\nContent-Length: 8\r\nContent-Type: application/json\r\n\r\n{{\"é\":1}}",
        url.address,
        env!("CARGO_PKG_VERSION"),
    );
    assert_eq!(server.join().unwrap(), expected);
}

#[test]
fn the_host_header_has_the_port_unless_it_is_80() {
    for (url, host) in [
        ("http://a.example/x", "a.example"),
        ("http://a.example:80/x", "a.example"),
        ("http://a.example:8080/x", "a.example:8080"),
        ("http://[::1]/x", "[::1]"),
        ("http://[::1]:443/x", "[::1]:443"),
    ] {
        assert_eq!(url.parse::<HttpUrl>().unwrap().authority(), host);
    }
}

#[test]
fn an_answer_other_than_2xx_is_an_error() {
    for (answer, expected) in [
        ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok", Ok(())),
        // The status is enough: the client does not wait for the rest.
        ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n", Ok(())),
        ("HTTP/1.1 304 Not Modified\r\n\r\n", Err("answered 304")),
        (
            "HTTP/1.1 500 Internal Server Error\r\n\r\noops",
            Err("answered 500 Internal Server Error"),
        ),
        // What the server says may repeat the path, which may be a secret.
        ("HTTP/1.1 404 No hook /hook\r\n\r\nno such hook: /hook", Err("answered 404 Not Found")),
        ("HTTP/1.1 599 x\r\n\r\n", Err("answered 599")),
        ("220 mail.example ESMTP\r\n", Err("expected HTTP")),
        // Others may come before the answer that counts.
        ("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n", Ok(())),
        (
            "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 100 C\r\n\r\nHTTP/1.1 403 F\r\n\r\n",
            Err("answered 403 Forbidden"),
        ),
        (
            "HTTP/1.1 308 x\r\nlocation: https://a.example/hook?a=b\r\n\r\n",
            Err("answered 308 Permanent Redirect: redirected to https://a.example"),
        ),
        (
            "HTTP/1.1 301 x\r\nLocation: /hook/\r\n\r\n",
            Err("answered 301 Moved Permanently: redirected to another path"),
        ),
    ] {
        let bytes = answer.to_string();
        // The server keeps the connection open until the client closes it.
        let (url, server) = serve(move |s| {
            // A client that has read enough may be gone by now.
            let _ = s.write_all(bytes.as_bytes());
            let _ = s.read(&mut [0]);
        });
        let got = posted(&url, b"{}", LONG);
        assert_eq!(got, expected.map_err(str::to_string), "{answer:?}");
        server.join().unwrap();
    }
}

#[test]
fn a_server_can_ask_for_a_pause() {
    for (answer, seconds) in [
        ("HTTP/1.1 429 Too Many Requests\r\nRetry-After: 65\r\n\r\n{\"retry_after\": 64.57}", 65),
        ("HTTP/1.1 429 Too Many Requests\r\n\r\n{\"retry_after\": 64.57, \"global\": false}", 65),
        ("HTTP/1.1 503 Service Unavailable\r\nretry-after:7\r\n\r\n", 7),
        ("HTTP/1.1 429 Too Many Requests\r\nRetry-After: 99999999999999999999\r\n\r\n", 3600),
        ("HTTP/1.1 429 Too Many Requests\r\nRetry-After: Fri, 31 Dec 1999 23:59:59 GMT\r\n\r\n", 9),
        ("HTTP/1.1 429 Too Many Requests\r\nRetry-After: Fri, 31 Dec 1999 23:59:49 GMT\r\n\r\n", 0),
        ("HTTP/1.1 429 Too Many Requests\r\nRetry-After: \r\n\r\n", 0),
    ] {
        let now = parse_utc("1999-12-31T23:59:50Z").unwrap();
        let mut response = exchange::Response::read(answer.as_bytes(), "POST").unwrap();
        response.read_headers().unwrap();
        let body = response.body().unwrap().next_piece().unwrap().to_vec();
        let receipt = Receipt { status: response.status, headers: response.headers, body };
        assert_eq!(pause(&receipt, now), Duration::from_secs(seconds), "{answer}");
    }
}

#[test]
fn a_connection_closed_without_an_answer_is_an_error() {
    let (url, server) = serve(|_| {});
    assert_eq!(posted(&url, b"{}", LONG), Err("closed without a response".to_string()));
    server.join().unwrap();
}

#[test]
fn an_answer_during_the_request_is_read() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let server = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        stream.read_exact(&mut [0; 64]).unwrap();
        let answer = b"HTTP/1.1 413 Content Too Large\r\nContent-Length: 0\r\n\r\n";
        stream.write_all(answer).unwrap();
        stream.shutdown(Shutdown::Write).unwrap();
        // Reads the rest, so that no reset reaches the client before the answer.
        let _ = io::copy(&mut stream, &mut io::sink());
    });
    let got = posted(&url.parse().unwrap(), &vec![b'x'; 4 << 20], LONG);
    assert_eq!(got, Err("answered 413 Content Too Large".to_string()));
    server.join().unwrap();
}

#[test]
fn the_timeout_covers_sending_and_reading() {
    let began = clock::mono();
    // One server sends nothing, one a byte at a time, and one reads nothing.
    let (url, server) = serve(|s| drop(s.read(&mut [0])));
    let late = Err("timed out after 100ms".to_string());
    assert_eq!(posted(&url, b"{}", SHORT), late);
    server.join().unwrap();

    let (url, server) = serve(|s| {
        s.set_read_timeout(Some(Duration::from_millis(5))).unwrap();
        s.write_all(b"HTTP/1.1 200 ").unwrap();
        while s.write_all(b"O").is_ok() && s.read(&mut [0]).is_err() {}
    });
    assert_eq!(posted(&url, b"{}", SHORT), late);
    server.join().unwrap();

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let got = posted(&url.parse().unwrap(), &vec![b'x'; 32 << 20], SHORT);
    assert_eq!(got, Err("timed out after 100ms".to_string()));
    assert!(clock::mono().since(began) < LONG / 4);
}

#[test]
fn an_error_names_the_server_that_cannot_be_reached() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    drop(listener);
    let url = format!("http://{address}/x").parse().unwrap();
    let refused = Err(format!("connect to {address}: refused"));
    assert_eq!(posted(&url, b"{}", LONG), refused);
    let nowhere = Resolver::with(|_| Err(io::Error::other("Name does not resolve")));
    let url: HttpUrl = "http://nowhere.example/x".parse().unwrap();
    let error = post(&nowhere, &url, &[], b"", LONG, PermanentStatuses::default())
        .unwrap_err()
        .error
        .to_string();
    assert_eq!(
        error,
        "post to http://nowhere.example: resolve nowhere.example: there is no such name"
    );
}

/// What a service says of itself decides, and else only that something is too large.
#[test]
fn what_follows_depends_on_the_status_and_the_service() {
    let service = PermanentStatuses { content: &[400], everything: &[404] };
    let pause = Duration::from_secs(7);
    let again = Retry::After(pause);
    for (status, of_service, of_others) in [
        (400, Retry::SkipMessage, again),
        (404, Retry::Hourly, again),
        (413, Retry::Shorter, Retry::Shorter),
        (429, again, again),
        (502, again, again),
    ] {
        let next = [service, PermanentStatuses::default()]
            .map(|refusals| refusals.retry_policy(status, pause));
        assert_eq!(next, [of_service, of_others], "{status}");
    }
}
