//! The agent's diagnosis of its site's internet line: whether it works and where it fails
//! ([`path`]), and how slow or lossy it is ([`quality`]).

pub mod path;
pub mod quality;
