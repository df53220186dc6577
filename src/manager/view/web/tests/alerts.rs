//! Tests what a locked phone shows for each kind of event, and where its link leads.

use super::super::simulated::ask_with_token;
use super::golden::{GROUP_TOKEN, OPERATOR_TOKEN, after_an_hour};
use super::*;
use crate::fleet::Selection;
use crate::manager::board::{BoardView, Wording};
use crate::model::alert::{Change, Condition, Notification, Subject, Urgency};
use crate::net::http::reply::Reply;

fn location(reply: &Reply) -> Option<String> {
    let head = reply.head(NOW);
    head.lines().find_map(|line| line.strip_prefix("Location: ")).map(str::to_string)
}

/// Opens `path` like a browser whose user enters `token` when asked. Returns the final path.
fn follow(web: &Arc<Web>, path: &str, token: &str) -> String {
    let mut path = path.to_string();
    let mut login = None;
    for _ in 0..5 {
        let reply = ask_with_token(web, &path, login);
        match reply.status {
            200 => return path,
            401 => login = Some(token),
            // All pages are at most one level below the root, to which every redirect leads first.
            303 => path = format!("/{}", location(&reply).unwrap().trim_start_matches(['.', '/'])),
            status => panic!("{path}: {status}"),
        }
    }
    panic!("{path}: too many redirects");
}

/// Each line has a subject, its old and new condition, the title, the urgency, and the pages at which
/// the operator and the customer arrive. A dash means that the customer doesn't get the event.
const EVENTS: &str = "
    target web      | fine        | down        | web down at North & Co                                            | Urgent   | /target/web    | /target/web
    target vault    | slow        | down        | vault down                                                        | Urgent   | /target/vault  | -
    target w-80     | fine        | flapping    | w-80 unstable                                                     | Warning  | /target/w-80   | -
    target web      | fine        | slow        | web slow at North & Co                                            | Warning  | /target/web    | /target/web
    target web      | down        | fine        | web up at North & Co                                              | Info     | /target/web    | /target/web
    target web      | slow        | fine        | web up after being slow at North & Co                             | Info     | /target/web    | /target/web
    target web      | flapping    | fine        | web up and stable again at North & Co                             | Info     | /target/web    | /target/web
    past web        | down        | fine        | web was down earlier at North & Co                                | Info     | /target/web    | /target/web
    reminder web    | down        | down        | web down at North & Co (still down after 1 min)                   | Urgent   | /target/web    | /target/web
    target old      | down        | gone        | old no longer watched                                             | Info     | /              | /
    certificate web | fine        | certificate | web certificate                                                   | Warning  | /target/web    | /target/web
    certificate web | certificate | fine        | web certificate is valid again                                    | Info     | /target/web    | /target/web
    places web      | fine        | partly up   | web unreachable from some sites                                   | Warning  | /target/web    | /target/web
    places web      | partly up   | fine        | web up everywhere again                                           | Info     | /target/web    | /target/web
    agent hub       | fine        | away        | North & Co (hub): no contact                                      | Urgent   | /site/hub      | /
    agent hub       | fine        | uplink down | Internet at North & Co (hub) is down                              | Urgent   | /site/hub      | /
    agent hub       | fine        | flapping    | North & Co (hub) is unstable                                      | Warning  | /site/hub      | /
    agent hub       | fine        | trouble     | North & Co (hub) trouble                                          | Warning  | /site/hub      | /
    agent hub       | away        | fine        | North & Co (hub) is back after 1 min                              | Info     | /site/hub      | /
    agent hub       | uplink down | fine        | North & Co (hub) is back after 1 min                              | Info     | /site/hub      | /
    agent hub       | flapping    | fine        | North & Co (hub) is stable again after 1 min                      | Info     | /site/hub      | /
    agent hub       | trouble     | fine        | North & Co (hub) works again                                      | Info     | /site/hub      | /
    agent hub       | down        | fine        | North & Co (hub) was down for 1 min                               | Info     | /site/hub      | /
    line hub        | fine        | slow        | Internet at North & Co (hub) is poor                              | Warning  | /site/hub      | /
    line hub        | slow        | fine        | Internet at North & Co (hub) is back to normal after 1 min        | Info     | /site/hub      | /
    line hub        | down        | fine        | Internet at North & Co (hub) was poor for 1 min                   | Info     | /site/hub      | /
    backup hub      | fine        | partly up   | Internet at North & Co (hub) is on its backup line                | Warning  | /site/hub      | /
    backup hub      | partly up   | fine        | Internet at North & Co (hub) is back on its main line after 1 min | Info     | /site/hub      | /
    backup hub      | down        | fine        | Internet at North & Co (hub) was on its backup line for 1 min     | Info     | /site/hub      | /
    coverage hub    | fine        | trouble     | North & Co (hub) cannot check targets                             | Warning  | /site/hub      | /
    coverage hub    | trouble     | fine        | North & Co (hub) monitoring again                                 | Info     | /site/hub      | /
    receiver mail   | fine        | trouble     | mail reaches nobody                                               | Warning  | /              | -
    receiver mail   | trouble     | fine        | mail works again                                                  | Info     | /              | -
    export influx   | fine        | trouble     | influx export disabled                                            | Warning  | /              | -
    export influx   | trouble     | fine        | influx works again                                                | Info     | /              | -
    fleet hq        | fine        | trouble     | hq fleet file rejected                                            | Warning  | /              | -
    fleet hq        | trouble     | fine        | hq fleet file loaded                                              | Info     | /              | -
    manager hq      | alive       | alive       | hq alive                                                          | Info     | /              | /
    manager hq      | fine        | away        | hq: no contact                                                    | Urgent   | /              | -
    manager hq      | away        | fine        | hq back again                                                     | Info     | /              | -
    test test       | down        | fine        | test of alert ops by hq                                           | Urgent   | /              | /";

fn message(web: &Web, [subject, was, is]: [&str; 3], audience: &Selection) -> Notification {
    let (kind, name) = subject.split_once(' ').unwrap();
    let name: Name = name.parse().unwrap();
    let subject = match kind {
        "certificate" => Subject::Certificate,
        "places" => Subject::Locations,
        "agent" => Subject::Agent,
        "line" => Subject::Line,
        "backup" => Subject::Backup,
        "coverage" => Subject::Coverage,
        "receiver" => Subject::Receiver,
        "export" => Subject::Export,
        "fleet" => Subject::FleetFile,
        "manager" => Subject::Manager,
        _ => Subject::Target,
    };
    let subject = subject(name.clone());
    let was = Condition::from_word(was).unwrap().for_subject(&subject).since(ago(120 * S));
    let is = Condition::from_word(is).unwrap().for_subject(&subject).since(ago(60 * S));
    let change = match kind {
        "past" => Change::outage(name, was.since, is.since),
        _ => Change::new(subject, was, is),
    };
    let mut event = BoardView { board: &web.core.board(), now: NOW }.event(change, audience);
    event.is_reminder = kind == "reminder";
    Notification {
        id: String::new(),
        at: NOW,
        alert: "ops".parse().unwrap(),
        manager: "hq".parse().unwrap(),
        test: kind == "test",
        events: vec![event],
        listed_max: None,
        saved_subject: None,
    }
}

#[test]
fn every_kind_of_event_has_a_title_an_urgency_and_a_link_that_its_audience_can_follow() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = after_an_hour(dir.path());
    let customer = web.core.fleet().select(&["group:north".parse().unwrap()]);
    for line in EVENTS.trim().lines() {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let [subject, was, is, title, urgency, operators, customers] = cells[..] else {
            panic!("{line}");
        };
        for (audience, token, page) in [
            (&Selection::default(), OPERATOR_TOKEN, operators),
            (&customer, GROUP_TOKEN, customers),
        ] {
            if page == "-" {
                continue;
            }
            let message = message(&web, [subject, was, is], audience);
            let actual: Urgency = message.urgency();
            assert_eq!([message.subject(), format!("{actual:?}")], [title, urgency], "{line}");
            crate::model::wording::assert_plain(&format!("{title}\n{}", message.text()));
            let path = message.url().unwrap().strip_prefix("http://localhost").unwrap();
            assert_eq!(follow(&web, path, token), page, "{line}");
        }
    }
}

#[test]
fn redirects_reveal_no_name_and_stay_on_this_server() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = after_an_hour(dir.path());
    let (operator, customer) = (Some(OPERATOR_TOKEN), Some(GROUP_TOKEN));
    for (path, token, expected) in [
        ("/target/vault?range=7d", None, Some("./../login?next=target%2Fvault%3Frange%3D7d")),
        ("/target/none?range=7d", None, Some("./../login?next=target%2Fnone%3Frange%3D7d")),
        ("/site/hub", None, Some("./../login?next=site%2Fhub")),
        ("/site/none", None, Some("./../login?next=site%2Fnone")),
        ("/site/hub", customer, Some("./../")),
        ("/site/none", customer, None),
        ("/target/vault", customer, None),
        ("/target/none", operator, None),
        ("/login?next=target%2Fvault%3Frange%3D7d", operator, Some("./target/vault?range=7d")),
        ("/login?next=https://example.org/", operator, Some("./")),
        ("/login?next=//example.org/", operator, Some("./")),
        ("/login?next=site/../../other", operator, Some("./")),
        ("/login?next=site/a%0D%0ASet-Cookie:x", operator, Some("./")),
    ] {
        let reply = ask_with_token(&web, path, token);
        assert_eq!(location(&reply).as_deref(), expected, "{path}");
        assert_eq!(reply.status, if expected.is_some() { 303 } else { 404 }, "{path}");
    }
}
