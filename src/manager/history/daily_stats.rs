//! What is kept of each target for a year, in the file `days.json`, as records are deleted sooner: its
//! probes by day, and when it was up and down.
//!
//! Always: a day's probes come from one place, its records or this file, whichever counts more. So no day
//! counts twice.

use std::collections::{BTreeMap, HashSet};
use std::path::Path;

use crate::base::error::Result;
use crate::base::json::object_fields;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::timeline::StateChange;
use crate::model::config::NameHistory;
use crate::model::stats::charts::{Probes, Series};
use crate::model::{Name, Wall};
use crate::sys::files;

const FILE: &str = "days.json";
/// Days kept of a target: the latest, whatever the clock says; and changes.
const DAYS_MAX: usize = 366;
const CHANGES_MAX: usize = 1_000;
const LETTERS: [(char, State); 4] =
    [('u', State::Up), ('s', State::Slow), ('d', State::Down), ('x', State::Stale)];

/// The probes of all agents together, by the number of the day since 1970.
pub type Days = BTreeMap<u64, Probes>;

/// The file. Without one, nothing is saved.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Saved {
    /// By name.
    targets: Vec<SavedTarget>,
    /// Until when their changes are known.
    until: Option<Wall>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct SavedTarget {
    name: Name,
    days: String,
    changes: Option<String>,
}

object_fields!(Saved: targets, until);
object_fields!(SavedTarget: name, days, changes);

impl Saved {
    /// Reads the file in a data directory, with targets as they are called now. A damaged one counts as none.
    pub fn load(data: &Path, names: &NameHistory) -> Saved {
        let saved: Saved = files::load(&data.join(FILE)).ok().flatten().unwrap_or_default();
        saved.called(names)
    }

    /// The same without what is forgotten, with targets as they are called now.
    pub fn called(mut self, names: &NameHistory) -> Saved {
        let until = self.until.unwrap_or_default();
        self.targets.retain(|target| !names.has_forgotten(&target.name, until));
        for target in &mut self.targets {
            target.name = names.now(&target.name, until).clone();
        }
        self.targets.sort_by(|a, b| a.name.cmp(&b.name));
        self
    }

    /// Renames a damaged file, so that another can be written.
    pub fn check(data: &Path) -> Result<()> {
        files::load_own::<Saved>(&data.join(FILE), "the days of targets").map(drop)
    }

    pub fn save(&self, data: &Path) -> Result<()> {
        files::keep(&data.join(FILE), self)
    }

    /// What is known `until` then of each target, and what was of those that have left: they may come back.
    pub fn next<'n>(
        &self,
        until: Wall,
        targets: impl Iterator<Item = (&'n Name, Days, Vec<StateChange>)>,
    ) -> Saved {
        let target = |(name, days, changes): (&Name, Days, Vec<StateChange>)| {
            let latest = &changes[changes.len().saturating_sub(CHANGES_MAX)..];
            let changes = Some(changes_text(latest));
            SavedTarget { name: name.clone(), days: days_text(&days), changes }
        };
        let mut targets: Vec<SavedTarget> = targets.map(target).collect();
        let listed: HashSet<Name> = targets.iter().map(|target| target.name.clone()).collect();
        let year = (until.0 / Series::Days.size().0).saturating_sub(DAYS_MAX as u64);
        let is_left = |old: &&SavedTarget| {
            let last = read_days(&old.days).last_key_value().map_or(0, |(day, _)| *day);
            !listed.contains(&old.name) && last > year
        };
        targets.extend(self.targets.iter().filter(is_left).cloned());
        Saved { targets, until: Some(until) }
    }

    fn target(&self, name: &Name) -> Option<&SavedTarget> {
        let place = self.targets.binary_search_by(|target| target.name.cmp(name));
        place.ok().map(|place| &self.targets[place])
    }

    /// The timeline of a target, of which `known` is certain only from `from` on.
    pub fn timeline(&self, target: &Name, known: &[StateChange], from: Wall) -> Vec<StateChange> {
        let saved = self.target(target).and_then(|target| target.changes.as_deref());
        let Some((saved, until)) = saved.zip(self.until) else { return known.to_vec() };
        let (from, mut all) = (from.min(until), read_changes(saved));
        all.retain(|(at, _)| *at < from);
        let next = known.partition_point(|(at, _)| *at <= from);
        let then = next.checked_sub(1).map_or(State::Stale, |last| known[last].1);
        all.push((from, then));
        all.extend(&known[next..]);
        all.dedup_by_key(|(_, state)| *state);
        all
    }

    /// The days of a target, with those that its records count.
    pub fn days(&self, target: &Name, mut counted: Days) -> Days {
        let saved = self.target(target).map(|target| read_days(&target.days));
        for (day, saved) in saved.unwrap_or_default() {
            let known = counted.entry(day).or_default();
            if known.probes < saved.probes {
                *known = saved;
            }
        }
        while counted.len() > DAYS_MAX {
            counted.pop_first();
        }
        counted
    }
}

/// A letter for each state, and in hexadecimal how many milliseconds after the last one it began.
fn changes_text(changes: &[StateChange]) -> String {
    let mut last = 0;
    let word = |(at, state): &StateChange| {
        let letter =
            LETTERS.iter().find(|(_, known)| known == state).map_or('x', |(letter, _)| *letter);
        format!("{letter}{:x}", at.0 - std::mem::replace(&mut last, at.0))
    };
    changes.iter().map(word).collect::<Vec<String>>().join(" ")
}

fn read_changes(text: &str) -> Vec<StateChange> {
    let mut last = 0u64;
    let change = |word: &str| {
        let (_, state) = LETTERS.iter().find(|(letter, _)| word.starts_with(*letter))?;
        last = last.saturating_add(u64::from_str_radix(&word[1..], 16).ok()?);
        Some((Wall(last), *state))
    };
    text.split(' ').filter_map(change).collect()
}

fn read_days(text: &str) -> Days {
    let (mut days, mut day) = (Days::new(), 0);
    for word in text.split(' ') {
        if let Some(number) = word.strip_prefix('+') {
            day = u32::from_str_radix(number, 16).unwrap_or_default().into();
            continue;
        }
        // Earlier versions also wrote how many were lost while the target was muted.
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

/// For each day `probes.lost` in hexadecimal, without a zero at the end, and `+` with its number where it
/// does not follow the one before.
fn days_text(days: &Days) -> String {
    let mut next = 0;
    let word = |(day, bar): (&u64, &Probes)| {
        let jump = if *day == next { String::new() } else { format!("+{day:x} ") };
        next = day + 1;
        let lost = if bar.lost > 0 { format!(".{:x}", bar.lost) } else { String::new() };
        format!("{jump}{:x}{lost}", bar.probes)
    };
    days.iter().map(word).collect::<Vec<String>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::json::Field;

    const TODAY: u64 = 20_000;

    fn probes(probes: u32, lost: u32) -> Probes {
        Probes { probes, lost }
    }

    #[test]
    fn days_are_kept_longer_than_records_and_never_count_twice() {
        let dir = tempfile::tempdir().unwrap();
        let web: Name = "web".parse().unwrap();
        let names = NameHistory::default();
        assert_eq!(Saved::load(dir.path(), &names), Saved::default());
        let [first, second, today] = [TODAY - 2, TODAY - 1, TODAY];
        let days = [(first, probes(24, 1)), (second, probes(24, 0)), (today, probes(10, 3))];
        let all = [(&web, Days::from(days), Vec::new())].into_iter();
        let now = Wall(TODAY * 86_400_000);
        Saved::default().next(now, all).save(dir.path()).unwrap();
        let saved = Saved::load(dir.path(), &names);
        assert_eq!(saved.days(&web, Days::new()), Days::from(days));
        // Some records are gone, and there are new ones.
        let counted = Days::from([(second, probes(7, 5)), (today, probes(12, 3))]);
        let expected = [days[0], days[1], (today, probes(12, 3))];
        assert_eq!(saved.days(&web, counted), Days::from(expected));
        // A target that has left may come back, within a year.
        for (later, is_kept) in [(365, true), (366, false)] {
            let now = Wall((TODAY + later) * 86_400_000);
            let known = saved.next(now, std::iter::empty()).days(&web, Days::new());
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
            // An outage goes on.
            ("u  d     ", 9, "u d    u ", 7, "u  d   u "),
            ("u  d     ", 9, "u d      ", 3, "u d      "),
            // Nothing was saved for a while.
            ("u  d     ", 4, "u   u  d ", 7, "u   u  d "),
            ("         ", 9, "u d u    ", 4, "   du    "),
        ] {
            let target = SavedTarget {
                name: web.clone(),
                days: String::new(),
                changes: Some(changes_text(&changes(saved))),
            };
            let file = Saved { targets: vec![target], until: Some(Wall(until * 1_000)) };
            let mut expected = changes(expected);
            expected.dedup_by_key(|(_, state)| *state);
            assert_eq!(
                file.timeline(&web, &changes(known), Wall(from * 1_000)),
                expected,
                "{saved}"
            );
        }
        let known = changes("u d");
        assert_eq!(Saved::default().timeline(&web, &known, Wall(2_000)), known);
        assert_eq!(read_changes("u5 q7 d é x1"), [(Wall(5), State::Up), (Wall(6), State::Stale)]);
    }

    #[test]
    fn a_year_of_five_hundred_targets_takes_two_mib() {
        let counted = (TODAY..TODAY + 400).chain([90_000]).map(|day| (day, probes(25_920, 920)));
        let year = Saved::default().days(&"web".parse().unwrap(), counted.collect());
        let first = year.first_key_value().map(|(day, _)| *day);
        assert_eq!((year.len(), first), (366, Some(TODAY + 35)));
        let target = |no| SavedTarget {
            name: format!("a-rather-long-name-{no}").parse().unwrap(),
            days: days_text(&year),
            changes: None,
        };
        let bytes = Saved { targets: (0..500).map(target).collect(), until: None }.json().len();
        assert!(bytes < 2 * 1024 * 1024, "{bytes}");
        assert_eq!(read_days(&days_text(&year)), year);
        // Even in a damaged file, no day has more lost probes than probes. Three counts are of an earlier
        // version.
        let damaged = read_days("+zz 5.9.7 x +4e20 .1 7..3");
        assert_eq!(damaged, Days::from([(0, probes(5, 5)), (TODAY + 1, probes(7, 0))]));
    }
}
