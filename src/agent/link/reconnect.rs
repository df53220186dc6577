//! Outgoing connections to managers, for agents behind NAT.
//!
//! One thread per manager connects, and reconnects with backoff whenever the link fails. After the
//! handshake, the session is the same as for an incoming connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::accept;
use super::session::{self, Session};
use crate::agent::{Agent, JOIN_HINT};
use crate::base::error::{Error, ErrorKind, Result};
use crate::base::units::HostPort;
use crate::line::path::{Contact, Dialled};
use crate::link::channel::{self, Channel};
use crate::model::key::Key;
use crate::model::{FailureKind, Id};
use crate::net::backoff::backoff_delay;
use crate::net::dial::DialResult;
use crate::net::resolve::Resolver;
use crate::sys::threads::{self, STACK_BYTES};
use crate::sys::{clock, log};

/// How often an agent that is waiting to reconnect checks whether to retry early. It does so if its
/// network has recovered, or if a connection attempt is needed to test the network.
const EARLY_RETRY_DELAY: Duration = Duration::from_secs(2);

/// Restricts a link to a manager that the agent had joined before the present one.
pub struct FormerLink {
    manager: Id,
    key: Key,
    has_connected: AtomicBool,
    is_closed: AtomicBool,
}

impl FormerLink {
    pub fn new(manager: Id, key: Key) -> FormerLink {
        FormerLink { manager, key, has_connected: false.into(), is_closed: false.into() }
    }

    pub fn has_connected(&self) -> bool {
        self.has_connected.load(Ordering::SeqCst)
    }

    /// Prevents further sessions.
    pub fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
    }

    fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::SeqCst)
    }

    /// Records a connection to `peer`, or fails if the link is closed or is for another manager.
    fn admit(&self, peer: Id) -> Result<()> {
        if self.is_closed() || peer != self.manager {
            return Err(Error::new("this agent has joined another manager"));
        }
        self.has_connected.store(true, Ordering::SeqCst);
        Ok(())
    }
}

/// Starts a thread that maintains a session with the manager at `address`.
pub fn start(
    agent: &Arc<Agent>,
    resolver: Resolver,
    address: HostPort,
    former: Option<Arc<FormerLink>>,
) -> Result<()> {
    agent.prober.recall_manager(&address);
    let agent = Arc::clone(agent);
    threads::start("reconnect", STACK_BYTES, move || {
        reconnect_loop(&agent, &resolver, &address, former.as_deref())
    })
    .map(drop)
}

/// Connects to the manager at `address` and runs a session, then reconnects with backoff, forever
/// or until `former` is closed. The backoff is reset only by a session in which the manager asked
/// for records.
fn reconnect_loop(
    agent: &Arc<Agent>,
    resolver: &Resolver,
    address: &HostPort,
    former: Option<&FormerLink>,
) {
    let mut failures = 0u32;
    let mut last_logged = String::new();
    // The index of the key to try. A key that works is reused, and after a rejection the next key
    // is tried.
    let mut key_index = 0usize;
    while !former.is_some_and(FormerLink::is_closed) {
        let outcome = connect(agent, resolver, address, former, &mut key_index);
        let is_connect_failure =
            outcome.as_ref().is_err_and(|error| error.kind() == ErrorKind::ConnectFailed);
        match outcome {
            Ok((channel, session)) => {
                if !session.is_flapping() {
                    last_logged.clear();
                }
                if accept::run_session(session, channel, &format!("at {address}"), true) {
                    failures = 0;
                }
            }
            Err(error) => {
                let mut text = error.to_string();
                let is_auth_failure = error.kind() == ErrorKind::AuthenticationFailed;
                if is_auth_failure && former.is_none() {
                    text += &format!("; to join again, {JOIN_HINT}");
                }
                let key_count = agent.keys.as_ref().map_or(0, Vec::len);
                let has_untried_key = is_auth_failure && failures as usize + 1 < key_count;
                // Log each error once, rather than on every attempt.
                if text != last_logged && !has_untried_key {
                    log::line(format_args!("manager at {address}: {text}"));
                    last_logged = text;
                }
            }
        }
        failures = failures.saturating_add(1);
        let delay = backoff_delay(failures, clock::random());
        if is_connect_failure {
            sleep_until_queried(agent, delay);
        } else {
            clock::sleep(delay);
        }
    }
}

/// Sleeps for `delay`, but returns early if the network monitor issues a "query": a request to
/// reconnect to the managers immediately.
///
/// The monitor issues a query when the agent's network has recovered, or to test the network. Even
/// a refused connection shows that the network works.
fn sleep_until_queried(agent: &Agent, delay: Duration) {
    let until = clock::mono().after(delay);
    let queries = agent.prober.path_summary().queries;
    while clock::mono() < until && agent.prober.path_summary().queries == queries {
        clock::sleep(until.since(clock::mono()).min(EARLY_RETRY_DELAY));
    }
}

/// Tells the prober whether a connection to a manager succeeded, which helps it decide whether the
/// agent's network is down.
fn record_attempt(agent: &Agent, dialled: &DialResult) {
    let outcome = match dialled.outcome.as_ref().err().map(|failure| failure.why) {
        None => Dialled::Accepted,
        Some(FailureKind::Refused) => Dialled::Refused,
        Some(FailureKind::Timeout | FailureKind::Unreachable) => Dialled::Unanswered,
        Some(_) => return,
    };
    if let Some(addr) = dialled.addr {
        agent.prober.record_contact(addr.ip(), Contact::ManagerDialled(addr.port(), outcome));
    }
}

/// Connects to the manager, performs the handshake, and starts a session. `key_index` selects the
/// key to try, and is advanced if the handshake fails.
fn connect(
    agent: &Arc<Agent>,
    resolver: &Resolver,
    address: &HostPort,
    former: Option<&FormerLink>,
    key_index: &mut usize,
) -> Result<(Channel, Arc<Session>)> {
    let keys = former.map(|link| vec![link.key.clone()]).or_else(|| agent.keys.clone());
    let mut channel =
        channel::dial(resolver, address, keys, key_index, &agent.me(), &mut |dialled| {
            record_attempt(agent, dialled)
        })?;
    if let Some(link) = former {
        link.admit(channel.peer.id)?;
    }
    let peer = channel.reader.stream().peer();
    match session::admit(agent, &channel.peer, channel.key.as_ref(), peer) {
        Ok(session) => Ok((channel, session)),
        Err(refusal) => {
            channel.refuse(&refusal.text);
            Err(Error::new(refusal.text))
        }
    }
}
