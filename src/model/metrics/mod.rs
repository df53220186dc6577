//! Prometheus metrics: a writer for text format 0.0.4, and the counters kept for each pair of
//! target and agent.
//!
//! Each metric family is written once, with all its samples together. Names follow
//! <https://prometheus.io/docs/practices/naming/>: they use base units, and counters end in
//! `_total`.

mod counters;

use std::fmt::Write;

pub use counters::CERT_EXPIRY_HEADER;
pub use counters::{PHASES, Tally, tls_metrics, write_rows};

/// The `Content-Type` of the text format.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

pub type Labels<'a> = Vec<(&'static str, &'a str)>;

/// The values of one metric, each with an optional extra label that distinguishes it.
pub type Samples<'a> = Vec<(Option<(&'static str, &'a str)>, f64)>;

/// The header of a metric family (see [`Exposition::family`]), and the samples that one item, such
/// as a target, contributes to that family.
pub type Metric<'a> = (&'static str, Samples<'a>);

/// A writer for the Prometheus text format.
#[derive(Debug, Default)]
pub struct Exposition {
    out: String,
    family: &'static str,
    /// The suffix of the current family's sample names: `_total` for a counter.
    suffix: &'static str,
}

impl Exposition {
    /// Starts a metric family. `header` holds the name, type and help text, separated by spaces, as
    /// in `up gauge Whether the target is up.` A counter's name is given without `_total`.
    pub fn family(&mut self, header: &'static str) {
        let (name, rest) = header.split_once(' ').unwrap_or((header, ""));
        let (kind, help) = rest.split_once(' ').unwrap_or((rest, ""));
        let suffix = if kind == "counter" { "_total" } else { "" };
        self.family = name;
        self.suffix = suffix;
        let _ = writeln!(self.out, "# HELP {name}{suffix} {help}\n# TYPE {name}{suffix} {kind}");
    }

    /// Writes the metrics of several items, grouped by family. `metrics` must return the same
    /// families in the same order for every item.
    pub fn write<'t, T>(
        &mut self,
        items: &'t [T],
        labels: impl Fn(&'t T) -> Labels<'t>,
        metrics: impl Fn(&'t T) -> Vec<Metric<'t>>,
    ) {
        // Writing each family separately avoids holding the values of all items at once.
        let mut families: Vec<Exposition> = Vec::new();
        for item in items {
            let labels = labels(item);
            for (index, (header, samples)) in metrics(item).into_iter().enumerate() {
                if index == families.len() {
                    families.push(Exposition::default());
                    families[index].family(header);
                }
                for (extra_label, value) in samples {
                    families[index].sample(&[&labels, extra_label.as_slice()].concat(), value);
                }
            }
        }
        for Exposition { out, family, suffix } in families {
            self.out += &out;
            self.family = family;
            self.suffix = suffix;
        }
    }

    /// Writes a family with a single unlabelled sample.
    pub fn single(&mut self, header: &'static str, value: f64) {
        self.family(header);
        self.sample(&[], value);
    }

    /// Writes a sample of the current counter or gauge.
    pub fn sample(&mut self, labels: &[(&str, &str)], value: f64) {
        self.line(self.suffix, labels, value);
    }

    /// Writes the `_sum` and `_count` samples of the current metric, which is a summary or a
    /// histogram.
    pub fn sum(&mut self, labels: &[(&str, &str)], count: u64, sum: f64) {
        self.line("_sum", labels, sum);
        self.line("_count", labels, count as f64);
    }

    /// Writes a sample of the current histogram. `buckets` yields each upper bound with its
    /// non-cumulative count.
    pub fn histogram(
        &mut self,
        labels: &[(&str, &str)],
        buckets: impl Iterator<Item = (f64, u64)>,
        sum: f64,
    ) {
        let mut cumulative = 0;
        for (bound, count) in buckets {
            cumulative += count;
            let bound = if bound.is_finite() { bound.to_string() } else { "+Inf".to_string() };
            self.line("_bucket", &[labels, &[("le", &bound)]].concat(), cumulative as f64);
        }
        self.sum(labels, cumulative, sum);
    }

    fn line(&mut self, suffix: &str, labels: &[(&str, &str)], value: f64) {
        self.out.extend([self.family, suffix]);
        for (index, (name, value)) in labels.iter().enumerate() {
            self.out.push(if index == 0 { '{' } else { ',' });
            self.out.extend([*name, "=\""]);
            push_label(&mut self.out, value);
            self.out.push('"');
        }
        if !labels.is_empty() {
            self.out.push('}');
        }
        let _ = writeln!(self.out, " {value}");
    }

    pub fn finish(self) -> String {
        self.out
    }
}

/// Wraps `value` as a metric's only sample, without a label. Returns no samples for `None`.
pub fn one(value: Option<f64>) -> Samples<'static> {
    value.map(|value| (None, value)).into_iter().collect()
}

fn push_label(out: &mut String, value: &str) {
    for char in value.chars() {
        match char {
            '\\' => out.push_str("\\\\"),
            '"' => out.push_str("\\\""),
            '\n' => out.push_str("\\n"),
            // Replace other control characters, because some parsers treat a carriage return as the
            // end of the line.
            char if char.is_control() => out.push('\u{fffd}'),
            char => out.push(char),
        }
    }
}

/// Converts microseconds to seconds.
pub fn seconds(us: u64) -> f64 {
    us as f64 / 1e6
}

#[cfg(test)]
mod tests;
