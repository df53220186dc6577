//! Decides what an agent logs about its link to one manager.
//!
//! While there is no contact, the log shows that probing continues and how many results are
//! waiting, at growing intervals. A link that keeps failing is only summarised.

use std::time::Duration;

use crate::base::units::{format_age, pluralize};
use crate::model::{Mono, Name};

/// Time from the loss of contact to the first count of saved results. Each later count comes after
/// three times as long, or after [`REPORT_INTERVAL_MAX`].
const FIRST_REPORT_AFTER: Duration = Duration::from_secs(10);
/// Replaces [`FIRST_REPORT_AFTER`] while the link is flapping.
const FLAPPING_REPORT_AFTER: Duration = Duration::from_secs(90);
const REPORT_INTERVAL_MAX: Duration = Duration::from_hours(24);
/// The number of ended sessions from which a link is flapping, until one lasts [`STABLE_AFTER`].
const FLAPPING_FROM: u32 = 4;
const STABLE_AFTER: Duration = Duration::from_mins(10);
/// Maximum number of different reasons to log while a link is flapping.
const REASONS_MAX: usize = 16;

/// The agent's state at one moment.
#[derive(Clone, Copy)]
pub struct Activity {
    pub now: Mono,
    pub targets: usize,
    /// The number of results since the agent started.
    pub results: u64,
    /// Whether the agent connects to the manager, instead of waiting for it.
    pub dials: bool,
}

/// The default is the state at the agent's start, when there has been no contact yet.
#[derive(Default)]
pub struct ContactLog {
    is_connected: bool,
    /// When contact was last made or lost.
    since: Mono,
    /// The agent's state when contact was lost, unless there has been none since its start.
    lost: Option<Activity>,
    /// How long contact had been lost at the latest count of saved results.
    reported_after: Option<Duration>,
    failures: u32,
    reasons: Vec<String>,
}

impl ContactLog {
    pub fn is_flapping(&self) -> bool {
        self.failures >= FLAPPING_FROM
    }

    /// Records the start of a session, which `line` describes. Returns the line to log, if any.
    pub fn record_start(&mut self, line: String, agent: Activity) -> Option<String> {
        let was_reported = self.reported_after.take().is_some();
        let saved = self.lost.take().map_or(0, |lost| agent.results.saturating_sub(lost.results));
        self.is_connected = true;
        self.since = agent.now;
        match saved {
            _ if self.is_flapping() && !was_reported => None,
            0 => Some(line),
            _ => Some(format!("{line}; sending {}", count(saved, "saved result"))),
        }
    }

    /// Records that a session with the manager at `origin` has ended, and returns the lines to log.
    ///
    /// `lost` is the agent's state at the last contact. It is `None` if the session was replaced by
    /// another one, or if the manager never accepted it.
    pub fn record_end(
        &mut self,
        manager: &Name,
        origin: &str,
        reason: &str,
        lost: Option<Activity>,
    ) -> Vec<String> {
        self.failures = self.failures.saturating_add(1);
        let is_new =
            self.reasons.len() < REASONS_MAX && !self.reasons.iter().any(|it| it == reason);
        if is_new {
            self.reasons.push(reason.to_string());
        }
        let mut lines = Vec::new();
        if self.is_flapping() && self.failures.is_power_of_two() {
            lines.push(format!(
                "manager {manager} {origin}: {reason}; the link has failed {} times, so short interruptions are no longer logged",
                self.failures
            ));
        } else if is_new || !self.is_flapping() {
            lines.push(format!("manager {manager} {origin}: {reason}"));
        }

        let Some(agent) = lost else { return lines };
        self.is_connected = false;
        self.since = agent.now;
        self.lost = lost;
        if agent.targets > 0 && !self.is_flapping() {
            lines.push(format!(
                "no contact with manager {manager}: still probing {} and saving the results; {}",
                pluralize(agent.targets, "target"),
                next_step(agent)
            ));
        }
        lines
    }

    /// Returns the line that has become due by the passing of time, if any.
    pub fn poll(&mut self, manager: &Name, agent: Activity) -> Option<String> {
        let elapsed = agent.now.since(self.since);
        if self.is_connected {
            if elapsed < STABLE_AFTER {
                return None;
            }
            self.reasons.clear();
            let was_flapping = std::mem::take(&mut self.failures) >= FLAPPING_FROM;
            return was_flapping.then(|| format!("the link to manager {manager} is stable again"));
        }

        let due = match self.reported_after {
            Some(previous) => previous + (previous * 2).min(REPORT_INTERVAL_MAX),
            None if self.is_flapping() => FLAPPING_REPORT_AFTER,
            None => FIRST_REPORT_AFTER,
        };
        let saved = agent.results.saturating_sub(self.lost.map_or(0, |lost| lost.results));
        if elapsed < due || saved == 0 || agent.targets == 0 {
            return None;
        }
        self.reported_after = Some(elapsed);
        Some(format!(
            "no contact with manager {manager} for {}: {} saved {}; {}",
            format_age(elapsed),
            count(saved, "result"),
            if self.lost.is_some() { "so far" } else { "since this agent started" },
            next_step(self.lost.unwrap_or(agent))
        ))
    }
}

fn next_step(agent: Activity) -> &'static str {
    if agent.dials { "trying to reconnect" } else { "waiting for it to connect" }
}

fn count(number: u64, noun: &str) -> String {
    pluralize(number.try_into().unwrap_or(usize::MAX), noun)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the log of an agent that has one result a second, and contact whenever `is_up`.
    fn log_of(seconds: u64, targets: usize, is_up: impl Fn(u64) -> bool) -> Vec<String> {
        let manager = "main".parse().unwrap();
        let mut log = ContactLog::default();
        let mut lines = Vec::new();
        for second in 0..seconds {
            let agent =
                Activity { now: Mono(second * 1_000_000), targets, results: second, dials: true };
            match (log.is_connected, is_up(second)) {
                (false, true) => lines.extend(log.record_start("connected".into(), agent)),
                (true, false) => {
                    lines.extend(log.record_end(&manager, "at h:1", "cut", Some(agent)))
                }
                _ => lines.extend(log.poll(&manager, agent)),
            }
        }
        lines
    }

    #[test]
    fn saved_results_are_counted_at_growing_intervals() {
        let expected = [
            "connected",
            "manager main at h:1: cut",
            "no contact with manager main: still probing 1 target and saving the results; trying to reconnect",
            "no contact with manager main for 10s: 10 results saved so far; trying to reconnect",
            "no contact with manager main for 30s: 30 results saved so far; trying to reconnect",
            "no contact with manager main for 1m: 90 results saved so far; trying to reconnect",
            "connected; sending 200 saved results",
        ];
        assert_eq!(log_of(2000, 1, |second| !(100..300).contains(&second)), expected);
        let week = log_of(7 * 86_400, 1, |second| second == 0);
        assert!((15..20).contains(&week.len()), "{week:#?}");
    }

    #[test]
    fn an_agent_claims_only_what_it_does() {
        assert_eq!(log_of(100, 0, |second| second == 0), ["connected", "manager main at h:1: cut"]);
        let restarted = log_of(20, 1, |_| false);
        assert!(
            restarted[0].contains("10 results saved since this agent started"),
            "{restarted:?}"
        );
    }

    #[test]
    fn a_flapping_link_is_summarised_until_it_is_stable() {
        for period in [4, 60] {
            let lines = log_of(4500, 1, |second| second >= 3600 || second % period < period / 2);
            assert!(lines.len() < 25, "{lines:#?}");
            assert_eq!(lines.last().unwrap(), "the link to manager main is stable again");
        }
    }

    #[test]
    fn a_long_outage_is_logged_while_a_link_flaps_and_rare_ones_always_are() {
        let lines = log_of(300, 1, |second| second > 250 || (second < 100 && second % 4 == 0));
        assert!(lines[lines.len() - 2].contains("90 results saved so far"), "{lines:#?}");
        assert_eq!(lines.last().unwrap(), "connected; sending 154 saved results");
        let hourly = log_of(10 * 3600, 1, |second| second % 3600 != 3000);
        assert_eq!(hourly.iter().filter(|line| line.contains("still probing")).count(), 10);
    }
}
