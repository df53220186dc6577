//! Describes the differences between two versions of a fleet, for the log.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Display;

use super::Fleet;

use crate::base::text::{Join, limit_lines};
use crate::config::schema::{Entry, settings_with_secrets};

/// Maximum number of changes listed. Any others are only counted.
const LINES_MAX: usize = 10;
/// Keys whose values may contain secrets and must not be logged.
const SECRET_KEYS: [&str; 8] =
    ["run", "webhook", "headers", "smtp", "password", "proxy", "influx", "script"];

/// Maps a label such as `agent attic` to the settings of that target, agent or other fleet entry.
/// Each setting is `[key, value, description]`, as returned by [`settings_with_secrets`].
type Entries = BTreeMap<String, Vec<[String; 3]>>;

impl Fleet {
    /// Returns one line for each entry that was added, changed or removed since `before`, such as
    /// `c3-nas: interval 10s → 1m`. Changes beyond `LINES_MAX` are only counted, in a final line.
    pub(crate) fn changes_since(&self, before: &Fleet) -> Vec<String> {
        let mut old_entries = before.entries_to_compare(self);
        // Move the old entries of renamed targets to their new names, so that these targets are
        // reported as changed rather than as removed and added.
        let mut renamed = Vec::new();
        for target in &before.targets {
            let name = self.catalogue.current_name(&target.name, before.catalogue.stamp());
            if name != target.name && self.catalogue.listed(&name).is_some() {
                let entry = old_entries.remove(target.name.as_str());
                renamed.extend(entry.map(|entry| (name.to_string(), entry)));
            }
        }
        old_entries.extend(renamed);

        let mut lines = Vec::new();
        for (label, new) in self.entries_to_compare(before) {
            let Some(old) = old_entries.remove(&label) else {
                lines.push(format!("{label} was added"));
                continue;
            };
            let differences = describe_differences(&old, &new);
            if !differences.is_empty() {
                lines.push(format!("{label}: {differences}"));
            }
        }
        lines.extend(old_entries.into_keys().map(|label| format!("{label} was removed")));

        limit_lines(&mut lines, LINES_MAX, |n| format!("and {n} more changes"));
        lines
    }

    /// Returns the settings of this fleet's targets, agents and other entries, omitting targets
    /// and maintenance windows that are identical in `other`.
    fn entries_to_compare(&self, other: &Fleet) -> Entries {
        let mut entries = Entries::new();
        let other_targets: HashMap<_, _> =
            other.targets.iter().map(|target| (&target.name, target)).collect();
        for target in &self.targets {
            if other_targets.get(&target.name) != Some(&target) {
                entries
                    .insert(target.name.to_string(), settings_with_secrets(&self.in_force(target)));
            }
        }
        entries.extend(self.all_agents().map(|agent| labelled("agent", &agent.name, agent)));
        entries.extend(self.groups.iter().map(|group| labelled("group", &group.name, group)));
        entries.extend(self.alerts.iter().map(|alert| labelled("alert", &alert.name, alert)));
        entries.extend(self.export.iter().map(|export| labelled("export", &export.name, export)));
        for window in self.maintenance.iter().filter(|window| !other.maintenance.contains(window)) {
            entries.extend([labelled("maintenance of", window.targets.iter().join(", "), window)]);
        }
        entries.insert("defaults".to_string(), settings_with_secrets(&self.defaults));
        entries.insert("page".to_string(), settings_with_secrets(&self.page));
        let zone = ["zone".to_string(), self.zone_of(None).to_string(), String::new()];
        entries.insert("fleet".to_string(), vec![zone]);
        entries
    }
}

/// Lists the keys whose values differ between two versions of an entry.
fn describe_differences(old: &[[String; 3]], new: &[[String; 3]]) -> String {
    let mut differences = Vec::new();
    for ([key, old_value, _], [_, new_value, _]) in old.iter().zip(new) {
        if old_value == new_value {
            continue;
        }
        if SECRET_KEYS.contains(&key.as_str()) {
            differences.push(format!("another {key}"));
        } else {
            differences.push(format!("{key} {old_value} → {new_value}"));
        }
    }
    differences.join(", ")
}

/// Returns an item of [`Entries`].
fn labelled(kind: &str, name: impl Display, entry: &impl Entry) -> (String, Vec<[String; 3]>) {
    (format!("{kind} {name}"), settings_with_secrets(entry))
}

#[cfg(test)]
mod tests {
    use crate::fleet::{Fleet, KeyRule, parse_fleet};
    use crate::model::Wall;

    #[test]
    fn each_change_is_a_line() {
        let parse = |text: &str| parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        let mut before = parse(
            r#"{"targets": ["c3-nas h:1", "web h:2", "old h:3", "same h:4"],
                "alerts": [{"name":"phone","webhook":"http://h/secret"}]}"#,
        );
        let mut now = parse(
            r#"{"targets": [{"name":"c3-nas","address":"h:1","interval":"1m","retry_interval":"2500ms"}, "www h:2",
                            "new h:5", "same h:4"],
                "alerts": [{"name":"phone","webhook":"http://h/other"}],
                "maintenance": [{"targets":["new"],"weekly":"Sun 02:00-04:00"}]}"#,
        );
        before.update_catalogue(Wall(1));
        now.catalogue = before.catalogue.updated(&now, Wall(1_000));
        let expected = [
            "alert phone: another webhook",
            "c3-nas: interval 10s → 1m",
            "maintenance of new was added",
            "new was added",
            "www: name web → www",
            "old was removed",
        ];
        assert_eq!(now.changes_since(&before), expected);
        assert_eq!(now.changes_since(&now), [""; 0]);
        assert_eq!(Fleet::default().changes_since(&now).len(), 6);
    }

    #[test]
    fn a_second_window_is_not_a_change_of_the_first() {
        let parse = |days: &[&str]| {
            let window =
                |day: &&str| format!(r#"{{"targets":["nas"],"weekly":"{day} 02:00-04:00"}}"#);
            let windows = days.iter().map(window).collect::<Vec<_>>().join(",");
            let text = format!(r#"{{"targets":["nas h:1"],"maintenance":[{windows}]}}"#);
            parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap()
        };
        let both = parse(&["Sat", "Sun"]);
        assert_eq!(both.changes_since(&parse(&["Sat"])), ["maintenance of nas was added"]);
        assert_eq!(parse(&["Sun"]).changes_since(&both), ["maintenance of nas was removed"]);
    }
}
