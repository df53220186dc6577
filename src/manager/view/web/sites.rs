//! The parts of the status page about sites: a row for each, and the list of their outages. A site is
//! the location of one agent.

use std::cmp::Reverse;
use std::collections::HashMap;

use super::View;
use super::components::{
    TEXT_LEN_MAX, Table, format_uptime, format_window, list_item, optional, site_link,
};
use super::outages::RECENT;
use super::page::Page;
use super::strip::{Scale, site_strip};
use crate::base::html::{Html, element, html};
use crate::base::sort::CompactSort;
use crate::base::text::{capitalise, list_if_any, truncate};
use crate::base::units::{format_spaced_length, millis, pluralize};
use crate::manager::board::AgentStatus;
use crate::manager::evaluate::site::{LineState, SiteOutage};
use crate::manager::history::site_incidents::{IncidentKind, SiteIncident};
use crate::manager::history::sites::{SiteReport, newest_outages};
use crate::manager::history::trends::last_days;
use crate::manager::view::chart_axes::format_ms;
use crate::manager::view::line::{
    REMEDY, current_loss, good_since, has_problem, line_class, site_rank, site_state,
};
use crate::manager::view::locations::StateClass;
use crate::model::Wall;
use crate::model::alert::{Change, Condition, Subject};
use crate::model::line::LossPlace;
use crate::model::maintenance::Span;
use crate::model::wording::{NOT_MEASURED, leading_site};

/// Up to this many sites, none is collapsed. Otherwise, the worst are shown.
const EXPANDED_MAX: usize = 6;
/// Maximum number of sites that are shown because of a current problem.
const PROBLEMS_MAX: usize = 20;
/// Maximum number of sites that the note about unmeasured lines names.
const NAMED_MAX: usize = 3;
/// Maximum number of site outages on the page.
const OUTAGES_MAX: usize = 10;

/// The number of days for which the outages of a site are known without reading the archive.
pub const KNOWN_DAYS: u32 = 366;

/// Returns the recent availability of each agent's location.
pub fn recent(view: &View) -> Vec<SiteReport> {
    view.sites(Span { from: view.now.before(RECENT), until: view.now })
}

/// Returns a longer history of each site, if the bars need that, or an incident began before the `months`.
pub fn longer(table: &Table<'_>, months: &[SiteReport]) -> Option<Vec<SiteReport>> {
    let view = table.view;
    let from = view.now.before(RECENT);
    let is_cut = |site: &SiteReport| site.incidents(view.now).iter().any(|it| it.from <= from);
    let is_needed = table.scale.begins(view.now) < from || months.iter().any(is_cut);
    is_needed.then(|| view.sites(last_days(KNOWN_DAYS, view.now)))
}

struct SiteRow<'v> {
    id: String,
    agent: &'v AgentStatus,
    /// The site's history in the last month, and the [`longer`] one.
    month: &'v SiteReport,
    history: &'v SiteReport,
    /// The incidents that the bars show, oldest first.
    incidents: Vec<SiteIncident<'v>>,
}

/// Adds a row for each site: first those with a problem, and then those with the most recent trouble.
pub fn add_rows(page: &mut Page, table: &Table<'_>, sites: &[SiteReport], longer: &[SiteReport]) {
    let view = table.view;
    let shown = Span { from: table.scale.begins(view.now), until: view.now };
    let [months, longer] = [sites, longer]
        .map(|all| HashMap::<_, _>::from_iter(all.iter().map(|site| (&site.name, site))));
    let unknown = SiteReport::default();
    let mut rows = Vec::new();
    for (index, agent) in view.lines().iter().enumerate() {
        let month = months.get(&agent.name).copied().unwrap_or(&unknown);
        let history = longer.get(&agent.name).copied().unwrap_or(month);
        let mut incidents = history.incidents(view.now);
        incidents.retain(|incident| incident.until.is_none_or(|until| until > shown.from));
        // A group knows its site by the title, which may not include the agent's name.
        let id = if view.operator.is_some() {
            format!("w-{}", agent.name)
        } else {
            format!("w-{index}")
        };
        rows.push(SiteRow { id, agent, month, history, incidents });
    }
    rows.sort_by_cached_key(|row| {
        (site_rank(row.agent), Reverse(row.incidents.iter().map(SiteIncident::harm).sum::<u128>()))
    });
    let problems = rows.iter().filter(|row| has_problem(row.agent)).count();
    let expanded = problems.clamp(EXPANDED_MAX - 1, PROBLEMS_MAX);
    let (expanded, collapsed) =
        rows.split_at(if rows.len() > expanded + 1 { expanded } else { rows.len() });

    page.html += html!("<section class=\"sites\">");
    add_headings(page, table);
    page.html += html!("<div class=\"card\">");
    for row in expanded {
        add_row(page, table, row);
    }
    if !collapsed.is_empty() {
        page.html += html!(
            "<details><summary><span class=\"fold-title\"><small>{}</small></span></summary>",
            pluralize(collapsed.len(), "more site")
        );
        for row in collapsed {
            add_row(page, table, row);
        }
        page.html += html!("</details>");
    }
    page.add_live_element(
        "unmeasured",
        "",
        "div",
        &[("p class=\"card-note\"", unmeasured_note(view))],
    );
    page.html += html!("</div></section>\n");
}

fn add_headings(page: &mut Page, table: &Table<'_>) {
    let bars = match table.scale {
        Scale::Series(unit) => {
            html!("{}1 {} per bar", optional(format!("{} {unit}s, ", unit.size().1)), unit)
        }
        Scale::Recent(_) => table.describe_scale(Html::default()),
    };
    let uptime =
        if table.has_short_history() { String::new() } else { format_window(30, table.age) };
    let cells = [
        ("h2", html!("Internet")),
        ("span", html!("latency")),
        ("span", html!("loss")),
        ("span class=\"month\"", html!("uptime {}", uptime)),
        ("p", html!("<span>{}</span><span class=\"now\">now</span>", bars)),
    ];
    page.add_live_element("site-headings", "site-headings", "div", &cells);
}

fn add_row(page: &mut Page, table: &Table<'_>, row: &SiteRow<'_>) {
    let SiteRow { agent, month, history, .. } = *row;
    let view = table.view;
    let mut class = line_class(agent);
    let mut state = capitalise(site_state(agent));
    state.extend(agent.describe_muting().map(|cause| format!(", {cause}")));
    let state = element(if class == StateClass::Up { "small" } else { "b" }, state);
    let has_lost_target = row.incidents.iter().any(SiteIncident::is_ongoing_loss);
    if class == StateClass::Up && (agent.needs_attention() || has_lost_target) {
        class = StateClass::Slow;
    }

    let quality = agent.line.quality;
    let now = quality.latency().map(|latency| html!("{} ms", format_ms(Some(latency.p50_us))));
    let usual =
        agent.line.usual_us.map(|us| html!("<small>usually {} ms</small>", format_ms(Some(us))));
    let loss = quality
        .loss()
        .short_percent()
        .map(|share| html!("{}<span class=\"unit\"> loss</span>", share));
    let uptime = if month.was_never_measured() {
        Html::default()
    } else {
        format_uptime(&month.line_uptime())
    };
    let cells = [
        (
            "div class=\"marker\"",
            html!("{} {}", site_link(view, &agent.name, "", leading_site(&agent.title)), state),
        ),
        ("span class=\"round-trip\"", Html::join(now.into_iter().chain(usual), " ")),
        ("span", loss.unwrap_or_default()),
        ("span class=\"month\"", uptime),
        ("span class=\"strip\"", site_strip(history, agent.line.state, table.scale, view.now)),
        ("p class=\"notes\"", describe_trouble(view, row)),
    ];
    page.add_live_element(&row.id, &format!("site {class}"), "div", &cells);
}

/// Returns the notes on an agent, except the one that only repeats the state of its site.
pub fn further_notes(agent: &AgentStatus, now: Wall) -> Vec<String> {
    agent.notes(now).into_iter().filter(|note| note != site_state(agent)).collect()
}

/// Says what is wrong at a site and where, followed by the worst of its past incidents.
fn describe_trouble(view: &View, row: &SiteRow<'_>) -> Html {
    let agent = row.agent;
    let mut parts = Vec::new();
    for period in agent.line.symptoms.values() {
        let place = match period.condition.place {
            LossPlace::Lan => " inside the building",
            LossPlace::Line if agent.line.quality.gateway().is_some() => " beyond the router",
            LossPlace::Line | LossPlace::ManagerPath => "",
        };
        let since = view.format_time(period.from);
        let when = match good_since(agent) {
            Some(end) => html!("from {} to {}", since, view.format_time(end)),
            None => html!("since {}", since),
        };
        parts.push(html!("{}{} {}", period.condition.symptom.name(), place, when));
    }
    if view.operator.is_some() && (!agent.is_connected() || agent.needs_attention()) {
        parts.push(Html::text(truncate(&further_notes(agent, view.now).join(", "), TEXT_LEN_MAX)));
    }
    if agent.line.state == LineState::Unknown || agent.has_unconfirmed_loss() {
        parts.extend(current_loss(agent).map(Html::text));
    }
    for incident in row.incidents.iter().filter(|incident| incident.is_ongoing_loss()) {
        let since = view.format_time(incident.from);
        parts.push(html!("{}, since {}", incident.describe(), since));
    }
    let ended = row.incidents.iter().filter(|incident| incident.until.is_some());
    if let Some(worst) = ended.clone().max_by_key(|incident| incident.harm()) {
        let which = match ended.count() {
            1 => "earlier".to_string(),
            count => format!("worst of {count} earlier incidents"),
        };
        let extent = match worst.kind {
            IncidentKind::Degraded(_, extent) => {
                extent.describe().map(|text| format!(", with {text}"))
            }
            _ => None,
        };
        parts.push(html!(
            "{}: {} for {} from {}{}",
            which,
            worst.kind.label(),
            format_spaced_length(millis(worst.affected_for())),
            view.format_time(worst.from),
            extent.unwrap_or_default()
        ));
    }
    if !row.month.unmeasured.is_empty() && !row.month.was_never_measured() {
        let length = format_spaced_length(row.month.unmeasured.total_ms());
        parts.push(html!("internet was {} for {}", NOT_MEASURED, length));
    }
    Html::join(parts, " · ")
}

/// Names the sites at which a dead line would go unnoticed, with the remedy.
fn unmeasured_note(view: &View) -> Html {
    let unmeasured = view.agents.iter().filter(|agent| agent.line.needs_public_target);
    let Some(sites) = list_if_any(unmeasured.map(|agent| &agent.title), NAMED_MAX) else {
        return Html::default();
    };
    html!("Internet is {} at {}. {}", NOT_MEASURED, sites, REMEDY)
}

/// Adds a section that lists the outages at the agents' locations, ongoing ones first, if there
/// are any.
pub fn add_outages(page: &mut Page, view: &View, sites: &[SiteReport]) {
    let mut outages = newest_outages(sites);
    outages.retain(|(_, outage)| outage.until > view.now.before(RECENT));
    outages.compact_sort_by_key(|(site, outage)| site.end_of(outage).is_some());
    if outages.is_empty() {
        return;
    }

    let listed = outages.iter().take(OUTAGES_MAX);
    let items: Html = listed.map(|(site, outage)| outage_item(view, site, outage)).collect();
    let mut content = element("h2", "Site outages") + element("ul class=\"events\"", &items);
    if outages.len() > OUTAGES_MAX {
        let mut more = html!("{} more", outages.len() - OUTAGES_MAX);
        if view.operator.is_some() {
            more = element("a href=\"api/v1/outages?sites=true\"", more);
        }
        content += html!("<p>and {}</p>", more);
    }
    page.add_live_element("site-outages", "section", "section", &[("section", content)]);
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
    let name = site_link(view, &site.name, "marker", leading_site(&site.title));
    list_item(class, name, view.format_time(outage.from), text)
}

/// Returns whether `change`, which is a recovery, is about an agent whose problem overlapped one of
/// that agent's outages in `sites`, or that lost contact during one of the manager's site. The list
/// of outages then already covers the recovery.
pub fn is_listed(change: &Change, sites: &[SiteReport]) -> bool {
    let Subject::Agent(agent) = &change.subject else { return false };
    let span = change.previous_span();
    let had_no_contact = change.was.condition == Condition::Away;
    let relevant = sites
        .iter()
        .filter(|site| site.name == *agent || (had_no_contact && site.name.names_built_in()));
    let mut outages = relevant.flat_map(|site| &site.outages);
    outages.any(|outage| outage.within(span).is_some())
}

/// Returns whether `change` ends a degraded period whose symptoms all arose in the LAN.
pub fn was_in_lan(change: &Change, sites: &[SiteReport]) -> bool {
    let Subject::Line(agent) = &change.subject else { return false };
    let Some(site) = sites.iter().find(|site| site.name == *agent) else { return false };
    let mut periods = site.degraded.clone();
    periods.retain(|period| period.span().overlaps(change.previous_span()));
    !periods.is_empty() && periods.iter().all(|period| period.condition.place == LossPlace::Lan)
}
