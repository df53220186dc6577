//! Simulates faults that stop agents from checking targets, and verifies that they are reported.
//!
//! The invariant: within [`NOTIFIED_WITHIN`] of any combination of faults, every target is either known
//! to be up or the receiver has been notified of the problem. No further alert follows while the
//! faults last, and every problem is reported as resolved once they end. A run without faults sends
//! nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use super::fleet::{AGENTS, Fleet, fleet_path};
use super::operator::number;
use super::wire::Quality;
use crate::manager::alerts::rehearse;
use crate::manager::evaluate::health::State;
use crate::manager::fleet_file;
use crate::model::alert::{Condition, Notification, Subject};
use crate::model::maintenance::Span;
use crate::model::{Mono, Wall};
use crate::sys::clock::{self, simulated as time};
use crate::sys::files::simulated as disk;

/// The bound for intervals of up to 20 s and a `group_wait` of 10 s. The alert for a repeated outage waits
/// three minutes on purpose.
const NOTIFIED_WITHIN: Duration = Duration::from_secs(200);
/// How long the faults continue after that, to see that no more messages come.
const QUIET_FOR: Duration = Duration::from_secs(90);
/// How long the recovery has to last if the same subject failed in the previous round too.
const RELAPSE_OVER_AFTER: Duration = Duration::from_mins(10);
const ROUNDS: usize = 3;

/// A fault that keeps a running agent from checking its targets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Handicap {
    /// Its host has no file descriptors left, so it skips every probe.
    Exhausted,
    /// Every probe fails with a local error.
    Forbidden,
    /// Its links carry greetings and keepalives, but stall at the first result.
    BlackHole,
}

fn new_fleet(seed: u64) -> Fleet {
    let mut fleet = Fleet::new(seed);
    fleet.history_limit = u64::MAX;
    let delay = Duration::from_millis(1);
    fleet.quality = Some(Quality { delay, bytes_per_s: 10_000_000, doubles: false });
    let agents: Vec<String> = (0..AGENTS)
        .map(|a| format!(r#"{{"name":"agent-{a}","address":"127.0.0.1:{}"}}"#, 1000 + a))
        .collect();
    let mut targets = fleet.operator.targets().join(",");
    if seed.is_multiple_of(2) {
        targets = targets.replace(r#""down_when":"majority""#, r#""down_when":2"#);
    }
    fleet.truth.fleet = format!(
        r#"{{"agents":[{}],"targets":[{targets}],"alerts":[{{"name":"log","run":["/log"],"group_wait":"10s"}}]}}"#,
        agents.join(",")
    );
    fleet.repair_fleet();
    fleet
}

fn pass(fleet: &mut Fleet, time: Duration) {
    fleet.run_until(clock::mono().after(time)).unwrap_or_else(|violation| panic!("{violation}"));
}

/// Gives most agents a fault that lasts until `until`, and may take a target down.
fn blind(fleet: &mut Fleet, until: Mono) {
    for a in 0..AGENTS {
        let fault = fleet.dice.below(7);
        fleet.log_event(&format!("fault {fault} of agent {a}"));
        match fault {
            0 => fleet.agents[a].handicap = Some(Handicap::Exhausted),
            1 => fleet.agents[a].handicap = Some(Handicap::Forbidden),
            2 => fleet.agents[a].handicap = Some(Handicap::BlackHole),
            3 => fleet.agents[a].dns_fails_until = until,
            4 => fleet.agents[a].unresponsive_until = until,
            5 => fleet.stop_agent(a, until, false),
            _ => {}
        }
    }
    if fleet.dice.once_in(2) {
        fleet.flip_target();
    }
}

fn repair(fleet: &mut Fleet) {
    for agent in &mut fleet.agents {
        agent.handicap = None;
    }
    fleet.truth.up.fill(true);
}

/// Returns the problems that these messages leave open.
fn open_problems(messages: &[Notification]) -> BTreeMap<Subject, Condition> {
    let mut open = BTreeMap::new();
    // Within a message, the current state comes first.
    for event in messages.iter().flat_map(|message| message.events.iter().rev()) {
        if event.is_recovery() {
            open.remove(&event.subject);
        } else {
            open.insert(event.subject.clone(), event.is.condition);
        }
    }
    open
}

fn log(fleet: &Fleet) -> String {
    let lines =
        fleet.delivered[0].iter().map(|message| format!("{:?} {}\n", message.at, message.text()));
    lines.collect()
}

fn assert_all_explained(fleet: &Fleet, seed: u64) {
    let open = open_problems(&fleet.delivered[0]);
    let is_unchecked = open.keys().any(|subject| matches!(subject, Subject::Coverage(_)));
    let lost_agents = open.keys().filter(|subject| matches!(subject, Subject::Agent(_))).count();
    fleet.managers[0].enter();
    let manager = fleet.managers[0].program.as_ref().expect("a manager");
    for (target, state, _) in manager.verdicts() {
        let is_up = fleet.truth.up[number(&target).expect("one of the operator's")];
        let is_explained = match state {
            State::Up | State::Slow => is_up,
            State::Down => open.contains_key(&Subject::Target(target.clone())),
            State::Unreachable => true,
            State::Stale | State::Unknown => {
                let is_known_down = open.contains_key(&Subject::Target(target.clone()));
                is_known_down || is_unchecked || lost_agents == AGENTS
            }
        };
        assert!(is_explained, "seed {seed}: {target} is {state} in silence\n{}", log(fleet));
    }
}

fn seeds(default: u64) -> std::ops::Range<u64> {
    let first = super::setting("TCPMON_SEED", 1);
    first..first + super::scaled(default, 10 * default)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn every_target_is_known_to_be_up_or_its_receiver_was_told_why_not() {
    for seed in seeds(4) {
        let (_time, _disk) = (time::start(seed), disk::start());
        let mut fleet = new_fleet(seed);
        pass(&mut fleet, Duration::from_mins(1));
        for round in 0..super::brief_or(1, ROUNDS) {
            blind(&mut fleet, clock::mono().after(NOTIFIED_WITHIN + QUIET_FOR));
            pass(&mut fleet, NOTIFIED_WITHIN);
            assert_all_explained(&fleet, seed);
            let count = fleet.delivered[0].len();
            pass(&mut fleet, QUIET_FOR);
            assert_eq!(fleet.delivered[0].len(), count, "seed {seed}: noise\n{}", log(&fleet));
            repair(&mut fleet);
            pass(&mut fleet, NOTIFIED_WITHIN);
            if round > 0 && !open_problems(&fleet.delivered[0]).is_empty() {
                pass(&mut fleet, RELAPSE_OVER_AFTER);
            }
            let mut open = open_problems(&fleet.delivered[0]);
            // A target that has failed in every round counts as flapping until it is steady.
            open.retain(|_, condition| *condition != Condition::Flapping);
            assert!(open.is_empty(), "seed {seed}: {open:?} never ended\n{}", log(&fleet));
        }
    }
}

#[test]
fn a_run_without_faults_sends_no_message() {
    for seed in seeds(2) {
        let (_time, _disk) = (time::start(seed), disk::start());
        let mut fleet = new_fleet(seed);
        pass(&mut fleet, Duration::from_secs(super::brief_or(150, 600)));
        assert!(fleet.delivered.iter().all(Vec::is_empty), "seed {seed}: {}", log(&fleet));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_rehearsal_reports_the_same_unchecked_targets() {
    let (_time, _disk) = (time::start(1), disk::start());
    let mut fleet = new_fleet(1);
    for handicap in [None, Some(Handicap::Exhausted), None, Some(Handicap::Forbidden), None] {
        for agent in &mut fleet.agents {
            agent.handicap = handicap;
        }
        pass(&mut fleet, NOTIFIED_WITHIN);
    }
    let host = &fleet.managers[0];
    host.enter();
    let until = host.program.as_ref().expect("a manager").now();
    let rules = fleet_file::read(&fleet_path(0)).expect("its fleet file");
    let window = Span { from: Wall(0), until };
    let rehearsal = rehearse::run(&host.dir, &rules, &rules, window).expect("a rehearsal");
    let rehearsed = rehearsal.receivers[0].current.as_ref().expect("the receiver");
    let sent = &fleet.delivered[0];
    assert_eq!((sent.len(), rehearsed.len()), (4, 4), "{}\n{rehearsed:#?}", log(&fleet));
    for (sent, rehearsed) in sent.iter().zip(rehearsed) {
        assert_eq!(sent.text(), rehearsed.text());
        assert!(sent.at.0.abs_diff(rehearsed.at.0) <= 2_500, "{sent:?}\n{rehearsed:?}");
    }
}
