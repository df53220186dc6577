//! Remembers the episodes of a site's trouble, so that the message that closes one can sum it up.
//!
//! An episode can last for days, and its alert changes on the way. The live timeline doesn't reach that
//! far: its lists are limited, and a restart replays only an hour. A copy is therefore saved now and then.

use std::borrow::Cow;
use std::time::Duration;

use super::{DegradedPeriod, SIGNIFICANT, SiteTimeline};
use crate::base::json::object_fields;
use crate::manager::evaluate::timeline::keep_latest;
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::symptom::{Grade, Symptom};

/// Trouble belongs to one episode if it pauses for less than this.
pub const EPISODE_PAUSE: Duration = Duration::from_mins(30);
/// How often the copy is renewed during an episode. A restart replays far more than this.
const COPY_INTERVAL: Duration = Duration::from_mins(15);
/// How long an episode is remembered after its end, for a receiver that has quiet hours.
const KEPT_FOR: Duration = Duration::from_hours(24);
/// The number of latest outages among which a live timeline has no gaps.
const LIVE_OUTAGES_MAX: usize = 64;
/// Maximum length of the copy's lists, which is enough for an outage every five minutes for a week.
const COPIED_MAX: usize = 2048;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Episode {
    from: Wall,
    /// When its all-clear became due.
    closed_at: Option<Wall>,
}

times!(Episode: from, closed_at);
object_fields!(Episode: from, closed_at);

/// What is wrong with a site now. The times are those of its open alerts.
#[derive(Debug, Clone, Copy)]
pub struct Troubles {
    pub poor_since: Option<Wall>,
    pub unstable_since: Option<Wall>,
    /// See [`CurrentLine::is_calm`](super::CurrentLine::is_calm).
    pub is_calm: bool,
}

/// A site's latest episode of each kind, and what happened during them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Episodes {
    /// A poor line, whatever its symptoms and their grade.
    poor: Option<Episode>,
    /// Outages, whether they were announced singly, as a series, or as an unstable site.
    unstable: Option<Episode>,
    copy: SiteTimeline,
    /// When something last changed that has to be saved.
    pub copied_at: Option<Wall>,
}

times!(Episodes: poor, unstable, copy, copied_at);
object_fields!(Episodes: poor, unstable, copy, copied_at);

impl Episodes {
    /// Follows the `troubles` of a site whose `live` timeline is up to date. Returns whether the all-clear
    /// for its poor line has become due.
    pub fn follow(&mut self, live: &SiteTimeline, troubles: Troubles, now: Wall) -> bool {
        let Troubles { poor_since, unstable_since, is_calm } = troubles;
        let was_poor = self.is_poor();
        let poor_since = poor_since.or((was_poor && live.may_relapse(is_calm, now)).then_some(now));
        let before = [self.poor, self.unstable];
        let first_outage = unstable_since
            .map(|at| if is_open(self.unstable) { at } else { self.first_outage_before(live, at) });
        self.poor = advance(self.poor, poor_since, now);
        self.unstable = advance(self.unstable, first_outage, now);

        let is_stale = (is_open(self.poor) || is_open(self.unstable))
            && self.copied_at.is_none_or(|at| now.since(at) >= COPY_INTERVAL);
        if is_stale || before != [self.poor, self.unstable] {
            self.copy = self.copy_of(live, now);
            self.copied_at = Some(now);
        }
        was_poor && !self.is_poor()
    }

    /// Returns whether the all-clear for a poor line is still to come.
    pub fn is_poor(&self) -> bool {
        is_open(self.poor)
    }

    /// Returns when the latest episode of a poor line began.
    pub fn poor_since(&self) -> Option<Wall> {
        self.poor.map(|episode| episode.from)
    }

    /// Returns when the latest episode of outages began.
    pub fn unstable_since(&self) -> Option<Wall> {
        self.unstable.map(|episode| episode.from)
    }

    /// Returns the `live` timeline, with what it has forgotten of the episodes.
    pub fn timeline<'t>(&self, live: &'t SiteTimeline) -> Cow<'t, SiteTimeline> {
        let replayed_from = live.running.first().map(|span| span.from);
        let kept_from = live.outages.iter().nth_back(LIVE_OUTAGES_MAX).map(|outage| outage.from);
        let Some(complete_from) = replayed_from.max(kept_from) else { return Cow::Borrowed(live) };
        if self.copy.running.first().is_none_or(|first| first.from >= complete_from) {
            return Cow::Borrowed(live);
        }
        // A replay that begins during an outage may miss its rest.
        let cut = self.copy.outages.iter().find(|outage| outage.span().contains(complete_from));
        Cow::Owned(self.copy.spliced(cut.map_or(complete_from, |outage| outage.until), live))
    }

    /// Returns the start of the outages that lead up to the one `at` that time.
    fn first_outage_before(&self, live: &SiteTimeline, at: Wall) -> Wall {
        let mut from = at;
        for outage in self.timeline(live).outages.iter().rev() {
            if from.since(outage.until) < EPISODE_PAUSE {
                from = from.min(outage.from);
            }
        }
        from
    }

    /// Returns the part of the timeline that the episodes need.
    fn copy_of(&self, live: &SiteTimeline, now: Wall) -> SiteTimeline {
        let episodes = self.poor.iter().chain(&self.unstable);
        let Some(from) = episodes.map(|episode| episode.from).min() else {
            return SiteTimeline::default();
        };
        let timeline = self.timeline(live).into_owned();
        let from = timeline.with_poor_periods(Span::starting_at(from)).from;
        let limits = [
            timeline.running.iter().nth_back(COPIED_MAX).map(|span| span.until),
            timeline.outages.iter().nth_back(COPIED_MAX).map(|outage| outage.until),
            timeline.degraded.iter().nth_back(COPIED_MAX).map(|period| period.from),
        ];
        let from = limits.into_iter().flatten().fold(from.before(SIGNIFICANT), Wall::max);
        let mut copy = timeline.restricted(&Spans::new(vec![Span { from, until: now }]));
        keep_latest(&mut copy.unmeasured, COPIED_MAX);
        keep_latest(&mut copy.backup, COPIED_MAX);
        SiteTimeline { traces: Vec::new(), unanswered: Vec::new(), unresolved: Vec::new(), ..copy }
    }
}

impl SiteTimeline {
    /// Returns whether a line whose alert has ended may well be poor again soon. Drop-outs and latency come and
    /// go, so they need their pause even if the line `is_calm`. Mild loss may have been the start of heavy loss.
    fn may_relapse(&self, is_calm: bool, now: Wall) -> bool {
        let mut recent = self.degraded.iter().filter(|period| {
            now.since(period.until) < EPISODE_PAUSE && !self.is_latency_of_backup(period)
        });
        recent.any(|DegradedPeriod { condition, .. }| {
            !is_calm || (condition.grade == Grade::Mild && condition.symptom != Symptom::Loss)
        })
    }

    /// Extends `span` to the whole of each finished poor period that it overlaps. Symptoms are found long
    /// after they began, so an alert may have begun with another than the first.
    pub fn with_poor_periods(&self, span: Span) -> Span {
        let finished = self.degraded.iter().filter(|period| !period.span().is_ongoing());
        let periods = Spans::from_iter(finished.map(|period| period.span()));
        periods.iter().filter(|period| period.overlaps(span)).fold(span, Span::hull)
    }
}

fn is_open(episode: Option<Episode>) -> bool {
    episode.is_some_and(|episode| episode.closed_at.is_none())
}

/// Returns the episode that follows from the `latest` one, if trouble has lasted `since` some time or not.
fn advance(latest: Option<Episode>, since: Option<Wall>, now: Wall) -> Option<Episode> {
    match (latest, since) {
        (Some(Episode { closed_at: None, from }), _) => {
            Some(Episode { from, closed_at: since.is_none().then_some(now) })
        }
        (_, Some(from)) => Some(Episode { from, closed_at: None }),
        (closed, None) => closed.filter(|it| it.closed_at > Some(now.before(KEPT_FOR))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::json::{self, Field};
    use crate::manager::evaluate::site::{SiteCause, SiteOutage};

    fn minute(number: u64) -> Wall {
        Wall(number * 60_000)
    }

    fn unstable(since: Option<Wall>) -> Troubles {
        Troubles { poor_since: None, unstable_since: since, is_calm: true }
    }

    /// Returns the timeline of the minutes `from..until`, in which the line fails for one minute in
    /// every `period`. It keeps only the latest outages, as the board does.
    fn live(from: u64, until: u64, period: u64) -> SiteTimeline {
        let cuts = (from..until).filter(|number| number % period == 1);
        let spans = cuts.map(|number| Span { from: minute(number), until: minute(number + 1) });
        let mut outages = spans.map(|span| SiteOutage::new(span, SiteCause::Line)).collect();
        keep_latest(&mut outages, 256);
        let running = vec![Span { from: minute(from), until: minute(until) }];
        SiteTimeline { running, outages, ..SiteTimeline::default() }
    }

    #[test]
    fn an_episode_begins_with_the_first_outage_that_leads_up_to_its_alert() {
        for (period, first) in [(30, 1), (31, 94)] {
            let mut episodes = Episodes::default();
            let alert_at = minute(3 * period + 1);
            episodes.follow(&live(0, 100, period), unstable(Some(alert_at)), minute(100));
            assert_eq!(episodes.unstable_since(), Some(minute(first)), "{period}");
        }
    }

    #[test]
    fn the_outages_of_a_long_episode_survive_restarts_and_are_forgotten_a_day_after_it() {
        for restarts_every in [100, 10_000] {
            let mut episodes = Episodes::default();
            let mut replayed_from = 0;
            for now in (5..=2_000).step_by(5) {
                if now % restarts_every == 0 {
                    let saved = episodes.json();
                    episodes = Episodes::read(&json::parse(saved.as_bytes()).unwrap()).unwrap();
                    replayed_from = now - 60;
                }
                let since = (now < 2_000).then_some(minute(1));
                episodes.follow(&live(replayed_from, now, 4), unstable(since), minute(now));
            }
            let last = live(replayed_from, 2_000, 4);
            assert_eq!(episodes.timeline(&last).outages.len(), 500, "{restarts_every}");

            episodes.follow(&last, unstable(None), minute(2_000 + 1_440));
            assert_eq!((episodes.unstable, episodes.copy), (None, SiteTimeline::default()));
        }
    }
}
