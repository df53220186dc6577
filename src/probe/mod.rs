//! The kinds of check, each in its own module, and the schedule that decides when they run.
//!
//! `run` dispatches on the [`CheckKind`]. The schedule, spool, link, timelines and alerts see only
//! the [`Sample`] that it returns, and the properties that the kind declares.

pub(crate) mod allowance;
mod datagram;
mod dns;
pub(crate) mod heartbeat;
pub(crate) mod hop;
pub(crate) mod http;
mod ping;
mod requests;
pub(crate) mod schedule;
pub mod tcp;

use std::net::IpAddr;

use crate::base::text::truncate;
use crate::base::units::{AddressFilter, Host};
use crate::model::{CheckKind, Failure, FailureKind, Mono, Sample, TEXT_LEN_MAX, Target, micros};
use crate::net::dial::LACKS_INTERFACE;
use crate::net::resolve::Resolver;
use crate::sys::clock;
use allowance::Allowance;

/// Everything that a check of any kind needs for one probe.
#[derive(Clone, Copy)]
pub(crate) struct ProbeRequest<'a> {
    pub resolver: &'a Resolver,
    /// The addresses that this agent may contact.
    pub reach: &'a AddressFilter,
    pub heartbeats: &'a heartbeat::Inbox,
    pub allowance: &'a Allowance,
    pub target: &'a Target,
    /// The number of retries allowed for this probe, which may be lower than the target's
    /// configured number.
    pub retries: u32,
    /// The scheduled start, from which lateness is measured.
    pub due: Mono,
    /// Whether this is the target's first probe.
    pub is_first: bool,
}

/// The outcome of a probe.
pub(crate) struct ProbeOutcome {
    pub sample: Sample,
    /// A caveat about a successful result, such as a redirect that was not followed.
    pub note: Option<String>,
}

/// Runs one probe of the target, and blocks until its result is known.
///
/// Other code relies on the following conventions, so every kind of check must follow them:
/// - A `Local` or `Unsupported` failure makes the target's state unknown. Any other failure means
///   that the target is down.
/// - [`Sample::measurement`] describes what the probe did. If it is `Unanswered`, the agent checks
///   its own network before it blames the target.
/// - `addr` is the address that was probed, if the target has a host name.
///
/// # Errors
///
/// Fails only if this host or the request's allowance lacks resources, such as file descriptors. If
/// the target is down, the function returns `Ok` with a failed [`Sample`].
pub(crate) fn run(request: ProbeRequest<'_>) -> Result<ProbeOutcome, String> {
    if matches!(request.target.address.host, Host::Ip(IpAddr::V6(ip)) if ip.is_unicast_link_local())
    {
        return Ok(skip(request, LACKS_INTERFACE.to_string()));
    }

    // The other kinds' functions are never inlined, because their variables would cost every thread
    // that waits for a TCP connection another page of stack.
    let mut note = None;
    let mut sample = match &request.target.kind {
        CheckKind::Tcp => tcp::run(request)?,
        CheckKind::Http(check) => {
            let outcome = http::run(request, check)?;
            note = outcome.note;
            outcome.sample
        }
        CheckKind::Ping => ping::run(request)?,
        CheckKind::Dns(check) => dns::run(request, check)?,
        CheckKind::Heartbeat(heartbeat) => heartbeat::run(request, heartbeat.secret_hash),
        CheckKind::Cron(cron) => heartbeat::run(request, cron.secret_hash),
    };

    complete_message(&mut sample, request);
    Ok(ProbeOutcome { sample, note })
}

/// Probes the target at its current addresses. Returns the result and the probe's last connection,
/// if any, which is still open.
pub(crate) fn probe_once(request: ProbeRequest<'_>) -> tcp::Probed {
    let ProbeRequest { resolver, reach, target, retries, due, .. } = request;
    match &target.kind {
        CheckKind::Tcp => tcp::probe_once(resolver, reach, target, retries, due, None),
        CheckKind::Http(check) => {
            let (outcome, connection) = http::probe_once(request, check)?;
            Ok((outcome.sample, connection))
        }
        _ => Ok((run(request)?.sample, None)),
    }
}

/// Returns the outcome of a check that can't run for this `reason`, which makes its target unknown.
#[inline(never)]
fn skip(request: ProbeRequest<'_>, reason: String) -> ProbeOutcome {
    let mut sample = start_sample(request.target, request.due);
    sample.failure = Some(Failure { why: FailureKind::Local, text: reason });
    // Report a DNS duration of zero rather than `None`. Managers interpret a `Local` failure that
    // has no DNS duration as "no name server responded".
    sample.phases.dns = Some(0);
    ProbeOutcome { sample, note: None }
}

/// Fits a failure's message into a record. If the name has several addresses, adds the one that was probed.
#[inline(never)]
pub(crate) fn complete_message(sample: &mut Sample, request: ProbeRequest<'_>) {
    let Some(failure) = &mut sample.failure else { return };
    let has_several = request.resolver.address_count(&request.target.address) > Some(1);
    let suffix = match sample.addr.as_ref().map(|addr| addr.ip().to_string()) {
        Some(ip) if has_several && !failure.text.contains(&ip) => format!(" (probed at {ip})"),
        _ => String::new(),
    };
    failure.text = truncate(&failure.text, TEXT_LEN_MAX - suffix.len()).to_string() + &suffix;
}

/// Returns a blank sample (no failure and no attempts yet) for a probe that was due at `due` and
/// starts now. The check then fills in its results.
fn start_sample(target: &Target, due: Mono) -> Sample {
    let sample = Sample::new(target.name.clone(), clock::wall());
    Sample { tries: 0, late_us: micros(clock::mono().since(due)), ..sample }
}
