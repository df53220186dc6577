//! Determines why an agent provides no state for a target, and when that should raise an alert.
//!
//! A target that is `stale` or `unknown` could go down unnoticed, so being unable to check it is an
//! incident. However, targets also pass through those states in normal operation, for example
//! before their first probe or while an agent restarts. [`diagnose`] distinguishes these cases by
//! giving each cause a grace period:
//!
//! | evidence | cause | the grace period ends when |
//! |---|---|---|
//! | the agent is disconnected | `Away` | a few seconds pass |
//! | the agent skipped the latest probe for lack of resources | `Exhausted` | a few seconds pass |
//! | the latest probe failed on the agent's side | `CannotProbe` | a few seconds pass |
//! | the agent sees the target down, but too few others do | `NoQuorum` | a few seconds pass |
//! | there is no current result | `NoResults` | the last result is almost a minute overdue |
//! | no name server answers, or the uplink is down | `NoNameServer`, `NoNetwork` | the agent has had time to report that itself |
//! | results arrive, but are inconclusive | `Undecided` | enough probes for a decision were due |
//!
//! Only new results extend a grace period; reconnecting does not. This module performs no I/O.

use std::time::Duration;

use super::health::State;
use crate::base::keyword::words;
use crate::model::Wall;
use crate::net::resolve::cache::BROKEN_AFTER;

/// How long a target's state must be stale or unknown before an alert is raised. The delay keeps a
/// single failed probe from raising one. It also lets targets with the same problem share one
/// message, even if `group_wait` is zero.
const SETTLE_TIME: Duration = Duration::from_secs(5);
/// How long to wait before reporting that results are missing. This is longer than it takes to
/// detect a dead connection or an unresponsive name server, so those failures are reported only
/// once, with their real cause.
const RESULT_GRACE: Duration = Duration::from_secs(50);
/// How long to wait for a target's first result after the target was added or the manager started.
const START_GRACE: Duration = Duration::from_mins(1);

words! {
    /// The reason why an agent can't tell whether a target is up or down.
    pub enum Blindness {
        Away = "away",
        NoResults = "no results",
        Exhausted = "exhausted",
        CannotProbe = "cannot probe",
        NoNameServer = "no name server",
        NoNetwork = "no network",
        Undecided = "undecided",
        NoQuorum = "no quorum",
        Unassigned = "unassigned",
    }
}

impl Blindness {
    /// Returns a description of the cause, worded to follow the prefix "agent NAME cannot check
    /// TARGETS: ".
    pub fn description(self) -> &'static str {
        match self {
            Blindness::Away => "there is no contact with it",
            Blindness::NoResults => "no results arrive from it",
            Blindness::Exhausted => {
                "its host is out of file descriptors, processes, ports or memory"
            }
            Blindness::CannotProbe => "the probe fails on the agent's side",
            Blindness::NoNameServer => "no name server answers",
            Blindness::NoNetwork => "its internet or LAN is down",
            Blindness::Undecided => "its results are inconclusive",
            Blindness::NoQuorum => "its probes fail, but too few agents report to meet down_when",
            Blindness::Unassigned => "no agent is assigned",
        }
    }
}

/// The outcome of an agent's latest probe of a target, or the reason why there is no usable result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LatestProbe {
    /// There is no result, or it is too old.
    Missing,
    /// The agent skipped the probe because its host was out of resources.
    Skipped,
    /// The probe's result shows whether the target is up or down.
    Usable,
    /// The agent is unable or not allowed to run this probe.
    OwnError,
    Unresolved,
    NoNetwork,
}

/// The facts needed to diagnose why an agent can't tell whether a target is up or down.
#[derive(Debug, Clone, Copy)]
pub struct RowEvidence {
    /// The target's state according to this agent alone.
    pub state: State,
    pub latest: LatestProbe,
    pub is_away: bool,
    pub is_uplink_down: bool,
    /// Whether the agent has found its name server to work, so that the name may turn out to be broken.
    pub is_name_suspect: bool,
    /// When the target's state became stale (no recent results) or unknown.
    pub lost_at: Wall,
    /// When the agent was asked to probe the target with its current settings.
    pub started_at: Wall,
    /// When the latest result arrived.
    pub result_at: Wall,
    pub stale_at: Wall,
    /// The most recent time at which the agent reconnected, its uplink recovered, or the manager
    /// woke from sleep.
    pub resumed_at: Wall,
    /// When the agent's latest result for any target arrived. This is `Some` only while the agent
    /// is delivering a backlog of records.
    pub backlog_at: Option<Wall>,
    pub interval: Duration,
    pub timeout: Duration,
    /// The time allowed for a new target's first result to arrive.
    pub first_within: Duration,
    pub down_after: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Diagnosis {
    pub cause: Blindness,
    /// When to report that the agent can't check the target, unless results arrive first.
    pub due: Wall,
}

/// Returns why an agent can't tell whether a target is up or down, or `None` if it can.
pub fn diagnose(evidence: &RowEvidence) -> Option<Diagnosis> {
    let cause = cause(evidence)?;
    let due = grace_period_end(cause, evidence).max(evidence.lost_at.after(SETTLE_TIME));
    Some(Diagnosis { cause, due })
}

/// Returns the reason why the target's state can't be determined from this agent's results, or
/// `None` if the agent sees the target as up, slow or unreachable. If several reasons apply, the
/// first match below wins.
fn cause(evidence: &RowEvidence) -> Option<Blindness> {
    if matches!(evidence.state, State::Up | State::Slow | State::Unreachable) {
        return None;
    }
    let cause = match evidence.latest {
        _ if evidence.is_away => Blindness::Away,
        LatestProbe::Missing => Blindness::NoResults,
        LatestProbe::Skipped => Blindness::Exhausted,
        LatestProbe::OwnError => Blindness::CannotProbe,
        _ if evidence.is_uplink_down => Blindness::NoNetwork,
        LatestProbe::Unresolved => Blindness::NoNameServer,
        LatestProbe::NoNetwork => Blindness::NoNetwork,
        LatestProbe::Usable if evidence.state == State::Down => Blindness::NoQuorum,
        LatestProbe::Usable => Blindness::Undecided,
    };
    Some(cause)
}

/// Returns when the grace period for `cause` ends, or `Wall(0)` if that cause has none.
fn grace_period_end(cause: Blindness, evidence: &RowEvidence) -> Wall {
    let backlog = evidence.backlog_at.map_or(Wall(0), |at| at.after(RESULT_GRACE));
    // The deadline for a new target's first result. It includes time for the agent to spread out
    // the first probes if many targets are added at once.
    let first_result = evidence.started_at.after(evidence.first_within);
    match cause {
        Blindness::Away | Blindness::NoQuorum | Blindness::Unassigned => Wall(0),
        Blindness::CannotProbe => first_result,
        Blindness::Exhausted => first_result.max(backlog),
        Blindness::NoResults => {
            let started = evidence.started_at.after(START_GRACE);
            let slow_start = first_result.after(START_GRACE / 2);
            let resumed = evidence.resumed_at.after(evidence.interval + RESULT_GRACE);
            let overdue = evidence.stale_at.max(evidence.result_at.after(RESULT_GRACE));
            started.max(slow_start).max(resumed).max(overdue).max(backlog)
        }
        Blindness::NoNetwork if evidence.is_uplink_down => evidence.lost_at.after(RESULT_GRACE),
        Blindness::NoNameServer => {
            let next_probe = evidence.resumed_at.after(evidence.interval);
            let verdict = if evidence.is_name_suspect { BROKEN_AFTER } else { Duration::ZERO };
            evidence.lost_at.max(next_probe).after(verdict + RESULT_GRACE)
        }
        Blindness::NoNetwork | Blindness::Undecided => {
            let decision_time =
                evidence.interval.saturating_mul(evidence.down_after) + evidence.timeout;
            let from = evidence.lost_at.max(evidence.started_at).max(evidence.resumed_at);
            from.after(decision_time + RESULT_GRACE)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: u64) -> Wall {
        Wall(second * 1000)
    }

    /// A target that is probed every ten seconds, and has had no result since second 1000.
    fn stale() -> RowEvidence {
        RowEvidence {
            state: State::Stale,
            latest: LatestProbe::Missing,
            is_away: false,
            is_uplink_down: false,
            is_name_suspect: false,
            lost_at: at(1030),
            started_at: at(0),
            result_at: at(1000),
            stale_at: at(1030),
            resumed_at: at(0),
            backlog_at: None,
            interval: Duration::from_secs(10),
            timeout: Duration::from_secs(3),
            first_within: Duration::from_secs(13),
            down_after: 3,
        }
    }

    #[test]
    fn each_cause_is_excused_for_a_limited_time() {
        use Blindness::*;
        let unknown = |latest| RowEvidence { state: State::Unknown, latest, ..stale() };
        let failing = RowEvidence { state: State::Down, ..unknown(LatestProbe::Usable) };
        for (evidence, cause, due) in [
            (stale(), NoResults, 1050),
            (RowEvidence { started_at: at(1030), ..stale() }, NoResults, 1090),
            (RowEvidence { resumed_at: at(1100), ..stale() }, NoResults, 1160),
            (RowEvidence { backlog_at: Some(at(2000)), ..stale() }, NoResults, 2050),
            (RowEvidence { is_away: true, ..stale() }, Away, 1035),
            (RowEvidence { latest: LatestProbe::Skipped, ..stale() }, Exhausted, 1035),
            (unknown(LatestProbe::OwnError), CannotProbe, 1035),
            (unknown(LatestProbe::Unresolved), NoNameServer, 1080),
            (
                RowEvidence { is_name_suspect: true, ..unknown(LatestProbe::Unresolved) },
                NoNameServer,
                1140,
            ),
            (unknown(LatestProbe::NoNetwork), NoNetwork, 1113),
            (unknown(LatestProbe::Usable), Undecided, 1113),
            (failing, NoQuorum, 1035),
            (RowEvidence { is_uplink_down: true, ..failing }, NoNetwork, 1080),
        ] {
            let expected = Diagnosis { cause, due: at(due) };
            assert_eq!(diagnose(&evidence), Some(expected), "{evidence:?}");
        }
        assert_eq!(diagnose(&RowEvidence { state: State::Unreachable, ..failing }), None);
    }
}
