//! Tests of complete menu sessions.
//!
//! The input in `tests/data/menu/NAME.in` must produce the transcript in `NAME.txt`, which ends with
//! the files that were written. `TCPMON_BLESS=1` rewrites the transcripts. `DIR` stands for a copy of
//! `tests/data/menu/start`. No agent is connected, and the live view is a stub that an empty line ends.

mod files_and_agents;

use std::fs;
use std::io::Write;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use tempfile::TempDir;

use super::load::UNSAVED;
use super::*;
use crate::base::text;
use crate::fleet::edit::{Section, Selector, Setting};
use crate::fleet::parse_fleet;
use crate::manager::command::editor::FleetEditor;
use crate::manager::command::{control_server, glance, set, status};
use crate::manager::shared::ManagerOptions;
use crate::model::key::Key;
use crate::model::wording::assert_plain;
use crate::sys::terminal::{Lines, lines};
use crate::sys::{cli, clock, files};

const GLANCES: &str = r#"[
    {"name":"nas","state":"down","sites":["here"],"is_ok":false,"is_awaited":false},
    {"name":"web","state":"up","sites":["attic","here"],"is_ok":true,"is_awaited":false}]"#;

fn data() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/menu")
}

fn read_files(dir: &Path) -> Vec<(String, String)> {
    let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let mut files: Vec<(String, String)> = entries
        .filter(|path| path.is_file())
        .map(|path| {
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            (name, fs::read_to_string(&path).unwrap())
        })
        .collect();
    files.sort();
    files
}

fn run_menu(
    core: &Arc<Core>,
    path: &Path,
    found: &str,
    console: &mut Console<'_>,
) -> io::Result<()> {
    let ask = |words: &[&str]| control_server::handle_request(core, words);
    let state = |words: &[&str]| match words {
        [glance::REQUEST, ..] => Ok(GLANCES.to_string()),
        ["status" | status::RESULTS_REQUEST, ..] => Ok("(results)\n".to_string()),
        [control_client::FREE_AGENT, _] => Ok(found.to_string()),
        _ => ask(words),
    };
    let (path, data) = (path.to_path_buf(), core.data().to_path_buf());
    // The checkout may have files of its user's.
    let directory = data.join("keys");
    let zone = "CET-1CEST,M3.5.0,M10.5.0/3".parse().ok();
    Menu {
        path,
        data,
        key_rule: KeyRule::Required,
        core: Some(core),
        ask: &state,
        confirms: true,
        zone,
        directory,
        known_changes: Default::default(),
        without_agent: Default::default(),
    }
    .run(None, console)
}

/// Stops this thread's clock on a day in 2026. The manager then starts no threads, so nothing is probed.
fn stop_clock() -> clock::simulated::Simulated {
    let time = clock::simulated::start(1);
    clock::simulated::set_wall_at_zero(1_790_000_000_000);
    time
}

/// Returns an input in which all lines of `text` are waiting already.
fn typed_ahead(text: &str) -> Lines {
    let (keyboard, input) = mpsc::channel();
    for line in text.lines() {
        keyboard.send(line.to_string()).unwrap();
    }
    input
}

/// Runs the menu with these answers, where `found` is an agent without a manager. Returns what it prints,
/// and the files that it wrote.
fn transcript(answers: &str, found: &str) -> (String, Vec<(String, String)>) {
    let _time = stop_clock();
    let dir = TempDir::new().unwrap();
    let start = read_files(&data().join("start"));
    for (name, text) in &start {
        fs::write(dir.path().join(name), text).unwrap();
    }
    let place = dir.path().display().to_string();
    let input = typed_ahead(&answers.replace("DIR", &place));
    // The agent `attic` was invited, where a fleet has one.
    let (data, attic) = (dir.path().join("data"), "attic".parse().unwrap());
    fs::create_dir_all(data.join("keys")).unwrap();
    files::write_keys(&data.join("keys/attic.key"), &[Key::new(attic, [7; 32])]).unwrap();
    let core = Core::assemble(ManagerOptions::of_test(&data), None).unwrap();
    let mut out = Vec::new();
    let mut console = Console::new(&input, &mut out);
    // The tests themselves may run on a terminal.
    console.echoes = true;
    run_menu(&core, &dir.path().join("fleet.json"), found, &mut console).unwrap();
    let out = String::from_utf8(out).unwrap().replace(&place, "DIR");
    assert!(!out.contains('\x1b'), "{out:?}");
    // In these errors, the word is not a state.
    assert_plain(&out.replace("unknown key", "").replace("unknown command", ""));
    let mut written = read_files(dir.path());
    written.retain(|file| !start.contains(file));
    (out, written)
}

#[test]
fn menu_transcripts_match_the_golden_files() {
    let entries = fs::read_dir(data()).unwrap().map(|entry| entry.unwrap().path());
    let scripts = entries.filter(|path| path.extension().is_some_and(|ext| ext == "in"));
    let scripts: Vec<PathBuf> = scripts.collect();
    assert!(scripts.len() >= 4);
    for path in scripts {
        let (mut got, written) = transcript(&fs::read_to_string(&path).unwrap(), "");
        for (name, text) in written {
            got += &format!("\n--- DIR/{name}\n{text}");
        }
        let golden = path.with_extension("txt");
        if std::env::var_os("TCPMON_BLESS").is_some() {
            fs::write(&golden, &got).unwrap();
        }
        let want = fs::read_to_string(&golden).unwrap_or_default();
        assert_eq!(got, want, "{}", path.display());
    }
}

#[test]
fn a_new_fleet_keeps_what_was_typed_when_the_input_ends() {
    let answers = fs::read_to_string(data().join("create.in")).unwrap();
    let lines: Vec<&str> = answers.split_inclusive('\n').collect();
    let first = lines.iter().position(|line| line.ends_with(":445\n")).unwrap() + 1;
    for count in (0..lines.len()).step_by(crate::sim::brief_or(5, 1)) {
        let (got, written) = transcript(&lines[..count].concat(), "");
        assert_eq!(written.len(), usize::from(count >= first), "after {count} lines:\n{got}");
        assert_eq!(
            got.contains(UNSAVED),
            (2..first).contains(&count),
            "after {count} lines:\n{got}"
        );
    }
}

/// A terminal at which the user enters the next text whenever a prompt has been shown for `delay`.
struct Terminal<'a> {
    delay: Duration,
    texts: std::slice::Iter<'a, &'a str>,
    keyboard: mpsc::Sender<String>,
    screen: Vec<u8>,
}

impl Write for Terminal<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.screen.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        clock::simulated::set_mono(clock::mono().after(self.delay));
        for line in self.texts.next().into_iter().flat_map(|text| text.split('\n')) {
            self.keyboard.send(line.into()).unwrap();
        }
        if self.texts.len() == 0 {
            // Dropping the sender ends the input.
            self.keyboard = mpsc::channel().0;
        }
        Ok(())
    }
}

/// Enters `text` at the first target prompt, and returns the names of the targets and the screen.
fn enter_targets(text: &str, delay: Duration) -> (String, String) {
    let _time = clock::simulated::start(1);
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("fleet.json");
    let core = Core::assemble(ManagerOptions::of_test(dir.path()), None).unwrap();
    let (keyboard, input) = mpsc::channel();
    let texts = ["1", "", text];
    let mut terminal = Terminal { delay, texts: texts.iter(), keyboard, screen: Vec::new() };
    let mut console = Console::new(&input, &mut terminal);
    console.echoes = false;
    run_menu(&core, &path, "", &mut console).unwrap();
    (core.fleet().names(Section::Target).join(" "), String::from_utf8(terminal.screen).unwrap())
}

#[test]
fn an_empty_line_from_a_script_or_at_the_end_of_a_paste_ends_the_list() {
    for (text, delay_s, prompts) in [("nas=127.0.0.7:1\n\n\n2", 0, 2), ("nas=127.0.0.7:1\n", 1, 1)]
    {
        let (names, screen) = enter_targets(text, Duration::from_secs(delay_s));
        assert_eq!((&*names, screen.matches("Target: ").count()), ("nas", prompts), "{screen}");
        assert_eq!(screen.contains("config>"), text.ends_with('2'), "{screen}");
    }
}

#[test]
fn a_paste_is_one_answer_even_if_it_has_blank_lines() {
    for paste in [
        "nas=127.0.0.7:1\n\n# upstairs\ntv=127.0.0.8",
        "nas=127.0.0.7:1\noops\n\ntv=127.0.0.8",
        "\nName,IP\nnas,127.0.0.7\n\ntv,127.0.0.8",
        "127.0.0.1 localhost\n\n# ours\n127.0.0.7 - nas\n\n127.0.0.8 - tv",
        "- name: nas\n  ip: 127.0.0.7\n\n- name: tv\n  ip: 127.0.0.8",
    ] {
        let (names, screen) = enter_targets(paste, Duration::from_secs(1));
        assert_eq!(names, "nas tv", "{screen}");
        assert_eq!(screen.matches("Target: ").count(), 2, "{screen}");
        assert_eq!(screen.contains("expected"), paste.contains("oops"), "{screen}");
    }
}

#[test]
fn a_new_fleet_uses_an_agent_that_has_no_manager() {
    let answers = "1\nDIR/new.json\nnas 10.0.0.7:445\n\n\n4\n";
    let (said, files) = transcript(answers, "agent lab 127.0.0.1:1");
    assert!(said.contains("Found the unused agent lab on this host."), "{said}");
    let agents = r#""agents":   [ { "name": "lab", "address": "127.0.0.1:65432" } ],"#;
    assert!(files[0].1.contains(agents) && !files[0].1.contains("local"), "{}", files[0].1);
    let usual = crate::agent::options::AgentOptions::with_defaults(None)
        .ok()
        .and_then(|usual| usual.listen);
    assert_eq!(usual, host_agent::AGENT_LISTENS_ON.parse().ok());
}

#[test]
fn a_port_is_offered_only_for_an_invitation_that_lacks_nothing_else() {
    for (answers, is_asked, expected) in [
        ("1\nDIR/invited.json\ninvite roof\n\n", true, "The port stays closed"),
        ("1\nDIR/invited.json\ninvite\n", false, "NAME is missing"),
        ("invite roof\n", false, "Type 1 first"),
    ] {
        let (out, written) = transcript(answers, "");
        assert_eq!(out.contains("Open TCP port 65434"), is_asked, "{out}");
        assert!(out.contains(expected) && written.is_empty(), "{out}");
    }
}

#[test]
fn a_closed_output_ends_the_menu() {
    struct Gone;
    impl Write for Gone {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(io::ErrorKind::BrokenPipe.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let dir = TempDir::new().unwrap();
    let core = Core::assemble(ManagerOptions::of_test(dir.path()), None).unwrap();
    let input = lines(&b"1\n"[..]).unwrap();
    let error = run_menu(&core, dir.path(), "", &mut Console::new(&input, &mut Gone)).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::BrokenPipe);
}

#[test]
fn the_word_add_is_no_part_of_a_name() {
    let (_, written) = transcript(
        "1\nDIR/new.json\nadd web=127.0.0.1:1\n\n\n2\nadd db=127.0.0.1:2\nadd nas 127.0.0.1:3\n",
        "",
    );
    let fleet = parse_fleet(written[0].1.as_bytes(), KeyRule::Waived).unwrap();
    let names: Vec<&str> = fleet.targets.iter().map(|target| target.name.as_str()).collect();
    assert_eq!(names, ["web", "db", "nas"]);
}

#[test]
fn a_mistyped_setting_adds_no_target() {
    let start = "1\nDIR/new.json\nweb=http://127.0.0.1:1/\n\n\n2\n";
    let names = |written: &[(String, String)]| {
        parse_fleet(written[0].1.as_bytes(), KeyRule::Waived).unwrap().names(Section::Target)
    };
    for (lines, error) in [
        ("web\nintervall 30", "did you mean \"interval\"?"),
        ("web\npasword=localhost", "did you mean \"password\"?"),
        ("web\nadress 127.0.0.1:2", "did you mean \"address\"?"),
        ("web\nurl=http://127.0.0.1:2/", "unknown key \"url\""),
        ("web\nname='Big TV'", "set title= instead"),
        ("web\nkeyword=localhost", "unknown key \"keyword\""),
        ("title=localhost", "the name is missing"),
    ] {
        let (out, written) = transcript(&format!("{start}{lines}\n"), "");
        assert_eq!(names(&written), ["web"], "{out}");
        assert!(out.contains(error), "{out}");
    }
    let (out, written) = transcript(&format!("{start}web\nnas=127.0.0.1:2\ndb 127.0.0.1 3\n"), "");
    assert_eq!(names(&written), ["web", "nas", "db"], "{out}");
}

/// A fleet with an entry for each table of keys.
const EVERY_TABLE: &str = r#"{
    "agents": [{"name": "pi", "address": "127.0.0.1:1"}], "groups": [{"name": "shop"}],
    "targets": ["nas 127.0.0.1:2", "web https://me@127.0.0.1:3/", "ns dns://127.0.0.1/a.example",
                {"name": "job", "heartbeat": "1d"}, {"name": "cron", "cron": "@daily"}],
    "maintenance": [{"targets": ["ns"], "weekly": "Sun 02:00-03:00"}],
    "alerts": [{"name": "hook", "webhook": "http://127.0.0.1:4/"},
               {"name": "mail", "smtp": "smtp://127.0.0.1:5", "from": "a@h.example", "to": ["b@h.example"]}],
    "export": [{"name": "db", "influx": "http://127.0.0.1:6/"}]}"#;

/// For each entry of [`EVERY_TABLE`], edits that are separated by ` | `. What follows `>` restores
/// the entry; without it, empty values do.
const EDITS: &[(&str, &str)] = &[
    (
        "nas",
        "address=127.0.0.1:9>address=127.0.0.1:2 | interval=1m | timeout=1s | retries=3 | family=4 \
      | want=closed | tls=true | script=ssh | slow=1s | loss=5 | down_after=7 | up_after=7 \
      | retry_interval=2s | down_when=any | cert_days=3 | needs_line=true | agents=pi | depends_on=web,ns \
      | group=shop | tags=a,b | title=Küche | paused=true | goal=99.9 | was=old | comment=7 \
      | alerts=false | urgent=false | outage_after=3m | name=disk>name=nas",
    ),
    (
        "web",
        "server_name=h.example | cert=trusted | method=POST | path=/a | headers.A=1 | request_body={} \
      | status=200,3xx | body=1 | body_absent=a | json.a.b=1 | json_tests.a={\"max\":1} | redirects=none \
      | user=you>user=me | password=1",
    ),
    ("ns", "answer=127.0.0.1"),
    ("job", "heartbeat=2d>heartbeat=1d | grace=1h"),
    ("cron", "cron=@weekly>cron=@daily | zone=UTC"),
    (
        "agent:pi",
        "address=127.0.0.1:7>address=127.0.0.1:1 | dials_in=true address=>dials_in= address=127.0.0.1:1 \
      | key_file=a.key | anchors=nas | outage_after=1m | line_loss=5 | main_line=127.0.0.0/8 | note=a \
      | comment=a | line_latency=1s | urgent=true | name=box>name=pi",
    ),
    (
        "group:shop",
        "agents=pi | token_file=a | title=a | zone=UTC | goal=99 | comment=a | name=c1>name=shop",
    ),
    (
        "window:1",
        "targets=nas,web>targets=ns | zone=UTC | exclude=true | title=a | comment=a \
      | weekly= from=2099-01-01T00:00Z to=2099-01-02T00:00Z>from= to= weekly=Sun_02:00-03:00",
    ),
    (
        "alert:hook",
        "on=down,up | targets=nas | body=slack | headers.A=1 | proxy=http://127.0.0.1:8 \
      | timeout=5s | repeat=1h | group_wait=1s | quiet=22:00-07:00 | comment=a | name=chat>name=hook \
      | webhook= run=a,b>run= webhook=http://127.0.0.1:4/ \
      | webhook= webhook_file=a>webhook_file= webhook=http://127.0.0.1:4/",
    ),
    (
        "alert:mail",
        "from=c@h.example>from=a@h.example | to=c@h.example,d@h.example>to=b@h.example | cert=warn \
      | smtp=smtps://me@127.0.0.1:5 password=1>smtp=smtp://127.0.0.1:5 password= \
      | smtp=smtps://me@127.0.0.1:5 password_file=a>smtp=smtp://127.0.0.1:5 password_file=",
    ),
    (
        "export:db",
        "influx=http://127.0.0.1:7/>influx=http://127.0.0.1:6/ | token_file=a | targets=nas \
      | proxy=http://127.0.0.1:8 | since=1d | timeout=5s | comment=a | name=tsdb>name=db",
    ),
    (
        "--fleet",
        "zone=UTC | local=true | comment=a | page.title=a | page.note=a | page.hide=nas,group:shop \
      | page.url=http://h.example/ | page.comment=a | defaults.interval=1m | defaults.timeout=1s \
      | defaults.retries=3 | defaults.slow=1s | defaults.loss=5 | defaults.down_after=7 \
      | defaults.up_after=7 | defaults.retry_interval=2s | defaults.down_when=1 | defaults.cert_days=3 \
      | defaults.key_file=a.key | defaults.comment=a | defaults.urgent=false \
      | defaults.outage_after=3m",
    ),
];

/// Applies `settings` to `entry` with the `set` command.
fn set_by_command(path: &Path, entry: &str, settings: &[Setting]) {
    let mut words = vec![entry.into(), "--config".into(), path.into(), "--data".into()];
    words.push(path.with_extension("data").into());
    words.extend(settings.iter().map(|Setting { key, value }| format!("{key}={value}").into()));
    let args = cli::parse(&set::SET, words).unwrap();
    let outcome = set::set(&args, &FleetEditor::open(&args).unwrap());
    assert!(outcome.is_ok(), "{entry} {settings:?}: {outcome:?}");
}

/// Applies `settings` to `entry` on the menu's settings screen.
fn set_by_menu(path: &Path, entry: &str, settings: &[Setting]) {
    let line = match settings {
        [Setting { key, value }] => format!("{key} {}", if value.is_empty() { "-" } else { value }),
        _ => settings.iter().map(|Setting { key, value }| format!("{key}='{value}' ")).collect(),
    };
    let input = format!("2\n{}\n{line}\n", entry.trim_start_matches('-'));
    let input = lines(io::Cursor::new(input.into_bytes())).unwrap();
    let menu = Menu {
        path: path.to_path_buf(),
        data: path.with_extension("data"),
        key_rule: KeyRule::Waived,
        core: None,
        ask: &|_| Ok(String::new()),
        confirms: false,
        zone: None,
        directory: ".".into(),
        known_changes: Default::default(),
        without_agent: Default::default(),
    };
    let mut out = Vec::new();
    menu.run(None, &mut Console::new(&input, &mut out)).unwrap();
    let out = String::from_utf8(out).unwrap();
    assert!(out.contains("Saved "), "{out}");
    for screen in out.split("Settings of ").skip(1) {
        let rows: Vec<&str> = screen.lines().take_while(|row| !row.starts_with("config")).collect();
        assert!(rows.len() < 20 && rows.iter().all(|row| text::width(row) <= 80), "{screen}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn every_key_is_set_and_reset_alike_by_the_command_and_the_menu() {
    let dir = TempDir::new().unwrap();
    let fleet = parse_fleet(EVERY_TABLE.as_bytes(), KeyRule::Waived).unwrap();
    let paths = ["command.json", "menu.json"].map(|name| dir.path().join(name));
    let apply = |entry: &str, settings: &[Setting]| {
        set_by_command(&paths[0], entry, settings);
        set_by_menu(&paths[1], entry, settings);
        let [by_command, by_menu] = paths.each_ref().map(|path| fs::read_to_string(path).unwrap());
        assert_eq!(by_command, by_menu, "{entry} {settings:?}");
        by_command
    };
    paths.iter().for_each(|path| fs::write(path, fleet.to_json()).unwrap());

    let mut untested = Vec::new();
    for entry in screen::all_entries(&fleet).iter().filter(|e| e.section != Section::Defaults) {
        let rows = fleet.setting_rows(entry.section, fleet.find(entry).unwrap()[0]);
        untested.extend(rows.into_iter().map(|row| (entry.section, row.key)));
    }
    for (entry, edits) in EDITS {
        let section =
            if *entry == "--fleet" { Section::Fleet } else { fleet.selector(entry).section };
        for edit in edits.split(" | ") {
            let parse = |text: &str| {
                let words: Vec<_> =
                    text.split(' ').map(|word| word.replace("Sun_", "Sun ")).collect();
                Setting::parse_all(&words).unwrap()
            };
            let (settings, reset) = match edit.split_once('>') {
                Some((settings, reset)) => (parse(settings), parse(reset)),
                None => (parse(edit), vec![Setting::new(&parse(edit)[0].key, "")]),
            };
            assert_ne!(apply(entry, &settings), fleet.to_json(), "{entry} {edit}");
            let entry = match settings.iter().find(|setting| setting.key == "name") {
                Some(name) => Selector::new(section, &name.value).to_string(),
                None => entry.to_string(),
            };
            assert_eq!(apply(&entry, &reset), fleet.to_json(), "{entry} {edit}");
            for Setting { key, .. } in &settings {
                untested.retain(|(other, name)| {
                    *other != section || (key != name && !key.starts_with(&format!("{name}.")))
                });
            }
        }
    }
    assert_eq!(untested, [], "add these keys to EDITS");
}

/// Types `answers` into the menu of `core`, which logs the name of each request. Returns the output.
fn run_logging_requests(core: &Arc<Core>, answers: &str) -> String {
    let ask = |words: &[&str]| {
        core.notice(format!("asked for {}", words[0]));
        Ok(String::new())
    };
    let menu = Menu {
        path: core.data().join("fleet.json"),
        data: core.data().to_path_buf(),
        key_rule: KeyRule::Waived,
        core: Some(core),
        ask: &ask,
        confirms: false,
        zone: None,
        directory: ".".into(),
        known_changes: Default::default(),
        without_agent: Default::default(),
    };
    let input = lines(io::Cursor::new(answers.to_string())).unwrap();
    let mut out = Vec::new();
    menu.run(None, &mut Console::new(&input, &mut out)).unwrap();
    String::from_utf8(out).unwrap()
}

#[test]
fn a_notice_appears_before_the_next_prompt() {
    let dir = TempDir::new().unwrap();
    let core = Core::assemble(ManagerOptions::of_test(dir.path()), None).unwrap();
    let out =
        run_logging_requests(&core, "add a=127.0.0.1:1\nremove b\n2\nremove b\nstatus --help\n");
    for prompt in ["menu>", "config>"] {
        let expected = format!("asked for {}\n{prompt}", control_client::NEVER_UP);
        assert!(out.contains(&expected), "{out}");
    }
}

#[test]
fn a_common_mistake_is_answered_with_what_works() {
    for (line, expected) in [
        ("set web port=2", "run: set web address=127.0.0.1:2\n"),
        ("set w* port=2", "run: set web address=127.0.0.1:2\n"),
        ("set * port=2", "run: set NAME address=HOST:PORT\n"),
        ("set web port=0", "expected a number from 1 to 65535"),
        ("add DIR/new.json", "add - <"),
    ] {
        let (out, _) = transcript(
            &format!("1\nDIR/new.json\nweb=127.0.0.1:1 db=127.0.0.1:3\n\n\n{line}\n"),
            "",
        );
        assert!(out.contains(expected) && !out.contains("unknown key"), "{out}");
    }
}
