//! Finds the [far ends](super::far_ends) that have stopped together, and those that may yet turn
//! out to have.

use std::net::IpAddr;

use super::facts::WIDESPREAD_MIN;
use super::far_ends::{Answers, Candidates, FarEnd, TOGETHER, TargetEnd, is_web_port};
use super::last_time::LastTime;
use crate::base::sort::CompactSort;
use crate::model::{DOUBT_NETWORKS_MAX, Mono, network_of};

/// Far ends that have stopped together.
///
/// A far end has *stopped* with its first failure, and is *lost* once that is certain. It is
/// *awaited* while its next probe could still change the verdict.
#[derive(Default)]
pub(super) struct Stoppage<'e> {
    /// The targets and managers that have stopped, earliest first.
    pub stopped: Vec<&'e FarEnd>,
    /// When they put the line in question. Only later responses speak for the line.
    pub questioned_at: Mono,
    /// Whether a manager has been reached since the last of them stopped.
    pub is_manager_reached: bool,
    /// The web ports on which some target has succeeded since `questioned_at`.
    pub open_web_ports: Vec<u16>,

    pub lost_targets: Vec<TargetEnd<'e>>,
    /// Those whose success would be proof come first.
    pub awaited_targets: Vec<TargetEnd<'e>>,
    pub lost_managers: Vec<&'e FarEnd>,
    pub awaited_managers: Vec<&'e FarEnd>,
    /// The remote agents that were heard from shortly before the others stopped. None has sent
    /// anything since, because that would have been proof.
    pub quiet_agents: Vec<&'e FarEnd>,
}

impl<'e> Stoppage<'e> {
    /// Finds the latest stoppage among `candidates`, or `None` if the line has provably worked
    /// since. A target is lost after `failures_min` consecutive failures.
    pub fn find(candidates: &Candidates<'e>, failures_min: u32) -> Option<Stoppage<'e>> {
        let window = Window::around_latest_stop(candidates)?;
        let mut stopped: Vec<&FarEnd> =
            candidates.targets_and_managers().filter(|end| window.includes(end)).collect();
        stopped.sort_unstable_by_key(|end| end.stopped_at);
        let questioned_at = questioned_at(&stopped)?;

        let mut stoppage = Stoppage {
            stopped,
            questioned_at,
            is_manager_reached: window.is_manager_reached,
            open_web_ports: open_web_ports(&candidates.targets, questioned_at),
            ..Stoppage::default()
        };
        stoppage.classify_targets(candidates, &window, failures_min);
        if !window.is_manager_reached {
            stoppage.classify_managers(candidates, &window);
        }
        for agent in &candidates.agents {
            if questioned_at.since(agent.tried_at) <= TOGETHER {
                stoppage.quiet_agents.push(agent);
            }
        }
        Some(stoppage)
    }

    /// Lists the lost and the awaited targets. The others say nothing about this stoppage.
    fn classify_targets(
        &mut self,
        candidates: &Candidates<'e>,
        window: &Window,
        failures_min: u32,
    ) {
        for &target in candidates.targets.iter().filter(|target| target.end.has_worked) {
            let end = target.end;
            if window.includes(end) {
                // An idle address gets no further probes, so its single failure has to do.
                if end.is_idle || end.failures >= failures_min.into() {
                    self.lost_targets.push(target);
                } else {
                    self.awaited_targets.push(target);
                }
            } else if end.stopped_at.is_none()
                && !self.has_similar_success(end, &candidates.answers)
            {
                self.awaited_targets.push(target);
            }
        }
        self.awaited_targets.compact_sort_by_key(|target| is_web_port(target.end.port));
    }

    /// Returns whether a probe like that of `end` has already succeeded, so that another would add
    /// nothing. Whether a host or a portal has answered on a web port, it will do so again.
    fn has_similar_success(&self, end: &FarEnd, answers: &Answers) -> bool {
        self.open_web_ports.contains(&end.port)
            || (end.is_datagram && answers.datagram.happened_since(self.questioned_at))
    }

    /// Lists the lost and the awaited managers. One that was lost long before is neither.
    fn classify_managers(&mut self, candidates: &Candidates<'e>, window: &Window) {
        for manager in candidates.managers.iter().filter(|manager| manager.end.has_worked) {
            if !manager.is_lost() {
                self.awaited_managers.push(&manager.end);
            } else if window.includes(&manager.end) {
                self.lost_managers.push(&manager.end);
            }
        }
    }

    /// Returns when the line failed, if it is the cause. That is the first stop after which none of
    /// the stopped far ends has worked.
    pub fn began_at(&self) -> Option<Mono> {
        let last_success = self.stopped.iter().filter_map(|end| end.worked_at).max();
        let mut stops = self.stopped.iter().filter_map(|end| end.stopped_at);
        stops.find(|stop| !last_success.happened_after(*stop))
    }

    /// Counts the targets, managers and agents that are lost.
    pub fn count_lost(&self, now: Mono) -> Spread {
        let targets = self.lost_targets.iter().map(|target| target.end);
        let managers = self.lost_managers.iter().copied();
        let agents = self.quiet_agents.iter().copied().filter(|agent| agent.is_overdue(now));
        Spread::of(targets.chain(managers).chain(agents))
    }

    /// Counts the far ends that have stopped, and the managers and agents that may have. The
    /// targets that haven't been tried yet are left out.
    pub fn count_suspects(&self) -> Spread {
        let suspects = self.stopped.iter().chain(&self.awaited_managers).chain(&self.quiet_agents);
        Spread::of(suspects.copied())
    }
}

/// The period in which far ends count as having stopped together.
struct Window {
    answers: Answers,
    /// A far end may have stopped up to [`TOGETHER`] before this time, or at any later one.
    anchor: Mono,
    /// When the line last provably worked. Earlier stops have another cause.
    last_proof: Option<Mono>,
    is_manager_reached: bool,
}

impl Window {
    /// Returns the window for the far end that stopped last, or `None` if none is failing.
    fn around_latest_stop(candidates: &Candidates<'_>) -> Option<Window> {
        let answers = candidates.answers;
        let stops =
            candidates.targets_and_managers().filter_map(|end| relevant_stop(end, &answers));
        let latest_stop = stops.max()?;
        let is_manager_reached = candidates
            .managers
            .iter()
            .any(|manager| manager.reached_at().happened_since(latest_stop));
        // A manager that is still reachable proves nothing, because the line may let only it
        // through.
        let last_proof =
            if is_manager_reached { answers.proof } else { answers.proof.max(answers.manager) };
        // While nothing responds, failures belong together however slowly the probes find them.
        let anchor = latest_stop.min(answers.any.unwrap_or_default());
        Some(Window { answers, anchor, last_proof, is_manager_reached })
    }

    /// Returns whether `end` stopped within this window.
    fn includes(&self, end: &FarEnd) -> bool {
        let Some(stop) = relevant_stop(end, &self.answers) else { return false };
        !self.last_proof.happened_since(stop) && self.anchor.since(stop) <= TOGETHER
    }
}

/// Returns when `end` stopped, unless that says nothing about the line: it has never worked, or it
/// is a ping or DNS target and another one has worked since.
fn relevant_stop(end: &FarEnd, answers: &Answers) -> Option<Mono> {
    let stop = end.stopped_at?;
    let is_disproved = end.is_datagram && answers.datagram.happened_since(stop);
    (end.has_worked && !is_disproved).then_some(stop)
}

/// Returns when the `stopped` far ends, which are in order of time, had spread to
/// [`WIDESPREAD_MIN`] networks, or to their last network if they are in fewer. Returns `None` if
/// there are none.
fn questioned_at(stopped: &[&FarEnd]) -> Option<Mono> {
    let mut spread = Spread::default();
    let mut questioned_at = None;
    for end in stopped {
        let is_new_network = spread.add(end);
        if is_new_network && spread.networks() <= WIDESPREAD_MIN {
            questioned_at = end.stopped_at;
        }
    }
    questioned_at
}

/// Returns the web ports on which one of the `targets` has succeeded from `since` on.
fn open_web_ports(targets: &[TargetEnd<'_>], since: Mono) -> Vec<u16> {
    let mut ports = Vec::new();
    for TargetEnd { end, .. } in targets {
        let has_succeeded = end.stopped_at.is_none() && end.tried_at >= since;
        if has_succeeded && is_web_port(end.port) && !ports.contains(&end.port) {
            ports.push(end.port);
        }
    }
    ports
}

/// Counts the distinct networks and addresses of some far ends, as far as any rule needs them.
#[derive(Default)]
pub(super) struct Spread {
    hosts: Vec<u64>,
    networks: Vec<IpAddr>,
    addresses: Vec<IpAddr>,
}

impl Spread {
    fn of<'e>(ends: impl Iterator<Item = &'e FarEnd>) -> Spread {
        let mut spread = Spread::default();
        for end in ends {
            spread.add(end);
        }
        spread
    }

    pub fn networks(&self) -> usize {
        self.networks.len()
    }

    pub fn addresses(&self) -> usize {
        self.addresses.len()
    }

    /// Adds a far end unless its host name has been counted. Returns whether that adds a network.
    pub fn add(&mut self, end: &FarEnd) -> bool {
        if self.networks.len() >= DOUBT_NETWORKS_MAX || self.hosts.contains(&end.host) {
            return false;
        }
        let network = network_of(end.ip);
        let adds_network = !self.networks.contains(&network);
        let adds_address =
            self.addresses.len() < WIDESPREAD_MIN && !self.addresses.contains(&end.ip);
        if adds_network {
            self.networks.push(network);
        }
        if adds_network || adds_address {
            self.hosts.push(end.host);
            self.addresses.push(end.ip);
        }
        adds_network
    }
}
