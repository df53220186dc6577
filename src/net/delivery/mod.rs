//! Delivers a notification by running a program, posting to a webhook or sending an e-mail.
//!
//! The caller decides what to send and when to retry. Managers call [`deliver`]. Agents support
//! only programs and plain webhooks, and call those modules directly to keep the other code out of
//! their binary.

mod command;
mod email;
mod oversize;
mod route;
mod smtp;
mod webhook;
mod webhook_formats;

use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use crate::base::crc32::crc32;
use crate::base::error::{Context, Error, Result};
use crate::base::json::object_fields;
use crate::base::secret::Environment;
use crate::base::units::{HostPort, HttpUrl};
use crate::model::alert::{
    AlertRule, DeliveryMethod, Endpoint, MailSettings, Notification, PayloadFormat, ServerUrl,
};
use crate::net::http::{DeliveryError, Dialer};
use crate::net::resolve::Resolver;
use crate::sys::{environment, files};

pub use command::run as run_program;
pub use route::Route;
pub use webhook::Webhook;

/// A notification to deliver, with the extra details that are needed to send it by e-mail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    pub message: Notification,
    /// The IDs of the earlier messages that this message replies to.
    pub replies_to: Vec<String>,
    /// The addresses that still need the message, or `None` for all recipients.
    pub only_to: Option<Vec<String>>,
}

object_fields!(Attempt: message, replies_to, only_to);

impl Attempt {
    /// Returns whether this attempt includes the recipient with this address.
    pub fn is_addressed_to(&self, address: &str) -> bool {
        self.only_to.as_ref().is_none_or(|addresses| addresses.iter().any(|to| to == address))
    }
}

impl From<Notification> for Attempt {
    /// Creates an attempt to send `message` to all recipients, as the start of a new e-mail thread.
    fn from(message: Notification) -> Attempt {
        Attempt { message, replies_to: Vec::new(), only_to: None }
    }
}

/// The details of a successful delivery.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Receipt {
    /// The recipients that the mail server refused. At least one other recipient was accepted.
    pub refused: Vec<RefusedRecipient>,
    /// A warning if the connection to the mail server was not secure.
    pub warning: Option<&'static str>,
}

/// An e-mail recipient that the mail server rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedRecipient {
    pub address: String,
    /// The server's reply, which is safe to display.
    pub reason: String,
    pub is_temporary: bool,
}

object_fields!(RefusedRecipient: address, reason, is_temporary);

impl fmt::Display for RefusedRecipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.is_temporary { "deferred" } else { "refused" };
        write!(f, "recipient {} was {verb}: {}", self.address, self.reason)
    }
}

/// Tries once to deliver a message to the receiver described by `rule`. A message that is rejected
/// as too large is shortened or split.
///
/// `dir` is the working directory for programs and the base for relative paths. The rule's timeout
/// applies to each HTTP request, to each SMTP session, or to the program (not counting the time to
/// kill it).
///
/// # Errors
///
/// Fails with a printable reason if the message may not have arrived.
pub fn deliver<'a>(
    dialer: &'a Dialer<'a>,
    rule: &'a AlertRule,
    attempt: &Attempt,
    dir: &'a Path,
) -> Result<Receipt, DeliveryError> {
    Delivery { dialer, rule, dir, environment: &environment::variable }.run(attempt)
}

/// The last known address of the first server on the way to a receiver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KnownServer {
    /// The checksum of its name, which may be a secret.
    name: u64,
    ip: IpAddr,
}

object_fields!(KnownServer: name, ip);

/// Looks up the server of `rule` in the background, so that an alert about a dead name server can
/// be delivered. Until a lookup is answered, the address that was `known` before a restart is used.
///
/// Returns a new address to remember, if the known one is not among those in the cache.
pub fn prefetch_server(
    resolver: &Resolver,
    rule: &AlertRule,
    dir: &Path,
    known: Option<KnownServer>,
) -> Option<KnownServer> {
    let dialer = &Dialer::new(resolver);
    let server = Delivery { dialer, rule, dir, environment: &environment::variable }.first_hop()?;
    let name = crc32(server.host.to_string().as_bytes()).into();
    let known_ip = known.filter(|known| known.name == name).map(|known| known.ip);
    if let Some(ip) = known_ip {
        resolver.remember(&server, ip);
    }
    resolver.prefetch(&server, Duration::ZERO);
    let cached = resolver.cached(&server)?;
    let is_known = cached.iter().any(|addr| Some(addr.ip()) == known_ip);
    Some(KnownServer { name, ip: cached.first().filter(|_| !is_known)?.ip() })
}

/// The settings and context of one delivery.
struct Delivery<'a> {
    dialer: &'a Dialer<'a>,
    rule: &'a AlertRule,
    dir: &'a Path,
    environment: Environment<'a>,
}

impl Delivery<'_> {
    /// Delivers the message by the method that the rule specifies. Only e-mail produces a non-empty
    /// receipt.
    fn run(&self, attempt: &Attempt) -> Result<Receipt, DeliveryError> {
        if let Some(server) = self.first_hop() {
            self.dialer.resolver.refresh(&server);
        }
        let message = &attempt.message;
        match &self.rule.method {
            DeliveryMethod::Run(argv) => command::run(argv, message, self.rule.timeout, self.dir)?,
            DeliveryMethod::Webhook { url, .. } => {
                let endpoint = url.resolve(self.environment).map_err(Error::new)?;
                self.post(endpoint, message).map_err(|failed| {
                    failed.reworded(|text| url.conceal(text, self.environment))
                })?;
            }
            DeliveryMethod::WebhookFile { file, .. } => {
                self.post(self.read_webhook_file(file)?, message)?;
            }
            DeliveryMethod::Mail(mail) => {
                return self.send_mail(mail, attempt).map_err(|failed| {
                    let server = mail.server.origin();
                    self.dialer.record_failure(failed).reworded(|text| {
                        let cause = mail.server.conceal(text, self.environment);
                        format!("mail through {server}: {cause}")
                    })
                });
            }
        }
        Ok(Receipt::default())
    }

    /// Returns the server or proxy to connect to. Returns `None` for a program, and for settings
    /// with errors, which the delivery itself reports.
    fn first_hop(&self) -> Option<HostPort> {
        if let Some(proxy) = &self.rule.proxy {
            return Some(proxy.resolve(self.environment).ok()?.url.address().clone());
        }
        Some(match &self.rule.method {
            DeliveryMethod::Run(_) => return None,
            DeliveryMethod::Webhook { url, .. } => url.resolve(self.environment).ok()?.url.address,
            DeliveryMethod::WebhookFile { file, .. } => {
                self.read_webhook_file(file).ok()?.url.address
            }
            DeliveryMethod::Mail(mail) => mail.resolve(self.environment).ok()?.0.address,
        })
    }

    fn route(&self) -> Result<Route<'_>> {
        Route::new(self.dialer, self.rule.proxy.as_ref(), self.environment).map_err(Error::new)
    }

    fn read_webhook_file(&self, file: &str) -> Result<Endpoint<HttpUrl>> {
        // Reject a URL given as a file name, because a "file not found" error would print the URL,
        // which may be secret.
        if file.contains("://") {
            return Err(Error::new("\"webhook_file\" is a URL instead of a path: use \"webhook\""));
        }
        let endpoint = files::read_url(&self.dir.join(file))?;
        self.rule
            .format_for(&endpoint.url)
            .check(&endpoint.url)
            .context(|| format!("webhook file {file}"))?;
        Ok(endpoint)
    }

    /// Posts `message` to a webhook, through the rule's proxy if it has one. A message that is
    /// rejected as too large is split or shortened, if the format allows that.
    fn post(
        &self,
        endpoint: Endpoint<HttpUrl>,
        message: &Notification,
    ) -> Result<(), DeliveryError> {
        let format = self.rule.format_for(&endpoint.url);
        let route = self.route()?;
        let headers = self.rule.headers.iter().map(|header| header.expand(self.environment));
        let headers = headers.collect::<Result<_, _>>().map_err(Error::new)?;
        let timeout = self.rule.timeout;
        let webhook = Webhook { endpoint, format: format.clone(), headers, timeout };
        let send = |message: &Notification| webhook.post(message, &|post| route.post(post));
        match format {
            // PagerDuty already gets one request per event, so there is nothing to split or shorten
            // if a request is too large.
            PayloadFormat::PagerDuty => send(message),
            PayloadFormat::Alertmanager => oversize::send_split(message, &send),
            _ => oversize::send_shortened(message, &send),
        }
    }

    /// Sends the message by e-mail to the recipients that `attempt` includes, shortening it if the
    /// server rejects it as too large. The password file, if any, is read on every call.
    fn send_mail(&self, mail: &MailSettings, attempt: &Attempt) -> Result<Receipt, DeliveryError> {
        let (url, mut login) = mail.resolve(self.environment).map_err(Error::new)?;
        if let (Some(login), Some(file)) = (&mut login, &mail.password_file) {
            login.password = files::read_password(&self.dir.join(file))?;
        }
        let route = self.route()?;
        let server = smtp::Server {
            url: &url,
            login: login.as_ref(),
            cert: mail.cert,
            is_proxied: route.is_proxied(),
            connect: &|| route.connect(&url.address, self.rule.timeout),
        };

        let mut recipients: Vec<&str> = Vec::new();
        for to in &mail.to {
            if attempt.is_addressed_to(&to.address) && !recipients.contains(&to.address.as_str()) {
                recipients.push(&to.address);
            }
        }
        oversize::send_shortened(&attempt.message, &|message| {
            let content = email::format(message, mail, &attempt.replies_to);
            let sender = &mail.from.address;
            server.submit(&smtp::Envelope { sender, recipients: &recipients, content: &content })
        })
    }
}

#[cfg(test)]
mod examples;
#[cfg(test)]
mod tests;
