//! Tests an agent whose disk refuses writes while its manager is connected. After the disk is
//! repaired and the agent restarted, no record may be lost silently. The tests mount a file system,
//! which needs root.

use std::fs;
use std::io::Write;
use std::path::PathBuf;
use std::process::Command;

use super::Work;
use crate::support::{copy_dir, run};

/// A small file system for one test. It is unmounted when dropped.
struct Disk(PathBuf);

impl Disk {
    /// Stops the agent and puts its directory on a disk of 1 MiB.
    fn under_agent(work: &mut Work) -> Disk {
        work.kill_agent();
        let dir = work.site.path("alpha");
        let before = work.site.path("before");
        copy_dir(&dir, &before);
        let mounted = Disk(dir);
        mounted.mount(&["-t", "tmpfs", "-o", "size=1m", "tcpmon-test"]);
        copy_dir(&before, &mounted.0);
        mounted
    }

    fn mount(&self, args: &[&str]) {
        run(Command::new("mount").args(args).arg(&self.0)).code(0);
    }

    /// Fills the disk with one file. Returns its path.
    fn fill(&self) -> PathBuf {
        let path = self.0.join("filler");
        let mut filler = fs::File::create(&path).unwrap();
        while filler.write_all(&[0; 512]).is_ok() {}
        path
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).output();
    }
}

/// Waits until records wait in memory, kills the agent, repairs the disk with `repair`, and starts
/// the agent again.
fn restart(work: &mut Work, repair: impl FnOnce()) {
    work.agent.stderr.line("records are queued in memory");
    work.account.comes("alpha", 40);
    // The manager gets these records although the disk refuses them.
    work.holds();
    work.kill_agent();
    repair();
    work.start_agent();
    work.holds();
    work.kill_agent();
}

#[test]
#[ignore = "make suite NAME=faults"]
fn no_record_is_lost_silently_after_a_full_disk_and_a_restart() {
    let mut work = Work::begin(4);
    let disk = Disk::under_agent(&mut work);
    work.start_agent();
    work.holds();
    let filler = disk.fill();
    restart(&mut work, || fs::remove_file(filler).unwrap());
}

#[test]
#[ignore = "make suite NAME=faults"]
fn no_record_is_lost_silently_after_a_read_only_disk_and_a_restart() {
    let mut work = Work::begin(4);
    let disk = Disk::under_agent(&mut work);
    disk.mount(&["-o", "remount,ro"]);
    work.start_agent();
    restart(&mut work, || disk.mount(&["-o", "remount,rw"]));
}
