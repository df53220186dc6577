//! Decides which targets of a fleet are already in the catalogue, and which groups were renamed.
//!
//! After an edit to the fleet, each target is matched to a known target by the first of these rules
//! that applies:
//!
//! 1. The edit gave the target a `was` key, which declares a previous name, and that name belongs
//!    to the known target.
//! 2. The known target had the same name before the edit.
//! 3. The edit replaced the known target with one that has the same address, check and first
//!    assigned agent. No other target with that address and agent was added or removed.
//! 4. The known target was removed earlier, and had the same name, address, group and first
//!    assigned agent.
//!
//! Switching to another fleet file is no edit: rule 2 then needs the same address too, and rule 3
//! doesn't apply.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::Catalogue;
use super::entry::TargetId;
use super::target::{CatalogueTarget, Version};

use crate::base::crc32::crc32;
use crate::base::units::HostPort;
use crate::config::Exchange;
use crate::config::schema::to_json_line;
use crate::fleet::{Fleet, FleetTarget};
use crate::model::{CheckKind, Name};

/// A target's address and the first agent that probes it. The agent is included because different
/// networks can use the same private addresses.
type Location<'a> = (&'a HostPort, Option<&'a Name>);

/// The result of matching a fleet's targets to the targets that the catalogue already knows.
pub(super) struct Identities<'c> {
    /// For each target of the fleet, its entry in the catalogue, or `None` if it is new.
    pub known: Vec<Option<&'c CatalogueTarget>>,
    /// The IDs of the catalogue's targets that have already been matched.
    pub taken: HashSet<TargetId>,
    /// Pairs of an old and a new target ID that turned out to refer to the same target, whose
    /// histories must be merged. This happens when the user renames a target, but only adds the
    /// `was` key that declares the rename in a later edit.
    pub merges: Vec<(TargetId, TargetId)>,
}

/// What the catalogue last recorded about a target.
#[derive(Clone, Copy)]
pub struct PreviousState<'c> {
    pub address: &'c HostPort,
    pub group: Option<&'c Name>,
    /// `None` means all agents.
    pub agents: Option<&'c [Name]>,
    /// Whether the manager had chosen the agents.
    pub is_derived: bool,
}

impl PreviousState<'_> {
    /// Returns whether the target was waiting for an agent in its group.
    pub fn was_waiting(&self) -> bool {
        self.is_derived && self.agents.is_some_and(<[Name]>::is_empty)
    }
}

impl<'c> Identities<'c> {
    /// Records that the target at `index` in the fleet file is the same target as `known`, which is
    /// from the fleet's history. Does nothing if either one has already been matched.
    fn assign(&mut self, index: usize, known: &'c CatalogueTarget) {
        if self.known[index].is_none() && self.taken.insert(known.id) {
            self.known[index] = Some(known);
        }
    }
}

impl Catalogue {
    /// Matches each target in `fleet` to the catalogue's record of the same target, if there is
    /// one. It tries declared renames (`was` keys), unchanged names, undeclared renames and
    /// re-added targets, in that order.
    pub(super) fn identify<'c>(&'c self, fleet: &Fleet) -> Identities<'c> {
        let mut identities = Identities {
            known: vec![None; fleet.targets.len()],
            taken: HashSet::with_capacity(fleet.targets.len()),
            merges: Vec::new(),
        };
        let fleet_names: HashSet<&Name> = fleet.targets.iter().map(|target| &target.name).collect();
        let declared_renames = self.new_declarations(fleet, &fleet_names);
        self.follow_declarations(fleet, &declared_renames, &fleet_names, &mut identities);

        for (index, target) in fleet.targets.iter().enumerate() {
            let claims_name = declared_renames.get(&index) == Some(&&target.name);
            let known =
                if claims_name { self.listed(&target.name) } else { self.namesake(fleet, target) };
            if let Some(known) = known {
                identities.assign(index, known);
            }
        }
        if !fleet.is_other_file {
            self.detect_renames(fleet, &declared_renames, &mut identities);
        }
        for (index, target) in fleet.targets.iter().enumerate() {
            if identities.known[index].is_some() {
                continue;
            }
            if let Some(known) = self.readded(target) {
                identities.assign(index, known);
            }
        }

        // Each pair in `merges` holds the old and the new ID of a renamed target. Merge their
        // histories only if the fleet still has a target with the new ID, and none with the old ID.
        let Identities { taken, merges, .. } = &mut identities;
        merges.retain(|(earlier, into)| !taken.contains(earlier) && taken.contains(into));
        identities
    }

    /// Returns the listed target with the name of `target`, unless that is another file's device.
    fn namesake(&self, fleet: &Fleet, target: &FleetTarget) -> Option<&CatalogueTarget> {
        let known = self.listed(&target.name)?;
        (!fleet.is_other_file || known.latest().state.address == target.address).then_some(known)
    }

    /// Returns the renames that this edit of the fleet declares, as a map from target index to
    /// previous name. A rename is declared by adding a `was` key with the previous name to a
    /// target.
    fn new_declarations<'f>(
        &self,
        fleet: &'f Fleet,
        fleet_names: &HashSet<&Name>,
    ) -> BTreeMap<usize, &'f Name> {
        // Collect the `was` (previous name) values of the targets whose names disappear in this
        // edit. If such a target was renamed again, it may still have the `was` value from its
        // first rename, which must not be mistaken for a new rename.
        let departing = self
            .targets()
            .filter(|existing| existing.is_listed() && !fleet_names.contains(&existing.label));
        let stale_declarations: HashSet<&Name> = departing.filter_map(declared_name).collect();

        let mut declared = BTreeMap::new();
        for (index, target) in fleet.targets.iter().enumerate() {
            let Some(was) = &target.was else { continue };
            let namesake = self.namesake(fleet, target).or_else(|| self.readded(target));
            let is_repeated =
                stale_declarations.contains(was) || namesake.and_then(declared_name) == Some(was);
            // A target's `was` key gives its previous name. If two targets swap names and later
            // swap back, the `was` keys look the same after both swaps. Detect the second swap by
            // comparing the targets' addresses and checks instead.
            let is_swapped_back = !fleet.is_other_file
                && self.listed(was).is_some_and(|existing| self.is_same_service(existing, target))
                && namesake.is_some_and(|existing| !self.is_same_service(existing, target));
            if !is_repeated || is_swapped_back {
                declared.insert(index, was);
            }
        }
        declared
    }

    /// Applies the renames that the fleet file declares: matches each target in `declared_renames`
    /// to the catalogue entry with the target's previous name. If the target has also been
    /// monitored under its new name, and that history is the more recent one, schedules a merge of
    /// the two histories instead.
    fn follow_declarations<'c>(
        &'c self,
        fleet: &Fleet,
        declared_renames: &BTreeMap<usize, &Name>,
        fleet_names: &HashSet<&Name>,
        identities: &mut Identities<'c>,
    ) {
        let previous_names: HashSet<&Name> = declared_renames.values().copied().collect();
        for (&index, &was) in declared_renames {
            let target = &fleet.targets[index];
            let is_own_name = *was == target.name;
            let earlier = match self.listed(was) {
                Some(listed) if !is_own_name => Some(listed),
                None if fleet_names.contains(was) && !is_own_name => None,
                _ => self.removed_named(was).max_by_key(|candidate| candidate.removed()),
            };
            let Some(earlier) = earlier else { continue };

            // Check whether the renamed target has already been monitored under its new name. If
            // so, it has two histories that may need merging.
            let current = self.listed(&target.name).filter(|current| {
                let keeps_name = is_own_name || !previous_names.contains(&target.name);
                keeps_name && (!earlier.is_listed() || self.is_same_service(current, target))
            });
            match current {
                Some(current) if earlier.added() < current.added() => {
                    if identities.merges.iter().all(|(merged, _)| *merged != earlier.id) {
                        identities.merges.push((earlier.id, current.id));
                    }
                }
                Some(_) => {}
                None => identities.assign(index, earlier),
            }
        }
    }

    /// Matches targets that were renamed without a `was` key. A rename is assumed if, for a given
    /// address and first assigned agent, exactly one target disappeared and exactly one appeared,
    /// and both have the same check.
    fn detect_renames<'c>(
        &'c self,
        fleet: &Fleet,
        declared_renames: &BTreeMap<usize, &Name>,
        identities: &mut Identities<'c>,
    ) {
        let mut departures: HashMap<Location<'_>, Vec<&CatalogueTarget>> = HashMap::new();
        for existing in self.targets().filter(|existing| existing.is_listed()) {
            let is_merged = identities.merges.iter().any(|(earlier, _)| *earlier == existing.id);
            if !identities.taken.contains(&existing.id) && !is_merged {
                departures.entry(self.last_location(existing)).or_default().push(existing);
            }
        }
        if departures.is_empty() {
            return;
        }
        let mut arrivals: HashMap<Location<'_>, Vec<usize>> = HashMap::new();
        for (index, target) in fleet.targets.iter().enumerate() {
            // Skip rename detection if the target's `was` key, which normally gives its former
            // name, equals its current name. This is how users declare that a target was not
            // renamed.
            let is_undecided = identities.known[index].is_none()
                && declared_renames.get(&index) != Some(&&target.name);
            if is_undecided && self.listed(&target.name).is_none() {
                arrivals.entry(location(target)).or_default().push(index);
            }
        }

        for (location, departed) in departures {
            let arrived = arrivals.get(&location).map(Vec::as_slice);
            if let (&[existing], Some(&[index])) = (&departed[..], arrived)
                && self.is_same_service(existing, &fleet.targets[index])
            {
                identities.assign(index, existing);
            }
        }
    }

    /// Iterates over the removed targets that were called `name` when they were removed. Skips
    /// those removed with `remove --with-data`.
    fn removed_named<'c>(&'c self, name: &Name) -> impl Iterator<Item = &'c CatalogueTarget> {
        self.named(name).filter(move |known| {
            !known.is_listed() && !known.latest().is_forgotten && known.name() == name
        })
    }

    /// Returns the removed target that `target` appears to re-add: the most recently removed one
    /// with the same name, address, group and first listed agent.
    fn readded(&self, target: &FleetTarget) -> Option<&CatalogueTarget> {
        let removed = self.removed_named(&target.name);
        removed.filter(|known| self.is_readded(known, target)).max_by_key(|known| known.removed())
    }

    fn is_readded(&self, known: &CatalogueTarget, target: &FleetTarget) -> bool {
        let last = known.latest();
        let (address, first_agent) = self.last_location(known);
        // The target's agents are unknown if it was removed before the catalogue began to record
        // agents. In that case, skip comparing them.
        let has_unknown_agents = last.span.until <= self.started();
        *address == target.address
            && last.group == target.group
            && (has_unknown_agents || first_agent == location(target).1)
    }

    fn is_same_service(&self, known: &CatalogueTarget, target: &FleetTarget) -> bool {
        let traits = &known.latest().state.traits;
        self.last_location(known) == location(target)
            && traits.want == target.want
            && traits.check == check_of(target)
    }

    /// Returns whether `target` has the same address as `known` and shares an agent with it. The
    /// address alone proves nothing, because different sites can use the same private addresses.
    pub(super) fn is_at_same_site(&self, known: &CatalogueTarget, target: &FleetTarget) -> bool {
        let last = known.latest();
        let shares_agent = match (self.final_agents(last), target.probers()) {
            (Some(old), Some(new)) => old.iter().any(|agent| new.contains(agent)),
            _ => true,
        };
        shares_agent && last.state.address == target.address
    }

    /// Returns the last list of agents that a target had in `version`. `None` means all agents.
    fn final_agents<'c>(&'c self, version: &'c Version) -> Option<&'c [Name]> {
        let mut last = None;
        self.visit_agents(version, |_, agents| last = agents);
        last
    }

    fn last_location<'c>(&'c self, known: &'c CatalogueTarget) -> Location<'c> {
        let last = known.latest();
        let first_agent = self.final_agents(last).and_then(<[Name]>::first);
        (&last.state.address, first_agent.filter(|_| !last.state.traits.is_derived))
    }

    /// Returns the latest record of each target of `fleet`, or `None` for those that are new.
    pub fn previous_states(&self, fleet: &Fleet) -> Vec<Option<PreviousState<'_>>> {
        let latest = self.identify(fleet).known.into_iter().map(|known| {
            let version = known?.latest();
            Some(PreviousState {
                address: &version.state.address,
                group: version.group.as_ref(),
                agents: self.final_agents(version),
                is_derived: version.state.traits.is_derived,
            })
        });
        latest.collect()
    }

    /// Returns the agents that were probing `target` when the catalogue was last updated, or `None`
    /// if the target is new or has another address now.
    pub fn last_agents(&self, target: &FleetTarget) -> Option<Vec<Name>> {
        let listed = self.final_agents(self.predecessor(target)?.latest());
        let agents = self.current_agents().filter(|(name, membership)| {
            listed.map_or(!membership.is_implied, |listed| listed.contains(name))
        });
        Some(agents.map(|(name, _)| name.clone()).collect())
    }

    /// Returns the listed target with the address of `target`, and with its name or previous name.
    fn predecessor(&self, target: &FleetTarget) -> Option<&CatalogueTarget> {
        let known = self.listed(&target.name).or_else(|| self.listed(target.was.as_ref()?))?;
        (known.latest().state.address == target.address).then_some(known)
    }

    /// Returns whether the manager had chosen the target's last agents, and was no longer searching.
    pub fn was_placed(&self, target: &FleetTarget) -> bool {
        let traits = self.listed(&target.name).map(|known| &known.latest().state.traits);
        traits.is_some_and(|traits| traits.is_derived && !traits.is_trial)
    }
}

impl Fleet {
    /// Returns whether `agent` had `target`, at its present address, when the catalogue was last
    /// updated.
    pub(crate) fn had_target(&self, agent: &Name, target: &FleetTarget) -> bool {
        self.version_given_to(agent, target).is_some()
    }

    /// Like [`Fleet::had_target`], but only if the check is still the same.
    pub(crate) fn had_check(&self, agent: &Name, target: &FleetTarget) -> bool {
        let version = self.version_given_to(agent, target);
        version.is_some_and(|version| version.state.traits.check == check_of(target))
    }

    fn version_given_to(&self, agent: &Name, target: &FleetTarget) -> Option<&Version> {
        let catalogue = &*self.catalogue;
        // The target may have been renamed without a `was` key.
        let known = catalogue.predecessor(target).or_else(|| {
            catalogue.targets().find(|known| {
                known.is_listed()
                    && catalogue.is_same_service(known, target)
                    && self.target(&known.label).is_none()
            })
        })?;
        let agents = catalogue.final_agents(known.latest());
        agents.is_none_or(|agents| agents.contains(agent)).then(|| known.latest())
    }
}

fn location(target: &FleetTarget) -> Location<'_> {
    (&target.address, target.probers().and_then(<[Name]>::first))
}

/// Returns a checksum that distinguishes different checks of the same address, or 0 for a check
/// that only connects. The catalogue stores only this checksum, because a script may contain
/// secrets.
pub(super) fn check_of(target: &FleetTarget) -> u64 {
    if target.exchange.script.is_none() && target.kind == CheckKind::Tcp {
        return 0;
    }
    let exchange = Exchange { script: target.exchange.script.clone(), ..Exchange::default() };
    let check = FleetTarget { exchange, kind: target.kind.clone(), ..FleetTarget::default() };
    crc32(to_json_line(&check).as_bytes()).into()
}

fn declared_name(known: &CatalogueTarget) -> Option<&Name> {
    known.latest().state.traits.was.as_ref()
}

/// A target that an edit removed from its group but not from the fleet.
pub(super) struct GroupChange<'a> {
    pub from: &'a Name,
    pub to: Option<&'a Name>,
    /// Whether the target appears to be at the same site as before the edit, meaning that it kept
    /// its address and at least one of its agents. If the agents are unknown, only the address is
    /// compared.
    pub is_at_same_site: bool,
}

/// Returns the old and new names of the groups that were renamed by an edit to the fleet file.
///
/// A group counts as renamed if all of these hold:
/// - `is_gone` returns true for the group.
/// - All of its remaining targets moved to one group, for which `is_new` returns true.
/// - The new group received no targets from any other group.
/// - At least one of the targets kept its address and one of its agents. Otherwise, the targets are
///   considered to have moved to another location.
pub(super) fn renamed_groups<'a>(
    changes: &[GroupChange<'a>],
    is_gone: impl Fn(&Name) -> bool,
    is_new: impl Fn(&Name) -> bool,
) -> Vec<(&'a Name, &'a Name)> {
    let candidates = changes.iter().filter(|change| change.is_at_same_site);
    let candidates: BTreeMap<&Name, &Name> =
        candidates.filter_map(|change| Some((change.from, change.to?))).collect();

    let mut renamed = Vec::new();
    for (from, to) in candidates {
        let is_exclusive =
            changes.iter().all(|change| (change.from == from) == (change.to == Some(to)));
        if is_exclusive && is_gone(from) && is_new(to) {
            renamed.push((from, to));
        }
    }
    renamed
}
