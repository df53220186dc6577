//! Chooses the time zone in which times are displayed and parsed.
//!
//! A group's zone takes precedence over the fleet's, and the default is UTC. Maintenance windows
//! have their own zones and never use these.

use super::Fleet;
use crate::base::time_zone::Zone;
use crate::model::Name;
use crate::model::maintenance::{Pattern, selects_group};

/// Describes the value of a `zone` key, for error messages.
pub(super) const ZONE_EXPECTED: &str = "a time zone such as \"Europe/Berlin\"";

impl Fleet {
    /// Returns the zone of `group`, or that of the whole fleet if `group` is `None` or has no zone.
    pub(crate) fn zone_of(&self, group: Option<&Name>) -> Zone {
        let entry = self.groups.iter().find(|entry| Some(&entry.name) == group);
        let zone = entry.and_then(|entry| entry.zone.as_ref()).or(self.zone.as_ref());
        zone.cloned().unwrap_or_default()
    }

    /// Returns the single group that contains everything that `patterns` match, or `None` if there
    /// is no such group.
    pub(crate) fn sole_group(&self, patterns: &[Pattern]) -> Option<&Name> {
        if patterns.contains(&Pattern::any()) {
            return None;
        }
        let mut groups: Vec<_> =
            self.targets_matching(patterns).map(|target| target.group.as_ref()).collect();
        let declared = self.groups.iter().map(|group| &group.name);
        groups.extend(declared.filter(|name| selects_group(patterns, name)).map(Some));
        groups.dedup();
        if groups.len() == 1 { groups[0] } else { None }
    }

    /// Returns the time zone for the targets that `patterns` select. This is their group's zone if
    /// they are all in one group that has a zone, and the fleet's zone otherwise.
    pub(crate) fn zone_for(&self, patterns: &[Pattern]) -> Zone {
        self.zone_of(self.sole_group(patterns))
    }
}

#[cfg(test)]
mod tests {
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn a_groups_zone_applies_if_nothing_else_is_selected() {
        let text = r#"{"zone": "<+01>-1",
            "groups": [{"name": "east", "zone": "<+09>-9"}, {"name": "home"}],
            "targets": [{"name": "a", "address": "h:1", "group": "east"},
                        {"name": "b", "address": "h:2", "group": "home"}, "c h:3"]}"#;
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        assert_eq!(parse_fleet(fleet.to_json().as_bytes(), KeyRule::Waived).unwrap(), fleet);
        for (patterns, expected) in [
            ("group:east", "<+09>-9"),
            ("a", "<+09>-9"),
            ("group:home", "<+01>-1"),
            ("a c", "<+01>-1"),
            ("group:*", "<+01>-1"),
            ("", "<+01>-1"),
        ] {
            let found: Vec<_> = patterns.split_whitespace().map(|p| p.parse().unwrap()).collect();
            assert_eq!(fleet.zone_for(&found).name(), expected, "{patterns}");
        }
    }
}
