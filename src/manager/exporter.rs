//! The exports of a running manager. Each has a thread that follows the histories on disk and sends
//! results, and a file with its progress.
//!
//! Always: progress is only made when the receiver has taken the results. Results that retention
//! deleted before that are counted as missed, and those that the receiver refused as refused. After
//! a restart, the last few seconds may be sent again.

use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::json::object_fields;
use crate::base::text::cut;
use crate::base::units::age_text;
use crate::manager::shared::Shared;
use crate::manager::store::clock_correction::AllClocks;
use crate::manager::store::tail::{Positions, Tail, positions};
use crate::model::config::Part;
use crate::model::influx::ExportRule;
use crate::model::maintenance::Pattern;
use crate::model::record::Record;
use crate::model::{Mono, Name, NamesSeen, Wall};
use crate::net::backoff::back_off;
use crate::net::http::{self, Failed, Refusals, Retry};
use crate::sys::clock;
use crate::sys::files;
use crate::sys::threads::{self, STACK_BYTES, lock};

/// How often new results are looked for, and how often the place is saved at most.
const LOOK_EVERY: Duration = Duration::from_secs(2);
const SAVE_EVERY: Duration = Duration::from_secs(10);
/// A delivery has about this many records.
const BATCH_RECORDS: usize = 5_000;
/// And at most about this many bytes, as a summary has thousands of results.
const BATCH_BYTES: usize = 4 * 1024 * 1024;
/// InfluxDB answers so to lines that it can't take ("Write data", about responses).
const REFUSALS: Refusals = Refusals { content: &[400, 422], everything: &[] };

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// `None` before the first look.
    places: Option<Positions>,
    pub delivered: u64,
    /// Numbers that were deleted before they went out.
    pub missed: u64,
    pub refused: u64,
    pub delivered_at: Option<Wall>,
    pub failing: Option<(Wall, String)>,
}

object_fields!(Progress: places, delivered, missed, refused, delivered_at, failing);

pub type ExportRow = (ExportRule, Progress);

fn path(data: &Path, name: &Name) -> PathBuf {
    data.join("exports").join(format!("{name}.json"))
}

#[derive(Debug, Default)]
pub struct Exports(Mutex<BTreeMap<Name, Arc<Export>>>);

#[derive(Debug)]
struct Export {
    rule: ExportRule,
    progress: Mutex<Progress>,
    /// Locked while the file is written, so that none is written once it is removed.
    stopped: Mutex<bool>,
}

impl Exports {
    /// Follows a new fleet. A changed export goes on from what is on disk, a removed one is forgotten.
    /// Returns lines for the log.
    pub fn set_rules(&self, manager: &Arc<Shared>, rules: &[ExportRule]) -> Result<Vec<String>> {
        let mut exports = lock(&self.0);
        exports.retain(|_, export| {
            let stays = rules.contains(&export.rule);
            *lock(&export.stopped) = !stays;
            stays
        });
        let has = |name: &str| rules.iter().any(|rule| rule.name.as_str() == name);
        let notices = manager.forget_removed("export", has)?;
        for rule in rules {
            if !exports.contains_key(&rule.name) {
                exports.insert(rule.name.clone(), Export::start(manager, rule)?);
            }
        }
        Ok(notices)
    }

    pub fn rows(&self) -> Vec<ExportRow> {
        let row = |export: &Arc<Export>| (export.rule.clone(), lock(&export.progress).clone());
        lock(&self.0).values().map(row).collect()
    }
}

/// What the thread of an export has under way.
struct Outbox {
    tail: Tail,
    names: NamesSeen,
    clocks: AllClocks,
    /// What is about to be sent, how many results that is, and what was missed before it.
    text: String,
    results: u64,
    missed: u64,
    /// How much the receiver takes at once.
    part_bytes: usize,
    /// How many of these results it has refused for good, and why the last ones.
    refused: Option<(u64, Error)>,
}

impl Export {
    fn start(manager: &Arc<Shared>, rule: &ExportRule) -> Result<Arc<Export>> {
        files::ensure_dir(&manager.data().join("exports"))?;
        let progress = path(manager.data(), &rule.name);
        let progress = files::load_own(&progress, "an export's progress")?.unwrap_or_default();
        let export = Arc::new(Export {
            rule: rule.clone(),
            progress: Mutex::new(progress),
            stopped: Mutex::default(),
        });
        let (running, manager) = (Arc::clone(&export), Arc::clone(manager));
        let work = move || running.run(&manager);
        threads::start(&format!("export-{}", rule.name), STACK_BYTES, work)?;
        Ok(export)
    }

    /// The thread of an export. It ends when the fleet file does not have it any more.
    fn run(&self, manager: &Shared) {
        let (mut reader, mut failures, mut save_at) = (None, 0u32, Mono(0));
        while !*lock(&self.stopped) {
            let rest = match self.turn(manager, &mut reader) {
                Ok(has_more) => {
                    failures = 0;
                    if has_more { Duration::ZERO } else { LOOK_EVERY }
                }
                Err(Failed { error, next }) => {
                    self.failed(manager, error.to_string());
                    failures += 1;
                    let asked = if let Retry::Again(pause) = next { pause } else { Duration::ZERO };
                    back_off(failures, clock::random()).max(asked)
                }
            };
            if clock::mono() >= save_at {
                self.save(manager);
                save_at = clock::mono().after(SAVE_EVERY);
            }
            clock::sleep(rest);
        }
    }

    /// Sends the batch that was not taken yet, or else the next one. Returns whether there is more.
    fn turn(&self, manager: &Shared, reader: &mut Option<Outbox>) -> Result<bool, Failed> {
        let reader = match reader {
            Some(reader) => reader,
            None => reader.insert(self.begin(manager)?),
        };
        let has_more = reader.results > 0 || self.collect(manager, reader)?;
        self.deliver(manager, reader)?;
        self.taken(manager, reader);
        Ok(has_more)
    }

    /// Where to continue. A new export begins as configured.
    fn begin(&self, manager: &Shared) -> Result<Outbox> {
        let since = self.rule.since.map_or(Wall::LAST, |since| manager.now().before(since));
        let known = lock(&self.progress).places.clone();
        let places = known.map_or_else(|| positions(manager.data(), since), Ok)?;
        let (tail, names) = (Tail::new(manager.data(), places), NamesSeen::default());
        let (clocks, text) = (AllClocks::default(), String::new());
        let part_bytes = usize::MAX;
        Ok(Outbox { tail, names, clocks, text, results: 0, missed: 0, part_bytes, refused: None })
    }

    fn collect(&self, manager: &Shared, reader: &mut Outbox) -> Result<bool> {
        let Outbox { tail, names, clocks, text, results, missed, .. } = reader;
        let fleet = manager.fleet();
        let groups = fleet.targets.iter().filter_map(|of| Some((&of.name, of.group.as_ref()?)));
        let groups: HashMap<&Name, &Name> = groups.collect();
        let called = |name: &Name, then| {
            let name = fleet.edits.names.now(name, then);
            (name.clone(), groups.get(name).copied().cloned())
        };
        // Whoever gets only groups hears of no other agents.
        let groups_alone = self.rule.targets.iter().all(Pattern::is_group);
        let part = if groups_alone { fleet.part(&self.rule.targets) } else { Part::default() };
        let each = (BATCH_RECORDS / tail.places.len().max(1)).max(10);
        tail.poll(each, |heard| {
            let record = heard.line.map(|line| Record::parse_checked(line, names));
            // Lines that can't be read count as missed, too.
            let Some(Ok(record)) = record else {
                *missed += heard.span.count();
                return ControlFlow::Continue(());
            };
            let clocks = clocks.of(manager.data(), heard.agent, heard.id);
            let manager_time = |at| clocks.manager_time(heard.epoch, record.seq, at);
            if part.has_agent(heard.agent) {
                *results += self.rule.write(text, heard.agent, &record, manager_time, called);
            }
            let is_full = text.len() >= BATCH_BYTES;
            if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })
    }

    /// Sends the batch, in as many parts as the receiver wants. Errors: why the rest has to be sent
    /// again.
    fn deliver(&self, manager: &Shared, reader: &mut Outbox) -> Result<(), Failed> {
        let ExportRule { url, token_file, timeout, .. } = &self.rule;
        let read = |file: &String| files::read_token(&manager.fleet().base.join(file));
        let token =
            token_file.as_ref().map(read).transpose()?.map(|token| format!("Token {token}"));
        let mut headers = vec![("Content-Type", "text/plain; charset=utf-8")];
        headers.extend(token.as_deref().map(|token| ("Authorization", token)));
        while !reader.text.is_empty() {
            let part = whole_lines(&reader.text, reader.part_bytes);
            let (bytes, len, lines) = (part.as_bytes(), part.len(), part.lines().count());
            match http::post(&manager.resolver, url, &headers, bytes, *timeout, REFUSALS) {
                Err(Failed { next: Retry::Less, .. }) if lines > 1 => {
                    reader.part_bytes = len / 2;
                    continue;
                }
                Err(Failed { error, next: Retry::Less | Retry::SomethingElse }) => {
                    let before = reader.refused.take().map_or(0, |(count, _)| count);
                    reader.refused = Some((before + lines as u64, error));
                }
                accepted => accepted?,
            }
            reader.text.drain(..len);
        }
        Ok(())
    }

    /// Counts a batch as delivered or refused.
    fn taken(&self, manager: &Shared, reader: &mut Outbox) {
        let refusal = reader.refused.take();
        let refused = refusal.as_ref().map_or(0, |(count, _)| *count);
        let delivered = std::mem::take(&mut reader.results) - refused;
        let missed = std::mem::take(&mut reader.missed);
        let now = manager.now();
        let mut progress = lock(&self.progress);
        let failing = progress.failing.take().filter(|_| refusal.is_none());
        progress.places = Some(reader.tail.places.clone());
        progress.missed += missed;
        progress.refused += refused;
        progress.delivered += delivered;
        if delivered > 0 {
            progress.delivered_at = Some(now);
        }
        drop(progress);
        let notice = |text| manager.notice(format!("export {}: {text}", self.rule.name));
        if let Some((_, error)) = refusal {
            notice(format!("refused results: {refused}: {error}"));
        }
        if missed > 0 {
            notice(format!("missed records: {missed}, deleted before they were sent"));
        }
        if let Some((since, _)) = failing {
            notice(format!("delivered after {}", age_text(now.since(since))));
        }
    }

    fn failed(&self, manager: &Shared, error: String) {
        let mut progress = lock(&self.progress);
        let since = progress.failing.as_ref().map(|(since, _)| *since);
        progress.failing = Some((since.unwrap_or(manager.now()), error.clone()));
        drop(progress);
        if since.is_none() {
            manager.notice(format!("export {}: {error}", self.rule.name));
        }
    }

    fn save(&self, manager: &Shared) {
        let progress = lock(&self.progress).clone();
        let stopped = lock(&self.stopped);
        if *stopped {
            return;
        }
        if let Err(error) = files::keep(&path(manager.data(), &self.rule.name), &progress) {
            manager.failed(error.to_string());
        }
    }
}

/// As many lines as have at most so many bytes, but at least one.
fn whole_lines(text: &str, bytes_max: usize) -> &str {
    let last = cut(text, bytes_max).rfind('\n').or_else(|| text.find('\n'));
    last.map_or(text, |end| &text[..=end])
}
