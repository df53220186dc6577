//! Reads the histories in a data directory, even while a manager is writing to them.
//!
//! Readers take no locks and change nothing. They tolerate incomplete last lines, and segments that
//! appear, grow or vanish during the read. Memory use is independent of the size of the history.

use std::mem;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread::{self, Builder, Scope};
use std::time::Duration;

use crate::base::error::{Context, Result};
use crate::manager::store::agent_state::{self, AgentState};
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::history::read_agent_name;
use crate::manager::store::run_log;
use crate::model::maintenance::Span;
use crate::model::record::{Body, Record};
use crate::model::{Epoch, Id, Name, NameInterner, Wall};
use crate::sys::files;
use crate::sys::journal::{
    Item, Scanner, SegmentName, last_line, list_segments, read_header, walk,
};
use crate::sys::threads::STACK_BYTES;

#[cfg(not(test))]
#[doc(hidden)]
pub use crate::compat::in_manager_store_replay::*;

/// Number of records per batch from the read-ahead thread.
const BATCH_RECORDS: usize = 1024;
/// Maximum number of record batches that the read-ahead thread may queue for the consumer.
const BATCHES_AHEAD: usize = 4;
/// The safety margin for selecting segment files by time. A segment can contain timestamps that are
/// later than the start of the next segment, because probes take time and small clock offsets are
/// not corrected.
const SLACK: Duration = Duration::from_secs(600);

/// Calls `each` once for every record of the history in `dir`, in order.
///
/// Segments that end before `since` are skipped, but the caller may still see older records. Lines
/// that don't parse are skipped.
pub fn replay(
    dir: &Path,
    clocks: &Clocks,
    since: Wall,
    mut each: impl FnMut(Epoch, Record),
) -> Result<()> {
    let period = Span { from: since, ..Span::ALL };
    replay_period(dir, clocks, period, |epoch, record| each(epoch, record.clone()))
}

/// Like [`replay`], but stops after the first segment that follows `period`. That extra segment is
/// read because `period` may end during a gap in the records, and the segment shows when the gap
/// ended.
pub(crate) fn replay_period(
    dir: &Path,
    clocks: &Clocks,
    period: Span,
    mut each: impl FnMut(Epoch, &Record),
) -> Result<()> {
    thread::scope(|scope| {
        let (recycler, spares) = mpsc::channel();
        for batch in read_batches(scope, dir, clocks, period, spares)? {
            let batch = batch?;
            for (epoch, record) in &batch.records {
                each(*epoch, record);
            }
            // Return the batch to the reader thread for reuse. Ignore the error, which only means
            // that the thread has finished and needs no more batches.
            let _ = recycler.send(batch);
        }
        Ok(())
    })
}

/// Like `replay_period`, but reads the records on a background thread and returns an iterator over
/// them. The last item may be an error.
pub fn read_ahead<'s>(
    scope: &'s Scope<'s, '_>,
    dir: &'s Path,
    clocks: &'s Clocks,
    period: Span,
) -> Result<impl Iterator<Item = Result<(Epoch, Record)>> + use<>> {
    let (recycler, spares) = mpsc::channel();
    let batches = read_batches(scope, dir, clocks, period, spares)?;
    Ok(batches.into_iter().flat_map(move |batch| match batch {
        Ok(mut batch) => {
            let records = batch.records.drain(..).map(Ok).collect();
            let _ = recycler.send(batch);
            records
        }
        Err(error) => vec![Err(error)],
    }))
}

/// Parsed records on their way from the read-ahead thread to the consumer.
#[derive(Default)]
struct Batch {
    records: Vec<(Epoch, Record)>,
    /// This batch's own copies of the target names. If the read-ahead thread and the consumer
    /// shared the names, every update of a name's reference count would evict the name from the
    /// other core's cache.
    names: NameInterner,
}

/// Starts a thread that parses the records of `period` and sends them in batches to the returned
/// channel. The last item may be an error. The consumer can hand used batches back through `spares`
/// for reuse.
fn read_batches<'s>(
    scope: &'s Scope<'s, '_>,
    dir: &'s Path,
    clocks: &'s Clocks,
    period: Span,
    spares: mpsc::Receiver<Batch>,
) -> Result<mpsc::Receiver<Result<Batch>>> {
    let read = move |send: &dyn Fn(Result<Batch>)| {
        let mut batch = Batch::default();
        // Collect the records in this thread's own buffer, and copy them into the batch all at
        // once. A reused batch is still in the consumer's CPU cache, so writing single records to
        // it would stall on every cache line.
        let mut parsed = Vec::new();
        let outcome = lines_within(dir, clocks, period, |epoch, line| {
            if let Ok(record) = Record::parse_checked(line, &mut batch.names) {
                parsed.push((epoch, record));
            }
            if parsed.len() == BATCH_RECORDS {
                batch.records.append(&mut parsed);
                send(Ok(mem::replace(&mut batch, spares.try_recv().unwrap_or_default())));
                batch.records.clear();
            }
        });
        batch.records.append(&mut parsed);
        send(Ok(batch));
        if let Err(error) = outcome {
            send(Err(error));
        }
    };
    #[cfg(test)]
    if files::simulated::with(|_| ()).is_some() {
        // Read on this thread, because the simulated disk is thread-local.
        let (sender, batches) = mpsc::channel();
        read(&|batch| _ = sender.send(batch));
        return Ok(batches);
    }
    let (sender, batches) = mpsc::sync_channel(BATCHES_AHEAD);
    let thread = Builder::new().name("replay".into()).stack_size(STACK_BYTES);
    let starting = || format!("start reading {}", dir.display());
    thread.spawn_scoped(scope, move || read(&|batch| _ = sender.send(batch))).context(starting)?;
    Ok(batches)
}

/// Like [`replay`], but passes each record to the callback as an unparsed line, after verifying its
/// checksum.
pub fn lines(
    dir: &Path,
    clocks: &Clocks,
    since: Wall,
    each: impl FnMut(Epoch, &[u8]),
) -> Result<()> {
    lines_within(dir, clocks, Span { from: since, ..Span::ALL }, each)
}

/// Calls `each` with the unparsed line of every record in the segments that may overlap `period`,
/// oldest run first. Only whole segments are skipped, so some records may lie outside `period`.
fn lines_within(
    dir: &Path,
    clocks: &Clocks,
    period: Span,
    mut each: impl FnMut(Epoch, &[u8]),
) -> Result<()> {
    // Sort the epochs (runs of the agent) by start time. Their numbers reflect the order in which
    // they reached the manager, which may differ from the order in which they ran.
    let mut dated = Vec::new();
    let mut start = None;
    for segments in epochs(dir)? {
        start = segment_start(dir, &segments[0], clocks).or(start);
        dated.push((start, segments));
    }
    dated.sort_by_key(|(start, _)| *start);
    let epochs: Vec<_> = dated.into_iter().map(|(_, segments)| segments).collect();
    let mut segments_left = count_until(dir, &epochs.concat(), clocks, period.until);

    for (segments, first) in epochs.iter().zip(first_since(dir, &epochs, clocks, period.from)) {
        let epoch = segments[0].epoch;
        let end = segments_left.min(segments.len());
        segments_left -= end;
        walk(dir, &segments[first.min(end)..end], |item| {
            if let Item::Line(_, line) = item {
                each(epoch, line);
            }
        })?;
    }
    Ok(())
}

/// Returns the length of the prefix of `segments` that must be read to get all records before
/// `until`. The prefix includes the first segment that starts after `until`, if there is one.
fn count_until(dir: &Path, segments: &[SegmentName], clocks: &Clocks, until: Wall) -> usize {
    if until == Span::ALL.until {
        return segments.len();
    }
    // Count a segment as later than `until` only if both its first and its last timestamp are
    // later. If the clock was set back, a segment can end earlier than it starts.
    let later = segments.iter().rev().take_while(|segment| {
        let times = [segment_start(dir, segment, clocks), segment_end(dir, segment, clocks)];
        times.iter().all(|at| *at > Some(until.after(SLACK)))
    });
    segments.len() - later.count().saturating_sub(1)
}

/// Returns, for each epoch (agent run), the index of the first segment that may contain records
/// from time `since` or later.
///
/// A segment is assumed to end when the next one starts. If the next one has an earlier start time,
/// the clock was set back and the segment's end is unknown, so it may contain such records.
pub(super) fn first_since(
    dir: &Path,
    epochs: &[Vec<SegmentName>],
    clocks: &Clocks,
    since: Wall,
) -> Vec<usize> {
    let mut first_indices = vec![0; epochs.len()];
    // `Wall(0)` selects the whole history, so there is no need to read any timestamps.
    if since == Wall(0) {
        return first_indices;
    }
    for (first, segments) in first_indices.iter_mut().zip(epochs) {
        *first = segments.len();
        let mut end =
            segments.last().and_then(|last| segment_end(dir, last, clocks)).unwrap_or(Wall::LAST);
        for (index, segment) in segments.iter().enumerate().rev() {
            let start = segment_start(dir, segment, clocks).unwrap_or(Wall::LAST);
            if start.max(end).after(SLACK) >= since || start > end.after(SLACK) {
                *first = index;
            }
            end = start;
        }
    }
    first_indices
}

/// Returns the last run of the agent that ended before `since`, and the clock-corrected time of its
/// last record.
pub(crate) fn last_end_before(
    dir: &Path,
    clocks: &Clocks,
    since: Wall,
) -> Result<Option<(Epoch, Wall)>> {
    for segments in epochs(dir)?.iter().rev() {
        let end = segments.iter().rev().find_map(|segment| segment_end(dir, segment, clocks));
        if let Some(end) = end.filter(|end| *end < since) {
            return Ok(Some((segments[0].epoch, end)));
        }
    }
    Ok(None)
}

/// Returns the clock-corrected time of a segment's first record, or `None` if it can't be read.
pub fn segment_start(dir: &Path, segment: &SegmentName, clocks: &Clocks) -> Option<Wall> {
    let mut scanner = Scanner::open(&dir.join(&segment.name), segment.first).ok()?;
    let record = loop {
        match scanner.item().ok()? {
            Item::Line(_, line) => break Record::parse(line).ok()?,
            Item::Hole(_) => {}
            Item::End => return None,
        }
    };
    Some(clocks.manager_time(segment.epoch, record.seq, record.at))
}

/// Returns the clock-corrected time of a segment's last record, or `None` if that is unknown.
fn segment_end(dir: &Path, segment: &SegmentName, clocks: &Clocks) -> Option<Wall> {
    let record = Record::parse(&last_line(&dir.join(&segment.name)).ok()??).ok()?;
    // Ignore the timestamp of a marker for lost records, because it may have been written long
    // after those records.
    if matches!(record.body, Body::Gap { .. }) {
        return None;
    }
    Some(clocks.manager_time(segment.epoch, record.seq, record.at))
}

/// Returns the time from which all results are stored in full. Earlier results have been
/// summarised.
pub fn uncompacted_since(data: &Path) -> Result<Wall> {
    let mut since = Wall(0);
    for (agent, id, dir) in histories(data)? {
        let segments = epochs(&dir)?.concat();
        let is_compacted = |segment: &&SegmentName| {
            read_header(&dir.join(&segment.name)).is_ok_and(|base| base.thinned)
        };
        if let Some(last) = segments.iter().rfind(is_compacted) {
            let clocks = Clocks::new(&AgentState::load(data, &agent)?, id);
            since = since.max(segment_end(&dir, last, &clocks).unwrap_or_default());
        }
    }
    Ok(since)
}

/// Lists the segments in `dir`, grouped by epoch, oldest first. A missing directory has none.
pub fn epochs(dir: &Path) -> Result<Vec<Vec<SegmentName>>> {
    let segments = if files::is_dir(dir) { list_segments(dir)? } else { Vec::new() };
    Ok(segments.chunk_by(|a, b| a.epoch == b.epoch).map(<[_]>::to_vec).collect())
}

/// Returns the last sequence number in the given segments of one epoch.
pub fn last_number(dir: &Path, segments: &[SegmentName]) -> Result<u64> {
    // Read the last two segments rather than just the last, because after a failed fsync the older
    // one can end at a higher sequence number than the newer one.
    let from = segments.len().saturating_sub(2);
    Ok(walk(dir, &segments[from..], |_| {})?.next - 1)
}

/// Returns the agent name, agent ID and directory of each stored history, including those of former
/// agents.
///
/// The list is sorted by name. If several machines have used the same name, their histories are
/// ordered by the start time of their latest segment.
pub fn histories(data: &Path) -> Result<Vec<(Name, Id, PathBuf)>> {
    let mut entries = Vec::new();
    for id in run_log::agents(data)? {
        let dir = agent_state::history_dir(data, id);
        let name = read_agent_name(&dir).or_else(|| name_in_states(data, id));
        let name = name.unwrap_or_else(|| id.to_string().parse().expect("hex digits are a name"));
        entries.push((name, id, dir));
    }
    entries.sort();
    for namesakes in
        entries.chunk_by_mut(|(a, ..), (b, ..)| a == b).filter(|namesakes| namesakes.len() > 1)
    {
        let state = AgentState::load(data, &namesakes[0].0).unwrap_or_default();
        namesakes.sort_by_cached_key(|(_, id, dir)| {
            let latest = epochs(dir).ok()?.pop()?.pop()?;
            segment_start(dir, &latest, &Clocks::new(&state, *id))
        });
    }
    Ok(entries)
}

/// Looks up an agent's name in the saved agent state files. This is the fallback if the file that
/// names the agent is missing from its history directory.
fn name_in_states(data: &Path, id: Id) -> Option<Name> {
    let has_id = |name: &Name| AgentState::load(data, name).is_ok_and(|state| state.id == Some(id));
    agent_state::names(data).ok()?.into_iter().find(has_id)
}

#[cfg(test)]
pub(in crate::manager) mod tests;
