//! The second listener with which a manager in a container shares its page.
//!
//! A container's ports are published when it is created, and `up` can't change them or restart it.
//! The host therefore publishes the port of `--http` on its loopback only, and this one everywhere.
//! Nothing listens on it until there is a token.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use crate::base::error::{Error, Result};
use crate::manager::fleet_file::absolute_path;
use crate::manager::runtime::Core;
use crate::net::http::access::Access;
use crate::net::service_plan::TOKEN_FILE;
use crate::sys::{container, files};

const PORT: u16 = 65431;

/// The control request that calls [`open`]. The response is the page's address, or is empty if the
/// manager has no page.
pub(super) const REQUEST: &str = "open shared page";

/// Opens the shared page if `up --share` has created its token, unless the page has a token already.
pub(super) fn open(core: &Core) -> Result<()> {
    let file = absolute_path(&core.data().join(TOKEN_FILE));
    if !container::is_inside() || core.token_file.get().is_some() || !files::exists(&file) {
        return Ok(());
    }
    let serve = core.serve_page.get();
    let serve = serve.ok_or_else(|| Error::new("this manager has no page: it needs --http"))?;
    let address = SocketAddr::from((Ipv4Addr::UNSPECIFIED, PORT));
    core.set_http_address(Some(serve(Arc::new(Access::with_token(address, file.clone())))?));
    core.token_file.get_or_init(|| file);
    Ok(())
}

pub(super) fn handle_request(core: &Core) -> Result<String> {
    open(core)?;
    Ok(core.http_address().map_or_default(|address| address.to_string()))
}

/// Returns the address at which the listener of `--http` is published. In a container, that is the
/// host's loopback while the page has no token.
pub(super) fn published_address(bound: SocketAddr, has_token: bool) -> SocketAddr {
    if container::is_inside() && bound.ip().is_unspecified() && !has_token {
        return (Ipv4Addr::LOCALHOST, bound.port()).into();
    }
    bound
}
