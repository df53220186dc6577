//! Reads the histories in a data directory, even while a manager writes them.
//!
//! It changes and locks nothing. Incomplete last lines are normal, and so are segments that appear,
//! grow or vanish meanwhile. Memory does not depend on the size of a history. A thread of its
//! own reads ahead.

use std::mem;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread::{self, Builder, Scope};
use std::time::Duration;

use crate::error::{Context, Result};
use crate::files;
use crate::journal::{Item, Scanner, SegmentName, base_of, last_line, list_segments, walk};
use crate::manager::store::clocks::Clocks;
use crate::manager::store::history::name_in;
use crate::manager::store::runs;
use crate::manager::store::state::{self, AgentState};
use crate::model::{Epoch, Id, Name, NamesSeen, Wall};
use crate::record::{Body, Record};
use crate::threads::STACK_BYTES;

/// Records are passed on in lots of so many.
const LOT: usize = 512;
const LOTS_AHEAD: usize = 8;
/// A record may be this much later than the first one of the next segment: probes take a while, and
/// small offsets of clocks are not corrected.
const SLACK: Duration = Duration::from_secs(600);

/// Calls `each` for every record of the history in `dir`, in order, each once. Segments that have
/// nothing from `since` on are skipped, but there may be older records. `clocks` are the agent's.
/// Lines that are no records are skipped.
pub fn replay(
    dir: &Path,
    clocks: &Clocks,
    since: Wall,
    mut each: impl FnMut(Epoch, Record),
) -> Result<()> {
    thread::scope(|scope| {
        for found in read_ahead(scope, dir, clocks, since)? {
            found.map(|(epoch, record)| each(epoch, record))?;
        }
        Ok(())
    })
}

/// The same as an iterator, which may end with an error.
pub fn read_ahead<'s>(
    scope: &'s Scope<'s, '_>,
    dir: &'s Path,
    clocks: &'s Clocks,
    since: Wall,
) -> Result<impl Iterator<Item = Result<(Epoch, Record)>> + use<>> {
    let read = move |send: &dyn Fn(Vec<Result<(Epoch, Record)>>)| {
        let (mut lot, mut seen) = (Vec::with_capacity(LOT), NamesSeen::default());
        let outcome = lines(dir, clocks, since, |epoch, line| {
            if let Ok(record) = Record::parse_checked(line, &mut seen) {
                lot.push(Ok((epoch, record)));
            }
            if lot.len() == LOT {
                send(mem::replace(&mut lot, Vec::with_capacity(LOT)));
            }
        });
        lot.extend(outcome.err().map(Err));
        send(lot);
    };
    #[cfg(test)]
    if files::simulated::with(|_| ()).is_some() {
        // Other threads do not see the simulated disk of this one.
        let (sender, lots) = mpsc::channel();
        read(&|lot| _ = sender.send(lot));
        return Ok(lots.into_iter().flatten());
    }
    let (sender, lots) = mpsc::sync_channel(LOTS_AHEAD);
    let thread = Builder::new().name("replay".into()).stack_size(STACK_BYTES);
    let starting = || format!("start reading {}", dir.display());
    thread.spawn_scoped(scope, move || read(&|lot| _ = sender.send(lot))).context(starting)?;
    Ok(lots.into_iter().flatten())
}

/// As [`replay`], with the lines themselves. Their checksums were verified.
pub fn lines(
    dir: &Path,
    clocks: &Clocks,
    since: Wall,
    mut each: impl FnMut(Epoch, &[u8]),
) -> Result<()> {
    // They are numbered as they came, which may be another order than they were made in.
    let mut began = None;
    let dated = epochs(dir)?.into_iter().map(|segments| {
        began = begins(dir, &segments[0], clocks).or(began);
        (began, segments)
    });
    let mut dated: Vec<_> = dated.collect();
    dated.sort_by_key(|(began, _)| *began);
    let epochs: Vec<_> = dated.into_iter().map(|(_, segments)| segments).collect();
    for (segments, first) in epochs.iter().zip(first_since(dir, &epochs, clocks, since)) {
        let epoch = segments[0].epoch;
        walk(dir, &segments[first..], |found| {
            if let Item::Line(_, line) = found {
                each(epoch, line);
            }
        })?;
    }
    Ok(())
}

/// For each epoch, the first of its segments that may have something from `since` on. A segment ends
/// where the next one of its epoch begins, if that is later.
pub(super) fn first_since(
    dir: &Path,
    epochs: &[Vec<SegmentName>],
    clocks: &Clocks,
    since: Wall,
) -> Vec<usize> {
    let mut firsts = vec![0; epochs.len()];
    if since == Wall(0) {
        return firsts;
    }
    for (first, segments) in firsts.iter_mut().zip(epochs) {
        *first = segments.len();
        let mut end =
            segments.last().and_then(|last| ends(dir, last, clocks)).unwrap_or(Wall::LAST);
        for (place, segment) in segments.iter().enumerate().rev() {
            let start = begins(dir, segment, clocks).unwrap_or(Wall::LAST);
            if start.max(end).after(SLACK) >= since || start > end.after(SLACK) {
                *first = place;
            }
            end = start;
        }
    }
    firsts
}

/// When the first record of a segment was made; `None` if nothing tells.
pub fn begins(dir: &Path, segment: &SegmentName, clocks: &Clocks) -> Option<Wall> {
    let mut scanner = Scanner::open(&dir.join(&segment.name), segment.first).ok()?;
    let record = loop {
        match scanner.item().ok()? {
            Item::Line(_, line) => break Record::parse(line).ok()?,
            Item::Hole(_) => {}
            Item::End => return None,
        }
    };
    Some(clocks.manager_time(segment.epoch, record.seq, record.at))
}

/// The same for its last record.
fn ends(dir: &Path, segment: &SegmentName, clocks: &Clocks) -> Option<Wall> {
    let record = Record::parse(&last_line(&dir.join(&segment.name)).ok()??).ok()?;
    // A gap may have been written much later than what it stands for.
    let is_gap = matches!(record.body, Body::Gap { .. });
    (!is_gap).then(|| clocks.manager_time(segment.epoch, record.seq, record.at))
}

/// Since when all results in a data directory are whole: the manager has summarised earlier ones.
pub fn whole_since(data: &Path) -> Result<Wall> {
    let mut since = Wall(0);
    for (agent, id, dir) in histories(data)? {
        let segments = epochs(&dir)?.concat();
        let is_thinned = |segment: &&SegmentName| {
            base_of(&dir.join(&segment.name)).is_ok_and(|base| base.thinned)
        };
        if let Some(last) = segments.iter().rfind(is_thinned) {
            let clocks = Clocks::new(&AgentState::load(data, &agent)?, id);
            since = since.max(ends(&dir, last, &clocks).unwrap_or_default());
        }
    }
    Ok(since)
}

/// The segments in `dir` by epoch, oldest first; none when there is no such directory.
pub fn epochs(dir: &Path) -> Result<Vec<Vec<SegmentName>>> {
    let segments = if files::is_dir(dir) { list_segments(dir)? } else { Vec::new() };
    Ok(segments.chunk_by(|a, b| a.epoch == b.epoch).map(<[_]>::to_vec).collect())
}

/// The last number in these segments of one epoch.
pub fn last_number(dir: &Path, segments: &[SegmentName]) -> Result<u64> {
    // The newest segment, and the one before, which may reach further after a failed sync.
    let from = segments.len().saturating_sub(2);
    Ok(walk(dir, &segments[from..], |_| {})?.next - 1)
}

/// Every history that is or was in the data directory: the agent's name, its id, and the directory.
/// In order of names; of several machines that had one name, the one whose latest segment began last
/// comes last.
pub fn histories(data: &Path) -> Result<Vec<(Name, Id, PathBuf)>> {
    let mut found = Vec::new();
    for id in runs::agents(data)? {
        let dir = state::history_dir(data, id);
        let name = name_in(&dir).or_else(|| name_in_states(data, id));
        let name = name.unwrap_or_else(|| id.to_string().parse().expect("hex digits are a name"));
        found.push((name, id, dir));
    }
    found.sort();
    for same in found.chunk_by_mut(|(a, ..), (b, ..)| a == b).filter(|same| same.len() > 1) {
        let state = AgentState::load(data, &same[0].0).unwrap_or_default();
        same.sort_by_cached_key(|(_, id, dir)| {
            let latest = epochs(dir).ok()?.pop()?.pop()?;
            begins(dir, &latest, &Clocks::new(&state, *id))
        });
    }
    Ok(found)
}

/// The name of the agent with this id, if its history does not say.
fn name_in_states(data: &Path, id: Id) -> Option<Name> {
    let has_id = |name: &Name| AgentState::load(data, name).is_ok_and(|state| state.id == Some(id));
    state::names(data).ok()?.into_iter().find(has_id)
}

#[cfg(test)]
pub(in crate::manager) mod tests;
