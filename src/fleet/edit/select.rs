//! Finds the entries of a fleet that a user names.

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::slice::from_ref;

use crate::base::keyword::words;
use crate::base::text::{format_list, limit_lines};
use crate::base::units::pluralize;
use crate::config::unknown_name_message;
use crate::fleet::Fleet;
use crate::model::maintenance::{Pattern, any_matches};
use crate::model::{Name, TargetAddress};

/// Maximum number of problems that an error lists.
const PROBLEMS_MAX: usize = 10;
/// Maximum number of names that a message lists.
const LISTED_NAMES_MAX: usize = 8;

words! {
    /// A part of the fleet file whose entries have the same keys.
    pub enum Section {
        Target = "target",
        Agent = "agent",
        Alert = "alert",
        Window = "window",
        Defaults = "defaults",
        Group = "group",
        Export = "export",
        /// The top level, including the keys of `defaults` and `page`.
        Fleet = "fleet",
    }
}

impl Section {
    /// The sections whose entries are written as `SECTION:NAME`.
    const PREFIXED: [Section; 5] =
        [Section::Agent, Section::Alert, Section::Window, Section::Group, Section::Export];
}

/// Names one entry of a fleet or, with `*`, several entries of a section.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selector {
    pub section: Section,
    /// A name or pattern. A target can also be given by its address or as `group:NAME`, and a
    /// maintenance window is given by its position, which starts at 1.
    pub name: String,
}

impl Selector {
    pub fn new(section: Section, name: impl fmt::Display) -> Selector {
        Selector { section, name: name.to_string() }
    }

    pub fn fleet() -> Selector {
        Selector::new(Section::Fleet, Section::Fleet)
    }

    pub(super) fn matches(&self, name: &str) -> bool {
        self.name.parse::<Pattern>().is_ok_and(|pattern| pattern.matches(name))
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if Section::PREFIXED.contains(&self.section) {
            write!(f, "{}:", self.section)?;
        }
        f.write_str(&self.name)
    }
}

impl Fleet {
    /// Parses a word such as `wiki` or `alert:phone`. The address of a target takes precedence, so
    /// `agent:9100` can also be a port of a host that is called `agent`.
    pub(crate) fn selector(&self, word: &str) -> Selector {
        let (prefix, name) = word.split_once(':').unwrap_or_default();
        let is_address = || self.targets.iter().any(|target| target.address.to_string() == word);
        match Section::PREFIXED.into_iter().find(|section| section.as_str() == prefix) {
            Some(section) if !is_address() => Selector::new(section, name),
            _ => Selector::new(Section::Target, word),
        }
    }

    /// Returns the names of a section's entries, in file order.
    pub(crate) fn names(&self, section: Section) -> Vec<String> {
        fn list<T>(entries: &[T], name: fn(&T) -> &Name) -> Vec<String> {
            entries.iter().map(|entry| name(entry).to_string()).collect()
        }
        match section {
            Section::Target => list(&self.targets, |target| &target.name),
            Section::Agent => list(&self.agents, |agent| &agent.name),
            Section::Alert => list(&self.alerts, |rule| &rule.name),
            Section::Group => list(&self.groups, |group| &group.name),
            Section::Export => list(&self.export, |rule| &rule.name),
            Section::Window => (1..=self.maintenance.len()).map(|n| n.to_string()).collect(),
            Section::Defaults | Section::Fleet => vec![section.to_string()],
        }
    }

    /// Returns the positions in their section of the entries that `selector` matches. Fails if it
    /// matches nothing.
    pub(crate) fn find(&self, selector: &Selector) -> Result<Vec<usize>, String> {
        if selector.section == Section::Target {
            let (indices, problems) = self.find_targets(from_ref(&selector.name));
            fail_on_problems(problems)?;
            return Ok(indices.into_iter().collect());
        }
        let names = self.names(selector.section);
        let indices: Vec<usize> =
            (0..names.len()).filter(|index| selector.matches(&names[*index])).collect();
        if indices.is_empty() {
            let known = names.iter().map(String::as_str);
            return Err(unknown_name_message(selector.section.as_str(), &selector.name, known));
        }
        Ok(indices)
    }

    /// Returns the positions of the targets that match the given names, patterns or addresses, and
    /// a message for each word that matches nothing or is an ambiguous address.
    pub(super) fn find_targets(&self, words: &[String]) -> (BTreeSet<usize>, Vec<String>) {
        // Index the targets, because there may be thousands of both targets and words.
        let mut positions = HashMap::<String, Vec<usize>>::new();
        for (index, target) in self.targets.iter().enumerate() {
            positions.entry(target.name.to_string()).or_default().push(index);
            positions.entry(target.full_address().to_string()).or_default().push(index);
        }

        let mut found = BTreeSet::new();
        let mut problems = Vec::new();
        for word in words {
            let pattern = word.parse::<Pattern>().ok();
            let pattern = pattern.filter(|pattern| word.contains('*') || pattern.is_group());
            let matches = match &pattern {
                Some(pattern) => (0..self.targets.len())
                    .filter(|i| any_matches(from_ref(pattern), self.targets[*i].name_and_group()))
                    .collect(),
                None => {
                    let address = word.parse::<TargetAddress>().map(|address| address.to_string());
                    positions.get(address.as_ref().unwrap_or(word)).cloned().unwrap_or_default()
                }
            };
            match matches[..] {
                // Further problems are only counted, so skip the expensive search for similar names.
                [] if problems.len() >= PROBLEMS_MAX => problems.push(String::new()),
                [] if pattern.as_ref().is_some_and(|pattern| self.matches_any(pattern)) => {}
                [] => problems.push(self.unknown_target_message(word)),
                [_, _, ..] if pattern.is_none() => {
                    let names = matches.iter().map(|index| &self.targets[*index].name);
                    let names = format_list(names, LISTED_NAMES_MAX);
                    problems.push(format!("{word} is the address of {names}: use a name instead"));
                }
                _ => found.extend(matches),
            }
        }
        (found, problems)
    }

    /// Returns the error for a word that matches no target, which may be the name of another entry.
    fn unknown_target_message(&self, word: &str) -> String {
        for section in [Section::Agent, Section::Alert, Section::Export] {
            if self.names(section).iter().any(|name| name == word) {
                return format!("no target is named {word}: did you mean {section}:{word}?");
            }
        }
        self.no_match_message(word)
    }
}

/// Fails if there are any problems, listing the first [`PROBLEMS_MAX`] and counting the rest.
pub fn fail_on_problems(mut problems: Vec<String>) -> Result<(), String> {
    if problems.is_empty() {
        return Ok(());
    }
    limit_lines(&mut problems, PROBLEMS_MAX, |n| format!("and {}", pluralize(n, "more problem")));
    Err(problems.join("\n"))
}
