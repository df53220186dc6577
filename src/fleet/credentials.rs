//! The rules for targets whose HTTP checks have credentials.
//!
//! An agent stores its configuration on disk, and agents are often located at the sites of
//! different customers. A target with credentials is therefore sent only to the agents that are
//! listed for that target or for its group. If no agents are listed, only the manager's built-in
//! agent probes the target.

use super::{BUILT_IN, Fleet, FleetTarget};
use crate::base::secret::Environment;
use crate::base::text::list_if_any;
use crate::config::parse_context::Problems;
use crate::model::Name;
use crate::model::script::preset::Preset;

/// Maximum number of targets listed by name in a warning.
const NAMED_MAX: usize = 20;

impl FleetTarget {
    pub fn has_credentials(&self) -> bool {
        self.exchange.http_preset().is_some_and(Preset::has_credentials)
    }
}

/// Reports targets whose credentials would be sent to the wrong agent.
///
/// By default, a target with credentials is assigned to the manager's built-in agent. If a remote
/// agent has the same name as the built-in agent, it would receive the credentials instead. In that
/// case, each target with credentials must list its agents explicitly.
pub(super) fn check_credentials(fleet: &Fleet, problems: &mut Problems) {
    if !fleet.agents.iter().any(|agent| agent.name.names_built_in() && !agent.is_built_in()) {
        return;
    }
    for (index, target) in fleet.targets.iter().enumerate() {
        if target.has_credentials()
            && target.agents.is_none()
            && target.derived.group_agents.is_none()
        {
            problems.report(format_args!("targets[{index}]"), || {
                format!("a target with credentials needs \"agents\" if a remote agent is named {BUILT_IN}")
            });
        }
    }
}

impl Fleet {
    /// Warns about the receivers, exports and targets that can't work with the variables of
    /// `environment`. `effect` follows the name of each.
    pub(crate) fn environment_warnings(
        &self,
        environment: Environment<'_>,
        effect: &str,
    ) -> Vec<String> {
        let mut warnings = Vec::new();
        let mut warn = |kind: &str, name: &Name, problem: Option<String>| {
            warnings.extend(problem.map(|problem| format!("{kind} {name} {effect}: {problem}")));
        };
        for rule in &self.alerts {
            warn("alert", &rule.name, rule.check_environment(environment).err());
        }
        for rule in &self.export {
            warn("export", &rule.name, rule.check_environment(environment).err());
        }
        // A check with a mistake is disabled in any environment.
        for target in
            self.targets.iter().filter(|it| it.has_credentials() && it.mistakes().is_empty())
        {
            let check = target.exchange.http_check(environment);
            warn("target", &target.name, check.and_then(|check| check.disabled));
        }
        warnings
    }

    /// Returns a warning if any target sends its credentials without TLS.
    pub(crate) fn credential_warning(&self) -> Option<String> {
        let unencrypted =
            self.targets.iter().filter(|it| it.has_credentials() && !it.exchange.uses_tls());
        let names = list_if_any(unencrypted.map(|target| &target.name), NAMED_MAX)?;
        let problem =
            "credentials are sent without TLS, so no certificate is verified; use \"https\"";
        Some(format!("{names}: {problem}"))
    }
}

#[cfg(test)]
mod tests {
    use crate::fleet::{Fleet, KeyRule, parse_fleet};

    fn parse(text: &str) -> Fleet {
        parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap()
    }

    fn assignments(fleet: &Fleet) -> Vec<String> {
        let mut lines = Vec::new();
        for agent in &fleet.agents {
            let names: Vec<&str> = fleet.probed_by(&agent.name).map(|t| t.name.as_str()).collect();
            lines.push(format!("{}: {}", agent.name, names.join(" ")));
        }
        lines
    }

    #[test]
    fn credentials_reach_only_named_agents_or_the_manager() {
        let rest = r#""agents": [{"name": "a", "dials_in": true}, {"name": "b", "dials_in": true}],
            "groups": [{"name": "site", "agents": ["b"]}],
            "targets": ["url http://me:pw@h/",
              {"name": "open", "address": "h:1", "script": {"preset": "http", "headers": {"A": "1"}}},
              {"name": "env", "address": "h:1", "group": "no-agents",
               "script": {"preset": "http", "headers": {"A": "${A}"}}},
              {"name": "named", "address": "h:1", "agents": ["a"],
               "script": {"preset": "http", "headers": {"cookie": "a=1"}}},
              {"name": "grouped", "address": "h:1", "group": "site",
               "script": {"preset": "http", "headers": {"Authorization": "x"}}}]"#;
        for (local, own) in [("", "local: url env"), (r#""local": true,"#, "local: url open env")] {
            let fleet = parse(&format!("{{{local} {rest}}}"));
            assert_eq!(assignments(&fleet), ["a: open named", "b: grouped", own]);
            assert_eq!(fleet.to_json().contains("local"), !local.is_empty());
            assert_eq!(parse(&fleet.to_json()), fleet);
        }
    }

    #[test]
    fn a_remote_agent_cannot_take_the_place_of_the_built_in_one() {
        let text =
            br#"{"agents": [{"name": "local", "dials_in": true}], "targets": ["http://a:b@h"]}"#;
        assert!(
            parse_fleet(text, KeyRule::Waived).unwrap_err()[0].text.contains("needs \"agents\"")
        );
    }

    #[test]
    fn unencrypted_credentials_and_missing_variables_get_warnings() {
        let fleet = parse(
            r#"{"targets": ["open https://h/", "plain http://me:${PW}@h/", "lax https://me:${SET}@h/",
                {"name": "safe", "address": "h:1", "cert": "trusted",
                 "script": {"preset": "https", "headers": {"A": "${SET}"}}}]}"#,
        );
        let environment = |name: &str| (name == "SET").then(|| "x".to_string());
        let mut warnings = fleet.environment_warnings(&environment, "is disabled");
        warnings.extend(fleet.credential_warning());
        let starts = ["target plain is disabled", "plain: credentials"];
        assert_eq!(warnings.len(), starts.len(), "{warnings:?}");
        for (warning, start) in warnings.iter().zip(starts) {
            assert!(warning.starts_with(start), "{warning}");
        }
    }
}
