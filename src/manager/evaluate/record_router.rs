//! Routes the records of one agent to the timelines of its targets. These records are probe
//! results, summaries of compacted results, and the start and end of probing.
//!
//! Each timeline must receive its results in time order, which requires buffering in two cases:
//!
//! - A summary precedes the individual results that compaction kept from the same period, so the
//!   results reconstructed from it are buffered and interleaved with them.
//! - The records of early releases don't say whether a timeout was caused by the target or by their own network.
//!   Such results are buffered until later results reveal the cause.
//!
//! Records for unknown targets are dropped, so they use no memory.

use std::collections::{HashMap, VecDeque};
use std::iter::Peekable;

use super::line_loss::LineLoss;
use super::packet_loss::Packets;
use super::row::RowRecord;
use super::site::unclassified::{Network, Unanswered};
use crate::base::units::AddressScope;
use crate::fleet::{Catalogue, CatalogueTarget};
use crate::model::record::{Body, ClockDetail, ReconstructedResults, Record};
use crate::model::stats::Spans;
use crate::model::{Measurement, Mono, Name, Sample, Wall, Want};
use crate::probe::schedule::host_no;

/// The maximum number of summary records (compacted results) buffered per target.
const BUFFERED_SUMMARIES_MAX: usize = 16;

/// A callback for routed records. Its arguments are the agent-target pair, the time on the
/// manager's clock, the record, and its origin.
pub type Emit<'e, R> = dyn FnMut(R, Wall, RowRecord, Origin<'_>) + 'e;

/// What a routed record was made from.
pub enum Origin<'r> {
    /// The start or the end of probing.
    Event,
    Sample(&'r Sample),
    /// A summary, which may have further results.
    Summary(DueResults<'r>),
}

/// The results of a summary that are next to be emitted. A receiver may take them at once, which saves
/// looking up the row for each.
pub struct DueResults<'r> {
    results: &'r mut Peekable<ReconstructedResults>,
    pub(super) until: Wall,
}

impl DueResults<'_> {
    /// Passes the time, the latency and the packets of each result to `accept`. The first that it refuses
    /// is left to be emitted. No result shows a lost packet.
    pub fn take_while(self, mut accept: impl FnMut(Wall, u64, Packets) -> bool) {
        while let Some(&(at, us)) = self.results.peek()
            && at < self.until
            && accept(at, us, summarized_packets(us))
        {
            self.results.next();
        }
    }
}

/// Returns an identifier for the target's host at the time `at`. Returns 0 if the target's results
/// say nothing about the agent's network, because its address is loopback or its port is expected
/// to be closed.
pub fn host_id(target: &CatalogueTarget, at: Wall) -> u64 {
    let (address, want) = target.endpoint_at(at);
    let is_irrelevant = want == Want::Closed || address.is_loopback();
    if is_irrelevant { 0 } else { host_no(&address.host) }
}

/// Routes one agent's records to the timelines of its targets, buffering them where necessary.
#[derive(Debug, Default)]
pub struct RecordRouter {
    /// The periods in which targets were configured to test the agent's uplink. During these
    /// periods, their results determine the uplink's state, and the agent's own diagnosis is
    /// ignored.
    anchored: Spans,
    /// For each target, the results that were expanded from summary records and have not been
    /// emitted yet.
    summaries: HashMap<Name, VecDeque<Peekable<ReconstructedResults>>>,
    /// Unanswered probes in the records of early releases. They are buffered until it is known
    /// whether the target or the agent's network was at fault.
    unanswered: Network<Name, (Sample, Wall, RowRecord)>,
    pub(super) line_loss: LineLoss,
}

impl RecordRouter {
    /// Updates the periods in which the agent had anchors (targets that test its uplink).
    pub fn set_anchors(&mut self, catalogue: &Catalogue, agent: &Name) {
        let eras = catalogue.anchors(agent).into_iter().map(|(era, _)| era);
        self.anchored = Spans::from_iter(eras);
    }

    /// Processes the agent's next record, and calls `emit` for each resulting update to a target's
    /// timeline. An update may be buffered, and emitted by a later call, to keep updates in time
    /// order.
    ///
    /// `manager_time` converts the agent's timestamps to the manager's clock. `find` looks up an
    /// agent-target pair by the target's name at a given time, and `host_of` returns a pair's
    /// [`host_id`]. Returns `true` if the record marks a restart of the agent, in which case
    /// nothing was measured since the previous record.
    pub fn route<R: Copy>(
        &mut self,
        record: &Record,
        mut manager_time: impl FnMut(Wall) -> Wall,
        find: impl Fn(&Name, Wall) -> Option<R>,
        host_of: impl Fn(R) -> u64,
        emit: &mut Emit<'_, R>,
    ) -> bool {
        let at = manager_time(record.at);
        if let Body::Result(sample) = &record.body {
            // Fast path for probe results, which make up most records. Look up the agent-target
            // pair here and reuse it when emitting the result, to avoid a second lookup by name.
            let Some(row) = find(&sample.target, at) else { return false };
            self.catch_up(&sample.target, at, &mut by_name(&find, emit));
            let row_record = self.row_record(sample, at);
            let host = host_of(row);
            if !self.hold_back(sample, host, (at, row_record), &mut by_name(&find, emit)) {
                emit(row, at, row_record, Origin::Sample(sample));
            }
            return false;
        }
        let emit_by_name = &mut by_name(&find, emit);
        match &record.body {
            Body::Summary { of: summaries, .. } => {
                for summary in summaries {
                    let ends = [manager_time(summary.from), manager_time(summary.to)];
                    if ends.into_iter().all(|at| find(&summary.target, at).is_none()) {
                        continue;
                    }
                    // Derive the summary's start from its end and duration instead of converting it
                    // directly. If `manager_time` clamps the end to the present, the start then
                    // moves back too, so that no result is dated in the future.
                    let from = manager_time(summary.to).before(summary.to.since(summary.from));
                    let results = summary.results().starting_at(from);
                    self.buffer_summary(&summary.target, results, emit_by_name);
                }
            }
            Body::Began { target, interval, resumed, .. } => {
                self.catch_up(target, at, emit_by_name);
                let row_record = RowRecord::Began { interval: *interval, resumed: *resumed };
                emit_by_name(target, at, row_record, Origin::Event);
            }
            Body::Ended { target, .. } => {
                self.catch_up(target, at, emit_by_name);
                emit_by_name(target, at, RowRecord::Ended, Origin::Event);
            }
            // The agent's clock has changed, so flush all buffered results, whatever their
            // timestamps. Those timestamps were taken before the change.
            Body::Clock { detail: ClockDetail::Set, .. } => {
                self.catch_up_all(Wall::ONGOING, emit_by_name)
            }
            Body::Start { .. } => {
                self.catch_up_all(at, emit_by_name);
                return true;
            }
            _ => {}
        }
        false
    }

    /// Emits all buffered results. Call this after the last record.
    pub fn finish<R>(&mut self, find: impl Fn(&Name, Wall) -> Option<R>, emit: &mut Emit<'_, R>) {
        self.catch_up_all(Wall::ONGOING, &mut by_name(&find, emit));
    }

    /// Converts a probe result into a `RowRecord`, the input for its target's timeline.
    fn row_record(&self, sample: &Sample, at: Wall) -> RowRecord {
        // If the agent has anchors (targets that test its uplink), only their results determine
        // whether its network was down. In that case, record an ordinary failure even if the agent
        // blames its network. The failure is suppressed later if the anchors were down too.
        let defers_to_anchors = sample.network == Some(false) && self.anchored.contains(at);
        if sample.is_unknown() && !defers_to_anchors {
            return RowRecord::Unknown;
        }
        RowRecord::Result {
            answered_us: sample.ok().then_some(sample.us),
            packets: sample.measurement().map(Packets::from),
        }
    }

    /// Buffers a result if the probe got no response and the agent did not report whether its own
    /// network was working. Later results will show whether the target or the network was at fault.
    /// Returns whether the result was buffered. `host` is the target's host ID, or 0 if its results
    /// say nothing about the agent's network. Earlier results that can now be classified are passed
    /// to `emit`.
    fn hold_back(
        &mut self,
        sample: &Sample,
        host: u64,
        (at, row_record): (Wall, RowRecord),
        emit: &mut EmitByName<'_>,
    ) -> bool {
        let target = &sample.target;
        // Use one address scope for all targets, so that the classifier doesn't distinguish hosts
        // on the LAN from hosts on the internet.
        let scope = AddressScope::Private;
        // The classifier takes monotonic microseconds, so convert from wall-clock milliseconds.
        let began = Mono(at.0.saturating_mul(1000));
        if sample.has_response() && host != 0 {
            self.unanswered.answered(scope, began, began);
            self.unanswered.answers(target);
            self.release_unanswered(|_| true, began, emit);
        }

        let is_undiagnosed = sample.is_unresponsive() && sample.network.is_none() && host != 0;
        // Also buffer the result if earlier results for the same target are buffered, to preserve
        // their order.
        let must_buffer =
            (is_undiagnosed && !self.anchored.contains(at)) || self.unanswered.has_waiting(target);
        if must_buffer {
            let silence = Unanswered { target: target.clone(), host, distance: scope, began };
            self.unanswered.silent(silence, (sample.clone(), at, row_record));
            self.release_unanswered(|_| true, began, emit);
        }
        must_buffer
    }

    /// Emits the buffered results of unanswered probes whose cause is now known. If the agent's own
    /// network was at fault rather than the target, the result is emitted as
    /// [`RowRecord::Unknown`].
    fn release_unanswered(
        &mut self,
        may_answer: fn(AddressScope) -> bool,
        now: Mono,
        emit: &mut EmitByName<'_>,
    ) {
        if self.unanswered.is_empty() {
            return;
        }
        self.unanswered.settle(may_answer, now);
        for ((sample, at, row_record), network_worked) in self.unanswered.decided() {
            let row_record = if network_worked { row_record } else { RowRecord::Unknown };
            emit(&sample.target, at, row_record, Origin::Sample(&sample));
        }
    }

    /// Buffers the results that were reconstructed from a summary record. If the target then has
    /// too many buffered summaries, emits the results of the oldest one.
    fn buffer_summary(
        &mut self,
        target: &Name,
        results: ReconstructedResults,
        emit: &mut EmitByName<'_>,
    ) {
        let waiting = self.summaries.entry(target.clone()).or_default();
        waiting.push_back(results.peekable());
        if waiting.len() > BUFFERED_SUMMARIES_MAX
            && let Some(mut oldest) = waiting.pop_front()
        {
            emit_summary(target, &mut oldest, Wall::ONGOING, emit);
        }
    }

    /// Emits the buffered results of `target` that are older than `end`. The buffer holds results
    /// that were expanded from summary records.
    fn catch_up(&mut self, target: &Name, end: Wall, emit: &mut EmitByName<'_>) {
        let Some(waiting) = self.summaries.get_mut(target) else {
            return;
        };
        while let Some(results) = waiting.front_mut() {
            emit_summary(target, results, end, emit);
            if results.peek().is_some() {
                return;
            }
            waiting.pop_front();
        }
        self.summaries.remove(target);
    }

    /// Emits the following buffered results, for all targets:
    ///
    /// - Results before `end` that were reconstructed from summary records.
    /// - Unanswered probes whose cause is still unknown. No more evidence will arrive, so there is
    ///   no point in holding them back.
    fn catch_up_all(&mut self, end: Wall, emit: &mut EmitByName<'_>) {
        self.release_unanswered(|_| false, Mono(0), emit);
        let targets: Vec<Name> = self.summaries.keys().cloned().collect();
        for target in &targets {
            self.catch_up(target, end, emit);
        }
    }
}

/// Like [`Emit`], but identifies the target by its name at the time of the record.
type EmitByName<'e> = dyn FnMut(&Name, Wall, RowRecord, Origin<'_>) + 'e;

/// Wraps `emit` in a callback that takes a target name and looks the target up with `find`.
///
/// The lookup happens when a result is emitted rather than when it is buffered, because the target
/// may be removed from the fleet in between.
fn by_name<R>(
    find: &impl Fn(&Name, Wall) -> Option<R>,
    emit: &mut Emit<'_, R>,
) -> impl FnMut(&Name, Wall, RowRecord, Origin<'_>) {
    move |target, at, row_record, origin| {
        if let Some(row) = find(target, at) {
            emit(row, at, row_record, origin);
        }
    }
}

/// Emits the `results` of a summary that are older than `until`.
fn emit_summary(
    target: &Name,
    results: &mut Peekable<ReconstructedResults>,
    until: Wall,
    emit: &mut EmitByName<'_>,
) {
    while let Some((at, us)) = results.next_if(|(at, _)| *at < until) {
        let record =
            RowRecord::Result { answered_us: Some(us), packets: Some(summarized_packets(us)) };
        emit(target, at, record, Origin::Summary(DueResults { results, until }));
    }
}

/// Returns the packets of a result that was reconstructed from a summary record.
///
/// Summaries don't store the connect time, so the total latency, `us`, is used instead. It is
/// capped just below one second, because a longer connect time would be counted as a lost SYN. The
/// cap hides no real loss, because probes that took that long to connect are never summarized.
fn summarized_packets(us: u64) -> Packets {
    Measurement::Connected(us.min(999_999)).into()
}
