//! Compares a window that has followed edits with one that knew them from the start.

use std::fmt::Write as _;

use super::*;
use crate::fleet::{KeyRule, parse_fleet};
use crate::manager::history::window::HistoryWindow;
use crate::manager::store::clock_correction::Clocks;
use crate::model::record::Record;

type Window = HistoryWindow<ProbeCounts>;

/// Returns a window on `fleet` that has the records of `world` from before `until`.
fn read(world: &World, fleet: &Arc<Fleet>, until: Wall) -> Window {
    let scope = Scope { follows_edits: true, ..Scope::new(hours(0, 200), fleet, 1_000).unwrap() };
    let data = tempfile::tempdir().unwrap();
    let mut window = Window::read(data.path(), fleet, scope, END, |_, _, _, _| {}).unwrap();
    apply(&mut window, world, Span { from: Wall(0), until });
    window
}

fn apply(window: &mut Window, world: &World, period: Span) {
    for run in &world.runs {
        let agent = name(AGENTS[run.agent].0);
        for (seq, (at, body)) in (1..).zip(&run.records).filter(|(_, it)| period.contains(it.0)) {
            let record = Record { seq, at: *at, body: body.clone() };
            window.apply((&agent, run.id), &Clocks::default(), run.epoch, &record, END);
        }
    }
}

fn describe(mut window: Window) -> String {
    window.update_timelines(END);
    let all = Selection::default();
    let mut text = String::new();
    for target in BTreeSet::from_iter(window.scope.targets.keys()) {
        for agent in window.agents_of(target).map(Some).chain([None]) {
            let changes = window.changes(target, agent, Wall(0), &all);
            let uptime = window.uptime(target, agent, hours(0, 102), &all);
            let counts = agent.map(|agent| Vec::from_iter(window.counts(target, agent, &all)));
            writeln!(text, "{target} {agent:?} {changes:?} {uptime:?} {counts:?}").unwrap();
        }
    }
    text
}

#[test]
fn following_edits_gives_the_same_history_as_reading_it_again() {
    for seed in 1..=crate::sim::runs(30) {
        let world = World::random(seed);
        let mut window = read(&world, &world.fleets[0].1, Wall(START));
        for [(from, before), (at, fleet)] in world.fleets.array_windows() {
            apply(&mut window, &world, Span { from: *from, until: *at });
            if !window.follow_edit(fleet, *at) {
                assert!(fleet.maintenance.len() > before.maintenance.len(), "seed {seed}");
                window = read(&world, fleet, *at);
            }
        }
        let (from, fleet) = world.fleets.last().unwrap();
        apply(&mut window, &world, Span::starting_at(*from));
        assert_eq!(describe(window), describe(read(&world, fleet, Wall::LAST)), "seed {seed}");
    }
}

fn edited(before: &Fleet, text: &str, hour: u64) -> Arc<Fleet> {
    let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    Arc::new(Fleet { catalogue: before.catalogue.updated(&fleet, hours(0, hour).until), ..fleet })
}

#[test]
fn only_an_edit_that_concerns_applied_records_needs_the_history() {
    let world = World::calm();
    let text = world::fleet_text;
    let plain = text(&[]);
    let with = |old, new| plain.replacen(old, new, 1);
    let added = with(r#""targets":["#, r#""targets":["new 10.0.0.7:80","#);
    let slow = with(r#""name":"web","#, r#""name":"web","slow":"30ms","#);
    let grouped = with(r#""name":"web","#, r#""name":"web","group":"acme","#);
    let joined = with(r#""agents":["#, r#""agents":[{"name":"loft","address":"127.0.0.1:3"},"#);
    // The edits are made after 22 hours, when records up to `hour` have been applied.
    for (what, before, after, hour, is_followed) in [
        ("add", &plain, &added, 22, true),
        ("add, noticed late", &plain, &added, 23, true),
        ("slow", &plain, &slow, 22, true),
        ("slow, noticed late", &plain, &slow, 23, false),
        ("defaults", &plain, &text(&["rules"]), 22, true),
        ("defaults, noticed late", &plain, &text(&["rules"]), 23, false),
        ("pause", &plain, &text(&["pause"]), 22, true),
        ("remove", &plain, &text(&["remove"]), 22, true),
        ("rename", &plain, &text(&["rename"]), 22, true),
        ("dependency", &plain, &text(&["detach"]), 22, true),
        ("new agent", &plain, &joined, 22, true),
        ("removed agent", &joined, &plain, 22, false),
        ("first group", &plain, &grouped, 22, false),
        ("maintenance that has begun", &plain, &text(&["maintenance"]), 22, false),
        ("target with earlier results", &text(&["remove"]), &plain, 22, false),
    ] {
        let before = edited(&Fleet::default(), before, 0);
        let after = edited(&before, after, 22);
        let now = hours(0, hour).until;
        let mut window = read(&world, &before, now);
        assert_eq!(window.follow_edit(&after, now), is_followed, "{what}");
        if is_followed {
            apply(&mut window, &world, hours(hour, 26));
            let expected = read(&world, &after, hours(0, 26).until);
            assert_eq!(describe(window), describe(expected), "{what}");
        }
    }
}

#[test]
fn a_page_follows_an_edit_before_it_reads_further_records() {
    let _time = time::start(1);
    time::set_wall_at_zero(END.0 as i64);
    let data = Data::new(&World::calm(), None);
    let core = data.manager(1 << 30);
    let trends = Trends::of(&core);
    core.set_fleet(Fleet::clone(&edited(&data.fleet, &world::fleet_text(&["rename"]), 102)));
    trends.refresh(&core, END);
    let past = &trends.lock_data().past;
    let uptime = past.uptime(&name("desk"), None, hours(0, 24), &Selection::default());
    assert!(uptime.known_ms > 23 * HOUR, "{uptime:?}");
}
