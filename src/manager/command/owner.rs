//! Privilege separation for commands that root runs against another user's data directory.
//!
//! Commands that access the data directory are re-executed as its [`Owner`]. The fleet file may
//! belong to root, so commands that modify it keep running as root, and delegate only the
//! operations in [`DELEGATED_OPERATIONS`] to the owner.

use crate::manager::command::{args, invite, keygen, rehearse, secret_file};
use crate::manager::fleet_file;
use crate::net::control_socket;
use crate::sys::cli::{Args, EarlyExit};
use crate::sys::files::{self, FileOperation, Owner};

/// The file operations that root delegates to a child process that runs as another user.
pub const DELEGATED_OPERATIONS: &[FileOperation] = &[
    control_socket::CONTROL_REQUEST,
    control_socket::SLOW_CONTROL_REQUEST,
    invite::DELETE_KEYS,
    invite::LOCK_OUT,
    keygen::WRITE_KEYS,
    rehearse::REHEARSE,
    secret_file::DELETE,
    files::STORE_SECRET,
    fleet_file::KEEP_PREVIOUS,
    fleet_file::READ,
    fleet_file::REPLACE,
];

/// Runs `command` as the owner of the data directory, re-executing the program if necessary.
pub fn run_as_owner(args: &Args, command: super::Command) -> Result<String, EarlyExit> {
    let Some(owner) = Owner::controlling(&args::data_dir(args)?) else {
        return command(args);
    };
    let mut words = args.relocate(&owner.rest, |path| owner.translate_path(path));
    // Resolve the default fleet file here, because the new process runs as another user and in
    // another working directory.
    if !args.flag("--config") && args.program.options().any(|opt| opt.name == "--config") {
        let starts_manager = args.program.command() == "serve";
        let path =
            if starts_manager { args::startup_fleet_path(args)? } else { args::fleet_path(args)? };
        words.insert(1, format!("--config={}", owner.translate_path(&path).display()));
    }
    Err(owner.continue_as_owner(&words).into())
}
