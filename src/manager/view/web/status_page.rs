//! The status page: the overall status and current problems, then the sites and the targets by group
//! or by a figure (worst first), and recent events.

use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

use super::components::{
    TEXT_LEN_MAX, Table, UptimeSummary, describe_excuse, describe_loss_start, format_elapsed,
    list_or_message, optional, shows_address_below, table_head, target_link,
};
use super::page::Page;
use super::query::Query;
use super::ranking::Ranking;
use super::verdict::{self, ADD_COMMAND};
use super::view::Section;
use super::{ListedTarget, View, events, silence, sites};
use crate::base::hint;
use crate::base::html::{Html, element, html};
use crate::base::sort::CompactSort;
use crate::base::text::{Join, capitalise, format_list, truncate};
use crate::base::units::pluralize;
use crate::manager::alerts::receiver::Receiver;
use crate::manager::board::{OverallStatus, RowStatus, TargetStatus};
use crate::manager::view::locations::{StateClass, class};
use crate::manager::view::tally::Tally;
use crate::model::stats::charts::Series;
use crate::model::wording::{OTHER_TARGETS, SILENCED, Status};
use crate::sys::threads::lock;

/// The default number of targets per page. The page size is increased if more targets than this
/// need attention.
const ROWS_MAX: usize = 200;
/// Upper limit on the number of targets per page. If more than `ROWS_MAX` targets need attention,
/// the page size grows up to this limit so that they fit on the first page.
const ENLARGED_ROWS_MAX: usize = 1_000;
/// Nothing is collapsed in a fleet with at most this many targets that are expected to be up.
const EXPANDED_MAX: usize = 30;
/// A group of more than this many targets is collapsed if they all have the same failure.
const FAILED_GROUP_EXPANDED_MAX: usize = 12;
/// Maximum number of outages that a group's note gives as the cause of its missing results.
const EXCUSES_MAX: usize = 3;
/// Maximum number of down targets named in a group's heading.
const DOWN_NAMES_MAX: usize = 3;
/// Maximum number of names in a group heading's list of the targets that are not down.
const OTHER_NAMES_MAX: usize = 12;
/// The focus, the pointer and each end of a selection can hold a row.
const HELD_ROWS_MAX: usize = 4;
pub const HOUR: Duration = Duration::from_hours(1);

/// A target on the current page.
struct TargetRow<'v> {
    status: TargetStatus<'v>,
    target: &'v ListedTarget,
}

/// Where the matching targets of one section are.
#[derive(Default)]
struct Placement<'v> {
    on_page: Vec<&'v ListedTarget>,
    /// The number of targets on later pages, and the first of those pages.
    later_count: usize,
    next_page: Option<usize>,
}

impl<'v> Placement<'v> {
    fn add(&mut self, target: &'v ListedTarget, page: usize, current_page: usize) {
        if page == current_page {
            self.on_page.push(target);
        } else if page > current_page {
            self.later_count += 1;
            self.next_page = Some(self.next_page.map_or(page, |next| next.min(page)));
        }
    }
}

/// Renders the status page.
pub fn render(view: &View, query: &Query) -> Page {
    let total = view.total_uptime();
    let table = Table {
        dates_loss: query.sort == Some(Ranking::Loss),
        ..Table::new(view, query.by, &total)
    };
    let mut page = Page::default();

    verdict::add(&mut page, &table, query, &total);

    let sites = sites::recent(view);
    let longer = sites::longer(&table, &sites);
    let longer = longer.as_ref().unwrap_or(&sites);
    if !view.lines().is_empty() && !query.has_filter() && query.sort.is_none() && query.page == 1 {
        sites::add_rows(&mut page, &table, &sites, longer);
    }
    if !view.targets.is_empty() {
        add_targets(&mut page, &table, query);
        add_held_rows(&mut page, &table, query);
    }

    if let Some(operator) = &view.operator {
        // Suggest the next setup steps while the installation is new.
        if table.age < HOUR && view.agents.len() < 2 {
            page.html += next_steps(operator.fleet.alerts.is_empty());
        }
        let content = failing_receivers(&operator.core.receivers.all());
        page.add_live_element("receivers", "section", "section", &[("div", content)]);
    }
    if view.operator.is_some() || !view.lines().is_empty() {
        sites::add_outages(&mut page, view, longer);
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

/// Returns the targets of each section, starting with the sections that have the worst problems.
fn sections(view: &View) -> Vec<Vec<&ListedTarget>> {
    let mut by_section: BTreeMap<&Section, Vec<&ListedTarget>> = BTreeMap::new();
    for target in &view.targets {
        by_section.entry(&target.section).or_default().push(target);
    }
    let mut sections = Vec::from_iter(by_section.into_values());
    // The sorts are stable, so names and sections otherwise stay in their order.
    for members in &mut sections {
        members.sort_by_cached_key(|target| {
            (target.rank(), target.overall.muted.is_some() || !needs_attention(&target.overall))
        });
    }
    sections.compact_sort_by_key(|members| members[0].rank());
    sections
}

/// Adds the targets that match the query and belong on the requested page. The search filter goes
/// above them, and the pagination links below.
fn add_targets(page: &mut Page, table: &Table<'_>, query: &Query) {
    let view = table.view;
    let sections = sections(view);
    let mut matching = sections.concat();
    matching.retain(|target| query.matches(view, target));
    add_filter_bar(page, query, table, &matching);

    let mut page_size = ROWS_MAX;
    page.html += html!("<div class=\"card\">");
    if let Some(ranking) = query.sort {
        ranking.sort(view, &mut matching);
        let targets = matching.chunks(page_size).nth(query.page - 1).unwrap_or_default();
        add_table(page, table, &target_rows(targets, &view.rows(targets)));
    } else {
        // Put every target that needs attention on the first page.
        let attention_count = matching.iter().filter(|it| needs_attention(&it.overall)).count();
        page_size = attention_count.clamp(ROWS_MAX, ENLARGED_ROWS_MAX);
        let mut next_indices = [attention_count, 0];
        let mut placed: BTreeMap<&Section, Placement<'_>> = BTreeMap::new();
        for target in &matching {
            let index = &mut next_indices[usize::from(needs_attention(&target.overall))];
            placed.entry(&target.section).or_default().add(
                target,
                *index / page_size + 1,
                query.page,
            );
            *index += 1;
        }
        add_groups(page, table, query, &sections, &placed);
    }
    page.html += html!("</div>") + pagination(query, matching.len().div_ceil(page_size));
}

/// Renders the rows that an open page holds for its user, without giving them a place on the page.
fn add_held_rows(page: &mut Page, table: &Table<'_>, query: &Query) {
    let ids = query.held_rows.split(',').take(HELD_ROWS_MAX);
    let targets = Vec::from_iter(ids.filter_map(|id| table.view.find(id.strip_prefix("t-")?)));
    let outline = mem::take(&mut page.html);
    add_table(page, table, &target_rows(&targets, &table.view.rows(&targets)));
    page.html = outline;
}

fn target_rows<'v>(
    targets: &[&'v ListedTarget],
    agent_rows: &'v [Vec<RowStatus>],
) -> Vec<TargetRow<'v>> {
    let mut rows = Vec::new();
    for (target, agent_rows) in targets.iter().zip(agent_rows) {
        if let Some(status) = TargetStatus::from_rows(agent_rows) {
            rows.push(TargetRow { status, target });
        }
    }
    rows
}

/// Adds the search form, the column headings and a description of any active filter.
fn add_filter_bar(page: &mut Page, query: &Query, table: &Table<'_>, matching: &[&ListedTarget]) {
    let form = html!(
        "<form role=\"search\"><input type=\"search\" name=\"q\" value=\"{}\" maxlength=\"100\" aria-label=\"Filter targets\" placeholder=\"Filter by name, address or tag\"></form>",
        query.search
    );
    let [hours, days] = [Series::Hours, Series::Days].map(|unit| {
        query.link(html!("{}{}s", optional(format!("{} ", unit.size().1)), unit), |it| it.by = unit)
    });

    let description = describe_filter(query, matching, table.view.targets.len());
    page.html += html!(
        "<div class=\"list-controls\"><p id=\"filter-status\" aria-live=\"polite\">{}</p>{}</div>",
        description,
        sort_links(table.view, query)
    );
    table.add_column_headings(page, form, table.describe_scale(html!("{} · {}", hours, days)));
}

/// Formats the links that list the worst targets first, and the one back to the groups.
fn sort_links(view: &View, query: &Query) -> Html {
    if view.targets.len() < 2 {
        return Html::default();
    }
    let mut links = Vec::from_iter(Ranking::ALL.map(|by| query.link(by, |it| it.sort = Some(by))));
    links.extend(query.sort.map(|_| query.link("Back to groups", |it| it.sort = None)));
    html!("<p class=\"sort-links\">Worst first by {}</p>", Html::join(links, " · "))
}

/// Describes the active filter and how many targets match it. Empty if there is no filter.
fn describe_filter(query: &Query, matching: &[&ListedTarget], total: usize) -> Html {
    if !query.has_filter() {
        return Html::default();
    }
    let mut criteria = Vec::new();
    if !query.search.is_empty() {
        criteria.push(format!("“{}”", query.search));
    }
    criteria.extend(query.state.map(|class| describe_class(class, matching)));
    let criteria = criteria.join(", ");
    let count_text =
        if matching.is_empty() { "none".to_string() } else { matching.len().to_string() };
    html!("Only {}: {} of {} targets · <a href=\"./\">Show all</a>", criteria, count_text, total)
}

/// Names a `class` after the states of the `targets` in it, as in `lossy or unstable`.
fn describe_class(class: StateClass, targets: &[&ListedTarget]) -> String {
    if targets.is_empty() || class == StateClass::Muted {
        return class.word().to_string();
    }
    let tally = Tally::of(targets.iter().map(|target| target.overall));
    tally.counts().map(|(status, _)| status.complement()).join(" or ")
}

/// Adds the targets to the page, group by group. The first page has a heading for every group, even
/// if its targets are on later pages.
///
/// Only the first page of a long list is collapsed. A group is then collapsed if it has no problem, or if it is large
/// and its targets are all down or all unreachable. Any other group stays open, and only its healthy
/// targets are collapsed. The devices of the only site stay open.
/// So do the targets that belong nowhere, which have a heading only if others do.
fn add_groups(
    page: &mut Page,
    table: &Table<'_>,
    query: &Query,
    sections: &[Vec<&ListedTarget>],
    placed: &BTreeMap<&Section, Placement<'_>>,
) {
    let view = table.view;
    let expected_count = view.targets.iter().filter(|it| it.class() != StateClass::Muted).count();
    let may_collapse = !query.has_filter() && query.page == 1 && expected_count > EXPANDED_MAX;
    let has_headings = placed.keys().any(|section| **section != Section::Others);
    let all_cells = has_headings.then(|| {
        let cells = sections.iter().map(|it| (it[0].section.id(), heading_cells(table, it)));
        lock(&view.totals().sections[query.by as usize]).get(|| cells.collect())
    });

    for members in sections {
        let section = &members[0].section;
        let Some(placement) = placed.get(section) else { continue };
        if placement.on_page.is_empty() && query.page > 1 {
            continue;
        }
        let agent_rows = view.rows(&placement.on_page);
        let rows = target_rows(&placement.on_page, &agent_rows);
        let (unusual, healthy): (Vec<_>, Vec<_>) =
            rows.iter().partition(|row| needs_attention(&row.status));
        let has_problem =
            unusual.iter().any(|row| row.status.muted.is_none() || row.status.has_problem());
        if let Some(all_cells) = &all_cells {
            let is_one_of_many = match section {
                Section::Site(_) => view.agents.len() > 1,
                Section::Group(_) => true,
                Section::Others => rows.is_empty(),
            };
            let is_collapsed =
                is_one_of_many && may_collapse && (!has_problem || is_mass_failure(members));
            page.html += if is_collapsed { html!("<details>") } else { html!("<details open>") };
            let cells = all_cells.get(&section.id()).cloned().unwrap_or_default();
            add_group_heading(page, view, query, members, cells);
        }
        let note = [("p class=\"group-note\"", describe_excuses(view, &rows))];
        page.add_live_element(&format!("note-{}", section.id()), "", "div", &note);

        if may_collapse && has_problem && healthy.len() > 1 {
            add_table(page, table, unusual);
            let count = element("small", format!("{} up", healthy.len()));
            page.html += html!(
                "<details class=\"healthy\"><summary><span class=\"fold-title\">{}</span></summary>",
                count
            );
            add_table(page, table, healthy);
            page.html += html!("</details>");
        } else if !rows.is_empty() {
            add_table(page, table, &rows);
        }

        if has_headings {
            page.html += continuation(query, section, placement) + html!("</details>");
        }
    }
}

/// Formats the link to those targets of a section that are on later pages, if there are any.
fn continuation(query: &Query, section: &Section, placement: &Placement<'_>) -> Html {
    let Some(page) = placement.next_page else { return Html::default() };
    let noun = if placement.on_page.is_empty() { "target" } else { "more target" };
    html!(
        "<p class=\"group-note\"><a href=\"{}#{}\">{} from page {}</a></p>",
        Query { page, ..query.clone() }.href(),
        section.id(),
        pluralize(placement.later_count, noun),
        page
    )
}

/// Says once which outages of sites keep a group's targets from being checked.
fn describe_excuses(view: &View, rows: &[TargetRow<'_>]) -> Html {
    let mut excuses = Vec::new();
    for excuse in rows.iter().filter_map(|row| describe_excuse(view, &row.status)) {
        if !excuses.contains(&excuse) {
            excuses.push(excuse);
        }
    }
    Html::text(capitalise(&format_list(&excuses, EXCUSES_MAX)))
}

/// Adds a table with one row per target to the page. Each row links to the target's own page.
fn add_table<'r>(
    page: &mut Page,
    table: &Table<'_>,
    rows: impl IntoIterator<Item = &'r TargetRow<'r>>,
) {
    page.html += table_head();
    for TargetRow { status, target } in rows {
        let name = status.name;
        // The line below a target with a problem has its address already.
        let address = table.view.address(target).filter(|_| !shows_address_below(status));
        let heading =
            target_link(table.view, name, "") + element("small", address.unwrap_or_default());
        let loss_start = if table.dates_loss {
            describe_loss_start(table.view, target)
        } else {
            Html::default()
        };
        let notes =
            [table.detail_line(status, loss_start), silence::row_action(table.view, status)];
        let cells = [heading, Html::join(notes, " ")];
        table.add_row(page, &format!("t-{name}"), cells, status, None);
    }
    page.html += html!("</table>");
}

/// Returns the state shared by a group's `members` if they are all down or all unreachable. Returns
/// `None` otherwise, or if there are fewer than two members.
fn common_failure(members: &[&ListedTarget]) -> Option<Status> {
    let [first, _, ..] = members else {
        return None;
    };
    let status = first.overall.counted_as();
    let is_shared = members.iter().all(|target| target.overall.counted_as() == status);
    (is_shared && first.class() <= StateClass::Unreachable).then_some(status)
}

fn is_mass_failure(members: &[&ListedTarget]) -> bool {
    members.len() > FAILED_GROUP_EXPANDED_MAX && common_failure(members).is_some()
}

/// Formats the uptimes of a day and a month, and the strip, of all of a group's `members` together.
fn heading_cells(table: &Table<'_>, members: &[&ListedTarget]) -> [Html; 3] {
    let view = table.view;
    let uptime = UptimeSummary::sum(view, members.iter().map(|target| view.display_name(target)));
    let [day, month] = table.uptime_cells(&uptime);
    [day, month, table.combined_strip(members, uptime.since)]
}

/// Adds a group's heading, which covers all of its `members`, even those on other pages.
fn add_group_heading(
    page: &mut Page,
    view: &View,
    query: &Query,
    members: &[&ListedTarget],
    [day, month, strip]: [Html; 3],
) {
    let section = &members[0].section;
    let failure = common_failure(members);

    let mut down_names = Vec::new();
    let mut other_names = Vec::new();
    for target in members {
        let names =
            if target.class() == StateClass::Down { &mut down_names } else { &mut other_names };
        names.push(view.title_of_listed(target));
    }
    let state = if query.has_filter() {
        // Omit the group's status summary, because the filter may hide some of its targets and make
        // the counts misleading.
        html!("<small></small>")
    } else if let Some(status) = failure {
        describe_failed_group(view, members, status)
    } else {
        describe_group(members, &down_names)
    };
    let others = format_list(&other_names, OTHER_NAMES_MAX);
    let title = view.section_title(section).unwrap_or_else(|| OTHER_TARGETS.to_string());
    let heading = html!("<h3>{}</h3>{}<small class=\"members\">{}</small>", title, state, others);

    let cells = [
        ("span class=\"fold-title\"", heading),
        ("span class=\"day\"", day),
        ("span class=\"month\"", month),
        ("span class=\"strip\"", strip),
    ];
    let class = failure.map_or("", |status| StateClass::of(status).as_str());
    page.add_live_element(&section.id(), class, "summary", &cells);
}

/// Describes a group whose targets all have the same kind of failure, `status`. For example:
/// `All 5 down · 3 min`.
fn describe_failed_group(view: &View, members: &[&ListedTarget], status: Status) -> Html {
    let label = status.complement();
    let mut text = format!("All {} {label}", members.len());
    if let Some(since) = members.iter().filter_map(|target| target.overall.since).min() {
        text += &format!(" · {}", format_elapsed(view.now.since(since)));
    }
    if members.iter().all(|target| target.overall.is_silenced()) {
        text += &format!(" · {SILENCED}");
    }
    element("b", &text)
}

/// Formats a group's status, such as `2 down, 3 up`. Targets that are down are also listed by name,
/// because the group may be collapsed.
fn describe_group(members: &[&ListedTarget], down_names: &[&str]) -> Html {
    let count = element("small", Tally::of(members.iter().map(|it| it.overall)).to_string());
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
        links += query.link("Previous", |it| it.page = previous);
    }
    if page < page_count {
        links += query.link("Next", |it| it.page = page + 1);
    }
    html!("<section class=\"section\"><p>Page {} of {} {}</p></section>", page, page_count, links)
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
