//! Finds the agents that have left the fleet, for a later `remove --with-data`.

use super::entry::Change;
use super::{Catalogue, eras};
use crate::model::maintenance::{Pattern, selects_group};
use crate::model::{Name, Wall};

impl Catalogue {
    /// Iterates over the agents that have left the fleet, and whose names are not in use again.
    pub fn former_agents(&self) -> impl Iterator<Item = &Name> {
        self.agents.keys().filter(|agent| self.presence(agent).all(|(span, _)| !span.is_ongoing()))
    }

    /// Returns whether `agent` last served the groups that `patterns` select, and no other group whose
    /// data is still kept. An earlier agent of the same name doesn't count.
    pub fn last_served_only(&self, agent: &Name, patterns: &[Pattern]) -> bool {
        let joined_at = self.interruptions(agent).iter().next_back().unwrap_or_default().until;
        let mut ends: Vec<(Wall, &Name)> = Vec::new();
        for (group, members) in &self.groups {
            let with_agent = eras(Some(members)).filter(|(_, agents)| agents.contains(agent));
            ends.extend(with_agent.map(|(era, _)| (era.until, group)));
        }
        let last_end = ends.iter().map(|(at, _)| *at).max().filter(|at| *at > joined_at);

        let mut is_selected = false;
        for (end, group) in ends.into_iter().filter(|(at, _)| Some(*at) == last_end) {
            let group = self.later_group_name(group, end);
            if selects_group(patterns, group) {
                is_selected = true;
            } else if !self.has_forgotten(group, end) {
                return false;
            }
        }
        is_selected
    }

    /// Returns the name that `group` has after the renames from the time `since` on.
    fn later_group_name<'c>(&'c self, mut group: &'c Name, since: Wall) -> &'c Name {
        for entry in self.entries.iter().filter(|entry| entry.stamp >= since) {
            match &entry.change {
                Change::GroupRenamed { from, to } if from == group => group = to,
                _ => {}
            }
        }
        group
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    /// Each word is an edit: a letter for each group of the agent `pi`, `+` for none, or `-` to remove it.
    fn catalogue(edits: &str) -> Arc<Catalogue> {
        let mut catalogue = Arc::<Catalogue>::default();
        for (edit, second) in edits.split(' ').zip(1..) {
            let pi = if edit == "-" { "" } else { r#",{"name":"pi","dials_in":true}"# };
            let [a, b] = ["a", "b"].map(|group| if edit.contains(group) { "pi" } else { "hq" });
            let text = format!(
                r#"{{"agents":[{{"name":"hq","dials_in":true}}{pi}],"targets":[],
                "groups":[{{"name":"a","agents":["{a}"]}},{{"name":"b","agents":["{b}"]}}]}}"#
            );
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            catalogue = catalogue.updated(&fleet, Wall(second * 1_000));
        }
        catalogue
    }

    #[test]
    fn a_former_agent_goes_with_the_group_that_it_last_served_alone() {
        let patterns = ["group:a".parse().unwrap()];
        for (edits, goes) in [
            ("a -", true),
            ("a + -", true),
            ("b a -", true),
            ("a +", false),
            ("a b", false),
            ("a b -", false),
            ("ab -", false),
            ("a - +", false),
            ("a - + -", false),
            ("a - b -", false),
        ] {
            let catalogue = catalogue(edits);
            let mut former = catalogue.former_agents();
            assert_eq!(former.any(|it| catalogue.last_served_only(it, &patterns)), goes, "{edits}");
        }
    }
}
