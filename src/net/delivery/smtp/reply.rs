//! Parses the replies of an SMTP server (RFC 5321, section 4.2).

/// Maximum size of one reply. Even a reply to EHLO has only a few hundred bytes.
const REPLY_BYTES_MAX: usize = 64 * 1024;

/// The phrases with which Microsoft 365 refuses all passwords. It uses the same code for a wrong one.
const NO_PASSWORDS: [&str; 4] = [
    "basic authentication is disabled",
    "basic authentication is not supported",
    "smtpclientauthentication is disabled",
    "security defaults",
];

/// A complete reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Reply {
    /// The reply code, from 200 to 599.
    pub(super) code: u16,
    /// The untrusted text of each line, without the code.
    pub(super) lines: Vec<String>,
}

/// The error for input that is not an SMTP reply, or is too long to be one.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Malformed;

impl Reply {
    /// Removes the first reply from `input`. Returns `None` if that reply is still incomplete.
    pub(super) fn take_from(input: &mut Vec<u8>) -> Result<Option<Reply>, Malformed> {
        let mut lines = Vec::new();
        let mut len = 0;
        for line in input.split_inclusive(|byte| *byte == b'\n') {
            len += line.len();
            // Check the first byte without waiting for a complete line, because a server that
            // speaks another protocol may never send a line feed.
            if len > REPLY_BYTES_MAX || !matches!(line[0], b'2'..=b'5') {
                return Err(Malformed);
            }
            if !line.ends_with(b"\n") {
                break;
            }
            let line = String::from_utf8_lossy(line.trim_ascii_end());
            let (code, rest) = line.split_at_checked(3).ok_or(Malformed)?;
            let code = code.parse().map_err(|_| Malformed)?;
            if let Some(text) = rest.strip_prefix('-') {
                lines.push(text.to_string());
                continue;
            }
            if !rest.is_empty() && !rest.starts_with(' ') {
                return Err(Malformed);
            }
            lines.push(rest.trim_start().to_string());
            input.drain(..len);
            return Ok(Some(Reply { code, lines }));
        }
        Ok(None)
    }

    pub(super) fn is_success(&self) -> bool {
        self.code / 100 == 2
    }

    /// Returns whether the same command would fail again.
    pub(super) fn is_permanent_failure(&self) -> bool {
        self.code / 100 == 5
    }

    /// Returns whether the server says that no password would be accepted.
    pub(super) fn refuses_passwords(&self) -> bool {
        let text = self.lines.join(" ").to_ascii_lowercase();
        self.is_permanent_failure() && NO_PASSWORDS.iter().any(|phrase| text.contains(phrase))
    }

    /// Returns the parameters of an extension in a reply to EHLO, in upper case, or `None` if the
    /// server does not offer the extension.
    pub(super) fn extension(&self, keyword: &str) -> Option<Vec<String>> {
        let mut parameters: Option<Vec<String>> = None;
        // Skip the first line, which holds the server's name.
        for line in self.lines.iter().skip(1) {
            // Split at `=` too, because some servers still write `AUTH=LOGIN`, as a draft of RFC
            // 2554 did.
            let mut words = line.split([' ', '=']).map(str::to_ascii_uppercase);
            if words.next().is_some_and(|word| word == keyword) {
                parameters.get_or_insert_default().extend(words);
            }
        }
        parameters
    }
}
