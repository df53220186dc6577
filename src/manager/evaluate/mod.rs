//! Decides what is up and what is down. A row's timeline comes from its results, a target's from
//! those of its rows. The live view, the page, alerts and `report` all read these timelines.
//!
//! ```text
//! records ─► row's timeline ─► target's timeline ─► the board, reports
//! ```

pub(crate) mod blindness;
pub mod certificate;
pub mod fleet_timelines;
pub mod health;
pub mod layout;
pub mod packet_loss;
pub mod quorum;
pub mod record_router;
pub mod row;
pub mod suppression;
pub mod timeline;
