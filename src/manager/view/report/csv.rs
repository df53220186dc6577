//! Formats a report as CSV (RFC 4180) for spreadsheets.
//!
//! Each row is one object of the JSON report, and each column is one of its keys. The two formats
//! therefore can't disagree. An object that has `parts` gets a row for each of them instead.

use crate::base::json::{self, Field, Kind, Value};
use crate::base::text::{self, Join};
use crate::manager::history::report::Report;

const TARGET_COLUMNS: &[&str] = &[
    "name",
    "group",
    "tags",
    "uptime",
    "observed",
    "up_ms",
    "down_ms",
    "excluded_ms",
    "unobserved_ms",
    "excluded_afterwards_ms",
    "outages",
    "longest_outage_ms",
    "mttr_ms",
    "probes",
    "ok",
    "loss",
    "p50_us",
    "p95_us",
    "p99_us",
    "max_us",
    "removed",
    "goal",
    "goal_met",
    "allowed_down_ms",
];
const OUTAGE_COLUMNS: &[&str] = &[
    "target",
    "from_local",
    "until_local",
    "zone",
    "duration_ms",
    "why",
    "cause",
    "agents",
    "from",
    "until",
    "group",
];
const INCIDENT_COLUMNS: &[&str] = &[
    "site",
    "from_local",
    "until_local",
    "zone",
    "duration_ms",
    "cause",
    "description",
    "path",
    "from",
    "until",
];
/// The byte order mark, without which Excel reads the file in a legacy encoding. It is omitted from
/// plain ASCII files, because some other programs treat it as text.
const BYTE_ORDER_MARK: char = '\u{feff}';
/// The characters that make a spreadsheet treat a cell as a formula. Some locales also accept the
/// full-width forms.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

impl Report {
    /// Formats the report with one row per target and group.
    pub fn targets_csv(&self) -> String {
        self.csv("targets", TARGET_COLUMNS)
    }

    /// Formats the report with one row per outage or, for a provider, per incident, newest first.
    pub fn outages_csv(&self) -> String {
        if self.is_for_provider() {
            return self.csv("incidents", INCIDENT_COLUMNS);
        }
        self.csv("outages", OUTAGE_COLUMNS)
    }

    /// Formats the array named `list` in the JSON report as CSV, with one column for each key in
    /// `columns`. A byte order mark is prepended if the result is not pure ASCII.
    fn csv(&self, list: &str, columns: &[&str]) -> String {
        let text = self.json();
        let document = json::parse(text.as_bytes()).expect("a report is valid JSON");
        let mut out = columns.join(",") + "\r\n";
        document.get(list).expect("a report has this list").each_item(|whole| {
            let parts =
                whole.get("parts").filter(|_| !self.predates_upgrade).and_then(Value::array);
            for part in parts.unwrap_or_else(|| vec![whole]) {
                let values = columns.iter().map(|key| part.get(key).or_else(|| whole.get(key)));
                let cells = values.map(|value| value.map_or_default(cell));
                out += &cells.join(",");
                out += "\r\n";
            }
        });
        if !out.is_ascii() {
            out.insert(0, BYTE_ORDER_MARK);
        }
        out
    }
}

/// Formats a JSON value as a CSV cell. A list of names is joined with spaces, and null becomes an
/// empty cell.
fn cell(value: Value<'_>) -> String {
    if let Some(text) = value.str() {
        return text_cell(&text);
    }
    if let Ok(names) = Vec::<String>::read(&value) {
        return text_cell(&names.join(" "));
    }
    match value.kind() {
        // Very small numbers have an exponent in JSON, so convert them to plain decimals.
        Kind::Number(digits) if digits.contains('e') => json::expand_exponent(digits),
        Kind::Number(digits) => digits.to_string(),
        Kind::Bool(flag) => flag.to_string(),
        _ => String::new(),
    }
}

/// Quotes `text` as a CSV cell, and inserts an apostrophe before anything that could start a
/// spreadsheet formula.
///
/// A formula can also start after a separator within the text. For example, a spreadsheet that
/// expects semicolons ignores the quotes and splits the text at every semicolon.
fn text_cell(text: &str) -> String {
    let mut out = String::from('"');
    let mut may_start_cell = true;
    for char in text::escape(text).chars() {
        if may_start_cell && FORMULA_STARTS.contains(&char) {
            out.push('\'');
        }
        if char == '"' {
            out.push('"');
        }
        out.push(char);
        let is_skipped = char == '"' || char.is_whitespace();
        may_start_cell = matches!(char, ';' | ',') || (may_start_cell && is_skipped);
    }
    out + "\""
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_are_plain_numbers_or_text_that_is_no_formula() {
        for (value, expected) in [
            ("0.9995", "0.9995"),
            ("2e-6", "0.000002"),
            ("2592000000", "2592000000"),
            ("null", ""),
            (r#"["-a","b"]"#, r#""'-a b""#),
            (r#""web-1""#, r#""web-1""#),
            (r#""=1+1""#, r#""'=1+1""#),
            (r#"" @SUM(A1)""#, r#"" '@SUM(A1)""#),
            (r#""\t+1\r\n""#, r#""\x09+1\x0d\x0a""#),
            (r#""got \"a\";\"=2*3\", -1""#, r#""got ""a"";""'=2*3"", '-1""#),
        ] {
            assert_eq!(cell(json::parse(value.as_bytes()).unwrap()), expected);
        }
    }
}
