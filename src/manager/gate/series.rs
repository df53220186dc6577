//! Follows the outages within one alert, to sum them up and to tell which of them deserve a reminder.
//!
//! An alert stays open until its recovery has lasted, so a *relapse* in that time sends nothing by itself. But
//! whoever has seen the subject work again must learn if it then dies for good. Each reminder takes a relapse
//! of twice the length, so there are only few.

use std::time::Duration;

use super::delays::LONG_RELAPSE;
use crate::base::json::object_fields;
use crate::model::maintenance::Span;
use crate::model::{Wall, millis};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Series {
    /// When the latest relapse began.
    pub relapsed_at: Option<Wall>,
    /// The time between the outages.
    pub uptime_ms: u64,
    /// The length of the longest finished outage.
    longest_ms: u64,
    has_long_relapse: bool,
}

times!(Series: relapsed_at; uptime_ms, longest_ms, has_long_relapse);
object_fields!(Series: relapsed_at, uptime_ms, longest_ms, has_long_relapse or false);

impl Series {
    /// Adds an `outage`, which may still last. The alert's previous one `ended_at` that time.
    pub fn add(&mut self, outage: Span, ended_at: Wall) {
        self.uptime_ms += millis(outage.from.since(ended_at));
        if !outage.is_ongoing() {
            self.longest_ms = self.longest_ms.max(millis(outage.length()));
            self.has_long_relapse |= self.relapsed_at.is_some() && outage.length() >= LONG_RELAPSE;
        }
    }

    /// Returns how long a relapse has to last to stand out from the earlier outages.
    pub fn reminder_wait(&self) -> Duration {
        let doubled = Duration::from_millis(self.longest_ms) * 2;
        if self.has_long_relapse { doubled } else { doubled.min(LONG_RELAPSE) }
    }
}
