//! Tests which days and records the reader takes from one history.

use super::*;
use crate::fleet::{KeyRule, parse_fleet};
use crate::manager::history::window::HistoryWindow;
use crate::manager::store::tail::Positions;
use crate::model::Epoch;
use crate::model::stats::Spans;

/// Returns the time of the records of `cellar` that the reader passes on for `scope`.
pub fn replayed(data: &Data, scope: &Scope, now: Wall) -> Option<Span> {
    let cellar = name("cellar");
    let history = StoredHistory::open(data.path(), &cellar, Id(2)).unwrap();
    let mut times: Option<Span> = None;
    let mut add = |_: &_, _, record: &crate::model::record::Record| {
        let span = Span { from: record.at, until: record.at.offset_by(1) };
        times = Some(times.unwrap_or(span).hull(span));
    };
    history.read::<ProbeCounts>(scope, now, &mut add).unwrap();
    times
}

fn window(data: &Data, scope: Scope) -> HistoryWindow<ProbeCounts> {
    HistoryWindow::evaluate(data.path(), &data.fleet, scope).unwrap()
}

pub fn exact(data: &Data, period: Span) -> Scope {
    Scope::exact(period, &data.fleet, END).unwrap()
}

fn archived() -> Data {
    let data = Data::new(&World::calm(), None);
    data.archive();
    data
}

#[test]
fn only_the_days_of_a_period_and_its_margins_are_read() {
    let data = archived();
    for (period, days) in [(hours(30, 40), hours(24, 48)), (hours(24, 48), hours(0, 72))] {
        let found = window(&data, exact(&data, period)).archived_time(&name("cellar"));
        assert_eq!(Vec::from(found), [days]);
        assert_eq!(replayed(&data, &exact(&data, period), END), None);
    }
}

#[test]
fn records_are_replayed_from_just_before_the_first_time_without_a_day() {
    let data = archived();
    let times = replayed(&data, &exact(&data, hours(0, 102)), END).unwrap();
    assert!(hours(85, 96).contains(times.from) && times.until > hours(0, 101).until, "{times:?}");

    fs::remove_file(data.file(Id(2), 1)).unwrap();
    let times = replayed(&data, &exact(&data, hours(0, 90)), END).unwrap();
    assert!(hours(12, 24).contains(times.from) && hours(48, 66).contains(times.until), "{times:?}");
}

#[test]
fn a_replay_begins_before_a_pause_that_lasts_beyond_the_last_day() {
    let mut world = World::calm();
    let mut later = world.runs[3].records.clone();
    later.retain(|(at, _)| *at >= hours(0, 50).until);
    world.runs[3].records.retain(|(at, _)| *at < hours(0, 10).until);
    world.runs.push(world::Run { epoch: Epoch(9), records: later, ..world.runs[3] });
    let data = Data::new(&world, None);
    data.archive();
    fs::remove_file(data.file(Id(2), 2)).unwrap();
    let times = replayed(&data, &exact(&data, hours(30, 60)), END).unwrap();
    assert!(hours(0, 10).contains(times.from), "{times:?}");
}

#[test]
fn the_time_before_the_first_record_is_not_replayed() {
    let data = archived();
    let period = Span { from: Wall(START - 9 * world::DAY), ..hours(0, 40) };
    assert_eq!(replayed(&data, &exact(&data, period), END), None);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_day_that_is_not_over_leaves_its_records_to_a_reader_that_follows_them() {
    let data = archived();
    let scope = || Scope::new(hours(0, 200), &data.fleet, 100).unwrap();
    for (now, until) in [(47, 24), (48, 48)] {
        let now = hours(0, now).until;
        let past = HistoryWindow::<ProbeCounts>::read(
            data.path(),
            &data.fleet,
            scope(),
            now,
            |_, _, _, _| {},
        );
        assert_eq!(Vec::from(past.unwrap().archived_time(&name("cellar"))), [hours(0, until)]);
    }
}

#[test]
fn archived_records_are_replayed_if_the_metrics_have_not_counted_them() {
    let world = World::calm();
    let data = Data::new(&world, None);
    data.archive();
    let cellar = name("cellar");
    let history = StoredHistory::open(data.path(), &cellar, Id(2)).unwrap();
    let run = &world.runs[3];
    let total = run.records.len() as u64;
    for (position, replays_all) in [(0, true), (total, false)] {
        let counted = Some(Positions::from([((run.id, run.epoch), position)]));
        let scope = Scope { counted, ..Scope::new(hours(0, 102), &data.fleet, 100).unwrap() };
        let mut replayed = 0;
        history.read::<ProbeCounts>(&scope, END, &mut |_, _, _| replayed += 1).unwrap();
        assert_eq!(replayed == total, replays_all, "{replayed} of {total}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_part_of_a_day_is_counted_from_results_and_a_detailed_one_from_summaries_too() {
    let data = archived();
    let is_approximate = |detailed: bool| {
        let scope =
            Scope { detailed: detailed.then(|| hours(30, 32)), ..exact(&data, hours(30, 32)) };
        window(&data, scope).is_approximate(&name("attic"))
    };
    assert_eq!([false, true].map(is_approximate), [false, false]);
    data.summarise();
    assert_eq!([false, true].map(is_approximate), [true, false]);
    data.delete_records(END);
    assert_eq!([false, true].map(is_approximate), [true, true]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn later_days_are_read_only_until_each_older_target_has_a_result() {
    let mut world = World::calm();
    let is_of_vpn = |body: &Body| match body {
        Body::Result(sample) => sample.target == name("vpn"),
        Body::Began { target, .. } => *target == name("vpn"),
        _ => false,
    };
    let complete = Data::new(&world, None);
    world.runs[3].records.retain(|(at, body)| !is_of_vpn(body) || *at >= hours(0, 71).until);
    let late = Data::new(&world, None);
    for (mut data, dates_targets, until) in
        [(complete, true, 24), (Data::new(&world, None), false, 24), (late, true, 72)]
    {
        // Without a stored catalogue, all targets are older than it.
        let fleet = parse_fleet(world::fleet_text(&[]).as_bytes(), KeyRule::Waived).unwrap();
        data.fleet = Arc::new(fleet);
        data.archive();
        let scope = Scope { dates_targets, ..exact(&data, hours(2, 12)) };
        assert_eq!(
            Vec::from(window(&data, scope).archived_time(&name("cellar"))),
            [hours(0, until)]
        );
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn deleted_time_is_that_without_records_or_a_day_since_the_history_began() {
    let cellar = name("cellar");
    let deleted =
        |data: &Data, period| Vec::from(window(data, exact(data, period)).deleted_time(&cellar));
    let data = archived();
    fs::remove_file(data.file(Id(2), 1)).unwrap();
    assert_eq!(deleted(&data, hours(2, 102)), []);
    data.delete_records(hours(0, 90).until);
    made::damage(&data.file(Id(2), 2), 2);
    assert_eq!(deleted(&data, hours(2, 102)), [hours(24, 72)]);
    assert_eq!(deleted(&data, hours(2, 12)), [hours(24, 48)]);

    // Without the first day, nobody knows when the history began.
    let data = Data::new(&World::calm(), None);
    data.delete_records(hours(0, 40).until);
    data.archive();
    let history = StoredHistory::open(data.path(), &cellar, Id(2)).unwrap();
    let until = history.retained_since().unwrap().unwrap();
    assert!(hours(25, 40).contains(until));
    for period in [hours(2, 12), hours(2, 102), hours(80, 90)] {
        assert_eq!(deleted(&data, period), [Span { from: Wall(0), until }]);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_history_without_records_ends_with_its_last_day_unless_it_went_on() {
    let cellar = name("cellar");
    for (has_last_day, until) in [(true, hours(0, 120).until), (false, Wall::LAST)] {
        let mut data = archived();
        if has_last_day {
            let now = hours(0, 130).until;
            data.fleet = Arc::new(Fleet { agents: Vec::new(), ..Fleet::clone(&data.fleet) });
            let pass = Pass {
                data: data.path(),
                store: &ArchiveStore::default(),
                fleet: &data.fleet,
                now,
            };
            pass.run(&mut |_| Ok(())).unwrap();
        }
        let mut history = History::reopen(data.path(), Id(2)).unwrap();
        while history.delete_oldest().unwrap() > 0 {}
        let stored = StoredHistory::open(data.path(), &cellar, Id(2)).unwrap();
        assert_eq!(stored.deleted_period().unwrap(), Some(Span { from: Wall(START), until }));

        // Its days show that it has delivered an earlier period.
        let before = Span { from: Wall(START - 9 * world::DAY), until: Wall(START - world::DAY) };
        let past = window(&data, exact(&data, before));
        assert!(past.delivered_until(&cellar, &Default::default()) >= Some(hours(0, 72).until));
        assert_eq!(past.archived_time(&cellar), Spans::default());
    }
}

#[test]
fn an_archive_without_a_history_is_listed_unless_its_agent_is_forgotten() {
    let data = archived();
    fs::remove_dir_all(data.path().join("history").join(Id(2).to_string())).unwrap();
    fs::remove_file(crate::manager::store::run_log::path(data.path(), Id(2))).unwrap_or_default();
    let all = AGENTS.map(|(agent, id)| (name(agent), id));
    assert_eq!(histories(data.path(), &data.fleet.catalogue).unwrap(), all);
    let catalogue = data.fleet.catalogue.forgetting(&[], &[name("attic"), name("cellar")], END);
    assert_eq!(histories(data.path(), &catalogue).unwrap(), all[..1]);
}

#[test]
fn further_agents_are_read_only_for_a_failure_that_has_no_witness_yet() {
    let mut world = World::calm();
    let text = world::fleet_text(&[])
        .replace(r#"["attic","cellar"]"#, r#"["attic","cellar","loft"]"#)
        .replace(r#"{"name":"cellar","#, r#"{"name":"loft","dials_in":true},{"name":"cellar","#);
    let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    let catalogue = Fleet::default().catalogue.updated(&fleet, Wall(START));
    world.fleets = vec![(Wall(START), Arc::new(Fleet { catalogue, ..fleet }))];
    let data = Data::new(&world, None);

    // Both sites fail to reach `web` in this period.
    for (wanted, expected) in [(&["attic"][..], 3), (&["attic", "cellar"], 2)] {
        let mut scope = exact(&data, hours(0, 12));
        scope.agents = Some(wanted.iter().map(|agent| name(agent)).collect());
        let read = window(&data, scope).scope.agents.unwrap();
        assert_eq!(read.len(), expected, "{wanted:?}: {read:?}");
    }
}

#[test]
fn a_narrow_scope_keeps_what_can_excuse_an_outage_only_if_outages_are_needed() {
    let text = world::fleet_text(&[])
        .replace(r#"{"name":"attic","#, r#"{"name":"attic","anchors":["vpn"],"#);
    let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    for (needs_outages, expected) in [(false, &["till"][..]), (true, &["gate", "till", "vpn"])] {
        let mut scope = Scope::new(hours(0, 24), &fleet, 100).unwrap();
        scope.narrow_to(vec![name("till")], needs_outages);
        assert_eq!(Vec::from_iter(scope.targets.keys().map(Name::as_str)), expected);
    }
}

#[test]
fn a_search_gives_up_on_a_file_of_another_day_or_a_later_format() {
    let data = archived();
    let scope = exact(&data, hours(24, 48));
    let day = Day::of(scope.window.from);
    let is_found =
        || ArchivedDay::search(&ArchiveDir::new(data.path(), Id(1)), day, &scope).is_some();
    assert!(is_found());

    let path = data.file(Id(1), 1);
    let text = fs::read_to_string(&path).unwrap();
    let (rows, _) = text.trim_end().rsplit_once('\n').unwrap();
    let mut trailer = r#"{"format":2,"rows":4}"#.to_string();
    crate::model::record::add_checksum(&mut trailer, 0);
    fs::write(&path, format!("{rows}\n{trailer}")).unwrap();
    assert!(!is_found());

    fs::copy(data.file(Id(1), 2), &path).unwrap();
    assert!(!is_found());
}
