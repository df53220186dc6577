//! The status page: the overall verdict and current problems, then the targets by group (worst
//! first), the agents and recent events.

use std::cmp::Reverse;
use std::time::Duration;

use super::components::{
    BARS, Figures, HEAD, TEXT_LEN_MAX, Table, item, lasting, lasting_min, list, ms, time, uptime,
    window,
};
use super::page::{Page, element};
use super::query::Query;
use super::{Listed, View, Web};
use crate::base::text::{cut, html, listed};
use crate::base::units::counted;
use crate::manager::alerts::receiver::Receiver;
use crate::manager::board::{AWAY_MIN, AgentStatus, Overall, State, TargetStatus};
use crate::manager::display::locations::{self, Cell, Class, Places, class};
use crate::model::alert::{Change, Condition, On, Subject};
use crate::model::config::FleetTarget;
use crate::model::stats::charts::Series;
use crate::model::{Name, Wall};

const ROWS_MAX: usize = 200;
/// Maximum rows per page when pages are enlarged to fit every target that needs attention on the
/// first.
const FIRST_MAX: usize = 1_000;
/// Groups are never collapsed in a fleet with at most this many targets.
const UNFOLDED_MAX: usize = 12;
/// Maximum numbers of targets and of location columns in the verdict.
const OPEN_MAX: usize = 8;
const PLACES_MAX: usize = 4;
/// Maximum number of down targets named in a group's heading.
const DOWN_MAX: usize = 3;
const EVENTS_MAX: usize = 6;
pub const HOUR: Duration = Duration::from_secs(3600);
const AGENTS_MAX: usize = 40;
/// Maximum number of names in a collapsed group's heading.
const NAMES_MAX: usize = 12;
/// The suggested next step for a fleet without alerts.
const NOTIFY: &str = "<dt>Somebody to notify</dt><dd>\"alerts\" in the fleet file, then <code>tcpmon-manager alert test NAME</code></dd>";

type Shown<'v> = (TargetStatus<'v>, &'v FleetTarget);

pub fn status(web: &Web, view: &View, query: &Query) -> Page {
    let each = view.targets.iter().map(|of| Figures::new(view, &view.of(of).name, None));
    let all = &view.names.all[usize::from(view.is_public())];
    let all = all.lock().expect("figures").get(|| Figures::sum(each));
    let has_silences = !view.is_public() && web.access.takes_changes();
    let table = Table { has_silences, ..Table::new(view, query.by, &all) };
    let mut page = Page::default();
    let open = (!query.filters()).then(|| problems(web, &table, &all));
    verdict(&mut page, view, query, open.unwrap_or_default());
    if !view.targets.is_empty() {
        let mut taken = sorted(view.targets.iter().filter(|listed| query.matches(view, listed)));
        page.html += &labels(query, &table, taken.len());
        // Put every target that needs attention on the first page.
        taken.sort_by_key(|listed| !stands_out(&listed.1));
        let first = taken.partition_point(|listed| stands_out(&listed.1));
        let mut pages = taken.chunks(first.clamp(ROWS_MAX, FIRST_MAX));
        let count = pages.len();
        let shown = sorted(pages.nth(query.page - 1).into_iter().flatten().copied());
        let of_each = web.rows(view, &shown);
        let shown = shown
            .iter()
            .zip(&of_each)
            .filter_map(|(listed, rows)| Some((TargetStatus::of(rows.iter())?, view.of(listed))));
        rows(&mut page, &table, query, &shown.collect::<Vec<_>>());
        page.html += &foot(query, count);
    }
    if !view.is_public() {
        if table.age < HOUR && view.agents.len() < 2 {
            let notify = if view.names.fleet.alerts.is_empty() { NOTIFY } else { "" };
            page.html += &format!(include_str!("next.html"), notify = notify);
        }
        let seen_from = agents(view) + &failing(&web.core.receivers.all());
        page.line("a", "q", "section", &[("div", seen_from)]);
    }
    let events = list("inc", events(view), "No outage has ended yet.");
    page.line("e", "q", "section", &[("h2", "Recent events".to_string()), ("section", events)]);
    page
}

/// Returns whether a target needs attention.
pub fn stands_out(state: &Overall) -> bool {
    class(state) != Class::Up || state.cert_due || state.partly.is_some()
}

/// Sorts targets by group, starting with the groups that have the worst states. Ungrouped targets
/// come last in a tie.
fn sorted<'v>(taken: impl Iterator<Item = &'v Listed>) -> Vec<&'v Listed> {
    let mut taken: Vec<&Listed> = taken.collect();
    let groups = taken.iter().map(|((_, group), _)| group + 1).max();
    let mut worst = vec![Class::Up; groups.unwrap_or_default()];
    for ((_, group), state) in &taken {
        worst[*group] = class(state).min(worst[*group]);
    }
    // The sort is stable, so targets that compare equal stay ordered by name.
    taken.sort_by_cached_key(|((_, group), state)| (worst[*group], *group, class(state)));
    taken
}

/// Returns the label for a class. `is_suppressed` is whether any of the targets is behind a failed
/// dependency, rather than just lacking results.
fn word(class: Class, is_suppressed: bool) -> &'static str {
    match class {
        Class::Unreachable if !is_suppressed => "without results",
        _ => class.as_str(),
    }
}

/// Adds the verdict: the number of targets in each state, worst first, or the reason why results
/// are missing. `more` is shown below it.
fn verdict(page: &mut Page, view: &View, query: &Query, more: String) {
    let in_class = |wanted| view.targets.iter().filter(move |(_, state)| class(state) == wanted);
    let counts = Class::ALL.map(|class| (class, in_class(class).count()));
    let mut counts = counts.into_iter().filter(|(_, count)| *count > 0).peekable();
    let is_suppressed =
        in_class(Class::Unreachable).any(|(_, overall)| overall.state == State::Unreachable);
    let word = |class| word(class, is_suppressed);
    let link = |to: Class, look: &str, text: &str| {
        let current = if query.state == Some(to) { " aria-current=\"true\"" } else { "" };
        let tag = format!("a class=\"{look}\" href=\"?state={to}\" data-is=\"{to}\"{current}");
        element(&tag, text)
    };
    let (mut shown, mut heading) = (Class::Unreachable, "Nothing is watched yet".to_string());
    let is_cause = counts.peek().is_some_and(|(worst, _)| *worst == Class::Unreachable);
    let without: Vec<&FleetTarget> = in_class(Class::Unreachable).map(|of| view.of(of)).collect();
    if let Some(cause) = is_cause.then(|| cause(view, &without)).flatten() {
        (shown, heading) = (Class::Slow, link(Class::Unreachable, "", &cause));
    } else if let Some((worst, count)) = counts.next() {
        let is = if count == 1 { "is" } else { "are" };
        let is_partly = !view.is_public() && in_class(worst).any(|(_, overall)| overall.is_apart);
        let what = match worst {
            Class::Up if is_partly => format!("{is} up, but not from every place"),
            Class::Muted => format!("{is} muted, nothing is down"),
            Class::Slow if in_class(worst).any(|(_, overall)| overall.state != State::Slow) => {
                format!("{is} slow or flapping")
            }
            _ => format!("{is} {}", word(worst)),
        };
        let text = match view.targets.len() {
            1 => format!("The target {what}"),
            total if worst == Class::Up => format!("All {total} targets {what}"),
            total => format!("{count} <i>of {total} targets</i> {what}"),
        };
        shown = match worst {
            Class::Unreachable => Class::Slow,
            Class::Up if is_partly => Class::Slow,
            Class::Muted => Class::Up,
            worst => worst,
        };
        // Link the heading only if the filter would exclude some targets.
        heading = if counts.peek().is_some() { link(worst, "", &text) } else { text };
    }
    let others = counts.map(|(class, count)| {
        link(class, &format!("i {class}"), &format!("{count} {}", word(class)))
    });
    page.verdict(shown, &heading, ("nav aria-label=\"Show only\"", others.collect()), more);
}

/// Explains missing results if the targets' agents are the cause: `attic has lost its network`.
fn cause(view: &View, without: &[&FleetTarget]) -> Option<String> {
    if view.is_public() {
        return None;
    }
    let responsible = view
        .agents
        .iter()
        .filter(|agent| without.iter().any(|target| target.probed_by(&agent.name)));
    locations::lost(responsible)
}

/// Formats the number of locations that are probing. Empty in public views.
fn from(view: &View) -> String {
    let sees = |agent: &&AgentStatus| agent.is_connected() && agent.uplink_down.is_none();
    let seen = view.agents.iter().filter(sees).count();
    let all = view.agents.len();
    match counted(all, "place") {
        _ if view.is_public() => String::new(),
        places if seen < all => format!(" from {seen} of {places}"),
        places => format!(" from {places}"),
    }
}

/// Formats the matrix of current problems, worst and newest first, or a summary if there are none.
fn problems(web: &Web, table: &Table<'_>, all: &Figures) -> String {
    let view = table.view;
    let is_shown = |state: &Overall| !view.is_public() || class(state) != Class::Up;
    let open = view.targets.iter().filter(|(_, state)| state.is_wrong() && is_shown(state));
    let mut open: Vec<&Listed> = open.collect();
    open.sort_by_key(|(_, state)| (class(state), Reverse(state.since)));
    let agents = if view.is_public() { &[][..] } else { &view.agents };
    let lost = locations::lost(agents.iter()).map(|lost| format!("Seen{}: {lost}.", from(view)));
    if !open.is_empty() {
        let rows = web.rows(view, &open[..open.len().min(OPEN_MAX)]);
        let first: Vec<_> = rows.iter().filter_map(|rows| TargetStatus::of(rows.iter())).collect();
        let wrong = Places::new(&first, agents).narrowed(PLACES_MAX);
        let more = open.len().saturating_sub(OPEN_MAX);
        let more = if more > 0 { format!("<p>and {more} more</p>") } else { String::new() };
        let lost = lost.map(|lost| element("p", &lost)).unwrap_or_default();
        return who_sees_what(view, &wrong) + &more + &lost;
    }
    let well = if view.targets.is_empty() {
        "Add a target: <code>tcpmon-manager add NAME=HOST:PORT</code>".to_string()
    } else if let Some(lost) = lost {
        lost
    } else if table.is_fresh() {
        format!("Watching for {}{}.", lasting_min(table.age), from(view))
    } else {
        format!("{} in {}", uptime(&all.month), window(30, table.age))
    };
    element("p", &well)
}

/// Formats a table with a row per target and a column per location. Public views omit the
/// locations.
fn who_sees_what(view: &View, wrong: &Places<'_>) -> String {
    let head = |place: &locations::Place| {
        let class = if place.is_lost { " class=\"unreachable\"" } else { "" };
        format!("<th scope=\"col\"{class}><i>from </i>{}</th>", place.name)
    };
    let cell = |cell: &Option<Cell>| match cell {
        None => "<td></td>".to_string(),
        Some(Cell { class, us, text }) => {
            let text = us.map_or(text.clone(), |us| format!("{} ms", ms(Some(us))));
            format!("<td class=\"{class}\">{text}</td>")
        }
    };
    let line = |line: &locations::ServiceLine<'_>| {
        let name = link(line.target);
        let class = line.class;
        let cells: String = line.cells.iter().map(cell).collect();
        let since = line.since.map(|since| lasting(view.now.since(since))).unwrap_or_default();
        let fault = if view.is_public() { "" } else { &line.fault };
        format!(
            "<tr class=\"{class}\"><th scope=\"row\">{name}</th>{cells}<td>{since}</td><td>{fault}</td></tr>"
        )
    };
    let heads: String = wrong.places.iter().map(head).collect();
    let heads = format!("<thead><tr><td></td>{heads}<td></td><td></td></tr></thead>");
    let heads = if view.is_public() || view.agents.len() == 1 { "" } else { &heads };
    let lines: String = wrong.lines.iter().map(line).collect();
    format!("<table class=\"s\">{heads}<tbody>{lines}</tbody></table>")
}

fn link(target: &Name) -> String {
    format!("<a class=\"i\" href=\"target/{target}\">{target}</a>")
}

/// Formats the search form, the column headings and a description of any active filter.
fn labels(query: &Query, table: &Table<'_>, count: usize) -> String {
    let link = |by: Series| query.link(1, by, &format!("<i>{BARS} </i>{by}s"));
    let total = table.view.targets.len();
    let search = html(&query.search);
    // The script can filter only the rows that are on the page.
    let is_whole = !query.filters() && count <= ROWS_MAX;
    let filter = format!(
        "<form role=\"search\"{}><input type=\"search\" name=\"q\" value=\"{search}\" maxlength=\"100\" aria-label=\"Filter targets\" placeholder=\"Filter by name, address or tag\"></form>",
        if is_whole { " data-all" } else { "" }
    );
    let text = (!search.is_empty()).then(|| format!("“{search}”"));
    let state = query.state.map(|state| state.to_string());
    let only = text.into_iter().chain(state).collect::<Vec<String>>().join(", ");
    let found = if count == 0 { "none".to_string() } else { count.to_string() };
    let mut note = String::new();
    if query.filters() {
        note = format!("Only {only}: {found} of {total} targets · <a href=\"./\">Show all</a>");
    }
    let labels =
        table.labels(&filter, &format!("{} · {}", link(Series::Hours), link(Series::Days)));
    format!("<p id=\"f\" aria-live=\"polite\">{note}</p>{labels}")
}

/// Adds the targets by group. In a large fleet, groups whose targets are all healthy or all failing
/// are collapsed.
fn rows(page: &mut Page, table: &Table<'_>, query: &Query, shown: &[Shown<'_>]) {
    let folds = !query.filters() && table.view.targets.len() > UNFOLDED_MAX;
    let has_groups = shown.iter().any(|(_, target)| target.group.is_some());
    page.html += "<div class=\"card\">";
    for own in shown.chunk_by(|(_, a), (_, b)| a.group == b.group) {
        let (first, rest): (Vec<_>, Vec<_>) = own.iter().partition(|(of, _)| stands_out(of));
        if has_groups {
            summary(page, table, query, &own[0].1.group, folds && first.is_empty());
        }
        if folds && !first.is_empty() && rest.len() > 1 {
            body(page, table, &first);
            let count = element("small", &format!("{} up", rest.len()));
            page.html += &format!("<details class=\"r\"><summary><span>{count}</span></summary>");
            body(page, table, &rest);
            page.html += "</details>";
        } else {
            body(page, table, &own.iter().collect::<Vec<_>>());
        }
        page.html += if has_groups { "</details>\n" } else { "" };
    }
    page.html += "</div>";
}

fn body(page: &mut Page, table: &Table<'_>, targets: &[&Shown<'_>]) {
    page.html += HEAD;
    for (status, target) in targets {
        let name = status.name;
        let tags = target.tags.join(" ");
        // A failing target shows its full address on the line below instead.
        let is_below = table.view.is_public() || class(status) <= Class::Slow;
        let address = if is_below { String::new() } else { html(&status.address.to_string()) };
        let head = format!(
            "<a href=\"target/{name}\" data-t=\"{tags}\">{name}</a><small>{address}</small>"
        );
        table.row(page, &format!("t-{name}"), head, status, None);
    }
    page.html += "</table>";
}

/// Returns the common class of a group with several targets if they are all down or all
/// unreachable.
fn all_fail(group: &[&Listed]) -> Option<Class> {
    // The group is sorted by class, so it is enough to compare its ends.
    let [first, last] = [0, group.len() - 1].map(|at| class(&group[at].1));
    (group.len() > 1 && first == last && first <= Class::Unreachable).then_some(first)
}

/// Adds a group's heading. It names the targets that are down, because the group may be collapsed.
fn summary(
    page: &mut Page,
    table: &Table<'_>,
    query: &Query,
    group: &Option<Name>,
    is_folded: bool,
) {
    let view = table.view;
    let name = group.as_ref().map_or("no group", Name::as_str);
    let group = sorted(view.targets.iter().filter(|listed| view.of(listed).group == *group));
    let all = group.len();
    let fails = all_fail(&group);
    let is_folded = is_folded || !query.filters() && all > UNFOLDED_MAX && fails.is_some();
    let up = group.iter().filter(|(_, state)| class(state) == Class::Up).count();
    let (down, others): (Vec<&Listed>, Vec<&Listed>) =
        group.iter().partition(|(_, state)| class(state) == Class::Down);
    let [down, others] =
        [down, others].map(|of| of.iter().map(|of| view.name(of).as_str()).collect::<Vec<_>>());
    let since = group.iter().filter_map(|(_, state)| state.since).min();
    let lasts = since.map(|since| format!(" · {}", lasting(view.now.since(since))));
    let count = if up == all { format!("{all} up") } else { format!("{up} of {all} up") };
    let count = element("small", &count);
    let state = match fails {
        // The filter may hide some of the group's targets, so omit the counts.
        _ if query.filters() => "<small></small>".to_string(),
        Some(class) => {
            let is_suppressed =
                group.iter().any(|(_, overall)| overall.state == State::Unreachable);
            let what = word(class, is_suppressed);
            format!("<b>All {all} {what}{}</b>", lasts.unwrap_or_default())
        }
        None if down.is_empty() => count,
        None => format!("<b class=\"down\">Down: {}</b>{count}", listed(&down, DOWN_MAX)),
    };
    let names = listed(&others, NAMES_MAX);
    let head = format!("<h3>{name}</h3>{state}<small>{names}</small>");
    let each = group.iter().map(|listed| Figures::new(view, view.name(listed), None));
    let figures = Figures::sum(each);
    let [short, long] = table.uptimes(&figures);
    let strip = table.strip(&figures, group.iter().map(|listed| view.name(listed)));
    page.html += if is_folded { "<details>" } else { "<details open>" };
    let class = fails.map_or("", Class::as_str);
    let cells = [("span", head), ("span", short), ("span", long), ("span class=\"g\"", strip)];
    page.line(&format!("g-{name}"), class, "summary", &cells);
}

fn foot(query: &Query, pages: usize) -> String {
    let page = query.page;
    let links = [((page - 1).min(pages), "Previous"), (page.saturating_add(1), "Next")];
    let links = links.into_iter().filter(|(page, _)| (1..=pages).contains(page));
    let links: String = links.map(|(page, text)| query.link(page, query.by, text)).collect();
    match pages {
        0 | 1 if page <= 1 => String::new(),
        _ => format!("<section class=\"q\"><p>Page {page} of {pages} {links}</p></section>"),
    }
}

fn agents(view: &View) -> String {
    let mut agents: Vec<&AgentStatus> = view.agents.iter().collect();
    agents.sort_by_key(|agent| agent.is_connected());
    let item = |agent: &&AgentStatus| {
        let class = match (agent.is_connected(), agent.is_troubled()) {
            (true, false) => return format!("<span class=\"i up\">{}</span>", agent.name),
            (true, true) => Class::Slow,
            (false, _) => Class::Unreachable,
        };
        let notes = agent.notes(view.now).join(", ");
        let notes = html(cut(&notes, TEXT_LEN_MAX));
        format!("<span class=\"i {class}\">{} <small>{notes}</small></span>", agent.name)
    };
    let items: String = agents.iter().take(AGENTS_MAX).map(item).collect();
    let more = agents.len().saturating_sub(AGENTS_MAX);
    let more = if more > 0 { format!("<span>and {more} more</span>") } else { String::new() };
    format!("<h2>Seen from</h2>{items}{more}")
}

/// Lists the alert receivers whose deliveries are failing, with the reason.
pub fn failing(receivers: &[Receiver]) -> String {
    let item = |receiver: &Receiver| {
        let (_, why) = receiver.kept.failing.as_ref()?;
        let name = &receiver.rule.name;
        let why = html(cut(why, TEXT_LEN_MAX));
        Some(format!("<span class=\"i slow\">alert {name} <small>{why}</small></span>"))
    };
    receivers.iter().filter_map(item).collect()
}

/// Lists the problems that have ended, newest first. Repeats within an hour share one line.
fn events(view: &View) -> String {
    let ended = view.events.iter().rev().filter_map(|event| {
        let change = event.change.as_ref()?;
        Some((event.at, &change.subject, ended(change)?))
    });
    let mut over: Vec<(Wall, &Subject, String, usize)> = Vec::new();
    for (at, subject, text) in ended {
        let mut same = over.iter_mut().filter(|(_, of, ..)| *of == subject);
        match same.find(|(last, ..)| last.since(at) < HOUR) {
            Some((.., count)) => *count += 1,
            None => over.push((at, subject, text, 1)),
        }
    }
    let items = over.into_iter().filter_map(|(at, subject, text, count)| {
        let about = match subject {
            Subject::Target(target) => link(target),
            Subject::Agent(agent) if !view.is_public() => element("a class=\"i\"", agent.as_str()),
            _ => return None,
        };
        let count = if count > 1 { format!(", {count} times") } else { String::new() };
        Some(item(Class::Up, &about, &time(at), &(text + &count)))
    });
    items.take(EVENTS_MAX).collect()
}

/// Describes the recovery that a change represents, or returns `None` if it isn't one.
fn ended(change: &Change) -> Option<String> {
    let after = change.lasted().filter(|lasted| !lasted.is_zero());
    let after = after.map(|lasted| format!(" after {}", lasting(lasted)));
    match (change.is.condition, change.on, change.was.condition) {
        (Condition::Fine, On::Up, _) => Some(format!("up{}", after.unwrap_or_default())),
        (_, On::Agent, _) if change.lasted() < Some(AWAY_MIN) => None,
        (Condition::Fine, On::Agent, was) => {
            let what = match was {
                Condition::UplinkDown => "network back",
                Condition::Trouble => "works again",
                _ => "agent back",
            };
            Some(what.to_string() + &after?)
        }
        _ => None,
    }
}
