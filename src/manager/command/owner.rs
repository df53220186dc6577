//! Privilege separation for commands that root runs against another user's data directory.
//!
//! Commands that access the data directory are re-executed as its [`Owner`]. The fleet file may
//! belong to root, so commands that modify it keep running as root, and delegate only the
//! operations in [`DEEDS`] to the owner.

use crate::manager::command::{args, invite, keygen, rehearse};
use crate::manager::fleet_file;
use crate::net::control_socket;
use crate::sys::cli::{Args, Fail};
use crate::sys::files::{Deed, Owner};

/// The operations that a child process can perform for root as another user.
pub const DEEDS: &[Deed] = &[
    control_socket::ASK,
    control_socket::AWAIT,
    invite::DELETE_KEYS,
    keygen::WRITE_KEYS,
    rehearse::REHEARSE,
    fleet_file::READ,
    fleet_file::REPLACE,
];

/// Runs `command` as the owner of the data directory, re-executing the program if necessary.
pub fn owned(args: &Args, command: fn(&Args) -> Result<String, Fail>) -> Result<String, Fail> {
    let Some(owner) = Owner::of(&args::data(args)?) else {
        return command(args);
    };
    let mut words = args.from_elsewhere(&owner.rest, |path| owner.sees(path));
    // The new process has another user and working directory, so resolve the default file here.
    if !args.flag("--config") && args.program.options().any(|opt| opt.name == "--config") {
        let starts_manager = args.program.command() == "serve";
        let path =
            if starts_manager { args::own_fleet_path(args)? } else { args::fleet_path(args)? };
        words.insert(1, format!("--config={}", owner.sees(&path).display()));
    }
    Err(owner.take_over(&words).into())
}
