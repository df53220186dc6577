//! Applies the definition of a secret to an HTTP check.

use super::HttpCheck;
use crate::base::secret::{RequestPart, SecretHeader, is_plain_header, redactor_for};

impl HttpCheck {
    /// Returns whether a header's value is secret, so that only the target's own server may get it.
    pub(crate) fn is_secret_header(&self, header: &SecretHeader) -> bool {
        // An agent can't tell which values came from the manager's environment, but any such value
        // sets `has_credentials`.
        self.has_credentials || !is_plain_header(&header.name)
    }

    /// Removes this check's secrets from text that a server sent. Call it before truncating.
    pub(crate) fn redact(&self, text: &str) -> String {
        let mut parts = vec![RequestPart::Path(&self.path)];
        parts.extend(self.request_body.as_ref().map(|body| RequestPart::Body(body.expose())));
        for header in self.headers.iter().filter(|header| self.is_secret_header(header)) {
            let value = header.value.expose();
            parts.push(RequestPart::Header { name: &header.name, value });
            parts.push(RequestPart::Variable(value));
        }
        redactor_for(parts).redact(text)
    }
}
