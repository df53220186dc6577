//! A simulated agent without threads or sockets. It uses the real schedule, recorder, spool,
//! manager list and sessions, which the fleet simulation advances one step at a time.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::link::sender::Sender;
use super::link::session::{self, Session};
use super::{Agent, AgentOptions, lock, spool, start};
use crate::base::error::Result;
use crate::base::sort::CompactSort;
use crate::line::path::Contact;
use crate::link::protocol::{EpochRange, Hello, Status};
use crate::model::{
    CheckKind, Epoch, Failure, FailureKind, Mono, Name, Phases, Sample, Target, micros,
};
use crate::net::resolve::Resolver;
use crate::probe::heartbeat::CheckIn;
use crate::probe::hop::{HopPing, HopReply};
use crate::probe::schedule::{Job, host_no};
use crate::sys::clock;
use crate::sys::journal::Follower;

pub use super::spool::FLUSH_DEFAULT;

/// The round-trip time of a reference ping.
const PING_TAKES: Duration = Duration::from_millis(10);

/// A running agent.
pub struct SimAgent {
    agent: Arc<Agent>,
    /// Probes in flight, with their completion times and results.
    probes: Vec<(Mono, Job, Sample)>,
    /// Finished probes whose results the agent has not recorded yet.
    unrecorded: Vec<Sample>,
    /// Reference pings in flight, with their completion times and outcomes.
    pings: Vec<(Mono, HopPing, HopReply)>,
    /// Whether the host lacks the resources to run any probe.
    pub is_exhausted: bool,
    /// Whether a successful result has a connect or round-trip time, from which the line is measured.
    pub times_connects: bool,
    /// How long the replies of routers take.
    pub router_takes: Duration,
}

/// A probe's duration and, if it fails, the reason.
pub type Finding = (Duration, Option<FailureKind>);
/// A [`Finding`], and how long connecting or a ping's round trip took if the result records that.
pub type TimedFinding = (Finding, Option<Duration>);

impl SimAgent {
    /// Starts an agent on the data in `dir`, with the given spool limit.
    pub fn start(dir: &Path, name: &Name, spool_limit: u64) -> Result<SimAgent> {
        SimAgent::start_with_flush(dir, name, spool_limit, None)
    }

    /// Like [`SimAgent::start`], with the given value of `--flush`.
    pub fn start_with_flush(
        dir: &Path,
        name: &Name,
        spool_limit: u64,
        flush: Option<Duration>,
    ) -> Result<SimAgent> {
        crate::sys::files::ensure_dir(dir)?;
        let usual = AgentOptions::built_in(name, Duration::ZERO);
        let mut spool = spool::SpoolOptions { limit: spool_limit, ..usual.spool };
        if let Some(flush) = flush {
            spool = spool::SpoolOptions { flush, send_within: Duration::ZERO, ..spool };
        }
        let options =
            AgentOptions { is_built_in: false, receives_heartbeats: true, spool, ..usual };
        let agent = start(dir, options, Resolver::default())?;
        let probes = Vec::new();
        Ok(SimAgent {
            agent,
            probes,
            unrecorded: Vec::new(),
            pings: Vec::new(),
            is_exhausted: false,
            times_connects: false,
            router_takes: PING_TAKES,
        })
    }

    /// Returns the epochs that the agent holds, with the current one last.
    pub fn ranges(&self) -> Vec<EpochRange> {
        self.agent.recorder.spool.ranges()
    }

    /// Returns the epochs as the named manager identifies them, each with its run and the sequence
    /// number preceding its first record.
    pub fn ranges_for(&self, manager: &Name) -> Vec<(EpochRange, (Epoch, u64))> {
        let runs = self.agent.recorder.spool.runs();
        lock(&self.agent.managers).ranges_for(manager, runs)
    }

    /// Returns the agent's `hello` message.
    pub fn hello(&self) -> Hello {
        self.agent.me().hello(None)
    }

    /// Returns the current run.
    pub fn epoch(&self) -> Epoch {
        self.agent.recorder.spool.epoch
    }

    /// Returns the sequence number of the last record, whether or not it has been written.
    pub fn last(&self) -> u64 {
        self.agent.recorder.spool.last()
    }

    /// Returns whether writes to the spool are failing.
    pub fn is_refused(&self) -> bool {
        self.agent.recorder.spool.disk_error().is_some()
    }

    /// Returns the content of the active configuration, if any.
    pub fn config(&self) -> Option<crate::model::ContentHash> {
        lock(&self.agent.config).revision.as_ref().map(|r| r.hash)
    }

    /// Returns the number of targets being probed.
    pub fn rows(&self) -> usize {
        self.agent.prober.load().rows
    }

    /// Returns whether each target is responding, and since which result.
    pub fn states(&self) -> Vec<(Name, bool)> {
        let recorder = &self.agent.recorder;
        let states = recorder.states(&recorder.targets(), u64::MAX).1;
        states.into_iter().map(|state| (state.target, state.ok)).collect()
    }

    /// Returns the targets with a notable result after record `mark`, and whether each is urgent.
    pub fn changed_after(&self, mark: u64) -> Vec<(Name, bool)> {
        self.agent.recorder.states(&[], mark).2
    }

    /// Passes on a job's successful check-in at the URL with this secret.
    pub fn check_in(&self, secret: &str) {
        self.agent.prober.receive_heartbeat(secret, CheckIn::Success);
    }

    /// Returns the next deadline.
    pub fn next_at(&self) -> Option<Mono> {
        let ends = self.probes.iter().map(|probe| probe.0).min();
        let due = self.agent.prober.next_at();
        let spool = self.agent.recorder.spool.due();
        let replies = self.pings.iter().map(|ping| ping.0).min();
        [ends, due, spool, replies, self.agent.prober.path_next_at()].into_iter().flatten().min()
    }

    /// Records an exchange with the manager at `ip` that is not part of a session.
    pub fn record_contact(&self, ip: IpAddr, contact: Contact) {
        self.agent.prober.record_contact(ip, contact);
    }

    /// Like [`SimAgent::step_with_pings`], on a host that has no `ping` program.
    pub fn step(&mut self, probe: impl FnMut(&Target) -> Finding) -> Vec<Sample> {
        self.step_with_pings(probe, |_| HopReply::Unusable)
    }

    /// Runs the work that is due, using `probe` to simulate each probe and `ping` for each reference
    /// ping. Returns the recorded results.
    pub fn step_with_pings(
        &mut self,
        mut probe: impl FnMut(&Target) -> Finding,
        ping: impl FnMut(&HopPing) -> HopReply,
    ) -> Vec<Sample> {
        let times_connects = self.times_connects;
        let timed_probe = |target: &Target| {
            let (takes, why) = probe(target);
            ((takes, why), (times_connects && why.is_none()).then_some(takes))
        };
        self.step_with_connect_times(timed_probe, ping)
    }

    /// Like [`SimAgent::step_with_pings`], for probes that may fail after they have connected.
    pub fn step_with_connect_times(
        &mut self,
        mut probe: impl FnMut(&Target) -> TimedFinding,
        mut ping: impl FnMut(&HopPing) -> HopReply,
    ) -> Vec<Sample> {
        let now = clock::mono();
        self.probes.compact_sort_by_key(|probe| probe.0);
        while self.probes.first().is_some_and(|probe| probe.0 <= now) {
            let (_, job, sample) = self.probes.remove(0);
            self.agent.prober.handle_result(&job, sample.clone());
            self.unrecorded.push(sample);
        }
        self.exchange_pings(&mut ping);
        let mut recorded = self.take_recorded();
        while let Some(job) = self.agent.prober.take() {
            if self.is_exhausted {
                self.agent.prober.skip_for_lack_of_resources(&job);
                continue;
            }
            let mut target = Arc::clone(&job.target);
            if job.retries != target.retries {
                Arc::make_mut(&mut Arc::make_mut(&mut target).settings).retries = job.retries;
            }
            let ((mut takes, why), connect) = probe(&target);
            if job.target.kind.is_heartbeat() {
                self.unrecorded.push(self.agent.prober.poll_heartbeat(&job));
                recorded.extend(self.take_recorded());
                continue;
            }
            let late = job.started.since(job.due);
            let mut sample = sample(&job.target.name, takes, why, late);
            if self.times_connects && target.kind == CheckKind::Ping {
                // A request is repeated after each second without a reply.
                let waited = takes - connect.unwrap_or_default();
                sample.tries = 1 + job.retries.min(waited.as_secs() as u32);
                sample.us = micros(connect.unwrap_or(takes));
                sample.phases.first_byte = connect.map(micros);
                if sample.tries > 1 {
                    takes = target.timeout;
                }
            } else {
                sample.phases.connect = connect.map(micros);
            }
            if job.target.address.literal().is_none() && !sample.is_unknown() {
                sample.addr = Some(Box::new(resolve(&job.target)));
            }
            self.probes.push((now.after(takes), job, sample));
        }
        self.write_spool();
        recorded
    }

    /// Runs the work of the spool's threads that is due.
    pub fn write_spool(&self) {
        let spool = &self.agent.recorder.spool;
        while spool.due().is_some_and(|at| at <= clock::mono()) {
            spool.turn();
        }
    }

    /// Takes the results that have become the latest of their targets. An unanswered result is only
    /// recorded once its cause is known, and a result of a removed target never is.
    fn take_recorded(&mut self) -> Vec<Sample> {
        if self.unrecorded.is_empty() {
            return Vec::new();
        }
        let names: Vec<Name> = self.unrecorded.iter().map(|sample| sample.target.clone()).collect();
        let mut recorded: Vec<Sample> = Vec::new();
        for state in self.agent.recorder.states(&names, u64::MAX).1 {
            let mut samples = self.unrecorded.iter();
            let index =
                samples.position(|sample| sample.target == state.target && sample.at == state.at);
            let Some(index) = index else { continue };
            let mut later = self.unrecorded.split_off(index);
            recorded.push(later.remove(0));
            self.unrecorded.retain(|earlier| earlier.target != state.target);
            self.unrecorded.extend(later);
        }
        recorded
    }

    /// Delivers the outcomes of reference pings, and sends those that are due.
    fn exchange_pings(&mut self, ping: &mut dyn FnMut(&HopPing) -> HopReply) {
        let now = clock::mono();
        let prober = &self.agent.prober;
        let mut is_due = prober.path_next_at().is_some_and(|at| at <= now);
        while let Some(index) = self.pings.iter().position(|ping| ping.0 <= now) {
            let (_, sent, reply) = self.pings.remove(index);
            prober.handle_ping(&sent, reply);
            is_due = true;
        }
        if !is_due {
            return;
        }
        for sent in prober.advance_path() {
            let reply = if self.is_exhausted { HopReply::NotSent } else { ping(&sent) };
            let takes = match reply {
                HopReply::Lost => sent.timeout,
                HopReply::Echo(round_trip) => round_trip.max(PING_TAKES),
                HopReply::TimeExceeded(_) => self.router_takes,
                _ => PING_TAKES,
            };
            self.pings.push((now.after(takes), sent, reply));
        }
    }

    /// Responds to a manager's `hello`, or returns the reason for rejecting it.
    pub fn accept(&self, hello: &Hello) -> Result<(Hello, SimSession), String> {
        self.accept_from(hello, None)
    }

    /// Like [`SimAgent::accept`], for a manager whose address is evidence about the path.
    pub fn accept_from(
        &self,
        hello: &Hello,
        peer: Option<IpAddr>,
    ) -> Result<(Hello, SimSession), String> {
        let ours = self.hello();
        let admitted = session::admit(&self.agent, hello, None, peer);
        let session = admitted.map_err(|refusal| refusal.text)?;
        let sender = Sender::new(Arc::clone(&session));
        let session = SimSession { session, sender, seen_generation: 0 };
        Ok((ours, session))
    }
}

/// Returns the public address that a target's host name resolves to.
fn resolve(target: &Target) -> SocketAddr {
    let [high, low, ..] = host_no(&target.address.host).to_be_bytes();
    SocketAddr::from(([198, 18, high, low], 80))
}

/// The result of a probe that starts now, `late` after its tick.
pub fn sample(target: &Name, takes: Duration, why: Option<FailureKind>, late: Duration) -> Sample {
    // A simulated probe fails locally only if its name can't be resolved.
    let operation = if why == Some(FailureKind::Local) { "resolve" } else { "connect" };
    Sample {
        target: target.clone(),
        at: clock::wall(),
        us: micros(takes),
        phases: Phases::default(),
        failure: why.map(|why| Failure { why, text: format!("{operation}: {why}") }),
        tries: 1,
        late_us: micros(late),
        network: None,
        slow_addr: None,
        other_server: None,
        addr: None,
        tls: None,
    }
}

/// The agent's side of a session.
pub struct SimSession {
    session: Arc<Session>,
    sender: Sender,
    /// The notification count when the session last had nothing to send.
    seen_generation: u64,
}

impl SimSession {
    /// Handles a line from the manager. An error ends the session.
    pub fn receive(&mut self, line: &[u8]) -> Result<(), String> {
        self.session.handle_line(line)
    }

    /// Returns the agent's current status and the lines of its current run, or `None` until the
    /// manager has reported its position in that run.
    pub fn memory(&self) -> Option<(Status, Vec<u8>)> {
        let (agent, serial) = (&self.session.agent, self.session.serial);
        lock(&self.session.shared).sent.get(&self.session.epoch())?;
        let spool = &agent.recorder.spool;
        let (last, mut lines) = (spool.last(), Vec::new());
        let mut follower = Follower::new(spool.epoch, 1);
        while follower.next <= last {
            let next = follower.next;
            spool.read(&mut follower, last, usize::MAX / 2, &mut lines).ok()?;
            Some(()).filter(|()| follower.next > next)?;
        }
        Some((agent.status(serial), lines))
    }

    /// Returns whether the agent has closed the session.
    pub fn is_over(&self) -> bool {
        self.session.has_ended()
    }

    /// Returns the next time at which the session may have output to send.
    pub fn next_at(&self) -> Mono {
        if self.session.agent.notifier.generation() == self.seen_generation {
            self.sender.wake_at()
        } else {
            clock::mono()
        }
    }

    /// Returns the next output to send, which is empty if nothing is pending.
    pub fn next_output(&mut self) -> Vec<u8> {
        let heard = self.session.agent.notifier.generation();
        let mut out = Vec::new();
        self.sender.fill(&mut out);
        if out.is_empty() {
            self.seen_generation = heard;
        }
        out
    }
}
