//! `tcpmon-manager rehearse`: replays the history to show which alerts a fleet file would have sent.
//!
//! The command sends nothing, and works without agents or a running manager.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::json::{self, Field, object_fields};
use crate::base::text;
use crate::fleet::{Fleet, KeyRule};
use crate::manager::alerts::rehearse::run;
use crate::manager::command::args::{
    CONFIG_IN_USE, DATA, JSON, SINCE, UNTIL, data_dir, fleet_path, period,
};
use crate::manager::command::zone::{ZONE, requested_zone};
use crate::manager::fleet_file::{self, absolute_path};
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::sys::cli::{Args, EarlyExit, Program};
use crate::sys::clock;
use crate::sys::files::FileOperation;
use crate::sys::files::zoneinfo::ZoneLoader;

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager rehearse",
    about: "Shows which alerts a fleet file would have sent for the recorded results, without \
            sending any.",
    usage: &[
        "tcpmon-manager rehearse [FILE] [--since WHEN] [--until WHEN] [--zone ZONE] [--json] [--config FILE] [--data DIR]",
    ],
    opts: &[SINCE, UNTIL, ZONE, CONFIG_IN_USE, DATA, JSON],
    more: "The rules in FILE are compared with the current rules. Without FILE, only the current \
           rules are replayed.",
    positionals_max: 1,
};

/// The operation that replays past results against the alert rules. It runs as the owner of the
/// data directory, and takes a serialized `RehearsalRequest` as input.
pub const REHEARSE: FileOperation = FileOperation("@rehearse", |data, input| {
    let request: RehearsalRequest = json::decode(input)?;
    Ok(Some(request.execute(data)?.into_bytes()))
});

/// Length of the period that the menu's `rehearse` command replays.
const MENU_PERIOD: Duration = Duration::from_hours(7 * 24);

/// The parameters of a rehearsal, which replays past results against alert rules.
///
/// A fleet file that is used for comparison is passed as text rather than by path. The replay runs
/// as the data directory's owner, who may not be able to read root's files.
#[derive(Default)]
struct RehearsalRequest {
    since: Wall,
    until: Wall,
    /// The time zone for the output, or `None` to use the fleet's.
    zone: Option<String>,
    json: bool,
    /// The absolute path of the current fleet file.
    path: String,
    /// The contents of the fleet file before the user's edits in the interactive menu, if any.
    before: Option<String>,
    /// The name and contents of a fleet file to compare with the current one.
    file: Option<(String, String)>,
}

object_fields!(RehearsalRequest: since, until, zone, json, path, before, file);

/// Runs the `rehearse` command. The replay itself runs as the data directory's owner.
pub fn command(args: &Args) -> Result<String, EarlyExit> {
    let path = absolute_path(&fleet_path(args)?);
    let zone = match requested_zone(args)? {
        Some(zone) => zone,
        None => fleet_file::read(&path)?.zone_of(None),
    };
    let (since, until) = period(args, clock::wall(), &zone)?;
    let read =
        |name: &String| fleet_file::read(name.as_ref()).map(|it| (name.clone(), it.to_json()));
    let file = args.positionals().first().map(read).transpose()?;
    let request = RehearsalRequest {
        since,
        until,
        zone: args.get("--zone").map(str::to_string),
        json: args.flag("--json"),
        path: path.display().to_string(),
        before: None,
        file,
    };
    Ok(request.execute_as_owner(&data_dir(args)?)?)
}

/// Describes the alerts that the fleet file at `path` would have triggered in the past week. If an
/// earlier version of the fleet is given in `before`, compares the alerts of the two versions.
pub fn rehearse_edits(data: &Path, before: Option<&Fleet>, path: &Path) -> Result<String> {
    let until = clock::wall();
    let request = RehearsalRequest {
        since: until.before(MENU_PERIOD),
        until,
        path: absolute_path(path).display().to_string(),
        before: before.map(Fleet::to_json),
        ..RehearsalRequest::default()
    };
    request.execute_as_owner(data)
}

impl RehearsalRequest {
    fn execute_as_owner(&self, data: &Path) -> Result<String> {
        let output = REHEARSE.run(data, self.json().as_bytes())?.unwrap_or_default();
        Ok(text::escape_lines(&String::from_utf8_lossy(&output)))
    }

    /// Replays the history in `data` against two sets of alert rules, the baseline and the
    /// candidate, and returns the result as text or JSON. Each set defaults to the rules in the
    /// current fleet file. Fails if neither set has an alert receiver.
    fn execute(&self, data: &Path) -> Result<String> {
        let now = clock::wall();
        let current = fleet_file::read_with_catalogue(data, Path::new(&self.path), now)?;
        let zone = match &self.zone {
            Some(name) => ZoneLoader::default().load(name)?,
            None => current.zone_of(None),
        };
        let mut baseline = self.parse_or(self.before.as_deref(), &current)?;
        let mut candidate = self.parse_or(self.file.as_ref().map(|(_, text)| &**text), &current)?;
        if baseline.alerts.is_empty() && candidate.alerts.is_empty() {
            return Err(Error::new("nobody gets alerts: the fleet file has no \"alerts\""));
        }
        // Treat each fleet's current rules as if they had been in effect for the whole period.
        for fleet in [&mut baseline, &mut candidate] {
            fleet.catalogue = Arc::new(current.catalogue.updated(fleet, now).with_current_rules());
        }

        let rehearsal =
            run(data, &baseline, &candidate, Span { from: self.since, until: self.until })?;
        if self.json {
            return Ok(rehearsal.json());
        }
        let titles = match (&self.before, &self.file) {
            (Some(_), _) => Some(("the changed rules", ["BEFORE", "NOW"])),
            (None, Some((name, _))) => Some((name.as_str(), ["NOW", "WITH FILE"])),
            (None, None) => None,
        };
        Ok(rehearsal.text(titles, &zone))
    }

    /// Parses `text` as a fleet file, or returns a copy of `default` if there is no text.
    fn parse_or(&self, text: Option<&str>, default: &Fleet) -> Result<Fleet> {
        let Some(text) = text else { return Ok(default.clone()) };
        fleet_file::parse_and_check(text.as_bytes(), Path::new(&self.path), KeyRule::Waived)
    }
}
