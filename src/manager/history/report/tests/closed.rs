//! Makes random edits of every kind after a month has ended. Its figures must stay the same, or its
//! report must list the edit as a revision.

use std::collections::BTreeSet;

use super::*;
use crate::base::units::{format_utc, parse_utc};
use crate::manager::history::report::ledger::TimeTotals;
use crate::model::maintenance::Pattern;
use crate::sim::{scaled, setting};
use crate::sys::clock::simulated::SeededRng;

const HOUR: Duration = Duration::from_hours(1);
const AGENTS: [&str; 2] = ["attic", "cellar"];
const ZONES: [&str; 3] = ["UTC", "<+09>-9", "<-05>5"];
const GOALS: [&str; 3] = ["", r#","goal":99"#, r#","goal":50"#];

#[derive(Clone, Default)]
struct Device {
    name: String,
    port: u64,
    /// The index of its group, which is also that of the group's agent.
    group: Option<usize>,
    is_paused: bool,
    /// Further members of its entry.
    more: String,
    goal: &'static str,
}

#[derive(Clone)]
struct Customer {
    name: String,
    zone: &'static str,
    goal: &'static str,
}

/// A fleet file that is edited at random, and the manager's view of it.
struct Operator {
    rng: SeededRng,
    zone: &'static str,
    customers: [Customer; 2],
    devices: Vec<Device>,
    removed: Vec<Device>,
    windows: Vec<String>,
    /// The source of unused names and ports.
    counter: u64,
    fleet: Arc<Fleet>,
}

impl Operator {
    fn new(seed: u64) -> Operator {
        let customer = |name: &str| Customer { name: name.into(), zone: ZONES[0], goal: "" };
        let mut operator = Operator {
            rng: SeededRng::new(seed),
            zone: ZONES[0],
            customers: [customer("acme"), customer("bolt")],
            devices: Vec::new(),
            removed: Vec::new(),
            windows: Vec::new(),
            counter: 0,
            fleet: Arc::default(),
        };
        for group in [None, None, Some(0), Some(0), Some(1)] {
            operator.add(group);
        }
        operator
    }

    fn add(&mut self, group: Option<usize>) {
        self.counter += 1;
        let name = format!("t{}", self.counter);
        self.devices.push(Device { name, port: self.counter, group, ..Device::default() });
    }

    /// Makes one edit. A new maintenance window lies within two days after `start`.
    fn edit(&mut self, start: Wall) {
        self.counter += 1;
        let rng = &mut self.rng;
        let group = rng.below(2) as usize;
        let index = rng.below(self.devices.len() as u64) as usize;
        let can_remove = self.devices.len() > 2;
        let device = &mut self.devices[index];
        match rng.below(15) {
            0 => self.zone = *rng.one_of(&ZONES),
            1 => self.customers[group].zone = *rng.one_of(&ZONES),
            2 => self.customers[group].goal = *rng.one_of(&GOALS),
            3 => self.customers[group].name = format!("g{}", self.counter),
            4 => device.group = *rng.one_of(&[None, Some(0), Some(1), Some(group)]),
            5 => device.name = format!("t{}", self.counter),
            6 => device.is_paused = !device.is_paused,
            7 => device.goal = *rng.one_of(&[GOALS[0], GOALS[1], r#","goal":false"#]),
            8 => device.more = format!(r#","down_after":{}"#, 1 + rng.below(3)),
            9 => {
                if let Some(earlier) = self.removed.last() {
                    device.more = format!(r#","was":"{}""#, earlier.name);
                }
            }
            10 if can_remove => self.removed.push(self.devices.remove(index)),
            10 => self.devices.extend(self.removed.pop()),
            11 => self.add(Some(group)),
            12 => drop(self.windows.pop()),
            _ => {
                let from = start.after(HOUR * rng.below(48) as u32);
                let [from, to] = [from, from.after(HOUR * 12)].map(format_utc);
                let (pattern, exclude) = (rng.one_of(&["*", "t*"]), rng.once_in(2));
                if rng.once_in(2) {
                    self.windows.pop();
                }
                self.windows.push(format!(
                    r#"{{"targets":["{pattern}"],"from":"{from}","to":"{to}","exclude":{exclude}}}"#
                ));
            }
        }
    }

    fn text(&self) -> String {
        let mut groups = Vec::new();
        for (Customer { name, zone, goal }, agent) in self.customers.iter().zip(AGENTS) {
            groups
                .push(format!(r#"{{"name":"{name}","agents":["{agent}"],"zone":"{zone}"{goal}}}"#));
        }
        let mut targets = Vec::new();
        for Device { name, port, group, is_paused, more, goal } in &self.devices {
            let place = match group {
                Some(group) => format!(r#""group":"{}""#, self.customers[*group].name),
                None => format!(r#""agents":["{}"]"#, AGENTS[0]),
            };
            targets.push(format!(
                r#"{{"name":"{name}","address":"w:{port}",{place},"paused":{is_paused}{more}{goal}}}"#
            ));
        }
        format!(
            r#"{{"zone":"{}","defaults":{{"interval":"1h"}},"groups":[{}],"targets":[{}],"maintenance":[{}],
                "agents":[{{"name":"attic","address":"h:1"}},{{"name":"cellar","address":"h:2"}}]}}"#,
            self.zone,
            groups.join(","),
            targets.join(","),
            self.windows.join(",")
        )
    }

    fn load(&mut self, at: Wall) {
        let next = parse_fleet(self.text().as_bytes(), KeyRule::Waived).unwrap();
        self.fleet = Arc::new(Fleet { catalogue: self.fleet.catalogue.updated(&next, at), ..next });
    }

    /// Runs `remove --with-data` for the device that was removed last.
    fn forget(&mut self, at: Wall) {
        let Some(device) = self.removed.pop() else { return };
        let catalogue = self.fleet.catalogue.forgetting(&[device.name.parse().unwrap()], &[], at);
        self.fleet =
            Arc::new(Fleet { catalogue: Arc::new(catalogue), ..Fleet::clone(&self.fleet) });
    }

    /// Returns the name and the port of each device that an agent probes.
    fn probed_by(&self, agent: usize) -> BTreeSet<(String, u64)> {
        let own = self.devices.iter().filter(|device| device.group.unwrap_or(0) == agent);
        own.filter(|device| !device.is_paused).map(|of| (of.name.clone(), of.port)).collect()
    }

    /// Monitors the fleet for `hours` from `start`, with an occasional edit.
    fn monitor(&mut self, data: &Path, start: Wall, hours: u32) {
        let mut histories = [0, 1].map(|agent| history(data, 7 + agent as u64, AGENTS[agent]));
        let mut probed = [BTreeSet::new(), BTreeSet::new()];
        for at in (0..hours).map(|hour| start.after(HOUR * hour)) {
            if self.rng.once_in(5) {
                self.edit(start);
            }
            self.load(at);
            for (agent, (history, before)) in histories.iter_mut().zip(&mut probed).enumerate() {
                let current = self.probed_by(agent);
                let named = |(name, port): &(String, u64)| {
                    (made::name(name), format!("w:{port}").parse().unwrap())
                };
                for (target, address) in before.difference(&current).map(named) {
                    history.put(at, Body::Ended { target, address });
                }
                for (target, address) in current.difference(before).map(named) {
                    history
                        .put(at, Body::Began { target, address, interval: HOUR, resumed: false });
                }
                for (name, _) in &current {
                    history.put(at, result(name, at, !self.rng.once_in(3)));
                }
                *before = current;
            }
        }
    }

    /// Returns the patterns for the whole fleet and for each group.
    fn selections(&self) -> [Vec<Pattern>; 3] {
        let groups = self.customers.each_ref().map(|customer| format!("group:{}", customer.name));
        let [first, second] = groups.map(|pattern| vec![pattern.parse().unwrap()]);
        [Vec::new(), first, second]
    }

    fn report(&self, data: &Path, patterns: &[Pattern], request: ReportRequest) -> Report {
        let selection =
            if patterns.is_empty() { Selection::default() } else { self.fleet.select(patterns) };
        build(data, &self.fleet, request, &selection).unwrap()
    }

    fn october(&self, data: &Path, patterns: &[Pattern]) -> Report {
        let request = ReportRequest::for_month_of("2026-10", NOW, &self.fleet, patterns).unwrap();
        self.report(data, patterns, request)
    }
}

/// Describes a report's figures in a way that doesn't depend on the names of targets.
fn figures(report: &Report) -> Vec<String> {
    let mut lines = vec![format!("{:?} {}", report.request.period, report.request.zone)];
    for part in report.rows().map(|row| row.part) {
        let ReportStats { counted, uptime, time, .. } = &part.stats;
        lines.push(format!(
            "{:?} {:?} {} {time:?} {uptime:?}",
            part.group, part.goal, counted.probes
        ));
    }
    lines.sort();
    lines
}

fn sum<'r>(parts: impl Iterator<Item = &'r ReportStats>) -> (TimeTotals, u64) {
    let mut total = ReportStats::default();
    for stats in parts {
        total.merge(stats);
    }
    (total.time, total.counted.probes)
}

/// Checks that the groups' own reports and the ungrouped targets add up to the fleet's report.
fn check_sum(operator: &Operator, data: &Path, whole: &Report, seed: u64) {
    let mut reports = Vec::new();
    for (group, total) in &whole.groups {
        let patterns = [format!("group:{group}").parse().unwrap()];
        let own = operator.report(data, &patterns, whole.request.clone());
        assert_eq!(
            sum(own.targets.iter().map(|target| &target.all)),
            sum([total].into_iter()),
            "seed {seed}"
        );
        reports.push(own);
    }
    let ungrouped = whole.rows().filter(|row| row.part.group.is_none()).map(|row| &row.part.stats);
    let grouped = reports.iter().flat_map(|report| &report.targets).map(|target| &target.all);
    let expected = sum(whole.targets.iter().map(|target| &target.all));
    assert_eq!(sum(grouped.chain(ungrouped)), expected, "seed {seed}");
}

#[test]
fn an_agent_that_begins_to_probe_after_a_period_leaves_its_figures_alone() {
    let fleet = customers::fleet_after(&[(2_000, r#""targets":["db w:80","web w:80"]"#.into())]);
    let [never, late] = [None, Some(150)].map(|begins| {
        let data = tempfile::tempdir().unwrap();
        let mut history = history(data.path(), 7, "attic");
        for left in (1..=120).rev().map(|step| step * 10) {
            history.put(ago(left * S), result("db", ago(left * S), true));
            if Some(left) == begins {
                history.put(ago(left * S), began("web", TEN));
            }
            if begins.is_some_and(|begins| left <= begins) {
                history.put(ago(left * S), result("web", ago(left * S), true));
            }
        }
        made::note(data.path());
        customers::operators(data.path(), &fleet, customers::PERIOD, &Selection::default())
    });
    for report in [&never, &late] {
        assert_eq!(report.targets[1].agents.len(), 1);
        assert_eq!(row_stats(report, "web", "attic"), (0, 0, 0, 0, 800));
    }
    assert_eq!(figures(&late), figures(&never));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn an_edit_leaves_a_closed_month_alone_or_is_listed_as_a_revision() {
    let start = parse_utc("2026-10-30T12:00Z").unwrap();
    let mut revised_count = 0;
    let first = setting("TCPMON_SEED", 0);
    for seed in first..first + scaled(12, 120) {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        let mut operator = Operator::new(seed);
        operator.monitor(data, start, 60);
        made::note(data);

        let mut before = operator.selections().map(|patterns| operator.october(data, &patterns));
        for at in (72..84).map(|hour| start.after(HOUR * hour)) {
            let selections = operator.selections();
            if operator.rng.once_in(8) {
                operator.forget(at);
            } else {
                operator.edit(start);
                operator.load(at);
            }
            let after = operator.selections().map(|patterns| operator.october(data, &patterns));
            for (index, (before, after)) in before.iter().zip(&after).enumerate() {
                if after.revisions.last().is_some_and(|revision| revision.at == at) {
                    revised_count += 1;
                    continue;
                }
                // A group without targets isn't recognised under a new name, and keeps the old one.
                let is_renamed = operator.selections()[index] != selections[index];
                let same = is_renamed.then(|| operator.october(data, &selections[index]));
                let same = same.as_ref().unwrap_or(after);
                assert_eq!(figures(before), figures(same), "seed {seed}: {}", operator.text());
            }
            before = after;
        }
        check_sum(&operator, data, &before[0], seed);
    }
    assert!(revised_count > 0);
}
