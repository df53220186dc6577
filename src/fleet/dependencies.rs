//! Finds the dependencies that are probed too rarely to explain the failures of their dependants.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use super::{Fleet, FleetTarget};
use crate::base::units::format_duration;
use crate::model::Name;

/// An alert waits at least this long for a dependency's next probe.
const AWAITED_FOR: Duration = Duration::from_mins(1);

impl Fleet {
    /// Returns a warning for each dependency that is probed less than once a minute, and less often than a target
    /// that depends on it.
    pub(crate) fn dependency_warnings(&self) -> BTreeMap<Name, String> {
        let interval = |target: &FleetTarget| self.rules_of(target).interval;
        let probed = self.targets.iter().filter(|it| !it.paused && !it.kind.is_heartbeat());
        let mut most_frequent: HashMap<&Name, &FleetTarget> = HashMap::new();
        for dependant in probed.clone() {
            for name in &dependant.depends_on {
                let known = most_frequent.entry(name).or_insert(dependant);
                if interval(dependant) < interval(known) {
                    *known = dependant;
                }
            }
        }

        let mut warnings = BTreeMap::new();
        for dependency in probed.filter(|it| !it.has_alerts_off) {
            let name = &dependency.name;
            let Some(dependant) = most_frequent.get(name) else { continue };
            if interval(dependency) > interval(dependant).max(AWAITED_FOR) {
                let warning = format!(
                    "{name} is probed only every {}, so {} would be blamed for its outages; give it an interval of {}",
                    format_duration(interval(dependency)),
                    dependant.name,
                    format_duration(interval(dependant)),
                );
                warnings.insert(name.clone(), warning);
            }
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn a_rarely_probed_dependency_gets_one_warning() {
        for (switch, camera, is_expected) in [
            (r#""interval": "5m""#, r#""address": "a:2""#, true),
            (r#""interval": "1m""#, r#""address": "a:2""#, false),
            (r#""interval": "5m""#, r#""address": "a:2", "interval": "5m""#, false),
            (r#""interval": "5m""#, r#""address": "a:2", "paused": true"#, false),
            (r#""interval": "5m""#, r#""heartbeat": "1m""#, false),
            (r#""interval": "5m", "alerts": false"#, r#""address": "a:2""#, false),
        ] {
            let text = format!(
                r#"{{"targets": [{{"name": "switch", "address": "a:1", {switch}}},
                    {{"name": "printer", "address": "a:3", "interval": "10m", "depends_on": ["switch"]}},
                    {{"name": "camera", {camera}, "depends_on": ["switch"]}}]}}"#
            );
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            let warning = "switch is probed only every 5m, so camera would be blamed for its outages; \
                           give it an interval of 10s";
            let expected = Vec::from_iter(is_expected.then_some(warning));
            assert_eq!(
                Vec::from_iter(fleet.dependency_warnings().into_values()),
                expected,
                "{text}"
            );
        }
    }
}
