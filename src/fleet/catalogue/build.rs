//! Builds the lookup tables of the `Catalogue` from its log of fleet changes.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::iter::once;
use std::sync::Arc;

use super::entry::{Change, Entry, TargetId, TargetState, Traits};
use super::revisions::{RevisionKind, Rewrite};
use super::target::{CatalogueTarget, Version};
use super::windows::ListedWindow;
use super::{Catalogue, Dated, FORGOTTEN, eras};
use crate::base::sort::CompactSort;
use crate::fleet::Settings;
use crate::fleet::rules::rules;
use crate::model::maintenance::Span;
use crate::model::{Datagram, DownWhen, NAME_LEN_MAX, Name, Rules, Until, Versioned, Wall, Want};

impl Catalogue {
    /// Creates a catalogue by replaying `entries`, oldest first. Entries that are dated after `now`
    /// are treated as already in effect.
    pub(super) fn build(mut entries: Vec<Entry>, now: Wall) -> Catalogue {
        let mut catalogue = Catalogue::default();
        let first_stamp = entries.first().map(|entry| entry.stamp);
        let dates = dates(&entries, now);
        for (entry, &at) in entries.iter().zip(&dates) {
            // The settings before the first recorded edit of the fleet are unknown, so assume that
            // the settings in that edit have applied since time zero.
            let settings_from = if Some(entry.stamp) == first_stamp { Wall(0) } else { at };
            catalogue.apply(entry, at, settings_from);
        }

        // Record the range of clock readings for which the effective times computed above stay
        // valid. They must be recomputed when the clock moves past an entry's timestamp in either
        // direction.
        let clocks = entries.iter().map(|entry| entry.clock);
        catalogue.dated_for = Span {
            from: clocks.clone().filter(|clock| *clock <= now).max().unwrap_or_default(),
            until: clocks.filter(|clock| *clock > now).min().unwrap_or(Wall::ONGOING),
        };
        entries.shrink_to_fit();
        catalogue.entries = entries;
        catalogue.dates = dates;
        catalogue.index_names();
        catalogue.derive_rules();
        catalogue.mark_corrected_windows();
        catalogue
    }

    /// Applies one entry from the log of fleet changes.
    ///
    /// `at` is the time of the change, and `from` is when any new defaults, groups, agents and
    /// maintenance windows take effect. The two are equal, except for the fleet's first edit, whose
    /// settings are backdated to time zero.
    fn apply(&mut self, entry: &Entry, at: Wall, from: Wall) {
        match &entry.change {
            Change::Started => self.started = self.started.or(Some(at)),
            Change::Target(id, state) => self.add_version(*id, state, entry.stamp, at),
            Change::Removed(id) => {
                if let Some(&index) = self.by_id.get(id) {
                    self.targets[index].end_at(at);
                }
            }
            Change::Merged { earlier, into } => self.merge(*earlier, *into, at),
            Change::Defaults(settings) => self.defaults.push((from, **settings)),
            Change::Group(name, agents) => {
                // Start a new group's history with an empty agent list, which covers the time
                // before this change.
                let history = self.groups.entry(name.clone());
                history.or_insert_with(|| vec![(Wall(0), Vec::new())]).push((from, agents.clone()));
                for agent in agents {
                    let groups = self.groups_by_agent.entry(agent.clone()).or_default();
                    if !groups.contains(name) {
                        groups.push(name.clone());
                    }
                }
                self.reuse_name(name, at);
            }
            Change::GroupRenamed { from: old, to: new } => self.rename_group(old, new, at),
            Change::Agent(name, membership) => {
                self.agents.entry(name.clone()).or_default().push((from, Some(membership.clone())));
                self.reuse_name(name, at);
            }
            Change::AgentLeft(name) => {
                self.agents.entry(name.clone()).or_default().push((at, None));
            }
            Change::Window(number, window) => {
                self.windows.insert(*number, ListedWindow::new(Arc::clone(window), from));
            }
            Change::WindowDeleted(number) => {
                if let Some(window) = self.windows.get_mut(number) {
                    window.listed.until = at;
                }
            }
            Change::WindowTitle(number, title) => {
                if let Some(known) = self.windows.get_mut(number) {
                    Arc::make_mut(&mut known.window).title.clone_from(title);
                }
            }
            Change::Terms(group, terms) => self.terms.push(group.as_ref(), at, terms.clone()),
            Change::ForgottenTarget(id) => {
                if let Some(&index) = self.by_id.get(id) {
                    self.forget(index, at, |_| true);
                }
            }
            Change::ForgottenGroup(name) => {
                for index in 0..self.targets.len() {
                    self.forget(index, at, |version| {
                        version.group.as_ref() == Some(name) && !version.span.is_ongoing()
                    });
                }
            }
            Change::ForgottenName(name) => {
                self.forgotten_names.insert(name.clone(), Wall::ONGOING);
            }
        }
    }

    /// Records that the target `id` has the configuration `state` from time `at`, creating the
    /// target if it is new. `stamp` identifies the edit that made the change.
    fn add_version(&mut self, id: TargetId, state: &TargetState, stamp: Wall, at: Wall) {
        let version = Version {
            span: Span::starting_at(at),
            stamp,
            state: state.clone(),
            group: state.traits.group.clone(),
            is_forgotten: false,
        };
        for name in state.traits.group.iter().chain([&state.name]) {
            self.reuse_name(name, at);
        }
        if let Some(index) = self.by_id.get(&id) {
            let target = &mut self.targets[*index];
            let earlier_count = target.versions.len();
            let is_first_group = target.is_first_group(&version);
            target.push(version);
            if is_first_group {
                for earlier in &target.versions[..earlier_count] {
                    self.rewrites.push(Rewrite::new(at, RevisionKind::FirstGroup, id, earlier));
                }
            }
            return;
        }
        // Use placeholders for the target's `rules` and `label`, which are computed once all
        // entries have been applied.
        let rules = self.targets.first().map_or_default(|first| Arc::clone(&first.rules));
        let label = state.name.clone();
        self.by_id.insert(id, self.targets.len());
        self.targets.push(CatalogueTarget { id, label, rules, versions: vec![version] });
    }

    /// Records that `name` is in use again from time `at`. Does nothing unless the name was hidden
    /// by `remove --with-data`.
    fn reuse_name(&mut self, name: &Name, at: Wall) {
        if let Some(reused_at) = self.forgotten_names.get_mut(name) {
            *reused_at = at.min(*reused_at);
        }
    }

    /// Attributes everything that belongs to the group `old` to the group `new`.
    fn rename_group(&mut self, old: &Name, new: &Name, at: Wall) {
        self.terms.rename(old, new);
        for rewrite in self.rewrites.iter_mut().filter(|known| known.group.as_ref() == Some(old)) {
            rewrite.group = Some(new.clone());
        }
        for target in &mut self.targets {
            for version in &mut target.versions {
                if version.group.as_ref() != Some(old) {
                    continue;
                }
                version.group = Some(new.clone());
                if !version.is_forgotten {
                    let kind = RevisionKind::GroupRenamed;
                    self.rewrites.push(Rewrite::new(at, kind, target.id, version));
                }
            }
        }
    }

    /// Hides the versions of the target at `index` that `is_affected` accepts.
    fn forget(&mut self, index: usize, at: Wall, is_affected: impl Fn(&Version) -> bool) {
        let target = &mut self.targets[index];
        for version in &mut target.versions {
            if !version.is_forgotten && is_affected(version) {
                version.is_forgotten = true;
                self.rewrites.push(Rewrite::new(at, RevisionKind::Forgotten, target.id, version));
            }
        }
    }

    /// Merges two targets by prepending the history of `earlier` to that of `into`. The history of
    /// `earlier` is cut off at the time when `into` was added.
    fn merge(&mut self, earlier: TargetId, into: TargetId, at: Wall) {
        let Some(&earlier_index) = self.by_id.get(&earlier) else { return };
        let Some(later) =
            self.by_id(into).filter(|later| later.id != self.targets[earlier_index].id)
        else {
            return;
        };
        let mut merged = CatalogueTarget { id: later.id, ..self.targets[earlier_index].clone() };
        merged.versions.retain(|version| version.span.from < later.added());
        let kept_count = merged.versions.len();
        for version in &later.versions {
            merged.push(version.clone());
        }
        // The earlier history can be cut short, and can move to another group.
        let before = self.targets[earlier_index].versions.iter();
        for version in before.chain(&merged.versions[..kept_count]) {
            self.rewrites.push(Rewrite::new(at, RevisionKind::Merged, into, version));
        }

        let merged_index = self.by_id[&into];
        self.targets[merged_index] = merged;
        self.targets.remove(earlier_index);
        // Make the earlier target's IDs refer to the merged target. Also decrement the indexes of
        // the targets that came after the removed entry.
        for target_index in self.by_id.values_mut() {
            if *target_index == earlier_index {
                *target_index = merged_index;
            }
            if *target_index > earlier_index {
                *target_index -= 1;
            }
        }
    }

    /// Assigns each target a unique name (its `label`), and builds the `by_name` index.
    fn index_names(&mut self) {
        self.by_name.reserve(self.targets.len());
        for (index, target) in self.targets.iter().enumerate() {
            for version in &target.versions {
                let name_entry = self.by_name.entry(version.state.name.clone());
                let indexes = name_entry.or_insert_with(|| vec![index]);
                if indexes.last() != Some(&index) {
                    indexes.push(index);
                }
            }
        }

        // Sort the targets to decide which one keeps a name that several have used. Targets that
        // are still in the fleet come first, followed by removed targets, most recently removed
        // first.
        let mut order: Vec<usize> = (0..self.targets.len()).collect();
        order.compact_sort_by_key(|index| {
            Reverse((self.targets[*index].latest().span.until, *index))
        });
        let forgotten = forgotten_label();
        let mut labels = HashSet::with_capacity(order.len());
        // Each search for a free suffix continues where the last one for that name ended.
        let mut candidates = HashMap::new();
        for index in order {
            let target = &mut self.targets[index];
            if target.is_forgotten() {
                target.label = forgotten.clone();
            } else if labels.insert(target.name().clone()) {
                target.label = target.name().clone();
            } else {
                let name = target.name().clone();
                let names = candidates.entry(name.clone()).or_insert_with(|| former_names(name));
                let free = names.find(|name| !self.by_name.contains_key(name));
                target.label = free.expect("the names are endless");
                self.by_name.insert(target.label.clone(), vec![index]);
            }
        }
    }

    /// Computes the rules that applied to each target over time. Targets share one copy of the
    /// rules if their own settings are identical and have never changed.
    fn derive_rules(&mut self) {
        let mut cache = RulesCache { defaults: &self.defaults, ..RulesCache::default() };
        let mut shared = HashMap::new();
        for target in &mut self.targets {
            let own = OwnSettings::of(target.latest());
            let is_constant = target.versions.iter().all(|version| OwnSettings::of(version) == own);
            let rules = if is_constant {
                Arc::clone(shared.entry(own).or_insert_with(|| cache.over_time(target)))
            } else {
                cache.over_time(target)
            };
            target.rules = rules;
        }
    }
}

/// Returns the time at which each entry takes effect, adjusted so that the times never decrease.
///
/// If an entry is dated after `now`, the clock must have been set back since it was written, so the
/// entry is treated as already in effect. It is dated just before the next edit, so that its names
/// still belong to some period, or `now` if there is none.
pub(super) fn dates(entries: &[Entry], now: Wall) -> Vec<Wall> {
    let mut dates = vec![now; entries.len()];
    let mut next = now;
    let mut next_stamp = None;
    for (date, entry) in dates.iter_mut().zip(entries).rev() {
        if entry.clock <= now {
            next = entry.clock;
        } else if next_stamp.is_some_and(|stamp| stamp != entry.stamp) {
            next = next.offset_by(-1);
        }
        next_stamp = Some(entry.stamp);
        *date = next;
    }
    let mut previous = Wall(0);
    for date in &mut dates {
        previous = previous.max(*date);
        *date = previous;
    }
    dates
}

/// A target's own settings for deciding whether it is up, slow or down. Any that are unset are
/// taken from the fleet's defaults.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct OwnSettings {
    settings: Settings,
    is_heartbeat: bool,
    datagram: Option<Datagram>,
    want: Want,
}

impl OwnSettings {
    fn of(version: &Version) -> OwnSettings {
        let Traits { mut settings, is_heartbeat, datagram, want, is_trial, .. } =
            *version.state.traits;
        if is_trial {
            settings.down_when = Some(DownWhen::Never);
        }
        OwnSettings { settings, is_heartbeat, datagram, want }
    }

    fn rules(self, defaults: Settings) -> Rules {
        let settings = if self.is_heartbeat { self.settings } else { self.settings.or(defaults) };
        rules(settings, self.want, self.datagram)
    }
}

/// Caches the rules that result from combining a target's own settings with each version of the
/// fleet's defaults.
#[derive(Default)]
struct RulesCache<'c> {
    defaults: &'c [(Wall, Settings)],
    by_settings: HashMap<OwnSettings, Dated<Arc<Rules>>>,
    /// One shared allocation for each distinct `Rules` value, so that rules can be compared by
    /// pointer.
    interned: HashMap<Rules, Arc<Rules>>,
}

impl RulesCache<'_> {
    /// Returns the rules that result from combining a target's `own` settings with each version of
    /// the fleet's defaults. Each entry includes the time at which that version took effect.
    fn dated(&mut self, own: OwnSettings) -> &Dated<Arc<Rules>> {
        self.by_settings.entry(own).or_insert_with(|| {
            let mut dated = Vec::new();
            let initial = (Wall(0), Settings::default());
            for (from, defaults) in once(&initial).chain(self.defaults) {
                let rules = own.rules(*defaults);
                let rules = self.interned.entry(rules).or_insert_with(|| Arc::new(rules));
                dated.push((*from, Arc::clone(rules)));
            }
            dated
        })
    }

    /// Returns the history of a target's rules, combining each version of the target with the
    /// defaults that applied at the time.
    fn over_time(&mut self, target: &CatalogueTarget) -> Arc<Versioned<Rules>> {
        let mut history: Vec<Until<Rules>> = Vec::new();
        for (era, version) in target.eras() {
            for (span, rules) in eras(Some(self.dated(OwnSettings::of(version)))) {
                let Some(span) = span.overlap(era) else { continue };
                match history.last_mut() {
                    Some((until, last)) if Arc::ptr_eq(last, rules) => *until = span.until,
                    _ => history.push((span.until, Arc::clone(rules))),
                }
            }
        }
        let current = history.pop().map_or_default(|(_, rules)| *rules);
        Arc::new(Versioned::new(current, history))
    }
}

pub(super) fn forgotten_label() -> Name {
    FORGOTTEN.parse().expect("the label is a valid name")
}

/// Returns an unused name for a target whose own name is taken, by adding a suffix.
pub fn former_name(name: &Name, is_taken: impl Fn(&Name) -> bool) -> Name {
    former_names(name.clone()).find(|name| !is_taken(name)).expect("the names are endless")
}

/// Iterates over the names with a suffix: `nas` becomes `nas.former`, `nas.former2` and so on.
fn former_names(name: Name) -> impl Iterator<Item = Name> {
    (1u64..).map(move |number| {
        let suffix = if number == 1 { ".former".to_string() } else { format!(".former{number}") };
        let stem = &name.as_str()[..name.as_str().len().min(NAME_LEN_MAX - suffix.len())];
        format!("{stem}{suffix}").parse().expect("the suffix is valid in a name")
    })
}
