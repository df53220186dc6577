//! Tests the programs with the variables of the container images. The `containers` suite tests the
//! images themselves.

use std::fs;
use std::process::Command;

use tcpmon::testing::Invitation;

use super::support::{Running, Site, program, run, until};

fn contained(site: &Site, role: &str, host: &str) -> Command {
    let mut command = program(&format!("tcpmon-{role}"));
    command.env("TCPMON_HOST", host).env("STATE_DIRECTORY", site.path(role));
    command
}

fn serve(site: &Site, listen: &str) -> Running {
    let fleet = site.path("fleet.json");
    if !fleet.exists() {
        fs::write(&fleet, "{}").unwrap();
    }
    let mut command = contained(site, "manager", "");
    let mut manager =
        Running::start(command.args(["serve", "--listen", listen, "--config"]).arg(fleet));
    manager.stderr.line("monitoring ");
    manager
}

fn invitation_in(output: &str) -> &str {
    output.split('\'').nth(1).unwrap()
}

#[test]
fn invite_warns_only_while_the_hosts_address_is_unknown() {
    let site = Site::new(1);
    let _manager = serve(&site, "127.0.0.1:0");
    let invite =
        |host, args: &[&str]| run(contained(&site, "manager", host).arg("invite").args(args));
    let unknown = invite("", &["attic"]);
    unknown.code(0).stderr_has("TCPMON_HOST=");
    assert_eq!(unknown.stdout.lines().count(), 1);
    assert_eq!(invite("", &["attic", "--public-address", "home.example:1"]).stderr, "");
    invite("http://nas.lan", &["attic"]).code(1).stderr_has("TCPMON_HOST: expected");
    assert_eq!(invite("nas.lan", &["attic"]).stderr, "");
    assert_eq!(invite("", &["attic"]).stderr, "");
}

#[test]
fn up_sets_up_the_running_manager_and_the_hosts_address_outlives_it() {
    let site = Site::new(1);
    let manager = serve(&site, "0.0.0.0:0");
    let up = |host, args: &[&str]| run(contained(&site, "manager", host).arg("up").args(args));
    up("", &["--share"]).code(1).stderr_has("TCPMON_HOST=");
    let output = up("192.168.1.5", &["job=heartbeat:1d"]);
    output.code(0).stdout_has("  tcpmon-manager status  ");
    assert!(!output.stdout.contains("this container"), "{}", output.stdout);
    up("", &["app=localhost:1"]).code(0).stdout_has("localhost is this container");
    drop(manager);

    let _manager = serve(&site, "0.0.0.0:0");
    run(contained(&site, "manager", "").arg("status")).stdout_has("heartbeat:1d");
    let output = run(contained(&site, "manager", "").args(["invite", "attic"])).stdout;
    let invitation: Invitation = invitation_in(&output).parse().unwrap();
    assert_eq!(invitation.manager.host.to_string(), "192.168.1.5");
}

#[test]
fn an_agent_uses_each_invitation_in_its_environment_once() {
    let site = Site::new(1);
    let mut manager = serve(&site, "127.0.0.1:0");
    let invite = || run(contained(&site, "manager", "").args(["invite", "attic"])).stdout;
    let start = |invitation: &str| {
        let mut command = contained(&site, "agent", "");
        let agent = Running::start(command.env("TCPMON_INVITATION", invitation));
        let status = || run(contained(&site, "agent", "").arg("--status")).stdout;
        until("the agent", || (!status().is_empty()).then_some(()));
        (agent, fs::read(site.path("agent/manager.key")).unwrap())
    };
    let first = invite();
    let (agent, key) = start(invitation_in(&first));
    manager.stderr.line("agent attic connected");
    drop(agent);

    let second = invite();
    assert_eq!(start(invitation_in(&first)).1, key);
    let new_key = start(invitation_in(&second)).1;
    assert_ne!(new_key, key);
    assert_eq!(start(invitation_in(&first)).1, new_key);
    drop(manager);
    for invitation in [invitation_in(&first), invitation_in(&second), "tcpmon:cut-off", ""] {
        assert_eq!(start(invitation).1, new_key);
    }
}
