//! The `tcpmon-manager` program: connects to all agents, stores their records, decides what is up
//! and what is down, and notifies people.
//!
//! A module may use only those above it in this list, as in `src/lib.rs`.
//!
//! ```text
//! rules    silences  fleet_file  judge
//! now      board
//! disk     store
//! work     shared  collect  alerts  exporter  core
//! text     show
//! past     past
//! views    web
//! program  command
//! ```

pub mod evaluate;
pub mod fleet_file;
pub mod silences;

pub mod board;

pub mod store;

pub mod alerts;
pub mod collect;
pub mod exporter;
pub mod runtime;
pub mod shared;

pub mod history;

pub mod display;
mod web;

pub mod command;

pub use command::{COMMANDS, main};

#[cfg(test)]
pub mod simulated;
