//! Groups of targets and agents, and their entries in the fleet file.

mod selection;
mod typos;

use std::collections::HashMap;
use std::slice;

use super::settings::{TITLE_LEN_MAX, check_single_line};
use super::zones::ZONE_EXPECTED;
use super::{Fleet, FleetTarget};
use crate::base::time_zone::Zone;
use crate::config::AGENTS_MAX;
use crate::config::schema::{Entry, Keys};
use crate::model::maintenance::{Pattern, TargetAndGroup, any_matches, selects_group};
use crate::model::wording::MANAGERS_SITE;
use crate::model::{DownWhen, Goal, Name};

pub use selection::Selection;

/// An entry of the `groups` section. Targets join a group through their own `group` key.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FleetGroup {
    pub comment: Option<String>,
    pub name: Name,
    pub agents: Vec<Name>,
    pub token_file: Option<String>,
    pub title: Option<String>,
    pub zone: Option<Zone>,
    /// The uptime goal of the targets that have none of their own.
    pub goal: Option<Goal>,
}

impl FleetGroup {
    /// Returns the title that the group gives to the site of one of its agents, if it gives any.
    pub fn site_title(&self, agent: &Name) -> Option<String> {
        let is_built_in = agent.names_built_in();
        match (&self.title, self.agents.len()) {
            (Some(title), 1) => Some(title.clone()),
            (None, 1) if is_built_in || self.name != *agent => Some(self.name.to_string()),
            (Some(title), _) if !is_built_in => Some(format!("{title} ({agent})")),
            _ => None,
        }
    }
}

impl Entry for FleetGroup {
    const EXAMPLE: Option<&str> = Some(r#"{ "name": "NAME" }"#);

    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["name"]);
        keys.describe("the name that targets refer to in `group`");
        keys.name(&mut self.name);
        keys.describe("the agents that belong to the group and probe its targets");
        keys.string_list("agents", &mut self.agents, AGENTS_MAX, "a name in quotes");
        keys.describe("a private file with a token that shows only this group's status page");
        keys.path("token_file", &mut self.token_file);
        keys.describe("the customer's name, for the group's reports and page; by default `name`");
        keys.validated_string("title", &mut self.title, "text in quotes", |text| {
            check_single_line(text, TITLE_LEN_MAX)
        });
        keys.describe(
            "the time zone of the group's reports, page and alerts; by default the fleet's",
        );
        keys.text::<Zone>("zone", &mut self.zone, ZONE_EXPECTED);
        keys.describe("the uptime that each of its targets should reach in a report");
        keys.scalar::<Goal>("goal", &mut self.goal);
        keys.comment(&mut self.comment);
    }
}

impl FleetTarget {
    /// Returns the target's name and group, which is what patterns are matched against.
    pub fn name_and_group(&self) -> TargetAndGroup<'_> {
        (&self.name, self.group.as_ref())
    }
}

impl Fleet {
    /// Iterates over the groups that are declared or that a target is in, with repeats.
    pub(crate) fn group_names(&self) -> impl Iterator<Item = &Name> {
        let used = self.used_groups();
        self.groups.iter().map(|group| &group.name).chain(used)
    }

    /// Iterates over the targets whose name or group matches one of `patterns`.
    pub(crate) fn targets_matching(
        &self,
        patterns: &[Pattern],
    ) -> impl Iterator<Item = &FleetTarget> {
        self.targets.iter().filter(|target| any_matches(patterns, target.name_and_group()))
    }

    /// Adds `agent` to the group called `name`, creating the group if necessary.
    pub(crate) fn add_to_group(&mut self, agent: &Name, name: &Name) {
        match self.groups.iter_mut().find(|group| group.name == *name) {
            Some(group) if group.agents.contains(agent) => {}
            Some(group) => group.agents.push(agent.clone()),
            None => self.groups.push(FleetGroup {
                name: name.clone(),
                agents: vec![agent.clone()],
                ..FleetGroup::default()
            }),
        }
    }

    /// Copies each group's list of agents to the group's targets, as the default for targets that
    /// list no agents. Also derives what else the assignment needs to know about a target.
    pub(crate) fn derive_targets(&mut self) {
        let by_group: HashMap<&Name, &Vec<Name>> =
            self.groups.iter().rev().map(|group| (&group.name, &group.agents)).collect();
        for target in &mut self.targets {
            let down_when = target.settings.down_when.or(self.defaults.settings.down_when);
            target.derived.is_down_on_any = down_when == Some(DownWhen::Any);
            let agents = target.group.as_ref().and_then(|group| by_group.get(group).copied());
            target.derived.group_agents = agents.filter(|agents| !agents.is_empty()).cloned();
        }
    }

    /// Returns the heading of a group's page and reports.
    pub(crate) fn title_of(&self, group: &Name) -> String {
        let entry = self.groups.iter().find(|entry| entry.name == *group);
        entry.and_then(|entry| entry.title.clone()).unwrap_or_else(|| group.to_string())
    }

    /// Returns the names of the groups that `agent` is a member of.
    pub(crate) fn groups_of(&self, agent: &Name) -> Vec<Name> {
        let groups = self.groups.iter().filter(|group| group.agents.contains(agent));
        groups.map(|group| group.name.clone()).collect()
    }

    /// Returns the group that stands for the site of `agent`: its only group, if that has no other agent.
    pub(crate) fn own_group(&self, agent: &Name) -> Option<&Name> {
        let mut groups = self.groups.iter().filter(|group| group.agents.contains(agent));
        let first = groups.next()?;
        (groups.next().is_none() && first.agents.len() == 1).then_some(&first.name)
    }

    /// Returns the agent of the site that `text` names: by the agent's own name, or else by the name or
    /// title of its [own group](Fleet::own_group). A title that several sites share names none.
    pub(crate) fn find_site(&self, text: &str) -> Option<&Name> {
        let agents = || self.all_agents().map(|agent| &agent.name);
        let by_name = agents().find(|agent| agent.as_str() == text).or_else(|| {
            agents().find(|agent| self.own_group(agent).is_some_and(|group| group.as_str() == text))
        });
        let mut by_title = agents().filter(|agent| self.site_title(agent, &|_| true) == text);
        by_name.or_else(|| by_title.next().filter(|_| by_title.next().is_none()))
    }

    /// Returns what people call the site of `agent`: the title or name of its group, or else the agent's
    /// name. Nobody chose the name of the built-in agent, so that is never used.
    ///
    /// Only the groups that the reader `may_know` are considered.
    pub(crate) fn site_title(&self, agent: &Name, may_know: &dyn Fn(&Name) -> bool) -> String {
        let groups = self.groups.iter().filter(|group| group.agents.contains(agent));
        let groups: Vec<_> = groups.filter(|group| may_know(&group.name)).collect();
        let title = if let [only] = groups[..] { only.site_title(agent) } else { None };
        let name = if agent.names_built_in() { MANAGERS_SITE } else { agent.as_str() };
        title.unwrap_or_else(|| name.to_string())
    }

    /// Removes the groups that match `patterns`, and returns the names of everything removed.
    ///
    /// A group's agents are removed too, unless they belong to another group or can't be removed,
    /// for example because no other agent probes one of their targets. `patterns` are also deleted
    /// from the target lists of alerts, exports and maintenance windows, and any of these whose
    /// list becomes empty is removed.
    pub(crate) fn remove_groups(&mut self, patterns: &[Pattern]) -> Vec<Name> {
        let (removed_groups, remaining): (Vec<_>, Vec<_>) = std::mem::take(&mut self.groups)
            .into_iter()
            .partition(|group| selects_group(patterns, &group.name));
        self.groups = remaining;

        let mut removed = Vec::new();
        for agent in removed_groups.iter().flat_map(|group| &group.agents) {
            if self.groups_of(agent).is_empty() && self.remove_agent(agent).is_ok() {
                removed.push(agent.clone());
            }
        }
        removed.extend(removed_groups.into_iter().map(|group| group.name));

        let alerts = self.alerts.iter_mut().map(|rule| (&rule.name, &mut rule.targets));
        let exports = self.export.iter_mut().map(|rule| (&rule.name, &mut rule.targets));
        for (name, targets) in alerts.chain(exports) {
            targets.retain(|pattern| !patterns.contains(pattern));
            if targets.is_empty() {
                removed.push(name.clone());
            }
        }
        for window in &mut self.maintenance {
            window.targets.retain(|pattern| !patterns.contains(pattern));
        }
        self.prune_windows();
        self.alerts.retain(|rule| !rule.targets.is_empty());
        self.export.retain(|rule| !rule.targets.is_empty());
        self.maintenance.retain(|window| !window.targets.is_empty());
        removed
    }

    /// Returns whether `pattern` matches any target or group.
    pub(crate) fn matches_any(&self, pattern: &Pattern) -> bool {
        self.targets_matching(slice::from_ref(pattern)).next().is_some()
            || self.groups.iter().any(|group| pattern.matches_group(&group.name))
            || pattern.site().is_some_and(|agent| self.agent(&agent).is_some())
    }
}

#[cfg(test)]
mod tests {
    use crate::fleet::{KeyRule, parse_fleet};
    use crate::model::Wall;

    const FLEET: &str = r#"{
        "agents": [{"name":"c3","dials_in":true}, {"name":"c7","dials_in":true}, {"name":"hq","dials_in":true}],
        "groups": [{"name":"c3","agents":["c3"]}, {"name":"c7","agents":["c7"]}],
        "targets": [{"name":"c3-nas","address":"h:1","group":"c3"}, {"name":"c7-nas","address":"h:1","group":"c7"},
                    {"name":"c7-web","address":"h:2","group":"c7","agents":["c7","hq","c3"]},
                    {"name":"shop","address":"h:3","group":"own"}, "erp h:4"]}"#;

    #[test]
    fn a_site_is_called_by_the_name_that_people_gave() {
        for (groups, agent, title) in [
            ("", "local", "the manager's site"),
            (r#"{"name":"home","agents":["local"]}"#, "local", "home"),
            (
                r#"{"name":"all","title":"All","agents":["local","pi"]}"#,
                "local",
                "the manager's site",
            ),
            (r#"{"name":"all","title":"All","agents":["local","pi"]}"#, "pi", "All (pi)"),
            (r#"{"name":"mum","agents":["pi"]}"#, "pi", "mum"),
            (r#"{"name":"all","agents":["local","pi"]}"#, "pi", "pi"),
            (r#"{"name":"a","agents":["pi"]},{"name":"b","agents":["pi"]}"#, "pi", "pi"),
            (r#"{"name":"mum","title":"Mum","agents":["pi"]}"#, "pi", "Mum"),
            (r#"{"name":"hidden","title":"Other","agents":["pi"]}"#, "pi", "pi"),
        ] {
            let agents = r#"[{"name":"local"},{"name":"pi","dials_in":true}]"#;
            let text = format!(r#"{{"agents":{agents},"groups":[{groups}]}}"#);
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            let found = fleet.site_title(&agent.parse().unwrap(), &|it| it.as_str() != "hidden");
            assert_eq!(found, title, "{groups}");
        }
    }

    #[test]
    fn a_site_is_found_by_what_it_is_called() {
        for (groups, text, agent) in [
            (r#"{"name":"mum","title":"Mum","agents":["pi"]}"#, "mum", Some("pi")),
            (r#"{"name":"mum","title":"Mum","agents":["pi"]}"#, "Mum", Some("pi")),
            (r#"{"name":"mum","title":"Mum","agents":["pi"]}"#, "pi", Some("pi")),
            (r#"{"name":"pi","agents":["local"]}"#, "pi", Some("pi")),
            (r#"{"name":"all","agents":["local","pi"]}"#, "all", None),
        ] {
            let agents = r#"[{"name":"local"},{"name":"pi","dials_in":true}]"#;
            let file = format!(r#"{{"agents":{agents},"groups":[{groups}]}}"#);
            let fleet = parse_fleet(file.as_bytes(), KeyRule::Waived).unwrap();
            assert_eq!(fleet.find_site(text).map(|name| name.as_str()), agent, "{text}: {groups}");
        }
    }

    #[test]
    fn whoever_asks_for_a_group_hears_of_nobody_else() {
        let fleet = parse_fleet(FLEET.as_bytes(), KeyRule::Waived).unwrap();
        for (patterns, targets, agents) in [
            ("*", "c3-nas c7-nas c7-web shop erp", "c3 c7 hq"),
            ("group:c7", "c7-nas c7-web others", "c7 others"),
            // A group without agents gets the agents that are in no group.
            ("group:own", "shop others", "hq others"),
            // Selecting targets by name includes every agent that probes them.
            ("c7-*", "c7-nas c7-web others", "c3 c7 hq"),
            ("c3-nas group:c3", "c3-nas others", "c3 others"),
            // A target that the group's own agent probes too is no link to another group's site.
            ("group:c3 erp", "c3-nas erp others", "c3 hq others"),
            ("group:c7 c7-nas", "c7-nas c7-web others", "c7 hq others"),
            ("group:c3 erp *nas", "c3-nas c7-nas erp others", "c3 c7 hq"),
            ("group:c* erp", "c3-nas c7-nas c7-web erp others", "c3 c7 hq"),
            ("group:own erp", "shop erp others", "c3 c7 hq"),
        ] {
            let found: Vec<_> = patterns.split(' ').map(|text| text.parse().unwrap()).collect();
            let part = fleet.select(&found);
            let names = fleet.targets.iter().map(|target| &target.name);
            assert_eq!(part.list_targets(names).join(" "), targets, "{patterns}");
            let names = fleet.agents.iter().map(|agent| &agent.name);
            assert_eq!(part.list_agents(names).join(" "), agents, "{patterns}");
        }
    }

    #[test]
    fn a_warning_names_the_sites_that_a_shared_target_does_not_bring() {
        for (patterns, count) in [
            (&["group:c3", "erp"][..], 1),
            (&["group:c3", "erp", "group:c7"], 0),
            (&["group:c3", "c3-nas"], 0),
            (&["group:c7"], 0),
            (&["erp"], 0),
        ] {
            let start = format!(
                r#"{{"alerts":[{{"name":"a","webhook":"http://h/","targets":{patterns:?}}}],"#
            );
            let text = FLEET.replacen('{', &start, 1);
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            let warnings = fleet.withheld_site_warnings();
            assert_eq!(warnings.len(), count, "{patterns:?}");
            assert!(warnings.iter().all(|warning| warning.contains(": c7;")), "{warnings:?}");
        }
    }

    #[test]
    fn a_former_site_is_withheld_unless_it_had_a_selected_target_of_its_own() {
        let mut fleet = parse_fleet(FLEET.as_bytes(), KeyRule::Waived).unwrap();
        fleet.update_catalogue(Wall(1_000));
        fleet.remove(&["group:c7".to_string()]).unwrap();
        fleet.remove_groups(&["group:c7".parse().unwrap()]);
        fleet.update_catalogue(Wall(2_000));
        for (pattern, is_shown) in [("erp", false), ("*nas", true)] {
            let part = fleet.select(&["group:c3", pattern].map(|it| it.parse().unwrap()));
            assert_eq!(part.has_agent(&"c7".parse().unwrap()), is_shown, "{pattern}");
        }
    }

    #[test]
    fn removing_a_group_keeps_the_only_agent() {
        let text = r#"{"groups":[{"name":"home","agents":["local"]}],"targets":["web h:1"]}"#;
        let mut fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        let removed = fleet.remove_groups(&["group:home".parse().unwrap()]);
        assert_eq!(removed, ["home".parse().unwrap()]);
        let saved = parse_fleet(fleet.to_json().as_bytes(), KeyRule::Waived).unwrap();
        assert_eq!(saved.probed_by(&"local".parse().unwrap()).count(), 1);
        assert_eq!(saved.agents.len(), 1);
    }

    #[test]
    fn removing_an_agent_lowers_a_quorum_that_needed_it() {
        let text = r#"{"agents":[{"name":"a","dials_in":true},{"name":"b","dials_in":true}],
            "groups":[{"name":"both","agents":["a","b"]}],
            "targets":[{"name":"web","address":"h:1","down_when":2},
                       {"name":"db","address":"h:2","down_when":2,"group":"both"}]}"#;
        let mut fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        assert_eq!(fleet.remove_agent(&"a".parse().unwrap()), Ok(true));
        let saved = fleet.to_json();
        assert_eq!(saved.matches("\"down_when\": 1").count(), 2, "{saved}");
        parse_fleet(saved.as_bytes(), KeyRule::Waived).unwrap();
    }

    #[test]
    fn an_agent_that_has_left_belongs_to_no_site() {
        let fleet = parse_fleet(FLEET.as_bytes(), KeyRule::Waived).unwrap();
        for (pattern, belongs) in [("group:c7", false), ("group:own", true), ("c7-*", true)] {
            let part = fleet.select(&[pattern.parse().unwrap()]);
            assert_eq!(part.has_agent(&"c5".parse().unwrap()), belongs, "{pattern}");
        }
    }

    #[test]
    fn who_names_a_group_as_a_target_is_told_how_to_write_it() {
        let fleet = parse_fleet(FLEET.as_bytes(), KeyRule::Waived).unwrap();
        assert_eq!(
            fleet.no_match_message("own"),
            "no target is named own: did you mean group:own?"
        );
        assert_eq!(fleet.no_match_message("group:owm"), "no group is named owm: did you mean own?");
    }

    #[test]
    fn an_agent_given_as_a_target_is_pointed_to_its_group() {
        let fleet = parse_fleet(FLEET.as_bytes(), KeyRule::Waived).unwrap();
        for (pattern, expected) in [
            ("agent:c3", "agent:c3 is not a target: for its site, write group:c3"),
            (
                "agent:hq",
                "agent:hq is not a target and is in no group: name its targets, or run tcpmon-manager set group:NAME agents=hq",
            ),
            ("agent:gone", "no target is named agent:gone"),
        ] {
            assert_eq!(fleet.no_match_message(pattern), expected);
        }
    }

    #[test]
    fn a_target_is_probed_from_its_group_unless_it_says_otherwise() {
        let fleet = parse_fleet(FLEET.as_bytes(), KeyRule::Waived).unwrap();
        let probed = |agent: &str| {
            let agent = agent.parse().unwrap();
            let names = fleet.probed_by(&agent).map(|target| target.name.to_string());
            names.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(
            ["c3", "c7", "hq"].map(probed),
            ["c3-nas c7-web erp", "c7-nas c7-web erp", "c7-web shop erp"]
        );
        assert_eq!(parse_fleet(fleet.to_json().as_bytes(), KeyRule::Waived).unwrap(), fleet);
        for (text, problem) in [
            (r#""groups":[{"name":"c3","agents":["c4"]}]"#, "no agent is named c4"),
            (
                r#""maintenance":[{"targets":["group:c4"],"weekly":"Sun 02:00-04:00"}]"#,
                "no group is named c4",
            ),
        ] {
            let text =
                format!(r#"{{{text},"targets":[{{"name":"a","address":"h:1","group":"c3"}}]}}"#);
            let found = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap_err();
            assert!(found[0].text.starts_with(problem), "{found:?}");
        }
    }
}
