//! The page of a site: the state and quality of its line, its incidents and its addresses.

use std::time::Duration;

use super::components::{
    format_elapsed_coarse, format_uptime, latency_tile, link, list_item, tile, uptime_tiles,
};
use super::page::Page;
use super::period::{LISTED_DAYS, Period};
use super::query::Query;
use super::silence;
use super::sites::{KNOWN_DAYS, further_notes};
use super::status_page::HOUR;
use super::view::OperatorView;
use super::{ListedTarget, Result, View, not_found};
use crate::base::html::{Html, definitions, element, html};
use crate::base::sort::CompactSort;
use crate::base::text::capitalise;
use crate::base::units::{format_spaced_length, millis};
use crate::manager::board::{AgentStatus, RowStatus};
use crate::manager::evaluate::site::LineState;
use crate::manager::history::site_incidents::{IncidentKind, SiteIncident, address_text};
use crate::manager::history::sites::SiteReport;
use crate::manager::silences::site_pattern;
use crate::manager::view::chart::Chart;
use crate::manager::view::chart_axes::format_ms;
use crate::manager::view::line::{
    describe_recovery, line_class, line_facts, line_hints, problem_sentence,
};
use crate::manager::view::locations::{StateClass, class};
use crate::model::Name;
use crate::model::line::LossPlace;
use crate::model::maintenance::{Pattern, selects_group};
use crate::model::wording::{NOT_MEASURED, SiteProblem, Status, describe_part};

const INCIDENTS_MAX: usize = 20;
const ADDRESSES_MAX: usize = 10;
/// Maximum number of devices, and of other targets, that are named.
const TARGETS_MAX: usize = 50;

/// Renders the page of the site whose agent is called `name`.
///
/// # Errors
///
/// Fails with status 404 if the view has no such agent.
pub fn render(view: &View, query: &Query, name: &str) -> Result<Page> {
    let agent =
        view.agents.iter().find(|agent| agent.name.as_str() == name).ok_or_else(not_found)?;
    let site = view.site(agent, LISTED_DAYS)?;
    // A longer period shows the start of an incident that began earlier.
    let known = view.site(agent, KNOWN_DAYS)?;
    let mut incidents = known.incidents(view.now);
    let since = site.since.unwrap_or(view.now);
    let age = view.now.since(since);

    let mut page = Page::default();
    add_verdict(&mut page, view, agent, incidents.iter().find(|it| it.is_ongoing_loss()));
    let operator = view.operator.as_ref().ok_or_else(not_found)?;
    add_silences(&mut page, view, operator, agent);
    add_targets(&mut page, view, operator, &agent.name);
    let tiles = statistics(view, agent, age).map(|tile| ("li", tile));
    page.add_live_element("tiles", "card tiles", "ul", &tiles);

    let new_incident = incidents
        .iter()
        .find(|incident| incident.until.is_none() && view.now.since(incident.from) < HOUR);
    let start = view.site_start(known.since.unwrap_or(since));
    let period = Period::new(view, query, start, new_incident.map(|incident| incident.from))?;
    let (data, known_from) = view.site_chart(agent, period.grid)?;
    let mut bands = known.bands();
    if let Some(earlier) = &data.earlier {
        bands.prepend(earlier.bands(), known_from);
        let is_old = |it: &SiteIncident<'_>| it.until.is_some_and(|until| until <= known_from);
        incidents.retain(|incident| !is_old(incident));
        incidents.splice(..0, earlier.incidents(view.now).into_iter().filter(is_old));
    }
    period.add_chart(
        &mut page,
        &Chart::of_line(period.grid, &data.buckets, bands),
        Html::default(),
    );

    let listed = period.listed();
    incidents
        .retain(|it| it.from < listed.until && it.until.is_none_or(|until| until > listed.from));
    let mut list = incident_list(view, &period, &site, &incidents);
    if data.omits_lost_targets {
        let time = view.format_time(known_from);
        list += html!(
            "<p>Only a report lists the targets that the site could not reach before {}.</p>",
            time
        );
    }
    page.add_live_element(
        "incidents",
        "section",
        "section",
        &[("h2", html!("Incidents")), ("section", list)],
    );

    let facts = definitions([vec![("Agent", agent.name.to_string())], line_facts(agent)].concat());
    page.add_live_element(
        "facts",
        "section",
        "section",
        &[("dl", facts + address_history(view, &site))],
    );
    Ok(page)
}

/// Adds the banner with the state of the line, how long it has lasted, and the agent's problems.
fn add_verdict(page: &mut Page, view: &View, agent: &AgentStatus, loss: Option<&SiteIncident<'_>>) {
    let state = if agent.line.state == LineState::Up { "up" } else { NOT_MEASURED };
    let heading = match agent.site_problem() {
        _ if !agent.is_connected() && !agent.is_outdated() => {
            SiteProblem::NoContact.sentence(agent.place())
        }
        None | Some((SiteProblem::LostTarget, _)) => {
            capitalise(&describe_part(LossPlace::Line, agent.place(), state))
        }
        Some((problem, _)) => problem_sentence(agent, problem),
    };
    let heading = Html::text(heading);

    let mut parts = Vec::new();
    if let Some(recovery) = describe_recovery(agent, view.now, format_elapsed_coarse) {
        parts.push(capitalise(&recovery));
    } else {
        if let Some(since) = agent.line.since {
            parts.push(format!("For {}", format_elapsed_coarse(view.now.since(since))));
        }
        parts.extend(agent.line.describe_symptoms().map(|text| format!("now with {text}")));
    }
    parts.extend(loss.map(SiteIncident::describe));
    parts.extend(further_notes(agent, view.now));
    parts.extend(agent.describe_muting().map(|cause| format!("no alerts ({cause})")));
    parts.extend(line_hints(agent).into_iter().map(str::to_string));
    let notes = if parts.is_empty() { Html::default() } else { element("p", parts.join(" · ")) };
    let class = match line_class(agent) {
        StateClass::Up if loss.is_some() => StateClass::Slow,
        class => class,
    };
    page.add_verdict(class, heading, ("p", Html::default()), notes);
}

fn add_silences(page: &mut Page, view: &View, operator: &OperatorView, agent: &AgentStatus) {
    let pattern = site_pattern(&operator.fleet, &agent.name);
    let heading = "Silence this site and its devices";
    silence::add_buttons(page, view, heading, &pattern, agent.is_lost);

    let groups = operator.fleet.groups_of(&agent.name);
    let wider = operator.silences.iter().find(|silence| {
        silence.from <= view.now
            && groups.iter().any(|group| selects_group(&silence.targets, group))
    });
    let own = [pattern, Pattern::of_site(&agent.name)];
    silence::add_current(page, view, &own, wider.filter(|_| agent.is_muted));
}

/// Adds the names of the site's devices, and apart from them the other targets that it probes.
fn add_targets(page: &mut Page, view: &View, operator: &OperatorView, agent: &Name) {
    let mut devices = Vec::new();
    let mut others = Vec::new();
    for target in &view.targets {
        let config = operator.config(target);
        if operator.devices.site_of(&config.name) == Some(agent) {
            devices.push(target);
        } else if config.probed_by(agent) {
            others.push(target);
        }
    }
    let mut lists = Html::default();
    for (label, targets) in [("Devices", devices), ("Also probes", others)] {
        if !targets.is_empty() {
            lists += element("dt", label)
                + element("dd class=\"names\"", link_targets(view, targets, agent));
        }
    }
    page.add_live_element("targets", "section", "section", &[("dl", lists)]);
}

/// Formats links to `targets`, worst first, each with the state that `agent` sees unless that is up.
fn link_targets(view: &View, mut targets: Vec<&ListedTarget>, agent: &Name) -> Html {
    targets.compact_sort_by_key(|target| target.overall.concern());
    let omitted = targets.len().saturating_sub(TARGETS_MAX);
    targets.truncate(TARGETS_MAX);
    let mut links = Vec::new();
    for (target, rows) in targets.iter().zip(view.rows(&targets)) {
        let row = rows.iter().find(|row| row.agent == *agent);
        let status = row.map_or(target.overall, RowStatus::own_status);
        let name = view.display_name(target);
        let mut text = Html::text(view.title_of(name));
        if status.counted_as() != Status::Up {
            text += html!(" <small>{}</small>", status.counted_as());
        }
        links.push(link(&format!("marker {}", class(&status)), &format!("../target/{name}"), text));
    }
    links.extend((omitted > 0).then(|| html!("and {} more", omitted)));
    Html::join(links, " ")
}

fn statistics(view: &View, agent: &AgentStatus, age: Duration) -> [Html; 5] {
    let [day, week, month] = uptime_tiles("Site uptime", age, |title, days| {
        let site = view.site(agent, days).unwrap_or_default();
        if site.has_unfounded_uptime() {
            return tile(title, Html::default(), NOT_MEASURED);
        }
        let mut notes = Vec::new();
        for (ms, state) in
            [(site.uptime.down_ms, "down"), (site.unmeasured.total_ms(), NOT_MEASURED)]
        {
            notes.extend((ms > 0).then(|| format!("{} {state}", format_spaced_length(ms))));
        }
        let line = site.line_uptime();
        if line.known_ms > 0 && line.down_ms != site.uptime.down_ms {
            notes.push(format!("internet {}", format_uptime(&line).without_tags().into_string()));
        }
        tile(title, format_uptime(&site.uptime), &notes.join(", "))
    });

    let quality = agent.line.quality;
    let latency = quality.latency();
    let jitter_us = latency.and_then(|latency| latency.jitter_us);
    let jitter = jitter_us.map(|us| format!("{} ms jitter", format_ms(Some(us))));
    let p50_us = latency.map(|latency| latency.p50_us);
    let usual = agent.line.usual_us.map(|us| format!("usually {} ms", format_ms(Some(us))));
    let notes = Vec::from_iter(usual.into_iter().chain(jitter));
    let latency = latency_tile("Latency now", p50_us, &notes.join(", "));

    let share = quality.loss().short_percent().map_or_default(Html::text);
    let note = if quality.is_unconfirmed() {
        "unconfirmed"
    } else if share.is_empty() {
        ""
    } else {
        "last few minutes"
    };
    [day, week, month, latency, tile("Packet loss", share, note)]
}

/// Formats `incidents`, newest first.
fn incident_list(
    view: &View,
    period: &Period<'_>,
    site: &SiteReport,
    incidents: &[SiteIncident<'_>],
) -> Html {
    let mut items = incidents.iter().rev().map(|incident| {
        let is_outage = matches!(incident.kind, IncidentKind::Outage(_));
        let class = if is_outage { StateClass::Down } else { StateClass::Slow };
        let start =
            link("marker", &period.href_around(incident.span()), view.format_time(incident.from));
        let mut length = format_spaced_length(millis(incident.length));
        if incident.until.is_none() {
            length += ", ongoing";
        }
        let path = incident.describe_path().map(|path| element("small", path));
        let text = Html::text(incident.describe()) + path.unwrap_or_default();
        list_item(class, start, element("time", length), text)
    });
    let if_empty = if site.was_never_measured() {
        format!("None are known, because the line was {NOT_MEASURED}.")
    } else {
        format!("None {}.", period.describe_listed())
    };
    let list = period.list(&mut items, INCIDENTS_MAX, &if_empty, "incidents");
    let links = [7, LISTED_DAYS].map(|days| {
        html!(
            "<a href=\"../report?since={}d&amp;target=agent:{}\">{} days</a>",
            days,
            site.name,
            days
        )
    });
    list + html!("<p>Report for the provider: {}</p>", Html::join(links, " · "))
}

/// Formats the latest changes of the site's addresses as entries of a description list.
fn address_history(view: &View, site: &SiteReport) -> Html {
    let mut lines = Vec::new();
    for [before, after] in site.address_changes().array_windows().rev().take(ADDRESSES_MAX) {
        let mut changes = Vec::new();
        for (label, old, new) in [
            ("public address", before.public, after.public),
            ("provider's router", before.provider, after.provider),
        ] {
            if old != new {
                changes.push(format!("{label} {} → {}", address_text(old), address_text(new)));
            }
        }
        let time = view.format_time(after.at);
        lines.push(html!("{} <i>{}</i>", time, changes.join(", ")));
    }
    if lines.is_empty() {
        return Html::default();
    }
    element("dt", "Changes") + element("dd", Html::join(lines, "<br>"))
}
