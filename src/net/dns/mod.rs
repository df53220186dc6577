//! Encodes DNS queries and parses their replies (RFC 1035, section 4). Only [`transport`] and
//! [`multicast`] do I/O.

pub mod multicast;
mod records;
pub mod transport;

use std::fmt;

use crate::model::RecordType;
pub use records::Answers;
use records::{Reader, Record};

const HEADER_BYTES: usize = 12;
const LABEL_BYTES_MAX: usize = 63;
/// The maximum length of an encoded name, including its length bytes.
const NAME_BYTES_MAX: usize = 255;
/// The length of a question's type and class.
const TYPE_AND_CLASS_BYTES: usize = 4;
const CLASS_INTERNET: u16 = 1;
/// The bit of a record's class that multicast DNS uses as a flag (RFC 6762, section 10.2).
const CACHE_FLUSH: u16 = 0x8000;

const FLAG_REPLY: u16 = 0x8000;
const OPCODE_MASK: u16 = 0x7800;
const FLAG_TRUNCATED: u16 = 0x0200;
const FLAG_RECURSION_DESIRED: u16 = 0x0100;
const FLAG_RECURSION_AVAILABLE: u16 = 0x0080;
const RESPONSE_CODE_MASK: u16 = 0x000f;

/// The response code (RCODE) of a reply. It is displayed as its usual mnemonic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResponseCode(u16);

impl ResponseCode {
    pub const NOERROR: ResponseCode = ResponseCode(0);
    pub const SERVFAIL: ResponseCode = ResponseCode(2);
    pub const NXDOMAIN: ResponseCode = ResponseCode(3);
    pub const REFUSED: ResponseCode = ResponseCode(5);
}

impl fmt::Display for ResponseCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const NAMES: [&str; 6] =
            ["NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"];
        match NAMES.get(usize::from(self.0)) {
            Some(name) => f.write_str(name),
            None => write!(f, "response code {}", self.0),
        }
    }
}

/// An encoded query with one question.
#[derive(Debug)]
pub struct Query {
    bytes: Vec<u8>,
}

/// The header of a reply to a [`Query`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reply {
    pub code: ResponseCode,
    /// The number of records in the answer section.
    pub answer_count: u16,
    /// Whether the server left out records that did not fit into a datagram.
    pub is_truncated: bool,
    /// Whether the server is a resolver, which looks up names outside its own zones.
    pub offers_recursion: bool,
}

impl Query {
    /// Encodes a recursive query for `name`, which may end with a dot. `id` should be unpredictable.
    ///
    /// Returns `None` if a label is empty, or if a label or the whole name is too long.
    pub fn new(id: u16, name: &str, record_type: RecordType) -> Option<Query> {
        // The header ends with four counts: one question, and no answer, authority or additional
        // records.
        let mut bytes = [id, FLAG_RECURSION_DESIRED, 1, 0, 0, 0].map(u16::to_be_bytes).concat();

        // Encode each label of the name. The root name `.` has none.
        for label in name.trim_suffix('.').split('.').filter(|_| name != ".") {
            if label.is_empty() || label.len() > LABEL_BYTES_MAX {
                return None;
            }
            bytes.push(label.len() as u8);
            bytes.extend(label.as_bytes());
        }
        bytes.push(0);
        if bytes.len() - HEADER_BYTES > NAME_BYTES_MAX {
            return None;
        }

        bytes.extend(record_type.code().to_be_bytes());
        bytes.extend(CLASS_INTERNET.to_be_bytes());
        Some(Query { bytes })
    }

    /// Encodes a multicast DNS query for the IPv4 addresses of `name`. Such a query has no flags.
    fn multicast(id: u16, name: &str) -> Option<Query> {
        let mut query = Query::new(id, name, RecordType::A)?;
        query.bytes[2..4].fill(0);
        Some(query)
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Parses `message`, or returns `None` if it is malformed or not a reply to this query.
    pub fn parse_reply(&self, message: &[u8]) -> Option<Reply> {
        let (header, body) = message.split_at_checked(HEADER_BYTES)?;
        let flags = read_u16(header, 2);
        // The ID must match, and the flags must mark a reply to a standard query (opcode 0).
        if header[..2] != self.bytes[..2] || flags & (FLAG_REPLY | OPCODE_MASK) != FLAG_REPLY {
            return None;
        }

        let code = ResponseCode(flags & RESPONSE_CODE_MASK);
        let is_error = code != ResponseCode::NOERROR && code != ResponseCode::NXDOMAIN;
        let is_truncated = flags & FLAG_TRUNCATED != 0;
        let question_count = read_u16(header, 4);
        let matches_question = match question_count {
            // Allow the question section to be missing if the reply is an error or is truncated,
            // because some servers omit it in those cases.
            0 => is_error || is_truncated,
            1 => self.is_repeated_in(body),
            _ => false,
        };
        matches_question.then(|| Reply {
            code,
            answer_count: read_u16(header, 6),
            is_truncated,
            offers_recursion: flags & FLAG_RECURSION_AVAILABLE != 0,
        })
    }

    /// Returns the records in `message` that answer this query, or `None` if the answer section is
    /// malformed.
    pub fn parse_answers(&self, message: &[u8]) -> Option<Answers> {
        let reply = self.parse_reply(message)?;
        // The reply repeats the question after its header, so the answers start at an offset equal
        // to the query's length.
        let mut reader = Reader { message, offset: self.bytes.len() };
        self.select_answers(&reader.records(reply.answer_count, &[CLASS_INTERNET])?)
    }

    /// Like [`Query::parse_answers`], for the reply of a device. A simple responder may use the form
    /// of a multicast reply, which has no question, and a flag in each record's class.
    fn parse_multicast_answers(&self, message: &[u8]) -> Option<Answers> {
        let header = message.get(..HEADER_BYTES)?;
        let flags = read_u16(header, 2) & (FLAG_REPLY | OPCODE_MASK | RESPONSE_CODE_MASK);
        if header[..2] != self.bytes[..2] || flags != FLAG_REPLY {
            return None;
        }
        let mut reader = Reader { message, offset: HEADER_BYTES };
        for _ in 0..read_u16(header, 4) {
            reader.name()?;
            reader.bytes(TYPE_AND_CLASS_BYTES)?;
        }
        let classes = [CLASS_INTERNET, CLASS_INTERNET | CACHE_FLUSH];
        self.select_answers(&reader.records(read_u16(header, 6), &classes)?)
    }

    fn select_answers(&self, records: &[Record]) -> Option<Answers> {
        let mut question = Reader { message: &self.bytes, offset: HEADER_BYTES };
        let name = question.name()?;
        let record_type = RecordType::from_code(question.u16()?)?;
        Some(records::answers_for(&name, record_type, records))
    }

    /// Returns whether `body` begins with this query's question. Domain names are compared
    /// case-insensitively.
    fn is_repeated_in(&self, body: &[u8]) -> bool {
        let question = &self.bytes[HEADER_BYTES..];
        let Some(repeated) = body.get(..question.len()) else { return false };
        let name_len = question.len() - TYPE_AND_CLASS_BYTES;
        repeated[..name_len].eq_ignore_ascii_case(&question[..name_len])
            && repeated[name_len..] == question[name_len..]
    }
}

fn read_u16(bytes: &[u8], offset: usize) -> u16 {
    u16::from_be_bytes([bytes[offset], bytes[offset + 1]])
}

#[cfg(test)]
mod tests;
