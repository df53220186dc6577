//! The settings of an e-mail receiver: its server, login, sender and recipients.

use std::fmt;
use std::str::FromStr;

use super::endpoint::{ServerUrl, UrlTemplate};
use crate::base::secret::{Credentials, Environment, Secret, Template};
use crate::base::text;
use crate::base::units::{HostPort, host_to_ascii};
use crate::model::script::CertRule;

/// Maximum number of recipients. Every server must accept this many (RFC 5321, section 4.5.3.1.8).
pub const RECIPIENTS_MAX: usize = 100;
/// Maximum length of an address (RFC 5321, section 4.5.3.1.3, less the angle brackets).
const ADDRESS_BYTES_MAX: usize = 254;
const DISPLAY_NAME_BYTES_MAX: usize = 200;

/// The standard port for submitting mail with STARTTLS (RFC 8314, section 3.3).
const STARTTLS_PORT: u16 = 587;
const IMPLICIT_TLS_PORT: u16 = 465;

/// The settings of a receiver that gets its messages by e-mail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MailSettings {
    pub server: UrlTemplate<SmtpUrl>,
    pub password: Option<Template>,
    /// The path of a private file that contains the password, as written in the configuration.
    pub password_file: Option<String>,
    pub from: Mailbox,
    pub to: Vec<Mailbox>,
    /// How to verify the server's certificate. If `None`, a trusted certificate is required only if
    /// the connection uses a login or implicit TLS.
    pub cert: Option<CertRule>,
}

impl MailSettings {
    /// Checks that the login is either absent, or consists of a user name and exactly one password.
    /// `credentials` holds any user name and password from the server's URL.
    pub fn check_login(&self, credentials: Option<&Credentials>) -> Result<(), String> {
        let has_user = credentials.is_some_and(|login| !login.user.expose().is_empty());
        let in_url = credentials.is_some_and(|login| !login.password.expose().is_empty());
        let sources = [in_url, self.password.is_some(), self.password_file.is_some()];
        let problem = match (has_user, sources.iter().filter(|is_given| **is_given).count()) {
            (false, 0) | (true, 1) => return Ok(()),
            (false, _) => {
                "the password needs a user name in the URL, as in alerts%40example.org@HOST"
            }
            (true, 0) => "the user name needs a password: add \"password_file\" or \"password\"",
            (true, _) => {
                "give only one of \"password\", \"password_file\" and a password in the URL"
            }
        };
        Err(problem.to_string())
    }

    /// Returns the server and the login, with all variables replaced. If the password is in
    /// `password_file`, the login's password is empty.
    ///
    /// # Errors
    ///
    /// Fails if a variable is missing or has an unsuitable value.
    pub fn resolve(
        &self,
        environment: Environment<'_>,
    ) -> Result<(SmtpUrl, Option<Credentials>), String> {
        let endpoint = self.server.resolve(environment)?;
        let mut login = endpoint.credentials;
        self.check_login(login.as_ref()).map_err(|reason| self.server.describe_invalid(reason))?;
        // An empty user name means that there is no login.
        login.take_if(|login| login.user == Secret::default());
        if let (Some(login), Some(password)) = (&mut login, &self.password) {
            login.password = password.expand(environment)?;
        }
        Ok((endpoint.url, login))
    }
}

/// An `smtp` or `smtps` URL without credentials.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SmtpUrl {
    /// Whether the connection uses TLS from the start, instead of STARTTLS.
    pub is_implicit_tls: bool,
    pub address: HostPort,
}

fn default_port(is_implicit_tls: bool) -> u16 {
    if is_implicit_tls { IMPLICIT_TLS_PORT } else { STARTTLS_PORT }
}

impl FromStr for SmtpUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<SmtpUrl, String> {
        let expected =
            "expected a URL such as \"smtp://user@host:587\" or \"smtps://user@host:465\"";
        let (scheme, authority) = text.split_once("://").ok_or(expected)?;
        let is_implicit_tls = scheme.eq_ignore_ascii_case("smtps");
        if !is_implicit_tls && !scheme.eq_ignore_ascii_case("smtp") {
            return Err(expected.to_string());
        }
        let mut authority = authority.trim_suffix('/').to_string();
        if authority.ends_with(']') || !authority.contains(':') {
            authority += &format!(":{}", default_port(is_implicit_tls));
        }
        let address: HostPort = authority.parse().map_err(|_| expected)?;
        // Providers call it an SMTP port too, but it always starts with TLS.
        let is_implicit_tls = is_implicit_tls || address.port == IMPLICIT_TLS_PORT;
        Ok(SmtpUrl { is_implicit_tls, address })
    }
}

impl fmt::Display for SmtpUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_implicit_tls { "smtps" } else { "smtp" };
        let address = self.address.to_string();
        let default_suffix = format!(":{}", default_port(self.is_implicit_tls));
        write!(f, "{scheme}://{}", address.trim_suffix(&default_suffix))
    }
}

impl ServerUrl for SmtpUrl {
    fn address(&self) -> &HostPort {
        &self.address
    }
}

/// An e-mail address with an optional display name: `Operations <ops@example.org>`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Mailbox {
    /// The display name, which has no control characters. It is empty if there is none.
    pub name: String,
    /// The address. It is ASCII, and needs no quoting in an SMTP command or a header.
    pub address: String,
}

impl Mailbox {
    /// Returns the part of the address after the `@`.
    pub fn domain(&self) -> &str {
        self.address.rsplit('@').next().unwrap_or_default()
    }
}

impl FromStr for Mailbox {
    type Err = String;

    fn from_str(text: &str) -> Result<Mailbox, String> {
        let expected = "expected one e-mail address such as \"ops@example.org\"";
        let text = text.trim_matches(' ');
        let named = text.strip_suffix('>').and_then(|rest| rest.split_once('<'));
        let (name, address) = named.unwrap_or(("", text));
        let name = name.trim_matches([' ', '"']);
        // An `@` in the display name suggests that the user wrote a list of addresses. Reject it,
        // because only the last address would be used.
        if name.len() > DISPLAY_NAME_BYTES_MAX
            || name.contains(text::needs_escaping)
            || name.contains('@')
        {
            return Err(expected.to_string());
        }

        let (local_part, domain) = address.split_once('@').ok_or(expected)?;
        if !local_part.is_ascii() {
            return Err("expected an address with only ASCII characters before the @".to_string());
        }
        let domain = host_to_ascii(domain);
        let address = format!("{local_part}@{domain}");
        let is_valid = is_dotted(local_part, is_atom_char)
            && is_dotted(&domain, |c| c.is_ascii_alphanumeric() || c == '-')
            && address.len() <= ADDRESS_BYTES_MAX;
        if !is_valid {
            return Err(expected.to_string());
        }
        Ok(Mailbox { name: name.to_string(), address })
    }
}

impl fmt::Display for Mailbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.name.is_empty() {
            return f.write_str(&self.address);
        }
        write!(f, "{} <{}>", self.name, self.address)
    }
}

/// Returns whether a character may appear in an atom, which is an unquoted word in a mail header
/// (RFC 5322, section 3.2.3).
pub fn is_atom_char(char: char) -> bool {
    char.is_ascii_alphanumeric() || "!#$%&'*+-/=?^_`{|}~".contains(char)
}

/// Returns whether `text` consists of non-empty runs of allowed characters, separated by dots.
fn is_dotted(text: &str, is_allowed: fn(char) -> bool) -> bool {
    text.split('.').all(|part| !part.is_empty() && part.chars().all(is_allowed))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::settings;
    use crate::fleet::{KeyRule, parse_fleet};
    use crate::model::alert::DeliveryMethod;

    #[test]
    fn each_scheme_has_its_default_port() {
        for (text, address, is_implicit_tls) in [
            ("smtps://h", "h:465", true),
            ("SMTP://h/", "h:587", false),
            ("smtp://h:25", "h:25", false),
            ("smtp://h:465", "h:465", true),
            ("smtps://[::1]", "[::1]:465", true),
        ] {
            let url: SmtpUrl = text.parse().unwrap();
            assert_eq!(url, SmtpUrl { is_implicit_tls, address: address.parse().unwrap() });
            assert_eq!(url.to_string().parse(), Ok(url));
        }
        for text in
            ["h:25", "https://h", "smtp://", "smtp://h:0", "smtp://h/path", "smtp://h?tls=1"]
        {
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
            let DeliveryMethod::Mail(mail) = &fleet.alerts[0].method else { panic!("{keys}") };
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
            assert!(
                problems.contains(expected) && !problems.contains("4711"),
                "{keys}: {problems}"
            );
        }
    }
}
