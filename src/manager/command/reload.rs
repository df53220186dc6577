//! `tcpmon-manager reload`: makes the running manager apply its fleet file, and reports the outcome.

use std::sync::Arc;

use crate::base::error::Result;
use crate::base::json;
use crate::manager::command::args::{DATA, data_dir, running_fleet_path};
use crate::manager::command::control_client::{LOAD, send_request_or_fail};
use crate::manager::command::status::describe_monitoring;
use crate::manager::command::tokens;
use crate::manager::runtime::Core;
use crate::sys::cli::{Args, EarlyExit, Program};
use crate::sys::environment;

/// Maximum number of warnings in a response. Thousands of targets may share one variable.
const WARNINGS_MAX: usize = 5;

pub(super) const PROGRAM: Program = Program {
    name: "tcpmon-manager reload",
    about: "Makes the running manager apply its fleet file now.",
    usage: &["tcpmon-manager reload [--json] [--data DIR]"],
    opts: &["--json  print the outcome as a JSON document", DATA],
    more: "The manager notices a changed file by itself within seconds. This command waits for the \
           outcome: the exit code is 1 if no manager is running, or if the file is rejected, in \
           which case its problems are printed and the previous configuration stays active.",
    positionals_max: 0,
};

pub(super) fn command(args: &Args) -> Result<String, EarlyExit> {
    let text = send_request_or_fail(&data_dir(args)?, &[LOAD])?;
    if !args.flag("--json") {
        return Ok(text);
    }
    let file = running_fleet_path(args).map(|path| path.display().to_string());
    Ok(json::document(|o| _ = o.field("applied", &true).or_null("file", file)))
}

/// Handles a [`LOAD`] request in the running manager. The response may end with warnings.
pub(super) fn handle_load(core: &Arc<Core>) -> Result<String> {
    core.reload()?;
    let mut text = describe_monitoring(core) + "\n";
    let warnings = core.fleet().environment_warnings(&environment::variable, "is disabled");
    for warning in warnings.iter().take(WARNINGS_MAX) {
        text += &format!(
            "warning: {warning}; correct the manager's environment (with systemd, in /etc/default/tcpmon-manager), and restart it\n"
        );
    }
    for warning in tokens::file_warnings(&core.fleet()).iter().take(WARNINGS_MAX) {
        text += &format!("warning: {warning}\n");
    }
    Ok(text)
}
