//! Shows what to write in place of a receiver that has the wrong shape.

use super::guesses::is_about_alerts;
use crate::base::json::{Kind, Value};
use crate::base::units::HttpUrl;
use crate::config::METHOD_KEYS;
use crate::model::alert::PayloadFormat;
use crate::model::http::compact_json;

/// Returns a valid receiver if this member of the top-level object has its alerts in another shape.
pub fn remedy_in_fleet(key: &str, value: Value<'_>) -> Option<String> {
    // A number or a switch is a setting, as in `"alert_after": 3`.
    let mut is_valid = matches!(value.kind(), Kind::Array | Kind::Number(_) | Kind::Bool(_));
    value.each_item(|item| is_valid &= is_receiver(item));
    (is_about_alerts(key) && !is_valid)
        .then(|| format!("write \"alerts\": [ {} ]", example_receiver(key, value)))
}

/// Returns a valid receiver if this member of a target says where its alerts should go.
pub fn remedy_in_target(key: &str, value: Value<'_>) -> Option<String> {
    if !is_about_alerts(key) {
        return None;
    }
    let json = compact_json(value);
    (json.contains("://") || json.contains('@')).then(|| {
        format!("at the top of the file, write \"alerts\": [ {} ]", example_receiver(key, value))
    })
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
