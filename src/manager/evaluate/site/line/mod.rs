//! The records of a site's line: its quality, and the periods in which it was degraded or replaced by
//! the backup line.
//!
//! The agent only gathers evidence. It runs the tests for the symptoms, because they need the outcome
//! of every ping, and records the result with each minute's quality.

mod current;
mod traces;

use std::collections::VecDeque;
use std::time::Duration;

use super::coverage::Coverage;
use super::quality::{QualitySummary, UNMEASURED_MAX};
use super::symptoms::{DegradedPeriod, DegradedPeriods};
use crate::base::sort::CompactSort;
use crate::base::units::Cidr;
use crate::manager::evaluate::behind_line::Lans;
use crate::manager::evaluate::timeline::keep_latest;
use crate::model::line::{LineAddresses, LineEvidence, LineQuality, LossPlace};
use crate::model::maintenance::Span;
use crate::model::stats::{Ratio, Spans};
use crate::model::symptom::{BySymptom, Extent, LineCondition, Symptom, slow_above_us};
use crate::model::{Versioned, Wall, millis};

pub use current::{Anchors, Connectivity, CurrentLine, LineLink, LineState, offline_since};
pub use traces::{DatedTrace, describe_trace, trace_during};

/// The longest period that the current quality covers.
const RECENT: Duration = Duration::from_mins(5);
/// The period that the current latency covers, and the shortest that the current loss does.
const PRESENT: Duration = Duration::from_mins(1);
/// The current loss reaches back until it rests on this many packets, so that it doesn't jump about.
const PRESENT_PACKETS: u64 = 100;
/// Fewer packets than this often all get through on a line with heavy loss.
const CLEAN_PACKETS_MIN: u64 = 40;
/// Maximum number of records kept for the current quality.
const RECENT_MAX: usize = 64;
/// How long a restarted agent may need to confirm that the line is still degraded.
const CONFIRMED_WITHIN: Duration = Duration::from_mins(5);
/// An agent reports that its line has recovered once the loss has been low for this long.
const RECOVERY: Duration = Duration::from_mins(5);
/// The part of that wait whose records have none of the earlier losses. A loss is recorded a little late.
const RECOVERED_FOR: Duration = Duration::from_secs(270);
/// How long the symptoms must have been absent before screens call the line good again.
const GOOD_FOR_MIN: Duration = Duration::from_secs(90);

/// Adds the record from the time `at` to a `period` of heavy loss.
fn add_loss(period: &mut DegradedPeriod, quality: &LineQuality, at: Wall) {
    let mut summary = QualitySummary::default();
    summary.add(&part_after(quality, at, period.from));
    period.set_loss([period.loss(), summary.confirmed].into_iter().sum());
    period.seen_at = period.seen_at.max(at);
}

/// Moves the end of a `period` of heavy loss back to `until`, if the `recent` loss was much lower from
/// then on. It may not have been, because a period also ends when the threshold is changed.
fn drop_recovery(period: &mut DegradedPeriod, recent: &VecDeque<(Wall, LineQuality)>, until: Wall) {
    let mut recovery = QualitySummary::default();
    for (at, quality) in recent.iter().filter(|(at, _)| *at > until) {
        let part = part_after(quality, *at, until);
        // The losses of the record that spans the end came before it.
        let lost = if part.ms < quality.ms { 0 } else { quality.lost };
        recovery.add(&LineQuality { lost, ..part });
    }
    let measured_ms = period.loss().1.saturating_sub(recovery.confirmed.1);
    let lost_ms = period.loss().0.saturating_sub(recovery.confirmed.0).min(measured_ms);
    let lossy = Ratio(lost_ms, measured_ms);
    let [before, after] = [lossy, recovery.confirmed].map(|loss| loss.hundredths().unwrap_or(0));
    if until > period.from && 2 * after < before {
        period.until = until;
        period.seen_at = until;
        period.set_loss(lossy);
    }
}

/// Shortens a measurement that ended at `at` to the time after `from`, which reduces its weight.
fn part_after(quality: &LineQuality, at: Wall, from: Wall) -> LineQuality {
    LineQuality { ms: quality.ms.min(millis(at.since(from))), ..*quality }
}

/// What an agent's records show about its line, apart from outages.
#[derive(Debug, Clone, Default)]
pub struct LineRecords {
    degraded: DegradedPeriods,
    pub(super) coverage: Coverage,
    /// The site's addresses after each change, oldest first.
    pub addresses: Vec<(Wall, LineAddresses)>,
    /// The agent's LANs after each change, oldest first.
    lans: Vec<(Wall, Vec<Cidr>)>,
    /// The traces that were made because the line failed or degraded.
    pub(super) traces: Vec<DatedTrace>,
    /// The latest quality records, oldest first.
    recent: VecDeque<(Wall, LineQuality)>,
    /// When the agent restarted, unless it has confirmed since then that the line is degraded.
    restarted_at: Option<Wall>,
    /// When the agent last started.
    started_at: Option<Wall>,
}

times!(LineRecords: degraded, coverage, addresses, lans, traces, recent, restarted_at, started_at);

impl LineRecords {
    /// Applies a record from the time `at`. `offset_ms` converts its other times to the manager's
    /// clock.
    pub(super) fn apply(&mut self, evidence: &LineEvidence, at: Wall, offset_ms: i64) {
        match evidence {
            LineEvidence::Quality(quality) => self.apply_quality(quality, at, offset_ms),
            LineEvidence::Addresses(addresses) => {
                if self.addresses.last().is_none_or(|(_, last)| last != addresses) {
                    self.addresses.push((at, *addresses));
                }
            }
            LineEvidence::Lans(lans) => {
                if self.lans.last().is_none_or(|(_, last)| last != lans) {
                    self.lans.push((at, lans.clone()));
                }
            }
            LineEvidence::Trace(trace) if trace.target.is_none() => {
                self.traces.push(DatedTrace { at, hops: trace.hops.clone() });
            }
            LineEvidence::Trace(_) => {}
        }
    }

    pub(super) fn restart(&mut self, at: Wall) {
        self.restarted_at = Some(at);
        self.started_at = Some(at);
        self.coverage.end(at);
    }

    fn apply_quality(&mut self, quality: &LineQuality, at: Wall, offset_ms: i64) {
        let length = Duration::from_millis(quality.ms);
        let follows_gap = self.unmeasured_since(at).is_some();
        self.degraded.apply(quality, at, follows_gap.then(|| at.before(length.min(RECENT))));
        if let Some(since) = quality.degraded {
            let earliest = if follows_gap { at.before(length) } else { Wall(0) };
            self.begin_heavy_loss(since.offset_by(offset_ms).clamp(earliest, at), quality.place);
            self.restarted_at = None;
        }

        self.recent.push_back((at, *quality));
        if let Some(period) = self.degraded.ongoing_heavy_loss() {
            add_loss(period, quality, at);
            let may_confirm =
                self.restarted_at.is_some_and(|start| at.since(start) < CONFIRMED_WITHIN);
            if quality.degraded.is_none() && !may_confirm {
                period.until = at.max(period.from);
                drop_recovery(period, &self.recent, at.before(RECOVERY));
            }
        }
        while self.recent.len() > RECENT_MAX || at.since(self.recent[0].0) > RECENT {
            self.recent.pop_front();
        }
    }

    /// Returns the time of the last quality record, if it is too old to describe the line at `now`.
    fn unmeasured_since(&self, now: Wall) -> Option<Wall> {
        self.recent.back().map(|(at, _)| *at).filter(|at| now.since(*at) > UNMEASURED_MAX)
    }

    /// Starts a period of heavy loss, unless one is ongoing. Its loss includes the records from before
    /// it was detected. A site's average loss is the mean of its records, so it can lack those first minutes.
    fn begin_heavy_loss(&mut self, since: Wall, place: LossPlace) {
        let from = match self.degraded.last_heavy_loss() {
            Some(last) if last.span().is_ongoing() => return,
            Some(last) => since.max(last.until.offset_by(1)),
            None => since,
        };
        let span = Span::starting_at(from);
        let mut period = DegradedPeriod::of_heavy_loss(span, place, Ratio::default(), from);
        for (at, quality) in self.recent.iter().filter(|(at, _)| *at > from) {
            add_loss(&mut period, quality, *at);
        }
        self.degraded.push(period);
    }

    /// Returns the degraded periods as of `now`.
    pub(super) fn degraded(&self, now: Wall) -> Vec<DegradedPeriod> {
        self.degraded.all(self.unmeasured_since(now).is_none())
    }

    /// Returns since when the line has been poor without a break, given a symptom that began at `from`.
    fn poor_since(&self, from: Wall, now: Wall) -> Wall {
        let poor = Spans::from_iter(self.degraded(now).iter().map(DegradedPeriod::span));
        poor.iter().find(|span| span.contains(from)).map_or(from, |span| span.from)
    }

    /// Returns when the last of the open `symptoms` was seen, if that was a while ago and the `present`
    /// figures are good. This is only for display, and ends nothing.
    fn good_since(
        &self,
        symptoms: &BySymptom<DegradedPeriod>,
        present: &QualitySummary,
        now: Wall,
    ) -> Option<Wall> {
        let (recorded_at, latest) = self.recent.back()?;
        let latencies = present.latency().zip(latest.usual_us);
        let is_slow = latencies.is_some_and(|(it, usual_us)| it.p50_us > slow_above_us(usual_us));
        let Ratio(lost, sent) = present.loss();
        if is_slow || lost > 0 || sent == 0 {
            return None;
        }
        let mut since = None;
        for period in symptoms.values() {
            // Minutes pass between drop-outs even while they continue.
            if period.condition.symptom == Symptom::DropOuts && period.is_present(now) {
                return None;
            }
            let seen_at = if period.is_heavy_loss() {
                let lossy = self.recent.iter().rfind(|(_, quality)| quality.lost > 0);
                let (at, _) = lossy.or(self.recent.front())?;
                period.from.max(*at)
            } else {
                period.seen_at
            };
            since = since.max(Some(seen_at));
        }
        since.filter(|since| recorded_at.since(*since) >= GOOD_FOR_MIN)
    }

    /// Returns the periods on the path to the manager, each up to the last time that it was measured.
    pub fn on_manager_path(&self, now: Wall) -> Vec<(LineCondition, Span)> {
        let periods = self.degraded(now).into_iter();
        periods
            .filter(|period| period.condition.place == LossPlace::ManagerPath)
            .map(|it| (it.condition, Span { from: it.from, until: it.until.min(it.seen_at) }))
            .collect()
    }

    /// Returns the latest latency, if it and the one before it were far above the usual one.
    fn high_latency(&self) -> Option<Extent> {
        let mut latest = self.recent.iter().rev().filter_map(|(_, it)| it.latency.zip(it.usual_us));
        let (latency, usual_us) = latest.next()?;
        let (previous, _) = latest.next()?;
        let is_high = latency.p50_us.min(previous.p50_us) > slow_above_us(usual_us);
        is_high.then_some(Extent::Latency { us: latency.p50_us })
    }

    /// Counts the lost and the sent packets of the measurements that began within [`RECOVERED_FOR`].
    fn recent_packets(&self, unfinished: Option<LineQuality>, now: Wall) -> Ratio {
        let recorded = self.recent.iter().filter(|(at, quality)| {
            now.since(*at) + Duration::from_millis(quality.ms) <= RECOVERED_FOR
        });
        let all = recorded.map(|(_, quality)| quality).chain(&unfinished);
        all.map(|quality| Ratio(quality.lost.min(quality.sent), quality.sent)).sum()
    }

    /// Returns whether the records have evidence about the line. Those before 0.4.0 don't.
    pub fn has_evidence(&self) -> bool {
        !self.addresses.is_empty() || !self.recent.is_empty()
    }

    /// Returns the present quality, from the latest records and the `unfinished` one.
    fn current_quality(&self, unfinished: LineQuality, now: Wall) -> QualitySummary {
        let recorded = self.degraded.ongoing().find(|period| period.is_heavy_loss());
        let lossy_since = recorded.map(|period| period.from).or(unfinished.degraded);
        let from = now.before(RECENT).max(lossy_since.unwrap_or_default());
        let mut summary = self.sum_up(unfinished, from, from);
        if !summary.is_unconfirmed() {
            let loss @ Ratio(lost, sent) = self.latest_packets(unfinished, from, now);
            let is_chance = lossy_since.is_some() && lost == 0 && sent < CLEAN_PACKETS_MIN;
            summary = summary.with_loss(if is_chance { Ratio::default() } else { loss });
        }

        // A calm line may have no record within the last minute.
        let newest_at = self.recent.back().map_or(now, |(at, _)| *at);
        let recorded_after = now.before(PRESENT).min(newest_at.offset_by(-1)).max(from);
        summary.with_latency_of(&self.sum_up(unfinished, recorded_after, now.before(PRESENT)))
    }

    /// Sums up the `unfinished` record and those made after `recorded_after`, each weighted by its time
    /// after `from`.
    fn sum_up(&self, unfinished: LineQuality, recorded_after: Wall, from: Wall) -> QualitySummary {
        let mut summary = QualitySummary::default();
        for (at, quality) in self.recent.iter().filter(|(at, _)| *at > recorded_after) {
            summary.add(&part_after(quality, *at, from));
        }
        summary.add(&unfinished);
        summary
    }

    /// Counts the lost and the sent packets of as few confirmed records after `from` as give a steady
    /// figure. An outage has no packets, so it doesn't dilute the loss.
    fn latest_packets(&self, unfinished: LineQuality, from: Wall, now: Wall) -> Ratio {
        // A restart loses the unfinished record, so those before it are no longer the latest.
        let from = from.max(self.started_at.unwrap_or_default());
        let recorded = self.recent.iter().rev().copied().filter(|(at, _)| *at > from);
        let mut packets = Ratio::default();
        for (at, quality) in [(now, unfinished)].into_iter().chain(recorded) {
            // Older packets only make up the number, so that their loss fades out gradually.
            let missing = PRESENT_PACKETS.saturating_sub(packets.1);
            let present_ms = part_after(&quality, at, now.before(PRESENT)).ms;
            let present = Ratio(present_ms, quality.ms).fraction() * quality.sent as f64;
            let sent = quality.sent.min(missing.max(present as u64));
            // A record may have ended just after the loss began.
            let is_earlier =
                quality.lost == 0 && part_after(&quality, at, from).ms < quality.ms / 2;
            if sent > 0 && !quality.unconfirmed && !is_earlier {
                let share = Ratio(quality.lost.min(quality.sent), quality.sent).fraction();
                packets = Ratio(packets.0 + (share * sent as f64).round() as u64, packets.1 + sent);
            }
        }
        packets
    }

    /// Returns the latest value that each address had up to the time `at`.
    pub fn last_addresses(&self, at: Wall) -> LineAddresses {
        let newest_first = self.addresses.iter().rev().filter(|(from, _)| *from <= at);
        LineAddresses {
            provider: newest_first.clone().find_map(|(_, addresses)| addresses.provider),
            public: newest_first.clone().find_map(|(_, addresses)| addresses.public),
            lan: newest_first.clone().find_map(|(_, addresses)| addresses.lan),
        }
    }

    /// Returns what was known about the agent's LANs at the time `at`.
    pub fn lans(&self, at: Wall) -> Option<Lans> {
        match self.lans.iter().rfind(|(from, _)| *from <= at) {
            Some((_, lans)) => Some(Lans::Attached(lans.clone())),
            None => self.last_addresses(at).lan.map(Lans::Around),
        }
    }

    pub(super) fn keep_latest(&mut self, limit: usize) {
        self.degraded.keep_latest(limit.saturating_mul(Symptom::ALL.len()));
        self.coverage.keep_latest(limit);
        keep_latest(&mut self.addresses, limit);
        keep_latest(&mut self.lans, limit);
        keep_latest(&mut self.traces, limit);
    }
}

/// Returns the periods on the backup line, oldest first. `lines` has the records of each machine that
/// has served the site. A time without any usable address neither starts nor ends a period.
pub(super) fn backup_periods<'l>(
    lines: impl Iterator<Item = &'l LineRecords>,
    networks: &Versioned<Vec<Cidr>>,
) -> Vec<Span> {
    let mut changes: Vec<_> = lines.flat_map(|line| &line.addresses).collect();
    changes.compact_sort_by_key(|(at, _)| *at);
    let mut times: Vec<Wall> =
        changes.iter().map(|(at, _)| *at).chain(networks.changes()).collect();
    times.sort_unstable();

    let mut periods = Vec::new();
    let mut since = None;
    for at in times {
        let known_count = changes.partition_point(|(from, _)| *from <= at);
        let Some((_, addresses)) = changes[..known_count].last() else { continue };
        let main_line = networks.at(at);
        match addresses.is_backup(main_line) {
            Some(true) => since = since.or(Some(at)),
            None if !main_line.is_empty() => {}
            _ => periods.extend(since.take().map(|from| Span { from, until: at })),
        }
    }
    periods.extend(since.map(Span::starting_at));
    periods
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::model::line::Hop;
    use crate::model::line::LineLatency;
    use crate::model::line::LineStatus;
    use crate::model::symptom::Grade;
    use crate::model::symptom::SymptomRecord;

    fn minute(number: u64) -> Wall {
        Wall(number * 60_000)
    }

    fn minutes(spans: &[Span]) -> String {
        let text = |span: &Span| match span.until {
            Wall::ONGOING => format!("{}-", span.from.0 / 60_000),
            until => format!("{}-{}", span.from.0 / 60_000, until.0 / 60_000),
        };
        spans.iter().map(text).collect::<Vec<_>>().join(" ")
    }

    fn degraded_spans(records: &LineRecords, now: Wall) -> Vec<Span> {
        records.degraded(now).iter().map(DegradedPeriod::span).collect()
    }

    fn quality(sent: u64, lost: u64) -> LineQuality {
        LineQuality { ms: 60_000, sent, lost, ..LineQuality::default() }
    }

    fn addresses(provider: &str, public: &str) -> LineAddresses {
        LineAddresses { provider: provider.parse().ok(), public: public.parse().ok(), lan: None }
    }

    fn main_line(networks: &str) -> Vec<Cidr> {
        networks.split_whitespace().map(|net| net.parse().unwrap()).collect()
    }

    /// Each digit is the router that replied at that distance.
    #[test]
    fn a_path_ends_where_its_routing_loop_begins() {
        let endless = format!("12{}9", "345".repeat(9));
        for (routers, listed, end, is_loop) in [
            ("123", 3, 3, false),
            ("1233", 4, 4, false),
            ("12324", 5, 5, false),
            ("12323232", 4, 2, true),
            ("11232323", 5, 3, true),
            ("12333333", 5, 3, true),
            (&endless, 6, 3, true),
        ] {
            let hops = (1..).zip(routers.bytes());
            let hops = hops.map(|(hop, router)| Hop { hop, address: [192, 0, 2, router].into() });
            let traces = [DatedTrace { at: minute(1), hops: hops.collect() }];
            let hops = trace_during(traces.iter(), Span::ALL);
            let text = describe_trace(hops).unwrap();
            assert!(text.contains(&format!("after hop {end}, ")), "{routers}: {text}");
            assert_eq!((hops.len(), text.contains("loop")), (listed, is_loop), "{routers}");
        }
    }

    /// Each letter is a minute: `u` ends with a good record, `d` with one that has been degraded
    /// since the first `d` of its series, `|` with a restart, and `.` with nothing.
    #[test]
    fn a_degraded_period_survives_a_restart_but_not_a_long_gap() {
        for (script, expected) in [
            ("uuuu", ""),
            ("uudd", "2-"),
            ("uudduu", "2-5"),
            ("udduddu", "1-4 4-7"),
            ("ud|uudd", "1-"),
            ("ud|uuuuu", "1-8"),
            ("udd............", "1-3"),
            ("udd............d", "1-3 15-"),
        ] {
            let mut records = LineRecords::default();
            let mut since = None;
            for (number, letter) in (1..).zip(script.chars()) {
                match letter {
                    '.' => continue,
                    'd' => since = since.or(Some(minute(number - 1))),
                    _ => since = None,
                }
                if letter == '|' {
                    records.restart(minute(number));
                } else {
                    let quality = LineQuality { degraded: since, ..quality(10, 0) };
                    records.apply(&LineEvidence::Quality(quality.into()), minute(number), 0);
                }
            }
            let now = minute(script.len() as u64);
            assert_eq!(minutes(&degraded_spans(&records, now)), expected, "{script}");
        }
    }

    /// Mild loss is seen from minute 1 to 5, and heavy loss begins in minute 7.
    #[test]
    fn heavy_loss_continues_mild_loss_that_has_not_ended() {
        for (has_ended, periods, since) in [(false, "1-7 7-", 1), (true, "1-5 7-", 7)] {
            let mut mild = quality(100, 5);
            mild.symptoms[Symptom::Loss] = Some(SymptomRecord {
                condition: LineCondition {
                    grade: Grade::Mild,
                    ..LineCondition::heavy_loss(LossPlace::Line)
                },
                began_ms_ago: 240_000,
                seen_ms_ago: 0,
                amount: 50_000,
            });
            let heavy = LineQuality { degraded: Some(minute(7)), ..quality(100, 30) };
            let mut records = LineRecords::default();
            records.apply_quality(&mild, minute(5), 0);
            if has_ended {
                records.apply_quality(&quality(100, 0), minute(6), 0);
            }
            records.apply_quality(&heavy, minute(8), 0);
            assert_eq!(minutes(&degraded_spans(&records, minute(8))), periods);

            let status = Some(LineStatus { quality: Some(heavy), ..LineStatus::default() });
            let link = LineLink { is_connected: true, status, ..LineLink::default() };
            assert_eq!(CurrentLine::new(&records, link, &[], minute(8)).since, Some(minute(since)));

            records.apply_quality(&quality(100, 0), minute(9), 0);
            for now in [9, 60].map(minute) {
                assert_eq!(minutes(&degraded_spans(&records, now)), format!("{periods}9"));
            }
        }
    }

    #[test]
    fn the_loss_of_a_degraded_period_includes_the_time_before_it_was_detected() {
        let mut records = LineRecords::default();
        let since = Some(minute(1));
        for (number, lost, degraded) in
            [(1, 9, None), (2, 4, None), (3, 2, since), (4, 0, None), (5, 9, None)]
        {
            let quality = LineQuality { degraded, ..quality(10, lost) };
            records.apply(&LineEvidence::Quality(quality.into()), minute(number), 0);
        }
        assert_eq!(records.degraded(minute(10))[0].loss().hundredths(), Some(2_000));
    }

    #[test]
    fn the_wait_for_a_recovery_is_not_part_of_the_degraded_period() {
        for (last_lost, period, hundredths) in [(0, "1-5", 3_000), (3, "1-10", 3_000)] {
            let mut records = LineRecords::default();
            for number in 2..=10 {
                let lost = if number <= 5 { 3 } else { last_lost };
                let degraded = (number < 10).then_some(minute(1));
                let quality = LineQuality { degraded, ..quality(10, lost) };
                records.apply(&LineEvidence::Quality(quality.into()), minute(number), 0);
            }
            assert_eq!(minutes(&degraded_spans(&records, minute(10))), period);
            assert_eq!(records.degraded(minute(10))[0].loss().hundredths(), Some(hundredths));
        }
    }

    #[test]
    fn a_good_minute_that_ends_just_after_the_loss_began_hardly_counts() {
        let mut records = LineRecords::default();
        let degraded = Some(minute(1).offset_by(-600));
        records.apply(&LineEvidence::Quality(quality(10, 0).into()), minute(1), 0);
        let lossy = LineQuality { degraded, ..quality(10, 3) };
        records.apply(&LineEvidence::Quality(lossy.into()), minute(2), 0);
        assert_eq!(records.degraded(minute(10))[0].loss().hundredths(), Some(2_970));
        assert_eq!(
            records.current_quality(LineQuality::default(), minute(2)).loss().hundredths(),
            Some(3_000)
        );
    }

    #[test]
    fn a_line_is_not_up_while_no_far_end_responds() {
        for (unanswered_ms, offline_since, expected) in [
            (None, None, LineState::Up),
            (Some(0), None, LineState::Unknown),
            (Some(0), Some(minute(1)), LineState::Down),
        ] {
            let quality = Some(LineQuality { unanswered_ms, ..quality(10, 0) });
            let status = Some(LineStatus { quality, ..LineStatus::default() });
            let link =
                LineLink { is_connected: true, offline_since, status, ..LineLink::default() };
            let line = CurrentLine::new(&LineRecords::default(), link, &[], minute(2));
            assert_eq!((line.state, line.needs_public_target), (expected, false));
        }
    }

    #[test]
    fn loss_is_weighted_by_time_and_prefers_confirmed_figures() {
        let mut summary = QualitySummary::default();
        summary.add(&LineQuality { unconfirmed: true, ..quality(10, 9) });
        assert_eq!((summary.loss().hundredths(), summary.is_unconfirmed()), (Some(9_000), true));
        summary.add(&quality(12, 0));
        summary.add(&quality(120, 60));
        assert_eq!((summary.loss().hundredths(), summary.is_unconfirmed()), (Some(2_500), false));
        assert_eq!(summary.latency(), None);
    }

    #[test]
    fn the_current_quality_includes_the_unfinished_minute() {
        let mut records = LineRecords::default();
        for (number, lost) in [(1, 10), (9, 0)] {
            records.apply(&LineEvidence::Quality(quality(10, lost).into()), minute(number), 0);
        }
        let summary = records.current_quality(quality(10, 2), minute(10));
        assert_eq!(summary.loss().hundredths(), Some(1_000));
    }

    /// Each pair has the sent and the lost packets of a minute. The agent guesses that the loss has stopped.
    #[test]
    fn a_lossy_line_shows_what_was_measured_lately() {
        for (situation, packets, hundredths) in [
            ("steady loss", &[(50, 6), (50, 6), (50, 6)][..], Some(1_200)),
            ("a lucky minute", &[(50, 9), (50, 9), (50, 0)], Some(900)),
            ("a recent repair", &[(50, 9), (200, 40), (90, 0)], Some(200)),
            ("a cut", &[(50, 6), (50, 6), (0, 0), (0, 0)], Some(1_200)),
            ("a long cut", &[(50, 6), (0, 0), (0, 0), (0, 0), (0, 0), (0, 0), (5, 0)], None),
            ("a repair", &[(50, 9), (50, 9), (50, 0), (90, 0)], Some(0)),
        ] {
            let degraded = |sent, lost| LineQuality {
                degraded: Some(minute(1)),
                degraded_per_mille: Some(300),
                recovering: true,
                ..quality(sent, lost)
            };
            let mut records = LineRecords::default();
            for (number, (sent, lost)) in (2..).zip(packets) {
                records.apply(
                    &LineEvidence::Quality(degraded(*sent, *lost).into()),
                    minute(number),
                    0,
                );
            }
            let summary = records.current_quality(degraded(0, 0), minute(packets.len() as u64 + 1));
            assert_eq!(summary.loss().hundredths(), hundredths, "{situation}");
        }
    }

    #[test]
    fn only_the_last_minute_of_a_record_counts_towards_the_present_loss() {
        let mut records = LineRecords::default();
        records.apply(&LineEvidence::Quality(quality(200, 40).into()), minute(2), 0);
        let unfinished = LineQuality { ms: 45_000, ..quality(150, 0) };
        let summary = records.current_quality(unfinished, minute(2).after(Duration::from_secs(45)));
        assert_eq!(summary.loss().hundredths(), Some(500));
    }

    #[test]
    fn a_restart_of_the_agent_revives_no_loss() {
        let mut records = LineRecords::default();
        records.apply(&LineEvidence::Quality(quality(130, 17).into()), minute(2), 0);
        records.restart(minute(3));
        for (lost, hundredths) in [(0, 0), (2, 2_000)] {
            let summary = records.current_quality(quality(10, lost), minute(4));
            assert_eq!(summary.loss().hundredths(), Some(hundredths));
        }
    }

    #[test]
    fn the_current_latency_is_that_of_the_last_minute_or_else_the_last_record() {
        let mut records = LineRecords::default();
        for (number, p50_us) in [(1, 300_000), (2, 300_000), (3, 15_000)] {
            let latency = Some(LineLatency { p50_us, ..LineLatency::default() });
            let quality = LineQuality { latency, ..quality(10, 0) };
            records.apply(&LineEvidence::Quality(quality.into()), minute(number), 0);
        }
        for (now, expected) in [(3, Some(15_000)), (6, Some(15_000)), (9, None)] {
            let latency = records.current_quality(LineQuality::default(), minute(now)).latency();
            assert_eq!(latency.map(|latency| latency.p50_us), expected, "{now}");
        }
    }

    #[test]
    fn a_site_is_offline_until_its_anchors_or_its_agent_show_otherwise() {
        let [earlier, later, up] = [minute(1), minute(2), Wall(0)].map(Some);
        let anchors =
            |is_any_responding, down_since| Some(Anchors { is_any_responding, down_since });
        for (previous, anchors, reported, expected) in [
            (None, None, later, later),
            (earlier, None, None, earlier),
            (earlier, None, up, None),
            (None, anchors(false, None), later, None),
            (None, anchors(false, later), up, later),
            (earlier, anchors(false, None), up, earlier),
            (earlier, anchors(true, None), later, None),
        ] {
            let reported = reported.map(Connectivity::from_wire);
            assert_eq!(offline_since(previous, anchors, reported), expected, "{anchors:?}");
        }
    }

    #[test]
    fn the_state_of_a_line_takes_a_connection_and_a_public_address() {
        let status = |quality| Some(LineStatus { quality, ..LineStatus::default() });
        let up = LineLink {
            is_connected: true,
            status: status(Some(quality(6, 0))),
            ..LineLink::default()
        };
        let lossy = LineQuality { degraded: Some(minute(1)), ..quality(60, 20) };
        let down = LineLink { offline_since: Some(minute(1)), ..up };
        for (link, state, needs_public_target) in [
            (up, LineState::Up, false),
            (LineLink { status: status(Some(lossy)), ..up }, LineState::Degraded, false),
            (down, LineState::Down, false),
            (LineLink { status: None, ..down }, LineState::Down, false),
            (LineLink { is_lan_down: true, ..down }, LineState::Unknown, false),
            (LineLink { is_connected: false, ..up }, LineState::Unknown, false),
            (LineLink { status: None, ..up }, LineState::Unknown, false),
            (LineLink { status: status(None), ..up }, LineState::Unknown, true),
        ] {
            let line = CurrentLine::new(&LineRecords::default(), link, &[], minute(2));
            assert_eq!(
                (line.state, line.needs_public_target),
                (state, needs_public_target),
                "{link:?}"
            );
        }
    }

    #[test]
    fn a_measurement_describes_either_the_line_or_the_path_to_the_manager() {
        for (private, degraded, expected) in [
            (false, None, [Some(1_000), None]),
            (true, None, [None, Some(1_000)]),
            (true, Some(minute(1)), [Some(1_000), None]),
        ] {
            let quality = Some(LineQuality { private, degraded, ..quality(10, 1) });
            let status = Some(LineStatus { quality, ..LineStatus::default() });
            let link = LineLink { is_connected: true, status, ..LineLink::default() };
            let line = CurrentLine::new(&LineRecords::default(), link, &[], minute(2));
            let losses = [line.quality, line.manager_path].map(|path| path.loss().hundredths());
            assert_eq!(losses, expected, "{quality:?}");
        }
    }

    #[test]
    fn a_site_is_on_its_backup_line_if_no_known_address_is_on_the_main_line() {
        for (networks, provider, public, expected) in [
            ("", "192.0.2.1", "192.0.2.2", None),
            ("203.0.113.0/24", "", "", None),
            ("203.0.113.0/24", "192.0.2.1", "", Some(true)),
            ("203.0.113.0/24", "100.64.0.1", "203.0.113.7", Some(false)),
            ("203.0.113.0/24", "203.0.113.1", "192.0.2.2", Some(false)),
            ("203.0.113.0/24", "", "2001:db8::1", None),
            ("203.0.113.0/24 2001:db8:1::/48", "", "2001:db8::1", Some(true)),
        ] {
            let found = addresses(provider, public).is_backup(&main_line(networks));
            assert_eq!(found, expected, "{networks}: {provider} {public}");
        }
    }

    #[test]
    fn backup_periods_follow_the_rules_of_their_time() {
        let mut records = LineRecords::default();
        for (number, provider) in [
            (1, "203.0.113.1"),
            (10, "192.0.2.1"),
            (12, ""),
            (13, "192.0.2.9"),
            (20, "203.0.113.1"),
        ] {
            records.apply(&LineEvidence::Addresses(addresses(provider, "")), minute(number), 0);
        }
        let [none, main, other] = ["", "203.0.113.0/24", "192.0.2.0/24"].map(main_line);
        for (before, edited_at, after, expected) in [
            (&main, 0, &main, "10-20"),
            (&none, 15, &main, "15-20"),
            (&main, 15, &none, "10-15"),
            (&main, 30, &other, "10-20 30-"),
        ] {
            let earlier = vec![(minute(edited_at), Arc::new(before.clone()))];
            let rules = Versioned::new(after.clone(), earlier);
            assert_eq!(minutes(&backup_periods([&records].into_iter(), &rules)), expected);
        }
    }

    #[test]
    fn a_dead_line_or_router_has_no_figures() {
        let status = Some(LineStatus { quality: Some(quality(60, 0)), ..LineStatus::default() });
        for (offline_since, is_lan_down) in [(Some(minute(1)), false), (None, true)] {
            let link = LineLink {
                is_connected: true,
                status,
                offline_since,
                is_lan_down,
                ..LineLink::default()
            };
            let line = CurrentLine::new(&LineRecords::default(), link, &[], minute(2));
            assert_eq!(line.quality, QualitySummary::default());
        }
    }

    /// Each letter is a minute: `x` has the symptom, and `.` is clean. The last one has no record yet.
    #[test]
    fn a_line_that_awaits_its_all_clear_has_been_good_since_its_last_symptom() {
        for (symptom, grade, script, expected) in [
            (Symptom::Loss, Grade::Mild, "xxxxx........", Some(5)),
            (Symptom::Loss, Grade::Mild, "xxxxx..", None),
            (Symptom::Loss, Grade::Mild, "xxxxx.......x", None),
            (Symptom::Loss, Grade::Mild, "xxxxx...x....", Some(9)),
            (Symptom::Loss, Grade::Severe, "xxxxx....", Some(5)),
            (Symptom::Loss, Grade::Severe, "xxxxx...x", None),
            (Symptom::Latency, Grade::Mild, "xxxxx....", Some(5)),
            (Symptom::Latency, Grade::Mild, "xxxxx...x", None),
            (Symptom::Latency, Grade::Mild, "xxxxxxxxx", None),
            (Symptom::DropOuts, Grade::Mild, "x..x....", None),
            (Symptom::DropOuts, Grade::Mild, "x..x........", Some(4)),
        ] {
            let condition =
                LineCondition { symptom, grade, ..LineCondition::heavy_loss(LossPlace::Line) };
            let now = minute(script.len() as u64);
            let mut records = LineRecords::default();
            let mut status = LineStatus::default();
            let mut seen_ms_ago = 0;
            for (number, letter) in (1..).zip(script.chars()) {
                let (lost, p50_us) = match (letter, symptom) {
                    ('.', _) => (0, 16_000),
                    (_, Symptom::Latency) => (0, 800_000),
                    _ => (6, 16_000),
                };
                seen_ms_ago = if letter == '.' { seen_ms_ago + 60_000 } else { 0 };
                let latency = Some(LineLatency { p50_us, ..LineLatency::default() });
                let mut quality =
                    LineQuality { latency, usual_us: Some(16_000), ..quality(60, lost) };
                if condition.is_heavy_loss() {
                    quality.degraded = Some(minute(0));
                } else {
                    let began_ms_ago = number * 60_000;
                    quality.symptoms[symptom] =
                        Some(SymptomRecord { condition, began_ms_ago, seen_ms_ago, amount: 1 });
                }
                if minute(number) < now {
                    records.apply_quality(&quality, minute(number), 0);
                }
                status.quality = Some(quality);
            }
            let link = LineLink { is_connected: true, status: Some(status), ..LineLink::default() };
            let line = CurrentLine::new(&records, link, &[], now);
            assert_eq!(line.state, LineState::Degraded);
            assert_eq!(line.good_since, expected.map(minute), "{condition:?} {script}");
        }
    }
}
