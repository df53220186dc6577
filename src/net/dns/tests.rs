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
    let expected = Reply { code: ResponseCode::NOERROR, answer_count: 1 };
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
