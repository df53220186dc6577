//! Saves an edit to the fleet file, and waits until the manager that uses the file has applied it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::base::error::{Error, ErrorKind, Result};
use crate::base::json::{self, Object};
use crate::base::time_zone::Zone;
use crate::base::{hint, text};
use crate::fleet::{Fleet, FleetTarget, KeyRule, Placements, parse_fleet};
use crate::manager::command::args::{self, fleet_path};
use crate::manager::command::control_client::{self, FLEET_FILE, LOAD, SERVICE_FLEET_FILE};
use crate::manager::command::live::AskManager;
use crate::manager::fleet_file::{self, is_same_file, pins, try_read};
use crate::manager::runtime::Core;
use crate::model::Name;
use crate::sys::cli::{Args, EarlyExit};
use crate::sys::files;

/// The help text of `--json` for commands that edit the fleet file.
pub(super) const JSON: &str = "--json  print what has changed as a JSON document";
/// The number of heartbeat URLs to ask for in one request. The limit keeps requests small.
const URLS_PER_REQUEST: usize = 20;
const PRIVATE_FILE_HINT: &str = "\na secret closes the file to other users; if that includes the \
                                 manager, give the file to the manager's group with chgrp";

/// Runs a command that edits the fleet file, and returns the text to print.
pub(super) type EditCommand = fn(&Args, &FleetEditor<'_>) -> Result<String, EarlyExit>;

/// A fleet file, together with the manager that uses it.
pub(super) struct FleetEditor<'a> {
    pub path: PathBuf,
    /// The data directory, unless this user can't reach it.
    pub data: Option<PathBuf>,
    pub key_rule: KeyRule,
    /// Sends a request to the manager, if one is running with this file.
    pub ask: Option<Box<AskManager<'a>>>,
    pub caller: Caller<'a>,
}

/// Where an edit was typed.
pub(super) enum Caller<'a> {
    /// `service_hint` says how to reach the installed service, if the user may have meant that.
    CommandLine { service_hint: String },
    /// `core` is the manager if it runs in this process, and `zone` is the zone for a new file.
    Menu { core: Option<&'a Arc<Core>>, zone: Option<Zone> },
}

/// The result of an edit.
pub(super) struct Edited<T> {
    pub output: T,
    /// Whether the file has changed.
    pub is_changed: bool,
    /// The content that the edit has replaced, if there was any.
    pub previous: Option<Vec<u8>>,
}

impl FleetEditor<'static> {
    /// Finds the fleet file and the manager that a command line refers to. Fails if there is no
    /// fleet file.
    pub(super) fn open(args: &Args) -> Result<FleetEditor<'static>, EarlyExit> {
        args::check_running_fleet_exists(args)?;
        Ok(FleetEditor::at(args, fleet_path(args)?))
    }

    /// Like [`FleetEditor::open`], but falls back to a new file in the current directory.
    pub(super) fn open_or_create(args: &Args) -> Result<FleetEditor<'static>, EarlyExit> {
        args::check_running_fleet_exists(args)?;
        let path = match fleet_path(args) {
            Err(EarlyExit::Usage(_)) => FLEET_FILE.into(),
            path => path?,
        };
        args::check_not_missed(&path)?;
        let is_lost =
            !files::exists(&path) && !args::last_fleet_path(args).is_some_and(|it| it.is_file());
        let editor = FleetEditor::at(args, path);
        if let Some(warning) = is_lost.then(|| editor.new_fleet_warning()).flatten() {
            fleet_file::print_notice(&format!("warning: {warning}"));
        }
        Ok(editor)
    }

    /// Returns a warning that a new file lacks the targets that a manager loaded last, if it had any.
    fn new_fleet_warning(&self) -> Option<String> {
        let count = Some(self.loaded_fleet()?.targets.len()).filter(|count| *count > 0)?;
        let copy = fleet_file::copy_path(self.data.as_ref()?);
        let command = control_client::recreate_command(&copy, &self.path);
        Some(format!(
            "the last fleet file is missing, so this starts a new fleet without its targets ({count}); to keep them, restore it before the manager starts and overwrites its copy, and repeat this edit: {command}"
        ))
    }

    fn at(args: &Args, path: PathBuf) -> FleetEditor<'static> {
        let data = args::data_dir(args).ok();
        let is_in_use =
            args::running_fleet_path(args).is_some_and(|used| is_same_file(&used, &path));
        let ask = data.clone().filter(|_| is_in_use).map(|data| {
            let ask = move |words: &[&str]| control_client::send_request_or_fail(&data, words);
            Box::new(ask) as Box<AskManager<'static>>
        });
        let service_hint = if args.flag("--config") || path == Path::new(SERVICE_FLEET_FILE) {
            String::new()
        } else {
            control_client::service_hint(&format!(" --config {SERVICE_FLEET_FILE}"))
        };
        let caller = Caller::CommandLine { service_hint };
        FleetEditor { path, data, key_rule: KeyRule::Waived, ask, caller }
    }
}

impl FleetEditor<'_> {
    /// Applies `change` to the file, and returns once the manager, if there is one, has loaded it.
    ///
    /// # Errors
    ///
    /// Fails if `change` does, or if the result is invalid. Some problems are visible only to the
    /// manager, such as a key file that its user can't read, and the edit is then undone.
    pub(super) fn edit<T>(
        &self,
        mut change: impl FnMut(&mut Fleet) -> Result<T>,
    ) -> Result<Edited<T>> {
        let data = self.data.as_deref();
        let mut warnings = BTreeMap::new();
        let (output, revision) = fleet_file::change(&self.path, data, self.key_rule, |fleet| {
            let known = fleet.dependency_warnings();
            let output = change(fleet)?;
            warnings = fleet.dependency_warnings();
            warnings.retain(|dependency, _| !known.contains_key(dependency));
            if let Caller::Menu { zone, .. } = &self.caller {
                set_zone_of_new_file(fleet, &self.path, zone.as_ref());
            }
            Ok(output)
        })?;
        let Some(revision) = revision else {
            self.reload().map_err(|error| format!("{error}\nthe file was not changed"))?;
            return Ok(Edited { output, is_changed: false, previous: None });
        };

        let loaded = match &self.caller {
            Caller::Menu { core: Some(core), .. } => core.load(&self.path),
            _ => self.reload().map(drop),
        };
        let Err(error) = loaded else {
            data.map(fleet_file::discard_previous).transpose()?;
            for warning in warnings.values() {
                fleet_file::print_notice(&format!("warning: {warning}"));
            }
            return Ok(Edited { output, is_changed: true, previous: revision.before });
        };
        if error.kind() != ErrorKind::Unresponsive && revision.undo(&self.path)? {
            if self.reload().is_ok() {
                let hint = if revision.made_private() { PRIVATE_FILE_HINT } else { "" };
                return Err(Error::new(format!(
                    "{error}\nthe manager didn't accept the edit, so nothing was changed{hint}"
                )));
            }
            // The edit isn't the cause, and may be one of several steps that repair the file.
            revision.redo(&self.path)?;
        }
        Err(Error::new(format!("{error}\nthe edit was saved, but the manager hasn't applied it")))
    }

    /// Makes the manager load the file, prints its warnings, and returns the rest of its response.
    pub(super) fn reload(&self) -> Result<String> {
        let mut summary = String::new();
        let Some(ask) = &self.ask else { return Ok(summary) };
        for line in ask(&[LOAD])?.lines() {
            if line.starts_with("warning: ") {
                fleet_file::print_notice(line);
            } else {
                summary += &format!("{line}\n");
            }
        }
        Ok(summary)
    }

    /// Returns the placements with which the manager will assign new targets of `fleet`.
    pub(super) fn placements(&self, fleet: &Fleet) -> Placements {
        let file = self.data.as_deref().map(pins::file);
        let saved = file.and_then(|file| try_read(file.path()));
        pins::foresee(&saved.unwrap_or_default(), fleet)
    }

    /// Returns the fleet that a manager loaded last, if there is one.
    pub(super) fn loaded_fleet(&self) -> Option<Fleet> {
        let copy = try_read(&fleet_file::copy_path(self.data.as_ref()?))?;
        parse_fleet(&copy, KeyRule::Waived).ok()
    }

    /// Returns the lines that give the URLs of `heartbeats`, or that say how to get them.
    pub(super) fn heartbeat_urls(&self, heartbeats: &[Name]) -> Result<String> {
        match &self.ask {
            Some(ask) => heartbeat_urls(heartbeats, ask),
            None if heartbeats.is_empty() => Ok(String::new()),
            None => Ok(format!(
                "a heartbeat needs --http IP:PORT on the manager or its agent; \
                        {} then prints the URL\n",
                hint::manager("status NAME")
            )),
        }
    }

    /// Returns the line that tells the user of `add` whether the targets are being monitored.
    pub(super) fn describe_monitoring(&self, is_changed: bool) -> String {
        match (&self.caller, self.manager_dir()) {
            (Caller::Menu { .. }, _) => self.describe_saving(is_changed),
            (_, Some(data)) => format!("monitored by the manager on {data}\n"),
            (Caller::CommandLine { service_hint }, None) => format!(
                "not monitored yet: start a manager with {}{service_hint}\n",
                control_client::start_command(&self.path)
            ),
        }
    }

    /// Returns the line that says whether an edit was saved, and whether it is in effect.
    pub(super) fn describe_saving(&self, is_changed: bool) -> String {
        let path = self.path.display();
        match (&self.caller, self.manager_dir()) {
            (Caller::Menu { .. }, _) if is_changed => format!("Saved {path}.\n"),
            (Caller::Menu { .. }, _) => "Nothing has changed.\n".to_string(),
            _ if !is_changed => format!("{path}: nothing has changed\n"),
            (_, Some(data)) => format!("{path}: saved, and applied by the manager on {data}\n"),
            (Caller::CommandLine { service_hint }, None) => {
                format!("{path}: saved; no manager is running with this file{service_hint}\n")
            }
        }
    }

    fn manager_dir(&self) -> Option<String> {
        let data = self.data.as_ref().filter(|_| self.ask.is_some())?;
        Some(files::display_path(data).to_string())
    }

    /// Returns the JSON document of an edit, to which `fill` adds the command's own members.
    pub(super) fn document(&self, is_changed: bool, fill: impl FnOnce(&mut Object<'_>)) -> String {
        json::document(|o| {
            o.field("changed", &is_changed)
                .str("file", &self.path.to_string_lossy())
                .field("applied", &self.ask.is_some());
            fill(o);
        })
    }
}

/// Gives `fleet` the time zone `zone` if it is about to become a new file, and has none yet.
pub(super) fn set_zone_of_new_file(fleet: &mut Fleet, path: &Path, zone: Option<&Zone>) {
    if fleet.zone.is_none() && !files::exists(path) && *fleet != Fleet::default() {
        fleet.zone = zone.cloned();
    }
}

/// Asks the manager for the URLs of `heartbeats`, and returns a line for each.
pub(super) fn heartbeat_urls(heartbeats: &[Name], ask: &AskManager) -> Result<String> {
    let mut lines = String::new();
    for names in heartbeats.chunks(URLS_PER_REQUEST) {
        let mut request = vec![control_client::HEARTBEAT_URLS];
        request.extend(names.iter().map(Name::as_str));
        lines += &ask(&request)?;
    }
    Ok(lines)
}

/// Returns the names of the heartbeats among `targets`.
pub(super) fn heartbeat_names(targets: &[FleetTarget]) -> Vec<Name> {
    let heartbeats = targets.iter().filter(|target| target.kind.is_heartbeat());
    heartbeats.map(|target| target.name.clone()).collect()
}

/// Joins lines that may contain outside text, and ends each with a newline.
pub(super) fn escaped_lines(lines: impl IntoIterator<Item = String>) -> String {
    lines.into_iter().map(|line| format!("{}\n", text::escape(&line))).collect()
}
