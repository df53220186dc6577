//! The manager's side of a session without threads and sockets.

use std::sync::Arc;

use super::intake::Intake;
use super::{Link, lock, next_keepalive};
use crate::base::error::{Error, Result};
use crate::model::Mono;
use crate::model::config::Capabilities;
use crate::net::link::protocol::Hello;
use crate::sys::clock;
use crate::sys::files::simulated as disk;

/// See the module text.
pub struct SimLink {
    pub(super) link: Arc<Link>,
    intake: Intake,
    keepalive_at: Mono,
    /// Rings heard when it last had nothing to say.
    bell: u64,
}

impl SimLink {
    /// Begins a session with an agent that has said `hello`.
    pub fn begin(link: &Arc<Link>, hello: &Hello) -> Result<SimLink> {
        link.begin_session(hello, None, [link.manager.now(); 2], None)?;
        lock(&link.inner).listed_capabilities = Some(Capabilities::default());
        Ok(SimLink {
            link: Arc::clone(link),
            intake: Intake::new(link),
            keepalive_at: next_keepalive(),
            bell: 0,
        })
    }

    /// Takes a line of the agent's.
    pub fn hear(&mut self, line: &[u8]) -> Result<()> {
        disk::took();
        self.intake.line(line)?;
        self.has_not_waited()
    }

    /// Does what is to be done when no more lines are at hand.
    pub fn settle(&mut self) -> Result<()> {
        disk::took();
        self.intake.flush();
        self.intake.sync_if_due();
        self.has_not_waited()
    }

    /// The link's thread may not wait for a sync: what comes next would reach the board late.
    fn has_not_waited(&self) -> Result<()> {
        let is_late = !disk::took().is_zero();
        if is_late { Err(Error::new("it waited for its disk")) } else { Ok(()) }
    }

    /// When something is next to be done without a line.
    pub fn next_at(&self) -> Mono {
        let now = clock::mono();
        let say = if self.link.bell.heard() == self.bell { self.keepalive_at } else { now };
        self.intake.next_at().min(say)
    }

    /// What is to be said; nothing when all is said for now.
    pub fn say(&mut self) -> String {
        let generation = self.link.bell.heard();
        let out = self.link.take_outgoing(&mut self.keepalive_at);
        if out.is_empty() {
            self.bell = generation;
        }
        out
    }

    /// Why it was cut from inside the manager, if it was.
    pub fn why_over(&self) -> Option<String> {
        let inner = lock(&self.link.inner);
        inner.session.as_ref().map_or(Some("over".into()), |live| live.end_reason.clone())
    }

    /// Ends it, as the link does when its connection is gone.
    pub fn end(mut self, why: &str) {
        self.intake.finish();
        self.link.record_disconnect(why);
    }
}
