//! Shows what to write in place of a check that has the wrong shape.
//!
//! Correcting such an entry key by key takes several rounds, and removing a key may leave a weaker
//! check. These hints therefore show the whole result, with the user's values unless they may be secret.
//! A placeholder stands in for those. It is not valid JSON, so a file in which it is left doesn't load.

use std::fmt;

use crate::base::json::{Kind, Member, Value, quote};
use crate::base::secret::{HIDDEN, Written};
use crate::base::text::escape;
use crate::model::config::parse_context::{ParseContext, quoted};
use crate::model::config::schema::{redacted_members, spaced_object};
use crate::model::config::script::{Exchange, FleetScript, TlsMode};
use crate::model::config::unknown_keys::{Check, http_option, parse_with_advice};
use crate::model::config::{FleetTarget, synonyms};
use crate::model::http::compact_json;
use crate::model::script::preset::Preset;
use crate::model::{CheckKind, TargetAddress};

/// Maximum length of a value that a hint repeats.
const SHOWN_BYTES_MAX: usize = 200;
/// Maximum number of misplaced options that a hint considers.
const OPTIONS_MAX: usize = 32;

/// The keys `address`, `tls` and `script` of a check, for display.
pub(super) struct LongForm {
    address: String,
    has_tls: bool,
    /// The members of the preset, as JSON or as a placeholder in angle brackets.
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
        for (option, json) in &mut form.options {
            if json.contains(HIDDEN) {
                *json = format!("<the {option} that you wrote>");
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
        if self.options.iter().any(|(_, json)| json.starts_with('<')) {
            f.write_str(", and move your own values to the places in <…>")?;
        }
        Ok(())
    }
}

/// Returns the option of an HTTP check that a member of a target seems to mean. Its value tells
/// `"expect": 200` from a text, and rules out `"status": "active"`.
fn meant_option(key: &str, value: Value<'_>, parent: Option<Value<'_>>) -> Option<&'static str> {
    let option = http_option(key, parent)?;
    let text = value.str().unwrap_or_default().to_ascii_uppercase();
    let is_plausible = match option {
        "body" if value.u64().is_some() => return Some("status"),
        "status" => compact_json(value).contains(|char: char| char.is_ascii_digit()),
        "method" => {
            matches!(&*text, "GET" | "HEAD" | "POST" | "PUT" | "PATCH" | "DELETE" | "OPTIONS")
        }
        _ => !matches!(&*compact_json(value), "null" | "\"\""),
    };
    is_plausible.then_some(option)
}

/// Returns whether a target with this member asks for more than its address would check.
pub(crate) fn refines_check(key: &str, value: Value<'_>) -> bool {
    if matches!(key, "script" | "tls" | "ssl" | "cert" | "want") {
        return !matches!(&*compact_json(value), "null" | "false");
    }
    meant_option(key, value, None).is_some_and(|option| !matches!(option, "user" | "password"))
}

/// Shows the long form of `target` if its `object` has options of an HTTP check outside `script`.
pub(super) fn explain_misplaced_options(target: &FleetTarget, object: &mut ParseContext<'_, '_>) {
    if object.problems.is_empty() || object.problems.is_full() {
        return;
    }
    let check = Check::of(object.value);
    if matches!(check, Check::Dns | Check::Heartbeat) {
        return;
    }
    let options = misplaced_options(object.value);
    let is_web_page = match target.exchange.script {
        Some(_) => target.exchange.http_preset().is_some(),
        None if check == Check::Http || matches!(target.address.port, 80 | 443) => true,
        None => options.iter().any(|(option, _)| !matches!(*option, "user" | "password" | "body")),
    };
    let Some((_, last)) = options.last().filter(|_| is_web_page) else { return };

    let type_key = synonyms::PROTOCOL.into_iter().find(|key| object.value.get(key).is_some());
    object.problems.add(last.value.at, object.path, || {
        let mut form = LongForm::of_web_page(target);
        for (option, _) in &options {
            let sources = options.iter().filter(|(other, _)| other == option);
            let values: Vec<_> = sources.map(|(_, member)| shown_value(option, member)).collect();
            match &values[..] {
                [value] => form.set_option(option, value.clone()),
                _ => form.set_option(option, format!("<one value for {}>", values.join(" and "))),
            }
        }
        let removal = type_key.map(|key| format!("leave out \"{key}\", and ")).unwrap_or_default();
        format!("{removal}write the whole check as {form}")
    });
}

/// Returns the members of `target` that belong into `script`, each with its option.
fn misplaced_options<'v>(target: Value<'v>) -> Vec<(&'static str, Member<'v>)> {
    let mut options = Vec::new();
    target.each_member(|member| {
        if options.len() >= OPTIONS_MAX {
            return;
        }
        let Some(option) = meant_option(&member.key, member.value, Some(target)) else { return };
        let grouped = grouped_options(option, member.value);
        match option {
            _ if !grouped.is_empty() => options.extend(grouped),
            "body" if member.value.kind() == Kind::Object => options.push(("json", member)),
            "user" if member.value.str().is_some_and(|text| text.starts_with("Bearer ")) => {
                options.push(("headers", member))
            }
            "user" if is_whole_login(member.value) => {
                options.push(("user", Member { key: member.key.clone(), ..member }));
                options.push(("password", member));
            }
            _ => options.push((option, member)),
        }
    });
    options
}

/// Returns the options in an object such as `"expect": { "status": 200 }` or `"auth": { "user": "me" }`.
fn grouped_options<'v>(outer: &str, group: Value<'v>) -> Vec<(&'static str, Member<'v>)> {
    let mut options = Vec::new();
    group.each_member(|member| {
        let Some(option) = meant_option(&member.key, member.value, None) else { return };
        let is_login = matches!(option, "user" | "password" | "headers");
        let fits = outer == if is_login { "user" } else { "body" };
        if fits && options.len() < OPTIONS_MAX {
            options.push((option, member));
        }
    });
    options
}

/// Returns whether `value` seems to have both a user and a password.
fn is_whole_login(value: Value<'_>) -> bool {
    value.str().is_none_or(|text| text.contains(':'))
}

/// Returns the JSON of an option's value, or a placeholder if that may be secret, is long or is invalid.
fn shown_value(option: &str, member: &Member<'_>) -> String {
    let value = member.value;
    let source = format!("your {}", quoted(&member.key));
    let json = match (option, value.str()) {
        ("user" | "password", _) => return format!("<the {option} in {source}>"),
        ("headers", Some(_)) => {
            return format!(
                r#"<{source}, in an object like {{ "Authorization": "Bearer TOKEN" }}>"#
            );
        }
        ("request_body", None) => {
            return format!(r#"<{source} as text in quotes, with its Content-Type in "headers">"#);
        }
        ("body" | "body_absent", _) if member.key.to_lowercase().contains("regex") => {
            return format!("<plain text in place of {source}>");
        }
        ("method", Some(method)) => quote(&method.to_ascii_uppercase()),
        ("redirects", None) => {
            let is_off = value.bool() == Some(false) || value.u64() == Some(0);
            quote(if is_off { "none" } else { "any" })
        }
        ("path", Some(path)) => {
            quote(&format!("/{}", Written::Path(path.trim_start_matches('/')).shown()))
        }
        _ => compact_json(value),
    };
    if let Some(expected) = value_problem(option, &json) {
        return format!("<{source}: {expected}>");
    }
    let is_secret = matches!(option, "headers" | "request_body") || json.contains(HIDDEN);
    if is_secret || json.len() > SHOWN_BYTES_MAX { format!("<{source}>") } else { json }
}

/// Returns why `option` can't have the value `json`, without quoting that.
fn value_problem(option: &str, json: &str) -> Option<String> {
    let text = format!(r#"{{"preset": "http", "{option}": {json}}}"#);
    let problems =
        parse_with_advice(text.as_bytes(), |cx| cx.read_keys(&mut Preset::default())).err()?;
    problems.first()?.text.split(", found ").next().map(str::to_string)
}
