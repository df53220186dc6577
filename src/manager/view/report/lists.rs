//! The lists of outages, maintenance and gaps, which the text and the HTML report both show.

use std::collections::{BTreeMap, HashMap};

use crate::manager::evaluate::site::{SiteCause, SiteOutage};
use crate::manager::history::report::Report;
use crate::manager::history::report::account::PartialOutage;
use crate::manager::history::report::ledger::LISTED_MIN_MS;
use crate::manager::history::report::ledger::UnobservedCause::Paused;
use crate::manager::history::window::Outage;
use crate::model::maintenance::Span;
use crate::model::{Failure, FailureDetail, Name, Wall};

/// Something that happened. Its texts are not escaped.
pub struct Entry<'r> {
    pub from: Wall,
    /// When it ended or, if it didn't end within the period, what became of it.
    pub until: Result<Wall, &'static str>,
    pub ms: u64,
    /// The names of the targets concerned.
    pub names: Vec<&'r str>,
    /// How the entry's own row shows them.
    pub targets: String,
    /// What happened. A summary counts the entries that have the same text.
    pub kind: String,
    /// What the entry's own row adds to `kind`.
    pub details: String,
    /// Whether the text report leaves the entry out, because it says next to nothing.
    pub is_minor: bool,
}

/// A shorter gap, such as the wait for a new target's first probe, is a minor entry.
const MAJOR_GAP_MS: u64 = 60_000;

impl<'r> Entry<'r> {
    fn new(span: Span, names: Vec<&'r str>, targets: String, kind: String) -> Entry<'r> {
        Entry {
            from: span.from,
            until: Ok(span.until),
            ms: span.length_ms(),
            names,
            targets,
            kind,
            details: String::new(),
            is_minor: false,
        }
    }
}

impl Report {
    /// Says what became of an incident that outlasted the period.
    pub(super) fn describe_no_end(&self) -> &'static str {
        if self.until < self.request.now { "continued into the next period" } else { "ongoing" }
    }

    pub fn outage_entries(&self) -> Vec<Entry<'_>> {
        let last_moment = Span { from: self.until.offset_by(-1), until: self.until };
        let power_cuts = self.sites.iter().map(|site| {
            let cuts = site.outages.iter().filter(|outage| outage.cause == SiteCause::Host);
            (&site.name, cuts.collect())
        });
        let power_cuts = power_cuts.collect();
        let mut entries = Vec::new();
        for part in self.outage_parts().into_iter().flatten() {
            if part.row.part.is_shown_as_off {
                continue;
            }
            let is_end_unknown = part.row.totals(last_moment).unobserved_ms > 0;
            let no_end = if is_end_unknown { "end not measured" } else { self.describe_no_end() };
            let span = Span { from: part.from, until: self.until };
            let cause = describe_failure(part.outage.cause.as_ref());
            let names = vec![part.row.target.name.as_str()];
            let mut entry = Entry::new(span, names, self.row_title(part.row), cause);
            if is_startup(part.outage, &power_cuts) {
                entry.details = ", while the site was starting up".to_string();
            }
            entries.push(Entry { until: part.until.ok_or(no_end), ms: part.ms, ..entry });
        }
        entries
    }

    pub(super) fn partial_outage_entries(&self) -> Vec<Entry<'_>> {
        let off = self.rows().filter(|row| row.part.is_shown_as_off);
        let off: HashMap<_, _> = off.map(|row| (&row.target.name, &row.part.existed)).collect();
        let mut entries = Vec::new();
        for PartialOutage { target, agent, span, cause } in &self.partial_outages {
            if off.get(target).is_some_and(|existed| existed.contains(span.from)) {
                continue;
            }
            let kind = format!("from {agent}: {}", describe_failure(cause.as_ref()));
            let title = self.title_of(target.as_str()).to_string();
            let mut entry = Entry::new(*span, vec![target.as_str()], title, kind);
            if span.until >= self.until {
                entry.until = Err(self.describe_no_end());
            }
            entries.push(entry);
        }
        entries
    }

    /// Returns the sentence that replaces an empty list of outages.
    pub(super) fn describe_no_outage(&self) -> &'static str {
        let was_any_off = !self.outages.is_empty();
        match (self.partial_outage_entries().is_empty(), was_any_off) {
            (true, false) => "No outage of a target was observed.",
            (true, true) => "No outage of a target that must be on was observed.",
            (false, false) => {
                "No target was down overall, but there were failures from some places."
            }
            (false, true) => {
                "No target that must be on was down overall, but there were failures from some places."
            }
        }
    }

    /// Returns the occurrences of maintenance windows, with their downtime in `format_length`.
    pub(super) fn maintenance_entries(&self, format_length: fn(u64) -> String) -> Vec<Entry<'_>> {
        let groups = self.groups_by_members();
        let mut entries = Vec::new();
        for window in &self.maintenance {
            let mut notes: Vec<String> =
                window.title.iter().chain(&window.comment).cloned().collect();
            notes.push(
                if window.exclude { "excluded from the uptime" } else { "not excluded" }.into(),
            );
            if let Some(entered) = window.entered_afterwards {
                let entered = self.local(entered).date_and_minute();
                notes.push(format!("entered afterwards, on {entered}"));
            }
            let down = if window.down_ms > 0 { format_length(window.down_ms) } else { "no".into() };
            let names: Vec<&str> = window.targets.iter().map(Name::as_str).collect();
            let targets = self.list_among(&groups, &names);
            entries.push(Entry {
                details: format!("; {down} downtime"),
                is_minor: !window.exclude && window.down_ms == 0,
                ..Entry::new(window.span, names, targets, notes.join("; "))
            });
        }
        entries
    }

    /// Returns the periods in which a target's state was unknown. Overlapping periods are merged if
    /// they have the same cause and their targets are in the same group. Pauses must be identical,
    /// because each target has its own.
    pub fn gap_entries(&self) -> Vec<Entry<'_>> {
        let mut by_group_and_cause: BTreeMap<_, Vec<(Span, Vec<&str>)>> = BTreeMap::new();
        for target in &self.targets {
            // Skip short periods before overlapping ones are merged. Otherwise, a target that was
            // unobserved only briefly would be listed as part of another target's long period.
            let gaps = target.ledger.unobserved();
            for (span, cause) in gaps.filter(|(span, _)| span.length_ms() >= LISTED_MIN_MS) {
                let gaps = by_group_and_cause.entry((&target.group, cause)).or_default();
                gaps.push((span, vec![target.name.as_str()]));
            }
        }

        let groups = self.groups_by_members();
        let mut entries = Vec::new();
        for ((_, cause), mut gaps) in by_group_and_cause {
            gaps.sort_unstable();
            gaps.dedup_by(|(next, more), (span, names)| {
                let is_same = if cause == Paused { next == span } else { next.from < span.until };
                if is_same {
                    span.until = span.until.max(next.until);
                    names.append(more);
                }
                is_same
            });
            for (span, mut names) in gaps {
                names.sort_unstable();
                names.dedup();
                let targets = self.list_among(&groups, &names);
                let entry = Entry::new(span, names, targets, cause.description().to_string());
                entries.push(Entry { is_minor: entry.ms < MAJOR_GAP_MS, ..entry });
            }
        }
        entries
    }
}

fn describe_failure(failure: Option<&Failure>) -> String {
    failure.map_or("cause not recorded".to_string(), |failure| {
        FailureDetail::without_destination(&failure.text)
    })
}

/// Returns whether a target's `outage` was only its start after one of the `power_cuts` of its site.
fn is_startup(outage: &Outage, power_cuts: &BTreeMap<&Name, Vec<&SiteOutage>>) -> bool {
    let cuts = match &outage.agents[..] {
        [agent] => power_cuts.get(agent),
        // A customer's report doesn't name the agents.
        [] if power_cuts.len() == 1 => power_cuts.values().next(),
        _ => None,
    };
    let span = Span { from: outage.from, until: outage.until.unwrap_or(Wall::LAST) };
    cuts.into_iter().flatten().any(|cut| cut.is_followed_by_startup(span))
}
