//! Numbers as text: tables, the live view's frames, JSON.

pub mod json;
pub mod places;
pub mod view;
