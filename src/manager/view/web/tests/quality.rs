//! Tests how the pages show loss and latency: bars, periods, the list of the worst, and large fleets.

use super::super::simulated::{ask, ask_with_token};
use super::golden::{GROUP_TOKEN, after_an_hour};
use super::*;
use crate::base::time_zone::Zone;
use crate::base::units::format_utc;
use crate::fleet::Selection;
use crate::manager::evaluate::health::State;
use crate::manager::store::replay::tests::made::{
    ONE_SEGMENT, called, epoch, goes_on, name, note, start,
};
use crate::model::line::{LineEvidence, LineQuality};
use crate::model::maintenance::Span;
use crate::model::record::ClockDetail;
use crate::model::stats::buckets::Grid;
use crate::model::{Failure, FailureKind, Id, PathState};

const MINUTE: u64 = 60 * S;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
const ANY: &str = r#","down_when":"any""#;

fn serve(data: &Path, fleet: &str) -> Arc<Web> {
    note(data);
    files::replace(&data.join("fleet.json"), fleet.as_bytes()).unwrap();
    let core = Core::assemble(ManagerOptions::of_test(data), None).unwrap();
    core.load(&data.join("fleet.json")).unwrap();
    Arc::new(Web::new(&core, Trends::of(&core), Access::of_test().into()))
}

fn ping(target: &str, at: Wall, us: u64, has_lost_one: bool) -> Body {
    let Body::Result(mut sample) = result(target, at, true) else { unreachable!() };
    sample.us = us;
    sample.phases.connect = None;
    sample.phases.first_byte = Some(us);
    sample.tries += u32::from(has_lost_one);
    Body::Result(sample)
}

/// Returns a server for two agents that have pinged `vpn`, which has these `keys`, for six hours. In the hour
/// that `ended` so long ago, `north` lost 6 % of its pings, and its line lost `line_lost` of 100.
fn after_a_lossy_hour(
    data: &Path,
    ended: u64,
    keys: &str,
    interval_s: u64,
    line_lost: u64,
) -> Arc<Web> {
    time::set_wall_at_zero(NOW.0 as i64);
    for (id, agent) in [(7, "north"), (8, "south")] {
        called(data, Id(id), agent);
        let mut run = epoch(data, Id(id), 1, Epoch(id), ONE_SEGMENT);
        for (number, left) in (0..=6 * HOUR).rev().step_by((interval_s * S) as usize).enumerate() {
            let at = ago(left);
            let is_bad = agent == "north" && (ended..ended + HOUR).contains(&left);
            run.take(run.last() + 1, at, ping("vpn", at, 12_000, is_bad && number % 16 == 0));
            if left % MINUTE == 0 {
                let lost = if is_bad { line_lost } else { 0 };
                let quality = LineQuality { ms: MINUTE, sent: 100, lost, ..LineQuality::default() };
                let evidence = LineEvidence::Quality(quality.into());
                let detail = ClockDetail::Line { path: PathState::default(), evidence };
                run.take(run.last() + 1, at, Body::Clock { boot: String::new(), up_ms: 0, detail });
            }
        }
        run.store();
    }
    let fleet = format!(
        r#"{{"agents":[{{"name":"north","dials_in":true}},{{"name":"south","dials_in":true}}],
            "targets":[{{"name":"vpn","address":"ping://203.0.113.9","interval":"{interval_s}s"{keys}}}]}}"#
    );
    serve(data, &fleet)
}

/// Returns the address of the link whose opening tag or text has `mark`, without its fragment.
fn link(page: &str, mark: &str) -> Option<String> {
    let mut links = page.split("<a ").skip(1).filter_map(|rest| rest.split("</a>").next());
    let href = part(links.find(|link| link.contains(mark))?, "href=\"", "\"");
    Some(href.split('#').next()?.replace("&amp;", "&"))
}

#[test]
fn a_bar_is_amber_for_loss_that_enough_agents_see_and_that_is_not_the_lines() {
    for (keys, interval_s, line_lost, is_amber) in [
        (ANY, 10, 0, true),
        ("", 10, 0, false),
        (ANY, 10, 6, false),
        (r#","down_when":"any","loss":0"#, 10, 0, false),
        // One packet is no evidence.
        (ANY, 300, 0, false),
    ] {
        let _time = time::start(1);
        let dir = tempfile::tempdir().unwrap();
        let web = after_a_lossy_hour(dir.path(), 2 * HOUR, keys, interval_s, line_lost);
        let page = ask(&web, "/");
        let row = part(&page, "id=\"t-vpn\"", "</tr>");
        assert_eq!(row.contains("bar-partial"), is_amber, "{keys} {interval_s} {line_lost}: {row}");
    }
}

#[test]
fn loss_is_ongoing_if_enough_agents_see_it_and_it_is_not_the_lines() {
    for (keys, interval_s, line_lost, expected) in
        [(ANY, 10, 0, Some("north")), ("", 10, 0, None), (ANY, 10, 6, None), (ANY, 300, 0, None)]
    {
        let _time = time::start(1);
        let dir = tempfile::tempdir().unwrap();
        let web = after_a_lossy_hour(dir.path(), 0, keys, interval_s, line_lost);
        let loss =
            web.trends.lock_data().past.ongoing_loss(&name("vpn"), NOW, &Selection::default());
        assert_eq!(
            loss.map(|loss| loss.agent),
            expected.map(name),
            "{keys} {interval_s} {line_lost}"
        );
    }
}

/// Returns a server that has restarted after six hours in which `pi` pinged `cam` every two minutes. `lost`
/// returns the number of requests that were lost this many minutes ago. A probe that loses two fails.
fn after_six_hours(data: &Path, lost: impl Fn(u64) -> u32) -> Arc<Web> {
    time::set_wall_at_zero(NOW.0 as i64);
    called(data, Id(7), "pi");
    // The board replays whole segments.
    let mut run = epoch(data, Id(7), 1, Epoch(7), 500);
    for minutes in (0..=360).rev().step_by(2) {
        let at = ago(minutes * MINUTE);
        let mut body = ping("cam", at, 12_000, lost(minutes) > 0);
        if let (Body::Result(sample), 2) = (&mut body, lost(minutes)) {
            sample.phases.first_byte = None;
            sample.failure = Some(Failure { why: FailureKind::Timeout, text: "no answer".into() });
        }
        run.put(at, body);
    }
    serve(
        data,
        r#"{"agents":[{"name":"pi","dials_in":true}],
        "targets":[{"name":"cam","address":"ping://10.0.0.9","interval":"2m"}]}"#,
    )
}

#[test]
fn the_pages_say_since_when_a_target_has_lost_packets_although_the_board_has_only_an_hour() {
    for (step, is_lossy) in [(4, true), (36, false)] {
        let _time = time::start(1);
        let dir = tempfile::tempdir().unwrap();
        let web =
            after_six_hours(dir.path(), |minutes| u32::from(minutes <= 180 && minutes % step == 0));
        let quarter = Wall(ago(180 * MINUTE).0 / (15 * MINUTE) * (15 * MINUTE));
        let start = format!("since about {}", Zone::default().local(quarter).minute());

        let list = ask(&web, "/?sort=loss");
        let row = part(&list, "id=\"t-cam\"", "</tr>");
        assert!(words(row).contains(&start) && row.contains("bar-partial"), "{start}: {row}");
        assert_eq!(words(row).contains("6.2% packet loss since"), !is_lossy, "{row}");
        assert_eq!(words(row).contains("Lossy 3 h"), is_lossy, "{row}");
        assert_eq!(ask(&web, "/?state=slow").contains("Only lossy: 1 of"), is_lossy);
        let page = ask(&web, "/target/cam");
        assert!(page.contains("class=\"verdict slow\"") && words(&page).contains(&start), "{page}");
        assert!(page.contains("#chart\" aria-current=\"page\">24h"), "{page}");
    }
}

#[test]
fn bars_stay_amber_until_the_target_is_no_longer_lossy() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = after_six_hours(dir.path(), |minutes| u32::from(minutes > 240));
    let past = &web.trends.lock_data().past;
    let (cam, all) = (name("cam"), Selection::default());
    let changes = past.changes(&cam, None, ago(6 * HOUR), &all);
    let [.., (began, State::Slow), (ended, State::Up), _] = changes[..] else {
        panic!("{changes:?}")
    };
    assert!(ended > ago(3 * HOUR), "{changes:?}");

    let grid = Grid::covering(Span { from: began, until: NOW }, 15 * MINUTE);
    for (bar, span) in past.bars(&cam, None, grid, NOW, &all).iter().zip(grid.buckets()) {
        assert_eq!(bar.is_poor, span.from < ended, "{span:?} {changes:?}");
    }
}

#[test]
fn the_requests_of_a_failed_probe_are_charted_at_its_own_time() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = after_six_hours(dir.path(), |minutes| if minutes % 180 == 30 { 2 } else { 0 });
    for [since, until] in
        [[50, 10], [230, 190]].map(|ends| ends.map(|it| format_utc(ago(it * MINUTE))))
    {
        let page = ask(&web, &format!("/target/cam?since={since}&until={until}"));
        let readings = part(&page, "data-readings=\"", "\"");
        assert!(readings.contains('-') && !readings.contains('%'), "{readings}");
        assert!(page.contains("at worst 100%") && !page.contains("failed probes"), "{page}");
    }
}

#[test]
fn links_lead_through_the_periods_as_far_as_there_is_history() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = after_a_lossy_hour(dir.path(), 2 * HOUR, "", 10, 0);
    let open = |query: &str| ask(&web, &format!("/target/vpn{query}"));
    let figures = |page: &str| words(part(page, "chart-figures\">", "</ul>"));

    let [since, until] = [175, 125].map(|minutes| format_utc(ago(minutes * MINUTE)));
    let lossy = open(&format!("?since={since}&until={until}"));
    let text = figures(&lossy);
    assert!(text.starts_with("north median 12 ms (12 to 12) · 5."), "{text}");
    assert!(text.ends_with("south median 12 ms (12 to 12) · 0% loss"), "{text}");
    let north = open(&link(&lossy, ">north").unwrap());
    assert!(text.starts_with(&figures(&north)) && !figures(&north).contains("south"), "{north}");

    for (direction, expected_steps) in [("rel=\"prev\"", 4), ("rel=\"next\"", 3)] {
        let mut page = lossy.clone();
        let mut steps = 0;
        while let Some(query) = link(&page, direction) {
            page = open(&query);
            steps += 1;
        }
        assert_eq!(steps, expected_steps, "{direction}");
        assert_eq!(figures(&page).matches("· 0% loss").count(), 2, "{page}");
    }

    let mut page = open("?range=24h");
    let mut clicks = 0;
    while let Some(query) = link(&page, "Zoom to") {
        page = open(&query);
        clicks += 1;
        assert!(figures(&page).contains("median 12 ms") && clicks < 5, "{query}: {page}");
    }
    assert!(clicks >= 2);

    for path in ["/target/vpn?since=soon", "/site/north?since=1h&until=2h"] {
        assert_eq!(ask_with_token(&web, path, None).status, 400, "{path}");
    }
    for path in
        ["/target/vpn?since=1970-01-01", "/site/north?until=1970-01-02", "/site/north?since=5h"]
    {
        assert_eq!(ask_with_token(&web, path, None).status, 200, "{path}");
    }
}

#[test]
fn the_list_of_outages_follows_the_period_and_a_group_learns_their_causes() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = after_an_hour(dir.path());
    for (query, token, expected) in [
        ("since=10m", Some(GROUP_TOKEN), "3 min 20 s responded with an error"),
        ("since=10m", None, "3 min 20 s All outages"),
        ("since=2m", None, "None in this period. All outages"),
        ("until=10m", None, "None in this period. All outages"),
    ] {
        let reply = ask_with_token(&web, &format!("/target/web?{query}"), token);
        let page = String::from_utf8(reply.body).unwrap();
        let list = words(part(&page, "<h2>Outages</h2>", "</section>"));
        assert!(list.contains(expected), "{query}: {list}");
    }
}

#[test]
fn an_outage_of_a_site_keeps_its_start_after_thirty_days() {
    let _time = time::start(1);
    time::set_wall_at_zero(NOW.0 as i64);
    let dir = tempfile::tempdir().unwrap();
    called(dir.path(), Id(7), "north");
    for (order, from) in [(1, 40 * DAY + MINUTE), (2, MINUTE)] {
        let mut run = epoch(dir.path(), Id(7), order, Epoch(order), ONE_SEGMENT);
        run.put(ago(from), start());
        run.put(
            ago(from),
            Body::Clock { boot: order.to_string(), up_ms: S, detail: ClockDetail::Set },
        );
        run.put(ago(from), goes_on("web", Duration::from_secs(10)));
        for at in (0..6).map(|number| ago(from - number * 10 * S)) {
            run.put(at, result("web", at, true));
        }
    }
    let fleet = r#"{"agents":[{"name":"north","dials_in":true}],"targets":["web w:80"]}"#;
    let page = ask(&serve(dir.path(), fleet), "/");
    let list = words(part(&page, "<h2>Site outages</h2>", "</section>"));
    assert!(list.contains("15 Oct"), "{list}");
}

/// Returns a server for four groups of 70 targets, such as `athens-7`, after so many `rounds` of
/// results, which `probe` makes.
fn large_fleet(data: &Path, rounds: u64, probe: impl Fn(&str, Wall, u64) -> Body) -> Arc<Web> {
    time::set_wall_at_zero(NOW.0 as i64);
    let groups = ["athens", "berlin", "lisbon", "vienna"];
    let targets = Vec::from_iter(
        (0..280).map(|no| (groups[no / 70], format!("{}-{}", groups[no / 70], no % 70))),
    );
    let entries = targets.iter().enumerate().map(|(no, (group, name))| {
        format!(
            r#"{{"name":"{name}","group":"{group}","address":"ping://10.0.{}.{}"}}"#,
            no / 70,
            no % 70 + 1
        )
    });
    let entries = Vec::from_iter(entries).join(",");
    let web = serve(
        data,
        &format!(r#"{{"agents":[{{"name":"pi","dials_in":true}}],"targets":[{entries}]}}"#),
    );
    let mut board = web.core.board();
    for (round, (index, (_, target))) in
        (0..rounds).flat_map(|round| [round; 280].into_iter().zip(targets.iter().enumerate()))
    {
        let at = ago((rounds - 1 - round) * 10 * S);
        let record =
            Record { seq: round * 280 + index as u64 + 1, at, body: probe(target, at, round) };
        board.replay_record(&name("pi"), Epoch(1), &record, |at| at, NOW);
    }
    board.settle(NOW, &Muted::never());
    drop(board);
    web
}

fn ids<'p>(page: &'p str, prefix: &str) -> Vec<&'p str> {
    page.split(prefix).skip(1).filter_map(|rest| rest.split('"').next()).collect()
}

#[test]
fn the_worst_targets_are_listed_across_groups() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = large_fleet(dir.path(), 20, |target, at, round| match target {
        "vienna-60" => ping(target, at, 1_000, round % 5 == 0),
        "berlin-9" => ping(target, at, 50_000, round == 0),
        "lisbon-33" => ping(target, at, 90_000, false),
        _ => ping(target, at, 1_000, false),
    });
    let overview = ask(&web, "/");
    for (by, worst) in [("loss", ["vienna-60", "berlin-9"]), ("latency", ["lisbon-33", "berlin-9"])]
    {
        let page = ask(&web, &format!("/{}", link(&overview, &format!("sort={by}")).unwrap()));
        assert_eq!(ids(&page, "<tr id=\"t-")[..2], worst);
    }
    let page = ask(&web, "/?q=vienna+-60");
    assert_eq!(ids(&page, "<tr id=\"t-"), ["vienna-60"]);
    assert!(page.contains("<td class=\"recent-loss\">17%</td>"), "{page}");
    assert!(ask(&web, "/?q=berlin-9").contains("<td class=\"recent-loss\"></td>"));
}

#[test]
fn the_first_page_has_every_group_and_its_banner_sums_up_those_that_fail() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = large_fleet(dir.path(), 20, |target, at, round| {
        let has_failed = target.starts_with("vienna") || target.starts_with("lisbon-1");
        result(target, at, !has_failed || round < 7)
    });
    let page = ask(&web, "/");
    assert_eq!(ids(&page, "<summary id=\"g-"), ["lisbon", "vienna", "athens", "berlin"]);
    let banner = words(part(&page, "id=\"verdict\"", "</section>"));
    let summary = "vienna (all 70), lisbon (11 of 70) · down for 2 min · refused lisbon-1 ";
    assert!(banner.contains(summary) && !banner.contains("vienna-"), "{banner}");

    let rest = link(&page, "70 targets from page 2").unwrap();
    let page = ask(&web, &format!("/{rest}"));
    assert_eq!(ids(&page, "<tr id=\"t-berlin-").len(), 70);
    assert!(!page.contains("<details>"), "{page}");
}

#[test]
fn the_banner_gives_one_age_only_if_most_targets_failed_together() {
    for (late_count, expected) in [(10, "down mostly for 9 min"), (35, "down for 1 min to 9 min")] {
        let _time = time::start(1);
        let dir = tempfile::tempdir().unwrap();
        let web = large_fleet(dir.path(), 60, |target, at, round| {
            let number = target.strip_prefix("vienna-").map(|it| it.parse::<u64>().unwrap());
            let first_failure = number.map(|number| if number < late_count { 50 } else { 2 });
            result(target, at, first_failure.is_none_or(|first| round < first))
        });
        let banner = words(part(&ask(&web, "/"), "id=\"verdict\"", "</section>"));
        assert!(banner.contains(expected), "{banner}");
    }
}
