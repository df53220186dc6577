//! The timeline of a site: when its internet connection (*line*), LAN, host or agent was down.
//!
//! A site is the location of one agent. Its outages come from these sources:
//!
//! | evidence | cause |
//! |---|---|
//! | a gap between two runs of the agent, and a new boot ID | `host` |
//! | a gap between two runs, and the same boot ID | `agent` |
//! | the agent recorded that its LAN or line was down | `lan`, `line` |
//! | the agent's host lost its default route | `lan` |
//! | the agent recorded a doubt, and the comparison with other places confirmed it | `line` |
//! | the same, but only because the manager's place was cut off too | `unknown` |
//! | all targets that test the agent's uplink were down | `line` |
//! | a gap on a system without boot IDs, or a pause within a run | `unknown` |
//! | the agent blamed its network for failures, but recorded no evidence | `unknown` |
//! | the agent is disconnected, or was disconnected and could not test its line | `unknown` |
//!
//! A disconnection alone is not an outage once the agent has delivered its records, because the
//! manager may have been the one that was unreachable. Where outages overlap, the cause that is
//! nearest to the agent wins, since it hides the others.
//!
//! The timeline also lists the periods in which the [`line`](mod@line) was degraded or replaced by
//! the backup line, and those in which no name server responded. Alerts, `status`, the page and reports all read it.
//!
//! The manager judges a site nowhere else. The board only collects the evidence for these modules,
//! and announces their verdicts:
//!
//! | module | question |
//! |---|---|
//! | [`records`] | which outages do the agent's records show? |
//! | [`startup`] | which of them belong to a power cut or a router's reboot? |
//! | [`line`](mod@line) | what is the state of the line now? |
//! | [`symptoms`] | when was it poor, and in what way? |
//! | [`episodes`] | which trouble does an all-clear sum up? |
//! | [`total`] | how often and for how long was it down or poor? |
//! | [`coverage`] | when was it not measured? |
//! | [`absence`] | was a disconnection the fault of the site or of the manager? |
//! | [`comparison`] | was the line down when the agent lost its far ends? |
//! | [`unclassified`] | did the network cause the failures of an agent that is too old to tell? |

mod absence;
mod comparison;
mod coverage;
mod episodes;
mod line;
mod quality;
mod records;
mod startup;
mod symptoms;
mod total;
pub mod unclassified;

use std::time::Duration;

use super::downtime::{STARTS_WITHIN, grace_end};
use crate::base::json::object_fields;
use crate::base::keyword::words;
use crate::base::sort::CompactSort;
use crate::base::units::{Cidr, Family};
use crate::model::line::LossPlace;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::symptom::Symptom;
use crate::model::{PathEvidence, RouterState, Versioned, Wall};

pub use absence::{Away, Disconnection, OtherAgent, OwnSite, RowHistory};
pub use comparison::{Comparison, DoubtedPeriod, LostTarget, Presence, Testimony, Verdict};
pub use episodes::{EPISODE_PAUSE, Episodes, Troubles};
pub use line::{
    Anchors, Connectivity, CurrentLine, DatedTrace, LineLink, LineState, describe_trace,
    offline_since, trace_during,
};
pub use quality::QualitySummary;
use records::Recorded;
pub use records::{SiteRecords, network_faults};
pub use symptoms::DegradedPeriod;
pub use total::{Total, is_of_backup};

/// How long a disconnection or a pause in probing must last to count as an outage without further
/// evidence. Also, an outage that is shorter than this is merged into any outage that directly
/// precedes or follows it.
pub const SIGNIFICANT: Duration = Duration::from_secs(30);
/// An agent that is stopped for at least this long is considered to have had an outage, rather than
/// an ordinary restart.
pub const RESTART_MAX: Duration = Duration::from_secs(10);
/// How long after a site's return to its main line a slow minute may still be the backup line's.
const BACKUP_LAG: Duration = Duration::from_mins(2);
/// The evidence for an outage that [is unrouted](SiteOutage::is_unrouted).
pub const NO_ROUTE: &str = "the agent's host lost its default route";

words! {
    /// The cause of an outage at an agent's site. If outages overlap, the cause that is listed
    /// first here takes precedence.
    pub enum SiteCause {
        /// The agent's host was powered off or rebooting.
        Host = "host",
        /// The host was running, but the agent was not.
        Agent = "agent",
        Lan = "lan",
        Line = "line",
        Unknown = "unknown",
    }
}

/// A period in which a site (an agent's location) was down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SiteOutage {
    pub from: Wall,
    /// The end of the outage, or [`Wall::ONGOING`].
    pub until: Wall,
    pub cause: SiteCause,
    /// How the agent determined that its LAN or internet connection was down. An outage of the host has
    /// the evidence of any such fault that belongs to it.
    pub evidence: Option<PathEvidence>,
    /// The IP family that failed while the other worked, or `Any`.
    pub family: Family,
    /// The router's state during an outage of the LAN or the line, if the agent recorded it.
    pub router: Option<RouterState>,
    /// Whether the fault in the LAN was that the agent's host had no default route.
    pub is_unrouted: bool,
}

times!(SiteOutage: from, until; cause, evidence, family, router, is_unrouted);

object_fields!(SiteOutage: from, until, cause, evidence, family or Family::Any, router,
    is_unrouted as "unrouted" or false);

impl SiteOutage {
    pub fn new(span: Span, cause: SiteCause) -> SiteOutage {
        SiteOutage {
            from: span.from,
            until: span.until,
            cause,
            evidence: None,
            family: Family::Any,
            router: None,
            is_unrouted: false,
        }
    }

    pub fn is_of_network(&self) -> bool {
        matches!(self.cause, SiteCause::Lan | SiteCause::Line)
    }

    /// Returns whether the line was down because the site's router was, while the LAN worked.
    pub fn is_router_down(&self) -> bool {
        self.cause == SiteCause::Line && self.router == Some(RouterState::Down)
    }

    /// Returns whether the outage counts against the line's provider.
    pub fn is_of_line(&self) -> bool {
        self.cause == SiteCause::Line && !self.is_router_down()
    }

    /// Returns whether the host or the router was off, so that the site has to start up afterwards.
    pub fn is_restart(&self) -> bool {
        self.cause == SiteCause::Host || self.router == Some(RouterState::Down)
    }

    /// Returns whether a `failure` began with this outage or the first probes after it, and has not
    /// outlasted the time for starting up.
    pub fn is_followed_by_startup(&self, failure: Span) -> bool {
        (self.from.before(SIGNIFICANT)..=self.until.after(SIGNIFICANT)).contains(&failure.from)
            && (self.from..self.until.after(STARTS_WITHIN)).contains(&failure.until)
    }

    /// Returns whether both outages have the same culprit.
    pub fn is_like(&self, other: &SiteOutage) -> bool {
        self.cause == other.cause
            && self.is_router_down() == other.is_router_down()
            && self.is_unrouted == other.is_unrouted
    }

    pub fn span(&self) -> Span {
        Span { from: self.from, until: self.until }
    }

    /// Returns the part of the outage that lies within `span`, or `None` if they don't overlap.
    pub fn within(&self, span: Span) -> Option<SiteOutage> {
        let Span { from, until } = self.span().overlap(span)?;
        Some(SiteOutage { from, until, ..*self })
    }

    pub fn length(&self) -> Duration {
        self.until.since(self.from)
    }

    /// Describes the cause of the outage in the past tense, as in
    /// `its LAN was down (the router did not answer)`.
    pub fn describe(&self) -> String {
        let cause = match self.cause {
            SiteCause::Host => "its host was off or rebooted",
            SiteCause::Agent => "the agent was stopped while its host kept running",
            SiteCause::Lan => "its LAN was down",
            SiteCause::Line if self.is_router_down() => "its router was down",
            SiteCause::Line => "its line was down",
            SiteCause::Unknown => "the cause is unknown",
        };
        match self.describe_evidence() {
            Some(evidence) => format!("{cause} ({evidence})"),
            None => cause.to_string(),
        }
    }

    /// Describes what the agent observed, if it found its LAN or internet connection down.
    pub fn describe_evidence(&self) -> Option<String> {
        if self.is_unrouted {
            return Some(NO_ROUTE.to_string());
        }
        if self.is_router_down() {
            return Some("it did not answer, but other devices did".to_string());
        }
        let evidence = self.evidence.filter(|_| self.cause != SiteCause::Host)?;
        let observed = describe_evidence(evidence, self.router);
        Some(match self.family {
            Family::Any => observed.to_string(),
            family => format!("only IPv{family}: {observed}"),
        })
    }
}

/// Describes what an agent observed when it concluded that its LAN or internet connection was down.
pub fn describe_evidence(evidence: PathEvidence, router: Option<RouterState>) -> &'static str {
    match evidence {
        PathEvidence::Gateway => "the router did not answer",
        PathEvidence::Provider if router.is_some_and(|state| state != RouterState::Up) => {
            "the provider did not answer"
        }
        PathEvidence::Provider => "the router answered, the provider did not",
        PathEvidence::Networks => "hosts in several networks stopped answering",
        PathEvidence::Guess => "presumably, because several hosts stopped answering at once",
    }
}

/// A period in which the manager had no connection to an agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Absence {
    /// The period of the disconnection. It ends at the reconnection, or at [`Wall::ONGOING`] if there has
    /// been none.
    pub span: Span,
    /// `true` if the disconnection began with the loss of a connection. `false` if the agent had
    /// not connected since the manager started, in which case `span` begins at the manager's start.
    pub follows_contact: bool,
    /// Whether the disconnection is assumed to be an outage at the agent's location, for lack of
    /// another explanation. This is the case if the manager was reachable, and the agent's records
    /// show neither a cause nor a working internet connection.
    pub is_unexplained: bool,
}

times!(Absence: span; follows_contact, is_unexplained);

/// What the manager knows about an agent's location, beyond what is in the agent's own records.
#[derive(Debug, Clone, Default)]
pub struct SiteContext {
    /// The agent's disconnections, oldest first.
    pub absences: Vec<Absence>,
    /// What the manager has decided about the agent's doubts, and about losses on the path to it.
    pub verdicts: Vec<Verdict>,
    /// Whether the line was down during a doubt that has no verdict. By default, the agent's own
    /// evidence decides.
    pub unsettled: Option<bool>,
    /// The time at which this information was collected, or `None` if the agent was disconnected at
    /// that time.
    pub connected_at: Option<Wall>,
    /// The periods in which the agent had anchors (targets used to test its uplink).
    pub anchored: Vec<Span>,
    /// The periods in which all targets that test the agent's uplink were down.
    pub anchors_down: Vec<Span>,
    /// The networks of the main line over time.
    pub main_line: Versioned<Vec<Cidr>>,
}

impl SiteContext {
    /// Returns whether the manager's own line explains the `symptom` that began at `since`.
    fn blames_manager(&self, symptom: Symptom, since: Wall) -> bool {
        self.verdicts.iter().any(|of| of.is_shared && of.concerns(since, Some(symptom)))
    }

    /// Returns the long disconnections that ended within `window` and that none of `outages`
    /// overlaps, oldest first. The manager may have been unreachable, but a blocked line looks the
    /// same to an agent that has too few public targets.
    pub fn disconnections_without_outage(&self, outages: &[SiteOutage], window: Span) -> Vec<Span> {
        let mut spans: Vec<Span> = self.absences.iter().map(|absence| absence.span).collect();
        spans.retain(|span| {
            window.contains(span.until)
                && span.length() >= SIGNIFICANT
                && outages.iter().all(|outage| outage.within(*span).is_none())
        });
        spans
    }

    /// Discards the agent's ongoing disconnection if it can be blamed on an outage of the manager's
    /// own network. `since` is the start of that outage.
    pub fn excuse_disconnection(&mut self, since: Wall) {
        self.absences.retain(|absence| {
            !absence.span.is_ongoing() || !absence::is_caused_by(absence.span.from, since)
        });
    }
}

/// The availability of a site (an agent's location) over time. The site's state is unknown outside
/// the periods in `running` and `outages`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SiteTimeline {
    /// The periods in which the agent is known to have run, sorted and disjoint.
    pub running: Vec<Span>,
    /// The parts of `running` in which the agent had nothing to test its line with.
    pub unmeasured: Vec<Span>,
    /// The parts of `unmeasured` in which it had far ends, but none responded.
    pub unanswered: Vec<Span>,
    /// The outages, sorted and disjoint.
    pub outages: Vec<SiteOutage>,
    /// The periods of all symptoms, oldest first. Those of different symptoms may overlap.
    pub degraded: Vec<DegradedPeriod>,
    /// The periods on the backup line, sorted and disjoint.
    pub backup: Vec<Span>,
    /// The periods in which no name server responded although the site was up, sorted and disjoint.
    pub unresolved: Vec<Span>,
    /// The traces that were made because the line failed or degraded.
    pub traces: Vec<DatedTrace>,
}

times!(SiteTimeline: running, unmeasured, unanswered, outages, degraded, backup, unresolved, traces);

impl SiteTimeline {
    /// Builds the availability timeline of an agent's location as of `now`. `histories` holds the
    /// records of each machine that has used the agent's name.
    pub fn new(histories: &[&SiteRecords], context: &SiteContext, now: Wall) -> SiteTimeline {
        let Recorded { running, mut outages, routers, unresolved } =
            records::run_timeline(histories, context, now);

        // Discard outages that the agent only inferred from unresponsive hosts, if it had anchors
        // (targets that test its uplink) at the time. The anchors' results are more reliable.
        outages.retain(|outage| {
            let is_inferred =
                matches!(outage.evidence, Some(PathEvidence::Guess | PathEvidence::Networks))
                    || outage.family != Family::Any;
            !is_inferred || !context.anchored.iter().any(|era| era.contains(outage.from))
        });
        for span in &context.anchors_down {
            outages.push(SiteOutage::new(*span, SiteCause::Line));
        }

        let explained = Spans::from_iter(outages.iter().map(SiteOutage::span));
        for span in histories.iter().flat_map(|records| records.excused_periods()) {
            if explained.overlap_ms(span.from, span.until) == 0 {
                outages.push(SiteOutage::new(span, SiteCause::Unknown));
            }
        }
        let last_running = running.last().map_or(Wall(0), |span| span.until);
        for absence in &context.absences {
            if absence.is_unexplained {
                outages.push(SiteOutage::new(absence.span, SiteCause::Unknown));
            } else if absence.span.is_ongoing() {
                let from = absence.span.from.max(last_running);
                if now.since(from) >= SIGNIFICANT {
                    outages.push(SiteOutage::new(Span::starting_at(from), SiteCause::Unknown));
                }
            }
        }

        let outages = startup::split_by_router(&resolve_overlaps(outages), &routers);
        let mut outages = absorb_short(startup::join_startups(outages));
        for outage in outages.iter_mut().filter(|outage| outage.is_of_line()) {
            let mut starts = histories.iter().flat_map(|records| &records.unrouted);
            if starts.any(|at| outage.span().contains(*at)) {
                outage.cause = SiteCause::Lan;
                outage.is_unrouted = true;
            }
        }

        let lines = histories.iter().map(|records| &records.line);
        let mut degraded: Vec<_> = lines.clone().flat_map(|line| line.degraded(now)).collect();
        degraded.compact_sort_by_key(|period| period.from);
        degraded.retain(|period| {
            period.condition.place != LossPlace::ManagerPath
                || !context.blames_manager(period.condition.symptom, period.from)
        });
        let measured = lines.clone().flat_map(|line| line.coverage.periods());
        let measured = measured.chain(&context.anchored).copied().collect();
        let silences = lines.clone().flat_map(|line| line.coverage.unanswered.iter().copied());
        let unanswered = coverage::unexplained(silences.collect(), &outages, &degraded);
        let unmeasured = coverage::unmeasured(&running, measured, &outages);
        SiteTimeline {
            unmeasured: Spans::new([&unmeasured[..], &unanswered].concat()).into(),
            unanswered,
            running,
            unresolved: startup::name_server_failures(unresolved, &outages, now),
            outages,
            degraded,
            backup: line::backup_periods(lines.clone(), &context.main_line),
            traces: lines.flat_map(|line| line.traces.iter().cloned()).collect(),
        }
    }

    /// Returns the periods in which the site was down for any reason, oldest first.
    pub fn incidents(&self) -> Vec<Span> {
        let series = self.outages.chunk_by(startup::continues);
        series.map(|all| Span { from: all[0].from, until: all[all.len() - 1].until }).collect()
    }

    /// Returns when the site will have worked for [`STARTS_WITHIN`] in total since the time `from`.
    pub fn grace_end(&self, from: Wall) -> Wall {
        let cuts = self.outages.iter().map(|it| (it.span(), it.cause == SiteCause::Host));
        grace_end(from, cuts, STARTS_WITHIN)
    }

    /// If packet loss or an earlier outage can explain the failure of the name servers that was noticed
    /// `at` that time, returns until when they may take to return.
    pub fn lookups_due_at(&self, at: Wall) -> Option<Wall> {
        let mut losses = self.degraded.iter().filter(|it| it.condition.symptom == Symptom::Loss);
        if losses.any(|period| period.span().contains(at)) {
            return Some(self.grace_end(at));
        }
        let failed_at = self.unresolved_at(at).map_or(at, |failure| failure.from);
        let outage =
            self.incidents().into_iter().rfind(|it| it.from <= failed_at.after(SIGNIFICANT))?;
        Some(self.grace_end(outage.until))
    }

    /// Returns when the line returned from the interruption that can have ended a connection which
    /// last worked at `away_since`. This timeline must be that of the built-in agent.
    pub fn line_returned_at(&self, away_since: Wall) -> Option<Wall> {
        let incident = self.incidents().into_iter().find(|span| away_since < span.until)?;
        let outages = self.outages_within(incident);
        let is_cause = absence::is_caused_by(away_since, incident.from)
            && outages.iter().any(|outage| outage.is_of_network() || outage.evidence.is_some());
        (is_cause && !incident.is_ongoing()).then_some(incident.until)
    }

    /// Removes the outages that only show that the manager was stopped or asleep. This timeline must
    /// be that of the built-in agent, whose records are `records`.
    pub fn forget_own_stops(&mut self, records: &SiteRecords) {
        let pauses = Vec::from(records.pauses());
        let mut kept = Vec::new();
        for outage in &self.outages {
            if !matches!(outage.cause, SiteCause::Agent | SiteCause::Unknown) {
                let parts = subtract(outage.span(), &pauses);
                kept.extend(parts.into_iter().filter_map(|part| outage.within(part)));
            }
        }
        self.outages = kept;
    }

    /// Returns when the LAN or the internet connection went down, or `None` if neither is down now.
    pub fn offline_since(&self) -> Option<Wall> {
        let last = self.outages.last()?;
        (last.span().is_ongoing() && last.is_of_network()).then_some(last.from)
    }

    /// Returns whether a symptom is ongoing.
    pub fn has_symptom(&self) -> bool {
        self.degraded.iter().any(|period| period.span().is_ongoing())
    }

    /// Returns whether everything that happened from the time `from` on is known.
    pub fn reaches_back_to(&self, from: Wall) -> bool {
        self.running.first().is_some_and(|first| first.from <= from)
    }

    /// Returns the parts of the outages that lie within `span`, oldest first.
    pub fn outages_within(&self, span: Span) -> Vec<SiteOutage> {
        self.outages.iter().filter_map(|outage| outage.within(span)).collect()
    }

    /// Like [`Self::outages_within`], for a site that has recovered at the end of `span`. A keepalive
    /// can report that before the record arrives that ends the last outage.
    pub fn outages_before_recovery(&self, span: Span) -> Vec<SiteOutage> {
        let outages = self.outages_within(span);
        let is_open = self.offline_since().is_some_and(|since| since < span.until);
        if is_open { absorb_short(startup::join_startups(outages)) } else { outages }
    }

    /// Returns whether `period` is high latency that began and ended with a time on the backup line.
    pub fn is_latency_of_backup(&self, period: &DegradedPeriod) -> bool {
        let was_on_backup = |at: Wall| {
            self.backup.iter().any(|span| span.from <= at && at.since(span.until) <= BACKUP_LAG)
        };
        period.condition.symptom == Symptom::Latency
            && was_on_backup(period.noticed_at)
            && was_on_backup(period.seen_at)
    }

    /// Describes each distinct cause of the outages within `span`, in the order in which they first occurred.
    pub fn describe_causes(&self, span: Span) -> Option<String> {
        let groups = group_by_cause(&self.outages_within(span));
        let texts = Vec::from_iter(groups.iter().map(|alike| alike[0].describe()));
        (!texts.is_empty()).then(|| texts.join(", then "))
    }

    /// Returns the failure of the name servers that includes the time `at`.
    pub fn unresolved_at(&self, at: Wall) -> Option<Span> {
        self.unresolved.iter().copied().find(|span| span.contains(at))
    }

    /// Returns a copy of the timeline in which the state is unknown outside `periods`.
    pub fn restricted(self, periods: &Spans) -> SiteTimeline {
        let outages = periods.iter().flat_map(|span| self.outages_within(span)).collect();
        let mut degraded: Vec<_> = self
            .degraded
            .iter()
            .flat_map(|it| periods.iter().filter_map(|span| it.within(span)))
            .collect();
        degraded.compact_sort_by_key(|period| period.from);
        let restrict = |spans| Vec::from(Spans::new(spans).intersection(periods));
        SiteTimeline {
            running: restrict(self.running),
            unmeasured: restrict(self.unmeasured),
            unanswered: restrict(self.unanswered),
            outages,
            degraded,
            backup: restrict(self.backup),
            unresolved: restrict(self.unresolved),
            traces: self.traces.into_iter().filter(|trace| periods.contains(trace.at)).collect(),
        }
    }

    /// Returns a timeline that equals `self` before `at`, and `later` from then on.
    pub fn spliced(&self, at: Wall, later: &SiteTimeline) -> SiteTimeline {
        let before = Span { from: Wall(0), until: at };
        let after = Span::starting_at(at);
        let splice = |earlier: &[Span], later: &[Span]| {
            let earlier = earlier.iter().filter_map(|span| span.overlap(before));
            let later = later.iter().filter_map(|span| span.overlap(after));
            Vec::from(Spans::from_iter(earlier.chain(later)))
        };

        let mut outages = self.outages_within(before);
        outages.extend(later.outages_within(after));
        merge_same_cause(&mut outages);
        let traces = self.traces.iter().filter(|trace| trace.at < at);
        let traces = traces.chain(later.traces.iter().filter(|trace| trace.at >= at));
        SiteTimeline {
            running: splice(&self.running, &later.running),
            unmeasured: splice(&self.unmeasured, &later.unmeasured),
            unanswered: splice(&self.unanswered, &later.unanswered),
            outages,
            degraded: symptoms::splice(&self.degraded, at, &later.degraded),
            backup: splice(&self.backup, &later.backup),
            unresolved: splice(&self.unresolved, &later.unresolved),
            traces: traces.cloned().collect(),
        }
    }
}

/// Groups `outages` by their culprits, in the order in which those first occurred. No group is empty.
pub fn group_by_cause(outages: &[SiteOutage]) -> Vec<Vec<SiteOutage>> {
    let mut groups: Vec<Vec<SiteOutage>> = Vec::new();
    for &outage in outages {
        match groups.iter_mut().find(|alike| alike[0].is_like(&outage)) {
            Some(alike) => alike.push(outage),
            None => groups.push(vec![outage]),
        }
    }
    groups
}

/// Makes outages disjoint and sorts them by time. Where they overlap, the one whose [`SiteCause`]
/// variant is declared first takes precedence.
fn resolve_overlaps(mut outages: Vec<SiteOutage>) -> Vec<SiteOutage> {
    outages.compact_sort_by_key(|outage| (outage.cause, outage.from));
    merge_same_cause(&mut outages);

    let mut resolved: Vec<SiteOutage> = Vec::new();
    for same_cause in outages.chunk_by(|a, b| a.cause == b.cause) {
        let covered: Vec<Span> = resolved.iter().map(SiteOutage::span).collect();
        for outage in same_cause {
            let parts = subtract(outage.span(), &covered);
            resolved.extend(parts.into_iter().filter_map(|part| outage.within(part)));
        }
        resolved.compact_sort_by_key(|outage| outage.from);
    }
    resolved
}

/// Merges consecutive outages that overlap or touch, if they have the same cause.
fn merge_same_cause(outages: &mut Vec<SiteOutage>) {
    outages.dedup_by(|next, previous| {
        let is_joined = next.is_like(previous) && next.from <= previous.until;
        if is_joined {
            previous.until = previous.until.max(next.until);
            previous.evidence = previous.evidence.or(next.evidence);
            previous.router = previous.router.or(next.router);
            previous.family =
                if previous.family == next.family { next.family } else { Family::Any };
        }
        is_joined
    });
}

/// Merges each short outage into an adjacent longer one.
///
/// A single fault is often detected in stages. For example, when a router fails, the agent loses
/// its internet connection a few seconds before it detects that the router is down too.
fn absorb_short(mut outages: Vec<SiteOutage>) -> Vec<SiteOutage> {
    outages.dedup_by(|next, previous| {
        let is_short = next.length().min(previous.length()) < SIGNIFICANT;
        if next.from != previous.until || !is_short {
            return false;
        }
        let longer = if next.length() > previous.length() { *next } else { *previous };
        *previous = SiteOutage { from: previous.from, until: next.until, ..longer };
        true
    });
    merge_same_cause(&mut outages);
    outages
}

/// Returns the parts of `span` that lie outside of `holes`, which must be sorted and disjoint.
fn subtract(span: Span, holes: &[Span]) -> Vec<Span> {
    let first = holes.partition_point(|hole| hole.until <= span.from);
    let mut parts = Vec::new();
    let mut from = span.from;
    for hole in holes[first..].iter().take_while(|hole| hole.from < span.until) {
        parts.push(Span { from, until: hole.from });
        from = hole.until;
    }
    parts.push(Span { from, until: span.until });
    parts.retain(|part| part.from < part.until);
    parts
}

#[cfg(test)]
mod tests;
