//! The runs of a heartbeat's job: its recorded check-ins, and the deadlines that passed without one.

use std::time::Duration;

use super::uptime::DownSpan;
use crate::base::sort::CompactSort;
use crate::model::Wall;
use crate::model::heartbeat::{JobRun, Timing};
use crate::model::wording::RunResult;

/// Maximum number of runs that are kept and shown per heartbeat.
pub const RUNS_MAX: usize = 20;
/// How far apart the recorded times of a check-in and of the state change that it causes may be.
pub const TOLERANCE: Duration = Duration::from_secs(1);

/// Returns the results of the latest runs, oldest first. Both `check_ins` and `outages` are in
/// order of time.
pub fn latest_runs(check_ins: &[JobRun], outages: &[DownSpan], timing: &Timing) -> Vec<RunResult> {
    let mut runs: Vec<_> = check_ins.iter().map(|run| (run.at, RunResult::of(*run))).collect();
    let grace = timing.effective_grace();
    let first_known = check_ins.first().map(|run| run.at.before(TOLERANCE));
    for outage in outages.iter().rev().take(RUNS_MAX) {
        // The successful runs around such an old outage are unknown.
        if outage.until.is_some_and(|until| Some(until) < first_known) {
            break;
        }
        // Only observed downtime counts, because a job can't miss a deadline that nobody watched.
        let end = outage.from.after(Duration::from_millis(outage.ms));
        let later = check_ins.partition_point(|run| run.at <= outage.from.after(TOLERANCE));
        let mut deadline = match check_ins[..later].last() {
            Some(run) if run.has_failed => deadline_after(run.at, timing),
            _ => Some(outage.from),
        };
        let during = check_ins[later..].iter().map(|run| run.at).take_while(|at| *at < end);
        for next_check_in in during.chain([end.offset_by(1)]) {
            let missed =
                std::iter::successors(deadline, |at| deadline_after(at.before(grace), timing));
            let missed = missed.take_while(|at| *at < next_check_in).take(RUNS_MAX);
            runs.extend(missed.map(|at| (at, RunResult::Missed)));
            deadline = deadline_after(next_check_in, timing);
        }
    }
    runs.compact_sort_by_key(|(at, _)| *at);
    let skipped = runs.len().saturating_sub(RUNS_MAX);
    runs.into_iter().skip(skipped).map(|(_, result)| result).collect()
}

fn deadline_after(check_in: Wall, timing: &Timing) -> Option<Wall> {
    Some(timing.next_due(check_in)?.after(timing.effective_grace()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Heartbeat;

    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn each_run_counts_once_however_long_its_outage_lasts() {
        let grace = Some(Duration::from_hours(1));
        let daily = Timing::Period(Heartbeat { grace, ..Heartbeat::new(Duration::from_hours(24)) });
        // The hours of the check-ins, negative if they failed, and the hours of the outages.
        for (check_ins, outages, expected) in [
            (&[1_i64, 25, 49][..], &[][..], "sss"),
            (&[1, -25], &[(25, 40)], "sf"),
            (&[1, -25, 49], &[(25, 49)], "sfs"),
            (&[1, -25, -49, 73], &[(25, 73)], "sffs"),
            (&[1], &[(26, 40)], "sm"),
            (&[1, 80], &[(26, 80)], "smmms"),
            (&[1, -25], &[(25, 60)], "sfm"),
            (&[1, -30], &[(26, 50)], "smf"),
            (&[], &[(25, 26)], "m"),
            (&[500], &[(26, 30)], "s"),
            (&[1], &[(26, 9_000)], &"m".repeat(RUNS_MAX)),
        ] {
            let run = |hour: &i64| JobRun {
                at: Wall(hour.unsigned_abs() * HOUR_MS),
                has_failed: *hour < 0,
            };
            let outage = |&(from, until): &(u64, u64)| DownSpan {
                from: Wall(from * HOUR_MS),
                until: Some(Wall(until * HOUR_MS)),
                ms: (until - from) * HOUR_MS,
            };
            let runs = latest_runs(
                &Vec::from_iter(check_ins.iter().map(run)),
                &Vec::from_iter(outages.iter().map(outage)),
                &daily,
            );
            let letters: String = runs.iter().map(|result| &result.as_str()[..1]).collect();
            assert_eq!(letters, expected, "{check_ins:?} {outages:?}");
        }
    }
}
