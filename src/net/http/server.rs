//! An HTTP/1.1 server that handles one request per connection and supports server-sent events (HTML
//! standard, section 9.2).
//!
//! Each connection has its own thread, so a slow client doesn't delay the others.

use std::io::{self, BufReader, BufWriter, Write};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::rc::Rc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::access::Access;
use super::client_watch::ClientWatch;
use super::reply::{EVENTS, Reply};
use super::request::{self, Method, Request, Upload};
use crate::base::error::Result;
use crate::net::connection_limiter::{ConnectionLimiter, Permit};
use crate::net::listen;
use crate::net::stream::TimedStream;
use crate::sys::clock;
use crate::sys::log::LogLimit;
use crate::sys::threads::lock;

/// Maximum number of concurrent connections, not counting the slots that are reserved for
/// previously authenticated clients.
const CONNECTIONS_MAX: usize = 256;
/// Number of additional connections reserved for IP addresses that have previously authenticated
/// with the access token.
const RESERVED_MAX: usize = 32;
/// Maximum number of threads that wait for a free connection slot. Further connections stay in the
/// kernel's accept backlog.
const WAITING_MAX: usize = 32;
/// Maximum number of concurrent event streams.
const STREAMS_MAX: usize = 192;
/// Maximum number of jobs that stream their output into a check-in, in total and per heartbeat.
const UPLOADS_MAX: usize = 128;
const UPLOADS_PER_SECRET_MAX: usize = 16;
const UPLOAD_TIMEOUT: Duration = Duration::from_hours(24);
/// Maximum number of internal errors logged per minute.
const FAILURE_LINES_MAX: usize = 5;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Base timeout for sending a response. One second is added per [`SEND_BYTES_PER_S`] bytes.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
const SEND_BYTES_PER_S: usize = 16 * 1024;
/// A client that takes longer than this to read its response counts as idle and can be evicted.
const SLOW_READER_AFTER: Duration = Duration::from_secs(2);

/// A handler's response to a request.
pub enum Answer {
    Whole(Reply),
    /// An event stream, which lasts until the function returns or the client disconnects.
    Events(Box<EventSource>),
}

type EventSource = dyn FnOnce(&mut EventStream) -> io::Result<()>;

impl From<Reply> for Answer {
    fn from(reply: Reply) -> Answer {
        Answer::Whole(reply)
    }
}

/// An open stream of server-sent events.
pub struct EventStream(TimedStream);

impl EventStream {
    /// Sends one event. `data` may have several lines.
    pub fn send(&mut self, name: &str, data: &str) -> io::Result<()> {
        // Many streams may send the same large text, so only a small event is copied into one packet.
        self.0.set_timeout(send_timeout(data.len()));
        let mut buffer = BufWriter::new(&mut self.0);
        writeln!(buffer, "event: {name}")?;
        for line in data.split('\n') {
            writeln!(buffer, "data: {line}")?;
        }
        writeln!(buffer)?;
        buffer.flush()
    }
}

/// State shared by all connections.
#[derive(Debug, Default)]
struct ServerState {
    streams: AtomicUsize,
    /// The secret of each check-in whose body is being streamed.
    uploads: Mutex<Vec<String>>,
    failures: Mutex<LogLimit>,
}

/// Serves requests in the background until the process exits, and returns the bound address.
///
/// `slow_requests_max` is the number of extra connections to allow for long-running requests.
pub fn start<H>(access: &Arc<Access>, slow_requests_max: usize, handler: H) -> Result<SocketAddr>
where
    H: Fn(&Request) -> Answer + Send + Sync + 'static,
{
    let addr = access.listen;
    let access = Arc::clone(access);
    let state = ServerState::default();
    let connections_max = CONNECTIONS_MAX + UPLOADS_MAX + slow_requests_max;
    // Don't log evictions, because browsers abandon connections all the time.
    let limiter = ConnectionLimiter::new(connections_max, RESERVED_MAX, |_| {});
    let threads_max = connections_max + RESERVED_MAX + WAITING_MAX;
    listen::start(addr, "http", threads_max, move |stream, peer| {
        let stream = Arc::new(stream);
        if let Some(permit) = limiter.admit(&stream, peer) {
            // Ignore errors, because it is normal for clients to disconnect early.
            let _ = handle_connection(stream, &permit, &access, &state, &handler);
        }
    })
}

/// Reads one request, sends the handler's response and closes the connection. For an event stream,
/// this blocks until the stream ends.
fn handle_connection(
    stream: Arc<TcpStream>,
    permit: &Permit,
    access: &Access,
    state: &ServerState,
    handler: &dyn Fn(&Request) -> Answer,
) -> io::Result<()> {
    let client = Rc::new(ClientWatch::new(Arc::clone(&stream)));
    let stream = TimedStream::new(stream, clock::mono().after(REQUEST_TIMEOUT));
    let mut source = BufReader::new(stream);
    let request = read_request(&mut source, permit.peer.ip());
    // The client is now waiting for the server, so its connection must not be evicted.
    permit.set_idle(None);
    let has_token = request.as_ref().is_ok_and(|request| access.has_token(request));
    permit.record_authenticated(has_token);
    let (answer, method) = match request {
        Ok(request) if request.upload.is_some() => {
            (answer_upload(request, &mut source, permit, state, handler), Method::Post)
        }
        Ok(request) => (client.watch(|| handler(&request)), request.method),
        Err(Some(refusal)) => (refusal.into(), Method::Get),
        // The client disconnected or timed out, so there is nobody to respond to.
        Err(None) => return Ok(()),
    };

    if client.was_gone() {
        return Ok(());
    }

    let mut stream = source.into_inner();
    let (reply, event_source) = match answer {
        Answer::Whole(reply) => (reply, None),
        Answer::Events(_) if state.streams.load(Ordering::Relaxed) >= STREAMS_MAX => {
            (Reply::text(503, "too many pages are open"), None)
        }
        Answer::Events(event_source) => (Reply::new(EVENTS, ""), Some(event_source)),
    };
    if let Some(cause) = &reply.cause {
        lock(&state.failures).log(format!("http: {cause}"), FAILURE_LINES_MAX, clock::mono());
    }

    let head = reply.head(clock::wall());
    let mut bytes = if method == Method::Head { Vec::new() } else { reply.body };
    // Insert the status line and headers into the body's buffer, because copying a large body would
    // double its memory use.
    bytes.splice(..0, head.into_bytes());
    // If the client has the access token, never mark its connection as idle. Idle connections can
    // be closed to make room for new ones, and that must not happen just because this client reads
    // slowly.
    let idle_from = if has_token { None } else { Some(clock::mono().after(SLOW_READER_AFTER)) };
    permit.set_idle(idle_from);
    send(&mut stream, &bytes[client.begin_response()..])?;

    if let (Some(event_source), Method::Get) = (event_source, method) {
        state.streams.fetch_add(1, Ordering::Relaxed);
        permit.set_idle(None);
        // Dropping `events` closes the connection. Keep it until the count of open streams has been
        // decremented, so that the client can reconnect immediately.
        let mut events = EventStream(stream);
        let result = client.watch(|| event_source(&mut events));
        state.streams.fetch_sub(1, Ordering::Relaxed);
        return result;
    }
    stream.finish();
    Ok(())
}

/// Answers a check-in with a chunked body, which may be the output of a job that is still running.
/// The handler sees the request before its body and, if that is complete, again afterwards.
///
/// Only a valid secret extends the deadline. Without a free slot, the body has the usual time, so
/// that a short check-in still counts.
fn answer_upload(
    mut request: Request,
    source: &mut BufReader<TimedStream>,
    permit: &Permit,
    state: &ServerState,
    handler: &dyn Fn(&Request) -> Answer,
) -> Answer {
    let first = handler(&request);
    // The route checks the secret before it rejects anything else.
    let is_verified = matches!(&first, Answer::Whole(reply) if matches!(reply.status, 200 | 400));
    let secret = request.check_in_path().0.to_string();
    let mut uploads = lock(&state.uploads);
    let same = uploads.iter().filter(|other| **other == secret).count();
    let has_slot = is_verified && uploads.len() < UPLOADS_MAX && same < UPLOADS_PER_SECRET_MAX;
    if has_slot {
        uploads.push(secret.clone());
        source.get_mut().set_timeout(UPLOAD_TIMEOUT);
    }
    drop(uploads);

    permit.set_idle((!has_slot).then(clock::mono));
    let is_complete = request::skim_chunks(source, &mut request.body);
    permit.set_idle(None);
    let mut uploads = lock(&state.uploads);
    if let Some(index) = uploads.iter().position(|other| has_slot && *other == secret) {
        uploads.swap_remove(index);
    }
    drop(uploads);

    request.upload = Some(Upload::Ended);
    match (is_verified, is_complete) {
        (false, _) => first,
        (true, true) => handler(&request),
        (true, false) if has_slot => Reply::text(400, "the body broke off").into(),
        (true, false) => Reply::text(503, "too many jobs are streaming their output").into(),
    }
}

/// Reads a request, sending `100 Continue` first if the client expects it (RFC 9110, section
/// 10.1.1).
fn read_request(
    source: &mut BufReader<TimedStream>,
    from: IpAddr,
) -> Result<Request, Option<Reply>> {
    let head = request::read_head(source)?;
    if head.expects_continue {
        source.get_mut().write_all(b"HTTP/1.1 100 Continue\r\n\r\n").map_err(|_| None)?;
    }
    head.read_body(source, from)
}

fn send(out: &mut TimedStream, bytes: &[u8]) -> io::Result<()> {
    out.set_timeout(send_timeout(bytes.len()));
    out.write_all(bytes)
}

fn send_timeout(len: usize) -> Duration {
    SEND_TIMEOUT + Duration::from_secs((len / SEND_BYTES_PER_S) as u64)
}

#[cfg(test)]
mod tests {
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

    #[test]
    fn a_streamed_check_in_ends_only_with_its_body() {
        let (sender, seen) = std::sync::mpsc::channel();
        let handler = move |request: &Request| {
            sender.send(request.upload).unwrap();
            Reply::text(if request.path == "/beat/good" { 200 } else { 404 }, "").into()
        };
        let addr = start(&Arc::new(Access::of_test()), 0, handler).unwrap();
        let open = |secret: &str| {
            let mut stream = TcpStream::connect(addr).unwrap();
            let head = format!("PUT /beat/{secret} HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n");
            stream.write_all(format!("{head}2\r\nab\r\n").as_bytes()).unwrap();
            assert_eq!(seen.recv().unwrap(), Some(Upload::Begun));
            stream
        };
        let finish = |mut stream: TcpStream, rest: &str| {
            stream.write_all(rest.as_bytes()).unwrap();
            stream.shutdown(std::net::Shutdown::Write).unwrap();
            let mut got = String::new();
            stream.read_to_string(&mut got).unwrap();
            (got[9..12].to_string(), seen.try_recv().ok().flatten())
        };
        assert_eq!(finish(open("good"), ""), ("400".to_string(), None));
        assert_eq!(finish(open("bad"), "0\r\n\r\n"), ("404".to_string(), None));
        // A short check-in counts even while all slots are taken.
        let _running: Vec<TcpStream> = (0..UPLOADS_PER_SECRET_MAX).map(|_| open("good")).collect();
        assert_eq!(finish(open("good"), "0\r\n\r\n"), ("200".to_string(), Some(Upload::Ended)));
    }
}
