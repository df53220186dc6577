//! The board at one moment, for drawing and for `status`: rows in the order in which
//! they matter, down first. Percentiles are worked out only for the rows asked for.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use super::{Board, Ended, Event, LinkState, LiveAgent, State};
use crate::base::text::with_cause;
use crate::base::units::{HostPort, age_text, count_text, latency_text};
use crate::manager::evaluate::certificate::worst;
use crate::manager::evaluate::layout::{RowNo, TargetNo};
use crate::manager::silences::Cause;
use crate::model::stats::{Brief, Latest, Share};
use crate::model::{Certificate, FailureKind, Name, Wall};
use crate::probe::schedule::FIRST_WITHIN;

/// An agent that is away for a shorter time may only have started again.
pub const AWAY_MIN: Duration = Duration::from_secs(10);

/// A target as one agent sees it.
#[derive(Debug, Clone, PartialEq)]
pub struct RowStatus {
    pub target: Name,
    /// The target's address as the fleet has it.
    pub address: HostPort,
    pub agent: Name,
    pub interval: Duration,
    /// How long a new target may be without a result.
    pub first_within: Duration,
    /// `unknown` while the agent's uplink is down.
    pub state: State,
    /// When the state began; for a stale row, when its last result came. The manager's time.
    pub since: Option<Wall>,
    /// It goes down and comes back again and again.
    pub flapping: bool,
    /// When the latest probe started, in the agent's time.
    pub at: Option<Wall>,
    /// How long it took, answered or not.
    pub us: Option<u64>,
    /// Why it failed; `None` when it was answered.
    pub why: Option<FailureKind>,
    /// Why it failed, for people; from outside, not escaped.
    pub text: Box<str>,
    /// In how many of the latest connections a packet was repeated.
    pub loss: Share,
    /// The latest results, oldest first.
    pub recent: Vec<Brief>,
    /// What it showed last in TLS.
    pub certificate: Option<Certificate>,
    pub overall: Overall,
}

/// The state of a target, over all its agents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Overall {
    pub state: State,
    /// Since when; if that is not known, since when the agents' states are so.
    pub since: Option<Wall>,
    pub flapping: bool,
    pub muted: Option<Cause>,
    /// Whether its certificate needs attention.
    pub cert_due: bool,
    /// Whether it answers, but not all agents.
    pub is_apart: bool,
    /// Since when that is so, if it is so for long.
    pub partly: Option<Wall>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentStatus {
    pub name: Name,
    /// `None` before the first try.
    pub link: Option<LinkState>,
    pub uplink_down: Option<Wall>,
    pub has_reported: bool,
    /// It sees nothing, as it has lost its network, or has been away for more than a moment.
    pub is_lost: bool,
    /// What it can't check and why. This may contain text from outside.
    pub blindness: Vec<String>,
}

/// The board at one moment. Targets are counted by verdict.
#[derive(Debug, Clone)]
pub struct Snapshot {
    pub now: Wall,
    /// By target: down first, then unreachable, slow and flapping, stale, unknown, up, and up from everywhere;
    /// by name within.
    pub rows: Vec<RowStatus>,
    /// In the fleet's order.
    pub agents: Vec<AgentStatus>,
    /// Agents that have not joined yet, and whether they still can. The board does not know them.
    pub invited: Vec<(Name, bool)>,
    /// Oldest first.
    pub events: Vec<Arc<Event>>,
    pub up: usize,
    pub slow: usize,
    pub down: usize,
    pub total: usize,
}

/// A target as all its agents together see it.
#[derive(Debug, Clone)]
pub struct TargetStatus<'a> {
    pub name: &'a Name,
    pub address: &'a HostPort,
    pub overall: Overall,
    /// The latest of the agents that agree.
    pub last_us: Option<u64>,
    /// Why that one failed; `None` where the target answers.
    pub why: Option<FailureKind>,
    pub text: &'a str,
    /// The one that matters most, if its agents see several.
    pub certificate: Option<&'a Certificate>,
    /// That of all its agents.
    pub latest: Latest,
    pub loss: Share,
    pub rows: Vec<&'a RowStatus>,
}

impl Deref for TargetStatus<'_> {
    type Target = Overall;

    fn deref(&self) -> &Overall {
        &self.overall
    }
}

impl Overall {
    /// Whether something is to be done about it: it is not simply up, nor muted.
    pub fn is_wrong(&self) -> bool {
        self.muted.is_none() && (self.state != State::Up || self.flapping || self.is_apart)
    }
}

impl<'a> TargetStatus<'a> {
    /// What the rows of a target say together; `None` without any.
    pub fn of(rows: impl Iterator<Item = &'a RowStatus>) -> Option<TargetStatus<'a>> {
        let rows: Vec<&RowStatus> = rows.collect();
        let RowStatus { target, address, overall, .. } = rows.first()?;
        let last = rows.iter().filter(|row| row.state == overall.state).max_by_key(|row| row.at);
        // One failure is no reason for an answering target's state.
        let cause = last.filter(|_| !matches!(overall.state, State::Up | State::Slow));
        Some(TargetStatus {
            name: target,
            address,
            overall: *overall,
            last_us: last.and_then(|row| row.us),
            why: cause.and_then(|row| row.why),
            text: cause.map(|row| &*row.text).unwrap_or_default(),
            certificate: worst(rows.iter().filter_map(|row| row.certificate.as_ref())),
            latest: Latest::of(rows.iter().flat_map(|row| &row.recent)),
            loss: rows.iter().map(|row| row.loss).sum(),
            rows,
        })
    }
}

impl Board {
    pub fn snapshot(&self, now: Wall) -> Snapshot {
        self.snapshot_page(now, 0, usize::MAX)
    }

    /// Everything, with the rows of at most `count` targets from number `first` on.
    pub fn snapshot_page(&self, now: Wall, first: usize, count: usize) -> Snapshot {
        let all = TargetNo::all(&self.targets).map(|target| (target, self.overall(target, now)));
        let mut order: Vec<(TargetNo, Overall)> = all.collect();
        // Stable, and the targets are sorted by name.
        let flapping = |of: &Overall| if of.flapping { State::Slow } else { State::Up };
        order.sort_by_key(|(_, of)| (of.state.min(flapping(of)), !of.is_apart));
        let count_of = |state| order.iter().filter(|(_, overall)| overall.state == state).count();
        let (up, slow, down) = (count_of(State::Up), count_of(State::Slow), count_of(State::Down));
        let rows_of = |(target, overall): &(TargetNo, Overall)| {
            let (rows, overall) = (self.plan.rows_of(*target), *overall);
            rows.map(move |row| self.row_at(row, overall, now))
        };
        let rows = order.iter().skip(first).take(count).flat_map(rows_of).collect();
        let ((agents, events), invited, total) = (self.around(now), Vec::new(), order.len());
        Snapshot { now, rows, agents, invited, events, up, slow, down, total }
    }

    /// The agents, in the fleet's order, and the latest events, oldest first.
    pub fn around(&self, now: Wall) -> (Vec<AgentStatus>, Vec<Arc<Event>>) {
        let is_away = |link: &LinkState| !link.connected && now.since(link.since) >= AWAY_MIN;
        let mut blindness = self.blindness_notes(now);
        let agent_row = |agent: &LiveAgent| AgentStatus {
            blindness: blindness.remove(&agent.name).unwrap_or_default(),
            name: agent.name.clone(),
            link: agent.link.clone(),
            uplink_down: agent.uplink_down,
            has_reported: agent.newest.is_some() || agent.behind.is_some(),
            is_lost: agent.uplink_down.is_some() || agent.link.as_ref().is_some_and(is_away),
        };
        (self.agents.iter().map(agent_row).collect(), self.events.iter().cloned().collect())
    }

    /// The states of these targets; `None` where the board has no such target.
    pub fn states<'n>(
        &self,
        targets: impl Iterator<Item = &'n Name>,
        now: Wall,
    ) -> Vec<Option<Overall>> {
        targets.map(|name| Some(self.overall(self.plan.target_no(name)?, now))).collect()
    }

    /// The latest outages of a target that are over, oldest first.
    pub fn ended(&self, target: &Name) -> Vec<Ended> {
        let target = self.plan.target_no(target);
        target.map_or(Vec::new(), |target| self.targets[target].ended.clone())
    }

    /// The rows of a target that is in this state; none where the board has no such target.
    pub fn rows_of(&self, target: &Name, overall: Overall, now: Wall) -> Vec<RowStatus> {
        let rows = self.plan.target_no(target).map(|target| self.plan.rows_of(target));
        rows.into_iter().flatten().map(|row| self.row_at(row, overall, now)).collect()
    }

    fn row_at(&self, no: RowNo, overall: Overall, now: Wall) -> RowStatus {
        let (row, timeline) = (&self.rows[no], self.verdicts.row(no));
        let state = timeline.state();
        let last = row.last.as_ref();
        RowStatus {
            target: row.target.name.clone(),
            address: row.target.address.clone(),
            agent: row.agent.clone(),
            interval: row.target.interval,
            first_within: row.target.interval.min(FIRST_WITHIN) + row.target.timeout,
            state,
            since: row.since(state, timeline),
            flapping: timeline.flapping(now).is_some(),
            at: last.map(|l| l.at),
            us: last.map(|l| l.us),
            why: last.and_then(|l| l.why),
            text: last.map(|l| l.text.clone()).unwrap_or_default(),
            loss: row.current().loss().share(),
            recent: row.recent.iter().copied().collect(),
            certificate: row.certificate.clone(),
            overall,
        }
    }

    fn overall(&self, target: TargetNo, now: Wall) -> Overall {
        let timeline = self.verdicts.target(target);
        let state = timeline.state();
        let latest = timeline.latest().filter(|(latest, _)| *latest == state).map(|(_, at)| at);
        let fails = |row: RowNo| self.verdicts.row(row).state() == State::Down;
        let since = |row: RowNo| {
            let timeline = Some(self.verdicts.row(row)).filter(|row| row.state() == state)?;
            self.rows[row].since(state, timeline)
        };
        Overall {
            state,
            since: latest.or_else(|| self.plan.rows_of(target).filter_map(since).max()),
            flapping: timeline.flapping(now).is_some(),
            muted: self.targets[target].muted,
            is_apart: state.answers() == Some(true) && self.plan.rows_of(target).any(fails),
            cert_due: self.targets[target].certificate.is_some_and(|is| !is.is_fine()),
            partly: self.known_partly(target).filter(|is| !is.is_fine()).map(|is| is.since),
        }
    }
}

impl AgentStatus {
    pub fn is_connected(&self) -> bool {
        self.link.as_ref().is_some_and(|link| link.connected)
    }

    /// Whether it needs attention, or is only away or busy.
    pub fn is_troubled(&self) -> bool {
        let link = self.link.as_ref();
        self.uplink_down.is_some()
            || !self.blindness.is_empty()
            || link.is_some_and(|link| link.troubles().count() > 0 || link.clock_off_ms().is_some())
    }

    /// All that is to be said of it when not all is well, the worst first: `away 3m: connect to
    /// 10.0.0.9:65432: refused`, `clock 5.0s behind`, `1,234 to fetch`.
    pub fn notes(&self, now: Wall) -> Vec<String> {
        let Some(link) = &self.link else {
            return vec!["not connected yet".to_string()];
        };
        let mut notes = Vec::new();
        if !link.connected {
            let away = format!("away {}", age_text(now.since(link.since)));
            notes.push(with_cause(&away, &link.text));
        }
        if self.uplink_down.is_some() {
            notes.push("uplink down".to_string());
        }
        notes.extend(link.troubles());
        notes.extend(self.blindness.iter().cloned());
        if link.pending && link.rejected.is_none() {
            notes.push("configuration pending".to_string());
        }
        if let Some(ms) = link.clock_off_ms() {
            let way = if ms > 0 { "ahead" } else { "behind" };
            let off = latency_text(ms.unsigned_abs().saturating_mul(1000));
            notes.push(format!("clock {off} {way}"));
        }
        notes.extend(link.version.as_ref().map(|version| format!("version {version}")));
        if link.to_fetch > 0 {
            notes.push(format!("{} to fetch", count_text(link.to_fetch)));
        }
        notes
    }
}

impl Snapshot {
    /// The targets whose rows are here, in their order.
    pub fn listed(&self) -> Vec<TargetStatus<'_>> {
        let targets = self.rows.chunk_by(|a, b| a.target == b.target);
        targets.filter_map(|rows| TargetStatus::of(rows.iter())).collect()
    }

    /// The same by name.
    pub fn targets(&self) -> Vec<TargetStatus<'_>> {
        let mut targets = self.listed();
        targets.sort_by_key(|target| target.name);
        targets
    }

    pub fn connected(&self) -> impl Iterator<Item = &AgentStatus> {
        self.agents.iter().filter(|agent| agent.is_connected())
    }
}
