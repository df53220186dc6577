//! The user name and password in a URL (RFC 3986, section 3.2.1).

use super::Secret;
use super::template::EXPLICIT_START;
use crate::base::crypto::base64_string;
use crate::base::text::http::split_authority;
use crate::base::units::percent_decode_leniently;

/// A URL of any scheme, split around its `user:password`.
pub struct SplitUrl<'a> {
    /// The scheme and `://`.
    pub before: &'a str,
    pub user_info: &'a str,
    /// The part of the URL after `user:password@`.
    pub after: &'a str,
}

/// Finds the `user:password` part of a URL. As in browsers, this part ends at the last `@` before
/// the path.
pub fn split_user_info(url: &str) -> Option<SplitUrl<'_>> {
    let (before, rest) = url.split_at(url.find("://")? + "://".len());
    let (authority, _) = split_authority(rest);
    let at = authority.rfind('@')?;
    Some(SplitUrl { before, user_info: &rest[..at], after: &rest[at + 1..] })
}

/// Splits `user:password` at the first colon that isn't part of a variable such as `${env:USER}`.
pub fn split_login(user_info: &str) -> Option<(&str, &str)> {
    let mut colons = user_info.match_indices(':').map(|(at, _)| at);
    let at = colons.find(|at| !user_info[..=*at].ends_with(EXPLICIT_START))?;
    Some((&user_info[..at], &user_info[at + 1..]))
}

/// A decoded user name and password. Some services take a token as the user name, so both are
/// secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Credentials {
    pub user: Secret,
    /// The password, which is empty if the URL has only a user name.
    pub password: Secret,
}

impl Credentials {
    /// Removes `user:password@` from a URL of any scheme. Returns the remaining URL and the
    /// credentials, if any.
    pub fn take_from(url: &str) -> (String, Option<Credentials>) {
        match split_user_info(url) {
            Some(url) => {
                (format!("{}{}", url.before, url.after), Some(Credentials::parse(url.user_info)))
            }
            None => (url.to_string(), None),
        }
    }

    /// Decodes `user:password`. A `%` that does not start an escape is taken literally, because
    /// people paste passwords without encoding them.
    pub fn parse(user_info: &str) -> Credentials {
        let (user, password) = split_login(user_info).unwrap_or((user_info, ""));
        Credentials {
            user: Secret(percent_decode_leniently(user)),
            password: Secret(percent_decode_leniently(password)),
        }
    }

    /// Returns the value of an `Authorization` or `Proxy-Authorization` header (RFC 7617).
    pub fn basic_authorization(&self) -> Secret {
        let pair = format!("{}:{}", self.user.expose(), self.password.expose());
        Secret::new(format!("Basic {}", base64_string(pair.as_bytes())))
    }
}
