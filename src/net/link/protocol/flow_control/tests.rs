//! Tests of the send window on fast and slow links.

use super::*;

const MS: u64 = 1000;
const RUN: Epoch = Epoch(1);

/// Sends as much as the window allows, for `seconds`, over a link that carries `rate` bytes a
/// second. Each piece is acknowledged `late` ms after it has arrived. Returns the window at the
/// end, and the longest time in ms that a piece took to arrive, from second `warm` on.
fn simulate_link(rate: u64, late: u64, seconds: u64, warm: u64) -> (u64, u64) {
    let mut flow = SendWindow::default();
    let (mut free_at, mut seq, mut worst) = (0, 0, 0);
    let mut acks = VecDeque::new();
    for ms in 0..seconds * 1000 {
        let now = Mono(ms * MS);
        while acks.front().is_some_and(|(at, _)| *at <= ms) {
            let (_, acked) = acks.pop_front().unwrap();
            flow.acknowledge(RUN, acked, now);
        }
        while flow.available() > 0 && acks.len() < 5000 {
            let bytes = flow.available().min(64 * 1024);
            seq += 1;
            free_at = free_at.max(ms) + bytes * 1000 / rate;
            flow.sent(bytes as usize);
            flow.mark(RUN, seq, now);
            acks.push_back((free_at + late, seq));
            if ms >= warm * 1000 {
                worst = worst.max(free_at - ms);
            }
        }
    }
    (flow.window, worst)
}

#[test]
fn the_window_fits_the_speed_of_the_link() {
    // Bytes a second, delay of acknowledgements in ms, smallest window at the end, and longest
    // time that a piece may take to arrive, in ms.
    for (rate, late, least, waits) in [
        (10 * 1024, 500, WINDOW_MIN, 4_000),
        (10 * 1024, 1100, WINDOW_MIN, 4_000),
        (100 * 1024, 500, WINDOW_START, 4_000),
        (1024, 500, WINDOW_MIN, 17_000),
        (50 << 20, 500, 50 << 20, 4_000),
    ] {
        let (window, worst) = simulate_link(rate, late, 60, 20);
        assert!(window >= least, "{rate}: {window}");
        assert!(worst <= waits, "{rate}: {worst} ms");
    }
}

#[test]
fn it_waits_only_if_an_acknowledgement_will_come() {
    let mut flow = SendWindow::default();
    // States alone are never acknowledged.
    flow.sent(10 * WINDOW_START as usize);
    assert_eq!(flow.available(), WINDOW_START);
    assert_eq!(flow.unmarked(), 10 * WINDOW_START);
    flow.mark(RUN, 7, Mono(0));
    assert_eq!((flow.available(), flow.unmarked()), (0, 0));
    flow.sent(100);
    assert_eq!(flow.unmarked(), 100);
    assert!(!flow.acknowledge(RUN, 6, Mono(MS)));
    assert!(flow.acknowledge(RUN, 7, Mono(3000 * MS)));
    assert_eq!((flow.available(), flow.unmarked()), (WINDOW_START, 0));
}

#[test]
fn records_sent_within_50_ms_are_acknowledged_together() {
    let mut flow = SendWindow::default();
    for ms in 0..200 {
        flow.sent(10);
        flow.mark(RUN, ms, Mono(ms * MS));
    }
    assert_eq!(flow.batches.len(), 4);
    assert!(!flow.acknowledge(RUN, 120, Mono(500 * MS)));
    assert_eq!((flow.arrived, flow.batches.len()), (1000, 2));
}
