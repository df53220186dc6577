//! What is known of names, and what the errors of a lookup mean.
//!
//! Pure: the caller looks names up, and passes the time. Always: addresses hold until a name server
//! says something else. That a name leads nowhere holds only for whoever has just asked.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crate::error::plain;
use crate::model::{Mono, Why};

/// How long an answer is used before the name is looked up again.
pub const FRESH_FOR: Duration = Duration::from_secs(20);
/// A name that was looked up within this time is looked up again while its addresses are used.
const AT_HAND_FOR: Duration = Duration::from_secs(300);
/// Most addresses of a name, and most that are remembered because they have answered.
const ADDRS_MAX: usize = 32;

/// What std puts before the system's text.
const FRAME: &str = "failed to lookup address information: ";
/// What systems say when a name server has answered, and what that means. Without a network, macOS
/// says that no name exists, so its text is not here.
const ANSWERS: [(&str, &str); 7] = [
    // glibc; musl and FreeBSD 14; older FreeBSD and NetBSD; OpenBSD.
    ("name or service not known", NO_NAME),
    ("name does not resolve", NO_NAME),
    ("hostname nor servname provided, or not known", NO_NAME),
    ("name or service is not known", NO_NAME),
    // glibc and FreeBSD; musl; OpenBSD.
    ("no address associated with hostname", NO_ADDRESS),
    ("name has no usable address", NO_ADDRESS),
    ("no address associated with name", NO_ADDRESS),
];
/// The same for Windows: `WSAHOST_NOT_FOUND` and `WSANO_DATA`.
const CODES: [(i32, &str); 2] = [(11001, NO_NAME), (11004, NO_ADDRESS)];
const NO_NAME: &str = "there is no such name";
const NO_ADDRESS: &str = "the name has no address";

const SILENCE: &str = "no name server gave an answer";

/// What a name server says of a name.
#[derive(Debug, Clone, PartialEq, Eq)]
enum DnsAnswer {
    Addrs(Vec<IpAddr>),
    /// It leads nowhere, and why.
    Gone(&'static str),
}

/// What is known of one name.
#[derive(Debug, Default)]
pub struct CachedName {
    /// The last answer, and when it was first given.
    answer: Option<(DnsAnswer, Mono)>,
    /// Why the last lookup had none.
    silence: Option<String>,
    /// When that lookup ended.
    ended_at: Option<Mono>,
    /// Whether there is a lookup now.
    pub in_flight: bool,
    /// Where somebody has answered, the latest first.
    answered: Vec<SocketAddr>,
}

impl CachedName {
    /// Whether a lookup has ended at `since` or later.
    pub fn was_asked(&self, since: Mono) -> bool {
        self.ended_at.is_some_and(|at| at >= since)
    }

    /// Whether it should be looked up again.
    pub fn is_due(&self, now: Mono) -> bool {
        !self.in_flight && self.ended_at.is_none_or(|at| now.since(at) >= FRESH_FOR)
    }

    /// Whether it has addresses, as far as is known.
    pub fn is_known(&self) -> bool {
        matches!(self.answer, Some((DnsAnswer::Addrs(_), _)))
    }

    /// Whether they can be used without a new lookup.
    pub fn is_at_hand(&self, now: Mono) -> bool {
        self.is_known() && self.ended_at.is_some_and(|at| now.since(at) < AT_HAND_FOR)
    }

    /// Takes the result of a lookup.
    pub fn take(&mut self, found: io::Result<Vec<IpAddr>>, now: Mono) {
        self.in_flight = false;
        self.ended_at = Some(now);
        let answer = match found {
            Ok(found) if found.is_empty() => DnsAnswer::Gone(NO_ADDRESS),
            Ok(found) => {
                let mut addrs: Vec<IpAddr> = Vec::new();
                for addr in found {
                    if !addrs.contains(&addr) && addrs.len() < ADDRS_MAX {
                        addrs.push(addr);
                    }
                }
                DnsAnswer::Addrs(addrs)
            }
            Err(error) => match meaning(&error) {
                Ok(gone) => DnsAnswer::Gone(gone),
                Err(silence) => {
                    self.silence = Some(silence);
                    return;
                }
            },
        };
        let since = match &self.answer {
            Some((before, since)) if brings_nothing(before, &answer) => *since,
            _ => now,
        };
        self.silence = None;
        self.answer = Some((answer, since));
    }

    /// The addresses, the one first that answered last; else what somebody has learnt who has asked
    /// since then.
    pub fn addrs(&self, port: u16, since: Mono) -> Result<Vec<SocketAddr>, (Why, String)> {
        match (&self.answer, &self.silence) {
            (Some((DnsAnswer::Addrs(addrs), _)), _) => {
                let mut addrs: Vec<SocketAddr> =
                    addrs.iter().map(|ip| SocketAddr::new(*ip, port)).collect();
                let place = |addr: &SocketAddr| self.answered.iter().position(|a| a == addr);
                addrs.sort_by_key(|addr| place(addr).unwrap_or(ADDRS_MAX));
                Ok(addrs)
            }
            (Some((DnsAnswer::Gone(why), _)), None) if self.was_asked(since) => {
                Err((Why::Dns, why.to_string()))
            }
            (_, silence) => {
                Err((Why::Local, silence.clone().unwrap_or_else(|| SILENCE.to_string())))
            }
        }
    }

    /// Somebody has answered there.
    pub fn note_answer(&mut self, addr: SocketAddr) {
        self.answered.retain(|known| *known != addr);
        self.answered.insert(0, addr);
        self.answered.truncate(ADDRS_MAX);
    }

    /// Whether what was found since then does not count, as the name leads elsewhere by now. If it only has other
    /// addresses, that matters to whoever `has_failed`.
    pub fn has_moved(&self, since: Mono, has_failed: bool) -> bool {
        match &self.answer {
            Some((answer, at)) => {
                *at >= since && (has_failed || matches!(answer, DnsAnswer::Gone(_)))
            }
            None => false,
        }
    }
}

/// Whether an answer has only what the one before had.
fn brings_nothing(before: &DnsAnswer, answer: &DnsAnswer) -> bool {
    match (before, answer) {
        (DnsAnswer::Addrs(before), DnsAnswer::Addrs(addrs)) => {
            addrs.iter().all(|a| before.contains(a))
        }
        (DnsAnswer::Gone(_), DnsAnswer::Gone(_)) => true,
        _ => false,
    }
}

/// What a name server has said, if the error is its answer; else why there was none.
fn meaning(error: &io::Error) -> Result<&'static str, String> {
    let text = error.to_string();
    let text = text.strip_prefix(FRAME).unwrap_or(&text);
    let code = CODES.iter().find(|(code, _)| error.raw_os_error() == Some(*code));
    let known = || ANSWERS.iter().find(|(known, _)| text.eq_ignore_ascii_case(known));
    let answer = code.map(|(_, answer)| *answer).or_else(|| known().map(|(_, answer)| *answer));
    answer.ok_or_else(|| format!("{SILENCE}: {}", plain(text)))
}

#[cfg(test)]
mod tests;
