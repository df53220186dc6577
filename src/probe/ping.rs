//! Probes a ping target: sends echo requests until one is answered or the timeout has passed.

use std::net::SocketAddr;

use super::ProbeRequest;
use super::datagram::{self, Attempts, Finding};
use super::schedule::Demand;
use crate::model::{Failure, FailureKind, Sample, Target};
use crate::net::dial::RETRY_PAUSE;
use crate::net::ping::{EchoOutcome, EchoRequest, Ping, PingError};
use crate::sys::{child_process, clock};

/// An echo request whose `ping` process is still running.
struct PendingEcho {
    ping: Ping,
    addr: SocketAddr,
    /// The number of this request among those sent to the same address, starting at 1.
    number: u32,
}

#[inline(never)]
pub(super) fn run(request: ProbeRequest<'_>) -> Result<Sample, String> {
    let target = request.target;
    datagram::run(request, &|| format!("ping {}", target.address.host), &|attempts| {
        send_echoes(request, attempts)
    })
}

/// Sends echo requests to the addresses in round-robin order. Earlier requests stay pending while
/// later ones are sent, so a late reply still counts. The first request to each address is awaited
/// even beyond the deadline, because `ping` may have been slow to start.
///
/// Returns the first reply, or else the most informative failure. Fails if this host lacks the
/// resources to run `ping`.
fn send_echoes(request: ProbeRequest<'_>, attempts: Attempts<'_>) -> Result<Finding, String> {
    let ProbeRequest { target, allowance, .. } = request;
    let Attempts { addrs, rounds, deadline } = attempts;
    let interval = datagram::resend_interval(rounds * addrs.len() as u32, deadline);
    let mut unsent =
        (1..=rounds).flat_map(|number| addrs.iter().map(move |addr| (*addr, number))).peekable();
    let mut pending = Vec::new();
    let mut failed = None;
    let mut sent_at = clock::mono();
    let mut next_send = sent_at;

    loop {
        let now = clock::mono();
        if let Some((addr, number)) = unsent.next_if(|_| now >= next_send) {
            allowance.require(echoes(pending.len() + 1), echoes(rounds as usize * addrs.len()))?;
            let request = EchoRequest { addr: addr.ip(), timeout: deadline.since(now), ttl: None };
            let scope_id = if let SocketAddr::V6(addr) = addr { addr.scope_id() } else { 0 };
            match Ping::start(request, scope_id) {
                Ok(ping) => pending.push(PendingEcho { ping, addr, number }),
                Err(error) => return to_finding(target, addr, 0, Err(error)),
            }
            sent_at = now;
            next_send = now.after(interval);
        }

        let wakes_at = if unsent.peek().is_some() { next_send.min(deadline) } else { deadline };
        clock::sleep(if now < deadline {
            child_process::poll_interval(now.since(sent_at)).min(wakes_at.since(clock::mono()))
        } else {
            child_process::poll_interval(now.since(deadline))
        });

        while let Some((echo, outcome)) = take_finished(&mut pending) {
            let finding = to_finding(target, echo.addr, echo.number, outcome)?;
            if finding.failure.is_none() {
                return Ok(finding);
            }
            failed = Some(more_informative(failed, finding));
            if pending.is_empty() {
                // All requests sent so far have failed, so there is no reply to wait for. Send the
                // next request early.
                next_send = next_send.min(clock::mono().after(RETRY_PAUSE));
            }
        }

        let numbers = pending.iter().map(|echo| echo.number);
        let awaited = numbers.clone().chain(unsent.peek().map(|(_, number)| *number)).min();
        if awaited.is_none_or(|number| number > 1 && clock::mono() >= deadline) {
            let failed: Finding = failed.expect("the first request has ended");
            return Ok(Finding { tries: numbers.fold(failed.tries, u32::max), ..failed });
        }
    }
}

/// Returns the demand of `count` requests that are pending at once.
fn echoes(count: usize) -> Demand {
    Demand { extra_echoes: u8::try_from(count - 1).unwrap_or(u8::MAX), body_kib: 0 }
}

/// Removes and returns the oldest echo request that has an outcome, together with that
/// outcome.
fn take_finished(
    pending: &mut Vec<PendingEcho>,
) -> Option<(PendingEcho, Result<EchoOutcome, PingError>)> {
    let mut echoes = pending.iter_mut().enumerate();
    let (index, outcome) = echoes.find_map(|(index, echo)| Some((index, echo.ping.poll()?)))?;
    Some((pending.remove(index), outcome))
}

/// Converts the outcome of one echo request into a `Finding`, which holds the round-trip time or
/// the failure. Returns `Err` if this host lacks the resources to run `ping`.
fn to_finding(
    target: &Target,
    addr: SocketAddr,
    tries: u32,
    outcome: Result<EchoOutcome, PingError>,
) -> Result<Finding, String> {
    let mut round_trip = None;
    let failure = match outcome {
        Ok(EchoOutcome::Reply(time)) if time <= target.timeout => {
            round_trip = Some(time);
            None
        }
        Ok(EchoOutcome::Reply(_) | EchoOutcome::Lost) => Some(datagram::timed_out(target)),
        Ok(EchoOutcome::Unreachable { reason: text, .. }) => {
            Some(Failure { why: FailureKind::Unreachable, text })
        }
        Ok(EchoOutcome::TimeExceeded(router)) => {
            let text = format!("time to live exceeded, reported by {router}");
            Some(Failure { why: FailureKind::Unreachable, text })
        }
        Err(PingError::Unusable(text)) => Some(Failure { why: FailureKind::Local, text }),
        Err(PingError::Exhausted(text)) => return Err(text),
    };
    Ok(Finding { addr, tries, round_trip, failure })
}

/// Returns whichever of two failures reveals more about the target.
fn more_informative(earlier: Option<Finding>, later: Finding) -> Finding {
    let Some(earlier) = earlier else { return later };
    let tries = earlier.tries.max(later.tries);
    let chosen = if rank(&later) > rank(&earlier) { later } else { earlier };
    Finding { tries, ..chosen }
}

fn rank(finding: &Finding) -> u8 {
    match &finding.failure {
        Some(Failure { why: FailureKind::Local, .. }) => 0,
        // This is what `ping` prints for any IPv6 address on a host without IPv6.
        Some(Failure { text, .. }) if text == "network is unreachable" => 1,
        Some(Failure { why: FailureKind::Timeout, .. }) => 2,
        _ => 3,
    }
}
