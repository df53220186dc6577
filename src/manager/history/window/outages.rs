//! The outages of targets, with their causes and the agents that saw them.

use std::borrow::Cow;
use std::cmp::Reverse;

use super::HistoryWindow;
use crate::base::json::Object;
use crate::base::sort::CompactSort;
use crate::fleet::Selection;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::site::trace_during;
use crate::manager::evaluate::timeline::{periods_in, restrict};
use crate::manager::history::sites::write_trace;
use crate::manager::history::uptime::{DownSpan, Uptime};
use crate::model::line::Hop;
use crate::model::maintenance::Span;
use crate::model::stats::{ResultAccumulator, Spans};
use crate::model::wording::Reason;
use crate::model::{Failure, Name, Wall};

/// The maximum number of outages that pages and the API list. The oldest ones are dropped.
pub const OUTAGES_MAX: usize = 1_000;

/// An outage of a target, with its cause and the agents that observed it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outage {
    pub target: Name,
    /// The start of the outage, clamped to the start of the window.
    pub from: Wall,
    /// When the outage ended, either with a successful probe or with the target's removal. `None`
    /// if the outage is ongoing.
    pub until: Option<Wall>,
    /// The observed downtime in milliseconds.
    pub ms: u64,
    /// How many milliseconds of the outage are no downtime, because a dependency was down too.
    pub unreachable_ms: u64,
    /// How many milliseconds of the outage are no downtime, because there were no results.
    pub unmeasured_ms: u64,
    /// The failure that started the outage, if known. Its text is untrusted and not escaped.
    pub cause: Option<Failure>,
    /// The agents that saw the target down, sorted by name.
    pub agents: Vec<Name>,
    /// The path that each agent traced to the target. Read it through [`Outage::trace`].
    pub traces: Vec<(Name, Vec<Hop>)>,
}

impl Outage {
    /// Returns the outage under the name `target`, without its cause and its agents.
    pub fn anonymous(&self, target: &Name) -> Outage {
        let target = target.clone();
        Outage { target, cause: None, agents: Vec::new(), traces: Vec::new(), ..*self }
    }

    /// Returns the hops that replied on the way to the target, or none if it wasn't traced.
    ///
    /// A trace reveals where its agent is, so it is hidden if that agent is removed from `agents`.
    pub fn trace(&self) -> &[Hop] {
        let visible = self.traces.iter().find(|(agent, _)| self.agents.contains(agent));
        visible.map_or(&[], |(_, hops)| hops)
    }

    /// Writes the outage's JSON fields that appear both in reports and in the HTTP API.
    pub fn write(&self, o: &mut Object<'_>) {
        let cause = self.cause.as_ref();
        o.field("target", &self.target)
            .field("from", &self.from)
            .or_null("until", self.until)
            .field("duration_ms", &self.ms)
            .or_null("why", cause.map(|cause| cause.why))
            .str("cause", cause.map_or("", |cause| &cause.text))
            .field("agents", &self.agents);
        write_trace(o, self.trace());
    }
}

impl<C: ResultAccumulator> HistoryWindow<C> {
    /// Returns all of a target's outages as measured by `agent`. This includes outages caused by a
    /// failure of the agent's internet connection or of one of the target's dependencies.
    pub fn measured_outages(
        &self,
        target: &Name,
        agent: &Name,
        selection: &Selection,
    ) -> Vec<DownSpan> {
        let Some(row) = self.row_no(target, agent) else { return Vec::new() };
        let changes = Cow::Borrowed(&self.timelines.measured[row].changes[..]);
        let changes = restrict(changes, &self.selected_spans(target, selection));
        Uptime::new(self.scope.window, &self.scope.targets[target].excluded, &changes).outages
    }

    /// Returns up to [`OUTAGES_MAX`] outages that reach into `window`, newest first. One that began
    /// earlier keeps its start and length.
    pub fn whole_outages(
        &self,
        window: Span,
        selection: &Selection,
        is_shown: impl Fn(&Name) -> bool,
    ) -> Vec<Outage> {
        let reaches_window = |until: Option<Wall>| until.is_none_or(|until| until > window.from);
        let always = Span { from: Wall(0), ..window };
        let mut outages =
            self.newest_outages(OUTAGES_MAX, always, selection, &is_shown, &|it, _| {
                reaches_window(it.until)
            });
        // A pause or a removal ends an outage too.
        outages.retain(|outage| reaches_window(outage.until));
        outages
    }

    /// Returns up to `limit` outages within `window` that `is_listed` accepts, newest first. Only
    /// targets that are in `selection` and accepted by `is_shown` are included.
    pub fn newest_outages(
        &self,
        limit: usize,
        window: Span,
        selection: &Selection,
        is_shown: &dyn Fn(&Name) -> bool,
        is_listed: &dyn Fn(&DownSpan, &Name) -> bool,
    ) -> Vec<Outage> {
        let mut down_spans: Vec<(DownSpan, &Name)> = Vec::new();
        for name in self.scope.targets.keys().filter(|name| is_shown(name)) {
            let outages = self.uptime(name, None, window, selection).outages;
            down_spans.extend(outages.into_iter().map(|outage| (outage, name)));
        }
        down_spans.retain(|(outage, target)| is_listed(outage, target));
        down_spans.compact_sort_by_key(|(outage, target)| (Reverse(outage.from), *target));
        down_spans.truncate(limit);
        let describe = |(outage, target)| self.describe_outage(outage, target, window, selection);
        down_spans.into_iter().map(describe).collect()
    }

    /// Returns the time from which the timelines of the selected targets are complete, if one of
    /// them changed its state so often that its older changes were dropped.
    pub fn trimmed_until(&self, selection: &Selection, now: Wall) -> Option<Wall> {
        let selected =
            self.rows.iter().filter(|row| !self.selected_spans(&row.target, selection).is_empty());
        let rows = selected.flat_map(|row| self.rows_of(&row.target, &row.agent));
        let timelines = rows.map(|row| row.timeline(now));
        let full = timelines.filter(|timeline| timeline.changes.len() >= self.scope.changes_max);
        full.filter_map(|timeline| Some(timeline.changes.first()?.0)).max()
    }

    /// Builds an `Outage` from a period of downtime. The result includes the agents that observed
    /// the downtime, and the failure that was recorded closest to its start.
    fn describe_outage(
        &self,
        outage: DownSpan,
        target: &Name,
        window: Span,
        selection: &Selection,
    ) -> Outage {
        let DownSpan { from, until, ms } = outage;
        let whole = Span { from, until: until.unwrap_or(window.until) };
        let until = self.final_pause(target, whole, selection).or(until);
        // Close an ongoing outage at the time when the target was removed.
        let until = until.or_else(|| {
            let removed_at = self.existed(target, selection).within(window).last()?.until;
            (removed_at < window.until).then_some(removed_at)
        });
        let span = Span { from, until: until.unwrap_or(window.until) };
        let inherited = Spans::from_iter(self.inherited_downtime(target).within(span));
        let observers =
            self.agents_of(target).filter(|agent| self.saw_down(target, agent, span, &inherited));
        let agents: Vec<Name> = observers.cloned().collect();

        let cause = self.visible_cause(target, &agents, span, selection);

        let mut traces = Vec::new();
        for agent in &agents {
            let hops = trace_during(self.rows_of(target, agent).flat_map(|row| &row.traces), span);
            if !hops.is_empty() {
                traces.push((agent.clone(), hops.to_vec()));
            }
        }
        let changes = self.changes(target, None, from, selection);
        let unreachable_ms =
            periods_in(&changes, &[State::Unreachable]).overlap_ms(from, span.until);
        // Results that are missing at the end of an ongoing outage may only be on their way.
        let unmeasured = periods_in(&changes, &[State::Stale, State::Unknown]);
        let gaps = unmeasured.within(span).filter(|gap| until.is_some() || gap.until < span.until);
        let unmeasured_ms = gaps.map(Span::length_ms).sum();
        Outage {
            target: target.clone(),
            from,
            until,
            ms,
            unreachable_ms,
            unmeasured_ms,
            cause,
            agents,
            traces,
        }
    }

    /// Returns the failure with which an `outage` began for those of its `agents` that `selection` may
    /// see. If there is none, it returns only the kind of the others' failure.
    fn visible_cause(
        &self,
        target: &Name,
        agents: &[Name],
        outage: Span,
        selection: &Selection,
    ) -> Option<Failure> {
        let catalogue = &self.scope.catalogue;
        let known = catalogue.get(target);
        // A job's message is the job's own, whichever agent has received it.
        let (visible, others): (Vec<&Name>, Vec<&Name>) = agents.iter().partition(|agent| {
            selection.has_agent(agent)
                || known.is_some_and(|known| {
                    !known.used_network_at(outage.from)
                        || catalogue.shows_agent(selection, known, agent, outage)
                })
        });

        let selected = self.selected_spans(target, selection);
        // An outage that the target has brought along from another group keeps its cause.
        let endpoint_at = |at| known.map(|known| known.endpoint_at(at));
        let [own, other] = [visible, others].map(|agents| {
            let rows = agents.into_iter().flat_map(|agent| self.rows_of(target, agent));
            let causes = rows.flat_map(|row| &row.causes).filter(|(at, _)| {
                selected.contains(*at) || endpoint_at(*at) == endpoint_at(outage.from)
            });
            // Ignore failures recorded after this outage ended. Otherwise, an outage that began before
            // the window could be given the next outage's cause, which may be closer in time than its
            // own.
            closest_cause(causes, outage)
        });
        own.or(other.map(|failure| Reason::without_details(failure.why, &failure.text)))
    }

    /// Returns when a target was paused during an `outage`, unless it was still down afterwards.
    fn final_pause(&self, target: &Name, outage: Span, selection: &Selection) -> Option<Wall> {
        let paused = self.paused(target);
        paused.within(outage).map(|pause| pause.from).find(|paused_at| {
            let rest = Span { from: *paused_at, ..outage };
            self.uptime(target, None, rest, selection).down_ms == 0
        })
    }

    /// Returns whether `agent` saw the target down at any time during `span`, or unreachable during
    /// its `inherited` downtime.
    fn saw_down(&self, target: &Name, agent: &Name, span: Span, inherited: &Spans) -> bool {
        let Some(row) = self.row_no(target, agent) else { return false };
        self.timelines.row(row).periods().any(|(period, state)| match state {
            State::Down => period.from < span.until && span.from < period.until,
            State::Unreachable => inherited.overlaps(period),
            _ => false,
        })
    }
}

/// Returns the cause that is closest to the start of `outage`, of those recorded before its end.
pub fn closest_cause<'c>(
    causes: impl Iterator<Item = &'c (Wall, Failure)>,
    outage: Span,
) -> Option<Failure> {
    let earlier = causes.filter(|(at, _)| *at < outage.until);
    earlier.min_by_key(|(at, _)| at.0.abs_diff(outage.from.0)).map(|(_, failure)| failure.clone())
}
