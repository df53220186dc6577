//! Tests the error table of every platform, whichever platform runs the tests.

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
