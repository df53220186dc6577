//! Chooses the time zone in which times are displayed and parsed, and in which schedules and
//! maintenance windows are unless they have their own.
//!
//! A group's zone takes precedence over the fleet's, and the default is UTC.

use super::{Fleet, FleetTarget};
use crate::base::time_zone::Zone;
use crate::model::maintenance::{Pattern, selects_group};
use crate::model::{CheckKind, Name};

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
        match self.selected_groups(patterns)[..] {
            [group] => group,
            _ => None,
        }
    }

    /// Returns the groups that `patterns` select in whole or in part. `None` stands for targets
    /// without a group.
    fn selected_groups(&self, patterns: &[Pattern]) -> Vec<Option<&Name>> {
        let mut groups: Vec<_> =
            self.targets_matching(patterns).map(|target| target.group.as_ref()).collect();
        let declared = self.groups.iter().map(|group| &group.name);
        groups.extend(declared.filter(|name| selects_group(patterns, name)).map(Some));
        groups.dedup();
        groups
    }

    /// Returns the time zone for the targets that `patterns` select. This is their group's zone if
    /// they are all in one group that has a zone, and the fleet's zone otherwise.
    pub(crate) fn zone_for(&self, patterns: &[Pattern]) -> Zone {
        self.zone_of(self.sole_group(patterns))
    }

    /// Returns the zone that all the targets and groups that `patterns` select have, or else the
    /// fleet's.
    pub(super) fn shared_zone(&self, patterns: &[Pattern]) -> Zone {
        if self.groups.iter().all(|group| group.zone.is_none()) {
            return self.zone_of(None);
        }
        let mut zones = self.selected_groups(patterns).into_iter().map(|group| self.zone_of(group));
        let first = zones.next().filter(|first| zones.all(|zone| zone == *first));
        first.unwrap_or_else(|| self.zone_of(None))
    }

    /// Gives the maintenance windows in local time without a zone that of their targets. The caller
    /// must repeat this after loading the zones' files.
    pub(crate) fn inherit_window_zones(&mut self) {
        for index in 0..self.maintenance.len() {
            let window = &self.maintenance[index];
            if window.zone.is_none() && !window.is_utc {
                let zone = self.shared_zone(&window.targets);
                self.maintenance[index].clock = (zone != Zone::default()).then_some(zone);
            }
        }
    }

    /// Returns the kind of `target`, in which a schedule without a zone has that of the target's
    /// group.
    pub(super) fn kind_with_zone(&self, target: &FleetTarget) -> CheckKind {
        let mut kind = target.kind.clone();
        if let Some(cron) = kind.cron_mut() {
            cron.zone.get_or_insert_with(|| self.zone_of(target.group.as_ref()));
        }
        kind
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crate::base::units::{format_utc, parse_utc};
    use crate::fleet::{Fleet, KeyRule, parse_fleet};
    use crate::model::maintenance::Span;

    /// Returns a fleet in the `zone`, with a window that has the `keys`.
    fn with_window(zone: &str, keys: &str) -> Fleet {
        let text = format!(
            r#"{{"zone": "{zone}", "maintenance": [{{{keys}}}],
                "groups": [{{"name": "east", "zone": "<+09>-9"}}, {{"name": "far", "zone": "<+09>-9"}}],
                "targets": [{{"name": "a", "cron": "0 2 * * *", "group": "east"}},
                            {{"name": "b", "cron": "0 2 * * *", "group": "far", "zone": "UTC"}},
                            {{"name": "c", "cron": "0 2 * * *"}}]}}"#
        );
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).expect(keys);
        assert_eq!(parse_fleet(fleet.to_json().as_bytes(), KeyRule::Waived).unwrap(), fleet);
        fleet
    }

    #[test]
    fn a_schedule_or_window_without_a_zone_is_in_that_of_its_targets() {
        let monday = parse_utc("2026-11-30").unwrap();
        for (keys, start) in [
            (r#""targets": "c", "weekly": "Tue 12:00-13:00""#, "11:00"),
            (r#""targets": "group:east", "weekly": "Tue 12:00-13:00""#, "03:00"),
            (r#""targets": ["a", "b"], "weekly": "Tue 12:00-13:00""#, "03:00"),
            (r#""targets": ["a", "c"], "weekly": "Tue 12:00-13:00""#, "11:00"),
            (r#""targets": "a", "weekly": "Tue 12:00-13:00", "zone": "UTC""#, "12:00"),
            (r#""targets": "a", "from": "2026-12-01 12:00", "to": "2026-12-01T13:00""#, "03:00"),
            (r#""targets": "a", "from": "2026-12-02", "to": "2026-12-03""#, "15:00"),
            (r#""targets": "a", "from": "2026-12-01T12:00Z", "to": "2026-12-02""#, "12:00"),
            (r#""targets": "a", "from": "2026-12-01", "to": "2026-12-01T12:00+01:00""#, "00:00"),
        ] {
            let next = with_window("<+01>-1", keys).maintenance[0].next(monday).unwrap();
            assert_eq!(format_utc(next.from), format!("2026-12-01T{start}Z"), "{keys}");
        }

        let fleet = with_window("<+01>-1", r#""targets": "a", "weekly": "Tue 12:00-13:00""#);
        for (target, zone) in fleet.targets.iter().zip(["<+09>-9", "UTC", "<+01>-1"]) {
            let timing = fleet.resolved(target).kind.timing().unwrap().to_string();
            assert!(timing.contains(&format!(" in {zone}")), "{timing}");
        }
    }

    #[test]
    fn a_new_zone_moves_only_the_windows_that_are_still_to_come() {
        for (keys, expected) in [
            (r#""weekly": "Tue 12:00-13:00""#, &["2026-12-01T12:00Z", "2026-12-08T11:00Z"][..]),
            (r#""from": "2026-12-01", "to": "2026-12-02""#, &["2026-12-01T00:00Z"]),
            (r#""from": "2026-12-08", "to": "2026-12-09""#, &["2026-12-07T23:00Z"]),
        ] {
            let mut catalogue = Arc::clone(&Fleet::default().catalogue);
            for (zone, at) in
                [("UTC", "2026-11-30"), ("<+01>-1", "2026-12-05"), ("<+01>-1", "2026-12-10")]
            {
                let fleet = with_window(zone, &format!(r#""targets": "c", {keys}"#));
                catalogue = catalogue.updated(&fleet, parse_utc(at).unwrap());
            }
            let [from, until] = ["2026-11-30", "2026-12-12"].map(|at| parse_utc(at).unwrap());
            let target = catalogue.listed(&"c".parse().unwrap()).unwrap();
            let periods = catalogue.maintenance_of(target, Span { from, until }, 10);
            let starts: Vec<_> = periods.iter().map(|it| format_utc(it.span.from)).collect();
            assert_eq!(starts, expected, "{keys}");
        }
    }

    #[test]
    fn a_window_that_is_over_accepts_a_correction_of_its_own_zone() {
        let [entered, corrected] = ["2026-11-30", "2026-12-05"].map(|at| parse_utc(at).unwrap());
        let keys = r#""targets": "c", "from": "2026-12-01T12:00", "to": "2026-12-01T13:00""#;
        let catalogue = Fleet::default().catalogue.updated(&with_window("UTC", keys), entered);
        let fleet = with_window("UTC", &format!(r#"{keys}, "zone": "<+09>-9""#));
        let catalogue = catalogue.updated(&fleet, corrected);
        let target = catalogue.listed(&"c".parse().unwrap()).unwrap();
        let periods =
            catalogue.maintenance_of(target, Span { from: entered, until: corrected }, 10);
        assert_eq!(format_utc(periods.last().unwrap().span.from), "2026-12-01T03:00Z");
    }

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
