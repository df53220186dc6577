//! Tests for creating key files, checking their permissions and reloading them.

use super::*;
use crate::model::key::Rights;
use std::fs;

fn key(byte: u8) -> Key {
    Key::master([byte; 32], Rights::Own)
}

#[test]
fn a_key_file_is_private_and_never_overwritten() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("master.key");
    write_keys(&path, &[key(1), key(2)]).unwrap();
    let lines: String = read_keys(&path).unwrap().iter().map(Key::line).collect();
    assert_eq!(lines, fs::read_to_string(&path).unwrap());
    let error = write_keys(&path, &[key(3)]).unwrap_err().to_string();
    assert!(error.contains("master.key: file exists"), "{error}");
    assert_eq!(lines, fs::read_to_string(&path).unwrap());
}

#[cfg(unix)]
#[test]
fn a_key_file_open_to_others_is_rejected() {
    use std::os::unix::fs::PermissionsExt;
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("k");
    write_keys(&path, &[key(1)]).unwrap();
    for (mode, fine) in [
        (0o600, true),
        (0o400, true),
        (0o700, true),
        (0o640, false),
        (0o604, false),
        (0o620, false),
        (0o601, false),
    ] {
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        let read = read_keys(&path);
        assert_eq!(read.is_ok(), fine, "{mode:o}");
        if let Err(error) = read {
            let expected = format!("(mode {mode:o}): chmod 600 ");
            assert!(error.to_string().contains(&expected), "{error}");
        }
    }
}

#[test]
fn errors_name_the_key_file_and_its_problem() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("k");
    let shown = path.display();
    let error = read_keys(&path).unwrap_err().to_string();
    assert_eq!(error, format!("read key file {shown}: no such file or directory"));
    write_keys(&path, &[]).unwrap();
    let error = read_keys(&path).unwrap_err().to_string();
    assert_eq!(error, format!("key file {shown}: empty"));
}

#[test]
fn key_files_are_read_again_and_invalid_ones_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("k");
    write_keys(&path, &[key(1)]).unwrap();
    let holder = KeyHolder::ManagerOf("attic".parse().unwrap());
    let file = KeyFile::open(path.clone(), holder).unwrap();
    let put = |text: &str| fs::write(&path, text).unwrap();
    let ids = |keys: Vec<Key>| keys.iter().map(Key::id).collect::<Vec<_>>();
    let attic = |byte| key(byte).derive_for_agent(&"attic".parse().unwrap()).id();
    put(&format!("{}{}", key(2).line(), key(1).line()));
    let (keys, line) = file.reread();
    assert_eq!((ids(keys), line), (vec![attic(2), attic(1)], None));
    put("nonsense");
    for is_reported in [true, false] {
        let (keys, line) = file.reread();
        assert_eq!(keys.len(), 2);
        assert_eq!(line.is_some(), is_reported, "{line:?}");
    }
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt;
        let chmod = |mode| fs::set_permissions(&path, fs::Permissions::from_mode(mode));
        put(&key(3).line());
        chmod(0o640).unwrap();
        let (keys, line) = file.reread();
        assert_eq!(ids(keys), [attic(2), attic(1)]);
        assert!(line.unwrap().ends_with("the old keys remain valid"));
        chmod(0o600).unwrap();
        // A link to itself: it is unknown whether there is a file.
        fs::remove_file(&path).unwrap();
        std::os::unix::fs::symlink(&path, &path).unwrap();
        let (keys, line) = file.reread();
        assert_eq!((keys.len(), line.is_some()), (2, true));
        fs::remove_file(&path).unwrap();
        write_keys(&path, &[]).unwrap();
    }
    put("");
    let (keys, line) = file.reread();
    assert!(keys.is_empty() && line.unwrap().contains("is empty"));
    put(&key(1).line());
    assert_eq!(ids(file.reread().0), [attic(1)]);
    fs::remove_file(&path).unwrap();
    let (keys, line) = file.reread();
    assert!(keys.is_empty() && line.unwrap().contains("was removed"));
    write_keys(&path, &[key(3)]).unwrap();
    assert_eq!(ids(file.reread().0), [attic(3)]);
}

#[test]
fn agents_and_managers_reject_keys_meant_for_others() {
    let dir = tempfile::tempdir().unwrap();
    let attic: Name = "attic".parse().unwrap();
    let put = |name: &str, key: Key| {
        let path = dir.path().join(name);
        write_keys(&path, &[key]).unwrap();
        path
    };
    let master = put("master", key(1));
    let own = put("own", key(1).derive_for_agent(&attic));
    let manager = |name: &str| KeyHolder::ManagerOf(name.parse().unwrap());
    for (path, holder, expected) in [
        (&master, KeyHolder::Agent, "a master key, which never leaves"),
        (&own, KeyHolder::Agent, ""),
        (&master, manager("attic"), ""),
        (&own, manager("attic"), ""),
        (&own, manager("cellar"), "the key of agent attic, not of cellar"),
    ] {
        match KeyFile::open(path.clone(), holder.clone()) {
            Ok(file) => {
                assert_eq!(expected, "", "{holder:?}");
                assert_eq!(file.reread().0[0].id(), key(1).derive_for_agent(&attic).id());
            }
            Err(error) => assert!(error.to_string().contains(expected), "{error}"),
        }
    }
}

#[test]
fn secrets_differ() {
    for source in [random_secret, from_threads] {
        let (a, b) = (source().unwrap(), source().unwrap());
        assert_ne!(a, b);
        assert_ne!(a[..16], a[16..]);
    }
}

#[cfg(unix)]
#[test]
fn a_host_without_devices_has_secrets_too() {
    assert!(from_device(Path::new("/no/such/device")).is_ok());
}
