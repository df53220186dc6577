//! Whether work follows the change or the question, and whether memory is shared. `costs.py` measures each
//! figure against another from the same run.

use crate::support::Dir;
use crate::table::Table;
use crate::years::{figure, run};

/// The script's name for a figure, its description, and its reference.
type Figure = (&'static str, &'static str, f64);

const COSTS: [Figure; 6] = [
    ("edit_cpu", "CPU time after add, pause or set slow=, to that of a start", 0.1),
    ("edit_read", "bytes read after such an edit, to those of a start", 0.1),
    ("yesterday", "a report on the last archived day, to one on the day before", 2.0),
    ("summaries", "archiving a summarised probe, to reporting on a stored one", 0.3),
    ("export", "export of one target in 20, to grep -F", 2.0),
    ("set", "set with 1,000 groups and ungrouped URLs, to a tenth", 12.0),
];

const COPIES: [Figure; 4] = [
    ("pages", "peak memory with 192 open pages, to that without", 2.5),
    ("windows", "peak memory with 20 nightly windows, to that without", 1.1),
    ("cookies", "peak memory of 300 probes with many cookies, to the budget", 1.0),
    ("long_name", "how often a name of 8 MB is accepted", 0.0),
];

pub fn costs(dir: &Dir, table: &mut Table) {
    measure("costs", &COSTS, dir, table);
}

pub fn copies(dir: &Dir, table: &mut Table) {
    measure("copies", &COPIES, dir, table);
}

fn measure(part: &str, figures: &[Figure], dir: &Dir, table: &mut Table) {
    let Some(printed) = run("-rn", &["costs.py", part], &dir.join(part)) else { return };
    for (name, what, reference) in figures {
        let (value, baseline) = figure(&printed, name);
        table.at_most(&format!("{part}: {what}{baseline}"), "x", *reference, value);
    }
}
