//! Finds a failure that a job reports in the body of its check-in.
//!
//! Most bodies are logs, or another program's notifications, so only a few words count, and only as the
//! top-level `status` of a form or a JSON object. The format is recognised by the content, because
//! `curl -d` labels everything as a form.

use crate::base::json::{Kind, Reader};

const KEY: &str = "status";
const FAILURE_WORDS: [&str; 5] = ["down", "error", "fail", "failed", "failure"];

/// Returns the word with which `body` reports a failure, if it does. The body may be cut short.
pub(super) fn reported_failure(body: &[u8]) -> Option<&'static str> {
    let text = String::from_utf8_lossy(body);
    let text = text.trim_start_matches('\u{feff}').trim();
    let status = if text.starts_with('{') {
        &json_status(text)?
    } else if text.starts_with("--") {
        multipart_status(text)?
    } else {
        form_status(text)?
    };
    FAILURE_WORDS.into_iter().find(|word| status.trim().eq_ignore_ascii_case(word))
}

/// A syntax error after the status doesn't matter, since scripts rarely escape their messages.
fn json_status(text: &str) -> Option<String> {
    let mut status = None;
    let mut reader = Reader::new(text, 0);
    let outcome = reader.object(|reader, key, _| {
        match reader.kind()? {
            Kind::String(value) if key.eq_ignore_ascii_case(KEY) => status = Some(value.into()),
            Kind::Array | Kind::Object => reader.skip()?,
            _ => {}
        }
        Ok(())
    });
    let is_first_line_of_log = outcome.is_ok() && reader.end().is_err();
    status.filter(|_| !is_first_line_of_log)
}

/// Reads `multipart/form-data` (RFC 7578), as `curl -F` sends it.
fn multipart_status(text: &str) -> Option<&str> {
    let (boundary, parts) = text.split_once("\r\n")?;
    for part in parts.split(boundary) {
        let (headers, value) = part.split_once("\r\n\r\n")?;
        let mut parameters = headers.split([';', '\r']);
        let name = parameters.find_map(|parameter| parameter.trim().strip_prefix("name="))?;
        if name.trim_matches('"').eq_ignore_ascii_case(KEY) {
            return Some(value);
        }
    }
    None
}

fn form_status(text: &str) -> Option<&str> {
    for field in text.split('&') {
        let (name, value) = field.split_once('=').unwrap_or((field, ""));
        if name.eq_ignore_ascii_case(KEY) {
            return Some(value);
        }
        // A log may quote the query of a URL.
        if name.contains(char::is_whitespace) || field.contains('?') {
            return None;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn multipart(name: &str) -> String {
        let start = "--x\r\nContent-Disposition: form-data; name=";
        format!("{start}\"job\"\r\n\r\ndb\r\n{start}{name}\r\n\r\nfailed\r\n--x--\r\n")
    }

    #[test]
    fn a_top_level_status_can_report_a_failure() {
        for (body, word) in [
            ("status=down", "down"),
            ("status=failure", "failure"),
            (r#"{"status": "FAILURE"}"#, "failure"),
            ("msg=disk 93% full&Status=FAIL\n", "fail"),
            ("status=error&msg=why?\nno idea", "error"),
            (r#"{"steps": [{"status": "ok"}], "code": 1, "status": "failed"}"#, "failed"),
            ("\u{feff}{\r\n  \"Status\": \"Error\"\r\n}\r\n", "error"),
            (r#"{"status": "down", "log": "cut sho"#, "down"),
            (&multipart("\"status\""), "failed"),
            (&multipart("status"), "failed"),
        ] {
            assert_eq!(reported_failure(body.as_bytes()), Some(word), "{body}");
        }
    }

    #[test]
    fn any_other_body_is_ignored() {
        for body in [
            "",
            "failed",
            "status=up&last_status=down&state=down",
            "status=downloaded",
            "status=failures",
            "status=false",
            "status=success&on=failure",
            "status=failed\nretrying\nstatus=ok",
            "step 1\nstatus=failed",
            "sent a=1&status=error&b=2",
            "level=info url=/jobs?page=1&status=failed",
            "-- log --\r\nstatus=failed",
            r#"{"status": "firing", "alerts": [{"status": "error"}]}"#,
            r#"{"status": {"status": "down"}, "text": "a&status=down&"}"#,
            r#"[{"status": "down"}]"#,
            "{\"status\": \"error\"}\n{\"status\": \"ok\"}",
            &multipart("\"log\"; filename=\"status\""),
        ] {
            assert_eq!(reported_failure(body.as_bytes()), None, "{body}");
        }
    }
}
