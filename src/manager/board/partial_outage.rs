//! Places that disagree: a target is up by its rule, while some of its agents can't reach it for long, or
//! see another certificate. The cause is on the way: a route, a firewall, or somebody in between.

use std::time::Duration;

use super::change_text::NAMED_MAX;
use super::live_row::{LiveRow, latest};
use super::{Board, Condition, Fact, State};
use crate::base::text::{listed, with_cause};
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::evaluate::timeline::Timeline;
use crate::model::Wall;

/// How long places have to differ.
pub const PARTLY_AFTER: Duration = Duration::from_secs(600);

impl Board {
    /// Whether a target is up from all places, and when to look again though nothing has come. `None`
    /// while that is not known.
    pub(super) fn partly(&mut self, target: TargetNo, now: Wall) -> (Option<Fact>, Option<Wall>) {
        if self.verdicts.target(target).state().answers() != Some(true) {
            return (None, None);
        }
        let differs = !self.with_other_certificate(target).is_empty();
        let known = self.targets[target].differs_since;
        let differs_since = differs.then(|| known.unwrap_or(now));
        self.targets[target].differs_since = differs_since;
        let rows = self.plan.rows_of(target).map(|row| self.verdicts.row(row));
        let failing = rows.clone().filter(|row| row.state() == State::Down);
        let since = failing.filter_map(Timeline::latest).map(|(_, since)| since);
        let was_partly = self.targets[target].partly.is_some_and(|was| !was.is_fine());
        let Some(since) = since.chain(differs_since).min() else {
            let may_fail = |row: &Timeline| match row.state() {
                // After a restart, agents report one after the other.
                State::Unknown => true,
                State::Stale => row.latest().is_some_and(|(state, _)| state == State::Down),
                _ => false,
            };
            let is_open = was_partly && rows.clone().any(may_fail);
            return (Some(Condition::Fine.since(now)).filter(|_| !is_open), None);
        };
        let due = since.after(PARTLY_AFTER);
        let is = if due <= now || was_partly { Condition::Partly } else { Condition::Fine };
        (Some(is.since(since)), Some(due).filter(|due| *due > now))
    }

    /// What was announced of it last, unless it may have changed: the agent that can't reach it may be
    /// away.
    pub(super) fn known_partly(&self, target: TargetNo) -> Option<Fact> {
        let is_up = self.verdicts.target(target).state().answers() == Some(true);
        let differs = || {
            let fails = !self.agreeing(target, Condition::Down).is_empty();
            fails || !self.with_other_certificate(target).is_empty()
        };
        self.targets[target].partly.filter(|is| is_up && (is.is_fine() || differs()))
    }

    /// How places differ: `not from attic: connect to 10.0.0.7:443: timed out after 3s`.
    pub(super) fn apart(&self, target: TargetNo) -> String {
        let failing = self.agreeing(target, Condition::Down);
        if !failing.is_empty() {
            let cause = latest(&failing).map_or("", |last| &last.text);
            return with_cause(&format!("not from {}", names(&failing)), cause);
        }
        format!("with another certificate from {}", names(&self.with_other_certificate(target)))
    }

    /// The rows that see another certificate than the first one that answers.
    fn with_other_certificate(&self, target: TargetNo) -> Vec<&LiveRow> {
        let rows = self.agreeing(target, Condition::Fine).into_iter();
        let mut rows = rows.filter(|row| row.certificate.is_some());
        let first = rows.next().and_then(shown);
        rows.filter(|row| shown(row) != first).collect()
    }
}

/// What tells two certificates apart. Earlier agents tell no more.
fn shown(row: &LiveRow) -> Option<(Wall, &str)> {
    row.certificate.as_ref().map(|certificate| (certificate.until, &*certificate.issuer))
}

fn names(rows: &[&LiveRow]) -> String {
    let names: Vec<&str> = rows.iter().map(|row| row.agent.as_str()).collect();
    listed(&names, NAMED_MAX)
}
