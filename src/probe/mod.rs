//! Makes one probe: whether a TCP port answers as expected, how fast, and if not, why. A failed
//! probe is a result, not an error. The time includes neither pauses between tries nor closing the
//! connection.

mod call;
mod connection;
mod trust;
mod visit;

use std::io;
use std::time::Duration;

pub use call::Call;
pub use connection::Connection;
pub use visit::Visit;

use crate::clock;
use crate::model::{
    Failure, Mono, Phases, Sample, TEXT_LEN_MAX, Target, Tls, Trust, Want, Why, micros,
};
use crate::net::dial::{dial, why_of};
use crate::net::resolve::Resolver;
use crate::net::stream::TimedStream;
use crate::script::{CertRule, PATIENCE};
use crate::talk::{Talk, TalkStep};
use crate::text::cut;
use crate::units::Reach;

/// With the timeout of [`PATIENCE`], connecting has this long. So a host that is off is noticed as soon
/// as with other targets.
const CONNECT_WITHIN: Duration = Duration::from_secs(3);

/// Probes the target, with so many retries, if `reach` allows it. `due` is when it should have started. If
/// it got a connection, the server is still to be left. If its name leads elsewhere by now, what was
/// found at the old address does not count. Errors: this host had no descriptors or memory for it.
/// That is no failure of the target.
pub fn tcp(
    resolver: &Resolver,
    reach: &Reach,
    target: &Target,
    retries: u32,
    due: Mono,
) -> Result<(Sample, Option<Visit>), String> {
    let started = clock::mono();
    let (sample, visit) = once(resolver, reach, target, retries, due)?;
    if sample.tries == 0 {
        return Ok((sample, visit));
    }
    let has_failed = !sample.ok() || visit.is_none();
    // Nothing waits for a name server if all is well.
    let patience = if has_failed { connect_within(target) / 2 } else { Duration::ZERO };
    let until = clock::mono().after(patience);
    if !resolver.wait_for_move(&target.address, started, until, has_failed) {
        return Ok((sample, visit));
    }
    if let Some(visit) = visit {
        visit.as_stranger().leave(target.interval);
    }
    let (again, visit) = once(resolver, reach, target, retries, clock::mono())?;
    Ok((Sample { at: sample.at, late_us: sample.late_us, ..again }, visit))
}

/// The same with what is known of its name. It ends within the target's timeout.
pub fn once(
    resolver: &Resolver,
    reach: &Reach,
    target: &Target,
    retries: u32,
    due: Mono,
) -> Result<(Sample, Option<Visit>), String> {
    let at = clock::wall();
    let started = clock::mono();
    let deadline = started.after(target.timeout);
    let address = &target.address;
    let to = (address, target.family);
    let connected_by = started.after(connect_within(target));
    let dialled = dial(resolver, reach, to, connected_by, retries, visit::lose);
    if let (true, Err(failure)) = (dialled.exhausted, &dialled.outcome) {
        return Err(failure.text.clone());
    }
    let phases = Phases {
        dns: dialled.dns.map(micros),
        connect: dialled.connect.map(micros),
        ..Phases::default()
    };
    let mut sample = Sample {
        target: target.name.clone(),
        at,
        us: 0,
        phases,
        failure: None,
        tries: dialled.tries,
        late_us: micros(started.since(due)),
        addr: dialled.addr.filter(|_| address.literal().is_none()).map(Box::new),
        network: None,
        slow_addr: dialled.slow.map(Box::new),
        tls: None,
    };
    let (line, failure) = check(dialled.outcome, target, deadline, &mut sample);
    sample.us = micros(clock::mono().since(started).saturating_sub(dialled.paused));
    sample.failure = failure
        .map(|Failure { why, text }| Failure { why, text: cut(&text, TEXT_LEN_MAX).to_string() });
    let connect = dialled.connect.unwrap_or_default();
    let visit = line.zip(dialled.addr).map(|(line, addr)| Visit::new(line, addr, connect));
    Ok((sample, visit))
}

fn connect_within(target: &Target) -> Duration {
    let has_patience = !target.script.steps.is_empty() && target.timeout == PATIENCE;
    if has_patience { CONNECT_WITHIN } else { target.timeout }
}

/// Plays the script if the port is open, and compares the outcome with what the target expects. Notes in `found`
/// what else is learnt on the way.
fn check(
    outcome: Result<TimedStream, Failure>,
    target: &Target,
    deadline: Mono,
    found: &mut Sample,
) -> (Option<Connection>, Option<Failure>) {
    let is_expected = |why| match target.want {
        Want::Open => false,
        Want::Refused => why == Why::Refused,
        Want::Closed => matches!(why, Why::Refused | Why::Timeout | Why::Unreachable | Why::Reset),
    };
    let mut line = match outcome {
        Err(failure) if is_expected(failure.why) => return (None, None),
        Err(failure) => return (None, Some(failure)),
        Ok(stream) => Connection::new(stream),
    };
    let failure = match target.want {
        Want::Open if target.script.steps.is_empty() => None,
        Want::Open => talk(&mut line, target, deadline, found).err(),
        want => {
            let text = format!("connect to {}: open, expected {want}", target.address);
            Some(Failure { why: Why::Mismatch, text })
        }
    };
    (Some(line), failure)
}

/// Plays the target's script on a new connection.
fn talk(
    line: &mut Connection,
    target: &Target,
    deadline: Mono,
    found: &mut Sample,
) -> Result<(), Failure> {
    let mut connected = clock::mono();
    let since = |from: Mono| micros(clock::mono().since(from));
    let named = |failure: Failure| Failure {
        text: format!("talk to {}: {}", target.address, failure.text),
        ..failure
    };
    let mut script = Talk::new(&target.script, connected, deadline);
    line.stream.deadline = deadline;
    loop {
        match script.next(clock::mono()).map_err(named)? {
            TalkStep::Done => break,
            TalkStep::Send(_) if line.leave.knows_better() && script.is_leaving() => break,
            TalkStep::Send(bytes) => {
                if let Some(text) = line.leave.objection(bytes) {
                    return Err(named(Failure { why: Why::Mismatch, text: text.to_string() }));
                }
                let sent = line.send(bytes);
                script.step_done(clock::mono());
                // A server that refuses may close at once: what it has said comes first.
                if let Err(error) = sent {
                    let last = line.hear().unwrap_or_default();
                    if last.is_empty() {
                        return Err(named(broken("send", &error)));
                    }
                    script.heard(&last);
                }
            }
            TalkStep::Tls(wanted) => {
                let began = clock::mono();
                let is_trusted = wanted.cert == CertRule::Trusted;
                let by_address = target.address.literal().filter(|_| is_trusted);
                let host = match by_address {
                    Some(addr) if wanted.host.is_empty() => addr.ip().to_string(),
                    _ => wanted.host.clone(),
                };
                let (seen, handshake) = line.begin(&host, is_trusted);
                connected = clock::mono();
                found.phases.tls = Some(micros(connected.since(began)));
                script.step_done(connected);
                let is_last = script.next(connected) == Ok(TalkStep::Done);
                found.tls = seen.map(Box::new);
                judge_tls(found.tls.as_deref(), handshake, wanted.cert, is_last).map_err(named)?;
            }
            TalkStep::Read { until } => {
                line.stream.deadline = until;
                match line.hear() {
                    Ok(bytes) if bytes.is_empty() => script.closed(),
                    Ok(bytes) => {
                        found.phases.first_byte.get_or_insert_with(|| since(connected));
                        script.heard(&bytes);
                    }
                    // The time is judged by the script.
                    Err(error) if why_of(&error) == Why::Timeout => {}
                    Err(error) => {
                        script.closed();
                        // What was heard says more than how it ended.
                        let failure = script.next(clock::mono()).err();
                        let failure = failure.filter(|failure| failure.why == Why::Mismatch);
                        return Err(named(failure.unwrap_or_else(|| broken("read", &error))));
                    }
                }
            }
        }
    }
    found.phases.matched = Some(since(connected));
    Ok(())
}

/// Judges a handshake by the certificate and by how it ended. When nothing is to be said inside
/// (`is_last`), it need not succeed: the certificate is enough.
fn judge_tls(
    seen: Option<&Tls>,
    handshake: io::Result<()>,
    rule: CertRule,
    is_last: bool,
) -> Result<(), Failure> {
    let certificate = seen.and_then(|seen| seen.certificate.as_ref());
    let trust = certificate.and_then(|certificate| certificate.trust);
    let trust = trust.filter(|trust| rule == CertRule::Trusted && *trust != Trust::Trusted);
    let flaw = certificate.and_then(|certificate| certificate.flaw);
    let flaw = flaw.filter(|_| rule != CertRule::Warn).map(|flaw| (Why::Mismatch, flaw.about()));
    let why = |trust: Trust| if trust.is_unclear() { Why::Unsupported } else { Why::Mismatch };
    match (handshake, flaw.or(trust.map(|trust| (why(trust), trust.about())))) {
        (_, Some((why, about))) => Err(Failure { why, text: format!("its certificate {about}") }),
        (Err(error), _) => {
            let failure = broken("TLS", &error);
            match certificate {
                // Whoever just repeats a certificate gets as far.
                _ if rule == CertRule::Trusted => Err(failure),
                Some(_) if failure.why == Why::Unsupported && is_last => Ok(()),
                Some(_) if failure.why == Why::Unsupported => {
                    let text =
                        format!("{}; without a script its certificate is checked", failure.text);
                    Err(Failure { text, ..failure })
                }
                _ => Err(failure),
            }
        }
        (Ok(()), _) if rule != CertRule::Warn && certificate.is_none() => {
            let text = "its certificate can't be read".to_string();
            Err(Failure { why: Why::Unsupported, text })
        }
        (Ok(()), _) => Ok(()),
    }
}

/// The failure of a connection that broke while doing this.
pub fn broken(doing: &str, error: &io::Error) -> Failure {
    let why = why_of(error);
    let cause = match why {
        Why::Timeout => "timed out".to_string(),
        _ => crate::error::plain(&error.to_string()),
    };
    Failure { why, text: format!("{doing}: {cause}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Certificate, Flaw, Terms, Trust, Wall};
    use crate::net::dial::RETRY_PAUSE;
    use std::io::{ErrorKind, Read};
    use std::net::TcpListener;

    fn target(port: u16) -> Target {
        Target::new(
            "t".parse().unwrap(),
            format!("127.0.0.1:{port}").parse().unwrap(),
            Terms::every(Duration::from_secs(10), Duration::from_secs(3)),
        )
    }

    #[test]
    fn a_probe_of_an_open_port_succeeds_and_disconnects_cleanly() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let target = target(listener.local_addr().unwrap().port());
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut rest = Vec::new();
            stream.read_to_end(&mut rest).map(|_| rest.len())
        });
        let (sample, visit) =
            tcp(&Resolver::default(), &Reach::default(), &target, target.retries, clock::mono())
                .unwrap();
        visit.unwrap().leave(target.interval);
        assert!(sample.ok());
        assert_eq!(sample.tries, 1);
        assert_eq!(sample.addr, None);
        assert_eq!(server.join().unwrap().unwrap(), 0);
    }

    #[test]
    fn what_was_found_at_an_old_address_does_not_count() {
        let listener = TcpListener::bind("127.0.0.2:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        for (before, now, why) in [
            ("127.0.0.3", Ok("127.0.0.2"), None),
            ("127.0.0.3", Err("Try again"), Some(Why::Refused)),
            ("127.0.0.2", Err("Try again"), None),
            ("127.0.0.3", Err("Name does not resolve"), Some(Why::Dns)),
        ] {
            let answers = std::sync::Mutex::new(vec![now, Ok(before)]);
            let resolver = Resolver::with(move |_| {
                let mut answers = answers.lock().unwrap();
                let answer = if answers.len() > 1 { answers.pop().unwrap() } else { answers[0] };
                answer.map(|addr| vec![addr.parse().unwrap()]).map_err(io::Error::other)
            });
            let mut target = target(port);
            target.address = format!("web.example:{port}").parse().unwrap();
            resolver.resolve(&target.address, clock::mono().after(target.timeout)).unwrap();
            let due = clock::mono();
            let (sample, _) = tcp(&resolver, &Reach::default(), &target, 0, due).unwrap();
            assert_eq!(sample.failure.map(|failure| failure.why), why, "{before} {now:?}");
        }
    }

    #[test]
    fn tls_results_depend_on_handshake_and_certificate() {
        let ended = |kind: Option<ErrorKind>| kind.map_or(Ok(()), |kind| Err(kind.into()));
        let (lacks, broken) = (Some(ErrorKind::Unsupported), Some(ErrorKind::InvalidData));
        let (warn, required, trusted) = (CertRule::Warn, CertRule::Required, CertRule::Trusted);
        let (none, good) = (None, Some((None, Trust::Trusted)));
        let bad = Some((Some(Flaw::Expired), Trust::Trusted));
        let (own, alone) = (Some((None, Trust::SelfSigned)), Some((None, Trust::NoAuthorities)));
        for (kind, certificate, rule, is_last, why) in [
            (None, good, warn, false, None),
            (None, bad, warn, false, None),
            (None, bad, required, false, Some(Why::Mismatch)),
            (None, none, warn, false, None),
            (None, none, required, false, Some(Why::Unsupported)),
            (lacks, good, required, true, None),
            (lacks, good, warn, false, Some(Why::Unsupported)),
            (lacks, bad, required, true, Some(Why::Mismatch)),
            (lacks, none, warn, true, Some(Why::Unsupported)),
            (broken, good, warn, true, Some(Why::Mismatch)),
            (None, own, required, false, None),
            (None, own, trusted, false, Some(Why::Mismatch)),
            (None, alone, trusted, false, Some(Why::Unsupported)),
            (None, bad, trusted, false, Some(Why::Mismatch)),
            (None, good, trusted, false, None),
            (None, none, trusted, false, Some(Why::Unsupported)),
            // The server did not prove that its certificate is its own.
            (lacks, good, trusted, true, Some(Why::Unsupported)),
        ] {
            let certificate = certificate.map(|(flaw, trust)| Certificate {
                until: Wall(0),
                from: None,
                issuer: String::new(),
                flaw,
                trust: Some(trust),
            });
            let (version, cipher) = (String::new(), String::new());
            let seen = Tls { version, cipher, certificate };
            let judged = judge_tls(Some(&seen), ended(kind), rule, is_last);
            let case = format!("{kind:?} {seen:?} {rule} {is_last}");
            assert_eq!(judged.err().map(|failure| failure.why), why, "{case}");
        }
    }

    #[test]
    fn a_closed_port_is_refused() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut target = target(listener.local_addr().unwrap().port());
        target.retries = 1;
        drop(listener);
        let (sample, visit) =
            tcp(&Resolver::default(), &Reach::default(), &target, target.retries, clock::mono())
                .unwrap();
        assert_eq!(sample.failure.unwrap().why, Why::Refused);
        assert!(visit.is_none());
        // The time does not include the pause between the two tries.
        assert_eq!(sample.tries, 2);
        assert!(sample.us < micros(RETRY_PAUSE), "{}", sample.us);
    }
}
