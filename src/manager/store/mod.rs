//! The manager's data directory: record histories, per-agent state and invitations.

pub mod agent_state;
pub(crate) mod archive;
pub mod clock_correction;
pub(crate) mod heartbeat_secrets;
pub(crate) mod history;
pub(crate) mod inventory;
pub(crate) mod invitations;
pub(crate) mod matching;
pub mod replay;
pub(crate) mod run_log;
pub(crate) mod tail;
