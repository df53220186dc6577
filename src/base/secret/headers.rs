//! The custom HTTP headers of a check or an alert receiver.

use super::{Environment, Secret, Template, Written};
use crate::base::text::http::{is_header_value, is_token};

/// Maximum number of custom headers in one request.
pub const HEADERS_MAX: usize = 32;
const NAME_BYTES_MAX: usize = 128;
/// Maximum length of a header value. Common servers reject longer header lines.
const VALUE_BYTES_MAX: usize = 8192;

/// An HTTP header as written in the configuration, before environment variables are expanded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeaderTemplate {
    pub name: String,
    pub value: Template,
}

/// A valid header that is ready to be sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecretHeader {
    pub name: String,
    pub value: Secret,
}

impl HeaderTemplate {
    /// Validates a header's name and value. The error message includes neither of them.
    pub fn new(name: &str, value: &str) -> Result<HeaderTemplate, String> {
        check_header(name, value)?;
        Ok(HeaderTemplate { name: name.to_string(), value: value.parse()? })
    }

    pub fn written(&self) -> Written<'_> {
        Written::Header { name: &self.name, value: self.value.source() }
    }

    /// Expands the environment variables in the header's value.
    ///
    /// # Errors
    ///
    /// Fails if a variable is missing or makes the value invalid. The message names the variable.
    pub fn expand(&self, environment: Environment<'_>) -> Result<SecretHeader, String> {
        let value = self.value.expand(environment)?;
        SecretHeader::new(&self.name, value.expose())
            .map_err(|expected| format!("{} in {}: {expected}", self.value.redacted(), self.name))
    }
}

impl SecretHeader {
    /// Validates a header's name and value. The error message includes neither of them.
    pub fn new(name: &str, value: &str) -> Result<SecretHeader, String> {
        check_header(name, value)?;
        Ok(SecretHeader { name: name.to_string(), value: Secret::new(value) })
    }
}

/// Checks the syntax and length of a custom header. Rejects `Content-Length` and
/// `Transfer-Encoding`, which are set automatically.
fn check_header(name: &str, value: &str) -> Result<(), String> {
    if name.len() > NAME_BYTES_MAX || !is_token(name.as_bytes()) {
        return Err("expected a header name such as \"X-Api-Key\", without a colon".to_string());
    }
    if ["content-length", "transfer-encoding"].iter().any(|own| name.eq_ignore_ascii_case(own)) {
        return Err("this header is set automatically; remove it".to_string());
    }
    if !is_header_value(value.as_bytes()) {
        return Err("expected a value without line breaks or control characters".to_string());
    }
    if value.len() > VALUE_BYTES_MAX {
        return Err(format!("expected a value of at most {VALUE_BYTES_MAX} bytes"));
    }
    Ok(())
}
