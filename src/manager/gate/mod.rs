//! The gate: decides what is announced, when, and how urgently.
//!
//! The board collects the facts about a subject, and [`decide`] turns them into a [`Verdict`]. For each
//! receiver, [`rule_for`] then says which condition it should know, and the receiver sends the difference.
//! The gate knows neither the board nor the receivers, and all its functions are pure.
//!
//! Only the gate can make a [`Hold`], or choose between several. The event log waits for some rules too, so
//! the board asks about those as soon as it has their facts, and passes the answers on to [`decide`].
//!
//! | module | contents |
//! |---|---|
//! | [`rules`] | all reasons to hold a message, and their precedence |
//! | [`delays`] | how long they hold it |
//! | [`target`], [`site`] | which rule applies to a target, to a site, or to a site's lost target |
//! | [`unsteady`] | which repeated outages are announced, and how long their recovery waits |
//! | [`series`] | which relapses during that wait get a reminder |
//! | [`damper`] | how long a warning stays open if its trouble keeps coming back |
//! | [`loss`] | when a receiver hears that a target is lossy |
//! | [`urgency`] | which messages wake people |
//! | [`receiver`] | how a verdict applies to people, and to services with incidents |

pub mod damper;
pub mod delays;
pub mod loss;
mod notified;
mod receiver;
mod rules;
mod series;
pub mod site;
pub mod target;
pub mod unsteady;
pub mod urgency;

use loss::LossWarning;
pub use notified::Notified;
pub use receiver::{ReceiverFacts, ReceiverKind, Ruling, rule_for};
use rules::Holds;
pub use rules::{Hold, Rule};

use crate::manager::silences::Cause;
use crate::model::Wall;
use crate::model::alert::{Condition, TimedCondition, Urgency};
use crate::model::maintenance::Span;
use crate::model::wording::Closure;
use urgency::Stakes;

/// What is known about one subject.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    /// The latest condition that no rule holds back, if current results confirm it.
    pub condition: Option<TimedCondition>,
    /// If `condition` is the notice of an [unstable](unsteady) subject, when its latest outage ended.
    pub notice_at: Option<Wall>,
    /// In that case, when its latest announced outage ended.
    pub recovered_at: Option<Wall>,
    /// When the ongoing outage began, if it is a relapse that [deserves a reminder](series).
    pub relapsed_at: Option<Wall>,
    /// Whether it is a line that is [chronically](damper) poor.
    pub is_chronic: bool,
    /// The period of the warning about one of a target's servers, which stands beside `condition`.
    pub broken_server: Option<Span>,
    /// The warning about a target's loss, which outlasts [`Condition::Lossy`].
    pub loss: Option<LossWarning>,
    /// What the rules for its kind of subject have found.
    pub holds: Vec<Hold>,
    pub muted: Option<Cause>,
    /// Why a site is muted whose loss of the target is not announced yet. News about others still passes.
    pub muted_site: Option<Cause>,
    /// Whether no current result confirms `condition`, which may then only resolve an incident.
    pub is_unconfirmed: bool,
    /// Whether results that are about to arrive may change it.
    pub awaits_results: bool,
    pub has_failed_dependency: bool,
    /// If it is a target that has failed with something that it needs, until when it may take to return.
    pub grace_end: Option<Wall>,
    /// When the vote of an absent agent expires, if only that prolongs its problem.
    pub vote_expires_at: Option<Wall>,
    /// Since when its agents have disagreed, if that is not announced yet.
    pub disagreed_since: Option<Wall>,
    /// When a site stopped responding that [may be waiting for DNS](site::may_await_dns).
    pub awaits_dns_since: Option<Wall>,
    /// Why the condition is [`Condition::Gone`], unless the subject was removed.
    pub closure: Option<Closure>,
    pub stakes: Stakes,
}

/// What receivers may be told about a subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Tell(Announcement),
    /// A change has to wait. The `known` condition stands meanwhile, unless the hold [mutes](Hold::mutes).
    Hold {
        hold: Hold,
        known: Option<Announcement>,
    },
    /// The alert ends without a recovery. There is no `reason` if its subject was removed.
    Close {
        since: Wall,
        reason: Option<Closure>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Announcement {
    pub is: TimedCondition,
    pub urgency: Urgency,
    /// If it is the warning that stands for the short outages of an unstable subject, when the latest ended.
    pub notice_at: Option<Wall>,
    /// See [`Facts`] for these five.
    pub recovered_at: Option<Wall>,
    pub relapsed_at: Option<Wall>,
    pub is_chronic: bool,
    pub broken_server: Option<Span>,
    loss: Option<LossWarning>,
}

/// Returns the verdict on the subject of `facts`.
pub fn decide(facts: Facts, now: Wall) -> Verdict {
    let known = facts.condition.map(|is| {
        let notice_at = facts.notice_at.filter(|_| is.condition == Condition::Flapping);
        Announcement {
            is,
            urgency: urgency::of(is.condition, facts.stakes),
            notice_at,
            recovered_at: facts.recovered_at,
            relapsed_at: facts.relapsed_at,
            is_chronic: facts.is_chronic,
            broken_server: facts.broken_server,
            loss: facts.loss,
        }
    });
    let is_gone = facts.condition.is_some_and(|is| is.condition == Condition::Gone);
    // Only an all-clear has to wait for a lull.
    match (hold(&facts, now).filter(|hold| !(is_gone && hold.rule() == Rule::Lull)), known) {
        (None, Some(Announcement { is, .. })) if is_gone => {
            Verdict::Close { since: is.since, reason: facts.closure }
        }
        (None, Some(announcement)) => Verdict::Tell(announcement),
        (hold, _) => Verdict::Hold { hold: hold.unwrap_or(Hold::UNCONFIRMED), known },
    }
}

/// Returns the hold that decides, if any rule applies.
pub fn hold(facts: &Facts, now: Wall) -> Option<Hold> {
    Holds::at(now)
        .and(facts.holds.iter().copied())
        .muted(facts.muted, facts.muted_site)
        .when(Rule::Unconfirmed, facts.is_unconfirmed)
        .when(Rule::Uncertain, facts.awaits_results)
        .when(Rule::Dependency, facts.has_failed_dependency)
        .until(Rule::Grace, facts.grace_end)
        .until(Rule::AbsentVote, facts.vote_expires_at)
        .after(Rule::Partial, facts.disagreed_since, delays::PARTIAL)
        .after(Rule::NewAddress, facts.awaits_dns_since, delays::NEW_ADDRESS)
        .decisive
}

impl Verdict {
    /// Returns what a receiver should know now, or `None` if whatever it was last told stands.
    pub fn announcement(self) -> Option<Announcement> {
        match self {
            Verdict::Tell(announcement) => Some(announcement),
            Verdict::Hold { hold, known } => known.filter(|_| !hold.mutes()),
            Verdict::Close { since, .. } => Some(Announcement {
                is: Condition::Gone.since(since),
                urgency: Urgency::Info,
                notice_at: None,
                recovered_at: None,
                relapsed_at: None,
                is_chronic: false,
                broken_server: None,
                loss: None,
            }),
        }
    }

    /// Returns the latest condition. One that is muted may still resolve an incident.
    pub fn known(self) -> Option<TimedCondition> {
        Some(self.latest()?.is)
    }

    /// Returns the warning that the subject is unstable, if that is its latest condition.
    pub fn notice(self) -> Option<Announcement> {
        self.latest().filter(|latest| latest.notice_at.is_some())
    }

    /// Returns the warning about a broken server in the form of a notice. It is no condition of its own, so
    /// that it can't delay or replace one, and is only told when there is nothing else to tell.
    pub fn server_warning(self) -> Option<Announcement> {
        let latest = self.latest()?;
        let Span { from, until } = latest.broken_server?;
        let is = Condition::Flapping.since(from);
        Some(Announcement { is, urgency: Urgency::Warning, notice_at: Some(until), ..latest })
    }

    /// Returns whether the subject is unstable or chronically poor, so that earlier messages matter.
    pub fn is_recurring(self) -> bool {
        self.latest()
            .is_some_and(|it| it.notice_at.is_some() || it.broken_server.is_some() || it.is_chronic)
    }

    pub fn loss_warning(self) -> Option<LossWarning> {
        Some(self.latest()?.loss?.under(self.hold()))
    }

    pub fn latest(self) -> Option<Announcement> {
        match self {
            Verdict::Hold { known, .. } => known,
            _ => self.announcement(),
        }
    }

    pub fn hold(self) -> Option<Hold> {
        match self {
            Verdict::Hold { hold, .. } => Some(hold),
            Verdict::Tell(_) | Verdict::Close { .. } => None,
        }
    }

    /// Returns whether the subject has a problem, which may be held or muted.
    pub fn has_problem(self) -> bool {
        self.known().is_some_and(|is| is.condition.urgency() > Urgency::Info)
            || self.hold().is_some_and(|hold| !hold.mutes())
    }

    pub fn is_held_by(self, rule: Rule) -> bool {
        self.hold().is_some_and(|hold| hold.rule() == rule)
    }
}
