//! Says what to type instead of a `group:NAME` that has no targets.
//!
//! A home gets its name from a group, while its devices stay without one. The group then selects
//! the site's agent alone, which would otherwise look like a fault.

use std::io::{self, Write};
use std::path::Path;

use crate::base::hint;
use crate::fleet::Fleet;
use crate::manager::command::site_status::status_command;
use crate::manager::fleet_file;
use crate::model::Name;
use crate::model::maintenance::GROUP;

/// Returns a line for each of `words` that names a group without targets.
pub(super) fn notes(words: &[String], fleet: &Fleet) -> String {
    let mut out = String::new();
    for name in words.iter().filter_map(|word| word.strip_prefix(GROUP)) {
        let Some(group) = fleet.groups.iter().find(|it| it.name.as_str() == name) else { continue };
        if fleet.targets.iter().all(|target| target.group.as_ref() != Some(&group.name)) {
            let site = group.agents.iter().find(|agent| fleet.own_group(agent).is_some());
            out += &describe(&group.name, site, fleet);
        }
    }
    out
}

fn describe(group: &Name, site: Option<&Name>, fleet: &Fleet) -> String {
    let Some(agent) = site else {
        let command = hint::manager(&format!("set TARGET group={group}"));
        return format!("{GROUP}{group} has no targets; to give it one, run: {command}\n");
    };
    format!(
        "{GROUP}{group} has no targets, and only names a site. Its devices go by their own names; \
         to list them, run: {}\n",
        status_command(fleet, agent)
    )
}

/// Prints the [`notes`] on stderr, so that the command's output stays as programs expect it.
pub(super) fn warn(words: &[String], fleet: &Fleet) {
    let _ = write!(io::stderr(), "{}", notes(words, fleet));
}

/// Like [`warn`], for a command that edits the fleet file at `path`, and reports its faults itself.
pub(super) fn warn_before_edit(words: &[String], path: &Path) {
    if words.iter().any(|word| word.starts_with(GROUP)) {
        warn(words, &fleet_file::read(path).unwrap_or_default());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn only_a_group_without_targets_gets_a_command_that_works() {
        for (target, word, expected) in [
            (r#""nas h:1""#, "group:home", Some("status home")),
            (r#""home h:1""#, "group:home", Some("status pi")),
            (r#""home h:1", "pi h:2""#, "group:home", Some("status agent:pi")),
            (r#""nas h:1""#, "group:spare", Some("set TARGET group=spare")),
            (r#""nas h:1""#, "home", None),
            (r#"{"name":"nas","address":"h:1","group":"home"}"#, "group:home", None),
        ] {
            let text = format!(
                r#"{{"agents":[{{"name":"pi","dials_in":true}}],"targets":[{target}],
                "groups":[{{"name":"home","agents":["pi"]}},{{"name":"spare"}}]}}"#
            );
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            let note = notes(&[word.to_string()], &fleet);
            let command = note.split_once("tcpmon-manager ").map(|(_, command)| command.trim());
            assert_eq!(command, expected, "{target} {word}");
        }
    }
}
