//! Resolves names such as `printer.local` by multicast DNS where the system can't, as in a static
//! program.
//!
//! An office's name server may serve `.local` too, so the system always goes first. What a failure
//! means depends on who gave the last answer: no device may stand in for a name server that has
//! failed, and a name server is not to blame for a device that is switched off.
//!
//! An agent saves the last answers, because a device that multicast doesn't reach can only be asked at
//! its address.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::cache::{NO_DEVICE, is_negative_answer};
use super::{NAMES_MAX, confirm};
use crate::base::json::object_fields;
use crate::base::sort::CompactSort;
use crate::model::Mono;
use crate::net::dns::multicast;
use crate::sys::clock;
use crate::sys::files::StateFile;
use crate::sys::threads::lock;

/// How long a device's answer stands if it gives no other, because one that saves power misses many
/// multicast packets. This is half of the usual lifetime of such a record (RFC 6762, section 10).
const ANSWER_LIFETIME: Duration = Duration::from_mins(1);

type LookupResult = io::Result<Vec<IpAddr>>;

/// The last addresses of a name, and who had them.
#[derive(Clone)]
struct Source {
    addrs: Vec<IpAddr>,
    /// Whether the answer came from a device instead of the system.
    is_device: bool,
    /// When the answer came. After a restart, that is the start of the process.
    at: Mono,
}

object_fields!(Source: addrs, is_device; at);

/// The source of each `.local` name that has been resolved.
#[derive(Default)]
pub(super) struct LocalNames {
    sources: Mutex<BTreeMap<Box<str>, Source>>,
    file: Mutex<Option<StateFile>>,
    is_unsaved: AtomicBool,
}

impl LocalNames {
    /// Loads the sources that were saved in `dir`, and keeps them there from now on.
    pub(super) fn load(&self, dir: &Path) {
        let file = StateFile::new(dir.join("local-names.json"), "a list of names");
        *lock(&self.sources) = file.load().ok().flatten().unwrap_or_default();
        *lock(&self.file) = Some(file);
    }

    /// Saves the sources if they have changed, unless another thread is waiting for the disk. What
    /// remains unsaved is left to the next call.
    pub(super) fn save(&self) {
        let guard = self.file.try_lock();
        let Ok(Some(file)) = guard.as_deref() else { return };
        if self.is_unsaved.swap(false, Ordering::Relaxed) {
            let sources = lock(&self.sources).clone();
            self.is_unsaved.fetch_or(file.save(&sources).is_err(), Ordering::Relaxed);
        }
    }

    pub(super) fn lookup(&self, host: &str) -> LookupResult {
        let mut source = lock(&self.sources).get(host).cloned();
        let result = choose_answer(
            &mut source,
            confirm::system_lookup(host),
            |last_addrs| multicast::lookup(host, last_addrs),
            |error| confirm::check_failure(host, error),
            clock::mono(),
        );
        if let Some(source) = source {
            self.store(host, source);
        }
        result
    }

    fn store(&self, host: &str, mut source: Source) {
        // A name server may rotate the addresses, which is no reason to write to the disk.
        source.addrs.compact_sort_by_key(|ip| *ip);
        let mut sources = lock(&self.sources);
        if sources.len() > NAMES_MAX {
            sources.clear();
        }
        let previous = sources.insert(host.into(), source.clone());
        if previous.is_none_or(|it| it.addrs != source.addrs || it.is_device != source.is_device) {
            self.is_unsaved.store(true, Ordering::Relaxed);
        }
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
            *source = Some(Source { addrs: addrs.clone(), is_device: false, at: now });
            return Ok(addrs);
        }
        Err(error) => error,
    };
    if matches!(source, Some(Source { is_device: false, .. })) && !is_negative_answer(&error) {
        return check_failure(error);
    }

    let from_devices = ask_devices(source.as_ref().map_or(&[], |source| &source.addrs));
    if let Some(addrs) = from_devices.as_ref().ok().filter(|addrs| !addrs.is_empty()) {
        *source = Some(Source { addrs: addrs.clone(), is_device: true, at: now });
        return from_devices;
    }
    let Some(Source { addrs, is_device: true, at }) = source else { return check_failure(error) };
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
            let later = Mono(0).after(Duration::from_hours(1));
            let found =
                choose_answer(&mut source, result(UNKNOWN), |last| Ok(last.to_vec()), Err, later);
            assert_eq!(found.unwrap(), result(OF_DEVICE).unwrap());
        }
    }

    #[test]
    fn a_restart_keeps_the_last_address_and_who_had_it() {
        let dir = tempfile::tempdir().unwrap();
        let start = || {
            let names = LocalNames::default();
            names.load(dir.path());
            names
        };
        for (is_device, after_failure) in [(true, OF_DEVICE), (false, FAILED)] {
            let names = start();
            let addrs = result(OF_DEVICE).unwrap();
            names.store("printer.local", Source { addrs, is_device, at: Mono(0) });
            names.save();

            let later = Mono(0).after(Duration::from_mins(5));
            let find = |system, devices: fn(&[IpAddr]) -> LookupResult| {
                let mut source = lock(&start().sources).get("printer.local").cloned();
                let found = choose_answer(&mut source, result(system), devices, Err, later);
                found.map_or_else(|error| error.to_string(), |addrs| addrs[0].to_string())
            };
            assert_eq!(find(UNKNOWN, |last| Ok(last.to_vec())), OF_DEVICE);
            assert_eq!(find(FAILED, |last| Ok(last.to_vec())), after_failure);
            let gone = if is_device { NO_DEVICE } else { UNKNOWN };
            assert_eq!(find(UNKNOWN, |_| Ok(Vec::new())), gone);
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
