//! Queries over stored records, for reports, the status page, badges and metrics.
//!
//! ```text
//! archive and records (reading) ─► per-agent results (agent_rows) ─► all targets (window) ─► uptime, outages, trends
//! ```

mod agent_rows;
mod archive;
pub(crate) mod archiver;
mod line_stats;
pub(crate) mod long_past;
mod lost_targets;
mod older_formats;
pub(crate) mod past_outages;
mod probe_counts;
pub(crate) mod pruning;
pub(crate) mod reading;
pub mod report;
pub(crate) mod runs;
pub mod scope;
pub(crate) mod site_incidents;
pub(crate) mod sites;
pub mod trends;
pub mod uptime;
pub mod window;
pub(crate) mod year;
