//! Finds the secrets that a fleet file spells out, which decide who may read the file.

use std::collections::HashSet;

use super::Fleet;
use super::edit::{Section, Selector};
use crate::base::secret::{Secrecy, Written};
use crate::base::text::redact::has_marked_secret;
use crate::model::Name;
use crate::model::alert::{AlertRule, DeliveryMethod, PayloadFormat};

/// The secrets and possible secrets in a fleet file, each with the entry that has it.
#[derive(Default)]
pub struct WrittenSecrets<'f>(Vec<(Selector, Written<'f>)>);

impl<'f> WrittenSecrets<'f> {
    pub fn of(fleet: &'f Fleet) -> WrittenSecrets<'f> {
        let mut secrets = WrittenSecrets::default();
        for target in &fleet.targets {
            secrets.add(Section::Target, &target.name, target.exchange.written_values());
        }
        for rule in &fleet.alerts {
            secrets.add(Section::Alert, &rule.name, receiver_values(rule));
        }
        for rule in &fleet.export {
            let mut values = vec![Written::Export(rule.url.source())];
            values.extend(rule.proxy.as_ref().map(|url| Written::Url(url.source())));
            secrets.add(Section::Export, &rule.name, values);
        }
        secrets
    }

    fn add(&mut self, section: Section, name: &Name, mut values: Vec<Written<'f>>) {
        values.retain(|value| value.secrecy_in_file() > Secrecy::None);
        for value in &mut values {
            // A query doesn't become a new secret when a plain path in front of it changes.
            if let Written::Path(path) = value {
                let (front, query) = path.split_at(path.find(['?', ';']).unwrap_or(0));
                if Written::Path(front).secrecy_in_file() == Secrecy::None {
                    *path = query;
                }
            }
        }
        self.0.extend(values.into_iter().map(|it| (Selector::new(section, name), it)));
    }

    /// Returns whether any of the secrets is certain, because of where it is or how it is marked.
    pub fn has_certain(&self) -> bool {
        let mut texts = Vec::new();
        for (_, value) in &self.0 {
            match *value {
                _ if value.secrecy_in_file() >= Secrecy::Secret => return true,
                Written::Send(bytes) => texts.push(String::from_utf8_lossy(bytes)),
                Written::Program(text) | Written::Opaque(text) => texts.push(text.into()),
                _ => {}
            }
        }
        // An option and its value are separate arguments.
        has_marked_secret(&texts.join(" "))
    }

    /// Returns the entries that have the secrets, as commands name them.
    pub fn entries(&self) -> Vec<String> {
        let mut entries: Vec<String> = self.0.iter().map(|(entry, _)| entry.to_string()).collect();
        entries.dedup();
        entries
    }

    /// Returns whether there is a secret or a possible secret that `earlier` doesn't have.
    pub fn has_more_than(&self, earlier: &WrittenSecrets<'f>) -> bool {
        let known: HashSet<Written<'f>> = earlier.0.iter().map(|(_, value)| *value).collect();
        self.0.iter().any(|(_, value)| !known.contains(value))
    }
}

fn receiver_values(rule: &AlertRule) -> Vec<Written<'_>> {
    let mut values: Vec<Written<'_>> = rule.headers.iter().map(|header| header.written()).collect();
    values.extend(rule.proxy.as_ref().map(|url| Written::Url(url.source())));
    if let Some(text) = rule.format().and_then(PayloadFormat::custom_template) {
        values.push(Written::Opaque(text));
    }
    match &rule.method {
        DeliveryMethod::Run(command) => {
            values.extend(command.first().map(|program| Written::Program(program)));
            values.extend(command.iter().skip(1).map(|argument| Written::Opaque(argument)));
        }
        DeliveryMethod::Webhook { url, .. } => values.push(Written::Webhook(url.source())),
        DeliveryMethod::WebhookFile { .. } => {}
        DeliveryMethod::Mail(mail) => {
            values.push(Written::Url(mail.server.source()));
            values.extend(mail.password.as_ref().map(|text| Written::Password(text.source())));
        }
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn a_literal_value_that_is_marked_as_a_secret_is_certain() {
        let run = |words| format!(r#"{{"alerts": [{{"name": "a", "run": ["x", {words}]}}]}}"#);
        let body = |text: &str| {
            format!(r#"{{"alerts": [{{"name": "a", "webhook": "${{URL}}", "body": {text:?}}}]}}"#)
        };
        let send = |text: &str| {
            let script = format!(r#""script": [{{"send": {text:?}}}]"#);
            format!(r#"{{"targets": [{{"name": "a", "address": "h:1", {script}}}]}}"#)
        };
        for (text, is_certain) in [
            (run(r#""-u", "me:pw""#), true),
            (run(r#""--token", "k3y""#), true),
            (run(r#""--password=k3y""#), true),
            (run(r#""-H", "Authorization: Bearer k3y""#), true),
            (run(r#""https://me:pw@h/""#), true),
            (run(r#""https://h/?a=b&token=k3y""#), true),
            (body(r#"{"key": "{{id}}", "token" : "k3y"}"#), true),
            (send("PING\r\nAUTH k3y7\r\n"), true),
            (run(r#""-u", "critical", "--key", "/etc/a.pem", "https://h:1/@me""#), false),
            (run(r#""-c", "curl -u me:$PW -H \"Authorization: Bearer $TOKEN\"""#), false),
            (body(r#"{"dedup_key": "{{id}}", "text": "{{text}}"}"#), false),
            (send("GET status\r\n"), false),
        ] {
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).expect(&text);
            assert_eq!(WrittenSecrets::of(&fleet).has_certain(), is_certain, "{text}");
        }
    }
}
