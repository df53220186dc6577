//! Finds the target that each record of an agent belongs to.
//!
//! A result identifies its target only by name. The address comes from the agent's latest `began`
//! record for that name. An *assignment* is a period in which a target with that name and address
//! was assigned to the agent. Timestamps are unreliable, because clocks can jump and an offline
//! agent can miss edits. They are therefore used only to choose between assignments:
//!
//! - If an assignment includes the result's time, that assignment is used.
//! - Otherwise the previous assignment is used, if its target is still assigned to the agent. In
//!   this case the agent had not yet received the target's new name or address.
//! - Otherwise the next assignment is used, unless the agent merely kept probing a target that was
//!   no longer assigned to it. Results can precede their assignment on a standby manager, and after
//!   a restore.
//!
//! Older releases did not record assignments, so their targets count as assigned to every agent.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::target::{CatalogueTarget, Version};
use super::{Catalogue, NEVER};
use crate::base::units::HostPort;
use crate::model::line::{LineEvidence, Trace};
use crate::model::maintenance::Span;
use crate::model::record::{Body, GapReason, Record};
use crate::model::stats::Spans;
use crate::model::{ByName, Epoch, Failure, FailureKind, Name, Sample, Wall};

/// How long an offline agent is assumed to keep probing an old target after its name has been
/// reused for a new one. During this time, the name in a record could refer to either target, so
/// the address is needed to tell them apart.
const OFFLINE_MAX: Duration = Duration::from_secs(30 * 86_400);
/// Replaces the error of a probe at an address that the target had only in another group.
const FOREIGN_ADDRESS: &str = "the agent has not applied the target's new address";

/// The names that one agent has had in the fleet, each with the period in which it had that name.
#[derive(Debug, Clone, Default)]
pub(crate) struct AgentNames(Vec<(Span, Name)>);

impl AgentNames {
    /// Creates the name history of an agent that has never been renamed.
    pub fn only(name: &Name) -> AgentNames {
        AgentNames(vec![(Span::ALL, name.clone())])
    }

    /// Builds an agent's name history. `former` lists its earlier names, oldest first, each with
    /// the time at which the agent first connected under the next name.
    pub fn new(catalogue: &Catalogue, former: Vec<(Wall, Name)>, current: &Name) -> AgentNames {
        let mut names = Vec::new();
        let mut from = Wall(0);
        for (reconnected, name) in former {
            // The old name is valid until the agent reconnected under its next name, or until the
            // old name was removed from the fleet, whichever came first.
            let presence = catalogue
                .presence(&name)
                .map(|(span, _)| span)
                .filter(|span| span.from < reconnected);
            let valid_until =
                presence.last().map_or(reconnected, |span| span.until.min(reconnected));
            names.push((Span { from, until: valid_until }, name));
            from = valid_until;
        }
        names.push((Span { from, until: NEVER }, current.clone()));
        AgentNames(names)
    }

    pub fn iter(&self) -> impl Iterator<Item = (Span, &Name)> {
        self.0.iter().map(|(span, name)| (*span, name))
    }
}

/// The result of looking up the target that a record belongs to.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Match<'c> {
    Target(&'c CatalogueTarget),
    /// The record's data was removed with `remove --with-data`, and must not be shown anywhere.
    Forgotten,
    /// The record doesn't belong to any target.
    Unassigned,
}

impl<'c> Match<'c> {
    fn target(self) -> Option<&'c CatalogueTarget> {
        match self {
            Match::Target(target) => Some(target),
            Match::Forgotten | Match::Unassigned => None,
        }
    }
}

/// A [`Match`] that does not borrow the catalogue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// The index of the target in the catalogue.
    Target(usize),
    Forgotten,
    Unassigned,
}

/// The outcome for a record, which may depend on when the agent began to probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Attribution {
    outcome: Outcome,
    /// The outcome that applies instead if the agent began to probe at this time or later.
    restarted: Option<(Wall, Outcome)>,
}

impl Attribution {
    fn resolve(self, since: Option<Wall>) -> Outcome {
        let restarted = self.restarted.filter(|(from, _)| since >= Some(*from));
        restarted.map_or(self.outcome, |(_, outcome)| outcome)
    }
}

/// The address at which an agent probes a target, and the time at which the target was assigned.
/// Both come from the `began` record that the agent writes when it starts probing a target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Probing {
    pub address: HostPort,
    /// When the target was assigned to the agent, if known.
    pub since: Option<Wall>,
}

/// A callback that finds the latest `began` record for a target name. An agent writes such a record
/// when it starts probing a target.
type Recall<'r> = dyn FnMut(&Name, &Catalogue) -> Option<Probing> + 'r;

/// A cache entry for one target name. It maps a record's time to the target that the record belongs
/// to.
#[derive(Debug, Clone)]
struct Slot {
    name: Name,
    probing: Probing,
    /// Whether the `probing` field may be outdated. This is set after a gap in the agent's records,
    /// because one of the missing records may have said that the agent started or stopped probing
    /// this target.
    is_doubtful: bool,
    /// The target, if any, that a record with this target name belongs to. This applies to records
    /// that are older than every entry in `later`, or to all records if `later` is empty.
    first: Attribution,
    later: Arc<[(Wall, Attribution)]>,
}

impl Slot {
    fn outcome(&self, at: Wall) -> Outcome {
        let next = self.later.partition_point(|(from, _)| *from <= at);
        let attribution = next.checked_sub(1).map_or(self.first, |index| self.later[index].1);
        attribution.resolve(self.probing.since)
    }
}

/// Determines which target each of an agent's records belongs to. The records must be passed to
/// [`Matcher::observe`] in order.
///
/// Only target names that the catalogue has assigned to the agent are cached, so unknown names use
/// no memory.
#[derive(Debug, Default)]
pub(crate) struct Matcher {
    catalogue: Arc<Catalogue>,
    agent: AgentNames,
    slots: Vec<Slot>,
    slot_indexes: ByName<usize>,
    /// The index in `slots` that was used for the previous record. It saves a lookup in
    /// `slot_indexes` if the next record has the same target name.
    latest_slot: usize,
    /// The epoch and the sequence number of the latest record.
    position: Option<(Epoch, u64)>,
    /// Set only if the latest record is a `began` record, which marks the start of probing a
    /// target. Holds the record's time and the target's previous cache entry. That entry is still
    /// needed to find the target of summarised results from before that time.
    replaced: Option<(Wall, Slot)>,
    /// Whether the latest record is a summary. A summary covers a period of time, so it can include
    /// results for a target whose `began` record (written when probing starts) comes later in the
    /// journal.
    is_in_summary: bool,
}

impl Matcher {
    pub fn new(catalogue: Arc<Catalogue>, agent: AgentNames) -> Matcher {
        Matcher { catalogue, agent, ..Matcher::default() }
    }

    /// Returns whether this matcher was built for `catalogue` and for the agent whose current name
    /// is `agent`.
    pub fn is_for(&self, agent: &Name, catalogue: &Arc<Catalogue>) -> bool {
        let name = self.agent.0.last().map(|(_, name)| name);
        Arc::ptr_eq(&self.catalogue, catalogue) && name == Some(agent)
    }

    pub fn agent_names(&self) -> &AgentNames {
        &self.agent
    }

    /// Returns whether `record` directly follows the previous record, with no records lost in
    /// between.
    pub fn continues(&self, epoch: Epoch, record: &Record) -> bool {
        let expected = self.position.map(|(epoch, seq)| (epoch, seq.saturating_add(1)));
        let is_gap = record.body.gap_reason().is_some_and(|why| why != GapReason::Summarised);
        !is_gap && expected == Some((epoch, record.span().first))
    }

    /// Replaces the catalogue with another version, but keeps the target addresses that were
    /// learned from earlier records.
    pub fn set_catalogue(&mut self, catalogue: &Arc<Catalogue>, agent: AgentNames) {
        self.catalogue = Arc::clone(catalogue);
        self.agent = agent;
        self.replaced = None;
        for index in 0..self.slots.len() {
            let Slot { name, probing, is_doubtful, .. } = self.slots[index].clone();
            self.slots[index] =
                Slot { is_doubtful, ..self.assignments(&name).slot(&name, probing) };
        }
    }

    /// Returns the periods in which `target` was assigned to this agent.
    pub fn assigned(&self, target: &CatalogueTarget) -> Spans {
        self.catalogue.assigned(target, &self.agent)
    }

    /// Processes the next record. `at` is the record's time on the manager's clock.
    ///
    /// The address that an agent probes for a target normally comes from the `began` record, which
    /// the agent writes when it starts probing the target. If the caller started reading after that
    /// record, the address is taken from the target's configuration at around `at`. If that leaves
    /// it unclear which target is meant, `recall` is called to find the `began` record.
    pub fn observe(&mut self, epoch: Epoch, record: &Record, at: Wall, recall: &mut Recall<'_>) {
        if !self.continues(epoch, record) {
            for slot in &mut self.slots {
                slot.is_doubtful = true;
            }
        }
        self.position = Some((epoch, record.seq));
        self.replaced = None;
        self.is_in_summary = matches!(record.body, Body::Summary { .. });

        match &record.body {
            Body::Result(sample) => self.ensure_slot(&sample.target, at, recall),
            Body::Skip { target, .. }
            | Body::Note { target, .. }
            | Body::CheckIn { target, .. } => self.ensure_slot(target, at, recall),
            Body::Line {
                evidence: LineEvidence::Trace(Trace { target: Some(target), .. }),
                ..
            } => self.ensure_slot(target, at, recall),
            Body::Summary { of: summaries, .. } => {
                for summary in summaries {
                    self.ensure_slot(&summary.target, at, recall);
                }
            }
            Body::Began { target, address, resumed, .. } => {
                self.replaced = self.slot(target).map(|slot| (at, slot.clone()));
                self.set_address(target, address, (!resumed).then_some(at));
            }
            Body::Ended { target, address } => self.set_address(target, address, None),
            _ => {}
        }
    }

    /// Returns the address at which the agent is probing the target that it calls `name`.
    pub fn address(&self, name: &Name) -> Option<&HostPort> {
        self.slot(name).map(|slot| &slot.probing.address)
    }

    /// Looks up the target that a record belongs to, given the record's target name and time.
    pub fn find(&self, name: &Name, at: Wall) -> Match<'_> {
        let replaced =
            self.replaced.as_ref().filter(|(until, slot)| at < *until && slot.name == *name);
        let slot = replaced.map(|(_, slot)| slot).or_else(|| self.slot(name));
        let mut outcome = slot.map_or(Outcome::Unassigned, |slot| slot.outcome(at));
        // If a result from a summary record has no match, ignore the target's address and match by
        // name and time alone. A summary can include results from before the record in which the
        // agent reported a new address for the target.
        if self.is_in_summary && slot.is_some() && !matches!(outcome, Outcome::Target(_)) {
            let assignments = self.assignments(name);
            if let Some(assignment) =
                assignments.all.iter().find(|candidate| candidate.span.contains(at))
            {
                outcome = assignment.outcome(at);
            }
        }
        self.to_match(outcome)
    }

    /// Returns the target that a record with this name and time belongs to, if any.
    pub fn target(&self, name: &Name, at: Wall) -> Option<&CatalogueTarget> {
        self.find(name, at).target()
    }

    /// Returns the address at which the agent probes the target that it calls `name`, if known.
    pub fn address_of(&self, name: &Name) -> Option<&HostPort> {
        Some(&self.slot(name)?.probing.address)
    }

    /// Like [`Matcher::target`], but for a result whose address is known.
    pub fn target_at(&self, name: &Name, address: &HostPort, at: Wall) -> Option<&CatalogueTarget> {
        let outcome = match self.slot(name).filter(|slot| slot.probing.address == *address) {
            Some(slot) => slot.outcome(at),
            None => self.assignments(name).at_address(address).attribution(at).outcome,
        };
        self.to_match(outcome).target()
    }

    /// Returns `record` without what the agent found at a [foreign] address, as judged at the time
    /// `at`. A failure there becomes inconclusive, and a certificate is dropped.
    ///
    /// [foreign]: CatalogueTarget::is_foreign_address
    pub fn without_foreign_findings<'r>(&self, record: &'r Record, at: Wall) -> Cow<'r, Record> {
        let Body::Result(sample) = &record.body else { return Cow::Borrowed(record) };
        if sample.failure.is_none() && sample.tls.is_none() {
            return Cow::Borrowed(record);
        }
        let probed = self.target(&sample.target, at).zip(self.address(&sample.target));
        if !probed.is_some_and(|(target, address)| target.is_foreign_address(address, at)) {
            return Cow::Borrowed(record);
        }
        let inconclusive = Failure { why: FailureKind::Local, text: FOREIGN_ADDRESS.to_string() };
        let failure = sample.failure.is_some().then_some(inconclusive);
        let sample = Sample { failure, network: None, tls: None, ..sample.clone() };
        Cow::Owned(Record { seq: record.seq, at: record.at, body: Body::Result(sample) })
    }

    fn to_match(&self, outcome: Outcome) -> Match<'_> {
        match outcome {
            Outcome::Target(index) => Match::Target(&self.catalogue.targets[index]),
            Outcome::Forgotten => Match::Forgotten,
            Outcome::Unassigned => Match::Unassigned,
        }
    }

    fn slot(&self, name: &Name) -> Option<&Slot> {
        let latest = self.slots.get(self.latest_slot).filter(|slot| slot.name == *name);
        latest.or_else(|| Some(&self.slots[*self.slot_indexes.get(name)?]))
    }

    /// Creates or refreshes the cache entry for the target called `name`.
    ///
    /// The entry needs the address that the agent was probing. The address is normally inferred
    /// from the history of fleet changes. If that history is ambiguous, `recall` is called to look
    /// up the address.
    fn ensure_slot(&mut self, name: &Name, at: Wall, recall: &mut Recall<'_>) {
        if let Some(&index) = self.slot_indexes.get(name) {
            self.latest_slot = index;
            if !self.slots[index].is_doubtful {
                return;
            }
        }
        let assignments = self.assignments(name);
        let Some(nearest) = assignments.nearest(at) else { return };
        let recalled = if assignments.is_ambiguous(nearest, at) {
            recall(name, &self.catalogue)
        } else {
            None
        };
        let inferred = Probing { address: nearest.version.state.address.clone(), since: None };
        let slot = assignments.slot(name, recalled.unwrap_or(inferred));
        self.store(slot);
    }

    /// Records that the agent probes the target `name` at `address`, starting at time `since`. If
    /// `since` is `None` and the address is unchanged, the previous start time is kept.
    fn set_address(&mut self, name: &Name, address: &HostPort, since: Option<Wall>) {
        let known = self.slot(name).filter(|slot| slot.probing.address == *address);
        let since = since.or(known.and_then(|slot| slot.probing.since));
        let probing = Probing { address: address.clone(), since };
        // Every pause ends and restarts the probing, so don't go through all edits each time.
        if let Some(slot) = known.filter(|slot| slot.first.outcome != Outcome::Unassigned) {
            return self.store(Slot { probing, is_doubtful: false, ..slot.clone() });
        }
        let assignments = self.assignments(name);
        if !assignments.all.is_empty() {
            let slot = assignments.slot(name, probing);
            self.store(slot);
        }
    }

    fn store(&mut self, slot: Slot) {
        let index = *self.slot_indexes.entry(slot.name.clone()).or_insert(self.slots.len());
        self.latest_slot = index;
        if index == self.slots.len() {
            self.slots.push(slot);
        } else {
            self.slots[index] = slot;
        }
    }

    /// Collects the periods in which any target called `name` was assigned to this agent,
    /// regardless of the target's address.
    ///
    /// Older releases didn't record assignments, so a target is assumed to have been assigned to
    /// this agent at any time before the catalogue was created.
    fn assignments(&self, name: &Name) -> Assignments<'_> {
        let catalogue = &*self.catalogue;
        let before_catalogue = Span { from: Wall(0), until: catalogue.started() };
        let mut all = Vec::new();
        for &index in catalogue.by_name.get(name).into_iter().flatten() {
            let target = &catalogue.targets[index];
            for version in target.versions.iter().filter(|version| version.state.name == *name) {
                if before_catalogue.contains(version.span.from) {
                    let span = Span {
                        until: version.span.until.min(before_catalogue.until),
                        ..version.span
                    };
                    all.push(Assignment { index, target, version, span });
                }
                for span in catalogue.assigned_in(version, &self.agent) {
                    all.push(Assignment { index, target, version, span });
                }
            }
        }
        all.sort_by_key(|assignment| (assignment.span.until, assignment.span.from));
        let mut assigned = BTreeMap::new();
        for assignment in &all {
            assigned.entry(assignment.index).or_insert_with(|| self.assigned(assignment.target));
        }
        Assignments { catalogue, all, assigned }
    }
}

/// A period in which one version of a target's configuration was assigned to an agent.
struct Assignment<'c> {
    /// The index of `target` in the catalogue.
    index: usize,
    target: &'c CatalogueTarget,
    version: &'c Version,
    span: Span,
}

impl Assignment<'_> {
    /// Returns the target that a record with timestamp `at` belongs to, or `Forgotten` if the
    /// target's data from that time was removed.
    fn outcome(&self, at: Wall) -> Outcome {
        if self.version.is_forgotten || self.target.version_at(at).is_forgotten {
            return Outcome::Forgotten;
        }
        Outcome::Target(self.index)
    }
}

/// The periods in which an agent was assigned a target with a given name, oldest first.
struct Assignments<'m> {
    catalogue: &'m Catalogue,
    all: Vec<Assignment<'m>>,
    /// When each of these targets was assigned to the agent under any name, by its index.
    assigned: BTreeMap<usize, Spans>,
}

impl<'m> Assignments<'m> {
    /// Returns the latest assignment (a period in which the agent was assigned a target with this
    /// name) that began at or before `at`. If all assignments began later, returns the earliest
    /// one.
    fn nearest(&self, at: Wall) -> Option<&Assignment<'m>> {
        self.all.iter().rfind(|assignment| assignment.span.from <= at).or(self.all.first())
    }

    /// Returns whether a result at time `at` might belong to an assignment other than `nearest`. An
    /// assignment is a period in which the agent was configured to probe a target with this name.
    /// If this returns `true`, the caller must use the probed address to pick the right assignment.
    fn is_ambiguous(&self, nearest: &Assignment<'_>, at: Wall) -> bool {
        let recent =
            Span { from: at.before(OFFLINE_MAX), until: at.after(Duration::from_secs(60)) };
        let mut others = self.all.iter().filter(|other| other.index != nearest.index);
        let may_be_claimed =
            !nearest.span.contains(at) && self.all.iter().any(|next| at < next.span.from);
        may_be_claimed || others.any(|other| other.span.overlap(recent).is_some())
    }

    /// Builds a table that maps a record's time to the target that `name` referred to at that time.
    /// With the table, finding a record's target takes only one lookup.
    fn slot(&self, name: &Name, probing: Probing) -> Slot {
        // Collect the periods in which each target was assigned to the agent, and in which each of
        // its configurations applied. The target that a record belongs to can only change at the
        // start or end of one of these periods.
        let mut spans: Vec<Span> = self.all.iter().map(|assignment| assignment.span).collect();
        for (index, assigned) in &self.assigned {
            let versions = &self.catalogue.targets[*index].versions;
            spans.extend(versions.iter().map(|version| version.span).chain(assigned.iter()));
        }
        let mut times: Vec<Wall> = spans.iter().flat_map(|span| [span.from, span.until]).collect();
        times.retain(|at| Wall(0) < *at && *at < NEVER);
        times.sort_unstable();
        times.dedup();

        let at_address = self.at_address(&probing.address);
        let first = at_address.attribution(Wall(0));
        let mut later: Vec<(Wall, Attribution)> = Vec::new();
        for at in times {
            let attribution = at_address.attribution(at);
            if attribution != later.last().map_or(first, |(_, last)| *last) {
                later.push((at, attribution));
            }
        }
        Slot { name: name.clone(), probing, is_doubtful: false, first, later: later.into() }
    }

    fn at_address(&self, address: &HostPort) -> AddressAssignments<'_> {
        let mut matching = Vec::new();
        let mut earliest = NEVER;
        for assignment in self.all.iter().rev() {
            if assignment.version.state.address == *address {
                earliest = earliest.min(assignment.span.from);
                matching.push((earliest, assignment));
            }
        }
        matching.reverse();
        AddressAssignments { named: self, matching }
    }
}

/// The assignments of one name and one address.
struct AddressAssignments<'a> {
    named: &'a Assignments<'a>,
    /// The assignments in the order of their ends. Each is paired with the earliest start of itself
    /// and those that follow, which tells a search when to stop.
    matching: Vec<(Wall, &'a Assignment<'a>)>,
}

impl AddressAssignments<'_> {
    /// Decides which target a record at time `at` belongs to, using the rules in the module
    /// documentation.
    fn attribution(&self, at: Wall) -> Attribution {
        let always = |outcome| Attribution { outcome, restarted: None };
        if let Some(outcome) = self.migrated_outcome(at) {
            return always(outcome);
        }
        let ended_count = self.matching.partition_point(|(_, it)| it.span.until <= at);
        let (ended, unfinished) = self.matching.split_at(ended_count);
        let mut reachable = unfinished.iter().take_while(|(earliest, _)| *earliest <= at);
        if let Some((_, current)) = reachable.find(|(_, it)| it.span.contains(at)) {
            return always(current.outcome(at));
        }

        let next = unfinished.first().map(|(_, next)| next.outcome(at));
        let Some((_, previous)) = ended.last() else {
            return always(next.unwrap_or(Outcome::Unassigned));
        };
        if self.named.assigned[&previous.index].contains(at) {
            return always(previous.outcome(at));
        }
        // Attribute the record to the next assignment only if the agent started probing after the
        // previous assignment ended. Otherwise the agent was merely still probing a target that was
        // no longer assigned to it.
        let is_forgotten = previous.version.is_forgotten;
        Attribution {
            outcome: if is_forgotten { Outcome::Forgotten } else { Outcome::Unassigned },
            restarted: next.map(|next| (previous.span.until, next)),
        }
    }

    /// Finds the target for a record that is older than the catalogue. The candidates are the
    /// targets that were migrated from an older release and have the name given in the record.
    ///
    /// The addresses that the candidates had at the time of the record may be unknown, so the
    /// address serves only as a tie-breaker.
    ///
    /// Returns `None` if the record is not older than the catalogue, or if there is no candidate
    /// that was still in the fleet. The ordinary rules then apply.
    fn migrated_outcome(&self, at: Wall) -> Option<Outcome> {
        let Assignments { catalogue, all, .. } = self.named;
        if !catalogue.predates(at) {
            return None;
        }
        let is_migrated = |assignment: &&Assignment<'_>| catalogue.predates(assignment.span.from);
        let by_time = first_unfinished(all.iter().filter(is_migrated), at)?;
        if by_time.version.is_forgotten {
            return Some(Outcome::Forgotten);
        }
        let by_address = self.matching.iter().map(|(_, it)| *it).filter(is_migrated);
        let chosen = first_unfinished(by_address, at).unwrap_or(by_time);
        let is_removed = chosen.target.version_at(at).span.until <= at;
        if is_removed && !chosen.version.is_forgotten { None } else { Some(chosen.outcome(at)) }
    }
}

/// Returns the first of `assignments` that ends after `at`, or the last one if they have all ended.
fn first_unfinished<'a, 'm>(
    assignments: impl Iterator<Item = &'a Assignment<'m>> + Clone,
    at: Wall,
) -> Option<&'a Assignment<'m>> {
    assignments.clone().find(|assignment| at < assignment.span.until).or_else(|| assignments.last())
}

#[cfg(test)]
mod tests {
    use super::super::tests::{catalogue, name};
    use super::*;

    #[test]
    fn the_restarts_after_pauses_share_one_table() {
        let (a, address) = (name("a"), "h:1".parse().unwrap());
        let edits = ["a 1", "a 1 paused=true"].repeat(10);
        let mut matcher = Matcher::new(catalogue(&edits), AgentNames::only(&name("x")));
        matcher.set_address(&a, &address, Some(Wall(1_000)));
        let table = Arc::clone(&matcher.slots[0].later);

        for paused_at in (2_000..20_000).step_by(2_000) {
            let is_found = |matcher: &Matcher| {
                [-1, 500, 1_000]
                    .map(|ms| matcher.target(&a, Wall(paused_at).offset_by(ms)).is_some())
            };
            // A result during the pause counts only if the agent has already begun again.
            assert_eq!(is_found(&matcher), [true, false, true]);
            matcher.set_address(&a, &address, Some(Wall(paused_at + 400)));
            assert_eq!(is_found(&matcher), [true, true, true]);
            assert!(Arc::ptr_eq(&table, &matcher.slots[0].later));
        }
    }
}
