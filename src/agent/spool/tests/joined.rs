//! Tests summaries that share a file: how many fit on a small disk, and what a power cut can lose.

use super::*;

/// Its manager is away for a week, in which each of five targets has 14 outages of five minutes.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn an_agent_on_a_disk_of_a_megabyte_keeps_each_outage_of_a_week() {
    let mut rig = Rig::new(64 << 20);
    disk::with(|disk| disk.wipe(Path::new(DIR)));
    disk::with(|disk| disk.leave(Path::new(DIR), 1_000_000, true));
    restart(&mut rig, 64 << 20);
    let names: Vec<Name> = (0..5).map(|t| format!("t{t}").parse().unwrap()).collect();
    let (mut failed, mut count) = (Vec::new(), 0);
    for second in (0..7 * 86_400).step_by(20) {
        for (hours, target) in (0..).zip(&names) {
            let fails = (second + hours * 3600) % (12 * 3600) < 300;
            let at = Wall(1_764_000_000_000 + second * 1000);
            count = rig.spool.push(at, &Body::Result(sample(target, at, fails)));
            failed.extend(fails.then_some(count));
        }
        if second % 1000 == 0 {
            rig.pass(Duration::from_secs(1000));
        }
    }
    rig.pass(Duration::from_secs(20));
    let records = rig.read();
    assert_eq!((failures(&records), total(&records)), (failed, count));
    assert_eq!(rig.spool.disk_error(), None);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn files_that_are_joined_lose_and_double_nothing() {
    let from = setting("TCPMON_SEED", 0);
    for seed in from..from + setting("TCPMON_SEEDS", crate::sim::scaled(10, 100)) {
        let problems = lost_when_joined(seed);
        assert!(problems.is_empty(), "seed {seed}: {problems:?}");
    }
}

/// The power is cut at any moment while results are summarised and small files joined, and a slow reader
/// stands in one of these. Returns what is wrong.
fn lost_when_joined(seed: u64) -> Vec<String> {
    let (mut dice, mut rig) = (time::SeededRng::new(seed), Rig::new(LIMIT_MIN));
    let (mut failed, mut got) = (Vec::new(), Vec::new());
    let mut follower = Follower::new(rig.spool.epoch, 1);
    for part in 0..30 {
        failed.extend(probe(&rig, part * 50..(part + 1) * 50, 10));
        rig.pass(Duration::from_secs(20));
        let last = rig.spool.ranges()[0].last;
        rig.spool.read(&mut follower, last, dice.below(3_000) as usize, &mut got).unwrap();
    }
    let (files, after) = (files_of(&rig).len(), (dice.below(30), Failing::Broken));
    disk::with(|disk| disk.fail(Path::new(DIR), Some(after)));
    probe(&rig, 1_500..1_600, 0);
    rig.pass(Duration::from_secs(20));
    disk::with(|disk| disk.fail(Path::new(DIR), None));
    disk::with(|disk| disk.cut_power(Path::new(DIR), &mut dice));
    restart(&mut rig, LIMIT_MIN);
    let run = rig.spool.ranges()[0];
    while follower.next <= run.last {
        rig.spool.read(&mut follower, run.last, 1 << 20, &mut got).unwrap();
    }
    let mut wrong = Vec::new();
    for records in [read(&rig.spool, run, 0), records_in(&got)] {
        // A newest file that the power cut has emptied leaves a gap for its first record.
        let earlier = records.iter().filter(|it| it.span().first < run.last.max(15_001));
        let whys = earlier.filter_map(|record| record.body.gap_reason());
        let holes = whys.filter(|why| *why != GapReason::Summarised).count();
        if holes > 0 || total(&records) != run.last || failures(&records) != failed {
            wrong.push(format!("{holes} holes, {} of {}", total(&records), run.last));
        }
    }
    wrong.extend((files > 20 || run.last < 15_000).then(|| format!("{files} files, {run:?}")));
    wrong
}
