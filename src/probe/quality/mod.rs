//! Measures how well the line works. Whether it works at all is the question of [`super::path`].
//!
//! The fates of packets go into the [`LineMeter`]. Out come the figures of each period, the line's
//! conditions, and the pings that the meter wants sent. It does no I/O and takes the time as an argument.
//!
//! The meter has two judges. The [`threshold`] test finds heavy loss, which can also explain a target's
//! failed probes. The watch for [`symptoms`] finds everything else, and never affects a failure.

mod drop_outs;
mod hosts;
mod latency;
mod loss;
mod meter;
mod mild_loss;
mod sampler;
mod samples;
mod sighting;
mod symptoms;
mod threshold;
mod usual;
mod window;

pub(crate) use meter::{FirstPacket, LineMeter, Quality};
pub(crate) use symptoms::Episode;
pub(crate) use threshold::Degradation;
pub(crate) use usual::UsualLatency;

#[cfg(test)]
mod tests;
