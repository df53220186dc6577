//! How the cost of each command and route grows with its input, which `scale.py` measures.

use std::process::{Command, Stdio};

use crate::support::{Dir, MANAGER, arg};
use crate::table::Table;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/bench/scale.py");
/// With the table's tolerance, ten times the input may cost 15 times as much.
const GROWTH_REFERENCE: f64 = 12.0;
/// Smaller CPU times are mostly noise, and count as this many milliseconds.
const FLOOR_MS: f64 = 5.0;
/// The same for memory, which the manager often has to spare.
const FLOOR_MIB: f64 = 2.0;

/// What one question costs, at the usual size of one dimension and at ten times that.
struct Cell<'t> {
    question: &'t str,
    dimension: &'t str,
    /// The unit of `work`: `ms` of CPU time, or `million instructions`.
    unit: &'t str,
    work: [f64; 2],
    mib: [f64; 2],
}

impl Cell<'_> {
    fn parse(line: &str) -> Cell<'_> {
        let fields: Vec<&str> = line.split('\t').collect();
        let number = |index: usize| fields[index].parse::<f64>().expect("a number");
        Cell {
            question: fields[0],
            dimension: fields[1],
            unit: fields[2],
            work: [number(3), number(5)],
            mib: [number(4), number(6)],
        }
    }

    /// Returns the factor by which the work or the memory grows, whichever is larger.
    fn growth(&self) -> f64 {
        let floor = if self.unit == "ms" { FLOOR_MS } else { 0.0 };
        let work = self.work[1] / self.work[0].max(floor);
        work.max(self.mib[1] / self.mib[0].max(FLOOR_MIB))
    }
}

pub fn scale(dir: &Dir, table: &mut Table) {
    let has_tools = Command::new("unshare").args(["-rn", "time", "ip", "link"]).output();
    if !has_tools.is_ok_and(|output| output.status.success()) {
        return eprintln!("scale: skipped, as it needs ip, GNU time and a network namespace");
    }
    let output = Command::new("unshare")
        .args(["-rn", "python3", SCRIPT, MANAGER, arg(&dir.join(""))])
        .stderr(Stdio::inherit())
        .output()
        .expect("run unshare");
    assert!(output.status.success(), "scale.py failed");
    let printed = String::from_utf8_lossy(&output.stdout);
    let cells: Vec<Cell<'_>> = printed.lines().map(Cell::parse).collect();
    let columns: Vec<&[Cell<'_>]> = cells.chunk_by(|a, b| a.dimension == b.dimension).collect();
    print_table(&columns);

    for column in columns {
        let worst = column.iter().max_by(|a, b| a.growth().total_cmp(&b.growth()));
        let worst = worst.expect("a column has cells");
        let what = format!("ten times the {}, at worst: {}", worst.dimension, worst.question);
        table.at_most(&what, "x", GROWTH_REFERENCE, worst.growth());
    }
}

/// Prints a row for each question and a column for each dimension.
fn print_table(columns: &[&[Cell<'_>]]) {
    let headings: Vec<&str> = columns.iter().map(|column| column[0].dimension).collect();
    println!("| work; peak MiB | {} |", headings.join(" | "));
    println!("|---|{}", "---|".repeat(columns.len()));
    for (row, first) in columns[0].iter().enumerate() {
        print!("| `{}` ({}) |", first.question, first.unit);
        for column in columns {
            let Cell { work, mib, .. } = column[row];
            print!(" {:.0} → {:.0}; {:.0} → {:.0} |", work[0], work[1], mib[0], mib[1]);
        }
        println!();
    }
    println!();
}
