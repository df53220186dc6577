//! Compares the report with the live view. Both receive the same results, but link failures delay
//! some of them for the live view. In the end, both must list the same outages.

use super::*;
use crate::link::protocol::TargetNow;
use crate::manager::board::{Board, LinkState};
use crate::manager::silences::Muted;
use crate::model::alert::Condition;
use crate::model::record::{Body, Record};

/// Seconds that are simulated. The report covers all of them.
const LONG: u64 = 3_600;
const FLEET: &str = r#"{"agents":[{"name":"attic","address":"h:1","anchors":["gateway"]},{"name":"cellar","address":"h:2"},
                                  {"name":"loft","address":"h:3"}],
    "defaults":{"interval":"10s"},
    "targets":[{"name":"gateway","address":"g:1","agents":["attic"]},
               {"name":"router","address":"r:1"},
               {"name":"db","address":"d:1","depends_on":["router"]},
               {"name":"web","address":"w:1","down_when":"all"},
               {"name":"far","address":"f:1","agents":["attic"],"depends_on":["db"]},
               {"name":"hut","address":"i:1","agents":["cellar"],"depends_on":["far"]}]}"#;

fn rounds() -> usize {
    crate::sim::scaled(6, 1000) as usize
}

/// What breaks, and from which second until which. The name of an agent means its uplink, and with
/// `-` before it, its link to the manager.
type Fault = (&'static str, u64, u64);

fn is_broken(what: &str, second: u64, faults: &[Fault]) -> bool {
    let mut of = faults.iter().filter(|fault| fault.0 == what);
    of.any(|(_, from, to)| (*from..*to).contains(&second))
}

/// Returns `target`, followed by its dependencies.
fn on_the_way(target: &str) -> &'static [&'static str] {
    match target {
        "db" => &["db", "router"],
        "far" => &["far", "db", "router"],
        "hut" => &["hut", "far", "db", "router"],
        "gateway" => &["gateway"],
        "web" => &["web"],
        _ => &["router"],
    }
}

fn answers(agent: &str, target: &str, second: u64, faults: &[Fault]) -> bool {
    let broken = |what: &&str| is_broken(what, second, faults);
    !on_the_way(target).iter().any(broken) && !broken(&agent)
}

/// An agent, what it has recorded, and how much of that the manager has.
struct Agent {
    name: Name,
    targets: Vec<Name>,
    history: Writing,
    records: Vec<Record>,
    sent: usize,
}

impl Agent {
    /// The latest state of each target, which it sends once it is connected again.
    fn now(&self, fleet: &Fleet) -> Vec<TargetNow> {
        let of = |target: &Name| {
            let mut results = self.records.iter().rev().filter_map(|record| match &record.body {
                Body::Result(sample) if sample.target == *target => Some(sample),
                _ => None,
            });
            let last = results.next()?;
            let same = results.take_while(|sample| sample.ok() == last.ok());
            Some(TargetNow {
                target: target.clone(),
                address: fleet.target(target)?.address.clone(),
                ok: last.ok(),
                at: last.at,
                us: last.us,
                since: same.last().unwrap_or(last).at,
                failure: last.failure.as_ref().map(|f| (f.why, f.text.clone())),
            })
        };
        self.targets.iter().filter_map(of).collect()
    }

    /// Sends records that the manager lacks, at most `most` of them.
    fn send(&mut self, board: &mut Board, most: usize, now: Wall) {
        for record in self.records[self.sent..].iter().take(most) {
            board.record(&self.name, E, record, |at| at, now);
            self.sent += 1;
        }
    }
}

/// Plays the faults. Returns the board, the report, and the target of each outage that was
/// announced.
fn play(phase: impl Fn(&str, &str) -> u64, faults: &[Fault]) -> (Board, Report, Vec<Name>) {
    let fleet = parse_fleet(FLEET.as_bytes(), KeyRule::Waived).unwrap();
    let data = tempfile::tempdir().unwrap();
    let mut board = Board::default();
    board.set_fleet(&fleet, ago(LONG * S));
    let mut agents: Vec<Agent> = Vec::new();
    for (id, agent) in (7..).zip(&fleet.agents) {
        let targets = fleet.targets.iter().filter(|t| t.probed_by(&agent.name));
        agents.push(Agent {
            name: agent.name.clone(),
            targets: targets.map(|t| t.name.clone()).collect(),
            history: history(data.path(), id, agent.name.as_str()),
            records: Vec::new(),
            sent: 0,
        });
    }
    let (mut no, mut announced) = (0, Vec::new());
    for second in 0..LONG {
        let at = ago((LONG - second) * S);
        for agent in &mut agents {
            let name = agent.name.as_str();
            for target in &agent.targets {
                if second % 10 == phase(name, target.as_str()) {
                    let ok = answers(name, target.as_str(), second, faults);
                    let (seq, body) =
                        (agent.records.len() as u64 + 1, result(target.as_str(), at, ok));
                    agent.history.take(seq, at, body.clone());
                    agent.records.push(Record { seq, at, body });
                }
            }
            let link = format!("-{name}");
            let away = is_broken(&link, second, faults);
            let was_away = second == 0 || is_broken(&link, second - 1, faults);
            if away != was_away || second == 0 {
                let link = LinkState { connected: !away, since: at, ..LinkState::default() };
                board.set_link(&agent.name, link, at);
                if !away {
                    let entries = agent.now(&fleet);
                    board.apply_latest_results(
                        &agent.name,
                        E,
                        agent.records.len() as u64,
                        &entries,
                        at,
                    );
                }
            }
            if !away {
                agent.send(&mut board, 7, at);
            }
        }
        board.settle(at, &Muted::never());
        for event in board.events_after(no) {
            no = event.seq;
            let down = event.change.iter().filter(|change| change.is.condition == Condition::Down);
            announced.extend(down.map(|change| change.subject.name().clone()));
        }
    }
    agents.iter_mut().for_each(|agent| agent.history.store());
    let report = run(data.path(), &fleet, ago(LONG * S), NOW).unwrap();
    (board, report, announced)
}

/// Random numbers below a limit, the same in each run.
fn random(seed: u64) -> impl FnMut(u64) -> u64 {
    let mut state = seed;
    move |below| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) % below
    }
}

/// Checks that the live view and the report have the same outages. If `are_announced`, each must
/// have been announced once, unless it is a dependency's that was too brief to confirm. Returns how many were announced.
fn check(
    round: usize,
    faults: &[Fault],
    below: &mut impl FnMut(u64) -> u64,
    are_announced: bool,
) -> usize {
    let phases: Vec<u64> = (0..10).map(|_| below(10)).collect();
    let phase = |agent: &str, target: &str| phases[(agent.len() + 3 * target.len()) % 10];
    let (board, report, announced) = play(phase, faults);
    let window = Span { from: report.since, until: report.until };
    for target in &report.targets {
        let name = &target.name;
        let live = &board.timeline(name).unwrap().changes;
        let live = Uptime::new(window, &Default::default(), live).outages;
        assert_eq!(live, target.all.uptime.outages, "{round}: {name}: {faults:?} {phases:?}");
        let count = announced.iter().filter(|target| *target == name).count() as u64;
        let own = live.iter().filter(|outage| {
            let second = outage.from.since(report.since).as_secs();
            !on_the_way(name.as_str())[1..].iter().any(|cause| is_broken(cause, second, faults))
        });
        assert!(
            !are_announced || count == own.count() as u64,
            "{round}: {name} announced {count} times: {live:?} {faults:?}"
        );
    }
    announced.len()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn outages_from_separate_faults_are_each_announced_once() {
    let what_breaks = ["gateway", "router", "db", "web", "far", "hut", "attic", "cellar"];
    let mut below = random(7);
    let (mut announced, rounds) = (0, rounds());
    for round in 0..rounds {
        let mut faults: Vec<Fault> = Vec::new();
        let mut second = 100;
        while second < LONG - 300 {
            let what = what_breaks[below(8) as usize];
            let to = second + 5 + below(200);
            faults.push((what, second, to));
            second = to + 400 + below(200);
        }
        announced += check(round, &faults, &mut below, true);
    }
    assert!(announced > 2 * rounds, "{announced}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn live_view_and_report_agree_when_many_things_break() {
    let what_breaks = [
        "gateway", "router", "db", "web", "far", "hut", "attic", "cellar", "loft", "-attic",
        "-cellar", "-loft",
    ];
    let mut below = random(11);
    for round in 0..rounds() {
        let fault = |_| {
            let from = 60 + below(LONG - 700);
            (what_breaks[below(12) as usize], from, from + 5 + below(300))
        };
        let faults: Vec<Fault> = (0..20).map(fault).collect();
        check(round, &faults, &mut below, false);
    }
}
