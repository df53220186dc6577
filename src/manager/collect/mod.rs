//! From agents to disk: links, and how much is kept.

pub mod link;
pub mod retention;
