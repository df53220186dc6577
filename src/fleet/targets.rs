//! The `targets` section of a fleet file: what is probed, how, and by which agents.

use std::sync::Arc;
use std::time::Duration;

use super::assignment::Assignment;
use super::settings::{Settings, outage_after_key, title_key, urgent_key};
use super::target_address::{default_name_for, starts_with_tls};
use crate::base::units::{Family, HostPort};
use crate::config::kind_keys::{address_key, answer_key, check_kind};
use crate::config::parse_context::ParseContext;
use crate::config::schema::{Entry, Keys};
use crate::config::script::{Exchange, check_port, port_keys};
use crate::config::{AGENTS_MAX, NAMES_MAX};
use crate::model::{CheckKind, Name, TargetAddress, TargetGoal, Want};

/// An entry of the `targets` section, as written, without defaults applied.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct FleetTarget {
    pub comment: Option<String>,
    pub name: Name,
    /// The host and port. For display, use `full_address`, which also shows the kind of check.
    pub address: HostPort,
    /// The kind of check, as determined by the address in the fleet file.
    pub kind: CheckKind,
    pub settings: Settings,
    pub family: Family,
    pub want: Want,
    pub exchange: Exchange,
    /// The agents that the target's own entry lists, if any. [`FleetTarget::probed_by`] tells
    /// which agents actually probe the target.
    pub agents: Option<Vec<Name>>,
    pub derived: Derived,
    pub depends_on: Vec<Name>,
    pub group: Option<Name>,
    pub tags: Vec<Name>,
    /// The target's previous name, for renames that can't be detected automatically.
    pub was: Option<Name>,
    /// The text that people read instead of the name. It is outside text, and must be escaped.
    pub title: Option<String>,
    /// Whether the target has `"tls": false` where its `cert_days` would turn TLS on.
    pub declines_tls: bool,
    /// Whether the probes are stopped.
    pub paused: bool,
    pub goal: Option<TargetGoal>,
    /// Whether the target has `alerts=false`, which mutes it for good.
    pub has_alerts_off: bool,
    /// Whether the target's outages are urgent. If `None`, `defaults` decides.
    pub urgent: Option<bool>,
    /// The downtime from which an outage is announced. If `None`, `defaults` decides.
    pub outage_after: Option<Duration>,
}

/// What the [`Fleet`](super::Fleet) derives for a target from its other entries. None of it is
/// written to the file.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Derived {
    /// The agents listed by the target's group. They probe the target unless it lists its own.
    /// `None` if the target has no group, or its group lists no agents.
    pub group_agents: Option<Vec<Name>>,
    /// The agents that the manager has chosen for a target that names none, unless it is probed by
    /// all agents.
    pub assignment: Option<Arc<Assignment>>,
    /// Whether the built-in agent skips this target even when it is assigned to all agents. Set if
    /// the built-in agent is not enabled in the fleet file.
    pub skips_built_in: bool,
    /// Whether `down_when` is `any`, in the target's own entry or in `defaults`.
    pub is_down_on_any: bool,
}

impl FleetTarget {
    pub fn new(name: Name, address: HostPort) -> FleetTarget {
        FleetTarget { name, address, ..FleetTarget::default() }
    }

    /// Creates a target from a full address, which also determines the kind of check. For example,
    /// `ping://printer` creates a ping target.
    pub fn at(name: Name, address: TargetAddress) -> FleetTarget {
        FleetTarget { kind: address.kind, ..FleetTarget::new(name, address.endpoint) }
    }

    /// Returns the address as users write it, such as `ping://printer`.
    pub fn full_address(&self) -> TargetAddress {
        TargetAddress::new(&self.address, &self.kind)
    }

    /// Returns whether the target has the default name that is derived from its address.
    pub fn is_named_by_address(&self) -> bool {
        let default_name = default_name_for(&self.full_address());
        let Some(suffix) = self.name.as_str().strip_prefix(&default_name) else {
            return false;
        };
        // Also accept a numeric suffix such as `-2`. DNS targets that query the same name server
        // would otherwise have the same default name, so they are numbered.
        let is_numbered =
            suffix.strip_prefix('-').is_some_and(|number| number.parse::<u32>().is_ok());
        suffix.is_empty() || (is_numbered && matches!(self.kind, CheckKind::Dns(_)))
    }

    /// Turns on TLS if the target's own `cert_days` shows that a certificate is meant. That applies
    /// to a mail preset, and to a target that would only connect to a port that starts with TLS.
    fn imply_tls(&mut self, keys: &mut Keys<'_, '_>) {
        let is_plain =
            self.kind == CheckKind::Tcp && self.want == Want::Open && self.exchange.tls.is_none();
        let is_mail = self.exchange.has_mail_preset();
        let is_tls_port = self.exchange.script.is_none() && starts_with_tls(self.address.port);
        if !is_plain || self.settings.cert_days <= Some(0) || !(is_mail || is_tls_port) {
            return;
        }
        self.declines_tls |= keys.given("tls").is_some();
        self.exchange.is_tls_implied = is_tls_port && !self.declines_tls;
        self.exchange.tries_starttls = is_mail && !self.declines_tls;
        if self.declines_tls {
            keys.add_written("tls", false.to_string(), true);
        }
    }
}

impl Entry for FleetTarget {
    const EXAMPLE: Option<&str> = Some(r#"{ "name": "NAME", "address": "HOST:443" }"#);

    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        let has_timing_key = self.has_timing_key(keys);
        keys.require(if has_timing_key { &["name"] } else { &["name", "address"] });
        let name_expected = "a name in quotes";
        keys.describe("the target's name");
        keys.name(&mut self.name);
        if has_timing_key {
            self.visit_timing_key(keys);
        } else {
            keys.describe(
                "`HOST:PORT`, a URL, `ping://HOST`, `dns://SERVER/NAME` or `heartbeat:PERIOD`",
            );
            address_key(keys, &mut self.address, &mut self.kind);
        }
        self.visit_check_in_keys(keys);
        if !self.kind.is_heartbeat() {
            self.settings.visit_probe_keys(keys);
            port_keys(keys, &mut self.family, &mut self.want);
            self.exchange.keys(keys);
            answer_key(keys, &mut self.kind);
            self.settings.visit_rule_keys(keys);
            self.imply_tls(keys);
            keys.describe("whether its failures are excused while the site's internet is down");
            keys.flag("needs_line", &mut self.settings.needs_line);
        }
        keys.describe(
            "the agents that probe it; by default those of its group, or else every suitable agent",
        );
        keys.string_list("agents", &mut self.agents, AGENTS_MAX, name_expected);
        keys.describe("targets that this one is reached through");
        keys.string_list("depends_on", &mut self.depends_on, NAMES_MAX, name_expected);
        keys.describe("the group that it belongs to: see `groups`");
        keys.text::<Name>("group", &mut self.group, name_expected);
        keys.describe("labels in reports and on the page");
        keys.string_list("tags", &mut self.tags, NAMES_MAX, name_expected);
        keys.describe("the text that pages, reports and alerts show instead of `name`");
        title_key(keys, &mut self.title);
        keys.describe("stops the probes and alerts, and keeps the history");
        keys.flag("paused", &mut self.paused);
        keys.describe(
            "its uptime goal, instead of its group's; `false` exempts it from the group's goal",
        );
        keys.scalar::<TargetGoal>("goal", &mut self.goal);
        keys.describe("the previous name; keeps the history when both name and address change");
        keys.text::<Name>("was", &mut self.was, name_expected);
        let mut has_alerts = !self.has_alerts_off;
        keys.describe("`false` for a device that may be off: it is probed, but sends no alerts");
        keys.flag("alerts", &mut has_alerts);
        self.has_alerts_off = !has_alerts;
        urgent_key(keys, &mut self.urgent);
        outage_after_key(keys, &mut self.outage_after);
        keys.comment(&mut self.comment);
    }

    fn parse_shorthand(&mut self, cx: &mut ParseContext<'_, '_>) -> bool {
        let Some(text) = cx.value.str() else {
            return false;
        };
        if let Some(target) = cx.or_report(text.parse::<FleetTarget>()) {
            *self = target;
        }
        true
    }

    fn check(&self, object: &mut ParseContext<'_, '_>) {
        if self.kind.is_heartbeat() {
            // Skip the remaining checks, which only apply to keys that a heartbeat can't have. Any
            // such keys have already been reported as unknown.
            return;
        }
        check_port(&self.address, self.family, self.want, object);
        check_kind(&self.kind, object);
        if self.kind.uses_tcp() {
            self.exchange.check(object);
        }
    }
}
