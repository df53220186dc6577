//! Resolves names such as `printer.local` by multicast DNS where the system can't, as in a static
//! program.
//!
//! An office's name server may serve `.local` too, so the system always goes first. What a failure
//! means depends on who gave the last answer: no device may stand in for a name server that has
//! failed, and a name server is not to blame for a device that is switched off.

use std::collections::HashMap;
use std::io;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use super::cache::{NO_DEVICE, is_negative_answer};
use super::{NAMES_MAX, confirm};
use crate::model::Mono;
use crate::net::dns::multicast;
use crate::sys::clock;
use crate::sys::threads::lock;

/// How long a device's answer stands if it gives no other, because one that saves power misses many
/// multicast packets. This is half of the usual lifetime of such a record (RFC 6762, section 10).
const ANSWER_LIFETIME: Duration = Duration::from_secs(60);

type LookupResult = io::Result<Vec<IpAddr>>;

/// Who last had addresses for a name.
#[derive(Clone)]
enum Source {
    System { addrs: Vec<IpAddr> },
    Device { addrs: Vec<IpAddr>, at: Mono },
}

/// The source of each `.local` name that has been resolved.
#[derive(Default)]
pub(super) struct LocalNames(Mutex<HashMap<Box<str>, Source>>);

impl LocalNames {
    pub(super) fn lookup(&self, host: &str) -> LookupResult {
        let mut source = lock(&self.0).get(host).cloned();
        let result = choose_answer(
            &mut source,
            confirm::system_lookup(host),
            |last_addrs| multicast::lookup(host, last_addrs),
            |error| confirm::check_failure(host, error),
            clock::mono(),
        );
        if let Some(source) = source {
            let mut sources = lock(&self.0);
            if sources.len() > NAMES_MAX {
                sources.clear();
            }
            sources.insert(host.into(), source);
        }
        result
    }
}

/// Completes a lookup that the system has tried, and updates `source`. `ask_devices` is given the
/// name's last addresses, and `check_failure` asks the name servers about the system's error.
fn choose_answer(
    source: &mut Option<Source>,
    from_system: LookupResult,
    ask_devices: impl FnOnce(&[IpAddr]) -> LookupResult,
    check_failure: impl FnOnce(io::Error) -> LookupResult,
    now: Mono,
) -> LookupResult {
    let error = match from_system {
        Ok(addrs) => {
            *source = Some(Source::System { addrs: addrs.clone() });
            return Ok(addrs);
        }
        Err(error) => error,
    };
    if matches!(source, Some(Source::System { .. })) && !is_negative_answer(&error) {
        return check_failure(error);
    }

    let from_devices = ask_devices(match source {
        Some(Source::System { addrs } | Source::Device { addrs, .. }) => addrs,
        None => &[],
    });
    if let Some(addrs) = from_devices.as_ref().ok().filter(|addrs| !addrs.is_empty()) {
        *source = Some(Source::Device { addrs: addrs.clone(), at: now });
        return from_devices;
    }
    let Some(Source::Device { addrs, at }) = source else { return check_failure(error) };
    if now.since(*at) < ANSWER_LIFETIME {
        return Ok(addrs.clone());
    }

    // Only a query that was sent, in a network whose name server answers, shows that a device is gone.
    from_devices?;
    match check_failure(error) {
        Err(error) if is_negative_answer(&error) => Err(io::Error::other(NO_DEVICE)),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::super::cache::LOCAL_NAME_REJECTED;
    use super::*;

    const UNKNOWN: &str = "Name does not resolve";
    const FAILED: &str = "Try again";
    const OF_SERVER: &str = "10.0.0.1";
    const OF_DEVICE: &str = "10.0.0.2";
    const NO_REPLY: &str = "";

    fn result(text: &str) -> LookupResult {
        match text.parse() {
            Ok(ip) => Ok(vec![ip]),
            Err(_) if text == NO_REPLY => Ok(Vec::new()),
            Err(_) => Err(io::Error::other(text)),
        }
    }

    /// Each step has its second, the answers of the system and the devices, and the expected result.
    fn check(steps: &[(u64, &str, &str, &str)]) {
        let mut source = None;
        for &(second, system, devices, expected) in steps {
            let now = Mono(second * 1_000_000);
            let found = choose_answer(&mut source, result(system), |_| result(devices), Err, now);
            let found = found.map_or_else(|error| error.to_string(), |addrs| addrs[0].to_string());
            assert_eq!(found, expected, "at {second} s");
        }
    }

    #[test]
    fn no_device_stands_in_for_the_name_server_of_an_office() {
        check(&[
            (0, OF_SERVER, OF_DEVICE, OF_SERVER),
            (20, FAILED, OF_DEVICE, FAILED),
            (40, UNKNOWN, NO_REPLY, UNKNOWN),
        ]);
    }

    #[test]
    fn a_device_answers_until_the_name_server_knows_the_name() {
        check(&[
            (0, UNKNOWN, NO_REPLY, UNKNOWN),
            (20, FAILED, OF_DEVICE, OF_DEVICE),
            (40, UNKNOWN, OF_DEVICE, OF_DEVICE),
            (60, OF_SERVER, OF_DEVICE, OF_SERVER),
        ]);
    }

    #[test]
    fn the_last_address_is_asked_even_if_the_system_found_it() {
        for system in [OF_DEVICE, UNKNOWN] {
            let mut source = None;
            choose_answer(&mut source, result(system), |_| result(OF_DEVICE), Err, Mono(0))
                .unwrap();
            let later = Mono(0).after(Duration::from_secs(3600));
            let found =
                choose_answer(&mut source, result(UNKNOWN), |last| Ok(last.to_vec()), Err, later);
            assert_eq!(found.unwrap(), result(OF_DEVICE).unwrap());
        }
    }

    #[test]
    fn a_device_is_gone_after_a_minute_unless_the_network_has_failed() {
        check(&[
            (0, UNKNOWN, OF_DEVICE, OF_DEVICE),
            (59, UNKNOWN, NO_REPLY, OF_DEVICE),
            (60, FAILED, NO_REPLY, FAILED),
            (70, UNKNOWN, "network is unreachable", "network is unreachable"),
            (80, UNKNOWN, NO_REPLY, NO_DEVICE),
            (90, LOCAL_NAME_REJECTED, NO_REPLY, NO_DEVICE),
            (100, UNKNOWN, OF_DEVICE, OF_DEVICE),
        ]);
        assert!(is_negative_answer(&io::Error::other(NO_DEVICE)));
    }
}
