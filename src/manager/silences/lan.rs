//! Extends the silence of a site to the targets without a group in that site's LAN.
//!
//! Whether a silence reaches that far is decided when it is created, so those of earlier releases keep
//! their meaning. Its list of targets then follows the fleet, as a group's members do.

use super::{MutePeriod, Silences};
use crate::base::text::list_if_any;
use crate::fleet::{Fleet, FleetTarget};
use crate::model::maintenance::{Pattern, selects_group};
use crate::model::{Name, Wall};

/// The maximum number of targets that a confirmation lists.
const LISTED_MAX: usize = 100;

/// Where a target without a group is, which decides whether it is a device of a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Whereabouts<'a> {
    /// The target has no group, and is in the LAN of this agent.
    InLanOf(&'a Name),
    Elsewhere,
    /// For example, its host name has not been resolved since the manager started.
    Unknown,
}

/// Returns the pattern that stands for the whole site of `agent`: its own group, if it has one.
pub fn site_pattern(fleet: &Fleet, agent: &Name) -> Pattern {
    fleet.own_group(agent).map_or_else(|| Pattern::of_site(agent), Pattern::of_group)
}

impl Silences {
    /// Returns whether a current or future silence reaches into a LAN.
    pub fn reaches_lan(&self, now: Wall) -> bool {
        self.silences.iter().any(|silence| silence.reaches_lan(now))
    }

    /// Brings the lists of targets up to date. A target stays listed while its whereabouts are unknown.
    pub fn update_lans<'a>(
        &mut self,
        fleet: &Fleet,
        now: Wall,
        locate: &dyn Fn(&FleetTarget) -> Whereabouts<'a>,
    ) {
        if !self.reaches_lan(now) {
            return;
        }
        let located = Vec::from_iter(fleet.targets.iter().map(|it| (&it.name, locate(it))));
        for silence in self.silences.iter_mut().filter(|silence| silence.reaches_lan(now)) {
            let groups = fleet.groups.iter().filter(|it| silence.lan_groups.contains(&it.name));
            let named = silence.targets[0].site();
            let agents = Vec::from_iter(groups.flat_map(|group| &group.agents).chain(&named));
            let covered = located.iter().filter(|(name, whereabouts)| match whereabouts {
                Whereabouts::InLanOf(agent) => agents.contains(agent),
                Whereabouts::Elsewhere => false,
                Whereabouts::Unknown => silence.lan_targets.contains(&Pattern::of_target(name)),
            });
            silence.lan_targets = covered.map(|(name, _)| Pattern::of_target(name)).collect();
        }
    }

    /// Returns a line that lists what the `count` newest silences cover in LANs, if anything.
    pub fn describe_lans(&self, count: usize) -> Option<String> {
        let newest = self.silences.iter().rev().take(count);
        let names = list_if_any(newest.flat_map(MutePeriod::covered_in_lan), LISTED_MAX)?;
        Some(format!("in the site's LAN, it covers {names}"))
    }
}

impl MutePeriod {
    /// Lets a new silence reach into the LANs of the sites that it stands for. It does if the user has
    /// named a whole site, or a group that does nothing but name one.
    pub(super) fn extend_to_lans(&mut self, is_whole_site: bool, fleet: &Fleet) {
        self.has_agents_lan = is_whole_site && self.targets[0].site().is_some();
        for group in &fleet.groups {
            if group.agents.len() != 1 || !selects_group(&self.targets, &group.name) {
                continue;
            }
            let mut used = fleet.used_groups();
            if is_whole_site || used.all(|name| *name != group.name) {
                self.lan_groups.push(group.name.clone());
            }
        }
    }

    fn reaches_lan(&self, now: Wall) -> bool {
        (self.has_agents_lan || !self.lan_groups.is_empty()) && !self.is_over(now)
    }

    /// Returns the targets in LANs that are muted. With `--until-up`, those are only the failing ones.
    pub(super) fn covered_in_lan(&self) -> impl Iterator<Item = &Pattern> {
        self.lan_targets.iter().filter(|name| {
            self.members.as_ref().is_none_or(|members| {
                members.iter().any(|it| it.name == **name && it.recovered_at.is_none())
            })
        })
    }
}
