//! The `tcpmon-manager` program: it connects to the agents, stores their records, decides which
//! targets are up or down, and sends alerts.
//!
//! The submodules are declared in layers, lowest first. No module depends on a higher layer.

#[macro_use]
pub(crate) mod evaluate;
pub(crate) mod fleet_file;
pub(crate) mod silences;

pub(crate) mod gate;

pub(crate) mod board;
pub(crate) mod wording;

pub mod store;

pub(crate) mod alerts;
pub(crate) mod collect;
pub(crate) mod export;
pub(crate) mod runtime;
pub(crate) mod shared;

pub(crate) mod history;

pub(crate) mod view;

pub(crate) mod command;

pub use command::main;

#[cfg(test)]
#[path = "../sim/fakes/manager.rs"]
pub(crate) mod simulated;
