//! Tests when a target is blamed beside its dependency, and what a receiver hears that selects only the target.

use std::ops::Range;
use std::time::Duration;

use super::*;
use crate::manager::alerts::receiver::Receiver;
use crate::manager::gate::Rule;
use crate::model::alert::{AlertEvent, Subject};

const FOR_EVER: u64 = u64::MAX;

/// The target `web` depends on `vm`, which depends on `host`. They are probed in that order.
struct Rack {
    play: Play,
    interval_s: u64,
    faults: Vec<(&'static str, Range<u64>)>,
    receiver: Receiver,
    second: u64,
    /// What the agent has recorded, and how many of those records the manager has.
    records: Vec<Record>,
    delivered: usize,
    /// Before this second, the manager gets only the latest results.
    backlog_until: u64,
    /// Before this second, it gets nothing after the first of those.
    stalled_until: u64,
    /// The events that the receiver has got, and when.
    told: Vec<(u64, AlertEvent)>,
}

impl Rack {
    /// The receiver selects these `targets`, and has no `group_wait`.
    fn new(interval_s: u64, targets: &str, faults: &[(&'static str, Range<u64>)]) -> Rack {
        let play = Play::new(&["a"], &["host", "vm", "web"], MAJORITY);
        let mut play = play.depends("web", &["vm"]).depends("vm", &["host"]);
        play.fleet.defaults.settings.interval = Some(Duration::from_secs(interval_s));
        play.edit(0, |_| {});
        let text = format!(
            r#"{{"targets": ["host a:1", "vm a:2", "web a:3"],
                "alerts": [{{"name": "ops", "run": ["/log"], "group_wait": "0s", "targets": {targets}}}]}}"#
        );
        let rule = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap().alerts.remove(0);
        let selection = play.fleet.select(&rule.targets);
        let receiver = Receiver::new(rule, selection, Default::default());
        Rack {
            play,
            interval_s,
            faults: faults.to_vec(),
            receiver,
            second: 0,
            records: Vec::new(),
            delivered: 0,
            backlog_until: 0,
            stalled_until: 0,
            told: Vec::new(),
        }
    }

    fn silenced(mut self, target: &str) -> Rack {
        self.play.muted = Some(Cause::Silence);
        self.play.muted_targets = target.parse().unwrap();
        self
    }

    /// Like an agent, this probes a target at least every 30 s after a failure.
    fn probe(&mut self, second: u64) {
        for (target, phase) in [("web", 2), ("vm", 4), ("host", 6)] {
            let since = at(second.saturating_sub(60));
            let has_failed =
                self.results_of(target).take_while(|it| it.at >= since).any(|it| !it.ok());
            let interval_s = if has_failed { self.interval_s.min(30) } else { self.interval_s };
            let is_probed = self.play.fleet.target(&name(target)).is_some_and(|it| !it.paused);
            if is_probed && second % interval_s == phase {
                let mut faults = self.faults.iter();
                let fails = faults.any(|(of, time)| *of == target && time.contains(&second));
                let seq = self.records.len() as u64 + 1;
                let failure = fails.then_some("connect: timed out");
                self.records.push(record(seq, second, target, 1_000, failure));
            }
        }
    }

    /// Iterates over the results of `target`, newest first.
    fn results_of(&self, target: &str) -> impl Iterator<Item = &Sample> {
        self.records.iter().rev().filter_map(move |record| match &record.body {
            Body::Result(sample) if sample.target.as_str() == target => Some(sample),
            _ => None,
        })
    }

    fn latest_result(&self, target: &FleetTarget) -> Option<TargetNow> {
        let last = self.results_of(target.name.as_str()).next()?;
        let alike = self.results_of(target.name.as_str()).take_while(|it| it.ok() == last.ok());
        Some(TargetNow {
            target: target.name.clone(),
            address: target.address.clone(),
            ok: last.ok(),
            at: last.at,
            us: last.us,
            since: alike.last()?.at,
            failure: last.failure.as_ref().map(|it| (it.why, it.text.clone())),
        })
    }

    /// Stops the manager until the second `end`. It then replays the records of the last hour.
    fn stop_until(&mut self, end: u64) {
        self.play.board.mark_evaluated(at(self.second));
        (self.second..end).step_by(2).for_each(|second| self.probe(second));
        self.second = end;
        let replay_from = at(end.saturating_sub(3_600));
        let mut history = self.records[..self.delivered].to_vec();
        history.retain(|record| record.at >= replay_from);
        self.play.restart_with(end, &history, |agent| agent.replay_from = replay_from);
        self.play.link("a", end, true);
        let Receiver { rule, state, .. } = self.receiver.clone();
        let selection = self.play.fleet.select(&rule.targets);
        self.receiver = Receiver::new(rule, selection, state);
        self.send_latest_results(end);
    }

    fn send_latest_results(&mut self, second: u64) {
        let targets = self.play.fleet.targets.iter().filter(|it| !it.paused);
        let latest = Vec::from_iter(targets.filter_map(|it| self.latest_result(it)));
        let seq = self.records.len() as u64;
        self.play.board.apply_latest_results(&name("a"), E, seq, &latest, at(second));
    }

    fn edit(&mut self, second: u64, change: impl FnOnce(&mut Fleet)) {
        self.run_until(second);
        self.play.edit(second, change);
    }

    fn run_until(&mut self, end: u64) {
        for second in (self.second..end).step_by(2) {
            self.probe(second);
            if second < self.backlog_until {
                if second >= self.stalled_until {
                    self.send_latest_results(second);
                }
            } else {
                for record in &self.records[self.delivered..] {
                    self.play.board.record(&name("a"), E, record, |at| at, at(second));
                }
                self.delivered = self.records.len();
            }
            self.play.settle(second);
            let now = at(second);
            let view = BoardView { board: &self.play.board, now };
            self.receiver.observe(&view, &name("hq"), now, String::new);
            if let Some(message) = self.receiver.begin_attempt(now) {
                self.receiver.record_attempt(Ok(()), now);
                self.told.extend(message.events.into_iter().map(|event| (second, event)));
            }
        }
        self.second = end;
    }

    /// Runs for 25 minutes, and returns the seconds and kinds of the events about `web`.
    fn finish(&mut self) -> Vec<(u64, EventKind)> {
        self.run_until(1500);
        let of_web = self.told.iter().filter(|(_, event)| *event.subject.name() == name("web"));
        of_web.map(|(second, event)| (*second, event.on)).collect()
    }

    /// Like [`Rack::finish`], but returns whether each event is about a `past` outage, or else its kind.
    fn kinds(&mut self) -> Vec<&str> {
        self.run_until(1500);
        let of_web = self.told.iter().filter(|(_, event)| *event.subject.name() == name("web"));
        of_web.map(|(_, event)| if event.is_past() { "past" } else { event.on.as_str() }).collect()
    }

    fn texts(&self) -> Vec<&str> {
        self.told.iter().map(|(_, event)| event.text.as_str()).collect()
    }
}

const ALL: &str = r#"["*"]"#;
const WEB: &str = r#"["web"]"#;

#[test]
fn a_target_has_two_minutes_after_its_dependency_at_any_interval() {
    // The dependency is down from second 300 for so long. The target is due once a probe has failed two minutes
    // after the dependency's next answer.
    for (what, interval_s, length_s, due) in [
        ("confirmed", 10, 100, 532),
        ("confirmed", 60, 100, 572),
        ("confirmed", 300, 100, 572),
        ("too brief to confirm", 10, 12, 442),
        ("too brief to confirm", 60, 40, 512),
        ("too brief to confirm", 300, 40, 512),
    ] {
        let back = 300 + length_s;
        for (until, expected) in [(back + 110, &[][..]), (FOR_EVER, &[(due, EventKind::Down)])] {
            let mut rack = Rack::new(interval_s, ALL, &[("vm", 300..back), ("web", 300..until)]);
            assert_eq!(rack.finish(), expected, "{what} at {interval_s} s");
        }
    }
}

#[test]
fn a_healthy_dependency_only_delays_an_alert_if_it_may_have_rebooted_between_its_probes() {
    for (interval_s, due) in [(10, 322), (60, 362), (300, 452)] {
        let mut rack = Rack::new(interval_s, ALL, &[("web", 300..FOR_EVER)]);
        assert_eq!(rack.finish(), [(due, EventKind::Down)], "{interval_s}");
    }
    assert_eq!(Rack::new(300, ALL, &[("web", 300..410)]).finish(), []);
}

#[test]
fn a_dependency_that_keeps_failing_hides_no_dead_target() {
    for (what, down_s, limit) in [("outages", 40, 700), ("lost probes", 10, 520)] {
        let mut faults = vec![("web", 300..FOR_EVER)];
        faults.extend((300..1500).step_by(100).map(|from| ("vm", from..from + down_s)));
        let told = Rack::new(10, ALL, &faults).finish();
        assert!(
            matches!(told[..], [(second, EventKind::Down)] if second < limit),
            "{what}: {told:?}"
        );
    }
}

#[test]
fn the_hold_names_the_dependency_while_that_is_down_and_then_the_grace() {
    let mut rack = Rack::new(10, ALL, &[("vm", 300..400), ("web", 300..FOR_EVER)]);
    for (second, expected) in [(350, (Rule::Dependency, None)), (450, (Rule::Grace, Some(at(524))))]
    {
        rack.run_until(second);
        let view = BoardView { board: &rack.play.board, now: at(second) };
        let hold = view.verdict(&Subject::Target(name("web")), &Default::default()).hold().unwrap();
        assert_eq!((hold.rule(), hold.until()), expected);
    }
}

#[test]
fn a_target_that_returns_just_after_its_alert_gets_a_dated_recovery() {
    let mut rack = Rack::new(300, ALL, &[("vm", 300..400), ("web", 300..600)]);
    assert_eq!(rack.finish(), [(572, EventKind::Down), (632, EventKind::Up)]);
    let recovery = rack.texts().pop().unwrap();
    assert!(recovery.starts_with("web up at a after 2 min 58 s"), "{recovery}");
}

#[test]
fn a_silenced_server_may_stop_its_services_first() {
    for interval_s in [10, 60, 300] {
        for silenced in ["vm", "host"] {
            let faults = [("web", 300..1000), ("vm", 390..900), (silenced, 390..900)];
            let mut rack = Rack::new(interval_s, ALL, &faults).silenced(silenced);
            rack.finish();
            assert_eq!(rack.texts(), [""; 0], "{silenced} at {interval_s} s");
        }
    }
}

#[test]
fn a_service_may_be_seen_to_return_before_its_silenced_server() {
    let mut rack = Rack::new(300, ALL, &[("web", 300..900), ("vm", 390..900)]).silenced("vm");
    assert_eq!(rack.finish(), []);
}

#[test]
fn a_silenced_dependency_that_keeps_working_delays_an_alert_by_two_minutes() {
    for (until, expected) in [(410, &[][..]), (FOR_EVER, &[(432, EventKind::Down)])] {
        let mut rack = Rack::new(10, ALL, &[("web", 300..until)]).silenced("host");
        rack.run_until(350);
        let awaited = rack.play.board.awaited_dependency(&Subject::Target(name("web")));
        assert_eq!(awaited, Some(&name("vm")));
        assert_eq!(rack.finish(), expected);
        assert_eq!(rack.play.board.timeline(&name("web")).unwrap().outages().len(), 1);
    }
}

#[test]
fn an_old_outage_of_a_dependency_neither_excuses_nor_delays_a_new_one() {
    for (interval_s, due) in [(10, 922), (300, 962)] {
        let mut rack = Rack::new(interval_s, ALL, &[("vm", 300..FOR_EVER), ("web", 900..FOR_EVER)]);
        assert_eq!(rack.finish(), [(due, EventKind::Down)], "{interval_s}");
    }
}

#[test]
fn a_recovery_gives_the_time_by_the_clock() {
    let mut rack = Rack::new(10, ALL, &[("web", 300..500), ("vm", 400..450)]);
    rack.finish();
    let (_, recovery) = rack.told.last().unwrap();
    let expected = "web up at a after 3 min 20 s (unreachable for 1 min 38 s of that)";
    assert!(recovery.text.starts_with(expected), "{}", recovery.text);
    assert_eq!(recovery.lasted(), Some(Duration::from_secs(102)));
}

#[test]
fn a_receiver_that_selects_no_failed_dependency_hears_of_the_target_itself() {
    for (until, up_at, length) in [(660, 672, "6 min"), (900, 912, "10 min")] {
        let mut rack =
            Rack::new(10, WEB, &[("host", 300..600), ("vm", 300..620), ("web", 300..until)]);
        assert_eq!(rack.finish(), [(326, EventKind::Down), (up_at, EventKind::Up)]);
        let [down, up] = rack.texts()[..] else { panic!("{:?}", rack.texts()) };
        assert!(down.starts_with("web down at a: connect: timed out; since"), "{down}");
        assert!(up.starts_with(&format!("web up at a after {length};")), "{up}");
        assert_eq!(rack.told[0].1.agents[0].state, "down");
    }
}

#[test]
fn such_a_receiver_still_hears_of_a_later_outage_of_the_target_alone() {
    let faults = [("vm", 300..400), ("web", 300..400), ("web", 800..900)];
    let mut rack = Rack::new(10, WEB, &faults);
    assert_eq!(rack.finish().len(), 4);
    let view = BoardView { board: &rack.play.board, now: at(1500) };
    let verdict = view.verdict(
        &Subject::Target(name("web")),
        &rack.play.fleet.select(&rack.receiver.rule.targets),
    );
    assert_eq!(verdict.known(), Some(Condition::Fine.since(at(902))));
}

#[test]
fn such_a_receiver_hears_nothing_of_a_target_whose_cause_it_knows_or_that_is_silenced() {
    let faults = [("host", 300..600), ("vm", 300..600), ("web", 300..600)];
    for targets in [r#"["web", "vm"]"#, r#"["web", "host"]"#] {
        let mut rack = Rack::new(10, targets, &faults);
        assert_eq!(rack.finish(), [], "{targets}");
        assert_eq!(rack.told.len(), 2, "{:?}", rack.texts());
    }
    for silenced in ["host", "vm", "web"] {
        assert_eq!(Rack::new(10, WEB, &faults).silenced(silenced).finish(), [], "{silenced}");
    }
}

#[test]
fn such_a_receiver_is_spared_the_repeats_of_the_cause() {
    let mut faults = Vec::new();
    for from in (100..1500).step_by(200) {
        faults.extend([("vm", from..from + 100), ("web", from..from + 120)]);
    }
    let kinds = Rack::new(10, WEB, &faults).finish().into_iter().map(|(_, kind)| kind);
    let mut owner = Rack::new(10, ALL, &faults);
    owner.finish();
    let outages = owner.told.iter().filter(|(_, event)| event.is.condition == Condition::Down);
    assert_eq!(kinds.filter(|kind| *kind == EventKind::Down).count(), outages.count());
}

#[test]
fn a_target_has_its_two_minutes_while_a_backlog_hides_the_outage_of_its_dependency() {
    for interval_s in [10, 300] {
        // The manager stops before the failure, or after it has announced that.
        for stopped_at in [200, 450] {
            for (until, count) in [(790, 0), (FOR_EVER, 1)] {
                let faults = [("vm", 300..700), ("web", 300..until)];
                let expected = Rack::new(interval_s, ALL, &faults).finish();
                assert_eq!(expected.len(), count);
                let mut rack = Rack::new(interval_s, ALL, &faults);
                rack.run_until(stopped_at);
                rack.backlog_until = 1_000;
                rack.stop_until(730);
                assert_eq!(rack.finish(), expected, "at {interval_s} s from {stopped_at}");
                assert!(
                    rack.texts().iter().any(|text| text.starts_with("vm ")),
                    "at {interval_s} s"
                );
            }
        }
    }
}

#[test]
fn a_target_keeps_its_two_minutes_if_a_slow_backlog_lets_its_dependency_go_stale_first() {
    for (until, count) in [(790, 0), (FOR_EVER, 1)] {
        let mut rack = Rack::new(10, ALL, &[("vm", 300..690), ("web", 300..until)]);
        rack.run_until(200);
        rack.backlog_until = 1_000;
        rack.stalled_until = 780;
        // The latest result of `vm` is then eight seconds older than that of `web`.
        rack.stop_until(724);
        let told = rack.finish();
        assert!(told.len() == count && told.iter().all(|(at, _)| *at >= 810), "{told:?}");
    }
}

#[test]
fn a_backlog_delays_no_alert_about_a_target_that_has_answered_since_its_dependency_returned() {
    let mut rack =
        Rack::new(10, ALL, &[("vm", 300..660), ("web", 300..660), ("web", 690..FOR_EVER)]);
    rack.run_until(200);
    rack.backlog_until = 1_000;
    rack.stop_until(730);
    assert_eq!(rack.finish(), [(730, EventKind::Down)]);
}

#[test]
fn a_receiver_that_selects_only_the_target_learns_what_the_manager_has_missed() {
    // The target returns before the manager, or is still starting then.
    for (interval_s, until, length) in
        [(10, 620, "5 min 20 s"), (10, 700, "6 min 40 s"), (300, 620, "5 min 30 s")]
    {
        for (targets, silenced, is_told) in [
            (WEB, "other", true),
            (WEB, "host", false),
            (WEB, "vm", false),
            (WEB, "web", false),
            (r#"["web", "vm"]"#, "other", false),
            (ALL, "other", false),
        ] {
            let faults = [("host", 300..600), ("vm", 300..600), ("web", 300..until)];
            let mut rack = Rack::new(interval_s, targets, &faults).silenced(silenced);
            rack.run_until(200);
            rack.stop_until(680);
            let what = format!("{targets} {silenced} at {interval_s} s");
            assert_eq!(rack.kinds(), Vec::from_iter(is_told.then_some("past")), "{what}");
            if is_told {
                let [text] = rack.texts()[..] else { panic!("{what}") };
                assert!(text.contains(length) && !text.contains("host"), "{text}");
                rack.stop_until(1_510);
                rack.run_until(1_600);
                assert_eq!(rack.told.len(), 1);
            }
        }
    }
}

#[test]
fn such_a_receiver_hears_of_no_outage_twice_and_of_none_whose_cause_was_brief() {
    let mut rack = Rack::new(10, WEB, &[("vm", 300..600), ("web", 300..620)]);
    rack.run_until(500);
    rack.backlog_until = 900;
    rack.stop_until(680);
    assert_eq!(rack.kinds(), ["down", "up"]);

    let mut rack = Rack::new(10, WEB, &[("vm", 300..340), ("web", 300..440)]);
    rack.receiver.rule.group_wait = Duration::from_mins(1);
    assert_eq!(rack.finish(), []);
}

#[test]
fn a_service_that_stops_just_before_its_server_is_announced_only_if_it_stays_down() {
    for (interval_s, wait_s, server_from) in [(10, 120, 400), (300, 300, 600)] {
        for (until, expected) in [(1_010, &[][..]), (FOR_EVER, &["down"])] {
            let faults = [("web", 300..until), ("vm", server_from..900)];
            let mut rack = Rack::new(interval_s, ALL, &faults);
            rack.receiver.rule.group_wait = Duration::from_secs(wait_s);
            assert_eq!(rack.kinds(), expected, "at {interval_s} s");
            assert_eq!(rack.play.board.timeline(&name("web")).unwrap().outages()[0].from, at(302));
        }
    }
}

#[test]
fn a_service_that_stopped_long_before_its_server_has_an_outage_of_its_own() {
    let mut rack = Rack::new(10, ALL, &[("web", 300..700), ("vm", 460..690)]);
    rack.run_until(200);
    rack.stop_until(800);
    assert_eq!(rack.kinds(), ["past"]);
}

#[test]
fn a_dependency_that_is_paused_or_removed_still_explains_the_past() {
    let pause: fn(&mut Fleet) = |fleet| fleet.targets[1].paused = true;
    let remove: fn(&mut Fleet) = |fleet| {
        fleet.targets[2].depends_on.clear();
        fleet.targets.remove(1);
    };
    for (interval_s, due) in [(10, 622), (300, 632)] {
        for (edit, is_restarted) in [(pause, false), (pause, true), (remove, false), (remove, true)]
        {
            for (until, expected) in [(600, &[][..]), (FOR_EVER, &[(due, EventKind::Down)])] {
                let mut rack =
                    Rack::new(interval_s, ALL, &[("vm", 300..FOR_EVER), ("web", 300..until)]);
                rack.edit(500, edit);
                if is_restarted {
                    rack.run_until(520);
                    rack.stop_until(530);
                }
                assert_eq!(rack.finish(), expected, "at {interval_s} s, {is_restarted}");
                let outages = rack.play.board.timeline(&name("web")).unwrap().outages();
                assert!(outages.iter().all(|outage| outage.from == at(500)), "{outages:?}");
            }
        }
    }
}

#[test]
fn a_brief_pause_of_a_failed_dependency_blames_nobody() {
    let mut rack = Rack::new(10, ALL, &[("vm", 300..900), ("web", 300..950)]);
    for (second, is_paused) in [(500, true), (510, false), (1_200, true), (1_210, false)] {
        rack.edit(second, |fleet| fleet.targets[1].paused = is_paused);
    }
    assert_eq!(rack.finish(), []);
    assert_eq!(rack.play.board.timeline(&name("web")).unwrap().outages(), []);
}

#[test]
fn a_pause_of_a_failed_dependency_uses_up_none_of_the_two_minutes() {
    // The dependency returns after the pause or during it, and the target may be paused with it.
    for (interval_s, back, due) in [(10, 650, 782), (10, 580, 732), (300, 900, 1_052)] {
        for paused in [1..2, 1..3] {
            for (until, expected) in [(due - 40, &[][..]), (FOR_EVER, &["down"])] {
                let mut rack =
                    Rack::new(interval_s, ALL, &[("vm", 300..back), ("web", 300..until)]);
                for (second, is_paused) in [(500, true), (600, false)] {
                    rack.edit(second, |fleet| {
                        fleet.targets[paused.clone()]
                            .iter_mut()
                            .for_each(|it| it.paused = is_paused);
                    });
                }
                rack.run_until(due + 2);
                let what = format!("{interval_s} {back} {paused:?} {until}");
                let outages = rack.play.board.timeline(&name("web")).unwrap().outages();
                assert_eq!(outages.len(), expected.len(), "{what}");
                assert_eq!(rack.kinds(), expected, "{what}");
            }
        }
    }
}

#[test]
fn repeated_pauses_of_a_dependency_hide_no_dead_target() {
    // The dependency is back for good, or fails before each pause.
    for count in [1, 10] {
        let starts = (300..1400).step_by(110);
        let mut faults = vec![("web", 300..FOR_EVER)];
        faults.extend(starts.clone().take(count).map(|from| ("vm", from..from + 50)));
        let mut rack = Rack::new(10, ALL, &faults);
        for from in starts {
            rack.edit(from + 40, |fleet| fleet.targets[1].paused = true);
            rack.edit(from + 60, |fleet| fleet.targets[1].paused = false);
        }
        let told = rack.finish();
        assert!(matches!(told[..], [(..800, EventKind::Down)]), "{count}: {told:?}");
    }
}

#[test]
fn the_removal_of_a_dependency_does_not_lengthen_the_outage_of_its_dependant() {
    for (wait_s, expected) in
        [(0, "web up at a after 2 min 44 s"), (60, "web was down for 2 min 44 s")]
    {
        let mut rack = Rack::new(10, ALL, &[("vm", 300..FOR_EVER), ("web", 300..660)]);
        rack.receiver.rule.group_wait = Duration::from_secs(wait_s);
        rack.edit(498, |fleet| fleet.targets[2].depends_on.clear());
        rack.edit(502, |fleet| drop(fleet.targets.remove(1)));
        rack.finish();
        let text = rack.texts().pop().unwrap();
        assert!(text.starts_with(expected), "{:?}", rack.texts());
    }
}

#[test]
fn results_that_arrive_after_the_pause_of_a_dependency_still_explain_the_past() {
    for (interval_s, stopped_at) in [(10, 200), (10, 400), (300, 200), (300, 400)] {
        for (until, expected) in [(690, &[][..]), (FOR_EVER, &["down"])] {
            let mut rack = Rack::new(interval_s, ALL, &[("vm", 300..600), ("web", 300..until)]);
            rack.run_until(stopped_at);
            // The agent is out of contact, and goes on probing.
            (stopped_at..800).step_by(2).for_each(|second| rack.probe(second));
            rack.second = 800;
            rack.edit(800, |fleet| fleet.targets[1].paused = true);
            rack.stop_until(802);
            assert_eq!(rack.kinds(), expected, "at {interval_s} s from {stopped_at}");
            let outages = rack.play.board.timeline(&name("web")).unwrap().outages();
            assert!(outages.iter().all(|outage| outage.from > at(600)), "{outages:?}");
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_restart_hours_into_the_failure_of_both_changes_no_verdict_and_no_message() {
    let cases: [&[(&str, Range<u64>)]; 6] = [
        // The target goes on responding at first, so it doesn't need what has failed.
        &[("vm", 300..FOR_EVER), ("web", 1_500..FOR_EVER)],
        &[("vm", 300..9_600), ("web", 1_500..10_200)],
        &[("vm", 300..FOR_EVER), ("web", 1_500..1_800), ("web", 1_860..FOR_EVER)],
        &[("host", 300..FOR_EVER), ("vm", 1_500..9_600), ("web", 1_500..9_600)],
        // It fails together with its dependency, or before it.
        &[("vm", 300..9_600), ("web", 300..9_660)],
        &[("vm", 1_500..9_600), ("web", 300..10_200)],
    ];
    let mut differences = Vec::new();
    for faults in cases {
        for (interval_s, targets) in [(10, ALL), (300, WEB)] {
            let [without, with] = [&[][..], &[5_400, 9_200]].map(|restarts| {
                let mut rack = Rack::new(interval_s, targets, faults);
                for &second in restarts {
                    rack.run_until(second);
                    rack.stop_until(second + 10);
                }
                let verdicts = [9_400, 9_900, 10_800].map(|second| {
                    rack.run_until(second);
                    ["vm", "web"].map(|target| rack.play.verdict(second, target))
                });
                format!("{verdicts:?} {:?}", rack.texts())
            });
            if with != without {
                differences.push(format!("{faults:?} {interval_s} {targets}\n{without}\n{with}"));
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
