//! The inputs of the [rules](super::rules): the evidence, reduced to a few counts and answers.

/// The number of addresses or networks that must stop responding together to indicate a network
/// outage rather than a coincidence.
pub(super) const WIDESPREAD_MIN: usize = 3;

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

impl Reference {
    /// Predicts the state without waiting for further pings, from the number of consecutive
    /// `misses`.
    pub fn at_worst(self, misses: u32) -> Reference {
        match self {
            Reference::Missing => self,
            _ if misses > 0 => Reference::Silent,
            _ => Reference::Answers,
        }
    }
}

/// Counts the distinct addresses or networks that have stopped responding together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Tally {
    pub lost: usize,
    /// The number of further ones that may yet turn out to have stopped.
    pub awaited: usize,
}

impl Tally {
    pub fn may_reach(self, count: usize) -> bool {
        self.lost + self.awaited >= count
    }
}

/// What the agent has observed in its LAN since an unanswered probe started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct LanFacts {
    /// Whether any other machine has responded, including the routers.
    pub has_answer: bool,
    pub gateway: Reference,
    /// The unresponsive addresses. None count as lost unless a private target is among them.
    pub addresses: Tally,
}

/// What the [far ends](super::far_ends) of one IP family, or of both, and the ISP's router show.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct LineFacts {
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
    /// Whether a ping or DNS target has worked since, which it may while all connections are
    /// blocked.
    pub has_datagram: bool,
    pub is_only_web_lost: bool,

    pub context: Context,
}

/// What else may explain the failures of the far ends. By default, nothing does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Context {
    pub lan: LanFacts,
    /// Whether the facts cover only one IP family, while the other responds.
    pub is_one_family: bool,
    /// Whether the failures may belong to a short cut that is over, because no far end has failed
    /// since the ISP's router or the other family responded.
    pub may_be_over: bool,
    /// Whether the failures may yet turn out to be those of a single family.
    pub may_be_one_family: bool,
}
