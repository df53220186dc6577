//! Recent statistics of each target, for the status page, badges, the API and metrics.
//!
//! A background thread reads the last 90 days of each agent's history, and then follows
//! new records as they are written. When an edit changes the past, or a clock correction moves the
//! timestamps of stored records, the thread replays everything again. Until that replay finishes,
//! queries are answered from the previous data.

use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use super::archiver::{self, Duties};
use super::scope::{CHANGES_MAX, Scope};
use super::uptime::Uptime;
use super::window::{HistoryWindow, oldest};
use crate::base::error::Result;
use crate::base::json::object_fields;
use crate::fleet::{Fleet, Matcher, Selection};
use crate::manager::runtime::Core;
use crate::manager::store::clock_correction::ClocksCache;
use crate::manager::store::tail::{Positions, RunId, Tail, positions};
use crate::model::maintenance::Span;
use crate::model::metrics::Tally;
use crate::model::record::{Body, Record};
use crate::model::stats::charts::{Charts, Series};
use crate::model::{Mono, Name, NameInterner, Wall};
use crate::sys::clock;
use crate::sys::files::StateFile;
use crate::sys::threads::{self, STACK_BYTES, lock};

pub use super::window::Bar;

/// How often new records are added to the trends.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const PAUSE_MIN: Duration = Duration::from_hours(1);
/// The minimum pause between two saves, as a multiple of the time that the previous one took.
const PAUSE_FACTOR: u32 = 200;
/// How often the histories are reloaded, to drop data that is no longer needed. Each load uses a
/// time window that extends this far into the future, so that it covers new records until the next
/// reload.
const RELOAD_INTERVAL: Duration = Duration::from_hours(30 * 24);
/// The maximum number of records read from one epoch in one poll.
const RECORDS_PER_EPOCH: usize = 2_000;
/// The maximum number of records read from all histories in one poll.
const RECORDS_PER_POLL: usize = 5 * RECORDS_PER_EPOCH;
const HOUR_MS: u64 = 3_600_000;
const DAY: Duration = Duration::from_hours(24);
/// The windows for which uptime is shown, as a label and a length in days.
pub const WINDOWS: [(&str, u32); 3] = [("24h", 1), ("7d", 7), ("30d", 30)];

/// Returns the period of `days` days that ends at `now`.
pub fn last_days(days: u32, now: Wall) -> Span {
    Span { from: now.before(DAY * days), until: now }
}

/// The statistics accumulated from all histories.
#[derive(Default)]
pub struct TrendData {
    pub past: HistoryWindow<Charts>,
    /// Whether the initial replay has finished.
    pub is_complete: bool,
    /// Rate-limits calls to [`HistoryWindow::update_timelines`]. The cache holds no value; it is
    /// used only for its expiry time.
    settling: Cached<()>,
    pub counters: Counters,
    /// The number of missing records, counted from gaps in the sequence numbers.
    pub missing: u64,
    /// The earliest time of which anything was stored when `past` was read.
    pub oldest: Wall,
}

impl TrendData {
    /// Returns when a history may have begun that is known `since` that time. It can only be older if it
    /// fills the time in memory.
    pub fn extended(&self, since: Wall) -> Wall {
        if since.since(self.past.scope.window.from) < DAY { self.oldest.min(since) } else { since }
    }

    /// Switches to `fleet` if it has been edited. Returns false if the history has to be read again.
    fn follow_edit(&mut self, fleet: &Arc<Fleet>, now: Wall) -> bool {
        if Arc::ptr_eq(&self.past.fleet, fleet) {
            return true;
        }
        self.counters.retain_probed(fleet);
        self.past.follow_edit(fleet, now)
    }
}

/// The probe counters that are exported as metrics.
///
/// The counters are saved together with the position of the last counted record in each agent run.
/// This lets counting resume after a restart without missing any records.
#[derive(Clone, Default)]
pub struct Counters {
    /// For each run of each agent process, the sequence number of the last record that has been
    /// counted.
    counted: Positions,
    /// The probe counters, keyed by agent name and target name.
    pub rows: BTreeMap<(Name, Name), Arc<Tally>>,
}

object_fields!(Counters: counted, rows);

/// A cached value whose lifetime is proportional to the time it took to compute.
///
/// For a small fleet the value is effectively always fresh. For a large one it is recomputed rarely
/// enough to bound the CPU cost.
#[derive(Default)]
pub struct Cached<T> {
    value: Arc<T>,
    expires: Mono,
}

/// How long a value is cached, as a multiple of the time it took to compute. A factor of 50 limits
/// recomputation to about 2% of one CPU core.
const COOLDOWN_FACTOR: u32 = 50;

impl<T> Cached<T> {
    /// Returns the cached value, first replacing it with the result of `compute` if it has expired.
    pub fn get(&mut self, compute: impl FnOnce() -> T) -> Arc<T> {
        let start = clock::mono();
        if start >= self.expires {
            self.value = Arc::new(compute());
            self.expires = clock::mono().after(clock::mono().since(start) * COOLDOWN_FACTOR);
        }
        Arc::clone(&self.value)
    }
}

/// A thread-safe store of each target's recent statistics, with the reader that updates them from
/// the stored records.
#[derive(Default)]
pub struct Trends {
    sums: Mutex<TrendData>,
    reader: Mutex<HistoryReader>,
}

impl Trends {
    /// Locks and returns the current statistics. Hold the guard only briefly.
    pub fn lock_data(&self) -> MutexGuard<'_, TrendData> {
        lock(&self.sums)
    }

    /// Reads newly stored records and brings all timelines up to `now`. The recomputation is
    /// rate-limited (see [`Cached`]), so the timelines may lag slightly.
    pub fn refresh(&self, core: &Core, now: Wall) {
        // Use `try_lock` and skip the read if the background thread is already reading, so that the
        // caller doesn't block.
        if let Ok(mut reader) = self.reader.try_lock() {
            core.report_if_failed(reader.read_new(core, self, now).map(drop));
        }
        let TrendData { past, settling, .. } = &mut *self.lock_data();
        settling.get(|| {
            past.connections.extend(core.site_contexts(now));
            past.update_timelines(now);
        });
    }

    /// Spawns the background threads that keep the statistics and the archive up to date.
    pub fn start(core: &Arc<Core>) -> Result<Arc<Trends>> {
        let trends = Arc::new(Trends::default());
        archiver::start(core, Duties::Archive)?;
        let (core, shared) = (Arc::clone(core), Arc::clone(&trends));
        threads::start("trends", STACK_BYTES, move || run(&core, &shared))?;
        Ok(trends)
    }

    /// Reads the next batch of records, and returns whether there may be more.
    fn read(&self, core: &Core) -> Result<bool> {
        lock(&self.reader).read(core, self)
    }

    /// Saves the daily statistics, the site timelines and the counters, and logs any failure.
    /// Does nothing until the initial replay has finished.
    pub fn save(&self, core: &Core) {
        let mut trend_data = self.lock_data();
        if !trend_data.is_complete {
            return;
        }
        trend_data.counters.retain_probed(&core.fleet());
        let now = core.now();
        let files = trend_data.past.updated_long_term_files(core, &|past, target| {
            past.days(target, now, &Selection::default())
        });
        let counters = trend_data.counters.clone();
        // Release the lock before writing to disk.
        drop(trend_data);

        let saved = files.and_then(|files| files.save(core.data()));
        let counted = Counters::file(core.data()).save(&counters);
        core.report_if_failed(saved);
        core.report_if_failed(counted);
    }
}

fn run(core: &Core, trends: &Trends) {
    let mut pause = Duration::ZERO;
    loop {
        follow_records(core, trends, clock::mono().after(pause));
        let started = clock::mono();
        trends.save(core);
        pause = PAUSE_MIN.max(clock::mono().since(started) * PAUSE_FACTOR);
    }
}

/// Adds new records to `trends`, until it is the time `until` and all of them have been read.
fn follow_records(core: &Core, trends: &Trends, until: Mono) {
    loop {
        match trends.read(core) {
            Ok(true) => continue,
            Ok(false) if clock::mono() >= until => return,
            Ok(false) => {}
            Err(error) => core.report_failure(error.to_string()),
        }
        clock::sleep(POLL_INTERVAL);
    }
}

/// Feeds stored records into [`Trends`].
#[derive(Default)]
struct HistoryReader {
    /// The position for incremental reads, or `None` before the initial replay.
    tail: Option<Tail>,
    /// The value of `Core::retroactive_corrections` at the last replay. If it has changed, the
    /// timestamps of past records have been corrected, so the histories must be replayed again.
    clock_corrections: usize,
    names: NameInterner,
    clocks: ClocksCache,
}

impl HistoryReader {
    /// Reloads all histories if the loaded data is outdated, and otherwise reads the next batch of
    /// new records. Returns whether there may be more to read.
    fn read(&mut self, core: &Core, trends: &Trends) -> Result<bool> {
        let fleet = core.fleet();
        let now = core.now();
        let clock_corrections = core.retroactive_corrections.load(Ordering::Relaxed);
        let mut trend_data = trends.lock_data();
        let is_current = clock_corrections == self.clock_corrections
            && now < trend_data.past.scope.window.until
            && trend_data.follow_edit(&fleet, now);
        drop(trend_data);
        if is_current {
            return self.read_new(core, trends, now);
        }
        self.reload(core, trends, fleet, now)?;
        self.clock_corrections = clock_corrections;
        Ok(true)
    }

    /// Rebuilds the statistics by replaying the last 90 days of records. Later reads continue from
    /// where the replay ended. Records that are already included in the exported metric counters
    /// are not counted again.
    fn reload(&mut self, core: &Core, trends: &Trends, fleet: Arc<Fleet>, now: Wall) -> Result<()> {
        // Save the statistics before rebuilding them, because some of the underlying records may
        // have been deleted since the last replay. `HistoryWindow::read` falls back to the saved
        // statistics for those records.
        trends.save(core);
        if self.tail.is_none() {
            trends.lock_data().counters = Counters::load(core.data())?;
        }
        let window = Span { from: Series::Days.begins(now), until: now.after(RELOAD_INTERVAL) };
        // The records that the replay skips count as already read.
        let mut read = positions(core.data(), Wall::LAST)?;
        let mut previous_run = None;
        let mut missing = 0;
        let counted = trends.lock_data().counters.counted.clone();
        let detailed =
            Span { from: Wall(Series::Quarters.begins(now).0 / HOUR_MS * HOUR_MS), ..window };
        let scope = Scope {
            detailed: Some(detailed),
            counted: Some(counted.clone()),
            follows_edits: true,
            line_charts: Series::ALL.map(Series::size).into(),
            ..Scope::new(window, &fleet, CHANGES_MAX)?
        };
        let mut history =
            HistoryWindow::read(core.data(), &fleet, scope, now, |matcher, agent, run, record| {
                let last = read.insert(run, record.seq).unwrap_or_default();
                // Count skipped sequence numbers as missing records, but only within one agent run.
                // Any records before a run's first stored record were deleted on purpose.
                if previous_run.replace(run) == Some(run) {
                    missing += record.span().first.saturating_sub(last + 1);
                }
                if counted.get(&run).is_none_or(|last| record.seq > *last) {
                    trends.lock_data().counters.count_record(agent, run, record, matcher);
                }
            })?;
        history.update_timelines(now);
        let oldest = oldest(core.data(), &history.scope.catalogue).unwrap_or(now);
        let mut trend_data = trends.lock_data();
        trend_data.oldest = oldest;
        trend_data.past = history;
        trend_data.missing = missing;
        trend_data.is_complete = true;
        trend_data.counters.counted.clone_from(&read);
        self.tail = Some(Tail::new(core.data(), read));
        Ok(())
    }

    /// Reads one batch of newly stored records. Returns whether there may be more.
    fn read_new(&mut self, core: &Core, trends: &Trends, now: Wall) -> Result<bool> {
        let Some(tail) = &mut self.tail else { return Ok(false) };
        // Records that are applied before the edit that caused them would force a reload.
        let fleet = core.fleet();
        trends.lock_data().follow_edit(&fleet, now);
        let mut count = 0;
        tail.poll(RECORDS_PER_EPOCH, |entry| {
            let mut trend_data = trends.lock_data();
            let record = entry.line.map(|line| Record::parse_checked(line, &mut self.names));
            let Some(Ok(record)) = record else {
                trend_data.missing += entry.span.count();
                return ControlFlow::Continue(());
            };
            let clocks = self.clocks.get(core.data(), entry.agent, entry.id);
            let TrendData { past, counters, .. } = &mut *trend_data;
            let matcher = past.apply((entry.agent, entry.id), clocks, entry.epoch, &record, now);
            counters.count_record(entry.agent, (entry.id, entry.epoch), &record, matcher);
            count += 1;
            let is_done = count >= RECORDS_PER_POLL;
            if is_done { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })
    }
}

impl HistoryWindow<Charts> {
    /// Returns the uptime over the last `days` days, overall or as seen by `agent`.
    pub fn uptime_of(
        &self,
        target: &Name,
        agent: Option<&Name>,
        days: u32,
        now: Wall,
        selection: &Selection,
    ) -> Uptime {
        self.uptime(target, agent, last_days(days, now), selection)
    }
}

impl Counters {
    fn file(data: &Path) -> StateFile {
        StateFile::new(data.join("counters.json"), "the counters of metrics")
    }

    /// Loads the saved metric counters. If there are none, the counters start at zero and count
    /// only the records that are stored from now on.
    fn load(data: &Path) -> Result<Counters> {
        let saved = Counters::file(data).load_or_log();
        let counted = positions(data, Wall::LAST)?;
        Ok(saved.unwrap_or(Counters { counted, ..Counters::default() }))
    }

    /// Drops the counters of the agent-target pairs that are not in `fleet`.
    fn retain_probed(&mut self, fleet: &Fleet) {
        let targets: HashMap<_, _> = fleet.targets.iter().map(|it| (&it.name, it)).collect();
        self.rows.retain(|(agent, name), _| {
            targets.get(name).is_some_and(|target| target.probed_by(agent))
        });
    }

    /// Adds a record to the metric counters, and marks it as the last record counted for `run`.
    fn count_record(&mut self, agent: &Name, run: RunId, record: &Record, matcher: &Matcher) {
        self.counted.insert(run, record.seq);
        let mut update = |name: &Name, add: &dyn Fn(&mut Tally)| {
            // The record has the name that the target had at the time.
            if let Some(target) = matcher.target(name, record.at) {
                let key = (agent.clone(), target.label.clone());
                add(Arc::make_mut(self.rows.entry(key).or_default()));
            }
        };
        match &record.body {
            Body::Result(sample) => update(&sample.target, &|tally| tally.add(sample)),
            Body::Skip { target, count, why } => update(target, &|tally| tally.skip(*count, *why)),
            Body::Summary { of: summaries, .. } => {
                for summary in summaries {
                    update(&summary.target, &|tally| tally.add_summary(summary));
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};
    use crate::manager::shared::ManagerOptions;
    use crate::manager::store::history::History;
    use crate::manager::store::replay::tests::made::{NOW, ONE_SEGMENT, called, epoch, result};
    use crate::model::record::{self, SeqSpan as Numbers};
    use crate::model::stats::charts::Probes;
    use crate::model::{Epoch, Id};
    use crate::sys::clock::simulated as time;
    use crate::sys::files;
    use std::path::Path;

    impl Trends {
        /// Reads all histories and returns their statistics.
        pub fn of(core: &Core) -> Arc<Trends> {
            let trends = Arc::new(Trends::default());
            while trends.read(core).unwrap() {}
            trends.refresh(core, core.now());
            trends
        }
    }

    #[test]
    fn what_takes_long_is_done_seldom() {
        let _time = time::start(1);
        let (mut kept, mut done) = (Cached::default(), Vec::new());
        for (at_ms, took_ms) in [(0, 0), (0, 0), (1, 10), (510, 9), (511, 0), (511, 0)] {
            time::set_mono(Mono(at_ms * 1_000));
            kept.get(|| {
                time::set_mono(Mono((at_ms + took_ms) * 1_000));
                done.push(at_ms);
            });
        }
        assert_eq!(done, [0, 0, 1, 511, 511]);
    }

    #[test]
    fn outages_stay_known_if_their_records_are_deleted_while_they_are_read() {
        let (_time, _disk) = (time::start(1), files::simulated::start());
        let (data, agent) = (Path::new("/data"), "a".parse().unwrap());
        let text = r#"{"agents":[{"name":"a","address":"127.0.0.1:1"}],
            "targets":[{"name":"web","address":"127.0.0.1:3","interval":"10s"}]}"#;
        let fleet = Arc::new(parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap());
        let mut history = History::open(data, Id(7), &agent).unwrap();
        history.segment_bytes = 4096;
        for no in 1..=600 {
            // An outage begins with each hundredth result.
            let at = NOW.before(Duration::from_secs(6_000 - 10 * no));
            let (mut line, span) = (String::new(), Numbers { first: no, seq: no });
            record::write_line(&mut line, span, at, &result("web", at, no % 100 >= 5));
            history.take_line(Epoch(0xe), line.trim_end().as_bytes()).unwrap();
            history.write().unwrap();
        }
        let mut read = |deleted: u32| {
            let mut left = deleted;
            let window = Span { from: Wall(0), until: NOW };
            let scope = Scope::new(window, &fleet, CHANGES_MAX).unwrap();
            let past = HistoryWindow::read(data, &fleet, scope, NOW, |_, _, _, record| {
                if record.seq == 50 {
                    (0..std::mem::take(&mut left))
                        .for_each(|_| _ = history.delete_oldest().unwrap());
                }
            });
            let mut past: HistoryWindow<Charts> = past.unwrap();
            past.update_timelines(NOW);
            past.long_term_files(NOW, &HistoryWindow::saved_days).save(data).unwrap();
            past.newest_outages(usize::MAX, window, &Selection::default(), &|_| true, &|_, _| true)
                .len()
        };
        assert_eq!([0, 8, 0, 4, 0].map(&mut read), [6; 5]);
    }

    #[test]
    fn only_targets_of_the_fleet_are_counted() {
        let _time = time::start(1);
        time::set_wall_at_zero(NOW.0 as i64);
        let dir = tempfile::tempdir().unwrap();
        let core = Core::assemble(ManagerOptions::of_test(dir.path()), None).unwrap();
        let fleet = dir.path().join("fleet.json");
        let text = r#"{"agents":[{"name":"a","address":"127.0.0.1:1"}],
            "targets":[{"name":"web","address":"127.0.0.1:3"}]}"#;
        files::replace(&fleet, text.as_bytes()).unwrap();
        core.load(&fleet).unwrap();
        called(dir.path(), Id(7), "a");
        let mut history = epoch(dir.path(), Id(7), 1, Epoch(0xe), ONE_SEGMENT);
        let earlier = NOW.before(Duration::from_secs(10));
        history.put(earlier, result("web", earlier, false));
        let made_up = (0..50).map(|n| format!("made-up-{n}"));
        for target in made_up.chain(["web".into()]) {
            history.put(NOW, result(&target, NOW, true));
        }
        let trends = Trends::of(&core);
        let sums = trends.lock_data();
        let web = "web".parse().unwrap();
        assert_eq!(sums.past.agents_of(&web).count(), 1);
        let all =
            sums.past.days(&web, NOW, &Selection::default()).into_values().collect::<Vec<_>>();
        assert_eq!(all, [Probes { probes: 2, lost: 1 }]);
        for series in [Series::Hours, Series::Days] {
            let mut total = Bar::default();
            for bar in sums.past.bars(&web, None, series.grid(NOW), NOW, &Selection::default()) {
                total.merge(&bar);
            }
            assert_eq!(total.probes, all[0], "{series:?}");
        }
    }
}
