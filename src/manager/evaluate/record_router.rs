//! Sorts the records of one agent by row: results, also those from summaries, and when the agent
//! began and stopped probing a target.
//!
//! Pure. Always: each row gets its results in order of time; unknown targets take no memory.

use std::collections::{HashMap, VecDeque};
use std::iter::Peekable;

use super::row::RowRecord;
use crate::base::units::Distance;
use crate::model::config::{Fleet, FleetTarget};
use crate::model::record::{Body, Record, Results};
use crate::model::stats::Spans;
use crate::model::{Mono, Name, Sample, Wall, Want};
use crate::probe::network_state::{self, Network, Silence};

/// Summaries of one row that wait for what was kept of their time.
const SUMMARIES_WAIT_MAX: usize = 16;

/// Takes what the records say of each row, with the manager's time, and the result if that is known whole.
pub type Each<'e, R> = dyn FnMut(R, Wall, RowRecord, Option<&Sample>) + 'e;

/// The number of a target's host; 0 if the target says nothing of an agent's network.
pub fn host_no(target: &FleetTarget) -> u64 {
    let says_nothing = target.want == Want::Closed || target.address.is_loopback();
    if says_nothing { 0 } else { network_state::host_no(&target.address.host) }
}

#[derive(Debug, Default)]
pub struct RowSorter {
    /// When the agent had anchors in the fleet file. Then these tell whether its uplink was down, not the agent.
    anchored: Spans,
    /// Results from summaries that were not passed on yet.
    summarised: HashMap<Name, VecDeque<Peekable<Results>>>,
    /// Agents say whether a target was silent, or their own network had failed. For results of earlier ones, that is
    /// found out here, in the same way. Until then they wait.
    silences: Network<Name, (Sample, Wall, RowRecord)>,
}

impl RowSorter {
    /// Follows what a fleet says of the agent.
    pub fn follow(&mut self, fleet: &Fleet, agent: &Name) {
        let eras = fleet.anchors_over_time(agent).into_iter().map(|(era, _)| era);
        self.anchored = Spans::new(eras.collect());
    }

    /// Takes the next record, and calls `each` for every row that it is about. `manager_time` converts the
    /// agent's times, `find` finds a row by its target's name at that time, and `host_of` its [`host_no`].
    /// Returns whether the agent has restarted: then nothing was measured until now.
    pub fn take<R: Copy>(
        &mut self,
        record: &Record,
        mut manager_time: impl FnMut(Wall) -> Wall,
        find: impl Fn(&Name, Wall) -> Option<R>,
        host_of: impl Fn(R) -> u64,
        each: &mut Each<'_, R>,
    ) -> bool {
        let at = manager_time(record.at);
        if let Body::Result(sample) = &record.body {
            // Most records are results: their row is looked up once.
            let Some(row) = find(&sample.target, at) else { return false };
            self.catch_up(&sample.target, at, &mut by_name(&find, each));
            let (said, host) = (self.said(sample, at), host_of(row));
            if !self.hold_back(sample, host, (at, said), &mut by_name(&find, each)) {
                each(row, at, said, Some(sample));
            }
            return false;
        }
        let named = &mut by_name(&find, each);
        match &record.body {
            Body::Summary { of, .. } => {
                for sums in of.iter().filter(|sums| find(&sums.target, at).is_some()) {
                    // Counted back from its end: `manager_time` may cap times at now, and no result is later.
                    let from = manager_time(sums.to).before(sums.to.since(sums.from));
                    self.hold_summarised(&sums.target, sums.results().starting(from), named);
                }
            }
            Body::Began { target, interval, resumed, .. } => {
                self.catch_up(target, at, named);
                let said = RowRecord::Began { interval: *interval, resumed: *resumed };
                named(target, at, said, None);
            }
            Body::Ended { target, .. } => {
                self.catch_up(target, at, named);
                named(target, at, RowRecord::Ended, None);
            }
            // What came before was timed by another clock.
            Body::Clock { .. } => self.catch_up_all(Wall(u64::MAX), named),
            Body::Start { .. } => {
                self.catch_up_all(at, named);
                return true;
            }
            _ => {}
        }
        false
    }

    /// Passes on what still waits, as nothing more follows.
    pub fn finish<R>(&mut self, find: impl Fn(&Name, Wall) -> Option<R>, each: &mut Each<'_, R>) {
        self.catch_up_all(Wall(u64::MAX), &mut by_name(&find, each));
    }

    /// What a result says of its row.
    fn said(&self, sample: &Sample, at: Wall) -> RowRecord {
        let is_offline = sample.network == Some(false);
        let counts = !sample.is_unknown() || is_offline && self.anchored.contains(at);
        let (answered_us, connect_us) = (sample.ok().then_some(sample.us), sample.phases.connect);
        if counts { RowRecord::Result { answered_us, connect_us } } else { RowRecord::Unknown }
    }

    /// Holds a result back if nothing answered, and the agent does not say why. Returns whether it did.
    fn hold_back(
        &mut self,
        sample: &Sample,
        host: u64,
        (at, said): (Wall, RowRecord),
        each: &mut Named<'_>,
    ) -> bool {
        let (target, distance) = (&sample.target, Distance::Private);
        let began = Mono(at.0.saturating_mul(1000));
        if sample.is_heard() && host != 0 {
            self.silences.answered(distance, began, began);
            self.silences.answers(target);
            self.end_silences(|_| true, began, each);
        }
        let is_open = sample.is_silent() && sample.network.is_none() && host != 0;
        // The results of a target stay in order.
        let waits = is_open && !self.anchored.contains(at) || self.silences.has_waiting(target);
        if waits {
            let silence = Silence { target: target.clone(), host, distance, began };
            self.silences.silent(silence, (sample.clone(), at, said));
            self.end_silences(|_| true, began, each);
        }
        waits
    }

    fn end_silences(&mut self, may_answer: fn(Distance) -> bool, now: Mono, each: &mut Named<'_>) {
        self.silences.settle(may_answer, now);
        for ((sample, at, said), worked) in self.silences.decided() {
            let said = if worked { said } else { RowRecord::Unknown };
            each(&sample.target, at, said, Some(&sample));
        }
    }

    /// Results from a summary wait until their time has come.
    fn hold_summarised(&mut self, target: &Name, results: Results, each: &mut Named<'_>) {
        let waiting = self.summarised.entry(target.clone()).or_default();
        waiting.push_back(results.peekable());
        if waiting.len() > SUMMARIES_WAIT_MAX {
            let oldest = waiting.pop_front().into_iter().flatten();
            oldest.for_each(|(at, us)| each(target, at, quick(us), None));
        }
    }

    /// Passes on the summarised results of a row from before `end`.
    fn catch_up(&mut self, target: &Name, end: Wall, each: &mut Named<'_>) {
        let Some(waiting) = self.summarised.get_mut(target) else {
            return;
        };
        while let Some(results) = waiting.front_mut() {
            match results.next_if(|(at, _)| *at < end) {
                Some((at, us)) => each(target, at, quick(us), None),
                None if results.peek().is_none() => drop(waiting.pop_front()),
                None => return,
            }
        }
        self.summarised.remove(target);
    }

    /// The same for all rows. Nothing more answers a silent target before `end`.
    fn catch_up_all(&mut self, end: Wall, each: &mut Named<'_>) {
        self.end_silences(|_| false, Mono(0), each);
        let targets: Vec<Name> = self.summarised.keys().cloned().collect();
        targets.iter().for_each(|target| self.catch_up(target, end, each));
    }
}

/// As [`Each`], by the name of the target then.
type Named<'e> = dyn FnMut(&Name, Wall, RowRecord, Option<&Sample>) + 'e;

/// What has waited finds its row only now: the target may have left the fleet meanwhile.
fn by_name<R>(
    find: &impl Fn(&Name, Wall) -> Option<R>,
    each: &mut Each<'_, R>,
) -> impl FnMut(&Name, Wall, RowRecord, Option<&Sample>) {
    move |target, at, said, sample| {
        if let Some(row) = find(target, at) {
            each(row, at, said, sample);
        }
    }
}

/// A result from a summary: none of these took a second to connect.
fn quick(us: u64) -> RowRecord {
    RowRecord::Result { answered_us: Some(us), connect_us: Some(us.min(999_999)) }
}
