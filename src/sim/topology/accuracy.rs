//! What should hold, but can't for every seed: the right causes, exact times, and the same verdicts
//! after restarts.
//!
//! When several faults overlap, a few seconds can tip a rule that is at its threshold. More rules in
//! the product would only move the threshold, so these failures are counted, and no count may rise.

use std::ops::Range;

use super::check::{self, Checked};
use super::{Twins, alerts, restarts};

/// One check of accuracy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Accuracy {
    /// A target's outage in the report begins with a fault that may be taken for its own.
    TargetOutages,
    /// The same in the run with restarts.
    TargetOutagesAfterRestarts,
    /// The site's outages in the report last no longer than its faults.
    SiteOutages,
    /// A fault that cuts the site off has the right cause.
    SiteCauses,
    /// At each moment of a lasting fault, the report blames the nearest object that has failed.
    Culprits,
    /// Packet loss is reported once, and at the right place.
    DegradedPeriods,
    /// The report has the times at which the backup line was in use.
    BackupPeriods,
    /// Even a target's short outages are announced, and with the right start.
    TargetAlerts,
    /// The same in the run with restarts.
    TargetAlertsAfterRestarts,
    /// Packet loss is announced, with the same place as in the report.
    LineAlerts,
    /// Restarts change neither the culprit of a lasting fault nor its length.
    SameAfterRestarts,
}

/// How often each check may fail on a range of seeds. Checks that aren't listed must not fail at all.
struct Limits {
    seeds: Range<u64>,
    failures: &'static [(Accuracy, usize)],
}

/// Lower a count when a change improves it, and never raise one. The ranges are nested, so that a short
/// run is held to the strictest limits that cover it. They are those of the suite `library`, of
/// `TCPMON_SCALE=10`, and of the release check.
const LIMITS: [Limits; 3] = [
    Limits { seeds: 1..13, failures: &[] },
    Limits {
        seeds: 1..301,
        failures: &[(Accuracy::TargetAlertsAfterRestarts, 1), (Accuracy::SameAfterRestarts, 1)],
    },
    Limits {
        seeds: 1..1001,
        failures: &[
            (Accuracy::TargetOutages, 1),
            (Accuracy::TargetOutagesAfterRestarts, 1),
            (Accuracy::TargetAlertsAfterRestarts, 1),
            (Accuracy::SameAfterRestarts, 7),
        ],
    },
];

impl Accuracy {
    pub const ALL: [Accuracy; 11] = [
        Accuracy::TargetOutages,
        Accuracy::TargetOutagesAfterRestarts,
        Accuracy::SiteOutages,
        Accuracy::SiteCauses,
        Accuracy::Culprits,
        Accuracy::DegradedPeriods,
        Accuracy::BackupPeriods,
        Accuracy::TargetAlerts,
        Accuracy::TargetAlertsAfterRestarts,
        Accuracy::LineAlerts,
        Accuracy::SameAfterRestarts,
    ];

    pub fn check(self, twins: &Twins) -> Checked {
        let Twins { world, plain, restarted_world, restarted } = twins;
        match self {
            Accuracy::TargetOutages => check::check_target_outages(world, &plain.report),
            Accuracy::TargetOutagesAfterRestarts => {
                check::check_target_outages(restarted_world, &restarted.report)
            }
            Accuracy::SiteOutages => check::check_site_outages(world, &plain.report),
            Accuracy::SiteCauses => check::check_site_causes(world, &plain.report),
            Accuracy::Culprits => check::check_culprits(world, &plain.report),
            Accuracy::DegradedPeriods => check::check_degraded_periods(world, &plain.report),
            Accuracy::BackupPeriods => check::check_backup_periods(world, &plain.report),
            Accuracy::TargetAlerts => alerts::check_targets(world, plain),
            Accuracy::TargetAlertsAfterRestarts => {
                alerts::check_targets(restarted_world, restarted)
            }
            Accuracy::LineAlerts => alerts::check_line(world, plain),
            Accuracy::SameAfterRestarts => {
                restarts::compare(restarted_world, &plain.report, &restarted.report)
            }
        }
    }

    /// Returns on how many of `seeds` this check may fail, or `None` if nobody has counted on those.
    pub fn limit(self, seeds: &Range<u64>) -> Option<usize> {
        let limits = LIMITS
            .iter()
            .find(|limits| limits.seeds.start <= seeds.start && seeds.end <= limits.seeds.end)?;
        let listed = limits.failures.iter().find(|(check, _)| *check == self);
        Some(listed.map_or(0, |(_, count)| *count))
    }
}

#[test]
fn a_run_has_the_strictest_limits_that_cover_its_seeds() {
    let check = Accuracy::SameAfterRestarts;
    assert_eq!(check.limit(&(1..13)), Some(0));
    assert_eq!(check.limit(&(1..301)), Some(1));
    assert_eq!(Accuracy::SiteCauses.limit(&(1..1001)), Some(0));
    assert_eq!(check.limit(&(1000..1002)), None);
}
