//! Probes a TCP target: connects, runs its script, and reports how long that took or why it failed.
//!
//! A failed probe is a result, not an error. The reported time includes neither the pauses between
//! attempts nor closing the connection.
//!
//! Thousands of threads may be waiting for a connection, and each keeps the pages of stack that it
//! has touched. The steps that follow the first attempt are therefore separate functions that are
//! never inlined.

pub(crate) mod cert_default;
pub(crate) mod interactive;
pub(crate) mod legacy_tls;
pub(crate) mod open_connection;
pub(crate) mod script_runner;

use std::io;
use std::time::Duration;

pub(crate) use crate::net::connection::{Connection, io_failure};
pub(crate) use interactive::InteractiveConnection;
pub(crate) use open_connection::OpenConnection;

use super::{ProbeRequest, start_sample};
use crate::base::units::AddressFilter;
use crate::model::script::preset::OptionalUpgrade;
use crate::model::script::{CertRule, SCRIPT_TIMEOUT, StartTls, Step};
use crate::model::{CheckKind, Failure, FailureKind, Mono, Sample, Target, Tls, Want, micros};
use crate::net::connection::evaluate_tls;
use crate::net::dial::{dial, failure_kind_of};
use crate::net::resolve::Resolver;
use crate::net::stream::TimedStream;
use crate::net::tls::{Offer, is_issued_for};
use crate::probe::tcp::script_runner::{RunnerStep, ScriptError, ScriptRunner};
use crate::sys::clock;
use crate::sys::files::ca_store::CaStore;
use cert_default::{DefaultRules, Stakes};
use open_connection::close_unused;

/// The connect timeout for a target that runs a script and uses the default `SCRIPT_TIMEOUT`. It is
/// shorter than `SCRIPT_TIMEOUT`, so that an unreachable host is detected sooner.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// A probe's result and its open connection, or the resource that this host lacked.
pub type Probed = Result<(Sample, Option<OpenConnection>), String>;

/// A callback that probes the target's current addresses. Its argument is the time at which the
/// probe was due.
type ProbeOnce<'a> = &'a mut dyn FnMut(Mono) -> Probed;

/// Runs a scheduled probe, and closes its connection gracefully.
pub(super) fn run(request: ProbeRequest<'_>) -> Result<Sample, String> {
    let ProbeRequest { resolver, reach, target, retries, due, .. } = request;
    let (sample, connection) = probe_tcp(resolver, reach, target, retries, due)?;
    Ok(finish(request, sample, connection))
}

/// Closes the connection of a scheduled probe gracefully, and records the closing time in the
/// probe's result.
#[inline(never)]
pub(super) fn finish(
    request: ProbeRequest<'_>,
    mut sample: Sample,
    connection: Option<OpenConnection>,
) -> Sample {
    if let Some(mut connection) = connection {
        if request.is_first {
            connection = connection.allow_greeting();
        }
        sample.phases.close = Some(micros(connection.close(request.target.interval)));
    }
    sample
}

/// Probes a TCP target, with up to `retries` extra attempts. Only addresses allowed by `reach` are
/// contacted.
///
/// `due` is the scheduled start time, which is used to measure how late the probe started. If the
/// host name resolves to a different address by the end of the probe, the result is discarded and
/// the new address is probed instead. The caller must close the returned connection gracefully.
///
/// # Errors
///
/// Fails only if this host is out of file descriptors or memory. If the target is down, this
/// returns `Ok` with a failed [`Sample`].
pub fn probe_tcp(
    resolver: &Resolver,
    reach: &AddressFilter,
    target: &Target,
    retries: u32,
    due: Mono,
) -> Probed {
    repeat_if_moved(resolver, target, due, &mut |due| {
        probe_once(resolver, reach, target, retries, due, None)
    })
}

/// Runs `probe`, and runs it again if the target's host name now resolves to a different address.
pub(super) fn repeat_if_moved(
    resolver: &Resolver,
    target: &Target,
    due: Mono,
    probe: ProbeOnce<'_>,
) -> Probed {
    let started = clock::mono();
    let first = probe(due);
    if target.address.literal().is_some() {
        return first;
    }
    repeat_after(first, resolver, target, started, probe)
}

/// Returns the `first` outcome of a probe that began at `started`, unless the host has moved.
#[inline(never)]
fn repeat_after(
    first: Probed,
    resolver: &Resolver,
    target: &Target,
    started: Mono,
    probe: ProbeOnce<'_>,
) -> Probed {
    let (sample, open) = first?;
    if sample.tries == 0 {
        return Ok((sample, open));
    }

    // Wait for a fresh DNS lookup only if the probe failed, because the failure may mean that the
    // host's address has changed.
    let has_failed = !sample.ok() || sample.phases.connect.is_none();
    let wait = if has_failed { connect_timeout(target) / 2 } else { Duration::ZERO };
    let until = clock::mono().after(wait);
    if !resolver.wait_for_address_change(&target.address, started, until, has_failed) {
        return Ok((sample, open));
    }

    if let Some(open) = open {
        open.allow_greeting().close(target.interval);
    }
    let (second, open) = probe(clock::mono())?;
    Ok((Sample { at: sample.at, late_us: sample.late_us, ..second }, open))
}

/// Like [`probe_tcp`], but uses the resolver's current addresses, and returns within the target's
/// timeout.
///
/// If the server rejects the ciphers that this client implements, a second connection offers all
/// ciphers. This distinguishes a server that works for other clients from one that is broken.
///
/// If `target` only stands for a server to which a check was redirected, `stakes` are those of that
/// check.
pub(crate) fn probe_once(
    resolver: &Resolver,
    reach: &AddressFilter,
    target: &Target,
    retries: u32,
    due: Mono,
    stakes: Option<Stakes>,
) -> Probed {
    let probe = Probe { resolver, reach, target, stakes, due, started: clock::mono() };
    let offer = legacy_tls::first_offer(target);
    retry_with_all_ciphers(probe.attempt(retries, offer), &probe, offer)
}

/// Returns the `first` outcome of a probe, unless the server rejected the ciphers in `offer`.
#[inline(never)]
fn retry_with_all_ciphers(first: Probed, probe: &Probe<'_>, offer: Offer) -> Probed {
    let target = probe.target;
    let (mut sample, mut open) = first?;
    if offer == Offer::Full {
        if !sample.ok() {
            legacy_tls::forget(target);
        }
        return Ok((sample, open));
    }

    // Retry with the full list of cipher suites only if the server rejected the first list. In that
    // case the server has already ended the connection, so drop it without a graceful close.
    if open.take_if(|open| open.connection.is_offer_refused).is_none() {
        return Ok((sample, open));
    }
    let (second, open) = probe.attempt(0, Offer::Full)?;
    let tries = sample.tries + second.tries;
    // Use the second attempt's result only if it connected. Otherwise, keep the first attempt's
    // result, in which the server rejected the TLS handshake.
    if open.is_some() {
        sample = Sample { at: sample.at, late_us: sample.late_us, ..second };
    }
    sample.tries = tries;
    if sample.ok() {
        legacy_tls::remember(target);
    }
    Ok((sample, open))
}

/// The parameters shared by all connections of one probe.
struct Probe<'a> {
    resolver: &'a Resolver,
    reach: &'a AddressFilter,
    target: &'a Target,
    /// What depends on the certificate, if that doesn't follow from `target`.
    stakes: Option<Stakes>,
    due: Mono,
    /// The start of the probe, from which the target's timeout is measured.
    started: Mono,
}

impl Probe<'_> {
    /// Connects and runs the target's script. `offer` selects the cipher suites for any TLS
    /// handshake.
    fn attempt(&self, retries: u32, offer: Offer) -> Probed {
        let Probe { resolver, reach, target, .. } = *self;
        let mut sample = start_sample(target, self.due);
        let began = clock::mono();
        let deadline = self.started.after(target.timeout);
        let connect_deadline = began.after(connect_timeout(target)).min(deadline);

        let endpoint = (&target.address, target.family);
        let mut dialled = dial(resolver, reach, endpoint, connect_deadline, retries, close_unused);
        if let (true, Err(failure)) = (dialled.exhausted, &dialled.outcome) {
            return Err(failure.text.clone());
        }

        if target.want == Want::Closed {
            dialled.require_proof_of_closed_port();
        }

        sample.phases.dns = dialled.dns.map(micros);
        sample.phases.connect = dialled.connect.map(micros);
        sample.tries = dialled.tries;
        sample.slow_addr = dialled.slow.map(Box::new);
        if target.address.literal().is_none() {
            sample.addr = dialled.addr.map(Box::new);
        }
        let (connection, failure) = check(dialled.outcome, self, offer, deadline, &mut sample);
        sample.us = micros(clock::mono().since(began).saturating_sub(dialled.paused));
        sample.failure = failure;

        let (Some(connection), Some(addr)) = (connection, dialled.addr) else {
            return Ok((sample, None));
        };
        let connect_time = dialled.connect.unwrap_or_default();
        Ok((sample, Some(OpenConnection::new(connection, addr, connect_time))))
    }
}

/// Returns how much of the target's timeout may be spent on connecting.
fn connect_timeout(target: &Target) -> Duration {
    let has_default_script_timeout = target.has_exchange() && target.timeout == SCRIPT_TIMEOUT;
    if has_default_script_timeout { CONNECT_TIMEOUT } else { target.timeout }
}

/// Compares the outcome of the connection attempt with the port's expected state, and runs the
/// script if the port is open. Timings and TLS details are added to `sample`.
///
/// Returns the connection if one was established, and the failure if the check failed.
fn check(
    outcome: Result<TimedStream, Failure>,
    probe: &Probe<'_>,
    offer: Offer,
    deadline: Mono,
    sample: &mut Sample,
) -> (Option<Connection>, Option<Failure>) {
    let target = probe.target;
    let mut connection = match outcome {
        Err(failure) if is_expected(target.want, failure.why) => return (None, None),
        Err(failure) => return (None, Some(failure)),
        Ok(stream) => Connection::new(stream),
    };
    connection.offer = offer;
    connection.offers_http = matches!(target.kind, CheckKind::Http(_));

    let address = &target.address;
    let failure = match target.want {
        Want::Open if target.script.steps.is_empty() => None,
        Want::Open => run_script(&mut connection, probe, deadline, sample)
            .err()
            .map(|error| error.with_address(address)),
        want => {
            let text = format!("connect to {address}: open, expected {want}");
            Some(Failure { why: FailureKind::Mismatch, text })
        }
    };
    (Some(connection), failure)
}

/// Returns whether this connect failure counts as success, because the port should be closed.
fn is_expected(want: Want, kind: FailureKind) -> bool {
    use FailureKind::{Refused, Reset, Timeout, Unreachable};
    match want {
        Want::Open => false,
        Want::Refused => kind == Refused,
        Want::Closed => matches!(kind, Refused | Timeout | Unreachable | Reset),
    }
}

/// Runs the target's script on a new connection.
#[inline(never)]
fn run_script(
    connection: &mut Connection,
    probe: &Probe<'_>,
    deadline: Mono,
    sample: &mut Sample,
) -> Result<(), ScriptError> {
    let Probe { resolver, target, .. } = *probe;
    // When the connection was established or the TLS handshake ended. Later phases are measured
    // from this time.
    let mut established = clock::mono();
    let optional_upgrade = optional_upgrade(target);
    let mut undecided = optional_upgrade.as_ref();
    let script = undecided.map_or(&target.script, |choice| &choice.inquiry);
    let mut runner = ScriptRunner::new(script, established, deadline);
    connection.stream.deadline = deadline;
    loop {
        match runner.next(clock::mono())? {
            RunnerStep::Done => {
                let Some(choice) = undecided.take() else { break };
                let is_offered = connection.graceful_close.offers_starttls();
                let rest = if is_offered { &choice.upgrade } else { &choice.plain };
                runner = ScriptRunner::new(rest, clock::mono(), deadline);
            }
            RunnerStep::Send(_)
                if connection.graceful_close.overrides_script_goodbye()
                    && runner.has_only_sends_left() =>
            {
                break;
            }
            RunnerStep::Send(bytes) => send(connection, &mut runner, bytes)?,
            RunnerStep::Tls(step) => {
                let began = clock::mono();
                let defaults = (step.cert.is_none() && target.has_client_defaults).then(|| {
                    let connected = sample.addr.as_deref();
                    let stakes =
                        probe.stakes.unwrap_or_else(|| Stakes::of(resolver, target, connected));
                    stakes.rules_for(&target.address.host, &connection.stream)
                });
                let (details, handshake) = start_tls(connection, target, step, defaults);
                established = clock::mono();
                sample.phases.tls = Some(micros(established.since(began)));
                sample.tls = details.map(Box::new);

                runner.step_done(established);
                // Check whether the TLS handshake is the probe's last step. That is never the case
                // for an HTTP check, which still has to send its request after the script ends.
                let is_last = target.kind == CheckKind::Tcp
                    && runner.next(established) == Ok(RunnerStep::Done);
                let details = sample.tls.as_deref();
                let certificate = details.and_then(|details| details.certificate.as_ref());
                let is_for_host = is_issued_for(&connection.certificate, &site_name(target, step));
                if let Some((defaults, certificate)) = defaults.zip(certificate) {
                    defaults.check_validity(certificate, is_for_host)?;
                }
                let rule = step.cert.unwrap_or(CertRule::Warn);
                if let Err(mut failure) = evaluate_tls(details, handshake, rule, is_last) {
                    // STARTTLS needs its script, and verification needs the whole handshake.
                    let works_without_script = rule != CertRule::Trusted
                        && matches!(target.script.steps.first(), Some(Step::Tls(_)))
                        && certificate.is_some();
                    if works_without_script && failure.why == FailureKind::Unsupported {
                        failure.text += "; to check only its certificate, set script= tls=true";
                    }
                    return Err(failure.into());
                }
                if let Some(defaults) = defaults {
                    defaults.check_identity(certificate, is_for_host)?;
                }
            }
            RunnerStep::Read { until } => {
                connection.stream.deadline = until;
                let has_received = receive(connection, &mut runner)?;
                if has_received && sample.phases.first_byte.is_none() {
                    sample.phases.first_byte = Some(micros(clock::mono().since(established)));
                }
            }
        }
    }
    sample.phases.matched = Some(micros(clock::mono().since(established)));
    Ok(())
}

/// Returns the steps for a mail check that is to use STARTTLS if the server offers it.
fn optional_upgrade(target: &Target) -> Option<OptionalUpgrade> {
    if !target.has_client_defaults || target.script.has_tls() {
        return None;
    }
    OptionalUpgrade::of(&target.script, StartTls::for_address(&target.address))
}

/// Carries out the handshake of a TLS step. `defaults` is `None` if the step has its own rule.
fn start_tls(
    connection: &mut Connection,
    target: &Target,
    step: &StartTls,
    defaults: Option<DefaultRules>,
) -> (Option<Tls>, io::Result<()>) {
    if step.cert != Some(CertRule::Trusted) {
        return connection.start_tls(&step.host, defaults.is_some_and(DefaultRules::needs_proof));
    }
    connection.ca_store = CaStore::Configured;
    if target.address.literal().is_some() {
        connection.start_tls(&site_name(target, step), true)
    } else {
        connection.start_tls(&step.host, true)
    }
}

/// Returns the name or IP address for which the server's certificate should have been issued.
fn site_name(target: &Target, step: &StartTls) -> String {
    match target.address.literal() {
        _ if !step.host.is_empty() => step.host.clone(),
        Some(addr) => addr.ip().to_string(),
        None => target.address.host.to_string(),
    }
}

/// Carries out a `send` step. If sending fails but the server has sent a final message, that
/// message is passed to `runner` and no error is returned.
fn send(
    connection: &mut Connection,
    runner: &mut ScriptRunner<'_>,
    bytes: &[u8],
) -> Result<(), Failure> {
    if let Some(text) = connection.graceful_close.reason_not_to_send(bytes) {
        return Err(Failure { why: FailureKind::Mismatch, text: text.to_string() });
    }
    let sent = connection.send(bytes);
    runner.step_done(clock::mono());
    let Err(send_error) = sent else {
        return Ok(());
    };

    // If sending failed, look for a final message from the server. A server that refuses a client
    // may close immediately, and its message is more informative than the send error.
    match connection.receive() {
        Ok(final_message) if !final_message.is_empty() => {
            runner.record_received(&final_message);
            Ok(())
        }
        Err(error) if error.kind() == io::ErrorKind::Unsupported => Err(io_failure("read", &error)),
        _ => Err(io_failure("send", &send_error)),
    }
}

/// Performs one read, and passes any data or the end of the stream to `runner`. Returns whether any
/// data arrived.
fn receive(
    connection: &mut Connection,
    runner: &mut ScriptRunner<'_>,
) -> Result<bool, ScriptError> {
    match connection.receive() {
        Ok(bytes) if bytes.is_empty() => {
            runner.record_closed();
            Ok(false)
        }
        Ok(bytes) => {
            runner.record_received(&bytes);
            Ok(true)
        }
        // Don't report a timeout here. The script runner reports it instead, with a message that
        // says which response was expected.
        Err(error) if failure_kind_of(&error) == FailureKind::Timeout => Ok(false),
        Err(error) => {
            runner.record_closed();
            // If the server sent an unexpected reply before the connection failed, report that
            // reply. It is more informative than the I/O error.
            match runner.next(clock::mono()) {
                Err(ScriptError::Failed(failure)) if failure.why != FailureKind::Mismatch => {}
                Err(mismatch) => return Err(mismatch),
                Ok(_) => {}
            }
            Err(io_failure("read", &error).into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::script::Expect;
    use crate::model::script::preset::Preset;
    use crate::model::{ProbeSettings, TEXT_LEN_MAX};
    use crate::net::dial::RETRY_PAUSE;
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::{TcpListener, TcpStream};

    fn target(port: u16) -> Target {
        Target::new(
            "t".parse().unwrap(),
            format!("127.0.0.1:{port}").parse().unwrap(),
            ProbeSettings::every(Duration::from_mins(1), Duration::from_mins(1)),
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
        let (sample, visit) = probe_tcp(
            &Resolver::default(),
            &AddressFilter::default(),
            &target,
            target.retries,
            clock::mono(),
        )
        .unwrap();
        visit.unwrap().close(target.interval);
        assert!(sample.ok());
        assert_eq!(sample.tries, 1);
        assert_eq!(sample.addr, None);
        assert_eq!(server.join().unwrap().unwrap(), 0);
    }

    // macOS and the BSDs have no loopback address other than 127.0.0.1.
    #[cfg(any(target_os = "linux", windows))]
    #[test]
    fn what_was_found_at_an_old_address_does_not_count() {
        let listener = TcpListener::bind("127.0.0.2:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        for (before, now, why) in [
            ("127.0.0.3", Ok("127.0.0.2"), None),
            ("127.0.0.3", Err("Try again"), Some(FailureKind::Refused)),
            ("127.0.0.2", Err("Try again"), None),
            ("127.0.0.3", Err("Name does not resolve"), Some(FailureKind::Dns)),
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
            let (sample, _) =
                probe_tcp(&resolver, &AddressFilter::default(), &target, 0, due).unwrap();
            assert_eq!(sample.failure.map(|failure| failure.why), why, "{before} {now:?}");
        }
    }

    /// `TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA`, which the client can't use.
    const CBC_SUITE: [u8; 2] = [0xc0, 0x13];

    /// Answers one ClientHello like a server that has only [`CBC_SUITE`], or without `has_certificate`
    /// like one that has no cipher at all. Returns whether that suite was offered.
    fn answer_hello(mut stream: TcpStream, has_certificate: bool) -> bool {
        let mut header = [0; 5];
        stream.read_exact(&mut header).unwrap();
        let mut hello = vec![0; usize::from(u16::from_be_bytes([header[3], header[4]]))];
        stream.read_exact(&mut hello).unwrap();
        let suites = &hello[73..][..usize::from(u16::from_be_bytes([hello[71], hello[72]]))];
        let is_offered = suites.chunks(2).any(|suite| suite == CBC_SUITE);
        let reply = if is_offered && has_certificate {
            crate::net::tls::tests::server::old_greeting(CBC_SUITE)
        } else {
            vec![21, 3, 3, 0, 2, 2, 40]
        };
        stream.write_all(&reply).unwrap();
        is_offered
    }

    #[test]
    fn a_refused_handshake_is_retried_with_all_ciphers() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut target = target(listener.local_addr().unwrap().port());
        target.script.steps.push(Step::Tls(StartTls::default()));
        for (has_certificate, offers, why) in [
            (false, &[false, true][..], Some(FailureKind::Mismatch)),
            (true, &[false, true], None),
            // The server is now known to need the full offer, until a probe fails.
            (true, &[true], None),
            (false, &[true], Some(FailureKind::Mismatch)),
            (true, &[false, true], None),
        ] {
            let sample = std::thread::scope(|scope| {
                let probe = scope.spawn(|| {
                    probe_once(
                        &Resolver::default(),
                        &AddressFilter::default(),
                        &target,
                        0,
                        clock::mono(),
                        None,
                    )
                });
                for is_full in offers {
                    let (stream, _) = listener.accept().unwrap();
                    assert_eq!(answer_hello(stream, has_certificate), *is_full);
                }
                probe.join().unwrap().unwrap().0
            });
            assert_eq!(sample.tries as usize, offers.len());
            assert_eq!(sample.failure.map(|failure| failure.why), why, "{has_certificate}");
        }
    }

    /// Runs `steps` against a server that sends a `greeting` and then has only [`CBC_SUITE`].
    fn fail_at_old_server(greeting: &'static [u8], steps: Vec<Step>) -> Failure {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut target = target(listener.local_addr().unwrap().port());
        target.script.steps = steps;
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                stream.write_all(greeting).unwrap();
                answer_hello(stream, true);
            }
        });
        let reach = AddressFilter::default();
        let probed = probe_once(&Resolver::default(), &reach, &target, 0, clock::mono(), None);
        probed.unwrap().0.failure.unwrap()
    }

    #[test]
    fn dropping_the_script_is_suggested_only_if_tls_starts_without_it() {
        let expect = Step::Expect(Expect { start: vec![b"220".to_vec()], ..Expect::default() });
        let tls = Step::Tls(StartTls::default());
        for (greeting, steps, is_suggested) in [
            (&b""[..], vec![tls.clone(), expect.clone()], true),
            (b"220", vec![expect.clone(), tls, expect], false),
        ] {
            let Failure { why, text } = fail_at_old_server(greeting, steps);
            assert_eq!(why, FailureKind::Unsupported, "{text}");
            assert_eq!(text.ends_with("set script= tls=true"), is_suggested, "{text}");
        }
    }

    /// Plays a mail server that gives these `replies` in turn, and starts TLS after a request for it.
    /// Returns the commands that it got.
    fn serve_mail(mut stream: TcpStream, replies: &[&str]) -> String {
        let mut commands = String::new();
        for reply in replies {
            stream.write_all(reply.as_bytes()).unwrap();
            if commands.ends_with("TLS\r\n") {
                let mut session = crate::net::tls::tests::server::serve(stream, &[]).unwrap();
                return commands + "<" + str::from_utf8(&session.heard().unwrap()).unwrap();
            }
            BufReader::new(&stream).read_line(&mut commands).unwrap();
        }
        commands
    }

    #[test]
    fn a_mail_check_with_client_defaults_starts_tls_only_if_it_is_offered() {
        for (preset, replies, expected) in [
            (
                "smtp",
                &["220 a\r\n", "250-a\r\n250-StartTLS\r\n250 SIZE\r\n", "220 go\r\n"][..],
                "EHLO tcpmon.invalid STARTTLS <QUIT",
            ),
            ("smtp", &["220 a\r\n", "250 no-starttls\r\n", "221\r\n"], "EHLO tcpmon.invalid QUIT"),
            (
                "imap",
                &["* OK\r\n", "* CAPABILITY IMAP4rev1 STARTTLS\r\nc OK\r\n", "a OK\r\n"],
                "c CAPABILITY a STARTTLS <z LOGOUT",
            ),
            ("imap", &["* OK\r\n", "c BAD\r\n", "b OK\r\n"], "c CAPABILITY b LOGOUT"),
            ("pop3", &["+OK\r\n", "+OK\r\nSTLS\r\n.\r\n", "+OK\r\n"], "CAPA STLS <QUIT"),
            ("pop3", &["+OK\r\n", "+OK\r\nTOP\r\n.\r\n", "+OK\r\n"], "CAPA QUIT"),
            ("pop3", &["+OK\r\n", "-ERR\r\n", "+OK\r\n"], "CAPA QUIT"),
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let mut target = target(listener.local_addr().unwrap().port());
            target.script.steps = Preset::new(preset).steps();
            target.has_client_defaults = true;
            let server =
                std::thread::spawn(move || serve_mail(listener.accept().unwrap().0, replies));
            let reach = AddressFilter::default();
            let (sample, open) =
                probe_tcp(&Resolver::default(), &reach, &target, 0, clock::mono()).unwrap();
            assert_eq!((sample.failure, sample.tls.is_some()), (None, expected.contains('<')));
            open.unwrap().close_within(target.timeout);
            assert_eq!(server.join().unwrap().replace("\r\n", " ").trim_end(), expected);
        }
    }

    #[test]
    fn a_mail_check_without_client_defaults_stays_plain() {
        let mut target = target(25);
        target.script.steps = Preset::new("smtp").steps();
        assert!(optional_upgrade(&target).is_none());
    }

    #[test]
    fn a_trusted_certificate_at_an_ip_address_must_be_issued_for_it() {
        let tls = StartTls { host: String::new(), cert: Some(CertRule::Trusted) };
        let failure = fail_at_old_server(b"", vec![Step::Tls(tls)]);
        assert!(failure.text.ends_with("its certificate is for another name"), "{}", failure.text);
    }

    #[test]
    fn a_scheduled_probe_closes_its_connection_and_limits_the_failure_text() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut target = target(listener.local_addr().unwrap().port());
        let expect = Expect { start: vec![vec![1; 80]], ..Expect::default() };
        target.script.steps.push(Step::Expect(expect));
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            stream.write_all(&[2; 80]).unwrap();
            stream.read_to_end(&mut Vec::new())
        });
        let request = ProbeRequest {
            allowance: &crate::probe::allowance::Allowance::of_test(),
            heartbeats: &crate::probe::heartbeat::Inbox::new("".as_ref()),
            resolver: &Resolver::default(),
            reach: &AddressFilter::default(),
            target: &target,
            retries: 0,
            due: clock::mono(),
            is_first: true,
        };
        let sample = crate::probe::run(request).unwrap().sample;
        assert!(sample.phases.connect.is_some() && sample.phases.close.is_some());
        assert_eq!(sample.failure.unwrap().text.len(), TEXT_LEN_MAX);
        server.join().unwrap().unwrap();
    }

    #[test]
    fn a_closed_port_is_refused() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut target = target(listener.local_addr().unwrap().port());
        target.retries = 1;
        drop(listener);
        let began = clock::mono();
        let (sample, visit) = probe_tcp(
            &Resolver::default(),
            &AddressFilter::default(),
            &target,
            target.retries,
            clock::mono(),
        )
        .unwrap();
        assert_eq!(sample.failure.unwrap().why, FailureKind::Refused);
        assert!(visit.is_none());
        // The time does not include the pause between the two tries.
        assert_eq!(sample.tries, 2);
        let took_us = micros(clock::mono().since(began));
        assert!(sample.us + micros(RETRY_PAUSE) <= took_us, "{} of {took_us} µs", sample.us);
    }
}
