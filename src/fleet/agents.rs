//! The `agents` section of a fleet file: how the manager connects to each agent, and with which key.
//!
//! Key files are only named here, not read.

use std::time::Duration;

use super::settings::{outage_after_key, urgent_key};
use super::{Fleet, FleetTarget};
use crate::base::json::quote;
use crate::base::units::{Cidr, HostPort};
use crate::config::NAMES_MAX;
use crate::config::parse_context::{ParseContext, scalar};
use crate::config::schema::{Entry, Keys};
use crate::model::line::{LineSettings, LossThreshold};
use crate::model::symptom::SymptomSettings;
use crate::model::{Name, micros};

/// The name of the agent that is built into the manager.
pub const BUILT_IN: &str = "local";
/// A later reply is not waited for.
const LINE_LATENCY_MAX: Duration = Duration::from_secs(5);
/// Maximum number of networks in `main_line`. A large provider assigns addresses from dozens.
const MAIN_LINE_MAX: usize = 256;
/// Maximum length of `note` in characters, which leaves room for it in an alert.
const NOTE_LEN_MAX: usize = 500;

/// How the connection between the manager and an agent is established.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Contact {
    /// The manager connects to the agent at this address.
    Dial(HostPort),
    /// The agent connects to the manager.
    DialsIn,
    /// The agent runs inside the manager's process.
    #[default]
    BuiltIn,
}

/// An entry of the `agents` section.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct FleetAgent {
    pub comment: Option<String>,
    pub name: Name,
    pub contact: Contact,
    /// The path of this agent's key file, relative to the fleet file. If `None`, the path in
    /// `defaults` applies.
    pub key_file: Option<String>,
    /// Targets that are always expected to respond. While all of them are down, the agent's uplink
    /// is considered down.
    pub anchors: Vec<Name>,
    /// Whether this is the built-in agent and was added implicitly, without being enabled in the
    /// fleet file. An implicitly added agent by default handles only the targets that must not be
    /// sent to all agents: heartbeats and targets with credentials.
    pub is_implied: bool,
    /// The downtime from which an outage of the site is announced. If `None`, `defaults` decides.
    pub outage_after: Option<Duration>,
    /// The percentage of lost packets at which the line is degraded.
    pub line_loss: Option<u32>,
    /// The latency above which the line is degraded, in place of the learned limit.
    pub line_latency: Option<Duration>,
    /// The networks of the main line. If there are none, no line counts as the backup.
    pub main_line: Vec<Cidr>,
    /// What the operator needs in an outage, such as the provider's phone number.
    pub note: Option<String>,
    /// Whether the site's outages are urgent. If `None`, `defaults` decides.
    pub urgent: Option<bool>,
}

/// Whether an agent on a non-loopback address must have a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyRule {
    Required,
    /// No key is needed, because `--insecure` was given or the caller does not connect to agents.
    Waived,
}

/// Returns the error message for a non-loopback `address` that has no key.
pub fn missing_key_message(address: &HostPort) -> String {
    format!("{} is not a loopback address, so the link needs a key", address.host)
}

impl Name {
    /// Returns whether this is [`BUILT_IN`], the name of the manager's own agent.
    pub(crate) fn names_built_in(&self) -> bool {
        self.as_str() == BUILT_IN
    }
}

impl FleetAgent {
    pub fn new(name: Name, contact: Contact) -> FleetAgent {
        FleetAgent { name, contact, ..FleetAgent::default() }
    }

    pub fn built_in() -> FleetAgent {
        FleetAgent::new(BUILT_IN.parse().expect("the built-in name is valid"), Contact::BuiltIn)
    }

    /// Returns an implicit entry for the built-in agent, for use when a target needs that agent but
    /// the fleet file doesn't enable it. Heartbeats and targets with credentials use the built-in
    /// agent by default.
    pub(super) fn implied() -> FleetAgent {
        FleetAgent { is_implied: true, ..FleetAgent::built_in() }
    }

    /// Configures the agent to connect to the manager, and to authenticate with the key that it
    /// receives when it joins the fleet. Any `key_file` setting is cleared.
    pub fn use_join_key(&mut self) {
        self.contact = Contact::DialsIn;
        self.key_file = None;
    }

    /// Returns the packet loss at which the agent's line is degraded.
    pub fn loss_threshold(&self) -> LossThreshold {
        let per_mille = self.line_loss.map(|percent| u64::from(percent) * 10);
        per_mille.map_or(LossThreshold::default(), |per_mille| LossThreshold { per_mille })
    }

    /// Returns those settings of the agent's line that don't depend on its addresses.
    pub fn line_settings(&self) -> LineSettings {
        let symptoms = SymptomSettings {
            has_defaults: self.line_loss != Some(0),
            has_loss_limit: self.line_loss.is_some(),
            latency_limit_us: self.line_latency.map(micros),
            is_backup: false,
        };
        LineSettings { threshold: self.loss_threshold(), symptoms, ..LineSettings::default() }
    }

    pub fn is_built_in(&self) -> bool {
        self.contact == Contact::BuiltIn
    }
}

fn read_address(cx: &mut ParseContext<'_, '_>) -> Option<HostPort> {
    cx.string("HOST:PORT in quotes", |text| {
        if !text.contains(':') {
            return Err("expected HOST:PORT, with the port that the agent listens on".to_string());
        }
        text.parse()
    })
}

impl Entry for FleetAgent {
    const EXAMPLE: Option<&str> = Some(r#"{ "name": "NAME", "dials_in": true }"#);

    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["name"]);
        keys.describe("the agent's name");
        keys.name(&mut self.name);

        // Split the `contact` field into the fleet file's `address` and `dials_in` keys.
        let mut address = match &self.contact {
            Contact::Dial(address) => Some(address.clone()),
            Contact::DialsIn | Contact::BuiltIn => None,
        };
        keys.describe("the address that the manager connects to");
        keys.key("address", &mut address, read_address, |address| quote(&address.to_string()));
        let mut dials_in = (self.contact == Contact::DialsIn).then_some(true);
        keys.describe("whether the agent connects to the manager; replaces `address`");
        keys.flag("dials_in", &mut dials_in);
        self.contact = match (address, dials_in) {
            (Some(address), _) => Contact::Dial(address),
            (None, Some(true)) => Contact::DialsIn,
            _ => Contact::BuiltIn,
        };

        keys.describe("the file that contains the link's key; not needed for an invited agent");
        keys.path("key_file", &mut self.key_file);
        keys.describe("targets that should always respond; while all are down, the site's internet counts as down");
        keys.string_list("anchors", &mut self.anchors, NAMES_MAX, "a name in quotes");
        outage_after_key(keys, &mut self.outage_after);
        keys.describe("the percentage of lost packets at which the internet is poor; by default, 3 % is mild loss and 10 % is severe. The value 0 turns off the default warnings about loss, drop-outs and latency");
        keys.number("line_loss", &mut self.line_loss, 0..=100);
        keys.describe(
            "the networks of the main line; set them to be told when the site uses its backup line",
        );
        keys.string_list("main_line", &mut self.main_line, MAIN_LINE_MAX, "a network in quotes");
        keys.describe("shown with the site and in its alerts: provider, circuit, phone number");
        keys.validated_string("note", &mut self.note, "text in quotes", check_note);
        keys.comment(&mut self.comment);
        // The menu numbers the keys, so new ones go last.
        keys.describe("the latency above which the internet is poor, instead of a learned limit; 0 turns off warnings about latency");
        keys.duration("line_latency", &mut self.line_latency, Duration::ZERO..=LINE_LATENCY_MAX);
        urgent_key(keys, &mut self.urgent);
    }

    fn check(&self, object: &mut ParseContext<'_, '_>) {
        // Skip validation for the built-in agent, which has no connection settings. It appears in
        // the fleet file only for its other settings, such as `anchors`.
        if self.is_built_in() && self.name.names_built_in() {
            return;
        }
        let dials_in = object.given("dials_in").is_some_and(|value| scalar(value) == "true");
        if object.given("address").is_some() == dials_in {
            object.problem("an agent needs either an \"address\" or \"dials_in\": true");
        }
    }
}

fn check_note(text: &str) -> Result<String, String> {
    if text.chars().count() > NOTE_LEN_MAX {
        return Err(format!("expected at most {NOTE_LEN_MAX} characters"));
    }
    Ok(text.to_string())
}

impl Fleet {
    /// Warns about anchors that can't tell an outage of an agent's line from other failures.
    pub(crate) fn anchor_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for agent in self.agents.iter().filter(|agent| !agent.anchors.is_empty()) {
            let is_anchor = |target: &&FleetTarget| agent.anchors.contains(&target.name);
            let anchors: Vec<&FleetTarget> =
                self.targets.iter().filter(|target| !target.paused).filter(is_anchor).collect();
            let Some(first) = anchors.first() else { continue };
            let is_local = |anchor: &&&FleetTarget| is_within_site(anchor, self);
            let problem = match anchors.iter().find(is_local) {
                _ if anchors.iter().all(|anchor| anchor.address.host == first.address.host) => {
                    format!(
                        "has its anchors on a single host, so a failure of {} would count as an \
                         outage of the line",
                        first.name
                    )
                }
                Some(local) if !anchors.iter().all(|anchor| is_local(&anchor)) => format!(
                    "mixes public anchors with {}, which is private and may respond while the line \
                     is down",
                    local.name
                ),
                _ => continue,
            };
            warnings.push(format!(
                "agent {} {problem}; use two public anchors in different networks",
                agent.name
            ));
        }
        warnings
    }
}

/// Returns whether a target may respond without the line, judging by its address or its domain.
fn is_within_site(target: &FleetTarget, fleet: &Fleet) -> bool {
    if fleet.settings_of(target).needs_line == Some(true) {
        return false;
    }
    target.address.host.is_local()
}

#[cfg(test)]
mod tests {
    use crate::fleet::{KeyRule, parse_fleet};

    fn fleet_with(keys: &str) -> String {
        format!(r#"{{"agents":[{{"name":"local",{keys}}}],"targets":[]}}"#)
    }

    #[test]
    fn the_keys_of_a_line_survive_a_rewrite() {
        let keys = r#""outage_after":"2m","line_loss":0,"main_line":["203.0.113.0/24"],"note":"x""#;
        let fleet = parse_fleet(fleet_with(keys).as_bytes(), KeyRule::Waived).unwrap();
        let agent = &fleet.agents[0];
        assert_eq!(agent.outage_after.map(|after| after.as_secs()), Some(120));
        assert_eq!(agent.loss_threshold().per_mille, 0);
        assert!(agent.main_line[0].contains("203.0.113.9".parse().unwrap()));
        assert_eq!(parse_fleet(fleet.to_json().as_bytes(), KeyRule::Waived).unwrap(), fleet);
    }

    #[test]
    fn a_single_anchor_or_a_mixture_causes_a_warning() {
        let targets = r#"["www 192.0.2.1:80", "mail 192.0.2.1:25", "shop example.org:80",
            "gateway 10.0.0.1:80", "nas nas.lan:445", "resolver dns://10.0.0.1/example.org",
            {"name": "old", "address": "198.51.100.1:80", "paused": true}]"#;
        for (anchors, expected) in [
            ("www", Some("a failure of www")),
            ("www mail", Some("a single host")),
            ("www old", Some("a single host")),
            ("www shop gateway", Some("with gateway")),
            ("shop nas", Some("with nas")),
            ("www shop", None),
            ("www resolver", None),
            ("gateway nas", None),
            ("", None),
        ] {
            let names: Vec<&str> = anchors.split_whitespace().collect();
            let text = format!(
                r#"{{"agents":[{{"name":"local","anchors":{names:?}}}],"targets":{targets}}}"#
            );
            let warnings = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap().anchor_warnings();
            assert_eq!(warnings.len(), usize::from(expected.is_some()), "{anchors}");
            assert!(warnings.concat().contains(expected.unwrap_or("")), "{warnings:?}");
        }
    }

    #[test]
    fn invalid_keys_of_a_line_are_refused() {
        let long_note = format!(r#""note":"{}""#, "x".repeat(501));
        for (keys, expected) in [
            (r#""outage_after":120"#, "a duration"),
            (r#""line_loss":101"#, "100"),
            (r#""main_line":["telekom"]"#, "a network such as"),
            (&long_note, "at most 500 characters"),
        ] {
            let problems = parse_fleet(fleet_with(keys).as_bytes(), KeyRule::Waived).unwrap_err();
            assert!(problems[0].text.contains(expected), "{keys}: {problems:?}");
        }
    }
}
