//! Follows the histories in a data directory as they grow, for `watch`, exports and the status
//! page.
//!
//! A [`Tail`] only reads, and tolerates segments that appear, grow or vanish. It delivers every
//! sequence number of an epoch exactly once and in order, either as a record or as part of a range
//! of missing records. An agent's epochs are delivered one after the other. A tail can resume from
//! saved [`Positions`].

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use crate::base::error::Result;
use crate::base::json::object_fields;
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::replay::{epochs, first_since, histories, last_number};
use crate::manager::store::run_log::{self, Runs};
use crate::model::record::SeqSpan;
use crate::model::{Epoch, Id, Name, Wall};
use crate::sys::files::{self, StateFile};
use crate::sys::journal::{Scanner, SegmentName};

/// Identifies one run of one agent.
pub type RunId = (Id, Epoch);

/// For each run of each agent, the sequence number of the last record that was passed to the
/// caller.
pub type Positions = BTreeMap<RunId, u64>;

/// The part of an export's state file that records the last sequence number exported from each
/// agent run.
struct Exported {
    places: Option<Positions>,
}

object_fields!(Exported: places);

/// Reads the exports' state files in the data directory, and returns the positions up to which each
/// export has delivered records.
pub fn exported(data: &Path) -> Result<Vec<Positions>> {
    let dir = data.join("exports");
    let mut positions = Vec::new();
    for name in files::list_dir(&dir)?.iter().filter(|name| name.ends_with(".json")) {
        let file = StateFile::new(dir.join(name), "an export's progress");
        if let Ok(Some(Exported { places })) = file.read() {
            positions.extend(places);
        }
    }
    Ok(positions)
}

/// Returns the positions at which a [`Tail`] must start in order to read all records from the time
/// `since` onwards. If `since` is [`Wall::LAST`], returns the current end of each history.
pub fn positions(data: &Path, since: Wall) -> Result<Positions> {
    let mut start_positions = Positions::new();
    for (agent, id, dir) in histories(data)? {
        let epochs = epochs(&dir)?;
        let first_indices = match since {
            Wall::LAST => epochs.iter().map(Vec::len).collect(),
            _ => first_since(&dir, &epochs, &Clocks::load(data, &agent, id)?, since),
        };
        for (segments, first) in epochs.iter().zip(first_indices) {
            let last = match segments.get(first) {
                Some(segment) => segment.first - 1,
                None => last_number(&dir, segments)?,
            };
            start_positions.insert((id, segments[0].epoch), last);
        }
    }
    Ok(start_positions)
}

/// A record, or a range of missing records, that a [`Tail`] has found.
#[derive(Debug, PartialEq, Eq)]
pub struct Appended<'a> {
    pub agent: &'a Name,
    pub id: Id,
    pub epoch: Epoch,
    pub span: SeqSpan,
    /// The serialized record, or `None` if the records in `span` no longer exist.
    pub line: Option<&'a [u8]>,
}

/// Follows all agent histories in a data directory, like `tail -f`, keeping a read position for
/// each run.
#[derive(Debug)]
pub struct Tail {
    data: PathBuf,
    pub positions: Positions,
    /// The most recently read segment for each run of each agent.
    open: HashMap<RunId, OpenSegment>,
    /// The index of the agent history to read first in the next poll. It rotates so that no agent
    /// is starved.
    turn: usize,
}

#[derive(Debug)]
struct OpenSegment {
    path: PathBuf,
    /// The segment's reader, or `None` once the file has been closed. To save file descriptors, the
    /// file is closed after the agent's run has ended.
    scanner: Option<Scanner>,
    /// The size of the segment when it was last read to its end.
    seen_bytes: u64,
}

impl Tail {
    /// Creates a `Tail` that resumes reading after `positions`. A run that has no position is read
    /// from its first record.
    pub fn new(data: &Path, positions: Positions) -> Tail {
        Tail { data: data.to_path_buf(), positions, open: HashMap::new(), turn: 0 }
    }

    /// Calls `each` for everything that was appended since the last call. Returns whether there may
    /// be more to read.
    ///
    /// Reading moves on to the next agent after `max_lines` records from a single agent run. If
    /// `each` returns `Break`, polling stops early, and the next call starts with the following
    /// agent.
    pub fn poll(
        &mut self,
        max_lines: usize,
        mut each: impl FnMut(Appended<'_>) -> ControlFlow<()>,
    ) -> Result<bool> {
        let mut histories = histories(&self.data)?;
        let first = self.turn % histories.len().max(1);
        histories.rotate_left(first);
        let mut seen = HashSet::new();
        let mut has_more = false;
        for (index, (agent, id, dir)) in histories.into_iter().enumerate() {
            let runs = epochs(&dir)?;
            seen.extend(runs.iter().map(|segments| (id, segments[0].epoch)));
            for segments in &runs {
                let key = (id, segments[0].epoch);
                let mut lines_left = max_lines;
                let mut flow = ControlFlow::Continue(());
                let was_stopped = self.read_epoch(key, &dir, segments, |span, line| {
                    lines_left -= usize::from(line.is_some());
                    flow = each(Appended { agent: &agent, id, epoch: key.1, span, line });
                    if lines_left == 0 { ControlFlow::Break(()) } else { flow }
                });
                if flow.is_break() {
                    self.turn = first + index + 1;
                    return Ok(true);
                }
                if was_stopped {
                    has_more = true;
                    break;
                }
                if runs.last() != Some(segments) {
                    self.open.entry(key).and_modify(|open| open.scanner = None);
                }
            }
            for (epoch, span) in self.take_deleted(id, &seen)? {
                // Ignore any request from the callback to stop. There are only a few deleted
                // ranges, so report them all.
                let _ = each(Appended { agent: &agent, id, epoch, span, line: None });
            }
        }
        self.positions.retain(|key, _| seen.contains(key));
        self.open.retain(|key, _| seen.contains(key));
        Ok(has_more)
    }

    /// Removes the read positions for the runs of agent `id` that no longer exist, that is, are not
    /// in `seen`. Returns the ranges of records in those runs that were deleted before they could
    /// be read.
    fn take_deleted(&mut self, id: Id, seen: &HashSet<RunId>) -> Result<Vec<(Epoch, SeqSpan)>> {
        let of_agent = self.positions.range((id, Epoch(0))..=(id, Epoch(u64::MAX)));
        let mut gone: Positions = of_agent.map(|(key, last)| (*key, *last)).collect();
        gone.retain(|key, _| !seen.contains(key));
        if gone.is_empty() {
            return Ok(Vec::new());
        }
        let (runs, _) = Runs::read(&run_log::path(&self.data, id))?;
        self.positions.retain(|key, _| !gone.contains_key(key));
        let rest = gone.into_iter().map(|((_, epoch), last)| {
            (epoch, SeqSpan { first: last + 1, seq: runs.get(epoch).deleted.last })
        });
        Ok(rest.filter(|(_, span)| span.first <= span.seq).collect())
    }

    /// Passes the records of one epoch to `each`, continuing from where the last call left off.
    /// After a read error, the next call tries again.
    ///
    /// Returns `true` if `each` stopped the iteration early.
    fn read_epoch(
        &mut self,
        key: RunId,
        dir: &Path,
        segments: &[SegmentName],
        mut each: impl FnMut(SeqSpan, Option<&[u8]>) -> ControlFlow<()>,
    ) -> bool {
        let mut next = self.positions.get(&key).map_or(segments[0].first, |last| last + 1);
        let first_segment = segments.iter().rposition(|s| s.first <= next).unwrap_or(0);
        for segment in &segments[first_segment..] {
            let path = dir.join(&segment.name);
            let bytes = files::stamp(&path).map_or(0, |file| file.bytes);
            let current = self.open.get_mut(&key).filter(|open| open.path == path);
            if current.as_ref().is_some_and(|open| open.seen_bytes == bytes) {
                continue;
            }
            let scanner = current.and_then(|open| open.scanner.take());
            let Some(mut scanner) = scanner.or_else(|| Scanner::open(&path, next).ok()) else {
                return false;
            };
            let outcome = scanner.find(&mut each);
            let reached_end = outcome == Ok(None);
            next = scanner.next;
            self.positions.insert(key, next - 1);
            // If the segment was not read to its end, record its size as 0. The next call then
            // continues reading it, even if it hasn't grown.
            let seen_bytes = if reached_end { bytes } else { 0 };
            let scanner = outcome.is_ok().then_some(scanner);
            self.open.insert(key, OpenSegment { path, scanner, seen_bytes });
            if !reached_end {
                return outcome.is_ok();
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::store::history::History;
    use crate::model::record::{self, Body};
    use crate::sys::journal::list_segments;

    const ID: Id = Id(7);
    const E: Epoch = Epoch(0xe);
    const F: Epoch = Epoch(0xf);

    fn history(data: &Path) -> History {
        History::open(data, ID, &"attic".parse().unwrap()).unwrap()
    }

    /// Stores numbers `from..=to`; a new writer makes a new segment.
    fn store(data: &Path, epoch: Epoch, from: u64, to: u64) {
        fill(&mut history(data), epoch, from, to);
    }

    fn fill(history: &mut History, epoch: Epoch, from: u64, to: u64) {
        for seq in from..=to {
            let mut line = String::new();
            let body =
                Body::Ended { target: "web".parse().unwrap(), address: "h:1".parse().unwrap() };
            record::write_line(&mut line, SeqSpan { first: seq, seq }, Wall(1), &body);
            history.take_line(epoch, line.trim_end().as_bytes()).unwrap();
        }
        history.write().unwrap();
        history.sync().unwrap();
    }

    /// The new records and holes as text, and whether there are more.
    fn polled(tail: &mut Tail, most: usize) -> (Vec<String>, bool) {
        let mut all = Vec::new();
        let more = tail.poll(most, |polled| {
            let what = if polled.line.is_some() { "" } else { "hole " };
            let SeqSpan { first, seq } = polled.span;
            let range = if first == seq { seq.to_string() } else { format!("{first}-{seq}") };
            all.push(format!("{what}{:x}:{range}", polled.epoch.0));
            ControlFlow::Continue(())
        });
        (all, more.unwrap())
    }

    #[test]
    fn new_records_are_passed_on_once_in_order_and_in_parts() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        store(data, E, 1, 3);
        let mut tail = Tail::new(data, positions(data, Wall::LAST).unwrap());
        assert_eq!(polled(&mut tail, 9), (vec![], false));
        assert_eq!(tail.positions, Positions::from([((ID, E), 3)]));
        store(data, E, 4, 5);
        store(data, E, 6, 6);
        store(data, F, 1, 1);
        let (part, more) = polled(&mut tail, 2);
        assert_eq!((part.join(" "), more), ("e:4 e:5".to_string(), true));
        assert_eq!(tail.positions[&(ID, E)], 5);
        let (part, more) = polled(&mut tail, 2);
        assert_eq!((part.join(" "), more), ("e:6 f:1".to_string(), false));
        assert_eq!(polled(&mut tail, 2), (vec![], false));
    }

    #[test]
    fn files_of_runs_that_are_over_are_closed() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        let mut tail = Tail::new(data, Positions::new());
        for run in 1..=9 {
            store(data, Epoch(run), 1, 2);
            assert_eq!(polled(&mut tail, 9).0.len(), 2, "run {run}");
        }
        assert_eq!(polled(&mut tail, 9), (vec![], false));
        let open = tail.open.values().filter(|tail| tail.scanner.is_some());
        assert_eq!(open.count(), 1);
        // Late records of such a run are still passed on.
        store(data, Epoch(3), 3, 4);
        assert_eq!(polled(&mut tail, 9).0, ["3:3", "3:4"]);
    }

    #[test]
    fn agents_take_turns_when_the_reader_stops_early() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        for id in [7, 8] {
            let mut history = History::open(data, Id(id), &format!("a{id}").parse().unwrap());
            fill(history.as_mut().unwrap(), Epoch(id), 1, 5);
        }
        let mut tail = Tail::new(data, Positions::new());
        let mut turns = Vec::new();
        loop {
            let mut turn = String::new();
            let more = tail.poll(99, |polled| {
                turn += &format!("{}:{} ", polled.epoch.0, polled.span.seq);
                if turn.len() < 8 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            });
            turns.push(turn);
            if !more.unwrap() {
                break;
            }
        }
        assert_eq!(turns, ["7:1 7:2 ", "8:1 8:2 ", "7:3 7:4 ", "8:3 8:4 ", "7:5 8:5 ", ""]);
    }

    #[test]
    fn reading_continues_from_a_saved_place_and_reports_deletions() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        for (from, to) in [(1, 3), (4, 5), (6, 8)] {
            store(data, E, from, to);
        }
        store(data, F, 1, 2);
        let all = |places| polled(&mut Tail::new(data, places), 99).0.join(" ");
        let after = |seq| Positions::from([((ID, E), seq)]);
        assert_eq!(all(after(4)), "e:5 e:6 e:7 e:8 f:1 f:2");
        assert_eq!(all(after(8)), "f:1 f:2");
        assert_eq!(
            all(positions(data, Wall(0)).unwrap()),
            "e:1 e:2 e:3 e:4 e:5 e:6 e:7 e:8 f:1 f:2"
        );
        assert_eq!(all(positions(data, Wall::LAST).unwrap()), "");
        let dir = crate::manager::store::agent_state::history_dir(data, ID);
        for segment in &list_segments(&dir).unwrap()[..2] {
            std::fs::remove_file(dir.join(&segment.name)).unwrap();
        }
        assert_eq!(all(after(2)), "hole e:3-5 e:6 e:7 e:8 f:1 f:2");
    }

    #[test]
    fn unread_records_of_a_deleted_epoch_are_reported_once() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        store(data, E, 1, 8);
        store(data, F, 1, 2);
        let mut now = Tail::new(data, positions(data, Wall::LAST).unwrap());
        assert_eq!(polled(&mut now, 9), (vec![], false));
        store(data, E, 9, 12);
        let mut history = history(data);
        assert_eq!((history.delete_oldest(), history.delete_oldest()), (Ok(8), Ok(4)));
        let mut kept = Tail::new(data, Positions::from([((ID, E), 5)]));
        for (tail, expected) in [(&mut now, "hole e:9-12"), (&mut kept, "f:1 f:2 hole e:6-12")] {
            assert_eq!(polled(tail, 9).0.join(" "), expected);
            assert_eq!(polled(tail, 9), (vec![], false));
            assert_eq!(tail.positions, Positions::from([((ID, F), 2)]));
        }
    }

    #[cfg(unix)]
    #[test]
    fn a_place_is_kept_while_its_epoch_cannot_be_read() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        store(data, E, 1, 3);
        let segments =
            list_segments(&crate::manager::store::agent_state::history_dir(data, ID)).unwrap();
        let path =
            crate::manager::store::agent_state::history_dir(data, ID).join(&segments[0].name);
        let aside = data.join("aside");
        // The directory lists the segment, but it cannot be opened.
        std::fs::rename(&path, &aside).unwrap();
        std::os::unix::fs::symlink(data.join("nowhere"), &path).unwrap();
        let kept = Positions::from([((ID, E), 2)]);
        let mut tail = Tail::new(data, kept.clone());
        assert_eq!(polled(&mut tail, 9), (vec![], false));
        assert_eq!(tail.positions, kept);
        std::fs::remove_file(&path).unwrap();
        std::fs::rename(&aside, &path).unwrap();
        assert_eq!(polled(&mut tail, 9), (vec!["e:3".to_string()], false));
        assert_eq!(tail.positions, Positions::from([((ID, E), 3)]));
    }
}
