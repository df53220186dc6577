//! The parameters of a report: its period, time zone, uptime rules and format.

use super::Report;
use crate::base::html::Html;
use crate::base::keyword::words;
use crate::base::time_zone::{Month, Zone};
use crate::model::config::Fleet;
use crate::model::maintenance::{GROUP, Pattern, Span};
use crate::model::{Name, Wall};

words! {
    pub enum Format {
        Text = "text",
        Json = "json",
        Csv = "csv",
        Html = "html",
    }
}

words! {
    /// How unobserved time counts towards the uptime.
    pub enum UnobservedRule {
        Ignore = "ignore",
        Down = "down",
    }
}

/// The parameters of a report, apart from the targets that it covers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReportRequest {
    /// The period, which ends no later than `now`.
    pub period: Span,
    /// The requested month, if any. If the month has not ended, `period` covers only the part up to
    /// `now`.
    pub month: Option<Month>,
    pub now: Wall,
    pub zone: Zone,
    /// The customer's name, for the report's heading. It comes from the fleet file and may contain
    /// arbitrary text.
    pub customer: Option<String>,
    pub unobserved: UnobservedRule,
}

impl ReportRequest {
    /// Creates a request for `period`, without a customer.
    pub fn new(period: Span, now: Wall, zone: Zone) -> ReportRequest {
        let unobserved = UnobservedRule::Ignore;
        ReportRequest { period, month: None, now, zone, customer: None, unobserved }
    }

    /// Creates a request for the month that `text` names: `2026-11`, `this`, or `last` for the latest
    /// month that has ended in `zone`. The error describes the expected text.
    pub fn for_month(text: &str, now: Wall, zone: &Zone) -> Result<ReportRequest, String> {
        let current = zone.local(now).date().month();
        let month = match text {
            "this" => Some(current),
            "last" => Some(current.previous()),
            _ => Month::parse(text),
        };
        let Some(month) = month else {
            return Err(format!("expected a month such as \"{current}\", \"this\" or \"last\""));
        };
        let from = month.start(zone);
        if from >= now {
            return Err(format!("expected a month that has begun, such as \"{current}\""));
        }
        let period = Span { from, until: month.next().start(zone).min(now) };
        Ok(ReportRequest { month: Some(month), ..ReportRequest::new(period, now, zone.clone()) })
    }

    /// Sets the customer name shown in the report. This is the group's title if `patterns` select a
    /// single group, and otherwise the title of the status page.
    pub fn for_customer(self, fleet: &Fleet, patterns: &[Pattern]) -> ReportRequest {
        // Take the group's name directly from the pattern, because a report can cover a group that
        // is no longer in the fleet.
        let named: Option<Name> = match patterns {
            [only] => only.as_str().strip_prefix(GROUP).and_then(|name| name.parse().ok()),
            _ => None,
        };
        let customer = match named.as_ref().or_else(|| fleet.sole_group(patterns)) {
            Some(group) => Some(fleet.title_of(group)),
            None => fleet.page.title.clone(),
        };
        ReportRequest { customer, ..self }
    }

    /// Returns whether the request is for a calendar month that has not ended yet.
    pub(super) fn is_month_open(&self) -> bool {
        self.month.is_some_and(|month| self.period.until < month.next().start(&self.zone))
    }
}

impl Report {
    /// Formats the report in the given `format`. The CSV format has one row per target.
    pub(crate) fn render(&self, format: Format) -> String {
        match format {
            Format::Text => self.text(),
            Format::Json => self.json(),
            Format::Csv => self.targets_csv(),
            Format::Html => self.html(Html::default()),
        }
    }
}
