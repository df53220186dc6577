//! The settings of a DNS check: the question to ask, and the answer to expect.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};

use crate::base::keyword::words;
use crate::base::text::is_alphanumeric_or;
use crate::base::units::host_to_ascii;

/// The maximum length of a domain name in text form, without the final dot (RFC 1035, 2.3.4).
const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;
/// The maximum length of an expected answer. A DKIM record with a 4096-bit key has about 800 bytes.
const ANSWER_BYTES_MAX: usize = 2048;

words! {
    /// A type of DNS record that a query can ask for.
    pub enum RecordType {
        A = "A",
        Aaaa = "AAAA",
        Cname = "CNAME",
        Mx = "MX",
        Ns = "NS",
        Txt = "TXT",
        Soa = "SOA",
    }
}

impl RecordType {
    /// Returns the number that identifies the type in DNS messages.
    pub fn code(self) -> u16 {
        match self {
            RecordType::A => 1,
            RecordType::Ns => 2,
            RecordType::Cname => 5,
            RecordType::Soa => 6,
            RecordType::Mx => 15,
            RecordType::Txt => 16,
            RecordType::Aaaa => 28,
        }
    }

    pub fn from_code(code: u16) -> Option<RecordType> {
        RecordType::ALL.into_iter().find(|record_type| record_type.code() == code)
    }
}

/// A question for a name server. It is displayed as the path and query of a DNS URI.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DnsCheck {
    /// The name in ASCII form without a final dot, or `.` for the root.
    pub name: String,
    pub record_type: RecordType,
    /// A record that must be in the reply, as the user wrote it.
    pub answer: Option<String>,
    /// Whether the user chose the name. If not, any reply but SERVFAIL shows that the server works.
    pub is_named: bool,
}

impl DnsCheck {
    /// Returns the check of an address without a name. It asks for the root's name servers, which a
    /// resolver knows and an authoritative server refuses.
    pub(super) fn unnamed() -> DnsCheck {
        DnsCheck { name: ".".into(), record_type: RecordType::Ns, answer: None, is_named: false }
    }

    /// Parses `NAME[?type=TYPE]`. As in RFC 4501, the type may be a number, and a `class=IN`
    /// parameter is accepted.
    pub(super) fn parse_question(text: &str) -> Result<DnsCheck, String> {
        let (name, parameters) = text.split_once('?').unwrap_or((text, ""));
        let name = normalize_name(name).ok_or("expected a domain name after dns://SERVER/")?;

        let mut record_type = None;
        for parameter in parameters.to_ascii_uppercase().split_terminator([';', '&']) {
            match parameter.split_once('=') {
                Some(("TYPE", _)) if record_type.is_some() => {
                    return Err("expected one type, not several".to_string());
                }
                Some(("TYPE", word)) => record_type = Some(parse_type(word)?),
                Some(("CLASS", "IN" | "1")) => {}
                _ => return Err("expected only a type after the name, as in ?type=AAAA".into()),
            }
        }
        let record_type = record_type.unwrap_or(RecordType::A);
        Ok(DnsCheck { name, record_type, answer: None, is_named: true })
    }

    /// Checks that `text` is a valid expected answer for this check's record type.
    pub fn validate_answer(&self, text: &str) -> Result<String, String> {
        if self.normalize_answer(text).is_some() {
            return Ok(text.to_string());
        }
        let expected = match self.record_type {
            RecordType::A => "an IPv4 address, or another ?type= in \"address\"",
            RecordType::Aaaa => "an IPv6 address",
            RecordType::Cname | RecordType::Ns => "a domain name",
            RecordType::Mx => "a mail server such as \"mx.example.org\" or \"10 mx.example.org\"",
            RecordType::Soa => "the zone's primary name server, or all seven fields of the record",
            RecordType::Txt => return Err(format!("expected 1 to {ANSWER_BYTES_MAX} bytes")),
        };
        Err(format!("expected {expected}"))
    }

    /// Returns whether `record` is the expected answer. If none is configured, every record is
    /// accepted.
    ///
    /// `record` is the record's data as in a zone file, with names in lower case and without final
    /// dots.
    pub fn accepts(&self, record: &str) -> bool {
        let Some(answer) = &self.answer else {
            return true;
        };
        let Some(expected) = self.normalize_answer(answer) else {
            return false;
        };
        // For MX and SOA records, the expected answer may be just the server's name.
        let server = match self.record_type {
            RecordType::Mx => record.split(' ').nth(1),
            RecordType::Soa => record.split(' ').next(),
            _ => None,
        };
        record == expected || server == Some(&expected)
    }

    /// Normalizes an expected answer so that it can be compared with received records. Returns
    /// `None` if it is not a valid value for this record type.
    fn normalize_answer(&self, text: &str) -> Option<String> {
        if text.is_empty() || text.len() > ANSWER_BYTES_MAX {
            return None;
        }
        let fields: Vec<&str> = text.split_whitespace().collect();
        match (self.record_type, &fields[..]) {
            (RecordType::Txt, _) => Some(text.to_string()),
            (RecordType::A, [ip]) => Some(ip.parse::<Ipv4Addr>().ok()?.to_string()),
            (RecordType::Aaaa, [ip]) => Some(ip.parse::<Ipv6Addr>().ok()?.to_string()),
            (_, [name]) if name.parse::<Ipv4Addr>().is_err() => normalize_name(name),
            (RecordType::Mx, [preference, name]) => {
                Some(format!("{} {}", preference.parse::<u16>().ok()?, normalize_name(name)?))
            }
            (RecordType::Soa, [primary, mailbox, numbers @ ..]) if numbers.len() == 5 => {
                let mut record =
                    format!("{} {}", normalize_name(primary)?, normalize_name(mailbox)?);
                for number in numbers {
                    record.push_str(&format!(" {}", number.parse::<u32>().ok()?));
                }
                Some(record)
            }
            _ => None,
        }
    }
}

fn parse_type(word: &str) -> Result<RecordType, String> {
    let by_code = word.parse().ok().and_then(RecordType::from_code);
    by_code.map_or_else(|| word.parse(), Ok).map_err(|expected| format!("{expected} as the type"))
}

/// Returns a domain name in lower-case ASCII without its final dot, or `None` if it is invalid.
fn normalize_name(text: &str) -> Option<String> {
    if text == "." {
        return Some(text.to_string());
    }
    let name = host_to_ascii(text.trim_suffix('.')).to_ascii_lowercase();
    (name.len() <= NAME_BYTES_MAX && name.split('.').all(is_label)).then_some(name)
}

fn is_label(label: &str) -> bool {
    (1..=LABEL_BYTES_MAX).contains(&label.len()) && is_alphanumeric_or(label, b"-_*")
}

impl fmt::Display for DnsCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.record_type {
            RecordType::A => f.write_str(&self.name),
            record_type => write!(f, "{}?type={record_type}", self.name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(record_type: &str, answer: &str) -> DnsCheck {
        let check = DnsCheck::parse_question(&format!("a?type={record_type}")).unwrap();
        DnsCheck { answer: Some(answer.to_string()), ..check }
    }

    #[test]
    fn an_answer_is_compared_by_value() {
        const SOA: &str = "ns.example.org admin.example.org 7 1 2 3 4";
        for (record_type, answer, record, is_accepted) in [
            ("A", "192.0.2.7", "192.0.2.7", true),
            ("A", "192.0.2.7", "192.0.2.70", false),
            ("AAAA", "2001:DB8:0::7", "2001:db8::7", true),
            ("CNAME", "Web.Example.org.", "web.example.org", true),
            ("NS", "example.org", "ns.example.org", false),
            ("MX", "mx.example.org", "10 mx.example.org", true),
            ("MX", "10  mx.example.org.", "10 mx.example.org", true),
            ("MX", "20 mx.example.org", "10 mx.example.org", false),
            ("MX", "0 .", "0 .", true),
            ("TXT", "v=spf1 -all", "v=spf1 -all", true),
            ("TXT", "v=spf1", "v=spf1 -all", false),
            ("TXT", "Key", "key", false),
            ("SOA", "ns.example.org.", SOA, true),
            ("SOA", "admin.example.org", SOA, false),
            ("SOA", "ns.example.org. admin.example.org. 7 1 2 3 4", SOA, true),
            ("SOA", "ns.example.org. admin.example.org. 8 1 2 3 4", SOA, false),
        ] {
            assert_eq!(check(record_type, answer).accepts(record), is_accepted, "{answer}");
        }
    }

    #[test]
    fn an_answer_that_no_record_can_match_is_refused() {
        for (record_type, answer) in [
            ("A", "2001:db8::7"),
            ("A", "example.org"),
            ("AAAA", "192.0.2.7"),
            ("CNAME", "192.0.2.7"),
            ("MX", "first mx.example.org"),
            ("SOA", "ns.example.org 7"),
            ("TXT", ""),
        ] {
            assert!(check(record_type, answer).validate_answer(answer).is_err(), "{answer}");
        }
    }
}
