//! The menu's "view and modify" screen, which lists the targets, agents and alerts in the fleet
//! file and accepts commands that change them.
//!
//! An item number that the user types always refers to the list as it was last displayed, even if
//! another process has changed the file since then.

use std::io;

use super::mail::NewMailReceiver;
use super::maintenance::add_window;
use super::{Console, Menu, add_line};
use crate::base::error::{Error, Result};
use crate::base::text;
use crate::base::text::table::table;
use crate::manager::command::{control_client, invite, rehearse};
use crate::manager::fleet_file;
use crate::manager::store::invitations;
use crate::model::Name;
use crate::model::alert::{AlertRule, DeliveryMethod, PayloadFormat};
use crate::model::config::{Entry, Fleet, FleetTarget, settings, with_setting};

/// The number of rows per page. Together with `CELL_COLUMNS`, it is chosen so that a page fits an
/// 80x24 terminal.
const PAGE_ROWS: usize = 18;
const CELL_COLUMNS: usize = 23;

const HELP: &[&str] = &[
    "  NUMBER or NAME         show and change its settings",
    "  NAME SETTING VALUE     change one setting, such as: web interval 30s",
    "  NAME=HOST:PORT         add a target; without :PORT, the host is pinged",
    "  remove NAME            remove a target, an agent, an alert or a window",
    "  invite NAME            let an agent join",
    "  agent NAME HOST:PORT   add an agent that the manager connects to",
    "  alert NAME URL FORM    such as: alert phone https://ntfy.sh/my-topic ntfy",
    "  alert NAME URL TO      e-mail: alert ops smtps://USER@HOST ops@example.org",
    "  test NAME              send a test message to an alert's receiver",
    "  maintenance NAME WHEN  add a window, such as: maintenance db Sun 02:00-04:00",
    "  rehearse               compare a week's alerts under the old and new rules",
];

#[derive(Clone, Copy, PartialEq)]
enum ItemKind {
    Target,
    Agent,
    Alert,
    Window,
    Defaults,
}

impl ItemKind {
    fn label(self) -> &'static str {
        match self {
            ItemKind::Target => "target",
            ItemKind::Agent => "agent",
            ItemKind::Alert => "alert",
            ItemKind::Window => "window",
            ItemKind::Defaults => "all",
        }
    }
}

/// An entry of the fleet file that has settings.
#[derive(Clone, PartialEq)]
struct Item {
    kind: ItemKind,
    name: Name,
}

/// One row of an item's settings table.
struct SettingRow {
    /// The row number that the user can type instead of the key.
    number: String,
    key: String,
    meaning: String,
    value: String,
}

/// The state that the "view and modify" screen keeps from one line of input to the next.
#[derive(Default)]
struct Editor {
    /// The items in the list when it was last displayed.
    items: Vec<Item>,
    page: usize,
    /// The item whose settings are being displayed, or `None` while the list of items is displayed.
    selected: Option<Item>,
    /// The question that the next line of input answers.
    pending: Option<FollowUp>,
    /// The fleet as it was before the first change. The `rehearse` command compares against it.
    original: Option<Fleet>,
    /// The heartbeat targets that the last change added. Cleared once their URLs have been printed.
    new_heartbeats: Vec<FleetTarget>,
    /// Hints about the targets that the last command added.
    hints: Vec<String>,
}

/// A question that must be answered before a command can run.
enum FollowUp {
    /// Runs `command` if the user agrees.
    Confirm { prompt: String, command: String },
    /// Runs `command` with the user's answer appended.
    Value { prompt: String, command: String },
    /// Adds `receiver` with the user's answer as its password.
    Password { prompt: String, receiver: Box<NewMailReceiver> },
}

/// The result of one line of input.
enum EditOutcome {
    /// The user cancelled a prompt or left the current view.
    Back,
    /// The fleet file was not changed. Holds the question to ask next, if any.
    Unchanged(Option<FollowUp>),
    /// The fleet file was changed and saved. Contains the next question for the user, if any.
    Saved(Option<FollowUp>),
    /// The command produced text to print.
    Output(String),
}

impl Menu<'_> {
    /// Runs the "view and modify" screen until the user goes back.
    pub(super) fn edit(&self, console: &mut Console<'_>) -> io::Result<()> {
        let mut editor = Editor::default();
        console.print_lines(HELP.iter().copied())?;
        self.print_view(console, &mut editor)?;
        loop {
            let prompt = match &editor.pending {
                Some(
                    FollowUp::Confirm { prompt, .. }
                    | FollowUp::Value { prompt, .. }
                    | FollowUp::Password { prompt, .. },
                ) => prompt.clone(),
                None => "> ".to_string(),
            };
            console.hides_input = matches!(editor.pending, Some(FollowUp::Password { .. }));
            let outcome =
                console.prompt(&prompt, HELP, |text| self.handle_input(text, &mut editor))?;
            console.hides_input = false;
            let was_question = editor.pending.take().is_some();
            match outcome.unwrap_or(EditOutcome::Back) {
                EditOutcome::Back if was_question => {}
                EditOutcome::Back if editor.selected.is_some() => editor.selected = None,
                EditOutcome::Back => return Ok(()),
                EditOutcome::Unchanged(follow_up) => editor.pending = follow_up,
                EditOutcome::Saved(follow_up) => {
                    console.print_lines(editor.hints.iter().map(String::as_str))?;
                    self.apply_saved(console, &self.fleet_path())?;
                    self.print_heartbeat_urls(
                        console,
                        &std::mem::take(&mut editor.new_heartbeats),
                    )?;
                    editor.pending = follow_up;
                }
                EditOutcome::Output(text) => {
                    console.print_lines(text.lines())?;
                    continue;
                }
            }
            if editor.pending.is_none() {
                self.print_view(console, &mut editor)?;
            }
        }
    }

    /// Prints the selected item's settings, or a page of the list if no existing item is selected.
    fn print_view(&self, console: &mut Console<'_>, editor: &mut Editor) -> io::Result<()> {
        let mut fleet = match fleet_file::read(&self.fleet_path()) {
            Ok(fleet) => with_effective_settings(&fleet),
            Err(error) => return console.print_error(&error),
        };
        if let Some(item) = &editor.selected {
            match item_settings(&mut fleet, item, None) {
                Ok(settings) => {
                    if item.kind == ItemKind::Target {
                        self.print_heartbeat_urls(console, fleet.target(&item.name))?;
                    }
                    return print_settings(console, settings);
                }
                Err(_) => editor.selected = None,
            }
        }
        editor.print_page(console, &mut fleet)
    }

    /// Handles one line of input, and saves the fleet file if the line changes it.
    fn handle_input(&self, input: &str, editor: &mut Editor) -> Result<EditOutcome> {
        editor.hints.clear();
        let mut is_confirmed = false;
        let command = match (&editor.pending, &*input.to_lowercase()) {
            (Some(FollowUp::Confirm { command, .. }), "" | "y" | "yes") => {
                is_confirmed = true;
                command.clone()
            }
            (Some(FollowUp::Confirm { .. }), "n" | "no") | (_, "") => return Ok(EditOutcome::Back),
            (Some(FollowUp::Value { command, .. }), _) => format!("{command} {input}"),
            (Some(FollowUp::Password { receiver, .. }), _) => {
                return self.add_mail_receiver(
                    editor,
                    NewMailReceiver::clone(receiver),
                    Some(input),
                );
            }
            _ => input.to_string(),
        };
        if let Some(receiver) = NewMailReceiver::parse(&command) {
            return self.add_mail_receiver(editor, receiver?, None);
        }

        fleet_file::change(&self.fleet_path(), self.key_rule, |fleet| {
            let before = fleet.clone();
            if let Some(outcome) = self.execute(editor, fleet, &command)? {
                return Ok(outcome);
            }

            if self.confirms && !is_confirmed {
                if let Some(name) = self.locked_out_agent(&before, fleet) {
                    // Undo the change, so that nothing is saved until the user confirms it.
                    *fleet = before;
                    return Ok(EditOutcome::Unchanged(Some(FollowUp::Confirm {
                        prompt: format!(
                            "This locks out {name} until you invite it again. Continue? [Y/n] "
                        ),
                        command: command.clone(),
                    })));
                }
            }

            let changed_alert = fleet.alerts.iter().find(|rule| !before.alerts.contains(rule));
            let offer_test = changed_alert.map(|rule| offer_test(&rule.name));
            let heartbeats = fleet.targets.iter().filter(|target| target.kind.has_check_in_url());
            editor.new_heartbeats = heartbeats
                .filter(|target| before.target(&target.name).is_none())
                .cloned()
                .collect();
            editor.original.get_or_insert(before);
            Ok(EditOutcome::Saved(offer_test))
        })
    }

    /// Adds a mail receiver to the fleet file. If the receiver needs a password and `password` is
    /// `None`, returns a prompt for the password instead.
    fn add_mail_receiver(
        &self,
        editor: &mut Editor,
        receiver: NewMailReceiver,
        password: Option<&str>,
    ) -> Result<EditOutcome> {
        receiver.check_name(&fleet_file::read(&self.fleet_path())?)?;
        if let (None, Some(prompt)) = (password, receiver.password_prompt()) {
            let receiver = Box::new(receiver);
            return Ok(EditOutcome::Unchanged(Some(FollowUp::Password { prompt, receiver })));
        }

        let rule = self.complete_mail_receiver(receiver, password)?;
        fleet_file::change(&self.fleet_path(), self.key_rule, |fleet| {
            editor.original.get_or_insert_with(|| fleet.clone());
            fleet.alerts.push(rule.clone());
            Ok(EditOutcome::Saved(Some(offer_test(&rule.name))))
        })
    }

    /// Returns an invited agent that an edit removes from the fleet, if any. Removing such an agent
    /// deletes its key, which locks it out.
    fn locked_out_agent(&self, before: &Fleet, after: &Fleet) -> Option<Name> {
        let agent = before.agents.iter().find(|agent| {
            invitations::key_file_of(&self.data, agent).is_some()
                && after.agents.iter().all(|other| other.name != agent.name)
        })?;
        Some(agent.name.clone())
    }

    /// Executes a menu command. Returns `None` if the command modified `fleet`. Any other command
    /// returns its outcome, such as text to display.
    fn execute(
        &self,
        editor: &mut Editor,
        fleet: &mut Fleet,
        command: &str,
    ) -> Result<Option<EditOutcome>> {
        let words: Vec<&str> = command.split_whitespace().collect();
        let first = words.first().copied().unwrap_or_default();
        if let Some(item) = &editor.selected {
            let settings = item_settings(&mut with_effective_settings(fleet), item, None)?;
            if first.parse::<u64>().is_ok() || settings.iter().any(|row| row.key == first) {
                return edit_setting(fleet, item, &words, command);
            }
        }

        // If an item has the same name as a command (`add`, `rehearse`, `n` or `p`), the item takes
        // precedence.
        let find = |word: &str| editor.find_item(fleet, word, None);
        match words[..] {
            ["add", _, ..] if find("add").is_err() => editor.hints = add_line(fleet, command)?,
            ["agent", _, _] => {
                add_line(fleet, command)?;
            }
            ["alert", name, url, ref form @ ..] if url.contains("://") || url.starts_with("${") => {
                add_alert(fleet, name, url, form)?;
            }
            ["maintenance", pattern, ref when @ ..] if find("maintenance").is_err() => {
                add_window(fleet, pattern, when)?;
            }
            ["remove", name] => remove_item(fleet, &find(name)?)?,
            ["rehearse"] if find("rehearse").is_err() => {
                let text = rehearse::rehearse_edits(
                    &self.data,
                    editor.original.as_ref(),
                    &self.fleet_path(),
                )?;
                return Ok(Some(EditOutcome::Output(text)));
            }
            ["test", name] if editor.find_item(fleet, name, Some(ItemKind::Alert)).is_ok() => {
                let alert = editor.find_item(fleet, name, Some(ItemKind::Alert))?;
                let text = (self.ask)(&["alert", "test", alert.name.as_str()])?;
                return Ok(Some(EditOutcome::Output(text)));
            }
            ["invite", name] if !name.contains(':') => {
                return Ok(Some(EditOutcome::Output(self.invite_agent(editor, fleet, name)?)));
            }
            [name] if !name.contains([':', ';', ',']) => {
                match (name, find(name)) {
                    ("n", Err(_)) => editor.page += 1,
                    ("p", Err(_)) => editor.page = editor.page.saturating_sub(1),
                    (_, item) => editor.selected = Some(item?),
                }
                return Ok(Some(EditOutcome::Unchanged(None)));
            }
            [key, value] if settings(&fleet.defaults).iter().any(|[name, ..]| name == key) => {
                return Err(format!("the name is missing: type NAME {key} {value}").into());
            }
            [name, key, ref value @ ..]
                if !command.contains('|')
                    && !key.contains(['.', ':', '='])
                    && (!value.is_empty() || find(name).is_ok()) =>
            {
                return edit_setting(fleet, &find(name)?, &words[1..], command);
            }
            _ => {
                let added = add_line(fleet, command);
                editor.hints = added.map_err(|error| usage_of(first).map_or(error, Error::new))?;
            }
        }
        Ok(None)
    }

    /// Invites an agent and returns the command with which it can join. `word` is the name of a new
    /// agent, or the name or list number of an existing one.
    fn invite_agent(&self, editor: &Editor, fleet: &Fleet, word: &str) -> Result<String> {
        let name = match editor.find_item(fleet, word, Some(ItemKind::Agent)) {
            Ok(agent) => agent.name,
            Err(error) if word.parse::<u64>().is_ok() => return Err(error),
            Err(_) => word.parse()?,
        };
        let invitation = (self.ask)(&[control_client::INVITE, name.as_str()])?;
        invite::add_invited_agent(self.ask, &self.fleet_path(), &name, None, &invitation)
    }
}

impl Editor {
    /// Refreshes the list from `fleet` and prints the current page.
    fn print_page(&mut self, console: &mut Console<'_>, fleet: &mut Fleet) -> io::Result<()> {
        let items = all_items(fleet);
        // Show the page that contains the first changed item, so that the user sees the change.
        if let Some(changed) = self.items.iter().zip(&items).position(|(old, new)| old != new) {
            self.page = changed / PAGE_ROWS;
        }
        let pages = items.len().div_ceil(PAGE_ROWS).max(1);
        self.page = self.page.min(pages - 1);
        self.items = items;

        let mut rows = Vec::new();
        for (number, item) in (1..).zip(&self.items).skip(self.page * PAGE_ROWS).take(PAGE_ROWS) {
            rows.push(list_row(fleet, number, item));
        }
        console.print_lines(table(["#", "", "NAME", "ADDRESS", "INTERVAL"], &rows).lines())?;

        let mut footer = String::new();
        if pages > 1 {
            footer = format!("Page {} of {pages}: n, p. ", self.page + 1);
        }
        console.print_line(&(footer + "Type ? for help. Enter goes back."))
    }

    /// Finds an item by name or, while the list is displayed, by number. If `kind` is given, only
    /// items of that kind match.
    fn find_item(&self, fleet: &Fleet, word: &str, kind: Option<ItemKind>) -> Result<Item> {
        let has_kind = |item: &&Item| kind.is_none_or(|kind| item.kind == kind);
        let by_number = match word.parse::<usize>() {
            Ok(number @ 1..) if self.selected.is_none() => {
                self.items.get(number - 1).filter(has_kind)
            }
            _ => None,
        };
        let items = all_items(fleet);
        let by_name = items.iter().filter(has_kind).find(|item| item.name.as_str() == word);

        match (by_number, by_name) {
            (Some(numbered), Some(named)) if numbered != named => {
                Err(format!("{word} is both a name and the number of {}", numbered.name).into())
            }
            (Some(item), _) | (None, Some(item)) => Ok(item.clone()),
            (None, None) => {
                if let Some(usage) = usage_of(word) {
                    return Err(usage.into());
                }
                let hint =
                    if word.contains('.') { "; to add a target, include its port" } else { "" };
                Err(format!("no target or agent is named {word}{hint}").into())
            }
        }
    }
}

/// Returns the cells of an item's row in the list: its number, kind, name, address and interval.
/// Cells are truncated to `CELL_COLUMNS`, and `fleet` is not modified.
fn list_row(fleet: &mut Fleet, number: usize, item: &Item) -> [String; 5] {
    let settings = item_settings(fleet, item, None).unwrap_or_default();
    let value = |key: &str| settings.iter().find(|row| row.key == key).map_or("", |row| &row.value);
    let number = number.to_string();
    // Collect the settings that can be shown in the table's address column. An item has at most one
    // of them.
    let address_settings = ["address", "webhook", "weekly", "from"].map(value);
    let address = match item.kind {
        ItemKind::Window => address_settings.into_iter().filter(|text| *text != "-").collect(),
        ItemKind::Alert if value("smtp") != "-" => value("to").to_string(),
        _ if !value("heartbeat").is_empty() => format!("heartbeat:{}", value("heartbeat")),
        _ if !value("cron").is_empty() => format!("heartbeat:{}", value("cron")),
        _ => address_settings[..2].concat(),
    };

    let cells = [&number, item.kind.label(), item.name.as_str(), &address, value("interval")];
    cells.map(|cell| text::fit(cell, CELL_COLUMNS.min(text::width(cell))))
}

fn print_settings(console: &mut Console<'_>, settings: Vec<SettingRow>) -> io::Result<()> {
    let rows: Vec<_> =
        settings.into_iter().map(|row| [row.number, row.key, row.meaning, row.value]).collect();
    console.print_lines(table(["#", "SETTING", "MEANING", "VALUE"], &rows).lines())?;
    console.print_line("Type a number and the new value, or - for the default. Enter goes back.")
}

/// Changes a setting. `words[0]` is the setting's key or number, and the remaining words are the
/// new value.
///
/// Returns `None` if the setting was changed. If the value is missing, returns a follow-up question
/// whose answer completes `command`.
fn edit_setting(
    fleet: &mut Fleet,
    item: &Item,
    words: &[&str],
    command: &str,
) -> Result<Option<EditOutcome>> {
    let settings = item_settings(&mut with_effective_settings(fleet), item, None)?;
    let setting = settings.into_iter().find(|row| words[0] == row.number || words[0] == row.key);
    let key = match setting {
        Some(row) if words.len() == 1 => {
            let prompt = format!("{} [{}]: ", row.key, row.value);
            let question = FollowUp::Value { prompt, command: command.to_string() };
            return Ok(Some(EditOutcome::Unchanged(Some(question))));
        }
        Some(row) => row.key,
        None => words[0].to_string(),
    };
    item_settings(fleet, item, Some((&key, &words[1..].join(" "))))?;
    Ok(None)
}

fn offer_test(receiver: &Name) -> FollowUp {
    FollowUp::Confirm {
        prompt: format!("Send a test message to {receiver}? [Y/n] "),
        command: format!("test {receiver}"),
    }
}

fn add_alert(fleet: &mut Fleet, name: &str, url: &str, form: &[&str]) -> Result<()> {
    let body = if form.is_empty() { PayloadFormat::default() } else { form.join(" ").parse()? };
    let name = name.parse()?;
    let way = DeliveryMethod::Webhook { url: url.parse()?, body };
    fleet.alerts.push(AlertRule { name, way, ..AlertRule::default() });
    Ok(())
}

/// Returns the help line for the command that starts with `verb`.
fn usage_of(verb: &str) -> Option<String> {
    let mut lines = HELP.iter().map(|line| line.trim_start());
    lines.find(|line| line.split(' ').next() == Some(verb)).map(str::to_string)
}

fn all_items(fleet: &Fleet) -> Vec<Item> {
    let targets = fleet.targets.iter().map(|target| (ItemKind::Target, target.name.clone()));
    let agents = fleet.agents.iter().map(|agent| (ItemKind::Agent, agent.name.clone()));
    let alerts = fleet.alerts.iter().map(|rule| (ItemKind::Alert, rule.name.clone()));
    let defaults = "defaults".parse().map(|name| (ItemKind::Defaults, name));
    let windows = (0..fleet.maintenance.len()).map(|index| (ItemKind::Window, window_name(index)));
    let all = targets.chain(agents).chain(alerts).chain(windows).chain(defaults);
    all.map(|(kind, name)| Item { kind, name }).collect()
}

/// Returns the name under which the maintenance window at `index` is listed.
fn window_name(index: usize) -> Name {
    format!("window-{}", index + 1).parse().expect("a word and a number form a valid name")
}

/// Returns the index of the maintenance window that is listed as `name`.
fn window_index(fleet: &Fleet, name: &Name) -> Option<usize> {
    (0..fleet.maintenance.len()).find(|index| window_name(*index) == *name)
}

/// Returns a copy of the fleet for display, with inherited and default settings filled in.
fn with_effective_settings(fleet: &Fleet) -> Fleet {
    let mut effective = fleet.clone();
    effective.defaults.settings = fleet.in_force(&FleetTarget::default()).settings;
    for target in &mut effective.targets {
        *target = fleet.in_force(target);
    }
    effective
}

/// Returns the settings of `item`, after applying `update` (a key and its new value) if one is
/// given.
fn item_settings(
    fleet: &mut Fleet,
    item: &Item,
    update: Option<(&str, &str)>,
) -> Result<Vec<SettingRow>> {
    let name = &item.name;
    match item.kind {
        ItemKind::Target => entry_settings(
            fleet.targets.iter_mut().find(|target| target.name == *name),
            name,
            update,
        ),
        ItemKind::Agent => {
            entry_settings(fleet.agents.iter_mut().find(|agent| agent.name == *name), name, update)
        }
        ItemKind::Alert => {
            entry_settings(fleet.alerts.iter_mut().find(|rule| rule.name == *name), name, update)
        }
        ItemKind::Window => {
            let window = window_index(fleet, name).map(|index| &mut fleet.maintenance[index]);
            entry_settings(window, name, update)
        }
        ItemKind::Defaults => entry_settings(Some(&mut fleet.defaults), name, update),
    }
}

/// Implements [`item_settings`] for one type of entry. `entry` is `None` if the item was removed.
fn entry_settings<T: Entry>(
    entry: Option<&mut T>,
    name: &Name,
    update: Option<(&str, &str)>,
) -> Result<Vec<SettingRow>> {
    let entry = entry.ok_or_else(|| format!("{name} is no longer in the file"))?;
    if let Some((key, value)) = update {
        *entry = with_setting(entry, key, value)?;
    }

    let mut rows = Vec::new();
    for (index, [key, value, description]) in settings(entry).into_iter().enumerate() {
        // Show only the first clause of the setting's description. The manual has the full text.
        let meaning =
            description.split([':', ';', '.']).next().unwrap_or_default().replace('`', "");
        rows.push(SettingRow { number: (index + 1).to_string(), key, meaning, value });
    }
    Ok(rows)
}

/// Removes a target, agent, alert receiver or maintenance window, along with any references to it.
fn remove_item(fleet: &mut Fleet, item: &Item) -> Result<()> {
    // Check that the item still exists, because another process may have removed it.
    item_settings(fleet, item, None)?;
    let name = &item.name;
    match item.kind {
        ItemKind::Target => {
            fleet.targets.retain(|target| target.name != *name);
            for target in &mut fleet.targets {
                target.depends_on.retain(|other| other != name);
            }
            for agent in &mut fleet.agents {
                agent.anchors.retain(|other| other != name);
            }
        }
        ItemKind::Alert => fleet.alerts.retain(|rule| rule.name != *name),
        ItemKind::Agent => {
            fleet.remove_agent(name)?;
        }
        ItemKind::Window => {
            if let Some(index) = window_index(fleet, name) {
                fleet.maintenance.remove(index);
            }
        }
        ItemKind::Defaults => return Err(Error::new("the defaults can't be removed")),
    }
    Ok(())
}
