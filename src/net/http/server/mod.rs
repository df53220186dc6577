//! Answering HTTP/1.1, one request a connection, and streams of events (HTML standard, section
//! 9.2, server-sent events).
//!
//! The handler decides what is answered. It runs on the connection's own thread, so a slow reader
//! delays nobody else.

use std::io::{self, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::access::Access;
use super::reply::{EVENTS, Reply};
use super::request::{self, Method, Request};
use crate::base::error::Result;
use crate::net::connection_limiter::{ConnectionLimiter, Pass};
use crate::net::listen;
use crate::net::stream::TimedStream;
use crate::sys::clock;
use crate::sys::log::{self, LogLimit};

/// Most connections at once, and most more from addresses that have shown the token.
const CONNECTIONS_MAX: usize = 256;
const RESERVED_MAX: usize = 32;
/// Most more that wait for a place, on threads of their own. Beyond them, connections wait in the kernel.
const WAITING_MAX: usize = 32;
const STREAMS_MAX: usize = 192;
/// Most failures that are logged in a minute.
const FAILURE_LINES_MAX: usize = 5;
const REQUEST_WITHIN: Duration = Duration::from_secs(10);
/// A reader gets this long for an answer, and a second more for so many bytes of it.
const SEND_WITHIN: Duration = Duration::from_secs(30);
const SEND_BYTES_PER_S: usize = 16 * 1024;
/// A reader that takes longer than this is idle: others may get its place.
const READ_WITHIN: Duration = Duration::from_secs(2);

pub enum Answer {
    Whole(Reply),
    /// Events, until the function ends or the client is gone.
    Events(Box<EventSource>),
}

type EventSource = dyn FnOnce(&mut Events) -> io::Result<()>;

impl From<Reply> for Answer {
    fn from(reply: Reply) -> Answer {
        Answer::Whole(reply)
    }
}

pub struct Events(TimedStream);

impl Events {
    /// Sends one event. `data` may have several lines.
    pub fn send(&mut self, name: &str, data: &str) -> io::Result<()> {
        let data = data.replace('\n', "\ndata: ");
        send(&mut self.0, format!("event: {name}\ndata: {data}\n\n").as_bytes())
    }
}

#[derive(Debug, Default)]
struct Served {
    streams: AtomicUsize,
    failures: Mutex<LogLimit>,
}

/// Answers requests for as long as the process lives, and so many slow ones more. Returns the bound address.
pub fn start<H>(access: &Arc<Access>, slow: usize, handler: H) -> Result<SocketAddr>
where
    H: Fn(&Request) -> Answer + Send + Sync + 'static,
{
    let (addr, access, served) = (access.listen, Arc::clone(access), Served::default());
    // Browsers close connections all the time: that is nothing for the log.
    let door = ConnectionLimiter::new(CONNECTIONS_MAX + slow, RESERVED_MAX, |_| {});
    let threads_max = CONNECTIONS_MAX + slow + RESERVED_MAX + WAITING_MAX;
    listen::start(addr, "http", threads_max, move |stream, peer| {
        let stream = Arc::new(stream);
        if let Some(pass) = door.admit(&stream, peer) {
            // Whoever leaves early has had what it wanted.
            let _ = connection(stream, &pass, &access, &served, &handler);
        }
    })
}

fn connection(
    stream: Arc<TcpStream>,
    pass: &Pass,
    access: &Access,
    served: &Served,
    handler: &dyn Fn(&Request) -> Answer,
) -> io::Result<()> {
    let stream = TimedStream::new(stream, clock::mono().after(REQUEST_WITHIN));
    let mut source = BufReader::new(stream);
    let request = request::read(&mut source, pass.peer.ip());
    pass.set_idle(None);
    let has_token = request.as_ref().is_ok_and(|request| access.has_token(request));
    pass.proved(has_token);
    let (answer, method) = match request {
        Ok(request) => (handler(&request), request.method),
        Err(Some(refusal)) => (refusal.into(), Method::Get),
        Err(None) => return Ok(()),
    };
    let mut stream = source.into_inner();
    let (reply, run) = match answer {
        Answer::Whole(reply) => (reply, None),
        Answer::Events(_) if served.streams.load(Ordering::Relaxed) >= STREAMS_MAX => {
            (Reply::text(503, "too many pages are open"), None)
        }
        Answer::Events(run) => (Reply::new(EVENTS, ""), Some(run)),
    };
    if let Some(cause) = &reply.cause {
        let mut limit = served.failures.lock().expect("failures");
        let line = limit.allow(format!("http: {cause}"), FAILURE_LINES_MAX, clock::mono());
        line.into_iter().for_each(log::line);
    }
    let head = reply.head(clock::wall());
    let mut bytes = if method == Method::Head { Vec::new() } else { reply.body };
    // A copy of a large body would take as much memory again.
    bytes.splice(..0, head.into_bytes());
    pass.set_idle(Some(clock::mono().after(READ_WITHIN)).filter(|_| !has_token));
    send(&mut stream, &bytes)?;
    if let Some(run) = run.filter(|_| method == Method::Get) {
        served.streams.fetch_add(1, Ordering::Relaxed);
        pass.set_idle(None);
        // The connection closes after the count went down, so that a client can open the next one.
        let mut events = Events(stream);
        let ended = run(&mut events);
        served.streams.fetch_sub(1, Ordering::Relaxed);
        return ended;
    }
    stream.finish();
    Ok(())
}

fn send(out: &mut TimedStream, bytes: &[u8]) -> io::Result<()> {
    let more = Duration::from_secs((bytes.len() / SEND_BYTES_PER_S) as u64);
    out.deadline = clock::mono().after(SEND_WITHIN + more);
    out.write_all(bytes)
}

#[cfg(test)]
mod tests;
