//! Decides which alerts to send to each receiver, either live or in a rehearsal (a dry run over
//! past results).
//!
//! The `receiver` module compares the current state of targets and agents with what each receiver
//! was last told, and builds a message from the differences. The `dispatcher` module saves the
//! message and then delivers it.

mod coverage;
pub mod dispatcher;
pub mod receiver;
pub mod rehearse;

#[cfg(test)]
mod tests;
