//! The encrypted link between a manager and an agent: its protocol, and the channel that carries it.

pub mod channel;
pub mod protocol;
