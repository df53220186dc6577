//! Follows what has been announced about the sites that have [lost a shared target](lost_target).

use std::collections::BTreeMap;
use std::time::Duration;

use super::certainty::{Evidence, Round};
use crate::base::units::AddressScope;
use crate::manager::board::agents::Agents;
use crate::manager::board::outages::FinishedOutages;
use crate::manager::board::rows::{Role, Rows};
use crate::manager::board::saved::{FinishedOutage, SiteLoss};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{AgentNo, RowNo, TargetNo};
use crate::manager::evaluate::lost_target;
use crate::manager::evaluate::timeline::Timeline;
use crate::manager::gate::delays::{GRACE, REPEATED_LOSS};
use crate::manager::gate::target::{NewLoss, hold_loss, hold_recovery};
use crate::manager::gate::{Facts, Hold, Rule};
use crate::manager::silences::Cause;
use crate::model::alert::Condition;
use crate::model::config::Selection;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{CheckKind, Name, Wall};

/// How long the end of a loss is remembered for receivers that can't be told at once.
const REMEMBERED_FOR: Duration = Duration::from_secs(7 * 86_400);

/// The latest loss of one target by each of its sites.
#[derive(Debug, Default)]
pub(crate) struct LostSites {
    pub latest: Vec<SiteLoss>,
    /// The recent losses of each agent that have ended, for the receivers that missed them.
    finished: BTreeMap<Name, FinishedOutages>,
    /// The agents whose loss or recovery is not announced yet, with the reasons.
    pub(super) holds: Vec<(Name, Hold)>,
    /// The muted agents whose loss is not announced yet.
    pub(super) muted: Vec<(Name, Cause)>,
}

times!(LostSites: latest, finished, holds; muted);

impl SiteLoss {
    pub(crate) fn is_flapping(&self) -> bool {
        self.count >= REPEATED_LOSS.chronic_from
    }
}

impl LostSites {
    /// Iterates over the losses that have not ended.
    pub fn ongoing(&self) -> impl Iterator<Item = &SiteLoss> {
        self.latest.iter().filter(|loss| loss.until.is_none())
    }

    /// Starts and ends losses according to the latest results, and returns whether there were any.
    ///
    /// `next_no` numbers a finished loss, unless an edit or a restart has only revealed it.
    pub(super) fn update(
        &mut self,
        target: TargetNo,
        round: Round<'_>,
        next_no: &mut dyn FnMut(Span) -> Option<u64>,
    ) -> bool {
        let Round { evidence, now, .. } = round;
        let rows = evidence.rows;
        self.latest.retain(|loss| {
            site_row(rows, target, &loss.agent).is_some()
                && loss.until.is_none_or(|until| now.since(until) < REMEMBERED_FOR)
        });
        self.finished.retain(|agent, _| site_row(rows, target, agent).is_some());
        self.holds.clear();
        self.muted.clear();

        let mut has_changed = false;
        for row in rows.layout().rows_of(target).filter(|row| rows[*row].role != Role::Viewpoint) {
            let agent = &rows[row].agent;
            let timeline = rows.timelines().row(row);
            if let Some(span) = self.end_if_regained(agent, timeline, now) {
                let no = if is_muted(round, row, span) { None } else { next_no(span) };
                self.finish(agent, FinishedOutage::new(no, span));
                has_changed = true;
            }
            if !timeline.has_failed() || self.ongoing().any(|loss| loss.agent == *agent) {
                continue;
            }
            let reached = lost_target::reached(&rows.timelines().target(target).changes);
            for span in lost_target::losses(lost_target::failures(&timeline.changes), &reached) {
                if span.until == Span::ALL.until {
                    if let Some(cause) = evidence.agents[rows.layout().agents[row]].muted {
                        self.muted.push((agent.clone(), cause));
                        continue;
                    }
                    let hold = hold(evidence, row, span.from, now);
                    self.holds.extend(hold.map(|hold| (agent.clone(), hold)));
                    if hold.is_none() {
                        self.begin(agent, span.from, now);
                        has_changed = true;
                    }
                } else if lost_target::is_incident(span, now) && !self.has_finished(agent, span) {
                    let is_news = was_missed(evidence, row, span) && !is_muted(round, row, span);
                    let no = if is_news { next_no(span) } else { None };
                    self.finish(agent, FinishedOutage::new(no, span));
                    has_changed = true;
                }
            }
        }
        has_changed
    }

    /// Ends the announced loss of `agent` and returns it, if its `timeline` shows a recovery that no rule holds.
    fn end_if_regained(&mut self, agent: &Name, timeline: &Timeline, now: Wall) -> Option<Span> {
        let loss =
            self.latest.iter_mut().find(|loss| loss.agent == *agent && loss.until.is_none())?;
        if timeline.state().is_responding() != Some(true) {
            return None;
        }
        let until = recovered_at(timeline).unwrap_or(loss.from);
        let is_flapping = timeline.flapping(now).is_some();
        if let Some(hold) = hold_recovery(loss.count, until, is_flapping, now) {
            self.holds.push((agent.clone(), hold));
            return None;
        }
        loss.until = Some(until);
        loss.announced_at = now;
        Some(Span { from: loss.from, until })
    }

    pub(super) fn finish(&mut self, agent: &Name, loss: FinishedOutage) {
        self.finished.entry(agent.clone()).or_default().push(loss);
    }

    fn has_finished(&self, agent: &Name, span: Span) -> bool {
        self.finished.get(agent).is_some_and(|finished| finished.contains(&span))
    }

    /// Iterates over the finished losses, each with its agent.
    pub fn all_finished(&self) -> impl Iterator<Item = (&Name, &FinishedOutage)> {
        self.finished
            .iter()
            .flat_map(|(agent, list)| list.all().iter().map(move |loss| (agent, loss)))
    }

    fn begin(&mut self, agent: &Name, from: Wall, now: Wall) {
        let previous = self
            .latest
            .iter()
            .find(|loss| loss.agent == *agent && REPEATED_LOSS.is_relapse(loss.until, from));
        let count = previous.map_or(1, |loss| loss.count.saturating_add(1));
        self.latest.retain(|loss| loss.agent != *agent);
        self.latest.push(SiteLoss {
            agent: agent.clone(),
            from,
            until: None,
            announced_at: now,
            count,
        });
    }

    /// Returns when one of the sites in `audience` was last found to have lost or regained the target.
    pub fn changed_at(&self, audience: &Selection) -> Option<Wall> {
        self.latest
            .iter()
            .filter(|loss| audience.has_agent(&loss.agent))
            .map(|loss| loss.announced_at)
            .max()
    }

    /// Returns the gate's holds on news about the sites in `audience`.
    pub fn holds(&self, audience: &Selection) -> Vec<Hold> {
        let holds = self.holds.iter().filter(|(agent, _)| audience.has_agent(agent));
        holds.map(|(_, hold)| *hold).collect()
    }

    /// Summarises the losses of the sites in `audience` for the gate.
    pub(in crate::manager::board) fn facts(
        &self,
        Evidence { rows, agents }: Evidence<'_>,
        target: TargetNo,
        audience: &Selection,
        now: Wall,
    ) -> Facts {
        let visible = self.latest.iter().filter(|loss| audience.has_agent(&loss.agent));
        let ongoing = visible.clone().filter(|loss| loss.until.is_none());
        let latest = visible.clone().max_by_key(|loss| loss.announced_at);
        let condition = match (ongoing.clone().map(|loss| loss.from).min(), latest) {
            (Some(from), _) => Condition::Partly.since(from),
            (None, Some(SiteLoss { until: Some(until), .. })) => Condition::Fine.since(*until),
            (None, _) => Condition::Gone.since(now),
        };
        let concerned = ongoing.clone().chain(latest).filter_map(|loss| agents.find(&loss.agent));
        let mut failing =
            ongoing.filter_map(|loss| site_row(rows, target, &loss.agent)).filter(|row| {
                rows.timelines().row(*row).state() == State::Down
                    && agents[rows.layout().agents[*row]].muted.is_none()
            });
        let is_confirmed = condition.condition != Condition::Partly
            || (is_up(rows, target) && failing.clone().next().is_some());
        let muted_site = self.muted.iter().find(|(agent, _)| audience.has_agent(agent));
        let mut facts = Facts {
            condition: Some(condition),
            holds: self.holds(audience),
            // This is `None` unless all of them are muted.
            muted: concerned.map(|agent| agents[agent].muted).min().flatten(),
            muted_site: muted_site.map(|(_, cause)| *cause),
            is_unconfirmed: !is_confirmed,
            ..Facts::default()
        };
        if !is_confirmed && facts.holds.iter().any(|hold| hold.rule() == Rule::Damping) {
            return Facts { condition: None, is_unconfirmed: false, ..facts };
        }
        facts.stakes.is_like_outage = failing.any(|row| {
            is_needed(rows, row) && agents[rows.layout().agents[row]].urgent != Some(false)
        });
        facts
    }
}

fn is_up(rows: &Rows, target: TargetNo) -> bool {
    rows.timelines().target(target).state().is_responding() == Some(true)
}

/// Returns the row in which `agent` probes `target` on behalf of a site.
fn site_row(rows: &Rows, target: TargetNo, agent: &Name) -> Option<RowNo> {
    let mut all = rows.layout().rows_of(target);
    all.find(|row| rows[*row].agent == *agent && rows[*row].role != Role::Viewpoint)
}

/// Iterates over the finished outages of an agent's site, and of the manager's.
fn site_outages(agents: &Agents, agent: AgentNo) -> impl Iterator<Item = Span> {
    let sites = agents.built_in().into_iter().chain([agent]);
    sites
        .flat_map(|site| agents.site_timeline(site).incidents())
        .filter(|outage| outage.until < Span::ALL.until)
}

/// Returns whether a site needs the target of `row`, or one that depends on it directly. It needs those
/// that are private, or that are assigned to it by name.
fn is_needed(rows: &Rows, row: RowNo) -> bool {
    let children = &rows.layout().targets[rows.layout().target_of(row)].children;
    let dependants = children.iter().filter_map(|child| site_row(rows, *child, &rows[row].agent));
    dependants.chain([row]).any(|row| {
        rows[row].role == Role::NamedSite || rows[row].scope() == Some(AddressScope::Private)
    })
}

fn is_muted(round: Round<'_>, row: RowNo, loss: Span) -> bool {
    let Evidence { rows, agents } = round.evidence;
    let target = rows.layout().target_of(row);
    rows.has_alerts_off(target)
        || agents[rows.layout().agents[row]].muted.is_some()
        || round.muted.cause(rows.name_and_group(target), loss.until.offset_by(-1)).is_some()
}

/// Returns whether a finished `loss` went unannounced only because its results arrived in a backlog.
fn was_missed(Evidence { rows, agents }: Evidence<'_>, row: RowNo, loss: Span) -> bool {
    let agent = rows.layout().agents[row];
    let is_late = agents[agent].connected_link().is_some_and(|link| loss.until <= link.since);
    let is_regained =
        rows.timelines().row(row).outages().iter().any(|outage| outage.until == loss.until);
    let outages = site_outages(agents, agent);
    let explained = Spans::new(
        outages.map(|outage| Span { until: outage.until.after(GRACE), ..outage }).collect(),
    );
    let unexplained = Spans::new(vec![loss]).without(&explained);
    is_late
        && is_regained
        && unexplained.iter().any(|part| lost_target::is_incident(part, loss.until))
}

/// Returns the end of the latest outage, which is [`Wall::LAST`] while it lasts.
fn recovered_at(timeline: &Timeline) -> Option<Wall> {
    timeline.outages().last().map(|outage| outage.until)
}

/// Returns the rule that holds the news of the failure of `row`, which began at `from`.
fn hold(
    Evidence { rows, agents }: Evidence<'_>,
    row: RowNo,
    from: Wall,
    now: Wall,
) -> Option<Hold> {
    let target = rows.layout().target_of(row);
    let agent = &agents[rows.layout().agents[row]];
    let is_current = agent.uplink_down.is_none() && agent.awaited_record.is_none();
    let link = agent.connected_link().filter(|_| is_current);
    let resolves_nothing =
        link.and_then(|link| link.line).is_some_and(|line| line.resolves_nothing);
    let others = rows.layout().rows_of(target).map(|other| &rows[other]);
    let mut loss = NewLoss {
        from,
        has_lost_dependency: resolves_nothing && matches!(rows[row].target.kind, CheckKind::Dns(_)),
        connected_at: link.map(|link| link.since),
        site_outages: site_outages(agents, rows.layout().agents[row]).collect(),
        failed_at: rows[row].last_seen.filter(|_| rows[row].last_probe_failed()),
        reached_at: others
            .filter(|other| other.last_probe_succeeded())
            .filter_map(|other| other.last_success_at)
            .max(),
    };
    for parent in rows.layout().parents(target) {
        let Some(parent) = site_row(rows, parent, &agent.name) else { continue };
        let mut failures = lost_target::failures(&rows.timelines().row(parent).changes);
        loss.has_lost_dependency |= failures.any(|failure| failure.until == Span::ALL.until);
        let returned_at = recovered_at(rows.timelines().row(parent)).filter(|at| *at <= now);
        loss.from = loss.from.max(returned_at.unwrap_or_default());
    }
    hold_loss(&loss, now)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::tests::{MAJORITY, Play, at};
    use crate::manager::silences::{Cause, Muted};
    use crate::model::config::{KeyRule, parse_fleet};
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
                Evidence { rows: &self.play.board.rows, agents: &self.play.board.agents };
            let all = [Pattern::any()];
            let muted = Muted::always(self.play.muted, &all);
            let round = Round { evidence, muted: &muted, now: at(self.second) };
            self.lost.update(TargetNo(0), round, &mut |_| Some(1))
        }

        fn facts(&self) -> Facts {
            let evidence =
                Evidence { rows: &self.play.board.rows, agents: &self.play.board.agents };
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
            assert!(!sites.update());
            sites.probe("x++", 100);
            assert_eq!([sites.update(), sites.update()], [true, false]);
            sites.probe("+++", 60);
            sites.play.muted = muted;
            assert_eq!([sites.update(), sites.update()], [true, false]);
            assert_eq!(sites.news(), [muted.is_none()]);
            assert_eq!(sites.facts().condition, Some(Condition::Fine.since(at(270))));

            sites.second += 7 * 86_400;
            sites.update();
            assert_eq!(sites.lost.latest, []);
        }
    }

    #[test]
    fn a_finished_loss_is_news_only_if_a_backlog_has_hidden_it() {
        for (what, seconds, then, is_backlog, muted, expected) in [
            ("missed", 200, "+++", true, None, &[true][..]),
            ("too short", 100, "+++", true, None, &[]),
            ("seen at the time", 200, "+++", false, None, &[false]),
            ("silenced", 200, "+++", true, Some(Cause::Silence), &[false]),
            ("now down everywhere", 200, "xxx", true, None, &[false]),
        ] {
            let mut sites = Sites::new();
            sites.probe("x++", seconds);
            sites.probe(then, 60);
            if is_backlog {
                sites.play.link("a", sites.second, true);
            }
            sites.play.muted = muted;
            assert_eq!([sites.update(), sites.update()], [!expected.is_empty(), false], "{what}");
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
