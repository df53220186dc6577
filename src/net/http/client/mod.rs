//! One POST: connect, send, read what the server says, say goodbye. The deadline covers it all,
//! name resolution too.

use std::io;
use std::time::Duration;

use super::reply::reason;
use crate::base::error::{Context, Error, Result, plain};
use crate::base::units::{HttpUrl, duration_text, micros, parse_http_date, parse_seconds};
use crate::model::Wall;
use crate::net::connection::Connection;
use crate::net::dial::dial_once;
use crate::net::resolve::Resolver;
use crate::sys::clock;

/// How long the rest of an answer is waited for, once its status is known: it may ask for a pause.
const REST_WAIT_MAX: Duration = Duration::from_secs(1);
const ANSWER_BYTES_MAX: usize = 8 * 1024;

const PAUSE_MAX: Duration = Duration::from_secs(3600);

/// What follows if something may not have been taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retry {
    /// The same again, after this pause.
    Again(Duration),
    /// The same would always be refused. Less of it, or something else, may be taken.
    Less,
    /// The same would always be refused. Something else may be taken.
    SomethingElse,
    /// Nothing more: the receiver is gone for good.
    Nothing,
}

/// Why something may not have been taken, and what follows.
#[derive(Debug, PartialEq, Eq)]
pub struct Failed {
    pub error: Error,
    pub next: Retry,
}

impl From<Error> for Failed {
    fn from(error: Error) -> Failed {
        Failed { error, next: Retry::Again(Duration::ZERO) }
    }
}

/// The statuses with which a service refuses for good, as its own documents say.
#[derive(Debug, Clone, Copy, Default)]
pub struct Refusals {
    /// What was posted.
    pub content: &'static [u16],
    /// Whatever is posted there.
    pub everything: &'static [u16],
}

impl Refusals {
    fn next(self, status: u16, pause: Duration) -> Retry {
        match status {
            _ if self.everything.contains(&status) => Retry::Nothing,
            // RFC 9110, section 15.5.14.
            413 => Retry::Less,
            _ if self.content.contains(&status) => Retry::SomethingElse,
            _ => Retry::Again(pause),
        }
    }
}

/// Posts `body` to `url` within `timeout`; `headers` are names and values beside those that
/// every request has. Errors: `post to http://HOST: ` and why it may not have taken that; neither the path nor
/// a word of the server's, which may be secret.
pub fn post(
    resolver: &Resolver,
    url: &HttpUrl,
    headers: &[(&str, &str)],
    body: &[u8],
    timeout: Duration,
    refusals: Refusals,
) -> Result<(), Failed> {
    let doing = || format!("post to {}", url.origin());
    let request = [head(url, headers, body.len()).as_bytes(), body].concat();
    let heard = exchange(resolver, url, &request, timeout).context(doing)?;
    let status = status(&heard).ok_or_else(|| Error::new(format!("{}: expected HTTP", doing())))?;
    if status / 100 == 2 {
        return Ok(());
    }
    let text = format!("{}: answered {status} {}", doing(), reason(status));
    let error = Error::new(text.trim_end().to_string() + &moved(&heard, url));
    Err(Failed { error, next: refusals.next(status, pause(&heard, clock::wall())) })
}

fn head(url: &HttpUrl, headers: &[(&str, &str)], body_len: usize) -> String {
    let origin = url.origin();
    let mut out = format!(
        "POST {} HTTP/1.1\r\nHost: {}\r\nUser-Agent: tcpmon/{}\r\nConnection: close\r\nContent-Length: {body_len}\r\n",
        url.target,
        origin.split_once("://").map_or("", |(_, host)| host),
        env!("CARGO_PKG_VERSION"),
    );
    for (name, value) in headers {
        out += &format!("{name}: {value}\r\n");
    }
    out + "\r\n"
}

fn exchange(
    resolver: &Resolver,
    url: &HttpUrl,
    request: &[u8],
    timeout: Duration,
) -> Result<Vec<u8>, String> {
    let deadline = clock::mono().after(timeout);
    let dialled = dial_once(resolver, &url.address, deadline);
    let mut line = Connection::new(dialled.outcome.map_err(|failure| failure.text)?);
    let broken = |error: io::Error| match error.kind() {
        io::ErrorKind::TimedOut => format!("timed out after {}", duration_text(timeout)),
        _ => plain(&error.to_string()),
    };
    if url.is_secure {
        line.begin_trusted(&url.address.host.to_string()).map_err(|failure| failure.text)?;
    }
    let sent = line.send(request);
    let mut heard = Vec::new();
    let is_heard = hear(&mut line, &mut heard, |heard| final_answer(heard).contains(&b'\n'));
    // A server may refuse and close before it has read everything: its answer comes first.
    match (is_heard, sent) {
        (Ok(()), _) if !heard.is_empty() => {}
        (_, Err(error)) | (Err(error), _) => return Err(broken(error)),
        _ => return Err("closed without an answer".to_string()),
    }
    if status(&heard).is_some_and(|status| status / 100 != 2) {
        line.stream.deadline = line.stream.deadline.min(clock::mono().after(REST_WAIT_MAX));
        // What came before it broke off says enough.
        let _ = hear(&mut line, &mut heard, |_| false);
    }
    let _ = line.end();
    line.stream.finish();
    Ok(heard)
}

/// What was heard, without answers that only say that another one follows, such as `100 Continue` (RFC 9110, section
/// 15.2).
fn final_answer(heard: &[u8]) -> &[u8] {
    let is_early = heard.starts_with(b"HTTP/1.") && heard.get(8..10) == Some(b" 1");
    let end = heard.windows(4).position(|bytes| bytes == b"\r\n\r\n");
    match end {
        _ if !is_early => heard,
        Some(end) => final_answer(&heard[end + 4..]),
        None => &[],
    }
}

/// The status in the first line: `HTTP/1.1 200 OK` (RFC 9112, section 4).
fn status(heard: &[u8]) -> Option<u16> {
    let digits = final_answer(heard).strip_prefix(b"HTTP/1.")?.get(2..5)?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}

/// Where a redirect leads, which is not followed. The path may be a secret.
fn moved(heard: &[u8], from: &HttpUrl) -> String {
    let mut headers =
        final_answer(heard).split(|byte| *byte == b'\n').take_while(|line| line.len() > 1);
    let place = headers.find_map(|header| {
        let (name, place) = std::str::from_utf8(header).ok()?.split_once(':')?;
        name.eq_ignore_ascii_case("location").then(|| place.trim().parse::<HttpUrl>().ok())
    });
    match place {
        Some(Some(url)) if url.origin() != from.origin() => {
            format!(": it is at {} now", url.origin())
        }
        Some(_) => ": it has another path now".to_string(),
        None => String::new(),
    }
}

/// What `Retry-After` asks for, as seconds or as a date (RFC 9110, section 10.2.3), or the JSON of Discord and
/// Telegram.
fn pause(heard: &[u8], now: Wall) -> Duration {
    let heard = String::from_utf8_lossy(heard).to_ascii_lowercase();
    let after = |key| Some(heard.split_once(key)?.1.trim_start());
    let seconds =
        |text: &str| parse_seconds(text.split(|c: char| !c.is_ascii_digit() && c != '.').next()?);
    let date = |text: &str| Some(parse_http_date(text.lines().next()?)?.since(now));
    let (header, body) = (after("\nretry-after:"), after("\"retry_after\":"));
    let all = [header.and_then(seconds), header.and_then(date), body.and_then(seconds)];
    let pause = all.into_iter().flatten().max().unwrap_or_default().min(PAUSE_MAX);
    Duration::from_secs(micros(pause).div_ceil(1_000_000))
}

fn hear(
    line: &mut Connection,
    heard: &mut Vec<u8>,
    enough: impl Fn(&[u8]) -> bool,
) -> io::Result<()> {
    while !enough(heard) && heard.len() < ANSWER_BYTES_MAX {
        match line.hear()? {
            bytes if bytes.is_empty() => break,
            bytes => heard.extend(bytes),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
