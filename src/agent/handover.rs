//! Hands the agent over to a manager that it has joined while another one owned its configuration.
//!
//! Joining only leaves a [`Replacement`]. At its next start, the agent gives the owner some time to
//! get in contact, by every way that it had before, and only then connects to the new manager:
//!
//! - If the owner is gone, the new manager inherits the configuration and the stored results.
//! - Otherwise the owner keeps the agent, and the new one is a second manager. That is final, so a
//!   later outage of the owner hands nothing over.
//!
//! An agent normally has one joined manager. The link with the former key therefore lasts only while
//! its manager owns the configuration.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::link::reconnect::{self, FormerLink};
use super::replacement::Replacement;
use super::{Agent, lock};
use crate::base::error::Result;
use crate::base::units::HostPort;
use crate::model::{Id, Name};
use crate::net::resolve::Resolver;
use crate::sys::service::wait_until;
use crate::sys::threads::{self, STACK_BYTES};
use crate::sys::{clock, log};

/// How long the agent tries to reach the owner, which is enough for several attempts.
const DIAL_WAIT: Duration = Duration::from_secs(10);
/// How long an agent that listens waits for the owner, whose attempts are up to 19 s apart.
pub(super) const LISTEN_WAIT: Duration = Duration::from_secs(25);
/// How often to check whether the new manager has taken the owner's place.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Connects to the managers at `addresses`, and carries out the replacement in `dir` if there is one.
pub(super) fn connect_to_managers(
    agent: &Arc<Agent>,
    resolver: &Resolver,
    dir: &Path,
    mut addresses: Vec<HostPort>,
    is_listening: bool,
) -> Result<()> {
    if let Some((replacement, address)) = Replacement::load(dir) {
        addresses.retain(|other| *other != address);
        let wait = if is_listening {
            LISTEN_WAIT
        } else if replacement.former_access.is_some() || !addresses.is_empty() {
            DIAL_WAIT
        } else {
            Duration::ZERO
        };
        let handover = Handover {
            agent: Arc::clone(agent),
            resolver: resolver.clone(),
            dir: dir.to_path_buf(),
            replacement,
        };
        threads::start("handover", STACK_BYTES, move || {
            handover.run(address, wait).unwrap_or_else(log::line);
        })?;
    }
    for address in addresses {
        reconnect::start(agent, resolver.clone(), address, None)?;
    }
    Ok(())
}

/// Returns whether the agent has yet to decide which manager it works for.
pub(super) fn is_undecided(agent: &Agent, dir: &Path) -> bool {
    Replacement::read(dir).is_some_and(|it| !it.is_declined && owner(agent) == Some(it.former))
}

/// Returns the manager that owns the agent's configuration.
pub(super) fn owner(agent: &Agent) -> Option<Id> {
    lock(&agent.config).revision.as_ref().map(|revision| revision.owner)
}

pub(super) fn describe_replaced(former: &Name) -> String {
    format!("this agent now works for the new manager, instead of the former one ({former})")
}

pub(super) fn describe_kept(former: &Name) -> String {
    format!(
        "the first manager ({former}) is still in contact and keeps this agent, so the new one only \
         gets its results; to change that, run tcpmon-manager revoke NAME for this agent on the \
         first manager, and the new one takes over within two minutes"
    )
}

struct Handover {
    agent: Arc<Agent>,
    resolver: Resolver,
    dir: PathBuf,
    replacement: Replacement,
}

impl Handover {
    /// Waits up to `wait` for the owner, connects to the new manager at `address`, and returns when
    /// nothing is left to do. After a crash, it can run again from the start.
    fn run(mut self, address: HostPort, wait: Duration) -> Result<()> {
        let link = self.dial_former_manager()?;
        if self.is_still_owned() && !self.replacement.is_declined {
            // The new manager should get results even if the decision can't be saved.
            self.decide(wait, link.as_deref()).unwrap_or_else(log::line);
        }
        reconnect::start(&self.agent, self.resolver.clone(), address, None)?;

        while self.is_still_owned() && self.replacement.former_access.is_some() {
            clock::sleep(POLL_INTERVAL);
        }
        if let Some(link) = &link {
            link.close();
        }
        if !self.is_still_owned() {
            self.forget_former_manager(link.as_deref())?;
        }
        self.replacement.remove(&self.dir)
    }

    fn dial_former_manager(&self) -> Result<Option<Arc<FormerLink>>> {
        let Some(access) = &self.replacement.former_access else { return Ok(None) };
        if !self.is_still_owned() || !self.has_targets() {
            return Ok(None);
        }
        let link = Arc::new(FormerLink::new(self.replacement.former, access.key.clone()));
        let address = access.address.clone();
        reconnect::start(&self.agent, self.resolver.clone(), address, Some(Arc::clone(&link)))?;
        Ok(Some(link))
    }

    fn decide(&mut self, wait: Duration, link: Option<&FormerLink>) -> Result<()> {
        let Replacement { former, former_name, successor, successor_name, .. } = &self.replacement;
        let is_in_contact = wait_until(wait, &|| self.is_in_contact(*former));
        // Any manager may replace a configuration without targets.
        if !is_in_contact || !self.has_targets() {
            if lock(&self.agent.config).transfer(*former, *successor, successor_name)? {
                log::line(describe_replaced(former_name));
            }
            return Ok(());
        }

        self.replacement.is_declined = true;
        if !link.is_some_and(FormerLink::has_connected) {
            self.replacement.former_access = None;
        }
        self.replacement.update(&self.dir)?;
        log::line(describe_kept(&self.replacement.former_name));
        Ok(())
    }

    /// Stops keeping results for the former owner, unless it is connected with a key of its own.
    fn forget_former_manager(&self, link: Option<&FormerLink>) -> Result<()> {
        let Replacement { former, successor, .. } = self.replacement;
        // Until the agent knows the new manager, only the former one keeps its backlog in the spool.
        while !self.is_in_contact(successor) {
            clock::sleep(POLL_INTERVAL);
        }
        if link.is_some_and(FormerLink::has_connected) || !self.is_in_contact(former) {
            lock(&self.agent.managers).forget(former)?;
            self.agent.notifier.notify();
        }
        Ok(())
    }

    fn is_still_owned(&self) -> bool {
        owner(&self.agent) == Some(self.replacement.former)
    }

    fn has_targets(&self) -> bool {
        lock(&self.agent.config).has_targets()
    }

    fn is_in_contact(&self, manager: Id) -> bool {
        lock(&self.agent.managers).is_receiving(manager)
    }
}
