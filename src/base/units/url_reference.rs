//! Resolves a `Location` header against the URL that was requested (RFC 3986, section 5).

use super::HttpUrl;
use super::percent::encode_non_ascii;

/// The reason why a URL reference could not be resolved to an HTTP URL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JoinError {
    OtherScheme,
    InvalidHost,
}

impl HttpUrl {
    /// Returns the path without the query.
    pub fn path(&self) -> &str {
        self.target.split('?').next().unwrap_or_default()
    }

    pub fn has_default_port(&self) -> bool {
        self.address.port == if self.is_secure { 443 } else { 80 }
    }

    /// Resolves an absolute or relative reference. Its credentials and fragment are dropped, and
    /// bytes that a request can't contain are percent-encoded.
    pub fn join(&self, reference: &[u8]) -> Result<HttpUrl, JoinError> {
        let reference = reference.split(|byte| *byte == b'#').next().unwrap_or_default();
        let (scheme, rest) = split_scheme(reference);
        let is_secure = match scheme {
            None => self.is_secure,
            Some(scheme) if scheme.eq_ignore_ascii_case(b"https") => true,
            Some(scheme) if scheme.eq_ignore_ascii_case(b"http") => false,
            Some(_) => return Err(JoinError::OtherScheme),
        };

        let Some(rest) = rest.strip_prefix(b"//") else {
            // A reference that changes the scheme must also name a host.
            if is_secure != self.is_secure {
                return Err(JoinError::InvalidHost);
            }
            let target = self.merge(&encode_non_ascii(rest));
            return Ok(HttpUrl { target: target.into(), ..self.clone() });
        };
        let end = rest.iter().position(|byte| b"/?".contains(byte)).unwrap_or(rest.len());
        let authority = String::from_utf8_lossy(&rest[..end]);
        let host = authority.rsplit('@').next().unwrap_or_default();
        // An empty port, as in `host:`, means the default port (RFC 3986, section 3.2.3).
        let host = host.trim_suffix(':');
        let origin = format!("{}://{host}", if is_secure { "https" } else { "http" });
        let root: HttpUrl = origin.parse().map_err(|_| JoinError::InvalidHost)?;
        Ok(HttpUrl { target: root.merge(&encode_non_ascii(&rest[end..])).into(), ..root })
    }

    /// Resolves a relative path and query against those of this URL.
    fn merge(&self, reference: &str) -> String {
        if reference.is_empty() {
            return self.target.to_string();
        }
        let (path, query) = reference.split_at(reference.find('?').unwrap_or(reference.len()));
        let path = if path.is_empty() {
            self.path().to_string()
        } else if path.starts_with('/') {
            remove_dot_segments(path)
        } else {
            let directory = self.path().rsplit_once('/').unwrap_or_default().0;
            remove_dot_segments(&format!("{directory}/{path}"))
        };
        path + query
    }
}

/// Splits off the scheme and its colon, if the reference has one.
fn split_scheme(reference: &[u8]) -> (Option<&[u8]>, &[u8]) {
    let is_scheme_byte = |byte: &&u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
    let (scheme, rest) = reference.split_at(reference.iter().take_while(is_scheme_byte).count());
    match rest.strip_prefix(b":") {
        Some(rest) if scheme.first().is_some_and(u8::is_ascii_alphabetic) => (Some(scheme), rest),
        _ => (None, reference),
    }
}

/// Resolves `.` and `..` in an absolute path.
fn remove_dot_segments(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/').skip(1) {
        match segment {
            "." => {}
            ".." => _ = segments.pop(),
            _ => segments.push(segment),
        }
    }
    if path.ends_with("/.") || path.ends_with("/..") {
        segments.push("");
    }
    format!("/{}", segments.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_resolved_as_in_the_standard() {
        let base: HttpUrl = "http://a/b/c/d;p?q".parse().unwrap();
        for (reference, expected) in [
            (&b"g"[..], Ok("http://a/b/c/g")),
            (b"./g/", Ok("http://a/b/c/g/")),
            (b"/g?y/../x#s", Ok("http://a/g?y/../x")),
            (b"//g", Ok("http://g/")),
            (b"https://g:/x", Ok("https://g/x")),
            (b"?y", Ok("http://a/b/c/d;p?y")),
            (b"#s", Ok("http://a/b/c/d;p?q")),
            (b".", Ok("http://a/b/c/")),
            (b"../..", Ok("http://a/")),
            (b"../../../g", Ok("http://a/g")),
            (b"g/a:b", Ok("http://a/b/c/g/a:b")),
            (b"http:g", Ok("http://a/b/c/g")),
            (b"HTTPS://me:pw@[::1]:8443?x", Ok("https://[::1]:8443/?x")),
            (b"/a b\t\xfc%41", Ok("http://a/a%20b%09%FC%41")),
            ("//bücher.example".as_bytes(), Ok("http://xn--bcher-kva.example/")),
            (b"mailto:a@b", Err(JoinError::OtherScheme)),
            (b"https:g", Err(JoinError::InvalidHost)),
            (b"http://a b/", Err(JoinError::InvalidHost)),
        ] {
            let joined = base.join(reference).map(|url| url.to_string());
            assert_eq!(joined, expected.map(str::to_string), "{}", reference.escape_ascii());
        }
    }
}
