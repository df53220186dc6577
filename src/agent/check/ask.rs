//! The probe of `check`: connects, talks and judges the answer as check_tcp does, and as soon. What it
//! expects has to come within two seconds after whatever came last.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use super::arguments::{Check, PluginState};
use crate::clock;
use crate::model::{Certificate, Failure, Flaw, Mono, Tls, Wall, Why};
use crate::probe::{Call, broken};
use crate::script::KEPT_BYTES_MAX;
use crate::talk::quoted;
use crate::text::cut;
use crate::tls::Offer;
use crate::units::{HostPort, duration_text};

/// How long more may take to come once something has come.
const PATIENCE: Duration = Duration::from_secs(2);
/// How long leaving may take: somebody waits for the result.
const LEAVE_WITHIN: Duration = Duration::from_secs(1);
/// So much of an answer is judged at a time.
const PART_BYTES: usize = 1024;
/// Most bytes of a text that an error shows.
const SHOWN_BYTES_MAX: usize = 80;

/// What a probe has found.
#[derive(Debug, Default)]
pub struct Probed {
    /// Without the delay that was asked for.
    pub took: Duration,
    pub tls: Option<Tls>,
    /// An address that did not answer quickly.
    pub slow: Option<SocketAddr>,
    /// With [`Why::Refused`] there is no connection, with [`Why::Mismatch`] another answer.
    pub failure: Option<Failure>,
    /// What was done, a line each, if that was asked for.
    pub steps: String,
}

/// The steps, each with the time since the first one.
struct Trace {
    began: Mono,
    text: Option<String>,
}

impl Trace {
    fn add(&mut self, step: fmt::Arguments) {
        let spent = clock::mono().since(self.began).as_secs_f64();
        if let Some(text) = &mut self.text {
            // A bar would begin performance data.
            text.push_str(&format!("{spent:.6} s: {step}\n").replace('|', "\\x7c"));
        }
    }
}

/// Makes the probe, and leaves the server.
pub fn ask(check: &Check) -> Probed {
    let began = clock::mono();
    let until = began.after(check.timeout);
    let mut steps = Trace { began, text: check.is_verbose.then(String::new) };
    let mut seen = Probed::default();
    let to = place(check);
    steps.add(format_args!("connect to {to}"));
    match connect(check, until) {
        Err(failure) => seen.failure = Some(failure),
        Ok(mut call) => {
            let ip = call.peer.map(|(addr, _)| format!(" to {}", addr.ip())).unwrap_or_default();
            steps.add(format_args!("connected{ip}"));
            let mut talked = talk(check, &mut call, until, &mut seen, &mut steps);
            if call.line.is_offer_refused {
                steps.add(format_args!("TLS was refused; connect again and offer all ciphers"));
                if let Ok(second) = connect(check, until) {
                    call = second;
                    call.line.offer = Offer::Full;
                    talked = talk(check, &mut call, until, &mut seen, &mut steps);
                }
            }
            seen.failure = talked.err().map(|Failure { why, text }| Failure {
                why,
                text: format!("talk to {to}: {text}"),
            });
            let now = clock::mono();
            seen.took = now.since(began).saturating_sub(call.paused);
            seen.slow = call.slow;
            call.leave_within(until.since(now).min(LEAVE_WITHIN));
            steps.add(format_args!("closed"));
        }
    }
    if let Some(failure) = &seen.failure {
        steps.add(format_args!("{}", failure.text));
    }
    seen.steps = steps.text.unwrap_or_default();
    seen
}

/// The server, for people.
fn place(check: &Check) -> String {
    match (check.host.starts_with('/'), check.host.contains(':')) {
        (true, _) => check.host.to_string(),
        (_, true) => format!("[{}]:{}", check.host, check.port),
        _ => format!("{}:{}", check.host, check.port),
    }
}

fn connect(check: &Check, until: Mono) -> Result<Call, Failure> {
    if check.host.starts_with('/') {
        return Call::connect_local(check.host, until);
    }
    let port = u16::try_from(check.port).ok().filter(|port| *port > 0).ok_or_else(|| {
        let cause = if check.port == 0 { "-p PORT is missing" } else { "there is no such port" };
        Failure { why: Why::Refused, text: format!("connect to {}: {cause}", place(check)) }
    })?;
    Call::connect(&HostPort { host: check.host.into(), port }, check.family, until)
}

fn talk(
    check: &Check,
    call: &mut Call,
    until: Mono,
    seen: &mut Probed,
    steps: &mut Trace,
) -> Result<(), Failure> {
    call.line.stream.deadline = until;
    if let Some(name) = &check.tls {
        let (tls, handshake) = call.line.begin(name, false);
        if let Some(tls) = &tls {
            steps.add(format_args!("{} with {}", tls.version, tls.cipher));
            if let Some(trust) = tls.certificate.as_ref().and_then(|certificate| certificate.trust)
            {
                steps.add(format_args!("its certificate {}", trust.about()));
            }
        }
        seen.tls = tls;
        if !may_talk(check, seen, handshake)? {
            return Ok(());
        }
    }
    if let Some(text) = &check.send {
        say(call, text, steps);
    }
    if !check.delay.is_zero() {
        clock::sleep(check.delay.min(until.since(clock::mono())));
        call.paused += check.delay;
        steps.add(format_args!("waited"));
        if clock::mono() >= until {
            return Err(Failure { why: Why::Timeout, text: silence(check) });
        }
    }
    let is_heard = !check.wanted.texts.is_empty();
    let heard = if is_heard { hear(check, call, until, steps) } else { Ok(()) };
    let is_answered = heard.as_ref().err().is_none_or(|failure| failure.why == Why::Mismatch);
    if let Some(text) = check.quit.as_ref().filter(|_| is_answered) {
        // Of some servers, only the probe knows how to leave them.
        if !call.line.leave.knows_better() {
            say(call, text, steps);
            call.line.leave.fall_silent();
        }
    }
    heard
}

/// Whether to talk inside TLS after this handshake: not if the certificate decides the result, or is
/// all that can be had.
fn may_talk(check: &Check, seen: &Probed, handshake: io::Result<()>) -> Result<bool, Failure> {
    let failure = handshake.map_err(|error| broken("TLS", &error)).err();
    let is_read = seen.tls.as_ref().is_some_and(|tls| tls.certificate.is_some());
    let is_bad = is_read && validity(check, seen.tls.as_ref(), clock::wall()).0 != PluginState::Ok;
    let is_enough = is_bad || is_read && check.send.is_none() && check.wanted.texts.is_empty();
    match failure {
        // It counts neither as refused nor as another answer.
        Some(failure) if failure.why != Why::Unsupported => {
            Err(Failure { why: Why::Closed, ..failure })
        }
        Some(failure) if !is_enough => Err(failure),
        failure => Ok(failure.is_none() && !is_bad),
    }
}

/// What is lost shows in what comes back.
fn say(call: &mut Call, text: &[u8], steps: &mut Trace) {
    let outcome = call.line.send(text).err().map(|error| format!(": {error}"));
    let outcome = outcome.unwrap_or_default();
    steps.add(format_args!("sent {}{outcome}", quoted(text, KEPT_BYTES_MAX)));
}

/// Reads until the answer is there, or until none can come any more.
fn hear(check: &Check, call: &mut Call, until: Mono, steps: &mut Trace) -> Result<(), Failure> {
    let mut heard = Vec::new();
    loop {
        let patience = if heard.is_empty() { until } else { clock::mono().after(PATIENCE) };
        call.line.stream.deadline = until.min(patience);
        let came = match call.line.hear() {
            Ok(came) if !came.is_empty() => came,
            end => {
                let failure = ended(check, &heard, end.err());
                steps.add(format_args!("nothing more came"));
                return Err(failure);
            }
        };
        steps.add(format_args!("heard {}", quoted(&came, KEPT_BYTES_MAX)));
        for part in came.chunks(PART_BYTES) {
            let is_first = heard.is_empty();
            heard.extend_from_slice(part);
            let verdict = match heard.len() {
                // So much is enough, whatever it is.
                len if check.bytes_max > 0 && len >= check.bytes_max => Some(is_first),
                len => check.wanted.judge(&heard).or((len >= KEPT_BYTES_MAX).then_some(false)),
            };
            match verdict {
                Some(true) => {
                    steps.add(format_args!("that is enough"));
                    return Ok(());
                }
                Some(false) => return Err(unexpected(check, &heard, Why::Mismatch, "")),
                None => {}
            }
        }
    }
}

/// The failure if nothing comes after these bytes, with the error that ended it.
fn ended(check: &Check, heard: &[u8], error: Option<io::Error>) -> Failure {
    let (why, cause) = match error.map(|error| broken("read", &error)) {
        None => (Why::Closed, "the connection closed".to_string()),
        Some(failure) if failure.why == Why::Timeout => (Why::Timeout, silence(check)),
        Some(failure) => (Why::Closed, failure.text),
    };
    unexpected(check, heard, why, &cause)
}

fn silence(check: &Check) -> String {
    format!("got nothing within {}", duration_text(check.timeout))
}

/// The failure after these bytes. Without any, it is why none came.
fn unexpected(check: &Check, heard: &[u8], why: Why, cause: &str) -> Failure {
    let texts = check.wanted.texts.iter().map(|text| quoted(text, SHOWN_BYTES_MAX));
    let texts: Vec<String> = texts.collect();
    let wanted = texts.join(if check.wanted.all { " and " } else { " or " });
    let (why, found) = match (heard, check.is_jailed) {
        ([], _) => (why, cause.to_string()),
        (_, true) => (Why::Mismatch, "got another answer".to_string()),
        _ => (Why::Mismatch, format!("got {}", quoted(heard, SHOWN_BYTES_MAX))),
    };
    Failure { why, text: format!("expected {}, {found}", cut(&wanted, 2 * SHOWN_BYTES_MAX)) }
}

/// What the certificate is worth, if that was asked for, with a text about it.
pub fn validity(check: &Check, tls: Option<&Tls>, now: Wall) -> (PluginState, String) {
    let Some((warning, critical)) = check.days else {
        return (PluginState::Ok, String::new());
    };
    let Some(Certificate { until, flaw, .. }) = tls.and_then(|tls| tls.certificate.as_ref()) else {
        return (PluginState::Unknown, ", its certificate can't be read".to_string());
    };
    let left = until.since(now).as_secs() / 86_400;
    let state = match left {
        0 => PluginState::Critical,
        _ if left > warning => PluginState::Ok,
        _ if left > critical => PluginState::Warning,
        _ => PluginState::Critical,
    };
    let expired = flaw.filter(|flaw| *flaw == Flaw::Expired);
    let ends = expired.map_or(format!("ends in {left} days"), |flaw| flaw.about().to_string());
    (state, format!(", its certificate {ends}"))
}
