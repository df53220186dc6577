//! The built-in agent, which runs inside a manager's process.
//!
//! It uses the same code and files as a standalone agent. It doesn't listen on any socket, so only
//! its own manager can reach it and no key is needed.

use std::net::{IpAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::heartbeat_route::HeartbeatRoute;
use super::link::{accept, session};
use super::options::AgentOptions;
use super::{Agent, start};
use crate::base::error::{Context, Result};
use crate::line::path::Contact;
use crate::link::channel;
use crate::model::Name;
use crate::net::listen;
use crate::net::resolve::Resolver;
use crate::sys::files::{self, DirLock};
use crate::sys::threads::{self, STACK_BYTES};

/// A handle to the built-in agent, which keeps probing until the process exits.
pub struct EmbeddedAgent {
    agent: Arc<Agent>,
    _lock: DirLock,
}

impl EmbeddedAgent {
    /// Starts the agent, resuming from the state in `dir`.
    ///
    /// `sync_plain_every` is the maximum delay before successful results are fsynced.
    /// `receives_heartbeats` must be `true` if the manager serves HTTP, and so can receive
    /// heartbeat check-ins.
    pub fn start(
        dir: &Path,
        name: &Name,
        sync_plain_every: Duration,
        receives_heartbeats: bool,
    ) -> Result<EmbeddedAgent> {
        files::ensure_dir(dir)?;
        let lock = files::lock(dir)?;
        let options =
            AgentOptions { receives_heartbeats, ..AgentOptions::built_in(name, sync_plain_every) };
        let agent = start(dir, options, Resolver::default().with_control())?;
        #[cfg(test)]
        agent.prober.confinement.confine_to_loopback();
        Ok(EmbeddedAgent { agent, _lock: lock })
    }

    pub fn heartbeat_route(&self) -> HeartbeatRoute {
        HeartbeatRoute(Arc::clone(&self.agent.prober))
    }

    /// Records that a message arrived from the remote agent at `ip`, which shows that this host's
    /// network works.
    pub fn record_delivery(&self, ip: IpAddr) {
        self.agent.prober.record_contact(ip, Contact::AgentMessage);
    }

    /// Opens an in-process connection, which the agent serves like any other link.
    pub fn connect(&self) -> Result<TcpStream> {
        let (manager_end, agent_end) =
            listen::socket_pair().context(|| "connect to the built-in agent")?;
        let agent = Arc::clone(&self.agent);
        threads::start("session", STACK_BYTES, move || serve(&agent, agent_end))?;
        Ok(manager_end)
    }
}

/// Performs the handshake without a key, and runs the session until it ends.
fn serve(agent: &Arc<Agent>, stream: TcpStream) {
    let admit = |hello: &_, key: Option<&_>, _: &_| session::admit(agent, hello, key, None);
    let handshake = channel::accept_handshake(stream, &agent.me(), |_| Ok(None), admit);
    if let Ok((channel, session)) = handshake {
        accept::run_session(session, channel.in_process(), "in-process", false);
    }
}
