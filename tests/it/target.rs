//! Tests the results of an agent whose machine is replaced.

use super::support::Site;

#[test]
fn the_report_counts_outages_from_every_machine_of_an_agent() {
    let mut site = Site::new(1);
    let (mut first, at) = site.agent("attic", "127.0.0.1:0");
    let agents = [format!(r#"{{"name":"attic","address":"{at}"}}"#)];
    site.fleet_of(&agents, r#""interval":"200ms","down_after":2"#, 1);
    let mut manager = site.serve(&[]);
    let mut outage = |site: &mut Site| {
        site.grows("attic", 5);
        site.server.kill();
        manager.stderr.line("t0 down from attic");
        site.server_again();
        manager.stderr.line("t0 up from attic");
    };
    outage(&mut site);
    first.kill();
    let listen = at.to_string();
    let args = ["--listen", &listen, "--name", "attic"];
    let mut second = site.agent_with("another", &args);
    second.listening();
    outage(&mut site);
    second.kill();
    let mut first = site.agent_with("attic", &args);
    first.listening();
    outage(&mut site);
    let report = site.reading(&["report", "--json"]);
    assert!(report.contains("\"outages\":3,"), "{report}");
}
