//! Tests encrypted links between a real manager and real agents through a man-in-the-middle proxy.
//! Any tampering must be detected and logged, the link must recover, and no record may be lost.

use std::sync::Mutex;

use super::{INTERVAL, LISTEN, dialled};
use crate::support::{Meddler, Running, Site, Step, Trick, Way, is_long, long, until};

/// Most links that share the steps.
const AGENTS_MAX: usize = 14;
const TRICKS: [Trick; 6] =
    [Trick::Flip, Trick::Drop, Trick::Repeat, Trick::Swap, Trick::Truncate, Trick::Replay];
/// How many lines are tampered with each way. The manager's lines come slower: its last ones are
/// acknowledgements, two a second.
const UP_LINES: usize = 8;
const DOWN_LINES: usize = 10;

/// Drops the agent's first beat. The agent then waits for an answer, so the loss shows only with
/// its next beat, ten seconds later.
const SLOW: [Step; 1] = [Step { way: Way::Down, line: 3, trick: Trick::Drop }];

/// Every trick on each of these lines, except [`SLOW`] and swaps that are impossible.
fn steps(way: Way, lines: impl Iterator<Item = usize>) -> Vec<Step> {
    let of_line = |line| TRICKS.map(|trick| Step { way, line, trick });
    let steps = lines.flat_map(of_line);
    // A side that waits for an answer sends no next line, so its last one can't be swapped.
    let waits = |s: &Step| match s.way {
        Way::Up => s.line < 3,
        Way::Down => s.line == 1 || s.line == 3,
    };
    steps.filter(|s| s.trick != Trick::Swap || !waits(s)).filter(|s| !SLOW.contains(s)).collect()
}

/// The steps for each agent's link. Those that break a session alternate with those that prevent
/// one. So every refusal is followed by a session.
fn plans() -> Vec<Vec<Step>> {
    // `make test` has time for each trick on a few lines.
    let agents = long(AGENTS_MAX, 6);
    let (up, down, first_up, first_down) = long((UP_LINES, DOWN_LINES, 2, 3), (3, 4, 1, 0));
    // In their first session the agents have no configuration yet, so the fourth line up is a part
    // of one.
    let mut within = steps(Way::Up, 4..5);
    within.extend(steps(Way::Up, (3..=up).filter(|line| *line != 4)));
    within.extend(steps(Way::Down, 4..=down));
    let mut before = steps(Way::Up, 1..=first_up);
    before.extend(steps(Way::Down, 1..=first_down));
    let mut plans = vec![Vec::new(); agents];
    for (at, plan) in plans.iter_mut().enumerate() {
        let mut others = before.iter().skip(at).step_by(agents);
        for step in within.iter().skip(at).step_by(agents) {
            plan.push(*step);
            plan.extend(others.next());
        }
        assert!(others.next().is_none(), "some steps are not used");
    }
    if is_long() {
        let session = within[0];
        plans.extend(SLOW.map(|slow| vec![session, slow]));
    }
    plans
}

/// Which side notices a step, and what it logs: one of these texts.
fn notice(step: Step) -> (Way, &'static [&'static str]) {
    use Trick::*;
    let texts: &[&str] = match (step.line, step.way, step.trick) {
        // The dialler's hello is the first encrypted line, so a changed opening of either side
        // shows there.
        (1, _, Flip | Replay) => {
            let texts = &["can't be decrypted", "expected an open", "closed before its hello"];
            return (Way::Up, texts);
        }
        // If the manager closes the connection before the agent gets a byte, the agent assumes a
        // port scan and logs nothing. So the manager's log counts.
        (1, _, Drop) => return (Way::Down, &["no hello within 5 s", "closed before its hello"]),
        (2, Way::Up, Drop) => &["no hello within 5 s", "closed before its hello"],
        (1 | 2, _, Truncate) => &["closed before its hello"],
        (_, _, Flip | Replay) => &["can't be decrypted", "is not encrypted"],
        (_, Way::Up, Truncate) => &["closed by the manager within a line"],
        (_, Way::Down, Truncate) => &["closed by the agent within a line"],
        (..) => &["can't be decrypted"],
    };
    (step.way, texts)
}

/// Checks that each step of a link's plan ends a connection, and that the side that notices logs
/// why.
fn follow(
    name: &str,
    link: &Meddler,
    plan: &[Step],
    agent: &mut Running,
    manager: &Mutex<Running>,
) {
    let mut checked = 0;
    for (n, step) in plan.iter().enumerate() {
        let port = link.over(n);
        let (side, texts) = notice(*step);
        let fits = |line: &str| texts.iter().any(|text| line.contains(text));
        let what = format!("{step:?} on {name}, connection {n}: {texts:?}");
        match side {
            Way::Up => {
                let from = format!("from 127.0.0.1:{port}: ");
                // Each session ends on its own thread, so a later one may be logged first.
                let ended = until(&what, || {
                    let log = agent.stderr.seen();
                    let mut whole = log.split_inclusive('\n').filter(|l| l.ends_with('\n'));
                    whole.find(|line| line.contains(&from)).map(str::to_string)
                });
                assert!(fits(&ended), "{what}: {ended}");
            }
            Way::Down => until(&what, || {
                let log = manager.lock().unwrap().stderr.seen();
                let of_agent = |line: &&str| line.contains(&format!("agent {name}"));
                let mut mine = log.lines().filter(of_agent).skip(checked);
                checked += 1 + mine.position(fits)?;
                Some(())
            }),
        }
    }
    link.lines(plan.len(), Way::Down, DOWN_LINES);
    assert!(agent.alive());
}

#[test]
fn tampering_with_a_link_is_noticed_and_loses_no_records() {
    let site = Site::new(1);
    site.keygen(&[]);
    let plans = plans();
    let mut agents = Vec::new();
    for (n, plan) in plans.iter().enumerate() {
        let name = format!("a{n:02}");
        site.keygen(&["--agent", &name]);
        let key_file = format!("{name}.key");
        let args = [&LISTEN[..], &["--key-file", &key_file]].concat();
        let mut agent = site.agent_with(&name, &args);
        let link = Meddler::start(agent.listening(), plan.clone());
        agents.push((name, link, agent));
    }
    let entry = |(name, link, _): &(String, Meddler, Running)| dialled(name, link.addr, None);
    let entries: Vec<String> = agents.iter().map(entry).collect();
    let defaults = format!(r#"{INTERVAL},"key_file":"master.key""#);
    site.fleet_of(&entries, &defaults, 2);
    // Some steps wait for acknowledgements.
    let manager = Mutex::new(site.serve(&["--flush", "500ms"]));
    std::thread::scope(|scope| {
        for ((name, link, agent), plan) in agents.iter_mut().zip(&plans) {
            let manager = &manager;
            scope.spawn(move || follow(name, link, plan, agent, manager));
        }
    });
    for (name, ..) in &agents {
        site.grows(name, 1);
    }
    site.audited();
    let mut programs: Vec<&mut Running> = agents.iter_mut().map(|(.., agent)| agent).collect();
    let mut manager = manager.into_inner().unwrap();
    assert!(manager.alive());
    programs.push(&mut manager);
    site.keeps_secrets(&mut programs);
}
