//! Turns probe results into timelines that record when each target was up, slow or down. The live
//! view, the status page, alerts and reports all read the same timelines, so they agree.
//!
//! A *row* is one target as seen by one agent. Evaluation has four stages:
//!
//! 1. `row_driver` distributes an agent's records to its rows, and [`record_router`] puts the
//!    results among them in time order.
//! 2. [`row`] builds each row's [`timeline`], using [`health`] to debounce single results.
//! 3. [`suppression`] masks the failures that a failed uplink or dependency explains, and
//!    `behind_line` those of private targets that failed with the line.
//! 4. [`quorum`] combines the rows of a target into the target's state.
//!
//! [`fleet_timelines`] runs the last two stages for a whole fleet, in the dependency order that
//! [`layout`] computes. `site` gives every verdict on an agent's line, LAN and host. Nothing
//! here does I/O or reads the clock.

#[macro_use]
pub mod clock_step;

pub mod behind_line;
pub mod blindness;
pub mod certificate;
pub mod downtime;
pub mod fleet_timelines;
pub mod health;
pub mod layout;
pub mod line_loss;
pub mod lossy;
pub mod lost_target;
pub mod own_address;
pub mod packet_loss;
pub mod quorum;
pub mod record_router;
pub mod root_causes;
pub mod row;
pub mod row_driver;
pub mod site;
pub mod suppression;
pub mod timeline;
