//! Decides whether an unanswered probe is due to the target, the LAN or the internet connection.

use crate::model::PathEvidence;

/// The number of addresses or networks that must stop responding together to indicate a network
/// outage rather than a coincidence.
pub(super) const WIDESPREAD_MIN: usize = 3;

/// The state of a router (the default gateway or the ISP's first router) that is pinged to locate a
/// network fault. Only pings since the start of the unanswered probe are considered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reference {
    /// The agent has not discovered this router's address, so it can't ping the router.
    Missing,
    /// A reply may still arrive: the router has not replied yet, but fewer than three pings have
    /// gone unanswered.
    Awaited,
    Answers,
    /// The router has missed three pings in a row.
    Silent,
}

/// Counts how many distinct addresses (or networks) have stopped responding, and how many may still
/// respond.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Tally {
    /// The number of addresses or networks that have stopped responding. Those that were already
    /// unresponsive when the most recent response from any host arrived are not counted.
    pub silent: usize,
    /// The number of addresses or networks that may still respond, and so don't count as
    /// unresponsive yet.
    pub awaited: usize,
}

/// Everything that the agent has observed since an unanswered probe started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Evidence {
    /// Whether the probe was sent to a public IP address.
    pub is_public: bool,
    /// Whether any public IP address has responded since the start of the unanswered probe that is
    /// being diagnosed.
    pub has_public_answer: bool,
    /// Whether any other machine has responded, including the gateway and the ISP's router. A
    /// response shows that the LAN works.
    pub has_lan_answer: bool,
    pub gateway: Reference,
    /// The state of the ISP's router, which is the first hop beyond the gateway that has a public
    /// or carrier-grade NAT address.
    pub outer: Reference,
    /// Counts of the unresponsive addresses, both private and public. `addresses.silent` is set to
    /// zero if all unresponsive addresses are public, because that doesn't show that the LAN is
    /// down.
    pub addresses: Tally,
    pub public_addresses: Tally,
    /// Counts of the unresponsive public networks, where a network is a /16 for IPv4 and a /32 for
    /// IPv6.
    pub public_networks: Tally,
}

/// The cause of an unanswered probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Target,
    Lan(PathEvidence),
    Line(PathEvidence),
    /// The cause is undecided until more evidence arrives.
    Wait,
}

/// Returns the cause of an unanswered probe. The first row that matches applies.
///
/// | probed address | response from | gateway | ISP's router | unresponsive hosts | cause |
/// |---|---|---|---|---|---|
/// | any | a public address | | | | target |
/// | private | any host | | | | target |
/// | any | no host | unresponsive | | | LAN |
/// | any | no host | not found | | three addresses, at least one private | LAN (inferred) |
/// | private | | | | | target |
/// | public | | | unresponsive | | internet connection |
/// | public | | | responds | three networks | internet connection |
/// | public | | | not found | three public addresses | internet connection (inferred) |
/// | public | | | | | target |
///
/// The verdict is [`Verdict::Wait`] while a pending response from a router or host could still
/// change which row applies. Targets that the user has configured as connectivity indicators
/// (anchors) take precedence over this table, but are evaluated by the manager.
pub(super) fn decide(evidence: &Evidence) -> Verdict {
    if evidence.has_public_answer {
        return Verdict::Target;
    }

    if !evidence.has_lan_answer {
        let is_awaiting = evidence.addresses.awaited > 0;
        match evidence.gateway {
            Reference::Awaited => return Verdict::Wait,
            Reference::Silent if is_awaiting => return Verdict::Wait,
            Reference::Silent => return Verdict::Lan(PathEvidence::Gateway),
            Reference::Missing => match is_widespread(evidence.addresses) {
                None => return Verdict::Wait,
                Some(true) => return Verdict::Lan(PathEvidence::Guess),
                Some(false) => {}
            },
            Reference::Answers => {}
        }
    }
    if !evidence.is_public {
        return Verdict::Target;
    }

    let (tally, basis) = match evidence.outer {
        Reference::Awaited => return Verdict::Wait,
        Reference::Silent if evidence.public_addresses.awaited > 0 => return Verdict::Wait,
        Reference::Silent => {
            return match evidence.gateway {
                Reference::Answers | Reference::Missing => Verdict::Line(PathEvidence::Provider),
                Reference::Awaited | Reference::Silent => Verdict::Line(PathEvidence::Gateway),
            };
        }
        // A reply from the presumed ISP router doesn't prove that the internet connection works,
        // because that router may be on the customer's premises. Instead, base the verdict on how
        // many public networks have stopped responding.
        Reference::Answers => (evidence.public_networks, PathEvidence::Networks),
        Reference::Missing => (evidence.public_addresses, PathEvidence::Guess),
    };
    match is_widespread(tally) {
        None => Verdict::Wait,
        Some(true) => Verdict::Line(basis),
        Some(false) => Verdict::Target,
    }
}

/// Returns whether so many addresses or networks have stopped responding at once that a network
/// outage is the likely cause. Returns `None` if it is too early to tell, because some of them may
/// still respond.
fn is_widespread(tally: Tally) -> Option<bool> {
    if tally.silent + tally.awaited < WIDESPREAD_MIN {
        return Some(false);
    }
    if tally.awaited > 0 { None } else { Some(true) }
}
