//! The in-memory index of a journal directory, which lists the segment files of each epoch.
//!
//! Opening the index changes nothing on disk. Records are deleted only a whole segment at a time,
//! and an epoch's newest segment is deleted only when the entire epoch is.

use std::path::{Path, PathBuf};

use crate::base::error::{Context, Result};
use crate::base::sort::CompactSort;
use crate::model::record::{self, GapReason, LINE_BYTES_MAX, Record, SeqSpan};
use crate::model::{Epoch, Id};
use crate::sys::files::{disk, read_bounded, remove, replace};
use crate::sys::journal::segment::{Item, Scanner, SegmentHeader, Totals};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Segment {
    pub path: PathBuf,
    pub header: SegmentHeader,
    /// The last sequence number in the segment. For an empty segment, this is one less than the
    /// number that its first record would have.
    pub last: u64,
    pub bytes: u64,
}

impl Segment {
    /// Scans the segment file and returns its actual last sequence number and record counts. These
    /// may differ from the values in an index opened with [`Depth::Tails`], which are inferred
    /// without reading the records.
    pub fn end(&self) -> Result<SegmentHeader> {
        let read = read_segment(&self.path, self.header, None, &mut Vec::new())?;
        Ok(read.map_or(self.header, |(segment, totals)| SegmentHeader {
            last: segment.last,
            totals,
            ..self.header
        }))
    }

    /// Returns the checksum of the line that covers sequence number `seq`.
    ///
    /// If that line is a gap or summary record in a compacted segment, returns `None`, because the
    /// line may have been created locally and no peer would know its checksum. The end of the file
    /// is searched first, because callers usually ask about a recent record.
    pub fn checksum(&self, seq: u64) -> Result<Option<String>> {
        for tail_bytes in [LINE_BYTES_MAX as u64, u64::MAX] {
            let mut scanner = Scanner::open(&self.path, seq)?;
            scanner.skip_to_last(tail_bytes).file_context("read", &self.path)?;
            if let Item::Line(_, line) = scanner.item()? {
                if self.header.thinned {
                    // Use `checksum_of`, which returns `None` for gap and summary records.
                    // Compaction may have added such records to this segment. They exist only on
                    // this host, so a peer has no checksums to compare with theirs.
                    return Ok(record::checksum_of(line, seq));
                }
                return Ok(Some(record::extract_checksum(line)));
            }
        }
        Ok(None)
    }
}

/// The segment files of one epoch, oldest first. There is at least one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EpochIndex {
    pub epoch: Epoch,
    pub order: u64,
    pub segments: Vec<Segment>,
    /// The number of records that were stored, summarised and dropped, up to sequence number
    /// [`EpochIndex::last`].
    pub totals: Totals,
}

impl EpochIndex {
    /// Returns the first sequence number on disk.
    pub fn first(&self) -> u64 {
        self.segments[0].header.last + 1
    }

    /// Returns the last sequence number on disk.
    pub fn last(&self) -> u64 {
        self.segments.iter().map(|s| s.last).max().unwrap_or(0)
    }

    /// Returns the header for the next segment file of this run of the agent.
    pub fn tail(&self, agent: Id) -> SegmentHeader {
        let base = SegmentHeader::new(agent, self.epoch, self.order);
        SegmentHeader { last: self.last(), totals: self.totals, ..base }
    }
}

/// An index of one agent's journal directory, which lists the agent's epochs and their segment
/// files.
#[derive(Debug)]
pub struct Index {
    pub dir: PathBuf,
    /// The agent's epochs, oldest first.
    epochs: Vec<EpochIndex>,
}

/// A range of records that were sent to a manager but not yet acknowledged. The manager may already
/// have stored any of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct InFlight {
    /// The last sequence number that the manager has acknowledged.
    pub acknowledged: u64,
    /// The last sequence number sent to the manager.
    pub sent: u64,
}

impl InFlight {
    pub(super) fn begins_or_ends_after(self, seq: u64) -> bool {
        [self.acknowledged, self.sent].contains(&seq)
    }

    pub(super) fn contains(self, seq: u64) -> bool {
        self.acknowledged < seq && seq <= self.sent
    }
}

/// Whether a successful fsync can be trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SyncTrust {
    Whole,
    /// An earlier fsync failed, so a later fsync may report success even though data was lost.
    Lost,
}

/// An upper bound on the size of a segment.
const SEGMENT_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The typical file system block size, used to estimate disk usage.
const BLOCK_BYTES: u64 = 4096;

/// How much of the journal [`Index::open`] reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// Read every line of every segment, which detects corruption anywhere.
    Everything,
    /// Read the header of every segment, but read records only from the newest segment of each run
    /// of the agent.
    Tails,
}

impl Index {
    /// Scans a directory. Returns the index and a warning for each problem found.
    pub fn open(dir: &Path, depth: Depth) -> Result<(Index, Vec<String>)> {
        let mut warnings = Vec::new();
        let names = list_segments(dir)?;
        let mut index = Index { dir: dir.to_path_buf(), epochs: Vec::new() };
        for (position, file) in names.iter().enumerate() {
            let next_file = names.get(position + 1).filter(|n| n.epoch == file.epoch);
            let epoch_index = index.epoch(file.epoch);
            // Build a header from the file name, for use if the file's own header is damaged. File
            // names don't include the agent's ID, so use 0.
            let header_from_name = SegmentHeader {
                last: file.first - 1,
                totals: epoch_index.map_or_default(|e| e.totals),
                ..SegmentHeader::new(Id(0), file.epoch, file.order)
            };
            let until = match depth {
                Depth::Tails => next_file.map(|n| n.first - 1),
                Depth::Everything => None,
            };
            let path = dir.join(&file.name);
            if let Some((segment, totals)) =
                read_segment(&path, header_from_name, until, &mut warnings)?
            {
                // Take the record counts from the segment that reaches the highest sequence number.
                // Segments can overlap after a failed fsync, so that may not be the newest one.
                let reaches_furthest = epoch_index.is_none_or(|e| e.last() <= segment.last);
                let epoch = segment.header.epoch;
                index.add(segment);
                if let Some(epoch_index) = index.epoch_mut(epoch).filter(|_| reaches_furthest) {
                    epoch_index.totals = totals;
                }
            }
        }
        Ok((index, warnings))
    }

    /// Returns the agent's epochs, oldest first.
    pub fn epochs(&self) -> impl DoubleEndedIterator<Item = &EpochIndex> + ExactSizeIterator {
        self.epochs.iter()
    }

    pub fn epoch(&self, epoch: Epoch) -> Option<&EpochIndex> {
        // Search from the end, because most lookups are for the agent's latest epoch.
        self.epochs.iter().rfind(|known| known.epoch == epoch)
    }

    fn epoch_mut(&mut self, epoch: Epoch) -> Option<&mut EpochIndex> {
        self.epochs.iter_mut().rfind(|known| known.epoch == epoch)
    }

    /// Fsyncs the newest segment file of `epoch`, in case its writer was killed before doing so.
    ///
    /// After a failed fsync, a later one may report success even though data was lost. The file is
    /// therefore rewritten if this fsync fails, or if an earlier one did (`trust` is
    /// `SyncTrust::Lost`).
    pub fn make_durable(&self, epoch: Epoch, trust: SyncTrust) -> Result<()> {
        let Some(newest) = self.epoch(epoch).and_then(|e| e.segments.last()) else {
            return Ok(());
        };
        let path = &newest.path;
        if trust == SyncTrust::Whole
            && disk::sync_file(path).is_ok()
            && disk::sync_dir(&self.dir).is_ok()
        {
            return Ok(());
        }
        let bytes = read_bounded(path, SEGMENT_BYTES_MAX)?;
        replace(path, &bytes)
    }

    pub fn next_order(&self) -> u64 {
        self.epochs().next_back().map_or(1, |e| e.order + 1)
    }

    /// Returns the disk usage of all segments in bytes, rounding each up to whole blocks.
    pub fn bytes(&self) -> u64 {
        self.segments().map(|s| s.bytes.next_multiple_of(BLOCK_BYTES)).sum()
    }

    fn segments(&self) -> impl Iterator<Item = &Segment> {
        self.epochs().flat_map(|e| &e.segments)
    }

    /// Adds a new segment to the index, and deletes any segment files that it supersedes. Files are
    /// superseded after a write failure, when the new segment repeats the records that were not yet
    /// durable.
    pub fn add(&mut self, segment: Segment) {
        let base = segment.header;
        let SegmentHeader { epoch, order, .. } = base;
        let position = self.epochs.iter().rposition(|e| e.epoch == epoch).unwrap_or_else(|| {
            let position = self.epochs.partition_point(|e| (e.order, e.epoch) < (order, epoch));
            let new = EpochIndex { epoch, order, segments: Vec::new(), totals: base.totals };
            self.epochs.insert(position, new);
            position
        });
        let epoch_index = &mut self.epochs[position];
        let first_superseded = epoch_index.segments.partition_point(|s| s.header.last < base.last);
        for old in
            epoch_index.segments.drain(first_superseded..).filter(|old| old.path != segment.path)
        {
            // Ignore errors: a leftover file only contains duplicate records, which readers skip.
            let _ = remove(&old.path);
        }
        epoch_index.segments.push(segment);
    }

    /// Records the new end position and size of the segment file that was just appended to.
    pub fn grow(&mut self, end: &SegmentHeader, bytes: u64) {
        if let Some(known) = self.epoch_mut(end.epoch) {
            known.totals = end.totals;
            if let Some(segment) = known.segments.last_mut() {
                segment.last = end.last;
                segment.bytes = bytes;
            }
        }
    }

    /// Records that the segment at `path` was truncated after sequence number `last`.
    pub fn shorten(&mut self, path: &Path, last: u64) {
        if let Some(segment) = self.segment_at(path).filter(|s| s.last > last) {
            segment.last = last.max(segment.header.last);
        }
    }

    fn segment_at(&mut self, path: &Path) -> Option<&mut Segment> {
        self.epochs.iter_mut().flat_map(|e| &mut e.segments).find(|s| s.path == path)
    }

    /// Removes a deleted segment file from the index. If it was the only segment of its epoch, the
    /// run is removed too.
    pub fn forget(&mut self, path: &Path) {
        for epoch in &mut self.epochs {
            epoch.segments.retain(|s| s.path != path);
        }
        self.epochs.retain(|e| !e.segments.is_empty());
    }

    /// Returns the newest segment of `epoch` that contains sequence number `seq`. If no segment
    /// contains it, returns the first segment after `seq` or, failing that, the newest segment.
    pub fn locate(&self, epoch: Epoch, seq: u64) -> Option<&Segment> {
        let segments = &self.epoch(epoch)?.segments;
        let containing = segments.iter().rfind(|s| s.header.last < seq && seq <= s.last);
        containing.or_else(|| segments.iter().find(|s| s.header.last >= seq)).or(segments.last())
    }

    /// Deletes the segment files of `epoch` that end at or before sequence number `through`. The
    /// newest segment of the agent's current run (`live`) is always kept.
    pub fn remove_through(
        &mut self,
        epoch: Epoch,
        through: u64,
        live: Option<Epoch>,
    ) -> Result<()> {
        let segments = self.epoch(epoch).map_or(&[][..], |epoch_index| &epoch_index.segments);
        let removable_count = segments.len().saturating_sub(usize::from(live == Some(epoch)));
        let ended =
            segments[..removable_count].iter().take_while(|segment| segment.last <= through);
        for path in ended.map(|segment| segment.path.clone()).collect::<Vec<_>>() {
            remove(&path)?;
            self.forget(&path);
        }
        Ok(())
    }

    /// Returns the oldest segment file that has not been compacted, ignoring the newest segment of
    /// the agent's current run (`live`).
    pub fn oldest_uncompacted(&self, live: Option<Epoch>) -> Option<&Segment> {
        self.epochs().find_map(|epoch| {
            let closed_count = epoch.segments.len() - usize::from(live == Some(epoch.epoch));
            epoch.segments[..closed_count].iter().find(|segment| !segment.header.thinned)
        })
    }

    /// Returns whether uncompacted segments account for more than half of the disk usage.
    pub fn is_mostly_uncompacted(&self) -> bool {
        let whole = self.segments().filter(|segment| !segment.header.thinned);
        whole.map(|segment| segment.bytes).sum::<u64>() > self.bytes() / 2
    }

    /// Returns the sequence numbers within `segment` at which an overlapping segment starts or
    /// ends. A reader may switch segments at these points, so compaction must not merge records
    /// across them.
    ///
    /// Each point is returned as an empty `InFlight` range, because compaction never merges records
    /// across the ends of such a range.
    pub fn edges_in(&self, segment: &Segment) -> Vec<InFlight> {
        let all = self.epoch(segment.header.epoch).map_or(&[][..], |epoch| &epoch.segments);
        let edges = all.iter().flat_map(|other| [other.header.last, other.last]);
        let within = edges.filter(|edge| segment.header.last < *edge && *edge < segment.last);
        within.map(|edge| InFlight { acknowledged: edge, sent: edge }).collect()
    }

    /// Marks the segment `thinned` as compacted. `text` is the segment's new content, or `None` if
    /// compaction left it unchanged.
    pub fn mark_compacted(&mut self, thinned: &Segment, text: Option<&str>) -> Result<()> {
        let Some(segment) = self.segment_at(&thinned.path) else {
            // The segment was deleted while it was being compacted. Remove its file again, in case
            // compaction recreated it.
            return remove(&thinned.path);
        };
        segment.header.thinned = true;
        segment.bytes = text.map_or(segment.bytes, |text| text.len() as u64);
        Ok(())
    }

    /// Updates the index after the segment `next` was merged into the file `first`, and deletes
    /// `next`'s file. `bytes` is the new size of `first`. Returns `false` if `first` was deleted in
    /// the meantime.
    pub fn record_merge(&mut self, first: &Path, next: &Segment, bytes: usize) -> Result<bool> {
        let Some(joined) = self.segment_at(first) else {
            return remove(first).map(|()| false);
        };
        joined.last = next.last;
        joined.bytes = bytes as u64;
        self.forget(&next.path);
        remove(&next.path).map(|()| true)
    }

    /// Frees space by deleting the oldest segment file. The newest segment of the agent's current
    /// run (`live`) is never deleted. Readers that still need the deleted records will receive a
    /// gap record instead.
    pub fn drop_oldest(&mut self, live: Epoch) -> Result<Option<Segment>> {
        let oldest = self.epochs.first().filter(|e| e.epoch != live || e.segments.len() > 1);
        let Some(oldest) = oldest.map(|e| e.segments[0].clone()) else { return Ok(None) };
        remove(&oldest.path)?;
        self.forget(&oldest.path);
        Ok(Some(oldest))
    }
}

/// A segment's file name and the fields parsed from it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SegmentName {
    pub name: String,
    pub order: u64,
    pub epoch: Epoch,
    /// The first sequence number of the segment.
    pub first: u64,
}

/// Lists the segment files in `dir`, oldest first. Other files are ignored.
pub fn list_segments(dir: &Path) -> Result<Vec<SegmentName>> {
    let found = disk::names(dir).file_context("read", dir)?;
    let named = found.into_iter().filter_map(|name| {
        let (order, epoch, first) = SegmentHeader::parse_name(&name)?;
        Some(SegmentName { name, order, epoch, first })
    });
    let mut names: Vec<SegmentName> = named.collect();
    names.compact_sort_by_key(|s| (s.order, s.epoch, s.first));
    Ok(names)
}

/// Reads a segment's metadata, or returns `None` if nothing in the segment is readable. `until` is
/// the segment's last sequence number, if known. Passing it avoids a scan of the records.
///
/// `header_from_name` is used if the file's own header is damaged or contradicts the file name.
/// Problems are appended to `warnings`.
fn read_segment(
    path: &Path,
    header_from_name: SegmentHeader,
    until: Option<u64>,
    warnings: &mut Vec<String>,
) -> Result<Option<(Segment, Totals)>> {
    let first = header_from_name.last + 1;
    let mut scanner = Scanner::open(path, first)?;
    let metadata = disk::metadata(path).file_context("stat", path)?;
    let SegmentHeader { epoch, last, .. } = header_from_name;
    let base = match scanner.base() {
        Some(base) if base.epoch == epoch && base.last == last => base,
        _ => {
            scanner = Scanner::open(path, first)?;
            if matches!(scanner.item()?, Item::End) {
                if metadata.bytes > 0 {
                    warnings.push(format!("{}: no readable records", path.display()));
                }
                return Ok(None);
            }
            warnings.push(format!("{}: first line damaged", path.display()));
            scanner = Scanner::open(path, first)?;
            header_from_name
        }
    };
    let (last, totals) = match until {
        Some(last) => (last, base.totals),
        None => scan_to_end(&mut scanner, &base)?,
    };
    if scanner.damaged > 0 {
        let count = scanner.damaged;
        warnings.push(format!("{}: {count} damaged lines", path.display()));
    }
    if scanner.torn {
        warnings.push(format!(
            "{}: ends in the middle of a record; records after number {last} are missing",
            path.display()
        ));
    }
    let segment = Segment { path: path.to_path_buf(), header: base, last, bytes: metadata.bytes };
    Ok(Some((segment, totals)))
}

/// Scans the rest of a segment, and returns its last sequence number and record counts. Corrupt
/// records count as dropped.
fn scan_to_end(scanner: &mut Scanner, base: &SegmentHeader) -> Result<(u64, Totals)> {
    let mut totals = base.totals;
    scanner.for_each(|span, line| {
        totals.add(span, line.map_or(Some(GapReason::Damaged), |line| gap_of(span, line)));
    })?;
    Ok((scanner.next - 1, totals))
}

/// If `line` is a gap or summary record, which stands in for missing records, returns why they are
/// missing. Returns `None` for other lines, without parsing them.
pub fn gap_of(span: SeqSpan, line: &[u8]) -> Option<GapReason> {
    let seq_len = b"{\"seq\":".len() + span.seq.checked_ilog10().unwrap_or(0) as usize + 1;
    if !line.get(seq_len..)?.starts_with(b",\"first\":") {
        return None;
    }
    Record::parse(line).ok()?.body.gap_reason()
}
