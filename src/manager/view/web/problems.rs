//! The banner's account of the targets that have problems: what is wrong, where, and for how long.
//!
//! A target that one location probes gets a line. Those with several locations share a table, which
//! shows whether the fault lies with a target or with a location. Many problems are only named.

use std::cmp::Reverse;

use super::components::{format_elapsed, optional, own_notes, target_link};
use super::{ListedTarget, View};
use crate::base::html::{Html, html};
use crate::base::sort::CompactSort;
use crate::base::units::pluralize;
use crate::manager::board::TargetStatus;
use crate::manager::view::chart_axes::format_ms;
use crate::manager::view::locations::{
    Cell, LocationMatrix, MatrixRow, certificate_remarks, class, has_certificate_warning, reason,
    state_cell,
};
use crate::model::Name;
use crate::model::wording::{Reason, SILENCED};

/// Maximum number of targets that are described.
const PROBLEMS_MAX: usize = 8;
/// Number of rows of the table that fit on a phone's screen.
const PHONE_PROBLEMS_MAX: usize = 4;
/// Maximum number of targets that are only named.
const PROBLEM_NAMES_MAX: usize = 100;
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
        names = problem_names(view, &problems.split_off(described));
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
    let since = status.since.filter(|_| !status.is_unstable() || status.why.is_some());
    let duration = since.map(|since| format!("for {}", format_elapsed(view.now.since(since))));
    let mut notes = own_notes(view, status);
    // The error of a timeout only adds how long the probe waited.
    let kind = status.why.map(|why| Reason::new(&status.address.kind, why, status.text));
    if kind == Some(Reason::NoResponse) && reason(status).is_some() && !notes.is_empty() {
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

fn problem_names(view: &View, problems: &[&ListedTarget]) -> Html {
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
    let is_silenced = view.find(row.target.as_str()).is_some_and(|it| it.overall.is_silenced());
    let notes = [row.fault.as_str(), if is_silenced { SILENCED } else { "" }];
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
