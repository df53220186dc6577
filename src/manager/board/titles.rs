//! The titles by which people know targets and sites.

use crate::base::text::list_if_any;
use crate::fleet::{BUILT_IN, Fleet, Selection};
use crate::manager::board::MAX_LISTED_NAMES;
use crate::model::alert::{EventGroup, Subject};
use crate::model::maintenance::TargetAndGroup;
use crate::model::wording::MANAGERS_SITE;
use crate::model::{ByName, Name};

/// The titles of targets and sites. They are outside text, and must be escaped for display.
#[derive(Debug, Default)]
pub struct Titles {
    targets: ByName<String>,
    /// The groups of each agent, with the title that each gives to the agent's site.
    sites: ByName<Vec<(Name, Option<String>)>>,
    /// The title or name of each group that has agents.
    groups: ByName<String>,
    /// Each group that has targets.
    target_groups: ByName<EventGroup>,
}

impl Titles {
    pub fn new(fleet: &Fleet) -> Titles {
        let mut titles = Titles::default();
        for target in &fleet.targets {
            titles.targets.extend(target.title.clone().map(|title| (target.name.clone(), title)));
            if let Some(group) = &target.group {
                let new = || EventGroup { title: fleet.title_of(group), size: 0 };
                titles.target_groups.entry(group.clone()).or_insert_with(new).size += 1;
            }
        }
        for group in &fleet.groups {
            if !group.agents.is_empty() {
                let title = group.title.clone().unwrap_or_else(|| group.name.to_string());
                titles.groups.insert(group.name.clone(), title);
            }
            for agent in &group.agents {
                let title = group.site_title(agent);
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
pub struct Names<'a> {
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

    /// Returns the site at which a target is, unless what the reader calls the target says so already.
    pub fn home(self, (target, group): TargetAndGroup<'_>) -> Option<&'a str> {
        let titles = self.titles?;
        let site = titles.groups.get(group?)?;
        let label = titles.or_name(target.as_str());
        let is_named = label.contains(site.as_str()) || label.starts_with(group?.as_str());
        (self.audience.has_group(group?) && !is_named).then_some(site)
    }

    /// Returns a target's group, if the audience has all of that.
    pub fn group(self, (_, group): TargetAndGroup<'_>) -> Option<EventGroup> {
        self.titles?.target_groups.get(group.filter(|it| self.audience.has_group(it))?).cloned()
    }

    /// Returns the title of an agent's site. That of the built-in agent always has one, because nobody
    /// chose its name.
    pub fn site_title(self, agent: &str) -> Option<&'a str> {
        let is_own = self.titles.is_some() && agent == BUILT_IN;
        self.group_title(agent).or(is_own.then_some(MANAGERS_SITE))
    }

    /// Returns the title of an agent's group, if the audience selects exactly one of its groups.
    fn group_title(self, agent: &str) -> Option<&'a str> {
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
        let agents = self.audience.list_agents(agents).into_iter();
        agents.map(|agent| self.site(agent)).collect()
    }

    /// Lists the [sites](Names::sites) of `agents` in one text, unless there are none.
    pub fn list_sites(self, agents: impl IntoIterator<Item = &'a Name>) -> Option<String> {
        list_if_any(self.sites(agents), MAX_LISTED_NAMES)
    }

    /// Like [`Selection::list_targets`], but with titles.
    pub fn targets(self, targets: impl IntoIterator<Item = &'a Name>) -> Vec<&'a str> {
        let names = self.audience.list_targets(targets).into_iter();
        names.map(|name| self.titles.map_or(name, |titles| titles.or_name(name))).collect()
    }
}
