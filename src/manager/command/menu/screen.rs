//! Renders the list of entries and the settings of one entry, for a terminal of 80 by 24.

use crate::base::text::{self, display_width, table::table};
use crate::manager::command::glance::{self, Glance};
use crate::manager::command::live::AskManager;
use crate::model::config::Fleet;
use crate::model::config::edit::{Section, Selector, SettingRow};
use crate::model::wording::NOT_MEASURED;

/// The number of rows per page. It leaves room for the outcome of the previous input.
pub(super) const PAGE_ROWS: usize = 15;
const COLUMNS: usize = 80;
/// The space between two columns of a table.
const GAP: usize = 2;
const LIST_CELL_COLUMNS: usize = 23;
const KEY_COLUMNS_MAX: usize = 22;
const VALUE_COLUMNS_MAX: usize = 34;
/// Keys that people often change, and that the first page shows whatever their numbers are. Adding
/// them to [`common_keys`] would change the numbers that scripts rely on.
const FIRST_PAGE_KEYS: [&str; 3] = ["timeout", "down_after", "alerts"];

/// Returns the keys that people use most. They are shown even if they aren't set.
fn common_keys(section: Section) -> &'static [&'static str] {
    match section {
        Section::Target => {
            &["interval", "slow", "grace", "depends_on", "group", "title", "paused", "path", "body"]
        }
        Section::Alert => &["on", "targets", "repeat", "quiet"],
        Section::Fleet => &["zone", "page.title", "page.note", "page.hide", "defaults.interval"],
        _ => &[],
    }
}

/// Returns every entry of the fleet, in the order of the list.
pub(super) fn all_entries(fleet: &Fleet) -> Vec<Selector> {
    let entries =
        |section| fleet.names(section).into_iter().map(move |name| Selector::new(section, &name));
    Section::ALL.into_iter().flat_map(entries).collect()
}

/// Returns the name under which an entry is listed.
pub(super) fn listed_name(entry: &Selector) -> String {
    match entry.section {
        Section::Window => format!("window-{}", entry.name),
        _ => entry.name.clone(),
    }
}

/// Renders one page of `entries`, which are [`all_entries`] of `fleet`.
pub(super) fn list_page(
    fleet: &Fleet,
    entries: &[Selector],
    page: usize,
    ask: &AskManager<'_>,
) -> String {
    let shown: Vec<_> = entries.iter().enumerate().skip(page * PAGE_ROWS).take(PAGE_ROWS).collect();
    let names: Vec<&str> = shown.iter().map(|(_, entry)| entry.name.as_str()).collect();
    let glances = glance::fetch(ask, &names).unwrap_or_default();
    let mut rows = Vec::new();
    for (position, entry) in shown {
        let first = entries.iter().position(|other| other.section == entry.section);
        let index = position - first.unwrap_or_default();
        rows.push(list_row(fleet, position + 1, entry, index, glances.get(&entry.name)));
    }
    let pages = entries.len().div_ceil(PAGE_ROWS);
    let mut text = list_table(&rows);
    text += "Type a number to change an entry, or NAME=HOST:PORT to add a target.\n";
    if pages > 1 {
        text += &format!("Page {} of {pages}: n, p. ", page + 1);
    }
    text + "Type list to refresh. Type ? for help. Enter goes back.\n"
}

/// Renders the rows of the list, and shortens the longest cells until they fit.
fn list_table(rows: &[[String; 7]]) -> String {
    let mut text = String::new();
    for columns in (1..=LIST_CELL_COLUMNS).rev() {
        let cells: Vec<_> =
            rows.iter().map(|row| row.each_ref().map(|it| shorten(it, columns))).collect();
        text = table(["#", "", "NAME", "STATE", "SITE", "ADDRESS", "EVERY"], &cells);
        if text.lines().all(|line| display_width(line) <= COLUMNS) {
            break;
        }
    }
    text
}

/// Returns the cells of the entry at `index` of its section.
fn list_row(
    fleet: &Fleet,
    number: usize,
    entry: &Selector,
    index: usize,
    glance: Option<&Glance>,
) -> [String; 7] {
    let rows = fleet.setting_rows(entry.section, index);
    let first_set = |keys: &[&str]| {
        let mut found =
            keys.iter().filter_map(|key| rows.iter().find(|r| r.is_set && r.key == *key));
        found.next().map_or(String::new(), |row| row.value.clone())
    };
    let address = match entry.section {
        Section::Target => fleet.targets[index].full_address().to_string(),
        Section::Window => first_set(&["weekly", "from"]),
        _ => first_set(&["address", "webhook", "webhook_file", "to", "run", "influx"]),
    };
    let interval = rows.iter().find(|row| row.key == "interval").map_or("", |row| &row.value);
    let glance = glance.filter(|_| entry.section == Section::Target);
    let state = match entry.section {
        Section::Target if fleet.targets[index].paused => "paused",
        Section::Target => glance.map_or(NOT_MEASURED, |glance| &glance.state),
        _ => "",
    };
    let group = first_set(&["group"]);
    let site = match glance.filter(|_| group.is_empty()).map(|glance| &glance.sites[..]) {
        Some([site]) => site.clone(),
        Some(sites) => format!("{} sites", sites.len()),
        None => group,
    };
    let kind = match entry.section {
        Section::Defaults | Section::Fleet => "all",
        section => section.as_str(),
    };
    [&number.to_string(), kind, &listed_name(entry), state, &site, &address, interval]
        .map(str::to_string)
}

/// Splits `rows` into those that are set or common, and the others.
fn split_common(section: Section, rows: &[SettingRow]) -> (Vec<SettingRow>, Vec<SettingRow>) {
    // A common key must not push a key that is set off the first page.
    let mut spare_rows = PAGE_ROWS.saturating_sub(rows.iter().filter(|row| row.is_set).count());
    rows.iter().cloned().partition(|row| {
        let is_common = rows.len() <= PAGE_ROWS || common_keys(section).contains(&row.key.as_str());
        let takes_spare_row = !row.is_set && is_common && spare_rows > 0;
        spare_rows -= usize::from(takes_spare_row);
        row.is_set || takes_spare_row
    })
}

/// Returns `rows` in the order of their numbers.
pub(super) fn numbered_settings(section: Section, rows: &[SettingRow]) -> Vec<SettingRow> {
    let (common, others) = split_common(section, rows);
    [common, others].concat()
}

/// Splits `rows` into pages, and gives each row its number.
fn settings_pages(section: Section, rows: &[SettingRow]) -> Vec<Vec<(usize, SettingRow)>> {
    let (common, others) = split_common(section, rows);
    let leading = if common.is_empty() { PAGE_ROWS } else { common.len().min(PAGE_ROWS) };
    let numbered = (1..).zip([common, others].concat());
    let (first, rest): (Vec<_>, Vec<_>) = numbered.partition(|(number, row)| {
        *number <= leading
            || (section == Section::Target && FIRST_PAGE_KEYS.contains(&row.key.as_str()))
    });
    [first].into_iter().chain(rest.chunks(PAGE_ROWS).map(<[_]>::to_vec)).collect()
}

/// Renders one page of an entry's settings.
pub(super) fn settings_page(entry: &Selector, rows: &[SettingRow], page: usize) -> String {
    let pages = settings_pages(entry.section, rows);
    let page = page % pages.len();
    let mut cells = Vec::new();
    for (number, row) in &pages[page] {
        let key = shorten(&row.key, KEY_COLUMNS_MAX);
        let value = shorten(&row.value, VALUE_COLUMNS_MAX);
        cells.push([number.to_string(), key, value, summary(&row.description)]);
    }

    let titles = ["#", "SETTING", "VALUE", "MEANING"];
    let mut left = COLUMNS;
    for (column, title) in titles.iter().enumerate().take(3) {
        let widths = cells.iter().map(|row| display_width(&row[column]));
        left -= widths.fold(title.len(), usize::max) + GAP;
    }
    for [.., meaning] in &mut cells {
        *meaning = shorten(meaning, left);
    }

    let mut text = format!("Settings of {}", shorten(&entry.to_string(), VALUE_COLUMNS_MAX));
    if pages.len() > 1 {
        text += &format!(", page {} of {} (type more)", page + 1, pages.len());
    }
    format!(
        "{text}\n{}Type a number or setting and its value, or - for the default. Enter goes back.\n",
        table(titles, &cells)
    )
}

/// Returns the first clause of a key's description. The manual has the full text.
fn summary(description: &str) -> String {
    let ends = [": ", "; ", ". "].into_iter().filter_map(|separator| description.find(separator));
    description[..ends.min().unwrap_or(description.len())].replace('`', "")
}

/// Escapes `text`, and cuts it off with an ellipsis if it takes more than `columns` columns.
fn shorten(text: &str, columns: usize) -> String {
    let mut text = text::escape(text).into_owned();
    if display_width(&text) <= columns {
        return text;
    }
    text = text.chars().take(columns).collect();
    while !text.is_empty() && display_width(&text) >= columns {
        text.pop();
    }
    if columns == 0 { text } else { text + "…" }
}
