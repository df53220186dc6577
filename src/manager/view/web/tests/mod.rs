//! Tests the rendered pages against synthetic records.

mod agree;
mod alerts;
mod canary;
mod counts;
mod golden;
mod groups;
mod houses;
mod many;
mod paging;
mod quality;
mod scenes;
mod sites;
mod titles;

use std::path::Path;

use super::simulated::look;
use super::*;
use crate::fleet::{KeyRule, parse_fleet};
use crate::manager::alerts::receiver::{Receiver, ReceiverState as Known};
use crate::manager::board::{AgentStatus, Board, LinkState};
use crate::manager::shared::ManagerOptions;
use crate::manager::silences::Muted;
use crate::manager::store::replay::tests::made::{NOW, ago, result};
use crate::manager::view::locations::describe_unavailable_agents;
use crate::model::record::{Body, Record};
use crate::model::wording::assert_plain;
use crate::model::{Certificate, Epoch, Mono, Tls, Trust};
use crate::sys::clock::simulated as time;
use crate::sys::files;

const S: u64 = 1_000;

/// Returns the words that a reader sees in a page or a part of one.
fn visible_text(html: &str) -> String {
    let parts = html.split('<').filter(|part| !part.starts_with("style>"));
    let parts = parts.take_while(|part| !part.starts_with("script>"));
    Vec::from_iter(parts.filter_map(|part| Some(part.split_once('>')?.1))).join(" ")
}

/// Returns the text of some markup, with single spaces between its words.
fn words(markup: &str) -> String {
    let texts = markup.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text));
    texts.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}

/// Returns the text between `start` and the next `end`.
fn part<'t>(text: &'t str, start: &str, end: &str) -> &'t str {
    let (_, rest) = text.split_once(start).unwrap_or_else(|| panic!("no {start} in {text}"));
    rest.split_once(end).map_or(rest, |(inside, _)| inside)
}

/// A page about targets `t0`, `t1` … in one group, probed every so many seconds, each with the seconds since
/// when it fails, if it does. All were up before. The first is the anchor, and has a certificate that ends in
/// 12 days.
fn page(path: &str, every: u64, failing: &[Option<u64>]) -> String {
    page_of("", path, every, failing, |_| ())
}

/// The same with more keys of the fleet, after something else has happened to the board.
fn page_of(
    keys: &str,
    path: &str,
    every: u64,
    failing: &[Option<u64>],
    then: impl Fn(&mut Board),
) -> String {
    let _time = time::start(1);
    time::set_wall_at_zero(NOW.0 as i64);
    let dir = tempfile::tempdir().unwrap();
    let target = |no| format!(r#"{{"name":"t{no}","address":"h:{}","group":"shop"}}"#, no + 1);
    let targets: Vec<String> = (0..failing.len()).map(target).collect();
    let fleet = format!(
        r#"{{"agents":[{{"name":"attic","address":"127.0.0.1:1","anchors":["t0"]}}],"defaults":{{"interval":"{every}s"}},"targets":[{}]{keys}}}"#,
        targets.join(",")
    );
    let file = dir.path().join("fleet.json");
    files::replace(&file, fleet.as_bytes()).unwrap();
    let options =
        ManagerOptions { key_rule: KeyRule::Waived, ..ManagerOptions::of_test(dir.path()) };
    let core = Core::assemble(options, None).unwrap();
    core.load(&file).unwrap();
    let (attic, mut seq) = ("attic".parse().unwrap(), 0);
    for left in (5..=3_005).rev().step_by(every as usize) {
        for (no, since) in failing.iter().enumerate() {
            let at = ago(left * S);
            let mut body = result(&format!("t{no}"), at, since.is_none_or(|since| left > since));
            if let (Body::Result(sample), 0) = (&mut body, no) {
                let until = NOW.after(Duration::from_secs(12 * 86_400 + 60));
                let certificate = Some(Certificate {
                    until,
                    from: None,
                    issuer: String::new(),
                    flaw: None,
                    trust: None,
                    redirect: None,
                });
                let (version, cipher) = (String::new(), String::new());
                sample.tls = Some(Box::new(Tls { version, cipher, certificate }));
            }
            seq += 1;
            core.board().replay_record(&attic, Epoch(1), &Record { seq, at, body }, |at| at, NOW);
        }
    }
    core.board().settle(NOW, &Muted::never());
    then(&mut core.board());
    look(&core, &Trends::of(&core), path)
}

#[test]
fn a_target_whose_certificate_ends_soon_counts_as_up() {
    let page = page("/", 10, &[None; 3]);
    for text in [
        "All 3 targets are up",
        "<small>3 up</small>",
        "<b class=\"slow\">certificate ends in 12 days (6 Dec 2026)</b>",
    ] {
        assert!(page.contains(text), "{text}: {page}");
    }
}

#[test]
fn only_a_certificate_with_an_open_warning_is_amber_and_in_the_banner() {
    let page = page_of("", "/", 10, &[None; 2], |board| {
        let mut body = result("t1", ago(S), true);
        let Body::Result(sample) = &mut body else { unreachable!() };
        let certificate = Some(Certificate {
            until: NOW.after(Duration::from_hours(900 * 24)),
            from: None,
            issuer: String::new(),
            flaw: None,
            trust: Some(Trust::SelfSigned),
            redirect: None,
        });
        sample.tls =
            Some(Box::new(Tls { version: String::new(), cipher: String::new(), certificate }));
        let record = Record { seq: 603, at: ago(S), body };
        board.replay_record(&"attic".parse().unwrap(), Epoch(1), &record, |at| at, NOW);
        board.settle(NOW, &Muted::never());
    });
    let banner = words(part(&page, "id=\"verdict\"", "</section>"));
    assert!(
        banner.contains("t0 certificate ends in 12 days") && !banner.contains("t1"),
        "{banner}"
    );
    let row = part(&page, "id=\"t-t1\"", "</tr>");
    assert!(row.contains("self-signed") && !row.contains("slow"), "{row}");
}

#[test]
fn the_duration_of_a_failed_probe_is_not_shown_as_a_latency() {
    for path in ["/", "/target/t0"] {
        let page = page_of("", path, 10, &[None], |board| {
            let mut body = result("t0", ago(S), false);
            if let Body::Result(sample) = &mut body {
                sample.us = 3_001_000;
            }
            let record = Record { seq: 302, at: ago(S), body };
            board.replay_record(&"attic".parse().unwrap(), Epoch(1), &record, |at| at, NOW);
            board.settle(NOW, &Muted::never());
        });
        assert!(page.contains("<td class=\"state\">Up</td>") && !page.contains("3001"), "{page}");
    }
}

#[test]
fn a_connected_agent_without_a_network_is_told_apart_from_those_that_are_away() {
    page_of("", "/", 10, &[Some(600)], |board| {
        let link = LinkState { connected: true, since: NOW, ..LinkState::default() };
        board.set_link(&"attic".parse().unwrap(), link, NOW);
        let offline = board.snapshot(NOW).agents.remove(0);
        let away =
            |name: &str| AgentStatus { title: name.to_string(), link: None, ..offline.clone() };
        let text = describe_unavailable_agents([away("a"), offline.clone(), away("b")].iter());
        assert_eq!(text.unwrap(), "internet at attic is down; no contact with a, b");
    });
}

#[test]
fn the_short_metrics_have_certificates_and_lost_agents() {
    let metrics = page_of("", "/metrics/short", 10, &[None; 2], |board| {
        let link =
            LinkState { since: NOW, last_error: "refused".to_string(), ..LinkState::default() };
        board.set_link(&"attic".parse().unwrap(), link, NOW);
    });
    let expiry = NOW.0 / S + 12 * 86_400 + 60;
    for line in [
        &format!("probe_ssl_earliest_cert_expiry{{target=\"t0\",agent=\"attic\"}} {expiry}"),
        "tcpmon_target_cert_due{target=\"t0\",group=\"shop\"} 1",
        "tcpmon_target_cut_off{target=\"t1\",group=\"shop\"} 1",
    ] {
        assert!(metrics.lines().any(|found| found == line), "{line}: {metrics}");
    }
    assert!(!metrics.contains("tcpmon_target_cert_due{target=\"t1\""));
}

#[test]
fn a_target_that_one_place_cannot_reach_counts_as_up_and_says_so() {
    let page = page_of("", "/", 10, &[None; 3], |board| {
        let fleet = r#"{"agents":[{"name":"attic","address":"127.0.0.1:1"},{"name":"far","address":"127.0.0.1:2"}],
            "targets":[{"name":"t0","address":"h:1"},{"name":"t1","address":"h:2"},{"name":"t2","address":"h:3"}]}"#;
        board.set_fleet(&parse_fleet(fleet.as_bytes(), KeyRule::Waived).unwrap(), NOW);
        let far = "far".parse().unwrap();
        for seq in 1..=100 {
            let at = ago((1_005 - seq * 10) * S);
            for target in ["t1", "t2"] {
                let record = Record { seq, at, body: result(target, at, target == "t1") };
                board.replay_record(&far, Epoch(1), &record, |at| at, NOW);
            }
        }
        board.settle(NOW, &Muted::never());
    });
    let heading = "<title>All 3 targets are up, but not from every location";
    for text in [heading, "class=\"verdict slow\"", " · down from far</b>"] {
        assert!(page.contains(text), "{text}: {page}");
    }
}

#[test]
fn an_open_group_lists_what_is_not_up_and_folds_the_rest() {
    let (few, many) = (30, 31);
    for count in [few, many] {
        let failing: Vec<Option<u64>> = (0..count).map(|no| (no == 7).then_some(60)).collect();
        let page = page("/", 10, &failing);
        let (open, folded) = page
            .split_once("<details class=\"healthy\"><summary><span class=\"fold-title\"><small>29 up</small>")
            .unwrap_or((&page, ""));
        // The first one has a mark: its certificate ends soon.
        let listed = if count == few { few } else { 2 };
        assert_eq!(open.matches("<tr id=\"t-").count(), listed, "{page}");
        assert_eq!(folded.matches("<tr id=\"t-").count(), count - listed, "{page}");
        assert!(open.contains("<tr id=\"t-t7\" class=\"down\">"), "{page}");
    }
}

#[test]
fn what_comes_again_and_again_is_one_event() {
    let page = page_of("", "/", 10, &[None, Some(60), None], |board| {
        let attic = "attic".parse().unwrap();
        let link = LinkState { connected: true, ..LinkState::default() };
        board.set_link(&attic, link, NOW);
        for seq in 1..=16 {
            let at = NOW.after(Duration::from_secs(seq * 5));
            // Down for 25 seconds, and then for 20.
            for (target, ok) in [("t0", true), ("t1", false), ("t2", matches!(seq, 6..=8 | 13..))] {
                let record = Record { seq: 10_000 + seq, at, body: result(target, at, ok) };
                board.replay_record(&attic, Epoch(1), &record, |at| at, at);
            }
            board.settle(at, &Muted::never());
        }
        time::set_mono(Mono::default().after(Duration::from_secs(80)));
    });
    let (_, events) = page.split_once("<h2>Recent events</h2>").expect("events");
    let items: Vec<&str> = events.split("<li class=\"").skip(1).collect();
    assert_eq!(items.len(), 1, "{events}");
    assert!(items[0].contains("<span>was down 2 times, for 45 s in total</span>"), "{events}");
}

#[test]
fn the_headline_names_up_to_three_targets() {
    for (down, headline) in [
        (1, "t1 is down"),
        (2, "t1 and t2 are down"),
        (3, "t1, t2 and t3 are down"),
        (4, "4 of 6 targets are down"),
    ] {
        let failing = Vec::from_iter((0..6).map(|no| (1..=down).contains(&no).then_some(300)));
        let page = page("/", 10, &failing);
        assert!(page.contains(&format!("<title>{headline} · ")), "{headline}: {page}");
        let banner = part(&page, "id=\"verdict\"", "</section>");
        assert_eq!(banner.matches("for 4 min · ").count(), down, "{banner}");
        assert!(!banner.contains("<table") && banner.contains("?state=down"), "{banner}");
    }
}

#[test]
fn many_outages_are_listed_by_name_instead_of_in_a_table() {
    // The other target is up since long before.
    let failing: Vec<Option<u64>> =
        (0..10).map(|no| Some(no * 100 + 5).filter(|s| *s > 5)).collect();
    let page = page("/", 10, &failing);
    assert!(!page.contains("<table class=\"matrix"), "{page}");
    let names = page.split("<p class=\"names\">").nth(1).unwrap().split("</p>").next().unwrap();
    assert_eq!(names.matches("<a class=\"marker down\"").count(), 9, "{names}");
}

#[test]
fn the_page_suggests_only_what_the_fleet_lacks() {
    for (keys, suggests) in [("", true), (r#","alerts":[{"name":"ops","run":["true"]}]"#, false)] {
        let page = page_of(keys, "/", 10, &[None], |_| ());
        assert!(page.contains("<dt>More targets</dt>"), "{page}");
        assert_eq!(page.contains("<code>tcpmon-manager set alert:"), suggests, "{page}");
    }
}

#[test]
fn without_results_the_heading_has_the_cause() {
    let link = |connected| {
        move |board: &mut Board| {
            let link = LinkState { connected, since: ago(300 * S), ..LinkState::default() };
            board.set_link(&"attic".parse().unwrap(), link, NOW);
        }
    };
    let (all, one) = ([Some(60); 4], [None, None, None, Some(60)]);
    for (failing, connected, heading) in [
        (all, true, "Internet at attic is down"),
        (all, false, "No contact with attic"),
        (one, true, "t3 is down"),
    ] {
        let page = page_of("", "/", 10, &failing, link(connected));
        assert!(page.contains(&format!("<title>{heading} · ")), "{heading}: {page}");
        let counts =
            page.contains(if connected { ">4 unreachable</a>" } else { ">4 not measured</a>" });
        assert_eq!(counts, failing == all, "{heading}: {page}");
    }
}

#[test]
fn events_say_what_is_back() {
    let link = |connected, spool: &str, since| LinkState {
        connected,
        since: ago(since * S),
        spool_error: spool.to_string(),
        ..LinkState::default()
    };
    for (failing, before, text) in [
        (Some(60), link(true, "", 300), "had its internet or LAN down for 53 s"),
        (None, link(false, "", 300), "had no contact for 4 min"),
        (None, link(true, "disk full", 300), "did not work properly for 50 s"),
    ] {
        let page = page_of("", "/", 10, &[failing; 4], |board| {
            let attic = "attic".parse().unwrap();
            board.set_link(&attic, before.clone(), ago(50 * S));
            for (seq, at) in [(10_000, ago(2 * S)), (10_001, NOW)] {
                let record = Record { seq, at, body: result("t0", at, true) };
                board.replay_record(&attic, Epoch(1), &record, |at| at, NOW);
            }
            board.settle(NOW, &Muted::never());
            board.set_link(&attic, link(true, "", 60), NOW);
        });
        assert!(page.contains(&format!("<span>{text}</span>")), "{text}: {page}");
    }
}

#[test]
fn the_page_says_which_receiver_nothing_reaches() {
    let text = r#"{"agents":[],"alerts":[{"name":"chat","run":["true"]}]}"#;
    let rule = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap().alerts.remove(0);
    let failing = Some((NOW, "<gone>".to_string()));
    let well = Receiver::new(rule.clone(), Default::default(), Known::default());
    let gone = Receiver::new(rule, Default::default(), Known { failing, ..Known::default() });
    let shown = "<span class=\"marker slow\">alert chat <small>&lt;gone&gt;</small></span>";
    assert_eq!(
        [well, gone].map(|receiver| status_page::failing_receivers(&[receiver]).into_string()),
        ["", shown]
    );
}
