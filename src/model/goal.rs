//! Uptime goals, against which reports give their verdicts.

use std::fmt;
use std::str::FromStr;

use crate::base::json::{Field, Kind, Value};

/// Maximum number of decimal places in a goal's percentage.
const DECIMALS_MAX: usize = 4;
const MILLION: u32 = 1_000_000;
const MILLIONTHS_PER_PERCENT: u32 = MILLION / 100;

const EXPECTED: &str = "expected a percentage above 0 and up to 100, such as 99.9";

/// The share of time in which a target should be up. It is written as a percentage, and stored as
/// an integer so that verdicts are exact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Goal {
    millionths: u32,
}

impl Goal {
    /// Returns the goal in millionths: 999,000 for 99.9 %.
    pub fn millionths(self) -> u32 {
        self.millionths
    }
}

impl FromStr for Goal {
    type Err = String;

    fn from_str(text: &str) -> Result<Goal, String> {
        let text = text.trim_end_matches(['%', ' ']);
        let (whole, decimals) = text.split_once('.').unwrap_or((text, ""));
        let decimals = decimals.trim_end_matches('0');
        if !whole.bytes().chain(decimals.bytes()).all(|byte| byte.is_ascii_digit()) {
            return Err(EXPECTED.to_string());
        }
        if decimals.len() > DECIMALS_MAX {
            return Err(format!("expected at most {DECIMALS_MAX} decimal places"));
        }
        match format!("{whole}{decimals:0<DECIMALS_MAX$}").parse() {
            Ok(millionths @ 1..=MILLION) => Ok(Goal { millionths }),
            _ => Err(EXPECTED.to_string()),
        }
    }
}

impl fmt::Display for Goal {
    /// Writes the percentage without a unit or trailing zeros, such as `99.9`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = self.millionths / MILLIONTHS_PER_PERCENT;
        let decimals = self.millionths % MILLIONTHS_PER_PERCENT;
        let text = format!("{whole}.{decimals:0DECIMALS_MAX$}");
        f.pad(text.trim_end_matches('0').trim_end_matches('.'))
    }
}

impl Field for Goal {
    fn read(value: &Value<'_>) -> Result<Goal, String> {
        match value.kind() {
            Kind::Number(text) => text.parse(),
            _ => Err(EXPECTED.to_string()),
        }
    }

    fn write(&self, out: &mut String) {
        out.push_str(&self.to_string());
    }
}

/// The `goal` of a target, which overrides that of its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TargetGoal {
    Own(Goal),
    /// `"goal": false`. The target gets no verdict, and doesn't affect that of its group.
    Exempt,
}

impl FromStr for TargetGoal {
    type Err = String;

    fn from_str(text: &str) -> Result<TargetGoal, String> {
        if text == "false" {
            return Ok(TargetGoal::Exempt);
        }
        text.parse().map(TargetGoal::Own).map_err(|expected| format!("{expected}, or false"))
    }
}

impl Field for TargetGoal {
    fn read(value: &Value<'_>) -> Result<TargetGoal, String> {
        match value.kind() {
            Kind::Bool(false) => Ok(TargetGoal::Exempt),
            _ => Goal::read(value).map(TargetGoal::Own),
        }
    }

    fn write(&self, out: &mut String) {
        match self {
            TargetGoal::Own(goal) => goal.write(out),
            TargetGoal::Exempt => out.push_str("false"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_goal_is_an_exact_percentage() {
        for (text, millionths, written) in [
            ("99.9", 999_000, "99.9"),
            ("99.950000", 999_500, "99.95"),
            ("99.0001", 990_001, "99.0001"),
            ("100", 1_000_000, "100"),
            ("90.0", 900_000, "90"),
            ("0.5", 5_000, "0.5"),
        ] {
            let goal: Goal = text.parse().unwrap();
            assert_eq!((goal.millionths(), goal.to_string().as_str()), (millionths, written));
        }
        for bad in ["", "0", "-1", "100.01", "99.99999", "1e2", "99,9", "99999999999"] {
            assert!(bad.parse::<Goal>().is_err(), "{bad}");
        }
    }
}
