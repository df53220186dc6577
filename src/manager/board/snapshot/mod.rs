//! Point-in-time copies of the monitoring state, for the displays and the `status` command.
//!
//! Targets are ordered by severity, with down targets first. Per-agent details are copied only for
//! the requested page of targets, which keeps snapshots of a large fleet cheap.

mod build;
mod notes;

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use super::LinkState;
use super::event::Event;
use crate::base::sort::CompactSort;
use crate::base::time_zone::Zone;
use crate::manager::evaluate::certificate::worst;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::packet_loss::{highest_loss, is_notable};
use crate::manager::evaluate::site::{CurrentLine, LineState};
use crate::manager::silences::Cause;
use crate::model::heartbeat::JobRun;
use crate::model::stats::{CompactLatency, Ratio, RecentStats};
use crate::model::symptom::Grade;
use crate::model::wording::{Concern, FailedPart, MANAGERS_SITE, SiteProblem, Status};
use crate::model::{Certificate, FailureKind, Name, TargetAddress, Wall};

/// How long an agent must be disconnected to count as lost. A shorter absence may be just a
/// restart.
pub const MIN_DISCONNECTED_TIME: Duration = Duration::from_secs(10);

/// The status of a target as seen by one agent.
#[derive(Debug, Clone, PartialEq)]
pub struct RowStatus {
    pub target: Name,
    /// The target's address as configured in the fleet file.
    pub address: TargetAddress,
    pub agent: Name,
    pub interval: Duration,
    /// The time within which a new target is expected to produce its first result.
    pub first_within: Duration,
    /// The target's state as this agent sees it. It is unknown while the agent's uplink is down.
    pub state: State,
    /// When the current state began, on the manager's clock. If the state is `Stale` (no recent
    /// results), this is when the last result arrived.
    pub since: Option<Wall>,
    /// Whether this agent sees the target repeatedly going down and coming back up.
    pub flapping: bool,
    /// The share of wrong answers or their server, and their error, if they make the target unstable. It is untrusted.
    pub wrong_answers: Option<String>,
    /// When the latest probe started, on the agent's clock.
    pub at: Option<Wall>,
    /// The duration of the latest probe in microseconds, whether or not it succeeded. Always `None`
    /// for a heartbeat check.
    pub us: Option<u64>,
    /// The kind of failure, or `None` if the latest probe succeeded.
    pub why: Option<FailureKind>,
    /// The error message of the latest probe. It is untrusted and must be escaped for display.
    pub text: Box<str>,
    /// The fraction of recent requests that were lost, or of connections that needed a retransmission.
    pub loss: Ratio,
    /// The same without the loss that the agent's line or LAN explains.
    pub own_loss: Ratio,
    /// Whether the state is slow because of that.
    pub is_lossy: bool,
    /// The most recent results, oldest first.
    pub recent: Vec<CompactLatency>,
    /// The TLS certificate that the target last presented.
    pub certificate: Option<Certificate>,
    /// A heartbeat's latest check-in, on the manager's clock.
    pub last_run: Option<JobRun>,
    /// When a heartbeat's next check-in is or was due, if that is known.
    pub next_due: Option<Wall>,
    /// Whether the state is unknown or stale because a site's internet or LAN is down.
    pub is_excused: bool,
    /// Whether the latest probe is recent, and has failed through no fault of the agent.
    pub is_failing: bool,
    /// The targets that may be why this one is unreachable. It is empty in any other state.
    pub dependencies: Vec<Dependency>,
    pub overall: OverallStatus,
}

/// A target on which another one depends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dependency {
    /// What people call it. It must be escaped for display.
    pub title: String,
    pub is_down: bool,
}

/// The state of a target, combined across all its agents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OverallStatus {
    pub state: State,
    /// When the target entered its current state, if known.
    ///
    /// For a state other than up, slow or down, each agent that reports the state may have entered
    /// it at a different time, and the latest of these times is used. For the stale state (no
    /// recent results), an agent's time is that of its last result. Screens date a lossy target from the start of its loss.
    pub since: Option<Wall>,
    pub flapping: bool,
    /// Whether the state is slow because the target loses packets.
    pub is_lossy: bool,
    /// Whether the target has `loss=0`.
    pub ignores_loss: bool,
    /// The highest [`RowStatus::own_loss`] that as many agents see as `down_when` asks for.
    pub own_loss: Ratio,
    /// Whether some agent often gets wrong answers between successes.
    pub has_wrong_answers: bool,
    pub muted: Option<Cause>,
    /// Whether the target has `alerts=false`, which mutes it as a silence does.
    pub has_alerts_off: bool,
    /// Whether the target's certificate expires soon or is invalid.
    pub cert_due: bool,
    /// Whether the target is responding overall, but is down for some agents.
    pub is_partly_down: bool,
    /// When the target went down for only some of its agents, or `None` if no such partial outage
    /// has been announced.
    pub partial_outage_since: Option<Wall>,
    /// Whether the state is unknown only because the target is a heartbeat check that is waiting
    /// for its first check-in.
    pub is_waiting: bool,
    /// Whether the state is unknown or stale because a site's internet or LAN is down.
    pub is_excused: bool,
    /// Whether any of its rows [is failing](RowStatus::is_failing).
    pub is_failing: bool,
    /// Whether the agents have been seeing different certificates for long enough to announce it.
    pub has_other_certificate: bool,
}

/// The status of an agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentStatus {
    pub name: Name,
    /// What people call the agent's site. It must be escaped for display.
    pub title: String,
    pub is_only_site: bool,
    /// Describes the outage of the manager's site, if that is why the agent is disconnected.
    pub managers_outage: Option<String>,
    /// The state of the connection, or `None` before the first attempt.
    pub link: Option<LinkState>,
    pub uplink_down: Option<Wall>,
    pub has_reported: bool,
    /// Whether the agent counts as lost: either its uplink is down, or it has been disconnected for
    /// at least [`MIN_DISCONNECTED_TIME`].
    pub is_lost: bool,
    /// The packet loss of the agent's line. If that is not measured, it is the fraction of the
    /// agent's recent connections that needed a retransmission.
    pub loss: Ratio,
    /// Descriptions of the targets that the agent can't check, with the reasons. They may contain
    /// untrusted text.
    pub blindness: Vec<String>,
    /// Whether the agent has no direct way to test its own network, because it has neither a router
    /// to ping nor targets that test its uplink. It then has to guess whether the network works.
    pub is_guessing: bool,
    /// Whether the agent uses its network, but has neither a far end nor anchors to test its line.
    pub is_line_unmonitored: bool,
    pub line: CurrentLine,
    /// The `note` in the agent's entry. It must be escaped for display.
    pub note: Option<String>,
    /// Whether one of the agent's groups is muted.
    pub is_muted: bool,
    pub is_in_maintenance: bool,
    /// Whether the agent has a problem that is not worth an alert yet, for example because of its
    /// `outage_after`.
    pub is_alert_held: bool,
    pub instability: Option<Instability>,
    /// Since when the site can't reach a target that others reach.
    pub lost_target_since: Option<Wall>,
    /// The grade of the open alert about the line, which outlasts mild symptoms.
    pub line_alert: Option<Grade>,
}

/// What is known of the repeated outages of a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Instability {
    /// The part of its network that they all blame, if there is one.
    pub part: Option<FailedPart>,
    pub last_failed_at: Wall,
}

/// A point-in-time copy of the state of targets and agents, with the number of targets in each
/// state.
#[derive(Debug, Clone)]
pub struct Snapshot {
    pub now: Wall,
    /// The time zone in which to display times. Defaults to the fleet's time zone.
    pub zone: Zone,
    /// The status of each agent-target pair, grouped by target. The problems with alerts come
    /// first, then the silenced ones, and then the other targets. Each part is ordered by state (down,
    /// unreachable, slow or flapping, stale, unknown, partly up, up) and then by name.
    pub rows: Vec<RowStatus>,
    /// The agents, in fleet file order.
    pub agents: Vec<AgentStatus>,
    /// The invited agents that have not joined yet, each paired with a flag that is true if its
    /// invitation is still valid. The caller fills this in after taking the snapshot.
    pub invited: Vec<(Name, bool)>,
    /// Since when and why the fleet file is rejected, if it is. The caller fills this in too.
    pub rejection: Option<(Wall, String)>,
    /// The most recent events, oldest first.
    pub events: Vec<Arc<Event>>,
    /// The number of targets that at least one agent probes.
    pub total: usize,
    /// The number of targets that no agent probes.
    pub unassigned: usize,
    /// The status of every target, even of those without `rows`.
    pub statuses: Vec<OverallStatus>,
}

/// The status of a target, combined across all its agents.
#[derive(Debug, Clone)]
pub struct TargetStatus<'a> {
    pub name: &'a Name,
    pub address: &'a TargetAddress,
    pub overall: OverallStatus,
    /// The duration of the latest probe in microseconds. Only agents that agree with the target's
    /// overall state are considered.
    pub last_us: Option<u64>,
    /// Why the latest probe failed, or `None` if the target is responding. Only agents that agree
    /// with the target's overall state are considered.
    pub why: Option<FailureKind>,
    pub text: &'a str,
    /// The target's certificate, or the worst one if its agents see several.
    pub certificate: Option<&'a Certificate>,
    /// Statistics over the recent results of all agents.
    pub latest: RecentStats,
    /// The highest packet loss that any agent sees. An average would hide a single bad connection.
    pub loss: Ratio,
    pub rows: Vec<&'a RowStatus>,
}

impl Deref for TargetStatus<'_> {
    type Target = OverallStatus;

    fn deref(&self) -> &OverallStatus {
        &self.overall
    }
}

impl OverallStatus {
    /// Returns whether a silence keeps back alerts that the target would otherwise cause.
    pub fn is_silenced(&self) -> bool {
        self.muted == Some(Cause::Silence)
    }

    pub fn concern(&self) -> Concern {
        match self.counted_as() {
            Status::Off | Status::Maintenance | Status::Paused => Concern::Nothing,
            Status::Up if !self.is_partly_down => Concern::Nothing,
            // A device that may be off may also come and go.
            _ if self.has_alerts_off && self.state.responds() => Concern::Nothing,
            _ if self.muted.is_some() => Concern::QuietProblem,
            _ => Concern::Problem,
        }
    }

    /// Returns whether something is wrong with the target, whether or not it is silenced.
    pub fn has_problem(&self) -> bool {
        self.concern() != Concern::Nothing
    }

    /// Returns the [status](Self::status) for counts and headlines, in which maintenance replaces it.
    pub fn counted_as(&self) -> Status {
        if self.muted == Some(Cause::Maintenance) { Status::Maintenance } else { self.status() }
    }

    /// Returns whether the target is paused. It is then also muted, and its state is unknown.
    pub fn is_paused(&self) -> bool {
        self.muted == Some(Cause::Paused)
    }

    /// Returns the loss of a target that responds, if screens point it out. It may be well below the target's limit.
    pub fn notable_loss(&self) -> Option<Ratio> {
        Some(self.own_loss)
            .filter(|loss| is_notable(*loss) && self.state.responds() && !self.ignores_loss)
    }

    pub fn is_unstable(&self) -> bool {
        self.flapping || self.has_wrong_answers
    }

    /// Returns the state as people are told it.
    pub fn status(&self) -> Status {
        match self.state {
            _ if self.is_paused() => Status::Paused,
            // Heavy loss causes short outages, which are no problem of their own.
            State::Slow if self.is_lossy => Status::Lossy,
            State::Up | State::Slow if self.is_unstable() => Status::Unstable,
            State::Up => Status::Up,
            State::Slow => Status::Slow,
            State::Down if self.has_alerts_off => Status::Off,
            State::Down => Status::Down,
            State::Unreachable => Status::Unreachable,
            State::Unknown if self.is_waiting => Status::Waiting,
            State::Stale | State::Unknown if self.is_excused => Status::Unreachable,
            State::Stale | State::Unknown if self.is_failing => Status::Failing,
            State::Stale | State::Unknown => Status::NotMeasured,
        }
    }

    /// Returns whether the target needs attention: it is flapping, down for some agents, or in any
    /// state other than up. Always returns `false` for a muted target.
    pub fn needs_attention(&self) -> bool {
        self.muted.is_none()
            && (self.state != State::Up || self.is_unstable() || self.is_partly_down)
    }
}

impl RowStatus {
    /// Returns the status that the target would have if only this agent probed it.
    pub fn own_status(&self) -> OverallStatus {
        OverallStatus {
            state: self.state,
            since: self.since,
            flapping: self.flapping,
            is_lossy: self.is_lossy,
            own_loss: self.own_loss,
            has_wrong_answers: self.wrong_answers.is_some(),
            is_excused: self.is_excused,
            is_failing: self.is_failing,
            is_partly_down: false,
            has_other_certificate: false,
            ..self.overall
        }
    }

    /// Returns statistics over this agent's recent results for the target.
    pub fn recent_stats(&self) -> RecentStats {
        recent_stats(&[self])
    }
}

/// Returns statistics over a target's recent results from all agents. Latency percentiles are
/// omitted for a kind of check that has no latency.
fn recent_stats(rows: &[&RowStatus]) -> RecentStats {
    let stats = RecentStats::from_results(rows.iter().flat_map(|row| &row.recent));
    if rows.iter().any(|row| row.address.kind.is_heartbeat()) {
        return RecentStats { p50_us: None, p95_us: None, ..stats };
    }
    stats
}

impl<'a> TargetStatus<'a> {
    /// Returns the most recently probed of the rows that are in the target's state.
    pub fn latest_row(&self) -> Option<&'a RowStatus> {
        self.rows.iter().copied().filter(|row| row.state == self.state).max_by_key(|row| row.at)
    }

    /// Returns the target's row for `agent`, if that probes it.
    pub fn row_of(&self, agent: &Name) -> Option<&'a RowStatus> {
        self.rows.iter().copied().find(|row| row.agent == *agent)
    }

    /// Combines the per-agent statuses of one target, or returns `None` if there are none.
    pub fn from_rows(rows: &'a [RowStatus]) -> Option<TargetStatus<'a>> {
        let rows = Vec::from_iter(rows);
        let RowStatus { target, address, overall, .. } = rows.first()?;
        let latest_row =
            rows.iter().filter(|row| row.state == overall.state).max_by_key(|row| row.at);
        // Don't show an error if the target's overall state is up or slow. In those states, a
        // failure of the latest probe is an isolated one.
        let failed_row = if overall.state.responds() { None } else { latest_row };
        Some(TargetStatus {
            name: target,
            address,
            overall: *overall,
            last_us: latest_row.and_then(|row| row.us),
            why: failed_row.and_then(|row| row.why),
            text: failed_row.map_or_default(|row| &*row.text),
            certificate: worst(rows.iter().filter_map(|row| row.certificate.as_ref())),
            latest: recent_stats(&rows),
            loss: highest_loss(rows.iter().map(|row| row.loss)),
            rows,
        })
    }
}

impl AgentStatus {
    pub fn is_connected(&self) -> bool {
        self.link.as_ref().is_some_and(|link| link.connected)
    }

    /// See [`LinkState::is_outdated`].
    pub fn is_outdated(&self) -> bool {
        self.link.as_ref().is_some_and(|link| link.is_outdated)
    }

    /// Returns the title for a sentence, or `None` if the site is the only one and nobody has named it.
    pub fn place(&self) -> Option<&str> {
        (!self.is_only_site || self.title != MANAGERS_SITE).then_some(&self.title)
    }

    /// Returns the title for a narrow column, in which the manager's unnamed site goes by its agent.
    pub fn short_title(&self) -> &str {
        if self.title == MANAGERS_SITE { self.name.as_str() } else { &self.title }
    }

    /// Returns whether the agent is the only one, and no group has made it a site.
    pub fn is_alone(&self) -> bool {
        self.is_only_site && self.short_title() == self.name.as_str()
    }

    /// Returns what is down at the site of a connected agent.
    pub fn outage(&self) -> Option<SiteProblem> {
        self.site_problem().map(|(problem, _)| problem).filter(|problem| problem.is_outage())
    }

    /// Returns whether the site is unstable through outages of its line alone.
    pub fn has_unstable_line(&self) -> bool {
        self.instability.is_some_and(|it| it.part == Some(FailedPart::Line))
    }

    /// Returns the worst problem of the agent's site, and when it began if that is known.
    pub fn site_problem(&self) -> Option<(SiteProblem, Option<Wall>)> {
        if self.is_outdated() {
            Some((SiteProblem::Outdated, None))
        } else if self.is_lost && !self.is_connected() {
            Some((SiteProblem::NoContact, self.link.as_ref().map(LinkState::last_contact)))
        } else if self.is_lost && self.line.state == LineState::Unknown {
            Some((SiteProblem::LanDown, self.uplink_down))
        } else if self.is_lost {
            Some((SiteProblem::InternetDown, self.uplink_down))
        } else if self.is_connected() && self.link.as_ref().is_some_and(|link| link.unresolved > 0)
        {
            Some((SiteProblem::NoNameServer, None))
        } else if self.line.state == LineState::Degraded {
            Some((SiteProblem::Poor(self.line.place()), self.line.since))
        } else if self.line.is_backup == Some(true) {
            Some((SiteProblem::OnBackup, None))
        } else if self.lost_target_since.is_some() {
            Some((SiteProblem::LostTarget, self.lost_target_since))
        } else {
            self.instability.map(|it| (SiteProblem::Unstable(it.part), None))
        }
    }

    /// Returns whether a line that counts as up shows loss that may be the fault of its only far end.
    pub fn has_unconfirmed_loss(&self) -> bool {
        self.line.state == LineState::Up && self.line.quality.is_unconfirmed() && self.loss.0 > 0
    }

    /// Returns whether the agent has a problem that needs attention. This doesn't cover
    /// disconnection, which callers check separately. A backlog of records is not considered a
    /// problem.
    pub fn needs_attention(&self) -> bool {
        let link = self.link.as_ref();
        self.uplink_down.is_some()
            || self.instability.is_some()
            || !self.blindness.is_empty()
            || link
                .is_some_and(|link| link.problems().count() > 0 || link.clock_skew_ms().is_some())
    }
}

impl Snapshot {
    /// Returns the status of each target that this snapshot has details for, most severe state
    /// first.
    pub fn targets_by_severity(&self) -> Vec<TargetStatus<'_>> {
        let targets = self.rows.chunk_by(|a, b| a.target == b.target);
        targets.filter_map(TargetStatus::from_rows).collect()
    }

    /// Returns the targets whose details are in this snapshot, sorted by name.
    pub fn targets(&self) -> Vec<TargetStatus<'_>> {
        let mut targets = self.targets_by_severity();
        targets.compact_sort_by_key(|target| target.name);
        targets
    }

    pub fn connected(&self) -> impl Iterator<Item = &AgentStatus> {
        self.agents.iter().filter(|agent| agent.is_connected())
    }
}
