//! Queues the probes that don't fit into the [budget](crate::model::budget).
//!
//! Each class has one queue per resource, so a probe waits only behind others that lack the same
//! resource. A probe keeps its place however long it waits, and each tick that passes meanwhile is
//! counted as skipped. All targets of a class therefore take turns, and the recovery of a dead one
//! is always noticed.

use std::collections::VecDeque;

use super::{Job, Schedule};
use crate::model::budget::{Claim, Class, Cost, Ledger, Resource};
use crate::model::record::SkipReason;
use crate::model::{Mono, micros};

/// What a probe needs beyond the minimum for its kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Demand {
    /// The number of `ping` processes that run next to the first.
    pub extra_echoes: u8,
    /// The size of the buffer for a large response body.
    pub body_kib: u16,
    /// The memory for large headers, cookies and URLs.
    pub head_kib: u16,
}

impl Demand {
    pub fn cost(self) -> Cost {
        let echoes = Cost::PROCESS.times(self.extra_echoes.into());
        let body = Cost::BODY_KIB.times(self.body_kib.into());
        echoes.plus(body).plus(Cost::KIB.times(self.head_kib.into()))
    }

    /// Returns the least demand that covers both.
    pub fn union(self, other: Demand) -> Demand {
        Demand {
            extra_echoes: self.extra_echoes.max(other.extra_echoes),
            body_kib: self.body_kib.max(other.body_kib),
            head_kib: self.head_kib.max(other.head_kib),
        }
    }
}

/// The waiting probes, by class and by the resource that they lack. A target has at most one.
pub(super) type Queues = [[VecDeque<Job>; Resource::ALL.len()]; Class::SCHEDULED.len()];

impl Schedule {
    /// Returns a probe that may start at `now`, and the cost that `ledger` has granted for it. Due
    /// probes that don't fit are queued. `reason` is as for [`Schedule::take_due`].
    pub fn take_affordable(
        &mut self,
        ledger: &mut Ledger,
        now: Mono,
        reason: SkipReason,
        cost_of: &dyn Fn(&Job) -> Cost,
    ) -> Option<(Job, Cost)> {
        // The ledger keeps these from overtaking the queues.
        while let Some(job) = self.take_due(now, reason) {
            let cost = cost_of(&job);
            match ledger.take(Claim::new(job.class, cost)) {
                Ok(()) => return Some((job, cost)),
                Err(resource) => self.enqueue(ledger, job, resource),
            }
        }
        for class in Class::SCHEDULED {
            for resource in Resource::ALL {
                let Some(job) = self.waiting[class as usize][resource as usize].front() else {
                    continue;
                };
                let cost = cost_of(job);
                if ledger.take(Claim { is_next: true, ..Claim::new(class, cost) }).is_ok() {
                    return self.dequeue(ledger, class, resource).map(|job| (job, cost));
                }
            }
        }
        None
    }

    /// Queues a probe that was abandoned because it needed `demand`, and `resource` was lacking.
    pub fn retry_with(
        &mut self,
        ledger: &mut Ledger,
        mut job: Job,
        demand: Demand,
        resource: Resource,
    ) {
        job.demand = demand;
        if job.class != Class::Failing {
            // A ping needs another process if its first request goes unanswered.
            job.class = if demand.extra_echoes > 0 { Class::Confirming } else { Class::Slow };
        }
        self.enqueue(ledger, job, resource);
    }

    /// Remembers what a finished probe needed, so that the target's next one starts with that.
    pub fn record_demand(&mut self, job: &Job, demand: Demand) {
        if let Some(slot) = &mut self.slots[job.slot] {
            slot.demand = demand;
        }
    }

    /// Returns the resource that the most urgent of the waiting probes lacks, if any is waiting.
    pub fn shortage(&self) -> Option<Resource> {
        let index = self.waiting.as_flattened().iter().position(|queue| !queue.is_empty())?;
        Some(Resource::ALL[index % Resource::ALL.len()])
    }

    /// Removes the waiting probes of targets that have been changed or removed.
    pub(super) fn drop_obsolete_waiting(&mut self) {
        for queue in self.waiting.as_flattened_mut() {
            queue.retain(|job| self.slots[job.slot].as_ref().is_some_and(|slot| slot.is_waiting));
        }
    }

    /// Tells the ledger which queues are in use. Call this after [`Schedule::replace`].
    pub fn report_waiting(&self, ledger: &mut Ledger) {
        for (class, queues) in Class::SCHEDULED.into_iter().zip(&self.waiting) {
            for (resource, queue) in Resource::ALL.into_iter().zip(queues) {
                ledger.set_waiting(class, resource, !queue.is_empty());
            }
        }
    }

    fn enqueue(&mut self, ledger: &mut Ledger, mut job: Job, resource: Resource) {
        let Some(slot) = &mut self.slots[job.slot] else {
            return;
        };
        if job.class == Class::Failing {
            // Retries only guard against a false failure, so give up theirs to fit in more targets.
            let rounds = std::mem::take(&mut job.retries) + 1;
            let echoes = (u32::from(job.demand.extra_echoes) + 1) / rounds;
            job.demand.extra_echoes = echoes.saturating_sub(1) as u8;
        }
        slot.is_waiting = true;
        let tick = slot.next_tick(job.due);
        self.set_due(job.slot, tick);
        self.waiting[job.class as usize][resource as usize].push_back(job);
        self.report_waiting(ledger);
    }

    fn dequeue(&mut self, ledger: &mut Ledger, class: Class, resource: Resource) -> Option<Job> {
        let mut job = self.waiting[class as usize][resource as usize].pop_front()?;
        self.report_waiting(ledger);
        let slot = self.slots[job.slot].as_mut()?;
        slot.is_waiting = false;
        // If ticks were skipped meanwhile, the probe now stands for the latest one.
        let tick = slot.due.take()?;
        if tick > slot.next_tick(job.due) {
            job.due = Mono(tick.0 - micros(slot.target.interval));
        }
        Some(job)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;
    use std::time::Duration;

    use super::*;
    use crate::model::budget::Limits;
    use crate::model::record::Body;
    use crate::model::{ProbeSettings, Recheck, Target};
    use crate::probe::schedule::tests::success_if;

    const S: u64 = 1_000_000;
    const STEP: u64 = 10_000;

    /// What a simulated probe does, which the first letter of its target's name selects.
    #[derive(Clone, Copy)]
    struct Behaviour {
        is_ok: bool,
        takes_us: u64,
        body_kib: usize,
    }

    const QUICK: Behaviour = Behaviour { is_ok: true, takes_us: STEP, body_kib: 0 };
    const SLOW: Behaviour = Behaviour { takes_us: 3 * S, ..QUICK };
    const DEAD: Behaviour = Behaviour { is_ok: false, ..SLOW };

    /// Runs a schedule with 48 descriptors in simulated time.
    struct Rig {
        schedule: Schedule,
        ledger: Ledger,
        now: Mono,
        behaviours: HashMap<char, Behaviour>,
        running: Vec<(Mono, Job, Cost)>,
        started: Vec<Job>,
        skipped: HashMap<String, u64>,
    }

    fn targets(groups: &[(char, usize, Behaviour)]) -> Vec<Target> {
        let mut settings = ProbeSettings::every(Duration::from_secs(10), Duration::from_secs(3));
        settings.retries = 2;
        settings.recheck = Recheck { after: Duration::from_secs(1), times: 2 };
        let mut targets = Vec::new();
        for (letter, count, _) in groups {
            for number in 0..*count {
                let name = format!("{letter}{number}").parse().unwrap();
                targets.push(Target::new(name, "127.0.0.1:80".parse().unwrap(), settings.clone()));
            }
        }
        targets
    }

    fn letter(job: &Job) -> char {
        job.target.name.as_str().chars().next().unwrap()
    }

    impl Rig {
        fn new(groups: &[(char, usize, Behaviour)]) -> Rig {
            let mut schedule = Schedule::default();
            schedule.replace(targets(groups), false, Mono(0));
            Rig {
                schedule,
                ledger: Ledger::new(Limits { descriptors: Some(80), ..Limits::default() }),
                now: Mono(0),
                behaviours: groups.iter().map(|group| (group.0, group.2)).collect(),
                running: Vec::new(),
                started: Vec::new(),
                skipped: HashMap::new(),
            }
        }

        /// Runs for `seconds`, and keeps only the starts and skips of that period.
        fn run(&mut self, seconds: u64) {
            self.started.clear();
            self.skipped.clear();
            for _ in 0..seconds * S / STEP {
                self.now.0 += STEP;
                self.step();
            }
        }

        fn step(&mut self) {
            let now = self.now;
            while let Some(index) = self.running.iter().position(|probe| probe.0 <= now) {
                let (_, job, cost) = self.running.swap_remove(index);
                self.ledger.release(job.class, cost);
                if self.schedule.is_current(&job) {
                    self.schedule.finish(
                        &job,
                        success_if(self.behaviours[&letter(&job)].is_ok),
                        now,
                    );
                }
            }
            let cost_of = |job: &Job| {
                Cost::DESCRIPTOR.plus(Cost::BODY_KIB.times(self.behaviours[&letter(job)].body_kib))
            };
            while let Some((mut job, cost)) =
                self.schedule.take_affordable(&mut self.ledger, now, SkipReason::Stall, &cost_of)
            {
                job.started = now;
                let ends = Mono(now.0 + self.behaviours[&letter(&job)].takes_us);
                self.started.push(job.clone());
                self.running.push((ends, job, cost));
            }
            assert!(self.running.len() <= 48, "the budget was exceeded");
            while let Some(event) = self.schedule.next_event() {
                if let Body::Skip { target, count, .. } = event {
                    *self.skipped.entry(target.to_string()).or_default() += count;
                }
            }
        }

        fn starts(&self, wanted: char) -> impl Iterator<Item = &Job> {
            self.started.iter().filter(move |job| letter(job) == wanted)
        }

        fn count(&self, name: &str) -> u64 {
            self.started.iter().filter(|job| job.target.name.as_str() == name).count() as u64
        }

        fn latest_us(&self, letter: char) -> u64 {
            self.starts(letter).map(|job| micros(job.started.since(job.due))).max().unwrap()
        }
    }

    #[test]
    fn dead_targets_neither_delay_live_ones_nor_starve_each_other() {
        let mut rig = Rig::new(&[('d', 400, DEAD), ('q', 50, QUICK), ('s', 10, SLOW)]);
        rig.run(150);
        rig.run(100);
        assert_eq!((rig.starts('q').count(), rig.starts('s').count()), (500, 100));
        assert!(rig.latest_us('q') <= STEP && rig.latest_us('s') <= STEP);
        for name in (0..400).map(|number| format!("d{number}")) {
            let probes = rig.count(&name);
            assert!((2..=4).contains(&probes), "{name} was probed {probes} times");
            // One probe may be waiting at either end of the period.
            assert!((9..=11).contains(&(probes + rig.skipped[&name])), "{name} lost a tick");
        }
        assert!(rig.starts('d').all(|job| job.retries == 0));
        assert!(rig.starts('q').all(|job| job.retries == 2));
    }

    #[test]
    fn a_change_is_confirmed_on_time_among_dead_targets() {
        let mut rig = Rig::new(&[('d', 400, DEAD), ('f', 2, QUICK), ('r', 1, DEAD)]);
        rig.run(150);
        rig.behaviours.extend([('f', DEAD), ('r', QUICK)]);
        rig.run(60);
        for letter in ['f', 'r'] {
            let rechecks: Vec<&Job> =
                rig.starts(letter).filter(|job| job.class == Class::Confirming).collect();
            assert_eq!(rechecks.len(), if letter == 'f' { 4 } else { 2 });
            assert!(rechecks.iter().all(|job| micros(job.started.since(job.due)) <= STEP));
        }
    }

    #[test]
    fn a_recovery_is_seen_even_if_live_targets_want_the_whole_budget() {
        let mut rig = Rig::new(&[('s', 400, SLOW), ('d', 5, DEAD)]);
        rig.run(150);
        rig.behaviours.insert('d', QUICK);
        rig.run(30);
        let confirmed = rig.starts('d').filter(|job| job.class == Class::Confirming).count();
        assert_eq!(confirmed, 10);
    }

    #[test]
    fn large_bodies_wait_only_for_each_other() {
        let large = Behaviour { body_kib: 900, ..SLOW };
        let mut rig = Rig::new(&[('b', 400, large), ('s', 20, SLOW)]);
        rig.run(100);
        assert!(rig.running.iter().filter(|probe| letter(&probe.1) == 'b').count() <= 19);
        assert_eq!(rig.schedule.shortage(), Some(Resource::Bodies));
        assert!(rig.latest_us('s') <= STEP);
        assert!((0..400).all(|number| rig.count(&format!("b{number}")) > 0));
    }

    #[test]
    fn a_waiting_probe_is_dropped_with_its_target() {
        let kept = [('s', 10, SLOW)];
        let mut rig = Rig::new(&[('d', 400, DEAD), kept[0]]);
        rig.run(12);
        assert_eq!(rig.schedule.shortage(), Some(Resource::Descriptors));
        rig.schedule.replace(targets(&kept), false, rig.now);
        rig.schedule.report_waiting(&mut rig.ledger);
        rig.run(20);
        assert_eq!((rig.starts('d').count(), rig.schedule.shortage()), (0, None));
        rig.run(20);
        assert_eq!((rig.starts('s').count(), rig.skipped.len()), (20, 0));
    }

    #[test]
    fn an_abandoned_probe_starts_again_with_what_it_needs_and_is_not_counted_as_skipped() {
        let echoes = Demand { extra_echoes: 2, ..Demand::default() };
        let body = Demand { body_kib: 900, ..Demand::default() };
        for (demand, class) in [(echoes, Class::Confirming), (body, Class::Slow)] {
            let mut rig = Rig::new(&[('q', 1, QUICK)]);
            rig.now = rig.schedule.next_at().unwrap();
            let job = rig.schedule.take_due(rig.now, SkipReason::Stall).unwrap();
            rig.schedule.retry_with(&mut rig.ledger, job.clone(), demand, Resource::Memory);
            rig.schedule.bring_forward(job.slot, rig.now);
            rig.step();
            assert_eq!(rig.started, [Job { demand, class, ..job }]);
            assert!(rig.skipped.is_empty());
        }
    }
}
