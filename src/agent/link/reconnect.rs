//! Connects to managers, for agents behind NAT. It has a thread for each manager, which reconnects
//! again and again. Once connected, there is no difference to a manager that has connected.

use std::sync::Arc;

use super::accept;
use super::session::{self, Session};
use crate::agent::{Agent, INVITE};
use crate::base::error::{Error, ErrorKind, Result};
use crate::base::units::HostPort;
use crate::net::backoff::back_off;
use crate::net::link::channel::{self, Channel};
use crate::net::resolve::Resolver;
use crate::sys::clock;
use crate::sys::log;
use crate::sys::threads::{self, STACK_BYTES};

/// Keeps a session with the manager at `address` from now on.
pub fn start(agent: &Arc<Agent>, resolver: Resolver, address: HostPort) -> Result<()> {
    let agent = Arc::clone(agent);
    threads::start("outward", STACK_BYTES, move || keep(&agent, &resolver, &address)).map(drop)
}

fn keep(agent: &Arc<Agent>, resolver: &Resolver, address: &HostPort) {
    let mut failures = 0u32;
    let mut told = String::new();
    // Of several keys, use the one that worked last, else try each in turn.
    let mut turn = 0usize;
    loop {
        match greet(agent, resolver, address, &mut turn) {
            Ok((channel, session)) => {
                told.clear();
                if accept::attend(session, channel, &format!("at {address}")) {
                    failures = 0;
                }
            }
            Err(error) => {
                // A manager that can't be reached is reported once, not at every try.
                let mut text = error.to_string();
                let is_unauthentic = error.kind() == ErrorKind::AuthenticationFailed;
                if is_unauthentic {
                    text += &format!("; to join again, {INVITE}");
                }
                // Another key may fit.
                let keys = agent.keys.as_ref().map_or(0, Vec::len);
                if text != told && !(is_unauthentic && failures as usize + 1 < keys) {
                    log::line(format_args!("manager at {address}: {text}"));
                    told = text;
                }
            }
        }
        failures = failures.saturating_add(1);
        clock::sleep(back_off(failures, clock::random()));
    }
}

/// Connects, and takes the manager's hello.
fn greet(
    agent: &Arc<Agent>,
    resolver: &Resolver,
    address: &HostPort,
    turn: &mut usize,
) -> Result<(Channel, Arc<Session>)> {
    let mut channel = channel::dial(resolver, address, agent.keys.clone(), turn, &agent.me())?;
    let peer = channel.reader.stream().peer();
    match session::admit(agent, &channel.peer, channel.key.as_ref(), peer) {
        Ok(session) => Ok((channel, session)),
        Err(refusal) => {
            channel.refuse(&refusal.text);
            Err(Error::new(refusal.text))
        }
    }
}
