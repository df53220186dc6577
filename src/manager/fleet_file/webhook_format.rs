//! Chooses the format of a new webhook from its URL, and points out a format that may not fit.
//!
//! The choice is written into the fleet file, so that a file means the same to every release.

use std::path::Path;

use crate::base::hint;
use crate::base::secret::Environment;
use crate::base::text::encoding;
use crate::base::units::HttpUrl;
use crate::fleet::edit::{Setting, with_settings};
use crate::manager::fleet_file::READ;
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
    let verb = if old.is_some() { "keeps" } else { "gets" };
    let entry = format!("alert:{name}");

    let Some(expected) = PayloadFormat::of_service(&url) else {
        if is_same_host || (old.is_some() && *format == PayloadFormat::detect(&url)) {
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
        Ok(_) if old.is_none() => return Some(Advice::Set(setting)),
        Ok(_) => {
            let body = format!("body={expected}");
            format!(
                "to change that, run: {}",
                hint::command("tcpmon-manager set", &[&entry, &body])
            )
        }
        Err(obstacle) => format!("that format can't be used, because {obstacle}"),
    };

    Some(Advice::Hint(format!("{name} {verb} {current}, but its URL is for {expected}; {remedy}")))
}

/// Returns a warning if `rule` has no `body`, and so sends JSON to a service with a format of its own.
pub fn missing_body_warning(rule: &AlertRule, base: &Path) -> Option<String> {
    if rule.is_json_explicit || rule.format() != Some(&PayloadFormat::Json) {
        return None;
    }
    let service = PayloadFormat::of_service(&url_of(rule, base, &environment::variable)?)?;
    Some(format!(
        "alert {} sends raw JSON to {service}; give it \"body\": \"{service}\", or \"body\": \"json\" if that is intended",
        rule.name
    ))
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
            encoding::single_value(&READ.run(&path, b"").ok()??).ok()?.parse().ok()?
        }
        DeliveryMethod::Run(_) | DeliveryMethod::Mail(_) => return None,
    };
    Some(endpoint.url)
}
