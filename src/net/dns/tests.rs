//! Tests the encoding of queries and the matching of replies.

use super::*;

const QUERY: &[u8] = b"\x12\x34\x01\x00\0\x01\0\0\0\0\0\0\x03www\x07example\x03org\0\0\x01\0\x01";
const REPLY: &[u8] = b"\x12\x34\x81\x80\0\x01\0\x01\0\0\0\0\x03WWW\x07example\x03org\0\0\x01\0\x01\
    \xc0\x0c\0\x01\0\x01\0\0\0\x05\0\x04\xc0\0\x02\x07";

fn query() -> Query {
    Query::new(0x1234, "www.example.org", RecordType::A).unwrap()
}

#[test]
fn a_query_is_encoded_with_or_without_a_final_dot() {
    assert_eq!(query().as_bytes(), QUERY);
    assert_eq!(Query::new(0x1234, "www.example.org.", RecordType::A).unwrap().as_bytes(), QUERY);
}

#[test]
fn names_beyond_the_limits_are_not_encoded() {
    let label = "x".repeat(63);
    for (name, is_valid) in [
        (label.clone(), true),
        (format!("{label}x"), false),
        (format!("{label}.{label}.{label}.{}", &label[..61]), true),
        (format!("{label}.{label}.{label}.{}", &label[..62]), false),
        ("a..b".to_string(), false),
        (String::new(), false),
    ] {
        assert_eq!(Query::new(1, &name, RecordType::A).is_some(), is_valid, "{name}");
    }
}

#[test]
fn a_reply_must_match_the_query() {
    let expected = Reply {
        code: ResponseCode::NOERROR,
        answer_count: 1,
        is_truncated: false,
        offers_recursion: true,
    };
    assert_eq!(query().parse_reply(REPLY), Some(expected));
    for (field, offset, byte) in [
        ("id", 1, 0x35),
        ("reply flag", 2, 0x01),
        ("opcode", 2, 0x89),
        ("no question", 5, 0),
        ("two questions", 5, 2),
        ("name", 13, b'x'),
        ("type", 30, 28),
        ("class", 32, 3),
    ] {
        let mut reply = REPLY.to_vec();
        reply[offset] = byte;
        assert_eq!(query().parse_reply(&reply), None, "{field}");
    }
    for len in 0..QUERY.len() {
        assert_eq!(query().parse_reply(&REPLY[..len]), None, "{len} bytes");
    }
}

#[test]
fn a_refusal_may_omit_the_question() {
    let reply = query().parse_reply(b"\x12\x34\x81\x05\0\0\0\0\0\0\0\0").unwrap();
    assert_eq!(reply.code.to_string(), "REFUSED");
}

/// A pointer to the name in the question.
const ASKED: &[u8] = b"\xc0\x0c";
/// The name `web.example.org`, whose last two labels are a pointer into the question.
const ALIAS: &[u8] = b"\x03WEB\xc0\x10";

fn record(owner: &[u8], code: u16, data: &[u8]) -> Vec<u8> {
    let len = (data.len() as u16).to_be_bytes();
    [owner, &code.to_be_bytes(), b"\0\x01\0\0\0\x05", &len, data].concat()
}

fn reply_with(query: &Query, records: &[Vec<u8>]) -> Vec<u8> {
    let mut message = [query.as_bytes(), &records.concat()].concat();
    message[2] |= 0x80;
    message[7] = records.len() as u8;
    message
}

fn answers(record_type: RecordType, records: &[Vec<u8>]) -> Option<Vec<String>> {
    let query = Query::new(1, "www.example.org", record_type).unwrap();
    Some(query.parse_answers(&reply_with(&query, records))?.records)
}

fn samples() -> Vec<(RecordType, Vec<u8>, &'static str)> {
    let ipv6: std::net::Ipv6Addr = "2001:db8::7".parse().unwrap();
    let numbers = [7u32, 1, 2, 3, 4].map(u32::to_be_bytes).concat();
    vec![
        (RecordType::A, vec![192, 0, 2, 7], "192.0.2.7"),
        (RecordType::Aaaa, ipv6.octets().to_vec(), "2001:db8::7"),
        (RecordType::Cname, ALIAS.to_vec(), "web.example.org"),
        (RecordType::Ns, b"\x03a.\x1b\0".to_vec(), "a\\046\\027"),
        (RecordType::Mx, [b"\0\x0a", ALIAS].concat(), "10 web.example.org"),
        (RecordType::Mx, vec![0, 0, 0], "0 ."),
        (RecordType::Txt, b"\x03v=s\0\x03pf1".to_vec(), "v=spf1"),
        (
            RecordType::Soa,
            [ALIAS, ASKED, &numbers].concat(),
            "web.example.org www.example.org 7 1 2 3 4",
        ),
    ]
}

#[test]
fn records_of_every_type_are_parsed() {
    for (record_type, data, expected) in samples() {
        let found = answers(record_type, &[record(ASKED, record_type.code(), &data)]);
        assert_eq!(found.unwrap(), [expected]);
    }
}

#[test]
fn only_records_for_the_name_or_its_aliases_are_answers() {
    let alias = record(ASKED, 5, ALIAS);
    let address = record(ALIAS, 1, &[192, 0, 2, 7]);
    let signature = record(ALIAS, 46, b"opaque");
    let back = record(ALIAS, 5, ASKED);
    for (records, count) in [
        (vec![alias.clone(), signature, address.clone()], 1),
        (vec![address.clone(), alias.clone()], 1),
        (vec![address], 0),
        (vec![alias.clone()], 0),
        (vec![alias, back], 0),
    ] {
        assert_eq!(answers(RecordType::A, &records).unwrap().len(), count, "{records:?}");
    }
}

#[test]
fn malformed_records_and_compression_loops_are_rejected() {
    // The first record starts at offset 0x21.
    let long_label = [&[64][..], &[b'x'; 64], &[0]].concat();
    for (problem, bytes) in [
        ("pointer to itself", record(b"\xc0\x21", 1, &[1; 4])),
        ("loop through a label", record(b"\x01a\xc0\x21", 1, &[1; 4])),
        ("loop through the data", record(b"\xc0\x2d", 5, b"\xc0\x21")),
        ("pointer beyond the end", record(b"\xff\xff", 1, &[1; 4])),
        ("long label", record(&long_label, 1, &[1; 4])),
        ("short address", record(ASKED, 1, &[1; 3])),
        ("long address", record(ASKED, 1, &[1; 5])),
        ("short text", record(ASKED, 16, b"\x05abc")),
        ("missing record", Vec::new()),
    ] {
        assert_eq!(answers(RecordType::A, &[bytes]), None, "{problem}");
    }
}

#[test]
fn parsing_a_reply_never_panics() {
    let mut golden = vec![reply_with(&query(), &[record(b"\x01a\xc0\x21", 5, b"\xc0\x2f")])];
    for (record_type, data, _) in samples() {
        let records = [record(ASKED, 5, ALIAS), record(ALIAS, record_type.code(), &data)];
        golden.push(reply_with(&query(), &records));
    }
    crate::sim::fuzz::fuzz("DNS replies", &golden, |input| {
        query().parse_answers(input);
        // Most mutations of the start would be rejected before the records are read.
        let records = input.get(QUERY.len()..).unwrap_or_default();
        query().parse_answers(&reply_with(&query(), &[records.to_vec(), Vec::new()]));
    });
}

#[test]
fn a_multicast_reply_must_have_the_id_and_the_name_of_the_query() {
    let query = Query::multicast(0x1234, "www.example.org").unwrap();
    assert_eq!(query.as_bytes()[2..4], [0, 0]);
    for (field, offset, byte, is_answer) in [
        ("authoritative", 2, 0x84, true),
        ("cache flush", 37, 0x80, true),
        ("id", 1, 0x35, false),
        ("reply flag", 2, 0, false),
        ("response code", 3, 3, false),
        ("name", 13, b'x', false),
        ("class", 38, 3, false),
    ] {
        let mut reply = REPLY.to_vec();
        reply[offset] = byte;
        let records = query.parse_multicast_answers(&reply).unwrap_or_default().records;
        assert_eq!(records == ["192.0.2.7"], is_answer, "{field}");
    }
    for len in 0..REPLY.len() {
        assert!(query.parse_multicast_answers(&REPLY[..len]).is_none(), "{len}");
    }
}
