//! Simulates an agent whose machine is rolled back to a snapshot that includes its memory.
//!
//! The simulation can't copy a program's memory, so a stand-in plays the period that the rollback
//! erases. It sends the agent's records to a manager, followed by records that the agent never
//! made.

use std::time::Duration;

use super::fleet::{Fleet, TARGETS, finding};
use crate::agent::simulated::{SimAgent, sample};
use crate::link::protocol::{Message, Status};
use crate::manager::simulated::SimLink;
use crate::model::record::{Body, Record};
use crate::model::{Epoch, FailureKind, Mono};
use crate::sys::clock;

/// Maximum number of records between the snapshot and the restore.
const FORGOTTEN_MAX: u64 = 60;
/// Maximum number of further records that were announced to the manager but not sent.
const UNSENT_MAX: u64 = 5;

impl Fleet {
    /// Rolls agent `a` back, if it has a session with manager `m`. That breaks the connection
    /// without the agent noticing, and the next one begins after `until`.
    pub(crate) fn restore_snapshot(&mut self, a: usize, m: usize, until: Mono) {
        // The agent's messages use its host's clock.
        self.agents[a].enter();
        let hello = self.agents[a].program.as_ref().map(SimAgent::hello);
        let wire = &self.wires[a][m];
        let side = wire.agent.as_ref().filter(|_| wire.manager.is_some());
        let memory = side.and_then(|side| side.session.memory());
        self.cut(a, m, until, false, true);
        self.managers[m].enter();
        let (Some(hello), Some(manager)) = (hello, &self.managers[m].program) else {
            return;
        };
        let link = manager.begin(&self.agents[a].name, &hello);
        if let (Some((status, lines)), Ok(mut link)) = (memory, link) {
            let ended = self.stand_in(a, m, &mut link, status, &lines);
            self.log_event(&format!("agent {a} is put back: {ended:?}"));
            self.managers[m].enter();
            link.end("put back");
        }
    }

    /// Runs a session that sends the manager `lines`, which are the records of the current run, and
    /// then some that the rollback erases.
    fn stand_in(
        &mut self,
        a: usize,
        m: usize,
        link: &mut SimLink,
        mut status: Status,
        lines: &[u8],
    ) -> Result<(), String> {
        let current = status.epochs.last().ok_or("no run")?;
        let epoch = current.epoch;
        status.more = true;
        self.agents[a].enter();
        let beat = Message::Beat { at: clock::wall(), status: Some(Box::new(status.clone())) };
        self.send_message(m, link, &beat)?;
        let output = link.say();
        self.truth.record_manager_output(m, output.as_bytes())?;
        let resumes = output.lines().filter_map(|line| match Message::parse(line.as_bytes()) {
            Ok(Message::Resume(cursors)) => Some(cursors),
            _ => None,
        });
        let cursor = resumes.flatten().find(|cursor| cursor.epoch == epoch);
        let mut next = cursor.ok_or("no answer")?.seq + 1;
        self.send_message(m, link, &Message::Epoch(epoch))?;
        let lines = lines.split(|byte| *byte == b'\n');
        let first = next;
        let known = lines.filter_map(|line| Record::parse(line).ok());
        for record in known.filter(|record| record.seq >= first) {
            if record.span().first != next {
                return Err("the manager has only a part of a summary".into());
            }
            next = record.seq + 1;
            self.send_record(a, m, link, epoch, &record)?;
        }
        for _ in 0..self.dice.below(FORGOTTEN_MAX) {
            let record = self.forgotten(a, next);
            next += 1;
            self.send_record(a, m, link, epoch, &record)?;
        }
        let current = status.epochs.last_mut().expect("as before");
        let last = next - 1 + self.dice.below(UNSENT_MAX);
        current.last = last;
        self.agents[a].enter();
        let beat = Message::Beat { at: clock::wall(), status: Some(Box::new(status)) };
        self.send_message(m, link, &beat)?;
        self.truth.forgets(m, epoch, last);
        link.settle().map_err(|error| error.to_string())
    }

    /// Creates a result that the rollback erases.
    fn forgotten(&mut self, a: usize, seq: u64) -> Record {
        let target = self.operator.name(self.dice.below(TARGETS as u64) as usize);
        let mut found = finding(&target, &self.truth.up, &mut self.dice);
        if clock::mono() < self.agents[a].unresponsive_until {
            // An agent without a network doesn't blame its targets.
            found = (Duration::from_secs(3), Some(FailureKind::Local));
        }
        let (takes, why) = found;
        self.agents[a].enter();
        let sample = sample(&target, takes, why, Duration::ZERO);
        self.truth.records_erased(a, sample.clone());
        Record { seq, at: sample.at, body: Body::Result(sample) }
    }

    fn send_message(
        &mut self,
        m: usize,
        link: &mut SimLink,
        message: &Message,
    ) -> Result<(), String> {
        let line = message.line();
        let line = line.trim_end().as_bytes();
        self.managers[m].enter();
        link.hear(line).map_err(|error| error.to_string())?;
        self.truth.record_manager_input(m, line);
        Ok(())
    }

    fn send_record(
        &mut self,
        a: usize,
        m: usize,
        link: &mut SimLink,
        epoch: Epoch,
        record: &Record,
    ) -> Result<(), String> {
        let mut line = String::new();
        record.write(&mut line);
        self.truth.check_agent_output(a, m, line.as_bytes(), &mut Some(epoch))?;
        self.managers[m].enter();
        link.hear(line.trim_end().as_bytes()).map_err(|error| error.to_string())
    }
}
