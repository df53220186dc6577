//! The data for the chart of a target or a site over any period.
//!
//! The latest hours come from [memory](super::trends), because their records are not archived yet, and
//! would take long to replay. Anything older is read from disk: from the archive, or from the records if
//! the chart is finer than that and they still exist. Only the rows that the chart needs are read.
//! An open page is rendered every second, so the latest readings are kept.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::scope::{CHANGES_MAX, Scope, agents_of_selection, agents_of_site};
use super::sites::SiteReport;
use super::trends::Trends;
use super::window::{HistoryWindow, Outage};
use crate::base::error::Result;
use crate::fleet::{Fleet, Selection};
use crate::manager::evaluate::site::QualitySummary;
use crate::manager::runtime::Core;
use crate::manager::store::archive::{DAY_MS, Day};
use crate::model::maintenance::{Pattern, Span};
use crate::model::stats::buckets::{Bucket, Buckets, Grid};
use crate::model::stats::charts::Series;
use crate::model::{Name, Wall};
use crate::sys::threads::lock;

/// How long a reading is reused. A backlog may have added to its period by then.
const KEPT_FOR: Duration = Duration::from_mins(30);
/// The number of readings that are kept, which is as many pages as may be open without reading again.
const KEPT_MAX: usize = 32;
/// How long after its end a day is normally in the archive.
const ARCHIVED_AFTER: Duration = Duration::from_hours(2);
/// The most rows of the archive that a site's chart reads to find the targets that the site has lost.
const SHARED_ROWS_MAX: u64 = 3_000;
/// How many times as far as the last one each reading reaches that looks for either end of an outage.
const GROWTH: u32 = 8;
/// The length of the archive's slices.
const SLICE_MS: u64 = Series::Hours.size().0;

/// What a chart is wanted of.
#[derive(Clone, Copy)]
pub struct ChartRequest<'r> {
    /// The name of the target, or of the site's agent.
    pub name: &'r Name,
    pub selection: &'r Selection,
    pub grid: Grid,
    /// Whether the chart may replay records, which is as costly as a report.
    pub may_replay: bool,
    pub now: Wall,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TargetChart {
    /// Each agent's figures in the buckets of the grid.
    pub agents: BTreeMap<Name, Vec<Bucket>>,
    /// The outages, newest first.
    pub outages: Vec<Outage>,
}

#[derive(Clone, Default)]
pub struct SiteChart {
    pub buckets: Vec<QualitySummary>,
    /// The site's history, if the chart begins before the time for which memory has it.
    pub earlier: Option<SiteReport>,
    /// Whether that lacks the lost targets, because there were too many to read.
    pub omits_lost_targets: bool,
}

/// What is read from disk for a chart.
#[derive(Clone, PartialEq)]
struct Reading {
    name: Name,
    selection: Selection,
    grid: Grid,
    /// Whether the records are replayed. Otherwise, `window` consists of whole days.
    is_detailed: bool,
    /// Whether the chart begins before the timelines in memory do.
    needs_outages: bool,
    window: Span,
    /// How far the window may be widened for an outage that exceeds it.
    archived: Span,
}

struct Kept<T> {
    reading: Reading,
    fleet: Arc<Fleet>,
    /// The number of changes to the stored past that the reading reflects.
    changes: usize,
    read_at: Wall,
    chart: T,
}

/// Puts charts together, and keeps the latest readings, oldest first.
#[derive(Default)]
pub struct ChartReader {
    trends: Arc<Trends>,
    targets: Mutex<VecDeque<Kept<TargetChart>>>,
    sites: Mutex<VecDeque<Kept<SiteChart>>>,
    /// Held while a chart is read, so that only one is at a time.
    reading: Mutex<()>,
}

impl ChartRequest<'_> {
    fn series(&self) -> Series {
        Series::for_bucket(self.grid.bucket_ms)
    }

    /// Returns whether the chart uses the bar in memory that covers `span`. The current bar is left
    /// out unless there is no other, so that the chart doesn't change with every result.
    fn uses(&self, span: Span, stored_until: Wall) -> bool {
        span.from >= stored_until && (span.until <= self.now || self.grid.count == 1)
    }

    /// Plans the reading of `period`. The history begins at `oldest`, and the timelines in memory at `known_from`.
    fn reading(&self, period: Span, oldest: Wall, known_from: Wall) -> Reading {
        let needs_outages = period.from < known_from;
        let is_detailed = self.may_replay && self.grid.bucket_ms < SLICE_MS && !needs_outages;
        let (drawn, bucket_ms) = if is_detailed {
            let until = self.series().begins(self.now.after(KEPT_FOR));
            (Span { until: until.min(self.grid.span().until), ..period }, self.grid.bucket_ms)
        } else {
            let days = Grid::covering(period, DAY_MS).span();
            let until = days.until.min(self.archived_until());
            (Span { until, ..days }, self.grid.bucket_ms.max(SLICE_MS))
        };
        Reading {
            name: self.name.clone(),
            selection: self.selection.clone(),
            grid: Grid::covering(drawn, bucket_ms),
            is_detailed,
            needs_outages,
            window: drawn,
            archived: Span { from: oldest, until: self.archived_until() },
        }
    }

    fn archived_until(&self) -> Wall {
        Day::of(self.now.before(ARCHIVED_AFTER)).span().from
    }
}

impl Reading {
    /// Returns whether this can stand in for `other`, of whose window only `needed` matters.
    fn serves(&self, other: &Reading, needed: Span) -> bool {
        (&self.name, &self.selection) == (&other.name, &other.selection)
            && (self.grid.bucket_ms, self.is_detailed) == (other.grid.bucket_ms, other.is_detailed)
            && self.needs_outages >= other.needs_outages
            && self.window.from <= needed.from
            && needed.until <= self.until()
    }

    /// Returns the end of the time for which this has figures.
    fn until(&self) -> Wall {
        self.window.until.min(self.grid.span().until)
    }

    /// Returns a wider reading, if this one may have cut an outage that reaches into the chart.
    fn widened(&self, outages: &mut dyn Iterator<Item = (Wall, Option<Wall>)>) -> Option<Reading> {
        let drawn = self.grid.span();
        let day = Duration::from_millis(DAY_MS);
        let mut window = self.window;
        for (from, until) in outages {
            if from >= drawn.until || until.is_some_and(|until| until <= drawn.from) {
                continue;
            }
            if from <= self.window.from && self.window.from > self.archived.from {
                window.from =
                    drawn.from.before((drawn.from.since(self.window.from) * GROWTH).max(day));
            }
            if until.is_none() && self.window.until < self.archived.until {
                let later = (self.window.until.since(drawn.until) * GROWTH).max(day);
                window.until = drawn.until.after(later).min(self.archived.until);
            }
        }
        (window != self.window)
            .then(|| Reading { window: Grid::covering(window, DAY_MS).span(), ..self.clone() })
    }

    fn scope(&self, fleet: &Fleet, now: Wall) -> Result<Scope> {
        if self.is_detailed {
            Ok(Scope { detailed: Some(self.window), ..Scope::exact(self.window, fleet, now)? })
        } else {
            Scope::new(self.window, fleet, CHANGES_MAX)
        }
    }

    fn read_target(&self, data: &Path, fleet: &Arc<Fleet>, now: Wall) -> Result<TargetChart> {
        let Reading { name, selection, grid, window, .. } = self;
        let mut scope = Scope { bucket_ms: Some(grid.bucket_ms), ..self.scope(fleet, now)? };
        scope.agents =
            agents_of_selection(data, fleet, &fleet.select(&[Pattern::of_target(name)]))?;
        scope.narrow_to(vec![name.clone()], self.needs_outages);
        let past = HistoryWindow::<Buckets>::evaluate(data, fleet, scope)?;

        let mut chart = TargetChart::default();
        for agent in past.agents_of(name) {
            chart.add(*grid, agent, past.counts(name, agent, selection).flat_map(Buckets::iter));
        }
        if self.needs_outages {
            chart.outages = past.whole_outages(*window, selection, |other| other == name);
        }
        match self.widened(&mut chart.outages.iter().map(|it| (it.from, it.until))) {
            Some(wider) => wider.read_target(data, fleet, now),
            None => Ok(chart),
        }
    }

    fn read_site(&self, core: &Core, now: Wall) -> Result<SiteChart> {
        let Reading { name, selection, grid, window, .. } = self;
        let fleet = core.fleet();
        let mut scope = self.scope(&fleet, now)?;
        let end = scope.read.until;
        let size = (grid.bucket_ms, ((end.0 - grid.from.0) / grid.bucket_ms + 1) as usize);
        scope.line_charts = vec![size];
        scope.agents = Some(agents_of_site(&fleet, name));
        // A site can only lose a target that others probe too.
        let catalogue = fleet.catalogue();
        let shared = scope.known_targets().filter(|target| {
            self.needs_outages && {
                let agents = catalogue.candidate_agents(target);
                agents.len() > 1 && agents.contains(name)
            }
        });
        let shared = Vec::from_iter(shared.map(|target| target.label.clone()));
        let omits_lost_targets =
            shared.len() as u64 * (window.length_ms() / DAY_MS) > SHARED_ROWS_MAX;
        scope.narrow_to(if omits_lost_targets { Vec::new() } else { shared }, self.needs_outages);
        // Whole days could have far more rows than that limit.
        scope.is_narrow = true;

        let mut past = HistoryWindow::<Buckets>::evaluate(core.data(), &fleet, scope)?;
        past.connections.extend(core.site_contexts(now));
        let earlier = self.needs_outages.then(|| past.site_report(name, *window, selection, end));
        let incidents = earlier.as_ref().map_or_default(|site| site.incidents(end));
        if let Some(wider) = self.widened(&mut incidents.iter().map(|it| (it.from, it.until))) {
            return wider.read_site(core, now);
        }
        let buckets = past.line_chart(name, size, end).into_iter().take(grid.count).collect();
        Ok(SiteChart { buckets, earlier, omits_lost_targets })
    }
}

impl TargetChart {
    /// Reads the chart of a target from disk alone, without its outages. The buckets of `grid` cover `period`.
    pub fn read(
        (data, fleet): (&Path, &Arc<Fleet>),
        (name, selection): (&Name, &Selection),
        period: Span,
        grid: Grid,
        now: Wall,
    ) -> Result<TargetChart> {
        let reading = Reading {
            name: name.clone(),
            selection: selection.clone(),
            grid,
            is_detailed: grid.bucket_ms < SLICE_MS,
            needs_outages: false,
            window: period,
            archived: period,
        };
        reading.read_target(data, fleet, now)
    }

    fn add(&mut self, grid: Grid, agent: &Name, parts: impl Iterator<Item = (Span, Bucket)>) {
        let buckets = self.agents.entry(agent.clone()).or_default();
        buckets.resize(grid.count, Bucket::default());
        for (span, part) in parts {
            buckets[grid.indices(span)].iter_mut().for_each(|bucket| bucket.merge(&part));
        }
    }
}

impl ChartReader {
    pub fn new(trends: Arc<Trends>) -> ChartReader {
        ChartReader { trends, ..ChartReader::default() }
    }

    /// Returns when the history of a target begins for `selection`, even if memory doesn't reach so far.
    pub fn first_result(&self, target: &Name, selection: &Selection) -> Option<Wall> {
        let trend_data = self.trends.lock_data();
        let past = &trend_data.past;
        let catalogue = &past.scope.catalogue;
        let recent = past.since(target, selection);
        let added = catalogue.get(target)?.added();
        let existed_from =
            if catalogue.predates(added) { trend_data.extended(recent?) } else { added };
        let selected_from = past.selected_spans(target, selection).iter().next()?.from;
        let earliest = existed_from.max(selected_from).max(trend_data.oldest);
        if earliest < past.scope.window.from { Some(earliest) } else { recent }
    }

    /// Returns a target's chart, with the outages that reach into it, and the later ones that memory has.
    pub fn target_chart(&self, core: &Core, request: ChartRequest<'_>) -> Result<TargetChart> {
        let ChartRequest { name, selection, grid, now, .. } = request;
        let read = |reading: &Reading| reading.read_target(core.data(), &core.fleet(), now);
        let stored = self.stored(core, &self.targets, request, &read)?;

        let mut chart = TargetChart::default();
        let past = &self.trends.lock_data().past;
        let shown = Span { until: now, ..grid.span() };
        chart.outages = past.whole_outages(shown, selection, |other| other == name);
        let mut stored_until = Wall(0);
        if let Some((reading, mut stored)) = stored {
            stored_until = reading.until();
            for (agent, buckets) in stored.agents {
                chart.add(grid, &agent, reading.grid.buckets().zip(buckets));
            }
            if reading.needs_outages {
                let is_old = |it: &Outage| it.until.is_some_and(|at| at <= past.scope.window.from);
                stored.outages.retain(|it| is_old(it) && it.until > Some(grid.from));
                let oldest = stored.outages.last().map_or(Wall::LAST, |it| it.from);
                // Memory may have these from the older formats too, but without their causes.
                chart
                    .outages
                    .retain(|it| !is_old(it) || it.from < oldest && it.until < Some(oldest));
                let index = chart.outages.partition_point(|it| !is_old(it));
                chart.outages.splice(index..index, stored.outages);
            }
        }
        for agent in past.agents_of(name) {
            let counts = past.counts(name, agent, selection);
            let parts = counts.flat_map(|counts| counts.buckets(request.series(), now));
            chart.add(grid, agent, parts.filter(|(span, _)| request.uses(*span, stored_until)));
        }
        Ok(chart)
    }

    pub fn site_chart(&self, core: &Core, request: ChartRequest<'_>) -> Result<SiteChart> {
        let ChartRequest { name, grid, now, .. } = request;
        let read = |reading: &Reading| reading.read_site(core, now);
        let stored = self.stored(core, &self.sites, request, &read)?;

        let series = request.series();
        let recent = self.trends.lock_data().past.line_chart(name, series.size(), now);
        let mut parts = Vec::from_iter(series.grid(now).buckets().zip(recent));
        let stored_until = stored.as_ref().map_or_default(|(reading, _)| reading.until());
        parts.retain(|(span, _)| request.uses(*span, stored_until));
        let mut chart = SiteChart::default();
        if let Some((reading, stored)) = stored {
            chart = stored;
            parts.extend(reading.grid.buckets().zip(chart.buckets.drain(..)));
        }
        let mut buckets = vec![QualitySummary::default(); grid.count];
        for (span, part) in parts {
            buckets[grid.indices(span)].iter_mut().for_each(|bucket| bucket.merge(&part));
        }
        Ok(SiteChart { buckets, ..chart })
    }

    /// Returns the part of a chart that memory lacks, if there is any, and how it was read.
    fn stored<T: Clone>(
        &self,
        core: &Core,
        cache: &Mutex<VecDeque<Kept<T>>>,
        request: ChartRequest<'_>,
        read: &dyn Fn(&Reading) -> Result<T>,
    ) -> Result<Option<(Reading, T)>> {
        let trend_data = self.trends.lock_data();
        let known_from = trend_data.past.scope.window.from;
        let from = trend_data.oldest.min(known_from);
        drop(trend_data);
        let on_disk = Span { from, until: request.series().begins(request.now) };
        let Some(needed) = request.grid.span().overlap(on_disk) else { return Ok(None) };
        let reading = request.reading(needed, from, known_from);

        let fleet = core.fleet();
        let changes = core.retroactive_corrections.load(Ordering::Relaxed)
            + core.archive.additions.load(Ordering::Relaxed);
        let find = || {
            let mut cache = lock(cache);
            cache.retain(|kept| {
                let age = request.now.since(kept.read_at).max(kept.read_at.since(request.now));
                Arc::ptr_eq(&kept.fleet, &fleet) && kept.changes == changes && age < KEPT_FOR
            });
            let kept = cache.iter().find(|kept| kept.reading.serves(&reading, needed))?;
            Some((kept.reading.clone(), kept.chart.clone()))
        };
        if let Some(found) = find() {
            return Ok(Some(found));
        }
        let _one_at_a_time = lock(&self.reading);
        // Another request may have read the same meanwhile.
        if let Some(found) = find() {
            return Ok(Some(found));
        }

        let chart = read(&reading)?;
        let mut cache = lock(cache);
        if cache.len() == KEPT_MAX {
            cache.pop_front();
        }
        let read_at = request.now;
        cache.push_back(Kept {
            reading: reading.clone(),
            fleet,
            changes,
            read_at,
            chart: chart.clone(),
        });
        Ok(Some((reading, chart)))
    }
}
