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

pub mod fleet_file;
pub mod judge;
pub mod silences;

pub mod board;

pub mod store;

pub mod alerts;
pub mod collect;
pub mod core;
pub mod exporter;
pub mod shared;

pub mod past;

pub mod show;
mod web;

pub mod command;

pub use command::{COMMANDS, main};

#[cfg(test)]
pub mod simulated;
