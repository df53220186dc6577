//! Asks every reader of the past about random periods.

use std::cell::Cell;
use std::rc::Rc;

use super::*;
use crate::manager::history::chart_data::{ChartReader, ChartRequest, TargetChart};
use crate::manager::history::past_outages;
use crate::manager::history::sites::SiteReport;
use crate::manager::history::window::HistoryWindow;
use crate::model::Mono;
use crate::model::stats::ResultAccumulator;
use crate::model::stats::buckets::Grid;
use crate::sys::cancellation;

/// Three days after the last record.
const NOW: Wall = Wall(END.0 + 3 * world::DAY);

/// Returns the result of `work`, and how many histories, days and batches of records it has read.
fn counting_reads<T>(work: impl FnOnce() -> T) -> (T, usize) {
    let count = Rc::new(Cell::new(0));
    let counter = Rc::clone(&count);
    let is_cancelled = move || {
        counter.set(counter.get() + 1);
        false
    };
    (cancellation::run(Box::new(is_cancelled), work), count.get())
}

/// Returns periods before the history, across its start, within it, across its end, after it, and around it.
fn random_periods(world: &mut World) -> [Span; 6] {
    let before = Span { from: Wall(START - 9 * world::DAY), until: Wall(START - world::DAY) };
    let within = Span { from: Wall(START), until: END };
    let after = Span { from: END.offset_by(HOUR as i64), until: NOW };
    let parts = [before, within, after];
    [[0, 0], [0, 1], [1, 1], [1, 2], [2, 2], [0, 2]].map(|ends| {
        let [a, b] = ends.map(|end| {
            let Span { from, until } = parts[end];
            from.0 + world.dice.below(until.0 - from.0)
        });
        Span { from: Wall(a.min(b)), until: Wall(a.max(b) + 1) }
    })
}

fn describe_site(site: &SiteReport) -> String {
    format!("{:?}", site.outages.iter().map(|it| (it.span(), it.cause)).collect::<Vec<_>>())
}

/// Checks that `past` has the downtime of the targets and the outages of the sites in `report`.
#[track_caller]
fn assert_agrees<C: ResultAccumulator>(report: &Report, past: &HistoryWindow<C>, what: &str) {
    let period = report.request.period;
    let all = Selection::default();
    for target in &report.targets {
        assert_eq!(
            past.uptime(&target.label, None, period, &all),
            target.all.uptime,
            "{what}: {}",
            target.name
        );
    }
    for site in &report.sites {
        let found = past.site_report(&site.name, period, &all, past.updated_at);
        assert_eq!(describe_site(&found), describe_site(site), "{what}: {}", site.name);
    }
}

fn report_at_now(data: &Data, period: Span) -> Report {
    let request = ReportRequest { now: NOW, ..data.request(period) };
    report::build(data.path(), &data.fleet, request, &Selection::default()).unwrap()
}

/// Compares the readers that take a period with the report that is `expected`.
fn check_period(data: &Data, core: &Core, expected: &Report, what: &str) {
    let period = expected.request.period;
    let report = report_at_now(data, period);
    assert_eq!(report.outages, expected.outages, "{what}");
    assert_eq!(report.describe_finality(), expected.describe_finality(), "{what}");

    let timelines = past_outages::timelines(core, period, &Selection::default(), NOW).unwrap();
    match timelines {
        Some(timelines) => assert_agrees(expected, &timelines, &format!("{what}, the API")),
        None => assert!(period.until <= Wall(START), "{what}"),
    }
    let request = ReportRequest { now: NOW, ..data.request(period) };
    let provider =
        report::provider::build(data.path(), &data.fleet, request, &name("attic")).unwrap();
    assert_eq!(describe_site(&provider.sites[0]), describe_site(&expected.sites[0]), "{what}");
}

/// Returns the earliest time that a reader of `period` needs. An outage that began earlier is followed
/// back to its start, in steps that may reach eight times as far.
fn needed_from(data: &Data, period: Span) -> Wall {
    let from = period.from.before(DAY / 12);
    let outages = report_at_now(data, hours(0, 102)).outages;
    let ongoing =
        outages.iter().filter(|it| it.from < period.from && it.until.unwrap_or(NOW) > from);
    ongoing.map(|it| period.from.before(period.from.since(it.from) * 8)).fold(from, Wall::min)
}

/// Checks that the days outside of `period` make no difference to how much is read for it.
fn check_reads(data: &Data, core: &Core, period: Span, what: &str) {
    let reads = || {
        let request = || ReportRequest { now: NOW, ..data.request(period) };
        let attic = name("attic");
        [
            counting_reads(|| drop(report_at_now(data, period))).1,
            counting_reads(|| {
                drop(report::provider::build(data.path(), &data.fleet, request(), &attic))
            })
            .1,
            counting_reads(|| {
                drop(report::site_history(data.path(), &data.fleet, &attic, period, Vec::new()))
            })
            .1,
            counting_reads(|| {
                drop(past_outages::timelines(core, period, &Selection::default(), NOW))
            })
            .1,
        ]
    };
    let with_all_days = reads();
    let needed = Day::of(needed_from(data, period))..=Day::of(period.until.after(DAY / 12));
    let mut hidden = Vec::new();
    for dir in AGENTS.map(|(_, id)| ArchiveDir::new(data.path(), id)) {
        for day in dir.days().unwrap().into_iter().filter(|day| !needed.contains(day)) {
            let path = dir.file(day).path().to_path_buf();
            fs::rename(&path, path.with_extension("hidden")).unwrap();
            hidden.push(path);
        }
    }
    assert_eq!(with_all_days, reads(), "{what}");
    hidden.iter().for_each(|path| fs::rename(path.with_extension("hidden"), path).unwrap());
}

fn chart_request<'r>(
    name: &'r Name,
    all: &'r Selection,
    grid: Grid,
    now: Wall,
) -> ChartRequest<'r> {
    ChartRequest { name, selection: all, grid, may_replay: true, now }
}

fn chart_of_web(core: &Core, charts: &ChartReader, grid: Grid) -> Result<TargetChart> {
    charts.target_chart(core, chart_request(&name("web"), &Selection::default(), grid, core.now()))
}

/// Compares the charts by day with the reports on each day.
fn check_charts(plain: &Data, core: &Core, charts: &ChartReader, what: &str) {
    let [web, attic] = ["web", "attic"].map(name);
    let grid = Grid::covering(Span { from: Wall(START - world::DAY), until: NOW }, world::DAY);
    let buckets = &chart_of_web(core, charts, grid).unwrap().agents[&attic];
    let all = Selection::default();
    let line = charts.site_chart(core, chart_request(&attic, &all, grid, NOW)).unwrap().buckets;
    assert_eq!(buckets[0].probes.probes, 0, "{what}");
    for day in 0..=DAYS {
        let report = report_at_now(plain, hours(24 * day, 24 * day + 24));
        let target = report.targets.iter().find(|target| target.name == web).unwrap();
        let counted = &target.agents[0].1.counted;
        let expected_us = counted.latencies.quantile(0.5).unwrap_or(0);
        let index = 1 + day as usize;
        let median_us = buckets[index].spread.map_or(0, |spread| spread.p50_us);
        assert!(median_us.abs_diff(expected_us) * 20 <= expected_us, "{what}, day {day}");
        assert_eq!(buckets[index].loss, counted.loss, "{what}, day {day}");
        assert_eq!(
            line[index].loss(),
            report.sites[0].quality.unwrap_or_default().loss(),
            "{what}, day {day}"
        );
    }
}

fn check_readers(seed: u64) {
    let mut world = World::random(seed);
    let periods = random_periods(&mut world);
    let plain = Data::new(&world, None);
    let data = Data::new(&world, None);
    data.archive();
    data.delete_records(Wall(START + world.dice.below(3 * world::DAY)));
    let core = data.manager(1 << 30);
    let trends = Trends::of(&core);

    for period in periods {
        let what = format!("seed {seed}, {period:?}");
        let expected = report_at_now(&plain, period);
        check_period(&data, &core, &expected, &what);
        assert_agrees(&expected, &trends.lock_data().past, &format!("{what}, the trends"));
        check_reads(&data, &core, period, &what);
    }
    check_charts(&plain, &core, &ChartReader::new(trends), &format!("seed {seed}"));

    let outages = report_at_now(&plain, hours(0, 102)).outages;
    for outage in outages.iter().filter(|outage| outage.target == name("web")) {
        let span = Span { from: outage.from, until: outage.until.unwrap_or(NOW) };
        let causes = past_outages::causes(data.path(), &data.fleet, &outage.target, &[span], NOW);
        assert_eq!(causes.unwrap()[0], outage.cause, "seed {seed}, {span:?}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn all_readers_agree_and_read_only_their_period() {
    let _time = time::start(1);
    time::set_wall_at_zero(NOW.0 as i64);
    seeds().for_each(check_readers);
}

#[test]
fn a_chart_is_read_once_until_the_past_changes_or_half_an_hour_is_over() {
    let _time = time::start(1);
    time::set_wall_at_zero(END.0 as i64);
    let data = Data::new(&World::calm(), None);
    data.archive();
    let core = data.manager(1 << 30);
    let charts = ChartReader::new(Trends::of(&core));
    let reads = |from, until| {
        let grid = Grid::covering(hours(from, until), HOUR);
        counting_reads(|| chart_of_web(&core, &charts, grid).unwrap()).1
    };

    assert!(reads(2, 12) > 0 && reads(50, 60) > 0);
    assert_eq!([reads(2, 12), reads(50, 60)], [0; 2]);
    let first = reads(0, 100);
    assert!(first > 0);
    // Neither a part of the same period nor the last day needs the disk.
    assert_eq!([reads(0, 100), reads(30, 50)], [0; 2]);
    let last_day =
        Grid::covering(Span { from: END.before(Duration::from_hours(24)), until: END }, HOUR / 4);
    assert_eq!(counting_reads(|| chart_of_web(&core, &charts, last_day).unwrap()).1, 0);
    for counter in [&core.retroactive_corrections, &core.archive.additions] {
        counter.fetch_add(1, Ordering::Relaxed);
        assert_eq!([reads(0, 100), reads(0, 100)], [first, 0]);
    }
    time::set_mono(Mono(1_801_000_000));
    assert!(reads(0, 100) > 0);
}

/// Returns a calm world in which `web` also has this `outage`.
fn with_outage_of_web(outage: Span) -> World {
    let mut world = World::calm();
    for run in &mut world.runs {
        for (at, body) in run.records.iter_mut().filter(|(at, _)| outage.contains(*at)) {
            if matches!(body, Body::Result(sample) if sample.target == name("web")) {
                *body = made::result("web", *at, false);
            }
        }
    }
    world
}

#[test]
fn a_chart_of_an_old_period_has_both_ends_of_a_long_outage() {
    let _time = time::start(1);
    time::set_wall_at_zero(END.0 as i64);
    let data = Data::new(&with_outage_of_web(hours(5, 90)), None);
    data.archive();
    let mut expected = report_at_now(&data, hours(0, 102)).outages;
    expected.retain(|it| it.target == name("web") && it.ms > 3 * world::DAY);
    assert_eq!(expected.len(), 1);

    time::set_wall_at_zero((END.0 + 100 * world::DAY) as i64);
    let core = data.manager(1 << 30);
    let charts = ChartReader::new(Trends::of(&core));
    let chart = chart_of_web(&core, &charts, Grid::covering(hours(50, 60), HOUR)).unwrap();
    assert!(chart.outages.contains(&expected[0]), "{:#?}", chart.outages);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_chart_has_the_outages_that_are_too_old_for_memory_even_after_an_abandoned_request() {
    let _time = time::start(1);
    time::set_wall_at_zero(END.0 as i64);
    let data = Data::new(&World::calm(), None);
    data.archive();
    let mut expected = report_at_now(&data, hours(0, 102)).outages;
    expected.retain(|outage| outage.target == name("web"));
    assert!(!expected.is_empty());

    time::set_wall_at_zero((END.0 + 100 * world::DAY) as i64);
    let core = data.manager(1 << 30);
    let charts = ChartReader::new(Trends::of(&core));
    let ask = || chart_of_web(&core, &charts, Grid::covering(hours(0, 102), HOUR));
    let (_, reads) = counting_reads(|| ask().unwrap());
    for allowed in 0..reads {
        core.archive.additions.fetch_add(1, Ordering::Relaxed);
        let left = Cell::new(allowed);
        let is_cancelled = move || left.replace(left.get().wrapping_sub(1)) == 0;
        assert!(cancellation::run(Box::new(is_cancelled), ask).is_err());
        assert_eq!(ask().unwrap().outages, expected, "after {allowed} reads");
    }
}

#[test]
fn a_chart_has_an_old_outage_once_even_if_the_long_term_files_have_it_too() {
    let _time = time::start(1);
    time::set_wall_at_zero(END.0 as i64);
    let data = Data::new(&with_outage_of_web(hours(90, 92)), None);
    update(&data.manager(1 << 30), &data.fleet, Duties::ArchiveAndLongTermFiles);
    let mut expected = report_at_now(&data, hours(0, 102)).outages;
    expected.retain(|outage| outage.target == name("web"));

    // Only the later outage is within the 90 days in memory.
    time::set_wall_at_zero((END.0 + 88 * world::DAY) as i64);
    let outages = || {
        let core = data.manager(1 << 30);
        let charts = ChartReader::new(Trends::of(&core));
        chart_of_web(&core, &charts, Grid::covering(hours(0, 102), HOUR)).unwrap().outages
    };
    assert_eq!(outages(), expected);

    data.delete_records(END);
    fs::remove_dir_all(data.path().join("archive")).unwrap();
    assert_eq!(outages().len(), expected.len());
}
