//! The managers that an agent knows, and how many records each has.
//!
//! The list of managers is saved, but not how many records they have: each manager says that in
//! every session, as it may have been restored from a backup. Until then nothing is deleted that it
//! may need. A manager has one session. A newer connection of the same process replaces the old
//! one; another process with the same id is refused. A key that may only read can't use the id of a
//! manager that may configure, nor take all the places.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use super::rollbacks;
use super::spool::RunPart;
use crate::base::error::{Error, Result};
use crate::base::json::object_fields;
use crate::model::key::{Key, Rights};
use crate::model::record::SEQ_MAX;
use crate::model::{Epoch, Id, Mono, Name};
use crate::net::link::protocol::{EpochRange, Fork, Hello, SILENCE_MAX_S};
use crate::sys::files;
use crate::sys::journal::UnderWay;
use crate::sys::log;

/// Most managers that records are kept for.
pub const MANAGERS_MAX: usize = 8;
/// Most parts of runs that a manager calls by an epoch of their own.
const FORKS_MAX: usize = 100;
/// Most of those whose keys may only read.
pub const READERS_MAX: usize = 4;

struct KnownManager {
    id: Id,
    name: Name,
    /// What its key may do; everything without keys.
    rights: Rights,
    /// The run in which it connected first. It need not get all records of earlier ones.
    since_run: u64,
    /// This agent has left its fleet.
    has_left: bool,
    /// See [`rollbacks`]. Cursors have the epochs of parts.
    forks: Vec<Fork>,
    cursors: HashMap<Epoch, Fetched>,
    /// The latest session, and the process that it is with; `None` once it has ended.
    latest: u64,
    session: Option<Id>,
    /// When it was heard last; 0 if this process never has.
    heard: Mono,
}

object_fields!(KnownManager: id, name, rights, since_run, has_left or false, forks or Vec::new();
    cursors, latest, session, heard);

/// How far a manager has got with an epoch.
struct Fetched {
    /// The session in which it last said so.
    serial: u64,
    under_way: UnderWay,
}

pub struct Managers {
    path: PathBuf,
    /// The first run of which a new manager gets all records: the current one, or 0 if the list was
    /// lost, as the manager may have been on it.
    since: u64,
    known: Vec<KnownManager>,
    serial: u64,
    /// The list on disk lacks something.
    unsaved: bool,
}

impl Managers {
    /// Reads the list from `dir`. `run` is the current run's number. A damaged file is renamed:
    /// managers are listed again when they connect. The file is there from the first run on, so a
    /// missing one is noticed.
    pub fn open(dir: &Path, run: u64) -> Result<Managers> {
        let path = dir.join("managers.json");
        let known = files::load_own::<Vec<KnownManager>>(&path, "a list of managers")?;
        let is_new = known.is_none() && run == 1;
        let was_lost = match &known {
            Some(known) => known.iter().any(|k| k.since_run == 0),
            None => !is_new,
        };
        let managers = Managers {
            path,
            since: if was_lost { 0 } else { run },
            known: known.unwrap_or_default(),
            serial: 0,
            unsaved: false,
        };
        if is_new {
            managers.save_or_log();
        }
        Ok(managers)
    }

    /// Begins a session with a manager that uses `key`. Returns the session's number. An older
    /// session of it ends.
    ///
    /// # Errors
    /// Why it is refused, for the manager and for the log.
    pub fn admit(&mut self, hello: &Hello, key: Option<&Key>, now: Mono) -> Result<u64, String> {
        let rights = key.map_or(Rights::Own, |key| key.rights);
        let at = match self.known.iter().position(|k| k.id == hello.id) {
            Some(at) => at,
            None => self.learn(hello, rights)?,
        };
        let known = &mut self.known[at];
        if rights < known.rights {
            let name = &known.name;
            return Err(format!(
                "manager {name} ({}) has used a key that may configure, and this one may only read; to accept it, run tcpmon-agent --forget {name}",
                hello.id
            ));
        }
        let is_silent = now.since(known.heard).as_secs() >= SILENCE_MAX_S;
        if rights > known.rights {
            // A session with a weaker key was somebody else's, or is outdated.
            known.cursors.clear();
        } else if known.session.is_some_and(|other| other != hello.instance) && !is_silent {
            let name = &known.name;
            return Err(format!(
                "manager {name} ({}) is connected already, from another process with its id",
                hello.id
            ));
        }
        self.serial += 1;
        known.latest = self.serial;
        known.session = Some(hello.instance);
        known.heard = now;
        let is_back = std::mem::take(&mut known.has_left);
        let changed = is_back || known.name != hello.name || known.rights != rights;
        known.name = hello.name.clone();
        known.rights = rights;
        if changed {
            self.save_or_log();
        }
        Ok(self.serial)
    }

    fn learn(&mut self, hello: &Hello, rights: Rights) -> Result<usize, String> {
        let readers = self.known.iter().filter(|k| k.rights == Rights::Read);
        if rights == Rights::Read && readers.count() >= READERS_MAX {
            return Err(format!(
                "{READERS_MAX} managers that may only read are known already; to make room, run tcpmon-agent --forget NAME"
            ));
        }
        if self.known.len() >= MANAGERS_MAX {
            return Err(format!(
                "{MANAGERS_MAX} managers are known already; to make room, run tcpmon-agent --forget NAME"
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
            latest: 0,
            session: None,
            heard: Mono(0),
        });
        if let Err(error) = self.save() {
            self.known.pop();
            return Err(error.to_string());
        }
        Ok(self.known.len() - 1)
    }

    /// Notes that a session's manager has sent something. Returns false if the session was ended.
    pub fn heard(&mut self, serial: u64, now: Mono) -> bool {
        if self.unsaved {
            self.unsaved = self.save().is_err();
        }
        let known = self.known.iter_mut().find(|known| known.is_in(serial));
        known.map(|known| known.heard = now).is_some()
    }

    /// Notes that a session has ended.
    pub fn left(&mut self, serial: u64) {
        let known = self.known.iter_mut().find(|known| known.is_in(serial));
        known.into_iter().for_each(|known| known.session = None);
    }

    /// Notes that a session's manager wants no more. One that came in this run and has only looked is forgotten.
    pub fn said_goodbye(&mut self, serial: u64) {
        let is_new =
            |known: &KnownManager| known.since_run == self.since && known.cursors.is_empty();
        self.known.retain(|known| !(known.is_in(serial) && is_new(known)));
        self.save_or_log();
    }

    /// Notes that this agent has left the fleet of a session's manager.
    pub fn note_left(&mut self, serial: u64) {
        if let Some(known) = self.known.iter_mut().find(|known| known.is_in(serial)) {
            known.has_left = true;
            self.save_or_log();
        }
    }

    /// Whether the session is still its manager's.
    pub fn is_current(&self, serial: u64) -> bool {
        self.known.iter().any(|k| k.is_in(serial))
    }

    /// Notes the last record of `epoch` that a session's manager has. The first such message in a
    /// session counts even if the number is lower than before.
    pub fn reached(&mut self, serial: u64, epoch: Epoch, seq: u64) {
        self.note(serial, epoch, |under_way| {
            under_way.acknowledged = seq.max(under_way.acknowledged);
            under_way.sent = under_way.acknowledged.max(under_way.sent);
        });
    }

    /// Notes the last record of `epoch` that was sent to a session's manager.
    pub fn sent(&mut self, serial: u64, epoch: Epoch, seq: u64) {
        self.note(serial, epoch, |under_way| under_way.sent = seq);
    }

    fn note(&mut self, serial: u64, epoch: Epoch, change: impl FnOnce(&mut UnderWay)) {
        if let Some(known) = self.known.iter_mut().find(|k| k.is_in(serial)) {
            let cursor = known.cursors.get(&epoch);
            let said = cursor.filter(|cursor| cursor.serial == serial);
            let mut under_way = said.map(|cursor| cursor.under_way).unwrap_or_default();
            change(&mut under_way);
            known.cursors.insert(epoch, Fetched { serial, under_way });
        }
    }

    /// The last number of a run that every known manager has; 0 while none is known.
    pub fn floor(&self, run: Epoch) -> u64 {
        self.known.iter().map(|known| known.reached(run)).min().unwrap_or(0)
    }

    /// Records of a run that were sent to managers and not acknowledged yet, and where its parts
    /// begin.
    pub fn under_way(&self, run: Epoch) -> Vec<UnderWay> {
        let parts = self.known.iter().flat_map(|known| {
            let parts = known.parts(whole(run)).into_iter();
            parts.map(|part| (part.range, known.cursors.get(&part.range.epoch)))
        });
        let all = parts.flat_map(|(part, cursor)| {
            let begins = UnderWay { acknowledged: part.first - 1, sent: part.first - 1 };
            let begins = Some(begins).filter(|_| part.first > 1);
            begins.into_iter().chain(cursor.map(|cursor| cursor.under_way))
        });
        all.collect()
    }

    /// The last number of `epoch` that a session's manager has acknowledged to this process, in
    /// whatever session.
    pub fn acknowledged(&self, serial: u64, epoch: Epoch) -> u64 {
        let known = self.known.iter().find(|k| k.is_in(serial));
        let cursor = known.and_then(|known| known.cursors.get(&epoch));
        cursor.map_or(0, |cursor| cursor.under_way.acknowledged)
    }

    /// The parts of these runs, as a session's manager calls them.
    pub fn parts(&self, serial: u64, runs: Vec<RunPart>) -> Vec<RunPart> {
        match self.known.iter().find(|k| k.is_in(serial) && !k.forks.is_empty()) {
            Some(known) => runs.into_iter().flat_map(|run| known.parts(run)).collect(),
            None => runs,
        }
    }

    /// How runs were divided for a session's manager.
    pub fn forks(&self, serial: u64) -> &[Fork] {
        let known = self.known.iter().find(|k| k.is_in(serial));
        known.map_or(&[], |known| &known.forks)
    }

    /// The run that an epoch of whatever manager belongs to, and the last number before the epoch.
    pub fn place_of(&self, epoch: Epoch) -> (Epoch, u64) {
        let found = self.known.iter().find_map(|KnownManager { forks, .. }| {
            let fork = forks.iter().find(|fork| fork.epoch == epoch)?;
            Some((rollbacks::run_of(forks, epoch), fork.after))
        });
        found.unwrap_or((epoch, 0))
    }

    /// Gives the rest of an epoch a new one, for a session's manager.
    ///
    /// # Errors
    /// Why it is not done.
    pub fn fork(&mut self, serial: u64, fork: Fork) -> Result<(), String> {
        if let Some(known) = self.known.iter_mut().find(|k| k.is_in(serial)) {
            if known.forks.len() >= FORKS_MAX {
                return Err(format!("has had other records than this agent {FORKS_MAX} times"));
            }
            known.forks.push(fork);
            // If the disk fails now, it is tried again.
            self.unsaved = self.save().inspect_err(|error| log::line(error)).is_err();
        }
        Ok(())
    }

    /// Forgets how runs were divided that are not among these.
    pub fn keep_runs(&mut self, runs: &[RunPart]) {
        for KnownManager { forks, .. } in &mut self.known {
            let all = forks.clone();
            let is_kept = |epoch| runs.iter().any(|run| run.range.epoch == epoch);
            forks.retain(|fork| is_kept(rollbacks::run_of(&all, fork.of)));
        }
    }

    /// Whether a session's manager may lack records of a run. Of runs from before its first
    /// connection it only gets what is still there.
    pub fn may_lack(&self, serial: u64, run: &RunPart) -> bool {
        let Some(known) = self.known.iter().find(|k| k.is_in(serial)) else {
            return false;
        };
        let held = run.range.first <= run.range.last;
        let cursor = known.cursor(run.range.epoch);
        cursor.unwrap_or(0) < run.range.last && (held || run.order >= known.since_run)
    }

    /// Their names, and whether each is connected.
    pub fn links(&self) -> impl Iterator<Item = (&Name, bool)> {
        self.known.iter().map(|known| (&known.name, known.session.is_some()))
    }

    /// The manager that was heard last, of those in whose fleet this agent is, and when; 0 if this
    /// process has heard none.
    pub fn last_heard(&self) -> Option<(Name, Mono)> {
        let all = self.known.iter().filter(|known| !known.has_left);
        let last = all.max_by_key(|known| known.heard)?;
        Some((last.name.clone(), last.heard))
    }

    /// The id of the manager with this name, or with this id if several have the same name.
    pub fn meant(&self, name: &Name) -> Result<Id> {
        let means = |k: &&KnownManager| k.name == *name || k.id.to_string() == name.as_str();
        let meant: Vec<Id> = self.known.iter().filter(means).map(|k| k.id).collect();
        let list = |known: &mut dyn Iterator<Item = String>| known.collect::<Vec<_>>().join(", ");
        let why = match meant[..] {
            [id] => return Ok(id),
            [] if self.known.is_empty() => "no such manager; none is known".to_string(),
            [] => {
                let known = list(&mut self.known.iter().map(|k| k.name.to_string()));
                format!("no such manager; known: {known}")
            }
            _ => {
                let ids = list(&mut meant.iter().map(Id::to_string));
                format!("several have that name; give the id: {ids}")
            }
        };
        Err(Error::new(format!("forget manager {name}: {why}")))
    }

    pub fn forget(&mut self, id: Id) -> Result<()> {
        let Some(at) = self.known.iter().position(|k| k.id == id) else {
            return Ok(());
        };
        self.known.remove(at);
        self.save()
    }

    fn save_or_log(&self) {
        self.save().unwrap_or_else(log::line);
    }

    fn save(&self) -> Result<()> {
        files::keep(&self.path, &self.known)
    }
}

/// A run with every number that it may have.
fn whole(run: Epoch) -> RunPart {
    RunPart { order: 0, range: EpochRange { epoch: run, first: 1, last: SEQ_MAX } }
}

impl KnownManager {
    /// The parts of a run, as this manager calls them.
    fn parts(&self, run: RunPart) -> Vec<RunPart> {
        rollbacks::parts(&self.forks, run)
    }

    /// The last number of a run up to which it has all parts.
    fn reached(&self, run: Epoch) -> u64 {
        let mut reached = 0;
        for part in self.parts(whole(run)) {
            let EpochRange { epoch, first, last } = part.range;
            reached = self.cursor(epoch).unwrap_or(0).clamp(first - 1, last);
            if reached < last {
                break;
            }
        }
        reached
    }

    /// The last number of `epoch` that it has, if it has said so in its latest session.
    fn cursor(&self, epoch: Epoch) -> Option<u64> {
        let cursor = self.cursors.get(&epoch);
        let said = cursor.filter(|cursor| cursor.serial == self.latest);
        said.map(|cursor| cursor.under_way.acknowledged)
    }

    /// Whether it is connected in this session.
    fn is_in(&self, serial: u64) -> bool {
        self.session.is_some() && self.latest == serial
    }
}

#[cfg(test)]
mod tests;
