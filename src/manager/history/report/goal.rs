//! Decides whether targets and groups met their uptime goals.

use super::part::{Row, TargetPart};
use super::{Report, UnobservedRule};
use crate::base::keyword::words;
use crate::model::stats::Ratio;
use crate::model::{Goal, Name};

const MILLION: u128 = 1_000_000;

words! {
    /// The variants are ordered from best to worst.
    pub enum Verdict {
        Met = "met",
        /// Results are pending, lost ones could change the verdict, or the target was never observed.
        Undecided = "undecided",
        Missed = "missed",
    }
}

impl Verdict {
    /// Returns the verdict on a set of targets, which meets its goal only if each of them does.
    pub fn of_all(verdicts: impl IntoIterator<Item = Verdict>) -> Option<Verdict> {
        verdicts.into_iter().max()
    }

    pub fn is_met(self) -> Option<bool> {
        (self != Verdict::Undecided).then_some(self == Verdict::Met)
    }
}

/// How one target did against its goal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Assessment {
    pub verdict: Verdict,
    /// The most downtime that would meet the goal.
    pub allowed_ms: u64,
}

impl Assessment {
    fn new(goal: Goal, Ratio(up_ms, counted_ms): Ratio) -> Assessment {
        let allowed = u128::from(counted_ms) * (MILLION - u128::from(goal.millionths())) / MILLION;
        // The quotient is at most `counted_ms`, so the cast is lossless.
        let allowed_ms = allowed as u64;
        let down_ms = counted_ms - up_ms;
        let verdict = if down_ms <= allowed_ms { Verdict::Met } else { Verdict::Missed };
        Assessment { verdict, allowed_ms }
    }
}

impl Report {
    /// Returns `None` if the row has no goal.
    pub fn assess(&self, row: Row<'_>) -> Option<Assessment> {
        let TargetPart { ref stats, goal, lost_ms, is_pending, .. } = *row.part;
        let goal = goal?;
        let Ratio(up_ms, counted_ms) = self.uptime_of(stats);
        let mut assessment = Assessment::new(goal, Ratio(up_ms, counted_ms));

        // The target may have been up for all of the lost time, or down for all of it.
        let total_ms = match self.request.unobserved {
            UnobservedRule::Ignore => counted_ms + lost_ms,
            UnobservedRule::Down => counted_ms,
        };
        let best = Assessment::new(goal, Ratio(up_ms + lost_ms, total_ms));
        let worst = Assessment::new(goal, Ratio(up_ms, total_ms));
        let is_unobserved = counted_ms == 0 && stats.listed_unobserved_ms() > 0;
        let is_open = is_pending || self.request.is_month_open();
        if best.verdict != worst.verdict || is_unobserved || is_open {
            assessment.verdict = Verdict::Undecided;
        }
        Some(assessment)
    }

    /// Returns whether the row's group has a goal that doesn't apply to the row.
    pub fn is_exempt(&self, row: Row<'_>) -> bool {
        let group = row.part.group.as_ref();
        row.part.goal.is_none() && group.is_some_and(|group| self.group_goals.contains_key(group))
    }

    /// Returns a group's goal and its verdict, or `None` if it has no goal. The verdict is missing
    /// if all of the group's targets are exempt.
    pub fn assess_group(&self, group: &Name) -> Option<(Goal, Option<Verdict>)> {
        let goal = *self.group_goals.get(group)?;
        let rows = self.rows().filter(|row| row.part.group.as_ref() == Some(group));
        Some((goal, Verdict::of_all(rows.filter_map(|row| Some(self.assess(row)?.verdict)))))
    }
}

/// Formats a share of time as a percentage without the sign. It is truncated, and has as many decimals as
/// `goal` but at least two, so that it is below the goal only if the goal was missed.
pub fn uptime_digits(Ratio(up_ms, total_ms): Ratio, goal: Option<Goal>) -> Option<String> {
    let goal = goal.map_or_default(|goal| goal.to_string());
    let decimals = goal.split_once('.').map_or(0, |(_, decimals)| decimals.len()).max(2);
    let scale = 10u128.pow(decimals as u32);
    let scaled = (u128::from(up_ms) * 100 * scale).checked_div(total_ms.into())?;
    Some(format!("{}.{:0decimals$}", scaled / scale, scaled % scale))
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Met, Missed, Undecided};
    use super::*;

    const MONTH_MS: u64 = 30 * 86_400_000;

    #[test]
    fn a_goal_is_met_up_to_the_last_millisecond_that_it_allows() {
        for (goal, down_ms, allowed_ms, verdict, shown) in [
            ("99.9", 2_592_000, 2_592_000, Met, "99.90"),
            ("99.9", 2_592_001, 2_592_000, Missed, "99.89"),
            ("99.995", 129_600, 129_600, Met, "99.995"),
            ("99.995", 129_601, 129_600, Missed, "99.994"),
            ("100", 0, 0, Met, "100.00"),
            ("100", 1, 0, Missed, "99.99"),
        ] {
            let goal: Goal = goal.parse().unwrap();
            let uptime = Ratio(MONTH_MS - down_ms, MONTH_MS);
            let expected = Assessment { verdict, allowed_ms };
            assert_eq!(Assessment::new(goal, uptime), expected);
            assert_eq!(uptime_digits(uptime, Some(goal)).unwrap(), shown);
        }
    }

    #[test]
    fn a_group_meets_its_goal_only_if_each_target_does() {
        for (verdicts, expected) in [
            (&[][..], None),
            (&[Met, Met], Some(Met)),
            (&[Met, Missed, Met], Some(Missed)),
            (&[Met, Undecided], Some(Undecided)),
            (&[Undecided, Missed, Met], Some(Missed)),
        ] {
            assert_eq!(Verdict::of_all(verdicts.iter().copied()), expected);
        }
    }
}
