//! Shows what to write in place of a check or a receiver that has the wrong shape.
//!
//! Correcting such an entry key by key takes several rounds, and removing a key may leave a weaker
//! check. These hints therefore show the whole result, with the user's values unless they may be secret.

use std::fmt;

use crate::base::json::{Kind, Value, quote};
use crate::base::secret::{HIDDEN, Written};
use crate::base::text::escape;
use crate::base::units::HttpUrl;
use crate::model::alert::PayloadFormat;
use crate::model::config::fleet::receivers::METHOD_KEYS;
use crate::model::config::parse_context::ParseContext;
use crate::model::config::schema::{redacted_members, spaced_object};
use crate::model::config::script::{Exchange, FleetScript, TlsMode};
use crate::model::config::unknown_keys::{http_option, is_about_alerts};
use crate::model::config::{FleetTarget, synonyms};
use crate::model::http::compact_json;
use crate::model::{CheckKind, TargetAddress};

/// Maximum length of a value that a hint repeats.
const SHOWN_BYTES_MAX: usize = 200;

/// The keys `address`, `tls` and `script` of a check, for display.
pub(super) struct LongForm {
    address: String,
    has_tls: bool,
    /// The members of the preset, as JSON.
    options: Vec<(&'static str, String)>,
}

impl LongForm {
    pub(super) fn new(address: &TargetAddress, exchange: &Exchange) -> LongForm {
        let has_tls = exchange.tls == Some(TlsMode::Implicit);
        let mut form = LongForm { address: address.to_string(), has_tls, options: Vec::new() };
        if let Some(FleetScript::Preset(preset)) = &exchange.script {
            form.options = redacted_members(&**preset);
            if let Some(path) = &preset.path {
                form.set_option("path", quote(&Written::Path(path).shown()));
            }
        }
        form
    }

    /// Returns the form of an HTTP check of `target`, which may lack a port or a valid address.
    fn of_web_page(target: &FleetTarget) -> LongForm {
        let mut form = LongForm::new(&target.full_address(), &target.exchange);
        if target.kind == CheckKind::Ping || target.address == Default::default() {
            form.address = "HOST:PORT".to_string();
        }
        if form.options.is_empty() {
            let is_secure = form.has_tls || matches!(target.address.port, 443 | 8443);
            form.set_option("preset", quote(if is_secure { "https" } else { "http" }));
        }
        form
    }

    fn set_option(&mut self, option: &'static str, json: String) {
        self.options.retain(|(other, _)| *other != option);
        self.options.push((option, json));
    }
}

impl fmt::Display for LongForm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"address\": \"{}\"", self.address)?;
        if self.has_tls {
            f.write_str(", \"tls\": true")?;
        }
        if !self.options.is_empty() {
            write!(f, ", \"script\": {}", escape(&spaced_object(self.options.clone())))?;
        }
        Ok(())
    }
}

/// Returns the option of an HTTP check that a member of a target seems to mean. Its value tells
/// `"expect": 200` from a text, and rules out `"status": "active"`.
fn meant_option(key: &str, value: Value<'_>) -> Option<&'static str> {
    let option = http_option(key)?;
    let text = value.str().unwrap_or_default().to_ascii_uppercase();
    let is_plausible = match option {
        "body" if value.u64().is_some() => return Some("status"),
        "status" => compact_json(value).contains(|char: char| char.is_ascii_digit()),
        "method" => matches!(&*text, "GET" | "HEAD" | "POST" | "PUT" | "OPTIONS"),
        _ => !matches!(&*compact_json(value), "null" | "\"\""),
    };
    is_plausible.then_some(option)
}

/// Returns whether a target with this member asks for more than its address would check.
pub(crate) fn refines_check(key: &str, value: Value<'_>) -> bool {
    if matches!(key, "script" | "tls" | "ssl" | "cert" | "want") {
        return !matches!(&*compact_json(value), "null" | "false");
    }
    meant_option(key, value).is_some_and(|option| !matches!(option, "user" | "password"))
}

/// Shows the long form of `target` if its `object` has options of an HTTP check outside `script`.
pub(super) fn explain_misplaced_options(target: &FleetTarget, object: &mut ParseContext<'_, '_>) {
    if object.problems.is_empty() || !(target.kind.uses_tcp() || target.kind == CheckKind::Ping) {
        return;
    }
    let mut options = Vec::new();
    object.value.each_member(|member| match meant_option(&member.key, member.value) {
        // An object such as `"expect": { "status": 200 }` groups several options.
        Some("body") if member.value.kind() == Kind::Object => member.value.each_member(|inner| {
            options.extend(meant_option(&inner.key, inner.value).zip(Some(inner.value)));
        }),
        option => options.extend(option.zip(Some(member.value))),
    });
    let is_web_page = match target.exchange.script {
        Some(_) => target.exchange.http_preset().is_some(),
        None if matches!(target.address.port, 80 | 443) => true,
        None => options.iter().any(|(option, _)| !matches!(*option, "user" | "password" | "body")),
    };
    let Some((_, last)) = options.last().filter(|_| is_web_page) else { return };

    let type_key = synonyms::PROTOCOL.into_iter().find(|key| object.value.get(key).is_some());
    object.problems.add(last.at, object.path, || {
        let mut form = LongForm::of_web_page(target);
        for (option, value) in &options {
            form.set_option(option, shown_value(option, *value));
        }
        let removal = type_key.map(|key| format!("leave out \"{key}\", and ")).unwrap_or_default();
        format!("{removal}write the whole check as {form}")
    });
}

/// Returns the JSON of an option's value, or a placeholder if that may be secret or is long.
fn shown_value(option: &str, value: Value<'_>) -> String {
    let json = match (option, value.str()) {
        ("headers" | "request_body" | "user" | "password", _) => return HIDDEN.to_string(),
        ("redirects", None) => quote(if value.bool() == Some(false) { "none" } else { "any" }),
        ("path", Some(path)) => {
            quote(&format!("/{}", Written::Path(path.trim_start_matches('/')).shown()))
        }
        _ => compact_json(value),
    };
    if json.len() > SHOWN_BYTES_MAX { "…".to_string() } else { json }
}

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
            first = Some(member.value);
        }
    });
    if let Some(value) = first {
        object.problems.add(value.at, object.path, || {
            format!("{advice}: \"alerts\": [ {} ]", example_receiver(value))
        });
    }
}

fn is_receiver(value: Value<'_>) -> bool {
    let mut methods = METHOD_KEYS.iter().filter_map(|key| value.get(key));
    value.get("name").is_some() && methods.any(|method| method.kind() != Kind::Object)
}

/// Returns a receiver for the service that `written` mentions.
fn example_receiver(written: Value<'_>) -> String {
    let json = compact_json(written);
    let url = json.split('"').find_map(|text| text.parse::<HttpUrl>().ok());
    if url.is_none() && json.contains('@') && !json.contains("\"http") {
        return r#"{ "name": "mail", "smtp": "smtps://USER@mail.example.org", "password": "PASSWORD", "from": "me@example.org", "to": ["me@example.org"] }"#.to_string();
    }
    // Without a known service, a `body` in the example could be the wrong one.
    match url.and_then(|url| Some((PayloadFormat::of_service(&url)?, url.address.host))) {
        Some((body, host)) => format!(
            r#"{{ "name": "{body}", "webhook": "https://{host}/YOUR-PATH", "body": "{body}" }}"#
        ),
        None => r#"{ "name": "phone", "webhook": "https://example.org/YOUR-URL" }"#.to_string(),
    }
}
