//! Reads the other spellings that a fleet file may have, such as `servers` with a `host` and a `port`.
//!
//! Each function takes the members that have several spellings, and leaves the rest to the entry's own
//! table of keys. The result is the same as for the canonical form, and problems point at what the
//! user wrote. Commands such as `set` use only the tables, and so only the canonical keys.

mod address;
mod http_options;

use super::{Fleet, FleetTarget, naming, validate};
use crate::base::json::{Kind, Value, brief_text};
use crate::config::parse_context::ParseContext;
use crate::config::schema::{Entry, Keys, read_entries};
use crate::config::unknown_keys::{meant_section, receiver};
use crate::config::{TARGETS_MAX, synonyms};

/// Maximum number of characters in the text from which a target's name and title are derived.
const LABEL_LEN_MAX: usize = 1_000;

/// Reads the top-level value of a fleet file.
pub(super) fn read_fleet(cx: &mut ParseContext<'_, '_>) -> Fleet {
    let mut fleet = match cx.value.kind() {
        Kind::Array => Fleet { targets: read_targets(cx), ..Fleet::default() },
        _ => cx.entry_with(read_fleet_keys),
    };
    if cx.problems.is_empty() {
        return fleet;
    }
    explain_alerts(cx, receiver::remedy_in_fleet);
    if !cx.problems.is_full() {
        cx.problems.add_located(validate::validate_names(&fleet), cx.value);
    }
    read_misnamed_sections(&mut fleet, cx);
    fleet
}

/// Shows a valid receiver if the `alerts` of a refused `object` have a shape for which there is a `remedy`.
fn explain_alerts(
    object: &mut ParseContext<'_, '_>,
    remedy: fn(&str, Value<'_>) -> Option<String>,
) {
    if object.problems.is_empty() {
        return;
    }
    if let Some(remedy) = object.given("alerts").and_then(|value| remedy("alerts", value)) {
        object.problem_at_key("alerts", &remedy);
    }
}

/// Reports the mistakes inside sections such as `monitors`, whose own key has been refused.
fn read_misnamed_sections(fleet: &mut Fleet, cx: &mut ParseContext<'_, '_>) {
    let root = cx.value;
    root.each_member(|member| {
        if cx.problems.is_full() {
            return;
        }
        // The key becomes part of the problems' paths, so it must be safe to print.
        let key = brief_text(&member.key, "");
        let cx = &mut cx.child(&key, member.value);
        match (meant_section(&member.key), member.value.kind()) {
            (Some("targets"), Kind::Array | Kind::Object) => fleet.targets = read_targets(cx),
            (Some("defaults"), Kind::Object) => fleet.defaults = cx.entry(),
            (Some("page"), Kind::Object) => fleet.page = cx.entry(),
            (Some("alerts"), Kind::Array) => fleet.alerts = read_section(cx),
            (Some("agents"), Kind::Array) => fleet.agents = read_section(cx),
            (Some("groups"), Kind::Array) => fleet.groups = read_section(cx),
            (Some("export"), Kind::Array) => fleet.export = read_section(cx),
            (Some("maintenance"), Kind::Array) => fleet.maintenance = read_section(cx),
            _ => {}
        }
    });
}

fn read_section<T: Entry>(cx: &mut ParseContext<'_, '_>) -> Vec<T> {
    read_entries(cx, usize::MAX).unwrap_or_default()
}

fn read_fleet_keys(fleet: &mut Fleet, keys: &mut Keys<'_, '_>) {
    let at_top = synonyms::TOP_LEVEL_DEFAULTS.map(|key| keys.given(key).and(Some(key)));
    if let Some((_, mut cx)) = keys.take(&["defaults"]) {
        fleet.defaults = cx.entry();
        for key in at_top.into_iter().flatten() {
            cx.problem_at_key(key, "this key is also at the top of the file; remove one");
        }
    }
    fleet.defaults.settings.visit_probe_keys(keys);
    if let Some((_, mut cx)) = keys.take(&synonyms::TARGETS) {
        fleet.targets = read_targets(&mut cx);
    }
    fleet.keys(keys);
}

fn read_targets(cx: &mut ParseContext<'_, '_>) -> Vec<FleetTarget> {
    // Once no more problems can be listed, keeping further targets would only cost memory.
    cx.entry_list(TARGETS_MAX, |item| {
        let target = read_target(item);
        (!item.problems.is_full()).then_some(target)
    })
    .unwrap_or_default()
}

pub(super) fn read_target(cx: &mut ParseContext<'_, '_>) -> FleetTarget {
    let target = cx.entry_with(read_target_keys);
    explain_alerts(cx, receiver::remedy_in_target);
    target
}

fn read_target_keys(target: &mut FleetTarget, keys: &mut Keys<'_, '_>) {
    let label =
        keys.take(&["name"]).and_then(|(_, mut cx)| cx.string("a name in quotes", parse_label));
    if !target.has_timing_key(keys) {
        if let Some((address, exchange)) = address::take_check(keys) {
            target.address = address.endpoint;
            target.kind = address.kind;
            target.exchange = exchange;
        } else {
            http_options::skip(keys);
        }
        http_options::read(&mut target.exchange, keys);
    }
    if let Some((key, mut cx)) = keys.take(&synonyms::PAUSED) {
        target.paused = cx.flag() == Some(key == "paused");
    }
    target.keys(keys);
    set_name(target, &label.unwrap_or_default(), keys);
}

fn parse_label(text: &str) -> Result<String, String> {
    if text.chars().nth(LABEL_LEN_MAX).is_some() {
        return Err(format!("expected a name of at most {LABEL_LEN_MAX} characters"));
    }
    Ok(text.to_string())
}

/// Names `target` as `add` would if the user called it `label`, which may be empty.
fn set_name(target: &mut FleetTarget, label: &str, keys: &mut Keys<'_, '_>) {
    if let Ok(name) = label.parse() {
        target.name = name;
        return;
    }
    let mut name = naming::sanitize(label);
    if name.is_empty() {
        name = naming::name_after(&target.full_address());
    }
    match name.parse() {
        Ok(name) => target.name = name,
        Err(_) => keys.problem("the address is too long to serve as a name; add a \"name\""),
    }
    if target.title.is_none() {
        target.title = naming::title(label);
    }
}

#[cfg(test)]
mod tests;
