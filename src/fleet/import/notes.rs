//! Collects the input that an import did not use, or had to interpret.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::text::format_list;
use crate::config::quoted;

/// Maximum number of different columns, values or lines that each note names.
const NAMED_MAX: usize = 100;

// The subjects that several stages have in common.
pub(super) const LOW_NUMBERS: &str = "taken for TCP ports, although all are low (for a switch's sockets, use the heading Switch port)";
pub(super) const FURTHER_ADDRESSES: &str = "ignored, because their rows have another address";
pub(super) const PROSE: &str = "ignored lines";
pub(super) const UNUSED: &str = "ignored columns and keys";
// The columns that a row has skipped or used. Only those that no row has used are `UNUSED`.
pub(super) const SKIPPED: &str = "skipped";
pub(super) const USED: &str = "used";
// The hosts that only the manager is to probe, and the names that several devices may share. `add` acts
// on these instead of printing them.
pub(super) const LOCAL_HOSTS: &str = "local hosts";
pub(super) const SHARED_NAMES: &str = "shared names";

/// The texts that each note names, by its subject.
#[derive(Default)]
pub struct Notes(BTreeMap<&'static str, BTreeSet<String>>);

impl Notes {
    pub(super) fn add(&mut self, subject: &'static str, text: &str) {
        self.0.entry(subject).or_default().insert(text.to_string());
    }

    pub(super) fn merge(&mut self, other: Notes) {
        for (subject, texts) in other.0 {
            self.0.entry(subject).or_default().extend(texts);
        }
    }

    /// Removes a subject, and returns its texts.
    pub(super) fn take(&mut self, subject: &str) -> BTreeSet<String> {
        self.0.remove(subject).unwrap_or_default()
    }

    /// Returns a line for each subject.
    pub fn into_lines(mut self) -> Vec<String> {
        let used = self.take(USED);
        for heading in self.take(SKIPPED).difference(&used) {
            self.add(UNUSED, heading);
        }
        let mut lines = Vec::new();
        for (subject, texts) in self.0 {
            let texts = texts.iter().map(|text| quoted(text));
            lines.push(format!("{subject}: {}", format_list(texts, NAMED_MAX)));
        }
        lines
    }
}
