//! Takes the results of probes: puts them into the spool and into the table of latest states. Both
//! change under one lock, so the table always matches a record's number.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::spool::Spool;
use crate::base::units::HostPort;
use crate::model::record::Body;
use crate::model::{Failure, Mono, Name, Sample, Target, Tls, Wall, micros, millis};
use crate::net::link::protocol::{STALE_TARGETS_MAX, TargetNow, Up};
use crate::sys::clock;
use crate::sys::files;
use crate::sys::log::{self, LogLimit};
use crate::sys::threads::lock;

/// A wall clock that moves by more than this against the monotonic one has been set.
pub const CLOCK_STEP_MIN: Duration = Duration::from_millis(500);
/// This many results after a change are notable, too, as they may decide whether the target is up
/// or down.
const UNSETTLED: u8 = 8;
/// What a server says about itself inside TLS is recorded when it changes, and this often: a manager
/// that starts reads the last hour.
const TLS_AGAIN: Duration = Duration::from_secs(1800);

/// A resolver that gives no answers for so long is reported.
const UNRESOLVED_AFTER: Duration = Duration::from_secs(20);

/// Maximum number of lines per minute about targets that this agent can't check.
const UNCHECKED_LINES_MAX: usize = 3;

struct LatestResult {
    target: Arc<Target>,
    at: Wall,
    us: u64,
    since: Wall,
    /// The number of the last notable result: the first one, one that made it answer
    /// or fail, or one of the few that follow and may decide that it is up or down.
    notable: u64,
    /// `None` if it answered.
    failure: Option<Box<Failure>>,
    /// How many more results are notable after the last change.
    unsettled: u8,
    /// What it last said about itself inside TLS, and when that was recorded.
    tls: Option<(Box<Tls>, Mono)>,
}

#[derive(Default)]
struct LatestResults {
    rows: HashMap<Name, LatestResult>,
    /// The targets that can't be probed as no name server says where they are, and since when.
    unresolved: HashMap<Name, Mono>,
    /// The targets that are probed at cached addresses because lookups keep failing.
    stale: BTreeSet<Name>,
    /// Wall minus monotonic time, as last recorded, in microseconds.
    wall_offset: Option<i128>,
    unchecked_log: LogLimit,
}

pub struct Recorder {
    pub spool: Arc<Spool>,
    table: Mutex<LatestResults>,
}

impl LatestResults {
    /// Logs the first of a run of results that say nothing about their target.
    fn log_if_newly_unchecked(&mut self, sample: &Sample, now: Mono) {
        let Some(failure) = sample.failure.as_ref().filter(|_| sample.is_unknown()) else {
            return;
        };
        let previous = self.rows.get(&sample.target).and_then(|row| row.failure.as_deref());
        if previous.is_some_and(|previous| previous.why == failure.why) {
            return;
        }
        let line = format!("{}: cannot check: {}", sample.target, failure.text);
        if let Some(line) = self.unchecked_log.allow(line, UNCHECKED_LINES_MAX, now) {
            log::line(line);
        }
    }
}

impl Recorder {
    pub fn new(spool: Arc<Spool>) -> Recorder {
        Recorder { spool, table: Mutex::default() }
    }

    /// Records something that is no result.
    pub fn event(&self, at: Wall, body: &Body) {
        if let Body::Ended { target, .. } = body {
            let mut table = lock(&self.table);
            table.rows.remove(target);
            table.unresolved.remove(target);
            table.stale.remove(target);
        }
        self.spool.push(at, body);
    }

    /// Records a result. `started` is the probe's start on the monotonic clock.
    pub fn result(&self, target: &Arc<Target>, mut sample: Sample, started: Mono) {
        let mut table = lock(&self.table);
        self.watch_clock(&mut table, sample.at, started);
        if sample.is_unresolved() && target.address.literal().is_none() {
            table.unresolved.entry(target.name.clone()).or_insert(started);
        } else if !table.unresolved.is_empty() {
            table.unresolved.remove(&target.name);
        }
        table.log_if_newly_unchecked(&sample, started);
        let mut row = table.rows.get_mut(&target.name);
        let known = row.as_ref().and_then(|latest| latest.tls.as_ref());
        let is_known = |tls: &mut Box<Tls>| {
            known.is_some_and(|(same, at)| same == tls && started.since(*at) < TLS_AGAIN)
        };
        sample.tls.take_if(is_known);
        let (at, us) = (sample.at, sample.us);
        let body = Body::Result(sample);
        let seq = self.spool.push(at, &body);
        let Body::Result(sample) = body else {
            return;
        };
        let fails = sample.failure.is_some();
        let (since, notable, unsettled) = match row.as_deref() {
            None => (at, seq, if fails { UNSETTLED } else { 0 }),
            Some(latest) if latest.failure.is_some() != fails => (at, seq, UNSETTLED),
            Some(LatestResult { since, unsettled: more @ 1.., .. }) => (*since, seq, more - 1),
            Some(latest) => (latest.since, latest.notable, 0),
        };
        let known = row.as_mut().and_then(|latest| latest.tls.take());
        let tls = sample.tls.map(|tls| (tls, started)).or(known);
        let (target, failure) = (Arc::clone(target), sample.failure.map(Box::new));
        let latest = LatestResult { target, at, us, since, notable, failure, unsettled, tls };
        match row {
            Some(row) => *row = latest,
            None => drop(table.rows.insert(latest.target.name.clone(), latest)),
        }
    }

    /// Records the wall clock's offset, at start and whenever the clock was set.
    fn watch_clock(&self, table: &mut LatestResults, wall: Wall, mono: Mono) {
        let offset = i128::from(wall.0) * 1000 - i128::from(mono.0);
        let step = i128::from(micros(CLOCK_STEP_MIN));
        if table.wall_offset.is_none_or(|known| (offset - known).abs() > step) {
            table.wall_offset = Some(offset);
            let Up { boot, up_ms } = up(mono);
            let body = Body::Clock { boot, up_ms };
            self.spool.push(wall, &body);
        }
    }

    /// The same for a new run, without a result.
    pub fn clock(&self, wall: Wall, mono: Mono) {
        let mut table = lock(&self.table);
        table.wall_offset = None;
        self.watch_clock(&mut table, wall, mono);
    }

    /// All targets with results, failing ones first.
    pub fn targets(&self) -> Vec<Name> {
        let table = lock(&self.table);
        let rows = table.rows.iter();
        let mut names: Vec<_> = rows.map(|(name, row)| (row.failure.is_none(), name)).collect();
        names.sort_unstable();
        names.into_iter().map(|(_, name)| name.clone()).collect()
    }

    /// The latest record's number, the states of these targets, and the other targets with a notable
    /// result since number `mark`: true if it is not decided yet.
    pub fn states(&self, of: &[Name], mark: u64) -> (u64, Vec<TargetNow>, Vec<(Name, bool)>) {
        let table = lock(&self.table);
        let seq = self.spool.last();
        let states = of.iter().filter_map(|name| table.rows.get(name)).map(now).collect();
        let others = table.rows.iter();
        let others = others.filter(|(name, row)| row.notable > mark && !of.contains(name));
        let mut others: Vec<_> =
            others.map(|(name, row)| (name.clone(), row.unsettled > 0)).collect();
        others.sort_unstable();
        (seq, states, others)
    }

    /// Records whether the latest probe of `target` used stale addresses.
    pub fn set_stale(&self, target: &Name, is_stale: bool) {
        let mut table = lock(&self.table);
        if is_stale {
            table.stale.insert(target.clone());
        } else {
            table.stale.remove(target);
        }
    }

    /// Returns whether any target is probed at stale addresses.
    pub fn has_stale_targets(&self) -> bool {
        !lock(&self.table).stale.is_empty()
    }

    /// Returns the targets that are probed at stale addresses, as many as fit in a status.
    pub fn stale_targets(&self) -> Vec<Name> {
        lock(&self.table).stale.iter().take(STALE_TARGETS_MAX).cloned().collect()
    }

    /// Returns the number of targets whose names don't resolve. Brief failures are not counted.
    pub fn unresolved(&self, now: Mono) -> u64 {
        let table = lock(&self.table);
        let lasts = table.unresolved.values().any(|since| now.since(*since) >= UNRESOLVED_AFTER);
        let without_address = if lasts { table.unresolved.len() } else { 0 };
        (without_address + table.stale.len()) as u64
    }

    /// Whether a target with this address is probed.
    pub fn probes(&self, address: &HostPort) -> bool {
        let table = lock(&self.table);
        table.rows.values().any(|latest| latest.target.address == *address)
    }
}

/// How long this host was up at the time `at`.
pub fn up(at: Mono) -> Up {
    let since = millis(clock::mono().since(at));
    let up_ms = files::up_ms().map_or(at.0 / 1000, |now| now.saturating_sub(since));
    Up { boot: files::boot_id(), up_ms }
}

fn now(latest: &LatestResult) -> TargetNow {
    let failure = latest.failure.as_ref();
    TargetNow {
        target: latest.target.name.clone(),
        address: latest.target.address.clone(),
        ok: failure.is_none(),
        at: latest.at,
        us: latest.us,
        since: latest.since,
        failure: failure.map(|f| (f.why, f.text.clone())),
    }
}
