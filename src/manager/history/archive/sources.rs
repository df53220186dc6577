//! What an archived day was computed from, and which part of it still holds.
//!
//! Only new evidence outdates a day. Evidence that has merely gone, such as deleted records or old
//! verdicts, never does. What is computed again depends on what is left of the day's records:
//!
//! | new evidence | complete | summarised | incomplete |
//! |---|---|---|---|
//! | a backlog | the day | the pauses that it falls into | its own time within those |
//! | a large correction of the clock | the day | the day | nothing |
//! | a small one, a verdict, or a target for unmatched results | the day | nothing | nothing |

use crate::base::crc32::crc32;
use crate::base::json::{Field, object_fields};
use crate::fleet::{Catalogue, Matcher};
use crate::manager::board::MAX_CLOCK_SKEW_MS;
use crate::manager::store::agent_state::AgentState;
use crate::manager::store::archive::RunEnd;
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::inventory::{Inventory, Remains, SegmentExtent};
use crate::model::maintenance::Span;
use crate::model::record::{Body, Record, SeqSpan};
use crate::model::stats::Spans;
use crate::model::{Epoch, Name, Wall};

/// From this error on, summaries at the right time are better evidence than results at the wrong one.
const LARGE_CORRECTION_MS: u64 = 60_000;
/// Maximum number of names kept of results that belonged to no target.
const UNMATCHED_MAX: usize = 20;

/// What is known about a history now.
pub struct HistoryEvidence<'e> {
    pub inventory: Inventory,
    pub clocks: &'e Clocks,
    pub state: &'e AgentState,
    pub catalogue: &'e Catalogue,
}

#[derive(Debug, Default)]
pub struct Sources {
    stretches: Vec<Stretch>,
    /// How far the runs around the day had been delivered.
    runs: Vec<RunEnd>,
    unmatched: Vec<Name>,
    /// See [`Sources::current_decisions`].
    decisions: Vec<u64>,
}

/// Records of one run that were read with the same clock offset, and all lie before, within or after the day.
#[derive(Debug)]
struct Stretch {
    epoch: Epoch,
    first: u64,
    last: u64,
    ahead_ms: i64,
    span: Span,
}

object_fields!(Sources: stretches, runs, unmatched, decisions);
object_fields!(Stretch: epoch, first, last, ahead_ms or 0, span);

impl Stretch {
    /// Returns by how much the records have moved since they were read.
    fn correction_ms(&self, clocks: &Clocks) -> i64 {
        let offsets = [self.first, self.last].map(|seq| clocks.recorded_offset_ms(self.epoch, seq));
        let moves = offsets.into_iter().flatten().map(|ms| self.ahead_ms.saturating_sub(ms));
        moves.max_by_key(|ms| ms.unsigned_abs()).unwrap_or(0)
    }
}

impl Sources {
    /// Adds a record that was read to compute `day`.
    pub fn add(
        &mut self,
        day: Span,
        epoch: Epoch,
        record: &Record,
        clocks: &Clocks,
        matcher: &Matcher,
    ) {
        let at = clocks.manager_time(epoch, record.seq, record.at);
        let ahead_ms = clocks.offset_ms(epoch, record.seq);
        let mut span = Span { from: at, until: at.offset_by(1) };
        match &record.body {
            Body::Gap { .. } => return,
            Body::Result(sample)
                if day.contains(at) && matcher.target(&sample.target, at).is_none() =>
            {
                self.add_unmatched(&sample.target);
            }
            Body::Summary { of, .. } => {
                let ends =
                    of.iter().map(|summary| clocks.manager_time(epoch, record.seq, summary.to));
                span.until = ends.fold(at, Wall::max).offset_by(1);
            }
            _ => {}
        }
        if span.until > Wall::LAST {
            return;
        }
        let side = |span: Span| (span.until <= day.from, span.from >= day.until);
        let mut of_run = self
            .stretches
            .iter_mut()
            .rev()
            .take_while(|it| (it.epoch, it.ahead_ms) == (epoch, ahead_ms));
        match of_run.find(|stretch| side(stretch.span) == side(span)) {
            Some(stretch) => {
                stretch.last = record.seq;
                stretch.span = stretch.span.hull(span);
            }
            None => self.stretches.push(Stretch {
                epoch,
                first: record.seq,
                last: record.seq,
                ahead_ms,
                span,
            }),
        }
    }

    fn add_unmatched(&mut self, name: &Name) {
        if self.unmatched.len() < UNMATCHED_MAX && !self.unmatched.contains(name) {
            self.unmatched.push(name.clone());
        }
    }

    /// Completes the sources after the last record. `kept` has those of an earlier version of the day, if
    /// a part of it was taken over.
    pub fn finish(&mut self, day: Span, evidence: &HistoryEvidence<'_>, kept: Option<Sources>) {
        self.stretches.extend(kept.unwrap_or_default().stretches);
        let context = self.context(day);
        self.stretches.retain(|stretch| stretch.span.overlap(context).is_some());
        for run in evidence.inventory.segments.chunk_by(|a, b| a.epoch == b.epoch) {
            if run
                .iter()
                .flat_map(SegmentExtent::periods)
                .any(|span| span.overlap(context).is_some())
            {
                let SegmentExtent { epoch, numbers, .. } = run[run.len() - 1];
                let (_, at) =
                    run.iter().rev().find_map(|segment| segment.times).unwrap_or_default();
                self.runs.push(RunEnd { epoch, seq: numbers.seq, at: at.min(Wall::LAST) });
            }
        }
        self.decisions = self.current_decisions(day, evidence);
    }

    /// Extends `day` to the nearest records on both sides. If a side has none, any record that
    /// arrives there can explain why.
    fn context(&self, day: Span) -> Span {
        let spans = self.stretches.iter().map(|stretch| stretch.span);
        let before = spans.clone().map(|span| span.until).filter(|at| *at <= day.from).max();
        let began_earlier = spans.clone().any(|span| span.from < day.from);
        let after = spans.map(|span| span.from).filter(|at| *at >= day.until).min();
        Span {
            from: before
                .map_or(if began_earlier { day.from } else { Wall(0) }, |at| at.offset_by(-1)),
            until: after
                .map_or(if self.continues_after(day) { day.until } else { Wall::LAST }, |at| {
                    at.offset_by(1)
                }),
        }
    }

    /// Returns the time just after the last record up to the end of `day`.
    pub fn recorded_until(&self, day: Span) -> Option<Wall> {
        let begun = self.stretches.iter().filter(|stretch| stretch.span.from < day.until);
        begun.map(|stretch| stretch.span.until.min(day.until)).max()
    }

    /// Returns whether the history had any record after `day`.
    pub fn continues_after(&self, day: Span) -> bool {
        self.stretches.iter().any(|stretch| stretch.span.until > day.until)
    }

    /// Returns a checksum of each decision of the manager that affects the day.
    fn current_decisions(&self, day: Span, evidence: &HistoryEvidence<'_>) -> Vec<u64> {
        let HistoryEvidence { state, catalogue, .. } = evidence;
        let mut texts = Vec::new();
        for verdict in &state.verdicts {
            // A doubt is dated by the agent's clock.
            let mut offsets =
                self.stretches.iter().map(|it| it.ahead_ms.saturating_neg()).chain([0]);
            if offsets.any(|ms| day.contains(verdict.since.offset_by(ms))) {
                texts.push(verdict.json());
            }
        }
        if !self.continues_after(day) {
            // Another machine may have taken over.
            texts.push(state.id.json());
        }
        for away in state.away.iter().filter(|away| away.unexplained) {
            texts.extend(away.span().overlap(day).map(|span| span.json()));
        }
        for target in self.unmatched.iter().filter_map(|name| catalogue.listed(name)) {
            let agents = catalogue.candidate_agents(target).len();
            texts.push(format!("{} {} {agents}", target.id, target.endpoint_at(Wall::LAST).0));
        }
        texts.iter().map(|text| crc32(text.as_bytes()).into()).collect()
    }

    /// Returns what is left of the records that `day` was computed from.
    pub fn remains(&self, day: Span, inventory: &Inventory) -> Remains {
        let mut least = Remains::Complete;
        for &Stretch { epoch, first, last, span, .. } in &self.stretches {
            if span.overlap(day).is_some() {
                least = least.min(inventory.remains(epoch, SeqSpan { first, seq: last }));
                continue;
            }
            let seq = if span.from < day.from { last } else { first };
            if inventory.remains(epoch, SeqSpan { first: seq, seq }) == Remains::Incomplete {
                return Remains::Incomplete;
            }
        }
        least
    }

    /// Returns the part of `day` for which the archive is still the best evidence.
    pub fn valid_part(&self, day: Span, evidence: &HistoryEvidence<'_>) -> Spans {
        let whole = Spans::new(vec![day]);
        let backlog = self.backlog(day, &evidence.inventory);
        let recorded = Spans::new(self.stretches.iter().map(|stretch| stretch.span).collect());
        match self.remains(day, &evidence.inventory) {
            Remains::Complete => {
                let is_outdated = !backlog.is_empty()
                    || self.stretches.iter().any(|it| {
                        it.correction_ms(evidence.clocks).saturating_abs() > MAX_CLOCK_SKEW_MS
                    })
                    || self
                        .current_decisions(day, evidence)
                        .iter()
                        .any(|it| !self.decisions.contains(it));
                if is_outdated { Spans::default() } else { whole }
            }
            Remains::Summarised if self.is_misdated(day, evidence.clocks) => Spans::default(),
            Remains::Summarised => {
                let mut pauses = Vec::from(recorded.complement());
                pauses.retain(|pause| backlog.within(*pause).next().is_some());
                whole.without(&Spans::new(pauses))
            }
            Remains::Incomplete => whole.without(&backlog.without(&recorded)),
        }
    }

    /// Returns whether a large correction has moved records within `day`, out of it or into it.
    fn is_misdated(&self, day: Span, clocks: &Clocks) -> bool {
        self.stretches.iter().any(|stretch| {
            let ms = stretch.correction_ms(clocks);
            let moved = Span {
                from: stretch.span.from.offset_by(ms),
                until: stretch.span.until.offset_by(ms),
            };
            ms.unsigned_abs() >= LARGE_CORRECTION_MS
                && stretch.span.hull(moved).overlap(day).is_some()
        })
    }

    /// Returns the time around `day` of the records that have arrived since.
    fn backlog(&self, day: Span, inventory: &Inventory) -> Spans {
        let context = self.context(day);
        let mut periods = Vec::new();
        for run in inventory.segments.chunk_by(|a, b| a.epoch == b.epoch) {
            let known = self.runs.iter().find(|end| end.epoch == run[0].epoch);
            let mut late: Option<Span> = None;
            for segment in run.iter().filter(|it| known.is_none_or(|end| end.seq < it.numbers.seq))
            {
                let mut segment = *segment;
                if let Some(end) = known.filter(|end| segment.numbers.first <= end.seq) {
                    segment.times = segment.times.map(|(_, last)| (end.at, last));
                }
                for span in
                    segment.periods().into_iter().filter(|span| span.overlap(context).is_some())
                {
                    late = Some(late.unwrap_or(span).hull(span));
                }
            }
            periods.extend(late);
        }
        Spans::new(periods)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};
    use crate::manager::evaluate::site::Verdict;
    use crate::manager::store::agent_state::ClockSetting;
    use crate::manager::store::replay::tests::made::{self, name};
    use crate::model::Id;
    use crate::model::record::{GapReason, TargetSummary};
    use crate::model::symptom::Symptom;
    use Remains::{Complete, Incomplete, Summarised};

    const DAY: Span = Span { from: at(1000), until: at(2000) };
    const WHOLE: &[(u64, u64)] = &[(1000, 2000)];
    const NOTHING: &[(u64, u64)] = &[];

    const fn at(second: u64) -> Wall {
        Wall(second * 1000)
    }

    /// Returns a segment of two records from these seconds.
    fn segment(run: u64, first: u64, seconds: [u64; 2], remains: Remains) -> SegmentExtent {
        let numbers = SeqSpan { first, seq: first + 1 };
        SegmentExtent::of_test(Epoch(run), numbers, seconds.map(at).into(), remains)
    }

    #[derive(Default)]
    struct History {
        segments: Vec<SegmentExtent>,
        state: AgentState,
        catalogue: Catalogue,
    }

    impl History {
        /// Returns what `remains` of two runs, with a pause in the middle of the day.
        fn new(remains: Remains) -> History {
            let mut segments = vec![
                segment(1, 1, [800, 900], remains),
                segment(1, 3, [1100, 1200], remains),
                segment(2, 1, [1800, 1900], remains),
                segment(2, 3, [2100, 2200], remains),
            ];
            if remains == Incomplete {
                segments.drain(..2);
            }
            History { segments, ..History::default() }
        }

        fn evidence<'e>(&'e self, clocks: &'e Clocks) -> HistoryEvidence<'e> {
            let inventory = Inventory { segments: self.segments.clone() };
            HistoryEvidence { inventory, clocks, state: &self.state, catalogue: &self.catalogue }
        }

        fn archive(&self) -> Sources {
            let clocks = Clocks::new(&self.state, Id(1));
            let mut sources = Sources::default();
            for segment in &self.segments {
                let (first, last) = segment.times.unwrap();
                for (seq, at) in [(segment.numbers.first, first), (segment.numbers.seq, last)] {
                    let record = Record { seq, at, body: made::start() };
                    sources.add(DAY, segment.epoch, &record, &clocks, &Matcher::default());
                }
            }
            sources.finish(DAY, &self.evidence(&clocks), None);
            sources
        }

        fn valid_seconds(&self, sources: &Sources) -> Vec<(u64, u64)> {
            let valid = sources.valid_part(DAY, &self.evidence(&Clocks::new(&self.state, Id(1))));
            valid.iter().map(|span| (span.from.0 / 1000, span.until.0 / 1000)).collect()
        }
    }

    /// Checks what stays valid after a `change` if the records are complete, summarised or incomplete.
    #[track_caller]
    fn assert_valid(change: &dyn Fn(&mut History), expected: [&[(u64, u64)]; 3]) {
        let sources = History::new(Complete).archive();
        for (remains, expected) in [Complete, Summarised, Incomplete].into_iter().zip(expected) {
            let mut history = History::new(remains);
            change(&mut history);
            assert_eq!(history.valid_seconds(&sources), expected, "{remains:?}");
        }
    }

    #[test]
    fn a_backlog_outdates_no_more_than_can_be_computed_again() {
        for (seconds, expected) in [
            ([1400, 1500], [NOTHING, &[(1000, 1200), (1800, 2000)], &[(1000, 1400), (1500, 2000)]]),
            ([930, 960], [NOTHING, &[(1100, 2000)], WHOLE]),
            ([2030, 2060], [NOTHING, &[(1000, 1900)], WHOLE]),
            ([500, 600], [WHOLE; 3]),
            ([2500, 2600], [WHOLE; 3]),
        ] {
            assert_valid(&|it| it.segments.push(segment(3, 1, seconds, Complete)), expected);
        }
    }

    #[test]
    fn a_segment_that_grows_after_the_day_is_no_backlog() {
        assert_valid(&|it| it.segments.last_mut().unwrap().numbers.seq += 5, [WHOLE; 3]);
    }

    #[test]
    fn only_a_large_correction_of_the_clock_outdates_a_summarised_day() {
        for (ms, expected) in [
            (100, [WHOLE; 3]),
            (59_000, [NOTHING, WHOLE, WHOLE]),
            (60_000, [NOTHING, NOTHING, WHOLE]),
            (-60_000, [NOTHING, NOTHING, WHOLE]),
        ] {
            let set =
                ClockSetting { epoch: Epoch(2), seq: 1, ahead_ms: Some(ms), ..Default::default() };
            assert_valid(&|it| it.state.clock_sets.push(set.clone()), expected);
        }
    }

    #[test]
    fn a_verdict_outdates_its_own_day_and_only_once() {
        for (second, expected) in [(999, WHOLE), (1500, NOTHING), (2000, WHOLE)] {
            let verdict = Verdict {
                since: at(second),
                line: true,
                is_shared: false,
                is_loss: false,
                symptom: Symptom::Loss,
            };
            assert_valid(&|it| it.state.verdicts.push(verdict), [expected, WHOLE, WHOLE]);

            let mut history = History::new(Complete);
            history.state.verdicts.push(verdict);
            let sources = history.archive();
            assert_eq!(history.valid_seconds(&sources), WHOLE);
            history.state.verdicts.clear();
            assert_eq!(history.valid_seconds(&sources), WHOLE);
        }
    }

    #[test]
    fn a_new_machine_or_a_distant_run_outdates_only_a_day_at_the_end_of_the_history() {
        for (segments, expected) in [(4, WHOLE), (3, NOTHING)] {
            let mut history = History::new(Complete);
            history.segments.truncate(segments);
            let sources = history.archive();
            history.state.id = Some(Id(2));
            assert_eq!(history.valid_seconds(&sources), expected);
            history.state.id = None;
            history.segments.push(segment(3, 1, [9000, 9100], Complete));
            assert_eq!(history.valid_seconds(&sources), expected);
        }
    }

    #[test]
    fn of_the_records_around_a_day_only_the_nearest_must_remain() {
        let sources = History::new(Complete).archive();
        for (index, first, seq, expected) in
            [(0, 2, 2, Complete), (0, 1, 1, Incomplete), (3, 3, 3, Complete), (3, 4, 4, Incomplete)]
        {
            let mut segments = History::new(Complete).segments;
            segments[index].numbers = SeqSpan { first, seq };
            assert_eq!(sources.remains(DAY, &Inventory { segments }), expected, "record {seq}");
        }
    }

    /// Returns the sources of one run that has these records.
    fn sources_of(records: Vec<(u64, Body)>, clocks: &Clocks) -> Sources {
        let mut sources = Sources::default();
        for (seq, (second, body)) in (1..).zip(records) {
            let record = Record { seq, at: at(second), body };
            sources.add(DAY, Epoch(1), &record, clocks, &Matcher::default());
        }
        sources
    }

    fn starts(seconds: &[u64]) -> Vec<(u64, Body)> {
        seconds.iter().map(|second| (*second, made::start())).collect()
    }

    fn offset_from(epoch: u64, seq: u64, ms: i64) -> ClockSetting {
        // Each has its own boot, so that none is derived from another.
        let boot = format!("{epoch} {seq}");
        ClockSetting { epoch: Epoch(epoch), seq, boot, ahead_ms: Some(ms), ..Default::default() }
    }

    #[test]
    fn stretches_end_at_midnight_and_at_a_change_of_offset_and_leave_out_gaps() {
        let mut records = starts(&[900, 999, 1000, 1100, 1210, 1310, 2010]);
        records.push((2500, Body::Gap { first: 8, why: GapReason::Deleted }));
        let clock_sets = vec![offset_from(1, 0, 0), offset_from(1, 5, 10_000)];
        let clocks = Clocks::new(&AgentState { clock_sets, ..AgentState::default() }, Id(1));
        let stretches = sources_of(records, &clocks).stretches;
        let found =
            stretches.iter().map(|it| (it.first, it.last, it.ahead_ms, it.span.from.0 / 1000));
        assert_eq!(
            Vec::from_iter(found),
            [(1, 2, 0, 900), (3, 4, 0, 1000), (5, 6, 10_000, 1200), (7, 7, 10_000, 2000)]
        );
    }

    #[test]
    fn a_day_is_recorded_until_its_last_record_and_continues_with_any_later_one() {
        for (seconds, until, continues) in [
            (&[900][..], Some(900_001), false),
            (&[900, 1999], Some(1_999_001), false),
            (&[1500, 2000], Some(1_500_001), true),
            (&[2000], None, true),
        ] {
            let sources = sources_of(starts(seconds), &Clocks::default());
            assert_eq!(sources.recorded_until(DAY), until.map(Wall), "{seconds:?}");
            assert_eq!(sources.continues_after(DAY), continues, "{seconds:?}");
        }
    }

    #[test]
    fn a_summary_reaches_as_far_as_its_last_result() {
        let of = [1700, 2100].map(|to| TargetSummary {
            target: name("web"),
            count: 2,
            from: at(1500),
            to: at(to),
            min_us: 1,
            mean_us: 1,
            max_us: 1,
            p95_us: 1,
        });
        let summary = Body::Summary { first: 1, of: of.into() };
        let sources = sources_of(vec![(1500, summary)], &Clocks::default());
        assert_eq!(sources.recorded_until(DAY), Some(DAY.until));
        assert_eq!(sources.context(DAY), Span { from: Wall(0), ..DAY });
    }

    #[test]
    fn only_the_runs_around_a_day_are_noted_each_with_its_end() {
        let mut history = History::new(Complete);
        history.segments.insert(0, segment(7, 1, [100, 200], Complete));
        history.segments.push(segment(8, 1, [3000, 3100], Complete));
        let sources = history.archive();
        let runs = sources.runs.iter().map(|run| (run.epoch, run.seq, run.at));
        assert_eq!(Vec::from_iter(runs), [(Epoch(1), 4, at(1200)), (Epoch(2), 4, at(2200))]);
        assert_eq!(sources.stretches.len(), 4);
    }

    #[test]
    fn a_segment_that_grows_within_the_day_is_a_backlog_from_its_former_end() {
        let sources = History::new(Complete).archive();
        let mut history = History::new(Complete);
        history.segments[1] = segment(1, 3, [1100, 1300], Complete);
        history.segments[1].numbers.seq += 5;
        history.segments.insert(2, segment(1, 10, [1400, 1500], Complete));
        let backlog = sources.backlog(DAY, &Inventory { segments: history.segments });
        assert_eq!(Vec::from(backlog), [Span { from: at(1200), until: Wall(1_500_001) }]);
    }

    #[test]
    fn a_correction_counts_above_the_tolerated_skew_at_either_end_of_a_stretch() {
        // Offsets within the skew are ignored, so this begins with a larger one.
        for (seq, ms, expected) in
            [(0, 12_000, WHOLE), (0, 12_001, NOTHING), (0, 7_999, NOTHING), (2, 12_001, NOTHING)]
        {
            let mut history = History::new(Complete);
            history.state.clock_sets = vec![offset_from(2, 0, 10_000)];
            let sources = history.archive();
            history.state.clock_sets.extend([offset_from(2, seq, ms), offset_from(2, 3, 10_000)]);
            assert_eq!(history.valid_seconds(&sources), expected, "{seq} {ms}");
        }
    }

    #[test]
    fn a_summarised_day_is_misdated_only_by_records_that_move_within_it_or_into_it() {
        let sources = History::new(Complete).archive();
        for (ms, is_misdated) in [(90_000, false), (-500_000, false), (110_000, true)] {
            let clock_sets = vec![offset_from(2, 0, 0), offset_from(2, 3, ms)];
            let clocks = Clocks::new(&AgentState { clock_sets, ..AgentState::default() }, Id(1));
            assert_eq!(sources.is_misdated(DAY, &clocks), is_misdated, "{ms}");
        }
    }

    #[test]
    fn a_verdict_is_dated_by_the_agents_clock() {
        for (second, expected) in [(2050, NOTHING), (2100, WHOLE)] {
            let mut history = History::new(Complete);
            history.state.clock_sets = vec![offset_from(2, 0, 100_000)];
            let sources = history.archive();
            history.state.verdicts.push(Verdict::new(at(second), true));
            assert_eq!(history.valid_seconds(&sources), expected, "{second}");
        }
    }

    #[test]
    fn a_disconnection_outdates_the_day_that_it_touches_once_it_counts_as_an_outage() {
        for (from, is_unexplained, expected) in
            [(1900, true, NOTHING), (1900, false, WHOLE), (2000, true, WHOLE)]
        {
            let disconnect = |history: &mut History| {
                history.state.record_disconnect(at(from), at(from), "");
                history.state.away[0].unexplained = is_unexplained;
            };
            assert_valid(&disconnect, [expected, WHOLE, WHOLE]);
        }
    }

    #[test]
    fn a_new_target_outdates_a_day_that_has_unmatched_results_of_its_name() {
        for (target, expected) in [("web", NOTHING), ("mail", WHOLE)] {
            let mut history = History::new(Complete);
            let mut sources = history.archive();
            sources.add_unmatched(&name("web"));
            let text = format!(r#"{{"targets":["{target} h:1"]}}"#);
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            history.catalogue = Catalogue::clone(&fleet.catalogue());
            assert_eq!(history.valid_seconds(&sources), expected, "{target}");
        }
    }

    #[test]
    fn a_revised_day_keeps_the_stretches_of_its_earlier_version() {
        let history = History::new(Incomplete);
        let mut sources = Sources::default();
        sources.finish(
            DAY,
            &history.evidence(&Clocks::default()),
            Some(History::new(Complete).archive()),
        );
        assert_eq!(sources.remains(DAY, &Inventory { segments: history.segments }), Incomplete);
    }

    #[test]
    fn twenty_different_names_are_kept_of_the_days_results_without_a_target() {
        let names = Vec::from_iter((0..30).map(|no| name(&format!("t{no}"))));
        for (second, count) in [(900, 0), (1500, 20)] {
            let mut sources = Sources::default();
            for (seq, target) in (1..).zip(names.iter().flat_map(|name| [name; 2])) {
                let body = made::result(target.as_str(), at(second), true);
                let record = Record { seq, at: at(second), body };
                sources.add(DAY, Epoch(1), &record, &Clocks::default(), &Matcher::default());
            }
            assert_eq!(sources.unmatched, names[..count]);
        }
    }
}
