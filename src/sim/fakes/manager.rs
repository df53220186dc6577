//! A simulated manager without threads or sockets.
//!
//! It uses the real board, evaluation, links, histories and receivers, which the fleet simulation
//! advances one step at a time. Unlike the real manager, it does not reload the last hour of
//! statistics at startup.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

pub use crate::manager::collect::link::simulated::SimLink;

use crate::base::error::{Error, Result};
use crate::fleet::{KeyRule, Selection};
use crate::link::protocol::Hello;
use crate::manager::board::rounds::{self, Rounds};
use crate::manager::board::{AlertSource, BoardView};
use crate::manager::command::{audit, export};
use crate::manager::evaluate::health::State;
use crate::manager::gate::Rule;
use crate::manager::history::report::{self, Report};
use crate::manager::history::trends::Trends;
use crate::manager::history::window::Outage;
use crate::manager::runtime::Core;
use crate::manager::shared::{FLUSH_DEFAULT, ManagerOptions, REMOTE_FLUSH_DEFAULT};
use crate::manager::silences::SilenceRequest;
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::replay;
use crate::manager::view::terminal::tables;
use crate::manager::view::{json, web};
use crate::model::alert::{Notification, Subject};
use crate::model::maintenance::Span;
use crate::model::record::{Body, Record};
use crate::model::{Epoch, Id, Mono, Name, Wall};
use crate::sim::explained;
use crate::sys::clock;
use crate::sys::files::simulated as disk;
use crate::sys::threads::Task;

const KEEP_EVERY: Duration = Duration::from_secs(2);

impl ManagerOptions {
    /// Without limits.
    pub fn of_test(data: &Path) -> ManagerOptions {
        ManagerOptions {
            data: data.to_path_buf(),
            name: "main".parse().expect("a name"),
            take_over: false,
            flush: FLUSH_DEFAULT,
            remote_flush: FLUSH_DEFAULT,
            history_limit: u64::MAX,
            key_rule: KeyRule::Required,
            listen: None,
        }
    }
}

/// A running manager.
pub struct SimManager {
    core: Arc<Core>,
    rounds: Rounds,
    judge_at: Mono,
    judge_not_before: Mono,
    keep_at: Mono,
    round: u64,
    seen_generation: u64,
    deliver_at: Mono,
    /// The time until which receivers are blocked on a slow disk.
    saved_at: Mono,
    /// Pending history fsyncs and their completion times.
    syncs: Vec<(Mono, Task)>,
}

/// The board's view of one target from one agent.
pub type RowState = (Name, Name, State);

impl SimManager {
    /// Starts a manager on the data directory `data`, with the fleet file `fleet`.
    pub fn start(
        data: &Path,
        name: &Name,
        fleet: &Path,
        take_over: bool,
        history_limit: u64,
    ) -> Result<SimManager> {
        let name = name.clone();
        let options = ManagerOptions {
            name,
            take_over,
            history_limit,
            remote_flush: REMOTE_FLUSH_DEFAULT,
            ..ManagerOptions::of_test(data)
        };
        let core = Core::assemble(options, None)?;
        core.load(fleet)?;
        let now = clock::mono();
        Ok(SimManager {
            core,
            rounds: Rounds::default(),
            judge_at: now,
            judge_not_before: now,
            keep_at: now.after(KEEP_EVERY),
            round: 0,
            seen_generation: 0,
            deliver_at: now,
            saved_at: now,
            syncs: Vec::new(),
        })
    }

    /// Applies the fleet file if it has changed.
    pub fn reload(&self) -> Result<()> {
        self.core.reload_now()
    }

    /// Returns the last stored sequence number for a run of the named agent.
    pub fn cursor(&self, agent: &Name, epoch: Epoch) -> u64 {
        let link = self.core.link_named(agent).expect("an agent of the fleet");
        let slot = self.core.history(link.state().id.unwrap_or(Id(0)));
        let history = slot.lock().expect("history");
        history.as_ref().map_or(0, |history| history.cursor(epoch))
    }

    /// Saves the manager's state about its agents and their runs.
    pub fn save(&self) -> Result<()> {
        self.core.save_runs();
        self.core.all_links().iter().try_for_each(|link| link.save_if_changed())
    }

    /// Runs every history reader on this manager's histories. Returns the size of their output in
    /// bytes.
    pub fn read_all(&self) -> usize {
        let (data, fleet, now) = (self.core.data(), self.core.fleet(), self.now());
        let mut output_bytes = 0;
        for (since, until) in [(0, 1), (0, now.0), (0, Wall::LAST.0), (now.0 - 1, now.0)] {
            let (since, until) = (Wall(since), Wall(until));
            let report = report::run(data, &fleet, since, until).unwrap();
            output_bytes += report.json().len() + report.text(usize::MAX).len();
            output_bytes += export::exported_bytes(data, Span { from: since, until });
        }
        let audit = audit::run(data).unwrap();
        assert!(audit.ok(), "{}", audit.text(&[]));
        let snapshot = self.core.board().snapshot(now);
        output_bytes +=
            json::status(&snapshot, &[], &[]).len() + tables(&snapshot, &[], &[], 80).len();
        let trends = Trends::of(&self.core);
        for path in
            ["/", "/?by=day", "/target/web", "/metrics", "/api/v1/status", "/api/v1/targets/web"]
        {
            output_bytes += web::simulated::look(&self.core, &trends, path).len();
        }
        output_bytes
    }

    /// Returns the report for all time before `until`.
    pub fn report(&self, until: Wall) -> Report {
        report::run(self.core.data(), &self.core.fleet(), Wall(0), until).expect("a report")
    }

    /// Returns the outages shown on the status pages, and the responses for the given paths.
    pub fn shown(&self, paths: &[String]) -> (Vec<Outage>, Vec<String>) {
        let trends = Trends::of(&self.core);
        let window = Span { from: Wall(0), until: self.now() };
        let outages = trends.lock_data().past.newest_outages(
            usize::MAX,
            window,
            &Default::default(),
            &|_| true,
            &|_, _| true,
        );
        (
            outages,
            paths.iter().map(|path| web::simulated::look(&self.core, &trends, path)).collect(),
        )
    }

    /// Returns the target of each stored result, under the name it had at the time.
    pub fn results(&self) -> Vec<Name> {
        let mut all = Vec::new();
        for (_, _, dir) in replay::histories(self.core.data()).expect("histories") {
            let each = |_, record: Record| match record.body {
                Body::Result(sample) if !sample.is_unknown() => all.push(sample.target),
                _ => {}
            };
            replay::replay(&dir, &Clocks::default(), Wall(0), each).expect("a history");
        }
        all
    }

    /// Executes a silence command, if possible.
    pub fn mute(&self, ask: &SilenceRequest) {
        _ = self.core.mute(ask, "");
    }

    /// Returns the secret in the URL of the heartbeat `name`, if the fleet has one.
    pub fn heartbeat_secret(&self, name: &Name) -> Option<String> {
        self.core.heartbeat_secret(name)
    }

    /// Returns the manager's `hello` message.
    pub fn hello(&self) -> Hello {
        self.core.me().hello(None)
    }

    /// Starts a session with the named agent.
    pub fn begin(&self, agent: &Name, hello: &Hello) -> Result<SimLink> {
        let link = self.core.link_named(agent);
        let link = link.ok_or_else(|| Error::new("no such agent in the fleet"))?;
        SimLink::begin(&link, hello)
    }

    /// Returns the next deadline.
    pub fn next_at(&self) -> Mono {
        let judge = if self.core.notifier.generation() == self.seen_generation {
            self.judge_at
        } else {
            self.judge_not_before
        };
        let synced = self.syncs.iter().map(|(at, _)| *at).min();
        let new = self.core.syncers.has_jobs().then_some(Mono(0));
        let next = judge.min(self.keep_at).min(self.deliver_at.max(self.saved_at));
        new.into_iter().chain(synced).fold(next, Mono::min)
    }

    /// Runs the work that is due, passing alerts to `deliver`.
    pub fn turn(&mut self, mut deliver: impl FnMut(&Notification) -> Result<(), String>) {
        let now = clock::mono();
        self.end_syncs(now);
        let heard = self.core.notifier.generation();
        if now >= self.judge_at || (heard != self.seen_generation && now >= self.judge_not_before) {
            self.seen_generation = heard;
            self.core.evaluate_once(&mut self.rounds);
            let at = self.core.now();
            // This is too slow for every round.
            if self.rounds.observed_at == at && (at.0 / 1000).is_multiple_of(13) {
                let receivers = self.core.receivers.all();
                explained::check(&BoardView { board: &self.core.board(), now: at }, &receivers);
            }
            self.judge_not_before = now.after(rounds::MIN_ROUND_INTERVAL);
            self.judge_at = now.after(
                self.rounds.time_until_next(self.core.now()).max(rounds::MIN_ROUND_INTERVAL),
            );
            self.deliver_at = now;
        }
        if now >= self.keep_at {
            self.keep_at = now.after(KEEP_EVERY);
            self.round += 1;
            self.core.run_housekeeping(self.round);
        }
        if now >= self.deliver_at.max(self.saved_at) {
            disk::took();
            let next = self.core.deliver_all(&mut deliver);
            self.saved_at = now.after(disk::took());
            self.deliver_at = next.max(now.after(rounds::MIN_ROUND_INTERVAL));
        }
    }

    /// Returns whether the receivers are blocked on a slow disk.
    pub fn is_waiting_for_disk(&self) -> bool {
        self.saved_at > clock::mono()
    }

    /// Completes the fsyncs that the background threads would have finished by now.
    pub fn end_syncs(&mut self, now: Mono) {
        if !self.core.syncers.has_jobs() && self.syncs.iter().all(|(at, _)| *at > now) {
            return;
        }
        let takes = disk::with(|disk| disk.sync_takes(self.core.data())).unwrap_or_default();
        let jobs = self.core.syncers.take_jobs().into_iter();
        self.syncs.extend(jobs.map(|job| (now.after(takes), job)));
        let (done, left) = std::mem::take(&mut self.syncs).into_iter().partition(|s| s.0 <= now);
        self.syncs = left;
        Vec::into_iter(done).for_each(|(_, job)| job());
    }

    /// Returns the current time according to the manager.
    pub fn now(&self) -> Wall {
        self.core.now()
    }

    /// Returns the notices since the previous call.
    pub fn notices(&self) -> Vec<String> {
        self.core.take_notices()
    }

    /// Returns whether the last delivery to any receiver failed.
    pub fn fails_to_notify(&self) -> bool {
        self.core.receivers.all().iter().any(|receiver| receiver.state.failing.is_some())
    }

    /// Returns the number of the last finished outage that a receiver has been or is being sent.
    pub fn last_notified_outage(&self) -> u64 {
        let receivers = self.core.receivers.all().into_iter();
        let numbers = receivers.flat_map(|r| [r.state.ended_notified, r.state.ended_in_flight]);
        numbers.flatten().max().unwrap_or(0)
    }

    /// Returns the board's view of each row.
    pub fn rows(&self) -> Vec<RowState> {
        let board = self.core.board();
        let rows = board.snapshot(self.core.now()).rows.into_iter();
        rows.map(|row| (row.target, row.agent, row.state)).collect()
    }

    /// Returns the time and duration of the agent's latest probe of each target. A heartbeat's
    /// takes no time.
    pub fn latest(&self, agent: &Name) -> Vec<(Name, Wall, u64)> {
        let rows = self.core.board().snapshot(self.core.now()).rows.into_iter();
        let rows = rows.filter(|row| row.agent == *agent);
        rows.filter_map(|row| Some((row.target, row.at?, row.us.unwrap_or(0)))).collect()
    }

    /// Returns each target's combined state across agents, and whether its recovery from
    /// repeated outages has to last.
    pub fn verdicts(&self) -> Vec<(Name, State, bool)> {
        let board = self.core.board();
        // The end of that wait is announced a moment later.
        let snapshot = board.snapshot(self.core.now().before(Duration::from_secs(2)));
        let view = BoardView { board: &board, now: snapshot.now };
        let mut verdicts = Vec::new();
        for target in snapshot.targets() {
            let verdict =
                view.verdict(&Subject::Target(target.name.clone()), &Selection::default());
            let is_damped = verdict.is_held_by(Rule::Damping);
            verdicts.push((target.name.clone(), target.state, is_damped));
        }
        verdicts
    }

    /// Returns the targets that screens call lossy, once for each of their agents.
    pub fn lossy_targets(&self) -> Vec<Name> {
        let rows = self.core.board().snapshot(self.now()).rows;
        rows.into_iter().filter(|row| row.overall.is_lossy).map(|row| row.target).collect()
    }

    /// Returns whether the alert for `subject` waits because of this `rule`.
    pub fn is_held_by(&self, subject: &Subject, rule: Rule) -> bool {
        let board = self.core.board();
        let view = BoardView { board: &board, now: self.core.now() };
        view.verdict(subject, &Selection::default()).is_held_by(rule)
    }

    /// Returns the estimate of how far the named agent's clock is ahead of the manager's, in ms.
    pub fn clock_offset_ms(&self, agent: &Name) -> Option<i64> {
        self.core.link_named(agent)?.state().clock_offset_ms
    }

    /// Describes how the named agent has not yet converged. It should be connected, have all its
    /// records fetched and, if this manager `configures` it, run the intended configuration.
    pub fn lacks_of(&self, agent: &Name, configures: bool) -> Option<String> {
        let Some(link) = self.core.link_named(agent) else {
            return Some("no link".into());
        };
        let (state, shown) = (link.state(), link.shown());
        if !shown.connected {
            return Some(format!("not connected: {}", shown.last_error));
        }
        if configures && shown.pending {
            return Some(format!("not configured: {:?}", shown.rejected));
        }
        let slot = self.core.history(state.id?);
        let history = slot.lock().expect("history");
        let history = history.as_ref()?;
        let lacking = state.announced_epochs.iter().filter_map(|range| {
            let cursor = history.cursor(range.epoch);
            (cursor < range.last).then(|| format!("{range:?} to fetch after {cursor}"))
        });
        lacking.reduce(|all, next| format!("{all}, {next}"))
    }
}

impl crate::manager::board::Board {
    /// Returns a snapshot of what was measured.
    pub fn snapshot(&self, now: Wall) -> crate::manager::board::Snapshot {
        self.snapshot_for(crate::manager::board::Perspective::Measured, now)
    }
}
