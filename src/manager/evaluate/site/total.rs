//! Counts a site's incidents and adds up their time. Alerts and all formats of a report print these totals.
//!
//! Symptoms can overlap each other and an outage, so the lengths of their incidents must not be summed.

use std::time::Duration;

use super::{DegradedPeriod, SiteOutage, SiteTimeline};
use crate::model::line::LossPlace;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

/// The total of some incidents at one site.
#[derive(Debug, Default)]
pub struct Total {
    /// The periods that count. Overlapping symptoms are one, and an outage doesn't split it.
    pub periods: Vec<Span>,
    /// Their time. That of symptoms leaves out the time in which the site was down, and that of the line's
    /// symptoms also the time in which the line was not measured.
    pub time: Spans,
}

impl Total {
    /// Sums up the periods of `symptoms`. While the site was up, its line was either known to be `working`, or
    /// `unmeasured`.
    pub fn of_symptoms(
        symptoms: &[(LossPlace, Span)],
        working: &Spans,
        unmeasured: &Spans,
    ) -> Total {
        let poor = Spans::from_iter(symptoms.iter().map(|(_, span)| *span));
        let mut time = poor.intersection(working);
        // The LAN and the path to the manager are measured even at a site that has no public far end.
        for (_, span) in symptoms.iter().filter(|(place, _)| *place != LossPlace::Line) {
            for part in unmeasured.within(*span) {
                time.insert(part);
            }
        }
        Total { time, periods: poor.into() }
    }

    /// Adds an incident that is no symptom.
    pub fn add(&mut self, span: Span) {
        self.periods.push(span);
        self.time.insert(span);
    }

    pub fn count(&self) -> usize {
        self.periods.len()
    }

    pub fn ms(&self) -> u64 {
        self.time.total_ms()
    }
}

impl SiteTimeline {
    /// Returns the periods of all symptoms, without the drop-outs that are listed as outages.
    pub fn symptoms_besides_outages(&self) -> Vec<DegradedPeriod> {
        self.degraded.iter().filter_map(|period| period.besides(&self.outages)).collect()
    }

    /// Returns the time within `window` in which the agent ran and the site had no outage.
    pub fn up_time(&self, window: Span) -> Spans {
        let down = Spans::from_iter(self.outages.iter().map(SiteOutage::span));
        Spans::from_iter(self.running.iter().filter_map(|span| span.overlap(window))).without(&down)
    }

    /// Returns the part of that in which the line is known to have worked.
    pub fn working_time(&self, window: Span) -> Spans {
        self.up_time(window).without(&Spans::new(self.unmeasured.clone()))
    }

    /// Returns the other part, in which the agent could not test its line.
    pub fn unmeasured_time(&self, window: Span) -> Spans {
        self.up_time(window).intersection(&Spans::new(self.unmeasured.clone()))
    }
}

/// Returns whether a symptom in this `place` is the backup line's, because most of its `span` lies in the
/// periods on `backup`. It then doesn't count against the main line.
pub fn is_of_backup(place: LossPlace, span: Span, backup: &[Span]) -> bool {
    let on_backup: Duration =
        backup.iter().filter_map(|it| it.overlap(span)).map(Span::length).sum();
    place == LossPlace::Line && 2 * on_backup > span.length()
}
