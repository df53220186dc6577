//! Removes entries from a fleet. An entry that others still need is refused, because dropping the
//! references to it would change what is alerted without anybody noticing. A maintenance window
//! needs nothing, and goes with the last of its targets.

use std::collections::HashSet;

use super::{Section, Selector, fail_on_problems};
use crate::base::hint;
use crate::base::text::Join;
use crate::fleet::{Contact, Fleet, FleetTarget};
use crate::model::Name;
use crate::model::maintenance::{Pattern, selects_group};

/// The entries that were removed from a fleet.
#[derive(Default)]
pub struct Removed {
    pub targets: Vec<FleetTarget>,
    pub others: Vec<Selector>,
    /// The removed agents that connect to the manager, which refuses them from now on.
    pub locked_out: Vec<Name>,
}

impl Removed {
    /// Returns the entries as a user would name them.
    pub fn names(&self) -> Vec<String> {
        let targets = self.targets.iter().map(|target| target.name.to_string());
        targets.chain(self.others.iter().map(Selector::to_string)).collect()
    }
}

impl Fleet {
    /// Removes the entries that `words` select. `group:NAME` stands for the group's targets.
    ///
    /// The caller finishes with [`Fleet::require_matching_patterns`].
    pub(crate) fn remove(&mut self, words: &[String]) -> Result<Removed, String> {
        let mut target_words = Vec::new();
        let mut others = Vec::new();
        for word in words {
            let selector = self.selector(word);
            if matches!(selector.section, Section::Target | Section::Group) {
                target_words.push(word.clone());
                continue;
            }
            let names = self.names(selector.section);
            for index in self.find(&selector)? {
                let entry = Selector::new(selector.section, &names[index]);
                if !others.contains(&entry) {
                    others.push(entry);
                }
            }
        }

        let (indices, mut problems) = self.find_targets(&target_words);
        let mut removed = Removed { others, ..Removed::default() };
        for agent in self.agents.iter().filter(|agent| agent.contact == Contact::DialsIn) {
            if removed.others.contains(&Selector::new(Section::Agent, &agent.name)) {
                removed.locked_out.push(agent.name.clone());
            }
        }
        for (index, target) in std::mem::take(&mut self.targets).into_iter().enumerate() {
            let list =
                if indices.contains(&index) { &mut removed.targets } else { &mut self.targets };
            list.push(target);
        }
        for window in self.prune_windows() {
            if !removed.others.contains(&window) {
                removed.others.push(window);
            }
        }
        self.release_agents(&target_words, &removed.others);
        self.remove_others(&removed.others)?;
        problems.extend(self.dangling_references(&removed.targets));
        fail_on_problems(problems)?;
        Ok(removed)
    }

    /// Takes the patterns that match nothing out of the maintenance windows, and returns the windows
    /// that have none left. The caller removes those.
    pub(crate) fn prune_windows(&mut self) -> Vec<Selector> {
        let mut windows = std::mem::take(&mut self.maintenance);
        let mut emptied = Vec::new();
        for (number, window) in (1_usize..).zip(&mut windows) {
            let had_targets = !window.targets.is_empty();
            window.targets.retain(|it| *it == Pattern::any() || self.matches_any(it));
            if had_targets && window.targets.is_empty() {
                emptied.push(Selector::new(Section::Window, number));
            }
        }
        self.maintenance = windows;
        emptied
    }

    /// Takes the agents among `entries` out of the groups that `words` have emptied, so that even a
    /// group's last agent can go. If that took two edits, it would get other targets in between.
    fn release_agents(&mut self, words: &[String], entries: &[Selector]) {
        let patterns = Pattern::among(words);
        for group in &mut self.groups {
            if selects_group(&patterns, &group.name) {
                group.agents.retain(|it| !entries.contains(&Selector::new(Section::Agent, it)));
            }
        }
    }

    fn remove_others(&mut self, entries: &[Selector]) -> Result<(), String> {
        let is_kept = |section, name: &str| !entries.contains(&Selector::new(section, name));
        self.alerts.retain(|rule| is_kept(Section::Alert, rule.name.as_str()));
        self.export.retain(|rule| is_kept(Section::Export, rule.name.as_str()));
        let mut numbers = 1_usize..;
        self.maintenance
            .retain(|_| numbers.next().is_some_and(|n| is_kept(Section::Window, &n.to_string())));
        for agent in entries.iter().filter(|entry| entry.section == Section::Agent) {
            if !self.remove_agent(&agent.name.parse()?)? {
                return Err(format!(
                    "{agent} is only there for targets that no other agent may probe: give each of them an agent instead, with: {}",
                    hint::manager("set NAME agents=AGENT")
                ));
            }
        }
        Ok(())
    }

    /// Returns a message for each dependency and anchor that names one of the `removed` targets.
    fn dangling_references(&self, removed: &[FleetTarget]) -> Vec<String> {
        let removed: HashSet<&Name> = removed.iter().map(|target| &target.name).collect();
        let change = |entry: String, key: &str, names: &[Name]| {
            let kept = names.iter().filter(|name| !removed.contains(name));
            let kept = kept.join(",");
            let command = hint::manager(&format!("set {entry} {key}={kept}"));
            format!("first change that with: {command}")
        };
        let mut problems = Vec::new();
        for FleetTarget { name, depends_on, .. } in &self.targets {
            for parent in depends_on.iter().filter(|parent| removed.contains(parent)) {
                let change = change(name.to_string(), "depends_on", depends_on);
                problems.push(format!("{parent}: {name} depends on it; {change}"));
            }
        }
        for agent in &self.agents {
            let name = &agent.name;
            for anchor in agent.anchors.iter().filter(|anchor| removed.contains(anchor)) {
                let change = change(format!("agent:{name}"), "anchors", &agent.anchors);
                problems.push(format!("{anchor}: it is an anchor of {name}; {change}"));
            }
        }
        problems
    }

    /// Fails if a removal has left a receiver, an export or the status page with a pattern that
    /// matches nothing.
    pub(crate) fn require_matching_patterns(&self) -> Result<(), String> {
        let mut problems = Vec::new();
        for (path, pattern) in self.unmatched_patterns() {
            let mut parts = path.split(['[', ']']);
            let list = parts.next().unwrap_or_default();
            let index = parts.next().and_then(|index| index.parse().ok()).unwrap_or(0);
            let command = match list {
                "alerts" => format!("set alert:{} targets=LIST", self.alerts[index].name),
                "export" => format!("set export:{} targets=LIST", self.export[index].name),
                _ => "set --fleet page.hide=LIST".to_string(),
            };
            problems.push(format!(
                "{path}: {pattern} would no longer match any target; first change that with: {}",
                hint::manager(&command)
            ));
        }
        fail_on_problems(problems)
    }
}
