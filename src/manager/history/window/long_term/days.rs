//! Long-term statistics in `days.json`: a year of daily probe counts and the latest state changes
//! of each target. They outlive the records, whose retention is shorter.
//!
//! A day's counts come either from the records or from this file, whichever has more probes. They
//! are never added together, so no probe is counted twice.

use std::collections::{BTreeMap, HashSet};
use std::path::Path;

use super::first_copied_day;
use crate::base::error::Result;
use crate::base::json::object_fields;
use crate::base::sort::CompactSort;
use crate::fleet::{Catalogue, CatalogueTarget, TargetId};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::timeline::{
    StateChange, keep_latest, merge_old_slow_periods, overlay, restrict,
};
use crate::manager::store::archive::Day;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::stats::charts::Probes;
use crate::model::{Name, Wall};
use crate::sys::files::StateFile;

/// The maximum number of days of statistics kept per target. The latest days with data are kept,
/// however old they are.
const DAYS_MAX: usize = 366;
/// The maximum number of state changes kept per target, and again of those that the archive lacks.
const CHANGES_MAX: usize = 1_000;
/// The letter that encodes each state in the file.
const LETTERS: [(char, State); 4] =
    [('u', State::Up), ('s', State::Slow), ('d', State::Down), ('x', State::Stale)];

/// Probe counts summed over all agents, keyed by days since the Unix epoch.
pub type Days = BTreeMap<u64, Probes>;

/// The contents of `days.json`. The default value is used if the file is missing.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DailyStats {
    /// The saved targets, sorted by name after loading to allow binary search.
    targets: Vec<SavedTarget>,
    /// The time up to which all state changes have been saved.
    until: Option<Wall>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct SavedTarget {
    /// The name that identifies the target uniquely among all current and former targets.
    name: Name,
    /// The target's ID, or `None` if the file was written by an earlier release that did not save
    /// IDs.
    id: Option<TargetId>,
    /// Daily probe counts, encoded by [`encode_days`].
    days: String,
    /// State changes, encoded by [`encode_changes`].
    changes: Option<String>,
}

object_fields!(DailyStats: targets, until);
object_fields!(SavedTarget: name, id, days, changes);

impl DailyStats {
    pub fn file(data: &Path) -> StateFile {
        StateFile::new(data.join("days.json"), "daily statistics")
    }

    /// Reads the file without changing it, and updates its target names to match `catalogue`.
    pub fn read(data: &Path, catalogue: &Catalogue) -> Result<DailyStats> {
        let saved: DailyStats = DailyStats::file(data).read()?.unwrap_or_default();
        Ok(saved.with_current_labels(catalogue))
    }

    /// Updates each target's name to its current name in `catalogue`, and drops the data that the
    /// user removed with `remove --with-data`.
    pub fn with_current_labels(mut self, catalogue: &Catalogue) -> DailyStats {
        let until = self.until.unwrap_or_default();
        self.targets.retain_mut(|saved| {
            let by_id = saved.id.and_then(|id| catalogue.by_id(id));
            let Some(target) = by_id.or_else(|| catalogue.holder(&saved.name, until)) else {
                // This entry's target is not in the catalogue. Drop the entry if another target now
                // has the same name, so that the other target doesn't inherit its statistics.
                return catalogue.get(&saved.name).is_none();
            };
            saved.name = target.label.clone();
            saved.id = Some(target.id);
            saved.forget(&target.forgotten());
            !target.is_forgotten()
        });
        self.targets.compact_sort_by(|a, b| a.name.cmp(&b.name));
        self.targets.dedup_by(|next, kept| {
            if next.name == kept.name {
                kept.merge(next);
            }
            next.name == kept.name
        });
        self
    }

    /// Returns the earliest time that the statistics cover, or [`Wall::LAST`] if they are empty.
    pub fn oldest(&self) -> Wall {
        let mut oldest = Wall::LAST;
        for target in &self.targets {
            let first_day =
                decode_days(&target.days).keys().next().map(|day| Day(*day).span().from);
            let first_change = target.changes().first().map(|(at, _)| *at);
            oldest = first_day.into_iter().chain(first_change).fold(oldest, Wall::min);
        }
        oldest
    }

    pub fn save(&self, data: &Path) -> Result<()> {
        DailyStats::file(data).save(self)
    }

    /// Builds the daily statistics to save. `targets` provides the current data, which is complete
    /// up to `until`.
    ///
    /// The statistics of targets that have left the fleet are kept for a year, in case those
    /// targets are added again, and for as long as they have any from the `unarchived` time.
    pub fn updated<'n>(
        &self,
        until: Wall,
        targets: impl Iterator<Item = (&'n CatalogueTarget, Days, Vec<StateChange>)>,
        unarchived: &Spans,
    ) -> DailyStats {
        let mut saved = Vec::new();
        let mut current = HashSet::new();
        for (target, days, mut changes) in targets {
            if changes.len() > CHANGES_MAX {
                let only_here = latest(restrict(changes.as_slice().into(), unarchived).into());
                changes = overlay(&latest(changes), &only_here, unarchived);
            }
            saved.push(SavedTarget {
                name: target.label.clone(),
                id: Some(target.id),
                days: encode_days(&days),
                changes: Some(encode_changes(&changes)),
            });
            current.insert(&target.label);
        }

        for former in self.targets.iter().filter(|old| !current.contains(&old.name)) {
            if former.last_day() > first_copied_day(until) || former.has_changes_in(unarchived) {
                saved.push(former.clone());
            }
        }
        DailyStats { targets: saved, until: Some(until) }
    }

    fn target(&self, name: &Name) -> Option<&SavedTarget> {
        let index = self.targets.binary_search_by(|target| target.name.cmp(name)).ok()?;
        Some(&self.targets[index])
    }

    /// Returns the period that the saved timeline of `target` covers, if there is one.
    pub fn saved_period(&self, target: &Name) -> Option<Span> {
        Some(Span { from: self.target(target)?.changes().first()?.0, until: self.until? })
    }

    /// Returns a target's `replayed` state changes, with the saved ones in the `lacking` time.
    pub fn timeline(
        &self,
        target: &Name,
        replayed: &[StateChange],
        lacking: &Spans,
    ) -> Vec<StateChange> {
        let saved = self.target(target).and_then(|target| target.changes.as_deref());
        let Some((saved, until)) = saved.zip(self.until) else { return replayed.to_vec() };
        let covered = Spans::from_iter(lacking.within(Span { until, ..Span::ALL }));
        overlay(replayed, &decode_changes(saved), &covered)
    }

    /// Merges a target's saved daily probe counts into `counted`, the counts that were computed
    /// from the stored records. If both have an entry for a day, the one with more probes wins.
    /// Only the latest `DAYS_MAX` days are returned.
    pub fn days(&self, target: &Name, mut counted: Days) -> Days {
        let saved = self.target(target).map(|target| decode_days(&target.days));
        for (day, saved) in saved.unwrap_or_default() {
            let counts = counted.entry(day).or_default();
            if counts.probes < saved.probes {
                *counts = saved;
            }
        }
        while counted.len() > DAYS_MAX {
            counted.pop_first();
        }
        counted
    }
}

impl SavedTarget {
    fn changes(&self) -> Vec<StateChange> {
        decode_changes(self.changes.as_deref().unwrap_or_default())
    }

    /// Returns the last day with probe counts or, if none were saved, with a state change.
    fn last_day(&self) -> Day {
        match decode_days(&self.days).last_key_value() {
            Some((day, _)) => Day(*day),
            None => Day::of(self.changes().last().map_or(Wall(0), |(at, _)| *at)),
        }
    }

    fn has_changes_in(&self, periods: &Spans) -> bool {
        self.changes().iter().any(|(at, _)| periods.contains(*at))
    }

    /// Deletes the data for the periods in `forgotten`: all state changes within them, and the
    /// probe counts of every day that overlaps one.
    fn forget(&mut self, forgotten: &Spans) {
        if forgotten.is_empty() {
            return;
        }
        let remembered = forgotten.complement();
        let mut days = decode_days(&self.days);
        days.retain(|day, _| remembered.covers(Day(*day).span()));
        self.days = encode_days(&days);
        if let Some(changes) = &mut self.changes {
            *changes = encode_changes(&restrict(decode_changes(changes).into(), &remembered));
        }
    }

    /// Merges `other`, a second entry for the same target, into this entry.
    fn merge(&mut self, other: &SavedTarget) {
        let mut days = decode_days(&self.days);
        for (day, probes) in decode_days(&other.days) {
            days.entry(day).or_default().add(probes);
        }
        self.days = encode_days(&days);

        let mut parts = [self.changes(), other.changes()];
        parts.compact_sort_by_key(|changes| changes.first().map(|(at, _)| *at));
        let [mut changes, later] = parts;
        changes.retain(|(at, _)| later.first().is_none_or(|(first, _)| at < first));
        changes.extend(later);
        self.changes = Some(encode_changes(&changes));
    }
}

fn latest(mut changes: Vec<StateChange>) -> Vec<StateChange> {
    merge_old_slow_periods(&mut changes, CHANGES_MAX);
    keep_latest(&mut changes, CHANGES_MAX);
    changes
}

/// Encodes `changes` as space-separated tokens. Each token is a letter for the state, followed by
/// the number of milliseconds since the previous change, in hexadecimal.
fn encode_changes(changes: &[StateChange]) -> String {
    let mut words = Vec::new();
    let mut previous_ms = 0;
    for (at, state) in changes {
        let letter =
            LETTERS.iter().find(|(_, known)| known == state).map_or('x', |(letter, _)| *letter);
        words.push(format!("{letter}{:x}", at.0 - previous_ms));
        previous_ms = at.0;
    }
    words.join(" ")
}

/// Decodes the output of [`encode_changes`], skipping malformed entries.
fn decode_changes(text: &str) -> Vec<StateChange> {
    let mut changes = Vec::new();
    let mut at_ms = 0u64;
    for word in text.split(' ') {
        let Some((_, state)) = LETTERS.iter().find(|(letter, _)| word.starts_with(*letter)) else {
            continue;
        };
        let Ok(delta_ms) = u64::from_str_radix(&word[1..], 16) else { continue };
        at_ms = at_ms.saturating_add(delta_ms);
        changes.push((Wall(at_ms), *state));
    }
    changes
}

/// Decodes the output of [`encode_days`]. Malformed numbers are read as zero.
fn decode_days(text: &str) -> Days {
    let mut days = Days::new();
    let mut day = 0;
    for word in text.split(' ') {
        if let Some(number) = word.strip_prefix('+') {
            day = u32::from_str_radix(number, 16).unwrap_or_default().into();
            continue;
        }
        // Ignore the third count (probes lost while muted) that older versions wrote.
        let mut counts = word.split('.').map(|n| u32::from_str_radix(n, 16).unwrap_or(0));
        let probes = counts.next().unwrap_or(0);
        let lost = counts.next().unwrap_or(0).min(probes);
        if probes > 0 {
            days.insert(day, Probes { probes, lost });
        }
        day += 1;
    }
    days
}

/// Encodes each day as `<probes>.<lost>`, omitting `.<lost>` if no probe was lost. A day that does
/// not directly follow the previous one is preceded by `+<day number>`. All numbers are
/// hexadecimal, and the items are separated by spaces.
fn encode_days(days: &Days) -> String {
    let mut words = Vec::new();
    let mut next_day = 0;
    for (&day, &Probes { probes, lost }) in days {
        if day != next_day {
            words.push(format!("+{day:x}"));
        }
        words.push(if lost > 0 { format!("{probes:x}.{lost:x}") } else { format!("{probes:x}") });
        next_day = day + 1;
    }
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::json::Field;
    use crate::fleet::{KeyRule, parse_fleet};

    const TODAY: u64 = 20_000;

    fn probes(probes: u32, lost: u32) -> Probes {
        Probes { probes, lost }
    }

    fn before(second: u64) -> Spans {
        Spans::new(vec![Span { until: Wall(second * 1_000), ..Span::ALL }])
    }

    #[test]
    fn changes_that_the_archive_lacks_outlast_newer_ones_and_the_target() {
        let web: Name = "web".parse().unwrap();
        let names =
            parse_fleet(br#"{"targets":["web h:1"]}"#, KeyRule::Waived).unwrap().catalogue();
        let states = [State::Up, State::Down].into_iter().cycle();
        let changes = Vec::from_iter((1..=3_000).map(|second| Wall(second * 1_000)).zip(states));
        let now = Wall(TODAY * 86_400_000);
        for (unarchived, first, count, is_kept) in [(0, 2_000, 1_000, false), (5, 0, 1_005, true)] {
            let all = [(names.get(&web).unwrap(), Days::new(), changes.clone())].into_iter();
            let saved = DailyStats::default().updated(now, all, &before(unarchived));
            let kept = saved.targets[0].changes();
            assert_eq!((kept[0], kept.len()), (changes[first], count));
            let removed = saved.updated(now, std::iter::empty(), &before(unarchived));
            assert_eq!(removed.target(&web).is_some(), is_kept);
        }
    }

    #[test]
    fn days_are_kept_longer_than_records_and_never_count_twice() {
        let dir = tempfile::tempdir().unwrap();
        let web: Name = "web".parse().unwrap();
        let names =
            parse_fleet(br#"{"targets":["web h:1"]}"#, KeyRule::Waived).unwrap().catalogue();
        assert_eq!(DailyStats::read(dir.path(), &names).unwrap(), DailyStats::default());
        let [first, second, today] = [TODAY - 2, TODAY - 1, TODAY];
        let days = [(first, probes(24, 1)), (second, probes(24, 0)), (today, probes(10, 3))];
        let all = [(names.get(&web).unwrap(), Days::from(days), Vec::new())].into_iter();
        let now = Wall(TODAY * 86_400_000);
        DailyStats::default().updated(now, all, &Spans::default()).save(dir.path()).unwrap();
        let saved = DailyStats::read(dir.path(), &names).unwrap();
        assert_eq!(saved.days(&web, Days::new()), Days::from(days));
        // Some records are gone, and there are new ones.
        let counted = Days::from([(second, probes(7, 5)), (today, probes(12, 3))]);
        let expected = [days[0], days[1], (today, probes(12, 3))];
        assert_eq!(saved.days(&web, counted), Days::from(expected));
        // A target that has left may come back, within a year.
        for (later, is_kept) in [(365, true), (366, false)] {
            let now = Wall((TODAY + later) * 86_400_000);
            let known =
                saved.updated(now, std::iter::empty(), &Spans::default()).days(&web, Days::new());
            assert_eq!(!known.is_empty(), is_kept, "{later}");
        }
    }

    #[test]
    fn saved_changes_count_until_the_first_certain_record() {
        let web: Name = "web".parse().unwrap();
        let changes = |text: &str| -> Vec<StateChange> {
            let state =
                |c| LETTERS.iter().find(|(letter, _)| *letter == c).map(|(_, state)| *state);
            let all =
                text.chars().zip(1..).filter_map(|(c, at)| Some((Wall(at * 1_000), state(c)?)));
            all.collect()
        };
        for (saved, until, known, from, expected) in [
            ("u  d u   ", 9, "u d u   d", 7, "u  d u  d"),
            // An outage continues across the splice.
            ("u  d     ", 9, "u d    u ", 7, "u  d   u "),
            ("u  d     ", 9, "u d      ", 3, "u d      "),
            // Nothing was saved for a while.
            ("u  d     ", 4, "u   u  d ", 7, "u   u  d "),
            ("         ", 9, "u d u    ", 4, "   du    "),
        ] {
            let target = SavedTarget {
                name: web.clone(),
                id: None,
                days: String::new(),
                changes: Some(encode_changes(&changes(saved))),
            };
            let file = DailyStats { targets: vec![target], until: Some(Wall(until * 1_000)) };
            let mut expected = changes(expected);
            expected.dedup_by_key(|(_, state)| *state);
            assert_eq!(file.timeline(&web, &changes(known), &before(from)), expected, "{saved}");
        }
        let known = changes("u d");
        assert_eq!(DailyStats::default().timeline(&web, &known, &before(2)), known);
        assert_eq!(decode_changes("u5 q7 d é x1"), [(Wall(5), State::Up), (Wall(6), State::Stale)]);
    }

    #[test]
    fn a_year_of_five_hundred_targets_takes_two_mib() {
        let counted = (TODAY..TODAY + 400).chain([90_000]).map(|day| (day, probes(25_920, 920)));
        let year = DailyStats::default().days(&"web".parse().unwrap(), counted.collect());
        let first = year.first_key_value().map(|(day, _)| *day);
        assert_eq!((year.len(), first), (366, Some(TODAY + 35)));
        let target = |no| SavedTarget {
            name: format!("a-rather-long-name-{no}").parse().unwrap(),
            id: Some(TargetId::default()),
            days: encode_days(&year),
            changes: None,
        };
        let bytes =
            DailyStats { targets: (0..500).map(target).collect(), until: None }.json().len();
        assert!(bytes < 2 * 1024 * 1024, "{bytes}");
        assert_eq!(decode_days(&encode_days(&year)), year);
        // Even in a damaged file, no day has more lost probes than probes. Three counts are of an
        // earlier version.
        let damaged = decode_days("+zz 5.9.7 x +4e20 .1 7..3");
        assert_eq!(damaged, Days::from([(0, probes(5, 5)), (TODAY + 1, probes(7, 0))]));
    }
}
