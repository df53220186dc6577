//! The agent's records on disk: it numbers them, writes them in groups, and deletes them when every
//! manager has them. At the size limit, the oldest plain results become summaries. Only if that is
//! not enough, the oldest records are dropped.
//!
//! Numbers have no gaps. While the disk fails, records wait in a queue, and managers get them from
//! there. When the queue is full, further ones are dropped and counted in a gap record. Probing
//! never waits for the disk.

mod queue;
mod room;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use queue::{QUEUE_MAX, Queue, span_of};
use room::Room;

use super::own_runs::OwnRuns;
use crate::bell::Bell;
use crate::clock;
use crate::error::{Error, Result};
use crate::files;
use crate::journal::{Appender, Base, Depth, Follower, Index, SyncJob, UnderWay, gap_of};
use crate::log;
use crate::model::{Epoch, Id, Mono, Wall};
use crate::proto::EpochRange;
use crate::record::{Body, GapWhy};
use crate::threads::{self, STACK_BYTES, lock};

/// Records are written within this time of their making, unless the user says otherwise.
pub const FLUSH_DEFAULT: Duration = Duration::from_millis(50);
/// Records begin to be made durable within this time of being written.
pub const SYNC_EVERY: Duration = Duration::from_secs(1);
/// Results without a failure have more time, unless the user says otherwise: each sync writes some
/// 8 KiB, and flash wears out.
pub const SYNC_PLAIN_EVERY: Duration = Duration::from_secs(15);
/// With this many bytes that are not durable, they have not.
const PLAIN_BYTES_MAX: usize = 64 * 1024;
/// Pause between two tries on a disk that fails.
pub const RETRY_EVERY: Duration = Duration::from_secs(1);
/// Smallest spool limit, in bytes.
pub const LIMIT_MIN: u64 = 256 * 1024;

/// How a spool is kept.
pub struct SpoolOptions {
    pub limit: u64,
    /// Records are written within this time of their making.
    pub flush: Duration,
    /// Results without a failure begin to be made durable within this time after that.
    pub sync_plain_every: Duration,
}

pub struct Spool {
    queue: Mutex<Queue>,
    /// Wakes the writer, and the syncer.
    filled: Condvar,
    wanted: Condvar,
    index: Mutex<Index>,
    appender: Mutex<Appender>,
    runs: Mutex<OwnRuns>,
    room: Mutex<Room>,
    /// Rings when there are new records. Others ring it for whatever else is to be sent.
    pub bell: Arc<Bell>,
    /// The data directory.
    pub data: PathBuf,
    /// The current epoch, and its place among the agent's runs.
    pub epoch: Epoch,
    pub order: u64,
    options: SpoolOptions,
    #[cfg(test)]
    threads: Mutex<tests::Threads>,
}

/// A run of the agent: its number among the runs, and its records that can be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunPart {
    pub order: u64,
    /// Empty when its records are gone.
    pub range: EpochRange,
}

impl Spool {
    /// Opens the spool in the data directory `data` for a new epoch of `agent`.
    pub fn open(data: &Path, agent: Id, options: SpoolOptions) -> Result<Arc<Spool>> {
        let dir = &data.join("spool");
        files::ensure_dir(dir)?;
        files::remove_leftovers(dir);
        let (mut index, mut notes) = Index::open(dir, Depth::Everything)?;
        if room::recover(data, &index) {
            (index, notes) = Index::open(dir, Depth::Everything)?;
        }
        for note in notes {
            log::line(format_args!("spool: {note}"));
        }
        let mut runs = OwnRuns::open(data)?;
        index.epochs().for_each(|held| runs.reached(held.epoch, held.order, held.last()));
        let order = index.next_order().max(runs.next_order());
        let base = Base::new(agent, Epoch(clock::random()), order);
        let room = Room::new(data, options.limit);
        room.reserve();
        let appender = Appender::new(dir, base, room.segment_bytes);
        let spool = Arc::new(Spool {
            queue: Mutex::default(),
            filled: Condvar::new(),
            wanted: Condvar::new(),
            index: Mutex::new(index),
            appender: Mutex::new(appender),
            runs: Mutex::new(runs),
            room: Mutex::new(room),
            bell: Arc::default(),
            data: data.to_path_buf(),
            epoch: base.epoch,
            order: base.order,
            options,
            #[cfg(test)]
            threads: Mutex::default(),
        });
        let (writing, syncing) = (Arc::clone(&spool), Arc::clone(&spool));
        threads::start("spool", STACK_BYTES, move || writing.run())?;
        threads::start("sync", STACK_BYTES, move || syncing.run_syncs())?;
        Ok(spool)
    }

    /// Takes a record and returns its number. It never waits for the disk.
    pub fn push(&self, at: Wall, body: &Body) -> u64 {
        let (seq, is_due) = lock(&self.queue).push(at, body);
        if is_due {
            self.filled.notify_one();
        }
        seq
    }

    /// The last record's number.
    pub fn last(&self) -> u64 {
        lock(&self.queue).last
    }

    /// Every run that is remembered, oldest first, the current one last.
    pub fn runs(&self) -> Vec<RunPart> {
        let current = self.epoch;
        let ready = lock(&self.queue).ready();
        let index = lock(&self.index);
        let run =
            |order, epoch, first, last| RunPart { order, range: EpochRange { epoch, first, last } };
        let held = index.epochs().map(|e| run(e.order, e.epoch, e.first(), e.last()));
        let mut all: Vec<RunPart> = held.collect();
        drop(index);
        let runs = lock(&self.runs);
        let others = runs.all.iter().filter(|run| run.epoch != current);
        let find = |all: &[RunPart], order, epoch| {
            all.binary_search_by_key(&(order, epoch), |run| (run.order, run.range.epoch))
        };
        for ended in others {
            match find(&all, ended.order, ended.epoch) {
                Ok(held) => all[held].range.last = all[held].range.last.max(ended.last),
                Err(place) => {
                    all.insert(place, run(ended.order, ended.epoch, ended.last + 1, ended.last))
                }
            }
        }
        drop(runs);
        let order = self.order;
        let first = find(&all, order, current).map_or(1, |held| all.remove(held).range.first);
        all.push(run(order, current, first.min(ready + 1), ready));
        all
    }

    /// Reads on, up to number `until` and about `bytes` of lines, from files or from memory.
    /// Records that are gone become a gap.
    pub fn read(
        &self,
        follower: &mut Follower,
        until: u64,
        bytes: usize,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let now = clock::wall();
        let begun = out.len();
        let (written, durable) = if follower.epoch == self.epoch {
            let queue = lock(&self.queue);
            (queue.written, queue.durable)
        } else {
            (u64::MAX, u64::MAX)
        };
        follower.read(&self.index, until.min(written), bytes, now, out)?;
        if out.len() > begun || follower.next > until {
            return Ok(());
        }
        if follower.next <= durable {
            // If others of the run are left, somebody has removed a file.
            let is_here = lock(&self.index).epoch(follower.epoch).is_some();
            let why = if is_here { GapWhy::Vanished } else { GapWhy::Deleted };
            follower.give_up(until.min(durable), why, now, out);
        } else {
            let queue = lock(&self.queue);
            // What was written meanwhile is in a file the next time.
            if follower.next > queue.written {
                follower.read_lines(queue.lines.as_bytes(), until, bytes, now, out);
            }
        }
        Ok(())
    }

    /// The bytes that it takes on disk.
    pub fn bytes(&self) -> u64 {
        lock(&self.index).bytes()
    }

    /// Why it can't write, if it can't. It notices within a minute that a disk takes no new files.
    pub fn trouble(&self) -> Option<String> {
        let queue = lock(&self.queue);
        queue.trouble.as_ref().or(queue.unsaved.as_ref()).cloned()
    }

    /// Records dropped since the start.
    pub fn dropped(&self) -> u64 {
        lock(&self.queue).dropped
    }

    /// Records of `epoch` that are being sent. They must not be summarised.
    pub fn note_under_way(&self, epoch: Epoch, under_way: Vec<UnderWay>) {
        lock(&self.runs).note_under_way(epoch, under_way);
    }

    /// Deletes records of `epoch` up to `through`, as every manager has them.
    pub fn delete_through(&self, epoch: Epoch, through: u64) {
        if epoch == self.epoch {
            lock(&self.queue).drop_through(through);
        }
        let mut index = lock(&self.index);
        let removed = index.remove_through(epoch, through, Some(self.epoch));
        if let Err(error) = removed {
            log::line(format_args!("spool: {error}"));
        }
    }
}

impl Spool {
    /// Waits until this is due.
    fn wait(&self, wakes: &Condvar, due: impl Fn(&Queue) -> Option<Mono>) {
        let mut queue = lock(&self.queue);
        loop {
            queue = match due(&queue).map(|at| at.since(clock::mono())) {
                Some(Duration::ZERO) => return,
                Some(left) => wakes.wait_timeout(queue, left).expect("spool state").0,
                None => wakes.wait(queue).expect("spool state"),
            };
        }
    }

    /// The writer's thread.
    fn run(&self) {
        loop {
            self.wait(&self.filled, |queue| queue.write_at(self.options.flush));
            self.write();
        }
    }

    /// Writes a group of records, and has it made durable.
    fn write(&self) {
        let mut appender = lock(&self.appender);
        let (lines, is_urgent) = lock(&self.queue).take_part(appender.taken.last);
        match self.append(&mut appender, &lines) {
            Ok(()) => self.plan_sync(&appender, is_urgent),
            Err(error) => self.in_trouble(&mut appender, &error),
        }
    }

    fn append(&self, appender: &mut Appender, lines: &str) -> Result<()> {
        if lines.is_empty() {
            return Ok(());
        }
        if appender.begins_segment() {
            files::check_own(&self.data, appender.durable.agent)?;
        }
        for line in lines.split_inclusive('\n') {
            let span = span_of(line);
            appender.add(line, span, gap_of(span, line.as_bytes()));
        }
        let written = appender.write()?;
        let mut index = lock(&self.index);
        if let Some(segment) = written.fresh {
            index.add(segment);
        }
        index.grow(&appender.taken, written.bytes);
        drop(index);
        lock(&self.queue).written = appender.taken.last;
        self.bell.ring();
        Ok(())
    }

    /// Decides when to make durable what was written.
    fn plan_sync(&self, appender: &Appender, is_urgent: bool) {
        let mut queue = lock(&self.queue);
        // The first sync also saves where earlier runs ended, before their files are deleted.
        let is_first = queue.durable == 0;
        let is_pressing = is_first || queue.trouble.is_some() || queue.count > QUEUE_MAX / 2;
        let pause = match appender.unsynced_bytes {
            0 => return,
            _ if is_pressing || appender.has_full() => Duration::ZERO,
            bytes if is_urgent || bytes >= PLAIN_BYTES_MAX => SYNC_EVERY,
            _ => self.options.sync_plain_every,
        };
        let at = clock::mono().after(pause);
        if queue.sync_at.is_none_or(|known| at < known) {
            queue.sync_at = Some(at);
            self.wanted.notify_one();
        }
    }

    /// The syncer's thread. A disk may take seconds for a sync, and the writer goes on meanwhile.
    fn run_syncs(&self) {
        loop {
            self.wait(&self.wanted, |queue| queue.sync_at);
            if let Some(job) = self.begin_sync() {
                let _ = job.run();
                self.end_sync(&job);
            }
        }
    }

    fn begin_sync(&self) -> Option<Arc<SyncJob>> {
        let mut appender = lock(&self.appender);
        lock(&self.queue).sync_at = None;
        appender.begin_sync()
    }

    /// Takes the result of a sync, and does what else takes long.
    fn end_sync(&self, job: &Arc<SyncJob>) {
        let mut appender = lock(&self.appender);
        match appender.end_sync(job) {
            Ok(true) => {}
            // The writer has had trouble meanwhile.
            Ok(false) => return,
            Err(error) => return self.in_trouble(&mut appender, &error),
        }
        drop(appender);
        let last = job.end.last;
        let mut queue = lock(&self.queue);
        queue.durable = last;
        queue.drop_through(last);
        if queue.trouble.take().is_some() {
            log::line("spool: writing again");
            self.bell.ring();
        }
        drop(queue);
        self.filled.notify_one();
        // Before files are deleted, as nothing else tells then where a run has ended.
        self.note_run(last);
        if job.has_fresh {
            lock(&self.room).reserve();
        }
        self.keep_within_limit(last);
    }

    /// Saves the last number of this run beside the spool, and those of earlier ones.
    fn note_run(&self, last: u64) {
        let mut runs = lock(&self.runs);
        runs.reached(self.epoch, self.order, last);
        if !runs.take_save_due(clock::mono()) {
            return;
        }
        let (path, kept) = runs.file();
        drop(runs);
        let kept = files::keep(&path, &kept);
        if kept.is_err() {
            lock(&self.runs).note_unsaved();
        }
        let unsaved = kept.err().map(|error| error.to_string());
        let mut queue = lock(&self.queue);
        if let Some(error) = unsaved.as_ref().filter(|_| queue.unsaved.is_none()) {
            log::line(format_args!("spool: {error}"));
        }
        queue.unsaved = unsaved;
    }

    /// The disk takes nothing. What is not durable is written again later.
    fn in_trouble(&self, appender: &mut Appender, error: &Error) {
        appender.give_up();
        let mut queue = lock(&self.queue);
        queue.write_again();
        if queue.trouble.is_none() {
            log::line(format_args!(
                "spool: {error}; records wait in memory, and managers get them from there"
            ));
        }
        queue.trouble = Some(error.to_string());
        drop(queue);
        self.bell.ring();
        if error.is_of_full_disk() {
            self.make_way(&appender.durable);
        }
    }
}

#[cfg(test)]
mod tests;
