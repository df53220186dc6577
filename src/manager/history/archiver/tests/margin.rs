//! Tests the margin of a day, which saves a report that ends with the last archived day from replaying records.

use super::reading::{exact, replayed};
use super::*;
use crate::model::Epoch;

fn archive_until(data: &Data, now: Wall) {
    let pass = Pass { data: data.path(), store: &ArchiveStore::default(), fleet: &data.fleet, now };
    pass.run(&mut |_| Ok(())).unwrap();
}

/// Makes readers ignore the margin of each agent's last day.
fn disable_margins(data: &Data) {
    for (_, id) in AGENTS {
        let dir = ArchiveDir::new(data.path(), id);
        let Some(day) = dir.days().unwrap().pop() else { continue };
        let mut archived = ArchivedDay::read(&dir, day).unwrap().unwrap();
        archived.header.margin_until = None;
        fs::write(dir.file(day).path(), archived.text()).unwrap();
    }
}

#[test]
fn a_report_that_ends_with_the_last_archived_day_replays_no_records() {
    let data = Data::new(&World::calm(), None);
    archive_until(&data, hours(0, 26).until);
    let replays = |period| replayed(&data, &exact(&data, period), END).is_some();
    assert!(!replays(hours(0, 24)));
    assert!(replays(Span { until: hours(0, 24).until.offset_by(1), ..hours(0, 24) }));
    disable_margins(&data);
    assert!(replays(hours(0, 24)));
}

#[test]
fn a_backlog_within_the_margin_is_replayed() {
    let mut world = World::calm();
    let margin = Span { from: hours(0, 24).until.offset_by(1_200_000), ..hours(0, 25) };
    let mut records = world.runs[3].records.clone();
    records.retain(|(at, _)| margin.contains(*at));
    world.runs.push(world::Run { epoch: Epoch(9), records, ..world.runs[3] });
    let data = Data::new(&world, Some(4));
    archive_until(&data, hours(0, 26).until);
    assert_eq!(replayed(&data, &exact(&data, hours(0, 24)), END), None);
    world.runs[4].store(data.path(), 9);
    assert_ne!(replayed(&data, &exact(&data, hours(0, 24)), END), None);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn reports_are_the_same_from_the_margin_and_from_the_records() {
    for seed in seeds() {
        let data = Data::new(&World::random(seed), None);
        for day in 1..=DAYS {
            archive_until(&data, hours(0, 24 * day + 2).until);
            let period = hours(24 * day - 24, 24 * day);
            let found = data.json(period);
            disable_margins(&data);
            assert_same(&data.json(period), &found, 0, &[], &format!("seed {seed}, day {day}"));
        }
    }
}
