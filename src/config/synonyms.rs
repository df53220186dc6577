//! The keys that a file may have in place of the canonical ones.

use crate::base::json::{Kind, Value};

// The canonical key comes first in each of these lists.
pub const TARGETS: [&str; 4] = ["targets", "servers", "services", "hosts"];
pub const ADDRESS: [&str; 3] = ["address", "host", "ip"];
pub(super) const COMMENT: [&str; 2] = ["comment", "description"];
pub const PAUSED: [&str; 2] = ["paused", "enabled"];

// These have no canonical key of their own, because they are parts of the address.
pub const PORT: &str = "port";
pub const PROTOCOL: [&str; 2] = ["type", "protocol"];

/// A spelling of `address` in a target, but a key of its own in `page`.
pub const URL: &str = "url";

/// The keys of `defaults` that may be at the top level instead.
pub const TOP_LEVEL_DEFAULTS: [&str; 3] = ["interval", "timeout", "retries"];

/// Returns the canonical key whose value `key` gives, in whole or in part.
pub fn canonical_key(key: &str) -> &str {
    if key == PORT || PROTOCOL.contains(&key) || key == URL {
        return ADDRESS[0];
    }
    let lists: [&[&str]; 4] = [&TARGETS, &ADDRESS, &COMMENT, &PAUSED];
    lists.into_iter().find(|list| list.contains(&key)).map_or(key, |list| list[0])
}

/// Returns the value that `parent` has for the canonical `key`, however that is spelt.
pub fn find_written<'v>(parent: Value<'v>, key: &str) -> Option<Value<'v>> {
    if key == TARGETS[0] && parent.kind() == Kind::Array {
        return Some(parent);
    }
    let mut found = None;
    parent.each_member(|member| {
        if member.key == key || (found.is_none() && canonical_key(&member.key) == key) {
            found = Some(member.value);
        }
    });
    found
}
