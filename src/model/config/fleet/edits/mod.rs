//! How the fleet was before. A result is judged by the rules that held when it was measured, so the fleet
//! remembers its edits.
//!
//! Each edit that decides anything is a line of JSON: what was otherwise until then, in the words of the
//! fleet file. Going back from now, line by line, gives the fleet of any time. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use super::rules::rules;
use super::{Contact, Defaults, Fleet, FleetAgent, FleetTarget, Settings};
use crate::base::text::replace_words;
use crate::base::units::HostPort;
use crate::model::config::parse_context::parse;
use crate::model::config::schema::{Entry, Keys, to_json_line};
use crate::model::config::{AGENTS_MAX, MAINTENANCE_MAX, TARGETS_MAX};
use crate::model::maintenance::{Maintenance, Span, TargetAndGroup};
use crate::model::{ByName, Name, Rules, Until, Versioned, Wall, Want};

/// What a name means that is forgotten with all that was measured.
pub(super) const FORGOTTEN: &str = "forgotten-with-its-data";
/// The lines may take so many bytes, and as many more for each target. Then the oldest ones go.
const TEXT_BYTES_MIN: usize = 64 << 10;
const TEXT_BYTES_EACH: usize = 200;

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Edits {
    /// All lines, the oldest first.
    pub text: String,
    /// When the last edit came.
    pub latest: Wall,
    pub names: NameHistory,
    /// Which targets have other names since the fleet before.
    pub renamed: Vec<Renamed>,
    /// By their names of now: the targets that were otherwise, each time with its end, the oldest first.
    targets: ByName<Vec<(Wall, FleetTarget)>>,
    defaults: Vec<(Wall, Settings)>,
    /// By agent, and by their names of now.
    anchors: HashMap<Name, Vec<(Wall, Vec<Name>)>>,
    pub maintenance: Vec<(Wall, Vec<Maintenance>)>,
    /// The rules of the fleet's targets, worked out once for all that are alike.
    rules: HashMap<Alike, Versioned<Rules>>,
}

/// What targets with the same rules at all times have in common. One that was edited is like no other.
type Alike = (Settings, Want, Option<Name>);

#[derive(Debug, Clone, PartialEq, Default)]
struct Edit {
    until: Wall,
    defaults: Option<Defaults>,
    /// Those that were otherwise, or have left.
    targets: Vec<FleetTarget>,
    /// Those that had other anchors.
    agents: Vec<FleetAgent>,
    maintenance: Option<Vec<Maintenance>>,
    renamed: Vec<Renamed>,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Renamed {
    pub was: Name,
    pub is: Name,
}

impl Entry for Edit {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.number("until", &mut self.until.0, 0..=u64::MAX);
        keys.key(
            "defaults",
            &mut self.defaults,
            |spot| Some(spot.entry::<Defaults>()),
            to_json_line,
        );
        keys.entries("targets", &mut self.targets, TARGETS_MAX);
        keys.entries("agents", &mut self.agents, AGENTS_MAX);
        keys.entries("maintenance", &mut self.maintenance, MAINTENANCE_MAX);
        keys.entries("renamed", &mut self.renamed, TARGETS_MAX);
    }
}

impl Entry for Renamed {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["was", "is"]);
        keys.text("was", &mut self.was, "a name in quotes");
        keys.text("is", &mut self.is, "a name in quotes");
    }
}

impl Edit {
    /// What differs between two fleets, as far as it decides anything.
    fn between(before: &Fleet, now: &Fleet, until: Wall) -> Edit {
        let listed = by_name(now);
        let was_otherwise = |was: &&FleetTarget| {
            listed.get(&was.name).is_none_or(|is| **is != **was && decisive(is) != decisive(was))
        };
        let settings = |fleet: &Fleet| judging(fleet.defaults.settings);
        let defaults = Defaults { settings: settings(before), ..Defaults::default() };
        Edit {
            until,
            defaults: Some(defaults).filter(|was| was.settings != settings(now)),
            targets: before.targets.iter().filter(was_otherwise).map(decisive).collect(),
            agents: with_other_anchors(before, now),
            maintenance: Some(windows(before)).filter(|was| *was != windows(now)),
            renamed: renamed(before, now),
        }
    }
}

pub(super) fn by_name(fleet: &Fleet) -> HashMap<&Name, &FleetTarget> {
    fleet.targets.iter().map(|target| (&target.name, target)).collect()
}

/// Those of a target's settings that become its rules.
fn judging(settings: Settings) -> Settings {
    Settings { timeout: None, retries: None, retry_interval: None, ..settings }
}

/// What of a target decides its past.
fn decisive(target: &FleetTarget) -> FleetTarget {
    FleetTarget {
        settings: judging(target.settings),
        want: target.want,
        depends_on: target.depends_on.clone(),
        group: target.group.clone(),
        ..FleetTarget::at(target.name.clone(), target.full_address())
    }
}

/// The agents whose anchors were otherwise, each with nothing but those.
fn with_other_anchors(before: &Fleet, now: &Fleet) -> Vec<FleetAgent> {
    let anchored = before.anchored().chain(now.anchored());
    let mut agents: BTreeSet<&Name> = anchored.map(|agent| &agent.name).collect();
    agents.retain(|agent| before.anchors_of(agent) != now.anchors_of(agent));
    let as_before = |agent: &Name| FleetAgent {
        anchors: before.anchors_of(agent).to_vec(),
        ..FleetAgent::new(agent.clone(), Contact::DialsIn)
    };
    agents.into_iter().map(as_before).collect()
}

fn windows(fleet: &Fleet) -> Vec<Maintenance> {
    let all = fleet.maintenance.iter().cloned();
    all.map(|window| Maintenance { comment: None, clock: None, ..window }).collect()
}

/// Which targets have other names: those of which the file says so, and each that is the only one of its agents to
/// leave an address while only one comes there, of which the same is expected.
fn renamed(before: &Fleet, now: &Fleet) -> Vec<Renamed> {
    let (known, listed) = (by_name(before), by_name(now));
    // What a target was called counts when that is new there.
    let earlier: HashSet<&Name> = before.targets.iter().filter_map(|of| of.was.as_ref()).collect();
    let said = now.targets.iter().filter_map(|of| Some((&of.name, of.was.as_ref()?)));
    let said: HashMap<&Name, &Name> = said.filter(|(_, was)| !earlier.contains(was)).collect();
    // It may have left long ago.
    let is_it = |was: &Name| known.contains_key(was) || !listed.contains_key(was);
    let all = said.iter().filter(|(_, was)| is_it(was)).map(|(is, was)| (*was, *is));
    let mut all: BTreeMap<&Name, &Name> = all.collect();
    // Who has left an address, and who is new there.
    let mut moves: HashMap<_, [Vec<&FleetTarget>; 2]> = HashMap::new();
    for of in &before.targets {
        if !listed.contains_key(&of.name) && !all.contains_key(&of.name) {
            moves.entry(place(of)).or_default()[0].push(of);
        }
    }
    for of in &now.targets {
        if !known.contains_key(&of.name) && !said.contains_key(&of.name) {
            moves.entry(place(of)).or_default()[1].push(of);
        }
    }
    for [left, new] in moves.into_values() {
        match (&left[..], &new[..]) {
            ([was], [is]) if expected(was) == expected(is) => _ = all.insert(&was.name, &is.name),
            _ => {}
        }
    }
    all.into_iter().map(|(was, is)| Renamed { was: was.clone(), is: is.clone() }).collect()
}

/// Many sites have the same private addresses: another agent is in another place.
fn place(of: &FleetTarget) -> (&HostPort, Option<&Name>) {
    (&of.address, of.probers().and_then(|agents| agents.first()))
}

/// What tells two services at one address apart.
fn expected(of: &FleetTarget) -> impl PartialEq {
    (of.want, &of.exchange.script, &of.kind)
}

/// What names of targets meant before.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct NameHistory {
    /// Until when a name meant which target, by its name of now: the earliest first.
    meanings: ByName<Vec<(Wall, Name)>>,
}

impl NameHistory {
    /// What a target is called now that was called so `then`.
    pub fn now<'n>(&'n self, name: &'n Name, then: Wall) -> &'n Name {
        let mut meanings = self.meanings.get(name).into_iter().flatten();
        meanings.find(|(until, _)| then < *until).map_or(name, |(_, is)| is)
    }

    /// What a name means that no target has any more.
    pub fn latest(&self, name: &Name) -> Option<&Name> {
        self.meanings.get(name)?.last().map(|(_, is)| is)
    }

    /// Whether a name of then is forgotten by now.
    pub fn has_forgotten(&self, name: &Name, then: Wall) -> bool {
        self.now(name, then).as_str() == FORGOTTEN
    }

    /// A text of then without forgotten names.
    pub fn cut(&self, text: &str, then: Wall) -> String {
        let is_gone = |name: Name| self.has_forgotten(&name, then);
        replace_words(text, |word| word.parse().is_ok_and(is_gone).then_some("…"))
    }

    /// Adds an edit from before all others. A name that nobody has any more means the same target for ever, as
    /// agents that were away go on using it.
    fn add(&mut self, renamed: Vec<Renamed>, until: Wall, is_listed: impl Fn(&Name) -> bool) {
        let meaning = |Renamed { was, is }: Renamed| {
            let is_in_use = self.meanings.contains_key(&was) || is_listed(&was);
            let is = self.now(&is, until).clone();
            (was, (if is_in_use { until } else { Wall::LAST }, is))
        };
        // Two may swap their names.
        let meanings: Vec<_> = renamed.into_iter().map(meaning).collect();
        for (was, meaning) in meanings {
            prepend(self.meanings.entry(was).or_default(), meaning);
        }
    }
}

/// What something was directly before `end`, unless it is still so.
fn before<T>(end: Wall, earlier: &[(Wall, T)]) -> Option<&T> {
    earlier.get(earlier.partition_point(|(until, _)| *until < end)).map(|(_, was)| was)
}

/// Most lists have a single item, so they get no room for more.
fn prepend<T>(list: &mut Vec<T>, item: T) {
    list.reserve_exact(1);
    list.insert(0, item);
}

fn text_of(edit: &Edit) -> String {
    to_json_line(edit).replace('\n', " ") + "\n"
}

impl Edits {
    /// Reads lines about the past of `fleet`. Damaged ones are skipped.
    pub fn read(text: String, fleet: &Fleet, now: Wall) -> Edits {
        let mut edits = Edits { text, ..Edits::default() };
        let lines = edits.text.lines();
        let all = lines.filter_map(|line| parse(line.as_bytes(), |spot| spot.entry::<Edit>()).ok());
        let mut all: Vec<Edit> = all.collect();
        // The clock may have been set back: whatever is in force has begun.
        all.iter_mut().for_each(|edit| edit.until = edit.until.min(now));
        edits.latest = all.last().map(|edit| edit.until).unwrap_or_default();
        let listed: HashSet<&Name> = fleet.targets.iter().map(|target| &target.name).collect();
        for Edit { until, defaults, targets, agents, maintenance, renamed } in all.into_iter().rev()
        {
            edits.names.add(renamed, until, |name| listed.contains(name));
            let just_before = until.before(Duration::from_millis(1));
            for target in targets {
                let name = edits.names.now(&target.name, just_before).clone();
                prepend(edits.targets.entry(name).or_default(), (until, target));
            }
            for FleetAgent { name, anchors, .. } in agents {
                let anchors = anchors.iter().map(|was| edits.names.now(was, just_before).clone());
                prepend(edits.anchors.entry(name).or_default(), (until, anchors.collect()));
            }
            edits.defaults.extend(defaults.map(|was| (until, was.settings)));
            edits.maintenance.extend(maintenance.map(|was| (until, was)));
        }
        edits.defaults.reverse();
        edits.maintenance.reverse();
        let mut seen = HashMap::new();
        for target in fleet.targets.iter().filter(|_| edits.latest > Wall(0)) {
            if !edits.rules.contains_key(&edits.alike(target)) {
                let rules = edits.work_out_rules(fleet, target, &mut seen);
                edits.rules.insert(edits.alike(target), rules);
            }
        }
        edits
    }

    fn alike(&self, target: &FleetTarget) -> Alike {
        let own = (target.kind.is_heartbeat() || self.targets.contains_key(&target.name))
            .then(|| target.name.clone());
        (judging(target.settings), target.want, own)
    }

    /// The rules of a target of `fleet`, now and before. Equal ones share their memory with those `seen` already.
    fn work_out_rules(
        &self,
        fleet: &Fleet,
        target: &FleetTarget,
        seen: &mut HashMap<Rules, Arc<Rules>>,
    ) -> Versioned<Rules> {
        let own = self.targets.get(&target.name).map_or(&[][..], |all| all);
        let ends = own.iter().map(|was| was.0).chain(self.defaults.iter().map(|was| was.0));
        let (now, mut earlier) = (fleet.rules_of(target), Vec::<Until<Rules>>::new());
        for end in ends.collect::<BTreeSet<Wall>>().into_iter().rev() {
            let target = before(end, own).unwrap_or(target);
            let usual = before(end, &self.defaults).unwrap_or(&fleet.defaults.settings);
            let was = rules(target.effective_settings(*usual), target.want);
            if was != earlier.last().map_or(now, |(_, later)| **later) {
                earlier.push((end, Arc::clone(seen.entry(was).or_insert_with(|| was.into()))));
            }
        }
        earlier.reverse();
        Versioned::new(now, earlier)
    }

    /// Without what else was otherwise, as for a trial of other rules.
    pub fn only_names(&self) -> Edits {
        Edits { latest: self.latest, names: self.names.clone(), ..Edits::default() }
    }

    /// What a target of now was called then, and which group it was in.
    pub fn was<'n>(&'n self, is: TargetAndGroup<'n>, then: Wall) -> TargetAndGroup<'n> {
        let mut earlier = self.targets.get(is.0).into_iter().flatten();
        let was = earlier.find(|(until, _)| then < *until);
        was.map_or(is, |(_, was)| (&was.name, was.group.as_ref()))
    }
}

impl Fleet {
    /// Its edits, if it comes into force at `now`, after the fleet `before`.
    pub fn edits_since(&self, before: &Fleet, now: Wall) -> Edits {
        let until = now.max(before.edits.latest.after(Duration::from_millis(1)));
        let edit = Edit::between(before, self, until);
        let mut text = before.edits.text.clone();
        if edit != (Edit { until, ..Edit::default() }) {
            text += &text_of(&edit);
        }
        let room = TEXT_BYTES_MIN + TEXT_BYTES_EACH * self.targets.len();
        if text.len() > room {
            let surplus = text.len() - room;
            let ends = text.as_bytes()[surplus..].iter().position(|byte| *byte == b'\n');
            text.drain(..=surplus + ends.unwrap_or_default());
        }
        Edits { renamed: edit.renamed, ..Edits::read(text, self, now) }
    }

    /// Its edits, if what was called so until now is forgotten.
    pub fn forget(&self, names: &[Name], now: Wall) -> Edits {
        let until = now.max(self.edits.latest).after(Duration::from_millis(1));
        let is: Name = FORGOTTEN.parse().expect("a valid name");
        let renamed = names.iter().map(|was| Renamed { was: was.clone(), is: is.clone() });
        let edit = Edit { until, renamed: renamed.collect(), ..Edit::default() };
        Edits::read(self.edits.text.clone() + &text_of(&edit), self, until)
    }

    pub fn rules_over_time(&self, target: &FleetTarget) -> Versioned<Rules> {
        let known = self.edits.rules.get(&self.edits.alike(target)).cloned();
        known.unwrap_or_else(|| self.edits.work_out_rules(self, target, &mut HashMap::new()))
    }

    /// Targets that have left, and whose failures were the cause of others': parents and anchors.
    pub fn former_causes(&self) -> Vec<&FleetTarget> {
        let edited = self.targets.iter().filter(|of| self.edits.targets.contains_key(&of.name));
        let parents = edited.flat_map(|target| self.dependencies(target)).map(|(parent, _)| parent);
        let anchors = self.edits.anchors.values().flatten().flat_map(|(_, anchors)| anchors);
        let causes: BTreeSet<&Name> = parents.chain(anchors).collect();
        let left = causes.into_iter().filter(|cause| self.target(cause).is_none());
        left.filter_map(|name| Some(&self.edits.targets.get(name)?.last()?.1)).collect()
    }

    fn anchored(&self) -> impl Iterator<Item = &FleetAgent> {
        self.agents.iter().chain(&self.invited).filter(|agent| !agent.anchors.is_empty())
    }

    pub fn anchors_of(&self, agent: &Name) -> &[Name] {
        self.anchored().find(|known| known.name == *agent).map_or(&[], |known| &known.anchors)
    }

    /// When an agent had anchors, and which: the earliest first.
    pub fn anchors_over_time(&self, agent: &Name) -> Vec<(Span, &[Name])> {
        let earlier = self.edits.anchors.get(agent).into_iter().flatten();
        let eras = eras(earlier.map(|(until, was)| (*until, &was[..])), self.anchors_of(agent));
        eras.filter(|(_, anchors)| !anchors.is_empty()).collect()
    }

    /// What a target depends on, by name, and when: also what it did before.
    pub fn dependencies<'f>(&'f self, target: &'f FleetTarget) -> Vec<(&'f Name, Span)> {
        let earlier = self.edits.targets.get(&target.name).into_iter().flatten();
        let mut all = Vec::<(&Name, Span)>::new();
        for (Span { from, until }, was) in eras(earlier.map(|(until, was)| (*until, was)), target) {
            for name in &was.depends_on {
                let name = self.edits.names.now(name, until.before(Duration::from_millis(1)));
                match all.iter_mut().find(|(known, span)| *known == name && span.until == from) {
                    Some((_, span)) => span.until = until,
                    None => all.push((name, Span { from, until })),
                }
            }
        }
        all
    }

    pub fn maintenance_at(&self, then: Wall) -> &[Maintenance] {
        let mut earlier = self.edits.maintenance.iter();
        earlier.find(|(until, _)| then < *until).map_or(&self.maintenance, |(_, was)| was)
    }

    /// The maintenance of each time, the earliest first.
    pub fn maintenance_over_time(&self) -> impl Iterator<Item = (Span, &[Maintenance])> {
        let earlier = self.edits.maintenance.iter().map(|(until, was)| (*until, &was[..]));
        eras(earlier, &self.maintenance[..])
    }
}

/// When something was so, out of what it was until each edit, and what it is now.
fn eras<T>(earlier: impl Iterator<Item = (Wall, T)>, now: T) -> impl Iterator<Item = (Span, T)> {
    let mut from = Wall(0);
    let all = earlier.chain([(Span::ALL.until, now)]);
    all.map(move |(until, was)| (Span { from: std::mem::replace(&mut from, until), until }, was))
}

#[cfg(test)]
mod tests;
