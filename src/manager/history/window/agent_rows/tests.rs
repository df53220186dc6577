//! Compares the shortcut for summaries with expanding them into single results.

use std::sync::Arc;

use super::*;
use crate::base::json::Field;
use crate::fleet::{Fleet, KeyRule, parse_fleet};
use crate::manager::history::archive::day::Header;
use crate::manager::store::replay::tests::made::{self, name};
use crate::model::line::LineQuality;
use crate::model::record::TargetSummary;
use crate::model::{Id, PathState};
use crate::sys::clock::simulated::SeededRng;

const HALF_HOUR_MS: u64 = 1_800_000;
const HALF_HOURS: u64 = 40;
/// A midnight in UTC, on 2026-11-23.
const START_MS: u64 = 20_780 * 48 * HALF_HOUR_MS;

fn random_time(dice: &mut SeededRng) -> Wall {
    Wall(START_MS + dice.below(HALF_HOURS * HALF_HOUR_MS))
}

/// Returns a fleet whose only target has been edited at random times.
fn random_fleet(dice: &mut SeededRng, interval_ms: u64) -> Fleet {
    let mut times = [(); 8].map(|()| random_time(dice));
    times.sort_unstable();
    let mut edited = Fleet::default();
    for at in times {
        let keys = dice.one_of(&[
            r#""group":"acme""#,
            r#""group":"bolt","up_after":5"#,
            r#""slow":"1ms""#,
            r#""slow":"5ms""#,
            r#""slow":"20ms","down_after":1"#,
            r#""loss":2"#,
            r#""paused":true"#,
        ]);
        let text = format!(
            r#"{{"agents":[{{"name":"attic","address":"h:1"}}],
            "maintenance":[{{"targets":["*"],"weekly":"daily 09:10-09:50","exclude":true}}],
            "targets":[{{"name":"web","address":"w:80","interval":"{interval_ms}ms",{keys}}}]}}"#
        );
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        edited = Fleet { catalogue: edited.catalogue.updated(&fleet, at), ..fleet };
    }
    edited
}

/// Returns a summary for each half hour, followed by some records of the kinds that compaction keeps.
fn random_records(dice: &mut SeededRng, interval_ms: u64) -> Vec<Record> {
    let mut records: Vec<Record> = Vec::new();
    let mut push = |at, body| records.push(Record { seq: records.len() as u64 + 1, at, body });
    for begins in (0..HALF_HOURS).map(|number| START_MS + number * HALF_HOUR_MS) {
        // The clock may have been set back, and results may be too far apart.
        let from = Wall(begins - if dice.once_in(12) { dice.below(HALF_HOUR_MS) } else { 0 });
        let step_ms = interval_ms * if dice.once_in(12) { 4 } else { 1 };
        let count = HALF_HOUR_MS / step_ms;
        let us = *dice.one_of(&[800, 800, 4_000, 900_000]);
        let summary = TargetSummary {
            target: name("web"),
            count,
            from,
            to: Wall(from.0 + (count - 1) * step_ms),
            min_us: us / 2,
            mean_us: us,
            max_us: us * 3,
            p95_us: us * 3 / 2,
        };
        push(from, Body::Summary { first: 0, of: vec![summary] });

        let mut at = from;
        for _ in 0..*dice.one_of(&[0, 0, 1, 3, 12]) {
            at.0 += dice.below(150_000);
            push(at, random_event(dice, at, interval_ms));
        }
    }
    for record in &mut records {
        if let Body::Summary { first, .. } = &mut record.body {
            *first = record.seq;
        }
    }
    records
}

fn random_event(dice: &mut SeededRng, at: Wall, interval_ms: u64) -> Body {
    match dice.below(10) {
        0 => made::start(),
        1 => made::ended("web"),
        2 => made::began("web", std::time::Duration::from_millis(interval_ms)),
        3 => {
            let quality = LineQuality { ms: 60_000, sent: 100, lost: 20, ..LineQuality::default() };
            let evidence = LineEvidence::Quality(quality.into());
            let detail = ClockDetail::Line { path: PathState::default(), evidence };
            Body::Clock { boot: String::new(), up_ms: 0, detail }
        }
        kind => {
            let mut body = made::result("web", at, kind < 7);
            if let Body::Result(sample) = &mut body {
                // This connection has lost a packet.
                sample.us = 1_100_000;
                sample.phases.connect = sample.ok().then_some(sample.us);
            }
            body
        }
    }
}

/// Returns the row's whole state after each record, and then its form in the archive.
fn replay(scope: &Scope, records: &[Record]) -> Vec<String> {
    let agent = name("attic");
    let now = scope.read.until;
    let mut replay = AgentReplay::<ProbeCounts>::new(scope, &agent, Path::new("/nowhere"));
    let describe = |replay: &AgentReplay<ProbeCounts>| {
        let states = replay.rows.values().map(|row| (&row.timeline, &row.claimed, &row.counts));
        format!("{:?}", Vec::from_iter(states))
    };
    let mut states = Vec::new();
    for record in records {
        replay.apply(scope, &Clocks::default(), Epoch(1), record, now);
        states.push(describe(&replay));
    }
    replay.flush(scope, now);
    states.push(describe(&replay));

    let header = Header {
        agent,
        span: scope.window,
        is_first: false,
        resume_at: now,
        margin_until: Some(now),
        sources: Default::default(),
    };
    states.extend(replay.into_day_rows(scope, &header).iter().map(Field::json));
    states
}

#[test]
fn summaries_give_the_same_rows_as_their_single_results() {
    for seed in 1..=crate::sim::runs(300) {
        let dice = &mut SeededRng::new(seed);
        let interval_ms = *dice.one_of(&[10_000, 10_000, 300_000]);
        let fleet = Arc::new(random_fleet(dice, interval_ms));
        let records = random_records(dice, interval_ms);
        let [a, b] = [(); 2].map(|()| random_time(dice));
        let window = Span { from: a.min(b), until: a.max(b) };
        let archiving = dice.once_in(2).then_some(Id(1));
        let [expected, found] = [true, false].map(|expands_summaries| {
            let scope = Scope::exact(window, &fleet, Wall::LAST).unwrap();
            replay(&Scope { archiving, expands_summaries, ..scope }, &records)
        });
        assert_eq!(expected.len(), found.len(), "seed {seed}");
        for (index, (expected, found)) in expected.iter().zip(&found).enumerate() {
            assert_eq!(expected, found, "seed {seed}, step {index}");
        }
    }
}

#[test]
fn a_steady_summary_is_taken_in_one_step() {
    let dice = &mut SeededRng::new(1);
    let fleet = parse_fleet(br#"{"targets":["web w:80"]}"#, KeyRule::Waived).unwrap();
    let scope = Scope::new(Span::starting_at(Wall(START_MS)), &fleet, 10).unwrap();
    let mut replay = AgentReplay::<ProbeCounts>::new(&scope, &name("attic"), Path::new("/nowhere"));
    let summary = random_records(dice, 10_000).remove(0);
    replay.apply(&scope, &Clocks::default(), Epoch(1), &summary, Wall::LAST);

    let AgentReplay { matcher, records, rows, site, archived, .. } = &mut replay;
    let lookups = std::cell::Cell::new(0);
    let find = |target| {
        lookups.set(lookups.get() + 1);
        scope.row_of(target)
    };
    let update = row_updater(rows, site, archived, matcher, &scope, false, Wall::LAST);
    row_driver::finish(records, matcher, find, update);
    assert_eq!((lookups.get(), rows[&name("web")].counts[0].1.probes), (1, 180));
}
