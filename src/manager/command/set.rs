//! `tcpmon-manager set`, `pause` and `resume`: change the settings of entries in the fleet file.

use std::collections::HashSet;
use std::path::Path;

use crate::base::error::{Error, Result};
use crate::base::hint;
use crate::base::json::{self, Object};
use crate::base::text::{Join, limit_lines};
use crate::base::units::pluralize;
use crate::config::PATTERNS_MAX;
use crate::fleet::Fleet;
use crate::fleet::edit::{Change, Section, Selector, Setting, SettingRow, has_key, has_value};
use crate::manager::command::args::{CONFIG_IN_USE, DATA};
use crate::manager::command::editor::{Edited, FleetEditor, JSON, escaped_lines};
use crate::manager::command::secret_file;
use crate::manager::fleet_file;
use crate::manager::fleet_file::webhook_format::{self, Advice};
use crate::model::maintenance::{Pattern, any_matches, selects_group};
use crate::model::{CheckKind, Name, TargetAddress};
use crate::sys::cli::{Args, EarlyExit, Program};

/// Maximum number of settings in one command.
const SETTINGS_MAX: usize = 256;
/// Maximum number of changes that are printed as text. Any others are only counted.
const LISTED_CHANGES_MAX: usize = 40;
const DROPPED_HEADERS: &str =
    "secret headers don't follow a webhook to another host; if it needs them, set them again";

pub(super) const SET: Program = Program {
    name: "tcpmon-manager set",
    about: "Changes settings in the fleet file, or lists them.",
    usage: &[
        "tcpmon-manager set NAME [KEY=VALUE...] [--json] [--config FILE] [--data DIR]",
        "tcpmon-manager set --fleet [KEY=VALUE...]",
    ],
    opts: &[
        "--fleet  change the fleet's own keys: zone, local, page.KEY and defaults.KEY",
        JSON,
        CONFIG_IN_USE,
        DATA,
    ],
    more: "\
NAME is a target, a pattern such as 'cam*', or group:NAME, agent:NAME,
alert:NAME, export:NAME or window:NUMBER. A new group, receiver or export is
created. The keys are those of the fleet file; a wrong key lists them.
Lists are comma-separated, and an empty value restores the default. Without
KEY=VALUE, the command lists the settings that differ from the defaults.
  set wiki address=https://wiki.example.org/health body='Family Wiki'
  set api json.status=UP headers.Authorization='Bearer ${API_TOKEN}'
  set 'cam*' depends_on=switch interval=1m slow=
  set laptop name=kitchen-laptop title='Laptop in the kitchen'
  set alert:phone webhook=https://ntfy.sh/my-topic quiet=22:00-07:00
  set --fleet zone=Europe/Berlin page.title=Home
  set group:bakery title='Bakery'
  set group:bakery token_file=bakery.token
A group's token is the password for its page. If its file doesn't exist, the
command creates it, and prints the login.",
    positionals_max: SETTINGS_MAX,
};

pub(super) const PAUSE: Program = Program {
    name: "tcpmon-manager pause",
    about: "Stops probing some targets, and keeps their history.",
    usage: &["tcpmon-manager pause PATTERN... [--json] [--config FILE] [--data DIR]"],
    opts: &[JSON, CONFIG_IN_USE, DATA],
    more: "A PATTERN is a target's name (* matches any characters), a target's address, or \
           group:NAME. A paused target alerts nobody, and reports count the time as not measured. \
           To stop alerts while the probes go on, use silence or maintenance.",
    positionals_max: PATTERNS_MAX,
};

pub(super) const RESUME: Program = Program {
    name: "tcpmon-manager resume",
    about: "Probes paused targets again.",
    usage: &["tcpmon-manager resume PATTERN... [--json] [--config FILE] [--data DIR]"],
    opts: &[JSON, CONFIG_IN_USE, DATA],
    more: "A PATTERN is a target's name (* matches any characters), a target's address, or \
           group:NAME.",
    positionals_max: PATTERNS_MAX,
};

/// What an edit has changed, and what the user should know about its consequences.
pub(super) struct SetOutcome {
    changes: Vec<Change>,
    hints: Vec<String>,
}

pub(super) fn set(args: &Args, editor: &FleetEditor<'_>) -> Result<String, EarlyExit> {
    let (name, words) = match args.positionals() {
        words if args.flag("--fleet") => (None, words),
        [name, words @ ..] if !name.contains('=') || name.starts_with("dns://") => {
            (Some(name), words)
        }
        _ => return Err(EarlyExit::Usage("NAME or --fleet is missing".into())),
    };
    let settings = Setting::parse_all(words)?;
    let select = |fleet: &Fleet| name.map_or_else(Selector::fleet, |name| fleet.selector(name));
    if settings.is_empty() {
        let fleet = fleet_file::read(&editor.path)?;
        return Ok(list_settings(&fleet, &select(&fleet), args.flag("--json"))?);
    }
    let edited = apply(editor, |fleet| vec![select(fleet)], &settings)?;
    Ok(render(args, editor, &edited))
}

pub(super) fn pause(args: &Args, editor: &FleetEditor<'_>) -> Result<String, EarlyExit> {
    set_paused(args, editor, "true")
}

pub(super) fn resume(args: &Args, editor: &FleetEditor<'_>) -> Result<String, EarlyExit> {
    set_paused(args, editor, "")
}

fn set_paused(args: &Args, editor: &FleetEditor<'_>, value: &str) -> Result<String, EarlyExit> {
    if args.positionals().is_empty() {
        return Err(EarlyExit::Usage("PATTERN is missing".into()));
    }
    super::empty_group::warn_before_edit(args.positionals(), &editor.path);
    let patterns = args.positionals().iter();
    let selectors: Vec<_> = patterns.map(|word| Selector::new(Section::Target, word)).collect();
    let edited = apply(editor, |_| selectors.clone(), &[Setting::new("paused", value)])?;
    Ok(render(args, editor, &edited))
}

/// Applies `settings` to the entries that `select` chooses, and saves the file.
pub(super) fn apply(
    editor: &FleetEditor<'_>,
    select: impl Fn(&Fleet) -> Vec<Selector>,
    settings: &[Setting],
) -> Result<Edited<SetOutcome>> {
    let mut settings = with_implied(settings);
    let following = follow_webhook(editor, &select, &settings).unwrap_or_default();
    let drops_headers = following.iter().any(|setting| setting.key != "body");
    settings.extend(following);
    let settings = &secret_file::move_secrets(editor, &select, &settings)?;
    let lacks_format =
        has_value(settings, &["webhook", "webhook_file"]) && !has_key(settings, "body");
    let is_rename = has_key(settings, "name");
    let token = secret_file::NewToken::create(editor, &select, settings)?;
    let edited = editor.edit(|fleet| {
        let loaded = if is_rename { editor.loaded_fleet() } else { None };
        let before = fleet.clone();
        let mut changes = Vec::new();
        for selector in select(fleet) {
            refuse_port(fleet, &selector, settings)?;
            let result = fleet.set(&selector, settings, loaded.as_ref());
            changes
                .extend(result.map_err(|error| error + &title_hint(&before, &selector, settings))?);
        }
        if has_key(settings, "group") {
            for (name, agents) in editor.placements(fleet).claimed_by_label(&before, fleet) {
                let target = Selector::new(Section::Target, name);
                let agents = Setting::new("agents", &agents.join(","));
                changes.extend(fleet.set(&target, &[agents], None)?);
            }
        }
        let mut outcome = SetOutcome { changes, hints: hints(&before, fleet) };
        outcome.hints.extend(exclusion_hints(editor, &before, fleet));
        outcome.hints.extend(publicity_hint(&before, fleet, has_key(settings, "page.hide")));
        if drops_headers {
            outcome.hints.push(DROPPED_HEADERS.to_string());
        }
        if lacks_format {
            choose_formats(&before, fleet, fleet_file::base_dir(&editor.path), &mut outcome)?;
        }
        outcome.hints.extend(token.iter().flat_map(|token| token.describe(fleet)));
        Ok(outcome)
    });
    if let (Err(_), Some(token)) = (&edited, token) {
        // The login is not printed, so the next attempt has to create it again.
        secret_file::DELETE.run(&token.path, b"")?;
    }
    edited
}

/// Fails with the command that changes the port, if `settings` treat it as a key.
fn refuse_port(fleet: &Fleet, selector: &Selector, settings: &[Setting]) -> Result<()> {
    let section = selector.section;
    let port = settings.iter().find(|setting| setting.key == "port");
    let (Some(port), Section::Target | Section::Agent) = (port, section) else { return Ok(()) };
    let mut command = "set NAME address=HOST:PORT".to_string();
    if !has_key(settings, "address")
        && let [index] = fleet.find(selector)?[..]
    {
        let entry = Selector::new(section, &fleet.names(section)[index]);
        let address = address_with_port(&entry, &fleet.setting_rows(section, index), &port.value)?;
        command = format!("set {entry} address={address}");
    }
    let command = hint::manager(&command);
    Err(Error::new(format!("the port is part of the address; to change it, run: {command}")))
}

/// Returns the address of `entry`, whose settings are `rows`, with another port. A ping becomes a TCP check.
pub(super) fn address_with_port(
    entry: &Selector,
    rows: &[SettingRow],
    port: &str,
) -> Result<String> {
    let row = rows.iter().find(|row| row.is_set && row.key == "address");
    let address = row.and_then(|row| row.value.parse::<TargetAddress>().ok());
    let Some(mut address) = address.filter(|address| !address.kind.is_heartbeat()) else {
        return Err(format!("{entry} has no setting for a port").into());
    };
    let Ok(port @ 1..) = port.parse() else {
        return Err(Error::new("port: expected a number from 1 to 65535"));
    };
    address.endpoint.port = port;
    if address.kind == CheckKind::Ping {
        address.kind = CheckKind::Tcp;
    }
    Ok(address.to_string())
}

/// Returns what to append to the error of an edit that was meant to give an entry a title.
fn title_hint(fleet: &Fleet, entry: &Selector, settings: &[Setting]) -> String {
    let has_invalid_name =
        settings.iter().any(|it| it.key == "name" && it.value.parse::<Name>().is_err());
    let has_title = has_key(settings, "title");
    match (entry.section, entry.name.parse()) {
        (Section::Target | Section::Group, _) if has_invalid_name => {
            "; to show any other text, set title= instead".to_string()
        }
        (Section::Agent, Ok(agent)) if has_title => {
            let command = match fleet.groups_of(&agent).first() {
                Some(group) => format!("set group:{group} title=TITLE"),
                None => format!("set group:NAME agents={agent} title=TITLE"),
            };
            format!("; a site has the title of its group: {}", hint::manager(&command))
        }
        _ => String::new(),
    }
}

/// If `settings` replace a webhook with another method, also resets the keys that an earlier edit
/// may have written without being asked.
fn with_implied(settings: &[Setting]) -> Vec<Setting> {
    let mut all = settings.to_vec();
    let resets_url =
        ["webhook", "webhook_file"].iter().any(|key| settings.contains(&Setting::new(key, "")));
    if resets_url && has_value(settings, &["smtp", "run"]) {
        for key in ["webhook_file", "body"] {
            if !has_key(settings, key) {
                all.push(Setting::new(key, ""));
            }
        }
    }
    all
}

/// Returns the settings that have to change together with the URL of the selected receivers. They
/// are part of the same edit, because the new URL may be invalid for the old format.
fn follow_webhook(
    editor: &FleetEditor<'_>,
    select: impl Fn(&Fleet) -> Vec<Selector>,
    settings: &[Setting],
) -> Option<Vec<Setting>> {
    if !has_value(settings, &["webhook", "webhook_file"]) {
        return None;
    }
    let fleet = fleet_file::read(&editor.path).ok()?;
    let selector = select(&fleet).pop().filter(|it| it.section == Section::Alert)?;
    let mut following = Vec::new();
    let mut formats = Vec::new();
    for index in fleet.find(&selector).ok()? {
        let rule = &fleet.alerts[index];
        let headers = webhook_format::stale_headers(rule, settings, &fleet.base);
        following.extend(headers.iter().map(|key| Setting::new(key, "")));
        formats.push(webhook_format::replacement(rule, settings, &fleet.base));
    }
    formats.dedup();
    if let [Some(format)] = &formats[..]
        && !has_key(settings, "body")
    {
        following.push(Setting::new("body", &format.to_string()));
    }
    Some(following)
}

/// Follows the [`Advice`] for each receiver that an edit has changed.
fn choose_formats(
    before: &Fleet,
    fleet: &mut Fleet,
    base: &Path,
    outcome: &mut SetOutcome,
) -> Result<()> {
    for index in 0..fleet.alerts.len() {
        let old = before.alerts.get(index);
        let rule = &fleet.alerts[index];
        if old == Some(rule) {
            continue;
        }
        let entry = Selector::new(Section::Alert, &rule.name);
        match webhook_format::advise(old, rule, base) {
            Some(Advice::Set(body)) => outcome.changes.extend(fleet.set(&entry, &[body], None)?),
            Some(Advice::Hint(hint)) => outcome.hints.push(hint),
            None => {}
        }
    }
    Ok(())
}

/// Returns hints about consequences of an edit that the user may not expect.
fn hints(before: &Fleet, after: &Fleet) -> Vec<String> {
    let mut hints = Vec::new();
    for (old, new) in before.targets.iter().zip(&after.targets) {
        let has_other_check = new.exchange != old.exchange
            || new.address != old.address
            || new.settings.cert_days != old.settings.cert_days;
        if hints.is_empty() && has_other_check {
            hints.extend(new.check_warnings().pop());
        }
    }

    let pairs = before.targets.iter().zip(&after.targets);
    let new_group =
        pairs.filter(|(old, new)| old.group != new.group).find_map(|(_, new)| new.group.as_ref());
    if after.groups == before.groups {
        hints.extend(new_group.and_then(|group| after.new_group_warning(group)));
    }

    let used: HashSet<&Name> = after.used_groups().collect();
    for group in after.groups.iter().skip(before.groups.len()) {
        let name = &group.name;
        // A group with one agent may only be meant to name that site.
        if !used.contains(name) && group.agents.len() != 1 {
            hints.push(format!(
                "{name} has no targets yet; to move one there, run: {}",
                hint::manager(&format!("set NAME group={name}"))
            ));
        }
    }
    hints
}

/// Names the groups that the public page shows although they have a token, or had one until this edit.
/// Unless the edit `sets_list`, that is only news for a group that has gained or lost its token.
fn publicity_hint(before: &Fleet, after: &Fleet, sets_list: bool) -> Option<String> {
    let mut hidden = after.hidden_patterns();
    let mut public = Vec::new();
    for (index, group) in after.groups.iter().enumerate() {
        let has_token = group.token_file.is_some();
        let had_token = before.groups.get(index).is_some_and(|old| old.token_file.is_some());
        let is_concerned = if sets_list { has_token } else { has_token != had_token };
        if is_concerned && !hides_group(&hidden, &group.name, after) {
            public.push(&group.name);
        }
    }
    if public.is_empty() {
        return None;
    }
    hidden.extend(public.iter().map(|group| Pattern::of_group(group)));
    let command = hint::manager(&format!("set --fleet page.hide={}", hidden.iter().join(",")));
    Some(format!(
        "with --http-public, everyone can see the targets of {}; to hide them, run: {command}",
        public.iter().join(", ")
    ))
}

/// Returns whether `hidden` covers `group` itself, or each of its targets.
fn hides_group(hidden: &[Pattern], group: &Name, fleet: &Fleet) -> bool {
    let targets = fleet.targets.iter().filter(|target| target.group.as_ref() == Some(group));
    let mut targets = targets.map(|target| any_matches(hidden, target.name_and_group())).peekable();
    selects_group(hidden, group) || (targets.peek().is_some() && targets.all(|is_hidden| is_hidden))
}

/// Returns lines about the agents that an edit leaves out, and about the devices that it moves to a
/// group without agents.
fn exclusion_hints(editor: &FleetEditor<'_>, before: &Fleet, after: &Fleet) -> Vec<String> {
    if after.is_single_site() && !after.has_separate_agents() {
        return Vec::new();
    }
    let mut after = after.clone();
    after.derive_targets();
    let placements = editor.placements(&after);
    let pairs = before.targets.iter().zip(&after.targets);
    let grouped = pairs.filter(|(old, new)| old.group.is_none() && old.agents == new.agents);
    let mut hints = after.exclusions_since(before, &placements);
    hints.extend(after.describe_devices_at_home(grouped.map(|(_, new)| new), &placements));
    hints
}

fn render(args: &Args, editor: &FleetEditor<'_>, edited: &Edited<SetOutcome>) -> String {
    if !args.flag("--json") {
        return describe(editor, edited);
    }
    editor.document(edited.is_changed, |o| {
        o.objects("changes", &edited.output.changes, write_change)
            .field("hints", &edited.output.hints);
    })
}

fn write_change(o: &mut Object<'_>, change: &Change) {
    o.str("entry", &change.entry.to_string())
        .str("key", &change.key)
        .or_null("old", change.old.clone())
        .or_null("new", change.new.clone());
}

/// Returns the text that says what an edit has changed.
pub(super) fn describe(editor: &FleetEditor<'_>, edited: &Edited<SetOutcome>) -> String {
    let SetOutcome { changes, hints } = &edited.output;
    // The `was` key that a rename adds only repeats the old name.
    let is_rename = changes.iter().any(|change| change.key == "name");
    let changes = changes.iter().filter(|it| !(is_rename && it.key == "was"));
    let mut lines: Vec<String> = changes.map(Change::to_string).collect();
    limit_lines(&mut lines, LISTED_CHANGES_MAX, |n| format!("and {}", pluralize(n, "more change")));
    lines.extend(hints.iter().cloned());
    escaped_lines(lines) + &editor.describe_saving(edited.is_changed)
}

/// Lists the settings of the selected entries that differ from the defaults.
fn list_settings(fleet: &Fleet, selector: &Selector, is_json: bool) -> Result<String> {
    let entries = fleet.list_settings(selector)?;
    if is_json {
        return Ok(json::document(|o| {
            o.field("changed", &false).objects("entries", &entries, write_entry);
        }));
    }
    let mut lines = Vec::new();
    for (entry, mut settings) in entries {
        settings.retain(|setting| setting.key != "name");
        let remark = if settings.is_empty() { ": all settings have their defaults" } else { "" };
        lines.push(format!("{entry}{remark}"));
        lines.extend(settings.iter().map(|Setting { key, value }| format!("  {key} = {value}")));
    }
    Ok(escaped_lines(lines))
}

/// Writes an entry of the fleet file with its settings, as they would be typed.
pub(super) fn write_entry(o: &mut Object<'_>, (entry, settings): &(Selector, Vec<Setting>)) {
    o.str("entry", &entry.to_string()).object("settings", |o| {
        for Setting { key, value } in settings {
            o.str(key, value);
        }
    });
}
