//! The accounting behind the one budget that all probes of a process share.
//!
//! The capacity is what the process's limits leave once a reserve for storing results, links and
//! alerts has been deducted. Each [`Class`] of work has a small part of it to itself, and shares
//! the rest with the others. While several classes wait for a resource, they get it in proportion
//! to their weights, so that urgent work goes first and no class starves.

use crate::base::keyword::words;

/// The most threads and child processes that probes may use.
pub const TASKS_MAX: u32 = 8192;
/// The most of them that the [`LINGERING`] classes may use together. It suffices for 10,000
/// unresponsive targets at the default interval and timeout, and bounds the memory of their stacks.
const LINGERING_TASKS_MAX: u32 = 3040;
/// The number of tasks that one of those classes may use even if the others have reached that limit.
const LINGERING_TASKS_MIN: u32 = 32;
/// The classes whose probes tend to last until their timeout.
const LINGERING: [Class; 3] = [Class::Confirming, Class::Slow, Class::Failing];
/// The most memory that probes may use, including that of the kernel and of child processes.
const MEMORY_KIB_MAX: u32 = 256 * 1024;
/// The part of that memory that may hold large response bodies.
const BODIES_KIB_MAX: u32 = 20 * 1024;
/// The capacity in descriptors if the system has no limit.
const DESCRIPTORS_MAX: u32 = 65_536;
/// The bounds of the reserve, which is otherwise a quarter of the limit on descriptors or tasks.
const RESERVE_MIN: u32 = 32;
const RESERVE_MAX: u32 = 1024;
/// The unit of a [`Share`] is the capacity divided by this number.
const PARTS: u32 = 32;

/// The limits that the operating system imposes on a process. `None` means unlimited or unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Limits {
    pub descriptors: Option<u64>,
    /// The limit on threads and child processes together.
    pub tasks: Option<u64>,
    pub memory_bytes: Option<u64>,
}

words! {
    /// Something that probes can run out of. Its text explains a shortage to the operator.
    pub enum Resource {
        Descriptors = "not enough file descriptors; raise ulimit -n or LimitNOFILE",
        Tasks = "not enough threads and processes; add an agent or raise TasksMax",
        Memory = "not enough memory; add an agent or raise MemoryMax",
        Bodies = "not enough memory for large JSON bodies; probe them less often",
    }
}

/// An amount of each [`Resource`]. Memory is in KiB.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Cost([u32; 4]);

impl Cost {
    /// A thread, with its stacks in the process and in the kernel.
    pub const THREAD: Cost = Cost([0, 1, 28, 0]);
    /// A socket, a pipe or a file.
    pub const DESCRIPTOR: Cost = Cost([1, 0, 4, 0]);
    /// A small child process, with the pipes for its output.
    pub const PROCESS: Cost = Cost([2, 1, 256, 0]);
    /// The buffers for a TLS session, a script or an HTTP response with a small body.
    pub const EXCHANGE: Cost = Cost([0, 0, 64, 0]);
    /// One KiB of memory.
    pub const KIB: Cost = Cost([0, 0, 1, 0]);
    /// One KiB of a large response body.
    pub const BODY_KIB: Cost = Cost([0, 0, 1, 1]);

    pub fn of(self, resource: Resource) -> u32 {
        self.0[resource as usize]
    }

    pub fn plus(self, other: Cost) -> Cost {
        Cost(std::array::from_fn(|index| self.0[index].saturating_add(other.0[index])))
    }

    pub fn minus(self, other: Cost) -> Cost {
        Cost(std::array::from_fn(|index| self.0[index].saturating_sub(other.0[index])))
    }

    pub fn times(self, count: usize) -> Cost {
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        Cost(self.0.map(|amount| amount.saturating_mul(count)))
    }
}

/// The kinds of work that compete for the budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// A probe that confirms a change of state.
    Confirming,
    /// A probe of a target whose last probe succeeded quickly.
    Quick,
    /// A probe of a target that is new, or works slowly.
    Slow,
    /// A probe of a target that is known to fail.
    Failing,
    /// A probe outside the schedule.
    OnDemand,
    /// A finished probe's connection that still has to end its session, for example with `QUIT`.
    Goodbye,
    /// A finished probe's connection that only waits for the server to close, or a try of another
    /// of a name's addresses. Both are dispensable.
    Draining,
}

/// What a [`Class`] may use, in [`PARTS`] of the capacity.
struct Share {
    /// The amount that no other class may use.
    guaranteed: u32,
    ceiling: u32,
    weight: u32,
}

impl Class {
    /// The classes of scheduled probes, most urgent first.
    pub const SCHEDULED: [Class; 4] =
        [Class::Confirming, Class::Quick, Class::Slow, Class::Failing];
}

/// The share of each [`Class`], in the order of its variants.
const SHARES: [Share; 7] = [
    Share { guaranteed: 1, ceiling: PARTS, weight: 8 },
    Share { guaranteed: 3, ceiling: PARTS, weight: 8 },
    Share { guaranteed: 1, ceiling: PARTS, weight: 4 },
    Share { guaranteed: 1, ceiling: 24, weight: 1 },
    Share { guaranteed: 0, ceiling: PARTS, weight: 4 },
    Share { guaranteed: 0, ceiling: 8, weight: 4 },
    Share { guaranteed: 0, ceiling: 2, weight: 1 },
];

/// A request for resources.
#[derive(Debug, Clone, Copy)]
pub struct Claim {
    pub class: Class,
    pub cost: Cost,
    /// What the same work already holds.
    pub held: Cost,
    /// Whether the work has waited, and is the first in its queue.
    pub is_next: bool,
}

impl Claim {
    pub fn new(class: Class, cost: Cost) -> Claim {
        Claim { class, cost, held: Cost::default(), is_next: false }
    }
}

/// Tracks what each class uses and waits for.
#[derive(Debug, Default)]
pub struct Ledger {
    /// The capacity before anything was [set aside](Ledger::set_aside).
    full_capacity: Cost,
    capacity: Cost,
    used: [Cost; SHARES.len()],
    is_waiting: [[bool; Resource::ALL.len()]; SHARES.len()],
}

impl Ledger {
    pub fn new(limits: Limits) -> Ledger {
        let half_memory_kib = limits.memory_bytes.map_or(u64::MAX, |bytes| bytes / 2 / 1024);
        let memory_kib = half_memory_kib.min(MEMORY_KIB_MAX.into()) as u32;
        let capacity = Cost([
            without_reserve(limits.descriptors).min(DESCRIPTORS_MAX),
            without_reserve(limits.tasks).min(TASKS_MAX),
            memory_kib,
            BODIES_KIB_MAX.min(memory_kib / 2),
        ]);
        Ledger { full_capacity: capacity, capacity, ..Ledger::default() }
    }

    pub fn capacity(&self) -> Cost {
        self.capacity
    }

    /// Returns how much of `resource` no class is using.
    pub fn unused(&self, resource: Resource) -> u32 {
        let used = self.used.iter().map(|cost| cost.of(resource)).sum();
        self.capacity.of(resource).saturating_sub(used)
    }

    /// Keeps `cost` free in addition to the reserve, in place of the amount of the previous call.
    /// Probes keep at least a quarter of their capacity.
    pub fn set_aside(&mut self, cost: Cost) {
        let rest = self.full_capacity.minus(cost);
        let full = self.full_capacity.0;
        self.capacity = Cost(std::array::from_fn(|index| rest.0[index].max(full[index] / 4)));
    }

    /// Records whether any work of `class` is queued for lack of `resource`.
    pub fn set_waiting(&mut self, class: Class, resource: Resource, is_waiting: bool) {
        self.is_waiting[class as usize][resource as usize] = is_waiting;
    }

    /// Grants the whole claim, or returns a resource that it lacks.
    pub fn take(&mut self, claim: Claim) -> Result<(), Resource> {
        // Test bodies first, so that a large one doesn't block the queue of another resource.
        if let Some(lacking) = Resource::ALL.into_iter().rfind(|it| !self.has_room(&claim, *it)) {
            return Err(lacking);
        }
        let used = &mut self.used[claim.class as usize];
        *used = used.plus(claim.cost);
        Ok(())
    }

    pub fn release(&mut self, class: Class, cost: Cost) {
        let used = &mut self.used[class as usize];
        *used = used.minus(cost);
    }

    fn has_room(&self, claim: &Claim, resource: Resource) -> bool {
        let own = claim.class as usize;
        let used = self.used[own].of(resource);
        let amount = claim.cost.of(resource);
        // Every class may run one probe, however large it is and however low the limits are.
        if amount == 0 || used == claim.held.of(resource) {
            return true;
        }
        let capacity = self.capacity.of(resource);
        let wanted = used.saturating_add(amount);
        let is_lingering = resource == Resource::Tasks && LINGERING.contains(&claim.class);
        if is_lingering && wanted > LINGERING_TASKS_MIN {
            let tasks = LINGERING.iter().map(|class| self.used[*class as usize].of(resource));
            if tasks.sum::<u32>() + amount > LINGERING_TASKS_MAX {
                return false;
            }
        }
        if wanted <= capacity * SHARES[own].guaranteed / PARTS {
            return true;
        }
        if wanted > capacity * SHARES[own].ceiling / PARTS {
            return false;
        }

        let mut committed = wanted;
        for (class, share) in SHARES.iter().enumerate() {
            let is_waiting = self.is_waiting[class][resource as usize];
            if class == own {
                if is_waiting && !claim.is_next {
                    return false;
                }
                continue;
            }
            let theirs = self.used[class].of(resource);
            if is_waiting && theirs * SHARES[own].weight < used * share.weight {
                return false;
            }
            committed += theirs.max(capacity * share.guaranteed / PARTS);
        }
        committed <= capacity
    }
}

/// Returns what is left of a limit on descriptors or tasks for probes.
fn without_reserve(limit: Option<u64>) -> u32 {
    let limit = limit.and_then(|limit| u32::try_from(limit).ok()).unwrap_or(u32::MAX);
    limit - (limit / 4).clamp(RESERVE_MIN, RESERVE_MAX).min(limit / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A ledger with 192 descriptors, so that each part is 6.
    fn small() -> Ledger {
        Ledger::new(Limits { descriptors: Some(256), ..Limits::default() })
    }

    /// Takes single descriptors until one is refused, and returns their number.
    fn fill(ledger: &mut Ledger, class: Class, is_next: bool) -> usize {
        let claim = Claim { is_next, ..Claim::new(class, Cost::DESCRIPTOR) };
        std::iter::from_fn(|| ledger.take(claim).ok()).count()
    }

    #[test]
    fn the_capacity_follows_the_limits_and_leaves_a_reserve() {
        for (descriptors, tasks, memory_mib, expected) in [
            (None, None, None, [65_536, 8192, 262_144, 20_480]),
            (Some(1024), Some(4200), Some(256), [768, 3176, 131_072, 20_480]),
            (Some(16_384), Some(100), Some(32), [15_360, 68, 16_384, 8192]),
            (Some(16), Some(0), Some(0), [8, 0, 0, 0]),
            (Some(u64::MAX), Some(u64::MAX), Some(1 << 40), [65_536, 8192, 262_144, 20_480]),
        ] {
            let memory_bytes = memory_mib.map(|mib: u64| mib << 20);
            let limits = Limits { descriptors, tasks, memory_bytes };
            assert_eq!(Ledger::new(limits).capacity(), Cost(expected), "{limits:?}");
        }
    }

    #[test]
    fn what_is_set_aside_replaces_the_previous_amount_and_leaves_a_quarter() {
        let mut ledger = small();
        for (aside, left) in [(50, 142), (10, 182), (5000, 48), (0, 192)] {
            ledger.set_aside(Cost::DESCRIPTOR.times(aside));
            assert_eq!(ledger.capacity().of(Resource::Descriptors), left);
        }
    }

    #[test]
    fn no_class_can_take_what_another_is_guaranteed() {
        let mut ledger = small();
        assert_eq!(fill(&mut ledger, Class::Failing, false), 144);
        assert_eq!(fill(&mut ledger, Class::OnDemand, false), 18);
        assert_eq!(ledger.unused(Resource::Descriptors), 30);
        assert_eq!(fill(&mut ledger, Class::Slow, false), 6);
        assert_eq!(fill(&mut ledger, Class::Quick, false), 18);
        assert_eq!(fill(&mut ledger, Class::Confirming, false), 6);
        ledger.release(Class::Failing, Cost::DESCRIPTOR.times(10));
        assert_eq!(fill(&mut ledger, Class::Confirming, false), 10);
    }

    #[test]
    fn a_waiting_class_goes_first_until_it_has_its_weight() {
        let mut ledger = small();
        fill(&mut ledger, Class::Failing, false);
        fill(&mut ledger, Class::Confirming, false);
        for class in [Class::Failing, Class::Confirming] {
            ledger.set_waiting(class, Resource::Descriptors, true);
        }
        let mut turns = Vec::new();
        for _ in 0..130 {
            ledger.release(Class::Failing, Cost::DESCRIPTOR);
            assert_eq!(fill(&mut ledger, Class::Confirming, false), 0, "it jumped the queue");
            turns.push(fill(&mut ledger, Class::Failing, true));
            fill(&mut ledger, Class::Confirming, true);
        }
        assert_eq!(turns[..125], [0; 125]);
        assert_eq!(turns[126..], [1; 4]);
    }

    #[test]
    fn lingering_probes_share_fewer_threads_than_the_machine_allows() {
        let mut ledger = Ledger::new(Limits::default());
        for (class, expected) in [(Class::Failing, 3040), (Class::Slow, 32), (Class::Quick, 4640)] {
            let claim = Claim::new(class, Cost::THREAD);
            assert_eq!(std::iter::from_fn(|| ledger.take(claim).ok()).count(), expected);
        }
    }

    #[test]
    fn a_probe_that_is_larger_than_the_budget_runs_alone() {
        let mut ledger = small();
        let large = Claim::new(Class::Slow, Cost::PROCESS.times(100));
        assert_eq!(ledger.take(large), Ok(()));
        assert_eq!(ledger.take(Claim { held: large.cost, ..large }), Ok(()));
        assert_eq!(ledger.take(Claim::new(Class::Slow, Cost::PROCESS)), Err(Resource::Descriptors));
    }
}
