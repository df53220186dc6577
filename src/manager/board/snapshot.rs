//! Point-in-time copies of the monitoring state, for the displays and the `status` command.
//!
//! Targets are ordered by severity, with down targets first. Per-agent details are copied only for
//! the requested page of targets, which keeps snapshots of a large fleet cheap.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use super::event::Event;
use super::titles::Names;
use super::{Board, LinkState, LiveAgent, Perspective, Rows};
use crate::base::sort::CompactSort;
use crate::base::text::with_cause;
use crate::base::time_zone::Zone;
use crate::base::units::{AddressScope, format_age, format_count, format_latency};
use crate::fleet::Selection;
use crate::manager::evaluate::blindness::LatestProbe;
use crate::manager::evaluate::certificate::worst;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{RowNo, TargetNo};
use crate::manager::evaluate::packet_loss::highest_loss;
use crate::manager::evaluate::site::{CurrentLine, LineState, SiteCause};
use crate::manager::silences::Cause;
use crate::model::heartbeat::{JobRun, Timing};
use crate::model::maintenance::Span;
use crate::model::stats::{CompactLatency, Ratio, RecentStats};
use crate::model::symptom::{Grade, Symptom};
use crate::model::wording::{
    BROKEN_SERVER, Concern, FailedPart, INTERNET_DOWN, LAN_DOWN, MANAGERS_SITE, SILENCED,
    SiteProblem, Status,
};
use crate::model::{Certificate, FailureKind, Name, TargetAddress, Wall};
use crate::probe::schedule::FIRST_PROBE_WITHIN;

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
    /// The fraction of recent connections that needed a retransmission.
    pub loss: Ratio,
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
    /// recent results), an agent's time is that of its last result.
    pub since: Option<Wall>,
    pub flapping: bool,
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

    /// Says why the target is shown as muted. One that never alerts is nothing unusual while it is up.
    pub fn describe_muting(&self) -> Option<&'static str> {
        match self.muted? {
            Cause::AlertsOff if self.status() == Status::Up => None,
            Cause::Silence => Some(SILENCED),
            cause => Some(cause.as_str()),
        }
    }

    pub fn is_unstable(&self) -> bool {
        self.flapping || self.has_wrong_answers
    }

    /// Returns the state as people are told it.
    pub fn status(&self) -> Status {
        match self.state {
            _ if self.is_paused() => Status::Paused,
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

impl Board {
    /// Returns a snapshot with the details of all targets.
    pub fn snapshot_for(&self, perspective: Perspective, now: Wall) -> Snapshot {
        self.partial_snapshot(perspective, now, 0, usize::MAX)
    }

    /// Returns a snapshot with the details of at most `count` targets, starting at index `first` in display
    /// order. The totals still cover all targets.
    pub fn partial_snapshot(
        &self,
        perspective: Perspective,
        now: Wall,
        first: usize,
        count: usize,
    ) -> Snapshot {
        let mut targets: Vec<(TargetNo, OverallStatus)> = self
            .targets
            .all()
            .map(|target| (target, overall(self, target, perspective, now)))
            .collect();
        // The sort is stable, so targets of equal severity stay in name order.
        targets.compact_sort_by_key(|(_, overall)| {
            let severity =
                if overall.is_unstable() { overall.state.min(State::Slow) } else { overall.state };
            (overall.concern(), severity, !overall.is_partly_down)
        });

        let mut rows = Vec::new();
        for &(target, overall) in targets.iter().skip(first).take(count) {
            rows.extend(
                self.rows
                    .of_target(target)
                    .map(|row| row_status(self, row, overall, perspective, now)),
            );
        }

        Snapshot {
            now,
            zone: self.zones.of(None).clone(),
            rows,
            agents: self.agent_statuses(now),
            invited: Vec::new(),
            rejection: None,
            events: self.events_after(0),
            total: targets.len(),
            unassigned: self.unassigned.all().len(),
            statuses: targets.iter().map(|(_, overall)| *overall).collect(),
        }
    }

    /// Returns the status of each agent, in fleet file order.
    pub fn agent_statuses(&self, now: Wall) -> Vec<AgentStatus> {
        let mut blindness = self.blindness_notes(now);
        let names = Names { audience: &Selection::default(), titles: Some(&self.titles) };
        let mut agents = Vec::new();
        for agent in self.agents.iter() {
            let line = self.agents.line(agent.no, now);
            let loss = self.rows.probed_by(agent.no).map(|row| row.current().loss().share());
            let path = agent.path().filter(|_| agent.is_connected());
            agents.push(AgentStatus {
                name: agent.name.clone(),
                title: names.site(agent.name.as_str()).to_string(),
                is_only_site: self.agents.all().len() == 1,
                managers_outage: None,
                link: agent.link.clone(),
                uplink_down: agent.uplink_down,
                has_reported: agent.newest.is_some() || agent.awaited_record.is_some(),
                is_lost: agent.uplink_down.is_some() || is_away(agent, now),
                loss: if line.state == LineState::Unknown {
                    loss.sum()
                } else {
                    line.quality.loss()
                },
                blindness: blindness.remove(&agent.name).unwrap_or_default(),
                is_guessing: path.is_some_and(|path| path.guessing)
                    && needs_anchors(&self.rows, agent),
                is_line_unmonitored: line.needs_public_target
                    && agent.history.lan_address().is_some()
                    && needs_anchors(&self.rows, agent),
                line,
                note: agent.note.clone(),
                is_muted: agent.muted.is_some(),
                is_in_maintenance: agent.muted == Some(Cause::Maintenance),
                lost_target_since: lost_target_since(self, agent),
                is_alert_held: agent.is_alert_held(now),
                instability: instability(agent, now),
                line_alert: agent.site.line.0.and_then(|it| it.condition.grade()),
            });
        }

        let own = agents.iter().find(|agent| agent.name.names_built_in());
        let outage = own.and_then(|own| Some(own.outage()?.clause(own.place())));
        for agent in agents.iter_mut().filter(|agent| agent.line.is_manager_offline) {
            agent.managers_outage.clone_from(&outage);
        }
        agents
    }

    /// Returns the overall status that screens show for each of `targets`, with `None` for unknown names.
    pub fn states<'n>(
        &self,
        targets: impl Iterator<Item = &'n Name>,
        now: Wall,
    ) -> Vec<Option<OverallStatus>> {
        targets
            .map(|name| Some(overall(self, self.rows.find_target(name)?, Perspective::Screen, now)))
            .collect()
    }

    /// Returns one status for each agent that probes `target`. Each includes a copy of `overall`,
    /// the target's combined status. The result is empty if there is no such target.
    pub fn rows_of(&self, target: &Name, overall: OverallStatus, now: Wall) -> Vec<RowStatus> {
        self.rows_named(target)
            .map(|row| row_status(self, row, overall, Perspective::Screen, now))
            .collect()
    }

    /// Like [`Board::rows_of`], but with the [measured](Perspective::Measured) states.
    pub fn measured_rows_of(&self, name: &Name, now: Wall) -> Vec<RowStatus> {
        let Some(target) = self.rows.find_target(name) else { return Vec::new() };
        let overall = overall(self, target, Perspective::Measured, now);
        let rows = self.rows.of_target(target);
        rows.map(|row| row_status(self, row, overall, Perspective::Measured, now)).collect()
    }
}

/// Returns whether `agent` has been disconnected for longer than a restart takes.
fn is_away(agent: &LiveAgent, now: Wall) -> bool {
    let link = agent.link.as_ref();
    link.is_some_and(|link| !link.connected && now.since(link.since) >= MIN_DISCONNECTED_TIME)
}

/// Sums up the same outages as the warning that a site is unstable, while it is.
fn instability(agent: &LiveAgent, now: Wall) -> Option<Instability> {
    let steadiness = &agent.site.steadiness;
    let from = steadiness.notice.open_since.filter(|_| steadiness.is_flapping(now))?;
    let timeline = agent.site.episodes.timeline(&agent.history.timeline);
    let outages = timeline.outages_within(Span::starting_at(from));
    let mut parts = Vec::from_iter(outages.iter().map(|outage| match outage.cause {
        SiteCause::Line if outage.is_router_down() => Some(FailedPart::Router),
        SiteCause::Line => Some(FailedPart::Line),
        SiteCause::Lan => Some(FailedPart::Lan),
        SiteCause::Host | SiteCause::Agent | SiteCause::Unknown => None,
    }));
    parts.dedup();
    Some(Instability {
        part: if let [only] = parts[..] { only } else { None },
        last_failed_at: outages.last().map(|outage| outage.from).or(steadiness.notice.seen_at)?,
    })
}

/// Returns whether a row has no state because a site's internet or LAN is down, or was just now.
fn is_excused(board: &Board, row: RowNo, state: State) -> bool {
    let rows = &board.rows;
    state.is_unmeasured()
        && !rows[row].is_paused()
        && !rows[row].target.kind.is_heartbeat()
        && (board.agents.is_in_outage(board.agent_of(row))
            || rows[row].latest_probe(state) == LatestProbe::NoNetwork
            || (state == State::Unknown && rows.timelines().is_in_grace(row)))
}

fn is_failing(board: &Board, row: RowNo) -> bool {
    let rows = &board.rows;
    board.agent_of(row).is_connected()
        && rows[row].failure().is_some()
        && rows[row].latest_probe(rows.timeline(row).state()) == LatestProbe::Usable
}

/// Returns what an unreachable `row` depends on. A dependency that is unreachable itself is replaced by
/// its own.
fn dependencies(Board { rows, titles, .. }: &Board, row: RowNo, state: State) -> Vec<Dependency> {
    if state != State::Unreachable {
        return Vec::new();
    }
    let mut found = Vec::new();
    let mut seen = BTreeSet::new();
    let mut pending = vec![rows.target_of(row)];
    while let Some(target) = pending.pop() {
        for parent in rows.layout().parents(target).filter(|parent| seen.insert(*parent)) {
            match rows.target_timeline(parent).state() {
                State::Unreachable => pending.push(parent),
                state => found.push(Dependency {
                    title: titles.or_name(rows.target_config(parent).name.as_str()).to_string(),
                    is_down: state == State::Down,
                }),
            }
        }
    }
    found
}

/// Returns the start of the oldest announced loss of a target that `agent` still fails to reach.
fn lost_target_since(Board { rows, targets, .. }: &Board, agent: &LiveAgent) -> Option<Wall> {
    let failing = rows.of_agent(agent.no).filter(|row| rows.timeline(*row).state() == State::Down);
    let sites = failing.map(|row| &targets[rows.target_of(row)].partial_outage.sites);
    sites.filter_map(|sites| sites.by_agent.get(&agent.name)?.lost_since()).min()
}

/// Returns whether anchors would help an agent that has no router to ping. They wouldn't help a
/// manager that has no line to watch, because it has a public address or probes nothing itself.
fn needs_anchors(rows: &Rows, agent: &LiveAgent) -> bool {
    let has_line = || {
        !agent.history.lan_address().is_some_and(AddressScope::is_public)
            && rows.probed_by(agent.no).any(|row| !row.target.kind.is_heartbeat())
    };
    rows.anchors(agent.no).is_empty() && (!agent.is_built_in() || has_line())
}

/// Returns the status of the agent-target pair `row_no`, with a copy of `overall`, the target's
/// combined status.
fn row_status(
    board: &Board,
    row_no: RowNo,
    overall: OverallStatus,
    perspective: Perspective,
    now: Wall,
) -> RowStatus {
    let row = &board.rows[row_no];
    let timeline = board.rows.timeline(row_no);
    let state = perspective.row_state(board, row_no, now);
    let last = row.last.as_ref();
    RowStatus {
        target: row.target.name.clone(),
        address: row.target.full_address(),
        agent: row.agent.clone(),
        interval: row.target.interval,
        first_within: row.target.interval.min(FIRST_PROBE_WITHIN) + row.target.timeout,
        state,
        since: row.since(state, timeline),
        flapping: timeline.flapping(now).is_some(),
        wrong_answers: row
            .wrong_answers(now)
            .map(|it| with_cause(&it.describe_share(now), &it.failure.text))
            .or_else(|| {
                let server = row.failing_server(now).filter(|_| overall.has_wrong_answers)?;
                Some(with_cause(BROKEN_SERVER, &server.failure.text))
            }),
        at: last.map(|last| last.at),
        us: last.filter(|_| !row.target.kind.is_heartbeat()).map(|last| last.us),
        why: row.failure(),
        text: row.status_text(),
        loss: row.current().loss().share(),
        recent: row.recent.to_vec(),
        certificate: row.certificate.as_deref().cloned(),
        last_run: row.last_run,
        is_excused: is_excused(board, row_no, state),
        is_failing: is_failing(board, row_no),
        dependencies: dependencies(board, row_no, state),
        next_due: match (row.target.kind.timing(), row.last_run) {
            _ if row.is_paused() => None,
            (Some(timing), Some(run)) => timing.next_due(run.at),
            (Some(Timing::Cron(cron)), None) if state != State::Down => cron.next_start(now),
            _ => None,
        },
        overall,
    }
}

/// Returns a target's status, combined across all its agents.
fn overall(board: &Board, target: TargetNo, perspective: Perspective, now: Wall) -> OverallStatus {
    let rows = &board.rows;
    let live = &board.targets[target];
    let timeline = rows.target_timeline(target);
    let state = perspective.target_state(board, target, now);
    let state_of = |row| perspective.row_state(board, row, now);
    let rows_in = |state: State| rows.of_target(target).filter(move |row| state_of(*row) == state);
    let since = match timeline.latest() {
        Some((latest, since)) if latest == state => Some(since),
        _ => rows_in(state).filter_map(|row| rows[row].since(state, rows.timeline(row))).max(),
    };
    let has_down_row = rows_in(State::Down).next().is_some();
    let partial_outage = live.partial_outage.confirmed(rows, target);

    OverallStatus {
        state,
        since,
        flapping: timeline.flapping(now).is_some(),
        has_wrong_answers: rows.wrong_answers(target, now).next().is_some()
            || live.steadiness.broken_server.is_some()
            || rows.views_of(target).any(|row| row.has_broken_server(now)),
        muted: live.muted,
        has_alerts_off: rows.has_alerts_off(target),
        is_waiting: rows.is_waiting(target),
        is_excused: state.is_unmeasured()
            && rows.of_target(target).any(|row| is_excused(board, row, state_of(row))),
        is_failing: rows.of_target(target).any(|row| is_failing(board, row)),
        has_other_certificate: live.partial_outage.has_other_certificate(rows, target),
        is_partly_down: state.responds() && has_down_row,
        cert_due: live.certificate.has_problem(),
        partial_outage_since: partial_outage.filter(|it| !it.is_fine()).map(|it| it.since),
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

    /// Says why the site causes no alerts, if it doesn't.
    pub fn describe_muting(&self) -> Option<&'static str> {
        let cause = if self.is_in_maintenance { Status::Maintenance.as_str() } else { SILENCED };
        self.is_muted.then_some(cause)
    }

    /// Returns what is down at the site of a connected agent.
    pub fn outage(&self) -> Option<SiteProblem> {
        self.site_problem().map(|(problem, _)| problem).filter(|problem| problem.is_outage())
    }

    /// Returns whether the site is unstable through outages of its line alone.
    pub fn has_unstable_line(&self) -> bool {
        self.instability.is_some_and(|it| it.part == Some(FailedPart::Line))
    }

    /// Names all symptoms of a poor line, as in `packet loss and high latency`.
    pub fn name_symptoms(&self) -> Option<String> {
        let names =
            Vec::from_iter(self.line.symptoms.values().map(|it| it.condition.symptom.name()));
        (!names.is_empty()).then(|| names.join(" and "))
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

    /// Returns notes that say whether a connected agent's line is degraded, and whether it is the
    /// backup line.
    pub fn line_notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if self.is_connected() && self.line.state == LineState::Degraded {
            let label = self.line.place().label();
            // The loss is shown with every agent.
            let mut all = self.line.symptoms.values();
            let is_only_loss = all.all(|period| period.condition.symptom == Symptom::Loss);
            let symptoms = self.name_symptoms().filter(|_| !is_only_loss);
            notes.push(symptoms.map_or(label.to_string(), |names| format!("{label} with {names}")));
        }
        if self.is_connected() && self.line.is_backup == Some(true) {
            notes.push("on the backup line".to_string());
        }
        notes
    }

    /// Describes the packet loss at the agent's location, or returns `None` if it is unknown or
    /// below one percent.
    pub fn describe_loss(&self) -> Option<String> {
        // The unit is hundredths of a percent.
        if self.loss.hundredths()? < 100 {
            return None;
        }
        let caveat = if self.has_unconfirmed_loss() { " (unconfirmed)" } else { "" };
        Some(format!("{} packet loss{caveat}", self.loss.short_percent()?))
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

    /// Describes everything unusual about the agent, most severe first. For example:
    ///
    /// - `no contact for 3m: connect to 10.0.0.9:65432: refused`
    /// - `clock 5.0s behind`
    /// - `1,234 to fetch`
    pub fn notes(&self, now: Wall) -> Vec<String> {
        let Some(link) = &self.link else {
            return vec!["no contact yet".to_string()];
        };
        if link.is_revoked {
            return vec!["revoked: invite it again, or remove it from the fleet file".to_string()];
        }
        let mut notes = Vec::new();
        if link.is_away() {
            let absence = format!("no contact for {}", format_age(now.since(link.last_contact())));
            let cause = self.managers_outage.as_ref().unwrap_or(&link.last_error);
            notes.push(with_cause(&absence, cause));
        }
        if self.uplink_down.is_some() {
            let is_lan = self.outage() == Some(SiteProblem::LanDown);
            notes.push(if is_lan { LAN_DOWN } else { INTERNET_DOWN }.to_string());
        }
        if let Some(instability) = self.instability.filter(|_| link.connected && !self.is_lost) {
            let age = format_age(now.since(instability.last_failed_at));
            notes.push(format!(
                "{}: works now, last failed {age} ago (no alerts for short outages)",
                Status::Unstable
            ));
        }
        notes.extend(link.problems());
        notes.extend(self.blindness.iter().cloned());
        // After a restart, the manager only learns an agent's revision when that connects.
        let is_revision_known = link.connected || !link.revision.is_empty();
        if link.pending && link.rejected.is_none() && is_revision_known {
            notes.push("configuration pending".to_string());
        }
        if let Some(ms) = link.clock_skew_ms() {
            let direction = if ms > 0 { "ahead" } else { "behind" };
            let offset = format_latency(ms.unsigned_abs().saturating_mul(1000));
            notes.push(format!("clock {offset} {direction}"));
        }
        notes.extend(link.version.as_ref().map(|version| format!("version {version}")));
        if link.to_fetch > 0 {
            notes.push(format!("{} to fetch", format_count(link.to_fetch)));
        }
        notes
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
