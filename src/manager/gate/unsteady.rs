//! The rule for a site's repeated outages, which wakes people only for what is still broken.
//!
//! A first outage is announced at once, and makes the site *unsteady*. Further outages are *repeats*.
//! They are announced once their downtime adds up, and their recovery has to last. Shorter repeats and
//! series of *blinks* share one notice that the site is flapping, which is damped like a poor line.

use std::time::Duration;

use super::damper::Damper;
use super::{Hold, Holds, Rule, delays};
use crate::base::json::object_fields;
use crate::manager::evaluate::timeline::keep_latest;
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

/// Maximum number of repeats whose downtime is added up. Fewer are enough to be announced.
const REPEATS_MAX: usize = 64;

/// What the rule remembers of one site's outages.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Steadiness {
    /// An outage that begins within this period is a repeat.
    unsteady: Option<Span>,
    /// The latest finished repeats that no lasting recovery separates, oldest first.
    repeats: Vec<Span>,
    /// The latest repeats that were announced as one outage. It has no end while the site is down.
    announced: Option<Span>,
    /// The latest outages that were too short to count by themselves.
    blinks: Vec<Span>,
    pub notice: Damper,
}

times!(Steadiness: unsteady, repeats, announced, blinks, notice);
object_fields!(Steadiness: unsteady, repeats or Vec::new(), announced, blinks or Vec::new(), notice or Damper::default());

impl Steadiness {
    /// Returns until when an outage is held that has lasted `since` that time.
    pub fn due_at(&self, since: Wall, outage_after: Option<Duration>) -> Option<Wall> {
        if outage_after.is_some() || !self.is_repeat(since) {
            // The notice has said that there are blinks, and a lost connection outlasts its cause.
            let blink_end = since.after(delays::BLINK + delays::AWAY_WAIT);
            return self.notice.open_since.map(|_| blink_end);
        }
        if self.announced_with(since).is_some() {
            return None;
        }
        let earlier =
            self.repeats_before(since).iter().map(|span| span.until.min(since).since(span.from));
        let remaining = delays::REPEATED_DOWNTIME.saturating_sub(earlier.sum());
        Some(since.after(remaining))
    }

    /// Returns the hold on the news that a site is back from its announced repeats.
    pub fn hold_recovery(&self, now: Wall) -> Option<Hold> {
        Holds::at(now)
            .after(Rule::Damping, Some(self.announced?.until), delays::SITE_RECOVERY)
            .decisive
    }

    /// Returns the hold on the all-clear of a site that is up, and last `recovered_at` that time.
    pub fn hold_all_clear(&self, recovered_at: Option<Wall>, now: Wall) -> Option<Hold> {
        self.notice.open_since.filter(|_| !self.is_flapping(now))?;
        Holds::at(now).until(Rule::Lull, self.notice.quiet_at(recovered_at)).decisive
    }

    /// Returns when the repeats began that are now announced as one ongoing outage.
    pub fn announced_since(&self) -> Option<Wall> {
        self.announced.filter(|span| span.until == Wall::LAST).map(|span| span.from)
    }

    /// Returns whether the notice is open, and its latest outage is recent.
    pub fn is_flapping(&self, now: Wall) -> bool {
        self.notice
            .open_since
            .and(self.notice.seen_at)
            .is_some_and(|at| now.since(at) < delays::BLINKS_WITHIN)
    }

    /// Records that no rule holds the outage that has lasted `since` that time.
    pub fn announce(&mut self, since: Wall) {
        if self.is_repeat(since) {
            let first = self.announced_with(since).or(self.repeats_before(since).first().copied());
            self.announced =
                Some(Span { from: first.map_or(since, |span| span.from), until: Wall::LAST });
        }
    }

    /// Records that the site has been working `since` that time.
    pub fn recover(&mut self, since: Wall) {
        if let Some(span) = self.announced.as_mut().filter(|span| span.until == Wall::LAST) {
            span.until = since.max(span.from);
        }
    }

    /// Makes the site unsteady because of a finished `outage`, or keeps it so.
    pub fn unsettle(&mut self, outage: Span) {
        let until = outage.until.after(delays::UNSTEADY);
        self.unsteady = Some(match self.unsteady.filter(|known| outage.from < known.until) {
            Some(known) => Span { until: known.until.max(until), ..known },
            None => Span { from: outage.until.after(delays::BLINK), until },
        });
    }

    /// Records a finished `outage` that was not silenced, and returns whether it deserves a message of
    /// its own. Recording it again changes nothing.
    pub fn record(&mut self, outage: Span, outage_after: Option<Duration>) -> bool {
        let length = outage.until.since(outage.from);
        let is_repeat = self.is_repeat(outage.from);
        let is_blink = length < delays::BLINK.max(outage_after.unwrap_or_default());
        if is_repeat {
            self.repeats = merged(self.repeats_before(outage.from), outage, REPEATS_MAX);
        }
        if is_blink {
            self.blinks = merged(&self.blinks, outage, delays::BLINKS);
        } else {
            self.unsettle(outage);
        }
        if is_repeat && !is_blink {
            self.notice.prolong(outage.until);
        }
        if let Some(known) =
            self.announced_with(outage.from).filter(|known| known.from < outage.until)
        {
            self.announced = Some(Span { until: known.until.max(outage.until), ..known });
            return !is_blink;
        }

        let default = if is_repeat { delays::REPEATED_DOWNTIME } else { Duration::ZERO };
        let is_long_enough = length >= outage_after.unwrap_or(default);
        let flapping_since = if is_blink {
            self.series_of_blinks()
        } else {
            (!is_long_enough).then_some(outage.from)
        };
        if let Some(since) = flapping_since {
            self.notice.open(since);
            self.notice.prolong(outage.until);
        }
        is_long_enough && !(is_blink && self.notice.open_since.is_some())
    }

    fn is_repeat(&self, from: Wall) -> bool {
        self.unsteady.is_some_and(|span| span.contains(from))
    }

    /// Returns the repeats whose downtime counts towards an outage that began at `from`.
    fn repeats_before(&self, from: Wall) -> &[Span] {
        match self.repeats.last() {
            Some(last) if from.since(last.until) < delays::SITE_RECOVERY => &self.repeats,
            _ => &[],
        }
    }

    /// Returns the announced outage that one which began at `from` continues.
    fn announced_with(&self, from: Wall) -> Option<Span> {
        self.announced.filter(|span| from.since(span.until) < delays::SITE_RECOVERY)
    }

    /// Returns when the latest blinks began, if they are a series.
    fn series_of_blinks(&self) -> Option<Wall> {
        let from = self.blinks.first()?.from;
        let until = self.blinks.get(delays::BLINKS - 1)?.until;
        (until.since(from) <= delays::BLINKS_WITHIN).then_some(from)
    }
}

/// Returns the latest `limit` periods of the union of `spans` and `span`.
fn merged(spans: &[Span], span: Span, limit: usize) -> Vec<Span> {
    let mut all = Vec::from(Spans::new([spans, &[span]].concat()));
    keep_latest(&mut all, limit);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3600;

    /// Returns the state after these outages, and whether the last one deserves its own message.
    fn after(outages: &[(u64, u64)], outage_after_s: Option<u64>) -> (Steadiness, bool) {
        let mut site = Steadiness::default();
        let mut is_told = false;
        for (from, until) in outages {
            let span = Span { from: Wall(from * 1000), until: Wall(until * 1000) };
            is_told = site.record(span, outage_after_s.map(Duration::from_secs));
            let once = site.clone();
            site.record(span, outage_after_s.map(Duration::from_secs));
            assert_eq!(site, once);
        }
        (site, is_told)
    }

    #[test]
    fn only_a_repeat_waits_for_its_downtime_to_add_up() {
        for (what, outages, since, wait_s) in [
            ("a first outage", &[][..], 500, None),
            ("after a blink", &[(0, 29)], 500, None),
            ("after an outage", &[(0, 30)], 500, Some(169)),
            ("the first outage continues", &[(0, 60)], 89, None),
            ("the first outage doesn't count", &[(0, 600)], 640, Some(169)),
            ("within twelve hours", &[(0, 60)], 12 * HOUR + 59, Some(169)),
            ("after twelve hours", &[(0, 60)], 12 * HOUR + 60, None),
            ("a repeat restarts them", &[(0, 60), (HOUR, 2 * HOUR)], 13 * HOUR, Some(169)),
            ("a blink doesn't", &[(0, 60), (HOUR, HOUR + 20)], 13 * HOUR, None),
            ("repeats add up", &[(0, 60), (200, 250), (300, 320)], 409, Some(99)),
            ("ninety good seconds", &[(0, 60), (200, 250), (300, 320)], 410, Some(169)),
            ("ninety earlier ones", &[(0, 60), (200, 250), (340, 360)], 400, Some(149)),
            ("after a series of blinks", &[(0, 9), (50, 59), (100, 109)], 150, Some(41)),
        ] {
            let hold = after(outages, None).0.due_at(Wall(since * 1000), None);
            assert_eq!(hold, wait_s.map(|wait| Wall((since + wait) * 1000)), "{what}");
        }
    }

    #[test]
    fn an_outage_gets_a_message_or_the_notice_unless_it_is_a_single_blink() {
        for (what, outages, outage_after_s, is_told, has_notice) in [
            ("a first outage", &[(0, 60)][..], None, true, false),
            ("a short repeat", &[(0, 60), (500, 668)], None, false, true),
            ("a long repeat", &[(0, 60), (500, 669)], None, true, false),
            ("a long one after a short one", &[(0, 60), (200, 250), (500, 800)], None, true, true),
            ("a blink after an outage", &[(0, 60), (500, 520)], None, false, false),
            ("a series of blinks", &[(0, 9), (300, 309), (590, 600)], None, false, true),
            (
                "rare blinks, which group_wait leaves out",
                &[(0, 9), (300, 309), (590, 601)],
                None,
                true,
                false,
            ),
            ("a threshold of zero", &[(0, 60), (200, 250), (400, 450)], Some(0), true, false),
            ("below a threshold", &[(0, 400), (600, 800)], Some(300), false, false),
            ("often below it", &[(0, 60), (200, 250), (400, 450)], Some(300), false, true),
        ] {
            let (site, told) = after(outages, outage_after_s);
            assert_eq!((told, site.notice.open_since.is_some()), (is_told, has_notice), "{what}");
        }
    }
}
