//! The time zones in which events state their times.

use std::collections::HashMap;

use crate::base::time_zone::Zone;
use crate::fleet::Fleet;
use crate::model::Name;

#[derive(Debug, Default)]
pub struct Zones {
    fleet: Zone,
    groups: HashMap<Name, Zone>,
}

impl Zones {
    pub fn new(fleet: &Fleet) -> Zones {
        let groups =
            fleet.groups.iter().filter_map(|group| Some((group.name.clone(), group.zone.clone()?)));
        Zones { fleet: fleet.zone_of(None), groups: groups.collect() }
    }

    /// Returns the zone of `group` if it has its own, and otherwise that of the fleet.
    pub fn of(&self, group: Option<&Name>) -> &Zone {
        group.and_then(|group| self.groups.get(group)).unwrap_or(&self.fleet)
    }
}
