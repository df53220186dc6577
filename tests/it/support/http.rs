//! A plain HTTP client, and a receiver for exports.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, channel};

use super::SCRIPT_TIMEOUT;

/// A complete HTTP response.
pub struct Answer {
    pub status: u16,
    /// The status line and the headers.
    pub head: String,
    pub body: String,
}

impl Answer {
    /// The value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut lines = self.head.lines().skip(1);
        lines.find_map(|line| {
            let (known, value) = line.split_once(": ")?;
            known.eq_ignore_ascii_case(name).then_some(value)
        })
    }

    /// Asserts that the response has the given status.
    #[track_caller]
    pub fn status(&self, expected: u16) -> &Answer {
        assert_eq!(self.status, expected, "{}{}", self.head, self.body);
        self
    }

    /// Asserts that the body contains the given text.
    #[track_caller]
    pub fn has(&self, text: &str) -> &Answer {
        assert!(self.body.contains(text), "no {text:?} in\n{}", self.body);
        self
    }

    /// Asserts that the body does not contain the given text.
    #[track_caller]
    pub fn lacks(&self, text: &str) -> &Answer {
        assert!(!self.body.contains(text), "{text:?} in\n{}", self.body);
        self
    }
}

/// Sends a GET request for a path.
#[track_caller]
pub fn get(addr: SocketAddr, path: &str) -> Answer {
    get_with(addr, path, &[])
}

/// Sends a GET request with extra headers. A `Host` header replaces the default one.
#[track_caller]
pub fn get_with(addr: SocketAddr, path: &str, headers: &[(&str, &str)]) -> Answer {
    ask(addr, &format!("GET {path}"), headers, "")
}

/// Sends a request, such as `POST /path`, with these headers and a body.
#[track_caller]
pub fn ask(addr: SocketAddr, what: &str, headers: &[(&str, &str)], body: &str) -> Answer {
    let mut text = format!("{what} HTTP/1.1\r\nConnection: close\r\n");
    if !body.is_empty() {
        text += &format!("Content-Length: {}\r\n", body.len());
    }
    if !headers.iter().any(|(name, _)| *name == "Host") {
        text += "Host: localhost\r\n";
    }
    for (name, value) in headers {
        text += &format!("{name}: {value}\r\n");
    }
    let mut stream = TcpStream::connect(addr).unwrap();
    stream.set_read_timeout(Some(SCRIPT_TIMEOUT)).unwrap();
    stream.write_all((text + "\r\n" + body).as_bytes()).unwrap();
    let mut got = String::new();
    stream.read_to_string(&mut got).unwrap();
    let (head, body) = got.split_once("\r\n\r\n").unwrap_or((&got, ""));
    Answer {
        status: head.split(' ').nth(1).and_then(|s| s.parse().ok()).unwrap_or(0),
        head: head.to_string(),
        body: body.to_string(),
    }
}

/// A stream of events from a server.
pub struct Stream(BufReader<TcpStream>);

impl Stream {
    /// Opens a stream.
    pub fn open(addr: SocketAddr, path: &str) -> Stream {
        Stream::open_with(addr, path, &[])
    }

    /// Opens a stream with additional request headers.
    pub fn open_with(addr: SocketAddr, path: &str, headers: &[(&str, &str)]) -> Stream {
        let mut stream = TcpStream::connect(addr).unwrap();
        stream.set_read_timeout(Some(SCRIPT_TIMEOUT)).unwrap();
        let mut text = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n");
        for (name, value) in headers {
            text += &format!("{name}: {value}\r\n");
        }
        stream.write_all(format!("{text}\r\n").as_bytes()).unwrap();
        Stream(BufReader::new(stream))
    }

    /// Reads until the server ends the stream. Panics if it sends `events_max` events first.
    #[track_caller]
    pub fn ends_within(self, events_max: usize) {
        let lines = self.0.lines().map(|line| line.expect("an event in time"));
        let count = lines.filter(|line| line.starts_with("data: ")).take(events_max).count();
        assert!(count < events_max, "the stream did not end");
    }

    /// Waits for an event whose data contains the given text, and returns its line.
    #[track_caller]
    pub fn event(&mut self, part: &str) -> String {
        let mut line = String::new();
        loop {
            line.clear();
            let count = self.0.read_line(&mut line).expect("an event in time");
            assert!(count > 0, "the stream ended without {part:?}");
            if line.starts_with("data: ") && line.contains(part) {
                return line;
            }
        }
    }
}

/// An export receiver that yields each delivery as a string.
pub struct Sink {
    pub addr: SocketAddr,
    pub deliveries: Receiver<String>,
}

impl Sink {
    /// Accepts `count` deliveries on `addr`, then closes. If `answers` is set, each delivery is an
    /// HTTP request that gets that status; otherwise it is the entire content of one connection.
    pub fn start(addr: SocketAddr, answers: Option<&'static str>, count: usize) -> Sink {
        Sink::start_with(addr, move |_| answers, count)
    }

    /// Accepts deliveries, choosing the response based on each request body.
    pub fn start_with(
        addr: SocketAddr,
        answer: impl Fn(&str) -> Option<&'static str> + Send + 'static,
        count: usize,
    ) -> Sink {
        let is_http = answer("").is_some();
        let listener = TcpListener::bind(addr).unwrap();
        let addr = listener.local_addr().unwrap();
        let (sender, deliveries) = channel();
        std::thread::spawn(move || {
            for _ in 0..count {
                let (mut stream, _) = listener.accept().unwrap();
                // This comes before the answer, so whoever gets the answer finds the delivery.
                let body = take(&mut stream, is_http);
                let status = answer(&body);
                if sender.send(body).is_err() {
                    return;
                }
                if let Some(status) = status {
                    let answer = format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n");
                    let _ = stream.write_all(answer.as_bytes());
                }
            }
        });
        Sink { addr, deliveries }
    }
}

fn take(stream: &mut TcpStream, is_http: bool) -> String {
    stream.set_read_timeout(Some(SCRIPT_TIMEOUT)).unwrap();
    if !is_http {
        let mut text = String::new();
        stream.read_to_string(&mut text).unwrap();
        return text;
    }
    let mut reader = BufReader::new(stream);
    let (mut line, mut length) = (String::new(), 0);
    while reader.read_line(&mut line).unwrap() > 2 {
        if let Some(value) = line.strip_prefix("Content-Length: ") {
            length = value.trim().parse().unwrap();
        }
        line.clear();
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).unwrap();
    String::from_utf8(body).unwrap()
}
