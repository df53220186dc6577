//! Tests what a receiver is told about a site, from the agent's records to the message.

use std::collections::BTreeSet;
use std::time::Duration;

use super::receiver::{Receiver, ReceiverState};
use crate::base::error::Error;
use crate::base::json::Field;
use crate::base::time_zone::Zone;
use crate::fleet::{Fleet, FleetGroup, KeyRule, Selection, parse_fleet};
use crate::manager::board::rounds::Rounds;
use crate::manager::board::{Board, LinkState, Origin};
use crate::manager::silences::Muted;
use crate::model::alert::{AlertEvent, Condition};
use crate::model::line::{Hop, LineAddresses, LineEvidence, LineQuality, LineStatus, Trace};
use crate::model::record::{Body, ClockDetail, Record};
use crate::model::{
    Epoch, Failure, FailureKind, Name, PathEvidence, PathFault, PathState, Phases, Router,
    RouterState, Sample, Wall,
};

const TARGETS: &str = r#"["nas 192.168.1.10:80", "www 203.0.113.10:80", "erp 10.50.0.10:80"]"#;
const CAUSE: &str = "the router answered, the provider did not";

fn at(second: u64) -> Wall {
    Wall(1_000_000_000 + second * 1000)
}

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

/// A site whose agent probes its targets every ten seconds. The agent `local` is the manager's own,
/// and any other is disconnected by 30 seconds without its line.
struct Site {
    name: Name,
    epoch: Epoch,
    boot: u64,
    is_running: bool,
    cut_at: Option<u64>,
    /// Whether the agent is holding back the results of `www`.
    is_holding: bool,
    /// The second from which the agent knows the state of its line.
    knows_line_from: u64,
    /// The targets that don't respond, apart from those that a cut takes with it.
    failing: BTreeSet<&'static str>,
    addresses: LineAddresses,
    degraded: Option<Wall>,
    unresolved: u64,
    spool: Vec<(Epoch, Record)>,
    delivered: usize,
    link: LinkState,
}

impl Site {
    fn is_local(&self) -> bool {
        self.name.as_str() == "local"
    }

    fn write(&mut self, second: u64, body: Body) {
        let seq = self.spool.len() as u64 + 1;
        self.spool.push((self.epoch, Record { seq, at: at(second), body }));
    }

    fn write_evidence(&mut self, second: u64, evidence: LineEvidence) {
        let path = PathState::default();
        self.write(
            second,
            Body::Clock {
                boot: self.boot.to_string(),
                up_ms: 0,
                detail: ClockDetail::Line { path, evidence },
            },
        );
    }

    fn start(&mut self, second: u64) {
        self.is_running = true;
        self.epoch = Epoch(second);
        self.write(second, Body::Start { version: String::new() });
        self.write(
            second,
            Body::Clock { boot: self.boot.to_string(), up_ms: 5_000, detail: ClockDetail::Set },
        );
        for (target, host) in
            [("nas", "192.168.1.10"), ("www", "203.0.113.10"), ("erp", "10.50.0.10")]
        {
            let address = format!("{host}:80").parse().unwrap();
            let interval = Duration::from_secs(10);
            self.write(
                second,
                Body::Began { target: name(target), address, interval, resumed: true },
            );
        }
        self.write_evidence(second, LineEvidence::Addresses(self.addresses));
    }

    /// Returns the state of the path. The agent needs five seconds to detect a cut.
    fn path(&self, second: u64) -> PathState {
        let since = self.cut_at.filter(|cut| second >= cut + 5);
        let line = since.map(|cut| PathFault { since: at(cut), evidence: PathEvidence::Provider });
        PathState { line, ..PathState::default() }
    }

    fn write_path(&mut self, second: u64) {
        self.write_state(second, self.path(second));
    }

    fn write_state(&mut self, second: u64, path: PathState) {
        self.write(
            second,
            Body::Clock { boot: self.boot.to_string(), up_ms: 0, detail: ClockDetail::Path(path) },
        );
    }

    fn quality(&self) -> LineQuality {
        let lost = if self.degraded.is_some() { 3 } else { 0 };
        LineQuality { ms: 60_000, sent: 10, lost, degraded: self.degraded, ..Default::default() }
    }

    fn probe(&mut self, second: u64, target: &str) {
        let is_cut = self.cut_at.is_some() && target != "nas";
        let is_excused = is_cut && target == "www";
        let why = if is_excused { FailureKind::Local } else { FailureKind::Timeout };
        let text = if is_excused { "no network: timed out" } else { "timed out" };
        let is_failing = is_cut || self.failing.contains(target);
        let sample = Sample {
            target: name(target),
            at: at(second),
            us: 1_000,
            phases: Phases::default(),
            failure: is_failing.then(|| Failure { why, text: text.into() }),
            network: is_failing.then_some(!is_excused),
            tries: 1,
            late_us: 0,
            addr: None,
            slow_addr: None,
            other_server: None,
            tls: None,
        };
        if !(self.is_holding && target == "www") {
            self.write(second, Body::Result(sample));
        }
    }

    fn work(&mut self, second: u64) {
        if self.cut_at.is_some_and(|cut| second == cut + 5) {
            self.write_path(second);
        }
        if second.is_multiple_of(10) {
            for target in ["nas", "www", "erp"] {
                self.probe(second, target);
            }
        }
        if second.is_multiple_of(60) && self.cut_at.is_none() {
            self.write_evidence(second, LineEvidence::Quality(self.quality().into()));
        }
    }

    fn talk(&mut self, board: &mut Board, is_reachable: bool, second: u64) {
        let now = at(second);
        if !is_reachable {
            if self.link.connected && now.since(self.link.last_seen.unwrap()).as_secs() >= 30 {
                self.link.connected = false;
                self.link.since = now;
                self.link.last_error = "no response".into();
                board.set_link(&self.name, self.link.clone(), now);
            }
            return;
        }
        if !self.link.connected {
            let backlog_end = self.spool.last().map(|(epoch, record)| (*epoch, record.seq));
            let origin =
                Origin::new("198.51.100.2".parse().unwrap(), "203.0.113.99".parse().unwrap(), None);
            let origin = (!self.is_local()).then_some(origin);
            self.link = LinkState {
                connected: true,
                since: now,
                backlog_end,
                origin,
                ..LinkState::default()
            };
            board.set_link(&self.name, self.link.clone(), now);
        }
        for (epoch, record) in &self.spool[self.delivered..] {
            board.record(&self.name, *epoch, record, |at| at, now);
        }
        self.delivered = self.spool.len();
        let path = self.path(second);
        self.link.last_seen = Some(now);
        self.link.offline = Some(path.line.map_or(Wall(0), |fault| fault.since));
        self.link.offline.take_if(|_| second < self.knows_line_from);
        self.link.path = Some(path);
        self.link.unresolved = self.unresolved;
        let quality = Some(self.quality());
        self.link.line =
            Some(LineStatus { quality, addresses: self.addresses, ..LineStatus::default() });
        board.set_link(&self.name, self.link.clone(), now);
    }
}

/// A manager with one receiver, and its sites. Only the first site's results match any targets.
struct World {
    fleet: Fleet,
    board: Board,
    rounds: Rounds,
    receiver: Receiver,
    sites: Vec<Site>,
    second: u64,
    is_manager_running: bool,
    /// Whether deliveries fail while the manager's line is cut.
    is_receiver_remote: bool,
    told: Vec<(u64, AlertEvent)>,
}

impl World {
    /// `keys` are further keys of the first agent's entry. The world has run for 100 seconds.
    fn new(agents: &[&str], keys: &str) -> World {
        World::with_targets(agents, keys, TARGETS)
    }

    fn with_targets(agents: &[&str], keys: &str, targets: &str) -> World {
        let mut entries = Vec::new();
        for agent in agents {
            let contact = if *agent == "local" { "" } else { r#","dials_in":true"# };
            let keys = if entries.is_empty() { keys } else { "" };
            entries.push(format!(r#"{{"name":"{agent}"{contact}{keys}}}"#));
        }
        let text = format!(
            r#"{{"agents":[{}],"targets":{targets},"alerts":[{{"name":"ops","run":["/log"],"group_wait":"30s"}}]}}"#,
            entries.join(",")
        );
        let mut fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        for target in &mut fleet.targets {
            target.agents = Some(vec![name(agents[0])]);
        }
        fleet.update_catalogue(at(0));
        let site = |agent: &&str| Site {
            name: name(agent),
            epoch: Epoch(0),
            boot: 1,
            is_running: true,
            cut_at: None,
            is_holding: false,
            knows_line_from: 0,
            failing: BTreeSet::new(),
            addresses: LineAddresses {
                provider: "198.51.100.1".parse().ok(),
                public: "198.51.100.2".parse().ok(),
                lan: "192.168.1.5".parse().ok(),
            },
            degraded: None,
            unresolved: 0,
            spool: Vec::new(),
            delivered: 0,
            link: LinkState::default(),
        };
        let rule = fleet.alerts[0].clone();
        let mut world = World {
            fleet,
            board: Board::default(),
            rounds: Rounds::default(),
            receiver: Receiver::new(rule, Selection::default(), ReceiverState::default()),
            sites: agents.iter().map(site).collect(),
            second: 0,
            is_manager_running: true,
            is_receiver_remote: false,
            told: Vec::new(),
        };
        world.board.set_fleet(&world.fleet, at(0));
        for site in &mut world.sites {
            site.start(0);
        }
        world.run(100);
        world
    }

    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.second += 1;
            for site in self.sites.iter_mut().filter(|site| site.is_running) {
                site.work(self.second);
            }
            if self.is_manager_running {
                self.run_manager();
            }
        }
    }

    fn run_manager(&mut self) {
        let now = at(self.second);
        let is_online = !self.sites.iter().any(|site| site.is_local() && site.cut_at.is_some());
        for site in &mut self.sites {
            let has_path = site.is_local() || (is_online && site.cut_at.is_none());
            site.talk(&mut self.board, site.is_running && has_path, self.second);
        }
        self.rounds.run_round(&mut self.board, &Muted::never(), now, |view| {
            self.receiver.observe(view, &name("hq"), now, String::new);
            None
        });
        let Some(message) = self.receiver.begin_attempt(now) else { return };
        if self.is_receiver_remote && !is_online {
            self.receiver.record_attempt(Err(Error::new("timed out").into()), now);
        } else {
            self.receiver.record_attempt(Ok(()), now);
            self.told.extend(message.events.into_iter().map(|event| (self.second, event)));
        }
    }

    /// Cuts the line of a site for `seconds`.
    fn cut(&mut self, site: usize, seconds: u64) {
        self.sites[site].cut_at = Some(self.second);
        self.run(seconds);
        self.sites[site].cut_at = None;
        self.sites[site].write_path(self.second);
    }

    /// Starts the manager from what it has saved and stored.
    fn restart_manager(&mut self) {
        let now = at(self.second);
        let history = |agent: &Name| {
            let site = self.sites.iter().find(|site| site.name == *agent).unwrap();
            site.spool[..site.delivered].to_vec()
        };
        self.board =
            self.board.restarted(&self.fleet, &self.board.stored_agents(now), &history, now);
        for site in &mut self.sites {
            site.link = LinkState::default();
        }
        self.rounds = Rounds::default();
        self.is_manager_running = true;
    }

    /// Adds the groups `g-0`, `g-1` and so on, each with one agent, a title and the zone CET.
    fn add_groups(&mut self, titles: &[(&str, &str)]) {
        for (agent, title) in titles {
            self.fleet.groups.push(FleetGroup {
                name: name(&format!("g-{}", self.fleet.groups.len())),
                agents: vec![name(agent)],
                title: Some(title.to_string()),
                zone: Some(Zone::from_posix_rule("CET-1").unwrap()),
                ..FleetGroup::default()
            });
        }
        self.fleet.update_catalogue(at(self.second));
        self.board.set_fleet(&self.fleet, at(self.second));
    }

    fn use_provider(&mut self, provider: &str, public: &str) {
        let site = &mut self.sites[0];
        site.addresses.provider = provider.parse().ok();
        site.addresses.public = public.parse().ok();
        site.write_evidence(self.second, LineEvidence::Addresses(site.addresses));
    }

    /// Runs for a quarter of an hour, and returns everything that the receiver has been told.
    fn finish(&mut self) -> Vec<String> {
        self.run(900);
        self.told.iter().map(|(_, event)| event.text.clone()).collect()
    }
}

fn assert_starts(told: &[String], expected: &[&str]) {
    let is_same = told.len() == expected.len()
        && told.iter().zip(expected).all(|(told, start)| told.starts_with(start));
    assert!(is_same, "told {told:#?}, expected {expected:#?}");
}

#[test]
fn a_long_outage_gives_one_message_and_one_recovery() {
    let mut world = World::new(&["branch", "shop", "farm"], r#","note":"circuit 7715""#);
    world.sites[0].cut_at = Some(100);
    world.run(10);
    let hops = vec![Hop { hop: 1, address: "192.168.1.1".parse().unwrap() }];
    let trace = Trace { target: None, destination: "203.0.113.10".parse().unwrap(), hops };
    world.sites[0].write_evidence(110, LineEvidence::Trace(trace));
    world.run(170);
    world.sites[0].cut_at = None;
    world.sites[0].write_path(280);
    assert_eq!(
        world.finish(),
        [
            "no contact with agent branch: no response; last public address 198.51.100.2, \
             provider's router 198.51.100.1; the other 2 sites are fine; note: circuit 7715; \
             since 13:48 UTC"
                .to_string(),
            format!(
                "Internet at branch was down for 3 min; {CAUSE}; \
                 the path ends after hop 1, 192.168.1.1; it failed at 13:48 UTC"
            ),
        ]
    );
    assert_eq!(world.told[0].0, 141);
    assert_eq!(world.told[1].1.lasted().unwrap().as_secs(), 180);
    assert!(world.board.events_after(0).iter().all(|event| !event.text.contains("198.51")));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn an_outage_is_announced_only_if_it_outlasts_group_wait_and_outage_after() {
    let nightly = r#","outage_after":"2m""#;
    let (away, back) = ("no contact with agent branch", "Internet at branch was down for");
    for (keys, seconds, expected) in [
        ("", 20, &[][..]),
        (
            "",
            32,
            &[
                "Internet at branch was down for 32 s; the router answered, the provider did not; from",
            ],
        ),
        ("", 45, &[away, back]),
        (nightly, 110, &[]),
        (nightly, 150, &[away, back]),
    ] {
        let mut world = World::new(&["branch"], keys);
        world.cut(0, seconds);
        assert_starts(&world.finish(), expected);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_flapping_line_is_announced_once_and_a_lasting_outage_again() {
    let flapping = "Internet at branch is unstable; the internet was down for 36 s in 3 outages";
    for (last_cut, expected) in [
        (
            12,
            &[
                flapping,
                "Internet at branch is stable again after 4 min 12 s; the internet was down for 1 min 48 s in 9 outages",
            ][..],
        ),
        (
            900,
            &[
                flapping,
                "no contact with agent branch",
                "Internet at branch is back, but unstable; the internet was down for 15 min",
            ],
        ),
    ] {
        let mut world = World::new(&["branch"], "");
        for _ in 0..8 {
            world.cut(0, 12);
            world.run(18);
        }
        world.cut(0, last_cut);
        world.run(if last_cut < 30 { 1800 } else { 0 });
        assert_starts(&world.finish(), expected);
    }
}

#[test]
fn a_flapping_line_that_dies_is_announced_within_two_minutes() {
    let mut world = World::new(&["branch"], "");
    for _ in 0..4 {
        world.cut(0, 25);
        world.run(85);
    }
    let died_at = world.second;
    world.cut(0, 300);
    let [(_, flapping), (second, dead)] = &world.told[..] else { panic!("{:#?}", world.told) };
    assert_eq!([flapping.is.condition, dead.is.condition], [Condition::Flapping, Condition::Away]);
    assert!(second - died_at <= 120, "{}", second - died_at);
}

#[test]
fn three_short_drops_cause_three_messages() {
    let mut world = World::new(&["branch"], "");
    for _ in 0..3 {
        world.cut(0, 50);
        world.run(65);
    }
    let told: Vec<String> = world.told.iter().map(|(_, event)| event.text.clone()).collect();
    let away = "no contact with agent branch";
    assert_starts(&told, &[away, "Internet at branch was down", "Internet at branch is unstable"]);
}

#[test]
fn a_site_is_not_said_to_be_back_once_it_has_missed_a_keepalive() {
    let mut world = World::new(&["branch"], "");
    world.cut(0, 50);
    world.run(5);
    world.cut(0, 50);
    // The first recovery was never announced, so the second is not held.
    world.run(40);
    assert_eq!(world.told.len(), 2);
    let recovery = "Internet at branch was down for 1 min 40 s in 2 outages";
    assert_starts(&world.finish(), &["no contact with agent branch", recovery]);
}

#[test]
fn flapping_that_ends_an_announced_outage_says_that_the_site_is_back() {
    let mut world = World::new(&["branch"], "");
    for _ in 0..3 {
        world.cut(0, 12);
        world.run(60);
    }
    world.cut(0, 180);
    let told = world.finish();
    assert_starts(
        &told,
        &[
            "Internet at branch is unstable",
            "no contact with agent branch",
            "Internet at branch is back, but unstable; the internet was down for 3 min",
        ],
    );
}

#[test]
fn an_outage_while_the_manager_was_stopped_is_announced_once_afterwards() {
    let mut world = World::new(&["branch"], "");
    world.is_manager_running = false;
    world.cut(0, 60);
    world.run(100);
    for _ in 0..2 {
        world.restart_manager();
        world.run(100);
    }
    assert_starts(&world.finish(), &["Internet at branch was down for 1 min"]);
    assert!(world.told[0].1.is_past());
}

#[test]
fn the_managers_own_stop_is_not_announced_but_its_power_cut_is() {
    for (boot, expected) in
        [(1, &[][..]), (2, &["The manager's site was down for 3 min 16 s: power cut"])]
    {
        let mut world = World::new(&["local", "branch"], "");
        world.is_manager_running = false;
        world.sites[0].is_running = false;
        world.run(150);
        world.sites[0].boot = boot;
        world.sites[0].start(250);
        world.restart_manager();
        if boot == 2 {
            world.cut(0, 50);
        }
        assert_starts(&world.finish(), expected);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_managers_reboot_is_announced_once_its_line_is_known_to_work() {
    for (unknown_s, told_s) in [(0, 40..45), (25, 60..70), (900, 90..95)] {
        let mut world = World::new(&["local"], "");
        world.is_manager_running = false;
        world.sites[0].is_running = false;
        world.run(150);
        world.sites[0].boot = 2;
        world.sites[0].knows_line_from = 250 + unknown_s;
        world.sites[0].start(250);
        world.restart_manager();
        assert_starts(&world.finish(), &["Monitoring was down for 2 min 26 s: power cut"]);
        assert!(told_s.contains(&(world.told[0].0 - 250)), "{unknown_s}: {}", world.told[0].0);
    }
}

#[test]
fn a_recovery_that_overtakes_its_record_includes_the_start_of_the_line() {
    for (line_s, expected) in
        [(59, "Router was down for 2 min;"), (179, "the router was down for 1 min (")]
    {
        let mut world = World::new(&["local"], "");
        world.sites[0].cut_at = Some(100);
        world.run(10);
        for (state, since, seconds) in
            [(RouterState::Down, 100, 50), (RouterState::Up, 160, line_s)]
        {
            let router = Some(Router { state, since: at(since) });
            let path = PathState { router, ..world.sites[0].path(world.second) };
            world.sites[0].write_state(world.second, path);
            world.run(seconds);
        }
        world.sites[0].cut_at = None;
        world.run(1);
        let events = world.board.events_after(0);
        assert!(events.iter().any(|event| event.text.contains(expected)), "{events:#?}");
    }
}

#[test]
fn a_recovery_tells_a_dead_router_from_a_dead_line() {
    for (state, expected) in [(RouterState::Down, "router"), (RouterState::Up, "line")] {
        let mut world = World::new(&["branch"], "");
        world.sites[0].cut_at = Some(100);
        world.run(10);
        let router = Some(Router { state, since: at(100) });
        let path = PathState { router, ..world.sites[0].path(110) };
        world.sites[0].write_state(110, path);
        world.run(110);
        world.cut(0, 0);
        world.finish();
        assert_eq!(world.told[1].1.cause.unwrap().as_str(), expected);
    }
}

#[test]
fn a_cut_is_logged_once_even_if_its_record_follows_the_reconnection() {
    for delay in [0, 2] {
        let mut world = World::new(&["branch"], "");
        world.sites[0].is_running = false;
        world.run(32);
        world.sites[0].is_running = true;
        // These results show that the line worked for a part of the disconnection.
        world.sites[0].work(110);
        world.sites[0].work(130);
        world.run(delay);
        let line = Some(PathFault { since: at(112), evidence: PathEvidence::Provider });
        world.sites[0].write_state(132, PathState { line, ..PathState::default() });
        world.sites[0].write_path(132);
        assert_starts(&world.finish(), &[]);
        let events = world.board.events_after(0);
        let causes = events.iter().filter(|event| event.text.contains("branch was down for 20 s"));
        assert_eq!(causes.count(), 1, "{delay}: {events:?}");
    }
}

#[test]
fn a_cut_is_logged_once_if_its_start_and_end_arrive_together() {
    let mut world = World::new(&["branch"], "");
    world.sites[0].cut_at = Some(100);
    world.run(20);
    world.sites[0].talk(&mut world.board, true, 120);
    world.cut(0, 0);
    world.finish();
    let events = world.board.events_after(0);
    assert_eq!(events.iter().filter(|it| it.text.contains("was down")).count(), 1, "{events:?}");
}

#[test]
fn the_log_waits_briefly_for_held_results_that_prolong_an_outage() {
    for (agent, cut_s, is_released, length) in [
        ("branch", 60, true, "1 min"),
        ("local", 60, true, "1 min 5 s"),
        ("branch", 25, true, "30 s"),
        ("branch", 60, false, "1 min"),
        ("local", 60, false, "1 min"),
    ] {
        let mut world = World::new(&[agent], "");
        world.sites[0].cut_at = Some(100);
        world.run(cut_s - 20);
        world.sites[0].is_holding = true;
        world.run(20);
        world.cut(0, 0);
        world.run(5);
        let logged = |world: &World| -> Vec<String> {
            let events = world.board.events_after(0);
            events.iter().map(|it| it.text.clone()).filter(|it| it.contains("was down")).collect()
        };
        assert_starts(&logged(&world), &[]);

        if is_released {
            let line = Some(PathFault { since: at(100), evidence: PathEvidence::Provider });
            let site = &mut world.sites[0];
            site.write_state(world.second, PathState { line, ..PathState::default() });
            site.write_path(world.second);
            site.is_holding = false;
            site.probe(world.second, "www");
        }
        world.run(if is_released { 1 } else { 45 });
        let first = &logged(&world)[0];
        assert!(first.starts_with("Internet "), "{first}");
        assert!(first.contains(&format!(" was down for {length}")), "{first}");
    }
}

#[test]
fn the_status_of_a_site_says_that_it_is_flapping() {
    let mut world = World::new(&["branch"], "");
    for (rest, is_flapping) in [(18, false), (18, false), (18, true), (900, false)] {
        world.cut(0, 12);
        world.run(rest);
        let now = at(world.second);
        let notes = world.board.snapshot(now).agents[0].notes(now);
        assert_eq!(notes.concat().contains("unstable"), is_flapping, "{notes:?}");
    }
}

#[test]
fn alerts_date_a_failure_of_the_name_server_as_the_report_does() {
    let mut world = World::new(&["branch"], "");
    world.sites[0].unresolved = 1;
    world.sites[0].write_state(100, PathState { unresolved: Some(at(70)), ..PathState::default() });
    world.run(90);
    world.sites[0].unresolved = 0;
    world.sites[0].write_path(190);
    let told = world.finish();
    assert!(told[0].ends_with("since 13:47 UTC"), "{told:#?}");
    assert!(
        told[1].ends_with("name resolution works again after 2 min without a name server; the problem began at 13:47 UTC"),
        "{told:#?}"
    );
}

#[test]
fn the_loss_of_the_managers_line_is_not_an_outage_of_the_other_sites() {
    let mut world = World::new(&["local", "branch", "shop"], "");
    world.cut(0, 300);
    world.sites[2].is_running = false;
    let expected = [
        "Internet at the manager's site is down",
        "Internet at the manager's site was down for 5 min",
        "no contact with agent shop",
    ];
    assert_starts(&world.finish(), &expected);
}

#[test]
fn a_receiver_that_missed_a_repeated_cut_of_the_managers_line_hears_of_it_at_once() {
    let mut world = World::new(&["local"], "");
    world.is_receiver_remote = true;
    world.cut(0, 45);
    world.run(80);
    world.told.clear();
    world.cut(0, 200);
    world.run(60);
    let [(_, outage)] = &world.told[..] else { panic!("{:?}", world.told) };
    assert!(
        outage.is_past() && outage.text.starts_with("Internet was down for 3 min 20 s"),
        "{outage:?}"
    );

    world.cut(0, 40);
    world.finish();
    let [_, (_, all_clear)] = &world.told[..] else { panic!("{:#?}", world.told) };
    assert!(all_clear.is_recovery() && !all_clear.is_past(), "{all_clear:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_power_cut_covers_the_devices_that_start_slowly_but_not_one_that_stays_down() {
    let power_cut = ["no contact with agent branch", "branch is back after 2 min 30 s: power cut"];
    for (nas_delay, expected) in [(80, &[][..]), (400, &["nas down", "nas up"])] {
        let mut world = World::new(&["branch"], "");
        world.sites[0].is_running = false;
        world.run(150);
        let site = &mut world.sites[0];
        site.boot = 2;
        site.failing.insert("nas");
        site.unresolved = 1;
        site.start(250);
        world.run(50);
        world.sites[0].unresolved = 0;
        world.run(nas_delay - 50);
        world.sites[0].failing.clear();
        assert_starts(&world.finish(), &[&power_cut, expected].concat());
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_server_behind_the_line_is_blamed_only_if_it_stays_down() {
    let line = ["Internet is down", "Internet was down"];
    let independent = r#"[{"name":"erp","address":"10.50.0.10:80","needs_line":false}]"#;
    for (targets, delay, is_blamed) in
        [(TARGETS, 110, false), (TARGETS, 300, true), (independent, 0, true)]
    {
        let mut world = World::with_targets(&["local"], "", targets);
        world.sites[0].failing.insert("erp");
        world.cut(0, 200);
        world.run(delay);
        world.sites[0].failing.clear();
        let (about_erp, others): (Vec<_>, Vec<_>) =
            world.finish().into_iter().partition(|text| text.starts_with("erp"));
        assert_starts(&others, &line);
        assert_starts(&about_erp, if is_blamed { &["erp down", "erp up"] } else { &[] });
    }
}

#[test]
fn a_public_target_that_does_not_need_the_line_is_blamed() {
    let targets = r#"[{"name":"www","address":"203.0.113.10:80","needs_line":false}]"#;
    let mut world = World::with_targets(&["local"], "", targets);
    world.cut(0, 200);
    assert!(world.finish().iter().any(|text| text.starts_with("www down")));
}

#[test]
fn a_degraded_line_is_announced_once_even_across_a_restart() {
    let mut world = World::new(&["branch"], "");
    world.sites[0].degraded = Some(at(60));
    world.run(200);
    world.restart_manager();
    world.run(179);
    world.sites[0].degraded = None;
    let expected = [
        "Internet at branch is poor: 30% loss; public address 198.51.100.2",
        "Internet at branch is back to normal after 7 min",
    ];
    assert_starts(&world.finish(), &expected);
    let events = world.board.events_after(0);
    for news in [" is poor", " is back to normal"] {
        assert_eq!(
            events.iter().filter(|event| event.text.contains(news)).count(),
            1,
            "{events:?}"
        );
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_backup_line_is_announced_while_it_is_used_or_afterwards() {
    let main_line = r#","main_line":["198.51.100.0/24"]"#;
    for (keys, is_manager_running, expected) in [
        ("", true, &[][..]),
        (
            main_line,
            true,
            &[
                "Internet at branch is on its backup line; public address 192.0.2.2",
                "Internet at branch is back on its main line after 9 min",
            ],
        ),
        (main_line, false, &["Internet at branch was on its backup line for 9 min; from"]),
    ] {
        let mut world = World::new(&["branch"], keys);
        world.is_manager_running = is_manager_running;
        world.use_provider("192.0.2.1", "192.0.2.2");
        world.run(540);
        world.use_provider("198.51.100.1", "198.51.100.77");
        world.restart_manager();
        assert_starts(&world.finish(), expected);
    }
}

#[test]
fn the_status_of_a_site_says_when_the_manager_has_lost_its_own_line() {
    for (cut, expected) in [(0, "internet at the manager's site is down"), (1, "no response")] {
        let mut world = World::new(&["local", "branch"], "");
        world.sites[cut].cut_at = Some(100);
        world.run(120);
        let now = at(world.second);
        let notes = world.board.snapshot(now).agents[1].notes(now);
        assert_eq!(notes[0], format!("no contact for 2m: {expected}"));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_cut_does_not_delay_the_alert_for_a_server_that_was_already_down() {
    for cut_s in [20, 90] {
        let mut world = World::new(&["branch"], "");
        world.sites[0].failing.insert("erp");
        world.run(30);
        world.cut(0, cut_s);
        assert!(world.finish()[0].starts_with("erp down"), "{:?}", world.told);
        assert_eq!(world.told[0].0, 160);
    }
}

#[test]
fn a_site_is_called_by_the_title_of_its_group_with_the_time_in_its_zone() {
    let mut world = World::new(&["mum"], "");
    world.fleet.targets[0].group = Some(name("g-0"));
    world.add_groups(&[("mum", "Mum's house")]);
    world.sites[0].failing.insert("nas");
    world.run(100);
    world.cut(0, 180);
    let told = world.finish();
    assert_eq!(told[0], "nas down at Mum's house: timed out; since 14:48 CET");
    let starts = ["Mum's house: no contact with agent mum", "Internet at Mum's house was down"];
    assert_starts(&told[1..], &starts);
    assert!(told[1].ends_with("; since 14:50 CET"), "{told:#?}");
    assert_eq!(world.told[1].1.title.as_deref(), Some("Mum's house"));
    assert!(world.board.events_after(0).iter().all(|event| !event.text.contains("Mum's")));
}

#[test]
fn a_shared_site_has_only_the_title_of_the_receivers_own_group() {
    for (pattern, site) in [("group:g-1", "Bakery"), ("nas", "pi"), ("*", "pi")] {
        let mut world = World::new(&["pi"], "");
        world.add_groups(&[("pi", "Lawyer"), ("pi", "Bakery")]);
        let rule = world.receiver.rule.clone();
        world.receiver.set_rule(&rule, world.fleet.select(&[pattern.parse().unwrap()]));
        world.cut(0, 32);
        assert_starts(&world.finish(), &[&format!("Internet at {site} was down for 32 s")]);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn other_sites_are_listed_only_if_that_is_news() {
    let own_line = "no other site is reachable either (shop), so check the manager's own line";
    for (agents, shop_earlier_s, expected) in crate::sim::sample([
        (&["branch", "shop", "farm"][..], 600, "198.51.100.1; 1 other site is fine; since"),
        (&["branch", "shop", "local"], 600, "198.51.100.1; since"),
        (&["branch", "shop"], 600, "198.51.100.1; since"),
        (&["branch", "shop"], 0, own_line),
    ]) {
        let mut world = World::new(agents, "");
        world.sites[1].is_running = false;
        world.run(shop_earlier_s);
        world.cut(0, 300);
        let told = world.finish();
        let text = told.iter().find(|text| text.starts_with("no contact with agent branch"));
        assert!(text.is_some_and(|text| text.contains(expected)), "{told:#?}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_device_that_fails_within_a_cut_is_announced_with_the_sites_return() {
    for is_restarted in [false, true] {
        let mut world = World::new(&["branch"], "");
        world.sites[0].cut_at = Some(100);
        world.run(15);
        world.sites[0].failing.insert("nas");
        world.run(100);
        world.sites[0].failing.clear();
        world.run(25);
        world.sites[0].cut_at = None;
        world.sites[0].write_path(240);
        world.run(1);
        world.board.set_fleet(&world.fleet, at(241));
        if is_restarted {
            world.restart_manager();
        }
        let expected = ["no contact", "Internet at branch was down", "nas was down for"];
        assert_starts(&world.finish(), &expected);
        assert_eq!(world.told[1].0, world.told[2].0);
    }
}

#[test]
fn a_group_is_not_told_of_an_outage_that_ends_as_the_target_joins_it() {
    for (seconds_after_move, expected) in [(0, &[][..]), (100, &["nas down", "nas up"])] {
        let targets = r#"[{"name":"nas","address":"192.168.1.10:80","group":"old"},
            {"name":"www","address":"203.0.113.10:80","group":"old"},
            {"name":"erp","address":"10.50.0.10:80","group":"new"}]"#;
        let mut world = World::with_targets(&["pi"], "", targets);
        let rule = world.receiver.rule.clone();
        let patterns = ["group:new".parse().unwrap()];
        world.receiver.set_rule(&rule, world.fleet.select(&patterns));
        world.sites[0].failing.insert("nas");
        world.run(305);

        world.fleet.targets[0].group = Some(name("new"));
        world.fleet.update_catalogue(at(world.second));
        world.board.set_fleet(&world.fleet, at(world.second));
        world.receiver.set_rule(&rule, world.fleet.select(&patterns));
        world.run(seconds_after_move);
        world.sites[0].failing.clear();
        assert_starts(&world.finish(), expected);
    }
}

#[test]
fn a_receivers_state_does_not_name_a_removed_site() {
    let mut world = World::new(&["branch", "other"], "");
    world.cut(1, 200);
    world.finish();
    let saved = world.receiver.take_unsaved_state(at(world.second)).unwrap();
    assert!(saved.json().contains("other"));

    world.fleet.agents.pop();
    world.sites.pop();
    world.fleet.update_catalogue(at(world.second));
    world.board.set_fleet(&world.fleet, at(world.second));
    world.run(5);
    let saved = world.receiver.take_unsaved_state(at(world.second)).unwrap_or(saved);
    assert!(!saved.json().contains("other"), "{}", saved.json());
}
