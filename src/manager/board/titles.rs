//! The titles by which people know targets and sites.

use crate::model::alert::Subject;
use crate::model::config::{Fleet, Selection};
use crate::model::{ByName, Name};

/// The titles of targets and sites. They are outside text, and must be escaped for display.
#[derive(Debug, Default)]
pub(super) struct Titles {
    targets: ByName<String>,
    /// The groups of each agent, with the title that each gives to the agent's site.
    sites: ByName<Vec<(Name, Option<String>)>>,
}

impl Titles {
    pub fn new(fleet: &Fleet) -> Titles {
        let mut titles = Titles::default();
        for target in &fleet.targets {
            titles.targets.extend(target.title.clone().map(|title| (target.name.clone(), title)));
        }
        for group in &fleet.groups {
            for agent in &group.agents {
                let title = match &group.title {
                    Some(title) if group.agents.len() > 1 => Some(format!("{title} ({agent})")),
                    title => title.clone(),
                };
                titles.sites.entry(agent.clone()).or_default().push((group.name.clone(), title));
            }
        }
        titles
    }

    /// Returns the title of the target called `name`, or else that name.
    pub fn or_name<'a>(&'a self, name: &'a str) -> &'a str {
        self.targets.get(name).map_or(name, String::as_str)
    }
}

/// What a text calls targets and sites, which depends on who reads it.
#[derive(Clone, Copy)]
pub(super) struct Names<'a> {
    pub audience: &'a Selection,
    /// `None` in the event log, which keeps the names that commands accept.
    pub titles: Option<&'a Titles>,
}

impl<'a> Names<'a> {
    /// Returns the title of the target or site that `subject` is about. A target that has left the
    /// audience has none, because its title may be another customer's by now.
    pub fn title(self, subject: &Subject) -> Option<&'a str> {
        let name = subject.name();
        if subject.names_agent() {
            return self.site_title(name.as_str());
        }
        let title = self.titles?.targets.get(name)?;
        (subject.names_target() && self.audience.has_target(name)).then_some(title)
    }

    /// Returns the title of an agent's group, if the audience selects exactly one of its groups.
    pub fn site_title(self, agent: &str) -> Option<&'a str> {
        let groups = self.titles?.sites.get(agent)?.iter();
        let mut selected = groups.filter(|(group, _)| self.audience.has_group(group));
        let (_, title) = selected.next()?;
        if selected.next().is_some() { None } else { title.as_deref() }
    }

    /// Returns the title of an agent's site, or else the agent's name.
    pub fn site(self, agent: &'a str) -> &'a str {
        self.site_title(agent).unwrap_or(agent)
    }

    /// Like [`Selection::list_agents`], but with titles.
    pub fn sites(self, agents: impl IntoIterator<Item = &'a Name>) -> Vec<&'a str> {
        self.audience.list_agents(agents).into_iter().map(|agent| self.site(agent)).collect()
    }

    /// Like [`Selection::list_targets`], but with titles.
    pub fn targets(self, targets: impl IntoIterator<Item = &'a Name>) -> Vec<&'a str> {
        let names = self.audience.list_targets(targets).into_iter();
        names.map(|name| self.titles.map_or(name, |titles| titles.or_name(name))).collect()
    }
}
