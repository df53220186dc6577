//! Applies the definition of a secret to an HTTP check.

use super::HttpCheck;
use crate::base::secret::{
    RequestPart, SecretHeader, has_secret_parameter, is_plain_header, redactor_for,
};
use crate::base::text::redact::is_secret_name;

impl HttpCheck {
    /// Returns whether a header's value is secret, so that only the target's own server may get it.
    pub fn is_secret_header(&self, header: &SecretHeader) -> bool {
        if !is_plain_header(&header.name) || self.secrets.contains(&header.value) {
            return true;
        }
        // A configuration that was saved under 0.3.0 has no `secrets`. If nothing else explains the credentials,
        // one of the plain headers must have come from the environment.
        self.has_credentials
            && self.secrets.is_empty()
            && self.headers.iter().all(|header| is_plain_header(&header.name))
    }

    /// Returns whether a header or a query parameter has the name of a secret, such as `X-Api-Key`.
    pub fn has_named_secret(&self) -> bool {
        self.headers.iter().any(|header| is_secret_name(&header.name))
            || has_secret_parameter(&self.path)
    }

    /// Removes this check's secrets from text that a server sent. Call it before truncating.
    pub fn redact(&self, text: &str) -> String {
        let mut parts = vec![RequestPart::Path(&self.path)];
        parts.extend(self.request_body.as_ref().map(|body| RequestPart::Body(body.expose())));
        parts.extend(self.secrets.iter().map(|secret| RequestPart::Variable(secret.expose())));
        for header in self.headers.iter().filter(|header| self.is_secret_header(header)) {
            let value = header.value.expose();
            parts.push(RequestPart::Header { name: &header.name, value });
            parts.push(RequestPart::Variable(value));
        }
        redactor_for(parts).redact(text)
    }
}
