//! A target, and the settings with which it is probed.

use std::collections::VecDeque;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use super::script::{CertRule, Script, Step};
use super::{CheckKind, Name, TargetAddress};
use crate::base::keyword::words;
use crate::base::text::redact::has_marked_secret;
use crate::base::units::{Family, HostPort};

/// An endpoint that an agent probes. Dereferences to its [`ProbeSettings`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Target {
    pub name: Name,
    /// The host and port, before name resolution. For display, use `full_address`, which also shows
    /// the kind of check.
    pub address: HostPort,
    /// The probe settings, shared among targets with equal settings to save memory.
    pub settings: Arc<ProbeSettings>,
}

/// Settings that control how often and how a target is probed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProbeSettings {
    pub kind: CheckKind,
    pub interval: Duration,
    /// Time limit for the whole probe, including name resolution and all attempts on all
    /// addresses. Never exceeds `interval`.
    pub timeout: Duration,
    /// Number of additional attempts after the first one fails.
    pub retries: u32,
    pub family: Family,
    pub want: Want,
    pub script: Script,
    /// The rule for certificates after a redirect, if an HTTP check starts without TLS.
    pub redirect_cert: Option<CertRule>,
    pub recheck: Recheck,
    /// Whether the check judges certificates, redirects and credentials as a client would, where `cert`
    /// and `redirects` aren't set. Otherwise they are `warn` and `same-host`, which is what releases up
    /// to 0.12.0 mean by omitting them. Like a client, a mail preset without TLS then uses STARTTLS
    /// if the server offers it.
    pub has_client_defaults: bool,
}

/// How soon the agent notices and confirms a recovery, unless the user has chosen a longer time.
pub const RECOVERY_INTERVAL: Duration = Duration::from_secs(30);

impl ProbeSettings {
    /// Returns the longest time between the probes that look for a recovery or confirm one.
    pub(crate) fn recovery_interval(&self) -> Duration {
        let after = self.recheck.after;
        if after.is_zero() || self.kind.is_heartbeat() {
            self.interval
        } else if after.as_millis() == Recheck::default_after(self.interval).as_millis() {
            RECOVERY_INTERVAL
        } else {
            RECOVERY_INTERVAL.max(after)
        }
    }

    /// Returns whether the check sends a password or token: in its HTTP request, or in its script after
    /// the TLS handshake.
    pub(crate) fn sends_credentials(&self) -> bool {
        if let CheckKind::Http(check) = &self.kind {
            return check.has_credentials || (self.has_client_defaults && check.has_named_secret());
        }
        let mut encrypted = self.script.steps.iter().skip_while(|it| !matches!(it, Step::Tls(_)));
        encrypted.any(|step| {
            matches!(step, Step::Send(bytes) if has_marked_secret(&String::from_utf8_lossy(bytes)))
        })
    }

    /// Returns whether the check uses TLS, or a redirect or an offer of STARTTLS can lead it there.
    pub(crate) fn may_use_tls(&self) -> bool {
        self.script.has_tls() || self.has_client_defaults || matches!(self.kind, CheckKind::Http(_))
    }

    /// Returns whether a probe exchanges any data with the server after it has connected.
    pub(crate) fn has_exchange(&self) -> bool {
        !self.script.steps.is_empty() || matches!(self.kind, CheckKind::Http(_))
    }
}

impl Deref for Target {
    type Target = ProbeSettings;

    fn deref(&self) -> &ProbeSettings {
        &self.settings
    }
}

/// Interns recently seen probe settings. This saves memory, because most fleets use only a few
/// distinct combinations.
#[derive(Debug, Default)]
pub struct SettingsInterner(VecDeque<Arc<ProbeSettings>>);

const INTERNED_SETTINGS_MAX: usize = 16;

impl SettingsInterner {
    /// Replaces the target's settings with an equal interned copy, or interns them if they are new.
    pub fn intern(&mut self, target: &mut Target) {
        match self.0.iter().find(|seen| **seen == target.settings) {
            Some(seen) => target.settings = Arc::clone(seen),
            None => {
                self.0.truncate(INTERNED_SETTINGS_MAX - 1);
                self.0.push_front(Arc::clone(&target.settings));
            }
        }
    }
}

impl Target {
    pub fn new(name: Name, address: HostPort, settings: ProbeSettings) -> Target {
        Target { name, address, settings: Arc::new(settings) }
    }

    /// Returns the address as users write it, such as `ping://printer`.
    pub(crate) fn full_address(&self) -> TargetAddress {
        TargetAddress::new(&self.address, &self.kind)
    }
}

/// Settings for the extra probes that run after a target's result changes, to confirm the change
/// sooner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Recheck {
    /// Time between the extra probes that confirm a state change. Setting it to zero, or to the
    /// target's normal interval, disables those probes.
    pub after: Duration,
    /// The number of extra probes to run when a target's result differs from its previous result.
    pub times: u32,
}

impl Recheck {
    /// Returns the default of [`Recheck::after`] for a target with this `interval`.
    pub(crate) fn default_after(interval: Duration) -> Duration {
        /// The number of rechecks that fit into an interval.
        const PER_INTERVAL: u32 = 4;
        const SHORTEST: Duration = Duration::from_secs(1);
        SHORTEST.max(interval / PER_INTERVAL)
    }
}

words! {
    /// The expected state of a port.
    #[derive(Default)]
    pub enum Want {
        #[default]
        Open = "open",
        Refused = "refused",
        /// The port must not accept connections. It may either refuse them or not respond.
        Closed = "closed",
    }
}
