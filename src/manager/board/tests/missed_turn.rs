//! Tests when a job that has missed its turn during maintenance is announced.

use super::*;

/// Runs a job under a maintenance window from 14:00 to 14:30, which is from second 800 to 2,600. It
/// is overdue from `down_at`, reports a failure from `fails_at`, and succeeds from `up_at`. Returns
/// the second at which the receivers first learn of an outage.
fn first_alert(timing: &str, [down_at, fails_at, up_at]: [u64; 3]) -> Option<u64> {
    let mut play = Play::new(&["a"], &["job"], MAJORITY);
    let text = format!(
        r#"{{"agents":[{{"name":"a","address":"10.0.1.1:1"}}],"targets":[{{"name":"job","agents":["a"],{timing}}}],
        "maintenance":[{{"targets":["job"],"from":"1970-01-12T14:00Z","to":"1970-01-12T14:30Z"}}]}}"#
    );
    play.fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    play.fleet.update_catalogue(at(0));
    play.show(0);
    let silences = crate::manager::silences::Silences::default();
    (10..7_000).step_by(10).find(|&second| {
        let mut record = record(second, second, "job", 0, None);
        if let (Body::Result(sample), true) = (&mut record.body, (down_at..up_at).contains(&second))
        {
            let why = if second < fails_at { FailureKind::Timeout } else { FailureKind::Mismatch };
            sample.failure = Some(Failure { why, text: String::new() });
        }
        play.board.record(&name("a"), E, &record, |at| at, at(second));
        play.board.settle(at(second), &silences.muted(&play.fleet, at(second)));
        let view = BoardView { board: &play.board, now: at(second) };
        let is_down = view.fact(&Subject::Target(name("job"))).is_some_and(|fact| !fact.is_fine());
        second >= 800 && (is_down || view.last_outage_no() > 0)
    })
}

#[test]
fn a_frequent_job_gets_one_more_turn_after_maintenance() {
    const NEVER: u64 = u64::MAX;
    let frequent = r#""heartbeat":"10m","grace":"1m""#;
    let cron = r#""cron":"*/20 * * * *","zone":"UTC","grace":"5m""#;
    for (timing, times, expected) in crate::sim::sample([
        (frequent, [1_000, NEVER, 3_000], None),
        (frequent, [1_000, NEVER, NEVER], Some(3_260)),
        // Its turn was within the window, and only its grace ends later.
        (frequent, [2_630, NEVER, 3_200], None),
        (frequent, [2_700, NEVER, NEVER], Some(2_700)),
        (frequent, [700, NEVER, NEVER], Some(2_600)),
        (frequent, [1_000, 2_000, NEVER], Some(2_600)),
        (frequent, [1_000, 2_800, NEVER], Some(2_800)),
        (r#""heartbeat":"1d","grace":"1m""#, [1_000, NEVER, NEVER], Some(2_600)),
        (cron, [1_100, NEVER, 3_250], None),
        (cron, [1_100, NEVER, NEVER], Some(3_500)),
        (r#""cron":"0 14 * * *","zone":"UTC","grace":"5m""#, [1_100, NEVER, NEVER], Some(2_600)),
    ]) {
        assert_eq!(first_alert(timing, times), expected, "{timing} {times:?}");
    }
}
