//! Tests isolation between sites under one manager: a query for one site reveals nothing about
//! another.

use std::fs;
use std::net::SocketAddr;

use super::support::{Sink, Site, own_loopback, program, run, until};

#[test]
fn an_invited_agent_alone_probes_what_is_added_to_its_group() {
    let site = Site::new(1);
    fs::write(site.path("fleet.json"), r#"{"targets":[]}"#).unwrap();
    let mut manager = site.serve(&["--listen", "127.0.0.1:0"]);
    manager.stderr.line("monitoring");
    for (agent, group) in [("pi", "c3"), ("spare", "c3"), ("pi", "c3"), ("box", "c7")] {
        let mut invite = program("tcpmon-manager");
        invite.args(["invite", agent, "--group", group, "--data"]).arg(site.path("manager"));
        run(&mut invite).code(0);
    }
    site.reading(&["add", &format!("nas={}", site.ports[0]), "--group", "c3"]);
    let fleet = fs::read_to_string(site.path("fleet.json")).unwrap();
    let fleet: String = fleet.split_whitespace().collect();
    let groups =
        r#""groups":[{"name":"c3","agents":["pi","spare"]},{"name":"c7","agents":["box"]}]"#;
    assert!(fleet.contains(groups), "{fleet}");
    let status = site.reading(&["status", "group:c3"]);
    assert!(
        status.contains("spare") && !status.contains("box") && !status.contains("local"),
        "{status}"
    );
}

#[test]
fn status_and_export_of_a_group_name_no_other_agent() {
    let site = Site::new(1);
    let sink =
        Sink::start(SocketAddr::from((own_loopback(), 0)), Some("204 No Content"), usize::MAX);
    let [(_c3, c3), (_c7, c7)] = ["c3", "c7"].map(|name| site.agent(name, "127.0.0.1:0"));
    let (port, url) = (site.ports[0], sink.addr);
    let fleet = format!(
        r#"{{"agents":[{{"name":"c3","address":"{c3}"}},{{"name":"c7","address":"{c7}"}}],
        "defaults":{{"interval":"200ms"}}, "groups":[{{"name":"c3","agents":["c3"]}},{{"name":"c7","agents":["c7"]}}],
        "targets":[{{"name":"c3-nas","address":"{port}","group":"c3"}},
                   {{"name":"shop","address":"{port}","group":"c7","agents":["c3","c7"]}}],
        "export":[{{"name":"vm","influx":"http://{url}/write","targets":["group:c7"]}}]}}"#
    );
    fs::write(site.path("fleet.json"), fleet).unwrap();
    let _manager = site.serve(&[]);
    site.grows("c3", 4);
    let mut got = String::new();
    until("some seconds of results", || {
        got.extend(sink.deliveries.try_iter());
        (got.matches("agent=c7,target=shop").count() > 20).then_some(())
    });
    assert!(!got.contains("=c3"), "{got}");
    let status = site.reading(&["status", "group:c7"]);
    assert!(status.contains("shop") && !status.contains("c3"), "{status}");
}
