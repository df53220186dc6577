//! Renders the manager's state as tables, live view frames and JSON.

pub mod json;
pub(crate) mod line;
pub mod locations;
pub mod view;
