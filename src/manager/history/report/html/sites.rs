//! The sites in the HTML report: a table of all of them, and a section for each site at which
//! something happened. The provider's report consists of these.

use super::list::{ENTRIES_MAX, tally};
use super::{dash, intro, length_or, percent_html, section, table};
use crate::base::html::{Html, definitions, element, html};
use crate::base::units::{format_count, format_latency, millis};
use crate::manager::evaluate::site::SiteCause;
use crate::manager::history::report::lists::Entry;
use crate::manager::history::report::{Audience, Report};
use crate::manager::history::site_incidents::{IncidentKind, SiteIncident, address_text};
use crate::manager::history::sites::SiteReport;
use crate::model::line::LossPlace;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

impl Report {
    /// Formats the sections about sites. The operator's report leaves out those that had neither an
    /// incident nor a measured line.
    pub(super) fn sites_html(&self) -> Html {
        let mut rows = Html::default();
        let mut sections = Html::default();
        for site in &self.sites {
            let incidents = site.incidents(self.until);
            let is_measured = site.quality.is_some_and(|quality| quality.latency().is_some());
            if is_measured || !incidents.is_empty() || self.audience != Audience::Operator {
                rows += self.site_row(site, &incidents);
            }
            if !incidents.is_empty() || self.is_for_provider() {
                sections += self.site_html(site, &incidents);
            }
        }
        if rows.is_empty() {
            return rows;
        }
        let titles = [
            "Site",
            "Uptime",
            "Outages",
            "Down",
            "Degraded",
            "Backup line",
            "Latency",
            "Packet loss",
        ];
        let table = table("sites", &titles, rows);
        if self.is_for_provider() {
            return element("section", table) + sections;
        }
        let text = "A site is down while its internet line, its local network or its monitoring is. \
             A target that could not be checked then counts as unobserved.";
        section("Sites", intro(text) + table) + sections
    }

    fn site_row(&self, site: &SiteReport, incidents: &[SiteIncident<'_>]) -> Html {
        let uptime = self.site_uptime(site);
        // Several symptoms can be present at once.
        let mut degraded = Spans::default();
        let mut backup_ms = 0;
        for incident in incidents {
            match incident.kind {
                IncidentKind::Degraded(..) => degraded.insert(Span {
                    from: incident.from,
                    until: incident.from.after(incident.length),
                }),
                IncidentKind::Backup => backup_ms += millis(incident.length),
                IncidentKind::Outage(_) | IncidentKind::Unresolved => {}
            }
        }
        let outages = match uptime.outages.len() {
            0 => dash(),
            count => Html::text(format_count(count as u64)),
        };
        let latency = site.quality.and_then(|quality| quality.latency());
        let cells = [
            percent_html(uptime.share(), None),
            outages,
            length_or(uptime.down_ms, dash()),
            length_or(degraded.total_ms(), dash()),
            length_or(backup_ms, dash()),
            latency.map_or_else(dash, |latency| Html::text(format_latency(latency.p50_us))),
            self.describe_site_loss(site).map_or_else(dash, Html::text),
        ];
        let cells: Html = cells.into_iter().map(|cell| element("td", cell)).collect();
        html!("<tr><th scope=\"row\">{}</th>{}</tr>\n", site.name, cells)
    }

    fn site_html(&self, site: &SiteReport, incidents: &[SiteIncident<'_>]) -> Html {
        let entries: Vec<Entry<'_>> =
            incidents.iter().map(|one| self.incident_entry(one)).collect();
        let mut facts = definitions(self.site_facts(site));
        let (summary, list) = if entries.is_empty() {
            (html!("none"), Html::default())
        } else {
            (tally(&entries, usize::MAX), self.list_html("incident", entries))
        };
        facts += element("dt", "Incidents") + element("dd", summary);
        let content = element("dl class=\"facts\"", facts) + list + self.address_changes_html(site);
        section(&format!("Site {}", site.name), content)
    }

    fn incident_entry(&self, incident: &SiteIncident<'_>) -> Entry<'static> {
        let is_plain = self.audience == Audience::Customer;
        let label = if is_plain { plain_label(incident.kind) } else { incident.kind.label() };
        let mut details = incident.describe_as("");
        details.extend(incident.describe_path().map(|path| format!("; {path}")));
        Entry {
            from: incident.from,
            until: incident.until.ok_or(self.describe_no_end()),
            ms: millis(incident.length),
            names: Vec::new(),
            targets: String::new(),
            kind: label.to_string(),
            details,
            is_minor: false,
        }
    }

    /// Formats the table of a site's addresses, or nothing if they never changed. A long table has
    /// only the last change of each day.
    fn address_changes_html(&self, site: &SiteReport) -> Html {
        let changes = site.address_changes();
        if changes.len() < 2 {
            return Html::default();
        }
        let is_long = changes.len() > ENTRIES_MAX;
        let days =
            changes.chunk_by(|a, b| is_long && self.local(a.at).date() == self.local(b.at).date());
        let mut rows = Html::default();
        for day in days {
            let [earlier @ .., last] = day else { continue };
            let mut since = self.time_html(last.at);
            if !earlier.is_empty() {
                since += html!("<br><i>the last of {} changes that day</i>", day.len());
            }
            let [public, provider] = [last.public, last.provider].map(address_text);
            rows += html!("<tr><td>{}</td><td>{}</td><td>{}</td></tr>\n", since, public, provider);
        }
        table("changes", &["Since", "Public address", "Provider's router"], rows)
    }
}

/// Names an incident for a reader who doesn't know what an agent is.
fn plain_label(kind: IncidentKind) -> &'static str {
    match kind {
        IncidentKind::Outage(outage) => match outage.cause {
            SiteCause::Host => "monitoring device off",
            SiteCause::Agent => "monitoring not running",
            SiteCause::Lan => "local network down",
            SiteCause::Line if outage.is_router_down() => kind.label(),
            SiteCause::Line => "internet line down",
            SiteCause::Unknown => "no contact with the site",
        },
        IncidentKind::Degraded(condition, _) if condition.place == LossPlace::Line => {
            "internet line unstable"
        }
        IncidentKind::Degraded(..) | IncidentKind::Backup | IncidentKind::Unresolved => {
            kind.label()
        }
    }
}
