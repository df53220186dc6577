//! Warns of group names that look misspelt, and explains why a pattern matches nothing.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::hint;
use crate::base::text::closest_match;
use crate::config::AGENTS_MAX;
use crate::config::parse_context::unknown_name_message;
use crate::fleet::Fleet;
use crate::model::Name;
use crate::model::maintenance::{AGENT, GROUP};

/// Returns a warning if the name of a new `group` is close to one of the `others`.
fn suspect_typo<'n>(group: &Name, others: impl IntoIterator<Item = &'n Name>) -> Option<String> {
    // Groups such as `shop1` and `shop2`, or `dc-a` and `dc-b`, resemble each other on purpose.
    fn stem(name: &str) -> impl Iterator<Item = u8> {
        let is_lettered = matches!(name.as_bytes(), [.., b'-' | b'_', _]);
        name.bytes().take(name.len() - usize::from(is_lettered)).filter(|it| !it.is_ascii_digit())
    }
    let others = others.into_iter().map(Name::as_str);
    let others = others.filter(|name| stem(name).ne(stem(group.as_str())));
    let similar = closest_match(group.as_str(), others)?;
    Some(format!("the group {group} is new; did you mean {similar}?"))
}

impl Fleet {
    /// Returns a warning if `group` is not declared, and its name is close to an earlier group's.
    pub(crate) fn new_group_warning(&self, group: &Name) -> Option<String> {
        let earlier: BTreeSet<&Name> = self.group_names().take_while(|it| *it != group).collect();
        let is_declared = self.groups.iter().any(|declared| declared.name == *group);
        suspect_typo(group, earlier).filter(|_| !is_declared).map(|text| format!("warning: {text}"))
    }

    /// Returns the groups that get a [`Fleet::new_group_warning`], each with its text.
    pub(crate) fn misspelt_groups(&self) -> BTreeMap<Name, String> {
        let mut earlier: BTreeSet<&Name> = self.groups.iter().map(|group| &group.name).collect();
        let mut misspelt = BTreeMap::new();
        for group in self.group_names() {
            if earlier.insert(group) {
                let warning = suspect_typo(group, earlier.iter().copied().take(AGENTS_MAX));
                misspelt.extend(warning.map(|warning| (group.clone(), warning)));
            }
        }
        misspelt
    }

    /// Returns the error message for a pattern that matches nothing, with a suggestion if possible.
    pub(crate) fn no_match_message(&self, pattern: &str) -> String {
        let mut used_groups = self.used_groups();
        if used_groups.any(|group| group.as_str() == pattern) {
            return format!("no target is named {pattern}: did you mean {GROUP}{pattern}?");
        }
        let find_agent = |name: &str| self.all_agents().find(|agent| agent.name.as_str() == name);
        if find_agent(pattern).is_some() {
            return format!(
                "no target is named {pattern}, but an agent is: to stop its alerts, silence {AGENT}{pattern} or its group; to remove it for good, run {}",
                hint::manager(&format!("revoke {pattern}"))
            );
        }
        if let Some(agent) = pattern.strip_prefix(AGENT).and_then(find_agent) {
            return match self.groups_of(&agent.name).first() {
                Some(group) => {
                    format!("{pattern} is not a target: for its site, write {GROUP}{group}")
                }
                None => format!(
                    "{pattern} is not a target and is in no group: name its targets, or run {}",
                    hint::manager(&format!("set {GROUP}NAME agents={}", agent.name))
                ),
            };
        }
        if let Some(group) = pattern.strip_prefix(GROUP) {
            return unknown_name_message("group", group, self.group_names().map(Name::as_str));
        }
        let groups: Vec<String> =
            self.groups.iter().map(|group| format!("{GROUP}{}", group.name)).collect();
        let targets = self.targets.iter().map(|target| target.name.as_str());
        unknown_name_message("target", pattern, targets.chain(groups.iter().map(String::as_str)))
    }
}
