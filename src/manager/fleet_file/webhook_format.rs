//! Decides what follows from a webhook's URL: its format, and the headers that a new host must not get.
//!
//! Commands write their choice into the fleet file, so that only an edit changes it.

use std::path::Path;

use crate::base::hint;
use crate::base::secret::{Environment, Secrecy};
use crate::base::text::encoding;
use crate::base::units::HttpUrl;
use crate::fleet::Fleet;
use crate::fleet::edit::{Setting, has_key, with_settings};
use crate::manager::fleet_file::{KeyFiles, try_read};
use crate::model::alert::{AlertRule, DeliveryMethod, Endpoint, PayloadFormat, UrlTemplate};
use crate::sys::environment;

/// Returns the list of everything that `body` can be.
pub fn choices() -> String {
    format!("{} or a template", PayloadFormat::names().join(", "))
}

/// Returns the format that replaces the `body` of `rule` if `settings` move it to another service.
///
/// A template stays, and so does a format that the user has preferred to that of the old URL. If the
/// old URL has no known format, as on a server of one's own, `body` is taken to name it.
pub fn replacement(rule: &AlertRule, settings: &[Setting], base: &Path) -> Option<PayloadFormat> {
    let format = rule.format().filter(|format| !rule.infers_format && format.name().is_some())?;
    let old_url = url_of(rule, base, &|_| None);
    if old_url.as_ref().and_then(PayloadFormat::of_service).is_some_and(|old| old != *format) {
        return None;
    }
    let url = new_url(settings, base)?;
    expected_format(&url, old_url.as_ref()).filter(|expected| expected != format)
}

/// Returns the keys of the secret headers that `rule` must lose because `settings` move it to another
/// host, and don't give them again.
pub fn stale_headers(rule: &AlertRule, settings: &[Setting], base: &Path) -> Vec<String> {
    let old_host = url_of(rule, base, &|_| None).map(|url| url.address.host);
    let is_moved = new_url(settings, base).is_some_and(|url| Some(url.address.host) != old_host);
    if !is_moved || has_key(settings, "headers") {
        return Vec::new();
    }
    let secrets = rule.headers.iter().filter(|it| it.written().secrecy_expanded() > Secrecy::None);
    let mut keys: Vec<String> = secrets.map(|header| format!("headers.{}", header.name)).collect();
    keys.retain(|key| !settings.iter().any(|setting| setting.key.eq_ignore_ascii_case(key)));
    keys
}

/// Returns the URL that `settings` give to a webhook, if it is known.
fn new_url(settings: &[Setting], base: &Path) -> Option<HttpUrl> {
    settings.iter().find_map(|Setting { key, value }| match key.as_str() {
        "webhook" => resolve(&value.parse().ok()?, &|_| None),
        "webhook_file" => read_url(&base.join(value)),
        _ => None,
    })
}

/// Returns the known format of `url`, which replaces `old_url`.
fn expected_format(url: &HttpUrl, old_url: Option<&HttpUrl>) -> Option<PayloadFormat> {
    // A receiver that has worked so far is no Gotify because of a new token.
    if old_url.is_some_and(|old| old.address.host == url.address.host) {
        PayloadFormat::of_service(url)
    } else {
        PayloadFormat::of_typed_url(url)
    }
}

/// What to do about the format of a receiver that has been given a URL, but no `body`.
pub enum Advice {
    Set(Setting),
    Hint(String),
}

/// Returns the advice for `rule`, which was `old` before the edit. `base` is the fleet file's
/// directory.
pub fn advise(old: Option<&AlertRule>, rule: &AlertRule, base: &Path) -> Option<Advice> {
    let name = &rule.name;
    let format = rule.format()?;
    let url = url_of(rule, base, &|_| None)?;
    let old = old.filter(|old| old.format().is_some());
    let old_url = old.and_then(|old| url_of(old, base, &|_| None));
    let is_same_host = old_url.as_ref().is_some_and(|it| it.address.host == url.address.host);
    let current = format.name().map_or("its template".into(), |it| format!("the format {it}"));
    let verb = if rule.infers_format { "gets" } else { "keeps" };
    let entry = format!("alert:{name}");

    let Some(expected) = expected_format(&url, old_url.as_ref()) else {
        let is_unchanged = old.and_then(AlertRule::format) == Some(format);
        if is_same_host || (is_unchanged && *format == PayloadFormat::detect(&url)) {
            return None;
        }
        let command = hint::manager(&format!("set {entry} body=FORMAT"));
        return Some(Advice::Hint(format!(
            "{name} {verb} {current}; to choose {}, run: {command}",
            choices()
        )));
    };
    if *format == expected || (is_same_host && format.name().is_none()) {
        return None;
    }
    let setting = Setting::new("body", &expected.to_string());
    let trial =
        expected.check(&url).and_then(|()| with_settings(rule, std::slice::from_ref(&setting)));
    let remedy = match trial {
        Ok(_) if rule.infers_format => return Some(Advice::Set(setting)),
        Ok(_) => {
            let body = format!("body={expected}");
            format!(
                "to change that, run: {}",
                hint::command("tcpmon-manager set", &[&entry, &body])
            )
        }
        Err(_) if rule.infers_format && rule.format_for(&url) == expected => return None,
        Err(obstacle) => format!("that format can't be used, because {obstacle}"),
    };

    Some(Advice::Hint(format!("{name} {verb} {current}, but its URL is for {expected}; {remedy}")))
}

/// Gives each webhook without a `body` the format of its URL, which also determines which messages it
/// gets. `secret_files` says whether to read a URL from its file.
pub(super) fn infer_formats(fleet: &mut Fleet, secret_files: KeyFiles) {
    for rule in fleet.alerts.iter_mut().filter(|rule| rule.infers_format) {
        if secret_files == KeyFiles::Skip
            && matches!(rule.method, DeliveryMethod::WebhookFile { .. })
        {
            continue;
        }
        let Some(url) = url_of(rule, &fleet.base, &environment::variable) else { continue };
        let format = rule.format_for(&url);
        if let DeliveryMethod::Webhook { body, .. } | DeliveryMethod::WebhookFile { body, .. } =
            &mut rule.method
        {
            *body = format;
        }
    }
}

/// Returns a webhook's URL.
fn url_of(rule: &AlertRule, base: &Path, environment: Environment<'_>) -> Option<HttpUrl> {
    match &rule.method {
        DeliveryMethod::Webhook { url, .. } => resolve(url, environment),
        DeliveryMethod::WebhookFile { file, .. } => read_url(&base.join(file)),
        DeliveryMethod::Run(_) | DeliveryMethod::Mail(_) => None,
    }
}

/// Expands the variables in `url`. A digit stands in for each one that `environment` lacks, because
/// only the manager may know its value.
fn resolve(url: &UrlTemplate<HttpUrl>, environment: Environment<'_>) -> Option<HttpUrl> {
    let endpoint = url.resolve(&|name| environment(name).or_else(|| Some("1".to_string())));
    Some(endpoint.ok()?.url)
}

fn read_url(path: &Path) -> Option<HttpUrl> {
    let bytes = try_read(Some(path).filter(|path| path.is_file())?)?;
    let endpoint: Endpoint<HttpUrl> = encoding::single_value(&bytes).ok()?.parse().ok()?;
    Some(endpoint.url)
}

#[cfg(test)]
mod tests {
    use crate::fleet::KeyRule;
    use crate::manager::fleet_file::parse_and_check;

    #[test]
    fn the_host_decides_the_format_of_a_webhook_without_a_body() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("url"), "https://hooks.slack.com/a\n").unwrap();
        for (keys, expected) in [
            (r#""webhook": "https://discord.com/api/webhooks/1/${TOKEN}""#, "discord"),
            (r#""webhook_file": "url""#, "slack"),
            (r#""webhook": "https://ntfy.sh/a", "body": "json""#, "json"),
            (r#""webhook": "https://h/message?token=a""#, "json"),
            (r#""webhook": "https://events.pagerduty.com/integration/a/enqueue""#, "json"),
            (
                r#""webhook": "https://events.pagerduty.com/v2/enqueue?routing_key=a", "on": "down""#,
                "pagerduty",
            ),
        ] {
            let text = format!(r#"{{"alerts": [{{"name": "a", {keys}}}]}}"#);
            let path = dir.path().join("fleet.json");
            let fleet = parse_and_check(text.as_bytes(), &path, KeyRule::Waived).unwrap();
            assert_eq!(fleet.alerts[0].format().unwrap().to_string(), expected);
            assert_eq!(fleet.to_json().contains("body"), keys.contains("body"), "{keys}");
        }
    }
}
