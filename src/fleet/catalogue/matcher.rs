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
use std::sync::Arc;
use std::time::Duration;

use super::Catalogue;
use super::target::{CatalogueTarget, Version};
use crate::base::sort::CompactSort;
use crate::base::units::HostPort;
use crate::model::maintenance::Span;
use crate::model::record::{Body, GapReason, Record};
use crate::model::stats::Spans;
use crate::model::{ByName, Epoch, Failure, FailureKind, Name, Sample, Wall};

/// How long an offline agent is assumed to keep probing an old target after its name has been
/// reused for a new one. During this time, the name in a record could refer to either target, so
/// the address is needed to tell them apart.
const OFFLINE_MAX: Duration = Duration::from_hours(30 * 24);
/// Replaces the error of a probe at an address that the target had only in another group.
const FOREIGN_ADDRESS: &str = "the agent has not applied the target's new address";

/// The names that one agent has had in the fleet, each with the period in which it had that name.
#[derive(Debug, Clone, Default)]
pub struct AgentNames(Vec<(Span, Name)>);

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
            let last = catalogue.presence(&name).filter(|(span, _)| span.from < reconnected).last();
            let valid_until = last.map_or(reconnected, |(span, _)| span.until.min(reconnected));
            names.push((Span { from, until: valid_until }, name));
            from = valid_until;
        }
        names.push((Span::starting_at(from), current.clone()));
        AgentNames(names)
    }

    pub fn iter(&self) -> impl Iterator<Item = (Span, &Name)> {
        self.0.iter().map(|(span, name)| (*span, name))
    }
}

/// The result of looking up the target that a record belongs to.
#[derive(Debug, Clone, Copy)]
pub enum Match<'c> {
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

/// The address at which an agent probes a target, and the time at which the target was assigned.
/// Both come from the `began` record that the agent writes when it starts probing a target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Probing {
    pub address: HostPort,
    /// When the target was assigned to the agent, if known.
    pub since: Option<Wall>,
}

/// A callback that finds the latest `began` record for a target name. An agent writes such a record
/// when it starts probing a target.
type Recall<'r> = dyn FnMut(&Name, &Catalogue) -> Option<Probing> + 'r;

/// What is known about one target name.
#[derive(Debug, Clone)]
struct Slot {
    name: Name,
    probing: Probing,
    /// Whether the `probing` field may be outdated. This is set after a gap in the agent's records,
    /// because one of the missing records may have said that the agent started or stopped probing
    /// this target.
    is_uncertain: bool,
    assignments: Arc<[Assignment]>,
}

/// Determines which target each of an agent's records belongs to. The records must be passed to
/// [`Matcher::observe`] in order.
///
/// Only target names that the catalogue has assigned to the agent are cached, so unknown names use
/// no memory.
#[derive(Debug, Default)]
pub struct Matcher {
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
            self.slots[index].assignments = self.collect_assignments(&self.slots[index].name);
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
                slot.is_uncertain = true;
            }
        }
        self.position = Some((epoch, record.seq));
        self.replaced = None;
        self.is_in_summary = matches!(record.body, Body::Summary { .. });

        match &record.body {
            Body::Result(sample) => self.ensure_slot(&sample.target, at, recall),
            Body::Skip { .. } | Body::Clock { .. } => {
                if let Some(target) = record.body.target() {
                    self.ensure_slot(target, at, recall);
                }
            }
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
        let Some(slot) = slot else { return Match::Unassigned };
        let found = self.attribute(&slot.assignments, &slot.probing, at);
        // If a result from a summary record has no match, ignore the target's address and match by
        // name and time alone. A summary can include results from before the record in which the
        // agent reported a new address for the target.
        if self.is_in_summary
            && found.target().is_none()
            && let Some(current) = current(&slot.assignments, at).next()
        {
            return current.to_match(&self.catalogue, at);
        }
        found
    }

    /// Returns the target that a record with this name and time belongs to, if any.
    pub fn target(&self, name: &Name, at: Wall) -> Option<&CatalogueTarget> {
        self.find(name, at).target()
    }

    /// Returns the first time after `at` at which the fleet was edited or the agent renamed. Until then, a
    /// name stands for the same target, with the same settings.
    pub fn next_edit(&self, at: Wall) -> Wall {
        let dates = &self.catalogue.dates;
        let edit = dates.get(dates.partition_point(|date| *date <= at)).copied();
        let renames = self.agent.iter().map(|(span, _)| span.until).filter(|until| *until > at);
        renames.fold(edit.unwrap_or(Wall::ONGOING), Wall::min)
    }

    /// Like [`Matcher::target`], but for a result whose address is known.
    pub fn target_at(&self, name: &Name, address: &HostPort, at: Wall) -> Option<&CatalogueTarget> {
        let probing = Probing { address: address.clone(), since: self.since(name, address) };
        self.attribute(&self.assignments(name), &probing, at).target()
    }

    /// Returns `record` without what the agent found at a [foreign] address, as judged at the time
    /// `at`. A failure there becomes inconclusive, and a certificate is dropped.
    ///
    /// [foreign]: CatalogueTarget::is_foreign_address
    pub fn without_foreign_findings<'r>(&self, record: &'r Record, at: Wall) -> Cow<'r, Record> {
        let Body::Result(sample) = &record.body else { return Cow::Borrowed(record) };
        if sample.failure.is_none() && sample.tls.is_none() && sample.other_server.is_none() {
            return Cow::Borrowed(record);
        }
        let probed = self.target(&sample.target, at).zip(self.address(&sample.target));
        if !probed.is_some_and(|(target, address)| target.is_foreign_address(address, at)) {
            return Cow::Borrowed(record);
        }
        let inconclusive = Failure { why: FailureKind::Local, text: FOREIGN_ADDRESS.to_string() };
        let failure = sample.failure.is_some().then_some(inconclusive);
        let sample =
            Sample { failure, network: None, other_server: None, tls: None, ..sample.clone() };
        Cow::Owned(Record { seq: record.seq, at: record.at, body: Body::Result(sample) })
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
            if !self.slots[index].is_uncertain {
                return;
            }
        }
        let assignments = self.assignments(name);
        // Prefer the latest assignment that has begun.
        let begun = assignments.iter().rfind(|assignment| assignment.span.from <= at);
        let Some(nearest) = begun.or(assignments.first()) else { return };
        let is_ambiguous = is_ambiguous(&assignments, nearest, at);
        let recalled = if is_ambiguous { recall(name, &self.catalogue) } else { None };
        let address = nearest.version(&self.catalogue).state.address.clone();
        self.store(name, recalled.unwrap_or(Probing { address, since: None }), assignments);
    }

    /// Records that the agent probes the target `name` at `address`, starting at time `since`. If
    /// `since` is `None` and the address is unchanged, the previous start time is kept.
    pub fn set_address(&mut self, name: &Name, address: &HostPort, since: Option<Wall>) {
        let since = since.or(self.since(name, address));
        let assignments = self.assignments(name);
        if !assignments.is_empty() {
            self.store(name, Probing { address: address.clone(), since }, assignments);
        }
    }

    /// Returns when the agent began to probe `name` at `address`, if it is known to do so.
    fn since(&self, name: &Name, address: &HostPort) -> Option<Wall> {
        self.slot(name).filter(|slot| slot.probing.address == *address)?.probing.since
    }

    fn store(&mut self, name: &Name, probing: Probing, assignments: Arc<[Assignment]>) {
        let slot = Slot { name: name.clone(), probing, is_uncertain: false, assignments };
        let index = *self.slot_indexes.entry(name.clone()).or_insert(self.slots.len());
        self.latest_slot = index;
        if index == self.slots.len() {
            self.slots.push(slot);
        } else {
            self.slots[index] = slot;
        }
    }

    /// Like [`Matcher::collect_assignments`], but doesn't go through the edits of a name twice.
    fn assignments(&self, name: &Name) -> Arc<[Assignment]> {
        let known = self.slot(name).map(|slot| Arc::clone(&slot.assignments));
        known.unwrap_or_else(|| self.collect_assignments(name))
    }

    /// Collects the periods in which any target called `name` was assigned to this agent,
    /// regardless of the target's address, in the order of their ends.
    ///
    /// Older releases didn't record assignments, so a target is assumed to have been assigned to
    /// this agent at any time before the catalogue was created.
    fn collect_assignments(&self, name: &Name) -> Arc<[Assignment]> {
        let catalogue = &*self.catalogue;
        let mut all = Vec::new();
        for &target_index in catalogue.by_name.get(name).into_iter().flatten() {
            let versions = catalogue.targets[target_index].versions.iter().enumerate();
            for (version_index, version) in versions.filter(|(_, it)| it.state.name == *name) {
                let until = version.span.until.min(catalogue.started());
                let assumed =
                    catalogue.predates(version.span.from).then_some(Span { until, ..version.span });
                for span in assumed.into_iter().chain(catalogue.assigned_in(version, &self.agent)) {
                    all.push(Assignment {
                        target_index,
                        version_index,
                        span,
                        earliest: Wall::ONGOING,
                    });
                }
            }
        }
        all.compact_sort_by_key(|assignment| (assignment.span.until, assignment.span.from));
        let mut earliest = Wall::ONGOING;
        for assignment in all.iter_mut().rev() {
            earliest = earliest.min(assignment.span.from);
            assignment.earliest = earliest;
        }
        all.into()
    }

    /// Decides which target a record at time `at` belongs to, using the rules in the module
    /// documentation. `all` are the assignments of the record's target name.
    ///
    /// Each search starts at `at`, so that its cost doesn't depend on the number of edits.
    fn attribute(&self, all: &[Assignment], probing: &Probing, at: Wall) -> Match<'_> {
        let catalogue = &*self.catalogue;
        let is_at_address =
            |it: &&Assignment| it.version(catalogue).state.address == probing.address;
        if let Some(found) = self.attribute_migrated(all, is_at_address, at) {
            return found;
        }
        if let Some(current) = current(all, at).find(is_at_address) {
            return current.to_match(catalogue, at);
        }

        let (ended, unfinished) = all.split_at(all.partition_point(|it| it.span.until <= at));
        let previous = ended.iter().rfind(is_at_address);
        if let Some(previous) = previous.filter(|previous| self.is_still_assigned(previous, at)) {
            return previous.to_match(catalogue, at);
        }
        // Attribute the record to the next assignment only if the agent started probing after the
        // previous assignment ended. Otherwise the agent was merely still probing a target that was
        // no longer assigned to it.
        if previous.is_none_or(|previous| probing.since >= Some(previous.span.until))
            && let Some(next) = unfinished.iter().find(is_at_address)
        {
            return next.to_match(catalogue, at);
        }
        let is_forgotten = previous.is_some_and(|it| it.version(catalogue).is_forgotten);
        if is_forgotten { Match::Forgotten } else { Match::Unassigned }
    }

    /// Returns whether [`Matcher::assigned`] contains `at` for the target of `assignment`.
    fn is_still_assigned(&self, assignment: &Assignment, at: Wall) -> bool {
        let catalogue = &*self.catalogue;
        let target = &catalogue.targets[assignment.target_index];
        // The first recorded agents of an older release's target count as having always probed it.
        let recorded_at =
            if catalogue.predates(target.added()) { at.max(catalogue.started()) } else { at };
        let spans = catalogue.assigned_in(target.version_at(recorded_at), &self.agent);
        !target.version_at(at).is_forgotten && spans.iter().any(|span| span.contains(recorded_at))
    }

    /// Finds the target for a record that is older than the catalogue. The candidates are the
    /// targets that were migrated from an older release and have the name given in the record.
    ///
    /// The addresses that the candidates had at the time of the record may be unknown, so the
    /// address serves only as a tie-breaker.
    ///
    /// Returns `None` if the record is not older than the catalogue, or if there is no candidate
    /// that was still in the fleet. The ordinary rules then apply.
    fn attribute_migrated(
        &self,
        all: &[Assignment],
        is_at_address: impl Fn(&&Assignment) -> bool + Clone,
        at: Wall,
    ) -> Option<Match<'_>> {
        let catalogue = &*self.catalogue;
        if !catalogue.predates(at) {
            return None;
        }
        let migrated = all.iter().take_while(|it| catalogue.predates(it.span.from));
        let by_time = first_unfinished(migrated.clone(), at)?;
        if by_time.version(catalogue).is_forgotten {
            return Some(Match::Forgotten);
        }
        let chosen = first_unfinished(migrated.filter(is_at_address), at).unwrap_or(by_time);
        let is_removed = catalogue.targets[chosen.target_index].version_at(at).span.until <= at;
        let counts = !is_removed || chosen.version(catalogue).is_forgotten;
        counts.then(|| chosen.to_match(catalogue, at))
    }
}

/// A period in which one version of a target's configuration was assigned to an agent.
#[derive(Debug)]
struct Assignment {
    target_index: usize,
    version_index: usize,
    span: Span,
    /// The earliest start of this assignment and of those that end later, which tells a search when
    /// to stop.
    earliest: Wall,
}

impl Assignment {
    fn version<'c>(&self, catalogue: &'c Catalogue) -> &'c Version {
        &catalogue.targets[self.target_index].versions[self.version_index]
    }

    /// Returns the target that a record with timestamp `at` belongs to, or `Forgotten` if the
    /// target's data from that time was removed.
    fn to_match<'c>(&self, catalogue: &'c Catalogue, at: Wall) -> Match<'c> {
        let target = &catalogue.targets[self.target_index];
        let version = self.version(catalogue);
        if version.is_forgotten || target.version_at(at).is_forgotten {
            return Match::Forgotten;
        }
        Match::Target(target)
    }
}

/// Iterates over the assignments that include the time `at`.
fn current(all: &[Assignment], at: Wall) -> impl Iterator<Item = &Assignment> {
    let unfinished = &all[all.partition_point(|it| it.span.until <= at)..];
    let reachable = unfinished.iter().take_while(move |it| it.earliest <= at);
    reachable.filter(move |it| it.span.contains(at))
}

/// Returns whether a result at time `at` might belong to another assignment than `nearest`, so that
/// the probed address must decide.
fn is_ambiguous(all: &[Assignment], nearest: &Assignment, at: Wall) -> bool {
    let recent = Span { from: at.before(OFFLINE_MAX), until: at.after(Duration::from_mins(1)) };
    let mut others = all.iter().filter(|other| other.target_index != nearest.target_index);
    let may_be_claimed = !nearest.span.contains(at) && all.iter().any(|next| at < next.span.from);
    may_be_claimed || others.any(|other| other.span.overlaps(recent))
}

/// Returns the first of `assignments` that ends after `at`, or the last one if they have all ended.
fn first_unfinished<'a>(
    assignments: impl Iterator<Item = &'a Assignment> + Clone,
    at: Wall,
) -> Option<&'a Assignment> {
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
        let table = Arc::clone(&matcher.slots[0].assignments);

        for paused_at in (2_000..20_000).step_by(2_000) {
            let is_found = |matcher: &Matcher| {
                [-1, 500, 1_000]
                    .map(|ms| matcher.target(&a, Wall(paused_at).offset_by(ms)).is_some())
            };
            // A result during the pause counts only if the agent has already begun again.
            assert_eq!(is_found(&matcher), [true, false, true]);
            matcher.set_address(&a, &address, Some(Wall(paused_at + 400)));
            assert_eq!(is_found(&matcher), [true, true, true]);
            assert!(Arc::ptr_eq(&table, &matcher.slots[0].assignments));
        }
    }

    #[test]
    fn changes_of_address_share_one_table() {
        let a = name("a");
        let edits: Vec<String> = (1..20).map(|port| format!("a {port}")).collect();
        let edits: Vec<&str> = edits.iter().map(String::as_str).collect();
        let mut matcher = Matcher::new(catalogue(&edits), AgentNames::only(&name("x")));
        matcher.set_address(&a, &"h:1".parse().unwrap(), Some(Wall(1_000)));
        let table = Arc::clone(&matcher.slots[0].assignments);

        for port in 2..20 {
            let edited_at = Wall(port * 1_000);
            // The agent learns of the edit late, and probes the old address until then.
            assert!(matcher.target(&a, edited_at.offset_by(100)).is_some());
            matcher.set_address(&a, &format!("h:{port}").parse().unwrap(), Some(edited_at));
            assert!(matcher.target(&a, edited_at.offset_by(500)).is_some());
            assert!(Arc::ptr_eq(&table, &matcher.slots[0].assignments));
        }
        matcher.set_address(&a, &"h:99".parse().unwrap(), None);
        assert!(matcher.target(&a, Wall(5_500)).is_none());
    }
}
