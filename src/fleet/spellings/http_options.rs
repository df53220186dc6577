//! Reads the options of an HTTP check that stand beside its URL, `type` or `script`.
//!
//! They go through the preset's own table of keys, so they mean what they do inside `script`. Lists
//! from other tools use some of these keys for other things, and those combinations are refused.

use crate::base::json::{Kind, Value};
use crate::config::HTTP_KEYS;
use crate::config::http::{check_preset, login_keys, preset_keys};
use crate::config::parse_context::{is_set, scalar};
use crate::config::schema::{Entry, Keys, members_of};
use crate::config::script::{Exchange, FleetScript};
use crate::model::http::compact_json;
use crate::model::script::preset::Preset;

fn options() -> impl Iterator<Item = &'static str> {
    HTTP_KEYS.into_iter().chain(["user"])
}

/// Accepts the options of a target whose address was refused, because it may be meant as a URL.
pub(super) fn skip(keys: &mut Keys<'_, '_>) {
    for option in options() {
        keys.take(&[option]);
    }
    if let Some(target) = keys.context().filter(|it| !compact_json(it.value).contains("http")) {
        target.exclude_keys(&HTTP_KEYS);
    }
}

/// Gives `exchange`, which has what the URL or the type stands for, the options and `script` of an
/// HTTP check. In any other check, the options remain unknown keys.
pub(super) fn read(exchange: &mut Exchange, keys: &mut Keys<'_, '_>) {
    let script = keys.given("script");
    let Some(mut preset) = exchange.http_preset().cloned().or_else(|| named_preset(script?)) else {
        return;
    };
    refuse_repeated(&preset, script, keys);
    refuse_ambiguous(&preset, script, keys);
    preset_keys(keys, &mut preset);
    login_keys(keys, &mut preset);

    // Both objects are checked with all options, and each reports the keys that it has.
    if let Some((_, mut cx)) = keys.take(&["script"])
        && cx.value.kind() == Kind::Object
    {
        cx.read_into(&mut preset, Preset::keys);
    }
    if let Some(target) = keys.context() {
        check_preset(&preset, target);
    }
    exchange.script = Some(FleetScript::Preset(preset.into()));
}

/// Returns the HTTP preset that `script` names, without its options.
fn named_preset(script: Value<'_>) -> Option<Preset> {
    let name = scalar(script.get("preset").unwrap_or(script));
    ["http", "https"].into_iter().find(|known| *known == name).map(Preset::new)
}

/// Reports the options that the URL or `script` has too.
fn refuse_repeated(of_url: &Preset, script: Option<Value<'_>>, keys: &mut Keys<'_, '_>) {
    for option in options() {
        if keys.given(option).is_none() {
            continue;
        }
        if members_of(of_url).any(|(key, _)| key == option) {
            refuse(keys, option, &format!("the URL has a {option} too; remove one"));
        } else if script.and_then(|script| script.get(option)).is_some_and(is_set) {
            refuse(keys, option, "this key is also in \"script\"; remove one");
        }
    }
}

/// Reports the options with which the check could test less than its author thinks.
fn refuse_ambiguous(of_url: &Preset, script: Option<Value<'_>>, keys: &mut Keys<'_, '_>) {
    let in_script = |option| script?.get(option).filter(|value| value.kind() != Kind::Null);
    let given = |option| keys.given_or_empty(option).or_else(|| in_script(option));
    let has_password = given("password").is_some() || of_url.http.password.is_some();
    let method = given("method").map_or_default(scalar);
    let lacks_request_body =
        given("request_body").is_none() && matches!(&*method, "post" | "put" | "patch");

    if !has_password {
        refuse(keys, "user", "this key requires \"password\"");
    }
    if lacks_request_body {
        for option in ["body", "json"] {
            refuse(
                keys,
                option,
                r#"this tests the response; add "request_body": "", or move it there to send it"#,
            );
        }
    }
}

/// Reports `option` if the target has it, and keeps its value from being read.
fn refuse(keys: &mut Keys<'_, '_>, option: &'static str, message: &str) {
    if let Some((_, mut cx)) = keys.take(&[option]) {
        cx.problem(message);
    }
}
