//! A simulated operator who edits the fleet file at random times.
//!
//! The operator renames, removes and restores targets, and changes rules, dependencies, anchors,
//! agent assignments and maintenance windows. A target always keeps its address. Odd-numbered
//! targets declare their previous name when they are renamed. The operations that change which
//! target a name refers to are in [`super::devices`].

use std::time::Duration;

use super::devices::Devices;
use super::fleet::{AGENTS, TARGETS};
use crate::base::units::timestamp;
use crate::model::maintenance::Span;
use crate::model::{Name, Wall};
use crate::sys::clock::simulated::SeededRng;

/// Agents know that it is their own network that fails from as many hosts.
const HOSTS_MIN: usize = 3;

/// The entry of a target.
#[derive(Debug, Clone)]
struct Entry {
    is_listed: bool,
    /// How often it has got another name; the same when the file had it last; and before it got that one.
    names: u64,
    written: u64,
    was: Option<u64>,
    interval: &'static str,
    down_after: u64,
    up_after: u64,
    /// Whether it depends on the first target, and ever did.
    depends: bool,
    has_depended: bool,
    /// Whether the target was ever removed, or taken from an agent.
    was_withdrawn: bool,
}

/// What keeps a manager from saying simply how each target is. Only the first target is an anchor.
#[derive(Debug, Clone, Default)]
struct Exceptions {
    is_anchored: [bool; AGENTS],
    /// By target: `down_when`, and how many of the agents do not probe it.
    down_when: [Option<&'static str>; TARGETS],
    agents_less: [usize; TARGETS],
    /// Each entry without its targets, and the target that it is about; `None` for all.
    maintenance: Vec<(String, Option<usize>)>,
}

#[derive(Debug, Clone)]
pub struct Operator {
    /// By number.
    targets: Vec<Entry>,
    /// What `down_after` may be.
    pub down_after: &'static [u64],
    exceptions: Exceptions,
    /// When there may have been an anchor, and maintenance that reports exclude.
    pub anchored_from: Option<Wall>,
    pub excluded: Vec<Span>,
    pub devices: Devices,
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
        };
        let mut operator = Operator {
            targets: vec![entry; TARGETS],
            down_after: &[1, 2, 3],
            exceptions: Exceptions::default(),
            anchored_from: None,
            excluded: Vec::new(),
            devices: Devices::default(),
        };
        operator.edit(dice);
        operator
    }

    /// Makes some changes, which come into force together.
    pub fn edit(&mut self, dice: &mut SeededRng) {
        let was_listed: Vec<bool> = self.targets.iter().map(|entry| entry.is_listed).collect();
        for _ in 0..1 + dice.below(4) {
            let t = dice.below(TARGETS as u64) as usize;
            let listed = self.targets.iter().filter(|entry| entry.is_listed).count();
            let entry = &mut self.targets[t];
            match dice.below(8) {
                0 => entry.names += 1,
                1 if t > 0 && (!entry.is_listed || listed > HOSTS_MIN) => {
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
                // Nothing tells that it is the same one, if it comes back under another name.
                entry.names = entry.written;
            }
            if entry.is_listed && entry.names != entry.written {
                (entry.was, entry.written) = (Some(entry.written), entry.names);
            }
        }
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
                self.exceptions.agents_less[t] = a;
                self.targets[t].was_withdrawn |= a > 0;
            }
            3 => _ = self.exceptions.maintenance.pop(),
            _ => self.schedule_maintenance(dice, now, t),
        }
    }

    /// Adds a single window that is still to come, or a daily one that has begun already.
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

    /// What target `t` is called now.
    pub fn name(&self, t: usize) -> Name {
        name_of(t, self.targets[t].names)
    }

    /// Whether the failures of a target may be due to another one.
    pub fn depends(&self, t: usize) -> bool {
        self.targets[t].depends
    }

    /// Whether the fleet file does not have a target now.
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

    /// The anchors of agent `a`, for a fleet file.
    pub fn anchors(&self, a: usize) -> String {
        let is_anchored = self.exceptions.is_anchored.get(a) == Some(&true);
        if is_anchored { format!("\"{}\"", self.name(0)) } else { String::new() }
    }

    /// The entries of all maintenance, for a fleet file.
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

    /// The entries of all targets, for a fleet file.
    pub fn targets(&self) -> Vec<String> {
        let entry = |(t, entry): (usize, &Entry)| {
            let host = if t % 2 == 0 { format!("192.0.2.{t}") } else { format!("t{t}.example") };
            let Entry { interval, down_after, up_after, .. } = entry;
            let was = entry.was.filter(|_| t % 2 == 1).map(|was| name_of(t, was));
            let was = was.map_or(String::new(), |was| format!(r#","was":"{was}""#));
            let depends =
                if entry.depends { format!("\"{}\"", self.name(0)) } else { String::new() };
            let agents =
                (0..AGENTS - self.exceptions.agents_less[t]).map(|a| format!("\"agent-{a}\""));
            let agents = agents.collect::<Vec<String>>().join(",");
            let is_alone = self.exceptions.agents_less[t] == AGENTS - 1;
            let down_when = self.exceptions.down_when[t].filter(|_| !is_alone);
            let down_when = down_when.unwrap_or("\"majority\"");
            format!(
                r#"{{"name":"{}","address":"{host}:80","interval":"{interval}","timeout":"3s","down_after":{down_after},"up_after":{up_after},"depends_on":[{depends}],"down_when":{down_when},"agents":[{agents}]{was}}}"#,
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

fn name_of(t: usize, version: u64) -> Name {
    let name = if version == 0 { format!("t{t}") } else { format!("t{t}-{version}") };
    name.parse().expect("a name")
}

/// The number of a target, by any of its names; `None` for one that is not the operator's.
pub fn number(name: &Name) -> Option<usize> {
    let (number, _) = name.as_str().split_once('-').unwrap_or((name.as_str(), ""));
    number.strip_prefix('t')?.parse().ok()
}

/// The first name of a target.
pub fn first_name(name: &Name) -> Name {
    number(name).map_or(name.clone(), |t| format!("t{t}").parse().expect("a name"))
}
