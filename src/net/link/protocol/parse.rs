//! Parses protocol messages from JSON. Every error names the message and the offending key.

use std::net::SocketAddr;

use super::{
    EPOCHS_MAX, EpochRange, Hello, HostUptime, Message, NOW_TARGETS_MAX, Offer, Open, PROBLEMS_MAX,
    ProvenHello, SLOW_LIMITS_MAX, Status, TargetNow,
};
use crate::base::crypto::base64_string;
use crate::base::json::{self, Field, Value, at_most, object, string};
use crate::base::text::truncate;
use crate::model::TEXT_LEN_MAX;
use crate::model::key::decode_secret;
use crate::model::record::{SEQ_MAX, US_MAX};

/// Maximum number of bytes of an unknown message name to quote in an error.
const NAME_SHOWN_MAX: usize = 64;

impl Message {
    /// Parses one line, and checks every value against its limit.
    pub fn parse(line: &[u8]) -> Result<Message, String> {
        let value = json::parse(line).map_err(|error| format!("not JSON: {error}"))?;
        let name: String = value.field("msg").map_err(|_| "not a message".to_string())?;
        let message = read_message(&name, &value).map_err(|text| format!("{name}: {text}"))?;
        message.ok_or_else(|| format!("unknown message {:?}", truncate(&name, NAME_SHOWN_MAX)))
    }
}

/// Reads the message called `name`. Returns `None` if there is no such message.
fn read_message(name: &str, value: &Value<'_>) -> Result<Option<Message>, String> {
    Ok(Some(match name {
        "open" => Message::Open(Open::read(value)?),
        "hello" => Message::Hello(ProvenHello {
            hello: Hello::read(value)?,
            capabilities: value.field("capabilities")?,
            addr: value.field::<Option<String>>("addr")?.and_then(|text| text.parse().ok()),
            compact: value.field::<Option<bool>>("compact")?.unwrap_or(false),
            public: value.field("public")?,
            proof: value.field("proof")?,
        }),
        "beat" if value.get("slow_us").is_some() => Message::SlowLimits {
            at: value.field("at")?,
            us: bounded_field(value, "slow_us", SLOW_LIMITS_MAX as u64)?,
        },
        "beat" => match value.field("line_settings")? {
            Some(settings) => Message::LineSettings { at: value.field("at")?, settings },
            None => Message::Beat { at: value.field("at")?, status: read_status(value)? },
        },
        "resume" => Message::Resume(bounded_field(value, "epochs", EPOCHS_MAX as u64)?),
        "ack" => Message::Ack {
            epoch: value.field("epoch")?,
            seq: bounded_field(value, "seq", SEQ_MAX)?,
        },
        "epoch" => Message::Epoch(value.field("epoch")?),
        "now" => Message::Now {
            epoch: value.field("epoch")?,
            seq: bounded_field(value, "seq", SEQ_MAX)?,
            targets: bounded_field(value, "targets", NOW_TARGETS_MAX as u64)?,
        },
        "config" => Message::Config(Offer::read(value)?),
        "applied" => Message::Applied(value.field("revision")?),
        "rejected" => Message::Rejected {
            hash: value.field("hash")?,
            problems: bounded_field(value, "problems", PROBLEMS_MAX as u64)?,
            current: value.field("current")?,
        },
        "overrule" => Message::Overrule,
        "bye" => Message::Bye { text: value.field("text")? },
        _ => return Ok(None),
    }))
}

/// Encodes 32-byte values, such as public keys, in base64.
impl Field for [u8; 32] {
    fn read(value: &Value<'_>) -> Result<[u8; 32], String> {
        let bytes = decode_secret(&String::read(value)?);
        bytes.ok_or_else(|| "expected 32 bytes in base64".to_string())
    }

    fn write(&self, out: &mut String) {
        string(out, &base64_string(self));
    }
}

impl Field for SocketAddr {
    fn read(value: &Value<'_>) -> Result<SocketAddr, String> {
        String::read(value)?.parse().map_err(|_| "expected IP:PORT".to_string())
    }

    fn write(&self, out: &mut String) {
        string(out, &self.to_string());
    }
}

/// Reads the agent's status from a keepalive. Returns `None` for a manager's keepalive, which has
/// no status.
fn read_status(value: &Value<'_>) -> Result<Option<Status>, String> {
    if value.get("epochs").is_none() {
        return Ok(None);
    }
    let up = match value.get("up_ms") {
        Some(_) => Some(HostUptime::read(value)?),
        None => None,
    };
    Ok(Some(Status { up, ..Status::read(value)? }))
}

/// An empty range is encoded with `first` equal to `last + 1`.
impl Field for EpochRange {
    fn read(value: &Value<'_>) -> Result<EpochRange, String> {
        let first = value.field("first")?;
        let last = bounded_field(value, "last", SEQ_MAX)?;
        if first == 0 {
            return Err("first is 0, and records are numbered from 1".to_string());
        }
        let first = at_most("first", first, last + 1)?;
        Ok(EpochRange { epoch: value.field("epoch")?, first, last })
    }

    fn write(&self, out: &mut String) {
        object(out, |o| {
            o.field("epoch", &self.epoch).field("first", &self.first).field("last", &self.last);
        });
    }
}

impl Field for TargetNow {
    fn read(value: &Value<'_>) -> Result<TargetNow, String> {
        let ok = value.field("ok")?;
        Ok(TargetNow {
            target: value.field("target")?,
            address: value.field("address")?,
            ok,
            at: value.field("at")?,
            us: bounded_field(value, "us", US_MAX)?,
            since: value.field("since")?,
            failure: if ok {
                None
            } else {
                Some((value.field("why")?, bounded_field(value, "text", TEXT_LEN_MAX as u64)?))
            },
        })
    }

    fn write(&self, out: &mut String) {
        object(out, |o| {
            o.field("target", &self.target)
                .field("address", &self.address)
                .field("ok", &self.ok)
                .field("at", &self.at)
                .field("us", &self.us)
                .field("since", &self.since);
            if let Some((why, text)) = &self.failure {
                o.field("why", why).field("text", text);
            }
        });
    }
}

/// Reads a field, and fails if its size exceeds `max`. The size is the value of a number, or the
/// length of a string or list.
fn bounded_field<T: Field>(value: &Value<'_>, key: &str, max: u64) -> Result<T, String> {
    at_most(key, value.field(key)?, max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Wall;

    #[test]
    fn each_value_has_a_limit_and_the_error_names_it() {
        let list = |entry: &str, count: usize| format!("[{}]", vec![entry; count].join(","));
        let long = |len| format!("\"{}\"", "x".repeat(len));
        let revision = r#"{"owner":"0000000000000001","owner_name":"main","counter":1,"hash":"0000000000000001"}"#;
        let beat = r#"{"msg":"beat","at":1,"epochs":[{"epoch":"000000000000000e","first":1,"last":5}],"trouble":"","unresolved":2}"#;
        let epochs = r#"[{"epoch":"000000000000000e","first":1,"last":5}]"#;
        let now = r#"{"msg":"now","epoch":"000000000000000e","seq":1,"targets":[{"target":"web","address":"h:1","ok":false,"at":2,"us":3,"since":4,"why":"reset","text":""}]}"#;
        let resume = r#"{"msg":"resume","epochs":[]}"#;
        let ack = r#"{"msg":"ack","epoch":"000000000000000e","seq":1}"#;
        let slow = r#"{"msg":"beat","at":1,"slow_us":[]}"#;
        let rejected = r#"{"msg":"rejected","hash":"0000000000000001","problems":[]}"#;
        let config = format!(
            r#"{{"msg":"config","revision":{revision},"take_over":false,"more":false,"text":""}}"#
        );
        let range = r#"{"epoch":"000000000000000e","first":1,"last":5}"#;
        let cursor = r#"{"epoch":"000000000000000e","seq":5}"#;
        let (last, seqs) = (Wall::LAST.0, [SEQ_MAX, SEQ_MAX + 1].map(|seq| seq.to_string()));
        let times = [last, last + 1].map(|at| at.to_string());
        let texts = [TEXT_LEN_MAX, TEXT_LEN_MAX + 1].map(long);
        for (line, was, key, [most, more]) in [
            (beat, "1", "at", times.clone()),
            (beat, epochs, "epochs", [256, 257].map(|count| list(range, count))),
            (beat, "1", "first", ["6", "7"].map(String::from)),
            (beat, "1", "first", ["1", "0"].map(String::from)),
            (beat, "5", "last", seqs.clone()),
            (beat, "\"\"", "trouble", texts.clone()),
            (beat, "2", "unresolved", seqs.clone()),
            (now, "1", "seq", seqs.clone()),
            (now, "2", "at", times.clone()),
            (now, "3", "us", [US_MAX, US_MAX + 1].map(|us| us.to_string())),
            (now, "4", "since", times),
            (now, "\"\"", "text", texts),
            (resume, "[]", "epochs", [256, 257].map(|count| list(cursor, count))),
            (ack, "1", "seq", seqs.clone()),
            (slow, "[]", "slow_us", [1000, 1001].map(|count| list("7", count))),
            (
                rejected,
                "[]",
                "problems",
                [PROBLEMS_MAX, PROBLEMS_MAX + 1].map(|count| list("\"\"", count)),
            ),
            (&config, "1", "counter", seqs),
        ] {
            let parsed = |value: &str| {
                let field = format!("\"{key}\":{was}");
                assert!(line.contains(&field), "{line}: {field}");
                Message::parse(line.replacen(&field, &format!("\"{key}\":{value}"), 1).as_bytes())
            };
            assert!(parsed(&most).is_ok(), "{key}: {:?}", parsed(&most));
            let error = parsed(&more).unwrap_err();
            assert!(error.contains(key), "{key}: {error}");
        }
    }
}
