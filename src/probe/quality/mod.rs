//! Measures how well the line works. Whether it works at all is the question of [`super::path`].
//!
//! The fates of packets go into the [`LineMeter`]. Out come the figures of each period, the line's
//! condition, and the pings that the meter wants sent. It does no I/O and takes the time as an argument.

mod hosts;
mod loss;
mod meter;
mod threshold;

pub(crate) use meter::{FirstPacket, LineMeter, Quality};
pub(crate) use threshold::Degradation;

#[cfg(test)]
mod tests;
