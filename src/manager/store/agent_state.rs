//! The manager's persistent state for each agent, in `agents/NAME.json`.
//!
//! The state holds the agent's ID, the ranges of records that the agent last reported having,
//! measurements of its clock, and the states of its targets. The manager resumes from this state
//! after a restart, and commands need it to read the histories.

use std::path::{Path, PathBuf};

use crate::base::crc32::crc32;
use crate::base::error::Result;
use crate::base::json::{Field, Member, Members, Object, object_fields, read_member};
use crate::base::sort::CompactSort;
use crate::link::protocol::EpochRange;
use crate::manager::board::SavedRows;
use crate::manager::evaluate::site::{Absence, RESTART_MAX, SiteContext, Verdict};
use crate::model::heartbeat::KnownCheckIn;
use crate::model::maintenance::Span;
use crate::model::{Epoch, Id, Name, Wall};
use crate::sys::files::{self, StateFile};
use crate::sys::log;

object_fields!(AgentState: id, saved, clock_offset_ms, announced_epochs, rows as inline,
    clock_sets as inline,
    boots, compared_up_ms, otherwise_ms, away or Vec::new(), verdicts or Vec::new(),
    check_ins or Vec::new(), evaluated_until, has_backlog or false, is_cloned or false;
    has_compared, has_earlier_offsets);

/// Maximum number of brief disconnections kept per agent. The oldest are dropped first.
const BRIEF_AWAY_MAX: usize = 100;
/// Maximum number of disconnections kept per agent, not counting brief ones. Reports use them to
/// determine when site outages began and ended.
const LONG_AWAY_MAX: usize = 500;

/// A period during which the agent was disconnected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Disconnection {
    /// When the last message from the agent arrived.
    pub heard: Wall,
    /// When the manager noticed the disconnection.
    pub from: Wall,
    /// When the agent reconnected, or `None` if it is still disconnected.
    pub until: Option<Wall>,
    /// The reason why the connection ended.
    pub text: String,
    /// Whether the agent had not connected at all since the manager started. If so, the
    /// disconnection is counted from the manager's start time, which is stored in `heard`.
    pub since_start: bool,
    /// Whether the disconnection has no known cause, and is therefore counted as an outage at the
    /// agent's location.
    pub unexplained: bool,
}

times!(Disconnection: heard, from, until; text, since_start, unexplained);

object_fields!(Disconnection: heard, from, until, text, since_start or false, unexplained or false);

impl Disconnection {
    pub fn span(&self) -> Span {
        Span { from: self.heard, until: self.until.unwrap_or(Wall::ONGOING) }
    }

    fn is_brief(&self) -> bool {
        self.until.is_some_and(|until| until.since(self.heard) < RESTART_MAX)
    }
}

/// The setting of an agent's clock while the agent wrote a range of records. It includes the host's
/// boot time according to that clock, and the clock's offset from the manager's clock. See
/// [`super::clock_correction`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ClockSetting {
    pub epoch: Epoch,
    /// The sequence number of the first record to which this clock setting applies.
    pub seq: u64,
    pub boot: String,
    /// The host's boot time according to the agent's clock, computed as wall time minus uptime.
    pub base_ms: i64,
    /// The host's uptime in milliseconds at the time of the first and the last record that this
    /// `ClockSetting` covers.
    pub up_ms: Option<(u64, u64)>,
    /// The number of milliseconds by which the agent's clock was ahead of the manager's, as
    /// measured from a keepalive. `None` if it has not been measured.
    pub ahead_ms: Option<i64>,
    /// Set by earlier releases if `ahead_ms` was inferred rather than measured.
    pub is_estimate: Option<bool>,
    /// `Some(true)` if `ahead_ms` is final, meaning that it is no longer adjusted when the
    /// manager's clock is stepped. Otherwise `None`, never `Some(false)`.
    pub is_settled: Option<bool>,
    /// Whether the `clock` record that began this setting is in the history.
    pub is_stored: bool,
}

object_fields!(ClockSetting: epoch, seq, boot, base_ms, up_ms, ahead_ms, is_estimate, is_settled;
    is_stored);

/// `is_stored` is saved in a list of its own, `stored_steps`.
impl Members for Vec<ClockSetting> {
    fn read_members(members: &[Member<'_>]) -> Result<Vec<ClockSetting>, String> {
        let mut sets: Vec<ClockSetting> = read_member(members, "clock_sets")?;
        let steps: Option<Vec<(Epoch, u64)>> = read_member(members, "stored_steps")?;
        for set in &mut sets {
            set.is_stored = steps.iter().flatten().any(|step| *step == (set.epoch, set.seq));
        }
        Ok(sets)
    }

    fn write_members(&self, o: &mut Object<'_>) {
        let steps = self.iter().filter(|set| set.is_stored).map(|set| (set.epoch, set.seq));
        o.field("clock_sets", self).field("stored_steps", &Vec::from_iter(steps));
    }
}

/// The contents of an agent's state file.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AgentState {
    /// Whether a second process keeps trying to connect as this agent.
    pub(crate) is_cloned: bool,
    /// The agent's id, as given in its first `hello` message.
    pub(crate) id: Option<Id>,
    pub(crate) saved: Wall,
    pub(crate) clock_offset_ms: Option<i64>,
    /// The ranges of records that the agent had stored as of its last report, oldest epoch first.
    pub(crate) announced_epochs: Vec<EpochRange>,
    pub(crate) rows: SavedRows,
    /// The history of how the agent's clock was set, oldest first. Each entry applies to a range of
    /// records.
    pub(crate) clock_sets: Vec<ClockSetting>,
    /// The ID of the host's latest boot, and the boot time in milliseconds on the manager's clock.
    /// Although this is a list, each update leaves only one entry in it.
    pub(crate) boots: Vec<(String, i64)>,
    /// Whether the agent's clock has been compared with the manager's since this state was loaded.
    /// The comparison happens when a keepalive arrives. This field is not saved to disk.
    pub(crate) has_compared: bool,
    /// Whether offsets from before the manager's start are not final, because its clock has continued as
    /// it was. This field is not saved to disk.
    pub(crate) has_earlier_offsets: bool,
    /// The uptime of the agent's host, in milliseconds, when its clock was last compared with the
    /// manager's. The clocks are compared at each keepalive.
    pub(crate) compared_up_ms: Option<u64>,
    /// The fallback clock offset, in milliseconds, for agent runs that have no entry in
    /// `clock_sets`.
    pub(crate) otherwise_ms: Option<i64>,
    /// The latest disconnections, oldest first.
    pub(crate) away: Vec<Disconnection>,
    /// What the manager has decided about the agent's latest doubts, oldest first.
    pub(crate) verdicts: Vec<Verdict>,
    /// The latest check-in of each heartbeat, for an agent that is restored from a backup.
    pub(crate) check_ins: Vec<KnownCheckIn>,
    /// The time up to which the agent's results had all arrived and been searched for outages.
    pub(crate) evaluated_until: Option<Wall>,
    /// Whether the history may hold later results that have not been searched yet.
    pub(crate) has_backlog: bool,
}

impl AgentState {
    /// Returns the time at which a restarted manager resumes the evaluation of the agent's results.
    pub(crate) fn resume_at(&self, now: Wall) -> Wall {
        // `Wall(0)` means that the state has never been saved.
        let saved = if self.saved == Wall(0) { now } else { self.saved.min(now) };
        self.evaluated_until.filter(|_| self.has_backlog).map_or(saved, |at| at.min(saved))
    }

    /// Returns a checksum of the state, without the parts that change with every keepalive.
    pub(crate) fn checksum_without_progress(mut self) -> u32 {
        self.saved = Wall(0);
        self.evaluated_until = None;
        self.compared_up_ms = None;
        self.clock_offset_ms = self.clock_offset_ms.map(|ms| ms / 1_000);
        self.boots.clear();
        for range in &mut self.announced_epochs {
            *range = EpochRange { first: 0, last: 0, ..*range };
        }
        for setting in &mut self.clock_sets {
            setting.up_ms = None;
        }
        crc32(self.json().as_bytes())
    }

    /// Returns how many records the agent had in its spool, according to its latest report.
    pub(crate) fn announced_count(&self) -> u64 {
        let ranges = self.announced_epochs.iter();
        ranges.map(|r| (r.last + 1).saturating_sub(r.first)).sum()
    }

    /// Records the start of a disconnection. `heard` is when the agent's last message arrived,
    /// `from` is when the disconnection was noticed, and `text` is the reason.
    ///
    /// If there are too many brief or too many long disconnections, the oldest of that kind is
    /// dropped.
    pub(crate) fn record_disconnect(&mut self, heard: Wall, from: Wall, text: &str) {
        for (is_brief, limit) in [(true, BRIEF_AWAY_MAX), (false, LONG_AWAY_MAX)] {
            let count = self.away.iter().filter(|away| away.is_brief() == is_brief).count();
            let oldest = self.away.iter().position(|away| away.is_brief() == is_brief);
            if let Some(oldest) = oldest.filter(|_| count >= limit) {
                self.away.remove(oldest);
            }
        }
        self.away.push(Disconnection {
            heard,
            from,
            until: None,
            text: text.to_string(),
            since_start: false,
            unexplained: false,
        });
    }

    /// Returns whether the agent is still disconnected, meaning that its latest disconnection has
    /// no end time.
    pub(crate) fn is_away(&self) -> bool {
        self.away.last().is_some_and(|away| away.until.is_none())
    }

    /// Returns the time of the last contact with the agent, as of the last save.
    pub(crate) fn last_contact(&self) -> Option<Wall> {
        let lost = self.away.iter().rfind(|away| !away.since_start);
        self.evaluated_until.max(lost.map(|away| away.heard))
    }

    /// Returns the periods in which the agent was disconnected, and whether it is connected at
    /// `now`. This is used to work out when the agent's site was down.
    pub(crate) fn site_context(&self, now: Wall) -> SiteContext {
        let absences = self.away.iter().map(|away| Absence {
            span: away.span(),
            follows_contact: !away.since_start,
            is_unexplained: away.unexplained,
        });
        let connected_at = if self.is_away() { None } else { Some(now) };
        let absences = absences.collect();
        let verdicts = self.verdicts.clone();
        SiteContext { absences, verdicts, connected_at, ..SiteContext::default() }
    }

    /// Marks the disconnections that overlap `span` as having no known cause. For lack of another
    /// explanation, they then count as outages of the agent's site.
    pub(crate) fn mark_unexplained(&mut self, span: Span) {
        // After a restart, the manager may have recorded the disconnection late or not at all.
        if !self.is_away() && self.away.iter().all(|away| away.span().overlap(span).is_none()) {
            self.record_disconnect(span.from, span.from, "");
            self.record_reconnect(span.until);
        }
        for away in self.away.iter_mut().filter(|away| away.span().overlap(span).is_some()) {
            away.unexplained = true;
            if away.since_start {
                away.heard = away.heard.min(span.from);
            }
        }
    }

    /// Records that the agent reconnected at `at`. Does nothing unless the agent is recorded as
    /// disconnected.
    pub(crate) fn record_reconnect(&mut self, at: Wall) {
        if let Some(away) = self.away.last_mut() {
            away.until.get_or_insert(at);
        }
    }

    /// Loads an agent's state. A missing file yields the default state.
    pub fn load(data: &Path, agent: &Name) -> Result<AgentState> {
        Ok(file(data, agent).read()?.unwrap_or_default())
    }

    /// Loads an agent's state, or returns `None` if the file is missing or damaged. A damaged file
    /// is moved aside, so only the manager that owns `data` may call this.
    pub(crate) fn load_own(data: &Path, agent: &Name) -> Result<Option<AgentState>> {
        file(data, agent).load()
    }

    pub(crate) fn save(&self, data: &Path, agent: &Name) -> Result<()> {
        file(data, agent).save(self)
    }
}

/// Returns the latest time at which any agent's state was saved.
///
/// As a side effect, this moves damaged state files aside. It does so even for agents that have
/// left the fleet, because reports still read their files.
pub(crate) fn last_saved(data: &Path) -> Result<Wall> {
    let mut last = Wall(0);
    for agent in names(data)? {
        match AgentState::load_own(data, &agent) {
            Ok(state) => last = last.max(state.unwrap_or_default().saved),
            Err(error) => log::line(error),
        }
    }
    Ok(last)
}

/// Returns the sorted names of all agents that have a state file.
pub(crate) fn names(data: &Path) -> Result<Vec<Name>> {
    let files = files::list_dir(&data.join("agents"))?;
    let names = files.iter().filter_map(|file| file.strip_suffix(".json")?.parse().ok());
    let mut names: Vec<Name> = names.collect();
    names.compact_sort();
    Ok(names)
}

fn file(data: &Path, agent: &Name) -> StateFile {
    StateFile::new(path(data, agent), "an agent's state")
}

/// Returns the path of an agent's state file.
pub(crate) fn path(data: &Path, agent: &Name) -> PathBuf {
    data.join("agents").join(format!("{agent}.json"))
}

/// Returns the directory of an agent's history, which is named after the agent's id.
pub fn history_dir(data: &Path, id: Id) -> PathBuf {
    data.join("history").join(id.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::{RowMemory, RowState};
    use crate::manager::evaluate::health::State;
    use crate::model::heartbeat::SecretHash;

    #[test]
    fn a_state_reads_back_as_written() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("agents")).unwrap();
        let name: Name = "attic".parse().unwrap();
        let full = AgentState {
            is_cloned: true,
            id: Some(Id(7)),
            saved: Wall(2),
            clock_offset_ms: Some(-2500),
            announced_epochs: vec![EpochRange { epoch: Epoch(9), first: 1, last: 20 }],
            rows: SavedRows {
                memories: vec![RowMemory { reached_at: Some(Wall(4)), ..RowMemory::default() }],
                pending_edit: None,
                states: [State::Down, State::Up, State::Slow]
                    .map(|verdict| RowState {
                        target: name.clone(),
                        verdict,
                        since: Wall(6),
                        interval_ms: None,
                    })
                    .to_vec(),
            },
            boots: vec![("b".into(), -3)],
            has_compared: false,
            has_earlier_offsets: false,
            clock_sets: vec![ClockSetting {
                epoch: Epoch(9),
                seq: 2,
                boot: "b".into(),
                base_ms: -3,
                up_ms: Some((5, 7)),
                ahead_ms: Some(-9),
                is_estimate: Some(true),
                is_settled: Some(true),
                is_stored: true,
            }],
            verdicts: vec![Verdict {
                is_shared: true,
                is_loss: true,
                ..Verdict::new(Wall(8), true)
            }],
            check_ins: vec![KnownCheckIn {
                secret_hash: SecretHash::of("a"),
                at: Wall(3),
                failed: true,
            }],
            evaluated_until: Some(Wall(1)),
            has_backlog: true,
            compared_up_ms: Some(4),
            otherwise_ms: Some(-6),
            away: vec![Disconnection {
                heard: Wall(1),
                from: Wall(2),
                until: None,
                text: "silent".into(),
                since_start: true,
                unexplained: true,
            }],
        };
        for state in [AgentState::default(), full] {
            state.save(dir.path(), &name).unwrap();
            assert_eq!(AgentState::load(dir.path(), &name).unwrap(), state);
        }
        let other: Name = "other".parse().unwrap();
        assert_eq!(AgentState::load(dir.path(), &other).unwrap(), AgentState::default());
    }

    #[test]
    fn an_unexplained_absence_is_stored_in_full_even_if_it_began_before_a_restart() {
        let span = Span { from: Wall(10), until: Wall(90) };
        let mut late = AgentState::default();
        late.record_disconnect(Wall(30), Wall(80), "");
        late.record_reconnect(span.until);
        late.away[0].since_start = true;
        for mut state in [AgentState::default(), late] {
            state.mark_unexplained(span);
            let stored: Vec<_> = state.away.iter().map(|of| (of.span(), of.unexplained)).collect();
            assert_eq!(stored, [(span, true)]);
        }
    }

    #[test]
    fn a_state_that_an_earlier_version_saved_is_read() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("agents")).unwrap();
        let name: Name = "attic".parse().unwrap();
        let text = r#"{"saved":2,"announced_epochs":[],"states":[],"boots":[["b",-3]],
            "clock_sets":[{"epoch":"0000000000000009","seq":2,"boot":"b","base_ms":-3}]}"#;
        std::fs::write(path(dir.path(), &name), text).unwrap();
        let state = AgentState::load(dir.path(), &name).unwrap();
        assert_eq!(
            (state.saved, state.boots, state.clock_sets.len()),
            (Wall(2), vec![("b".into(), -3)], 1)
        );
    }

    #[test]
    fn only_progress_leaves_the_checksum_unchanged() {
        let run = |epoch, last| vec![EpochRange { epoch: Epoch(epoch), first: 1, last }];
        let state = || AgentState { announced_epochs: run(1, 5), ..AgentState::default() };
        for (changed, is_progress) in [
            (AgentState { saved: Wall(9), evaluated_until: Some(Wall(9)), ..state() }, true),
            (AgentState { announced_epochs: run(1, 9), ..state() }, true),
            (AgentState { announced_epochs: run(2, 5), ..state() }, false),
            (AgentState { clock_sets: vec![ClockSetting::default()], ..state() }, false),
            (AgentState { has_backlog: true, ..state() }, false),
        ] {
            let is_same =
                changed.clone().checksum_without_progress() == state().checksum_without_progress();
            assert_eq!(is_same, is_progress, "{changed:?}");
        }
    }
}
