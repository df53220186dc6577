//! Describes what a target's check does, for the operator and without secrets.

use super::FleetTarget;
use crate::base::secret::Written;
use crate::base::text::Join;
use crate::base::units::{Host, HostPort, HttpUrl};
use crate::config::script::FleetScript;
use crate::model::http::Redirects;
use crate::model::script::preset::Preset;
use crate::model::{CheckKind, Want};

impl FleetTarget {
    /// Returns the check's request and conditions, each with a label. The list is empty if the
    /// address says it all. The values must be escaped for display.
    pub fn describe_check(&self) -> Vec<(&'static str, String)> {
        if let Some(preset) = self.exchange.http_preset() {
            return vec![
                ("Request", self.describe_request(preset)),
                ("Expects", http_conditions(preset).join("; ")),
            ];
        }

        let mut conditions = Vec::new();
        if self.want == Want::Closed {
            conditions.push("a closed port".to_string());
        }
        if self.exchange.uses_tls() {
            conditions.push("a TLS handshake".to_string());
        } else if self.exchange.tries_starttls {
            conditions.push("a TLS handshake if the server offers one".to_string());
        }
        match &self.exchange.script {
            Some(FleetScript::Preset(preset)) => {
                conditions.push(format!("a working {} server", preset.name));
            }
            Some(FleetScript::Steps(_)) => conditions.push("the replies in its script".to_string()),
            None => {}
        }
        if let CheckKind::Dns(check) = &self.kind {
            conditions.extend(check.answer.as_ref().map(|answer| format!("the answer {answer}")));
        }
        if conditions.is_empty() { Vec::new() } else { vec![("Expects", conditions.join("; "))] }
    }

    /// Returns the URL of an HTTP check without its secrets, or else the target's address.
    pub fn shown_address(&self) -> String {
        match self.exchange.http_preset() {
            Some(preset) => self.shown_url(self.address.host.clone(), preset).to_string(),
            None => self.full_address().to_string(),
        }
    }

    fn shown_url(&self, host: Host, preset: &Preset) -> HttpUrl {
        HttpUrl {
            is_secure: self.exchange.uses_tls(),
            address: HostPort { host, port: self.address.port },
            target: Written::Path(preset.path.as_deref().unwrap_or("/")).shown().into(),
        }
    }

    /// Describes the method and the URL, and names what else is sent without giving its value.
    fn describe_request(&self, preset: &Preset) -> String {
        let options = &preset.http;
        let server_name = self.exchange.server_name.as_deref();
        let host = server_name.map_or(self.address.host.clone(), Host::from);
        let url = self.shown_url(host, preset);
        let method = preset.method();

        let mut extras = Vec::new();
        if preset.user.is_some() {
            extras.push("a login".to_string());
        }
        extras.extend(options.headers.iter().map(|header| format!("the header {}", header.name)));
        if options.request_body.is_some() {
            extras.push("a body".to_string());
        }
        if extras.is_empty() {
            format!("{method} {url}")
        } else {
            format!("{method} {url} with {}", extras.join(", "))
        }
    }
}

fn http_conditions(preset: &Preset) -> Vec<String> {
    let options = &preset.http;
    let statuses = preset.accepted_statuses().iter().join(" or ");
    let mut conditions = vec![format!("status {statuses}")];
    conditions.extend(preset.body.as_ref().map(|text| format!("the text \"{text}\"")));
    conditions.extend(options.body_absent.as_ref().map(|text| format!("not the text \"{text}\"")));
    for test in options.json.iter().chain(&options.json_tests) {
        let operator = test.operator.map_or("=", |operator| operator.as_str());
        conditions.push(format!("JSON {} {operator} {}", test.path, test.operand));
    }
    let redirects = options.redirects.map(|redirects| match redirects {
        Redirects::SameHost => "redirects are followed only on the same host",
        Redirects::Any => "redirects are followed to any host",
        Redirects::None => "redirects are not followed",
    });
    conditions.extend(redirects.map(String::from));
    conditions
}

#[cfg(test)]
mod tests {
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn a_check_is_described_without_its_secrets() {
        for (target, expected) in [
            (r#""a h:22""#, ""),
            (r#""a https://h/""#, "GET https://h/ | status 2xx or 3xx"),
            (
                r#""a http://ann:hunter2@h:81/x?key=hunter3""#,
                "GET http://h:81/x?key=*** with a login | status 2xx or 3xx",
            ),
            (
                r#"{"name":"a","address":"10.0.0.7:443","server_name":"shop","script":{"preset":"https",
                    "headers":{"X-Key":"hunter4"},"request_body":"hunter5","status":[200],"body":"Hi",
                    "json":{"db.state":"ok"},"json_tests":{"free":{"min":5}}}}"#,
                "POST https://shop/ with the header X-Key, a body | \
                 status 200; the text \"Hi\"; JSON db.state = \"ok\"; JSON free min 5",
            ),
            (
                r#"{"name":"a","address":"h:465","tls":true,"script":"smtp"}"#,
                "a TLS handshake; a working smtp server",
            ),
        ] {
            let text = format!(r#"{{"targets":[{target}]}}"#);
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            let facts = fleet.targets[0].describe_check();
            let values: Vec<String> = facts.into_iter().map(|(_, value)| value).collect();
            assert_eq!(values.join(" | "), expected);
        }
    }
}
