//! Renders the manager's state as tables, live view frames, charts and JSON.

pub(crate) mod chart_axes;
pub mod json;
pub(crate) mod line;
pub(crate) mod line_chart;
pub mod locations;
pub(crate) mod tally;
pub mod view;
