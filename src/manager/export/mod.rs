//! Exports results to InfluxDB. Each export has a thread that tails the histories on disk and sends
//! their results, and a file that records its progress.
//!
//! Delivery is at least once: the read position advances only after the receiver has responded to a
//! batch, and it is saved periodically, so the last few seconds may be sent again after a restart.
//! Records that retention deleted before they were sent are counted as missed. Results that the
//! receiver rejected permanently are counted as refused.

use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::base::crc32::crc32;
use crate::base::error::{Error, Result};
use crate::base::json::object_fields;
use crate::base::secret::{Credentials, Secret, export_secrets};
use crate::base::text::truncate;
use crate::base::units::format_age;
use crate::fleet::{Match, Matcher, Selection};
use crate::manager::shared::Shared;
use crate::manager::store::agent_state::history_dir;
use crate::manager::store::clock_correction::ClocksCache;
use crate::manager::store::matching::HistoryMatcher;
use crate::manager::store::tail::{Positions, Tail, positions};
use crate::model::alert::{Condition, Subject, TimedCondition};
use crate::model::influx::ExportRule;
use crate::model::maintenance::Pattern;
use crate::model::record::Record;
use crate::model::{Id, Name, NameInterner, Wall};
use crate::net::backoff::backoff_delay;
use crate::net::delivery::Route;
use crate::net::http::{DeliveryError, Dialer, PermanentStatuses, Post, Retry};
use crate::sys::files::{self, StateFile};
use crate::sys::threads::{self, STACK_BYTES, lock};
use crate::sys::{clock, environment};

/// How often the histories are checked for new results.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The minimum time between two saves of the file that records an export's progress.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
/// The approximate maximum number of records in a batch.
const BATCH_RECORDS: usize = 5_000;
/// The approximate maximum size of a batch. One summary record can expand to thousands of results.
const BATCH_BYTES: usize = 4 * 1024 * 1024;
/// The status codes with which InfluxDB rejects invalid lines (see the responses under "Write data"
/// in its API documentation).
const REFUSALS: PermanentStatuses = PermanentStatuses { content: &[400, 422], everything: &[] };
/// The same for a URL that has yet to accept anything. InfluxDB also answers 400 if that lacks `org`
/// or `db`.
const FIRST_REFUSALS: PermanentStatuses = PermanentStatuses { content: &[422], everything: &[] };
/// How InfluxDB says that it has stored what it could, as when some or all results are older than it keeps.
const REFUSAL_WORDS: &[&str] = &["partial write", "retention period"];

/// The persistent state of an export.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// The sequence number of the last exported record of each agent run, or `None` before the
    /// histories are first read.
    places: Option<Positions>,
    /// The number of results that the receiver has accepted.
    pub delivered: u64,
    /// The number of records that were deleted or unreadable before they could be sent.
    pub missed: u64,
    /// The number of results that the receiver has rejected permanently.
    pub refused: u64,
    pub delivered_at: Option<Wall>,
    /// When deliveries began to fail, and the latest error. `None` if deliveries are not failing.
    pub failing: Option<(Wall, String)>,
    /// The checksum of the URL that last accepted a request. The URL itself may be secret.
    working_url: Option<u64>,
}

object_fields!(Progress: places, delivered, missed, refused, delivered_at, failing, working_url);

impl Progress {
    /// Returns whether the URL with this `checksum` has accepted results. Earlier releases saved only
    /// the number of those.
    fn has_delivered_to(&self, checksum: u64) -> bool {
        self.working_url.map_or(self.delivered > 0, |working| working == checksum)
    }
}

/// An export's configuration and progress, for display.
pub type ExportRow = (ExportRule, Progress);

fn progress_file(data: &Path, name: &Name) -> StateFile {
    StateFile::new(data.join("exports").join(format!("{name}.json")), "an export's progress")
}

/// The running exports, by name.
#[derive(Debug, Default)]
pub struct Exports {
    running: Mutex<BTreeMap<Name, Arc<Export>>>,
    /// Each export's condition, and the reason if the export is disabled. This lock is separate
    /// from `running`, and is never held during disk I/O.
    conditions: Mutex<BTreeMap<Subject, (Option<TimedCondition>, String)>>,
}

#[derive(Debug)]
struct Export {
    rule: ExportRule,
    progress: Mutex<Progress>,
    /// Whether the export has been stopped. The lock is held while the progress file is written, so
    /// that a stopped export can't recreate a file that has been removed.
    stopped: Mutex<bool>,
}

impl Exports {
    /// Starts and stops exports to match `rules`, and returns messages for the log.
    ///
    /// A changed export resumes from its saved progress. The progress of a removed export is
    /// deleted.
    pub fn set_rules(&self, manager: &Arc<Shared>, rules: &[ExportRule]) -> Result<Vec<String>> {
        self.update_conditions(rules, manager.now());
        let mut exports = lock(&self.running);
        exports.retain(|_, export| {
            let is_unchanged = rules.contains(&export.rule);
            *lock(&export.stopped) = !is_unchanged;
            is_unchanged
        });
        let mut notices = manager
            .forget_removed("export", |name| rules.iter().any(|rule| rule.name.as_str() == name))?;
        for rule in rules {
            if exports.contains_key(&rule.name) {
                continue;
            }
            let export = Export::load(manager, rule)?;
            match rule.check_environment(&environment::variable) {
                Ok(()) => export.start(manager)?,
                Err(problem) => {
                    notices.push(format!("export {} is disabled: {problem}", rule.name));
                    lock(&export.progress).failing = Some((manager.now(), problem));
                }
            }
            exports.insert(rule.name.clone(), export);
        }
        Ok(notices)
    }

    /// Records whether each export in `rules` is enabled or disabled, for use in alerts. A
    /// condition that hasn't changed keeps its start time.
    fn update_conditions(&self, rules: &[ExportRule], now: Wall) {
        let mut conditions = lock(&self.conditions);
        let previous = std::mem::take(&mut *conditions);
        for rule in rules {
            let (condition, problem) = match rule.check_environment(&environment::variable) {
                Ok(()) => (Condition::Fine, String::new()),
                Err(problem) => (Condition::Trouble, problem),
            };
            let subject = Subject::Export(rule.name.clone());
            let before = previous.get(&subject).and_then(|(timed, _)| *timed);
            let unchanged = before.filter(|timed| timed.condition == condition);
            conditions.insert(subject, (unchanged.or(Some(condition.since(now))), problem));
        }
    }

    /// Returns the status of each export, for use in alerts. Each status is a pair of the export's
    /// condition (`Fine` if it is enabled, `Trouble` if not) and the reason why it is disabled. The
    /// reason is empty for an enabled export.
    pub fn conditions(&self) -> BTreeMap<Subject, (Option<TimedCondition>, String)> {
        lock(&self.conditions).clone()
    }

    /// Returns a snapshot of all exports, sorted by name.
    pub fn rows(&self) -> Vec<ExportRow> {
        let running = lock(&self.running);
        running.values().map(|it| (it.rule.clone(), lock(&it.progress).clone())).collect()
    }
}

/// The working state of an export thread: its read position and the batch being sent.
#[derive(Default)]
struct Outbox {
    /// The read position, or `None` before the histories are first read.
    tail: Option<Tail>,
    names: NameInterner,
    clocks: ClocksCache,
    /// For each agent's history, the state needed to map its records to targets.
    matchers: HashMap<Id, HistoryMatcher>,

    /// The unsent part of the batch, in InfluxDB line protocol.
    text: String,
    /// The number of results in the batch.
    results: u64,
    /// The number of records that turned out to be deleted or unreadable while the batch was
    /// collected.
    missed: u64,
    /// The maximum request size in bytes, if there is one. It is halved whenever the server rejects
    /// a request as too large.
    part_bytes: Option<usize>,
    /// The number of results in the batch that were rejected permanently, and the latest reason.
    refused: Option<(u64, Error)>,
}

impl Export {
    fn load(manager: &Shared, rule: &ExportRule) -> Result<Arc<Export>> {
        files::ensure_dir(&manager.data().join("exports"))?;
        let progress = progress_file(manager.data(), &rule.name).load()?.unwrap_or_default();
        let progress = Mutex::new(progress);
        Ok(Arc::new(Export { rule: rule.clone(), progress, stopped: Mutex::default() }))
    }

    fn start(self: &Arc<Export>, manager: &Arc<Shared>) -> Result<()> {
        let running = Arc::clone(self);
        let manager = Arc::clone(manager);
        let name = format!("export-{}", self.rule.name);
        threads::start(&name, STACK_BYTES, move || running.run(&manager)).map(drop)
    }

    /// Runs the export's thread until the export is changed or removed from the fleet file.
    fn run(&self, manager: &Shared) {
        let mut outbox = Outbox::default();
        let mut failures = 0u32;
        let mut save_at = clock::mono();
        while !*lock(&self.stopped) {
            let delay = match self.send_batch(manager, &mut outbox) {
                Ok(has_more) => {
                    failures = 0;
                    if has_more { Duration::ZERO } else { POLL_INTERVAL }
                }
                Err(DeliveryError { error, retry }) => {
                    self.record_failure(manager, error.to_string());
                    failures += 1;
                    let retry_after =
                        if let Retry::After(pause) = retry { pause } else { Duration::ZERO };
                    backoff_delay(failures, clock::random()).max(retry_after)
                }
            };
            if clock::mono() >= save_at {
                self.save(manager);
                save_at = clock::mono().after(SAVE_INTERVAL);
            }
            clock::sleep(delay);
        }
    }

    /// Retries the pending batch, or else collects and sends the next one. Returns whether there
    /// may be more to send.
    fn send_batch(&self, manager: &Shared, outbox: &mut Outbox) -> Result<bool, DeliveryError> {
        // If the outbox still holds results, their delivery failed. Retry them instead of reading a
        // new batch.
        let has_more = outbox.results > 0 || self.collect(manager, outbox)?;
        self.deliver(manager, outbox)?;
        self.commit_batch(manager, outbox);
        Ok(has_more)
    }

    /// Creates a reader that resumes reading the agents' histories at the saved position. If no
    /// position was saved, reading starts as far back as the export's `since` setting, or at the
    /// next new record if `since` is unset.
    fn open_tail(&self, manager: &Shared) -> Result<Tail> {
        let since = self.rule.since.map_or(Wall::LAST, |since| manager.now().before(since));
        let saved = lock(&self.progress).places.clone();
        let start = saved.map_or_else(|| positions(manager.data(), since), Ok)?;
        Ok(Tail::new(manager.data(), start))
    }

    /// Reads the next batch into the outbox. Returns whether there may be more records.
    fn collect(&self, manager: &Shared, outbox: &mut Outbox) -> Result<bool> {
        let Outbox { tail, names, clocks, matchers, text, results, missed, .. } = outbox;
        let tail = match tail {
            Some(tail) => tail,
            None => tail.insert(self.open_tail(manager)?),
        };
        let fleet = manager.fleet();
        // If the export selects only whole groups, hide the agents outside those groups.
        let has_only_groups = self.rule.targets.iter().all(Pattern::is_group);
        let subscribed = fleet.select(&self.rule.targets);

        let records_per_run = (BATCH_RECORDS / tail.positions.len().max(1)).max(10);
        tail.poll(records_per_run, |entry| {
            let record = entry.line.map(|line| Record::parse_checked(line, names));
            // Count records as missed if they can't be parsed or were deleted before they could be
            // exported.
            let Some(Ok(record)) = record else {
                *missed += entry.span.count();
                return ControlFlow::Continue(());
            };
            let clocks = clocks.get(manager.data(), entry.agent, entry.id);
            let manager_time = |at| clocks.manager_time(entry.epoch, record.seq, at);
            let matcher = matchers.entry(entry.id).or_insert_with(|| {
                let dir = history_dir(manager.data(), entry.id);
                HistoryMatcher::new(&dir, entry.agent, &fleet.catalogue)
            });
            matcher.update(entry.agent, &fleet.catalogue);
            matcher.observe(entry.epoch, &record, manager_time(record.at));
            let is_shown = if has_only_groups {
                subscribed.has_agent(entry.agent)
            } else {
                !subscribed.withholds_agent(entry.agent)
            };
            if is_shown {
                *results +=
                    self.rule.write(text, entry.agent, &record, manager_time, |name, at| {
                        exported_name(matcher, &subscribed, name, at)
                    });
            }
            let is_full = text.len() >= BATCH_BYTES;
            if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })
    }

    /// Sends the batch, splitting it into smaller requests if the receiver rejects it as too large.
    /// Lines that are rejected permanently are dropped, and counted in `outbox.refused`.
    ///
    /// # Errors
    ///
    /// Fails if a request has to be retried. The unsent lines stay in the outbox.
    fn deliver(&self, manager: &Shared, outbox: &mut Outbox) -> Result<(), DeliveryError> {
        let ExportRule { url, proxy, token_file, timeout, .. } = &self.rule;
        let environment = &environment::variable;
        let endpoint = url.resolve(environment).map_err(Error::new)?;
        let dialer = Dialer::new(&manager.resolver);
        let route = Route::new(&dialer, proxy.as_ref(), environment).map_err(Error::new)?;
        let authorization = match token_file {
            Some(file) => {
                let token = files::read_token(&manager.fleet().base.join(file))?;
                Some(Secret::new(format!("Token {token}")))
            }
            None => endpoint.credentials.as_ref().map(Credentials::basic_authorization),
        };
        let mut headers = vec![("Content-Type", "text/plain; charset=utf-8")];
        headers.extend(authorization.as_ref().map(|value| ("Authorization", value.expose())));
        let checksum = u64::from(crc32(endpoint.url.to_string().as_bytes()));
        let secret_target = &export_secrets(&endpoint.url.target, url.source());
        while !outbox.text.is_empty() {
            let part = whole_lines(&outbox.text, outbox.part_bytes.unwrap_or(usize::MAX));
            let len = part.len();
            let line_count = part.lines().count();
            let has_delivered = lock(&self.progress).has_delivered_to(checksum);
            let refusals = if has_delivered { REFUSALS } else { FIRST_REFUSALS };
            let post = Post::new(&endpoint.url, &headers, part.as_bytes(), *timeout, refusals);
            let outcome = route
                .post(Post {
                    secret_target,
                    expects_no_page: true,
                    refusal_words: REFUSAL_WORDS,
                    ..post
                })
                .map_err(|failed| failed.reworded(|text| url.conceal(text, environment)));
            match outcome {
                Err(DeliveryError { retry: Retry::Shorter, .. }) if line_count > 1 => {
                    outbox.part_bytes = Some(len / 2);
                    continue;
                }
                Err(DeliveryError { error, retry: Retry::Shorter | Retry::SkipMessage }) => {
                    let already_refused = outbox.refused.take().map_or(0, |(count, _)| count);
                    outbox.refused = Some((already_refused + line_count as u64, error));
                }
                Err(failure) => return Err(failure),
                Ok(()) => lock(&self.progress).working_url = Some(checksum),
            }
            outbox.text.drain(..len);
        }
        Ok(())
    }

    /// Adds a completed batch to the export's progress. Logs a notice if the destination rejected
    /// any results, if records were deleted before they could be sent, or if delivery has recovered
    /// from a failure.
    fn commit_batch(&self, manager: &Shared, outbox: &mut Outbox) {
        let refusal = outbox.refused.take();
        let refused = refusal.as_ref().map_or(0, |(count, _)| *count);
        let delivered = std::mem::take(&mut outbox.results) - refused;
        let missed = std::mem::take(&mut outbox.missed);
        let now = manager.now();
        let mut progress = lock(&self.progress);
        let was_failing = progress.failing.take();
        progress.places = outbox.tail.as_ref().map(|tail| tail.positions.clone());
        progress.missed += missed;
        progress.refused += refused;
        progress.delivered += delivered;
        if delivered > 0 {
            progress.delivered_at = Some(now);
        }
        drop(progress);

        let name = &self.rule.name;
        if let Some((_, error)) = &refusal {
            manager.notice(format!("export {name}: refused results: {refused}: {error}"));
        }
        if missed > 0 {
            manager.notice(format!(
                "export {name}: missed records: {missed}, deleted before they were sent"
            ));
        }
        if let (Some((since, _)), None) = (was_failing, refusal) {
            manager
                .notice(format!("export {name}: delivered after {}", format_age(now.since(since))));
        }
    }

    /// Records a failed delivery. Only the first of consecutive failures is logged.
    fn record_failure(&self, manager: &Shared, error: String) {
        let mut progress = lock(&self.progress);
        let since = progress.failing.as_ref().map(|(since, _)| *since);
        progress.failing = Some((since.unwrap_or(manager.now()), error.clone()));
        drop(progress);
        if since.is_none() {
            manager.notice(format!("export {}: {error}", self.rule.name));
        }
    }

    /// Writes the progress file, unless the export has been stopped.
    fn save(&self, manager: &Shared) {
        let progress = lock(&self.progress).clone();
        let stopped = lock(&self.stopped);
        if !*stopped {
            let file = progress_file(manager.data(), &self.rule.name);
            manager.report_if_failed(file.save(&progress));
        }
    }
}

/// Returns the longest prefix of whole lines that fits in `bytes_max`, but at least one line.
fn whole_lines(text: &str, bytes_max: usize) -> &str {
    let last = truncate(text, bytes_max).rfind('\n').or_else(|| text.find('\n'));
    last.map_or(text, |end| &text[..=end])
}

/// Returns the target name and group under which a result is exported. Returns `None` if the target
/// was removed with `remove --with-data`, which hides its results.
fn exported_name(
    matcher: &Matcher,
    selection: &Selection,
    name: &Name,
    at: Wall,
) -> Option<(Name, Option<Name>)> {
    match matcher.find(name, at) {
        Match::Target(target) => {
            let group = target.group_at(at);
            let name = selection
                .former_name(target, group)
                .filter(|_| group != target.group_at(Wall::LAST));
            Some((name.unwrap_or(&target.label).clone(), group.cloned()))
        }
        Match::Unassigned => Some((name.clone(), None)),
        Match::Forgotten => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Exports {
        /// Returns the lines that the export `name` has yet to send.
        pub fn unsent(&self, manager: &Shared, name: &Name) -> String {
            let export = Arc::clone(&lock(&self.running)[name]);
            let mut outbox = Outbox::default();
            while export.collect(manager, &mut outbox).unwrap() {}
            outbox.text
        }
    }
}
