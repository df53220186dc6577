//! Warns about checks that don't do what they seem to, such as text that is taken literally.

use crate::base::json;
use crate::base::secret::FreeText;
use crate::base::text::escape;
use crate::fleet::FleetTarget;
use crate::model::script::preset::Preset;

impl FleetTarget {
    /// Returns the warnings about the target's check, each starting with its name.
    pub fn check_warnings(&self) -> Vec<String> {
        let awaits_expiry = self.settings.cert_days.is_some_and(|days| days > 0);
        if awaits_expiry && !self.may_see_certificate() {
            return vec![format!(
                "{}: cert_days has no effect, because a certificate is checked only with tls=true, \
                 tls=starttls or an https:// URL",
                self.name
            )];
        }
        self.http_warnings()
    }

    /// Returns whether the check uses TLS, or is an HTTP check, which a redirect can lead to TLS.
    pub fn may_see_certificate(&self) -> bool {
        self.exchange.http_preset().is_some() || self.exchange.expand(&self.address).has_tls()
    }

    /// Returns the warnings about the target's HTTP check, each starting with its name.
    fn http_warnings(&self) -> Vec<String> {
        let Some(preset) = self.exchange.http_preset() else { return Vec::new() };
        let mut warnings = preset.literal_warnings();
        let has_host = preset.http.headers.iter().any(|it| it.name.eq_ignore_ascii_case("host"));
        let lacks_name = self.address.literal().is_some() && self.exchange.server_name.is_none();
        if has_host && self.exchange.uses_tls() && lacks_name {
            warnings.push(
                "TLS ignores the Host header, so the certificate may be another site's; set \
                 server_name to the site's name"
                    .to_string(),
            );
        }
        warnings.iter().map(|warning| format!("{}: {warning}", self.name)).collect()
    }
}

impl Preset {
    /// Returns a warning for each variable that isn't expanded, each comparison under `json`, and
    /// each JSON path with a wildcard or a negative index.
    fn literal_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (key, text) in self.free_texts() {
            if text.has_unexpanded_reference() {
                warnings.push(format!(
                    "${{...}} in \"{key}\" is sent as written; for an environment variable, write \
                     ${{env:NAME}}"
                ));
            }
        }
        for (key, text) in [("body", &self.body), ("body_absent", &self.http.body_absent)] {
            if text.as_deref().is_some_and(|text| FreeText(text).has_variables()) {
                warnings.push(format!(
                    "${{env:...}} in \"{key}\" is searched for as written; variables are expanded \
                     only in the request"
                ));
            }
        }
        let compared = self.http.json.iter().map(|field| &field.path);
        let tested =
            self.http.json_tests.chunk_by(|a, b| a.path == b.path).map(|tests| &tests[0].path);
        for path in compared.chain(tested).filter(|path| has_unsupported_index(path)) {
            warnings.push(format!(
                "the brackets in {} are taken as part of a key; to select an item of a list, write \
                 a path such as \"items[0].ok\"",
                escape(path)
            ));
        }
        for field in &self.http.json {
            let text = json::parse(field.operand.as_bytes()).ok().and_then(|value| value.str());
            if text.is_some_and(|text| looks_like_comparison(&text)) {
                warnings.push(format!(
                    "\"json\" expects {} to be the text {}; to compare it, use \"json_tests\" with \
                     min, max or not",
                    escape(&field.path),
                    field.operand
                ));
            }
        }
        warnings
    }
}

fn has_unsupported_index(path: &str) -> bool {
    let mut bracketed = path.split('[').skip(1).filter_map(|rest| rest.split_once(']'));
    bracketed.any(|(index, _)| index == "*" || index.parse().is_ok_and(i64::is_negative))
}

fn looks_like_comparison(text: &str) -> bool {
    let text = text.trim_start();
    if ["!=", "==", "<=", ">=", "<>"].iter().any(|operator| text.starts_with(operator)) {
        return true;
    }
    // Require a number, because text such as `<none>` is a plausible value.
    let operand = text.strip_prefix(['<', '>', '=', '≤', '≥']).unwrap_or_default();
    operand.trim_start_matches([' ', '-', '+', '.']).starts_with(|c: char| c.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn only_text_that_looks_like_a_variable_comparison_or_index_gets_a_warning() {
        for (options, expected) in [
            (r#""path": "/?key=${KEY}""#, Some("in \"path\" is sent as written")),
            (r#""request_body": "hunter2 ${KEY}""#, Some("in \"request_body\" is sent as written")),
            (r#""path": "/${env:KEY}", "request_body": "${env:KEY} $5""#, None),
            (r#""body_absent": "${env:KEY}""#, Some("in \"body_absent\" is searched for")),
            (r#""body": "v${env:KEY}""#, Some("in \"body\" is searched for")),
            (r#""body_absent": "${title}""#, None),
            (r#""json_tests": {"errors[-1]": {"exists": false}}"#, Some("brackets in errors[-1]")),
            (r#""json": {"items[*].ok": true}"#, Some("items[0].ok")),
            (r#""json": {"items[0].ok": true, "size[kB]": 1}"#, None),
            (r#""json": {"used": "< 65"}"#, Some("expects used to be the text \"< 65\"")),
            (r#""json": {"used": ">-0.5"}"#, Some("json_tests")),
            (r#""json": {"state": "!= failed"}"#, Some("json_tests")),
            (r#""json": {"a": "<none>", "b": 65, "c": "65", "d": ""}"#, None),
        ] {
            let text = format!(
                r#"{{"targets": [{{"name": "t", "address": "h:1", "script": {{"preset": "http", {options}}}}}]}}"#
            );
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            let warnings = fleet.targets[0].exchange.http_preset().unwrap().literal_warnings();
            assert_eq!(warnings.len(), usize::from(expected.is_some()), "{options}");
            let text = warnings.concat();
            assert!(text.contains(expected.unwrap_or("")) && !text.contains("hunter2"), "{text}");
        }
    }

    #[test]
    fn cert_days_gets_a_warning_only_where_no_certificate_is_seen() {
        for (members, is_warned) in [
            (r#""address": "h:443", "cert_days": 30"#, false),
            (r#""address": "h:443", "cert_days": 30, "tls": false"#, true),
            (r#""address": "h:587", "cert_days": 30"#, true),
            (r#""address": "ping://h", "cert_days": 30"#, true),
            (r#""address": "smtp://h", "cert_days": 30"#, true),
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

    #[test]
    fn a_host_header_at_an_ip_address_needs_a_server_name() {
        for (keys, preset, is_warned) in [
            (r#""address": "10.0.0.7:443""#, "https", true),
            (r#""address": "10.0.0.7:443", "server_name": "shop.test""#, "https", false),
            (r#""address": "10.0.0.7:80""#, "http", false),
            (r#""address": "shop.test:443""#, "https", false),
        ] {
            let script = format!(r#"{{"preset": "{preset}", "headers": {{"host": "shop.test"}}}}"#);
            let text = format!(r#"{{"targets": [{{"name": "t", {keys}, "script": {script}}}]}}"#);
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            let warnings = fleet.targets[0].http_warnings().concat();
            assert_eq!(warnings.contains("server_name"), is_warned, "{keys}");
        }
    }
}
