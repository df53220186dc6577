//! Finds the limits on this process's descriptors, tasks and memory.
//!
//! On Linux, each is the lowest of the resource limit (see proc(5)), the limits of the process's
//! control groups and their ancestors (see cgroups(7)), and the size of the machine.

use std::path::Path;

use super::procfs::{read_text, whole_number};
use crate::model::budget::Limits;
use crate::sys::child_process;

pub fn process_limits() -> Limits {
    if cfg!(any(target_os = "linux", target_os = "android")) {
        return linux_limits(&read_text);
    }
    // On other systems, threads don't count towards the limit on processes.
    Limits { descriptors: shell_descriptor_limit(), tasks: None, memory_bytes: None }
}

/// Asks a shell for the limit that it has inherited from this process.
fn shell_descriptor_limit() -> Option<u64> {
    whole_number(&child_process::output("/bin/sh", &["-c", "ulimit -n"])?, "")
}

/// `read` returns the text of a file, which is empty if the file doesn't exist.
fn linux_limits(read: &dyn Fn(&Path) -> String) -> Limits {
    let own = read("/proc/self/limits".as_ref());
    let memory_kib = whole_number(&read("/proc/meminfo".as_ref()), "MemTotal:");
    let mut limits = Limits {
        descriptors: whole_number(&own, "Max open files"),
        tasks: whole_number(&own, "Max processes"),
        memory_bytes: memory_kib.map(|kib| kib.saturating_mul(1024)),
    };

    for line in read("/proc/self/cgroup".as_ref()).lines() {
        let Some((controller, group)) = line.split_once(':').and_then(|(_, r)| r.split_once(':'))
        else {
            continue;
        };
        // Version 2 has one hierarchy without a name, and version 1 has one per controller.
        let mut dir = format!("/sys/fs/cgroup/{controller}");
        for component in group.trim_end_matches('/').split('/') {
            dir = format!("{dir}{component}/").replace("//", "/");
            let lower = |limit: &mut Option<u64>, file: &str| {
                if let Some(found) = whole_number(&read(format!("{dir}{file}").as_ref()), "") {
                    *limit = Some(limit.map_or(found, |known| known.min(found)));
                }
            };
            lower(&mut limits.tasks, "pids.max");
            lower(&mut limits.memory_bytes, "memory.max");
            lower(&mut limits.memory_bytes, "memory.limit_in_bytes");
        }
    }
    limits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_the_process_its_groups_and_the_machine_applies() {
        let files = [
            ("/proc/self/limits", "Max processes  9000  9000\nMax open files  1024  4096  files\n"),
            ("/proc/meminfo", "MemTotal:  1000 kB\n"),
            ("/sys/fs/cgroup/slice/pids.max", "500\n"),
            ("/sys/fs/cgroup/slice/memory.max", "max\n"),
            ("/sys/fs/cgroup/slice/unit/pids.max", "4200\n"),
            ("/sys/fs/cgroup/slice/unit/memory.max", "4096\n"),
            ("/sys/fs/cgroup/pids/old/pids.max", "70\n"),
            // A container sees its own group at the root, whatever the path says.
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "8192\n"),
        ];
        for (groups, tasks, memory_bytes) in [
            ("", 9000, 1_024_000),
            ("0::/\n", 9000, 1_024_000),
            ("0::/slice\n", 500, 1_024_000),
            ("0::/slice/unit\n", 500, 4096),
            ("5:pids:/old\n4:memory:/docker/1\n1:cpu,cpuacct:/\n", 70, 8192),
        ] {
            let read = |path: &Path| {
                let all = files.into_iter().chain([("/proc/self/cgroup", groups)]);
                all.filter(|file| Some(file.0) == path.to_str()).map(|file| file.1).collect()
            };
            let expected = Limits {
                descriptors: Some(1024),
                tasks: Some(tasks),
                memory_bytes: Some(memory_bytes),
            };
            assert_eq!(linux_limits(&read), expected, "{groups}");
        }
        assert_eq!(linux_limits(&|_| String::new()), Limits::default());
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn the_shell_reports_the_same_limit_as_the_kernel() {
        assert!(process_limits().descriptors.is_some());
        assert_eq!(shell_descriptor_limit(), process_limits().descriptors);
    }
}
