//! Parses the records in the answer section of a DNS reply.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::{LABEL_BYTES_MAX, NAME_BYTES_MAX};
use crate::model::RecordType;

/// The bits that mark a length byte as the start of a compression pointer.
const POINTER_MARK: u8 = 0xc0;
/// The maximum number of compression pointers to follow in one name. It equals the maximum number
/// of labels in a name.
const POINTERS_MAX: usize = 127;
/// Maximum length of a chain of aliases (CNAME records) that is followed.
const ALIASES_MAX: usize = 16;
const TTL_BYTES: usize = 4;

/// A DNS record that has class IN and a supported type.
pub(super) struct Record {
    owner: String,
    record_type: RecordType,
    /// The record's data in zone file format, with names in lower case and without final dots. The
    /// strings of a TXT record are concatenated.
    data: String,
}

/// What the answer section of a reply says about a question.
#[derive(Debug, Default)]
pub struct Answers {
    /// The data of the records that answer the question, in zone file format.
    pub records: Vec<String>,
    /// The name at the end of the chain of aliases, if the question's name is an alias.
    pub alias_for: Option<String>,
}

impl Answers {
    pub fn addresses(&self) -> Vec<IpAddr> {
        self.records.iter().filter_map(|data| data.parse().ok()).collect()
    }
}

/// Returns the records that answer a question for `name`, following any aliases. The result is
/// empty if the chain of aliases loops or is too long.
pub(super) fn answers_for(name: &str, record_type: RecordType, records: &[Record]) -> Answers {
    let mut owner = name;
    for _ in 0..=ALIASES_MAX {
        let mut answers = Vec::new();
        let mut alias = None;
        for record in records.iter().filter(|record| record.owner == owner) {
            if record.record_type == record_type {
                answers.push(record.data.clone());
            } else if record.record_type == RecordType::Cname {
                alias = Some(record.data.as_str());
            }
        }
        match alias {
            Some(alias) if answers.is_empty() => owner = alias,
            _ => {
                let alias_for = (owner != name).then(|| owner.to_string());
                return Answers { records: answers, alias_for };
            }
        }
    }
    Answers::default()
}

/// A position in a message. Each method returns `None` if the message is malformed.
pub(super) struct Reader<'a> {
    pub(super) message: &'a [u8],
    pub(super) offset: usize,
}

impl<'a> Reader<'a> {
    /// Reads `count` records, and skips those of unsupported types or outside `classes`.
    pub(super) fn records(&mut self, count: u16, classes: &[u16]) -> Option<Vec<Record>> {
        let mut records = Vec::new();
        for _ in 0..count {
            let owner = self.name()?;
            let record_type = RecordType::from_code(self.u16()?);
            let class = self.u16()?;
            self.bytes(TTL_BYTES)?;
            let len = usize::from(self.u16()?);
            let start = self.offset;
            self.bytes(len)?;

            if let Some(record_type) = record_type.filter(|_| classes.contains(&class)) {
                let mut reader = Reader { message: &self.message[..self.offset], offset: start };
                let data = reader.data(record_type)?;
                records.push(Record { owner, record_type, data });
            }
        }
        Some(records)
    }

    /// Reads a record's data (RDATA). The caller must truncate `self.message` at the end of the
    /// record. Returns `None` if the data is malformed or any bytes are left over.
    fn data(&mut self, record_type: RecordType) -> Option<String> {
        let data = match record_type {
            RecordType::A => Ipv4Addr::from(self.array::<4>()?).to_string(),
            RecordType::Aaaa => Ipv6Addr::from(self.array::<16>()?).to_string(),
            RecordType::Cname | RecordType::Ns => self.name()?,
            RecordType::Mx => format!("{} {}", self.u16()?, self.name()?),
            RecordType::Txt => self.text()?,
            RecordType::Soa => {
                let mut data = format!("{} {}", self.name()?, self.name()?);
                // Read the SOA record's serial number and four timers.
                for _ in 0..5 {
                    data.push_str(&format!(" {}", u32::from_be_bytes(self.array()?)));
                }
                data
            }
        };
        if self.offset == self.message.len() { Some(data) } else { None }
    }

    fn text(&mut self) -> Option<String> {
        let mut text = Vec::new();
        while self.offset < self.message.len() {
            let [len] = self.array()?;
            text.extend(self.bytes(len.into())?);
        }
        Some(String::from_utf8_lossy_owned(text))
    }

    /// Reads a name that may be compressed (RFC 1035, section 4.1.4). The root is `.`.
    pub(super) fn name(&mut self) -> Option<String> {
        let mut name = String::new();
        let mut encoded_len = 1;
        let mut pointers = 0;
        let mut cursor = Reader { message: self.message, offset: self.offset };
        loop {
            let [len] = cursor.array()?;
            let is_pointer = len & POINTER_MARK == POINTER_MARK;
            let content = cursor.bytes(if is_pointer { 1 } else { len.into() })?;
            // Stop advancing the reader after the first compression pointer. The pointer ends the
            // name in this record, so the next field starts right after it.
            if pointers == 0 {
                self.offset = cursor.offset;
            }

            if is_pointer {
                pointers += 1;
                cursor.offset = u16::from_be_bytes([len & !POINTER_MARK, content[0]]).into();
            } else if len == 0 {
                return Some(if name.is_empty() { ".".to_string() } else { name });
            } else {
                encoded_len += 1 + content.len();
                push_label(&mut name, content);
            }
            if content.len() > LABEL_BYTES_MAX
                || encoded_len > NAME_BYTES_MAX
                || pointers > POINTERS_MAX
            {
                return None;
            }
        }
    }

    pub(super) fn u16(&mut self) -> Option<u16> {
        self.array().map(u16::from_be_bytes)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.bytes(N)?.try_into().ok()
    }

    pub(super) fn bytes(&mut self, len: usize) -> Option<&'a [u8]> {
        let bytes = self.message.get(self.offset..self.offset + len)?;
        self.offset += len;
        Some(bytes)
    }
}

/// Appends a label in lower case. Bytes that are unprintable or ambiguous are written as `\DDD`.
fn push_label(name: &mut String, label: &[u8]) {
    if !name.is_empty() {
        name.push('.');
    }
    for byte in label {
        if byte.is_ascii_graphic() && !b".\\".contains(byte) {
            name.push(char::from(byte.to_ascii_lowercase()));
        } else {
            name.push_str(&format!("\\{byte:03}"));
        }
    }
}
