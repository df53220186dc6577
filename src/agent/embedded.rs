//! The agent within a manager's process: the same code and files as the program's. Its only manager
//! is in the same process, so nobody else can connect and it needs no key.

use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::link::{accept, session};
use super::options::AgentOptions;
use super::{Agent, start};
use crate::base::error::{Context, Result};
use crate::model::Name;
use crate::net::link::channel;
use crate::net::listen;
use crate::net::resolve::Resolver;
use crate::sys::files::{self, DirLock};
use crate::sys::threads::{self, STACK_BYTES};

/// See the module text. It probes for as long as the process lives.
pub struct BuiltIn {
    agent: Arc<Agent>,
    _lock: DirLock,
}

impl BuiltIn {
    /// Goes on from what is in `dir`. Results without a failure may wait
    /// for `sync_plain_every` until they are made durable.
    pub fn start(dir: &Path, name: &Name, sync_plain_every: Duration) -> Result<BuiltIn> {
        files::ensure_dir(dir)?;
        let lock = files::lock(dir)?;
        let agent =
            start(dir, AgentOptions::built_in(name, sync_plain_every), Resolver::default())?;
        Ok(BuiltIn { agent, _lock: lock })
    }

    /// A new connection to it, which it answers like any other.
    pub fn connect(&self) -> Result<TcpStream> {
        let doing = || "connect to the built-in agent".to_string();
        let (ours, theirs) = listen::pair().context(doing)?;
        let agent = Arc::clone(&self.agent);
        let answer = move || {
            let admit =
                |hello: &_, key: Option<&_>, _: &_| session::admit(&agent, hello, key, None);
            if let Ok((channel, session)) =
                channel::answer(theirs, &agent.me(), |_| Ok(None), admit)
            {
                accept::attend(session, channel, "within its process");
            }
        };
        threads::start("session", STACK_BYTES, answer)?;
        Ok(ours)
    }
}
