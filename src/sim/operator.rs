//! A simulated operator who edits the fleet file at random times.
//!
//! The operator renames, removes and restores targets, and changes rules, dependencies, anchors,
//! agent assignments and maintenance windows. In some runs, it also pauses targets and changes their
//! goals, and the fleet has a heartbeat and quiet hours. A target always keeps its address. Odd-numbered
//! targets declare their previous name when they are renamed. The operations that change which
//! target a name refers to are in [`super::devices`].

use std::ops::Range;
use std::time::Duration;

use super::devices::Devices;
use super::fleet::{AGENTS, TARGETS};
use super::host::BEGINS_MS;
use crate::base::units::timestamp;
use crate::model::maintenance::Span;
use crate::model::{Name, Wall};
use crate::sys::clock::simulated::SeededRng;

/// Minimum number of unresponsive hosts from which an agent infers that its own network has failed.
const HOSTS_MIN: usize = 3;
/// The index of the heartbeat, which follows the other targets, and how often its job runs.
pub const JOB: usize = TARGETS;
pub const JOB_PERIOD: Duration = Duration::from_secs(20);
const GOALS: [&str; 3] = ["50", "90", "99.9"];

/// A target's entry in the fleet file.
#[derive(Debug, Clone)]
struct Entry {
    is_listed: bool,
    /// The version of the name, which each rename increments. `written` is the version that was
    /// last written to the fleet file, and `was` the one before that.
    names: u64,
    written: u64,
    was: Option<u64>,
    interval: &'static str,
    down_after: u64,
    up_after: u64,
    /// Whether the target depends on the first target.
    depends: bool,
    has_depended: bool,
    /// Whether the target was ever removed, paused, or taken from an agent.
    was_withdrawn: bool,
    is_paused: bool,
    goal: Option<&'static str>,
}

/// The settings that can change or suppress a target's state. Only the first target can be an
/// anchor.
#[derive(Debug, Clone, Default)]
struct Exceptions {
    is_anchored: [bool; AGENTS],
    /// Each target's `down_when`, and the number of agents that don't probe it.
    down_when: [Option<&'static str>; TARGETS],
    unassigned_agents: [usize; TARGETS],
    /// The JSON fields of each maintenance window, and its target, or `None` for all targets.
    maintenance: Vec<(String, Option<usize>)>,
}

#[derive(Debug, Clone)]
pub struct Operator {
    /// The targets, by index.
    targets: Vec<Entry>,
    /// The possible values of `down_after`.
    pub down_after: &'static [u64],
    exceptions: Exceptions,
    /// When an anchor was first set.
    pub anchored_from: Option<Wall>,
    /// The periods of all maintenance windows, and of those that are excluded from reports.
    pub windows: Vec<Span>,
    pub excluded: Vec<Span>,
    pub devices: Devices,
    has_pauses_and_goals: bool,
    /// The receiver's daily quiet hours, in minutes after the time of day at which a run begins.
    pub quiet_minutes: Option<Range<u64>>,
}

impl Operator {
    pub fn new(dice: &mut SeededRng) -> Operator {
        let entry = Entry {
            is_listed: true,
            names: 0,
            written: 0,
            was: None,
            interval: "10s",
            down_after: 3,
            up_after: 2,
            depends: false,
            has_depended: false,
            was_withdrawn: false,
            is_paused: false,
            goal: None,
        };
        let mut operator = Operator {
            targets: vec![entry; TARGETS],
            down_after: &[1, 2, 3],
            exceptions: Exceptions::default(),
            anchored_from: None,
            windows: Vec::new(),
            excluded: Vec::new(),
            devices: Devices::default(),
            has_pauses_and_goals: false,
            quiet_minutes: None,
        };
        operator.edit(dice);
        operator
    }

    /// Gives each target a goal, and lets later edits change it and pause targets.
    pub fn use_pauses_and_goals(&mut self) {
        self.has_pauses_and_goals = true;
        self.targets.iter_mut().for_each(|entry| entry.goal = Some(GOALS[0]));
    }

    pub fn add_heartbeat(&mut self) {
        let plain = Entry { names: 0, written: 0, was: None, ..self.targets[0].clone() };
        self.targets.push(plain);
    }

    pub fn target_count(&self) -> usize {
        self.targets.len()
    }

    /// Returns whether enough hosts remain if one fewer is probed.
    fn has_spare_host(&self) -> bool {
        let probed = self.targets[..TARGETS].iter().filter(|of| of.is_listed && !of.is_paused);
        probed.count() > HOSTS_MIN
    }

    /// Changes a target's goal, and resumes a paused target or pauses another.
    fn edit_pauses_and_goals(&mut self, dice: &mut SeededRng) {
        let t = dice.below(self.targets.len() as u64) as usize;
        self.targets[t].goal = Some(*dice.one_of(&GOALS));
        if let Some(paused) = self.targets.iter_mut().find(|entry| entry.is_paused) {
            paused.is_paused = dice.once_in(3);
        } else if t == JOB || self.has_spare_host() {
            self.targets[t].is_paused = true;
            self.targets[t].was_withdrawn = true;
        }
    }

    /// Makes a few random changes, which take effect together.
    pub fn edit(&mut self, dice: &mut SeededRng) {
        if self.has_pauses_and_goals {
            self.edit_pauses_and_goals(dice);
        }
        let was_listed: Vec<bool> = self.targets.iter().map(|entry| entry.is_listed).collect();
        for _ in 0..1 + dice.below(4) {
            let t = dice.below(TARGETS as u64) as usize;
            let has_spare_host = self.has_spare_host();
            let entry = &mut self.targets[t];
            match dice.below(8) {
                0 => entry.names += 1,
                1 if t > 0 && (!entry.is_listed || has_spare_host) => {
                    entry.is_listed = !entry.is_listed;
                    entry.was_withdrawn = true;
                }
                2 => entry.down_after = *dice.one_of(self.down_after),
                3 => entry.up_after = 1 + dice.below(3),
                4 => {
                    entry.depends = t > 0 && !entry.depends;
                    entry.has_depended |= entry.depends;
                }
                _ => entry.interval = *dice.one_of(&["5s", "10s", "20s"]),
            }
        }
        for (t, entry) in self.targets.iter_mut().enumerate() {
            if !(entry.is_listed && was_listed[t]) && t % 2 == 0 {
                // Without `was`, a target that returns under a new name can't be recognised.
                entry.names = entry.written;
            }
            if entry.is_listed && entry.names != entry.written {
                (entry.was, entry.written) = (Some(entry.written), entry.names);
            }
        }
    }

    /// Makes all other targets depend on the first.
    pub fn depend_on_first(&mut self) {
        for entry in &mut self.targets[1..] {
            entry.depends = true;
            entry.has_depended = true;
        }
    }

    /// Pauses or removes the first target, or undoes that.
    pub fn edit_dependency(&mut self, dice: &mut SeededRng) {
        let first = &mut self.targets[0];
        let is_withdrawn = first.is_listed && !first.is_paused;
        first.is_paused = is_withdrawn && dice.once_in(2);
        first.is_listed = !is_withdrawn || first.is_paused;
        first.was_withdrawn = true;
    }

    /// Changes one of the exceptions.
    pub fn edit_exceptions(&mut self, dice: &mut SeededRng, now: Wall) {
        let [a, t] = [AGENTS, TARGETS].map(|count| dice.below(count as u64) as usize);
        match dice.below(6) {
            0 => {
                self.exceptions.is_anchored[a] ^= true;
                self.anchored_from.get_or_insert(now);
            }
            1 => self.exceptions.down_when[t] = Some(*dice.one_of(&["\"any\"", "\"all\"", "2"])),
            2 if t > 0 => {
                self.exceptions.unassigned_agents[t] = a;
                self.targets[t].was_withdrawn |= a > 0;
            }
            3 => _ = self.exceptions.maintenance.pop(),
            _ => self.schedule_maintenance(dice, now, t),
        }
    }

    /// Adds either a future one-off window, or a daily one that has already begun.
    fn schedule_maintenance(&mut self, dice: &mut SeededRng, now: Wall, t: usize) {
        let minute = |no: u64| Wall((now.0 / 60_000 - 5 + no) * 60_000);
        let is_daily = dice.once_in(2);
        let span =
            Span { from: minute(if is_daily { 0 } else { 6 }), until: minute(7 + dice.below(3)) };
        let [from, to] = [span.from, span.until].map(timestamp);
        let when = if is_daily {
            format!(r#""weekly":"Mon-Sun {}-{}""#, &from[11..16], &to[11..16])
        } else {
            format!(r#""from":"{}Z","to":"{}Z""#, &from[..16], &to[..16])
        };
        self.windows.push(span);
        let exclude = dice.once_in(2);
        self.excluded.extend(
            exclude
                .then_some(span.overlap(Span { from: now.before(Duration::from_secs(1)), ..span }))
                .flatten(),
        );
        let entry = format!(r#"{when},"exclude":{exclude}"#);
        self.exceptions.maintenance.push((entry, dice.once_in(2).then_some(t)));
    }

    pub fn delete_exceptions(&mut self) {
        self.exceptions = Exceptions::default();
    }

    /// Returns the current name of target `t`.
    pub fn name(&self, t: usize) -> Name {
        name_of(t, self.targets[t].names)
    }

    /// Returns whether target `t` depends on another target.
    pub fn depends(&self, t: usize) -> bool {
        self.targets[t].depends && !self.has_left(0)
    }

    pub fn is_paused(&self, t: usize) -> bool {
        self.targets[t].is_paused
    }

    /// Returns whether the receiver has its quiet hours at the time `at`.
    pub fn is_quiet(&self, at: Wall) -> bool {
        let minute = (at.0 as i64 - BEGINS_MS).div_euclid(60_000).rem_euclid(24 * 60);
        self.quiet_minutes.as_ref().is_some_and(|minutes| minutes.contains(&(minute as u64)))
    }

    /// Returns the member that sets the quiet hours of a receiver in a fleet file, with its comma.
    pub fn quiet_hours(&self) -> String {
        let Some(minutes) = &self.quiet_minutes else { return String::new() };
        let time = |minute: u64| timestamp(Wall(BEGINS_MS as u64 + minute * 60_000));
        format!(r#","quiet":"{}-{}""#, &time(minutes.start)[11..16], &time(minutes.end)[11..16])
    }

    /// Returns whether target `t` is currently absent from the fleet file.
    pub fn has_left(&self, t: usize) -> bool {
        !self.targets[t].is_listed
    }

    /// Returns whether an agent may have probed a target after it was taken away.
    pub fn was_withdrawn(&self, t: usize) -> bool {
        self.targets[t].was_withdrawn
    }

    pub fn has_depended(&self, t: usize) -> bool {
        self.targets[t].has_depended
    }

    /// Returns the entries for the `anchors` of agent `a` in a fleet file.
    pub fn anchors(&self, a: usize) -> String {
        let is_anchored = self.exceptions.is_anchored.get(a) == Some(&true);
        if is_anchored { format!("\"{}\"", self.name(0)) } else { String::new() }
    }

    /// Returns the entries for the `maintenance` of a fleet file.
    pub fn maintenance(&self) -> Vec<String> {
        let entry = |(when, of): &(String, Option<usize>)| {
            let targets = of.map_or("t*".to_string(), |t| self.name(t).to_string());
            format!(r#"{{"targets":["{targets}"],{when}}}"#)
        };
        let all = self.exceptions.maintenance.iter();
        all.filter(|(_, of)| !of.is_some_and(|t| self.has_left(t)))
            .map(entry)
            .chain(self.devices.maintenance())
            .collect()
    }

    /// Returns the entries for the `targets` of a fleet file.
    pub fn targets(&self) -> Vec<String> {
        let entry = |(t, entry): (usize, &Entry)| {
            let goal = entry.goal.map_or_default(|goal| format!(r#","goal":{goal}"#));
            let terms = if entry.is_paused { goal + r#","paused":true"# } else { goal };
            if t == JOB {
                let (name, period) = (self.name(t), JOB_PERIOD.as_secs());
                return format!(
                    r#"{{"name":"{name}","heartbeat":"{period}s","agents":["agent-0"]{terms}}}"#
                );
            }
            let host = if t % 2 == 0 { format!("192.0.2.{t}") } else { format!("t{t}.example") };
            let Entry { interval, down_after, up_after, .. } = entry;
            let was = entry.was.filter(|_| t % 2 == 1).map(|was| name_of(t, was));
            let was = was.map_or_default(|was| format!(r#","was":"{was}""#));
            let depends =
                if self.depends(t) { format!("\"{}\"", self.name(0)) } else { String::new() };
            let agents = (0..AGENTS - self.exceptions.unassigned_agents[t])
                .map(|a| format!("\"agent-{a}\""));
            let agents = agents.collect::<Vec<String>>().join(",");
            let is_alone = self.exceptions.unassigned_agents[t] == AGENTS - 1;
            let down_when = self.exceptions.down_when[t].filter(|_| !is_alone);
            let down_when = down_when.unwrap_or("\"majority\"");
            format!(
                r#"{{"name":"{}","address":"{host}:80","interval":"{interval}","timeout":"3s","down_after":{down_after},"up_after":{up_after},"depends_on":[{depends}],"down_when":{down_when},"agents":[{agents}]{was}{terms}}}"#,
                self.name(t)
            )
        };
        self.targets
            .iter()
            .enumerate()
            .filter(|(_, entry)| entry.is_listed)
            .map(entry)
            .chain(self.devices.targets())
            .collect()
    }
}

pub fn name_of(t: usize, version: u64) -> Name {
    let name = if version == 0 { format!("t{t}") } else { format!("t{t}-{version}") };
    name.parse().expect("a name")
}

/// Returns a target's index, given any of its names, or `None` if the operator doesn't manage it.
pub fn number(name: &Name) -> Option<usize> {
    let (number, _) = name.as_str().split_once('-').unwrap_or((name.as_str(), ""));
    number.strip_prefix('t')?.parse().ok()
}

/// Returns a target's original name.
pub fn first_name(name: &Name) -> Name {
    number(name).map_or(name.clone(), |t| format!("t{t}").parse().expect("a name"))
}
