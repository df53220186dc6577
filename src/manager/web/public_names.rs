//! The display names of targets on the public page.
//!
//! A target that is configured only as `HOST:PORT` is named after its address. To keep the address
//! private, the public page shows a pseudonym such as `target-3f9c2a7d10be`. The pseudonym is
//! stable across edits and restarts, so links and badges keep working, and only the manager can
//! derive it from the address.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex};

use super::components::Figures;
use crate::manager::board::Event;
use crate::manager::history::trends::Cached;
use crate::model::Name;
use crate::model::alert::Subject;
use crate::model::config::{Fleet, FleetTarget, PageSettings};
use crate::model::key::Identity;
use crate::model::maintenance::means;

/// A target's index in the fleet, and its group's rank by name. Ungrouped targets rank last.
pub type Ranked = (usize, usize);

#[derive(Default)]
pub struct ShownNames {
    pub fleet: Arc<Fleet>,
    /// All targets, sorted by name.
    pub everything: Vec<Ranked>,
    /// The publicly visible targets, sorted by public name.
    pub public: Vec<Ranked>,
    /// Maps the name of each publicly visible target to its public name.
    pub shown: HashMap<Name, Name>,
    /// The inverse of `shown`, for the names that differ.
    pub own: HashMap<Name, Name>,
    /// The cached combined uptime of all targets, and of the publicly visible ones.
    pub all: [Mutex<Cached<Figures>>; 2],
}

impl ShownNames {
    /// Builds the names for a fleet, deriving pseudonyms from `manager`. Pass `None` if there is no
    /// public page.
    pub fn new(fleet: Arc<Fleet>, manager: Option<&Identity>) -> ShownNames {
        let public = |target: &FleetTarget| {
            let (name, manager) = (&target.name, manager?);
            let is_own = !target.is_named_by_address();
            Some(if is_own { name.clone() } else { numbered(name, manager) })
        };
        ShownNames::called_by(fleet, public)
    }

    /// Builds the names for a client that may see only `group`. The rest of the fleet is omitted.
    pub fn of_group(fleet: &Fleet, group: &Name) -> ShownNames {
        let own = fleet.targets.iter().filter(|target| target.group.as_ref() == Some(group));
        let page = PageSettings { title: Some(group.to_string()), ..PageSettings::default() };
        let (targets, edits) = (own.cloned().collect(), Arc::clone(&fleet.edits));
        let fleet = Fleet { targets, page, edits, ..Fleet::default() };
        ShownNames::called_by(fleet.into(), |target| Some(target.name.clone()))
    }

    fn called_by(fleet: Arc<Fleet>, public: impl Fn(&FleetTarget) -> Option<Name>) -> ShownNames {
        let targets = &fleet.targets;
        let groups: BTreeSet<&Name> = targets.iter().filter_map(|of| of.group.as_ref()).collect();
        let groups: HashMap<&Name, usize> = groups.into_iter().zip(0..).collect();
        let group = |of: &FleetTarget| of.group.as_ref().map_or(groups.len(), |name| groups[name]);
        let mut everything: Vec<Ranked> = targets.iter().map(group).enumerate().collect();
        everything.sort_by_key(|(number, _)| &targets[*number].name);
        let seen = targets.iter().filter(|target| !means(&fleet.page.hide, target.called()));
        let shown: HashMap<Name, Name> =
            seen.filter_map(|of| Some((of.name.clone(), public(of)?))).collect();
        let others = shown.iter().filter(|(own, public)| own != public);
        let own = others.map(|(own, public)| (public.clone(), own.clone())).collect();
        let name = |(number, _): &Ranked| shown.get(&targets[*number].name);
        let mut public = everything.clone();
        public.retain(|place| name(place).is_some());
        public.sort_by_key(name);
        ShownNames { everything, public, shown, own, fleet, all: Default::default() }
    }

    /// Returns an event with the target's public name, or `None` unless it concerns a publicly
    /// visible target.
    pub fn publish(&self, event: &Event) -> Option<Arc<Event>> {
        let mut event = event.clone();
        let Subject::Target(target) = &mut event.change.as_mut()?.subject else { return None };
        *target = self.shown.get(target)?.clone();
        Some(Arc::new(event))
    }
}

fn numbered(name: &Name, manager: &Identity) -> Name {
    let bytes = manager.number(&format!("public name of {name}"));
    let digits: String = bytes[..6].iter().map(|byte| format!("{byte:02x}")).collect();
    format!("target-{digits}").parse().expect("a valid name")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::config::{KeyRule, parse_fleet};

    #[test]
    fn only_targets_named_after_their_address_get_another_name() {
        let text = r#"{"targets": ["10.0.0.7:443", "10.0.0.8:443", "www.example.org:443", "nas 10.0.0.7:445",
            {"name": "10.0.0.9-22", "address": "10.0.0.9:22"}, {"name": "10.0.0.9-23", "address": "h:23"}],
            "page": {"hide": ["10.0.0.8*"]}}"#;
        let fleet = Arc::new(parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap());
        let [first, second] = [1, 2].map(|secret| {
            let names = ShownNames::new(Arc::clone(&fleet), Some(&Identity::new([secret; 32])));
            let shown = |target: &FleetTarget| {
                let shown = names.shown.get(&target.name)?.to_string();
                assert_eq!(names.own.get(&*shown).unwrap_or(&target.name), &target.name);
                Some(shown)
            };
            fleet.targets.iter().map(shown).collect::<Vec<_>>()
        });
        let is_numbered = |name: &Option<String>| {
            name.as_ref().is_some_and(|name| name.starts_with("target-") && name.len() == 19)
        };
        assert_eq!(
            first.iter().map(is_numbered).collect::<Vec<_>>(),
            [true, false, true, false, true, false]
        );
        assert_eq!(
            [&first[1], &first[3], &first[5]],
            [&None, &Some("nas".into()), &Some("10.0.0.9-23".into())]
        );
        assert!(first[0] != first[2] && first[0] != second[0]);
    }
}
