//! Follows what has been announced about the sites that have [lost a shared target](lost_target).

use std::collections::BTreeMap;
use std::time::Duration;

use super::certainty::{Round, TargetEvidence, is_revealed};
use super::excuses::latest_results;
use crate::base::units::AddressScope;
use crate::fleet::Selection;
use crate::manager::board::outages::FinishedOutages;
use crate::manager::board::rows::{Role, Rows};
use crate::manager::board::saved::{FinishedOutage, SiteLoss};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{RowNo, TargetNo};
use crate::manager::evaluate::lost_target::{self, OwnOutage, SiteRow};
use crate::manager::gate::target::{NewLoss, hold_loss};
use crate::manager::gate::unsteady::{Kind, Steadiness};
use crate::manager::gate::{Facts, Hold};
use crate::model::alert::Condition;
use crate::model::maintenance::Span;
use crate::model::{CheckKind, Name, Wall};

/// How long the end of a loss is remembered for receivers that can't be told at once.
const REMEMBERED_FOR: Duration = Duration::from_hours(7 * 24);

/// The sites that used to reach one target, and fail to or have lately.
#[derive(Debug, Default)]
pub struct LostSites {
    pub by_agent: BTreeMap<Name, LostSite>,
}

#[derive(Debug, Default)]
pub struct LostSite {
    /// The latest announced loss.
    pub latest: Option<SiteLoss>,
    /// The recent ones that have ended, for the receivers that missed them.
    pub finished: FinishedOutages,
    pub steadiness: Steadiness,
    /// The gate's hold on a loss or recovery that is not announced yet.
    hold: Option<Hold>,
    /// Whether the site fails to reach the target, and that is not announced yet.
    is_pending: bool,
    /// See [`Facts::relapsed_at`].
    relapsed_at: Option<Wall>,
    /// The end of the latest mute of the site or the target, which is [`Wall::LAST`] while it lasts.
    muted_until: Option<Wall>,
}

times!(LostSites: by_agent);
times!(LostSite: latest, finished, steadiness, hold, relapsed_at, muted_until; is_pending);

impl LostSites {
    pub fn latest(&self) -> impl Iterator<Item = &SiteLoss> {
        self.by_agent.values().flat_map(|site| &site.latest)
    }

    /// Returns the start of the oldest loss that has not ended.
    pub(super) fn lost_since(&self) -> Option<Wall> {
        self.by_agent.values().filter_map(LostSite::lost_since).min()
    }

    /// Iterates over the finished losses, each with its agent.
    pub fn all_finished(&self) -> impl Iterator<Item = (&Name, &FinishedOutage)> {
        self.by_agent
            .iter()
            .flat_map(|(agent, site)| site.finished.all().iter().map(move |loss| (agent, loss)))
    }

    pub fn has_problem(&self) -> bool {
        self.by_agent.values().any(|site| site.steadiness.has_problem())
    }

    /// Returns whether anything can change without new results.
    pub(super) fn is_unsettled(&self) -> bool {
        self.by_agent.values().any(|site| {
            site.is_pending
                || site.hold.is_some()
                || site.steadiness.notice.open_since.is_some()
                || site.steadiness.series_since().is_some()
        })
    }

    /// Starts and ends losses according to the latest results, and returns whether there is anything to save.
    ///
    /// `last_no` is advanced for each finished loss that receivers are to hear of. That excludes those
    /// outside the periods `before_edit`, which an edit or a restart has only revealed.
    pub(super) fn update(
        &mut self,
        target: TargetNo,
        round: Round<'_>,
        before_edit: Option<&[Span]>,
        last_no: &mut u64,
    ) -> bool {
        let rows = round.evidence.rows;
        let mut known = std::mem::take(&mut self.by_agent);
        let mut has_changed = false;
        for row in rows.of_target(target).filter(|row| rows[*row].role != Role::Viewpoint) {
            let timeline = rows.timeline(row);
            let site = known.remove(&rows[row].agent);
            let was_known = site.is_some();
            if !was_known && lost_target::failures(&timeline.changes).next().is_none() {
                continue;
            }
            let mut site = site.unwrap_or_default();
            site.steadiness.kind = Kind::LostTarget;
            site.steadiness.outage_after = rows[row].outage_after;
            let before = (site.steadiness.clone(), site.latest.clone());
            site.update(row, round, before_edit, last_no);

            let ended_at =
                site.steadiness.recorded_until.max(site.latest.as_ref().map(|it| it.announced_at));
            if !timeline.responds()
                || ended_at.is_some_and(|at| round.now.since(at) < REMEMBERED_FOR)
            {
                has_changed |=
                    !was_known || before != (site.steadiness.clone(), site.latest.clone());
                self.by_agent.insert(rows[row].agent.clone(), site);
            }
        }
        has_changed
    }

    /// Returns when `target` recovered, if a site in `audience` that needs it has yet to reach it again,
    /// and that loss is still to be announced.
    pub fn left_behind_at(
        &self,
        evidence: TargetEvidence<'_>,
        target: TargetNo,
        audience: &Selection,
    ) -> Option<Wall> {
        let rows = evidence.rows;
        for (name, _) in
            self.by_agent.iter().filter(|(name, site)| site.is_pending && audience.has_agent(name))
        {
            let row = site_row(rows, target, name)?;
            let recovered_at = rows.target_timeline(target).outages().last()?.until;
            let (_, lost_at) = rows.timeline(row).latest()?;
            let is_cut_off = lost_at < recovered_at && rows[row].last_probe_failed();
            if is_cut_off && is_urgent(evidence, row) {
                return Some(recovered_at);
            }
        }
        None
    }

    /// Summarises the losses of the sites in `audience` for the gate.
    pub fn facts(
        &self,
        evidence: TargetEvidence<'_>,
        target: TargetNo,
        audience: &Selection,
        now: Wall,
    ) -> Facts {
        let rows = evidence.rows;
        let mut facts = Facts::default();
        let mut is_confirmed = false;
        let mut is_any_held = false;
        let mut sites = Vec::new();
        for (name, site) in self.by_agent.iter().filter(|(name, _)| audience.has_agent(name)) {
            let Some(row) = site_row(rows, target, name) else { continue };
            let agent = evidence.agent_of(row);
            facts.holds.extend(site.hold);
            facts.muted_site = facts.muted_site.or(agent.muted.filter(|_| site.is_pending));
            let is_down = rows.timeline(row).state() == State::Down && site.hold.is_none();
            if site.lost_since().is_some() && agent.muted.is_none() {
                let is_failing = is_down || site.steadiness.keeps_failing();
                is_confirmed |= is_failing && rows.target_timeline(target).responds();
                is_any_held |= site.hold.is_some();
                facts.stakes.is_like_outage |= is_failing && is_urgent(evidence, row);
                facts.relapsed_at = facts.relapsed_at.max(site.relapsed_at);
            }
            sites.push((site, agent.muted));
        }

        let lost_since = sites.iter().filter_map(|(site, _)| site.lost_since()).min();
        let latest = sites.iter().max_by_key(|(site, _)| site.changed_at());
        let unstable = sites.iter().map(|(site, _)| &site.steadiness).filter(|it| it.has_problem());
        if let Some(since) = lost_since {
            facts.is_unconfirmed = !is_confirmed && !is_any_held;
            facts.condition =
                (is_confirmed || !is_any_held).then_some(Condition::Partly.since(since));
        } else if let Some(steadiness) = unstable.max_by_key(|it| it.recorded_until) {
            steadiness.add_notice(&mut facts, false, now);
            facts.recovered_at =
                sites.iter().filter_map(|(site, _)| site.latest.as_ref()?.until).max();
        } else {
            let ended_at = latest.and_then(|(site, _)| site.ended_at());
            facts.condition =
                Some(ended_at.map_or(Condition::Gone.since(now), |at| Condition::Fine.since(at)));
        }
        let open = sites
            .iter()
            .filter(|(site, _)| site.lost_since().is_some() || site.steadiness.has_problem());
        let concerned = open.chain(latest.filter(|(site, _)| site.changed_at().is_some()));
        // This is `None` unless all of them are muted.
        facts.muted = concerned.map(|(_, muted)| *muted).min().flatten();
        facts
    }
}

impl LostSite {
    /// Returns the start of the announced loss, unless it has ended.
    pub fn lost_since(&self) -> Option<Wall> {
        self.latest.as_ref().filter(|loss| loss.until.is_none()).map(|loss| loss.from)
    }

    /// Returns when the latest announced loss or notice ended.
    fn ended_at(&self) -> Option<Wall> {
        self.latest.as_ref().and_then(|loss| loss.until).max(self.steadiness.notice.seen_at)
    }

    fn changed_at(&self) -> Option<Wall> {
        self.latest.as_ref().map(|loss| loss.announced_at).max(self.steadiness.notice.seen_at)
    }

    /// Follows the results in the site's `row`. See [`LostSites::update`].
    fn update(
        &mut self,
        row: RowNo,
        round: Round<'_>,
        before_edit: Option<&[Span]>,
        last_no: &mut u64,
    ) {
        let Round { evidence, now, .. } = round;
        let rows = evidence.rows;
        let timeline = rows.timeline(row);
        let site_row = collect_timelines(evidence, row);
        self.muted_until = if is_muted(round, row, now) {
            Some(Wall::LAST)
        } else {
            self.muted_until.min(Some(now))
        };
        let mut outages = site_row.own_outages();
        let ongoing = outages.last().copied().filter(|it| it.span.is_ongoing());
        outages.retain(|it| {
            !it.span.is_ongoing() && Some(it.span.until) > self.steadiness.recorded_until
        });
        for OwnOutage { span, downtime, is_regained } in outages {
            // One failed probe doesn't show that the target answered others at the same time.
            let counts = downtime.length() > rows[row].target.interval * 3 / 2
                && !rows.is_bad_luck(row, span)
                && !is_revealed(before_edit, span)
                && !self.ended_muted(round, row, span)
                && now.since(span.until) < REMEMBERED_FOR;
            let is_news = counts && self.steadiness.record(downtime, now);
            if is_news
                && is_regained
                && self.lost_since().is_none()
                && !self.finished.contains(&span)
            {
                let from = lost_target::failed_since(&timeline.changes, span.from);
                self.finished.record(Span { from, ..span }, true, last_no);
            }
            self.steadiness.recorded_until = Some(span.until);
        }

        let is_regained = timeline.responds();
        let regained_at = timeline.outages().last().map(|outage| outage.until);
        let is_failing =
            timeline.state() == State::Down && rows.target_timeline(rows.target_of(row)).responds();
        self.hold = None;
        self.relapsed_at = None;
        if is_regained {
            self.steadiness.recover(regained_at.unwrap_or_default(), now);
            self.steadiness.close_notice_if_quiet(now);
            self.hold = self.steadiness.hold(None, now);
        } else if is_failing {
            let from = ongoing
                .filter(|outage| !rows.is_bad_luck(row, Span { until: now, ..outage.span }))
                .map(|outage| outage.downtime.from);
            if self.lost_since().is_none() {
                let facts = new_loss(evidence, row, from, site_row.has_lost_dependency());
                self.hold = hold_loss(&facts, &self.steadiness, now);
            }
            let results = latest_results(&[&rows[row]], Condition::Down);
            let excused_until = self.muted_until.max(rows.timelines().grace_end(row));
            self.hold = self.hold.or_else(|| results?.hold(excused_until, now));
            let is_held = self.hold.is_some() || evidence.agent_of(row).muted.is_some();
            if let Some(from) = from.filter(|_| !is_held) {
                self.steadiness.announce(from, now);
                self.relapsed_at = self.steadiness.lasting_relapse(Some(from), now);
            }
        }

        match (self.lost_since(), self.steadiness.open_alert()) {
            (None, Some(alert)) => {
                let from = ongoing.map_or(alert.from, |outage| outage.span.from.min(alert.from));
                let from = lost_target::failed_since(&timeline.changes, from);
                let agent = rows[row].agent.clone();
                self.latest = Some(SiteLoss { agent, from, until: None, announced_at: now });
            }
            (Some(from), None) if is_regained => {
                let span = Span { from, until: regained_at.unwrap_or(from) };
                let is_news =
                    !self.ended_muted(round, row, span) && !is_revealed(before_edit, span);
                self.finished.record(span, is_news, last_no);
                let ended = |loss| SiteLoss { until: Some(span.until), announced_at: now, ..loss };
                self.latest = self.latest.take().map(ended);
            }
            _ => {}
        }
        self.is_pending = is_failing && self.lost_since().is_none();
    }

    /// Returns whether a finished `loss` ended during a mute, or no probe has failed after one.
    fn ended_muted(&self, round: Round<'_>, row: RowNo, loss: Span) -> bool {
        let results = latest_results(&[&round.evidence.rows[row]], Condition::Down);
        let proven = results.map_or(loss, |results| results.proven_part(loss));
        is_muted(round, row, loss.until.offset_by(-1))
            || self.muted_until.is_some_and(|end| proven.until < end && end <= loss.until)
    }
}

/// Returns the row in which `agent` probes `target` on behalf of a site.
fn site_row(rows: &Rows, target: TargetNo, agent: &Name) -> Option<RowNo> {
    rows.of_target(target)
        .find(|row| rows[*row].agent == *agent && rows[*row].role != Role::Viewpoint)
}

/// Returns whether the loss of the target in `row` would wake people.
fn is_urgent(evidence: TargetEvidence<'_>, row: RowNo) -> bool {
    let agent = evidence.agent_of(row);
    is_needed(evidence.rows, row) && agent.urgent != Some(false) && agent.muted.is_none()
}

/// Returns whether a site needs the target of `row`, or one that depends on it directly. It needs those
/// that are private, or that are assigned to it by name.
fn is_needed(rows: &Rows, row: RowNo) -> bool {
    let children = &rows.layout().targets[rows.target_of(row)].children;
    let dependants = children.iter().filter_map(|child| site_row(rows, *child, &rows[row].agent));
    dependants.chain([row]).any(|row| {
        rows[row].role == Role::NamedSite || rows[row].scope() == Some(AddressScope::Private)
    })
}

fn is_muted(round: Round<'_>, row: RowNo, at: Wall) -> bool {
    let rows = round.evidence.rows;
    let target = rows.target_of(row);
    rows.has_alerts_off(target)
        || round.evidence.agent_of(row).muted.is_some()
        || round.muted.cause(rows.name_and_group(target), at).is_some()
}

/// Collects the timelines that show when the failures in `row` were the site's own.
fn collect_timelines(
    TargetEvidence { rows, agents }: TargetEvidence<'_>,
    row: RowNo,
) -> SiteRow<'_> {
    let target = rows.target_of(row);
    let parents =
        rows.layout().parents(target).filter_map(|parent| site_row(rows, parent, &rows[row].agent));
    SiteRow {
        row: rows.timeline(row),
        target: rows.target_timeline(target),
        parents: parents.map(|parent| rows.timeline(parent)).collect(),
        site: &agents[rows.agent_of(row)].history.timeline,
        managers_site: agents.built_in().map(|own| &own.history.timeline),
    }
}

/// Collects the facts about the failure of `row` for the gate.
fn new_loss(
    evidence: TargetEvidence<'_>,
    row: RowNo,
    from: Option<Wall>,
    has_lost_dependency: bool,
) -> NewLoss {
    let rows = evidence.rows;
    let agent = evidence.agent_of(row);
    let is_current = agent.uplink_down.is_none() && agent.awaited_record.is_none();
    let link = agent.connected_link().filter(|_| is_current);
    let resolves_nothing =
        link.and_then(|link| link.line).is_some_and(|line| line.resolves_nothing);
    let others = rows.views_of(rows.target_of(row));
    NewLoss {
        from,
        has_lost_dependency: has_lost_dependency
            || (resolves_nothing && matches!(rows[row].target.kind, CheckKind::Dns(_))),
        connected_at: link.map(|link| link.since),
        failed_at: rows[row].last_seen.filter(|_| rows[row].last_probe_failed()),
        reached_at: others
            .filter(|other| other.last_probe_succeeded())
            .filter_map(|other| other.last_success_at)
            .max(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};
    use crate::manager::board::tests::{MAJORITY, Play, at};
    use crate::manager::silences::{Cause, Muted};
    use crate::model::maintenance::Pattern;

    const AGENTS: [&str; 3] = ["a", "b", "c"];

    /// Three sites that share a private target.
    struct Sites {
        play: Play,
        lost: LostSites,
        second: u64,
    }

    impl Sites {
        fn new() -> Sites {
            let text = br#"{"targets": ["web 10.0.0.7:1"],
                "agents": [{"name": "a", "dials_in": true}, {"name": "b", "dials_in": true},
                           {"name": "c", "dials_in": true}],
                "groups": [{"name": "shops", "agents": ["a", "b", "c"]}]}"#;
            let mut play = Play::new(&[], &[], MAJORITY);
            play.fleet = parse_fleet(text, KeyRule::Waived).unwrap();
            play.fleet.targets[0].agents = Some(AGENTS.map(|it| it.parse().unwrap()).to_vec());
            play.show(0);
            AGENTS.iter().for_each(|agent| play.link(agent, 0, true));
            let mut sites = Sites { play, lost: LostSites::default(), second: 0 };
            sites.probe("+++", 60);
            sites
        }

        /// Probes for some `seconds`. Each agent has a letter: `+` responds, `x` fails, `.` is absent.
        fn probe(&mut self, letters: &str, seconds: u64) {
            for _ in 0..seconds / 10 {
                self.second += 10;
                for (agent, letter) in AGENTS.iter().zip(letters.chars()) {
                    if letter != '.' {
                        self.play.one(self.second, agent, "web", letter == '+');
                    }
                }
            }
        }

        /// Returns whether there is anything new to save.
        fn update(&mut self) -> bool {
            let evidence =
                TargetEvidence { rows: &self.play.board.rows, agents: &self.play.board.agents };
            let all = [Pattern::any()];
            let muted = Muted::always(self.play.muted, &all);
            let round = Round { evidence, muted: &muted, now: at(self.second) };
            self.lost.update(TargetNo(0), round, None, &mut 0)
        }

        fn facts(&self) -> Facts {
            let evidence =
                TargetEvidence { rows: &self.play.board.rows, agents: &self.play.board.agents };
            self.lost.facts(evidence, TargetNo(0), &Selection::default(), at(self.second))
        }

        /// Returns for each finished loss whether receivers are to hear of it.
        fn news(&self) -> Vec<bool> {
            self.lost.all_finished().map(|(_, loss)| loss.no > 0).collect()
        }
    }

    #[test]
    fn the_start_and_the_end_of_a_loss_are_each_saved_once() {
        for muted in [None, Some(Cause::Silence)] {
            let mut sites = Sites::new();
            sites.probe("x++", 100);
            assert_eq!([sites.update(), sites.update()], [true, false]);
            sites.probe("x++", 100);
            assert_eq!([sites.update(), sites.update()], [true, false]);
            sites.probe("+++", 60);
            sites.play.muted = muted;
            assert_eq!([sites.update(), sites.update()], [true, false]);
            assert_eq!(sites.news(), [muted.is_none()]);
            assert_eq!(sites.facts().condition, Some(Condition::Fine.since(at(270))));

            sites.second += 7 * 86_400;
            sites.update();
            assert_eq!(sites.lost.latest().count(), 0);
        }
    }

    #[test]
    fn a_loss_that_was_over_when_it_became_known_is_news_if_it_has_lasted() {
        for (what, seconds, then, muted, expected) in [
            ("missed", 200, "+++", None, &[true][..]),
            ("too short", 100, "+++", None, &[]),
            ("silenced", 200, "+++", Some(Cause::Silence), &[]),
            ("now down everywhere", 200, "xxx", None, &[]),
        ] {
            let mut sites = Sites::new();
            sites.probe("x++", seconds);
            sites.probe(then, 60);
            sites.play.muted = muted;
            assert_eq!([sites.update(), sites.update()], [true, false], "{what}");
            assert_eq!(sites.news(), expected, "{what}");
        }
    }

    #[test]
    fn a_loss_that_results_no_longer_confirm_is_held_but_still_known() {
        for (then, expected) in [("x++", false), (".++", true), ("xxx", true)] {
            let mut sites = Sites::new();
            for letters in ["x++", then] {
                sites.probe(letters, 200);
                sites.update();
            }
            let Facts { condition, is_unconfirmed, .. } = sites.facts();
            assert_eq!(
                (condition, is_unconfirmed),
                (Some(Condition::Partly.since(at(70))), expected),
                "{then}"
            );
        }
    }
}
