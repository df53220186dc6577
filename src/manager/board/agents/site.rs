//! Keeps the recent evidence about each agent's site, and the verdicts that
//! [`evaluate::site`](crate::manager::evaluate::site) draws from it.
//!
//! The cause of a disconnection is in the backlog of records that the agent delivers when it
//! reconnects. The reconnection is therefore announced only after that backlog has arrived, or
//! after a short timeout.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use super::doubts::Doubts;
use super::link_state::{AWAY_AFTER, LinkState};
use super::live_agent::LiveAgent;
use super::origin::Origin;
use super::site_alerts::SiteNow;
use super::stops::Stops;
use crate::base::units::{AddressScope, Family};
use crate::manager::board::rows::{LiveRow, Rows};
use crate::manager::evaluate::behind_line::Lans;
use crate::manager::evaluate::layout::AgentNo;
use crate::manager::evaluate::site::{
    Absence, Comparison, Connectivity, CurrentLine, Disconnection, DoubtedPeriod, LineLink,
    ONGOING, OtherAgent, OwnSite, RESTART_MAX, RowHistory, SIGNIFICANT, SiteContext, SiteOutage,
    SiteRecords, SiteTimeline, network_faults,
};
use crate::model::alert::Condition;
use crate::model::config::BUILT_IN;
use crate::model::maintenance::Span;
use crate::model::record::{Body, Record};
use crate::model::stats::Spans;
use crate::model::symptom::LineCondition;
use crate::model::{Epoch, Name, PathEvidence, Wall};
use crate::net::listen;

/// The longest time to delay announcing a reconnection. The delay gives the agent's backlog of
/// records a chance to reveal why it was disconnected.
const CAUSE_WITHIN: Duration = Duration::from_secs(15);
/// How long after an outage or a reconnection a missing result may still be held back by its agent.
const HELD_FOR: Duration = Duration::from_secs(45);
/// Maximum length of each list in the recent history of an agent's location: restarts, network
/// faults and disconnections. It far exceeds the number of outages that a row remembers, because an
/// outage behind the line would be blamed on its target once the line's outage is forgotten.
const RECENT_MAX: usize = 256;
/// How often a site's timeline is rebuilt without new input, because its evidence ages.
const REBUILD_INTERVAL: Duration = Duration::from_secs(60);

/// The recent history of one agent's site (its host and network): restarts, network faults and
/// disconnections.
#[derive(Debug, Default)]
struct LiveSite {
    records: SiteRecords,
    doubts: Doubts,
    /// The agent's past disconnections from the manager, oldest first. A disconnection is added
    /// only after the manager has tried to determine its cause.
    absences: Vec<Absence>,
    /// When the agent was last heard from before it disconnected. Set only while the cause of that
    /// disconnection has yet to be determined.
    lost_at: Option<Wall>,
    /// The latest disconnection that was classified as an unexplained outage at the agent's
    /// location. It is kept here until it is saved in the agent's state file.
    unsaved: Option<Span>,
    /// The outages and other periods that can be announced.
    timeline: SiteTimeline,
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

times!(LiveSite: records, doubts, absences, lost_at, unsaved; timeline, built_at, is_final,
    has_ongoing_doubt, has_passed_faults, anchors_down);

/// The recent history of each agent's site.
#[derive(Debug, Default)]
pub(super) struct Sites {
    /// In the order of the agents.
    sites: Vec<LiveSite>,
    /// When the manager's host last woke from sleep.
    pub woke_at: Option<Wall>,
    pub stops: Stops,
    /// The manager's own site, as of the last evaluation.
    pub own: OwnSite,
}

times!(Sites: sites, woke_at, stops; own);

impl Sites {
    /// Reorders the sites after the list of agents has changed from `old` to `new`.
    pub fn set_agents(&mut self, old: &[Name], new: &[LiveAgent]) {
        let mut sites: HashMap<&Name, LiveSite> = old.iter().zip(self.sites.drain(..)).collect();
        self.sites =
            new.iter().map(|agent| sites.remove(&agent.name).unwrap_or_default()).collect();
        for site in &mut self.sites {
            site.built_at = None;
        }
    }

    pub fn mark_dirty(&mut self, index: AgentNo) {
        self.sites[index].built_at = None;
    }

    /// Returns whether a site's timeline is current, and neither a doubt nor a disconnection awaits
    /// its explanation.
    pub fn is_settled(&self, index: AgentNo) -> bool {
        let site = &self.sites[index];
        let has_doubt = site.doubts.is_pending() || site.has_ongoing_doubt;
        site.built_at.is_some() && site.has_passed_faults && !has_doubt && site.lost_at.is_none()
    }

    pub fn is_dirty(&self, index: AgentNo) -> bool {
        self.sites[index].built_at.is_none() || self.sites[index].doubts.is_pending()
    }

    /// Passes a site's network faults on to `rows`, if it has new input.
    pub fn update_faults(&mut self, rows: &mut Rows, index: AgentNo, now: Wall) {
        let site = &mut self.sites[index];
        site.built_at.take_if(|at| !site.is_final && now.since(*at) >= REBUILD_INTERVAL);
        if site.built_at.is_none() || !site.has_passed_faults {
            // No target is blamed while the comparison with other places is pending.
            let context = site.doubts.context(true);
            rows.set_faults(index, network_faults(&[&site.records], &context, now));
            site.has_passed_faults = true;
        }
    }

    pub fn doubts_mut(&mut self, index: AgentNo) -> &mut Doubts {
        &mut self.sites[index].doubts
    }

    /// Settles the doubts of an agent that has delivered its records. Returns whether there is a new
    /// verdict.
    pub fn settle_doubts(
        &mut self,
        agents: &[LiveAgent],
        rows: &Rows,
        index: AgentNo,
        compare: fn(&SitesView<'_>, AgentNo, DoubtedPeriod) -> Comparison,
        now: Wall,
    ) -> bool {
        let agent = &agents[index.0];
        let site = &mut self.sites[index];
        let is_current = agent.awaited_record.is_none()
            && agent.connected_link().is_none_or(|link| has_caught_up(agent, link, now));
        if !is_current {
            return false;
        }
        let mut has_changed = false;
        for period in site.doubts.take_due(site.records.doubts(), now) {
            let comparison = compare(&self.view(agents, rows), index, period);
            has_changed |= self.sites[index].doubts.settle(&period, &comparison, now);
        }
        if has_changed {
            self.mark_dirty(index);
        }
        has_changed
    }

    /// Decides which symptoms on a site's path to the manager are those of the manager's own line, which
    /// the built-in agent `own` measures. Returns whether there is a new verdict.
    pub fn settle_symptoms(&mut self, index: AgentNo, own: AgentNo, now: Wall) -> bool {
        let path = self.sites[index].records.line.on_manager_path(now);
        if path.is_empty() {
            return false;
        }
        let degraded = self.sites[own].timeline.degraded.clone();
        let has_changed = self.sites[index].doubts.settle_symptoms(&path, &degraded);
        if has_changed {
            self.mark_dirty(index);
        }
        has_changed
    }

    /// Returns whether an agent has its network, or `None` if that is unknown.
    /// A doubt counts once it is confirmed, and changes nothing while it is pending.
    pub fn connectivity(&self, agent: &LiveAgent, index: AgentNo) -> Option<Connectivity> {
        use Connectivity::{OfflineSince, Online};
        let link = agent.link.as_ref()?;
        let reported = link.offline.map(Connectivity::from_wire);
        let doubt = link.path.and_then(|path| path.doubt);
        let (Some(doubt), None | Some(Online)) = (doubt, reported) else { return reported };
        let site = &self.sites[index];
        let period = site.records.doubts().find(|period| period.started_at(doubt.since))?;
        let is_down = period.verdict(&site.doubts.verdicts)?;
        Some(if is_down { OfflineSince(period.span.from) } else { Online })
    }

    /// Rebuilds a site's timeline if it has new input.
    pub fn update_timeline(
        &mut self,
        agents: &[LiveAgent],
        rows: &Rows,
        index: AgentNo,
        now: Wall,
    ) {
        let mut context = SiteContext::default();
        rows.timelines().add_anchors(rows.layout(), index, &mut context);
        if self.sites[index].built_at.is_some()
            && self.sites[index].anchors_down == context.anchors_down
        {
            return;
        }
        let mut timeline = self.view(agents, rows).site_timeline(index, now);
        let site = &mut self.sites[index];
        if agents[index.0].name.as_str() == BUILT_IN {
            timeline.forget_own_stops(&site.records);
        }
        site.has_ongoing_doubt = site.records.doubts().any(|period| period.span.until == ONGOING);
        site.is_final = !site.has_ongoing_doubt
            && timeline.outages.iter().all(|outage| outage.until < ONGOING)
            && timeline.degraded.iter().all(|period| period.until < ONGOING);
        site.timeline = timeline;
        site.built_at = Some(now);
        site.has_passed_faults = false;
        site.anchors_down = context.anchors_down;
    }

    pub fn timeline(&self, index: AgentNo) -> &SiteTimeline {
        &self.sites[index].timeline
    }

    /// Collects what is known about the site of `agent`, whose index is `index`.
    pub fn current<'a>(&'a self, agent: &'a LiveAgent, index: AgentNo, now: Wall) -> SiteNow<'a> {
        let site = &self.sites[index];
        let line = self.line(agent, index, now);
        let has_caught_up =
            agent.connected_link().is_some_and(|link| has_caught_up(agent, link, now));
        let is_out = agent.announced.0.is_none_or(|timed| timed.condition.is_site_outage());
        SiteNow {
            name: &agent.name,
            timeline: &site.timeline,
            announced: agent.announced,
            is_current: has_caught_up
                && !is_out
                && site.lost_at.is_none()
                && agent.uplink_down.is_none(),
            is_online: matches!(self.connectivity(agent, index), Some(Connectivity::Online)),
            recorded_until: site.records.recorded_until(),
            has_heavy_loss: line.condition().is_some_and(LineCondition::is_heavy_loss),
            own_line: None,
            is_on_main_line: agent.main_line.now.is_empty() || line.is_backup == Some(false),
            is_overdue: agent.is_overdue(now),
            is_muted: agent.muted.is_some(),
        }
    }

    pub fn line(&self, agent: &LiveAgent, index: AgentNo, now: Wall) -> CurrentLine {
        let link = agent.link.as_ref();
        let mut status = link.and_then(|link| link.line);
        if let Some(quality) = status.as_mut().and_then(|status| status.quality.as_mut()) {
            quality.degraded = quality.degraded.map(agent.clock(now));
        }
        let link = LineLink {
            is_manager_offline: self.is_manager_offline(agent),
            is_connected: agent.connected_link().is_some(),
            offline_since: agent.uplink_down,
            is_lan_down: link
                .and_then(|link| link.path)
                .is_some_and(|path| path.lan.is_some() || path.unrouted),
            status,
            origin: agent.origin().and_then(Origin::public_address),
        };
        CurrentLine::new(&self.sites[index].records.line, link, &agent.main_line.now, now)
    }

    /// Returns whether an outage of the manager's own site is why `agent` is disconnected.
    pub fn is_manager_offline(&self, agent: &LiveAgent) -> bool {
        let lost = agent.link.as_ref().filter(|link| !link.connected);
        lost.is_some_and(|link| self.own.explains(agent.away(link.last_contact())))
    }

    pub fn lan_address(&self, index: AgentNo) -> Option<IpAddr> {
        self.sites[index].records.line.last_addresses(ONGOING).lan
    }

    /// Returns the time of an agent's latest record, if it has any.
    pub fn recorded_until(&self, index: AgentNo) -> Option<Wall> {
        Some(self.sites[index].records.recorded_until()).filter(|at| *at > Wall(0))
    }

    /// Updates a site from one of its agent's records. `at` is the record's time on the manager's
    /// clock.
    pub fn apply_record(&mut self, index: AgentNo, epoch: Epoch, record: &Record, at: Wall) {
        let site = &mut self.sites[index];
        site.records.apply(epoch, record, at);
        site.records.keep_latest(RECENT_MAX);
        site.is_final = false;
        if let Body::Path { .. } = record.body {
            site.doubts.review_now();
        }
        if !matches!(record.body, Body::Result(_)) {
            site.built_at = None;
        }
    }

    /// Records that an agent has disconnected, and was last heard from at `last_contact`.
    pub fn begin_absence(&mut self, index: AgentNo, last_contact: Wall) {
        self.sites[index].lost_at.get_or_insert(last_contact);
    }

    /// Records that an agent has connected for the first time since the manager started, after
    /// going `unheard` since the last known contact.
    ///
    /// That contact may not have been the real last one. If the manager's stop can't explain such a
    /// late return, the absence therefore counts from the manager's start.
    pub fn record_first_return(&mut self, index: AgentNo, unheard: Span) {
        let started_at = self.stops.started_at;
        if unheard.until.since(started_at) >= AWAY_AFTER && !self.stops.explain(unheard) {
            self.begin_absence(index, started_at);
        }
    }

    /// Describes a disconnection that began with the last contact, or with the manager's start.
    fn absence(&self, span: Span, is_unexplained: bool) -> Absence {
        Absence { span, follows_contact: span.from != self.stops.started_at, is_unexplained }
    }

    /// Returns whether the cause of an agent's latest disconnection has yet to be found or saved.
    pub fn has_open_absence(&self, index: AgentNo) -> bool {
        let site = &self.sites[index];
        site.lost_at.is_some() || site.unsaved.is_some()
    }

    /// Returns the last contact before an agent's latest disconnection, which may have ended.
    pub fn last_lost_at(&self, index: AgentNo) -> Option<Wall> {
        let site = &self.sites[index];
        site.lost_at.or(site.absences.last().map(|absence| absence.span.from))
    }

    /// Records that another machine has taken over an agent's name.
    pub fn replace_machine(&mut self, index: AgentNo) {
        self.sites[index].records.replace_machine();
    }

    pub fn wake(&mut self, now: Wall) {
        self.woke_at = Some(now);
        self.stops.resume(now);
    }

    /// Returns the agent's latest disconnection, if it is assumed to be an outage of its site that
    /// no record explains. Each disconnection is returned only once.
    pub fn take_unexplained_absence(&mut self, index: AgentNo) -> Option<Span> {
        self.sites[index].unsaved.take()
    }

    /// Determines the cause of an agent's latest disconnection, once the agent has reconnected and
    /// delivered its backlog.
    ///
    /// Returns a line for the event log if the reconnection had to be announced without the cause.
    pub fn review_absence(
        &mut self,
        agents: &[LiveAgent],
        rows: &Rows,
        index: AgentNo,
        now: Wall,
    ) -> Option<String> {
        let agent = &agents[index.0];
        let from = self.sites[index].lost_at?;
        let link = agent.connected_link().filter(|link| has_caught_up(agent, link, now))?;
        // The agent's latest results can be newer than the end of its backlog. Until the records
        // reach them, the rows show provisional timelines, in which the whole disconnection is a gap.
        let is_pending = agent.awaited_record.is_some() || self.sites[index].doubts.is_pending();
        if is_pending || self.view(agents, rows).awaits_held_results(index, now) {
            return None;
        }
        let span = Span { from, until: link.since };
        let length = span.until.since(span.from);
        let is_unexplained = length >= RESTART_MAX
            && self.view(agents, rows).disconnection(index, span, now).is_unexplained();

        let absence = self.absence(span, is_unexplained);
        let site = &mut self.sites[index];
        site.lost_at = None;
        site.built_at = None;
        site.absences.push(absence);
        site.absences.drain(..site.absences.len().saturating_sub(RECENT_MAX));
        if is_unexplained {
            site.unsaved = Some(span);
        }

        if agent.announced.is(Condition::Away) || length < RESTART_MAX {
            return None;
        }
        let timeline = self.view(agents, rows).site_timeline(index, now);
        let causes = describe_causes(&timeline.outages_within(span))?;
        Some(format!("agent {} has caught up: {causes}", agent.name))
    }

    pub fn view<'a>(&'a self, agents: &'a [LiveAgent], rows: &'a Rows) -> SitesView<'a> {
        SitesView { sites: self, agents, rows }
    }
}

/// The sites, together with the other evidence that is needed to explain their outages.
pub(super) struct SitesView<'a> {
    sites: &'a Sites,
    pub agents: &'a [LiveAgent],
    pub rows: &'a Rows,
}

impl SitesView<'_> {
    fn site(&self, index: AgentNo) -> &LiveSite {
        &self.sites.sites[index]
    }

    /// Returns whether the manager's own stops explain why an agent lost it during a doubt. Even a
    /// brief one does if the agent had delivered that doubt before.
    pub fn was_stopped(&self, index: AgentNo, period: &DoubtedPeriod) -> bool {
        let stops = &self.sites.stops;
        let was_settled = period.verdict(&self.site(index).doubts.verdicts).is_some();
        stops.cover_most(period.span) || (was_settled && !stops.within(period.span).is_zero())
    }

    /// Returns whether `ip` belongs to the manager's host, or to a LAN of its `built_in` agent.
    pub fn is_at_home(&self, ip: IpAddr, built_in: Option<AgentNo>) -> bool {
        let lans = built_in.and_then(|agent| self.site(agent).records.line.lans(ONGOING));
        matches!(lans, Some(Lans::Attached(lans)) if lans.iter().any(|lan| lan.contains(ip)))
            || listen::is_local_address(ip)
    }

    /// Returns the start of the series of a site's outages and earlier doubts that leads up to `at`,
    /// or `at` if there is none.
    pub fn troubled_since(&self, index: AgentNo, at: Wall) -> Wall {
        let site = self.site(index);
        let doubts =
            site.records.doubts().map(|period| period.span).filter(|span| span.until <= at);
        let outages = site.timeline.outages.iter().map(SiteOutage::span);
        let spans = Vec::from(Spans::new(doubts.chain(outages).collect()));
        spans.iter().rev().fold(at, |since, span| {
            if since.since(span.until) < SIGNIFICANT { since.min(span.from) } else { since }
        })
    }

    /// Returns whether an agent's records show that it had lost its network at some time in `span`, or
    /// suggest it. Mere presumption doesn't count if the agent `was_in_contact` with another place.
    pub fn was_cut_off(&self, index: AgentNo, span: Span, was_in_contact: bool) -> bool {
        let site = self.site(index);
        let has_fault = site.timeline.outages_within(span).iter().any(|outage| {
            matches!(outage.evidence, Some(PathEvidence::Gateway | PathEvidence::Provider))
                || (outage.evidence.is_some() && !was_in_contact)
        });
        has_fault
            || site.records.doubts().any(|DoubtedPeriod { doubt, span: doubted, .. }| {
                let is_wide = doubt.evidence.is_some() || doubt.networks > 1;
                doubted.overlap(span).is_some() && (doubt.manager || (is_wide && !was_in_contact))
            })
    }

    /// Returns whether to delay announcing an agent's recovery until the cause and length of its
    /// outage are known. The announcement is delayed only if the cause is expected shortly.
    pub fn awaits_cause(&self, index: AgentNo, now: Wall) -> bool {
        let agent = &self.agents[index.0];
        let Some(link) = agent.connected_link() else { return false };
        let Some(away_since) = agent.announced.since(Condition::Away) else {
            let has_recovered =
                agent.announced.is(Condition::UplinkDown) && agent.uplink_down.is_none();
            return has_recovered && self.awaits_held_results(index, now);
        };
        let is_pending = self.site(index).lost_at.is_some() || !has_caught_up(agent, link, now);
        is_pending
            && link.backlog_end.is_some()
            // Don't wait for the cause of a disconnection that was shorter than `RESTART_MAX`,
            // because it counts as an ordinary restart.
            && link.since.since(away_since) >= RESTART_MAX
            && now.since(link.since) < CAUSE_WITHIN
    }

    /// Returns whether an agent that has just recovered seems to be holding results back. It does so
    /// while it confirms a brief cut, and records that cut only just before those results.
    pub fn awaits_held_results(&self, index: AgentNo, now: Wall) -> bool {
        let Some(link) = self.agents[index.0].connected_link() else { return false };
        let site = self.site(index);
        let ended_at = site.timeline.outages.last().map(|it| it.until).filter(|at| *at < ONGOING);
        let recovered_at = ended_at.max(site.lost_at.and(Some(link.since)));
        let is_overdue = |row: &LiveRow| {
            let delay = now.since(row.timeline.valid_until());
            row.scope() == Some(AddressScope::Public)
                && (row.target.timeout..HELD_FOR).contains(&delay)
        };
        link.backlog_end.and(recovered_at).is_some_and(|at| now.since(at) < HELD_FOR)
            && self.rows.of_agent(index).any(|row| is_overdue(&self.rows[row]))
    }

    /// Collects the evidence about an agent's disconnection during `span`.
    fn disconnection(&self, index: AgentNo, span: Span, now: Wall) -> Disconnection<'_> {
        let agent = &self.agents[index.0];
        let rows = self.rows.of_agent(index).map(|row| RowHistory {
            timeline: &self.rows.timelines().measured[row],
            interval: self.rows[row].target.interval,
            is_public: self.rows[row].scope() == Some(AddressScope::Public),
            uses_tcp: self.rows[row].target.kind.uses_tcp(),
        });

        let mut own_site = None;
        let mut others = Vec::new();
        for other in AgentNo::all(self.agents).filter(|other| *other != index) {
            if self.agents[other.0].name.as_str() == BUILT_IN {
                own_site = Some(self.site_timeline(other, now));
                continue;
            }
            let reviewed = self.site(other).absences.iter().map(|absence| absence.span.from);
            others.push(OtherAgent {
                connected_since: self.agents[other.0].connected_link().map(|link| link.since),
                lost_at: reviewed.chain(self.site(other).lost_at).collect(),
            });
        }
        let path = agent.link.as_ref().and_then(|link| link.path);
        Disconnection {
            span,
            site: self.site_timeline(index, now),
            rows: rows.collect(),
            has_doubt: self.site(index).records.doubts().any(|period| {
                period.doubt.manager
                    && period.doubt.family == Family::Any
                    && period.span.overlap(span).is_some()
            }),
            has_routers: path.is_some_and(|path| !path.guessing),
            is_outside: agent.origin().is_some_and(Origin::is_outside),
            was_stopped: self.sites.woke_at > Some(span.from) || self.sites.stops.explain(span),
            own_site,
            others,
        }
    }

    fn site_timeline(&self, index: AgentNo, now: Wall) -> SiteTimeline {
        let agent = &self.agents[index.0];
        let mut context = SiteContext {
            absences: self.site(index).absences.clone(),
            main_line: agent.main_line.clone(),
            ..self.site(index).doubts.context(false)
        };
        if let Some((from, link)) = self.site(index).lost_at.zip(agent.connected_link()) {
            let span = Span { from, until: link.since };
            context.absences.push(self.sites.absence(span, false));
        }
        self.rows.timelines().add_anchors(self.rows.layout(), index, &mut context);
        SiteTimeline::new(&[&self.site(index).records], &context, now)
    }
}

/// Returns whether the manager has received all records that the agent wrote before its current
/// session began.
pub(in crate::manager::board) fn has_caught_up(
    agent: &LiveAgent,
    link: &LinkState,
    now: Wall,
) -> bool {
    let Some((epoch, seq)) = link.backlog_end else { return true };
    match agent.newest {
        Some((current, newest)) if current == epoch => newest >= seq,
        // The epoch can differ after its host is restored from a snapshot. Sequence numbers
        // from different epochs can't be compared, so fall back to a timeout.
        _ => link.to_fetch == 0 && now.since(link.since) >= CAUSE_WITHIN,
    }
}

/// Describes each distinct cause among `outages`, in the order in which they first occurred.
fn describe_causes(outages: &[SiteOutage]) -> Option<String> {
    let mut texts = Vec::new();
    for (index, outage) in outages.iter().enumerate() {
        if !outages[..index].iter().any(|earlier| earlier.is_like(outage)) {
            texts.push(outage.describe());
        }
    }
    if texts.is_empty() { None } else { Some(texts.join(", then ")) }
}
