//! Renders random boards on the page, in `status` and in the live view, and compares their counts with
//! what really happened.

use std::collections::BTreeMap;

use super::*;
use crate::manager::command::{silence, status};
use crate::manager::store::replay::tests::made::name;
use crate::manager::view::terminal::render_frame;
use crate::sys::{cli, clock};

const STATES: [&str; 7] = ["down", "failing", "unreachable", "not measured", "off", "paused", "up"];

type Counts = BTreeMap<&'static str, usize>;

/// A target, and the state that the test brings about.
struct Planned {
    name: String,
    state: &'static str,
    is_silenced: bool,
}

fn below(bound: usize) -> usize {
    (clock::random() % bound as u64) as usize
}

fn plan() -> Vec<Planned> {
    let mut targets: Vec<Planned> = Vec::new();
    for number in 0..2 + below(12) {
        let state = match STATES.get(below(STATES.len() + 3)) {
            Some(&"unreachable") if targets.iter().all(|it| it.state != "down") => "down",
            Some(state) => state,
            None => "up",
        };
        targets.push(Planned { name: format!("t{number}"), state, is_silenced: below(2) == 0 });
    }
    targets
}

fn fleet_text(targets: &[Planned]) -> String {
    let parent = targets.iter().find(|it| it.state == "down").map_or("", |it| &it.name);
    let mut entries = Vec::new();
    for (port, Planned { name, state, .. }) in (1..).zip(targets) {
        let keys = match *state {
            "off" => r#","alerts":false"#.to_string(),
            "paused" => r#","paused":true"#.to_string(),
            "unreachable" => format!(r#","depends_on":["{parent}"]"#),
            _ => String::new(),
        };
        let group = below(2);
        entries
            .push(format!(r#"{{"name":"{name}","address":"h:{port}","group":"g{group}"{keys}}}"#));
    }
    format!(r#"{{"agents":[{{"name":"pi","dials_in":true}}],"targets":[{}]}}"#, entries.join(","))
}

fn play(core: &Core, targets: &[Planned]) {
    let mut board = core.board();
    board.is_loading_history = false;
    board.set_link(
        &name("pi"),
        LinkState { connected: true, ..LinkState::default() },
        ago(200 * S),
    );
    let mut seq = 0;
    for left in (0..=200).rev().step_by(10) {
        let at = ago(left * S);
        for target in targets {
            let is_ok = match target.state {
                "paused" | "not measured" => continue,
                "failing" if left > 0 => continue,
                state => state == "up" || left > 100,
            };
            seq += 1;
            let record = Record { seq, at, body: result(&target.name, at, is_ok) };
            board.record(&name("pi"), Epoch(1), &record, |at| at, at);
        }
        board.settle(at, &Muted::never());
    }
    drop(board);
    for target in targets.iter().filter(|target| target.is_silenced) {
        let args = cli::parse(&silence::SILENCE, vec![target.name.clone().into()]).unwrap();
        silence::silence(core, &args).unwrap();
    }
    core.apply_silences();
}

/// Adds up the phrases such as `3 down` in `text`.
fn read_counts(text: &str) -> Counts {
    let mut counts = Counts::new();
    for state in STATES {
        for (index, _) in text.match_indices(&format!(" {state}")) {
            if let Ok(count) = text[..index].rsplit(' ').next().unwrap().parse::<usize>() {
                *counts.entry(state).or_default() += count;
            }
        }
    }
    counts
}

/// Returns the state in a headline, and the number of targets that it names or counts.
fn read_headline(text: &str) -> (&'static str, usize) {
    let state = STATES.into_iter().find(|state| text.ends_with(state)).expect(text);
    let named = text.split(' ').filter(|word| word.starts_with('t')).count();
    (state, text.split(' ').find_map(|word| word.parse().ok()).unwrap_or(named))
}

fn run_status(core: &Core, option: &str) -> String {
    status::handle_status(core, &cli::parse(&status::PROGRAM, vec![option.into()]).unwrap(), None)
        .unwrap()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn every_screen_counts_and_names_targets_by_their_state_whatever_is_silenced() {
    for seed in 0..crate::sim::runs(300) {
        let _time = time::start(seed);
        time::set_wall_at_zero(NOW.0 as i64);
        let targets = plan();
        let data = tempfile::tempdir().unwrap();
        let file = data.path().join("fleet.json");
        files::replace(&file, fleet_text(&targets).as_bytes()).unwrap();
        let core = Core::assemble(ManagerOptions::of_test(data.path()), None).unwrap();
        core.load(&file).unwrap();
        play(&core, &targets);
        let mut expected = Counts::new();
        for target in &targets {
            *expected.entry(target.state).or_default() += 1;
        }

        let page = look(&core, &Trends::of(&core), "/");
        let banner = part(&page, "id=\"verdict\"", "</section>");
        let (leading, count) = read_headline(&words(part(banner, "<h2", "</h2>")));
        let mut on_page = read_counts(&words(part(banner, "<nav", "</nav>")));
        *on_page.entry(leading).or_default() += count;
        assert_eq!(on_page, expected, "seed {seed}: {banner}");
        let short = run_status(&core, "--short");
        assert_eq!(read_counts(part(&short, "SITE", "\n\n")), expected, "seed {seed}: {short}");
        let frame = render_frame(&core.board(), NOW, None, &["0", "100", "40", ""]).unwrap();
        assert_eq!(read_counts(frame.lines().next().unwrap()), expected, "seed {seed}: {frame}");

        let problems = targets.iter().filter(|it| !["up", "off", "paused"].contains(&it.state));
        if let Some(is_silenced) = problems.clone().map(|it| it.is_silenced).min() {
            let mut first = problems.filter(|it| it.is_silenced == is_silenced);
            assert!(first.any(|it| it.state == leading), "seed {seed}: {banner}");
        } else {
            assert_eq!(leading == "up", expected.contains_key("up"), "seed {seed}: {banner}");
        }

        let full = run_status(&core, "--all");
        for Planned { name, state, is_silenced } in &targets {
            let on_page = words(part(&page, &format!("id=\"t-{name}\""), "</tr>")).to_lowercase();
            let start = format!("\n{name} ");
            for row in [&on_page, part(&full, &start, "\n"), part(&frame, &start, "\nt")] {
                assert!(row.contains(state), "seed {seed}: {name} is {state}: {row}");
                assert!(*state != "unreachable" || row.contains(" is down"), "seed {seed}: {row}");
                let is_marked = *is_silenced && !["off", "paused"].contains(state);
                assert!(!is_marked || row.contains("silenced"), "seed {seed}: {row}");
            }
        }
    }
}
