//! Process metrics and uptime, read from `/proc` (see proc(5)). Only available on Linux.

use std::path::Path;

use super::{list_dir, read_bounded};
use crate::base::units::parse_seconds;
use crate::model::metrics::Exposition;
use crate::model::{Wall, millis};

/// Maximum size of a file read from `/proc`.
const FILE_BYTES_MAX: usize = 64 * 1024;
/// Clock ticks per second in the CPU times that the kernel reports (`USER_HZ` in proc(5)).
const TICKS_PER_S: f64 = 100.0;

/// Writes the build information and the standard Prometheus process metrics. `started` is the
/// process's start time.
pub fn write_process_metrics(out: &mut Exposition, program: &str, started: Wall) {
    out.family("tcpmon_build_info gauge The program and its version.");
    out.sample(&[("program", program), ("version", env!("CARGO_PKG_VERSION"))], 1.0);
    let stat = read_proc_self("stat");
    let status = read_proc_self("status");
    let fds = list_dir(Path::new("/proc/self/fd")).unwrap_or_default();
    let open_fds = if fds.is_empty() { None } else { Some(fds.len() as f64) };
    let max_fds = number(&read_proc_self("limits"), "Max open files");
    let start_s = Some(started.0 as f64 / 1e3);
    let memory_bytes = |key: &str| number(&status, key).map(|kib| kib * 1024.0);
    for (header, value) in [
        ("process_cpu_seconds counter User and system CPU time spent.", cpu_seconds(&stat)),
        ("process_resident_memory_bytes gauge Resident memory.", memory_bytes("VmRSS:")),
        ("process_virtual_memory_bytes gauge Virtual memory.", memory_bytes("VmSize:")),
        ("process_threads gauge Number of threads.", number(&status, "Threads:")),
        ("process_open_fds gauge Open file descriptors.", open_fds),
        ("process_max_fds gauge Maximum number of open file descriptors.", max_fds),
        ("process_start_time_seconds gauge Start time of the process, in Unix time.", start_s),
    ] {
        if let Some(value) = value {
            out.single(header, value);
        }
    }
}

fn read_proc_self(name: &str) -> String {
    read_text(&Path::new("/proc/self").join(name))
}

/// Returns the text of a file of the kernel, or an empty string if it can't be read.
pub fn read_text(path: &Path) -> String {
    let bytes = read_bounded(path, FILE_BYTES_MAX).unwrap_or_default();
    String::from_utf8_lossy_owned(bytes)
}

/// Returns the milliseconds since boot, including time spent suspended, or `None` if unavailable.
pub fn uptime_ms() -> Option<u64> {
    #[cfg(test)]
    if let Some(ms) = crate::sys::clock::simulated::up_ms() {
        return Some(ms);
    }
    parse_seconds(&first_word("/proc/uptime")?).map(millis)
}

/// Returns the kernel's boot ID, or an empty string if it is unavailable.
pub fn boot_id() -> String {
    #[cfg(test)]
    if let Some(id) = crate::sys::clock::simulated::boot_id() {
        return id;
    }
    first_word("/proc/sys/kernel/random/boot_id").unwrap_or_default()
}

fn first_word(path: &str) -> Option<String> {
    read_text(Path::new(path)).split_whitespace().next().map(str::to_string)
}

/// Returns the CPU seconds from fields 14 and 15 of `/proc/self/stat`. Field 2, the command name,
/// may contain any character, so counting starts at the last closing parenthesis.
fn cpu_seconds(stat: &str) -> Option<f64> {
    let (_, rest) = stat.rsplit_once(") ")?;
    let mut fields = rest.split(' ').skip(11);
    let user_ticks: u64 = fields.next()?.parse().ok()?;
    let system_ticks: u64 = fields.next()?.parse().ok()?;
    Some((user_ticks + system_ticks) as f64 / TICKS_PER_S)
}

fn number(text: &str, key: &str) -> Option<f64> {
    whole_number(text, key).map(|number| number as f64)
}

/// Returns the first number on the line that begins with `key`.
pub(super) fn whole_number(text: &str, key: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(key))?;
    line.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernels_process_files_are_parsed() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194560 1 0 0 0 150 25 0 0 20 0 4 0 100 200 300";
        assert_eq!(cpu_seconds(stat), Some(1.75));
        assert_eq!(cpu_seconds(""), None);
        let status = "Name:\tx\nVmSize:\t    2000 kB\nVmRSS:\t     512 kB\nThreads:\t4\n";
        assert_eq!(number(status, "VmRSS:"), Some(512.0));
        assert_eq!(number(status, "Threads:"), Some(4.0));
        assert_eq!(number(status, "Nothing:"), None);
        let limits = "Limit  Soft  Hard  Units\nMax open files            1024                 4096                 files\n";
        assert_eq!(number(limits, "Max open files"), Some(1024.0));
    }
}
