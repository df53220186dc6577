//! The defaults with which `serve` runs as the installed service.
//!
//! The service has both ports, unless its options move them. Its page always needs a token, because
//! a reverse proxy makes every visitor look like a client on loopback.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use crate::manager::command::args;
use crate::net::http::access::Access;
use crate::net::service_plan::{TOKEN_FILE, create_token};
use crate::sys::cli::{Args, EarlyExit};
use crate::sys::{container, environment, log};

/// The variable with the service's options. The unit and the init script define it, even if it is
/// empty.
const OPTIONS_VARIABLE: &str = "TCPMON_MANAGER_ARGS";
const PAGE_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 65430);

/// Returns whether systemd or OpenRC has started this process.
pub(super) fn is_service() -> bool {
    environment::variable(OPTIONS_VARIABLE).is_some() && !container::is_inside()
}

/// Returns the default ports, in the form of options.
pub(super) fn default_options() -> String {
    format!("--listen {} --http {PAGE_ADDRESS}", super::listening::OFFERED)
}

/// Returns the access policy of the service's page, and creates its token if that is missing.
pub(super) fn access(args: &Args) -> Result<Arc<Access>, EarlyExit> {
    let data = args::data_dir(args)?;
    let own_token = data.join(TOKEN_FILE);
    if args.get("--http-token-file").is_none_or(|file| own_token == *file) {
        // A full disk must not stop the monitoring. Without its token, the page stays closed.
        create_token(&data).unwrap_or_else(log::line);
    }
    Access::read_or(args, PAGE_ADDRESS, own_token).map(Arc::new)
}
