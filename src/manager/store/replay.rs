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
use crate::base::sort::CompactSort;
use crate::manager::store::agent_state::{self, AgentState};
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::history::read_agent_name;
use crate::manager::store::run_log;
use crate::model::maintenance::Span;
use crate::model::record::{Body, Record, SeqSpan};
use crate::model::{Epoch, Id, Name, NameInterner, Wall};
use crate::sys::journal::{
    IgnoredTargets, Item, SegmentName, first_line, last_line, list_segments, read_header, walk,
    walk_ignoring,
};
use crate::sys::threads::STACK_BYTES;
use crate::sys::{cancellation, files};

/// Number of records per batch from the read-ahead thread.
const BATCH_RECORDS: usize = 1024;
/// The same for [`read_ahead`], whose caller reads the histories of all agents at once.
const SMALL_BATCH_RECORDS: usize = 128;
/// Maximum number of record batches that the read-ahead thread may queue for the consumer.
const BATCHES_AHEAD: usize = 4;
/// The safety margin for selecting segment files by time. A segment can contain timestamps that are
/// later than the start of the next segment, because probes take time and small clock offsets are
/// not corrected.
const SLACK: Duration = Duration::from_mins(10);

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
    let period = Span::starting_at(since);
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
        for batch in read_batches(scope, dir, clocks, period, BATCH_RECORDS, spares)? {
            cancellation::check()?;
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
pub(crate) fn read_ahead<'s>(
    scope: &'s Scope<'s, '_>,
    dir: &'s Path,
    clocks: &'s Clocks,
    period: Span,
) -> Result<impl Iterator<Item = Result<(Epoch, Record)>> + use<>> {
    let (recycler, spares) = mpsc::channel();
    let batches = read_batches(scope, dir, clocks, period, SMALL_BATCH_RECORDS, spares)?;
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
    batch_records: usize,
    spares: mpsc::Receiver<Batch>,
) -> Result<mpsc::Receiver<Result<Batch>>> {
    let read = move |send: &dyn Fn(Result<Batch>) -> bool| {
        let mut is_wanted = true;
        let mut batch = Batch::default();
        // Collect the records in this thread's own buffer, and copy them into the batch all at
        // once. A reused batch is still in the consumer's CPU cache, so writing single records to
        // it would stall on every cache line.
        let mut parsed = Vec::new();
        let outcome = lines_within(dir, clocks, period, None, |epoch, _, line| {
            if !is_wanted {
                return;
            }
            if let Ok(record) = Record::parse_checked(line, &mut batch.names) {
                parsed.push((epoch, record));
            }
            if parsed.len() == batch_records {
                batch.records.append(&mut parsed);
                is_wanted =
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
        read(&|batch| sender.send(batch).is_ok());
        return Ok(batches);
    }
    let (sender, batches) = mpsc::sync_channel(BATCHES_AHEAD);
    let thread = Builder::new().name("replay".into()).stack_size(STACK_BYTES);
    let starting = || format!("start reading {}", dir.display());
    thread
        .spawn_scoped(scope, move || read(&|batch| sender.send(batch).is_ok()))
        .context(starting)?;
    Ok(batches)
}

/// Like [`replay`], but passes each record to the callback as an unparsed line, after verifying its
/// checksum.
#[cfg(test)]
pub(crate) fn lines(
    dir: &Path,
    clocks: &Clocks,
    since: Wall,
    mut each: impl FnMut(Epoch, &[u8]),
) -> Result<()> {
    lines_within(dir, clocks, Span::starting_at(since), None, |epoch, _, line| each(epoch, line))
}

/// Calls `each` with the unparsed line of every record in the segments that may overlap `period`,
/// oldest run first. Only whole segments are skipped, so some records may lie outside `period`.
///
/// See [`walk_ignoring`] for `ignored`, and for the range of sequence numbers that comes with a line.
pub(crate) fn lines_within(
    dir: &Path,
    clocks: &Clocks,
    period: Span,
    ignored: Option<&IgnoredTargets>,
    mut each: impl FnMut(Epoch, SeqSpan, &[u8]),
) -> Result<()> {
    // Sort the epochs by rank and start time. Their numbers reflect the order in which they reached
    // the manager, which may differ from the order in which they ran. An epoch that begins with a gap
    // may have neither, and stays behind the one before it.
    let mut dated = Vec::new();
    let mut rank = None;
    let mut start = None;
    for segments in epochs(dir)? {
        if let Some(first) = first_record(dir, &segments[0]).filter(|first| !is_gap(first)) {
            start = Some(clocks.manager_time(segments[0].epoch, first.seq, first.at));
        }
        rank = clocks.rank(segments[0].epoch).or(rank);
        dated.push(((rank, start), segments));
    }
    dated.compact_sort_by_key(|(order, _)| *order);
    let epochs: Vec<_> = dated.into_iter().map(|(_, segments)| segments).collect();
    let mut segments_left = count_until(dir, &epochs.concat(), clocks, period.until);

    for (segments, first) in epochs.iter().zip(first_since(dir, &epochs, clocks, period.from)) {
        let epoch = segments[0].epoch;
        let end = segments_left.min(segments.len());
        segments_left -= end;
        walk_ignoring(dir, &segments[first.min(end)..end], ignored, |item| {
            if let Item::Line(numbers, line) = item {
                each(epoch, numbers, line);
            }
        })?;
    }
    Ok(())
}

/// Returns the length of the prefix of `segments` that must be read to get all records before
/// `until`. The prefix includes the first segment that starts after `until`, if there is one.
fn count_until(dir: &Path, segments: &[SegmentName], clocks: &Clocks, until: Wall) -> usize {
    if until >= Wall::LAST {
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

/// Returns, for each epoch, the index of the first segment that may contain records from time
/// `since` or later.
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
pub(crate) fn segment_start(dir: &Path, segment: &SegmentName, clocks: &Clocks) -> Option<Wall> {
    let record = first_record(dir, segment)?;
    Some(clocks.manager_time(segment.epoch, record.seq, record.at))
}

fn first_record(dir: &Path, segment: &SegmentName) -> Option<Record> {
    Record::parse(&first_line(&dir.join(&segment.name)).ok()??).ok()
}

pub(super) fn is_gap(record: &Record) -> bool {
    matches!(record.body, Body::Gap { .. })
}

/// Returns each run whose history begins with a gap, paired with the last earlier run that has other
/// records. The lost records are from the time after that run.
pub(crate) fn predecessors(dir: &Path, clocks: &Clocks) -> Result<Vec<(Epoch, Epoch)>> {
    let mut pairs = Vec::new();
    let mut earlier = None;
    for segments in epochs(dir)? {
        let epoch = segments[0].epoch;
        let begins_with_gap = first_record(dir, &segments[0]).is_some_and(|first| is_gap(&first));
        if begins_with_gap {
            // The oldest run is paired with itself, so that its loss is not attributed to a later one.
            pairs.push((epoch, earlier.unwrap_or(epoch)));
        }
        if !begins_with_gap || segments.iter().any(|of| segment_end(dir, of, clocks).is_some()) {
            earlier = Some(epoch);
        }
    }
    Ok(pairs)
}

/// Returns the clock-corrected time of a segment's last record, or `None` if that is unknown.
fn segment_end(dir: &Path, segment: &SegmentName, clocks: &Clocks) -> Option<Wall> {
    let record = Record::parse(&last_line(&dir.join(&segment.name)).ok()??).ok()?;
    // Ignore the timestamp of a marker for lost records, because it may have been written long
    // after those records.
    (!is_gap(&record)).then(|| clocks.manager_time(segment.epoch, record.seq, record.at))
}

/// Returns the time from which all results are stored in full. Earlier results have been
/// summarised.
pub(crate) fn uncompacted_since(data: &Path) -> Result<Wall> {
    let mut since = Wall(0);
    for (agent, id, dir) in histories(data)? {
        let segments = epochs(&dir)?.concat();
        let is_compacted = |segment: &&SegmentName| {
            read_header(&dir.join(&segment.name)).is_ok_and(|base| base.thinned)
        };
        if let Some(last) = segments.iter().rfind(is_compacted) {
            let clocks = Clocks::load(data, &agent, id)?;
            since = since.max(segment_end(&dir, last, &clocks).unwrap_or_default());
        }
    }
    Ok(since)
}

/// Lists the segments in `dir`, grouped by epoch, oldest first. A missing directory has none.
pub(crate) fn epochs(dir: &Path) -> Result<Vec<Vec<SegmentName>>> {
    let segments = if files::is_dir(dir) { list_segments(dir)? } else { Vec::new() };
    Ok(segments.chunk_by(|a, b| a.epoch == b.epoch).map(<[_]>::to_vec).collect())
}

/// Returns the last sequence number in the given segments of one epoch.
pub(crate) fn last_number(dir: &Path, segments: &[SegmentName]) -> Result<u64> {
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
    entries.compact_sort();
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
pub(in crate::manager) mod tests {
    use std::fs;

    use super::*;
    use crate::model::Sample;
    use crate::model::record::GapReason;
    use crate::sys::clock::simulated as time;
    use crate::sys::journal::Walked;
    use made::{NOW, ONE_SEGMENT, ago, ended, epoch, files, name, resumed};

    const ID: Id = Id(7);
    const E: Epoch = Epoch(0xe);
    const F: Epoch = Epoch(0xf);

    fn replayed(dir: &Path, since: Wall) -> Vec<(u64, u64)> {
        let mut out = Vec::new();
        replay(dir, &Clocks::default(), since, |epoch, record| out.push((epoch.0, record.seq)))
            .unwrap();
        out
    }

    /// What a walk passes on, as text: `1` and `2-3` are records, `4-5?` is a hole.
    fn walked(dir: &Path) -> (Vec<String>, Walked) {
        let segments = epochs(dir).unwrap().remove(0);
        let mut out = Vec::new();
        let walked = walk(dir, &segments, |found| {
            out.push(match found {
                Item::Line(SeqSpan { first, seq }, _) if first == seq => format!("{seq}"),
                Item::Line(SeqSpan { first, seq }, _) => format!("{first}-{seq}"),
                Item::Hole(SeqSpan { first, seq }) => format!("{first}-{seq}?"),
                Item::End => unreachable!("walks hand out none"),
            });
        });
        (out, walked.unwrap())
    }

    fn shown(dir: &Path) -> String {
        walked(dir).0.join(" ")
    }

    #[test]
    fn records_are_replayed_once_and_in_order() {
        let data = tempfile::tempdir().unwrap();
        let mut e = epoch(data.path(), ID, 1, E, 1);
        let mut f = epoch(data.path(), ID, 2, F, 1);
        f.fill(2);
        e.fill(3);
        assert_eq!(replayed(&e.dir, Wall(0)), [(0xe, 1), (0xe, 2), (0xe, 3), (0xf, 1), (0xf, 2)]);
        assert_eq!(replayed(&data.path().join("none"), Wall(0)), []);
    }

    #[test]
    fn a_simulated_disk_is_read_too() {
        let _disk = files::simulated::start();
        let data = Path::new("/data");
        files::ensure_dir(&agent_state::history_dir(data, ID)).unwrap();
        let mut e = epoch(data, ID, 1, E, 1);
        e.fill(2);
        assert_eq!(replayed(&e.dir, Wall(0)), [(0xe, 1), (0xe, 2)]);
    }

    #[test]
    fn invalid_records_are_skipped() {
        let _time = time::start(1);
        let data = tempfile::tempdir().unwrap();
        let mut e = epoch(data.path(), ID, 1, E, ONE_SEGMENT);
        e.fill(1);
        let Body::Result(sample) = made::result("web", NOW, true) else {
            unreachable!("it is a result");
        };
        for us in [1, u64::MAX, u64::MAX] {
            let sample = sample.clone();
            e.put(NOW, Body::Result(Sample { us, ..sample }));
        }
        e.fill(1);
        assert_eq!(replayed(&e.dir, Wall(0)), [(0xe, 1), (0xe, 2), (0xe, 5)]);
    }

    #[test]
    fn segments_older_than_the_start_time_are_skipped() {
        let data = tempfile::tempdir().unwrap();
        let minutes = |n: u64| ago(n * 60_000);
        let mut e = epoch(data.path(), ID, 1, E, 1);
        for at in [300, 240, 200] {
            e.put(minutes(at), ended("x"));
        }
        let mut f = epoch(data.path(), ID, 2, F, 1);
        // The clock was wrong for a while, and nobody knows that.
        for at in [180, 120, 400, 110, 60] {
            f.put(minutes(at), ended("x"));
        }
        for (since, (first, last)) in [
            (500, ((0xe, 1), (0xf, 5))),
            (250, ((0xe, 1), (0xf, 5))),
            (215, ((0xe, 2), (0xf, 5))),
            (150, ((0xf, 1), (0xf, 5))),
            (105, ((0xf, 2), (0xf, 5))),
            (45, ((0xf, 2), (0xf, 5))),
        ] {
            let found = replayed(&e.dir, minutes(since));
            assert_eq!((found[0], found[found.len() - 1]), (first, last), "{since}");
        }
        // What the file system says counts for nothing: files may have been restored.
        for file in files(&e.dir) {
            let file = fs::File::options().append(true).open(file).unwrap();
            file.set_modified(std::time::UNIX_EPOCH).unwrap();
        }
        assert_eq!(replayed(&e.dir, minutes(150)).len(), 5);
    }

    #[test]
    fn runs_are_read_in_the_order_in_which_they_were_made() {
        let data = tempfile::tempdir().unwrap();
        let minutes = |n: u64| ago(n * 60_000);
        // The agent has sent its current run before older ones.
        let mut current = epoch(data.path(), ID, 1, F, ONE_SEGMENT);
        let mut earlier = epoch(data.path(), ID, 2, E, ONE_SEGMENT);
        [290, 280].into_iter().for_each(|at| earlier.put(minutes(at), ended("x")));
        [270, 0].into_iter().for_each(|at| current.put(minutes(at), ended("x")));
        assert_eq!(replayed(&current.dir, Wall(0)), [(0xe, 1), (0xe, 2), (0xf, 1), (0xf, 2)]);
        assert_eq!(replayed(&current.dir, minutes(1)), [(0xf, 1), (0xf, 2)]);
    }

    #[test]
    fn the_latest_run_can_be_read_last_even_if_it_has_the_earliest_times() {
        let data = tempfile::tempdir().unwrap();
        let mut current = epoch(data.path(), ID, 1, F, ONE_SEGMENT);
        current.put(ago(86_400_000), ended("x"));
        epoch(data.path(), ID, 2, E, ONE_SEGMENT).put(ago(60_000), ended("x"));
        let sets = [E, F].map(|epoch| agent_state::ClockSetting { epoch, ..Default::default() });
        let state = AgentState { clock_sets: sets.to_vec(), ..AgentState::default() };
        for (clocks, expected) in
            [(Clocks::new(&state, ID), [F, E]), (Clocks::in_run_order(&state, ID), [E, F])]
        {
            let mut runs = Vec::new();
            replay(&current.dir, &clocks, Wall(0), |epoch, _| runs.push(epoch)).unwrap();
            assert_eq!(runs, expected);
        }
    }

    #[test]
    fn an_incomplete_last_line_does_not_count_as_damage() {
        let data = tempfile::tempdir().unwrap();
        let mut e = epoch(data.path(), ID, 1, E, ONE_SEGMENT);
        e.fill(3);
        let segment = files(&e.dir).remove(0);
        let whole = fs::read(&segment).unwrap();
        let mut lengths = std::collections::BTreeSet::new();
        for len in 0..=whole.len() {
            fs::write(&segment, &whole[..len]).unwrap();
            let (found, walked) = walked(&e.dir);
            assert_eq!((found.len() as u64, walked.damage.len()), (walked.next - 1, 0));
            lengths.insert(found.len());
        }
        assert_eq!(lengths.into_iter().collect::<Vec<_>>(), [0, 1, 2, 3]);
    }

    #[test]
    fn records_written_twice_after_a_failed_sync_are_read_once() {
        let data = tempfile::tempdir().unwrap();
        let mut e = epoch(data.path(), ID, 1, E, ONE_SEGMENT);
        e.fill(5);
        let at_five = e.base();
        e.fill(5);
        // The sync of 6 to 10 failed: they are written again to a new segment, then 11 and 12.
        let mut again = resumed(data.path(), at_five, ONE_SEGMENT);
        again.fill(7);
        assert_eq!(shown(&e.dir), "1 2 3 4 5 6 7 8 9 10 11 12");
        // The writer died after record 8: only the old segment has 9 and 10.
        let second = files(&e.dir).remove(1);
        let text = fs::read_to_string(&second).unwrap();
        let four_lines: Vec<&str> = text.split_inclusive('\n').take(4).collect();
        fs::write(&second, four_lines.concat()).unwrap();
        assert_eq!(shown(&e.dir), "1 2 3 4 5 6 7 8 9 10");
        // The next writer continued after 10.
        let mut at_ten = at_five;
        at_ten.last = 10;
        resumed(data.path(), at_ten, ONE_SEGMENT).fill(2);
        assert_eq!(shown(&e.dir), "1 2 3 4 5 6 7 8 9 10 11 12");
        assert_eq!(last_number(&e.dir, &epochs(&e.dir).unwrap()[0]).unwrap(), 12);
        // A segment without a record replaces nothing.
        fs::write(&second, four_lines[0]).unwrap();
        assert_eq!(shown(&e.dir), "1 2 3 4 5 6 7 8 9 10 11 12");
    }

    #[test]
    fn holes_repeats_and_damage_are_counted() {
        let data = tempfile::tempdir().unwrap();
        let mut e = epoch(data.path(), ID, 1, E, ONE_SEGMENT);
        e.fill(2);
        e.put_as(5, NOW, ended("x"));
        e.put_as(5, NOW, ended("x"));
        e.gap(3, GapReason::Disk);
        e.put_as(7, NOW, ended("x"));
        e.fill(5);
        assert_eq!(shown(&e.dir), "1 2 3-4? 5 6-8 9 10 11 12");
        let segment = files(&e.dir).remove(0);
        made::damage(&segment, 2);
        made::damage(&segment, 8);
        made::damage(&segment, 0);
        made::damage(&segment, 11);
        let (found, walked) = walked(&e.dir);
        assert_eq!(found.join(" "), "1 2-4? 5 6-8 9-9? 10 11");
        assert_eq!((walked.damage[0].lines, walked.repeated), (4, 3));
    }

    #[test]
    fn a_line_that_is_too_long_leaves_a_hole() {
        let data = tempfile::tempdir().unwrap();
        let mut e = epoch(data.path(), ID, 1, E, ONE_SEGMENT);
        e.fill(3);
        let segment = files(&e.dir).remove(0);
        let text = fs::read_to_string(&segment).unwrap();
        let mut lines: Vec<String> = text.split_inclusive('\n').map(str::to_string).collect();
        lines[2] = format!("{}\n", "x".repeat(200_000));
        fs::write(&segment, lines.concat()).unwrap();
        assert_eq!(shown(&e.dir), "1 2-2? 3");
    }

    #[test]
    fn a_segment_that_vanished_is_skipped() {
        let data = tempfile::tempdir().unwrap();
        let mut e = epoch(data.path(), ID, 1, E, 1);
        e.fill(4);
        let segments = epochs(&e.dir).unwrap().remove(0);
        fs::remove_file(&files(&e.dir)[1]).unwrap();
        let mut seen = 0;
        let walked = walk(&e.dir, &segments, |found| {
            seen += u64::from(matches!(found, Item::Line(..)));
        });
        assert_eq!((seen, walked.unwrap().vanished), (3, true));
    }

    #[test]
    fn histories_are_sorted_by_agent_name_then_by_their_latest_records() {
        let data = tempfile::tempdir().unwrap();
        let data = data.path();
        assert_eq!(histories(data).unwrap(), []);
        for (id, at) in [(Id(1), 300), (Id(2), 100), (Id(3), 200), (Id(4), 50)] {
            let mut e = epoch(data, id, 1, E, ONE_SEGMENT);
            e.put(Wall(at), ended("x"));
        }
        made::called(data, Id(1), "attic");
        made::called(data, Id(2), "attic");
        made::announced(data, "cellar", Id(3), &[]);
        fs::create_dir(data.join("history").join("lost+found")).unwrap();
        let found = histories(data).unwrap();
        let found: Vec<_> = found.iter().map(|(n, id, _)| (n.as_str(), id.0)).collect();
        let nameless = ("0000000000000004", 4);
        assert_eq!(found, [nameless, ("attic", 2), ("attic", 1), ("cellar", 3)]);
        assert_eq!(agent_state::names(data).unwrap(), [name("cellar")]);
    }

    /// Makes data directories for tests. The journal's own writer writes the histories, and tests can
    /// damage them.
    pub(in crate::manager) mod made {
        use std::fs;
        use std::path::{Path, PathBuf};
        use std::time::Duration;

        use super::super::{histories, replay};
        use crate::link::protocol::EpochRange;
        use crate::manager::store::agent_state::{self, AgentState};
        use crate::manager::store::clock_correction::Clocks;
        use crate::model::record::{Body, GapReason, Record};
        use crate::model::{Epoch, Failure, FailureKind, Id, Name, Phases, Sample, Wall};
        use crate::sys::journal::{Appender, SegmentHeader, Totals, list_segments};

        /// A segment large enough for anything a test writes.
        pub const ONE_SEGMENT: u64 = 1 << 30;
        /// A moment to count from: 2026-11-24 20:01:02 UTC.
        pub const NOW: Wall = Wall(1_795_550_462_000);

        pub fn name(text: &str) -> Name {
            text.parse().unwrap()
        }

        /// A moment `ms` milliseconds before [`NOW`].
        pub fn ago(ms: u64) -> Wall {
            Wall(NOW.0 - ms)
        }

        /// A result of target `target` that took 1 ms and began `at`.
        pub fn result(target: &str, at: Wall, ok: bool) -> Body {
            Body::Result(Sample {
                target: name(target),
                at,
                us: 1_000,
                failure: (!ok).then(|| Failure {
                    why: FailureKind::Refused,
                    text: "connect to 10.0.0.7:5432: connection refused".into(),
                }),
                tries: 1,
                late_us: 0,
                network: None,
                slow_addr: None,
                other_server: None,
                addr: None,
                phases: Phases { connect: ok.then_some(900), ..Phases::default() },
                tls: None,
            })
        }

        /// The address of every target.
        pub const ADDRESS: &str = "w:80";

        pub fn began(target: &str, interval: Duration) -> Body {
            let address = ADDRESS.parse().unwrap();
            Body::Began { target: name(target), address, interval, resumed: false }
        }

        pub fn goes_on(target: &str, interval: Duration) -> Body {
            let address = ADDRESS.parse().unwrap();
            Body::Began { target: name(target), address, interval, resumed: true }
        }

        pub fn ended(target: &str) -> Body {
            Body::Ended { target: name(target), address: ADDRESS.parse().unwrap() }
        }

        pub fn start() -> Body {
            Body::Start { version: "0.1.0".into() }
        }

        /// One epoch being written into a history.
        pub struct Writing {
            pub dir: PathBuf,
            appender: Appender,
            /// The segment written to.
            segment: PathBuf,
            seq: u64,
            totals: Totals,
        }

        /// Begins an epoch in the history of agent `id`. It is the agent's run number `order`.
        pub fn epoch(data: &Path, id: Id, order: u64, epoch: Epoch, segment_bytes: u64) -> Writing {
            resumed(data, SegmentHeader::new(id, epoch, order), segment_bytes)
        }

        /// Continues after `base`, in a new segment.
        pub fn resumed(data: &Path, base: SegmentHeader, segment_bytes: u64) -> Writing {
            let dir = agent_state::history_dir(data, base.agent);
            fs::create_dir_all(&dir).unwrap();
            Writing {
                appender: Appender::new(&dir, base, segment_bytes),
                dir,
                segment: PathBuf::new(),
                seq: base.last,
                totals: base.totals,
            }
        }

        impl Writing {
            /// The last number that is durable, with its totals.
            pub fn base(&self) -> SegmentHeader {
                self.appender.durable
            }

            /// Writes the next record.
            pub fn put(&mut self, at: Wall, body: Body) {
                let seq = self.seq + 1;
                self.put_as(seq, at, body);
            }

            /// The number of the last record.
            pub fn last(&self) -> u64 {
                self.seq
            }

            /// Writes a gap over the next `count` numbers.
            pub fn gap(&mut self, count: u64, why: GapReason) {
                let first = self.seq + 1;
                self.put_as(self.seq + count, NOW, Body::Gap { first, why });
            }

            /// Writes a record with the number `seq`, which may leave a hole or repeat a number.
            pub fn put_as(&mut self, seq: u64, at: Wall, body: Body) {
                self.take(seq, at, body);
                self.store();
            }

            /// Takes a record for [`Writing::store`] to write.
            pub fn take(&mut self, seq: u64, at: Wall, body: Body) {
                let gap = match body {
                    Body::Gap { why, .. } => Some(why),
                    _ => None,
                };
                let record = Record { seq, at, body };
                let mut line = String::new();
                record.write(&mut line);
                self.totals.add(record.span(), gap);
                self.seq = seq;
                self.appender.add(&line, record.span(), gap);
            }

            /// Writes what was taken.
            pub fn store(&mut self) {
                if let Some(fresh) = self.appender.write().unwrap().fresh {
                    self.segment = fresh.path;
                }
                self.appender.sync().unwrap();
            }

            /// Writes `count` plain records.
            pub fn fill(&mut self, count: u64) {
                for _ in 0..count {
                    self.put(NOW, ended("x"));
                }
            }
        }

        /// The files of a history, in the order of their records.
        pub fn files(dir: &Path) -> Vec<PathBuf> {
            let segments = list_segments(dir).unwrap();
            segments.iter().map(|s| dir.join(&s.name)).collect()
        }

        /// Damages one line (0 is the base line) of a segment.
        pub fn damage(path: &Path, line: usize) {
            let mut bytes = fs::read(path).unwrap();
            let mut starts = vec![0];
            let newlines = bytes.iter().enumerate().filter(|(_, b)| **b == b'\n');
            starts.extend(newlines.map(|(at, _)| at + 1));
            bytes[starts[line] + 5] ^= 1;
            fs::write(path, bytes).unwrap();
        }

        /// Saves the agent's name in its history.
        pub fn called(data: &Path, id: Id, text: &str) {
            let dir = agent_state::history_dir(data, id);
            fs::create_dir_all(&dir).unwrap();
            fs::write(dir.join("agent"), format!("{text}\n")).unwrap();
        }

        /// Saves an agent's state that lists `epochs`, as (epoch, first, last).
        pub fn announced(data: &Path, agent: &str, id: Id, epochs: &[(Epoch, u64, u64)]) {
            let range =
                |&(epoch, first, last): &(Epoch, u64, u64)| EpochRange { epoch, first, last };
            let state = AgentState {
                id: Some(id),
                announced_epochs: epochs.iter().map(range).collect(),
                ..AgentState::default()
            };
            save(data, agent, &state);
        }

        /// Saves in the agents' states what a manager notes while it stores these histories.
        pub fn note(data: &Path) {
            for (agent, id, dir) in histories(data).unwrap() {
                let mut state = AgentState::load(data, &agent).unwrap();
                replay(&dir, &Clocks::default(), Wall(0), |epoch, record| {
                    state.record_clock_evidence(epoch, &record);
                })
                .unwrap();
                state.id.get_or_insert(id);
                save(data, agent.as_str(), &state);
            }
        }

        pub fn save(data: &Path, agent: &str, state: &AgentState) {
            fs::create_dir_all(data.join("agents")).unwrap();
            state.save(data, &name(agent)).unwrap();
        }

        /// Compares with a golden file in `tests/data/manager`; `TCPMON_BLESS=1` writes it anew.
        pub fn golden(file: &str, text: &str) {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/manager");
            let path = path.join(file);
            if std::env::var_os("TCPMON_BLESS").is_some() {
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(&path, text).unwrap();
            }
            let expected = fs::read_to_string(&path).unwrap_or_default();
            assert!(text == expected, "{file} differs; it is now:\n{text}");
        }
    }
}
