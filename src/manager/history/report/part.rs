//! Divides a target's figures among the groups that it belonged to, so that a device that moved is
//! charged to each customer for its time there.

use std::collections::HashMap;

use super::account::Accountant;
use super::ledger::TimeTotals;
use super::{Report, ReportStats, TargetReport, statistics};
use crate::base::sort::CompactSort;
use crate::fleet::{CatalogueTarget, Fleet, Selection};
use crate::manager::history::window::Outage;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{Goal, Name, TargetGoal, Wall};

/// A target's figures for the time in which it belonged to one group, or to none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TargetPart {
    pub group: Option<Name>,
    pub tags: Vec<Name>,
    pub existed: Spans,
    pub stats: ReportStats,
    /// The goal that counts for the period, or `None` if the target has none or is exempt.
    pub goal: Option<Goal>,
    /// Whether an agent may still deliver results for this part.
    pub is_pending: bool,
    /// The part of the unobserved time whose results are lost for good.
    pub lost_ms: u64,
    /// Whether the target is still in this group, and has `alerts=false`.
    pub may_be_off: bool,
    /// Whether text and HTML show its downtime as time off, which is in no list and no total.
    pub is_shown_as_off: bool,
}

/// A part together with its target: one row of a table.
#[derive(Clone, Copy)]
pub struct Row<'r> {
    pub target: &'r TargetReport,
    pub part: &'r TargetPart,
}

/// The share of an outage that falls to one group.
pub struct OutagePart<'r> {
    pub outage: &'r Outage,
    pub row: Row<'r>,
    pub from: Wall,
    /// `None` if the outage was ongoing at the end of the period.
    pub until: Option<Wall>,
    pub ms: u64,
}

/// Returns the parts of `target`. There is at least one, and the last is in `target.group`.
pub(super) fn split(
    accountant: &Accountant<'_>,
    known: &CatalogueTarget,
    target: &TargetReport,
) -> Vec<TargetPart> {
    let mut groups = Vec::new();
    for (span, group) in known.groups() {
        let is_former = group != target.group.as_ref() && !groups.contains(&group);
        if is_former && target.existed.overlaps(span) {
            groups.push(group);
        }
    }
    groups.push(target.group.as_ref());

    let history = accountant.history;
    let catalogue = &history.scope.catalogue;
    let window = history.scope.window;
    let mut parts = Vec::new();
    for &group in &groups {
        let (existed, stats) = if groups.len() == 1 {
            (target.existed.clone(), target.all.clone())
        } else {
            let selection = Selection::default().within(group);
            let existed = history.existed(&target.label, &selection);
            let (mut stats, _) = statistics(history, &target.label, &selection);
            accountant.add_time(&mut stats, target, &existed);
            (existed, stats)
        };
        parts.push(TargetPart {
            is_pending: !accountant.pending_agents(&target.label, &existed).is_empty(),
            lost_ms: accountant.lost_ms(target, &existed),
            group: group.cloned(),
            may_be_off: false,
            is_shown_as_off: false,
            tags: known.tags_in(group, window.until.max(catalogue.started())).to_vec(),
            existed,
            stats,
            goal: match catalogue.goal(known, group, window.from) {
                Some(TargetGoal::Own(goal)) => Some(goal),
                Some(TargetGoal::Exempt) | None => None,
            },
        });
    }
    parts
}

/// Marks the parts of the targets that may be off. That setting has no history, so the current one counts.
pub(super) fn mark_optional(targets: &mut [TargetReport], fleet: &Fleet) {
    let optional = fleet.targets.iter().filter(|target| target.has_alerts_off);
    let groups: HashMap<_, _> = optional.map(|target| target.name_and_group()).collect();
    for target in targets.iter_mut() {
        for part in &mut target.parts {
            part.may_be_off = groups.get(&target.label) == Some(&part.group.as_ref());
        }
    }
    // A report on such targets alone was requested to see when they were off.
    let has_required = targets.iter().flat_map(|it| &it.parts).any(|part| !part.may_be_off);
    for part in targets.iter_mut().flat_map(|target| &mut target.parts) {
        part.is_shown_as_off = has_required && part.may_be_off && part.goal.is_none();
    }
}

/// Returns those of `rows` that count towards the total of a group, a site or a tag.
pub fn counted_rows<'r>(rows: &[Row<'r>]) -> Vec<Row<'r>> {
    rows.iter().copied().filter(|row| !row.part.is_shown_as_off).collect()
}

pub fn sum_of(rows: &[Row<'_>]) -> ReportStats {
    let mut total = ReportStats::default();
    for row in rows {
        total.merge(&row.part.stats);
    }
    total
}

impl TargetReport {
    pub fn rows(&self) -> impl DoubleEndedIterator<Item = Row<'_>> {
        self.parts.iter().map(move |part| Row { target: self, part })
    }

    /// Returns whether the target changed its group during the period.
    pub fn has_moved(&self) -> bool {
        self.parts.len() > 1
    }

    /// Divides an `outage` among the target's parts. `end` is the end of the report's period.
    fn split_outage<'r>(&'r self, outage: &'r Outage, end: Wall) -> Vec<OutagePart<'r>> {
        let Outage { from, until, ms, .. } = *outage;
        if let [part] = &self.parts[..] {
            return vec![OutagePart { outage, row: Row { target: self, part }, from, until, ms }];
        }
        let whole = Span { from, until: until.unwrap_or(end) };
        let mut parts = Vec::new();
        for row in self.rows() {
            for span in row.part.existed.within(whole) {
                let ms = row.totals(span).down_ms;
                let until = if span.until == whole.until { until } else { Some(span.until) };
                if ms > 0 {
                    parts.push(OutagePart { outage, row, from: span.from, until, ms });
                }
            }
        }
        parts.compact_sort_by_key(|part| part.from);
        parts
    }
}

impl Row<'_> {
    /// Returns how the row's time within `period` was spent.
    pub fn totals(self, period: Span) -> TimeTotals {
        self.target.ledger.totals(self.part.existed.within(period))
    }
}

impl Report {
    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        self.targets.iter().flat_map(TargetReport::rows)
    }

    /// Returns the rows of the targets that must be on, unless those are all or none.
    pub fn required_rows(&self) -> Option<Vec<Row<'_>>> {
        let rows = Vec::from_iter(self.rows().filter(|row| !row.part.may_be_off));
        (1..self.rows().count()).contains(&rows.len()).then_some(rows)
    }

    /// Lists the targets that may be off.
    pub fn list_optional(&self) -> String {
        let rows = self.rows().filter(|row| row.part.may_be_off);
        self.list_targets(rows.map(|row| row.target.name.as_str()))
    }

    /// Returns the parts of each outage, in the order of [`Report::outages`]. An outage has several
    /// if its target moved while it was down, and then the oldest comes first.
    pub fn outage_parts(&self) -> Vec<Vec<OutagePart<'_>>> {
        let targets: HashMap<&Name, &TargetReport> =
            self.targets.iter().map(|target| (&target.name, target)).collect();
        let outages = self.outages.iter();
        outages.map(|outage| targets[&outage.target].split_outage(outage, self.until)).collect()
    }
}
