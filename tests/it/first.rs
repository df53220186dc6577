//! Tests the first-run experience: targets on the command line, the manager's built-in agent, and
//! agents that join with one command.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};

use tcpmon::fleet::KeyRule;
use tcpmon::sys::clock;
use tcpmon::testing::{ManagerOptions, Shared};

use super::support::{Finished, Running, Site, own_loopback, program, run, run_with, until};

const LISTEN: [&str; 2] = ["--listen", "127.0.0.1:0"];

/// A command on the site's data directory, without a fleet file.
fn on_data(site: &Site, words: &[&str]) -> Finished {
    let mut command = program("tcpmon-manager");
    run(command.args(words).arg("--data").arg(site.path("manager")))
}

fn set_age(path: &Path, age: Duration) {
    File::open(path).unwrap().set_modified(SystemTime::now() - age).unwrap();
}

#[cfg(unix)]
#[test]
fn watch_probes_its_arguments_and_deletes_data_of_killed_runs() {
    let site = Site::new(2);
    let temp = site.path("temp");
    fs::create_dir(&temp).unwrap();
    let [web, mail] = [site.ports[0], site.ports[1]];
    let watch = || {
        let mut command = program("tcpmon-manager");
        command.args(["watch", &format!("web={web}"), &mail.to_string()]).env("TMPDIR", &temp);
        let mut watch = Running::start(&mut command);
        let result = watch.stdout.line_where("a result", |line| line.contains("\"ok\":true"));
        assert!(result.starts_with("{\"agent\":\"local\","), "{result}");
        watch
    };
    let kept = || fs::read_dir(&temp).unwrap().map(|entry| entry.unwrap().path());
    let mut first = watch();
    first.stdout.line(&format!("\"target\":\"{}\"", mail.to_string().replace(':', "-")));
    first.kill();
    let left: Vec<_> = kept().collect();
    assert_eq!(left.len(), 1);
    set_age(&left[0], Duration::from_mins(10));
    let _second = watch();
    assert!(!left[0].exists() && kept().count() == 1);
}

#[test]
fn the_first_result_does_not_wait_for_the_end_of_an_interval() {
    let site = Site::new(1);
    let target = site.ports[0];
    site.write_fleet(&format!(r#"{{"defaults":{{"interval":"1d"}},"targets":["t0 {target}"]}}"#));
    let _manager = site.serve(&[]);
    site.grows("local", 1);
}

#[cfg(unix)]
#[test]
fn the_demo_shows_results_and_how_to_watch_own_targets() {
    let programs = Path::new(program("tcpmon-manager").get_program()).parent().unwrap().to_owned();
    let demo = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/demo.sh");
    let site = Site::new(1);
    let demo = run(Command::new("sh").arg(demo).arg(programs).env("TMPDIR", site.path("")));
    demo.code(0).stderr_has("To watch your own: tcpmon-manager watch NAME=HOST:PORT");
    assert!(demo.stdout.contains(r#""target":"web","ok":true"#), "{}", demo.stdout);
    assert!(demo.stdout.lines().all(|line| line.starts_with('{')), "{demo}");
    for (target, state) in [("TARGET ", " STATE "), ("web ", " up "), ("printer ", " down ")] {
        let row = demo.stderr.lines().find(|line| line.starts_with(target));
        assert!(row.is_some_and(|row| row.contains(state)), "{demo}");
    }
}

#[test]
fn watch_rejects_wrong_arguments() {
    let watch = |words: &[&str]| run(program("tcpmon-manager").arg("watch").args(words));
    watch(&["nas"]).code(2).stderr_has("\"nas\": expected NAME=HOST:PORT");
    watch(&["a=h:1", "a=h:2"]).code(2).stderr_has("target a already exists");
    watch(&["h:1", "--data", "x"]).code(2).stderr_has("--data can't be used with targets");
}

#[test]
fn a_missing_fleet_file_error_names_the_command_that_creates_it() {
    let site = Site::new(0);
    for command in ["serve", "report"] {
        let done = on_data(&site, &[command]);
        done.code(2).stderr_has("create one with tcpmon-manager add NAME=HOST:PORT");
    }
}

/// Writes a fleet file with one target and no agent.
fn fleet_without_agents(site: &Site) {
    let text =
        format!(r#"{{"defaults":{{"interval":"100ms"}},"targets":["t0 {}"]}}"#, site.ports[0]);
    fs::write(site.path("fleet.json"), text).unwrap();
}

/// Runs `invite`, and returns the invitation that it prints.
fn invite(site: &Site, name: &str) -> String {
    let invited = on_data(site, &["invite", name]);
    let line = invited.code(0).stdout.strip_prefix("tcpmon-agent join '");
    line.and_then(|line| line.strip_suffix("'\n")).expect("a command to paste").to_string()
}

/// `tcpmon-agent join` on a data directory of its own.
fn join(site: &Site, data: &str, args: &[&str]) -> Command {
    let mut command = program("tcpmon-agent");
    command.arg("join").args(args).arg("--data").arg(site.path(data));
    command
}

/// The built-in agent runs alone, beside an agent that joined, not at all, and alone again. The
/// manager is killed in between.
#[test]
fn the_built_in_agent_loses_no_records_when_others_join_or_leave() {
    let site = Site::new(1);
    fleet_without_agents(&site);
    let mut manager = site.serve(&LISTEN);
    site.grows("local", 5);
    manager.kill();
    let mut manager = site.serve(&LISTEN);
    manager.stderr.line("agent local connected");
    site.grows("local", 5);

    let invitation = invite(&site, "attic");
    let seen_by = |agents: &str| {
        let status = site.reading(&["status"]);
        assert!(status.contains(agents), "{status}");
    };
    seen_by("invited, not joined yet");
    seen_by("  local      WHY\n");
    let mut attic = Running::start(&mut join(&site, "attic", &[&invitation]));
    attic.stdout.line("joined the manager at 127.0.0.1:");
    site.grows("attic", 5);
    seen_by("  attic      local      WHY\n");
    attic.kill();
    // An agent that has joined needs no arguments.
    let _attic = site.agent_with("attic", &[]);
    site.grows("attic", 5);
    site.grows("local", 5);

    on_data(&site, &["revoke", "attic"]).code(0).stdout_has("its key no longer works");
    manager.stderr.line("agent attic was removed from the fleet");
    site.grows("local", 5);
    manager.kill();
    site.fleet(&[("cellar", site.ports[0])], 1, "100ms");
    let mut without = site.serve(&[]);
    without.stderr.line("monitoring 1 target from 1 agent");
    without.kill();
    fleet_without_agents(&site);
    let _manager = site.serve(&[]);
    site.grows("local", 5);
    site.audited();
}

#[test]
fn reports_cover_a_new_target_only_since_it_was_added() {
    let site = Site::new(2);
    fleet_without_agents(&site);
    let mut manager = site.serve(&[]);
    site.grows("local", 5);
    manager.kill();
    let before_adding = clock::wall();
    on_data(&site, &["add", &format!("new={}", site.ports[1])]).code(0);
    let _manager = site.serve(&[]);
    let covered_ms = until("results of the new target", || {
        let report = on_data(&site, &["report", "--json"]).code(0).stdout.clone();
        let (_, new) = report.split_once("\"name\":\"new\"")?;
        let number = |key| new.split(key).nth(1)?.split(',').next()?.parse::<u64>().ok();
        let up_ms = number("\"up_ms\":").filter(|ms| *ms > 0)?;
        Some(up_ms + number("\"unobserved_ms\":")?)
    });
    let age_ms = clock::wall().0 - before_adding.0;
    assert!(covered_ms <= age_ms, "{covered_ms} ms of a target that is {age_ms} ms old");
}

#[cfg(target_os = "linux")]
#[test]
fn export_fails_when_the_disk_is_full() {
    let site = Site::new(1);
    fleet_without_agents(&site);
    let _manager = site.serve(&[]);
    site.grows("local", 5);
    let mut export = program("tcpmon-manager");
    export.args(["export", "--data"]).arg(site.path("manager"));
    let full = File::options().write(true).open("/dev/full").unwrap();
    let output = export.stdout(full).output().unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{log}");
    assert!(log.contains("write the output: no space left on device"), "{log}");
}

#[test]
fn the_only_agent_cannot_be_revoked_while_there_are_targets() {
    let site = Site::new(1);
    fleet_without_agents(&site);
    let mut manager = site.serve(&[]);
    site.grows("local", 1);
    let before = fs::read_to_string(site.path("fleet.json")).unwrap();
    let done = on_data(&site, &["revoke", "local"]);
    done.code(1).stderr_has("local is the only agent").stderr_has("tcpmon-manager invite NAME");
    assert_eq!(fs::read_to_string(site.path("fleet.json")).unwrap(), before);
    on_data(&site, &["status", "--check"]).code(0);
    // An edit of the file can still remove it.
    site.fleet(&[], 1, "100ms");
    manager.stderr.line("changed on disk: loaded");
    let done = on_data(&site, &["status", "--check"]);
    done.code(1).stderr_has("there is no agent to probe the targets");
}

#[test]
fn a_revoked_agent_stays_for_targets_that_have_no_other() {
    let site = Site::new(0);
    let revoke = |agents_of_web: &str| {
        let fleet = format!(
            r#"{{"agents":[{{"name":"attic","dials_in":true}}],"local":true,
                "targets":[{{"name":"db","address":"h:1","agents":["attic","local"]}},
                           {{"name":"web","address":"h:2","agents":["{agents_of_web}"]}}]}}"#
        );
        fs::write(site.path("fleet.json"), &fleet).unwrap();
        let mut command = program("tcpmon-manager");
        let done =
            run(command.args(["revoke", "attic", "--data", "data"]).current_dir(site.path("")));
        (done, fs::read_to_string(site.path("fleet.json")).unwrap() == fleet)
    };
    let (done, is_same) = revoke("attic");
    done.code(0).stdout_has("the key of attic no longer works\nonly attic probes web");
    assert!(is_same);
    revoke("local").0.code(0);
    assert!(!fs::read_to_string(site.path("fleet.json")).unwrap().contains("attic"));
}

#[test]
fn the_fleet_file_is_found_from_any_directory_while_no_manager_runs() {
    let site = Site::new(1);
    fleet_without_agents(&site);
    let mut manager = site.serve(&[]);
    site.grows("local", 1);
    manager.kill();
    on_data(&site, &["report"]).code(0).stdout_has("t0 ");
}

#[test]
fn status_shows_the_fleet_in_force_when_the_fleet_file_is_broken() {
    let site = Site::new(1);
    fleet_without_agents(&site);
    let _manager = site.serve(&[]);
    site.grows("local", 1);
    fs::write(site.path("fleet.json"), r#"{"targets":["t0"]}"#).unwrap();
    let done = on_data(&site, &["status"]);
    done.code(0).stdout_has("t0 ").stdout_has("connected");
}

#[test]
fn targets_are_removed_unless_another_depends_on_them() {
    let site = Site::new(0);
    let fleet =
        r#"{"targets":["nas h:1","web h:2",{"name":"db","address":"h:3","depends_on":["nas"]}]}"#;
    fs::write(site.path("fleet.json"), fleet).unwrap();
    let remove = |names: &[&str]| run(site.reading_command(&["remove"]).args(names));
    remove(&["nas"]).code(1).stderr_has("nas: db depends on it");
    remove(&["web", "nass"]).code(1).stderr_has("no target is named nass: did you mean nas?");
    assert_eq!(fs::read_to_string(site.path("fleet.json")).unwrap(), fleet);
    remove(&["nas", "db"]).code(0).stdout_has("fleet.json: nas, db removed");
    remove(&["nas"]).code(1).stderr_has("no target is named nas");
    remove(&["web"]).code(0);

    for (user, path) in [
        (r#""alerts":[{"name":"log","run":["true"],"targets":["P"]}]"#, "alerts[0].targets"),
        (r#""page":{"hide":["P"]}"#, "page.hide"),
    ] {
        for pattern in ["nas-2", "nas*"] {
            let user = user.replace('P', pattern);
            let fleet = format!(r#"{{"targets":["nas-1 h:1","nas-2 h:2"],{user}}}"#);
            fs::write(site.path("fleet.json"), fleet).unwrap();
            remove(&["nas-1"]).code(0);
            let message = format!("{path}[0]: {pattern} would no longer match any target");
            remove(&["nas-2"]).code(1).stderr_has(&message);
        }
    }
}

#[test]
fn an_agent_without_a_manager_says_how_to_join_one() {
    let site = Site::new(1);
    let (mut agent, address) = site.agent("attic", "127.0.0.1:0");
    agent
        .stderr
        .line("no manager joined yet: run tcpmon-manager invite NAME on the manager's host");
    site.fleet(&[("attic", address)], 1, "100ms");
    let _manager = site.serve(&[]);
    site.grows("attic", 1);
    agent.kill();
    let (mut again, _) = site.agent("attic", "127.0.0.1:0");
    again.stderr.line_where("what it probes", |line| {
        assert!(!line.contains("no manager"), "{line}");
        line.contains("loaded: 1 target")
    });
}

/// The menu looks for one on this host. An agent that has a manager does not remember who has only looked, or
/// it would keep all results for that one.
#[test]
fn an_agent_is_free_until_a_manager_configures_it() {
    let site = Site::new(1);
    let (_agent, address) = site.agent("attic", "127.0.0.1:0");
    let free = |name: &str| {
        let data = site.path(name);
        fs::create_dir_all(&data).unwrap();
        let (name, flush) = (name.parse().unwrap(), Duration::ZERO);
        let (history_limit, key_rule) = (u64::MAX, KeyRule::Required);
        let options = ManagerOptions {
            data,
            name,
            take_over: false,
            flush,
            remote_flush: flush,
            history_limit,
            key_rule,
            listen: None,
        };
        Shared::load(options).unwrap().free_agent(address.to_string().parse().unwrap())
    };
    let status =
        || run(program("tcpmon-agent").arg("--status").arg("--data").arg(site.path("attic")));
    let line = Some(format!("agent attic {address}"));
    assert_eq!([free("one"), free("two")], [line.clone(), line]);
    until("an agent without managers", || (!status().stdout.contains("manager ")).then_some(()));
    site.fleet(&[("attic", address)], 1, "100ms");
    let _manager = site.serve(&[]);
    site.grows("attic", 1);
    assert_eq!(free("one"), None);
    until("an agent with one manager", || {
        (status().stdout.matches("manager ").count() == 1).then_some(())
    });
    assert_eq!(free("one"), None);
}

#[test]
#[ignore = "make suite NAME=programs"]
fn a_starting_manager_that_answers_can_invite() {
    let site = Site::new(1);
    // Loading so many targets takes a while.
    site.fleet_of(&[r#"{"name":"local"}"#.to_string()], "", 2_000);
    let _manager = site.serve(&LISTEN);
    let invited = until("an answer", || {
        let done = on_data(&site, &["invite", "attic"]);
        // On a slow machine, the command may give up before the manager answers.
        let no_answer = ["no manager is running on ", "connect to "];
        (!no_answer.iter().any(|text| done.stderr.contains(text))).then_some(done)
    });
    invited.code(0);
}

#[test]
fn an_invitation_works_once_and_expires_after_a_day() {
    let site = Site::new(1);
    fleet_without_agents(&site);
    let refused = |words: &[&str], why: &str| {
        let before = fs::read_to_string(site.path("fleet.json")).unwrap();
        on_data(&site, words).code(1).stderr_has(why);
        assert_eq!(fs::read_to_string(site.path("fleet.json")).unwrap(), before);
    };
    refused(&["invite", "attic"], "no manager is running on ");
    let mut not_listening = site.serve(&[]);
    not_listening.stderr.line("monitoring");
    refused(&["invite", "attic"], "start it with --listen 0.0.0.0:");
    not_listening.kill();
    let mut manager = site.serve(&LISTEN);
    manager.stderr.line("monitoring");
    refused(&["invite", "local"], "local is the built-in agent");

    let mut invitation = invite(&site, "attic");
    // A new invitation for the same name cancels one that was not used.
    let cancelled = std::mem::replace(&mut invitation, invite(&site, "attic"));
    let join = |data: &str, line: &str| run(&mut join(&site, data, &[line, "--no-run"]));
    let cut = &invitation[..invitation.len() - 5];
    join("other", cut).code(2).stderr_has("cut short");
    join("other", &cancelled).code(1);
    // As a mail shows it, behind the command.
    join("attic", &format!("tcpmon-agent join ‘{invitation}’")).code(0);
    join("other", &invitation).code(1).stderr_has("it was used");
    join("attic", &invitation).code(1).stderr_has("has already joined as attic: run tcpmon-agent");
    assert!(!site.path("other/manager.key").exists());

    let late = invite(&site, "cellar");
    set_age(&site.path("manager/keys/cellar.invitation"), Duration::from_secs(86_401));
    join("other", &late).code(1).stderr_has("is older than a day");
    on_data(&site, &["revoke", "cellar"]).code(0);
    refused(&["revoke", "cellar"], "has no agent named cellar");
    refused(&["revoke", "agent:cellar"], "has no agent named cellar");
    // The agent that joined still works, and its key is in no output and no other file.
    let mut attic = site.agent_with("attic", &[]);
    site.grows("attic", 1);
    let advice = "for a service, run sudo tcpmon-agent up 'tcpmon:...'";
    join("attic", &invitation).code(1).stderr_has(advice);
    site.keeps_secrets(&mut [&mut manager, &mut attic]);
}

#[test]
fn joining_again_with_the_same_invitation_resumes_even_without_the_manager() {
    let site = Site::new(1);
    fleet_without_agents(&site);
    let mut manager = site.serve(&LISTEN);
    manager.stderr.line("monitoring");
    let invitation = invite(&site, "attic");
    let mut agent = Running::start(&mut join(&site, "attic", &[&invitation]));
    agent.stderr.line("applied: 1 target");
    agent.kill();

    // Another invitation is still redeemed.
    let invitation = invite(&site, "attic");
    let mut agent = Running::start(&mut join(&site, "attic", &[&invitation]));
    agent.stdout.line("joined the manager at ");
    agent.kill();
    manager.kill();
    Running::start(&mut join(&site, "attic", &[&invitation])).stderr.line("loaded: 1 target");
}

/// Types `input` into a menu that runs in the site's directory `dir`, and returns the file that it
/// has loaded in the end.
fn last_configuration(site: &Site, dir: &str, args: &[&str], input: &str) -> String {
    let mut menu = program("tcpmon-manager");
    menu.args(args).arg("--data").arg(site.path("manager")).current_dir(site.path(dir));
    let done = run_with(&mut menu, input);
    let mut lines = done.code(0).stdout.lines().rev();
    let path = lines.find_map(|line| line.strip_prefix("Configuration: ")).unwrap_or_default();
    // The temporary directory may be behind a symbolic link.
    let path = site.path(dir).join(path).canonicalize().unwrap();
    path.strip_prefix(site.path("").canonicalize().unwrap()).unwrap().display().to_string()
}

#[test]
fn the_menu_resumes_the_file_that_item_1_chose_in_the_same_directory() {
    let site = Site::new(0);
    for file in ["a/fleet.json", "a/other.json", "b/fleet.json", "c/notes.txt"] {
        fs::create_dir_all(site.path(file).parent().unwrap()).unwrap();
        fs::write(site.path(file), r#"{"targets": []}"#).unwrap();
    }
    for (dir, args, input, expected) in [
        ("a", &[][..], "", "a/fleet.json"),
        ("a", &[], "1\nother.json\n", "a/other.json"),
        ("a", &[], "", "a/other.json"),
        ("a", &["--config", "fleet.json"], "", "a/fleet.json"),
        ("a", &["--config", "other.json"], "", "a/other.json"),
        ("a", &[], "", "a/fleet.json"),
        ("b", &[], "", "b/fleet.json"),
        ("c", &[], "", "b/fleet.json"),
    ] {
        assert_eq!(last_configuration(&site, dir, args, input), expected, "{dir} {input:?}");
    }
}

#[test]
fn a_script_adds_the_list_that_it_starts_with_or_loads_it() {
    let site = Site::new(1);
    let (host, port) = (site.ports[0].ip(), site.ports[0].port());
    let list = format!(r#"{{"targets": [{{"name": "web", "host": "{host}", "port": {port}}}]}}"#);
    fs::write(site.path("list.json"), &list).unwrap();
    assert_eq!(last_configuration(&site, "", &["--config", "list.json"], "\n"), "fleet.json");
    assert!(fs::read_to_string(site.path("fleet.json")).unwrap().contains("web"));
    assert_eq!(fs::read_to_string(site.path("list.json")).unwrap(), list);

    assert_eq!(last_configuration(&site, "", &["--config", "list.json"], "2\n\n"), "list.json");
    assert_eq!(last_configuration(&site, "", &[], ""), "fleet.json");
    run(program("tcpmon-manager").arg("validate").arg(site.path("list.json"))).code(0);
}

#[test]
fn commands_use_the_fleet_file_of_a_list_with_the_default_name() {
    let site = Site::new(0);
    let list = r#"[{"name": "web", "host": "127.0.0.1", "port": 1}]"#;
    fs::write(site.path("fleet.json"), list).unwrap();
    assert_eq!(last_configuration(&site, "", &[], "y\n"), "fleet-from-list.json");

    let mut add = program("tcpmon-manager");
    add.args(["add", "db=127.0.0.1:2", "--data", "manager"]).current_dir(site.path(""));
    run(&mut add).code(0).stderr_has("using fleet-from-list.json");
    assert!(fs::read_to_string(site.path("fleet-from-list.json")).unwrap().contains("db"));
    assert_eq!(fs::read_to_string(site.path("fleet.json")).unwrap(), list);
}

#[test]
fn a_choice_on_a_terminal_lasts_for_all_commands_in_its_directory() {
    for chosen in ["fleet.json", "other.json"] {
        let site = Site::new(0);
        fs::create_dir(site.path("b")).unwrap();
        for file in ["fleet.json", "other.json", "b/fleet.json"] {
            let list = r#"[{"name": "web", "host": "127.0.0.1", "port": 1}]"#;
            fs::write(site.path(file), list).unwrap();
        }
        assert_eq!(last_configuration(&site, "", &[], "y\n"), "fleet-from-list.json");
        last_configuration(&site, "", &[], &format!("1\n{chosen}\n4\n"));
        // On a terminal, the menu would also have written this.
        let record = format!("{:?}", [site.path(""), site.path(chosen)]);
        fs::write(site.path("manager/menu.choice"), record).unwrap();

        let command = |word: &str, dir: &str| {
            let mut command = program("tcpmon-manager");
            command.args([word, "--data"]).arg(site.path("manager")).current_dir(site.path(dir));
            command
        };
        Running::start(&mut command("serve", "")).stderr.line("monitoring");
        run(&mut command("validate", "")).code(0).stdout_has(&format!("{chosen}: ok"));
        assert!(run(&mut command("validate", "b")).stdout.starts_with("fleet.json: ok"));
        assert_eq!(last_configuration(&site, "", &[], ""), chosen);

        let imported = last_configuration(&site, "", &["--config", "fleet.json"], "y\n");
        assert_eq!(imported, "fleet-from-list.json");
        if chosen == "fleet.json" {
            assert_eq!(last_configuration(&site, "", &[], ""), chosen);
        }
    }
}

#[test]
fn a_piped_menu_waits_until_a_closed_port_is_down() {
    let site = Site::new(0);
    fs::write(site.path("fleet.json"), r#"{"targets": ["db 127.0.0.1:1"]}"#).unwrap();
    let done = run_with(&mut site.manager(&[]), "3\n4\n");
    let (_, results) = done.code(0).stdout.split_once("menu> 3").unwrap();
    let row = results.lines().find(|line| line.starts_with("db ")).unwrap();
    assert!(row.contains(" down "), "{results}");
}

#[test]
fn the_menu_says_what_a_loaded_file_still_needs() {
    let site = Site::new(1);
    let absent = format!("{}:9", own_loopback());
    site.write_fleet(&format!(
        r#"{{"agents": [{{"name": "desk", "address": "{absent}"}}],
            "targets": ["web {absent}", "backup heartbeat:1d"]}}"#
    ));
    let said = run_with(&mut site.manager(&[]), "status web\n4\n");
    said.code(0).stdout_has("no contact with the agent desk");
    said.stdout_has(&format!("tcpmon-agent --listen {absent}"));
    said.stdout_has("no port for the check-ins of backup").stdout_has("--http");
    let promises = |line: &str| line.starts_with("web ") && line.contains("first result");
    assert!(!said.stdout.lines().any(promises), "{said}");

    let with_port = run_with(&mut site.manager(&["--http", "127.0.0.1:0"]), "4\n");
    assert!(!with_port.code(0).stdout.contains("no port"), "{with_port}");
}
