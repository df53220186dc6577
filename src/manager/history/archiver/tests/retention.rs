//! Tests what retention takes from the records and the archive.

use super::*;
use crate::fleet::{KeyRule, parse_fleet};
use crate::manager::command::export;
use crate::model::line::LineEvidence;
use crate::model::record::ClockDetail;
use crate::model::{Epoch, Failure, FailureKind};

fn record_bytes_of(data: &Data, id: Id) -> u64 {
    History::reopen(data.path(), id).unwrap().bytes()
}

fn archived_days(data: &Data) -> [usize; 2] {
    AGENTS.map(|(_, id)| ArchiveDir::new(data.path(), id).days().unwrap().len())
}

/// Returns the limit under which retention keeps `bytes`.
fn limit_for(bytes: u64) -> u64 {
    bytes * 16 / 15
}

/// Returns whether any file of the data directory contains `text`.
fn is_stored(dir: &Path, text: &str) -> bool {
    fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).any(|path| {
        if path.is_dir() {
            is_stored(&path, text)
        } else {
            fs::read_to_string(path).unwrap().contains(text)
        }
    })
}

#[test]
fn the_largest_archive_loses_its_oldest_day_above_a_quarter_of_the_limit() {
    let data = Data::new(&World::calm(), None);
    data.archive();
    let dirs = AGENTS.map(|(_, id)| ArchiveDir::new(data.path(), id));
    let store = ArchiveStore::default();
    store.expire(&dirs[1], Day::of(Wall(START)), END).unwrap();
    assert_eq!(data.archive(), [], "an expired day is not archived again");

    data.delete_records(END);
    let bytes: u64 = dirs.iter().map(|dir| store.bytes(dir).unwrap()).sum();
    for (limit, days) in [(4 * bytes, [4, 3]), (4 * bytes - 4, [3, 3])] {
        data.manager(limit).enforce_retention();
        assert_eq!(dirs.each_ref().map(|dir| dir.days().unwrap().len()), days);
    }
    assert!(!data.file(Id(1), 0).exists());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn records_wait_for_the_archive_unless_the_limit_forbids_that() {
    let world = World::calm();
    for (is_archived, limit_percent, is_shrunk) in
        [(false, 105, false), (true, 105, true), (false, 99, true)]
    {
        let mut data = Data::new(&world, None);
        if is_archived {
            data.archive();
        }
        // Without agents, no space is set aside for open segments.
        data.fleet = Arc::new(Fleet { agents: Vec::new(), ..Fleet::default() });
        let before = data.record_bytes();
        data.manager(before * limit_percent / 100).enforce_retention();
        assert_eq!(data.record_bytes() < before, is_shrunk, "{is_archived} {limit_percent}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_full_history_or_a_lower_limit_loses_no_day_at_the_first_start() {
    let _time = time::start(1);
    time::set_wall_at_zero(END.0 as i64);
    for limit_percent in crate::sim::sample([104, 30]) {
        let data = Data::new(&World::calm(), None);
        let expected = data.json(hours(0, 72));
        let before = data.record_bytes();
        let limit = before * limit_percent / 100;
        let core = data.manager(limit);
        core.archive.is_catching_up.store(true, Ordering::Relaxed);
        core.enforce_retention();
        assert_eq!(data.record_bytes(), before);

        update(&core, &data.fleet, Duties::Archive);
        assert!(data.record_bytes() < before.min(limit));
        assert_same(&expected, &data.json(hours(0, 72)), 0, &[], "within the limit");
    }
}

#[test]
fn new_records_are_limited_while_the_old_ones_wait_for_the_archive() {
    let world = World::calm();
    let data = Data::new(&world, Some(3));
    let limit = data.record_bytes() * 11 / 10;
    let core = data.manager(limit);
    core.archive.is_catching_up.store(true, Ordering::Relaxed);
    core.enforce_retention();
    world.runs[3].store(data.path(), 1);
    core.enforce_retention();
    assert!(data.record_bytes() <= limit);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_large_archive_below_its_quarter_costs_its_own_records_first_and_no_day() {
    let _time = time::start(1);
    time::set_wall_at_zero(END.0 as i64);
    let data = Data::new(&World::calm(), None);
    data.archive();
    // Five further sites, and older days that make the archive of `attic` larger than any history.
    let world = World::calm();
    let site_bytes = record_bytes_of(&data, Id(2));
    for number in 3..8 {
        let run =
            world::Run { id: Id(number), records: world.runs[3].records.clone(), ..world.runs[3] };
        run.store(data.path(), 1);
        made::called(data.path(), run.id, &format!("site-{number}"));
    }
    data.archive();
    let old = ArchiveDir::new(data.path(), Id(1)).file(Day(100));
    fs::write(old.path(), vec![b' '; site_bytes as usize * 5 / 4]).unwrap();
    let attic_bytes = record_bytes_of(&data, Id(1));

    data.manager(limit_for(site_bytes * 8)).enforce_retention();
    assert!(record_bytes_of(&data, Id(1)) < attic_bytes / 2);
    assert_eq!((archived_days(&data), record_bytes_of(&data, Id(2))), ([5, 4], site_bytes));

    // Then the others give way, and `attic` keeps what it has yet to archive.
    let today = data.json(hours(96, 102));
    data.manager(limit_for(site_bytes * 7)).enforce_retention();
    assert!(record_bytes_of(&data, Id(2)) < site_bytes);
    assert_eq!(archived_days(&data), [5, 4]);
    assert_same(&today, &data.json(hours(96, 102)), 0, &[], "today");
}

#[test]
fn a_backlog_is_summarised_before_any_of_it_is_deleted_and_the_report_says_if_some_was() {
    let _time = time::start(1);
    time::set_wall_at_zero(END.0 as i64);
    // A result every minute, which summaries shrink to a fraction.
    let mut world = World::calm();
    world.runs.drain(..3);
    let times = (START..hours(0, 96).until.0).step_by(world::MINUTE as usize).map(Wall);
    let results = times.map(|at| (at, made::result("web", at, !hours(5, 6).contains(at))));
    world.runs[0].records = results.collect();
    let summarised = Data::new(&world, None);
    summarised.summarise();
    let fitting = limit_for(summarised.record_bytes() * 6 / 5);
    for (limit, is_lost) in [(fitting, false), (fitting / 3, true)] {
        let data = Data::new(&world, None);
        let core = data.manager(limit);
        core.enforce_retention();
        assert!(core.archive.is_awaited.load(Ordering::Relaxed));
        data.archive();
        LongTermFiles::update(&core).unwrap();
        let report = data.report(hours(0, 48), &Selection::default());
        assert_eq!((report.has_lost_results, report.outages.is_empty()), (is_lost, is_lost));
        assert!(!data.report(hours(93, 95), &Selection::default()).has_lost_results);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_backlog_for_a_day_that_was_archived_without_it_is_not_deleted_unnoticed() {
    let _time = time::start(1);
    time::set_wall_at_zero(END.0 as i64);
    let data = Data::new(&World::calm(), Some(2));
    let mut state = AgentState::default();
    state.record_disconnect(hours(0, 36).until, hours(0, 36).until, "");
    made::save(data.path(), "attic", &state);
    data.archive();
    World::calm().runs[2].store(data.path(), 3);
    data.manager(data.record_bytes() / 8).enforce_retention();

    let lost = ArchiveDir::new(data.path(), Id(1)).never_archived();
    assert!(lost.covers(hours(37, 48)) && lost.within(hours(0, 37)).next().is_none(), "{lost:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_former_customers_records_and_address_go_when_others_of_that_age_have_gone() {
    let _time = time::start(1);
    let later = END.after(Duration::from_hours(5 * 24));
    time::set_wall_at_zero(later.0 as i64);
    let mut world = World::calm();
    for (_, body) in world.runs[..3].iter_mut().flat_map(|run| &mut run.records) {
        match body {
            Body::Result(sample) if sample.target == name("till") => {
                sample.failure =
                    Some(Failure { why: FailureKind::Refused, text: "out of paper".into() });
            }
            Body::Clock {
                detail: ClockDetail::Line { evidence: LineEvidence::Addresses(addresses), .. },
                ..
            } => {
                addresses.public = Some([192, 0, 2, 77].into());
                addresses.lan = addresses.public;
            }
            _ => {}
        }
    }
    let next_days = [6, 7].map(|day| (hours(0, day * 24).until, made::start()));
    let mut data = Data::new(&world, None);
    data.archive();
    assert!(is_stored(&data.path().join("archive"), "192.0.2.77"));
    assert!(exported(&data).contains("192.0.2.77"));

    let text = r#"{"agents":[{"name":"cellar","address":"127.0.0.1:2"}],"defaults":{"interval":"5m","down_after":3},
        "targets":[{"name":"web","address":"203.0.113.1:80"}]}"#;
    let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    let catalogue = data.fleet.catalogue.updated(&fleet, END);
    let catalogue = catalogue.forgetting(&["group:acme".parse().unwrap()], &[name("attic")], END);
    data.fleet = Arc::new(Fleet { catalogue: Arc::new(catalogue), ..fleet });
    let web = data.fleet.select(&["web".parse().unwrap()]);
    let shared = |data: &Data| data.report(hours(0, 96), &web).render(Format::Json);
    let expected = shared(&data);
    let records = exported(&data);
    assert!(!records.contains("192.0.2.77"));
    for (agent, kept) in [("attic", r#""target":"web""#), ("cellar", r#""quality""#)] {
        assert!(records.lines().any(|line| line.contains(agent) && line.contains(kept)), "{agent}");
    }

    let core = data.manager(1 << 30);
    let before = record_bytes_of(&data, Id(1));
    erase(&core, &data.fleet, Duties::Archive).unwrap();
    core.enforce_retention();
    assert_eq!(record_bytes_of(&data, Id(1)), before);

    // The other agent goes on, and loses its first days.
    for (order, record) in (5..).zip(next_days) {
        world::Run { epoch: Epoch(order), records: vec![record], ..world.runs[3] }
            .store(data.path(), order);
    }
    let core = data.manager(1 << 30);
    update(&core, &data.fleet, Duties::ArchiveAndLongTermFiles);
    let mut cellar = History::reopen(data.path(), Id(2)).unwrap();
    for (segments, is_left) in [(3, true), (cellar.oldest_run().len() - 3, false)] {
        (0..segments).for_each(|_| _ = cellar.delete_oldest().unwrap());
        data.manager(1 << 30).enforce_retention();
        assert!(record_bytes_of(&data, Id(1)) < before);
        assert_eq!(
            ["192.0.2.77", "out of paper"].map(|text| is_stored(data.path(), text)),
            [is_left; 2]
        );
        assert_same(&expected, &shared(&data), 0, &[], "the shared target");
    }
}

#[test]
fn a_new_agent_does_not_inherit_the_address_of_a_forgotten_one_of_its_name() {
    let _time = time::start(1);
    let mut world = World::calm();
    for (_, body) in world.runs[..3].iter_mut().flat_map(|run| &mut run.records) {
        if let Body::Clock {
            detail: ClockDetail::Line { evidence: LineEvidence::Addresses(addresses), .. },
            ..
        } = body
        {
            addresses.public = Some([192, 0, 2, 77].into());
        }
    }
    let mut data = Data::new(&world, None);
    let has_address = |data: &Data| {
        let report = data.report(hours(0, 12), &Selection::default());
        format!("{:?}", report.sites).contains("192.0.2.77")
    };
    assert!(has_address(&data));

    let removed = data.fleet.catalogue.updated(&Fleet::default(), END);
    let forgotten = removed.forgetting(&[], &[name("attic")], END);
    let catalogue = Arc::new(forgotten).updated(&data.fleet, END.offset_by(1_000));
    data.fleet = Arc::new(Fleet { catalogue, ..Fleet::clone(&data.fleet) });
    assert!(!has_address(&data) && !exported(&data).contains("192.0.2.77"));
}

fn exported(data: &Data) -> String {
    let mut out = Vec::new();
    let all = Selection::default();
    export::write_records(data.path(), &data.fleet, &all, hours(0, 12), &mut out).unwrap();
    String::from_utf8(out).unwrap()
}

#[test]
fn an_agent_that_stays_is_not_forgotten_with_a_group_of_its_name() {
    let world = World::calm();
    let catalogue = world.fleet_at(END).catalogue.forgetting(&[], &[name("attic")], END);
    assert_eq!(catalogue.agent_forgotten_until(&name("attic")), None);
}

#[test]
fn only_the_agent_that_was_removed_with_its_data_is_forgotten() {
    let text = r#"{"agents":[{"name":"cellar","address":"127.0.0.1:2"}]}"#;
    let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    let catalogue = World::calm().fleet_at(END).catalogue.updated(&fleet, END);
    let catalogue = catalogue.forgetting(&[], &[name("attic")], END);
    assert!(catalogue.agent_forgotten_until(&name("attic")) > Some(END));
    assert_eq!(catalogue.agent_forgotten_until(&name("cellar")), None);
}
