//! The output table, which shows each measurement next to its reference figure.
//!
//! A reference is a goal that has been reached, or else the figure that was measured. Instructions,
//! bytes, counts and side-by-side ratios hardly depend on the machine, so the benchmark fails if one
//! of them is a quarter worse than its reference. Times and rates are only shown.

/// The factor by which a figure may be worse than its reference.
const TOLERANCE: f64 = 1.25;

/// Figures in the order they were measured.
#[derive(Default)]
pub struct Table {
    rows: String,
    regressions: usize,
}

/// A number as people write it, with only as many digits as matter.
fn number(value: f64) -> String {
    match value {
        v if v >= 1e6 => format!("{:.1} million", v / 1e6),
        v if v >= 1e4 => format!("{:.0},000", v / 1e3),
        v if v >= 100.0 => format!("{v:.0}"),
        v if v >= 10.0 => format!("{v:.1}"),
        v => format!("{v:.2}"),
    }
}

impl Table {
    /// Adds a figure for which less is better, and which doesn't depend on the machine's speed.
    pub fn at_most(&mut self, what: &str, unit: &str, reference: f64, measured: f64) {
        let verdict = self.judge(measured <= reference, measured <= reference * TOLERANCE);
        self.push(what, unit, [reference, measured], verdict);
    }

    /// Adds a figure for which more is better, and which doesn't depend on the machine's speed.
    pub fn at_least(&mut self, what: &str, unit: &str, reference: f64, measured: f64) {
        let verdict = self.judge(measured >= reference, measured >= reference / TOLERANCE);
        self.push(what, unit, [reference, measured], verdict);
    }

    /// Adds a time or a rate, which never makes the benchmark fail.
    pub fn timing(&mut self, what: &str, unit: &str, reference: f64, measured: f64) {
        self.push(what, unit, [reference, measured], "not checked");
    }

    fn judge(&mut self, is_met: bool, is_tolerable: bool) -> &'static str {
        if is_met {
            "ok"
        } else if is_tolerable {
            "slightly worse"
        } else {
            self.regressions += 1;
            "**regression**"
        }
    }

    fn push(&mut self, what: &str, unit: &str, figures: [f64; 2], verdict: &str) {
        let [reference, value] = figures.map(number);
        // Each figure is also printed at once, as the whole takes minutes.
        eprintln!("  {what}: {value} {unit}, reference {reference}: {verdict}");
        self.rows += &format!("| {what} | {reference} {unit} | {value} {unit} | {verdict} |\n");
    }

    /// Prints the whole table, and returns whether it is free of regressions.
    pub fn print(&self) -> bool {
        println!("| figure | reference | measured | verdict |\n|---|---|---|---|\n{}", self.rows);
        println!("figures that are a quarter worse than their reference: {}", self.regressions);
        self.regressions == 0
    }
}
