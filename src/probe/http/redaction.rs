//! Removes a check's secrets from text that a server sent, since servers often echo a request.

use crate::base::crypto::base64_decode;
use crate::base::secret::HIDDEN;
use crate::base::units::percent_encode;
use crate::model::http::HttpCheck;

/// The minimum length of a secret. Shorter parts of a header value are not redacted, because they
/// would match unrelated text.
const SECRET_BYTES_MIN: usize = 4;

/// Replaces the secrets of `check` with `***`: its password, its header values, and each word in
/// those values.
///
/// Call this before truncating the text, because truncation could leave the start of a secret
/// unredacted.
pub(super) fn redact(check: &HttpCheck, text: &str) -> String {
    let mut secrets = Vec::new();
    for header in &check.headers {
        let value = header.value.expose();
        let words = value.split([' ', ',', ';', '=', '"']).chain([value]);
        secrets.extend(words.filter(|word| word.len() >= SECRET_BYTES_MIN).map(str::to_string));
        secrets.extend(basic_secret(value));
    }
    // Replace the longest secrets first, because one secret may contain another.
    secrets.sort_unstable_by_key(|secret| usize::MAX - secret.len());

    let mut text = text.to_string();
    for secret in secrets {
        text = text.replace(&secret, HIDDEN).replace(&percent_encode(&secret), HIDDEN);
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
