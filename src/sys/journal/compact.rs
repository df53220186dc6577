//! Segment compaction: replaces plain probe results with summaries, and preserves all other
//! records.
//!
//! A result is plain if the probe started on time, succeeded at the first attempt and has no TLS
//! details. Consecutive plain results become one summary line that covers their sequence numbers,
//! so no other record is renumbered.
//!
//! Statistics are collected over windows of up to half an hour. A window can have many summary
//! lines, because every preserved record, such as a failure, interrupts the current line. To save
//! space, only the first lines of a window hold its statistics. The later lines hold only a range
//! of sequence numbers.
//!
//! Each set of statistics describes a series of results for one target. Only the first and last
//! result of a series keep their exact times, and readers assume that the rest were evenly spaced.
//! A new series is therefore started after a pause in probing. Two consecutive failures also end a
//! series, so that the time at which the outage ended is preserved.

use std::collections::{HashMap, HashSet};
use std::path::Path;

use super::index::{InFlight, Segment};
use super::segment::{Item, Scanner, SegmentHeader, gap_line};
use crate::base::error::{Context, Result};
use crate::model::record::{
    self, Body, GapReason, Record, SUMMARY_RESULTS_MAX, SUMMARY_SPAN_MAX, SUMMARY_TARGETS_MAX,
    SeqSpan, TargetSummary,
};
use crate::model::{Name, Sample, Wall};
use crate::sys::files::{self, disk};
use crate::sys::log;

/// A gap between two results is treated as a pause in probing if it is longer than this multiple of
/// the average interval.
const PAUSE_FACTOR: u64 = 3;
/// The fraction of its original size, as `(numerator, denominator)`, below which a segment must
/// shrink for compaction to be worthwhile.
const SIZE_RATIO_MAX: (u64, u64) = (3, 4);

/// Returns the compacted content of a segment, or `None` if it is unreadable or would shrink too
/// little.
///
/// `in_flight` lists the ranges of records that were sent to managers but not yet acknowledged.
/// Those records are preserved, and no summary crosses the boundary of such a range, so each
/// manager has either all or none of a summary's records.
///
/// Each entry in a summary covers a series of successful probes of one target. Starting a new entry
/// after an isolated failure preserves the time of recovery, but takes more space. `singles` is the
/// maximum number of such extra entries per target in each half hour. It must be less than 16,
/// because the manager buffers only 16 entries per target while it sorts the results by time.
pub fn compact(segment: &Segment, in_flight: &[InFlight], singles: u32) -> Option<String> {
    let text = summarised(segment, in_flight, singles).inspect_err(|error| {
        log::line(format_args!("compact {}: {error}", segment.path.display()));
    });
    let bytes_max = segment.bytes.saturating_mul(SIZE_RATIO_MAX.0) / SIZE_RATIO_MAX.1;
    text.ok().filter(|text| (text.len() as u64) < bytes_max)
}

/// Replaces a segment file with its compacted content.
///
/// If the disk is full, the file is overwritten in place and then truncated. A crash between those
/// two steps loses no sequence numbers: it only leaves the tail of the old content after the new
/// content.
pub fn shrink(path: &Path, text: &str) -> Result<()> {
    match files::replace(path, text.as_bytes()) {
        Err(error) if error.is_disk_full() => disk::overwrite(path, text.as_bytes())
            .and_then(|file| file.set_len(text.len() as u64))
            .context(|| format!("write {}", path.display())),
        done => done,
    }
}

/// Reads a segment and returns its compacted text, even if that is barely smaller than the
/// original. Corrupt or missing records become gap records. See `compact` for the meaning of
/// `in_flight` and `singles`.
fn summarised(segment: &Segment, in_flight: &[InFlight], singles: u32) -> Result<String> {
    let mut scanner = Scanner::open(&segment.path, segment.base.last + 1)?;
    let mut compactor =
        Compactor::new(&SegmentHeader { thinned: true, ..segment.base }, in_flight, singles);
    loop {
        match scanner.item()? {
            Item::Line(span, line) => compactor.add_line(span, line),
            Item::Hole(span) => {
                // Replace the lost records with a gap record. Its timestamp is 0, because their
                // times are unknown.
                let gap = gap_line(span, Wall(0), GapReason::Damaged);
                compactor.add_line(span, gap.trim_end().as_bytes());
            }
            Item::End => break,
        }
    }
    compactor.flush();
    Ok(compactor.out)
}

/// Compacts the records in `lines` into summaries, in memory. Returns them as the text of a segment
/// file whose header is `base`.
pub fn summary(base: &SegmentHeader, lines: &[u8], in_flight: &[InFlight]) -> String {
    let mut compactor = Compactor::new(base, in_flight, 0);
    for line in lines.split(|byte| *byte == b'\n') {
        if let Ok(span) = record::span(line) {
            compactor.add_line(span, line);
        }
    }
    compactor.flush();
    compactor.out
}

struct Compactor<'u> {
    out: String,
    in_flight: &'u [InFlight],
    /// The sequence number of the previous record.
    before: u64,
    singles: u32,
    /// Targets whose last result is a failure.
    failing: HashSet<Name>,
    window: Window,
}

/// One time window of the journal: the probe results to be summarised together, and the other lines
/// that are interleaved with them.
#[derive(Default)]
struct Window {
    from: Wall,
    kept: Vec<Piece>,
    rows: Vec<(Name, Vec<(Wall, u64)>)>,
    /// For each target, the index in `rows` of its current series of successful results.
    series_index: HashMap<Name, usize>,
    /// For each target, the number of times that a failure has ended a series of successful
    /// results.
    restarts: HashMap<Name, u32>,
}

enum Piece {
    /// A line that is preserved verbatim.
    Line(String),
    Plain(SeqSpan),
}

impl<'u> Compactor<'u> {
    fn new(base: &SegmentHeader, in_flight: &'u [InFlight], singles: u32) -> Compactor<'u> {
        Compactor {
            out: base.line(),
            in_flight,
            before: base.last,
            singles,
            failing: HashSet::new(),
            window: Window::default(),
        }
    }

    /// Adds the next record line, which covers the sequence numbers in `span`. A plain result is
    /// collected for a summary, and any other line is preserved verbatim.
    fn add_line(&mut self, span: SeqSpan, line: &[u8]) {
        // No summary may cross the boundary of an unacknowledged range, so that a manager has
        // either all or none of its records.
        if self.in_flight.iter().any(|range| range.begins_or_ends_after(self.before)) {
            self.flush();
        }
        self.before = span.seq;
        let is_in_flight = self.in_flight.iter().any(|range| range.contains(span.seq));
        match Record::parse(line).map(|record| record.body) {
            Ok(Body::Result(sample)) => {
                // Don't summarise the first ping or DNS reply after a failure. The manager needs to
                // see that reply to count the preceding unanswered requests as lost packets.
                let reveals_loss =
                    sample.lost_datagrams().is_some() && self.failing.contains(&sample.target);
                self.track_failure(&sample);
                if is_plain(&sample) && !reveals_loss && !is_in_flight {
                    self.add_plain_result(span.seq, &sample);
                    return;
                }
            }
            Ok(Body::Began { target, .. } | Body::Ended { target, .. }) => {
                self.window.series_index.remove(&target);
            }
            Ok(Body::Start { .. }) => self.window.series_index.clear(),
            // Start a new summary when the clock changes, because timestamps from before and after
            // the change are not comparable.
            Ok(Body::Clock { .. }) => self.flush(),
            Ok(_) | Err(_) => {}
        }
        self.window.kept.push(Piece::Line(String::from_utf8_lossy(line).into_owned()));
    }

    /// Tracks whether a target is failing. A failure ends the target's current series of successes,
    /// so that the next success starts a new summary entry.
    ///
    /// To save space, isolated failures are ignored once `self.singles` of the target's series have
    /// been ended in the current time window. From then on, it takes two consecutive failures to
    /// end a series.
    fn track_failure(&mut self, sample: &Sample) {
        if sample.ok() {
            self.failing.remove(&sample.target);
            return;
        }
        let is_second = !self.failing.insert(sample.target.clone());
        let restarts = self.window.restarts.entry(sample.target.clone()).or_default();
        let starts_series = is_second || *restarts < self.singles;
        if starts_series && self.window.series_index.remove(&sample.target).is_some() {
            *restarts += 1;
        }
    }

    /// Adds an uneventful result (an on-time success at the first attempt, without TLS details) to
    /// the series of results that will be summarised together for its target.
    ///
    /// If the result lies outside the current time window, that window is flushed first. A new
    /// series is started if the current one is full or probing had paused.
    fn add_plain_result(&mut self, seq: u64, sample: &Sample) {
        let is_in_window =
            sample.at >= self.window.from && sample.at < self.window.from.after(SUMMARY_SPAN_MAX);
        if !is_in_window && !self.window.rows.is_empty() {
            self.flush();
        }
        let window = &mut self.window;
        if window.rows.is_empty() {
            window.from = sample.at;
        }
        match window.kept.last_mut() {
            Some(Piece::Plain(span)) => span.seq = seq,
            _ => window.kept.push(Piece::Plain(SeqSpan { first: seq, seq })),
        }
        let target = &sample.target;
        if let Some(&index) = window.series_index.get(target) {
            let results = &window.rows[index].1;
            if results.len() as u64 == SUMMARY_RESULTS_MAX || is_after_pause(results, sample.at) {
                window.series_index.remove(target);
            }
        }
        let index = *window.series_index.entry(target.clone()).or_insert_with(|| {
            window.rows.push((target.clone(), Vec::new()));
            window.rows.len() - 1
        });
        window.rows[index].1.push((sample.at, sample.us));
    }

    /// Writes the summaries and preserved lines of the current time window, and starts a new
    /// window.
    fn flush(&mut self) {
        let window = std::mem::take(&mut self.window);
        let summaries = window.rows.into_iter().map(|(target, mut results)| {
            // Sort by time, because the wall clock may have been set back slightly between results.
            results.sort_by_key(|result| result.0);
            TargetSummary::from_results(target, &results)
        });
        let summaries: Vec<TargetSummary> = summaries.collect();
        let mut batches = batches(&summaries).into_iter();
        for piece in &window.kept {
            match piece {
                Piece::Line(line) => {
                    self.out.push_str(line);
                    self.out.push('\n');
                }
                Piece::Plain(span) => {
                    let mut span = *span;
                    // Write one summary line per batch of statistics. Each line takes over the
                    // sequence number of one of the results that it replaces. There are always
                    // enough numbers, because there are never more batches than results.
                    while batches.len() > 1 && span.first < span.seq {
                        let single_seq = SeqSpan { first: span.first, seq: span.first };
                        span.first += 1;
                        self.summary(single_seq, window.from, batches.next());
                    }
                    self.summary(span, window.from, batches.next());
                }
            }
        }
    }

    fn summary(&mut self, span: SeqSpan, at: Wall, batch: Option<&[TargetSummary]>) {
        let body = Body::Summary { first: span.first, of: batch.unwrap_or_default().to_vec() };
        record::write_line(&mut self.out, span, at, &body);
    }
}

fn is_plain(sample: &Sample) -> bool {
    let is_prompt = sample.tries == 1 && sample.late_us == 0;
    sample.ok() && is_prompt && !sample.is_syn_retransmitted() && sample.tls.is_none()
}

/// Splits per-target statistics into batches that each fit on one line of the journal.
fn batches(mut rest: &[TargetSummary]) -> Vec<&[TargetSummary]> {
    let mut batches = Vec::new();
    while !rest.is_empty() {
        let mut result_count = 0;
        let fits = rest.iter().take(SUMMARY_TARGETS_MAX).take_while(|summary| {
            result_count += summary.count;
            result_count <= SUMMARY_RESULTS_MAX
        });
        let (batch, more) = rest.split_at(fits.count());
        batches.push(batch);
        rest = more;
    }
    batches
}

/// Returns whether the time between the last of `results` and `next` is long enough to count as a
/// pause in probing.
fn is_after_pause(results: &[(Wall, u64)], next: Wall) -> bool {
    let (Some(first), Some(last)) = (results.first(), results.last()) else {
        return false;
    };
    let intervals = results.len() as u64 - 1;
    let all_ms = last.0.0.saturating_sub(first.0.0);
    let pause_ms = next.0.saturating_sub(last.0.0);
    intervals > 0 && pause_ms.saturating_mul(intervals) > PAUSE_FACTOR.saturating_mul(all_ms)
}

#[cfg(test)]
mod tests;
