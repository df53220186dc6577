//! The state of one agent: its connection, its stream of records, and its uplink.

use std::sync::Arc;
use std::time::Duration;

use super::link_state::LinkState;
use super::origin::Origin;
use super::site_alerts::SiteAlerts;
use super::site_history::SiteHistory;
use crate::base::units::Cidr;
use crate::fleet::{AgentNames, Catalogue, Fleet, FleetAgent, Matcher};
use crate::link::protocol::{KEEPALIVE_INTERVAL_S, TargetNow};
use crate::manager::board::announced::Announced;
use crate::manager::board::rows::{LiveRow, RowResult, Rows};
use crate::manager::board::stops::Stops;
use crate::manager::evaluate::blindness::Blindness;
use crate::manager::evaluate::layout::{AgentNo, RowNo};
use crate::manager::evaluate::record_router::RecordRouter;
use crate::manager::evaluate::site::{Anchors, Away, Connectivity, offline_since};
use crate::manager::gate::{self, Facts, Hold};
use crate::manager::silences::Cause;
use crate::model::alert::{Change, Condition, Subject, TimedCondition};
use crate::model::maintenance::Span;
use crate::model::record::{Body, Record, SkipReason};
use crate::model::symptom::SymptomSettings;
use crate::model::{Epoch, Name, PathState, Versioned, Wall};

/// An agent that has sent nothing for this long has missed a keepalive.
const OVERDUE_AFTER: Duration = Duration::from_secs(KEEPALIVE_INTERVAL_S + 3);
/// The longest time to delay announcing a reconnection. The delay gives the agent's backlog of
/// records a chance to reveal why it was disconnected.
pub(super) const CAUSE_WITHIN: Duration = Duration::from_secs(15);

/// The state of an agent, excluding its results for individual targets.
#[derive(Debug, Default)]
pub struct LiveAgent {
    pub no: AgentNo,
    pub name: Name,
    pub groups: Vec<Name>,
    /// The reason why one of the agent's groups is muted, or `None` if none of them is.
    pub muted: Option<Cause>,
    pub link: Option<LinkState>,
    /// The last contact before the manager started, until the agent has connected again.
    pub(super) earlier_contact: Option<Wall>,
    pub announced: Announced,
    /// Determines which target each of the agent's records belongs to.
    pub matcher: Matcher,
    router: RecordRouter,
    /// The position of the most recently received record.
    pub newest: Option<(Epoch, u64)>,
    /// The position of the last record that the agent's latest results reflect, until that record
    /// has arrived. It can be later than [`LinkState::backlog_end`].
    pub awaited_record: Option<(Epoch, u64)>,
    /// The position of the last record whose outages are all recorded, as of the last save.
    pub(super) evaluated: Option<(Epoch, u64)>,
    /// The period of the later records. Only the first evaluation after a restart uses it.
    pub unevaluated: Option<Span>,
    /// When the agent's uplink went down, while it is down.
    pub uplink_down: Option<Wall>,
    /// Whether the agent had anchors when `uplink_down` was last updated.
    has_anchors: bool,
    /// Whether the agent has reported a probe result or a skipped probe since it was last
    /// disconnected.
    pub has_delivered: bool,
    /// When the agent's most recent result arrived.
    pub result_at: Option<Wall>,
    /// The most recent time at which the agent reconnected, its uplink recovered, or the manager
    /// woke from sleep.
    pub resumed_at: Wall,
    /// The downtime from which an outage is announced, if the user has chosen one.
    pub outage_after: Option<Duration>,
    /// The agent's own `urgent` key.
    pub urgent: Option<bool>,
    /// The networks of the main line over time.
    pub main_line: Versioned<Vec<Cidr>>,
    pub symptoms: SymptomSettings,
    pub note: Option<String>,
    pub history: SiteHistory,
    pub site: SiteAlerts,
    /// The gate's hold on the announced problem, if that may have a cause elsewhere.
    pub hold: Option<Hold>,
}

times!(LiveAgent: link, earlier_contact, announced, uplink_down, result_at, resumed_at, history, site,
    hold; no, name, groups, muted, matcher, router, newest, awaited_record, evaluated, unevaluated, has_anchors, has_delivered,
    outage_after, urgent, main_line, symptoms, note);

impl LiveAgent {
    /// Adapts the agent to a new fleet, in which it has the index `no`.
    pub(super) fn reconfigure(
        &mut self,
        no: AgentNo,
        entry: &FleetAgent,
        fleet: &Fleet,
        catalogue: &Arc<Catalogue>,
    ) {
        self.name.clone_from(&entry.name);
        self.urgent = entry.urgent;
        self.outage_after = fleet.outage_after(entry.outage_after);
        self.main_line = catalogue.main_line(&self.name);
        self.symptoms = entry.line_settings().symptoms;
        self.note.clone_from(&entry.note);
        self.no = no;
        self.groups = fleet.groups_of(&self.name);
        self.history.mark_dirty();
        self.router.set_anchors(catalogue, &self.name);
        self.matcher.set_catalogue(catalogue, AgentNames::only(&self.name));
    }

    /// Applies the agent's latest result for each target, as of its record `seq`.
    pub fn apply_latest_results(
        &mut self,
        rows: &mut Rows,
        epoch: Epoch,
        seq: u64,
        entries: &[TargetNow],
        now: Wall,
    ) {
        let is_behind = match self.newest {
            Some((newest_epoch, newest)) if newest_epoch == epoch && newest > seq => return,
            newest => newest != Some((epoch, seq)),
        };
        self.awaited_record = is_behind.then_some((epoch, seq));
        let has_restarted = self.newest.is_none_or(|(newest_epoch, _)| newest_epoch != epoch);
        let manager_time = self.clock(now);
        let configured_since = rows.configured_since[self.no];
        for entry in entries {
            let target = self.matcher.target_at(&entry.target, &entry.address, now);
            let Some(row) = target
                .filter(|target| !target.is_foreign_address(&entry.address, now))
                .and_then(|target| rows.layout().row(self.no, &target.label))
            else {
                continue;
            };
            let failure = entry.failure.as_ref().map(|(why, text)| (*why, &**text));
            let latest = RowResult::new(entry.at, entry.us, failure);
            rows.update(row, |row| {
                let former = row.as_former(&entry.address);
                row.set_former_address(former);
                if former.is_some() && row.had_moved_by(manager_time(entry.at)) {
                    // The record that names this address may be older than those that a restart replays.
                    self.matcher.set_address(&entry.target, &entry.address, None);
                } else if row.follow_check(manager_time(entry.at), configured_since) {
                    row.apply_latest_result(latest, entry.since, &manager_time, is_behind);
                }
                if has_restarted {
                    // A new run doesn't know when a state began before its start.
                    row.backlog_from = None;
                }
            });
        }
    }

    /// Applies one of the agent's records to its site and rows. Returns the row of a result, unless that is
    /// part of a backlog and newer results have already arrived.
    pub(super) fn apply_record(
        &mut self,
        rows: &mut Rows,
        epoch: Epoch,
        record: &Record,
        manager_time: &mut dyn FnMut(Wall) -> Wall,
        now: Wall,
    ) -> Option<RowNo> {
        let at = manager_time(record.at);
        self.history.apply_record(epoch, record, at);
        self.track_unevaluated(epoch, record.seq, at.min(now));
        self.newest = Some((epoch, record.seq));
        self.matcher.observe(epoch, record, at, &mut |_, _| None);
        let link = self.link.as_ref().filter(|link| link.connected);
        let connected_at = link.map_or(Wall(0), |link| link.since);
        let row = rows.apply_record(
            (self.no, connected_at),
            &mut self.router,
            &self.matcher,
            record,
            manager_time,
            now,
        );

        let Some((awaited_epoch, awaited_seq)) = self.awaited_record else { return row };
        if awaited_epoch == epoch && record.seq >= awaited_seq {
            self.awaited_record = None;
            rows.update_agent(self.no, LiveRow::caught_up);
        }
        None
    }

    /// Extends [`LiveAgent::unevaluated`] by the next record if that follows the last evaluated one.
    fn track_unevaluated(&mut self, epoch: Epoch, seq: u64, at: Wall) {
        let is_new = self.evaluated.is_none_or(|(last_epoch, last_seq)| {
            if epoch == last_epoch {
                return seq > last_seq;
            }
            self.unevaluated.is_some() || self.newest.is_some_and(|(of, _)| of == last_epoch)
        });
        if is_new {
            let span = self.unevaluated.get_or_insert(Span { from: at, until: at });
            span.from = span.from.min(at.offset_by(-1));
            span.until = span.until.max(at.offset_by(1));
        }
    }

    /// Records that a record with this `body` has just arrived. `row` is that of a current result.
    ///
    /// The agent is delivering results if that is one, or a notice that a probe was skipped for lack of resources.
    pub fn record_arrival(&mut self, rows: &mut Rows, body: &Body, row: Option<RowNo>, now: Wall) {
        if let Some(row) = row {
            // A live record shows that the target is being probed right now, even if the agent's
            // clock is wrong.
            rows.mark_reported(row, self.is_connected().then_some(now));
        }
        match body {
            Body::Result(_) => self.result_at = Some(now),
            Body::Skip { target, why: SkipReason::Host, .. } => {
                let matched = self.matcher.target(target, now);
                if let Some(row) =
                    matched.and_then(|matched| rows.layout().row(self.no, &matched.label))
                {
                    rows.update(row, |row| row.is_skipped = true);
                }
            }
            _ => return,
        }
        self.has_delivered = true;
    }

    /// Updates the verdict on the agent's uplink from its anchors and what it has `reported`. See
    /// [`offline_since`].
    pub(super) fn refresh_uplink(&mut self, rows: &Rows, reported: Option<Connectivity>) {
        if self.link.as_ref().is_some_and(|link| link.is_outdated) {
            // No result could end an outage.
            self.uplink_down = None;
            return;
        }
        let anchors = rows.anchors(self.no);
        // Use the raw timelines, because `FleetTimelines::row` masks failures while the uplink is
        // down.
        let mut states = anchors.iter().map(|row| rows.timelines().measured[*row].state());
        let anchors = (!anchors.is_empty()).then(|| Anchors {
            is_any_responding: states.any(|state| state.responds()),
            down_since: rows.timelines().uplink_down(self.no),
        });
        // An outage that rested on anchors could never end once they are all paused or removed.
        if std::mem::replace(&mut self.has_anchors, anchors.is_some()) && anchors.is_none() {
            self.uplink_down = None;
        }
        self.uplink_down = offline_since(self.uplink_down, anchors, reported);
    }

    /// Returns whether the agent has its network, or `None` if that is unknown.
    /// A doubt counts once it is confirmed, and changes nothing while it is pending.
    pub(super) fn connectivity(&self) -> Option<Connectivity> {
        use Connectivity::{OfflineSince, Online};
        let link = self.link.as_ref()?;
        let reported = link.offline.map(Connectivity::from_wire);
        let doubt = link.path.and_then(|path| path.doubt);
        let (Some(doubt), None | Some(Online)) = (doubt, reported) else { return reported };
        let period = self.history.records.doubts().find(|period| period.started_at(doubt.since))?;
        let is_down = period.verdict(&self.history.doubts.verdicts)?;
        Some(if is_down { OfflineSince(period.span.from) } else { Online })
    }

    /// Returns whether the timelines of the agent's anchors show a change that has not been evaluated yet.
    pub(super) fn has_uplink_change(&self, rows: &Rows) -> bool {
        let is_down = rows.timelines().uplink_down(self.no).is_some();
        !rows.anchors(self.no).is_empty() && is_down != self.uplink_down.is_some()
    }

    /// Returns whether the agent is fine and has no new input, so that only time could change its state.
    pub(super) fn is_at_rest(&self, rows: &Rows) -> bool {
        self.history.is_settled()
            && !self.site.is_unsettled()
            && self.is_connected()
            && self.announced.is(Condition::Fine)
            && self.problems().next().is_none()
            && self.hold.is_none()
            && rows.timelines().uplink_down(self.no).is_none()
    }

    /// Iterates over the subjects of the agent's site that have an announced problem.
    pub fn problems(&self) -> impl Iterator<Item = Subject> {
        let subjects = [
            (self.announced.has_problem() || self.site.steadiness.has_problem())
                .then(|| Subject::Agent(self.name.clone())),
            self.site.line.has_problem().then(|| Subject::Line(self.name.clone())),
            self.site.backup.has_problem().then(|| Subject::Backup(self.name.clone())),
        ];
        subjects.into_iter().flatten()
    }

    /// Returns whether the agent is connected, and the manager has received all records that it wrote before.
    pub fn has_caught_up(&self, now: Wall) -> bool {
        let Some(link) = self.connected_link() else { return false };
        let Some((epoch, seq)) = link.backlog_end else { return true };
        match self.newest {
            Some((current, newest)) if current == epoch => newest >= seq,
            // The epoch can differ after its host is restored from a snapshot. Sequence numbers
            // from different epochs can't be compared, so fall back to a timeout.
            _ => link.to_fetch == 0 && now.since(link.since) >= CAUSE_WITHIN,
        }
    }

    /// Returns whether an outage of the site has been announced, or nothing at all.
    pub fn is_down(&self) -> bool {
        self.announced.0.is_none_or(|announced| announced.condition.is_site_outage())
    }

    /// Describes the agent's disconnection, which began at `since`.
    pub(super) fn away(&self, since: Wall) -> Away {
        Away {
            since,
            noticed_at: self.link.as_ref().map_or(since, |link| link.since),
            is_apart: self.origin().is_none_or(Origin::is_apart_from_manager),
        }
    }

    /// Returns the change to announce, if the agent's condition differs from the announced one.
    pub(super) fn announce(&mut self, stops: &Stops, now: Wall) -> Option<Change> {
        let change =
            self.announced.update(Subject::Agent(self.name.clone()), self.condition(stops, now))?;
        let was = change.was.condition;
        if was.is_site_outage() && !self.announced.is(was) {
            self.resumed_at = now;
            self.site.logged = Some(Span { from: change.was.since, until: now });
        }
        Some(change)
    }

    /// Returns the agent's condition, or `None` until the first connection attempt has finished.
    fn condition(&self, stops: &Stops, now: Wall) -> Option<TimedCondition> {
        let link = self.link.as_ref()?;
        if link.is_away() {
            return Some(Condition::Away.since(link.away_since(stops, now)?));
        }
        Some(match self.uplink_down {
            Some(since) => Condition::UplinkDown.since(since),
            None if link.problems().next().is_some() => Condition::Trouble.since(now),
            None if self.announced.is(Condition::UplinkDown)
                || self.announced.is(Condition::Trouble) =>
            {
                Condition::Fine.since(now)
            }
            None => Condition::Fine.since(link.since),
        })
    }

    /// Collects the facts about the agent for the gate.
    pub fn facts(&self, now: Wall) -> Facts {
        let Some(announced) = self.announced.0 else { return Facts::default() };
        let is_down = announced.condition.is_site_outage();
        let is_out =
            self.uplink_down.is_some() || self.link.as_ref().is_none_or(LinkState::is_away);
        let is_doubtful = announced.is_fine() && (is_out || self.site.is_overdue);
        let is = if announced.is_fine() { self.site.stable(announced) } else { announced };
        let down_since = is_down.then(|| self.site.down_since().unwrap_or(is.since));
        let mut facts =
            self.site.steadiness.facts(is, down_since, self.hold.is_some() || is_doubtful, now);
        facts.holds.extend(self.hold);
        facts.awaits_results = is_doubtful || is_down != is_out;
        facts.awaits_dns_since = self.may_await_dns(now).then_some(is.since);
        facts
    }

    /// Returns whether the gate keeps the announced problem from the alert receivers.
    pub fn is_alert_held(&self, now: Wall) -> bool {
        let down_since = self.site.down_since();
        self.hold.is_some()
            || (down_since.is_some() && self.site.steadiness.hold(down_since, now).is_some())
    }

    /// See [`gate::site::may_await_dns`].
    pub fn may_await_dns(&self, now: Wall) -> bool {
        let Some(since) = self.announced.since(Condition::Away) else { return false };
        self.link.as_ref().is_some_and(|link| link.dials_name)
            && self.site.vanished_alone_at.is_some_and(|at| self.away(since).coincides_with(at))
            && self.site.steadiness.series_since().is_none()
            && gate::site::may_await_dns(since, now)
    }

    /// Returns whether the agent counts as connected, but has missed a keepalive.
    pub fn is_overdue(&self, now: Wall) -> bool {
        let Some(link) = self.connected_link() else { return false };
        link.last_seen.is_some_and(|at| now.since(at.max(link.since)) >= OVERDUE_AFTER)
    }

    /// Returns whether the agent's only problem is that no name server responds.
    pub(super) fn has_only_unresolved_names(&self) -> bool {
        self.link.as_ref().is_some_and(|link| link.unresolved > 0 && link.problems().count() == 1)
    }

    /// Returns whether the manager is still waiting for results from a reconnected agent. This is
    /// the case if the agent has delivered no results since reconnecting, and at least one of its
    /// targets has an out-of-date result.
    pub(super) fn awaits_results(&self, rows: &Rows, now: Wall) -> bool {
        // Don't wait for results from an agent that has rejected its configuration. It is more
        // useful to report the rejection, which explains why the results are missing.
        self.connected_link().is_some_and(|link| link.rejected.is_none())
            && self.announced.is(Condition::Away)
            && !self.has_delivered
            && rows.probed_by(self.no).any(|row| row.stale_at() <= now)
    }

    /// Returns whether the problem that was last announced for this agent, such as a disconnection,
    /// already explains why the agent can't check a target.
    pub fn explains(&self, cause: Blindness) -> bool {
        let Some(announced) = self.announced.0 else { return false };
        let Some(link) = &self.link else { return false };
        if self.muted.is_some() {
            return false;
        }
        match announced.condition {
            Condition::Away => true,
            Condition::Trouble if link.is_outdated => true,
            Condition::UplinkDown => cause == Blindness::NoNetwork,
            // If the agent has a storage problem, that is the problem that was announced, because a
            // notification names only the most severe one. A storage problem doesn't explain why a
            // target can't be checked, so return `false` even if one of the agent's unannounced
            // problems would explain it.
            Condition::Trouble if !link.spool_error.is_empty() || link.unstored.is_some() => false,
            Condition::Trouble if link.rejected.is_some() => cause == Blindness::NoResults,
            Condition::Trouble if link.unresolved > 0 => cause == Blindness::NoNameServer,
            _ => false,
        }
    }

    /// Returns a function that converts the agent's timestamps to the manager's clock, capped at
    /// `now`.
    ///
    /// Small clock offsets are ignored, so that displayed times match those in the records.
    pub fn clock(&self, now: Wall) -> impl Fn(Wall) -> Wall + use<> {
        let ahead_ms = self.link.as_ref().and_then(LinkState::clock_skew_ms).unwrap_or(0);
        move |at| at.offset_by(ahead_ms.saturating_neg()).min(now)
    }

    pub fn connected_link(&self) -> Option<&LinkState> {
        self.link.as_ref().filter(|link| link.connected)
    }

    pub fn is_connected(&self) -> bool {
        self.connected_link().is_some()
    }

    pub fn is_built_in(&self) -> bool {
        self.name.names_built_in()
    }

    /// Returns whether the agent connects from outside the manager's network.
    pub fn is_outside(&self) -> bool {
        self.origin().is_some_and(Origin::is_outside)
    }

    /// Returns the state of its LAN and line that the agent last reported.
    pub fn path(&self) -> Option<PathState> {
        self.link.as_ref()?.path
    }

    pub(super) fn last_seen(&self) -> Option<Wall> {
        self.link.as_ref()?.last_seen
    }

    pub fn origin(&self) -> Option<Origin> {
        self.link.as_ref()?.origin
    }

    /// Returns whether two agents are at different locations, based on their sites and addresses.
    ///
    /// Agents that share a line can't be witnesses for each other. Groups count as well as addresses,
    /// because sites that connect through one VPN subnet would otherwise look like a single place.
    pub fn is_apart_from(&self, other: &LiveAgent) -> bool {
        let have_sites = !self.groups.is_empty() && !other.groups.is_empty();
        if have_sites && !self.groups.iter().any(|group| other.groups.contains(group)) {
            return true;
        }
        match (self.origin(), other.origin()) {
            (Some(ours), Some(theirs)) => ours.is_apart_from(theirs),
            (Some(remote), None) => other.is_built_in() && remote.is_apart_from_manager(),
            (None, Some(_)) => other.is_apart_from(self),
            (None, None) => false,
        }
    }
}
