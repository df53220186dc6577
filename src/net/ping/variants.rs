//! Builds the arguments for running `ping` on each operating system.

use std::net::IpAddr;
use std::time::Duration;

use super::output::{self, Output};
use super::{EchoOutcome, EchoRequest};
use crate::base::units::Family;

/// The longest timeout to pass to `ping`, chosen so that every implementation accepts it. iputils
/// and BusyBox refuse more than 2,147 seconds.
const WAIT_MAX: Duration = Duration::from_secs(2000);

/// The option that limits how long `ping` waits for a reply.
#[derive(Clone, Copy)]
enum WaitOption {
    Seconds(&'static str),
    Millis(&'static str),
    /// There is no timeout option that works on every supported release of the operating system, so
    /// the caller must kill `ping` itself.
    Missing,
}

/// One implementation of `ping`.
pub(super) struct Variant {
    /// The operating systems that have this implementation of `ping`, as named by
    /// [`std::env::consts::OS`].
    systems: &'static [&'static str],
    family: Family,
    pub(super) program: &'static str,
    /// The directory in which `ping` is normally installed, with a trailing separator. It is used
    /// if the program is not in `PATH`.
    pub(super) directory: &'static str,
    /// The options that send a single request and turn off name lookups.
    options: &'static [&'static str],
    wait: WaitOption,
    ttl_option: &'static str,
    /// Whether `ping` needs `-v` to print ICMP errors. `-v` is passed only for requests that set a
    /// TTL, because it makes `ping` print ICMP errors meant for other processes too.
    hides_errors: bool,
    pub(super) parse: fn(Output<'_>, IpAddr) -> Result<EchoOutcome, String>,
}

/// The variant for iputils and BusyBox, which accept the same options. It is also the default for
/// unlisted systems.
const LINUX: Variant = Variant {
    systems: &["linux"],
    family: Family::Any,
    program: "ping",
    directory: "/bin/",
    options: &["-n", "-c", "1"],
    wait: WaitOption::Seconds("-W"),
    ttl_option: "-t",
    hides_errors: false,
    parse: output::parse_unix,
};

const BSD: Variant = Variant { directory: "/sbin/", ..LINUX };

/// The known implementations of `ping`, in order of precedence.
const VARIANTS: &[Variant] = &[
    LINUX,
    Variant {
        systems: &["macos", "dragonfly", "netbsd", "openbsd"],
        family: Family::V6,
        program: "ping6",
        hides_errors: true,
        wait: WaitOption::Missing,
        ttl_option: "-h",
        ..BSD
    },
    // On FreeBSD, this variant is also used for IPv6, which its `ping` has supported since release
    // 13.
    Variant {
        systems: &["macos", "dragonfly", "freebsd"],
        wait: WaitOption::Millis("-W"),
        ttl_option: "-m",
        ..BSD
    },
    Variant { systems: &["netbsd"], wait: WaitOption::Seconds("-w"), ttl_option: "-T", ..BSD },
    Variant { systems: &["openbsd"], hides_errors: true, wait: WaitOption::Seconds("-w"), ..BSD },
    Variant {
        systems: &["windows"],
        family: Family::Any,
        program: "ping.exe",
        directory: "C:\\Windows\\System32\\",
        options: &["-n", "1"],
        wait: WaitOption::Millis("-w"),
        ttl_option: "-i",
        hides_errors: false,
        parse: output::parse_windows,
    },
];

impl Variant {
    /// Returns the implementation of `ping` to use for `addr` on the operating system `system`.
    pub(super) fn of(system: &str, addr: IpAddr) -> &'static Variant {
        let found = VARIANTS
            .iter()
            .find(|variant| variant.systems.contains(&system) && variant.family.includes(addr));
        found.unwrap_or(&LINUX)
    }

    /// Returns the command-line arguments that send `request`. The destination is always the last
    /// one.
    pub(super) fn arguments(&self, request: EchoRequest) -> Vec<String> {
        let mut arguments: Vec<String> = self.options.iter().map(ToString::to_string).collect();
        // Avoid a timeout of zero, which some implementations of `ping` treat as unlimited.
        let timeout_ms = request.timeout.min(WAIT_MAX).as_millis().max(1);
        match self.wait {
            WaitOption::Seconds(option) => {
                arguments.extend([option.to_string(), timeout_ms.div_ceil(1000).to_string()]);
            }
            WaitOption::Millis(option) => {
                arguments.extend([option.to_string(), timeout_ms.to_string()]);
            }
            WaitOption::Missing => {}
        }
        if let Some(ttl) = request.ttl {
            arguments.extend([self.ttl_option.to_string(), ttl.to_string()]);
            if self.hides_errors {
                arguments.push("-v".to_string());
            }
        }
        arguments.push(request.addr.to_string());
        arguments
    }
}
