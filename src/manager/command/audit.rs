//! `tcpmon-manager audit`: checks that no record is missing in the histories. It reads every line,
//! and needs no agent and no running manager.
//!
//! Always: stored + summarised + dropped + missing = last − first + 1. Dropped records have a
//! reason, missing ones have none. The files are compared with the list of runs (see `runs`), which
//! shows lost files.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crate::cli::{Args, Fail, Program};
use crate::config::PATTERNS_MAX;
use crate::error::Result;
use crate::journal::{DamagedLines, Item, SegmentName, Totals, Walked, base_of, gap_of, walk};
use crate::json::{Object, document};
use crate::manager::command::args::{self, DATA, JSON};
use crate::manager::store::replay;
use crate::manager::store::runs::{self, KnownRun, Mark, Runs};
use crate::manager::store::state::{self, AgentState};
use crate::model::{Epoch, Id, Name};
use crate::proto::EpochRange;
use crate::text::columns::table;
use crate::units::count_text;

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager audit",
    about: "Tells whether any record is missing from the history.",
    usage: &["tcpmon-manager audit [PATTERN...] [--data DIR] [--json]"],
    opts: &[DATA, JSON],
    more: "\
Agents number their records, so a lost one is noticed. Of these numbers,
  STORED      are here, or were until the history reached its limit
  SUMMARISED  were replaced by a summary
  DROPPED     were replaced by a gap record, which says why
  MISSING     were here, and are lost or damaged: this is never right
  TO FETCH    are still with the agent only
Exit code 1 when records are missing or stored twice.
With a PATTERN, as for silence, it tells of the agents that probe such targets.",
    free_max: PATTERNS_MAX,
};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Audit {
    /// By name; of several machines that had one name, the latest comes last.
    pub agents: Vec<AgentAudit>,
    pub damage: Vec<DamagedLines>,
    /// Lists of runs that are gone or damaged: earlier losses are not known.
    pub unlisted: Vec<PathBuf>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentAudit {
    pub name: Name,
    pub id: Id,
    /// Oldest first.
    pub epochs: Vec<EpochAudit>,
}

/// The account of one epoch: of the numbers 1 to `last`, and what lies beyond.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochAudit {
    pub epoch: Epoch,
    /// 0 when nothing was fetched yet.
    pub last: u64,
    pub totals: Totals,
    pub missing: u64,
    /// Numbers that came a second time.
    pub duplicate: u64,
    /// What the agent said it holds beyond `last`.
    pub to_fetch: u64,
    /// Of those stored, how many retention has deleted.
    pub retired: u64,
}

pub fn run(data: &Path) -> Result<Audit> {
    // Before the histories: what is fetched in between is not still to fetch.
    let names = state::names(data)?.into_iter();
    let states = names.map(|name| AgentState::load(data, &name).map(|state| (name, state)));
    let states = states.collect::<Result<Vec<_>>>()?;
    let mut audit = Audit::default();
    for (name, id, _) in replay::histories(data)? {
        let state = states.iter().find(|(_, state)| state.id == Some(id));
        let held = state.map_or(&[][..], |(_, state)| &state.announced_epochs);
        agent(data, name, id, held, &mut audit)?;
    }
    for (name, state) in states {
        let is_new = |id: &Id| audit.agents.iter().all(|known| known.id != *id);
        if let Some(id) = state.id.filter(is_new) {
            agent(data, name, id, &state.announced_epochs, &mut audit)?;
        }
    }
    audit.agents.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(audit)
}

/// Accounts for one history: its files, compared with the list of runs and with what the agent said
/// it `held`.
fn agent(data: &Path, name: Name, id: Id, held: &[EpochRange], audit: &mut Audit) -> Result<()> {
    let (dir, list) = (state::history_dir(data, id), runs::path(data, id));
    // Ends from before the files are read, as these grow; deletions from after, as they shrink.
    let (before, is_listed) = Runs::read(&list)?;
    let mut found = loop {
        let epochs = replay::epochs(&dir)?;
        let found = epochs.iter().map(|segments| OnDisk::read(&dir, segments));
        let found = found.collect::<Result<Vec<OnDisk>>>()?;
        // Old segments may be deleted meanwhile.
        if found.iter().all(|found| !found.walked.vanished) {
            break found;
        }
    };
    let (after, _) = Runs::read(&list)?;
    if !is_listed && !found.is_empty() {
        audit.unlisted.push(list);
    }
    let mut epochs: HashSet<Epoch> = found.iter().map(|found| found.epoch).collect();
    // One that is forgotten by now is not lost.
    let listed = before.oldest_first().into_iter().filter(|run| after.knows(run.run));
    let listed = listed.map(|run| (run.run, run.order));
    for (epoch, order) in listed.chain(held.iter().map(|range| (range.epoch, u64::MAX))) {
        if epochs.insert(epoch) {
            found.push(OnDisk::nothing(epoch, order, after.get(epoch).deleted.last));
        }
    }
    found.sort_by_key(|found| found.order);
    let account = |found: &OnDisk| {
        let run = KnownRun { deleted: after.get(found.epoch).deleted, ..before.get(found.epoch) };
        let held = held.iter().find(|range| range.epoch == found.epoch);
        found.compare(&run, is_listed, held.map_or(0, |range| range.last))
    };
    audit.agents.push(AgentAudit { name, id, epochs: found.iter().map(account).collect() });
    audit.damage.extend(found.into_iter().flat_map(|found| found.walked.damage));
    Ok(())
}

/// What the files of one epoch hold.
#[derive(Debug, Default)]
struct OnDisk {
    epoch: Epoch,
    order: u64,
    /// The last number before them, and what became of those up to there, if that is known.
    before: u64,
    base: Option<Totals>,
    totals: Totals,
    missing: u64,
    walked: Walked,
}

impl OnDisk {
    /// There are none, after number `before`.
    fn nothing(epoch: Epoch, order: u64, before: u64) -> OnDisk {
        let walked = Walked { next: before + 1, ..Walked::default() };
        OnDisk { epoch, order, before, walked, ..OnDisk::default() }
    }

    fn read(dir: &Path, segments: &[SegmentName]) -> Result<OnDisk> {
        let oldest = &segments[0];
        let mut found = OnDisk::nothing(oldest.epoch, oldest.order, oldest.first - 1);
        let base = base_of(&dir.join(&oldest.name));
        found.base = base.ok().map(|base| base.totals);
        found.walked = walk(dir, segments, |item| match item {
            Item::Line(span, line) => found.totals.add(span, gap_of(span, line)),
            Item::Hole(span) => found.missing += span.count(),
            Item::End => {}
        })?;
        Ok(found)
    }

    /// The account of the epoch, of which `run` is known, and which the agent holds up to `held`.
    fn compare(&self, run: &KnownRun, is_listed: bool, held: u64) -> EpochAudit {
        // Without a list, what lies before the files counts as deleted by retention.
        let deleted = match self.base {
            Some(totals) if !is_listed || self.before < run.deleted.last => {
                Mark { last: self.before, totals }
            }
            _ => run.deleted,
        };
        let mut totals = deleted.totals;
        totals += self.totals;
        let read = self.walked.next - 1;
        // What was here and was acknowledged, the agent may have let go of.
        let last = read.max(run.end.last);
        EpochAudit {
            epoch: self.epoch,
            last,
            totals,
            missing: self.missing + self.before.saturating_sub(deleted.last) + (last - read),
            duplicate: self.walked.repeated,
            to_fetch: held.saturating_sub(last),
            retired: deleted.totals.stored,
        }
    }
}

/// A number that `audit` shows for an agent: its name, and what each epoch adds to it.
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
    fn counts(&self) -> [u64; 7] {
        COUNTS.map(|(_, of)| self.epochs.iter().map(of).fold(0, u64::saturating_add))
    }
}

impl Audit {
    pub fn ok(&self) -> bool {
        self.epochs().all(|e| e.missing == 0 && e.duplicate == 0)
    }

    fn epochs(&self) -> impl Iterator<Item = &EpochAudit> {
        self.agents.iter().flat_map(|a| &a.epochs)
    }

    /// The account as one JSON document, a newline at its end.
    pub fn json(&self) -> String {
        let unlisted = self.unlisted.iter().map(|path| path.display().to_string());
        let unlisted: Vec<String> = unlisted.collect();
        document(|o| {
            let agent = |o: &mut Object<'_>, agent: &AgentAudit| {
                o.field("name", &agent.name).field("id", &agent.id);
                for ((name, _), count) in COUNTS.iter().zip(agent.counts()) {
                    o.u64(name, count);
                }
            };
            o.objects("agents", &self.agents, agent)
                .objects("damage", &self.damage, |o, damage| {
                    o.str("file", &damage.path.display().to_string()).u64("lines", damage.lines);
                })
                .field("unlisted", &unlisted)
                .field("ok", &self.ok());
        })
    }

    /// The account for people: a row for each agent, then what is damaged, then the verdict.
    pub fn text(&self) -> String {
        if self.agents.is_empty() {
            return "no records yet\n".to_string();
        }
        let line = |name: String, id: String, counts: [String; 7]| -> [String; 9] {
            let mut cells = [name, id].into_iter().chain(counts);
            std::array::from_fn(|_| cells.next().unwrap_or_default())
        };
        let titles = COUNTS.map(|(name, _)| name.to_uppercase().replace('_', " "));
        let titles = line("AGENT".into(), "ID".into(), titles);
        let row =
            |a: &AgentAudit| line(a.name.to_string(), a.id.to_string(), a.counts().map(count_text));
        let rows: Vec<_> = self.agents.iter().map(row).collect();
        let mut out = table(titles.each_ref().map(String::as_str), &rows) + "\n";
        for DamagedLines { path, lines } in &self.damage {
            out += &format!("{}: damaged lines: {lines}\n", path.display());
        }
        for path in &self.unlisted {
            out += &format!("{}: gone or damaged, so lost runs may go unnoticed\n", path.display());
        }
        let verdict = if self.ok() { "ok: no" } else { "NOT OK:" };
        let is_behind = self.epochs().any(|epoch| epoch.to_fetch > 0);
        let rest = if is_behind { "; some are still to fetch" } else { "" };
        format!("{out}{verdict} records are missing or stored twice{rest}\n")
    }
}

pub fn command(args: &Args) -> Result<String, Fail> {
    let (_, part) = args::part(args)?;
    let mut audit = run(&args::used_data(args)?)?;
    audit.agents.retain(|agent| part.has_agent(&agent.name));
    let text = if args.flag("--json") { audit.json() } else { audit.text() };
    if audit.ok() { Ok(text) } else { Err(Fail::Printed(text, ExitCode::FAILURE)) }
}

#[cfg(test)]
mod tests;
