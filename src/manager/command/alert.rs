//! `tcpmon-manager alert test NAME`: sends a test message to an alert receiver and prints the
//! result.
//!
//! If a manager is running, it sends the message, so that the test takes the same path as a real
//! alert. Otherwise this process sends it.

use std::sync::Arc;

use crate::base::error::{Context, Error, Result};
use crate::base::units::format_latency;
use crate::base::{hint, json};
use crate::config::unknown_name_message;
use crate::fleet::Fleet;
use crate::manager::command::args::{CONFIG_IN_USE, DATA, data_dir, fleet_path};
use crate::manager::command::{control_client, owner};
use crate::manager::fleet_file;
use crate::manager::runtime::Core;
use crate::model::alert::{
    AlertEvent, AlertRule, Change, Condition, DeliveryMethod, Notification, PayloadFormat, Subject,
};
use crate::model::{Mono, Name, micros};
use crate::net::delivery::{Attempt, Receipt, deliver};
use crate::net::http::{DeliveryError, Dialer};
use crate::net::resolve::Resolver;
use crate::sys::cli::{Args, EarlyExit, Program};
use crate::sys::{clock, host};

const WARNING: &str = "warning: ";

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager alert",
    about: "Sends a test message to an alert receiver, and reports the result.",
    usage: &["tcpmon-manager alert test NAME [--json] [--config FILE]"],
    opts: &["--json  print the result as a JSON document", CONFIG_IN_USE, DATA],
    more: "",
    positionals_max: 2,
};

/// Runs `alert test NAME`. The running manager sends the test message, unless there is none or
/// `--config` is given. In those cases it is sent directly, as the data directory's owner.
pub fn command(args: &Args) -> Result<String, EarlyExit> {
    if !matches!(args.positionals(), [verb, _] if verb == "test") {
        let list = hint::manager("set alert:*");
        return Err(EarlyExit::Usage(format!(
            "expected test NAME; to list the receivers, run: {list}"
        )));
    }
    if !args.flag("--config")
        && let Some(response) =
            control_client::send_request(&data_dir(args)?, &["alert", "test", receiver_name(args)])?
    {
        return Ok(render(args, response));
    }
    owner::run_as_owner(args, |args| {
        let fleet = fleet_file::read(&fleet_path(args)?)?;
        let rule = find_rule(&fleet, receiver_name(args))?;
        let attempt = test_notification(&fleet, rule, host::name("manager")).into();
        let start = clock::mono();
        let result = deliver(&Dialer::new(&Resolver::default()), rule, &attempt, &fleet.base);
        let text = describe_result(rule, result, start);
        Ok(render(args, text.context(|| "tested without a running manager")?))
    })
}

/// Returns NAME, which may be written as `alert:NAME`, like in other commands.
fn receiver_name(args: &Args) -> &str {
    let name = &args.positionals()[1];
    name.trim_prefix("alert:")
}

/// Returns the text of [`describe_result`], or with `--json` the same as a document.
fn render(args: &Args, text: String) -> String {
    if !args.flag("--json") {
        return text;
    }
    let warnings = text.lines().filter_map(|line| line.strip_prefix(WARNING));
    let warnings: Vec<String> = warnings.map(str::to_string).collect();
    json::document(|o| {
        o.str("alert", receiver_name(args)).field("delivered", &true).field("warnings", &warnings);
    })
}

/// Handles `alert test` in the running manager, after reloading the fleet file if it has changed.
pub fn handle_test(core: &Arc<Core>, name: &str) -> Result<String> {
    core.reload_now()?;
    let fleet = core.fleet();
    let rule = find_rule(&fleet, name)?;
    let attempt = Attempt::from(test_notification(&fleet, rule, core.options.name.clone()));
    let start = clock::mono();
    let result = deliver(&Dialer::new(&core.resolver), rule, &attempt, &fleet.base);
    core.receivers.record_test(core, &attempt, &result);
    match describe_result(rule, result, start) {
        Err(error) if matches!(rule.method, DeliveryMethod::Run(_)) => {
            Err(Error::new(format!("{error}; see the manager's log for the program's output")))
        }
        outcome => outcome,
    }
}

fn find_rule<'f>(fleet: &'f Fleet, name: &str) -> Result<&'f AlertRule> {
    fleet.alerts.iter().find(|rule| rule.name.as_str() == name).ok_or_else(|| {
        let names = fleet.alerts.iter().map(|rule| rule.name.as_str());
        Error::new(unknown_name_message("alert", name, names))
    })
}

/// Formats the result of sending a test alert, or returns the error if the delivery failed. `start`
/// is when the delivery began.
fn describe_result(
    rule: &AlertRule,
    result: Result<Receipt, DeliveryError>,
    start: Mono,
) -> Result<String> {
    let receipt = result.map_err(|failed| failed.error)?;
    let elapsed = format_latency(micros(clock::mono().since(start)));

    let is_pagerduty = rule.format() == Some(&PayloadFormat::PagerDuty);
    let hint = if is_pagerduty { ". Resolve the incident that it has opened" } else { "" };
    let mut out = format!("alert {}: delivered in {elapsed}{hint}\n", rule.name);
    for refused in &receipt.refused {
        let hint =
            if refused.is_temporary { "a real alert would be retried" } else { "check \"to\"" };
        out += &format!("{WARNING}{refused}; {hint}\n");
    }
    if let Some(warning) = receipt.warning {
        out += &format!("{WARNING}{warning}\n");
    }
    Ok(out)
}

fn test_notification(fleet: &Fleet, rule: &AlertRule, manager: Name) -> Notification {
    let at = clock::wall();
    let target = Subject::Target("test".parse().expect("\"test\" is a valid name"));
    let change = Change::new(target, Condition::Down.since(at), Condition::Fine.since(at));
    let text = format!(
        "this is only a test, marked as urgent like a real outage; alerts from {manager} reach {}",
        rule.name
    );
    let events = vec![AlertEvent { url: fleet.page.link_to(""), ..AlertEvent::new(change, text) }];
    let id = format!("{:016x}", clock::random());
    Notification {
        id,
        at,
        alert: rule.name.clone(),
        manager,
        test: true,
        events,
        listed_max: None,
        saved_subject: None,
    }
}
