//! Runs the commands that hints print, as they are printed.
//!
//! The programs aren't on the `PATH`, their files are in a directory whose name needs quoting, and
//! the user's shell is in another directory.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use super::support::{
    Finished, Running, Site, get_with, own_loopback, program, run, run_with, until,
};

const PATH: &str = "/usr/bin:/bin";

fn dir(site: &Site) -> PathBuf {
    let dir = site.path("Anna's $HOME");
    fs::create_dir_all(&dir).unwrap();
    dir
}

/// Runs the manager with a data directory of its own, as the Makefile's tryout does.
fn manager(site: &Site, words: &[&str]) -> Command {
    let mut command = program("tcpmon-manager");
    command.args(words).current_dir(dir(site)).env("PATH", PATH);
    command.env("STATE_DIRECTORY", dir(site).join("data"));
    command
}

fn shell(site: &Site, line: &str) -> Command {
    let mut command = Command::new("sh");
    command.arg("-c").arg(format!("exec {line}")).current_dir(site.path("")).env_clear();
    command.env("PATH", PATH).env("HOME", site.path("home"));
    command
}

/// Returns the command that follows `before`, up to the end of its clause.
#[track_caller]
fn hint(done: &Finished, before: &str) -> String {
    let text = format!("{}{}", done.stdout, done.stderr);
    let (_, rest) = text.split_once(before).unwrap_or_else(|| panic!("no {before:?}\n{done}"));
    let ends = ["\n", "; ", ", or "].into_iter().filter_map(|end| rest.find(end));
    rest[..ends.min().unwrap()].to_string()
}

#[test]
fn the_command_after_the_menu_resumes_with_the_same_options() {
    const TOKEN: &str = "a-token-that-is-long-enough-0123456789";
    let site = Site::new(1);
    let web = format!("web={}", site.ports[0]);
    run(&mut manager(&site, &["add", &web])).code(0);
    let token = dir(&site).join("my token");
    fs::write(&token, TOKEN).unwrap();
    fs::set_permissions(&token, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    let options =
        ["--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--http-token-file", "my token"];
    let left = run_with(&mut manager(&site, &options), "4\n");
    left.code(0).stdout_has("no longer probes targets");
    assert!(!left.stdout.contains("keep probing"), "{left}");

    let mut resumed = Running::start(&mut shell(&site, &hint(&left, "without it:\n  ")));
    resumed.listening();
    let http = resumed.stdout.line("http on ")["http on ".len()..].parse().unwrap();
    let login = format!("Bearer {TOKEN}");
    assert_eq!(get_with(http, "/", &[]).status, 401);
    assert_eq!(get_with(http, "/", &[("Authorization", &login)]).status, 200);
    run(&mut manager(&site, &["status", "web"])).code(0);
}

#[test]
fn the_commands_that_start_a_manager_keep_its_files() {
    let site = Site::new(1);
    let first = hint(&run(&mut manager(&site, &["serve"])), "create one with ");
    let web = format!("web={}", site.ports[0]);
    let added = run(&mut shell(&site, &first.replace("NAME=HOST:PORT", &web)));
    let after_add = hint(added.code(0), "start a manager with ");
    let stopped = run(&mut manager(&site, &["status"]));
    for line in [after_add, hint(stopped.code(1), "start one with ")] {
        let mut started = Running::start(&mut shell(&site, &line));
        started.stderr.line("monitoring 1 target");
        run(&mut manager(&site, &["status", "web"])).code(0);
    }
}

#[test]
fn the_commands_that_make_way_for_an_edit_change_the_same_file() {
    let site = Site::new(0);
    let fleet = r#"{"targets": ["gw 127.0.0.1:1", "db-1 127.0.0.1:2",
            {"name": "web", "address": "127.0.0.1:3", "depends_on": ["gw"]}],
        "maintenance": [{"targets": ["db-*"], "weekly": "Sun 02:00-03:00"}],
        "alerts": [{"name": "log", "run": ["true"]}]}"#;
    fs::write(dir(&site).join("my fleet.json"), fleet).unwrap();
    let remove = |name| run(&mut manager(&site, &["remove", name, "--config", "my fleet.json"]));
    run(&mut shell(&site, &hint(remove("gw").code(1), "first change that with: "))).code(0);
    remove("gw").code(0);
    remove("db-1").code(0).stdout_has("db-1, window:1 removed");

    let validate = || run(&mut manager(&site, &["validate", "my fleet.json"]));
    assert!(!validate().code(0).stdout.contains("rehearse"), "there is nothing to rehearse yet");
    let mut served = Running::start(&mut manager(&site, &["serve", "--config", "my fleet.json"]));
    served.stderr.line("monitoring 1 target");
    let valid = validate();
    let rehearse = valid.code(0).stdout.lines().last().unwrap().split(" shows ").next().unwrap();
    run(&mut shell(&site, rehearse)).code(0);
}

/// Writes a fleet with a router at home, and a printer and a camera in another house.
fn write_two_houses(site: &Site) {
    let fleet = r#"{"local": true, "agents": [{"name": "pi", "dials_in": true}],
        "groups": [{"name": "mum", "agents": ["pi"]}, {"name": "home", "agents": ["local"]}],
        "targets": [{"name": "router", "address": "ping://192.168.1.1", "group": "home"},
            {"name": "printer", "address": "ping://192.168.1.21", "group": "mum"},
            {"name": "cam", "address": "http://me:hunter2@192.168.1.22/live", "group": "mum"},
            {"name": "tv", "address": "http://192.168.1.23/status", "group": "mum"}]}"#;
    fs::write(dir(site).join("fleet.json"), fleet).unwrap();
}

#[test]
fn the_command_that_adds_a_device_at_home_leaves_its_namesake_alone() {
    const BEFORE: &str = "at the manager's site, run: ";
    for (words, code, name, expected) in [
        ("printer=192.168.1.21", 0, "local-printer", "ping://192.168.1.21"),
        ("printer=192.168.1.21 --set alerts=false", 1, "local-printer", "alerts = false"),
        ("tv=http://192.168.1.23/status", 0, "local-tv", "/status"),
        ("- --set alerts=false", 0, "laser", "alerts = false"),
    ] {
        let site = Site::new(0);
        write_two_houses(&site);
        let words =
            Vec::from_iter(["add", "--config", "fleet.json"].into_iter().chain(words.split(' ')));
        let add = || run_with(&mut manager(&site, &words), "192.168.1.21 laser\n");
        run(&mut shell(&site, &hint(add().code(code), BEFORE))).code(0);

        let settings = |name| run(&mut manager(&site, &["set", name]));
        settings(name).code(0).stdout_has(expected).stdout_has("agents = local");
        assert!(!settings("printer").code(0).stdout.contains("alerts"));
        assert!(!add().to_string().contains(BEFORE), "{words:?}");
    }
}

#[test]
fn no_command_adds_a_device_at_home_twice_or_shows_its_secrets() {
    let site = Site::new(0);
    write_two_houses(&site);
    let again = run(&mut manager(&site, &["add", "router=192.168.1.1"]));
    again.code(0).stdout_has("add --group SITE");

    for (words, code) in [
        ("add cam=http://me:hunter2@192.168.1.22/live", 0),
        ("add tv=http://192.168.1.23/status --set headers.Key=hunter2", 1),
    ] {
        let said = run(&mut manager(&site, &Vec::from_iter(words.split(' '))));
        let said = format!("{}{}", said.code(code).stdout, said.stderr);
        assert!(said.contains("add it under another name") && !said.contains("hunter2"), "{said}");
    }
}

#[test]
fn a_list_gives_its_settings_only_to_new_targets_and_names_the_others() {
    let site = Site::new(0);
    write_two_houses(&site);
    let add = |setting, list| run_with(&mut manager(&site, &["add", "-", "--set", setting]), list);
    let list = "router=192.168.1.1\nphone=192.168.1.50\n";
    add("alerts=false", list).code(0).stdout_has("1 added").stdout_has("by --set: router\n");
    add("alerts=false", list).code(0).stdout_has("0 added").stdout_has("by --set: router\n");
    assert!(!run(&mut manager(&site, &["set", "router"])).code(0).stdout.contains("alerts"));
    add("alrets=false", list).code(1).stderr_has("unknown key");
    // The setting needn't even suit a target that doesn't get it.
    add("body=Welcome", "router=192.168.1.1\nwiki=http://192.168.1.51/\n").code(0);
}

#[test]
fn the_command_that_lists_the_receivers_works() {
    let site = Site::new(0);
    let fleet = r#"{"targets": [], "alerts": [{"name": "log", "run": ["true"]}]}"#;
    fs::write(dir(&site).join("my fleet.json"), fleet).unwrap();
    let refused = run(&mut manager(&site, &["alert", "test", "--config", "my fleet.json"]));
    run(&mut shell(&site, &hint(refused.code(2), "run: "))).code(0).stdout_has("alert:log");
}

#[test]
fn the_commands_that_undo_a_long_import_work() {
    let site = Site::new(1);
    run(&mut manager(&site, &["add", &format!("web={}", site.ports[0])])).code(0);
    let mut served = Running::start(&mut manager(&site, &["serve"]));
    served.stderr.line("monitoring 1 target");
    let host = own_loopback();
    let list: String = (1..=40).map(|port| format!("t{port}={host}:{port}\n")).collect();
    let added = run_with(&mut manager(&site, &["add", "-"]), &list);

    run(&mut shell(&site, &hint(added.code(0), "next edit, run: "))).code(0);
    run(&mut shell(&site, &hint(&added, "too, then run: "))).code(0);
    let report = run(&mut manager(&site, &["report"]));
    assert!(!report.code(0).stdout.contains("t40"), "{report}");
}

#[test]
fn an_installed_program_with_default_files_has_plain_hints() {
    let site = Site::new(0);
    let mut add = program("tcpmon-manager");
    add.args(["add", "web=127.0.0.1:1"]).current_dir(dir(&site)).env("HOME", site.path("home"));
    assert_eq!(hint(run(&mut add).code(0), "start a manager with "), "tcpmon-manager serve");
}

#[test]
fn the_agent_saves_results_while_the_menu_is_closed_and_both_say_so() {
    let site = Site::new(1);
    let (mut agent, address) = site.agent("attic", "127.0.0.1:0");
    site.fleet(&[("attic", address)], 1, "100ms");
    let menu = Running::start(&mut site.manager(&[]));
    agent.stderr.line("applied: 1 target");
    site.grows("attic", 1);
    menu.finish().code(0).stdout_has("Running agents keep probing");
    agent.stderr.line("still probing 1 target and saving the results; waiting for it to connect");
    agent.stderr.line(" saved so far; waiting for it to connect");

    let mut resumed = site.serve(&[]);
    agent.stderr.line("; sending ");
    let line = resumed.stderr.line("agent attic sent ");
    assert!(line.contains(" saved result") && line.ends_with(" UTC"), "{line}");
}

#[test]
fn the_commands_that_start_and_add_an_agent_keep_its_directory_and_address() {
    let site = Site::new(1);
    let mut status = program("tcpmon-agent");
    status.args(["status", "--data", "my agent"]).current_dir(dir(&site)).env("PATH", PATH);
    let start = hint(run(&mut status).code(1), "start one with ");
    let mut agent = Running::start(&mut shell(&site, &format!("{start} --listen 127.0.0.1:0")));
    let advice = agent.stderr.line("in its menu");
    run(&mut status).code(0);

    run(&mut manager(&site, &["add", &format!("web={}", site.ports[0])])).code(0);
    let mut menu = Running::start(&mut manager(&site, &[]));
    menu.send(advice.rsplit_once(": ").unwrap().1);
    agent.stderr.line("applied: 1 target");

    agent.kill();
    let listen = format!("{start} --listen {}:0", own_loopback());
    let mut moved = Running::start(&mut shell(&site, &listen));
    menu.send(moved.stderr.line("in its menu").rsplit_once(": ").unwrap().1);
    moved.stderr.line(" connected from ");
}

#[test]
fn a_second_agent_starts_and_is_added_beside_the_first() {
    let site = Site::new(1);
    let mut command = program("tcpmon-agent");
    command.args(["--listen", "127.0.0.1:0"]).env("PATH", PATH);
    command.env("STATE_DIRECTORY", dir(&site).join("agent"));
    let mut first = Running::start(&mut command);
    first.listening();
    let start = hint(run(&mut command).code(1), "second agent with: ");
    let mut second = Running::start(&mut shell(&site, &start));

    run(&mut manager(&site, &["add", &format!("web={}", site.ports[0])])).code(0);
    let mut menu = Running::start(&mut manager(&site, &[]));
    for agent in [&mut first, &mut second] {
        menu.send(agent.stderr.line("in its menu").rsplit_once(": ").unwrap().1);
        agent.stderr.line("applied: 1 target");
    }
    run(&mut manager(&site, &["validate"])).stdout_has("ok: 3 agents");
}

#[test]
fn validate_says_how_to_protect_a_password() {
    let site = Site::new(0);
    let path = dir(&site).join("fleet.json");
    let validate = || run(manager(&site, &["validate"]).arg(&path));
    fs::write(&path, r#"[{"url": "https://me:${PASSWORD}@h/?format=json"}]"#).unwrap();
    fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o644)).unwrap();
    assert!(!validate().code(0).stdout.contains("readable"));

    fs::write(&path, r#"[{"name": "web", "url": "https://me:hunter2@h/"}]"#).unwrap();
    run(&mut shell(&site, &hint(validate().code(0), "a secret in web: "))).code(0);
    assert!(!validate().code(0).stdout.contains("readable"));
}

#[test]
fn the_commands_on_the_page_and_in_status_reach_the_running_manager() {
    let site = Site::new(1);
    // This agent never runs.
    let agent = format!(r#"{{"name":"attic","address":"{}:9"}}"#, own_loopback());
    let fleet = format!(r#"{{"agents":[{agent}],"targets":["web {}"]}}"#, site.ports[0]);
    fs::write(dir(&site).join("fleet.json"), fleet).unwrap();
    let mut served = Running::start(&mut manager(&site, &["serve", "--http", "127.0.0.1:0"]));
    let http = served.stdout.line("http on ")["http on ".len()..].parse().unwrap();

    let page = get_with(http, "/", &[]).body.replace("&#39;", "'");
    let command = |word: &str| {
        let mut commands = page.split("<code>").filter_map(|rest| rest.split_once("</code>"));
        commands.find(|(command, _)| command.contains(word)).expect(&page).0.to_string()
    };
    let add = command(" add ").replace("NAME=HOST:PORT", &format!("tv={}", site.ports[0]));
    run(&mut shell(&site, &add)).code(0);
    run(&mut manager(&site, &["status", "tv"])).code(0);
    let webhook = format!("http://{}:9/topic", own_loopback());
    run(&mut shell(&site, &command(" set ").replace("URL", &webhook))).code(0);
    run(&mut manager(&site, &["status"])).code(0).stdout_has(
        "
phone ",
    );

    run(&mut manager(&site, &["status", "attic"])).code(0).stdout_has("attic: no contact");
    let status = until("the hint", || {
        Some(run(&mut manager(&site, &["status"]))).filter(|it| it.stdout.contains("too, run: "))
    });
    run(&mut shell(&site, &hint(&status, "too, run: "))).code(0);
    served.stderr.line("agent local connected");
}
