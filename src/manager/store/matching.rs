//! Matches an agent's stored records to the targets in the catalogue.

use std::collections::HashMap;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::slice::from_ref;
use std::sync::Arc;

use super::history::read_former_names;
use super::replay;
use crate::fleet::{AgentNames, Catalogue, Matcher, Probing};
use crate::model::record::{Body, GapReason, Record, peek_result};
use crate::model::{Epoch, Name, Wall};
use crate::sys::journal::{Item, SegmentName, walk};

/// A [`Matcher`] that maps the records in one agent's history to targets, taking the agent's former
/// names into account.
///
/// To match a result, it needs the target's address from the `began` record that marks the start of
/// probing. If reading starts after that record, the matcher searches backwards for it.
pub struct HistoryMatcher {
    matcher: Matcher,
    dir: PathBuf,
    earlier: Option<EarlierRecords>,
}

impl Deref for HistoryMatcher {
    type Target = Matcher;

    fn deref(&self) -> &Matcher {
        &self.matcher
    }
}

impl HistoryMatcher {
    /// Creates a matcher for the agent history stored in `dir`. `agent` is the agent's current
    /// name.
    pub fn new(dir: &Path, agent: &Name, catalogue: &Arc<Catalogue>) -> HistoryMatcher {
        let matcher = Matcher::new(Arc::clone(catalogue), agent_names(dir, agent, catalogue));
        HistoryMatcher { matcher, dir: dir.to_path_buf(), earlier: None }
    }

    /// Updates the matcher, which determines the target that each record belongs to, if the
    /// catalogue or the agent's name has changed.
    pub fn update(&mut self, agent: &Name, catalogue: &Arc<Catalogue>) {
        if !self.matcher.is_for(agent, catalogue) {
            self.matcher.set_catalogue(catalogue, agent_names(&self.dir, agent, catalogue));
        }
    }

    /// Passes over the results from the sequence number `first` up to `next`, which are of targets that
    /// the caller ignores. Otherwise they would look lost.
    pub fn skip_results(&mut self, epoch: Epoch, first: u64, next: &Record) {
        let seq = next.span().first - 1;
        if first <= seq {
            let body = Body::Summary { first, of: Vec::new() };
            self.observe(epoch, &Record { seq, at: next.at, body }, next.at);
        }
    }

    /// Processes the next record, whose time on the manager's clock is `at`.
    pub fn observe(&mut self, epoch: Epoch, record: &Record, at: Wall) {
        let HistoryMatcher { matcher, dir, earlier } = self;
        if !matcher.continues(epoch, record) {
            *earlier = None;
        }
        matcher.observe(epoch, record, at, &mut |name, catalogue| {
            let earlier =
                earlier.get_or_insert_with(|| EarlierRecords::new(dir, epoch, record, at));
            earlier.find(dir, name, catalogue)
        });
    }
}

/// Returns the current and former names of the agent whose history is stored in `dir`.
pub fn agent_names(dir: &Path, agent: &Name, catalogue: &Catalogue) -> AgentNames {
    AgentNames::new(catalogue, read_former_names(dir), agent)
}

/// A backward search through the history for `began` records, which mark when an agent started
/// probing a target. Each segment file is read at most once.
struct EarlierRecords {
    /// The sequence number at which the backward search started. Only earlier records are searched.
    before: u64,
    /// The offset to add to the agent's timestamps to convert them to the manager's clock.
    offset_ms: i64,
    /// The segments that have not been searched yet, oldest first.
    unread: Vec<SegmentName>,
    found: HashMap<Name, Probing>,
}

impl EarlierRecords {
    fn new(dir: &Path, epoch: Epoch, record: &Record, at: Wall) -> EarlierRecords {
        let before = record.span().first;
        let mut unread = replay::epochs(dir).unwrap_or_default().concat();
        unread.retain(|segment| segment.epoch == epoch && segment.first < before);
        let offset_ms = at.0.wrapping_sub(record.at.0) as i64;
        EarlierRecords { before, offset_ms, unread, found: HashMap::new() }
    }

    /// Searches the earlier records for the latest `began` record of the target `name`, which marks
    /// when the agent started probing it. Returns that record's details, or `None` if it doesn't
    /// exist or any later records were lost.
    fn find(&mut self, dir: &Path, name: &Name, catalogue: &Catalogue) -> Option<Probing> {
        while !self.found.contains_key(name) {
            let segment = self.unread.pop()?;
            self.search(dir, &segment, catalogue);
        }
        self.found.get(name).cloned()
    }

    /// Reads one segment, and remembers the latest `began` record of each target that hasn't been
    /// found in a later segment. Lost or unreadable records end the backward search, because they
    /// may have superseded anything before them.
    fn search(&mut self, dir: &Path, segment: &SegmentName, catalogue: &Catalogue) {
        let mut in_segment = HashMap::new();
        let mut has_lost_records = false;
        let walked = walk(dir, from_ref(segment), |item| {
            let record = match item {
                Item::Line(span, line) if span.seq < self.before && peek_result(line).is_none() => {
                    Record::parse(line).ok()
                }
                Item::Hole(span) if span.first < self.before => None,
                _ => return,
            };
            match record.map(|record| (record.at, record.body)) {
                Some((at, Body::Began { target, address, resumed, .. })) => {
                    if catalogue.knows(&target) {
                        let since = (!resumed).then(|| at.offset_by(self.offset_ms));
                        in_segment.insert(target, Probing { address, since });
                    }
                }
                Some((_, Body::Gap { why: GapReason::Summarised, .. })) => {}
                Some((_, Body::Gap { .. })) | None => {
                    in_segment.clear();
                    has_lost_records = true;
                }
                Some(_) => {}
            }
        });
        if has_lost_records || walked.is_err() {
            self.unread.clear();
        }
        for (name, probing) in in_segment {
            self.found.entry(name).or_insert(probing);
        }
    }
}
