//! Probes a ping target: runs `ping` for each of its [requests](super::requests).

use std::net::SocketAddr;

use super::requests::{Finding, Outcome, Requests};
use super::schedule::Demand;
use super::{ProbeRequest, datagram};
use crate::model::{Failure, FailureKind, Sample, Target};
use crate::net::ping::{EchoOutcome, EchoRequest, Ping, PingError};
use crate::sys::{child_process, clock};

#[inline(never)]
pub(super) fn run(request: ProbeRequest<'_>) -> Result<Sample, String> {
    let target = request.target;
    datagram::run(request, &|| format!("ping {}", target.address.host), &|requests| {
        send_echoes(request, requests)
    })
}

/// Sends echo requests until the result is known. Fails if this host lacks the resources to run `ping`.
fn send_echoes(request: ProbeRequest<'_>, mut requests: Requests) -> Result<Finding, String> {
    let ProbeRequest { target, allowance, .. } = request;
    let deadline = requests.deadline;
    let mut running: Vec<(usize, Ping)> = Vec::new();
    let mut sent_at = clock::mono();

    loop {
        let now = clock::mono();
        if let Some((index, addr)) = requests.take_due(now) {
            allowance.require(echoes(running.len() + 1), echoes(requests.count_max()))?;
            let request = EchoRequest { addr: addr.ip(), timeout: deadline.since(now), ttl: None };
            let scope_id = if let SocketAddr::V6(addr) = addr { addr.scope_id() } else { 0 };
            match Ping::start(request, scope_id) {
                Ok(ping) => running.push((index, ping)),
                Err(error) => {
                    return Ok(Finding {
                        addr,
                        tries: 0,
                        missed: 0,
                        outcome: to_outcome(target, Err(error))?,
                    });
                }
            }
            sent_at = now;
        }

        clock::sleep(if now < deadline {
            let idle = requests.wakes_at().since(clock::mono());
            child_process::poll_interval(now.since(sent_at)).min(idle)
        } else {
            child_process::poll_interval(now.since(deadline))
        });

        // Read the clock first, so that a reply isn't missed if this thread is held up in between.
        let now = clock::mono();
        while let Some((index, echo)) = take_finished(&mut running) {
            requests.record(index, to_outcome(target, echo)?, now);
        }
        if let Some(finding) = requests.finding(now) {
            return Ok(finding);
        }
    }
}

/// Returns the demand of `count` requests that are pending at once.
fn echoes(count: usize) -> Demand {
    Demand { extra_echoes: u8::try_from(count - 1).unwrap_or(u8::MAX), ..Demand::default() }
}

/// Removes the oldest request that has an outcome, and returns its index and that outcome.
fn take_finished(
    running: &mut Vec<(usize, Ping)>,
) -> Option<(usize, Result<EchoOutcome, PingError>)> {
    let mut pings = running.iter_mut().enumerate();
    let (position, echo) =
        pings.find_map(|(position, (_, ping))| Some((position, ping.poll()?)))?;
    Some((running.remove(position).0, echo))
}

/// Interprets what `ping` has found. Returns `Err` if this host lacks the resources to run it.
fn to_outcome(target: &Target, echo: Result<EchoOutcome, PingError>) -> Result<Outcome, String> {
    Ok(Outcome::unanswered(match echo {
        Ok(EchoOutcome::Reply(time)) if time <= target.timeout => {
            return Ok(Outcome { round_trip: Some(time), failure: None });
        }
        Ok(EchoOutcome::Reply(_) | EchoOutcome::Lost) => datagram::timed_out(target),
        Ok(EchoOutcome::Unreachable { reason: text, .. }) => {
            Failure { why: FailureKind::Unreachable, text }
        }
        Ok(EchoOutcome::TimeExceeded(router)) => {
            let text = format!("time to live exceeded, reported by {router}");
            Failure { why: FailureKind::Unreachable, text }
        }
        Err(PingError::Unusable(text)) => Failure { why: FailureKind::Local, text },
        Err(PingError::Exhausted(text)) => return Err(text),
    }))
}
