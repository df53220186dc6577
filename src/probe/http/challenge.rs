//! Reads the authentication schemes that a 401 response offers.

use crate::net::http::message::Headers;

/// The common schemes that need a dialogue with the server. Others, such as `Bearer`, can be
/// satisfied with a custom header.
const UNSUPPORTED_SCHEMES: [&str; 3] = ["Digest", "NTLM", "Negotiate"];

/// Returns the scheme that the response asks for, if it offers no supported one.
pub(super) fn unsupported_scheme(headers: &Headers) -> Option<&'static str> {
    if offers(headers, "Basic") || offers(headers, "Bearer") {
        return None;
    }
    UNSUPPORTED_SCHEMES.into_iter().find(|scheme| offers(headers, scheme))
}

/// Returns whether one of the challenges has this scheme (RFC 9110, section 11.6.1).
fn offers(headers: &Headers, scheme: &str) -> bool {
    headers.list("www-authenticate").any(|item| {
        let first_word = item.split(u8::is_ascii_whitespace).next().unwrap_or_default();
        first_word.eq_ignore_ascii_case(scheme.as_bytes())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scheme_is_lacking_only_if_no_supported_one_is_offered() {
        for (challenges, expected) in [
            (r#"digest realm="Basic camera", qop="auth,auth-int""#, Some("Digest")),
            ("Negotiate\r\nWWW-Authenticate: NTLM", Some("NTLM")),
            ("Digest realm=\"a\"\r\nWWW-Authenticate: Basic realm=\"a\"", None),
            (r#"Digest realm="a", Basic realm="a""#, None),
            (r#"Token realm="Digest""#, None),
        ] {
            let mut headers = Headers::default();
            let text = format!("WWW-Authenticate: {challenges}\r\n\r\n");
            headers.read_from(&mut text.as_bytes(), &mut 1000).unwrap();
            assert_eq!(unsupported_scheme(&headers), expected, "{text}");
        }
    }
}
