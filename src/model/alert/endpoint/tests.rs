//! Tests of URLs with credentials and variables.

use super::*;

fn environment(name: &str) -> Option<String> {
    let value = match name {
        "URL" => "https://tenant.example.org/hooks/t0ken\n",
        "HOST" => "tenant.example.org",
        "PASSWORD" => "p/ss#w@rd",
        "BROKEN" => "tenant.example.org/t0ken",
        _ => return None,
    };
    Some(value.to_string())
}

fn template(text: &str) -> UrlTemplate<HttpUrl> {
    text.parse().unwrap()
}

#[test]
fn variables_can_provide_any_part_of_a_url() {
    for (text, url, password) in [
        ("${URL}", "https://tenant.example.org/hooks/t0ken", None),
        ("http://${HOST}:81/x", "http://tenant.example.org:81/x", None),
        ("http://me:${PASSWORD}@h/x", "http://h/x", Some("p/ss#w@rd")),
        ("http://me:a%40b@h/$${x}", "http://h/${x}", Some("a@b")),
    ] {
        assert_eq!(template(text).source(), text);
        let endpoint = template(text).resolve(&environment).unwrap();
        assert_eq!(endpoint.url.to_string(), url);
        assert_eq!(endpoint.credentials.as_ref().map(|login| login.password.expose()), password);
    }
}

#[test]
fn errors_name_the_variable_and_quote_nothing() {
    for (text, expected) in [
        ("${NONE}", "the environment variable NONE is not set"),
        ("${BROKEN}", "the URL from ${BROKEN}: expected a URL such as \"https://host/path\""),
    ] {
        assert_eq!(template(text).resolve(&environment).unwrap_err(), expected);
    }
    for (text, expected) in [
        ("h/t0ken/${TOPIC}", "expected a URL such as"),
        ("ftp://h/t0ken/${TOPIC}", "expected a URL such as"),
        ("http://h/t0ken/${", "expected a variable"),
        ("http://me:t0ken/x@h/", "write / as %2F"),
    ] {
        let error = text.parse::<UrlTemplate<HttpUrl>>().unwrap_err();
        assert!(error.contains(expected) && !error.contains("t0ken"), "{error}");
    }
}

#[test]
fn displayed_forms_omit_secrets() {
    for (text, origin, without_password) in [
        ("http://me:t0ken@h:81/x", "http://h:81", "http://me:***@h:81/x"),
        ("http://me:${PASSWORD}@h?x", "http://h", "http://me:${PASSWORD}@h?x"),
        ("${URL}t0ken/x", "${URL}", "${URL}t0ken/x"),
        ("http://${HOST}/x", "http://${HOST}", "http://${HOST}/x"),
    ] {
        assert_eq!(template(text).origin(), origin);
        assert_eq!(template(text).without_password(), without_password);
    }
}

#[test]
fn a_host_is_concealed_only_if_it_comes_from_a_variable() {
    let error = "post to https://tenant.example.org: connect to tenant.example.org:443: refused";
    let concealed = "post to https://${URL}: connect to ${URL}: refused";
    assert_eq!(template("${URL}").conceal(error, &environment), concealed);
    let literal_host = template("https://tenant.example.org/${PASSWORD}");
    assert_eq!(literal_host.conceal(error, &environment), error);
}

#[test]
fn a_proxy_has_a_plain_http_url_without_a_path() {
    assert_eq!("http://proxy:3128/".parse::<ProxyUrl>().unwrap().to_string(), "http://proxy:3128");
    for text in ["proxy:3128", "https://proxy:3128", "socks5://proxy:1080", "http://proxy/a.pac"] {
        assert!(text.parse::<ProxyUrl>().is_err(), "{text}");
    }
}
