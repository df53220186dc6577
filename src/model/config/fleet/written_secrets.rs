//! Finds the secrets that a fleet file spells out, which decide who may read the file.

use std::collections::BTreeSet;

use super::Fleet;
use crate::base::secret::{FreeText, RequestPart, Secrecy, Template, split_user_info};
use crate::base::text::redact::is_secret_name;
use crate::model::alert::DeliveryMethod;

/// The secrets in a fleet file. Values from the environment are not in the file, and don't count.
#[derive(Default)]
pub(crate) struct WrittenSecrets(BTreeSet<(Secrecy, String)>);

impl WrittenSecrets {
    pub(crate) fn of(fleet: &Fleet) -> WrittenSecrets {
        let mut secrets = WrittenSecrets::default();
        for part in fleet.targets.iter().flat_map(|target| target.exchange.request_parts()) {
            secrets.add(part);
        }
        for rule in &fleet.alerts {
            for header in &rule.headers {
                secrets.add(header.request_part());
            }
            secrets.add_url(rule.proxy.as_ref().map_or("", |url| url.source()));
            match &rule.way {
                DeliveryMethod::Webhook { url, .. } => {
                    secrets.add_url(url.source());
                    // Whoever knows a webhook's URL can post to it.
                    secrets.add_literal(Secrecy::Secret, url.source());
                }
                DeliveryMethod::Mail(mail) => {
                    secrets.add_url(mail.server.source());
                    let password = mail.password.as_ref().map_or("", Template::source);
                    secrets.add_literal(Secrecy::Credential, password);
                }
                DeliveryMethod::Run(_) | DeliveryMethod::WebhookFile { .. } => {}
            }
        }
        for rule in &fleet.export {
            secrets.add_url(rule.url.source());
            secrets.add_url(rule.proxy.as_ref().map_or("", |url| url.source()));
        }
        secrets
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the highest secrecy among the secrets that `earlier` doesn't have.
    pub(crate) fn added_since(&self, earlier: &WrittenSecrets) -> Secrecy {
        self.0.difference(&earlier.0).map(|(secrecy, _)| *secrecy).max().unwrap_or_default()
    }

    fn add(&mut self, part: RequestPart<'_>) {
        let text = match part {
            RequestPart::Login { user, password } => format!("{user}:{password}"),
            // The user has moved the body's secret to the environment.
            RequestPart::Body(body) if FreeText(body).has_variables() => return,
            RequestPart::Header { value: text, .. } | RequestPart::Body(text) => text.to_string(),
            RequestPart::Path(path) => return self.add_query(path),
            RequestPart::Variable(_) | RequestPart::Send(_) => return,
        };
        if part.secrecy() >= Secrecy::Secret {
            self.0.insert((part.secrecy(), text));
        }
    }

    fn add_url(&mut self, url: &str) {
        let login = split_user_info(url).and_then(|url| url.user_info.split_once(':'));
        self.add_literal(Secrecy::Credential, login.unwrap_or_default().1);
        self.add_query(url);
    }

    /// Adds the parameters with a name such as `token`. Other queries are too common to count.
    fn add_query(&mut self, url: &str) {
        let (_, query) = url.split_once('?').unwrap_or_default();
        for (name, value) in query.split('&').filter_map(|parameter| parameter.split_once('=')) {
            if is_secret_name(name) {
                self.add_literal(Secrecy::Secret, value);
            }
        }
    }

    fn add_literal(&mut self, secrecy: Secrecy, text: &str) {
        if !text.is_empty() && !text.replace("$${", "").contains("${") {
            self.0.insert((secrecy, text.to_string()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::config::{KeyRule, parse_fleet};

    fn secrets(keys: &str) -> WrittenSecrets {
        let text = format!("{{{keys}}}");
        WrittenSecrets::of(&parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap())
    }

    #[test]
    fn only_literal_secrets_count() {
        let check = |options: &str| {
            format!(
                r#""targets": [{{"name": "t", "address": "h:1", "script": {{"preset": "http", {options}}}}}]"#
            )
        };
        let alert = |keys: &str| format!(r#""alerts": [{{"name": "a", {keys}}}]"#);
        let mail = |keys: &str| alert(&format!(r#"{keys}, "from": "a@h", "to": ["b@h"]"#));
        for (keys, expected) in [
            (check(r#""user": "me", "password": "pw""#), Secrecy::Credential),
            (check(r#""user": "me", "password": "${PW}""#), Secrecy::None),
            (check(r#""headers": {"X-Api-Key": "k"}"#), Secrecy::Credential),
            (check(r#""headers": {"Accept": "*/*"}"#), Secrecy::None),
            (check(r#""request_body": "a""#), Secrecy::Secret),
            (check(r#""request_body": "${env:A}""#), Secrecy::None),
            (check(r#""path": "/?token=a""#), Secrecy::Secret),
            (check(r#""path": "/?page=a""#), Secrecy::None),
            (alert(r#""webhook": "https://h/topic""#), Secrecy::Secret),
            (alert(r#""webhook": "https://h/${TOPIC}""#), Secrecy::None),
            (alert(r#""webhook": "${URL}", "proxy": "http://me:pw@h""#), Secrecy::Credential),
            (mail(r#""smtp": "smtps://me@h", "password": "pw""#), Secrecy::Credential),
            (mail(r#""smtp": "smtps://me@h", "password_file": "pw""#), Secrecy::None),
        ] {
            assert_eq!(secrets(&keys).added_since(&secrets("")), expected, "{keys}");
            assert_eq!(secrets(&keys).added_since(&secrets(&keys)), Secrecy::None, "{keys}");
        }
    }
}
