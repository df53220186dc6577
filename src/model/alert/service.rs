//! Recognises an alert service by the host of its URL, or by the name of its format.

use super::{FORMS, PayloadFormat};
use crate::base::units::HttpUrl;

/// The templates that 0.7.0 wrote into fleet files for Gotify and Pushover.
const GENERATED_TEMPLATES: [&str; 2] = [
    r#"{ "title": "{{manager}}: {{subject}}", "message": "{{text}}", "priority": 8 }"#,
    r#"{ "title": "{{manager}}", "message": "{{subject}}" }"#,
];

/// The domains that belong to one service. That of Teams' older workflows is missing, because it also
/// hosts Logic Apps that take any JSON.
const DOMAINS: [(&str, &str); 8] = [
    (".slack.com", "slack"),
    (".discord.com", "discord"),
    (".discordapp.com", "discord"),
    (".webhook.office.com", "teams"),
    (".environment.api.powerplatform.com", "teams"),
    (".telegram.org", "telegram"),
    (".pagerduty.com", "pagerduty"),
    (".pushover.net", "pushover"),
];

/// The services that people host themselves, under a name such as `ntfy.example.org`.
const FIRST_LABELS: [&str; 2] = ["ntfy", "gotify"];

impl PayloadFormat {
    /// Returns the format of the service at `url`, if the host leaves no doubt about it.
    pub fn of_service(url: &HttpUrl) -> Option<PayloadFormat> {
        let host = url.address.host.to_string().to_ascii_lowercase();
        let dotted = format!(".{}", host.trim_end_matches('.'));
        let service = match DOMAINS.iter().find(|(domain, _)| dotted.ends_with(domain)) {
            Some((_, "discord")) if url.path().ends_with("/slack") => "slack",
            Some((_, service)) => service,
            None => host.split('.').next().filter(|label| FIRST_LABELS.contains(label))?,
        };
        PayloadFormat::named(service)
    }

    /// Like [`PayloadFormat::of_service`], but also recognises Gotify by its path. That is only for
    /// commands, which show their choice, because other receivers have such URLs too.
    pub fn of_typed_url(url: &HttpUrl) -> Option<PayloadFormat> {
        let is_gotify = url.target.contains("/message?token=");
        PayloadFormat::of_service(url).or(is_gotify.then_some(PayloadFormat::Gotify))
    }

    /// Returns the names of all built-in formats.
    pub fn names() -> Vec<&'static str> {
        FORMS.iter().map(|(name, _)| *name).collect()
    }

    /// Returns the built-in format called `name`.
    pub(super) fn named(name: &str) -> Option<PayloadFormat> {
        FORMS.iter().find(|(word, _)| *word == name).map(|(_, form)| form.clone())
    }

    /// Returns the name of a built-in format, or `None` for a template.
    pub fn name(&self) -> Option<&'static str> {
        FORMS.iter().find(|(_, format)| format == self).map(|(name, _)| *name)
    }

    /// Returns the text of a template, or `None` for a built-in format.
    pub fn template(&self) -> Option<&str> {
        match self {
            PayloadFormat::Template(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the text of a template that a user wrote, and that may therefore contain a secret.
    pub fn custom_template(&self) -> Option<&str> {
        self.template().filter(|text| !GENERATED_TEMPLATES.contains(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_services_own_host_is_trusted() {
        for (url, expected) in [
            ("ntfy.sh/a", Some("ntfy")),
            ("NTFY:8080/a", Some("ntfy")),
            ("gotify.example.org/message", Some("gotify")),
            ("api.pushover.net/1/messages.json", Some("pushover")),
            ("hooks.slack.com./services/a", Some("slack")),
            ("discord.com/api/webhooks/1/a", Some("discord")),
            ("discord.com/api/webhooks/1/a/slack", Some("slack")),
            ("slack-bridge.lan/", None),
            ("slack.com.example.org/", None),
            ("notslack.com/", None),
            ("ntfy-bridge.lan/", None),
            ("bridge.ntfy.lan/ntfy", None),
            ("default1.2a.environment.api.powerplatform.com:443/a", Some("teams")),
            ("api.powerplatform.com/a", None),
            ("prod-1.westeurope.logic.azure.com/workflows/a", None),
        ] {
            let format = PayloadFormat::of_service(&format!("https://{url}").parse().unwrap());
            assert_eq!(format.and_then(|format| format.name()), expected, "{url}");
        }
    }

    #[test]
    fn only_a_users_template_may_contain_a_secret() {
        for (text, is_built_in, is_custom) in [
            ("gotify", true, false),
            ("pushover", true, false),
            (r#"{ "title": "{{manager}}", "message": "{{subject}}" }"#, false, false),
            ("gotify {{text}}", false, true),
        ] {
            let format: PayloadFormat = text.parse().unwrap();
            assert_eq!(format.to_string(), text);
            assert_eq!(format.name().is_some(), is_built_in, "{text}");
            assert_eq!(format.custom_template().is_some(), is_custom, "{text}");
        }
    }

    #[test]
    fn the_guess_covers_both_domains_of_teams() {
        for host in ["a.logic.azure.com", "a.environment.api.powerplatform.com"] {
            let url = format!("https://{host}/").parse().unwrap();
            assert_eq!(PayloadFormat::detect(&url), PayloadFormat::Teams);
        }
    }

    #[test]
    fn an_agent_keeps_sending_json_to_a_bridge() {
        for url in ["http://gotify-bridge.lan/", "http://pushover.lan/"] {
            assert_eq!(PayloadFormat::detect(&url.parse().unwrap()), PayloadFormat::Json);
        }
    }
}
