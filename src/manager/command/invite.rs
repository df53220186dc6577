//! `tcpmon-manager invite` and `revoke`: grant and withdraw an agent's access.
//!
//! The running manager creates and deletes the keys. The command edits the fleet file itself,
//! because the manager's user may not have permission to write it.

use std::io::{self, IsTerminal, Write};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use crate::base::error::{Error, Result};
use crate::base::text::list_if_any;
use crate::base::units::{AddressScope, Host, HostPort};
use crate::base::{hint, json};
use crate::fleet::{BUILT_IN, Contact, Fleet, FleetAgent, KeyRule};
use crate::manager::command::args::{self, CONFIG_IN_USE, DATA, fleet_path};
use crate::manager::command::control_client;
use crate::manager::command::editor::{FleetEditor, JSON};
use crate::manager::fleet_file;
use crate::manager::runtime::Core;
use crate::manager::store::invitations;
use crate::model::Name;
use crate::model::invitation::Invitation;
use crate::model::maintenance::AGENT;
use crate::net::listen;
use crate::sys::cli::{self, Args, EarlyExit, Program};
use crate::sys::files::{self, FileOperation};
use crate::sys::{clock, container, terminal};

/// What stands for the invitation in a command.
const PLACEHOLDER: &str = "INVITATION";
/// Maximum number of targets that a message lists by name.
const NAMED_MAX: usize = 10;

pub const INVITE: Program = Program {
    name: "tcpmon-manager invite",
    about: "Adds an agent to the fleet file, and prints the command that lets it join.",
    usage: &[
        "tcpmon-manager invite NAME [--group NAME] [--public-address HOST:PORT] [--json] [--config FILE] [--data DIR]",
    ],
    opts: &[
        "--group NAME  the agent's site; only the site's agents probe the targets in this group",
        "--public-address HOST:PORT  where agents reach this manager (default: the one last given \
         for NAME, or else the address of this host and the port of --listen)",
        "--json  print the invitation and the command as a JSON document",
        CONFIG_IN_USE,
        DATA,
    ],
    more: "The manager must be running and listening for agents. The printed command works once \
           and expires after a day; after that, invite the agent again.\n\
           Inviting an existing NAME lets another machine replace that agent, keeping its targets \
           and history.",
    positionals_max: 1,
};

pub const REVOKE: Program = Program {
    name: "tcpmon-manager revoke",
    about: "Revokes an agent's key for good, and removes the agent from the fleet file.",
    usage: &["tcpmon-manager revoke NAME [--json] [--data DIR]"],
    opts: &[JSON, DATA],
    more: "If a target or group names only this agent, it stays in the file without a key. \
           Private addresses that only this agent reached are tried again by the others.",
    positionals_max: 1,
};

pub fn invite(args: &Args) -> Result<String, EarlyExit> {
    let name = agent_name(args)?;
    let address = args.parsed("--public-address", str::parse::<HostPort>)?;
    let address = address.map(|address| address.to_string());
    let group = args.parsed("--group", str::parse::<Name>)?;
    let data = args::data_dir(args)?;

    if let Some(running) = args::running_fleet_path(args).filter(|_| args.flag("--config"))
        && FleetEditor::open(args)?.ask.is_none()
    {
        let running = running.display();
        return Err(Error::new(format!(
            "the running manager uses {running} instead; to reach another manager, add --data DIR"
        ))
        .into());
    }

    container::remember_host()?;
    let mut request = vec![control_client::INVITE, name.as_str()];
    request.extend(address.as_deref());
    let invitation = control_client::send_request_or_fail(&data, &request)?;
    add_invited_agent(&data, &fleet_path(args)?, &name, group.as_ref())?;
    if let Some(warning) = container::unknown_host_warning().filter(|_| address.is_none()) {
        let _ = writeln!(io::stderr(), "{warning}\nthen invite {name} again");
    }
    if let Some(warning) = check_listener(&data, &invitation) {
        terminal::print_on_stderr(&warning);
    }
    if !args.flag("--json") {
        return Ok(describe_joining(&name, &invitation));
    }
    Ok(json::document(|o| {
        // A new invitation is a change even if the fleet file has the agent already.
        o.field("changed", &true)
            .field("agent", &name)
            .str("invitation", &invitation)
            .str("command", &join_command(&invitation))
            .field("expires", &clock::wall().after(invitations::VALID_FOR));
    }))
}

/// Returns the [`ip_version_warning`] for an invitation of the running manager.
fn check_listener(data: &Path, invitation: &str) -> Option<String> {
    let Invitation { manager, .. } = invitation.parse().ok()?;
    let invited_to = manager.literal()?.ip();
    let bound = control_client::send_request(data, &[control_client::LISTEN_ADDRESS]).ok()??;
    ip_version_warning(bound.parse().ok()?, invited_to)
}

/// Returns a warning if a listener at `bound` lacks the IP version of `invited_to`. That is no error,
/// because a proxy may translate between the two.
fn ip_version_warning(bound: SocketAddr, invited_to: IpAddr) -> Option<String> {
    let (version, any) = match (invited_to.to_canonical(), bound.ip().to_canonical()) {
        (IpAddr::V6(_), IpAddr::V4(_)) => ("IPv6", "[::]"),
        (IpAddr::V4(_), IpAddr::V6(ip)) if !ip.is_unspecified() => ("IPv4", "0.0.0.0"),
        _ => return None,
    };
    let address = hint::quote(&format!("{any}:{}", bound.port()));
    Some(format!(
        "warning: the invitation has an {version} address, but the manager listens only on {bound}; \
         restart it with --listen {address} (with make: LISTEN={address})"
    ))
}

fn join_command(invitation: &str) -> String {
    format!("tcpmon-agent join '{invitation}'")
}

/// Adds an invited agent to the fleet file, and has the manager load it.
fn add_invited_agent(data: &Path, path: &Path, name: &Name, group: Option<&Name>) -> Result<()> {
    let (warnings, _) = fleet_file::change(path, Some(data), KeyRule::Waived, |fleet| {
        let mut warnings = Vec::from_iter(group.and_then(|group| fleet.new_group_warning(group)));
        if let Some(group) = group.filter(|group| fleet.site_group(group).is_none()) {
            warnings.extend(prepare_first_agent(fleet, name, group));
        }
        match fleet.agents.iter_mut().find(|agent| agent.name == *name) {
            Some(agent) => agent.use_join_key(),
            None => fleet.agents.push(FleetAgent::new(name.clone(), Contact::DialsIn)),
        }
        if let Some(group) = group {
            fleet.add_to_group(name, group);
        }
        Ok(warnings)
    })?;
    control_client::send_request_or_fail(data, &[control_client::LOAD])?;
    for warning in warnings {
        // Scripts run the standard output as a command.
        let _ = writeln!(io::stderr(), "{warning}");
    }
    Ok(())
}

/// Keeps the heartbeats of `group` at the manager, because their URLs would stop working if its first
/// `agent` took them over. Returns lines that say what happens to the group's targets.
fn prepare_first_agent(fleet: &mut Fleet, agent: &Name, group: &Name) -> Vec<String> {
    let is_new = !fleet.lists_agent(agent);
    let mut heartbeats = Vec::new();
    let mut others = Vec::new();
    let members = fleet.targets.iter_mut().filter(|target| target.group.as_ref() == Some(group));
    for target in members.filter(|target| target.agents.is_none()) {
        if target.kind.is_heartbeat() {
            target.agents = target.probers().map(<[Name]>::to_vec);
            heartbeats.push(&target.name);
        } else if is_new && !target.paused {
            others.push(&target.name);
        }
    }

    let mut lines = Vec::new();
    if let Some(names) = list_if_any(others, NAMED_MAX) {
        let command = hint::manager(&format!("set NAME agents={BUILT_IN}"));
        lines.push(format!(
            "{names}: not measured until {agent} has joined; to probe one from the manager instead, \
             run: {command}"
        ));
    }
    if let Some(names) = list_if_any(heartbeats, NAMED_MAX) {
        let command = hint::manager("set NAME agents=");
        lines.push(format!(
            "{names}: the check-ins stay with the manager; for a new URL at {agent}, run: {command}"
        ));
    }
    lines
}

/// Returns the command to run on the invited agent's host, with instructions on a terminal.
fn describe_joining(name: &Name, invitation: &str) -> String {
    let join = join_command(invitation);
    if !io::stdout().is_terminal() {
        return join + "\n";
    }
    let hint = public_address_hint(invitation).unwrap_or_default();
    // The invitation is long, so only the likeliest command has it.
    let as_service = |invitation: &str| format!("sudo tcpmon-agent up '{invitation}'");
    let mut text = if container::is_inside() {
        let command = container::agent_command(invitation);
        let other = as_service(PLACEHOLDER);
        format!(
            "To run {name} in a container, run this there:\n\n{command}\n\n\
             Or put the part in quotes into one of these:\n  \
             where tcpmon is installed:  {other}\n"
        )
    } else {
        let command = as_service(invitation);
        format!(
            "If tcpmon is installed on {name}, run this there:\n\n{command}\n\n\
             Or put the part in quotes into one of these:\n"
        )
    };
    for (situation, command) in [
        ("in a terminal there:", format!("make run-agent JOIN='{PLACEHOLDER}'")),
        ("the same, without make:", join_command(PLACEHOLDER)),
        ("to install it over ssh:", format!("make agent HOST=USER@ADDRESS JOIN='{PLACEHOLDER}'")),
        ("from an unpacked archive:", format!("sudo ./install.sh agent '{PLACEHOLDER}'")),
    ] {
        text += &format!("  {situation:27} {command}\n");
    }
    format!("{text}\nThe invitation works once, within a day.\n{hint}")
}

/// Returns a hint for the user if the manager's address in the invitation is unreachable from other
/// networks.
fn public_address_hint(invitation: &str) -> Option<String> {
    let Invitation { manager, agent, .. } = invitation.parse().ok()?;
    let ip = manager.literal()?.ip();
    if AddressScope::is_public(ip) {
        return None;
    }
    Some(format!(
        "It connects to {manager}, which works only inside this network.\n\
         If {agent} is elsewhere, forward a port to this host, and invite it with\n\
         --public-address HOST:PORT.\n"
    ))
}

/// Revokes an agent's keys while no manager is running. This runs as the user who owns the data
/// directory. The input is the agent's name, and on a second line the path of the fleet file.
pub const DELETE_KEYS: FileOperation = FileOperation("@delete-keys", |data, input| {
    let input = String::from_utf8_lossy(input);
    let (name, path) = input.split_once('\n').unwrap_or((&input, ""));
    let name = name.parse::<Name>()?;
    // If the file has errors, the last version that a manager loaded has the agent's key.
    let loaded = fleet_file::load_copy(data, path.as_ref(), KeyRule::Waived, clock::wall());
    let mut keys = Vec::new();
    for fleet in loaded.into_iter().chain(fleet_file::read(path.as_ref())) {
        let Some(agent) = fleet.agent(&name) else { continue };
        if let Ok(Some(file)) = invitations::open_keys(data, &fleet, agent) {
            keys.extend(file.reread().0);
        }
    }
    invitations::revoke(data, &name)?;
    invitations::record_revoked(data, &name, &keys).map(|()| None)
});

/// Locks out a revoked agent by storing a random key for it that nobody knows. That also keeps the
/// manager from falling back to the default key file. It runs as the user who owns
/// the data directory.
pub(super) const LOCK_OUT: FileOperation = FileOperation("@lock-out", |data, name| {
    let name = String::from_utf8_lossy(name).parse::<Name>()?;
    invitations::lock_out(data, &name)?;
    // List the random key too, so that the agent is shown as revoked.
    let keys = files::read_keys(&invitations::key_file(data, &name))?;
    invitations::record_revoked(data, &name, &keys).map(|()| None)
});

/// Handles `revoke` in the running manager.
pub(super) fn handle_revoke(core: &Arc<Core>, agent: &Name) -> Result<()> {
    let Some(link) = core.link_named(agent) else {
        return invitations::revoke(core.data(), agent);
    };
    let keys = link.current_keys().unwrap_or_default();
    link.leave();
    invitations::revoke(core.data(), agent)?;
    invitations::record_revoked(core.data(), agent, &keys)?;
    // If the fleet file has errors, the agent stays in the fleet, and must be shown as revoked.
    if core.reload_now().is_err() {
        link.check_key();
    }
    Ok(())
}

/// Runs the `revoke` command, which works even if no manager is running or the fleet file is
/// invalid.
pub fn revoke(args: &Args) -> Result<String, EarlyExit> {
    let name = agent_name(args)?;
    let data = args::data_dir(args)?;
    let path = fleet_path(args)?;
    let fleet = fleet_file::read(&path);
    // The built-in agent has no key, so revoking it just removes it from the fleet. Try that on a
    // copy of the fleet first, so that any error is reported before anything has changed.
    if let (BUILT_IN, Ok(fleet)) = (name.as_str(), &fleet) {
        fleet.clone().remove_agent(&name).map_err(Error::new)?;
    }

    if control_client::send_request(&data, &[control_client::REVOKE, name.as_str()])?.is_none() {
        let path = fleet_file::absolute_path(&path);
        DELETE_KEYS.run(&data, format!("{name}\n{}", path.display()).as_bytes())?;
    }
    if let Err(error) = fleet {
        // The fleet file has errors, so the agent can't be removed from it. Give the agent a key
        // that nobody knows, so that it can't fall back to the fleet's default key file.
        LOCK_OUT.run(&data, name.as_str().as_bytes())?;
        return Err(EarlyExit::Failed(Error::new(format!(
            "the key of {name} no longer works, but it is still in the fleet file, which has \
             errors:\n{error}"
        ))));
    }

    // An older fleet file could let the agent in again.
    fleet_file::discard_previous(&data)?;
    let ((message, stays), _) = fleet_file::change(&path, Some(&data), KeyRule::Waived, |fleet| {
        let message = remove_revoked(fleet, &name, &path)?;
        // If the agent stays in the fleet, give it a random key that nobody knows. It would
        // otherwise fall back to the default key file, which may hold the very key that is being
        // revoked.
        let stays = fleet.agent(&name).is_some();
        if stays && fleet.defaults.key_file.is_some() {
            LOCK_OUT.run(&data, name.as_str().as_bytes())?;
        }
        Ok((message, stays))
    })?;
    let is_applied = control_client::send_request(&data, &[control_client::LOAD])?.is_some();
    if !args.flag("--json") {
        return Ok(message);
    }
    Ok(json::document(|o| {
        o.field("changed", &true)
            .str("file", &path.to_string_lossy())
            .field("applied", &is_applied)
            .field("agent", &name)
            .field("removed", &!stays);
    }))
}

/// Removes a revoked agent from the fleet, and returns the message for the user.
///
/// If the agent is the only one assigned to some target, the agent stays in the fleet as a
/// placeholder for a replacement machine. Removing it would leave that target with no assigned
/// agents, which would make every agent probe it.
fn remove_revoked(fleet: &mut Fleet, name: &Name, path: &Path) -> Result<String> {
    let path = path.display();
    let Some((reason, _)) = fleet.need_for(name) else {
        if !fleet.remove_agent(name)? {
            return Err(Error::new(format!("{path} has no agent named {name}")));
        }
        return Ok(format!("{name} was removed, and its key no longer works\n"));
    };
    if let Some(agent) = fleet.agents.iter_mut().find(|agent| agent.name == *name) {
        agent.use_join_key();
    }
    Ok(format!(
        "the key of {name} no longer works\n\
         {reason}, so it stays in {path}: invite it again to replace the machine\n"
    ))
}

pub(super) fn agent_name(args: &Args) -> Result<Name, EarlyExit> {
    let name =
        args.positionals().first().ok_or_else(|| EarlyExit::Usage("NAME is missing".into()))?;
    name.trim_prefix(AGENT).parse().map_err(|expected: String| {
        EarlyExit::Usage(cli::invalid_value_error("NAME", &expected, name))
    })
}

/// Handles `invite` in the running manager, and returns the invitation as a line of text.
///
/// The invitation supersedes any unused one for this agent. If the agent has joined before, the
/// machine that uses the invitation replaces the agent's old machine.
pub fn handle_invite(core: &Arc<Core>, agent: &str, address: Option<&str>) -> Result<String> {
    let agent: Name = agent.parse()?;
    if core.options.key_rule == KeyRule::Waived {
        return Err(Error::new("this manager runs with --insecure: agents have no keys"));
    }
    let link = core.link_named(&agent);
    if link.as_ref().is_some_and(|link| link.contact == Contact::BuiltIn) {
        return Err(Error::new(format!("{agent} is the built-in agent: choose another name")));
    }

    check_key_file_name(&agent, &core.fleet())?;

    let file = invitations::address_file(core.data(), &agent);
    let is_known = core.fleet().lists_agent(&agent);
    let earlier: Option<String> = if is_known { file.load()? } else { None };
    let address = address.or(earlier.as_deref());
    let listens_on = core.listens_on.get().copied();
    let manager = public_address(listens_on, address, listen::outgoing_address)?;
    let key = core.change_keys(|| invitations::invite(core.data(), &agent, link.is_some()))?;
    match address {
        Some(address) => file.save(&address.to_string())?,
        None => file.remove()?,
    }
    Ok(Invitation { manager, agent, key }.line())
}

/// Fails if a new agent's name can't be used as the name of its key file. The check takes into
/// account that macOS and Windows ignore case in file names, and that Windows reserves device
/// names.
fn check_key_file_name(name: &Name, fleet: &Fleet) -> Result<()> {
    if fleet.lists_agent(name) {
        return Ok(());
    }
    let mut names = fleet.all_agents().map(|agent| &agent.name);
    if let Some(other) = names.find(|other| other.as_str().eq_ignore_ascii_case(name.as_str())) {
        return Err(Error::new(format!(
            "{name} differs from the agent {other} only in case: choose another name, or invite {other} to replace its machine"
        )));
    }
    let stem = name.as_str().split('.').next().unwrap_or_default().to_ascii_lowercase();
    let is_device = matches!(stem.as_str(), "con" | "prn" | "aux" | "nul")
        || matches!(
            stem.as_bytes(),
            [b'c', b'o', b'm', b'0'..=b'9'] | [b'l', b'p', b't', b'0'..=b'9']
        );
    if cfg!(windows) && is_device {
        return Err(Error::new(format!("Windows reserves the name {name}: choose another name")));
    }
    Ok(())
}

/// Returns the address at which agents can reach this manager.
///
/// An `explicit` address takes precedence over the listening address. If the manager listens on a
/// wildcard address, `find_host_ip` supplies the IP address.
fn public_address(
    listens_on: Option<SocketAddr>,
    explicit: Option<&str>,
    find_host_ip: impl Fn(IpAddr) -> Result<IpAddr>,
) -> Result<HostPort> {
    let Some(bound) = listens_on else {
        return Err(Error::new(
            "this manager does not listen for agents: start it with --listen 0.0.0.0:65434\n\
             if you use make, run: make run-manager LISTEN=0.0.0.0:65434",
        ));
    };
    if let Some(address) = explicit {
        return Ok(address.parse()?);
    }
    if bound.ip().is_unspecified() && container::host().is_some() {
        return Ok(listen::advertised_host(bound));
    }
    let ip = if bound.ip().is_unspecified() {
        find_host_ip(bound.ip())
            .map_err(|error| Error::new(format!("{error}; give --public-address HOST:PORT")))?
    } else {
        bound.ip()
    };
    Ok(HostPort { host: Host::Ip(ip), port: bound.port() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_groups_first_agent_takes_over_its_probes_but_not_its_check_ins() {
        let text =
            br#"{"targets": ["www h:80", {"name": "till", "address": "h:81", "group": "shop"},
            {"name": "job", "heartbeat": "1h", "group": "shop"}]}"#;
        let mut fleet = crate::fleet::parse_fleet(text, KeyRule::Waived).unwrap();
        let lines =
            prepare_first_agent(&mut fleet, &"pi".parse().unwrap(), &"shop".parse().unwrap());
        let agents = Vec::from_iter(fleet.targets.iter().map(|it| it.agents.clone()));
        assert_eq!(agents, [None, None, Some(vec![BUILT_IN.parse().unwrap()])]);
        assert!(lines[0].starts_with("till: not measured until pi has joined"), "{lines:?}");
        assert!(lines[1].starts_with("job: the check-ins stay"), "{lines:?}");
    }
    use crate::link::protocol::{Open, VERSION};
    use crate::manager::shared::ManagerOptions;
    use crate::model::key::Key;
    use crate::sys::clock::simulated as time;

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
        let invited = |name| handle_invite(&core, name, Some("h:1")).is_ok();
        assert_eq!(["attic", "attic", "roof", "cellar"].map(invited), [true; 4]);
        assert!(!invited("Attic"), "it would share the key file of attic");
        assert_eq!((core.fleet().invited.len(), core.fleet().agents.len()), (0, 2));

        for (name, address, expected) in [
            ("attic", None, "h:1"),
            ("attic", Some("i:2"), "i:2"),
            ("attic", None, "i:2"),
            ("shed", None, "127.0.0.1:1"),
        ] {
            let invitation: Invitation =
                handle_invite(&core, name, address).unwrap().parse().unwrap();
            assert_eq!(invitation.manager.to_string(), expected, "{name} {address:?}");
        }
    }

    #[test]
    fn a_revoked_key_is_refused_whatever_the_fleet_file_says() {
        let _time = time::start(1);
        let attic: Name = "attic".parse().unwrap();
        let [stolen, fresh] = [1, 2].map(|byte| Key::new(attic.clone(), [byte; 32]));
        for is_running in [true, false] {
            let dir = tempfile::tempdir().unwrap();
            let data = dir.path();
            let path = data.join("fleet.json");
            files::write_keys(&data.join("stolen.key"), std::slice::from_ref(&stolen)).unwrap();
            files::write_keys(&data.join("both.key"), &[stolen.clone(), fresh.clone()]).unwrap();
            let core = Core::assemble(ManagerOptions::of_test(data), None).unwrap();
            let load = |key_file: &str| {
                let text = format!(
                    r#"{{"agents":[{{"name":"attic","dials_in":true,"key_file":"{key_file}"}}]}}"#
                );
                files::replace(&path, text.as_bytes()).unwrap();
                core.load(&path).unwrap();
                let link = core.link_named(&attic).unwrap();
                link.check_key();
                let accepts = [&stolen, &fresh].map(|key| {
                    let open = Open {
                        version: VERSION,
                        agent: None,
                        key: Some(key.id()),
                        public: [7; 32],
                    };
                    link.select_key(&open).is_ok()
                });
                let notes = core.snapshot(core.now()).agents[0].notes(core.now());
                (accepts, notes.concat().starts_with("revoked"))
            };
            assert_eq!(load("stolen.key"), ([true, false], false));

            files::replace(&path, b"#").unwrap();
            if is_running {
                handle_revoke(&core, &attic).unwrap();
                let link = core.snapshot(core.now()).agents[0].link.clone();
                assert!(link.unwrap().is_revoked);
            } else {
                DELETE_KEYS.run(data, format!("attic\n{}", path.display()).as_bytes()).unwrap();
            }
            assert_eq!(load("stolen.key"), ([false, false], true), "{is_running}");
            assert_eq!(load("both.key"), ([false, true], false), "{is_running}");
            files::replace(&data.join("keys/attic.revoked"), b"damaged").unwrap();
            assert_eq!(load("both.key").0, [false, false]);
        }
    }

    #[test]
    fn only_an_ip_version_that_the_listener_lacks_draws_a_warning() {
        for (bound, invited_to, warns) in [
            ("0.0.0.0:5", "2001:db8::5", true),
            ("[2001:db8::5]:5", "192.0.2.5", true),
            ("0.0.0.0:5", "192.0.2.5", false),
            ("0.0.0.0:5", "::ffff:192.0.2.5", false),
            ("[::]:5", "2001:db8::5", false),
            ("[::]:5", "192.0.2.5", false),
        ] {
            let warning = ip_version_warning(bound.parse().unwrap(), invited_to.parse().unwrap());
            assert_eq!(warning.is_some(), warns, "{bound} {invited_to}");
        }
    }

    #[test]
    fn an_invitation_finds_the_manager_address_or_asks_for_it() {
        let unreachable = || Err(Error::new("find this host's address: network is unreachable"));
        for (listens_on, own, expected) in [
            (None, Ok("10.0.0.7"), "make run-manager LISTEN=0.0.0.0:65434"),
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
