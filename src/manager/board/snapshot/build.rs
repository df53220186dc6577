//! Builds the statuses of targets, rows and agents from the board.

use std::collections::BTreeSet;

use super::{
    AgentStatus, Dependency, Instability, MIN_DISCONNECTED_TIME, OverallStatus, RowStatus, Snapshot,
};
use crate::base::sort::CompactSort;
use crate::base::text::with_cause;
use crate::base::units::AddressScope;
use crate::fleet::Selection;
use crate::manager::board::titles::Names;
use crate::manager::board::{Board, LiveAgent, Perspective, Rows};
use crate::manager::evaluate::blindness::LatestProbe;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{RowNo, TargetNo};
use crate::manager::evaluate::quorum::agreed_loss;
use crate::manager::evaluate::site::{LineState, SiteCause};
use crate::manager::silences::Cause;
use crate::model::heartbeat::Timing;
use crate::model::maintenance::Span;
use crate::model::wording::{BROKEN_SERVER, FailedPart};
use crate::model::{Name, Wall};
use crate::probe::schedule::FIRST_PROBE_WITHIN;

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
    let is_lossy = state == State::Slow && board.rows.is_row_lossy(row_no);
    let loss_began_at =
        row.current().loss().began_at().filter(|_| is_lossy && perspective == Perspective::Screen);
    RowStatus {
        target: row.target.name.clone(),
        address: row.target.full_address(),
        agent: row.agent.clone(),
        interval: row.target.interval,
        first_within: row.target.interval.min(FIRST_PROBE_WITHIN) + row.target.timeout,
        state,
        since: loss_began_at.or(row.since(state, timeline)),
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
        own_loss: row.current().loss().own_share(),
        is_lossy,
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
    let is_lossy = state == State::Slow && rows.is_lossy(target);
    let loss_began_at =
        (is_lossy && perspective == Perspective::Screen).then(|| rows.loss_began_at(target));
    let since = match timeline.latest() {
        Some((latest, since)) if latest == state && state.responds() => {
            // A failure that a dependency has caused interrupts this time too.
            let returned =
                timeline.changes.array_windows().rfind(|[(_, it), _]| *it == State::Unreachable);
            Some(returned.map_or(since, |[_, (at, _)]| since.max(*at)))
        }
        Some((latest, since)) if latest == state => Some(since),
        _ => rows_in(state).filter_map(|row| rows[row].since(state, rows.timeline(row))).max(),
    };
    let has_down_row = rows_in(State::Down).next().is_some();
    let measuring = rows.of_target(target).filter(|row| state_of(*row).responds());
    let own_losses = measuring.map(|row| rows[row].current().loss().own_share());
    let partial_outage = live.partial_outage.confirmed(rows, target);

    OverallStatus {
        state,
        since: loss_began_at.flatten().or(since),
        flapping: timeline.flapping(now).is_some(),
        is_lossy,
        ignores_loss: rows.rules(target).ignores_loss,
        own_loss: agreed_loss(rows.rules(target).down_when, own_losses),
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
