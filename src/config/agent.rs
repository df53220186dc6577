//! The configuration that a manager sends to an agent: its targets, with all defaults filled in.
//!
//! The agent treats the configuration as untrusted input and validates it again.

use std::collections::HashSet;
use std::sync::Arc;

use super::http::http_key;
use super::kind_keys::{address_key, answer_key, check_kind};
use super::parse_context::{ParseContext, Problem, Problems, parse};
use super::schema::{Entry, Keys, non_default_members};
use super::script::{CERT_EXPECTED, check_port, port_keys, read_script, script_json};
use super::{INTERVAL, RETRIES, TARGETS_MAX, TIMEOUT};
use crate::base::json::{self, quote};
use crate::base::time_zone::Zone;
use crate::base::units::{AddressFilter, format_duration};
use crate::model::heartbeat::{GRACE, SecretHash};
use crate::model::script::CertRule;
use crate::model::{RESULTS_MAX, Recheck, SettingsInterner, Target};

const REQUIRED_KEYS: &[&str] = &["name", "address", "interval_ms", "timeout_ms", "retries"];

impl Entry for Target {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        let settings = Arc::make_mut(&mut self.settings);
        keys.require(REQUIRED_KEYS);
        keys.name(&mut self.name);
        address_key(keys, &mut self.address, &mut settings.kind);
        answer_key(keys, &mut settings.kind);
        if let Some(check_in) = settings.kind.check_in_settings() {
            keys.millis("grace_ms", check_in.grace, GRACE);
            keys.text::<SecretHash>("secret_hash", check_in.secret_hash, "a hash in quotes");
        }
        if let Some(cron) = settings.kind.cron_mut() {
            zone_keys(keys, &mut cron.zone);
        }
        keys.millis("interval_ms", &mut settings.interval, INTERVAL);
        keys.millis("timeout_ms", &mut settings.timeout, TIMEOUT);
        keys.number("retries", &mut settings.retries, RETRIES);
        port_keys(keys, &mut settings.family, &mut settings.want);
        keys.key("script", &mut settings.script, read_script, script_json);
        http_key(keys, &mut settings.kind);
        keys.text::<CertRule>("cert", &mut settings.redirect_cert, CERT_EXPECTED);
        keys.flag("client_defaults", &mut settings.has_client_defaults);
        let Recheck { after, times } = &mut settings.recheck;
        keys.millis("recheck_ms", after, INTERVAL);
        keys.number("rechecks", times, 1..=RESULTS_MAX - 1);
    }

    fn check(&self, object: &mut ParseContext<'_, '_>) {
        check_kind(&self.kind, object);
        check_port(&self.address, self.family, self.want, object);
        if self.timeout > self.interval {
            let timeout = format_duration(self.timeout);
            let interval = format_duration(self.interval);
            let text = format!("{timeout} is longer than the interval of {interval}");
            object.problem_at_key("timeout_ms", &text);
        }
    }
}

/// Parses or serializes the name and the rules of a time zone. The agent never reads a zone file,
/// so it agrees with its manager even if its own files are missing or outdated.
fn zone_keys(keys: &mut Keys<'_, '_>, zone: &mut Option<Zone>) {
    keys.text::<Zone>("zone", zone, "a time zone in quotes");
    let Some(zone) = zone else { return };
    let name = zone.name().to_string();
    let expected = "the rules of a time zone";
    let parse =
        |text: &str| Zone::from_portable_rules(&name, text).ok_or(format!("expected {expected}"));
    keys.require(&["zone_rules"]);
    let write = |zone: &Zone| quote(&zone.portable_rules().unwrap_or_default());
    keys.key("zone_rules", zone, |cx| cx.string(expected, parse), write);
    keys.always(REQUIRED_KEYS);
}

/// Serializes an agent's configuration as compact JSON. The output is deterministic and preserves
/// the order of `targets`.
pub fn agent_config_json(targets: &[Target]) -> String {
    // Consecutive targets mostly have the same settings, which are then serialized only once.
    let runs = || targets.chunk_by(|a, b| a.settings == b.settings);
    let mut out = String::from("{\"targets\":[");
    for (run, members) in runs().zip(non_default_members(runs().map(|run| run[0].clone()))) {
        for target in run {
            if !out.ends_with('[') {
                out.push(',');
            }
            json::object(&mut out, |object| {
                for (key, json) in &members {
                    match *key {
                        "name" => object.str(key, target.name.as_str()),
                        "address" => object.str(key, &target.full_address().to_string()),
                        _ => object.raw(key, json),
                    };
                }
            });
        }
    }
    out.push_str("]}");
    out
}

/// Parses and validates the output of [`agent_config_json`].
///
/// # Errors
///
/// Returns the problems found. In addition to invalid values, these include duplicate target names
/// and literal IP addresses that `reach` does not allow.
pub fn parse_agent_config(text: &[u8], reach: &AddressFilter) -> Result<Vec<Target>, Vec<Problem>> {
    let targets = parse(text, read_targets)?;

    let mut names = HashSet::with_capacity(targets.len());
    let mut problems = Problems::default();
    for target in &targets {
        if let Some(refusal) =
            target.address.literal().and_then(|addr| reach.denial_reason(addr.ip()))
        {
            problems.report(&target.name, || refusal);
        }
        if !names.insert(&target.name) {
            problems.report(&target.name, || "another target already has this name".to_string());
        }
    }
    if problems.is_empty() { Ok(targets) } else { Err(problems.into_list(None)) }
}

/// Reads the `targets` list, interning each target's settings right away to limit peak memory use.
fn read_targets(config: &mut ParseContext<'_, '_>) -> Vec<Target> {
    let mut key_count = 0;
    let mut last = None;
    config.value.each_member(|member| {
        key_count += 1;
        last = Some(member);
    });
    let list = match last {
        Some(member) if key_count == 1 && member.key == "targets" => member.value,
        _ => {
            config.problem("expected \"targets\" as the only key");
            return Vec::new();
        }
    };

    let mut interner = SettingsInterner::default();
    let targets = config.child("targets", list).list(TARGETS_MAX, |cx| {
        let mut target = cx.entry();
        interner.intern(&mut target);
        if cx.problems.is_empty() { Some(target) } else { None }
    });
    targets.unwrap_or_default()
}
