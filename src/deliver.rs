//! Delivers one message: runs a program, or posts it to a webhook.
//!
//! Both a manager and an agent have something to tell. What, and when, is theirs to decide.

mod forms;
mod run;

use std::path::Path;

use crate::alert::{AlertRule, Form, Notification, Way};
use crate::error::Context;
use crate::files;
use crate::http::{self, Failed, Refusals, Retry};
use crate::net::resolve::Resolver;

/// Tries once to deliver `message` as `rule` says. Programs run in `dir`, and a webhook's file is
/// there. The rule's timeout is for a program, to which the time to kill it comes, and for each request.
/// Errors: why it may not have arrived, ready to print.
pub fn deliver(
    resolver: &Resolver,
    rule: &AlertRule,
    message: &Notification,
    dir: &Path,
) -> Result<(), Failed> {
    let (url, body) = match &rule.way {
        Way::Run(argv) => return Ok(run::run(argv, message, rule.timeout, dir)?),
        Way::Webhook { url, body } => (url.clone(), body),
        Way::WebhookFile { file, body } => {
            let url = files::read_url(&dir.join(file))?;
            body.check(&url).context(|| format!("webhook file {file}"))?;
            (url, body)
        }
    };
    let mut refused = Ok(());
    for post in forms::posts(message, &url, body) {
        let headers = [("Content-Type", post.content_type)];
        let (bytes, refusals) = (post.body.as_bytes(), refusals(body));
        match http::post(resolver, &post.url, &headers, bytes, rule.timeout, refusals) {
            // One bad event must not keep the others away.
            Err(failed) if matches!(failed.next, Retry::Less | Retry::SomethingElse) => {
                refused = Err(failed);
            }
            other => other?,
        }
    }
    refused
}

/// What each service refuses for good. Others may answer so while they restart, behind a proxy.
fn refusals(form: &Form) -> Refusals {
    match form {
        // "Rate Limits", about invalid requests: whoever goes on is restricted.
        Form::Discord => Refusals { content: &[400], everything: &[404] },
        // "Events API v2", about retries.
        Form::PagerDuty => Refusals { content: &[400], everything: &[] },
        _ => Refusals::default(),
    }
}

#[cfg(test)]
mod examples;
#[cfg(test)]
mod tests;
