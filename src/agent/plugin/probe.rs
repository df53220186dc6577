//! The probe for the `check` command. It connects and evaluates the response with the same rules
//! and timing as the Nagios plugin `check_tcp`.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use super::arguments::{Check, PluginState};
use crate::base::text::truncate;
use crate::base::units::{HostPort, format_duration};
use crate::model::script::RESPONSE_BYTES_MAX;
use crate::model::{Certificate, Failure, FailureKind, Flaw, Mono, Tls, Wall};
use crate::net::tls::Offer;
use crate::probe::tcp::script_runner::{quoted, with_address};
use crate::probe::tcp::{InteractiveConnection, io_failure};
use crate::sys::clock;

/// How long to wait for more data once the server has started to respond.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit for the graceful close. It is short because it delays the plugin's output.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of bytes to append to the response before checking it for a match again.
const CHUNK_BYTES: usize = 1024;
/// Maximum number of bytes of a string to quote in an error message.
const SHOWN_BYTES_MAX: usize = 80;

/// The result of the probe.
#[derive(Debug, Default)]
pub struct CheckResult {
    /// The response time, excluding any `--delay`.
    pub took: Duration,
    pub tls: Option<Tls>,
    /// A server address that did not respond in time, causing the probe to try another one.
    pub slow: Option<SocketAddr>,
    /// Why the probe failed, or `None` on success. `--refuse` sets the plugin's exit status for
    /// [`FailureKind::Refused`], and `--mismatch` sets it for [`FailureKind::Mismatch`].
    pub failure: Option<Failure>,
    /// The `--verbose` trace, one step per line. Empty without that option.
    pub steps: String,
}

/// A probe in progress.
struct Probe<'c> {
    check: &'c Check,
    start: Mono,
    deadline: Mono,
    result: CheckResult,
}

/// Runs the probe and closes the connection gracefully. If the server rejects the offered TLS
/// ciphers, the probe is repeated once with all ciphers.
pub fn run_probe(check: &Check) -> CheckResult {
    let start = clock::mono();
    let deadline = start.after(check.timeout);
    let mut probe = Probe { check, start, deadline, result: CheckResult::default() };
    let endpoint = endpoint_text(check);
    probe.trace(format_args!("connect to {endpoint}"));
    match connect(check, deadline) {
        Err(failure) => probe.result.failure = Some(failure),
        Ok(mut client) => {
            let ip = client.peer.map_or_default(|(addr, _)| format!(" to {}", addr.ip()));
            probe.trace(format_args!("connected{ip}"));
            let mut outcome = probe.exchange(&mut client);
            if client.connection.is_offer_refused {
                probe.trace(format_args!("TLS handshake refused; reconnecting with all ciphers"));
                if let Ok(second) = connect(check, deadline) {
                    client = second;
                    client.connection.offer = Offer::Full;
                    outcome = probe.exchange(&mut client);
                }
            }
            probe.result.failure = outcome.err().map(|failure| with_address(&endpoint, failure));

            let now = clock::mono();
            probe.result.took = now.since(start).saturating_sub(client.paused);
            probe.result.slow = client.slow;
            client.close_within(deadline.since(now).min(CLOSE_TIMEOUT));
            probe.trace(format_args!("closed"));
        }
    }
    if let Some(failure) = probe.result.failure.clone() {
        probe.trace(format_args!("{}", failure.text));
    }
    probe.result
}

/// Formats the server's address for messages.
fn endpoint_text(check: &Check) -> String {
    if check.host.starts_with('/') {
        check.host.to_string()
    } else if check.host.contains(':') {
        format!("[{}]:{}", check.host, check.port)
    } else {
        format!("{}:{}", check.host, check.port)
    }
}

fn connect(check: &Check, until: Mono) -> Result<InteractiveConnection, Failure> {
    if check.host.starts_with('/') {
        return InteractiveConnection::connect_local(check.host, until);
    }
    let Ok(port @ 1..) = u16::try_from(check.port) else {
        let cause = if check.port == 0 { "-p PORT is missing" } else { "port out of range" };
        let text = format!("connect to {}: {cause}", endpoint_text(check));
        return Err(Failure { why: FailureKind::Refused, text });
    };
    InteractiveConnection::connect(&HostPort { host: check.host.into(), port }, check.family, until)
}

impl Probe<'_> {
    /// Performs the TLS handshake, if any, then sends the request, checks the response and sends the
    /// `--quit` text. The TLS details are stored in `result`.
    fn exchange(&mut self, client: &mut InteractiveConnection) -> Result<(), Failure> {
        let Probe { check, deadline, .. } = *self;
        client.connection.stream.deadline = deadline;
        if let Some(name) = &check.tls {
            let (tls, handshake) = client.connection.start_tls(name, false);
            if let Some(tls) = &tls {
                self.trace(format_args!("{} with {}", tls.version, tls.cipher));
                if let Some(Certificate { trust: Some(trust), .. }) = &tls.certificate {
                    self.trace(format_args!("its certificate {}", trust.description()));
                }
            }
            self.result.tls = tls;
            if !self.should_exchange(handshake)? {
                return Ok(());
            }
        }
        if let Some(text) = &check.send {
            self.send(client, text);
        }
        if !check.delay.is_zero() {
            clock::sleep(check.delay.min(deadline.since(clock::mono())));
            client.paused += check.delay;
            self.trace(format_args!("waited"));
            if clock::mono() >= deadline {
                return Err(Failure { why: FailureKind::Timeout, text: timeout_message(check) });
            }
        }

        let outcome = if check.wanted.texts.is_empty() { Ok(()) } else { self.receive(client) };
        let may_quit =
            outcome.as_ref().err().is_none_or(|failure| failure.why == FailureKind::Mismatch);
        if let Some(text) = &check.quit {
            // Don't send the `--quit` text if the server's protocol has its own command for ending the
            // session.
            if may_quit && !client.connection.graceful_close.overrides_script_goodbye() {
                self.send(client, text);
                client.connection.graceful_close.abandon();
            }
        }
        outcome
    }

    /// Returns whether to exchange data after the TLS handshake.
    ///
    /// There is no exchange if the certificate has already failed the check, or if the handshake is
    /// unsupported but the check needs only the certificate.
    fn should_exchange(&self, handshake: io::Result<()>) -> Result<bool, Failure> {
        let check = self.check;
        let tls = self.result.tls.as_ref();
        let has_certificate = tls.is_some_and(|tls| tls.certificate.is_some());
        let certificate_fails =
            has_certificate && check_expiry(check, tls, clock::wall()).0 != PluginState::Ok;
        let Err(error) = handshake else {
            return Ok(!certificate_fails);
        };

        let failure = io_failure("TLS", &error);
        if failure.why != FailureKind::Unsupported {
            // Report a failed handshake as `Closed`, which is always CRITICAL. With `Refused` or
            // `Mismatch`, the `--refuse` or `--mismatch` option could change the resulting state.
            return Err(Failure { why: FailureKind::Closed, ..failure });
        }
        let needs_exchange = check.send.is_some() || !check.wanted.texts.is_empty();
        if certificate_fails || (has_certificate && !needs_exchange) {
            return Ok(false);
        }
        Err(failure)
    }

    /// Sends `text`. A write error is only logged in the verbose trace, because the check will detect
    /// the missing response anyway.
    fn send(&mut self, client: &mut InteractiveConnection, text: &[u8]) {
        let quoted_text = quoted(text, RESPONSE_BYTES_MAX);
        match client.connection.send(text) {
            Ok(()) => self.trace(format_args!("sent {quoted_text}")),
            Err(error) => self.trace(format_args!("sent {quoted_text}: {error}")),
        }
    }

    /// Reads until the response matches or can no longer match.
    fn receive(&mut self, client: &mut InteractiveConnection) -> Result<(), Failure> {
        let Probe { check, deadline, .. } = *self;
        let mut response = Vec::new();
        loop {
            let idle_deadline =
                if response.is_empty() { deadline } else { clock::mono().after(IDLE_TIMEOUT) };
            client.connection.stream.deadline = deadline.min(idle_deadline);
            let received = match client.connection.receive() {
                Ok(received) if !received.is_empty() => received,
                end => {
                    let failure = end_of_response(check, &response, end.err());
                    self.trace(format_args!("end of response"));
                    return Err(failure);
                }
            };
            self.trace(format_args!("received {}", quoted(&received, RESPONSE_BYTES_MAX)));
            for chunk in received.chunks(CHUNK_BYTES) {
                let is_first = response.is_empty();
                response.extend_from_slice(chunk);
                let verdict = if check.bytes_max > 0 && response.len() >= check.bytes_max {
                    // The response has reached `--maxbytes`. Mimic `check_tcp`, which then ignores the
                    // content: the check passes if the first chunk alone reached the limit, and fails
                    // otherwise.
                    Some(is_first)
                } else {
                    match check.wanted.evaluate(&response) {
                        None if response.len() >= RESPONSE_BYTES_MAX => Some(false),
                        verdict => verdict,
                    }
                };
                match verdict {
                    Some(true) => {
                        self.trace(format_args!("response accepted"));
                        return Ok(());
                    }
                    Some(false) => {
                        return Err(unexpected(check, &response, FailureKind::Mismatch, ""));
                    }
                    None => {}
                }
            }
        }
    }

    /// Adds a timestamped step to the trace, if `--verbose` is set.
    fn trace(&mut self, step: fmt::Arguments) {
        if self.check.is_verbose {
            let spent = clock::mono().since(self.start).as_secs_f64();
            // Escape `|`, which monitoring systems would take as the start of the performance data.
            self.result.steps += &format!("{spent:.6} s: {step}\n").replace('|', "\\x7c");
        }
    }
}

/// Returns the failure for a response that ended without a match. `error` is `None` at EOF.
fn end_of_response(check: &Check, response: &[u8], error: Option<io::Error>) -> Failure {
    let (why, cause) = match error.map(|error| io_failure("read", &error)) {
        None => (FailureKind::Closed, "the connection closed".to_string()),
        Some(failure) if failure.why == FailureKind::Timeout => {
            (FailureKind::Timeout, timeout_message(check))
        }
        Some(failure) => (FailureKind::Closed, failure.text),
    };
    unexpected(check, response, why, &cause)
}

fn timeout_message(check: &Check) -> String {
    format!("got nothing within {}", format_duration(check.timeout))
}

/// Builds the failure for an unexpected response. If `response` is empty, `why` and `cause` give
/// the failure's kind and description. Otherwise, the kind is `Mismatch`.
fn unexpected(check: &Check, response: &[u8], why: FailureKind, cause: &str) -> Failure {
    let texts = check.wanted.texts.iter().map(|text| quoted(text, SHOWN_BYTES_MAX));
    let texts: Vec<String> = texts.collect();
    let wanted = texts.join(if check.wanted.all { " and " } else { " or " });
    let (why, actual) = if response.is_empty() {
        (why, cause.to_string())
    } else if check.is_jailed {
        (FailureKind::Mismatch, "got a different response".to_string())
    } else {
        (FailureKind::Mismatch, format!("got {}", quoted(response, SHOWN_BYTES_MAX)))
    };
    Failure { why, text: format!("expected {}, {actual}", truncate(&wanted, 2 * SHOWN_BYTES_MAX)) }
}

/// Checks the certificate's expiry if `-D` was given. Returns the state and a suffix for the
/// output.
pub fn check_expiry(check: &Check, tls: Option<&Tls>, now: Wall) -> (PluginState, String) {
    let Some((warning, critical)) = check.days else {
        return (PluginState::Ok, String::new());
    };
    let Some(Certificate { until, flaw, .. }) = tls.and_then(|tls| tls.certificate.as_ref()) else {
        return (PluginState::Unknown, ", its certificate can't be read".to_string());
    };
    let days_left = until.since(now).as_secs() / 86_400;
    let state = if days_left > warning {
        PluginState::Ok
    } else if days_left > critical {
        PluginState::Warning
    } else {
        PluginState::Critical
    };
    let expiry = if *flaw == Some(Flaw::Expired) {
        Flaw::Expired.description().to_string()
    } else {
        format!("ends in {days_left} days")
    };
    (state, format!(", its certificate {expiry}"))
}
