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
use crate::manager::board::MAX_CLOCK_SKEW_MS;
use crate::manager::store::agent_state::AgentState;
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::inventory::{Inventory, Remains, SegmentExtent};
use crate::model::config::{Catalogue, Matcher};
use crate::model::maintenance::Span;
use crate::model::record::{Body, Record, SeqSpan};
use crate::model::stats::Spans;
use crate::model::{Epoch, Name, Wall};

/// From this error on, summaries at the right time are better evidence than results at the wrong one.
const LARGE_CORRECTION_MS: u64 = 60_000;
/// Maximum number of names kept of results that belonged to no target.
const UNMATCHED_MAX: usize = 20;

/// What is known about a history now.
pub(crate) struct Evidence<'e> {
    pub inventory: Inventory,
    pub clocks: &'e Clocks,
    pub state: &'e AgentState,
    pub catalogue: &'e Catalogue,
}

#[derive(Debug, Default)]
pub(crate) struct Sources {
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

#[derive(Debug)]
struct RunEnd {
    epoch: Epoch,
    seq: u64,
    at: Wall,
}

object_fields!(Sources: stretches, runs, unmatched, decisions);
object_fields!(Stretch: epoch, first, last, ahead_ms or 0, span);
object_fields!(RunEnd: epoch, seq, at);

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
    pub fn finish(&mut self, day: Span, evidence: &Evidence<'_>, kept: Option<Sources>) {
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
    fn current_decisions(&self, day: Span, evidence: &Evidence<'_>) -> Vec<u64> {
        let Evidence { state, catalogue, .. } = evidence;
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
    pub fn valid_part(&self, day: Span, evidence: &Evidence<'_>) -> Spans {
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
