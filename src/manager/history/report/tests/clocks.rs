//! Reports for agents whose clocks are wrong or were stepped.

use super::*;
use crate::manager::store::agent_state::AgentState;
use crate::model::record::{Body, ClockDetail};

#[test]
fn a_clock_that_is_off_is_corrected() {
    let data = tempfile::tempdir().unwrap();
    let mut h = history(data.path(), 7, "attic");
    // Its clock is 200 s behind: what it calls 1,200 s ago was 1,000 s ago.
    probe(&mut h, 1_200, 200, true);
    let mut state =
        AgentState { id: Some(Id(7)), clock_offset_ms: Some(-200_000), ..AgentState::default() };
    let check = |state: &AgentState, probes| {
        save(data.path(), "attic", state);
        let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
        assert_eq!(row_stats(&report, "web", "attic").0, probes, "{state:?}");
    };
    check(&state, 100);
    // In this epoch the clock was right, although it is wrong now.
    let set = ClockSetting {
        epoch: Epoch(0xe7),
        seq: 1,
        boot: "b".into(),
        base_ms: 9_000,
        up_ms: None,
        ahead_ms: None,
        is_estimate: None,
        is_settled: None,
        is_stored: false,
    };
    state.clock_sets = vec![set];
    state.boots = vec![("b".into(), 8_000)];
    check(&state, 80);
    state.clock_sets[0].epoch = E;
    check(&state, 100);
    // Another machine's clock says nothing about this one's.
    state.id = Some(Id(8));
    check(&state, 80);
}

#[test]
fn records_from_before_a_clock_change_get_the_right_time() {
    let clock =
        |up_s: u64| Body::Clock { boot: "b".into(), up_ms: up_s * S, detail: ClockDetail::Set };
    // The host booted 1,000 s ago, with its clock in 1970. The network set it right 700 s ago.
    // Somebody set it back by an hour 300 s ago, by mistake.
    let in_1970 = |left: u64| Wall((1_000 - left) * S);
    let late = |left: u64| Wall(ago(left * S).0 - 3_600 * S);
    let data = tempfile::tempdir().unwrap();
    let mut h = history(data.path(), 7, "attic");
    h.put(in_1970(990), start());
    h.put(in_1970(990), clock(10));
    let run_at = |h: &mut Writing, from: u64, to: u64, at: &dyn Fn(u64) -> Wall| {
        for left in (to + 1..=from).rev().filter(|left| left % 10 == 0) {
            h.put(at(left), result("web", at(left), true));
        }
    };
    run_at(&mut h, 990, 700, &in_1970);
    h.put(ago(700 * S), clock(300));
    run_at(&mut h, 700, 300, &|left| ago(left * S));
    h.put(late(300), clock(700));
    run_at(&mut h, 300, 0, &late);
    // The agent restarted, but its host did not.
    let mut h = epoch(data.path(), Id(7), 2, Epoch(0xf7), ONE_SEGMENT);
    h.put(late(1), clock(999));
    let of_1970 = -i64::try_from(ago(1_000 * S).0).unwrap();
    // The clocks may have been compared after any of these settings. The report is the same.
    for offset_ms in [of_1970, 0, -3_600_000] {
        let state = AgentState {
            id: Some(Id(7)),
            clock_offset_ms: Some(offset_ms),
            boots: vec![("b".into(), ago(1_000 * S).0 as i64)],
            ..AgentState::default()
        };
        save(data.path(), "attic", &state);
        let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
        let expected = (99, 99, 990, 990, 1_000);
        assert_eq!(row_stats(&report, "web", "attic"), expected, "{state:?}");
    }
    // No clock record is known of this run, so the latest offset counts.
    let mut cellar = history(data.path(), 8, "cellar");
    probe(&mut cellar, 500, 0, true);
    let state =
        AgentState { id: Some(Id(8)), clock_offset_ms: Some(600_000), ..AgentState::default() };
    save(data.path(), "cellar", &state);
    let report = run(data.path(), &fleet(), SINCE, NOW).unwrap();
    assert_eq!(row_stats(&report, "web", "cellar").0, 40);
}
