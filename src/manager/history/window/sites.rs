//! Queries on a site: its timeline, its report, and the quality of its line.

use std::collections::{BTreeMap, HashSet};

use super::HistoryWindow;
use crate::base::sort::CompactSort;
use crate::fleet::Selection;
use crate::manager::evaluate::site::{QualitySummary, SiteContext, SiteRecords, SiteTimeline};
use crate::manager::evaluate::timeline;
use crate::manager::history::line_stats::{ChartSize, LineSamples};
use crate::manager::history::sites::{LostTargets, SiteReport, clip};
use crate::model::maintenance::Span;
use crate::model::stats::{ResultAccumulator, Spans};
use crate::model::{Name, Wall};

impl<C: ResultAccumulator> HistoryWindow<C> {
    /// Returns a time up to which `agent`, whose timeline is `site`, has delivered its records.
    pub fn delivered_until(&self, agent: &Name, site: &SiteTimeline) -> Option<Wall> {
        let archived =
            self.replays_of(agent).filter_map(|replay| replay.archived_site.delivered_until);
        archived.chain(site.running.last().map(|span| span.until)).max()
    }

    /// See [`SiteRecords::handovers`].
    pub fn handovers(&self, agent: &Name) -> Vec<Span> {
        self.with_archived(agent, SiteRecords::handovers(&self.site_records(agent)), |site| {
            &site.handovers
        })
    }

    /// Returns the availability of each agent's site within `window`.
    ///
    /// Current sites come first, in the order of the fleet file, followed by former sites that were
    /// monitored during `window`. Each report covers only the time during which the site belonged
    /// to `selection`.
    pub fn sites(&self, window: Span, selection: &Selection, now: Wall) -> Vec<SiteReport> {
        let current = self.fleet.agents.iter().map(|agent| &agent.name);
        let current: Vec<&Name> = current.filter(|name| self.scope.has_agent(name)).collect();
        let listed: HashSet<&Name> = current.iter().copied().collect();
        let mut former: Vec<&Name> =
            self.replays.keys().filter(|name| !listed.contains(name)).collect();
        former.retain(|name| !self.scope.catalogue.has_forgotten(name, now));
        former.compact_sort();

        let report = |name: &Name| self.site_report(name, window, selection, now);
        let mut sites: Vec<SiteReport> = current.into_iter().map(report).collect();
        sites.extend(former.into_iter().map(report).filter(|site| site.uptime.known_ms > 0));
        sites
    }

    pub fn site_report(
        &self,
        agent: &Name,
        window: Span,
        selection: &Selection,
        now: Wall,
    ) -> SiteReport {
        let periods = self.site_periods(agent, selection);
        let periods = periods.without(&self.scope.catalogue.interruptions(agent));
        let mut timeline = self.site(agent, now).restricted(&periods);
        // An earlier agent of this name may have been removed with its data.
        let forgotten_until = self.scope.catalogue.agent_forgotten_until(agent).unwrap_or_default();
        timeline.traces.retain(|trace| trace.at >= forgotten_until);
        let mut report = SiteReport::new(agent.clone(), &timeline, window);
        for mut loss in self.lost_targets(agent, window, &periods, selection) {
            // The timeline of a target's overall state ends with the period.
            if loss.span.until >= window.until {
                loss.span.until = Wall::LAST;
            }
            report
                .lost
                .extend(clip(&[loss.span], window).pop().map(|span| LostTargets { span, ..loss }));
        }
        // The agent may have moved to another customer since.
        report.title = self.fleet.site_title(agent, &|group| {
            (!selection.has_only_groups() || selection.has_group(group))
                && self.scope.catalogue.was_member(&Selection::of_group(group), agent, window)
        });

        let covered = Spans::from_iter(periods.within(window));
        let known = timeline
            .outages
            .iter()
            .map(|outage| outage.span())
            .chain(timeline.running.iter().copied());
        report.deleted =
            self.deleted_time(agent).intersection(&covered).without(&Spans::from_iter(known));
        for replay in self.replays_of(agent).filter(|replay| replay.has_line_evidence()) {
            report.quality.get_or_insert_default().merge(&replay.line.total(&covered));
            for (period, addresses) in timeline::periods(&replay.addresses()) {
                if period.from < forgotten_until {
                    continue;
                }
                // An agent that was off when the period began has shown no address yet.
                let seen = timeline.running.iter().find_map(|span| {
                    Span { until: span.until.offset_by(1), ..*span }
                        .overlap(period)?
                        .overlap(self.scope.read)
                });
                let first =
                    seen.and_then(|seen| covered.within(Span { from: seen.from, ..period }).next());
                report.addresses.extend(first.map(|span| (span.from, addresses)));
            }
        }
        report.addresses.compact_sort_by_key(|(at, _)| *at);
        // Earlier notes are not kept, and the current one may be about a later customer's line.
        if periods.covers(Span { from: window.until, until: Wall::LAST }) {
            report.note = self.fleet.agent(agent).and_then(|entry| entry.note.clone());
        }
        report
    }

    /// Returns the quality of an agent's line in each bar of one of [`Scope::line_charts`](super::Scope::line_charts), from the
    /// oldest bar to the one that contains `now`.
    pub fn line_chart(&self, agent: &Name, size: ChartSize, now: Wall) -> Vec<QualitySummary> {
        let mut bars = vec![QualitySummary::default(); size.1];
        for replay in self.replays_of(agent) {
            replay.line.merge_chart(size, now, &mut bars);
        }
        bars
    }

    /// Removes and returns the measurements of the line of [`Scope::detailed_site`](super::Scope::detailed_site).
    pub fn take_line_samples(&mut self) -> LineSamples {
        let replays = self.replays.values_mut().flat_map(BTreeMap::values_mut);
        LineSamples::join(replays.filter_map(|replay| replay.line.samples.take()))
    }

    /// Returns the periods in which the agent's site (its host and network) is included in
    /// `selection`.
    ///
    /// If the selection consists only of groups, these are the periods in which the agent was a
    /// member of a selected group or probed one of that group's targets. At other times, the same
    /// agent name may have referred to another customer's site. Any other selection includes the
    /// site at all times.
    pub(super) fn site_periods(&self, agent: &Name, selection: &Selection) -> Spans {
        if !selection.has_only_groups() {
            return Spans::new(vec![Span::ALL]);
        }
        let mut periods = Vec::from(self.scope.catalogue.membership(selection, agent));
        for row in self.rows.iter().filter(|row| row.agent == *agent) {
            let selected = self.selected_spans(&row.target, selection);
            periods.extend(self.expected_from(&row.target, agent).intersection(&selected).iter());
        }
        Spans::new(periods)
    }

    /// Returns when an agent's site (its host, LAN and internet connection) was up or down, as of
    /// `now`. Periods whose records have been deleted are filled in from the saved timeline.
    pub fn site(&self, agent: &Name, now: Wall) -> SiteTimeline {
        let Some(replays) = self.replays.get(agent) else { return SiteTimeline::default() };
        let histories = self.site_records(agent);
        let mut timeline = SiteTimeline::new(&histories, &self.site_context(agent, now), now);
        if let Some((saved, period)) = self.saved.sites.timeline(&|id| replays.contains_key(id)) {
            let lacking = self.lacking_time([agent].into_iter());
            timeline = timeline.overlaid(&saved, &Spans::from_iter(lacking.within(period)));
        }
        for replay in replays.values() {
            timeline = timeline.overlaid(&replay.archived_site.timeline, &replay.archived);
        }
        timeline
    }

    /// Returns the evidence about outages at an agent's location that doesn't come from the agent's
    /// records of its own host and network. This consists of the agent's disconnections and the
    /// state of its anchors (targets that test its uplink).
    ///
    /// An ongoing disconnection is left out if the agent has been removed, or if an outage of the
    /// manager's own network explains it.
    pub(super) fn site_context(&self, agent: &Name, now: Wall) -> SiteContext {
        let mut context = self.connections.get(agent).cloned().unwrap_or_default();
        context.main_line = self.scope.catalogue.main_line(agent);
        if let Some(agent_no) = self.agent_no(agent) {
            self.timelines.add_anchors(&self.layout, agent_no, &mut context);
        }
        if context.connected_at.is_some() {
            return context;
        }

        let built_in = self.fleet.agents.iter().find(|fleet_agent| fleet_agent.is_built_in());
        if self.fleet.agent(agent).is_none() {
            // Don't count the ongoing disconnection of a removed agent as an outage, because the
            // agent is not expected to reconnect.
            context.absences.retain(|absence| !absence.span.is_ongoing());
        } else if let Some(built_in) = built_in.filter(|built_in| built_in.name != *agent) {
            // If the manager's own network is down, don't count the resulting disconnection as an
            // outage of this agent. The built-in agent runs on the manager's host, so its timeline
            // shows whether that network is down.
            if let Some(since) = self.site(&built_in.name, now).offline_since() {
                context.excuse_disconnection(since);
            }
        }
        context
    }
}
