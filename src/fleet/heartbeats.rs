//! Heartbeat targets in a fleet file: their configuration keys, their fixed settings, and the rule
//! that each is assigned to exactly one agent.

use std::sync::Arc;

use super::zones::ZONE_EXPECTED;
use super::{BUILT_IN, Fleet, FleetTarget, Settings};
use crate::base::time_zone::Zone;
use crate::config::parse_context::Problems;
use crate::config::schema::Keys;
use crate::model::CheckKind;
use crate::model::cron::Cron;
use crate::model::heartbeat::{GRACE, Heartbeat, PERIOD, RECORD_INTERVAL};

impl FleetTarget {
    /// Returns the target's settings, filling in any unset ones from `defaults`. A heartbeat uses
    /// fixed settings instead, so that a single result is enough to change its state.
    pub fn effective_settings(&self, defaults: Settings) -> Settings {
        if !self.kind.is_heartbeat() {
            let needs_line = self.settings.needs_line.or(self.kind.needs_line().then_some(true));
            return Settings { needs_line, ..self.settings }.or(defaults);
        }
        Settings {
            interval: Some(RECORD_INTERVAL),
            retries: Some(0),
            down_after: Some(1),
            up_after: Some(1),
            retry_interval: Some(RECORD_INTERVAL),
            ..Settings::default()
        }
    }

    /// Returns whether the target is written with a `heartbeat` or `cron` key in place of `address`.
    pub(super) fn has_timing_key(&self, keys: &Keys<'_, '_>) -> bool {
        self.kind.is_heartbeat() || keys.given("heartbeat").or(keys.given("cron")).is_some()
    }

    /// Parses or serializes the `heartbeat` or `cron` key.
    pub(super) fn visit_timing_key(&mut self, keys: &mut Keys<'_, '_>) {
        if keys.given("cron").is_some() {
            self.kind = CheckKind::Cron(Arc::default());
        } else if keys.given("heartbeat").is_some() {
            self.kind = CheckKind::Heartbeat(Heartbeat::new(*PERIOD.start()));
        }
        self.address = Heartbeat::endpoint();
        keys.always(&["heartbeat", "cron"]);
        if let CheckKind::Heartbeat(heartbeat) = &mut self.kind {
            keys.describe("the expected time between two check-ins");
            keys.duration("heartbeat", &mut heartbeat.period, PERIOD);
        }
        if let Some(cron) = self.kind.cron_mut() {
            keys.describe("when the job starts, as in a crontab");
            keys.text::<Cron>("cron", &mut cron.schedule, "a cron schedule in quotes");
        }
    }

    /// Parses or serializes a heartbeat's optional keys.
    pub(super) fn visit_check_in_keys(&mut self, keys: &mut Keys<'_, '_>) {
        if let CheckKind::Heartbeat(heartbeat) = &mut self.kind {
            keys.describe(
                "how late a check-in may be; by default a tenth of the period, and at least 10 s",
            );
            keys.duration("grace", &mut heartbeat.grace, GRACE);
        }
        if let Some(cron) = self.kind.cron_mut() {
            keys.describe(
                "the time zone of the schedule; by default its group's, or else the fleet's",
            );
            keys.text::<Zone>("zone", &mut cron.zone, ZONE_EXPECTED);
            keys.describe("how long after a start the check-in may arrive; by default an hour");
            keys.duration("grace", &mut cron.grace, GRACE);
        }
    }
}

/// Reports a problem for each heartbeat that is not assigned to exactly one agent, or that appears
/// in an agent's `anchors` (the targets that test its uplink).
pub(super) fn check_heartbeats(fleet: &Fleet, problems: &mut Problems) {
    for (index, target) in fleet.targets.iter().enumerate() {
        if !target.kind.is_heartbeat() {
            continue;
        }
        let name = &target.name;
        if target.probers().is_some_and(|agents| agents.len() != 1) {
            let key = if target.agents.is_some() { "agents" } else { "group" };
            problems.report(format_args!("targets[{index}].{key}"), || {
                format!(
                    "exactly one agent must receive the heartbeat {name}: name it in \"agents\" (\"{BUILT_IN}\" is the manager)"
                )
            });
        }
        for (agent_index, agent) in fleet.agents.iter().enumerate() {
            if let Some(position) = agent.anchors.iter().position(|anchor| anchor == name) {
                problems.report(format_args!("agents[{agent_index}].anchors[{position}]"), || {
                    "a heartbeat says nothing about the line; choose a probed target".to_string()
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{agent_config_json, parse_agent_config};
    use crate::fleet::{KeyRule, parse_fleet};
    use crate::model::Rules;

    const AGENTS: &str = r#""agents":[{"name":"shop","dials_in":true},{"name":"hq","dials_in":true}],
        "groups":[{"name":"one","agents":["shop"]},{"name":"two","agents":["shop","hq"]}]"#;

    fn parse(other_keys: &str, targets: &str) -> Result<Fleet, String> {
        let text = format!(r#"{{{other_keys},"targets":[{targets}]}}"#);
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived);
        let fleet =
            fleet.map_err(|problems| format!("{}: {}", problems[0].path, problems[0].text))?;
        assert_eq!(parse_fleet(fleet.to_json().as_bytes(), KeyRule::Waived).unwrap(), fleet);
        Ok(fleet)
    }

    fn assignments(fleet: &Fleet) -> String {
        let mut pairs = Vec::new();
        for agent in &fleet.agents {
            let targets = fleet.probed_by(&agent.name);
            pairs.extend(targets.map(|target| format!("{}:{}", agent.name, target.name)));
        }
        pairs.join(" ")
    }

    #[test]
    fn every_spelling_is_saved_with_the_heartbeat_key() {
        for (target, saved) in [
            (r#""a heartbeat:1d""#, r#"{ "name": "a", "heartbeat": "1d" }"#),
            (r#""heartbeat:5s""#, r#"{ "name": "heartbeat-5s", "heartbeat": "5s" }"#),
            (r#""a heartbeat:5066""#, r#"{ "name": "a", "address": "heartbeat:5066" }"#),
            (
                r#"{"name":"a","grace":"60m","address":"heartbeat:366d"}"#,
                r#"{ "name": "a", "heartbeat": "366d", "grace": "1h" }"#,
            ),
            (r#""a heartbeat:0,30 2 * * *""#, r#"{ "name": "a", "cron": "0,30 2 * * *" }"#),
            (r#""heartbeat:*/5 2 * * 1-5""#, r#"{ "name": "heartbeat-x-5-2-x-x-1-5", "cron""#),
            (
                r#"{"name":"a","grace":"2h","zone":"Asia/Tokyo","address":"heartbeat:@daily"}"#,
                r#"{ "name": "a", "cron": "@daily", "zone": "Asia/Tokyo", "grace": "2h" }"#,
            ),
        ] {
            let json = parse(AGENTS, target).unwrap().to_json();
            assert!(json.contains(saved), "{target}: {json}");
        }
    }

    #[test]
    fn settings_that_cannot_apply_are_refused() {
        for (keys, expected) in [
            (r#""heartbeat":"4s""#, "targets[0].heartbeat: expected 5s to 366d"),
            (r#""heartbeat":"86400""#, "targets[0].heartbeat: expected a duration"),
            (r#""address":"heartbeat:1y""#, "targets[0].address: expected heartbeat:PERIOD"),
            (r#""address":"heartbeat:367d""#, "targets[0].address: expected heartbeat:PERIOD"),
            (r#""heartbeat":"1d","address":"h:1""#, "targets[0]: unknown key \"address\""),
            (r#""heartbeat":"1d","down_after":2"#, "targets[0]: unknown key \"down_after\""),
            (r#""cron":"@reboot""#, "targets[0].cron: expected a schedule with fixed times"),
            (r#""address":"heartbeat:30 2""#, "targets[0].address: expected a cron schedule"),
            (r#""cron":"@daily","heartbeat":"1d""#, "targets[0]: unknown key \"heartbeat\""),
            (r#""cron":"@daily","zone":"UTC+2""#, "targets[0].zone: expected a time zone"),
            (r#""cron":"@daily","group":"two""#, "targets[0].group: exactly one agent"),
            (r#""heartbeat":"1d","zone":"UTC""#, "targets[0]: unknown key \"zone\""),
            (r#""address":"h:1","grace":"1h""#, "targets[0]: unknown key \"grace\""),
            (r#""heartbeat":"1d","agents":[]"#, "targets[0].agents: exactly one agent"),
            (r#""heartbeat":"1d","agents":["hq","shop"]"#, "targets[0].agents: exactly one agent"),
            (r#""heartbeat":"1d","group":"two""#, "targets[0].group: exactly one agent"),
        ] {
            let error = parse(AGENTS, &format!(r#"{{"name":"a",{keys}}}"#)).unwrap_err();
            assert!(error.starts_with(expected), "{keys}: {error}");
        }
        let anchored = r#""agents":[{"name":"local","anchors":["a"]}]"#;
        let error = parse(anchored, r#""a heartbeat:1d""#).unwrap_err();
        assert!(error.starts_with("agents[0].anchors[0]: a heartbeat"), "{error}");
    }

    #[test]
    fn an_agent_gets_a_schedule_with_the_rules_of_its_zone() {
        let target = r#"{"name":"a","cron":"30 2 * * *","zone":"Asia/Tokyo"}"#;
        let mut fleet = parse(r#""local":true"#, target).unwrap();
        let tokyo = Zone::from_named_rule("Asia/Tokyo", "JST-9");
        fleet.targets[0].kind.cron_mut().unwrap().zone = tokyo;
        let targets = fleet.targets_for(&fleet.agents[0].name);
        let read = |text: &str| parse_agent_config(text.as_bytes(), &Default::default());

        let text = agent_config_json(&targets);
        assert_eq!(read(&text).unwrap(), targets);
        assert!(read(&text.replace(r#""zone_rules":"JST-9","#, "")).is_err(), "{text}");
    }

    #[test]
    fn one_process_receives_a_heartbeat() {
        for (keys, expected) in [
            ("", "shop:web hq:web local:a"),
            (r#","agents":["local"]"#, "shop:web hq:web local:a"),
            (r#","agents":["hq"],"group":"two""#, "shop:web hq:web hq:a"),
            (r#","group":"one""#, "shop:web shop:a hq:web"),
        ] {
            let targets = format!(r#""web h:1",{{"name":"a","heartbeat":"1d"{keys}}}"#);
            let fleet = parse(AGENTS, &targets).unwrap();
            assert_eq!(assignments(&fleet), expected, "{keys}");
            assert!(!fleet.to_json().contains("\"local\":"), "{keys}");
        }
        let fleet = parse(&format!(r#"{AGENTS},"local":true"#), r#""web h:1","a heartbeat:1d""#);
        assert_eq!(assignments(&fleet.unwrap()), "shop:web hq:web local:web local:a");
    }

    #[test]
    fn the_manager_probes_again_when_the_last_agent_is_removed() {
        let agents = r#""agents":[{"name":"shop","dials_in":true}]"#;
        let mut fleet = parse(agents, r#""web h:1","a heartbeat:1d""#).unwrap();
        fleet.remove_agent(&"shop".parse().unwrap()).unwrap();
        let fleet = parse_fleet(fleet.to_json().as_bytes(), KeyRule::Waived).unwrap();
        assert_eq!(assignments(&fleet), "local:web local:a");
    }

    #[test]
    fn the_defaults_do_not_apply() {
        let defaults = r#""defaults":{"interval":"1d","down_after":5,"up_after":5,"slow":"1ms"}"#;
        let fleet = parse(defaults, r#""a heartbeat:1d""#).unwrap();
        let expected =
            Rules { down_after: 1, up_after: 1, interval: RECORD_INTERVAL, ..Rules::default() };
        assert_eq!(fleet.catalogue().targets().next().unwrap().rules.now, expected);
    }
}
