//! Turns one agent's records into updates of its rows.
//!
//! The live state and the history both feed their rows through [`apply`], so they agree on which
//! target a record belongs to, which findings count, and which failures are excused. They differ
//! only in what they keep: the board keeps the latest details, and the history keeps statistics.

use super::line_loss::{LineLoss, Route};
use super::record_router::{DueResults, Origin, RecordRouter};
use super::row::RowRecord;
use crate::fleet::{CatalogueTarget, Matcher};
use crate::model::heartbeat::JobRun;
use crate::model::line::{Hop, LineEvidence, Trace};
use crate::model::note::Note;
use crate::model::record::{ClockDetail, Record};
use crate::model::{Name, Sample, Wall};

/// What a record shows about one row.
pub enum RowUpdate<'r> {
    /// Input for the row's timeline, with the full result if that is available.
    Timeline(RowRecord, Option<&'r Sample>),
    /// Follows a result from a summary, and offers the next ones. They belong to the same target, under the
    /// same settings. Those that aren't taken come as [`RowUpdate::Timeline`].
    Summarised(DueResults<'r>),
    /// A heartbeat's check-in, on the manager's clock. `agent_time` identifies it, because an agent
    /// may record the same check-in again.
    CheckIn { run: JobRun, agent_time: Wall },
    /// What qualifies the target's successful results from now on.
    Note(Note<'r>),
    /// The path to the target, which was traced because the target stopped responding.
    Trace(&'r [Hop]),
}

/// The row of a target. `K` is the key under which the caller keeps it.
#[derive(Clone, Copy)]
pub struct RowRef<'c, K> {
    pub target: &'c CatalogueTarget,
    pub key: K,
    /// See [`host_id`](super::record_router::host_id).
    pub host: u64,
}

/// Processes an agent's next record, which `matcher` must have observed, and calls `update` for each
/// row that it concerns. Targets for which `find` has no row are skipped.
///
/// Findings at an address that belongs to another customer at the time `judged_at` are dropped.
/// Returns the time of the record if it marks a restart of the agent, which concerns all its rows.
pub fn apply<'c, K: Copy>(
    router: &mut RecordRouter,
    matcher: &'c Matcher,
    record: &Record,
    mut manager_time: impl FnMut(Wall) -> Wall,
    judged_at: Wall,
    find: impl Fn(&'c CatalogueTarget) -> Option<RowRef<'c, K>>,
    mut update: impl FnMut(RowRef<'c, K>, Wall, RowUpdate<'_>),
) -> Option<Wall> {
    let at = manager_time(record.at);
    let find = |name: &Name, at| find(matcher.target(name, at)?);
    if let Some(ClockDetail::Line { evidence, .. }) = record.body.detail() {
        router.line_loss.apply(evidence, at);
    }
    let (target, row_update) = match record.body.detail() {
        Some(ClockDetail::CheckIn { target, run }) => {
            let agent_time = run.at;
            (target, RowUpdate::CheckIn { run: run.on_manager_clock(record.at, at), agent_time })
        }
        Some(ClockDetail::Note { target, text }) => (target, RowUpdate::Note(Note::decode(text))),
        Some(ClockDetail::Line {
            evidence: LineEvidence::Trace(Trace { target: Some(target), hops, .. }),
            ..
        }) => (target, RowUpdate::Trace(hops)),
        _ => {
            let record = matcher.without_foreign_findings(record, judged_at);
            let line = std::mem::take(&mut router.line_loss);
            let host_of = |row: RowRef<'c, K>| row.host;
            let has_restarted = router.route(
                &record,
                manager_time,
                find,
                host_of,
                &mut timeline_updates(matcher, &line, update),
            );
            router.line_loss = line;
            return has_restarted.then_some(at);
        }
    };
    if let Some(row) = find(target, at) {
        update(row, at, row_update);
    }
    None
}

/// Passes on the results that are still buffered after the last record. See [`apply`].
pub fn finish<'c, K: Copy>(
    router: &mut RecordRouter,
    matcher: &'c Matcher,
    find: impl Fn(&'c CatalogueTarget) -> Option<RowRef<'c, K>>,
    update: impl FnMut(RowRef<'c, K>, Wall, RowUpdate<'_>),
) {
    router.finish(
        |name, at| find(matcher.target(name, at)?),
        &mut timeline_updates(matcher, &LineLoss::default(), update),
    );
}

/// Wraps `update` in a callback for routed records.
///
/// A failure that the agent blamed on its network becomes an ordinary one if the target doesn't need
/// the line. It is still suppressed later if the LAN was down.
fn timeline_updates<'c, K: Copy>(
    matcher: &Matcher,
    line: &LineLoss,
    mut update: impl FnMut(RowRef<'c, K>, Wall, RowUpdate<'_>),
) -> impl FnMut(RowRef<'c, K>, Wall, RowRecord, Origin<'_>) {
    move |row, at, routed, origin| {
        let mut record = routed;
        let sample = if let Origin::Sample(sample) = origin { Some(sample) } else { None };
        let is_excused = record == RowRecord::Unknown
            && sample.is_some_and(|sample| sample.network == Some(false));
        if is_excused && row.target.rules.at(at).needs_line == Some(false) {
            record = RowRecord::Result { answered_us: None, packets: None };
        }
        if let RowRecord::Result { packets: Some(packets), .. } = &mut record {
            *packets = line.assess(packets.measured, at, || {
                let addr = sample.and_then(|sample| sample.addr.as_deref().copied());
                Route {
                    ip: addr.or(row.target.endpoint_at(at).0.literal()).map(|addr| addr.ip()),
                    needs_line: row.target.rules.at(at).needs_line,
                    is_ping: row.target.was_pinged_at(at),
                }
            });
        }
        update(row, at, RowUpdate::Timeline(record, sample));
        // If the line's trouble doesn't concern this result, it concerns no later one either.
        if let Origin::Summary(mut results) = origin
            && record == routed
        {
            results.until = results.until.min(matcher.next_edit(at));
            update(row, at, RowUpdate::Summarised(results));
        }
    }
}
