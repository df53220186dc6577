//! Computes one archived day, by reading it as a report on that day and agent would.

use std::time::Duration;

use super::{DAY, Pass};
use crate::base::error::{Error, Result};
use crate::manager::evaluate::site::SiteTimeline;
use crate::manager::history::archive::day::{ArchivedDay, DaySite, Header};
use crate::manager::history::archive::site::ArchivedSite;
use crate::manager::history::archive::sources::{HistoryEvidence, Sources};
use crate::manager::history::scope::Scope;
use crate::manager::history::statistics::ProbeCounts;
use crate::manager::history::window::HistoryWindow;
use crate::manager::history::window::reading::StoredHistory;
use crate::manager::store::archive::Day;
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

/// How much of an ongoing poor period is replayed, so that its loss is that of the whole period.
const POOR_PERIOD_MAX: Duration = Duration::from_hours(3 * 24);

impl Pass<'_> {
    /// Returns `None` if the day's records are deleted. `kept` is the header of an earlier version of
    /// the day, if a part of that still holds.
    pub(super) fn compute(
        &self,
        history: &StoredHistory<'_>,
        evidence: &HistoryEvidence<'_>,
        day: Day,
        kept: Option<Header>,
    ) -> Result<Option<ArchivedDay>> {
        let StoredHistory { agent, id, .. } = *history;
        if covered_span(history, day, kept.as_ref())?.is_none() {
            return Ok(None);
        }
        let scope = Scope {
            agents: Some([agent.clone()].into()),
            detailed_site: Some(agent.clone()),
            archiving: Some(id),
            ..Scope::exact(day.span(), self.fleet, self.now)?
        };
        let now = scope.read.until;
        let mut sources = Sources::default();
        let mut window = HistoryWindow::<ProbeCounts>::read(
            self.data,
            self.fleet,
            scope,
            now,
            |matcher, _, (machine, epoch), record| {
                if machine == id {
                    sources.add(day.span(), epoch, record, evidence.clocks, matcher);
                }
            },
        )?;
        window.update_timelines(now);

        // Retention may have deleted records meanwhile.
        let Some(span) = covered_span(history, day, kept.as_ref())? else { return Ok(None) };
        let begins =
            evidence.inventory.described(None).iter().next().map(|span| Day::of(span.from));
        let is_first = match &kept {
            Some(header) => header.is_first,
            None => begins == Some(day) && history.retained_since()?.is_none(),
        };
        if kept.is_some() && window.archived_time(agent).within(span).next().is_none() {
            return Err(Error::new(format!(
                "archive {} of {agent}: its earlier version was not readable",
                day.date()
            )));
        }
        sources.finish(span, evidence, kept.map(|header| header.sources));

        let timeline = window.site(agent, now);
        let edges = incident_edges(&timeline);
        let ongoing = timeline.degraded.iter().filter(|period| period.span().contains(span.until));
        let starts = ongoing.map(|period| period.from.max(span.until.before(POOR_PERIOD_MAX)));
        let resume_at = starts.chain(sources.recorded_until(span)).fold(span.until, Wall::min);
        let mut whole = ArchivedSite {
            delivered_until: window.delivered_until(agent, &timeline).map(|at| at.min(self.now)),
            faults: window.faults(agent, now),
            lost: Spans::new(window.lost_records(agent)),
            handovers: Spans::new(window.handovers(agent)),
            timeline,
            ..ArchivedSite::default()
        };
        let Some(mut replay) = window.take_replay(agent, id) else { return Ok(None) };
        whole.addresses = replay.addresses();
        whole.has_line = replay.has_line_evidence();
        // A longer margin would be repeated in many days.
        let margin_until = Some(now).filter(|until| until.since(span.until) < DAY);
        let header =
            Header { agent: agent.clone(), span, is_first, resume_at, margin_until, sources };
        let mut past = ArchivedSite::default();
        past.append(whole, &Spans::new(vec![header.with_margin()]));
        past.erase_addresses(evidence.catalogue.agent_forgotten_until(agent).unwrap_or_default());
        let quality = replay.line.samples.take().unwrap_or_default().condensed(&edges);
        Ok(Some(ArchivedDay {
            site: DaySite { past, quality },
            rows: replay.into_day_rows(&window.scope, &header),
            header,
        }))
    }
}

/// Returns the part of `day` that can be archived.
fn covered_span(
    history: &StoredHistory<'_>,
    day: Day,
    kept: Option<&Header>,
) -> Result<Option<Span>> {
    let from = match kept {
        Some(header) => header.span.from,
        None => history.retained_since()?.unwrap_or_default(),
    };
    Ok(day.span().overlap(Span { from, ..Span::ALL }))
}

/// Returns the sorted times at which the provider's report divides the line's figures.
fn incident_edges(timeline: &SiteTimeline) -> Vec<Wall> {
    let outages = timeline.outages.iter().map(|outage| outage.span());
    let degraded = timeline.degraded.iter().map(|period| period.span());
    let others = timeline.running.iter().chain(&timeline.unmeasured).copied();
    let mut edges: Vec<Wall> =
        outages.chain(degraded).chain(others).flat_map(|span| [span.from, span.until]).collect();
    edges.sort_unstable();
    edges
}
