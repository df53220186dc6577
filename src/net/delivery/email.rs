//! Formats a notification as a plain-text e-mail (RFC 5322).
//!
//! The result is always 7-bit text with short lines, which every relay passes on unchanged.
//! Formatting is deterministic, so a retry sends the same bytes.

use super::webhook_formats::signature;
use crate::base::crypto::base64_string;
use crate::base::text;
use crate::base::units::http_date;
use crate::model::alert::{MailSettings, Mailbox, Notification, is_atom_char};

/// The recommended maximum length of a line (RFC 5322, section 2.1.1).
const LINE_LEN_MAX: usize = 78;
/// Maximum length of a quoted-printable line (RFC 2045), or of a header line that contains encoded
/// words (RFC 2047).
const ENCODED_LINE_LEN_MAX: usize = 76;
/// Maximum number of bytes of text in one RFC 2047 encoded word, before base64 encoding. The limit
/// lets the word fit on the same line as `Subject: `.
const ENCODED_WORD_BYTES_MAX: usize = 39;

/// Returns the headers and body of the e-mail, with CRLF line endings and without dot-stuffing.
///
/// `replies_to` holds the IDs of the earlier notifications that this e-mail replies to.
pub(super) fn format(message: &Notification, mail: &MailSettings, replies_to: &[String]) -> String {
    let mut out = format!("Date: {}\r\n", http_date(message.at).replace("GMT", "+0000"));
    out += &header("From", &mailbox_words(&mail.from, ""));
    let mut recipients = Vec::new();
    for (index, mailbox) in mail.to.iter().enumerate() {
        let separator = if index + 1 < mail.to.len() { "," } else { "" };
        recipients.extend(mailbox_words(mailbox, separator));
    }
    out += &header("To", &recipients);
    out += &header("Subject", &words(&message.subject(), |char| char.is_ascii_graphic()));
    out += &header("Message-ID", &[message_id(&message.id, mail)]);
    if !replies_to.is_empty() {
        let parents: Vec<String> = replies_to.iter().map(|id| message_id(id, mail)).collect();
        out += &header("In-Reply-To", &parents);
        out += &header("References", &parents);
    }
    // These headers prevent out-of-office replies. Microsoft Exchange needs the second one.
    out += "Auto-Submitted: auto-generated\r\nX-Auto-Response-Suppress: All\r\n";
    out += "MIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\n";

    let mut body = message.text() + &signature(message);
    if let Some(url) = message.url() {
        body += &format!("\n\n{url}");
    }
    let is_plain = body.is_ascii() && body.lines().all(|line| line.len() <= LINE_LEN_MAX);
    let encoding = if is_plain { "7bit" } else { "quoted-printable" };
    out += &format!("Content-Transfer-Encoding: {encoding}\r\n\r\n");
    for line in body.lines() {
        if is_plain {
            out += line;
        } else {
            out += &quoted_printable(line);
        }
        out += "\r\n";
    }
    out
}

fn message_id(notification_id: &str, mail: &MailSettings) -> String {
    // Remove unexpected characters, because the ID may have been read from a damaged state file.
    let id = notification_id.replace(|char: char| !char.is_ascii_alphanumeric(), "");
    format!("<tcpmon.{id}@{}>", mail.from.domain())
}

/// Formats a header whose value consists of `words`, folding it between them.
fn header(name: &str, words: &[String]) -> String {
    let mut out = format!("{name}:");
    let mut line_len = out.len();
    for (index, word) in words.iter().enumerate() {
        if index > 0 && line_len + 1 + word.len() > ENCODED_LINE_LEN_MAX {
            out += "\r\n";
            line_len = 0;
        }
        out.push(' ');
        out += word;
        line_len += 1 + word.len();
    }
    out + "\r\n"
}

/// Formats a mailbox as `Name <address>`, split into words so that the header can be folded between
/// them. Appends `separator` to the last word.
fn mailbox_words(mailbox: &Mailbox, separator: &str) -> Vec<String> {
    let Mailbox { name, address } = mailbox;
    if name.is_empty() {
        return vec![format!("{address}{separator}")];
    }
    let mut words = words(name, is_atom_char);
    words.push(format!("<{address}>{separator}"));
    words
}

/// Splits `text` into the words of an e-mail header. The whole text is encoded (RFC 2047) if any
/// character fails `is_plain`, or if the text could be mistaken for an encoded word.
fn words(text: &str, is_plain: fn(char) -> bool) -> Vec<String> {
    let needs_no_encoding = text.split(' ').all(|word| {
        !word.is_empty() && word.len() < ENCODED_LINE_LEN_MAX && word.chars().all(is_plain)
    });
    if needs_no_encoding && !text.contains("=?") {
        return text.split(' ').map(str::to_string).collect();
    }

    let mut words = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        // Cut at a character boundary, because a character must not span two encoded words.
        let part = text::truncate(rest, ENCODED_WORD_BYTES_MAX);
        words.push(format!("=?utf-8?B?{}?=", base64_string(part.as_bytes())));
        rest = &rest[part.len()..];
    }
    words
}

/// Encodes one line of text, inserting soft line breaks as needed (RFC 2045, section 6.7).
fn quoted_printable(line: &str) -> String {
    let mut out = String::new();
    let mut line_len = 0;
    for (index, byte) in line.bytes().enumerate() {
        // Encode a space at the end of a line, because relays may strip it.
        let is_inner_space = byte == b' ' && index + 1 < line.len();
        let is_literal = is_inner_space || (byte.is_ascii_graphic() && byte != b'=');
        let encoded = if is_literal { char::from(byte).into() } else { format!("={byte:02X}") };
        // Break the line early enough to leave a column for the `=` of the soft line break.
        if line_len + encoded.len() >= ENCODED_LINE_LEN_MAX {
            out += "=\r\n";
            line_len = 0;
        }
        out += &encoded;
        line_len += encoded.len();
    }
    out
}

#[cfg(test)]
mod tests {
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
Subject: db down; mail up
Message-ID: <tcpmon.8f3a52c10e6d4b97@example.org>
In-Reply-To: <tcpmon.01@example.org>
References: <tcpmon.01@example.org>
Auto-Submitted: auto-generated
X-Auto-Response-Suppress: All
MIME-Version: 1.0
Content-Type: text/plain; charset=utf-8
Content-Transfer-Encoding: 7bit

db down from all 2 agents: connect to 10.0.0.7:5432: refused
mail up from all 2 agents after 15 min
Sent by hq
";
        assert_eq!(format(&example(), &mail, &["01".to_string()]), expected.replace('\n', "\r\n"));
    }

    #[test]
    fn header_text_is_encoded_only_if_necessary() {
        assert_eq!(words("Night shift", is_atom_char), ["Night", "shift"]);
        for text in
            ["Shift, night", "=?utf-8?Q?x?=", "a\r\nBcc: b", &"é€".repeat(40), &"x".repeat(128)]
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
            assert!(
                header("Subject", &words).lines().all(|line| line.len() <= ENCODED_LINE_LEN_MAX)
            );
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
            assert_eq!(body, notification.text() + "\r\nSent by hq\r\n");
        }
    }
}
