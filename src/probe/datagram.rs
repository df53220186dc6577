//! The steps that ping and DNS checks share: choosing addresses and filling in the result.
//!
//! Unlike TCP, these protocols don't retransmit, so each retry is a new [request](super::requests).

use std::time::Duration;

use super::requests::{Finding, Outcome, Requests};
use super::{ProbeRequest, start_sample};
use crate::base::units::format_duration;
use crate::model::{Failure, FailureKind, Sample, Target, micros};
use crate::net::dial::resolve_allowed;
use crate::sys::clock;

/// The maximum number of a host's addresses that one probe tries.
pub(super) const ADDRESSES_MAX: usize = 4;

/// Returns the failure for a target that has not replied within its timeout.
pub(super) fn timed_out(target: &Target) -> Failure {
    let text = format!("no answer within {}", format_duration(target.timeout));
    Failure { why: FailureKind::Timeout, text }
}

/// Resolves the target's host and has `send` make the requests to its addresses. `error_prefix` returns the start
/// of error messages, such as `ping printer`.
///
/// If the name has meanwhile resolved to a different address, the result is discarded and the probe
/// is repeated with the new address.
pub(super) fn run(
    request: ProbeRequest<'_>,
    error_prefix: &dyn Fn() -> String,
    send: &dyn Fn(Requests) -> Result<Finding, String>,
) -> Result<Sample, String> {
    let started = clock::mono();
    let sample = run_once(request, error_prefix, send)?;
    if sample.tries == 0 {
        return Ok(sample);
    }

    // Repeat the probe if the target's IP addresses have changed since it started. After a failure,
    // wait for a fresh DNS lookup to find out. After a success, check without waiting.
    let has_failed = !sample.ok();
    let wait = if has_failed { request.target.timeout / 2 } else { Duration::ZERO };
    let until = clock::mono().after(wait);
    let address = &request.target.address;
    if !request.resolver.wait_for_address_change(address, started, until, has_failed) {
        return Ok(sample);
    }
    let second = run_once(request, error_prefix, send)?;
    Ok(Sample { at: sample.at, late_us: sample.late_us, ..second })
}

/// Resolves the target's host, calls `send` once with the allowed addresses, and converts the
/// outcome into a sample. The sample has zero tries if nothing could be sent. Fails only if this
/// host lacks the resources for the probe.
fn run_once(
    request: ProbeRequest<'_>,
    error_prefix: &dyn Fn() -> String,
    send: &dyn Fn(Requests) -> Result<Finding, String>,
) -> Result<Sample, String> {
    let ProbeRequest { resolver, reach, target, retries, due, .. } = request;
    let mut sample = start_sample(target, due);
    let started = clock::mono();
    let deadline = started.after(target.timeout);
    let has_name = target.address.literal().is_none();

    let resolved = resolve_allowed(resolver, reach, &target.address, target.family, deadline);
    sample.us = micros(clock::mono().since(started));
    let mut resolved = match resolved {
        Ok(resolved) => resolved,
        Err(failure) => return Ok(Sample { failure: Some(failure), ..sample }),
    };
    if has_name {
        sample.phases.dns = Some(sample.us);
    }
    if resolved.allowed.is_empty() || clock::mono() >= deadline {
        let cause = if resolved.allowed.is_empty() {
            resolved.refusals.join(", ")
        } else {
            "no time left after name resolution".to_string()
        };
        let text = format!("{}: {cause}", error_prefix());
        return Ok(Sample { failure: Some(Failure { why: FailureKind::Local, text }), ..sample });
    }

    resolved.allowed.truncate(ADDRESSES_MAX);
    let usual = resolved.allowed[0];
    let missed = resolver.missed_requests(&target.address, usual);
    let requests = Requests::new(&resolved.allowed, missed, retries + 1, deadline, clock::mono());
    let Finding { addr, tries, missed, outcome: Outcome { round_trip, failure } } =
        send(requests).map_err(|cause| format!("{}: {cause}", error_prefix()))?;
    sample.tries = tries;
    sample.phases.first_byte = round_trip.map(micros);
    sample.us = micros(round_trip.unwrap_or(clock::mono().since(started)));
    if has_name {
        sample.addr = Some(Box::new(addr));
    }
    match failure {
        Some(Failure { why, text: cause }) => {
            let ip = if has_name { format!(" ({})", addr.ip()) } else { String::new() };
            sample.failure =
                Some(Failure { why, text: format!("{}{ip}: {cause}", error_prefix()) });
        }
        None => {
            resolver.set_missed_requests(&target.address, usual, missed);
            if missed == 0 {
                resolver.prefer_address(&target.address, addr);
            }
        }
    }
    Ok(sample)
}
