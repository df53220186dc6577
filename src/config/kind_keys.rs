//! The configuration keys that select a target's kind of check. They are used both in the fleet
//! file and in an agent's configuration.

use super::TCP_KEYS;
use super::parse_context::ParseContext;
use super::schema::Keys;
use crate::base::json::quote;
use crate::base::units::HostPort;
use crate::model::{CheckKind, TargetAddress};

/// Parses or serializes the `address` key, which determines both the endpoint and the kind of
/// check.
pub fn address_key(keys: &mut Keys<'_, '_>, endpoint: &mut HostPort, kind: &mut CheckKind) {
    let mut address = TargetAddress { endpoint: endpoint.clone(), kind: kind.clone() };
    keys.text::<TargetAddress>("address", &mut address, "HOST:PORT in quotes");
    *endpoint = address.endpoint;
    *kind = address.kind;
}

/// Parses or serializes the `answer` key of a DNS check. Call this after handling the `address`
/// key, which determines `kind`.
pub fn answer_key(keys: &mut Keys<'_, '_>, kind: &mut CheckKind) {
    let mut check = match kind {
        CheckKind::Dns(check) if check.is_named => Some(check),
        _ => None,
    };
    let mut answer = check.as_mut().and_then(|check| check.answer.take());
    keys.describe("for a `dns://` address: a record that must be in the reply");
    keys.key::<String, _>(
        "answer",
        &mut answer,
        |cx| {
            let answer = cx.string("a DNS record in quotes", |text| match &check {
                Some(check) => check.validate_answer(text),
                None => Ok(text.to_string()),
            })?;
            if check.is_none() {
                cx.problem("this key requires an address such as \"dns://10.0.0.2/example.org\"");
            }
            Some(answer)
        },
        |text| quote(text),
    );
    if let Some(check) = check {
        check.answer = answer;
    }
}

/// Reports configuration keys that have no effect on this kind of target.
pub fn check_kind(kind: &CheckKind, object: &mut ParseContext<'_, '_>) {
    if kind.uses_tcp() {
        return;
    }
    let remedy = match kind {
        CheckKind::Dns(_) => "a DNS check has \"answer\" for the record that it expects",
        _ => "give the address that form, or do without what the key asks for",
    };
    let message = format!("this key only applies to a TCP address (HOST:PORT); {remedy}");
    object.refuse_keys(&TCP_KEYS, &message);
}
