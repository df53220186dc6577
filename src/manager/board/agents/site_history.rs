//! Keeps the recent evidence about one agent's site, and the verdicts that
//! [`evaluate::site`](crate::manager::evaluate::site) draws from it.

use std::net::IpAddr;
use std::time::Duration;

use super::doubts::Doubts;
use crate::manager::evaluate::site::{
    Absence, DoubtedPeriod, SIGNIFICANT, SiteOutage, SiteRecords, SiteTimeline,
};
use crate::model::maintenance::Span;
use crate::model::record::{Body, ClockDetail, Record};
use crate::model::stats::Spans;
use crate::model::{Epoch, PathEvidence, Wall};

/// Maximum length of each list in the recent history of an agent's location: restarts, network
/// faults and disconnections. It far exceeds the number of outages that a row remembers, because an
/// outage behind the line would be blamed on its target once the line's outage is forgotten.
pub(super) const RECENT_MAX: usize = 256;
/// How often a site's timeline is rebuilt without new input, because its evidence ages.
const REBUILD_INTERVAL: Duration = Duration::from_mins(1);

/// The recent history of one agent's site (its host and network): restarts, network faults and
/// disconnections.
#[derive(Debug, Default)]
pub struct SiteHistory {
    pub(super) records: SiteRecords,
    pub doubts: Doubts,
    /// The agent's past disconnections from the manager, oldest first. A disconnection is added
    /// only after the manager has tried to determine its cause.
    pub(super) absences: Vec<Absence>,
    /// When the agent was last heard from before it disconnected. Set only while the cause of that
    /// disconnection has yet to be determined.
    pub(super) lost_at: Option<Wall>,
    /// The latest disconnection that was classified as an unexplained outage at the agent's
    /// location. It is kept here until it is saved in the agent's state file.
    pub unsaved: Option<Span>,
    /// The outages and other periods that can be announced, as of the last evaluation.
    pub timeline: SiteTimeline,
    /// When `timeline` was built, or `None` if there is new input for it.
    built_at: Option<Wall>,
    /// Whether a rebuild would give the same timeline, because nothing in it is ongoing and no
    /// record has arrived since.
    is_final: bool,
    has_ongoing_doubt: bool,
    /// Whether the rows know the current outages of the agent's network.
    has_passed_faults: bool,
    /// The outages of the agent's anchors that `timeline` includes.
    anchors_down: Vec<Span>,
}

times!(SiteHistory: records, doubts, absences, lost_at, unsaved; timeline, built_at, is_final,
    has_ongoing_doubt, has_passed_faults, anchors_down);

impl SiteHistory {
    /// Applies one of the agent's records. `at` is its time on the manager's clock.
    pub(super) fn apply_record(&mut self, epoch: Epoch, record: &Record, at: Wall) {
        self.records.apply(epoch, record, at);
        self.records.keep_latest(RECENT_MAX);
        self.is_final = false;
        // Even a result changes the faults if it is from an earlier run, because it shortens the gap after that.
        if self.has_passed_faults && self.records.has_run_after(epoch) {
            self.has_passed_faults = false;
        }
        if let Some(ClockDetail::Path(_)) = record.body.detail() {
            self.doubts.review_now();
        }
        if !matches!(record.body, Body::Result(_)) {
            self.mark_dirty();
        }
    }

    pub fn mark_dirty(&mut self) {
        self.built_at = None;
    }

    pub(super) fn is_dirty(&self) -> bool {
        self.built_at.is_none() || self.doubts.is_pending()
    }

    /// Returns whether the timeline is current, and neither a doubt nor a disconnection awaits its explanation.
    pub(super) fn is_settled(&self) -> bool {
        !self.is_dirty()
            && self.has_passed_faults
            && !self.has_ongoing_doubt
            && self.lost_at.is_none()
    }

    /// Returns whether the site's network faults may have changed since the last call.
    pub(super) fn take_new_faults(&mut self, now: Wall) -> bool {
        self.built_at.take_if(|at| !self.is_final && now.since(*at) >= REBUILD_INTERVAL);
        !std::mem::replace(&mut self.has_passed_faults, true) || self.built_at.is_none()
    }

    /// Returns whether the timeline includes all input, and exactly these outages of the anchors.
    pub(super) fn is_built_with(&self, anchors_down: &[Span]) -> bool {
        self.built_at.is_some() && self.anchors_down == anchors_down
    }

    pub(super) fn set_timeline(
        &mut self,
        timeline: SiteTimeline,
        anchors_down: Vec<Span>,
        now: Wall,
    ) {
        self.has_ongoing_doubt = self.records.doubts().any(|period| period.span.is_ongoing());
        self.is_final = !self.has_ongoing_doubt
            && timeline.outages.iter().all(|outage| !outage.span().is_ongoing())
            && !timeline.has_symptom();
        self.timeline = timeline;
        self.built_at = Some(now);
        self.has_passed_faults = false;
        self.anchors_down = anchors_down;
    }

    /// Returns the agent's own address in its LAN, if it has recorded one.
    pub fn lan_address(&self) -> Option<IpAddr> {
        self.records.line.last_addresses(Wall::ONGOING).lan
    }

    /// Returns whether the cause of the latest disconnection has yet to be found or saved.
    pub fn has_open_absence(&self) -> bool {
        self.lost_at.is_some() || self.unsaved.is_some()
    }

    /// Iterates over the last contact before each disconnection, oldest first. The latest may not have ended.
    pub(super) fn last_contacts(&self) -> impl DoubleEndedIterator<Item = Wall> {
        self.absences.iter().map(|absence| absence.span.from).chain(self.lost_at)
    }

    /// Returns the start of the series of outages and earlier doubts that leads up to `at`, or `at` if there
    /// is none.
    pub(super) fn troubled_since(&self, at: Wall) -> Wall {
        let doubts =
            self.records.doubts().map(|period| period.span).filter(|span| span.until <= at);
        let outages = self.timeline.outages.iter().map(SiteOutage::span);
        let spans = Vec::from(Spans::from_iter(doubts.chain(outages)));
        spans.iter().rev().fold(at, |since, span| {
            if since.since(span.until) < SIGNIFICANT { since.min(span.from) } else { since }
        })
    }

    /// Returns whether the records show that the agent had lost its network at some time in `span`, or
    /// suggest it. Mere presumption doesn't count if the agent `was_in_contact` with another place.
    pub(super) fn was_cut_off(&self, span: Span, was_in_contact: bool) -> bool {
        let has_fault = self.timeline.outages_within(span).iter().any(|outage| {
            matches!(outage.evidence, Some(PathEvidence::Gateway | PathEvidence::Provider))
                || (outage.evidence.is_some() && !was_in_contact)
        });
        has_fault
            || self.records.doubts().any(|DoubtedPeriod { doubt, span: doubted, .. }| {
                let is_wide = doubt.evidence.is_some() || doubt.networks > 1;
                doubted.overlaps(span) && (doubt.manager || (is_wide && !was_in_contact))
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::units::Family;
    use crate::manager::board::tests::{E, at, record};
    use crate::manager::evaluate::site::{DegradedPeriod, SiteCause};
    use crate::model::stats::Ratio;
    use crate::model::symptom::LossPlace;
    use crate::model::{Doubt, PathState};

    fn span(from: u64, until: u64) -> Span {
        Span { from: at(from), until: at(until) }
    }

    fn doubt() -> Doubt {
        Doubt { since: at(100), family: Family::Any, networks: 1, manager: false, evidence: None }
    }

    fn record_path(history: &mut SiteHistory, second: u64, doubt: Option<Doubt>) {
        let path = PathState { doubt, ..PathState::default() };
        let body = Body::Clock {
            boot: "one".into(),
            up_ms: second * 1000,
            detail: ClockDetail::Path(path),
        };
        history.apply_record(E, &Record { seq: second, at: at(second), body }, at(second));
    }

    /// Returns a history whose `timeline` was built and passed on in second 200.
    fn built(doubt: Option<Doubt>, timeline: SiteTimeline) -> SiteHistory {
        let mut history = SiteHistory::default();
        record_path(&mut history, 110, doubt);
        history.set_timeline(timeline, Vec::new(), at(200));
        assert!(!history.is_settled());
        assert!(history.take_new_faults(at(200)));
        history
    }

    fn with_outage(span: Span, evidence: Option<PathEvidence>) -> SiteTimeline {
        let outage = SiteOutage { evidence, ..SiteOutage::new(span, SiteCause::Line) };
        SiteTimeline { outages: vec![outage], ..SiteTimeline::default() }
    }

    #[test]
    fn a_timeline_is_rebuilt_after_a_minute_only_if_it_may_have_aged() {
        let ongoing = Span { from: at(100), until: Wall::ONGOING };
        let degraded =
            vec![DegradedPeriod::of_heavy_loss(ongoing, LossPlace::Line, Ratio(1, 4), at(200))];
        let mut probed = built(None, SiteTimeline::default());
        probed.apply_record(E, &record(210, 210, "web", 1, None), at(210));
        for (what, mut history, is_rebuilt) in [
            ("a past outage", built(None, with_outage(span(100, 150), None)), false),
            ("an ongoing one", built(None, with_outage(ongoing, None)), true),
            ("a symptom", built(None, SiteTimeline { degraded, ..SiteTimeline::default() }), true),
            ("a doubt", built(Some(doubt()), SiteTimeline::default()), true),
            ("a new result", probed, true),
        ] {
            let found = [259, 260].map(|second| history.take_new_faults(at(second)));
            assert_eq!(found, [false, is_rebuilt], "{what}");
        }
    }

    #[test]
    fn a_late_result_from_before_a_restart_changes_the_faults_at_once() {
        let restarted = Epoch(E.0 + 1);
        for (epoch, second, has_changed) in [(E, 150, true), (restarted, 205, false)] {
            let mut history = built(None, SiteTimeline::default());
            history.apply_record(restarted, &record(1, 195, "web", 1, None), at(195));
            history.take_new_faults(at(200));

            history.apply_record(epoch, &record(200, second, "web", 1, None), at(second));
            assert_eq!(history.take_new_faults(at(210)), has_changed, "second {second}");
        }
    }

    #[test]
    fn a_history_is_settled_unless_something_awaits_its_explanation() {
        let quiet = || built(None, SiteTimeline::default());
        assert!(quiet().is_settled() && !quiet().has_open_absence());
        assert!(quiet().is_built_with(&[]) && !quiet().is_built_with(&[span(1, 2)]));
        assert!(!built(Some(doubt()), SiteTimeline::default()).is_settled());

        let lost = SiteHistory { lost_at: Some(at(150)), ..quiet() };
        assert!(!lost.is_settled() && lost.has_open_absence());
        assert!(SiteHistory { unsaved: Some(span(1, 2)), ..quiet() }.has_open_absence());

        let mut doubted = built(Some(doubt()), SiteTimeline::default());
        assert_eq!(doubted.doubts.take_due(doubted.records.doubts(), at(210)).len(), 1);
        assert!(doubted.is_dirty());
        // The end of the doubt is reviewed at once.
        record_path(&mut doubted, 210, None);
        assert_eq!(doubted.doubts.take_due(doubted.records.doubts(), at(210)).len(), 1);

        let mut changed = quiet();
        record_path(&mut changed, 210, None);
        assert!(!changed.is_settled() && !changed.is_built_with(&[]));
    }

    #[test]
    fn trouble_reaches_back_across_pauses_of_under_half_a_minute() {
        let mut history = built(Some(doubt()), with_outage(span(179, 190), None));
        record_path(&mut history, 150, None);
        for (second, since) in [(140, 140), (150, 100), (219, 100), (220, 220)] {
            assert_eq!(history.troubled_since(at(second)), at(since), "{second}");
        }
    }

    #[test]
    fn contact_with_another_place_refutes_only_a_presumed_cut() {
        let outage = |evidence| built(None, with_outage(span(100, 150), evidence));
        let doubting = |doubt| built(Some(doubt), SiteTimeline::default());
        let presumed = Some(PathEvidence::Networks);
        for (what, history, expected) in [
            ("a dead router", outage(Some(PathEvidence::Gateway)), [true, true]),
            ("a dead provider", outage(Some(PathEvidence::Provider)), [true, true]),
            ("a presumed outage", outage(presumed), [true, false]),
            ("no evidence", outage(None), [false, false]),
            ("one lost network", doubting(doubt()), [false, false]),
            ("two", doubting(Doubt { networks: 2, ..doubt() }), [true, false]),
            ("a presumption", doubting(Doubt { evidence: presumed, ..doubt() }), [true, false]),
            ("a lost manager", doubting(Doubt { manager: true, ..doubt() }), [true, true]),
        ] {
            let found =
                [false, true].map(|in_contact| history.was_cut_off(span(110, 120), in_contact));
            assert_eq!(found, expected, "{what}");
            assert!(!history.was_cut_off(span(10, 20), false), "{what}");
        }
    }
}
