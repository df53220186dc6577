//! Chooses the format of a webhook from its URL, and points out a format that may not fit.
//!
//! Commands write their choice into the fleet file, so that it doesn't change with the URL.

use std::path::Path;

use crate::base::hint;
use crate::base::secret::Environment;
use crate::base::text::encoding;
use crate::base::units::HttpUrl;
use crate::fleet::Fleet;
use crate::fleet::edit::{Setting, with_settings};
use crate::manager::fleet_file::{KeyFiles, try_read};
use crate::model::alert::{AlertRule, DeliveryMethod, Endpoint, PayloadFormat};
use crate::sys::environment;

/// Returns the list of everything that `body` can be.
pub fn choices() -> String {
    format!("{} or a template", PayloadFormat::names().join(", "))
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
    let is_same_host = old
        .and_then(|old| url_of(old, base, &|_| None))
        .is_some_and(|it| it.address.host == url.address.host);
    let current = format.name().map_or("its template".into(), |it| format!("the format {it}"));
    let verb = if rule.infers_format { "gets" } else { "keeps" };
    let entry = format!("alert:{name}");

    // A receiver that has worked so far is no Gotify because of a new token.
    let expected = if is_same_host {
        PayloadFormat::of_service(&url)
    } else {
        PayloadFormat::of_typed_url(&url)
    };
    let Some(expected) = expected else {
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

/// Returns a webhook's URL. A digit stands in for each variable that `environment` lacks, because
/// only the manager may know its value.
fn url_of(rule: &AlertRule, base: &Path, environment: Environment<'_>) -> Option<HttpUrl> {
    let endpoint: Endpoint<HttpUrl> = match &rule.method {
        DeliveryMethod::Webhook { url, .. } => {
            url.resolve(&|name| environment(name).or_else(|| Some("1".to_string()))).ok()?
        }
        DeliveryMethod::WebhookFile { file, .. } => {
            let path = Some(base.join(file)).filter(|path| path.is_file())?;
            encoding::single_value(&try_read(&path)?).ok()?.parse().ok()?
        }
        DeliveryMethod::Run(_) | DeliveryMethod::Mail(_) => return None,
    };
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
