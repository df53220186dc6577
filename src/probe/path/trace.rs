//! Traces the path to a destination once, when the line or a target fails.

use std::net::IpAddr;
use std::time::Duration;

use crate::model::Mono;
use crate::model::line::{HOPS_MAX, Hop};
use crate::probe::hop::{HopPing, HopReply, Purpose};

/// Minimum time between the starts of two traces.
const SPACING: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(1);
const TRIES_PER_HOP: u64 = 2;
/// The path is taken to have ended after this many hops in a row that don't reply.
const SILENT_HOPS_MAX: u64 = 4;

/// The failure that a trace explains. The line sorts first, so it is traced first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    Line,
    /// The target with this index.
    Target(usize),
}

/// A finished trace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TracedPath {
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
    pub defers_targets: bool,
}

impl Tracer {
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

    pub fn take_ping(&mut self, now: Mono) -> Option<HopPing> {
        self.next_at().filter(|due| *due <= now)?;
        if self.running.is_none() {
            self.start(now);
        }
        self.running.take_if(|running| running.path.subjects.is_empty());
        let running = self.running.as_mut()?;
        running.due = None;
        let direct = HopPing::direct(running.path.destination, Purpose::Trace, now);
        Some(HopPing { ttl: running.ttl as u8, timeout: TIMEOUT, ..direct })
    }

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
                running.ttl += u64::from(running.misses % TRIES_PER_HOP == 0);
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
        running.due = Some(now);
        self.running
            .take_if(|running| is_finished || running.ttl > HOPS_MAX)
            .map(|ended| ended.path)
    }
}
