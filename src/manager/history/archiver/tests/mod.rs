//! Compares reports from the records with those from the archive.

mod edits;
mod margin;
mod own_address;
mod readers;
mod reading;
mod retention;
mod world;

use std::fs;

use tempfile::TempDir;

use super::*;
use crate::base::error::Error;
use crate::base::units::format_spaced_length;
use crate::fleet::Selection;
use crate::manager::fleet_file;
use crate::manager::history::report::{self, Format, Report, ReportRequest};
use crate::manager::history::scope::Scope;
use crate::manager::history::statistics::ProbeCounts;
use crate::manager::history::trends::Trends;
use crate::manager::shared::ManagerOptions;
use crate::manager::store::agent_state::{AgentState, ClockSetting};
use crate::manager::store::archive::ArchiveDir;
use crate::manager::store::history::History;
use crate::manager::store::replay::tests::made::{self, name};
use crate::manager::view::web::simulated::look;
use crate::model::record::Body;
use crate::model::stats::charts::Series;
use crate::model::{Failure, FailureKind};
use crate::sys::clock::simulated as time;
use crate::sys::journal::{Depth, Index, compact};
use world::{AGENTS, DAYS, END, HOUR, START, World, hours};

/// A data directory.
struct Data {
    dir: TempDir,
    fleet: Arc<Fleet>,
}

impl Data {
    /// Stores the runs of `world`, except one that is `late`.
    fn new(world: &World, late: Option<usize>) -> Data {
        let dir = tempfile::tempdir().unwrap();
        for (index, run) in world.runs.iter().enumerate().filter(|(index, _)| Some(*index) != late)
        {
            run.store(dir.path(), index as u64 + 1);
        }
        Data { dir, fleet: world.fleet_at(END) }
    }

    fn path(&self) -> &Path {
        self.dir.path()
    }

    fn archive(&self) -> Vec<Change> {
        let mut changes = Vec::new();
        let pass = Pass {
            data: self.path(),
            store: &ArchiveStore::default(),
            fleet: &self.fleet,
            now: END,
        };
        pass.run(&mut |change| {
            changes.push(change);
            Ok(())
        })
        .unwrap();
        changes
    }

    fn file(&self, id: Id, day: u64) -> std::path::PathBuf {
        ArchiveDir::new(self.path(), id).file(Day(Day::of(Wall(START)).0 + day)).path().into()
    }

    fn record_bytes(&self) -> u64 {
        let histories = replay::histories(self.path()).unwrap();
        histories.iter().map(|(_, id, _)| History::reopen(self.path(), *id).unwrap().bytes()).sum()
    }

    fn summarise(&self) {
        for (_, _, dir) in replay::histories(self.path()).unwrap() {
            let (index, _) = Index::open(&dir, Depth::Tails).unwrap();
            for segment in index.epochs().flat_map(|run| &run.segments) {
                if let Some(text) = compact(segment, &[], 12) {
                    fs::write(&segment.path, text).unwrap();
                }
            }
        }
    }

    /// Deletes segments as retention does, as long as the next one begins by `until`.
    fn delete_records(&self, until: Wall) {
        for (agent, id, dir) in replay::histories(self.path()).unwrap() {
            let mut history = History::open(self.path(), id, &agent).unwrap();
            for next in &replay::epochs(&dir).unwrap().concat()[1..] {
                if replay::segment_start(&dir, next, &Default::default()) > Some(until) {
                    break;
                }
                history.delete_oldest().unwrap();
            }
        }
    }

    fn request(&self, period: Span) -> ReportRequest {
        ReportRequest::new(period, END, self.fleet.zone_of(None))
    }

    fn report(&self, period: Span, selection: &Selection) -> Report {
        report::build(self.path(), &self.fleet, self.request(period), selection).unwrap()
    }

    fn for_provider(&self, period: Span) -> Report {
        report::provider::build(self.path(), &self.fleet, self.request(period), &name("attic"))
            .unwrap()
    }

    /// Returns the reports on the fleet, a group and a line.
    fn json(&self, period: Span) -> String {
        let group = Selection::of_group(&name("acme"));
        let reports = [
            self.report(period, &Selection::default()),
            self.report(period, &group),
            self.for_provider(period),
        ];
        reports.map(|report| report.render(Format::Json)).concat()
    }

    fn manager(&self, history_limit: u64) -> Arc<Core> {
        let options = ManagerOptions { history_limit, ..ManagerOptions::of_test(self.path()) };
        let core = Core::assemble(options, None).unwrap();
        core.set_fleet(Fleet::clone(&self.fleet));
        core
    }
}

/// Compares two reports in JSON. Only latencies may differ, by `percent`, and the values of the `ignored` keys.
#[track_caller]
fn assert_same(expected: &str, found: &str, percent: u64, ignored: &[&str], what: &str) {
    let [expected, found] =
        [expected, found].map(|text| Vec::from_iter(text.split([',', '{', '}'])));
    for (index, (old, new)) in expected.iter().zip(&found).enumerate() {
        let [old_us, new_us] =
            [old, new].map(|it| it.split_once("_us\":").and_then(|(_, us)| us.parse::<u64>().ok()));
        let is_close =
            old_us.zip(new_us).is_some_and(|(old, new)| old.abs_diff(new) * 100 <= old * percent);
        let is_ignored = ignored.iter().any(|key| old.contains(key) && new.contains(key));
        let around =
            |all: &[&str]| all[index.saturating_sub(20)..all.len().min(index + 8)].join(" ");
        assert!(
            old == new || is_close || is_ignored,
            "{what}: {old} became {new}\n{}\n{}",
            around(&expected),
            around(&found)
        );
    }
    assert_eq!(expected.len(), found.len(), "{what}");
}

fn seeds() -> std::ops::Range<u64> {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let first: u64 = number("TCPMON_SEED", 1);
    first..first + number("TCPMON_SEEDS", crate::sim::brief_or(1, 30))
}

fn check_seed(seed: u64) {
    let mut world = World::random(seed);
    let zone = world.dice.below(48);
    let from = START + world.dice.below(48 * HOUR);
    let odd = Span { from: Wall(from), until: Wall(from + HOUR + world.dice.below(48 * HOUR)) };
    // Only a UTC day keeps its worst minute, and only an hour its exact counts.
    let periods: [(Span, &[&str]); 3] = [
        (hours(0, 24 * DAYS + 4), &[]),
        (hours(zone, zone + 48), &["peak_"]),
        (odd, &["peak_", "_us\"", "\"probes\"", "\"ok\"", "\"failed\"", "\"success", "loss\""]),
    ];
    let plain = Data::new(&world, None);
    let expected = periods.map(|(period, _)| plain.json(period));

    // One run arrives late, and passes are cut short, each with the fleet of its time.
    let late = world.dice.below(world.runs.len() as u64) as usize;
    let data = Data::new(&world, Some(late));
    for now in (1..=DAYS).map(|day| Wall(START + (24 * day + 2) * HOUR)) {
        let pass = Pass {
            data: data.path(),
            store: &ArchiveStore::default(),
            fleet: &world.fleet_at(now),
            now,
        };
        let outcome = pass
            .run(&mut |_| if world.dice.once_in(2) { Err(Error::new("killed")) } else { Ok(()) });
        assert!(outcome.err().is_none_or(|error| error.to_string() == "killed"));
    }
    world.runs[late].store(data.path(), late as u64 + 1);
    let compare = |stage: &str| {
        for ((period, ignored), expected) in periods.iter().zip(&expected) {
            assert_same(
                expected,
                &data.json(*period),
                5,
                ignored,
                &format!("seed {seed}, {stage}, {period:?}"),
            );
        }
    };
    compare("with a backlog");
    data.archive();
    compare("archived");
    data.delete_records(hours(0, 24 * DAYS - 45).until);
    assert_eq!(data.archive(), [], "seed {seed}");
    compare("deleted");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn reports_are_the_same_from_the_records_and_from_the_archive() {
    seeds().for_each(check_seed);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn whole_days_stay_exact_when_their_records_are_summarised_and_deleted() {
    let data = Data::new(&World::calm(), None);
    let expected = data.json(hours(0, 72));
    assert_eq!(data.archive(), [Change::Added; 8]);
    data.summarise();
    assert_same(&expected, &data.json(hours(0, 72)), 0, &[], "summarised");
    assert!(!has_deleted_records(data.path(), hours(0, 24)).unwrap());
    data.delete_records(END);
    assert!(has_deleted_records(data.path(), hours(0, 24)).unwrap());
    assert_eq!(data.archive(), []);
    assert_same(&expected, &data.json(hours(0, 72)), 0, &[], "deleted");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_backlog_only_fills_the_gaps_of_a_day_whose_results_are_gone() {
    let world = World::calm();
    let latencies = |data: &Data| {
        let report = data.report(hours(0, 72), &Selection::default());
        Vec::from_iter(report.targets.into_iter().map(|target| target.all.counted.latencies))
    };
    let expected = latencies(&Data::new(&world, None));
    for is_deleted in crate::sim::sample([false, true]) {
        let data = Data::new(&world, Some(1));
        data.archive();
        if is_deleted {
            data.delete_records(END)
        } else {
            data.summarise()
        }
        world.runs[1].store(data.path(), 9);
        assert_eq!(latencies(&data), expected);
        assert_eq!(data.archive(), [Change::Revised]);
        assert_eq!(data.archive(), []);
        assert_eq!(latencies(&data), expected);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_corrected_clock_revises_only_the_days_of_its_run() {
    let world = World::calm();
    let set = ClockSetting {
        epoch: world.runs[1].epoch,
        seq: 1,
        ahead_ms: Some(600_000),
        ..ClockSetting::default()
    };
    let state = AgentState { clock_sets: vec![set], ..AgentState::default() };
    let [plain, data] = [None; 2].map(|late| Data::new(&world, late));
    data.archive();
    made::save(plain.path(), "attic", &state);
    made::save(data.path(), "attic", &state);
    assert_eq!(data.archive(), [Change::Revised]);
    // Losing the measurement corrects nothing.
    made::save(data.path(), "attic", &AgentState::default());
    assert_eq!(data.archive(), []);
    data.delete_records(END);
    assert_same(&plain.json(hours(0, 72)), &data.json(hours(0, 72)), 0, &[], "corrected");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_damaged_day_is_rebuilt_or_costs_only_itself() {
    let data = Data::new(&World::calm(), None);
    let [all, first] = [72, 24].map(|until| data.json(hours(0, until)));
    data.archive();
    let file = data.file(Id(1), 1);
    let intact = fs::read_to_string(&file).unwrap();
    let row = format!("{}\n", intact.lines().nth(2).unwrap());
    for damaged in
        ["", &intact[..intact.len() / 2], &intact.replace(&row, ""), &intact.replace("web", "wet")]
    {
        fs::write(&file, damaged).unwrap();
        assert_same(&all, &data.json(hours(0, 72)), 0, &[], "damaged");
        assert_eq!(data.archive(), [Change::Added]);
        assert_eq!(fs::read_to_string(&file).unwrap(), intact);
    }

    data.delete_records(END);
    made::damage(&file, 2);
    assert_same(&first, &data.json(hours(0, 24)), 0, &[], "the day before");
    let text = data.for_provider(hours(24, 48)).render(Format::Text);
    assert!(text.contains("this period were deleted") && text.contains("Incomplete"), "{text}");
    assert!(!text.contains("not measured"), "{text}");
}

#[test]
fn forgotten_targets_are_erased_and_pruned_ones_are_skipped() {
    let mut world = World::calm();
    let mut data = Data::new(&world, None);
    data.archive();
    data.delete_records(END);
    world.edit(END, &["remove"]);
    let fleet = world.fleet_at(END);
    let later = END.offset_by(1);
    let pruned = fleet.catalogue.pruned(later, later).unwrap();
    let forgetting = fleet.catalogue.forgetting(&["web".parse().unwrap()], &[], later);
    for (catalogue, is_on_disk) in [(pruned, true), (forgetting, false)] {
        data.fleet = Arc::new(Fleet { catalogue: Arc::new(catalogue), ..Fleet::clone(&fleet) });
        assert!(!data.json(hours(0, 24)).contains("web"));
        erase::erase_forgotten(data.path(), &ArchiveStore::default(), &data.fleet.catalogue)
            .unwrap();
        assert_eq!(fs::read_to_string(data.file(Id(1), 0)).unwrap().contains("web"), is_on_disk);
        assert_eq!(
            data.report(hours(0, 24), &Selection::default()).targets[0].all.counted.probes,
            288
        );
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn pages_have_the_same_bars_and_outages_from_the_archive() {
    let _time = time::start(1);
    time::set_wall_at_zero(END.0 as i64);
    let data = Data::new(&World::calm(), None);
    let web = name("web");
    let all = Selection::default();
    let shown = || {
        let trends = Trends::of(&data.manager(1 << 30));
        let past = &trends.lock_data().past;
        let bars =
            [Series::Hours, Series::Days].map(|by| past.bars(&web, None, by.grid(END), END, &all));
        let lines = Series::CHARTS.map(|range| past.line_chart(&name("cellar"), range.size(), END));
        format!(
            "{bars:?} {lines:?} {:?}",
            past.newest_outages(usize::MAX, hours(0, 100), &all, &|_| true, &|_, _| true)
        )
    };
    let expected = shown();
    data.archive();
    data.delete_records(hours(0, 70).until);
    assert_same(&expected, &shown(), 0, &[], "the page");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_last_day_of_an_absent_agent_is_archived_and_revised_when_it_returns() {
    let mut world = World::calm();
    world.runs[2].records.retain(|(at, _)| *at >= hours(0, 60).until);
    world.runs[2].records.insert(0, (hours(0, 60).until, made::start()));
    let mut state = AgentState::default();
    let left = hours(0, 36).until;
    state.record_disconnect(left, left, "");
    let [plain, data] = [None, Some(2)].map(|late| Data::new(&world, late));
    made::save(data.path(), "attic", &state);
    let expected = data.json(hours(0, 72));
    data.archive();
    assert!(data.file(Id(1), 1).exists());
    assert_same(&expected, &data.json(hours(0, 72)), 0, &[], "away");

    state.record_reconnect(hours(0, 60).until);
    made::save(data.path(), "attic", &state);
    made::save(plain.path(), "attic", &state);
    world.runs[2].store(data.path(), 3);
    assert_eq!(data.archive(), [Change::Revised, Change::Added, Change::Added]);
    data.delete_records(END);
    assert_same(&plain.json(hours(0, 72)), &data.json(hours(0, 72)), 0, &[], "back");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_replaced_machine_keeps_its_days_when_all_its_records_are_deleted() {
    let mut world = World::calm();
    world.runs[2].id = Id(3);
    let data = Data::new(&world, None);
    let expected = data.json(hours(0, 100));
    data.archive();
    assert_same(&expected, &data.json(hours(0, 100)), 0, &[], "archived");
    data.delete_records(hours(0, 90).until);
    History::open(data.path(), Id(1), &name("attic")).unwrap().delete_oldest().unwrap();
    assert_same(&expected, &data.json(hours(0, 100)), 0, &[], "deleted");
    assert_eq!(data.report(hours(0, 100), &Selection::default()).deleted, []);
}

#[test]
fn the_long_term_files_are_written_with_a_new_day_and_answer_without_the_archive() {
    let _time = time::start(1);
    time::set_wall_at_zero(END.0 as i64);
    let data = Data::new(&World::calm(), None);
    let core = data.manager(1 << 30);
    update(&core, &data.fleet, Duties::ArchiveAndLongTermFiles);
    let lines = data.path().join("lines.json");
    fs::remove_file(&lines).unwrap();
    update(&core, &data.fleet, Duties::ArchiveAndLongTermFiles);
    assert!(!lines.exists());

    data.delete_records(END);
    fs::remove_dir_all(data.path().join("archive")).unwrap();
    let report = data.report(hours(0, 72), &Selection::default());
    assert_eq!((report.outages.len(), report.sites[0].outages.len()), (1, 2));
}

#[test]
fn forgetting_a_group_erases_its_part_of_a_day_and_leaves_the_next_groups_report() {
    let mut world = World::calm();
    world.edit(hours(0, 12).until, &["move", "detach"]);
    let mut data = Data::new(&world, None);
    data.archive();
    data.delete_records(END);
    let bolt = Selection::of_group(&name("bolt"));
    let expected = data.report(hours(0, 72), &bolt).render(Format::Json);

    let catalogue = data.fleet.catalogue.forgetting(&["group:acme".parse().unwrap()], &[], END);
    erase::erase_forgotten(data.path(), &ArchiveStore::default(), &catalogue).unwrap();
    let day = ArchivedDay::read(&ArchiveDir::new(data.path(), Id(1)), Day::of(Wall(START)));
    let till =
        day.unwrap().unwrap().rows.into_iter().find(|row| row.target == name("till")).unwrap();
    // The last hour is the day's margin.
    assert_eq!((till.group, till.scheduled), (Some(name("bolt")), vec![hours(12, 25)]));
    assert_eq!(till.figures.unwrap().total().unwrap().counts.probes, 144);

    data.fleet = Arc::new(Fleet { catalogue: Arc::new(catalogue), ..Fleet::clone(&data.fleet) });
    assert_same(&expected, &data.report(hours(0, 72), &bolt).render(Format::Json), 0, &[], "bolt");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn reports_stay_the_same_after_a_release_before_the_archive_has_pruned_the_catalogue() {
    for seed in 1..=crate::sim::runs(3) {
        let mut world = World::random(seed);
        world.edit(END, &["remove", "move"]);
        let mut data = Data::new(&world, None);
        data.archive();
        data.delete_records(END);
        let expected = data.json(hours(0, 72));

        let later = END.offset_by(1);
        let pruned = data.fleet.catalogue.pruned(later, later).unwrap();
        let text = pruned.to_text();
        let (terms, main): (String, String) =
            text.split_inclusive('\n').partition(|line| line.contains(r#""entry":"terms""#));
        fs::write(data.path().join("fleet.catalogue"), main).unwrap();
        fs::write(data.path().join("fleet.supplement"), terms).unwrap();
        fs::write(data.path().join("fleet.superseded"), data.fleet.catalogue.to_text()).unwrap();
        let mut fleet = Fleet::clone(&data.fleet);
        fleet_file::attach_catalogue(&mut fleet, data.path(), later).unwrap();
        data.fleet = Arc::new(fleet.clone());
        assert_same(&expected, &data.json(hours(0, 72)), 0, &[], &format!("seed {seed}"));

        // What this release prunes stays pruned.
        fleet_file::save_catalogue(data.path(), &pruned).unwrap();
        fleet_file::attach_catalogue(&mut fleet, data.path(), later).unwrap();
        assert_eq!(fleet.catalogue.to_text(), pruned.to_text());
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_year_on_pages_and_the_api_have_old_outages_with_their_causes() {
    let _time = time::start(1);
    time::set_wall_at_zero((END.0 + 200 * world::DAY) as i64);
    let data = Data::new(&World::calm(), None);
    data.archive();
    data.delete_records(END);
    fleet_file::save_catalogue(data.path(), &data.fleet.catalogue).unwrap();
    let core = Core::assemble(ManagerOptions::of_test(data.path()), None).unwrap();
    fs::write(data.path().join("fleet.json"), world::fleet_text(&[])).unwrap();
    core.load(&data.path().join("fleet.json")).unwrap();
    let trends = Trends::of(&core);
    for (path, text, count) in [
        ("/api/v1/outages?since=900d", r#""why":"refused""#, 1),
        ("/api/v1/outages?since=100d", r#""why""#, 0),
        ("/api/v1/outages?since=900d&until=100d&sites=true", r#""cause":"host""#, 2),
        ("/target/web?range=1y", "refused", 1),
        ("/target/web?range=1y", "<time>1 h</time>", 1),
        ("/target/web", "refused", 0),
        ("/site/attic?range=1y", "<time>1 h", 2),
        ("/site/attic", "<time>1 h", 0),
    ] {
        let answer = look(&core, &trends, path);
        assert_eq!(answer.matches(text).count(), count, "{path}: {text}\n{answer}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn pages_list_an_outage_that_began_before_their_month_once_and_with_its_start() {
    let mut world = World::calm();
    for (at, body) in world.runs.iter_mut().flat_map(|run| &mut run.records) {
        let is_of_web = matches!(body, Body::Result(sample) if sample.target == name("web"));
        if is_of_web && hours(40, 99).contains(*at) {
            *body = made::result("web", *at, false);
        }
    }
    let data = Data::new(&world, None);
    fleet_file::save_catalogue(data.path(), &data.fleet.catalogue).unwrap();
    fs::write(data.path().join("fleet.json"), world::fleet_text(&[])).unwrap();
    for (month_begins, in_month) in [(60, 1), (101, 0)] {
        let _time = time::start(1);
        time::set_wall_at_zero((START + month_begins * HOUR + 30 * world::DAY) as i64);
        let core = Core::assemble(ManagerOptions::of_test(data.path()), None).unwrap();
        core.load(&data.path().join("fleet.json")).unwrap();
        let trends = Trends::of(&core);
        let length = format_spaced_length(59 * HOUR);
        for (path, count) in [
            ("/target/web?range=30d", in_month),
            ("/feed.atom", in_month),
            ("/target/web?range=1y", 1),
        ] {
            let page = look(&core, &trends, path);
            assert_eq!(
                page.matches(&format!("{length}<")).count(),
                count,
                "{path}: {length}\n{page}"
            );
        }
    }
}

#[test]
fn the_audit_finds_a_damaged_day_and_whether_its_records_remain() {
    let data = Data::new(&World::calm(), None);
    data.archive();
    let found = |agent: &str| {
        let days = damaged_days(data.path(), &|it| it.as_str() == agent).unwrap();
        Vec::from_iter(days.into_iter().map(|day| (day.path, day.can_rebuild)))
    };
    assert_eq!(found("attic"), []);
    let [second, third] = [1, 2].map(|day| data.file(Id(1), day));
    made::damage(&second, 2);
    fs::write(&third, "").unwrap();
    assert_eq!(found("attic"), [(second.clone(), true), (third.clone(), true)]);
    assert_eq!(found("cellar"), []);
    data.delete_records(hours(0, 40).until);
    assert_eq!(found("attic"), [(second, false), (third, true)]);
}

#[test]
fn the_audit_finds_deleted_days_unless_retention_or_the_user_gave_them_up() {
    // The records reach back into the third day.
    for (deleted, expected) in [
        (&[][..], &[][..]),
        (&[0], &[0]),
        (&[1], &[1]),
        (&[1, 2], &[1, 2]),
        (&[2, 3], &[2]),
        (&[3], &[]),
    ] {
        let data = Data::new(&World::calm(), None);
        data.archive();
        data.delete_records(hours(0, 64).until);
        let found = || {
            let days = damaged_days(data.path(), &|_| true).unwrap();
            Vec::from_iter(days.into_iter().map(|day| (day.path, day.can_rebuild)))
        };
        let lost =
            |days: &[u64]| Vec::from_iter(days.iter().map(|day| (data.file(Id(1), *day), false)));
        for day in deleted {
            fs::remove_file(data.file(Id(1), *day)).unwrap();
        }
        assert_eq!(found(), lost(expected), "{deleted:?}");
        // A day that is rebuilt from a part of its records stays incomplete.
        data.archive();
        assert_eq!(found(), lost(expected), "{deleted:?}");

        for day in expected {
            fs::write(data.file(Id(1), *day).with_extension("lost"), "").unwrap();
        }
        assert_eq!(found(), [], "{deleted:?}");
        let dir = ArchiveDir::new(data.path(), Id(2));
        for day in dir.days().unwrap() {
            ArchiveStore::default().expire(&dir, day, END).unwrap();
            assert_eq!(found(), [], "{deleted:?}");
        }
    }
}

#[test]
fn the_audit_finds_the_loss_of_either_end_of_the_archive_or_of_all_of_it() {
    // Retention has deleted the days before `first`. The records reach back into the fourth day.
    for (first, deleted, is_directory_deleted) in
        [(0, 0..2, false), (0, 2..4, false), (0, 0..4, false), (0, 0..4, true), (2, 2..4, true)]
    {
        let data = Data::new(&World::calm(), None);
        data.archive();
        data.delete_records(hours(0, 96).until);
        let dir = ArchiveDir::new(data.path(), Id(1));
        for day in &dir.days().unwrap()[..first] {
            ArchiveStore::default().expire(&dir, *day, END).unwrap();
        }
        let found = || {
            let days = damaged_days(data.path(), &|agent| *agent == name("attic")).unwrap();
            Vec::from_iter(days.into_iter().map(|day| (day.path, day.can_rebuild)))
        };
        assert_eq!(found(), []);

        let lost = Vec::from_iter(deleted.map(|day| (data.file(Id(1), day), false)));
        lost.iter().for_each(|(path, _)| fs::remove_file(path).unwrap());
        if is_directory_deleted {
            fs::remove_dir_all(data.path().join("archive")).unwrap();
        }
        assert_eq!(found(), lost);
        data.archive();
        assert_eq!(found(), lost);
        for (path, _) in &lost {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(loss_marker(path), "").unwrap();
        }
        assert_eq!(found(), []);
    }
}

#[test]
fn the_audit_misses_no_day_whose_records_were_deleted_before_there_was_an_archive() {
    let data = Data::new(&World::calm(), None);
    data.delete_records(hours(0, 64).until);
    for _ in 0..2 {
        assert!(damaged_days(data.path(), &|_| true).unwrap().is_empty());
        data.archive();
    }
}

#[test]
fn the_archive_tells_the_failures_in_outages_from_the_others() {
    let mut world = World::calm();
    let results = world.runs[0].records.iter_mut().filter_map(|(_, body)| match body {
        Body::Result(sample) if sample.target.as_str() == "gate" => Some(sample),
        _ => None,
    });
    for (index, sample) in results.enumerate() {
        if (100..130).contains(&index) || (330..335).contains(&index) || index % 40 == 20 {
            let why = FailureKind::Refused;
            sample.failure = Some(Failure { why, text: "refused".to_string() });
        }
    }
    let data = Data::new(&world, None);
    let table = || {
        let text = data.report(hours(0, 72), &Selection::default()).text(usize::MAX);
        let (_, table) = text.split_once("FAILED PROBES")?;
        Some(table.split_once("\n\n").map_or(table, |(table, _)| table).to_string())
    };
    let from_records = table().unwrap();
    assert!(from_records.split_whitespace().any(|word| word == "8"), "{from_records}");
    data.archive();
    data.delete_records(hours(0, 64).until);
    assert_eq!(table(), Some(from_records));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn outages_from_before_the_archive_outlast_a_clock_that_is_years_ahead_but_not_the_archive() {
    let data = Data::new(&World::calm(), None);
    let save_after = |days: u64, has_pages: bool| {
        let _time = time::start(1);
        time::set_wall_at_zero((END.0 + days * world::DAY) as i64);
        let core = data.manager(1 << 30);
        if has_pages {
            Trends::of(&core).save(&core)
        } else {
            LongTermFiles::update(&core).unwrap()
        }
        let report = data.report(hours(0, 48), &Selection::default());
        (report.outages.len(), report.sites[0].outages.len())
    };
    assert_eq!(save_after(0, false), (1, 2));
    data.delete_records(hours(0, 60).until);
    data.archive();
    for (days, has_pages) in [(400, false), (0, true), (4_000, true), (0, false)] {
        assert_eq!(save_after(days, has_pages), (1, 2), "after {days} days");
    }

    let dir = ArchiveDir::new(data.path(), Id(1));
    ArchiveStore::default().expire(&dir, dir.days().unwrap()[0], END).unwrap();
    assert_eq!([0, 400].map(|days| save_after(days, false).1), [2, 0]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn only_a_short_period_whose_results_are_gone_has_estimated_figures() {
    let data = Data::new(&World::calm(), None);
    let minutes = Span { from: Wall(START + HOUR / 3), ..hours(0, 1) };
    let is_estimated = |period| {
        data.report(period, &Selection::default()).text(usize::MAX).contains("hourly figures")
    };
    data.archive();
    assert!(!is_estimated(minutes));
    data.summarise();
    assert_eq!([minutes, hours(1, 25)].map(is_estimated), [true, false]);
}

#[test]
fn an_archived_cut_still_excuses_a_host_name_beyond_the_line() {
    let data = Data::new(&World::with_named_vpn(), None);
    let expected = data.json(hours(0, 24));
    assert_eq!(data.archive(), [Change::Added]);
    assert_same(&expected, &data.json(hours(0, 24)), 0, &[], "archived");
}

#[test]
fn erasing_rewrites_the_long_term_files_only_if_they_exist_and_are_the_archivers_duty() {
    let _time = time::start(1);
    time::set_wall_at_zero(END.0 as i64);
    let data = Data::new(&World::calm(), None);
    let core = data.manager(1 << 30);
    let lines = data.path().join("lines.json");
    let is_written = |duties| {
        erase(&core, &data.fleet, duties).unwrap();
        lines.exists()
    };
    assert!(!is_written(Duties::ArchiveAndLongTermFiles));

    LongTermFiles::update(&core).unwrap();
    fs::remove_file(&lines).unwrap();
    assert!(!is_written(Duties::Archive));
    assert!(is_written(Duties::ArchiveAndLongTermFiles));
}

#[test]
fn the_report_on_an_archived_day_is_final_once_the_agent_delivers_a_later_one() {
    let mut world = World::calm();
    let Span { from: left, until: back } = hours(36, 80);
    world.runs[2].records.retain(|(at, _)| *at >= back);
    world.runs[2].records.insert(0, (back, made::start()));
    let data = Data::new(&world, Some(2));
    let mut state = AgentState::default();
    state.record_disconnect(left, left, "");
    made::save(data.path(), "attic", &state);
    data.archive();
    data.delete_records(END);
    assert!(!data.for_provider(hours(24, 40)).is_final());

    world.runs[2].store(data.path(), 3);
    assert!(data.for_provider(hours(24, 40)).is_final());
}
