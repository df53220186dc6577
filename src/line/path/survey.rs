//! States what the [far ends](super::far_ends) show about the line as [facts](super::facts), and
//! chooses the probes that would show more.

use std::time::Duration;

use super::facts::{LineFacts, Tally, WIDESPREAD_MIN};
use super::far_ends::{Answers, Candidates, FarEnds, is_web_port};
use super::last_time::LastTime;
use super::peers::CROSS_CHECKS_MAX;
use super::stoppage::Stoppage;
use crate::base::units::Family;
use crate::model::Mono;

/// How long to wait for a reply to a ping, if something may be answering in place of the far ends.
const ECHO_PATIENCE: Duration = Duration::from_secs(6);

/// What the far ends of one family, or of both, show about the line.
#[derive(Debug, Default)]
pub(super) struct Survey {
    /// The facts, apart from the router and the context.
    pub facts: LineFacts,
    /// Since when no public address has responded, if one has failed to.
    pub silent_since: Option<Mono>,
    /// See [`Stoppage::began_at`].
    pub lost_since: Option<Mono>,
    /// See [`Stoppage::questioned_at`]. Without a stoppage, this is the start of time.
    pub questioned_at: Mono,
    /// The latest probe of a lost target.
    pub last_failure: Option<FailedProbe>,
    /// Whether a target has fallen back from a lost far end to the other family.
    pub has_fallback: bool,
    /// The indexes of targets whose next probe would help to decide.
    pub cross_checks: Vec<usize>,
    /// Whether new contact with a manager would help to decide.
    pub wants_manager: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FailedProbe {
    pub started: Mono,
    /// The target's index.
    pub target: usize,
}

/// What a [`Survey`] needs to know apart from the far ends.
#[derive(Debug, Clone, Copy)]
pub(super) struct Circumstances {
    /// The number of consecutive failures after which a target is lost.
    pub failures_min: u32,
    /// Whether some target has not been probed yet, and so may turn out to be a far end.
    pub has_unprobed: bool,
    /// When the ISP's router stopped responding, if it has.
    pub router_silent_since: Option<Mono>,
    /// How long to wait for the far ends that have not been tried yet.
    pub patience: Duration,
}

impl Survey {
    /// Collects what the far ends in `family` show about the line.
    pub fn new(
        far_ends: &FarEnds,
        family: Family,
        circumstances: Circumstances,
        now: Mono,
    ) -> Survey {
        let candidates = far_ends.candidates(family);
        let mut survey = match Stoppage::find(&candidates, circumstances.failures_min) {
            Some(stoppage) => Survey::of_stoppage(&stoppage, &candidates, circumstances, now),
            None => Survey::default(),
        };
        if let Some(since) = silent_since(&candidates) {
            survey.silent_since = Some(since);
            survey.facts.is_silent = true;
            survey.facts.may_respond = may_disprove_cut(&candidates, circumstances, since, now);
        }
        survey
    }

    /// Describes what has stopped and, until patience runs out, which evidence may still come.
    fn of_stoppage(
        stoppage: &Stoppage<'_>,
        candidates: &Candidates<'_>,
        circumstances: Circumstances,
        now: Mono,
    ) -> Survey {
        let mut survey = Survey {
            facts: state_facts(stoppage, &candidates.answers, now),
            lost_since: stoppage.began_at(),
            questioned_at: stoppage.questioned_at,
            last_failure: last_failure(stoppage),
            has_fallback: stoppage.lost_targets.iter().any(|target| target.end.is_idle),
            ..Survey::default()
        };
        let waited = now.since(stoppage.questioned_at);
        if waited >= circumstances.patience {
            return survey;
        }

        survey.cross_checks = choose_cross_checks(stoppage);
        survey.wants_manager = !stoppage.awaited_managers.is_empty();
        tally_awaited(&mut survey.facts, stoppage, circumstances);
        survey.facts.is_awaiting = !stoppage.awaited_targets.is_empty()
            || survey.wants_manager
            || circumstances.has_unprobed
            || (needs_echo(&survey.facts) && waited < ECHO_PATIENCE)
            || candidates.expects_agent_message(now);
        survey
    }
}

/// States what is certain about a stoppage: what is lost, and what has responded since.
fn state_facts(stoppage: &Stoppage<'_>, answers: &Answers, now: Mono) -> LineFacts {
    let lost = stoppage.count_lost(now);
    let is_manager_lost = !stoppage.lost_managers.is_empty();
    let are_all_websites = stoppage.stopped.iter().all(|end| is_web_port(end.port));
    let has_datagram = answers.datagram.happened_since(stoppage.questioned_at);
    LineFacts {
        networks: Tally { lost: lost.networks(), awaited: 0 },
        addresses: Tally { lost: lost.addresses(), awaited: 0 },
        is_manager_lost,
        is_manager_reached: stoppage.is_manager_reached,
        has_response: answers.any.happened_since(stoppage.questioned_at),
        has_web_success: !stoppage.open_web_ports.is_empty(),
        has_echo: has_datagram || answers.echo.happened_since(stoppage.questioned_at),
        has_datagram,
        is_only_web_lost: are_all_websites && !is_manager_lost,
        ..LineFacts::default()
    }
}

/// Adds to `facts` how many further networks and addresses may yet turn out to be lost.
fn tally_awaited(facts: &mut LineFacts, stoppage: &Stoppage<'_>, circumstances: Circumstances) {
    let mut at_worst = stoppage.count_suspects();
    for target in &stoppage.awaited_targets {
        at_worst.add(target.end);
    }
    // Targets without a result may be anywhere, so assume that they are enough for any rule.
    let unprobed = if circumstances.has_unprobed { WIDESPREAD_MIN } else { 0 };
    facts.networks.awaited = at_worst.networks().saturating_sub(facts.networks.lost) + unprobed;
    facts.addresses.awaited = at_worst.addresses().saturating_sub(facts.addresses.lost) + unprobed;
}

/// Returns whether it takes a ping to tell if websites have responded, or a portal in their place.
fn needs_echo(facts: &LineFacts) -> bool {
    let may_be_portal = facts.has_response && (facts.has_web_success || facts.is_only_web_lost);
    may_be_portal && !facts.has_echo && !facts.is_manager_reached
}

/// Returns the latest probe of a lost target.
fn last_failure(stoppage: &Stoppage<'_>) -> Option<FailedProbe> {
    let targets = stoppage.lost_targets.iter();
    targets.map(|target| FailedProbe { started: target.end.tried_at, target: target.index }).max()
}

/// Returns the indexes of the awaited targets to probe ahead of schedule. If there are too many, a
/// target must be in a further network, or have a failure that needs confirming.
fn choose_cross_checks(stoppage: &Stoppage<'_>) -> Vec<usize> {
    let can_probe_all = stoppage.awaited_targets.len() <= CROSS_CHECKS_MAX;
    let mut covered = stoppage.count_suspects();
    let mut chosen = Vec::new();
    for target in &stoppage.awaited_targets {
        let is_new_network = covered.add(target.end);
        if can_probe_all || is_new_network || target.end.stopped_at.is_some() {
            chosen.push(target.index);
        }
        if chosen.len() == CROSS_CHECKS_MAX {
            break;
        }
    }
    chosen
}

/// Returns since when nothing public has responded, or `None` if no request has gone unanswered
/// since the last response.
fn silent_since(candidates: &Candidates<'_>) -> Option<Mono> {
    let last_response = candidates.answers.any.max(candidates.answers.echo);
    let mut stops = Vec::new();
    for end in candidates.targets_and_managers().chain(candidates.agents.iter().copied()) {
        let Some(stopped_at) = end.stopped_at else { continue };
        let last_failure = stopped_at.max(end.tried_at);
        if !end.is_rejected && !last_response.happened_since(last_failure) {
            stops.push(stopped_at);
        }
    }
    let first_stop = stops.into_iter().min()?;
    Some(first_stop.max(last_response.just_after()))
}

/// Returns whether the ISP's router has stopped too, but it is still worth waiting for a far end
/// that has not failed yet.
fn may_disprove_cut(
    candidates: &Candidates<'_>,
    circumstances: Circumstances,
    silent_since: Mono,
    now: Mono,
) -> bool {
    let Some(router_silent_since) = circumstances.router_silent_since else { return false };
    let has_untried = circumstances.has_unprobed
        || candidates.expects_agent_message(now)
        || candidates.targets_and_managers().any(|end| end.has_worked && end.stopped_at.is_none());
    let waited = now.since(silent_since.max(router_silent_since));
    has_untried && waited < circumstances.patience
}
