//! The log's lines about sites. People filter on them, so their wording must not change.

use super::site::{Cause, SiteText, join_causes};
use super::style::{describe_period, duration_suffix};
use crate::base::text::with_cause;
use crate::base::time_zone::Zone;
use crate::base::units::{format_incident_length, format_latency};
use crate::manager::evaluate::site::{SiteCause, SiteOutage};
use crate::model::alert::{Condition, Subject};
use crate::model::symptom::Grade;

impl SiteText<'_> {
    pub fn log_line(&self, zone: &Zone) -> String {
        let change = self.change;
        if change.is_past() {
            return self.describe_past(zone);
        }
        if !matches!(change.subject, Subject::Agent(_)) {
            return self.describe_line();
        }
        if let Some(text) = self.describe_agent() {
            let is_back =
                change.was.condition.is_site_outage() && change.is.condition == Condition::Trouble;
            let causes = self.describe_outages(&self.ended_outages()).filter(|_| is_back);
            return causes.map(|causes| format!("{causes}; {text}")).unwrap_or(text);
        }

        let network = if self.anchors().is_empty() { "network" } else { "uplink" };
        let has_network = format!("has its {network} again");
        let (with_causes, state) = match (change.is.condition, change.was.condition) {
            (Condition::UplinkDown, _) => return self.describe_uplink_down(),
            (Condition::Flapping, _) => return self.describe_flapping(),
            (_, Condition::UplinkDown) => (self.describe_recovery(&has_network), &*has_network),
            (_, Condition::Away) => (self.describe_recovery("is back"), "connected"),
            (_, Condition::Flapping) => (self.describe_stable(), "is stable again"),
            _ => (None, "connected"),
        };
        let suffix = duration_suffix(change, self.names);
        with_causes.unwrap_or_else(|| format!("agent {} {state}{suffix}", self.site()))
    }

    fn describe_uplink_down(&self) -> String {
        let name = self.site();
        let anchors = self.anchors();
        if !anchors.is_empty() {
            return format!("agent {name} lost its uplink: {} down", anchors.join(", "));
        }
        let fault = self.path_fault("line");
        let mut details = Vec::from_iter(
            fault.map(|(part, evidence)| format!("its {part} is down ({evidence})")),
        );
        details.extend(self.describe_unresponsive());
        with_cause(&format!("agent {name} lost its network"), &details.join("; "))
    }

    /// Describes a change that ends an outage of a site, beginning with its cause and length. `state`
    /// is what is true of the agent now, such as `is back`. Returns `None` if no outage is known.
    fn describe_recovery(&self, state: &str) -> Option<String> {
        let change = self.change;
        let outages = self.ended_outages();
        let causes = self.describe_outages(&outages)?;
        let has_one_cause = outages.iter().all(|outage| outage.is_like(&outages[0]));
        let mut text = format!("{causes}; agent {} {state}", self.site());
        if change.is.is_fine() && (!has_one_cause || self.has_outlasted(&outages)) {
            text += &format!(" after {}", format_incident_length(change.counted()));
        }
        Some(text)
    }

    /// Describes an outage, degraded period or backup period that was over before it was announced.
    fn describe_past(&self, zone: &Zone) -> String {
        let (site, change) = (self.site(), self.change);
        let length = format_incident_length(change.counted());
        let text = match change.subject {
            Subject::Line(_) => {
                let part = self.degraded_part();
                format!("the {part} was degraded for {length}")
            }
            Subject::Backup(_) => format!("{site} was on its backup line for {length}"),
            _ => {
                let outages = self.ended_outages();
                self.describe_outages(&outages).unwrap_or(format!("{site} was down for {length}"))
            }
        };
        format!("{text}, from {}", describe_period(change, zone))
    }

    /// Describes the start or the end of a degraded period or a backup period.
    fn describe_line(&self) -> String {
        let (site, change) = (self.site(), self.change);
        let length = self.summed_length().map(format_incident_length);
        let suffix = length.map_or_default(|length| format!(" after {length}"));
        let part = self.degraded_part();
        match (&change.subject, change.is.is_fine()) {
            (Subject::Backup(_), false) => format!("{site} is on its backup line"),
            (Subject::Backup(_), true) => format!("{site} is back on its main line{suffix}"),
            (_, true) if self.live().site.episodes.is_poor() => {
                format!("the {part} is within its limits again{suffix}")
            }
            (_, true) => format!("the {part} is no longer degraded{suffix}"),
            (_, false) => self.describe_degraded(&part),
        }
    }

    fn describe_degraded(&self, part: &str) -> String {
        let line = self.line();
        let state = match self.change.grades() {
            (Some(Grade::Severe), Some(Grade::Mild)) => "has improved, but is still degraded",
            _ => "is degraded",
        };
        let mut text = with_cause(
            &format!("the {part} {state}"),
            &line.describe_symptoms().unwrap_or_default(),
        );
        if let Some(usual_us) = line.exceeded_usual_us() {
            text += &format!(", usually {}", format_latency(usual_us));
        }
        text
    }

    /// Names the part of the site's path that is or was degraded.
    fn degraded_part(&self) -> String {
        self.condition().map_or_default(|condition| condition.place).describe(self.site())
    }

    /// Describes a site that keeps going down. If this takes the place of a recovery, it begins with that.
    fn describe_flapping(&self) -> String {
        let site = self.site();
        let rule = "further short outages are not reported";
        if self.change.ends_site_outage() {
            let recovery =
                self.describe_recovery("is back").unwrap_or_else(|| format!("{site} is back"));
            return format!("{recovery}, but is flapping, so {rule}");
        }
        if self.change.was.condition == Condition::Trouble {
            return format!("agent {} works again, but {site} is flapping, so {rule}", self.site());
        }
        match self.describe_outages(&self.outages_since(self.change.is.since)) {
            Some(causes) => format!("{site} is flapping: {causes}; {rule}"),
            None => format!("{site} is flapping: it keeps losing contact; {rule}"),
        }
    }

    /// Describes the end of flapping, beginning with the number and total length of the outages.
    fn describe_stable(&self) -> Option<String> {
        let name = self.site();
        let causes = self.describe_outages(&self.summed_outages())?;
        let length = format_incident_length(self.summed_length().unwrap_or_default());
        let mut text = format!("{causes}; agent {name} is stable again after {length} flapping");
        if let Some(place) = self.poor_place() {
            text += &format!(", but the {} is still degraded", place.describe(name));
        }
        Some(text)
    }

    fn describe_outages(&self, outages: &[SiteOutage]) -> Option<String> {
        let site = self.site();
        join_causes(&self.causes(outages), |Cause { first, length, .. }| match first.cause {
            SiteCause::Host => {
                format!("the agent's host at {site} was off or rebooting for {length}")
            }
            SiteCause::Agent => format!("the agent at {site} was stopped for {length}"),
            SiteCause::Lan => format!("the LAN of {site} was down for {length}"),
            SiteCause::Line if first.is_router_down() => {
                format!("the router of {site} was down for {length}")
            }
            SiteCause::Line => format!("the line of {site} was down for {length}"),
            SiteCause::Unknown => format!("{site} was down for {length}, for an unknown reason"),
        })
    }
}
