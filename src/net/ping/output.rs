//! Parses the output of `ping` or `traceroute` for a single request.
//!
//! The exit code alone is not enough. BusyBox exits with 1 both for a dead host and for a lack of
//! permission, and Windows exits with 0 if a router reports that the host is unreachable. A request
//! therefore counts as lost only if the output shows that it was sent.

use std::net::IpAddr;
use std::time::Duration;

use super::EchoOutcome;
use crate::base::text::{escape, truncate};

/// Maximum number of bytes of `ping`'s output to quote in an error, chosen to leave space for a
/// hint.
const MESSAGE_BYTES_MAX: usize = 100;

/// How much longer than the program has run a printed round-trip time may be. A longer one comes
/// from a timestamp that was altered in the reply.
const ROUND_TRIP_EXCESS_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Running,
    Exited(i32),
    Killed,
}

/// What a program has printed so far.
pub(super) struct Output {
    pub(super) stdout: String,
    pub(super) stderr: String,
    pub(super) status: Status,
    /// The time since the program was started.
    pub(super) elapsed: Duration,
}

impl Output {
    /// Returns the round-trip time at the start of `text`. If there is no plausible one, because the
    /// reply was shortened or altered, the elapsed time is the best estimate.
    fn round_trip(&self, text: Option<&str>) -> Duration {
        let printed = text.and_then(parse_millis);
        printed.filter(|time| *time <= self.elapsed + ROUND_TRIP_EXCESS_MAX).unwrap_or(self.elapsed)
    }
}

/// Parses the output of `ping` on Linux, macOS and the BSDs in the C locale. While the program is
/// running, [`EchoOutcome::Lost`] means that there is no answer yet.
///
/// Fails with a message for the user if this host could not send the request, or if the output is
/// not recognized.
pub(super) fn parse_unix(output: &Output, destination: IpAddr) -> Result<EchoOutcome, String> {
    let mut other = None;
    for (sender, message) in output.stdout.lines().filter_map(split_sender) {
        let time = message.split_once("time=").map(|(_, time)| time);
        if time.is_none() && !message.contains(" ttl=") && !message.contains(" hlim=") {
            other = other.or(parse_icmp_error(sender, message));
        } else if sender == destination {
            return Ok(EchoOutcome::Reply(output.round_trip(time)));
        } else if output.status != Status::Running {
            // The destination's own reply could still have followed.
            other = other.or(Some(foreign_reply(sender)));
        }
    }
    if let Some(outcome) = other {
        return Ok(outcome);
    }

    let was_sent = output.stdout.lines().any(|line| line.starts_with("1 packets transmitted, 0 "));
    // Treat a reply that arrives after the `-W` timeout as lost. macOS and FreeBSD count it as
    // received, but don't print it.
    let was_late = output.stdout.contains("packets out of wait time");
    explain_silence(output, was_sent || was_late)
}

/// Parses the output of `traceroute` for one probe of one hop, such as ` 2  10.0.0.1  0.9 ms !H`.
pub(super) fn parse_traceroute(
    output: &Output,
    destination: IpAddr,
) -> Result<EchoOutcome, String> {
    let is_hop = |line: &&str| line.trim_start().starts_with(|c: char| c.is_ascii_digit());
    let line = output.stdout.lines().find(is_hop).unwrap_or_default();
    let mut words = line.split_whitespace().skip(1);
    let Some(sender) = words.next().and_then(parse_address) else {
        return explain_silence(output, line.contains('*'));
    };
    if sender == destination {
        return Ok(EchoOutcome::Reply(output.round_trip(words.next())));
    }
    if line.contains('!') {
        return Ok(reported_by(sender, "unreachable"));
    }
    Ok(EchoOutcome::TimeExceeded(sender))
}

/// Interprets output that shows no reply. `was_sent` is whether it shows that the request was sent.
fn explain_silence(output: &Output, was_sent: bool) -> Result<EchoOutcome, String> {
    if let Some(cause) = output.stderr.lines().find_map(send_error) {
        let is_local = is_permission_error(cause) || cause.contains("buffer space");
        if is_local {
            return Err(format!("this host could not send it ({cause}); check its firewall"));
        }
        return Ok(EchoOutcome::Unreachable { reason: cause.to_lowercase(), router: None });
    }
    if was_sent || output.status == Status::Running {
        return Ok(EchoOutcome::Lost);
    }
    Err(explain_failure(output))
}

/// Returns whether a Unix `ping` has printed an ICMP message of any type.
pub(super) fn has_icmp_message(stdout: &str) -> bool {
    stdout.lines().any(|line| split_sender(line).is_some())
}

/// Interprets an echo reply from another address, such as a router that answers for a broadcast
/// address. It doesn't show that the destination is alive.
fn foreign_reply(sender: IpAddr) -> EchoOutcome {
    let reason = format!("the reply came from another address, {sender}");
    EchoOutcome::Unreachable { reason, router: None }
}

/// Splits a line such as `64 bytes from ADDRESS: MESSAGE` or `From ADDRESS MESSAGE`.
fn split_sender(line: &str) -> Option<(IpAddr, &str)> {
    let rest = match line.split_once(" bytes from ") {
        Some((_, rest)) => rest,
        None => line.strip_prefix("From ")?,
    };
    let (sender, message) = rest.split_once(' ')?;
    Some((parse_address(sender)?, message))
}

/// Interprets an ICMP message other than an echo reply. Returns `None` for a message that doesn't
/// indicate a discarded request, such as a redirect.
fn parse_icmp_error(sender: IpAddr, message: &str) -> Option<EchoOutcome> {
    const UNREACHABLE: [&str; 5] = ["unreachable", "prohibited", "filtered", "no route", "unknown"];

    let message = match message.strip_prefix("icmp_seq=") {
        Some(rest) => rest.split_once(' ')?.1,
        None => message,
    };
    let message = message.trim().to_lowercase();
    if message.starts_with("time to live exceeded") || message.starts_with("time exceeded") {
        return Some(EchoOutcome::TimeExceeded(sender));
    }
    if UNREACHABLE.iter().any(|word| message.contains(word)) {
        return Some(reported_by(sender, &message));
    }
    None
}

fn reported_by(router: IpAddr, message: &str) -> EchoOutcome {
    let reason = format!("{message}, reported by {router}");
    EchoOutcome::Unreachable { reason, router: Some(router) }
}

/// Returns the cause from a line such as `ping: sendto: Network is unreachable`.
fn send_error(line: &str) -> Option<&str> {
    let (operation, cause) = line.rsplit_once(": ")?;
    let is_send = operation.contains("connect") || operation.contains("send");
    if is_send { Some(cause) } else { None }
}

/// Parses the output of `ping` on Windows, in any language.
///
/// The second line describes the reply, as in `Reply from 10.0.0.7: bytes=32 time<1ms TTL=64`. Only
/// its addresses, its numbers and `TTL=` are the same in all translations.
pub(super) fn parse_windows(output: &Output, destination: IpAddr) -> Result<EchoOutcome, String> {
    // Detect the closing statistics by their `%` sign, because every translation shows the packet
    // loss as a percentage.
    let has_statistics = output.stdout.contains('%');
    let mut lines = output.stdout.lines().filter(|line| !line.trim().is_empty());
    let Some(line) = lines.nth(1).filter(|_| has_statistics) else {
        return explain_silence(output, false);
    };
    let Some(sender) = line.split_whitespace().find_map(parse_address) else {
        return Ok(EchoOutcome::Lost);
    };

    // Only an echo reply has values. Some translations put spaces around their signs.
    if line.contains(['=', '<']) {
        if sender != destination {
            return Ok(foreign_reply(sender));
        }
        let before_ttl = line.split_once("TTL").map_or(line, |(before, _)| before);
        let time = before_ttl.rsplit_once(['=', '<']).map(|(_, time)| time.trim_start());
        return Ok(EchoOutcome::Reply(output.round_trip(time)));
    }
    // German has "Gültigkeitsdauer" instead of "TTL". The umlaut depends on the code page.
    if line.contains("TTL") || line.contains("ltigkeitsdauer") {
        return Ok(EchoOutcome::TimeExceeded(sender));
    }
    Ok(reported_by(sender, "unreachable"))
}

/// Parses the IP address at the start of `word`. It may be followed by punctuation, a zone such as
/// `%eth0`, a non-breaking space (French Windows) or a grammatical suffix (Korean Windows).
fn parse_address(word: &str) -> Option<IpAddr> {
    let word = word.split(|c: char| !c.is_ascii_hexdigit() && c != '.' && c != ':').next()?;
    let without_colon = word.trim_suffix(':');
    without_colon.parse().or_else(|_| word.parse()).ok()
}

/// Parses the decimal number of milliseconds at the start of `text`.
fn parse_millis(text: &str) -> Option<Duration> {
    let number = text.split(|c: char| !c.is_ascii_digit() && c != '.').next()?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let whole_ms: u32 = whole.parse().ok()?;
    let fraction_us: u64 = format!("{fraction:0<3.3}").parse().ok()?;
    Some(Duration::from_micros(u64::from(whole_ms) * 1000 + fraction_us))
}

fn is_permission_error(message: &str) -> bool {
    let message = message.to_lowercase();
    ["permission denied", "not permitted", "lacking privilege"]
        .iter()
        .any(|text| message.contains(text))
}

/// Returns an error message and a hint for a `ping` that sent no request, or whose output can't be
/// parsed.
fn explain_failure(output: &Output) -> String {
    // toybox never uses a raw socket, so no capability helps it.
    if is_permission_error(&output.stderr) && output.stderr.contains("socket SOCK_DGRAM") {
        return "ping is not permitted to open an ICMP socket; add this user's group to the sysctl \
                net.ipv4.ping_group_range"
            .to_string();
    }
    if is_permission_error(&output.stderr) {
        return "ping is not permitted to open an ICMP socket; grant CAP_NET_RAW, or add this \
                user's group to the sysctl net.ipv4.ping_group_range"
            .to_string();
    }
    // iputils asks this question whenever the kernel refuses the destination with `EACCES`.
    if output.stderr.contains("Do you want to ping broadcast") {
        return "this is a broadcast address, or this host may not send to it; check the address, \
                and this host's routes and firewall"
            .to_string();
    }
    let Status::Exited(code) = output.status else {
        return "ping was killed by a signal; check the service's system call filter".to_string();
    };
    let mut lines = output.stderr.lines().chain(output.stdout.lines());
    let message = lines.find(|line| !line.trim().is_empty()).unwrap_or("no output");
    let message = escape(truncate(message, MESSAGE_BYTES_MAX));
    format!("ping exited with {code} ({message}); check the address, or install a supported ping")
}
