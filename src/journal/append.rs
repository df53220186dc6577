//! Writing one epoch's records to segments.
//!
//! After a failed write or sync, the segment is never written again: a later sync of it could succeed
//! although data is lost. Whoever appends goes on after the last durable number, in a new segment. Until
//! lines are durable, someone else has to have them.
//!
//! A sync may take seconds. So it can run on another thread while more lines are written.
//!
//! Nothing counts as durable unless the file still has its name and its length, as somebody may
//! have removed or replaced it.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use crate::error::{Context, Error, Result};
use crate::files::disk::{self, File};
use crate::journal::index::Segment;
use crate::journal::segment::Base;
use crate::record::{GapWhy, SeqSpan};

/// Memory kept for lines once they are written.
const LINES_BYTES_KEPT: usize = 4 * 1024;

#[derive(Debug)]
struct OpenSegment {
    file: Arc<File>,
    path: PathBuf,
    bytes: u64,
    /// The part that is durable.
    durable_bytes: u64,
    /// The directory was not synced since the file was created.
    fresh: bool,
}

/// Makes durable what was written before [`Appender::begin_sync`]. Any thread may run it. If several do,
/// the first one syncs, and the others wait for the result.
#[derive(Debug)]
pub struct SyncJob {
    dir: PathBuf,
    /// The files, oldest first, and how much of each was written.
    files: Vec<(Arc<File>, PathBuf, u64)>,
    /// A segment was begun since the last one.
    pub has_fresh: bool,
    /// The last number that it makes durable, and the totals up to it.
    pub end: Base,
    /// How much was written since the last sync.
    unsynced_bytes: usize,
    outcome: OnceLock<Result<()>>,
}

impl SyncJob {
    /// Takes as long as the disk does.
    pub fn run(&self) -> Result<()> {
        self.outcome.get_or_init(|| self.sync()).clone()
    }

    fn sync(&self) -> Result<()> {
        for (file, path, _) in &self.files {
            file.sync_data().context(|| format!("sync {}", path.display()))?;
        }
        if self.has_fresh {
            disk::sync_dir(&self.dir).context(|| format!("sync {}", self.dir.display()))?;
        }
        Ok(())
    }
}

impl OpenSegment {
    /// Whether the file still has its name and its length.
    fn check(&self) -> Result<()> {
        let doing = || format!("write {}", self.path.display());
        let named = disk::look(&self.path).context(doing)?;
        let own = disk::look_at_open(&self.file).context(doing)?;
        let is_own = (named.device, named.inode) == (own.device, own.inode);
        if is_own && named.bytes == self.bytes {
            Ok(())
        } else {
            Err(Error::new(format!("{}: another program changed it", doing())))
        }
    }

    /// Shortens the file to its durable part. If another program shortened it, everything written
    /// since then goes, too.
    fn cut_off(&self) -> io::Result<()> {
        let not_durable = self.bytes - self.durable_bytes;
        let left = disk::look_at_open(&self.file)?.bytes.saturating_sub(not_durable);
        self.file.set_len(left.min(self.durable_bytes))
    }
}

#[derive(Default)]
pub struct Appender {
    dir: PathBuf,
    /// A segment ends at this size.
    pub segment_bytes_max: u64,
    /// Agent, epoch and order, with the last durable number and the totals up to it.
    pub durable: Base,
    /// The same for the last number that was written, and for the last one that was taken.
    written: Base,
    pub taken: Base,
    /// Lines that are not written yet.
    lines: String,
    /// Bytes written since the last sync.
    pub unsynced_bytes: usize,
    /// Segments that are full, and not durable yet, oldest first.
    full: Vec<OpenSegment>,
    open: Option<OpenSegment>,
    syncing: Option<Arc<SyncJob>>,
}

impl Appender {
    /// Appends after `base`, to segments of about `segment_bytes_max` in `dir`.
    pub fn new(dir: &Path, base: Base, segment_bytes_max: u64) -> Appender {
        Appender {
            dir: dir.to_path_buf(),
            segment_bytes_max,
            durable: base,
            written: base,
            taken: base,
            ..Appender::default()
        }
    }

    pub fn begins_segment(&self) -> bool {
        self.open.is_none()
    }

    /// Whether anything waits to be written or made durable.
    pub fn is_dirty(&self) -> bool {
        self.taken.last != self.durable.last
    }

    pub fn has_full(&self) -> bool {
        !self.full.is_empty()
    }

    /// Takes a line that covers these numbers, and says why if it is a gap.
    pub fn add(&mut self, line: &str, span: SeqSpan, gap: Option<GapWhy>) {
        self.lines.push_str(line);
        self.taken.last = span.seq;
        self.taken.totals.add(span, gap);
    }

    /// Writes the lines. They are durable after the next sync.
    pub fn write(&mut self) -> Result<Written> {
        let written = self.try_write();
        let written = written.inspect_err(|_| self.give_up())?;
        if written.bytes >= self.segment_bytes_max {
            // The next line begins a segment.
            self.check()?;
            self.full.extend(self.open.take());
        }
        Ok(written)
    }

    /// Makes what was written durable. If another sync is under way, it waits for that first.
    pub fn sync(&mut self) -> Result<()> {
        if let Some(job) = self.syncing.clone() {
            self.end_sync(&job)?;
        }
        self.begin_sync().map_or(Ok(()), |job| self.end_sync(&job).map(drop))
    }

    /// What has to be done to make durable what was written. `None` if there is nothing to do, or if a
    /// sync is under way. More can be written meanwhile.
    pub fn begin_sync(&mut self) -> Option<Arc<SyncJob>> {
        if self.syncing.is_some() || (self.full.is_empty() && self.open.is_none()) {
            return None;
        }
        let (mut files, mut has_fresh) = (Vec::new(), false);
        for open in self.full.iter_mut().chain(&mut self.open) {
            has_fresh |= std::mem::take(&mut open.fresh);
            files.push((Arc::clone(&open.file), open.path.clone(), open.bytes));
        }
        let (dir, end, outcome) = (self.dir.clone(), self.written, OnceLock::new());
        let unsynced_bytes = self.unsynced_bytes;
        let job = SyncJob { dir, files, has_fresh, end, unsynced_bytes, outcome };
        Some(Arc::clone(self.syncing.insert(Arc::new(job))))
    }

    /// Takes the result of a job, and waits for it if need be. Returns false if it says nothing, as it
    /// was taken before, or the files were given up.
    pub fn end_sync(&mut self, job: &Arc<SyncJob>) -> Result<bool> {
        if !self.syncing.as_ref().is_some_and(|current| Arc::ptr_eq(current, job)) {
            return Ok(false);
        }
        job.run().inspect_err(|_| self.give_up())?;
        self.syncing = None;
        self.check()?;
        for open in self.full.iter_mut().chain(&mut self.open) {
            let synced = job.files.iter().find(|(file, ..)| Arc::ptr_eq(file, &open.file));
            open.durable_bytes = synced.map_or(open.durable_bytes, |(_, _, bytes)| *bytes);
        }
        self.full.retain(|open| open.durable_bytes < open.bytes);
        self.durable = job.end;
        self.unsynced_bytes -= job.unsynced_bytes;
        Ok(true)
    }

    fn check(&mut self) -> Result<()> {
        self.open.as_ref().map_or(Ok(()), OpenSegment::check).inspect_err(|_| self.give_up())
    }

    fn try_write(&mut self) -> Result<Written> {
        let mut fresh = None;
        if self.open.is_none() {
            fresh = Some(self.begin()?);
        }
        let open = self.open.as_mut().expect("just opened");
        let written = (&*open.file).write_all(self.lines.as_bytes());
        written.context(|| format!("write {}", open.path.display()))?;
        open.bytes += self.lines.len() as u64;
        let bytes = open.bytes;
        self.unsynced_bytes += self.lines.len();
        self.written = self.taken;
        self.lines.clear();
        self.lines.shrink_to(LINES_BYTES_KEPT);
        Ok(Written { fresh, bytes })
    }

    fn begin(&mut self) -> Result<Segment> {
        let base = self.written;
        let path = self.dir.join(base.file_name());
        let line = base.line();
        let mut file = disk::create(&path).context(|| format!("create {}", path.display()))?;
        if let Err(error) = file.write_all(line.as_bytes()) {
            // It has no records. Left there, it would look like the beginning of its epoch.
            let _ = disk::remove(&path);
            return Err(error).context(|| format!("write {}", path.display()));
        }
        let bytes = line.len() as u64;
        let segment = Segment { path: path.clone(), base, last: base.last, bytes };
        let file = Arc::new(file);
        self.open = Some(OpenSegment { file, path, bytes, durable_bytes: 0, fresh: true });
        Ok(segment)
    }

    /// Gives up the segments after a failure, and forgets what is not durable.
    pub fn give_up(&mut self) {
        for open in self.full.iter().chain(&self.open) {
            // If that fails, too, readers see lines that are repeated in the next segment.
            let _ = open.cut_off();
        }
        self.full.clear();
        (self.open, self.syncing) = (None, None);
        (self.written, self.taken) = (self.durable, self.durable);
        self.lines.clear();
        self.unsynced_bytes = 0;
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct Written {
    /// The segment, if this write began it.
    pub fresh: Option<Segment>,
    pub bytes: u64,
}
