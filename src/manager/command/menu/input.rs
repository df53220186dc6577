//! Translates a line that was typed under "view and modify" into a request.
//!
//! A line is a command, as on the command line, or one of the menu's short forms. Each short form
//! stands for a command, and has no rules of its own.

use std::net::Ipv4Addr;

use super::commands::{find_program, refuse_synonym, split_words};
use super::mail::NewMailReceiver;
use super::screen::{all_entries, listed_name, numbered_settings};
use crate::base::error::{Error, Result};
use crate::base::json;
use crate::base::text::redact::redact_input;
use crate::base::text::{Join, closest_match, is_digits};
use crate::fleet::edit::{Section, Selector, Setting, SettingRow, has_key, is_target_key};
use crate::fleet::{Fleet, naming};
use crate::manager::command::add::{ADD, is_setting};
use crate::manager::command::set::address_with_port;
use crate::model::Name;

pub(super) const HELP: &[&str] = &[
    "  NAME                   show and change its settings",
    "  NAME SETTING VALUE     such as: web interval 30s, web port 80, tv alerts false",
    "  NAME name NEW          rename it",
    "  NAME=HOST:PORT         add a target; without :PORT, the host is pinged",
    "  NAME=URL --set ...     with settings, such as: --set status=200 --set body=ok",
    "  list                   show the list or the settings again",
    "  remove NAME            remove a target, an agent, an alert or a window",
    "  invite NAME            let an agent join",
    "  agent NAME HOST:PORT   add an agent that the manager connects to",
    "  alert NAME URL [FORM]  such as: alert phone https://ntfy.sh/my-topic",
    "  alert NAME URL TO      e-mail: alert ops smtps://USER@HOST ops@example.org",
    "  test NAME              send a test message to an alert's receiver",
    "  maintenance NAME WHEN  add a window, such as: maintenance db Sun 02:00-04:00",
    "  rehearse               compare a week's alerts under the old and new rules",
    "  COMMAND ...            such as set, pause, silence or status; see set --help",
];

/// Words that people try in place of the key `address`.
const ADDRESS_SYNONYMS: [&str; 3] = ["url", "host", "ip"];
/// The length from which a word that resembles a key is taken for a typo. Shorter names resemble
/// keys by chance, as `nas` does `was`.
const TYPO_LEN_MIN: usize = 5;

/// What a line of input asks for.
pub(super) enum Request {
    /// Run this command line.
    Command(Vec<String>),
    Set(Selector, Vec<Setting>),
    /// Ask for the new value of this setting.
    AskValue(Selector, SettingRow),
    Open(Selector),
    AddMailReceiver(Box<NewMailReceiver>),
    TestAlert(String),
    Rehearse,
    Refresh,
    NextPage,
    PreviousPage,
}

/// What the user is looking at.
pub(super) struct View<'a> {
    pub fleet: &'a Fleet,
    /// The entries as they were last listed. Numbers refer to this list, even if another process
    /// has changed the file since then. It is empty on a terminal, where entries have no numbers.
    pub listed: &'a [Selector],
    /// The entry whose settings are shown, or `None` while the list is shown.
    pub selected: Option<&'a Selector>,
}

impl View<'_> {
    pub(super) fn parse(&self, line: &str) -> Result<Request> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let first = words.first().copied().unwrap_or_default();
        // `urgent` could name a new target before it became a key, and no address is a value of it.
        if let Some(("urgent", rest)) = line.split_once([' ', '=']) {
            let rest = rest.trim();
            if rest.contains(['.', ':']) && !rest.contains([' ', '=']) {
                return add_command(line).map(Request::Command);
            }
        }
        if let Some(entry) = self.selected {
            // `status` is both a key and a command, and only the command is followed by a name.
            let is_command = find_program(first).is_some()
                && words.get(1).is_some_and(|word| word.starts_with("--") || self.is_entry(word));
            if is_digits(first) || (self.is_key(entry, first) && !is_command) {
                return self.parse_setting(entry, line);
            }
        }

        // The user's file may call a target `Web Server`, which is only its title.
        let titled = self.fleet.targets.iter().find(|it| {
            it.title.as_deref() == Some(line) && it.name.as_str() == naming::sanitize(line)
        });
        if let Some(target) = titled.filter(|_| self.listed.is_empty()) {
            return Ok(Request::Open(Selector::new(Section::Target, &target.name)));
        }

        // An entry takes precedence over a command with the same name, unless arguments follow.
        let entry = self.find(first);
        match (&words[1.min(words.len())..], &entry) {
            ([], Ok(entry)) => return Ok(Request::Open(entry.clone())),
            ([key, ..], Ok(entry)) if self.is_key(entry, key) => {
                return self.parse_setting(entry, after_first_word(line));
            }
            _ => {}
        }
        if let Some(request) = self.parse_short_form(&words)? {
            return Ok(request);
        }
        if find_program(first).is_some() {
            return Ok(Request::Command(self.resolve_entries(split_words(line)?)?));
        }
        // A new target may have such a name too, but then an address follows.
        let has_address =
            words.iter().skip(1).any(|word| !self.is_entry(word) && word.contains(['.', ':']));
        if entry.is_err() && !has_address {
            refuse_synonym(first)?;
        }

        if let Some(selected) = self.selected.filter(|_| entry.is_err())
            && self.is_mistyped_setting(selected, line)
        {
            return self.parse_setting(selected, line);
        }

        match words[..] {
            [name] if !name.contains([':', ';', ',', '=']) => entry.map(Request::Open),
            [setting, ..] if is_setting(setting) => {
                Err(Error::new("the name is missing: type NAME KEY=VALUE"))
            }
            [key, value] if self.is_key(&Selector::new(Section::Defaults, "defaults"), key) => {
                Err(format!("the name is missing: type NAME {key} {value}").into())
            }
            [_, key, ref value @ ..]
                if !line.contains('|')
                    && (entry.is_ok() || !first.contains([':', '=']))
                    && !key.contains(['.', ':', '='])
                    && (!value.is_empty() || entry.is_ok()) =>
            {
                self.parse_setting(&entry?, after_first_word(line))
            }
            _ if has_settings(&words) => self.parse_setting(&entry?, after_first_word(line)),
            _ => {
                require_target(line)?;
                add_command(line).map(Request::Command)
            }
        }
    }

    fn parse_short_form(&self, words: &[&str]) -> Result<Option<Request>> {
        if let Some(receiver) = NewMailReceiver::parse(words) {
            self.require_unused(Section::Alert, words[1])?;
            return Ok(Some(Request::AddMailReceiver(Box::new(receiver?))));
        }
        Ok(Some(match *words {
            ["n" | "more"] => Request::NextPage,
            ["list"] => Request::Refresh,
            ["p"] => Request::PreviousPage,
            ["rehearse"] => Request::Rehearse,
            ["agent", name, address] => {
                let agent = self.require_unused(Section::Agent, name)?;
                Request::Set(agent, vec![Setting::new("address", address)])
            }
            ["alert", name, url, ref form @ ..] if url.contains("://") || url.starts_with("${") => {
                let mut settings = vec![Setting::new("webhook", url)];
                if !form.is_empty() {
                    settings.push(Setting::new("body", &form.join(" ")));
                }
                Request::Set(self.require_unused(Section::Alert, name)?, settings)
            }
            ["test", name] | ["alert", "test", name]
                if self.find_in(name, Section::Alert).is_ok() =>
            {
                Request::TestAlert(self.find_in(name, Section::Alert)?.name)
            }
            ["alert", "test" | "--help", ..] => return Ok(None),
            ["test", address] if address.contains([':', '.']) => return Ok(None),
            [verb @ ("agent" | "alert" | "test"), ..] => {
                let mut lines = HELP.iter().map(|line| line.trim_start());
                return Err(Error::new(lines.find(|line| line.starts_with(verb)).unwrap_or(verb)));
            }
            _ => return Ok(None),
        }))
    }

    /// Parses `KEY VALUE`, `NUMBER VALUE`, a key or number alone, or `KEY=VALUE...`.
    fn parse_setting(&self, entry: &Selector, text: &str) -> Result<Request> {
        let first = text.split_whitespace().next().unwrap_or_default();
        if first.contains('=') {
            return self.set_request(entry, Setting::parse_all(&split_words(text)?)?);
        }
        let mut rows = (1..).zip(numbered_settings(entry.section, &self.rows(entry)?));
        let row =
            rows.find(|(number, row): &(usize, _)| row.key == first || number.to_string() == first);
        let value = after_first_word(text);
        let key = match row {
            Some((_, row)) if value.is_empty() => return Ok(Request::AskValue(entry.clone(), row)),
            Some((_, row)) => row.key,
            None if is_digits(first) => {
                return Err(format!("no setting has the number {first}").into());
            }
            None if value.is_empty() && self.is_key(entry, first) => {
                return Err(format!("the value is missing: type {first} VALUE").into());
            }
            None => first.to_string(),
        };
        self.set_request(entry, vec![typed_setting(&key, value)])
    }

    /// Returns the request for `settings`, in which `port` stands for that part of the address.
    fn set_request(&self, entry: &Selector, mut settings: Vec<Setting>) -> Result<Request> {
        let synonym = settings.iter().find(|setting| ADDRESS_SYNONYMS.contains(&&*setting.key));
        if let Some(Setting { key, .. }) = synonym.filter(|_| entry.section == Section::Target) {
            return Err(format!("unknown key \"{key}\": did you mean address?").into());
        }
        let sets_address = has_key(&settings, "address");
        for setting in settings.iter_mut().filter(|setting| setting.key == "port") {
            if sets_address {
                return Err(Error::new("the port is part of the address: type address=HOST:PORT"));
            }
            let address = address_with_port(entry, &self.rows(entry)?, &setting.value)?;
            *setting = Setting::new("address", &address);
        }
        Ok(Request::Set(entry.clone(), settings))
    }

    /// Replaces the numbers and listed names in a command line with what the command expects.
    fn resolve_entries(&self, mut words: Vec<String>) -> Result<Vec<String>> {
        let command = words[0].clone();
        let count = match &*command {
            "remove" | "pause" | "resume" => words.len(),
            "set" | "maintenance" | "status" | "invite" | "revoke" => 1,
            _ => 0,
        };
        let mut resolved = Vec::new();
        for (position, word) in words.drain(..).enumerate() {
            let is_reference = is_digits(&word) || (command == "remove" && self.is_entry(&word));
            if !(1..=count).contains(&position) || !is_reference {
                resolved.push(word);
                continue;
            }
            let entry = self.find(&word)?;
            let text = match (&*command, entry.section) {
                ("invite" | "revoke", Section::Agent) => entry.name,
                ("set", Section::Fleet) => "--fleet".to_string(),
                ("remove", Section::Group) if word != entry.to_string() => {
                    return Err(
                        format!("to remove the targets of a group, type remove {entry}").into()
                    );
                }
                ("invite" | "revoke", _) | (_, Section::Defaults | Section::Fleet) => {
                    return Err(format!("{command} doesn't apply to {entry}").into());
                }
                // A name that starts with a dash would be taken for an option.
                _ if entry.name.starts_with('-') && !resolved.iter().any(|word| word == "--") => {
                    resolved.push("--".to_string());
                    entry.to_string()
                }
                _ => entry.to_string(),
            };
            resolved.push(text);
        }
        Ok(resolved)
    }

    fn rows(&self, entry: &Selector) -> Result<Vec<SettingRow>> {
        Ok(self.fleet.setting_rows(entry.section, self.position(entry)?))
    }

    /// Returns the position of an entry in its section.
    pub(super) fn position(&self, entry: &Selector) -> Result<usize> {
        let position = self.fleet.names(entry.section).iter().position(|name| *name == entry.name);
        position.ok_or_else(|| format!("{} is no longer in the file", listed_name(entry)).into())
    }

    /// Returns whether `word` starts with a key of `entry`, as `slow`, `slow=1s` and `json.ok` do.
    fn is_key(&self, entry: &Selector, word: &str) -> bool {
        let key = word.split('=').next().unwrap_or_default();
        let map =
            key.split('.').next().filter(|map| matches!(*map, "headers" | "json" | "json_tests"));
        let rows = self.rows(entry).unwrap_or_default();
        rows.iter().any(|row| row.key == map.unwrap_or(key))
    }

    /// Returns whether a line that was typed below the settings of `entry` is meant as a setting,
    /// although it starts with no key. Only a line with an address can be a new target.
    fn is_mistyped_setting(&self, entry: &Selector, line: &str) -> bool {
        let is_separator = |c: char| c.is_whitespace() || "=,;|".contains(c);
        let key = line.split(is_separator).next().unwrap_or_default();
        if key.is_empty() || key == line {
            return false;
        }
        let is_address = |word: &str| word.contains(':') || word.parse::<Ipv4Addr>().is_ok();
        let rows = self.rows(entry).unwrap_or_default();
        let resembles_key = key.len() >= TYPO_LEN_MIN
            && closest_match(key, rows.iter().map(|row| row.key.as_str())).is_some();
        resembles_key
            || ADDRESS_SYNONYMS.contains(&key)
            || !line.split(is_separator).any(is_address)
    }

    fn is_entry(&self, word: &str) -> bool {
        !is_digits(word) && self.find(word).is_ok()
    }

    fn require_unused(&self, section: Section, name: &str) -> Result<Selector> {
        let entry = Selector::new(section, name.parse::<Name>()?);
        if self.position(&entry).is_ok() {
            return Err(format!(
                "{entry} already exists; to change it, type set {entry} KEY=VALUE"
            )
            .into());
        }
        Ok(entry)
    }

    fn find(&self, word: &str) -> Result<Selector> {
        self.find_where(word, |_| true)
    }

    fn find_in(&self, word: &str, section: Section) -> Result<Selector> {
        self.find_where(word, |entry| entry.section == section)
    }

    /// Finds an entry by its name or, while the list is shown, by its number.
    fn find_where(&self, word: &str, is_wanted: impl Fn(&Selector) -> bool) -> Result<Selector> {
        let by_number = match word.parse::<usize>() {
            Ok(number @ 1..) if self.selected.is_none() => {
                self.listed.get(number - 1).filter(|entry| is_wanted(entry))
            }
            _ => None,
        };
        let mut entries = all_entries(self.fleet).into_iter().filter(&is_wanted);
        let by_name = entries.find(|entry| listed_name(entry) == word || entry.to_string() == word);
        match (by_number, by_name) {
            (Some(numbered), Some(named)) if *numbered != named => {
                Err(format!("{word} is both a name and the number of {numbered}").into())
            }
            (Some(entry), _) => self.position(entry).map(|_| entry.clone()),
            (None, Some(entry)) => Ok(entry),
            (None, None) if is_digits(word) && self.listed.is_empty() => {
                Err(format!("nothing is named {word}; type a name from the list").into())
            }
            (None, None) if is_digits(word) => Err(format!("nothing has the number {word}").into()),
            (None, None) if word.contains('.') => Err(format!(
                "no target is named {}; to add one, type NAME=HOST",
                redact_input(word)
            )
            .into()),
            (None, None) => Err(self.fleet.no_match_message(word).into()),
        }
    }
}

/// Converts a value that was typed after a key and a space. It needs no quotes, and `-` stands for
/// the default.
pub(super) fn typed_setting(key: &str, text: &str) -> Setting {
    let parsed = json::parse(text.as_bytes()).ok();
    let unquoted = parsed.and_then(|value| value.str()).filter(|_| !key.starts_with("json"));
    let unquoted = unquoted.as_deref().or_else(|| text.strip_circumfix('\'', '\''));
    match unquoted.unwrap_or(text) {
        "-" => Setting::new(key, ""),
        // A command line is typed with spaces between its arguments.
        _ if key == "run" && parsed.is_none() && !text.contains(',') => {
            Setting::new(key, &text.split_whitespace().join(","))
        }
        value => Setting::new(key, value),
    }
}

/// Fails if `line` is unlikely to be meant as a new target, because it begins with a number from a
/// menu or contains settings.
pub(super) fn require_target(line: &str) -> Result<()> {
    let first = line.split(|c: char| c.is_whitespace() || "=,;|".contains(c)).next();
    let first = first.unwrap_or_default().trim_end_matches(['.', ')', ':']);
    if is_digits(first) {
        return Err(format!(
            "a line that begins with a number adds no target; for a target with that name, type add {first}=HOST:PORT"
        )
        .into());
    }
    if first != "add" && has_settings(&line.split_whitespace().collect::<Vec<_>>()) {
        return Err(Error::new(
            "expected NAME=HOST:PORT; settings and commands come after this step",
        ));
    }
    Ok(())
}

/// Returns the command that adds the targets in `line`, with any options that follow them.
pub(super) fn add_command(line: &str) -> Result<Vec<String>> {
    let (targets, options) = line.split_at(find_add_option(line).unwrap_or(line.len()));
    // `add` recognises a setting that lacks its `--set` only after a target.
    let mut words = vec!["add".to_string(), targets.trim_end().to_string()];
    words.extend(split_words(options)?);
    if options.is_empty() {
        // A pasted line may start with a dash.
        words.insert(1, "--".to_string());
    }
    Ok(words)
}

pub(super) fn has_add_option(line: &str) -> bool {
    find_add_option(line).is_some()
}

/// Returns the position in `line` at which the options of `add` begin.
fn find_add_option(line: &str) -> Option<usize> {
    ADD.options().filter_map(|option| line.find(&format!(" {}", option.name))).min()
}

fn after_first_word(line: &str) -> &str {
    line.trim().split_once(char::is_whitespace).map_or("", |(_, rest)| rest.trim_start())
}

/// Returns whether a line is a name followed by `KEY=VALUE`, as opposed to a new target whose name
/// has several words. A misspelled name or command must not create a target.
fn has_settings(words: &[&str]) -> bool {
    let Some((first, rest)) = words.split_first() else { return false };
    let before_options = rest.iter().take_while(|word| ADD.options().all(|it| it.name != **word));
    let mut pairs = before_options.filter_map(|word| word.split_once('='));
    let is_pair = |(key, value): (&str, &str)| {
        let is_key = !key.is_empty() && !key.contains([':', '/']);
        is_key && (is_target_key(key) || !value.contains(':') || is_digits(first))
    };
    !first.contains([':', '=']) && pairs.any(is_pair)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn urgent_names_a_new_target_if_an_address_follows() {
        let fleet = Fleet::default();
        let view = View { fleet: &fleet, listed: &[], selected: None };
        for (line, is_added) in
            [("urgent h:1", true), ("urgent 10.0.0.7", true), ("urgent false", false)]
        {
            assert_eq!(matches!(view.parse(line), Ok(Request::Command(_))), is_added, "{line}");
        }
    }

    #[test]
    fn a_port_is_set_as_part_of_the_address() {
        let text = r#"{"agents": [{"name": "pi", "address": "127.0.0.1:1"}],
            "targets": ["nas h:445", "wiki https://[fd00::7]/a", "tv ping://h",
                "names dns://10.0.0.1/example.org", "job heartbeat:1d"]}"#;
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        let nas = Selector::new(Section::Target, "nas");
        for (selected, line, expected) in [
            (None, "nas port 8080", "address=h:8080"),
            (None, "nas port=8080 slow=1s", "address=h:8080"),
            (Some(&nas), "port 8080", "address=h:8080"),
            (Some(&nas), "port=8080", "address=h:8080"),
            (None, "wiki port 8443", "address=[fd00::7]:8443"),
            (None, "tv port 80", "address=h:80"),
            (None, "names port 54", "address=dns://10.0.0.1:54/example.org"),
            (None, "pi port 2", "address=127.0.0.1:2"),
            (None, "job port 80", "job has no setting for a port"),
            (None, "nas port", "port: expected a number"),
            (None, "nas port 0", "port: expected a number"),
            (None, "nas port 65536", "port: expected a number"),
            (None, "nas address=i:1 port=2", "the port is part of the address"),
            (None, "nas ip 10.0.0.9", "unknown key \"ip\": did you mean address?"),
            (None, "port=h:80", "another request"),
        ] {
            let view = View { fleet: &fleet, listed: &[], selected };
            let found = match view.parse(line) {
                Ok(Request::Set(_, set)) => format!("{}={}", set[0].key, set[0].value),
                Ok(_) => "another request".to_string(),
                Err(error) => error.to_string(),
            };
            assert!(found.starts_with(expected), "{line}: {found}");
        }
    }
}
