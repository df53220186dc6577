//! Finds the router at which a small TTL expires, with `ping` or else with `traceroute`.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use super::installed::{IS_LINUX, check_ttl_support};
use super::process::Process;
use super::{EchoOutcome, EchoRequest, PingError, echo, output};
use crate::model::Mono;
use crate::sys::clock;
use crate::sys::threads::lock;

/// How long a program that works is used before `ping` is examined again, which notices a newly
/// installed one.
const RECHECK_INTERVAL: Duration = Duration::from_mins(10);
/// The UDP ports that firewalls expect from `traceroute`.
const PORT_MIN: u32 = 33_434;
const PORT_COUNT: u32 = 100;

/// Sends a request with one program.
type Sender = fn(EchoRequest) -> Result<EchoOutcome, PingError>;

/// The program that worked last for IPv4 and for IPv6, and until when to rely on it.
static WORKING: Mutex<[Option<(Sender, Mono)>; 2]> = Mutex::new([None; 2]);

/// Sends one request with a small TTL, and waits for its outcome. [`EchoOutcome::Lost`] means that a
/// router's reply would have been seen.
///
/// # Errors
///
/// [`PingError::Unusable`] if no program on this host can show such a reply. The text has the remedy
/// for `ping`.
pub fn find_router(request: EchoRequest) -> Result<EchoOutcome, PingError> {
    let request = EchoRequest { addr: request.addr.to_canonical(), ..request };
    let family = usize::from(request.addr.is_ipv6());
    let working = lock(&WORKING)[family].filter(|(_, until)| clock::mono() < *until);
    if let Some((send, _)) = working {
        match send(request) {
            Err(PingError::Unusable(_)) => lock(&WORKING)[family] = None,
            result => return result,
        }
    }

    let (sender, outcome) = match check_ttl_support(request.addr).and_then(|()| echo(request)) {
        Err(problem @ PingError::Unusable(_)) => match traceroute(request) {
            Err(PingError::Unusable(_)) => return Err(problem),
            result => (traceroute as Sender, result?),
        },
        result => (echo as Sender, result?),
    };
    lock(&WORKING)[family] = Some((sender, clock::mono().after(RECHECK_INTERVAL)));
    Ok(outcome)
}

fn traceroute(request: EchoRequest) -> Result<EchoOutcome, PingError> {
    let program = if request.addr.is_ipv6() && !IS_LINUX { "traceroute6" } else { "traceroute" };
    let process = Process::start(program, "/usr/sbin/", &traceroute_arguments(request, IS_LINUX))?;
    let output = process.wait(request.timeout)?;
    output::parse_traceroute(&output, request.addr).map_err(PingError::Unusable)
}

/// Returns the arguments for a single probe of a single hop.
///
/// The probe is an echo request, except on Linux. BusyBox takes the reply to another process's echo
/// request for its own, and recognizes a datagram only by its port, so each gets a different one.
fn traceroute_arguments(request: EchoRequest, is_linux: bool) -> Vec<String> {
    static SENT: AtomicU32 = AtomicU32::new(0);

    let wait_s = request.timeout.as_millis().div_ceil(1000).max(1);
    let options = if is_linux {
        format!("-p {} -w {wait_s}", PORT_MIN + SENT.fetch_add(1, Ordering::Relaxed) % PORT_COUNT)
    } else {
        // Some versions refuse to wait for less than two seconds.
        format!("-I -w {}", wait_s.max(2))
    };
    let ttl = request.ttl.unwrap_or(1);
    let arguments = format!("{options} -n -q 1 -f {ttl} -m {ttl} {}", request.addr);
    arguments.split(' ').map(String::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traceroute_sends_one_probe_to_one_hop() {
        let timeout = Duration::from_millis(2500);
        let request = EchoRequest { addr: [192, 0, 2, 9].into(), timeout, ttl: Some(2) };
        let arguments = |is_linux| traceroute_arguments(request, is_linux).join(" ");
        let one_hop = "-w 3 -n -q 1 -f 2 -m 2 192.0.2.9";
        assert_eq!(arguments(false), format!("-I {one_hop}"));

        let udp = arguments(true);
        assert!(udp.starts_with("-p 33") && udp.ends_with(one_hop), "{udp}");
        assert_ne!(udp, arguments(true), "overlapping probes share a port");
    }
}
