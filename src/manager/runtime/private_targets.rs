//! Feeds the agents' results into the placement of private addresses, and applies the outcome.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use super::{Core, lock};
use crate::base::error::Result;
use crate::base::json::Field;
use crate::base::memory;
use crate::base::units::{AddressFilter, AddressScope};
use crate::fleet::{Fleet, FleetTarget, Location, Outcome, Placements};
use crate::manager::fleet_file::pins;
use crate::model::budget::Cost;
use crate::model::{Name, Target};
use crate::probe::allowance::Allowance;
use crate::probe::heartbeat::Inbox;
use crate::probe::{self, ProbeRequest};
use crate::sys::threads::{self, STACK_BYTES};
use crate::sys::{clock, environment};

/// Number of housekeeping rounds between the manager's tries of the addresses that another place
/// holds.
const RETRY_ROUNDS: u64 = 5;
/// Learning goes through the whole fleet, and the first result of any private address calls for it.
/// A large fleet therefore learns less often: it gets one round for this many targets.
const TARGETS_PER_ROUND: usize = 10_000;

/// What the manager knows about the places of private addresses.
#[derive(Default)]
pub(super) struct Places {
    placements: Placements,
    is_unsaved: bool,
    /// Whether the fleet could not be applied after the placements changed.
    is_unapplied: bool,
    /// The board's digest of the results from which the placements were last learned.
    learned_from: Option<u64>,
    /// The targets held by another place from which the manager has just had an answer.
    answered_here: HashSet<Name>,
    is_retrying: bool,
}

impl Places {
    /// Reads the saved placements. If the file is missing or damaged, [`Placements::adopt`]
    /// recovers each target's agents from the catalogue.
    pub(super) fn load(data: &Path) -> Result<Places> {
        Ok(Places { placements: pins::file(data).load()?.unwrap_or_default(), ..Places::default() })
    }
}

impl Core {
    /// Assigns the targets of a fleet that is about to be applied, and returns what to log once it is.
    pub(super) fn assign_targets(&self, fleet: &mut Fleet) -> Vec<String> {
        let current = self.fleet();
        let mut places = lock(&self.places);
        let sighting =
            |target: &FleetTarget, agent: &Name| self.board().sighting(target, agent, None);
        if fleet.is_other_file {
            places.placements.set_aside();
            places.is_unsaved = true;
        }
        places.placements.hold_back_newcomers(&current, fleet, &sighting);
        places.is_unsaved |= places.placements.keep_found(&current, fleet, &sighting);
        places.is_unsaved |= places.placements.adopt(fleet);
        places.is_unsaved |= places.placements.locate(fleet, pins::lans().as_deref(), &|_| None);
        places.is_unsaved |= places.placements.locate_host(fleet, &|_| None);
        places.learned_from = None;
        fleet.assign(Some(&places.placements));
        fleet.withdrawals(&places.placements)
    }

    /// Learns from new results and connections, and reassigns targets if necessary.
    pub(super) fn update_placements(self: &Arc<Core>, round: u64) {
        if !is_learning_round(round, self.fleet().targets.len()) {
            return;
        }
        let file = lock(&self.file);
        if file.path.is_none() || !self.learn_placements() {
            return;
        }
        let before = self.fleet();
        if before.is_assigned_by(&lock(&self.places).placements) {
            return;
        }
        match self.apply(Fleet::clone(&before)) {
            Ok(()) => {
                let lines =
                    self.fleet().reassignments_since(&before, &lock(&self.places).placements);
                for line in lines {
                    self.notice(line);
                }
            }
            Err(error) => {
                lock(&self.places).is_unapplied = true;
                self.report_failure(error.to_string());
            }
        }
    }

    /// Updates the placements, and returns whether they may differ from those in use.
    fn learn_placements(&self) -> bool {
        let fleet = self.fleet();
        let mut places = lock(&self.places);
        let digest = self.board().answers_digest();
        let is_unapplied = std::mem::take(&mut places.is_unapplied);
        if places.learned_from.replace(digest) == Some(digest) {
            return is_unapplied;
        }

        let answered_here = std::mem::take(&mut places.answered_here);
        let lans = pins::lans();
        let board = self.board();
        let location = |agent: &Name| board.location(agent, lans.as_deref());
        let mut has_moved = places.placements.locate(&fleet, lans.as_deref(), &location);
        has_moved |= places.placements.locate_host(&fleet, &|agent| board.is_on_own_host(agent));
        let learned = places.placements.learn(&fleet, &|target, agent| {
            let mut seen = board.sighting(target, agent, lans.as_deref());
            if seen.location == Some(Location::Home) && answered_here.contains(&target.name) {
                seen.outcome = Outcome::Answered;
                seen.scope = Some(AddressScope::Private);
            }
            seen
        });
        let has_changed = has_moved || learned != places.placements;
        if has_changed {
            places.placements = learned;
            places.is_unsaved = true;
            // One step may enable the next, as when a search widens to agents that have failed.
            places.learned_from = None;
        }
        has_changed || is_unapplied
    }

    pub(super) fn save_placements(&self) -> Result<()> {
        let mut places = lock(&self.places);
        if !std::mem::take(&mut places.is_unsaved) {
            return Ok(());
        }
        let text = places.placements.json() + "\n";
        drop(places);
        let saved = pins::file(self.data()).save_bytes(text.as_bytes());
        memory::release(text.into_bytes());
        saved.inspect_err(|_| lock(&self.places).is_unsaved = true)
    }

    /// Tries the addresses in the manager's LAN that another place holds, since a device that was
    /// switched off when it was added belongs to the manager once it answers.
    ///
    /// The probes run outside the built-in agent, so that their failures are not recorded.
    pub(super) fn retry_held_elsewhere(self: &Arc<Core>, round: u64) {
        if !round.is_multiple_of(RETRY_ROUNDS) {
            return;
        }
        let fleet = self.fleet();
        let mut places = lock(&self.places);
        let lans = pins::lans();
        let board = self.board();
        let mut held = places.placements.held_elsewhere(&fleet, &|target, agent| {
            board.sighting(target, agent, lans.as_deref())
        });
        drop(board);
        if held.is_empty() || places.is_retrying {
            return;
        }
        if let Some(lans) = lans {
            held.retain(|target| {
                let ipv4 = target.address.literal().filter(|addr| addr.is_ipv4());
                target.is_on_loopback()
                    || ipv4.is_none_or(|addr| lans.iter().any(|lan| lan.contains(addr.ip())))
            });
        }
        let resolve = |target| fleet.resolved_in(target, &environment::variable);
        let targets: Vec<Target> = held.into_iter().map(resolve).collect();
        let core = Arc::clone(self);
        places.is_retrying = !targets.is_empty()
            && threads::start("retry", STACK_BYTES, move || core.retry(&targets)).is_ok();
    }

    fn retry(&self, targets: &[Target]) {
        let heartbeats = Inbox::new(self.data());
        for target in targets {
            let Ok(allowance) = Allowance::on_demand(target, &self.resolver, Cost::default())
            else {
                continue;
            };
            let request = ProbeRequest {
                allowance: &allowance,
                resolver: &self.resolver,
                reach: &AddressFilter::default(),
                heartbeats: &heartbeats,
                target,
                retries: 0,
                due: clock::mono(),
                is_first: false,
            };
            let Ok(probed) = probe::run(request) else { continue };
            let why = probed.sample.failure.map(|failure| failure.why);
            let is_public =
                probed.sample.addr.is_some_and(|addr| AddressScope::is_public(addr.ip()));
            if is_public || Outcome::of(why, target.want) != Outcome::Answered {
                continue;
            }
            let current = self.fleet().target(&target.name).map(|entry| entry.address.clone());
            if current.as_ref() == Some(&target.address) {
                let mut places = lock(&self.places);
                places.answered_here.insert(target.name.clone());
                places.learned_from = None;
            }
        }
        lock(&self.places).is_retrying = false;
    }

    /// Returns who probes `target` and why.
    pub fn describe_probers(&self, target: &FleetTarget) -> String {
        self.fleet().describe_probers(target, &lock(&self.places).placements)
    }

    /// Returns warnings about those `targets` for which the user should choose the agents.
    pub fn placement_warnings(&self, targets: &[FleetTarget]) -> Vec<String> {
        let fleet = self.fleet();
        let places = lock(&self.places);
        let board = self.board();
        fleet.placement_warnings(targets, &places.placements, &|target, agent| {
            board.sighting(target, agent, None)
        })
    }
}

fn is_learning_round(round: u64, targets: usize) -> bool {
    round.is_multiple_of((targets / TARGETS_PER_ROUND).max(1) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::{LinkState, Origin};
    use crate::manager::shared::ManagerOptions;
    use crate::manager::store::invitations;
    use crate::manager::store::replay::tests::made::{NOW, name, result};
    use crate::model::Epoch;
    use crate::model::record::Record;
    use crate::sys::clock::simulated as time;

    const FLEET: &str = r#"{"agents":[{"name":"attic","dials_in":true},{"name":"cottage","dials_in":true}],
        "targets":["router 192.168.1.1:80","www 203.0.113.1:80"]}"#;

    fn probers(fleet: &Fleet) -> Vec<Option<String>> {
        fleet.targets.iter().map(|target| Some(target.assigned_agents()?.join(" "))).collect()
    }

    #[test]
    fn only_a_large_fleet_learns_less_often() {
        let rounds = |targets| (1..=100).filter(|round| is_learning_round(*round, targets)).count();
        assert_eq!([0, 19_999, 20_000, 100_000].map(rounds), [100, 100, 50, 10]);
    }

    /// Starts a manager with the fleet `text`, and lets it learn that only `attic` reaches the router.
    fn find_router(data: &Path, path: &Path, text: &str) -> Arc<Core> {
        time::set_wall_at_zero(NOW.0 as i64);
        let core = Core::assemble(ManagerOptions::of_test(data), None).unwrap();
        load(&core, path, text);

        let now = core.now();
        for (agent, address, is_answered) in
            [("attic", [198, 51, 100, 1], true), ("cottage", [198, 51, 100, 2], false)]
        {
            let origin = Some(Origin::new(address.into(), [203, 0, 113, 9].into(), None));
            let link = LinkState { connected: true, origin, ..LinkState::default() };
            core.board().set_link(&name(agent), link, now);
            let record = Record { seq: 1, at: now, body: result("router", now, is_answered) };
            core.board().record(&name(agent), Epoch(1), &record, |at| at, now);
        }
        core.update_placements(1);
        core
    }

    fn load(core: &Arc<Core>, path: &Path, text: &str) {
        std::fs::write(path, text).unwrap();
        core.load(path).unwrap();
    }

    #[test]
    fn a_placement_is_announced_and_saved_without_changing_the_fleet_file() {
        let _time = time::start(1);
        let dir = tempfile::tempdir().unwrap();
        let (data, path) = (dir.path(), dir.path().join("fleet.json"));
        let core = find_router(data, &path, FLEET);
        core.save_placements().unwrap();

        let expected = [Some("attic".to_string()), None];
        assert_eq!(probers(&core.fleet()), expected);
        assert_eq!(probers(&invitations::load_active_fleet(data, &path).unwrap()), expected);
        assert_eq!(std::fs::read_to_string(&path).unwrap(), FLEET);
        let notice = core.take_notices().pop().unwrap();
        assert!(notice.starts_with("router: probed by attic, because"), "{notice}");
    }

    #[test]
    fn a_placement_is_kept_while_another_file_is_loaded_but_not_after_a_removal() {
        for (file, is_kept) in [("other.json", true), ("fleet.json", false)] {
            let _time = time::start(1);
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join("fleet.json");
            let core = find_router(dir.path(), &path, FLEET);
            let without_router = FLEET.replace(r#""router 192.168.1.1:80","#, "");
            load(&core, &dir.path().join(file), &without_router);
            core.update_placements(2);
            load(&core, &path, FLEET);
            assert_eq!(probers(&core.fleet())[0].as_deref() == Some("attic"), is_kept, "{file}");
        }
    }

    #[test]
    fn a_device_stays_with_its_agent_when_an_edit_moves_it_to_a_group_without_agents() {
        let _time = time::start(1);
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("fleet.json");
        let text = r#"{"agents":[{"name":"attic","dials_in":true},{"name":"cottage","dials_in":true}],
            "groups":[{"name":"shop","agents":["attic"]}],
            "targets":[{"name":"router","address":"192.168.1.1:80","group":"shop"}]}"#;
        let core = find_router(dir.path(), &path, text);
        load(&core, &path, &text.replace(r#""group":"shop""#, r#""group":"florist""#));
        assert_eq!(probers(&core.fleet()), [Some("attic".to_string())]);
    }
}
