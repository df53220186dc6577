//! Reads and writes the JSON for an HTTP check.
//!
//! In a fleet file, the check is written as the options of a preset (a built-in script). Agents
//! receive it as an `http` object instead. This module also converts the preset to that object.

mod json_keys;
mod mistakes;

use std::sync::Arc;

use super::headers::{read_headers, write_members};
use super::parse_context::{ParseContext, scalar};
use super::schema::{Entry, Keys, spaced_list, to_json_line, write_secret};
use crate::base::json::quote;
use crate::base::secret::{
    Credentials, Environment, FreeText, HEADERS_MAX, HeaderTemplate, Secret, SecretHeader,
    Template, Written, is_plain_header,
};
use crate::base::units::{is_host, percent_encode, refuse_mistaken_host};
use crate::model::CheckKind;
use crate::model::http::{HttpCheck, HttpOptions, Redirects, StatusPattern, is_credential};
use crate::model::script::TEXT_BYTES_MAX;
use crate::model::script::preset::Preset;
use json_keys::json_keys;

const METHOD_BYTES_MAX: usize = 32;
const REQUEST_BODY_BYTES_MAX: usize = 64 * 1024;
/// Maximum length of a user name or password, either of which may be a long token.
const LOGIN_BYTES_MAX: usize = 2048;
const STATUSES_MAX: usize = 32;
/// Maximum number of different values from the environment in [`HttpCheck::secrets`].
const SECRETS_MAX: usize = 64;

/// Parses or serializes the keys listed in [`HTTP_KEYS`](super::HTTP_KEYS), except for `password`.
pub fn preset_keys(keys: &mut Keys<'_, '_>, preset: &mut Preset) {
    let HttpOptions {
        method, headers, request_body, body_absent, json, json_tests, redirects, ..
    } = &mut preset.http;
    keys.describe("the HTTP method; by default GET, or POST with `request_body`");
    keys.validated_string("method", method, "a method in quotes", check_method);
    keys.describe("the path and query to request");
    keys.validated_string("path", &mut preset.path, "a path in quotes", check_path);
    keys.describe("set one as `headers.NAME VALUE`");
    keys.headers(headers);
    keys.describe("the body to send");
    request_body_key(keys, request_body);
    keys.describe("the accepted statuses, such as `200,3xx`");
    keys.key("status", &mut preset.status, read_statuses, |statuses| write_statuses(statuses));
    content_keys(keys, &mut preset.body, body_absent);
    json_keys(keys, json, json_tests);
    keys.describe("the redirects to follow; by default those on the same host, and a website's to other public hosts");
    redirects_key(keys, redirects);
}

/// Parses or serializes the `user` and `password` keys. Error messages never quote their values.
pub fn login_keys(keys: &mut Keys<'_, '_>, preset: &mut Preset) {
    let hides_secrets = keys.hides_secrets();
    let hides_user = hides_secrets && preset.is_http();
    let has_password = preset.http.password.is_some();
    keys.describe("the name to log in with");
    let write = |user: &String| {
        let kind = if has_password { Written::User } else { Written::Password };
        write_secret(kind, user, hides_user)
    };
    let read = |cx: &mut ParseContext<'_, '_>| cx.secret(check_user);
    // Either part of a login may be empty, because the other one may be a token.
    if preset.is_http() && keys.given_or_empty("password").is_some() {
        keys.key_or_empty("user", &mut preset.user, read, write);
    } else {
        keys.key("user", &mut preset.user, read, write);
    }
    keys.describe("the password of `user`");
    let write = |it: &Template| write_secret(Written::Password, it.source(), hides_secrets);
    keys.key_or_empty("password", &mut preset.http.password, |cx| cx.secret(parse_password), write);
    preset.http.password.take_if(|it| it.source().is_empty() && preset.user.is_none());
}

fn check_user(text: &str) -> Result<String, String> {
    if text.len() > LOGIN_BYTES_MAX || text.contains(char::is_control) {
        return Err(format!("expected a name of at most {LOGIN_BYTES_MAX} bytes, on one line"));
    }
    Ok(text.to_string())
}

fn parse_password(text: &str) -> Result<Template, String> {
    if text.len() > LOGIN_BYTES_MAX {
        return Err(format!("expected a password of at most {LOGIN_BYTES_MAX} bytes"));
    }
    text.parse()
}

/// Sets the user and password of an HTTP preset from the `user:password` in a URL.
pub fn set_login(preset: &mut Preset, user_info: &str) -> Result<(), String> {
    // Escape a percent-encoded `${`, so that it is not treated as the start of a variable once it
    // is decoded.
    let user_info = user_info.replace("%24%7B", "$${").replace("%24%7b", "$${");
    let Credentials { user, password } = Credentials::parse(&user_info);
    preset.user = Some(check_user(user.expose())?);
    if !password.expose().is_empty() {
        preset.http.password = Some(parse_password(password.expose())?);
    }
    user.expose().parse::<Template>().map(drop)
}

/// Reports options of an HTTP preset that contradict each other.
pub fn check_preset(preset: &Preset, object: &mut ParseContext<'_, '_>) {
    let options = &preset.http;
    if options.method.as_deref() == Some("HEAD") {
        let keys = ["body", "body_absent", "json", "json_tests"];
        object.refuse_keys(&keys, "the response to HEAD has no body; remove \"method\"");
    }
    let Some(user) = &preset.user else {
        object.problem_at_key("password", "this key requires \"user\"");
        return;
    };
    if let Err(expected) = user.parse::<Template>() {
        object.problem_at_key("user", &expected);
    }
    if options.headers.iter().any(|header| header.name.eq_ignore_ascii_case("authorization")) {
        object.problem_at_key("headers", "a login sets Authorization too; remove one of the two");
    }
}

impl Preset {
    /// Returns the values in the preset's HTTP request that may be secret.
    pub fn written_values(&self) -> Vec<Written<'_>> {
        let options = &self.http;
        let mut values = Vec::from_iter(self.path.as_deref().map(Written::Path));
        values.extend(options.request_body.as_ref().map(|body| Written::Body(body.expose())));
        values.extend(options.headers.iter().map(HeaderTemplate::written));
        if let Some(user) = self.user.as_deref().filter(|_| self.is_http()) {
            match &options.password {
                Some(password) => {
                    values.extend([Written::User(user), Written::Password(password.source())]);
                }
                None => values.push(Written::Password(user)),
            }
        }
        values
    }

    /// Returns whether the preset sends a password, a token or a cookie to an HTTP server.
    pub fn has_credentials(&self) -> bool {
        self.is_http()
            && (self.user.is_some()
                || self.http.headers.iter().any(is_credential)
                || self.free_texts().any(|(_, text)| text.has_variables()))
    }

    /// Returns the path and the request body, if they are set, each with its key.
    pub fn free_texts(&self) -> impl Iterator<Item = (&'static str, FreeText<'_>)> {
        let body = self.http.request_body.as_ref().map(Secret::expose);
        let texts = [("path", self.path.as_deref()), ("request_body", body)];
        texts.into_iter().filter_map(|(key, text)| Some((key, FreeText(text?))))
    }

    /// Builds an `HttpCheck` from these settings. If they have a mistake, or an environment variable
    /// is missing or has an invalid value, the check is marked as disabled.
    pub(super) fn to_http_check(
        &self,
        server_name: Option<String>,
        environment: Environment<'_>,
    ) -> HttpCheck {
        let options = self.http.clone();

        let written = HttpCheck {
            server_name,
            method: self.method().to_string(),
            path: self.path.clone().unwrap_or_else(|| "/".to_string()),
            request_body: options.request_body,
            has_credentials: self.has_credentials(),
            status: self.status.clone(),
            body: self.body.clone(),
            body_absent: options.body_absent,
            json: options.json,
            json_tests: options.json_tests,
            redirects: options.redirects,
            ..HttpCheck::default()
        };
        let expanded = match self.mistakes().into_iter().next() {
            Some(mistake) => Err(mistake),
            None => self.expand_check(written.clone(), environment),
        };
        expanded.unwrap_or_else(|reason| HttpCheck { disabled: Some(reason), ..written })
    }

    /// Adds the headers to `check`, and replaces the variables in its path and body. The error
    /// message contains no value.
    fn expand_check(
        &self,
        mut check: HttpCheck,
        environment: Environment<'_>,
    ) -> Result<HttpCheck, String> {
        check.headers = self.expand_headers(environment)?;
        let mut secrets = Vec::new();
        for (template, header) in self.http.headers.iter().zip(&check.headers) {
            if template.value.has_variables() && is_plain_header(&header.name) {
                secrets.push(header.value.expose().to_string());
            }
        }

        let path = FreeText(&check.path).expand(environment, &mut |before, value| {
            let encoded = encode_for_path(before, &value);
            secrets.push(value);
            encoded
        });
        check.path = check_path(&path?)
            .map_err(|_| "the path is too long with the values of its variables")?;
        if let Some(body) = &mut check.request_body {
            let text = FreeText(body.expose()).expand(environment, &mut |_, value| {
                secrets.push(value.clone());
                value
            });
            *body = parse_request_body(&text?)
                .map_err(|_| "the request body is too long with the values of its variables")?;
        }

        secrets.sort_unstable();
        secrets.dedup();
        if secrets.len() > SECRETS_MAX {
            return Err(format!("the request has more than {SECRETS_MAX} variables"));
        }
        check.secrets = secrets.into_iter().map(Secret::new).collect();
        Ok(check)
    }

    /// Returns the custom headers with their environment variables expanded, followed by an
    /// `Authorization` header for Basic authentication if the preset has a user.
    fn expand_headers(&self, environment: Environment<'_>) -> Result<Vec<SecretHeader>, String> {
        let headers = self.http.headers.iter().map(|header| header.expand(environment));
        let mut headers = headers.collect::<Result<Vec<_>, _>>()?;
        if let Some(user) = &self.user {
            let password = self.http.password.clone().unwrap_or_default();
            let credentials = Credentials {
                user: user.parse::<Template>()?.expand(environment)?,
                password: password.expand(environment)?,
            };
            let value = credentials.basic_authorization();
            headers.push(SecretHeader::new("Authorization", value.expose())?);
        }
        Ok(headers)
    }
}

/// Percent-encodes a value for the position after `before` in a path and query. Outside the query,
/// `/` and `:` are kept, because tokens that span several segments are common.
fn encode_for_path(before: &str, value: &str) -> String {
    let encoded = percent_encode(value);
    if before.contains('?') { encoded } else { encoded.replace("%2F", "/").replace("%3A", ":") }
}

impl Entry for HttpCheck {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.validated_string("server_name", &mut self.server_name, "a host", check_server_name);
        keys.validated_string("method", &mut self.method, "a method in quotes", check_method);
        keys.validated_string("path", &mut self.path, "a path in quotes", check_path);
        keys.key("headers", &mut self.headers, read_secret_headers, |headers| {
            write_members(headers.iter().map(|it| (it.name.as_str(), quote(it.value.expose()))))
        });
        request_body_key(keys, &mut self.request_body);
        keys.flag("credentials", &mut self.has_credentials);
        keys.key("secrets", &mut self.secrets, read_secrets, |secrets| {
            spaced_list(secrets.iter().map(|secret| quote(secret.expose())))
        });
        keys.key("status", &mut self.status, read_statuses, |statuses| write_statuses(statuses));
        content_keys(keys, &mut self.body, &mut self.body_absent);
        json_keys(keys, &mut self.json, &mut self.json_tests);
        redirects_key(keys, &mut self.redirects);
        keys.validated_string("disabled", &mut self.disabled, "text in quotes", check_text);
    }
}

/// Parses or serializes a target's `http` key in an agent's configuration. The key makes the target
/// an HTTP check.
pub(super) fn http_key(keys: &mut Keys<'_, '_>, kind: &mut CheckKind) {
    let mut check = match kind {
        CheckKind::Http(check) => Some(Arc::clone(check)),
        _ => None,
    };
    let write = |check: &Arc<HttpCheck>| to_json_line(&**check);
    keys.key("http", &mut check, |cx| Some(Arc::new(cx.entry())), write);
    if let Some(check) = check {
        *kind = CheckKind::Http(check);
    }
}

fn request_body_key(keys: &mut Keys<'_, '_>, slot: &mut Option<Secret>) {
    // Treat the request body as a secret, because it often contains a login.
    let hides_secrets = keys.hides_secrets();
    let write = |body: &Secret| write_secret(Written::Body, body.expose(), hides_secrets);
    keys.key_or_empty("request_body", slot, |cx| cx.secret(parse_request_body), write);
}

fn content_keys(
    keys: &mut Keys<'_, '_>,
    body: &mut Option<String>,
    body_absent: &mut Option<String>,
) {
    keys.describe("text that the response must contain");
    keys.validated_string("body", body, "one exact text in quotes", check_text);
    keys.describe("text that the response must not contain");
    keys.validated_string("body_absent", body_absent, "one exact text in quotes", check_text);
}

fn redirects_key(keys: &mut Keys<'_, '_>, slot: &mut Option<Redirects>) {
    keys.text::<Redirects>("redirects", slot, "\"same-host\", \"any\" or \"none\"");
}

fn parse_request_body(text: &str) -> Result<Secret, String> {
    if text.len() > REQUEST_BODY_BYTES_MAX {
        return Err(format!("expected at most {REQUEST_BODY_BYTES_MAX} bytes"));
    }
    Ok(Secret::new(text))
}

fn check_method(text: &str) -> Result<String, String> {
    let is_valid = (1..=METHOD_BYTES_MAX).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'-');
    if !is_valid {
        return Err("expected a method such as \"POST\"".to_string());
    }
    Ok(text.to_ascii_uppercase())
}

/// Validates the path and query of a request.
pub fn check_path(text: &str) -> Result<String, String> {
    let is_valid = text.starts_with('/')
        && text.len() <= TEXT_BYTES_MAX / 2
        && text.bytes().all(|byte| byte.is_ascii_graphic());
    if !is_valid {
        return Err("expected a path such as \"/health\", without spaces".to_string());
    }
    Ok(text.to_string())
}

pub(super) fn check_server_name(name: &str) -> Result<String, String> {
    refuse_mistaken_host(name)?;
    if !is_host(name) {
        return Err("expected a host name such as \"www.example.org\"".to_string());
    }
    Ok(name.to_string())
}

fn check_text(text: &str) -> Result<String, String> {
    check_length(text.as_bytes()).map(|()| text.to_string())
}

pub(super) fn check_length(bytes: &[u8]) -> Result<(), String> {
    if !(1..=TEXT_BYTES_MAX).contains(&bytes.len()) {
        return Err(format!("expected 1 to {TEXT_BYTES_MAX} bytes"));
    }
    Ok(())
}

fn read_secret_headers(cx: &mut ParseContext<'_, '_>) -> Option<Vec<SecretHeader>> {
    // Allow one header more than `HEADERS_MAX`, because Basic authentication adds an
    // `Authorization` header to the user's own.
    read_headers(cx, HEADERS_MAX + 1, SecretHeader::new)
}

fn read_secrets(cx: &mut ParseContext<'_, '_>) -> Option<Vec<Secret>> {
    cx.list(SECRETS_MAX, |cx| cx.secret(parse_request_body))
}

/// Reads one status or a list of them.
fn read_statuses(cx: &mut ParseContext<'_, '_>) -> Option<Vec<StatusPattern>> {
    match cx.value.array() {
        None => Some(vec![read_status(cx)?]),
        Some(items) if items.is_empty() => {
            cx.problem("expected at least one status");
            None
        }
        Some(_) => cx.list(STATUSES_MAX, read_status),
    }
}

fn read_status(cx: &mut ParseContext<'_, '_>) -> Option<StatusPattern> {
    cx.or_report(scalar(cx.value).parse())
}

fn write_statuses(statuses: &[StatusPattern]) -> String {
    let write = |status: &StatusPattern| match status {
        StatusPattern::Code(_) => status.to_string(),
        StatusPattern::Class(_) => quote(&status.to_string()),
    };
    match statuses {
        [StatusPattern::Code(code)] => code.to_string(),
        _ => spaced_list(statuses.iter().map(write)),
    }
}

#[cfg(test)]
mod tests {
    use crate::base::units::AddressFilter;
    use crate::config::{agent_config_json, parse_agent_config, settings};
    use crate::fleet::{Fleet, KeyRule, parse_fleet};
    use crate::model::Target;

    const EVERY_OPTION: &str = r#"{ "preset": "https", "method": "PUT", "path": "/a", "headers": { "X-Key": "k ${TOKEN}", "X-Id": "literal-1" }, "request_body": "literal-2", "status": ["2xx", 401], "body": "a", "body_absent": "b", "json": { "a.b": [1,"é"], "c": null }, "json_tests": { "n": { "min": 1, "max": 2.5 }, "l": { "contains": {"a":1}, "not": [] } }, "redirects": "any", "user": "me", "password": "literal-3" }"#;

    fn parse(keys: &str, script: &str) -> Result<Fleet, String> {
        let text = format!(
            r#"{{"targets": [{{"name": "t", "address": "h:443", {keys} "script": {script}}}]}}"#
        );
        parse_fleet(text.as_bytes(), KeyRule::Waived)
            .map_err(|problems| problems.iter().map(|problem| format!("{problem}\n")).collect())
    }

    fn sent(fleet: &Fleet, token: Option<&str>) -> Vec<Target> {
        fleet.targets_to_send(&"local".parse().unwrap(), &|_| token.map(str::to_string))
    }

    #[test]
    fn options_are_saved_as_written_and_displayed_without_secrets() {
        let fleet = parse("", EVERY_OPTION).unwrap();
        assert!(fleet.to_json().contains(EVERY_OPTION), "{}", fleet.to_json());
        let shown =
            format!("{:?} {fleet:?} {:?}", settings(&fleet.targets[0]), sent(&fleet, Some("t")));
        assert!(shown.contains("${TOKEN}") && !shown.contains("literal"), "{shown}");

        let token_as_user = parse("", r#"{"preset": "http", "user": "literal"}"#).unwrap();
        assert!(!format!("{:?}", settings(&token_as_user.targets[0])).contains("literal"));
    }

    #[test]
    fn an_agent_receives_expanded_values_and_expands_nothing_itself() {
        let fleet = parse(r#""server_name": "shop", "cert": "trusted","#, EVERY_OPTION).unwrap();
        for (token, expected) in [
            (Some("${HOME}"), r#""X-Key": "k ${HOME}""#),
            (None, r#""disabled": "the environment variable TOKEN is not set""#),
        ] {
            let targets = sent(&fleet, token);
            let json = agent_config_json(&targets);
            assert!(json.contains(expected), "{json}");
            assert_eq!(parse_agent_config(json.as_bytes(), &AddressFilter::default()), Ok(targets));
        }
    }

    #[test]
    fn a_variable_in_the_path_or_body_is_a_credential() {
        let script = r#"{"preset": "http", "path": "/${env:A}?k=${env:A}", "request_body": "${env:A} ${A}"}"#;
        let fleet = parse("", script).unwrap();
        assert!(fleet.targets[0].has_credentials());
        let targets = sent(&fleet, Some("a/b+ c"));
        let json = agent_config_json(&targets);
        assert!(json.contains(r#""/a/b%2B%20c?k=a%2Fb%2B%20c""#), "{json}");
        assert!(json.contains(r#""a/b+ c ${A}""#), "{json}");
        assert_eq!(parse_agent_config(json.as_bytes(), &AddressFilter::default()), Ok(targets));

        let json = agent_config_json(&sent(&fleet, Some(&"x".repeat(5000))));
        assert!(json.contains("the path is too long") && !json.contains("xxx"), "{json}");
    }

    #[test]
    fn the_explicit_spelling_works_in_a_login_but_no_variable_in_a_host() {
        let fleet = |target: &str| {
            parse_fleet(format!(r#"{{"targets": [{target}]}}"#).as_bytes(), KeyRule::Waived)
        };
        let login = fleet(r#""t https://${env:U}:${env:P}@h/?k=${env:K}""#).unwrap();
        let json = agent_config_json(&sent(&login, Some("x")));
        assert!(json.contains("Basic eDp4") && json.contains("/?k=x"), "{json}");

        for target in [
            r#""t https://${HOST}/a""#,
            r#""https://me:pw@a.${env:HOST}""#,
            r#""t ${env:HOST}:443""#,
            r#""t=${HOST}:443""#,
            r#""t ping://${env:HOST}""#,
            r#""t dns://${HOST}/example.org""#,
            r#""t dns://h/${env:HOST}""#,
            r#"{"name": "t", "address": "${HOST}"}"#,
            r#"{"name": "t", "address": "h:1", "tls": true, "server_name": "${env:HOST}"}"#,
        ] {
            let problem = fleet(target).unwrap_err()[0].to_string();
            assert!(problem.contains("host name without environment variables"), "{problem}");
        }
    }

    #[test]
    fn invalid_options_are_explained_without_quoting_secrets() {
        for (options, expected) in [
            (r#""headers": "X-Key: hunter2""#, "expected an object such as"),
            (r#""headers": {"X-Key: hunter2": ""}"#, "without a colon"),
            (r#""headers": {"X-Key": "hunter2\n"}"#, "without line breaks"),
            (r#""headers": {"X-Key": "hunter2${"}"#, "expected a variable such as"),
            (r#""headers": {"A": "1", "a": "hunter2"}"#, "given twice"),
            (r#""headers": {"Content-Length": "1"}"#, "set automatically"),
            (r#""headers": {"Authorization": "hunter2"}, "user": "me""#, "remove one of the two"),
            (r#""password": "hunter2""#, "requires \"user\""),
            (r#""user": "hunter2\n""#, "expected a name"),
            (r#""request_body": {"password": "hunter2"}"#, "expected text in quotes"),
            (r#""body": ["a", "b"]"#, "expected one exact text"),
            (r#""body_absent": ["a", "b"]"#, "expected one exact text"),
            (r#""method": "GET /""#, "a method such as"),
            (r#""method": "HEAD", "body": "x""#, "has no body"),
            (r#""status": []"#, "at least one status"),
            (r#""status": ["6xx"]"#, "a class such as \"2xx\""),
            (r#""status": 99"#, "from 100 to 599"),
            (r#""json": {}"#, "expected 1 to 32 fields"),
            (r#""json": {"$.a": 1}"#, "without \"$.\""),
            (r#""json_tests": {"a": 1}"#, "for equality, use \"json\""),
            (r#""json_tests": {"a": {"matches": "x"}}"#, "unknown test"),
            (r#""json_tests": {"a": {"max": "a"}}"#, "expected a number"),
            (r#""json_tests": {"a": {"min_length": -1}}"#, "whole number"),
            (r#""json_tests": {"a": {"min": 10, "max": 9}}"#, "greater than max"),
            (r#""json_tests": {"a": {"min": 1, "contains": 1}}"#, "need a number"),
            (r#""json_tests": {"a": {"not": 1, "not": 2}}"#, "given twice"),
            (r#""json_tests": {"a": {"exists": false, "not": 1}}"#, "alone"),
            (r#""method": "HEAD", "json_tests": {"a": {"exists": true}}"#, "has no body"),
            (r#""redirects": true"#, "\"same-host\", \"any\" or \"none\""),
        ] {
            let problems = parse("", &format!(r#"{{"preset": "http", {options}}}"#)).unwrap_err();
            assert!(problems.contains(expected) && !problems.contains("hunter2"), "{problems}");
        }
        let problems = parse("", r#"{"preset": "mysql", "password": "x"}"#).unwrap_err();
        assert!(problems.contains("only applies to the presets \"http\""), "{problems}");
    }
}
