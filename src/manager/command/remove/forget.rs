//! `tcpmon-manager remove --with-data`: removes targets, and asks the manager to permanently hide
//! ("forget") their recorded data.

use std::path::Path;
use std::slice::from_ref;
use std::sync::Arc;

use super::{LISTED_NAMES_MAX, describe_removal, leftovers, write_removed};
use crate::base::error::{Error, Result};
use crate::base::text::list_if_any;
use crate::fleet::edit::{Removed, Section};
use crate::fleet::{CatalogueTarget, Fleet, FleetTarget};
use crate::manager::command::args;
use crate::manager::command::control_client::{FORGET, HAS_DATA, LOAD, send_request_or_fail};
use crate::manager::command::editor::FleetEditor;
use crate::manager::fleet_file;
use crate::manager::runtime::Core;
use crate::manager::store::matching::agent_names;
use crate::manager::store::{agent_state, replay};
use crate::model::maintenance::{AGENT, Pattern, any_matches};
use crate::model::{Name, TargetAddress};
use crate::sys::cli::{Args, EarlyExit};
use crate::sys::files;

/// The separator in a [`FORGET`] request between the selectors and the names of agents,
/// groups and receivers.
const SEPARATOR: &str = "/";

/// What was removed from the fleet file.
struct Removal {
    removed: Removed,
    /// The command-line arguments that select entries which were removed earlier. They match
    /// recorded data, but nothing in the fleet file.
    earlier: Vec<String>,
    /// The names of the agents, groups and alert receivers that were removed along with the
    /// targets.
    others: Vec<Name>,
    /// A line about the receivers and exports of the removed groups that remain, or nothing.
    warning: String,
}

/// Removes the selected entries from the fleet file, and hides their recorded data.
///
/// Only the running manager can hide data, so nothing is changed unless it responds.
pub(super) fn remove_with_data(args: &Args, editor: &FleetEditor<'_>) -> Result<String, EarlyExit> {
    let path = &editor.path;
    let data = args::data_dir(args)?;
    let selectors = args.positionals();
    let mut request = vec![HAS_DATA];
    request.extend(selectors.iter().map(String::as_str));
    let has_data = send_request_or_fail(&data, &[LOAD])
        .and_then(|_| send_request_or_fail(&data, &request))
        .map_err(|error| Error::new(format!("{error}\nnothing was removed")))?;
    if editor.ask.is_none() {
        let path = path.display();
        return Err(format!(
            "the running manager doesn't use {path}: give its data directory with --data\nnothing was removed"
        )
        .into());
    }

    let has_data: Vec<&str> = has_data.lines().collect();
    let edited = editor.edit(|fleet| remove(fleet, selectors, &has_data))?;
    // The copy from an earlier removal may name what is now forgotten.
    fleet_file::discard_previous(&data)?;
    let removal = &edited.output;
    let hint = "the targets were removed; to forget their data, run this command again";
    let outcome = send_request_or_fail(&data, &removal.request(selectors, &has_data))
        .map_err(|error| Error::new(format!("{error}\n{hint}")))?;
    let outcome = removal.warning.clone() + &outcome;

    if args.flag("--json") {
        let messages: Vec<String> = outcome.lines().map(|line| line.trim().to_string()).collect();
        // The command fails unless it selects something, and that is now forgotten.
        return Ok(editor.document(true, |o| {
            write_removed(o, &removal.removed);
            o.field("removed_with_groups", &removal.others)
                .field("removed_earlier", &removal.earlier)
                .field("hints", &messages);
        }));
    }

    let mut text = String::new();
    if !removal.removed.names().is_empty() || removal.earlier.is_empty() {
        text += &describe_removal(path, &removal.removed);
    }
    if let Some(others) = list_if_any(&removal.others, LISTED_NAMES_MAX) {
        text += &format!("agents, groups, receivers and exports removed with them: {others}\n");
    }
    if let Some(earlier) = list_if_any(&removal.earlier, LISTED_NAMES_MAX) {
        text += &format!("the data of {earlier} is forgotten\n");
    }
    Ok(text + &outcome)
}

/// Removes the entries that match `selectors` from `fleet`.
///
/// `has_data` lists the selectors for which recorded data exists. It is not an error if such a
/// selector matches nothing in `fleet`, because its targets may have been removed earlier.
fn remove(fleet: &mut Fleet, selectors: &[String], has_data: &[&str]) -> Result<Removal> {
    let (earlier, current): (Vec<String>, Vec<String>) = selectors
        .iter()
        .cloned()
        .partition(|text| has_data.contains(&text.as_str()) && !is_in_fleet(fleet, text));
    let removed = fleet.remove(&current)?;
    let patterns = Pattern::among(&current);
    let subscribers = leftovers::subscribers(fleet, &patterns);
    let others = fleet.remove_groups(&patterns);
    let warning = leftovers::describe_remaining(fleet, subscribers);
    fleet.require_matching_patterns()?;
    Ok(Removal { removed, earlier, others, warning })
}

/// Returns whether `selector` matches a target, group or agent in the fleet file.
fn is_in_fleet(fleet: &Fleet, selector: &str) -> bool {
    match selector.parse() {
        Ok(pattern) => fleet.matches_any(&pattern),
        Err(_) => fleet.find(&fleet.selector(selector)).is_ok(),
    }
}

/// Returns the agents that were removed earlier, and that `selectors` name or would have removed with a group.
fn former_agents(core: &Core, selectors: &[&str]) -> Vec<Name> {
    let fleet = core.fleet();
    let catalogue = &fleet.catalogue;
    let groups = Pattern::among(selectors);
    let named: Vec<Pattern> =
        selectors.iter().filter_map(|text| text.strip_prefix(AGENT)?.parse().ok()).collect();
    let mut agents = Vec::new();
    for agent in catalogue.former_agents() {
        let is_selected =
            any_matches(&named, (agent, None)) || catalogue.last_served_only(agent, &groups);
        let is_invited_again = fleet.lists_agent(agent);
        if !is_selected || is_invited_again {
            continue;
        }
        if catalogue.remembers_agent(agent) || files::exists(&agent_state::path(core.data(), agent))
        {
            agents.push(agent.clone());
        }
    }
    agents
}

impl Removal {
    /// Returns the arguments of the [`FORGET`] request to send to the manager. `selectors` are the
    /// names, patterns or addresses that the user gave, and `has_data` lists those for which the
    /// manager has recorded data.
    fn request<'a>(&'a self, selectors: &'a [String], has_data: &[&str]) -> Vec<&'a str> {
        let mut groups = Pattern::among(selectors);
        groups.retain(Pattern::is_group);

        let mut words = vec![FORGET];
        for target in &self.removed.targets {
            // If the user selected a target only through its group, send the group but not the
            // target's name. The name would also hide the target's results from the time when it
            // belonged to other groups.
            let is_in_group = any_matches(&groups, target.name_and_group());
            if !is_in_group || selectors.iter().any(|text| selects_directly(text, target)) {
                words.push(target.name.as_str());
            }
        }
        for text in selectors {
            if has_data.contains(&text.as_str())
                || groups.iter().any(|group| group.as_str() == text)
            {
                words.push(text);
            }
        }
        words.push(SEPARATOR);
        words.extend(self.others.iter().map(Name::as_str));
        let named = self.removed.others.iter().filter(|entry| entry.section != Section::Window);
        words.extend(named.map(|entry| entry.name.as_str()));
        words
    }
}

/// Returns whether `selector` selects `target` by its name or address.
fn selects_directly(selector: &str, target: &FleetTarget) -> bool {
    match selector.parse::<Pattern>() {
        Ok(pattern) => any_matches(from_ref(&pattern), (&target.name, None)),
        Err(_) => selector.parse::<TargetAddress>() == Ok(target.full_address()),
    }
}

/// Handles a [`HAS_DATA`] request. Returns the `selectors` for which there is recorded history, one
/// per line. A selector has history if it matches a removed target or agent, or a group that has
/// ever contained one.
pub fn handle_has_data(core: &Core, selectors: &[&str]) -> String {
    let mut matching = selectors.to_vec();
    matching.retain(|text| {
        text.parse().is_ok_and(|pattern| core.has_data_for(&pattern))
            || !former_agents(core, &[text]).is_empty()
    });
    matching.join("\n")
}

/// Handles a [`FORGET`] request, which asks the running manager to hide the recorded data of
/// removed targets. The response says what was hidden and deleted, and what stays on disk.
pub fn handle_forget(core: &Arc<Core>, words: &[&str]) -> Result<String> {
    let mut words = words.iter();
    let selectors: Vec<&str> =
        words.by_ref().copied().take_while(|word| *word != SEPARATOR).collect();
    let patterns = selectors.iter().filter(|word| !word.starts_with(AGENT));
    let patterns: Vec<Pattern> =
        patterns.map(|word| word.parse()).collect::<Result<_, String>>()?;
    let mut names: Vec<Name> = words.map(|word| word.parse()).collect::<Result<_, String>>()?;
    for agent in former_agents(core, &selectors) {
        if !names.contains(&agent) {
            names.push(agent);
        }
    }
    let before = core.fleet();
    let histories_before = replay::histories(core.data())?;
    core.forget(&patterns, &names)?;

    let catalogue = &core.fleet().catalogue;
    let mut hidden: Vec<&CatalogueTarget> = before.catalogue.targets().collect();
    hidden
        .retain(|old| catalogue.by_id(old.id).is_none_or(|new| new.forgotten() != old.forgotten()));
    let mut deleted = Vec::new();
    let mut kept = Vec::new();
    for (agent, _, dir) in &histories_before {
        let known_as = agent_names(dir, agent, &before.catalogue);
        if !files::exists(dir) {
            deleted.push(agent.as_str());
        } else if names.contains(agent)
            || hidden.iter().any(|target| !before.catalogue.assigned(target, &known_as).is_empty())
        {
            kept.push(agent.as_str());
        }
    }
    let label = |old: &&CatalogueTarget| match catalogue.by_id(old.id) {
        Some(new) if !new.is_forgotten() => format!("{} (only its time in the group)", old.label),
        _ => old.label.to_string(),
    };
    let hidden: Vec<String> = hidden.iter().map(label).collect();
    // An agent has one history for each machine that it has run on. They are sorted by its name.
    deleted.dedup();
    kept.dedup();
    let mut former_sites = kept.clone();
    former_sites.retain(|agent| {
        names.iter().any(|name| name.as_str() == *agent && before.agent(name).is_none())
    });
    Ok(describe_outcome(core.data(), &hidden, &deleted, &kept, &former_sites))
}

/// Says which targets' results were `hidden`, which agents' histories were `deleted`, and which
/// were `kept` although they contain hidden results. `former_sites` are those of the last that
/// were removed themselves.
fn describe_outcome(
    data: &Path,
    hidden: &[String],
    deleted: &[&str],
    kept: &[&str],
    former_sites: &[&str],
) -> String {
    let mut text = String::new();
    if let Some(hidden) = list_if_any(hidden, LISTED_NAMES_MAX) {
        text += &format!("hidden from reports, pages and exports: the results of {hidden}\n");
    }
    if let Some(deleted) = list_if_any(deleted, LISTED_NAMES_MAX) {
        text += &format!("deleted from disk: the history of {deleted}\n");
    }
    text += "stays on disk:\n";
    if let Some(kept) = list_if_any(kept, LISTED_NAMES_MAX) {
        text += &format!(
            "  the hidden results in the history of {kept}, until they expire, because they share files with other results\n  \
             the measurements of those agents' clocks, which are needed to read the other results\n"
        );
    }
    if let Some(sites) = list_if_any(former_sites, LISTED_NAMES_MAX) {
        text += &format!(
            "  the public address, the routers and the traces of the site of {sites}, hidden too, until those results expire\n"
        );
    }
    text += &format!(
        "  the names and addresses in {}, which are needed to keep the results hidden\n  \
         any copies in agents' spools, logs and export destinations, which the manager can't delete\n",
        data.join("fleet.catalogue").display()
    );
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn a_wildcard_also_forgets_the_targets_that_were_removed_earlier() {
        let mut fleet = parse_fleet(br#"{"targets":["x2 h:1"]}"#, KeyRule::Waived).unwrap();
        let selectors = ["x*".to_string()];
        let removal = remove(&mut fleet, &selectors, &["x*"]).unwrap();
        assert_eq!(removal.request(&selectors, &["x*"]), [FORGET, "x2", "x*", SEPARATOR]);
        assert_eq!(removal.request(&selectors, &[]), [FORGET, "x2", SEPARATOR]);
    }
}
