//! Tests what item 1 does with the user's own files, and how a fleet gets this host's agent.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use tempfile::TempDir;

use crate::fleet::edit::Section;
use crate::fleet::{Contact, KeyRule};
use crate::manager::board::LinkState;
use crate::manager::command::control_client::FREE_AGENT;
use crate::manager::command::list_file::List;
use crate::manager::command::menu::first_file::{self, Start};
use crate::manager::command::menu::{Console, Menu, load};
use crate::manager::command::serve::MENU;
use crate::manager::command::{chosen_file, status};
use crate::manager::fleet_file;
use crate::manager::runtime::Core;
use crate::manager::shared::ManagerOptions;
use crate::sys::cli;
use crate::sys::terminal::lines;

const ALONE: &str = r#"{"targets": ["nas 127.0.0.1:1"]}"#;
const SERVERS: &str = r#"{"servers": [{"name": "web", "host": "127.0.0.1", "port": 4}]}"#;

/// A directory with files, and a menu that runs there. `DIR` in its input and output stands for that
/// directory.
struct Desk {
    dir: TempDir,
    /// The manager in this process. Without one, nothing connects to the fleet's agents.
    core: Option<Arc<Core>>,
    is_terminal: bool,
    /// Whether the agent `lab` is waiting for a manager.
    has_waiting_agent: bool,
}

impl Desk {
    fn new(files: &[(&str, &str)]) -> Desk {
        let dir = TempDir::new().unwrap();
        let core = Core::assemble(ManagerOptions::of_test(&dir.path().join("data")), None).unwrap();
        let desk = Desk { dir, core: Some(core), is_terminal: true, has_waiting_agent: false };
        for (name, text) in files {
            fs::write(desk.path(name), text).unwrap();
        }
        desk
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Types the `answers`, which are separated by `|`, and returns the output.
    fn run(&self, answers: &str) -> String {
        let ask = |words: &[&str]| match words {
            [FREE_AGENT, address] if self.has_waiting_agent => Ok(format!("agent lab {address}")),
            ["status" | status::RESULTS_REQUEST, ..] => Ok("(results)\n".to_string()),
            _ => Ok(String::new()),
        };
        let menu = Menu {
            path: self.path("fleet.json"),
            data: self.path("data"),
            key_rule: KeyRule::Required,
            core: self.core.as_ref(),
            ask: &ask,
            confirms: self.is_terminal,
            zone: None,
            directory: self.dir.path().to_path_buf(),
            known_changes: Default::default(),
            without_agent: Default::default(),
        };
        let dir = self.dir.path().display().to_string();
        let input = answers.replace("DIR", &dir).replace('|', "\n") + "\n";
        let input = lines(io::Cursor::new(input)).unwrap();
        let mut out = Vec::new();
        let mut console = Console::new(&input, &mut out);
        // The tests themselves may run on a terminal.
        console.echoes = true;
        menu.run(None, &mut console).unwrap();
        String::from_utf8(out).unwrap().replace(&dir, "DIR")
    }

    /// Returns the names and addresses of the targets that the manager monitors.
    fn monitored(&self) -> String {
        let fleet = self.core.as_ref().unwrap().fleet();
        let targets = fleet.targets.iter().map(|it| format!("{}={}", it.name, it.full_address()));
        targets.collect::<Vec<_>>().join(" ")
    }

    /// Gives the manager the fleet in `file`, in which `agent` is connected. It starts no links, which
    /// would contradict that.
    fn pretend_connected(&self, file: &str, agent: &str) {
        let core = self.core.as_ref().unwrap();
        let fleet = fleet_file::read(&self.path(file)).unwrap();
        core.board().set_fleet(&fleet, core.now());
        core.set_fleet(fleet);
        let link = LinkState { connected: true, ..LinkState::default() };
        core.board().set_link(&agent.parse().unwrap(), link, core.now());
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap()
    }

    fn secret_of(&self, heartbeat: &str) -> Option<String> {
        self.core.as_ref().unwrap().heartbeat_secret(&heartbeat.parse().unwrap())
    }

    fn agents_in(&self, file: &str) -> String {
        fleet_file::read(&self.path(file)).unwrap().names(Section::Agent).join(" ")
    }
}

#[test]
fn a_file_in_other_spellings_is_the_configuration_unless_a_script_adds_it() {
    for (is_terminal, answers, expected) in [
        (true, "", "web=127.0.0.1:4"),
        (false, "y", "nas=127.0.0.1:1 web=127.0.0.1:4"),
        (false, "", "nas=127.0.0.1:1 web=127.0.0.1:4"),
        (false, "n", "nas=127.0.0.1:1"),
        (false, "2", "web=127.0.0.1:4"),
        (false, "3", "web=127.0.0.1:4"),
        (false, "4", "web=127.0.0.1:4"),
    ] {
        let files = [("fleet.json", ALONE), ("list.json", SERVERS)];
        let desk = Desk { is_terminal, ..Desk::new(&files) };
        let out = desk.run(&format!("1||1|DIR/list.json|{answers}"));
        assert_eq!(desk.monitored(), expected, "{out}");
        assert_eq!(desk.read("list.json"), SERVERS);
        assert_eq!(desk.read("fleet.json") == ALONE, !expected.contains(' '), "{out}");
        assert_eq!(out.contains("menu> 3"), answers == "3", "{out}");
    }
}

#[test]
fn a_list_is_converted_into_a_file_of_its_own() {
    let list = "Name,IP,Port,Owner\nweb,127.0.0.1,2,Anna";
    let files = [("fleet.json", ALONE), ("lab-from-list.json", ALONE), ("lab.csv", list)];
    let desk = Desk::new(&files);
    desk.run("1||1|DIR/lab.csv|n");
    assert_eq!(desk.monitored(), "nas=127.0.0.1:1");

    let out = desk.run("1|DIR/lab.csv|");
    assert_eq!(desk.monitored(), "web=127.0.0.1:2", "{out}");
    for part in ["isn't JSON", "Owner", "isn't watched", "Saved DIR/lab-from-list-2.json"] {
        assert!(out.contains(part), "{part}: {out}");
    }
    for (name, text) in files {
        assert_eq!(desk.read(name), text);
    }
}

#[test]
fn loading_a_list_again_replaces_the_targets_unless_edits_would_be_lost() {
    for (edit, answer, expected) in [
        ("set --fleet page.title=Lab", "", "db=127.0.0.1:3"),
        ("1|DIR/fleet.json", "", "db=127.0.0.1:3"),
        ("set web slow=1s", "", "web=127.0.0.1:2"),
        ("add tv=127.0.0.1:4", "", "web=127.0.0.1:2 tv=127.0.0.1:4"),
        ("add tv=127.0.0.1:4", "y", "db=127.0.0.1:3"),
    ] {
        let desk = Desk::new(&[("fleet.json", ALONE), ("lab.txt", "web=127.0.0.1:2")]);
        desk.run(&format!("1|DIR/lab.txt||{edit}"));
        fs::write(desk.path("lab.txt"), "db=127.0.0.1:3").unwrap();
        let out = desk.run(&format!("1|DIR/lab.txt|{answer}"));
        assert_eq!(desk.monitored(), expected, "{out}");
        assert!(out.contains("Rewrite DIR/lab-from-list.json"), "{out}");
        assert_eq!(desk.read("lab-from-list.json").contains("Lab"), edit.contains("Lab"));
    }
}

#[test]
fn a_converted_list_that_has_become_a_fleet_file_can_still_be_refreshed() {
    let refused = SERVERS.replace(r#""port""#, r#""owner": "Anna", "port""#);
    for (is_terminal, answers, port, has_receiver) in [
        (true, "", 5, true),
        (true, "q", 4, true),
        (true, "n|n", 4, true),
        (true, "n|y", 5, false),
        (false, "2", 5, false),
    ] {
        let mut desk = Desk::new(&[("lab.json", &refused)]);
        desk.run("1|DIR/lab.json||set alert:log run=/n");
        fs::write(desk.path("lab.json"), SERVERS.replace('4', "5")).unwrap();
        desk.is_terminal = is_terminal;
        let out = desk.run(&format!("1|DIR/lab.json|{answers}"));
        assert_eq!(desk.monitored(), format!("web=127.0.0.1:{port}"), "{out}");
        assert_eq!(
            desk.core.as_ref().unwrap().fleet().alerts.len(),
            usize::from(has_receiver),
            "{out}"
        );
        assert_eq!(out.contains("Rewrite"), is_terminal, "{out}");
    }
}

#[test]
fn naming_a_converted_list_at_the_start_offers_to_refresh_its_conversion() {
    let desk = Desk::new(&[("lab.json", &SERVERS.replace(r#""port""#, r#""owner": "A", "port""#))]);
    desk.run("1|DIR/lab.json|");
    for file in ["lab.json", "other.json"] {
        fs::write(desk.path(file), SERVERS).unwrap();
    }
    for (file, opened) in [("lab.json", "lab-from-list.json"), ("other.json", "other.json")] {
        let words = ["--config".into(), desk.path(file), "--data".into(), desk.path("data")];
        let Ok(args) = cli::parse(&MENU, words.map(Into::into).into()) else { panic!("{file}") };
        let start = Start { runs_manager: true, is_terminal: true };
        let Ok(first) = first_file::find(&args, start) else { panic!("{file}") };
        assert_eq!(first.path, desk.path(opened));
        assert_eq!(first.list.is_some(), file != opened);
    }
}

#[test]
fn the_mistakes_of_a_long_list_are_on_the_screen_with_the_question() {
    let server = |port| format!(r#"{{"host": "127.0.0.1", "port": {port}}}"#);
    let servers: Vec<String> = (1..40).map(server).collect();
    let list = format!("[{}]", servers.join(",")).replacen('}', r#", "count": 4}"#, 3);
    let out = Desk::new(&[("my.json", &list)]).run("1|DIR/my.json|n");
    let shown = &out[out.find("unknown key").unwrap()..out.find("[Y/n]").unwrap()];
    let rows: usize = shown.lines().map(|line| line.len().div_ceil(80)).sum();
    assert!(rows <= 24, "{out}");
}

#[test]
fn defaults_alone_do_not_make_a_fleet_file() {
    for (defaults, list, is_offered) in [
        (r#"{"timeout_seconds": 10}"#, "monitors", true),
        (r#"{"timeout": 10}"#, "monitors", true),
        (r#"{"follow_redirects": true}"#, "services", true),
        (r#"{"intervall": 10}"#, "services", false),
        (r#"{"interval": 10}"#, "servers", false),
        (r#"{"timeout_seconds": 10}"#, "targets", false),
    ] {
        let entry = r#"{"name": "Gym", "url": "http://127.0.0.1:9/up", "component_id": "a1"}"#;
        let file = format!(r#"{{"defaults": {defaults}, "{list}": [{entry}]}}"#);
        let out = Desk::new(&[("my.json", &file)]).run("1|DIR/my.json|q");
        assert_eq!(out.contains("Convert it"), is_offered, "{out}");
    }
}

#[test]
fn a_loaded_file_gets_the_warnings_of_validate() {
    let warned = r#"{"targets": ["web htps://127.0.0.1:1"]}"#;
    let desk = Desk::new(&[("a.json", warned), ("b.json", ALONE)]);
    assert!(desk.run("1|DIR/a.json").contains("warning: targets[0]: htps:// would only check"));
    assert!(desk.run("4").contains("warning: "));
    desk.run("1|DIR/b.json");
    assert!(!desk.run("1|DIR/b.json").contains("warning"));
}

#[test]
fn a_web_check_is_listed_by_its_url_without_secrets() {
    let fleet = r#"{"targets": ["shop http://me:hunter2@127.0.0.1:1/a?key=hunter2"]}"#;
    let out = Desk::new(&[("my.json", fleet)]).run("1|DIR/my.json|2");
    assert!(out.contains(" http://127.0.0.1:1/a?key=*** ") && !out.contains("hunter2"), "{out}");
}

#[test]
fn targets_that_a_new_agent_does_not_get_are_named() {
    let with_password = r#"{"targets": ["nas 127.0.0.1:1", "shop http://me:pw@127.0.0.1:1/"]}"#;
    for (fleet, answer, is_named) in
        [(with_password, "y", true), (with_password, "n", false), (ALONE, "y", false)]
    {
        let desk = Desk { has_waiting_agent: true, ..Desk::new(&[("my.json", fleet)]) };
        let out = desk.run(&format!("1|DIR/my.json|{answer}"));
        assert_eq!(out.contains("and stop with the menu: shop\n"), is_named, "{out}");
        assert_eq!(out.contains("Targets with a password"), is_named, "{out}");
    }
}

#[test]
fn a_new_target_takes_the_options_of_add_at_every_prompt() {
    for prompt in ["1||", "1||2|", "1||2|nas|", "1|DIR/new.json|nas=127.0.0.1:1|"] {
        for line in [
            "ssh=127.0.0.1:2 --set depends_on=nas --set 'title=The NAS' --set tags=a,b",
            "ssh=127.0.0.1 2 --group home --set=depends_on=nas",
        ] {
            let desk = Desk::new(&[("fleet.json", ALONE)]);
            let out = desk.run(&format!("{prompt}{line}|"));
            assert_eq!(desk.monitored(), "nas=127.0.0.1:1 ssh=127.0.0.1:2", "{out}");
            assert_eq!(desk.core.as_ref().unwrap().fleet().targets[1].depends_on.len(), 1, "{out}");
        }
    }
    for (line, is_added) in [("ssh 127.0.0.1:2 --set slow=1s", true), ("nsa --set slow=1s", false)]
    {
        let desk = Desk::new(&[("fleet.json", ALONE)]);
        let out = desk.run(&format!("1||2|{line}"));
        assert_eq!(desk.monitored().contains(' '), is_added, "{out}");
    }
}

#[test]
fn settings_without_set_get_one_error_and_add_nothing() {
    for settings in [r#"status=200 body="Welcome home""#, "--set status=200 body=Welcome"] {
        let desk = Desk::new(&[("fleet.json", ALONE)]);
        let out = desk.run(&format!("1||2|shop=http://127.0.0.1:2/ {settings}"));
        assert_eq!(desk.monitored(), "nas=127.0.0.1:1", "{out}");
        assert_eq!(out.matches("expected").count(), 1, "{out}");
        assert!(out.contains("put --set in front"), "{out}");
    }
}

#[test]
fn the_help_of_item_2_shows_how_a_new_target_gets_settings() {
    assert!(Desk::new(&[("fleet.json", ALONE)]).run("1||2|?").contains("--set status=200"));
}

#[test]
fn a_mistake_in_the_file_in_use_is_no_reason_to_convert_it() {
    let desk = Desk::new(&[("my.json", SERVERS)]);
    desk.run("1|DIR/my.json");
    fs::write(desk.path("my.json"), SERVERS.replace("port", "prot")).unwrap();
    let out = desk.run("1|");
    assert!(out.contains("did you mean \"port\"?") && !out.contains("Convert"), "{out}");

    assert!(desk.core.as_ref().unwrap().reload().is_err());
    assert!(desk.run("4").contains("its previous version is in use"));
}

#[test]
fn a_file_of_another_shape_gets_one_remedy_instead_of_one_for_each_key() {
    for (text, expected) in [
        (r#"{"web": "localhost:1", "db": "localhost:2"}"#, "has another shape"),
        (r#"{"Server": "localhost", "Port": 1}"#, "has another shape"),
        (r#"{"tragets": ["localhost:1"]}"#, r#"did you mean "targets"?"#),
        (r#"{"agents": [{"name": "pi"}]}"#, "agents[0]"),
    ] {
        let out = Desk::new(&[("my.json", text)]).run("1|DIR/my.json");
        assert!(out.contains(expected) && !out.contains("remove it"), "{out}");
    }
}

#[test]
fn a_list_is_not_converted_if_that_would_lose_all_its_ports() {
    for (text, expected) in [
        (r#"{"hosts": ["127.0.0.2"], "ports": [22]}"#, ""),
        (r#"[{"name": "a", "host": "127.0.0.2", "services": [{"port": 22}]}]"#, ""),
        (r#"[{"name": "a", "host": "127.0.0.2", "ports": [22]}]"#, "a=127.0.0.2:22"),
        (r#"[{"name": "a", "host": "127.0.0.2", "port": null}]"#, "a=ping://127.0.0.2"),
    ] {
        let desk = Desk::new(&[("my.json", text)]);
        let out = desk.run("1|DIR/my.json|");
        assert_eq!(desk.monitored(), expected, "{out}");
    }
}

#[test]
fn only_a_conversion_pauses_disabled_servers() {
    let json = r#"[{"id": 1, "name": "a", "ip": "127.0.0.2", "enabled": false},
        {"id": 2, "name": "b", "ip": "127.0.0.1", "port": 1, "enabled": true}]"#;
    let table = "Name,IP,Port,Enabled\na,127.0.0.1,1,no\nb,127.0.0.1,2,yes\nc,127.0.0.1,3,";
    let reused = "Name,IP,Port,Enabled\na,127.0.0.1,1,no\nb,127.0.0.1,1,yes";
    for (list, is_terminal, expected) in
        [(json, true, "a"), (table, true, "a"), (reused, true, ""), (json, false, "")]
    {
        let desk = Desk { is_terminal, ..Desk::new(&[("list", list)]) };
        let out = desk.run("1|DIR/list|");
        let fleet = desk.core.as_ref().unwrap().fleet();
        let paused = fleet.targets.iter().filter(|it| it.paused).map(|it| it.name.as_str());
        assert!(!fleet.targets.is_empty(), "{out}");
        assert_eq!(paused.collect::<String>(), expected, "{out}");
        assert_eq!(out.contains("paused, because"), !expected.is_empty(), "{out}");
    }
}

#[test]
fn a_conversion_that_weakens_a_check_is_not_the_default() {
    let list = r#"[{"name": "a", "host": "127.0.0.1", "port": 1, "path": "/health"}]"#;
    for (answer, expected) in [("", ""), ("y", "a=127.0.0.1:1")] {
        let desk = Desk::new(&[("my.json", list)]);
        let out = desk.run(&format!("1|DIR/my.json|{answer}"));
        assert_eq!(desk.monitored(), expected, "{out}");
    }
}

#[test]
fn the_remedy_for_a_missing_key_file_works_at_the_prompt_that_follows_it() {
    let fleet = r#"{"agents": [{"name": "pi", "address": "127.0.0.1:1", "key_file": "pi.key"}]}"#;
    let out = Desk::new(&[("a.json", fleet)]).run("1|DIR/a.json|keygen --out DIR/pi.key|");
    assert!(out.contains("with: keygen --out DIR/pi.key"), "{out}");
    assert!(out.contains("Loaded DIR/a.json"), "{out}");
}

#[test]
fn a_conversion_limits_its_errors() {
    let refused: String = (1..200).map(|port| format!("u{port},127.0.0.1,{port}/udp\n")).collect();
    for usable in ["", "web,127.0.0.1,80\n"] {
        let list = format!("Name,IP,Port\n{usable}{refused}");
        let out = Desk::new(&[("list.csv", &list)]).run("1|DIR/list.csv|n");
        assert_eq!(out.matches("uses UDP").count(), 20, "{out}");
    }
}

#[test]
fn a_conversion_that_could_not_be_saved_is_not_offered() {
    let desk = Desk::new(&[("lab.txt", "web=127.0.0.1:2")]);
    desk.run("1|DIR/lab.txt||set --fleet page.hide=web");
    fs::write(desk.path("lab.txt"), "db=127.0.0.1:3").unwrap();
    let out = desk.run("1|DIR/lab.txt");
    assert!(out.contains("can't be converted") && !out.contains("Rewrite"), "{out}");
}

#[test]
fn only_a_choice_on_a_terminal_is_recorded_for_commands() {
    for is_terminal in [true, false] {
        let desk = Desk { is_terminal, ..Desk::new(&[("my.json", ALONE)]) };
        desk.run("1|DIR/my.json");
        assert_eq!(
            chosen_file::read(&desk.path("data")),
            is_terminal.then(|| desk.path("my.json"))
        );
    }
}

#[test]
fn a_terminal_asks_before_a_switch_that_could_do_harm() {
    let receiver = r#"{"alerts": [{"name": "phone", "run": ["/n"]}]}"#;
    for (first, second, warning) in [
        (receiver, ALONE, Some("get no alerts: phone")),
        (r#"{"targets": ["job heartbeat:1d"]}"#, ALONE, Some("for later: job")),
        (r#"{"targets": ["nas 127.0.0.1:2"]}"#, ALONE, None),
        (r#"{"targets": ["nas 127.0.0.1:1", "tv 127.0.0.1:2"]}"#, ALONE, None),
        (receiver, receiver, None),
    ] {
        for is_terminal in [true, false] {
            let desk = Desk { is_terminal, ..Desk::new(&[("a.json", first), ("b.json", second)]) };
            let out = desk.run("1|DIR/a.json|1|DIR/b.json|");
            let warning = warning.filter(|_| is_terminal);
            assert_eq!(out.contains("Loaded DIR/b.json"), warning.is_none(), "{out}");
            assert!(warning.is_none_or(|warning| out.contains(warning)), "{out}");
        }
    }
}

#[test]
fn a_heartbeat_keeps_its_url_until_it_is_removed_from_its_own_file() {
    let job = r#"{"targets": ["job heartbeat:1d"]}"#;
    let other = r#"{"targets": ["other heartbeat:1d"]}"#;
    let files = [("a.json", job), ("b.json", other), ("c.json", ALONE), ("copy.json", job)];
    let desk = Desk { is_terminal: false, ..Desk::new(&files) };
    desk.run("1|DIR/a.json");
    let first = desk.secret_of("job").unwrap();
    desk.run("1|DIR/b.json");
    let second = desk.secret_of("other").unwrap();
    assert!(first != second && desk.secret_of("job").is_none());

    for (answers, name, secret) in [
        ("1|DIR/c.json|1|DIR/a.json", "job", &first),
        ("1|DIR/copy.json", "job", &first),
        ("1|DIR/b.json", "other", &second),
        ("set job name=task --config DIR/a.json|1|DIR/a.json", "task", &first),
    ] {
        let out = desk.run(answers);
        assert_eq!(desk.secret_of(name).as_ref(), Some(secret), "{out}");
    }
    desk.run("remove task|1|DIR/c.json|1|DIR/a.json|add task=heartbeat:1d");
    assert_ne!(desk.secret_of("task").unwrap(), first);
}

#[test]
fn the_four_items_work_in_order_and_change_nothing() {
    for (is_terminal, answers) in [(true, "2|3|4"), (false, "2|3|4"), (false, "2|3|||4|")] {
        for text in [ALONE, SERVERS] {
            let desk =
                Desk { is_terminal, has_waiting_agent: true, ..Desk::new(&[("my.json", text)]) };
            let out = desk.run(&format!("1|DIR/my.json|{answers}"));
            assert!(out.contains("ADDRESS") && !out.contains("SETTING"), "{out}");
            assert_eq!(out.matches("menu> 3").count(), 1, "{out}");
            assert_eq!(desk.read("my.json"), text);
            let words = out.to_lowercase().replace("fleet.json", "");
            assert!(!words.contains("fleet") && !words.contains("site"), "{out}");
        }
    }
}

#[test]
fn the_numbers_of_a_script_still_edit() {
    let fleet =
        r#"{"targets": ["a 127.0.0.1:1", "b 127.0.0.1:2", "c 127.0.0.1:3", "d 127.0.0.1:4"]}"#;
    for (answers, edited) in [("3|4|1s", 2), ("3||4|4 1s|||4", 3), ("4|4|1s", 3)] {
        let desk = Desk { is_terminal: false, ..Desk::new(&[("fleet.json", fleet)]) };
        let out = desk.run(&format!("1||2|{answers}"));
        let targets = fleet_file::read(&desk.path("fleet.json")).unwrap().targets;
        assert_eq!(targets.iter().position(|it| it.settings.slow.is_some()), Some(edited), "{out}");
        assert!(!out.contains("menu> 3"), "{out}");
    }
}

#[test]
fn on_a_terminal_a_number_names_no_file_and_a_faulty_file_is_asked_for_again() {
    let desk = Desk::new(&[("bad.json", "{"), ("my.json", ALONE)]);
    let out = desk.run("1|DIR/bad.json|2|3|4");
    assert!(out.contains("create [DIR/bad.json]") && !out.contains("new file"), "{out}");
    assert!(out.ends_with("menu> 4\n"), "{out}");
    desk.run("1|DIR/bad.json|DIR/my.json");
    assert_eq!(desk.monitored(), "nas=127.0.0.1:1");
}

#[test]
fn adding_a_target_at_a_single_site_takes_one_line_before_its_result() {
    let desk = Desk::new(&[("fleet.json", ALONE)]);
    let out = desk.run("1||tv=127.0.0.2");
    let expected = "tv=127.0.0.2\nAdded tv (ping://127.0.0.2). Saved DIR/fleet.json.\nmenu>";
    assert!(out.contains(expected), "{out}");
}

#[test]
fn a_script_that_loads_a_file_writes_no_agent_into_it() {
    let first = r#"{"agents": [{"name": "near", "address": "127.0.0.1:1"}], "targets": []}"#;
    let desk = Desk { is_terminal: false, ..Desk::new(&[("a.json", first), ("b.json", ALONE)]) };
    desk.pretend_connected("a.json", "near");
    desk.run("1|DIR/b.json|");
    assert_eq!(desk.read("b.json"), ALONE);
}

#[test]
fn a_mistyped_file_name_is_pointed_out() {
    let desk = Desk::new(&[("servers.json", ALONE)]);
    assert!(desk.run("1|server.json|").contains("If you meant servers.json"));
    assert!(!desk.run("1|office.json|").contains("If you meant"));
}

#[test]
fn a_list_with_the_default_name_is_not_overwritten() {
    let list = r#"{"targets": [{"name": "web", "host": "127.0.0.1", "port": 1}]}"#;
    let desk = Desk { is_terminal: false, ..Desk::new(&[("fleet.json", list)]) };
    let out = desk.run("1||");
    assert_eq!(desk.monitored(), "web=127.0.0.1:1", "{out}");
    assert!(out.contains("Saved DIR/fleet-from-list.json."), "{out}");
    assert_eq!(fs::read_to_string(desk.path("fleet.json")).unwrap(), list);
}

#[test]
fn a_file_with_the_keys_of_a_fleet_is_no_list() {
    let desk = Desk::new(&[]);
    for (text, is_list) in [
        (r#"{"targets": [{"name": "a", "address": "h:1", "slw": "1s"}]}"#, false),
        (r#"{"tragets": [{"name": "a", "address": "h:1"}]}"#, false),
        (r#"{"targets": ["a h:1",]}"#, false),
        (r#"{"targets": [{"name": "a", "host": "h"}, {"name": "b", "address": "h:1"}]}"#, false),
        (r#"{"targets": [{"name": "a", "host": "h"}], "alerts": []}"#, false),
        (r#"{"targets": [{"name": "a", "host": "h"}], "zone": "UTC"}"#, false),
        ("nonsense", false),
        ("\n", false),
        ("# to do", false),
        (r#"{"targets": [{"host": "h.lan", "port": 1}], "owner": "me"}"#, true),
        (r#"[{"targets": ["h:1"]}]"#, true),
        (r#"{"servers": [{"server": "h", "tcp": {"port": 1}}]}"#, true),
        (r#"{"servers": [{"host": "h.lan", "port": 70000}]}"#, true),
    ] {
        fs::write(desk.path("home.json"), text).unwrap();
        assert_eq!(List::read(&desk.path("home.json")).is_some(), is_list, "{text}");
        if !is_list && fleet_file::read(&desk.path("home.json")).is_err() {
            assert!(desk.run("1|DIR/home.json").contains("a valid file looks like this"), "{text}");
        }
    }
}

#[test]
fn only_fleet_files_and_lists_are_named() {
    let desk = Desk::new(&[
        ("office.json", ALONE),
        ("invalid.json", r#"{"targets": [7]}"#),
        ("agents.json", r#"{"agents": [{"name": "pi", "dials_in": true}]}"#),
        ("config.json", r#"{"servers": [{"host": "h.lan", "port": 1}]}"#),
        ("dashboard.json", r#"{"panels": [{"targets": []}]}"#),
        ("package.json", r#"{"name": "app", "version": "1.0.0"}"#),
        ("empty.json", "{}"),
        ("large.json", &(ALONE.to_string() + &" ".repeat(2 << 20))),
        ("notes.txt", "targets"),
    ]);
    fs::create_dir(desk.path("folder.json")).unwrap();
    let expected = ["agents.json", "config.json", "invalid.json", "office.json"];
    assert_eq!(load::loadable_files(desk.dir.path()), expected);
}

#[test]
fn a_file_name_may_be_quoted_as_in_a_shell() {
    let desk = Desk::new(&[("my file.json", ALONE), ("Anna's.json", ALONE)]);
    for typed in ["DIR/my file.json", "'DIR/my file.json'", r"DIR/my\ file.json", "DIR/Anna's.json"]
    {
        assert!(desk.run(&format!("1|{typed}")).contains("\nLoaded DIR/"), "{typed}");
    }
}

#[test]
fn a_waiting_agent_is_offered_to_a_loaded_fleet() {
    let with = |members: &str| format!(r#"{{{members}, "targets": ["nas 127.0.0.1:1"]}}"#);
    let namesake = with(r#""agents": [{"name": "lab", "address": "127.0.0.1:2"}]"#);
    let listed = with(r#""agents": [{"name": "pi", "address": "localhost:65432"}]"#);
    let enabled = with(r#""local": true"#);
    let named = with(r#""groups": [{"name": "home", "agents": ["local"]}]"#);
    let command = "set agent:lab address=127.0.0.1:65432";
    for (fleet, answers, is_terminal, questions, expected) in [
        (ALONE, "1|", true, 1, "lab"),
        (ALONE, "3||", true, 1, "lab"),
        (ALONE, "1|n|3||1", true, 1, "local"),
        (ALONE, "3|n||3|", true, 1, "local"),
        (ALONE, "1|y", false, 0, "local"),
        (ALONE, "3|y", false, 0, "local"),
        (ALONE, &format!("1|{command}"), false, 0, "lab local"),
        (&enabled, "1|", true, 1, "lab local"),
        (&named, "1|", true, 1, "lab local"),
        (&namesake, "1|", true, 1, "lab"),
        (&namesake, "1|y", true, 1, "lab lab-2"),
        (&namesake, "3|y", true, 0, "lab"),
        (&listed, "1|y", true, 0, "pi"),
    ] {
        let files = [("fleet.json", fleet)];
        let desk = Desk { core: None, is_terminal, has_waiting_agent: true, ..Desk::new(&files) };
        let out = desk.run(answers);
        assert_eq!(desk.agents_in("fleet.json"), expected, "{out}");
        assert_eq!(out.to_lowercase().matches("[y/n]").count(), questions, "{out}");
        if !is_terminal && answers.starts_with('1') {
            assert!(out.contains(&format!("type: {command}\n")), "{out}");
        }
    }
}

#[test]
fn a_second_file_keeps_the_agent_on_this_host_and_warns_about_the_others() {
    let first = r#"{"agents": [{"name": "near", "address": "127.0.0.1:1"},
        {"name": "attic", "dials_in": true}], "targets": []}"#;
    for (answers, file) in
        [("1|DIR/b.json|", "b.json"), ("1|DIR/c.json|web=127.0.0.1:2|", "c.json")]
    {
        let desk = Desk::new(&[("a.json", first), ("b.json", ALONE)]);
        desk.pretend_connected("a.json", "near");
        let out = desk.run(answers);
        assert_eq!(desk.agents_in(file), "near", "{out}");
        let warning = "the agents that this file lacks stop probing: attic\n";
        assert!(out.contains(warning) && !out.contains("(results)"), "{out}");
    }
}

#[test]
fn an_agent_that_is_back_at_the_default_port_is_not_added_twice() {
    let fleet = r#"{"agents": [{"name": "lab", "address": "127.0.0.1:1"}], "targets": []}"#;
    for (is_connected, answers, expected) in [
        (false, "1||", "lab=65432"),
        (false, "3||", "lab=65432"),
        (false, "3|n||3|", "lab=1"),
        (true, "1||y", "lab=1 lab-2=65432"),
    ] {
        let desk = Desk { has_waiting_agent: true, ..Desk::new(&[("fleet.json", fleet)]) };
        let core = desk.core.as_ref().unwrap();
        if is_connected {
            desk.pretend_connected("fleet.json", "lab");
        } else {
            core.load(&desk.path("fleet.json")).unwrap();
        }
        let out = desk.run(answers);
        let agents = fleet_file::read(&desk.path("fleet.json")).unwrap().agents.into_iter();
        let ports = agents.map(|agent| match agent.contact {
            Contact::Dial(address) => format!("{}={}", agent.name, address.port),
            _ => String::new(),
        });
        assert_eq!(ports.collect::<Vec<_>>().join(" "), expected, "{out}");
    }
}

#[test]
fn only_a_terminal_adds_targets_at_the_first_prompt() {
    for (is_terminal, expected) in [(true, "web=127.0.0.1:1 db=127.0.0.1:2"), (false, "")] {
        let desk = Desk { is_terminal, has_waiting_agent: true, ..Desk::new(&[]) };
        let out = desk.run("web=127.0.0.1:1|db=127.0.0.1:2|interval=5s|oops");
        assert_eq!(desk.monitored(), expected, "{out}");
        assert_eq!(out.contains("It will probe these targets."), is_terminal, "{out}");
    }
}

#[test]
fn only_on_a_terminal_does_4_exit_from_the_live_view() {
    for is_terminal in [true, false] {
        let desk = Desk { is_terminal, ..Desk::new(&[("fleet.json", ALONE)]) };
        let out = desk.run("1||3|4||add db=127.0.0.1:2");
        assert_eq!(desk.monitored().contains("db="), !is_terminal, "{out}");
    }
}
