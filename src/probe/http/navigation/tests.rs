//! Tests where redirects lead, and what is sent there.

use super::*;
use crate::probe::http::tests::{check_of, target};

fn redirect(navigation: &mut Navigation<'_>, status: u16, location: &str) -> Next {
    navigation.redirect(status, location.as_bytes(), &Headers::default(), Wall(0))
}

fn request_text(navigation: &Navigation<'_>) -> String {
    String::from_utf8(navigation.with_request(|request| request.to_bytes())).unwrap()
}

#[test]
fn secrets_go_only_to_the_original_port_or_to_the_same_host_over_tls() {
    let options = r#""redirects": "any", "user": "me", "headers": {"X-Key": "k", "Cookie": "c=1"}"#;
    for (keys, location, has_secrets) in [
        ("", "/a", true),
        ("", "HTTP://Shop.example.:8080/a", true),
        ("", "https://shop.example/", true),
        ("", "https://shop.example:8443/", true),
        ("", "http://shop.example/", false),
        ("", "https://www.shop.example/", false),
        ("", "//other.example:8080/", false),
        ("", "http://shop.example:8080@other.example:8080/", false),
        (r#""tls": true,"#, "/a", true),
        (r#""tls": true,"#, "http://shop.example:8080/", false),
    ] {
        let target = target("shop.example:8080", keys, options);
        let mut navigation = Navigation::new(&target, check_of(&target));
        assert_eq!(redirect(&mut navigation, 307, location), Next::Follow);
        let request = request_text(&navigation);
        for header in ["Authorization: Basic bWU6\r\n", "X-Key: k\r\n", "Cookie: c=1\r\n"] {
            assert_eq!(request.contains(header), has_secrets, "{location}: {request}");
        }
    }
}

#[test]
fn a_redirect_to_the_site_name_stays_on_the_targets_own_server() {
    let by_server_name = target("10.0.0.5:8080", r#""server_name": "shop.example","#, "");
    let by_header = target("10.0.0.5:8080", "", r#""headers": {"Host": "shop.example"}"#);
    for target in [by_server_name, by_header] {
        for (location, endpoint, host, tls_host) in [
            ("http://shop.example/a", "10.0.0.5:8080", "shop.example", None),
            ("http://www.shop.example/", "10.0.0.5:8080", "www.shop.example", None),
            ("http://shop.example:81/", "10.0.0.5:81", "shop.example:81", None),
            ("https://shop.example/", "10.0.0.5:443", "shop.example", Some("shop.example")),
            ("http://10.0.0.5/", "10.0.0.5:80", "10.0.0.5", None),
            ("https://10.0.0.5/", "10.0.0.5:443", "10.0.0.5", Some("")),
        ] {
            let mut navigation = Navigation::new(&target, check_of(&target));
            assert_eq!(redirect(&mut navigation, 301, location), Next::Follow);
            assert_eq!(navigation.endpoint().to_string(), endpoint);
            assert!(request_text(&navigation).contains(&format!("\nHost: {host}\r")), "{location}");
            let tls = tls_host.map(|host| StartTls { host: host.into(), ..StartTls::default() });
            assert_eq!(navigation.tls_step(), tls.map(Step::Tls));
        }
    }
}

#[test]
fn another_host_ends_a_plain_check_as_up_and_a_strict_one_as_down() {
    let note = "the redirect to https://sso.example/login was not followed, because it leads to \
                another host (see \"redirects\")";
    let down = Err(mismatch(format!("302 Found: {note}")));
    for (options, expected) in [
        ("", Next::Finish(Ok(Some(note.to_string())))),
        (r#""headers": {"X-Probe": "1"}"#, Next::Finish(Ok(Some(note.to_string())))),
        (r#""status": 200"#, Next::Finish(down.clone())),
        (r#""body_absent": "x""#, Next::Finish(down.clone())),
        (r#""headers": {"X-Probe": "${TOKEN}"}"#, Next::Finish(down.clone())),
        (r#""status": 200, "redirects": "any""#, Next::Follow),
    ] {
        let target = target("www.shop.example:80", "", options);
        let mut navigation = Navigation::new(&target, check_of(&target));
        assert_eq!(redirect(&mut navigation, 301, "https://shop.example/"), Next::Follow);
        assert_eq!(navigation.endpoint().to_string(), "shop.example:443");
        let next = redirect(&mut navigation, 302, "//sso.example/login;id=1?token=2");
        assert_eq!(next, expected, "{options}");
    }
}

#[test]
fn a_redirect_changes_the_method_as_browsers_do() {
    for (method, status, expected) in [
        ("POST", 301, "GET"),
        ("POST", 303, "GET"),
        ("POST", 307, "POST"),
        ("PUT", 302, "PUT"),
        ("PUT", 303, "GET"),
        ("HEAD", 303, "HEAD"),
    ] {
        let options = format!(
            r#""method": "{method}", "request_body": "data", "headers": {{"Content-Type": "a/b"}}"#
        );
        let target = target("h:80", "", &options);
        let mut navigation = Navigation::new(&target, check_of(&target));
        assert_eq!(redirect(&mut navigation, status, "/next"), Next::Follow);
        let request = request_text(&navigation);
        assert!(request.starts_with(&format!("{expected} /next ")), "{status}: {request}");
        let has_body = expected != "GET";
        assert_eq!((request.ends_with("data"), request.contains("a/b")), (has_body, has_body));
    }
}

#[test]
fn expected_redirects_are_not_followed() {
    for (options, status, expected) in [
        ("", 302, true),
        ("", 304, false),
        ("", 200, false),
        (r#""redirects": "none""#, 302, false),
        (r#""status": 200"#, 302, true),
        (r#""status": 301"#, 302, false),
        (r#""status": [200, 301]"#, 301, false),
        (r#""status": [200, 301]"#, 302, true),
        (r#""status": ["2xx", "3xx"]"#, 308, false),
    ] {
        let target = target("h:80", "", options);
        let navigation = Navigation::new(&target, check_of(&target));
        assert_eq!(navigation.may_follow(status), expected, "{options} {status}");
    }
}

#[test]
fn a_chain_has_at_most_ten_redirects() {
    let target = target("h:80", "", "");
    let mut navigation = Navigation::new(&target, check_of(&target));
    for step in 1..=REDIRECTS_MAX {
        assert_eq!(redirect(&mut navigation, 302, &step.to_string()), Next::Follow);
    }
    let too_many = mismatch("more than 10 redirects at /end".to_string());
    assert_eq!(redirect(&mut navigation, 302, "end"), Next::Finish(Err(too_many)));
}

#[test]
fn a_redirect_to_the_port_in_the_host_header_stays_on_the_targets_own_port() {
    let target = target("10.0.0.5:8080", "", r#""headers": {"Host": "shop.example:9000"}"#);
    let mut navigation = Navigation::new(&target, check_of(&target));
    assert_eq!(redirect(&mut navigation, 301, "http://shop.example:9000/a"), Next::Follow);
    assert_eq!(navigation.endpoint().to_string(), "10.0.0.5:8080");
    assert!(request_text(&navigation).contains("\nHost: shop.example:9000\r"));
}

#[test]
fn a_latin1_cookie_is_returned_unchanged() {
    let target = target("h:80", "", "");
    let mut navigation = Navigation::new(&target, check_of(&target));
    let mut headers = Headers::default();
    headers.read_from(&mut &b"Set-Cookie: town=K\xf6ln\r\n\r\n"[..], 100).unwrap();
    assert_eq!(navigation.redirect(302, b"/", &headers, Wall(0)), Next::Follow);
    let request = navigation.with_request(|request| request.to_bytes());
    assert!(request.ends_with(b"\r\nCookie: town=K\xf6ln\r\n\r\n"));
}
