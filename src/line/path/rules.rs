//! The rules that turn [facts](super::facts) into a verdict on the LAN or the line.
//!
//! To add a rule, name it in [`Rule`], give it a verdict, and add its condition to [`decide_line`]
//! or [`weigh_far_ends`]. The tests then ask for an example.

use super::facts::{LanFacts, LineFacts, Reference, WIDESPREAD_MIN};
use super::state::Awaited;
use crate::base::keyword::words;
use crate::model::PathEvidence;

/// The number of networks from which their failure puts the line in doubt.
/// Far ends in one network count as one, or trouble at a single hoster would look like a broken line.
const DOUBTFUL_MIN: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LanVerdict {
    Works,
    Wait,
    Down(PathEvidence),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LineVerdict {
    Works,
    Wait(Awaited),
    /// The line is in doubt. With evidence, it is down unless another place shows otherwise.
    Doubt(Option<PathEvidence>),
    Down,
}

words! {
    /// The reason for a verdict on the line.
    pub(super) enum Rule {
        /// Nothing public responds, and neither does the ISP's router.
        Cut = "cut",
        /// A manager and a website both answer.
        ManagerAndWebsite = "manager-and-website",
        /// Three addresses are lost, nothing responds, and there is no router to ping.
        ThreeAddresses = "three-addresses",
        /// Far ends in three networks are lost, and nothing speaks for the line.
        ThreeNetworks = "three-networks",
        /// A website answers, and a ping shows that no portal does so in its place.
        WebsiteAndPing = "website-and-ping",
        /// Far ends in two networks or more are lost.
        TwoNetworks = "two-networks",
        /// The manager is lost, and nothing else responds.
        ManagerLost = "manager-lost",
        /// Too few far ends are lost to put the line in doubt.
        TooFewLost = "too-few-lost",

        /// Enough far ends may be lost for a doubt, but some have yet to be tried.
        FarEndsPending = "far-ends-pending",
        /// The far ends raise no doubt, but the ISP's router has yet to rule out a cut.
        RouterPending = "router-pending",
        /// It looks like a cut, but the ISP's router or a far end may still respond.
        MayBeCut = "may-be-cut",
        /// The failures may belong to a short cut that has ended.
        MayBeOver = "may-be-over",
        /// The LAN may be down, which would explain all failures.
        MayBeLan = "may-be-lan",
        /// The failures may be those of a single IP family.
        MayBeOneFamily = "may-be-one-family",
    }
}

impl Rule {
    pub fn verdict(self) -> LineVerdict {
        match self {
            Rule::Cut => LineVerdict::Down,
            Rule::ThreeAddresses => LineVerdict::Doubt(Some(PathEvidence::Guess)),
            Rule::ThreeNetworks => LineVerdict::Doubt(Some(PathEvidence::Networks)),
            Rule::TwoNetworks | Rule::ManagerLost => LineVerdict::Doubt(None),
            Rule::ManagerAndWebsite | Rule::WebsiteAndPing | Rule::TooFewLost => LineVerdict::Works,
            Rule::FarEndsPending | Rule::MayBeCut | Rule::MayBeLan | Rule::MayBeOneFamily => {
                LineVerdict::Wait(Awaited::FarEnds)
            }
            Rule::RouterPending => LineVerdict::Wait(Awaited::Router),
            Rule::MayBeOver => LineVerdict::Wait(Awaited::Retest),
        }
    }
}

/// Decides whether the LAN is down. It is if nothing responds, and either the gateway is
/// unresponsive or, without a gateway to ping, three addresses have stopped together.
pub(super) fn decide_lan(facts: &LanFacts) -> LanVerdict {
    if facts.has_answer {
        return LanVerdict::Works;
    }
    let basis = match facts.gateway {
        Reference::Answers => return LanVerdict::Works,
        Reference::Awaited => return LanVerdict::Wait,
        Reference::Silent => PathEvidence::Gateway,
        Reference::Missing if facts.addresses.may_reach(WIDESPREAD_MIN) => PathEvidence::Guess,
        Reference::Missing => return LanVerdict::Works,
    };
    if facts.addresses.awaited > 0 { LanVerdict::Wait } else { LanVerdict::Down(basis) }
}

/// Returns the rule that decides whether the line works, or one IP family of it.
///
/// The far ends decide, unless the ISP's router shows a cut, or something else may yet explain
/// their failures. A router that answers never clears the line. It only shows that there is no cut
/// before it.
pub(super) fn decide_line(facts: &LineFacts) -> Rule {
    let context = facts.context;
    let by_far_ends = weigh_far_ends(facts);
    let are_far_ends_fine = by_far_ends.verdict() == LineVerdict::Works;
    let is_cut = facts.is_silent && facts.router == Reference::Silent;
    let may_be_cut = facts.is_silent && facts.router == Reference::Awaited;

    if are_far_ends_fine && !is_cut && !may_be_cut {
        by_far_ends
    } else if context.is_one_family && context.may_be_over {
        // The whole line may be returning from a cut, one family after the other.
        Rule::MayBeOver
    } else if are_far_ends_fine && may_be_cut {
        Rule::RouterPending
    } else if may_be_cut || (is_cut && facts.may_respond) {
        Rule::MayBeCut
    } else if by_far_ends == Rule::FarEndsPending && !is_cut {
        Rule::FarEndsPending
    } else if context.may_be_over {
        Rule::MayBeOver
    } else if facts.is_silent && decide_lan(&context.lan) != LanVerdict::Works {
        Rule::MayBeLan
    } else if is_cut {
        Rule::Cut
    } else if by_far_ends.verdict() == LineVerdict::Doubt(None) && context.may_be_one_family {
        Rule::MayBeOneFamily
    } else if by_far_ends == Rule::ManagerLost && context.is_one_family {
        // A single far end that has stopped doesn't show that its whole family has.
        Rule::TooFewLost
    } else {
        by_far_ends
    }
}

/// Returns the rule that applies to the far ends alone.
///
/// A far end that accepts a connection where no portal can needs no rule, because the failures
/// before that aren't counted as lost.
fn weigh_far_ends(facts: &LineFacts) -> Rule {
    let LineFacts { networks, addresses, has_response, has_web_success, has_echo, .. } = *facts;
    let has_sign_of_life = has_response || has_echo || facts.is_manager_reached;
    let may_guess = facts.router == Reference::Missing && !has_sign_of_life;
    let may_be_doubted =
        networks.may_reach(DOUBTFUL_MIN) || (may_guess && addresses.may_reach(WIDESPREAD_MIN));
    let may_be_websites = facts.is_only_web_lost && has_response && has_echo;
    let speaks_for_line = facts.is_manager_reached || facts.has_datagram || may_be_websites;

    if facts.is_manager_reached && has_web_success {
        Rule::ManagerAndWebsite
    } else if may_be_doubted && facts.is_awaiting {
        Rule::FarEndsPending
    } else if may_guess && addresses.lost >= WIDESPREAD_MIN {
        Rule::ThreeAddresses
    } else if networks.lost >= WIDESPREAD_MIN && !speaks_for_line {
        Rule::ThreeNetworks
    } else if has_web_success && has_echo {
        Rule::WebsiteAndPing
    } else if networks.lost >= DOUBTFUL_MIN {
        Rule::TwoNetworks
    } else if facts.is_manager_lost && !has_response && !facts.is_awaiting {
        Rule::ManagerLost
    } else {
        Rule::TooFewLost
    }
}
