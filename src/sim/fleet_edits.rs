//! Simulates continual edits to the fleet file while targets fail, programs restart and agents are
//! offline.
//!
//! The checks are that reports on past periods never change, that they have the same outages as the
//! alerts, that the pages, API and badges agree with them, that renamed targets keep all their
//! results, and that no result counts for the wrong target.

use std::time::Duration;

use super::announced::{check_announced, span_of};
use super::check::Violation;
use super::devices::{Devices, check_results, is_device};
use super::fleet::{AGENTS, Fleet, TARGETS};
use super::operator::number;
use super::wire::Quality;
use crate::base::json::{self, Value};
use crate::base::sort::CompactSort;
use crate::manager::history::report::{Report, ReportStats, TargetReport};
use crate::manager::history::uptime::Uptime;
use crate::manager::history::window::Outage;
use crate::manager::silences::{NewSilence, SilenceRequest};
use crate::manager::simulated::SimManager;
use crate::model::alert::{AlertEvent, Condition};
use crate::model::maintenance::Span;
use crate::model::stats::percent;
use crate::model::{Name, Wall};
use crate::sys::clock;
use crate::sys::clock::simulated as time;
use crate::sys::files::simulated as disk;

const LASTS: Duration = Duration::from_secs(1_000);
/// A result can change the evaluation of at most this much time before it.
const DECIDED_WITHIN: Duration = Duration::from_mins(3);
const LOADED_WITHIN: Duration = Duration::from_secs(3);
/// The longest time from an agent's first success to the one that confirms the recovery. It is two
/// of the longest intervals, because a port's connection budget may not allow any rechecks.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(40);

type CheckResult = Result<(), String>;

struct Run {
    fleet: Fleet,
    /// Whether the only edits are those that pause, remove and restore a dependency.
    edits_dependency: bool,
    /// Whether agents stay connected, so that no result is late and times are exact.
    is_exact: bool,
    /// The periods in which a manager was disconnected from one of its agents.
    cuts: Vec<(usize, Span)>,
    silences: Vec<Span>,
    /// The names that targets got while the second manager was stopped. If another rename follows, that
    /// manager may never learn them, and their results then don't count.
    missed_names: Vec<Name>,
    /// Reports on past periods, each with the index of its manager.
    reports: Vec<(usize, Report)>,
}

/// Runs one seed, and fails if alerts, reports and pages are inconsistent afterwards.
fn run_seed(seed: u64) -> CheckResult {
    let (_time, _disk) = (time::start(seed), disk::start());
    let mut fleet = Fleet::new(seed);
    fleet.history_limit = u64::MAX;
    fleet.operator.down_after = &[1, 1, 3, 6];
    fleet.operator.devices = Devices::new();
    if seed % 4 < 2 {
        fleet.operator.use_pauses_and_goals();
    }
    let mut run = Run::new(fleet, seed.is_multiple_of(2));
    run.play().map_err(|wrong| wrong.to_string())?;
    (0..run.fleet.managers.len()).try_for_each(|m| run.check(m))
}

/// Like [`run_seed`], but a dependency keeps failing with its dependants, and is paused and removed meanwhile.
fn run_dependency_seed(seed: u64) -> CheckResult {
    let (_time, _disk) = (time::start(seed), disk::start());
    let mut fleet = Fleet::new(seed);
    fleet.history_limit = u64::MAX;
    fleet.operator.depend_on_first();
    let mut run = Run { edits_dependency: true, ..Run::new(fleet, false) };
    run.play_dependency().map_err(|wrong| wrong.to_string())?;
    (0..run.fleet.managers.len()).try_for_each(|m| run.check(m))
}

impl Run {
    fn new(mut fleet: Fleet, is_exact: bool) -> Run {
        fleet.save_fleet();
        let delay = Duration::from_millis(1);
        fleet.quality = Some(Quality { delay, bytes_per_s: 10_000_000, doubles: false });
        Run {
            fleet,
            edits_dependency: false,
            is_exact,
            cuts: Vec::new(),
            silences: Vec::new(),
            missed_names: Vec::new(),
            reports: Vec::new(),
        }
    }

    fn play_dependency(&mut self) -> Result<(), Violation> {
        for _ in 0..super::brief_or(1, 2) {
            self.fleet.run_until(clock::mono().after(DECIDED_WITHIN))?;
            self.remember_reports();
            (0..TARGETS).for_each(|t| self.fleet.flip(t));
            self.fleet.run_until(clock::mono().after(CONFIRMED_WITHIN))?;
            // The dependency returns first, and may be edited before each return.
            for t in 0..TARGETS {
                self.rest(40_000)?;
                if self.fleet.dice.once_in(2) {
                    self.fleet.operator.edit_dependency(&mut self.fleet.dice);
                    self.fleet.save_fleet();
                }
                self.rest(60_000)?;
                self.fleet.flip(t);
            }
        }
        self.fleet.run_until(clock::mono().after(DECIDED_WITHIN))?;
        self.fleet.calm()
    }

    fn play(&mut self) -> Result<(), Violation> {
        let end = clock::mono().after(super::brief_or(LASTS / 3, LASTS));
        while clock::mono() < end {
            self.rest(60_000)?;
            self.remember_reports();
            self.act()?;
            self.edit_devices()?;
        }
        self.fleet.operator.delete_exceptions();
        self.fleet.save_fleet();
        self.fleet.run_until(clock::mono().after(DECIDED_WITHIN))?;
        self.fleet.calm()
    }

    fn rest(&mut self, most_ms: u64) -> Result<(), Violation> {
        let rest = Duration::from_millis(self.fleet.dice.below(most_ms));
        self.fleet.run_until(clock::mono().after(rest))
    }

    /// Applies one random edit or fault.
    fn act(&mut self) -> Result<(), Violation> {
        let fleet = &mut self.fleet;
        let [a, m] =
            [AGENTS, fleet.managers.len()].map(|count| fleet.dice.below(count as u64) as usize);
        fleet.managers[m].enter();
        let (now, away) = (clock::wall(), Duration::from_millis(fleet.dice.below(60_000)));
        let later = clock::mono().after(away);
        match fleet.dice.below(14) {
            0 if !self.is_exact => fleet.stop_agent(a, later, false),
            1 if !self.is_exact => {
                fleet.cut(a, m, later, true, true);
                self.cuts.push((m, Span { from: now, until: now.after(away) }));
            }
            2 => fleet.stop_manager(m, later, false),
            3 => fleet.break_fleet(),
            4..7 => self.edit(now),
            7..9 => {
                fleet.operator.edit_exceptions(&mut fleet.dice, now);
                fleet.save_fleet();
                // A one-off window that is loaded after it has begun changes the past, as it
                // should.
                fleet.run_until(clock::mono().after(LOADED_WITHIN))?;
            }
            9 => {
                self.silence(m, now.after(away));
                self.silences.push(Span { from: now, until: now.after(away) });
            }
            _ => self.flip_target()?,
        }
        Ok(())
    }

    /// Edits the targets. The first manager configures the agents, so the second may receive
    /// results under a new name before it has loaded the edit. It counts those late, as if the
    /// agent had been disconnected.
    fn edit(&mut self, now: Wall) {
        let names =
            |fleet: &Fleet| (0..TARGETS).map(|t| fleet.operator.name(t)).collect::<Vec<_>>();
        let before = names(&self.fleet);
        self.fleet.change_fleet();
        if self.fleet.managers.get(1).is_some_and(|host| host.program.is_none()) {
            self.missed_names
                .extend(names(&self.fleet).into_iter().filter(|it| !before.contains(it)));
        }
        if names(&self.fleet) != before {
            self.cuts.push((1, Span { from: now, until: now.after(LOADED_WITHIN) }));
        }
    }

    /// Applies a few operations to the devices, whether or not their agents are connected.
    fn edit_devices(&mut self) -> Result<(), Violation> {
        for _ in 0..self.fleet.dice.below(4) {
            // A manager that missed an edit would see several swaps as one, and `was` would mislead it.
            if self.fleet.managers.iter().any(|host| host.program.is_none()) {
                break;
            }
            self.fleet.operator.devices.edit(&mut self.fleet.dice);
            self.fleet.save_fleet();
            self.fleet.run_until(clock::mono().after(LOADED_WITHIN))?;
        }
        Ok(())
    }

    /// Silences a target, or lifts all silences.
    fn silence(&mut self, m: usize, until: Wall) {
        let name = self.fleet.operator.name(self.fleet.dice.below(TARGETS as u64) as usize);
        let targets = vec![name.as_str().parse().expect("a name is a pattern")];
        let silence = SilenceRequest::Silence(NewSilence {
            targets,
            from: None,
            until,
            until_up: false,
            note: String::new(),
            ..NewSilence::default()
        });
        let request =
            if self.fleet.dice.once_in(4) { SilenceRequest::Unsilence(None) } else { silence };
        self.fleet.managers[m].program.iter().for_each(|manager| manager.mute(&request));
    }

    fn flip_target(&mut self) -> Result<(), Violation> {
        let t = self.fleet.flip_target();
        // Some outages are so short that it depends on the rules whether they count.
        if self.fleet.dice.once_in(2) {
            self.rest(30_000)?;
            self.fleet.flip(t);
        }
        Ok(())
    }

    fn manager(&self, m: usize) -> &SimManager {
        self.fleet.managers[m].enter();
        self.fleet.managers[m].program.as_ref().expect("a manager")
    }

    /// Takes a report from each manager, provided that all records have been fetched.
    fn remember_reports(&mut self) {
        for m in (0..self.fleet.managers.len()).filter(|_| self.fleet.has_recovered()) {
            let manager = self.manager(m);
            let report = manager.report(manager.now().before(DECIDED_WITHIN));
            self.reports.push((m, report));
        }
    }

    fn check(&self, m: usize) -> CheckResult {
        let manager = self.manager(m);
        let report = manager.report(manager.now());
        let mut earlier = self.reports.iter().filter(|(of, _)| *of == m);
        let mut announced = self.fleet.delivered[m].iter().flat_map(|message| &message.events);
        earlier
            .try_for_each(|(_, then)| check_same_report(then, &manager.report(then.until)))
            .and_then(|()| {
                announced.try_for_each(|event| self.check_reported(m, event, &report.outages))
            })
            .and_then(|()| report.outages.iter().try_for_each(|of| self.check_announced(m, of)))
            .and_then(|()| check_pages(&report, manager))
            .and_then(|()| self.check_result_counts(m, &report))
            .and_then(|()| devices_of(&report).try_for_each(check_results))
            .map_err(|wrong| format!("manager {m}: {wrong}"))
    }

    /// Checks that the receiver has heard of `outage`, unless its target was muted or withdrawn.
    fn check_announced(&self, m: usize, outage: &Outage) -> CheckResult {
        let operator = &self.fleet.operator;
        let mut muted = operator.windows.iter().chain(&self.silences);
        let is_exempt = number(&outage.target).is_none_or(|t| operator.was_withdrawn(t))
            || muted.any(|span| span.overlap(span_of(outage)).is_some());
        // An outage that a failed dependency has hidden since it was confirmed is announced when the
        // dependency recovers.
        let hidden_from = outage.from.after(Duration::from_millis(outage.ms));
        let is_hidden = outage.until.is_none()
            && number(&outage.target).is_some_and(|t| operator.has_depended(t))
            && self.manager(m).now().since(hidden_from) >= DECIDED_WITHIN;
        if is_exempt || is_hidden {
            return Ok(());
        }
        let events = self.fleet.delivered[m].iter().flat_map(|message| &message.events);
        check_announced(outage, events, Duration::from_secs(1))
    }

    /// Checks that the report includes the outage, if `event` announced the end of one.
    fn check_reported(&self, m: usize, event: &AlertEvent, report: &[Outage]) -> CheckResult {
        let is_end =
            event.was.condition == Condition::Down && event.is.condition == Condition::Fine;
        let Some(t) = number(event.subject.name()).filter(|_| is_end) else { return Ok(()) };
        let announced = Span { from: event.was.since, until: event.is.since };
        let own = report.iter().filter(|outage| number(&outage.target) == Some(t));
        let own: Vec<Span> = own.map(span_of).collect();
        let is_there = if self.is_exact {
            // If the target was removed for a while, only the second part of its outage was
            // announced. While it flapped, several outages were announced as one.
            own.iter().any(|of| of.contains(announced.from))
                && own.iter().any(|of| is_announced_end(event, of.until))
        } else {
            own.iter().any(|of| of.overlap(announced).is_some())
        };
        if is_there || self.may_lack(m, t, announced) {
            return Ok(());
        }
        Err(format!("told {} {announced:?}, but the report has {own:?}", event.text))
    }

    /// Returns whether a report may differ from the announced outage of target `t`.
    fn may_lack(&self, m: usize, t: usize, announced: Span) -> bool {
        let operator = &self.fleet.operator;
        let touches = |span: &Span| span.from <= announced.until && announced.from <= span.until;
        // A dependency or an anchor may later turn out to have failed too.
        let may_be_suppressed = (operator.has_depended(t) && !self.edits_dependency)
            || operator.anchored_from.is_some_and(|from| from < announced.until);
        // Late results may show that the target responded.
        let was_late = self.cuts.iter().any(|(of, cut)| *of == m && touches(cut));
        may_be_suppressed || was_late || operator.excluded.iter().any(touches)
    }

    /// Checks that each target that was never withdrawn has all its results.
    fn check_result_counts(&self, m: usize, report: &Report) -> CheckResult {
        if !self.fleet.operator.excluded.is_empty() {
            return Ok(());
        }
        let results = self.manager(m).results();
        for target in &report.targets {
            if number(&target.name).is_none_or(|t| self.fleet.operator.was_withdrawn(t)) {
                continue;
            }
            let is_known =
                |of: &&Name| m == 0 || **of == target.name || !self.missed_names.contains(of);
            let own = results.iter().filter(|of| number(of) == number(&target.name));
            let stored = own.filter(is_known).count();
            let counted = target.all.counted.probes;
            if counted < stored as u64 {
                return Err(format!("{} has {counted} of {stored} results", target.name));
            }
        }
        Ok(())
    }
}

/// Returns whether an outage that ends at `until` in a report matches the recovery in `event`.
///
/// The times must be equal, unless an agent still saw the target as down when the message was sent.
/// That agent's first success may turn out to precede those of the agents that confirmed sooner.
fn is_announced_end(event: &AlertEvent, until: Wall) -> bool {
    let announced = event.is.since;
    if event.agents.iter().all(|agent| agent.state != "down") {
        return until == announced;
    }
    until > event.was.since && (announced.before(CONFIRMED_WITHIN)..=announced).contains(&until)
}

fn devices_of(report: &Report) -> impl Iterator<Item = &TargetReport> {
    report.targets.iter().filter(|target| is_device(&target.name))
}

/// Checks that two reports on the same period have the same statistics for each target and group,
/// and the same verdicts on their goals.
fn check_same_report(then: &Report, now: &Report) -> CheckResult {
    let [was, is] = [then, now].map(statistics);
    if was == is {
        return Ok(());
    }
    let lost: Vec<&String> = was.iter().filter(|line| !is.contains(line)).collect();
    let gained: Vec<&String> = is.iter().filter(|line| !was.contains(line)).collect();
    Err(format!("until {:?}, the report had {lost:#?}, and now has {gained:#?}", then.until))
}

/// Describes each target and group of a report in a way that doesn't depend on targets' names.
fn statistics(report: &Report) -> Vec<String> {
    let mut lines = Vec::new();
    for TargetReport { name, tags, group, all, .. } in &report.targets {
        lines.push(format!("{:?} {tags:?} {group:?} {:?}", number(name), all.uptime));
    }
    for (group, ReportStats { counted, uptime, .. }) in &report.groups {
        let Uptime { known_ms, down_ms, outages, .. } = uptime;
        lines.push(format!("{group} {} {known_ms} {down_ms} {}", counted.probes, outages.len()));
    }
    let text = report.json();
    let targets = json::parse(text.as_bytes()).ok().and_then(|all| all.get("targets")?.array());
    for target in targets.expect("a list of targets") {
        let name: Name = target.field("name").expect("a name");
        let goal = ["goal", "goal_met", "allowed_down_ms"];
        lines.push(format!(
            "{:?} {:?}",
            number(&name),
            goal.map(|key| target.get(key).map(Value::brief))
        ));
    }
    lines.compact_sort();
    lines
}

/// Checks that the pages, the API and the badges agree with the report.
fn check_pages(report: &Report, manager: &SimManager) -> CheckResult {
    let mut due: Vec<(String, String)> = Vec::new();
    for target in
        report.targets.iter().filter(|target| number(&target.name).is_some() && !target.removed)
    {
        let (name, Uptime { known_ms, down_ms, .. }) = (&target.name, &target.all.uptime);
        let statistics = format!(r#""known_ms":{known_ms},"down_ms":{down_ms}}}"#);
        due.push((format!("/api/v1/targets/{name}"), statistics));
        let part =
            target.all.uptime.share().hundredths().map(|part| format!(" {} %", percent(part)));
        due.push((format!("/badge/{name}/uptime.svg"), part.unwrap_or_default()));
    }
    let (paths, due): (Vec<String>, Vec<String>) = due.into_iter().unzip();
    let (outages, answers) = manager.shown(&paths);
    if outages != report.outages {
        return Err(format!("report {:#?}, page {outages:#?}", report.outages));
    }
    let wrong = due.iter().zip(answers).find(|(due, answer)| !answer.contains(*due));
    wrong.map_or(Ok(()), |(due, answer)| Err(format!("no {due} in {answer}")))
}

/// In these runs, `down_when` becomes stricter just after an outage has begun. In the second, no agent
/// has confirmed it yet.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn an_outage_that_an_edit_interrupts_is_announced_as_one() {
    assert_eq!(run_seed(30), Ok(()));
    assert_eq!(run_seed(910), Ok(()));
}

/// In this run, a manager learns of a down target's removal before the agent does.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn page_and_report_agree_on_the_end_of_a_removed_target() {
    assert_eq!(run_seed(314), Ok(()));
}

/// This run ends while a target is known to be unstable, after one more short outage.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn an_open_warning_covers_a_short_outage() {
    assert_eq!(run_seed(188), Ok(()));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn no_edit_changes_what_was_announced() {
    check_seeds(run_seed);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn whatever_is_announced_beside_a_paused_or_removed_dependency_is_in_the_report() {
    check_seeds(run_dependency_seed);
}

fn check_seeds(run_seed: fn(u64) -> CheckResult) {
    let from = super::setting("TCPMON_SEED", 1);
    let seeds = from..from + super::setting("TCPMON_SEEDS", super::scaled(3, 1000));
    let fails = |seed: &u64| {
        run_seed(*seed).inspect_err(|violation| println!("seed {seed}: {violation}")).is_err()
    };
    let failed: Vec<u64> = seeds.filter(fails).collect();
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
}
