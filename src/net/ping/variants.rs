//! Builds the arguments for each implementation of `ping`.

use std::net::IpAddr;
use std::time::Duration;

use super::output::{self, Output};
use super::process::Process;
use super::{EchoOutcome, EchoRequest, PingError};
use crate::base::units::Family;

/// The longest timeout to pass to `ping`, chosen so that every implementation accepts it. iputils
/// and BusyBox refuse more than 2,147 seconds.
const WAIT_MAX: Duration = Duration::from_secs(2000);

/// The number of ICMP messages after which a `ping` with [`Variant::lasting_arguments`] exits. It
/// allows for a redirect from each of three routers, and the reply.
const MESSAGES_MAX: u32 = 4;

/// The option that limits how long `ping` waits for a reply.
#[derive(Clone, Copy)]
enum WaitOption {
    Seconds(&'static str),
    Millis(&'static str),
}

/// One implementation of `ping`.
pub(super) struct Variant {
    /// The operating systems that have this implementation of `ping`, as named by
    /// [`std::env::consts::OS`], or the packages that provide it on Linux.
    systems: &'static [&'static str],
    family: Family,
    pub(super) program: &'static str,
    /// The directory in which `ping` is normally installed, with a trailing separator. It is used
    /// if the program is not in `PATH`.
    directory: &'static str,
    /// The option that turns off name lookups, if the program makes any.
    numeric_option: Option<&'static str>,
    count_option: &'static str,
    wait: WaitOption,
    ttl_option: &'static str,
    /// The fewest bytes of data with which the program still measures the round-trip time, if that
    /// is less than its default. That saves traffic on a metered line, and keeps BusyBox from
    /// discarding a reply that the host has shortened.
    data_bytes_min: Option<u8>,
    /// Whether `ping` prints the ICMP errors that its own request causes. Some of the others print
    /// errors with `-v`, but then also those of other processes, which would mix up the routers.
    pub(super) shows_routers: bool,
    /// Whether an ICMP redirect can count towards the number of replies after which `ping` exits.
    pub(super) counts_redirects: bool,
    pub(super) parse: fn(&Output, IpAddr) -> Result<EchoOutcome, String>,
}

/// The variant for iputils, whose options BusyBox accepts too. It is also the default for unlisted
/// systems.
const LINUX: Variant = Variant {
    systems: &["iputils"],
    family: Family::Any,
    program: "ping",
    directory: "/bin/",
    numeric_option: Some("-n"),
    count_option: "-c",
    wait: WaitOption::Seconds("-W"),
    ttl_option: "-t",
    data_bytes_min: Some(16),
    shows_routers: true,
    counts_redirects: true,
    parse: output::parse_unix,
};

const BSD: Variant =
    Variant { directory: "/sbin/", data_bytes_min: Some(24), counts_redirects: false, ..LINUX };

const FREEBSD: Variant = Variant {
    systems: &["macos", "dragonfly", "freebsd"],
    wait: WaitOption::Millis("-W"),
    ttl_option: "-m",
    ..BSD
};

/// The versions of `ping6` share no timeout option, but they wait for one interval and ten seconds.
const PING6_WAIT: WaitOption = WaitOption::Seconds("-i");

/// The known implementations of `ping`, in order of precedence.
static VARIANTS: &[Variant] = &[
    LINUX,
    Variant { systems: &["busybox"], shows_routers: false, ..LINUX },
    Variant { systems: &["toybox"], numeric_option: None, shows_routers: false, ..LINUX },
    Variant { systems: &["inetutils"], family: Family::V4, ttl_option: "--ttl", ..LINUX },
    Variant {
        systems: &["inetutils"],
        program: "ping6",
        wait: PING6_WAIT,
        ttl_option: "--ttl",
        shows_routers: false,
        ..LINUX
    },
    Variant {
        systems: &["macos", "dragonfly", "netbsd", "openbsd"],
        family: Family::V6,
        program: "ping6",
        wait: PING6_WAIT,
        ttl_option: "-h",
        shows_routers: false,
        ..BSD
    },
    // FreeBSD's `ping` has included `ping6` since release 13.
    Variant { systems: &["freebsd"], family: Family::V6, shows_routers: false, ..FREEBSD },
    FREEBSD,
    Variant { systems: &["netbsd"], wait: WaitOption::Seconds("-w"), ttl_option: "-T", ..BSD },
    Variant { systems: &["openbsd"], wait: WaitOption::Seconds("-w"), shows_routers: false, ..BSD },
    Variant {
        systems: &["windows"],
        family: Family::Any,
        program: "ping.exe",
        directory: "C:\\Windows\\System32\\",
        numeric_option: None,
        count_option: "-n",
        wait: WaitOption::Millis("-w"),
        ttl_option: "-i",
        data_bytes_min: None,
        shows_routers: true,
        counts_redirects: false,
        parse: output::parse_windows,
    },
];

impl Variant {
    /// Returns the implementation of `ping` to use for `addr` on `system`.
    pub(super) fn of(system: &str, addr: IpAddr) -> &'static Variant {
        let found = VARIANTS
            .iter()
            .find(|variant| variant.systems.contains(&system) && variant.family.includes(addr));
        found.unwrap_or(&VARIANTS[0])
    }

    pub(super) fn start(&self, arguments: &[String]) -> Result<Process, PingError> {
        Process::start(self.program, self.directory, arguments)
    }

    /// Returns the command-line arguments that send `request`. A `scope_id` other than zero selects
    /// the interface of a link-local destination.
    pub(super) fn arguments(&self, request: EchoRequest, scope_id: u32) -> Vec<String> {
        self.arguments_for(1, request, scope_id)
    }

    /// Like [`Variant::arguments`], but the program keeps running after an ICMP redirect, and also
    /// after the reply. It is told to send several requests, so far apart that the caller kills it
    /// before the second.
    pub(super) fn lasting_arguments(&self, request: EchoRequest, scope_id: u32) -> Vec<String> {
        let interval_s = request.timeout.min(WAIT_MAX).as_secs() + 3;
        let mut arguments = vec!["-i".to_string(), interval_s.to_string()];
        arguments.extend(self.arguments_for(MESSAGES_MAX, request, scope_id));
        arguments
    }

    fn arguments_for(&self, count: u32, request: EchoRequest, scope_id: u32) -> Vec<String> {
        let mut arguments = Vec::from_iter(self.numeric_option.map(String::from));
        arguments.extend([self.count_option.to_string(), count.to_string()]);
        // Avoid a timeout of zero, which some implementations of `ping` treat as unlimited.
        let timeout_ms = request.timeout.min(WAIT_MAX).as_millis().max(1);
        let (wait_option, wait) = match self.wait {
            WaitOption::Seconds(option) => (option, timeout_ms.div_ceil(1000)),
            WaitOption::Millis(option) => (option, timeout_ms),
        };
        arguments.extend([wait_option.to_string(), wait.to_string()]);
        if let Some(bytes) = self.data_bytes_min {
            arguments.extend(["-s".to_string(), bytes.to_string()]);
        }
        if let Some(ttl) = request.ttl {
            arguments.extend([self.ttl_option.to_string(), ttl.to_string()]);
        }
        arguments.push(match scope_id {
            0 => request.addr.to_string(),
            _ => format!("{}%{scope_id}", request.addr),
        });
        arguments
    }
}
