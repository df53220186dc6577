//! Determines the uptime on macOS and the BSDs, which have no `/proc/uptime`.
//!
//! Their kernels report the boot time, which changes when the clock is set but not when the host
//! sleeps. The uptime derived from it therefore distinguishes a sleep from a clock step.

use std::sync::Mutex;

use super::child_process;
use super::threads::lock;
use crate::model::{Mono, Wall};

/// The boot time is reread once the wall clock has shifted by this many milliseconds relative to
/// the monotonic clock.
const SHIFT_MS_MIN: u64 = 400;

/// The boot time that was last read from the kernel.
struct BootTime {
    /// The offset between the clocks (wall minus monotonic) at the moment the boot time was read,
    /// in milliseconds.
    offset_ms: u64,
    booted_at: Option<Wall>,
}

static LATEST: Mutex<Option<BootTime>> = Mutex::new(None);

/// Returns the milliseconds since boot, including time spent asleep, given a reading of both
/// clocks. Returns `None` on systems other than macOS and the BSDs.
pub fn uptime_ms(wall: Wall, mono: Mono) -> Option<u64> {
    if cfg!(any(not(unix), target_os = "linux")) {
        return None;
    }
    let offset_ms = wall.0.saturating_sub(mono.0 / 1000);
    let mut latest = lock(&LATEST);
    latest.take_if(|cached| cached.offset_ms.abs_diff(offset_ms) >= SHIFT_MS_MIN);
    let cached = latest.get_or_insert_with(|| BootTime { offset_ms, booted_at: query() });
    Some(wall.0.saturating_sub(cached.booted_at?.0))
}

fn query() -> Option<Wall> {
    let mut programs = ["/usr/sbin/sysctl", "/sbin/sysctl"].into_iter();
    parse(&programs.find_map(|sysctl| child_process::output(sysctl, &["-n", "kern.boottime"]))?)
}

/// Parses `{ sec = 1700000000, usec = 5 } DATE` (macOS, FreeBSD) or plain seconds (NetBSD, OpenBSD).
fn parse(text: &str) -> Option<Wall> {
    let text = text.trim().trim_start_matches("{ sec = ");
    let seconds: u64 = text.split([',', '.']).next()?.parse().ok()?;
    seconds.checked_mul(1000).map(Wall)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_formats_of_the_boot_time_are_parsed() {
        let expected = Some(Wall(1_700_000_000_000));
        assert_eq!(parse("{ sec = 1700000000, usec = 5 } Tue Nov 14 22:13:20 2023\n"), expected);
        assert_eq!(parse("1700000000\n"), expected);
        assert_eq!(parse("Tue Nov 14 22:13:20 2023\n"), None);
    }
}
