//! Describes what adding some rows has done, with hints on what to do next.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fmt;

use super::matching::names_built_in;
use crate::base::error::Result;
use crate::base::hint;
use crate::base::secret::Credentials;
use crate::base::text::{format_list, limit_lines, list_if_any};
use crate::config::{PROBLEMS_MAX, quoted};
use crate::fleet::edit::{Setting, fail_on_problems};
use crate::fleet::{Fleet, FleetTarget, Placements, Service, naming, unspoken_scheme};
use crate::manager::command::add::{LISTED_NAMES_MAX, home, names, preview};
use crate::model::{CheckKind, Name};
use crate::sys::container;

pub(super) const PING_HINT: &str =
    "to ping a host that has no port, give it the Type ping in a table, or write it as ping://HOST";

const PINGED: &str = "checked with ping, because there is no port: {}";
const RENAMED: &str = "a name can have only Latin letters, so {}, with the original as the title; to change a name, run";
const CONTAINER_HINT: &str = "on a bridge, localhost is this container; to check its host, use the host's address in the LAN";
const COLLISION_HINT: &str = "rows with the same address may be devices at different sites: give each row an existing group, or import each site with --group";
pub(super) const UNGROUPED_HINT: &str = "the fleet already had some of these names and addresses without a group; set NAME group=GROUP moves such a target, and remove NAME deletes a duplicate";
/// Maximum number of rows that a hint names as already present.
pub(super) const LISTED_ALIASES_MAX: usize = 100;

/// The outcome of adding a list of targets to a fleet.
#[derive(Debug, Default)]
pub struct AddOutcome {
    /// The names of the new targets.
    pub added: Vec<String>,
    /// A line with the name and address of each new target.
    listing: Vec<String>,
    /// The new targets that were given to the built-in agent, because their site is no group.
    pub(super) local: HashSet<Name>,
    /// For each input row whose target was already in the fleet, that target's name.
    pub present: Vec<Name>,
    /// A note for each row whose target has another name, or a group that the row lacks.
    aliases: Vec<String>,
    /// Whether any row whose target was present has no group.
    lacks_group: bool,
    /// The [`home::argument`] of each row that only other sites check.
    pub(super) missing_at_home: Vec<Option<String>>,
    /// The values of `--set`.
    pub settings: Vec<Setting>,
    /// The targets that were present, and don't have those settings.
    pub lacking_settings: Vec<Name>,
    /// One message for each input row that was skipped, with the reason.
    pub skipped: Vec<String>,
    /// The number of skipped rows that were invalid, as opposed to valid but unsupported.
    pub invalid: usize,
    /// The number of skipped rows that have no port, and whose hosts have other targets.
    pub covered: usize,
    /// Lines that name the columns, values and lines of a list that were not used.
    pub ignored: Vec<String>,
    /// The names of the new heartbeat targets.
    pub heartbeats: Vec<Name>,
    /// The new targets that each note is about, by its text, in which `{}` stands for them.
    notes: BTreeMap<String, Vec<String>>,
    /// Lines that say who probes the new targets, and that warn about their settings.
    warnings: Vec<String>,
    /// Lines that say how to limit the new targets to a site, which is a group with its own agents.
    site_hints: Vec<String>,
    /// What to do about the skipped rows, and about likely mistakes.
    pub remedies: BTreeSet<&'static str>,
    /// Whether the new targets won't be saved, so that no other command can change them.
    pub is_dry_run: bool,
    /// Whether the rows come from item 1 of the menu, which has no options.
    pub(in crate::manager::command) is_from_menu: bool,
}

impl AddOutcome {
    /// Returns hints about anything in the new targets that may surprise the user.
    pub fn hints(&self) -> Vec<String> {
        let mut hints = self.ignored.clone();
        if let Some(names) = list_if_any(&self.lacking_settings, LISTED_ALIASES_MAX) {
            hints.push(format!("already present, and not changed by --set: {names}"));
        }
        hints.extend(self.alias_hint());
        for (text, names) in &self.notes {
            hints.push(text.replacen("{}", &format_list(names, LISTED_NAMES_MAX), 1));
        }
        hints.extend(self.warnings.iter().cloned());
        hints.extend(self.remedies.iter().map(|remedy| remedy.to_string()));
        if self.is_dry_run && hints.iter().any(|hint| hint.contains("set NAME")) {
            hints.push("set works on the new targets only once they are added".to_string());
        }
        hints
    }

    /// Names the rows that are present under another name or in a group, and says what to do if they
    /// are other devices.
    fn alias_hint(&self) -> Option<String> {
        let aliases = list_if_any(&self.aliases, LISTED_ALIASES_MAX)?;
        let remedy = if !self.missing_at_home.is_empty() {
            let instructions = home::instructions(&self.missing_at_home, &self.settings);
            format!("for a device at the manager's site, {instructions}")
        } else if self.is_from_menu {
            format!("to rename a target, type: {}", hint::manager("set NAME name=NEW"))
        } else if self.lacks_group {
            "for a device at another site, add --group SITE".to_string()
        } else {
            return Some(format!("already present: {aliases}"));
        };
        Some(format!("already present: {aliases}; {remedy}"))
    }

    /// Fails if a target that was present lacks the settings, because `add` doesn't change it.
    pub fn require_settings(&self) -> Result<()> {
        let Some(name) = self.lacking_settings.first() else { return Ok(()) };
        let command = hint::manager(&format!("set {name} KEY=VALUE"));
        let mut lines = vec![format!(
            "target {name} already exists, with other settings; to change them, run: {command}"
        )];
        lines.extend(self.alias_hint());
        Err(lines.join("\n").into())
    }

    /// Returns a line with the name and address of each new target, followed by the hints.
    pub(in crate::manager::command) fn brief_lines(&self) -> Vec<String> {
        self.listing.iter().map(|line| format!("  {line}")).chain(self.hints()).collect()
    }

    /// Returns one sentence for the whole outcome, if that is one new target of `fleet` and nothing
    /// about it needs explaining. Its address already shows whether it is pinged.
    pub fn as_sentence(&self, fleet: &Fleet) -> Option<String> {
        let is_alone = self.added.len() == 1 && self.present.is_empty();
        let has_hints = self.hints().len() > usize::from(self.notes.contains_key(PINGED));
        let target = fleet.targets.last().filter(|_| is_alone && !has_hints)?;
        Some(format!("Added {} ({}).", target.name, preview::masked_address(target)))
    }

    /// Returns the lines that describe the targets of a list, and whatever else of it is ignored.
    pub(in crate::manager::command) fn conversion_lines(&self) -> Vec<String> {
        let mut skipped =
            Vec::from_iter(self.skipped.iter().map(|reason| format!("left out: {reason}")));
        limit_lines(&mut skipped, PROBLEMS_MAX, |count| format!("left out: {count} more"));
        self.brief_lines().into_iter().chain(skipped).collect()
    }

    /// Records that `target` was added for `row`.
    pub(super) fn record_added(&mut self, row: &Service, target: &FleetTarget) {
        let FleetTarget { name, address, kind, .. } = target;
        self.added.push(name.to_string());
        if let Some(typed) = row.names.first().filter(|typed| naming::loses_letters(typed)) {
            let text = format!("{RENAMED}: {}", hint::manager("set NAME name=NEW"));
            self.note(text, format!("{} is {name}", quoted(typed)));
        }
        if let Some(scheme) = unspoken_scheme(&row.text) {
            let check = match target.exchange.tls {
                Some(_) => "a TLS check, which tests the handshake and watches the certificate",
                None => "a TCP check, which only connects to the port",
            };
            self.note(
                format!("{{}}: there is no check for {scheme}://, so this becomes {check}"),
                name,
            );
        }
        if *kind == CheckKind::Ping {
            self.note(PINGED, name);
        }
        if kind.is_heartbeat() {
            self.heartbeats.push(name.clone());
        } else if address.is_loopback() && container::is_inside() {
            self.remedies.insert(CONTAINER_HINT);
        }
    }

    pub(super) fn note(&mut self, text: impl Into<String>, target: impl fmt::Display) {
        self.notes.entry(text.into()).or_default().push(target.to_string());
    }

    /// Records that the fleet has a `target` for `row`. `is_repeated` says whether an earlier row
    /// stood for that target too, although the two may be different devices.
    pub(super) fn record_present(
        &mut self,
        row: &Service,
        target: &FleetTarget,
        is_repeated: bool,
    ) {
        let label = label(row);
        let name = &target.name;
        if is_repeated {
            self.skipped.push(format!("{label} has the same address as an earlier row ({name})"));
            self.remedies.insert(COLLISION_HINT);
            return;
        }
        self.present.push(name.clone());
        self.lacks_group |= row.group.is_none();
        match (&target.group, &row.group) {
            (Some(group), None) => {
                self.aliases.push(format!("{label} (as {name} in the group {group})"));
            }
            (None, Some(group)) => {
                let command = hint::manager(&format!("set NAME group={group}"));
                self.note(format!("already present without a group: {{}}; if {group} has other devices at these addresses, import their rows with --group {group}; otherwise, run for each: {command}"), name);
            }
            _ if names::fits(row, name) => {}
            _ => self.aliases.push(format!("{label} (as {name})")),
        }
    }

    /// Records who will probe the new targets, which are the last ones of `fleet`, and any warnings
    /// about their settings.
    pub fn describe_new_targets(&mut self, fleet: &Fleet, placements: &Placements) {
        let first_new = fleet.targets.len() - self.added.len();
        let added = &fleet.targets[first_new..];
        self.warnings.clear();
        let has_separate_agents = fleet.has_separate_agents();
        if added.iter().any(|target| has_separate_agents || target.group.is_some()) {
            let is_obvious = hint::IS_IN_MENU.get() && fleet.is_single_site();
            let mut fleet = fleet.clone();
            fleet.targets.drain(..first_new);
            fleet.derive_targets();
            let placements = &mut placements.clone();
            placements.locate_host(&fleet, &|_| None);
            fleet.assign(Some(placements));
            self.warnings = if is_obvious {
                fleet.exclusions_since(&Fleet::default(), placements)
            } else {
                let notable =
                    fleet.targets.iter().filter(|it| has_separate_agents || it.is_waiting());
                fleet.describe_all(notable, placements)
            };
            self.site_hints = if has_separate_agents {
                site_hints(&fleet, placements, self.is_dry_run)
            } else {
                fleet.describe_devices_at_home(fleet.targets.iter(), placements)
            };
        }
        // `--set` may have chosen other agents.
        let local = added.iter().filter(|it| self.local.contains(&it.name) && names_built_in(it));
        if let Some(names) = list_if_any(local.map(|target| &target.name), LISTED_NAMES_MAX) {
            let command = hint::manager("set NAME group=GROUP agents=");
            self.warnings.push(format!("added with agents=local, because their site is no group: {names}; to move one to another site, run: {command}"));
        }
        self.warnings.extend(added.iter().find_map(|it| it.check_warnings().pop()));
    }

    /// Has the outcome show up to `limit` of the new targets, the last ones of `fleet`, with their addresses.
    pub fn list_new_targets(&mut self, fleet: &Fleet, limit: usize) {
        self.listing =
            preview::listing(&fleet.targets[fleet.targets.len() - self.added.len()..], limit);
    }

    /// Returns `self` if no input row was skipped, and otherwise an error that lists the reasons.
    pub fn require_none_skipped(self) -> Result<AddOutcome> {
        fail_on_problems(self.skipped.clone())?;
        Ok(self)
    }
}

impl fmt::Display for AddOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} added, {} already present", self.added.len(), self.present.len())?;
        match self.skipped.len() {
            0 => {}
            1 => write!(f, ", 1 left out: {}", self.skipped[0])?,
            count => write!(f, ", {count} left out:\n  {}", self.skipped.join("\n  "))?,
        }
        if !self.listing.is_empty() {
            write!(f, "\nnew:\n  {}", self.listing.join("\n  "))?;
        }
        self.hints().iter().chain(&self.site_hints).try_for_each(|hint| write!(f, "\n{hint}"))
    }
}

/// Returns the row's name or, if it has none, its text without any password.
pub(super) fn label(row: &Service) -> String {
    row.names.first().cloned().unwrap_or_else(|| Credentials::take_from(&row.text).0)
}

/// Returns how to limit a target of `fleet` to one site, unless all of them have their agents.
fn site_hints(fleet: &Fleet, placements: &Placements, is_dry_run: bool) -> Vec<String> {
    let mut hints = Vec::new();
    let open: Vec<_> = fleet.targets_to_place().collect();
    let Some(target) = open.first() else { return hints };
    let unplaced: Vec<_> = open.iter().filter(|it| !placements.is_at_home(it)).collect();
    let sites = fleet.groups.iter().filter(|group| !group.agents.is_empty());
    let sites: Vec<&str> = sites.map(|group| group.name.as_str()).collect();
    if let ([first, rest @ ..], [site, others @ ..]) = (&unplaced[..], &sites[..]) {
        let name = if rest.is_empty() { first.name.as_str() } else { "NAME" };
        let has_choice = first.assigned_agents().is_none_or(|agents| agents.len() > 1);
        if has_choice && fleet.has_built_in_agent() {
            let command = hint::manager(&format!("set {name} agents=local"));
            let how = if is_dry_run {
                "use --set agents=local".into()
            } else {
                format!("run: {command}")
            };
            hints.push(format!("to probe only from the manager's site, {how}"));
        }
        // With several sites, a command that is ready to paste would probably name the wrong one.
        let (site, place) = match others {
            [] => (*site, site.to_string()),
            _ => ("SITE", format!("one site ({})", format_list(&sites, LISTED_NAMES_MAX))),
        };
        let mut option = format!("--group {site}");
        if !is_dry_run {
            option += &format!(", or run: {}", hint::manager(&format!("set {name} group={site}")));
        }
        hints.push(format!("to probe only from {place}, use {option}"));
    }
    if let Some(group) = &target.group {
        let command = fleet.invite_command(group);
        hints.push(format!("if {group} is a site of its own, give it an agent now: {command}"));
    }
    hints
}
