//! Updates the references to an entry that has been renamed.

use std::slice::from_ref;

use crate::base::sort::CompactSort;
use crate::fleet::{Fleet, FleetTarget};
use crate::model::Name;
use crate::model::maintenance::{Pattern, any_matches};

impl Fleet {
    /// Updates the references to the target at `index`, which was `old` before an edit.
    pub(super) fn follow_target_rename(&mut self, index: usize, old: &FleetTarget) {
        let FleetTarget { name, group, .. } = self.targets[index].clone();
        if name == old.name {
            return;
        }
        for target in &mut self.targets {
            replace_name(&mut target.depends_on, &old.name, &name);
        }
        for agent in &mut self.agents {
            replace_name(&mut agent.anchors, &old.name, &name);
        }
        self.follow_patterns(
            [&old.name, &name].map(Pattern::of_target),
            |pattern| pattern.matches(old.name.as_str()),
            |pattern| any_matches(from_ref(pattern), (&name, group.as_ref())),
        );
    }

    pub(super) fn follow_group_rename(&mut self, old: &Name, new: &Name) {
        if old == new {
            return;
        }
        for target in &mut self.targets {
            replace_name(target.group.as_mut_slice(), old, new);
        }
        self.follow_patterns(
            [old, new].map(Pattern::of_group),
            |pattern| pattern.matches_group(old),
            |pattern| pattern.matches_group(new),
        );
    }

    pub(super) fn follow_agent_rename(&mut self, old: &Name, new: &Name) {
        for agents in self.targets.iter_mut().filter_map(|target| target.agents.as_mut()) {
            replace_name(agents, old, new);
        }
        for group in &mut self.groups {
            replace_name(&mut group.agents, old, new);
        }
    }

    /// Makes every list of patterns that selected an entry by its `old` name select it by its `new`
    /// one, and drops the patterns that have lost their only match.
    fn follow_patterns(
        &mut self,
        [old, new]: [Pattern; 2],
        matched_before: impl Fn(&Pattern) -> bool,
        matches_now: impl Fn(&Pattern) -> bool,
    ) {
        let patterns = self.pattern_lists().flat_map(|list| list.iter());
        let mut orphans: Vec<Pattern> = patterns.filter(|it| matched_before(it)).cloned().collect();
        orphans.compact_sort();
        orphans.dedup();
        orphans.retain(|pattern| !self.matches_any(pattern));

        for list in self.pattern_lists() {
            for pattern in list.iter_mut().filter(|pattern| **pattern == old) {
                pattern.clone_from(&new);
            }
            if list.iter().any(&matched_before) && !list.iter().any(&matches_now) {
                list.push(new.clone());
            }
            list.retain(|pattern| !orphans.contains(pattern));
        }
    }

    fn pattern_lists(&mut self) -> impl Iterator<Item = &mut Vec<Pattern>> {
        let windows = self.maintenance.iter_mut().map(|window| &mut window.targets);
        let alerts = self.alerts.iter_mut().map(|rule| &mut rule.targets);
        let exports = self.export.iter_mut().map(|rule| &mut rule.targets);
        windows.chain(alerts).chain(exports).chain(&mut self.page.hide)
    }
}

/// Sets the `was` key of a target that was `old` before an edit, if the edit has renamed it.
///
/// A manager recognises a plain rename by the address, but the address may change too before a
/// manager loads the file. For the same reason, `was` has to name the target as it is in the
/// `loaded` fleet, however often it has been renamed since.
pub(super) fn record_former_name(
    target: &mut FleetTarget,
    old: &FleetTarget,
    loaded: Option<&Fleet>,
) {
    if target.name == old.name {
        return;
    }
    let is_earlier_rename_pending = match (&old.was, loaded) {
        (Some(was), Some(loaded)) => {
            let is_loaded = loaded.target(&old.name).is_some_and(|known| known.was == old.was);
            loaded.target(was).is_some() && !is_loaded
        }
        (Some(was), None) => *was == target.name,
        (None, _) => false,
    };
    let former = if is_earlier_rename_pending { old.was.clone() } else { Some(old.name.clone()) };
    target.was = former.filter(|former| *former != target.name);
}

fn replace_name(names: &mut [Name], old: &Name, new: &Name) {
    for name in names.iter_mut().filter(|name| *name == old) {
        name.clone_from(new);
    }
}
