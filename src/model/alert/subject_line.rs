//! Sums up a notification in one line, which is often all that a phone shows.

use std::iter::repeat_n;

use super::{AlertEvent, Condition, EventGroup, EventKind, Notification, Subject};
use crate::base::text::{self, Join};
use crate::base::units::format_spaced_length;
use crate::model::wording::{NAMES_RESOLVE_AGAIN, Problem, Remark};
use crate::model::{Wall, millis};

/// Maximum number of names listed per state.
const NAMES_MAX: usize = 5;

impl Notification {
    /// Returns a one-line summary, most important state first: `db, web down; cache slow`.
    pub fn subject(&self) -> String {
        if self.test {
            return format!("test of alert {} by {}", self.alert, self.manager);
        }
        if let Some(subject) = &self.saved_subject {
            return text::escape(subject).into_owned();
        }
        let mut groups: Vec<Vec<&AlertEvent>> = Vec::new();
        for event in &self.events {
            let group = groups.iter_mut().find(|group| {
                group[0].state_words() == event.state_words()
                    && group[0].urgency().wakes() == event.urgency().wakes()
                    && group[0].is_reminder == event.is_reminder
                    && group[0].sites.is_empty() == event.sites.is_empty()
            });
            match group {
                Some(group) => group.push(event),
                None => groups.push(vec![event]),
            }
        }
        let parts = groups.iter().map(|group| summarize(group, self.at));
        text::escape(&parts.join("; ")).into_owned()
    }
}

impl AlertEvent {
    /// Returns the words that follow the names of events like this one.
    fn state_words(&self) -> &'static str {
        if let Some(closure) = self.closure {
            return closure.describe();
        }
        let is_fine = self.is.is_fine();
        let is_still_unstable = self.remark == Some(Remark::StillUnstable);
        match self.subject {
            _ if self.is.condition == Condition::Gone => "no longer watched",
            _ if self.remark == Some(Remark::NamesResolveAgain) => NAMES_RESOLVE_AGAIN,
            _ if self.remark == Some(Remark::StillPoor) => "better, but still poor",
            _ if is_still_unstable && self.subject.is_site() => "better, but still unstable",
            Subject::Locations(_) if self.is_past() => "was unreachable",
            Subject::Locations(_) if self.is.condition == Condition::Flapping => "unstable",
            Subject::Locations(_) if is_fine && self.was.condition == Condition::Flapping => {
                "stable again"
            }
            Subject::Locations(_) if self.why.is_none() && is_still_unstable => {
                "reachable, but still unstable"
            }
            Subject::Locations(_) if is_fine && !self.sites.is_empty() => "reachable again",
            Subject::Locations(_) if !self.sites.is_empty() => "unreachable",
            Subject::Line(_) if is_fine => "no longer poor",
            Subject::Line(_) => match self.problem {
                Some(Problem::LossyLan) => "LAN poor",
                Some(_) => "path to the manager poor",
                None => "internet poor",
            },
            _ if self.problem.is_some() => self.problem.map_or("", Problem::describe),
            Subject::Certificate(_) if is_fine => "certificate is valid again",
            Subject::Certificate(_) => "certificate",
            Subject::Receiver(_) if !is_fine => "reaches nobody",
            Subject::Export(_) if !is_fine => "export disabled",
            Subject::Coverage(_) if is_fine => "monitoring again",
            Subject::Coverage(_) => "cannot check targets",
            Subject::FleetFile(_) if is_fine => "fleet file loaded",
            Subject::FleetFile(_) => "fleet file rejected",
            Subject::Backup(_) if is_fine => "back on the main line",
            Subject::Backup(_) => "on backup",
            _ if self.is_past() => "was down earlier",
            _ => self.condition_words(),
        }
    }

    /// Returns the new state, followed by what had happened unless a target was simply down.
    fn condition_words(&self) -> &'static str {
        match (self.is.condition, self.was.condition) {
            (Condition::Away, _) => "no contact",
            (Condition::UplinkDown, _) => "internet down",
            (Condition::Flapping, _) if self.ends_site_outage() => "back, but unstable",
            (Condition::Flapping, _) => "unstable",
            (Condition::Lossy, _) => "lossy",
            (Condition::Partly, _) => "unreachable from some sites",

            (Condition::Fine, Condition::Trouble) => "works again",
            (Condition::Fine, Condition::Flapping) => "up and stable again",
            (Condition::Fine, Condition::Down) if self.remark == Some(Remark::StillUnstable) => {
                "up, but still unstable"
            }
            (Condition::Fine, Condition::Slow) => "up after being slow",
            (Condition::Fine, Condition::Lossy) => "no longer lossy",
            (Condition::Fine, Condition::Partly) => "up everywhere again",
            (Condition::Fine, _) if !self.subject.names_target() => "back again",
            _ => self.state_name(),
        }
    }

    /// If the event is about a site's internet, or ends its outage, returns the news with which its text
    /// begins. That has causes and figures, which a list of sites leaves out.
    fn site_news(&self) -> Option<&str> {
        let is_about_agent = matches!(
            (self.is.condition, self.was.condition),
            (Condition::Away | Condition::Trouble | Condition::Gone, _)
                | (Condition::Fine, Condition::Trouble)
        );
        self.text.split(';').next().filter(|_| self.subject.is_site() && !is_about_agent)
    }

    /// If the event is a reminder, says that its problem still lasts at `now`, and for how long.
    pub fn describe_reminder(&self, now: Wall) -> Option<String> {
        let state = match self.is.condition {
            Condition::Down | Condition::UplinkDown => "down",
            Condition::Away => "no contact",
            _ => "unresolved",
        };
        let length = format_spaced_length(millis(now.since(self.is.since)));
        self.is_reminder.then(|| format!("still {state} after {length}"))
    }
}

/// Returns the part of a subject line for `events`, which have the same state.
fn summarize(events: &[&AlertEvent], now: Wall) -> String {
    let mut part = match events[0].site_news() {
        Some(news) if events.len() == 1 => news.to_string(),
        _ => list_with_state(events),
    };
    // The most recent event represents them, because all of them have reached its length.
    let latest = events.iter().max_by_key(|event| event.is.since);
    if let Some(reminder) = latest.and_then(|event| event.describe_reminder(now)) {
        part += &format!(" ({reminder})");
    }
    part
}

/// Returns the groups that stand for their targets among too many `events` to name, with the number of
/// those targets. They are most of the group, or many.
fn large_groups<'e>(events: &[&'e AlertEvent]) -> Vec<(&'e EventGroup, usize)> {
    let mut groups: Vec<(&EventGroup, usize)> = Vec::new();
    for group in events.iter().filter_map(|event| event.group.as_ref()) {
        match groups.iter_mut().find(|(known, _)| *known == group) {
            Some((_, count)) => *count += 1,
            None => groups.push((group, 1)),
        }
    }
    groups.retain(|&(group, count)| {
        events.len() > NAMES_MAX && count > 1 && (2 * count > group.size || count > 2 * NAMES_MAX)
    });
    groups
}

/// Returns words such as `till, printer down at North` or `all 250 in Lisbon, db down`.
fn list_with_state(events: &[&AlertEvent]) -> String {
    let groups = large_groups(events);
    let counts = Vec::from_iter(groups.iter().map(|&(EventGroup { title, size }, count)| {
        if count < *size {
            format!("{count} of {size} in {title}")
        } else {
            format!("all {count} in {title}")
        }
    }));
    let mut names = Vec::from_iter(counts.iter().map(String::as_str));
    let mut sites = Vec::new();
    for event in events {
        if groups.iter().any(|(group, _)| event.group.as_ref() == Some(group)) {
            continue;
        }
        let name = event.title.as_deref().unwrap_or(event.subject.plain_name());
        // A pause closes all of a target's problems at once.
        if event.closure.is_none() || !names.contains(&name) {
            names.push(name);
        }
        for site in &event.sites {
            if !sites.contains(&site.as_str()) {
                sites.push(site.as_str());
            }
        }
    }

    let first = events[0];
    let has_colon = first.is.condition == Condition::Away
        || first.site_news().is_some()
        || first.remark == Some(Remark::NamesResolveAgain);
    // What the list leaves out is counted in targets, also if they belong to further groups.
    let further: usize = groups.iter().skip(NAMES_MAX).map(|(_, count)| count - 1).sum();
    let mut part = text::format_list(names.into_iter().chain(repeat_n("", further)), NAMES_MAX);
    part += if has_colon { ": " } else { " " };
    part += first.state_words();
    if !sites.is_empty() {
        part += if first.on == EventKind::Partly { " from " } else { " at " };
        part += &text::format_list(&sites, NAMES_MAX);
    }
    part
}
