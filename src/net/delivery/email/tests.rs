//! Tests of the e-mail format. The `mail` suite also checks it with an independent parser.

use super::*;
use crate::base::crypto::base64_decode;
use crate::base::units::percent_decode;
use crate::net::delivery::examples::{HOSTILE, example, mail_settings, message};
use crate::sys::clock::simulated::SeededRng;

#[test]
fn a_reply_has_all_headers() {
    let mail = mail_settings("smtp://h", &["a@example.org", "Night shift <b@example.org>"]);
    let expected = "\
Date: Tue, 25 Nov 2025 02:30:10 +0000
From: tcpmon@example.org
To: a@example.org, Night shift <b@example.org>
Subject: hq: db down; mail up
Message-ID: <tcpmon.8f3a52c10e6d4b97@example.org>
In-Reply-To: <tcpmon.01@example.org>
References: <tcpmon.01@example.org>
Auto-Submitted: auto-generated
X-Auto-Response-Suppress: All
MIME-Version: 1.0
Content-Type: text/plain; charset=utf-8
Content-Transfer-Encoding: 7bit

db down from all 2 agents: connect to 10.0.0.7:5432: refused
mail up from all 2 agents after 15m
";
    assert_eq!(format(&example(), &mail, &["01".to_string()]), expected.replace('\n', "\r\n"));
}

#[test]
fn header_text_is_encoded_only_if_necessary() {
    assert_eq!(words("Night shift", is_atom_char), ["Night", "shift"]);
    for text in ["Shift, night", "=?utf-8?Q?x?=", "a\r\nBcc: b", &"é€".repeat(40), &"x".repeat(128)]
    {
        let words = words(text, is_atom_char);
        let mut decoded = String::new();
        for word in &words {
            let encoded = word.strip_prefix("=?utf-8?B?").unwrap().strip_suffix("?=").unwrap();
            let mut bytes = Vec::new();
            assert!(base64_decode(encoded.as_bytes(), &mut bytes));
            decoded += &String::from_utf8(bytes).unwrap();
        }
        assert_eq!(decoded, text);
        assert!(header("Subject", &words).lines().all(|line| line.len() <= ENCODED_LINE_LEN_MAX));
    }
}

#[test]
fn any_text_survives_and_changes_no_header() {
    let mail = mail_settings("smtp://h", &["a@example.org"]);
    let mut notification = message(&[HOSTILE]);
    let first = format(&notification, &mail, &[]);
    let (expected_head, _) = first.split_once("Content-Transfer-Encoding").unwrap();
    let pieces =
        ["\r\n", "\n", ".", " ", "=", "é", "🦀", "\0", "Bcc: b@example.org", "=41", "word"];
    let mut random = SeededRng::new(77);
    for _ in 0..300 {
        let mut text = "x".to_string();
        for _ in 0..random.below(60) {
            text += pieces[random.below(pieces.len() as u64) as usize];
        }
        notification.events[0].text = text;

        let formatted = format(&notification, &mail, &[]);
        assert!(formatted.is_ascii() && formatted.starts_with(expected_head), "{formatted}");
        for line in formatted.split("\r\n") {
            assert!(line.len() <= LINE_LEN_MAX && !line.contains(char::is_control), "{line:?}");
        }
        let (head, body) = formatted.split_once("\r\n\r\n").unwrap();
        let mut body = body.to_string();
        if head.ends_with("quoted-printable") {
            assert!(!body.contains(" \r\n"), "{body}");
            body = percent_decode(&body.replace("=\r\n", "").replace('=', "%")).unwrap();
        }
        assert_eq!(body, notification.text() + "\r\n");
    }
}
