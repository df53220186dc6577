//! Tests the expansion of templates and the credentials in URLs.

use super::*;

fn environment(name: &str) -> Option<String> {
    let value = match name {
        "TOKEN" => "s3cret",
        "AWKWARD" => "p@ss/w%41:rd#",
        "NESTED" => "${TOKEN}",
        "URL" => "https://me:pw@h/x",
        "EMPTY" => "",
        _ => return None,
    };
    Some(value.to_string())
}

fn template(text: &str) -> Template {
    text.parse().unwrap()
}

#[test]
fn variables_are_expanded_once_and_the_source_is_kept() {
    for (text, expanded, has_variables) in [
        ("", "", false),
        ("pa$$word$", "pa$$word$", false),
        ("$TOKEN {TOKEN}", "$TOKEN {TOKEN}", false),
        ("$${TOKEN}", "${TOKEN}", false),
        ("Bearer ${TOKEN}", "Bearer s3cret", true),
        ("${TOKEN}${TOKEN}}", "s3crets3cret}", true),
        ("${NESTED}", "${TOKEN}", true),
    ] {
        let template = template(text);
        assert_eq!(template.expand(&environment).unwrap().expose(), expanded);
        assert_eq!((template.source(), template.has_variables()), (text, has_variables));
    }
}

#[test]
fn an_unset_or_empty_variable_is_named() {
    for name in ["UNSET", "EMPTY"] {
        let missing = template(&format!("${{TOKEN}} ${{{name}}}")).expand(&environment);
        let expected = format!("the environment variable {name} is not set");
        assert_eq!(missing.unwrap_err().to_string(), expected);
    }
}

#[test]
fn a_malformed_reference_is_rejected_without_quoting_the_text() {
    for text in ["hunter2${", "hunter2${}", "hunter2${1A}", "hunter2${A B}", "${A:-hunter2}"] {
        assert!(!text.parse::<Template>().unwrap_err().contains("hunter2"), "{text}");
    }
}

#[test]
fn debug_output_hides_secrets() {
    let mixed = template("hunter2 ${TOKEN}");
    assert_eq!(format!("{mixed:?} {:?}", template("hunter2")), "${TOKEN} ***");
    assert_eq!(format!("{:?}", mixed.expand(&environment)), "Ok(***)");
}

#[test]
fn credentials_are_taken_from_urls() {
    for (text, rest, expected) in [
        ("https://h/a@b", "https://h/a@b", None),
        ("https://h?a@b", "https://h?a@b", None),
        ("https://me:pw@h:8/x", "https://h:8/x", Some(("me", "pw"))),
        ("smtps://a%40b.org@h", "smtps://h", Some(("a@b.org", ""))),
        ("http://me:p@w:x@h", "http://h", Some(("me", "p@w:x"))),
        ("http://me:100%@h", "http://h", Some(("me", "100%"))),
        ("http://me:${AWKWARD}@h/${TOKEN}", "http://h/s3cret", Some(("me", "p@ss/w%41:rd#"))),
        ("${URL}", "https://h/x", Some(("me", "pw"))),
    ] {
        let url = template(text).expand_url(&environment).unwrap();
        let (url, credentials) = Credentials::take_from(url.expose());
        let pair = credentials.as_ref().map(|found| (found.user.expose(), found.password.expose()));
        assert_eq!((url.as_str(), pair), (rest, expected), "{text}");
    }
}

#[test]
fn basic_authorization_matches_the_example_of_the_standard() {
    let credentials = Credentials::parse("Aladdin:open%20sesame");
    assert_eq!(credentials.basic_authorization().expose(), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
}

#[test]
fn a_variable_cannot_add_a_header() {
    let header = HeaderTemplate::new("X-Key", "a ${TOKEN}").unwrap();
    assert_eq!(header.expand(&environment).unwrap().value.expose(), "a s3cret");
    let error = header.expand(&|_| Some("hunter2\r\nX-Admin: yes".to_string())).unwrap_err();
    assert_eq!(
        error,
        "${TOKEN} in X-Key: expected a value without line breaks or control characters"
    );
}

#[test]
fn a_parameter_in_a_path_is_secret_if_its_name_says_so() {
    for (path, shown, secrecy) in [
        ("/start;jsessionid=A1B2C3", "/start;jsessionid=***", Secrecy::Secret),
        ("/a;v=1;Token=A1B2C3/b?c=d", "/a;v=1;Token=***/b?c=***", Secrecy::Secret),
        ("/a?jsessionid=A1B2C3", "/a?jsessionid=***", Secrecy::Secret),
        ("/stats;csv;v=2", "/stats;csv;v=2", Secrecy::None),
        ("/a;token=${env:TOKEN}", "/a;token=${env:TOKEN}", Secrecy::None),
    ] {
        let written = Written::Path(path);
        assert_eq!((&*written.shown(), written.secrecy_in_file()), (shown, secrecy));
        let echo = redactor_for([RequestPart::Path(path)]).redact("no session A1B2C3");
        assert_eq!(echo.contains("A1B2C3"), secrecy == Secrecy::None, "{path}");
    }
}
