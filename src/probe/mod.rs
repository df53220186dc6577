//! The kinds of check, one module each, and the schedule that decides when they run.

pub mod network_state;
pub mod schedule;
pub mod tcp;
