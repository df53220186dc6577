//! Integration tests that run the real programs on ephemeral loopback ports and wait for their
//! output. `support` starts and monitors the programs; every other module tests one subject.

mod account;
mod agent;
mod alerts;
mod budget;
mod bugs;
mod check;
#[cfg(unix)]
mod ci;
#[cfg(unix)]
mod containers;
mod edit;
mod first;
mod fleet;
mod guest;
mod guide;
mod handover;
mod heartbeats;
mod help;
#[cfg(unix)]
mod hints;
mod history;
mod http_checks;
mod identity;
mod kinds;
mod protocol;
#[cfg(unix)]
mod readme;
mod reference;
mod rehearse;
mod scenario;
mod script;
mod scripting;
mod server;
mod silence;
mod sites;
mod state_files;
mod support;
mod target;
mod tidy;
mod torture;
mod trust;
mod unchecked;
mod web;
