//! The archive: what each agent measured on each settled day, in a form that is small and quick to read.
//!
//! A day holds the input of [`FleetTimelines`](crate::manager::evaluate::fleet_timelines::FleetTimelines),
//! so quorums, dependencies, groups and maintenance apply to it as they do to records.
//!
//! | module | job |
//! |---|---|
//! | [`day`] | the file of a day |
//! | [`row`], [`figures`] | a target's timeline and causes, and its counts and latencies |
//! | [`site`], [`faults`] | a site's incidents, and the faults that excuse its targets |
//! | [`sources`] | what a day was computed from, and whether it still holds |
//! | [`packing`] | numbers as short text |

pub(super) mod day;
pub(super) mod faults;
pub(super) mod figures;
mod packing;
pub(super) mod row;
pub(super) mod site;
pub(super) mod sources;
