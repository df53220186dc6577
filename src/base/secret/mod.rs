//! Passwords, tokens and other text that must never be displayed.
//!
//! A configuration stores a [`Template`], which may refer to environment variables as `${NAME}`.
//! Expanding it yields a [`Secret`]. Neither type implements `Display`, and their `Debug` output
//! hides the text, so a secret can reach a message only through an explicit call.
//!
//! [`RequestPart`] defines which parts of a request are secret, and a [`Redactor`] removes them from
//! what a server sends back. [`Written`] applies that definition to the values of a configuration.

mod credentials;
mod definition;
mod free_text;
mod headers;
mod template;
mod written;

use std::fmt;

pub use credentials::{Credentials, split_login, split_user_info};
pub use definition::{
    RequestPart, Secrecy, has_secret_parameter, hide_sent, is_plain_header, redactor_for,
};
pub use free_text::FreeText;
pub use headers::{HEADERS_MAX, HeaderTemplate, SecretHeader};
pub use template::{Environment, Template};
pub use written::{Written, export_secrets};

pub use crate::base::text::redact::{HIDDEN, Redactor};

/// Sensitive text, which may be sent to its intended peer but must never be displayed.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Secret(String);

impl Secret {
    pub fn new(text: impl Into<String>) -> Secret {
        Secret(text.into())
    }

    /// Returns the text. The caller must keep it out of all messages.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN)
    }
}

#[cfg(test)]
mod tests;
