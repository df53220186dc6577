//! Computes a report's details from the history: why a target's state was unknown at times, partial
//! outages, maintenance, and the agents whose results are missing.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::comments::Comments;
use super::ledger::{Explanation, LISTED_MIN_MS, Ledger, UnobservedCause};
use super::{Replayed, ReportStats, TargetReport};
use crate::base::sort::CompactSort;
use crate::fleet::{MaintenancePeriod, Selection};
use crate::manager::evaluate::downtime::STARTS_WITHIN;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::lost_target::whole_failures;
use crate::manager::evaluate::row::stale_after;
use crate::manager::evaluate::site::{SIGNIFICANT, SiteCause, SiteTimeline};
use crate::manager::evaluate::timeline::{StateChange, periods_in};
use crate::manager::history::scope::Scope;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{Failure, Name, Wall};

/// The maximum expected delay before a probe's result is recorded. An agent's results for a period
/// are considered complete once it has delivered a record dated at least this long after the
/// period's end.
pub(super) const STORED_WITHIN: Duration = Duration::from_mins(2);

/// An agent that may still deliver results for the report's period.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PendingAgent {
    pub name: Name,
    /// The time up to which the agent has delivered its records, or `None` if none of its records
    /// were found in the files read for this report.
    pub delivered_until: Option<Wall>,
}

/// One agent's failure to reach a target whose overall state was up for some of that time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartialOutage {
    pub target: Name,
    pub agent: Name,
    pub span: Span,
    /// The cause of the outage, if known. Its text is untrusted and not escaped.
    pub cause: Option<Failure>,
}

/// One occurrence of a maintenance window.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MaintenanceEntry {
    pub span: Span,
    pub exclude: bool,
    /// When the maintenance window was added to the fleet file, if it was added retroactively.
    /// `None` if it was already in the file when this occurrence of the window began.
    pub entered_afterwards: Option<Wall>,
    /// The window's title, which customers may read. It must be escaped before it is displayed.
    pub title: Option<String>,
    /// The maintenance window's comment, as plain text. It must be escaped before it is displayed.
    pub comment: Option<String>,
    /// The targets in the report that this maintenance window applies to.
    pub targets: Vec<Name>,
    /// The downtime during this maintenance window, summed over `targets`.
    pub down_ms: u64,
}

/// Computes the details of a report for the selected targets and period. Each target is identified
/// by a name that is unique among all current and former targets.
pub(super) struct Accountant<'w> {
    pub history: &'w Replayed,
    pub selection: &'w Selection,
    /// The availability timeline of each agent's location, keyed by agent name.
    sites: BTreeMap<&'w Name, SiteTimeline>,
    comments: Comments<'w>,
}

impl<'w> Accountant<'w> {
    pub fn new(history: &'w Replayed, selection: &'w Selection) -> Accountant<'w> {
        let mut sites = BTreeMap::new();
        for target in history.scope.targets.keys() {
            for agent in history.agents_of(target) {
                sites.entry(agent).or_insert_with(|| history.site(agent, history.scope.read.until));
            }
        }
        let comments = Comments::new(&history.fleet);
        Accountant { history, selection, sites, comments }
    }

    /// Divides the time in which a target existed (the `existed` periods) into up, down, excluded
    /// and unobserved time.
    pub fn ledger(&self, target: &Name, existed: &Spans) -> Ledger {
        let excluded = &self.history.scope.targets[target].excluded;
        let changes = self.changes(target, None);
        Ledger::new(existed, excluded, &changes, &self.explanations(target, existed))
    }

    /// Adds a target's up, down, excluded and unobserved time within `periods` to `stats`.
    pub fn add_time(&self, stats: &mut ReportStats, target: &TargetReport, periods: &Spans) {
        stats.time.merge(&target.ledger.totals(periods.iter()));

        // Compute how much time was excluded from the uptime calculation after the fact, by
        // maintenance windows that were added to the fleet file later.
        let scoped = &self.history.scope.targets[&target.label];
        let excluding = scoped.maintenance.iter().filter(|period| period.window.exclude);
        let excluded_in_advance =
            excluding.filter_map(|period| period.span.overlap(Span::starting_at(period.entered)));
        let in_advance = Spans::from_iter(excluded_in_advance);
        let excluded_afterwards = scoped.excluded.intersection(periods).without(&in_advance);
        stats.excluded_afterwards_ms += excluded_afterwards.total_ms();
    }

    /// Returns one entry for each occurrence of a maintenance window that applied to a target.
    pub fn maintenance(&self, target: &TargetReport) -> Vec<MaintenanceEntry> {
        let down = periods_in(&self.changes(&target.label, None), &[State::Down]);
        let mut entries = Vec::new();
        let periods = &self.history.scope.targets[&target.label].maintenance;
        for (period, added) in added_parts(periods) {
            for span in target.existed.within(added) {
                entries.push(MaintenanceEntry {
                    span,
                    exclude: period.window.exclude,
                    entered_afterwards: Some(period.entered).filter(|entered| *entered > span.from),
                    title: period.window.title.clone(),
                    comment: self.comments.find(&period.window, target),
                    targets: vec![target.name.clone()],
                    down_ms: down.overlap_ms(span.from, span.until),
                });
            }
        }
        entries
    }

    fn changes(&self, target: &Name, agent: Option<&Name>) -> Cow<'w, [StateChange]> {
        self.history.changes(target, agent, self.history.scope.window.from, self.selection)
    }

    /// Returns the possible reasons why a target's state was unknown at times, the most certain
    /// first.
    fn explanations(&self, target: &Name, existed: &Spans) -> Vec<Explanation> {
        let network_outages = self.site_outages(target, &[SiteCause::Lan, SiteCause::Line]);
        let outages_by_cause = [
            (UnobservedCause::Host, self.site_outages(target, &[SiteCause::Host])),
            (UnobservedCause::Agent, self.site_outages(target, &[SiteCause::Agent])),
            (UnobservedCause::Line, network_outages),
        ];
        let unexplained_outages = self.site_outages(target, &[SiteCause::Unknown]);
        let stopped = self.stopped_periods(target);

        let mut explanations =
            vec![explanation(UnobservedCause::Paused, self.history.paused(target), None)];
        for (cause, periods) in &outages_by_cause {
            explanations.push(explanation(*cause, periods.clone(), None));
        }
        let Scope { catalogue, window, .. } = &self.history.scope;
        let margin = self.margin(target);
        let undelivered = self.undelivered(target, existed);
        let unknown = Some(State::Unknown);
        let stale = Some(State::Stale);
        if catalogue.predates_terms(window.until) {
            // A period that ended under 0.3.0 keeps the causes that this release gave it.
            let pending = widened(&undelivered, margin);
            explanations.push(explanation(UnobservedCause::Pending, pending, None));
        } else if catalogue.get(target).is_some_and(|known| !known.used_network_at(window.until)) {
            // A heartbeat's state is unknown while it waits for a check-in, whatever happens next.
            let always = Spans::new(vec![Span::ALL]);
            explanations.push(explanation(UnobservedCause::Uncheckable, always, unknown));
        }
        let unexplained_while_running = unexplained_outages.clone().without(&stopped);
        explanations.extend([
            explanation(UnobservedCause::History, self.missing_history(target), None),
            explanation(UnobservedCause::Lost, self.never_delivered(target, existed), None),
            explanation(UnobservedCause::Pending, self.with_gaps(target, undelivered), None),
            // During an outage of unknown cause at the agent's location, a running agent reports
            // inconclusive results because it suspects its own network. Attribute that unobserved
            // time to the agent's internet connection (`UnobservedCause::Line`).
            explanation(UnobservedCause::Line, unexplained_while_running, unknown),
        ]);
        // Extend each outage at the agent's location by a margin. An outage leaves a gap in the
        // target's results that is longer than the outage itself, because the gap runs from the
        // last probe before it to the first probe after it.
        for (cause, periods) in &outages_by_cause {
            explanations.push(explanation(*cause, widened(periods, margin), None));
        }
        // A target behind the line stays excused while it returns.
        let cuts = self.site_outages(target, &[SiteCause::Line, SiteCause::Lan, SiteCause::Host]);
        let returning = cuts
            .iter()
            .map(|span| Span { until: span.until.after(STARTS_WITHIN + margin), ..span });
        explanations.extend([
            explanation(UnobservedCause::Agent, stopped.clone(), None),
            explanation(UnobservedCause::Line, Spans::from_iter(returning), unknown),
            explanation(UnobservedCause::Agent, widened(&unexplained_outages, margin), stale),
            explanation(UnobservedCause::Agent, widened(&stopped, margin), Some(State::Stale)),
        ]);
        explanations
    }

    /// Returns the time tolerance for matching a target's results to other events, such as an
    /// outage at the agent's location. The tolerance is how long the target can go without a new
    /// result before its state is considered out of date (stale).
    fn margin(&self, target: &Name) -> Duration {
        let Span { from, until } = self.history.scope.window;
        let rules = self.history.scope.catalogue.get(target).map(|known| &known.rules);
        let interval = rules.map(|rules| rules.at(from).interval.max(rules.at(until).interval));
        stale_after(interval.unwrap_or_default())
    }

    /// Returns the periods in which any of the target's agents had a site outage with one of the
    /// given `causes`. Only periods in which that agent was expected to probe the target are
    /// included.
    fn site_outages(&self, target: &Name, causes: &[SiteCause]) -> Spans {
        let mut periods = Vec::new();
        for agent in self.history.agents_of(target) {
            let outages = self.sites[agent].outages.iter();
            let outages = outages.filter(|outage| causes.contains(&outage.cause));
            let outages = Spans::from_iter(outages.map(|outage| outage.span()));
            periods.extend(outages.intersection(&self.history.expected_from(target, agent)).iter());
        }
        Spans::new(periods)
    }

    /// Returns the periods in which the target had agents, but none of them was running.
    fn stopped_periods(&self, target: &Name) -> Spans {
        let mut assigned = Vec::new();
        let mut running = Vec::new();
        for agent in self.history.agents_of(target) {
            let periods = self.history.expected_from(target, agent);
            let site_running = Spans::new(self.sites[agent].running.clone());
            running.extend(site_running.intersection(&periods).iter());
            assigned.extend(periods.iter());
        }
        Spans::new(assigned).without(&Spans::new(running))
    }

    /// Extends periods in which an agent's records are missing to the gaps that they leave in the
    /// target's results, which last until its next probe. Time that has a result, or that belongs to
    /// another gap, keeps its own cause.
    fn with_gaps(&self, target: &Name, missing: Spans) -> Spans {
        if missing.is_empty() {
            return missing;
        }
        let states = [State::Up, State::Slow, State::Down, State::Unreachable, State::Unknown];
        // A timeline is also unknown before its first result.
        let changes = self.changes(target, None);
        let first = changes.iter().take_while(|(_, state)| *state == State::Unknown).count();
        let with_results = periods_in(&changes[first..], &states);
        let mut gaps = Vec::from(with_results.complement());
        gaps.retain(|gap| missing.overlaps(*gap));
        let extended = widened(&missing, self.margin(target)).intersection(&Spans::new(gaps));
        Spans::from_iter(missing.iter().chain(extended.iter()))
    }

    /// Returns the gaps that the `missing` records of each agent leave in the target's results, while
    /// that agent was to probe it.
    fn periods_of_agents(&self, target: &Name, missing: impl Fn(&Name) -> Vec<Span>) -> Spans {
        let mut union = Vec::new();
        for agent in self.history.agents_of(target) {
            let periods = self.with_gaps(target, Spans::new(missing(agent)));
            if !periods.is_empty() {
                let expected = self.history.expected_from(target, agent);
                union.extend(periods.intersection(&expected).iter());
            }
        }
        Spans::new(union)
    }

    /// Returns the periods whose records were deleted by the manager or lost by an agent.
    fn missing_history(&self, target: &Name) -> Spans {
        self.periods_of_agents(target, |agent| {
            let mut periods = self.history.lost_records(agent);
            periods.extend(self.history.deleted_time(agent).iter());
            periods
        })
    }

    /// Returns the periods whose results can't arrive any more, because the agent's machine was
    /// replaced or the agent was removed first.
    fn never_delivered(&self, target: &Name, existed: &Spans) -> Spans {
        self.periods_of_agents(target, |agent| {
            let mut periods = self.history.handovers(agent);
            let is_removed = self.history.fleet.agent(agent).is_none();
            if is_removed && !self.has_delivered(target, agent, existed) {
                let from = self.delivered_until(agent).unwrap_or_default();
                periods.push(Span::starting_at(from));
            }
            periods
        })
    }

    /// Returns for how long the target is unobserved within `periods` because results were lost, or
    /// zero if that is too short to mention.
    pub fn lost_ms(&self, target: &TargetReport, periods: &Spans) -> u64 {
        use UnobservedCause::{Dependency, Paused, Uncheckable};

        let label = &target.label;
        let unobserved = target.ledger.unobserved();
        let unexplained =
            unobserved.filter(|(_, cause)| !matches!(cause, Dependency | Paused | Uncheckable));
        let unexplained = Spans::from_iter(unexplained.map(|(span, _)| span));
        if unexplained.is_empty() {
            return 0;
        }
        let mut lost = Vec::from(self.never_delivered(label, &target.existed));
        let dropped = |agent: &Name| dropped_records(self.history, agent, &self.sites[agent]);
        lost.extend(self.periods_of_agents(label, dropped).iter());
        // Deleted records are no loss where the target's state is still known.
        let saved = self.history.known_without_results(label);
        let deleted = |agent: &Name| Vec::from(self.history.deleted_time(agent));
        lost.extend(self.periods_of_agents(label, deleted).without(&saved).iter());

        let ms = Spans::new(lost).intersection(&unexplained).intersection(periods).total_ms();
        if ms < LISTED_MIN_MS { 0 } else { ms }
    }

    /// Returns the period for which the target's results are incomplete, because at least one of
    /// its agents has yet to deliver them.
    fn undelivered(&self, target: &Name, existed: &Spans) -> Spans {
        let pending = self.pending_agents(target, existed);
        let from = pending.iter().map(|agent| agent.delivered_until.unwrap_or_default()).min();
        let period = from.map(Span::starting_at);
        Spans::from_iter(period)
    }

    /// Returns the agents that may still deliver results for any of `targets`, sorted by name.
    pub fn all_pending_agents(&self, targets: &[TargetReport]) -> Vec<PendingAgent> {
        let pending =
            targets.iter().flat_map(|target| self.pending_agents(&target.label, &target.existed));
        BTreeSet::from_iter(pending).into_iter().collect()
    }

    /// Returns the agents that may still deliver results for the target within `periods`.
    pub fn pending_agents(&self, target: &Name, periods: &Spans) -> Vec<PendingAgent> {
        let mut pending = Vec::new();
        for agent in self.history.agents_of(target) {
            let is_in_fleet = self.history.fleet.agent(agent).is_some();
            if is_in_fleet && !self.has_delivered(target, agent, periods) {
                let delivered_until = self.delivered_until(agent);
                pending.push(PendingAgent { name: agent.clone(), delivered_until });
            }
        }
        pending
    }

    /// Returns the time of the agent's latest record. Records arrive in order, so it has delivered
    /// everything up to then.
    fn delivered_until(&self, agent: &Name) -> Option<Wall> {
        self.history.delivered_until(agent, &self.sites[agent])
    }

    /// Returns whether `agent` has delivered all of its results for the target within `periods`,
    /// which must lie within the report's period.
    fn has_delivered(&self, target: &Name, agent: &Name, periods: &Spans) -> bool {
        let assigned = self.history.expected_from(target, agent).intersection(periods);
        let Some(Span { until, .. }) = assigned.iter().next_back() else { return true };
        let delivered_until = self.delivered_until(agent);
        let last_probe = self.history.rows_of(target, agent).filter_map(|row| row.last_probe());
        last_probe.max() >= Some(until)
            || delivered_until >= Some(until.after(STORED_WITHIN))
            || (until < self.history.scope.window.until && delivered_until >= Some(until))
    }

    /// Returns the periods in which a target in `targets` was up overall, but down as seen by one
    /// of its agents. The oldest period comes first.
    pub fn all_partial_outages(&self, targets: &[TargetReport]) -> Vec<PartialOutage> {
        let mut outages = Vec::new();
        for target in targets {
            for (agent, _) in &target.agents {
                outages.extend(self.partial_outages(target, agent));
            }
        }
        outages.compact_sort_by_key(|outage| outage.span);
        outages
    }

    /// Returns the whole failures during which `agent` saw a target as down while its overall state
    /// was up. Maintenance periods that are excluded from reports don't count.
    fn partial_outages(&self, target: &TargetReport, agent: &Name) -> Vec<PartialOutage> {
        let label = &target.label;
        let row = self.changes(label, Some(agent));
        let failures = periods_in(&row, &[State::Down]);
        let changes = self.changes(label, None);
        let up = periods_in(&changes, &[State::Up, State::Slow]);
        let down = periods_in(&changes, &[State::Down]);
        let counted = target.existed.clone().without(&self.history.scope.targets[label].excluded);

        let mut parts = Vec::new();
        let known = self.history.scope.catalogue.get(label);
        for span in failures.intersection(&up).iter() {
            if known.is_some_and(|known| known.is_on_trial_at(span.from)) {
                continue;
            }
            // Skip this agent's failure if it is brief and comes directly before or after an
            // overall outage of the target. It only reflects that agents notice the start and the
            // end of an outage at slightly different times.
            let adjoins_outage =
                down.contains(span.until) || down.contains(span.from.offset_by(-1));
            if adjoins_outage && span.length() <= self.margin(label) {
                continue;
            }
            parts.extend(counted.within(span));
        }

        let mut outages = Vec::new();
        for span in whole_failures(&row, &parts).iter() {
            let causes = self.history.rows_of(label, agent).flat_map(|row| &row.causes);
            let cause = causes.filter(|(at, _)| *at <= span.from).max_by_key(|(at, _)| *at);
            for span in counted.within(span) {
                outages.push(PartialOutage {
                    target: target.name.clone(),
                    agent: agent.clone(),
                    span,
                    cause: cause.map(|(_, failure)| failure.clone()),
                });
            }
        }
        outages
    }
}

/// Returns the periods whose records `agent` lost, apart from the last few before its host went off,
/// which it had no time to sync.
pub(super) fn dropped_records(history: &Replayed, agent: &Name, site: &SiteTimeline) -> Vec<Span> {
    let mut dropped = history.lost_records(agent);
    dropped.retain(|lost| {
        !site.outages.iter().any(|outage| {
            outage.cause == SiteCause::Host
                && lost.contains(outage.from)
                && outage.from.since(lost.from) <= SIGNIFICANT
        })
    });
    dropped
}

/// Returns the part of each maintenance period that the report should list. The `periods` must be
/// in the order in which their windows were added.
///
/// Editing a maintenance window, for example to rename one of its targets, makes it look newly
/// added. The time before the edit would then be listed twice, the second time as retroactive
/// maintenance. To avoid that, the time before the edit is left out if earlier windows already cover
/// all of it.
fn added_parts(periods: &[MaintenancePeriod]) -> Vec<(&MaintenancePeriod, Span)> {
    let mut parts = Vec::new();
    // The time that earlier edits have covered without `exclude`, and with it.
    let mut covered = [Spans::default(), Spans::default()];
    for of_one_edit in periods.chunk_by(|a, b| a.entered == b.entered) {
        for period in of_one_edit {
            let retroactive = period.span.overlap(Span { until: period.entered, ..Span::ALL });
            let is_repeated = retroactive
                .is_some_and(|span| covered[usize::from(period.window.exclude)].covers(span));
            let from = if is_repeated { period.entered } else { period.span.from };
            parts.extend(period.span.overlap(Span::starting_at(from)).map(|span| (period, span)));
        }
        for period in of_one_edit {
            covered[usize::from(period.window.exclude)].insert(period.span);
        }
    }
    parts
}

fn explanation(cause: UnobservedCause, periods: Spans, state: Option<State>) -> Explanation {
    Explanation { cause, periods, state }
}

/// Extends each of the `periods` by `margin` at both ends.
fn widened(periods: &Spans, margin: Duration) -> Spans {
    let spans = periods
        .iter()
        .map(|span| Span { from: span.from.before(margin), until: span.until.after(margin) });
    Spans::from_iter(spans)
}

/// Merges the entries of different targets that describe the same occurrence of a maintenance
/// window, and sorts the result by time.
pub(super) fn merge_maintenance(mut entries: Vec<MaintenanceEntry>) -> Vec<MaintenanceEntry> {
    entries.compact_sort_by(|a, b| a.occurrence().cmp(&b.occurrence()));
    entries.dedup_by(|next, previous| {
        let is_same = next.occurrence() == previous.occurrence();
        // Count each target only once, even if two identical windows cover it.
        if is_same && previous.targets.last() != next.targets.last() {
            previous.targets.append(&mut next.targets);
            previous.down_ms += next.down_ms;
        }
        is_same
    });
    entries
}

impl MaintenanceEntry {
    /// Returns a sort key that orders entries by time, and is equal for all entries of the same
    /// occurrence of a maintenance window.
    fn occurrence(&self) -> impl Ord {
        (self.span, self.exclude, self.entered_afterwards, &self.title, &self.comment)
    }
}
