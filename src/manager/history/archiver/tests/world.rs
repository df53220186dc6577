//! Generates a few days of a fleet with two sites: its edits, its faults, and the records of its agents.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::base::units::format_utc;
use crate::fleet::{Fleet, KeyRule, parse_fleet};
use crate::manager::store::replay::tests::made::{self, name};
use crate::model::line::{LineAddresses, LineEvidence, LineLatency, LineQuality};
use crate::model::maintenance::Span;
use crate::model::record::{Body, ClockDetail};
use crate::model::stats::Spans;
use crate::model::{Epoch, Id, PathEvidence, PathFault, PathState, Wall};
use crate::sys::clock::simulated::SeededRng;

pub const MINUTE: u64 = 60_000;
pub const HOUR: u64 = 60 * MINUTE;
pub const DAY: u64 = 24 * HOUR;
/// A midnight in UTC.
pub const START: u64 = 20_780 * DAY;
pub const DAYS: u64 = 4;
pub const END: Wall = Wall(START + DAYS * DAY + 6 * HOUR);
pub const AGENTS: [(&str, Id); 2] = [("attic", Id(1)), ("cellar", Id(2))];
const STEP: u64 = 5 * MINUTE;
/// The router of `attic`, a device behind it, and two shared targets.
const TARGETS: [(&str, &str); 4] = [
    ("gate", "10.0.0.1:80"),
    ("till", "10.0.0.2:80"),
    ("vpn", "10.9.0.1:80"),
    ("web", "203.0.113.1:80"),
];

pub struct Run {
    pub agent: usize,
    pub id: Id,
    pub epoch: Epoch,
    pub records: Vec<(Wall, Body)>,
}

impl Run {
    /// Stores the run as the agent's arrival number `order`.
    pub fn store(&self, data: &Path, order: u64) {
        let (agent, _) = AGENTS[self.agent];
        let id = self.id;
        made::called(data, id, agent);
        let mut history = made::epoch(data, id, order, self.epoch, 1_000);
        for segment in self.records.chunks(250) {
            for (at, body) in segment {
                history.take(history.last() + 1, *at, body.clone());
            }
            history.store();
        }
    }
}

pub struct World {
    pub dice: SeededRng,
    /// The fleet after each edit.
    pub fleets: Vec<(Wall, Arc<Fleet>)>,
    pub runs: Vec<Run>,
}

/// What goes wrong at one site.
#[derive(Default)]
struct Faults {
    cuts: Spans,
    lossy: Spans,
    failing: [Spans; TARGETS.len()],
}

impl World {
    pub fn random(seed: u64) -> World {
        let mut world = World::unedited(seed);
        let mut edits = Vec::new();
        let mut at = START;
        for _ in 0..4 {
            at += (1 + world.dice.below(DAY / STEP)) * STEP;
            let edit = *world.dice.one_of(&["move", "pause", "rename", "rules", "maintenance"]);
            match edits.iter().position(|known| *known == edit && edit != "rename") {
                Some(index) => drop(edits.remove(index)),
                None => edits.push(edit),
            }
            world.edit(Wall(at), &edits);
        }
        let shared = TARGETS.map(|_| world.periods(3));
        for agent in 0..AGENTS.len() {
            let failing = shared
                .clone()
                .map(|all| Spans::new(all.iter().chain(world.periods(2).iter()).collect()));
            let faults = Faults { cuts: world.periods(3), lossy: world.periods(2), failing };
            for span in world.periods(3).complement().within(Span { from: Wall(START), until: END })
            {
                world.add_run(agent, span, &faults);
            }
        }
        world
    }

    /// Returns a world whose only faults are two restarts of `attic` on the second day, and an outage of
    /// `web` on the first.
    pub fn calm() -> World {
        let mut world = World::unedited(1);
        let mut faults = Faults::default();
        faults.failing[3].insert(hours(5, 6));
        for (agent, from, until) in [(0, 0, 30), (0, 31, 36), (0, 37, 102), (1, 0, 102)] {
            world.add_run(agent, hours(from, until), &faults);
        }
        world
    }

    /// Returns a world in which `vpn` has a host name, and fails while the line of `attic` is cut.
    pub fn with_named_vpn() -> World {
        let mut world = World { dice: SeededRng::new(1), fleets: Vec::new(), runs: Vec::new() };
        world.edit(Wall(START), &["host-name"]);
        let faults = Faults { cuts: Spans::new(vec![hours(5, 6)]), ..Faults::default() };
        world.add_run(0, hours(0, 30), &faults);
        for (_, body) in &mut world.runs[0].records {
            match body {
                Body::Began { target, address, .. } if *target == name("vpn") => {
                    *address = "vpn.example:80".parse().unwrap();
                }
                Body::Result(sample) if sample.target == name("vpn") => {
                    sample.addr = Some(Box::new("10.9.0.1:80".parse().unwrap()));
                }
                _ => {}
            }
        }
        world
    }

    /// Returns a world in which `web` runs on the host of `cellar`, and `attic` loses it for 30 hours.
    pub fn with_unplugged_host() -> World {
        let mut world = World::unedited(1);
        let mut faults = Faults::default();
        world.add_run(1, hours(0, 102), &faults);
        faults.failing[3].insert(hours(20, 50));
        world.add_run(0, hours(0, 102), &faults);
        let records = &mut world.runs[0].records;
        for (at, body) in std::mem::take(records) {
            let is_web = matches!(&body, Body::Result(sample) if sample.target == name("web"));
            if is_web && at.0 % (30 * MINUTE) < STEP {
                let text = "reached at the agent's own address".to_string();
                let boot = format!("boot-{}", Epoch(1));
                let up_ms = at.0 - START + 5_000;
                records.push((
                    at,
                    Body::Clock {
                        boot,
                        up_ms,
                        detail: ClockDetail::Note { target: name("web"), text },
                    },
                ));
            }
            records.push((at, body));
        }
        world
    }

    fn unedited(seed: u64) -> World {
        let mut world = World { dice: SeededRng::new(seed), fleets: Vec::new(), runs: Vec::new() };
        world.edit(Wall(START), &[]);
        world
    }

    pub fn fleet_at(&self, at: Wall) -> Arc<Fleet> {
        self.fleets
            .iter()
            .rfind(|(from, _)| *from <= at)
            .map_or_default(|(_, fleet)| Arc::clone(fleet))
    }

    pub fn edit(&mut self, at: Wall, edits: &[&str]) {
        let fleet = parse_fleet(fleet_text(edits).as_bytes(), KeyRule::Waived).unwrap();
        let catalogue = self.fleet_at(at).catalogue.updated(&fleet, at);
        self.fleets.push((at, Arc::new(Fleet { catalogue, ..fleet })));
    }

    /// Returns up to `count` periods, many of which are near midnight, and some longer than a day.
    fn periods(&mut self, count: u64) -> Spans {
        let dice = &mut self.dice;
        let mut spans = Vec::new();
        for _ in 0..dice.below(count + 1) {
            let steps_max = *dice.one_of(&[6, 30, 280]);
            let from = START + (1 + dice.below(DAYS)) * DAY - dice.below(steps_max) * STEP;
            let steps_max = *dice.one_of(&[4, 10, 10, 40, 40, 500]);
            let until = (from + (1 + dice.below(steps_max)) * STEP).min(END.0 - 3 * HOUR);
            spans.push(Span { from: Wall(from), until: Wall(until) });
        }
        Spans::new(spans)
    }

    fn add_run(&mut self, agent: usize, span: Span, faults: &Faults) {
        let epoch = Epoch(self.runs.len() as u64 + 1);
        let boot = format!("boot-{epoch}");
        let mut records = vec![
            (span.from, made::start()),
            (span.from, Body::Clock { boot: boot.clone(), up_ms: 5_000, detail: ClockDetail::Set }),
        ];
        let mut probed = [const { None }; TARGETS.len()];
        for at in (span.from.0..span.until.0).step_by(STEP as usize).map(Wall) {
            let up_ms = at.0 - span.from.0 + 5_000;
            let since =
                |periods: &Spans| periods.within(span).find(|it| it.contains(at)).map(|it| it.from);
            let line = since(&faults.cuts)
                .map(|since| PathFault { since, evidence: PathEvidence::Provider });
            let path = PathState { line, ..PathState::default() };
            if line.is_some() || faults.cuts.contains(at.offset_by(-1)) {
                records.push((
                    at,
                    Body::Clock { boot: boot.clone(), up_ms, detail: ClockDetail::Path(path) },
                ));
            }
            for evidence in self.line_evidence(at, at == span.from, since(&faults.lossy)) {
                records.push((
                    at,
                    Body::Clock {
                        boot: boot.clone(),
                        up_ms,
                        detail: ClockDetail::Line { path, evidence },
                    },
                ));
            }
            let fleet = self.fleet_at(at);
            for (index, (_, address)) in TARGETS.iter().enumerate().skip(2 * agent) {
                let target = fleet.targets[index].name.clone();
                let is_paused = fleet.catalogue.get(&target).unwrap().paused().contains(at);
                let current = (!is_paused).then_some(target);
                let resumed = at == span.from && at.0 > START;
                let at = at.offset_by(1 + index as i64);
                if probed[index] != current {
                    let interval = Duration::from_millis(STEP);
                    records.extend(probed[index].take().map(|target| {
                        (at, Body::Ended { target, address: address.parse().unwrap() })
                    }));
                    records.extend(current.clone().map(|target| {
                        (
                            at,
                            Body::Began {
                                target,
                                address: address.parse().unwrap(),
                                interval,
                                resumed,
                            },
                        )
                    }));
                    probed[index] = current;
                }
                let Some(target) = &probed[index] else { continue };
                let is_cut_off = (index == 1 && faults.failing[0].contains(at))
                    || (index >= 2 && line.is_some());
                let is_ok = !is_cut_off && !faults.failing[index].contains(at);
                let mut body = made::result(target.as_str(), at, is_ok);
                if let Body::Result(sample) = &mut body {
                    sample.us = 20_000 + self.dice.below(200) * self.dice.below(200);
                    sample.network = (*target == name("web") && is_cut_off).then_some(false);
                }
                records.push((at, body));
            }
        }
        self.runs.push(Run { agent, id: AGENTS[agent].1, epoch, records });
    }

    fn line_evidence(
        &mut self,
        at: Wall,
        is_start: bool,
        degraded: Option<Wall>,
    ) -> Vec<LineEvidence> {
        let mut evidence = Vec::new();
        if is_start || at.0.is_multiple_of(30 * MINUTE) {
            let public = Some([198, 51, 100, (at.0 / (31 * HOUR)) as u8].into());
            evidence.push(LineEvidence::Addresses(LineAddresses {
                public,
                provider: None,
                lan: Some([10, 0, 0, 9].into()),
            }));
        }
        if !is_start {
            let us = 20_000 + self.dice.below(5_000);
            let latency = LineLatency {
                min_us: us - 900,
                p25_us: us - 90,
                p50_us: us,
                p75_us: us + 90,
                max_us: us + 900,
                jitter_us: Some(50),
            };
            let lost = if degraded.is_some() { 20 + self.dice.below(20) } else { 0 };
            let quality = LineQuality {
                ms: STEP,
                sent: 100,
                lost,
                latency: Some(latency),
                degraded,
                ..LineQuality::default()
            };
            evidence.push(LineEvidence::Quality(quality.into()));
        }
        evidence
    }
}

/// Returns the period between two hours after the start.
pub fn hours(from: u64, until: u64) -> Span {
    Span { from: Wall(START + from * HOUR), until: Wall(START + until * HOUR) }
}

pub fn fleet_text(edits: &[&str]) -> String {
    let choose = |edit, edited, original| if edits.contains(&edit) { edited } else { original };
    let Span { from, until } = hours(20, 27);
    let window = format!(
        r#"{{"targets":["web"],"from":"{}","to":"{}","exclude":true}}"#,
        format_utc(from),
        format_utc(until)
    );
    let web = r#",{"name":"web","address":"203.0.113.1:80","agents":["attic","cellar"]}"#;
    format!(
        r#"{{"agents":[{{"name":"attic","address":"127.0.0.1:1"}},{{"name":"cellar","address":"127.0.0.1:2"}}],
        "groups":[{{"name":"acme","agents":["attic"]}},{{"name":"bolt","agents":["cellar"]}}],
        "defaults":{{"interval":"5m","down_after":{}}},"maintenance":[{}],"targets":[
            {{"name":"gate","address":"10.0.0.1:80","group":"acme"}},
            {{"name":{},"address":"10.0.0.2:80","agents":["attic"],"depends_on":[{}],"group":"{}"}},
            {{"name":"vpn","address":"{}:80","agents":["attic","cellar"],"paused":{}}}{}]}}"#,
        choose("rules", "2", "3"),
        choose("maintenance", window.as_str(), ""),
        choose("rename", r#""desk","was":"till""#, r#""till""#),
        choose("detach", "", r#""gate""#),
        choose("move", "bolt", "acme"),
        choose("host-name", "vpn.example", "10.9.0.1"),
        choose("pause", "true", "false"),
        choose("remove", "", web),
    )
}
