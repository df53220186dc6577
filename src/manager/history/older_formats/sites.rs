//! A year of each site's outages in `sites.json`, and of its other incidents in `lines.json`.

use std::path::Path;
use std::time::Duration;

use crate::base::error::Result;
use crate::base::json::object_fields;
use crate::base::sort::CompactSort;
use crate::manager::evaluate::site::{DatedTrace, DegradedPeriod, SiteOutage, SiteTimeline};
use crate::manager::evaluate::timeline::keep_latest;
use crate::model::line::LossPlace;
use crate::model::maintenance::Span;
use crate::model::stats::Ratio;
use crate::model::{Id, Wall};
use crate::sys::files::StateFile;

/// The maximum number of outages that are saved for each site (an agent's location). The same limit
/// applies to each kind of period, such as those in which the line was degraded.
const SAVED_MAX: usize = 1_000;
/// The maximum number of traces that are saved for each site. One is as large as several outages.
const SAVED_TRACES_MAX: usize = 200;
/// How long the availability history of each agent's location is kept.
const SAVED_FOR: Duration = Duration::from_secs(366 * 86_400);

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

    pub fn read_files(data: &Path) -> Result<SavedSites> {
        let sites: SavedSites = sites_file(data).read()?.unwrap_or_default();
        Ok(SavedSites { lines: lines_file(data).read()?.unwrap_or_default(), ..sites })
    }

    /// See [`StateFile::load`].
    pub fn set_aside_damaged(data: &Path) -> Result<()> {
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
