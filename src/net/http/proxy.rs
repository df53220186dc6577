//! Reaches a server through an HTTP proxy.
//!
//! TLS and SMTP pass through a tunnel (RFC 9110, section 9.3.6). Plain HTTP requests are sent to the
//! proxy itself with an absolute URL, because most proxies allow tunnels only to port 443.

use std::io::BufReader;
use std::time::Duration;

use super::Dialer;
use super::client::{DeliveryError, PROXY_LOGIN_HINT, Post, describe_exchange_error};
use super::exchange::{self, ClientRequest, ExchangeError};
use super::reply::describe_status;
use crate::base::secret::{Credentials, Secret};
use crate::base::units::HostPort;
use crate::model::alert::{Endpoint, ProxyUrl, ServerUrl};
use crate::net::connection::Connection;
use crate::sys::clock;

/// An HTTP proxy, with its credentials.
pub struct Proxy {
    address: HostPort,
    /// The value of the `Proxy-Authorization` header.
    authorization: Option<Secret>,
}

impl Proxy {
    pub fn new(endpoint: &Endpoint<ProxyUrl>) -> Proxy {
        Proxy {
            address: endpoint.url.address().clone(),
            authorization: endpoint.credentials.as_ref().map(Credentials::basic_authorization),
        }
    }

    /// Sends `post` through the proxy, which also resolves the server's name.
    pub fn post(&self, dialer: &Dialer<'_>, post: Post<'_>) -> Result<(), DeliveryError> {
        let operation = format!("post to {} through proxy {}", post.url.origin(), self.address);
        let outcome = if post.url.is_secure {
            let tunnel = self.open_tunnel(dialer, &post.url.address, post.timeout);
            post.send_on(tunnel, &post.url.target, &operation)
        } else {
            let mut headers = post.headers.to_vec();
            headers.extend(self.authorization_header());
            let connection = dialer.connect(&self.address, clock::mono().after(post.timeout));
            let post = Post { headers: &headers, ..post };
            post.send_on(connection, &post.url.to_string(), &operation)
        };
        outcome.map_err(|failed| dialer.record_failure(failed))
    }

    /// Returns a connection to `server` through the proxy. Its deadline is `timeout` from now.
    pub fn open_tunnel(
        &self,
        dialer: &Dialer<'_>,
        server: &HostPort,
        timeout: Duration,
    ) -> Result<Connection, String> {
        let deadline = clock::mono().after(timeout);
        let mut connection = dialer.connect(&self.address, deadline)?;
        let server = server.to_string();
        let mut headers = vec![("Connection", "keep-alive")];
        headers.extend(self.authorization_header());
        let request = ClientRequest {
            method: "CONNECT",
            target: &server,
            host: &server,
            headers: &headers,
            cookies: b"",
            body: None,
        };
        let status = request_tunnel(&mut connection, request)
            .map_err(|error| format!("CONNECT: {}", describe_exchange_error(&error, timeout)))?;

        let hint = match status {
            200..=299 => return Ok(connection),
            403 => "; ask its administrator to allow this host and port",
            // Give the login hint for 401 too, because Tinyproxy uses that status for a wrong
            // password.
            401 | 407 => PROXY_LOGIN_HINT,
            _ => "",
        };
        Err(format!("the proxy answered CONNECT with {}{hint}", describe_status(status)))
    }

    fn authorization_header(&self) -> Option<(&str, &str)> {
        Some(("Proxy-Authorization", self.authorization.as_ref()?.expose()))
    }
}

/// Sends a CONNECT request and returns the status of the response.
fn request_tunnel(
    connection: &mut Connection,
    request: ClientRequest<'_>,
) -> Result<u16, ExchangeError> {
    connection.send(&request.to_bytes()).map_err(ExchangeError::Send)?;
    // A mail server's greeting may directly follow the response, so don't read past the end of the
    // headers.
    let source = BufReader::with_capacity(1, &mut connection.stream);
    let mut response = exchange::Response::read(source, request.method)?;
    if response.status / 100 == 2 {
        response.read_headers().map_err(ExchangeError::Receive)?;
    }
    Ok(response.status)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, Write};
    use std::net::TcpListener;
    use std::thread::{self, JoinHandle};

    use super::*;
    use crate::net::http::{PermanentStatuses, Retry};
    use crate::net::resolve::Resolver;

    const TIMEOUT: Duration = Duration::from_mins(1);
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
        let url = url.parse().unwrap();
        proxy.post(&Dialer::new(&Resolver::default()), Post::new(&url, &[], b"", TIMEOUT, refusals))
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
        let mut tunnel =
            proxy.open_tunnel(&Dialer::new(&Resolver::default()), &address, TIMEOUT).unwrap();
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
}
