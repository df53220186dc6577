//! A year of each site's outages in `sites.json`, and of its other incidents in `lines.json`.

use std::path::Path;

use super::first_copied_day;
use crate::base::error::Result;
use crate::base::json::object_fields;
use crate::base::sort::CompactSort;
use crate::manager::evaluate::site::{DatedTrace, DegradedPeriod, SiteOutage, SiteTimeline};
use crate::model::line::LossPlace;
use crate::model::maintenance::Span;
use crate::model::stats::{Ratio, Spans};
use crate::model::{Id, Wall};
use crate::sys::files::StateFile;

/// The maximum number of outages that are saved for each site (an agent's location). The same limit
/// applies to each kind of period, such as those in which the line was degraded.
const SAVED_MAX: usize = 1_000;
/// The maximum number of traces that are saved for each site. One is as large as several outages.
const SAVED_TRACES_MAX: usize = 200;

/// The contents of `sites.json` and `lines.json`. A missing file has no entries.
#[derive(Debug, Default)]
pub struct SavedSites {
    sites: Vec<SavedSite>,
    /// The time up to which the outage timelines in `sites` are complete.
    until: Wall,
    /// The contents of `lines.json`.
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
    /// Returns a line that has only these degraded `periods`.
    fn of_periods(periods: Vec<DegradedPeriod>, unarchived: &Spans) -> SavedLine {
        let (heavy, others) = periods.into_iter().partition(|period| period.is_heavy_loss());
        let symptoms = latest(others, SAVED_MAX, unarchived, |period| period.from);
        let mut line = SavedLine { symptoms, ..SavedLine::default() };
        for period in latest(heavy, SAVED_MAX, unarchived, |period| period.from) {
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
        }
        line
    }

    /// Returns the degraded periods, oldest first.
    fn periods(&self) -> Vec<DegradedPeriod> {
        let mut periods = self.symptoms.clone();
        for span in from_saved(&self.degraded) {
            let during =
                self.losses.iter().filter(|it| it.from < span.until && span.from < it.until);
            let place = during.clone().next().map_or_default(|loss| loss.place);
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
    pub fn complete_until(until: Wall) -> SavedSites {
        SavedSites { until, ..SavedSites::default() }
    }

    /// Adds the last year of a site's `timeline`, and its `unarchived` time.
    pub fn add(&mut self, id: Id, timeline: SiteTimeline, unarchived: &Spans) {
        let mut kept = Spans::from_iter(unarchived.within(Span { until: self.until, ..Span::ALL }));
        kept.insert(Span { from: first_copied_day(self.until).span().from, until: self.until });
        let timeline = timeline.restricted(&kept);
        let outages = latest(timeline.outages, SAVED_MAX, unarchived, |outage| outage.from);
        self.sites.push(SavedSite { id, running: to_saved(timeline.running, unarchived), outages });
        self.lines.push(SavedLine {
            id,
            backup: to_saved(timeline.backup, unarchived),
            unresolved: to_saved(timeline.unresolved, unarchived),
            unmeasured: to_saved(timeline.unmeasured, unarchived),
            unanswered: to_saved(timeline.unanswered, unarchived),
            traces: latest(timeline.traces, SAVED_TRACES_MAX, unarchived, |trace| trace.at),
            ..SavedLine::of_periods(timeline.degraded, unarchived)
        });
    }

    pub fn oldest(&self) -> Wall {
        let running = self.sites.iter().filter_map(|site| site.running.first());
        running.fold(Wall::LAST, |oldest, (from, _)| oldest.min(*from))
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

    /// Returns the timeline of the site whose agent `has_used` its ID, and the period that it answers for.
    pub fn timeline(&self, has_used: &dyn Fn(&Id) -> bool) -> Option<(SiteTimeline, Span)> {
        let site = self.sites.iter().find(|site| has_used(&site.id))?;
        let line = self.lines.iter().find(|line| has_used(&line.id));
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

/// Returns the last `limit` of the `items` that begin in the `unarchived` time, and as many of the others.
fn latest<T>(items: Vec<T>, limit: usize, unarchived: &Spans, start: fn(&T) -> Wall) -> Vec<T> {
    let mut counts = [0; 2];
    let mut kept = Vec::new();
    for item in items.into_iter().rev() {
        let count = &mut counts[usize::from(unarchived.contains(start(&item)))];
        *count += 1;
        kept.extend((*count <= limit).then_some(item));
    }
    kept.reverse();
    kept
}

fn to_saved(spans: Vec<Span>, unarchived: &Spans) -> Vec<(Wall, Wall)> {
    let kept = latest(spans, SAVED_MAX, unarchived, |span| span.from);
    kept.into_iter().map(|span| (span.from, span.until)).collect()
}

fn from_saved(pairs: &[(Wall, Wall)]) -> Vec<Span> {
    pairs.iter().map(|&(from, until)| Span { from, until }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::evaluate::site::SiteCause;

    const HOUR_MS: u64 = 3_600_000;

    fn hours(from: u64, until: u64) -> Span {
        Span { from: Wall(from * HOUR_MS), until: Wall(until * HOUR_MS) }
    }

    #[test]
    fn outages_that_the_archive_lacks_outlast_a_year_and_any_number_of_newer_ones() {
        let outage = |hour| SiteOutage::new(hours(hour, hour + 1), SiteCause::Line);
        let timeline = SiteTimeline {
            outages: (2..30_000).step_by(2).map(outage).collect(),
            ..SiteTimeline::default()
        };
        for (now, unarchived, first, count) in
            [(30_000, 0, 28_000, 1_000), (30_000, 10, 2, 1_004), (90_000, 10, 2, 4)]
        {
            let mut saved = SavedSites::complete_until(hours(0, now).until);
            saved.add(Id(1), timeline.clone(), &Spans::new(vec![hours(0, unarchived)]));
            let outages = &saved.sites[0].outages;
            assert_eq!((outages[0], outages.len()), (outage(first), count));
        }
    }
}
