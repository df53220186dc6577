//! The settings of an HTTP check: the request to send, and what the response must satisfy.
//!
//! In a fleet file, these settings are options of the `http` and `https` presets, and may refer to
//! environment variables. The manager expands the variables and sends agents an [`HttpCheck`]. An
//! agent never expands variables in a configuration from a manager, because that would expose the
//! agent's environment.

mod json_field;
mod json_test;
mod secrets;

use std::fmt;
use std::str::FromStr;

pub use json_field::{compact_json, find_field};
pub use json_test::{JsonOperator, JsonTest};

use crate::base::keyword::words;
use crate::base::secret::{HeaderTemplate, Secret, SecretHeader, Template};

/// The HTTP headers that are always treated as credentials, even if their values don't come from
/// environment variables.
const CREDENTIAL_HEADERS: [&str; 3] = ["authorization", "proxy-authorization", "cookie"];

words! {
    /// Which redirects a check follows.
    pub enum Redirects {
        /// Follow only redirects to the same host. The scheme, the port and a leading `www.` may
        /// differ.
        SameHost = "same-host",
        Any = "any",
        None = "none",
    }
}

/// A status code, or a class of codes such as `2xx`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatusPattern {
    Code(u16),
    /// A class of status codes, identified by its first digit.
    Class(u16),
}

impl StatusPattern {
    /// The statuses that are accepted if a check lists none.
    pub const DEFAULT: [StatusPattern; 2] = [StatusPattern::Class(2), StatusPattern::Class(3)];

    pub fn matches(self, status: u16) -> bool {
        match self {
            StatusPattern::Code(code) => status == code,
            StatusPattern::Class(class) => status / 100 == class,
        }
    }

    pub fn is_redirect(self) -> bool {
        matches!(self, StatusPattern::Code(300..=399) | StatusPattern::Class(3))
    }
}

impl FromStr for StatusPattern {
    type Err = String;

    fn from_str(text: &str) -> Result<StatusPattern, String> {
        match (text.as_bytes(), text.parse()) {
            ([digit @ b'1'..=b'5', b'x' | b'X', b'x' | b'X'], _) => {
                Ok(StatusPattern::Class(u16::from(digit - b'0')))
            }
            (_, Ok(code @ 100..=599)) => Ok(StatusPattern::Code(code)),
            _ => Err("expected a code from 100 to 599, or a class such as \"2xx\"".to_string()),
        }
    }
}

impl fmt::Display for StatusPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StatusPattern::Code(code) => write!(f, "{code}"),
            StatusPattern::Class(class) => write!(f, "{class}xx"),
        }
    }
}

/// The options of an HTTP check, as written in a fleet file. Includes only those that a plain
/// send/expect script can't express.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HttpOptions {
    pub method: Option<String>,
    pub headers: Vec<HeaderTemplate>,
    pub request_body: Option<Secret>,
    /// The password for Basic authentication. The user name comes from the `user` field of the HTTP
    /// preset.
    pub password: Option<Template>,
    pub body_absent: Option<String>,
    pub json: Vec<JsonTest>,
    pub json_tests: Vec<JsonTest>,
    pub redirects: Option<Redirects>,
}

/// Returns whether a header contains a credential. A target with such a header is assigned only to
/// its explicitly listed agents, or to the built-in agent if it lists none.
pub fn is_credential(header: &HeaderTemplate) -> bool {
    header.value.has_variables()
        || CREDENTIAL_HEADERS.iter().any(|name| header.name.eq_ignore_ascii_case(name))
}

/// An HTTP check, in the form in which an agent runs it. For HTTPS, the handshake is a step in
/// the target's script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpCheck {
    /// The web site's host name, if it differs from the host in the target's address.
    pub server_name: Option<String>,
    pub method: String,
    /// The path and query.
    pub path: String,
    /// The custom headers, including the one for Basic authentication.
    pub headers: Vec<SecretHeader>,
    pub request_body: Option<Secret>,
    /// Whether any part of the request is a credential.
    pub has_credentials: bool,
    /// The text from the manager's environment that the agent couldn't otherwise know to be secret:
    /// values in the path or the body, and those of headers such as `User-Agent`.
    pub secrets: Vec<Secret>,
    /// The accepted statuses, or empty for [`StatusPattern::DEFAULT`].
    pub status: Vec<StatusPattern>,
    pub body: Option<String>,
    pub body_absent: Option<String>,
    pub json: Vec<JsonTest>,
    pub json_tests: Vec<JsonTest>,
    pub redirects: Option<Redirects>,
    /// The reason that the check can't run, such as a missing variable. Every probe reports it
    /// without connecting.
    pub disabled: Option<String>,
}

impl Default for HttpCheck {
    fn default() -> HttpCheck {
        HttpCheck {
            server_name: None,
            method: "GET".to_string(),
            path: "/".to_string(),
            headers: Vec::new(),
            request_body: None,
            has_credentials: false,
            secrets: Vec::new(),
            status: Vec::new(),
            body: None,
            body_absent: None,
            json: Vec::new(),
            json_tests: Vec::new(),
            redirects: None,
            disabled: None,
        }
    }
}

impl HttpCheck {
    /// Returns whether the check examines the body of the response.
    pub fn needs_body(&self) -> bool {
        self.body.is_some() || self.body_absent.is_some() || self.needs_json()
    }

    pub fn needs_json(&self) -> bool {
        !self.json.is_empty() || !self.json_tests.is_empty()
    }

    /// Returns whether the check follows any redirects. It doesn't if it expects only redirects.
    pub fn follows_redirects(&self) -> bool {
        let expects_redirects = self.status.contains(&StatusPattern::Class(3))
            || (!self.status.is_empty() && self.status.iter().all(|status| status.is_redirect()));
        self.redirects != Some(Redirects::None) && !expects_redirects
    }

    /// Returns the value of a custom header.
    pub fn header(&self, name: &str) -> Option<&str> {
        let header = self.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
        Some(header.value.expose())
    }

    /// Returns the host that a custom `Host` header names, without its port.
    pub fn site_in_header(&self) -> Option<&str> {
        let authority = self.header("host")?;
        let (rest, end) = authority.strip_prefix('[').map_or((authority, ':'), |rest| (rest, ']'));
        rest.split(end).next()
    }
}
