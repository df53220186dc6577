//! End-of-run checks: each history must contain everything that its agent sent.

use super::*;

impl Fleet {
    /// Checks that every history contains what its agent sent, and returns the number of records.
    pub(crate) fn check_final_state(&mut self) -> Result<u64, String> {
        let mut records = 0;
        for m in 0..self.managers.len() {
            let dir = self.managers[m].dir.clone();
            // The audit reads the agents' announced records from the saved state.
            self.managers[m].enter();
            if let Some(manager) = &self.managers[m].program {
                manager.save().map_err(|e| e.to_string())?;
            }
            let audit = audit::run(&dir).map_err(|e| e.to_string())?;
            let agents = audit.agents.iter().filter(|a| a.id != HOSTILE_ID);
            let epochs = agents.flat_map(|agent| &agent.epochs);
            let run_ends_at_loss = &self.truth.managers[m].run_ends_at_loss;
            for (epoch, end) in run_ends_at_loss.iter().flatten() {
                let found = epochs.clone().find(|found| found.epoch == *epoch);
                if found.is_none_or(|found| found.last < *end) {
                    return Err(format!(
                        "audit of manager {m} knows nothing of epoch {epoch} up to {end}: {found:?}"
                    ));
                }
            }
            let lost = &self.truth.managers[m].lost;
            let missing = |epoch: &EpochAudit| {
                let has_lost_file = lost.has_file_of(self.truth.record_times.run_of(epoch.epoch));
                if has_lost_file { 0 } else { epoch.missing }
            };
            let wrong = epochs
                .clone()
                .filter(|epoch| missing(epoch) + epoch.duplicate + epoch.to_fetch > 0)
                .map(|epoch| format!("{epoch:?}"));
            // Agents send torn lines again, except the hostile one.
            let of_ours = |damage: &&DamagedLines| {
                let mut dirs = damage.path.components();
                !dirs.any(|dir| dir.as_os_str() == HOSTILE_ID.to_string().as_str())
            };
            let damage = audit.damage.iter().filter(of_ours);
            let wrong = wrong.chain(damage.map(|damage| format!("{damage:?}")));
            if let Some(wrong) = wrong.reduce(|all, next| format!("{all}, {next}")) {
                return Err(format!("audit of manager {m}: {wrong}"));
            }
            // This includes records in removed files, which the audit reports as missing.
            let last = |epoch: &Epoch| {
                let found = epochs.clone().find(|found| found.epoch == *epoch);
                found.map_or(0, |found| found.last)
            };
            for ((_, epoch), acked) in self.truth.acked_ever.iter().filter(|((of, _), _)| *of == m)
            {
                let mut holds = last(epoch);
                if self.truth.is_rolled_back(m) {
                    let successors = self.truth.record_times.successors_of(*epoch);
                    holds = successors.iter().map(last).fold(holds, u64::max);
                }
                let owner = self.truth.owner.get(epoch);
                let is_lost =
                    |a: &usize| self.truth.is_among(&self.truth.agents[*a].lost, *epoch, *acked);
                let lossy =
                    owner.is_none_or(is_lost) || self.truth.forgotten.contains(&(m, *epoch));
                if holds < *acked && !lossy {
                    return Err(format!(
                        "manager {m} once had epoch {epoch} of agent {owner:?} up to {acked}, and now accounts for {holds}"
                    ));
                }
            }
            for ((_, epoch), announced) in
                self.truth.announced.iter().filter(|((of, _), _)| *of == m)
            {
                let holds = last(epoch);
                if holds < *announced {
                    return Err(format!(
                        "manager {m} got a report of epoch {epoch} up to {announced}, and accounts for {holds}"
                    ));
                }
            }
            let host = &self.managers[m];
            if let Some(manager) = &host.program {
                host.enter();
                self.truth.times.check(m, &dir, manager.now(), &self.truth.record_times)?;
            }
            let root = dir.join("history");
            let mut counts = BTreeMap::<Epoch, Counts>::new();
            for name in files::list_dir(&root).map_err(|e| e.to_string())? {
                if name == HOSTILE_ID.to_string() {
                    continue;
                }
                let mut found = Ok(());
                replay::lines(&root.join(name), &Clocks::default(), Wall(0), |epoch, line| {
                    records += 1;
                    if found.is_ok() {
                        found = self.stored(m, epoch, line);
                    }
                    counts.entry(self.truth.record_times.run_of(epoch)).or_default().add(line);
                })
                .map_err(|e| e.to_string())?;
                found?;
            }
            self.check_stored_results(m, counts)?;
        }
        Ok(records)
    }

    /// Checks that a line of a history is what the agent sent, or a gap that a fault explains.
    fn stored(&self, m: usize, epoch: Epoch, line: &[u8]) -> CheckResult {
        let span = record::span(line).map_err(|damage| damage.to_string())?;
        let record = Record::parse(line).map_err(|damage| damage.to_string())?;
        let owner = self.truth.owner.get(&epoch).copied();
        if let Some(why) = record.body.gap_reason() {
            let Some(a) = owner else {
                return Ok(());
            };
            let truth = &self.truth;
            let is_expected = match why {
                // A manager that is short of space summarises results too.
                GapReason::Summarised => {
                    self.history_limit < u64::MAX || truth.may_summarise(a, epoch, span.first)
                }
                GapReason::Deleted => truth.has_small_spool,
                GapReason::Vanished => truth.forgotten.contains(&(m, epoch)),
                GapReason::Damaged | GapReason::Disk => false,
            };
            let lost = is_expected
                || truth.is_among(&truth.agents[a].lost, epoch, span.first)
                || truth.is_among(&truth.managers[m].lost, epoch, span.first);
            return if lost {
                Ok(())
            } else {
                Err(format!(
                    "manager {m}: {}..{} of epoch {epoch} of agent {a} is a gap: {}",
                    span.first,
                    span.seq,
                    why.as_str()
                ))
            };
        }
        let lines = self.truth.lines.get(&(m, epoch));
        let sent = lines.and_then(|lines| lines.get(span.seq as usize));
        if sent.is_some_and(|sent| sent.contains(&crate::base::crc32::crc32(line))) {
            Ok(())
        } else {
            Err(format!("manager {m}: record {} of epoch {epoch} is not what was sent", span.seq))
        }
    }
}
