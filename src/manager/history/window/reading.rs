//! Reads one history for a query: its archived days, and the records of the remaining time.

use std::path::{Path, PathBuf};

use super::agent_rows::AgentReplay;
use crate::base::error::Result;
use crate::base::sort::CompactSort;
use crate::fleet::{Catalogue, Matcher};
use crate::manager::history::archive::day::{ArchivedDay, Header};
use crate::manager::history::archive::sources::HistoryEvidence;
use crate::manager::history::scope::Scope;
use crate::manager::history::statistics::Statistics;
use crate::manager::store::agent_state::{AgentState, history_dir};
use crate::manager::store::archive::{ArchiveDir, Day};
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::inventory::{Inventory, Remains};
use crate::manager::store::replay;
use crate::manager::store::run_log::{self, Runs};
use crate::model::maintenance::Span;
use crate::model::record::Record;
use crate::model::stats::Spans;
use crate::model::{Epoch, Id, Name, Wall};
use crate::sys::{cancellation, log};

/// Lists the histories as [`replay::histories`] does, and those of which only the archive is left.
pub fn histories(data: &Path, catalogue: &Catalogue) -> Result<Vec<(Name, Id)>> {
    let recorded = replay::histories(data)?;
    let mut all = Vec::new();
    for id in ArchiveDir::ids(data)? {
        if recorded.iter().all(|(_, other, _)| *other != id) {
            let header = Header::read_newest(&ArchiveDir::new(data, id))?;
            let header = header.filter(|it| !catalogue.has_forgotten(&it.agent, it.span.from));
            all.extend(header.map(|header| (header.agent, id)));
        }
    }
    all.extend(recorded.into_iter().map(|(agent, id, _)| (agent, id)));
    all.compact_sort_by(|(a, _), (b, _)| a.cmp(b));
    Ok(all)
}

/// Returns whether any agent's records from `period` were deleted to stay within the history's limit.
pub fn has_deleted_records(data: &Path, period: Span) -> Result<bool> {
    for (agent, id, _) in replay::histories(data)? {
        let deleted = StoredHistory::open(data, &agent, id)?.deleted_period()?;
        if deleted.is_some_and(|deleted| deleted.overlaps(period)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the end of the time that has to be read for `scope`, given what `past` has so far.
fn last_needed<C: Statistics>(past: &AgentReplay<C>, scope: &Scope) -> Wall {
    let started = scope.catalogue.started();
    if scope.counted.is_some() {
        Wall::ONGOING
    } else if scope.dates_targets && scope.read.until < started && past.lacks_first_result(scope) {
        started
    } else {
        scope.read.until
    }
}

/// All that is stored about one machine.
pub struct StoredHistory<'d> {
    data: &'d Path,
    pub agent: &'d Name,
    pub id: Id,
    dir: PathBuf,
    pub archive: ArchiveDir,
    /// The archived days, oldest first.
    pub days: Vec<Day>,
    pub state: AgentState,
    clocks: Clocks,
}

impl<'d> StoredHistory<'d> {
    pub fn open(data: &'d Path, agent: &'d Name, id: Id) -> Result<StoredHistory<'d>> {
        let state = AgentState::load(data, agent)?;
        let clocks = Clocks::new(&state, id);
        let archive = ArchiveDir::new(data, id);
        let days = archive.days()?;
        Ok(StoredHistory {
            data,
            agent,
            id,
            dir: history_dir(data, id),
            archive,
            days,
            state,
            clocks,
        })
    }

    pub fn evidence<'e>(&'e self, catalogue: &'e Catalogue) -> Result<HistoryEvidence<'e>> {
        let inventory = Inventory::read(&self.dir, &self.clocks)?;
        Ok(HistoryEvidence { inventory, clocks: &self.clocks, state: &self.state, catalogue })
    }

    /// Reads what `scope` needs. The records that are replayed are also passed to `on_record`.
    pub fn read<C: Statistics>(
        &self,
        scope: &Scope,
        now: Wall,
        on_record: &mut dyn FnMut(&Matcher, Epoch, &Record),
    ) -> Result<AgentReplay<C>> {
        let mut past = AgentReplay::new(scope, self.agent, &self.dir);
        past.never_archived = self.archive.never_archived();
        let Some(period) = self.read_archive(&mut past, scope, now)? else { return Ok(past) };

        past.site.set_predecessors(replay::predecessors(&self.dir, &self.clocks)?);
        // The period may begin in the middle of an outage of the site.
        if let Some((epoch, end)) = replay::last_end_before(&self.dir, &self.clocks, period.from)? {
            past.site.add_earlier_run(epoch, end);
        }
        let archived_causes = past.take_causes();
        self.replay(&mut past, scope, period, now, on_record)?;
        past.restore_causes(archived_causes);
        Ok(past)
    }

    fn replay<C: Statistics>(
        &self,
        past: &mut AgentReplay<C>,
        scope: &Scope,
        period: Span,
        now: Wall,
        on_record: &mut dyn FnMut(&Matcher, Epoch, &Record),
    ) -> Result<()> {
        replay::replay_period(&self.dir, &self.clocks, period, |epoch, record| {
            past.apply(scope, &self.clocks, epoch, record, now);
            on_record(&past.matcher, epoch, record);
        })?;
        past.flush(scope, now);
        Ok(())
    }

    /// Adds the archived days to `past`, and returns the period that is left to replay.
    fn read_archive<C: Statistics>(
        &self,
        past: &mut AgentReplay<C>,
        scope: &Scope,
        now: Wall,
    ) -> Result<Option<Span>> {
        let mut evidence = None;
        for &day in self.days.iter().filter(|day| self.is_needed(**day, scope, now)) {
            let from = day.span().from;
            if from > scope.read.until && from > last_needed(past, scope) {
                break;
            }
            cancellation::check()?;
            let evidence = match &evidence {
                Some(evidence) => evidence,
                None => evidence.insert(self.evidence(&scope.catalogue)?),
            };
            let narrow = scope.is_narrow.then(|| ArchivedDay::search(&self.archive, day, scope));
            match narrow
                .flatten()
                .map_or_else(|| ArchivedDay::read(&self.archive, day), |it| Ok(Some(it)))
            {
                Ok(Some(day)) => self.add_day(past, day, scope, evidence, now)?,
                Ok(None) => {}
                Err(error) => log::line(error),
            }
        }
        if scope.archiving.is_none() {
            let recorded =
                evidence.as_ref().and_then(|it| it.inventory.delivered_until(Wall::LAST));
            // A later day shows that the period was delivered, even if no record is left.
            let later =
                self.days.last().map(|day| day.span().from).filter(|at| *at >= scope.read.until);
            let site = &mut past.archived_site;
            site.delivered_until = site.delivered_until.max(recorded).max(later);
        }

        let needed = Span { until: last_needed(past, scope), ..scope.read };
        let mut unarchived = Spans::new(vec![needed]);
        let mut uncounted_from = None;
        if let Some(HistoryEvidence { inventory, .. }) = &evidence {
            let described = inventory.described(None);
            let mut gaps = Vec::from(unarchived.without(&past.archived));
            gaps.retain(|gap| gap.until == needed.until || described.overlaps(*gap));
            unarchived = Spans::new(gaps);
            past.finish_archive(scope, &unarchived);
            uncounted_from = self.first_uncounted(scope, inventory);
        }

        let Some(mut period) = unarchived.iter().reduce(Span::hull) else { return Ok(None) };
        if scope.archiving == Some(self.id) {
            period = Span { from: scope.window.from, ..scope.read };
        }
        if period.from > scope.read.from {
            let previous =
                Header::read_file(&self.archive, Day(Day::of(period.from).0.saturating_sub(1)));
            let from = previous.map_or(period.from, |header| header.resume_at.min(period.from));
            period.from = from.before(scope.catalogue.lookback(from));
        }
        period.from = uncounted_from.map_or(period.from, |at| at.min(period.from));
        Ok(Some(period))
    }

    fn is_needed(&self, day: Day, scope: &Scope, now: Wall) -> bool {
        if scope.archiving == Some(self.id) {
            return day.span() == scope.window;
        }
        // A day that was archived while the clock was ahead must not hide the records that arrive now.
        let is_still_open = now < scope.read.until && now < day.span().until;
        !is_still_open && day >= Day::of(scope.read.from)
    }

    fn add_day<C: Statistics>(
        &self,
        past: &mut AgentReplay<C>,
        day: ArchivedDay,
        scope: &Scope,
        evidence: &HistoryEvidence<'_>,
        now: Wall,
    ) -> Result<()> {
        let Header { span, ref sources, .. } = day.header;
        let mut valid = sources.valid_part(span, evidence);
        if valid.is_empty() {
            return Ok(());
        }
        if valid.covers(span) && self.can_use_margin(&day.header, scope, evidence) {
            valid.insert(day.header.with_margin());
        }
        // While the records last, they give finer figures for a part of a day.
        let cut = span.overlap(scope.window).filter(|part| *part != span);
        let detailed = scope.detailed.and_then(|period| period.overlap(span));
        let recounted = match sources.remains(span, &evidence.inventory) {
            Remains::Complete => cut.or(detailed),
            // The latencies that stand in for a summary would invent a spread.
            Remains::Summarised => detailed.filter(|_| scope.bucket_ms.is_none()),
            Remains::Incomplete => None,
        };
        past.has_hourly_figures |= cut.is_some() && recounted.is_none();
        let recounted = Spans::new(Vec::from_iter(recounted)).intersection(&valid);
        past.add_day(scope, day, &valid, &valid.clone().without(&recounted), now);

        let Some(period) = recounted.iter().reduce(Span::hull) else { return Ok(()) };
        let mut counter = AgentReplay::new(scope, self.agent, &self.dir);
        counter.archived = recounted.complement();
        counter.take_statistics(past, scope);
        let from = period.from.before(scope.catalogue.lookback(period.from));
        self.replay(&mut counter, scope, Span { from, ..period }, now, &mut |_, _, _| {})?;
        past.take_statistics(&mut counter, scope);
        Ok(())
    }

    /// Returns whether the margin of a day has all that `scope` needs of the following time, so that none
    /// of that has to be replayed.
    fn can_use_margin(
        &self,
        header: &Header,
        scope: &Scope,
        evidence: &HistoryEvidence<'_>,
    ) -> bool {
        let Header { span, sources, .. } = header;
        let extended = header.with_margin();
        scope.archiving.is_none()
            && self.days.last() == Some(&Day::of(span.from))
            && scope.window.until <= span.until
            && span.until < scope.read.until
            && scope.read.until <= extended.until
            // The sources end with the first run after the day, and say nothing about later ones.
            && sources.continues_after(extended)
            && sources.valid_part(extended, evidence).covers(extended)
    }

    /// Returns the time from which there are records after the positions in [`Scope::counted`].
    fn first_uncounted(&self, scope: &Scope, inventory: &Inventory) -> Option<Wall> {
        let counted = scope.counted.as_ref()?;
        let uncounted = inventory
            .segments
            .iter()
            .filter(|it| counted.get(&(self.id, it.epoch)) < Some(&it.numbers.seq));
        let times = uncounted
            .filter_map(|segment| segment.times)
            .filter(|(_, last)| *last >= scope.read.from);
        times.map(|(first, _)| first.max(scope.read.from)).min()
    }

    /// Returns the earliest time of any record or archived day, or [`Wall::LAST`] if there is none.
    pub fn oldest(&self) -> Result<Wall> {
        let segments = replay::epochs(&self.dir)?.concat();
        let starts =
            segments.iter().filter_map(|it| replay::segment_start(&self.dir, it, &self.clocks));
        Ok(starts.fold(self.days.first().map_or(Wall::LAST, |day| day.span().from), Wall::min))
    }

    /// Returns the time before which records were deleted: `None` if none were, and [`Wall::LAST`] if
    /// all were.
    pub fn retained_since(&self) -> Result<Option<Wall>> {
        let (runs, _) = Runs::read(&run_log::path(self.data, self.id))?;
        if runs.oldest_first().iter().all(|run| run.deleted.last == 0) {
            return Ok(None);
        }
        let oldest = replay::epochs(&self.dir)?.into_iter().flatten().next();
        let start = oldest.and_then(|it| replay::segment_start(&self.dir, &it, &self.clocks));
        Ok(Some(start.unwrap_or(Wall::LAST)))
    }

    /// Returns the period whose records are deleted. The archive may know when the history began and ended.
    pub fn deleted_period(&self) -> Result<Option<Span>> {
        let Some(mut until) = self.retained_since()? else { return Ok(None) };
        if until == Wall::LAST {
            let last = Header::read_newest(&self.archive)?
                .filter(|it| !it.sources.continues_after(it.span));
            until = last.map_or(until, |header| header.span.until);
        }
        let oldest = self.days.first().and_then(|day| Header::read_file(&self.archive, *day));
        let from =
            oldest.filter(|header| header.is_first).map_or(Wall(0), |header| header.span.from);
        Ok(Some(Span { from, until }))
    }

    /// Returns the time that has neither records nor an archived day. `archived` is what the archive has
    /// answered within `read`. Days outside of that are taken to be intact.
    pub(super) fn deleted_time(&self, read: Span, archived: &Spans) -> Result<Spans> {
        let Some(deleted) = self.deleted_period()? else { return Ok(Spans::default()) };
        let mut filed = Spans::default();
        for days in self.days.chunk_by(|day, next| day.0 + 1 == next.0) {
            let first =
                Header::read_file(&self.archive, days[0]).map_or(days[0].span(), |it| it.span);
            filed.insert(Span { from: first.from, ..days[days.len() - 1].span() });
        }
        let unread = filed.without(&Spans::new(vec![read]));
        Ok(Spans::new(vec![deleted]).without(archived).without(&unread))
    }
}
