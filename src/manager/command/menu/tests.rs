//! Tests of complete menu sessions.
//!
//! The input in `tests/data/menu/NAME.in` must produce the transcript in `NAME.txt`, which ends with
//! the files that were written. `TCPMON_BLESS=1` rewrites the transcripts. `DIR` stands for a copy of
//! `tests/data/menu/start`. No agent is connected, and the live view is a stub that an empty line ends.

use std::fs;

use tempfile::TempDir;

use super::*;
use crate::manager::command::control_server;
use crate::manager::shared::ManagerOptions;
use crate::model::key::Key;
use crate::sys::terminal::lines;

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
    let ask = control_server::request_sender(Some(core), core.data());
    let state = |words: &[&str]| match words {
        // The built-in agent may be connected by then or not.
        [control_client::SUMMARY] => Ok(ask(words)?.replace("(1 connected)", "(0 connected)")),
        ["status"] => Ok("(results)\n".to_string()),
        [control_client::FREE_AGENT, _] => Ok(found.to_string()),
        _ => ask(words),
    };
    let (path, data) = (path.to_path_buf(), core.data().to_path_buf());
    let zone = "CET-1CEST,M3.5.0,M10.5.0/3".parse().ok();
    Menu {
        path,
        data,
        key_rule: KeyRule::Required,
        core: Some(core),
        ask: &state,
        confirms: true,
        zone,
    }
    .run(console)
}

/// Runs the menu with these answers, where `found` is an agent without a manager. Returns what it prints,
/// and the files that it wrote.
fn transcript(answers: &str, found: &str) -> (String, Vec<(String, String)>) {
    let dir = TempDir::new().unwrap();
    let start = read_files(&data().join("start"));
    for (name, text) in &start {
        fs::write(dir.path().join(name), text).unwrap();
    }
    let place = dir.path().display().to_string();
    let input = answers.replace("DIR", &place).into_bytes();
    let input = lines(io::Cursor::new(input)).unwrap();
    // The agent `attic` was invited, where a fleet has one.
    let (data, attic) = (dir.path().join("data"), "attic".parse().unwrap());
    fs::create_dir_all(data.join("keys")).unwrap();
    files::write_keys(&data.join("keys/attic.key"), &[Key::new(attic, [7; 32])]).unwrap();
    let core = Core::assemble(ManagerOptions::of_test(&data), None).unwrap();
    let mut out = Vec::new();
    run_menu(&core, &dir.path().join("fleet.json"), found, &mut Console::new(&input, &mut out))
        .unwrap();
    let out = String::from_utf8(out).unwrap().replace(&place, "DIR");
    // What the link to an agent notices comes when it comes.
    let out = out.split_inclusive('\n').filter(|line| !line.starts_with("agent attic"));
    let out: String = out.collect();
    assert!(!out.contains('\x1b'), "{out:?}");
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
    for count in 0..lines.len() {
        let (got, written) = transcript(&lines[..count].concat(), "");
        assert_eq!(written.len(), usize::from(count >= first), "after {count} lines:\n{got}");
        assert_eq!(
            got.contains(UNSAVED),
            (2..first).contains(&count),
            "after {count} lines:\n{got}"
        );
    }
}

#[test]
fn a_new_fleet_uses_an_agent_that_has_no_manager() {
    let answers = "1\nDIR/new.json\nnas 10.0.0.7:445\n\n\n4\n";
    let (said, files) = transcript(answers, "agent lab 127.0.0.1:1");
    assert!(said.contains("Found agent lab 127.0.0.1:1, which has no manager yet."), "{said}");
    let agents = r#""agents":   [ { "name": "lab", "address": "127.0.0.1:1" } ],"#;
    assert!(files[0].1.contains(agents) && !files[0].1.contains("local"), "{}", files[0].1);
    let usual = crate::agent::options::AgentOptions::with_defaults(None)
        .ok()
        .and_then(|usual| usual.listen);
    assert_eq!(usual, AGENT_LISTENS_ON.parse().ok());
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
    let fleet =
        crate::model::config::parse_fleet(written[0].1.as_bytes(), KeyRule::Waived).unwrap();
    let names: Vec<&str> = fleet.targets.iter().map(|target| target.name.as_str()).collect();
    assert_eq!(names, ["web", "db", "nas"]);
}
