//! Measures how well the line works. Whether it works at all is the question of [`super::path`].
//!
//! The fates of packets go into the [`LineMeter`]. Out come the figures of each period, the line's
//! condition, and the pings that the meter wants sent. It does no I/O and takes the time as an argument.

mod loss;
mod meter;

pub(crate) use meter::{Degradation, FirstPacket, LineMeter, Quality};

#[cfg(test)]
mod tests;
