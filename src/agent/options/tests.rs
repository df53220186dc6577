//! Tests of the agent's command-line options.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use super::*;
use crate::model::key::Key;

#[test]
fn an_alert_is_a_program_a_url_or_a_private_file_with_one() {
    let dir = tempfile::tempdir().unwrap();
    let url = "https://ntfy.sh/secret";
    for (name, mode) in [("run.sh", 0o700), ("url", 0o600), ("open", 0o644)] {
        let path = dir.path().join(name);
        fs::write(&path, url).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }
    let way = parse_alert;
    let file = |name: &str| dir.path().join(name).display().to_string();
    let posts = way(url);
    assert!(matches!(posts, Ok(AlertReceiver::Webhook(_))));
    assert_eq!(way(&file("url")), posts);
    assert_eq!(way(&file("run.sh")), Ok(AlertReceiver::Program(file("run.sh"))));
    for (name, why) in [("open", "others may read it"), ("none", "no such file")] {
        let wrong = way(&file(name)).unwrap_err();
        assert!(wrong.contains(why) && !wrong.contains("secret"), "{wrong}");
    }
}

#[test]
fn an_invalid_alert_is_not_repeated() {
    for value in
        ["h/t0ken", "htps://h/t0ken", "https://h/t0ken x", "https://telegram.example/t0ken"]
    {
        let args = cli::parse(&PROGRAM, vec!["--alert".into(), value.into()]).unwrap();
        let error = read_alert(&args).unwrap_err();
        assert!(error.starts_with("--alert: ") && !error.contains("t0ken"), "{error}");
    }
}

#[test]
fn a_joined_manager_is_listed_only_once() {
    let dir = tempfile::tempdir().unwrap();
    let key_file = dir.path().join("manager.key");
    fs::write(&key_file, Key::new("attic".parse().unwrap(), [7; 32]).line()).unwrap();
    fs::set_permissions(&key_file, fs::Permissions::from_mode(0o600)).unwrap();
    let manager: HostPort = "10.0.0.7:65434".parse().unwrap();
    let args = cli::parse(&PROGRAM, vec!["--manager".into(), manager.to_string().into()]).unwrap();
    let joined = Joined { manager: manager.clone(), key_file };
    assert_eq!(AgentOptions::read(&args, Some(joined)).unwrap().managers, [manager]);
}
