//! The rules that join keys of a fleet file: names are there and unique, times fit together, links
//! have keys.

use std::collections::{HashMap, HashSet};
use std::fmt;

use super::{Contact, Fleet, FleetTarget, KeyRule, key_needed};
use crate::config::INTERVAL_DEFAULT;
use crate::config::fields::{Problems, unknown};
use crate::model::{DownWhen, Name};
use crate::muted::Pattern;
use crate::units::duration_text;

/// Most targets in a row of which each depends on the next.
const DEPENDS_MAX: usize = 16;

/// What is wrong with a fleet whose keys are right.
pub(super) fn problems(fleet: &Fleet, rule: KeyRule) -> Problems {
    let mut found = Problems::default();
    unique("agents", fleet.agents.iter().map(|agent| &agent.name), &mut found);
    unique("groups", fleet.groups.iter().map(|group| &group.name), &mut found);
    unique("targets", fleet.targets.iter().map(|target| &target.name), &mut found);
    unique("alerts", fleet.alerts.iter().map(|alert| &alert.name), &mut found);
    unique("export", fleet.export.iter().map(|export| &export.name), &mut found);
    let places = fleet.targets.iter().enumerate().map(|(place, target)| (&target.name, place));
    let places: HashMap<&Name, usize> = places.collect();
    let defaults = &fleet.defaults.settings;
    if defaults.timeout > Some(defaults.interval.unwrap_or(INTERVAL_DEFAULT)) {
        found.report("defaults.timeout", || "it is longer than the interval".into());
    }
    agents(fleet, rule, &places, &mut found);
    targets(fleet, &places, &mut found);
    patterns(fleet, &mut found);
    found
}

fn unique<'n>(list: &str, names: impl Iterator<Item = &'n Name>, found: &mut Problems) {
    let mut places = HashMap::new();
    for (place, name) in names.enumerate() {
        if let Some(first) = places.insert(name, place) {
            let text = || format!("{list}[{first}] has \"{name}\" already");
            found.report(format_args!("{list}[{place}].name"), text);
        }
    }
}

fn agents(fleet: &Fleet, rule: KeyRule, places: &HashMap<&Name, usize>, found: &mut Problems) {
    for (at, agent) in fleet.agents.iter().enumerate() {
        let name = &agent.name;
        let has_key = rule == KeyRule::Waived || fleet.key_file_of(agent).is_some();
        match &agent.contact {
            Contact::Dial(address) if !has_key && !address.is_loopback() => {
                found.report(format_args!("agents[{at}].address"), || {
                    format!(
                        "{}: instead of this entry run tcpmon-manager invite {name}, or add \"key_file\" here or in \"defaults\"",
                        key_needed(address)
                    )
                });
            }
            _ => {}
        }
        for (i, anchor) in agent.anchors.iter().enumerate() {
            let path = format!("agents[{at}].anchors[{i}]");
            match places.get(anchor).map(|place| &fleet.targets[*place]) {
                None => found.report(path, || fleet.unknown(anchor.as_str())),
                Some(target) if !target.probed_by(name) => {
                    found.report(path, || format!("this agent does not probe \"{anchor}\""));
                }
                Some(_) => {}
            }
        }
    }
}

fn targets(fleet: &Fleet, places: &HashMap<&Name, usize>, found: &mut Problems) {
    let agents: HashSet<&Name> = fleet.agents.iter().map(|agent| &agent.name).collect();
    let is_acyclic = acyclic(&fleet.targets, places);
    for (at, target) in fleet.targets.iter().enumerate() {
        let mut wrong = |key: &dyn fmt::Display, text: &dyn Fn() -> String| {
            found.report(format_args!("targets[{at}].{key}"), text);
        };
        let interval = fleet.resolved(target).interval;
        if let Some(timeout) = target.settings.timeout.filter(|timeout| *timeout > interval) {
            let (timeout, interval) = (duration_text(timeout), duration_text(interval));
            let text = || format!("{timeout} is longer than the interval of {interval}");
            wrong(&"timeout", &text);
        }
        for (i, agent) in target.probers().unwrap_or_default().iter().enumerate() {
            if !agents.contains(agent) {
                let known = || agents.iter().map(|name| name.as_str());
                let text = || unknown("agent", agent.as_str(), known());
                wrong(&format_args!("agents[{i}]"), &text);
            }
        }
        let most = target.probers().map_or(agents.len(), <[Name]>::len);
        if let Some(DownWhen::AtLeast(count)) = target.settings.down_when {
            if count as usize > most {
                let text = || format!("expected at most {most}, as many as probe it");
                wrong(&"down_when", &text);
            }
        }
        for (i, parent) in target.depends_on.iter().enumerate() {
            if !places.contains_key(parent) {
                let text = || fleet.unknown(parent.as_str());
                wrong(&format_args!("depends_on[{i}]"), &text);
            }
        }
        if !is_acyclic[at] {
            let text =
                || format!("it depends on itself, or on over {DEPENDS_MAX} targets in a row");
            wrong(&"depends_on", &text);
        }
    }
}

/// For each target: whether its `depends_on` lead to an end within [`DEPENDS_MAX`] steps.
fn acyclic(targets: &[FleetTarget], places: &HashMap<&Name, usize>) -> Vec<bool> {
    let mut is_acyclic = vec![false; targets.len()];
    for _ in 0..=DEPENDS_MAX {
        let before = is_acyclic.clone();
        let ends = |name: &Name| places.get(name).is_none_or(|place| before[*place]);
        for (is_acyclic, target) in is_acyclic.iter_mut().zip(targets) {
            *is_acyclic = target.depends_on.iter().all(ends);
        }
    }
    is_acyclic
}

/// Each has to match a target.
fn patterns(fleet: &Fleet, found: &mut Problems) {
    let mut check = |path: String, patterns: &[Pattern]| {
        for (i, pattern) in patterns.iter().enumerate() {
            if pattern.as_str() != "*" && !fleet.has(pattern) {
                found.report(format_args!("{path}[{i}]"), || fleet.unknown(pattern.as_str()));
            }
        }
    };
    for (at, window) in fleet.maintenance.iter().enumerate() {
        check(format!("maintenance[{at}].targets"), &window.targets);
    }
    for (at, alert) in fleet.alerts.iter().enumerate() {
        check(format!("alerts[{at}].targets"), &alert.targets);
    }
    for (at, export) in fleet.export.iter().enumerate() {
        check(format!("export[{at}].targets"), &export.targets);
    }
    check("page.hide".to_string(), &fleet.page.hide);
}
