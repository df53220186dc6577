//! `tcpmon-manager invite` and `revoke`: let an agent join, and end what it may do. The running
//! manager makes and removes the keys; the command changes the fleet file, as its user may write it.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use crate::cli::{self, Args, Fail, Program};
use crate::config::{BUILT_IN, Contact, Fleet, FleetAgent, KeyRule};
use crate::error::{Error, Result};
use crate::files::Deed;
use crate::invitation::Invitation;
use crate::manager::command::args::{self, DATA, fleet_path};
use crate::manager::command::{control, live::AskManager};
use crate::manager::core::Core;
use crate::manager::fleet_file;
use crate::manager::store::invitations;
use crate::model::Name;
use crate::net::listen;
use crate::units::{Host, HostPort};

pub const INVITE: Program = Program {
    name: "tcpmon-manager invite",
    about: "Adds an agent to the fleet file, and prints the command that lets it join.",
    usage: &["tcpmon-manager invite NAME [--group NAME] [--public-address HOST:PORT] [--data DIR]"],
    opts: &[
        "--group NAME  the site that it stands at: it alone probes the targets of this group",
        "--public-address HOST:PORT  where agents reach this manager (default: the address of \
         this host, and the port of --listen)",
        DATA,
    ],
    more: "The manager has to run and listen for agents. The command works once, within a day; after that, invite the agent again.\nFor a NAME that is there, it lets another machine take its place. Targets and history stay.",
    free_max: 1,
};

pub const REVOKE: Program = Program {
    name: "tcpmon-manager revoke",
    about: "Deletes the key of an agent, and removes the agent from the fleet file.",
    usage: &["tcpmon-manager revoke NAME [--data DIR]"],
    opts: &[DATA],
    more: "If only this agent probes some targets, it stays in the file without a key, and nobody else probes them.",
    free_max: 1,
};

pub fn invite(args: &Args) -> Result<String, Fail> {
    let name = name(args)?;
    let address = args.parsed("--public-address", str::parse::<HostPort>)?;
    let address = address.map(|address| address.to_string());
    let (group, data) = (args.parsed("--group", str::parse::<Name>)?, args::data(args)?);
    let ask = |words: &[&str]| control::must_ask(&data, words);
    let mut request = vec![control::INVITE, name.as_str()];
    request.extend(address.as_deref());
    let line = ask(&request)?;
    Ok(join(&ask, &fleet_path(args)?, &name, group.as_ref(), &line)?)
}

/// Adds an agent that is invited to the fleet file. Returns the command that lets it join.
pub fn join(
    ask: &AskManager,
    path: &Path,
    name: &Name,
    group: Option<&Name>,
    line: &str,
) -> Result<String> {
    fleet_file::change(path, KeyRule::Waived, |fleet| {
        match fleet.agents.iter_mut().find(|agent| agent.name == *name) {
            Some(agent) => agent.joins(),
            None => fleet.agents.push(FleetAgent::new(name.clone(), Contact::DialsIn)),
        }
        group.into_iter().for_each(|group| fleet.add_to_group(name, group));
        Ok(())
    })?;
    ask(&[control::LOAD])?;
    let is_read = std::io::IsTerminal::is_terminal(&std::io::stdout());
    let more = format!("\nRun this on {name}. It works once, within a day.\n");
    Ok(format!("tcpmon-agent join '{line}'\n{}", if is_read { &more } else { "" }))
}

/// Deletes an agent's keys while no manager runs.
pub const DELETE_KEYS: Deed = Deed("@delete-keys", |data, name| {
    let name = String::from_utf8_lossy(name).parse::<Name>()?;
    invitations::revoke(data, &name).map(|()| None)
});

/// `revoke`, with its arguments. It needs no running manager.
pub fn revoke(args: &Args) -> Result<String, Fail> {
    let name = name(args)?;
    let data = args::data(args)?;
    let path = fleet_path(args)?;
    let read = fleet_file::read(&path);
    // The manager's own agent has no key.
    if let Some(fleet) = read.as_ref().ok().filter(|_| name.as_str() == BUILT_IN) {
        fleet.clone().remove_agent(&name).map_err(Error::new)?;
    }
    if control::ask(&data, &[control::REVOKE, name.as_str()])?.is_none() {
        DELETE_KEYS.on(&data, name.as_str().as_bytes())?;
    }
    if let Err(error) = read {
        return Err(Fail::Failed(Error::new(format!(
            "the key of {name} no longer works, but it is still in the fleet file, which has errors:\n{error}"
        ))));
    }
    let done = fleet_file::change(&path, KeyRule::Waived, |fleet| end(fleet, &name, &path))?;
    control::ask(&data, &[control::LOAD])?;
    Ok(done)
}

/// Removes an agent whose key has ended. If it is the only one of some targets, it stays for another machine, so that
/// nobody else probes them.
fn end(fleet: &mut Fleet, name: &Name, path: &Path) -> Result<String> {
    let path = path.display();
    let why = match fleet.remove_agent(name) {
        Ok(true) => return Ok(format!("{name} was removed, and its key no longer works\n")),
        Ok(false) => return Err(Error::new(format!("no agent of {path} is named {name}"))),
        Err(why) => why,
    };
    fleet.agents.iter_mut().filter(|agent| agent.name == *name).for_each(FleetAgent::joins);
    let why = why.split(": ").next().unwrap_or_default();
    Ok(format!(
        "the key of {name} no longer works\n{why}, so it stays in {path}: invite it again for another machine\n"
    ))
}

fn name(args: &Args) -> Result<Name, Fail> {
    let name = args.free().first().ok_or_else(|| Fail::Usage("NAME is missing".into()))?;
    name.parse().map_err(|expected: String| Fail::Usage(cli::wrong("NAME", &expected, name)))
}

/// The running manager's answer to `invite`: the line that the agent needs. An invitation that was
/// not used is replaced, and so is the machine of an agent that has joined before.
pub fn invited(core: &Arc<Core>, agent: &str, address: Option<&str>) -> Result<String> {
    let agent: Name = agent.parse()?;
    if core.options.key_rule == KeyRule::Waived {
        return Err(Error::new("this manager runs with --insecure: agents have no keys"));
    }
    let known = core.link_named(&agent);
    if known.as_ref().is_some_and(|link| link.contact == Contact::BuiltIn) {
        return Err(Error::new(format!("there is an agent {agent} already: choose another name")));
    }
    let listens_on = core.listens_on.get().copied();
    let manager = public_address(listens_on, address, listen::own_address)?;
    let key = core.change_keys(|| invitations::invite(core.data(), &agent, known.is_some()))?;
    Ok(Invitation { manager, agent, key }.line())
}

/// Where others reach a manager that listens on this address, unless somebody `said` it. `own` finds
/// the host's own one.
fn public_address(
    listens_on: Option<SocketAddr>,
    said: Option<&str>,
    own: impl Fn(IpAddr) -> Result<IpAddr>,
) -> Result<HostPort> {
    let none = "this manager does not listen for agents: start it with --listen 0.0.0.0:65434";
    let bound = listens_on.ok_or_else(|| Error::new(none))?;
    if let Some(address) = said {
        return Ok(address.parse()?);
    }
    let unknown = |error| Error::new(format!("{error}; give --public-address HOST:PORT"));
    let ip =
        if bound.ip().is_unspecified() { own(bound.ip()).map_err(unknown)? } else { bound.ip() };
    Ok(HostPort { host: Host::Ip(ip), port: bound.port() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::simulated as time;
    use crate::files;
    use crate::manager::shared::ManagerOptions;

    #[test]
    fn an_agent_of_the_fleet_stays_in_force_while_another_machine_is_invited() {
        let _time = time::start(1);
        let dir = tempfile::tempdir().unwrap();
        let core = Core::assemble(ManagerOptions::of_test(dir.path()), None).unwrap();
        let path = dir.path().join("fleet.json");
        let text = r#"{"agents":[{"name":"attic","dials_in":true},{"name":"roof","address":"127.0.0.1:1"}]}"#;
        files::replace(&path, text.as_bytes()).unwrap();
        core.load(&path).unwrap();
        core.listens_on.get_or_init(|| "127.0.0.1:1".parse().unwrap());
        let invited = |name| invited(&core, name, Some("h:1")).is_ok();
        assert_eq!(["attic", "attic", "roof", "cellar"].map(invited), [true; 4]);
        assert_eq!((core.fleet().invited.len(), core.fleet().agents.len()), (0, 2));
    }

    #[test]
    fn an_invitation_finds_the_manager_address_or_asks_for_it() {
        let unreachable = || Err(Error::new("find this host's address: network is unreachable"));
        for (listens_on, own, expected) in [
            (None, Ok("10.0.0.7"), "start it with --listen 0.0.0.0:65434"),
            (Some("10.0.0.9:5"), unreachable(), "10.0.0.9:5"),
            (Some("0.0.0.0:5"), Ok("10.0.0.7"), "10.0.0.7:5"),
            (Some("0.0.0.0:5"), unreachable(), "unreachable; give --public-address HOST:PORT"),
        ] {
            let own = |_| {
                own.as_ref().map(|ip| ip.parse().unwrap()).map_err(|e| Error::new(e.to_string()))
            };
            let found = public_address(listens_on.map(|at| at.parse().unwrap()), None, own);
            let text = found.map_or_else(|error| error.to_string(), |address| address.to_string());
            assert!(text.ends_with(expected), "{text}");
        }
    }
}
