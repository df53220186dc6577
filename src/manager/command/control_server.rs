//! The server side of the control socket.
//!
//! Commands that need the running manager's in-memory state send it requests over this socket. The
//! interactive menu and the live status display use the same requests, even when they run inside
//! the manager's process.

use std::ffi::OsString;
use std::sync::Arc;

use crate::base::error::{Context, Error, Result};
use crate::base::json::{self, Field};
use crate::model::Name;

use crate::manager::command::control_client::{
    FORGET, FRAME, FREE_AGENT, HAS_DATA, HEARTBEAT_URLS, INVITE, LISTEN_ADDRESS, LOAD, NEVER_UP,
    NEW_SINCE, REVOKE, SUMMARY, TOKEN_FILE,
};
use crate::manager::command::remove::{self, forget};
use crate::manager::command::{
    add, alert, glance, invite, reload, report, shared_page, silence, status,
};
use crate::manager::runtime::Core;
use crate::manager::view::terminal;

use crate::net::control_socket;
use crate::sys::cli::{self, Args, EarlyExit, Program};
use crate::sys::files::zoneinfo::ZoneLoader;

/// Maximum number of requests handled concurrently. An alert test blocks until its receiver
/// responds, and must not hold up other requests.
const CONCURRENT_REQUESTS_MAX: usize = 4;

/// Starts serving the control socket. A failure is reported as a notice and isn't fatal.
pub fn listen(core: &Arc<Core>) {
    let shared = Arc::clone(core);
    let handle = move |line: &str| handle_line(&shared, line);
    if let Err(error) = control_socket::serve(core.data(), CONCURRENT_REQUESTS_MAX, handle) {
        core.notice(format!("{error}; other commands can't reach this manager"));
    }
}

/// Handles one request, encoded as a JSON array of words.
fn handle_line(core: &Arc<Core>, line: &str) -> Result<String> {
    let request = json::parse(line.as_bytes()).context(|| "read the request")?;
    let words = Vec::<String>::read(&request)?;
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    handle_request(core, &words)
}

/// Carries out a control request, and returns the text of the response. The first of `words` names
/// the request, and the rest are its arguments.
pub(super) fn handle_request(core: &Arc<Core>, words: &[&str]) -> Result<String> {
    match words {
        [LOAD] => reload::handle_load(core),
        [SUMMARY] => Ok(status::summary(core)),
        [report::UNFINISHED_MINUTES] => Ok(core.unfinished_minutes().json()),
        [FRAME, parameters @ ..] => render_frame(core, parameters),
        [FREE_AGENT, address] => Ok(core.free_agent(address.parse()?).unwrap_or_default()),
        [HEARTBEAT_URLS, names @ ..] => {
            let names: Vec<Name> =
                names.iter().map(|name| name.parse()).collect::<Result<_, _>>()?;
            let lines = names.iter().filter_map(|name| core.describe_heartbeat_url(name));
            Ok(lines.map(|line| line + "\n").collect())
        }
        [INVITE, agent, address @ ..] => {
            invite::handle_invite(core, agent, address.first().copied())
        }
        [LISTEN_ADDRESS] => Ok(core.listens_on.get().map_or_default(ToString::to_string)),
        [REVOKE, agent] => invite::handle_revoke(core, &agent.parse()?).map(|()| String::new()),
        [TOKEN_FILE] => Ok(core.token_file.get().map_or_default(|file| file.display().to_string())),
        [shared_page::REQUEST] => shared_page::handle_request(core),
        [glance::REQUEST, names @ ..] => Ok(glance::handle_request(core, names)),
        [NEVER_UP] => Ok(remove::handle_never_up(core)),
        [NEW_SINCE, since] => add::undo::handle_new_since(core, since),
        [HAS_DATA, selectors @ ..] => Ok(forget::handle_has_data(core, selectors)),
        [FORGET, words @ ..] => forget::handle_forget(core, words),
        ["alert", "test", name] => alert::handle_test(core, name),
        ["status", words @ ..] => {
            status::handle_status(core, &parse_args(&status::PROGRAM, words)?, None)
        }
        [status::RESULTS_REQUEST] => {
            status::handle_results(core, &parse_args(&status::PROGRAM, &[])?)
        }
        [status::FITTED_REQUEST, rows, words @ ..] => {
            let rows = rows.parse().map_err(|_| Error::new("expected a number of lines"))?;
            status::handle_status(core, &parse_args(&status::PROGRAM, words)?, Some(rows))
        }
        ["silence", words @ ..] => silence::silence(core, &parse_args(&silence::SILENCE, words)?),
        ["unsilence", words @ ..] => {
            silence::unsilence(core, &parse_args(&silence::UNSILENCE, words)?)
        }
        _ => Err(Error::new(format!("unknown request: {}", words.join(" ")))),
    }
}

/// Renders a frame of the live view. The last parameter, a time zone, is optional.
fn render_frame(core: &Core, parameters: &[&str]) -> Result<String> {
    let (parameters, zone) = match parameters {
        [layout @ .., zone] if layout.len() == 4 => {
            (layout, Some(ZoneLoader::default().load(zone)?))
        }
        layout => (layout, None),
    };
    terminal::render_frame(&core.board(), core.now(), zone, parameters)
        .ok_or_else(|| Error::new("expected PAGE COLUMNS ROWS COLOUR"))
}

/// Parses the command line that a client forwarded.
fn parse_args(program: &'static Program, words: &[&str]) -> Result<Args> {
    cli::parse(program, words.iter().map(OsString::from).collect()).map_err(|fail| match fail {
        EarlyExit::Usage(message) => Error::new(message),
        _ => Error::new("--help and --version are not available over the control socket"),
    })
}
