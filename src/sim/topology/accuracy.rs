//! What should hold, but can't for every seed: the right causes, exact times, and the same verdicts
//! after restarts.
//!
//! When several faults overlap, a few seconds can tip a rule that is at its threshold. More rules in
//! the product would only move the threshold, so each of these failures is listed, with its cause.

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

/// The seeds up to this one keep every promise, and pass every check apart from the [`KNOWN_FAILURES`].
pub const LAST_KNOWN: u64 = 1000;

/// The checks that fail, in the order of their seeds. Remove an entry when a change fixes it, and never add one.
pub const KNOWN_FAILURES: &[(u64, Accuracy)] = &[
    // A device fails just before the line and the power. After the manager's restarts, only the line's alert
    // names it, and its own message comes when it is back.
    (152, Accuracy::TargetAlertsAfterRestarts),
    // The agent restarts just as the router answers again, so the LAN's outage extends into the provider's.
    (320, Accuracy::SameAfterRestarts),
    // The VPN fails 9 s after IPv4 has returned, and a firewall follows. Only the run with restarts reports it.
    (378, Accuracy::SameAfterRestarts),
    // The line fails 11 s after the router has returned. With the restarts, that stays one outage of the LAN.
    (478, Accuracy::SameAfterRestarts),
    // A power cut of 24 s lies within an outage of the line. Only the run with restarts tells them apart.
    (513, Accuracy::SameAfterRestarts),
    // The line fails 3 s after the switch has returned. With the restarts, that stays one outage of the LAN.
    (575, Accuracy::SameAfterRestarts),
    // The provider fails for 29 s, just after two hosters. Without the restarts, the servers are blamed.
    (673, Accuracy::SameAfterRestarts),
    // The router reboots for 24 s while a firewall blocks the line. The run with restarts lacks that outage.
    (854, Accuracy::SameAfterRestarts),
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
}
