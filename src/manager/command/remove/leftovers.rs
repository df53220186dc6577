//! Names what a group leaves behind when its targets are removed, so that a former customer isn't paged.

use crate::base::hint;
use crate::fleet::Fleet;
use crate::fleet::edit::{Section, Selector};
use crate::model::Name;
use crate::model::maintenance::{Pattern, selects_group};

/// Returns lines with the commands that remove the receivers, exports, logins and agents of the groups
/// among `words`. What other groups or targets use is left alone.
pub(super) fn describe(fleet: &Fleet, words: &[String]) -> Vec<String> {
    let patterns = Pattern::among(words);
    // These go first, because a group without agents no longer keeps other sites from them.
    let mut commands = Vec::from_iter(remove_command(&subscribers(fleet, &patterns)));

    let mut rest = fleet.clone();
    let mut members = Vec::new();
    for group in rest.groups.iter_mut().filter(|group| selects_group(&patterns, &group.name)) {
        members.append(&mut group.agents);
    }
    // These never leave their group, because an agent without one gets other people's targets.
    members.retain(|agent| !agent.names_built_in() && rest.groups_of(agent).is_empty());
    let mut groups = Vec::new();
    for group in fleet.groups.iter().filter(|group| selects_group(&patterns, &group.name)) {
        let own = group.agents.iter().filter(|agent| members.contains(agent));
        let own: Vec<&str> = own.map(Name::as_str).collect();
        let mut settings = String::new();
        if own.len() < group.agents.len() {
            settings += &format!(" agents={}", own.join(","));
        }
        if group.token_file.is_some() {
            settings += " token_file=";
        }
        if !settings.is_empty() {
            commands.push(hint::manager(&format!("set group:{}{settings}", group.name)));
        }
        groups.push(Selector::new(Section::Group, &group.name));
    }

    let mut agents = Vec::new();
    let mut obstacles = Vec::new();
    for agent in &members {
        match rest.remove_agent(agent) {
            Ok(true) => agents.push(Selector::new(Section::Agent, agent)),
            Ok(false) => {}
            Err(reason) => {
                obstacles.push(format!("agent:{agent} can't be removed yet, because {reason}"))
            }
        }
    }
    if !agents.is_empty() {
        commands.extend(remove_command(&[groups, agents].concat()));
    }

    if commands.is_empty() {
        return obstacles;
    }
    let mut lines = vec![
        "the group keeps its agents, receivers and login; if it has left for good, also run:"
            .to_string(),
    ];
    lines.extend(commands.iter().map(|command| format!("  {command}")));
    lines.extend(obstacles);
    lines
}

/// Returns the receivers and exports that name groups among `removed`, and no other group or wildcard.
pub(super) fn subscribers(fleet: &Fleet, removed: &[Pattern]) -> Vec<Selector> {
    let groups = fleet.group_names().filter(|group| selects_group(removed, group));
    let groups: Vec<Pattern> = groups.map(Pattern::of_group).collect();
    let alerts = fleet.alerts.iter().map(|rule| (Section::Alert, &rule.name, &rule.targets));
    let exports = fleet.export.iter().map(|rule| (Section::Export, &rule.name, &rule.targets));
    let mut found = Vec::new();
    for (section, name, patterns) in alerts.chain(exports) {
        let (own, others): (Vec<_>, Vec<_>) = patterns.iter().partition(|it| groups.contains(it));
        if !own.is_empty() && !others.iter().any(|it| it.is_group() || it.as_str().contains('*')) {
            found.push(Selector::new(section, name));
        }
    }
    found
}

/// Returns a line about those `subscribers` of a removed group that are still in `fleet`, or nothing.
pub(super) fn describe_remaining(fleet: &Fleet, mut subscribers: Vec<Selector>) -> String {
    subscribers.retain(|entry| fleet.find(entry).is_ok());
    let Some(command) = remove_command(&subscribers) else { return String::new() };
    format!(
        "warning: a receiver or export that also names a target remains, and now covers every site that probes it; if it was the group's, run: {command}\n"
    )
}

fn remove_command(entries: &[Selector]) -> Option<String> {
    let words: Vec<String> = entries.iter().map(Selector::to_string).collect();
    (!words.is_empty()).then(|| hint::manager(&format!("remove {}", words.join(" "))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    const FLEET: &[u8] = br#"{
        "agents": [{"name":"pi","dials_in":true}, {"name":"hub","dials_in":true}],
        "groups": [{"name":"garage","agents":["pi","hub"],"token_file":"t"}, {"name":"shop","agents":["hub"]}],
        "targets": ["crm h:1"],
        "alerts": [{"name":"own","webhook":"http://h/","targets":["group:garage"]},
                   {"name":"mixed","webhook":"http://h/","targets":["group:garage","crm"]},
                   {"name":"both","webhook":"http://h/","targets":["group:garage","group:shop"]},
                   {"name":"all","webhook":"http://h/"}]}"#;

    #[test]
    fn only_what_belongs_to_the_group_alone_is_named() {
        let fleet = parse_fleet(FLEET, KeyRule::Waived).unwrap();
        let commands = [
            "remove alert:own alert:mixed",
            "set group:garage agents=pi token_file=",
            "remove group:garage agent:pi",
        ];
        assert_eq!(
            describe(&fleet, &["group:garage".into()])[1..],
            commands.map(|it| format!("  tcpmon-manager {it}"))
        );
        assert!(describe(&fleet, &["*".into()]).is_empty());
    }

    #[test]
    fn the_last_agent_is_removed_without_leaving_its_group_first() {
        let mut fleet = parse_fleet(FLEET, KeyRule::Waived).unwrap();
        fleet.groups[0].agents.truncate(1);
        let words = ["group:garage", "agent:pi"].map(String::from);
        assert!(!describe(&fleet, &words[..1]).concat().contains("agents="));
        assert!(fleet.clone().remove(&words[1..]).is_err());
        assert!(fleet.clone().remove(&["group:shop", "agent:pi"].map(String::from)).is_err());
        fleet.remove(&words).unwrap();
        assert_eq!(fleet.names(Section::Agent), ["hub"]);
    }

    #[test]
    fn a_receiver_that_outlives_its_group_is_warned_about() {
        let mut fleet = parse_fleet(FLEET, KeyRule::Waived).unwrap();
        let patterns = ["group:garage".parse().unwrap()];
        let before = subscribers(&fleet, &patterns);
        fleet.remove_groups(&patterns);
        assert!(describe_remaining(&fleet, before).ends_with(" remove alert:mixed\n"));
    }
}
