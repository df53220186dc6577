//! Restarts a container that was started while its host had no name server, as after a power cut.
//!
//! A container engine copies the host's name servers only when it starts a container, so the program
//! exits, and leaves the rest to the container's restart policy. The evidence is the container's
//! `resolv.conf`: one that has a name server never causes a restart, whether that answers or not.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::confirm;
use crate::base::error::Result;
use crate::sys::files::StateFile;
use crate::sys::threads::{self, STACK_BYTES};
use crate::sys::{clock, container, log};

/// Docker's comment in `resolv.conf` if its own resolver has nowhere to forward queries to.
const NO_UPSTREAM: &str = "# NO EXTERNAL NAMESERVERS DEFINED";
/// How long the program runs before each consecutive restart. The host may never get a name server,
/// so the delay grows to a day.
const DELAYS_MINUTES: [u64; 6] = [1, 5, 15, 60, 4 * 60, 24 * 60];
/// How often a program that has needed no name server so far checks whether that has changed.
const POLL_INTERVAL: Duration = Duration::from_secs(30);

static HAS_UNANSWERED_LOOKUP: AtomicBool = AtomicBool::new(false);

pub(super) fn record_unanswered_lookup() {
    HAS_UNANSWERED_LOOKUP.store(true, Ordering::Relaxed);
}

/// In a container without a name server, starts a thread that ends this process once it needs one.
/// The restarts are counted in the data directory `dir`.
pub fn watch(dir: &Path) -> Result<()> {
    if !container::is_inside() {
        return Ok(());
    }
    let counter = StateFile::new(dir.join("dns.restarts"), "a number");
    if !lacks_name_server() {
        return counter.remove();
    }
    threads::start("name-server", STACK_BYTES, move || {
        restart_when_needed(&counter).unwrap_or_else(log::line);
    })
    .map(drop)
}

/// Returns only if there is a name server after all, or if the restart can't be counted.
fn restart_when_needed(counter: &StateFile) -> Result<()> {
    // Without a `nameserver` line, the system asks localhost, which may well have one.
    if confirm::has_working_server() {
        return counter.remove();
    }
    let restarts: u64 = counter.read_or_default();
    clock::sleep(delay_after(restarts));
    while !HAS_UNANSWERED_LOOKUP.load(Ordering::Relaxed) {
        clock::sleep(POLL_INTERVAL);
    }
    if !lacks_name_server() || confirm::has_working_server() {
        return counter.remove();
    }
    counter.save(&restarts.saturating_add(1))?;
    log::exit_with(
        "this container was started while its host had no name server; exiting, so that it is \
         restarted with one",
    );
}

fn delay_after(restarts: u64) -> Duration {
    let index = restarts.min(DELAYS_MINUTES.len() as u64 - 1);
    Duration::from_mins(DELAYS_MINUTES[index as usize])
}

fn lacks_name_server() -> bool {
    confirm::read_config(confirm::RESOLV_CONF).is_ok_and(|text| !names_a_server(&text))
}

fn names_a_server(resolv_conf: &str) -> bool {
    let has_entry = resolv_conf.lines().any(|line| line.trim_start().starts_with("nameserver"));
    has_entry && !resolv_conf.contains(NO_UPSTREAM)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_file_shows_that_a_container_got_no_name_server() {
        for (resolv_conf, expected) in [
            ("nameserver 192.168.1.1\n", true),
            ("nameserver 127.0.0.11\n# ExtServers: [host(192.168.1.1)]\n", true),
            ("nameserver 127.0.0.11\n# NO EXTERNAL NAMESERVERS DEFINED\n", false),
            ("# nameserver 192.168.1.1\nsearch lan\n", false),
            ("", false),
        ] {
            assert_eq!(names_a_server(resolv_conf), expected, "{resolv_conf}");
        }
    }

    #[test]
    fn restarts_that_do_not_help_become_rare() {
        let minutes = [0, 1, 2, 5, u64::MAX].map(|restarts| delay_after(restarts).as_secs() / 60);
        assert_eq!(minutes, [1, 5, 15, 1440, 1440]);
    }
}
