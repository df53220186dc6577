//! Probes a DNS target: asks a name server one question, and checks the records in its reply.

use std::io;
use std::net::SocketAddr;

use super::ProbeRequest;
use super::datagram::{self, Attempts, Finding};
use crate::base::error::tidy_os_message;
use crate::base::text::{escape, format_list};
use crate::model::{DnsCheck, Failure, FailureKind, Mono, Sample, Target};
use crate::net::dial::{failure_kind_of, is_exhaustion};
use crate::net::dns::transport::{self, UdpClient};
use crate::net::dns::{Answers, Query, Reply, ResponseCode};
use crate::sys::clock;

/// The maximum number of unexpected records that a failure lists.
const LISTED_RECORDS_MAX: usize = 4;

/// Some servers fail or ignore queries about other zones than their own.
const UNNAMED_HINT: &str = "; to ask for a name, write dns://SERVER/NAME";

/// A query that has been sent over UDP.
struct SentQuery {
    query: Query,
    at: Mono,
}

/// A complete reply to one of the queries of a probe.
struct Response {
    /// The index of the query that this reply answers. Queries are numbered in the order they were
    /// sent.
    index: usize,
    reply: Reply,
    message: Vec<u8>,
}

#[inline(never)]
pub(super) fn run(request: ProbeRequest<'_>, check: &DnsCheck) -> Result<Sample, String> {
    let target = request.target;
    let error_prefix =
        || format!("query {} {} at {}", check.name, check.record_type, target.address);
    datagram::run(request, &error_prefix, &|attempts| ask_addresses(target, check, attempts))
}

/// Queries the server's addresses in turn until one replies. Each address gets an equal share of
/// the time.
fn ask_addresses(
    target: &Target,
    check: &DnsCheck,
    attempts: Attempts<'_>,
) -> Result<Finding, String> {
    let mut remaining = attempts.addrs;
    loop {
        let now = clock::mono();
        let deadline = now.after(attempts.deadline.since(now) / remaining.len() as u32);
        let mut finding = ask_address(target, check, remaining[0], attempts.rounds, deadline)?;
        remaining = &remaining[1..];
        if finding.round_trip.is_some() || remaining.is_empty() {
            if let Some(failure) = finding.failure.as_mut().filter(|_| !check.is_named) {
                failure.text += UNNAMED_HINT;
            }
            return Ok(finding);
        }
    }
}

/// Queries one address up to `rounds` times over UDP, and evaluates its reply. If the reply is
/// truncated, the query is repeated over TCP. Fails if this host has run out of sockets.
fn ask_address(
    target: &Target,
    check: &DnsCheck,
    addr: SocketAddr,
    rounds: u32,
    deadline: Mono,
) -> Result<Finding, String> {
    let mut sent = Vec::new();
    let response = match ask_over_udp(check, addr, rounds, deadline, &mut sent) {
        Ok(response) => response,
        Err(error) => {
            let failure = Some(udp_failure(target, addr, &error)?);
            let tries = sent.len().max(1) as u32;
            return Ok(Finding { addr, tries, round_trip: None, failure });
        }
    };

    let SentQuery { query, at } = &sent[response.index];
    let problem = if response.reply.is_truncated && check.is_named {
        match transport::ask_over_tcp(addr, query, deadline) {
            Ok((reply, message)) => find_problem(check, query, reply, &message),
            Err(error) if is_exhaustion(&error) => return Err(tidy_os_message(&error)),
            Err(error) => Some(format!(
                "the reply was truncated, and TCP failed: {}",
                tidy_os_message(&error)
            )),
        }
    } else {
        find_problem(check, query, response.reply, &response.message)
    };
    let round_trip = clock::mono().since(*at);
    Ok(Finding {
        addr,
        tries: response.index as u32 + 1,
        round_trip: Some(round_trip),
        failure: problem.map(|text| Failure { why: FailureKind::Mismatch, text }),
    })
}

/// Sends the query up to `rounds` times, recording each attempt in `sent`. Returns the first reply
/// to any query in `sent`.
fn ask_over_udp(
    check: &DnsCheck,
    addr: SocketAddr,
    rounds: u32,
    deadline: Mono,
    sent: &mut Vec<SentQuery>,
) -> io::Result<Response> {
    let client = UdpClient::connect(addr)?;
    let interval = datagram::resend_interval(rounds, deadline);
    // Give each query its own ID. A reply then identifies the query that it answers, and so shows
    // how many earlier ones went unanswered.
    let first_id = clock::random() as u16;
    for round in 1..=rounds {
        let id = first_id.wrapping_add(round as u16);
        let query = Query::new(id, &check.name, check.record_type);
        let query = query.ok_or(io::ErrorKind::InvalidInput)?;
        let at = clock::mono();
        client.send(&query)?;
        sent.push(SentQuery { query, at });

        let until = if round == rounds { deadline } else { at.after(interval).min(deadline) };
        while let Some(message) = client.receive(until)? {
            for (index, candidate) in sent.iter().enumerate() {
                if let Some(reply) = candidate.query.parse_reply(&message) {
                    return Ok(Response { index, reply, message });
                }
            }
        }
    }
    Err(io::ErrorKind::TimedOut.into())
}

/// Converts an I/O error from a UDP query into a probe failure. Returns `Err` instead if this host
/// has run out of resources.
fn udp_failure(target: &Target, addr: SocketAddr, error: &io::Error) -> Result<Failure, String> {
    // For IPv6, `AddrNotAvailable` means that this host has no source address, so report the target
    // as unreachable.
    if addr.is_ipv6() && error.kind() == io::ErrorKind::AddrNotAvailable {
        let text = "this host has no IPv6 address to send from".to_string();
        return Ok(Failure { why: FailureKind::Unreachable, text });
    }
    if is_exhaustion(error) {
        return Err(tidy_os_message(error));
    }
    Ok(match failure_kind_of(error) {
        FailureKind::Timeout => datagram::timed_out(target),
        // Treat a reset as a refusal, because that is how Windows reports a closed UDP port.
        FailureKind::Refused | FailureKind::Reset => {
            Failure { why: FailureKind::Refused, text: "nothing listens on this UDP port".into() }
        }
        why => Failure { why, text: tidy_os_message(error) },
    })
}

/// Describes what is wrong with the reply in `message`, or returns `None` if it is the expected
/// reply.
fn find_problem(check: &DnsCheck, query: &Query, reply: Reply, message: &[u8]) -> Option<String> {
    let code = reply.code;
    if !check.is_named {
        // An authoritative server refuses other zones, but a resolver that refuses is of no use.
        let is_broken = code == ResponseCode::SERVFAIL
            || (code == ResponseCode::REFUSED && reply.offers_recursion);
        return is_broken.then(|| code.to_string());
    }
    let answers = query.parse_answers(message);
    if code != ResponseCode::NOERROR {
        // The response code applies to the last name in a chain of aliases (RFC 6604).
        return Some(match answers.and_then(|answers| answers.alias_for) {
            Some(name) => format!("an alias for {name}: {code}"),
            None => code.to_string(),
        });
    }
    let Some(Answers { records, alias_for }) = answers else {
        return Some(format!("{code}, but the reply is malformed"));
    };
    if records.iter().any(|record| check.accepts(record)) {
        return None;
    }
    let record_type = check.record_type;
    Some(match (&check.answer, alias_for) {
        (Some(expected), _) if !records.is_empty() => {
            let actual = format_list(&records, LISTED_RECORDS_MAX);
            format!("{code}, but the answer is {}, not {}", escape(&actual), escape(expected))
        }
        // An authoritative server doesn't follow an alias out of its own zones.
        (_, Some(name)) => format!(
            "an alias for {name}, with no {record_type} record; use ?type=CNAME to check the alias"
        ),
        _ => format!("{code}, but no {record_type} record"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{CheckKind, TargetAddress};

    #[test]
    fn a_query_without_a_name_fails_with_servfail_or_a_resolvers_refusal() {
        let address: TargetAddress = "dns://h:53".parse().unwrap();
        let CheckKind::Dns(check) = address.kind else { panic!("no DNS check") };
        let query = Query::new(7, &check.name, check.record_type).unwrap();
        for (recursion, expected) in [(0, &["SERVFAIL"][..]), (0x80, &["SERVFAIL", "REFUSED"])] {
            let problems = (0..=5).filter_map(|code| {
                // The header of a reply, and the question for the root's name servers.
                let message = [0, 7, 0x80, recursion | code, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 1];
                find_problem(&check, &query, query.parse_reply(&message).unwrap(), &message)
            });
            assert_eq!(problems.collect::<Vec<_>>(), expected);
        }
    }
}
