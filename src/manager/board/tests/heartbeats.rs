//! Tests the ways in which the board treats a heartbeat differently from a probed target.

use super::*;
use crate::model::heartbeat::WAITING;

/// One agent with a heartbeat, and a gateway that it probes.
fn play() -> Play {
    let mut play = Play::new(&["a"], &["backup", "gateway"], MAJORITY);
    play.fleet.targets[0] = "backup heartbeat:1d".parse().unwrap();
    play.only("backup", "a")
}

impl Play {
    fn heartbeat_is_unknown(&mut self, second: u64, text: &str) {
        self.seq += 1;
        let mut record = record(self.seq, second, "backup", 0, None);
        if let Body::Result(sample) = &mut record.body {
            sample.failure = Some(Failure { why: FailureKind::Local, text: text.to_string() });
        }
        self.board.record(&name("a"), E, &record, |at| at, at(second));
        self.settle(second);
    }

    fn blind_spot_of_heartbeat(&self) -> Option<(String, Wall)> {
        let spots = self.board.blind_spots();
        let spot = spots.iter().find(|spot| spot.target.as_str() == "backup")?;
        Some((spot.reason.to_string(), spot.since))
    }
}

#[test]
fn a_job_that_counts_as_up_until_its_deadline_stays_excused_by_its_dead_host() {
    let mut play = play().depends("backup", &["gateway"]);
    play.rows(10, "a", &format!("++ {}xx xx xx", "+x ".repeat(30)));
    assert_eq!(play.verdict(341, "backup"), State::Unreachable);
}

#[test]
fn waiting_is_no_blind_spot_but_any_other_lack_of_state_is() {
    let mut play = play();
    for second in (1..1000).step_by(10) {
        play.heartbeat_is_unknown(second, WAITING);
        assert_eq!(play.blind_spot_of_heartbeat(), None);
    }
    assert_eq!(play.verdict(991, "backup"), State::Unknown);
    play.heartbeat_is_unknown(1000, "not running");
    assert_eq!(play.blind_spot_of_heartbeat(), Some(("not running".to_string(), at(1000))));

    play.heartbeat_is_unknown(1010, WAITING);
    play.settle(1100);
    let expected = ("no results arrive from it".to_string(), at(1100));
    assert_eq!(play.blind_spot_of_heartbeat(), Some(expected));
}

#[test]
fn a_failed_uplink_does_not_excuse_a_heartbeat() {
    let mut play = play().anchored("a", &["gateway"]);
    play.rows(10, "a", "++ +x +x +x");
    assert_eq!(play.announced(), ["Internet at a is down; no answer from gateway"]);
    play.failing(50, "a", "backup", Some("the job reported a failure"));
    assert_eq!(play.announced(), ["backup down at a: the job reported a failure"]);
    play.rows(60, "a", "+x");
    assert_eq!(play.announced(), ["backup up at a after 10 s"]);
}

#[test]
fn a_failed_dependency_excuses_a_heartbeat() {
    let mut play = play().depends("backup", &["gateway"]);
    play.rows(10, "a", "++ +x +x +x xx");
    assert_eq!(play.announced(), ["gateway down at a: connect: timed out"]);
    assert_eq!(play.verdict(51, "backup"), State::Unreachable);
}

#[test]
fn a_scheduled_job_that_has_never_run_is_due_until_it_is_down() {
    let mut play = play();
    let text = r#"{"targets":[{"name":"backup","cron":"0 2 * * *","zone":"UTC"}]}"#;
    play.fleet.targets[0] =
        parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap().targets.remove(0);
    let mut play = play.only("backup", "a");
    play.heartbeat_is_unknown(1, WAITING);
    let two_at_night = Wall((12 * 24 + 2) * 3_600_000);
    assert_eq!(play.row(2, "a", "backup").next_due, Some(two_at_night));
    play.failing(10, "a", "backup", Some("no check-in"));
    let row = play.row(11, "a", "backup");
    assert_eq!((row.state, row.next_due), (State::Down, None));
}
