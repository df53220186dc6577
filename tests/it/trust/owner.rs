//! Tests that only the owner of the programs' files can read them, even if the data directory is
//! open to others.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::{Running, Site};

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

/// Everything below a directory, including sockets.
fn below(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).unwrap();
    let mut found: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    let deeper = found.iter().filter(|path| path.is_dir());
    let deeper: Vec<PathBuf> = deeper.flat_map(|path| below(path)).collect();
    found.extend(deeper);
    found
}

/// Starts a program with umask 0, so that only the program itself restricts its files.
fn start_without_umask(command: &Command) -> Running {
    let mut shell = Command::new("sh");
    shell.args(["-c", "umask 0; exec \"$0\" \"$@\""]);
    shell.arg(command.get_program()).args(command.get_args());
    Running::start(&mut shell)
}

#[test]
fn programs_make_private_files_and_warn_once_of_open_directories() {
    let site = Site::new(1);
    for dir in ["attic", "manager"] {
        fs::create_dir(site.path(dir)).unwrap();
        set_mode(&site.path(dir), 0o755);
    }
    let mut command = crate::support::program("tcpmon-agent");
    command.args(["--listen", "127.0.0.1:0", "--name", "attic", "--data"]);
    let mut attic = start_without_umask(command.arg(site.path("attic")));
    site.fleet(&[("attic", attic.listening())], 1, "200ms");
    let mut manager = start_without_umask(&site.manager(&["serve"]));
    site.grows("attic", 3);
    manager.stderr.line("agent attic connected");
    for (program, dir) in [(&mut attic, "attic"), (&mut manager, "manager")] {
        let dir = site.path(dir);
        let found = below(&dir);
        assert!(found.len() > 3, "{found:?}");
        for path in found {
            // A temporary file may have been renamed by now.
            let Ok(metadata) = fs::metadata(&path) else { continue };
            let expected = if metadata.is_dir() { 0o700 } else { 0o600 };
            assert_eq!(metadata.permissions().mode() & 0o7777, expected, "{}", path.display());
        }
        let shown = dir.display();
        let text = format!(
            "data directory {shown}: accessible to other users (mode 755): chmod 700 {shown}"
        );
        program.stderr.has_times(&text, 1);
    }
}
