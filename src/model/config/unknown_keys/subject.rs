//! Tells what kind of entry an object is meant to be, and which keys that kind takes.

use super::join_distinct;
use crate::base::json::Value;
use crate::model::config::{HTTP_KEYS, TCP_KEYS, synonyms};

/// The kind of entry that has an unknown key.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Subject {
    Fleet,
    Defaults,
    Target(Check),
    Preset,
    Receiver,
    Window,
    Page,
    Other,
}

/// The check that a target asks for. Unlike a `CheckKind`, it is known even if the address is invalid.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Check {
    Tcp,
    Http,
    Ping,
    Dns,
    Heartbeat,
}

impl Check {
    pub(crate) fn of(target: Value<'_>) -> Check {
        if target.get("heartbeat").or(target.get("cron")).is_some() {
            return Check::Heartbeat;
        }
        let keys = synonyms::ADDRESS.into_iter().chain([synonyms::URL, "script"]);
        let mut values = keys.chain(synonyms::PROTOCOL).filter_map(|key| target.get(key));
        values
            .find_map(|value| Check::named_by(&value.get("preset").unwrap_or(value).str()?))
            .unwrap_or(Check::Tcp)
    }

    /// Returns the check that an address, a type or a preset stands for.
    fn named_by(text: &str) -> Option<Check> {
        let (scheme, rest) = text.split_once(':').unwrap_or((text, ""));
        match &*scheme.to_ascii_lowercase() {
            // This is a host and a port.
            _ if rest.parse::<u16>().is_ok() => None,
            "http" | "https" => Some(Check::Http),
            "ping" | "icmp" => Some(Check::Ping),
            "dns" => Some(Check::Dns),
            "heartbeat" | "cron" | "push" => Some(Check::Heartbeat),
            _ => None,
        }
    }

    fn describe_keys(self, names: &[&str]) -> String {
        let keys = join_distinct(canonical(names).filter(|key| self.uses(key)));
        match self {
            Check::Tcp => format!("a TCP check takes {keys}"),
            Check::Ping => format!("a ping takes {keys}"),
            Check::Dns => format!("a DNS check takes {keys}"),
            Check::Http => {
                let options = HTTP_KEYS.join(", ");
                format!("an HTTP check takes {keys}; its \"script\" takes preset, user, {options}")
            }
            Check::Heartbeat if names.contains(&"grace") => format!("a heartbeat takes {keys}"),
            // The entry wasn't read as a heartbeat, so `names` are those of another check.
            Check::Heartbeat => {
                "a heartbeat takes grace, and none of the keys about probes".to_string()
            }
        }
    }

    /// Returns false for the keys that every probed target declares, but only other checks use.
    fn uses(self, key: &str) -> bool {
        if TCP_KEYS.contains(&key) || key == "cert_days" {
            return matches!(self, Check::Tcp | Check::Http);
        }
        key != "answer" || self == Check::Dns
    }
}

impl Subject {
    /// Recognizes `object` by one of the `names` of its possible keys that no other entry has.
    pub(super) fn of(object: Value<'_>, names: &[&str]) -> Subject {
        if names.contains(&"paused") {
            return Subject::Target(Check::of(object));
        }
        let marks = [
            ("hosts", Subject::Fleet),
            ("down_when", Subject::Defaults),
            ("preset", Subject::Preset),
            ("webhook", Subject::Receiver),
            ("weekly", Subject::Window),
            ("hide", Subject::Page),
        ];
        let found = marks.into_iter().find(|(key, _)| names.contains(key));
        found.map_or(Subject::Other, |(_, subject)| subject)
    }

    /// Lists the keys among `names` that this kind of entry can use.
    pub(super) fn describe_keys(self, names: &[&str]) -> String {
        let noun = match self {
            Subject::Target(check) => return check.describe_keys(names),
            Subject::Fleet => "the file",
            Subject::Defaults => "\"defaults\"",
            Subject::Preset => "a preset",
            Subject::Receiver => "a receiver",
            Subject::Window => "a window",
            Subject::Page => "\"page\"",
            Subject::Other => "this object",
        };
        format!("{noun} takes {}", join_distinct(canonical(names)))
    }
}

/// Returns `names` without those that are other spellings of one of them.
fn canonical<'n>(names: &[&'n str]) -> impl Iterator<Item = &'n str> {
    names.iter().copied().filter(|name| {
        let key = synonyms::canonical_key(name);
        key == *name || !names.contains(&key)
    })
}
