//! The availability of sites (agent locations) over a period.

use std::cmp::Reverse;

use super::uptime::{DownSpan, Uptime};
use crate::base::json::{Members, Object};
use crate::base::sort::CompactSort;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::site::{
    DatedTrace, DegradedPeriod, QualitySummary, SIGNIFICANT, SiteOutage, SiteTimeline, trace_during,
};
use crate::manager::evaluate::timeline::StateChange;
use crate::model::line::{Hop, LineAddresses};
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{Name, Wall, millis};

/// The periods that a chart marks.
#[derive(Default)]
pub struct Bands {
    pub outages: Vec<Span>,
    pub degraded: Vec<Span>,
    pub backup: Vec<Span>,
    /// The faults inside the building, in a chart whose other bands are only the line's.
    pub lan_faults: Vec<Span>,
}

impl Bands {
    /// Adds the parts of the `earlier` bands up to the time `until`, at which these begin.
    pub fn prepend(&mut self, earlier: Bands, until: Wall) {
        for (spans, earlier) in [
            (&mut self.outages, earlier.outages),
            (&mut self.degraded, earlier.degraded),
            (&mut self.backup, earlier.backup),
        ] {
            spans.extend(
                earlier.iter().filter_map(|span| span.overlap(Span { until, ..Span::ALL })),
            );
            *spans = Spans::new(std::mem::take(spans)).into();
        }
    }
}

/// The availability of one site (an agent's location) within a period.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SiteReport {
    /// The name of the agent at this location.
    pub name: Name,
    /// What people call the site. It must be escaped for display.
    pub title: String,
    /// When the site was first observed within the period, if it was.
    pub since: Option<Wall>,
    pub uptime: Uptime,
    /// The part of `unmeasured` in which the agent had far ends, but none responded.
    pub unanswered: Spans,
    /// The time in which the line is known to have worked.
    pub working: Spans,
    /// The time without an outage in which the agent ran, but could not test its line.
    pub unmeasured: Spans,
    /// The time of which nothing is known any more.
    pub deleted: Spans,
    /// The outages, oldest first, clipped to the period.
    pub outages: Vec<SiteOutage>,
    /// Whether the last outage was still ongoing at the end of the period.
    pub is_down: bool,
    /// The periods of all symptoms, oldest first, clipped to the period. One that lasted beyond it ends
    /// at [`Wall::ONGOING`]. Their extents include any part outside the period.
    pub degraded: Vec<DegradedPeriod>,
    /// The periods on the backup line, clipped likewise.
    pub backup: Vec<Span>,
    /// The periods in which no name server responded, in the same form.
    pub unresolved: Vec<Span>,
    /// The periods without a target that others reached, clipped likewise.
    pub(super) lost: Vec<LostTargets>,
    traces: Vec<DatedTrace>,
    /// The quality of the line, or `None` if the agent is too old to measure it.
    pub quality: Option<QualitySummary>,
    /// The site's addresses at the start of the period and after each change, oldest first.
    pub addresses: Vec<(Wall, LineAddresses)>,
    /// The `note` in the agent's entry. It must be escaped for display.
    pub note: Option<String>,
}

/// A period in which a site had lost one or more targets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostTargets {
    pub span: Span,
    /// The targets that the reader may know of, which may be none.
    pub names: Vec<Name>,
    /// The parts of `span` in which a target was lost. There are several if short losses have added up.
    pub losses: Spans,
}

impl SiteReport {
    pub fn new(name: Name, timeline: &SiteTimeline, window: Span) -> SiteReport {
        let up = timeline.up_time(window);
        SiteReport {
            title: name.to_string(),
            name,
            unanswered: up.intersection(&Spans::new(timeline.unanswered.clone())),
            working: timeline.working_time(window),
            unmeasured: timeline.unmeasured_time(window),
            since: timeline.running.iter().find_map(|span| Some(span.overlap(window)?.from)),
            uptime: Uptime::new(window, &Spans::default(), &state_changes(timeline)),
            outages: timeline.outages_within(window),
            is_down: timeline
                .outages
                .iter()
                .any(|outage| outage.from < window.until && window.until < outage.until),
            degraded: clip_symptoms(&timeline.symptoms_besides_outages(), window),
            backup: clip(&timeline.backup, window),
            unresolved: clip(&timeline.unresolved, window),
            traces: timeline.traces.clone(),
            ..SiteReport::default()
        }
    }

    /// Removes the addresses, the traces and the operator's note. Every field is listed, so that a
    /// new one can't be passed on by accident.
    pub fn without_addresses(self) -> SiteReport {
        SiteReport {
            name: self.name,
            title: self.title,
            unanswered: self.unanswered,
            working: self.working,
            unmeasured: self.unmeasured,
            deleted: self.deleted,
            since: self.since,
            uptime: self.uptime,
            outages: self.outages,
            is_down: self.is_down,
            degraded: self.degraded,
            backup: self.backup,
            unresolved: self.unresolved,
            lost: self.lost,
            traces: Vec::new(),
            quality: self.quality,
            addresses: Vec::new(),
            note: None,
        }
    }

    /// Removes the names of the lost targets, except those that the reader `may_know`.
    pub fn retain_target_names(&mut self, may_know: &dyn Fn(&Name) -> bool) {
        for loss in &mut self.lost {
            loss.names.retain(may_know);
        }
    }

    /// Counts the line as measured `since` that time, and in the moment that its agent needs to begin.
    pub fn mark_measured(&mut self, since: Wall) {
        let recent = Span::starting_at(since.before(SIGNIFICANT));
        for span in self.unmeasured.clone().without(&self.unanswered).within(recent) {
            self.working.insert(span);
        }
        self.unmeasured = std::mem::take(&mut self.unmeasured).without(&self.working);
    }

    /// Returns whether the agent ran, but could never test its line.
    pub fn was_never_measured(&self) -> bool {
        !self.unmeasured.is_empty()
            && self.working.is_empty()
            && !self.outages.iter().any(SiteOutage::is_of_line)
    }

    /// Returns the uptime of the line alone, which was not observed during other outages, or while it
    /// couldn't be tested.
    pub fn line_uptime(&self) -> Uptime {
        let mut uptime = self.uptime_counting(SiteOutage::is_of_line);
        uptime.known_ms = uptime.known_ms.saturating_sub(self.unmeasured.total_ms());
        uptime
    }

    /// Returns the uptime with only the outages that count. The time of the others is left out.
    pub fn uptime_counting(&self, counts: fn(&SiteOutage) -> bool) -> Uptime {
        let mut uptime = Uptime { known_ms: self.uptime.known_ms, ..Uptime::default() };
        for outage in &self.outages {
            let ms = millis(outage.length());
            if counts(outage) {
                uptime.down_ms += ms;
                uptime.outages.push(DownSpan { from: outage.from, until: self.end_of(outage), ms });
            } else {
                uptime.known_ms = uptime.known_ms.saturating_sub(ms);
            }
        }
        uptime
    }

    /// Returns whether the uptime is perfect only because a dead line would have gone unnoticed.
    pub fn has_unfounded_uptime(&self) -> bool {
        self.was_never_measured() && self.outages.is_empty()
    }

    /// Returns the periods that the line's chart marks.
    pub fn bands(&self) -> Bands {
        let degraded = self.degraded.iter().map(DegradedPeriod::span).collect();
        Bands {
            outages: self.outages.iter().map(SiteOutage::span).collect(),
            degraded: Spans::new(degraded).into(),
            backup: self.backup.clone(),
            lan_faults: Vec::new(),
        }
    }

    /// Returns the hops that replied when the path was traced during `span`, which is an outage or
    /// a degraded period. There are none if it wasn't traced.
    pub fn trace(&self, span: Span) -> &[Hop] {
        trace_during(self.traces.iter(), span)
    }

    /// Returns the trace of a degraded period. Only heavy loss has one.
    pub fn trace_of(&self, period: &DegradedPeriod) -> &[Hop] {
        if period.condition.is_heavy_loss() { self.trace(period.span()) } else { &[] }
    }

    /// Returns when `outage` ended, or `None` if it was still ongoing at the end of the report's
    /// period.
    pub fn end_of(&self, outage: &SiteOutage) -> Option<Wall> {
        let is_ongoing = self.is_down && self.outages.last() == Some(outage);
        if is_ongoing { None } else { Some(outage.until) }
    }

    /// Writes the JSON fields that reports and the API have in common.
    pub fn write(&self, o: &mut Object<'_>) {
        o.field("name", &self.name).f64("uptime", self.uptime.share().fraction());
        o.objects("outages", &self.outages, |o, outage| {
            o.field("from", &outage.from)
                .or_null("until", self.end_of(outage))
                .field("cause", &outage.cause);
            write_trace(o, self.trace(outage.span()));
        });
        o.objects("degraded", &self.degraded, |o, period| {
            write_period(o, period.span());
            period.extent().write(o);
            period.condition.write_members(o);
            write_trace(o, self.trace_of(period));
        });
        o.objects("backup", &self.backup, |o, span| write_period(o, *span));
        if !self.unresolved.is_empty() {
            o.objects("unresolved", &self.unresolved, |o, span| write_period(o, *span));
        }
        if !self.lost.is_empty() {
            o.objects("partly", &self.lost, |o, loss| {
                write_period(o, loss.span);
                o.field("targets", &loss.names);
            });
        }
    }
}

/// Returns the parts of `spans` within `window`. One that lasts beyond it ends at [`Wall::ONGOING`].
pub(super) fn clip(spans: &[Span], window: Span) -> Vec<Span> {
    let mut parts = Vec::new();
    for span in spans {
        let Some(part) = span.overlap(window) else { continue };
        parts.push(if span.until > window.until {
            Span { until: Wall::ONGOING, ..part }
        } else {
            part
        });
    }
    parts
}

/// Like [`clip`], for the periods of symptoms.
fn clip_symptoms(periods: &[DegradedPeriod], window: Span) -> Vec<DegradedPeriod> {
    let mut parts = Vec::new();
    for period in periods {
        let Some(mut part) = period.within(window) else { continue };
        if period.until > window.until {
            part.until = Wall::ONGOING;
        }
        parts.push(part);
    }
    parts
}

fn write_period(o: &mut Object<'_>, span: Span) {
    o.field("from", &span.from).or_null("until", (!span.is_ongoing()).then_some(span.until));
}

/// Writes the `trace` field of an outage, unless there are no `hops`.
pub(super) fn write_trace(o: &mut Object<'_>, hops: &[Hop]) {
    if !hops.is_empty() {
        o.field("trace", &hops.to_vec());
    }
}

/// Returns the outages of all `sites`, newest first.
pub fn newest_outages(sites: &[SiteReport]) -> Vec<(&SiteReport, &SiteOutage)> {
    let outages = sites.iter().flat_map(|site| site.outages.iter().map(move |it| (site, it)));
    let mut all: Vec<_> = outages.collect();
    all.compact_sort_by_key(|(_, outage)| Reverse(outage.from));
    all
}

/// Converts the availability timeline of an agent's location to a list of up, down and unknown
/// state changes, the form that target timelines use.
fn state_changes(timeline: &SiteTimeline) -> Vec<StateChange> {
    let down: Vec<Span> = timeline.outages.iter().map(SiteOutage::span).collect();
    let edges = down.iter().chain(&timeline.running).flat_map(|span| [span.from, span.until]);
    let mut times: Vec<Wall> = edges.filter(|at| *at < Wall::ONGOING).collect();
    times.sort_unstable();

    let down = Spans::new(down);
    let running = Spans::new(timeline.running.clone());
    let mut changes = Vec::new();
    for at in times {
        let state = if down.contains(at) {
            State::Down
        } else if running.contains(at) {
            State::Up
        } else {
            State::Stale
        };
        changes.push((at, state));
    }
    changes.dedup_by_key(|(_, state)| *state);
    changes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::evaluate::site::SiteCause;
    use crate::model::line::LossPlace;
    use crate::model::stats::Ratio;

    fn span(from_s: u64, until_s: u64) -> Span {
        Span { from: Wall(from_s * 1000), until: Wall(until_s * 1000) }
    }

    fn report(timeline: SiteTimeline) -> SiteReport {
        let timeline = SiteTimeline { running: vec![span(0, 900)], ..timeline };
        SiteReport::new("attic".parse().unwrap(), &timeline, span(100, 500))
    }

    #[test]
    fn only_trouble_that_outlasts_the_period_has_no_end() {
        for (trouble, expected) in [
            (span(50, 200), span(100, 200)),
            (span(200, 500), span(200, 500)),
            (span(200, 501), Span { until: Wall::ONGOING, ..span(200, 500) }),
        ] {
            let loss =
                DegradedPeriod::of_heavy_loss(trouble, LossPlace::Line, Ratio(1, 5), trouble.until);
            let site = report(SiteTimeline {
                outages: vec![SiteOutage::new(trouble, SiteCause::Line)],
                degraded: vec![loss],
                backup: vec![trouble],
                unresolved: vec![trouble],
                ..SiteTimeline::default()
            });
            assert_eq!(
                [site.degraded[0].span(), site.backup[0], site.unresolved[0]],
                [expected; 3]
            );
            assert_eq!(site.end_of(&site.outages[0]).unwrap_or(Wall::ONGOING), expected.until);
        }
    }

    #[test]
    fn a_line_was_measured_if_it_was_seen_to_work_or_to_fail() {
        for (unmeasured_until, cause, is_measured, is_unfounded, known_s) in [
            (900, None, false, true, 0),
            (400, None, true, false, 100),
            (900, Some(SiteCause::Line), true, false, 50),
            (900, Some(SiteCause::Host), false, false, 0),
        ] {
            let site = report(SiteTimeline {
                unmeasured: vec![span(0, unmeasured_until)],
                outages: Vec::from_iter(cause.map(|cause| SiteOutage::new(span(200, 250), cause))),
                ..SiteTimeline::default()
            });
            assert_eq!(site.was_never_measured(), !is_measured, "{site:?}");
            assert_eq!(site.has_unfounded_uptime(), is_unfounded, "{site:?}");
            assert_eq!(site.line_uptime().known_ms, known_s * 1000, "{site:?}");
        }
    }
}
