//! Warns about checks that are disabled by a mistake, and about settings that may not do what they seem to.

use crate::base::secret::FreeText;
use crate::fleet::FleetTarget;
use crate::model::script::preset::Preset;

impl FleetTarget {
    /// Returns the warnings about the target's check, each starting with its name.
    pub fn check_warnings(&self) -> Vec<String> {
        let name = &self.name;
        let mistakes = self.mistakes().into_iter();
        let mut warnings: Vec<_> = mistakes.map(|it| format!("{name} is disabled: {it}")).collect();
        if self.settings.cert_days > Some(0) && !self.may_see_certificate() {
            warnings.push(format!(
                "{name}: cert_days has no effect, because a certificate is checked only with \
                 tls=true, tls=starttls or an https:// URL"
            ));
        }
        // Templates and queries have this syntax too, so it need not be a mistake.
        let body = self.exchange.http_preset().and_then(|it| it.http.request_body.as_ref());
        if body.is_some_and(|body| FreeText(body.expose()).has_unexpanded_reference()) {
            warnings.push(format!(
                "{name}: ${{...}} in \"request_body\" is sent as written; for an environment \
                 variable, write ${{env:NAME}}"
            ));
        }
        warnings
    }

    /// Describes the settings that keep the target's check from working, each with its remedy.
    pub fn mistakes(&self) -> Vec<String> {
        self.exchange.http_preset().map_or_default(Preset::mistakes)
    }

    /// Returns whether the check uses TLS, or a redirect or an offer of STARTTLS can lead it there.
    pub fn may_see_certificate(&self) -> bool {
        let exchange = &self.exchange;
        exchange.http_preset().is_some()
            || exchange.tries_starttls
            || exchange.expand(&self.address).has_tls()
    }
}

#[cfg(test)]
mod tests {
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn a_mistake_or_a_variable_in_the_request_body_gets_one_warning() {
        for (options, expected) in [
            (r#""path": "/?key=${KEY}", "user": "me", "password": "pw""#, "t is disabled: ${...}"),
            (r#""request_body": "hunter2 ${KEY}""#, "t: ${...} in \"request_body\" is sent as"),
        ] {
            let text = format!(r#"{{"targets": [{{"name": "t", "url": "http://h", {options}}}]}}"#);
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            let mut warnings = fleet.environment_warnings(&|_| None, "is disabled");
            warnings.extend(fleet.targets[0].check_warnings());
            let [warning] = &warnings[..] else { panic!("{warnings:?}") };
            assert!(warning.starts_with(expected) && !warning.contains("hunter2"), "{warning}");
        }
    }

    #[test]
    fn cert_days_gets_a_warning_only_where_no_certificate_is_seen() {
        for (members, is_warned) in [
            (r#""address": "h:443", "cert_days": 30"#, false),
            (r#""address": "h:443", "cert_days": 30, "tls": false"#, true),
            (r#""address": "h:587", "cert_days": 30"#, true),
            (r#""address": "ping://h", "cert_days": 30"#, true),
            (r#""address": "smtp://h", "cert_days": 30"#, false),
            (r#""address": "ftp://h", "cert_days": 30"#, true),
            (r#""address": "h:443""#, false),
            (r#""address": "h:443", "cert_days": 0"#, false),
            (r#""address": "tls://h", "cert_days": 30"#, false),
            (r#""address": "http://h", "cert_days": 30"#, false),
            (r#""address": "smtp://h", "tls": "starttls", "cert_days": 30"#, false),
            (r#""address": "h:443", "script": [{"tls": "h"}], "cert_days": 30"#, false),
        ] {
            let text = format!(r#"{{"defaults": {{"cert_days": 7}}, "targets": [{{{members}}}]}}"#);
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            let warnings = fleet.targets[0].check_warnings().concat();
            assert_eq!(warnings.contains("only with tls"), is_warned, "{members}");
        }
    }
}
