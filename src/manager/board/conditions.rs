//! Gives alert receivers read access to the condition (such as fine or down) of each target,
//! certificate and agent.
//!
//! For a target, this is the condition that the manager last announced in an event. It therefore
//! does not change while the announcement of an outage is delayed, or while one of the target's
//! dependencies is down.

use std::collections::BTreeSet;
use std::time::Duration;

use super::blind_spots::{BlindSpot, Visibility};
use super::shared_agent::{VisibleTrouble, visible_trouble};
use super::subject::SubjectIndex;
use super::targets::LiveTarget;
use super::{Board, LiveAgent};
use crate::base::sort::CompactSort;
use crate::fleet::{Catalogue, Selection};
use crate::manager::evaluate::blindness::Blindness;
use crate::manager::gate::{self, Verdict};
use crate::model::alert::{AlertEvent, Change, Condition, Subject, TimedCondition};
use crate::model::maintenance::Pattern;
use crate::model::{Name, Wall};

/// The monitoring state that alert receivers can query. Tests provide a fake implementation.
pub trait AlertSource: Wording {
    /// Returns the gate's verdict on `subject`, for a receiver that may see only `audience`. A paused
    /// target is [`Condition::Gone`], like a removed one, so that its incidents are closed without a recovery.
    fn verdict(&self, subject: &Subject, audience: &Selection) -> Verdict;
    /// Returns the current condition of `subject`, or `None` if that is muted or unknown.
    fn fact(&self, subject: &Subject) -> Option<TimedCondition> {
        Some(self.verdict(subject, &Selection::default()).announcement()?.is)
    }
    /// Like [`AlertSource::fact`], but includes a condition that may only close an incident: that of a
    /// muted subject, of a certificate that is no longer used, or of a line whose mild symptoms have paused.
    fn withheld_fact(&self, subject: &Subject) -> Option<TimedCondition> {
        self.verdict(subject, &Selection::default()).known()
    }
    /// Returns whether the sites in `audience` can reach `target`, or `None` if it sends no alerts.
    fn site_reach(&self, target: &Name, audience: &Selection) -> Option<SiteReach>;
    /// Returns whether the user has said that the problems of `subject` must wake nobody.
    fn is_minor(&self, subject: &Subject) -> bool;
    /// Returns whether the subject is a target that is currently responding.
    fn is_responding(&self, subject: &Subject) -> bool;
    /// Returns whether the fleet has an agent with this name.
    fn has_agent(&self, name: &Name) -> bool;
    /// Returns whether an agent has lost its network, even while the alert about that is held back.
    fn is_offline(&self, agent: &Name) -> bool;
    /// Returns all subjects, such as targets and agents, that currently have a problem.
    fn failing(&self) -> Vec<Subject>;
    /// Returns the targets that have failed together with a dependency.
    fn unreachable(&self) -> Vec<Subject>;
    /// Returns the finished outages with a sequence number greater than `no`, sorted by start time.
    fn finished_outages_after(&self, no: u64) -> Vec<AlertEvent>;
    /// Returns whether one of those is a failure that a job has reported.
    fn is_reported_failure(&self, _outage: &Change) -> bool {
        false
    }
    /// Returns the further outages after that number which concern `audience`, because it doesn't hear of the
    /// dependency that caused them.
    fn hidden_outages_after(
        &self,
        no: u64,
        audience: &Selection,
        group_wait: Duration,
    ) -> Vec<AlertEvent>;
    /// Returns the sequence number of the last finished outage.
    fn last_outage_no(&self) -> u64;
    /// Returns the fleet's catalogue, which includes the former names of targets.
    fn catalogue(&self) -> &Catalogue;
    /// Returns the unmuted targets whose state is unknown or stale (no recent results), each with
    /// the reason why it can't be checked. This includes problems that are too recent to be
    /// reported yet.
    fn blind_spots(&self) -> Vec<BlindSpot<'_>>;
    /// Returns whether a target's state is currently known and, if so, since when.
    fn visibility(&self, target: &Name) -> Visibility;
    /// Returns a target's title, or else its name.
    fn title_of(&self, target: &Name) -> String;
    /// Returns an agent's problems, filtered for a receiver that may see only the targets in
    /// `selection`.
    fn visible_trouble(&self, agent: &Name, selection: &Selection) -> VisibleTrouble;
}

/// A read-only view of the state of all targets and agents. It reflects the last call to
/// [`Board::settle`], and uses `now` as the current time.
pub struct BoardView<'b> {
    pub board: &'b Board,
    pub now: Wall,
}

/// Puts changes into words. [`crate::manager::wording`] implements this, so the board needn't know how.
pub trait Wording {
    /// Returns the text for the event log, which also says why a target is muted.
    fn log_line(&self, change: &Change) -> String;
    /// Builds the alert event for a change, including a description and the target's status as seen by each
    /// agent. It names only the targets and agents in `audience`, and leaves out the time before a target
    /// joined that.
    fn event(&self, change: Change, audience: &Selection) -> AlertEvent;
    /// Appends what an alert adds to the text of `event`: details such as a site's addresses and note,
    /// and finally the time.
    fn add_details(&self, event: &mut AlertEvent, audience: &Selection);
}

/// Whether the sites that a receiver may see can reach a target.
#[derive(Debug, Clone, Copy)]
pub struct SiteReach {
    pub verdict: Verdict,
    /// When the latest of their ongoing losses was announced.
    pub lost_at: Option<Wall>,
    /// When one of them was last found to have regained it.
    pub regained_at: Option<Wall>,
}

impl Board {
    /// Returns whether a target or a site is down or can't be observed. A target fails with its
    /// sites, whatever its last result was. Returns `None` while it is paused or has yet to check in.
    pub fn is_failing(&self, subject: &Subject) -> Option<bool> {
        let rows = &self.rows;
        match self.find_subject(subject) {
            Some(SubjectIndex::Agent(agent)) => Some(self.agents[agent].is_down()),
            Some(SubjectIndex::Target(target)) => {
                let is_failing = rows.is_responding(target) != Some(true)
                    || rows.of_target(target).all(|row| self.agent_of(row).is_down());
                (!rows.is_paused(target) && !rows.is_waiting(target)).then_some(is_failing)
            }
            _ => Some(self.unassigned.get(subject.name()).is_some()),
        }
    }
}

impl AlertSource for BoardView<'_> {
    fn verdict(&self, subject: &Subject, audience: &Selection) -> Verdict {
        gate::decide(self.board.facts(subject, audience, self.now), self.now)
    }

    fn is_minor(&self, subject: &Subject) -> bool {
        self.board.minor.contains(subject)
    }

    fn site_reach(&self, name: &Name, audience: &Selection) -> Option<SiteReach> {
        let board = self.board;
        let target =
            board.rows.find_target(name).filter(|target| !board.sends_no_alerts(*target))?;
        let facts = board.lost_target_facts(target, audience, self.now);
        let verdict = gate::decide(facts, self.now);
        let mut reach = SiteReach { verdict, lost_at: None, regained_at: None };
        let losses = board.targets[target].partial_outage.sites.latest();
        for loss in losses.filter(|loss| audience.has_agent(&loss.agent)) {
            let latest =
                if loss.until.is_none() { &mut reach.lost_at } else { &mut reach.regained_at };
            *latest = Some(loss.announced_at).max(*latest);
        }
        Some(reach)
    }

    fn is_responding(&self, subject: &Subject) -> bool {
        let Some(SubjectIndex::Target(target)) = self.board.find_subject(subject) else {
            return false;
        };
        self.board.rows.is_responding(target) == Some(true)
            && self.board.targets[target].vote_expires_at.is_none()
    }

    fn has_agent(&self, name: &Name) -> bool {
        self.board.agents.find(name).is_some()
    }

    fn is_offline(&self, agent: &Name) -> bool {
        self.board.agents.get(agent).is_some_and(|agent| agent.announced.is(Condition::UplinkDown))
    }

    fn failing(&self) -> Vec<Subject> {
        let board = self.board;
        let targets = board.targets.failing.iter().map(|target| &board.targets[*target]);
        let mut subjects: Vec<Subject> = targets.flat_map(LiveTarget::failing).collect();
        subjects.compact_sort();
        subjects.extend(board.agents.active().flat_map(LiveAgent::problems));
        for (subject, (condition, _)) in &board.receivers {
            if condition.is_some_and(|condition| !condition.is_fine()) {
                subjects.push(subject.clone());
            }
        }
        if let Some(name) = board.alive(self.now) {
            subjects.push(Subject::Manager(name.clone()));
        }
        subjects
    }

    fn unreachable(&self) -> Vec<Subject> {
        let targets = &self.board.targets;
        targets.unreachable.iter().map(|it| Subject::Target(targets[*it].name.clone())).collect()
    }

    fn finished_outages_after(&self, no: u64) -> Vec<AlertEvent> {
        let Board { targets, agents, .. } = self.board;
        let mut changes = Vec::new();
        for index in targets.recovered_after(no) {
            let target = &targets[index];
            if !self.board.sends_no_alerts(index) {
                changes.extend(target.outages.after(no).map(|span| target.outage_change(span)));
            }
            // Sites that lost the target for the same period share an event.
            let sites = target.partial_outage.sites.by_agent.values();
            for span in BTreeSet::from_iter(sites.flat_map(|site| site.finished.after(no))) {
                changes.push(Change::past_period(Subject::Locations(target.name.clone()), span));
            }
        }
        for agent in agents.recovered_after(no) {
            changes.extend(agent.site.finished_after(&agent.name, no));
        }
        let mut events = Vec::from_iter(
            changes.into_iter().map(|change| self.event(change, &Selection::default())),
        );
        events.compact_sort_by_key(|event| event.began());
        events
    }

    fn is_reported_failure(&self, outage: &Change) -> bool {
        let Some(target) = self.board.rows.find_target(outage.subject.name()) else { return false };
        let mut outages = self.board.targets[target].outages.all().iter();
        outages.any(|known| known.is_reported && known.from == outage.was.since)
    }

    fn hidden_outages_after(
        &self,
        no: u64,
        audience: &Selection,
        group_wait: Duration,
    ) -> Vec<AlertEvent> {
        let board = self.board;
        let mut events = Vec::new();
        for index in board.targets.recovered_after(no) {
            let target = &board.targets[index];
            for span in target.shared_outages.after(no) {
                if audience.has_target(&target.name)
                    && !board.sends_no_alerts(index)
                    && board.has_hidden_cause(index, span, audience, group_wait)
                {
                    events.push(self.event(target.outage_change(span), audience));
                }
            }
        }
        events
    }

    fn last_outage_no(&self) -> u64 {
        self.board.targets.last_outage_no
    }

    fn catalogue(&self) -> &Catalogue {
        &self.board.catalogue
    }

    fn blind_spots(&self) -> Vec<BlindSpot<'_>> {
        // The silence of a site doesn't cover all of its targets, so its outage would still be announced
        // in this way. That of a group leaves the targets of other groups alone.
        let patterns = self.board.active_mutes.iter().flatten().flat_map(|(_, patterns)| patterns);
        let silenced: Vec<Name> = patterns.filter_map(Pattern::site).collect();
        let mut spots = self.board.blind_spots();
        spots.retain(|spot| {
            let is_of_site = matches!(
                spot.cause,
                Blindness::Away | Blindness::NoNetwork | Blindness::NoNameServer
            );
            !(is_of_site && (silenced.contains(spot.agent) || spot.is_ungrouped_at_silenced_site))
        });
        spots
    }

    fn visibility(&self, target: &Name) -> Visibility {
        self.board.visibility(target)
    }

    fn title_of(&self, target: &Name) -> String {
        self.board.titles.or_name(target.as_str()).to_string()
    }

    fn visible_trouble(&self, agent: &Name, selection: &Selection) -> VisibleTrouble {
        visible_trouble(self.board, agent, selection)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::LinkState;
    use crate::manager::board::tests::{MAJORITY, Play, at, name};
    use crate::manager::silences::{Cause, Muted};
    use crate::model::alert::EventKind;

    fn agent() -> Subject {
        Subject::Agent(name("a"))
    }

    fn web() -> Subject {
        Subject::Target(name("web"))
    }

    fn condition(play: &Play, subject: &Subject, second: u64) -> Option<TimedCondition> {
        BoardView { board: &play.board, now: at(second) }.fact(subject)
    }

    /// The text of the event for a change.
    fn text(play: &Play, subject: &Subject, was: TimedCondition, second: u64) -> String {
        let now = at(second);
        let is = BoardView { board: &play.board, now }.fact(subject).unwrap();
        BoardView { board: &play.board, now }
            .event(Change::new(subject.clone(), was, is), &Selection::default())
            .text
    }

    #[test]
    fn the_condition_of_a_target_is_the_last_one_announced() {
        let mut play = Play::new(&["a"], &["web"], MAJORITY);
        assert_eq!(condition(&play, &web(), 1), None);
        for (from, results, expected, since) in [
            (10, "+ +", Condition::Fine, 10),
            (30, "x x", Condition::Fine, 10),
            (50, "x", Condition::Down, 30),
            (60, "+", Condition::Down, 30),
            (70, "+", Condition::Fine, 60),
            (80, "x x x + + x x x + +", Condition::Fine, 160),
            (180, "+ x x x + +", Condition::Flapping, 190),
        ] {
            play.rows(from, "a", results);
            let now = from + 5 * results.len() as u64;
            let got = condition(&play, &web(), now);
            assert_eq!(got, Some(expected.since(at(since))), "{from} {results}");
            let failing = BoardView { board: &play.board, now: at(now) }.failing();
            let listed = failing.contains(&web());
            assert_eq!(listed, expected != Condition::Fine);
        }
        // Without recent results, the condition is not known.
        play.settle(400);
        assert_eq!(condition(&play, &web(), 400), None);
        let gone = condition(&play, &Subject::Target(name("nowhere")), 200);
        assert_eq!(gone, Some(Condition::Gone.since(at(200))));
    }

    #[test]
    fn an_agent_is_away_after_a_failed_attempt_or_one_minute() {
        let link = |connected, text: &str| LinkState {
            connected,
            since: at(10),
            last_error: text.to_string(),
            ..LinkState::default()
        };
        for (link, second, expected) in [
            (link(true, ""), 10, Some(Condition::Fine)),
            (link(false, "refused"), 10, Some(Condition::Away)),
            // It dials in, and has never connected.
            (link(false, ""), 69, None),
            (link(false, ""), 70, Some(Condition::Away)),
        ] {
            let mut play = Play::new(&[], &[], MAJORITY);
            play.board.watch(&[(name("a"), vec![])]);
            assert_eq!(condition(&play, &agent(), 10), None);
            play.board.set_link(&name("a"), link, at(10));
            play.settle(second);
            let got = condition(&play, &agent(), second);
            assert_eq!(got, expected.map(|c| c.since(at(10))), "{second}");
        }
        let play = Play::new(&["a"], &[], MAJORITY);
        let gone = condition(&play, &Subject::Agent(name("b")), 9);
        assert_eq!(gone, Some(Condition::Gone.since(at(9))));
    }

    #[test]
    fn an_agent_is_in_trouble_until_all_its_problems_are_solved() {
        let mut play = Play::new(&["a"], &[], MAJORITY);
        for (second, spool, rejected, expected, since) in [
            (10, "", None, Condition::Fine, 0),
            (20, "disk full", None, Condition::Trouble, 20),
            (30, "disk full", Some("no"), Condition::Trouble, 20),
            (40, "", Some("no"), Condition::Trouble, 20),
            (50, "", None, Condition::Fine, 50),
        ] {
            let link = LinkState {
                connected: true,
                since: at(0),
                spool_error: spool.to_string(),
                rejected: rejected.map(str::to_string),
                ..LinkState::default()
            };
            play.board.set_link(&name("a"), link, at(second));
            assert_eq!(
                condition(&play, &agent(), second),
                Some(expected.since(at(since))),
                "{second}"
            );
            if expected == Condition::Trouble {
                let event = text(&play, &agent(), Condition::Fine.since(at(0)), second);
                let cause = match spool {
                    "" => "rejected its configuration: no",
                    _ => "cannot store results: disk full",
                };
                assert_eq!(event, format!("agent a {cause}"));
                let change =
                    Change::new(agent(), Condition::Fine.since(at(0)), expected.since(at(20)));
                let event = BoardView { board: &play.board, now: at(second) }
                    .event(change, &Selection::default());
                assert!(cause.starts_with(event.problem.unwrap().describe()), "{event:?}");
            }
        }
        let event = text(&play, &agent(), Condition::Trouble.since(at(20)), 50);
        assert_eq!(event, "agent a works again after 30 s");
    }

    #[test]
    fn agent_events_say_which_problem_began_or_ended() {
        let mut play = Play::new(&["a"], &["db", "gateway"], MAJORITY).anchored("a", &["gateway"]);
        play.rows(10, "a", "++ xx xx xx");
        assert_eq!(condition(&play, &agent(), 40), Some(Condition::UplinkDown.since(at(20))));
        let event = text(&play, &agent(), Condition::Fine.since(at(0)), 40);
        assert_eq!(event, "Internet at a is down; no answer from gateway");
        play.rows(50, "a", "++ ++");
        assert_eq!(condition(&play, &agent(), 60), Some(Condition::Fine.since(at(60))));
        let event = text(&play, &agent(), Condition::UplinkDown.since(at(20)), 60);
        assert_eq!(event, "Internet at a was down for 30 s");
        // Being away matters more than a lost uplink.
        play.rows(70, "a", "xx xx xx");
        play.link("a", 100, false);
        let event = text(&play, &agent(), Condition::UplinkDown.since(at(90)), 101);
        assert_eq!(event, "no contact with agent a: closed");
        play.link("a", 160, true);
        play.rows(160, "a", "++ ++");
        let event = text(&play, &agent(), Condition::Away.since(at(100)), 170);
        assert_eq!(
            event,
            "a is back after 1 min 30 s; the internet was down for 30 s, then it was down for 1 min, \
             and the cause is not known"
        );
    }

    #[test]
    fn after_a_restart_conditions_are_unknown_until_agents_report() {
        let mut play = Play::new(&["a"], &["db", "gateway"], MAJORITY).anchored("a", &["gateway"]);
        play.rows(10, "a", "++ x+ x+ x+");
        let db = Subject::Target(name("db"));
        play.restart(45);
        play.link("a", 45, true);
        assert_eq!(condition(&play, &db, 50), None);
        // It is not known either whether the uplink is down.
        assert_eq!(condition(&play, &agent(), 50), None);
        play.one(60, "a", "gateway", true);
        assert_eq!(condition(&play, &agent(), 60), Some(Condition::Fine.since(at(45))));
        play.one(60, "a", "db", false);
        assert_eq!(condition(&play, &db, 60), Some(Condition::Down.since(at(20))));
    }

    #[test]
    fn an_uplink_is_muted_while_all_its_anchors_are() {
        let mut play = Play::new(&["a"], &["db", "gateway"], MAJORITY).anchored("a", &["gateway"]);
        play.rows(10, "a", "++");
        play.muted = Some(Cause::Maintenance);
        play.rows(20, "a", "xx xx xx");
        assert_eq!(condition(&play, &agent(), 41), None);
        play.muted = None;
        play.settle(42);
        assert_eq!(condition(&play, &agent(), 42), Some(Condition::UplinkDown.since(at(20))));
        // One muted anchor of two is not enough.
        let mut play =
            Play::new(&["a"], &["db", "gateway"], MAJORITY).anchored("a", &["gateway", "db"]);
        play.rows(10, "a", "++ xx xx xx");
        let gateway = ["gateway".parse().unwrap()];
        play.board.settle(at(42), &Muted::always(Some(Cause::Silence), &gateway));
        assert_eq!(condition(&play, &agent(), 42), Some(Condition::UplinkDown.since(at(20))));
    }

    #[test]
    fn an_up_event_counts_agents_that_get_slow_answers() {
        let mut play = Play::new(&["a", "b"], &["web"], MAJORITY);
        play.fleet.targets[0].settings.slow = Some(Duration::from_micros(10));
        play.show(0);
        for agent in ["a", "b"] {
            play.rows(10, agent, "+ x x x + +");
        }
        let is = BoardView { board: &play.board, now: at(61) }.fact(&web()).unwrap();
        assert_eq!(is.condition, Condition::Slow);
        // A receiver that gets no slow events gets this one.
        let is = Condition::Fine.since(is.since);
        let event = BoardView { board: &play.board, now: at(61) }
            .event(Change::new(web(), Condition::Down.since(at(20)), is), &Selection::default());
        assert_eq!(event.text, "web up from all 2 agents after 30 s");
    }

    #[test]
    fn a_removed_target_or_agent_is_reported_as_removed() {
        let play = Play::new(&["b"], &["db"], MAJORITY);
        for subject in [web(), agent()] {
            let is = Condition::Gone.since(at(90));
            let event = BoardView { board: &play.board, now: at(90) }.event(
                Change::new(subject.clone(), Condition::Down.since(at(30)), is),
                &Selection::default(),
            );
            let name = subject.name();
            assert_eq!(event.text, format!("{name} was removed from the fleet"));
            assert_eq!(
                (event.is.condition, event.was.condition),
                (Condition::Gone, Condition::Down)
            );
            assert_eq!(event.lasted().map(|d| d.as_secs()), Some(60));
        }
    }

    #[test]
    fn an_event_lists_what_each_agent_sees() {
        let mut play = Play::new(&["a", "b", "c"], &["web"], "2");
        for agent in ["a", "b", "c"] {
            play.rows(10, agent, "+");
        }
        play.rows(20, "a", "x x x");
        play.rows(21, "b", "x x x");
        play.rows(40, "c", "+");
        let is = BoardView { board: &play.board, now: at(42) }.fact(&web()).unwrap();
        let event = BoardView { board: &play.board, now: at(42) }
            .event(Change::new(web(), Condition::Fine.since(at(10)), is), &Selection::default());
        assert_eq!(event.text, "web down from a, b (2 of 3): connect: timed out");
        assert_eq!(
            (event.on, event.is.condition, event.was.condition),
            (EventKind::Down, Condition::Down, Condition::Fine)
        );
        assert_eq!(event.why.map(|why| why.as_str()), Some("timeout"));
        assert_eq!((event.is.since, event.lasted()), (at(21), None));
        assert_eq!(event.address.unwrap().to_string(), "10.0.0.7:1");
        let agents: Vec<_> = event
            .agents
            .iter()
            .map(|v| (v.name.as_str(), v.state.as_str(), v.why.is_some()))
            .collect();
        assert_eq!(agents, [("a", "down", true), ("b", "down", true), ("c", "up", false)]);
        // A reminder has no duration: the outage is not over.
        let event = BoardView { board: &play.board, now: at(42) }
            .event(Change::new(web(), Condition::Down.since(at(21)), is), &Selection::default());
        assert_eq!((event.was.condition, event.lasted()), (Condition::Down, None));
        play.rows(50, "a", "+ +");
        let is = BoardView { board: &play.board, now: at(62) }.fact(&web()).unwrap();
        let event = BoardView { board: &play.board, now: at(62) }
            .event(Change::new(web(), Condition::Down.since(at(21)), is), &Selection::default());
        assert_eq!(event.text, "web up from a, c (2 of 3) after 29 s");
        assert_eq!(event.lasted().map(|d| d.as_secs()), Some(29));
        assert_eq!(event.why, None);
    }

    #[test]
    fn a_target_that_has_answered_once_is_still_down_for_a_reason() {
        let mut play = Play::new(&["a"], &["web"], "1");
        play.rows(10, "a", "+ x x x +");
        let view = BoardView { board: &play.board, now: at(52) };
        let is = Condition::Down.since(at(20));
        let event = view
            .event(Change::new(web(), Condition::Fine.since(at(10)), is), &Selection::default());
        assert_eq!(event.text, "web down at a: connect: timed out");
        assert_eq!(event.why.map(|why| why.as_str()), Some("timeout"));
    }

    #[test]
    fn an_event_leaves_out_agents_without_a_result() {
        let mut play = Play::new(&["a", "b", "c"], &["web"], "2");
        play.rows(20, "a", "x x x");
        play.rows(21, "b", "x x x");
        let (look, is) =
            (BoardView { board: &play.board, now: at(42) }, Condition::Down.since(at(21)));
        let event = look
            .event(Change::new(web(), Condition::Fine.since(at(10)), is), &Selection::default());
        let agents: Vec<&str> = event.agents.iter().map(|view| view.name.as_str()).collect();
        assert_eq!(agents, ["a", "b"]);
    }

    #[test]
    fn an_event_links_to_its_target_or_site_if_there_is_one() {
        let mut play = Play::new(&["a"], &["web"], MAJORITY);
        play.fleet.page.url = "https://example.org/100%/a%20b".parse().ok();
        play.show(0);
        for (subject, path) in [
            (web(), "target/web"),
            (Subject::Certificate(name("web")), "target/web"),
            (agent(), "site/a"),
            (Subject::Line(name("a")), "site/a"),
            (Subject::Coverage(name("a")), "site/a"),
            (Subject::Target(name("removed")), ""),
            (Subject::Receiver(name("web")), ""),
        ] {
            let fine = Condition::Fine.since(at(1));
            let event = BoardView { board: &play.board, now: at(1) }
                .event(Change::new(subject, fine, fine), &Selection::default());
            assert_eq!(event.url, Some(format!("https://example.org/100%25/a%20b/{path}")));
        }
    }
}
