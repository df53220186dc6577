//! Posts a notification to a webhook.

use std::time::Duration;

use super::webhook_formats::{WebhookRequest, build_requests, is_pushover};
use crate::base::error::ErrorKind;
use crate::base::secret::{Credentials, RequestPart, SecretHeader};
use crate::base::units::{HttpUrl, percent_encode};
use crate::model::alert::{Endpoint, Notification, PayloadFormat};
use crate::net::http::{DeliveryError, PermanentStatuses, Post, Retry, secrets_in};

const BAD_GATEWAY: u16 = 502;
/// The status codes from 400 to 499.
static CLIENT_ERRORS: [u16; 100] = {
    let mut statuses = [0; 100];
    let mut index = 0;
    while index < statuses.len() {
        statuses[index] = 400 + index as u16;
        index += 1;
    }
    statuses
};

/// A webhook that is ready to use: the environment variables in its URL and headers have been
/// expanded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Webhook {
    pub endpoint: Endpoint<HttpUrl>,
    pub format: PayloadFormat,
    /// Custom headers. They replace the default `Content-Type` and `Authorization`.
    pub headers: Vec<SecretHeader>,
    /// The timeout for each request.
    pub timeout: Duration,
}

impl Webhook {
    /// Builds the HTTP requests for `message`, and calls `send` for each one. The callback is
    /// responsible for using a proxy if necessary.
    ///
    /// A request that is rejected as invalid is repeated without its link. If the receiver still
    /// rejects its content, the remaining requests are sent and the last rejection is returned. Any
    /// other error is returned immediately.
    pub fn post(
        &self,
        message: &Notification,
        send: &dyn Fn(Post<'_>) -> Result<(), DeliveryError>,
    ) -> Result<(), DeliveryError> {
        let mut outcome = Ok(());
        for (index, request) in self.requests(message).iter().enumerate() {
            let mut result = self.send_request(request, message, send);
            if result.as_ref().is_err_and(|failed| failed.error.kind() == ErrorKind::InvalidRequest)
            {
                let plain = self.requests(&self.without_links(message)).swap_remove(index);
                if plain != *request {
                    result = self.send_request(&plain, message, send);
                }
            }
            match result {
                // Continue after a rejected event, so that it doesn't block the remaining ones.
                Err(error) if matches!(error.retry, Retry::Shorter | Retry::SkipMessage) => {
                    outcome = Err(error);
                }
                other => other?,
            }
        }
        outcome
    }

    fn requests(&self, message: &Notification) -> Vec<WebhookRequest> {
        let headers = self.headers.iter().map(|header| (&*header.name, header.value.expose()));
        build_requests(message, &self.endpoint.url, &self.format, &headers.collect::<Vec<_>>())
    }

    /// Returns `message` without the links that a service may validate. In `json` they are only data.
    fn without_links(&self, message: &Notification) -> Notification {
        let mut message = message.clone();
        if self.format != PayloadFormat::Json {
            message.events.iter_mut().for_each(|event| event.url = None);
        }
        message
    }

    fn send_request(
        &self,
        request: &WebhookRequest,
        message: &Notification,
        send: &dyn Fn(Post<'_>) -> Result<(), DeliveryError>,
    ) -> Result<(), DeliveryError> {
        let Endpoint { url, credentials } = &self.endpoint;
        let authorization = credentials.as_ref().map(Credentials::basic_authorization);
        let mut headers = vec![("Content-Type", request.content_type)];
        if let Some(authorization) = &authorization {
            headers.push(("Authorization", authorization.expose()));
        }
        for custom in &self.headers {
            headers.retain(|(name, _)| !name.eq_ignore_ascii_case(&custom.name));
            headers.push((&custom.name, custom.value.expose()));
        }
        // Some formats move parts of the URL into the body.
        let mut secrets = secrets_in(&url.target).to_vec();
        if let Some(template) = self.format.template() {
            secrets.push(RequestPart::Body(template));
        }
        let is_teams = self.format == PayloadFormat::Teams || url.target.starts_with("/webhookb2/");
        let is_custom = self.format == PayloadFormat::Json || self.format.template().is_some();
        let matrix_url = matrix_transaction(&request.url, message);
        let sent_to = matrix_url.as_ref().unwrap_or(&request.url);
        send(Post {
            method: if matrix_url.is_some() { "PUT" } else { "POST" },
            url: sent_to,
            headers: &headers,
            body: request.body.as_bytes(),
            timeout: self.timeout,
            refusals: refusals(&self.format, &request.url),
            secret_target: &sent_to.target,
            secrets: &secrets,
            hidden_status: Some(if is_teams { teams_connector_status } else { stated_status }),
            expects_no_page: !is_custom || PayloadFormat::of_service(url).is_some(),
            refusal_words: &[],
        })
    }
}

/// Returns the status of the failure that the body of a 200 states, as Healthchecks' "Pinging API" and
/// Slack's "Web API" do.
fn stated_status(reply: &str) -> Option<u16> {
    match reply.trim() {
        "OK (not found)" => Some(404),
        "OK (rate limited)" => Some(429),
        reply => reply.starts_with(r#"{"ok":false"#).then_some(BAD_GATEWAY),
    }
}

/// Returns the status of the failure that a Teams connector describes in the body of a 200 (see
/// "Rate limiting for connectors" in its documentation).
fn teams_connector_status(reply: &str) -> Option<u16> {
    match reply.split_once("endpoint returned HTTP error ") {
        Some((_, rest)) => rest.get(..3)?.parse().ok(),
        None => reply.contains("delivery failed").then_some(BAD_GATEWAY),
    }
}

/// Returns the URL to `PUT` the message to, if `url` is that of a Matrix room.
///
/// Matrix requires a transaction ID at the end of the path (see "Sending events to a room" in its
/// specification). A retry has the same ID, so the room gets the message only once.
fn matrix_transaction(url: &HttpUrl, message: &Notification) -> Option<HttpUrl> {
    let (path, query) = url.target.split_at(url.path().len());
    if !path.contains("/_matrix/client/") || !path.ends_with("/send/m.room.message") {
        return None;
    }
    let target = format!("{path}/{}{query}", percent_encode(&message.id));
    Some(HttpUrl { target: target.into(), ..url.clone() })
}

/// Returns the HTTP status codes that the given service uses to reject a request permanently. Only
/// 410 is permanent for every service (RFC 9110, section 15.5.11). Other codes may be temporary,
/// for example while a server restarts behind a proxy.
fn refusals(format: &PayloadFormat, url: &HttpUrl) -> PermanentStatuses {
    match format {
        // Pushover blocks clients that repeat a request after any 4xx status, including the 429
        // for an exhausted monthly quota (see "Being Friendly to our API" in its documentation).
        _ if *format == PayloadFormat::Pushover || is_pushover(url) => {
            PermanentStatuses { content: &[400, 413], everything: &CLIENT_ERRORS }
        }
        // Don't retry after these status codes, because Discord restricts clients that repeat
        // invalid requests (see "Rate Limits" in its documentation).
        PayloadFormat::Discord => PermanentStatuses { content: &[400], everything: &[404, 410] },
        // These codes follow the retry rules in PagerDuty's "Events API v2" documentation.
        PayloadFormat::PagerDuty => PermanentStatuses { content: &[400], everything: &[410] },
        _ => PermanentStatuses { content: &[], everything: &[410] },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_client_error_of_pushover_is_retried_at_once() {
        let format = PayloadFormat::Template("{{subject}}".to_string());
        for (url, is_pushover) in [
            ("https://api.pushover.net/1/messages.json", true),
            ("https://api.pushover.net/1/messages.json?token=t&user=u", true),
            ("https://example.org/1/messages.jsonl", false),
        ] {
            let PermanentStatuses { content, everything } =
                refusals(&format, &url.parse().unwrap());
            assert_eq!(content.contains(&400), is_pushover, "{url}");
            for status in [401, 404, 429] {
                assert_eq!(everything.contains(&status), is_pushover, "{url} {status}");
            }
            assert!(!everything.contains(&500));
        }
    }
}
