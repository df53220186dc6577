//! Finds out which implementation of `ping` this host has, and what it can do.
//!
//! Most systems have only one. Linux has four, and iputils is assumed until a `ping` fails or a
//! router has to be found.

use std::env::consts::OS;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Mutex;
use std::time::Duration;

use super::PingError;
use super::output::Output;
use super::variants::Variant;
use crate::sys::threads::lock;

pub(super) const IS_LINUX: bool = cfg!(any(target_os = "linux", target_os = "android"));

/// How long to wait for a `ping` that has no reason to wait itself.
const RUN_TIMEOUT: Duration = Duration::from_secs(2);

static LAST_KNOWN: Mutex<&str> = Mutex::new(if IS_LINUX { "iputils" } else { OS });

/// Returns the name of the implementation for [`Variant::of`], without running it.
pub(super) fn last_known() -> &'static str {
    *lock(&LAST_KNOWN)
}

/// Asks the program which implementation it is, and remembers the answer.
pub(super) fn identify() -> Result<&'static str, PingError> {
    if IS_LINUX {
        let output = run(&["--version"])?;
        *lock(&LAST_KNOWN) = name_from_version(&(output.stdout + &output.stderr));
    }
    Ok(last_known())
}

/// Checks that `ping` can report the router at which the TTL of a request to `addr` expired. This
/// runs the program once or twice.
///
/// # Errors
///
/// [`PingError::Unusable`] if such requests would only be reported as lost, or `ping` is missing.
pub(super) fn check_ttl_support(addr: IpAddr) -> Result<(), PingError> {
    let name = identify()?;
    let problem = if !Variant::of(name, addr).shows_routers {
        "this ping does not show replies from routers; install iputils-ping"
    } else if name == "inetutils" && !inetutils_has_raw_socket()? {
        "the ping of inetutils does not show replies from routers without CAP_NET_RAW; grant it, \
         or install iputils-ping"
    } else {
        return Ok(());
    };
    Err(PingError::Unusable(problem.to_string()))
}

/// Without privileges, inetutils silently falls back to a socket on which it sees no ICMP errors.
/// That socket can't send timestamp requests either, which shows the difference.
fn inetutils_has_raw_socket() -> Result<bool, PingError> {
    let output = run(&["-n", "-c", "1", "-W", "1", "--timestamp", "127.0.0.1"])?;
    Ok(output.stderr.is_empty())
}

/// Runs `ping`, and returns its output.
fn run(arguments: &[&str]) -> Result<Output, PingError> {
    let variant = Variant::of(last_known(), Ipv4Addr::LOCALHOST.into());
    let arguments: Vec<String> = arguments.iter().map(ToString::to_string).collect();
    variant.start(&arguments)?.wait(RUN_TIMEOUT)
}

/// Recognizes what `ping --version` prints. iputils and BusyBox reject that option, and so do small
/// builds of toybox.
fn name_from_version(text: &str) -> &'static str {
    if text.contains("inetutils") {
        "inetutils"
    } else if text.contains("BusyBox") {
        "busybox"
    } else if text.contains("toybox") || text.contains("Unknown option") {
        "toybox"
    } else {
        "iputils"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_implementation_is_recognized() {
        for (text, expected) in [
            ("ping: invalid option -- '-'\n\nUsage\n", "iputils"),
            ("ping: unrecognized option '--version'\nBusyBox v1.35.0 (Debian)", "busybox"),
            ("ping (GNU inetutils) 2.4\n", "inetutils"),
            ("toybox 0.8.9\n", "toybox"),
            ("ping: Unknown option 'version' (see \"ping --help\")\n", "toybox"),
            ("", "iputils"),
        ] {
            assert_eq!(name_from_version(text), expected, "{text}");
        }
    }
}
