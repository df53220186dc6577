//! The managers that an agent knows, and the records that each has acknowledged.
//!
//! The list of managers is saved, but their cursors (positions in the record stream) are not. A
//! manager reports its cursors at the start of every session, because it may have been restored
//! from a backup. Until it has done so, the agent keeps every record that the manager might need.
//!
//! Each manager has at most one session, identified by a serial number. A new connection from the
//! same process replaces the old one, while another process with the same ID is refused. Peers with
//! read-only keys can't use the ID of a manager with full rights, and are limited to a share of the
//! list's capacity.

mod contact_log;

use std::collections::HashMap;
use std::path::Path;

use super::rollbacks;
use super::spool::RunPart;
use crate::base::error::{Error, Result};
use crate::base::hint;
use crate::base::json::object_fields;
use crate::base::text::Join;
use crate::link::protocol::{EpochRange, Fork, Hello, IDLE_TIMEOUT_S};
use crate::model::key::{Key, Rights};
use crate::model::record::SEQ_MAX;
use crate::model::{Epoch, Id, Mono, Name};
use crate::sys::files::StateFile;
use crate::sys::journal::InFlight;
use crate::sys::log;

pub(super) use contact_log::Activity;
use contact_log::ContactLog;

/// Maximum number of managers that an agent remembers and keeps records for.
pub const MANAGERS_MAX: usize = 8;
/// Maximum number of forks per manager. A fork is created when the agent's host is restored from a
/// snapshot: the records written since the snapshot are sent under a new epoch ID. See
/// [`rollbacks`].
pub const FORKS_MAX: usize = 100;
/// Maximum number of managers with read-only keys.
pub const READERS_MAX: usize = 4;

struct KnownManager {
    id: Id,
    name: Name,
    /// The rights of the manager's key, or full rights if no keys are used.
    rights: Rights,
    /// The number of the agent run in which this manager first connected, counting from 1, or 0 if
    /// unknown. Earlier runs are reported to the manager only if some of their records still exist.
    since_run: u64,
    /// Whether this agent was removed from the manager's fleet.
    has_left: bool,
    /// The points at which the records sent to this manager switch to a new epoch ID, because the
    /// agent's host was restored from a snapshot. See [`rollbacks`].
    forks: Vec<Fork>,
    /// How far this manager has got in receiving the records of each epoch. A new epoch begins each
    /// time the agent starts or is restored from a VM snapshot.
    cursors: HashMap<Epoch, Progress>,
    /// The serial number of the most recent session.
    last_serial: u64,
    /// The instance ID of the connected manager process, or `None` if it is disconnected.
    session: Option<Id>,
    /// When the last message arrived, or `None` if none has arrived since the agent started.
    last_contact: Option<Mono>,
    contact_log: ContactLog,
}

object_fields!(KnownManager: id, name, rights, since_run, has_left or false, forks or Vec::new();
    cursors, last_serial, session, last_contact, contact_log);

/// How far one epoch's records have been sent to a manager, and how far it has acknowledged them.
struct Progress {
    /// The serial number of the manager's session in which this entry was last updated.
    serial: u64,
    in_flight: InFlight,
}

/// The list of known managers, as saved in `managers.json`.
pub struct KnownManagers {
    file: StateFile,
    /// The `since_run` (the agent run in which a manager first connected) to give to a new manager.
    /// This is normally the number of the agent's current run. If the list of managers was lost, it
    /// is 0, because a seemingly new manager may have connected during any earlier run.
    since: u64,
    known: Vec<KnownManager>,
    /// The serial number of the most recently started session.
    serial: u64,
    /// Whether a save failed and needs to be retried.
    unsaved: bool,
}

impl KnownManagers {
    /// Loads the list of managers from `dir`. `run` is the 1-based number of the agent's current
    /// run. Each start of the agent begins a new run.
    ///
    /// A corrupt file is renamed, and the list is rebuilt as managers connect. The agent's first
    /// run always creates the file, so if it is missing in a later run, it was lost. After such a
    /// loss, a seemingly new manager may have connected before. Its `since_run` (the run in which
    /// it first connected) is therefore set to 0.
    pub fn open(dir: &Path, run: u64) -> Result<KnownManagers> {
        let file = StateFile::new(dir.join("managers.json"), "a list of managers");
        let saved = file.load::<Vec<KnownManager>>()?;
        let is_new = saved.is_none() && run == 1;
        let is_any_lost = |list: &Vec<KnownManager>| list.iter().any(|it| it.since_run == 0);
        let was_lost = saved.as_ref().map_or(!is_new, is_any_lost);
        let managers = KnownManagers {
            file,
            since: if was_lost { 0 } else { run },
            known: saved.unwrap_or_default(),
            serial: 0,
            unsaved: false,
        };
        if is_new {
            managers.save_or_log();
        }
        Ok(managers)
    }

    /// Starts a session for a manager that uses `key`, replacing any older session of that manager.
    /// Returns the new session's serial number.
    ///
    /// # Errors
    ///
    /// Returns the reason for refusing the manager, to be logged and sent to it.
    pub fn admit(&mut self, hello: &Hello, key: Option<&Key>, now: Mono) -> Result<u64, String> {
        let rights = key.map_or(Rights::Own, |key| key.rights);
        let index = match self.known.iter().position(|manager| manager.id == hello.id) {
            Some(index) => index,
            None => self.add(hello, rights)?,
        };

        let manager = &mut self.known[index];
        if rights < manager.rights {
            let name = &manager.name;
            return Err(format!(
                "manager {name} ({}) previously used a key with full rights, but this key is read-only; to accept it, stop the agent and run {}",
                hello.id,
                forget_command(name.as_str())
            ));
        }
        let absence = now.since(manager.last_contact.unwrap_or_default());
        let is_unresponsive = absence.as_secs() >= IDLE_TIMEOUT_S;
        if rights > manager.rights {
            // The manager now uses a key with more rights. Discard the acknowledgement positions
            // (`cursors`) that were reported with the read-only key, because they are either
            // outdated or came from an impostor using this manager's ID.
            manager.cursors.clear();
        } else if manager.session.is_some_and(|other| other != hello.instance) && !is_unresponsive {
            let name = &manager.name;
            return Err(format!(
                "manager {name} ({}) is already connected from another process with the same id",
                hello.id
            ));
        }

        self.serial += 1;
        manager.last_serial = self.serial;
        manager.session = Some(hello.instance);
        manager.last_contact = Some(now);
        let has_rejoined = std::mem::take(&mut manager.has_left);
        let changed = has_rejoined || manager.name != hello.name || manager.rights != rights;
        manager.name = hello.name.clone();
        manager.rights = rights;
        if changed {
            self.save_or_log();
        }
        Ok(self.serial)
    }

    /// Adds a new manager, saves the list, and returns the manager's index. Fails, leaving the list
    /// unchanged, if a limit on the number of managers is reached or the list can't be saved.
    fn add(&mut self, hello: &Hello, rights: Rights) -> Result<usize, String> {
        let readers = self.known.iter().filter(|manager| manager.rights == Rights::Read);
        if rights == Rights::Read && readers.count() >= READERS_MAX {
            return Err(format!(
                "the limit of {READERS_MAX} read-only managers is reached; to remove one, stop the agent and run {}",
                forget_command("NAME")
            ));
        }
        if self.known.len() >= MANAGERS_MAX {
            return Err(format!(
                "the limit of {MANAGERS_MAX} managers is reached; to remove one, stop the agent and run {}",
                forget_command("NAME")
            ));
        }
        self.known.push(KnownManager {
            id: hello.id,
            name: hello.name.clone(),
            rights,
            since_run: self.since,
            has_left: false,
            forks: Vec::new(),
            cursors: HashMap::new(),
            last_serial: 0,
            session: None,
            last_contact: None,
            contact_log: ContactLog::default(),
        });
        if let Err(error) = self.save() {
            self.known.pop();
            return Err(error.to_string());
        }
        Ok(self.known.len() - 1)
    }

    fn in_session(&self, serial: u64) -> Option<&KnownManager> {
        self.known.iter().find(|known| known.has_session(serial))
    }

    fn in_session_mut(&mut self, serial: u64) -> Option<&mut KnownManager> {
        self.known.iter_mut().find(|known| known.has_session(serial))
    }

    /// Records that a message arrived in a session, and retries any failed save. Returns `false` if
    /// the session has ended or been replaced.
    pub fn record_contact(&mut self, serial: u64, now: Mono) -> bool {
        if self.unsaved {
            self.unsaved = self.save().is_err();
        }
        let Some(known) = self.in_session_mut(serial) else {
            return false;
        };
        known.last_contact = Some(now);
        true
    }

    /// Marks a session as ended.
    pub fn end_session(&mut self, serial: u64) {
        if let Some(known) = self.in_session_mut(serial) {
            known.session = None;
        }
    }

    /// Handles a manager's `bye` message.
    ///
    /// If the manager first connected after this agent process started and has never requested
    /// records, it is removed from the list, so that no records are retained for it.
    pub fn handle_bye(&mut self, serial: u64) {
        self.known.retain(|known| {
            let is_new = known.since_run == self.since && known.cursors.is_empty();
            !(known.has_session(serial) && is_new)
        });
        self.save_or_log();
    }

    /// Records that the manager in session `serial` has removed this agent from its fleet.
    pub fn record_removed_from_fleet(&mut self, serial: u64) {
        if let Some(known) = self.in_session_mut(serial) {
            known.has_left = true;
            self.save_or_log();
        }
    }

    /// Returns whether the session has neither ended nor been replaced.
    pub fn is_current(&self, serial: u64) -> bool {
        self.in_session(serial).is_some()
    }

    /// Records that the manager in session `serial` has acknowledged the records of `epoch` up to
    /// `seq`.
    ///
    /// The first acknowledgement in a session replaces the stored position, even if it is lower.
    /// Later ones can only advance it.
    pub fn record_acknowledged(&mut self, serial: u64, epoch: Epoch, seq: u64) {
        self.advance_cursor(serial, epoch, seq, seq);
    }

    /// Records that everything in `epoch` up to sequence number `seq` has been sent to a manager.
    /// `serial` identifies the manager's session.
    pub fn record_sent(&mut self, serial: u64, epoch: Epoch, seq: u64) {
        self.advance_cursor(serial, epoch, 0, seq);
    }

    /// Advances a manager's cursor for `epoch`, which tracks the records that were sent
    /// and those that were acknowledged. `serial` identifies the manager's session. A cursor left
    /// over from an earlier session is first reset.
    fn advance_cursor(&mut self, serial: u64, epoch: Epoch, acknowledged: u64, sent: u64) {
        let Some(known) = self.in_session_mut(serial) else {
            return;
        };
        let mut in_flight = match known.cursors.get(&epoch) {
            Some(cursor) if cursor.serial == serial => cursor.in_flight,
            // A manager whose disk fails resumes from 0, but may have any record that it was sent.
            Some(cursor) if acknowledged == 0 => InFlight { acknowledged, ..cursor.in_flight },
            _ => InFlight::default(),
        };
        in_flight.acknowledged = in_flight.acknowledged.max(acknowledged);
        in_flight.sent = in_flight.sent.max(sent);
        known.cursors.insert(epoch, Progress { serial, in_flight });
    }

    /// Returns the sequence number up to which every manager has acknowledged the records of `run`,
    /// or 0 if there are no managers.
    pub fn acknowledged_by_all(&self, run: Epoch) -> u64 {
        self.known.iter().map(|known| known.acknowledged_through(run)).min().unwrap_or(0)
    }

    /// Returns the ranges of a run's records that were sent to managers but not yet acknowledged.
    ///
    /// If the agent's VM was restored from a snapshot, the run may have switched to a new epoch ID
    /// partway through. The list contains an empty range at each switch, so that compaction doesn't
    /// merge records across it.
    pub fn in_flight(&self, run: Epoch) -> Vec<InFlight> {
        let mut ranges = Vec::new();
        for manager in &self.known {
            for RunPart { range, .. } in manager.parts(whole_run(run)) {
                if range.first > 1 {
                    ranges.push(InFlight { acknowledged: range.first - 1, sent: range.first - 1 });
                }
                ranges.extend(manager.cursors.get(&range.epoch).map(|cursor| cursor.in_flight));
            }
        }
        ranges
    }

    /// Returns the last sequence number in `epoch` that the session's manager has acknowledged
    /// since the agent started.
    pub fn acknowledged(&self, serial: u64, epoch: Epoch) -> u64 {
        let cursor = self.in_session(serial).and_then(|known| known.cursors.get(&epoch));
        cursor.map_or(0, |cursor| cursor.in_flight.acknowledged)
    }

    /// Splits `runs` at the forks recorded for the manager in session `serial`. A fork is the point
    /// at which a run continues under a new epoch ID, because the agent's VM was restored from a
    /// snapshot.
    pub fn parts(&self, serial: u64, runs: Vec<RunPart>) -> Vec<RunPart> {
        let forked = self.in_session(serial).filter(|known| !known.forks.is_empty());
        let Some(known) = forked else { return runs };
        runs.into_iter().flat_map(|run| known.parts(run)).collect()
    }

    /// Returns the forks recorded for the manager in session `serial`. A fork is a point at which a
    /// run of the agent continues under a new epoch ID, because its host was restored from a
    /// snapshot.
    pub fn forks(&self, serial: u64) -> &[Fork] {
        self.in_session(serial).map_or(&[], |known| &known.forks)
    }

    /// Returns the original epoch from which `epoch` was forked, and the sequence number of the
    /// last record before the fork. Returns `(epoch, 0)` if `epoch` is not a fork.
    ///
    /// An epoch identifies one run of the agent. If the host is restored from a snapshot, the run
    /// is forked: its later records get a new epoch.
    pub fn origin_of(&self, epoch: Epoch) -> (Epoch, u64) {
        for known in &self.known {
            if let Some(fork) = known.forks.iter().find(|fork| fork.epoch == epoch) {
                return (rollbacks::run_of(&known.forks, epoch), fork.after);
            }
        }
        (epoch, 0)
    }

    /// Records a fork for the manager in session `serial`. A fork splits a run of the agent in two,
    /// and gives the records after the split a new epoch ID.
    ///
    /// # Errors
    ///
    /// Fails if [`FORKS_MAX`] forks are already recorded for this manager.
    pub fn fork(&mut self, serial: u64, fork: Fork) -> Result<(), String> {
        if let Some(known) = self.in_session_mut(serial) {
            if known.forks.len() >= FORKS_MAX {
                return Err(format!(
                    "its records have diverged from this agent's {FORKS_MAX} times"
                ));
            }
            known.forks.push(fork);
            // A failed save is retried on the manager's next message.
            self.unsaved = self.save().inspect_err(|error| log::line(error)).is_err();
        }
        Ok(())
    }

    /// Discards all saved forks except those of the agent runs in `runs`. A fork marks where a
    /// run's records continue under a new epoch ID after the host was restored from a snapshot.
    pub fn retain_forks_of(&mut self, runs: &[RunPart]) {
        for known in &mut self.known {
            let all_forks = known.forks.clone();
            known.forks.retain(|fork| {
                let forked_run = rollbacks::run_of(&all_forks, fork.of);
                runs.iter().any(|run| run.range.epoch == forked_run)
            });
        }
    }

    /// Returns whether the manager in session `serial` may be missing records from `run`. Returns
    /// `false` if that agent run ended before the manager first connected and none of its records
    /// are left in the spool.
    pub fn may_lack(&self, serial: u64, run: &RunPart) -> bool {
        let Some(known) = self.in_session(serial) else {
            return false;
        };
        let is_spooled = run.range.first <= run.range.last;
        let cursor = known.cursor(run.range.epoch);
        cursor.unwrap_or(0) < run.range.last && (is_spooled || run.order >= known.since_run)
    }

    /// Returns the state of the log about a manager, if that is known.
    pub(super) fn contact_log(&mut self, id: Id) -> Option<&mut ContactLog> {
        self.known.iter_mut().find(|known| known.id == id).map(|known| &mut known.contact_log)
    }

    /// Returns the log lines that are due about the managers that have this agent in their fleet.
    pub(super) fn poll_contact_logs(&mut self, agent: Activity) -> Vec<String> {
        let current = self.known.iter_mut().filter(|known| !known.has_left);
        current.filter_map(|known| known.contact_log.poll(&known.name, agent)).collect()
    }

    /// Returns whether a manager is connected and takes records. One that refuses the agent, or only
    /// looks at it, has a brief session too.
    pub(super) fn is_receiving(&self, id: Id) -> bool {
        let known = self.known.iter().find(|known| known.id == id);
        known.is_some_and(|known| known.cursors.values().any(|it| known.has_session(it.serial)))
    }

    /// Returns each manager's name and whether it is connected.
    pub fn links(&self) -> impl Iterator<Item = (&Name, bool)> {
        self.known.iter().map(|known| (&known.name, known.session.is_some()))
    }

    /// Returns the manager that sent the most recent message, and the time of that message. The
    /// time is `None` if no manager has connected since the agent started. Managers that have removed
    /// this agent are ignored.
    pub fn last_contact(&self) -> Option<(Name, Option<Mono>)> {
        let all = self.known.iter().filter(|known| !known.has_left);
        let last = all.max_by_key(|known| known.last_contact)?;
        Some((last.name.clone(), last.last_contact))
    }

    /// Returns the ID of the manager called `name`. `name` may also be an ID, to distinguish
    /// managers that have the same name.
    ///
    /// # Errors
    ///
    /// Fails unless exactly one manager matches. The error message is worded for the `--forget`
    /// option.
    pub fn find_id(&self, name: &Name) -> Result<Id> {
        let is_meant = |it: &&KnownManager| it.name == *name || it.id.to_string() == name.as_str();
        let matches: Vec<Id> = self.known.iter().filter(is_meant).map(|it| it.id).collect();
        let reason = match matches[..] {
            [id] => return Ok(id),
            [] if self.known.is_empty() => "no such manager; none is known".to_string(),
            [] => {
                let names = self.known.iter().map(|manager| &manager.name);
                format!("no such manager; known: {}", names.join(", "))
            }
            _ => {
                let ids = matches.iter();
                format!("several managers have that name; use the id instead: {}", ids.join(", "))
            }
        };
        Err(Error::new(format!("forget manager {name}: {reason}")))
    }

    /// Removes a manager from the list, if it is there.
    pub fn forget(&mut self, id: Id) -> Result<()> {
        let Some(index) = self.known.iter().position(|known| known.id == id) else {
            return Ok(());
        };
        self.known.remove(index);
        self.save()
    }

    fn save_or_log(&self) {
        self.save().unwrap_or_else(log::line);
    }

    fn save(&self) -> Result<()> {
        self.file.save(&self.known)
    }
}

fn forget_command(manager: &str) -> String {
    hint::command("tcpmon-agent", &["--forget", manager])
}

/// Returns a range that covers every possible sequence number of a run.
fn whole_run(run: Epoch) -> RunPart {
    RunPart { order: 0, range: EpochRange { epoch: run, first: 1, last: SEQ_MAX } }
}

impl KnownManager {
    /// Splits an agent run at each point where its host was restored from a snapshot. A restored
    /// agent reuses sequence numbers, so it sends each part under a separate epoch ID.
    fn parts(&self, run: RunPart) -> Vec<RunPart> {
        rollbacks::parts(&self.forks, run)
    }

    /// Returns the sequence number up to which this manager has acknowledged every record of `run`.
    /// If a snapshot restore split the run into several parts, each with its own epoch ID, all
    /// parts are considered.
    fn acknowledged_through(&self, run: Epoch) -> u64 {
        let mut reached = 0;
        for part in self.parts(whole_run(run)) {
            let EpochRange { epoch, first, last } = part.range;
            reached = self.cursor(epoch).unwrap_or(0).clamp(first - 1, last);
            if reached < last {
                break;
            }
        }
        reached
    }

    /// Returns the last acknowledged sequence number of `epoch`, if the manager has reported one in
    /// its most recent session.
    fn cursor(&self, epoch: Epoch) -> Option<u64> {
        let cursor = self.cursors.get(&epoch).filter(|cursor| cursor.serial == self.last_serial)?;
        Some(cursor.in_flight.acknowledged)
    }

    /// Returns whether this manager is connected and its current session has the given serial
    /// number.
    fn has_session(&self, serial: u64) -> bool {
        self.session.is_some() && self.last_serial == serial
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::link::protocol::Role;
    use crate::model::Wall;

    impl KnownManagers {
        /// What is in these runs, as the manager of this name calls it, with the number before each
        /// epoch's first.
        pub fn ranges_for(
            &self,
            manager: &Name,
            runs: Vec<RunPart>,
        ) -> Vec<(EpochRange, (Epoch, u64))> {
            let known = self.known.iter().find(|known| known.name == *manager);
            let parts = runs.into_iter().flat_map(|run| match known {
                Some(known) => known.parts(run),
                None => vec![run],
            });
            parts.map(|part| (part.range, self.origin_of(part.range.epoch))).collect()
        }
    }

    fn hello(id: u64, instance: u64) -> Hello {
        Hello::new(Role::Manager, Id(id), format!("m{id}").parse().unwrap(), Id(instance), Wall(0))
    }

    fn key(byte: u8, rights: Rights) -> Key {
        Key::master([byte; 32], rights)
    }

    fn serial(admission: std::result::Result<u64, String>) -> u64 {
        admission.unwrap()
    }

    const S: u64 = 1_000_000;

    #[test]
    fn an_active_session_is_replaced_only_by_the_same_process() {
        let dir = tempfile::tempdir().unwrap();
        let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
        let first = serial(managers.admit(&hello(1, 10), None, Mono(0)));
        let second = managers.admit(&hello(1, 10), None, Mono(S));
        assert_eq!(second, Ok(first + 1));
        assert!(!managers.is_current(first));
        managers.end_session(first);
        managers.record_contact(first + 1, Mono(20 * S));
        assert!(managers.admit(&hello(1, 11), None, Mono(49 * S)).is_err());
        assert!(managers.admit(&hello(1, 11), None, Mono(50 * S)).is_ok());
        managers.end_session(first + 2);
        assert!(managers.admit(&hello(1, 12), None, Mono(51 * S)).is_ok());
    }

    #[test]
    fn a_manager_that_only_looks_is_forgotten_but_not_one_with_records() {
        let dir = tempfile::tempdir().unwrap();
        let known = |managers: &KnownManagers| managers.links().count();
        let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
        let one = serial(managers.admit(&hello(1, 10), None, Mono(0)));
        managers.handle_bye(one);
        assert_eq!(known(&managers), 0);
        let one = serial(managers.admit(&hello(1, 10), None, Mono(0)));
        managers.record_acknowledged(one, Epoch(1), 0);
        managers.handle_bye(one);
        assert_eq!(known(&managers), 1);
        // In the next run, it refuses the agent before it says what it has.
        let mut managers = KnownManagers::open(dir.path(), 2).unwrap();
        let one = serial(managers.admit(&hello(1, 11), None, Mono(0)));
        managers.handle_bye(one);
        assert_eq!(known(&managers), 1);
    }

    #[test]
    fn the_floor_is_the_last_record_that_every_known_manager_has() {
        let dir = tempfile::tempdir().unwrap();
        let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
        assert_eq!(managers.acknowledged_by_all(Epoch(1)), 0);
        let a = serial(managers.admit(&hello(1, 10), None, Mono(0)));
        managers.record_acknowledged(a, Epoch(1), 50);
        assert_eq!(managers.acknowledged_by_all(Epoch(1)), 50);
        let b = serial(managers.admit(&hello(2, 20), None, Mono(0)));
        assert_eq!(managers.acknowledged_by_all(Epoch(1)), 0);
        managers.record_acknowledged(b, Epoch(1), 70);
        managers.record_acknowledged(a, Epoch(1), 40);
        assert_eq!(managers.acknowledged_by_all(Epoch(1)), 50);
        let mut again = KnownManagers::open(dir.path(), 1).unwrap();
        let a = serial(again.admit(&hello(1, 11), None, Mono(0)));
        again.record_acknowledged(a, Epoch(1), 90);
        assert_eq!(again.acknowledged_by_all(Epoch(1)), 0);
        again.forget(Id(2)).unwrap();
        assert_eq!(again.acknowledged_by_all(Epoch(1)), 90);
        // Restored from a backup: until the manager says what it has, it counts as having nothing.
        let a = serial(again.admit(&hello(1, 11), None, Mono(0)));
        assert_eq!(again.acknowledged_by_all(Epoch(1)), 0);
        again.record_acknowledged(a, Epoch(1), 30);
        assert_eq!(again.acknowledged_by_all(Epoch(1)), 30);
        let error = again.find_id(&"m2".parse().unwrap()).unwrap_err();
        assert_eq!(error.to_string(), "forget manager m2: no such manager; known: m1");
    }

    #[test]
    fn the_parts_of_a_run_count_as_one_and_survive_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
        let (run, rest) = (Epoch(1), Epoch(9));
        let a = serial(managers.admit(&hello(1, 10), None, Mono(0)));
        let b = serial(managers.admit(&hello(2, 20), None, Mono(0)));
        managers.fork(a, Fork { epoch: rest, of: run, after: 50 }).unwrap();
        managers.record_acknowledged(b, run, 80);
        managers.record_acknowledged(a, rest, 60);
        // It may lack records before the second part.
        assert_eq!(managers.acknowledged_by_all(run), 0);
        managers.record_acknowledged(a, run, 50);
        assert_eq!(managers.acknowledged_by_all(run), 60);
        let mut again = KnownManagers::open(dir.path(), 2).unwrap();
        assert_eq!((again.origin_of(rest), again.origin_of(run)), ((run, 50), (run, 0)));
        // No summary may cover records of both parts.
        assert_eq!(again.in_flight(run), [InFlight { acknowledged: 50, sent: 50 }]);
        again.retain_forks_of(&[]);
        assert_eq!(again.origin_of(rest), (rest, 0));
    }

    #[test]
    fn a_manager_learns_of_deleted_runs_since_its_first_connection() {
        let dir = tempfile::tempdir().unwrap();
        let run = |order, first, last| RunPart {
            order,
            range: EpochRange { epoch: Epoch(order), first, last },
        };
        KnownManagers::open(dir.path(), 1).unwrap();
        let mut managers = KnownManagers::open(dir.path(), 5).unwrap();
        serial(managers.admit(&hello(1, 10), None, Mono(0)));
        let mut managers = KnownManagers::open(dir.path(), 8).unwrap();
        let old = serial(managers.admit(&hello(1, 10), None, Mono(0)));
        let new = serial(managers.admit(&hello(2, 20), None, Mono(0)));
        for (run, to_old, to_new) in [
            (run(4, 11, 10), false, false),
            (run(4, 5, 10), true, true),
            (run(5, 11, 10), true, false),
            (run(8, 1, 10), true, true),
            (run(8, 1, 0), false, false),
        ] {
            assert_eq!(managers.may_lack(old, &run), to_old, "{run:?}");
            assert_eq!(managers.may_lack(new, &run), to_new, "{run:?}");
        }
        managers.record_acknowledged(old, Epoch(5), 10);
        assert!(!managers.may_lack(old, &run(5, 11, 10)));
        assert!(managers.may_lack(old, &run(5, 12, 11)));
        // After the list was lost, any manager may have been on it, also one that connects later.
        std::fs::remove_file(dir.path().join("managers.json")).unwrap();
        for (id, at) in [(1, 9), (2, 10)] {
            let mut managers = KnownManagers::open(dir.path(), at).unwrap();
            let back = serial(managers.admit(&hello(id, 10), None, Mono(0)));
            assert!(managers.may_lack(back, &run(5, 11, 10)), "{id}");
        }
    }

    #[test]
    fn a_damaged_list_of_managers_is_replaced_by_a_new_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("managers.json");
        for bytes in [&b""[..], b"[{\"id\":\"0000", &[0; 90]] {
            std::fs::write(&path, bytes).unwrap();
            let mut managers = KnownManagers::open(dir.path(), 2).unwrap();
            assert!(managers.known.is_empty() && !path.exists());
            serial(managers.admit(&hello(1, 10), None, Mono(0)));
            assert_eq!(KnownManagers::open(dir.path(), 2).unwrap().known.len(), 1);
        }
    }

    #[test]
    fn a_read_only_key_cannot_take_a_configuring_managers_id() {
        let dir = tempfile::tempdir().unwrap();
        let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
        let (own, read) = (key(1, Rights::Own), key(2, Rights::Read));
        let main = serial(managers.admit(&hello(1, 10), Some(&own), Mono(0)));
        serial(managers.admit(&hello(2, 20), Some(&read), Mono(0)));
        managers.end_session(main);
        let mut again = KnownManagers::open(dir.path(), 1).unwrap();
        for managers in [&mut managers, &mut again] {
            let refused = managers.admit(&hello(1, 66), Some(&read), Mono(60 * S));
            assert!(refused.is_err());
            serial(managers.admit(&hello(1, 11), Some(&own), Mono(60 * S)));
        }
        again.forget(Id(1)).unwrap();
        let reader = serial(again.admit(&hello(1, 12), Some(&read), Mono(90 * S)));
        again.record_acknowledged(reader, Epoch(1), 50);
        // The owner connects: the reader's session ends, and its acknowledgements no longer count.
        let main = serial(again.admit(&hello(1, 13), Some(&own), Mono(90 * S)));
        assert!(
            !again.record_contact(reader, Mono(91 * S)) && again.record_contact(main, Mono(91 * S))
        );
        let other = serial(again.admit(&hello(2, 21), Some(&own), Mono(90 * S)));
        again.record_acknowledged(other, Epoch(1), 50);
        assert_eq!(again.acknowledged_by_all(Epoch(1)), 0);
    }

    #[test]
    fn at_most_four_of_eight_managers_may_be_read_only() {
        let dir = tempfile::tempdir().unwrap();
        let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
        let (own, read) = (key(1, Rights::Own), key(2, Rights::Read));
        for id in 0..4 {
            serial(managers.admit(&hello(id, id), Some(&read), Mono(0)));
        }
        let fifth = managers.admit(&hello(4, 4), Some(&read), Mono(0));
        assert!(fifth.is_err());
        for id in 10..14 {
            serial(managers.admit(&hello(id, id), Some(&own), Mono(0)));
        }
        let ninth = managers.admit(&hello(14, 14), Some(&own), Mono(0));
        assert!(ninth.is_err());
    }

    #[test]
    fn a_ninth_manager_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
        for id in 0..8 {
            serial(managers.admit(&hello(id, id), None, Mono(0)));
        }
        assert!(managers.admit(&hello(9, 9), None, Mono(0)).is_err());
        serial(managers.admit(&hello(3, 3), None, Mono(0)));
    }

    #[test]
    fn a_manager_whose_fleet_the_agent_has_left_is_not_missed() {
        let dir = tempfile::tempdir().unwrap();
        let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
        let heard = |managers: &KnownManagers| {
            managers.last_contact().map(|(_, at)| at.unwrap_or_default().0)
        };
        for (id, at) in [(1, 10), (2, 20)] {
            serial(managers.admit(&hello(id, 1), None, Mono(at)));
        }
        assert_eq!(heard(&managers), Some(20));
        managers.record_removed_from_fleet(2);
        assert_eq!(heard(&managers), Some(10));
        managers.record_removed_from_fleet(1);
        assert_eq!(heard(&managers), None);
        let mut later = KnownManagers::open(dir.path(), 2).unwrap();
        assert_eq!(heard(&later), None);
        // It was added again.
        serial(later.admit(&hello(1, 2), None, Mono(5)));
        assert_eq!(heard(&KnownManagers::open(dir.path(), 3).unwrap()), Some(0));
    }

    #[test]
    fn records_stay_in_flight_until_a_manager_can_tell_which_it_has() {
        let dir = tempfile::tempdir().unwrap();
        let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
        for (acknowledged, through, sent) in [(50, 70, 70), (0, 10, 70), (0, 20, 70), (60, 61, 61)]
        {
            let session = serial(managers.admit(&hello(1, 10), None, Mono(0)));
            managers.record_acknowledged(session, Epoch(1), acknowledged);
            managers.record_sent(session, Epoch(1), through);
            assert_eq!(managers.in_flight(Epoch(1)), [InFlight { acknowledged, sent }]);
        }
    }
}
