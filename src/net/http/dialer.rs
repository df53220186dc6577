//! Opens the connections of a delivery, and learns from its outcome.

use std::cell::Cell;
use std::net::SocketAddr;
use std::time::Duration;

use super::DeliveryError;
use crate::base::error::{Error, ErrorKind};
use crate::base::units::{AddressScope, HostPort};
use crate::model::Mono;
use crate::net::connection::Connection;
use crate::net::dial::dial_once;
use crate::net::resolve::Resolver;
use crate::sys::clock;

/// How long connecting may take while this host's line is down. A connection that takes longer
/// would succeed just when the line returns, and carry a message which says that it is down.
const OFFLINE_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Connects to the server of an alert receiver or an export, or to its proxy.
pub struct Dialer<'a> {
    pub resolver: &'a Resolver,
    /// Whether this host's line is thought to be down.
    pub is_offline: bool,
    latest: Cell<Option<Dialled>>,
}

/// What became of an attempt to connect.
enum Dialled {
    Connected(HostPort, SocketAddr),
    /// A name could not be resolved, or a public address could not be reached.
    NoInternet,
}

impl<'a> Dialer<'a> {
    pub fn new(resolver: &'a Resolver) -> Dialer<'a> {
        Dialer { resolver, is_offline: false, latest: Cell::new(None) }
    }

    /// Opens a connection on which all I/O must finish before `deadline`.
    pub fn connect(&self, address: &HostPort, deadline: Mono) -> Result<Connection, String> {
        let mut connect_by = deadline;
        if self.is_offline {
            connect_by = deadline.min(clock::mono().after(OFFLINE_CONNECT_TIMEOUT));
        }
        let dialled = dial_once(self.resolver, address, connect_by);
        match dialled.outcome {
            Ok(mut stream) => {
                self.latest.set(dialled.addr.map(|addr| Dialled::Connected(address.clone(), addr)));
                stream.deadline = deadline;
                Ok(Connection::new(stream))
            }
            Err(failure) => {
                let needs_internet =
                    dialled.addr.is_none_or(|addr| AddressScope::is_public(addr.ip()));
                self.latest.set(needs_internet.then_some(Dialled::NoInternet));
                Err(failure.text)
            }
        }
    }

    /// Handles the failure of the delivery that last called [`Dialer::connect`].
    ///
    /// If it got a connection, the next attempt tries the server's other addresses first. If it may
    /// have failed for lack of internet access, the error gets the kind [`ErrorKind::ConnectFailed`].
    pub fn record_failure(&self, mut failed: DeliveryError) -> DeliveryError {
        match self.latest.take() {
            Some(Dialled::Connected(address, addr)) => self.resolver.avoid_address(&address, addr),
            Some(Dialled::NoInternet) => {
                failed.error = Error::with_kind(ErrorKind::ConnectFailed, failed.error.to_string());
            }
            None => {}
        }
        failed
    }
}
