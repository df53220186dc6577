//! The display names of targets on the public page.
//!
//! A target that is configured only as `HOST:PORT` is named after its address. To keep the address
//! private, the public page shows a pseudonym such as `target-3f9c2a7d10be`. The pseudonym is
//! stable across edits and restarts, so links and badges keep working, and only the manager can
//! derive it from the address.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use super::totals::Totals;
use crate::base::sort::CompactSort;
use crate::base::text::hex;
use crate::base::units::HostPort;
use crate::fleet::{Catalogue, CatalogueTarget, Fleet, FleetTarget, PageSettings, Selection};
use crate::manager::board::Event;
use crate::model::alert::{Change, Subject};
use crate::model::key::Identity;
use crate::model::maintenance::{Span, any_matches};
use crate::model::{Name, Wall};

/// A fleet, together with the display names and display order of its targets.
#[derive(Default)]
pub struct DisplayNames {
    pub fleet: Arc<Fleet>,
    /// The targets that the public or the group may see, and the visible periods of their history.
    pub part: Selection,

    /// All targets, sorted by name.
    pub all_targets: Vec<usize>,
    /// The publicly visible targets, sorted by public name.
    pub public_targets: Vec<usize>,
    /// Maps the name of each publicly visible target to its public name.
    pub public_names: HashMap<Name, Name>,
    /// Maps a target's public name to its name in the fleet file. Targets whose two names are the
    /// same are omitted.
    pub fleet_names: HashMap<Name, Name>,
    /// The figures that cover all targets, and those that cover the publicly visible ones.
    pub totals: Totals,
    pub public_totals: Totals,
}

impl DisplayNames {
    /// Builds the display names for a fleet. The public page's pseudonyms are derived from the
    /// `manager` identity, which may be `None` if there is no public page.
    pub fn new(fleet: Arc<Fleet>, manager: Option<&Identity>) -> DisplayNames {
        let catalogue = Arc::clone(&fleet.catalogue);
        DisplayNames::build(fleet, |target| {
            let manager = manager?;
            let is_revealing = reveals_address(target, &catalogue);
            Some(if is_revealing { pseudonym(&target.name, manager) } else { target.name.clone() })
        })
    }

    /// Builds the targets' display names for a client that may see only `group`. The rest of the
    /// fleet is omitted.
    pub fn for_group(fleet: &Fleet, group: &Name) -> DisplayNames {
        let members = fleet.targets.iter().filter(|target| target.group.as_ref() == Some(group));
        // The page is headed by the customer's name, so the note says who provides it.
        let sender = [fleet.page.title.as_deref().unwrap_or_default(), &fleet.page.note];
        let sender: Vec<&str> = sender.into_iter().filter(|text| !text.is_empty()).collect();
        let title = Some(fleet.title_of(group));
        let fleet = Fleet {
            zone: Some(fleet.zone_of(Some(group))),
            targets: members.cloned().collect(),
            page: PageSettings { title, note: sender.join(" · "), ..PageSettings::default() },
            defaults: fleet.defaults.clone(),
            catalogue: Arc::clone(&fleet.catalogue),
            ..Fleet::default()
        };
        let names = DisplayNames::build(fleet.into(), |target| Some(target.name.clone()));
        DisplayNames { part: Selection::of_group(group), ..names }
    }

    /// Builds the names under which targets are displayed. A target is left out of the public view
    /// if the page settings hide it or `public_name` returns `None` for it.
    fn build(
        fleet: Arc<Fleet>,
        public_name: impl Fn(&FleetTarget) -> Option<Name>,
    ) -> DisplayNames {
        let targets = &fleet.targets;
        let mut public_names = HashMap::new();
        let mut fleet_names = HashMap::new();
        let hidden = fleet.hidden_patterns();
        for target in targets {
            let Some(name) = public_name(target) else { continue };
            if any_matches(&hidden, target.name_and_group()) {
                continue;
            }
            if name != target.name {
                fleet_names.insert(name.clone(), target.name.clone());
            }
            public_names.insert(target.name.clone(), name);
        }

        let all_targets = positions_by_name(&fleet);
        let mut public_targets = all_targets.clone();
        public_targets.retain(|&position| public_names.contains_key(&targets[position].name));
        public_targets.compact_sort_by_key(|&position| &public_names[&targets[position].name]);

        DisplayNames {
            part: Selection::except(&hidden),
            fleet,
            all_targets,
            public_targets,
            public_names,
            fleet_names,
            ..DisplayNames::default()
        }
    }

    /// Translates a pseudonym to the target's name in the fleet file. Other text is unchanged.
    pub fn resolve_pseudonym<'n>(&'n self, name: &'n str) -> &'n str {
        self.fleet_names.get(name).map_or(name, Name::as_str)
    }

    /// Returns whether the public, or the group that these names are for, could see `target` under
    /// its former `name`. Accepting any other name would confirm a guess.
    pub(super) fn has_shown(&self, target: &CatalogueTarget, name: &Name) -> bool {
        let is_pseudonymous =
            !self.part.has_only_groups() && is_derived_from_address(name, target.endpoints());
        let is_visible = |group| self.part.matches((name, group));
        !is_pseudonymous
            && !self.fleet.catalogue.has_forgotten(name, Wall::LAST)
            && target.groups_as(name, None, Wall::LAST).any(is_visible)
    }

    /// Returns `at`, or the time at which `target` became visible if it wasn't at that time.
    pub(super) fn visible_from(&self, target: &Name, at: Wall) -> Wall {
        self.part.visible_since(&self.fleet.catalogue, target, at, Wall::LAST)
    }

    /// Returns the visible part of the change that `event` reports, under the target's public name.
    /// Returns `None` if the event is not about a publicly visible target.
    ///
    /// `uncounted_ms` returns how much of a period doesn't count as a target's downtime.
    pub fn public_change(
        &self,
        event: &Event,
        uncounted_ms: impl FnOnce(&Name, Span) -> u64,
    ) -> Option<Change> {
        let mut change = event.change.clone()?;
        let Subject::Target(target) = &change.subject else { return None };
        // Look up the target as it was at the time of the event, because its name or group may have
        // changed since then.
        let catalogue = &self.fleet.catalogue;
        let holder = catalogue.holder(target, event.at);
        let is_hidden =
            |at| holder.is_some_and(|known| !self.part.has_part(known, known.group_at(at)));
        if is_hidden(event.at) || is_hidden(change.is.since) {
            return None;
        }
        let label = holder.map_or(target, |known| &known.label);
        let public_name = self.public_names.get(label)?.clone();

        let since = self.part.visible_since(catalogue, label, change.was.since, change.is.since);
        if since != change.was.since {
            change.was.since = since;
            change.uncounted_ms = uncounted_ms(label, change.previous_span());
        }
        Some(Change { subject: Subject::Target(public_name), ..change })
    }
}

/// Returns the positions of the fleet's targets, sorted by target name.
fn positions_by_name(fleet: &Fleet) -> Vec<usize> {
    let targets = &fleet.targets;
    let mut positions = Vec::from_iter(0..targets.len());
    positions.compact_sort_by_key(|&position| &targets[position].name);
    positions
}

/// Returns whether a target's name was derived from an address, even if the target's host, port or
/// kind of check has changed since.
fn reveals_address(target: &FleetTarget, catalogue: &Catalogue) -> bool {
    let former = catalogue.listed(&target.name).into_iter().flat_map(|known| known.endpoints());
    target.is_named_by_address()
        || is_derived_from_address(&target.name, former.chain([&target.address]))
}

fn is_derived_from_address<'e>(
    name: &Name,
    mut endpoints: impl Iterator<Item = &'e HostPort>,
) -> bool {
    let Some((host, suffix)) = name.as_str().rsplit_once('-') else { return false };
    let port = suffix.parse::<u16>().ok();
    if port.is_none() && !matches!(suffix, "ping" | "dns") {
        return false;
    }
    // DNS checks of the same name server are numbered.
    let (host, port) = host.strip_suffix("-dns").map_or((host, port), |host| (host, None));
    if host.replace('-', ":").parse::<IpAddr>().is_ok() {
        return true;
    }
    endpoints.any(|endpoint| {
        // A name such as `web-1` for `web:80` was chosen by hand.
        let is_derived = host.contains('.') || port.is_none_or(|port| port == endpoint.port);
        is_derived && endpoint.host.to_string().replace([':', '%'], "-") == host
    })
}

fn pseudonym(name: &Name, manager: &Identity) -> Name {
    let bytes = manager.derive(&format!("public name of {name}"));
    let digits = hex::encode(&bytes[..6]);
    format!("target-{digits}").parse().expect("a pseudonym is a valid name")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn only_targets_named_after_their_address_get_another_name() {
        let text = r#"{"targets": ["10.0.0.7:443", "10.0.0.8:443", "www.example.org:443", "nas 10.0.0.7:445",
            {"name": "10.0.0.9-22", "address": "10.0.0.9:22"}, {"name": "web-1", "address": "web:23"}],
            "page": {"hide": ["10.0.0.8*"]}}"#;
        let fleet = Arc::new(parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap());
        let [first, second] = [1, 2].map(|secret| {
            let names = DisplayNames::new(Arc::clone(&fleet), Some(&Identity::new([secret; 32])));
            let shown = |target: &FleetTarget| {
                let shown = names.public_names.get(&target.name)?.to_string();
                assert_eq!(names.fleet_names.get(&*shown).unwrap_or(&target.name), &target.name);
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
            [&None, &Some("nas".into()), &Some("web-1".into())]
        );
        assert!(first[0] != first[2] && first[0] != second[0]);
    }

    #[test]
    fn a_name_still_reveals_an_address_after_the_target_has_moved() {
        for (name, before, after, expected) in [
            ("10.0.0.7-443", "h:1", "h:1", true),
            ("2001-db8--7-443", "h:1", "h:1", true),
            ("10.0.0.7-ping", "h:1", "h:1", true),
            ("10.0.0.7-dns-2", "h:1", "h:1", true),
            ("db.internal-5432", "db.internal:1", "db.internal:1", true),
            ("db.internal-5432", "db.internal:5432", "h:5432", true),
            ("nas-445", "nas:445", "nas:446", true),
            ("web-1", "web:80", "web:81", false),
            ("shop.eu-1", "h:80", "h:81", false),
            ("nas", "nas:445", "nas:446", false),
        ] {
            let mut fleet = Fleet::default();
            for (at, address) in [(1_000, before), (2_000, after)] {
                let text = format!(r#"{{"targets":[{{"name":"{name}","address":"{address}"}}]}}"#);
                let edited = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
                fleet = Fleet { catalogue: fleet.catalogue, ..edited };
                fleet.update_catalogue(crate::model::Wall(at));
            }
            assert_eq!(reveals_address(&fleet.targets[0], &fleet.catalogue), expected, "{name}");
        }
    }

    #[test]
    fn a_former_name_is_known_only_to_those_who_could_see_it() {
        let mut fleet = Fleet::default();
        let names = ["a-cam", "hidden", "10.0.0.7-80", "b-cam", "door"];
        for (index, (name, group)) in names.iter().zip(["a", "a", "a", "b", "b"]).enumerate() {
            let text = format!(
                r#"{{"page":{{"hide":["hid*"]}},"targets":[{{"name":"{name}","address":"10.0.0.7:80","group":"{group}"}},
                {{"name":"hide","address":"h:1","group":"a"}}]}}"#
            );
            let edited = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            fleet = Fleet { catalogue: fleet.catalogue, ..edited };
            fleet.update_catalogue(Wall(1_000 + index as u64));
        }
        let target = fleet.catalogue.listed(&"door".parse().unwrap()).unwrap();
        let known =
            |shown: DisplayNames| names.map(|name| shown.has_shown(target, &name.parse().unwrap()));
        assert_eq!(
            known(DisplayNames::for_group(&fleet, &"b".parse().unwrap())),
            [false, false, false, true, true]
        );
        assert_eq!(
            known(DisplayNames::new(fleet.clone().into(), None)),
            [true, false, false, true, true]
        );
    }

    #[test]
    fn an_event_covers_only_the_time_in_which_its_target_was_visible() {
        let mut fleet = Fleet::default();
        for (at, group) in [(1_000, "a"), (5_000, "b"), (20_000, "a"), (30_000, "b")] {
            let text = format!(
                r#"{{"targets":[{{"name":"cam","address":"h:1","group":"{group}"}},
                {{"name":"x","address":"h:2","group":"a"}}, {{"name":"y","address":"h:3","group":"b"}}]}}"#
            );
            let edited = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            fleet = Fleet { catalogue: fleet.catalogue, ..edited };
            fleet.update_catalogue(Wall(at));
        }
        let names = DisplayNames::for_group(&fleet, &"b".parse().unwrap());
        for (from, until, expected_ms) in [
            (2_000, 9_000, Some(4_000)),
            (6_000, 9_000, Some(3_000)),
            (2_000, 3_000, None),
            // The recovery was confirmed only after the move.
            (2_000, 4_900, None),
        ] {
            let change = Change::outage("cam".parse().unwrap(), Wall(from), Wall(until));
            let event =
                Event { seq: 1, at: Wall(until + 500), text: String::new(), change: Some(change) };
            let shown = names.public_change(&event, |_, _| 0);
            assert_eq!(
                shown.map(|change| change.counted().as_millis()),
                expected_ms,
                "{from} {until}"
            );
        }
    }
}
