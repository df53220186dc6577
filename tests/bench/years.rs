//! The cost of years of history, and a manager's writes, which `years.py` measures.
//!
//! If `TCPMON_BASELINE` names a directory with other programs, their figures are shown too.

use std::path::Path;
use std::process::Command;

use crate::support::{Dir, MANAGER};
use crate::table::Table;

type Add = fn(&mut Table, &str, &str, f64, f64);

/// The script's name for each figure, its description, its unit, its goal, and how it is judged.
const FIGURES: [(&str, &str, &str, f64, Add); 10] = [
    ("kept_days", "latencies are kept for", "days", 1_096.0, Table::at_least),
    ("archive_mb", "a year of the archive", "MB", 50.0, Table::at_most),
    ("p95_error", "the error of an old P95", "%", 4.0, Table::at_most),
    ("lost_vpns", "lost VPNs in a yearly report", "of 12", 12.0, Table::at_least),
    ("causes", "outages with their cause", "of 12", 12.0, Table::at_least),
    ("old_lines", "lines with figures after 15 months", "of 5", 5.0, Table::at_least),
    ("report_s", "CPU time of a yearly report", "s", 2.6, Table::timing),
    ("customer_s", "the same for one customer", "s", 2.6, Table::timing),
    ("page_s", "CPU time to a complete page", "s", 5.2, Table::timing),
    ("edit_mb", "read after an edit of a title", "MB", 1.0, Table::at_most),
];

pub fn years(dir: &Dir, table: &mut Table) {
    let Some(printed) = run("-rn", &["years.py", "history"], &dir.join("years")) else { return };
    for (name, what, unit, goal, add) in FIGURES {
        let (value, baseline) = figure(&printed, name);
        add(table, &format!("years: {what}{baseline}"), unit, goal, value);
    }
    let sizes = ["100", "1000"].map(|targets| {
        run(
            "-rn",
            &["years.py", "history", "--days", "10", "--targets", targets],
            &dir.join(targets),
        )
    });
    let [Some(small), Some(large)] = sizes else { return };
    for (name, what, ..) in
        FIGURES.iter().filter(|(name, ..)| name.ends_with("_s") || *name == "archive_mb")
    {
        let growth = figure(&large, name).0 / figure(&small, name).0;
        table.timing(&format!("years: {what}, with ten times the targets"), "x", 10.0, growth);
    }
}

pub fn card(dir: &Dir, table: &mut Table) {
    let Some(printed) = run("-mn", &["years.py", "writes"], &dir.join("card")) else { return };
    let (value, baseline) = figure(&printed, "written_mb");
    table.at_most(
        &format!("card: the manager of five sites writes{baseline}"),
        "MB a day",
        620.0,
        value,
    );
}

/// Runs a script of this directory in new `namespaces`. Returns its output, or `None` if they are not allowed.
pub fn run(namespaces: &str, command: &[&str], dir: &Path) -> Option<String> {
    let can_unshare = Command::new("unshare").args([namespaces, "ip", "link"]).output();
    if !can_unshare.is_ok_and(|output| output.status.success()) {
        eprintln!("  skipped, as it needs ip and unshare {namespaces}");
        return None;
    }
    let output = Command::new("unshare")
        .args([namespaces, "python3", "-B"])
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/bench").join(command[0]))
        .args(&command[1..])
        .arg(dir)
        .args(Path::new(MANAGER).parent())
        .args(std::env::var_os("TCPMON_BASELINE"))
        .output()
        .expect("run unshare");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns a figure, and a remark with that of the baseline if there is one.
pub fn figure(printed: &str, name: &str) -> (f64, String) {
    let values = printed.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    let mut values = values.unwrap_or_default().split(' ');
    let value =
        values.next().and_then(|value| value.parse().ok()).expect("the script prints each figure");
    (value, values.map(|baseline| format!(" (baseline {baseline})")).collect())
}
