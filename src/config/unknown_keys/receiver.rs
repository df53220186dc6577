//! Shows what to write in place of a receiver that has the wrong shape.

use super::guesses::is_about_alerts;
use crate::base::json::{Kind, Value};
use crate::config::METHOD_KEYS;
use crate::model::http::compact_json;

/// The services that hand out tokens, from which the user has to build the URL.
const SERVICE_URLS: [(&str, &str); 3] = [
    ("telegram", "https://api.telegram.org/botTOKEN/sendMessage?chat_id=ID"),
    ("pushover", "https://api.pushover.net/1/messages.json?token=TOKEN&user=USER"),
    ("pagerduty", "https://events.pagerduty.com/v2/enqueue?routing_key=KEY"),
];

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
    if json.contains("://") || json.contains('@') {
        let receiver = example_receiver(key, value);
        return Some(format!("at the top of the file, write \"alerts\": [ {receiver} ]"));
    }
    (value.kind() == Kind::Array)
        .then(|| "list this target in the receiver's \"targets\" instead".to_string())
}

fn is_receiver(value: Value<'_>) -> bool {
    let mut methods = METHOD_KEYS.iter().filter_map(|key| value.get(key));
    value.get("name").is_some() && methods.any(|method| method.kind() != Kind::Object)
}

/// Returns a receiver for the service that `key` or its `written` value mentions.
fn example_receiver(key: &str, written: Value<'_>) -> String {
    let json = compact_json(written);
    if json.contains('@') && !json.contains("\"http") {
        return r#"{ "name": "mail", "smtp": "smtp://USER@mail.example.org:587", "password": "PASSWORD", "from": "me@example.org", "to": ["me@example.org"] }"#.to_string();
    }
    let mentions = |name: &str| key.contains(name) || json.contains(&format!("\"{name}\""));
    if let Some((_, url)) = SERVICE_URLS.iter().find(|(name, _)| mentions(name)) {
        return format!(r#"{{ "name": "phone", "webhook": "{url}" }}"#);
    }
    // A service that people host themselves needs a `body`, because its URL doesn't give it away.
    let named = ["ntfy", "slack", "discord"].into_iter().find(|name| mentions(name));
    let body = named.map_or_default(|name| format!(r#", "body": "{name}""#));
    format!(r#"{{ "name": "phone", "webhook": "https://example.org/YOUR-URL"{body} }}"#)
}
