//! The content of a journal directory: epochs in order, each with its segments.
//!
//! Opening changes nothing on disk. Only whole segments are deleted, and the newest of an epoch
//! only with the epoch.

use std::path::{Path, PathBuf};

use crate::error::{Context, Result};
use crate::files::{disk, read_bounded, remove, replace};
use crate::journal::segment::{Base, Item, Scanner, Totals};
use crate::model::{Epoch, Id};
use crate::record::{self, GapWhy, LINE_BYTES_MAX, Record, SeqSpan};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Segment {
    pub path: PathBuf,
    pub base: Base,
    /// The last number in it (`base.last` if there is none).
    pub last: u64,
    pub bytes: u64,
}

impl Segment {
    /// Its last number and the totals there, read from the file; [`Depth::Tails`] assumes them.
    pub fn end(&self) -> Result<Base> {
        let read = read_segment(&self.path, self.base, None, &mut Vec::new())?;
        Ok(read.map_or(self.base, |(found, totals)| Base { last: found.last, totals, ..self.base }))
    }

    /// The checksum of record `seq`, or of the gap or summary that came instead. Mostly one of the last is
    /// asked for, so the end is read first.
    pub fn checksum(&self, seq: u64) -> Result<Option<String>> {
        for bytes in [LINE_BYTES_MAX as u64, u64::MAX] {
            let mut scanner = Scanner::open(&self.path, seq)?;
            scanner.skip_to_last(bytes).context(|| format!("read {}", self.path.display()))?;
            if let Item::Line(_, line) = scanner.item()? {
                // Summaries that were made here tell nothing.
                let is_own = !self.base.thinned;
                let own = is_own.then(|| record::own_checksum(line));
                return Ok(own.or_else(|| record::checksum_of(line, seq)));
            }
        }
        Ok(None)
    }
}

/// One epoch's segments, oldest first. There is at least one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EpochIndex {
    pub epoch: Epoch,
    pub order: u64,
    pub segments: Vec<Segment>,
    /// The epoch's totals up to [`EpochIndex::last`].
    pub totals: Totals,
}

impl EpochIndex {
    /// The first number in its files.
    pub fn first(&self) -> u64 {
        self.segments[0].base.last + 1
    }

    /// The last number in its files.
    pub fn last(&self) -> u64 {
        self.segments.iter().map(|s| s.last).max().unwrap_or(0)
    }

    /// Where to continue writing.
    pub fn tail(&self, agent: Id) -> Base {
        let base = Base::new(agent, self.epoch, self.order);
        Base { last: self.last(), totals: self.totals, ..base }
    }
}

/// The epochs of one agent in one directory.
#[derive(Debug)]
pub struct Index {
    pub dir: PathBuf,
    /// By order.
    epochs: Vec<EpochIndex>,
}

/// Records that are being sent to a manager. It may have stored any part of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct UnderWay {
    /// The last number that it has acknowledged.
    pub acknowledged: u64,
    /// The last number that it was sent.
    pub sent: u64,
}

impl UnderWay {
    pub(super) fn begins_or_ends_after(self, seq: u64) -> bool {
        [self.acknowledged, self.sent].contains(&seq)
    }

    pub(super) fn contains(self, seq: u64) -> bool {
        self.acknowledged < seq && seq <= self.sent
    }
}

/// Whether to believe a successful sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SyncTrust {
    Whole,
    /// One has failed before: after that, a later one may succeed although data is lost.
    Lost,
}

/// More than any segment holds.
const SEGMENT_BYTES_MAX: usize = 64 * 1024 * 1024;

/// What disks give to files, mostly.
const BLOCK_BYTES: u64 = 4096;

/// How much of each epoch opening reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// Every line of every segment: damage anywhere is noted.
    Everything,
    /// Base lines, and the lines of each epoch's newest segment.
    Tails,
}

impl Index {
    /// Reads the directory. The strings say what was damaged or unexpected.
    pub fn open(dir: &Path, depth: Depth) -> Result<(Index, Vec<String>)> {
        let mut notes = Vec::new();
        let names = list_segments(dir)?;
        let mut index = Index { dir: dir.to_path_buf(), epochs: Vec::new() };
        for (at, found) in names.iter().enumerate() {
            let next = names.get(at + 1).filter(|n| n.epoch == found.epoch);
            let known = index.epoch(found.epoch);
            let from_name = Base {
                last: found.first - 1,
                totals: known.map(|e| e.totals).unwrap_or_default(),
                ..Base::new(Id(0), found.epoch, found.order)
            };
            let until = match depth {
                Depth::Tails => next.map(|n| n.first - 1),
                Depth::Everything => None,
            };
            let path = dir.join(&found.name);
            if let Some((segment, totals)) = read_segment(&path, from_name, until, &mut notes)? {
                // After a failed sync an older segment may reach further than the next.
                let is_last = known.is_none_or(|known| known.last() <= segment.last);
                let epoch = segment.base.epoch;
                index.add(segment);
                if let Some(known) = index.epoch_mut(epoch).filter(|_| is_last) {
                    known.totals = totals;
                }
            }
        }
        Ok((index, notes))
    }

    /// The epochs, oldest first.
    pub fn epochs(&self) -> impl DoubleEndedIterator<Item = &EpochIndex> + ExactSizeIterator {
        self.epochs.iter()
    }

    pub fn epoch(&self, epoch: Epoch) -> Option<&EpochIndex> {
        // Most are looked for while they are the newest.
        self.epochs.iter().rfind(|known| known.epoch == epoch)
    }

    fn epoch_mut(&mut self, epoch: Epoch) -> Option<&mut EpochIndex> {
        self.epochs.iter_mut().rfind(|known| known.epoch == epoch)
    }

    /// Makes the epoch's files durable, as their writer may have been killed before. With
    /// [`SyncTrust::Lost`], or if a sync fails, the newest is written again.
    pub fn secure(&self, epoch: Epoch, trust: SyncTrust) -> Result<()> {
        let Some(newest) = self.epoch(epoch).and_then(|e| e.segments.last()) else {
            return Ok(());
        };
        let path = &newest.path;
        let sync = || disk::sync_file(path).and_then(|()| disk::sync_dir(&self.dir));
        if trust == SyncTrust::Whole && sync().is_ok() {
            return Ok(());
        }
        let bytes = read_bounded(path, SEGMENT_BYTES_MAX)?;
        replace(path, &bytes)
    }

    pub fn next_order(&self) -> u64 {
        self.epochs().next_back().map_or(1, |e| e.order + 1)
    }

    /// Bytes that all segments take on disk, in whole blocks.
    pub fn bytes(&self) -> u64 {
        self.segments().map(|s| s.bytes.next_multiple_of(BLOCK_BYTES)).sum()
    }

    fn segments(&self) -> impl Iterator<Item = &Segment> {
        self.epochs().flat_map(|e| &e.segments)
    }

    /// Adds a new segment. After a failure, it repeats what was not durable: files that have nothing
    /// else are deleted.
    pub fn add(&mut self, segment: Segment) {
        let base = segment.base;
        let (epoch, order) = (base.epoch, base.order);
        let place =
            self.epochs.iter().rposition(|known| known.epoch == epoch).unwrap_or_else(|| {
                let place = self.epochs.partition_point(|e| (e.order, e.epoch) < (order, epoch));
                let new = EpochIndex { epoch, order, segments: Vec::new(), totals: base.totals };
                self.epochs.insert(place, new);
                place
            });
        let known = &mut self.epochs[place];
        let repeated = known.segments.partition_point(|s| s.base.last < base.last);
        for old in known.segments.drain(repeated..).filter(|old| old.path != segment.path) {
            // If that fails, the next start reads the same records from two files.
            let _ = remove(&old.path);
        }
        known.segments.push(segment);
    }

    /// Notes that the epoch's newest segment now ends there and holds `bytes`.
    pub fn grow(&mut self, end: &Base, bytes: u64) {
        if let Some(known) = self.epoch_mut(end.epoch) {
            known.totals = end.totals;
            if let Some(segment) = known.segments.last_mut() {
                (segment.last, segment.bytes) = (end.last, bytes);
            }
        }
    }

    /// Notes that the file at `path` holds numbers up to `last` only.
    pub fn shorten(&mut self, path: &Path, last: u64) {
        if let Some(segment) = self.segment_at(path).filter(|s| s.last > last) {
            segment.last = last.max(segment.base.last);
        }
    }

    fn segment_at(&mut self, path: &Path) -> Option<&mut Segment> {
        self.epochs.iter_mut().flat_map(|e| &mut e.segments).find(|s| s.path == path)
    }

    /// Removes a segment whose file is gone, and its epoch if that was the only one.
    pub fn forget(&mut self, path: &Path) {
        for epoch in &mut self.epochs {
            epoch.segments.retain(|s| s.path != path);
        }
        self.epochs.retain(|e| !e.segments.is_empty());
    }

    /// The segment to read for number `seq`: the newest that has it, else the first after it, else
    /// the epoch's newest.
    pub fn locate(&self, epoch: Epoch, seq: u64) -> Option<&Segment> {
        let segments = &self.epoch(epoch)?.segments;
        segments
            .iter()
            .rfind(|s| s.base.last < seq && seq <= s.last)
            .or_else(|| segments.iter().find(|s| s.base.last >= seq))
            .or_else(|| segments.last())
    }

    /// Deletes the segments that end at or before `through`, except the newest of `live`.
    pub fn remove_through(
        &mut self,
        epoch: Epoch,
        through: u64,
        live: Option<Epoch>,
    ) -> Result<()> {
        let segments = self.epoch(epoch).map_or(&[][..], |known| &known.segments);
        let spare = segments.len().saturating_sub(usize::from(live == Some(epoch)));
        let ended = segments[..spare].iter().take_while(|segment| segment.last <= through);
        for path in ended.map(|segment| segment.path.clone()).collect::<Vec<_>>() {
            remove(&path)?;
            self.forget(&path);
        }
        Ok(())
    }

    /// The oldest segment that can be summarised: not the newest of `live`.
    pub fn oldest_whole(&self, live: Option<Epoch>) -> Option<&Segment> {
        let spare = |e: &EpochIndex| e.segments.len() - usize::from(live == Some(e.epoch));
        let mut spare = self.epochs().flat_map(|e| &e.segments[..spare(e)]);
        spare.find(|segment| !segment.base.thinned)
    }

    /// Whether segments that can be summarised take more than the others.
    pub fn is_mostly_whole(&self) -> bool {
        let whole = self.segments().filter(|segment| !segment.base.thinned);
        whole.map(|segment| segment.bytes).sum::<u64>() > self.bytes() / 2
    }

    /// Where in a segment another one of its epoch begins or ends: after a failure, two may have the same
    /// records. Each reader needs all of a summary from one of them.
    pub fn edges_in(&self, segment: &Segment) -> Vec<UnderWay> {
        let all = self.epoch(segment.base.epoch).map_or(&[][..], |epoch| &epoch.segments);
        let edges = all.iter().flat_map(|other| [other.base.last, other.last]);
        let within = edges.filter(|edge| segment.base.last < *edge && *edge < segment.last);
        within.map(|edge| UnderWay { acknowledged: edge, sent: edge }).collect()
    }

    /// Notes that a segment was checked, and replaced by this text if that was worth it.
    pub fn note_thinned(&mut self, thinned: &Segment, text: Option<&str>) -> Result<()> {
        let Some(segment) = self.segment_at(&thinned.path) else {
            // It was deleted meanwhile.
            return remove(&thinned.path);
        };
        segment.base.thinned = true;
        segment.bytes = text.map_or(segment.bytes, |text| text.len() as u64);
        Ok(())
    }

    /// Notes that the file of `first` now has `bytes`, and in these all of the `next` segment. That is deleted.
    /// Returns false if somebody has deleted the first one meanwhile.
    pub fn note_joined(&mut self, first: &Path, next: &Segment, bytes: usize) -> Result<bool> {
        let Some(joined) = self.segment_at(first) else {
            return remove(first).map(|()| false);
        };
        (joined.last, joined.bytes) = (next.last, bytes as u64);
        self.forget(&next.path);
        remove(&next.path).map(|()| true)
    }

    /// Makes room: deletes the oldest segment, but not the newest of `live`. Whoever lacks its records learns
    /// that they are gone.
    pub fn drop_oldest(&mut self, live: Epoch) -> Result<Option<Segment>> {
        let oldest = self.epochs.first().filter(|e| e.epoch != live || e.segments.len() > 1);
        let Some(oldest) = oldest.map(|e| e.segments[0].clone()) else { return Ok(None) };
        remove(&oldest.path)?;
        self.forget(&oldest.path);
        Ok(Some(oldest))
    }
}

/// A segment file and what its name says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SegmentName {
    pub name: String,
    pub order: u64,
    pub epoch: Epoch,
    /// The first number it is to hold.
    pub first: u64,
}

/// The segments in `dir`, by epoch order, then by number. Other files are skipped.
pub fn list_segments(dir: &Path) -> Result<Vec<SegmentName>> {
    let found = disk::names(dir).context(|| format!("read {}", dir.display()))?;
    let named = found.into_iter().filter_map(|name| {
        let (order, epoch, first) = Base::parse_name(&name)?;
        Some(SegmentName { name, order, epoch, first })
    });
    let mut names: Vec<SegmentName> = named.collect();
    names.sort_by_key(|s| (s.order, s.epoch, s.first));
    Ok(names)
}

/// Reads one segment; `None` if it is empty. With `until`, this is taken for its last number,
/// without reading.
fn read_segment(
    path: &Path,
    from_name: Base,
    until: Option<u64>,
    notes: &mut Vec<String>,
) -> Result<Option<(Segment, Totals)>> {
    let first = from_name.last + 1;
    let mut scanner = Scanner::open(path, first)?;
    let seen = disk::look(path).context(|| format!("look at {}", path.display()))?;
    let fits = |b: &Base| b.epoch == from_name.epoch && b.last == from_name.last;
    let base = match scanner.base().filter(fits) {
        Some(base) => base,
        None => {
            scanner = Scanner::open(path, first)?;
            if matches!(scanner.item()?, Item::End) {
                if seen.bytes > 0 {
                    notes.push(format!("{}: nothing in it can be read", path.display()));
                }
                return Ok(None);
            }
            notes.push(format!("{}: first line damaged", path.display()));
            scanner = Scanner::open(path, first)?;
            from_name
        }
    };
    let (last, totals) = match until {
        Some(last) => (last, base.totals),
        None => scan_to_end(&mut scanner, &base)?,
    };
    if scanner.damaged > 0 {
        let count = scanner.damaged;
        notes.push(format!("{}: {count} damaged lines", path.display()));
    }
    if scanner.torn {
        notes.push(format!(
            "{}: ends within a record; records after number {last} are missing",
            path.display()
        ));
    }
    let segment = Segment { path: path.to_path_buf(), base, last, bytes: seen.bytes };
    Ok(Some((segment, totals)))
}

/// Reads to the end: the last number and the totals up to it, damage counted as dropped.
fn scan_to_end(scanner: &mut Scanner, base: &Base) -> Result<(u64, Totals)> {
    let mut totals = base.totals;
    loop {
        match scanner.item()? {
            Item::Line(span, line) => totals.add(span, gap_of(span, line)),
            Item::Hole(span) => totals.add(span, Some(GapWhy::Damaged)),
            Item::End => break,
        }
    }
    Ok((scanner.next - 1, totals))
}

/// Why a line replaces others, if it does. Only lines that begin with `first` can.
pub fn gap_of(span: SeqSpan, line: &[u8]) -> Option<GapWhy> {
    let prefix = format!("{{\"seq\":{},\"first\":", span.seq);
    if !line.starts_with(prefix.as_bytes()) {
        return None;
    }
    Record::parse(line).ok()?.body.gap_why()
}
