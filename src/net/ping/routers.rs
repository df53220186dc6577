//! Finds the router at which a small TTL expires, with `ping` or else with `traceroute`.

use std::env::consts::OS;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use super::process::Process;
use super::{EXIT_GRACE, EchoOutcome, EchoRequest, PingError, echo, installed, output};
use crate::model::Mono;
use crate::sys::clock;
use crate::sys::threads::lock;

/// How long a method that works is used before the preferred ones are tried again, which notices a
/// newly installed program.
const RECHECK_INTERVAL: Duration = Duration::from_secs(600);
/// The UDP ports that firewalls expect from `traceroute`.
const PORT_MIN: u32 = 33_434;
const PORT_COUNT: u32 = 100;

/// A way to send a request with a small TTL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Method {
    Ping,
    /// Like `ping`, this sends an echo request. It needs privileges, and some builds lack it.
    TracerouteIcmp,
    /// This sends a datagram to a port that is reserved for the purpose.
    TracerouteUdp,
}

/// The method that worked last for IPv4 and for IPv6, and until when to rely on it.
static WORKING: Mutex<[Option<(Method, Mono)>; 2]> = Mutex::new([None; 2]);

/// Sends one request with a small TTL, and waits for its outcome. [`EchoOutcome::Lost`] means that a
/// router's reply would have been seen.
///
/// # Errors
///
/// [`PingError::Unusable`] if no program on this host can show such a reply. The text has the remedy
/// for `ping`.
pub(crate) fn find_router(request: EchoRequest) -> Result<EchoOutcome, PingError> {
    let request = EchoRequest { addr: request.addr.to_canonical(), ..request };
    let family = usize::from(request.addr.is_ipv6());
    let working = lock(&WORKING)[family].filter(|(_, until)| clock::mono() < *until);
    if let Some((method, _)) = working {
        match send(method, request) {
            Err(PingError::Unusable(_)) => lock(&WORKING)[family] = None,
            result => return result,
        }
    }

    let mut method = Method::Ping;
    let mut result =
        installed::check_ttl_support(request.addr).and_then(|()| send(method, request));
    for fallback in [Method::TracerouteIcmp, Method::TracerouteUdp] {
        if matches!(result, Err(PingError::Unusable(_))) {
            match send(fallback, request) {
                Err(PingError::Unusable(_)) => {}
                other => (method, result) = (fallback, other),
            }
        }
    }
    if result.is_ok() {
        lock(&WORKING)[family] = Some((method, clock::mono().after(RECHECK_INTERVAL)));
    }
    result
}

fn send(method: Method, request: EchoRequest) -> Result<EchoOutcome, PingError> {
    if method == Method::Ping {
        return echo(request);
    }
    let has_own_program = request.addr.is_ipv6() && !matches!(OS, "linux" | "android");
    let program = if has_own_program { "traceroute6" } else { "traceroute" };
    let process = Process::start(program, "/usr/sbin/", &traceroute_arguments(method, request))?;
    let output = process.wait(request.timeout + EXIT_GRACE)?;
    output::parse_traceroute(&output, request.addr).map_err(PingError::Unusable)
}

/// Returns the arguments for a single probe of a single hop.
fn traceroute_arguments(method: Method, request: EchoRequest) -> Vec<String> {
    static SENT: AtomicU32 = AtomicU32::new(0);

    let ttl = request.ttl.unwrap_or(1);
    // The versions of the BSDs refuse to wait for less than two seconds.
    let wait_s = request.timeout.as_millis().div_ceil(1000).max(if OS == "linux" { 1 } else { 2 });
    let protocol = if method == Method::TracerouteIcmp {
        "-I".to_string()
    } else {
        // BusyBox recognizes a reply only by the port, so probes that overlap need different ones.
        format!("-p {}", PORT_MIN + SENT.fetch_add(1, Ordering::Relaxed) % PORT_COUNT)
    };
    let arguments = format!("{protocol} -n -q 1 -w {wait_s} -f {ttl} -m {ttl} {}", request.addr);
    arguments.split(' ').map(String::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traceroute_sends_one_probe_to_one_hop() {
        let timeout = Duration::from_millis(2500);
        let request = EchoRequest { addr: [192, 0, 2, 9].into(), timeout, ttl: Some(2) };
        let arguments = |method| traceroute_arguments(method, request).join(" ");
        let one_hop = "-n -q 1 -w 3 -f 2 -m 2 192.0.2.9";
        assert_eq!(arguments(Method::TracerouteIcmp), format!("-I {one_hop}"));

        let udp = arguments(Method::TracerouteUdp);
        assert!(udp.starts_with("-p 33") && udp.ends_with(one_hop), "{udp}");
        assert_ne!(udp, arguments(Method::TracerouteUdp), "overlapping probes share a port");
    }
}
