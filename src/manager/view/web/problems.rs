//! The banner's account of the targets that have problems: what is wrong, where, and for how long.
//!
//! A target that one location probes gets a line. Those with several locations share a table, which
//! shows whether the fault lies with a target or with a location. Many problems are summed up in one line,
//! and named.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use super::components::{format_elapsed, link, optional, own_notes, target_link};
use super::view::Section;
use super::{ListedTarget, View};
use crate::base::html::{Html, html};
use crate::base::sort::CompactSort;
use crate::base::units::pluralize;
use crate::manager::board::{State, TargetStatus};
use crate::manager::view::chart_axes::format_ms;
use crate::manager::view::locations::{
    Cell, LocationMatrix, MatrixRow, certificate_remarks, class, has_certificate_warning, reason,
    state_cell,
};
use crate::model::Name;
use crate::model::wording::{Reason, SILENCED, Status};

/// Maximum number of targets that are described.
const PROBLEMS_MAX: usize = 8;
/// Number of rows of the table that fit on a phone's screen.
const PHONE_PROBLEMS_MAX: usize = 4;
/// Maximum number of targets that are only named.
const PROBLEM_NAMES_MAX: usize = 100;
/// Maximum number of groups that the summary of many problems names.
const GROUPS_MAX: usize = 6;
/// Problems that begin within this time of each other have probably begun together.
const TOGETHER: Duration = Duration::from_mins(5);
/// Maximum number of targets that are asked for their common cause.
const SAMPLE_MAX: usize = 60;
/// Maximum number of columns for locations in the table.
const LOCATIONS_MAX: usize = 4;
/// Maximum number of warnings about certificates that are described.
const CERTIFICATES_MAX: usize = 3;

/// Formats `problems`, worst and newest first, and silenced ones last. The target `in_headline` is not named again.
pub fn describe(view: &View, mut problems: Vec<&ListedTarget>, in_headline: Option<&Name>) -> Html {
    problems.compact_sort_by_key(|target| (target.rank(), Reverse(target.overall.since)));
    let mut names = Html::default();
    if problems.len() > PROBLEMS_MAX {
        // The few targets in the worst state are not lost among many lesser problems.
        let worst = problems.partition_point(|target| target.rank() == problems[0].rank());
        let described = if worst <= PHONE_PROBLEMS_MAX { worst } else { 0 };
        names = describe_many(view, problems.split_off(described));
    }

    let rows = view.rows(&problems);
    let statuses = rows.iter().filter_map(|rows| TargetStatus::from_rows(rows));
    let (compared, single): (Vec<_>, Vec<_>) =
        statuses.partition(|status| status.rows.len() > 1 && !view.agents.is_empty());
    let lines: Html = single.iter().map(|status| problem_line(view, status, in_headline)).collect();
    let Some(first) = compared.first() else { return lines + names };
    let matrix = LocationMatrix::within(&compared, &view.agents, LOCATIONS_MAX, state_cell);
    let table = matrix_table(view, &matrix);
    if first.name == view.display_name(problems[0]) {
        table + lines + names
    } else {
        lines + table + names
    }
}

/// Formats the open warnings about the certificates of targets that have no other problem, with
/// silenced ones last.
pub fn describe_certificates(view: &View) -> Html {
    let mut targets = Vec::from_iter(&view.targets);
    targets.retain(|it| has_certificate_warning(&it.overall) && !it.overall.has_problem());
    targets.compact_sort_by_key(|target| target.overall.muted.is_some());
    let (described, others) = targets.split_at(targets.len().min(CERTIFICATES_MAX));

    let mut out = Html::default();
    for rows in view.rows(described) {
        let Some(status) = TargetStatus::from_rows(&rows) else { continue };
        let mut facts = certificate_remarks(&status, view.now, &view.zone);
        // After a restart, the warning may be known before the certificate is.
        if facts.is_empty() {
            facts.push("certificate warning".to_string());
        }
        facts.extend(status.describe_muting().map(str::to_string));
        let link = target_link(view, status.name, "");
        out += html!("<p class=\"problem marker slow\">{} {}</p>", link, facts.join(" · "));
    }
    if !others.is_empty() {
        out += html!("<p>and {}</p>", pluralize(others.len(), "more certificate warning"));
    }
    out
}

/// Formats a line such as `nas at Home · down for 4 min · no answer`.
fn problem_line(view: &View, status: &TargetStatus<'_>, in_headline: Option<&Name>) -> Html {
    // An unstable target that responds has been up for that time, rather than unstable.
    let since =
        status.since.filter(|_| !status.is_unstable() || status.is_lossy || status.why.is_some());
    let duration = since.map(|since| format!("for {}", format_elapsed(view.now.since(since))));
    let mut notes = own_notes(view, status);
    // The error of a timeout only adds how long the probe waited.
    let kind = status.why.map(|why| Reason::new(&status.address.kind, why, status.text));
    let is_verbose = kind == Some(Reason::NoResponse) && view.operator.is_some();
    if is_verbose && reason(status).is_some() && !notes.is_empty() {
        notes[0] = Reason::NoResponse.label();
    }
    notes.extend(status.is_silenced().then(|| SILENCED.to_string()));
    let site = view.site_of(status.name).map(|site| format!("at {site}"));

    if in_headline == Some(status.name) {
        let facts = Vec::from_iter(duration.into_iter().chain(notes).chain(site));
        return html!("<p class=\"headline-facts\">{}</p>", facts.join(" · "));
    }
    let mut state = status.status().complement().to_string();
    state.extend(duration.map(|duration| format!(" {duration}")));
    let facts = Vec::from_iter(site.into_iter().chain([state]).chain(notes));
    let link = target_link(view, status.name, "");
    html!("<p class=\"problem marker {}\">{} {}</p>", class(status), link, facts.join(" · "))
}

/// Sums up the first of many `problems` and those in the same state, as in `Lisbon (all 250) · down for
/// 4 min · refused`. Then it names the targets, except those of the groups that have failed whole.
fn describe_many(view: &View, mut problems: Vec<&ListedTarget>) -> Html {
    let first = problems[0];
    let status = first.overall.counted_as();
    let is_alike =
        |it: &ListedTarget| (it.rank(), it.overall.counted_as()) == (first.rank(), status);
    let alike = Vec::from_iter(problems.iter().copied().filter(|it| is_alike(it)));

    // The number of those targets in each section, and that of all its targets.
    let mut sections: BTreeMap<&Section, [usize; 2]> = BTreeMap::new();
    for target in &view.targets {
        sections.entry(&target.section).or_default()[1] += 1;
    }
    for target in &alike {
        sections.entry(&target.section).or_default()[0] += 1;
    }
    let mut sections = Vec::from_iter(sections);
    sections.retain(|(section, [count, _])| *count > 1 && **section != Section::Others);
    sections.compact_sort_by_key(|(_, [count, _])| Reverse(*count));
    let mut places = Vec::new();
    for &(section, [count, total]) in sections.iter().take(GROUPS_MAX) {
        let title = view.section_title(section).unwrap_or_default();
        let share =
            if count == total { format!("all {total}") } else { format!("{count} of {total}") };
        places.push(link("", &format!("#{}", section.id()), title) + html!(" ({})", share));
        if count == total && count > PROBLEMS_MAX {
            problems.retain(|target| target.section != *section);
        }
    }
    let elsewhere =
        alike.len() - sections.iter().take(GROUPS_MAX).map(|(_, it)| it[0]).sum::<usize>();
    if elsewhere > 0 {
        places.push(Html::text(pluralize(
            elsewhere,
            if places.is_empty() { "target" } else { "other target" },
        )));
    }

    let mut facts = vec![status.complement().to_string()];
    facts[0].extend(describe_common_age(view, &alike).map(|age| format!(" {age}")));
    facts.extend(describe_common_cause(view, &alike));
    let places = Html::join(places, ", ");
    html!("<p class=\"problem marker {}\">{} · {}</p>", first.class(), places, facts.join(" · "))
        + problem_names(view, &problems)
}

/// Says for how long `targets` have been in their state: one time if most began together, or else a range.
fn describe_common_age(view: &View, targets: &[&ListedTarget]) -> Option<String> {
    // An unstable target that responds has been up for that time, rather than unstable.
    let states =
        targets.iter().map(|target| target.overall).filter(|it| it.status() != Status::Unstable);
    let mut ages = Vec::from_iter(states.filter_map(|it| Some(view.now.since(it.since?))));
    ages.sort_unstable();
    let median = *ages.get(ages.len() / 2)?;
    let together = Vec::from_iter(ages.iter().filter(|age| age.abs_diff(median) <= TOGETHER));
    let [newest, oldest, common] =
        [ages[0], ages[ages.len() - 1], **together.last()?].map(format_elapsed);
    Some(match together.len() {
        count if count == ages.len() => format!("for {common}"),
        count if 2 * count > ages.len() => format!("mostly for {common}"),
        _ => format!("for {newest} to {oldest}"),
    })
}

/// Returns the reason for which most of `targets` fail, if there is one and the audience may know it.
fn describe_common_cause(view: &View, targets: &[&ListedTarget]) -> Option<String> {
    let sample =
        Vec::from_iter(targets.iter().copied().step_by(targets.len().div_ceil(SAMPLE_MAX)));
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for rows in view.rows(&sample) {
        let Some(status) = TargetStatus::from_rows(&rows) else { continue };
        let cause = match status.why {
            Some(why) if status.state == State::Down && view.operator.is_some() => {
                Reason::new(&status.address.kind, why, status.text).label()
            }
            Some(_) if status.state == State::Down => status.text.to_string(),
            _ => continue,
        };
        *counts.entry(cause).or_default() += 1;
    }
    let (cause, count) = counts.into_iter().find(|(_, count)| 2 * count > sample.len())?;
    Some(if count == sample.len() { cause } else { format!("mostly {cause}") })
}

fn problem_names(view: &View, problems: &[&ListedTarget]) -> Html {
    if problems.is_empty() {
        return Html::default();
    }
    let mut links = Vec::new();
    for target in problems.iter().take(PROBLEM_NAMES_MAX) {
        let css_class = format!("marker {}", target.class());
        links.push(target_link(view, view.display_name(target), &css_class));
    }
    if problems.len() > PROBLEM_NAMES_MAX {
        links.push(html!("and {} more", problems.len() - PROBLEM_NAMES_MAX));
    }
    html!("<p class=\"names\">{}</p>", Html::join(links, " "))
}

/// Formats a table with a row per target and a column per visible location.
fn matrix_table(view: &View, matrix: &LocationMatrix<'_>) -> Html {
    let mut head = Html::default();
    for location in &matrix.locations {
        let title = view.site_title(location);
        head += html!("<th scope=\"col\">{}{}</th>", optional("from "), title);
    }
    let head = html!("<thead><tr><td></td>{}<td></td><td></td></tr></thead>", head);
    let rows: Html = matrix.rows.iter().map(|row| matrix_row(view, row)).collect();
    // A phone shows only the names in a long table.
    let class = if matrix.rows.len() > PHONE_PROBLEMS_MAX { "matrix long" } else { "matrix" };
    html!("<table class=\"{}\">{}<tbody>{}</tbody></table>", class, head, rows)
}

fn matrix_row(view: &View, row: &MatrixRow<'_>) -> Html {
    let name = target_link(view, row.target, "marker");
    let cells: Html = row.cells.iter().map(|cell| matrix_cell(cell.as_ref())).collect();
    let duration = row.since.map_or_default(|since| format_elapsed(view.now.since(since)));
    let overall = view.find(row.target.as_str()).map(|target| target.overall);
    let is_silenced = overall.is_some_and(|it| it.is_silenced());
    let loss = overall.filter(|it| it.is_lossy).and_then(|it| it.own_loss.short_percent());
    let loss = loss.map_or_default(|share| format!("{share} packet loss"));
    let notes = [row.fault.as_str(), &loss, if is_silenced { SILENCED } else { "" }];
    html!(
        "<tr class=\"{}\"><th scope=\"row\">{}</th>{}<td>{}</td><td>{}</td></tr>",
        row.class,
        name,
        cells,
        duration,
        Html::join(notes.map(Html::text), " · ")
    )
}

fn matrix_cell(cell: Option<&Cell>) -> Html {
    let Some(cell) = cell else {
        return html!("<td></td>");
    };
    let text = cell.us.map_or(cell.text.clone(), |us| format!("{} ms", format_ms(Some(us))));
    html!("<td class=\"{}\">{}</td>", cell.class, text)
}
