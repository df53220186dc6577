//! The headings under which a report lists its targets, which are those of the status page.

use std::collections::HashMap;

use super::part::Row;
use super::{Replayed, TargetReport};
use crate::fleet::Fleet;
use crate::model::Name;
use crate::model::wording::{OTHER_TARGETS, leading_site};

/// A part of the table of targets, in the order of that table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Section<'r> {
    /// The devices without a group at the site that has this title.
    Site(&'r str),
    Group(&'r Name),
    Others,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Headings {
    groups: HashMap<Name, String>,
    /// The title of the site of each device that has had no group.
    sites: HashMap<Name, String>,
}

impl Headings {
    pub fn new(targets: &[TargetReport], history: &Replayed, fleet: &Fleet) -> Headings {
        let mut headings = Headings::default();
        for target in targets {
            for part in &target.parts {
                if let Some(group) = &part.group {
                    headings.groups.entry(group.clone()).or_insert_with(|| fleet.title_of(group));
                } else if let Some(agent) = site_of(target, history, fleet) {
                    headings.sites.insert(target.name.clone(), fleet.site_title(agent, &|_| true));
                }
            }
        }
        headings
    }

    pub fn without_sites(self) -> Headings {
        Headings { sites: HashMap::new(), ..self }
    }

    pub fn of_group<'r>(&'r self, group: &'r Name) -> &'r str {
        self.groups.get(group).map_or(group.as_str(), String::as_str)
    }

    pub fn section<'r>(&'r self, row: Row<'r>) -> Section<'r> {
        match (&row.part.group, self.sites.get(&row.target.name)) {
            (Some(group), _) => Section::Group(group),
            (None, Some(site)) => Section::Site(site),
            (None, None) => Section::Others,
        }
    }

    pub fn of_section(&self, section: Section<'_>) -> String {
        match section {
            // The totals and the goal of the site's group don't cover these devices.
            Section::Site(site) if self.groups.values().any(|title| title == site) => {
                format!("{site}, other devices")
            }
            Section::Site(site) => leading_site(site).to_string(),
            Section::Group(group) => self.of_group(group).to_string(),
            Section::Others => OTHER_TARGETS.to_string(),
        }
    }
}

/// Returns the only agent that had `target` in its LAN. Others may have looked for it there in vain.
fn site_of<'t>(target: &'t TargetReport, history: &Replayed, fleet: &Fleet) -> Option<&'t Name> {
    let is_local = || fleet.target(&target.label).is_some_and(|it| it.address.host.is_local());
    let has_answered = target.all.counted.succeeded() > 0;
    let mut agents = target.agents.iter().filter(|(agent, stats)| {
        stats.heartbeat_polls == 0
            && (stats.counted.succeeded() > 0 || !has_answered)
            && history.is_in_lan_of(&target.label, agent).unwrap_or_else(is_local)
    });
    let (agent, _) = agents.next()?;
    agents.next().is_none().then_some(agent)
}
