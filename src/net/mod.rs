//! TCP with deadlines: lines with a limit, connecting, name resolution, accepting connections,
//! pauses between tries, and who gets a place.

pub mod back_off;
pub mod dial;
pub(crate) mod dns;
pub mod door;
pub mod line;
pub mod listen;
pub mod local;
pub mod resolve;
pub mod slots;
pub mod stream;
