//! Tests site timelines on scripted records. All times are in seconds.

use super::*;
use crate::model::line::{GatewayQuality, LineAddresses, LineEvidence, LineQuality};
use crate::model::record::{Body, ClockDetail, GapReason, Record, SkipReason, TargetSummary};
use crate::model::{Epoch, Name, PathFault, PathState, Phases, Router, Sample};

const ZERO: u64 = 1_000_000_000;

fn at(second: u64) -> Wall {
    Wall(ZERO + second * 1000)
}

fn span(from: u64, until: u64) -> Span {
    Span { from: at(from), until: at(until) }
}

fn web() -> Name {
    "web".parse().unwrap()
}

/// The records of an agent that probes one target.
#[derive(Default)]
struct Script {
    records: SiteRecords,
    context: SiteContext,
    epoch: u64,
    seq: u64,
    /// How far the agent's clock is behind the manager's.
    behind: Duration,
}

impl Script {
    fn put(&mut self, second: u64, body: Body) -> &mut Script {
        self.seq += 1;
        let record = Record { seq: self.seq, at: at(second).before(self.behind), body };
        self.records.apply(Epoch(self.epoch), &record, at(second));
        self
    }

    /// Starts a run without targets, on a host that booted `up` seconds earlier.
    fn start_idle(&mut self, second: u64, boot: &str, up: u64) -> &mut Script {
        self.epoch += 1;
        self.seq = 0;
        self.put(second, Body::Start { version: String::new() });
        self.put(
            second,
            Body::Clock { boot: boot.into(), up_ms: up * 1000, detail: ClockDetail::Set },
        )
    }

    fn start(&mut self, second: u64, boot: &str, up: u64) -> &mut Script {
        self.start_idle(second, boot, up).resume(second, 10)
    }

    fn resume(&mut self, second: u64, interval: u64) -> &mut Script {
        let address = "h:1".parse().unwrap();
        let interval = Duration::from_secs(interval);
        self.put(second, Body::Began { target: web(), address, interval, resumed: true })
    }

    /// Adds a successful result every ten seconds, from `first` to `last` inclusive.
    fn probe(&mut self, first: u64, last: u64) -> &mut Script {
        for second in (first..=last).step_by(10) {
            let sample = Sample {
                target: web(),
                at: at(second),
                us: 1,
                phases: Phases::default(),
                failure: None,
                network: None,
                tries: 1,
                late_us: 0,
                addr: None,
                slow_addr: None,
                other_server: None,
                tls: None,
            };
            self.put(second, Body::Result(sample));
        }
        self
    }

    /// Records the quality of the line in the last minute, in which `sent` packets crossed it.
    fn measure_line(&mut self, second: u64, sent: u64) -> &mut Script {
        let quality = LineQuality { ms: 60_000, sent, ..LineQuality::default() };
        let evidence = LineEvidence::Quality(Box::new(quality));
        let path = PathState::default();
        self.put(
            second,
            Body::Clock {
                boot: "a".into(),
                up_ms: 0,
                detail: ClockDetail::Line { path, evidence },
            },
        )
    }

    /// Records the state of the path. `lan` and `line` are the times since which they are down.
    fn path(&mut self, second: u64, lan: Option<u64>, line: Option<u64>) -> &mut Script {
        let lan = lan.map(|since| self.fault(since, PathEvidence::Gateway));
        let line = line.map(|since| self.fault(since, PathEvidence::Provider));
        self.state(second, PathState { lan, line, ..PathState::default() })
    }

    /// Plays the states of an agent that watches its router. Each begins at its second: the LAN is down
    /// (`lan`), only the router is (`router`), the line is behind a router that answers (`line`) or
    /// can't be pinged (`blind`), no name server responds (`dns`), all works (`up`), or the host has
    /// booted (`boot`). The agent records a fault ten seconds after its start.
    fn play(&mut self, steps: &str) {
        let mut line_since = None;
        for step in steps.split(", ") {
            let (second, word) = step.split_once(' ').unwrap();
            let second: u64 = second.parse().unwrap();
            let mut path = PathState::default();
            let state = match word {
                "lan" | "router" => Some(RouterState::Down),
                "line" => Some(RouterState::Up),
                "blind" => Some(RouterState::Unknown),
                _ => None,
            };
            path.router = state.map(|state| Router { state, since: at(second) });
            match word {
                "lan" => path.lan = Some(self.fault(second, PathEvidence::Gateway)),
                "router" | "line" | "blind" => line_since = line_since.or(Some(second)),
                "dns" => path.unresolved = Some(at(second)),
                _ => line_since = None,
            }
            path.line = line_since.map(|since| self.fault(since, PathEvidence::Provider));
            match word {
                "boot" => self.start(second, &second.to_string(), 15),
                "lan" | "router" | "dns" => self.state(second + 10, path),
                _ => self.state(second, path),
            };
        }
    }

    fn guess(&mut self, second: u64) -> &mut Script {
        let line = Some(self.fault(second, PathEvidence::Guess));
        self.state(second, PathState { line, guessing: true, ..PathState::default() })
    }

    fn fault(&self, since: u64, evidence: PathEvidence) -> PathFault {
        PathFault { since: at(since).before(self.behind), evidence }
    }

    fn state(&mut self, second: u64, path: PathState) -> &mut Script {
        self.put(
            second,
            Body::Clock { boot: "a".into(), up_ms: 0, detail: ClockDetail::Path(path) },
        )
    }

    fn lose(&mut self, count: u64) -> &mut Script {
        let first = self.seq + 1;
        self.seq += count - 1;
        self.put(9_999, Body::Gap { first, why: GapReason::Deleted })
    }

    fn absent(&mut self, from: u64, until: Option<u64>) -> &mut Absence {
        let span = Span { from: at(from), until: until.map_or(Wall::ONGOING, at) };
        self.context.absences.push(Absence { span, follows_contact: true, is_unexplained: false });
        self.context.absences.last_mut().unwrap()
    }

    fn timeline(&self, now: u64) -> SiteTimeline {
        SiteTimeline::new(&[&self.records], &self.context, at(now))
    }
}

/// Formats outages as in `line 100-160, host 200-`.
fn outages(timeline: &SiteTimeline) -> String {
    let second = |at: Wall| ((at.0 - ZERO) / 1000).to_string();
    let mut texts = Vec::new();
    for outage in &timeline.outages {
        let until = if outage.span().is_ongoing() { String::new() } else { second(outage.until) };
        texts.push(format!("{} {}-{until}", outage.cause, second(outage.from)));
    }
    texts.join(", ")
}

type Case = (&'static str, fn(&mut Script), &'static str);

/// Runs each script after a run that has probed from second 0 to 100, and evaluates it at 2,000.
fn check(cases: &[Case]) {
    for (what, play, expected) in cases {
        let mut script = Script::default();
        script.start(0, "a", 500).probe(0, 100);
        play(&mut script);
        assert_eq!(outages(&script.timeline(2_000)), *expected, "{what}");
    }
}

#[test]
fn a_gap_between_runs_is_an_outage_of_the_host_or_the_agent() {
    check(&[
        ("power cut", |s| _ = s.start(250, "b", 20), "host 110-250"),
        ("agent stopped", |s| _ = s.start(250, "a", 750), "agent 110-250"),
        ("no boot ID", |s| _ = s.start(250, "", 0), "unknown 110-250"),
        ("quick restart", |s| _ = s.start(115, "a", 615), ""),
        ("started late", |s| _ = s.start(1_500, "b", 1_300), "host 110-200, agent 200-1500"),
        (
            "no probe was due",
            |s| _ = s.start_idle(350, "a", 850).resume(350, 300).resume(350, 300),
            "",
        ),
        (
            "the probes of two targets alternate",
            |s| _ = s.start(250, "b", 20).resume(250, 10).resume(250, 60),
            "host 105-250",
        ),
        (
            "a reboot between two probes",
            |s| _ = s.start_idle(220, "b", 20).resume(220, 300),
            "host 150-220",
        ),
        (
            "a reboot that delayed a probe only slightly",
            |s| _ = s.start_idle(165, "b", 5).resume(165, 60),
            "host 130-165",
        ),
        ("it had no targets", |s| _ = s.start_idle(900, "a", 1_400), ""),
        (
            "it only measured its line",
            |s| _ = s.measure_line(100, 6).start_idle(900, "b", 20),
            "host 430-900",
        ),
        (
            "it only measured its line, and rebooted before its next record was due",
            |s| _ = s.measure_line(100, 6).start_idle(220, "b", 20),
            "host 150-220",
        ),
        (
            "it only measured its line, and restarted before its next record was due",
            |s| _ = s.measure_line(100, 6).start_idle(390, "a", 890),
            "",
        ),
        (
            "it had nothing left to measure",
            |s| _ = s.measure_line(40, 6).measure_line(100, 0).start_idle(900, "b", 20),
            "",
        ),
        (
            "it had no targets, and did not return to a manager that had restarted",
            |s| {
                s.absent(150, Some(251)).follows_contact = false;
                s.measure_line(100, 6).start_idle(250, "a", 750);
            },
            "agent 150-250",
        ),
        (
            "it may have been about to return to that manager",
            |s| {
                s.absent(200, Some(251)).follows_contact = false;
                s.measure_line(100, 6).start_idle(250, "a", 750);
            },
            "",
        ),
        (
            "it had no targets, and had lost contact before the power failed",
            |s| {
                s.absent(80, Some(260));
                s.measure_line(100, 6).start_idle(250, "b", 5);
            },
            "host 100-250",
        ),
        (
            "the first run after the reboot connected, but left no record",
            |s| {
                s.absent(102, Some(249));
                s.absent(249, Some(250));
                s.start(250, "b", 20);
            },
            "host 102-250",
        ),
        (
            "the manager saw it go",
            |s| {
                s.absent(160, Some(205));
                s.start_idle(200, "b", 5).resume(200, 300);
            },
            "host 160-200",
        ),
        (
            "the manager was stopped when it went",
            |s| {
                s.absent(400, Some(505)).follows_contact = false;
                s.start(500, "b", 5);
            },
            "host 110-500",
        ),
        (
            "the last results were summarised",
            |s| {
                let sums = TargetSummary::from_results(web(), &[(at(110), 1), (at(400), 1)]);
                s.put(110, Body::Summary { first: 1, of: vec![sums] }).start(500, "b", 5);
            },
            "host 410-500",
        ),
    ]);
}

#[test]
fn lost_records_are_not_an_outage() {
    check(&[
        ("at the end of a run", |s| _ = s.lose(80).start(900, "a", 1_400), ""),
        ("a few, before a power cut", |s| _ = s.lose(2).start(900, "b", 5), "host 130-900"),
        (
            "a whole run",
            |s| {
                s.epoch += 1;
                s.seq = 0;
                s.lose(80).start(900, "b", 5);
            },
            "",
        ),
        (
            "the start of a run",
            |s| {
                s.epoch += 1;
                s.probe(900, 950);
            },
            "",
        ),
    ]);
    let mut script = Script::default();
    script.start(0, "a", 5).probe(0, 100).lose(30).probe(400, 500);
    assert_eq!(script.timeline(500).running, [span(0, 100), span(400, 500)]);
}

#[test]
fn faults_of_the_path_last_from_their_first_sign_until_they_are_lifted() {
    check(&[
        (
            "line cut",
            |s| _ = s.path(130, None, Some(105)).path(150, None, Some(105)).path(170, None, None),
            "line 105-170",
        ),
        ("a brief one", |s| _ = s.path(108, None, Some(105)).path(110, None, None), "line 105-110"),
        ("still down", |s| _ = s.path(130, None, Some(105)), "line 105-"),
        (
            "the router is rebooted meanwhile",
            |s| {
                s.path(130, None, Some(105)).path(230, Some(200), Some(105));
                s.path(300, None, Some(105)).path(400, None, None);
            },
            "line 105-200, lan 200-300, line 300-400",
        ),
        (
            "a dead router is noticed in steps",
            |s| {
                s.path(130, None, Some(105)).path(140, Some(112), Some(105));
                s.path(300, None, Some(105)).path(310, None, None);
            },
            "lan 105-310",
        ),
        (
            "the agent is restarted meanwhile",
            |s| {
                s.path(130, None, Some(105)).probe(130, 200).start(203, "a", 703);
                s.path(230, None, Some(205)).path(300, None, None);
            },
            "line 105-300",
        ),
        (
            "the power fails meanwhile",
            |s| _ = s.path(130, None, Some(105)).probe(130, 200).start(400, "b", 5),
            "line 105-210, host 210-400",
        ),
        (
            "the agent's clock is wrong",
            |s| {
                s.behind = Duration::from_hours(1);
                s.path(130, None, Some(105)).path(170, None, None);
            },
            "line 105-170",
        ),
        (
            "the agent was paused",
            |s| _ = s.put(300, Body::Skip { target: web(), count: 19, why: SkipReason::Stall }),
            "unknown 100-300",
        ),
    ]);
}

#[test]
fn a_fault_is_not_ongoing_long_after_the_last_record() {
    let mut script = Script::default();
    script.start(0, "a", 5).path(130, None, Some(105)).probe(130, 200);
    assert_eq!(outages(&script.timeline(9_000)), "line 105-200");
}

#[test]
fn a_disconnection_counts_only_while_it_lasts_or_if_nothing_explains_it() {
    check(&[
        ("the manager was away", |s| _ = s.probe(110, 400).absent(100, Some(300)), ""),
        ("still away", |s| _ = s.absent(103, None), "unknown 103-"),
        ("only just", |s| _ = s.probe(110, 1_980).absent(1_980, None), ""),
        (
            "unexplained",
            |s| s.probe(110, 400).absent(100, Some(300)).is_unexplained = true,
            "unknown 100-300",
        ),
        (
            "the manager's own line is down",
            |s| {
                s.absent(103, None);
                s.context.excuse_disconnection(at(110));
            },
            "",
        ),
        (
            "the manager's line failed later",
            |s| {
                s.absent(103, None);
                s.context.excuse_disconnection(at(900));
            },
            "unknown 103-",
        ),
    ]);
}

#[test]
fn excused_failures_become_an_outage_even_without_evidence() {
    fn excuse(script: &mut Script, first: u64, last: u64) {
        script.records.excuse(at(first), Duration::from_hours(1));
        for second in (first..=last).step_by(10) {
            script.records.excuse(at(second), Duration::from_secs(10));
        }
    }
    check(&[
        (
            "an older agent",
            |s| {
                excuse(s, 110, 200);
                excuse(s, 300, 300);
            },
            "unknown 110-210, unknown 300-310",
        ),
        (
            "with evidence",
            |s| excuse(s.path(130, None, Some(105)).path(170, None, None), 100, 300),
            "line 105-170",
        ),
    ]);
}

#[test]
fn anchors_replace_guesses_but_not_measurements() {
    check(&[
        ("a guess", |s| _ = s.guess(110).path(170, None, None), "line 110-170"),
        (
            "a guess while the anchors answer",
            |s| s.guess(110).path(170, None, None).context.anchored.push(Span::ALL),
            "",
        ),
        (
            "an overruled guess",
            |s| {
                s.guess(110).records.excuse(at(110), Duration::from_secs(10));
                s.state(115, PathState { overruled: true, ..PathState::default() });
            },
            "",
        ),
        ("anchors down", |s| s.context.anchors_down.push(span(20, 80)), "line 20-80"),
        (
            "anchors down behind a dead gateway",
            |s| {
                s.path(130, Some(105), None).path(200, None, None);
                s.context.anchored.push(Span::ALL);
                s.context.anchors_down.push(span(101, 208));
            },
            "lan 101-208",
        ),
    ]);
}

#[test]
fn outages_of_the_lan_and_the_host_are_cuts_unless_the_agent_is_older() {
    for is_older in [false, true] {
        let mut script = Script::default();
        script.start(0, "a", 500).probe(0, 100);
        if !is_older {
            let addresses = LineAddresses { lan: "10.0.0.2".parse().ok(), ..Default::default() };
            script.records.line.apply(&LineEvidence::Addresses(addresses), at(0), 0);
        }
        script.path(130, None, Some(105)).path(170, None, None);
        script.path(230, Some(205), None).path(270, None, None).probe(280, 300);
        script.start(400, "b", 5).probe(400, 500).start(600, "b", 205).probe(600, 700);

        let cuts = network_faults(&[&script.records], &SiteContext::default(), at(700)).cuts;
        let cuts: Vec<_> = cuts.iter().map(|cut| (cut.span, !cut.hidden_max.is_zero())).collect();
        let all = [(span(105, 170), false), (span(205, 270), true), (span(310, 400), true)];
        assert_eq!(cuts, all[..if is_older { 1 } else { 3 }]);
    }
}

#[test]
fn runs_may_arrive_interleaved() {
    let mut script = Script::default();
    script.start(0, "a", 5).probe(0, 50).start(300, "b", 5).probe(300, 400);
    script.epoch = 1;
    script.probe(60, 200);
    assert_eq!(outages(&script.timeline(400)), "host 210-300");
}

#[test]
fn a_spliced_timeline_keeps_an_outage_whole() {
    let line = |from, until| SiteOutage::new(span(from, until), SiteCause::Line);
    let saved = SiteTimeline {
        running: vec![span(0, 90)],
        outages: vec![line(10, 20), line(40, 90)],
        ..SiteTimeline::default()
    };
    let known = SiteTimeline {
        running: vec![span(30, 200)],
        outages: vec![line(30, 120)],
        ..SiteTimeline::default()
    };
    let spliced = saved.spliced(at(50), &known);
    assert_eq!(outages(&spliced), "line 10-20, line 40-120");
    assert_eq!(spliced.running, [span(0, 200)]);
}

#[test]
fn a_joined_outage_names_a_family_only_if_both_parts_do() {
    use Family::{Any, V4, V6};
    let timeline = |family| SiteTimeline {
        outages: vec![SiteOutage { family, ..SiteOutage::new(span(10, 90), SiteCause::Line) }],
        ..SiteTimeline::default()
    };
    for (earlier, later, expected) in [(V6, V6, V6), (V4, V6, Any), (Any, V6, Any), (V6, Any, Any)]
    {
        let spliced = timeline(earlier).spliced(at(50), &timeline(later));
        assert_eq!(spliced.outages, timeline(expected).outages, "{earlier:?} {later:?}");
    }
}

#[test]
fn a_long_disconnection_that_was_no_outage_is_still_listed() {
    let span = |from_s: u64, until_s: u64| Span {
        from: Wall(from_s * 1000),
        until: Wall(until_s.saturating_mul(1000)),
    };
    let spans = [span(0, 50), span(100, 110), span(200, 260), span(300, 400), span(500, u64::MAX)];
    let absences = spans.map(|span| Absence { span, follows_contact: true, is_unexplained: false });
    let context = SiteContext { absences: absences.to_vec(), ..SiteContext::default() };
    let outages = [SiteOutage::new(span(205, 255), SiteCause::Line)];
    assert_eq!(context.disconnections_without_outage(&outages, span(60, 600)), [span(300, 400)]);
}

#[test]
fn only_an_outage_soon_after_a_boot_continues_the_incident() {
    for (boot, cut_at, expected) in [("b", 320, 1), ("b", 340, 2), ("a", 320, 2)] {
        let mut script = Script::default();
        script.start(0, "a", 500).probe(0, 100);
        script.start(300, boot, if boot == "a" { 800 } else { 5 }).probe(300, cut_at);
        script.path(cut_at, None, Some(cut_at)).probe(cut_at, 400).path(400, None, None);
        let timeline = script.probe(400, 500).timeline(500);
        assert_eq!(timeline.incidents().len(), expected, "{}", outages(&timeline));
    }
}

/// Returns the timeline after [`Script::play`], in a run that has probed from second 0 to 100.
fn played(steps: &str) -> SiteTimeline {
    let mut script = Script::default();
    script.start(0, "a", 500).probe(0, 100).play(steps);
    script.timeline(2_000)
}

#[test]
fn what_starts_within_two_minutes_belongs_to_the_power_cut_or_the_reboot() {
    for (what, steps, expected) in [
        ("a router reboots", "110 lan, 160 line, 220 up", "lan 110-220"),
        ("the line is missed late", "110 lan, 160 up, 170 line, 280 up", "lan 110-280"),
        ("its switch returns first", "110 lan, 150 router, 190 line, 300 up", "lan 110-300"),
        ("the LAN outlives it", "110 router, 160 line, 220 up", "line 110-220"),
        ("the line stays dead", "110 lan, 160 line, 281 up", "lan 110-160, line 160-281"),
        ("it is still dead", "110 lan, 160 line", "lan 110-160, line 160-"),
        ("it fails afterwards", "110 lan, 160 up, 180 line, 240 up", "lan 110-160, line 180-240"),
        ("it fails just before", "110 line, 135 lan, 200 line, 260 up", "lan 110-260"),
        (
            "it had failed earlier",
            "110 line, 141 lan, 200 line, 260 up",
            "line 110-141, lan 141-200, line 200-260",
        ),
        ("a second reboot in time", "110 lan, 160 line, 190 lan, 240 line, 270 up", "lan 110-270"),
        (
            "a second reboot gives no more time",
            "110 lan, 160 line, 200 lan, 250 line, 300 up",
            "lan 110-160, line 160-200, lan 200-250, line 250-300",
        ),
        ("a power cut", "150 boot, 155 lan, 200 line, 300 up", "host 110-300"),
        ("a brief one", "125 boot, 125 line, 200 up", "host 110-200"),
        ("and a dead line", "150 boot, 155 lan, 200 line, 400 up", "host 110-200, line 200-400"),
        ("and a dead switch", "150 boot, 150 lan, 400 line, 450 up", "host 110-150, lan 150-450"),
        ("the agent has a battery", "110 lan, 400 boot, 400 line, 460 up", "host 110-460"),
    ] {
        assert_eq!(outages(&played(steps)), expected, "{what}");
    }
}

#[test]
fn the_outages_of_an_agent_that_does_not_record_its_router_are_not_joined() {
    check(&[(
        "a router reboots",
        |s| _ = s.path(130, Some(110), None).path(160, None, Some(160)).path(220, None, None),
        "lan 110-160, line 160-220",
    )]);
}

#[test]
fn the_router_is_said_to_have_answered_only_while_it_did() {
    let answered = "its line was down (the router answered, the provider did not)";
    let dead = "its router was down (it did not answer, but other devices did)";
    for (steps, expected) in [
        ("110 line, 200 up", &[answered][..]),
        ("110 blind, 200 up", &["its line was down (the provider did not answer)"]),
        ("110 blind, 120 line, 200 up", &[answered]),
        ("110 line, 135 router, 260 up", &[dead]),
        ("110 line, 170 router, 260 up", &[answered, dead]),
        ("110 router, 170 line, 400 up", &[dead, answered]),
        ("150 boot, 150 line, 200 up", &["its host was off or rebooted"]),
    ] {
        let found: Vec<String> = played(steps).outages.iter().map(SiteOutage::describe).collect();
        assert_eq!(found, expected, "{steps}");
    }
}

#[test]
fn a_failure_of_the_name_servers_is_listed_unless_an_outage_explains_it() {
    for (what, steps, expected) in [
        ("by itself", "110 dns, 260 up", vec![span(110, 260)]),
        ("it goes on", "110 dns", vec![Span { from: at(110), until: Wall::ONGOING }]),
        ("with a restart", "110 dns, 125 boot, 130 dns, 400 up", vec![span(110, 400)]),
        ("just before a cut", "110 dns, 130 lan, 200 up", vec![]),
        ("while starting up", "200 boot, 200 dns, 300 up", vec![]),
        ("for longer", "200 boot, 200 dns, 400 up", vec![span(200, 400)]),
    ] {
        assert_eq!(played(steps).unresolved, expected, "{what}");
    }
}

#[test]
fn a_failed_lan_hides_only_short_failures_if_the_agent_measures_its_gateway() {
    for (gateway, expected) in
        [(Some(GatewayQuality::default()), SIGNIFICANT), (None, Duration::MAX)]
    {
        let mut script = Script::default();
        script.start(0, "a", 500).probe(0, 100);
        let addresses = LineAddresses { lan: "10.0.0.2".parse().ok(), ..Default::default() };
        let quality = LineQuality { gateway, ..LineQuality::default() };
        for evidence in [LineEvidence::Addresses(addresses), LineEvidence::Quality(quality.into())]
        {
            let path = PathState::default();
            script.put(
                100,
                Body::Clock {
                    boot: "a".into(),
                    up_ms: 0,
                    detail: ClockDetail::Line { path, evidence },
                },
            );
        }
        script.path(130, Some(105), None).path(170, None, None);

        let cuts = network_faults(&[&script.records], &script.context, at(200)).cuts;
        assert_eq!(cuts[0].hidden_max, expected);
    }
}
