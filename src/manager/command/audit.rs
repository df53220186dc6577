//! `tcpmon-manager audit`: checks the histories for missing records, and the archive for damage.
//!
//! The audit reads every stored line, and works without agents or a running manager. It relies on
//! this invariant for the sequence numbers of each run of an agent:
//!
//! ```text
//! stored + summarised + dropped + missing = last − first + 1
//! ```
//!
//! A dropped record has been replaced by a gap record that gives the reason, while a missing record
//! is unexplained. To detect the loss of whole files, the segments are compared with the saved list
//! of [`Runs`].

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crate::base::error::Result;
use crate::base::hint;
use crate::base::json::{Object, document};
use crate::base::sort::CompactSort;
use crate::base::text::table::table;
use crate::base::units::format_count;
use crate::config::PATTERNS_MAX;
use crate::link::protocol::EpochRange;
use crate::manager::command::args::{self, DATA, JSON};
use crate::manager::history::archiver::{DamagedDay, damaged_days, loss_marker};
use crate::manager::store::agent_state::{self, AgentState};
use crate::manager::store::replay;
use crate::manager::store::run_log::{self, KnownRun, Mark, Runs};
use crate::model::{Epoch, Id, Name};
use crate::sys::cli::{Args, EarlyExit, Program};
use crate::sys::files;
use crate::sys::journal::{
    DamagedLines, Item, SegmentName, Totals, Walked, gap_of, read_header, walk,
};

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager audit",
    about: "Checks the history for missing records.",
    usage: &["tcpmon-manager audit [PATTERN...] [--data DIR] [--json]"],
    opts: &[DATA, JSON],
    more: "\
Agents number their records, so that a loss can be detected. The columns count:
  STORED      records in the history, or deleted to stay within its limit
  SUMMARISED  records replaced by a summary
  DROPPED     records replaced by a gap record, which gives the reason
  MISSING     records that were stored, but are now lost or damaged
  TO FETCH    records that only the agent has so far
Damaged and missing days of the archive are listed. The exit code is 1 if any
record is missing or stored twice, or if such a day can't be rebuilt.
A PATTERN, as in silence, selects the agents that probe the matching targets.",
    positionals_max: PATTERNS_MAX,
};

/// The result of auditing a data directory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Audit {
    /// The agents, sorted by name. If several machines have used the same name, the latest comes
    /// last.
    pub agents: Vec<AgentAudit>,
    pub damage: Vec<DamagedLines>,
    /// The paths of run logs that are missing or damaged. A run log lists an agent's runs and the
    /// last record of each. Without it, the audit can't detect lost history files.
    pub unlisted: Vec<PathBuf>,
}

/// The result of auditing one agent's history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentAudit {
    pub name: Name,
    pub id: Id,
    /// The results for each run of the agent process, oldest first.
    pub epochs: Vec<EpochAudit>,
}

/// The record counts for one epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochAudit {
    pub epoch: Epoch,
    /// The highest sequence number received, or 0 if nothing has been fetched yet.
    pub last: u64,
    pub totals: Totals,
    pub missing: u64,
    /// The number of records that are stored more than once.
    pub duplicate: u64,
    /// The number of records after `last` that exist on the agent but haven't been fetched yet.
    pub to_fetch: u64,
    /// The number of records that were stored, and later deleted by the retention policy.
    pub retired: u64,
}

/// Audits the stored records of every agent in the data directory.
pub fn run(data: &Path) -> Result<Audit> {
    // Load the agents' state files before scanning their histories. Otherwise, a record that
    // arrives between the two steps would be wrongly reported as not yet fetched.
    let mut states = Vec::new();
    for name in agent_state::names(data)? {
        let state = AgentState::load(data, &name)?;
        states.push((name, state));
    }

    let mut audit = Audit::default();
    for (name, id, _) in replay::histories(data)? {
        let state = states.iter().find(|(_, state)| state.id == Some(id));
        let announced = state.map_or(&[][..], |(_, state)| &state.announced_epochs);
        audit.add(data, name, id, announced)?;
    }
    // Include known agents that have no history directory.
    for (name, state) in states {
        let Some(id) = state.id else { continue };
        if audit.agents.iter().all(|agent| agent.id != id) {
            audit.add(data, name, id, &state.announced_epochs)?;
        }
    }
    audit.agents.compact_sort_by(|a, b| a.name.cmp(&b.name));
    Ok(audit)
}

/// Scans every epoch in a history directory. Starts over if the retention policy deletes a file
/// during the scan.
fn scan_history(dir: &Path) -> Result<Vec<EpochScan>> {
    loop {
        let read = |segments: &Vec<SegmentName>| EpochScan::read(dir, segments);
        let scans = replay::epochs(dir)?.iter().map(read).collect::<Result<Vec<_>>>()?;
        if scans.iter().all(|scan| !scan.walked.vanished) {
            return Ok(scans);
        }
    }
}

/// A summary of the history files of one epoch.
#[derive(Debug, Default)]
struct EpochScan {
    epoch: Epoch,
    order: u64,
    /// The sequence number just before the first record in the oldest file.
    before: u64,
    /// The record counts in the header of the oldest remaining file of this agent run. They cover
    /// all of the run's records before that file. `None` if the header can't be read.
    base: Option<Totals>,
    totals: Totals,
    missing: u64,
    walked: Walked,
}

impl EpochScan {
    /// Returns a scan that has found no records yet. The first record is expected to have sequence
    /// number `before + 1`.
    fn empty(epoch: Epoch, order: u64, before: u64) -> EpochScan {
        let walked = Walked { next: before + 1, ..Walked::default() };
        EpochScan { epoch, order, before, walked, ..EpochScan::default() }
    }

    fn read(dir: &Path, segments: &[SegmentName]) -> Result<EpochScan> {
        let oldest = &segments[0];
        let mut scan = EpochScan::empty(oldest.epoch, oldest.order, oldest.first - 1);
        scan.base = read_header(&dir.join(&oldest.name)).ok().map(|base| base.totals);
        scan.walked = walk(dir, segments, |item| match item {
            Item::Line(span, line) => scan.totals.add(span, gap_of(span, line)),
            Item::Hole(span) => scan.missing += span.count(),
            Item::End => {}
        })?;
        Ok(scan)
    }

    /// Audits the stored records of one epoch.
    ///
    /// The records are checked against the epoch's entry in the run log (`run`) and the last
    /// sequence number that the agent has reported (`announced_last`). `is_run_log_intact` is
    /// `false` if the run log is missing or damaged.
    fn compare(&self, run: &KnownRun, is_run_log_intact: bool, announced_last: u64) -> EpochAudit {
        // If the file that lists the agent's runs is missing, assume that any records before the
        // oldest segment file were deleted by the retention policy rather than lost.
        let deleted = match self.base {
            Some(totals) if !is_run_log_intact || self.before < run.deleted.last => {
                Mark { last: self.before, totals }
            }
            _ => run.deleted,
        };
        let mut totals = deleted.totals;
        totals += self.totals;

        let last_read = self.walked.next - 1;
        // Count records as missing if the manager acknowledged them but no longer has them on disk.
        // The agent may have deleted its copies, so it can't be expected to resend them.
        let last = last_read.max(run.end.last);
        let missing_at_start = self.before.saturating_sub(deleted.last);
        let missing_at_end = last - last_read;
        EpochAudit {
            epoch: self.epoch,
            last,
            totals,
            missing: missing_at_start + self.missing + missing_at_end,
            duplicate: self.walked.repeated,
            to_fetch: announced_last.saturating_sub(last),
            retired: deleted.totals.stored,
        }
    }
}

/// A column of the audit's output: its JSON key, and a function that returns the column's value for
/// one epoch.
type Count = (&'static str, fn(&EpochAudit) -> u64);
const COUNTS: [Count; 7] = [
    ("runs", |_| 1),
    ("stored", |epoch| epoch.totals.stored),
    ("summarised", |epoch| epoch.totals.summarised),
    ("dropped", |epoch| epoch.totals.dropped),
    ("missing", |epoch| epoch.missing),
    ("duplicate", |epoch| epoch.duplicate),
    ("to_fetch", |epoch| epoch.to_fetch),
];

impl AgentAudit {
    /// Returns the total of each counter in [`COUNTS`] over all of the agent's runs.
    fn counts(&self) -> [u64; 7] {
        COUNTS.map(|(_, count)| self.epochs.iter().map(count).fold(0, u64::saturating_add))
    }
}

impl Audit {
    /// Audits one agent, and adds the result.
    ///
    /// The agent's history files are compared with the saved list of its runs, and with the ranges
    /// of records that it last reported having (`announced`).
    fn add(&mut self, data: &Path, name: Name, id: Id, announced: &[EpochRange]) -> Result<()> {
        // Read the list of agent runs both before and after the scan. A running manager may append
        // or delete records during the scan, and those must not be reported as lost. The first read
        // shows where each run ends, and the second shows which records were deleted.
        let run_log_path = run_log::path(data, id);
        let (runs_before, is_run_log_intact) = Runs::read(&run_log_path)?;
        let mut scans = scan_history(&agent_state::history_dir(data, id))?;
        let (runs_after, _) = Runs::read(&run_log_path)?;
        if !is_run_log_intact && !scans.is_empty() {
            self.unlisted.push(run_log_path);
        }

        // Add an empty scan for each epoch that should have files but has none, so that its records
        // are reported as missing. Skip epochs that were deliberately deleted while the scan was
        // running.
        let mut seen: HashSet<Epoch> = scans.iter().map(|scan| scan.epoch).collect();
        let listed =
            runs_before.oldest_first().into_iter().filter(|run| runs_after.contains(run.run));
        let listed = listed.map(|run| (run.run, run.order));
        // An epoch that only the agent knows about gets the order `u64::MAX`, so that it sorts
        // last.
        for (epoch, order) in listed.chain(announced.iter().map(|range| (range.epoch, u64::MAX))) {
            if seen.insert(epoch) {
                scans.push(EpochScan::empty(epoch, order, runs_after.get(epoch).deleted.last));
            }
        }
        scans.compact_sort_by_key(|scan| scan.order);

        let mut epochs = Vec::new();
        for scan in scans {
            let deleted = runs_after.get(scan.epoch).deleted;
            let run = KnownRun { deleted, ..runs_before.get(scan.epoch) };
            let range = announced.iter().find(|range| range.epoch == scan.epoch);
            epochs.push(scan.compare(&run, is_run_log_intact, range.map_or(0, |range| range.last)));
            self.damage.extend(scan.walked.damage);
        }
        self.agents.push(AgentAudit { name, id, epochs });
        Ok(())
    }

    /// Returns whether no record is missing or duplicated.
    pub fn ok(&self) -> bool {
        self.epochs().all(|epoch| epoch.missing == 0 && epoch.duplicate == 0)
    }

    fn is_ok_with(&self, days: &[DamagedDay]) -> bool {
        self.ok() && days.iter().all(|day| day.can_rebuild)
    }

    fn epochs(&self) -> impl Iterator<Item = &EpochAudit> {
        self.agents.iter().flat_map(|agent| &agent.epochs)
    }

    /// Formats the audit as a JSON document with a trailing newline.
    fn json(&self, days: &[DamagedDay]) -> String {
        let unlisted: Vec<String> =
            self.unlisted.iter().map(|path| path.display().to_string()).collect();
        document(|o| {
            o.objects("agents", &self.agents, write_agent)
                .objects("damage", &self.damage, |o, damage| {
                    o.str("file", &damage.path.display().to_string()).u64("lines", damage.lines);
                })
                .field("unlisted", &unlisted);
            if !days.is_empty() {
                o.objects("damaged_days", days, write_damaged_day);
            }
            o.field("ok", &self.is_ok_with(days));
        })
    }

    /// Formats the audit as a table of agents, followed by any damaged files and the verdict.
    pub fn text(&self, days: &[DamagedDay]) -> String {
        if self.agents.is_empty() && days.is_empty() {
            return "no records yet\n".to_string();
        }
        let titles = COUNTS.map(|(name, _)| name.to_uppercase().replace('_', " "));
        let titles = table_row("AGENT".into(), "ID".into(), titles);
        let mut rows = Vec::new();
        for agent in &self.agents {
            let counts = agent.counts().map(format_count);
            rows.push(table_row(agent.name.to_string(), agent.id.to_string(), counts));
        }
        let mut out = table(titles.each_ref().map(String::as_str), &rows) + "\n";

        for DamagedLines { path, lines } in &self.damage {
            out += &format!("{}: damaged lines: {lines}\n", path.display());
        }
        for path in &self.unlisted {
            out +=
                &format!("{}: missing or damaged, so lost runs may go unnoticed\n", path.display());
        }

        for agent in &self.agents {
            if agent.epochs.iter().any(|epoch| epoch.retired > 0) {
                out += &format!(
                    "{}: the oldest of these records were deleted to free space\n",
                    agent.name
                );
            }
            let dropped = agent.epochs.iter().map(|epoch| epoch.totals.dropped);
            let dropped = dropped.fold(0, u64::saturating_add);
            if dropped > 0 {
                let records = if dropped == 1 { "record was" } else { "records were" };
                out += &format!(
                    "{}: {} {records} dropped, so reports may lack results\n",
                    agent.name,
                    format_count(dropped)
                );
            }
        }

        for DamagedDay { agent, date, path, can_rebuild } in days {
            let remedy = if *can_rebuild {
                "a running manager rebuilds it from the records within an hour".to_string()
            } else {
                format!(
                    "its records are gone, so restore {} from a backup, or accept the loss with: touch {}",
                    path.display(),
                    hint::quote(&loss_marker(path).to_string_lossy())
                )
            };
            out += &format!("{agent}: the archived day {date} is damaged or missing; {remedy}\n");
        }
        if self.ok() && !self.is_ok_with(days) {
            return out + "NOT OK: the archive is damaged\n";
        }

        let verdict = if self.ok() { "ok: no" } else { "NOT OK:" };
        let is_behind = self.epochs().any(|epoch| epoch.to_fetch > 0);
        let backlog = if is_behind { "; some have not been fetched yet" } else { "" };
        format!("{out}{verdict} records are missing or stored twice{backlog}\n")
    }
}

fn write_agent(object: &mut Object<'_>, agent: &AgentAudit) {
    object.field("name", &agent.name).field("id", &agent.id);
    for ((key, _), count) in COUNTS.iter().zip(agent.counts()) {
        object.u64(key, count);
    }
}

fn write_damaged_day(object: &mut Object<'_>, day: &DamagedDay) {
    object
        .field("agent", &day.agent)
        .str("day", &day.date)
        .str("file", &day.path.display().to_string())
        .field("can_rebuild", &day.can_rebuild);
}

fn table_row(name: String, id: String, counts: [String; 7]) -> [String; 9] {
    let mut cells = [name, id].into_iter().chain(counts);
    std::array::from_fn(|_| cells.next().unwrap_or_default())
}

pub fn command(args: &Args) -> Result<String, EarlyExit> {
    let (_, selection) = args::selected_fleet_part(args)?;
    let data = args::existing_data_dir(args)?;
    let mut audit = run(&data)?;
    audit.agents.retain(|agent| selection.has_agent(&agent.name));
    let days = damaged_days(&data, &|agent| selection.has_agent(agent))?;
    for dir in days.iter().filter_map(|day| day.path.parent()) {
        // Both remedies need the directory, and one that root creates would lock the manager out.
        files::ensure_dir(dir).ok();
    }
    let text = if args.flag("--json") { audit.json(&days) } else { audit.text(&days) };
    if audit.is_ok_with(&days) {
        Ok(text)
    } else {
        Err(EarlyExit::Printed(text, ExitCode::FAILURE))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::store::history::History;
    use crate::manager::store::replay::tests::made::{
        self, NOW, ONE_SEGMENT, called, ended, files, name, resumed, save,
    };
    use crate::model::record::GapReason;

    const ID: Id = Id(7);
    const E: Epoch = Epoch(0xe);

    /// Numbers of one epoch: last, stored, dropped, missing, duplicate, to fetch, retired.
    type Expected = [u64; 7];

    fn numbers(e: &EpochAudit) -> Expected {
        assert_eq!(
            e.totals.stored + e.totals.summarised + e.totals.dropped + e.missing,
            e.last,
            "{e:?}"
        );
        [e.last, e.totals.stored, e.totals.dropped, e.missing, e.duplicate, e.to_fetch, e.retired]
    }

    /// Audits a data directory with one agent, for which `made` writes one epoch.
    fn account(made: impl FnOnce(&Path)) -> (Expected, Audit) {
        let data = tempfile::tempdir().unwrap();
        called(data.path(), ID, "attic");
        made(data.path());
        let audit = run(data.path()).unwrap();
        assert_eq!(audit.agents.len(), 1, "{audit:?}");
        (numbers(&audit.agents[0].epochs[0]), audit)
    }

    fn epoch(data: &Path, segment_bytes: u64) -> made::Writing {
        made::epoch(data, ID, 1, E, segment_bytes)
    }

    type Case = (&'static str, fn(&Path), Expected);

    fn check(cases: &[Case]) {
        for (what, made, expected) in cases {
            let (found, audit) = account(*made);
            assert_eq!(found, *expected, "{what}");
            let [.., retired] = found;
            assert_eq!(audit.text(&[]).contains("were deleted"), retired > 0, "{what}");
            let [_, _, _, missing, duplicate, ..] = found;
            assert_eq!(audit.ok(), missing + duplicate == 0, "{what}");
        }
    }

    #[test]
    fn dropped_and_deleted_records_are_not_missing() {
        check(&[
            ("plain", |d| epoch(d, 1).fill(9), [9, 9, 0, 0, 0, 0, 0]),
            (
                "gaps",
                |d| {
                    let mut e = epoch(d, ONE_SEGMENT);
                    e.fill(2);
                    e.gap(10, GapReason::Deleted);
                    e.fill(1);
                    e.gap(1, GapReason::Disk);
                },
                [14, 3, 11, 0, 0, 0, 0],
            ),
            (
                "trimmed by retention",
                |d| {
                    let mut e = epoch(d, 1);
                    e.fill(3);
                    e.gap(4, GapReason::Deleted);
                    e.fill(3);
                    for path in &files(&e.dir)[..5] {
                        std::fs::remove_file(path).unwrap();
                    }
                },
                [10, 6, 4, 0, 0, 0, 4],
            ),
        ]);
    }

    #[test]
    fn damaged_records_are_missing() {
        check(&[
            (
                "damage in the middle",
                |d| {
                    let mut e = epoch(d, ONE_SEGMENT);
                    e.fill(9);
                    made::damage(&files(&e.dir)[0], 4);
                    made::damage(&files(&e.dir)[0], 5);
                },
                [9, 7, 0, 2, 0, 0, 0],
            ),
            (
                "damage at the end of a segment, and a base line",
                |d| {
                    let mut e = epoch(d, 1);
                    e.fill(3);
                    made::damage(&files(&e.dir)[1], 1);
                    made::damage(&files(&e.dir)[2], 0);
                },
                [3, 2, 0, 1, 0, 0, 0],
            ),
            (
                "the oldest base line damaged after retention",
                |d| {
                    let mut e = epoch(d, 1);
                    e.fill(5);
                    std::fs::remove_file(&files(&e.dir)[0]).unwrap();
                    std::fs::remove_file(&files(&e.dir)[0]).unwrap();
                    made::damage(&files(&e.dir)[0], 0);
                },
                [5, 3, 0, 2, 0, 0, 0],
            ),
        ]);
    }

    #[test]
    fn torn_tails_overlaps_and_holes_are_distinguished() {
        check(&[
            (
                "a torn tail",
                |d| {
                    let mut e = epoch(d, ONE_SEGMENT);
                    e.fill(5);
                    let path = files(&e.dir).remove(0);
                    let bytes = std::fs::read(&path).unwrap();
                    std::fs::write(&path, &bytes[..bytes.len() - 9]).unwrap();
                },
                [4, 4, 0, 0, 0, 0, 0],
            ),
            (
                "an overlap after a failed sync",
                |d| {
                    let mut e = epoch(d, ONE_SEGMENT);
                    e.fill(3);
                    let base = e.base();
                    e.fill(4);
                    resumed(d, base, ONE_SEGMENT).fill(9);
                },
                [12, 12, 0, 0, 0, 0, 0],
            ),
            (
                "missing and there twice",
                |d| {
                    let mut e = epoch(d, ONE_SEGMENT);
                    e.fill(3);
                    e.put_as(7, NOW, ended("x"));
                    e.put_as(7, NOW, ended("x"));
                    e.put_as(2, NOW, ended("x"));
                    e.put_as(8, NOW, ended("x"));
                },
                [8, 5, 0, 3, 2, 0, 0],
            ),
            (
                "a whole segment gone from the middle",
                |d| {
                    let mut e = epoch(d, 1);
                    e.fill(5);
                    std::fs::remove_file(&files(&e.dir)[2]).unwrap();
                },
                [5, 4, 0, 1, 0, 0, 0],
            ),
        ]);
    }

    #[test]
    fn announced_records_are_counted_as_to_fetch() {
        check(&[
            (
                "more announced",
                |d| {
                    epoch(d, ONE_SEGMENT).fill(5);
                    made::announced(d, "attic", ID, &[(E, 4, 25)]);
                },
                [5, 5, 0, 0, 0, 20, 0],
            ),
            (
                "less announced than stored meanwhile",
                |d| {
                    epoch(d, ONE_SEGMENT).fill(5);
                    made::announced(d, "attic", ID, &[(E, 1, 3)]);
                },
                [5, 5, 0, 0, 0, 0, 0],
            ),
            (
                "announced and not begun to fetch",
                |d| made::announced(d, "attic", ID, &[(E, 40, 60)]),
                [0, 0, 0, 0, 0, 60, 0],
            ),
        ]);
    }

    /// Opens the history, so that the manager updates its list of runs.
    fn list(data: &Path) -> History {
        History::open(data, ID, &name("attic")).unwrap()
    }

    /// Writes a run of nine records in nine segments, and another run after it. Returns the files of
    /// the first.
    fn two_runs(data: &Path) -> Vec<std::path::PathBuf> {
        let mut e = epoch(data, 1);
        e.fill(9);
        made::epoch(data, ID, 2, Epoch(0xf), 1).fill(3);
        list(data);
        files(&e.dir)
    }

    #[test]
    fn records_of_any_lost_file_are_missing() {
        fn remove(paths: &[std::path::PathBuf]) {
            for path in paths {
                std::fs::remove_file(path).unwrap();
            }
        }
        check(&[
            ("nothing", |d| drop(two_runs(d)), [9, 9, 0, 0, 0, 0, 0]),
            ("first", |d| remove(&two_runs(d)[..2]), [9, 7, 0, 2, 0, 0, 0]),
            ("middle", |d| remove(&two_runs(d)[3..5]), [9, 7, 0, 2, 0, 0, 0]),
            ("last", |d| remove(&two_runs(d)[7..9]), [9, 7, 0, 2, 0, 0, 0]),
            ("a run", |d| remove(&two_runs(d)[..9]), [9, 0, 0, 9, 0, 0, 0]),
            (
                "the history",
                |d| {
                    two_runs(d);
                    std::fs::remove_dir_all(agent_state::history_dir(d, ID)).unwrap();
                    made::announced(d, "attic", ID, &[]);
                },
                [9, 0, 0, 9, 0, 0, 0],
            ),
            (
                "the last, which the agent may still have",
                |d| {
                    remove(&two_runs(d)[6..9]);
                    made::announced(d, "attic", ID, &[(E, 3, 11)]);
                },
                [9, 6, 0, 3, 0, 2, 0],
            ),
            (
                "the first, and others by retention",
                |d| {
                    let paths = two_runs(d);
                    delete_oldest(d, 4);
                    remove(&paths[4..6]);
                },
                [9, 7, 0, 2, 0, 0, 4],
            ),
            (
                "all by retention",
                |d| {
                    two_runs(d);
                    delete_oldest(d, 9);
                },
                [9, 9, 0, 0, 0, 0, 9],
            ),
        ]);
    }

    fn delete_oldest(data: &Path, segments: usize) {
        let mut history = list(data);
        (0..segments).for_each(|_| assert_eq!(history.delete_oldest(), Ok(1)));
    }

    #[test]
    fn a_lost_or_damaged_list_of_runs_is_reported() {
        for damage in [None, Some(""), Some("{}\n")] {
            let data = tempfile::tempdir().unwrap();
            two_runs(data.path());
            let path = run_log::path(data.path(), ID);
            std::fs::remove_file(&path).unwrap();
            if let Some(text) = damage {
                std::fs::write(&path, text).unwrap();
            }
            let audit = run(data.path()).unwrap();
            assert_eq!((audit.unlisted.as_slice(), audit.ok()), (&[path][..], true));
            assert!(audit.text(&[]).contains(".jsonl: missing or damaged, "));
            list(data.path());
            assert_eq!(run(data.path()).unwrap().unlisted.len(), 0);
        }
    }

    #[test]
    fn damage_is_reported_with_its_file() {
        let (_, audit) = account(|data| {
            let mut e = epoch(data, 1);
            e.fill(3);
            made::damage(&files(&e.dir)[1], 1);
        });
        let [damage] = &audit.damage[..] else {
            panic!("{audit:?}");
        };
        assert!(damage.path.to_string_lossy().ends_with("0002.jsonl"));
        assert_eq!(damage.lines, 1);
        assert!(audit.text(&[]).contains(".jsonl: damaged lines: 1\n"));
    }

    #[test]
    fn a_gap_from_summarising_counts_as_summarised() {
        let (_, audit) = account(|data| epoch(data, 1).gap(5, GapReason::Summarised));
        assert_eq!(audit.agents[0].epochs[0].totals.summarised, 5);
    }

    /// Two agents: one whose machine was replaced, and one with records that are still to fetch.
    fn fleet(data: &Path) -> Audit {
        let (old, new) = (Id(0xa), Id(0xb));
        let mut before = made::epoch(data, old, 1, Epoch(0x1234), ONE_SEGMENT);
        before.fill(3);
        let mut e = made::epoch(data, new, 1, E, 1);
        e.fill(1_200);
        for path in &files(&e.dir)[..1_000] {
            std::fs::remove_file(path).unwrap();
        }
        e.gap(70, GapReason::Vanished);
        save(data, "attic", &AgentState { id: Some(new), ..AgentState::default() });
        made::epoch(data, ID, 1, E, ONE_SEGMENT).fill(5);
        made::announced(data, "cellar", ID, &[(E, 1, 2_005), (Epoch(0xf), 1, 9)]);
        for (id, agent) in [(old, "attic"), (new, "attic"), (ID, "cellar")] {
            History::open(data, id, &name(agent)).unwrap();
        }
        run(data).unwrap()
    }

    #[test]
    fn audits_of_several_agents_match_the_golden_files() {
        let data = tempfile::tempdir().unwrap();
        let audit = fleet(data.path());
        let names: Vec<_> = audit.agents.iter().map(|a| (&a.name, a.id)).collect();
        let (attic, cellar) = (name("attic"), name("cellar"));
        let expected = [(&attic, Id(0xa)), (&attic, Id(0xb)), (&cellar, ID)];
        assert_eq!(names, expected);
        made::golden("audit-fleet.txt", &audit.text(&[]));
        made::golden("audit-fleet.json", &audit.json(&[]));
    }

    #[test]
    fn audits_with_errors_match_the_golden_files() {
        let data = tempfile::tempdir().unwrap();
        let mut e = made::epoch(data.path(), ID, 1, E, ONE_SEGMENT);
        e.fill(3);
        e.put_as(7, NOW, ended("x"));
        e.put_as(7, NOW, ended("x"));
        e.fill(4);
        made::damage(&files(&e.dir)[0], 7);
        called(data.path(), ID, "attic");
        made::announced(data.path(), "attic", ID, &[(E, 1, 12)]);
        let audit = run(data.path()).unwrap();
        let place = format!("{}{}", data.path().display(), std::path::MAIN_SEPARATOR);
        made::golden("audit-wrong.txt", &audit.text(&[]).replace(&place, "DATA/"));
        let json = audit.json(&[]).replace(&place, "DATA/");
        made::golden("audit-wrong.json", &json);
    }

    #[test]
    fn a_damaged_day_is_named_and_fails_the_audit_unless_it_can_be_rebuilt() {
        let (_, audit) = account(|data| epoch(data, 1).fill(3));
        for (can_rebuild, verdict) in [(true, "\nok: no records"), (false, "\nNOT OK: the archive")]
        {
            let date = "2026-03-01".to_string();
            let days = [DamagedDay { agent: name("attic"), date, path: "a/b".into(), can_rebuild }];
            let text = audit.text(&days);
            assert!(text.contains("attic: the archived day 2026-03-01 is damaged"), "{text}");
            assert!(text.contains(verdict), "{text}");
            let expected = format!(
                r#""day":"2026-03-01","file":"a/b","can_rebuild":{can_rebuild}}}],"ok":{can_rebuild}}}"#
            );
            assert!(audit.json(&days).contains(&expected), "{}", audit.json(&days));
        }
    }

    #[test]
    fn an_empty_directory_has_nothing_missing() {
        let data = tempfile::tempdir().unwrap();
        let audit = run(data.path()).unwrap();
        assert_eq!(audit.json(&[]), "{\"agents\":[],\"damage\":[],\"unlisted\":[],\"ok\":true}\n");
        assert_eq!(audit.text(&[]), "no records yet\n");
    }

    #[test]
    fn segments_that_vanish_while_they_are_read_are_noticed() {
        let data = tempfile::tempdir().unwrap();
        let mut e = epoch(data.path(), 1);
        e.fill(5);
        let listed = replay::epochs(&e.dir).unwrap().remove(0);
        for path in &files(&e.dir)[..2] {
            std::fs::remove_file(path).unwrap();
        }
        // Then all is listed and read anew.
        assert!(EpochScan::read(&e.dir, &listed).unwrap().walked.vanished);
    }
}
