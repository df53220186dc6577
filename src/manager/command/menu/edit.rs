//! The menu's "view and modify": the targets, agents and alerts of the fleet file, and lines that
//! change them.
//!
//! Always: a number means what the list has shown last, whatever others have done to the file since.

use std::io;

use super::{Console, Menu, add_line};
use crate::alert::{AlertRule, Form, Way};
use crate::config::{Entry, Fleet, FleetAgent, FleetTarget, changed, settings};
use crate::error::{Error, Result};
use crate::manager::command::{control, invite, rehearse};
use crate::manager::fleet_file;
use crate::manager::store::invitations;
use crate::model::Name;
use crate::text;
use crate::text::columns::table;

/// A page of the list fits a terminal of 24 lines and 80 columns.
const PAGE_ROWS: usize = 18;
const CELL_COLUMNS: usize = 23;

const HELP: &[&str] = &[
    "  NUMBER or NAME         show its settings, and change them",
    "  NAME SETTING VALUE     change one at once, such as: web interval 30s",
    "  NAME=HOST:PORT         add a target",
    "  remove NAME            remove a target, an agent or an alert",
    "  invite NAME            let an agent join",
    "  agent NAME HOST:PORT   add an agent that the manager connects to",
    "  alert NAME URL FORM    such as: alert phone https://ntfy.sh/my-topic ntfy",
    "  test NAME              send an alert a test message",
    "  rehearse               alerts of a week by the old and the new rules",
];

/// What has settings: a `target`, an `agent`, an `alert`, or `all`, and its name.
type Item = (&'static str, Name);

#[derive(Default)]
struct Editor {
    items: Vec<Item>,
    page: usize,
    picked: Option<Item>,
    asked: Option<Prompt>,
    before: Option<Fleet>,
}

/// A prompt and its line. The answer is a yes to that, or else the end of it.
type Prompt = (String, String, bool);

enum Edited {
    Nothing,
    Next(Option<Prompt>),
    Saved(Option<Prompt>),
    Said(String),
}

impl Menu<'_> {
    /// Shows what the file has, or the settings of one, and takes lines that change them until the
    /// user goes back.
    pub(super) fn edit(&self, talk: &mut Console<'_>) -> io::Result<()> {
        let mut view = Editor::default();
        HELP.iter().try_for_each(|line| talk.say(line))?;
        self.list(talk, &mut view)?;
        loop {
            let prompt = view.asked.as_ref().map_or("> ", |asked| &asked.0).to_string();
            let done = talk.ask(&prompt, HELP, |text| self.carry_out(text, &mut view))?;
            let was_asked = view.asked.take().is_some();
            match done.unwrap_or(Edited::Nothing) {
                Edited::Nothing if !was_asked && view.picked.take().is_none() => return Ok(()),
                Edited::Nothing => {}
                Edited::Next(next) => view.asked = next,
                Edited::Saved(next) => {
                    self.saved(talk, &self.file())?;
                    view.asked = next;
                }
                Edited::Said(text) => {
                    text.lines().try_for_each(|line| talk.say(line))?;
                    continue;
                }
            }
            if view.asked.is_none() {
                self.list(talk, &mut view)?;
            }
        }
    }

    /// Shows the settings of the one that is picked; a page of all if it is gone.
    fn list(&self, talk: &mut Console<'_>, view: &mut Editor) -> io::Result<()> {
        let mut fleet = match fleet_file::read(&self.file()) {
            Ok(fleet) => in_force(&fleet),
            Err(error) => return talk.refuse(&error),
        };
        let picked = view.picked.take_if(|item| set(&mut fleet, item, None).is_err());
        if let (None, Some(item)) = (picked, &view.picked) {
            let settings = set(&mut fleet, item, None).unwrap_or_default();
            let table = table(["#", "SETTING", "MEANING", "VALUE"], &settings);
            table.lines().try_for_each(|line| talk.say(line))?;
            return talk.say("Type a number and the new value; - is the default. Enter goes back.");
        }
        let items = items_of(&fleet);
        // What has changed is on the page.
        let changed = view.items.iter().zip(&items).position(|(was, is)| was != is);
        let pages = items.len().div_ceil(PAGE_ROWS).max(1);
        view.page = changed.map_or(view.page, |at| at / PAGE_ROWS).min(pages - 1);
        view.items = items;
        let row = |(no, item): (usize, &Item)| {
            let settings = set(&mut fleet, item, None).unwrap_or_default();
            let setting = |key: &str| {
                let found = settings.iter().find(|setting| setting[1] == key);
                found.map_or("", |[.., value]| value)
            };
            let (no, address) = (no.to_string(), [setting("address"), setting("webhook")].concat());
            let cells = [&no, item.0, item.1.as_str(), &address, setting("interval")];
            cells.map(|cell| text::fit(cell, CELL_COLUMNS.min(text::width(cell))))
        };
        let rows = (1..).zip(&view.items).skip(view.page * PAGE_ROWS).take(PAGE_ROWS).map(row);
        let titles = ["#", "", "NAME", "ADDRESS", "INTERVAL"];
        table(titles, &rows.collect::<Vec<_>>()).lines().try_for_each(|line| talk.say(line))?;
        let page = (pages > 1).then(|| format!("Page {} of {pages}: n, p. ", view.page + 1));
        talk.say(&(page.unwrap_or_default() + "Type ? for help. Enter goes back."))
    }

    fn carry_out(&self, text: &str, view: &mut Editor) -> Result<Edited> {
        let (text, is_agreed) = match (&view.asked, &*text.to_lowercase()) {
            (Some((_, line, true)), "" | "y" | "yes") => (line.clone(), true),
            (Some((_, _, true)), "n" | "no") | (_, "") => return Ok(Edited::Nothing),
            (Some((_, line, false)), _) => (format!("{line} {text}"), false),
            _ => (text.to_string(), false),
        };
        fleet_file::change(&self.file(), self.key_rule, |fleet| {
            let before = fleet.clone();
            if let Some(done) = self.change(view, fleet, &text)? {
                return Ok(done);
            }
            let is_lost = |agent: &&FleetAgent| {
                invitations::key_file_of(&self.data, agent).is_some()
                    && fleet.agents.iter().all(|other| other.name != agent.name)
            };
            let lost = before.agents.iter().find(is_lost).map(|agent| agent.name.clone());
            if let Some(name) = lost.filter(|_| self.asks && !is_agreed) {
                *fleet = before;
                let asked =
                    format!("This locks out {name} until you invite it again. Go on? [Y/n] ");
                return Ok(Edited::Next(Some((asked, text.clone(), true))));
            }
            let alert = fleet.alerts.iter().find(|rule| !before.alerts.contains(rule));
            let test = alert.map(|AlertRule { name, .. }| {
                (format!("Send a test message to {name}? [Y/n] "), format!("test {name}"), true)
            });
            view.before.get_or_insert(before);
            Ok(Edited::Saved(test))
        })
    }

    /// Changes the fleet as a line says. Returns what else there is to do if it says something else.
    fn change(&self, view: &mut Editor, fleet: &mut Fleet, text: &str) -> Result<Option<Edited>> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let first = words.first().copied().unwrap_or_default();
        if let Some(item) = &view.picked {
            let settings = set(&mut in_force(fleet), item, None)?;
            if first.parse::<u64>().is_ok() || settings.iter().any(|[_, key, ..]| key == first) {
                return setting(fleet, item, &words, text);
            }
        }
        let item = |word: &str| view.named(fleet, word, "");
        let said = match words[..] {
            ["add", _, ..] if item("add").is_err() => return add_line(fleet, text).map(|()| None),
            ["agent", _, _] => return add_line(fleet, text).map(|()| None),
            ["alert", name, url, ref form @ ..] if url.contains("://") => {
                let body =
                    if form.is_empty() { Form::default() } else { form.join(" ").parse()? };
                let (name, way) = (name.parse()?, Way::Webhook { url: url.parse()?, body });
                fleet.alerts.push(AlertRule { name, way, ..AlertRule::default() });
                return Ok(None);
            }
            ["remove", name] => return remove(fleet, &item(name)?).map(|()| None),
            ["rehearse"] if item("rehearse").is_err() => {
                rehearse::changed(&self.data, view.before.as_ref(), &self.file())?
            }
            ["test", name] if view.named(fleet, name, "alert").is_ok() => {
                let (_, name) = view.named(fleet, name, "alert")?;
                (self.ask)(&["alert", "test", name.as_str()])?
            }
            ["invite", name] if !name.contains(':') => {
                let name = match view.named(fleet, name, "agent") {
                    Ok((_, name)) => name,
                    Err(error) if name.parse::<u64>().is_ok() => return Err(error),
                    Err(_) => name.parse()?,
                };
                let line = (self.ask)(&[control::INVITE, name.as_str()])?;
                invite::join(self.ask, &self.file(), &name, None, &line)?
            }
            [name] if !name.contains([':', ';', ',']) => {
                match (name, item(name)) {
                    ("n", Err(_)) => view.page += 1,
                    ("p", Err(_)) => view.page = view.page.saturating_sub(1),
                    (_, item) => view.picked = Some(item?),
                }
                return Ok(Some(Edited::Next(None)));
            }
            [key, value] if settings(&fleet.defaults).iter().any(|[name, ..]| name == key) => {
                return Err(format!("whose {key}? Type NAME {key} {value}").into());
            }
            [name, key, ref value @ ..]
                if !text.contains('|')
                    && !key.contains(['.', ':', '='])
                    && (!value.is_empty() || item(name).is_ok()) =>
            {
                return setting(fleet, &item(name)?, &words[1..], text);
            }
            _ => {
                let added = add_line(fleet, text);
                added.map_err(|error| form_of(first).map_or(error, Error::new))?;
                return Ok(None);
            }
        };
        Ok(Some(Edited::Said(said)))
    }
}

impl Editor {
    /// What a name stands for, or a number if the list was shown last. It may have to be of one `kind`.
    fn named(&self, fleet: &Fleet, word: &str, kind: &str) -> Result<Item> {
        let fits = |item: &&Item| kind.is_empty() || item.0 == kind;
        let number = word.parse::<usize>().unwrap_or_default();
        let listed = self.items.get(number.wrapping_sub(1)).filter(|_| self.picked.is_none());
        let (listed, all) = (listed.filter(fits), items_of(fleet));
        let named = all.iter().filter(fits).find(|(_, name)| name.as_str() == word);
        match (listed, named) {
            (Some(listed), Some(named)) if listed != named => {
                Err(format!("{word} is a name, and the number of {}", listed.1).into())
            }
            (Some(item), _) | (None, Some(item)) => Ok(item.clone()),
            (None, None) => {
                let more = if word.contains('.') { "; a new one needs its port, too" } else { "" };
                let unknown = || format!("no target or agent is named {word}{more}");
                Err(form_of(word).unwrap_or_else(unknown).into())
            }
        }
    }
}

/// Changes a setting, given by its name or its number, or asks for the value that is missing in `text`.
fn setting(fleet: &mut Fleet, item: &Item, words: &[&str], text: &str) -> Result<Option<Edited>> {
    let settings = set(&mut in_force(fleet), item, None)?;
    let found = settings.into_iter().find(|[no, key, ..]| words[0] == no || words[0] == key);
    match found {
        Some([_, key, _, now]) if words.len() == 1 => {
            Ok(Some(Edited::Next(Some((format!("{key} [{now}]: "), text.to_string(), false)))))
        }
        found => {
            let key = found.map_or(words[0].to_string(), |[_, key, ..]| key);
            set(fleet, item, Some((&key, &words[1..].join(" ")))).map(|_| None)
        }
    }
}

/// How a command is typed.
fn form_of(verb: &str) -> Option<String> {
    let mut forms = HELP.iter().map(|line| line.trim_start());
    forms.find(|form| form.split(' ').next() == Some(verb)).map(str::to_string)
}

fn items_of(fleet: &Fleet) -> Vec<Item> {
    let targets = fleet.targets.iter().map(|target| ("target", target.name.clone()));
    let agents = fleet.agents.iter().map(|agent| ("agent", agent.name.clone()));
    let alerts = fleet.alerts.iter().map(|rule| ("alert", rule.name.clone()));
    let all = "defaults".parse().map(|name| ("all", name));
    targets.chain(agents).chain(alerts).chain(all).collect()
}

fn in_force(fleet: &Fleet) -> Fleet {
    let mut shown = fleet.clone();
    shown.defaults.settings = fleet.in_force(&FleetTarget::default()).settings;
    shown.targets.iter_mut().for_each(|target| *target = fleet.in_force(target));
    shown
}

/// Changes a setting, if one is given. Returns all: number, key, meaning and value.
fn set(fleet: &mut Fleet, item: &Item, new: Option<(&str, &str)>) -> Result<Vec<[String; 4]>> {
    type New<'n> = Option<(&'n str, &'n str)>;
    fn of<T: Entry>(entry: Option<&mut T>, name: &Name, new: New<'_>) -> Result<Vec<[String; 3]>> {
        let entry = entry.ok_or_else(|| format!("{name} is no longer in the file"))?;
        if let Some((key, value)) = new {
            *entry = changed(entry, key, value)?;
        }
        Ok(settings(entry))
    }
    let name = &item.1;
    let settings = match item.0 {
        "target" => of(fleet.targets.iter_mut().find(|target| target.name == *name), name, new)?,
        "agent" => of(fleet.agents.iter_mut().find(|agent| agent.name == *name), name, new)?,
        "alert" => of(fleet.alerts.iter_mut().find(|rule| rule.name == *name), name, new)?,
        _ => of(Some(&mut fleet.defaults), name, new)?,
    };
    let row = |(no, [key, value, meaning]): (usize, [String; 3])| {
        // The manual has the whole of it.
        let meaning = meaning.split([':', ';', '.']).next().unwrap_or_default().replace('`', "");
        [no.to_string(), key, meaning, value]
    };
    Ok((1..).zip(settings).map(row).collect())
}

/// Removes a target, an agent or an alert, also from the lists of others.
fn remove(fleet: &mut Fleet, item: &Item) -> Result<()> {
    set(fleet, item, None)?;
    let name = &item.1;
    match item.0 {
        "target" => {
            fleet.targets.retain(|target| target.name != *name);
            let parents = fleet.targets.iter_mut().map(|target| &mut target.depends_on);
            let anchors = fleet.agents.iter_mut().map(|agent| &mut agent.anchors);
            parents.chain(anchors).for_each(|names| names.retain(|other| other != name));
        }
        "alert" => fleet.alerts.retain(|rule| rule.name != *name),
        "agent" => drop(fleet.remove_agent(name)?),
        _ => return Err(Error::new("the defaults have to stay")),
    }
    Ok(())
}
