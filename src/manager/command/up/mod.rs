//! `tcpmon-manager up`: starts the installed service, and sets up its targets, its page and an alert
//! receiver.
//!
//! Everything that can be checked is checked first. After that, each step does nothing if its result
//! is already there, so the command can be repeated, also after an interruption.

mod fleet;
mod in_container;
mod offer;
mod receiver;
mod request;

use std::io::{self, IsTerminal};
use std::net::SocketAddr;
use std::path::Path;

use crate::base::error::Result;
use crate::base::hint;
use crate::base::text::{self, encoding};
use crate::config::TARGETS_MAX;
use crate::fleet::edit::{Selector, Setting};
use crate::fleet::{Fleet, KeyRule};
use crate::manager::command::control_client::{self, SERVICE_FLEET_FILE, TOKEN_FILE};
use crate::manager::command::editor::{Caller, FleetEditor};
use crate::manager::command::live::AskManager;
use crate::manager::command::serve::SERVE;
use crate::manager::command::{installed, shared_page};
use crate::manager::fleet_file::{self, try_read};
use crate::net::listen;
use crate::net::service_plan::ServicePlan;
use crate::sys::cli::{self, Args, EarlyExit, Program};
use crate::sys::container;
use crate::sys::files::zoneinfo::machine_zone;
use crate::sys::service::Service;
use request::Request;

pub(super) const PROGRAM: Program = Program {
    name: "tcpmon-manager up",
    about: "Starts the installed service, now and at boot, sets it up, and shows its login.",
    usage: &["tcpmon-manager up [NAME=HOST:PORT...] [--share] [--alert URL|FILE]"],
    opts: &[
        "--share  open the status page to your network",
        "--alert URL|FILE  send alerts to this webhook, or to the one in this private file, and \
         test it; the format is inferred from the URL",
    ],
    more: "This needs root, and systemd or OpenRC; in a container, it sets up the running manager. \
           It is safe to repeat, and keeps existing targets, \
           options, tokens and receivers. Targets are written as for add, and replace the example \
           of a new installation. The first time, up without arguments asks for the targets, \
           sharing and an alert URL, and offers public hosts that test your internet line. Other \
           users can see arguments, but not answers.",
    positionals_max: TARGETS_MAX,
};

pub(super) fn command(args: &Args) -> Result<String, EarlyExit> {
    let request = Request::from_args(args)?;
    if container::is_inside() {
        return in_container::command(args, request);
    }
    let service = Service::find("tcpmon-manager", &request.foreground_command())?;
    let path = Path::new(service.fixed_option("--config").unwrap_or(SERVICE_FLEET_FILE));
    let zone = machine_zone();

    let present = fleet_file::read(path);
    let is_new = present.as_ref().is_ok_and(|present| fleet::is_example(present, zone.as_ref()));
    let request = request.or_ask(is_new)?;
    let defaults = installed::default_options();
    let plan = ServicePlan::new(&service, &SERVE, &defaults, request.is_shared)?;
    let ask = |words: &[&str]| control_client::send_request_or_fail(&plan.data, words);
    let is_ready = || match page_address(&ask) {
        // On loopback, the manager still has the options from before an interrupted run.
        Ok(address) if request.is_shared => address.is_some_and(|it| !it.ip().is_loopback()),
        Ok(_) => true,
        Err(_) => false,
    };
    if let Err(error) = present {
        if !request.is_empty() {
            return Err(error.into());
        }
        // The manager carries on with the last valid version of the file.
        plan.carry_out(&is_ready)?;
        return Ok(text::escape_lines(&format!("warning: {error}\n")));
    }

    // Edit the file before the first start, so that the example leaves no trace in the history.
    let mut editor = FleetEditor {
        path: path.to_path_buf(),
        data: Some(plan.data.clone()),
        key_rule: KeyRule::Waived,
        ask: None,
        caller: Caller::CommandLine { service_hint: String::new() },
    };
    editor.ask = ask(&[TOKEN_FILE]).is_ok().then(|| Box::new(ask) as Box<AskManager<'_>>);
    let set_up =
        |it: &mut Fleet| fleet::set_up(it, &request, &editor.placements(it), zone.as_ref());
    let has_edit = is_new || request.has_targets();
    let added = if has_edit { editor.edit(set_up)?.output } else { None };
    plan.carry_out(&is_ready)?;
    editor.ask = Some(Box::new(ask));

    fleet::print_summary(&editor, added.as_ref())?;
    let http = page_address(&ask)?;
    match http {
        Some(address) => {
            // A unit of the user's own may run the manager without a token.
            let has_token = !ask(&[TOKEN_FILE])?.is_empty();
            print(&describe_page(address, plan.token_file().filter(|_| has_token).as_deref())?);
            if request.is_shared {
                print(&share_page(&editor, address)?);
            }
        }
        None => print(&format!("warning: there is no page: see {}\n", service.log_command())),
    }
    if let Some(webhook) = &request.webhook {
        print(&receiver::add_and_test(&editor, webhook, &|name| service.value_of(name))?);
    }
    Ok(next_steps(&editor, http)?)
}

fn print(text: &str) {
    cli::print_message(&text::escape_lines(text));
}

fn page_url(bound: SocketAddr) -> String {
    format!("http://{}/", listen::advertised_host(bound))
}

/// Asks the manager for the address of its page, if it has one.
fn page_address(ask: &AskManager<'_>) -> Result<Option<SocketAddr>> {
    Ok(ask(&[shared_page::REQUEST])?.parse().ok())
}

/// Returns the lines that say how to open the page.
fn describe_page(bound: SocketAddr, token_file: Option<&Path>) -> Result<String> {
    let mut lines = format!("status page: {}\n", page_url(bound));
    if let Some(file) = token_file {
        // Output that doesn't go to a terminal often ends up in a log.
        let token = if io::stdout().is_terminal() { try_read(file) } else { None };
        let password = match token {
            Some(token) => encoding::single_value(&token)?,
            None => format!("in {}", file.display()),
        };
        lines +=
            &format!("  log in with any user name, and as the password\n  the token {password}\n");
    }
    Ok(lines)
}

/// Makes alerts link to the shared page, unless they link elsewhere, and returns notes about it.
fn share_page(editor: &FleetEditor<'_>, bound: SocketAddr) -> Result<String> {
    let url = page_url(bound);
    let edited = editor.edit(|fleet| {
        if fleet.page.url.is_none() {
            fleet.set(&Selector::fleet(), &[Setting::new("page.url", &url)], None)?;
        }
        Ok(fleet.page.link_to(""))
    })?;

    let mut lines =
        "  the page has no HTTPS, so don't forward its port to the internet\n".to_string();
    if let Some(link) = edited.output.filter(|link| *link != url) {
        let set = hint::manager(&format!("set --fleet page.url={url}"));
        lines += &format!("  alerts link to {link}; if that is out of date: {set}\n");
    }
    Ok(lines)
}

/// Returns the commands that set up what is still missing.
fn next_steps(editor: &FleetEditor<'_>, http: Option<SocketAddr>) -> Result<String> {
    let fleet = fleet_file::read(&editor.path)?;
    let mut text = fleet::public_hosts_hint(&fleet).unwrap_or_default();
    text += if container::is_inside() {
        "\nNext, after docker exec -it tcpmon:\n"
    } else {
        "\nNext:\n"
    };
    let is_local = http.is_none_or(|address| address.ip().is_loopback());
    let is_new = fleet.targets.is_empty() || fleet::is_example(&fleet, fleet.zone.as_ref());
    let lacks_zone = container::is_inside() && fleet.zone.is_none();
    for (is_missing, command, purpose) in [
        (is_new, "up NAME=HOST", "monitor a device"),
        (lacks_zone, "set --fleet zone=ZONE", "a time zone, such as Europe/Berlin"),
        (is_local && fleet.page.url.is_none(), "up --share", "open the page to your network"),
        (fleet.alerts.is_empty(), "up --alert URL", "get alerts"),
        (true, "status", "see what is up and down"),
    ] {
        if is_missing {
            text += &format!("  {:36} # {purpose}\n", hint::manager(command));
        }
    }
    let invite = hint::manager("invite NAME --group SITE --public-address HOST:65434");
    Ok(format!("{text}To add a site:\n  {invite}\n"))
}
