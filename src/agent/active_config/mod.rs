//! The configuration in force, its owner, and its copy on disk for the next start. Always: a
//! configuration is saved before it is in force. `--allow` and `--deny` are checked when one is
//! offered. A saved one is used even if new rules forbid some of its targets: only these fail.

use std::path::{Path, PathBuf};

use crate::base::error::Result;
use crate::base::json::{self, Field};
use crate::base::units::{Reach, timestamp};
use crate::model::config::AGENT_CONFIG_BYTES_MAX;
use crate::model::config::{self, Problem};
use crate::model::{Id, Revision, Target, Wall};
use crate::sys::files;
use crate::sys::log::{self, LogLimit};

/// The revision's line adds this much at most to the kept file.
const REVISION_BYTES_MAX: usize = 1024;

/// Whether an offered configuration replaces the `current` one: not if it is in force already. Errors: why it is
/// refused.
fn replaces(
    current: Option<&Revision>,
    since: Option<Wall>,
    offered: &Revision,
    take_over: bool,
) -> Result<bool, String> {
    let Some(current) = current else {
        return Ok(true);
    };
    if take_over || current.hash == offered.hash {
        return Ok(current.hash != offered.hash);
    }
    if current.owner != offered.owner {
        // Two managers may have the same name.
        let (owner, id) = (&current.owner_name, current.owner);
        let since = since.map(|since| format!(", since {}", timestamp(since)));
        let since = since.unwrap_or_default();
        return Err(format!(
            "the configuration belongs to manager {owner} ({id}){since}; --take-over replaces it"
        ));
    }
    if offered.counter <= current.counter {
        return Err(format!(
            "revision {} is not newer than {}, which is in force (a manager restored from a backup?); --take-over replaces it",
            offered.counter, current.counter
        ));
    }
    Ok(true)
}

/// The configuration in force and its file.
#[derive(Debug)]
pub struct InForce {
    path: PathBuf,
    reach: Reach,
    pub revision: Option<Revision>,
    /// Its owner has no targets for this agent.
    is_empty: bool,
    /// Log lines about rejected configurations.
    pub rejected: LogLimit,
}

impl InForce {
    /// Reads the last good configuration kept in `dir`, and its targets. A file that
    /// can't be used is logged and kept; there are no targets then. What is offered
    /// later has to lie within `reach`.
    pub fn open(dir: &Path, reach: Reach) -> (InForce, Vec<Target>) {
        let path = dir.join("config.jsonl");
        let (revision, targets) = match files::stamp(&path).map(|_| read(&path)) {
            None => (None, Vec::new()),
            Some(Ok((revision, targets))) => (Some(revision), targets),
            Some(Err(text)) => {
                let path = path.display();
                log::line(format_args!(
                    "last configuration {path}: {text}; nothing is probed until a manager connects"
                ));
                (None, Vec::new())
            }
        };
        let is_empty = targets.is_empty();
        (InForce { path, reach, revision, is_empty, rejected: LogLimit::default() }, targets)
    }

    /// Checks an offered configuration. With `Ok(Some(targets))` it is kept on disk and
    /// in force, and the targets are to be probed; `Ok(None)` says nothing changes. Else
    /// all its problems.
    pub fn offer(
        &mut self,
        offered: &Revision,
        take_over: bool,
        mut text: String,
    ) -> Result<Option<Vec<Target>>, Vec<String>> {
        // Without targets from its owner, the agent is free for others.
        let is_taken = |r: &&Revision| !self.is_empty || r.owner == offered.owner;
        let current = self.revision.as_ref().filter(is_taken);
        let since = files::modified(&self.path);
        if !replaces(current, since, offered, take_over).map_err(|text| vec![text])? {
            return Ok(None);
        }
        let targets = config::parse_agent_config(text.as_bytes(), &self.reach).map_err(listed)?;
        // The text itself, as a copy may be large.
        text.insert_str(0, &format!("{}\n", offered.json()));
        text.push('\n');
        files::replace(&self.path, text.as_bytes()).map_err(|error| vec![error.to_string()])?;
        self.revision = Some(offered.clone());
        self.is_empty = targets.is_empty();
        Ok(Some(targets))
    }

    /// Drops the configuration in force if this manager owns it. Returns whether it did.
    pub fn forget(&mut self, owner: Id) -> Result<bool> {
        if self.revision.as_ref().is_none_or(|r| r.owner != owner) {
            return Ok(false);
        }
        files::remove(&self.path)?;
        self.revision = None;
        self.is_empty = true;
        Ok(true)
    }
}

fn listed(problems: Vec<Problem>) -> Vec<String> {
    problems.iter().map(Problem::to_string).collect()
}

fn read(path: &Path) -> Result<(Revision, Vec<Target>), String> {
    let bytes = files::read_bounded(path, AGENT_CONFIG_BYTES_MAX + REVISION_BYTES_MAX)
        .map_err(|error| error.to_string())?;
    let newline = bytes.iter().position(|b| *b == b'\n').ok_or("no revision line")?;
    let (head, text) = bytes.split_at(newline);
    let value = json::parse(head).map_err(|error| format!("revision line: {error}"))?;
    let revision = Revision::read(&value)?;
    let targets = config::parse_agent_config(text, &Reach::default())
        .map_err(|problems| listed(problems).join("; "))?;
    Ok((revision, targets))
}

#[cfg(test)]
mod tests;
