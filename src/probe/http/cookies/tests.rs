//! Tests which cookies are stored, and where they are sent.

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
        assert_eq!(sent(&jar(&[header]), url), if is_sent { "a=1" } else { "" }, "{header} {url}");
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
    let headers: Vec<String> = (0..2 * COOKIES_MAX).map(|index| format!("c{index}=1")).collect();
    assert_eq!(jar(&headers.iter().map(String::as_str).collect::<Vec<_>>()).0.len(), COOKIES_MAX);
    assert!(jar(&[&format!("a={}", "x".repeat(COOKIE_BYTES_MAX))]).0.is_empty());
}
