//! The state of an agent's own path to the internet: whether its LAN or its connection to the ISP
//! is down.
//!
//! The agent writes a [`PathState`] into a record whenever the state changes, and includes the
//! current state in every keepalive. At startup, it assumes that the LAN and the ISP connection are
//! both up.

use super::Wall;
use crate::base::json::object_fields;
use crate::base::keyword::words;

words! {
    /// The evidence from which an agent concluded that its LAN or its internet connection is down.
    pub enum PathEvidence {
        /// The gateway does not respond. This indicates a LAN fault if no other host on the LAN
        /// responds either, and a fault of the internet connection otherwise.
        Gateway = "gateway",
        /// The ISP's first router does not respond, and neither does any public address.
        Provider = "provider",
        /// The ISP's first router responds, but hosts in three different public networks do not.
        Networks = "networks",
        /// Three addresses stopped responding at the same time, which suggests that the agent's own
        /// network is at fault. The agent can't confirm this, because it has no gateway or ISP
        /// router to ping.
        Guess = "guess",
    }
}

/// An ongoing failure of the agent's LAN or internet connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PathFault {
    /// When the first unanswered probe or ping started, by the agent's clock.
    pub since: Wall,
    pub evidence: PathEvidence,
}

object_fields!(PathFault: since, evidence);

/// The state of an agent's LAN and of its internet connection (`line`). The two fail and recover
/// independently, so both can be down at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PathState {
    pub lan: Option<PathFault>,
    pub line: Option<PathFault>,
    /// Whether the agent has neither a gateway nor an ISP router to ping. If its targets stop
    /// responding, it can then only guess whether its own network is at fault.
    pub guessing: bool,
    /// Whether this record retracts the agent's earlier guess that its internet connection was
    /// down. The agent retracts a guess when a manager has evidence that the connection works.
    pub overruled: bool,
}

object_fields!(PathState: lan, line, guessing or false, overruled or false);
