//! Puts a marker into every place that can hold a secret, and checks that the display, the fleet
//! file's mode and the choice of agents agree on it, and that no file gives it away.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::support::{Site, ask, files_in, get_with, program, run, until};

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
    ("web", "path=/?page=#", Secret),
    ("web", "path=/?keyword=#", Secret),
    ("tcp", r#"script=[{"send": "AUTH #\r\n"}]"#, Secret),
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
    fs::set_permissions(path.parent().unwrap(), Permissions::from_mode(0o755)).unwrap();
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
        let is_explained = said.contains("agents in groups (shop)") || said.contains("credentials");
        assert_eq!(is_explained, reaches_shop == Some(false), "{setting}: {said}");
        let found = match (said.contains(MARKER), is_public(&path), reaches_shop) {
            (true, true, Some(true) | None) => Some(Plain),
            (true, true, Some(false)) => Some(Variable),
            (false, false, Some(false) | None) => Some(Secret),
            _ => None,
        };
        if found != Some(expected) {
            wrong.push(format!("{entry} {setting}: {found:?} instead of {expected:?}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_file_that_has_to_stay_public_gets_no_secret() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("etc/tcpmon/fleet.json");
    for (entry, setting, expected) in PLACES {
        write_public(&path);
        let (is_saved, said) = manager(&path, &["set", entry, &setting.replace('#', MARKER)]);
        assert_eq!(is_saved, expected != Secret, "{setting}: {said}");
        assert_eq!(said.contains("is readable by all users"), !is_saved, "{setting}: {said}");
        assert_eq!(fs::read_to_string(&path).unwrap().contains(MARKER), is_saved, "{setting}");
        assert!(is_public(&path), "{setting}");
    }
}

#[test]
fn an_edit_says_which_agents_it_leaves_out_and_how_to_name_them() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("fleet.json");
    for (line, is_left_out) in [
        ("add web2=http://a.example.org/?appid=12345678", true),
        ("add web2=http://a.example.org/ --set path=/?12345678", true),
        ("set web group=florist", true),
        ("add web2=http://a.example.org/?format=json", false),
        ("add web2=http://a.example.org/?token=1 --group bakery", false),
        ("add web2=203.0.113.7:80 --group florist", false),
        ("add web2=10.0.0.7:80 --group florist", false),
        ("set web title=Web", false),
    ] {
        write_public(&path);
        let (is_saved, said) = manager(&path, &line.split(' ').collect::<Vec<_>>());
        assert!(is_saved && !said.contains("warning"), "{line}: {said}");
        assert_eq!(said.contains(" agents=shop"), is_left_out, "{line}: {said}");
        let is_waiting = line.contains("10.0.0.7");
        assert_eq!(said.contains("web2: not measured"), is_waiting, "{line}: {said}");
    }
}

/// Returns the files below `dir` that contain the marker.
fn marked_files(dir: &Path) -> Vec<PathBuf> {
    let mut files = files_in(dir);
    files.retain(|file| {
        String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).contains(MARKER)
    });
    files
}

#[test]
fn no_secret_reaches_a_customers_disk_or_a_public_file() {
    let site = Site::new(1);
    let server = site.ports[0].to_string();
    let (_shop, address) = site.agent("shop", "127.0.0.1:0");
    site.write_fleet(&format!(
        r#"{{"agents": [{{"name": "shop", "address": "{address}"}}], "local": true,
            "groups": [{{"name": "bakery", "agents": ["shop"]}}], "targets": ["web http://{server}/", "tcp {server}"]}}"#
    ));
    let fleet = site.path("fleet.json");
    let _manager = site.serve(&[]);
    site.reading_until(&["status"], "web");

    let command = |words: &[&str]| {
        run(&mut site.reading_command(words)).code(0);
    };
    let checks = PLACES.iter().filter(|it| it.2 == Secret && !it.0.contains(':'));
    for (index, (entry, setting, _)) in checks.enumerate() {
        let setting = setting.replace('#', MARKER).replace("h/", &format!("{server}/"));
        let name = format!("t{index}");
        let scheme = if *entry == "web" { "http" } else { "tcp" };
        let target = format!("{name}={scheme}://{server}");
        // The agent has the target before it gets its secret.
        fs::set_permissions(&fleet, Permissions::from_mode(0o644)).unwrap();
        command(&["add", &target, "--group", &name, "--set", "down_when=any"]);
        command(&["set", &name, &setting]);
        assert!(!is_public(&fleet), "{setting}");
    }
    command(&["remove", "t0"]);
    command(&["add", &format!("last=http://{server}/?format=json")]);
    until("the last check on the agent's disk", || {
        let config = fs::read_to_string(site.path("shop/config.jsonl")).ok()?;
        config.contains("format=json").then_some(())
    });
    command(&["remove", "t1"]);

    assert_eq!(marked_files(&site.path("shop")), Vec::<PathBuf>::new());
    let marked = marked_files(&site.path(""));
    assert!(marked.len() >= 3, "{marked:?}");
    for file in marked {
        assert!(!is_public(&file), "{}", file.display());
    }
}

#[test]
fn set_creates_a_groups_token_and_a_shared_one_opens_nothing() {
    let site = Site::new(1);
    let server = site.ports[0];
    site.write_fleet(&format!(
        r#"{{"targets": [{{"name": "oven", "address": "{server}", "group": "bakery"}}]}}"#
    ));
    let set = |group: &str, file: &str| {
        let words = ["set", &format!("group:{group}"), &format!("token_file={file}")];
        run(&mut site.reading_command(&words)).code(0).stdout.clone()
    };
    let token_in = |file| fs::read_to_string(site.path(file)).unwrap().trim().to_string();
    let said = set("bakery", "bakery.token");
    let token = token_in("bakery.token");
    assert!(said.contains(&token) && !is_public(&site.path("bakery.token")), "{said}");
    set("lawyer", "page.token");

    let page_token = site.path("page.token");
    let mut manager =
        site.serve(&["--http", "127.0.0.1:0", "--http-token-file", page_token.to_str().unwrap()]);
    let http = manager.stdout.line("http on ").trim_start_matches("http on ").parse().unwrap();
    let bakery = format!("Bearer {token}");
    let bakery = [("Authorization", bakery.as_str())];
    let operator = format!("Bearer {}", token_in("page.token"));
    let operator = [("Authorization", operator.as_str())];
    get_with(http, "/", &bakery).status(200).has("oven");
    get_with(http, "/", &operator).status(401);
    ask(http, "POST /api/v1/silences", &operator, r#"{"target":"oven","for":"1h"}"#).status(401);

    let created = ["set", "group:florist", "token_file=florist.token"];
    run(&mut site.reading_command(&[&created[..], &["goal=x"]].concat())).code(1);
    let said = run(&mut site.reading_command(&created));
    assert!(!said.stdout_has("password").stderr.contains("florist"), "{said}");

    assert!(!set("lawyer", "bakery.token").contains(&token));
    assert_eq!(token_in("bakery.token"), token);
    get_with(http, "/", &bakery).status(401);
    get_with(http, "/", &operator).status(200);
    site.reading_until(&["status"], "groups bakery and lawyer have the same token");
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
