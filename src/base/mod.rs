//! General-purpose building blocks: errors, text, units, JSON, checksums and cryptography. This
//! layer depends on no other layer.

pub(crate) mod crc32;
pub(crate) mod crypto;
pub(crate) mod error;
pub(crate) mod hint;
pub(crate) mod html;
pub(crate) mod json;
pub(crate) mod keyword;
pub(crate) mod memory;
pub(crate) mod secret;
pub(crate) mod sort;
pub(crate) mod text;
pub(crate) mod time_zone;
pub mod units;
