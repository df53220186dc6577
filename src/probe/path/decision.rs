//! Decides whether unanswered probes are due to their targets, the LAN or the line.

use crate::model::PathEvidence;

/// The number of addresses or networks that must stop responding together to indicate a network
/// outage rather than a coincidence.
pub(super) const WIDESPREAD_MIN: usize = 3;
/// The number of networks from which their failure puts the line in doubt.
const DOUBTFUL_MIN: usize = 2;

/// The state of a router (the default gateway or the ISP's first router) that is pinged to locate a
/// network fault. Only pings since the start of the unanswered probe are considered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Reference {
    /// The agent has not discovered this router's address, so it can't ping the router.
    #[default]
    Missing,
    /// A reply may still arrive: the router has not replied yet, but fewer than three pings have
    /// gone unanswered.
    Awaited,
    Answers,
    /// The router has missed three pings in a row.
    Silent,
}

/// Counts the distinct addresses or networks that have stopped responding together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Tally {
    pub lost: usize,
    /// The number of further ones that may yet turn out to have stopped.
    pub awaited: usize,
}

impl Tally {
    fn may_reach(self, count: usize) -> bool {
        self.lost + self.awaited >= count
    }
}

/// What the agent has observed in its LAN since an unanswered probe started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LanEvidence {
    /// Whether any other machine has responded, including the routers.
    pub has_answer: bool,
    pub gateway: Reference,
    /// The unresponsive addresses. None count as lost unless a private target is among them.
    pub addresses: Tally,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LanVerdict {
    Works,
    Wait,
    Down(PathEvidence),
}

/// Decides whether the LAN is down. It is if nothing responds, and either the gateway is
/// unresponsive or, without a gateway to ping, three addresses have stopped together.
pub(super) fn decide_lan(evidence: &LanEvidence) -> LanVerdict {
    let is_awaiting = evidence.addresses.awaited > 0;
    let basis = match evidence.gateway {
        _ if evidence.has_answer => return LanVerdict::Works,
        Reference::Answers => return LanVerdict::Works,
        Reference::Awaited => return LanVerdict::Wait,
        Reference::Silent => PathEvidence::Gateway,
        Reference::Missing if evidence.addresses.may_reach(WIDESPREAD_MIN) => PathEvidence::Guess,
        Reference::Missing => return LanVerdict::Works,
    };
    if is_awaiting { LanVerdict::Wait } else { LanVerdict::Down(basis) }
}

/// What the [far ends](super::far_ends) of one IP family, or of both, and the ISP's router show.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct LineEvidence {
    /// Whether a public address has failed to respond, and none has responded in any way since.
    pub is_silent: bool,
    /// Whether some far end has not been tried since then.
    pub may_respond: bool,
    pub router: Reference,

    /// The networks of the far ends that have stopped working together.
    pub networks: Tally,
    pub addresses: Tally,
    /// Whether a far end may yet show that the line works.
    pub is_awaiting: bool,
    pub is_manager_lost: bool,
    /// Whether a manager has been reached since the targets stopped.
    pub is_manager_reached: bool,
    /// Whether there has been a response since, which a portal or a firewall may have sent.
    pub has_response: bool,
    /// Whether one of those responses was a success on a web port.
    pub has_web_success: bool,
    /// Whether a far end has answered a ping since. Some blocked lines let pings pass.
    pub has_echo: bool,
    pub is_only_web_lost: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum LineVerdict {
    #[default]
    Works,
    /// The far ends raise no doubt, but the router has yet to rule out a cut.
    AwaitsRouter,
    Wait,
    /// The line is in doubt. With evidence, it is down unless another place shows otherwise.
    Doubt(Option<PathEvidence>),
    /// The far ends and the ISP's router have all stopped responding.
    Down,
}

/// Decides whether the line works. The first row that matches applies.
///
/// | evidence | verdict |
/// |---|---|
/// | nothing public responds, and neither does the ISP's router | down |
/// | a manager is reached, and all targets are lost, in two networks | in doubt |
/// | a manager is reached | works |
/// | nothing responds at three addresses, and there is no router to ping | presumably down |
/// | three networks are lost, unless they are websites that respond and pings pass | presumably down |
/// | a website works and pings pass | works |
/// | two networks are lost, or a manager is and nothing responds | in doubt |
/// | otherwise | works |
///
/// A router that answers never clears the line. A far end that answers where no portal can does so
/// before this table is consulted, because the failures before its answer are then not counted.
pub(super) fn decide_line(evidence: &LineEvidence) -> LineVerdict {
    let by_far_ends = weigh_far_ends(evidence);
    match evidence.router {
        _ if !evidence.is_silent => by_far_ends,
        Reference::Silent if evidence.may_respond => LineVerdict::Wait,
        Reference::Silent => LineVerdict::Down,
        Reference::Awaited if by_far_ends == LineVerdict::Works => LineVerdict::AwaitsRouter,
        Reference::Awaited => LineVerdict::Wait,
        Reference::Answers | Reference::Missing => by_far_ends,
    }
}

fn weigh_far_ends(evidence: &LineEvidence) -> LineVerdict {
    let LineEvidence { networks, addresses, has_response, has_web_success, has_echo, .. } =
        *evidence;
    if evidence.is_manager_reached && has_web_success {
        return LineVerdict::Works;
    }
    let may_guess = evidence.router == Reference::Missing
        && !(has_response || has_echo || evidence.is_manager_reached);
    let is_open =
        networks.may_reach(DOUBTFUL_MIN) || (may_guess && addresses.may_reach(WIDESPREAD_MIN));
    if is_open && evidence.is_awaiting {
        return LineVerdict::Wait;
    }

    let may_be_websites = evidence.is_only_web_lost && has_response && has_echo;
    let may_presume = !(evidence.is_manager_reached || may_be_websites);
    if may_guess && addresses.lost >= WIDESPREAD_MIN {
        LineVerdict::Doubt(Some(PathEvidence::Guess))
    } else if may_presume && networks.lost >= WIDESPREAD_MIN {
        LineVerdict::Doubt(Some(PathEvidence::Networks))
    } else if has_web_success && has_echo {
        LineVerdict::Works
    } else if networks.lost >= DOUBTFUL_MIN
        || (evidence.is_manager_lost && !has_response && !evidence.is_awaiting)
    {
        LineVerdict::Doubt(None)
    } else {
        LineVerdict::Works
    }
}
