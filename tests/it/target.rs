//! Tests the results of an agent whose machine is replaced.

use super::support::Site;

#[test]
fn the_report_counts_outages_from_every_machine_of_an_agent() {
    let mut site = Site::new(1);
    let (mut first, at) = site.restartable_agent("attic");
    let agents = [format!(r#"{{"name":"attic","address":"{at}"}}"#)];
    site.fleet_of(&agents, r#""interval":"200ms","down_after":2"#, 1);
    let mut manager = site.serve(&[]);
    let mut outage = |site: &mut Site| {
        site.grows("attic", 5);
        site.server.kill();
        manager.stderr.line("t0 down from attic");
        site.server_again();
        manager.stderr.line("t0 up from attic");
        // The log is ahead of the history, and this machine's agent is about to be killed.
        site.grows("attic", 2);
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
    site.reading_until(&["report", "--json"], "\"outages\":3,");
}
