//! What the user wants `up` to set up, from its arguments or from questions on the terminal.

use std::io::{self, IsTerminal};

use super::offer::{self, Offered};
use super::receiver::Webhook;
use crate::base::error::{Context, Error, Result};
use crate::base::hint;
use crate::fleet::Fleet;
use crate::manager::command::add::add_typed;
use crate::manager::command::menu::{Console, parse_yes_or_no};
use crate::net::position::HostNetwork;
use crate::sys::cli::{Args, EarlyExit};
use crate::sys::terminal::lines;

const INTRODUCTION: &str = "Three questions set up tcpmon. Press Enter to skip one.";
const TARGETS_PROMPT: &str = "Targets, such as router=192.168.1.1 nas=192.168.1.7:445: ";
const SHARE_PROMPT: &str = "Open the status page to your network, behind a login? [y/N] ";
const ALERT_PROMPT: &str = "URL for alerts, such as https://ntfy.sh/my-topic: ";

pub(super) struct Request {
    /// The targets, as `add` takes them.
    pub targets: Vec<String>,
    /// The hosts that the user has seen and accepted.
    pub accepted: Vec<Offered>,
    pub is_shared: bool,
    pub webhook: Option<Webhook>,
}

impl Request {
    pub(super) fn from_args(args: &Args) -> Result<Request, EarlyExit> {
        let webhook = args.get("--alert").map(Webhook::read).transpose();
        Ok(Request {
            targets: args.positionals().to_vec(),
            accepted: Vec::new(),
            is_shared: args.flag("--share"),
            webhook: webhook.map_err(|error| format!("--alert: {error}"))?,
        })
    }

    /// Asks for each part until the answer is valid. Fails if the user quits.
    fn ask() -> Result<Request> {
        let input = lines(io::stdin())?;
        let mut output = io::stdout();
        let console = &mut Console::new(&input, &mut output);
        let offered = offer::hosts(HostNetwork::read().and_then(|network| network.gateway()));
        for line in format!("{INTRODUCTION}\n\n{}", offer::describe(&offered)).lines() {
            console.print_line(line).context(|| "write to the terminal")?;
        }
        let (targets, accepted) = ask(console, TARGETS_PROMPT, |answer| {
            let (is_accepted, rest) = offer::split_answer(answer);
            let targets = if rest.is_empty() { Vec::new() } else { vec![rest.to_string()] };
            add_typed(&mut Fleet::default(), &targets, None)?;
            Ok((targets, if is_accepted { offered.clone() } else { Vec::new() }))
        })?;
        let is_shared = ask(console, SHARE_PROMPT, parse_yes_or_no)?;
        let webhook = ask(console, ALERT_PROMPT, |answer| Webhook::read(answer).map(Some))?;
        Ok(Request { targets, accepted, is_shared, webhook })
    }

    /// Asks for the request if it is empty, the installation `is_new`, and there is a terminal.
    pub(super) fn or_ask(self, is_new: bool) -> Result<Request> {
        let has_terminal = io::stdin().is_terminal() && io::stdout().is_terminal();
        if is_new && self.is_empty() && has_terminal { Request::ask() } else { Ok(self) }
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.has_targets() && !self.is_shared && self.webhook.is_none()
    }

    pub(super) fn has_targets(&self) -> bool {
        !self.targets.is_empty() || !self.accepted.is_empty()
    }

    /// Returns the shell command that monitors the targets without a service.
    pub(super) fn foreground_command(&self) -> String {
        if self.targets.is_empty() {
            return hint::command("tcpmon-manager", &[]);
        }
        let targets: Vec<&str> = self.targets.iter().map(String::as_str).collect();
        let add = hint::command("tcpmon-manager add", &targets);
        format!("{add} && {}", hint::manager("serve --http 127.0.0.1:65430"))
    }
}

/// Asks one question. An empty answer stands for the default.
fn ask<T: Default>(
    console: &mut Console<'_>,
    prompt: &str,
    parse: impl Fn(&str) -> Result<T>,
) -> Result<T> {
    let answer = console.prompt(prompt, &[INTRODUCTION], |answer| match answer {
        "" => Ok(T::default()),
        _ => parse(answer),
    });
    answer.ok().flatten().ok_or_else(|| Error::new("cancelled, and nothing was changed"))
}
