//! The traffic on a site's line, which `traffic.py` counts in network namespaces.

use std::process::Command;

use crate::support::{AGENT, Dir, MANAGER, arg};
use crate::table::Table;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/bench/traffic.py");
const MONTHLY: &str = "MB a month";

/// The script's name for each figure, its description, its unit and its reference.
const FIGURES: [(&str, &str, &str, f64); 9] = [
    ("idle", "an agent without targets", MONTHLY, 102.0),
    ("batched", "20 LAN targets", MONTHLY, 358.0),
    ("prompt", "20 LAN targets, --flush 50ms", MONTHLY, 1_320.0),
    ("backlog", "a TCP result in a backlog", "bytes", 27.5),
    ("tcp", "a TCP probe", "bytes", 335.0),
    ("ping", "a ping probe", "bytes", 88.0),
    ("dns", "a DNS probe", "bytes", 138.0),
    ("http", "an HTTP probe of 1 kB", "bytes", 1_720.0),
    ("https", "an HTTPS probe of 1 kB", "bytes", 4_200.0),
];

pub fn traffic(dir: &Dir, table: &mut Table) {
    let can_unshare = Command::new("unshare").args(["-rmn", "ip", "link"]).output();
    if !can_unshare.is_ok_and(|output| output.status.success()) {
        return eprintln!("traffic: skipped, as it needs ip and a network namespace");
    }
    let output = Command::new("unshare")
        .args(["-rmn", "python3", SCRIPT, AGENT, MANAGER, arg(&dir.join(""))])
        .output()
        .expect("run unshare");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let printed = String::from_utf8_lossy(&output.stdout);
    for (name, what, unit, reference) in FIGURES {
        let value = printed.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        let value =
            value.and_then(|value| value.parse().ok()).expect("the script prints each figure");
        table.at_most(&format!("traffic: {what}"), unit, reference, value);
    }
}
