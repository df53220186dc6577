//! The agent's active configuration, which is saved to disk so that it survives a restart.
//!
//! A configuration takes effect even if it can't be saved yet, as on a full disk. If the agent
//! restarts before then, it loads the previous one, and its manager sends the new one again.
//!
//! A configuration is checked against `--allow` and `--deny` when a manager sends it. A saved one is
//! loaded even if those rules have changed since; only the targets that they now forbid will fail.

use std::path::Path;
use std::sync::Arc;

use crate::base::error::Result;
use crate::base::json::{self, Field};
use crate::base::memory;
use crate::base::secret::Secret;
use crate::base::units::{AddressFilter, timestamp};
use crate::config::{self, AGENT_CONFIG_BYTES_MAX, Problem};
use crate::model::{CheckKind, Id, Name, Revision, Target, Wall};
use crate::sys::files::{self, StateFile};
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
        let is_namesake = *owner == offered.owner_name;
        let remark =
            if is_namesake { ", which has the same name but another data directory" } else { "" };
        return Err(format!(
            "the configuration belongs to manager {owner} ({id}){since}{remark}; if that is gone, invite the agent again, or start with --take-over"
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
    file: StateFile,
    reach: AddressFilter,
    pub revision: Option<Revision>,
    /// The next content of the file, until it has been saved.
    unsaved: Option<String>,
    /// Whether the configuration has no targets.
    is_empty: bool,
    /// Rate limit for log messages about rejected configurations.
    pub rejected: LogLimit,
}

impl ActiveConfig {
    /// Loads the saved configuration from `dir`, and returns it with its targets.
    ///
    /// If the file is unusable, that is logged and no targets are returned.
    ///
    /// The address filter `reach` applies only to configurations that managers send later. The
    /// saved targets are not checked against it.
    pub fn open(dir: &Path, reach: AddressFilter) -> (ActiveConfig, Vec<Target>) {
        let file = config_file(dir);
        let was_saved = files::exists(file.path());
        let saved = file.load_with(parse).inspect_err(|error| log::line(error)).unwrap_or_default();
        if was_saved && saved.is_none() {
            log::line(
                "the last configuration is unusable; nothing is probed until a manager connects",
            );
        }
        let (revision, targets) = saved.unzip();
        let targets = targets.unwrap_or_default();
        let is_empty = targets.is_empty();
        let rejected = LogLimit::default();
        (ActiveConfig { file, reach, revision, unsaved: None, is_empty, rejected }, targets)
    }

    /// Validates and activates a configuration that a manager has sent. The caller must then
    /// [save](ActiveConfig::save) it.
    ///
    /// Returns the targets to probe from now on, or `None` if the configuration is already active.
    ///
    /// # Errors
    ///
    /// Returns all problems with the configuration.
    pub fn offer(
        &mut self,
        offered: &Revision,
        take_over: bool,
        text: String,
    ) -> Result<Option<Vec<Target>>, Vec<String>> {
        // If the active configuration has no targets and belongs to another manager, treat it as
        // absent. This lets any manager replace it.
        let is_protected = |current: &&Revision| !self.is_empty || current.owner == offered.owner;
        let current = self.revision.as_ref().filter(is_protected);
        let since = files::modified(self.file.path());
        if !replaces(current, since, offered, take_over).map_err(|text| vec![text])? {
            return Ok(None);
        }
        let targets =
            config::parse_agent_config(text.as_bytes(), &self.reach).map_err(problem_texts)?;
        self.unsaved = Some(file_content(offered, text));
        self.revision = Some(offered.clone());
        self.is_empty = targets.is_empty();
        Ok(Some(targets))
    }

    /// Saves the active configuration, unless that has been done.
    pub fn save(&mut self) -> Result<()> {
        if let Some(text) = &self.unsaved {
            self.file.save_bytes(text.as_bytes())?;
        }
        memory::release(self.unsaved.take().unwrap_or_default().into_bytes());
        Ok(())
    }

    pub(super) fn has_targets(&self) -> bool {
        !self.is_empty
    }

    /// Gives the configuration to the manager `to`, which is called `name`, if it belongs to `from`.
    /// Returns whether it did.
    pub(super) fn transfer(&mut self, from: Id, to: Id, name: &Name) -> Result<bool> {
        self.save()?;
        let saved = self.file.read_with(parse)?.filter(|(revision, _)| revision.owner == from);
        let Some((revision, targets)) = saved else { return Ok(false) };
        let revision = Revision { owner: to, owner_name: name.clone(), ..revision };
        let text = file_content(&revision, config::agent_config_json(&targets));
        self.file.save_bytes(text.as_bytes())?;
        self.revision = Some(revision);
        Ok(true)
    }

    /// Deletes the active configuration if it belongs to `owner`. Returns whether it was deleted.
    pub fn forget(&mut self, owner: Id) -> Result<bool> {
        if self.revision.as_ref().is_none_or(|r| r.owner != owner) {
            return Ok(false);
        }
        self.file.remove()?;
        self.revision = None;
        self.is_empty = true;
        Ok(true)
    }
}

fn config_file(dir: &Path) -> StateFile {
    StateFile::new(dir.join("config.jsonl"), "a configuration")
        .with_limit(AGENT_CONFIG_BYTES_MAX + REVISION_BYTES_MAX)
}

/// Returns the content of the file for a configuration, of which `text` is the JSON form.
fn file_content(revision: &Revision, mut text: String) -> String {
    // Prepend the revision line in place, because the configuration may be large and expensive to
    // copy.
    text.insert_str(0, &(revision.json() + "\n"));
    text + "\n"
}

/// Returns the revision of the configuration in `dir`, if that is usable. An agent may be running.
pub(super) fn saved_revision(dir: &Path) -> Option<Revision> {
    config_file(dir).read_with(parse).ok()?.map(|(revision, _)| revision)
}

fn problem_texts(problems: Vec<Problem>) -> Vec<String> {
    problems.iter().map(Problem::to_string).collect()
}

/// Parses the saved file, which is a revision line followed by the configuration.
fn parse(bytes: &[u8]) -> Result<(Revision, Vec<Target>), String> {
    let newline = bytes.iter().position(|b| *b == b'\n').ok_or("no revision line")?;
    let (head, text) = bytes.split_at(newline);
    let value = json::parse(head).map_err(|error| format!("revision line: {error}"))?;
    let revision = Revision::read(&value)?;
    let mut targets = config::parse_agent_config(text, &AddressFilter::default())
        .map_err(|problems| problem_texts(problems).join("; "))?;
    // Releases up to 0.12.0 saved the secrets of the HTTP checks in the revision line.
    let lists: Option<Vec<Vec<String>>> = value.field("secrets")?;
    let checks = targets.iter_mut().filter(|target| matches!(target.kind, CheckKind::Http(_)));
    for (target, list) in checks.zip(lists.unwrap_or_default()).filter(|(_, list)| !list.is_empty())
    {
        if let CheckKind::Http(check) = &mut Arc::make_mut(&mut target.settings).kind {
            Arc::make_mut(check).secrets.extend(list.into_iter().map(Secret::new));
        }
    }
    Ok((revision, targets))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::link::protocol::content_hash;
    use crate::model::ContentHash;
    use crate::sys::files::simulated as disk;

    fn revision(owner: u64, counter: u64, hash: u64) -> Revision {
        Revision {
            owner: Id(owner),
            owner_name: format!("manager-{owner}").parse().unwrap(),
            counter,
            hash: ContentHash(hash),
        }
    }

    #[test]
    fn replacing_needs_a_newer_revision_of_the_owner_or_take_over() {
        let current = revision(1, 5, 0xa);
        for (offered, take_over, expected) in [
            (revision(1, 5, 0xa), false, "same"),
            (revision(2, 1, 0xa), false, "same"),
            (revision(1, 6, 0xb), false, "replace"),
            (revision(1, 5, 0xb), false, "revision 5 is not newer than the active revision 5"),
            (revision(1, 4, 0xb), false, "revision 4 is not newer than the active revision 5"),
            (revision(1, 4, 0xb), true, "replace"),
            (
                revision(2, 9, 0xb),
                false,
                "belongs to manager manager-1 (0000000000000001), since 1970-01-01T00:00:07.000Z; if that is gone",
            ),
            (revision(2, 9, 0xb), true, "replace"),
            (Revision { owner: Id(2), ..revision(1, 9, 0xb) }, false, "another data directory"),
        ] {
            let since = Some(Wall(7_000));
            let decision = match replaces(Some(&current), since, &offered, take_over) {
                Ok(false) => "same".to_string(),
                Ok(true) => "replace".to_string(),
                Err(text) => text,
            };
            assert!(decision.contains(expected), "{offered:?}: {decision}");
        }
        assert_eq!(replaces(None, None, &current, false), Ok(true));
    }

    #[test]
    fn only_a_valid_configuration_is_kept_for_the_next_start() {
        let dir = tempfile::tempdir().unwrap();
        let (mut settings, targets) = ActiveConfig::open(dir.path(), AddressFilter::default());
        assert!(targets.is_empty());
        let good = r#"{"targets":[{"name":"a","address":"h:1","interval_ms":1000,"timeout_ms":500,"retries":0}]}"#;
        let taken = settings.offer(&revision(1, 1, 1), false, good.into()).unwrap().unwrap();
        assert_eq!(settings.offer(&revision(1, 1, 1), false, good.into()), Ok(None));
        let problems =
            settings.offer(&revision(1, 2, 2), false, r#"{"targets":[{"name":"a b"},{}]}"#.into());
        assert!(problems.unwrap_err().len() > 3);
        settings.save().unwrap();
        let (again, targets) = ActiveConfig::open(dir.path(), AddressFilter::default());
        assert_eq!(again.revision.as_ref(), Some(&revision(1, 1, 1)));
        assert_eq!(targets, taken);
    }

    #[test]
    fn a_configuration_takes_effect_on_a_full_disk_and_is_saved_later() {
        let _disk = disk::start();
        let dir = Path::new("/a");
        files::ensure_dir(dir).unwrap();
        let (mut config, _) = ActiveConfig::open(dir, AddressFilter::default());
        let offer = |config: &mut ActiveConfig, counter| {
            let text = format!(
                r#"{{"targets":[{{"name":"a","address":"h:{counter}","interval_ms":1000,"timeout_ms":500,"retries":0}}]}}"#
            );
            config.offer(&revision(1, counter, counter), false, text).unwrap().unwrap()
        };
        offer(&mut config, 1);
        config.save().unwrap();
        disk::with(|disk| disk.fail(dir, Some((0, disk::Failing::Taken))));
        offer(&mut config, 2);
        let latest = offer(&mut config, 3);
        assert!(config.save().is_err());
        assert_eq!(saved_revision(dir), Some(revision(1, 1, 1)));

        disk::with(|disk| disk.fail(dir, None));
        config.save().unwrap();
        assert_eq!(ActiveConfig::open(dir, AddressFilter::default()).1, latest);
    }

    #[test]
    fn secrets_survive_a_restart_wherever_they_were_saved() {
        let fleet = br#"{"targets":["a h:1","b http://h/",
            {"name":"c","address":"h:80","script":{"preset":"http","headers":{"Accept":"${KEY}"}}}]}"#;
        let fleet = crate::fleet::parse_fleet(fleet, crate::fleet::KeyRule::Waived).unwrap();
        let variable = |_: &str| Some("hunter2".to_string());
        let targets: Vec<Target> =
            fleet.targets.iter().map(|target| fleet.resolved_in(target, &variable)).collect();
        let text = config::agent_config_json(&targets);
        assert!(text.contains("\"secrets\""));

        let dir = tempfile::tempdir().unwrap();
        let open = || ActiveConfig::open(dir.path(), AddressFilter::default());
        let (mut first, _) = open();
        let taken = first.offer(&revision(1, 1, 1), false, text).unwrap();
        first.save().unwrap();
        assert_eq!(Some(open().1), taken);

        // Releases up to 0.12.0 moved them to the first line, with a list for each HTTP check.
        let path = dir.path().join("config.jsonl");
        let saved = std::fs::read_to_string(&path).unwrap();
        let older = saved.replace(r#""secrets": ["hunter2"]"#, r#""secrets": []"#);
        assert_ne!(older, saved);
        let older = older.replacen("}\n", ",\"secrets\":[[],[\"hunter2\"]]}\n", 1);
        std::fs::write(&path, older).unwrap();
        assert_eq!(Some(open().1), taken);

        let inherited = revision(2, 1, 1);
        assert_eq!(open().0.transfer(Id(3), Id(2), &inherited.owner_name), Ok(false));
        assert_eq!(open().0.transfer(Id(1), Id(2), &inherited.owner_name), Ok(true));
        assert_eq!((saved_revision(dir.path()), Some(open().1)), (Some(inherited), taken));
    }

    #[test]
    fn another_manager_can_configure_an_agent_without_targets() {
        let dir = tempfile::tempdir().unwrap();
        let text = r#"{"targets":[{"name":"a","address":"h:1","interval_ms":1000,"timeout_ms":500,"retries":0}]}"#;
        let nothing = r#"{"targets":[]}"#;
        let offer = |owner, counter, text: &str| {
            // Each offer comes after a restart.
            let (mut settings, _) = ActiveConfig::open(dir.path(), AddressFilter::default());
            let hash = content_hash(text).0;
            let taken = settings.offer(&revision(owner, counter, hash), false, text.to_string());
            settings.save().unwrap();
            taken.is_ok()
        };
        assert!(offer(1, 5, text) && !offer(2, 1, nothing));
        assert!(offer(1, 6, nothing) && !offer(1, 6, text));
        assert!(offer(2, 1, text) && !offer(1, 7, nothing));
        let (mut settings, _) = ActiveConfig::open(dir.path(), AddressFilter::default());
        assert_eq!(settings.forget(Id(1)), Ok(false));
        assert_eq!(settings.forget(Id(2)), Ok(true));
        assert!(ActiveConfig::open(dir.path(), AddressFilter::default()).1.is_empty());
        assert!(offer(1, 1, text));
    }

    #[test]
    fn new_deny_rules_apply_to_offered_configurations_not_saved_ones() {
        let dir = tempfile::tempdir().unwrap();
        let (mut settings, _) = ActiveConfig::open(dir.path(), AddressFilter::default());
        let text = r#"{"targets":[{"name":"a","address":"10.0.0.7:1","interval_ms":1000,"timeout_ms":500,"retries":0}]}"#;
        let taken = settings.offer(&revision(1, 1, 1), false, text.to_string()).unwrap();
        settings.save().unwrap();
        let reach = || AddressFilter::parse([].into_iter(), ["10.0.0.0/8"].into_iter()).unwrap();
        let (mut again, targets) = ActiveConfig::open(dir.path(), reach());
        assert_eq!(Some(targets), taken);
        let problem = "a: 10.0.0.7 is within --deny 10.0.0.0/8";
        let offered = again.offer(&revision(1, 2, 2), false, text.to_string());
        assert_eq!(offered, Err(vec![problem.to_string()]));
        let (same, _) = ActiveConfig::open(dir.path(), reach());
        assert_eq!(same.revision, Some(revision(1, 1, 1)));
    }
}
