//! Traces the path to a destination once, when the line or a target fails.

use std::net::IpAddr;
use std::time::Duration;

use super::evidence::NetworkEvidence;
use super::state::{LINE, State};
use crate::base::units::AddressScope;
use crate::model::Mono;
use crate::model::line::{HOPS_MAX, Hop};
use crate::probe::hop::{HopPing, HopReply, Purpose};

/// Minimum time between the starts of two traces.
const SPACING: Duration = Duration::from_mins(1);
const TIMEOUT: Duration = Duration::from_secs(1);
const TRIES_PER_HOP: u64 = 2;
/// The path is taken to have ended after this many hops in a row that don't reply.
const SILENT_HOPS_MAX: u64 = 4;
/// How long a target behind the line, such as one in a VPN, gets to return before it is traced.
const RETURNS_WITHIN: Duration = Duration::from_mins(1);

/// The failure that a trace explains. The line sorts first, so it is traced first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    Line,
    /// The target with this index.
    Target(usize),
}

/// A finished trace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TracedPath {
    /// The failures that were waiting for a trace to this destination.
    pub subjects: Vec<Subject>,
    pub destination: IpAddr,
    pub hops: Vec<Hop>,
}

#[derive(Debug)]
struct Running {
    path: TracedPath,
    ttl: u64,
    /// The number of unanswered pings since the last reply.
    misses: u64,
    /// When the next ping is due, or `None` while one is in flight.
    due: Option<Mono>,
}

#[derive(Debug, Default)]
pub(super) struct Tracer {
    /// The failures that have not been traced yet, with their destinations, sorted by subject.
    waiting: Vec<(Subject, IpAddr)>,
    running: Option<Running>,
    next_start: Mono,
    /// Whether only the line may be traced for now.
    defers_targets: bool,
    is_unusable: bool,
}

/// Returns whether the traces of targets have to wait. They may have failed because of the line,
/// whose own trace should not queue behind theirs.
pub(super) fn has_line_priority(state: &State, evidence: &NetworkEvidence, now: Mono) -> bool {
    let is_recovering = state[LINE].recovered_at.is_some_and(|at| now.since(at) < RETURNS_WITHIN);
    is_recovering
        || state.is_cut_off(AddressScope::Public)
        || evidence.main_routers().is_missing_outer()
}

impl Tracer {
    pub fn defer_targets(&mut self, defers_targets: bool) {
        self.defers_targets = defers_targets;
    }

    /// Returns whether this host's `ping` has turned out to be missing, or not to report routers.
    pub fn is_unusable(&self) -> bool {
        self.is_unusable
    }

    /// Records that `ping` has reported a router.
    pub fn mark_usable(&mut self) {
        self.is_unusable = false;
    }

    /// Requests a trace for a fault or degradation of the line, preferably along the route of the
    /// router pings.
    pub fn request_line(&mut self, evidence: &NetworkEvidence) {
        let destination =
            evidence.main_routers().destination.or_else(|| evidence.pingable_peers().next());
        if let Some(destination) = destination {
            self.request(Subject::Line, destination);
        }
    }

    /// Requests a trace for a target that has stopped responding, unless it is in the LAN.
    pub fn request_target(&mut self, target: usize, evidence: &NetworkEvidence) {
        let Some(address) = evidence.peers().target(target).and_then(|peer| peer.address) else {
            return;
        };
        if evidence.surroundings().may_trace(address) {
            self.request(Subject::Target(target), address.ip);
        }
    }

    /// Returns a finished trace if it is worth recording. The line is removed from its subjects if
    /// the hops would mislead, and may then be traced again.
    pub fn conclude(
        &mut self,
        mut path: TracedPath,
        state: &State,
        evidence: &NetworkEvidence,
        is_degraded: bool,
    ) -> Option<TracedPath> {
        if let Some(line) = path.subjects.iter().position(|subject| *subject == Subject::Line) {
            let is_complete = path.hops.last().is_some_and(|hop| hop.address == path.destination);
            let may_be_cut =
                state[LINE].phase.fault().is_none() && evidence.main_routers().is_missing_outer();
            if is_complete && !is_degraded {
                // A trace that gets through was made after the outage, or over the backup line.
                path.subjects.remove(line);
            } else if !is_complete && is_degraded && may_be_cut {
                // A lossy line was cut during its trace, and the hops would be taken for those of
                // the cut.
                path.subjects.remove(line);
                self.request_line(evidence);
            }
        }
        if path.hops.is_empty() || path.subjects.is_empty() { None } else { Some(path) }
    }

    /// Queues a trace for `subject`, or changes the destination of the one that is waiting.
    pub fn request(&mut self, subject: Subject, destination: IpAddr) {
        match self.position(subject) {
            Ok(index) => self.waiting[index].1 = destination,
            Err(index) => self.waiting.insert(index, (subject, destination)),
        }
    }

    fn position(&self, subject: Subject) -> Result<usize, usize> {
        self.waiting.binary_search_by_key(&subject, |(waiting, _)| *waiting)
    }

    /// Withdraws a request, because the failure is over. Returns the hops so far if its trace has
    /// already found where the replies stop.
    pub fn cancel(&mut self, subject: Subject) -> Option<TracedPath> {
        if let Ok(index) = self.position(subject) {
            self.waiting.remove(index);
        }
        let running = self.running.as_mut()?;
        let index = running.path.subjects.iter().position(|other| *other == subject)?;
        running.path.subjects.remove(index);
        (running.misses >= TRIES_PER_HOP)
            .then(|| TracedPath { subjects: vec![subject], ..running.path.clone() })
    }

    /// Returns when the next ping is due.
    pub fn next_at(&self) -> Option<Mono> {
        if let Some(running) = &self.running {
            return running.due;
        }
        let (first, _) = *self.waiting.first()?;
        (first == Subject::Line || !self.defers_targets).then_some(self.next_start)
    }

    /// Returns the ping that is due, which may be the first of a new trace.
    pub fn take_ping(&mut self, now: Mono) -> Option<HopPing> {
        if now < self.next_at()? {
            return None;
        }
        if self.running.is_none() {
            self.start(now);
        }
        let running = self.running.as_mut()?;
        if running.path.subjects.is_empty() {
            // All the failures that this trace was for are over.
            self.running = None;
            return None;
        }
        running.due = None;
        Some(HopPing {
            destination: running.path.destination,
            ttl: running.ttl as u8,
            timeout: TIMEOUT,
            sent: now,
            purpose: Purpose::Trace,
        })
    }

    /// Starts the first waiting trace, which also serves all others to the same destination.
    fn start(&mut self, now: Mono) {
        let Some(&(_, destination)) = self.waiting.first() else { return };
        let same = self.waiting.iter().filter(|(_, other)| *other == destination);
        let subjects = same.map(|(subject, _)| *subject).collect();
        self.waiting.retain(|(_, other)| *other != destination);
        let path = TracedPath { subjects, destination, hops: Vec::new() };
        self.running = Some(Running { path, ttl: 1, misses: 0, due: None });
        self.next_start = now.after(SPACING);
    }

    /// Records the outcome of the ping in flight, and returns the path if the trace is finished.
    /// `provider` is the ISP's first router, if it is known.
    pub fn record(
        &mut self,
        reply: HopReply,
        provider: Option<IpAddr>,
        now: Mono,
    ) -> Option<TracedPath> {
        self.is_unusable = reply == HopReply::Unusable;
        let running = self.running.as_mut()?;
        let TracedPath { destination, hops, .. } = &mut running.path;
        let hop = running.ttl;
        let is_finished = match reply {
            HopReply::TimeExceeded(address) => {
                hops.push(Hop { hop, address });
                running.misses = 0;
                running.ttl += 1;
                false
            }
            HopReply::Unreachable(address) => {
                // This reply doesn't show the router's distance. It usually comes from an earlier
                // hop, which may use another of its addresses.
                let is_known = hop == 1 || provider == Some(address);
                if is_known && hops.iter().all(|earlier| earlier.address != address) {
                    hops.push(Hop { hop, address });
                }
                true
            }
            HopReply::Echo(_) | HopReply::Refused => {
                hops.push(Hop { hop, address: *destination });
                true
            }
            HopReply::Lost => {
                running.misses += 1;
                if running.misses % TRIES_PER_HOP == 0 {
                    running.ttl += 1;
                }
                running.misses == TRIES_PER_HOP * SILENT_HOPS_MAX
            }
            // Drop the trace, because its hops so far would show a wrong end of the path.
            HopReply::NotSent => {
                self.running = None;
                return None;
            }
            HopReply::Unusable => {
                hops.clear();
                true
            }
        };
        if is_finished || running.ttl > HOPS_MAX {
            return self.running.take().map(|ended| ended.path);
        }
        running.due = Some(now);
        None
    }
}
