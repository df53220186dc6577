//! The groups of a fleet file: targets that belong together, with their agents. And what somebody sees or is told of.
//!
//! Always: whoever asks for a group gets its targets and its agents, and nobody else's.

use std::collections::HashSet;
use std::slice::from_ref;

use super::edits::FORGOTTEN;
use super::{Fleet, FleetTarget};
use crate::config::AGENTS_MAX;
use crate::config::fields::unknown;
use crate::config::keys::{Entry, Keys};
use crate::model::Name;
use crate::muted::{Called, GROUP, Pattern, means};
use crate::text::replace_words;

/// What a group has beside its targets, which name it themselves.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FleetGroup {
    pub comment: Option<String>,
    pub name: Name,
    pub agents: Vec<Name>,
    pub token_file: Option<String>,
}

impl Entry for FleetGroup {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["name"]);
        keys.means("what its targets have as their `group`");
        keys.name(&mut self.name);
        keys.means("the agents that belong to it, and probe its targets");
        keys.texts("agents", &mut self.agents, AGENTS_MAX, "a name in quotes");
        keys.means("a private file with the token for a status page of this group alone");
        keys.path("token_file", &mut self.token_file);
        keys.comment(&mut self.comment);
    }
}

/// A part of a fleet; by default all of it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Part {
    targets: Option<HashSet<Name>>,
    /// Agents that do not belong to it.
    others: HashSet<Name>,
    /// If it is of groups that have agents: these alone belong to it, also of those that have left the fleet.
    own: Option<HashSet<Name>>,
}

impl Part {
    pub fn has_target(&self, name: &Name) -> bool {
        let is_member = self.targets.as_ref().is_none_or(|targets| targets.contains(name));
        is_member && name.as_str() != FORGOTTEN
    }

    pub fn has_agent(&self, name: &Name) -> bool {
        self.own.as_ref().map_or_else(|| !self.others.contains(name), |own| own.contains(name))
    }

    /// A text without the names of others, whatever it says of them.
    pub fn cut(&self, text: &str, is_target: impl Fn(&Name) -> bool) -> String {
        let is_other = |name: Name| {
            !self.has_target(&name) && (is_target(&name) || self.others.contains(&name))
        };
        let cut = |word: &str| word.parse().is_ok_and(is_other).then_some("others");
        let (text, twice) = (replace_words(text, cut), "others, others");
        text.replace(twice, "others").replace(twice, "others")
    }
}

impl FleetTarget {
    /// Who probes it; `None` means all agents.
    pub fn probers(&self) -> Option<&[Name]> {
        self.agents.as_deref().or(self.of_group.as_deref())
    }

    pub fn probed_by(&self, agent: &Name) -> bool {
        self.probers().is_none_or(|list| list.contains(agent))
    }

    pub fn called(&self) -> Called<'_> {
        (&self.name, self.group.as_ref())
    }
}

impl Fleet {
    /// What these patterns mean. An agent belongs to its groups. One without belongs to the targets that it probes,
    /// unless their group has agents. Whoever names targets is told of all that probe them.
    pub fn part(&self, patterns: &[Pattern]) -> Part {
        if patterns.contains(&Pattern::any()) {
            return Part::default();
        }
        let has_names = patterns.iter().any(|pattern| !pattern.is_group());
        let targets = self.targets.iter().filter(|target| means(patterns, target.called()));
        let targets: Vec<&FleetTarget> = targets.collect();
        let belongs = |agent: &Name| {
            let groups = self.groups_of(agent);
            let open =
                targets.iter().filter(|of| has_names || groups.is_empty() && of.of_group.is_none());
            groups.iter().any(|group| patterns.iter().any(|pattern| pattern.means_group(group)))
                || open.into_iter().any(|target| target.probed_by(agent))
        };
        let agents = self.agents.iter().chain(&self.invited).map(|agent| agent.name.clone());
        let (own, others) = agents.partition(belongs);
        let is_closed = !has_names && targets.iter().all(|target| target.of_group.is_some());
        let targets = Some(targets.into_iter().map(|of| of.name.clone()).collect());
        Part { targets, others, own: is_closed.then_some(own) }
    }

    /// Has an agent belong to a group, which may be new.
    pub fn add_to_group(&mut self, agent: &Name, name: &Name) {
        match self.groups.iter_mut().find(|group| group.name == *name) {
            Some(group) if group.agents.contains(agent) => {}
            Some(group) => group.agents.push(agent.clone()),
            None => {
                let (name, agents) = (name.clone(), vec![agent.clone()]);
                self.groups.push(FleetGroup { name, agents, ..FleetGroup::default() });
            }
        }
    }

    /// Tells targets who probes them if they don't say it themselves.
    pub(super) fn join_groups(&mut self) {
        for target in &mut self.targets {
            let group = self.groups.iter().find(|group| Some(&group.name) == target.group.as_ref());
            let agents = group.map(|group| group.agents.clone());
            target.of_group = agents.filter(|agents| !agents.is_empty());
        }
    }

    pub fn groups_of(&self, agent: &Name) -> Vec<Name> {
        let groups = self.groups.iter().filter(|group| group.agents.contains(agent));
        groups.map(|group| group.name.clone()).collect()
    }

    /// Removes groups, agents that belong to no other, and whatever is only about these groups. Returns all names.
    pub fn remove_groups(&mut self, patterns: &[Pattern]) -> Vec<Name> {
        let is_gone = |group: &FleetGroup| patterns.iter().any(|of| of.means_group(&group.name));
        let groups = std::mem::take(&mut self.groups).into_iter();
        let (gone, kept): (Vec<_>, Vec<_>) = groups.partition(is_gone);
        self.groups = kept;
        let mut names: Vec<Name> = gone.iter().flat_map(|group| group.agents.clone()).collect();
        names.retain(|agent| self.groups_of(agent).is_empty() && self.remove_agent(agent).is_ok());
        names.extend(gone.into_iter().map(|group| group.name));
        let mut stays = |name: Option<&Name>, targets: &mut Vec<Pattern>| {
            targets.retain(|pattern| !patterns.contains(pattern));
            names.extend(name.filter(|_| targets.is_empty()).cloned());
            !targets.is_empty()
        };
        self.alerts.retain_mut(|rule| stays(Some(&rule.name), &mut rule.targets));
        self.export.retain_mut(|rule| stays(Some(&rule.name), &mut rule.targets));
        self.maintenance.retain_mut(|window| stays(None, &mut window.targets));
        names
    }

    pub fn has(&self, pattern: &Pattern) -> bool {
        self.targets.iter().any(|of| means(from_ref(pattern), of.called()))
            || self.groups.iter().any(|group| pattern.means_group(&group.name))
    }

    /// That a pattern means nothing, and what may have been meant.
    pub fn unknown(&self, pattern: &str) -> String {
        if self.targets.iter().any(|of| of.group.as_ref().is_some_and(|of| of.as_str() == pattern))
        {
            return format!("no target is named {pattern}: did you mean {GROUP}{pattern}?");
        }
        let groups: Vec<String> =
            self.groups.iter().map(|group| format!("{GROUP}{}", group.name)).collect();
        let targets = self.targets.iter().map(|target| target.name.as_str());
        unknown("target", pattern, targets.chain(groups.iter().map(String::as_str)))
    }
}

#[cfg(test)]
mod tests {
    use crate::config::{KeyRule, parse_fleet};

    const FLEET: &str = r#"{
        "agents": [{"name":"c3","dials_in":true}, {"name":"c7","dials_in":true}, {"name":"hq","dials_in":true}],
        "groups": [{"name":"c3","agents":["c3"]}, {"name":"c7","agents":["c7"]}],
        "targets": [{"name":"c3-nas","address":"h:1","group":"c3"}, {"name":"c7-nas","address":"h:1","group":"c7"},
                    {"name":"c7-web","address":"h:2","group":"c7","agents":["c7","hq","c3"]},
                    {"name":"shop","address":"h:3","group":"own"}, "erp h:4"]}"#;

    #[test]
    fn whoever_asks_for_a_group_hears_of_nobody_else() {
        let fleet = parse_fleet(FLEET.as_bytes(), KeyRule::Waived).unwrap();
        let text =
            "c7 sees c7-nas, c3-nas, erp: down from c3, c7, hq (2 of 3), not from c3: c37-nas";
        for (patterns, targets, agents, cut) in [
            ("*", "c3-nas c7-nas c7-web shop erp", "c3 c7 hq", text),
            (
                "group:c7",
                "c7-nas c7-web",
                "c7",
                "c7 sees c7-nas, others: down from others, c7, others (2 of 3), not from others: c37-nas",
            ),
            // Its agents are those that belong to nobody.
            (
                "group:own",
                "shop",
                "hq",
                "others sees others: down from others, hq (2 of 3), not from others: c37-nas",
            ),
            // Whoever names targets hears of all that probe them.
            (
                "c7-*",
                "c7-nas c7-web",
                "c3 c7 hq",
                "c7 sees c7-nas, others: down from c3, c7, hq (2 of 3), not from c3: c37-nas",
            ),
            (
                "c3-nas group:c3",
                "c3-nas",
                "c3",
                "others sees others, c3-nas, others: down from c3, others (2 of 3), not from c3: c37-nas",
            ),
        ] {
            let found: Vec<_> = patterns.split(' ').map(|text| text.parse().unwrap()).collect();
            let part = fleet.part(&found);
            let names = fleet.targets.iter().map(|target| &target.name);
            let names: Vec<&str> =
                names.filter(|name| part.has_target(name)).map(|name| name.as_str()).collect();
            assert_eq!(names.join(" "), targets, "{patterns}");
            let names = fleet.agents.iter().map(|agent| &agent.name);
            let names: Vec<&str> =
                names.filter(|name| part.has_agent(name)).map(|name| name.as_str()).collect();
            assert_eq!(names.join(" "), agents, "{patterns}");
            assert_eq!(part.cut(text, |name| fleet.target(name).is_some()), cut, "{patterns}");
        }
    }

    #[test]
    fn an_agent_that_has_left_belongs_to_no_site() {
        let fleet = parse_fleet(FLEET.as_bytes(), KeyRule::Waived).unwrap();
        for (pattern, belongs) in [("group:c7", false), ("group:own", true), ("c7-*", true)] {
            let part = fleet.part(&[pattern.parse().unwrap()]);
            assert_eq!(part.has_agent(&"c5".parse().unwrap()), belongs, "{pattern}");
        }
    }

    #[test]
    fn who_names_a_group_as_a_target_is_told_how_to_write_it() {
        let fleet = parse_fleet(FLEET.as_bytes(), KeyRule::Waived).unwrap();
        assert_eq!(fleet.unknown("own"), "no target is named own: did you mean group:own?");
    }

    #[test]
    fn a_target_is_probed_from_its_group_unless_it_says_otherwise() {
        let fleet = parse_fleet(FLEET.as_bytes(), KeyRule::Waived).unwrap();
        let probed = |agent: &str| {
            let agent = agent.parse().unwrap();
            let names = fleet.probed_by(&agent).map(|of| of.name.to_string());
            names.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(
            ["c3", "c7", "hq"].map(probed),
            ["c3-nas c7-web shop erp", "c7-nas c7-web shop erp", "c7-web shop erp"]
        );
        assert_eq!(parse_fleet(fleet.to_json().as_bytes(), KeyRule::Waived).unwrap(), fleet);
        for (text, problem) in [
            (r#""groups":[{"name":"c3","agents":["c4"]}]"#, "no agent is named c4"),
            (
                r#""maintenance":[{"targets":["group:c4"],"weekly":"Sun 02:00-04:00"}]"#,
                "no target is named group:c4",
            ),
        ] {
            let text =
                format!(r#"{{{text},"targets":[{{"name":"a","address":"h:1","group":"c3"}}]}}"#);
            let found = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap_err();
            assert!(found[0].text.starts_with(problem), "{found:?}");
        }
    }
}
