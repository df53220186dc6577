//! Compares the commonest messages with `tests/data/alerts/commonest.txt`, which `TCPMON_BLESS=1` rewrites.

use std::path::Path;

use super::transcripts::Estate;

const HOME: &str = r#"{"local":true,"defaults":{"interval":"10s","slow":"200ms"},
    "targets":[{"name":"nas","address":"10.1.0.7:445"},{"name":"backup","heartbeat":"1d"},
               {"name":"blog","address":"203.0.113.10:443","tls":true},
               {"name":"mail","address":"198.19.0.10:25"}],
    "alerts":[{"name":"phone","run":["a"]}]}"#;
const TWO_HOUSES: &str = r#"{"local":true,"defaults":{"interval":"10s"},
    "agents":[{"name":"mum-pi","dials_in":true,"main_line":["198.51.100.0/24"]}],
    "groups":[{"name":"home","agents":["local"],"title":"Home"},
              {"name":"mum","agents":["mum-pi"],"title":"Mum"}],
    "targets":[{"name":"camera","address":"10.2.0.7:80","group":"mum"},
               {"name":"printer","address":"10.2.0.8:80","group":"mum"},
               {"name":"mail","address":"198.19.0.10:25","agents":["local","mum-pi"]}],
    "alerts":[{"name":"phone","run":["a"]}]}"#;

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_commonest_messages_lead_with_what_happened_and_where() {
    let mut listing = String::new();
    let mut subjects = Vec::new();
    for (fleet, script) in [
        (HOME, "nas down 100-210"),
        (HOME, "backup failed 100-300"),
        (HOME, "blog slow 100-400"),
        (HOME, "blog expiring 0-100"),
        (HOME, "local cut 100-400"),
        (HOME, "local lan 100-220"),
        (TWO_HOUSES, "local congested 100-900, end 2700"),
        (TWO_HOUSES, "camera down 100-300, printer down 100-300"),
        (TWO_HOUSES, "mum-pi unlinked 100-218"),
        (TWO_HOUSES, "mum-pi off 100-278"),
        (TWO_HOUSES, "mum-pi cut 100-160, mum-pi cut 300-360, end 2200"),
        (TWO_HOUSES, "mum-pi lossy-lan 100-400, end 700"),
        (TWO_HOUSES, "mum-pi backup 100-400"),
    ] {
        listing += &format!("=== {script}\n");
        for message in Estate::play(fleet, script).messages {
            if !subjects.contains(&message.subject()) {
                let text = message.text().replace('\n', "\n    ");
                listing += &format!("{}\n    {text}\n", message.subject());
                subjects.push(message.subject());
            }
        }
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/alerts/commonest.txt");
    if std::env::var_os("TCPMON_BLESS").is_some() {
        std::fs::write(&path, &listing).unwrap();
    }
    assert_eq!(listing, std::fs::read_to_string(path).unwrap());
    assert_eq!(subjects.len(), 25);
}

#[test]
fn a_subject_names_the_site_only_if_there_are_several() {
    let titled =
        HOME.replacen('{', r#"{"groups":[{"name":"home","agents":["local"],"title":"Home"}],"#, 1);
    for (fleet, expected) in [
        (titled, "Internet is down"),
        (TWO_HOUSES.to_string(), "Internet at Home is down"),
        (TWO_HOUSES.replace("Home", "Flat; top floor"), "Internet at Flat, top floor is down"),
    ] {
        assert_eq!(Estate::play(&fleet, "local cut 100-200").messages[0].subject(), expected);
    }
}
