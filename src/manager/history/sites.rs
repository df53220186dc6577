//! The availability of sites (agent locations) over a period.
//!
//! Each site's timeline is saved, so that it outlives the records it was built
//! from. As with targets, the saved timeline is used for periods whose records have been deleted.

use std::cmp::Reverse;
use std::path::Path;
use std::time::Duration;

use super::uptime::Uptime;
use crate::base::error::Result;
use crate::base::json::{Members, Object, object_fields};
use crate::base::sort::CompactSort;
use crate::manager::display::line_chart::Bands;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::site::{
    DatedTrace, DegradedPeriod, ONGOING, QualitySummary, SIGNIFICANT, SiteOutage, SiteTimeline,
    trace_during,
};
use crate::manager::evaluate::timeline::{StateChange, keep_latest};
use crate::model::line::{Hop, LineAddresses, LossPlace};
use crate::model::maintenance::Span;
use crate::model::stats::{Ratio, Spans};
use crate::model::{Id, Name, Wall};
use crate::sys::files::StateFile;

/// The maximum number of outages that are saved for each site (an agent's location). The same limit
/// applies to each kind of period, such as those in which the line was degraded.
const SAVED_MAX: usize = 1_000;
/// The maximum number of traces that are saved for each site. One is as large as several outages.
const SAVED_TRACES_MAX: usize = 200;
/// How long the availability history of each agent's location is kept.
const SAVED_FOR: Duration = Duration::from_secs(366 * 86_400);

/// The availability of one site (an agent's location) within a period.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SiteReport {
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
    /// at [`ONGOING`]. Their extents include any part outside the period.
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
pub(crate) struct LostTargets {
    pub span: Span,
    /// The targets that the reader may know of, which may be none.
    pub names: Vec<Name>,
}

impl SiteReport {
    pub fn new(name: Name, timeline: &SiteTimeline, window: Span) -> SiteReport {
        let down = Spans::new(timeline.outages.iter().map(SiteOutage::span).collect());
        let running = timeline.running.iter().filter_map(|span| span.overlap(window));
        let up = Spans::new(running.collect()).without(&down);
        let unmeasured = up.intersection(&Spans::new(timeline.unmeasured.clone()));
        SiteReport {
            title: name.to_string(),
            name,
            unanswered: up.intersection(&Spans::new(timeline.unanswered.clone())),
            working: up.without(&unmeasured),
            unmeasured,
            since: timeline.running.iter().find_map(|span| Some(span.overlap(window)?.from)),
            uptime: Uptime::new(window, &Spans::default(), &state_changes(timeline)),
            outages: timeline.outages_within(window),
            is_down: timeline
                .outages
                .iter()
                .any(|outage| outage.from < window.until && window.until < outage.until),
            degraded: clip_symptoms(&timeline.degraded, window),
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
        let recent = Span { from: since.before(SIGNIFICANT), until: ONGOING };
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

/// Returns the parts of `spans` within `window`. One that lasts beyond it ends at [`ONGOING`].
pub(super) fn clip(spans: &[Span], window: Span) -> Vec<Span> {
    let mut parts = Vec::new();
    for span in spans {
        let Some(part) = span.overlap(window) else { continue };
        parts.push(if span.until > window.until { Span { until: ONGOING, ..part } } else { part });
    }
    parts
}

/// Like [`clip`], for the periods of symptoms.
fn clip_symptoms(periods: &[DegradedPeriod], window: Span) -> Vec<DegradedPeriod> {
    let mut parts = Vec::new();
    for period in periods {
        let Some(mut part) = period.within(window) else { continue };
        if period.until > window.until {
            part.until = ONGOING;
        }
        parts.push(part);
    }
    parts
}

fn write_period(o: &mut Object<'_>, span: Span) {
    o.field("from", &span.from).or_null("until", (span.until < ONGOING).then_some(span.until));
}

/// Writes the `trace` field of an outage, unless there are no `hops`.
pub(super) fn write_trace(o: &mut Object<'_>, hops: &[Hop]) {
    if !hops.is_empty() {
        o.field("trace", &hops.to_vec());
    }
}

/// Returns the outages of all `sites`, newest first.
pub(crate) fn newest_outages(sites: &[SiteReport]) -> Vec<(&SiteReport, &SiteOutage)> {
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
    let mut times: Vec<Wall> = edges.filter(|at| *at < ONGOING).collect();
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

/// The contents of `sites.json` and `lines.json`. A missing file has no entries.
#[derive(Debug, Default)]
pub(crate) struct SavedSites {
    sites: Vec<SavedSite>,
    /// The time up to which the outage timelines in `sites` are complete.
    until: Wall,
    /// These have a file of their own, because release 0.3.0 would drop them after a rollback.
    lines: Vec<SavedLine>,
}

#[derive(Debug)]
struct SavedSite {
    /// Identifies the agent by the ID of one of its histories, because the ID survives a rename. If
    /// the agent is removed along with its data, this ID no longer matches any history.
    id: Id,
    running: Vec<(Wall, Wall)>,
    outages: Vec<SiteOutage>,
}

#[derive(Debug, Clone, Default)]
struct SavedLine {
    /// See [`SavedSite::id`].
    id: Id,
    /// The periods of heavy loss, whose figures are in `losses`. The others are in `symptoms`.
    degraded: Vec<(Wall, Wall)>,
    backup: Vec<(Wall, Wall)>,
    unresolved: Vec<(Wall, Wall)>,
    unmeasured: Vec<(Wall, Wall)>,
    unanswered: Vec<(Wall, Wall)>,
    symptoms: Vec<DegradedPeriod>,
    losses: Vec<SavedLoss>,
    traces: Vec<DatedTrace>,
}

/// The packet loss that was measured in a period of heavy loss.
#[derive(Debug, Clone, Copy)]
struct SavedLoss {
    from: Wall,
    until: Wall,
    place: LossPlace,
    /// The measured time, and that time multiplied by the share of lost packets.
    measured_ms: u64,
    lost_ms: u64,
}

impl SavedLine {
    /// Returns a line that has only the parts of the degraded `periods` within `kept`.
    fn of_periods(periods: &[DegradedPeriod], kept: Span) -> SavedLine {
        let mut line = SavedLine::default();
        for period in periods.iter().filter_map(|period| period.within(kept)) {
            if period.is_heavy_loss() {
                let DegradedPeriod { from, until, condition, .. } = period;
                let Ratio(lost_ms, measured_ms) = period.loss();
                line.degraded.push((from, until));
                line.losses.push(SavedLoss {
                    from,
                    until,
                    place: condition.place,
                    measured_ms,
                    lost_ms,
                });
            } else {
                line.symptoms.push(period);
            }
        }
        keep_latest(&mut line.degraded, SAVED_MAX);
        keep_latest(&mut line.losses, SAVED_MAX);
        keep_latest(&mut line.symptoms, SAVED_MAX);
        line
    }

    /// Returns the degraded periods, oldest first.
    fn periods(&self) -> Vec<DegradedPeriod> {
        let mut periods = self.symptoms.clone();
        for span in from_saved(&self.degraded) {
            let during =
                self.losses.iter().filter(|it| it.from < span.until && span.from < it.until);
            let place = during.clone().next().map(|loss| loss.place).unwrap_or_default();
            let loss = during.map(|loss| Ratio(loss.lost_ms, loss.measured_ms)).sum();
            periods.push(DegradedPeriod::of_heavy_loss(span, place, loss, span.until));
        }
        periods.compact_sort_by_key(|period| period.from);
        periods
    }
}

object_fields!(SavedLoss: from, until, place or LossPlace::Line, measured_ms, lost_ms);
object_fields!(SavedSites: sites, until; lines);
object_fields!(SavedSite: id, running, outages);
object_fields!(SavedLine: id, degraded, backup, unresolved or Vec::new(), symptoms or Vec::new(), losses,
    traces, unmeasured or Vec::new(), unanswered or Vec::new());

fn sites_file(data: &Path) -> StateFile {
    StateFile::new(data.join("sites.json"), "the outages of sites")
}

fn lines_file(data: &Path) -> StateFile {
    StateFile::new(data.join("lines.json"), "the incidents of lines")
}

impl SavedSites {
    /// Collects the last year of outages for each site (an agent's host and network). Each site is
    /// keyed by one of the IDs that its agent has used rather than by name, so that renaming an
    /// agent doesn't lose its outages.
    pub fn new(timelines: impl Iterator<Item = (Id, SiteTimeline)>, until: Wall) -> SavedSites {
        let kept = Span { from: until.before(SAVED_FOR), until };
        let mut sites = Vec::new();
        let mut lines = Vec::new();
        for (id, timeline) in timelines {
            let mut outages = timeline.outages_within(kept);
            keep_latest(&mut outages, SAVED_MAX);
            let mut traces = timeline.traces;
            traces.retain(|trace| kept.contains(trace.at));
            keep_latest(&mut traces, SAVED_TRACES_MAX);
            sites.push(SavedSite { id, running: to_saved(&timeline.running, kept), outages });
            lines.push(SavedLine {
                id,
                backup: to_saved(&timeline.backup, kept),
                unresolved: to_saved(&timeline.unresolved, kept),
                unmeasured: to_saved(&timeline.unmeasured, kept),
                unanswered: to_saved(&timeline.unanswered, kept),
                traces,
                ..SavedLine::of_periods(&timeline.degraded, kept)
            });
        }
        SavedSites { sites, until, lines }
    }

    pub(super) fn read_files(data: &Path) -> Result<SavedSites> {
        let sites: SavedSites = sites_file(data).read()?.unwrap_or_default();
        Ok(SavedSites { lines: lines_file(data).read()?.unwrap_or_default(), ..sites })
    }

    /// See [`StateFile::load`].
    pub(super) fn set_aside_damaged(data: &Path) -> Result<()> {
        let sites = sites_file(data).load::<SavedSites>().map(drop);
        sites.and(lines_file(data).load::<Vec<SavedLine>>().map(drop))
    }

    pub fn save(&self, data: &Path) -> Result<()> {
        lines_file(data).save(&self.lines).and(sites_file(data).save(self))
    }

    /// Returns the timeline of the site whose agent has used these `ids`, and the period that it answers for.
    pub fn timeline(&self, ids: &[Id]) -> Option<(SiteTimeline, Span)> {
        let site = self.sites.iter().find(|site| ids.contains(&site.id))?;
        let line = self.lines.iter().find(|line| ids.contains(&line.id));
        let line = line.cloned().unwrap_or_default();
        let saved = SiteTimeline {
            running: from_saved(&site.running),
            outages: site.outages.clone(),
            degraded: line.periods(),
            backup: from_saved(&line.backup),
            unresolved: from_saved(&line.unresolved),
            unmeasured: from_saved(&line.unmeasured),
            unanswered: from_saved(&line.unanswered),
            traces: line.traces,
        };
        Some((saved, Span { until: self.until, ..Span::ALL }))
    }
}

fn to_saved(spans: &[Span], kept: Span) -> Vec<(Wall, Wall)> {
    let parts = spans.iter().filter_map(|span| span.overlap(kept));
    let mut pairs: Vec<_> = parts.map(|span| (span.from, span.until)).collect();
    keep_latest(&mut pairs, SAVED_MAX);
    pairs
}

fn from_saved(pairs: &[(Wall, Wall)]) -> Vec<Span> {
    pairs.iter().map(|&(from, until)| Span { from, until }).collect()
}
