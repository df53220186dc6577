//! Parses protocol messages from JSON. Every error names the message and the offending key.

use std::net::SocketAddr;

use super::{EpochRange, HostUptime, Message, Status};
use crate::base::crypto::base64_string;
use crate::base::json::{
    self, Field, Member, Members, Object, Value, at_most, has_key, object, read_member, string,
};
use crate::base::text::truncate;
use crate::model::heartbeat::KnownCheckIn;
use crate::model::key::decode_secret;
use crate::model::record::SEQ_MAX;
use crate::model::{FailureKind, TEXT_LEN_MAX, Wall};

/// Maximum number of bytes of an unknown message name to quote in an error.
const NAME_SHOWN_MAX: usize = 64;
/// Maximum number of check-ins in one keepalive, so that it fits in a line.
const CHECK_INS_MAX: usize = 100;

impl Message {
    /// Parses one line, and checks every value against its limit.
    pub fn parse(line: &[u8]) -> Result<Message, String> {
        let value = json::parse(line).map_err(|error| format!("not JSON: {error}"))?;
        let members = value.object().unwrap_or_default();
        let name: String = read_member(&members, "msg").map_err(|_| "not a message".to_string())?;
        let message =
            Message::read_tagged(&name, &members).map_err(|text| format!("{name}: {text}"))?;
        message.ok_or_else(|| format!("unknown message {:?}", truncate(&name, NAME_SHOWN_MAX)))
    }

    /// Returns the keepalives with which a manager sends the latest check-ins that it knows.
    pub fn check_in_lines(check_ins: &[KnownCheckIn], at: Wall) -> String {
        let line = |part: &[KnownCheckIn]| {
            json::document(|o| {
                o.str("msg", "beat").field("at", &at).field("check_ins", &part.to_vec());
            })
        };
        check_ins.chunks(CHECK_INS_MAX).map(line).collect()
    }

    /// Returns the check-ins in the line of a manager's keepalive.
    pub fn parse_check_ins(line: &[u8]) -> Result<Vec<KnownCheckIn>, String> {
        let value = json::parse(line).map_err(|error| format!("not JSON: {error}"))?;
        value.field_or_default("check_ins")
    }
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

/// The status in a keepalive, which is `None` for a manager's.
impl Members for Option<Box<Status>> {
    fn read_members(members: &[Member<'_>]) -> Result<Option<Box<Status>>, String> {
        if !has_key("epochs")(members) {
            return Ok(None);
        }
        let up =
            has_key("up_ms")(members).then(|| HostUptime::read_members(members)).transpose()?;
        Ok(Some(Box::new(Status { up, ..Status::read_members(members)? })))
    }

    fn write_members(&self, o: &mut Object<'_>) {
        let Some(status) = self else { return };
        status.write_members(o);
        if let Some(up) = &status.up {
            up.write_members(o);
        }
    }
}

/// An empty range is encoded with `first` equal to `last + 1`.
impl Field for EpochRange {
    fn read(value: &Value<'_>) -> Result<EpochRange, String> {
        let first = value.field("first")?;
        let last = at_most("last", value.field("last")?, SEQ_MAX)?;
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

/// The failure in a [`TargetNow`](super::TargetNow), which only counts unless its `ok` is true.
impl Members for Option<(FailureKind, String)> {
    fn read_members(members: &[Member<'_>]) -> Result<Self, String> {
        if read_member(members, "ok")? {
            return Ok(None);
        }
        let why = read_member(members, "why")?;
        Ok(Some((why, at_most("text", read_member(members, "text")?, TEXT_LEN_MAX as u64)?)))
    }

    fn write_members(&self, o: &mut Object<'_>) {
        if let Some((why, text)) = self {
            o.field("why", why).field("text", text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::link::protocol::PROBLEMS_MAX;
    use crate::model::Wall;
    use crate::model::record::US_MAX;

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
