//! What became of each target lately, for pages, badges, the API and metrics.
//!
//! A thread reads the last ninety days of the histories, and then follows them. When the fleet changes, or
//! records turn out to be of other times, it reads them anew, and answers from before meanwhile.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use super::daily_stats::{Days, Saved};
use super::scope::Scope;
use super::uptime::Uptime;
use super::window::Past;
use crate::base::error::{Error, Result};
use crate::base::json::object_fields;
use crate::manager::runtime::Core;
use crate::manager::store::clock_correction::AllClocks;
use crate::manager::store::tail::{Positions, RunId, Tail, positions};
use crate::model::config::{Fleet, FleetTarget};
use crate::model::maintenance::Span;
use crate::model::metrics::Tally;
use crate::model::record::{Body, Record, SeqSpan};
use crate::model::stats::charts::{Charts, Probes, Series};
use crate::model::{Mono, Name, NamesSeen, Wall};
use crate::sys::clock;
use crate::sys::files;
use crate::sys::threads::{self, STACK_BYTES};

const LOOK_EVERY: Duration = Duration::from_secs(1);
const SAVE_EVERY: Duration = Duration::from_secs(3600);
/// After this time the window ends, and all is read anew, as there are older records than needed.
const READ_EVERY: Duration = Duration::from_secs(30 * 86_400);
/// Records of an epoch that are taken at a time, and of all together.
const LOT: usize = 2_000;
const LOTS: usize = 5 * LOT;
/// Changes that are kept of a row. An agent could make up any number.
const CHANGES_MAX: usize = 1_000;
const DAY: Duration = Duration::from_secs(86_400);
const COUNTERS: &str = "counters.json";
/// The windows whose uptime is shown, with their days.
pub const WINDOWS: [(&str, u32); 3] = [("24h", 1), ("7d", 7), ("30d", 30)];

/// How a target was in an hour or a day.
#[derive(Debug, Clone, Default)]
pub struct Bar {
    pub uptime: Uptime,
    pub probes: Probes,
}

impl Bar {
    pub fn merge(&mut self, other: &Bar) {
        self.uptime.merge(&other.uptime);
        self.probes.add(other.probes);
    }
}

#[derive(Default)]
pub struct Summed {
    pub past: Past<Charts>,
    /// The histories have been read once.
    pub is_complete: bool,
    settling: Cached<()>,
    pub counters: Counters,
    /// Numbers without a record.
    pub missing: u64,
}

/// What metrics count. It is saved, so that the counts go on after a restart, with what was recorded meanwhile.
#[derive(Clone, Default)]
pub struct Counters {
    /// The last record of each run that was counted.
    counted: Positions,
    /// By agent and target.
    pub rows: BTreeMap<(Name, Name), Arc<Tally>>,
}

object_fields!(Counters: counted, rows);

/// What is worked out anew only after fifty times as long as that took: for many targets seldom, for a few
/// whenever it is asked for.
#[derive(Default)]
pub struct Cached<T>(Arc<T>, Mono);

/// Work takes at most 2 % of a core.
const REST: u32 = 50;

impl<T> Cached<T> {
    pub fn get(&mut self, work_out: impl FnOnce() -> T) -> Arc<T> {
        let began = clock::mono();
        if began >= self.1 {
            self.0 = Arc::new(work_out());
            self.1 = clock::mono().after(clock::mono().since(began) * REST);
        }
        Arc::clone(&self.0)
    }
}

#[derive(Default)]
pub struct Trends {
    sums: Mutex<Summed>,
    reader: Mutex<Following>,
}

impl Trends {
    /// The figures now. Lock them for a moment only.
    pub fn sums(&self) -> MutexGuard<'_, Summed> {
        self.sums.lock().expect("trends")
    }

    /// Takes what is new in the histories, and works out all timelines up to `now`, or a moment before.
    pub fn settle(&self, core: &Core, now: Wall) {
        // Nobody waits while the thread reads.
        if let Ok(mut reader) = self.reader.try_lock() {
            let read = reader.read_on(core, self, now);
            read.err().into_iter().for_each(|error| core.failed(error.to_string()));
        }
        let Summed { past, settling, .. } = &mut *self.sums();
        settling.get(|| past.settle(now));
    }

    pub fn start(core: &Arc<Core>) -> Result<Arc<Trends>> {
        let trends = Arc::new(Trends::default());
        let (core, following) = (Arc::clone(core), Arc::clone(&trends));
        threads::start("trends", STACK_BYTES, move || following.follow(&core))?;
        Ok(trends)
    }

    fn follow(&self, core: &Core) {
        let failed = |error: Error| core.failed(error.to_string());
        Saved::check(core.data()).err().into_iter().for_each(failed);
        let mut save_at = Mono(0);
        loop {
            let done = self.reader.lock().expect("reader").read(core, self);
            match done {
                Ok(true) => continue,
                Ok(false) if clock::mono() >= save_at => {
                    save_at = clock::mono().after(SAVE_EVERY);
                    self.save(core);
                }
                Ok(false) => {}
                Err(error) => failed(error),
            }
            clock::sleep(LOOK_EVERY);
        }
    }

    /// Saves what is known of targets whose records may be deleted, and the counters.
    pub fn save(&self, core: &Core) {
        let mut sums = self.sums();
        if sums.is_complete {
            let (fleet, rows) = (core.fleet(), &mut sums.counters.rows);
            rows.retain(|(agent, target), _| fleet.probed_by(agent).any(|of| of.name == *target));
            let (saved, counters) = (sums.past.left_over(core.now()), sums.counters.clone());
            let saved = saved.called(&fleet.edits.names);
            drop(sums);
            let counted = files::keep(&core.data().join(COUNTERS), &counters);
            let failed = [saved.save(core.data()), counted].into_iter().filter_map(Result::err);
            failed.for_each(|error| core.failed(error.to_string()));
        }
    }
}

#[derive(Default)]
struct Following {
    /// `None` until the histories have been read once.
    tail: Option<Tail>,
    /// How often times had changed when they were.
    retold: usize,
    names: NamesSeen,
    clocks: AllClocks,
}

impl Following {
    /// Reads all, or reads on, a lot of each history. Returns whether there is more.
    fn read(&mut self, core: &Core, trends: &Trends) -> Result<bool> {
        let (fleet, now, retold) = (core.fleet(), core.now(), core.retold.load(Ordering::Relaxed));
        let is_good =
            |past: &Past<Charts>| Arc::ptr_eq(&past.fleet, &fleet) && now < past.scope.window.until;
        if retold == self.retold && is_good(&trends.sums().past) {
            return self.read_on(core, trends, now);
        }
        self.read_all(core, trends, fleet, now)?;
        self.retold = retold;
        Ok(true)
    }

    /// Reads the last ninety days anew, and has the tail go on from there. Counters take only what they lack.
    fn read_all(
        &mut self,
        core: &Core,
        trends: &Trends,
        fleet: Arc<Fleet>,
        now: Wall,
    ) -> Result<()> {
        // Some records may be deleted by now: `Past::read` takes what they said from what is saved here.
        trends.save(core);
        if self.tail.is_none() {
            trends.sums().counters = Counters::load(core.data())?;
        }
        let window = Span { from: Series::Days.begins(now), until: now.after(READ_EVERY) };
        let scope = Scope::new(window, &fleet, CHANGES_MAX)?;
        // What is too old to be read counts as read.
        let mut read =
            ReadSoFar { last: positions(core.data(), scope.read.from)?, ..ReadSoFar::default() };
        let counted = trends.sums().counters.counted.clone();
        let mut past = Past::read(core.data(), &fleet, scope, now, |scope, agent, run, record| {
            read.note(run, record.span());
            if counted.get(&run).is_none_or(|last| record.seq > *last) {
                trends.sums().counters.take(agent, run, record, scope);
            }
        })?;
        past.settle(now);
        let mut sums = trends.sums();
        (sums.past, sums.missing, sums.is_complete) = (past, read.missing, true);
        sums.counters.counted.clone_from(&read.last);
        self.tail = Some(Tail::new(core.data(), read.last));
        Ok(())
    }

    fn read_on(&mut self, core: &Core, trends: &Trends, now: Wall) -> Result<bool> {
        let (names, clocks, mut count) = (&mut self.names, &mut self.clocks, 0);
        let Some(tail) = &mut self.tail else { return Ok(false) };
        tail.poll(LOT, |heard| {
            let mut sums = trends.sums();
            let record = heard.line.map(|line| Record::parse_checked(line, names));
            let Some(Ok(record)) = record else {
                sums.missing += heard.span.count();
                return ControlFlow::Continue(());
            };
            let clocks = clocks.of(core.data(), heard.agent, heard.id);
            sums.past.take((heard.agent, heard.id), clocks, heard.epoch, &record, now);
            let Summed { past, counters, .. } = &mut *sums;
            counters.take(heard.agent, (heard.id, heard.epoch), &record, &past.scope);
            count += 1;
            if count < LOTS { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })
    }
}

/// How far each run is read, and how many numbers had no record.
#[derive(Default)]
struct ReadSoFar {
    last: Positions,
    run: Option<RunId>,
    missing: u64,
}

impl ReadSoFar {
    fn note(&mut self, run: RunId, span: SeqSpan) {
        let last = self.last.insert(run, span.seq).unwrap_or_default();
        // What is before the first record of a run was deleted.
        if self.run.replace(run) == Some(run) {
            self.missing += span.first.saturating_sub(last + 1);
        }
    }
}

impl Past<Charts> {
    /// The probes of a target in each hour or day, from one agent or all together.
    pub fn probes(&self, of: &Name, agent: Option<&Name>, by: Series, now: Wall) -> Vec<Probes> {
        let mut all = vec![Probes::default(); by.size().1];
        let agents = self.agents_of(of).filter(|name| agent.is_none_or(|agent| agent == *name));
        for row in agents.flat_map(|agent| self.rows_of(of, agent)) {
            let bars = all.iter_mut().zip(row.counts.probes(by, now));
            bars.for_each(|(sum, bar)| sum.add(bar));
        }
        all
    }

    /// The same with the uptime. A day whose records are gone has the counts that were saved.
    pub fn bars(&self, target: &Name, agent: Option<&Name>, by: Series, now: Wall) -> Vec<Bar> {
        let is_saved = (by, agent) == (Series::Days, None);
        let days = if is_saved { self.days(target, now) } else { Days::new() };
        let (bar_ms, first) = (by.size().0, by.begins(now).0 / by.size().0);
        // Looked up once, as there are ninety bars.
        let changes = self.changes(target, agent, by.begins(now));
        let of = self.scope.targets.get(target);
        let bar = |(no, probes): (u64, Probes)| {
            let span = Span { from: Wall(no * bar_ms), until: Wall((no + 1) * bar_ms).min(now) };
            let uptime = of.map(|of| Uptime::new(span, &of.excluded, &changes)).unwrap_or_default();
            let is_gone = probes.probes == 0 && uptime.known_ms == 0;
            let Some(saved) = days.get(&no).filter(|_| is_gone) else {
                return Bar { uptime, probes };
            };
            let (known_ms, down_ms) = (saved.probes.into(), saved.lost.into());
            Bar { uptime: Uptime { known_ms, down_ms, ..uptime }, probes: *saved }
        };
        (first..).zip(self.probes(target, agent, by, now)).map(bar).collect()
    }

    pub fn uptime_of(&self, target: &Name, agent: Option<&Name>, days: u32, now: Wall) -> Uptime {
        self.uptime(target, agent, Span { from: now.before(DAY * days), until: now })
    }

    /// Since when something is known of a target.
    pub fn since(&self, target: &Name) -> Option<Wall> {
        let changes = self.changes(target, None, self.scope.read.from);
        changes.iter().find(|(_, state)| state.answers().is_some()).map(|(at, _)| *at)
    }

    /// The days of a target for a year, also those whose records are gone.
    pub fn days(&self, target: &Name, now: Wall) -> Days {
        let first = Series::Days.begins(now).0 / Series::Days.size().0;
        let counted = (first..).zip(self.probes(target, None, Series::Days, now));
        self.saved.days(target, counted.filter(|(_, bar)| bar.probes > 0).collect())
    }

    /// What is left of targets when their records are deleted.
    fn left_over(&mut self, now: Wall) -> Saved {
        self.settle(now);
        let targets = self.fleet.targets.iter().map(|FleetTarget { name, .. }| {
            (name, self.days(name, now), self.changes(name, None, Wall(0)).into_owned())
        });
        self.saved.next(now, targets)
    }
}

impl Counters {
    /// Those that were saved. Without any, counting begins now.
    fn load(data: &Path) -> Result<Counters> {
        let saved = files::load(&data.join(COUNTERS)).ok().flatten();
        let counted = positions(data, Wall::LAST)?;
        Ok(saved.unwrap_or(Counters { counted, ..Counters::default() }))
    }

    /// Takes the next record of a run.
    fn take(&mut self, agent: &Name, run: RunId, record: &Record, scope: &Scope) {
        self.counted.insert(run, record.seq);
        let mut add = |target: &Name, change: &dyn Fn(&mut Tally)| {
            // The fleet's name takes no memory of its own.
            if let Some((target, _)) = scope.target(target, record.at) {
                let row = self.rows.entry((agent.clone(), target.clone())).or_default();
                change(Arc::make_mut(row));
            }
        };
        match &record.body {
            Body::Result(sample) => add(&sample.target, &|row| row.add(sample)),
            Body::Skip { target, count, why } => add(target, &|row| row.skip(*count, *why)),
            Body::Summary { of, .. } => {
                of.iter().for_each(|sums| add(&sums.target, &|row| row.add_summary(sums)));
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::shared::ManagerOptions;
    use crate::manager::store::history::History;
    use crate::manager::store::replay::tests::made::{NOW, ONE_SEGMENT, called, epoch, result};
    use crate::model::config::{KeyRule, parse_fleet};
    use crate::model::record::{self, SeqSpan as Numbers};
    use crate::model::{Epoch, Id};
    use crate::sys::clock::simulated as time;
    use crate::sys::files;
    use std::path::Path;

    impl Trends {
        /// Reads all histories, and returns their figures.
        pub fn of(core: &Core) -> Arc<Trends> {
            let trends = Arc::new(Trends::default());
            while trends.reader.lock().unwrap().read(core, &trends).unwrap() {}
            trends.settle(core, core.now());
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
            let past = Past::read(data, &fleet, scope, NOW, |_, _, _, record| {
                if record.seq == 50 {
                    (0..std::mem::take(&mut left))
                        .for_each(|_| _ = history.delete_oldest().unwrap());
                }
            });
            let mut past: Past<Charts> = past.unwrap();
            past.left_over(NOW).save(data).unwrap();
            past.outages(window, |_| true).len()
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
        let sums = trends.sums();
        let web = "web".parse().unwrap();
        assert_eq!(sums.past.agents_of(&web).count(), 1);
        let all = sums.past.days(&web, NOW).into_values().collect::<Vec<_>>();
        assert_eq!(all, [Probes { probes: 2, lost: 1 }]);
    }
}
