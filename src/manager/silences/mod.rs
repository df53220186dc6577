//! Which targets are muted. They are still probed and shown, but there are no alerts. A target is
//! muted by maintenance in the fleet file, or by a silence. Silences are kept in `silences.json` in
//! the data directory.
//!
//! Pure but for loading and saving: time is an argument.

pub(crate) mod exclusions;

use std::path::Path;
use std::slice::from_ref;
use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::json::object_fields;
use crate::base::keyword::words;
use crate::base::text;
use crate::base::units::{HostPort, spoken_duration, utc_text};
use crate::model::config::{Edits, Fleet, FleetTarget, Part};
use crate::model::maintenance::{Called, Pattern, Span, means};
use crate::model::{Name, Wall};
use crate::sys::files;

const FILE: &str = "silences.json";
/// Most silences kept. Beyond that, the oldest ones that are over are deleted.
pub const SILENCES_MAX: usize = 1_000;
const LASTING_MIN: Duration = Duration::from_secs(1);
pub const LASTING_MAX: Duration = Duration::from_secs(30 * 86_400);
/// Most patterns named in a line.
const NAMED_MAX: usize = 8;

words! {
    pub enum Cause {
        Maintenance = "maintenance",
        Silence = "silence",
    }
}

/// One time in which some targets are muted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Muting {
    pub cause: Cause,
    /// At least one; a silence has just one.
    pub targets: Vec<Pattern>,
    pub from: Wall,
    pub until: Wall,
    /// It ends before that when all these targets are up.
    pub until_up: Option<bool>,
    pub note: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ask {
    /// Begins a silence for each pattern, now or later. It replaces the one that the pattern has then.
    Silence { targets: Vec<Pattern>, from: Option<Wall>, until: Wall, until_up: bool, note: String },
    /// Ends the silences of these patterns, or all.
    Unsilence(Option<Vec<Pattern>>),
}

/// See [`Silences::muted`].
pub struct Muted<'a> {
    now: Wall,
    /// What mutes targets now.
    pub open: Vec<(Cause, &'a [Pattern])>,
    /// What does at other times; `None`: the same.
    others: Option<(&'a Silences, &'a Fleet)>,
}

impl Muted<'_> {
    /// Why a target is muted at some time, if it is. This is fast for the present.
    pub fn cause(&self, is: Called<'_>, at: Wall) -> Option<Cause> {
        let others = self.others.filter(|_| at != self.now);
        let others = others.map(|(silences, fleet)| silences.open(fleet, at));
        let open: &Vec<_> = others.as_ref().unwrap_or(&self.open);
        // Silences follow their targets. Maintenance means names of its time.
        let was = self.others.map_or(is, |(_, fleet)| fleet.edits.was(is, at));
        let is_muted = |(cause, targets): &&(Cause, &[Pattern])| {
            means(targets, if *cause == Cause::Silence { is } else { was })
        };
        open.iter().find(is_muted).map(|(cause, _)| *cause)
    }

    /// Returns the times within `window` that reports exclude for a target.
    pub(crate) fn excluded(&self, target: Called<'_>, window: Span) -> Vec<Span> {
        let Some((_, fleet)) = self.others else { return Vec::new() };
        exclusions::spans_of(&exclusions::exclusions(fleet, window), &fleet.edits, target)
    }

    /// Why the agents of a group are muted now, if they are: they are where its targets are.
    pub fn cause_of_group(&self, group: &Name) -> Option<Cause> {
        let is_muted =
            |(_, of): &&(Cause, &[Pattern])| of.iter().any(|pattern| pattern.means_group(group));
        self.open.iter().find(is_muted).map(|(cause, _)| *cause)
    }
}

/// All silences, the oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Silences {
    silences: Vec<Muting>,
    /// Targets are called as they were then.
    named_at: Option<Wall>,
}

object_fields!(Muting: cause, targets, from, until, until_up, note);
object_fields!(Silences: silences, named_at);

impl Silences {
    /// Reads the file in a data directory. Without a file there are none. A damaged one is renamed,
    /// so that a new one can be written.
    pub fn load(data: &Path) -> Result<Silences> {
        Ok(files::load_own(&data.join(FILE), "a list of silences")?.unwrap_or_default())
    }

    pub fn save(&self, data: &Path) -> Result<()> {
        files::keep(&data.join(FILE), self)
    }

    /// Calls targets as they are called now. Returns whether there is something to save.
    pub fn follow(&mut self, edits: &Edits) -> bool {
        let then = self.named_at.replace(edits.latest).unwrap_or_default();
        for pattern in self.silences.iter_mut().flat_map(|silence| &mut silence.targets) {
            let Ok(name) = pattern.as_str().parse() else { continue };
            let now = edits.names.now(&name, then);
            *pattern = now.as_str().parse().expect("a name is a pattern");
        }
        then < edits.latest && !self.silences.is_empty()
    }

    /// Which targets are muted `now`, and at other times.
    pub fn muted<'a>(&'a self, fleet: &'a Fleet, now: Wall) -> Muted<'a> {
        Muted { now, open: self.open(fleet, now), others: Some((self, fleet)) }
    }

    fn open<'a>(&'a self, fleet: &'a Fleet, at: Wall) -> Vec<(Cause, &'a [Pattern])> {
        let windows = fleet.maintenance_at(at).iter();
        let windows = windows.filter(|w| w.next(at).is_some_and(|s| s.contains(at)));
        let silences = self.silences.iter().filter(|s| (s.from..s.until).contains(&at));
        let windows = windows.map(|window| (Cause::Maintenance, &*window.targets));
        windows.chain(silences.map(|silence| (Cause::Silence, &*silence.targets))).collect()
    }

    /// When something begins or ends next that mutes targets.
    pub fn changes_at(&self, fleet: &Fleet, now: Wall) -> Option<Wall> {
        let windows = fleet.maintenance.iter().filter_map(|window| window.next(now));
        let windows = windows.flat_map(|span| [span.from, span.until]);
        let silences = self.silences.iter().flat_map(|silence| [silence.from, silence.until]);
        windows.chain(silences).filter(|at| *at > now).min()
    }

    /// The silences that are not over, and the current or next window of each maintenance, in order
    /// of beginning.
    pub fn entries(&self, fleet: &Fleet, now: Wall) -> Vec<Muting> {
        let windows = fleet.maintenance.iter().filter_map(|window| {
            let (targets, Span { from, until }) = (window.targets.clone(), window.next(now)?);
            let (until_up, note) = (None, String::new());
            Some(Muting { cause: Cause::Maintenance, targets, from, until, until_up, note })
        });
        // One that was lifted before it began ends when it begins.
        let silences = self.silences.iter().filter(|of| of.until > now.max(of.from)).cloned();
        let mut entries: Vec<Muting> = windows.chain(silences).collect();
        entries.sort_by_key(|entry| (entry.from, entry.until));
        entries
    }

    /// Carries out a command. Returns a line that says what was done. Errors: a pattern matches no
    /// target, there is no such silence, or there are too many.
    pub fn change(&mut self, ask: &Ask, fleet: &Fleet, now: Wall) -> Result<String> {
        match ask {
            Ask::Silence { targets, from, until, until_up, note } => {
                let stray = targets.iter().find(|pattern| !fleet.has(pattern));
                if let Some(stray) = stray.filter(|_| !fleet.targets.is_empty()) {
                    return Err(Error::new(fleet.unknown(stray.as_str())));
                }
                let (targets, note) = (targets.clone(), note.clone());
                let (cause, until_up) = (Cause::Silence, until_up.then_some(true));
                let (from, until) = (from.unwrap_or(now), *until);
                self.silence(Muting { cause, targets, from, until, until_up, note }, now)
            }
            Ask::Unsilence(which) => self.unsilence(which.as_deref(), now),
        }
    }

    fn silence(&mut self, all: Muting, now: Wall) -> Result<String> {
        for one in &all.targets {
            let same = |old: &&mut Muting| old.until > all.from && old.targets[0] == *one;
            self.silences.iter_mut().filter(same).for_each(|old| old.until = all.from);
            if self.silences.len() == SILENCES_MAX {
                let over = self.silences.iter().position(|silence| silence.until <= all.from);
                let most = || Error::new(format!("there can be at most {SILENCES_MAX} silences"));
                self.silences.remove(over.ok_or_else(most)?);
            }
            self.silences.push(Muting { targets: vec![one.clone()], ..all.clone() });
        }
        let colon = if all.note.is_empty() { "" } else { ": " };
        let (targets, until) = (names(&all.targets), all.until_text());
        let from = Some(all.from).filter(|from| *from > now);
        let from = from.map(|from| format!(" from {}", utc_text(from))).unwrap_or_default();
        Ok(format!("silence of {targets}{from} until {until}{colon}{}", all.note))
    }

    /// The silences that last until their targets are up, which all of them are.
    pub fn answered(&self, fleet: &Fleet, at: Wall, is_up: impl Fn(&Name) -> bool) -> Vec<Pattern> {
        let open = self.silences.iter().filter(|s| (s.from..s.until).contains(&at));
        let open = open.filter(|silence| silence.until_up == Some(true));
        let patterns = open.map(|silence| &silence.targets[0]);
        patterns.filter(|pattern| all_up(pattern, fleet, &is_up)).cloned().collect()
    }

    fn unsilence(&mut self, which: Option<&[Pattern]>, now: Wall) -> Result<String> {
        let open = self.silences.iter().filter(|silence| silence.until > now);
        let open: Vec<Pattern> = open.flat_map(|silence| &silence.targets).cloned().collect();
        // A pattern without a silence of its own means those of the names that it matches.
        let means = |one: &Pattern, of: &Pattern| {
            one == of || !open.contains(one) && one.matches(of.as_str())
        };
        let is_stray = |one: &&Pattern| !open.iter().any(|of| means(one, of));
        if let Some(stray) = which.unwrap_or_default().iter().find(is_stray) {
            let wider = open.iter().filter(|pattern| pattern.matches(stray.as_str()));
            let wider: Vec<Pattern> = wider.cloned().collect();
            let but = if wider.is_empty() { "" } else { ", but one of " };
            let text = format!("there is no silence of {stray}{but}{}", names(&wider));
            return Err(Error::new(text));
        }
        let mut lifted = Vec::new();
        for silence in self.silences.iter_mut().filter(|silence| silence.until > now) {
            let of = &silence.targets[0];
            if which.is_none_or(|which| which.iter().any(|one| means(one, of))) {
                silence.until = now.max(silence.from);
                lifted.push(of.clone());
            }
        }
        Ok(match &lifted[..] {
            [] => "nothing is silenced".to_string(),
            lifted => format!("silence of {} is lifted", names(lifted)),
        })
    }
}

impl Muting {
    pub fn until_text(&self) -> String {
        self.until_up.map_or_else(|| utc_text(self.until), |_| "up again".to_string())
    }
}

/// A silence's length as people give it.
pub fn lasting(text: &str) -> std::result::Result<Duration, String> {
    let lasting = spoken_duration(text).ok();
    let fits = |d: &Duration| (LASTING_MIN..=LASTING_MAX).contains(d);
    lasting.filter(fits).ok_or_else(|| "expected a duration from 1s to 30d".to_string())
}

/// Whether a pattern matches targets that are all up.
pub fn all_up(pattern: &Pattern, fleet: &Fleet, is_up: impl Fn(&Name) -> bool) -> bool {
    let is_meant = |target: &&FleetTarget| means(from_ref(pattern), target.called());
    let mut targets = fleet.targets.iter().filter(is_meant).peekable();
    targets.peek().is_some() && targets.all(|target| is_up(&target.name))
}

pub fn names(patterns: &[Pattern]) -> String {
    let names: Vec<&str> = patterns.iter().map(Pattern::as_str).collect();
    text::listed(&names, NAMED_MAX)
}

/// The patterns that people mean by names, patterns and addresses.
pub fn patterns(texts: &[String], fleet: &Fleet) -> Result<Vec<Pattern>> {
    let mut patterns = Vec::new();
    for text in texts {
        let address = text.parse::<HostPort>();
        let there = fleet.targets.iter().filter(|target| address.as_ref() == Ok(&target.address));
        let names = there.map(|target| target.name.as_str()).chain([&**text]);
        let found: Vec<Pattern> = names.filter_map(|name| name.parse().ok()).collect();
        if found.is_empty() {
            return Err(Error::new(fleet.unknown(text)));
        }
        patterns.extend(found);
    }
    Ok(patterns)
}

/// The part of a fleet that people mean by these; everything by none.
pub fn part(texts: &[String], fleet: &Fleet) -> Result<Part> {
    let patterns = patterns(texts, fleet)?;
    match patterns.iter().find(|pattern| !fleet.has(pattern)) {
        Some(stray) => Err(Error::new(fleet.unknown(stray.as_str()))),
        None if patterns.is_empty() => Ok(Part::default()),
        None => Ok(fleet.part(&patterns)),
    }
}

#[cfg(test)]
mod tests;
