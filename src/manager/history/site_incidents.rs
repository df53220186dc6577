//! Lists what happened at a site: its outages, the periods in which its line was degraded or
//! replaced by the backup line, the failures of its name servers, the shared targets that it lost, and
//! the changes of its addresses.
//!
//! The terminal, the site's page and the report all show these lists.

use std::net::IpAddr;
use std::time::Duration;

use super::sites::{LostTargets, SiteReport};
use crate::base::sort::CompactSort;
use crate::base::text::table::fitted_table;
use crate::base::text::{Join, format_list, with_cause};
use crate::base::time_zone::Zone;
use crate::base::units::{format_length, millis};
use crate::manager::evaluate::site::{SiteCause, SiteOutage, describe_trace, is_of_backup};
use crate::model::Wall;
use crate::model::line::Hop;
use crate::model::maintenance::Span;
use crate::model::stats::Ratio;
use crate::model::symptom::{Extent, LineCondition, Symptom};
use crate::model::wording::{INTERNET_DOWN, LAN_DOWN, NO_CONTACT, POWER_CUT_OR_REBOOT};

/// The longest time between the changes of a site's two addresses that count as one change.
const SECOND_STEP_WITHIN: Duration = Duration::from_secs(30);
/// The number of lost targets that an incident names.
const NAMED_MAX: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IncidentKind {
    Outage(SiteOutage),
    Degraded(LineCondition, Extent),
    Backup,
    /// No name server responded.
    Unresolved,
    /// A target failed from this site, while others reached it.
    LostTarget,
}

impl IncidentKind {
    /// Returns a label of a few words, such as `internet down`.
    pub fn label(self) -> &'static str {
        match self {
            IncidentKind::Outage(outage) => match outage.cause {
                SiteCause::Host => POWER_CUT_OR_REBOOT,
                SiteCause::Agent => "agent stopped",
                SiteCause::Lan => LAN_DOWN,
                SiteCause::Line if outage.is_router_down() => "router down",
                SiteCause::Line => INTERNET_DOWN,
                SiteCause::Unknown => NO_CONTACT,
            },
            IncidentKind::Degraded(condition, _) => condition.place.label(),
            IncidentKind::Backup => "on the backup line",
            IncidentKind::Unresolved => "name lookups failed",
            IncidentKind::LostTarget => "shared service unreachable",
        }
    }
}

/// A period in which something was wrong at a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SiteIncident<'s> {
    pub kind: IncidentKind,
    pub(super) site: &'s SiteReport,
    pub from: Wall,
    /// `None` if the incident was ongoing at the end of the period.
    pub until: Option<Wall>,
    /// The length within the period.
    pub length: Duration,
    pub trace: &'s [Hop],
    lost: Option<&'s LostTargets>,
    /// The last sign of the incident, if it is mild loss.
    pub mild_loss_seen_at: Option<Wall>,
}

impl SiteIncident<'_> {
    /// Returns the part of the incident that lies within the period.
    pub fn span(&self) -> Span {
        Span { from: self.from, until: self.from.after(self.length) }
    }

    /// Returns the same without the time between the losses of a series.
    pub fn parts(&self) -> Vec<Span> {
        match self.lost {
            Some(lost) => lost.losses.within(self.span()).collect(),
            None => vec![self.span()],
        }
    }

    /// Returns the total length of the [parts](Self::parts).
    pub fn affected_for(&self) -> Duration {
        self.parts().into_iter().map(Span::length).sum()
    }

    pub fn symptom(&self) -> Option<Symptom> {
        match self.kind {
            IncidentKind::Degraded(condition, _) => Some(condition.symptom),
            _ => None,
        }
    }

    /// Returns whether this is a symptom of the line that the site had mostly on its backup line.
    pub fn is_of_backup(&self) -> bool {
        let IncidentKind::Degraded(condition, _) = self.kind else { return false };
        is_of_backup(condition.place, self.span(), &self.site.backup)
    }

    /// Returns whether the site still lacks a shared target.
    pub fn is_ongoing_loss(&self) -> bool {
        self.kind == IncidentKind::LostTarget && self.until.is_none()
    }

    /// Returns the length weighted by the [severity](Extent::severity), to rank incidents.
    pub fn harm(&self) -> u128 {
        let severity = match self.kind {
            IncidentKind::Outage(_) | IncidentKind::Unresolved | IncidentKind::LostTarget => {
                Extent::Loss(Ratio(1, 1)).severity()
            }
            IncidentKind::Degraded(_, extent) => extent.severity(),
            IncidentKind::Backup => 0,
        };
        self.affected_for().as_millis() * u128::from(severity.max(1))
    }

    /// Describes the incident with its evidence, as in
    /// `internet down: the router answered, the provider did not; the path ends after hop 1, 192.168.1.1`.
    pub fn describe(&self) -> String {
        self.describe_as(self.kind.label())
    }

    /// Like [`SiteIncident::describe`], but calls the incident `label`.
    pub fn describe_as(&self, label: &str) -> String {
        let mut evidence = Vec::new();
        match self.kind {
            IncidentKind::Outage(outage) => {
                evidence.extend(outage.describe_evidence());
                evidence.extend(describe_trace(self.trace));
            }
            IncidentKind::Degraded(condition, extent) => {
                // The figure of an ongoing incident could be taken for the present one.
                let is_average = self.until.is_none() && condition.symptom != Symptom::DropOuts;
                let period = if is_average { " on average" } else { "" };
                evidence.extend(extent.describe().map(|text| text + period));
                if condition.is_beyond_provider {
                    evidence.extend(condition.describe_origin());
                }
            }
            IncidentKind::Backup => {}
            IncidentKind::Unresolved => evidence.push("no name server responded".to_string()),
            IncidentKind::LostTarget => {
                let named = self.lost.filter(|lost| !lost.names.is_empty());
                evidence.extend(named.map(|lost| format_list(&lost.names, NAMED_MAX)));
                evidence.extend(self.describe_series());
            }
        }
        with_cause(label, &evidence.join("; "))
    }

    /// Counts the losses of a target that make up the incident, as in `5 times, 6m40s in total`, if there are several.
    fn describe_series(&self) -> Option<String> {
        let count = self.parts().len();
        let total = format_length(millis(self.affected_for()));
        (count > 1).then(|| format!("{count} times, {total} in total"))
    }

    /// Lists the hops that replied, as in `path: 1 192.168.1.1, 2 198.51.100.1`. Returns `None` if
    /// [`SiteIncident::describe`] already names them all.
    pub fn describe_path(&self) -> Option<String> {
        let described = usize::from(matches!(self.kind, IncidentKind::Outage(_)));
        if self.trace.len() <= described {
            return None;
        }
        let hops = self.trace.iter().map(|Hop { hop, address }| format!("{hop} {address}"));
        Some(format!("path: {}", hops.join(", ")))
    }
}

/// The addresses that a site had from some time on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AddressChange {
    pub at: Wall,
    pub public: Option<IpAddr>,
    pub provider: Option<IpAddr>,
}

impl AddressChange {
    /// Returns whether this only adds to what was known of the change `last`. The agent learns of
    /// its two addresses separately, so one switch of lines can arrive in two steps.
    fn completes(self, last: AddressChange) -> bool {
        let same_public = agrees(last.public, self.public);
        let same_provider = agrees(last.provider, self.provider);
        let is_second_step =
            (same_public || same_provider) && self.at.since(last.at) < SECOND_STEP_WITHIN;
        (same_public && same_provider) || is_second_step
    }
}

impl SiteReport {
    /// Returns the incidents, oldest first. `end` is the end of the report's period.
    pub fn incidents(&self, end: Wall) -> Vec<SiteIncident<'_>> {
        let mut incidents = Vec::new();
        for outage in &self.outages {
            // A trace from just before a host went off says nothing about that outage.
            let was_off = matches!(outage.cause, SiteCause::Host | SiteCause::Agent);
            incidents.push(SiteIncident {
                kind: IncidentKind::Outage(*outage),
                site: self,
                from: outage.from,
                until: self.end_of(outage),
                length: outage.length(),
                trace: if was_off { &[] } else { self.trace(outage.span()) },
                lost: None,
                mild_loss_seen_at: None,
            });
        }
        for degraded in &self.degraded {
            let kind = IncidentKind::Degraded(degraded.condition, degraded.extent());
            incidents.push(SiteIncident {
                trace: self.trace_of(degraded),
                mild_loss_seen_at: degraded.is_mild_loss().then_some(degraded.seen_at),
                ..period(self, kind, degraded.span(), end)
            });
        }
        incidents
            .extend(self.backup.iter().map(|span| period(self, IncidentKind::Backup, *span, end)));
        let unresolved = self.unresolved.iter();
        incidents.extend(unresolved.map(|span| period(self, IncidentKind::Unresolved, *span, end)));
        for loss in &self.lost {
            let incident = period(self, IncidentKind::LostTarget, loss.span, end);
            incidents.push(SiteIncident { lost: Some(loss), ..incident });
        }
        incidents.compact_sort_by_key(|incident| incident.from);
        incidents
    }

    /// Returns the first known addresses of the period and each change of them, oldest first. An
    /// address that merely became known is not a change.
    pub fn address_changes(&self) -> Vec<AddressChange> {
        let mut changes: Vec<AddressChange> = Vec::new();
        for &(at, addresses) in &self.addresses {
            let change =
                AddressChange { at, public: addresses.public, provider: addresses.provider };
            if change.public.is_none() && change.provider.is_none() {
                continue;
            }
            match changes.last_mut() {
                Some(last) if change.completes(*last) => {
                    *last = AddressChange { at: last.at, ..change };
                }
                _ => changes.push(change),
            }
        }
        changes.dedup_by_key(|change| (change.public, change.provider));
        changes
    }
}

fn period(site: &SiteReport, kind: IncidentKind, span: Span, end: Wall) -> SiteIncident<'_> {
    SiteIncident {
        site,
        kind,
        from: span.from,
        until: (!span.is_ongoing()).then_some(span.until),
        length: span.until.min(end).since(span.from),
        trace: &[],
        lost: None,
        mild_loss_seen_at: None,
    }
}

fn agrees(earlier: Option<IpAddr>, later: Option<IpAddr>) -> bool {
    earlier.is_none() || earlier == later
}

/// Formats a plain-text table of `incidents`, or nothing if there are none. `no_end` stands for the
/// end of an incident that outlasted the period.
pub fn incident_table(
    incidents: &[SiteIncident<'_>],
    zone: &Zone,
    no_end: &str,
    width: usize,
) -> String {
    let mut rows = Vec::new();
    for incident in incidents {
        let began = zone.local(incident.from).to_string();
        let ended =
            incident.until.map_or(no_end.to_string(), |until| zone.local(until).to_string());
        rows.push([began, ended, format_length(millis(incident.length)), incident.describe()]);
        rows.extend(incident.describe_path().map(|path| ["", "", "", &path].map(String::from)));
    }
    fitted_table(["BEGAN", "ENDED", "LASTED", "WHAT"], rows, &[], width)
}

/// Formats a plain-text table of a site's latest `count_max` addresses, newest first, or nothing if
/// they never changed.
pub fn address_table(site: &SiteReport, count_max: usize, zone: &Zone, width: usize) -> String {
    let changes = site.address_changes();
    if changes.len() < 2 {
        return String::new();
    }
    let mut rows = Vec::new();
    for change in changes.iter().rev().take(count_max) {
        let [public, provider] = [change.public, change.provider].map(address_text);
        rows.push([zone.local(change.at).to_string(), public, provider]);
    }
    fitted_table(["SINCE", "PUBLIC ADDRESS", "PROVIDER'S ROUTER"], rows, &[], width)
}

/// Returns the address, or a dash if it is unknown.
pub fn address_text(address: Option<IpAddr>) -> String {
    address.map_or("-".to_string(), |address| address.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::evaluate::site::SiteTimeline;
    use crate::manager::history::site_totals::summarise;
    use crate::model::line::LineAddresses;

    fn site(timeline: &SiteTimeline) -> SiteReport {
        SiteReport::new(
            "attic".parse().unwrap(),
            timeline,
            Span { from: Wall(0), until: Wall(900_000) },
        )
    }

    #[test]
    fn incidents_are_counted_by_kind_up_to_the_end_of_the_period() {
        let outage = |from, until| SiteOutage {
            family: Default::default(),
            from: Wall(from),
            until: Wall(until),
            cause: SiteCause::Line,
            evidence: None,
            router: None,
            is_unrouted: false,
        };
        let site = site(&SiteTimeline {
            outages: vec![outage(100_000, 145_000), outage(300_000, 345_000)],
            backup: vec![Span { from: Wall(780_000), until: Wall::ONGOING }],
            ..SiteTimeline::default()
        });
        let incidents = site.incidents(Wall(900_000));
        assert_eq!(
            summarise(&incidents, &IncidentKind::label, format_length),
            "internet down 2 times (1m30s); on the backup line once (2m)"
        );
        assert_eq!(incidents[2].until, None);
    }

    #[test]
    fn one_change_is_listed_once_even_if_it_is_learned_in_steps() {
        let mut site = site(&SiteTimeline::default());
        for (second, public, provider) in [
            (1, "", ""),
            (2, "192.0.2.2", ""),
            (100, "192.0.2.2", "192.0.2.1"),
            (200, "198.51.100.2", "192.0.2.1"),
            (210, "198.51.100.2", "198.51.100.1"),
            (300, "198.51.100.3", "198.51.100.1"),
        ] {
            let addresses = LineAddresses {
                provider: provider.parse().ok(),
                public: public.parse().ok(),
                lan: None,
            };
            site.addresses.push((Wall(second * 1000), addresses));
        }
        let mut listed = Vec::new();
        for AddressChange { at, public, provider } in site.address_changes() {
            listed.push(format!(
                "{} {} {}",
                at.0 / 1000,
                address_text(public),
                address_text(provider)
            ));
        }
        assert_eq!(
            listed,
            [
                "2 192.0.2.2 192.0.2.1",
                "200 198.51.100.2 198.51.100.1",
                "300 198.51.100.3 198.51.100.1"
            ]
        );
    }
}
