//! Derives a target's effective rules from its own settings and the fleet's defaults.

use std::time::Duration;

use super::{Catalogue, Fleet, FleetTarget, Settings};
use crate::config::script::TlsMode;
use crate::model::{
    CERT_DAYS_DEFAULT, Datagram, MonitoredTarget, RECOVERY_INTERVAL, Recheck, Rules, Target,
    Versioned, Wall, Want,
};

/// Lower bound on the result of [`Fleet::lookback`].
///
/// A restarted manager sees nothing earlier. If a target and its dependency both failed before that, it
/// can't tell that the target went on answering without the dependency, and so shows it as unreachable.
/// An open alert stays open.
const LOOKBACK_MIN: Duration = Duration::from_hours(1);

/// The `loss` of ping and DNS targets. Other checks have no default, because a server whose accept queue is
/// full looks as if it lost packets.
const LOSS_DEFAULT: u32 = 10;

/// Builds the rules for evaluating a target from its `settings`, using the built-in default for
/// each setting that is unset.
pub(super) fn rules(settings: Settings, want: Want, datagram: Option<Datagram>) -> Rules {
    let defaults = Rules::default();
    Rules {
        // Disable the `slow` threshold for a port that is expected to be closed, because its
        // response time is meaningless.
        slow: match want {
            Want::Open => settings.slow.or(defaults.slow),
            Want::Refused | Want::Closed => None,
        },
        loss: settings.loss.or(datagram.map(|_| LOSS_DEFAULT)).filter(|percent| *percent > 0),
        ignores_loss: settings.loss == Some(0),
        down_after: settings.down_after.unwrap_or(defaults.down_after),
        up_after: settings.up_after.unwrap_or(defaults.up_after),
        down_when: settings.down_when.unwrap_or(defaults.down_when),
        has_explicit_quorum: settings.down_when.is_some(),
        cert_days: settings.cert_days,
        interval: settings.interval.unwrap_or(defaults.interval),
        needs_line: settings.needs_line,
    }
}

/// Converts what agents are sent (`probe`) and what the manager evaluates (`rules`) back to the form
/// of the fleet file. No other source is used, so that a display can't disagree with either.
fn as_settings(probe: &Target, rules: Rules) -> Settings {
    let has_rechecks = !probe.recheck.after.is_zero();
    Settings {
        interval: Some(probe.interval),
        timeout: Some(probe.timeout),
        retries: Some(probe.retries),
        retry_interval: Some(if has_rechecks { probe.recheck.after } else { probe.interval }),
        slow: rules.slow,
        loss: if rules.ignores_loss { Some(0) } else { rules.loss },
        down_after: Some(rules.down_after),
        up_after: Some(rules.up_after),
        down_when: Some(rules.down_when),
        cert_days: rules.cert_days.or(Some(CERT_DAYS_DEFAULT)),
        needs_line: rules.needs_line,
    }
}

impl Fleet {
    /// Returns the rules that currently apply to `target`.
    pub(crate) fn rules_of(&self, target: &FleetTarget) -> Rules {
        rules(self.settings_of(target), target.want, target.kind.datagram())
    }

    /// Returns the `urgent` of targets and agents that don't set their own, including heartbeats.
    pub(crate) fn is_urgent_by_default(&self) -> bool {
        self.defaults.urgent.unwrap_or(true)
    }

    /// Returns the `outage_after` of a target or agent whose entry has this `own` value.
    pub(crate) fn outage_after(&self, own: Option<Duration>) -> Option<Duration> {
        own.or(self.defaults.outage_after)
    }

    /// Returns a copy of `target` in which every default is written out, for display.
    pub(crate) fn in_force(&self, target: &FleetTarget) -> FleetTarget {
        let mut shown = target.clone();
        shown.urgent.get_or_insert(self.is_urgent_by_default());
        shown.outage_after = self.outage_after(target.outage_after);
        let Some(timing) = target.kind.timing() else {
            if target.exchange.is_tls_implied {
                shown.exchange.tls = Some(TlsMode::Implicit);
            }
            // `slow` is shown as it is configured, even for a closed port that ignores it.
            let rules = rules(self.settings_of(target), Want::Open, target.kind.datagram());
            shown.settings = as_settings(&self.resolved(target), rules);
            if let Some(chosen) = self.settings_of(target).retry_interval {
                // Hide the millisecond that `recheck_of` may have added.
                shown.settings.retry_interval = shown.settings.retry_interval.min(Some(chosen));
            }
            return shown;
        };
        shown.kind = self.kind_with_zone(target);
        if let Some(check_in) = shown.kind.check_in_settings() {
            *check_in.grace = Some(timing.effective_grace());
        }
        shown
    }

    /// Returns the settings for rechecks, the extra probes that confirm a change in `target`'s
    /// state. Rechecks are disabled unless they would be more frequent than the regular probes.
    pub(super) fn recheck_of(&self, target: &FleetTarget) -> Recheck {
        let rules = self.rules_of(target);
        let default = Recheck::default_after(rules.interval);
        let after = match self.settings_of(target).retry_interval {
            // The agent recognises a chosen value by its difference from the default. A key for that
            // would make agents of 0.13.0 reject their configuration.
            Some(chosen) if chosen == default && chosen > RECOVERY_INTERVAL => {
                chosen + Duration::from_millis(1)
            }
            chosen => chosen.unwrap_or(default),
        };
        if after >= rules.interval {
            return Recheck::default();
        }
        Recheck { after, times: rules.down_after.max(rules.up_after) - 1 }
    }

    /// Returns how far back results must be read to determine every target's state at a given time.
    pub(crate) fn lookback(&self) -> Duration {
        lookback(self.targets.iter().map(|target| self.rules_of(target)))
    }

    /// Resolves `entries`, and adds the current and past rules for evaluating their results.
    pub(crate) fn monitored(
        &self,
        entries: &[&FleetTarget],
    ) -> impl Iterator<Item = MonitoredTarget> {
        let targets = self.resolve_all(entries.iter().copied(), &|_| None);
        targets.zip(entries).map(|(target, entry)| {
            let rules = match self.catalogue.listed(&target.name) {
                Some(known) => Versioned::clone(&known.rules),
                None => Versioned::new(self.rules_of(entry), Vec::new()),
            };
            MonitoredTarget { target, rules }
        })
    }
}

impl Catalogue {
    /// Returns how far back results must be read to determine every target's state at `at`. Unlike
    /// [`Fleet::lookback`], this uses the targets and rules that applied at that time.
    pub fn lookback(&self, at: Wall) -> Duration {
        let existing = self.targets().filter(|target| {
            target.added() <= at && target.removed().is_none_or(|removed| at < removed)
        });
        lookback(existing.map(|target| *target.rules.at(at)))
    }
}

fn lookback(all_rules: impl Iterator<Item = Rules>) -> Duration {
    let results_needed = |rules: Rules| rules.down_after.max(rules.up_after) + 1;
    all_rules.map(|rules| rules.interval * results_needed(rules)).fold(LOOKBACK_MIN, Duration::max)
}
