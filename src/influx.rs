//! Exports: who gets results as they are stored, and the lines they get, in InfluxDB's line
//! protocol.
//!
//! Always: a line carries the time at which the probe began, by the record's own stamp, so
//! that a line which is sent twice says the same twice.

use std::fmt::Write;
use std::time::Duration;

use crate::model::{Name, Sample, Wall};
use crate::muted::{Pattern, means};
use crate::record::{Body, Record, phase_keys};
use crate::units::HttpUrl;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExportRule {
    pub comment: Option<String>,
    pub name: Name,
    pub url: HttpUrl,
    /// With the token for `Authorization: Token …`, as written.
    pub token_file: Option<String>,
    pub targets: Vec<Pattern>,
    /// How old results may be that a new export begins with; `None`: it begins now.
    pub since: Option<Duration>,
    pub timeout: Duration,
}

impl ExportRule {
    /// Appends the lines for what a record tells of; how many results that was. `manager_time`
    /// converts the agent's times, and `called` gives the name and group of now for a name of then.
    pub fn write(
        &self,
        out: &mut String,
        agent: &Name,
        record: &Record,
        manager_time: impl Fn(Wall) -> Wall,
        called: impl Fn(&Name, Wall) -> (Name, Option<Name>),
    ) -> u64 {
        // Names need no escaping: they have no comma, space, equals sign or backslash.
        let tags = |target: &Name| {
            let (target, group) = called(target, manager_time(record.at));
            let is_meant = means(&self.targets, (&target, group.as_ref()));
            let group = group.map_or(String::new(), |group| format!(",group={group}"));
            is_meant.then(|| format!("tcpmon,agent={agent},target={target}{group}"))
        };
        let mut count = 0;
        match &record.body {
            Body::Result(sample) => {
                let Some(tags) = tags(&sample.target) else { return 0 };
                write_line(out, &tags, manager_time(sample.at), sample.us, Some(sample));
                count += 1;
            }
            Body::Summary { of, .. } => {
                for (sums, tags) in of.iter().filter_map(|sums| Some((sums, tags(&sums.target)?))) {
                    for (at, us) in sums.results() {
                        write_line(out, &tags, manager_time(at), us, None);
                        count += 1;
                    }
                }
            }
            _ => {}
        }
        count
    }
}

/// Writes one result; without a sample it was answered, and no more is known.
fn write_line(out: &mut String, tags: &str, at: Wall, us: u64, sample: Option<&Sample>) {
    let failure = sample.and_then(|sample| sample.failure.as_ref());
    let _ = write!(out, "{tags} up={}i,us={us}i", u8::from(failure.is_none()));
    let parts = sample.iter().flat_map(|sample| phase_keys(&sample.phases));
    for (name, us) in parts.filter_map(|(name, us)| Some((name, us?))) {
        let _ = write!(out, ",{name}={us}i");
    }
    if let Some(failure) = failure {
        let _ = write!(out, ",why=\"{}\"", failure.why.as_str());
    }
    let _ = writeln!(out, " {}000000", at.0);
}

#[cfg(test)]
mod tests;
