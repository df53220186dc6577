//! The availability of sites (agent locations) over a period.
//!
//! Each site's timeline is saved in `sites.json`, so that it outlives the records it was built
//! from. As with targets, the saved timeline is used for periods whose records have been deleted.

use std::cmp::Reverse;
use std::path::Path;
use std::time::Duration;

use super::uptime::Uptime;
use crate::base::error::Result;
use crate::base::json::{Object, object_fields};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::site::{ONGOING, SiteOutage, SiteTimeline};
use crate::manager::evaluate::timeline::StateChange;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{Id, Name, Wall};
use crate::sys::files::StateFile;

/// The maximum number of outages that are saved for each site (an agent's location). The same limit
/// applies to the number of saved periods in which the agent was running.
const SAVED_MAX: usize = 1_000;
/// How long the availability history of each agent's location is kept.
const SAVED_FOR: Duration = Duration::from_secs(366 * 86_400);

/// The availability of one site (an agent's location) within a period.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SiteReport {
    /// The name of the agent at this location.
    pub name: Name,
    pub uptime: Uptime,
    /// The outages, oldest first, clipped to the period.
    pub outages: Vec<SiteOutage>,
    /// Whether the last outage was still ongoing at the end of the period.
    pub is_down: bool,
}

impl SiteReport {
    pub fn new(name: Name, timeline: &SiteTimeline, window: Span) -> SiteReport {
        SiteReport {
            name,
            uptime: Uptime::new(window, &Spans::default(), &state_changes(timeline)),
            outages: timeline.outages_within(window),
            is_down: timeline
                .outages
                .iter()
                .any(|outage| outage.from < window.until && window.until < outage.until),
        }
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
        });
    }
}

/// Returns the outages of all `sites`, newest first.
pub(crate) fn newest_outages(sites: &[SiteReport]) -> Vec<(&SiteReport, &SiteOutage)> {
    let mut all = Vec::new();
    for site in sites {
        all.extend(site.outages.iter().map(|outage| (site, outage)));
    }
    all.sort_by_key(|(_, outage)| Reverse(outage.from));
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

/// The contents of `sites.json`. The default value is used if the file is missing.
#[derive(Debug, Default)]
pub(crate) struct SavedSites {
    sites: Vec<SavedSite>,
    /// The time up to which the outage timelines in `sites` are complete.
    until: Wall,
}

#[derive(Debug)]
struct SavedSite {
    /// Identifies the agent by the ID of one of its histories, because the ID survives a rename. If
    /// the agent is removed along with its data, this ID no longer matches any history.
    id: Id,
    running: Vec<(Wall, Wall)>,
    outages: Vec<SiteOutage>,
}

object_fields!(SavedSites: sites, until);
object_fields!(SavedSite: id, running, outages);

impl SavedSites {
    /// Collects the last year of outages for each site (an agent's host and network). Each site is
    /// keyed by one of the IDs that its agent has used rather than by name, so that renaming an
    /// agent doesn't lose its outages.
    pub fn new(timelines: impl Iterator<Item = (Id, SiteTimeline)>, until: Wall) -> SavedSites {
        let kept = Span { from: until.before(SAVED_FOR), until };
        let mut sites = Vec::new();
        for (id, timeline) in timelines {
            let running = timeline.running.iter().filter_map(|span| span.overlap(kept));
            let mut running: Vec<_> = running.map(|span| (span.from, span.until)).collect();
            running.drain(..running.len().saturating_sub(SAVED_MAX));
            let mut outages = timeline.outages_within(kept);
            outages.drain(..outages.len().saturating_sub(SAVED_MAX));
            sites.push(SavedSite { id, running, outages });
        }
        SavedSites { sites, until }
    }

    pub(super) fn file(data: &Path) -> StateFile {
        StateFile::new(data.join("sites.json"), "the outages of sites")
    }

    pub fn save(&self, data: &Path) -> Result<()> {
        SavedSites::file(data).save(self)
    }

    /// Replaces the part of `known` before `from` with the site's saved timeline. `known` was built
    /// from records, so it may be incomplete before `from`.
    ///
    /// The saved timeline is looked up by `ids`, the IDs under which the site's agent has stored
    /// history. If no timeline was saved, `known` is returned unchanged.
    pub fn complete(&self, ids: &[Id], known: SiteTimeline, from: Wall) -> SiteTimeline {
        let Some(site) = self.sites.iter().find(|site| ids.contains(&site.id)) else {
            return known;
        };
        let running = site.running.iter().map(|&(from, until)| Span { from, until });
        let saved = SiteTimeline { running: running.collect(), outages: site.outages.clone() };
        saved.spliced(from.min(self.until), &known)
    }
}
