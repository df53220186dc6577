//! The parts of the status page that show the availability, packet loss and outages of sites. A
//! site is the location of one agent.

use super::View;
use super::components::{format_uptime, list_item, site_link, time_element};
use super::outages::RECENT;
use super::page::Page;
use crate::base::html::{Html, element, html};
use crate::base::sort::CompactSort;
use crate::base::units::{format_spaced_length, millis};
use crate::manager::board::AgentStatus;
use crate::manager::display::locations::StateClass;
use crate::manager::evaluate::site::SiteOutage;
use crate::manager::history::site_incidents::IncidentKind;
use crate::manager::history::sites::{SiteReport, newest_outages};
use crate::model::alert::{Change, Subject};

use crate::model::maintenance::Span;

/// Maximum number of site outages on the page.
const OUTAGES_MAX: usize = 10;

/// Returns the recent availability of each agent's location.
pub fn recent(view: &View) -> Vec<SiteReport> {
    view.sites(Span { from: view.now.before(RECENT), until: view.now })
}

/// Returns short HTML snippets that state the uptime and the packet loss at the agent's site.
pub fn statistics(agent: &AgentStatus, sites: &[SiteReport]) -> Vec<Html> {
    let mut notes = Vec::new();
    let site = sites.iter().find(|site| site.name == agent.name);
    if let Some(site) = site.filter(|site| site.uptime.known_ms > 0) {
        notes.push(html!("uptime {}", format_uptime(&site.uptime)));
    }
    notes.extend(agent.describe_loss().map(Html::text));
    notes
}

/// Adds a section that lists the outages at the agents' locations, ongoing ones first. The section
/// is empty if there are no outages.
pub fn add_outages(page: &mut Page, view: &View, sites: &[SiteReport]) {
    let mut outages = newest_outages(sites);
    outages.compact_sort_by_key(|(site, outage)| site.end_of(outage).is_some());
    if outages.is_empty() {
        page.add_live_element("o", "", "section", &[("section", Html::default())]);
        return;
    }

    let listed = outages.iter().take(OUTAGES_MAX);
    let items: Html = listed.map(|(site, outage)| outage_item(view, site, outage)).collect();
    let mut content = element("h2", "Site outages") + element("ul class=\"inc\"", &items);
    if outages.len() > OUTAGES_MAX {
        let omitted = outages.len() - OUTAGES_MAX;
        let link = element("a href=\"api/v1/outages?sites=true\"", format!("{omitted} more"));
        content += html!("<p>and {}</p>", link);
    }
    page.add_live_element("o", "q", "section", &[("section", content)]);
}

/// Formats a site outage as an HTML list item with its start, cause and duration. Only an ongoing
/// outage is styled as down.
fn outage_item(view: &View, site: &SiteReport, outage: &SiteOutage) -> Html {
    let cause = IncidentKind::Outage(*outage).label();
    let mut text = format!("{cause} for {}", format_spaced_length(millis(outage.length())));
    let mut class = StateClass::Up;
    if site.end_of(outage).is_none() {
        text += ", ongoing";
        class = StateClass::Down;
    }
    let name = site_link(&site.name, "i", &site.name);
    list_item(class, name, time_element(outage.from, view.now, &view.zone), text)
}

/// Returns whether `change`, which is a recovery, is about an agent whose problem overlapped one of
/// that agent's outages in `sites`. The list of outages then already covers the recovery.
pub fn is_listed(change: &Change, sites: &[SiteReport]) -> bool {
    let Subject::Agent(agent) = &change.subject else { return false };
    let span = change.previous_span();
    let mut outages =
        sites.iter().filter(|site| site.name == *agent).flat_map(|site| &site.outages);
    outages.any(|outage| outage.within(span).is_some())
}
