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
use super::segment::{Scanner, SegmentHeader, gap_line};
use crate::base::error::{Context, Result};
use crate::base::sort::CompactSort;
use crate::model::record::{
    self, Body, ClockDetail, GapReason, Record, SUMMARY_RESULTS_MAX, SUMMARY_SPAN_MAX,
    SUMMARY_TARGETS_MAX, SeqSpan, TargetSummary,
};
use crate::model::{Measurement, Name, Sample, Wall};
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
            .file_context("write", path),
        done => done,
    }
}

/// Reads a segment and returns its compacted text, even if that is barely smaller than the
/// original. Corrupt or missing records become gap records. See `compact` for the meaning of
/// `in_flight` and `singles`.
fn summarised(segment: &Segment, in_flight: &[InFlight], singles: u32) -> Result<String> {
    let mut scanner = Scanner::open(&segment.path, segment.header.last + 1)?;
    let mut compactor =
        Compactor::new(&SegmentHeader { thinned: true, ..segment.header }, in_flight, singles);
    scanner.for_each(|span, line| match line {
        Some(line) => compactor.add_line(span, line),
        None => {
            // Replace the lost records with a gap record. Its timestamp is 0, because their times
            // are unknown.
            let gap = gap_line(span, Wall(0), GapReason::Damaged);
            compactor.add_line(span, gap.trim_end().as_bytes());
        }
    })?;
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

#[derive(Default)]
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
            ..Compactor::default()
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
                let is_reply = matches!(sample.measurement(), Some(Measurement::Answered(_)));
                let reveals_loss = is_reply && self.failing.contains(&sample.target);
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
            Ok(Body::Clock { detail: ClockDetail::Set, .. }) => self.flush(),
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
            results.compact_sort_by_key(|result| result.0);
            TargetSummary::from_results(target, &results)
        });
        let summaries: Vec<TargetSummary> = summaries.collect();
        let mut batches = batches(&summaries).into_iter();
        for piece in &window.kept {
            match piece {
                Piece::Line(line) => self.out.extend([line, "\n"]),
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
    let has_details = sample.tls.is_some() || sample.other_server.is_some();
    sample.ok() && is_prompt && !sample.is_syn_retransmitted() && !has_details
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
mod tests {
    use super::*;
    use crate::model::{Epoch, Failure, FailureKind, Id, Phases};
    use crate::sim::scaled;
    use crate::sys::clock::simulated::SeededRng;
    use crate::sys::journal::{Appender, Depth, Follower, Index, SegmentHeader, Totals};
    use std::path::Path;
    use std::sync::Mutex;

    const BASE: SegmentHeader = SegmentHeader {
        agent: Id(1),
        epoch: Epoch(0xe),
        order: 1,
        last: 0,
        totals: Totals { stored: 0, summarised: 0, dropped: 0 },
        thinned: false,
    };

    fn result(target: &str, at: u64, ok: bool) -> Body {
        Body::Result(Sample {
            target: target.parse().unwrap(),
            at: Wall(at),
            us: 1000 + at % 1000,
            phases: Phases::default(),
            failure: (!ok).then(|| Failure { why: FailureKind::Refused, text: "refused".into() }),
            tries: 1,
            late_us: 0,
            network: None,
            slow_addr: None,
            other_server: None,
            addr: None,
            tls: None,
        })
    }

    /// Writes records to one segment in `dir`. Returns the directory's index.
    fn written(dir: &Path, records: &[(u64, Body)]) -> Index {
        let mut appender = Appender::new(dir, BASE, u64::MAX);
        for (seq, (at, body)) in (1..).zip(records) {
            let (span, mut line) = (SeqSpan { first: seq, seq }, String::new());
            record::write_line(&mut line, span, Wall(*at), body);
            appender.add(&line, span, None);
        }
        appender.write().unwrap();
        Index::open(dir, Depth::Everything).unwrap().0
    }

    /// One result a second for each target: `.` is an answer, `f` a failure.
    fn results(rows: &[(&str, &str)]) -> Vec<(u64, Body)> {
        let length = rows[0].1.len();
        let at = |i: usize| 1_000_000 + i as u64 * 1000;
        let second = |i: usize| {
            let of = rows.iter().map(move |(target, answers)| {
                let ok = answers.as_bytes()[i] == b'.';
                (at(i), result(target, at(i), ok))
            });
            of.collect::<Vec<_>>()
        };
        (0..length).flat_map(second).collect()
    }

    /// Summarises the oldest segment and reads it. `in_flight` has two numbers for each manager: the
    /// last that it has acknowledged, and the last that it was sent.
    fn thinned(dir: &Path, index: &mut Index, in_flight: &[(u64, u64)]) -> Vec<Record> {
        let segment = index.oldest_uncompacted(None).unwrap().clone();
        let in_flight = in_flight
            .iter()
            .map(|(acknowledged, sent)| InFlight { acknowledged: *acknowledged, sent: *sent });
        let text = summarised(&segment, &in_flight.collect::<Vec<_>>(), 12).unwrap();
        crate::sys::files::replace(&segment.path, text.as_bytes()).unwrap();
        index.mark_compacted(&segment, Some(&text)).unwrap();
        let (again, notes) = Index::open(dir, Depth::Everything).unwrap();
        assert_eq!(notes, Vec::<String>::new());
        assert!(again.oldest_uncompacted(None).is_none(), "not recognised as summarised");
        assert_eq!(again.bytes(), index.bytes());
        read(index, 1)
    }

    fn read(index: &Index, next: u64) -> Vec<Record> {
        let last = index.epochs().next().unwrap().last();
        let index = Index::open(&index.dir, Depth::Tails).unwrap().0;
        let mut out = Vec::new();
        let mut follower = Follower::new(BASE.epoch, next);
        let index = Mutex::new(index);
        follower.read(&index, last, usize::MAX / 2, Wall(9), &mut out).unwrap();
        let lines = out.split(|b| *b == b'\n').filter(|line| !line.is_empty());
        lines.map(|line| Record::parse(line).unwrap()).collect()
    }

    /// Records as text: `S3-9:2` is a summary with two sets of figures, `s3-9` one without figures,
    /// `g3-9:damaged` a gap, `f7` a failure, `k8` any other record.
    fn shown(records: &[Record]) -> String {
        let one = |record: &Record| {
            let SeqSpan { first, seq } = record.span();
            match &record.body {
                Body::Summary { of, .. } if of.is_empty() => format!("s{first}-{seq}"),
                Body::Summary { of, .. } => format!("S{first}-{seq}:{}", of.len()),
                Body::Gap { why, .. } => format!("g{first}-{seq}:{}", why.as_str()),
                Body::Result(sample) if !sample.ok() => format!("f{seq}"),
                _ => format!("k{seq}"),
            }
        };
        records.iter().map(one).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_summary_ends_where_the_clock_was_set() {
        let dir = tempfile::tempdir().unwrap();
        let mut records = results(&[("a", "....................")]);
        records.insert(
            10,
            (1_009_500, Body::Clock { boot: "b".into(), up_ms: 9, detail: ClockDetail::Set }),
        );
        let mut index = written(dir.path(), &records);
        assert_eq!(shown(&thinned(dir.path(), &mut index, &[])), "S1-10:1 k11 S12-21:1");
    }

    #[test]
    fn many_results_become_several_summaries() {
        let dir = tempfile::tempdir().unwrap();
        let result = |n: u64| (n * 100, result("a", n * 100, true));
        let mut index = written(dir.path(), &(0..5_000).map(result).collect::<Vec<_>>());
        let records = thinned(dir.path(), &mut index, &[]);
        let of = records.iter().flat_map(|record| match &record.body {
            Body::Summary { of, .. } => of.as_slice(),
            _ => &[],
        });
        let counts: Vec<u64> = of.map(|sums| sums.count).collect();
        assert_eq!(counts, [SUMMARY_RESULTS_MAX, SUMMARY_RESULTS_MAX, 1000]);
    }

    #[test]
    fn failures_and_changes_are_kept_and_other_results_summarised() {
        for (rows, cuts, expected) in [
            (&[("a", ".........")][..], &[][..], "S1-9:1"),
            // After a failure, the target's figures begin anew.
            (&[("a", "....ff.......")], &[], "S1-4:2 f5 f6 s7-13"),
            (&[("a", "....f........")], &[], "S1-4:2 f5 s6-13"),
            (&[("a", "......"), ("b", "..f...")], &[], "S1-5:3 f6 s7-12"),
            // A manager that has the records up to 5 lacks all of the second summary.
            (&[("a", "..........")], &[(5, 5)], "S1-5:1 S6-10:1"),
            (&[("a", "..........")], &[(1, 1), (10, 10), (77, 78)], "S1-1:1 S2-10:1"),
            // A manager that was sent 5 to 7 may have any of them.
            (&[("a", "..........")], &[(4, 7)], "S1-4:1 k5 k6 k7 S8-10:1"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let mut index = written(dir.path(), &results(rows));
            let records = thinned(dir.path(), &mut index, cuts);
            assert_eq!(shown(&records), expected);
        }
    }

    /// An outage ends with the answer after it, also if a single failure is one.
    #[test]
    fn no_summarised_result_is_between_a_failure_and_the_next_answer() {
        let dir = tempfile::tempdir().unwrap();
        let rows = [("a", "....f.......ff..........f.........f.....")];
        let mut index = written(dir.path(), &results(&rows));
        let records = thinned(dir.path(), &mut index, &[]);
        let sums = records.iter().flat_map(|record| match &record.body {
            Body::Summary { of, .. } => of.as_slice(),
            _ => &[],
        });
        let seconds = sums.flat_map(TargetSummary::results).map(|(at, _)| at.0 / 1000 - 1000);
        let answers = rows[0].1.bytes().zip(0..).filter(|(answer, _)| *answer == b'.');
        assert_eq!(seconds.collect::<Vec<_>>(), answers.map(|(_, at)| at).collect::<Vec<_>>());
    }

    /// Readers keep 16 figures of a target in order.
    #[test]
    fn a_target_that_often_fails_has_few_figures() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = written(dir.path(), &results(&[("a", &"...f".repeat(100))]));
        let text = shown(&thinned(dir.path(), &mut index, &[]));
        assert!(text.starts_with("S1-3:13 f4 s5-7 f8 "), "{text}");
    }

    #[test]
    fn a_reader_that_starts_within_a_summary_gets_a_gap_for_the_rest() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = written(dir.path(), &results(&[("a", ".......f........")]));
        let whole = thinned(dir.path(), &mut index, &[]);
        assert_eq!(shown(&whole), "S1-7:2 f8 s9-16");
        assert_eq!(shown(&read(&index, 5)), "g5-7:summarised f8 s9-16");
        assert_eq!(shown(&read(&index, 12)), "g12-16:summarised");
    }

    #[test]
    fn a_summary_ends_at_an_acknowledged_record_before_a_damaged_line() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = written(dir.path(), &results(&[("a", "................")]));
        let path = index.oldest_uncompacted(None).unwrap().path.clone();
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::write(&path, text.replace("\"seq\":9,", "\"seq\":x,")).unwrap();
        assert_eq!(
            shown(&thinned(dir.path(), &mut index, &[(8, 8)])),
            "S1-8:1 g9-9:damaged S10-16:1"
        );
    }

    #[test]
    fn a_summary_covers_at_most_half_an_hour() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = written(dir.path(), &results(&[("a", &".".repeat(4000))]));
        let records = thinned(dir.path(), &mut index, &[]);
        assert_eq!(shown(&records), "S1-1800:1 S1801-3600:1 S3601-4000:1");
    }

    #[test]
    fn figures_for_many_targets_are_spread_over_several_summaries() {
        let names: Vec<String> = (0..250).map(|n| format!("target-{n}")).collect();
        let rows: Vec<(&str, &str)> = names.iter().map(|n| (n.as_str(), "......")).collect();
        let dir = tempfile::tempdir().unwrap();
        let mut index = written(dir.path(), &results(&rows));
        let records = thinned(dir.path(), &mut index, &[]);
        let text = shown(&records);
        assert!(text == "S1-1:100 S2-2:100 S3-1500:50", "{text}");
    }

    #[test]
    fn a_segment_that_would_hardly_shrink_is_not_summarised() {
        let dir = tempfile::tempdir().unwrap();
        let index = written(dir.path(), &results(&[("a", "f.f.f.f.f.f.f.f")]));
        let segment = index.oldest_uncompacted(None).unwrap();
        assert_eq!(compact(segment, &[], 12), None);
    }

    /// Every number occurs once, in order. Records that are kept are unchanged, and the summaries have
    /// the figures of all others.
    #[test]
    fn whatever_is_thinned_adds_up_to_the_same_totals() {
        for seed in 0..scaled(60, 20_000) {
            let mut dice = SeededRng::new(seed);
            let mut at = 1_000_000;
            let count = 200 + dice.below(400);
            let records: Vec<(u64, Body)> = (0..count)
                .map(|_| {
                    at += dice.below(60_000);
                    let target = *dice.one_of(&["a", "b", "c"]);
                    let body = if dice.once_in(40) {
                        Body::Ended {
                            target: target.parse().unwrap(),
                            address: "h:1".parse().unwrap(),
                        }
                    } else {
                        result(target, at, !dice.once_in(30))
                    };
                    (at, body)
                })
                .collect();
            let dir = tempfile::tempdir().unwrap();
            let mut index = written(dir.path(), &records);
            let in_flight = [0, 1].map(|_| {
                let acknowledged = dice.below(count);
                (acknowledged, acknowledged + dice.below(20))
            });
            let got = thinned(dir.path(), &mut index, &in_flight);
            let (mut next, mut replaced, mut summed) = (1, (0, 0), (0, 0));
            for record in got {
                let span = record.span();
                assert_eq!(span.first, next, "seed {seed}");
                next = span.seq + 1;
                let was = &records[span.first as usize - 1..span.seq as usize];
                let Body::Summary { of, .. } = record.body else {
                    assert_eq!((record.at.0, record.body), was[0].clone(), "seed {seed}");
                    continue;
                };
                let whole = |cursor: u64| cursor < span.first || cursor >= span.seq;
                assert!(in_flight.iter().all(|(from, to)| (*from..=*to).all(whole)));
                for (_, body) in was {
                    let Body::Result(sample) = body else {
                        panic!("{body:?} was summarised");
                    };
                    assert!(sample.ok());
                    replaced = (replaced.0 + 1, replaced.1 + sample.us);
                }
                for sums in of {
                    summed = (summed.0 + sums.count, summed.1 + sums.mean_us * sums.count);
                }
            }
            assert_eq!(next, count + 1);
            assert_eq!(summed.0, replaced.0, "seed {seed}");
            assert!(replaced.1 - summed.1 <= replaced.0, "rounded down, seed {seed}");
        }
    }
}
