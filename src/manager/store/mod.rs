//! The manager's data directory: record histories, per-agent state and invitations.

pub mod clocks;
pub mod history;
pub mod invitations;
pub mod replay;
pub mod runs;
pub mod state;
pub mod tail;
