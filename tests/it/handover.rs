//! Tests an agent that joins a manager while another one owns its configuration.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use super::support::{Running, Site, files_in, own_loopback, program, run, until};

/// A running manager, whose files have its name.
struct Manager<'a> {
    site: &'a Site,
    name: &'a str,
    address: SocketAddr,
    process: Running,
}

impl<'a> Manager<'a> {
    fn start(site: &'a Site, name: &'a str, args: &[&str]) -> Manager<'a> {
        Manager::start_at(site, name, (own_loopback(), 0).into(), args)
    }

    /// Starts a manager with the one target `of-NAME`, unless it has a fleet file already.
    fn start_at(site: &'a Site, name: &'a str, at: SocketAddr, args: &[&str]) -> Manager<'a> {
        let fleet = site.path(&format!("{name}.json"));
        if !fleet.exists() {
            fs::write(&fleet, fleet_with(site, name, "")).unwrap();
        }
        let mut command = program("tcpmon-manager");
        command.args(["serve", "--name", name, "--listen", &at.to_string()]).args(args);
        command.arg("--config").arg(fleet).arg("--data").arg(site.path(name));
        let mut process = Running::start(&mut command);
        Manager { site, name, address: process.listening(), process }
    }

    fn run(&self, words: &[&str]) -> String {
        let data = self.site.path(self.name);
        run(program("tcpmon-manager").args(words).arg("--data").arg(data)).code(0).stdout.clone()
    }

    /// Invites the agent, and returns the command that joins.
    fn invite(&self) -> Command {
        let output = self.run(&["invite", "pi"]);
        let mut command = program("tcpmon-agent");
        command.args(["join", output.split('\'').nth(1).unwrap()]);
        command.arg("--data").arg(self.site.path("pi"));
        command
    }

    /// Runs the agent with a new invitation, and waits until it has this manager's target.
    fn acquire_agent(&self) -> Running {
        let mut agent = Running::start(&mut self.invite());
        agent.stderr.line(&format!("of manager {} applied: 1 target", self.name));
        agent
    }

    fn add_target(&self) {
        self.run(&["add", &format!("more={}", self.site.ports[1])]);
    }
}

fn fleet_with(site: &Site, name: &str, agents: &str) -> String {
    let target = site.ports[0];
    format!(r#"{{{agents}"defaults":{{"interval":"200ms"}},"targets":["of-{name} {target}"]}}"#)
}

fn agent_status(site: &Site) -> String {
    run(program("tcpmon-agent").args(["--status", "--data"]).arg(site.path("pi"))).stdout
}

fn wait_for_the_end_of_the_handover(site: &Site) {
    until("the handover", || (!site.path("pi/replacement.json").exists()).then_some(()));
}

#[test]
fn a_new_manager_replaces_a_lost_one_and_gets_the_stored_results() {
    let site = Site::new(1);
    let mut old = Manager::start(&site, "old", &[]);
    let agent = old.acquire_agent();
    old.process.kill();
    until("a stored result", || {
        let segments = files_in(&site.path("pi/spool"));
        let text: String = segments.iter().flat_map(fs::read_to_string).collect();
        text.contains("\"ok\":true").then_some(())
    });
    drop(agent);

    let mut new = Manager::start_at(&site, "new", old.address, &[]);
    let mut agent = new.acquire_agent();
    agent.stdout.line("stored here go to the new manager");
    agent.stdout.line("To start empty");
    until("the stored results", || new.run(&["export"]).contains("of-old").then_some(()));
    wait_for_the_end_of_the_handover(&site);
    assert!(!agent_status(&site).contains("manager old"));
    assert!(!new.process.stderr.seen().contains("rejected"));
}

#[test]
fn a_new_manager_with_the_same_targets_can_change_them_later() {
    let site = Site::new(2);
    let mut old = Manager::start(&site, "old", &[]);
    drop(old.acquire_agent());
    old.process.kill();

    fs::write(site.path("new.json"), fleet_with(&site, "old", "")).unwrap();
    let new = Manager::start_at(&site, "new", old.address, &[]);
    let mut agent = Running::start(&mut new.invite());
    agent.stderr.line("manager new connected");
    drop(agent);
    new.add_target();
    site.agent_with("pi", &[]).stderr.line("of manager new applied: 2 targets");
}

#[test]
fn a_manager_in_contact_keeps_the_agent_until_it_revokes_it() {
    let site = Site::new(2);
    let old = Manager::start(&site, "old", &[]);
    drop(old.acquire_agent());
    let new = Manager::start(&site, "new", &[]);
    Running::start(&mut new.invite()).stderr.line("keeps this agent");

    let mut agent = site.agent_with("pi", &[]);
    agent.stderr.line("of manager new rejected");
    old.add_target();
    agent.stderr.line("of manager old applied: 2 targets");
    old.run(&["revoke", "pi"]);
    agent.stderr.line("of manager old applied: 0 targets");
    new.add_target();
    agent.stderr.line("of manager new applied: 2 targets");
    wait_for_the_end_of_the_handover(&site);
    assert!(!agent_status(&site).contains("manager old"));
}

#[test]
fn a_manager_that_is_lost_later_is_only_replaced_by_another_invitation() {
    let site = Site::new(1);
    let old = Manager::start(&site, "old", &[]);
    drop(old.acquire_agent());
    let new = Manager::start(&site, "new", &[]);
    let mut join = new.invite();
    Running::start(&mut join).stderr.line("keeps this agent");
    drop(old);

    site.agent_with("pi", &[]).stderr.line("of manager new rejected");
    Running::start(&mut join).stderr.line("of manager new rejected");
    site.agent_with("pi", &[]).stderr.line("of manager new rejected");
    new.acquire_agent();
}

#[test]
fn take_over_moves_the_agent_away_from_a_manager_in_contact() {
    let site = Site::new(1);
    let old = Manager::start(&site, "old", &[]);
    drop(old.acquire_agent());
    let new = Manager::start(&site, "new", &["--take-over"]);
    let _agent = new.acquire_agent();
    wait_for_the_end_of_the_handover(&site);
    assert!(!agent_status(&site).contains("manager old"));
    until("the end of the link", || old.run(&["status"]).contains("no contact").then_some(()));
}

#[test]
fn a_manager_with_a_key_file_keeps_an_agent_that_joins_a_second_one() {
    let site = Site::new(1);
    site.keygen(&[]).code(0);
    site.keygen(&["--agent", "pi"]).code(0);
    let agents = r#""agents":[{"name":"pi","dials_in":true,"key_file":"master.key"}],"#;
    fs::write(site.path("old.json"), fleet_with(&site, "old", agents)).unwrap();
    let old = Manager::start(&site, "old", &[]);
    let key = site.path("pi.key");
    let args = ["--manager", &old.address.to_string(), "--key-file", key.to_str().unwrap()];
    site.agent_with("pi", &args).stderr.line("of manager old applied");

    let new = Manager::start(&site, "new", &[]);
    run(new.invite().arg("--no-run")).code(0);
    let mut agent = site.agent_with("pi", &args);
    agent.stderr.line("keeps this agent");
    agent.stderr.line("of manager new rejected");
    wait_for_the_end_of_the_handover(&site);
    assert!(agent_status(&site).contains("manager old: connected"));
}
