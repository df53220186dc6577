//! Parsing of `http` and `https` URLs (RFC 3986, section 3).

use std::fmt;
use std::str::FromStr;

use super::HostPort;
use super::percent::escape_stray_percents;
use crate::base::text::http::split_authority;

/// Maximum length of a URL, in bytes.
pub const URL_LEN_MAX: usize = 2048;

/// An HTTP URL without credentials or a fragment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpUrl {
    pub is_secure: bool,
    /// The host and port. The port defaults to 80 for `http` and 443 for `https`.
    pub address: HostPort,
    /// The path and query, exactly as written. Always starts with `/`.
    pub target: Box<str>,
}

impl FromStr for HttpUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<HttpUrl, String> {
        let expected = "expected a URL such as \"https://host/path\"";
        let (scheme, rest) = text.split_once("://").ok_or(expected)?;
        let is_secure = scheme.eq_ignore_ascii_case("https");
        if !is_secure && !scheme.eq_ignore_ascii_case("http") {
            return Err(expected.to_string());
        }
        if text.len() > URL_LEN_MAX {
            return Err(format!("{expected}, of at most {URL_LEN_MAX} bytes"));
        }
        let (authority, target) = split_authority(rest);
        let printable = target.bytes().all(|b| b.is_ascii_graphic() && b != b'#');
        if authority.contains('@') {
            return Err(format!("{expected}, without a user"));
        }
        if !printable {
            return Err(format!("{expected}, without a fragment or spaces"));
        }
        let has_port = !authority.ends_with(']') && authority.contains(':');
        let port_suffix = if has_port { "" } else { default_port_suffix(is_secure) };
        let address = format!("{authority}{port_suffix}").parse()?;
        let slash = if target.starts_with('/') { "" } else { "/" };
        Ok(HttpUrl { is_secure, address, target: format!("{slash}{target}").into() })
    }
}

impl HttpUrl {
    /// Returns the scheme, host and port. Unlike a webhook's path, these are safe to display.
    pub fn origin(&self) -> String {
        HttpUrl { target: "".into(), ..self.clone() }.to_string()
    }

    /// Returns the URL in a form that stricter parsers than a browser's accept.
    pub fn to_link(&self) -> String {
        escape_stray_percents(&self.to_string())
    }

    /// Returns the host, and the port unless it is the default, as in a `Host` header.
    pub fn authority(&self) -> String {
        let address = self.address.to_string();
        address.trim_suffix(default_port_suffix(self.is_secure)).to_string()
    }
}

impl fmt::Display for HttpUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_secure { "https" } else { "http" };
        write!(f, "{scheme}://{}{}", self.authority(), self.target)
    }
}

fn default_port_suffix(is_secure: bool) -> &'static str {
    if is_secure { ":443" } else { ":80" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_parsed_and_written_back() {
        for (text, address, target, written) in [
            ("http://h:8080/a/b", "h:8080", "/a/b", "http://h:8080/a/b"),
            ("http://h", "h:80", "/", "http://h/"),
            ("http://h/", "h:80", "/", "http://h/"),
            ("http://h:80/x", "h:80", "/x", "http://h/x"),
            ("http://h?a=b/c", "h:80", "/?a=b/c", "http://h/?a=b/c"),
            ("http://h:8/a?b:c@d", "h:8", "/a?b:c@d", "http://h:8/a?b:c@d"),
            ("http://10.0.0.7:8/", "10.0.0.7:8", "/", "http://10.0.0.7:8/"),
            ("http://[::1]/x", "[::1]:80", "/x", "http://[::1]/x"),
            ("http://[::1]:180/x", "[::1]:180", "/x", "http://[::1]:180/x"),
            ("https://h/x", "h:443", "/x", "https://h/x"),
            ("HTTPS://h:443", "h:443", "/", "https://h/"),
            ("https://h:80/", "h:80", "/", "https://h:80/"),
        ] {
            let url: HttpUrl = text.parse().unwrap();
            assert_eq!((url.address.to_string().as_str(), &*url.target), (address, target));
            assert_eq!(url.to_string(), written);
            assert_eq!(written.parse(), Ok(url));
        }
    }

    #[test]
    fn invalid_urls_are_rejected() {
        let long = format!("http://h/{}", "x".repeat(URL_LEN_MAX - 9));
        assert!(long.parse::<HttpUrl>().is_ok());
        let long = long + "x";
        let expected = "expected a URL such as \"https://host/path\"";
        for (text, want) in [
            ("", expected),
            ("h:80/path", expected),
            ("ftp://h/", expected),
            ("http:/h", expected),
            ("http://", "expected HOST:PORT"),
            ("http:///x", "expected HOST:PORT"),
            ("http://:80/", "expected HOST:PORT"),
            ("http://h:0/", "expected HOST:PORT"),
            ("http://h:/", "expected HOST:PORT"),
            ("http://::1/", "expected"),
            ("http://u:p@h/", "without a user"),
            ("http://h/#top", "without a fragment or spaces"),
            ("http://h#top", "without a fragment or spaces"),
            ("http://h/a b", "without a fragment or spaces"),
            ("http://h/é", "without a fragment or spaces"),
            ("http://h/\r\nHost: x", "without a fragment or spaces"),
            (&long, "of at most 2048 bytes"),
        ] {
            let got = text.parse::<HttpUrl>().unwrap_err();
            assert!(got.contains(want), "{text}: {got}");
        }
    }
}
