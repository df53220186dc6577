//! The sites in the HTML report: a table of all of them, and a section for each site at which
//! something happened.

use super::list::{DaySummary, ENTRIES_MAX};
use super::{dash, figure, intro, length_or, percent_html, section, table, wide_section};
use crate::base::html::{Html, definitions, element, html};
use crate::base::units::{format_count, format_latency, format_spaced_length, millis};
use crate::manager::history::report::{Audience, Report};
use crate::manager::history::site_incidents::{IncidentKind, SiteIncident, address_text};
use crate::manager::history::site_totals::{describe_totals, total_of};
use crate::manager::history::sites::SiteReport;
use crate::manager::view::report::lists::Entry;
use crate::manager::view::report::wording::describe_no_incident;
use crate::model::wording::{NOT_MEASURED, leading_site};

impl Report {
    /// Formats the headline figure of the sites' outages, which those of the targets leave out.
    pub(super) fn site_figure(&self) -> Option<Html> {
        const LABEL: &str = "Site outages";
        if self.sites.iter().all(|site| site.uptime.known_ms == 0) {
            return None;
        }
        let count: usize = self.sites.iter().map(|site| site.outages.len()).sum();
        let down_ms = self.sites.iter().map(|site| site.uptime.down_ms).sum();
        Some(if count > 0 {
            let note = format!("{} in total", format_spaced_length(down_ms));
            figure(LABEL, element("span class=\"missed\"", format_count(count as u64)), &note)
        } else if self.sites.iter().all(|site| site.working.is_empty()) {
            figure(LABEL, dash(), "internet not measured")
        } else {
            figure(LABEL, count, "internet, LAN or power")
        })
    }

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
            if !incidents.is_empty() {
                sections += self.site_html(site, &incidents);
            }
        }
        if rows.is_empty() {
            return rows;
        }
        let titles =
            ["Site", "Uptime", "Outages", "Down", "Poor", "Backup line", "Latency", "Packet loss"];
        let table = table("sites", &titles, rows);
        let text = "A site is down while its internet line, its local network or its monitoring is. \
             A target that could not be checked then counts as not measured.";
        wide_section("Sites", intro(text) + table) + sections
    }

    fn site_row(&self, site: &SiteReport, incidents: &[SiteIncident<'_>]) -> Html {
        let uptime = self.site_uptime(site);
        let total_ms = |is_counted: fn(&SiteIncident<'_>) -> bool| {
            total_of(&Vec::from_iter(incidents.iter().copied().filter(is_counted))).ms()
        };
        let outages = match uptime.outages.len() {
            0 => dash(),
            count => Html::text(format_count(count as u64)),
        };
        let latency = site.quality.and_then(|quality| quality.latency());
        let cells = [
            if site.has_unfounded_uptime() {
                element("i", NOT_MEASURED)
            } else {
                percent_html(uptime.share(), None)
            },
            outages,
            length_or(uptime.down_ms, dash()),
            length_or(total_ms(|incident| incident.symptom().is_some()), dash()),
            length_or(total_ms(|incident| incident.kind == IncidentKind::Backup), dash()),
            latency.map_or_else(dash, |latency| Html::text(format_latency(latency.p50_us))),
            self.describe_site_loss(site).map_or_else(dash, Html::text),
        ];
        let cells: Html = cells.into_iter().map(|cell| element("td", cell)).collect();
        html!("<tr><th scope=\"row\">{}</th>{}</tr>\n", leading_site(&site.title), cells)
    }

    pub(super) fn site_html(&self, site: &SiteReport, incidents: &[SiteIncident<'_>]) -> Html {
        let entries: Vec<Entry<'_>> =
            incidents.iter().map(|one| self.incident_entry(one)).collect();
        let mut facts = definitions(self.site_facts(site));
        let (summary, list) = if entries.is_empty() {
            (Html::text(describe_no_incident(site)), Html::default())
        } else {
            let totals = self.incident_totals(incidents);
            let list = self.list_html("incident", entries, &|day| self.sum_up_day(incidents, day));
            (Html::join(totals.into_iter().map(Html::text), "<br>"), list)
        };
        facts += element("dt", "Incidents") + element("dd", summary);
        let content = element("dl class=\"facts\"", facts) + list + self.address_changes_html(site);
        section(&self.site_heading(site), content)
    }

    fn incident_totals(&self, incidents: &[SiteIncident<'_>]) -> Vec<String> {
        describe_totals(incidents, &|kind| self.incident_label(kind), format_spaced_length)
    }

    /// Sums up those of a site's `incidents` that have an entry on one `day`.
    fn sum_up_day(&self, incidents: &[SiteIncident<'_>], day: &[Entry<'_>]) -> DaySummary {
        let starts = day[0].from..=day[day.len() - 1].from;
        let incidents =
            Vec::from_iter(incidents.iter().copied().filter(|it| starts.contains(&it.from)));
        DaySummary { ms: total_of(&incidents).ms(), kinds: self.incident_totals(&incidents) }
    }

    fn incident_entry(&self, incident: &SiteIncident<'_>) -> Entry<'static> {
        let label = self.incident_label(incident.kind);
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
        table("address-changes", &["Since", "Public address", "Provider's router"], rows)
    }
}
