//! Everything that people and scripts see of the manager's state: the [`terminal`], the [`web`]
//! pages and the [`report`]. The other modules have the words, tables and charts that those share.

mod bars;
pub mod chart;
pub mod chart_axes;
pub mod json;
pub mod line;
pub mod locations;
pub mod report;
pub mod tally;
pub mod terminal;
pub mod web;
