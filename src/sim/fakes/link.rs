//! The manager's side of a session, without threads or sockets.

use std::net::IpAddr;
use std::sync::Arc;

use super::intake::Intake;
use super::{Link, lock, next_keepalive};
use crate::base::error::{Error, Result};
use crate::link::protocol::Hello;
use crate::manager::board::Origin;
use crate::model::Mono;
use crate::sys::clock;
use crate::sys::files::simulated as disk;

/// A manager's session with one agent, driven step by step.
pub struct SimLink {
    pub(super) link: Arc<Link>,
    intake: Intake,
    keepalive_at: Mono,
    /// The notification count when the session last had nothing to send.
    seen_generation: u64,
}

impl SimLink {
    /// Starts a session with an agent that has sent `hello`.
    pub fn begin(link: &Arc<Link>, hello: &Hello) -> Result<SimLink> {
        link.begin_session(hello, None, [link.manager.now(); 2], None)?;
        Ok(SimLink {
            link: Arc::clone(link),
            intake: Intake::new(link),
            keepalive_at: next_keepalive(),
            seen_generation: 0,
        })
    }

    /// Sets the addresses at both ends of the connection.
    pub fn set_origin(&self, agent: IpAddr, manager: IpAddr) {
        lock(&self.link.inner).shown.origin = Some(Origin::new(agent, manager, None));
    }

    /// Handles a line from the agent.
    pub fn hear(&mut self, line: &[u8]) -> Result<()> {
        disk::took();
        self.intake.line(line)?;
        self.has_not_waited()
    }

    /// Runs the work that follows once no more input is buffered.
    pub fn settle(&mut self) -> Result<()> {
        disk::took();
        self.intake.flush();
        self.intake.sync_if_due();
        self.has_not_waited()
    }

    /// The link thread must not block on fsync, which would delay later records on their way to the
    /// board.
    fn has_not_waited(&self) -> Result<()> {
        let is_late = !disk::took().is_zero();
        if is_late { Err(Error::new("it waited for its disk")) } else { Ok(()) }
    }

    /// Returns the next timer deadline.
    pub fn next_at(&self) -> Mono {
        let now = clock::mono();
        let say = if self.link.notifier.generation() == self.seen_generation {
            self.keepalive_at
        } else {
            now
        };
        self.intake.next_at().min(say)
    }

    /// Returns the next output to send, which is empty if nothing is pending.
    pub fn say(&mut self) -> String {
        let generation = self.link.notifier.generation();
        let out = self.link.take_outgoing(&mut self.keepalive_at);
        if out.is_empty() {
            self.seen_generation = generation;
        }
        out
    }

    /// Returns the reason if the manager has closed the session.
    pub fn why_over(&self) -> Option<String> {
        let inner = lock(&self.link.inner);
        inner.session.as_ref().map_or(Some("over".into()), |live| live.end_reason.clone())
    }

    /// Ends the session as if the connection had been lost.
    pub fn end(mut self, why: &str) {
        self.intake.finish();
        self.link.record_disconnect(why);
    }
}
