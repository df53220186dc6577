//! The texts about sites, for alerts and the log.
//!
//! A text begins with the news, which says what happened and where, and also serves as the message's
//! subject. The evidence follows after a semicolon.

use super::change::is_between_outages;
use super::site::{Cause, SiteText, join_causes};
use super::site_episode::{Remainder, describe_extents, noun};
use super::style::{describe_period, has_one_site, spaced_latency, spaced_length};
use crate::base::text::with_cause;
use crate::base::time_zone::Zone;
use crate::manager::evaluate::site::{SiteCause, SiteOutage};
use crate::model::alert::{Condition, Subject};
use crate::model::symptom::{Grade, LossPlace};
use crate::model::wording::{POWER_CUT_OR_REBOOT, leading_site};

const INTERNET: &str = "Internet";
const UNKNOWN_CAUSE: &str = "the cause is not known";

impl SiteText<'_> {
    pub fn describe(&self, zone: &Zone) -> String {
        let change = self.change;
        let mut clauses = match change.subject {
            Subject::Line(_) => self.quality_clauses(),
            Subject::Backup(_) => vec![self.backup_news()],
            _ => self.outage_clauses(),
        };
        if change.is_past() {
            let period = describe_period(change, zone);
            clauses.push(format!("from {period}"));
        }
        clauses.join("; ")
    }

    fn is_own_site(&self) -> bool {
        self.change.subject.name().names_built_in()
    }

    /// Returns the site's title, without a semicolon that would end the news.
    fn place(&self) -> String {
        self.site().replace(';', ",")
    }

    /// Names a `part` of the site, as in `Internet at Home`.
    fn part_at_site(&self, part: &str) -> String {
        if has_one_site(self.board) {
            part.to_string()
        } else {
            format!("{part} at {}", self.place())
        }
    }

    /// Names the part that all of `outages` blame, or else the site as a whole.
    fn culprit(&self, outages: &[SiteOutage]) -> String {
        match network_part(outages) {
            Some(part) => self.part_at_site(part),
            None if !has_one_site(self.board) => leading_site(&self.place()).to_string(),
            None if outages.iter().all(SiteOutage::is_of_network) => INTERNET.to_string(),
            None => "Monitoring".to_string(),
        }
    }

    /// Returns a suffix with the length of the problem that has ended, as in ` after 2 min`.
    fn lasted(&self, preposition: &str) -> String {
        let length = self.change.lasted().filter(|length| !length.is_zero());
        length.map_or_default(|it| format!(" {preposition} {}", spaced_length(it)))
    }

    /// Returns the same suffix for the period that a recovery sums up.
    fn after_episode(&self) -> String {
        self.summed_length().map_or_default(|it| format!(" after {}", spaced_length(it)))
    }

    /// Names a part of the site's path, as in `LAN at Home`.
    fn path_part(&self, place: LossPlace) -> String {
        match place {
            LossPlace::Line => self.part_at_site(INTERNET),
            LossPlace::Lan => self.part_at_site("LAN"),
            LossPlace::ManagerPath => format!("Path from {} to the manager", self.place()),
        }
    }

    /// Adds any trouble that remains to good `news` about a `part`, after a `conjunction`. A lock screen shows
    /// only the news.
    fn with_remainder(&self, news: String, part: &str, conjunction: &str) -> String {
        let Some(Remainder { place, state, .. }) = self.remainder() else { return news };
        if part == self.path_part(place) {
            format!("{news}, {conjunction} {state}")
        } else {
            format!("{news}, {conjunction} the {} {state}", noun(place))
        }
    }

    fn outage_clauses(&self) -> Vec<String> {
        if let Some(text) = self.describe_agent() {
            return self.agent_clauses(text);
        }
        match (self.change.is.condition, self.change.was.condition) {
            (Condition::UplinkDown, _) if is_between_outages(self.board, self.change) => {
                let outages = self.outages_since(self.change.is.since);
                self.with_causes(format!("{} keeps failing", self.culprit(&outages)), &outages)
            }
            (Condition::UplinkDown, _) => self.down_clauses(),
            (Condition::Flapping, _) => self.unstable_clauses(),
            (_, Condition::Flapping) => self.stable_clauses(),
            _ => self.recovery_clauses(),
        }
    }

    /// Adds the site to a `text` about its agent, and any outage from which that is back.
    fn agent_clauses(&self, text: String) -> Vec<String> {
        let change = self.change;
        let title = self.names.title(&change.subject).filter(|_| !self.is_own_site());
        let news = title.map(|title| format!("{title}: {text}")).unwrap_or(text);
        let is_back =
            change.was.condition.is_site_outage() && change.is.condition == Condition::Trouble;
        if is_back { self.with_causes(news, &self.ended_outages()) } else { vec![news] }
    }

    fn down_clauses(&self) -> Vec<String> {
        let (part, evidence) = self.path_fault(INTERNET).unzip();
        let mut clauses =
            vec![format!("{} is down", self.part_at_site(part.as_deref().unwrap_or(INTERNET)))];
        clauses.extend(evidence.map(str::to_string));
        clauses.extend(match &self.anchors()[..] {
            [] => self.describe_unresponsive(),
            anchors => Some(format!("no answer from {}", anchors.join(", "))),
        });
        clauses
    }

    fn unstable_clauses(&self) -> Vec<String> {
        let mut clauses = if self.change.ends_site_outage() {
            let outages = self.ended_outages();
            let culprit = self.culprit(&outages);
            let news = format!("{culprit} is back, but unstable");
            let news = with_power_cut(news, &outages);
            self.with_causes(self.with_remainder(news, &culprit, "and"), &outages)
        } else {
            let outages = self.outages_since(self.change.is.since);
            let news = format!("{} is unstable", self.culprit(&outages));
            self.with_causes(with_power_cut(news, &outages), &outages)
        };
        if self.change.was.condition == Condition::Trouble {
            clauses.push("the agent works again".to_string());
        }
        clauses.push("further short outages are not reported".to_string());
        clauses
    }

    /// Sums up an episode of outages that is over.
    fn stable_clauses(&self) -> Vec<String> {
        let outages = self.summed_outages();
        let culprit = self.culprit(&outages);
        let news = if self.remainder().is_some() {
            self.with_remainder(format!("{culprit} has had no further outage"), &culprit, "but")
        } else {
            format!("{culprit} is stable again{}", self.after_episode())
        };
        [self.with_causes(news, &outages), self.describe_poor_time()].concat()
    }

    /// Describes outages that are over, whether or not their start was announced.
    fn recovery_clauses(&self) -> Vec<String> {
        let outages = self.ended_outages();
        let culprit = self.culprit(&outages);
        if let (Some(_), [cause]) = (network_part(&outages), &self.causes(&outages)[..]) {
            let news = format!("{culprit} was down for {}", cause.length);
            let mut clauses = vec![self.with_remainder(news, &culprit, "and")];
            clauses.extend(cause.evidence.clone());
            if self.has_outlasted(&outages) {
                clauses.push(format!("the site is back{}", self.lasted("after")));
            }
            return clauses;
        }

        let news = if self.change.is_past() {
            format!("{culprit} was down{}", self.lasted("for"))
        } else {
            format!("{culprit} is back{}", self.lasted("after"))
        };
        let news = with_power_cut(news, &outages);
        let conjunction = if self.change.is_past() { "and" } else { "but" };
        let news = self.with_remainder(news, &culprit, conjunction);
        if let [Cause { first, length, .. }] = &self.causes(&outages)[..] {
            let repeats_length = self.lasted("for") == format!(" for {length}");
            if first.cause == SiteCause::Unknown && repeats_length {
                return vec![news, UNKNOWN_CAUSE.to_string()];
            }
        }
        self.with_causes(news, &outages)
    }

    /// Returns the `news`, followed by each cause of `outages` with its length and evidence.
    fn with_causes(&self, news: String, outages: &[SiteOutage]) -> Vec<String> {
        let program = if self.is_own_site() { "manager" } else { "agent" };
        let causes = join_causes(&self.causes(outages), |Cause { first, length, .. }| match first
            .cause
        {
            SiteCause::Host => format!("the {program}'s host was off or rebooting for {length}"),
            SiteCause::Agent => format!("the {program} was stopped for {length}"),
            SiteCause::Lan => format!("the LAN was down for {length}"),
            SiteCause::Line if first.is_router_down() => {
                format!("the router was down for {length}")
            }
            SiteCause::Line => format!("the internet was down for {length}"),
            SiteCause::Unknown => format!("it was down for {length}, and {UNKNOWN_CAUSE}"),
        });
        [news].into_iter().chain(causes).collect()
    }

    fn backup_news(&self) -> String {
        let internet = self.part_at_site(INTERNET);
        if self.change.is_past() {
            format!("{internet} was on its backup line{}", self.lasted("for"))
        } else if self.change.is.is_fine() {
            let news = format!("{internet} is back on its main line{}", self.lasted("after"));
            self.with_remainder(news, &internet, "but")
        } else {
            format!("{internet} is on its backup line")
        }
    }

    fn quality_clauses(&self) -> Vec<String> {
        let part = self.path_part(self.condition().map_or_default(|it| it.place));
        if self.change.is_past() {
            return vec![format!("{part} was poor{}", self.lasted("for"))];
        }
        if self.change.is.is_fine() {
            // An incident is resolved with the severe period, even if the episode goes on.
            let is_over = !self.live().site.episodes.is_poor() && self.remainder().is_none();
            let state = if is_over { "back to normal" } else { "within its limits again" };
            let news = self.with_remainder(
                format!("{part} is {state}{}", self.after_episode()),
                &part,
                "but",
            );
            let mut clauses = self.with_causes(news, &self.summed_outages());
            clauses.splice(1..1, self.describe_poor_time());
            return clauses;
        }

        let state = match self.change.grades() {
            (Some(Grade::Severe), Some(Grade::Mild)) => "better, but still poor",
            (Some(Grade::Mild), Some(Grade::Severe)) => "poor, and has become worse",
            _ => "poor",
        };
        let line = self.line();
        let figures = describe_extents(line.extents()).unwrap_or_default();
        let mut clauses = vec![with_cause(&format!("{part} is {state}"), &figures)];
        clauses.extend(
            line.exceeded_usual_us()
                .map(|us| format!("the usual latency is {}", spaced_latency(us))),
        );
        clauses
    }
}

/// Adds the cause to the `news` about `outages` if the longest of them was a power cut.
fn with_power_cut(news: String, outages: &[SiteOutage]) -> String {
    match outages.iter().max_by_key(|outage| outage.length()) {
        Some(longest) if longest.cause == SiteCause::Host => with_cause(&news, POWER_CUT_OR_REBOOT),
        _ => news,
    }
}

/// Returns the part of the network that all of `outages` blame, if there is one.
fn network_part(outages: &[SiteOutage]) -> Option<&'static str> {
    let first = outages.first().filter(|first| outages.iter().all(|it| it.is_like(first)))?;
    match first.cause {
        SiteCause::Lan => Some("LAN"),
        SiteCause::Line if first.is_router_down() => Some("Router"),
        SiteCause::Line => Some(INTERNET),
        SiteCause::Host | SiteCause::Agent | SiteCause::Unknown => None,
    }
}
