//! Everything that people and scripts see of the manager's state: the [`terminal`], the [`web`]
//! pages and the [`report`]. The other modules have the words, tables and charts that those share.

pub(crate) mod chart_axes;
pub mod json;
pub(crate) mod line;
pub(crate) mod line_chart;
pub mod locations;
pub(crate) mod report;
pub(crate) mod tally;
pub mod terminal;
pub(crate) mod web;
