//! Finds out which records a history has and from when, by reading only the ends of its segments.

use std::path::Path;
use std::slice::from_ref;
use std::time::Duration;

use super::clock_correction::Clocks;
use super::replay::{epochs, is_gap};
use crate::base::error::Result;
use crate::model::maintenance::Span;
use crate::model::record::{Record, SeqSpan};
use crate::model::stats::Spans;
use crate::model::{Epoch, Wall};
use crate::sys::journal::{
    Item, Segment, SegmentHeader, SegmentName, first_line, last_line, read_header, walk,
};

/// A longer time between two records is taken for the step of a wrong clock.
const PAUSE_MAX: Duration = Duration::from_hours(366 * 24);
/// How much time the records on either side of such a step are assumed to cover.
const AROUND_STEP: Duration = Duration::from_hours(24);

/// What is left of some records, in ascending order of detail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remains {
    /// Some or all of them were deleted.
    Incomplete,
    Summarised,
    Complete,
}

/// The extent of one segment. Times are on the manager's clock.
#[derive(Debug, Clone, Copy)]
pub struct SegmentExtent {
    pub epoch: Epoch,
    pub numbers: SeqSpan,
    /// The times of the first and the last record, unless there are only gaps.
    pub times: Option<(Wall, Wall)>,
    is_summarised: bool,
}

impl SegmentExtent {
    /// Reads the extent of a segment in an open history. Returns `None` if it is unreadable.
    pub fn of(segment: &Segment, clocks: &Clocks) -> Option<SegmentExtent> {
        let SegmentHeader { epoch, order, last, .. } = segment.header;
        let name = segment.path.file_name()?.to_str()?.to_string();
        let name = SegmentName { order, epoch, first: last + 1, name };
        SegmentExtent::read(segment.path.parent()?, &name, clocks)
    }

    fn read(dir: &Path, segment: &SegmentName, clocks: &Clocks) -> Option<SegmentExtent> {
        let path = dir.join(&segment.name);
        let first = Record::parse(&first_line(&path).ok()??).ok();
        let last = last_line(&path).ok()?.and_then(|line| Record::parse(&line).ok());
        let mut extent = SegmentExtent {
            epoch: segment.epoch,
            numbers: SeqSpan { first: segment.first, seq: segment.first },
            times: None,
            is_summarised: read_header(&path).ok().is_none_or(|header| header.thinned),
        };
        match first.zip(last) {
            Some((first, last)) if !is_gap(&first) && !is_gap(&last) => {
                extent.include(&first, clocks);
                extent.include(&last, clocks);
            }
            // The time of a gap says nothing about the records around it.
            _ => {
                let walked = walk(dir, from_ref(segment), |item| {
                    let Item::Line(_, line) = item else { return };
                    if let Ok(record) = Record::parse(line) {
                        extent.include(&record, clocks);
                    }
                });
                walked.ok()?;
            }
        }
        Some(extent)
    }

    fn include(&mut self, record: &Record, clocks: &Clocks) {
        self.numbers.seq = record.seq;
        if !is_gap(record) {
            let at = clocks.manager_time(self.epoch, record.seq, record.at);
            self.times = Some((self.times.map_or(at, |(first, _)| first), at));
        }
    }

    /// Returns the time in which the records may lie.
    pub fn periods(&self) -> Vec<Span> {
        let Some((first, last)) = self.times else { return Vec::new() };
        if first <= last.after(AROUND_STEP / 24) && last.since(first) <= PAUSE_MAX {
            return vec![Span { from: first.min(last), until: first.max(last).offset_by(1) }];
        }
        vec![
            Span { from: first, until: first.after(AROUND_STEP) },
            Span { from: last.before(AROUND_STEP), until: last.offset_by(1) },
        ]
    }
}

/// The readable segments of a history, in the order of their records.
#[derive(Debug, Default)]
pub struct Inventory {
    pub segments: Vec<SegmentExtent>,
}

impl Inventory {
    pub fn read(dir: &Path, clocks: &Clocks) -> Result<Inventory> {
        let names = epochs(dir)?.concat();
        let segments = names.iter().filter_map(|name| SegmentExtent::read(dir, name, clocks));
        Ok(Inventory { segments: segments.collect() })
    }

    pub fn of_run(&self, epoch: Epoch) -> impl DoubleEndedIterator<Item = &SegmentExtent> {
        self.segments.iter().filter(move |segment| segment.epoch == epoch)
    }

    /// Returns the time that the records describe, which includes the pauses between them, and the
    /// one before the machine was `replaced_at`.
    pub fn described(&self, replaced_at: Option<Wall>) -> Spans {
        let mut periods: Vec<Span> =
            self.segments.iter().flat_map(SegmentExtent::periods).collect();
        periods.extend(replaced_at.map(|from| Span { from, until: from.offset_by(1) }));
        let mut periods = Vec::from(Spans::new(periods));
        periods.dedup_by(|next, previous| {
            let is_pause = next.from.since(previous.until) <= PAUSE_MAX;
            if is_pause {
                previous.until = next.until;
            }
            is_pause
        });
        Spans::new(periods)
    }

    /// Returns the time of the newest record that doesn't lie in the future.
    pub fn delivered_until(&self, now: Wall) -> Option<Wall> {
        let ends = self.segments.iter().filter_map(|segment| Some(segment.times?.1));
        ends.filter(|at| *at <= now.after(AROUND_STEP)).max()
    }

    /// Returns what is left of the records of the run `epoch` that have these `numbers`.
    pub fn remains(&self, epoch: Epoch, numbers: SeqSpan) -> Remains {
        let mut remains = Remains::Complete;
        let mut next = numbers.first;
        for segment in self.of_run(epoch) {
            if (segment.numbers.first..=segment.numbers.seq).contains(&next) {
                if segment.is_summarised {
                    remains = Remains::Summarised;
                }
                if segment.numbers.seq >= numbers.seq {
                    return remains;
                }
                next = segment.numbers.seq + 1;
            }
        }
        Remains::Incomplete
    }
}

#[cfg(test)]
impl SegmentExtent {
    pub fn of_test(epoch: Epoch, numbers: SeqSpan, times: (Wall, Wall), remains: Remains) -> Self {
        let is_summarised = remains == Remains::Summarised;
        SegmentExtent { epoch, numbers, times: Some(times), is_summarised }
    }
}
