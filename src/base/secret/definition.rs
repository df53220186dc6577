//! The definition of a secret. It decides which agents get a check, which headers follow a
//! redirect, whether a fleet file is made private, and what is redacted.
//!
//! | part of a request | secrecy |
//! |---|---|
//! | a login, or a header with a name such as `Authorization` or `X-Api-Key` | credential |
//! | a variable's value, a body, any other header except a [plain](is_plain_header) one, or a parameter with a name such as `token` | secret |
//! | any other long query value, a part of the path that looks like a key, or the arguments in a hand-written `send` step | likely |
//! | a short query value | possible |
//!
//! Values and their words are redacted, while keys, names and commands stay readable.

use super::template::Part;
use super::{Credentials, FreeText};
use crate::base::crypto::{base64_decode, base64_string};
use crate::base::json::{self, Kind, Value};
use crate::base::text::redact::{Redactor, is_secret_name};

/// The headers whose literal values can't be secret, besides those that start with `Accept`.
const PLAIN_HEADERS: [&str; 4] = ["user-agent", "content-type", "host", "cache-control"];
/// The short names of secret query parameters, which would match too much as parts of a name.
const SECRET_PARAMETERS: [&str; 7] = ["jsessionid", "jwt", "pass", "pw", "pwd", "sig", "signature"];
/// Common words in the names of parameters that only happen to contain `auth` or `key`.
const PLAIN_PARAMETERS: [&str; 4] = ["author", "authors", "keyword", "keywords"];
/// Minimum length of a query value that is taken for a key, whatever its name.
const KEY_BYTES_MIN: usize = 8;
/// Minimum length of a run of letters and digits that is taken for a key in a path, where long words
/// and numbers are common.
const PATH_KEY_BYTES_MIN: usize = 16;
/// The lengths of the groups of digits in a UUID.
const UUID_GROUPS: [usize; 5] = [8, 4, 4, 4, 12];
/// The words that introduce the token in an `Authorization` header.
const AUTH_SCHEMES: [&str; 3] = ["basic", "bearer", "token"];
/// Maximum length of an upper-case word that is taken for a protocol's command, such as `STARTTLS`.
const COMMAND_BYTES_MAX: usize = 8;

/// How likely it is that something is secret, in ascending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Secrecy {
    #[default]
    None,
    /// It is hidden on display, and no command writes it where the host's other users can read it.
    Possible,
    /// It is also kept from the agents in groups, unless they are named, or have found its
    /// private address with this very check.
    Likely,
    /// Only naming an agent in a group sends it there, and any edit closes its file to other users.
    Secret,
    /// A secret that is known to be a password or token.
    Credential,
}

/// Something that a probe or a delivery sends to a server.
#[derive(Clone, Copy)]
pub enum RequestPart<'a> {
    Login {
        user: &'a str,
        password: &'a str,
    },
    /// Text that comes from an environment variable.
    Variable(&'a str),
    Header {
        name: &'a str,
        value: &'a str,
    },
    Body(&'a str),
    /// The path of a URL, with its query.
    Path(&'a str),
    /// The data of a hand-written `send` step.
    Send(&'a [u8]),
}

impl RequestPart<'_> {
    pub fn secrecy(self) -> Secrecy {
        match self {
            RequestPart::Login { .. } => Secrecy::Credential,
            RequestPart::Header { name, .. } if is_plain_header(name) => Secrecy::None,
            RequestPart::Header { name, .. } if is_secret_name(name) => Secrecy::Credential,
            RequestPart::Header { .. } | RequestPart::Variable(_) | RequestPart::Body(_) => {
                Secrecy::Secret
            }
            RequestPart::Path(path) => {
                let (_, query) = path.split_once('?').unwrap_or_default();
                let parameters = query.split('&').chain(secret_path_parameters(path));
                let keys = path_keys(path).map(|_| Secrecy::Likely);
                parameters.map(parameter_secrecy).chain(keys).max().unwrap_or_default()
            }
            RequestPart::Send(bytes) if hide_sent(bytes) == bytes => Secrecy::None,
            RequestPart::Send(bytes) => {
                let text = String::from_utf8_lossy(bytes);
                let highest = http_parts(&text).into_iter().map(RequestPart::secrecy).max();
                highest.unwrap_or(Secrecy::Likely).min(Secrecy::Likely)
            }
        }
    }

    /// Adds the secrets in this part to `redactor`.
    pub fn add_to(self, redactor: &mut Redactor) {
        match self {
            RequestPart::Login { user, password } => {
                // HTTP and SMTP send a login in these base64 forms.
                let pairs = [format!("{user}:{password}"), format!("\0{user}\0{password}")];
                for text in [user, password, &pairs[0], &pairs[1]] {
                    redactor.add(&base64_string(text.as_bytes()));
                }
                redactor.add(user);
                redactor.add(password);
            }
            RequestPart::Variable(value) => add_with_words(redactor, value),
            RequestPart::Header { name, .. } if is_plain_header(name) => {}
            RequestPart::Header { value, .. } => add_header_value(redactor, value),
            RequestPart::Body(body) => add_body(redactor, body),
            RequestPart::Path(path) => {
                add_form_values(redactor, path.split_once('?').unwrap_or_default().1);
                secret_path_parameters(path).for_each(|it| add_form_values(redactor, it));
                path_keys(path).for_each(|key| redactor.add(key));
            }
            RequestPart::Send(bytes) => add_sent(redactor, &String::from_utf8_lossy(bytes)),
        }
    }
}

impl<'a> From<&'a Credentials> for RequestPart<'a> {
    fn from(login: &'a Credentials) -> RequestPart<'a> {
        RequestPart::Login { user: login.user.expose(), password: login.password.expose() }
    }
}

/// Returns a redactor for the answers to a request that consists of `parts`.
pub fn redactor_for<'a>(parts: impl IntoIterator<Item = RequestPart<'a>>) -> Redactor {
    let mut redactor = Redactor::default();
    for part in parts {
        part.add_to(&mut redactor);
    }
    redactor
}

/// Returns whether a literal value of this header can't be secret.
pub fn is_plain_header(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    name == "accept" || name.starts_with("accept-") || PLAIN_HEADERS.contains(&name.as_str())
}

/// Returns the parameters such as `;jsessionid=VALUE` in `path` whose names mark them as secret.
pub(super) fn secret_path_parameters(path: &str) -> impl Iterator<Item = &str> {
    let parameters = path.split(';').skip(1).filter_map(|rest| rest.split(['/', '?', '&']).next());
    parameters.filter(|parameter| parameter_secrecy(parameter) == Secrecy::Secret)
}

/// Returns the segments of `path` that look like a key, as in the URL of a webhook.
pub(super) fn path_keys(path: &str) -> impl Iterator<Item = &str> {
    let segments = path.split(['?', ';']).next().unwrap_or_default().split('/');
    segments.filter(|segment| looks_like_key(segment) && !FreeText(segment).has_variables())
}

fn looks_like_key(segment: &str) -> bool {
    let is_random = |word: &str| {
        word.len() >= PATH_KEY_BYTES_MIN
            && word.contains(char::is_numeric)
            && word.contains(char::is_alphabetic)
    };
    segment.split(|c: char| !c.is_ascii_alphanumeric()).any(is_random)
        || segment.split('-').map(str::len).eq(UUID_GROUPS)
}

/// Returns whether a parameter in `path` or its query has the name of a secret.
pub fn has_secret_parameter(path: &str) -> bool {
    path.split(['?', '&', ';']).skip(1).any(is_named_as_secret)
}

/// Returns the secrecy of a query's `name=value`, not counting the values of its variables.
pub(super) fn parameter_secrecy(parameter: &str) -> Secrecy {
    if parameter.is_empty() || FreeText(parameter).has_variables() {
        return literal_secrecy(&FreeText(parameter).parts());
    }
    if is_named_as_secret(parameter) {
        Secrecy::Secret
    } else if form_value(parameter).len() >= KEY_BYTES_MIN {
        Secrecy::Likely
    } else {
        Secrecy::Possible
    }
}

/// Returns whether `name=value` has a value, and a name such as `token`.
fn is_named_as_secret(parameter: &str) -> bool {
    let (name, value) = parameter.split_once('=').unwrap_or_default();
    let name = name.to_ascii_lowercase();
    let is_secret = name.split(|c: char| !c.is_ascii_alphabetic()).any(|word| {
        SECRET_PARAMETERS.contains(&word)
            || (is_secret_name(word) && !PLAIN_PARAMETERS.contains(&word))
    });
    is_secret && !value.is_empty()
}

/// Judges the text around variables. Punctuation and the labels of variables are not secret.
pub(super) fn literal_secrecy(parts: &[Part<'_>]) -> Secrecy {
    for (index, part) in parts.iter().enumerate() {
        let Part::Literal(text) = *part else { continue };
        let is_before_variable = matches!(parts.get(index + 1), Some(Part::Variable { .. }));
        let text = if is_before_variable { without_label(text) } else { text };
        if text.contains(char::is_alphanumeric) {
            return Secrecy::Possible;
        }
    }
    Secrecy::None
}

/// Removes what names the following value, as in `Bearer `, `session=` or `"password": "`.
fn without_label(text: &str) -> &str {
    let text = text.trim_end_matches([' ', '"']);
    match text.strip_suffix('=').or(text.strip_suffix("\":")) {
        Some(rest) => rest.trim_end_matches(|c: char| c.is_alphanumeric() || "_-".contains(c)),
        None if AUTH_SCHEMES.iter().any(|scheme| text.eq_ignore_ascii_case(scheme)) => "",
        None => text,
    }
}

/// Returns the data of a `send` step for display.
pub fn hide_sent(bytes: &[u8]) -> Vec<u8> {
    redactor_for([RequestPart::Send(bytes)]).redact_bytes(bytes)
}

fn add_header_value(redactor: &mut Redactor, value: &str) {
    add_with_words(redactor, value);
    let Some(encoded) = value.strip_prefix("Basic ") else { return };
    let mut decoded = Vec::new();
    base64_decode(encoded.as_bytes(), &mut decoded);
    if let Some((user, password)) = String::from_utf8_lossy(&decoded).split_once(':') {
        RequestPart::Login { user, password }.add_to(redactor);
    }
}

/// Adds a value and each of its words, since a server that splits `tenant/key` may repeat a key
/// that is too short to be recognized as a run of the whole value.
fn add_with_words(redactor: &mut Redactor, value: &str) {
    redactor.add(value);
    value.split([' ', ',', ';', '=', '"', ':', '/']).for_each(|word| redactor.add(word));
}

/// Adds the values in a JSON, XML or form body. Any other body is secret as a whole.
fn add_body(redactor: &mut Redactor, body: &str) {
    let body = body.trim();
    if let Ok(document) = json::parse(body.as_bytes()) {
        add_json_values(redactor, document);
    } else if body.starts_with('<') {
        for element in body.split('<') {
            let (tag, content) = element.split_once('>').unwrap_or(("", element));
            add_quoted(redactor, tag);
            redactor.add(content.trim());
            redactor.add(tag.strip_prefix("![CDATA[").unwrap_or_default().trim_end_matches(']'));
        }
    } else if body.contains('=') && !body.contains(char::is_whitespace) {
        add_form_values(redactor, body);
    } else {
        add_with_words(redactor, &body.replace(['\r', '\n'], " "));
    }
}

fn add_json_values(redactor: &mut Redactor, value: Value<'_>) {
    match value.kind() {
        Kind::String(text) => {
            redactor.add(&text);
            // A string may hold a query with its own strings, as in GraphQL.
            add_quoted(redactor, &text);
        }
        Kind::Number(digits) => redactor.add(digits),
        Kind::Array => value.each_item(|item| add_json_values(redactor, item)),
        Kind::Object => value.each_member(|member| add_json_values(redactor, member.value)),
        _ => {}
    }
}

fn add_quoted(redactor: &mut Redactor, text: &str) {
    text.split(['"', '\'']).skip(1).step_by(2).for_each(|quoted| redactor.add(quoted));
}

/// Adds the values in `a=1&b=2`.
fn add_form_values(redactor: &mut Redactor, form: &str) {
    form.split('&').for_each(|parameter| redactor.add(form_value(parameter)));
}

/// Returns the value in `name=value`. A parameter without a value may itself be a token, and so may
/// one that ends in the padding of base64.
fn form_value(parameter: &str) -> &str {
    match parameter.split_once('=') {
        Some((_, value)) if !matches!(value, "" | "=") => value,
        _ => parameter,
    }
}

/// Splits the data of a `send` step into parts. Returns none unless it is an HTTP request.
fn http_parts(text: &str) -> Vec<RequestPart<'_>> {
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((text, ""));
    let mut lines = head.lines();
    let Some((start, _)) = lines.next().and_then(|line| line.rsplit_once(" HTTP/1.")) else {
        return Vec::new();
    };
    let mut parts = vec![RequestPart::Path(start)];
    for line in lines.filter(|line| *line != "Connection: close") {
        let (name, value) = line.split_once(':').unwrap_or(("", line));
        parts.push(RequestPart::Header { name, value: value.trim() });
    }
    if !body.is_empty() {
        parts.push(RequestPart::Body(body));
    }
    parts
}

/// Adds the secrets in the data of a `send` step. An HTTP request is treated like an HTTP check.
fn add_sent(redactor: &mut Redactor, text: &str) {
    let parts = http_parts(text);
    if !parts.is_empty() {
        return parts.into_iter().for_each(|part| part.add_to(redactor));
    }

    // Binary protocols have their text between bytes that aren't printable.
    for line in text.split(|char: char| char.is_control() || char == char::REPLACEMENT_CHARACTER) {
        let (first_word, arguments) = line.split_once(' ').unwrap_or((line, ""));
        let is_command = first_word.len() <= COMMAND_BYTES_MAX
            && first_word.bytes().all(|byte| byte.is_ascii_uppercase());
        if line.starts_with(['{', '<']) {
            add_body(redactor, line);
        } else {
            add_with_words(redactor, if is_command { arguments } else { line });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::RequestPart::*;
    use super::*;

    fn header(name: &str) -> RequestPart<'_> {
        Header { name, value: "tenant/k3y7" }
    }

    #[test]
    fn each_part_has_its_secrecy() {
        for (index, (part, expected)) in [
            (Login { user: "me", password: "" }, Secrecy::Credential),
            (header("x-api-KEY"), Secrecy::Credential),
            (header("X-Tenant"), Secrecy::Secret),
            (header("Acceptance"), Secrecy::Secret),
            (header("Accept-Language"), Secrecy::None),
            (header("HOST"), Secrecy::None),
            (Variable("1"), Secrecy::Secret),
            (Body("{}"), Secrecy::Secret),
            (Path("/a?b"), Secrecy::Possible),
            (Path("/a"), Secrecy::None),
            (Path("/?a=b&access_token=c"), Secrecy::Secret),
            (Path("/?X-Amz-Signature=c"), Secrecy::Secret),
            (Path("/?authorization=c"), Secrecy::Secret),
            (Path("/?author_id=1&keyword=token&design=a&token="), Secrecy::Possible),
            (Send(b"PING\r\n"), Secrecy::None),
            (Path("/?a=1234567&1234567"), Secrecy::Possible),
            (Path("/?a=12345678"), Secrecy::Likely),
            (Path("/?a=b&1234567="), Secrecy::Likely),
            (Path("/hook/f3A9c1D07be24Xq8Lm"), Secrecy::Likely),
            (Path("/bot1234567:AAHdqTcvCH1vGWJxfSeofSAs0K5PALDsaw/getMe"), Secrecy::Likely),
            (Path("/ping/5bf66975-d4c7-4bf5-bcc8-b8d8a82ea278?a=b"), Secrecy::Likely),
            (Path("/blog/2026/ten-years-of-ipv6-in-our-network.html"), Secrecy::None),
            (Path("/wiki/Datenschutzerklaerung/order/12345678901234567"), Secrecy::None),
            (Send(b"AUTH k3y7"), Secrecy::Likely),
            (Send(b"GET /?format=json HTTP/1.0\r\n\r\n"), Secrecy::Possible),
            (Send(b"GET / HTTP/1.0\r\nX-Api-Key: k3y7\r\n\r\n"), Secrecy::Likely),
        ]
        .into_iter()
        .enumerate()
        {
            assert_eq!(part.secrecy(), expected, "row {index}");
        }
    }

    #[test]
    fn values_are_redacted_and_keys_stay_readable() {
        let request = b"GET /page?id=k3y7 HTTP/1.1\r\nHost: shop\r\nX-Id: t0ken\r\n\r\n";
        for (part, text, expected) in [
            (Login { user: "anna", password: "k3y7" }, "anna k3y7 YW5uYTprM3k3", "*** *** ***"),
            (Header { name: "A", value: "Basic YW5uYTprM3k3" }, "bad k3y7", "bad ***"),
            (header("X-Id"), "unknown key k3y7", "unknown key ***"),
            (header("User-Agent"), "unknown k3y7", "unknown k3y7"),
            (
                Body(r#"{"status":["k3y7",4471,true]}"#),
                "status k3y7 4471 true",
                "status *** *** true",
            ),
            (Body(r#"{"q":"login(pin:\"k3y7\")"}"#), "login: k3y7", "login: ***"),
            (Body("status=k3y7&name=a%2Fb%2F"), "status k3y7 a/b/", "status *** ***"),
            (Body("<login id='t0ken'>k3y7</login>"), "login t0ken k3y7", "login *** ***"),
            (Body("anna\nk3y7"), "bad k3y7", "bad ***"),
            (Path("/health?token=k3y7&t0ken"), "/health?token=k3y7&t0ken", "/health?token=***&***"),
            (Path("/hook/f3A9c1D07be24Xq8Lm"), "no /hook/f3A9c1D07be24Xq8Lm", "no /hook/***"),
            (Send(b"AUTH anna k3y7\r\nPING\r\n"), "AUTH k3y7, PING", "AUTH ***, PING"),
            (Send(b"\x10\xff\x04k3y7\x00"), "bad k3y7", "bad ***"),
            (Send(request), "HTTP/1.1 shop/page k3y7 t0ken", "HTTP/1.1 shop/page *** ***"),
        ] {
            assert_eq!(redactor_for([part]).redact(text), expected);
        }
    }
}
