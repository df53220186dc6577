//! The state and recent statistics of one target as seen by one agent (a *row*).
//!
//! A row builds its timeline from the agent's records, in order. An agent that reconnects with a
//! backlog first sends its latest result for each target, so that the display is up to date
//! immediately. Those results go into a provisional copy of the timeline, which is used until the
//! backlog has been delivered.
//!
//! After an edit of the target's address or check, the row is unknown until it has a result from the new one.
//! An agent that is disconnected or has rejected the edit goes on probing the former address. The
//! history keeps those results, but they say nothing about the address that is displayed. Records name only
//! a host and a port, so a new check counts from the agent's `began` record, or from its confirmation
//! of the configuration.
//!
//! Results from the time before the agent reconnected still count as the target's past, or an edit would hide
//! an outage that the report lists.

use std::net::IpAddr;
use std::time::Duration;

use super::recent::RecentLatencies;
use super::rotation::Rotation;
use super::trust::TrustHistory;
use super::wrong_answers::WrongAnswers;
use crate::base::json::object_fields;
use crate::base::units::{AddressScope, HostPort};
use crate::fleet::{Catalogue, Matcher};
use crate::manager::board::MAX_CLOCK_SKEW_MS;
use crate::manager::evaluate::blindness::{Blindness, LatestProbe};
use crate::manager::evaluate::health::{State, Streak};
use crate::manager::evaluate::own_address::OwnAddress;
use crate::manager::evaluate::row::{RowRecord, RowTimeline, stale_after};
use crate::manager::evaluate::row_driver::RowUpdate;
use crate::manager::evaluate::suppression::Suppression;
use crate::manager::evaluate::timeline::{Timeline, keep_latest};
use crate::model::heartbeat::JobRun;
use crate::model::maintenance::Span;
use crate::model::{
    Certificate, FailureDetail, FailureKind, MonitoredTarget, Name, Sample, Target, Wall, millis,
};

/// Maximum number of state changes kept per agent and target. This is enough for the outages of an
/// agent that was disconnected overnight.
pub(super) const CHANGES_MAX: usize = 60;
/// Maximum number of streaks of failed probes that are kept. Only those of the last minutes matter.
const STREAKS_MAX: usize = 4;
/// How long before the end of a pause a result may seem to be, and still count. This allows for the
/// error in the estimate of the agent's clock.
const RESUME_TOLERANCE: Duration = Duration::from_secs(1);

/// The state of a target as one agent sees it, in the form that is saved across manager restarts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowState {
    pub target: Name,
    pub verdict: State,
    pub since: Wall,
    /// The actual probe interval, if it differs from the one in the fleet file. This can happen
    /// when another manager configures the agent.
    pub interval_ms: Option<u64>,
}

object_fields!(RowState: target, verdict, since, interval_ms);

/// The fields of a probe result that are needed for display.
#[derive(Debug, Clone)]
pub struct RowResult {
    /// When the probe started, on the agent's clock.
    pub at: Wall,
    /// The duration of the probe in microseconds.
    pub us: u64,
    /// The kind of failure, or `None` if the probe succeeded.
    pub why: Option<FailureKind>,
    detail: Option<FailureDetail>,
    /// The error message, or empty if the probe succeeded.
    pub text: Box<str>,
}

impl RowResult {
    pub fn new(at: Wall, us: u64, failure: Option<(FailureKind, &str)>) -> RowResult {
        let (why, text) = failure.unzip();
        let detail = failure.and_then(|(why, text)| FailureDetail::decode(why, text));
        RowResult { at, us, why, detail, text: text.unwrap_or_default().into() }
    }
}

#[derive(Debug)]
struct ReportedFailure {
    at: Wall,
    text: Box<str>,
}

times!(ReportedFailure: at; text);

/// The live state of one target as seen by one agent.
#[derive(Debug, Default)]
pub struct LiveRow {
    pub agent: Name,
    /// The target as configured in the fleet file.
    pub target: Target,
    /// The target's state over time, as computed from this agent's records.
    pub timeline: RowTimeline,
    /// A provisional timeline that includes the agent's newest results. It exists only while the
    /// agent is still delivering a backlog of older records.
    present: Option<Box<RowTimeline>>,
    /// The time of the last result before the backlog, while `present` stands in for all of it.
    pub backlog_from: Option<Wall>,
    /// While a backlog is arriving, the latest streak of failed probes, as far as the latest results show it.
    /// It is empty if they only show when the successes began.
    pub overtaking_streak: Option<Span>,
    /// The outages of dependencies and anchors whose rows an edit has dropped.
    pub former_causes: Vec<Suppression>,
    /// The timeline up to the target's latest pause, which may still explain the failures of its dependants.
    pub before_pause: Option<Box<RowTimeline>>,
    /// The address of the most recent result, if the target has another one now.
    former_address: Option<Box<HostPort>>,
    /// When an edit replaced the check, if the agent has yet to apply it.
    pub pending_edit: Option<Wall>,
    /// The most recent result, unless it is from a former address or check.
    pub last: Option<RowResult>,
    /// The target's most recent failure before `last`.
    earlier_failure: Option<Box<RowResult>>,
    /// The target's certificate, if it uses TLS, or the worst of those that take turns there.
    pub certificate: Option<Box<Certificate>>,
    rotation: Rotation,
    pub trust: TrustHistory,
    pub own_address: OwnAddress,
    /// The address that the target's host name last resolved to.
    pub resolved: Option<IpAddr>,
    /// A caveat that the agent reported about this target's successful results, such as a redirect
    /// that was not followed. The text is untrusted.
    pub note: Option<Box<str>>,
    /// A heartbeat's latest check-in, if a record has it.
    pub last_run: Option<JobRun>,
    /// The first failure that a job has reported in each of its latest outages.
    reported_failures: Vec<ReportedFailure>,
    /// When a result from this agent last confirmed the target's state.
    pub last_seen: Option<Wall>,
    /// When a probe first succeeded.
    pub reached_at: Option<Wall>,
    /// When a probe last succeeded.
    pub last_success_at: Option<Wall>,
    /// When a probe last failed because of the target.
    pub last_failure_at: Option<Wall>,
    /// The latest streaks of failed probes, each until the next success, even if they were too short for an outage.
    pub failure_streaks: Vec<Span>,
    /// When a result last counted as slow.
    pub last_slow_at: Option<Wall>,
    /// When the manager began tracking this pair of agent and target.
    pub created_at: Wall,
    /// Whether the agent has reported on the target since the manager began tracking this pair.
    pub reported: bool,
    /// When probing began with the current settings or when the manager started, whichever is
    /// later.
    pub started_at: Wall,
    /// The start time of the latest probe that showed whether the target is up or down.
    pub usable_at: Option<Wall>,
    /// Whether the agent skipped the latest probe because its host was out of resources.
    pub is_skipped: bool,
    /// Whether this agent-target pair is queued for the next evaluation round.
    pub is_dirty: bool,
    /// When to next check if the latest result has become too old to use.
    pub stale_timer_at: Option<Wall>,
    pub(super) wrong_answers: WrongAnswers,
    pub recent: RecentLatencies,
    /// The end of the target's latest pause, which is [`Wall::LAST`] while it lasts, and zero if
    /// there has been none.
    ///
    /// A row starts from scratch when its target is paused or resumed, and ignores earlier results.
    /// Those still arrive from the stored history, and from an agent that was disconnected. A move
    /// to another group and a new address counts as the end of a pause.
    pub resumed_at: Wall,
    pub has_alerts_off: bool,
    pub outage_after: Option<Duration>,
    pub role: Role,
}

/// What an agent is to one of its targets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Role {
    /// The agent only votes on the target's state.
    #[default]
    Viewpoint,
    /// The agent stands for a site, which has a problem of its own if it can't reach the target.
    Site,
    /// The same, and the fleet file assigns the target to it by name.
    NamedSite,
}

times!(LiveRow: timeline, present, backlog_from, overtaking_streak, former_causes, before_pause,
    last_run, last_seen, last_success_at, created_at,
    last_failure_at, failure_streaks, last_slow_at, started_at, usable_at, resumed_at, trust, own_address, reached_at, wrong_answers,
    reported_failures;
    agent, target, former_address, pending_edit, last, earlier_failure, certificate, rotation,
    resolved, note, reported, is_skipped, is_dirty, stale_timer_at, recent, has_alerts_off, outage_after, role);

impl LiveRow {
    pub fn new(agent: Name, watched: MonitoredTarget, now: Wall) -> LiveRow {
        let window = Span::starting_at(now);
        let timeline = RowTimeline::new(window, watched.rules, Some(now));
        let target = watched.target;
        LiveRow { agent, target, timeline, created_at: now, started_at: now, ..LiveRow::default() }
    }

    /// Applies new settings from the fleet file, keeping the results so far.
    pub fn reconfigured(mut self, watched: MonitoredTarget) -> LiveRow {
        let stale_at = self.stale_at();
        let is_lengthened = watched.target.interval > self.target.interval;
        for timeline in self.timelines() {
            if is_lengthened && timeline.is_expired {
                timeline.mark_stale(stale_at);
            }
            timeline.rules = watched.rules.clone();
            // Keep the longer of the old and new intervals until the agent reports that it uses the
            // new one.
            timeline.interval = timeline.interval.max(watched.target.interval);
        }
        if !watched.target.may_use_tls() {
            self.forget_certificate();
        } else if watched.target != self.target {
            self.rotation.restart();
        }
        let previous = std::mem::replace(&mut self.target, watched.target);
        let probed = self.former_address.take().map_or(previous.address, |address| *address);
        self.set_former_address((probed != self.target.address).then_some(&probed));
        self
    }

    /// Returns `address` if the target has moved away from it.
    pub fn as_former<'a>(&self, address: &'a HostPort) -> Option<&'a HostPort> {
        (self.trust.moved_at.is_some() && *address != self.target.address).then_some(address)
    }

    /// Records whether the most recent result is from a `former` address, before it is applied.
    pub fn set_former_address(&mut self, former: Option<&HostPort>) {
        if let Some(address) = former {
            self.former_address = Some(Box::new(address.clone()));
            self.last = None;
            self.mark_changed();
        } else if self.former_address.take().is_some() {
            self.timelines().for_each(RowTimeline::forget_success);
        }
    }

    /// Returns whether the target had its present address at the time `at`.
    pub fn had_moved_by(&self, at: Wall) -> bool {
        self.trust.moved_at <= Some(at)
    }

    /// Looks for an edit of the check that the agent was known to probe at the time `probed_at`.
    pub fn find_pending_edit(&mut self, catalogue: &Catalogue, probed_at: Wall) {
        let at = self.pending_edit.map_or(probed_at, |edit| edit.offset_by(-1));
        self.pending_edit =
            catalogue.listed(&self.target.name).and_then(|it| it.check_replaced_after(at));
        self.last.take_if(|_| self.pending_edit.is_some());
    }

    /// Follows the check of the agent's results, and returns whether one at the time `at` should be applied.
    /// `configured_since` is when the agent connected, if it has confirmed its configuration.
    pub fn follow_check(&mut self, at: Wall, configured_since: Option<Wall>) -> bool {
        if configured_since.is_some_and(|since| since <= at) {
            self.confirm_edit_by(at);
        }
        self.pending_edit.is_none_or(|edit| at < edit)
    }

    fn confirm_edit_by(&mut self, at: Wall) {
        if self.pending_edit.take_if(|edit| *edit <= at).is_some() {
            self.timelines().for_each(RowTimeline::forget_success);
        }
    }

    /// Follows the address and check of the agent's results, and returns whether `update` is about
    /// those that the target had at the time `at`.
    pub fn follow_address(
        &mut self,
        at: Wall,
        update: &RowUpdate<'_>,
        matcher: &Matcher,
        configured_since: Option<Wall>,
    ) -> bool {
        let mut is_current_check = true;
        let former = match update {
            RowUpdate::Timeline(RowRecord::Began { resumed: false, .. }, _) => {
                self.confirm_edit_by(at.offset_by(MAX_CLOCK_SKEW_MS));
                return true;
            }
            RowUpdate::Timeline(RowRecord::Result { .. }, sample) => {
                is_current_check = self.follow_check(at, configured_since);
                let name = sample.map_or(&self.target.name, |sample| &sample.target);
                matcher.address(name).and_then(|address| self.as_former(address))
            }
            // This claims nothing about any address, and explains why the row is unknown.
            RowUpdate::Timeline(RowRecord::Unknown, _) => None,
            _ => return true,
        };
        if self.present.is_none() {
            self.set_former_address(former);
        }
        is_current_check && (former.is_none() || !self.had_moved_by(at))
    }

    pub fn is_paused(&self) -> bool {
        self.resumed_at == Wall::LAST
    }

    /// Returns whether something that the agent saw at `at` is from before the end of a pause.
    pub fn ignores(&self, at: Wall) -> bool {
        at < self.resumed_at.before(RESUME_TOLERANCE)
    }

    /// Returns the timeline to display. While the agent is delivering a backlog, this is a
    /// provisional timeline that already includes its latest results. Otherwise it is the timeline
    /// built from its records.
    pub fn current(&self) -> &RowTimeline {
        self.present.as_deref().unwrap_or(&self.timeline)
    }

    /// Returns whether the latest result was too old to use in the last evaluation round.
    pub fn is_stale(&self) -> bool {
        self.current().is_expired
    }

    fn timelines(&mut self) -> impl Iterator<Item = &mut RowTimeline> {
        [&mut self.timeline].into_iter().chain(self.present.as_deref_mut())
    }

    /// Applies what one of the agent's records shows about the target. `at` is the record's time on
    /// the manager's clock.
    pub fn apply(&mut self, at: Wall, update: RowUpdate<'_>, now: Wall) {
        match update {
            RowUpdate::Note(note) => {
                self.note = (!note.caveat.is_empty()).then(|| note.caveat.into());
                if self.own_address.apply_note(note) {
                    self.mark_changed();
                }
            }
            RowUpdate::Timeline(record, _) if self.ignores(at) => {
                let earlier = self.before_pause.get_or_insert_with(|| {
                    let mut timeline =
                        RowTimeline::new(Span::ALL, self.timeline.rules.clone(), None);
                    timeline.interval = self.timeline.interval;
                    Box::new(timeline)
                });
                earlier.apply_record(at.min(now), record);
                earlier.keep_latest(CHANGES_MAX);
                self.mark_changed();
            }
            _ if self.ignores(at) => {}
            RowUpdate::Timeline(record, sample) => {
                self.apply_record(at.min(now), record);
                if matches!(record, RowRecord::Result { .. }) {
                    self.count_answer(at.min(now), sample);
                }
                if let Some(sample) = sample {
                    self.apply_sample(at.min(now), sample);
                }
            }
            RowUpdate::CheckIn { run, .. } => self.last_run = Some(run),
            RowUpdate::Trace(_) | RowUpdate::Summarised(_) => {}
        }
    }

    fn apply_record(&mut self, at: Wall, record: RowRecord) {
        if matches!(record, RowRecord::Began { .. }) {
            self.note = None;
        }
        if self.own_address.apply_record(at, record) {
            self.mark_changed();
        }
        self.timeline.apply_record(at, record);
        self.timeline.keep_latest(CHANGES_MAX);
        if self.present.is_none() && matches!(record, RowRecord::Result { .. } | RowRecord::Unknown)
        {
            self.mark_seen(at, matches!(record, RowRecord::Result { answered_us: Some(_), .. }));
        }
        match record {
            RowRecord::Began { resumed: false, .. } => self.started_at = self.started_at.max(at),
            RowRecord::Result { .. } | RowRecord::Unknown => self.is_skipped = false,
            RowRecord::Began { .. } | RowRecord::Ended => {}
        }
        if let RowRecord::Result { answered_us, .. } = record {
            self.usable_at = Some(at);
            self.reached_at = self.reached_at.or(answered_us.map(|_| at));
            self.recent.push(answered_us);
            self.follow_streak(at, answered_us.is_some());
            if answered_us.is_none() {
                self.last_failure_at = self.last_failure_at.max(Some(at));
            } else if self.timeline.is_last_result_slow() {
                self.last_slow_at = Some(at);
            }
        }
    }

    fn follow_streak(&mut self, at: Wall, is_success: bool) {
        match self.failure_streaks.last_mut().filter(|streak| streak.is_ongoing()) {
            Some(streak) if is_success => streak.until = at,
            None if !is_success => {
                self.failure_streaks.push(Span { from: at, until: Wall::LAST });
                keep_latest(&mut self.failure_streaks, STREAKS_MAX);
            }
            _ => {}
        }
    }

    pub fn mark_changed(&mut self) {
        for timeline in self.timelines() {
            timeline.changed = true;
        }
    }

    fn mark_seen(&mut self, at: Wall, ok: bool) {
        self.last_seen = self.last_seen.max(Some(at));
        if self.is_stale() {
            // The start of the stale period depends on `last_seen`.
            self.mark_changed();
        }
        if ok {
            self.last_success_at = self.last_success_at.max(Some(at));
        }
    }

    /// Stores the certificate from `sample`, and the scope of the probed address (such as private
    /// or public). Also stores the sample's latency and error, unless the agent has already
    /// reported a newer result.
    fn apply_sample(&mut self, at: Wall, sample: &Sample) {
        if let Some(addr) = &sample.addr {
            // The address decides whether an outage of the line excuses the target's outages.
            if self.resolved.replace(addr.ip()) != Some(addr.ip()) && self.current().has_failed() {
                self.mark_changed();
            }
        }
        self.apply_certificate(at, sample);
        self.keep_reported_failure(at, sample);
        if self.present.is_none() {
            let failure = sample.failure.as_ref().map(|failure| (failure.why, &*failure.text));
            self.set_last(RowResult::new(sample.at, sample.us, failure));
        }
    }

    fn keep_reported_failure(&mut self, at: Wall, sample: &Sample) {
        let (Some(failure), Some(streak)) = (&sample.failure, self.failure_streaks.last()) else {
            return;
        };
        let is_reported = self.target.kind.is_heartbeat() && failure.why == FailureKind::Mismatch;
        if is_reported && self.reported_failure(*streak).is_none() {
            self.reported_failures.push(ReportedFailure { at, text: failure.text.as_str().into() });
            keep_latest(&mut self.reported_failures, CHANGES_MAX / 2);
        }
    }

    /// Returns the failure that a job has reported during `outage`, unless it has only missed its deadline.
    pub fn reported_failure(&self, outage: Span) -> Option<&str> {
        let failure = self.reported_failures.iter().find(|failure| outage.contains(failure.at))?;
        Some(&failure.text)
    }

    /// Updates the certificate. A sample omits it if it is the same as the previous one.
    fn apply_certificate(&mut self, at: Wall, sample: &Sample) {
        let presented = sample.tls.as_ref().map(|tls| tls.certificate.as_ref());
        let is_plain = sample.succeeded_without_tls() && !self.target.script.has_tls();
        if is_plain || presented == Some(None) {
            self.trust.record_result(sample, at);
            return self.forget_certificate();
        }
        if let (Some(known), Some(new)) = (self.certificate.as_deref(), presented.flatten()) {
            self.rotation.record(known, new, sample.at);
        }
        if let Some(certificate) = presented.flatten() {
            self.trust.record_shown(certificate, at);
        }
        if self.trust.record_result(sample, at) {
            self.mark_changed();
        }
        let standing = self.rotation.standing(sample.at).or(presented.flatten());
        if let Some(new) = standing.filter(|new| Some(*new) != self.certificate.as_deref()) {
            self.trust.record_standing(new, at);
            self.certificate = Some(Box::new(new.clone()));
            self.mark_changed();
        }
    }

    fn forget_certificate(&mut self) {
        self.rotation = Rotation::default();
        if self.certificate.take().is_some() {
            self.mark_changed();
        }
    }

    /// Applies a target's latest result, which the agent sent separately from its stream of
    /// records.
    ///
    /// `began` is when the current series of successes or failures started. For a series of
    /// failures, one failure is counted per probe interval since `began`, skipping intervals that
    /// were already counted. `manager_time` converts the agent's timestamps to the manager's clock.
    /// If `is_behind` is set, the result is provisional until the agent has delivered its backlog.
    pub fn apply_latest_result(
        &mut self,
        result: RowResult,
        began: Wall,
        manager_time: impl Fn(Wall) -> Wall,
        is_behind: bool,
    ) {
        let probed_at = manager_time(result.at);
        if self.ignores(probed_at) {
            return;
        }
        let is_success = result.why.is_none();
        self.reported = true;
        let from = manager_time(began);
        let streak = if is_success {
            Span { from: self.overtaking_streak.map_or(from, |known| known.from), until: from }
        } else {
            Span { from, until: Wall::LAST }
        };
        self.overtaking_streak = is_behind.then_some(streak);

        // Treat the result as a duplicate of the last one only if both the timestamp and the
        // outcome (success or failure) match. The timestamp alone isn't enough, because different
        // results share one if the agent's clock has stopped.
        let has_same_time = self.last.as_ref().is_some_and(|last| last.at == result.at);
        if has_same_time && self.last_probe_succeeded() == is_success {
            self.mark_seen(probed_at, false);
            return;
        }

        let interval = self.target.interval;
        let (new_results, since) = match &self.last {
            Some(last) if (began..result.at).contains(&last.at) => {
                (count_intervals(result.at.since(last.at), interval), result.at)
            }
            // Estimate the number of results: one at `began`, plus one for each probe interval that
            // has passed since then.
            _ => (count_intervals(result.at.since(began), interval).saturating_add(1), began),
        };
        let streak = Streak {
            answered_us: is_success.then_some(result.us),
            packets: None,
            // Let a series of successes count as only one result towards a state change. Only the
            // last latency is known, so the others may or may not have been slow.
            count: if is_success { 1 } else { new_results.max(1) },
            since: manager_time(since),
        };

        if is_behind && self.present.is_none() {
            self.present = Some(Box::new(self.timeline.clone()));
            self.backlog_from = self.timeline.last;
        }
        let timeline = self.present.as_deref_mut().unwrap_or(&mut self.timeline);
        match result.why {
            Some(why) if why.is_agent_side() => timeline.record_unknown(probed_at),
            _ => timeline.apply_streak(streak, probed_at),
        }
        timeline.keep_latest(CHANGES_MAX);
        self.mark_seen(probed_at, is_success);
        self.set_last(result);
        if self.last_probe_failed() {
            self.last_failure_at = self.last_failure_at.max(Some(probed_at));
        }
    }

    fn set_last(&mut self, result: RowResult) {
        let was_waiting = self.is_waiting();
        if self.last_probe_failed() {
            self.earlier_failure = self.last.take().map(Box::new);
        }
        let is_current = self.former_address.is_none() && self.pending_edit.is_none();
        self.last = is_current.then_some(result);
        // Force a re-evaluation when a heartbeat target starts or stops waiting for its job's first
        // check-in. The target's state can be unknown both before and after, so the timeline alone
        // may not reveal the change.
        if self.is_waiting() != was_waiting {
            self.mark_changed();
        }
    }

    /// Returns whether the target is a heartbeat that is still waiting for its job's first
    /// check-in, according to the latest result.
    pub fn is_waiting(&self) -> bool {
        self.last.as_ref().is_some_and(|last| last.detail == Some(FailureDetail::Waiting))
    }

    /// Discards the provisional timeline, which showed the agent's latest results while its backlog
    /// was still arriving. If the backlog had no result for this target, the provisional timeline
    /// becomes the permanent one instead.
    pub fn caught_up(&mut self) {
        self.overtaking_streak = None;
        if let Some(present) = self.present.take() {
            self.backlog_from = None;
            self.timeline.is_expired = present.is_expired;
            if self.timeline.last.is_none() {
                self.timeline = *present;
            }
            self.timeline.changed = true;
        }
    }

    /// Returns the scope (such as private or public) of the target's address, or `None` if its host
    /// name has not been resolved yet.
    pub fn scope(&self) -> Option<AddressScope> {
        Some(AddressScope::classify(self.address()?, |_| false))
    }

    /// Returns whether the target's address is known to be public.
    pub fn is_public(&self) -> bool {
        self.scope() == Some(AddressScope::Public)
    }

    /// Returns the address at which the agent last probed the target, if that is known.
    pub fn address(&self) -> Option<IpAddr> {
        self.target.address.literal().map(|addr| addr.ip()).or(self.resolved)
    }

    /// Returns whether the latest probe succeeded.
    pub fn last_probe_succeeded(&self) -> bool {
        self.last.as_ref().is_some_and(|last| last.why.is_none())
    }

    /// Returns whether the latest probe failed because of the target rather than the agent.
    pub fn last_probe_failed(&self) -> bool {
        self.failure().is_some_and(|why| !why.is_agent_side())
    }

    /// Returns how the latest probe failed, if it did.
    pub fn failure(&self) -> Option<FailureKind> {
        self.last.as_ref()?.why
    }

    /// Returns the error message of the latest probe, or the reason why it was skipped.
    pub fn status_text(&self) -> Box<str> {
        if self.is_skipped && self.is_stale() {
            return format!("agent {}: {}", self.agent, Blindness::Exhausted.description()).into();
        }
        self.last.as_ref().map_or_default(|last| last.text.clone())
    }

    /// Returns whether the latest probe got no response, regardless of whether the agent blamed the
    /// target or its own network.
    pub fn is_unresponsive(&self) -> bool {
        self.last.as_ref().is_some_and(|last| {
            matches!(last.why, Some(FailureKind::Timeout | FailureKind::Unreachable))
                || last.detail == Some(FailureDetail::NoNetwork)
        })
    }

    /// Classifies the outcome of the latest probe, ignoring a result that is stale. `state` is the
    /// target's state as this agent sees it.
    pub fn latest_probe(&self, state: State) -> LatestProbe {
        let is_stale = state == State::Stale || self.is_stale();
        let Some(last) = self.last.as_ref().filter(|_| !is_stale) else {
            return if self.is_skipped { LatestProbe::Skipped } else { LatestProbe::Missing };
        };
        match last.detail {
            Some(FailureDetail::NoNetwork) => LatestProbe::NoNetwork,
            Some(FailureDetail::Unresolved) => LatestProbe::Unresolved,
            _ if last.why.is_some_and(FailureKind::is_agent_side) => LatestProbe::OwnError,
            _ => LatestProbe::Usable,
        }
    }

    /// Returns the latest error without its leading "connect to HOST: ", so that targets with the
    /// same error can be grouped.
    pub fn own_error(&self) -> Option<&str> {
        let text = &*self.last.as_ref()?.text;
        let host = self.target.address.host.to_string();
        let error = FailureDetail::without_operation(text, &host);
        (!error.is_empty()).then_some(error)
    }

    /// Returns the state to save across a restart, or `None` if no state has been determined yet.
    pub fn saved_state(&self) -> Option<RowState> {
        let (verdict, since) = self.current().decided()?;
        let interval = self.timeline.interval;
        let interval_ms = (interval != self.target.interval).then(|| millis(interval));
        Some(RowState { target: self.target.name.clone(), verdict, since, interval_ms })
    }

    /// Prepares this agent-target pair for a full re-evaluation by marking its timelines as
    /// changed. Also resets `is_dirty` and `stale_timer_at`, so that the pair can be queued for
    /// evaluation again, and can get a new timer for when its latest result becomes too old to use.
    pub fn invalidate(&mut self) {
        self.mark_changed();
        self.is_dirty = false;
        self.stale_timer_at = None;
    }

    /// Returns when this agent's latest result for the target becomes too old to use, unless
    /// another result arrives first.
    pub fn stale_at(&self) -> Wall {
        let Some(seen) = self.last_seen else { return self.created_at };
        let mut interval = self.current().validity();
        // A result from before the manager's start may also be from before the current interval.
        if seen >= self.created_at {
            interval = interval.max(self.target.interval);
        }
        seen.after(stale_after(interval) + Duration::from_millis(1))
    }

    /// Returns the time at which the latest result will be too old to use, and notes that a timer
    /// is set for that time. The caller must add the timer to the queue.
    ///
    /// Returns `None` if the result is already too old, or if an existing timer will fire by then.
    pub fn arm_stale_timer(&mut self, now: Wall) -> Option<Wall> {
        let stale_at = self.stale_at();
        let has_timer = self.stale_timer_at.is_some_and(|at| now < at && at <= stale_at);
        if stale_at <= now || has_timer {
            return None;
        }
        self.stale_timer_at = Some(stale_at);
        Some(stale_at)
    }

    /// Returns the timeline as of `now` if it may have changed since the last call, and clears the
    /// change flag.
    pub fn take_changed_timeline(&mut self, now: Wall) -> Option<Timeline> {
        let stale_at = self.stale_at();
        let is_stale = stale_at <= now;
        let timeline = self.present.as_deref_mut().unwrap_or(&mut self.timeline);
        if !timeline.take_changed(is_stale) {
            return None;
        }
        let mut timeline = timeline.clone();
        let moved_at = self.former_address.as_ref().and(self.trust.moved_at);
        if let Some(at) = moved_at.or(self.pending_edit).filter(|at| *at < stale_at) {
            timeline.record_unknown(timeline.last.map_or(at, |last| last.max(at)));
        }
        if is_stale {
            timeline.mark_stale(stale_at);
        }
        Some(timeline.finish())
    }

    /// Returns when `state` began. For `Stale`, this is the time of the last result. For `Unknown`,
    /// it is always `None`.
    pub fn since(&self, state: State, timeline: &Timeline) -> Option<Wall> {
        match state {
            State::Stale => self.last_seen,
            State::Unknown => None,
            State::Unreachable => timeline.changes.last().map(|(at, _)| *at),
            _ => timeline.latest().map(|(_, since)| since),
        }
    }
}

/// Returns `elapsed` divided by `interval`, rounded to the nearest integer to allow for jitter in
/// probe times.
fn count_intervals(elapsed: Duration, interval: Duration) -> u32 {
    let interval_ms = millis(interval);
    let count = millis(elapsed).saturating_add(interval_ms / 2) / interval_ms.max(1);
    u32::try_from(count).unwrap_or(u32::MAX)
}

/// Returns the most recent result of any of the agent-target pairs in `rows`.
pub fn latest_result<'r>(rows: &[&'r LiveRow]) -> Option<&'r RowResult> {
    rows.iter().filter_map(|row| row.last.as_ref()).max_by_key(|last| last.at)
}

/// Returns the most recent failure of any of `rows`. It explains why they are down even after a
/// first success, which is not yet a recovery.
pub fn latest_failure<'r>(rows: &[&'r LiveRow]) -> Option<&'r RowResult> {
    let failures = rows.iter().filter_map(|row| {
        row.last.as_ref().filter(|last| last.why.is_some()).or(row.earlier_failure.as_deref())
    });
    failures.max_by_key(|failure| failure.at)
}
