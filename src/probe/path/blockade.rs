//! Detects a line that is blocked rather than cut, as when a prepaid SIM runs out.
//!
//! Such a line still produces responses: a portal answers on the web ports, or a firewall refuses
//! connections. Those are therefore no *proof* that the line works. The line is blocked if hosts in
//! three networks have stopped working together, and there has been no proof since.
//!
//! An agent that restarts on a blocked line has seen no host work. It assumes that they all did,
//! until it has had time to find out whether the line is still blocked.

use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use super::decision::WIDESPREAD_MIN;
use super::peers::{CONTACT_TIMEOUT, Distinct, Peers, Standing, WITNESSES_MAX, network_of};
use crate::model::Mono;

/// The ports on which a portal may answer in place of the host.
const WEB_PORTS: [u16; 2] = [80, 443];
/// Hosts have stopped together if they did so within this time.
pub(super) const TOGETHER: Duration = Duration::from_secs(60);
/// How long a response that was already on its way may take to arrive after the line was blocked.
const IN_TRANSIT: Duration = Duration::from_secs(3);
/// How long to wait for other hosts. It takes [`CONTACT_TIMEOUT`] to miss a manager.
const PATIENCE: Duration = Duration::from_secs(20);
/// How long to wait for a reply to a ping, if only websites have stopped working.
const ECHO_PATIENCE: Duration = Duration::from_secs(6);

pub(crate) fn is_web_port(port: u16) -> bool {
    WEB_PORTS.contains(&port)
}

/// When the requests were sent that got the latest responses of each kind from public addresses.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Responses {
    pub any: Option<Mono>,
    /// A response that can't have come from a portal or firewall.
    pub proof: Option<Mono>,
    /// A reply to one of the agent's own pings. Some blocked lines let those pass, so it only
    /// counts as proof if nothing but websites has stopped working.
    pub echo: Option<Mono>,
}

/// What else is known about the line when its hosts fail.
#[derive(Debug, Clone)]
pub(super) struct Circumstances {
    pub responses: Responses,
    /// When the line's last fault ended.
    pub recovered: Mono,
    /// The latest cut that was over before it could be confirmed.
    pub brief_cut: Option<Range<Mono>>,
    /// The number of consecutive failures after which a target counts.
    pub failures_min: u32,
    /// When the agent started, if the line was blocked before and may still be.
    pub restarted_at: Option<Mono>,
}

impl Circumstances {
    /// Returns whether a target that has stopped has failed often enough, and not only in a cut.
    fn confirms(&self, standing: &Standing) -> bool {
        let is_in_cut = self.brief_cut.as_ref().is_some_and(|cut| {
            standing.stopped_at >= Some(cut.start) && standing.probed_at < cut.end
        });
        standing.failures >= self.failures_min && standing.probed_at >= self.recovered && !is_in_cut
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Blockade {
    Absent,
    /// The hosts that have not been heard from yet will decide. Probing the targets with these
    /// indexes would help.
    Possible {
        witnesses: Vec<usize>,
    },
    Certain {
        since: Mono,
    },
}

/// A host that has stopped working.
struct Stopped {
    network: IpAddr,
    at: Mono,
    is_web: bool,
    /// Whether it has failed often enough, since the line last recovered, to count.
    is_confirmed: bool,
}

/// Decides whether the line is blocked.
pub(super) fn assess(peers: &Peers, circumstances: &Circumstances, now: Mono) -> Blockade {
    let Circumstances { responses, recovered, restarted_at, .. } = *circumstances;
    let mut stopped = Vec::new();
    for (_, standing) in peers.standings() {
        let Some(at) = standing.stopped_at.map(|at| at.max(recovered)) else { continue };
        let is_disproved = responses.proof >= Some(standing.probed_at.min(at.after(IN_TRANSIT)));
        if !is_disproved && now.since(at) <= TOGETHER {
            stopped.push(Stopped {
                network: network_of(standing.ip),
                at,
                is_web: is_web_port(standing.port),
                is_confirmed: circumstances.confirms(&standing),
            });
        }
    }
    let times = stopped.iter().map(|host| host.at);
    let (Some(since), Some(latest)) = (times.clone().min(), times.max()) else {
        return Blockade::Absent;
    };

    let mut awaited_networks = Vec::new();
    let mut may_prove = restarted_at.is_some() && !peers.are_all_probed();
    for (ip, heard_at) in peers.public_contacts() {
        let Some(heard_at) = heard_at.or(restarted_at) else { continue };
        let network = network_of(ip);
        if now.since(heard_at) < CONTACT_TIMEOUT {
            awaited_networks.push(network);
            may_prove = true;
        } else if since.since(heard_at.max(recovered)) <= TOGETHER {
            stopped.push(Stopped { network, at: since, is_web: false, is_confirmed: true });
        }
    }
    let is_only_web = stopped.iter().all(|host| host.is_web);
    if is_only_web && responses.echo >= Some(since) {
        return Blockade::Absent;
    }

    let mut awaited = awaited_targets(peers, since, circumstances);
    may_prove |= awaited.iter().any(|(_, standing)| !is_web_port(standing.port));
    may_prove |= is_only_web && now.since(since) < ECHO_PATIENCE;
    awaited_networks.extend(awaited.iter().map(|(_, standing)| network_of(standing.ip)));

    let is_overdue = now.since(latest) >= PATIENCE;
    let confirmed = stopped.iter().filter(|host| host.is_confirmed).map(|host| host.network);
    // Without any response, the line may just as well be cut, which the routers can tell.
    if is_widespread(confirmed) && (is_overdue || !may_prove) && responses.any >= Some(since) {
        return Blockade::Certain { since };
    }
    let candidates = stopped.iter().map(|host| host.network).chain(awaited_networks);
    if is_overdue || (!is_widespread(candidates) && restarted_at.is_none()) {
        return Blockade::Absent;
    }
    // Prefer the targets that can prove that the line works, and then those in other networks.
    awaited.sort_by_cached_key(|(_, standing)| {
        let network = network_of(standing.ip);
        (is_web_port(standing.port), stopped.iter().any(|host| host.network == network))
    });
    let witnesses = awaited.iter().take(WITNESSES_MAX).map(|(index, _)| *index).collect();
    Blockade::Possible { witnesses }
}

/// Returns the targets that may yet turn out to have stopped working, or to work.
fn awaited_targets(
    peers: &Peers,
    since: Mono,
    circumstances: &Circumstances,
) -> Vec<(usize, Standing)> {
    // Whether a host or a portal has answered on a web port, the next probe of it will succeed too.
    let is_open = WEB_PORTS.map(|port| {
        peers.standings().any(|(_, standing)| {
            standing.port == port && standing.stopped_at.is_none() && standing.probed_at >= since
        })
    });
    let awaited = peers.standings().filter(|(_, standing)| {
        if standing.stopped_at.is_some() {
            return !circumstances.confirms(standing);
        }
        let web_index = WEB_PORTS.iter().position(|port| *port == standing.port);
        standing.probed_at < since && web_index.is_none_or(|index| !is_open[index])
    });
    awaited.collect()
}

fn is_widespread(networks: impl Iterator<Item = IpAddr>) -> bool {
    let mut distinct = Distinct::default();
    networks.for_each(|network| distinct.insert(network));
    distinct.0.len() >= WIDESPREAD_MIN
}
