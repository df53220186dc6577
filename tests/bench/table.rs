//! The output table, which shows each measurement next to its goal.

/// Figures in the order they were measured.
#[derive(Default)]
pub struct Table {
    rows: String,
    goals: usize,
    met: usize,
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
    /// Adds a figure that should be at most `goal`.
    pub fn at_most(&mut self, what: &str, unit: &str, goal: f64, measured: f64) {
        self.push(what, unit, ("≤", goal), measured, measured <= goal);
    }

    /// Adds a figure that should be at least `goal`.
    pub fn at_least(&mut self, what: &str, unit: &str, goal: f64, measured: f64) {
        self.push(what, unit, ("≥", goal), measured, measured >= goal);
    }

    fn push(&mut self, what: &str, unit: &str, (sign, goal): (&str, f64), value: f64, met: bool) {
        let (goal, value) = (number(goal), number(value));
        let met_text = if met { "yes" } else { "**no**" };
        // Each figure is also printed at once, as the whole takes minutes.
        eprintln!("  {what}: {value} {unit}, goal {sign} {goal}: {met_text}");
        self.rows += &format!("| {what} | {sign} {goal} {unit} | {value} {unit} | {met_text} |\n");
        self.goals += 1;
        self.met += usize::from(met);
    }

    /// The whole table.
    pub fn print(&self) {
        println!("| figure | goal | measured | met |\n|---|---|---|---|\n{}", self.rows);
        println!("{} of {} goals met", self.met, self.goals);
    }
}
