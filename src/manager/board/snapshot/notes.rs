//! Describes in words what a status says about an agent or a muted target.

use super::{AgentStatus, OverallStatus};
use crate::base::text::with_cause;
use crate::base::units::{format_age, format_count, format_latency};
use crate::manager::evaluate::site::LineState;
use crate::manager::silences::Cause;
use crate::model::Wall;
use crate::model::symptom::Symptom;
use crate::model::wording::{INTERNET_DOWN, LAN_DOWN, SILENCED, SiteProblem, Status};

impl OverallStatus {
    /// Says why the target is shown as muted. One that never alerts is nothing unusual while it is up.
    pub fn describe_muting(&self) -> Option<&'static str> {
        match self.muted? {
            Cause::AlertsOff if self.status() == Status::Up => None,
            Cause::Silence => Some(SILENCED),
            cause => Some(cause.as_str()),
        }
    }
}

impl AgentStatus {
    /// Says why the site causes no alerts, if it doesn't.
    pub fn describe_muting(&self) -> Option<&'static str> {
        let cause = if self.is_in_maintenance { Status::Maintenance.as_str() } else { SILENCED };
        self.is_muted.then_some(cause)
    }

    /// Returns why there is no contact with the agent, once a connection has failed or ended.
    pub fn link_error(&self) -> Option<&str> {
        let link = self.link.as_ref().filter(|link| link.is_away())?;
        Some(link.last_error.as_str()).filter(|error| !error.is_empty())
    }

    /// Names all symptoms of a poor line, as in `packet loss and high latency`.
    pub fn name_symptoms(&self) -> Option<String> {
        let names =
            Vec::from_iter(self.line.symptoms.values().map(|it| it.condition.symptom.name()));
        (!names.is_empty()).then(|| names.join(" and "))
    }

    /// Returns notes that say whether a connected agent's line is degraded, and whether it is the
    /// backup line.
    pub fn line_notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if self.is_connected() && self.line.state == LineState::Degraded {
            let label = self.line.place().label();
            // The loss is shown with every agent.
            let mut all = self.line.symptoms.values();
            let is_only_loss = all.all(|period| period.condition.symptom == Symptom::Loss);
            let symptoms = self.name_symptoms().filter(|_| !is_only_loss);
            notes.push(symptoms.map_or(label.to_string(), |names| format!("{label} with {names}")));
        }
        if self.is_connected() && self.line.is_backup == Some(true) {
            notes.push("on the backup line".to_string());
        }
        notes
    }

    /// Describes the packet loss at the agent's location, or returns `None` if it is unknown or
    /// below one percent.
    pub fn describe_loss(&self) -> Option<String> {
        // The unit is hundredths of a percent.
        if self.line.state == LineState::Unknown || self.loss.hundredths()? < 100 {
            return None;
        }
        let caveat = if self.has_unconfirmed_loss() { " (unconfirmed)" } else { "" };
        Some(format!("{} packet loss{caveat}", self.loss.short_percent()?))
    }

    /// Describes everything unusual about the agent, most severe first. For example:
    ///
    /// - `no contact for 3m: connect to 10.0.0.9:65432: refused`
    /// - `clock 5.0s behind`
    /// - `1,234 to fetch`
    pub fn notes(&self, now: Wall) -> Vec<String> {
        let Some(link) = &self.link else {
            return vec!["no contact yet".to_string()];
        };
        if link.is_revoked {
            return vec!["revoked: invite it again, or remove it from the fleet file".to_string()];
        }
        let mut notes = Vec::new();
        if link.is_away() {
            let absence = format!("no contact for {}", format_age(now.since(link.last_contact())));
            let cause = self.managers_outage.as_ref().unwrap_or(&link.last_error);
            notes.push(with_cause(&absence, cause));
        }
        if self.uplink_down.is_some() {
            let is_lan = self.outage() == Some(SiteProblem::LanDown);
            notes.push(if is_lan { LAN_DOWN } else { INTERNET_DOWN }.to_string());
        }
        if let Some(instability) = self.instability.filter(|_| link.connected && !self.is_lost) {
            let age = format_age(now.since(instability.last_failed_at));
            notes.push(format!(
                "{}: works now, last failed {age} ago (no alerts for short outages)",
                Status::Unstable
            ));
        }
        notes.extend(link.problems());
        notes.extend(self.blindness.iter().cloned());
        // After a restart, the manager only learns an agent's revision when that connects.
        let is_revision_known = link.connected || !link.revision.is_empty();
        if link.pending && link.rejected.is_none() && is_revision_known {
            notes.push("configuration pending".to_string());
        }
        if let Some(ms) = link.clock_skew_ms() {
            let direction = if ms > 0 { "ahead" } else { "behind" };
            let offset = format_latency(ms.unsigned_abs().saturating_mul(1000));
            notes.push(format!("clock {offset} {direction}"));
        }
        notes.extend(link.version.as_ref().map(|version| format!("version {version}")));
        if link.to_fetch > 0 {
            notes.push(format!("{} to fetch", format_count(link.to_fetch)));
        }
        notes
    }
}
