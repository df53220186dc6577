//! Renders a [`Report`] as text, JSON, CSV or HTML.

mod csv;
pub mod hours;
mod html;
mod json;
pub mod line_findings;
mod lists;
mod text;
mod wording;

use crate::base::html::Html;
use crate::manager::history::report::{Format, Report};

pub use html::STYLE;

impl Report {
    /// Formats the report in the given `format`. The CSV format has one row per target, or per
    /// incident of the provider's site.
    pub fn render(&self, format: Format) -> String {
        match format {
            Format::Text => self.text(usize::MAX),
            Format::Json => self.json(),
            Format::Csv if self.is_for_provider() => self.outages_csv(),
            Format::Csv => self.targets_csv(),
            Format::Html => self.html(Html::default()),
        }
    }
}
