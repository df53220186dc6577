//! Reports what each agent has seen at an address and where the agent is, from which the place of
//! a private address is decided.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::IpAddr;

use super::Board;
use super::agents::LiveAgent;
use super::rows::LiveRow;
use crate::base::units::{AddressScope, Cidr};
use crate::fleet::{FleetTarget, Location, Outcome, Sighting};
use crate::model::{FailureKind, Name};

impl Board {
    /// Returns what `agent` has seen of `target`. `lans` are the manager's LANs, if they are known.
    pub fn sighting(&self, target: &FleetTarget, agent: &Name, lans: Option<&[Cidr]>) -> Sighting {
        let Some(live) = self.agents.get(agent) else { return Sighting::default() };
        let location = match live.origin() {
            Some(origin) if target.is_on_loopback() => Some(origin.host()),
            _ => location(live, lans),
        };
        let mut seen = Sighting { location, is_revoked: is_revoked(live), ..Sighting::default() };
        if let Some(row) = self.rows.layout().row(live.no, &target.name).map(|row| &self.rows[row])
        {
            seen.is_probing = live.is_connected() && !target.paused;
            // An agent that has not applied an edit yet still reports on the previous address.
            if live.matcher.address(&target.name) == Some(&target.address) {
                seen.outcome = latest_outcome(row);
                seen.scope = row.scope().filter(|_| seen.outcome != Outcome::Untried);
                let is_in_lan = |ip| lans.into_iter().flatten().any(|lan| lan.contains(ip));
                seen.resolves_to_lan = seen.scope == Some(AddressScope::Private)
                    && row.resolved.is_some_and(is_in_lan);
                seen.is_failing = row.failure().is_some();
                seen.is_refused = row.failure() == Some(FailureKind::Refused);
                seen.has_succeeded = row.last_success_at.is_some();
            }
        }
        seen
    }

    /// Returns a number that changes when a [`Board::sighting`] of a private address does.
    pub fn answers_digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for agent in self.agents.iter() {
            (agent.origin(), agent.is_connected(), is_revoked(agent)).hash(&mut hasher);
        }
        for index in self.rows.all() {
            let row = &self.rows[index];
            if !row.is_public() {
                (index.0, latest_outcome(row), row.scope()).hash(&mut hasher);
            }
        }
        hasher.finish()
    }

    /// Returns where `agent` is, if that is known. `lans` are the manager's LANs.
    pub fn location(&self, agent: &Name, lans: Option<&[Cidr]>) -> Option<Location> {
        location(self.agents.get(agent)?, lans)
    }

    /// Returns whether `agent` connects from the manager's host, if that is known.
    pub fn is_on_own_host(&self, agent: &Name) -> Option<bool> {
        Some(self.agents.get(agent)?.origin()?.host() == Location::Home)
    }

    /// Returns each agent that has resolved the host name of `target`, with the address it probed.
    pub fn resolved_addresses(&self, target: &Name) -> Vec<(Name, IpAddr)> {
        let mut addresses = Vec::new();
        for row in self.rows_named(target).map(|row| &self.rows[row]) {
            if row.failure() != Some(FailureKind::Dns) && row.target.address.literal().is_none() {
                addresses.extend(row.resolved.map(|ip| (row.agent.clone(), ip)));
            }
        }
        addresses
    }
}

fn location(agent: &LiveAgent, lans: Option<&[Cidr]>) -> Option<Location> {
    match agent.origin() {
        Some(origin) => Some(origin.location(lans)),
        // The link doesn't leave this process.
        None => agent.connected_link().map(|_| Location::Home),
    }
}

fn is_revoked(agent: &LiveAgent) -> bool {
    agent.link.as_ref().is_some_and(|link| link.is_revoked)
}

/// Returns the outcome of the row's latest probe. Results from before the manager started or the
/// target was last edited don't count, since they may be about another address or place.
fn latest_outcome(row: &LiveRow) -> Outcome {
    match row.last.as_ref().map(|last| Outcome::of(last.why, row.target.want)) {
        Some(Outcome::Inconclusive) => Outcome::Inconclusive,
        Some(outcome) if row.usable_at >= Some(row.started_at) => outcome,
        _ => Outcome::Untried,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::manager::board::tests::{E, MAJORITY, Play, at, name, record};
    use crate::model::record::{Body, Record};

    #[test]
    fn a_sighting_says_where_a_name_leads_and_whether_it_answers() {
        use AddressScope::{Private, Public};
        let lans = ["192.168.1.0/24", "192.0.2.0/24"].map(|lan| lan.parse().unwrap());
        for (resolved, failure, expected) in [
            ("192.168.1.9:80", None, (Outcome::Answered, Some(Private), true)),
            ("192.168.1.9:80", Some("timed out"), (Outcome::Unanswered, Some(Private), true)),
            ("192.168.2.9:80", None, (Outcome::Answered, Some(Private), false)),
            ("192.0.2.9:80", None, (Outcome::Answered, Some(Public), false)),
        ] {
            let mut play = Play::new(&["a"], &["nas"], MAJORITY);
            play.fleet.targets[0].address = "nas.example:80".parse().unwrap();
            play.show(0);
            let (agent, target) = (name("a"), &play.fleet.targets[0]);
            let body = Body::Began {
                target: name("nas"),
                address: target.address.clone(),
                interval: Duration::from_secs(10),
                resumed: false,
            };
            let mut result = record(2, 10, "nas", 1_000, failure);
            if let Body::Result(sample) = &mut result.body {
                sample.addr = Some(Box::new(resolved.parse().unwrap()));
            }
            for record in [Record { seq: 1, at: at(5), body }, result] {
                play.board.record(&agent, E, &record, |at| at, record.at);
            }

            let seen = play.board.sighting(target, &agent, Some(&lans));
            assert_eq!((seen.outcome, seen.scope, seen.resolves_to_lan), expected, "{resolved}");
            assert_eq!((seen.is_probing, seen.has_succeeded), (true, failure.is_none()));

            // The agent's results say nothing about an address that it doesn't probe yet.
            let edited =
                FleetTarget { address: "new.example:80".parse().unwrap(), ..target.clone() };
            assert_eq!(play.board.sighting(&edited, &agent, Some(&lans)).outcome, Outcome::Untried);
        }
    }

    #[test]
    fn only_a_response_of_the_device_itself_is_an_answer() {
        use crate::model::Want;
        for (why, expected) in [
            (None, Outcome::Answered),
            (Some(FailureKind::Mismatch), Outcome::Answered),
            (Some(FailureKind::Reset), Outcome::Answered),
            (Some(FailureKind::Refused), Outcome::Unanswered),
            (Some(FailureKind::Timeout), Outcome::Unanswered),
            (Some(FailureKind::Dns), Outcome::Unresolved),
            (Some(FailureKind::Local), Outcome::Inconclusive),
        ] {
            assert_eq!(Outcome::of(why, Want::default()), expected, "{why:?}");
        }
        assert_eq!(Outcome::of(None, Want::Closed), Outcome::Unanswered);
    }
}
