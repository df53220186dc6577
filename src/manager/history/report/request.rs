//! The parameters of a report: its period, time zone, uptime rules and format.

use std::time::Duration;

use super::{Audience, Report};
use crate::base::keyword::words;
use crate::base::time_zone::{Month, Zone};
use crate::fleet::{Catalogue, Fleet, Selection};
use crate::model::line::LineQuality;
use crate::model::maintenance::{GROUP, Pattern, Span, any_matches};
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
    #[derive(Default)]
    pub enum UnobservedRule {
        #[default]
        Ignore = "ignore",
        Down = "down",
    }
}

/// The parameters of a report, apart from the targets that it covers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReportRequest {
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
        ReportRequest { period, now, zone, ..ReportRequest::default() }
    }

    /// Creates a request for the month that `text` names: `2026-11`, `this`, or `last` for the latest
    /// month that has ended in `zone`. The error describes the expected text.
    pub fn for_month(text: &str, now: Wall, zone: &Zone) -> Result<ReportRequest, String> {
        ReportRequest::between_ends(text, now, |month| (month.next().start(zone), zone.clone()))
    }

    /// Like [`ReportRequest::for_month`], in the zone of what `patterns` select. A month keeps the
    /// zone that it had when it ended, and begins where the previous one ended.
    pub fn for_month_of(
        text: &str,
        now: Wall,
        fleet: &Fleet,
        patterns: &[Pattern],
    ) -> Result<ReportRequest, String> {
        let catalogue = fleet.catalogue();
        ReportRequest::between_ends(text, now, |month| {
            let group = former_group(&catalogue, patterns, month)
                .unwrap_or_else(|| selected_group(fleet, patterns));
            catalogue.month_end(group.as_ref(), month)
        })
    }

    /// Creates a request for a month. `end_of` returns when a month ends, and in which zone.
    fn between_ends(
        text: &str,
        now: Wall,
        end_of: impl Fn(Month) -> (Wall, Zone),
    ) -> Result<ReportRequest, String> {
        let in_utc = Zone::default().local(now).date().month();
        let unfinished =
            [in_utc.previous(), in_utc].into_iter().find(|month| now < end_of(*month).0);
        let current = unfinished.unwrap_or(in_utc.next());
        let month = match text {
            "this" => Some(current),
            "last" => Some(current.previous()),
            _ => Month::parse(text),
        };
        let Some(month) = month else {
            return Err(format!("expected a month such as \"{current}\", \"this\" or \"last\""));
        };
        let (until, zone) = end_of(month);
        // The first month of the epoch has no predecessor.
        let from = if month.previous() < month { end_of(month.previous()).0 } else { Wall(0) };
        if from >= now {
            return Err(format!("expected a month that has begun, such as \"{current}\""));
        }
        let period = Span { from, until: until.min(now) };
        Ok(ReportRequest { month: Some(month), ..ReportRequest::new(period, now, zone) })
    }

    /// Sets the customer name shown in the report. This is the group's title if `patterns` select a
    /// single group, and otherwise the title of the status page.
    pub fn for_customer(self, fleet: &Fleet, patterns: &[Pattern]) -> ReportRequest {
        let customer = match selected_group(fleet, patterns) {
            Some(group) => Some(fleet.title_of(&group)),
            None => fleet.page.title.clone(),
        };
        ReportRequest { customer, ..self }
    }

    /// Returns whether the period ends at the moment of the request, like the last 24 hours.
    pub(super) fn is_rolling(&self) -> bool {
        self.month.is_none() && self.period.until >= self.now
    }

    /// Returns whether the request is for a calendar month that has not ended yet.
    pub(super) fn is_month_open(&self) -> bool {
        self.month.is_some_and(|month| self.period.until < month.next().start(&self.zone))
    }
}

/// Returns the group that contains everything that `patterns` select, if there is one.
fn selected_group(fleet: &Fleet, patterns: &[Pattern]) -> Option<Name> {
    // Take the group's name directly from the pattern, because a report can cover a group that is no
    // longer in the fleet.
    let named = match patterns {
        [only] => only.as_str().strip_prefix(GROUP).and_then(|name| name.parse().ok()),
        _ => None,
    };
    named.or_else(|| fleet.sole_group(patterns).cloned())
}

/// Like [`selected_group`], for targets that are selected by name, as of the end of `month`. Returns
/// `None` if `patterns` select no such target that existed in the month.
fn former_group(catalogue: &Catalogue, patterns: &[Pattern], month: Month) -> Option<Option<Name>> {
    if patterns.contains(&Pattern::any()) || patterns.iter().all(Pattern::is_group) {
        return None;
    }
    let [from, until] = [month, month.next()].map(|month| month.start(&Zone::default()));
    let mut groups = Vec::new();
    for target in catalogue.targets() {
        let group = target.configured_group_at(until);
        if any_matches(patterns, (&target.label, group))
            && target.lifetime().overlaps(Span { from, until })
        {
            groups.push(group);
        }
    }
    groups.dedup();
    let first = *groups.first()?;
    Some(first.filter(|_| groups.len() == 1).cloned())
}

/// A shorter measurement has so few round trips that a stray one would pass for the highest latency.
const TELLING_MIN_MS: u64 = 30_000;

impl Report {
    /// Adds the measurements that the agents have not recorded yet to the lines of the sites that
    /// still belong to `selection`, if the report extends to the present.
    pub fn add_unfinished_minutes(
        &mut self,
        minutes: &[(Name, LineQuality)],
        selection: &Selection,
    ) {
        if self.until < self.request.now {
            return;
        }
        for site in self.sites.iter_mut().filter(|site| selection.has_agent(&site.name)) {
            if let Some((_, minute)) = minutes.iter().find(|(agent, _)| *agent == site.name) {
                site.quality.get_or_insert_default().add(minute);
                if minute.latency.is_some() {
                    site.mark_measured(self.until.before(Duration::from_millis(minute.ms)));
                }
                let is_telling = minute.ms >= TELLING_MIN_MS || self.samples.is_empty();
                if self.audience == Audience::Provider && is_telling {
                    self.samples.add(minute, self.until);
                }
            }
        }
    }

    /// Returns whether the report is on one site, and has no targets.
    pub fn is_for_provider(&self) -> bool {
        self.audience == Audience::Provider
    }
}
