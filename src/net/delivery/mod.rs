//! Delivers a notification by running a program or posting to a webhook.
//!
//! Both managers and agents use this module. The caller decides what to send and when to retry.

mod command;
mod webhook_formats;

use std::path::Path;

use crate::base::error::Context;
use crate::model::alert::{AlertRule, DeliveryMethod, Notification, PayloadFormat};
use crate::net::http::{self, DeliveryError, PermanentStatuses, Retry};
use crate::net::resolve::Resolver;
use crate::sys::files;

/// Makes one attempt to deliver `message` to the receiver described by `rule`.
///
/// `dir` is the working directory for programs and the base for a relative webhook file. The rule's
/// timeout applies to each HTTP request, or to the program (not counting the time to kill it).
///
/// # Errors
///
/// Fails with a printable reason if the message may not have arrived.
pub fn deliver(
    resolver: &Resolver,
    rule: &AlertRule,
    message: &Notification,
    dir: &Path,
) -> Result<(), DeliveryError> {
    let (url, body) = match &rule.way {
        DeliveryMethod::Run(argv) => return Ok(command::run(argv, message, rule.timeout, dir)?),
        DeliveryMethod::Webhook { url, body } => (url.clone(), body),
        DeliveryMethod::WebhookFile { file, body } => {
            let url = files::read_url(&dir.join(file))?;
            body.check(&url).context(|| format!("webhook file {file}"))?;
            (url, body)
        }
    };
    let mut refused = Ok(());
    for post in webhook_formats::build_requests(message, &url, body) {
        let headers = [("Content-Type", post.content_type)];
        let bytes = post.body.as_bytes();
        let refusals = refusals(body);
        match http::post(resolver, &post.url, &headers, bytes, rule.timeout, refusals) {
            // One rejected event must not block the remaining ones.
            Err(failed) if matches!(failed.retry, Retry::Shorter | Retry::SkipMessage) => {
                refused = Err(failed);
            }
            other => other?,
        }
    }
    refused
}

/// Returns the status codes with which a service rejects a request permanently. Other receivers may
/// return the same codes temporarily, for example while restarting behind a proxy.
fn refusals(form: &PayloadFormat) -> PermanentStatuses {
    match form {
        // Discord restricts clients that repeat invalid requests (see "Rate Limits").
        PayloadFormat::Discord => PermanentStatuses { content: &[400], everything: &[404] },
        // See the retry rules in PagerDuty's "Events API v2".
        PayloadFormat::PagerDuty => PermanentStatuses { content: &[400], everything: &[] },
        _ => PermanentStatuses::default(),
    }
}

#[cfg(test)]
mod examples;
#[cfg(test)]
mod tests;
