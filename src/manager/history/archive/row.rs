//! What one agent saw of one target on an archived day, and how such days join into a timeline.

use std::borrow::Cow;
use std::net::IpAddr;
use std::time::Duration;

use super::figures::{Figures, FiguresBuilder, Slice};
use super::packing::{Packer, Unpacker};
use crate::base::json::{Field, Value, object_fields};
use crate::fleet::{Catalogue, CatalogueTarget, TargetId};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::site::DatedTrace;
use crate::manager::evaluate::timeline::{
    StateChange, Timeline, keep_latest, merge_old_slow_periods, overlay, restrict,
};
use crate::manager::history::statistics::ProbeCounts;
use crate::model::heartbeat::JobRun;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{Certificate, Failure, Name, Wall};

/// The states in the order of their numbers in a file.
const STATES: [State; 6] =
    [State::Up, State::Slow, State::Down, State::Stale, State::Unknown, State::Unreachable];
/// Maximum number of changes of the certificate in a day. Servers behind one address may take turns.
const CERTIFICATES_MAX: usize = 4;

/// One line of a day's file.
#[derive(Debug)]
pub struct DayRow {
    pub id: TargetId,
    /// The name and the group at the time, for a catalogue that no longer knows them.
    pub target: Name,
    pub group: Option<Name>,
    pub scheduled: Vec<Span>,
    pub changes: PackedChanges,
    /// See [`Timeline::last_failures`].
    pub last_failures: Vec<Wall>,
    /// This includes the cause of an outage that began before the day.
    pub causes: Vec<(Wall, Failure)>,
    pub traces: Vec<DatedTrace>,
    pub resolved: Option<IpAddr>,
    /// The periods in which the target was at the agent's own address.
    pub own_address: Spans,
    pub certificates: Vec<SeenCertificate>,
    pub check_ins: Vec<CheckIn>,
    pub figures: Option<Figures>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct SeenCertificate {
    pub at: Wall,
    pub certificate: Option<Certificate>,
}

#[derive(Debug, PartialEq)]
pub struct CheckIn {
    pub agent_time: Wall,
    pub run: JobRun,
}

object_fields!(DayRow: id, target, group, scheduled, changes, last_failures or Vec::new(),
    causes or Vec::new(), traces or Vec::new(), resolved, own_address or Spans::default(),
    certificates or Vec::new(), check_ins or Vec::new(), figures);
object_fields!(SeenCertificate: at, certificate);
object_fields!(CheckIn: agent_time, run as inline);
object_fields!(Failure: why, text);

impl DayRow {
    /// Returns the row's target, unless the catalogue no longer knows whose it was on this `day`.
    pub fn find_target<'c>(
        &self,
        catalogue: &'c Catalogue,
        day: Span,
    ) -> Option<&'c CatalogueTarget> {
        let Some(target) = catalogue.by_id(self.id) else {
            // A catalogue that was lost and created again has new IDs. Like records, rows then go by name.
            return catalogue
                .holder(&self.target, catalogue.started())
                .filter(|_| catalogue.predates(day.from));
        };
        // If a release before the archive has pruned the settings of that time, the day must not pass to a later group.
        let (_, group) = target.name_and_group_at(day.from);
        (target.added() < day.until || self.group.as_ref() == group).then_some(target)
    }

    pub fn is_empty(&self) -> bool {
        self.scheduled.is_empty() && self.figures.is_none()
    }

    /// Ends the timeline at `end`, so that it has no margin.
    pub fn truncate(&mut self, end: Wall) {
        self.scheduled.retain(|span| span.from < end);
        if let Some(last) = self.scheduled.last_mut() {
            last.until = last.until.min(end);
        }
        self.changes.0.retain(|(at, _)| *at < end);
        self.last_failures.retain(|at| *at < end);
    }

    /// Removes all that stems from the time for which `remove --with-data` has hidden the row's `target`.
    pub fn erase_forgotten(&mut self, target: &CatalogueTarget, day: Span) {
        let kept = target.forgotten().complement();
        // The cause of an outage may be older than the day.
        self.causes.retain(|(at, _)| kept.contains(*at));
        self.certificates.retain(|seen| kept.contains(seen.at));
        if kept.covers(day) {
            return;
        }
        self.last_failures.retain(|at| kept.contains(*at));
        self.traces.retain(|trace| kept.contains(trace.at));
        self.check_ins.retain(|check_in| kept.contains(check_in.run.at));
        if self.scheduled.last().is_none_or(|last| !kept.contains(last.until.offset_by(-1))) {
            self.resolved = None;
        }
        self.scheduled = Spans::new(self.scheduled.clone()).intersection(&kept).into();
        self.own_address = self.own_address.intersection(&kept);
        self.changes.0 = restrict(Cow::Borrowed(&self.changes.0), &kept).into_owned();
        self.changes.0.retain(|(at, _)| *at < day.until);
        self.figures = self.figures.take().and_then(|figures| figures.within(&kept));
        if let Some(first) = kept.within(day).next() {
            let (name, group) = target.name_and_group_at(first.from);
            self.target = name.clone();
            self.group = group.cloned();
        }
    }
}

#[derive(Debug)]
pub struct PackedChanges(pub Vec<StateChange>);

impl Field for PackedChanges {
    fn read(value: &Value<'_>) -> Result<PackedChanges, String> {
        let mut changes = Vec::new();
        let mut at = Wall(0);
        for number in Unpacker::new(&String::read(value)?) {
            at = Wall(at.0 + number / STATES.len() as u64).min(Wall::LAST);
            changes.push((at, STATES[(number % STATES.len() as u64) as usize]));
        }
        Ok(PackedChanges(changes))
    }

    fn write(&self, out: &mut String) {
        let mut packer = Packer::default();
        let mut previous = Wall(0);
        for (at, state) in &self.0 {
            let number = STATES.iter().position(|known| known == state).unwrap_or_default();
            packer.push((at.0 - previous.0) * STATES.len() as u64 + number as u64);
            previous = *at;
        }
        packer.finish().write(out);
    }
}

/// What all results of a slice have in common, so that reports rarely need only a part of one.
#[derive(Default, PartialEq)]
pub struct Circumstances {
    pub group: Option<Name>,
    pub is_excluded: bool,
    pub is_down: bool,
}

/// Collects the details of a row that only the archive needs.
#[derive(Default)]
pub struct RowRecorder {
    pub figures: FiguresBuilder,
    pub certificates: Vec<SeenCertificate>,
    slice: Option<Slice>,
    circumstances: Circumstances,
}

impl RowRecorder {
    /// Returns the counts to which a result from the time `at` belongs.
    pub fn counts_at(
        &mut self,
        at: Wall,
        circumstances: Circumstances,
        pause_max: Duration,
    ) -> &mut ProbeCounts {
        let continues = self.slice.as_ref().is_some_and(|slice| {
            slice.is_in_hour_of(at) && at.since(slice.span.until) <= pause_max
        });
        if !continues || circumstances != self.circumstances {
            self.end_slice();
            self.circumstances = circumstances;
        }
        let slice = self.slice.get_or_insert_with(|| Slice::starting_at(at));
        slice.span = slice.span.hull(Span { from: at, until: at.offset_by(1) });
        &mut slice.counts
    }

    pub fn end_slice(&mut self) {
        if let Some(slice) = self.slice.take() {
            self.figures.add(&slice);
        }
    }

    pub fn add_certificate(&mut self, at: Wall, certificate: Option<&Certificate>) {
        if self
            .certificates
            .last()
            .is_none_or(|last| last.at <= at && last.certificate.as_ref() != certificate)
        {
            self.certificates.truncate(CERTIFICATES_MAX - 1);
            self.certificates.push(SeenCertificate { at, certificate: certificate.cloned() });
        }
    }
}

/// A row's timeline over the archived days that a query reads.
#[derive(Default)]
pub struct ArchivedTimeline {
    changes: Vec<StateChange>,
    last_failures: Vec<Wall>,
    pub scheduled: Spans,
    own_address: Spans,
    /// The time for which the records count instead.
    replayed: Spans,
}

impl ArchivedTimeline {
    /// Adds the `valid` part of the next day, and keeps at most `changes_max` changes.
    pub fn append(&mut self, row: &DayRow, valid: &Spans, changes_max: usize) {
        let scheduled = Spans::new(row.scheduled.clone()).intersection(valid);
        scheduled.iter().for_each(|span| self.scheduled.insert(span));
        row.own_address.intersection(valid).iter().for_each(|span| self.own_address.insert(span));
        self.last_failures.extend(&row.last_failures);
        keep_latest(&mut self.last_failures, changes_max);

        let changes = restrict(Cow::Borrowed(&row.changes.0), valid);
        let Some(&(from, state)) = changes.first() else { return };
        let end = self.changes.last().map(|(at, _)| *at);
        if end > Some(from) {
            // The day has two rows, because their targets were merged later.
            self.changes = overlay(&self.changes, &changes, &scheduled);
            return;
        }
        if end == Some(from) {
            self.changes.pop();
        }
        let continues = self.changes.last().is_some_and(|(_, last)| *last == state);
        self.changes.extend(&changes[usize::from(continues)..]);
        // Joining may remove the two changes at the boundary, and a full list shows that some are missing.
        merge_old_slow_periods(&mut self.changes, changes_max.saturating_add(2));
        keep_latest(&mut self.changes, changes_max.saturating_add(2));
    }

    /// Limits the timeline to the period that is `read`, as that of records is.
    pub fn finish(&mut self, read: Span, replayed: &Spans) {
        self.changes.retain(|(at, _)| *at < read.until);
        let earlier = self.changes.partition_point(|(at, _)| *at <= read.from);
        self.changes.drain(..earlier.saturating_sub(1));
        self.scheduled = Spans::new(self.scheduled.within(read).collect());
        self.replayed = Spans::new(
            replayed
                .within(read)
                .map(|span| {
                    if span.until < read.until {
                        span
                    } else {
                        Span { from: span.from, ..Span::ALL }
                    }
                })
                .collect(),
        );
    }

    /// Returns all periods at the agent's own address, given those that the records show.
    pub fn joined_own_address(&self, recorded: &Spans) -> Spans {
        Spans::new(
            recorded.intersection(&self.replayed).iter().chain(self.own_address.iter()).collect(),
        )
    }

    /// Returns the whole timeline, given the one that the records show.
    pub fn joined(&self, recorded: &Timeline) -> Timeline {
        let later = recorded.scheduled.iter().flat_map(|span| self.replayed.within(*span));
        Timeline {
            changes: overlay(&self.changes, &recorded.changes, &self.replayed).into(),
            scheduled: Spans::new(self.scheduled.iter().chain(later).collect()).into(),
            last_failures: [&self.last_failures[..], &recorded.last_failures].concat(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};
    use State::{Down, Stale, Up};

    fn span(from: u64, until: u64) -> Span {
        Span { from: Wall(from), until: Wall(until) }
    }

    fn row(scheduled: Span, state: State) -> DayRow {
        DayRow {
            last_failures: Vec::new(),
            id: TargetId::default(),
            target: "web".parse().unwrap(),
            group: None,
            scheduled: vec![scheduled],
            changes: PackedChanges(vec![(scheduled.from, state)]),
            causes: Vec::new(),
            traces: Vec::new(),
            resolved: None,
            own_address: Spans::default(),
            certificates: Vec::new(),
            check_ins: Vec::new(),
            figures: None,
        }
    }

    #[test]
    fn days_join_without_a_seam_and_only_a_gap_is_stale() {
        for (next, state, expected) in [
            (span(20, 30), Down, &[(10, Down), (30, Stale)][..]),
            (span(20, 30), Up, &[(10, Down), (20, Up), (30, Stale)]),
            (span(30, 40), Down, &[(10, Down), (20, Stale), (30, Down), (40, Stale)]),
            (span(12, 15), Up, &[(10, Down), (12, Up), (15, Down), (20, Stale)]),
        ] {
            let mut timeline = ArchivedTimeline::default();
            for (day, state) in [(span(10, 20), Down), (next, state)] {
                timeline.append(&row(day, state), &Spans::new(vec![day]), 100);
            }
            let changes = timeline.changes.iter().map(|(at, state)| (at.0, *state));
            assert_eq!(Vec::from_iter(changes), expected);
        }
    }

    #[test]
    fn records_count_only_in_the_replayed_time_and_their_last_state_lasts() {
        let mut timeline = ArchivedTimeline::default();
        timeline.append(&row(span(10, 40), Up), &Spans::new(vec![span(10, 40)]), 100);
        timeline.finish(span(15, 50), &Spans::new(vec![span(20, 25), span(40, 50)]));
        let recorded = Timeline {
            changes: vec![(Wall(0), Down)].into(),
            scheduled: vec![span(0, 50)],
            ..Timeline::default()
        };

        let joined = timeline.joined(&recorded);
        assert_eq!(joined.scheduled, [span(15, 50)]);
        for (at, state) in [(15, Up), (20, Down), (25, Up), (40, Down)] {
            assert_eq!(joined.at(Wall(at)), Some(state), "at {at}");
        }
        assert_eq!(joined.state(), Down);
    }

    #[test]
    fn a_slice_ends_with_its_hour_a_pause_or_a_change_of_circumstances() {
        for (results, expected) in [
            ([(0, false), (5, false), (10, false)], &[3][..]),
            ([(55, false), (59, false), (60, false)], &[2, 1]),
            ([(0, false), (6, false), (7, false)], &[1, 2]),
            ([(0, false), (1, true), (2, true)], &[1, 2]),
        ] {
            let mut recorder = RowRecorder::default();
            for (minute, is_down) in results {
                let circumstances = Circumstances { is_down, ..Circumstances::default() };
                let at = Wall(minute * 60_000);
                recorder.counts_at(at, circumstances, Duration::from_mins(5)).probes += 1;
            }
            recorder.end_slice();
            let slices = recorder.figures.finish().unwrap().slices();
            let counts = Vec::from_iter(slices.iter().map(|slice| slice.counts.probes));
            assert_eq!(counts, expected, "{results:?}");
        }
    }

    #[test]
    fn a_day_keeps_its_first_changes_of_certificate_and_the_last() {
        for (seen, expected) in [
            (&[(1, "a"), (2, "a"), (3, "b")][..], &[1, 3][..]),
            (&[(2, "a"), (1, "b")], &[2]),
            (&[(1, "a"), (2, "b"), (3, "a"), (4, "b"), (5, "c")], &[1, 2, 3, 5]),
        ] {
            let mut recorder = RowRecorder::default();
            for (at, issuer) in seen {
                let certificate = Certificate {
                    until: Wall(99),
                    from: None,
                    issuer: issuer.to_string(),
                    flaw: None,
                    trust: None,
                    redirect: None,
                };
                recorder.add_certificate(Wall(*at), Some(&certificate));
            }
            assert_eq!(Vec::from_iter(recorder.certificates.iter().map(|it| it.at.0)), expected);
        }
    }

    #[test]
    fn forgetting_a_group_erases_when_its_target_was_at_the_agents_own_address() {
        let [before, after] = ["acme", "bolt"].map(|group| {
            let text = format!(
                r#"{{"targets":[{{"name":"web","address":"h:80","group":"{group}"}},
                {{"name":"db","address":"h:81","group":"acme"}}]}}"#
            );
            parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap()
        });
        let now = Wall(1_763_820_000_000);
        let moved = before.migrated().updated(&after, now);
        let catalogue = moved.forgetting(&["group:acme".parse().unwrap()], &[], now.offset_by(1));
        let day = span(10, 20);
        let mut row = DayRow { own_address: Spans::new(vec![day]), ..row(day, Up) };
        row.erase_forgotten(catalogue.listed(&row.target).unwrap(), day);
        assert!(row.own_address.is_empty());
    }
}
