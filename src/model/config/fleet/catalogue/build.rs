//! Builds the catalogue's tables from its entries.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use super::entry::{Change, Entry, TargetId, TargetState, TraitsInterner};
use super::target::{CatalogueTarget, Version};
use super::windows::ListedWindow;
use super::{Catalogue, FORGOTTEN, NEVER};
use crate::model::config::Settings;
use crate::model::config::fleet::rules::rules;
use crate::model::maintenance::{Maintenance, Span};
use crate::model::{NAME_LEN_MAX, Name, Rules, Until, Versioned, Wall};

impl Catalogue {
    /// Parses the stored form, and returns the catalogue with the number of damaged lines, which
    /// are skipped. `load_zone` must fill in the rules of a window's time zone.
    pub(crate) fn parse(
        bytes: &[u8],
        now: Wall,
        mut load_zone: impl FnMut(&mut Maintenance),
    ) -> (Catalogue, usize) {
        let mut interner = TraitsInterner::default();
        let mut entries = Vec::new();
        let mut damaged = 0;
        for line in bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            let Ok(mut entry) = Entry::parse(line, &mut interner) else {
                damaged += 1;
                continue;
            };
            if let Change::Window(_, window) = &mut entry.change {
                load_zone(Arc::make_mut(window));
            }
            entries.push(entry);
        }
        (Catalogue::build(entries, now), damaged)
    }

    /// Returns the stored form.
    pub(crate) fn to_text(&self) -> String {
        let mut text = String::new();
        for entry in &self.entries {
            entry.write(&mut text);
        }
        text
    }

    pub(super) fn build(mut entries: Vec<Entry>, now: Wall) -> Catalogue {
        let mut catalogue = Catalogue::default();
        let first_stamp = entries.first().map(|entry| entry.stamp);
        for (entry, at) in entries.iter().zip(dates(&entries, now)) {
            // Nothing is known about earlier times, so the first settings also apply to them.
            let settings_from = if Some(entry.stamp) == first_stamp { Wall(0) } else { at };
            catalogue.apply(entry, at, settings_from);
        }

        let clocks = entries.iter().map(|entry| entry.clock);
        catalogue.dated_for = Span {
            from: clocks.clone().filter(|clock| *clock <= now).max().unwrap_or_default(),
            until: clocks.filter(|clock| *clock > now).min().unwrap_or(NEVER),
        };
        entries.shrink_to_fit();
        catalogue.entries = entries;
        catalogue.index_names();
        catalogue.derive_rules();
        catalogue.mark_corrected_windows();
        catalogue
    }

    /// Applies an entry that is dated `at`. Changes to anything but targets apply from `from`.
    fn apply(&mut self, entry: &Entry, at: Wall, from: Wall) {
        match &entry.change {
            Change::Started => self.started = self.started.or(Some(at)),
            Change::Target(id, state) => self.add_version(*id, state, entry.stamp, at),
            Change::Removed(id) => {
                if let Some(version) = self.versions_mut(*id).last_mut() {
                    version.span.until = version.span.until.min(at);
                }
            }
            Change::Merged { earlier, into } => self.merge(*earlier, *into),
            Change::Defaults(settings) => self.defaults.push((from, **settings)),
            Change::Group(name, agents) => {
                let known = self.groups.entry(name.clone());
                known.or_insert_with(|| vec![(Wall(0), Vec::new())]).push((from, agents.clone()));
                self.reuse_name(name, at);
            }
            Change::GroupRenamed { from: old, to: new } => {
                for version in self.versions_in(old) {
                    version.group = Some(new.clone());
                }
            }
            Change::Agent(name, member) => {
                self.agents.entry(name.clone()).or_default().push((from, Some(member.clone())));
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
            Change::ForgottenTarget(id) => {
                for version in self.versions_mut(*id) {
                    version.is_forgotten = true;
                }
            }
            Change::ForgottenGroup(name) => {
                for version in self.versions_in(name) {
                    version.is_forgotten |= version.span.until != NEVER;
                }
            }
            Change::ForgottenName(name) => {
                self.forgotten_names.insert(name.clone(), NEVER);
            }
        }
    }

    fn add_version(&mut self, id: TargetId, state: &TargetState, stamp: Wall, at: Wall) {
        let version = Version {
            span: Span { from: at, until: NEVER },
            stamp,
            state: state.clone(),
            group: state.traits.group.clone(),
            is_forgotten: false,
        };
        for name in state.traits.group.iter().chain([&state.name]) {
            self.reuse_name(name, at);
        }
        if let Some(index) = self.by_id.get(&id) {
            return self.targets[*index].push(version);
        }
        // The label and the rules are derived once all entries have been applied.
        let rules = self.targets.first().map(|first| Arc::clone(&first.rules)).unwrap_or_default();
        let label = state.name.clone();
        self.by_id.insert(id, self.targets.len());
        self.targets.push(CatalogueTarget { id, label, rules, versions: vec![version] });
    }

    /// Records that a name which may have been forgotten is in use again.
    fn reuse_name(&mut self, name: &Name, at: Wall) {
        if let Some(reused_at) = self.forgotten_names.get_mut(name) {
            *reused_at = at.min(*reused_at);
        }
    }

    fn versions_mut(&mut self, id: TargetId) -> &mut [Version] {
        match self.by_id.get(&id) {
            Some(index) => &mut self.targets[*index].versions,
            None => &mut [],
        }
    }

    /// Iterates over the target versions that are attributed to `group`.
    fn versions_in(&mut self, group: &Name) -> impl Iterator<Item = &mut Version> {
        let versions = self.targets.iter_mut().flat_map(|target| &mut target.versions);
        versions.filter(move |version| version.group.as_ref() == Some(group))
    }

    /// Prepends the history of `earlier` to that of `into`, up to the time when `into` was added.
    fn merge(&mut self, earlier: TargetId, into: TargetId) {
        let Some(&index) = self.by_id.get(&earlier) else { return };
        let Some(later) = self.by_id(into).filter(|later| later.id != self.targets[index].id)
        else {
            return;
        };
        let mut merged = CatalogueTarget { id: later.id, ..self.targets[index].clone() };
        merged.versions.retain(|version| version.span.from < later.added());
        for version in &later.versions {
            merged.push(version.clone());
        }

        let survivor = self.by_id[&into];
        self.targets[survivor] = merged;
        self.targets.remove(index);
        for known in self.by_id.values_mut() {
            if *known == index {
                *known = survivor;
            }
            if *known > index {
                *known -= 1;
            }
        }
    }

    /// Gives each target its label, and fills `by_name`.
    fn index_names(&mut self) {
        self.by_name.reserve(self.targets.len());
        for (index, target) in self.targets.iter().enumerate() {
            for version in &target.versions {
                let known = self.by_name.entry(version.state.name.clone());
                let indexes = known.or_insert_with(|| vec![index]);
                if indexes.last() != Some(&index) {
                    indexes.push(index);
                }
            }
        }

        // If several targets have the same name, a target in the fleet takes priority, followed by
        // the most recently removed one.
        let mut order: Vec<usize> = (0..self.targets.len()).collect();
        order.sort_by_key(|index| Reverse((self.targets[*index].latest().span.until, *index)));
        let forgotten = forgotten_label();
        let mut labels = HashSet::with_capacity(order.len());
        for index in order {
            let target = &mut self.targets[index];
            if target.is_forgotten() {
                target.label = forgotten.clone();
            } else if labels.insert(target.name().clone()) {
                target.label = target.name().clone();
            } else {
                target.label = former_name(target.name(), |name| self.by_name.contains_key(name));
                self.by_name.insert(target.label.clone(), vec![index]);
            }
        }
    }

    /// Computes each target's rules over time. Unchanged targets with equal settings share them.
    fn derive_rules(&mut self) {
        let mut shared = HashMap::new();
        let mut interned = HashMap::new();
        for target in &mut self.targets {
            let defaults = &self.defaults;
            target.rules = match &target.versions[..] {
                [only] => {
                    let traits = &only.state.traits;
                    let key = (traits.settings, traits.is_heartbeat, traits.want);
                    let rules = shared.entry(key).or_insert_with(|| {
                        Arc::new(rules_over_time(target, defaults, &mut interned))
                    });
                    Arc::clone(rules)
                }
                _ => Arc::new(rules_over_time(target, defaults, &mut interned)),
            };
        }
    }
}

/// Returns the time from which each entry applies. The times never decrease.
///
/// An entry with a future date was made before the clock was set back. Its change is already in
/// effect, so it applies no later than the next entry, or than `now` if it is the last entry.
pub(super) fn dates(entries: &[Entry], now: Wall) -> Vec<Wall> {
    let mut dates = vec![now; entries.len()];
    let mut next = now;
    for (date, entry) in dates.iter_mut().zip(entries).rev() {
        if entry.clock <= now {
            next = entry.clock;
        }
        *date = next;
    }
    let mut previous = Wall(0);
    for date in &mut dates {
        previous = previous.max(*date);
        *date = previous;
    }
    dates
}

/// Combines each version of a target with the defaults that applied at the time. Equal rules share
/// the allocation in `interned`.
fn rules_over_time(
    target: &CatalogueTarget,
    defaults: &[(Wall, Settings)],
    interned: &mut HashMap<Rules, Arc<Rules>>,
) -> Versioned<Rules> {
    let mut changes: Vec<Wall> = defaults.iter().map(|(from, _)| *from).collect();
    changes.extend(target.versions.iter().skip(1).map(|version| version.span.from));
    changes.retain(|at| *at > Wall(0));
    changes.sort_unstable();

    let mut earlier: Vec<Until<Rules>> = Vec::new();
    let mut current = rules_at(target, defaults, Wall(0));
    for at in changes {
        let next = rules_at(target, defaults, at);
        if next != current {
            let rules = interned.entry(current).or_insert_with(|| Arc::new(current));
            earlier.push((at, Arc::clone(rules)));
            current = next;
        }
    }
    Versioned::new(current, earlier)
}

fn rules_at(target: &CatalogueTarget, defaults: &[(Wall, Settings)], at: Wall) -> Rules {
    let traits = &target.version_at(at).state.traits;
    if traits.is_heartbeat {
        return rules(traits.settings, traits.want);
    }
    let known = &defaults[..defaults.partition_point(|(from, _)| *from <= at)];
    let defaults = known.last().map(|(_, settings)| *settings).unwrap_or_default();
    rules(traits.settings.or(defaults), traits.want)
}

pub(super) fn forgotten_label() -> Name {
    FORGOTTEN.parse().expect("the label is a valid name")
}

/// Returns a name such as `nas.former` or `nas.former2`, for a target whose own name is taken.
pub(crate) fn former_name(name: &Name, is_taken: impl Fn(&Name) -> bool) -> Name {
    let mut suffix = ".former".to_string();
    let mut number = 1u64;
    loop {
        let stem = &name.as_str()[..name.as_str().len().min(NAME_LEN_MAX - suffix.len())];
        let candidate = format!("{stem}{suffix}").parse().expect("the suffix is valid in a name");
        if !is_taken(&candidate) {
            return candidate;
        }
        number += 1;
        suffix = format!(".former{number}");
    }
}

/// Returns the millisecond after `at`.
pub(super) fn just_after(at: Wall) -> Wall {
    at.after(Duration::from_millis(1)).min(Wall::LAST)
}
