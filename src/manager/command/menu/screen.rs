//! Renders the list of entries and the settings of one entry, for a terminal of 80 by 24.

use std::ops::RangeInclusive;

use crate::base::text::{self, display_width, table::table};
use crate::fleet::Fleet;
use crate::fleet::edit::{Section, Selector, SettingRow};
use crate::manager::command::glance::{self, Glance};
use crate::manager::command::live::AskManager;
use crate::model::wording::NOT_MEASURED;

/// The number of rows per page. It leaves room for the outcome of the previous input.
pub(super) const PAGE_ROWS: usize = 15;
const COLUMNS: usize = 80;
/// The space between two columns of a table.
const GAP: usize = 2;
const LIST_TITLES: [&str; 7] = ["#", "", "NAME", "STATE", "SITE", "ADDRESS", "EVERY"];
const NAME_COLUMN: usize = 2;
/// The widths to which the other cells of the list may be shortened.
const LIST_CELL_COLUMNS: RangeInclusive<usize> = 6..=40;
const KEY_COLUMNS_MAX: usize = 22;
const VALUE_COLUMNS_MAX: usize = 34;
/// Keys that people often change, and that the first page also shows, by name only. Adding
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
        Section::Fleet => "general".to_string(),
        _ => entry.name.clone(),
    }
}

/// Renders one page of `entries`, which are [`all_entries`] of `fleet`.
pub(super) fn list_page(
    fleet: &Fleet,
    entries: &[Selector],
    page: usize,
    is_numbered: bool,
    ask: &AskManager<'_>,
) -> String {
    let shown: Vec<_> = entries.iter().enumerate().skip(page * PAGE_ROWS).take(PAGE_ROWS).collect();
    let names: Vec<&str> = shown.iter().map(|(_, entry)| entry.name.as_str()).collect();
    let glances = glance::fetch(ask, &names).unwrap_or_default();
    let mut rows = Vec::new();
    for (position, entry) in shown {
        let first = entries.iter().position(|other| other.section == entry.section);
        let index = position - first.unwrap_or_default();
        let mut row = list_row(fleet, position + 1, entry, index, glances.get(&entry.name));
        // A plain name opens the first entry that has it.
        if entries[..position].iter().any(|other| other.name == entry.name)
            && entry.section != Section::Window
        {
            row[NAME_COLUMN] = entry.to_string();
        }
        rows.push(row);
    }
    let pages = entries.len().div_ceil(PAGE_ROWS);
    let mut text = match (is_numbered, fleet.is_single_site()) {
        (true, false) => list_table(&rows, LIST_TITLES),
        (true, true) => list_table(&rows, ["#", "", "NAME", "STATE", "ADDRESS", "EVERY"]),
        (false, false) => list_table(&rows, ["", "NAME", "STATE", "SITE", "ADDRESS", "EVERY"]),
        (false, true) => list_table(&rows, ["", "NAME", "STATE", "ADDRESS", "EVERY"]),
    };
    text += "Type a name to change an entry, or NAME=HOST:PORT to add a target.\n";
    if pages > 1 {
        text += &format!("Page {} of {pages}: n, p. ", page + 1);
    }
    text + "Type list to refresh. Type ? for help. Enter goes back.\n"
}

/// Renders the columns of the list that have these `titles`, and shortens the longest cells until they
/// fit. Names stay whole, because the user has to type them.
fn list_table<const N: usize>(rows: &[[String; 7]], titles: [&str; N]) -> String {
    let indices =
        titles.map(|title| LIST_TITLES.iter().position(|it| *it == title).expect("a title"));
    let mut text = String::new();
    for columns in LIST_CELL_COLUMNS.rev() {
        let mut cells = Vec::new();
        for row in rows {
            cells.push(indices.map(|index| match index {
                NAME_COLUMN => row[index].clone(),
                _ => shorten(&row[index], columns),
            }));
        }
        text = table(titles, &cells);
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
        found.next().map_or_default(|row| row.value.clone())
    };
    let address = match entry.section {
        Section::Target => fleet.targets[index].shown_address(),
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

/// Splits `rows` into pages, and gives each row its number, unless that would be out of sequence.
fn settings_pages(section: Section, rows: &[SettingRow]) -> Vec<Vec<(Option<usize>, SettingRow)>> {
    let (common, others) = split_common(section, rows);
    let leading = if common.is_empty() { others.len() } else { common.len() };
    let mut first: Vec<_> = (1..).map(Some).zip([common, others].concat()).collect();
    let rest = first.split_off(leading.min(PAGE_ROWS));
    for (_, row) in &rest {
        if section == Section::Target && FIRST_PAGE_KEYS.contains(&row.key.as_str()) {
            first.push((None, row.clone()));
        }
    }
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
        let number = number.map_or_default(|number| number.to_string());
        cells.push([number, key, value, summary(&row.description)]);
    }

    let titles = ["#", "SETTING", "VALUE", "MEANING"];
    let mut left = COLUMNS;
    for (column, title) in titles.iter().enumerate().take(3) {
        let widths = cells.iter().map(|row| display_width(&row[column]));
        left -= widths.fold(title.len(), usize::max) + GAP;
    }
    for [.., meaning] in &mut cells {
        *meaning = shorten_between_words(meaning, left);
    }

    let mut text = match entry.section {
        Section::Fleet => "General settings".to_string(),
        _ => format!("Settings of {}", shorten(&entry.to_string(), VALUE_COLUMNS_MAX)),
    };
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

/// Like [`shorten`], but leaves out a word that would be cut.
fn shorten_between_words(text: &str, columns: usize) -> String {
    let short = shorten(text, columns);
    match short.strip_suffix('…').and_then(|start| start.rsplit_once(' ')) {
        Some((words, _)) => format!("{words} …"),
        None => short,
    }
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
