//! Tests the parser with valid, sloppy and invalid messages, split at every possible size.

use std::io::BufReader;

use super::*;

/// Reads headers and a body through a buffer of `capacity` bytes. An error is returned by name.
fn read_body(message: &[u8], capacity: usize) -> Result<String, String> {
    let mut source = BufReader::with_capacity(capacity, message);
    let mut headers = Headers::default();
    let mut body = Vec::new();
    headers
        .read_from(&mut source, 100)
        .and_then(|()| Body::new(&mut source, headers.framing()?).read_to_end(&mut body, 10))
        .map_err(|error| format!("{error:?}"))?;
    Ok(String::from_utf8(body).unwrap())
}

#[test]
fn bodies_are_read_however_the_input_is_split() {
    let bad_length = Err("Malformed(\"Content-Length\")");
    let bad_chunk = Err("Malformed(\"chunk size\")");
    let long_header = format!("X: {}\r\n\r\n", "x".repeat(100));
    for (message, expected) in [
        ("\r\nall of it", Ok("all of it")),
        ("Content-Length: 2\r\n\r\nokay", Ok("ok")),
        ("content-length:0\n\nx", Ok("")),
        ("Content-Length: 2, 2\r\nContent-Length: 2\r\n\r\nok", Ok("ok")),
        ("Content-Length:\r\n 2\r\nno colon\r\n\r\nokay", Ok("ok")),
        ("Transfer-Encoding: identity\r\nContent-Length: 2\r\n\r\nokay", Ok("ok")),
        ("Transfer-Encoding: Chunked\r\n\r\n2;a=b\r\nok\r\n02 \nay\n0\r\nA: b\r\n\r\n", Ok("okay")),
        ("Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n", Ok("ok")),
        ("\r\n0123456789", Ok("0123456789")),
        ("\r\n0123456789a", Err("TooLong")),
        (&long_header, Err("TooLong")),
        ("A: b\r\n", Err("Truncated")),
        ("Content-Length: 3\r\n\r\nok", Err("Truncated")),
        ("Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n", Err("Truncated")),
        ("Content-Length: +2\r\n\r\nok", bad_length),
        ("Content-Length: 1\r\nContent-Length: 2\r\n\r\nok", bad_length),
        ("Content-Length: 18446744073709551616\r\n\r\n", bad_length),
        ("Transfer-Encoding: chunked\r\n\r\n1\r\nok\r\n0\r\n", bad_chunk),
        ("Transfer-Encoding: chunked\r\n\r\n-1\r\n", bad_chunk),
    ] {
        let expected = expected.map(str::to_string).map_err(str::to_string);
        for capacity in 1..=message.len() {
            assert_eq!(read_body(message.as_bytes(), capacity), expected, "{message:?}");
        }
    }
}

#[test]
fn malformed_and_incomplete_headers_are_not_found() {
    let mut text = &b"A: 1\r\nB : 2\r\nC: \x00\r\na:\t\xfc,\t2 \r\nD: incomplete"[..];
    let mut headers = Headers::default();
    assert!(matches!(headers.read_from(&mut text, 100), Err(MessageError::Truncated)));
    assert_eq!(headers.list("a").collect::<Vec<_>>(), [&b"1"[..], b"\xfc", b"2"]);
    assert_eq!(["b", "c", "d"].map(|name| headers.get(name)), [None; 3]);
    let is_valid: Vec<bool> = headers.iter().map(|header| header.is_some()).collect();
    assert_eq!(is_valid, [true, false, false, true]);
}
