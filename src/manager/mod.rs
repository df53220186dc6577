//! The `tcpmon-manager` program: it connects to the agents, stores their records, decides which
//! targets are up or down, and sends alerts.
//!
//! The submodules are declared in layers, lowest first. No module depends on a higher layer.

#[macro_use]
pub mod evaluate;
pub mod fleet_file;
pub mod silences;

pub(crate) mod gate;

pub mod board;
pub(crate) mod wording;

pub mod store;

pub mod alerts;
pub mod collect;
pub mod export;
pub mod runtime;
pub mod shared;

pub mod history;

pub mod view;

pub mod command;

pub use command::{COMMANDS, main};

#[cfg(test)]
#[path = "../sim/fakes/manager.rs"]
pub mod simulated;
