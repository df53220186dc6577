//! Keeps the recent evidence about one agent's site, and the verdicts that
//! [`evaluate::site`](crate::manager::evaluate::site) draws from it.

use std::net::IpAddr;
use std::time::Duration;

use super::doubts::Doubts;
use crate::manager::evaluate::site::{
    Absence, DoubtedPeriod, ONGOING, SIGNIFICANT, SiteOutage, SiteRecords, SiteTimeline,
};
use crate::model::maintenance::Span;
use crate::model::record::{Body, Record};
use crate::model::stats::Spans;
use crate::model::{Epoch, PathEvidence, Wall};

/// Maximum length of each list in the recent history of an agent's location: restarts, network
/// faults and disconnections. It far exceeds the number of outages that a row remembers, because an
/// outage behind the line would be blamed on its target once the line's outage is forgotten.
pub(super) const RECENT_MAX: usize = 256;
/// How often a site's timeline is rebuilt without new input, because its evidence ages.
const REBUILD_INTERVAL: Duration = Duration::from_secs(60);

/// The recent history of one agent's site (its host and network): restarts, network faults and
/// disconnections.
#[derive(Debug, Default)]
pub(crate) struct SiteHistory {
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
        if let Body::Path { .. } = record.body {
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
        self.has_ongoing_doubt = self.records.doubts().any(|period| period.span.until == ONGOING);
        self.is_final = !self.has_ongoing_doubt
            && timeline.outages.iter().all(|outage| outage.until < ONGOING)
            && !timeline.has_symptom();
        self.timeline = timeline;
        self.built_at = Some(now);
        self.has_passed_faults = false;
        self.anchors_down = anchors_down;
    }

    /// Returns the agent's own address in its LAN, if it has recorded one.
    pub fn lan_address(&self) -> Option<IpAddr> {
        self.records.line.last_addresses(ONGOING).lan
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
        let spans = Vec::from(Spans::new(doubts.chain(outages).collect()));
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
                doubted.overlap(span).is_some() && (doubt.manager || (is_wide && !was_in_contact))
            })
    }
}
