//! The detail page of a target: its uptime, its latency and loss from each agent, and its outages.

use std::time::Duration;

use super::components::{
    TEXT_LEN_MAX, Table, UptimeSummary, describe_cause, describe_excuse, describe_loss_start,
    format_elapsed, format_elapsed_coarse, format_uptime, latency_tile, link, list_item,
    notes_html, optional, seen_by, table_head, tile, uptime_tiles,
};
use super::page::Page;
use super::period::Period;
use super::query::Query;
use super::silence;
use super::status_page::{HOUR, needs_attention};
use super::{ListedTarget, Result, View, not_found};
use crate::base::html::{Html, definitions, element, html};
use crate::base::text::truncate;
use crate::base::units::{format_spaced_length, pluralize};
use crate::manager::board::{RowStatus, State, TargetStatus};
use crate::manager::evaluate::certificate::describe;
use crate::manager::history::chart_data::TargetChart;
use crate::manager::history::window::Outage;
use crate::manager::view::chart::Chart;
use crate::manager::view::chart_axes::format_ms;
use crate::manager::view::locations::{StateClass, class, describe_missing_agents};
use crate::model::maintenance::{Pattern, Span};
use crate::model::stats::charts::{Probes, Series};
use crate::model::stats::percent;
use crate::model::wording::{RunResult, Status, describe_outage_gaps, predicate};
use crate::model::{Name, Trust};

const OUTAGES_MAX: usize = 20;
/// Less time than this without results may only be the delay of the stored history.
const UNCOUNTED_MIN: Duration = Duration::from_mins(1);

/// Renders the page of the target called `name`.
///
/// # Errors
///
/// Fails with status 404 if the view has no such target.
pub fn render(view: &View, query: &Query, name: &str) -> Result<Page> {
    let (rows, target) = view.find_with_rows(name)?;
    let status = TargetStatus::from_rows(&rows).ok_or_else(not_found)?;
    let uptime = UptimeSummary::new(view, status.name, None);
    let age = view.now.since(uptime.since.unwrap_or(view.now));
    let first_result = view.first_result(target);
    let recent_problem =
        status.since.filter(|since| needs_attention(&status) && view.now.since(*since) < HOUR);
    let start = first_result.unwrap_or(view.now);
    let period =
        Period::new(view, query, start, recent_problem.into_iter().chain(target.loss_since).min())?;
    let mut data = view.target_chart(target, period.grid)?;
    let listed = period.listed();
    if listed.from < period.grid.from && query.range.is_none() {
        // The list is empty until the stored history has been loaded.
        data.outages =
            view.outages(Some(status.name), Span { until: view.now, ..listed }).unwrap_or_default();
    }
    // The list of outages can lag behind the target's state, so mark the latest outage as ended if
    // the target has just recovered.
    if let Some(latest) = data.outages.first_mut().filter(|_| status.state != State::Down) {
        latest.until.get_or_insert(status.since.unwrap_or(view.now));
    }

    let mut page = Page::default();
    add_verdict(&mut page, view, &status, target);
    let pattern = Pattern::of_target(status.name);
    if !status.has_alerts_off {
        let has_until_up = !status.state.responds();
        silence::add_buttons(&mut page, view, "Silence", &pattern, has_until_up);
    }
    silence::add_current(&mut page, view, &[pattern], silence::covering(view, &status));

    let tiles = statistics(view, &status, age).map(|tile| ("li", tile));
    page.add_live_element("tiles", "card tiles", "ul", &tiles);

    if !status.address.kind.is_heartbeat() {
        add_chart(&mut page, view, query, &period, &status, &data);
    }

    if !view.agents.is_empty() {
        add_agent_table(&mut page, &Table::new(view, Series::Hours, &uptime), &period, &status);
    }

    data.outages.retain(|outage| span_of(view, outage).overlaps(listed));
    let mut items = data.outages.iter().map(|outage| outage_item(view, &period, &status, outage));
    let if_empty = match first_result {
        Some(_) => format!("None {}.", period.describe_listed()),
        None => "None recorded yet.".to_string(),
    };
    let list = period.list(&mut items, OUTAGES_MAX, &if_empty, "outages");
    page.add_live_element(
        "outages",
        "section",
        "section",
        &[("h2", html!("Outages")), ("section", list)],
    );

    page.html +=
        html!("<section class=\"section\"><dl>{}</dl></section>", details(view, &status, target));
    Ok(page)
}

fn span_of(view: &View, outage: &Outage) -> Span {
    let until = outage.until.unwrap_or(view.now);
    Span { from: outage.from, until: until.max(outage.from.offset_by(1)) }
}

/// Adds the chart, with a plot for each agent or for the one that the query names.
fn add_chart(
    page: &mut Page,
    view: &View,
    query: &Query,
    period: &Period<'_>,
    status: &TargetStatus<'_>,
    data: &TargetChart,
) {
    let outages = data.outages.iter().map(|outage| span_of(view, outage));
    let mut chart = Chart::of_target(period.grid, outages.collect());
    let interval = status.rows.iter().map(|row| row.interval).max().unwrap_or_default();
    let has_several = data.agents.len() > 1;
    let only = data
        .agents
        .keys()
        .find(|agent| has_several && Some(agent.as_str()) == query.agent.as_deref());
    for (agent, buckets) in
        data.agents.iter().filter(|(agent, _)| only.is_none_or(|it| it == *agent))
    {
        let title = match view.operator {
            _ if !has_several && query.agent.is_none() => String::new(),
            Some(_) => view.site_title(agent.as_str()).to_string(),
            None => format!("location {agent}"),
        };
        let href =
            (has_several && only.is_none()).then(|| period.href_for_agent(Some(agent.as_str())));
        chart.add_agent(&title, href, buckets, interval);
    }
    let note = match chart.plots.len() {
        _ if only.is_some() => link("", &period.href_for_agent(None), "All locations"),
        shown if shown < data.agents.len() => {
            html!("The {} of {} locations with the most loss", shown, data.agents.len())
        }
        _ => Html::default(),
    };
    period.add_chart(page, &chart, note);
}

/// Adds the banner with the target's state, how long it has lasted, and the target's group and
/// tags.
fn add_verdict(page: &mut Page, view: &View, status: &TargetStatus<'_>, target: &ListedTarget) {
    let mut heading =
        html!("{} {}", view.title_of(status.name), predicate(status.status().complement(), 1));
    let mut colour = class(status);
    let has_lost_packets = colour == StateClass::Up && status.notable_loss().is_some();
    if has_lost_packets {
        heading += html!(", but has lost packets");
        colour = StateClass::Slow;
    }

    let mut labels = Vec::from_iter(view.address(target));
    labels.extend(view.group(target).and_then(|_| view.section_title(&target.section)));
    labels.extend(view.tags(target).iter().map(Name::to_string));

    let mut parts = Vec::new();
    // Neither loss nor wrong answers interrupt the time for which a target has been up.
    let has_other_start = has_lost_packets || (status.has_wrong_answers && status.state.responds());
    if let Some(since) = status.since.filter(|_| !has_other_start) {
        parts.push(html!("For {}", format_elapsed_coarse(view.now.since(since))));
    }
    let mut notes = vec![notes_html(view, status), describe_loss_start(view, target)];
    if view.operator.is_some() {
        notes.extend(describe_missing_agents(status, &view.agents).map(Html::text));
    }
    if status.is_paused() {
        notes.push(html!("It is not checked until it is resumed"));
    } else if status.has_alerts_off {
        notes.push(html!("alerts are off"));
    } else {
        notes.extend(status.describe_muting().map(|cause| html!("no alerts ({})", cause)));
    }
    parts.push(Html::join(notes, " · "));
    let separator = if status.state == State::Up { " · " } else { ": " };
    let explanation = element("p", Html::join(parts, separator));

    page.add_verdict(colour, heading, ("p", Html::text(labels.join(" · "))), explanation);
}

/// Formats five tiles: the uptime over the last day, week and month, and the recent latency and loss.
///
/// A heartbeat has its last and next run instead of those two.
fn statistics(view: &View, status: &TargetStatus<'_>, age: Duration) -> [Html; 5] {
    let [day, week, month] =
        uptime_tiles("Uptime", age, |title, days| uptime_tile(view, status.name, title, days, age));

    // While the target doesn't respond, its latest successes are from before the outage.
    if !status.state.responds() && !status.address.kind.is_heartbeat() {
        return [day, week, month, Html::default(), Html::default()];
    }
    if status.address.kind.is_heartbeat() {
        let [last, next] = run_tiles(view, status);
        return [day, week, month, last, next];
    }
    let checks = pluralize(status.rows.iter().map(|row| row.recent.len()).sum(), "check");
    let note = format!("p95 {} ms, last {checks}", format_ms(status.latest.p95_us));
    [
        day,
        week,
        month,
        latency_tile("Recent p50", status.latest.p50_us, &note),
        loss_tile(view, status),
    ]
}

/// Formats the highest recent loss that any agent sees.
fn loss_tile(view: &View, status: &TargetStatus<'_>) -> Html {
    let Some(share) = status.loss.short_percent() else { return Html::default() };
    let mut note = format!("{} of {}", status.loss.0, pluralize(status.loss.1 as usize, "packet"));
    if status.loss.0 > 0
        && !view.agents.is_empty()
        && status.rows.len() > 1
        && let Some(row) = status.rows.iter().find(|row| row.loss == status.loss)
    {
        note += &format!(" from {}", view.site_title(row.agent.as_str()));
    }
    tile("Recent loss", Html::text(share), &note)
}

/// Formats the tiles of a heartbeat's last and next run. Each is empty if its time is unknown.
fn run_tiles(view: &View, status: &TargetStatus<'_>) -> [Html; 2] {
    let Some(row) = status.rows.first() else { return Default::default() };
    let time = |at| view.format_time(at);
    let last = row.last_run.map(|run| tile("Last run", time(run.at), RunResult::of(run).as_str()));
    let next = row.next_due.map(|due| {
        let note = if due > view.now {
            format!("in {}", format_elapsed_coarse(due.since(view.now)))
        } else {
            format!("{} ago", format_elapsed_coarse(view.now.since(due)))
        };
        tile("Next run due", time(due), &note)
    });
    [last.unwrap_or_default(), next.unwrap_or_default()]
}

/// Formats the uptime over the last `days` days, with a note that gives the downtime. If there was
/// no downtime, the note gives the time that the figure leaves out if that is a tenth or more, and
/// otherwise the share of failed probes.
fn uptime_tile(view: &View, target: &Name, title: &str, days: u32, age: Duration) -> Html {
    let uptime = view.uptime(target, None, days);

    let (series, bar_count) =
        if days == 1 { (Series::Hours, 24) } else { (Series::Days, days as usize) };
    let mut probes = Probes::default();
    for bar in view.probes(target, series).into_iter().rev().take(bar_count) {
        probes.add(bar);
    }

    let window = age.min(HOUR * 24 * days);
    let uncounted = window.saturating_sub(Duration::from_millis(uptime.known_ms));
    let note = match (uptime.down_ms, probes.answered().missing()) {
        (0, _) if uncounted >= (window / 10).max(UNCOUNTED_MIN) => {
            format!("{} not counted", format_elapsed(uncounted))
        }
        (0, None | Some(0)) => String::new(),
        (0, Some(failed)) => format!("{}% failed", percent(failed)),
        (down_ms, _) => format!("{} down", format_spaced_length(down_ms)),
    };
    tile(title, format_uptime(&uptime), &note)
}

/// Adds a table with each agent's view of the target.
fn add_agent_table(
    page: &mut Page,
    table: &Table<'_>,
    period: &Period<'_>,
    status: &TargetStatus<'_>,
) {
    let view = table.view;
    let bars = if view.runs(status).is_some() {
        html!("a bar for each run")
    } else {
        table.describe_scale(html!("{}hours", optional("90 ")))
    };
    table.add_column_headings(page, html!("<h2>Seen from</h2>"), bars);
    page.html += html!("<div class=\"card\">");
    page.html += table_head();
    for (index, row) in status.rows.iter().enumerate() {
        let agent_status = status_from_agent(status, row);
        // With one agent, the banner has said it all.
        let mut detail = Html::default();
        if status.rows.len() > 1 {
            let excuse = describe_excuse(view, &agent_status).map_or_default(Html::text);
            detail = Html::join([notes_html(view, &agent_status), excuse], " · ");
        }
        let mut heading = html!("From {}", view.site_title(row.agent.as_str()));
        if status.rows.len() > 1 {
            heading = link("", &period.href_for_agent(Some(row.agent.as_str())), heading);
        }
        let cells = [heading, detail];
        table.add_row(page, &format!("location-{index}"), cells, &agent_status, Some(&row.agent));
    }
    page.html += html!("</table></div>");
}

/// Returns the target's status as seen by a single agent, the one that `row` belongs to.
fn status_from_agent<'s>(status: &TargetStatus<'s>, row: &'s RowStatus) -> TargetStatus<'s> {
    TargetStatus {
        overall: row.own_status(),
        last_us: row.us,
        why: row.why,
        text: &row.text,
        latest: row.recent_stats(),
        loss: row.loss,
        certificate: None,
        rows: vec![row],
        ..status.clone()
    }
}

/// Formats an outage as an HTML list item with its start, duration and cause, and the agents that
/// saw it.
fn outage_item(
    view: &View,
    period: &Period<'_>,
    status: &TargetStatus<'_>,
    outage: &Outage,
) -> Html {
    let state = if status.has_alerts_off { Status::Off } else { Status::Down };
    let mut notes = Vec::new();
    if outage.until.is_none() {
        notes.push(format!("still {state}"));
    }
    notes.extend(describe_outage_gaps(outage.unreachable_ms, outage.unmeasured_ms));
    notes.extend(describe_cause(outage));
    if status.rows.len() > 1 || outage.agents.iter().any(|agent| *agent != status.rows[0].agent) {
        let sites = outage.agents.iter().map(|agent| view.site_title(agent.as_str()));
        notes.extend(seen_by(&Vec::from_iter(sites), status.rows.len()));
    }

    let start =
        link("marker", &period.href_around(span_of(view, outage)), view.format_time(outage.from));
    let duration = format_spaced_length(outage.ms + outage.unreachable_ms + outage.unmeasured_ms);
    list_item(StateClass::of(state), start, element("time", duration), notes.join(", "))
}

/// Formats the target's check, certificate, probe settings and public name as a description list.
fn details(view: &View, status: &TargetStatus<'_>, target: &ListedTarget) -> Html {
    let mut out = Html::default();
    if let Some(operator) = &view.operator {
        out += definitions(operator.config(target).describe_check());
    }
    if let Some(certificate) = status.certificate {
        let validity = describe(certificate, view.now, &view.zone);
        let issuer = truncate(&certificate.issuer, TEXT_LEN_MAX);
        let trust = certificate.trust.map_or("not verified", Trust::description);
        out += html!("<dt>Certificate</dt><dd>{}; issued by {}; {}</dd>", validity, issuer, trust);
    }

    let (heading, schedule) = view.describe_schedule(target);
    out += element("dt", heading) + element("dd", schedule);

    if view.title_of(status.name) != status.name.as_str() {
        out += html!("<dt>Name</dt><dd>{}</dd>", status.name);
    }
    let public_name = view.public_name(status.name.as_str());
    if let Some(public_name) = public_name.filter(|name| *name != status.name) {
        out += html!("<dt>Public name</dt><dd>{}</dd>", public_name);
    }
    out
}
