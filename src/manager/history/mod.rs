//! What the histories say of some time: for reports, the pages, badges and metrics.
//!
//! ```text
//! histories ─► one agent's rows (walk) ─► all targets (window) ─► uptime, outages, trends
//! ```

mod agent_rows;
mod daily_stats;
pub mod report;
pub mod scope;
pub mod trends;
pub mod uptime;
pub mod window;
