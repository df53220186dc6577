//! Probes an HTTP target: sends its request, follows redirects, and checks the final response.
//!
//! Every connection, including those after a redirect, is opened by the TCP probe. Retries,
//! multiple addresses, `--allow`, `--deny` and the certificate rules therefore apply to all of
//! them. The result's phase timings come from the first connection that has each phase, and its
//! total time covers the whole redirect chain. Its certificate is the worst one in the chain.
//!
//! This file does the I/O. `navigation` decides which URL to request next, and `content` examines
//! the body.

mod challenge;
mod content;
mod cookies;
mod navigation;
mod unread_body;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use super::allowance::Allowance;
use super::schedule::Demand;
use super::tcp::cert_default::is_website;
use super::tcp::script_runner::{quoted, with_address};
use super::tcp::{self, OpenConnection, io_failure};
use super::{ProbeOutcome, ProbeRequest, skip};
use crate::base::units::{AddressFilter, AddressScope, HostPort, format_duration, format_size};
use crate::model::http::HttpCheck;
use crate::model::script::Script;
use crate::model::{Failure, FailureKind, Mono, Sample, Target, Tls, micros};
use crate::net::http::exchange::{
    self, ConnectionReader, ExchangeError, RESPONSE_HEAD_BYTES_MAX, Response,
};
use crate::net::http::message::{Framing, MessageError};
use crate::net::position;
use crate::sys::clock;
use content::ContentError;
use navigation::{Navigation, Next, Obstacle, Verdict};
use unread_body::{DRAIN_BYTES_MAX, UnreadBody};

/// Maximum number of bytes to quote in an error message when the response is not HTTP.
const EXCERPT_BYTES_MAX: usize = 40;
/// Headers, cookies and a URL up to this size are covered by the cost of every HTTP probe.
const SMALL_HEADS_BYTES_MAX: usize = 8 * 1024;
/// How many copies of them exist at most, as when a request is put together.
const HEAD_COPIES: usize = 4;
/// The size of the largest headers with a full jar of cookies and a URL.
const LARGE_HEADS_BYTES: usize = 1024 * 1024;

/// Runs a scheduled probe, and closes its last connection gracefully.
#[inline(never)]
pub(super) fn run(request: ProbeRequest<'_>, check: &HttpCheck) -> Result<ProbeOutcome, String> {
    let mut note = None;
    let ProbeRequest { resolver, target, due, .. } = request;
    let (sample, connection) = tcp::repeat_if_moved(resolver, target, due, &mut |due| {
        let (outcome, connection) = probe_once(ProbeRequest { due, ..request }, check)?;
        note = outcome.note;
        Ok((outcome.sample, connection))
    })?;
    Ok(ProbeOutcome { sample: tcp::finish(request, sample, connection), note })
}

/// Probes the target at its current addresses, and returns within its timeout. The caller must close the
/// last connection.
///
/// # Errors
///
/// Fails only if this host is out of file descriptors or memory.
pub fn probe_once(
    request: ProbeRequest<'_>,
    check: &HttpCheck,
) -> Result<(ProbeOutcome, Option<OpenConnection>), String> {
    let ProbeRequest { resolver, reach, target, retries, due, .. } = request;
    if let Some(reason) = &check.disabled {
        return Ok((skip(request, format!("disabled by the manager: {reason}")), None));
    }

    let deadline = clock::mono().after(target.timeout);
    let (mut sample, mut connection) =
        tcp::probe_once(resolver, reach, target, retries, due, None)?;
    let mut note = None;
    if sample.ok() {
        let connected_us = sample.us;
        let mut navigation = Navigation::new(target, check);
        let connected = sample.addr.as_deref();
        navigation.is_website = is_website(resolver, target, connected);
        navigation.is_device |= connected.is_some_and(|addr| !AddressScope::is_public(addr.ip()));
        let mut chain = Chain::new(request, check, deadline, navigation);
        let verdict = chain.follow(&mut sample, &mut connection)?;
        sample.phases.matched = verdict.is_ok().then_some(sample.us - connected_us);
        match verdict {
            Ok(caveat) => note = caveat,
            Err(failure) => sample.failure = Some(failure),
        }
    }
    Ok((ProbeOutcome { sample, note }, connection))
}

/// The state of one probe's sequence of HTTP requests, including redirects.
struct Chain<'a> {
    request: ProbeRequest<'a>,
    check: &'a HttpCheck,
    deadline: Mono,
    navigation: Navigation<'a>,
    /// The body of the latest response, if its headers have arrived.
    body: Option<UnreadBody>,
    /// When the latest response had all that the check asks for. What follows adds no latency.
    answered_at: Option<Mono>,
}

impl<'a> Chain<'a> {
    fn new(
        request: ProbeRequest<'a>,
        check: &'a HttpCheck,
        deadline: Mono,
        navigation: Navigation<'a>,
    ) -> Chain<'a> {
        Chain { request, check, deadline, navigation, body: None, answered_at: None }
    }

    /// Sends requests and follows redirects until the check passes or fails, starting on the
    /// open `connection`. The requests' durations are added to the sample, excluding the time
    /// spent closing connections.
    fn follow(
        &mut self,
        sample: &mut Sample,
        connection: &mut Option<OpenConnection>,
    ) -> Result<Verdict, String> {
        while let Some(open) = connection {
            let began = clock::mono();
            let next = self.fetch(open, began, &mut sample.phases.first_byte);
            if let Some(resource) = self.request.allowance.shortage() {
                return Err(resource.to_string());
            }
            sample.us += micros(self.answered_at.take().unwrap_or_else(clock::mono).since(began));
            let body = self.body.take();
            if let Next::Finish(verdict) = next {
                if let Some(body) = body {
                    body.plan_close(open);
                }
                return Ok(verdict);
            }
            if let Some(verdict) = self.reconnect(sample, connection)? {
                return Ok(verdict);
            }
        }
        Ok(Ok(None))
    }

    /// Sends the current request and evaluates its response. Sets `first_byte_us` if it is unset.
    fn fetch(
        &mut self,
        open: &mut OpenConnection,
        began: Mono,
        first_byte_us: &mut Option<u64>,
    ) -> Next {
        if let Err(failure) = self.navigation.check_plain_server(&open.connection.stream) {
            return self.fail(failure);
        }
        open.drain_limit = DRAIN_BYTES_MAX;
        open.connection.stream.deadline = self.deadline;
        let allowance = self.request.allowance;
        let kept_bytes = self.navigation.kept_bytes();
        if let Err(text) = charge_heads(allowance, kept_bytes) {
            return Next::Finish(Err(Failure { why: FailureKind::Local, text }));
        }
        let charge =
            |received| charge_heads(allowance, kept_bytes + received).map_err(io::Error::other);
        let response = self
            .navigation
            .with_request(|request| exchange::send(&mut open.connection, request, Some(&charge)));
        if matches!(response, Ok(_) | Err(ExchangeError::NotHttp(_))) {
            first_byte_us.get_or_insert_with(|| micros(clock::mono().since(began)));
        }
        let mut response = match response {
            Ok(response) => response,
            Err(error) => return self.fail(self.exchange_failure(error)),
        };

        let status = response.status;
        let may_follow = self.navigation.may_follow(status);
        let is_accepted = self.navigation.accepts(status);
        let needs_body = self.check.needs_body() && is_accepted;
        if !may_follow && !needs_body {
            self.answered_at = Some(clock::mono());
        }
        match response.read_headers() {
            // Tolerate truncated headers, because some devices close the connection instead of
            // sending the final blank line.
            Ok(()) | Err(MessageError::Truncated) => {}
            // The status has decided, so incomplete headers only cost the advice.
            Err(_) if !may_follow && !is_accepted => {}
            Err(error) => return self.fail(self.read_failure(error, "headers")),
        }
        self.body = Some(plan_body(&mut response, needs_body));

        // Ignore an empty `Location`, as browsers and curl do.
        let location = response.headers.get("location").filter(|location| !location.is_empty());
        if let Some(location) = location.filter(|_| may_follow) {
            return self.navigation.redirect(status, location, &response.headers, clock::wall());
        }
        if !is_accepted {
            return Next::Finish(self.navigation.evaluate_refusal(status, &response.headers));
        }
        match self.read_body(&mut response) {
            Ok(()) => Next::Finish(Ok(None)),
            Err(ContentError::Read(error)) => self.fail(self.read_failure(error, "body")),
            Err(ContentError::NoRoom(text)) => {
                Next::Finish(Err(Failure { why: FailureKind::Local, text }))
            }
            Err(ContentError::Unmet(failure)) => {
                Next::Finish(Err(self.navigation.explain_content(status, failure)))
            }
        }
    }

    /// Runs the check's tests of the content, and makes sure that the body doesn't break off.
    fn read_body(
        &mut self,
        response: &mut Response<ConnectionReader<'_>>,
    ) -> Result<(), ContentError> {
        let headers = self.check.needs_body().then(|| response.headers.clone());
        let mut body = response.body()?;
        body.source_mut().head_check = None;
        if let Some(headers) = headers {
            content::examine(self.check, &headers, &mut body, self.request.allowance)?;
        }
        self.answered_at.get_or_insert_with(clock::mono);
        if let Some(rest) = &mut self.body {
            rest.drain(&mut body, self.request.target.timeout)?;
        }
        Ok(())
    }

    /// Replaces `connection` with one to the current URL. Returns `None` on
    /// success, or the check's final verdict if the connection can't be made.
    fn reconnect(
        &self,
        sample: &mut Sample,
        connection: &mut Option<OpenConnection>,
    ) -> Result<Option<Verdict>, String> {
        let ProbeRequest { resolver, reach, target, retries, .. } = self.request;
        let mut certificate = Vec::new();
        if let Some(mut previous) = connection.take() {
            certificate = std::mem::take(&mut previous.connection.certificate);
            // Close the previous connection first, because some devices serve only one client at a
            // time.
            previous.connection.graceful_close.abandon();
            previous.close(self.deadline.since(clock::mono()));
        }

        let now = clock::mono();
        let hop = self.hop_target(self.deadline.since(now));
        // A server on the internet must not be able to send the agent into its own network.
        let hop_reach =
            if self.navigation.has_left_website() { &reach.public_only() } else { reach };
        let stakes = Some(self.navigation.stakes());
        let (hop_sample, next) = tcp::probe_once(resolver, hop_reach, &hop, retries, now, stakes)?;
        sample.us += hop_sample.us;
        sample.phases.tls = sample.phases.tls.or(hop_sample.phases.tls);
        *connection = next;
        if let Some(open) = connection {
            open.is_other_site = self.navigation.is_at_other_site();
        }
        match hop_sample.tls.filter(|tls| is_worse(tls, sample.tls.as_deref())) {
            Some(mut tls) => {
                if let Some(certificate) = &mut tls.certificate {
                    certificate.redirect = Some(self.navigation.describe_server());
                }
                sample.tls = Some(tls);
            }
            None => {
                if let Some(open) = connection {
                    // Callers expect the connection to hold the certificate that the sample describes.
                    open.connection.certificate = certificate;
                }
            }
        }

        let Some(mut failure) = hop_sample.failure else {
            return Ok(None);
        };
        if hop.address.host != target.address.host {
            // Redact the message, because its host name came from the server's redirect and may
            // contain a secret from our request.
            failure.text = self.check.redact(&failure.text);
        }
        let verdict = match failure.why {
            FailureKind::Unsupported => self.navigation.stop_at(Obstacle::UnsupportedTls, failure),
            FailureKind::Local if self.is_forbidden(&hop.address, reach) => {
                self.navigation.stop_at(Obstacle::Forbidden, failure)
            }
            FailureKind::Local if self.is_forbidden(&hop.address, hop_reach) => {
                self.navigation.stop_at(Obstacle::PrivateAddress, failure)
            }
            // The earlier requests in the redirect chain used up the probe's time. Report a
            // timeout, even if this connection failed with a local or DNS error.
            _ if now >= self.deadline => {
                let text = format!("the timeout of {} ran out", format_duration(target.timeout));
                Err(self.navigation.explain(Failure { why: FailureKind::Timeout, text }))
            }
            _ => Err(self.navigation.explain(failure)),
        };
        Ok(Some(verdict))
    }

    /// Returns a copy of the target that connects to the server of the current URL, with the given
    /// `timeout`.
    fn hop_target(&self, timeout: Duration) -> Target {
        let mut hop = self.request.target.clone();
        hop.address = self.navigation.endpoint();
        let settings = Arc::make_mut(&mut hop.settings);
        settings.timeout = timeout;
        settings.script = Script { steps: self.navigation.tls_step().into_iter().collect() };
        hop
    }

    /// Returns whether all resolved addresses of a host are outside `reach`.
    fn is_forbidden(&self, address: &HostPort, reach: &AddressFilter) -> bool {
        let ProbeRequest { resolver, target, .. } = self.request;
        let addrs = resolver.resolve(address, clock::mono()).unwrap_or_default();
        let mut usable = addrs.iter().filter(|addr| target.family.includes(addr.ip()));
        !addrs.is_empty() && usable.all(|addr| reach.denial_reason(addr.ip()).is_some())
    }

    /// Ends the probe because the current connection has failed.
    fn fail(&self, failure: Failure) -> Next {
        let failure = with_address(&self.navigation.endpoint(), failure);
        // If a redirect leads to a server that needs an unsupported TLS feature, treat it as a
        // redirect that can't be followed. This can happen even on an established connection,
        // because a TLS 1.3 server reports a missing client certificate only after the client has
        // finished its handshake.
        if failure.why == FailureKind::Unsupported && self.navigation.is_redirected() {
            return Next::Finish(self.navigation.stop_at(Obstacle::UnsupportedTls, failure));
        }
        Next::Finish(Err(self.navigation.explain(failure)))
    }

    /// Describes an error that occurred while sending the request or waiting for its response.
    fn exchange_failure(&self, error: ExchangeError) -> Failure {
        match error {
            ExchangeError::Send(error) => io_failure("send", &error),
            ExchangeError::Receive(MessageError::Truncated) => {
                Failure { why: FailureKind::Closed, text: "closed without a response".to_string() }
            }
            ExchangeError::Receive(error) => self.read_failure(error, "response"),
            // An HTTP/2 server starts with a SETTINGS frame on stream 0 (RFC 9113, section 3.4).
            ExchangeError::NotHttp(line) if matches!(line[..], [0, 0, _, 4, 0, 0, 0, 0, 0, ..]) => {
                let text = "the server speaks only HTTP/2, which this agent lacks".to_string();
                Failure { why: FailureKind::Unsupported, text }
            }
            ExchangeError::NotHttp(line) => {
                let line = self.check.redact(&String::from_utf8_lossy(&line));
                let text =
                    format!("expected HTTP, got {}", quoted(line.as_bytes(), EXCERPT_BYTES_MAX));
                Failure { why: FailureKind::Mismatch, text }
            }
        }
    }

    /// Describes an error while reading `part` of the response, such as "body".
    fn read_failure(&self, error: MessageError, part: &str) -> Failure {
        let (why, text) = match error {
            MessageError::Io(error) => match io_failure("read", &error) {
                Failure { why: FailureKind::Timeout, .. } => {
                    let timeout = format_duration(self.request.target.timeout);
                    (FailureKind::Timeout, format!("timed out waiting {timeout} for the {part}"))
                }
                failure => return failure,
            },
            MessageError::Truncated => {
                (FailureKind::Closed, format!("closed in the middle of the {part}"))
            }
            MessageError::TooLong => {
                let limit = format_size(RESPONSE_HEAD_BYTES_MAX as u64);
                (FailureKind::Mismatch, format!("the headers are larger than {limit}"))
            }
            MessageError::Malformed(what) => (FailureKind::Mismatch, format!("invalid {what}")),
        };
        Failure { why, text }
    }
}

/// Takes the memory for this many `bytes` of headers, cookies and URLs from the budget.
fn charge_heads(allowance: &Allowance, bytes: usize) -> Result<(), String> {
    if bytes <= SMALL_HEADS_BYTES_MAX {
        return Ok(());
    }
    allowance.require(head_demand(bytes), head_demand(bytes.max(LARGE_HEADS_BYTES)))
}

fn head_demand(bytes: usize) -> Demand {
    let head_kib = u16::try_from(bytes.div_ceil(1024) * HEAD_COPIES).unwrap_or(u16::MAX);
    Demand { head_kib, ..Demand::default() }
}

/// Decides how much to read of the body of `response`, besides what a content check needs.
fn plan_body(response: &mut Response<ConnectionReader<'_>>, is_examined: bool) -> UnreadBody {
    let stream = &response.connection().stream;
    let ends = stream.local().zip(stream.peer());
    let is_nearby = || ends.is_some_and(|(local, peer)| position::is_nearby(local, peer));
    let framing = response.framing().unwrap_or(Framing::Unmarked);
    UnreadBody::new(framing, &response.headers, is_examined, &is_nearby)
}

/// Returns whether the certificate of a later connection needs attention more urgently than the
/// worst one so far.
fn is_worse(later: &Tls, earlier: Option<&Tls>) -> bool {
    let now = clock::wall();
    match (&later.certificate, earlier.and_then(|tls| tls.certificate.as_ref())) {
        (Some(later), Some(earlier)) => later.is_worse_than(earlier, now),
        (Some(_), None) => true,
        (None, _) => earlier.is_none(),
    }
}

#[cfg(test)]
mod tests;
