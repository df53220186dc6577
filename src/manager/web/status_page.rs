//! The status page: the overall status and current problems, then the sites and the targets by group
//! (worst first), and recent events.

use std::cmp::Reverse;

use std::time::Duration;

use super::components::{
    TEXT_LEN_MAX, Table, UptimeSummary, format_elapsed, format_elapsed_coarse, format_uptime,
    format_window, list_or_message, optional, shows_address_below, site_link, target_link,
};
use super::page::Page;
use super::query::Query;
use super::{ListedTarget, View, events, sites};
use crate::base::hint;
use crate::base::html::{Html, ToHtml, element, html};
use crate::base::sort::CompactSort;
use crate::base::text::{capitalise, format_list, truncate};
use crate::base::units::pluralize;
use crate::manager::alerts::receiver::Receiver;
use crate::manager::board::{AgentStatus, OverallStatus, State, TargetStatus};
use crate::manager::display::chart_axes::format_ms;
use crate::manager::display::line::worst_first;
use crate::manager::display::locations::{
    self, Cell, LocationMatrix, MatrixRow, StateClass, class,
};
use crate::manager::silences::Cause;
use crate::model::Name;
use crate::model::config::BUILT_IN;
use crate::model::stats::charts::Series;
use crate::model::wording::{SILENCED, Status, predicate};

/// The default number of targets per page. The page size is increased if more targets than this
/// need attention.
const ROWS_MAX: usize = 200;
/// Upper limit on the number of targets per page. If more than `ROWS_MAX` targets need attention,
/// the page size grows up to this limit so that they fit on the first page.
const ENLARGED_ROWS_MAX: usize = 1_000;
/// Nothing is collapsed in a fleet with at most this many targets that aren't muted.
const EXPANDED_MAX: usize = 30;
/// A group of more than this many targets is collapsed if they all have the same failure.
const FAILED_GROUP_EXPANDED_MAX: usize = 12;
/// Maximum number of sites whose problems the banner describes.
const SITE_PROBLEMS_MAX: usize = 4;
/// Maximum number of targets in the status page's table of current problems.
const PROBLEMS_MAX: usize = 8;
/// Number of rows of the problem table that fit on a phone's screen.
const PHONE_PROBLEMS_MAX: usize = 4;
/// Maximum number of targets that are listed by name instead of the table of current problems.
const PROBLEM_NAMES_MAX: usize = 100;
/// Maximum number of columns for agent locations in the table of current problems.
const LOCATIONS_MAX: usize = 4;
/// Maximum number of down targets named in a group's heading.
const DOWN_NAMES_MAX: usize = 3;
/// Maximum number of names in a group heading's list of the targets that are not down.
const OTHER_NAMES_MAX: usize = 12;
pub const HOUR: Duration = Duration::from_secs(3600);
const ADD_COMMAND: &str = "add NAME=HOST:PORT";

/// A target on the current page.
struct TargetRow<'v> {
    status: TargetStatus<'v>,
    target: &'v ListedTarget,
}

/// Renders the status page.
pub fn render(view: &View, query: &Query) -> Page {
    let total = view.total_uptime();
    let has_silences = view.operator.as_ref().is_some_and(|operator| operator.can_silence);
    let table = Table { has_silences, ..Table::new(view, query.by, &total) };
    let mut page = Page::default();

    let site_headline = site_headline(view);
    let mut details = rejection_notice(view);
    if !query.has_filter() {
        let sites = site_problems(view, site_headline.as_ref());
        let problems = target_problems(view);
        let is_calm = sites.is_empty() && problems.is_empty();
        details += if is_calm {
            summary(&table, &total)
        } else if site_headline.is_some() {
            sites + problems
        } else {
            problems + sites
        };
    }
    add_verdict(&mut page, view, query, site_headline, details);

    let sites = sites::recent(view);
    if !view.agents.is_empty() && !query.has_filter() && query.page == 1 {
        sites::add_rows(&mut page, &table, &sites);
    }
    if !view.targets.is_empty() {
        add_targets(&mut page, &table, query);
    }

    if let Some(operator) = &view.operator {
        // Suggest the next setup steps while the installation is new.
        if table.age < HOUR && view.agents.len() < 2 {
            page.html += next_steps(operator.fleet.alerts.is_empty());
        }
        let content = failing_receivers(&operator.core.receivers.all());
        page.add_live_element("receivers", "section", "section", &[("div", content)]);
        sites::add_outages(&mut page, view, &sites);
    }

    let has_site_outages = sites.iter().any(|site| !site.outages.is_empty());
    let outage = if has_site_outages { "other outage" } else { "outage" };
    let if_empty = format!("No {outage} has ended yet.");
    let events = list_or_message(events::recent(view, &sites), &if_empty);
    let children = [("h2", html!("Recent events")), ("section", events)];
    page.add_live_element("events", "section", "section", &children);
    page
}

/// Formats the commands that continue the setup of a new installation.
fn next_steps(needs_receiver: bool) -> Html {
    let mut notify = Html::default();
    if needs_receiver {
        let command = hint::manager("set alert:phone webhook=URL body=ntfy");
        notify = html!("<dt>Alerts through ntfy</dt><dd><code>{}</code></dd>", command);
    }
    html!(
        include_str!("next.html"),
        add = hint::manager(ADD_COMMAND),
        invite = hint::manager("invite attic"),
        notify = notify
    )
}

/// Returns whether a target needs attention: its state is not up, its certificate is due for
/// renewal, or it has a partial outage.
pub fn needs_attention(overall: &OverallStatus) -> bool {
    class(overall) != StateClass::Up || overall.cert_due || overall.partial_outage_since.is_some()
}

/// Sorts targets by group, starting with the groups that have the worst states. Ungrouped targets
/// come after any groups whose state is equally bad.
fn sort_by_group<'v>(targets: impl Iterator<Item = &'v ListedTarget>) -> Vec<&'v ListedTarget> {
    let mut targets: Vec<&ListedTarget> = targets.collect();
    let group_count = targets.iter().map(|target| target.group_rank() + 1).max();
    let mut worst = vec![StateClass::Up; group_count.unwrap_or_default()];
    for target in &targets {
        let group = target.group_rank();
        worst[group] = worst[group].min(target.class());
    }

    // The sort is stable, so targets that compare equal stay ordered by name.
    targets.sort_by_cached_key(|target| {
        let group = target.group_rank();
        (worst[group], group, target.class())
    });
    targets
}

/// Returns the label to display for `targets`, which are all in the state class `class`.
///
/// The `Unreachable` class also covers targets that have no results. If none of `targets` is
/// actually unreachable, a more specific label is returned, such as "not measured". Likewise,
/// muted targets are described by their cause if they all have the same.
fn class_label<'t>(
    class: StateClass,
    targets: impl Iterator<Item = &'t ListedTarget>,
) -> &'static str {
    if class == StateClass::Muted {
        let mut labels = Vec::from_iter(targets.map(|target| match target.overall.muted {
            Some(Cause::Paused) => Status::Paused.as_str(),
            Some(Cause::Maintenance) => "in maintenance",
            _ if target.overall.has_alerts_off => class.word(),
            _ => SILENCED,
        }));
        labels.dedup();
        return if let [only] = labels[..] { only } else { class.word() };
    }
    if class != StateClass::Unreachable {
        return class.as_str();
    }
    let mut status = Status::Waiting;
    for target in targets {
        match target.overall.status() {
            Status::Unreachable => return Status::Unreachable.complement(),
            Status::Waiting => {}
            other => status = other,
        }
    }
    status.complement()
}

fn targets_in(view: &View, class: StateClass) -> impl Iterator<Item = &ListedTarget> {
    view.targets.iter().filter(move |target| target.class() == class)
}

/// A problem of one or more sites that is the most important thing on the page.
struct SiteHeadline<'v> {
    text: String,
    colour: StateClass,
    /// The site, if there is only one.
    site: Option<&'v Name>,
}

impl SiteHeadline<'_> {
    /// Returns the headline about the worst problem of one site, if it has any.
    fn of(agent: &AgentStatus) -> Option<SiteHeadline<'_>> {
        let (problem, _) = agent.site_problem()?;
        let colour = if problem.is_outage() { StateClass::Down } else { StateClass::Slow };
        Some(SiteHeadline {
            text: problem.sentence(agent.place()),
            colour,
            site: Some(&agent.name),
        })
    }
}

/// Adds the status banner, with `details` below it. The banner shows the number of targets in each
/// state, worst first, unless there is a `site_headline`.
fn add_verdict(
    page: &mut Page,
    view: &View,
    query: &Query,
    site_headline: Option<SiteHeadline<'_>>,
    details: Html,
) {
    let mut counts = StateClass::ALL.map(|class| (class, targets_in(view, class).count())).to_vec();
    counts.retain(|(_, count)| *count > 0);

    let (colour, heading) = if let Some(SiteHeadline { text, colour, site }) = site_headline {
        let link = match site {
            Some(site) => site_link(site, "", text),
            None => filter_link(query, StateClass::Unreachable, "", text),
        };
        (colour, link)
    } else if counts.is_empty() {
        (StateClass::Unreachable, html!("No targets yet"))
    } else {
        // Muted targets are the headline only if there are no others.
        let index = counts.iter().position(|(class, _)| *class != StateClass::Muted);
        let (worst, count) = counts.remove(index.unwrap_or_default());
        let (colour, text) = headline(view, worst, count);
        // Make the heading a link that filters by the problem, unless all targets have it.
        let is_link = worst != StateClass::Up && !counts.is_empty();
        (colour, if is_link { filter_link(query, worst, "", text) } else { text })
    };

    let mut links = Html::default();
    for (class, count) in counts {
        let text = format!("{count} {}", class_label(class, targets_in(view, class)));
        links += filter_link(query, class, &format!("marker {class}"), text);
    }
    page.add_verdict(colour, heading, ("nav aria-label=\"Show only\"", links), details);
}

/// Returns the colour and heading of the status banner. `worst` is the most severe state of any
/// target, and `count` is the number of targets in that state.
fn headline(view: &View, worst: StateClass, count: usize) -> (StateClass, Html) {
    let is_partial = targets_in(view, worst).any(|target| target.overall.is_partly_down);
    let (colour, state) = match worst {
        StateClass::Up if is_partial => (StateClass::Slow, "up, but not from every location"),
        StateClass::Slow
            if targets_in(view, worst).any(|target| target.overall.state != State::Slow) =>
        {
            (StateClass::Slow, "slow or unstable")
        }
        StateClass::Unreachable => (StateClass::Slow, class_label(worst, targets_in(view, worst))),
        _ => (worst, class_label(worst, targets_in(view, worst))),
    };

    let state = predicate(state, count);
    let text = match view.targets.len() {
        1 => html!("The target {}", state),
        total if count == total && worst >= StateClass::Muted => {
            html!("All {} targets {}", total, state)
        }
        _ if worst == StateClass::Up => html!("{} {}", pluralize(count, "target"), state),
        total => html!("{} {} {}", count, optional(format!("of {total} targets")), state),
    };
    (colour, text)
}

/// Formats a link that shows only the targets in `class`.
fn filter_link(query: &Query, class: StateClass, css_class: &str, text: impl ToHtml) -> Html {
    let current =
        if query.state == Some(class) { html!(" aria-current=\"true\"") } else { html!("") };
    let filter = html!("href=\"?state={}\" data-state=\"{}\"", class, class);
    html!("<a class=\"{}\" {}{}>{}</a>", css_class, filter, current, text)
}

/// Returns the problem of a site that explains why results are missing, or any that it has while no
/// target has one. An outage of the manager's own site comes before all else, because it hides the rest.
fn site_headline(view: &View) -> Option<SiteHeadline<'_>> {
    let operator = view.operator.as_ref()?;
    if let Some(own) = own_site_if_down(view) {
        return SiteHeadline::of(own);
    }
    let mut down = down_sites(view);
    match view.targets.iter().map(ListedTarget::class).min()? {
        StateClass::Down => None,
        StateClass::Slow => SiteHeadline::of(down.next()?),
        StateClass::Unreachable => {
            let affected: Vec<_> = targets_in(view, StateClass::Unreachable)
                .map(|target| operator.config(target))
                .collect();
            let mut lost: Vec<&AgentStatus> =
                view.agents.iter().filter(|agent| agent.is_lost).collect();
            lost.retain(|agent| affected.iter().any(|target| target.probed_by(&agent.name)));
            let site = if let [only] = lost[..] { Some(&only.name) } else { None };
            let is_outage = lost.iter().any(|agent| agent.outage().is_some());
            let colour = if is_outage { StateClass::Down } else { StateClass::Slow };
            match locations::describe_unavailable_agents(lost.into_iter()) {
                Some(text) => Some(SiteHeadline { text: capitalise(&text), colour, site }),
                None => SiteHeadline::of(down.next()?),
            }
        }
        StateClass::Muted | StateClass::Up => {
            let mut agents = worst_first(&view.agents);
            agents.retain(|agent| !agent.is_muted);
            agents.into_iter().find_map(SiteHeadline::of)
        }
    }
}

fn down_sites(view: &View) -> impl Iterator<Item = &AgentStatus> {
    view.agents.iter().filter(|agent| agent.outage().is_some() && !agent.is_muted)
}

fn own_site_if_down(view: &View) -> Option<&AgentStatus> {
    down_sites(view).find(|agent| agent.name.as_str() == BUILT_IN)
}

/// Formats a line for each site that has a problem, worst first. The site in the `headline` is not
/// named again, nor are those that only an outage of the manager's site hides.
fn site_problems(view: &View, headline: Option<&SiteHeadline<'_>>) -> Html {
    let mut sites: Vec<_> = worst_first(&view.agents)
        .into_iter()
        .filter(|agent| agent.managers_outage.is_none())
        .filter_map(|agent| Some((agent.site_problem()?, agent)))
        .collect();
    let is_headline = |agent: &AgentStatus| headline.is_some_and(|h| h.site == Some(&agent.name));
    sites.compact_sort_by_key(|(_, agent)| !is_headline(agent));

    let mut out = Html::default();
    for &((problem, since), agent) in sites.iter().take(SITE_PROBLEMS_MAX) {
        let elapsed = since.map(|since| format_elapsed_coarse(view.now.since(since)));
        let mut facts = Vec::from_iter(elapsed.map(|elapsed| format!("for {elapsed}")));
        facts.extend(agent.line.describe_symptoms());
        let facts = facts.join(", with ");
        if !is_headline(agent) {
            let class = if problem.is_outage() {
                StateClass::Down
            } else if agent.is_lost {
                StateClass::Unreachable
            } else {
                StateClass::Slow
            };
            let link = site_link(&agent.name, "", problem.sentence(agent.place()));
            out += html!("<p class=\"marker {}\">{} {}</p>", class, link, facts);
        } else if !facts.is_empty() {
            // On a phone, this follows the number of targets that are up.
            let state = if problem.is_outage() { "down " } else { "" };
            out += html!("<p class=\"headline-facts\">{}{}</p>", state, facts);
        }
    }
    if sites.len() > SITE_PROBLEMS_MAX {
        out += html!("<p>and {}</p>", pluralize(sites.len() - SITE_PROBLEMS_MAX, "more site"));
    }
    out
}

/// Formats the number of locations that are probing, such as ` from 2 of 3 locations`. Empty if
/// the view has no agents.
fn from_locations(view: &View) -> String {
    if view.agents.is_empty() {
        return String::new();
    }
    let is_working = |agent: &&AgentStatus| agent.is_connected() && agent.uplink_down.is_none();
    let working = view.agents.iter().filter(is_working).count();
    let locations = pluralize(view.agents.len(), "location");
    let share = if working < view.agents.len() { format!("{working} of ") } else { String::new() };
    format!(" from {share}{locations}")
}

/// Formats the line below the headline while nothing has a problem.
fn summary(table: &Table<'_>, total: &UptimeSummary) -> Html {
    let view = table.view;
    let text = if view.targets.is_empty() {
        // The complete command names the manager's files, which only the operator may see.
        let command = match view.operator {
            Some(_) => hint::manager(ADD_COMMAND),
            None => format!("tcpmon-manager {ADD_COMMAND}"),
        };
        html!("Add a target: <code>{}</code>", command)
    } else if table.has_short_history() {
        html!("Watching for {}{}.", format_elapsed_coarse(table.age), from_locations(view))
    } else if total.required_month.known_ms > 0
        && total.required_month.down_ms < total.month.down_ms
    {
        html!(
            "{} uptime of the targets that must be on in {}; {} including those that may be off",
            format_uptime(&total.required_month),
            format_window(30, table.age),
            format_uptime(&total.month)
        )
    } else {
        // The operator also sees the uptime of each site.
        let whose = if view.operator.is_some() { " of the targets" } else { "" };
        html!("{} uptime{} in {}", format_uptime(&total.month), whose, format_window(30, table.age))
    };
    element("p", &text)
}

/// Formats the targets that have problems of their own, worst and newest first: as a table, or by
/// name if there are many.
fn target_problems(view: &View) -> Html {
    let mut problems: Vec<&ListedTarget> = view.targets.iter().collect();
    problems.retain(|target| target.overall.needs_attention() && !has_lost_agents(view, target));
    if own_site_if_down(view).is_some() {
        // The results of other sites stop some time before their connections time out.
        problems.retain(|target| !matches!(target.overall.state, State::Stale | State::Unknown));
    }
    problems.compact_sort_by_key(|target| (target.class(), Reverse(target.overall.since)));
    if problems.is_empty() {
        return Html::default();
    }
    if problems.len() > PROBLEMS_MAX {
        return problem_names(view, &problems);
    }

    let rows = view.rows(&problems);
    let statuses: Vec<_> =
        rows.iter().filter_map(|rows| TargetStatus::from_rows(rows.iter())).collect();
    matrix_table(view, &LocationMatrix::within(&statuses, &view.agents, LOCATIONS_MAX))
}

/// Returns whether a target has no results because all of its agents have no contact or no network.
fn has_lost_agents(view: &View, target: &ListedTarget) -> bool {
    let Some(operator) = &view.operator else { return false };
    let mut agents =
        view.agents.iter().filter(|agent| operator.config(target).probed_by(&agent.name));
    matches!(target.overall.state, State::Stale | State::Unknown)
        && !target.overall.is_paused()
        && agents.all(|agent| agent.is_lost)
}

fn problem_names(view: &View, problems: &[&ListedTarget]) -> Html {
    let mut links = Vec::new();
    for target in problems.iter().take(PROBLEM_NAMES_MAX) {
        let css_class = format!("marker {}", target.class());
        links.push(target_link(view, view.display_name(target), &css_class));
    }
    if problems.len() > PROBLEM_NAMES_MAX {
        links.push(html!("and {} more", problems.len() - PROBLEM_NAMES_MAX));
    }
    html!("<p class=\"problem-names\">{}</p>", Html::join(links, " "))
}

/// Formats a table with a row per target and a column per visible location.
fn matrix_table(view: &View, matrix: &LocationMatrix<'_>) -> Html {
    let mut head = Html::default();
    if view.agents.len() > 1 {
        head += html!("<thead><tr><td></td>");
        for location in &matrix.locations {
            let class = if location.is_lost { html!(" class=\"unreachable\"") } else { html!("") };
            head += html!(
                "<th scope=\"col\"{}>{}{}</th>",
                class,
                optional("from "),
                view.site_title(&location.name)
            );
        }
        head += html!("<td></td><td></td></tr></thead>");
    }
    let columns: Vec<&str> = matrix.locations.iter().map(|it| view.site_title(&it.name)).collect();
    let rows: Html = matrix.rows.iter().map(|row| matrix_row(view, row, &columns)).collect();
    // A phone shows only the names in a long table.
    let class = if matrix.rows.len() > PHONE_PROBLEMS_MAX { "matrix long" } else { "matrix" };
    html!("<table class=\"{}\">{}<tbody>{}</tbody></table>", class, head, rows)
}

fn matrix_row(view: &View, row: &MatrixRow<'_>, columns: &[&str]) -> Html {
    let name = target_link(view, row.target, "marker");
    let cells: Html = row.cells.iter().map(|cell| matrix_cell(cell.as_ref())).collect();
    let duration = row.since.map(|since| format_elapsed(view.now.since(since))).unwrap_or_default();
    let fault = match view.site_of(row.target) {
        _ if view.agents.is_empty() => String::new(),
        // With many sites, their columns are merged.
        Some(site) if row.fault.is_empty() && !columns.contains(&site) => format!("at {site}"),
        _ => row.fault.clone(),
    };
    html!(
        "<tr class=\"{}\"><th scope=\"row\">{}</th>{}<td>{}</td><td>{}</td></tr>",
        row.class,
        name,
        cells,
        duration,
        fault
    )
}

fn matrix_cell(cell: Option<&Cell>) -> Html {
    let Some(cell) = cell else {
        return html!("<td></td>");
    };
    let text = cell.us.map_or(cell.text.clone(), |us| format!("{} ms", format_ms(Some(us))));
    html!("<td class=\"{}\">{}</td>", cell.class, text)
}

/// Adds the targets that match the query and belong on the requested page. The search filter goes
/// above them, and the pagination links below.
fn add_targets(page: &mut Page, table: &Table<'_>, query: &Query) {
    let view = table.view;
    let mut matching =
        sort_by_group(view.targets.iter().filter(|target| query.matches(view, target)));
    add_filter_bar(page, query, table, matching.len());

    // Put every target that needs attention on the first page.
    matching.compact_sort_by_key(|target| !needs_attention(&target.overall));
    let attention_count = matching.partition_point(|target| needs_attention(&target.overall));
    let mut pages = matching.chunks(attention_count.clamp(ROWS_MAX, ENLARGED_ROWS_MAX));
    let page_count = pages.len();
    let targets = sort_by_group(pages.nth(query.page - 1).unwrap_or_default().iter().copied());

    let agent_rows = view.rows(&targets);
    let mut rows = Vec::new();
    for (target, agent_rows) in targets.iter().zip(&agent_rows) {
        if let Some(status) = TargetStatus::from_rows(agent_rows.iter()) {
            rows.push(TargetRow { status, target });
        }
    }
    add_groups(page, table, query, &rows);
    page.html += pagination(query, page_count);
}

/// Adds the search form, the column headings and a description of any active filter.
fn add_filter_bar(page: &mut Page, query: &Query, table: &Table<'_>, match_count: usize) {
    // Enable client-side filtering only if this page lists every target.
    let shows_all = !query.has_filter() && match_count <= ROWS_MAX;
    let form = html!(
        "<form role=\"search\"{}><input type=\"search\" name=\"q\" value=\"{}\" maxlength=\"100\" aria-label=\"Filter targets\" placeholder=\"Filter by name, address or tag\"></form>",
        if shows_all { " data-lists-all" } else { "" },
        query.search
    );
    let [hours, days] = [Series::Hours, Series::Days].map(|unit| {
        query.link(1, unit, html!("{}{}s", optional(format!("{} ", unit.size().1)), unit))
    });

    let description = describe_filter(query, match_count, table.view.targets.len());
    page.html += html!("<p id=\"filter-status\" aria-live=\"polite\">{}</p>", description);
    table.add_column_headings(page, form, table.describe_scale(html!("{} · {}", hours, days)));
}

/// Describes the active filter and how many targets match it. Empty if there is no filter.
fn describe_filter(query: &Query, match_count: usize, total: usize) -> Html {
    if !query.has_filter() {
        return Html::default();
    }
    let mut criteria = Vec::new();
    if !query.search.is_empty() {
        criteria.push(format!("“{}”", query.search));
    }
    criteria.extend(query.state.map(|state| state.word().to_string()));
    let criteria = criteria.join(", ");
    let count_text = if match_count == 0 { "none".to_string() } else { match_count.to_string() };
    html!("Only {}: {} of {} targets · <a href=\"./\">Show all</a>", criteria, count_text, total)
}

/// Adds the targets to the page, group by group.
///
/// Only a long list is collapsed. A group is then collapsed if it has no problem, or if it is large
/// and its targets are all down or all unreachable. Any other group stays open, and only its healthy
/// targets are collapsed. A muted target is not a problem. Targets without a group stay open, and
/// have a heading only if others do.
fn add_groups(page: &mut Page, table: &Table<'_>, query: &Query, rows: &[TargetRow<'_>]) {
    let view = table.view;
    let unmuted_count = view.targets.len() - targets_in(view, StateClass::Muted).count();
    let may_collapse = !query.has_filter() && unmuted_count > EXPANDED_MAX;
    let has_headings = rows.iter().any(|row| view.section(row.target).is_some());

    page.html += html!("<div class=\"card\">");
    for members in rows.chunk_by(|a, b| a.target.group_rank() == b.target.group_rank()) {
        let (unusual, healthy): (Vec<_>, Vec<_>) =
            members.iter().partition(|row| needs_attention(&row.status));
        let has_problem = unusual.iter().any(|row| row.status.muted.is_none());
        let group = view.section(members[0].target);
        if has_headings {
            let is_collapsed =
                group.is_some() && may_collapse && (!has_problem || is_mass_failure(members));
            page.html += if is_collapsed { html!("<details>") } else { html!("<details open>") };
            add_group_heading(page, table, query, group);
        }

        if may_collapse && has_problem && healthy.len() > 1 {
            add_table(page, table, unusual);
            let count = element("small", format!("{} up", healthy.len()));
            page.html += html!(
                "<details class=\"healthy\"><summary><span class=\"fold-title\">{}</span></summary>",
                count
            );
            add_table(page, table, healthy);
            page.html += html!("</details>");
        } else {
            add_table(page, table, members);
        }

        if has_headings {
            page.html += html!("</details>\n");
        }
    }
    page.html += html!("</div>");
}

/// Adds a table with one row per target to the page. Each row links to the target's own page.
fn add_table<'r>(
    page: &mut Page,
    table: &Table<'_>,
    rows: impl IntoIterator<Item = &'r TargetRow<'r>>,
) {
    page.html += table.head();
    for TargetRow { status, target } in rows {
        let name = status.name;
        let mut keywords = table.view.tags(target).join(" ");
        let title = table.view.title_of(name);
        if title != name.as_str() {
            keywords += &format!(" {name}");
        }
        let mut address = table.view.address(target);
        // The line below a target with a problem has its address already. Keep the address among
        // the keywords, so that the page's filter still finds it.
        if let Some(address) = address.take_if(|_| shows_address_below(status)) {
            keywords += &format!(" {address}");
        }
        let keywords = match keywords.trim() {
            "" => Html::default(),
            words => html!(" data-keywords=\"{}\"", words),
        };
        let link = html!("<a href=\"target/{}\"{}>{}</a>", name, keywords, title);
        let heading = link + element("small", address.unwrap_or_default());
        let cells = [heading, table.detail_line(status)];
        table.add_row(page, &format!("t-{name}"), cells, status, None);
    }
    page.html += html!("</table>");
}

/// Returns the state shared by a group's `members` if they are all down or all unreachable. Returns
/// `None` otherwise, or if there are fewer than two members.
fn common_failure(members: &[&ListedTarget]) -> Option<StateClass> {
    // The targets are sorted by state, so they all have the same state if the first and the last
    // do.
    let [first, .., last] = members else {
        return None;
    };
    let class = first.class();
    if class == last.class() && class <= StateClass::Unreachable { Some(class) } else { None }
}

fn is_mass_failure(rows: &[TargetRow<'_>]) -> bool {
    let members: Vec<&ListedTarget> = rows.iter().map(|row| row.target).collect();
    members.len() > FAILED_GROUP_EXPANDED_MAX && common_failure(&members).is_some()
}

/// Adds a group's heading, which covers all of the group's targets, even those on other pages.
fn add_group_heading(page: &mut Page, table: &Table<'_>, query: &Query, group: Option<&Name>) {
    let view = table.view;
    let members = sort_by_group(view.targets.iter().filter(|target| view.section(target) == group));
    let failure = common_failure(&members);

    let mut down_names = Vec::new();
    let mut other_names = Vec::new();
    for target in &members {
        let names =
            if target.class() == StateClass::Down { &mut down_names } else { &mut other_names };
        names.push(view.title_of(view.display_name(target)));
    }
    let state = if query.has_filter() {
        // Omit the group's status summary, because the filter may hide some of its targets and make
        // the counts misleading.
        html!("<small></small>")
    } else if let Some(class) = failure {
        describe_failed_group(view, &members, class)
    } else {
        describe_group(&members, &down_names)
    };
    let name = group.map_or("", Name::as_str);
    let others = format_list(&other_names, OTHER_NAMES_MAX);
    let title =
        group.map_or_else(|| "Other targets".to_string(), |group| view.group_heading(group));
    let heading = html!("<h3>{}</h3>{}<small class=\"members\">{}</small>", title, state, others);

    let names = members.iter().map(|target| view.display_name(target));
    let uptime = UptimeSummary::sum(view, names.clone());
    let [day, month] = table.uptime_cells(&uptime);
    let strip = table.combined_strip(&Vec::from_iter(names), uptime.since);
    let cells = [
        ("span class=\"fold-title\"", heading),
        ("span class=\"day\"", day),
        ("span class=\"month\"", month),
        ("span class=\"strip\"", strip),
    ];
    let class = failure.map_or("", StateClass::as_str);
    page.add_live_element(&format!("g-{name}"), class, "summary", &cells);
}

/// Describes a group whose targets all have the same kind of failure, `class`. For example:
/// `All 5 down · 3 min`.
fn describe_failed_group(view: &View, members: &[&ListedTarget], class: StateClass) -> Html {
    let label = class_label(class, members.iter().copied());
    let mut text = format!("All {} {label}", members.len());
    if let Some(since) = members.iter().filter_map(|target| target.overall.since).min() {
        text += &format!(" · {}", format_elapsed(view.now.since(since)));
    }
    element("b", &text)
}

/// Formats a group's status, such as `3 of 5 up`. Targets that are down are also listed by name,
/// because the group may be collapsed.
fn describe_group(members: &[&ListedTarget], down_names: &[&str]) -> Html {
    let total = members.len();
    let up = members.iter().filter(|target| target.class() == StateClass::Up).count();
    let muted = members.iter().filter(|target| target.class() == StateClass::Muted).count();
    let count = match (up + muted == total, muted) {
        (true, 0) => format!("{total} up"),
        (true, _) => {
            let others = members.iter().copied().filter(|target| target.class() != StateClass::Up);
            format!("{up} up, {muted} {}", class_label(StateClass::Muted, others))
        }
        (false, _) => format!("{up} of {total} up"),
    };
    let count = element("small", &count);
    if down_names.is_empty() {
        return count;
    }
    html!("<b class=\"down\">Down: {}</b>{}", format_list(down_names, DOWN_NAMES_MAX), count)
}

/// Formats the links to the adjacent pages. Empty if everything fits on the current page.
fn pagination(query: &Query, page_count: usize) -> Html {
    let page = query.page;
    if page <= 1 && page_count <= 1 {
        return Html::default();
    }

    let mut links = Html::default();
    // Clamp the previous page's number, because the requested page may be beyond the last one.
    let previous = (page - 1).min(page_count);
    if previous > 0 {
        links += query.link(previous, query.by, "Previous");
    }
    if page < page_count {
        links += query.link(page + 1, query.by, "Next");
    }
    html!("<section class=\"section\"><p>Page {} of {} {}</p></section>", page, page_count, links)
}

/// Tells the operator that the fleet file is rejected, if it is, with its first problem.
fn rejection_notice(view: &View) -> Html {
    let rejection = view.operator.as_ref().and_then(|operator| operator.core.rejection());
    let Some((_, problems)) = rejection else { return Html::default() };
    html!(
        "<p class=\"marker slow\">The fleet file is rejected, so the previous configuration stays active. <small>{}</small></p>",
        problems.lines().next().unwrap_or_default()
    )
}

/// Lists the alert receivers whose deliveries are failing, with the reason.
pub fn failing_receivers(receivers: &[Receiver]) -> Html {
    let mut out = Html::default();
    for receiver in receivers {
        let failure = receiver.failure().map(|(_, reason)| reason.clone());
        let refusal = receiver.refused_recipients().first().map(ToString::to_string);
        let Some(reason) = failure.or(refusal) else { continue };
        let name = &receiver.rule.name;
        let reason = truncate(&reason, TEXT_LEN_MAX);
        out += html!("<span class=\"marker slow\">alert {} <small>{}</small></span>", name, reason);
    }
    out
}
