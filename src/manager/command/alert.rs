//! `tcpmon-manager alert test NAME`: sends a test message to a receiver of the fleet file, and
//! prints the result. The manager that runs sends it, as it sends all others; without one, this process
//! does.

use std::sync::Arc;

use crate::alert::{AlertEvent, AlertRule, Change, Condition, Form, Notification, Subject};
use crate::cli::{Args, Fail, Program};
use crate::clock;
use crate::config::{Fleet, unknown};
use crate::deliver::deliver;
use crate::error::{Error, Result};
use crate::files;
use crate::manager::command::args::{CONFIG_IN_USE, DATA, data, fleet_path};
use crate::manager::command::{control, owner};
use crate::manager::core::Core;
use crate::manager::fleet_file;
use crate::model::{Name, micros};
use crate::net::resolve::Resolver;
use crate::units::latency_text;

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager alert",
    about: "Sends a test message to a receiver of alerts, and tells how that went.",
    usage: &["tcpmon-manager alert test NAME [--config FILE]"],
    opts: &[CONFIG_IN_USE, DATA],
    more: "",
    free_max: 2,
};

pub fn command(args: &Args) -> Result<String, Fail> {
    let name = match args.free() {
        [verb, name] if verb == "test" => name,
        _ => return Err(Fail::Usage("expected test NAME".into())),
    };
    // Elsewhere than on Unix, a manager has to answer at once.
    if cfg!(unix) && !args.flag("--config") {
        if let Some(said) = control::ask(&data(args)?, &["alert", "test", name])? {
            return Ok(said);
        }
    }
    owner::owned(args, |args| {
        let fleet = fleet_file::read(&fleet_path(args)?)?;
        let name = &args.free()[1];
        Ok(test(&fleet, name, files::host_name("manager"), &Resolver::default())?)
    })
}

/// The running manager's answer, by the fleet file as it is now.
pub fn answer(core: &Arc<Core>, name: &str) -> Result<String> {
    core.load_changes()?;
    let sent = test(&core.fleet(), name, core.options.name.clone(), &core.resolver);
    Ok(sent.map_err(|error| match error.to_string() {
        text if text.starts_with("run ") => format!("{text}; the manager's log has what it said"),
        text => text,
    })?)
}

fn test(fleet: &Fleet, name: &str, manager: Name, resolver: &Resolver) -> Result<String> {
    let names = fleet.alerts.iter().map(|rule| rule.name.as_str());
    let found = fleet.alerts.iter().find(|rule| rule.name.as_str() == name);
    let rule = found.ok_or_else(|| Error::new(unknown("alert", name, names)))?;
    let began = clock::mono();
    let sent = deliver(resolver, rule, &message(rule, manager), &fleet.base);
    sent.map_err(|failed| failed.error)?;
    let took = latency_text(micros(clock::mono().since(began)));
    let is_pager = rule.form() == Some(&Form::PagerDuty);
    let rest = if is_pager { ". Resolve the incident that it has opened" } else { "" };
    Ok(format!("alert {name}: delivered in {took}{rest}\n"))
}

fn message(rule: &AlertRule, manager: Name) -> Notification {
    let at = clock::wall();
    let target = Subject::Target("test".parse().expect("a name"));
    let change = Change::new(target, Condition::Down.since(at), Condition::Fine.since(at));
    let text = format!("alerts from {manager} reach {}; nothing is wrong", rule.name);
    let events = vec![AlertEvent { change, address: None, why: None, text, agents: Vec::new() }];
    let (id, alert) = (format!("{:016x}", clock::random()), rule.name.clone());
    Notification { id, at, alert, manager, test: true, events }
}
