//! Applies the definition of a secret to the values of a configuration, before their variables are
//! expanded. This decides what is displayed, who may read the file, and which agents get a check.
//!
//! A value is displayed as it is written if, and only if, it spells out no secret. A reference to a
//! variable is none, but other text beside it is a possible secret.

use super::definition::{
    Secrecy, hide_sent, literal_secrecy, parameter_secrecy, path_keys, secret_path_parameters,
};
use super::template::{Part, describe_variables, has_variables, parse_parts};
use super::{FreeText, HIDDEN, RequestPart, split_login};
use crate::base::text::Join;
use crate::base::text::http::split_authority;

/// Minimum length of a user name that may really be an access token.
const TOKEN_BYTES_MIN: usize = 8;
/// The paths at which InfluxDB and its imitators accept results.
const WRITE_PATHS: [&str; 2] = ["/write", "/api/v2/write"];
/// The parameters of those paths that only say where and how to store the results.
const WRITE_PARAMETERS: [&str; 6] = ["db", "rp", "org", "orgID", "bucket", "precision"];

/// A value of a configuration that may contain a secret.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Written<'a> {
    /// A password, or a user name that has none and may therefore be a token.
    Password(&'a str),
    /// A user name beside a password. Some services take a token here, and ignore the password.
    User(&'a str),
    Header {
        name: &'a str,
        value: &'a str,
    },
    Body(&'a str),
    /// The path and query of a check.
    Path(&'a str),
    /// The data of a hand-written `send` step.
    Send(&'a [u8]),
    /// The URL of a mail server or a proxy.
    Url(&'a str),
    /// The URL of a database that accepts InfluxDB's line protocol.
    Export(&'a str),
    /// A URL that lets anybody who knows it post messages.
    Webhook(&'a str),
    /// The program of an alert, which may have been written together with its arguments.
    Program(&'a str),
    /// Text of unknown meaning, such as a program's argument or the template of a message.
    Opaque(&'a str),
}

impl<'a> Written<'a> {
    /// Returns the secrecy of what the file itself spells out.
    pub fn secrecy_in_file(self) -> Secrecy {
        let parts = self.parts();
        match self {
            Written::Path(path) => RequestPart::Path(path).secrecy(),
            Written::Webhook(url) if !has_variables(&parts) => {
                Url::split(url).secrecy().max(Secrecy::Secret)
            }
            Written::Url(url) | Written::Webhook(url) => Url::split(url).secrecy(),
            Written::Export(written) => {
                let url = Url::split(written);
                Url { rest: &export_secrets(url.rest, written), ..url }.secrecy()
            }
            Written::User(user) if !may_be_token(user) => Secrecy::None,
            Written::Program(program) if !program.contains(' ') => Secrecy::None,
            _ if has_variables(&parts) => literal_secrecy(&parts),
            Written::Password("") | Written::Opaque("") => Secrecy::None,
            Written::Password(_) => Secrecy::Credential,
            Written::Header { name, value } => RequestPart::Header { name, value }.secrecy(),
            Written::Body(body) => RequestPart::Body(body).secrecy(),
            Written::Send(bytes) => RequestPart::Send(bytes).secrecy(),
            Written::User(_) | Written::Program(_) | Written::Opaque(_) => Secrecy::Possible,
        }
    }

    /// Returns the secrecy of what an agent gets, which includes the values of variables.
    pub fn secrecy_expanded(self) -> Secrecy {
        let variables = if has_variables(&self.parts()) { Secrecy::Secret } else { Secrecy::None };
        self.secrecy_in_file().max(variables)
    }

    /// Returns the value for display.
    pub fn shown(self) -> String {
        match self {
            Written::Send(bytes) => String::from_utf8_lossy_owned(hide_sent(bytes)),
            Written::Path(path) => hide_in_path(path),
            Written::Export(url) if self.secrecy_in_file() == Secrecy::None => url.to_string(),
            Written::Url(url) | Written::Export(url) | Written::Webhook(url) => {
                Url::split(url).shown()
            }
            Written::Program(program) => match program.split_once(' ') {
                Some((first_word, _)) => format!("{first_word} {HIDDEN}"),
                None => program.to_string(),
            },
            _ if self.secrecy_in_file() > Secrecy::None => match self.parts() {
                parts if has_variables(&parts) => format!("{HIDDEN}{}", describe_variables(&parts)),
                _ => HIDDEN.to_string(),
            },
            Written::Header { value: text, .. }
            | Written::Password(text)
            | Written::User(text)
            | Written::Body(text)
            | Written::Opaque(text) => text.to_string(),
        }
    }

    /// Splits the value around its variables. Returns nothing if it can't have any.
    fn parts(self) -> Vec<Part<'a>> {
        match self {
            Written::Body(text) | Written::Path(text) => FreeText(text).parts(),
            Written::Header { value: text, .. }
            | Written::Password(text)
            | Written::User(text)
            | Written::Url(text)
            | Written::Export(text)
            | Written::Webhook(text) => template_parts(text),
            Written::Send(_) | Written::Program(_) | Written::Opaque(_) => Vec::new(),
        }
    }
}

/// Returns `target`, the path and query of an export, without the parts that can't be secret.
///
/// A part that the `written` URL doesn't spell out comes from a variable, and is kept.
pub fn export_secrets(target: &str, written: &str) -> String {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let path = if WRITE_PATHS.contains(&path) && written.contains(path) { "" } else { path };
    let parameters =
        query.split('&').filter(|it| !(is_write_parameter(it) && written.contains(it)));
    format!("{path}?{}", parameters.join("&"))
}

/// Returns whether this is one of the [`WRITE_PARAMETERS`], with nothing but a name as its value.
fn is_write_parameter(parameter: &str) -> bool {
    let (name, value) = parameter.split_once('=').unwrap_or_default();
    WRITE_PARAMETERS.contains(&name)
        && value.chars().all(|c| c.is_alphanumeric() || "-_./%+@".contains(c))
}

fn may_be_token(user: &str) -> bool {
    let is_address = user.contains('@') || user.contains("%40");
    user.len() >= TOKEN_BYTES_MIN && !is_address
}

fn hide_in_path(path: &str) -> String {
    let mut hidden = path.to_string();
    for key in path_keys(path) {
        hidden = hidden.replacen(key, HIDDEN, 1);
    }
    for parameter in secret_path_parameters(path) {
        let (name, _) = parameter.split_once('=').unwrap_or_default();
        hidden = hidden.replacen(&format!(";{parameter}"), &format!(";{name}={HIDDEN}"), 1);
    }
    let Some((path, query)) = hidden.split_once('?') else { return hidden };
    let parameters = query.split('&').map(|parameter| match parameter.split_once('=') {
        _ if parameter_secrecy(parameter) == Secrecy::None => parameter.to_string(),
        Some((name, value)) if !matches!(value, "" | "=") => format!("{name}={HIDDEN}"),
        _ => HIDDEN.to_string(),
    });
    format!("{path}?{}", parameters.join("&"))
}

fn template_parts(text: &str) -> Vec<Part<'_>> {
    parse_parts(text).unwrap_or_else(|| vec![Part::Literal(text)])
}

/// The URL of a receiver or an export. Any of its parts may be empty or contain variables.
struct Url<'a> {
    /// The scheme and `://`.
    scheme: &'a str,
    login: &'a str,
    host: &'a str,
    /// The path and the query.
    rest: &'a str,
}

impl<'a> Url<'a> {
    fn split(url: &'a str) -> Url<'a> {
        let first_delimiter = split_authority(url).0.len();
        let Some(at) = url.find("://").filter(|at| *at < first_delimiter) else {
            // The URL begins with a variable, whose value may end anywhere in the path.
            let (host, rest) = url.split_at(url.find('}').map_or(0, |at| at + 1));
            return Url { scheme: "", login: "", host, rest };
        };
        let (scheme, rest) = url.split_at(at + "://".len());
        let (authority, rest) = split_authority(rest);
        let (login, host) = authority.rsplit_once('@').unwrap_or(("", authority));
        Url { scheme, login, host, rest }
    }

    fn secrecy(&self) -> Secrecy {
        self.login_secrecy().max(self.rest_secrecy())
    }

    fn login_secrecy(&self) -> Secrecy {
        let (user, password) = match split_login(self.login) {
            Some((user, password)) if !password.is_empty() => (user, password),
            // A mail server's password has a key of its own.
            _ if self.scheme.to_ascii_lowercase().starts_with("smtp") => (self.login, ""),
            _ => ("", self.login),
        };
        Written::Password(password).secrecy_in_file().max(Written::User(user).secrecy_in_file())
    }

    fn rest_secrecy(&self) -> Secrecy {
        let (_, query) = self.rest.split_once('?').unwrap_or_default();
        // `p` is the password in version 1 of InfluxDB's API.
        let parameters = query.split('&').filter(|parameter| !parameter.contains("${"));
        let secrecies = parameters.map(|parameter| {
            if parameter.starts_with("p=") { Secrecy::Secret } else { parameter_secrecy(parameter) }
        });
        secrecies.fold(literal_secrecy(&template_parts(self.rest)), Secrecy::max)
    }

    fn shown(&self) -> String {
        let Url { scheme, login, host, rest } = *self;
        let login = if self.login_secrecy() > Secrecy::None { "…" } else { login };
        let at = if login.is_empty() { "" } else { "@" };
        let rest = if self.rest_secrecy() > Secrecy::None { "/…" } else { rest };
        format!("{scheme}{login}{at}{host}{rest}")
    }
}

#[cfg(test)]
mod tests {
    use super::Written::*;
    use super::*;

    #[test]
    fn a_value_is_hidden_exactly_if_it_spells_out_a_secret() {
        let header = |name, value| Header { name, value };
        for (value, secrecy, shown) in [
            (Password("pw"), Secrecy::Credential, "***"),
            (Password("${PW}"), Secrecy::None, "${PW}"),
            (Password("a$${PW}"), Secrecy::Credential, "***"),
            (User("admin"), Secrecy::None, "admin"),
            (User("me@example.org"), Secrecy::None, "me@example.org"),
            (User("${LOGIN_NAME}"), Secrecy::None, "${LOGIN_NAME}"),
            (User("0123-4567"), Secrecy::Possible, "***"),
            (Program("./notify"), Secrecy::None, "./notify"),
            (Program("curl -u me:pw"), Secrecy::Possible, "curl ***"),
            (header("Accept", "*/*"), Secrecy::None, "*/*"),
            (header("X-Tenant", "a"), Secrecy::Secret, "***"),
            (header("Authorization", "Bearer ${T}"), Secrecy::None, "Bearer ${T}"),
            (header("Authorization", "${SCHEME} k3y"), Secrecy::Possible, "***${SCHEME}"),
            (header("Cookie", "id=${A}; s=${B}"), Secrecy::None, "id=${A}; s=${B}"),
            (header("Cookie", "id=k3y; s=${B}"), Secrecy::Possible, "***${B}"),
            (Body(r#"{"pw": "${env:A}"}"#), Secrecy::None, r#"{"pw": "${env:A}"}"#),
            (Body("${A}"), Secrecy::Secret, "***"),
            (Path("/a?"), Secrecy::None, "/a?"),
            (Path("/a/f3A9c1D07be24Xq8Lm/b?c=d"), Secrecy::Likely, "/a/***/b?c=***"),
            (Path("/a/${env:CUSTOMER2027HOOKKEY}"), Secrecy::None, "/a/${env:CUSTOMER2027HOOKKEY}"),
            (Path("/?token=${env:A}&b=c"), Secrecy::Possible, "/?token=${env:A}&b=***"),
            (Path("/?token=${env:A}k3y${env:B}"), Secrecy::Possible, "/?token=***"),
            (Path("/?a=${env:A}&apiKey=k3y"), Secrecy::Secret, "/?a=${env:A}&apiKey=***"),
            (Send(b"PING\r\n"), Secrecy::None, "PING\r\n"),
            (Send(b"AUTH k3y7\r\n"), Secrecy::Likely, "AUTH ***\r\n"),
            (Url("http://proxy:3128/"), Secrecy::None, "http://proxy:3128/"),
            (Url("http://k3y@h"), Secrecy::Credential, "http://…@h"),
            (Url("http://me:${PW}@h"), Secrecy::None, "http://me:${PW}@h"),
            (Url("http://me:pw@${HOST}"), Secrecy::Credential, "http://…@${HOST}"),
            (Url("http://h/write?db=a&p=b"), Secrecy::Secret, "http://h/…"),
            (Url("smtps://me@example.org@h"), Secrecy::None, "smtps://me@example.org@h"),
            (Url("smtps://0123-4567@h"), Secrecy::Possible, "smtps://…@h"),
            (Webhook("https://h/topic"), Secrecy::Secret, "https://h/…"),
            (Webhook("https://h/${TOPIC}"), Secrecy::None, "https://h/${TOPIC}"),
            (Webhook("https://${HOST}/topic"), Secrecy::Possible, "https://${HOST}/…"),
            (Webhook("${URL}topic?to=http://a"), Secrecy::Likely, "${URL}/…"),
            (Opaque("${A}"), Secrecy::Possible, "***"),
        ] {
            assert_eq!((value.secrecy_in_file(), &*value.shown()), (secrecy, shown));
        }
    }
}
