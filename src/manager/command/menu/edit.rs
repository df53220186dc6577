//! The menu's "view and modify" screen, which lists the entries of the fleet file and accepts
//! commands that change them.

use std::io;

use super::commands::{find_edit_command, normalize};
use super::console::is_item;
use super::input::{HELP, Request, View, typed_setting};
use super::mail::NewMailReceiver;
use super::screen::{self, PAGE_ROWS};
use super::{Console, Menu};
use crate::base::error::Result;
use crate::fleet::Fleet;
use crate::fleet::edit::{Section, Selector, Setting};
use crate::manager::command::live::AskManager;
use crate::manager::command::{rehearse, set};
use crate::manager::fleet_file;

/// The state that the screen keeps from one line of input to the next.
#[derive(Default)]
struct Screen {
    /// Whether the entries have numbers. On a terminal, those would be mistaken for the menu's items.
    is_numbered: bool,
    /// The entries that numbers refer to.
    listed: Vec<Selector>,
    list_page: usize,
    /// The entry whose settings are shown, or `None` while the list is shown.
    selected: Option<Selector>,
    settings_page: usize,
    /// The fleet as it was before the first change. The `rehearse` command compares against it.
    original: Option<Fleet>,
    /// A line that was typed in place of the answer to a question, and has yet to be handled.
    typed_ahead: Option<String>,
}

/// Whether to print the list or the settings again after a line of input.
#[derive(PartialEq)]
enum Redraw {
    Yes,
    No,
}

/// What a script has typed at this screen. Its numbers open entries and settings, unless all that
/// remains of it is `4`, or `3` and `4`. That would edit nothing, so it means the menu's items.
#[derive(Clone, Copy, PartialEq)]
enum Script {
    Started,
    AfterThree,
    /// It has typed `3` and `4`, and nothing else.
    AfterFour,
    Editing,
}

impl Script {
    fn after(self, line: &str) -> Script {
        match (self, line) {
            (Script::Started, "3") => Script::AfterThree,
            (Script::AfterThree, "4") => Script::AfterFour,
            _ => Script::Editing,
        }
    }
}

impl Screen {
    fn view<'a>(&'a self, fleet: &'a Fleet) -> View<'a> {
        View { fleet, listed: &self.listed, selected: self.selected.as_ref() }
    }

    fn prompt(&self) -> String {
        match &self.selected {
            Some(entry) => format!("config/{}> ", screen::listed_name(entry)),
            None => "config> ".to_string(),
        }
    }

    /// Follows an edit, and asks for a redraw if the numbers on the screen are no longer valid.
    fn follow_edit(&mut self, before: &Fleet, after: &Fleet) -> Redraw {
        // A script doesn't read the list, so its numbers are positions in the current file.
        self.number_entries(after);
        let keys = self.numbered_keys(before);
        self.follow_rename(before, after);
        // Windows are known only by their positions.
        let is_renumbered =
            after.maintenance.len() < before.maintenance.len() || keys != self.numbered_keys(after);
        if is_renumbered { Redraw::Yes } else { Redraw::No }
    }

    fn number_entries(&mut self, fleet: &Fleet) {
        if self.is_numbered {
            self.listed = screen::all_entries(fleet);
        }
    }

    /// Returns the keys of the selected entry in the order of their numbers.
    fn numbered_keys(&self, fleet: &Fleet) -> Option<Vec<String>> {
        let entry = self.selected.as_ref()?;
        let rows = fleet.setting_rows(entry.section, self.view(fleet).position(entry).ok()?);
        Some(
            screen::numbered_settings(entry.section, &rows)
                .into_iter()
                .map(|row| row.key)
                .collect(),
        )
    }

    /// Keeps the selected entry selected if an edit has renamed it.
    fn follow_rename(&mut self, before: &Fleet, after: &Fleet) {
        let Some(entry) = &self.selected else { return };
        let Ok(index) = self.view(before).position(entry) else { return };
        let names = after.names(entry.section);
        if names.len() == before.names(entry.section).len() {
            self.selected = Some(Selector::new(entry.section, &names[index]));
        } else if entry.section == Section::Window {
            // The number now belongs to another window.
            self.selected = None;
        }
    }

    /// Refreshes the list from `fleet`, and renders its current page.
    fn render_list(&mut self, fleet: &Fleet, ask: &AskManager<'_>) -> String {
        let entries = screen::all_entries(fleet);
        self.list_page = self.list_page.min(entries.len().div_ceil(PAGE_ROWS) - 1);
        self.number_entries(fleet);
        screen::list_page(fleet, &entries, self.list_page, self.is_numbered, ask)
    }
}

impl Menu<'_> {
    /// Runs the "view and modify" screen until the user goes back.
    pub(super) fn edit(&self, console: &mut Console<'_>) -> io::Result<()> {
        let mut screen = Screen { is_numbered: !self.confirms, ..Screen::default() };
        let mut redraw = Redraw::Yes;
        let mut script = Script::Started;
        loop {
            if redraw == Redraw::Yes && screen.typed_ahead.is_none() {
                self.print_view(console, &mut screen)?;
            }
            let accepts_items = self.confirms && screen.selected.is_none();
            let line = match screen.typed_ahead.take() {
                Some(line) => Some(line),
                None => console.prompt(&screen.prompt(), HELP, |text| Ok(text.to_string()))?,
            };
            let Some(line) = line.filter(|line| !line.is_empty()) else {
                if screen.selected.take().is_none() {
                    break;
                }
                redraw = Redraw::Yes;
                continue;
            };
            let means_item = match (script, &*line) {
                _ if self.confirms => accepts_items && is_item(&line),
                (Script::Started, "3") => console.skip_rest_if(&["4"]),
                (Script::Started, "4") => console.skip_rest_if(&[]),
                _ => false,
            };
            if means_item {
                console.chosen_item = Some(line);
                return Ok(());
            }
            script = script.after(&line);
            redraw = self.handle_line(console, &mut screen, &normalize(&line))?;
        }

        // A script that pauses between its lines shows only now that it meant the items.
        let has_edited = screen.original.is_some();
        if script == Script::AfterFour
            && !has_edited
            && console.unread.is_empty()
            && console.skip_rest_if(&[])
        {
            console.chosen_item = Some("3".to_string());
        }
        Ok(())
    }

    /// Prints the selected entry's settings, or the list if no existing entry is selected.
    fn print_view(&self, console: &mut Console<'_>, screen: &mut Screen) -> io::Result<()> {
        let fleet = match fleet_file::read(&self.fleet_path()) {
            Ok(fleet) => fleet,
            Err(error) => return console.print_error(&error),
        };
        if let Some(entry) = &screen.selected
            && let Ok(index) = screen.view(&fleet).position(entry)
        {
            if entry.section == Section::Target {
                self.print_heartbeat_urls(console, &fleet.targets[index..=index])?;
            }
            let rows = fleet.setting_rows(entry.section, index);
            let text = screen::settings_page(entry, &rows, screen.settings_page);
            return console.print_lines(text.lines());
        }
        screen.selected = None;
        console.print_lines(screen.render_list(&fleet, self.ask).lines())
    }

    fn handle_line(
        &self,
        console: &mut Console<'_>,
        screen: &mut Screen,
        line: &str,
    ) -> io::Result<Redraw> {
        let parsed = fleet_file::read(&self.fleet_path())
            .and_then(|fleet| Ok((screen.view(&fleet).parse(line)?, fleet)));
        let (request, before) = match parsed {
            Ok(parsed) => parsed,
            Err(error) => return console.print_error(&error).map(|()| Redraw::No),
        };
        // A command behaves as it does in a shell, where nobody is asked about a test message.
        let offers_test = match &request {
            Request::Set(entry, _) | Request::AskValue(entry, _) => entry.section == Section::Alert,
            request => matches!(request, Request::AddMailReceiver(_)),
        };
        let redraw = self.carry_out(console, screen, request)?;

        let Ok(after) = fleet_file::read(&self.fleet_path()) else { return Ok(redraw) };
        if after == before {
            return Ok(redraw);
        }
        let redraw = screen.follow_edit(&before, &after);
        let changed_alert = after.alerts.iter().find(|rule| !before.alerts.contains(rule));
        screen.original.get_or_insert(before);
        if let Some(rule) = changed_alert.filter(|_| offers_test) {
            screen.typed_ahead = self.offer_test(console, rule.name.as_str())?;
        }
        Ok(redraw)
    }

    fn carry_out(
        &self,
        console: &mut Console<'_>,
        screen: &mut Screen,
        request: Request,
    ) -> io::Result<Redraw> {
        match request {
            Request::Command(words) => {
                self.run_command(console, &words)?;
                // The notice of an edit would only repeat its output.
                if find_edit_command(&words[0]).is_none() {
                    self.print_notices(console)?;
                }
            }
            Request::Set(entry, settings) => console.print_outcome(self.set(&entry, &settings))?,
            Request::AskValue(entry, row) => {
                let prompt = format!("{} [{}]: ", row.key, row.value);
                let outcome = console.prompt(&prompt, HELP, |text| match text {
                    "" => Ok(String::new()),
                    _ => self.set(&entry, &[typed_setting(&row.key, text)]),
                })?;
                console.print_lines(outcome.unwrap_or_default().lines())?;
            }
            Request::Refresh => return Ok(Redraw::Yes),
            Request::AddMailReceiver(receiver) => self.add_mail_receiver(console, &receiver)?,
            Request::TestAlert(name) => {
                console.print_outcome((self.ask)(&["alert", "test", &name]))?
            }
            Request::Rehearse => console.print_outcome(rehearse::rehearse_edits(
                &self.data,
                screen.original.as_ref(),
                &self.fleet_path(),
            ))?,
            Request::Open(entry) => {
                screen.selected = Some(entry);
                screen.settings_page = 0;
                return Ok(Redraw::Yes);
            }
            Request::NextPage | Request::PreviousPage => {
                let page = match screen.selected {
                    Some(_) => &mut screen.settings_page,
                    None => &mut screen.list_page,
                };
                let is_next = matches!(request, Request::NextPage);
                *page = if is_next { *page + 1 } else { page.saturating_sub(1) };
                return Ok(Redraw::Yes);
            }
        }
        Ok(Redraw::No)
    }

    /// Changes the settings of one entry, and returns the text that says what has changed.
    pub(super) fn set(&self, entry: &Selector, settings: &[Setting]) -> Result<String> {
        let editor = self.editor();
        let edited = set::apply(&editor, |_| vec![entry.clone()], settings)?;
        Ok(set::describe(&editor, &edited))
    }

    /// Adds a mail receiver, after asking for its password if it needs one.
    fn add_mail_receiver(
        &self,
        console: &mut Console<'_>,
        receiver: &NewMailReceiver,
    ) -> io::Result<()> {
        let add = |password: Option<&str>| {
            self.set(&receiver.entry(), &receiver.complete(&self.editor(), password)?)
        };
        let Some(prompt) = receiver.password_prompt() else {
            return console.print_outcome(add(None));
        };
        console.hides_input = true;
        let outcome = console.prompt(&prompt, HELP, |text| match text {
            "" => Ok(String::new()),
            password => add(Some(password)),
        });
        console.hides_input = false;
        console.print_lines(outcome?.unwrap_or_default().lines())
    }

    /// Offers to send a test message. Returns the line that the user typed if it is not an answer.
    fn offer_test(&self, console: &mut Console<'_>, name: &str) -> io::Result<Option<String>> {
        let prompt = format!("Send a test message to {name}? [Y/n] ");
        let answer = console.prompt(&prompt, HELP, |text| Ok(text.to_string()))?;
        let Some(answer) = answer else { return Ok(None) };
        match &*answer.to_lowercase() {
            "" | "y" | "yes" => console.print_outcome((self.ask)(&["alert", "test", name]))?,
            "n" | "no" => {}
            _ => return Ok(Some(answer)),
        }
        Ok(None)
    }
}
