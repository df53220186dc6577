//! Decides what is announced about a site, under the rules that apply to targets.
//!
//! A site has three subjects: its agent, whose outages are the site's, its line while that is
//! degraded, and its backup line. Each is announced while it lasts, or afterwards if it was over by
//! the time the agent could deliver its records.

use std::time::Duration;

use crate::manager::board::announced::Announced;
use crate::manager::board::outages::FinishedOutages;
use crate::manager::board::saved::{FinishedOutage, SavedSite};
use crate::manager::evaluate::site::{
    ONGOING, SIGNIFICANT, SiteCause, SiteTimeline, downtime_timeline,
};
use crate::model::alert::{Change, Condition, Subject, TimedCondition};
use crate::model::maintenance::Span;
use crate::model::{Epoch, Name, Wall};

/// How long routers, name servers and devices may take to return after an outage of their site.
const SETTLES_WITHIN: Duration = Duration::from_secs(120);

/// The subjects of a site, in the order of [`SiteAlerts::finished`].
const SUBJECTS: [fn(Name) -> Subject; 3] = [Subject::Agent, Subject::Line, Subject::Backup];

/// What is currently known about a site.
pub(super) struct SiteNow<'a> {
    pub name: &'a Name,
    pub timeline: &'a SiteTimeline,
    /// The agent's last announced condition.
    pub announced: Announced,
    /// Whether the agent is connected, has its network, and has delivered its backlog.
    pub is_current: bool,
    /// The time of the agent's latest record.
    pub recorded_until: Wall,
    /// Whether the line is degraded, according to the agent's latest keepalive.
    pub is_degraded: bool,
    /// Whether the site is known to be on its main line, or has no other.
    pub is_on_main_line: bool,
    pub is_muted: bool,
    pub outage_after: Duration,
}

/// What has been announced about a site.
#[derive(Debug, Default)]
pub(in crate::manager::board) struct SiteAlerts {
    /// Periods that ended before this time are not announced. It is `None` until the first
    /// evaluation, unless it was restored.
    known_from: Option<Wall>,
    /// The time up to which the agent's records have been searched for finished periods.
    reviewed_until: Wall,
    /// The recent outages, degraded periods and periods on the backup line.
    finished: [FinishedOutages; 3],
    /// The latest outage whose start is in the event log.
    logged: Option<Span>,
    pub flapping_since: Option<Wall>,
    pub line: Announced,
    pub backup: Announced,
    /// The end of the site's latest outage, and the latest time in which its host was off.
    recovered_at: Option<Wall>,
    power_cut: Option<Span>,
    /// Whether a finished outage is waiting to see if another one continues it.
    has_pending: bool,
}

times!(SiteAlerts: known_from, reviewed_until, finished, logged, flapping_since, line, backup,
    recovered_at, power_cut; has_pending);

impl SiteAlerts {
    /// Compares the site with what has been announced, and returns the changes for the event log.
    /// `next_no` numbers the finished periods that receivers are to be notified of.
    pub(super) fn evaluate(
        &mut self,
        site: &SiteNow<'_>,
        next_no: &mut dyn FnMut() -> u64,
        now: Wall,
    ) -> Vec<Change> {
        self.known_from.get_or_insert(now);
        let incidents = site.timeline.incidents();
        let mut ended = incidents.iter().filter(|span| span.until < ONGOING);
        self.recovered_at = ended.next_back().map(|span| span.until);
        let mut outages = site.timeline.outages.iter();
        self.power_cut = outages.rfind(|outage| outage.cause == SiteCause::Host).map(|o| o.span());
        let ongoing = site.announced.0.filter(|timed| timed.condition.is_site_outage());
        match (ongoing, &mut self.logged) {
            (Some(timed), logged) => *logged = Some(Span { from: timed.since, until: ONGOING }),
            (None, Some(logged)) => logged.until = logged.until.min(now),
            (None, None) => {}
        }

        let mut changes = Vec::new();
        self.has_pending = false;
        if site.is_current {
            self.record_outages(site, &incidents, next_no, now, &mut changes);
            self.announce_line(site, next_no, now, &mut changes);
            if !self.has_pending {
                self.reviewed_until = self.reviewed_until.max(site.recorded_until);
            }
        }
        changes.extend(self.update_flapping(site, incidents, ongoing, now));
        changes
    }

    fn is_new(&self, subject: usize, span: &Span) -> bool {
        span.until < ONGOING
            && Some(span.until) > self.known_from
            && !self.finished[subject].contains(span)
    }

    fn record_outages(
        &mut self,
        site: &SiteNow<'_>,
        incidents: &[Span],
        next_no: &mut dyn FnMut() -> u64,
        now: Wall,
        changes: &mut Vec<Change>,
    ) {
        for &span in incidents {
            if !self.is_new(0, &span) {
                continue;
            }
            // The agent may be about to find that the line has yet to return from the power cut.
            // A cut that was too brief for a message would then hide the whole outage.
            let is_logged = self.logged.is_some_and(|logged| logged.overlap(span).is_some());
            let is_brief = span.until.since(span.from) < SIGNIFICANT;
            let has_just_booted = self.power_cut.is_some_and(|cut| cut.until == span.until)
                && now.since(span.until) <= SIGNIFICANT * 2;
            if has_just_booted && (is_brief || !is_logged) {
                self.has_pending = true;
                continue;
            }
            let is_quiet = site.is_muted
                || span.until.since(span.from) < site.outage_after
                || downtime_timeline(incidents).flapped_before(span.from);
            let no = if is_quiet { 0 } else { next_no() };
            self.finished[0].push(FinishedOutage { no, from: span.from, until: span.until });
            if !is_quiet && !is_logged {
                changes.push(Change::past_period(Subject::Agent(site.name.clone()), span));
            }
        }
    }

    /// Announces whether the line is degraded, and whether the site is on its backup line.
    fn announce_line(
        &mut self,
        site: &SiteNow<'_>,
        next_no: &mut dyn FnMut() -> u64,
        now: Wall,
        changes: &mut Vec<Change>,
    ) {
        let SiteTimeline { degraded, backup, .. } = site.timeline;
        for (index, periods, announced) in [(1, degraded, self.line), (2, backup, self.backup)] {
            for &span in periods {
                if !self.is_new(index, &span) {
                    continue;
                }
                let no = if site.is_muted { 0 } else { next_no() };
                self.finished[index].push(FinishedOutage {
                    no,
                    from: span.from,
                    until: span.until,
                });
                if announced.problem().is_none_or(|problem| problem.since >= span.until) {
                    changes.push(Change::past_period(SUBJECTS[index](site.name.clone()), span));
                }
            }
        }

        // Only a record starts a degraded period, because it brings the figures. The keepalive keeps
        // one going while there are no records, as after a long outage.
        let line = latest_condition(degraded, Condition::Slow, now);
        let is_bridged = line.is_fine() && site.is_degraded && self.line.is(Condition::Slow);
        let line = (!is_bridged).then_some(line);
        changes.extend(self.line.update(Subject::Line(site.name.clone()), line));
        let backup = latest_condition(backup, Condition::Partly, now);
        let backup = (site.is_on_main_line || !backup.is_fine()).then_some(backup);
        changes.extend(self.backup.update(Subject::Backup(site.name.clone()), backup));
    }

    /// Updates whether the site is flapping. An `ongoing` outage prolongs that, but doesn't start it.
    fn update_flapping(
        &mut self,
        site: &SiteNow<'_>,
        mut incidents: Vec<Span>,
        ongoing: Option<TimedCondition>,
        now: Wall,
    ) -> Option<Change> {
        if self.flapping_since.is_none() && !site.is_current {
            return None;
        }
        // After the manager has restarted, wait until the agent's condition is known.
        let announced = site.announced.0?;
        if let Some(TimedCondition { since, .. }) = ongoing {
            if incidents.last().is_none_or(|last| last.until <= since) {
                incidents.push(Span { from: since, until: ONGOING });
            }
        }
        let subject = Subject::Agent(site.name.clone());
        match (self.flapping_since, downtime_timeline(&incidents).flapping(now)) {
            (None, Some(since)) => {
                self.flapping_since = Some(since);
                Some(Change::new(subject, announced, Condition::Flapping.since(since)))
            }
            (Some(since), None) => {
                self.flapping_since = None;
                let is = if announced.is_fine() { self.stable(announced) } else { return None };
                Some(Change::new(subject, Condition::Flapping.since(since), is))
            }
            _ => None,
        }
    }

    /// Moves the start of the agent's healthy condition to the end of the site's last outage, which
    /// may have been too short for the agent to disconnect.
    pub fn stable(&self, fine: TimedCondition) -> TimedCondition {
        fine.condition.since(fine.since.max(self.recovered_at.unwrap_or_default()))
    }

    /// Returns the time until which the site may still be recovering from its last outage.
    pub fn settles_at(&self) -> Option<Wall> {
        self.recovered_at.map(|at| at.after(SETTLES_WITHIN))
    }

    /// Returns the time until which the site's devices may still be starting after a power cut.
    pub fn starts_up_until(&self) -> Option<Wall> {
        self.power_cut.map(|cut| cut.until.after(SETTLES_WITHIN))
    }

    /// Returns whether the site's last power cut explains a failure during `span`: it began with the
    /// cut or the agent's first probes after it, and has not outlasted the time for starting up.
    pub fn is_power_cut(&self, span: Span) -> bool {
        self.power_cut.is_some_and(|cut| {
            (cut.from.before(SIGNIFICANT)..=cut.until.after(SIGNIFICANT)).contains(&span.from)
                && (cut.until..cut.until.after(SETTLES_WITHIN)).contains(&span.until)
        })
    }

    /// Returns whether the site's announcements can change without any new input.
    pub(super) fn is_unsettled(&self) -> bool {
        self.known_from.is_none() || self.has_pending || self.flapping_since.is_some()
    }

    /// Returns the highest sequence number of a finished period, or 0 if there is none.
    pub(super) fn last_period_no(&self) -> u64 {
        self.finished.iter().flat_map(|list| list.all()).map(|period| period.no).max().unwrap_or(0)
    }

    /// Returns the finished periods that have a sequence number greater than `no`.
    pub fn finished_after(&self, name: &Name, no: u64) -> Vec<Change> {
        let mut changes = Vec::new();
        for (subject, finished) in SUBJECTS.iter().zip(&self.finished) {
            for &FinishedOutage { from, until, .. } in finished.all().iter().filter(|o| o.no > no) {
                changes.push(Change::past_period(subject(name.clone()), Span { from, until }));
            }
        }
        changes
    }

    pub(super) fn save(&self, agent: &Name, evaluated: Option<(Epoch, u64)>) -> SavedSite {
        let [outages, degraded, backup] = self.finished.each_ref().map(|list| list.all().to_vec());
        SavedSite {
            agent: agent.clone(),
            evaluated,
            reviewed_until: self.known_from.map(|from| from.max(self.reviewed_until)),
            flapping_since: self.flapping_since,
            degraded_since: self.line.since(Condition::Slow),
            backup_since: self.backup.since(Condition::Partly),
            outages,
            degraded,
            backup,
        }
    }

    pub(super) fn restore(&mut self, saved: &SavedSite) {
        self.known_from = saved.reviewed_until;
        self.flapping_since = saved.flapping_since;
        self.line = Announced(saved.degraded_since.map(|since| Condition::Slow.since(since)));
        self.backup = Announced(saved.backup_since.map(|since| Condition::Partly.since(since)));
        let lists = [&saved.outages, &saved.degraded, &saved.backup];
        for (finished, list) in self.finished.iter_mut().zip(lists) {
            for outage in list {
                finished.push(*outage);
            }
        }
    }
}

/// Returns `problem` if the last of `periods` is ongoing, and a healthy condition otherwise.
fn latest_condition(periods: &[Span], problem: Condition, now: Wall) -> TimedCondition {
    match periods.last() {
        Some(span) if span.until == ONGOING => problem.since(span.from),
        Some(span) => Condition::Fine.since(span.until),
        None => Condition::Fine.since(now),
    }
}
