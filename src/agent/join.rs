//! `tcpmon-agent join`, which exchanges an invitation for a permanent key.
//!
//! The key and the manager's address are saved in the data directory, so that the agent can later
//! be started without arguments.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use super::replacement::Replacement;
use super::{active_config, joined};
use crate::base::error::{Error, ErrorKind, Result};
use crate::base::hint;
use crate::base::json::Field;
use crate::base::units::AddressScope;
use crate::link::channel::{self, LocalEndpoint};
use crate::link::protocol::Role;
use crate::model::invitation::Invitation;
use crate::model::key::Key;
use crate::model::{Id, Name};
use crate::net::resolve::Resolver;
use crate::sys::cli::{self, Args, EarlyExit, Program};
use crate::sys::files::{self, FileOperation};
use crate::sys::{clock, log};

/// Maximum number of positional arguments. A pasted invitation may be split into several words, and
/// may include the command itself.
pub(super) const WORDS_MAX: usize = 8;

pub const PROGRAM: Program = Program {
    name: "tcpmon-agent join",
    about: "Joins the manager that created the invitation, then runs the agent.",
    usage: &["tcpmon-agent join 'tcpmon:...' [--data DIR] [--no-run]"],
    opts: &[
        "--data DIR  the agent's data directory (default: the same as for tcpmon-agent)",
        "--no-run  join without running the agent; start it later with tcpmon-agent",
    ],
    more: "tcpmon-manager invite NAME prints the whole command. Repeating it later only runs the \
           agent.",
    positionals_max: WORDS_MAX,
};

/// Runs the `join` command, which enrols this agent with a manager using an invitation. Unless
/// `--no-run` is given, it then starts the agent by calling `run` with the data directory.
pub fn main(args: Vec<OsString>, run: impl FnOnce(&Path) -> Result<(), EarlyExit>) -> ExitCode {
    cli::run(&PROGRAM, args, |args| {
        super::register_commands(&args);
        let dir = super::own_dir(&args)?;
        let invitation = invitation(&args)?;
        if !args.flag("--data") {
            reject_if_meant_for_service(&dir)?;
        }
        let Invitation { agent, manager, .. } = &invitation;
        if !args.flag("--no-run") && joined::has_used(&dir, &invitation.line())? {
            cli::print_message(&format!("this host has already joined as {agent}, and resumes\n"));
            return run(&dir).map(|()| ExitCode::SUCCESS);
        }
        join(&dir, &invitation)?;
        joined::save_used(&dir, &invitation.line())?;
        cli::print_message(&format!("joined the manager at {manager} as {agent}\n"));
        if let Some(replacement) = Replacement::read(&dir) {
            let how_to_empty =
                format!("stop the agent and delete everything in {}", files::display_path(&dir));
            cli::print_message(&describe_replacement(&replacement.former_name, &how_to_empty));
        }
        if !args.flag("--no-run") {
            let command = hint::command("tcpmon-agent", &[]);
            log::line(format_args!(
                "the agent runs until you stop it; to start it again, run {command}"
            ));
            run(&dir)?;
        }
        Ok(ExitCode::SUCCESS)
    })
}

/// Explains what happens to an agent that the manager `former` has configured, and that has just
/// joined another.
pub(super) fn describe_replacement(former: &Name, how_to_empty: &str) -> String {
    format!(
        "\nIt replaces the former manager ({former}), unless that is still in contact and\n\
         hasn't revoked this agent. The results that are stored here go to the new manager.\n\
         The former targets are no longer probed then, so add them to the new manager.\n\n\
         To start empty for another customer, delete the results and use a new invitation:\n  \
         {how_to_empty}\n\n"
    )
}

/// Fails if the user probably meant to run `join` for the system-wide agent service. This is
/// assumed if `dir` doesn't exist and the service's directory is inaccessible. Continuing would use
/// up the invitation and leave the service without a manager.
fn reject_if_meant_for_service(dir: &Path) -> Result<()> {
    if files::exists(dir) || !files::is_service_dir_inaccessible("agent") {
        return Ok(());
    }
    Err(Error::new(format!(
        "the agent here is a service, and the invitation is still unused: to join with the service, run sudo tcpmon-agent up 'tcpmon:...'; to run a second agent, add --data {}",
        hint::quote(&files::display_path(dir))
    )))
}

pub(super) fn invitation(args: &Args) -> Result<Invitation, EarlyExit> {
    if args.positionals().is_empty() {
        return Err(EarlyExit::Usage("the invitation is missing".into()));
    }
    let text = args.positionals().concat();
    text.parse().map_err(|problem| EarlyExit::Usage(format!("invitation: {problem}")))
}

/// Connects to the manager with the invitation's key, and saves the resulting permanent key and the
/// manager's address in `dir`. Fails if an agent is running on `dir`.
fn join(dir: &Path, invitation: &Invitation) -> Result<()> {
    files::ensure_dir(dir)?;
    let _lock = files::try_lock(dir)?.ok_or_else(|| {
        let spare = super::second_agent::spare_directory(dir).unwrap_or_else(|| "DIR".to_string());
        let second = hint::command("tcpmon-agent join", &["INVITATION", "--data", &spare]);
        Error::new(format!(
            "an agent is already running on {}: stop it first; for a service, run sudo tcpmon-agent up 'tcpmon:...' instead; for a second agent, run: {second}",
            files::display_path(dir)
        ))
    })?;
    redeem(dir, invitation).map_err(|error| explain_rejection(error, dir, invitation))
}

/// Like [`join`], but an agent may be running, and keeps its old key until it is restarted. The input
/// is the invitation. The output is `None` if it is spent, and this host has joined under its name.
/// If the manager is to replace another one, the output is that one's revision, as JSON.
pub(super) const JOIN: FileOperation = FileOperation("@join", |dir, input| {
    let invitation = String::from_utf8_lossy(input).parse()?;
    let _lock = files::try_lock(dir)?;
    let Err(error) = redeem(dir, &invitation) else {
        let former = Replacement::read(dir).and_then(|_| active_config::saved_revision(dir));
        return Ok(Some(former.map_or_default(|revision| revision.json().into_bytes())));
    };
    if error.kind() == ErrorKind::AuthenticationFailed && has_joined_as(dir, &invitation.agent) {
        if !joined::has_address(dir) {
            // An earlier run was interrupted after it had saved the key.
            joined::save_address(dir, &invitation.manager)?;
        }
        return Ok(None);
    }
    Err(explain_rejection(error, dir, &invitation))
});

/// Exchanges the invitation for a permanent key, and saves that key and the manager's address.
fn redeem(dir: &Path, invitation: &Invitation) -> Result<()> {
    let me = LocalEndpoint {
        identity: &files::load_or_create_identity(dir)?,
        role: Role::Agent,
        name: &invitation.agent,
        instance: Id(clock::random()),
    };
    let keys = Some(vec![invitation.key.clone()]);
    let channel =
        channel::dial(&Resolver::default(), &invitation.manager, keys, &mut 0, &me, &mut |_| {})?;
    let key = Key::new(invitation.agent.clone(), channel.session_secret);
    Replacement::request(dir, &channel.peer, &invitation.manager, &key)?;
    joined::save_key(dir, &key)?;
    joined::save_address(dir, &invitation.manager)
}

/// Adds troubleshooting advice to an error from connecting to the manager.
fn explain_connect_failure(error: &Error, dir: &Path, invitation: &Invitation) -> Error {
    let Invitation { manager, agent, .. } = invitation;
    let is_internal = manager.literal().is_some_and(|addr| !AddressScope::is_public(addr.ip()));
    let obstacle = if is_internal {
        format!(
            "{} works only inside the manager's network: from outside, forward a port to the manager, and invite with that address",
            manager.host
        )
    } else {
        format!(
            "from the manager's own network, a public address works only if the router has NAT loopback: \
             repeat this command in another network, or else invite with the manager's LAN address, join, \
             and write {manager} into {} before you move this host",
            Path::new(&files::display_path(dir)).join(joined::ADDRESS_FILE).display()
        )
    };
    Error::new(format!(
        "{error}\ncheck that the manager is running and that port {} reaches it\n{obstacle}\n\
         to invite with another address, run this at the manager: tcpmon-manager invite {agent} --public-address HOST:PORT",
        manager.port
    ))
}

/// Explains a failure to connect or to authenticate. Other errors are returned unchanged.
fn explain_rejection(error: Error, dir: &Path, invitation: &Invitation) -> Error {
    match error.kind() {
        ErrorKind::AuthenticationFailed => {}
        ErrorKind::ConnectFailed => return explain_connect_failure(&error, dir, invitation),
        _ => return error,
    }
    let Invitation { manager, agent, .. } = invitation;
    if has_joined_as(dir, agent) {
        let command = hint::command("tcpmon-agent", &[]);
        return Error::new(format!("this host has already joined as {agent}: run {command}"));
    }
    Error::new(format!(
        "the manager at {manager} refuses this invitation: it was used, replaced or revoked, or is older than a day; each agent needs its own, so run tcpmon-manager invite NAME there"
    ))
}

fn has_joined_as(dir: &Path, agent: &Name) -> bool {
    joined::saved_key(dir).is_some_and(|key| key.agent.as_ref() == Some(agent))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_public_address_may_need_nat_loopback() {
        for (manager, is_public) in
            [("home.example.org:1", true), ("203.0.113.2:1", true), ("192.168.1.5:1", false)]
        {
            let agent: Name = "pi".parse().unwrap();
            let key = Key::new(agent.clone(), [7; 32]);
            let invitation = Invitation { manager: manager.parse().unwrap(), agent, key };
            let error =
                explain_connect_failure(&Error::new("refused"), "data".as_ref(), &invitation);
            for advice in ["NAT loopback", &format!("write {manager} into"), "manager.address"] {
                assert_eq!(error.to_string().contains(advice), is_public, "{error}");
            }
        }
    }
}
