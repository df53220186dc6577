//! Queries over the past, for reports, the status page, badges and metrics.
//!
//! ```text
//! records, archive, older files ─► window ─► report, trends, chart_data, past_outages
//! ```
//!
//! A query describes its period in a [`scope::Scope`], and gets a [`window::HistoryWindow`]. Only that
//! module knows which of the stored forms answers.

mod archive;
pub mod archiver;
pub mod chart_data;
mod line_stats;
mod lost_targets;
pub mod past_outages;
pub mod pruning;
pub mod report;
pub mod runs;
pub mod scope;
pub mod site_incidents;
pub mod site_totals;
pub mod sites;
mod statistics;
pub mod trends;
pub mod uptime;
pub mod window;
