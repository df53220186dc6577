//! `tcpmon-manager rehearse`: what alerts the rules of a fleet file would have sent in the past. It needs
//! no agent and no running manager, and sends nothing.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::cli::{Args, Fail, Program};
use crate::clock;
use crate::config::{Fleet, KeyRule};
use crate::error::{Error, Result};
use crate::files::Deed;
use crate::json::{self, Field, object_fields};
use crate::manager::alerts::rehearse::run;
use crate::manager::command::args::{
    CONFIG_IN_USE, DATA, JSON, SINCE, UNTIL, data, fleet_path, period,
};
use crate::manager::fleet_file::{self, whole};
use crate::model::Wall;
use crate::muted::Span;
use crate::text;

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager rehearse",
    about: "Tells which alerts a fleet file would have sent for the recorded results. Sends nothing.",
    usage: &[
        "tcpmon-manager rehearse [FILE] [--since WHEN] [--until WHEN] [--json] [--config FILE]\n  [--data DIR]",
    ],
    opts: &[SINCE, UNTIL, CONFIG_IN_USE, DATA, JSON],
    more: "\
It compares the rules of FILE with those in force. Without FILE, it tells what these would have sent.",
    free_max: 1,
};

pub const REHEARSE: Deed = Deed("@rehearse", |data, question| {
    let question = json::parse(question).map_err(|error| error.to_string());
    let question = question.and_then(|value| Question::read(&value)).map_err(Error::new)?;
    question.answer(data).map(|text| Some(text.into_bytes()))
});

/// How far back the menu looks.
const MENU_LOOKS: Duration = Duration::from_secs(7 * 86_400);

/// What is asked of the owner of the data directory, who may not be able to read a file of root's.
struct Question {
    since: Wall,
    until: Wall,
    json: bool,
    path: String,
    /// What it held before it was changed.
    before: Option<String>,
    /// Another one, and its name.
    file: Option<(String, String)>,
}

object_fields!(Question: since, until, json, path, before, file);

pub fn command(args: &Args) -> Result<String, Fail> {
    let (since, until) = period(args, clock::wall())?;
    let path = whole(&fleet_path(args)?).display().to_string();
    let file = match args.free().first() {
        Some(name) => Some((name.clone(), fleet_file::read(Path::new(name))?.to_json())),
        None => None,
    };
    let question = Question { since, until, json: args.flag("--json"), path, before: None, file };
    Ok(question.ask(&data(args)?)?)
}

/// Compares the rules `before` changes, if there were any, with those of the fleet file now.
pub fn changed(data: &Path, before: Option<&Fleet>, path: &Path) -> Result<String> {
    let until = clock::wall();
    let path = whole(path).display().to_string();
    let (since, before) = (until.before(MENU_LOOKS), before.map(Fleet::to_json));
    Question { since, until, json: false, path, before, file: None }.ask(data)
}

impl Question {
    fn ask(&self, data: &Path) -> Result<String> {
        let answer = REHEARSE.on(data, self.json().as_bytes())?.unwrap_or_default();
        Ok(text::escape_lines(&String::from_utf8_lossy(&answer)))
    }

    fn answer(&self, data: &Path) -> Result<String> {
        let path = Path::new(&self.path);
        let now = fleet_file::in_force(data, path, clock::wall())?;
        // One set of rules holds all the time.
        let edits = Arc::new(now.edits.only_names());
        let rules = |text: Option<&String>| -> Result<Fleet> {
            let other = |text: &String| fleet_file::checked(text.as_bytes(), path, KeyRule::Waived);
            let fleet = text.map_or_else(|| Ok(now.clone()), other)?;
            Ok(Fleet { edits: Arc::clone(&edits), ..fleet })
        };
        let in_force = rules(self.before.as_ref())?;
        let other = rules(self.file.as_ref().map(|(_, text)| text))?;
        if in_force.alerts.is_empty() && other.alerts.is_empty() {
            return Err(Error::new("nobody gets alerts: the fleet file has no \"alerts\""));
        }
        let rehearsal = run(data, &in_force, &other, Span { from: self.since, until: self.until })?;
        let changed = self.before.as_ref().map(|_| ("the changed rules", ["BEFORE", "NOW"]));
        let file = self.file.as_ref().map(|(name, _)| (&**name, ["NOW", "WITH FILE"]));
        let titles = changed.or(file);
        Ok(if self.json { rehearsal.json() } else { rehearsal.text(titles) })
    }
}
