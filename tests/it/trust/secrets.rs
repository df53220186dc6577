//! Puts a marker into every place that can hold a secret, and checks that the display, the fleet
//! file's mode and the choice of agents agree on it.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::support::{program, run};

const MARKER: &str = "m4rker01";
const FLEET: &str = r#"{"agents": [{"name": "shop", "dials_in": true}], "local": true,
    "groups": [{"name": "bakery", "agents": ["shop"]}], "targets": ["web http://h/", "tcp h:1"],
    "alerts": [{"name": "hook", "webhook": "${URL}"}, {"name": "pager", "run": ["notify"]},
        {"name": "mail", "smtp": "smtps://me@h", "password": "${PW}", "from": "a@h", "to": ["b@h"]}],
    "export": [{"name": "db", "influx": "${INFLUX}"}]}"#;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Expected {
    /// The value is displayed, and restricts nothing.
    Plain,
    /// The file has only the name of a variable, whose value no agent in a group gets.
    Variable,
    /// The value is hidden from other users, and agents in groups get it with a warning.
    Possible,
    /// The value is hidden from other users, and no agent in a group gets it.
    Secret,
}

use Expected::*;

/// An entry, a setting in which `#` stands for the marker, and how it is treated.
const PLACES: [(&str, &str, Expected); 47] = [
    ("web", "path=/#", Plain),
    ("web", "headers.User-Agent=#", Plain),
    ("web", "body=#", Plain),
    ("tcp", r##"script=[{"send": "PING\r\n"}, {"expect": "#"}]"##, Plain),
    ("alert:hook", "webhook=https://h/${#}", Plain),
    ("alert:hook", "headers.Authorization=Bearer ${#}", Plain),
    ("alert:hook", "proxy=http://me:${#}@h:1", Plain),
    ("alert:mail", "password=${#}", Plain),
    ("export:db", "influx=http://#/write", Plain),
    ("export:db", "influx=http://h/write?db=#", Plain),
    ("export:db", "influx=http://h/write?db=#&p=${PW}", Plain),
    ("export:db", "influx=${URL}/api/v2/write?org=me@example.org&bucket=#", Plain),
    ("web", "headers.Authorization=Bearer ${#}", Variable),
    ("web", "path=/?token=${env:#}", Variable),
    ("web", r#"request_body={"key": "${env:#}"}"#, Variable),
    ("web", "path=/?page=#", Possible),
    ("web", "path=/?keyword=#", Possible),
    ("tcp", r#"script=[{"send": "AUTH #\r\n"}]"#, Possible),
    ("web", "path=/?a=b&token=#", Secret),
    ("web", "address=https://h/?api_key=#", Secret),
    ("web", "address=https://me:#@h/", Secret),
    ("web", "address=https://#:X@h/", Secret),
    ("web", "user=#", Secret),
    ("web", "headers.X-Tenant=#", Secret),
    ("web", "headers.Cookie=a=#; b=${B}", Secret),
    ("web", "path=/?a=${env:A}&b=#", Secret),
    ("web", "request_body=#", Secret),
    ("web", "request_body=a=#&b=${env:B}", Secret),
    ("alert:hook", "webhook=https://h/#", Secret),
    ("alert:hook", "webhook=https://h/write?db=#", Secret),
    ("alert:hook", "webhook=https://${HOST}/#", Secret),
    ("alert:hook", "webhook=${URL}#", Secret),
    ("alert:hook", "headers.X-Key=${A}#", Secret),
    ("alert:hook", r##"body={"key": "#", "text": "{{text}}"}"##, Secret),
    ("alert:hook", "proxy=http://me:#@h:1", Secret),
    ("alert:pager", "run=notify,--token,#", Secret),
    ("alert:pager", "run=notify --token #", Secret),
    ("alert:mail", "password=#", Secret),
    ("alert:mail", "password=${A}#", Secret),
    ("alert:mail", "smtp=smtps://#@h", Secret),
    ("export:db", "influx=http://h/write?db=a&u=me&p=#", Secret),
    ("export:db", "influx=http://#@h/write?db=a", Secret),
    ("export:db", "influx=http://h/write?db=a&u=#", Secret),
    ("export:db", "influx=http://h/write?db=a&tenant=#", Secret),
    ("export:db", "influx=http://h/write?db=a;p=#", Secret),
    ("export:db", "influx=http://h/#/write?db=a", Secret),
    ("export:db", "proxy=http://me:#@${HOST}", Secret),
];

/// Runs a command on the fleet file at `path`, and returns whether it succeeded and all its output.
fn manager(path: &Path, words: &[&str]) -> (bool, String) {
    let mut command = program("tcpmon-manager");
    command.args(words).arg("--config").arg(path).arg("--data").arg(path.with_file_name("data"));
    let finished = run(&mut command);
    (finished.code == Some(0), finished.stdout + &finished.stderr)
}

fn write_public(path: &Path) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, FLEET).unwrap();
    fs::set_permissions(path, Permissions::from_mode(0o644)).unwrap();
}

fn is_public(path: &Path) -> bool {
    fs::metadata(path).unwrap().permissions().mode() & 0o004 != 0
}

#[test]
fn display_mode_and_assignment_agree_on_every_secret() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("fleet.json");
    let mut wrong = Vec::new();
    for (entry, setting, expected) in PLACES {
        write_public(&path);
        let (is_saved, mut said) = manager(&path, &["set", entry, &setting.replace('#', MARKER)]);
        assert!(is_saved, "{setting}: {said}");
        said += &manager(&path, &["set", entry]).1;

        let fleet = tcpmon::testing::read_fleet_file(&path).unwrap();
        let target =
            tcpmon::testing::entries_of(&fleet).iter().find(|target| target.name.as_str() == entry);
        let reaches_shop = target.map(|target| target.probed_by(&"shop".parse().unwrap()));
        let is_warned = said.contains("agents in groups (shop)");
        let found = match (said.contains(MARKER), is_public(&path), reaches_shop, is_warned) {
            (true, true, Some(true) | None, false) => Some(Plain),
            (true, true, Some(false), false) => Some(Variable),
            (false, false, Some(true), true) => Some(Possible),
            (false, false, Some(false) | None, false) => Some(Secret),
            _ => None,
        };
        if found != Some(expected) {
            wrong.push(format!("{entry} {setting}: {found:?} instead of {expected:?}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn the_services_file_stays_readable_and_gets_no_secret_without_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("etc/tcpmon/fleet.json");
    for (entry, setting, expected) in PLACES {
        write_public(&path);
        let (is_saved, said) = manager(&path, &["set", entry, &setting.replace('#', MARKER)]);
        let is_hidden = matches!(expected, Possible | Secret);
        assert_eq!(said.contains("is readable by all users"), is_hidden, "{setting}: {said}");
        assert_eq!(fs::read_to_string(&path).unwrap().contains(MARKER), is_saved, "{setting}");
        assert!(is_public(&path), "{setting}");
        // The warning is about the file, so a later edit repeats it.
        let (_, said) = manager(&path, &["add", "other=h:2"]);
        assert_eq!(said.contains(&format!("secret in {entry}")), is_hidden && is_saved, "{said}");
    }
}

#[test]
fn add_warns_if_a_possible_secret_reaches_a_group_without_naming_it() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("fleet.json");
    for (words, is_warned) in [
        (&["add", "a=http://a/?id=1"][..], true),
        (&["add", "a=http://a/", "--set", "path=/?id=1"], true),
        (&["add", "a=http://a/?id=1", "--group", "bakery"], false),
        (&["add", "a=http://a/?token=1"], false),
        (&["add", "a=http://a/"], false),
    ] {
        write_public(&path);
        let (_, said) = manager(&path, words);
        assert_eq!(said.contains("warning: a: agents in groups (shop)"), is_warned, "{said}");
    }
}

#[test]
fn the_error_about_a_mistyped_secret_does_not_repeat_it() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("fleet.json");
    write_public(&path);
    let mut wrong = Vec::new();
    for (line, expected) in [
        ("add~a=http://me:my #@h/", "%20"),
        ("add~a=http://me:my long #@h/", "%20"),
        ("add~a=http://h/?token=a #", "%20"),
        ("add~a=http://h/~b=h:port", "b=h:port"),
        ("set~web~password:#", r#"found "password…""#),
        ("set~web~tcp", r#"found "tcp""#),
        ("add~a=http://h/~--set~password #", r#"found "password…""#),
        (r##"set~alert:hook~body={"token":"#","a":{{txet}}}"##, "expected placeholders"),
        (r#"set~alert:hook~body={"a":{{txet}}}"#, "txet"),
        ("set~alert:new~webhook_file=https://h/#", "expected the path of a file"),
    ] {
        let line = line.replace('#', MARKER);
        let (is_saved, said) = manager(&path, &line.split('~').collect::<Vec<_>>());
        if is_saved || said.contains(MARKER) || !said.contains(expected) {
            wrong.push(format!("{line}: {said}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
