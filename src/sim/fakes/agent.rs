//! A simulated agent without threads or sockets. It uses the real schedule, recorder, spool,
//! manager list and sessions, which the fleet simulation advances one step at a time.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::link::sender::Sender;
use super::link::session::{self, Session};
use super::{Agent, AgentOptions, lock, spool, start};
use crate::base::error::Result;
use crate::model::{Epoch, Failure, FailureKind, Mono, Name, Phases, Sample, Target, micros};
use crate::net::link::protocol::{EpochRange, Hello, Status};
use crate::net::resolve::Resolver;
use crate::probe::schedule::Job;
use crate::sys::clock;
use crate::sys::journal::Follower;

pub use super::spool::FLUSH_DEFAULT;

/// A running agent.
pub struct SimAgent {
    agent: Arc<Agent>,
    /// Probes under way, and when each ends, with what.
    probes: Vec<(Mono, Job, Sample)>,
    /// Its host lacks the resources for any probe.
    pub is_exhausted: bool,
}

/// How a probe goes: how long it takes, and why it fails, if it does.
pub type Finding = (Duration, Option<FailureKind>);

impl SimAgent {
    /// Starts an agent on what is in `dir`, with so much room for its records.
    pub fn start(dir: &Path, name: &Name, spool_limit: u64) -> Result<SimAgent> {
        crate::sys::files::ensure_dir(dir)?;
        let usual = AgentOptions::built_in(name, Duration::ZERO);
        let spool = spool::SpoolOptions { limit: spool_limit, ..usual.spool };
        let options = AgentOptions { is_built_in: false, spool, ..usual };
        let agent = start(dir, options, Resolver::default())?;
        let probes = Vec::new();
        Ok(SimAgent { agent, probes, is_exhausted: false })
    }

    /// What it holds, the current epoch last.
    pub fn ranges(&self) -> Vec<EpochRange> {
        self.agent.recorder.spool.ranges()
    }

    /// The same as the manager of this name calls it, with the number before each epoch's first.
    pub fn ranges_for(&self, manager: &Name) -> Vec<(EpochRange, u64)> {
        let runs = self.agent.recorder.spool.runs();
        lock(&self.agent.managers).ranges_for(manager, runs)
    }

    /// How it introduces itself.
    pub fn hello(&self) -> Hello {
        self.agent.me().hello(None)
    }

    /// The run that goes on.
    pub fn epoch(&self) -> Epoch {
        self.agent.recorder.spool.epoch
    }

    /// The number of its last record, written or not.
    pub fn last(&self) -> u64 {
        self.agent.recorder.spool.last()
    }

    /// Whether its disk refuses what it records.
    pub fn is_refused(&self) -> bool {
        self.agent.recorder.spool.trouble().is_some()
    }

    /// The bytes it holds on its disk.
    pub fn bytes(&self) -> u64 {
        self.agent.recorder.spool.bytes()
    }

    /// The content of the configuration in force, if there is one.
    pub fn config(&self) -> Option<crate::model::ContentHash> {
        lock(&self.agent.settings).revision.as_ref().map(|r| r.hash)
    }

    /// How many targets are probed.
    pub fn rows(&self) -> usize {
        self.agent.prober.load().rows
    }

    /// The latest state of each target: whether it answers, and since which result.
    pub fn states(&self) -> Vec<(Name, bool)> {
        let recorder = &self.agent.recorder;
        let states = recorder.states(&recorder.targets(), u64::MAX).1;
        states.into_iter().map(|state| (state.target, state.ok)).collect()
    }

    /// When something is next to be done.
    pub fn next_at(&self) -> Option<Mono> {
        let ends = self.probes.iter().map(|probe| probe.0).min();
        let due = self.agent.prober.next_at();
        let spool = self.agent.recorder.spool.due();
        [ends, due, spool].into_iter().flatten().min()
    }

    /// Does what is due; `probe` says how one goes. Returns the results that it has recorded.
    pub fn turn(&mut self, mut probe: impl FnMut(&Target) -> Finding) -> Vec<Sample> {
        let (now, mut recorded) = (clock::mono(), Vec::new());
        self.probes.sort_by_key(|probe| probe.0);
        while self.probes.first().is_some_and(|probe| probe.0 <= now) {
            let (_, job, sample) = self.probes.remove(0);
            self.agent.prober.done(&job, sample.clone());
            // Not if the target was removed meanwhile.
            let states =
                self.agent.recorder.states(std::slice::from_ref(&sample.target), u64::MAX).1;
            recorded.extend(Some(sample).filter(|s| states.iter().any(|now| now.at == s.at)));
        }
        while let Some(job) = self.agent.prober.take() {
            if self.is_exhausted {
                self.agent.prober.skip_for_lack_of_resources(&job);
                continue;
            }
            let (takes, why) = probe(&job.target);
            let late = job.started.since(job.due);
            let sample = sample(&job.target.name, takes, why, late);
            self.probes.push((now.after(takes), job, sample));
        }
        let spool = &self.agent.recorder.spool;
        while spool.due().is_some_and(|at| at <= now) {
            spool.turn();
        }
        recorded
    }

    /// Greets a manager that has said `hello`; else why it is refused.
    pub fn greet(&self, hello: &Hello) -> Result<(Hello, SimSession), String> {
        let ours = self.hello();
        let admitted = session::admit(&self.agent, hello, None, None);
        let session = admitted.map_err(|refusal| refusal.text)?;
        let sender = Sender::new(Arc::clone(&session));
        let session = SimSession { session, sender, bell: 0 };
        Ok((ours, session))
    }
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
        addr: None,
        tls: None,
    }
}

/// The agent's side of a session.
pub struct SimSession {
    session: Arc<Session>,
    sender: Sender,
    /// Rings heard when it last had nothing more to say.
    bell: u64,
}

impl SimSession {
    /// Takes a line of the manager's; else why the session is over.
    pub fn hear(&mut self, line: &[u8]) -> Result<(), String> {
        self.session.line(line)
    }

    /// What the agent would report now, and the lines of its current run; `None` until the manager
    /// has said what it has of this run.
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

    /// Whether it was ended from inside the agent.
    pub fn is_over(&self) -> bool {
        self.session.over()
    }

    /// Whether there may be something to say, or when there is.
    pub fn next_at(&self) -> Mono {
        if self.session.agent.bell.heard() == self.bell {
            self.sender.wake_at()
        } else {
            clock::mono()
        }
    }

    /// What is to be said next; nothing when all is said for now.
    pub fn say(&mut self) -> Vec<u8> {
        let heard = self.session.agent.bell.heard();
        let mut out = Vec::new();
        self.sender.fill(&mut out);
        if out.is_empty() {
            self.bell = heard;
        }
        out
    }
}
