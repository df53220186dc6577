//! tcpmon: a distributed network monitor in three programs.
//!
//! The top-level modules are layers, and each may use only those listed before it: [`base`],
//! [`model`], [`sys`], [`net`], [`probe`], and then the programs [`agent`], [`manager`] and
//! [`server`]. The manager embeds an agent; otherwise the programs are independent.
//!
//! Only `sys`, `net` and `probe` touch the clock, files and sockets directly. Decision logic takes
//! the time as an argument, so that the simulator can run whole fleets in one thread.
#![forbid(unsafe_code)]

/// Re-exports a module of `compat`, which has the names that earlier releases had in this place.
macro_rules! old_names {
    ($module:ident) => {
        #[cfg(not(test))]
        #[doc(hidden)]
        pub use crate::compat::$module::*;
    };
}

pub mod agent;
pub mod base;
pub mod manager;
pub mod model;
pub mod net;
pub mod probe;
pub mod server;
pub mod sys;

#[cfg(not(test))]
mod compat;
#[cfg(test)]
mod sim;

old_names!(in_root);
