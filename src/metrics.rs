//! Numbers for Prometheus: the text that its scrapers read (text format 0.0.4), and what is
//! counted of each probed row.
//!
//! Always: a family is told once, with its help and all its samples together; names and units
//! are as <https://prometheus.io/docs/practices/naming/> has them: base units, `_total` for
//! what only rises.

mod tally;

use std::fmt::Write;

pub use tally::{LabelledTally, PHASES, Tally, of_tls, write_rows};

pub const KIND: &str = "text/plain; version=0.0.4; charset=utf-8";

pub type Labels<'a> = Vec<(&'static str, &'a str)>;

/// Each with a label of its own, or the only one without.
pub type Samples<'a> = Vec<(Option<(&'static str, &'a str)>, f64)>;

/// A metric's name, kind and help, and its samples of one thing.
pub type Metric<'a> = (&'static str, Samples<'a>);

#[derive(Debug, Default)]
pub struct Exposition {
    out: String,
    family: &'static str,
    /// What the names of samples end with.
    suffix: &'static str,
}

impl Exposition {
    /// Begins a family, told by its name, its kind and what it is: `up gauge Whether it answers.`
    /// A counter only rises; its name is given without the `_total` that it ends with.
    pub fn family(&mut self, about: &'static str) {
        let (name, about) = about.split_once(' ').unwrap_or((about, ""));
        let (kind, help) = about.split_once(' ').unwrap_or((about, ""));
        let suffix = if kind == "counter" { "_total" } else { "" };
        (self.family, self.suffix) = (name, suffix);
        let _ = writeln!(self.out, "# HELP {name}{suffix} {help}\n# TYPE {name}{suffix} {kind}");
    }

    /// Things of one kind, which have the same metrics.
    pub fn write<'t, T>(
        &mut self,
        things: &'t [T],
        labels: impl Fn(&'t T) -> Labels<'t>,
        metrics: impl Fn(&'t T) -> Vec<Metric<'t>>,
    ) {
        let all: Vec<_> = things.iter().map(|thing| (labels(thing), metrics(thing))).collect();
        for (no, (about, _)) in all.first().iter().flat_map(|(_, metrics)| metrics).enumerate() {
            self.family(about);
            for (labels, metrics) in &all {
                for (more, value) in &metrics[no].1 {
                    self.sample(&[labels, more.as_slice()].concat(), *value);
                }
            }
        }
    }

    pub fn single(&mut self, about: &'static str, value: f64) {
        self.family(about);
        self.sample(&[], value);
    }

    /// A sample of the family, a counter's or a gauge's.
    pub fn sample(&mut self, labels: &[(&str, &str)], value: f64) {
        self.line(self.suffix, labels, value);
    }

    /// A sample of a summary: how many there are, and their sum.
    pub fn sum(&mut self, labels: &[(&str, &str)], count: u64, sum: f64) {
        self.line("_sum", labels, sum);
        self.line("_count", labels, count as f64);
    }

    /// A sample of a histogram: how many lie between each bound and the one before, and their sum.
    pub fn histogram(
        &mut self,
        labels: &[(&str, &str)],
        buckets: impl Iterator<Item = (f64, u64)>,
        sum: f64,
    ) {
        let mut up_to = 0;
        for (bound, count) in buckets {
            up_to += count;
            let bound = if bound.is_finite() { bound.to_string() } else { "+Inf".to_string() };
            self.line("_bucket", &[labels, &[("le", &bound)]].concat(), up_to as f64);
        }
        self.sum(labels, up_to, sum);
    }

    fn line(&mut self, suffix: &str, labels: &[(&str, &str)], value: f64) {
        self.out.extend([self.family, suffix]);
        let mut open = '{';
        for (name, value) in labels {
            self.out.push(open);
            open = ',';
            self.out.extend([*name, "=\""]);
            push_label(&mut self.out, value);
            self.out.push('"');
        }
        if open == ',' {
            self.out.push('}');
        }
        let _ = writeln!(self.out, " {value}");
    }

    pub fn finish(self) -> String {
        self.out
    }
}

pub fn one(value: Option<f64>) -> Samples<'static> {
    value.map(|value| (None, value)).into_iter().collect()
}

fn push_label(out: &mut String, value: &str) {
    for char in value.chars() {
        match char {
            '\\' => out.push_str("\\\\"),
            '"' => out.push_str("\\\""),
            '\n' => out.push_str("\\n"),
            // A carriage return would end the line for some readers.
            char if char.is_control() => out.push('\u{fffd}'),
            char => out.push(char),
        }
    }
}

pub fn seconds(us: u64) -> f64 {
    us as f64 / 1e6
}

#[cfg(test)]
mod tests;
