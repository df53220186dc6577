//! The manager's data directory: record histories, per-agent state and invitations.

pub mod agent_state;
pub(crate) mod archive;
pub mod clock_correction;
pub(crate) mod heartbeat_secrets;
pub mod history;
pub(crate) mod inventory;
pub mod invitations;
pub(crate) mod matching;
pub mod replay;
pub mod run_log;
pub mod tail;
