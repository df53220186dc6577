//! General-purpose building blocks: errors, text, units, JSON, checksums and cryptography. This
//! layer depends on no other layer.

pub mod crc32;
pub mod crypto;
pub mod error;
pub(crate) mod hint;
pub(crate) mod html;
pub mod json;
pub mod keyword;
pub(crate) mod memory;
pub(crate) mod secret;
pub(crate) mod sort;
pub mod text;
pub mod time_zone;
pub mod units;
