//! Stores the cookies that servers set during one probe (RFC 6265, section 5).

use crate::base::units::{Host, HttpUrl, parse_http_date};
use crate::model::Wall;

/// Maximum number of cookies, and maximum length of a cookie with its attributes. curl has the same
/// limits.
const COOKIES_MAX: usize = 150;
const COOKIE_BYTES_MAX: usize = 4096;

/// A cookie. Each received byte is stored as one `char` (as in Latin-1), because the server must
/// get exactly the same bytes back, whatever their encoding.
struct Cookie {
    name: String,
    value: String,
    /// The host or domain, in lower case.
    domain: String,
    includes_subdomains: bool,
    path: String,
    is_secure: bool,
}

#[derive(Default)]
pub(super) struct CookieJar(Vec<Cookie>);

impl CookieJar {
    /// Applies a `Set-Cookie` header from the response to `url`. An invalid header is ignored.
    pub(super) fn store(&mut self, header: &[u8], url: &HttpUrl, now: Wall) {
        let header: String = header.iter().copied().map(char::from).collect();
        let Some(cookie) = parse_cookie(&header, url) else { return };
        self.0.retain(|old| {
            old.name != cookie.name || old.domain != cookie.domain || old.path != cookie.path
        });
        if self.0.len() < COOKIES_MAX && !has_expired(&header, now) {
            self.0.push(cookie);
        }
    }

    /// Returns the total size of the cookies.
    pub(super) fn bytes(&self) -> usize {
        let size = |it: &Cookie| it.name.len() + it.value.len() + it.domain.len() + it.path.len();
        self.0.iter().map(size).sum()
    }

    /// Returns the `name=value` pairs to send to `url`.
    pub(super) fn pairs_for(&self, url: &HttpUrl) -> Vec<Vec<u8>> {
        let mut pairs = Vec::new();
        for cookie in &self.0 {
            let host = host_of(url);
            let has_domain = host == cookie.domain
                || (cookie.includes_subdomains && is_subdomain(&host, &cookie.domain));
            let is_protected = url.is_secure || !cookie.is_secure;
            if has_domain && is_protected && is_below(url.path(), &cookie.path) {
                let pair = format!("{}={}", cookie.name, cookie.value);
                pairs.push(pair.chars().map(|character| character as u8).collect());
            }
        }
        pairs
    }
}

/// Parses a `Set-Cookie` header from the response to `url`. Returns `None` if the header is
/// malformed or too long, or names a domain for which that server may not set cookies.
fn parse_cookie(header: &str, url: &HttpUrl) -> Option<Cookie> {
    let (name, value) = header.split(';').next()?.split_once('=')?;
    if name.trim().is_empty() || header.len() > COOKIE_BYTES_MAX {
        return None;
    }

    let host = host_of(url);
    let domain = attribute(header, "domain").unwrap_or_default();
    let domain = domain.trim_start_matches('.').to_ascii_lowercase();
    let is_name = matches!(url.address.host, Host::Name(_));
    let is_parent = is_name && domain.contains('.') && is_subdomain(&host, &domain);
    if !domain.is_empty() && domain != host && !is_parent {
        return None;
    }

    let directory = url.path().rsplit_once('/').map_or("", |(directory, _)| directory);
    let path = attribute(header, "path").filter(|path| path.starts_with('/')).unwrap_or(directory);
    Some(Cookie {
        name: name.trim_ascii().to_string(),
        value: value.trim_ascii().to_string(),
        includes_subdomains: !domain.is_empty(),
        domain: if domain.is_empty() { host } else { domain },
        path: if path.is_empty() { "/" } else { path }.to_string(),
        is_secure: attribute(header, "secure").is_some(),
    })
}

/// Returns the value of the last attribute with this name.
fn attribute<'a>(header: &'a str, name: &str) -> Option<&'a str> {
    let pairs = header.split(';').skip(1).map(|text| text.split_once('=').unwrap_or((text, "")));
    let (_, value) = pairs.filter(|(key, _)| key.trim().eq_ignore_ascii_case(name)).last()?;
    Some(value.trim())
}

/// Returns whether the header deletes its cookie.
fn has_expired(header: &str, now: Wall) -> bool {
    if let Some(seconds) = attribute(header, "max-age").and_then(|text| text.parse::<i64>().ok()) {
        return seconds <= 0;
    }
    // Replace dashes with spaces, because many servers write the date as `01-Jan-1970`.
    let date = attribute(header, "expires").unwrap_or_default().replace('-', " ");
    parse_http_date(&date).is_some_and(|expires| expires <= now)
}

fn host_of(url: &HttpUrl) -> String {
    url.address.host.to_string().to_ascii_lowercase()
}

fn is_subdomain(host: &str, domain: &str) -> bool {
    host.strip_suffix(domain).is_some_and(|prefix| prefix.ends_with('.'))
}

/// Returns whether `path` is `parent` or lies below it.
fn is_below(path: &str, parent: &str) -> bool {
    path.strip_prefix(parent)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/') || parent.ends_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn jar(headers: &[&str]) -> CookieJar {
        let mut jar = CookieJar::default();
        let url = "https://www.shop.example/app/login?next=/a/b".parse().unwrap();
        for header in headers {
            jar.store(header.as_bytes(), &url, Wall(1_700_000_000_000));
        }
        jar
    }

    fn sent(jar: &CookieJar, url: &str) -> String {
        String::from_utf8(jar.pairs_for(&url.parse().unwrap()).join(&b"; "[..])).unwrap()
    }

    #[test]
    fn a_cookie_is_sent_only_within_its_scope() {
        for (header, url, is_sent) in [
            ("a=1", "http://WWW.shop.example:81/app", true),
            ("a=1", "https://www.shop.example/app/x", true),
            ("a=1", "https://www.shop.example/apple", false),
            ("a=1", "https://www.shop.example/", false),
            (" a = 1 ;path=/", "https://www.shop.example/x", true),
            ("a=1; Path=/", "https://shop.example/", false),
            ("a=1; Path=/", "https://a.www.shop.example/", false),
            ("a=1; Path=/; Domain=.Shop.example", "https://shop.example/", true),
            ("a=1; Path=/; Domain=shop.example", "https://myshop.example/", false),
            ("a=1; Path=/; Domain=example", "https://other.example/", false),
            ("a=1; Path=/; Domain=other.example", "https://other.example/", false),
            ("a=1; Secure", "http://www.shop.example/app", false),
            ("a=1; Secure", "https://www.shop.example/app", true),
        ] {
            assert_eq!(
                sent(&jar(&[header]), url),
                if is_sent { "a=1" } else { "" },
                "{header} {url}"
            );
        }
    }

    #[test]
    fn a_later_header_replaces_or_deletes_a_cookie() {
        for (second, expected) in [
            ("a=2", "a=2"),
            ("b=2=3", "a=1; b=2=3"),
            ("nonsense", "a=1"),
            ("a=voilà", "a=voilà"),
            ("a=; Max-Age=0", ""),
            ("a=x; expires=Thu, 01-Jan-1970 00:00:01 GMT", ""),
            ("a=2; Max-Age=5; Expires=Thu, 01 Jan 1970 00:00:01 GMT", "a=2"),
            ("a=2; Expires=Sat, 01 Jan 2050 00:00:00 GMT", "a=2"),
        ] {
            assert_eq!(sent(&jar(&["a=1", second]), "https://www.shop.example/app"), expected);
        }
    }

    #[test]
    fn the_number_and_size_of_cookies_are_limited() {
        let headers: Vec<String> =
            (0..2 * COOKIES_MAX).map(|index| format!("c{index}=1")).collect();
        assert_eq!(
            jar(&headers.iter().map(String::as_str).collect::<Vec<_>>()).0.len(),
            COOKIES_MAX
        );
        assert!(jar(&[&format!("a={}", "x".repeat(COOKIE_BYTES_MAX))]).0.is_empty());
    }
}
