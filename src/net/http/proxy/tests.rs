//! Tests against a proxy that gives one prepared answer.

use std::io::{BufRead, Write};
use std::net::TcpListener;
use std::thread::{self, JoinHandle};

use super::*;
use crate::net::http::{PermanentStatuses, Retry};

const TIMEOUT: Duration = Duration::from_secs(60);
const LOGIN: &str = "Proxy-Authorization: Basic bWU6YS9i";

/// Starts a proxy. Its thread returns the lines of the request's head.
fn proxy(answer: &'static str) -> (Proxy, JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://me:a%2Fb@{}", listener.local_addr().unwrap());
    let server = thread::spawn(move || {
        let (stream, _) = listener.accept().unwrap();
        let lines = BufReader::new(&stream).lines().map(Result::unwrap);
        let head = lines.take_while(|line| !line.is_empty()).collect();
        (&stream).write_all(answer.as_bytes()).unwrap();
        head
    });
    (Proxy::new(&url.parse().unwrap()), server)
}

fn post(proxy: &Proxy, url: &str) -> Result<(), DeliveryError> {
    let refusals = PermanentStatuses { content: &[], everything: &[410] };
    let post = Post {
        method: "POST",
        url: &url.parse().unwrap(),
        headers: &[],
        body: b"",
        timeout: TIMEOUT,
        refusals,
    };
    proxy.post(&Resolver::default(), post)
}

#[test]
fn a_plain_request_has_an_absolute_url() {
    let (proxy, server) = proxy("HTTP/1.1 204 No Content\r\n\r\n");
    assert_eq!(post(&proxy, "http://127.0.0.1:9/hook?a=b"), Ok(()));
    let head = server.join().unwrap();
    assert_eq!(head[..2], ["POST http://127.0.0.1:9/hook?a=b HTTP/1.1", "Host: 127.0.0.1:9"]);
    assert!(head.iter().any(|line| line == LOGIN), "{head:?}");
}

#[test]
fn a_tunnel_keeps_the_bytes_that_follow_the_response() {
    let (proxy, server) =
        proxy("HTTP/1.0 200 Connection established\r\nVia: x\r\n\r\n220 hello\r\n");
    let address = "[::1]:25".parse().unwrap();
    let mut tunnel = proxy.open_tunnel(&Resolver::default(), &address, TIMEOUT).unwrap();
    let head = server.join().unwrap();
    assert_eq!(head[0], "CONNECT [::1]:25 HTTP/1.1");
    assert!(head.iter().any(|line| line == LOGIN), "{head:?}");
    assert_eq!(tunnel.receive().unwrap(), b"220 hello\r\n");
}

#[test]
fn a_refusal_by_the_proxy_is_retried_and_explained() {
    for (url, answer, expected) in [
        ("https://127.0.0.1:9/t0ken", "HTTP/1.1 410 Gone\r\n\r\n", "answered CONNECT with 410"),
        ("https://127.0.0.1:9/t0ken", "HTTP/1.1 407 No\r\n\r\n", PROXY_LOGIN_HINT),
        ("https://127.0.0.1:9/t0ken", "SSH-2.0-x\r\n", "CONNECT: expected HTTP"),
        ("http://127.0.0.1:9/t0ken", "HTTP/1.1 407 No\r\n\r\n", PROXY_LOGIN_HINT),
    ] {
        let (proxy, server) = proxy(answer);
        let failed = post(&proxy, url).unwrap_err();
        server.join().unwrap();
        let error = failed.error.to_string();
        assert!(error.contains(expected) && !error.contains("t0ken"), "{error}");
        assert_eq!(failed.retry, Retry::After(Duration::ZERO));
    }
}
