//! Tests what deployment scripts rely on: `reload`, exit codes and `--json`.

use std::fs;

use tcpmon::testing::json;

use super::support::{Finished, Running, Site, get, program, run};
use super::web::http_of;

fn command(site: &Site, words: &[&str]) -> Finished {
    run(&mut site.reading_command(words))
}

/// Writes a fleet file whose agent does not run.
fn write_fleet(site: &Site, targets: &str) {
    let agent = format!(r#"{{"name":"away","address":"{}"}}"#, site.ports[0]);
    let text = format!(r#"{{"agents":[{agent}],"targets":[{targets}]}}"#);
    fs::write(site.path("fleet.json"), text).unwrap();
}

fn serve(site: &Site, args: &[&str]) -> Running {
    let mut manager = site.serve(args);
    manager.stderr.line("monitoring ");
    manager
}

/// Returns the names in one list of `status SELECTOR --json`.
fn listed(site: &Site, selector: &str, list: &str) -> Vec<String> {
    let text = site.reading(&["status", selector, "--json"]);
    let items = json::parse(text.as_bytes()).expect(&text).get(list).unwrap().array().unwrap();
    items.iter().map(|item| item.field("name").unwrap()).collect()
}

const MISTAKES: &str = r#"{"name":"a","address":"127.0.0.1:1","intervall":"5s"},
    {"name":"b","address":"127.0.0.1:2","timeuot":"1s"}"#;

#[test]
fn reload_applies_the_file_or_lists_its_problems() {
    let site = Site::new(1);
    write_fleet(&site, r#""old 127.0.0.1:1""#);
    command(&site, &["reload"]).code(1).stderr_has("no manager is running");
    let mut manager = site.serve(&["--http", "127.0.0.1:0"]);
    let http = http_of(&mut manager);
    manager.stderr.line("monitoring ");

    // Neither the size nor the time of the file shows this edit.
    let modified = fs::metadata(site.path("fleet.json")).unwrap().modified().unwrap();
    write_fleet(&site, r#""new 127.0.0.1:2""#);
    let file = fs::File::options().write(true).open(site.path("fleet.json")).unwrap();
    file.set_modified(modified).unwrap();
    command(&site, &["reload"]).code(0).stdout_has("monitoring 1 target");
    assert_eq!(listed(&site, "*", "targets"), ["new"]);

    write_fleet(&site, MISTAKES);
    command(&site, &["reload"]).code(1).stderr_has("intervall").stderr_has("timeuot");
    assert_eq!(listed(&site, "*", "targets"), ["new"]);
    command(&site, &["status", "--json"]).stdout_has(r#""fleet":{"rejected":""#);
    get(http, "/metrics/short").has("\ntcpmon_fleet_file_rejected 1\n");
    get(http, "/").has("The fleet file is rejected").has("intervall");

    write_fleet(&site, r#""new 127.0.0.1:2""#);
    command(&site, &["reload"]).code(0);
    let accepted = r#""fleet":{"rejected":null,"rejected_since":null}"#;
    command(&site, &["status", "--json"]).stdout_has(accepted);
    get(http, "/metrics/short").has("\ntcpmon_fleet_file_rejected 0\n");
    get(http, "/").lacks("The fleet file is rejected");
}

#[test]
fn a_report_uses_the_last_valid_version_of_a_rejected_file() {
    let site = Site::new(1);
    write_fleet(&site, r#""web 127.0.0.1:1""#);
    let _manager = serve(&site, &[]);
    command(&site, &["reload"]).code(0);

    write_fleet(&site, MISTAKES);
    command(&site, &["report", "web", "--json"])
        .code(0)
        .stdout_has(r#""web""#)
        .stderr_has("intervall")
        .stderr_has("last valid version");
}

#[test]
fn an_edit_does_not_replace_the_missing_file_of_a_running_manager() {
    let site = Site::new(1);
    write_fleet(&site, r#""web 127.0.0.1:1""#);
    let manager = serve(&site, &[]);
    command(&site, &["reload"]).code(0);

    fs::remove_file(site.path("fleet.json")).unwrap();
    for edit in [&["add", "db=127.0.0.1:2"][..], &["set", "--fleet", "page.title=Home"]] {
        command(&site, edit).code(1).stderr_has("fleet file is missing").stderr_has("fleet.copy");
        assert!(!site.path("fleet.json").exists());
    }

    drop(manager);
    run(program("tcpmon-manager").args(["serve", "--data"]).arg(site.path("manager")))
        .code(2)
        .stderr_has("fleet.copy");
    command(&site, &["add", "db=127.0.0.1:2"])
        .code(0)
        .stderr_has("new fleet")
        .stderr_has("fleet.copy");
}

#[test]
fn an_edit_warns_about_a_secret_file_that_the_manager_cannot_read() {
    let site = Site::new(1);
    write_fleet(&site, r#""web 127.0.0.1:1""#);
    let _manager = serve(&site, &[]);
    command(&site, &["set", "alert:chat", "webhook_file=nosuch"]).code(0).stderr_has("nosuch");
}

#[test]
fn json_and_check_honour_the_name_given_to_status() {
    let site = Site::new(1);
    write_fleet(&site, r#""web 127.0.0.1:1","web-2 127.0.0.1:2","db 127.0.0.1:3""#);
    let _manager = serve(&site, &[]);
    for (selector, expected) in [
        ("web", &["web"][..]),
        ("web*", &["web", "web-2"]),
        ("127.0.0.1:3", &["db"]),
        ("agent:away", &["db", "web", "web-2"]),
    ] {
        assert_eq!(listed(&site, selector, "targets"), expected);
        assert_eq!(listed(&site, selector, "agents"), ["away"]);
        command(&site, &["status", selector, "--check"]).code(0);
    }
    for selector in ["nosuch", "nosuch*", "group:nosuch", "agent:nosuch"] {
        for option in ["--check", "--json"] {
            let done = command(&site, &["status", selector, option]);
            assert_eq!(done.code(1).stderr_has("nosuch").stdout, "");
        }
    }
}

#[test]
fn silence_and_invite_print_json() {
    let site = Site::new(1);
    write_fleet(&site, r#""web 127.0.0.1:1""#);
    let _manager = serve(&site, &["--listen", "127.0.0.1:0"]);
    let silence = ["silence", "web", "--from", "2099-01-01T00:00Z", "--json"];
    for changed in [true, false] {
        let start = format!(r#"{{"changed":{changed},"muted":[{{"cause":"silence""#);
        command(&site, &silence).code(0).stdout_has(&start);
    }

    let text = site.reading(&["invite", "porch", "--json"]);
    let document = json::parse(text.as_bytes()).expect(&text);
    let invitation: String = document.field("invitation").unwrap();
    assert!(invitation.starts_with("tcpmon:"), "{text}");
    assert_eq!(document.field("command"), Ok(format!("tcpmon-agent join '{invitation}'")));
    assert_eq!(listed(&site, "agent:porch", "invited"), ["porch"]);
}

#[test]
fn validate_prints_json_and_can_do_without_secrets() {
    let site = Site::new(1);
    let validate = |options: &[&str]| {
        run(program("tcpmon-manager").arg("validate").arg(site.path("fleet.json")).args(options))
    };
    validate(&["--json"]).code(1).stdout_has(r#""problems":[{"line":null,"column":null,"#);
    write_fleet(&site, MISTAKES);
    validate(&["--json", "--no-secrets"])
        .code(1)
        .stdout_has(r#"{"valid":false,"#)
        .stdout_has(r#"{"line":2,"column":"#)
        .stdout_has("timeuot");

    let write_agent = |keys: &str| {
        let text = format!(r#"{{"agents":[{{"name":"porch","address":"192.0.2.7:1"{keys}}}]}}"#);
        fs::write(site.path("fleet.json"), text).unwrap();
    };
    write_agent(r#","key_file":"absent.key""#);
    validate(&["--json"]).code(1).stdout_has(r#""key":"agents[0].key_file""#);
    validate(&["--json", "--no-secrets"]).code(0).stdout_has(r#"{"valid":true,"#);
    write_agent("");
    validate(&["--no-secrets"]).code(1).stderr_has("key_file");
}

#[test]
fn validate_says_how_to_import_a_plain_list() {
    let site = Site::new(0);
    for (name, text, is_list) in
        [("hosts.txt", "nas=127.0.0.1:1", true), ("my.json", r#"[{"host": "h.lan"}"#, false)]
    {
        fs::write(site.path(name), text).unwrap();
        let done = run(program("tcpmon-manager").arg("validate").arg(site.path(name)));
        assert_eq!(done.code(1).stderr.contains("add - <"), is_list, "{}", done.stderr);
    }
}

#[test]
fn validate_warns_about_placeholders_outside_the_body() {
    let site = Site::new(1);
    for (keys, key) in [
        (r#""webhook":"http://h/t0ken?text={{text}}""#, Some("webhook")),
        (r#""webhook":"http://h/","headers":{"Title":"{{subject}}"}"#, Some("headers")),
        (r#""webhook":"http://h/","body":"{{text}}""#, None),
    ] {
        let text = format!(r#"{{"alerts":[{{"name":"sms",{keys}}}]}}"#);
        fs::write(site.path("fleet.json"), text).unwrap();
        let done = run(program("tcpmon-manager").arg("validate").arg(site.path("fleet.json")));
        assert_eq!(done.stdout.contains("is sent literally"), key.is_some(), "{keys}");
        if let Some(key) = key {
            done.code(0).stdout_has(&format!("alert sms: {{{{…}}}} in \"{key}\""));
        }
    }
}
