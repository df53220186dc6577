//! Tests the active fleet configuration when files are corrupt or unreadable, when agents are
//! removed, and when two managers share an agent.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use super::support::{Running, Sink, Site, program, run, until};

const INTERVAL: &str = "200ms";
const LISTEN: [&str; 2] = ["--listen", "127.0.0.1:0"];

/// How often a program has printed this on stderr so far.
fn times(program: &mut Running, text: &str) -> usize {
    program.stderr.seen().matches(text).count()
}

#[test]
fn a_manager_starts_with_damaged_files_and_keeps_its_id() {
    let site = Site::new(1);
    let (mut here, here_at) = site.agent("here", "127.0.0.1:0");
    let agents = [("here", here_at)];
    site.fleet(&agents, 1, INTERVAL);
    let mut manager = site.serve(&[]);
    // Each file becomes empty, loses its second half, or has only zeros.
    for (n, damage) in ["none", "half", "zeros"].into_iter().enumerate() {
        site.grows("here", 2);
        manager.kill();
        let id = fs::read_to_string(site.path("manager/id")).unwrap();
        let files = ["agents/gone.json", "agents/here.json", "id", "silences.json", "events.json"];
        for file in files.map(|file| site.path("manager").join(file)) {
            let mut bytes = fs::read(&file).unwrap_or_default();
            match damage {
                "half" => bytes.truncate(bytes.len() / 2),
                "zeros" => bytes.fill(0),
                _ => bytes.clear(),
            }
            fs::write(&file, bytes).unwrap();
        }
        // The targets change, too. The agent applies that only if the manager has the same id as
        // before.
        site.fleet(&agents, n + 2, INTERVAL);
        manager = site.serve(&[]);
        here.stderr.line(&format!("applied: {} targets", n + 2));
        for file in files {
            let kept = format!("/{file}.bad");
            until(&kept, || manager.stderr.seen().contains(&kept).then_some(()));
        }
        assert_eq!(fs::read_to_string(site.path("manager/id")).unwrap(), id);
    }
    site.audited();
    assert_eq!(times(&mut here, "rejected"), 0);
}

#[test]
fn a_manager_starts_with_the_last_fleet_if_its_file_is_damaged() {
    let site = Site::new(1);
    let path = site.path("fleet.json");
    let fleet = |targets: usize| {
        let targets = (0..targets).map(|n| format!(r#""t{n} {}""#, site.ports[0]));
        format!(r#"{{"targets":[{}]}}"#, targets.collect::<Vec<_>>().join(","))
    };
    let refused = |file: &str| {
        let mut command = program("tcpmon-manager");
        command.args(["serve", "--config"]).arg(site.path(file));
        run(command.arg("--data").arg(site.path("manager")))
    };
    fs::write(&path, "").unwrap();
    // Without an earlier fleet there is nothing to start with.
    refused("fleet.json").code(1).stderr_has("fleet.json:1:1: not valid JSON");
    fs::write(&path, fleet(1)).unwrap();
    let mut manager = site.serve(&[]);
    manager.stderr.line("monitoring 1 target");
    fs::write(&path, fleet(2)).unwrap();
    manager.stderr.line("changed on disk: loaded");
    let half = fleet(2)[..30].to_string();
    for (damaged, error) in [
        (String::new(), "fleet.json:1:"),
        ("\0".repeat(300), "fleet.json: line 1: not UTF-8"),
        (half, "fleet.json:1:"),
    ] {
        manager.kill();
        fs::write(&path, damaged).unwrap();
        manager = site.serve(&[]);
        manager.stderr.line("monitoring 2 targets");
        manager.stderr.line("fleet.json: not loaded; the previous configuration stays active");
        manager.stderr.line(error);
        let status = site.reading(&["status"]);
        assert!(status.contains("the previous configuration stays active"), "{status}");
        assert!(status.contains("\nt1 "), "{status}");
    }
    // As `status` says.
    fs::copy(site.path("manager/fleet.copy"), &path).unwrap();
    manager.stderr.line("changed on disk: loaded");
    assert_eq!(fs::read_to_string(&path).unwrap(), fleet(2));
    manager.kill();
    // It is no fleet of another file, and none if the file is gone.
    fs::write(site.path("other.json"), "").unwrap();
    refused("other.json").code(1).stderr_has("other.json:1:1: not valid JSON");
    fs::remove_file(&path).unwrap();
    refused("fleet.json").code(1).stderr_has("no such file");
}

#[test]
fn a_fleet_that_cannot_be_loaded_changes_nothing() {
    let site = Site::new(1);
    let (mut here, here_at) = site.agent("here", "127.0.0.1:0");
    let (_there, there_at) = site.agent("there", "127.0.0.1:0");
    site.fleet(&[("here", here_at), ("there", there_at)], 1, INTERVAL);
    let mut manager = site.serve(&[]);
    site.grows("there", 2);
    // The state of the new agent cannot be read: a directory has its file's name.
    let state = site.path("manager/agents/zed.json");
    fs::create_dir(&state).unwrap();
    site.fleet(&[("here", here_at), ("zed", there_at)], 2, INTERVAL);
    manager.stderr.line("the previous configuration stays active");
    manager.stderr.line("zed.json");
    site.grows("here", 10);
    site.grows("there", 10);
    assert_eq!(times(&mut here, "applied: 2 targets"), 0);
    assert_eq!(times(&mut manager, "no contact"), 0);
    assert_eq!(times(&mut manager, "stays active"), 1);
    fs::remove_dir(&state).unwrap();
    manager.stderr.line("changed on disk: loaded");
    here.stderr.line("applied: 2 targets");
}

#[test]
fn a_fleet_is_loaded_once_its_missing_key_file_exists() {
    let site = Site::new(1);
    let (mut probes, here_at) = site.agent("here", "127.0.0.1:0");
    site.fleet(&[("here", here_at)], 1, INTERVAL);
    let mut manager = site.serve(&[]);
    site.grows("here", 2);
    let here = format!(r#"{{"name":"here","address":"{here_at}"}}"#);
    let late = r#"{"name":"late","dials_in":true,"key_file":"late.key"}"#.to_string();
    site.fleet_of(&[here, late], r#""interval":"200ms""#, 2);
    manager.stderr.line("the previous configuration stays active");
    manager.stderr.line("late.key: no such file");
    site.keygen(&["--out", "late.key"]);
    manager.stderr.line("changed on disk: loaded");
    probes.stderr.line("applied: 2 targets");
}

#[test]
fn an_agent_without_targets_can_be_removed_at_once() {
    let site = Site::new(1);
    let (_here, here_at) = site.agent("here", "127.0.0.1:0");
    let (_idle, idle_at) = site.agent("idle", "127.0.0.1:0");
    let port = site.ports[0];
    let fleet = |more: &str| {
        let text = format!(
            r#"{{"agents":[{{"name":"here","address":"{here_at}"}}{more}],
                "targets":[{{"name":"t0","address":"{port}","agents":["here"]}}]}}"#
        );
        site.write_fleet(&text);
    };
    fleet(&format!(r#",{{"name":"idle","address":"{idle_at}"}}"#));
    let mut manager = site.serve(&[]);
    manager.stderr.line("agent idle connected");
    fleet("");
    manager.stderr.line("agent idle was removed from the fleet: it has stopped probing");
}

#[test]
fn an_agent_that_leaves_the_fleet_stops_probing() {
    let site = Site::new(1);
    let (mut here, here_at) = site.agent("here", "127.0.0.1:0");
    let (mut there, there_at) = site.agent("there", "127.0.0.1:0");
    let (mut yonder, yonder_at) = site.restartable_agent("yonder");
    let all = [("here", here_at), ("there", there_at), ("yonder", yonder_at)];
    site.fleet(&all, 1, INTERVAL);
    let mut manager = site.serve(&[]);
    for (name, _) in all {
        site.grows(name, 2);
    }
    yonder.kill();
    manager.stderr.line("no contact with agent yonder");
    site.fleet(&all[..1], 1, INTERVAL);
    there.stderr.line("applied: 0 targets");
    manager.stderr.line("agent there was removed from the fleet: it has stopped probing");
    // The other agent has a thread of its own, so its line may come before or after this one.
    let away = "agent yonder was removed from the fleet: there is no contact with it, so it was not told to stop";
    until("yonder to be removed, too", || manager.stderr.seen().contains(away).then_some(()));
    let (_yonder, _) = site.agent("yonder", &yonder_at.to_string());
    // Back in the fleet, they probe again, and the manager fetches the records that they kept.
    site.fleet(&all, 1, INTERVAL);
    for (name, _) in all {
        site.grows(name, 2);
    }
    site.audited();
    here.stderr.has_times("applied", 1);
}

#[test]
fn an_agent_keeps_probing_while_the_managers_key_file_is_missing() {
    let site = Site::new(1);
    site.keygen(&[]);
    site.keygen(&["--agent", "attic"]);
    let mut attic = site.agent_with("attic", &[&LISTEN[..], &["--key-file", "attic.key"]].concat());
    let at = attic.listening();
    fs::copy(site.path("master.key"), site.path("own.key")).unwrap();
    let member = format!(r#"{{"name":"attic","address":"{at}","key_file":"own.key"}}"#);
    site.fleet_of(&[member], r#""interval":"200ms""#, 1);
    let mut manager = site.serve(&[]);
    site.grows("attic", 2);
    for remove_key in
        [(|key| fs::write(key, "").unwrap()) as fn(&Path), |key| fs::remove_file(key).unwrap()]
    {
        remove_key(&site.path("own.key"));
        manager.stderr.line("its keys are no longer valid");
        manager.stderr.line("no contact with agent attic");
        fs::copy(site.path("master.key"), site.path("own.key")).unwrap();
        manager.stderr.line("attic is back");
    }
    site.audited();
    attic.stderr.has_times("applied", 1);
}

/// A second manager, with its own data directory and fleet file.
fn second(site: &Site, name: &str, args: &[&str], agent: (&str, SocketAddr)) -> Command {
    let target = site.ports[0];
    let (agent, at) = agent;
    let text = format!(
        r#"{{"agents":[{{"name":"{agent}","address":"{at}"}}],"defaults":{{"interval":"200ms"}},"targets":[{{"name":"theirs","address":"{target}"}}]}}"#
    );
    fs::write(site.path("second.json"), text).unwrap();
    let mut command = program("tcpmon-manager");
    command.args(["serve", "--name", name]).args(args);
    command.arg("--config").arg(site.path("second.json"));
    command.arg("--data").arg(site.path("second"));
    command
}

#[test]
fn a_manager_does_not_end_the_probes_of_another_manager() {
    let site = Site::new(1);
    let (mut there, at) = site.agent("there", "127.0.0.1:0");
    site.fleet(&[("there", at)], 2, INTERVAL);
    let mut manager = site.serve(&[]);
    site.grows("there", 2);
    let mut other = second(&site, "other", &["--take-over"], ("there", at));
    let _other = Running::start(&mut other);
    there.stderr.line("of manager other applied: 1 target");
    manager.stderr.line("agent there rejected its configuration");
    site.fleet(&[], 0, INTERVAL);
    manager.stderr.line("changed on disk: loaded");
    assert_eq!(times(&mut there, "applied: 0 targets"), 0);
}

#[test]
fn a_replaced_manager_logs_the_name_of_the_new_one() {
    let site = Site::new(1);
    let (mut there, at) = site.agent("there", "127.0.0.1:0");
    site.fleet(&[("there", at)], 2, INTERVAL);
    let mut manager = site.serve(&[]);
    there.stderr.line("applied: 2 targets");
    let mut other = second(&site, "other", &["--take-over"], ("there", at));
    let _other = Running::start(&mut other);
    let expected =
        "agent there rejected its configuration: the configuration belongs to manager other";
    manager.stderr.line(expected);
}

#[test]
fn commands_in_any_directory_use_the_running_managers_fleet_file() {
    let site = Site::new(1);
    fs::write(site.path("fleet.json"), format!(r#"{{"targets":["t0 {}"]}}"#, site.ports[0]))
        .unwrap();
    let mut manager = site.serve(&[]);
    manager.stderr.line("monitoring 1 target");
    let elsewhere = site.path("elsewhere");
    fs::create_dir(&elsewhere).unwrap();
    let there = |words: &[&str]| {
        let mut command = program("tcpmon-manager");
        command.args(words).arg("--data").arg(site.path("manager"));
        run(command.current_dir(&elsewhere))
    };
    let fleet = site.path("fleet.json").display().to_string();
    let more = format!("more={}", site.ports[0]);
    there(&["add", &more]).code(0).stdout_has(&format!("{fleet}: 1 added, 0 already present"));
    assert!(!elsewhere.join("fleet.json").exists());
    manager.stderr.line("changed on disk: loaded");
    there(&["status"]).code(0).stdout_has("more");
    there(&["serve"]).code(1);
    // `--config` takes precedence over the running manager's fleet file.
    there(&["add", &more, "--config", "own.json"]).code(0).stdout_has("own.json: 1 added");
}

#[test]
fn a_manager_that_does_not_listen_reports_agents_that_dial_in() {
    let site = Site::new(1);
    let attic = r#"{"name":"attic","dials_in":true}"#.to_string();
    site.fleet_of(&[attic], r#""interval":"200ms""#, 1);
    let mut manager = site.serve(&[]);
    manager.stderr.line("agent attic: it dials in, and this manager does not listen");
}

#[test]
fn another_manager_can_use_an_agent_that_left_the_fleet() {
    let site = Site::new(1);
    let (mut there, at) = site.agent("there", "127.0.0.1:0");
    site.fleet(&[("there", at)], 2, INTERVAL);
    let _manager = site.serve(&[]);
    site.grows("there", 2);
    let _other = Running::start(&mut second(&site, "other", &[], ("there", at)));
    there.stderr.line("of manager other rejected");
    site.fleet(&[], 0, INTERVAL);
    there.stderr.line("applied: 0 targets");
    there.stderr.line("of manager other applied: 1 target");
}

#[test]
fn a_renamed_agent_keeps_probing() {
    let site = Site::new(1);
    let (mut agent, at) = site.agent("attic", "127.0.0.1:0");
    site.fleet(&[("attic", at)], 1, INTERVAL);
    let _manager = site.serve(&[]);
    site.grows("attic", 2);
    site.fleet(&[("loft", at)], 1, INTERVAL);
    site.grows("loft", 5);
    assert_eq!(times(&mut agent, "applied: 0 targets"), 0);
}

#[test]
fn forgetting_a_manager_deletes_its_configuration() {
    let site = Site::new(1);
    let (mut there, at) = site.restartable_agent("there");
    site.fleet(&[("there", at)], 2, INTERVAL);
    let mut manager = site.serve(&[]);
    let forget = |data: &Path| {
        let mut command = program("tcpmon-agent");
        run(command.args(["--forget", "main", "--data"]).arg(data))
    };
    site.grows("there", 2);
    manager.kill();
    there.kill();
    forget(&site.path("there")).code(0).stdout_has("and its configuration");
    there = site.agent("there", &at.to_string()).0;
    let _manager = site.serve(&[]);
    there.stderr.line("applied: 2 targets");
    assert_eq!(times(&mut there, " loaded: "), 0);
    site.audited();
}

#[test]
fn the_menu_changes_the_fleet_of_the_running_manager() {
    let site = Site::new(1);
    let (mut there, at) = site.agent("there", "127.0.0.1:0");
    site.fleet(&[("there", at)], 2, INTERVAL);
    let _manager = site.serve(&[]);
    there.stderr.line("applied: 2 targets");
    site.reading_until(&["status", "t0", "--json"], r#""state":"up""#);
    // It finds the fleet file by itself.
    let mut command = program("tcpmon-manager");
    let mut menu = Running::start(command.arg("--data").arg(site.path("manager")));
    menu.stdout.line("A manager is already running on ");
    for answer in ["3", "", "2", "remove t1", ""] {
        menu.send(answer);
    }
    menu.stdout.line(" up ");
    there.stderr.line("applied: 1 target");
    menu.finish().code(0);
}

/// Starts the menu beside the manager, at "view and modify".
fn editing(site: &Site) -> Running {
    let mut command = program("tcpmon-manager");
    let mut menu = Running::start(command.arg("--data").arg(site.path("manager")));
    menu.send("2");
    menu.stdout.line("Type ? for help.");
    menu
}

#[test]
fn the_menu_knows_what_its_numbers_meant_after_others_have_changed_the_file() {
    let site = Site::new(1);
    site.fleet(&[], 3, INTERVAL);
    let mut manager = site.serve(&[]);
    manager.stderr.line("monitoring ");
    let mut menu = editing(&site);
    let mut remove = program("tcpmon-manager");
    run(remove.args(["remove", "t0", "--data"]).arg(site.path("manager"))).code(0);
    for (answer, said) in [("remove 1", "t0 is no longer in the file"), ("remove 2", "Saved ")] {
        menu.send(answer);
        menu.stdout.line(said);
    }
    menu.finish().code(0);
    let fleet = fs::read_to_string(site.path("fleet.json")).unwrap();
    assert!(!fleet.contains("\"t1\"") && fleet.contains("\"t2\""), "{fleet}");
}

#[test]
fn the_menu_tests_alerts_and_invites_agents() {
    let site = Site::new(1);
    site.fleet(&[], 1, INTERVAL);
    let mut manager = site.serve(&LISTEN);
    manager.stderr.line("monitoring ");
    let sink = Sink::start("127.0.0.1:0".parse().unwrap(), Some("403 Forbidden"), 1);
    let mut menu = editing(&site);
    let alert = format!("alert phone http://{}/my-topic ntfy", sink.addr);
    let has_attic = || fs::read_to_string(site.path("fleet.json")).unwrap().contains("\"attic\"");
    for (answer, said) in [
        (&*alert, "Saved "),
        ("y", "answered 403 Forbidden"),
        ("invite attic", "tcpmon-agent join 'tcpmon:"),
    ] {
        menu.send(answer);
        menu.stdout.line(said);
    }
    assert!(sink.deliveries.recv().unwrap().contains("only a test"));
    assert!(has_attic());
    // Nobody is asked through a pipe.
    menu.send("remove attic");
    menu.stdout.line("Saved ");
    assert!(!has_attic());
    menu.finish().code(0);
}

#[test]
fn errors_distinguish_managers_with_the_same_name() {
    let site = Site::new(1);
    let (mut there, at) = site.agent("there", "127.0.0.1:0");
    site.fleet(&[("there", at)], 2, INTERVAL);
    let _manager = site.serve(&[]);
    site.grows("there", 2);
    let mut other = Running::start(&mut second(&site, "main", &[], ("there", at)));
    let id = fs::read_to_string(site.path("manager/id")).unwrap();
    let (id, _secret) = id.split_once(' ').unwrap();
    let owner = format!("belongs to manager main ({id}), since 20");
    there.stderr.line(&owner);
    other.stderr.line(&owner);
}

#[test]
fn changes_at_the_same_time_are_all_kept() {
    let dir = tempfile::tempdir().unwrap();
    let add = |n: u16| {
        let mut command = program("tcpmon-manager");
        command.args(["add", &format!("t{n}=127.0.0.1:{}", n + 1), "--data", "data"]);
        Running::start(command.current_dir(dir.path()))
    };
    let adding: Vec<Running> = (0..20).map(add).collect();
    adding.into_iter().for_each(|one| _ = one.finish().code(0));
    let fleet = std::fs::read_to_string(dir.path().join("fleet.json")).unwrap();
    assert_eq!(fleet.matches("127.0.0.1:").count(), 20, "{fleet}");
}
