//! Appends the records of one epoch to segment files.
//!
//! After a failed write or fsync, a segment is never written again, because a later fsync could
//! succeed although data was lost. The caller resumes after the last durable record in a new
//! segment, so records must remain available elsewhere until they are durable.
//!
//! An fsync can take seconds, so it may run on another thread while appending continues. Data is
//! considered durable only if the file has the expected name and length after the fsync, since
//! another program may have removed or replaced it.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use crate::base::error::{Context, Error, Result};
use crate::model::record::{GapReason, SeqSpan};
use crate::sys::files::disk::{self, File};
use crate::sys::journal::index::Segment;
use crate::sys::journal::segment::SegmentHeader;

/// The capacity that the write buffer retains after a write.
const LINES_BYTES_KEPT: usize = 4 * 1024;

#[derive(Debug)]
struct OpenSegment {
    file: Arc<File>,
    path: PathBuf,
    bytes: u64,
    /// The number of bytes at the start of the file that have been fsynced.
    durable_bytes: u64,
    /// Whether the directory still needs an fsync to make the file's name durable.
    fresh: bool,
}

/// A pending fsync of everything written before [`Appender::begin_sync`]. Any thread may run it; if
/// several do, the first performs the fsync and the others wait for its result.
#[derive(Debug)]
pub struct SyncJob {
    dir: PathBuf,
    /// The files to fsync, oldest first, with their paths and lengths.
    files: Vec<(Arc<File>, PathBuf, u64)>,
    /// Whether a segment was created since the previous fsync.
    pub has_fresh: bool,
    /// The journal position (last sequence number and record counts) up to which this fsync makes
    /// records durable.
    pub end: SegmentHeader,
    /// The total size in bytes of the records that this job makes durable.
    unsynced_bytes: usize,
    outcome: OnceLock<Result<()>>,
}

impl SyncJob {
    /// Performs the fsync, blocking until the disk has finished.
    pub fn run(&self) -> Result<()> {
        self.outcome.get_or_init(|| self.sync()).clone()
    }

    fn sync(&self) -> Result<()> {
        for (file, path, _) in &self.files {
            file.sync_data().file_context("sync", path)?;
        }
        if self.has_fresh {
            disk::sync_dir(&self.dir).file_context("sync", &self.dir)?;
        }
        Ok(())
    }
}

impl OpenSegment {
    /// Fails if another program has removed, replaced or resized the file.
    fn check(&self) -> Result<()> {
        let operation = || format!("write {}", self.path.display());
        let named = disk::metadata(&self.path).context(operation)?;
        let own = disk::file_metadata(&self.file).context(operation)?;
        let is_own = (named.device, named.inode) == (own.device, own.inode);
        if is_own && named.bytes == self.bytes {
            Ok(())
        } else {
            Err(Error::new(format!("{}: the file was modified by another program", operation())))
        }
    }

    /// Truncates the file to remove the bytes that haven't been fsynced. If another program has
    /// shortened the file, the unsynced bytes are assumed to still be at its end.
    fn truncate_to_durable(&self) -> io::Result<()> {
        let not_durable = self.bytes - self.durable_bytes;
        let left = disk::file_metadata(&self.file)?.bytes.saturating_sub(not_durable);
        self.file.set_len(left.min(self.durable_bytes))
    }
}

#[derive(Default)]
pub struct Appender {
    dir: PathBuf,
    /// The size at which a new segment is started.
    pub segment_bytes_max: u64,
    /// The sequence number of the last record that was synced to disk, and the record counts up to
    /// that point.
    pub durable: SegmentHeader,
    /// The sequence number of the last record that was written, and the record counts up to that
    /// point.
    written: SegmentHeader,
    /// The sequence number and record counts as of the last buffered record.
    pub taken: SegmentHeader,
    /// Buffered lines that have not been written yet.
    lines: String,
    /// Bytes written since the last sync.
    pub unsynced_bytes: usize,
    /// Segment files that have reached their size limit but are not yet fully fsynced, oldest
    /// first.
    full: Vec<OpenSegment>,
    open: Option<OpenSegment>,
    syncing: Option<Arc<SyncJob>>,
}

impl Appender {
    /// Creates an appender that continues from the journal position `base`, and writes segment
    /// files of about `segment_bytes_max` bytes.
    pub fn new(dir: &Path, base: SegmentHeader, segment_bytes_max: u64) -> Appender {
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

    /// Returns whether any record is not yet durable.
    pub fn is_dirty(&self) -> bool {
        self.taken.last != self.durable.last
    }

    pub fn has_full(&self) -> bool {
        !self.full.is_empty()
    }

    /// Buffers a line that covers the sequence numbers in `span`. If the line is a placeholder for
    /// dropped or summarised records, `gap` says why they are missing.
    pub fn add(&mut self, line: &str, span: SeqSpan, gap: Option<GapReason>) {
        self.lines.push_str(line);
        self.taken.last = span.seq;
        self.taken.totals.add(span, gap);
    }

    /// Writes the buffered lines. They become durable at the next fsync.
    pub fn write(&mut self) -> Result<Written> {
        let written = self.try_write();
        let written = written.inspect_err(|_| self.give_up())?;
        if written.bytes >= self.segment_bytes_max {
            // The segment is full. Check that no other program has modified its file, and then set
            // it aside so that the next write starts a new segment.
            self.check()?;
            self.full.extend(self.open.take());
        }
        Ok(written)
    }

    /// Fsyncs everything written so far, after waiting for any fsync in progress.
    pub fn sync(&mut self) -> Result<()> {
        if let Some(job) = self.syncing.clone() {
            self.end_sync(&job)?;
        }
        self.begin_sync().map_or(Ok(()), |job| self.end_sync(&job).map(drop))
    }

    /// Returns a job that fsyncs everything written so far, or `None` if no segment is open or a
    /// job is already pending. Writing may continue while the job runs.
    pub fn begin_sync(&mut self) -> Option<Arc<SyncJob>> {
        if self.syncing.is_some() || (self.full.is_empty() && self.open.is_none()) {
            return None;
        }
        let mut files = Vec::new();
        let mut has_fresh = false;
        for segment in self.full.iter_mut().chain(&mut self.open) {
            has_fresh |= std::mem::take(&mut segment.fresh);
            files.push((Arc::clone(&segment.file), segment.path.clone(), segment.bytes));
        }
        let job = SyncJob {
            dir: self.dir.clone(),
            files,
            has_fresh,
            end: self.written,
            unsynced_bytes: self.unsynced_bytes,
            outcome: OnceLock::new(),
        };
        Some(Arc::clone(self.syncing.insert(Arc::new(job))))
    }

    /// Waits for the fsync `job` to finish, and marks its records as durable.
    ///
    /// Returns `false` and does nothing if the job has already been handled, or if its segment
    /// files were abandoned after an error.
    ///
    /// If the fsync fails, or another program has modified the open segment, this discards
    /// everything that is not durable and returns an error.
    pub fn end_sync(&mut self, job: &Arc<SyncJob>) -> Result<bool> {
        if !self.syncing.as_ref().is_some_and(|current| Arc::ptr_eq(current, job)) {
            return Ok(false);
        }
        job.run().inspect_err(|_| self.give_up())?;
        self.syncing = None;
        self.check()?;
        for segment in self.full.iter_mut().chain(&mut self.open) {
            let synced = job.files.iter().find(|(file, ..)| Arc::ptr_eq(file, &segment.file));
            segment.durable_bytes = synced.map_or(segment.durable_bytes, |(_, _, bytes)| *bytes);
        }
        self.full.retain(|segment| segment.durable_bytes < segment.bytes);
        self.durable = job.end;
        self.unsynced_bytes -= job.unsynced_bytes;
        Ok(true)
    }

    fn check(&mut self) -> Result<()> {
        self.open.as_ref().map_or(Ok(()), OpenSegment::check).inspect_err(|_| self.give_up())
    }

    /// Writes the buffered lines, first creating a segment if none is open. After an error, the
    /// caller must call `give_up`.
    fn try_write(&mut self) -> Result<Written> {
        let mut fresh = None;
        if self.open.is_none() {
            fresh = Some(self.create_segment()?);
        }
        let open = self.open.as_mut().expect("the segment was opened above");
        let result = (&*open.file).write_all(self.lines.as_bytes());
        result.file_context("write", &open.path)?;
        open.bytes += self.lines.len() as u64;
        let bytes = open.bytes;
        self.unsynced_bytes += self.lines.len();
        self.written = self.taken;
        self.lines.clear();
        self.lines.shrink_to(LINES_BYTES_KEPT);
        Ok(Written { fresh, bytes })
    }

    /// Creates the next segment file, writes its header and makes it the open segment. Returns its
    /// entry for the index.
    fn create_segment(&mut self) -> Result<Segment> {
        let base = self.written;
        let path = self.dir.join(base.file_name());
        let header_line = base.line();
        let mut file = disk::create(&path).file_context("create", &path)?;
        if let Err(error) = file.write_all(header_line.as_bytes()) {
            // Remove the segment file, which has no complete header. Otherwise, readers could
            // mistake it for the start of the agent's records.
            let _ = disk::remove(&path);
            return Err(error).file_context("write", &path);
        }
        let bytes = header_line.len() as u64;
        let segment = Segment { path: path.clone(), header: base, last: base.last, bytes };
        let file = Arc::new(file);
        self.open = Some(OpenSegment { file, path, bytes, durable_bytes: 0, fresh: true });
        Ok(segment)
    }

    /// Abandons the open segments after a failure, and discards everything that is not durable.
    pub fn give_up(&mut self) {
        for segment in self.full.iter().chain(&self.open) {
            // Ignore errors: if truncation fails too, the next segment repeats some records, and
            // readers skip those duplicates.
            let _ = segment.truncate_to_durable();
        }
        self.full.clear();
        self.open = None;
        self.syncing = None;
        self.written = self.durable;
        self.taken = self.durable;
        self.lines.clear();
        self.unsynced_bytes = 0;
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct Written {
    /// The new segment, if this write created one.
    pub fresh: Option<Segment>,
    pub bytes: u64,
}
