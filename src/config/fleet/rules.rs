//! How a target is probed, and how its results become its state: by its settings, else by the defaults.

use std::time::Duration;

use super::{Fleet, FleetTarget, Settings};
use crate::model::{CERT_DAYS_USUAL, Name, Recheck, Rules, Want, Watched};

/// The time between probes while a change is not decided, where none is given: a quarter
/// of the interval, but no less than this.
const RECHECK_INTERVAL_MIN: Duration = Duration::from_secs(1);
const RECHECKS_IN_INTERVAL: u32 = 4;

const LOOKS_BACK_MIN: Duration = Duration::from_secs(3600);

pub(super) fn rules(own: Settings, want: Want) -> Rules {
    let usual = Rules::default();
    Rules {
        // How long it takes to find a port shut says nothing of a service.
        slow: match want {
            Want::Open => own.slow.or(usual.slow),
            Want::Refused | Want::Closed => None,
        },
        loss: own.loss,
        down_after: own.down_after.unwrap_or(usual.down_after),
        up_after: own.up_after.unwrap_or(usual.up_after),
        down_when: own.down_when.unwrap_or(usual.down_when),
        cert_days: own.cert_days,
        interval: own.interval.unwrap_or(usual.interval),
    }
}

impl Fleet {
    pub fn rules_of(&self, target: &FleetTarget) -> Rules {
        rules(self.settings_of(target), target.want)
    }

    /// A target with every setting filled in: its own, else the default.
    pub fn in_force(&self, target: &FleetTarget) -> FleetTarget {
        let (terms, rules) = (self.resolved(target), self.rules_of(target));
        let recheck = Some(terms.recheck.after).filter(|after| !after.is_zero());
        let settings = Settings {
            interval: Some(terms.interval),
            timeout: Some(terms.timeout),
            retries: Some(terms.retries),
            down_after: Some(rules.down_after),
            up_after: Some(rules.up_after),
            retry_interval: recheck.or(Some(terms.interval)),
            down_when: Some(rules.down_when),
            cert_days: rules.cert_days.or(Some(CERT_DAYS_USUAL)),
            ..self.settings_of(target)
        };
        FleetTarget { settings, ..target.clone() }
    }

    /// How its agents probe it while a change is not decided: as often as its rules may
    /// need results for that, but no more often than its interval says anyway.
    pub(super) fn recheck_of(&self, target: &FleetTarget) -> Recheck {
        let rules = self.rules_of(target);
        let usual = RECHECK_INTERVAL_MIN.max(rules.interval / RECHECKS_IN_INTERVAL);
        match self.settings_of(target).retry_interval.unwrap_or(usual) {
            after if after >= rules.interval => Recheck::default(),
            after => Recheck { after, times: rules.down_after.max(rules.up_after) - 1 },
        }
    }

    /// What came so long before a time may decide what was so then.
    pub fn looks_back(&self) -> Duration {
        let decides = |target| {
            let rules = self.rules_of(target);
            rules.interval * (rules.down_after.max(rules.up_after) + 1)
        };
        self.targets.iter().map(decides).max().unwrap_or_default().max(LOOKS_BACK_MIN)
    }

    /// The targets that this agent probes, in the file's order, as the manager follows them.
    pub fn watched_by(&self, agent: &Name) -> Vec<Watched> {
        let targets = self.targets_for(agent).into_iter().zip(self.probed_by(agent));
        targets.map(|(target, of)| Watched { target, rules: self.rules_over_time(of) }).collect()
    }
}
