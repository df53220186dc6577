//! Submits an e-mail to an SMTP server (RFC 5321), with TLS (RFC 3207, RFC 8314) and a login
//! (RFC 4954).
//!
//! Every error names the step that failed, quotes the server and, if possible, suggests a remedy.

mod reply;
mod session;

use std::time::Duration;

use self::reply::Reply;
use self::session::{Session, base64, plain_response, temporary};
use super::{Receipt, RefusedRecipient};
use crate::base::secret::Credentials;
use crate::model::alert::SmtpUrl;
use crate::model::script::CertRule;
use crate::net::connection::Connection;
use crate::net::http::{DeliveryError, Retry};

/// Maximum length of a command, without its CRLF (RFC 5321, section 4.5.3.1.4).
const COMMAND_BYTES_MAX: usize = 510;

const SERVICE_CLOSING: u16 = 421;
const AUTH_CHALLENGE: u16 = 334;
const START_MAIL_INPUT: u16 = 354;
const LOGIN_REQUIRED: u16 = 530;
const TOO_MUCH_DATA: u16 = 552;

const NO_PASSWORDS_HINT: &str = "this server accepts no passwords, and tcpmon does not support \
    OAuth: send through a relay or another provider, or ask the administrator to allow SMTP AUTH";

/// The server to submit mail to, and how to reach it.
pub(super) struct Server<'a> {
    pub(super) url: &'a SmtpUrl,
    pub(super) login: Option<&'a Credentials>,
    /// The alert receiver's `cert` setting, which determines how the server's certificate is
    /// checked.
    pub(super) cert: Option<CertRule>,
    /// Whether `connect` returns a tunnel through a proxy.
    pub(super) is_proxied: bool,
    /// Opens a connection to the server. The connection's deadline applies to the whole SMTP
    /// session.
    pub(super) connect: &'a dyn Fn() -> Result<Connection, String>,
}

/// An e-mail and the addresses of its envelope.
pub(super) struct Envelope<'a> {
    pub(super) sender: &'a str,
    pub(super) recipients: &'a [&'a str],
    /// The headers and body. Every line ends with CRLF.
    pub(super) content: &'a str,
}

/// Whether to attempt STARTTLS on a connection for which TLS is optional.
#[derive(Clone, Copy, PartialEq)]
enum OptionalTls {
    Try,
    Skip,
}

impl Server<'_> {
    /// Submits one e-mail. The delivery succeeds if the server accepts at least one recipient and
    /// the message.
    ///
    /// If TLS is optional and its handshake fails, the e-mail is sent over a second, unencrypted
    /// connection.
    pub(super) fn submit(&self, envelope: &Envelope<'_>) -> Result<Receipt, DeliveryError> {
        self.run_session(envelope, OptionalTls::Try)
    }

    /// Connects to the server, submits the e-mail and closes the connection.
    fn run_session(
        &self,
        envelope: &Envelope<'_>,
        optional_tls: OptionalTls,
    ) -> Result<Receipt, DeliveryError> {
        let connection = (self.connect)().map_err(temporary)?;
        let mut session = Session::new(connection, self.login);
        let is_local = session.is_loopback() && !self.is_proxied;
        let outcome = self.open(&mut session, is_local, optional_tls).and_then(|warning| {
            let refused = self.transfer(&mut session, envelope)?;
            Ok(Receipt { refused, warning })
        });
        let should_skip_tls = session.has_failed_handshake && !self.requires_tls(is_local);
        session.close();
        if should_skip_tls { self.run_session(envelope, OptionalTls::Skip) } else { outcome }
    }

    /// Greets the server, starts TLS and logs in. Returns a warning if the connection is not secure.
    fn open(
        &self,
        session: &mut Session,
        is_local: bool,
        optional_tls: OptionalTls,
    ) -> Result<Option<&'static str>, DeliveryError> {
        // Whether the certificate is trusted, or `None` while the connection is unencrypted.
        let mut is_trusted = None;
        if self.url.is_implicit_tls {
            is_trusted = Some(self.start_tls(session)?);
        }
        self.read_greeting(session)?;
        let mut extensions = hello(session)?;

        if !self.url.is_implicit_tls {
            let is_tls_required = self.requires_tls(is_local);
            if is_tls_required || optional_tls == OptionalTls::Try {
                is_trusted = self.upgrade(session, &extensions, is_tls_required)?;
            }
            // The server may offer different extensions after STARTTLS (RFC 3207, section 4.2).
            if is_trusted.is_some() {
                extensions = hello(session)?;
            }
        }
        if let Some(login) = self.login {
            log_in(session, &extensions, login)?;
        }
        Ok(match is_trusted {
            _ if is_local => None,
            None => Some("the connection was not encrypted"),
            Some(false) => Some("the server's certificate is not trusted"),
            Some(true) => None,
        })
    }

    /// Returns whether the scheme, the certificate rule or a password rules out plain text.
    fn requires_tls(&self, is_local: bool) -> bool {
        self.url.is_implicit_tls
            || matches!(self.cert, Some(CertRule::Required | CertRule::Trusted))
            || (self.login.is_some() && !is_local)
    }

    /// Reads the server's greeting, and fails unless it is positive. If no greeting arrives, the
    /// error suggests a likely mistake in the port or URL scheme.
    fn read_greeting(&self, session: &mut Session) -> Result<(), DeliveryError> {
        let reply = session.read_reply("greeting").map_err(|failed| {
            let hint = if self.url.is_implicit_tls {
                "check the host and port"
            } else {
                "check the port, and use smtps:// if it expects TLS from the start"
            };
            temporary(format!("{}; {hint}", failed.error))
        })?;
        if reply.is_success() {
            return Ok(());
        }
        let reply = session.describe(&reply);
        Err(temporary(format!(
            "greeting: {reply}; check that the server accepts mail from this host"
        )))
    }

    /// Switches to TLS with STARTTLS. Returns whether the certificate is trusted, or `None` if the
    /// session continues in plain text, which is an error if `is_required` is set.
    fn upgrade(
        &self,
        session: &mut Session,
        extensions: &Reply,
        is_required: bool,
    ) -> Result<Option<bool>, DeliveryError> {
        let mut problem = "the server does not offer it".to_string();
        if extensions.extension("STARTTLS").is_some() {
            let reply = session.command("STARTTLS", "STARTTLS")?;
            if reply.is_success() {
                return self.start_tls(session).map(Some);
            }
            problem = session.describe(&reply);
        }
        if !is_required {
            return Ok(None);
        }
        let cause = if self.login.is_some() { "a password" } else { "\"cert\"" };
        let text =
            format!("STARTTLS: {problem}, but {cause} requires TLS; try smtps:// or port 587");
        Err(temporary(text))
    }

    /// Performs the TLS handshake. Returns whether the certificate is trusted.
    fn start_tls(&self, session: &mut Session) -> Result<bool, DeliveryError> {
        // If TLS is optional, accept any certificate by default. Unauthenticated encryption is
        // still better than the plain text that would be used otherwise (RFC 7435).
        let is_opportunistic = !self.url.is_implicit_tls && self.login.is_none();
        let default = if is_opportunistic { CertRule::Warn } else { CertRule::Trusted };
        let rule = self.cert.unwrap_or(default);
        let problem = match session.start_tls(&self.url.address.host.to_string(), rule) {
            Ok(is_trusted) => return Ok(is_trusted),
            Err(failure) => failure.text,
        };
        Err(temporary(if !session.has_failed_handshake {
            let hint = "check the host name, or set \"cert\": \"warn\" for an internal relay";
            format!("TLS: {problem}; {hint}")
        } else if self.url.is_implicit_tls {
            format!("{problem}; if this port uses STARTTLS, as 587 and 25 do, write smtp://")
        } else {
            format!("{problem}; check that the server supports TLS 1.2")
        }))
    }

    /// Sends the envelope and the content. Returns the recipients that the server refused.
    fn transfer(
        &self,
        session: &mut Session,
        envelope: &Envelope<'_>,
    ) -> Result<Vec<RefusedRecipient>, DeliveryError> {
        let step = format!("sender {}", envelope.sender);
        let reply = session.command(&step, &format!("MAIL FROM:<{}>", envelope.sender))?;
        if !reply.is_success() {
            let hint = "check that \"from\" is an address that you may send from";
            return Err(self.rejection(session, &step, &reply, hint));
        }

        let refused = self.add_recipients(session, envelope.recipients)?;

        let mut reply = session.command("message", "DATA")?;
        if reply.code == START_MAIL_INPUT {
            reply = session.command("message", &(stuff_dots(envelope.content) + "."))?;
            if reply.is_success() {
                return Ok(refused);
            }
        }
        Err(self.rejection(session, "message", &reply, "see the mail server's log"))
    }

    /// Sends `RCPT TO` for each recipient, and returns the recipients that the server refused.
    /// Fails if it refused all of them.
    fn add_recipients(
        &self,
        session: &mut Session,
        recipients: &[&str],
    ) -> Result<Vec<RefusedRecipient>, DeliveryError> {
        let hint = match self.login {
            Some(_) => "check \"to\"",
            None => "check \"to\", and whether the server needs a login",
        };
        let mut refused = Vec::new();
        let mut error_to_report = None;
        for address in recipients {
            let step = format!("recipient {address}");
            let reply = session.command(&step, &format!("RCPT TO:<{address}>"))?;
            if reply.is_success() {
                continue;
            }
            let mut error = self.rejection(session, &step, &reply, hint);
            if reply.code == SERVICE_CLOSING {
                return Err(error);
            }
            // Don't retry with a shorter message: in reply to `RCPT TO`, code 552 means "mailbox
            // full" rather than "message too large".
            if error.retry == Retry::Shorter {
                error.retry = Retry::SkipMessage;
            }
            let is_temporary = !reply.is_permanent_failure();
            // Prefer a temporary failure to a permanent one, so that the message is retried if any
            // recipient may be accepted later.
            if is_temporary || error_to_report.is_none() {
                error_to_report = Some(error);
            }
            let reason = session.describe(&reply);
            refused.push(RefusedRecipient { address: address.to_string(), reason, is_temporary });
        }
        match error_to_report {
            Some(error) if refused.len() == recipients.len() => Err(error),
            _ => Ok(refused),
        }
    }

    /// Converts a negative reply during a mail transaction to an error. `hint` is appended if the
    /// failure is permanent.
    fn rejection(&self, session: &Session, step: &str, reply: &Reply, hint: &str) -> DeliveryError {
        let (retry, hint) = match reply.code {
            _ if reply.refuses_passwords() => (Retry::Hourly, NO_PASSWORDS_HINT),
            LOGIN_REQUIRED if self.login.is_none() => {
                (Retry::Hourly, "add a user name to \"smtp\", and a \"password_file\"")
            }
            TOO_MUCH_DATA => (Retry::Shorter, hint),
            _ if reply.is_permanent_failure() => (Retry::SkipMessage, hint),
            _ => (Retry::After(Duration::ZERO), "the server asks to try again later"),
        };
        DeliveryError {
            error: format!("{step}: {}; {hint}", session.describe(reply)).into(),
            retry,
        }
    }
}

/// Sends the client greeting, and returns the reply that lists the server's extensions.
fn hello(session: &mut Session) -> Result<Reply, DeliveryError> {
    let name = session.client_name();
    let mut reply = session.command("EHLO", &format!("EHLO {name}"))?;
    if reply.is_permanent_failure() {
        // If HELO fails too, report the reply to EHLO, which is more informative.
        let fallback = session.command("HELO", &format!("HELO {name}"));
        reply = fallback.ok().filter(Reply::is_success).unwrap_or(reply);
    }
    if reply.is_success() {
        return Ok(reply);
    }
    let reply = session.describe(&reply);
    Err(temporary(format!("EHLO: {reply}; check that the server accepts mail from this host")))
}

/// Logs in with PLAIN or LOGIN. Only one mechanism is tried, since each failure may count towards
/// locking the account.
fn log_in(
    session: &mut Session,
    extensions: &Reply,
    login: &Credentials,
) -> Result<(), DeliveryError> {
    let Some(mechanisms) = extensions.extension("AUTH") else {
        let hint = "try port 587 or smtps://, or remove the user name and password";
        return Err(temporary(format!("login: the server offers none; {hint}")));
    };
    let lines = if mechanisms.iter().any(|name| name == "PLAIN") {
        let response = plain_response(login);
        let command = format!("AUTH PLAIN {response}");
        if command.len() <= COMMAND_BYTES_MAX {
            vec![command]
        } else {
            vec!["AUTH PLAIN".to_string(), response]
        }
    } else if mechanisms.iter().any(|name| name == "LOGIN") {
        vec!["AUTH LOGIN".to_string(), base64(login.user.expose()), base64(login.password.expose())]
    } else {
        let text = "login: the server offers neither PLAIN nor LOGIN; enable one, or use a relay";
        return Err(temporary(text.to_string()));
    };

    let mut reply = session.command("login", &lines[0])?;
    for line in &lines[1..] {
        if reply.code == AUTH_CHALLENGE {
            reply = session.command("login", line)?;
        }
    }
    if reply.code == AUTH_CHALLENGE {
        // Cancel the authentication, so that QUIT is not mistaken for a response to the challenge.
        reply = session.command("login", "*")?;
    }
    if reply.is_success() {
        return Ok(());
    }
    let text = format!("login: {}", session.describe(&reply));
    if !reply.is_permanent_failure() {
        return Err(temporary(text + "; the server asks to try again later"));
    }
    let hint = if reply.refuses_passwords() {
        NO_PASSWORDS_HINT
    } else {
        "check the user name and password (some providers require an app password)"
    };
    Err(DeliveryError { error: format!("{text}; {hint}").into(), retry: Retry::Hourly })
}

/// Doubles every dot that starts a line, so that no line is mistaken for the end of the message
/// (RFC 5321, section 4.5.2). The first line is a header, and never starts with a dot.
fn stuff_dots(content: &str) -> String {
    content.replace("\r\n.", "\r\n..")
}

#[cfg(test)]
mod tests;
