//! Collects records from the agents, stores them, and enforces the retention limit.

pub mod link;
pub mod retention;
