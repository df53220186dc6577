//! Finds the edits that changed a period after it had ended.
//!
//! Most edits apply from their own time on. The exceptions are the variants of [`RevisionKind`],
//! and a report lists them so that its reader can tell why it differs from an earlier copy.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::Catalogue;
use super::entry::{Change, TargetId};
use super::target::{CatalogueTarget, Version};
use crate::fleet::Selection;
use crate::model::maintenance::Span;
use crate::model::{Name, Wall};

/// A kind of edit that changes the past.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RevisionKind {
    /// A target got its first group, to which its earlier history is then attributed.
    FirstGroup,
    GroupRenamed,
    /// A `was` key joined the histories of two targets.
    Merged,
    /// History was hidden by `remove --with-data`.
    Forgotten,
    /// A one-off maintenance window was added or corrected.
    Maintenance,
    /// A target that had no goal got one.
    FirstGoal,
}

/// The labels of the targets that each edit revised, by the time and the kind of the edit. The set
/// omits targets that are outside the selection or forgotten, so it can be empty.
pub type Revisions<'c> = BTreeMap<(Wall, RevisionKind), BTreeSet<&'c Name>>;

/// Edits that apply only from their own time on.
pub struct LaterEdits {
    /// The time of the first edit.
    pub since: Wall,
    /// The targets that they may concern.
    pub targets: HashSet<TargetId>,
}

/// A part of a target's history that an edit reassigned or hid.
#[derive(Debug, Clone)]
pub(super) struct Rewrite {
    at: Wall,
    kind: RevisionKind,
    target: TargetId,
    span: Span,
    /// The group that gained or lost this part.
    pub group: Option<Name>,
}

impl Rewrite {
    pub fn new(at: Wall, kind: RevisionKind, target: TargetId, version: &Version) -> Rewrite {
        Rewrite { at, kind, target, span: version.span, group: version.group.clone() }
    }
}

impl Catalogue {
    /// Returns the stamp of the latest `remove --with-data`.
    pub fn last_forgetting(&self) -> Option<Wall> {
        let latest = self.entries.iter().rfind(|entry| {
            matches!(
                entry.change,
                Change::ForgottenTarget(_) | Change::ForgottenGroup(_) | Change::ForgottenName(_)
            )
        });
        latest.map(|entry| entry.stamp)
    }

    /// Returns the edits that were made to `earlier`, or `None` if they have changed its past. They may
    /// still have added maintenance for the past.
    pub fn edits_since(&self, earlier: &Catalogue) -> Option<LaterEdits> {
        let entries = self.entries.strip_prefix(&earlier.entries[..])?;
        // Entries from the future move when the clock passes them.
        let dates = self.dates.strip_prefix(&earlier.dates[..])?;
        if self.rewrites.len() != earlier.rewrites.len() {
            return None;
        }
        let mut targets = Vec::new();
        let mut concerns_all = false;
        for entry in entries {
            match &entry.change {
                Change::Target(id, _) | Change::Removed(id) => targets.extend(self.by_id(*id)),
                Change::WindowTitle(..) | Change::Terms(..) => {}
                Change::Defaults(_)
                | Change::Group(..)
                | Change::Agent(..)
                | Change::AgentLeft(_)
                | Change::Window(..)
                | Change::WindowDeleted(_) => concerns_all = true,
                Change::Started
                | Change::Merged { .. }
                | Change::GroupRenamed { .. }
                | Change::ForgottenTarget(_)
                | Change::ForgottenGroup(_)
                | Change::ForgottenName(_) => return None,
            }
        }
        if concerns_all {
            targets = self.targets().collect();
        }
        Some(LaterEdits {
            since: dates.first().copied().unwrap_or(Wall::ONGOING),
            targets: targets.iter().map(|target| target.id).collect(),
        })
    }

    /// Returns the target that has this `label` in an `earlier` catalogue.
    pub fn successor(&self, earlier: &Catalogue, label: &Name) -> Option<&CatalogueTarget> {
        self.by_id(earlier.get(label)?.id)
    }

    /// Returns the edits after the end of `period` that changed it for `selection`.
    pub fn revisions(&self, period: Span, selection: &Selection) -> Revisions<'_> {
        let mut revisions = Revisions::new();
        let windows = self.occurrences_for_revisions(period);
        let mut selected = Vec::new();
        for target in self.targets() {
            let lifetime = target.lifetime();
            let existed = selection.spans_of(target).intersection(&lifetime);
            if existed.within(period).next().is_none() {
                continue;
            }
            selected.push(target);
            let mut add = |at, kind| {
                revisions.entry((at, kind)).or_default().insert(&target.label);
            };
            for at in windows.revised_at(target, &existed, period.until) {
                add(at, RevisionKind::Maintenance);
            }
            // A dependency's maintenance excuses the downtime that it causes.
            let upstream = self.with_dependencies(Vec::from_iter(parents(target, period)), period);
            for dependency in upstream.into_iter().filter_map(|id| self.by_id(id)) {
                let liable = self.liable_periods(target, dependency).intersection(&existed);
                for at in windows.revised_at(dependency, &liable, period.until) {
                    add(at, RevisionKind::Maintenance);
                }
            }
            let mut groups = BTreeSet::new();
            for (span, group) in target.groups() {
                let span = span.overlap(period);
                if span.is_none_or(|span| existed.within(span).next().is_none())
                    || !groups.insert(group)
                {
                    continue;
                }
                let goal = self.dated_goal(target, group, period.from);
                if let Some((at, _)) = goal.filter(|(at, _)| *at >= period.until) {
                    add(at, RevisionKind::FirstGoal);
                }
            }
        }

        let mut upstream = None;
        for rewrite in &self.rewrites {
            if rewrite.at < period.until || rewrite.span.overlap(period).is_none() {
                continue;
            }
            let Some(target) = self.by_id(rewrite.target) else { continue };
            let key = (rewrite.at, rewrite.kind);
            let name = if target.is_forgotten() { target.name() } else { &target.label };
            if selection.matches((name, rewrite.group.as_ref())) {
                let label = (rewrite.kind != RevisionKind::Forgotten).then_some(&target.label);
                revisions.entry(key).or_default().extend(label.filter(|_| !target.is_forgotten()));
            } else if matches!(rewrite.kind, RevisionKind::Merged | RevisionKind::Forgotten) {
                let upstream = upstream.get_or_insert_with(|| self.upstream_of(&selected, period));
                let is_joined_to_selected = rewrite.kind == RevisionKind::Merged
                    && selected.iter().any(|it| it.id == target.id);
                if is_joined_to_selected || upstream.contains(&target.id) {
                    revisions.entry(key).or_default();
                }
            }
        }
        revisions
    }

    /// Returns the targets whose outages in `period` can excuse those of `targets`: their direct and
    /// indirect dependencies, and the anchors of their agents.
    fn upstream_of(&self, targets: &[&CatalogueTarget], period: Span) -> HashSet<TargetId> {
        let mut unvisited: Vec<&TargetId> = Vec::new();
        let agents = targets.iter().flat_map(|target| self.candidate_agents(target));
        for agent in agents.collect::<BTreeSet<_>>() {
            let present = self.presence(agent).filter(|(span, _)| span.overlaps(period));
            unvisited.extend(present.flat_map(|(_, membership)| &membership.anchors));
        }
        unvisited.extend(targets.iter().flat_map(|target| parents(target, period)));
        self.with_dependencies(unvisited, period)
    }

    /// Returns the `unvisited` targets, and their direct and indirect dependencies during `period`.
    fn with_dependencies<'c>(
        &'c self,
        mut unvisited: Vec<&'c TargetId>,
        period: Span,
    ) -> HashSet<TargetId> {
        let mut upstream = HashSet::new();
        while let Some(id) = unvisited.pop() {
            let Some(target) = self.by_id(*id).filter(|target| upstream.insert(target.id)) else {
                continue;
            };
            unvisited.extend(parents(target, period));
        }
        upstream
    }
}

/// Iterates over the targets on which `target` directly depended during `period`.
fn parents(target: &CatalogueTarget, period: Span) -> impl Iterator<Item = &TargetId> {
    let eras = target.eras().filter(move |(era, _)| era.overlaps(period));
    eras.flat_map(|(_, version)| &version.state.traits.depends_on)
}
