//! Shows what to write in place of a receiver that has the wrong shape.

use crate::base::json::{Kind, Member, Value};
use crate::base::units::HttpUrl;
use crate::model::alert::PayloadFormat;
use crate::model::config::fleet::receivers::METHOD_KEYS;
use crate::model::config::parse_context::ParseContext;
use crate::model::config::unknown_keys::is_about_alerts;
use crate::model::http::compact_json;

/// Shows a valid receiver if the top-level object has its alerts in another shape.
pub(super) fn explain_alerts_of_fleet(fleet: &mut ParseContext<'_, '_>) {
    explain_alerts(fleet, "write receivers like this", |key, value| {
        let mut is_list_of_receivers = key == "alerts" && value.kind() == Kind::Array;
        value.each_item(|item| is_list_of_receivers &= is_receiver(item));
        !is_list_of_receivers
    });
}

/// Shows a valid receiver if a target says where its alerts should go.
pub(super) fn explain_alerts_of_target(target: &mut ParseContext<'_, '_>) {
    explain_alerts(target, "move the receiver to the top of the file", |_, value| {
        let json = compact_json(value);
        json.contains("://") || json.contains('@')
    });
}

fn explain_alerts(
    object: &mut ParseContext<'_, '_>,
    advice: &str,
    is_misshapen: fn(&str, Value<'_>) -> bool,
) {
    if object.problems.is_empty() {
        return;
    }
    let mut first = None;
    object.value.each_member(|member| {
        if first.is_none()
            && is_about_alerts(&member.key)
            && is_misshapen(&member.key, member.value)
        {
            first = Some(member);
        }
    });
    if let Some(Member { key, value, .. }) = first {
        object.problems.add(value.at, object.path, || {
            format!("{advice}: \"alerts\": [ {} ]", example_receiver(&key, value))
        });
    }
}

fn is_receiver(value: Value<'_>) -> bool {
    let mut methods = METHOD_KEYS.iter().filter_map(|key| value.get(key));
    value.get("name").is_some() && methods.any(|method| method.kind() != Kind::Object)
}

/// Returns a receiver for the service that `key` or its `written` value mentions.
fn example_receiver(key: &str, written: Value<'_>) -> String {
    let json = compact_json(written);
    let url = json.split('"').find_map(|text| text.parse::<HttpUrl>().ok());
    if url.is_none() && json.contains('@') && !json.contains("\"http") {
        return r#"{ "name": "mail", "smtp": "smtps://USER@mail.example.org", "password": "PASSWORD", "from": "me@example.org", "to": ["me@example.org"] }"#.to_string();
    }
    let of_url = url.and_then(|url| {
        Some((PayloadFormat::of_service(&url)?.to_string(), url.address.host.to_string()))
    });
    let mut services = ["ntfy", "slack", "discord"].into_iter();
    let named = services.find(|name| key.contains(name) || json.contains(&format!("\"{name}\"")));
    // Without a known service, a `body` in the example could be the wrong one.
    match of_url.or(named.map(|name| (name.to_string(), "example.org".to_string()))) {
        Some((body, host)) => format!(
            r#"{{ "name": "{body}", "webhook": "https://{host}/YOUR-PATH", "body": "{body}" }}"#
        ),
        None => r#"{ "name": "phone", "webhook": "https://example.org/YOUR-URL" }"#.to_string(),
    }
}
