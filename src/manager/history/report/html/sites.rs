//! The sites in the HTML report: a table of all of them, and a section for each site at which
//! something happened, which can be attached to a ticket for its internet provider.

use super::{dash, length_html, length_or, percent_html, section};
use crate::base::html::{Html, element, html};
use crate::base::units::{format_count, format_latency, millis};
use crate::manager::display::line::describe_loss;
use crate::manager::history::report::Report;
use crate::manager::history::site_incidents::{IncidentKind, SiteIncident, address_text};
use crate::manager::history::sites::SiteReport;

impl Report {
    /// Formats the sections about sites, or nothing if no site had an incident or a measured line.
    pub(super) fn sites_html(&self) -> Html {
        let mut rows = Html::default();
        let mut sections = Html::default();
        for site in &self.sites {
            let incidents = site.incidents(self.until);
            let is_measured = site.quality.is_some_and(|quality| quality.latency().is_some());
            if is_measured || !incidents.is_empty() {
                rows += site_row(site, &incidents);
            }
            if !incidents.is_empty() {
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
        section("Sites", table("sites", &titles, rows)) + sections
    }

    fn site_html(&self, site: &SiteReport, incidents: &[SiteIncident<'_>]) -> Html {
        let mut facts = Html::default();
        for (label, value) in self.site_facts(site) {
            facts += element("dt", label) + element("dd", value);
        }

        let mut rows = Html::default();
        for incident in incidents {
            let end = incident.until.map_or(html!("ongoing"), |until| self.time_html(until));
            let path = incident.describe_path().map(|path| html!("<br><i>{}</i>", path));
            let what = Html::text(incident.describe()) + path.unwrap_or_default();
            rows += row([
                self.time_html(incident.from),
                end,
                length_html(millis(incident.length)),
                what,
            ]);
        }
        let mut content = element("dl class=\"facts\"", facts)
            + table("line", &["Start", "End", "Length", "What happened"], rows);

        let changes = site.address_changes();
        if changes.len() > 1 {
            let mut rows = Html::default();
            for change in changes {
                let [public, provider] =
                    [change.public, change.provider].map(address_text).map(Html::text);
                rows += row([self.time_html(change.at), public, provider]);
            }
            content +=
                table("line changes", &["Since", "Public address", "Provider's router"], rows);
        }
        section(&format!("Site {}", site.name), content)
    }
}

fn site_row(site: &SiteReport, incidents: &[SiteIncident<'_>]) -> Html {
    let mut degraded_ms = 0;
    let mut backup_ms = 0;
    for incident in incidents {
        match incident.kind {
            IncidentKind::Degraded(_) => degraded_ms += millis(incident.length),
            IncidentKind::Backup => backup_ms += millis(incident.length),
            IncidentKind::Outage(_) => {}
        }
    }
    let outages = match site.outages.len() {
        0 => dash(),
        count => Html::text(format_count(count as u64)),
    };
    let latency = site.quality.and_then(|quality| quality.latency());
    let cells = [
        percent_html(site.uptime.share()),
        outages,
        length_or(site.uptime.down_ms, dash()),
        length_or(degraded_ms, dash()),
        length_or(backup_ms, dash()),
        latency.map_or_else(dash, |latency| Html::text(format_latency(latency.p50_us))),
        site.quality.as_ref().and_then(describe_loss).map_or_else(dash, Html::text),
    ];
    let cells: Html = cells.into_iter().map(|cell| element("td", cell)).collect();
    html!("<tr><th scope=\"row\">{}</th>{}</tr>\n", site.name, cells)
}

fn row<const N: usize>(cells: [Html; N]) -> Html {
    html!("<tr>{}</tr>\n", cells.into_iter().map(|cell| element("td", cell)).collect::<Html>())
}

fn table(class: &str, titles: &[&str], rows: Html) -> Html {
    let head: Html = titles.iter().map(|title| element("th", title)).collect();
    html!(
        "<table class=\"{}\"><thead><tr>{}</tr></thead><tbody>\n{}</tbody></table>",
        class,
        head,
        rows
    )
}
