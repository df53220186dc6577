//! The agent's active configuration, which is saved to disk so that it survives a restart.
//!
//! A configuration is always saved before it takes effect. It is checked against `--allow` and
//! `--deny` when a manager sends it. A saved configuration is loaded even if those rules have
//! changed since; only the targets that they now forbid will fail.

use std::path::{Path, PathBuf};

use crate::base::error::Result;
use crate::base::json::{self, Field};
use crate::base::units::{AddressFilter, timestamp};
use crate::model::config::AGENT_CONFIG_BYTES_MAX;
use crate::model::config::{self, Problem};
use crate::model::{Id, Revision, Target, Wall};
use crate::sys::files;
use crate::sys::log::{self, LogLimit};

/// Maximum size of the revision line that precedes the configuration in the file.
const REVISION_BYTES_MAX: usize = 1024;

/// Returns whether the configuration revision `offered` should replace `current`, which was applied
/// at `since`. Returns `false` if they have the same content.
///
/// # Errors
///
/// Unless `take_over` is set, fails if `offered` belongs to a different manager or is not newer.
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
        // Include the manager's ID in the message, because two managers can have the same name.
        let owner = &current.owner_name;
        let id = current.owner;
        let since = since.map(|since| format!(", since {}", timestamp(since)));
        let since = since.unwrap_or_default();
        return Err(format!(
            "the configuration belongs to manager {owner} ({id}){since}; --take-over replaces it"
        ));
    }
    if offered.counter <= current.counter {
        return Err(format!(
            "revision {} is not newer than the active revision {} (was the manager restored from a backup?); --take-over replaces it",
            offered.counter, current.counter
        ));
    }
    Ok(true)
}

/// Tracks the revision of the agent's active configuration, and saves each new one to disk.
#[derive(Debug)]
pub struct ActiveConfig {
    path: PathBuf,
    reach: AddressFilter,
    pub revision: Option<Revision>,
    /// Whether the configuration has no targets.
    is_empty: bool,
    /// Rate limit for log messages about rejected configurations.
    pub rejected: LogLimit,
}

impl ActiveConfig {
    /// Loads the saved configuration from `dir`, and returns it with its targets.
    ///
    /// If the file is unusable, the error is logged, the file is left in place, and no targets are
    /// returned.
    ///
    /// The address filter `reach` applies only to configurations that managers send later. The
    /// saved targets are not checked against it.
    pub fn open(dir: &Path, reach: AddressFilter) -> (ActiveConfig, Vec<Target>) {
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
        (ActiveConfig { path, reach, revision, is_empty, rejected: LogLimit::default() }, targets)
    }

    /// Validates, saves and activates a configuration that a manager has sent.
    ///
    /// Returns the targets to probe from now on, or `None` if the configuration is already active.
    ///
    /// # Errors
    ///
    /// Returns all problems with the configuration, or the reason why it could not be saved.
    pub fn offer(
        &mut self,
        offered: &Revision,
        take_over: bool,
        mut text: String,
    ) -> Result<Option<Vec<Target>>, Vec<String>> {
        // If the active configuration has no targets and belongs to another manager, treat it as
        // absent. This lets any manager replace it.
        let current = self
            .revision
            .as_ref()
            .filter(|current| !self.is_empty || current.owner == offered.owner);
        let since = files::modified(&self.path);
        if !replaces(current, since, offered, take_over).map_err(|text| vec![text])? {
            return Ok(None);
        }
        let targets =
            config::parse_agent_config(text.as_bytes(), &self.reach).map_err(problem_texts)?;
        // Prepend the revision line in place, because the configuration may be large and expensive
        // to copy.
        text.insert_str(0, &format!("{}\n", offered.json()));
        text.push('\n');
        files::replace(&self.path, text.as_bytes()).map_err(|error| vec![error.to_string()])?;
        self.revision = Some(offered.clone());
        self.is_empty = targets.is_empty();
        Ok(Some(targets))
    }

    /// Deletes the active configuration if it belongs to `owner`. Returns whether it was deleted.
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

fn problem_texts(problems: Vec<Problem>) -> Vec<String> {
    problems.iter().map(Problem::to_string).collect()
}

/// Reads the saved file, which is a revision line followed by the configuration.
fn read(path: &Path) -> Result<(Revision, Vec<Target>), String> {
    let bytes = files::read_bounded(path, AGENT_CONFIG_BYTES_MAX + REVISION_BYTES_MAX)
        .map_err(|error| error.to_string())?;
    let newline = bytes.iter().position(|b| *b == b'\n').ok_or("no revision line")?;
    let (head, text) = bytes.split_at(newline);
    let value = json::parse(head).map_err(|error| format!("revision line: {error}"))?;
    let revision = Revision::read(&value)?;
    let targets = config::parse_agent_config(text, &AddressFilter::default())
        .map_err(|problems| problem_texts(problems).join("; "))?;
    Ok((revision, targets))
}

#[cfg(test)]
mod tests;
