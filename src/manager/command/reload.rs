//! `tcpmon-manager reload`: makes the running manager apply its fleet file, and reports the outcome.

use std::sync::Arc;

use crate::base::error::Result;
use crate::manager::command::args::{DATA, data_dir};
use crate::manager::command::control_client::{LOAD, send_request_or_fail};
use crate::manager::command::status::describe_monitoring;
use crate::manager::runtime::Core;
use crate::sys::cli::{Args, EarlyExit, Program};

pub(super) const PROGRAM: Program = Program {
    name: "tcpmon-manager reload",
    about: "Makes the running manager apply its fleet file now.",
    usage: &["tcpmon-manager reload [--data DIR]"],
    opts: &[DATA],
    more: "The manager notices a changed file by itself within seconds. This command waits for the \
           outcome: the exit code is 1 if no manager is running, or if the file is rejected, in \
           which case its problems are printed and the previous configuration stays active.",
    free_max: 0,
};

pub(super) fn command(args: &Args) -> Result<String, EarlyExit> {
    Ok(send_request_or_fail(&data_dir(args)?, &[LOAD])?)
}

/// Handles a [`LOAD`] request in the running manager.
pub(super) fn handle_load(core: &Arc<Core>) -> Result<String> {
    core.reload()?;
    Ok(describe_monitoring(core) + "\n")
}
