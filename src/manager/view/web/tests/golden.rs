//! Compares what the operator, the public and one group are served with the golden files in
//! `tests/data/web`. `TCPMON_BLESS=1` rewrites the files.

use super::super::simulated::ask_with_token;
use super::*;
use crate::manager::store::replay::tests::made::{
    self, ONE_SEGMENT, called, epoch, goes_on, name, start,
};
use crate::model::key::Identity;
use crate::model::{Failure, FailureKind, Id};

const FLEET: &str = r#"{
    "defaults":{"interval":"10s"},
    "page":{"title":"Ann & <Bob>","note":"Call \"us\"","hide":["vault"],"url":"http://localhost/"},
    "agents":[{"name":"north-pi","dials_in":true},{"name":"hub","dials_in":true}],
    "groups":[{"name":"north","title":"North & Co","token_file":"north.token","agents":["north-pi","hub"]}],
    "targets":[{"name":"web","address":"w:80","group":"north","tags":["shop"]},
               {"name":"w-80","address":"w:80","agents":["hub"]},
               {"name":"vault","address":"w:80","agents":["hub"]}],
    "maintenance":[{"targets":["web"],"from":"2026-11-24T19:10Z","to":"2026-11-24T19:15Z",
                    "exclude":true,"comment":"new <disk>"}]}"#;
pub(super) const OPERATOR_TOKEN: &str = "token-of-the-operator";
pub(super) const GROUP_TOKEN: &str = "token-of-the-north";

/// Returns the result of a probe `left` seconds ago. `web` had an outage, and `w-80` is still down.
fn probe(target: &str, left: u64) -> Body {
    let is_down = match target {
        "web" => (200..400).contains(&left),
        "w-80" => left < 100,
        _ => false,
    };
    let mut body = result(target, ago(left * S), true);
    if let (Body::Result(sample), true) = (&mut body, is_down) {
        let text = "503 <busy> & \"away\" at w:80".into();
        sample.failure = Some(Failure { why: FailureKind::Mismatch, text });
    }
    body
}

/// Returns the web interface of a manager that has followed its agents for an hour.
pub(super) fn after_an_hour(data: &Path) -> Arc<Web> {
    time::set_wall_at_zero(ago(3_600 * S).0 as i64);
    files::replace(&data.join("id"), Identity::new([1; 32]).line().as_bytes()).unwrap();
    files::write_password(&data.join("token"), OPERATOR_TOKEN.as_bytes()).unwrap();
    files::write_password(&data.join("north.token"), GROUP_TOKEN.as_bytes()).unwrap();
    files::replace(&data.join("fleet.json"), FLEET.as_bytes()).unwrap();
    let core = Core::assemble(ManagerOptions::of_test(data), None).unwrap();
    core.load(&data.join("fleet.json")).unwrap();
    core.board().is_loading_history = false;

    let agents = [(7, "north-pi", &["web"][..]), (8, "hub", &["web", "w-80", "vault"])];
    let mut runs = agents.map(|(id, agent, targets)| {
        called(data, Id(id), agent);
        let mut run = epoch(data, Id(id), 1, Epoch(id), ONE_SEGMENT);
        run.put(core.now(), start());
        for target in targets {
            run.put(core.now(), goes_on(target, Duration::from_secs(10)));
        }
        let link = LinkState { connected: true, since: core.now(), ..LinkState::default() };
        core.board().set_link(&name(agent), link, core.now());
        run
    });
    for left in (0..=3_600).rev().step_by(10) {
        let at = ago(left * S);
        for ((id, agent, targets), run) in agents.iter().zip(&mut runs) {
            for target in *targets {
                let record = Record { seq: run.last() + 1, at, body: probe(target, left) };
                core.board().replay_record(&name(agent), Epoch(*id), &record, |at| at, at);
                run.take(record.seq, at, record.body);
            }
        }
        core.board().settle(at, &Muted::never());
    }
    runs.iter_mut().for_each(made::Writing::store);
    made::note(data);
    time::set_mono(Mono::default().after(Duration::from_hours(1)));
    let access = Access::of_test_with_login(data.join("token"));
    Arc::new(Web::new(&core, Trends::of(&core), access.into()))
}

/// Removes the style sheet, the script and the version, and breaks lines to keep diffs readable.
fn abridge(body: &str) -> String {
    let mut text = body.replace(env!("CARGO_PKG_VERSION"), "VERSION");
    for (open, close) in [("<style>", "</style>"), ("<script>", "</script>")] {
        if let (Some(from), Some(until)) = (text.find(open), text.find(close)) {
            text.replace_range(from + open.len()..until, "");
        }
    }
    text.replace("<section", "\n<section").replace("<tr", "\n<tr").replace("\n\n", "\n")
}

#[test]
fn each_audience_is_served_what_the_golden_files_show() {
    const PAGES: [&str; 5] =
        ["/", "/target/web", "/report?since=1h", "/feed.atom", "/api/v1/outages"];
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = after_an_hour(dir.path());
    for (file, token, others) in [
        ("operator.txt", Some(OPERATOR_TOKEN), ["/api/v1/targets/web", "/api/v1/report?since=1h"]),
        ("public.txt", None, ["/badge/w-80.svg", "/target/vault"]),
        ("group.txt", Some(GROUP_TOKEN), ["/badge/web/uptime.svg", "/report?since=1h&format=json"]),
    ] {
        let mut text = String::new();
        for path in PAGES.iter().chain(&others) {
            let reply = ask_with_token(&web, path, token);
            let body = abridge(std::str::from_utf8(&reply.body).unwrap());
            text += &format!("=== {path}: {}\n{}\n", reply.status, body.trim_end());
        }
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/web").join(file);
        if std::env::var_os("TCPMON_BLESS").is_some() {
            std::fs::write(&path, &text).unwrap();
        }
        let expected = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(text == expected, "{file} differs; it is now:\n{text}");
    }
}
