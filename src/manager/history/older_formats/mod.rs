//! The files in which releases before the archive kept a year of timelines.
//!
//! They answer for time that has neither records nor an archived day, and a rollback needs them.

pub(super) mod days;
pub(super) mod sites;
