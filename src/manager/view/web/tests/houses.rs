//! Tests what the pages and the terminal say about two houses, and what the silence of one covers.

use super::super::simulated::{ask, ask_with_token};
use super::golden::OPERATOR_TOKEN;
use super::*;
use crate::manager::board::{AlertSource, BoardView, Origin};
use crate::manager::command::{silence, status};
use crate::manager::history::report::Subject;
use crate::manager::silences::{Cause, NewSilence, SilenceRequest, Silences};
use crate::manager::store::replay::tests::made::name;
use crate::manager::view::terminal::{BriefStatus, render_frame, tables};
use crate::model::maintenance::Pattern;
use crate::sys::cli;

/// The agent `local` dials in, so that the test probes nothing.
const FLEET: &str = r#"{"defaults":{"interval":"10s"},
    "agents":[{"name":"local","dials_in":true,"anchors":["blog"]},{"name":"mum-pi","dials_in":true}],
    "groups":[{"name":"home","title":"Home","agents":["local"]},{"name":"mum","agents":["mum-pi"]}],
    "targets":[{"name":"nas","address":"192.168.1.7:445","agents":["local"]},
               {"name":"printer","address":"printer.lan:631","agents":["local"]},
               {"name":"blog","address":"203.0.113.10:80","agents":["local"]},
               {"name":"lab","address":"192.168.1.8:22","agents":["local"],"group":"work"},
               {"name":"routers","address":"192.168.1.1:80","agents":["local","mum-pi"]},
               {"name":"radio","address":"192.168.1.21:80","agents":["mum-pi"]},
               {"name":"tv","address":"192.168.1.20:80","group":"mum"}]}"#;

struct Houses {
    core: Arc<Core>,
    data: tempfile::TempDir,
}

impl Houses {
    /// The target `failing` has failed for five minutes. If that is the anchor, the line at home is cut.
    fn new(failing: &str) -> Houses {
        time::set_wall_at_zero(NOW.0 as i64);
        let data = tempfile::tempdir().unwrap();
        let core = Core::assemble(ManagerOptions::of_test(data.path()), None).unwrap();
        let houses = Houses { core, data };
        houses.load(FLEET);
        let fleet = houses.core.fleet();
        let mut board = houses.core.board();
        board.is_loading_history = false;
        let mut seq = 0;
        for left in (0..=600).rev().step_by(10) {
            let at = ago(left * S);
            for agent in ["local", "mum-pi"].map(name) {
                let connected = agent.as_str() == "local" || failing != "blog" || left > 280;
                let since = ago(if connected { 600 } else { 280 } * S);
                let address =
                    if agent.as_str() == "local" { [192, 168, 1, 5] } else { [198, 51, 100, 2] };
                let origin = Some(Origin::new(address.into(), [192, 168, 1, 5].into(), None));
                board.set_link(
                    &agent,
                    LinkState { connected, since, origin, ..LinkState::default() },
                    at,
                );
                for target in fleet.probed_by(&agent).filter(|_| connected) {
                    let target = target.name.as_str();
                    let body = result(target, at, target != failing || left > 300);
                    seq += 1;
                    board.record(&agent, Epoch(1), &Record { seq, at, body }, |at| at, at);
                }
            }
            board.settle(at, &Muted::never());
        }
        drop(board);
        houses
    }

    fn load(&self, fleet: &str) {
        let file = self.data.path().join("fleet.json");
        files::replace(&file, fleet.as_bytes()).unwrap();
        self.core.load(&file).unwrap();
    }

    fn page(&self, path: &str) -> String {
        ask(&Arc::new(Web::new(&self.core, Trends::of(&self.core), Access::of_test().into())), path)
    }

    /// Returns the content of a page for an operator who can set silences.
    fn page_with_login(&self, path: &str) -> String {
        let token = self.data.path().join("token");
        files::write_password(&token, OPERATOR_TOKEN.as_bytes()).ok();
        let access = Access::of_test_with_login(token);
        let web = Arc::new(Web::new(&self.core, Trends::of(&self.core), access.into()));
        let page =
            String::from_utf8(ask_with_token(&web, path, Some(OPERATOR_TOKEN)).body).unwrap();
        part(&page, "<main>", "</main>").to_string()
    }

    fn short_status(&self) -> String {
        let fleet = self.core.fleet();
        let devices = self.core.board().devices(&fleet);
        let snapshot = &self.core.snapshot(NOW);
        BriefStatus {
            snapshot,
            fleet: &fleet,
            devices: &devices,
            receivers: &[],
            exports: &[],
            width: 200,
        }
        .short()
    }

    fn status_of(&self, selector: &str) -> String {
        let args = cli::parse(&status::PROGRAM, vec![selector.into()]).unwrap();
        status::handle_status(&self.core, &args, None).unwrap()
    }

    /// Applies the stored silences to the board, as the manager does every moment.
    fn settle(&self) {
        let fleet = self.core.fleet();
        let silences = self.core.silences();
        self.core.board().settle(NOW, &silences.muted(&fleet, NOW));
    }

    /// Returns the targets that the stored silences mute.
    fn silenced(&self) -> String {
        let fleet = self.core.fleet();
        let silences = Silences::load(self.data.path()).unwrap();
        let muted = silences.muted(&fleet, NOW);
        let targets =
            fleet.targets.iter().filter(|it| muted.cause(it.name_and_group(), NOW).is_some());
        Vec::from_iter(targets.map(|target| target.name.as_str())).join(" ")
    }
}

fn parse_pattern(text: &str) -> Pattern {
    text.strip_prefix("agent:").map_or_else(|| text.parse().unwrap(), Pattern::of_site)
}

fn silence(pattern: &str, until_up: bool) -> SilenceRequest {
    let targets = vec![parse_pattern(pattern)];
    let until = NOW.after(Duration::from_hours(1));
    SilenceRequest::Silence(NewSilence {
        targets,
        from: None,
        until,
        until_up,
        note: String::new(),
        ..NewSilence::default()
    })
}

#[test]
fn the_silence_of_a_site_covers_its_lan_and_nothing_else() {
    let _time = time::start(1);
    let houses = Houses::new("printer");
    for (pattern, is_whole_site, until_up, expected) in [
        ("group:home", false, false, "nas printer"),
        ("group:home", false, true, "printer"),
        ("group:mum", false, false, "tv"),
        ("group:mum", true, false, "radio tv"),
        ("group:work", true, false, "lab"),
        ("agent:local", false, false, ""),
        ("agent:local", true, false, "nas printer"),
        ("agent:local", true, true, "printer"),
    ] {
        let whole_sites = Vec::from_iter(is_whole_site.then(|| parse_pattern(pattern)));
        let SilenceRequest::Silence(new) = silence(pattern, until_up) else { unreachable!() };
        let new = NewSilence { whole_sites: whole_sites.to_vec(), ..new };
        houses.core.mute(&SilenceRequest::Silence(new), "").unwrap();
        assert_eq!(houses.silenced(), expected, "{pattern} {is_whole_site}");
        let lift = SilenceRequest::Unsilence(Some(vec![parse_pattern(pattern)]));
        houses.core.mute(&lift, "").unwrap();
        assert_eq!(houses.silenced(), "");
    }
}

#[test]
fn the_silence_of_a_site_lists_its_targets_and_follows_edits() {
    let _time = time::start(1);
    let houses = Houses::new("");
    let confirmation = houses.core.mute(&silence("group:home", false), "").unwrap();
    assert!(confirmation.ends_with("covers nas, printer"), "{confirmation}");
    let edited =
        FLEET.replace(r#","group":"work""#, "").replace(r#""nas","#, r#""nas","group":"work","#);
    houses.load(&edited);
    houses.core.end_silences();
    assert_eq!(houses.silenced(), "printer lab");
}

#[test]
fn a_silence_of_an_earlier_release_keeps_its_meaning() {
    let _time = time::start(1);
    let houses = Houses::new("");
    let stored = format!(
        r#"{{"silences":[{{"cause":"silence","targets":["group:home"],"from":1,"until":{},"note":""}}]}}"#,
        NOW.0 + 1
    );
    files::replace(&houses.data.path().join("silences.json"), stored.as_bytes()).unwrap();
    let mut silences = Silences::load(houses.data.path()).unwrap();
    let fleet = houses.core.fleet();
    let board = houses.core.board();
    silences.update_lans(&fleet, NOW, &|target| board.whereabouts(target));
    assert_eq!(silences.entries(&fleet, NOW)[0].targets.len(), 1);
}

#[test]
fn a_site_has_the_same_devices_everywhere_whether_or_not_it_is_named() {
    let _time = time::start(1);
    let unnamed = FLEET.replace(r#"{"name":"home","title":"Home","agents":["local"]},"#, "");
    for (fleet, home) in [(FLEET, "Home"), (&unnamed, "The manager&#39;s site")] {
        let houses = Houses::new("");
        houses.load(fleet);
        let page = houses.page("/");
        for (target, heading) in [
            ("nas", home),
            ("printer", home),
            ("radio", "mum"),
            ("lab", "work"),
            ("blog", "Other targets"),
            ("routers", "Other targets"),
        ] {
            let (before, _) = page.split_once(&format!("id=\"t-{target}\"")).unwrap();
            assert!(before.rsplit_once("<h3>").unwrap().1.starts_with(heading), "{target}: {page}");
        }

        let site = houses.page("/site/local");
        let lists = words(part(&site, "id=\"targets\"", "</section>"));
        assert_eq!(lists, "Devices nas printer Also probes blog lab routers");
        let status = houses.short_status();
        let counts = status.lines().filter(|line| line.contains("  2 up"));
        assert_eq!(counts.count(), 3, "both houses and the others: {status}");
    }
}

#[test]
fn the_status_of_a_site_says_why_a_device_is_down_and_when_a_silence_ends() {
    let _time = time::start(1);
    let houses = Houses::new("nas");
    let home = houses.status_of("home");
    let row = home.lines().find(|line| line.starts_with("nas")).expect(&home);
    assert!(row.contains("down") && row.contains("5m"), "{home}");
    assert!(!home.contains("Silenced"), "{home}");
    assert!(!houses.status_of("mum").contains("nas"));

    houses.core.mute(&silence("group:home", false), "").unwrap();
    houses.settle();
    let home = houses.status_of("home");
    let row = home.lines().find(|line| line.starts_with("Silenced")).expect(&home);
    assert!(row.contains("until") && row.contains("21:01"), "{home}");
    assert!(!houses.status_of("mum").contains("Silenced"));
}

#[test]
fn a_silence_shows_as_soon_as_its_command_returns() {
    let _time = time::start(1);
    let houses = Houses::new("nas");
    let args = cli::parse(&silence::SILENCE, vec!["home".into()]).unwrap();
    silence::silence(&houses.core, &args).unwrap();
    assert!(houses.status_of("home").contains("Silenced"));
}

#[test]
fn the_status_of_a_group_points_to_the_other_devices_of_its_site() {
    let _time = time::start(1);
    let houses = Houses::new("");
    assert!(houses.status_of("group:mum").ends_with("status mum\n"));
    assert!(!houses.status_of("group:work").contains("run:"));
    houses.load(&FLEET.replace(r#""agents":["mum-pi"]},"#, r#""group":"mum"},"#));
    assert!(!houses.status_of("group:mum").contains("run:"));
}

#[test]
fn a_target_without_alerts_changes_no_order() {
    let _time = time::start(1);
    let order = |houses: &Houses| {
        let page = houses.page("/");
        let rows = page.split("<tr id=\"t-").skip(1);
        Vec::from_iter(rows.filter_map(|row| row.split('"').next())).join(" ")
    };
    let calm = order(&Houses::new(""));
    let houses = Houses::new("tv");
    assert!(order(&houses).starts_with("tv radio"), "{}", order(&houses));
    houses.load(&FLEET.replace(r#""tv","#, r#""tv","alerts":false,"#));
    houses.settle();
    assert_eq!(order(&houses), calm);
}

#[test]
fn a_silence_is_shown_with_its_end_and_only_its_own_page_can_lift_it() {
    let _time = time::start(1);
    let houses = Houses::new("nas");
    let paths = ["/", "/target/nas", "/site/local"];
    for (pattern, lifts, notes) in [
        ("tv", [1, 0, 0], ["Silenced until 21:01 UTC", "", ""]),
        ("nas", [1, 1, 0], ["Silenced until 21:01 UTC", "Silenced until 21:01 UTC", ""]),
        ("group:home", [0, 0, 1], ["", "with group:home until 21:01", "Silenced until 21:01"]),
        ("agent:local", [0, 0, 1], ["", "", "Silenced until 21:01 UTC"]),
    ] {
        houses.core.mute(&silence(pattern, false), "").unwrap();
        houses.settle();
        for (index, path) in paths.into_iter().enumerate() {
            let page = houses.page_with_login(path);
            assert_eq!(page.matches("data-for=\"\"").count(), lifts[index], "{pattern}: {page}");
            assert!(words(&page).contains(notes[index]), "{pattern}: {page}");
        }
        houses.core.mute(&SilenceRequest::Unsilence(None), "").unwrap();
    }
}

#[test]
fn a_cut_at_home_is_red_and_blames_nobody_else() {
    let _time = time::start(1);
    let page = Houses::new("blog").page("/");
    let (_, banner) = page.split_once("class=\"verdict down\"").expect(&page);
    let banner = visible_text(banner.split_once("</section>").unwrap().0);
    assert!(banner.contains("Internet at Home is down") && !banner.contains("mum"), "{banner}");
    let group = visible_text(part(&page, "id=\"g-mum\"", "</details>")).to_lowercase();
    assert_eq!(group.matches("unreachable").count(), 3, "the heading and both rows: {group}");
    assert_eq!(group.matches("internet at home is down").count(), 1, "{group}");
}

#[test]
fn the_outage_of_a_silenced_site_is_told_only_through_the_targets_of_other_groups() {
    let _time = time::start(1);
    for (pattern, keys, is_told) in
        [("group:mum", "", false), ("group:mum", r#""group":"work","#, true), ("nas", "", true)]
    {
        let houses = Houses::new("");
        houses.load(&FLEET.replace(r#""radio","#, &format!(r#""radio",{keys}"#)));
        let mut board = houses.core.board();
        board.set_link(&name("mum-pi"), LinkState { since: NOW, ..LinkState::default() }, NOW);
        let now = NOW.after(Duration::from_secs(200));
        board.settle(now, &Muted::always(Some(Cause::Silence), &[pattern.parse().unwrap()]));
        let view = BoardView { board: &board, now };
        let has_radio = view.blind_spots().iter().any(|spot| spot.target.as_str() == "radio");
        assert_eq!(has_radio, is_told, "{pattern} {keys}");
    }
}

#[test]
fn a_site_in_trouble_is_the_headline_even_if_all_targets_are_up() {
    let _time = time::start(1);
    for (connected, unresolved, class, heading) in [
        (false, 0, "verdict slow", "No contact with mum"),
        (true, 1, "verdict slow", "Names cannot be resolved at mum"),
        (true, 0, "verdict up", "All 7 targets are up"),
    ] {
        let houses = Houses::new("");
        let link = LinkState { connected, unresolved, since: ago(60 * S), ..LinkState::default() };
        houses.core.board().set_link(&name("mum-pi"), link, NOW);
        let page = houses.page("/");
        let (_, banner) = page.split_once(&format!("class=\"{class}\"")).expect(heading);
        assert!(banner.split_once("</h2>").unwrap().0.contains(heading), "{banner}");
    }
}

#[test]
fn a_report_accepts_the_name_of_a_site() {
    let _time = time::start(1);
    let fleet = Houses::new("").core.fleet();
    for (text, is_known) in [("home", true), ("Home", true), ("mum", true), ("work", false)] {
        assert_eq!(Subject::parse(&[text.to_string()], &fleet).is_ok(), is_known, "{text}");
    }
}

#[test]
fn a_chart_does_not_give_the_state_of_its_target_to_a_site() {
    let _time = time::start(1);
    for target in ["printer", "routers"] {
        let page = Houses::new(target).page(&format!("/target/{target}"));
        assert!(page.contains(" is down") && !page.contains("Home down"), "{page}");
    }
}

#[test]
fn no_display_has_a_retired_word() {
    let _time = time::start(1);
    for failing in ["", "printer", "blog"] {
        let houses = Houses::new(failing);
        for path in [
            "/",
            "/?state=muted",
            "/site/local",
            "/site/mum-pi",
            "/target/blog",
            "/target/tv",
            "/badge/tv.svg",
        ] {
            assert_plain(&visible_text(&houses.page(path)));
        }
        let core = &houses.core;
        let snapshot = core.snapshot(NOW);
        assert_plain(&tables(&snapshot, &[], &[], 200));
        assert_plain(&houses.short_status());
        assert_plain(&render_frame(&core.board(), NOW, None, &["0", "200", "60", ""]).unwrap());
    }
}

#[test]
fn the_public_page_calls_targets_behind_a_cut_unreachable_and_gives_no_cause() {
    let _time = time::start(1);
    let core = &Houses::new("blog").core;
    let web = Arc::new(Web::new(core, Trends::of(core), Access::of_test_for_all().into()));
    for path in ["/", "/target/blog"] {
        let page = ask(&web, path);
        assert!(part(&page, "<title>", "</title>").contains(" unreachable"), "{page}");
        let text = visible_text(&page).to_lowercase();
        assert!(["internet", "mum-pi", "203.0"].iter().all(|it| !text.contains(it)), "{text}");
    }
}

#[test]
fn a_device_that_is_off_has_nothing_red_but_a_silenced_one_has() {
    let _time = time::start(1);
    let houses = Houses::new("tv");
    houses.core.mute(&silence("tv", false), "").unwrap();
    for (keys, headline, is_red) in
        [("", "tv is down", true), (r#""alerts":false,"#, "6 targets are up", false)]
    {
        houses.load(&FLEET.replace(r#""tv","#, &format!(r#""tv",{keys}"#)));
        houses.settle();
        let page = houses.page("/");
        assert!(page.contains(&format!("<title>{headline} · ")), "{page}");
        assert_eq!(page.contains("class=\"bar-down\""), is_red, "{page}");
    }
}
