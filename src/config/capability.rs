//! The features that only some releases of the agent support.
//!
//! An agent rejects a whole configuration if it does not understand one of its targets. It
//! therefore lists its capabilities in its hello message, and the manager adapts the configuration:
//! a target that needs a missing capability is downgraded if possible, and withheld otherwise.
//!
//! To add a capability, add an entry to [`CAPABILITIES`].

use std::collections::BTreeMap;
use std::sync::Arc;

use super::http::{to_script_target, without_secrets};
use crate::base::json::{self, Field, Value};
use crate::base::text::format_list;
use crate::model::http::HttpCheck;
use crate::model::script::{CertRule, Step};
use crate::model::{CheckKind, Name, Target};

/// The maximum number of targets that are named in a message.
const NAMED_MAX: usize = 4;

/// A feature that an agent may not support.
struct Capability {
    /// The name under which an agent lists this capability in its hello message. It must never
    /// change.
    word: &'static str,
    is_needed_by: fn(&Target) -> bool,
    /// Returns a version of the target that works without the feature, or `None` if the target must
    /// not be sent to the agent.
    downgrade: fn(&Target) -> Option<Target>,
    /// Describes what an agent without this capability does differently, as a phrase that completes
    /// "the agent ...". Returns `None` if there is no visible difference for this target.
    caveat: fn(&Target) -> Option<&'static str>,
}

impl Capability {
    /// Returns a capability without which its targets can't be checked at all.
    const fn essential(word: &'static str, is_needed_by: fn(&Target) -> bool) -> Capability {
        Capability { word, is_needed_by, downgrade: |_| None, caveat: |_| None }
    }
}

const TRUSTED_CERT: &str = "trusted-cert";

/// The capabilities of this release.
///
/// If an agent lacks a capability, the targets that need it are downgraded to work without it.
/// Downgrades are applied in reverse order, so the result of a downgrade must only depend on
/// capabilities that come earlier in this list.
const CAPABILITIES: &[Capability] = &[
    Capability {
        word: TRUSTED_CERT,
        is_needed_by: needs_trusted_cert,
        downgrade: require_cert_instead,
        caveat: |_| Some("takes \"cert\": \"trusted\" for \"required\""),
    },
    Capability::essential("ping", |target| target.kind == CheckKind::Ping),
    Capability::essential("dns", |target| matches!(target.kind, CheckKind::Dns(_))),
    Capability::essential("heartbeat", |target| matches!(target.kind, CheckKind::Heartbeat(_))),
    Capability {
        word: "http",
        is_needed_by: |target| matches!(target.kind, CheckKind::Http(_)),
        downgrade: to_script_target,
        caveat: |target| {
            is_http_with(target, HttpCheck::follows_redirects)
                .then_some("runs a weaker HTTP check that follows no redirects")
        },
    },
    Capability::essential("link-local", |target| target.address.host.zoned().is_some()),
    Capability::essential("cron", |target| matches!(target.kind, CheckKind::Cron(_))),
    Capability::essential("json-tests", |target| {
        is_http_with(target, |check| !check.json_tests.is_empty())
    }),
    Capability {
        word: "http-secrets",
        is_needed_by: |target| is_http_with(target, |check| !check.secrets.is_empty()),
        downgrade: without_secrets,
        caveat: |_| None,
    },
];

fn is_http_with(target: &Target, condition: fn(&HttpCheck) -> bool) -> bool {
    matches!(&target.kind, CheckKind::Http(check) if condition(check))
}

fn needs_trusted_cert(target: &Target) -> bool {
    let mut steps = target.script.steps.iter();
    steps.any(|step| matches!(step, Step::Tls(tls) if tls.cert == CertRule::Trusted))
}

fn require_cert_instead(target: &Target) -> Option<Target> {
    let mut target = target.clone();
    for step in &mut Arc::make_mut(&mut target.settings).script.steps {
        if let Step::Tls(tls) = step {
            tls.cert = CertRule::Required;
        }
    }
    Some(target)
}

/// The capabilities of an agent, excluding any that this release doesn't know. The default value
/// includes all known capabilities.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Capabilities(Vec<&'static str>);

impl Default for Capabilities {
    fn default() -> Capabilities {
        Capabilities(CAPABILITIES.iter().map(|capability| capability.word).collect())
    }
}

impl Capabilities {
    /// Returns the capabilities of an agent that is too old to list them. `verifies` is whether the
    /// agent reports that it can verify certificate chains.
    pub fn of_older_agent(verifies: bool) -> Capabilities {
        Capabilities(if verifies { vec![TRUSTED_CERT] } else { Vec::new() })
    }

    /// Adapts `targets` to the features that this agent supports. Returns the adapted targets, and
    /// a record of which ones were downgraded or left out.
    pub fn adapt(&self, targets: &Arc<[Target]>) -> (Arc<[Target]>, Limitations) {
        let missing: Vec<&Capability> =
            CAPABILITIES.iter().filter(|capability| !self.0.contains(&capability.word)).collect();
        adapt_without(&missing, targets)
    }
}

/// Capabilities are serialized as a list of names. Unknown names from later releases are ignored.
impl Field for Capabilities {
    fn read(value: &Value<'_>) -> Result<Capabilities, String> {
        let words = Vec::<String>::read(value)?;
        let mut capabilities = Capabilities::default();
        capabilities.0.retain(|known| words.iter().any(|word| word == known));
        Ok(capabilities)
    }

    fn write(&self, out: &mut String) {
        json::array(out, &self.0, |out, word| json::string(out, word));
    }
}

/// Downgrades the targets that need a `missing` capability, and omits those that can't be
/// downgraded. Returns the targets to send to the agent, and the limitations to report to users.
fn adapt_without(missing: &[&Capability], targets: &Arc<[Target]>) -> (Arc<[Target]>, Limitations) {
    let mut limitations = Limitations::default();
    if missing.is_empty() {
        return (Arc::clone(targets), limitations);
    }

    let mut adapted = Vec::new();
    'targets: for original in targets.iter() {
        let mut target = original.clone();
        let mut caveats = Vec::new();
        for capability in missing.iter().rev() {
            if !(capability.is_needed_by)(&target) {
                continue;
            }
            let Some(downgraded) = (capability.downgrade)(&target) else {
                limitations.0.insert(target.name, Limitation::Withheld);
                continue 'targets;
            };
            caveats.extend((capability.caveat)(&target));
            target = downgraded;
        }
        if !caveats.is_empty() {
            limitations.0.insert(target.name.clone(), Limitation::Downgraded(caveats));
        }
        adapted.push(target);
    }
    (adapted.into(), limitations)
}

/// How a target is affected when its agent lacks a feature that the target needs.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Limitation {
    Withheld,
    /// The agent runs a weaker check. The strings describe the differences.
    Downgraded(Vec<&'static str>),
}

/// The targets that an agent can't check as configured.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Limitations(BTreeMap<Name, Limitation>);

impl Limitations {
    /// Returns whether `target` is withheld from the agent, because the agent can't check it at
    /// all.
    pub fn withholds(&self, target: &Name) -> bool {
        self.0.get(target) == Some(&Limitation::Withheld)
    }

    /// Returns whether the agent runs a weaker check of `target` than is configured.
    pub fn weakens(&self, target: &Name) -> bool {
        matches!(self.0.get(target), Some(Limitation::Downgraded(_)))
    }

    /// Returns the limitations of the targets for which `is_selected` is true.
    pub fn only_of(&self, is_selected: impl Fn(&Name) -> bool) -> Limitations {
        let mut selected = self.0.clone();
        selected.retain(|target, _| is_selected(target));
        Limitations(selected)
    }

    /// Describes which targets an agent can't check as configured, and how to fix that. The text
    /// completes the sentence "agent NAME ...". Returns `None` if there are no limitations.
    pub fn describe(&self) -> Option<String> {
        let mut withheld = Vec::new();
        let mut problems = Vec::new();
        for (target, limitation) in &self.0 {
            match limitation {
                Limitation::Withheld => withheld.push(target.as_str()),
                Limitation::Downgraded(caveats) => problems.extend(caveats.iter().copied()),
            }
        }
        problems.sort_unstable();
        problems.dedup();

        let unchecked = format!("can't check {}", format_list(&withheld, NAMED_MAX));
        if !withheld.is_empty() {
            problems.insert(0, &unchecked);
        }
        (!problems.is_empty()).then(|| with_remedy(&problems.join(" and ")))
    }

    /// Describes why an agent can't check one target as configured, and how to fix that. The text
    /// completes the sentence "agent NAME ...".
    pub fn describe_target(&self, target: &Name) -> Option<String> {
        Some(match self.0.get(target)? {
            Limitation::Withheld => with_remedy("can't check this target"),
            Limitation::Downgraded(caveats) => with_remedy(&caveats.join(" and ")),
        })
    }
}

fn with_remedy(problem: &str) -> String {
    format!("is of an earlier release, and {problem}: upgrade tcpmon-agent there")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::json;
    use crate::base::units::AddressFilter;
    use crate::config::{agent_config_json, parse_agent_config};

    /// Returns the targets `web`, which has the given certificate rule, and `echo`, which sends a text
    /// that looks like such a rule.
    fn targets(cert: &str) -> Arc<[Target]> {
        let common = r#""address":"h:1","interval_ms":1000,"timeout_ms":500,"retries":0"#;
        let text = format!(
            r#"{{"targets":[{{"name":"web",{common},"script":[{{"tls":"h","cert":"{cert}"}}]}},
        {{"name":"echo",{common},"script":[{{"send":"\"cert\":\"trusted\""}}]}}]}}"#
        );
        parse_agent_config(text.as_bytes(), &AddressFilter::default()).unwrap().into()
    }

    #[test]
    fn only_an_agent_that_lacks_a_capability_gets_a_downgrade() {
        for capable in [Capabilities::default(), Capabilities::of_older_agent(true)] {
            assert_eq!(
                capable.adapt(&targets("trusted")),
                (targets("trusted"), Limitations::default())
            );
        }

        let oldest = Capabilities::of_older_agent(false);
        assert_eq!(oldest.adapt(&targets("warn")), (targets("warn"), Limitations::default()));

        let (adapted, limitations) = oldest.adapt(&targets("trusted"));
        assert_eq!(agent_config_json(&adapted), agent_config_json(&targets("required")));
        assert!(limitations.describe().unwrap().contains("takes \"cert\": \"trusted\""));
        assert!(!limitations.withholds(&"web".parse().unwrap()));
        assert_eq!(limitations.describe_target(&"echo".parse().unwrap()), None);
    }

    #[test]
    fn a_target_without_a_downgrade_is_withheld_with_the_remedy() {
        let echo = Capability::essential("echo", |target| target.name.as_str() == "echo");
        let (adapted, limitations) = adapt_without(&[&echo], &targets("trusted"));
        assert_eq!(adapted[..], targets("trusted")[..1]);
        assert!(limitations.withholds(&"echo".parse().unwrap()));
        assert_eq!(
            limitations.describe().unwrap(),
            "is of an earlier release, and can't check echo: upgrade tcpmon-agent there"
        );
    }

    #[test]
    fn a_downgrade_that_loses_nothing_is_not_reported() {
        let lossless = Capability { caveat: |_| None, ..CAPABILITIES[0] };
        let (adapted, limitations) = adapt_without(&[&lossless], &targets("trusted"));
        assert_eq!(adapted, targets("required"));
        assert_eq!(limitations.describe(), None);
    }

    #[test]
    fn capabilities_of_later_releases_are_ignored() {
        let value = json::parse(br#"["teleport","trusted-cert"]"#).unwrap();
        assert_eq!(Capabilities::read(&value), Ok(Capabilities::of_older_agent(true)));
    }
}
