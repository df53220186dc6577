//! Removes a check's secrets from text that a server sent, since servers often echo a request.

use crate::base::crypto::base64_decode;
use crate::base::secret::HIDDEN;
use crate::base::units::{percent_decode_leniently, percent_encode};
use crate::model::http::HttpCheck;

/// The minimum length of a secret. Shorter parts of a header value are not redacted, because they
/// would match unrelated text.
const SECRET_BYTES_MIN: usize = 4;

/// Replaces the secrets of `check` with `***`: its password, its header values, and each word in
/// those values. Case and percent-encoding are ignored.
///
/// Call this before truncating the text, because truncation could leave the start of a secret
/// unredacted.
pub(super) fn redact(check: &HttpCheck, text: &str) -> String {
    let mut secrets = Vec::new();
    for header in &check.headers {
        let value = header.value.expose();
        // In a value such as `id:key`, treat the part after the last colon as a secret too, unless
        // the colon belongs to a URL's `://`.
        let key = value.rsplit(':').next().filter(|key| !key.starts_with("//"));
        let words = value.split([' ', ',', ';', '=', '"']).chain([value]).chain(key);
        secrets.extend(words.filter(|word| word.len() >= SECRET_BYTES_MIN).map(str::to_string));
        secrets.extend(basic_secret(value));
    }
    let encoded: Vec<String> = secrets.iter().map(|secret| percent_encode(secret)).collect();
    secrets.extend(encoded);
    // Replace the longest secrets first, because one secret may contain another.
    secrets.sort_unstable_by_key(|secret| usize::MAX - secret.len());

    let text = hide_all(text, &secrets);
    // Also search the percent-decoded text, because servers differ in which characters they encode.
    let Some(decoded) = percent_decode_leniently(&text) else {
        return text;
    };
    let hidden = hide_all(&decoded, &secrets);
    if hidden == decoded { text } else { hidden }
}

/// Replaces each of `secrets` in `text`, ignoring ASCII case.
fn hide_all(text: &str, secrets: &[String]) -> String {
    let mut text = text.to_string();
    for secret in secrets {
        let mut hidden = String::new();
        let mut end = 0;
        for (start, _) in text.to_ascii_lowercase().match_indices(&secret.to_ascii_lowercase()) {
            hidden.extend([&text[end..start], HIDDEN]);
            end = start + secret.len();
        }
        text = hidden + &text[end..];
    }
    text
}

/// Returns the password in a Basic `Authorization` value, or the user name if there is no password.
fn basic_secret(value: &str) -> Option<String> {
    let mut decoded = Vec::new();
    base64_decode(value.strip_prefix("Basic ")?.as_bytes(), &mut decoded);
    let pair = String::from_utf8(decoded).ok()?;
    let (user, password) = pair.split_once(':')?;
    [password, user].into_iter().find(|part| !part.is_empty()).map(str::to_string)
}
