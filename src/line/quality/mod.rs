//! Measures how well the line works. Whether it works at all is the question of [`super::path`].
//!
//! The fates of packets go into the [`LineMeter`]. Out come the figures of each period, the line's
//! conditions, and the pings that the meter wants sent. It does no I/O and takes the time as an argument.
//!
//! Every packet becomes one of the [`samples`]. A [`window`] selects those that describe the line, the
//! detectors find [`symptoms`] in it, and one rule [places](sighting) them. Of these, only [`heavy_loss`] can explain
//! a target's failed probes. The [`sampler`] decides which pings that takes, within the [budget](ping_budget).

mod count;
mod drop_outs;
mod figures;
mod gaps;
mod heavy_loss;
mod hosts;
mod latency;
mod meter;
mod mild_loss;
mod ping_budget;
mod sampler;
mod samples;
mod sighting;
mod symptoms;
mod unanswered;
mod usual;
mod window;

pub use meter::{FirstPacket, LineMeter, Quality};
pub use ping_budget::Grant;
pub use symptoms::{Degradation, Episode};
pub use usual::UsualLatency;

#[cfg(test)]
mod tests;
