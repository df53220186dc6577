//! The agent's side of its links to managers: accepting or dialling a connection, handling the
//! manager's messages, and choosing what to send next.

pub(super) mod accept;
pub(super) mod reconnect;
pub(super) mod sender;
pub(super) mod session;
