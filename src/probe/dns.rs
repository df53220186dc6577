//! Probes a DNS target: asks a name server one question, and checks the records in its reply.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use super::requests::{Finding, NO_IPV6_ADDRESS, Outcome, Requests};
use super::{ProbeRequest, datagram};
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

/// How long to wait for one of a server's addresses before turning to the next.
const TURN: Duration = Duration::from_millis(1);

/// One of the server's addresses, with the queries that have been sent to it over UDP.
struct Endpoint {
    addr: SocketAddr,
    client: UdpClient,
    queries: Vec<SentQuery>,
}

/// A query that awaits its reply.
struct SentQuery {
    /// Its index among the [`Requests`].
    index: usize,
    query: Query,
    at: Mono,
}

/// The state of one probe.
struct Exchange<'p> {
    target: &'p Target,
    check: &'p DnsCheck,
    requests: Requests,
    endpoints: Vec<Endpoint>,
    /// The queries have consecutive IDs, so that a reply identifies the one that it answers.
    first_id: u16,
}

#[inline(never)]
pub(super) fn run(request: ProbeRequest<'_>, check: &DnsCheck) -> Result<Sample, String> {
    let target = request.target;
    let error_prefix =
        || format!("query {} {} at {}", check.name, check.record_type, target.address);
    datagram::run(request, &error_prefix, &|requests| {
        let first_id = clock::random() as u16;
        let mut finding =
            Exchange { target, check, requests, endpoints: Vec::new(), first_id }.run()?;
        if let Some(failure) = finding.outcome.failure.as_mut().filter(|_| !check.is_named) {
            failure.text += UNNAMED_HINT;
        }
        Ok(finding)
    })
}

impl Exchange<'_> {
    /// Sends queries until the result is known. Fails if this host has run out of sockets.
    fn run(mut self) -> Result<Finding, String> {
        let mut turn = 0;
        loop {
            let now = clock::mono();
            if now >= self.requests.deadline {
                self.requests.time_out(&datagram::timed_out(self.target));
            }
            if let Some(finding) = self.requests.finding(now) {
                return Ok(finding);
            }
            if let Some((index, addr)) = self.requests.take_due(now) {
                if let Err(error) = self.send(index, addr) {
                    self.give_up(addr, &error)?;
                }
            } else if !self.endpoints.is_empty() {
                turn = (turn + 1) % self.endpoints.len();
                self.receive(turn)?;
            }
        }
    }

    fn send(&mut self, index: usize, addr: SocketAddr) -> io::Result<()> {
        let id = self.first_id.wrapping_add(index as u16);
        let query = Query::new(id, &self.check.name, self.check.record_type);
        let query = query.ok_or(io::ErrorKind::InvalidInput)?;
        let endpoint = match self.endpoints.iter_mut().find(|endpoint| endpoint.addr == addr) {
            Some(endpoint) => endpoint,
            None => {
                let client = UdpClient::connect(addr)?;
                self.endpoints.push_mut(Endpoint { addr, client, queries: Vec::new() })
            }
        };
        let at = clock::mono();
        endpoint.client.send(&query)?;
        endpoint.queries.push(SentQuery { index, query, at });
        Ok(())
    }

    /// Waits for a reply from the endpoint whose `turn` it is, and records it.
    fn receive(&mut self, turn: usize) -> Result<(), String> {
        let mut until = self.requests.wakes_at();
        // The standard library can't wait for several sockets at once.
        if self.endpoints.len() > 1 {
            until = until.min(clock::mono().after(TURN));
        }
        let Endpoint { addr, ref client, ref mut queries } = self.endpoints[turn];
        let message = match client.receive(until) {
            Ok(Some(message)) => message,
            Ok(None) => return Ok(()),
            Err(error) => return self.give_up(addr, &error),
        };
        let mut replies = queries.iter().map(|sent| sent.query.parse_reply(&message)).enumerate();
        let Some((position, Some(reply))) = replies.find(|(_, reply)| reply.is_some()) else {
            return Ok(());
        };

        let SentQuery { index, query, at } = queries.remove(position);
        let problem = if reply.is_truncated && self.check.is_named {
            self.repeat_over_tcp(addr, &query)?
        } else {
            find_problem(self.check, &query, reply, &message)
        };
        let now = clock::mono();
        let failure = problem.map(|text| Failure { why: FailureKind::Mismatch, text });
        self.requests.record(index, Outcome { round_trip: Some(now.since(at)), failure }, now);
        Ok(())
    }

    /// Repeats a `query` whose reply was truncated, and returns what is wrong with the whole reply.
    fn repeat_over_tcp(&self, addr: SocketAddr, query: &Query) -> Result<Option<String>, String> {
        match transport::ask_over_tcp(addr, query, self.requests.deadline) {
            Ok((reply, message)) => Ok(find_problem(self.check, query, reply, &message)),
            Err(error) if is_exhaustion(&error) => Err(tidy_os_message(&error)),
            Err(error) => Ok(Some(format!(
                "the reply was truncated, and TCP failed: {}",
                tidy_os_message(&error)
            ))),
        }
    }

    fn give_up(&mut self, addr: SocketAddr, error: &io::Error) -> Result<(), String> {
        self.endpoints.retain(|endpoint| endpoint.addr != addr);
        self.requests.give_up(addr, &udp_failure(self.target, addr, error)?, clock::mono());
        Ok(())
    }
}

/// Converts an I/O error from a UDP query into a probe failure. Returns `Err` instead if this host
/// has run out of resources.
fn udp_failure(target: &Target, addr: SocketAddr, error: &io::Error) -> Result<Failure, String> {
    // For IPv6, `AddrNotAvailable` means that this host has no source address, so report the target
    // as unreachable.
    if addr.is_ipv6() && error.kind() == io::ErrorKind::AddrNotAvailable {
        return Ok(Failure { why: FailureKind::Unreachable, text: NO_IPV6_ADDRESS.to_string() });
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
