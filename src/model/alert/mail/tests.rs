//! Tests of mail server URLs, addresses and logins.

use super::*;
use crate::model::alert::DeliveryMethod;
use crate::model::config::{KeyRule, parse_fleet, settings};

#[test]
fn each_scheme_has_its_default_port() {
    for (text, address, is_implicit_tls) in [
        ("smtps://h", "h:465", true),
        ("SMTP://h/", "h:587", false),
        ("smtp://h:25", "h:25", false),
        ("smtps://[::1]", "[::1]:465", true),
    ] {
        let url: SmtpUrl = text.parse().unwrap();
        assert_eq!(url, SmtpUrl { is_implicit_tls, address: address.parse().unwrap() });
        assert_eq!(url.to_string().parse(), Ok(url));
    }
    for text in ["h:25", "https://h", "smtp://", "smtp://h:0", "smtp://h/path", "smtp://h?tls=1"] {
        assert!(text.parse::<SmtpUrl>().is_err(), "{text}");
    }
}

#[test]
fn a_mailbox_is_exactly_one_address() {
    for (text, written) in [
        ("o'neil+ops@example.org", "o'neil+ops@example.org"),
        ("root@localhost", "root@localhost"),
        ("<ops@example.org>", "ops@example.org"),
        ("\"Büro, Süd\" <ops@bücher.example>", "Büro, Süd <ops@xn--bcher-kva.example>"),
    ] {
        assert_eq!(text.parse::<Mailbox>().unwrap().to_string(), written);
    }
    for text in [
        "",
        "ops",
        "ops@",
        "@example.org",
        "a..b@example.org",
        "jörg@example.org",
        "a@example.org, b@example.org",
        "a@example.org, B <b@example.org>",
        "a@example.org\r\nBcc: b",
        "a@example.org> NOTIFY=NEVER",
        "A\r\nBcc: b <a@example.org>",
    ] {
        assert!(text.parse::<Mailbox>().is_err(), "{text:?}");
    }
}

/// Returns a fleet file with a mail receiver that has these further keys.
fn fleet_with(keys: &str) -> String {
    format!(r#"{{"alerts":[{{"name":"ops","from":"a@h","to":["b@h"],{keys}}}]}}"#)
}

#[test]
fn the_password_comes_from_the_url_or_a_key() {
    let environment = |name: &str| Some(format!("{name}/#"));
    for (keys, expected) in [
        (r#""smtp":"smtp://h""#, None),
        (r#""smtp":"smtp://a%40h:t0ken@h""#, Some(("a@h", "t0ken"))),
        (r#""smtp":"smtp://a@h@h","password":"t0ken""#, Some(("a@h", "t0ken"))),
        (r#""smtp":"smtp://${USER}@h","password":"${WORD}""#, Some(("USER/#", "WORD/#"))),
    ] {
        let fleet = parse_fleet(fleet_with(keys).as_bytes(), KeyRule::Waived).unwrap();
        let DeliveryMethod::Mail(mail) = &fleet.alerts[0].way else { panic!("{keys}") };
        let (_, login) = mail.resolve(&environment).unwrap();
        let login = login.as_ref().map(|login| (login.user.expose(), login.password.expose()));
        assert_eq!(login, expected);

        assert!(!format!("{:?}", settings(&fleet.alerts[0])).contains("t0ken"));
        let saved = parse_fleet(fleet.to_json().as_bytes(), KeyRule::Waived).unwrap();
        assert_eq!(saved.alerts, fleet.alerts);
    }
}

#[test]
fn contradictory_keys_are_refused_without_quoting_secrets() {
    for (keys, expected) in [
        (r#""smtp":"smtp://me@h""#, "the user name needs a password"),
        (r#""smtp":"smtp://h","password":"4711""#, "the password needs a user name"),
        (r#""smtp":"smtp://me:4711@h","password_file":"p""#, "give only one of"),
        (r#""smtp":"${URL}","password":"4711","password_file":"p""#, "give only one of"),
        (r#""smtp":"smtp://me@h","password":4711"#, "expected text in quotes"),
        (r#""smtp":"smtp://me@h","password":"4711${""#, "expected a variable"),
        (r#""smtp":"me:4711@h""#, "expected a URL such as"),
        (r#""smtp":"smtp://h","headers":{"A":"4711"}"#, "only applies to a webhook"),
        (r#""smtp":"smtp://h","body":"slack""#, "only applies to a webhook"),
        (r#""webhook":"http://h/4711""#, "only applies to e-mail"),
        (r#""smtp":"smtp://h","run":["x"]"#, "exactly one of"),
    ] {
        let problems = parse_fleet(fleet_with(keys).as_bytes(), KeyRule::Waived).unwrap_err();
        let problems = format!("{problems:?}");
        assert!(problems.contains(expected) && !problems.contains("4711"), "{keys}: {problems}");
    }
}
