//! What happened at a site on archived days.

use super::packing::{Packer, Unpacker};
use crate::base::json::{Field, Value, object_fields};
use crate::manager::evaluate::behind_line::NetworkFaults;
use crate::manager::evaluate::site::{QualitySummary, SiteTimeline};
use crate::manager::evaluate::timeline::periods;
use crate::manager::history::line_stats::LineSamples;
use crate::model::Wall;
use crate::model::line::LineAddresses;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

/// The past of a site, on one day or several.
#[derive(Debug, Default)]
pub struct ArchivedSite {
    pub timeline: SiteTimeline,
    pub faults: NetworkFaults,
    /// The periods whose records were dropped or damaged.
    pub lost: Spans,
    /// The periods between two machines.
    pub handovers: Spans,
    pub addresses: Vec<(Wall, LineAddresses)>,
    /// Whether the agent was new enough to record anything about its line.
    pub has_line: bool,
    /// A time up to which the agent had delivered its records. It may be after the day.
    pub delivered_until: Option<Wall>,
}

object_fields!(ArchivedSite: timeline as inline, faults, lost or Spans::default(), handovers or Spans::default(),
    addresses or Vec::new(), has_line or false, delivered_until);
object_fields!(SiteTimeline: running, unmeasured or Vec::new(), outages or Vec::new(), degraded or Vec::new(),
    backup or Vec::new(), unresolved or Vec::new(), traces or Vec::new(), unanswered or Vec::new());

impl ArchivedSite {
    /// Adds the `valid` parts of a `later` time.
    pub fn append(&mut self, later: ArchivedSite, valid: &Spans) {
        let ArchivedSite {
            timeline,
            faults,
            lost,
            handovers,
            addresses,
            has_line,
            delivered_until,
        } = later;
        let Some(first) = valid.iter().next() else { return };
        self.timeline = self.timeline.spliced(first.from, &timeline.restricted(valid));
        self.faults.add_within(&faults, valid);
        lost.intersection(valid).iter().for_each(|span| self.lost.insert(span));
        handovers.intersection(valid).iter().for_each(|span| self.handovers.insert(span));
        for (period, addresses) in periods(&addresses) {
            self.addresses.extend(valid.within(period).map(|span| (span.from, addresses)));
        }
        self.has_line |= has_line;
        self.delivered_until = self.delivered_until.max(delivered_until);
    }

    /// Removes the addresses of the site and of the routers on its line from before `until`.
    pub fn erase_addresses(&mut self, until: Wall) {
        self.addresses.retain(|(at, _)| *at >= until);
        self.timeline.traces.retain(|trace| trace.at >= until);
    }
}

impl SiteTimeline {
    /// Returns a timeline that equals `top` within `spans`, and this one at other times.
    pub fn overlaid(mut self, top: &SiteTimeline, spans: &Spans) -> SiteTimeline {
        for span in spans.iter() {
            self = self.spliced(span.from, top).spliced(span.until, &self);
        }
        self
    }
}

impl Field for LineSamples {
    fn read(value: &Value<'_>) -> Result<LineSamples, String> {
        let text = String::read(value)?;
        let mut numbers = Unpacker::new(&text);
        let mut times = [0; 2];
        let mut figures = [0; QualitySummary::NUMBERS];
        let mut samples = LineSamples::default();
        while numbers.apply_changes(&mut times).and(numbers.apply_changes(&mut figures)).is_some() {
            let [from, until] =
                [times[0], times[0].saturating_add(times[1])].map(|ms| Wall(ms).min(Wall::LAST));
            samples.push(Span { from, until }, QualitySummary::from_numbers(figures));
        }
        Ok(samples)
    }

    fn write(&self, out: &mut String) {
        let mut packer = Packer::default();
        let mut times = [0; 2];
        let mut figures = [0; QualitySummary::NUMBERS];
        for (span, quality) in self.iter() {
            packer.push_changes(&mut times, &[span.from.0, span.until.0 - span.from.0]);
            packer.push_changes(&mut figures, &quality.to_numbers());
        }
        packer.finish().write(out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_days_are_delivered_as_far_as_any_of_them_knows() {
        let mut site = ArchivedSite::default();
        for (known, expected) in [(Some(20), 20), (Some(50), 50), (Some(30), 50), (None, 50)] {
            let day = ArchivedSite { delivered_until: known.map(Wall), ..ArchivedSite::default() };
            site.append(day, &Spans::new(vec![Span::ALL]));
            assert_eq!(site.delivered_until, Some(Wall(expected)));
        }
    }
}
