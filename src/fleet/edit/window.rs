//! Adds and removes maintenance windows.

use super::draft::Draft;
use super::{Setting, has_key};
use crate::base::json::quote;
use crate::base::time_zone::Zone;
use crate::base::units::format_utc;
use crate::config::schema::to_json_line;
use crate::fleet::Fleet;
use crate::model::maintenance::{Maintenance, Pattern, Weekly, any_matches};

const WHEN_EXPECTED: &str = "expected times such as daily 22:00-07:00, Sun 02:00-04:00, \
     Mon-Fri 12:00-13:00, or 2026-12-01T22:00 2026-12-01T23:30";

impl Fleet {
    /// Adds a window for the targets that `pattern` selects, and returns its position. If the fleet
    /// has such a window already, returns that one's position instead.
    ///
    /// `when` holds either days and times, or a start and an end. They are in the zone of the
    /// targets' groups, or else of the fleet. The window stores that zone, so that it doesn't move
    /// if the fleet's zone changes later.
    pub(crate) fn add_window(
        &mut self,
        pattern: &Pattern,
        when: &[&str],
        settings: &[Setting],
    ) -> Result<usize, String> {
        self.require_match(pattern)?;
        let mut draft = Draft::default();
        draft.put("targets", format!("[{}]", quote(pattern.as_str())));
        let local_zone = self.shared_zone(std::slice::from_ref(pattern));
        let is_utc = when.last().is_some_and(|time| time.ends_with('Z'));
        let zone = if is_utc { Zone::default() } else { local_zone.clone() };
        if is_utc && has_key(settings, "zone") {
            return Err("expected either times with a Z, or a zone".to_string());
        }
        if local_zone != Zone::default() || self.zone_of(None) != Zone::default() {
            draft.put("zone", quote(zone.name()));
        }

        let schedule = when.join(" ");
        if Weekly::parse(&schedule).is_some() {
            draft.put("weekly", quote(&schedule));
        } else {
            let has_zone = match settings.iter().find(|setting| setting.key == "zone") {
                Some(zone) => !zone.value.is_empty(),
                None => draft.get("zone").is_some(),
            };
            let (from, to) = when.split_at(when.len() / 2);
            for (key, words) in [("from", from), ("to", to)] {
                let time = read_time(&words.join(" "), is_utc)?;
                draft.put(key, quote(if has_zone { time.trim_end_matches('Z') } else { &time }));
            }
        }

        let window: Maintenance = draft.into_entry(settings)?;
        let json = to_json_line(&window);
        if let Some(index) = self.maintenance.iter().position(|other| to_json_line(other) == json) {
            return Ok(index);
        }
        self.maintenance.push(window);
        Ok(self.maintenance.len() - 1)
    }

    /// Takes the names and patterns that `pattern` matches out of every window, and removes the
    /// windows that are left without any. Returns the number of windows that have changed.
    pub(crate) fn remove_windows(&mut self, pattern: &Pattern) -> Result<usize, String> {
        self.require_match(pattern)?;
        let mut changed = 0;
        self.maintenance.retain_mut(|window| {
            let count = window.targets.len();
            window.targets.retain(|listed| !pattern.matches(listed.as_str()));
            changed += usize::from(window.targets.len() < count);
            !window.targets.is_empty() || count == 0
        });
        Ok(changed)
    }

    /// Returns the positions of the windows that mute any target that `pattern` selects.
    pub(crate) fn windows_of(&self, pattern: &Pattern) -> Result<Vec<usize>, String> {
        self.require_match(pattern)?;

        let mut indices = Vec::new();
        for (index, window) in self.maintenance.iter().enumerate() {
            let mut targets = self.targets_matching(std::slice::from_ref(pattern));
            let is_shared =
                targets.any(|target| any_matches(&window.targets, target.name_and_group()));
            if is_shared || *pattern == Pattern::any() || window.targets.contains(pattern) {
                indices.push(index);
            }
        }
        Ok(indices)
    }

    fn require_match(&self, pattern: &Pattern) -> Result<(), String> {
        if *pattern == Pattern::any() || self.matches_any(pattern) {
            return Ok(());
        }
        Err(self.no_match_message(pattern.as_str()))
    }
}

/// Parses a date and time without applying any zone, and formats it as if it were in UTC.
fn read_time(text: &str, is_utc: bool) -> Result<String, String> {
    let time = text.trim_end_matches('Z');
    let has_own_offset = time.contains(['+', 'U']) || time.matches('-').count() > 2;
    let at = Zone::default().parse_timestamp(time).filter(|_| !has_own_offset);
    let at = at.ok_or(WHEN_EXPECTED)?;
    if text.ends_with('Z') != is_utc {
        return Err("expected both times with a Z, or both without".to_string());
    }
    Ok(format_utc(at))
}
