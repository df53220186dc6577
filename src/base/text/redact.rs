//! Removes secrets from text before it is displayed or stored.
//!
//! Servers repeat parts of a request in their errors, often shortened or in another encoding. A
//! [`Redactor`] knows what was sent, and removes it from such text. Input that could not be parsed
//! has no known secrets, so [`redact_input`] removes the parts of it that usually hold one.
//!
//! `base::secret` defines what counts as a secret.

use std::collections::HashSet;
use std::net::Ipv6Addr;
use std::ops::Range;

use super::truncate;
use crate::base::text::http::split_authority;

/// The text that is displayed in place of a secret.
pub const HIDDEN: &str = "***";

/// Minimum length of a secret that is removed. Shorter ones would match unrelated text.
const SECRET_CHARS_MIN: usize = 4;
/// Any run of this many characters of a longer secret is removed, which catches a shortened echo.
const RUN_CHARS: usize = 8;
/// Text beyond this length is dropped instead of searched. No message quotes that much.
const TEXT_BYTES_MAX: usize = 16 * 1024;

/// The HTML entities with a name that servers use for the punctuation in a secret.
const ENTITIES: [(&str, char); 5] =
    [("&amp;", '&'), ("&lt;", '<'), ("&gt;", '>'), ("&quot;", '"'), ("&apos;", '\'')];
/// Parts of a name, such as that of a header or an option, which suggest that its value is secret.
const SECRET_NAME_PARTS: [&str; 6] = ["auth", "cookie", "key", "passw", "secret", "token"];
/// The endings with which `auth` and `key` still name a secret.
const SECRET_ENDINGS: &str = "code data entication id orisation orization pass phrase s";
/// Words that are followed by a secret in a header, in a protocol's login command or in a key file.
const SECRET_PREFIXES: [&str; 6] = ["Bearer ", "Basic ", "AUTH ", "LOGIN ", "PASS ", "tcpmon-key "];

/// A set of secrets to remove from text. Case is ignored, and so is the escaping of URLs, JSON and
/// HTML.
#[derive(Default)]
pub struct Redactor {
    /// Each secret, folded as it was written and as it reads once its escapes are decoded.
    secrets: Vec<Vec<char>>,
}

impl Redactor {
    pub fn add(&mut self, secret: &str) {
        for read in READERS {
            let chars = Reading::of(secret, read).chars;
            if chars.len() >= SECRET_CHARS_MIN && self.secrets.last() != Some(&chars) {
                self.secrets.push(chars);
            }
        }
    }

    /// Replaces every secret in `text` with `***`.
    ///
    /// Call this before truncating or escaping the text, since both can hide a match.
    pub fn redact(&self, text: &str) -> String {
        self.replace(text, HIDDEN)
    }

    /// Like [`Redactor::redact`], for text that may not be UTF-8. Invalid bytes are kept.
    pub fn redact_bytes(&self, bytes: &[u8]) -> Vec<u8> {
        let mut redacted = Vec::new();
        for chunk in bytes[..bytes.len().min(TEXT_BYTES_MAX)].utf8_chunks() {
            redacted.extend(self.redact(chunk.valid()).bytes());
            redacted.extend(chunk.invalid());
        }
        redacted
    }

    /// Replaces every secret in `text` with `placeholder`. Adjacent secrets share a placeholder.
    pub fn replace(&self, text: &str, placeholder: &str) -> String {
        let text = truncate(text, TEXT_BYTES_MAX);
        let is_secret = self.find_secret_bytes(text);
        let mut redacted = String::new();
        for (at, char) in text.char_indices() {
            if !is_secret[at] {
                redacted.push(char);
            } else if at == 0 || !is_secret[at - 1] {
                redacted += placeholder;
            }
        }
        redacted
    }

    /// Returns for each byte of `text` whether it is part of a secret.
    fn find_secret_bytes(&self, text: &str) -> Vec<bool> {
        let mut is_secret = vec![false; text.len()];
        if text.len() < SECRET_CHARS_MIN {
            return is_secret;
        }
        let runs =
            self.secrets.iter().flat_map(|secret| secret.windows(secret.len().min(RUN_CHARS)));
        let runs: HashSet<&[char]> = runs.collect();
        for read in READERS {
            let reading = Reading::of(text, read);
            for len in SECRET_CHARS_MIN..=RUN_CHARS {
                for (start, run) in reading.chars.windows(len).enumerate() {
                    if runs.contains(run) {
                        is_secret[reading.bytes_of(start..start + len)].fill(true);
                    }
                }
            }
        }
        is_secret
    }
}

/// Returns the first character of a text and the number of bytes that it takes up, or `None` if the
/// text is empty.
type Reader = fn(&str) -> Option<(char, usize)>;

/// Text is compared both literally and decoded, because a secret may itself look like an escape.
const READERS: [Reader; 2] = [read_literal, read_escaped];

/// The characters of a text in a form that can be compared, with their positions.
struct Reading {
    chars: Vec<char>,
    /// The byte offset of each character, followed by the length of the text.
    offsets: Vec<usize>,
}

impl Reading {
    fn of(text: &str, read: Reader) -> Reading {
        let mut reading = Reading { chars: Vec::new(), offsets: vec![0] };
        let mut at = 0;
        while let Some((char, len)) = read(&text[at..]) {
            at += len;
            // Forms encode a space as `+`.
            reading.chars.push(if char == '+' { ' ' } else { char.to_ascii_lowercase() });
            reading.offsets.push(at);
        }
        reading
    }

    fn bytes_of(&self, chars: Range<usize>) -> Range<usize> {
        self.offsets[chars.start]..self.offsets[chars.end]
    }
}

fn read_literal(text: &str) -> Option<(char, usize)> {
    text.chars().next().map(|char| (char, char.len_utf8()))
}

fn read_escaped(text: &str) -> Option<(char, usize)> {
    let escaped = match text.bytes().next()? {
        b'%' => read_percent_escape(text),
        b'\\' => read_backslash_escape(text),
        b'&' => read_entity(text),
        _ => None,
    };
    escaped.or_else(|| read_literal(text))
}

/// Reads the one to four `%HH` escapes that make up a UTF-8 character.
fn read_percent_escape(text: &str) -> Option<(char, usize)> {
    let mut bytes = Vec::new();
    for &[percent, high, low] in text.as_bytes().as_chunks().0.iter().take(4) {
        if percent != b'%' {
            break;
        }
        bytes.push(super::hex::decode_pair(high, low)?);
        if let Ok(decoded) = std::str::from_utf8(&bytes) {
            return Some((decoded.chars().next()?, 3 * bytes.len()));
        }
    }
    None
}

fn read_backslash_escape(text: &str) -> Option<(char, usize)> {
    match *text.as_bytes().get(1)? {
        b'u' => Some((parse_code_point(text.get(2..6)?, 16)?, 6)),
        byte if byte.is_ascii_punctuation() => Some((char::from(byte), 2)),
        _ => None,
    }
}

fn read_entity(text: &str) -> Option<(char, usize)> {
    if let Some((name, char)) = ENTITIES.iter().find(|(name, _)| text.starts_with(name)) {
        return Some((*char, name.len()));
    }
    let (number, _) = truncate(text, "&#x10ffff;".len()).strip_prefix("&#")?.split_once(';')?;
    let char = match number.strip_prefix(['x', 'X']) {
        Some(digits) => parse_code_point(digits, 16),
        None => parse_code_point(number, 10),
    };
    Some((char?, "&#;".len() + number.len()))
}

fn parse_code_point(digits: &str, radix: u32) -> Option<char> {
    char::from_u32(u32::from_str_radix(digits, radix).ok()?)
}

/// Returns whether the name of a header, an option or a key suggests a password or token.
pub fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    SECRET_NAME_PARTS.iter().any(|part| name.contains(part))
}

/// Shortens invalid input that an error repeats to the part that can't be secret.
///
/// It removes a URL's login, path and query, even if the scheme is missing or mistyped, the secret
/// of a key or an invitation, and a value with a name such as `password`.
pub fn redact_input(text: &str) -> String {
    cut_at_secret_value(redact_url(text), is_secret_name)
}

/// Like [`redact_input`], for prose, which may go on after a URL. The result is a single line.
pub fn redact_message(text: &str) -> String {
    let mut words = Vec::new();
    for word in text.split_whitespace() {
        let is_url = word.contains("://") || word.contains('@');
        words.push(if is_url { redact_url(word) } else { word.to_string() });
    }
    cut_at_secret_value(words.join(" "), is_secret_label)
}

/// Like [`is_secret_name`], for the word in front of a colon in prose. That is often a program such as
/// `keycloak` or `authelia`, whose name only begins like that of a secret.
fn is_secret_label(label: &str) -> bool {
    let lowercase = label.to_ascii_lowercase();
    for part in SECRET_NAME_PARTS {
        for (at, _) in lowercase.match_indices(part) {
            let rest = &label[at + part.len()..];
            let len = rest.bytes().take_while(u8::is_ascii_lowercase).count();
            if len == 0
                || !matches!(part, "auth" | "key")
                || SECRET_ENDINGS.split(' ').any(|it| it == &rest[..len])
            {
                return true;
            }
        }
    }
    false
}

fn cut_at_secret_value(text: String, is_label: fn(&str) -> bool) -> String {
    match secret_value_offset(&text, is_label) {
        Some(at) if !text[at..].trim().is_empty() => format!("{}…", &text[..at]),
        _ => text,
    }
}

/// Returns whether free text, such as a command line, has a literal value that is marked as a secret
/// by its name, by an option such as `-u`, or as the login of a URL.
pub fn has_marked_secret(text: &str) -> bool {
    let words: Vec<&str> = text.split_whitespace().collect();
    let text = words.join(" ").replace(" :", ":");
    let is_literal = |value: &str| {
        let value = value.trim_start_matches([' ', '"', '\'']);
        let is_scheme = SECRET_PREFIXES.iter().any(|prefix| value.starts_with(prefix));
        !(value.is_empty() || value.starts_with(['$', '{', '/']) || is_scheme)
    };
    let has_password = |login: &str| login.split_once(':').is_some_and(|(_, it)| is_literal(it));
    let is_option = |pair: &[&str]| match pair[0] {
        "-u" | "--user" => has_password(pair[1]),
        name => {
            name.starts_with("--")
                && is_secret_name(name)
                && !name.contains('=')
                && is_literal(pair[1])
        }
    };
    let mut logins = words
        .iter()
        .filter_map(|word| word.split_once("://")?.1.split('/').next()?.split_once('@'));
    let values = std::iter::successors(Some(&*text), |rest| {
        Some(&rest[secret_value_offset(rest, is_secret_name)?..])
    });
    values.skip(1).any(is_literal)
        || words.windows(2).any(is_option)
        || logins.any(|(login, _)| has_password(login))
}

/// Returns the offset of the value in text such as `password=VALUE`, `X-Api-Key: VALUE` or
/// `{"token":VALUE}`. `is_label` decides about the second form.
fn secret_value_offset(text: &str, is_label: fn(&str) -> bool) -> Option<usize> {
    let mut at = 0;
    for word in text.split_inclusive([' ', '=', '?', '&']) {
        let mut json_keys = word.match_indices("\":").map(|(end, mark)| &word[..end + mark.len()]);
        if let Some(key) = json_keys.find(|key| is_secret_name(key)) {
            return Some(at + key.len());
        }
        at += word.len();
        let rest = &text[at..];
        // `keycloak=host:80` is a target, not a secret.
        let has_port = rest.split(' ').next().is_some_and(|value| value.contains(':'));
        let is_name = word.ends_with('=') && !has_port && is_secret_name(word);
        if is_name || (word.ends_with(": ") && is_label(word)) || SECRET_PREFIXES.contains(&word) {
            return Some(at);
        }
    }
    None
}

fn redact_url(text: &str) -> String {
    // Schedules such as `heartbeat:@daily` and `heartbeat:*/5 * * * *` only resemble a login and a path.
    let schedule = text.split_once("heartbeat:").map(|(_, schedule)| schedule);
    if schedule.is_some_and(|schedule| schedule.starts_with('@') || schedule.contains(" *"))
        && !text.contains("://")
    {
        return text.to_string();
    }
    let (scheme, rest) = text.split_at(text.find("://").map_or(0, |at| at + "://".len()));
    let (login, rest) = match rest.split_once('@') {
        Some((login, after)) if !scheme.is_empty() || login.contains(':') => {
            // Search for the last `@`, because a password may itself contain one.
            let last_at = after.split('/').next().and_then(|authority| authority.rfind('@'));
            ("…@", &after[last_at.map_or(0, |at| at + 1)..])
        }
        _ => ("", rest),
    };
    let (host, path) = split_authority(rest);
    if let Some(user) = user_of_broken_login(host).filter(|_| !scheme.is_empty()) {
        return format!("{scheme}{login}{user}:…");
    }
    if path.len() > 1 && (!scheme.is_empty() || !login.is_empty() || is_server_path(host, path)) {
        return format!("{scheme}{login}{host}/…");
    }
    match path.split_once('?') {
        Some((path, query)) if query.contains('=') => format!("{host}{path}?…"),
        _ => format!("{scheme}{login}{host}{path}"),
    }
}

/// Returns the text before the colon of a URL's authority, if what follows is too long for a
/// mistyped port. That is what `user:password@host` looks like without the `@`.
fn user_of_broken_login(authority: &str) -> Option<&str> {
    let (user, rest) = authority.split(' ').next()?.split_once(':')?;
    let is_ipv6 = user.starts_with('[') || authority.parse::<Ipv6Addr>().is_ok();
    let is_variable = user.contains("${") || rest.starts_with("${");
    (rest.len() > "655350".len() && !is_ipv6 && !is_variable).then_some(user)
}

/// Returns whether text without a scheme is still a URL, rather than a file name, a time zone or a
/// network such as `10.0.0.0/8`.
fn is_server_path(before: &str, path: &str) -> bool {
    let host = before.rsplit([' ', '=']).next().unwrap_or_default();
    let is_host = host.trim_start_matches('.').contains(['.', ':']);
    is_host && path.len() > "/128".len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn redact(secret: &str, text: &str) -> String {
        let mut redactor = Redactor::default();
        redactor.add(secret);
        redactor.redact(text)
    }

    #[test]
    fn whole_secrets_and_runs_of_eight_characters_are_removed() {
        for (secret, text, expected) in [
            ("abc", "got abc", "got abc"),
            ("abcd", "got ABCD, abcdabcd and abc", "got ***, *** and abc"),
            ("hunter2", "hunter hunter2", "hunter ***"),
            ("quince4471tern", "bad key quince44…", "bad key ***…"),
            ("quince4471tern", "ends in 4471tern.", "ends in ***."),
            ("quince4471tern", "ends in 471tern.", "ends in 471tern."),
            ("grüße", "é grüße é", "é *** é"),
            ("", "text", "text"),
        ] {
            assert_eq!(redact(secret, text), expected, "{secret}");
        }
    }

    #[test]
    fn escaping_does_not_hide_a_secret() {
        for (secret, echo) in [
            ("a/c+d=", "a%2fc%2Bd%3D"),
            ("a%2Fc%2Bd", "a/c+d"),
            ("a%41b", "a%2541b"),
            ("a b c", "a+b+c"),
            ("grüße", "gr%C3%BC%C3%9Fe"),
            ("grüße", r"gr\u00fc\u00dfe"),
            ("a/b\"c", r#"a\/b\"c"#),
            ("a&b<'\"", "a&amp;b&lt;&#39;&#x22;"),
        ] {
            assert_eq!(redact(secret, &format!("[{echo}]")), "[***]", "{secret}");
        }
        let untouched = r"/a%20b %ff%é \u12é &#é; &#99999999; \";
        assert_eq!(redact("hunter2", untouched), untouched);
    }

    #[test]
    fn a_program_in_a_message_is_not_taken_for_a_secret() {
        for name in ["keycloak", "Keystone", "authelia", "authentik-worker", "Unauthorized"] {
            let message = format!("{name}: container exited");
            assert_eq!(redact_message(&message), message);
        }
        for name in [
            "key",
            "apikey",
            "API_KEYS",
            "keyValue",
            "Authorization",
            "keycloak: passwort",
            "keycloak_key",
        ] {
            assert_eq!(redact_message(&format!("{name}: t0ken")), format!("{name}: …"));
        }
    }

    #[test]
    fn invalid_bytes_are_kept() {
        let mut redactor = Redactor::default();
        redactor.add("hunter2");
        assert_eq!(redactor.redact_bytes(b"\xffhunter2\0\xfe"), b"\xff***\0\xfe");
    }

    #[test]
    fn mistyped_input_keeps_only_what_cannot_be_secret() {
        for (text, expected) in [
            ("https://me:a@b@host/c@d", "https://…@host/…"),
            ("db=me:a@b@host:5432", "…@host:5432"),
            ("ntfy.example.org/T0pic", "ntfy.example.org/…"),
            ("api https:/host/T0pic", "api https:/…"),
            ("health?id=t0ken", "health?…"),
            ("tcpmon:host:65434/name/T0ken", "tcpmon:host:65434/…"),
            ("tcpmon-key master own T0ken", "tcpmon-key …"),
            ("curl -H 'X-Api-Key: t0ken'", "curl -H 'X-Api-Key: …"),
            ("--password=t0ken", "--password=…"),
            ("Bearer t0ken", "Bearer …"),
            ("AUTH t0ken", "AUTH …"),
            ("a1 LOGIN me t0ken", "a1 LOGIN …"),
            ("w=https://me:t0ken10.0.0.1/", "w=https://me:…"),
            ("smtps://me:t0ken.host:465", "smtps://me:…"),
        ] {
            assert_eq!(redact_input(text), expected);
        }
        for harmless in [
            "me@example.org",
            "https://host/",
            "https://host:8o80/",
            "https://[2001:db8::1]:443",
            "https://2001:db8::1:2",
            "10.0.0.0/8",
            "Europe/Berlin",
            "../tokens/page.token",
            "keycloak=host:http",
            "password=",
            "why?",
        ] {
            assert_eq!(redact_input(harmless), harmless);
        }
    }
}
