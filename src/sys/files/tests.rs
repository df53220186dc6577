//! Tests for atomic replacement, size-limited reads and the handling of corrupt files.

use super::*;

fn names(dir: &Path) -> Vec<OsString> {
    let entries = fs::read_dir(dir).unwrap();
    let mut names: Vec<OsString> = entries.map(|entry| entry.unwrap().file_name()).collect();
    names.sort();
    names
}

#[test]
fn a_file_larger_than_the_limit_is_not_read() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("x");
    fs::write(&path, b"12345").unwrap();
    assert_eq!(read_bounded(&path, 5).unwrap(), b"12345");
    let error = read_bounded(&path, 4).unwrap_err().to_string();
    assert_eq!(error, format!("read {}: larger than 4B", path.display()));
    let missing = dir.path().join("none");
    let error = read_bounded(&missing, 4).unwrap_err().to_string();
    assert!(error.starts_with(&format!("read {}: ", missing.display())));
}

/// In 32 bits, the file's length would be 3 bytes. Its time is after 2038-01-19, where 31 bits of
/// seconds end.
#[test]
fn lengths_and_times_beyond_32_bits_are_right() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("x");
    let file = fs::File::create(&path).unwrap();
    file.set_len((1 << 32) + 3).unwrap();
    let late = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs((1 << 31) + 60);
    file.set_modified(late).unwrap();
    let found = stamp(&path).unwrap();
    assert_eq!((found.modified, found.bytes), (Some(late), (1 << 32) + 3));
    let error = read_bounded(&path, 4).unwrap_err().to_string();
    assert_eq!(error, format!("read {}: larger than 4B", path.display()));
}

#[test]
fn replacing_a_file_leaves_no_temporary_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("fleet.json");
    for text in ["one", "two, longer", ""] {
        replace(&path, text.as_bytes()).unwrap();
        assert_eq!(fs::read(&path).unwrap(), text.as_bytes());
        assert_eq!(names(dir.path()), ["fleet.json"]);
    }
}

#[test]
fn temporary_files_of_a_killed_program_are_removed() {
    let dir = tempfile::tempdir().unwrap();
    for name in
        [temp_path_for(Path::new("fleet.json")).unwrap(), "fleet.json".into(), ".mine".into()]
    {
        fs::write(dir.path().join(name), "").unwrap();
    }
    remove_leftovers(dir.path());
    assert_eq!(names(dir.path()), [".mine", "fleet.json"]);
}

#[test]
fn a_failed_replacement_leaves_the_directory_as_it_was() {
    let dir = tempfile::tempdir().unwrap();
    let taken = dir.path().join("taken");
    fs::create_dir(&taken).unwrap();
    let error = replace(&taken, b"x").unwrap_err().to_string();
    assert!(error.starts_with(&format!("write {}: ", taken.display())), "{error}");
    assert_eq!(names(dir.path()), ["taken"]);
    assert!(replace(&dir.path().join("no/such/dir"), b"x").is_err());
    assert!(replace(Path::new("/"), b"x").is_err());
    assert_eq!(names(dir.path()), ["taken"]);
}

#[cfg(unix)]
#[test]
fn replacing_keeps_links_and_saving_also_keeps_the_mode() {
    use std::os::unix::fs::{PermissionsExt, symlink};
    let dir = tempfile::tempdir().unwrap();
    let (real, link) = (dir.path().join("real"), dir.path().join("link"));
    fs::write(&real, b"old").unwrap();
    fs::set_permissions(&real, fs::Permissions::from_mode(0o640)).unwrap();
    symlink("real", &link).unwrap();
    let change = |path: &Path, text: &[u8]| compare_and_replace(path, b"old", text, None).map(drop);
    for (write, expected) in [(change as fn(&Path, &[u8]) -> _, 0o640), (replace, 0o600)] {
        write(&link, b"new").unwrap();
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(fs::read(&real).unwrap(), b"new");
        let mode = fs::metadata(&real).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, expected);
    }
}

#[test]
fn a_file_that_others_have_changed_meanwhile_is_not_saved() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("fleet.json");
    for (before, after, is_saved) in
        [("x", "1", false), ("", "1", true), ("", "2", false), ("12", "2", false), ("1", "2", true)]
    {
        assert_eq!(
            compare_and_replace(&path, before.as_bytes(), after.as_bytes(), None),
            Ok(is_saved),
            "{before} {after}"
        );
    }
    assert_eq!(fs::read(&path).unwrap(), b"2");
    assert_eq!(names(dir.path()), ["fleet.json"]);
}

#[cfg(unix)]
#[test]
fn only_its_owner_may_use_a_new_directory() {
    use std::os::unix::fs::PermissionsExt;
    let dir = tempfile::tempdir().unwrap();
    let deep = dir.path().join("a/b");
    ensure_dir(&deep).unwrap();
    ensure_dir(&deep).unwrap();
    let mode = fs::metadata(&deep).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
    fs::write(deep.join("file"), b"").unwrap();
    assert!(ensure_dir(&deep.join("file")).is_err());
}

#[test]
fn a_stamp_changes_with_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("x");
    assert_eq!(stamp(&path), None);
    replace(&path, b"one").unwrap();
    let first = stamp(&path);
    assert!(first.is_some());
    assert_eq!(stamp(&path), first);
    replace(&path, b"four").unwrap();
    assert_ne!(stamp(&path), first);
}

/// `--data`, the environment, and the expected directory or end of the error.
type Case = (
    Option<&'static str>,
    &'static [(&'static str, &'static str)],
    std::result::Result<&'static str, &'static str>,
);

#[test]
fn the_data_directory_comes_from_the_option_or_environment() {
    let all =
        &[("STATE_DIRECTORY", "/var/lib/tcpmon"), ("XDG_STATE_HOME", "/xdg"), ("HOME", "/home/me")];
    let cases: &[Case] = &[
        (Some("here"), all, Ok("here")),
        (Some(""), all, Err("found none")),
        (None, all, Ok("/var/lib/tcpmon")),
        (None, &[("STATE_DIRECTORY", "/a:/b")], Ok("/a")),
        (None, &all[1..], Ok("/xdg/tcpmon/agent")),
        (None, &all[2..], Ok("/home/me/.local/state/tcpmon/agent")),
        (
            None,
            &[("STATE_DIRECTORY", ""), ("XDG_STATE_HOME", ""), ("HOME", "/h")],
            Ok("/h/.local/state/tcpmon/agent"),
        ),
        (
            None,
            &[("XDG_STATE_HOME", "relative"), ("HOME", "/h")],
            Ok("/h/.local/state/tcpmon/agent"),
        ),
        (None, &[("HOME", "")], Err("or set HOME")),
        (None, &[("LOCALAPPDATA", "local"), ("HOME", "/h")], Ok("local/tcpmon/agent")),
    ];
    for (given, vars, want) in cases {
        let env = |name: &str| {
            let found = vars.iter().find(|(key, _)| *key == name);
            found.map(|(_, value)| OsString::from(value))
        };
        let got = data_dir_in("agent", *given, env);
        match (&got, want) {
            (Ok(dir), Ok(want)) => assert_eq!(dir, Path::new(want), "{vars:?}"),
            (Err(e), Err(want)) => assert!(e.to_string().ends_with(want), "{e}"),
            _ => panic!("{vars:?}: got {got:?}, want {want:?}"),
        }
    }
}
