//! Plays results from several places against the rules, and checks who probes the target.

use std::collections::HashMap;

use super::*;
use crate::base::json::{self, Field};
use crate::base::units::{AddressScope, Cidr};
use crate::fleet::{KeyRule, parse_fleet};
use crate::model::{DownWhen, Wall};

/// The manager and `attic` share a LAN, `cabin` and `porch` share another, and `shop` is a
/// customer's agent.
const AGENTS: &str = r#""local": true,
    "agents": [{"name": "attic", "dials_in": true}, {"name": "cabin", "dials_in": true},
        {"name": "porch", "dials_in": true}, {"name": "shop", "dials_in": true}],
    "groups": [{"name": "shop", "agents": ["shop"]}, {"name": "bank", "token_file": "t"}]"#;
const NAS: &str = r#""nas 192.168.1.10:445""#;
const ALL: &str = "attic cabin porch shop local";

fn parse(text: &str) -> Fleet {
    parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap()
}

fn probers(fleet: &Fleet) -> String {
    let agents = fleet.agents.iter().map(|agent| &agent.name);
    let names: Vec<Name> =
        agents.filter(|name| fleet.targets[0].probed_by(name)).cloned().collect();
    let is_trial = fleet.targets[0].derived.assignment.as_ref().is_some_and(|it| it.is_trial);
    names.join(" ") + if is_trial { "?" } else { "" }
}

/// A manager's view of a fleet with one target.
struct Play {
    fleet: Fleet,
    placements: Placements,
    locations: HashMap<&'static str, Location>,
    /// The latest letter of each agent. See [`Play::see`].
    outcomes: HashMap<&'static str, char>,
    lans: Vec<Cidr>,
    /// The log's lines about the latest edit.
    logged: Vec<String>,
}

impl Play {
    fn new(target: &str) -> Play {
        let away = |last: u8| Location::Behind([198, 51, 100, last].into());
        let locations = HashMap::from([
            ("local", Location::Home),
            ("attic", Location::Home),
            ("cabin", away(1)),
            ("porch", away(1)),
            ("shop", away(2)),
        ]);
        let mut fleet = parse(&format!(r#"{{{AGENTS}, "targets": [{target}]}}"#));
        let placements = Placements::default();
        fleet.assign(Some(&placements));
        Play {
            fleet,
            placements,
            locations,
            outcomes: HashMap::new(),
            lans: Vec::new(),
            logged: Vec::new(),
        }
    }

    /// Like [`Play::new`], but another of the florist's devices has answered, so that none waits.
    fn with_label(target: &str) -> Play {
        let mut play = Play::new(target);
        play.placements.answered_groups.insert("florist".parse().unwrap());
        play.fleet.assign(Some(&play.placements));
        play
    }

    /// Puts the manager into the LAN of [`NAS`], and returns who probes before any further result.
    fn enter_lan(&mut self) -> String {
        self.lans = vec!["192.168.1.0/24".parse().unwrap()];
        let location = |agent: &Name| self.locations.get(agent.as_str()).copied();
        self.placements.locate(&self.fleet, Some(&self.lans), &location);
        self.fleet.assign(Some(&self.placements));
        probers(&self.fleet)
    }

    /// A fleet that an earlier release has been monitoring from all agents, with `pins` saved.
    fn upgraded(target: &str, pins: &str) -> Play {
        let mut play = Play::new(target);
        play.fleet.targets[0].derived.assignment = None;
        play.fleet.update_catalogue(Wall(1));
        play.placements = Placements::read(&json::parse(pins.as_bytes()).unwrap()).unwrap();
        play.placements.adopt(&play.fleet);
        play.fleet.assign(Some(&play.placements));
        play
    }

    /// Gives each agent of [`ALL`] an outcome, and returns who probes afterwards: `+` answered,
    /// `x` unanswered, `c` refused, `p` answered at a public address, `n` no such name, `!` could not probe,
    /// `.` no result yet, `-` offline, `r` revoked. A trailing `?` marks a trial.
    fn see(&mut self, outcomes: &str) -> String {
        self.outcomes = ALL.split(' ').zip(outcomes.chars()).collect();
        self.placements =
            self.placements.learn(&self.fleet, &|target, agent| self.sighting(target, agent));
        // Every step also survives a restart.
        let saved = Placements::read(&json::parse(self.placements.json().as_bytes()).unwrap());
        let saved = saved.unwrap();
        assert_eq!(saved.by_address, self.placements.by_address);
        assert!(!saved.is_current || saved.answered_groups == self.placements.answered_groups);
        self.fleet.assign(Some(&self.placements));
        probers(&self.fleet)
    }

    fn sighting(&self, target: &FleetTarget, agent: &Name) -> Sighting {
        let letter = self.outcomes[agent.as_str()];
        let is_online = !matches!(letter, '-' | 'r');
        let location = self.locations.get(agent.as_str()).copied().filter(|_| is_online);
        let is_probing = is_online && target.probed_by(agent);
        let (outcome, scope) = match letter {
            _ if !is_probing => (Outcome::Untried, None),
            '+' => (Outcome::Answered, Some(AddressScope::Private)),
            'x' | 'c' => (Outcome::Unanswered, Some(AddressScope::Private)),
            'p' => (Outcome::Answered, Some(AddressScope::Public)),
            'n' => (Outcome::Unresolved, None),
            '!' => (Outcome::Inconclusive, None),
            _ => (Outcome::Untried, None),
        };
        let has_succeeded = outcome == Outcome::Answered;
        let resolves_to_lan = !self.lans.is_empty()
            && target.address.literal().is_none()
            && scope == Some(AddressScope::Private);
        let is_revoked = letter == 'r';
        Sighting {
            location,
            is_probing,
            outcome,
            scope,
            resolves_to_lan,
            has_succeeded,
            is_revoked,
            is_failing: !matches!(outcome, Outcome::Untried | Outcome::Answered),
            is_refused: letter == 'c',
        }
    }

    /// Replaces the targets, as the manager does after an edit, and returns who probes the first.
    fn edit(&mut self, targets: &str) -> String {
        self.fleet.update_catalogue(self.fleet.catalogue.stamp().offset_by(1));
        let mut next = Play::new(targets).fleet;
        next.assign(None);
        next.groups.clone_from(&self.fleet.groups);
        next.catalogue = self.fleet.catalogue.clone();
        let mut placements = self.placements.clone();
        placements.keep_found(&self.fleet, &next, &|target, agent| self.sighting(target, agent));
        self.placements = placements;
        next.assign(Some(&self.placements));
        self.logged = next.withdrawals(&self.placements);
        next.update_catalogue(next.catalogue.stamp().offset_by(1));
        self.fleet = next;
        probers(&self.fleet)
    }

    fn warnings(&self) -> String {
        let Play { fleet, placements, .. } = self;
        fleet
            .placement_warnings(&fleet.targets, placements, &|target, agent| {
                self.sighting(target, agent)
            })
            .concat()
    }
}

#[test]
fn the_first_rule_that_applies_decides() {
    let http = |options: &str| format!(r#""script": {{"preset": "http", {options}}}"#);
    let ungrouped = "attic cabin porch local";
    for (keys, expected) in [
        (r#""tags": []"#.to_string(), ALL),
        (r#""agents": ["shop"], "#.to_string() + &http(r#""request_body": "a""#), "shop"),
        (r#""group": "shop", "#.to_string() + &http(r#""request_body": "a""#), "shop"),
        (http(r#""user": "me""#), "local"),
        (http(r#""headers": {"X-Api-Key": "a"}"#), ungrouped),
        (http(r#""request_body": "a""#), ungrouped),
        (http(r#""headers": {"User-Agent": "a"}"#), ALL),
        (http(r#""path": "/?token=a""#), ungrouped),
        (http(r#""path": "/?format=json&view=1234567""#), ALL),
        (http(r#""path": "/?format=json&appid=12345678""#), ungrouped),
        (http(r#""path": "/?12345678""#), ungrouped),
        (http(r#""path": "/hook/f3A9c1D07be24Xq8Lm""#), ungrouped),
        (r#""script": [{"send": "AUTH k3y7\r\n"}]"#.to_string(), ungrouped),
        (r#""script": [{"send": "PING\r\n"}]"#.to_string(), ALL),
        (r#""script": [{"send": "GET /?format=json HTTP/1.0\r\n\r\n"}]"#.to_string(), ALL),
        (r#""group": "bank", "down_when": 5"#.to_string(), ungrouped),
        (r#""group": "websites""#.to_string(), ALL),
    ] {
        let play = Play::new(&format!(r#"{{"name": "t", "address": "203.0.113.1:80", {keys}}}"#));
        assert_eq!(probers(&play.fleet), expected, "{keys}");
    }
}

#[test]
fn the_manager_takes_what_nobody_may_probe_and_an_agent_keeps_its_anchors() {
    for (anchors, expected) in [("", "local"), (r#", "anchors": ["t"]"#, "shop")] {
        let fleet = parse(&format!(
            r#"{{"agents": [{{"name": "shop", "dials_in": true{anchors}}}],
                "groups": [{{"name": "shop", "agents": ["shop"]}}],
                "targets": [{{"name": "t", "address": "h:80",
                    "script": {{"preset": "http", "request_body": "a"}}}}, "www h:443"]}}"#
        ));
        assert_eq!(probers(&fleet), expected);
        let mut others = fleet.agents.iter().filter(|agent| agent.is_built_in());
        assert!(others.all(|manager| !fleet.targets[1].probed_by(&manager.name)));
        assert_eq!(parse(&fleet.to_json()), fleet);
    }
}

#[test]
fn a_private_address_stays_with_one_place() {
    let trying = "attic cabin porch local?";
    let widened = "attic cabin porch shop local?";
    for steps in [
        &[
            (".....", trying),
            ("-+..+", "local"),
            ("x+..x", "attic local"),
            ("x+++x", "attic local"),
        ][..],
        &[(".+...", trying), ("x+..x", "cabin porch"), ("+xx++", "cabin porch")],
        &[("-+-.x", "cabin")],
        &[("x--+x", trying), ("xx!+x", widened), ("xx!+x", "shop")],
        &[("xxxxx", widened), ("xxx-x", widened), ("xxxxx", ALL), ("x+x+x", "cabin porch")],
    ] {
        let mut play = Play::new(NAS);
        for (outcomes, expected) in steps {
            assert_eq!(play.see(outcomes), *expected, "{outcomes} in {steps:?}");
        }
    }
}

#[test]
fn an_address_in_the_managers_lan_stays_there_even_if_it_never_answers() {
    let mut play = Play::new(NAS);
    assert_eq!(play.enter_lan(), "attic local");
    for (outcomes, has_hint) in
        [(".+++.", false), ("x+++x", true), ("++++x", false), ("x+++x", false)]
    {
        assert_eq!(play.see(outcomes), "attic local", "{outcomes}");
        assert_eq!(play.warnings().contains("--group"), has_hint, "{outcomes}");
    }

    let mut play = Play::new(r#""nas nas.example.org:445""#);
    play.enter_lan();
    assert_eq!(play.see("x+++x"), "attic local");

    let mut play = Play::new(r#""nas 192.168.2.10:445""#);
    assert_eq!(play.enter_lan(), "attic cabin porch local?");
    assert_eq!(play.see("x+x.x"), "cabin porch");
}

#[test]
fn a_refusal_is_not_called_a_missing_answer() {
    for (outcomes, expected) in [("x+++x", "has never answered"), ("c+++c", "refuses connections")]
    {
        let mut play = Play::new(NAS);
        play.enter_lan();
        play.see(outcomes);
        assert!(play.warnings().contains(expected), "{}", play.warnings());
    }
}

#[test]
fn a_device_without_alerts_may_be_off_without_a_warning() {
    let mut play = Play::new(r#"{"name":"tv","address":"192.168.1.10:80","alerts":false}"#);
    play.enter_lan();
    play.see("x+++x");
    assert_eq!(play.warnings(), "");
}

#[test]
fn commands_learn_the_managers_lan_from_the_saved_list() {
    let mut play = Play::new(NAS);
    play.placements.adopt(&play.fleet);
    play.enter_lan();
    let text = play.placements.json();
    let mut saved = Placements::read(&json::parse(text.as_bytes()).unwrap()).unwrap();
    let mut fleet = Play::new(r#""tv 192.168.1.11:80""#).fleet;
    saved.locate(&fleet, None, &|_| None);
    fleet.assign(Some(&saved));
    assert_eq!(probers(&fleet), "attic local");
}

#[test]
fn the_managers_lan_yields_to_existing_places_and_to_anchors() {
    let mut play = Play::new(NAS);
    play.see("x+x.x");
    assert_eq!(play.enter_lan(), "cabin porch");

    let mut play = Play::new(NAS);
    play.enter_lan();
    play.see("x+x.x");
    play.fleet.agents[1].anchors.push(play.fleet.targets[0].name.clone());
    play.enter_lan();
    assert_eq!(play.see("x+x.x"), "cabin porch");
}

#[test]
fn the_manager_probes_its_lan_until_an_agent_appears_there() {
    let mut play = Play::new(NAS);
    play.fleet.agents.retain(|agent| !agent.is_built_in());
    let attic = play.locations.remove("attic").unwrap();
    assert_eq!(play.enter_lan(), "local");
    assert_eq!(play.see("-++++"), "local");
    play.locations.insert("attic", attic);
    play.enter_lan();
    assert_eq!(play.see(".+++x"), "attic");
    assert_eq!(play.warnings(), "");
}

#[test]
fn a_trial_cannot_make_a_target_down() {
    let mut play =
        Play::new(r#"{"name": "nas", "address": "192.168.1.10:445", "down_when": "any"}"#);
    play.fleet.update_catalogue(Wall(10));
    play.see("x+..x");
    play.fleet.update_catalogue(Wall(20));
    play.fleet.targets[0].name = "files".parse().unwrap();
    play.fleet.update_catalogue(Wall(30));

    let catalogue = super::super::catalogue::tests::load(&play.fleet.catalogue.to_text(), Wall(40));
    let rules = &catalogue.listed(&play.fleet.targets[0].name).unwrap().rules;
    let quorums = [15, 25, 35].map(|at| rules.at(Wall(at)).down_when);
    assert_eq!(quorums, [DownWhen::Never, DownWhen::Any, DownWhen::Any]);
}

#[test]
fn two_places_that_have_answered_are_named() {
    let mut play = Play::new(NAS);
    assert_eq!(play.see("x+x.+"), "attic local");
    assert!(play.warnings().contains("to local, attic, and to cabin; to choose"));
}

#[test]
fn an_agent_that_is_carried_elsewhere_loses_the_address() {
    let mut play = Play::new(NAS);
    assert_eq!(play.see("+xx.+"), "attic local");
    play.locations.insert("attic", play.locations["cabin"]);
    assert_eq!(play.see("+xx.x"), "attic local");
    assert_eq!(play.see("+xx.+"), "local");
    assert_eq!(play.warnings(), "");
}

#[test]
fn the_search_starts_again_when_the_holders_are_removed() {
    let mut play = Play::new(NAS);
    assert_eq!(play.see("x+-.x"), "cabin");
    play.fleet.set_invited(|agent| agent.name.as_str() == "cabin");
    assert_eq!(play.see("-----"), "");
    play.fleet.invited.clear();
    assert_eq!(play.see("....."), "attic porch local?");
}

#[test]
fn a_name_is_private_only_for_the_agents_that_resolve_it_so() {
    for (steps, expected) in [
        (&["ppppp"][..], ALL),
        (&["pnnnn"], ALL),
        (&["+pn++"], "attic cabin local"),
        (&["+pn++", "xnn+x"], "attic cabin local"),
        (&["n+nnn"], "cabin porch"),
        (&["+nnn+", "pnnnp"], ALL),
    ] {
        let mut play = Play::new(r#""nas nas.example.org:445""#);
        let last = steps.iter().map(|outcomes| play.see(outcomes)).last();
        assert_eq!(last.unwrap(), expected, "{steps:?}");
    }
}

/// Returns a play about a loopback address, in which only `cabin` and `porch` share a host. The
/// manager doesn't know yet which agents are on its own.
fn loopback_play() -> Play {
    loopback_play_with(r#""tags": []"#)
}

fn loopback_play_with(keys: &str) -> Play {
    let mut play = Play::new(&format!(r#"{{"name": "ssh", "address": "127.0.0.1:22", {keys}}}"#));
    for (agent, last) in [("attic", 1), ("cabin", 2), ("porch", 2), ("shop", 3)] {
        let ip = [192, 168, 1, last].into();
        play.locations.insert(agent, Location::Host { seen: ip, reported: ip });
    }
    play
}

/// Tells the manager which agents are on its host, and returns who probes afterwards.
fn locate_host(play: &mut Play, on_host: &[&str]) -> String {
    play.placements.locate_host(&play.fleet, &|agent| Some(on_host.contains(&agent.as_str())));
    play.fleet.assign(Some(&play.placements));
    probers(&play.fleet)
}

#[test]
fn a_new_loopback_target_stays_on_the_managers_host_even_if_it_only_answers_elsewhere() {
    for (keys, on_host, expected) in [
        (r#""tags": []"#, &["local"][..], "local"),
        (r#""tags": []"#, &["attic", "local"], "attic local"),
        (r#""tags": []"#, &[], ALL),
        (r#""group": "florist""#, &["local"], "attic cabin porch local"),
        (r#""group": "shop""#, &["local"], "shop"),
        (r#""agents": ["cabin"]"#, &["local"], "cabin"),
        (r#""down_when": "any""#, &["local"], ALL),
    ] {
        assert_eq!(locate_host(&mut loopback_play_with(keys), on_host), expected, "{keys}");
    }

    let mut play = loopback_play();
    locate_host(&mut play, &["local"]);
    for now in 1..3 {
        play.fleet.update_catalogue(Wall(now));
        assert_eq!(play.see("++++c"), "local");
        assert_eq!(locate_host(&mut play, &["local"]), "local");
        assert_eq!(play.warnings(), "");
    }
}

#[test]
fn a_loopback_target_that_another_host_probes_already_stays_there() {
    let mut play = loopback_play();
    assert_eq!(play.see("+cccc"), "attic");
    play.fleet.update_catalogue(Wall(1));
    assert_eq!(locate_host(&mut play, &["local"]), "attic");

    // A second target at the same address is new.
    let catalogue = play.fleet.catalogue.clone();
    play.fleet = Play::new(r#""new 127.0.0.1:22", "ssh 127.0.0.1:22""#).fleet;
    play.fleet.catalogue = catalogue;
    assert_eq!(locate_host(&mut play, &["local"]), "local");
}

#[test]
fn the_agents_on_the_managers_host_are_known_before_they_connect() {
    let text = r#"{"agents": [{"name": "near", "address": "localhost:1"},
        {"name": "proxied", "address": "localhost:2"}, {"name": "far", "address": "10.0.0.1:1"},
        {"name": "joined", "dials_in": true}], "targets": ["ssh localhost:22"]}"#;
    let mut play = Play { fleet: parse(text), ..loopback_play() };
    let mut restart = |saved: &Placements| {
        let json = saved.json();
        play.placements = Placements::read(&json::parse(json.as_bytes()).unwrap()).unwrap();
        play.placements.locate_host(&play.fleet, &|_| None);
        play.fleet.assign(Some(&play.placements));
        probers(&play.fleet)
    };
    let mut placements = Placements { is_current: true, ..Placements::default() };
    assert_eq!(restart(&placements), "near proxied");
    placements
        .locate_host(&parse(text), &|agent| Some(matches!(agent.as_str(), "near" | "joined")));
    assert_eq!(restart(&placements), "near joined");
}

#[test]
fn with_down_when_any_a_loopback_address_is_checked_on_every_host_of_the_lan() {
    for steps in [
        &[("c+++c", ALL), ("+cccc", "attic local"), ("c++++", "attic local")][..],
        &[("cccc+", "attic local")],
    ] {
        let mut play =
            Play::new(r#"{"name": "ssh", "address": "127.0.0.1:22", "down_when": "any"}"#);
        play.enter_lan();
        play.locations = loopback_play().locations;
        for (outcomes, expected) in steps {
            assert_eq!(play.see(outcomes), *expected, "{outcomes} in {steps:?}");
        }
    }

    // One host may hold the address from before.
    for (before, after, expected) in [("cccc+", "....+", "attic local"), ("c+ccc", "c+ccc", ALL)] {
        let mut play = Play::new(r#""ssh 127.0.0.1:22""#);
        play.enter_lan();
        play.locations = loopback_play().locations;
        play.see(before);
        play.fleet.defaults.settings.down_when = Some(DownWhen::Any);
        play.fleet.derive_targets();
        assert_eq!(play.see(after), expected, "{before}");
    }
}

#[test]
fn a_loopback_address_stays_with_one_host() {
    for steps in [
        &[("++++.", ALL), ("+++++", "local"), ("++++c", "local")][..],
        &[("ccccc", ALL), ("c+.+c", "cabin porch"), ("+cc+c", "cabin porch")],
        &[("+cccc", "attic"), ("-+++c", "attic"), ("r....", "cabin porch shop local")],
        // An agent that has never connected may be on the manager's host.
        &[("-++++", "attic local"), ("++++c", "local")],
    ] {
        let mut play = loopback_play();
        for (outcomes, expected) in steps {
            assert_eq!(play.see(outcomes), *expected, "{outcomes} in {steps:?}");
            assert_eq!(play.warnings().is_empty(), expected.ends_with("local"), "{outcomes}");
        }
    }
}

#[test]
fn every_spelling_of_a_loopback_address_means_the_same_host() {
    for (address, expected) in
        [("localhost:22", "local"), ("[::1]:22", "local"), ("localhost:23", "attic")]
    {
        let mut play = loopback_play();
        play.see("+++++");
        play.fleet = Play::new(&format!(r#""new {address}", "ssh 127.0.0.1:22""#)).fleet;
        play.fleet.assign(Some(&play.placements));
        assert_eq!(play.see("+cccc"), expected, "{address}");
    }
}

#[test]
fn a_new_agent_gets_a_failing_loopback_address_only_if_it_is_on_that_host() {
    for (outcomes, expected) in [("-+++c", "local"), ("-++++", "attic local")] {
        let mut play = loopback_play();
        let next = play.fleet.clone();
        play.fleet.agents.remove(0);
        play.see("-++++");
        play.see(outcomes);
        let mut placements = play.placements.clone();
        placements
            .hold_back_newcomers(&play.fleet, &next, &|target, agent| play.sighting(target, agent));
        play.placements = placements;
        play.fleet = next;
        assert_eq!(play.see(outcomes), expected);
        play.locations.insert("attic", Location::Home);
        assert_eq!(play.see(".+++c"), "attic local");
    }
}

#[test]
fn the_managers_host_takes_a_loopback_address_once_it_answers_there() {
    let mut play = loopback_play();
    assert_eq!(play.see("+ccc-"), "attic local");
    assert_eq!(play.see("-ccc+"), "local");
}

#[test]
fn a_loopback_address_that_a_whole_lan_held_goes_to_the_host_that_answers() {
    for (outcomes, expected) in [("+++++", "local"), ("++++c", "attic"), ("c+++c", "attic local")] {
        let mut play = loopback_play();
        let attic = play.locations.insert("attic", Location::Home).unwrap();
        assert_eq!(play.see("+++++"), "attic local");
        play.locations.insert("attic", attic);
        assert_eq!(play.see(outcomes), expected, "{outcomes}");
    }
}

#[test]
fn the_pins_of_an_earlier_release_stay() {
    let mut play = Play::upgraded(NAS, r#"[{"address": "192.168.1.10:445", "agents": ["cabin"]}]"#);
    assert_eq!(play.see("+x+++"), "cabin");
    assert!(play.placements.json().contains(r#""stage":"pinned","holders":["cabin"]"#));
}

/// Returns a target called `nas` with more `keys`.
fn nas_at(address: &str, keys: &str) -> String {
    format!(r#"{{"name": "nas", "address": "{address}", {keys}}}"#)
}

const IN_FLORIST: &str = r#""group": "florist""#;
const UNGROUPED: &str = "attic cabin porch local";

#[test]
fn an_agent_in_a_group_never_tries_another_groups_private_address() {
    for address in ["192.168.1.10:445", "[fd00::1]:445", "nas:445", "nas.lan:445", "localhost:445"]
    {
        let mut play = Play::with_label(&nas_at(address, IN_FLORIST));
        assert!(!probers(&play.fleet).contains("shop"), "{address}");
        play.see("xxx+x");
        assert_eq!(play.see("xxx+x"), UNGROUPED, "{address}");
        let reason = play.fleet.describe_probers(&play.fleet.targets[0], &play.placements);
        assert!(reason.contains("other groups (shop)"), "{reason}");
        assert!(play.warnings().contains("set nas agents=shop"), "{}", play.warnings());

        play.fleet.agents[3].anchors.push(play.fleet.targets[0].name.clone());
        assert!(play.see(".....").contains("shop"), "{address}");
    }
}

#[test]
fn an_agent_loses_another_groups_name_that_is_private_for_it() {
    for (steps, expected) in [
        (&["ppppp"][..], ALL),
        (&["pppnp"], ALL),
        (&["ppp+p", "ppp+p"], UNGROUPED),
        (&["xxx+x", "xxx+x"], UNGROUPED),
        (&["nnn+n", "nnn+n"], UNGROUPED),
        (&["x+x+x"], "cabin porch"),
    ] {
        let mut play = Play::new(&nas_at("nas.example.org:445", IN_FLORIST));
        let mut last = String::new();
        for outcomes in steps {
            play.fleet.update_catalogue(Wall(1));
            last = play.see(outcomes);
        }
        assert_eq!(last, expected, "{steps:?}");
    }
}

#[test]
fn a_private_address_stays_with_the_agent_that_has_found_it() {
    let query = |query| format!(r#""script": {{"preset": "http", "path": "/?{query}"}}"#);
    for address in ["192.168.1.10:445", "nas.lan:445", "nas.example.org:445"] {
        let nas = |keys: &str| nas_at(address, keys);
        let plain = nas(r#""tags": []"#);
        let renamed = nas(IN_FLORIST).replacen("nas", "files", 1);
        for (after, expected) in [
            (nas(IN_FLORIST), "shop"),
            (nas(r#""group": "bank""#), "shop"),
            (renamed.clone(), "shop"),
            (nas(&query("format=json")), "shop"),
            (nas(r#""agents": ["attic"]"#), "attic"),
            (nas(&query("appid=12345678")), "local"),
            (nas(&query("token=a")), "local"),
            // Another group's device may have the same address.
            (format!("{renamed}, {plain}"), if address.contains("example") { "local" } else { "" }),
        ] {
            let mut play = Play::new(&plain);
            play.see("xxx.x");
            assert_eq!(play.see("xxx+x"), "shop");
            assert_eq!(play.edit(&after), expected, "{after}");
            assert_eq!(play.see("xxxxx"), expected, "{after}");
            let reason = play.fleet.describe_probers(&play.fleet.targets[0], &play.placements);
            assert_eq!(reason.contains("agents=shop"), expected == "local", "{reason}");
        }
    }
}

#[test]
fn a_device_that_leaves_its_sites_group_stays_there_only_if_it_has_answered() {
    for (outcomes, expected) in [("...+.", "shop"), ("...x.", "")] {
        let mut play = Play::new(&nas_at("192.168.1.10:445", r#""group": "shop""#));
        play.see(outcomes);
        assert_eq!(play.edit(&nas_at("192.168.1.10:445", IN_FLORIST)), expected);
        assert_eq!(play.see("....."), expected);
    }
}

#[test]
fn an_upgrade_leaves_a_found_address_alone_unless_the_check_has_a_certain_secret() {
    let found = r#"[{"address": "192.168.1.10:80", "agents": ["shop"], "stage": "elsewhere",
        "holders": ["shop"], "kept": ["cabin"]}, {"address": "", "agents": [], "stage": "pinned"}]"#;
    let query = |query| format!(r#""script": {{"preset": "http", "path": "/?{query}"}}"#);
    for (address, keys, expected) in [
        ("192.168.1.10:80", IN_FLORIST.to_string(), "shop"),
        ("192.168.1.10:80", query("action=getstatus"), "shop"),
        ("192.168.1.10:80", query("token=a"), "local"),
        ("203.0.113.1:80", query("action=getstatus"), UNGROUPED),
    ] {
        let mut play = Play::upgraded(&nas_at(address, &keys), found);
        for now in [2, 3] {
            play.fleet.update_catalogue(Wall(now));
            assert_eq!(play.see("....."), expected, "{address} {keys}");
        }
    }
}

#[test]
fn a_labelled_device_waits_for_the_replacement_of_its_agent() {
    let mut play = Play::new(NAS);
    play.see("xxx.x");
    play.see("xxx+x");
    play.edit(&nas_at("192.168.1.10:445", IN_FLORIST));
    for (is_invited, expected) in [(true, ""), (false, "shop")] {
        play.fleet.set_invited(|agent| is_invited && agent.name.as_str() == "shop");
        assert_eq!(play.see("....."), expected);
        play.fleet.update_catalogue(Wall(10));
    }
}

#[test]
fn an_address_that_only_a_group_holds_is_warned_about() {
    let mut play = Play::new(NAS);
    play.see("xxx.x");
    assert_eq!(play.see("xxx+x"), "shop");
    assert!(play.warnings().contains("different device: to shop; to choose"));

    let mut play = Play::new(NAS);
    assert_eq!(play.see("x+x.x"), "cabin porch");
    assert_eq!(play.warnings(), "");
}

#[test]
fn the_reason_admits_that_another_place_has_answered() {
    let mut play = Play::new(NAS);
    play.see("xxx.x");
    assert_eq!(play.see("x+x+x"), "cabin porch");
    let reason = play.fleet.describe_probers(&play.fleet.targets[0], &play.placements);
    assert!(reason.ends_with("answered first in the network of cabin, porch"), "{reason}");
}

#[test]
fn a_revoked_agent_neither_holds_an_address_nor_delays_the_search() {
    let mut play = Play::new(NAS);
    assert_eq!(play.see("x+-.x"), "cabin");
    assert_eq!(play.see(".r..."), "attic porch local?");
    assert_eq!(play.see("xrx.x"), "attic porch shop local?");
    assert_eq!(play.see("xr+xx"), "porch");
}

#[test]
fn the_manager_retries_an_address_for_any_agent_in_its_lan() {
    for (outcomes, expected) in [("x+x.-", 1), ("-+x.x", 1), ("-+x.-", 0), ("++x.x", 0)] {
        let mut play = Play::new(NAS);
        play.see(outcomes);
        let sighting = |target: &FleetTarget, agent: &Name| play.sighting(target, agent);
        let held = play.placements.held_elsewhere(&play.fleet, &sighting);
        assert_eq!(held.len(), expected, "{outcomes}");
    }
}

#[test]
fn a_failing_check_that_its_secret_keeps_from_an_agent_is_warned_about() {
    for address in ["192.168.1.16:80", "203.0.113.1:80", "h:80"] {
        let script = r#"{"preset": "http", "headers": {"X-Api-Key": "a"}}"#;
        let target = format!(r#"{{"name": "t", "address": "{address}", "script": {script}}}"#);
        let mut play = Play::upgraded(&target, "[]");
        for (outcomes, is_warned) in [(".....", false), ("xx-.x", true), ("xx-.+", false)] {
            play.see(outcomes);
            let warnings = play.warnings();
            let reason = "it may contain a secret, so it is kept from the agents in groups (shop)";
            assert_eq!(warnings.contains(reason), is_warned, "{address} {outcomes}");
        }
    }
}

#[test]
fn a_login_that_keeps_a_device_from_its_site_comes_with_the_remedy() {
    const LOGIN: &str = r#""script": {"preset": "http", "user": "me"}"#;
    for address in ["192.168.1.16:80", "nas.lan:80"] {
        let mut play = Play::new(&nas_at(address, LOGIN));
        let reason = play.fleet.describe_probers(&play.fleet.targets[0], &play.placements);
        assert!(reason.ends_with("set nas agents=AGENT"), "{reason}");
        for (outcomes, is_failing) in [(".....", false), ("....x", true), ("....+", false)] {
            play.see(outcomes);
            assert_eq!(
                play.warnings().contains("agents=AGENT"),
                is_failing,
                "{address} {outcomes}"
            );
        }
    }

    // An edit names only the agents at the place where the device has answered.
    for (outcomes, expected) in
        [("xxx+x", "set nas agents=shop"), ("xxxx+", "set nas agents=attic")]
    {
        let mut play = Play::new(&nas_at("192.168.1.16:80", r#""tags": []"#));
        play.see("xxx.x");
        play.see(outcomes);
        let after = Play::new(&nas_at("192.168.1.16:80", LOGIN)).fleet;
        let hints = after.exclusions_since(&play.fleet, &play.placements).concat();
        assert!(hints.ends_with(expected), "{hints}");
    }
}

#[test]
fn a_label_does_not_hand_a_sites_device_to_its_twin_in_the_managers_lan() {
    for (address, group, is_claimed) in [
        ("192.168.1.10:445", IN_FLORIST, true),
        ("192.168.7.10:445", IN_FLORIST, false),
        ("192.168.1.10:445", r#""group": "shop""#, false),
        ("192.168.1.10:445", r#""tags": []"#, false),
    ] {
        let mut play = Play::new(&nas_at(address, r#""group": "shop""#));
        play.enter_lan();
        let after = Play::new(&nas_at(address, group)).fleet;
        let claimed = play.placements.claimed_by_label(&play.fleet, &after);
        let agents: Vec<String> = claimed.iter().map(|(_, agents)| agents.join(",")).collect();
        assert_eq!(agents.concat(), if is_claimed { "shop" } else { "" }, "{address} {group}");
    }
}

#[test]
fn a_place_outlasts_a_switch_to_another_file_but_not_the_targets_removal() {
    for (is_switch, expected) in [(true, "cabin porch"), (false, "shop")] {
        let mut play = Play::new(NAS);
        assert_eq!(play.see("x+x.x"), "cabin porch");
        if is_switch {
            play.placements.set_aside();
        }
        play.edit(r#""www 203.0.113.1:80""#);
        play.see("ppppp");
        play.edit(NAS);
        // The device is off, and its twin at a customer's site would answer.
        play.see("xxx.x");
        assert_eq!(play.see("xxx+x"), expected);

        play.edit(r#""www 203.0.113.1:80""#);
        play.see("ppppp");
        assert!(play.placements.by_address.is_empty());
    }
}

#[test]
fn places_are_recovered_from_the_catalogue() {
    for (target, before, after, expected) in [
        (NAS, "+xx.+", "x+++x", "attic local"),
        (NAS, "x+x.x", "xxx+x", "cabin porch"),
        (r#""nas nas.lan:445""#, "+nnn+", "x+++x", "attic local"),
    ] {
        let mut play = Play::new(target);
        play.see(before);
        play.fleet.update_catalogue(Wall(1));
        play.placements = Placements::default();
        play.placements.adopt(&play.fleet);
        play.fleet.assign(Some(&play.placements));
        assert_eq!(play.see(after), expected, "{target}");
        assert_eq!(play.warnings(), "");
    }
}

#[test]
fn addresses_at_one_place_share_their_placement() {
    let mut play = Play::new(r#""a 10.0.0.1:1", "b 10.0.0.2:1", "c 10.0.0.3:1""#);
    play.see("+xxxx");
    assert!(play.fleet.is_assigned_by(&play.placements));
    assert!(!play.fleet.is_assigned_by(&Placements::default()));

    let saved = Placements::read(&json::parse(play.placements.json().as_bytes()).unwrap()).unwrap();
    for placements in [&play.placements, &saved] {
        let first = placements.by_address.values().next().unwrap();
        assert_eq!(Arc::strong_count(first), 3);
    }
}

#[test]
fn the_reason_claims_an_answer_in_the_managers_lan_only_after_one() {
    let mut play = Play::new(NAS);
    play.enter_lan();
    for (outcomes, expected) in [("x...x", "is in"), ("+...x", "has answered in")] {
        play.see(outcomes);
        let reason = play.fleet.describe_probers(&play.fleet.targets[0], &play.placements);
        assert!(reason.ends_with(&format!("address {expected} the manager's network")), "{reason}");
    }
}

#[test]
fn locating_reports_a_change_of_either_the_lans_or_the_agents_in_them() {
    let mut play = Play::new(NAS);
    play.enter_lan();
    let other: Vec<Cidr> = vec!["192.168.2.0/24".parse().unwrap()];
    for (lans, location, expected) in [
        (None, None, false),
        (Some(play.lans.as_slice()), None, false),
        (Some(other.as_slice()), None, true),
        (None, Some(Location::Home), true),
    ] {
        let mut placements = play.placements.clone();
        let has_changed = placements.locate(&play.fleet, lans, &|_| location);
        assert_eq!(has_changed, expected, "{lans:?} {location:?}");
    }
}

#[test]
fn a_misspelt_group_is_warned_about_if_it_keeps_a_target_from_an_agent() {
    for (address, group, is_warned) in [
        ("192.168.1.10:445", "sohp", true),
        ("192.168.1.10:445", "Shop", true),
        ("192.168.1.10:445", "florist", false),
        ("192.168.1.10:445", "shop2", false),
        ("203.0.113.7:445", "sohp", false),
    ] {
        let mut play = Play::new(&nas_at(address, &format!(r#""group": "{group}""#)));
        play.see("xxxxx");
        assert_eq!(play.warnings().contains("did you mean"), is_warned, "{address} in {group}");
    }
}

#[test]
fn a_revoked_agent_counts_only_for_a_target_without_another() {
    for (keys, outcomes, expected) in [
        ("", "pppr.", "attic cabin porch local"),
        (r#", "group": "shop""#, "pppr.", "shop"),
        (r#", "agents": ["cabin", "shop"]"#, "pppr.", "cabin"),
        (r#", "agents": ["cabin", "shop"]"#, "prpr.", "cabin shop"),
    ] {
        let mut play = Play::new(&format!(r#"{{"name": "a", "address": "203.0.113.1:1"{keys}}}"#));
        let before = probers(&play.fleet);
        assert_eq!(play.see(outcomes), expected, "{keys}");
        assert_eq!(play.see("ppppp"), before, "{keys}");
    }
}

const IN_BANK: &str = r#""group": "bank""#;
const LOGIN_IN_BANK: &str = r#""group": "bank", "script": {"preset": "http", "user": "me"}"#;

#[test]
fn a_new_device_waits_if_its_group_may_be_another_site() {
    let label = r#"{"name": "g"}"#;
    let customer = r#"{"name": "g", "token_file": "t"}"#;
    let device = r#""address": "192.168.1.10:80""#;
    for (groups, keys, is_waiting) in [
        (customer, device, true),
        (customer, r#""address": "http://me:pw@192.168.1.10/""#, true),
        (customer, r#""address": "ping://100.64.0.1""#, true),
        (customer, r#""address": "[fd00::1]:80""#, true),
        (customer, r#""address": "xray.lan:80""#, true),
        (customer, r#""address": "203.0.113.1:80""#, false),
        (customer, r#""address": "www.example.org:80""#, false),
        (customer, r#""address": "localhost:80""#, false),
        (customer, r#""address": "[::1]:80""#, false),
        (customer, r#""heartbeat": "1d""#, false),
        (customer, r#""address": "192.168.1.10:80", "agents": ["local"]"#, false),
        (r#"{"name": "g", "token_file": "t", "agents": ["local"]}"#, device, false),
        (r#"{"name": "mum", "agents": ["pi"]}"#, device, true),
        (r#"{"name": "home", "agents": ["local"]}"#, device, false),
        (r#"{"name": "bank", "token_file": "t"}"#, device, false),
        (label, device, false),
    ] {
        for local in [true, false] {
            let mut fleet = parse(&format!(
                r#"{{"local": {local}, "agents": [{{"name": "pi", "dials_in": true}}],
                    "groups": [{groups}], "targets": [{{"name": "t", "group": "g", {keys}}}]}}"#
            ));
            fleet.assign(Some(&Placements::default()));
            assert_eq!(fleet.targets[0].is_waiting(), is_waiting, "{groups} {keys}");
            assert_eq!(probers(&fleet).is_empty(), is_waiting, "{groups} {keys}");
        }
    }
}

#[test]
fn a_waiting_device_is_explained_once_and_left_alone() {
    for keys in [IN_BANK, LOGIN_IN_BANK] {
        // The provider's own device has the same address, and answers.
        let mut play = Play::new(NAS);
        play.see("x+x.x");
        let xray = nas_at("192.168.1.10:445", keys).replacen("nas", "xray", 1);
        for logged_count in [1, 0] {
            assert_eq!(play.edit(&format!("{xray}, {NAS}")), "");
            assert_eq!(play.logged.len(), logged_count);
            assert_eq!(play.see("+++++"), "");
        }
        let sighting = |target: &FleetTarget, agent: &Name| play.sighting(target, agent);
        let retried = play.placements.held_elsewhere(&play.fleet, &sighting);
        assert_eq!(retried, [&play.fleet.targets[1]]);
        assert_eq!(play.fleet.unprobed_warning(), None);
        for part in
            ["xray: not measured", "invite bank-agent --group bank", "set xray agents=local"]
        {
            assert!(play.warnings().contains(part), "{}", play.warnings());
        }
    }
}

#[test]
fn a_new_device_does_not_wait_once_another_in_its_group_has_answered() {
    let new = nas_at("192.168.1.11:80", IN_BANK).replacen("nas", "new", 1);
    for (old, outcomes, is_waiting) in [
        (nas_at("192.168.1.10:80", IN_BANK), "+xx.+", false),
        (nas_at("192.168.1.10:80", IN_BANK), "xxx.x", true),
        (nas_at("192.168.1.10:80", LOGIN_IN_BANK), "....+", false),
        (nas_at("192.168.1.10:80", r#""group": "bank", "agents": ["local"]"#), "....+", false),
        (nas_at("192.168.1.10:80", IN_FLORIST), "+xx.+", true),
        (nas_at("203.0.113.1:80", IN_BANK), "ppp.p", true),
        (nas_at("127.0.0.1:80", IN_BANK), "+++.+", true),
    ] {
        let mut play = Play::upgraded(&old, "[]");
        play.see(outcomes);
        play.see("xxxxx");
        assert_eq!(play.edit(&format!("{new}, {old}")).is_empty(), is_waiting, "{old} {outcomes}");
    }
}

#[test]
fn choosing_the_agent_of_one_waiting_device_releases_no_other() {
    let xray = nas_at("192.168.1.11:80", LOGIN_IN_BANK).replacen("nas", "xray", 1);
    let mut play = Play::new(&format!("{xray}, {}", nas_at("192.168.1.10:80", IN_BANK)));
    play.see(".....");
    let hosted = nas_at("192.168.1.10:80", r#""group": "bank", "agents": ["local"]"#);
    play.edit(&format!("{xray}, {hosted}"));
    assert_eq!(play.see("....+"), "");

    // It may only have been in the wrong group.
    let mut play = Play::new(&format!("{}, {hosted}", xray.replace("bank", "bnak")));
    assert_eq!(play.see("....+"), "");
    assert_eq!(play.edit(&format!("{xray}, {hosted}")), "local");
}

#[test]
fn a_device_that_is_probed_already_does_not_start_to_wait() {
    for keys in [IN_BANK, LOGIN_IN_BANK] {
        let nas = nas_at("192.168.1.10:80", keys);
        for (edits, is_waiting) in [
            (vec![nas.clone()], false),
            (vec![nas.replacen("nas", "files", 1)], false),
            (vec![nas_at("192.168.1.11:80", keys)], false),
            (vec![nas.replace("bank", "florist")], false),
            (vec![r#""www 203.0.113.1:80""#.to_string(), nas.clone()], false),
            (vec![nas_at("192.168.1.11:80", keys).replace("bank", "florist")], true),
            (vec![nas_at("203.0.113.1:80", keys), nas.clone()], true),
            (vec![nas.replace("bank", "shop"), nas.clone()], true),
        ] {
            let mut play = Play::upgraded(&nas, "[]");
            for targets in &edits {
                play.see("xxxxx");
                play.edit(targets);
            }
            assert_eq!(play.fleet.targets[0].is_waiting(), is_waiting, "{edits:?}");
        }
    }
}

fn with_path(address: &str, path: &str, keys: &str) -> String {
    nas_at(address, &format!(r#""script": {{"preset": "http", "path": "{path}"}}, {keys}"#))
}

const NO_KEYS: &str = r#""tags": []"#;

/// Returns a play in which the group `shop` has a token.
fn customers_play(target: &str) -> Play {
    let mut play = Play::new(target);
    play.fleet.groups[0].token_file = Some("shop.token".to_string());
    play.fleet.assign(Some(&play.placements));
    play
}

#[test]
fn a_customers_agent_gets_no_path_from_outside_its_group() {
    for (path, keys, expected) in [
        ("/", NO_KEYS, ALL),
        ("/my-topic/json", NO_KEYS, UNGROUPED),
        ("/?k=1", NO_KEYS, UNGROUPED),
        ("/portal", IN_FLORIST, UNGROUPED),
        ("/orders", r#""group": "shop""#, "shop"),
        ("/erp", r#""agents": ["shop"]"#, "shop"),
    ] {
        let target = with_path("203.0.113.1:80", path, keys);
        let mut play = customers_play(&target);
        assert_eq!(probers(&play.fleet), expected, "{target}");
        let reason = play.fleet.describe_probers(&play.fleet.targets[0], &play.placements);
        assert_eq!(reason.contains("path or query"), expected == UNGROUPED, "{reason}");
        assert!(probers(&Play::new(&target).fleet).contains("shop"), "{target}");

        play.fleet.agents[3].anchors.push(play.fleet.targets[0].name.clone());
        assert!(play.see(".....").contains("shop"), "{target}");
    }
}

#[test]
fn a_customers_agent_gets_a_path_at_a_private_address_only_if_it_has_found_that() {
    let page = with_path("192.168.1.10:445", "/status", NO_KEYS).replacen("nas", "page", 1);
    let mut play = customers_play(NAS);
    play.see("xxx.x");
    assert_eq!(play.see("xxx+x"), "shop");
    assert_eq!(play.edit(&format!("{page}, {NAS}")), "shop");

    let mut play = customers_play(&page);
    play.see("xxx.x");
    assert_eq!(play.see("xxx+x"), UNGROUPED);

    // The agent is being prepared in the manager's LAN.
    let mut play = customers_play(&page);
    play.locations.insert("shop", Location::Home);
    play.enter_lan();
    assert_eq!(play.see("+xx++"), "attic local");
}

#[test]
fn each_target_that_loses_a_customers_agent_is_logged_once() {
    let names = Vec::from_iter((100..500).map(|number| format!("page{number}")));
    let page = |name: &String| with_path("203.0.113.1:80", "/p", NO_KEYS).replacen("nas", name, 1);
    let assigned = with_path("203.0.113.1:80", "/p", r#""agents": ["shop"]"#);
    let pages = names.iter().map(page).collect::<Vec<_>>().join(", ");
    let targets = format!(r#"{pages}, {assigned}, "www h.org:80""#);
    let mut play = Play::new(&targets);
    play.see(".....");
    play.fleet.groups[0].token_file = Some("shop.token".to_string());
    play.edit(&targets);
    assert!(play.logged.iter().all(|line| line.len() < 2_000 && line.contains("token (shop)")));
    let logged = play.logged.iter().flat_map(|line| line.split(':').next().unwrap().split(", "));
    assert_eq!(Vec::from_iter(logged), names);

    play.edit(&format!("{targets}, {}", page(&"new".to_string())));
    assert_eq!(play.logged, [""; 0]);
}

#[test]
fn targets_get_the_same_agents_together_as_alone() {
    let mut targets = Vec::new();
    for address in ["203.0.113.1:80", "192.168.1.10:80", "127.0.0.1:80", "h:80", "h.org:80"] {
        for path in ["/", "/p", "/?appid=12345678", "/?token=a"] {
            for keys in [NO_KEYS, IN_FLORIST, IN_BANK, r#""group": "florist", "down_when": "any""#]
            {
                let name = format!("t{}", targets.len());
                targets.push(with_path(address, path, keys).replacen("nas", &name, 1));
            }
        }
    }
    let mut fleet = customers_play(&targets.join(", ")).fleet;
    fleet.agents[3].anchors.push(fleet.targets[12].name.clone());
    fleet.assign(None);
    let roster = Roster::of(&fleet);
    for target in &fleet.targets {
        let alone = roster.assignment(target, None);
        assert_eq!(target.derived.assignment.as_deref(), alone.as_ref(), "{}", target.name);
    }
}

#[test]
fn a_remedy_keeps_the_other_agents_and_suggests_no_other_customer() {
    for (keys, expected) in [(NO_KEYS, Some("shop,attic,cabin,porch,local")), (IN_BANK, None)] {
        let play = customers_play(&with_path("203.0.113.1:80", "/p", keys));
        let reason = play.fleet.describe_probers(&play.fleet.targets[0], &play.placements);
        assert_eq!(reason.split_once("agents=").map(|(_, agents)| agents), expected, "{reason}");
    }
}

#[test]
fn a_grouped_device_that_never_answers_at_home_is_told_to_get_an_agent() {
    let mut play = Play::upgraded(&nas_at("192.168.1.10:445", IN_BANK), "[]");
    play.enter_lan();
    play.see("x...x");
    assert!(play.warnings().ends_with("invite bank-agent --group bank"), "{}", play.warnings());
}
