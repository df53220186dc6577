//! `tcpmon-agent up`, which joins a manager on behalf of the installed service, and starts that
//! service.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use super::control::{self, Readiness};
use super::{handover, join, joined, options};
use crate::base::error::{Error, Result};
use crate::base::hint;
use crate::base::json;
use crate::model::Revision;
use crate::model::invitation::Invitation;
use crate::net::listen;
use crate::net::service_plan::{ServicePlan, TOKEN_FILE};
use crate::sys::cli::{self, Args, EarlyExit, Program};
use crate::sys::container::{self, INVITATION_VARIABLE, REMOVE_AGENT};
use crate::sys::service::{self, Service};
use crate::sys::{clock, environment, files, log};

/// How long to wait for a connection without an invitation. The manager may well be unreachable then,
/// as during an upgrade.
const RECONNECT_WAIT: Duration = Duration::from_secs(5);
/// The pause between attempts to join with the invitation in the environment.
const JOIN_RETRY_DELAY: Duration = Duration::from_secs(30);

pub(super) const PROGRAM: Program = Program {
    name: "tcpmon-agent up",
    about: "Starts the installed service, now and at boot, and joins the manager that created the \
            invitation.",
    usage: &["tcpmon-agent up ['tcpmon:...'] [--share]"],
    opts: &["--share  let the jobs of this site check in, on port 65430"],
    more: "This needs root, and systemd or OpenRC. It is safe to repeat.",
    positionals_max: join::WORDS_MAX,
};

pub(super) fn main(args: Vec<OsString>) -> ExitCode {
    cli::run(&PROGRAM, args, |args| up(&args).map(|()| ExitCode::SUCCESS))
}

fn up(args: &Args) -> Result<(), EarlyExit> {
    let is_joining = !args.positionals().is_empty();
    let invitation = is_joining.then(|| join::invitation(args)).transpose()?;
    if container::is_inside() {
        let line = invitation.as_ref().map_or("tcpmon:...".to_string(), Invitation::line);
        let command = container::agent_command(line.trim_end());
        return Err(format!(
            "in a container, the agent joins when it starts: on the host, run {command}"
        )
        .into());
    }
    let foreground_command = match &invitation {
        Some(invitation) => format!("tcpmon-agent join '{}'", invitation.line()),
        None => "tcpmon-agent".to_string(),
    };
    let service = Service::find("tcpmon-agent", &foreground_command)?;
    let is_shared = args.flag("--share");
    let plan = ServicePlan::new(&service, &options::PROGRAM, "", is_shared)?;
    let mut former = None;
    if let Some(invitation) = &invitation {
        if plan.has_option("--insecure") {
            let file = service.options_file.display();
            return Err(Error::new(format!("to join, remove --insecure from {file}")).into());
        }
        former = join_for_service(&plan.data, invitation, &emptying_command(&service, &plan.data))?;
    }

    let readiness = || control::query_readiness(&plan.data, is_shared);
    plan.carry_out(&|| readiness() != Readiness::NeedsRestart)?;
    if let Some(address) = plan.http_address().filter(|_| is_shared) {
        let address = listen::advertised_address(address);
        cli::print_message(&format!(
            "jobs can check in at http://{address}/, without HTTPS; tcpmon-manager status NAME \
             prints a job's URL\n"
        ));
    }

    let is_connected = || readiness() == Readiness::Connected;
    let log = service.log_command();
    let limit = if former.is_some() {
        service::WAIT_MAX + handover::LISTEN_WAIT
    } else if is_joining {
        service::WAIT_MAX
    } else {
        RECONNECT_WAIT
    };
    if !joined::has_address(&plan.data) && !is_connected() {
        cli::print_message(
            "\nTo join a manager, run this on its host: sudo tcpmon-manager invite NAME\n",
        );
    } else if service::wait_until(limit, &is_connected) {
        if let Some(Revision { owner, owner_name, .. }) = &former {
            if control::query_owner(&plan.data) == Some(*owner) {
                cli::print_message(&(handover::describe_kept(owner_name) + "\n"));
                return Ok(());
            }
            cli::print_message(&(handover::describe_replaced(owner_name) + "\n"));
        }
        cli::print_message("connected to the manager\n");
        if invitation.is_some() {
            cli::print_message(
                "\nNext, add this site's devices there, with the --group that you gave to invite:\n  sudo tcpmon-manager add NAME=HOST --group SITE\n",
            );
        }
    } else {
        let text = format!("it has not connected yet, and keeps trying: see {log}");
        if is_joining {
            return Err(Error::new(text).into());
        }
        cli::print_message(&(text + "\n"));
    }
    Ok(())
}

/// Returns the command that deletes the service's data, except for the token that its options name.
fn emptying_command(service: &Service, data: &Path) -> String {
    // The final slash makes `find` follow the link that systemd creates.
    let dir = hint::quote(&format!("{}/", data.display()));
    format!(
        "{} && sudo find {dir} -mindepth 1 ! -name {TOKEN_FILE} -delete",
        service.stop_command()
    )
}

/// Joins with the invitation in the environment, unless it was used at an earlier start.
///
/// An agent that has never joined keeps trying, because its container would only be started again.
/// Any other carries on with its present key if the invitation fails.
pub(super) fn join_from_environment(data: &Path) -> Result<()> {
    let Some(text) = environment::variable(INVITATION_VARIABLE).filter(|text| !text.is_empty())
    else {
        return Ok(());
    };
    files::ensure_dir(data)?;
    if joined::has_used(data, &text)? {
        return Ok(());
    }
    loop {
        let invitation = text.parse::<Invitation>().map_err(Error::new);
        match invitation.and_then(|invitation| join_for_service(data, &invitation, REMOVE_AGENT)) {
            Ok(_) => return joined::save_used(data, &text),
            Err(error) => log::line(format_args!("{INVITATION_VARIABLE}: {error}")),
        }
        if joined::has_address(data) {
            return Ok(());
        }
        clock::sleep(JOIN_RETRY_DELAY);
    }
}

/// Joins with the service's data directory. The service may be running, and is left alone.
///
/// Returns the revision of the agent's configuration if another manager owns that.
fn join_for_service(
    data: &Path,
    invitation: &Invitation,
    how_to_empty: &str,
) -> Result<Option<Revision>> {
    let Invitation { agent, manager, .. } = invitation;
    // The service takes over a directory that it doesn't own yet when it starts.
    let is_new = !files::exists(data);
    files::ensure_dir(data)?;
    let outcome = join::JOIN.run(data, invitation.line().as_bytes());
    if is_new && joined::saved_key(data).is_none() {
        files::remove_dir(data)?;
    }
    let Some(output) = outcome? else {
        cli::print_message(&format!("this host has already joined as {agent}\n"));
        return Ok(None);
    };
    cli::print_message(&format!("joined the manager at {manager} as {agent}\n"));
    let former = json::decode::<Revision>(&output).ok();
    if let Some(former) = &former {
        cli::print_message(&join::describe_replacement(&former.owner_name, how_to_empty));
    }
    Ok(former)
}
