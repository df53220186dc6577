//! Classifies the errors of `connect` on each platform.
//!
//! An error is attributed to this host only when that is certain, which means that the host has
//! run out of file descriptors, ports or memory. Any other error means that the target is
//! unreachable from here. [`io::ErrorKind`] is too coarse for this: it merges `EACCES` with `EPERM`
//! and has no variant for `EHOSTDOWN` or `EMFILE`. The table therefore uses raw error numbers.

use std::io;

use crate::model::FailureKind;

/// The class of a failed connection attempt.
///
/// The variants are ordered by precedence: if attempts at several addresses fail, the greatest
/// class is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ErrorClass {
    /// The target is unreachable from here, but the attempt may never have left this host, so it
    /// does not prove that the port is closed.
    Inconclusive,
    Timeout,
    /// There is no route to the target, or a router or firewall rejected the connection.
    Unreachable,
    Reset,
    Refused,
    /// This host is out of file descriptors, ports or memory. This class takes precedence over all
    /// others, because an address was left untried and might have accepted the connection.
    Exhausted,
}

use ErrorClass::{Exhausted, Inconclusive, Refused, Reset, Timeout, Unreachable};

/// A family of systems with the same error numbers. Each has a column in [`ERRORS`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Platform {
    Linux,
    /// Linux on MIPS, which is common in routers and has the error numbers of System V.
    LinuxMips,
    /// macOS, FreeBSD, NetBSD, OpenBSD and DragonFly BSD.
    Bsd,
    Windows,
}

impl Platform {
    const CURRENT: Platform = if cfg!(windows) {
        Platform::Windows
    } else if !cfg!(any(target_os = "linux", target_os = "android")) {
        Platform::Bsd
    } else if cfg!(any(target_arch = "mips", target_arch = "mips64")) {
        Platform::LinuxMips
    } else {
        Platform::Linux
    };
}

/// A placeholder in [`ERRORS`] for an error that does not apply to a platform. No error has this
/// number.
const NA: i32 = 0;

/// The class of each known error, with its OS error codes on Linux, Linux on MIPS, BSD and Windows,
/// in that order. Errors that are not listed are [`Inconclusive`].
const ERRORS: &[(ErrorClass, [i32; 4])] = &[
    (Refused, [111, 146, 61, 10061]),     // ECONNREFUSED
    (Reset, [104, 131, 54, 10054]),       // ECONNRESET
    (Reset, [103, 130, 53, 10053]),       // ECONNABORTED
    (Reset, [32, 32, 32, NA]),            // EPIPE
    (Timeout, [110, 145, 60, 10060]),     // ETIMEDOUT
    (Unreachable, [100, 127, 50, 10050]), // ENETDOWN
    (Unreachable, [101, 128, 51, 10051]), // ENETUNREACH
    (Unreachable, [113, 148, 65, 10065]), // EHOSTUNREACH
    (Unreachable, [112, 147, 64, 10064]), // EHOSTDOWN: on BSD, a host that does not answer ARP
    (Unreachable, [13, 13, NA, NA]),      // EACCES: ICMPv6 "administratively prohibited"
    (Unreachable, [22, 22, NA, NA]),      // EINVAL: a blackhole route
    (Unreachable, [64, 64, NA, NA]),      // ENONET: ICMP "host isolated"
    (Unreachable, [92, 99, NA, NA]),      // ENOPROTOOPT: ICMP "protocol unreachable"
    (Exhausted, [23, 23, 23, NA]),        // ENFILE
    (Exhausted, [24, 24, 24, 10024]),     // EMFILE
    (Exhausted, [12, 12, 12, 8]),         // ENOMEM
    (Exhausted, [105, 132, 55, 10055]),   // ENOBUFS
    (Exhausted, [99, 126, 49, NA]),       // EADDRNOTAVAIL: no free local port
    (Exhausted, [98, 125, 48, 10048]),    // EADDRINUSE: no free local port
    (Exhausted, [11, 11, 35, NA]),        // EAGAIN: no free local port or routing cache entry
];

impl ErrorClass {
    /// Classifies an error from a connection attempt on this host.
    pub(super) fn of(error: &io::Error) -> ErrorClass {
        if let Some(code) = error.raw_os_error() {
            return ErrorClass::of_code(Platform::CURRENT, code);
        }
        // Errors from the standard library or from this crate have no OS error code, so classify
        // them by kind.
        match error.kind() {
            io::ErrorKind::TimedOut => Timeout,
            io::ErrorKind::ConnectionRefused => Refused,
            io::ErrorKind::OutOfMemory => Exhausted,
            _ => Inconclusive,
        }
    }

    fn of_code(platform: Platform, code: i32) -> ErrorClass {
        let found = ERRORS.iter().find(|(_, codes)| code != NA && codes[platform as usize] == code);
        found.map_or(Inconclusive, |(class, _)| *class)
    }

    /// Returns the failure kind that a probe result records for this class of error.
    pub(super) fn failure_kind(self) -> FailureKind {
        match self {
            Refused => FailureKind::Refused,
            Reset => FailureKind::Reset,
            Timeout => FailureKind::Timeout,
            Unreachable | Inconclusive => FailureKind::Unreachable,
            Exhausted => FailureKind::Local,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Platform::{Bsd, Linux, LinuxMips, Windows};
    use super::*;

    const PLATFORMS: [Platform; 4] = [Linux, LinuxMips, Bsd, Windows];

    #[test]
    fn only_a_lack_of_resources_is_attributed_to_this_host() {
        for (platform, expected) in [
            (Linux, &[11, 12, 23, 24, 98, 99, 105][..]),
            (LinuxMips, &[11, 12, 23, 24, 125, 126, 132]),
            (Bsd, &[12, 23, 24, 35, 48, 49, 55]),
            (Windows, &[8, 10024, 10048, 10055]),
        ] {
            let local: Vec<i32> = (0..12_000)
                .filter(|code| {
                    ErrorClass::of_code(platform, *code).failure_kind() == FailureKind::Local
                })
                .collect();
            assert_eq!(local, expected, "{platform:?}");
        }
    }

    #[test]
    fn only_errors_from_the_network_prove_that_a_port_is_closed() {
        for (platform, name, code, expected) in [
            (Linux, "EACCES", 13, Unreachable),
            (Linux, "EINVAL", 22, Unreachable),
            (Linux, "EPERM", 1, Inconclusive),
            (Linux, "EAFNOSUPPORT", 97, Inconclusive),
            (Linux, "EIO", 5, Inconclusive),
            (LinuxMips, "ECONNREFUSED", 146, Refused),
            (LinuxMips, "EAFNOSUPPORT", 124, Inconclusive),
            (Bsd, "EHOSTDOWN", 64, Unreachable),
            (Bsd, "EACCES", 13, Inconclusive),
            (Bsd, "EPERM", 1, Inconclusive),
            (Bsd, "EAFNOSUPPORT", 47, Inconclusive),
            (Windows, "WSAEHOSTDOWN", 10064, Unreachable),
            (Windows, "WSAEACCES", 10013, Inconclusive),
            (Windows, "WSAEAFNOSUPPORT", 10047, Inconclusive),
        ] {
            assert_eq!(ErrorClass::of_code(platform, code), expected, "{platform:?} {name}");
        }
    }

    #[test]
    fn no_error_is_listed_twice() {
        for platform in PLATFORMS {
            for (class, codes) in ERRORS {
                let code = codes[platform as usize];
                let expected = if code == NA { Inconclusive } else { *class };
                assert_eq!(ErrorClass::of_code(platform, code), expected, "{platform:?} {code}");
            }
        }
    }

    #[test]
    fn the_column_of_this_platform_agrees_with_the_standard_library() {
        use io::ErrorKind as Kind;
        for code in 1..12_000 {
            let error = io::Error::from_raw_os_error(code);
            let expected = match error.kind() {
                Kind::ConnectionRefused => Refused,
                Kind::ConnectionReset | Kind::ConnectionAborted => Reset,
                Kind::HostUnreachable | Kind::NetworkUnreachable | Kind::NetworkDown => Unreachable,
                Kind::AddrInUse => Exhausted,
                _ => continue,
            };
            // Windows also maps errors of file operations to these kinds.
            if !cfg!(windows) || code >= 10_000 {
                assert_eq!(ErrorClass::of(&error), expected, "{error}");
            }
        }
    }
}
