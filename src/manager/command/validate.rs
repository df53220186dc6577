//! `tcpmon-manager validate`: checks a fleet file and lists every problem with its position.

use std::path::PathBuf;

use crate::base::units::pluralize;
use crate::manager::command::args::{INSECURE, key_rule, startup_fleet_path};
use crate::manager::fleet_file::check;
use crate::sys::cli::{Args, EarlyExit, Program};

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager validate",
    about: "Checks a fleet file and lists every problem with its line and column.",
    usage: &["tcpmon-manager validate [FILE] [--insecure]"],
    opts: &[INSECURE],
    more: "Each problem is printed to stderr as FILE:LINE:COLUMN: KEY: MESSAGE. The exit code is 1 \
           if there are any.",
    free_max: 1,
};

pub fn command(args: &Args) -> Result<String, EarlyExit> {
    let path = match args.positionals().first() {
        Some(path) => PathBuf::from(path),
        None => startup_fleet_path(args)?,
    };
    let fleet = check(&path, key_rule(args))?;

    let file = path.display();
    let agents = pluralize(fleet.agents.len(), "agent");
    let targets = pluralize(fleet.targets.len(), "target");
    let mut out = format!("{file}: ok: {agents}, {targets}\n");
    if let Some(warning) = fleet.unprobed_warning() {
        out += &format!("warning: {warning}\n");
    }
    if !fleet.alerts.is_empty() {
        out += &format!("tcpmon-manager rehearse {file} shows which alerts it would have sent\n");
    }
    Ok(out)
}
